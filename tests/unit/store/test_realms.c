/* test_realms.c: realms in single cases. test_realm_model.c has the random ones. */
#include "redo_disk.h"

#include "base/util.h"
#include "inspect/show.h"
#include "store/hold.h"
#include "store/internal.h"
#include "store/lease_keys.h"
#include "store/sample.h"
#include "store/scatter.h"
#include "store/size.h"

#include <stdio.h>
#include <stdlib.h>

#define S(text) hf_slice_str(text)

enum { ROOT, ONE = 256, TWO = 513 };

static struct hf_store *s;
static struct hf_buf seen;

static void enter(uint64_t realm)
{
    (void)hf_store_enter(s, realm);
}

static void begin_in(uint64_t realm, int64_t now_ms)
{
    enter(ROOT);
    begin(s, now_ms);
    enter(realm);
}

static void finish(void)
{
    enter(ROOT);
    hf_store_select(s, 0);
    end(s);
}

static void fill(uint64_t realm, unsigned n, const char *value, int64_t expires_at_ms)
{
    char key[16];

    begin_in(realm, 1);
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof key, "%u", i);
        put(s, key, value, expires_at_ms);
    }
    finish();
}

static void set_up(void)
{
    make_dir();
    s = open_store();
    begin(s, 1);
    hf_store_realm_put(s, &(struct hf_realm){TWO, 2, HF_REALM_HIDDEN, S("two")});
    hf_store_realm_put(s, &(struct hf_realm){ONE, 1, HF_REALM_LIVE, S("one")});
    end(s);
}

static void close_store(void)
{
    hf_store_close(s);
    s = NULL;
}

static void tear_down(void)
{
    if (s) {
        close_store();
        verify_file(0);
    }
    hf_buf_free(&seen);
    remove_dir();
}

static void see(void *data, struct hf_slice text)
{
    (void)data;
    hf_buf_printf(&seen, "%.*s ", (int)text.len, (const char *)text.ptr);
}

static void expect_seen(const char *text)
{
    hf_buf_put_u8(&seen, 0);
    ck_assert_str_eq((const char *)seen.data, text);
    seen.len = 0;
}

static void see_change(void *data, const struct hf_change *change)
{
    hf_buf_printf(&seen, "%u/%u/", (unsigned)change->realm, change->database);
    see(data, change->is_all ? S("*") : change->key);
}

static bool count_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)key;
    (void)row;
    ++*(uint64_t *)data;
    return true;
}

static bool goes_on(struct hf_pauses *p)
{
    (void)p;
    return true;
}

/* Returns whether the read was done. */
static bool read_briefly(uint64_t realm, const char *key)
{
    struct hf_pauses pauses = {.may_go_on = goes_on, .is_brief = true};

    hf_store_begin_pauses(s, &pauses, false);
    enter(realm);
    ck_assert(has(s, key) != pauses.is_over);
    hf_store_end_pauses(s, &pauses);
    enter(ROOT);
    ck_assert(!s->is_reading);
    return !pauses.is_over;
}

static uint64_t counted(void)
{
    return hf_counter_get(s->stats.hits) + hf_counter_get(s->stats.misses) + hf_counter_get(s->stats.steps);
}

START_TEST(r1031_an_aborted_brief_read_leaves_no_trace)
{
    uint64_t realm = _i == 0 ? ROOT : ONE, before;
    struct hf_realm head;

    fill(realm, 2, "value", 0);
    close_store();
    s = open_store();
    hf_store_rest(s);
    before = counted();
    ck_assert(!read_briefly(realm, "0"));
    ck_assert_uint_eq(counted(), before);
    ck_assert(hf_store_realm_get(s, ONE, &head));
    enter(realm);
    ck_assert(has(s, "0"));
    enter(ROOT);
    hf_store_rest(s);
    before = hf_counter_get(s->stats.hits);
    ck_assert(read_briefly(realm, "0"));
    ck_assert_uint_eq(hf_counter_get(s->stats.hits), before + 1);
    ck_assert(!read_briefly(realm, "1"));
}
END_TEST

START_TEST(lists_follow_the_heads_and_deleted_realms_leave_no_row)
{
    struct hf_realm realm;
    unsigned n_steps = 1;

    fill(ONE, 100, "v", 0);
    begin_in(ONE, 1);
    hf_store_select(s, HF_DATABASE_BROKER);
    put(s, "topic", "v", 0);
    ck_assert(hf_store_script_put(s, S("s1"), S("return")));
    ck_assert_uint_eq(hf_store_realm_next(s, HF_REALMS_ALL, 0), ONE);
    ck_assert_uint_eq(hf_store_realm_next(s, HF_REALMS_ALL, ONE), TWO);
    ck_assert_uint_eq(hf_store_realm_next(s, HF_REALMS_HIDDEN, 0), TWO);
    ck_assert_uint_eq(hf_store_realm_next(s, HF_REALMS_BROKER, 0), ONE);
    ck_assert_uint_eq(hf_store_realm_next(s, HF_REALMS_GARBAGE, 0), 0);
    hf_store_realm_put(s, &(struct hf_realm){ONE, 1, HF_REALM_DEAD, S("dead")});
    hf_store_realm_put(s, &(struct hf_realm){TWO, 2, HF_REALM_DEAD, S("")});
    finish();
    close_store();
    s = open_store();
    ck_assert(hf_store_realm_get(s, ONE, &realm) && realm.slot == 1 && hf_slice_eq(realm.record, S("dead")));
    ck_assert_uint_eq(hf_store_realm_count(s, HF_REALMS_GARBAGE), 2);
    begin(s, 1);
    while (!hf_store_realm_delete_some(s, ONE, 10))
        n_steps++;
    ck_assert_uint_eq(n_steps, 11);
    ck_assert(hf_store_realm_delete_some(s, TWO, 10) && !hf_store_realm_get(s, ONE, &realm));
    end(s);
    free_all(s);
    ck_assert_int_eq(query(s, "SELECT (SELECT count(*) FROM keys) + (SELECT count(*) FROM nodes)"), 0);
}
END_TEST

/* R572 */
START_TEST(stored_keys_expire_after_a_flushall_of_the_root)
{
    struct hf_lease lease = {9, 50, 50};

    fill(ROOT, 5, "v", 40);
    fill(ONE, 5, "v", 50);
    begin_in(ONE, 1);
    ck_assert(hf_store_lease_put(s, &lease));
    hf_store_attach(s, S("0"), 1, hf_store_grant_id(s, lease.id));
    (void)hf_store_item_put(s, S("h"), HF_TYPE_HASH, 1, &(struct hf_item){.name = S("f"), .expires_at_ms = 50});
    finish();
    free_all(s);
    begin(s, 2);
    ck_assert(!hf_store_lease_get(s, lease.id, &lease));
    hf_store_clear(s);
    end(s);
    if (_i == 1)
        free_all(s);
    begin(s, 50);
    ck_assert_uint_eq(hf_store_expire(s, 100), 6);
    end(s);
    ck_assert_uint_eq(hf_store_realm_size(s, ONE).bytes, 0);
}
END_TEST

static void put_expiring_item(uint64_t realm, int64_t at_ms)
{
    begin_in(realm, 1);
    (void)hf_store_item_put(s, S("h"), HF_TYPE_HASH, 1, &(struct hf_item){.name = S("f"), .expires_at_ms = at_ms});
    finish();
}

static unsigned expire_at(int64_t now_ms)
{
    int64_t due = hf_store_next_due_ms(s);
    unsigned n;

    ck_assert(due != 0 && due <= now_ms);
    begin(s, now_ms);
    n = hf_store_expire(s, 1000);
    end(s);
    return n;
}

/* The bits of _i select when the rows are committed, and whether the store is reopened. */
START_TEST(a_hold_on_expiry_applies_only_to_the_root)
{
    fill(ROOT, 300, "v", 40);
    put_expiring_item(ROOT, 40);
    fill(ONE, 5, "v", 50);
    put_expiring_item(ONE, 50);
    fill(TWO, 3, "v", 60);
    begin(s, 1);
    hf_store_hold_expiry(s, true);
    enter(ONE);
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){9, 50, 50}));
    hf_store_attach(s, S("0"), 1, hf_store_grant_id(s, 9));
    ck_assert(
        hf_store_session_put(s, &(struct hf_session){.id = 9, .ttl_ms = 50, .expires_at_ms = 50, .lowest_seq = 1}));
    finish();
    if (_i & 1)
        free_all(s);
    ck_assert_uint_eq(expire_at(50), 7);
    ck_assert_uint_eq(hf_store_realm_size(s, ONE).keys, 0);
    if (_i & 6)
        free_all(s);
    if (_i & 4) {
        close_store();
        s = open_store();
    }
    ck_assert_uint_eq(expire_at(60), 3);
    ck_assert_int_eq(hf_store_next_due_ms(s), 0);
    begin(s, 61);
    hf_store_hold_expiry(s, false);
    end(s);
    ck_assert_uint_eq(expire_at(62), 301);
    ck_assert_int_eq(hf_store_next_due_ms(s), 0);
}
END_TEST

static void hold_expiry(int64_t now_ms, bool is_held)
{
    begin(s, now_ms);
    hf_store_hold_expiry(s, is_held);
    end(s);
}

static void restart(void)
{
    close_store();
    s = open_store();
}

static void start_without_realms(void)
{
    close_store();
    remove_dir();
    make_dir();
    s = open_store();
}

static int take_expiry_steps(void)
{
    return sqlite3_stmt_status(s->c.stmt[STMT_DUE], SQLITE_STMTSTATUS_VM_STEP, 1);
}

/* R775. _i: 0 = after two starts, 1 = after FLUSHALL, 2 = after the first realm was created, 3 = the keys are written
 * during the hold. */
START_TEST(a_hold_passes_the_overdue_keys_of_the_root_only_once)
{
    enum { N = 1000 };

    if (_i == 2)
        start_without_realms();
    hold_expiry(1, true);
    begin(s, 1);
    if (_i == 3)
        ck_assert_uint_eq(hf_store_expire(s, 1000), 0);
    end(s);
    fill(ROOT, N, "v", 40);
    free_all(s);
    begin(s, 50);
    ck_assert_uint_eq(hf_store_expire(s, 1000), 0);
    hf_store_realm_put(s, &(struct hf_realm){ONE, 1, HF_REALM_LIVE, S("one")});
    enter(ONE);
    put(s, "k", "v", 60);
    finish();
    free_all(s);
    for (unsigned i = 0; i < 2 && _i == 0; i++) {
        restart();
        hold_expiry(51, true);
    }
    begin(s, 52);
    if (_i == 1)
        hf_store_clear(s);
    end(s);
    (void)take_expiry_steps();
    ck_assert_uint_eq(expire_at(60), 1);
    ck_assert_int_lt(take_expiry_steps(), N);
    hold_expiry(61, false);
    if (_i == 0)
        restart();
    ck_assert_uint_eq(expire_at(62), _i == 1 ? 0 : N);
}
END_TEST

/* R775. The bits of _i select whether the row is stored, and whether it is a key or has an item. */
START_TEST(a_start_during_a_hold_finds_the_overdue_rows_of_realms)
{
    hold_expiry(1, true);
    fill(TWO, 1, "v", 30);
    if (_i & 2)
        put_expiring_item(ONE, 40);
    else
        fill(ONE, 1, "v", 40);
    if (_i & 1)
        free_all(s);
    ck_assert_uint_eq(expire_at(30), 1);
    hold_expiry(50, true);
    restart();
    ck_assert_uint_eq(expire_at(51), 1);
}
END_TEST

static void apply_random_expiry(struct hf_store *to, int64_t now_ms, struct hf_prng prng)
{
    int64_t at_ms = now_ms - 20 + (int64_t)hf_prng_below(&prng, 50);
    char key[2] = {(char)('a' + hf_prng_below(&prng, 20))};

    begin(to, now_ms);
    hf_store_expire_each(to, hf_prng_below(&prng, 3));
    hf_store_hold_expiry(to, now_ms % 100 < 80);
    if (hf_prng_below(&prng, 30) == 0)
        hf_store_clear(to);
    if (now_ms == 150)
        hf_store_realm_put(to, &(struct hf_realm){ONE, 1, HF_REALM_LIVE, S("one")});
    (void)hf_store_enter(to, now_ms >= 150 && hf_prng_below(&prng, 2) ? ONE : ROOT);
    if (key[0] < 'n')
        put(to, key, "v", at_ms);
    else
        (void)hf_store_item_put(to, S(key), HF_TYPE_HASH, 1, &(struct hf_item){.name = S("f"), .expires_at_ms = at_ms});
    (void)hf_store_enter(to, ROOT);
    end(to);
}

/* R759, R775. The other store never commits, so it uses no cursor. The bits of _i select sorted runs, and crashes with
 * redo files. */
START_TEST(commits_and_starts_do_not_change_what_expires_during_a_hold)
{
    enum { START_MS = 100, N = 300 };
    struct hf_prng prng, entries[N];
    struct redo_disk redo = {0};
    struct hf_store *other;

    start_without_realms();
    uses_runs = (_i & 1) != 0; /* from the first restart on */
    other = open_with("b.db", 0);
    hf_prng_seed(&prng, (uint64_t)_i);
    for (uint64_t n = 0; n < N; n++) {
        hf_prng_seed(&entries[n], hf_prng_below(&prng, UINT32_MAX));
        for (uint64_t i = hf_store_meta(s)->applied_index; i <= n; i++)
            apply_random_expiry(s, START_MS + (int64_t)i, entries[i]);
        apply_random_expiry(other, START_MS + (int64_t)n, entries[n]);
        ck_assert_mem_eq(&hf_store_meta(s)->digest, &hf_store_meta(other)->digest, 16);
        for (unsigned i = 0; i < 5; i++)
            (void)redo_disk_step_writer(&redo, s, 1 + hf_prng_below(&prng, 3));
        if (hf_prng_below(&prng, 15) != 0)
            continue;
        if (_i & 2) {
            hf_store_abandon(s);
            s = open_store();
            (void)redo_disk_restore(&redo, s, 1, n + 1);
        } else {
            restart();
        }
    }
    ck_assert_int_eq(redo.n_restored != 0, (_i & 2) != 0);
    redo_disk_free(&redo);
    hf_store_close(other);
}
END_TEST

/* R571. A scan in a transaction causes such a write only on the node that replies. */
START_TEST(writing_heads_and_directories_counts_no_work)
{
    uint64_t work;

    begin_in(ONE, 1);
    hf_store_select(s, HF_DATABASE_BROKER); /* its first row also adds the realm to a list */
    put(s, "k", "v", 0);
    work = hf_store_work(s);
    ck_assert_uint_ne(s->realms.pending.len, 0);
    realms_write_back(s);
    ck_assert_uint_eq(hf_store_work(s), work);
    finish();
}
END_TEST

/* R573 */
START_TEST(rows_in_runs_survive_a_flushall_of_the_root)
{
    fill(ONE, 3000, "old", 0);
    free_all(s);
    allow_runs(s);
    fill(ONE, 500, "new", 0);
    close_store();
    s = open_store();
    ck_assert_uint_ge(s->writer->runs.n_entries, 500);
    begin(s, 1);
    hf_store_clear(s);
    end(s);
    ck_assert(hf_store_freeze(s));
    enter(ONE);
    for (char key[] = "1"; key[0] <= '3'; key[0]++) { /* before the commit, after it, and when it is settled */
        struct hf_row row;
        uint64_t n = 0;

        ck_assert(hf_store_scan(s, 0, UINT64_MAX, count_key, &n) == 0 && n == 3000);
        ck_assert(hf_store_get(s, S(key), &row) && hf_slice_eq(row.value, S("new")));
        hf_store_rest(s);
        ck_assert(hf_store_settle(s, UINT64_MAX) || hf_store_settle(s, UINT64_MAX));
        while (s->writer->phase != PHASE_IDLE)
            ck_assert(hf_writer_work(s->writer, 1000) != HF_WRITE_FAILED);
    }
}
END_TEST

/* R574 */
START_TEST(a_flushed_key_expires_unnoticed)
{
    const uint64_t bytes = HF_SIZE_PER_KEY + 2;

    hf_store_note_changes(s, true);
    begin_in(ONE, 1);
    hf_store_select(s, 3);
    put(s, "k", "a", 10);
    hf_store_clear(s);
    hf_store_take_changes(s, see_change, NULL);
    put(s, "k", "b", 20);
    ck_assert(hf_store_size(s).bytes == bytes && hf_store_key_size(s, S("k")) == bytes);
    finish();
    hf_store_take_changes(s, see_change, NULL);
    expect_seen("256/3/k 256/3/* 256/3/k ");
    ck_assert_uint_eq(hf_store_realm_size(s, ONE).garbage_bytes, bytes);
    for (int64_t now_ms = 10; now_ms <= 20; now_ms += 10) {
        begin(s, now_ms);
        ck_assert_uint_eq(hf_store_expire(s, 100), 1);
        end(s);
        hf_store_take_changes(s, see_change, NULL);
        expect_seen(now_ms == 10 ? "" : "256/3/k ");
        ck_assert_uint_eq(hf_store_realm_size(s, ONE).bytes, now_ms == 10 ? bytes : 0);
        ck_assert_uint_eq(hf_store_realm_size(s, ONE).garbage_bytes, 0);
    }
}
END_TEST

START_TEST(a_wrapped_counter_skips_the_keyspaces_in_use)
{
    for (unsigned i = 0; i < 3; i++) {
        fill(ONE, 1, "v", 0);
        begin_in(ONE, 1);
        realms_change(s)->next_keyspace = UINT32_MAX;
        hf_store_clear(s);
        ck_assert_uint_eq(realms_head(&s->realms)->keyspaces[0], REALM_DATABASES + i);
        finish();
    }
}
END_TEST

/* R575 */
START_TEST(a_scan_reads_only_its_own_rows)
{
    uint64_t n = 0, n_lookups;

    fill(TWO, 5000, "v", 0);
    fill(ONE, 50, "v", 0);
    enter(ONE);
    n_lookups = hf_counter_get(s->stats.hits) + hf_counter_get(s->stats.misses);
    ck_assert_uint_eq(hf_store_scan(s, 0, 100, count_key, &n), 0);
    ck_assert_uint_eq(hf_counter_get(s->stats.hits) + hf_counter_get(s->stats.misses) - n_lookups, 51);
    ck_assert_int_eq(sqlite3_stmt_status(s->c.stmt[STMT_SCAN], SQLITE_STMTSTATUS_RUN, 0), 0);
    enter(ROOT);
    hf_store_select(s, HF_DATABASE_BROKER);
    ck_assert_uint_eq(hf_store_count(s), 0);
    ck_assert_uint_ne(hf_store_scan_scattered(s, 0, 100, count_key, &n), 0); /* each step is bounded */
    ck_assert_uint_eq(n, 50);
}
END_TEST

static uint32_t tag_of_number(uint32_t n)
{
    return tag_of_hash(hf_store_hash_key(s, store_key(s, hf_slice(&n, sizeof n))));
}

static void put_number(uint32_t n)
{
    hf_store_put(s, hf_slice(&n, sizeof n), &(struct hf_row){.type = HF_TYPE_STRING});
}

static void delete_number(uint32_t n)
{
    (void)hf_store_del(s, hf_slice(&n, sizeof n));
}

static uint64_t count_by_scan(void)
{
    uint64_t n = 0, cursor = 0;

    do
        cursor = hf_store_scan(s, cursor, 1, count_key, &n);
    while (cursor != 0);
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
    return n;
}

/* In the first cases, the keys that stay are in a narrow range, as after a client has deleted what a scan returned. In
 * the last, they are spread, so that buckets merge while both have tags. */
static bool stays(uint32_t n, int which)
{
    static const uint32_t ranges[] = {0, 21, 31};

    return which < 3 ? tag_of_number(n) >> 27 == ranges[which] : n % 6 == 0;
}

/* R766 */
START_TEST(a_directory_depends_only_on_its_keys)
{
    const uint32_t n_all = 5000;
    uint8_t digest[16];

    begin_in(ONE, 1);
    for (uint32_t n = 0; n < n_all; n++)
        if (stays(n, _i))
            put_number(n);
    ck_assert_uint_eq(count_by_scan(), hf_store_count(s));
    finish();
    memcpy(digest, hf_store_meta(s)->digest, sizeof digest);
    begin_in(ONE, 1);
    for (uint32_t n = 0; n < n_all; n++)
        put_number(n);
    for (uint32_t n = 0; n < n_all; n++)
        if (!stays(n, _i))
            delete_number(n);
    finish();
    ck_assert_mem_eq(digest, hf_store_meta(s)->digest, sizeof digest);
    free_all(s);
    ck_assert_int_le(query(s, "SELECT max(length(value)) FROM keys"), 1 + BUCKET_TAGS_MAX * TAG_BYTES);
}
END_TEST

static uint64_t longest_run_of_cells(void)
{
    const struct table *t = &s->broker.keys;
    uint64_t longest = 0;

    for (uint64_t i = 0, n = 0; i >> t->bits == 0; i++) {
        n = t->cells[i].row ? n + 1 : 0;
        longest = n > longest ? n : longest;
    }
    return longest;
}

START_TEST(deleting_in_scan_order_leaves_no_long_run_of_cells)
{
    fill(ONE, 20000, "", 0);
    ck_assert_int_eq(hf_store_commit(s), 0);
    close_store();
    s = open_store();
    begin_in(ONE, 1);
    hf_store_clear(s);
    (void)hf_store_realm_delete_some(s, ONE, 2000);
    finish();
    ck_assert_uint_ge(s->broker.keys.n, 2000);
    ck_assert_uint_lt(longest_run_of_cells(), 200);
}
END_TEST

START_TEST(a_scan_passes_an_empty_range_at_once)
{
    uint64_t n = 0, before;

    begin_in(ONE, 1);
    for (uint32_t i = 0; i < 40000; i++)
        if (tag_of_number(i) >> 29 == 7)
            put_number(i);
    finish();
    enter(ONE);
    before = hf_counter_get(s->stats.hits) + hf_counter_get(s->stats.misses);
    ck_assert_uint_ne(hf_store_scan(s, 0, 1, count_key, &n), 0);
    ck_assert_uint_lt(hf_counter_get(s->stats.hits) + hf_counter_get(s->stats.misses) - before, 20);
    enter(ROOT);
}
END_TEST

START_TEST(a_scan_judges_keys_by_their_expiry_in_runs)
{
    fill(ONE, 3000, "old", 20);
    free_all(s);
    allow_runs(s);
    fill(ONE, 500, "new", 10);
    fill(ONE, 200, "new", 30);
    close_store();
    s = open_store();
    ck_assert_uint_ge(s->writer->runs.n_entries, 500);
    for (int64_t now_ms = 10; now_ms <= 30; now_ms += 10) {
        uint64_t n_live = now_ms == 10 ? 2700 : now_ms == 20 ? 200 : 0;

        begin_in(ONE, now_ms);
        ck_assert_uint_eq(count_by_scan(), n_live);
        enter(ROOT);
        while (hf_store_expire(s, 100) != 0)
            continue;
        enter(ONE);
        ck_assert(hf_store_count(s) == n_live && count_by_scan() == n_live);
        finish();
    }
}
END_TEST

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* Finds a name in ONE and a name in the other realm that have the same tag. */
static void find_twins(uint64_t other, uint32_t twins[2])
{
    static uint64_t all[300000];
    const uint32_t n_all = sizeof all / sizeof all[0];

    for (uint32_t n = 0; n < n_all; n++) {
        enter(n % 2 ? other : ONE);
        all[n] = (uint64_t)tag_of_number(n) << 32 | n;
    }
    qsort(all, n_all, sizeof all[0], compare_u64);
    for (uint32_t i = 1; i < n_all; i++) {
        twins[all[i] % 2] = (uint32_t)all[i];
        twins[all[i - 1] % 2] = (uint32_t)all[i - 1];
        if (all[i] >> 32 == all[i - 1] >> 32 && all[i] % 2 != all[i - 1] % 2)
            return;
    }
    ck_abort_msg("no two names have the same tag");
}

/* R767 */
START_TEST(keys_with_one_tag_stay_distinct)
{
    const uint64_t other = _i == 0 ? ONE : TWO, n = _i == 0 ? 2 : 1;
    uint32_t twins[2] = {0};

    find_twins(other, twins);
    begin_in(ONE, 1);
    put_number(twins[0]);
    enter(other);
    put_number(twins[1]);
    ck_assert_uint_eq(count_by_scan(), n);
    finish();
    close_store();
    s = open_store();
    begin_in(ONE, 1);
    ck_assert_uint_eq(count_by_scan(), n);
    put_number(twins[0]); /* only this one is cached */
    ck_assert_uint_eq(count_by_scan(), n);
    hf_store_save(s);
    delete_number(twins[0]);
    enter(other);
    ck_assert_uint_eq(count_by_scan(), 1);
    hf_store_undo(s);
    hf_store_clear(s);
    (void)hf_store_realm_delete_some(s, other, 1);
    ck_assert_uint_eq(hf_store_realm_size(s, other).garbage_keys, 0);
    enter(ONE);
    ck_assert_uint_eq(count_by_scan(), 2 - n);
    finish();
}
END_TEST

static enum { REPLACE_KEYS, FLUSH_OTHERS, FLUSH_OWN, KILL, NOTHING } at_pause;

static bool interfere(struct hf_pauses *p)
{
    hf_store_pause(s, p);
    ck_assert_uint_eq(hf_store_entered(s), ROOT);
    begin_in(at_pause == FLUSH_OTHERS ? ROOT : ONE, 1);
    if (at_pause == REPLACE_KEYS) {
        ck_assert(hf_store_del(s, S("1")) && hf_store_del(s, S("2")));
        put(s, "new", "v", 0);
    } else if (at_pause == KILL) {
        hf_store_realm_put(s, &(struct hf_realm){.id = ONE, .state = HF_REALM_DEAD});
    } else if (at_pause != NOTHING) {
        hf_store_clear(s);
    }
    finish();
    fill(TWO, 3, "v", 0);
    at_pause = NOTHING;
    return hf_store_resume(s, p);
}

START_TEST(a_paused_scan_depends_only_on_its_realm)
{
    struct hf_pauses pauses = {.may_go_on = interfere};
    uint64_t n = 0;

    fill(ONE, 600, "v", 0);
    enter(ONE);
    at_pause = (unsigned)_i;
    hf_store_begin_pauses(s, &pauses, true);
    (void)hf_store_scan(s, 0, UINT64_MAX, count_key, &n);
    ck_assert(_i >= FLUSH_OWN ? pauses.is_over : n == 600 && has(s, "7") && has(s, "8") && !pauses.is_over);
    hf_store_end_pauses(s, &pauses);
    ck_assert_uint_eq(hf_store_entered(s), ONE);
}
END_TEST

START_TEST(r843_a_paused_read_of_many_keys_depends_only_on_its_realm)
{
    struct hf_pauses pauses = {.may_go_on = interfere};
    char name[16];

    fill(ONE, 600, "v", 0);
    enter(ONE);
    at_pause = NOTHING;
    hf_store_begin_pauses(s, &pauses, true);
    for (unsigned i = 599; i != 0; i--) {
        snprintf(name, sizeof name, "%u", i);
        ck_assert(has(s, name));
    }
    at_pause = (unsigned)_i;
    ck_assert_int_eq(hf_store_may_go_on(s), _i == FLUSH_OTHERS);
    hf_store_end_pauses(s, &pauses);
}
END_TEST

static uint64_t leased_realm;

static bool end_lease(struct hf_pauses *p)
{
    hf_store_pause(s, p);
    begin_in(leased_realm, 1);
    (void)hf_store_lease_end(s, 9);
    finish();
    return hf_store_resume(s, p);
}

START_TEST(a_paused_scan_depends_only_on_the_leases_of_its_realm)
{
    struct hf_pauses pauses = {.may_go_on = end_lease};
    uint64_t n = 0;

    leased_realm = ONE + 63 * (uint64_t)_i; /* equal in a small table */
    begin_in(ROOT, 1);
    hf_store_realm_put(s, &(struct hf_realm){.id = leased_realm, .state = HF_REALM_LIVE});
    finish();
    fill(ONE, 10, "v", 0);
    begin_in(leased_realm, 1);
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){9, 50, 50}));
    hf_store_put(s, S("leased"),
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .lease = HF_LEASE_IN_REALM | 9});
    finish();
    enter(ONE);
    hf_store_begin_pauses(s, &pauses, true);
    (void)hf_store_scan(s, 0, UINT64_MAX, count_key, &n);
    ck_assert_int_eq(pauses.is_over, leased_realm == ONE);
    hf_store_end_pauses(s, &pauses);
}
END_TEST

static uint64_t n_scanned;

static bool see_number_once(void *data, struct hf_slice key, const struct hf_row *row)
{
    bool *is_seen = data;
    uint32_t n;

    memcpy(&n, key.ptr, sizeof n);
    ck_assert(!is_seen[n]);
    is_seen[n] = true;
    return count_key(&n_scanned, key, row);
}

/* Deletes all keys, and so merges all buckets, when the scan has passed some. */
static bool delete_midway(struct hf_pauses *p)
{
    hf_store_pause(s, p);
    begin_in(ONE, 1);
    for (uint32_t i = 0; n_scanned != 0 && i < 1000; i++)
        delete_number(i);
    finish();
    return hf_store_resume(s, p);
}

START_TEST(a_paused_scan_returns_each_deleted_key_once)
{
    struct hf_pauses pauses = {.may_go_on = delete_midway};
    bool is_seen[1000] = {false};

    begin_in(ONE, 1);
    for (uint32_t i = 0; i < 1000; i++)
        put_number(i);
    finish();
    enter(ONE);
    hf_store_begin_pauses(s, &pauses, true);
    (void)hf_store_scan(s, 0, UINT64_MAX, see_number_once, is_seen);
    hf_store_end_pauses(s, &pauses);
    ck_assert_uint_eq(n_scanned, 1000);
    ck_assert_uint_eq(hf_store_count(s), 0);
}
END_TEST

static bool see_script(void *data, struct hf_slice name, struct hf_slice text)
{
    see(data, name);
    see(data, text);
    return true;
}

START_TEST(scripts_are_private_and_survive_a_flush)
{
    struct hf_slice text, other;

    begin(s, 1);
    ck_assert(hf_store_script_put(s, S("la"), S("root")));
    enter(ONE);
    ck_assert(!hf_store_script_get(s, S("la"), &text) && !hf_store_script_delete(s, S("la")));
    ck_assert(hf_store_script_put(s, S("lc"), S("3")) && hf_store_script_put(s, S("la"), S("1")));
    ck_assert(hf_store_script_put(s, S("lb"), S("2")) && hf_store_script_put(s, S("f"), S("4")));
    ck_assert(hf_store_script_get(s, S("la"), &text) && hf_store_script_get(s, S("lb"), &other));
    ck_assert(!hf_store_script_put(s, S("ld"), hf_slice("", HF_SCRIPTS_BYTES_MAX)));
    hf_store_clear(s);
    hf_store_script_visit(s, S("l"), see_script, NULL);
    ck_assert(hf_store_script_delete(s, S("lb")) && hf_slice_eq(text, S("1")));
    enter(TWO);
    hf_store_script_visit(s, S("l"), see_script, NULL);
    finish();
    hf_store_script_visit(s, S("l"), see_script, NULL);
    expect_seen("la 1 lb 2 lc 3 la root ");
}
END_TEST

static void see_sample(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    see(data, key);
}

START_TEST(samples_stay_in_their_realm)
{
    fill(TWO, 9000, "v", 50);
    fill(ONE, 1, "v", 60);
    fill(ROOT, 1, "v", 60);
    free_all(s);
    for (unsigned i = 0; i < 6; i++) {
        struct hf_sampler sampler = {0};

        enter(i % 2 ? ROOT : ONE);
        ck_assert(hf_store_sample(s, &sampler, (enum hf_sample_kind)(i / 2), 5, see_sample, NULL));
        expect_seen("0 ");
        hf_sampler_free(&sampler);
    }
}
END_TEST

START_TEST(a_sample_of_rare_keys_makes_a_bounded_number_of_lookups)
{
    struct hf_sampler sampler = {0};

    fill(ONE, 12000, "v", 0);
    fill(ONE, 1, "v", 60);
    enter(ONE);
    for (unsigned i = 0; i < 2; i++) {
        uint64_t n_hits = hf_counter_get(s->stats.hits);

        ck_assert(hf_store_sample(s, &sampler, HF_SAMPLE_VOLATILE, 8192, see_sample, NULL));
        ck_assert_uint_lt(hf_counter_get(s->stats.hits) - n_hits, 8192);
    }
    expect_seen("0 ");
    hf_sampler_free(&sampler);
}
END_TEST

START_TEST(samples_of_the_root_pass_the_keys_of_realms_despite_commits)
{
    struct hf_sampler sampler = {0};

    fill(TWO, 9000, "v", 50);
    fill(ROOT, 100, "v", 0);
    for (unsigned i = 0; i < 2; i++) {
        fill(ROOT, 1, "v", 60);
        free_all(s);
        ck_assert(hf_store_sample(s, &sampler, HF_SAMPLE_SOONEST, 5, see_sample, NULL));
    }
    expect_seen("0 ");
    hf_sampler_free(&sampler);
}
END_TEST

static bool is_kept(void *data, struct hf_slice key, size_t *prefix_len)
{
    (void)data;
    if (hf_slice_eq(key, S("kept")))
        *prefix_len = 1;
    return hf_slice_eq(key, S("kept"));
}

START_TEST(a_lease_shows_no_prefix_and_no_flushed_key)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .lease = HF_LEASE_IN_REALM | 9};

    begin_in(ONE, 1);
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){9, 50, 50}));
    hf_store_put(s, S("flushed"), &row);
    ck_assert(hf_store_lease_test(s, 9, is_kept, NULL) == HF_LEASE_FAILS);
    hf_store_clear(s);
    hf_store_put(s, S("kept"), &row);
    finish();
    if (_i == 1)
        free_all(s);
    hf_store_lease_keys(s, 9, 9, see, NULL);
    enter(TWO);
    hf_store_lease_keys(s, 9, 9, see, NULL);
    enter(ONE);
    hf_store_lease_keys(s, 9, 1, see, NULL);
    expect_seen("kept ");
    ck_assert(hf_store_lease_test(s, 9, is_kept, NULL) == HF_LEASE_PASSES);
}
END_TEST

START_TEST(large_keys_are_metered_and_deleted_in_small_steps)
{
    struct hf_buf key = {0};

    put_pattern(&key, 1, 3u << 20);
    begin_in(ONE, 1);
    for (unsigned i = 0; i < 5; i++, key.len--) {
        if (i == 3) {
            hf_store_save(s);
            (void)hf_store_swap_meter(s, (struct hf_meter){.limit_bytes = 4 * key.len});
        }
        hf_store_put(s, hf_buf_slice(&key), &(struct hf_row){.type = HF_TYPE_STRING});
    }
    hf_store_undo(s);
    ck_assert(hf_store_swap_meter(s, (struct hf_meter){0}).is_exceeded);
    hf_store_clear(s);
    ck_assert(!hf_store_realm_delete_some(s, ONE, 256));
    ck_assert_uint_eq(hf_store_realm_size(s, ONE).garbage_keys, 1);
    finish();
    ck_assert_uint_eq(s->realms.pending.cap + s->realms.keys[0].cap, 0);
    hf_buf_free(&key);
}
END_TEST

/* The digest is right in each case. */
START_TEST(verification_finds_a_wrong_head_directory_or_list)
{
    begin_in(ONE, 1);
    put(s, "k", "v", 0);
    if (_i == 0)
        realms_change(s)->sums[0].bytes++;
    else if (_i == 1)
        s->realms.pending.data[offsetof(struct queued_change, tag)]++;
    else
        realms_load(s, ONE)->lists |= 1u << HF_REALMS_HIDDEN;
    finish();
    close_store();
    verify_file(HF_E_CORRUPT);
}
END_TEST

static bool skip_names(void *data, unsigned n, const char *const *names)
{
    (void)data;
    return n != 0 && names;
}

static bool see_row(void *data, unsigned n, const struct hf_show_value *values)
{
    see(data, values[n - 1].text);
    return true;
}

static bool skip_end(void *data)
{
    return !data;
}

START_TEST(a_closed_file_shows_the_root_unless_a_realm_is_entered)
{
    struct hf_show_rows to = {NULL, skip_names, see_row, skip_end};
    struct hf_show *show;
    uint64_t n = 0;
    char why[256];

    fill(ONE, 9, "v", 0);
    fill(ROOT, 1, "v", 0);
    close_store();
    ck_assert_int_eq(hf_show_open(path_of("a.db"), 1, &show, why, sizeof why), 0);
    ck_assert_int_eq(hf_show_run(show, "SELECT key FROM keys; SELECT key FROM sets", &to, why, sizeof why), 0);
    expect_seen("0 ");
    hf_show_close(show);
    ck_assert_int_eq(hf_show_open_store(path_of("a.db"), 1, &show, why, sizeof why), 0);
    (void)hf_store_scan(hf_show_store(show), 0, 100, count_key, &n);
    ck_assert_uint_eq(n, 1);
    (void)hf_store_enter(hf_show_store(show), ONE);
    (void)hf_store_scan(hf_show_store(show), 0, 100, count_key, &n);
    ck_assert_uint_eq(n, 10);
    hf_show_close(show);
}
END_TEST

Suite *suite_realms(void)
{
    Suite *suite = suite_create("realms");
    TCase *tc = tcase_create("realms");

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, lists_follow_the_heads_and_deleted_realms_leave_no_row);
    tcase_add_loop_test(tc, stored_keys_expire_after_a_flushall_of_the_root, 0, 2);
    tcase_add_loop_test(tc, a_hold_on_expiry_applies_only_to_the_root, 0, 5);
    tcase_add_loop_test(tc, a_hold_passes_the_overdue_keys_of_the_root_only_once, 0, 4);
    tcase_add_loop_test(tc, a_start_during_a_hold_finds_the_overdue_rows_of_realms, 0, 4);
    tcase_add_loop_test(tc, commits_and_starts_do_not_change_what_expires_during_a_hold, 0, 8);
    tcase_add_test(tc, writing_heads_and_directories_counts_no_work);
    tcase_add_loop_test(tc, r1031_an_aborted_brief_read_leaves_no_trace, 0, 2);
    tcase_add_test(tc, rows_in_runs_survive_a_flushall_of_the_root);
    tcase_add_test(tc, a_flushed_key_expires_unnoticed);
    tcase_add_test(tc, a_wrapped_counter_skips_the_keyspaces_in_use);
    tcase_add_test(tc, a_scan_reads_only_its_own_rows);
    tcase_add_loop_test(tc, a_directory_depends_only_on_its_keys, 0, 4);
    tcase_add_test(tc, deleting_in_scan_order_leaves_no_long_run_of_cells);
    tcase_add_test(tc, a_scan_passes_an_empty_range_at_once);
    tcase_add_test(tc, a_scan_judges_keys_by_their_expiry_in_runs);
    tcase_add_loop_test(tc, keys_with_one_tag_stay_distinct, 0, 2);
    tcase_add_loop_test(tc, a_paused_scan_depends_only_on_its_realm, 0, NOTHING);
    tcase_add_loop_test(tc, r843_a_paused_read_of_many_keys_depends_only_on_its_realm, 0, NOTHING);
    tcase_add_loop_test(tc, a_paused_scan_depends_only_on_the_leases_of_its_realm, 0, 2);
    tcase_add_test(tc, a_paused_scan_returns_each_deleted_key_once);
    tcase_add_test(tc, scripts_are_private_and_survive_a_flush);
    tcase_add_test(tc, samples_stay_in_their_realm);
    tcase_add_test(tc, a_sample_of_rare_keys_makes_a_bounded_number_of_lookups);
    tcase_add_test(tc, samples_of_the_root_pass_the_keys_of_realms_despite_commits);
    tcase_add_loop_test(tc, a_lease_shows_no_prefix_and_no_flushed_key, 0, 2);
    tcase_add_test(tc, large_keys_are_metered_and_deleted_in_small_steps);
    tcase_add_loop_test(tc, verification_finds_a_wrong_head_directory_or_list, 0, 3);
    tcase_add_test(tc, a_closed_file_shows_the_root_unless_a_realm_is_entered);
    suite_add_tcase(suite, tc);
    return suite;
}
