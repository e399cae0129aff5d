/* test_realm_model.c: random changes of equal names in the root and in several realms, compared with a model. */
#include "fixture.h"

#include "store/internal.h"
#include "store/long.h"
#include "store/scatter.h"
#include "store/size.h"

#define REALMS    4u /* including the root */
#define DATABASES 3u
#define BROKER    (DATABASES - 1)
#define KEYS      40u
#define ENTRY_MS  10

static const unsigned numbers[DATABASES] = {0, 7, HF_DATABASE_BROKER};

struct key {
    enum hf_type type;
    uint64_t version, pattern, len; /* a string has put_pattern(pattern, len) */
    int64_t end_ms;                 /* of the key or its lease; 0 = never */
    int64_t field_end_ms;           /* of one of the two fields of a hash */
};

struct realm {
    uint64_t id, dead_id, charged;
    struct hf_lease lease;
    struct key keys[DATABASES][KEYS];
};

struct world {
    struct realm realms[REALMS];
};

struct turn {
    struct world *w;
    struct hf_store *s;
    struct hf_prng prng;
    uint64_t version;
    int64_t now_ms;
};

static unsigned draw(struct turn *t, unsigned n)
{
    return (unsigned)hf_prng_below(&t->prng, n);
}

/* A name has its number as its first byte. */
static struct hf_slice name_of(unsigned k)
{
    static uint8_t names[KEYS][KEYS * 3];

    names[k][0] = (uint8_t)k;
    return hf_slice(names[k], k * 3);
}

static bool is_live(const struct key *key, int64_t now_ms)
{
    return key->type != HF_TYPE_NONE && (key->end_ms == 0 || key->end_ms > now_ms);
}

/* ---- comparing ----------------------------------------------------------------------------------- */

static bool count_visit(void *data, struct hf_slice name, const struct hf_row *row)
{
    uint64_t *versions = data;

    HF_ASSERT(name.len / 3 < KEYS && hf_slice_eq(name, name_of((unsigned)name.len / 3)));
    versions[name.len / 3] += row->version;
    return true;
}

static void compare_key(struct hf_store *s, const struct key *key, struct hf_slice name)
{
    int64_t now_ms = hf_store_log_time_ms(s);
    struct hf_buf value = {0};
    struct hf_item item;
    struct hf_row row;
    bool is_found = hf_store_get(s, name, &row);

    HF_ASSERT(is_found == is_live(key, now_ms));
    if (!is_found)
        return;
    HF_ASSERT(row.type == key->type && row.version == key->version && row.expires_at_ms == key->end_ms);
    put_pattern(&value, key->pattern, key->len);
    HF_ASSERT(hf_slice_eq(row.value, hf_buf_slice(&value)));
    hf_buf_free(&value);
    is_found = hf_store_item_get(s, name, hf_slice_str("brief"), &item);
    HF_ASSERT(is_found == (key->field_end_ms > now_ms));
}

static void compare_database(struct hf_store *s, const struct key *keys)
{
    uint64_t versions[KEYS] = {0}, cursor = 0, n = 0;
    int64_t now_ms = hf_store_log_time_ms(s);
    struct hf_slice name;

    do
        cursor = hf_store_scan(s, cursor, 7, count_visit, versions);
    while (cursor != 0);
    for (unsigned k = 0; k < KEYS; k++) {
        HF_ASSERT(versions[k] == (is_live(&keys[k], now_ms) ? keys[k].version : 0));
        compare_key(s, &keys[k], name_of(k));
        n += is_live(&keys[k], now_ms);
    }
    if (hf_store_next_due_ms(s) == 0 || hf_store_next_due_ms(s) > now_ms)
        ck_assert_uint_eq(hf_store_count(s), n);
    ck_assert(hf_store_random(s, (uint64_t)now_ms, &name) ? is_live(&keys[name.len / 3], now_ms) : n == 0);
}

static void compare(const void *world, struct hf_store *s)
{
    uint64_t n_realms = 0;

    for (unsigned i = REALMS; i-- != 0;) {
        const struct realm *r = &((const struct world *)world)->realms[i];

        if (i != 0 && r->id == 0)
            continue;
        n_realms += (uint64_t)(r->id != 0) + (r->dead_id != 0);
        ck_assert_uint_eq(hf_store_realm_size(s, r->id).charged[HF_CHARGE_PAGES], r->charged);
        for (unsigned k = 0; k < KEYS; k += 2)
            hf_store_expect_in(s, r->id, 0, name_of(k));
        hf_store_read_ahead(s, NULL);
        (void)hf_store_enter(s, r->id);
        for (unsigned d = DATABASES; d-- != 0;) {
            hf_store_select(s, numbers[d]);
            compare_database(s, r->keys[d]);
        }
    }
    ck_assert_uint_eq(hf_store_realm_count(s, HF_REALMS_ALL), n_realms);
}

/* ---- changing ------------------------------------------------------------------------------------ */

static void put_string(struct turn *t, struct realm *r, unsigned d, unsigned k)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .version = t->version};
    uint64_t len = draw(t, 200) == 0 ? HF_LONG_BYTES_MIN : draw(t, 20) == 0 ? 2000 : draw(t, 30);
    unsigned kind = d == BROKER ? 0 : draw(t, 6);
    struct hf_buf value = {0};

    if (kind == 1)
        row.expires_at_ms = t->now_ms + 1 + draw(t, 40 * ENTRY_MS);
    if (kind == 2 && r->lease.expires_at_ms <= t->now_ms) {
        r->lease = (struct hf_lease){t->version, 1, t->now_ms + 40 * ENTRY_MS};
        ck_assert(hf_store_lease_put(t->s, &r->lease));
    }
    if (kind == 2) {
        row.lease = hf_store_grant_id(t->s, r->lease.id);
        row.expires_at_ms = r->lease.expires_at_ms;
    }
    put_pattern(&value, t->version, len);
    row.value = hf_buf_slice(&value);
    if (kind == 3 && !is_live(&r->keys[d][k], t->now_ms))
        hf_store_write_string(t->s, name_of(k), t->version, 0, row.value);
    else
        hf_store_put(t->s, name_of(k), &row);
    r->keys[d][k] = (struct key){HF_TYPE_STRING, t->version, t->version, len, row.expires_at_ms, 0};
    hf_buf_free(&value);
}

/* If the hash has only the field that expires, the key ends with it, which the model does not cover. */
static void put_hash(struct turn *t, struct key *key, struct hf_slice name)
{
    struct hf_item brief = {.name = hf_slice_str("brief"), .expires_at_ms = t->now_ms + 1 + draw(t, 40 * ENTRY_MS)};

    (void)hf_store_del(t->s, name);
    (void)hf_store_item_put(t->s, name, HF_TYPE_HASH, t->version, &(struct hf_item){.name = name_of(KEYS - 1)});
    (void)hf_store_item_put(t->s, name, HF_TYPE_HASH, t->version, &brief);
    *key = (struct key){.type = HF_TYPE_HASH, .version = t->version, .field_end_ms = brief.expires_at_ms};
}

static void change_live_key(struct turn *t, struct realm *r, unsigned d, unsigned k)
{
    unsigned to_d = draw(t, BROKER), to_k = draw(t, KEYS);
    struct key *key = &r->keys[d][k], *to = &r->keys[to_d][to_k];

    if (is_live(to, t->now_ms)) {
        to = key;
        key->end_ms = draw(t, 2) ? 0 : t->now_ms + 20 * ENTRY_MS;
        hf_store_touch(t->s, name_of(k), t->version, key->end_ms);
    } else if (to_d == d && key->type == HF_TYPE_STRING) {
        hf_store_copy_string(t->s, name_of(k), name_of(to_k), t->version);
        *to = *key;
    } else {
        hf_store_move(t->s, name_of(k), numbers[to_d], name_of(to_k), t->version);
        *to = *key;
        *key = (struct key){0};
    }
    to->version = t->version;
}

static void change_databases(struct turn *t, struct realm *r, unsigned d)
{
    struct realm before = *r;

    switch (draw(t, 3)) {
    case 0:
        hf_store_clear(t->s);
        memset(r->keys, 0, BROKER * sizeof r->keys[0]);
        break;
    case 1:
        ck_assert(hf_store_clear_selected(t->s, 0));
        memset(r->keys[d], 0, sizeof r->keys[d]);
        break;
    default:
        hf_store_swap_databases(t->s, numbers[0], numbers[1]);
        memcpy(r->keys[0], before.keys[1], sizeof r->keys[0]);
        memcpy(r->keys[1], before.keys[0], sizeof r->keys[0]);
    }
}

static void create(struct turn *t, struct realm *r)
{
    *r = (struct realm){.id = t->version, .dead_id = r->id};
    if (r->dead_id != 0)
        hf_store_realm_put(t->s, &(struct hf_realm){.id = r->dead_id, .state = HF_REALM_DEAD});
    hf_store_realm_put(t->s, &(struct hf_realm){.id = r->id, .state = draw(t, 2) ? HF_REALM_LIVE : HF_REALM_HIDDEN});
}

/* The realm need not be the entered one. */
static void maintain(struct turn *t, struct realm *r)
{
    if (r->id == 0)
        return;
    hf_store_realm_charge(t->s, r->id, HF_CHARGE_PAGES, 3);
    r->charged += 3;
    (void)hf_store_realm_delete_some(t->s, r->id, draw(t, 10));
    if (r->dead_id == 0 && draw(t, 30) == 0)
        create(t, r);
    else if (r->dead_id != 0 && hf_store_realm_delete_some(t->s, r->dead_id, draw(t, 30)))
        r->dead_id = 0;
}

static void change(struct turn *t)
{
    unsigned i = draw(t, REALMS), d = draw(t, DATABASES), k = draw(t, KEYS), kind = draw(t, 100);
    struct realm *r = &t->w->realms[i];

    t->version++;
    if (i != 0 && r->id == 0)
        create(t, r);
    (void)hf_store_enter(t->s, r->id);
    hf_store_select(t->s, numbers[d]);
    if (kind < 10) {
        ck_assert(hf_store_del(t->s, name_of(k)) == is_live(&r->keys[d][k], t->now_ms));
        r->keys[d][k] = (struct key){0};
    } else if (kind < 18) {
        maintain(t, &t->w->realms[draw(t, REALMS)]);
    } else if (kind < 20) {
        compare_database(t->s, r->keys[d]);
    } else if (kind < 65 || d == BROKER) {
        put_string(t, r, d, k);
    } else if (kind < (i == 0 ? 71 : 67)) {
        change_databases(t, r, d);
    } else if (is_live(&r->keys[d][k], t->now_ms)) {
        change_live_key(t, r, d, k);
    } else {
        put_hash(t, &r->keys[d][k], name_of(k));
    }
}

static void change_some(struct turn *t, unsigned depth)
{
    for (unsigned n = draw(t, 12); n != 0; n--) {
        struct world before;

        change(t);
        if (depth == 2 || draw(t, 10) != 0)
            continue;
        before = *t->w;
        hf_store_save(t->s);
        change_some(t, depth + 1);
        if (draw(t, 2)) {
            hf_store_keep(t->s);
        } else {
            hf_store_undo(t->s);
            *t->w = before;
        }
    }
}

static void apply(void *world, struct hf_store *s, uint64_t seed)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1;
    struct turn t = {.w = world, .s = s, .version = index << 16, .now_ms = (int64_t)index * ENTRY_MS};

    hf_prng_seed(&t.prng, seed << 32 | index);
    begin(s, t.now_ms);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("7"));
    (void)hf_store_expire(s, draw(&t, 8));
    change_some(&t, 0);
    (void)hf_store_enter(s, 0);
    hf_store_select(s, 0);
    end(s);
}

START_TEST(realms_match_the_model_after_crashes)
{
    struct history h = {sizeof(struct world), 400, _i % 3 == 2 ? 4 : 0, apply, compare};
    struct hf_store *s;

    uses_runs = _i % 4 >= 2;
    s = run_history(&h, (uint64_t)_i);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* R571, R572 */
START_TEST(the_time_of_commits_affects_no_digest_and_no_work)
{
    struct hf_store *idle = open_with("b.db", 0), *busy = open_small(0);
    struct world worlds[2] = {0};
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)_i);
    allow_runs(busy);
    for (unsigned i = 0; i < 600; i++) {
        apply(&worlds[0], idle, 100 + (uint64_t)_i);
        apply(&worlds[1], busy, 100 + (uint64_t)_i);
        ck_assert_mem_eq(hf_store_meta(idle)->digest, hf_store_meta(busy)->digest, 16);
        ck_assert_uint_eq(hf_store_work(idle), hf_store_work(busy));
        for (uint64_t n = hf_prng_below(&prng, 4); n != 0; n--)
            (void)step_writer(busy, 50);
    }
    compare(&worlds[1], busy);
    hf_store_abandon(idle);
    hf_store_close(busy);
    verify_file(0);
}
END_TEST

/* ---- directories with many buckets --------------------------------------------------------------- */

#define MANY_KEYS   (8 * BUCKET_TAGS_MAX)
#define MANY_REALMS 2u

struct many {
    bool has[MANY_REALMS][MANY_KEYS];
};

static bool mark_seen(void *data, struct hf_slice name, const struct hf_row *row)
{
    bool *is_seen = data;

    HF_ASSERT(row->version == hf_load_u32(name.ptr) && !is_seen[row->version]);
    is_seen[row->version] = true;
    return true;
}

static void compare_many(const void *world, struct hf_store *s)
{
    for (unsigned i = 0; i < MANY_REALMS; i++) {
        bool is_seen[MANY_KEYS] = {false};
        uint64_t cursor = 0;

        (void)hf_store_enter(s, 1 + i);
        do
            cursor = (i == 0 ? hf_store_scan : hf_store_scan_scattered)(s, cursor, 50, mark_seen, is_seen);
        while (cursor != 0);
        ck_assert_mem_eq(is_seen, ((const struct many *)world)->has[i], sizeof is_seen);
    }
    (void)hf_store_enter(s, 0);
}

static void change_many(struct turn *t, bool *has_key)
{
    bool creates = draw(t, 2);
    uint8_t name[sizeof(uint32_t)];

    for (unsigned k = draw(t, MANY_KEYS), n = draw(t, MANY_KEYS / 2); n != 0; n--, k = (k + 1) % MANY_KEYS) {
        hf_store_u32(name, k);
        if (creates)
            hf_store_put(t->s, hf_slice(name, sizeof name), &(struct hf_row){.type = HF_TYPE_STRING, .version = k});
        else
            (void)hf_store_del(t->s, hf_slice(name, sizeof name));
        has_key[k] = creates;
    }
    if (draw(t, 20) == 0) {
        hf_store_clear(t->s);
        memset(has_key, 0, MANY_KEYS * sizeof has_key[0]);
    }
    (void)hf_store_realm_delete_some(t->s, hf_store_entered(t->s), draw(t, 100));
}

static void apply_many(void *world, struct hf_store *s, uint64_t seed)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1, i = index % MANY_REALMS;
    struct many *m = world;
    struct turn t = {.s = s};

    hf_prng_seed(&t.prng, seed << 32 | index);
    begin(s, 1);
    if (draw(&t, 10) == 0)
        hf_store_clear(s);
    hf_store_realm_put(s, &(struct hf_realm){.id = 1 + i, .state = HF_REALM_LIVE});
    (void)hf_store_enter(s, 1 + i);
    change_many(&t, m->has[i]);
    if (draw(&t, 4) == 0) {
        struct many undone = *m;

        hf_store_save(s);
        change_many(&t, undone.has[i]);
        compare_many(&undone, s);
        hf_store_undo(s);
    }
    (void)hf_store_enter(s, 0);
    end(s);
}

START_TEST(directories_split_and_merge_through_undos_and_crashes)
{
    struct history h = {sizeof(struct many), 150, _i == 0 ? 6 : 0, apply_many, compare_many};
    struct hf_store *s;

    uses_runs = _i >= 2;
    s = run_history(&h, (uint64_t)_i);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

Suite *suite_realm_model(void)
{
    Suite *suite = suite_create("realm_model");
    TCase *tc = add_seeded_case(suite, "realm_model", make_dir, remove_dir);

    tcase_add_loop_test(tc, realms_match_the_model_after_crashes, 0, 4);
    tcase_add_loop_test(tc, the_time_of_commits_affects_no_digest_and_no_work, 0, 3);
    tcase_add_loop_test(tc, directories_split_and_merge_through_undos_and_crashes, 0, 4);
    return suite;
}
