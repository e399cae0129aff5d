/* test_writer.c: entries that are applied while the writer works, in the dangerous orders (rules R33 to R38). Freezing,
 * writing, committing and taking over are single steps here, and a power loss may follow each. */
#include "fixture.h"

#include "disk/pace.h"
#include "store/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *value_of(struct hf_store *s, const char *key)
{
    static char text[32];
    struct hf_row row;

    if (!hf_store_get(s, hf_slice_str(key), &row))
        return NULL;
    snprintf(text, sizeof text, "%.*s", (int)row.value.len, (const char *)row.value.ptr);
    return text;
}

/* Crashes; the entries since the last commit are gone. */
static struct hf_store *lose_power(struct hf_store *s)
{
    hf_store_abandon(s);
    s = open_store();
    ck_assert(hf_store_digest_is_right(s));
    return s;
}

/* ---- R33: what the database has not committed yet is covered ----------------------------------------- */

/* One key for each place where it may be: in the database, also in what is frozen, only there, deleted there. */
static const char *const keys[] = {"old", "both", "new", "gone"};
static const char *const frozen_values[] = {"1", "2", "2", NULL};
#define KEYS 4u

enum change { DEL, SET, DEL_SET, CLEAR, CLEAR_SET, DEL_UNDONE, CLEAR_UNDONE, CHANGES };

static void set_all(struct hf_store *s, const char *value)
{
    for (unsigned i = 0; i < KEYS; i++)
        put(s, keys[i], value, 0);
}

static void delete_all(struct hf_store *s)
{
    for (unsigned i = 0; i < KEYS; i++)
        hf_store_del(s, hf_slice_str(keys[i]));
}

static void apply_change(struct hf_store *s, enum change change)
{
    begin(s, 3);
    if (change == DEL_UNDONE || change == CLEAR_UNDONE)
        hf_store_save(s);
    if (change == CLEAR || change == CLEAR_SET || change == CLEAR_UNDONE)
        hf_store_clear(s);
    if (change == DEL || change == DEL_SET || change == DEL_UNDONE)
        delete_all(s);
    if (change == SET || change == DEL_SET || change == CLEAR_SET || change == CLEAR_UNDONE)
        set_all(s, "3");
    if (change == DEL_UNDONE || change == CLEAR_UNDONE)
        hf_store_undo(s);
    end(s);
}

static void check_change(struct hf_store *s, enum change change)
{
    unsigned n = 0;

    s->cache.has_all_keys = false; /* as after an eviction, so that the database is consulted */
    for (unsigned i = 0; i < KEYS; i++) {
        const char *value = value_of(s, keys[i]), *expected = "3";

        if (change == DEL || change == CLEAR)
            expected = NULL;
        else if (change == DEL_UNDONE || change == CLEAR_UNDONE)
            expected = frozen_values[i];
        ck_assert_msg(expected ? value && strcmp(value, expected) == 0 : !value, "change %d: %s is %s", (int)change,
                      keys[i], value ? value : "absent");
        n += expected != NULL;
    }
    ck_assert_uint_eq(hf_store_count(s), n);
    hf_store_rest(s);
}

/* The change comes after so many steps of the writer; true when it was still at work. */
static bool change_while_writing(enum change change, unsigned after, bool is_power_lost)
{
    struct hf_store *s = open_store();
    enum wrote wrote = WROTE_SOME;
    uint8_t digest[16];

    begin(s, 1);
    put(s, "old", "1", 0);
    put(s, "both", "1", 0);
    put(s, "gone", "1", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 2);
    put(s, "both", "2", 0);
    put(s, "new", "2", 0);
    hf_store_del(s, hf_slice_str("gone"));
    end(s);
    ck_assert_int_eq(step_writer(s, 1), WROTE_FROZEN);
    for (unsigned i = 0; i < after && wrote != WROTE_NOTHING; i++)
        wrote = step_writer(s, 1);
    apply_change(s, change);
    memcpy(digest, hf_store_meta(s)->digest, sizeof digest);
    for (bool is_first = true; wrote != WROTE_NOTHING || is_first; is_first = false) {
        check_change(s, change);
        store_check(s);
        wrote = step_writer(s, 1);
        if (wrote == WROTE_COMMIT && is_power_lost) {
            s = lose_power(s);
            while (hf_store_meta(s)->applied_index < 3)
                apply_change(s, change);
            ck_assert_mem_eq(hf_store_meta(s)->digest, digest, sizeof digest);
            is_power_lost = false;
        }
    }
    hf_store_close(s);
    s = open_store();
    check_change(s, change);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    remove_file("a.db");
    return after < 12;
}

START_TEST(test_r33_changes_hold_while_older_ones_are_written)
{
    for (unsigned after = 0; change_while_writing((enum change)_i, after, after % 2 == 1); after++)
        ;
}
END_TEST

/* The state's thread has looked into the database before the commit, and goes on from there: it takes nothing over
 * before it sees the commit. */
START_TEST(test_r33_what_is_taken_over_is_seen_in_the_database)
{
    struct hf_store *s = open_store();
    enum wrote wrote;

    begin(s, 1);
    put(s, "deleted", "1", 0);
    put(s, "other", "1", 0);
    end(s);
    hf_store_close(s);
    s = open_store();
    begin(s, 2);
    ck_assert(hf_store_del(s, hf_slice_str("deleted")));
    end(s);
    hf_store_rest(s);
    ck_assert_int_eq(step_writer(s, 1), WROTE_FROZEN);
    ck_assert(has(s, "other")); /* this read goes on */
    do
        wrote = step_writer(s, 2);
    while (wrote != WROTE_COMMIT);
    ck_assert(hf_store_settle(s, UINT64_MAX));
    ck_assert(!has(s, "deleted"));
    hf_store_close(s);
}
END_TEST

/* Each leaves its rows behind, which are freed a few at a time, also those of the earlier ones. */
START_TEST(test_all_that_was_cleared_is_freed)
{
    struct hf_store *s = open_store();
    unsigned n = 1;

    for (unsigned i = 0; i < 3; i++) {
        begin(s, 1);
        set_all(s, "1");
        hf_store_clear(s);
        end(s);
    }
    while (hf_store_free_some(s, UINT64_MAX))
        n++;
    ck_assert_uint_eq(n, 3);
    hf_store_close(s);
}
END_TEST

/* ---- R34: what is frozen is as of one entry ------------------------------------------------------------ */

static const char *text_of(unsigned n)
{
    static char text[16];

    snprintf(text, sizeof text, "%u", n);
    return text;
}

/* Entry n changes everything that a state has; a write of it is done once, as HF.ONCE does it. */
static void apply_all_kinds(struct hf_store *s)
{
    unsigned n = (unsigned)hf_store_meta(s)->applied_index + 1;
    struct hf_session session = {.id = 7, .ttl_ms = 10000, .expires_at_ms = 10000 + n, .lowest_seq = 1};
    struct hf_lease lease = {.id = 9, .ttl_ms = 10000, .expires_at_ms = 10000 + n};
    struct hf_session_result result;
    const char *before;

    begin(s, 10 * n);
    ck_assert(hf_store_session_put(s, &session));
    ck_assert(hf_store_lease_put(s, &lease));
    hf_store_setting_put(s, hf_slice_str("name"), hf_slice_str(text_of(n)));
    hf_store_set_configuration(s, n, hf_slice_str(text_of(n)));
    if (!hf_store_session_result(s, 7, n, &result)) {
        before = value_of(s, "n");
        put(s, "n", text_of(before ? (unsigned)(before[0] - '0') + 1 : 1), 0);
        result = (struct hf_session_result){.seq = n, .reply = hf_slice_str("OK")};
        hf_store_session_keep(s, 7, &result);
    }
    end(s);
}

/* The power goes after so many steps of the writer, between which entries are applied: these run again, and everything
 * is as it was. False when the writer had nothing left to do. */
static bool play_again(unsigned steps)
{
    struct hf_store *s = open_store();
    struct hf_store_meta metas[10];
    uint64_t frozen = 0, committed = 0;
    enum wrote wrote = WROTE_SOME;
    char last[2] = "9";

    for (unsigned i = 0; i < steps && wrote != WROTE_NOTHING; i++) {
        if (i % 5 == 0 && hf_store_meta(s)->applied_index < 9) {
            apply_all_kinds(s);
            metas[hf_store_meta(s)->applied_index] = *hf_store_meta(s);
        }
        wrote = step_writer(s, 1);
        frozen = wrote == WROTE_FROZEN ? hf_store_meta(s)->applied_index : frozen;
        committed = wrote == WROTE_COMMIT ? frozen : committed;
    }
    last[0] = (char)('0' + hf_store_meta(s)->applied_index);
    s = lose_power(s);
    ck_assert_uint_eq(hf_store_meta(s)->applied_index, committed);
    while (hf_store_meta(s)->applied_index < (uint64_t)(last[0] - '0')) {
        apply_all_kinds(s);
        ck_assert_mem_eq(hf_store_meta(s)->digest, metas[hf_store_meta(s)->applied_index].digest, 16);
        ck_assert_mem_eq(hf_store_meta(s)->history, metas[hf_store_meta(s)->applied_index].history, 16);
    }
    ck_assert_str_eq(value_of(s, "n"), last);
    hf_store_close(s);
    remove_file("a.db");
    return wrote != WROTE_NOTHING;
}

START_TEST(test_r34_a_write_runs_once_though_its_result_came_after_the_freezing)
{
    for (unsigned steps = 1; play_again(steps); steps++)
        ck_assert_uint_lt(steps, 200);
}
END_TEST

/* ---- R35 ------------------------------------------------------------------------------------------------ */

/* The power goes before the deletion of a large hash is committed: it is there again, with all its nodes. */
START_TEST(test_r35_a_deleted_hash_is_whole_until_that_is_committed)
{
    char name[16];
    enum wrote wrote = WROTE_SOME;

    for (unsigned steps = 0; wrote != WROTE_COMMIT; steps++) {
        struct hf_store *s = open_store();

        begin(s, 1);
        for (unsigned i = 0; i < 1000; i++) {
            struct hf_item item = {.name = hf_slice(name, (size_t)snprintf(name, sizeof name, "field%u", i))};

            hf_store_item_put(s, hf_slice_str("hash"), HF_TYPE_HASH, 1 << 16, &item);
        }
        end(s);
        ck_assert_int_eq(hf_store_commit(s), 0);
        begin(s, 2);
        ck_assert(hf_store_del(s, hf_slice_str("hash")));
        end(s);
        for (unsigned i = 0; i < steps && wrote != WROTE_COMMIT; i++)
            wrote = step_writer(s, 100);
        s = lose_power(s);
        ck_assert_int_eq(has(s, "hash"), wrote != WROTE_COMMIT);
        if (wrote != WROTE_COMMIT) {
            ck_assert_uint_eq(hf_store_items(s, hf_slice_str("hash")), 1000);
            tree_check(s, store_fetch(s, hf_slice_str("hash")));
        }
        hf_store_close(s);
        remove_file("a.db");
    }
}
END_TEST

/* ---- R37 ------------------------------------------------------------------------------------------------ */

static void put_many(struct hf_store *s, unsigned n, const char *value, int64_t expires_at_ms)
{
    char key[16];

    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof key, "k%05u", i);
        put(s, key, value, expires_at_ms);
    }
}

static unsigned expire(struct hf_store *s, int64_t now_ms)
{
    unsigned n;

    begin(s, now_ms);
    n = hf_store_expire(s, 20);
    end(s);
    return n;
}

/* More keys are due than one entry removes. The index of the database was stepped over for all of them, because they
 * had changed; then it is right again for those that are left. */
START_TEST(test_r37_due_keys_that_are_taken_over_are_not_missed)
{
    struct hf_store *s = open_store();

    begin(s, 1);
    put_many(s, 60, "v", 100);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 2);
    put_many(s, 60, "w", 100);
    end(s);
    ck_assert_uint_eq(expire(s, 100), 20);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(hf_store_next_due_ms(s), 100);
    ck_assert_uint_eq(expire(s, 101), 20);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(expire(s, 102), 20);
    ck_assert_uint_eq(hf_store_count(s), 0);
    hf_store_close(s);
}
END_TEST

/* What SQLite has done to find due keys. */
static unsigned count_steps(struct hf_store *s)
{
    return (unsigned)(sqlite3_stmt_status(s->c.stmt[STMT_DUE], SQLITE_STMTSTATUS_VM_STEP, 1) +
                      sqlite3_stmt_status(s->c.stmt[STMT_NEXT_DUE], SQLITE_STMTSTATUS_VM_STEP, 1));
}

/* Very many keys expire at the same time. First they are refreshed, so that the database has an old expiry of each, in
 * front of keys that do end; then they end too, a few an entry, while the writer is at work. Each is looked at a few
 * times, and not once an entry. */
START_TEST(test_r37_keys_that_expire_together_are_passed_once)
{
    enum { N = 20000, STEPS_MAX = 200 * N };
    struct hf_store *s = open_store();
    unsigned n_steps;

    begin(s, 1);
    put_many(s, N, "v", 1000);
    for (unsigned i = 1; i <= 100; i++)
        put(s, text_of(i), "v", 1000 + i);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 2);
    put_many(s, N, "w", 2000);
    end(s);
    count_steps(s);
    for (unsigned i = 1; i <= 100; i++)
        ck_assert_uint_eq(expire(s, 1000 + i), 1);
    n_steps = count_steps(s);
    ck_assert_uint_gt(n_steps, N);
    ck_assert_uint_lt(n_steps, STEPS_MAX);
    ck_assert_int_eq(hf_store_commit(s), 0);
    for (unsigned i = 0; i < N / 20; i++) {
        ck_assert_uint_eq(expire(s, 2000), 20);
        step_writer(s, 501);
    }
    ck_assert_uint_eq(hf_store_count(s), 0);
    ck_assert_uint_lt(count_steps(s), STEPS_MAX);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* ---- R38 ------------------------------------------------------------------------------------------------ */

/* Clients read all the time, also when the writer commits and checkpoints: its log begins again all the same. */
START_TEST(test_r38_the_log_of_the_database_begins_again_beside_reads)
{
    struct hf_store *s = open_store();
    char value[1001];
    uint64_t largest = 0;

    memset(value, 'v', 1000);
    value[1000] = 0;
    begin(s, 1);
    put(s, "large", "", 0);
    end(s);
    hf_store_close(s);
    s = open_with("a.db", 16u << 20);
    for (unsigned i = 0; i < 30; i++) {
        begin(s, 1);
        put_many(s, 3000, value, 0);
        end(s);
        ck_assert_int_eq(step_writer(s, 1), WROTE_FROZEN);
        while (s->writer->phase != PHASE_IDLE || s->writer->is_committed) {
            hf_store_random(s, i, &(struct hf_slice){0}); /* looks into the database */
            has(s, text_of(i));
            hf_store_rest(s);
            step_writer(s, 1001);
        }
        largest = file_size("a.db-wal") > largest ? file_size("a.db-wal") : largest;
    }
    ck_assert_uint_lt(largest, 32u << 20);
    hf_store_close(s);
}
END_TEST

/* ---- starting and stopping ----------------------------------------------------------------------------- */

/* Commits more than a checkpoint takes at the end, and leaves it all in the log. */
static void leave_a_long_log(void)
{
    static char value[40000];
    struct hf_store *s = open_store();

    memset(value, 'x', sizeof value - 1);
    hf_writer_end_soon(s->writer);
    begin(s, 1);
    for (unsigned i = 0; i < 2000; i++)
        put(s, text_of(i), value, 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    hf_store_close(s);
}

/* All that this process has ever written. */
static unsigned long long bytes_written(void)
{
    FILE *f = fopen("/proc/self/io", "r");
    unsigned long long n = 0;

    ck_assert_ptr_nonnull(f);
    ck_assert_int_eq(fscanf(f, "rchar: %*u wchar: %llu", &n), 1);
    fclose(f);
    return n;
}

START_TEST(test_a_node_that_stops_leaves_a_long_log_to_the_next_start)
{
    struct hf_store *s;

    leave_a_long_log();
    ck_assert_uint_gt(file_size("a.db-wal"), 64u << 20);
    ck_assert_uint_lt(file_size("a.db"), 1u << 20);
    s = open_store();
    ck_assert(has(s, text_of(1999)));
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_gt(file_size("a.db"), 64u << 20);
    hf_store_close(s);
}
END_TEST

/* How many frames SQLite has to read of this log: those at its start that have the salts of its header. */
static unsigned count_frames(const char *name)
{
    uint8_t header[WAL_HEADER_BYTES], frame[WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES];
    FILE *f = fopen(path_of(name), "rb");
    unsigned n = 0;

    ck_assert_ptr_nonnull(f);
    ck_assert_uint_eq(fread(header, sizeof header, 1, f), 1);
    while (fread(frame, sizeof frame, 1, f) == 1 && memcmp(frame + 8, header + WAL_SALTS_AT, WAL_SALTS_BYTES) == 0)
        n++;
    fclose(f);
    return n;
}

START_TEST(test_a_start_does_not_read_a_transaction_that_was_never_committed)
{
    struct hf_store *s = open_store();
    char key[32], value[1000] = "";
    unsigned n_committed;

    memset(value, 'v', sizeof value - 1);
    begin(s, 1);
    put(s, "old", "1", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    n_committed = count_frames("a.db-wal");
    begin(s, 1);
    for (unsigned i = 0; i < 30000; i++) { /* more than SQLite keeps in memory */
        snprintf(key, sizeof key, "key:%u", i);
        put(s, key, value, 0);
    }
    end(s);
    while (count_frames("a.db-wal") < n_committed + 100)
        ck_assert_int_ne(step_writer(s, 1000), WROTE_COMMIT);
    copy_file("a.db", "b.db");
    copy_file("a.db-wal", "b.db-wal");
    hf_store_abandon(s);

    s = open_with("b.db", 0);
    ck_assert_uint_eq(count_frames("b.db-wal"), n_committed);
    ck_assert_uint_eq(hf_store_count(s), 1);
    ck_assert_str_eq(value_of(s, "old"), "1");
    hf_store_close(s);
}
END_TEST

/* Write a small generation after a large one, as far as the cut of the log's file. */
static struct hf_store *reach_the_cut(void)
{
    struct hf_store *s;

    leave_a_long_log();
    s = open_store();
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(hf_store_commit(s), 0);
        begin(s, 1);
        put(s, "new", text_of(i), 0);
        end(s);
    }
    hf_writer_hurry(s->writer, false);
    for (unsigned i = 0; s->writer->phase != PHASE_CUT; i++) {
        ck_assert_uint_lt(i, 100);
        step_writer(s, 1000);
    }
    return s;
}

START_TEST(test_a_large_log_is_cut_in_steps_and_a_crash_between_them_loses_nothing)
{
    struct hf_store *s = reach_the_cut();
    uint64_t before = file_size("a.db-wal");

    ck_assert_uint_gt(before, 64u << 20);
    ck_assert_uint_eq(count_frames("a.db-wal"), 1); /* the others count no more */
    step_writer(s, 1001);
    ck_assert_uint_eq(file_size("a.db-wal"), before - (4u << 20));
    copy_file("a.db", "b.db");
    copy_file("a.db-wal", "b.db-wal");
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(file_size("a.db-wal"), STORE_WAL_KEEP_BYTES);
    hf_store_close(s);

    s = open_with("b.db", 0);
    ck_assert_str_eq(value_of(s, "new"), text_of(1));
    ck_assert_uint_eq(hf_store_count(s), 2001);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_a_writer_in_a_hurry_leaves_the_cut_to_the_next_generation)
{
    struct hf_store *s = reach_the_cut();

    hf_writer_hurry(s->writer, true);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_gt(file_size("a.db-wal"), 64u << 20);
    hf_writer_hurry(s->writer, false);
    begin(s, 1);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(file_size("a.db-wal"), STORE_WAL_KEEP_BYTES);
    hf_store_close(s);
}
END_TEST

/* A frame without the header's salts says that SQLite has overwritten a page, and will go over its log again. The table
 * needs four levels for that, which takes more than a gigabyte. */
START_TEST(test_a_generation_for_a_large_table_goes_into_the_log_once)
{
    struct hf_store_config config = {.path = path_of("a.db")}; /* with the page cache of a node */
    char value[2100] = "", why[512];                           /* one row a page */
    struct hf_store *s;

    ck_assert_msg(hf_store_open(&config, NULL, &s, why, sizeof why) == 0, "%s", why);
    memset(value, 'v', sizeof value - 1);
    for (unsigned from = 0; from < 200000; from += 100000) {
        ck_assert_int_eq(hf_store_commit(s), 0);
        begin(s, 1);
        for (unsigned i = from; i < from + 100000; i++)
            put(s, text_of(i), value, 0);
        end(s);
    }
    while (s->writer->phase != PHASE_COMMIT)
        ck_assert_int_ne(step_writer(s, 8192), WROTE_COMMIT);
    ck_assert_uint_eq(count_frames("a.db-wal"), file_size("a.db-wal") / (WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES));
    hf_store_abandon(s);
}
END_TEST

START_TEST(test_a_node_that_stops_gives_up_a_step_with_much_to_write)
{
    static char value[40000];
    struct hf_store *s;

    hf_store_setup();
    s = open_store();
    memset(value, 'x', sizeof value - 1);
    begin(s, 1);
    put(s, "old", "1", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 1);
    for (unsigned i = 0; i < 2 * PACE_ENDING_BYTES / sizeof value; i++)
        put(s, text_of(i), value, 0);
    end(s);
    hf_writer_end_soon(s->writer);
    ck_assert_int_eq(hf_store_commit(s), HF_E_CANCELED);
    ck_assert_uint_lt(file_size("a.db-wal"), PACE_ENDING_BYTES + (1u << 20));
    s = lose_power(s);
    ck_assert_uint_eq(hf_store_meta(s)->applied_index, 1);
    ck_assert_uint_eq(hf_store_count(s), 1);
    hf_store_close(s);
}
END_TEST

START_TEST(test_a_stop_without_a_commit_skips_the_checkpoint)
{
    struct hf_store *s = open_store();

    begin(s, 1);
    put(s, "a", "committed", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 1);
    put(s, "a", "in the journal", 0);
    end(s);
    hf_store_leave(s);
    ck_assert_uint_gt(file_size("a.db-wal"), 0);
    s = open_store();
    ck_assert_pstr_eq(value_of(s, "a"), "committed");
    hf_store_close(s);
}
END_TEST

/* R54: to write a long log once more takes seconds. */
START_TEST(test_a_log_that_was_synced_is_not_written_again)
{
    unsigned long long before;

    for (unsigned i = 0; i < 2; i++) {
        bool has_note = i == 0;

        leave_a_long_log();
        if (!has_note)
            ck_assert_int_eq(unlink(path_of("a.db-synced")), 0);
        before = bytes_written();
        hf_store_abandon(open_store());
        ck_assert_int_eq(bytes_written() - before < 1u << 20, has_note);
        remove_file("a.db");
    }
}
END_TEST

Suite *suite_writer(void)
{
    Suite *suite = suite_create("writer");
    TCase *tc = tcase_create("writer");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_r33_changes_hold_while_older_ones_are_written, 0, CHANGES);
    tcase_add_test(tc, test_r33_what_is_taken_over_is_seen_in_the_database);
    tcase_add_test(tc, test_all_that_was_cleared_is_freed);
    tcase_add_test(tc, test_r34_a_write_runs_once_though_its_result_came_after_the_freezing);
    tcase_add_test(tc, test_r35_a_deleted_hash_is_whole_until_that_is_committed);
    tcase_add_test(tc, test_r37_due_keys_that_are_taken_over_are_not_missed);
    tcase_add_test(tc, test_r37_keys_that_expire_together_are_passed_once);
    tcase_add_test(tc, test_r38_the_log_of_the_database_begins_again_beside_reads);
    tcase_add_test(tc, test_a_node_that_stops_leaves_a_long_log_to_the_next_start);
    tcase_add_test(tc, test_a_start_does_not_read_a_transaction_that_was_never_committed);
    tcase_add_test(tc, test_a_large_log_is_cut_in_steps_and_a_crash_between_them_loses_nothing);
    tcase_add_test(tc, test_a_writer_in_a_hurry_leaves_the_cut_to_the_next_generation);
    tcase_add_test(tc, test_a_node_that_stops_gives_up_a_step_with_much_to_write);
    tcase_add_test(tc, test_a_stop_without_a_commit_skips_the_checkpoint);
    if (getenv("HOLDFAST_LONG"))
        tcase_add_test(tc, test_a_generation_for_a_large_table_goes_into_the_log_once);
    tcase_add_test(tc, test_a_log_that_was_synced_is_not_written_again);
    suite_add_tcase(suite, tc);
    return suite;
}
