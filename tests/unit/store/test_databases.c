/* test_databases.c: logical databases. Equal keys in different databases are independent, all nodes expire them in the
 * same order, verification checks the contents of each database, and files of releases without databases map to
 * database 0. */
#include "fixture.h"

#include "base/mem.h"
#include "base/util.h"
#include "inspect/show.h"
#include "store/internal.h"
#include "store/long.h"

#include <check.h>
#include <stdio.h>
#include <string.h>
#include <zstd.h>

#define LEASE 7u

/* Of the file that RELEASED_FILE names. */
#define RELEASED_KEYS    38u
#define RELEASED_LEASE   917504u
#define RELEASED_SESSION 1179648u

static const char *value_in(unsigned database)
{
    static char text[16];

    snprintf(text, sizeof text, "value %u", database);
    return text;
}

static void put_field(struct hf_store *s, const char *key, const char *value, int64_t expires_at_ms)
{
    struct hf_item item = {.name = hf_slice_str("field"), .value = hf_slice_str(value), .expires_at_ms = expires_at_ms};

    hf_store_item_put(s, hf_slice_str(key), HF_TYPE_HASH, 1, &item);
}

/* The same keys in each database: a string, one that expires, one with a lease, a hash, a long string. */
static void fill(struct hf_store *s)
{
    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("4"));
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){LEASE, 5000, 5000}));
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        hf_store_select(s, i);
        put(s, "string", value_in(i), 0);
        put(s, "soon", value_in(i), 1000 + i);
        put(s, "leased", value_in(i), 0);
        if (i % 2 == 0)
            hf_store_attach(s, hf_slice_str("leased"), 1, LEASE);
        put_field(s, "hash", value_in(i), 2000 + i);
        hf_store_write_string(s, hf_slice_str("long"), 1, 70000 + i, hf_slice_str(value_in(i)));
    }
    end(s);
}

static bool see(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)key;
    (void)row;
    ++*(unsigned *)data;
    return true;
}

static void check_values(struct hf_store *s, unsigned database, const char *value)
{
    struct hf_item item;
    struct hf_string string;
    struct hf_slice key;
    struct hf_row row;
    unsigned n = 0;
    uint64_t cursor = 0;

    hf_store_select(s, database);
    ck_assert(hf_store_get(s, hf_slice_str("string"), &row));
    ck_assert(hf_slice_eq(row.value, hf_slice_str(value)));
    ck_assert(hf_store_peek(s, hf_slice_str("soon"), &row));
    ck_assert_int_eq(row.expires_at_ms, 1000 + database);
    ck_assert(hf_store_peek(s, hf_slice_str("leased"), &row));
    ck_assert_uint_eq(row.lease, database % 2 == 0 ? LEASE : 0);
    ck_assert(hf_store_item_get(s, hf_slice_str("hash"), hf_slice_str("field"), &item));
    ck_assert(hf_slice_eq(item.value, hf_slice_str(value)));
    ck_assert(hf_store_find_string(s, hf_slice_str("long"), &row, &string));
    ck_assert_uint_eq(string.len, 70000 + database + strlen(value_in(database)));
    ck_assert_uint_eq(hf_store_count(s), 5);
    ck_assert_uint_eq(hf_store_count_expiring(s), 1 + (database % 2 == 0));
    do {
        cursor = hf_store_scan(s, cursor, 1, see, &n);
    } while (cursor != 0);
    ck_assert_uint_eq(n, 5);
    ck_assert(hf_store_random(s, database * 0x9e3779b97f4a7c15ull, &key));
}

START_TEST(test_equal_keys_have_nothing_in_common)
{
    struct hf_store *s = open_store();
    struct hf_slice key;
    struct hf_row row;

    fill(s);
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
            check_values(s, i, value_in(i));
        hf_store_close(s);
        s = open_with("a.db", 20000);
    }
    /* What happens in one of them leaves the others alone. */
    begin(s, 2);
    hf_store_select(s, 3);
    hf_store_del(s, hf_slice_str("string"));
    hf_store_rename(s, hf_slice_str("hash"), hf_slice_str("string"), 2);
    hf_store_del(s, hf_slice_str("string"));
    hf_store_del(s, hf_slice_str("soon"));
    hf_store_del(s, hf_slice_str("leased"));
    hf_store_del(s, hf_slice_str("long"));
    ck_assert_uint_eq(hf_store_count(s), 0);
    ck_assert(!hf_store_random(s, 1, &key));
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        if (i != 3)
            check_values(s, i, value_in(i));
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 3);
    hf_store_clear(s);
    end(s);
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        hf_store_select(s, i);
        ck_assert_uint_eq(hf_store_count(s), 0);
        ck_assert(!hf_store_peek(s, hf_slice_str("string"), &row));
    }
    hf_store_close(s);
}
END_TEST

/* ---- places ---------------------------------------------------------------------------------------- */

/* What each database should have: keys 0 to many - 1 with this value, 0 = none of them. */
struct shelves {
    unsigned n[HF_DATABASES_MAX], value[HF_DATABASES_MAX];
};

static void put_many(struct hf_store *s, unsigned database, unsigned n, unsigned value)
{
    char key[16], text[16];

    hf_store_select(s, database);
    snprintf(text, sizeof text, "%u", value);
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof key, "k%u", i);
        put(s, key, text, i % 64 == 0 ? 50 : 0);
    }
    put_field(s, "hash", text, 0);
    hf_store_select(s, 0);
}

static void check_shelf(struct hf_store *s, unsigned database, unsigned n, unsigned value)
{
    struct hf_item item;
    struct hf_row row;
    struct hf_slice key;
    char text[16];
    unsigned seen = 0;

    hf_store_select(s, database);
    snprintf(text, sizeof text, "%u", value);
    ck_assert_uint_eq(hf_store_count_in(s, database, NULL), n == 0 ? 0 : n + 1);
    ck_assert_uint_eq(hf_store_count(s), n == 0 ? 0 : n + 1);
    ck_assert_int_eq(hf_store_get(s, hf_slice_str("k1"), &row), n != 0);
    if (n != 0) {
        ck_assert(hf_slice_eq(row.value, hf_slice_str(text)));
        ck_assert(hf_store_item_get(s, hf_slice_str("hash"), hf_slice_str("field"), &item));
        ck_assert(hf_slice_eq(item.value, hf_slice_str(text)));
    }
    for (uint64_t cursor = 0; (cursor = hf_store_scan(s, cursor, 1000, see, &seen)) != 0;)
        ;
    ck_assert_uint_eq(seen, n == 0 ? 0 : n + 1);
    ck_assert_int_eq(hf_store_random(s, 7, &key), n != 0);
    hf_store_select(s, 0);
}

/* The same entry for both stores. */
static void change_shelves(struct hf_store *s, struct shelves *m, uint64_t rnd)
{
    unsigned a, b;
    struct hf_prng p;

    hf_prng_seed(&p, rnd);
    a = (unsigned)hf_prng_below(&p, HF_DATABASES_MAX);
    b = (unsigned)hf_prng_below(&p, HF_DATABASES_MAX);
    begin(s, 1);
    hf_store_expire(s, 20);
    if (hf_prng_below(&p, 3) == 0) {
        unsigned n = m->n[a], value = m->value[a];

        hf_store_swap_databases(s, a, b);
        m->n[a] = m->n[b];
        m->value[a] = m->value[b];
        m->n[b] = n;
        m->value[b] = value;
    } else if (m->n[a] != 0) {
        hf_store_select(s, a);
        ck_assert(hf_store_clear_selected(s, 0));
        hf_store_select(s, 0);
        m->n[a] = 0;
    } else {
        m->n[a] = hf_prng_below(&p, 2) ? 1500 : 20;
        m->value[a] = (unsigned)(rnd & 0xffff);
        put_many(s, a, m->n[a], m->value[a]);
    }
    end(s);
}

/* SWAPDB and FLUSHDB, while the keys of emptied databases go and the store is closed and opened. */
START_TEST(test_databases_change_places)
{
    struct hf_store *a = open_with("a.db", 200000), *b = open_with("b.db", 0);
    struct shelves m = {0}, same;
    struct hf_prng p;
    bool was_emptying = false;

    hf_prng_seed(&p, (uint64_t)_i);
    for (unsigned i = 0; i < 120; i++) {
        uint64_t rnd = hf_prng_next(&p);

        for (uint64_t n = hf_prng_below(&p, 5); n != 0; n--)
            step_writer(a, 1 + hf_prng_below(&p, 4000));
        if (hf_prng_below(&p, 10) == 0) {
            hf_store_close(a);
            a = open_with("a.db", 200000);
        }
        same = m;
        change_shelves(a, &same, rnd);
        change_shelves(b, &m, rnd);
        ck_assert_mem_eq(hf_store_meta(a)->digest, hf_store_meta(b)->digest, 16);
        if (a->places.emptying != 0) {
            was_emptying = true;
            ck_assert_int_eq(hf_store_next_due_ms(a), 1);
        }
        for (unsigned k = 0; k < HF_DATABASES_MAX; k++)
            check_shelf(hf_prng_below(&p, 2) ? a : b, k, m.n[k], m.value[k]);
    }
    ck_assert(was_emptying);
    while (a->places.emptying != 0) { /* entries go on by themselves until all is deleted */
        begin(a, 1);
        hf_store_expire(a, 20);
        end(a);
    }
    ck_assert(hf_store_digest_is_right(a));
    hf_store_close(a);
    hf_store_close(b);
    verify_file(0);
}
END_TEST

/* What a command did to databases is undone with the rest. */
START_TEST(test_places_are_put_back)
{
    struct hf_store *s = open_store();
    uint8_t digest[16];

    begin(s, 1);
    put_many(s, 0, 2000, 1);
    put_many(s, 5, 2000, 2);
    end(s);
    memcpy(digest, hf_store_meta(s)->digest, sizeof digest);
    for (unsigned round = 0; round < 2; round++) {
        begin(s, 1);
        hf_store_save(s);
        hf_store_swap_databases(s, 0, 5);
        hf_store_select(s, 5);
        ck_assert(hf_store_clear_selected(s, 0));
        hf_store_select(s, 15);
        put(s, "k", "v", 0);
        if (round == 1)
            hf_store_clear(s);
        hf_store_select(s, 0);
        hf_store_undo(s);
        end(s);
        ck_assert_mem_eq(hf_store_meta(s)->digest, digest, 16);
        check_shelf(s, 0, 2000, 1);
        check_shelf(s, 5, 2000, 2);
        check_shelf(s, 15, 0, 0);
    }
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* ---- expiry ---------------------------------------------------------------------------------------- */

/* Few times and few keys, so that many are equal; one or two go with each entry. */
static void apply_random(struct hf_store *s, uint64_t seed)
{
    static const char *const keys[] = {"a", "b", "c", "d"};
    uint64_t index = hf_store_meta(s)->applied_index + 1;
    struct hf_prng p;

    hf_prng_seed(&p, seed * 100003 + index);
    begin(s, (int64_t)index);
    hf_store_expire(s, 1 + (unsigned)(index % 2));
    for (unsigned i = 0; i < 3; i++) {
        const char *key = keys[hf_prng_below(&p, 4)];
        int64_t at = (int64_t)((index / 32 + 1 + hf_prng_below(&p, 2)) * 32);
        struct hf_lease lease = {.id = index / 40 * 40 + 1, .ttl_ms = 20, .expires_at_ms = (int64_t)index + 20};
        struct hf_row row;

        hf_store_select(s, (unsigned)hf_prng_below(&p, HF_DATABASES_MAX));
        if (hf_prng_below(&p, 2) == 0 && (!hf_store_peek(s, hf_slice_str(key), &row) || row.type == HF_TYPE_HASH)) {
            put_field(s, key, "v", at);
            continue;
        }
        put(s, key, "v", at);
        if (!grants_find(&s->leases.t, lease.id))
            ck_assert(hf_store_lease_put(s, &lease));
        if (at > (int64_t)index && hf_prng_below(&p, 3) == 0 && hf_store_lease_get(s, lease.id, &lease))
            hf_store_attach(s, hf_slice_str(key), index, lease.id);
    }
    end(s);
}

START_TEST(test_the_order_of_expiry_follows_from_the_log)
{
    struct hf_store *a = open_with("a.db", 20000), *b = open_with("b.db", 0);
    struct hf_prng p;

    hf_prng_seed(&p, 5);
    for (unsigned i = 0; i < 3000; i++) {
        for (uint64_t n = hf_prng_below(&p, 5); n != 0; n--)
            step_writer(a, 1 + hf_prng_below(&p, 40));
        if (hf_prng_below(&p, 100) == 0) {
            hf_store_close(a);
            a = open_with("a.db", 20000);
        }
        apply_random(a, (uint64_t)_i);
        apply_random(b, (uint64_t)_i);
        ck_assert_msg(memcmp(hf_store_meta(a)->digest, hf_store_meta(b)->digest, 16) == 0, "entry %u", i + 1);
    }
    hf_store_close(a);
    hf_store_close(b);
}
END_TEST

/* ---- files ----------------------------------------------------------------------------------------- */

static int verify(char *why, size_t why_size)
{
    struct hf_store_info info;
    int err = hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, why_size);

    if (err == 0)
        hf_store_info_free(&info);
    return err;
}

static int verify_digest(char *why, size_t why_size)
{
    struct hf_store_digest *d = hf_store_digest_new(path_of("a.db"), NULL, NULL, NULL);
    struct hf_store_info info;
    int err = hf_store_digest_work(d, why, why_size);

    if (err == 0)
        err = hf_store_digest_check(d, &info, why, why_size);
    if (err == 0)
        hf_store_info_free(&info);
    hf_store_digest_free(d);
    return err;
}

START_TEST(test_a_damaged_table_of_databases_is_told)
{
    static const char *const damage[][2] = {
        {"UPDATE databases SET key_count = key_count + 1 WHERE id = 5",
         "UPDATE databases SET key_count = key_count - 1 WHERE id = 5"},
        {"UPDATE databases SET expiring_count = 0 WHERE id = 5",
         "UPDATE databases SET expiring_count = 1 WHERE id = 5"},
        {"UPDATE due SET database = 12 WHERE due_at = 2005", "UPDATE due SET database = 5 WHERE due_at = 2005"},
        {"UPDATE databases SET id = 16 WHERE id = 5", "UPDATE databases SET id = 5 WHERE id = 16"},
        {"CREATE TABLE t AS SELECT * FROM databases; UPDATE databases SET digest = zeroblob(16) WHERE id = 5",
         "UPDATE databases SET digest = (SELECT digest FROM t WHERE id = 5) WHERE id = 5; DROP TABLE t"},
        {"UPDATE keys SET slot = slot + (1 << 59) WHERE slot = (SELECT min(slot) FROM keys)",
         "UPDATE keys SET slot = slot - (1 << 59) WHERE type = 1 AND slot >> 59 <> (type >> 4) - 17"},
    };
    struct hf_store *s = open_store();
    char why[512] = "";

    fill(s);
    hf_store_close(s);
    ck_assert_msg(verify(why, sizeof why) == 0, "%s", why);
    ck_assert_msg(verify_digest(why, sizeof why) == 0, "%s", why);
    for (unsigned i = 0; i < sizeof damage / sizeof damage[0]; i++) {
        run_sql(damage[i][0]);
        ck_assert_int_eq(verify(why, sizeof why), HF_E_CORRUPT);
        ck_assert_int_eq(verify_digest(why, sizeof why), HF_E_CORRUPT);
        if (i + 1 < sizeof damage / sizeof damage[0]) {
            run_sql(damage[i][1]);
            ck_assert_msg(verify(why, sizeof why) == 0, "%s", why);
        }
    }
}
END_TEST

/* released.db.zst was written by release 0462b04 (feature level 3): strings, a lock, a lease with a key, a session with
 * a result. */
START_TEST(test_a_file_of_the_released_version_is_database_0)
{
    static uint8_t packed[4096], plain[64 << 10];
    FILE *in = fopen(RELEASED_FILE, "rb"), *out = fopen(path_of("a.db"), "wb");
    struct hf_session_result result;
    struct hf_store_meta before;
    struct hf_store *s;
    struct hf_row row;
    char why[512] = "";
    size_t n;

    ck_assert_ptr_nonnull(in);
    n = fread(packed, 1, sizeof packed, in);
    fclose(in);
    n = ZSTD_decompress(plain, sizeof plain, packed, n);
    ck_assert(!ZSTD_isError(n));
    ck_assert_uint_eq(fwrite(plain, 1, n, out), n);
    fclose(out);
    ck_assert_msg(verify(why, sizeof why) == 0, "%s", why);
    ck_assert_msg(verify_digest(why, sizeof why) == 0, "%s", why);
    s = open_store();
    before = *hf_store_meta(s);
    ck_assert(hf_store_digest_is_right(s));
    ck_assert_uint_eq(hf_store_count(s), RELEASED_KEYS);
    ck_assert_uint_eq(hf_store_count_in(s, 1, NULL), 0);
    ck_assert(hf_store_get(s, hf_slice_str("counter"), &row));
    ck_assert(hf_slice_eq(row.value, hf_slice_str("43")));
    ck_assert(hf_store_get(s, hf_slice_str("binary"), &row));
    ck_assert(hf_slice_eq(row.value, hf_slice("a\0b\377", 4)));
    ck_assert(hf_store_get(s, hf_slice_str(""), &row));
    ck_assert(hf_store_peek(s, hf_slice_str("greeting"), &row));
    ck_assert_uint_eq(row.lease, RELEASED_LEASE);
    ck_assert(hf_store_peek(s, hf_slice_str("lock"), &row));
    ck_assert_int_eq(row.type, HF_TYPE_LOCK);
    ck_assert(hf_store_session_result(s, RELEASED_SESSION, 1, &result));
    begin(s, 0);
    end(s);
    hf_store_close(s);
    /* Nothing in it has changed, and it goes on as database 0. */
    s = open_store();
    ck_assert(memcmp(before.digest, hf_store_meta(s)->digest, 16) == 0);
    begin(s, 0);
    hf_store_select(s, 1);
    put(s, "counter", "1", 0);
    end(s);
    hf_store_select(s, 0);
    ck_assert(hf_store_get(s, hf_slice_str("counter"), &row));
    ck_assert(hf_slice_eq(row.value, hf_slice_str("43")));
    hf_store_close(s);
    ck_assert_msg(verify(why, sizeof why) == 0, "%s", why);
}
END_TEST

/* ---- looking inside ---------------------------------------------------------------------------------- */

struct answer {
    char text[1024];
    size_t len;
};

static bool begin_rows(void *data, unsigned n, const char *const *names)
{
    (void)data;
    (void)n;
    (void)names;
    return true;
}

static bool add_row(void *data, unsigned n, const struct hf_show_value *values)
{
    struct answer *a = data;

    for (unsigned i = 0; i < n; i++)
        a->len += (size_t)snprintf(a->text + a->len, sizeof a->text - a->len, "%.*s%s", (int)values[i].text.len,
                                   (const char *)values[i].text.ptr, i + 1 == n ? " " : "|");
    return true;
}

static bool end_rows(void *data)
{
    (void)data;
    return true;
}

static void check_answer(struct hf_show *show, const char *sql, const char *expected)
{
    struct answer a = {.len = 0};
    struct hf_show_rows to = {&a, begin_rows, add_row, end_rows};
    char why[512] = "";

    ck_assert_msg(hf_show_run(show, sql, &to, why, sizeof why) == 0, "%s", why);
    ck_assert_str_eq(a.text, expected);
}

START_TEST(test_queries_see_all_databases)
{
    struct hf_store *s = open_store();
    struct hf_show *show;
    char why[512] = "";

    fill(s);
    hf_store_close(s);
    ck_assert_msg(hf_show_open(path_of("a.db"), 4, &show, why, sizeof why) == 0, "%s", why);
    check_answer(show, "SELECT count(*), sum(database), sum(type = 'string') FROM keys", "80|600|64 ");
    check_answer(show, "SELECT count(*), sum(value = 'value ' || database) FROM strings WHERE key = 'string'",
                 "16|16 ");
    check_answer(show, "SELECT value FROM hashes WHERE key = 'hash' AND field = 'field' AND database = 15",
                 "value 15 ");
    check_answer(show, "SELECT value FROM strings WHERE key IN ('string', 'soon') AND database = 0",
                 "value 0 value 0 ");
    hf_show_close(show);
}
END_TEST

/* ---- long names ------------------------------------------------------------------------------------ */

#define LONG_NAME_BYTES (300u << 10) /* a step ends after four */
#define LONG_NAMES      10u

enum ending { BY_EXPIRY, BY_LEASE, BY_FIELD, BY_FLUSH, ENDINGS };

static struct hf_store *open_with_long_names(const char *file, const char *level, enum ending ending)
{
    struct hf_store *s = open_with(file, 0);
    char *name = hf_calloc(1, LONG_NAME_BYTES + 1);

    memset(name, 'n', LONG_NAME_BYTES);
    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str(level));
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){LEASE, 5, 5}));
    hf_store_select(s, 1);
    put(s, "stays", "v", 0);
    hf_store_select(s, 0);
    for (unsigned i = 0; i < LONG_NAMES; i++) {
        name[0] = (char)('a' + i);
        if (ending == BY_FIELD)
            put_field(s, name, "v", 5);
        else
            put(s, name, "v", ending == BY_EXPIRY ? 5 : 0);
        if (ending == BY_LEASE)
            hf_store_attach(s, hf_slice_str(name), 1, LEASE);
    }
    end(s);
    hf_free(name);
    return s;
}

/* One store has the keys in memory, and the other in its database. Level 8 deletes all at once. */
START_TEST(test_long_names_end_a_step)
{
    enum ending ending = (enum ending)(_i % ENDINGS);
    bool has_steps = _i < ENDINGS;
    struct hf_store *both[] = {open_with_long_names("a.db", has_steps ? "9" : "8", ending),
                               open_with_long_names("b.db", has_steps ? "9" : "8", ending)};

    hf_store_close(both[1]);
    both[1] = open_with("b.db", 0);
    for (unsigned step = 1; step <= 3; step++) {
        for (unsigned k = 0; k < 2; k++) {
            unsigned n_seen = 0;

            ck_assert_uint_eq(hf_store_scan(both[k], 0, 256, see, &n_seen), 0);
            ck_assert_uint_eq(n_seen, step == 1 ? LONG_NAMES : ending == BY_FIELD ? hf_store_count(both[k]) : 0);
            begin(both[k], 10);
            if (ending == BY_FLUSH && step == 1)
                ck_assert(hf_store_clear_selected(both[k], 1u << 20));
            hf_store_expire_each(both[k], 256);
            end(both[k]);
            ck_assert_uint_eq(hf_store_meta(both[k])->keys, has_steps && step < 3 ? 1 + LONG_NAMES - 4 * step : 1);
        }
        ck_assert_mem_eq(hf_store_meta(both[0])->digest, hf_store_meta(both[1])->digest, 16);
    }
    for (unsigned k = 0; k < 2; k++) {
        ck_assert(hf_store_digest_is_right(both[k]));
        hf_store_close(both[k]);
    }
}
END_TEST

Suite *suite_databases(void)
{
    Suite *suite = suite_create("databases");
    TCase *tc = tcase_create("databases");
    TCase *seeded = add_seeded_case(suite, "databases", make_dir, remove_dir);

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_equal_keys_have_nothing_in_common);
    tcase_add_loop_test(seeded, test_databases_change_places, 0, 3);
    tcase_add_test(tc, test_places_are_put_back);
    tcase_add_loop_test(seeded, test_the_order_of_expiry_follows_from_the_log, 0, 2);
    tcase_add_loop_test(tc, test_long_names_end_a_step, 0, 2 * ENDINGS);
    tcase_add_test(tc, test_a_damaged_table_of_databases_is_told);
    tcase_add_test(tc, test_a_file_of_the_released_version_is_database_0);
    tcase_add_test(tc, test_queries_see_all_databases);
    suite_add_tcase(suite, tc);
    return suite;
}
