/* test_turns.c: the order in which the root and the realms lose their expired data. */
#include "fixture.h"

#include "base/util.h"
#include "store/hold.h"
#include "store/internal.h"

#include <stdio.h>

#define S(text) hf_slice_str(text)

/* The root's keys are in three spaces: ordinary ones, those that equal the stored keys of realm 1, and those of the
 * last possible owner. */
enum { REALMS = 66, ROOT = REALMS, LIKE_REALM, LAST, SPACES, NAMES = 14, KEYS = SPACES * NAMES };
enum { FIELDS = 3, LEASES = 40, KEY_BYTES = REALM_PREFIX_BYTES + 1, OLD_ENTRIES = 40 };
enum { TURN = 4, RESTING = 64 };
enum kind { KIND_KEYS, KIND_ITEMS, KIND_LEASES };

static uint64_t realm_of(unsigned space)
{
    return space < REALMS ? space * 127 + 1 : 0;
}

static struct hf_slice stored_key(uint8_t *to, unsigned k)
{
    unsigned space = k / NAMES;

    realm_prefix(to, space == LAST ? UINT64_MAX : realm_of(space == LIKE_REALM ? 0 : space), 0);
    to[0] = space == ROOT ? 'r' : to[0];
    to[REALM_PREFIX_BYTES] = (uint8_t)(k % NAMES);
    return hf_slice(to, KEY_BYTES);
}

/* Enters the key's realm. */
static struct hf_slice enter_key(struct hf_store *s, uint8_t *to, unsigned k)
{
    (void)hf_store_enter(s, realm_of(k / NAMES));
    return k / NAMES < REALMS ? name_of_key(stored_key(to, k)) : stored_key(to, k);
}

static void create_realms(struct hf_store *s, const char *level)
{
    for (unsigned i = 0; i < REALMS; i++)
        hf_store_realm_put(s, &(struct hf_realm){realm_of(i), 1, HF_REALM_LIVE, S("record")});
    hf_store_setting_put(s, S("level"), S(level));
}

/* ---- the model: it searches all keys for each deletion --------------------------------------------- */

struct world {
    int64_t now_ms;
    bool is_held, takes_turns;
    struct key {
        uint8_t n_items; /* 0 = absent, 1 = a string. A hash has one field that never expires, and counts 1 more */
        uint8_t lease;   /* 1-based */
        int32_t end_ms, field_end_ms[FIELDS];
    } keys[KEYS];
    struct {
        uint64_t id; /* as stored; 0 = unused */
        unsigned space;
        int64_t end_ms;
    } leases[LEASES];
};

static bool is_key_before(unsigned a, unsigned b)
{
    uint8_t x[KEY_BYTES], y[KEY_BYTES];
    int order = hf_slice_cmp(stored_key(x, a), stored_key(y, b));

    return order != 0 ? order < 0 : a < b;
}

static int32_t *first_end(struct key *key, enum kind kind)
{
    int32_t *first = kind == KIND_KEYS && key->end_ms != 0 ? &key->end_ms : NULL;

    for (unsigned i = 0; kind == KIND_ITEMS && i < FIELDS; i++)
        if (key->field_end_ms[i] != 0 && (!first || key->field_end_ms[i] < *first))
            first = &key->field_end_ms[i];
    return first;
}

static bool is_live(const struct world *w, const struct key *key)
{
    int64_t end_ms = key->lease != 0 ? w->leases[key->lease - 1].end_ms : key->end_ms;

    return end_ms == 0 || end_ms > w->now_ms;
}

/* These two return the owner, or -1 if they have deleted nothing. */
static int delete_row(struct world *w, enum kind kind, const unsigned *taken, int64_t until, int64_t *at_ms)
{
    int32_t *first = NULL;
    unsigned found = 0;

    for (unsigned k = 0; k < KEYS; k++) {
        int32_t *end_ms = first_end(&w->keys[k], kind);

        if (!end_ms || *end_ms > until || taken[k / NAMES == LIKE_REALM ? 0 : k / NAMES] == TURN ||
            (w->is_held && k / NAMES >= REALMS))
            continue;
        if (!first || *end_ms < *first || (*end_ms == *first && is_key_before(k, found))) {
            first = end_ms;
            found = k;
        }
    }
    if (!first)
        return -1;
    *at_ms = *first;
    if (is_live(w, &w->keys[found])) {
        *first = 0;
        w->keys[found].n_items--;
    } else {
        w->keys[found] = (struct key){0};
    }
    return found / NAMES == LIKE_REALM ? 0 : (int)(found / NAMES);
}

static int delete_of_lease(struct world *w, const unsigned *taken)
{
    unsigned l = LEASES, found = KEYS, n = 0;

    for (unsigned i = 0; i < LEASES; i++)
        if (w->leases[i].id != 0 && w->leases[i].end_ms <= w->now_ms && taken[w->leases[i].space] != TURN &&
            (l == LEASES || w->leases[i].id < w->leases[l].id))
            l = i;
    if (l == LEASES)
        return -1;
    for (unsigned k = 0; k < KEYS; k++)
        if (w->keys[k].lease == l + 1 && n++ == 0)
            found = k;
    if (n != 0)
        w->keys[found] = (struct key){0};
    if (n <= 1)
        w->leases[l].id = 0;
    return (int)w->leases[l].space;
}

/* Returns true if it has used up n_max. */
static bool expire(struct world *w, enum kind kind, unsigned n_max)
{
    unsigned n = 0, n_resting;

    do {
        unsigned taken[SPACES] = {0};
        int64_t first_ms = 0, until = w->now_ms, at_ms = 0;

        for (n_resting = 0; n < n_max && n_resting < RESTING; n++) {
            int owner = kind == KIND_LEASES ? delete_of_lease(w, taken) : delete_row(w, kind, taken, until, &at_ms);

            if (owner < 0)
                break;
            first_ms = first_ms != 0 ? first_ms : at_ms;
            if (w->takes_turns && ++taken[owner] == TURN && first_ms + 240000 / ++n_resting < until)
                until = first_ms + 240000 / n_resting;
        }
    } while (n < n_max && n_resting != 0);
    return n == n_max;
}

/* ---- random entries -------------------------------------------------------------------------------- */

static void note_deletion(void *data, const struct hf_change *c)
{
    unsigned space = c->key.ptr[0] == 'r' ? ROOT : c->key.len > 1 && c->key.ptr[1] == 0xff ? LAST : LIKE_REALM;
    uint8_t *n_items = data;

    if (c->realm != 0)
        space = (unsigned)c->realm / 127;
    n_items[space * NAMES + c->key.ptr[c->key.len - 1]] = c->after == HF_TYPE_NONE ? 0 : (uint8_t)(1 + c->items);
}

static void expire_both(struct world *w, struct hf_store *s, unsigned n_max)
{
    uint8_t n_items[KEYS];
    bool is_left;

    for (unsigned k = 0; k < KEYS; k++)
        n_items[k] = w->keys[k].n_items;
    changes_forget(&s->changes, 0);
    hf_store_expire_each(s, n_max);
    hf_store_take_changes(s, note_deletion, n_items);
    is_left = expire(w, KIND_KEYS, n_max);
    is_left |= expire(w, KIND_LEASES, n_max);
    if (w->takes_turns || !is_left)
        (void)expire(w, KIND_ITEMS, n_max);
    for (unsigned k = 0; k < KEYS; k++)
        if (n_items[k] != w->keys[k].n_items)
            ck_abort_msg("entry %u: key %u of space %u has %u instead of %u", (unsigned)s->meta.applied_index + 1,
                         k % NAMES, k / NAMES, n_items[k], w->keys[k].n_items);
}

static uint8_t grant(struct world *w, struct hf_store *s, unsigned space, uint64_t id, int64_t end_ms)
{
    for (uint8_t i = 0; i < LEASES && space <= ROOT; i++) {
        if (w->leases[i].id != 0)
            continue;
        (void)hf_store_enter(s, realm_of(space));
        ck_assert(hf_store_lease_put(s, &(struct hf_lease){id, 1, end_ms}));
        w->leases[i].id = hf_store_grant_id(s, id);
        w->leases[i].space = space;
        w->leases[i].end_ms = end_ms;
        return i + 1;
    }
    return 0;
}

static void write_space(struct world *w, struct hf_store *s, struct hf_prng *p, unsigned space, uint64_t version)
{
    static const unsigned spans_ms[] = {1, 1, 4, 60, 300000};
    unsigned kind = (unsigned)hf_prng_below(p, 4), span_ms = spans_ms[hf_prng_below(p, 5)];
    int32_t from_ms = (int32_t)w->now_ms + 1 + (int32_t)hf_prng_below(p, 10);
    uint8_t lease = kind == KIND_LEASES ? grant(w, s, space, version, from_ms) : 0, bytes[KEY_BYTES];

    for (unsigned k = space * NAMES + (unsigned)hf_prng_below(p, NAMES / 2); k < (space + 1) * NAMES; k++) {
        struct key *key = &w->keys[k];
        struct hf_slice name = enter_key(s, bytes, k);
        struct hf_row row = {.type = HF_TYPE_STRING, .version = version, .value = S("v")};

        *key = (struct key){.n_items = 1, .lease = lease};
        if (lease == 0 && (kind != KIND_ITEMS || k % 2 == 0))
            key->end_ms = from_ms + (int32_t)hf_prng_below(p, span_ms);
        hf_store_put(s, name, &row);
        if (kind == KIND_ITEMS) {
            (void)hf_store_del(s, name);
            key->n_items = 2 + FIELDS;
        }
        for (unsigned i = 0; kind == KIND_ITEMS && i <= FIELDS; i++) {
            struct hf_item item = {.name = hf_slice("abcd" + i, 1)};

            if (i < FIELDS)
                item.expires_at_ms = key->field_end_ms[i] = from_ms + (int32_t)hf_prng_below(p, span_ms);
            (void)hf_store_item_put(s, name, HF_TYPE_HASH, version, &item);
        }
        if (lease != 0)
            hf_store_attach(s, name, version, w->leases[lease - 1].id);
        else if (key->end_ms != 0)
            hf_store_touch(s, name, version, key->end_ms);
    }
    (void)hf_store_enter(s, 0);
}

static void flush_root(struct world *w, struct hf_store *s, bool is_undone)
{
    if (is_undone)
        hf_store_save(s);
    hf_store_clear(s);
    if (is_undone)
        hf_store_undo(s);
    else
        memset(&w->keys[ROOT * NAMES], 0, (KEYS - ROOT * NAMES) * sizeof w->keys[0]);
}

static void apply_random(void *world, struct hf_store *s, uint64_t seed)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1, what;
    struct world *w = world;
    struct hf_prng p;

    hf_prng_seed(&p, seed << 32 | index);
    what = hf_prng_below(&p, 100);
    w->now_ms += 1 + (int64_t)hf_prng_below(&p, what < 4 ? 400000 : 4);
    w->takes_turns = index > OLD_ENTRIES;
    hf_store_note_changes(s, true);
    begin(s, w->now_ms);
    if (index == 1 || index == OLD_ENTRIES)
        create_realms(s, index == 1 ? "7" : "8");
    expire_both(w, s, (unsigned)hf_prng_below(&p, what % 8 == 0 ? 400 : 40));
    for (unsigned i = 0; i < (what > 97 ? 4 * SPACES : what % 2); i++) /* some owners write more often */
        write_space(w, s, &p, (ROOT + (unsigned)hf_prng_below(&p, what % 4 == 1 ? 5 : SPACES)) % SPACES,
                    index << 16 | i);
    if (what >= 10 && what < 14)
        flush_root(w, s, what != 10);
    if (what == 20 || (w->is_held && what > 70)) {
        w->is_held = !w->is_held;
        hf_store_hold_expiry(s, w->is_held);
    }
    expire_both(w, s, (unsigned)hf_prng_below(&p, 20));
    end(s);
}

static void compare(const void *world, struct hf_store *s)
{
    const struct world *w = world;
    int64_t due_ms = hf_store_next_due_ms(s);

    store_check(s);
    for (unsigned k = 0; k < (w->is_held ? REALMS * NAMES : KEYS); k++)
        if (w->keys[k].end_ms != 0 && (due_ms == 0 || due_ms > w->keys[k].end_ms))
            ck_abort_msg("no tick would delete key %u", k);
}

/* R855, R856 */
START_TEST(turns_depend_only_on_the_state)
{
    static const struct history history = {sizeof(struct world), 400, 0, apply_random, compare};

    hf_store_close(run_history(&history, (uint64_t)_i));
}
END_TEST

/* ---- single cases ---------------------------------------------------------------------------------- */

enum { MANY = 2000, BUDGET = 256 };

static void fill(struct hf_store *s, uint64_t realm, enum kind kind, unsigned n, int64_t from_ms, int64_t step_ms)
{
    uint64_t version = (hf_store_meta(s)->applied_index + 1) << 16;
    char name[16];

    begin(s, 1);
    (void)hf_store_enter(s, realm);
    ck_assert(kind != KIND_LEASES || hf_store_lease_put(s, &(struct hf_lease){realm + 1, 1, from_ms}));
    for (unsigned i = 0; i < n; i++) {
        snprintf(name, sizeof name, "%05u", i);
        if (kind == KIND_ITEMS)
            (void)hf_store_item_put(s, S(name), HF_TYPE_HASH, version,
                                    &(struct hf_item){.name = S("f"), .expires_at_ms = from_ms + i * step_ms});
        else
            put(s, name, "v", from_ms + i * step_ms);
        if (kind == KIND_LEASES)
            hf_store_attach(s, S(name), version, hf_store_grant_id(s, realm + 1));
    }
    (void)hf_store_enter(s, 0);
    end(s);
}

static struct hf_store *open_at_level(const char *level)
{
    struct hf_store *s = open_store();

    begin(s, 1);
    create_realms(s, level);
    end(s);
    return s;
}

/* Returns the steps that SQLite has taken in the indexes. */
static int expire_at(struct hf_store *s, int64_t now_ms)
{
    static const enum stmt all[] = {STMT_DUE, STMT_DUE_LEASE, STMT_ITEMS_DUE};
    int n = 0;

    begin(s, now_ms);
    hf_store_expire_each(s, BUDGET);
    end(s);
    for (unsigned i = 0; i < 3; i++)
        n += sqlite3_stmt_status(s->c.stmt[all[i]], SQLITE_STMTSTATUS_VM_STEP, 1);
    return n;
}

static uint64_t keys_of(struct hf_store *s, uint64_t realm)
{
    return realm != 0 ? hf_store_realm_size(s, realm).keys : hf_store_meta(s)->keys;
}

/* R855. _i selects the kind of the backlog, that of the other data, and whether they are stored. */
START_TEST(a_backlog_does_not_delay_other_owners)
{
    struct hf_store *s = open_at_level("8");

    fill(s, realm_of(0), (enum kind)(_i % 3), MANY, 100, _i / 9);
    fill(s, realm_of(1), (enum kind)(_i / 3 % 3), 40, 9000, 1);
    fill(s, 0, (enum kind)(_i / 3 % 3), 40, 9000, 0);
    if (_i >= 9)
        free_all(s);
    (void)expire_at(s, 10000);
    ck_assert_uint_eq(keys_of(s, realm_of(1)) + keys_of(s, 0), 0);
    ck_assert_uint_ge(keys_of(s, realm_of(0)), MANY - BUDGET);
    hf_store_close(s);
}
END_TEST

/* R856. The cursors pass the stored versions of changed rows, which are then committed. */
START_TEST(turns_find_the_rows_that_are_committed_behind_them)
{
    struct hf_store *s = open_at_level("8");

    for (unsigned i = 0; i < 4; i++) {
        fill(s, realm_of(i % 2), (enum kind)_i, i < 2 ? MANY : MANY / 2, 100, 1);
        if (i == 1)
            free_all(s);
    }
    (void)expire_at(s, 10000);
    free_all(s);
    for (unsigned i = 0; i < 2 * MANY / BUDGET; i++)
        (void)expire_at(s, 10000);
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
    ck_assert_uint_eq(keys_of(s, realm_of(0)) + keys_of(s, realm_of(1)), 0);
    hf_store_close(s);
}
END_TEST

/* R857: no entry passes the deleted rows, or the rows of a resting owner, a second time. */
START_TEST(turns_pass_each_stored_row_only_once)
{
    struct hf_store *s = open_at_level("8");
    int n_second = 0;

    for (unsigned i = 0; i < 2; i++)
        fill(s, realm_of(i), (enum kind)(_i % 3), MANY, 100, _i / 3);
    free_all(s);
    for (unsigned i = 0; keys_of(s, realm_of(1)) != 0; i++) {
        int n = expire_at(s, 10000 + i);

        n_second = i == 1 ? n : n_second;
        ck_assert(i <= 1 || n < 2 * n_second);
        ck_assert_uint_eq(keys_of(s, realm_of(0)), keys_of(s, realm_of(1)));
    }
    hf_store_close(s);
}
END_TEST

/* R857: after a long outage, one entry does not pass the whole backlog. */
START_TEST(a_round_has_a_limited_reach)
{
    struct hf_store *s = open_at_level("8");

    fill(s, realm_of(0), KIND_KEYS, 4 * MANY, 100, ROUND_REACH_MS / 10);
    free_all(s);
    ck_assert_int_lt(expire_at(s, INT32_MAX), 4 * MANY * 3);
    hf_store_close(s);
}
END_TEST

Suite *suite_turns(void)
{
    Suite *suite = suite_create("turns");
    TCase *tc = tcase_create("turns");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, turns_depend_only_on_the_state, 0, 2);
    tcase_add_loop_test(tc, a_backlog_does_not_delay_other_owners, 0, 18);
    tcase_add_loop_test(tc, turns_find_the_rows_that_are_committed_behind_them, 0, 3);
    tcase_add_loop_test(tc, turns_pass_each_stored_row_only_once, 0, 6);
    tcase_add_test(tc, a_round_has_a_limited_reach);
    suite_add_tcase(suite, tc);
    tcase_add_loop_test(add_seeded_case(suite, "turns-seeded", make_dir, remove_dir), turns_depend_only_on_the_state, 2,
                        24);
    return suite;
}
