/* test_undo.c: undone commands leave no trace. Two stores receive the same random entries; some commands run only in
 * the first and are undone there. The stores must be equal after each entry, whatever the writer does meanwhile, and
 * after crashes and replays. The first store evicts aggressively; the second keeps everything in memory. */
#include "redo_disk.h"

#include "base/buf.h"
#include "base/util.h"
#include "store/internal.h"
#include "store/long.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#define ENTRIES    1500u
#define KEYS       14u
#define FIELDS     70u
#define LEASES     4u
#define EXPIRE_MAX 5u

static const unsigned databases[] = {0, 1, 15};

struct facts_at {
    uint8_t digest[16];
    uint64_t keys, expiring, in[3];
};

struct command {
    struct hf_store *s;
    struct hf_prng p;
    uint64_t version;
};

static struct hf_slice random_key(struct command *c)
{
    static const char *const names[KEYS] = {"", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m"};

    return hf_slice_str(names[hf_prng_below(&c->p, KEYS)]);
}

static int64_t random_expiry(struct command *c)
{
    return hf_prng_below(&c->p, 2) == 0 ? 0 : hf_store_log_time_ms(c->s) + 1 + (int64_t)hf_prng_below(&c->p, 150);
}

static uint64_t random_lease(struct command *c)
{
    return (1 + hf_prng_below(&c->p, LEASES)) << 20;
}

static void put_string(struct command *c, struct hf_slice key)
{
    uint64_t kind = hf_prng_below(&c->p, 20), len = hf_prng_below(&c->p, kind == 0 ? 90000 : kind < 4 ? 3000 : 60);
    struct hf_row row = {.type = HF_TYPE_STRING, .version = c->version, .expires_at_ms = random_expiry(c)};
    struct hf_lease lease;
    struct hf_buf value = {0};

    if (kind == 7 && hf_store_lease_get(c->s, random_lease(c), &lease))
        row.lease = lease.id;
    put_pattern(&value, c->version + kind, len);
    row.value = hf_buf_slice(&value);
    hf_store_put(c->s, key, &row);
    hf_buf_free(&value);
}

static void write_string(struct command *c, struct hf_slice key)
{
    struct hf_buf bytes = {0};

    put_pattern(&bytes, c->version, 1 + hf_prng_below(&c->p, 300));
    hf_store_write_string(c->s, key, c->version, hf_prng_below(&c->p, 2) == 0 ? 70000 : hf_prng_below(&c->p, 100),
                          hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

static void change_items(struct command *c, struct hf_slice key)
{
    unsigned n = 1 + (unsigned)hf_prng_below(&c->p, 25);
    bool removes = hf_prng_below(&c->p, 3) == 0;

    for (unsigned i = 0; i < n; i++) {
        struct hf_buf value = {0};
        struct hf_item item;
        char name[16];

        snprintf(name, sizeof name, "field %u", (unsigned)hf_prng_below(&c->p, FIELDS));
        put_pattern(&value, c->version + i, hf_prng_below(&c->p, hf_prng_below(&c->p, 8) == 0 ? 1000 : 30));
        item = (struct hf_item){
            .name = hf_slice_str(name), .value = hf_buf_slice(&value), .expires_at_ms = random_expiry(c)};
        if (removes)
            hf_store_item_del(c->s, key, c->version, item.name);
        else
            hf_store_item_put(c->s, key, HF_TYPE_HASH, c->version, &item);
        hf_buf_free(&value);
    }
}

static void change_lease(struct command *c)
{
    struct hf_lease lease = {.id = random_lease(c), .ttl_ms = (int64_t)hf_prng_below(&c->p, 150)}, old;

    lease.expires_at_ms = hf_store_log_time_ms(c->s) + lease.ttl_ms;
    if (hf_prng_below(&c->p, 3) == 0)
        hf_store_lease_end(c->s, lease.id);
    else if (hf_store_lease_get(c->s, lease.id, &old) || !grants_find(&c->s->leases.t, lease.id))
        ck_assert(hf_store_lease_put(c->s, &lease));
}

static void change(struct command *c)
{
    struct hf_slice key = random_key(c), to = random_key(c);
    uint64_t kind = hf_prng_below(&c->p, 64);
    struct hf_lease lease;
    struct hf_row row;
    bool is_there;

    hf_store_select(c->s, databases[hf_prng_below(&c->p, 3)]);
    is_there = hf_store_peek(c->s, key, &row);
    if (kind == 0)
        hf_store_clear(c->s);
    else if (kind < 6)
        change_lease(c);
    else if (kind < 16)
        put_string(c, key);
    else if (kind < 26)
        hf_store_del(c->s, key);
    else if (kind < 46 && (!is_there || row.type == HF_TYPE_HASH))
        change_items(c, key);
    else if (kind < 50 && (!is_there || row.type == HF_TYPE_STRING))
        write_string(c, key);
    else if (!is_there)
        put_string(c, key);
    else if (kind < 55)
        hf_store_touch(c->s, key, c->version, random_expiry(c));
    else if (kind < 58 && hf_store_lease_get(c->s, random_lease(c), &lease))
        hf_store_attach(c->s, key, c->version, lease.id);
    else if (!hf_slice_eq(key, to) && !hf_store_peek(c->s, to, &row))
        hf_store_rename(c->s, key, to, c->version);
}

static void run_command(struct hf_store *s, uint64_t seed, uint64_t version)
{
    struct command c = {.s = s, .version = version};
    unsigned n;

    hf_prng_seed(&c.p, seed);
    n = 1 + (unsigned)hf_prng_below(&c.p, 12);
    while (n-- != 0)
        change(&c);
}

/* Runs a command, which is undone, kept, or has no savepoint. Further ones may run inside its savepoint. */
static void run_nested(struct hf_store *s, uint64_t seed, uint64_t version, bool can_undo, unsigned depth)
{
    struct hf_prng p;
    uint64_t kind;

    hf_prng_seed(&p, seed);
    kind = hf_prng_below(&p, 4);
    if (!can_undo && kind == 1)
        return;
    if (can_undo && kind != 0)
        hf_store_save(s);
    run_command(s, hf_prng_next(&p), version);
    for (unsigned n = depth < 2 && hf_prng_below(&p, 4) == 0 ? 2 : 0; n != 0; n--)
        run_nested(s, hf_prng_next(&p), version, can_undo, depth + 1);
    if (can_undo && kind == 1) {
        hf_store_undo(s);
        store_check(s);
    } else if (can_undo && kind != 0) {
        hf_store_keep(s);
    }
}

/* The next entry. What it does follows from its index and the state. */
static void apply(struct hf_store *s, uint64_t seed, bool can_undo)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1;
    struct hf_prng p;
    unsigned n;

    hf_prng_seed(&p, seed * 1000003 + index);
    begin(s, (int64_t)index * 3);
    hf_store_expire(s, EXPIRE_MAX);
    if (index == 1)
        hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("4"));
    n = (unsigned)hf_prng_below(&p, 4);
    for (unsigned i = 0; i < n; i++)
        run_nested(s, hf_prng_next(&p), index << 16 | i, can_undo, 0);
    end(s);
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
}

static void read_facts(const struct hf_store *s, struct facts_at *out)
{
    memset(out, 0, sizeof *out);
    memcpy(out->digest, hf_store_meta(s)->digest, sizeof out->digest);
    out->keys = hf_store_meta(s)->keys;
    for (unsigned i = 0; i < 3; i++) {
        uint64_t expiring;
        out->in[i] = hf_store_count_in(s, databases[i], &expiring);
        out->expiring += expiring;
    }
}

/* ---- everything that can be seen ------------------------------------------------------------------- */

struct dump {
    struct hf_buf text;
    int64_t due; /* the earliest expiry in it, 0 = none */
    uint64_t n;
};

static void note_due(struct dump *d, int64_t at)
{
    if (at != 0 && (d->due == 0 || at < d->due))
        d->due = at;
}

static bool put_item(void *data, const struct hf_item *item)
{
    struct dump *d = data;

    hf_buf_printf(&d->text, " %.*s=%u:%lld", (int)item->name.len, (const char *)item->name.ptr,
                  (unsigned)item->value.len, (long long)item->expires_at_ms);
    hf_buf_put(&d->text, item->value.ptr, item->value.len);
    note_due(d, item->expires_at_ms);
    return true;
}

static bool count_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)key;
    (void)row;
    ((struct dump *)data)->n++;
    return true;
}

static void dump_key(struct hf_store *s, struct hf_slice key, struct dump *d)
{
    struct hf_row row;

    if (!hf_store_get(s, key, &row))
        return;
    d->n--;
    hf_buf_printf(&d->text, "\n%.*s %d %llu %lld %llu %u ", (int)key.len, (const char *)key.ptr, row.type,
                  (unsigned long long)row.version, (long long)row.expires_at_ms, (unsigned long long)row.lease,
                  (unsigned)row.value.len);
    hf_buf_put(&d->text, row.value.ptr, row.value.len);
    note_due(d, row.expires_at_ms);
    if (row.type == HF_TYPE_HASH)
        hf_store_items_visit(s, key, 0, UINT64_MAX, put_item, d);
}

static bool put_lease(void *data, const struct hf_lease *lease)
{
    struct dump *d = data;

    hf_buf_printf(&d->text, "\nlease %llu %lld %lld", (unsigned long long)lease->id, (long long)lease->ttl_ms,
                  (long long)lease->expires_at_ms);
    note_due(d, lease->expires_at_ms);
    return true;
}

static void put_lease_key(void *data, struct hf_slice key)
{
    hf_buf_printf(&((struct dump *)data)->text, " %.*s", (int)key.len, (const char *)key.ptr);
}

static void dump(struct hf_store *s, struct dump *d)
{
    for (unsigned i = 0; i < 3; i++) {
        uint64_t cursor = 0;

        hf_store_select(s, databases[i]);
        do {
            cursor = hf_store_scan(s, cursor, 10, count_key, d);
        } while (cursor != 0);
        for (char name = 'a'; name <= 'm'; name++)
            dump_key(s, hf_slice(&name, 1), d);
        dump_key(s, hf_slice_str(""), d);
    }
    ck_assert_uint_eq(d->n, 0);
    hf_store_lease_visit(s, 0, put_lease, d);
    for (uint64_t id = 1; id <= LEASES; id++)
        hf_store_lease_keys(s, id << 20, UINT32_MAX, put_lease_key, d);
}

static void compare(struct hf_store *a, struct hf_store *b)
{
    struct dump x = {0}, y = {0};
    int64_t next = hf_store_next_due_ms(a);

    dump(a, &x);
    dump(b, &y);
    ck_assert(hf_slice_eq(hf_buf_slice(&x.text), hf_buf_slice(&y.text)));
    ck_assert(x.due == 0 || (next != 0 && next <= x.due));
    hf_buf_free(&x.text);
    hf_buf_free(&y.text);
}

/* ---- the two stores -------------------------------------------------------------------------------- */

static struct hf_store *open_first(struct redo_disk *disk, bool has_redo)
{
    struct hf_store *s = open_with("a.db", 100000);

    redo_disk_restore(disk, s, has_redo ? 3 : UINT32_MAX, ENTRIES);
    hf_store_shrink_nodes(s, NODE_BYTES_MIN);
    return s;
}

static void check_file(const char *name)
{
    struct hf_store_info info;
    char why[512] = "";

    ck_assert_msg(hf_store_verify(path_of(name), NULL, &info, NULL, NULL, why, sizeof why) == 0, "%s", why);
    hf_store_info_free(&info);
}

START_TEST(test_undone_commands_leave_no_trace)
{
    static struct facts_at facts[ENTRIES + 1];
    struct redo_disk disk = {0};
    bool has_redo = _i >= 4;
    struct hf_store *a = open_first(&disk, has_redo), *b = open_with("b.db", 0);
    struct hf_prng p;

    hf_prng_seed(&p, (uint64_t)_i + 100);
    while (hf_store_meta(a)->applied_index < ENTRIES) {
        uint64_t kind = hf_prng_below(&p, 200), index;
        struct facts_at now;

        if (has_redo && kind % 2 == 0)
            redo_disk_complete(&disk, a);
        if (kind == 0 || (has_redo && kind > 180)) {
            hf_store_abandon(a);
            a = open_first(&disk, has_redo);
        } else if (kind == 1) {
            hf_store_close(a);
            check_file("a.db");
            a = open_first(&disk, has_redo);
        }
        for (uint64_t n = hf_prng_below(&p, 4); n != 0; n--)
            redo_disk_step_writer(&disk, a, 1 + hf_prng_below(&p, 30));
        apply(a, (uint64_t)_i, true);
        index = hf_store_meta(a)->applied_index;
        if (index > hf_store_meta(b)->applied_index) {
            apply(b, (uint64_t)_i, false);
            read_facts(b, &facts[index]);
        }
        read_facts(a, &now);
        ck_assert_msg(memcmp(&now, &facts[index], sizeof now) == 0, "seed %d, entry %u", _i, (unsigned)index);
        if (index == hf_store_meta(b)->applied_index && index % 10 == 0)
            compare(a, b);
    }
    ck_assert_int_eq(hf_store_commit(a), 0);
    ck_assert(hf_store_digest_is_right(a));
    hf_store_close(a);
    hf_store_close(b);
    check_file("a.db");
    check_file("b.db");
    a = open_first(&disk, has_redo);
    b = open_with("b.db", 0);
    ck_assert_int_eq(hf_store_next_due_ms(a), hf_store_next_due_ms(b));
    compare(a, b);
    ck_assert_int_eq(disk.n_merged != 0, has_redo);
    redo_disk_free(&disk);
    hf_store_close(a);
    hf_store_close(b);
}
END_TEST

/* A new row has the mark 0, and "old" keeps the mark 1. */
START_TEST(test_undo_works_after_four_billion_savepoints)
{
    struct hf_store *s = open_store();

    begin(s, 1);
    hf_store_select(s, _i ? HF_DATABASE_BROKER : 0);
    hf_store_save(s);
    put(s, "old", "v", 0);
    hf_store_keep(s);
    s->n_savepoints = UINT32_MAX;
    hf_store_save(s);
    put(s, "new", "v", 0);
    hf_store_del(s, hf_slice_str("old"));
    hf_store_undo(s);
    ck_assert(has(s, "old") && !has(s, "new"));
    hf_store_select(s, 0);
    end(s);
    hf_store_close(s);
}
END_TEST

Suite *suite_undo(void)
{
    Suite *suite = suite_create("undo");
    TCase *tc = tcase_create("undo");

    tcase_set_tags(tc, "seeded");
    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_undone_commands_leave_no_trace, 0, 8);
    tcase_add_loop_test(tc, test_undo_works_after_four_billion_savepoints, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
