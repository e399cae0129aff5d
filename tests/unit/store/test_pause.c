/* test_pause.c: reads that yield the store to other work: the result of a full scan during random writes, and what
 * makes a read restart. */
#include "fixture.h"
#include "model.h"

#include "base/util.h"
#include "store/internal.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

/* ---- scans ----------------------------------------------------------------------------------------- */

struct scanning {
    struct hf_pauses pauses;
    struct hf_store *s;
    struct model *m;
    struct hf_prng prng;
    struct hf_buf name;
    unsigned n_pauses, times[MODEL_KEYS];
    bool is_there[MODEL_KEYS];
};

static bool let_others(struct hf_pauses *p)
{
    struct scanning *t = HF_CONTAINER_OF(p, struct scanning, pauses);

    hf_store_pause(t->s, p);
    t->n_pauses++;
    for (uint64_t n = hf_prng_below(&t->prng, 4); n != 0; n--) {
        model_apply(t->m, t->s);
        (void)step_writer(t->s, hf_prng_below(&t->prng, 20));
    }
    return hf_store_resume(t->s, p);
}

static bool count_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct scanning *t = data;

    ck_assert(row->type != HF_TYPE_NONE && row->version != 0);
    for (unsigned i = 0; i < MODEL_KEYS; i++)
        t->times[i] += hf_slice_eq(key, model_key_bytes(i, &t->name));
    return true;
}

/* Whether it came to its end. */
static bool scan(struct scanning *t)
{
    bool is_whole;

    memset(t->times, 0, sizeof t->times);
    for (unsigned i = 0; i < MODEL_KEYS; i++)
        t->is_there[i] = model_live(t->m, &t->m->keys[i]);
    hf_store_begin_pauses(t->s, &t->pauses, true);
    ck_assert_uint_eq(hf_store_scan(t->s, 0, UINT64_MAX, count_key, t), 0);
    is_whole = !t->pauses.is_over;
    hf_store_end_pauses(t->s, &t->pauses);
    for (unsigned i = 0; i < MODEL_KEYS && is_whole; i++)
        ck_assert_uint_eq(t->times[i], t->is_there[i]);
    return is_whole;
}

START_TEST(test_a_scan_finds_the_keys_of_its_begin)
{
    unsigned n_whole = 0, n_pauses = 0;

    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct model m;
        struct scanning t = {.pauses = {.may_go_on = let_others}, .m = &m, .s = open_small(0)};

        model_init(&m, seed);
        hf_prng_seed(&t.prng, seed);
        while (m.index < 1000) {
            model_apply(&m, t.s);
            if (hf_prng_below(&t.prng, 10) == 0)
                n_whole += scan(&t);
        }
        n_pauses += t.n_pauses;
        model_compare(&m, t.s);
        hf_buf_free(&t.name);
        hf_store_close(t.s);
        remove_file("a.db");
    }
    ck_assert_uint_gt(n_pauses, 1000);
    ck_assert_uint_gt(n_whole, 300);
}
END_TEST

/* ---- other reads ----------------------------------------------------------------------------------- */

enum change {
    NOTHING,
    OTHER_KEY,
    OTHER_LEASE,
    OTHER_DATABASE,
    SAME_KEY,
    SAME_ITEM,
    GONE,
    CAME,
    EXPIRED,
    ITEM_EXPIRED,
    LEASE_ENDED,
    FLUSHED,
    SWAPPED,
    CHANGES
};

struct reading {
    struct hf_pauses pauses;
    struct hf_store *s;
    enum change change;
};

static void put_item(struct hf_store *s, const char *key, const char *name, int64_t expires_at_ms)
{
    struct hf_item item = {.name = hf_slice_str(name), .value = hf_slice_str("v"), .expires_at_ms = expires_at_ms};

    hf_store_item_put(s, hf_slice_str(key), HF_TYPE_HASH, hf_store_meta(s)->applied_index + 1, &item);
}

static void make_change(struct hf_store *s, enum change change)
{
    begin(s, change == EXPIRED || change == ITEM_EXPIRED ? 1000 : 2);
    switch (change) {
    case OTHER_KEY:
        put(s, "other", "new", 0);
        put_item(s, "other hash", "f", 0);
        break;
    case OTHER_LEASE:
    case LEASE_ENDED:
        ck_assert(hf_store_lease_end(s, change == LEASE_ENDED ? 1 : 2));
        break;
    case OTHER_DATABASE:
        hf_store_swap_databases(s, 2, 3);
        break;
    case SAME_KEY:
        put(s, "string", "new", 0);
        break;
    case SAME_ITEM:
        put_item(s, "hash", "f", 0);
        break;
    case GONE:
        ck_assert(hf_store_del(s, hf_slice_str("hash")));
        break;
    case CAME:
        put(s, "absent", "new", 0);
        break;
    case FLUSHED:
        hf_store_clear(s);
        break;
    case SWAPPED:
        hf_store_swap_databases(s, 0, 3);
        break;
    case NOTHING:
    case EXPIRED:
    case ITEM_EXPIRED:
    case CHANGES:
        break;
    }
    end(s);
}

static bool change_one(struct hf_pauses *p)
{
    struct reading *r = HF_CONTAINER_OF(p, struct reading, pauses);

    if (r->change == CHANGES)
        return true;
    hf_store_pause(r->s, p);
    make_change(r->s, r->change);
    r->change = CHANGES;
    return hf_store_resume(r->s, p);
}

static void look_up_absent_keys(struct hf_store *s, uint32_t n)
{
    struct hf_row row;

    for (uint32_t i = 0; i < n; i++)
        (void)hf_store_peek(s, hf_slice(&i, sizeof i), &row);
}

/* It has read few or many other keys before. */
START_TEST(test_a_read_ends_when_what_it_has_read_changes)
{
    for (enum change change = NOTHING; change < CHANGES; change++) {
        struct reading r = {.pauses = {.may_go_on = change_one}, .s = open_store(), .change = CHANGES};
        bool holds = change < SAME_KEY;
        struct hf_item item;
        struct hf_row row;

        begin(r.s, 1);
        put(r.s, "string", "v", change == EXPIRED ? 500 : 0);
        put(r.s, "other", "v", 0);
        put_item(r.s, "hash", "f", 0);
        put_item(r.s, "hash", "g", change == ITEM_EXPIRED ? 500 : 0);
        for (uint64_t id = 1; id <= 2; id++)
            ck_assert(hf_store_lease_put(r.s, &(struct hf_lease){.id = id, .ttl_ms = 9000, .expires_at_ms = 9000}));
        put(r.s, "leased", "v", 0);
        hf_store_attach(r.s, hf_slice_str("leased"), 1, 1);
        end(r.s);
        hf_store_begin_pauses(r.s, &r.pauses, true);
        look_up_absent_keys(r.s, 1000 * (uint32_t)_i);
        ck_assert(hf_store_peek(r.s, hf_slice_str("leased"), &row));
        ck_assert(hf_store_get(r.s, hf_slice_str("string"), &row));
        ck_assert(hf_store_item_get(r.s, hf_slice_str("hash"), hf_slice_str("f"), &item));
        ck_assert(!hf_store_peek(r.s, hf_slice_str("absent"), &row));
        r.change = change;
        ck_assert_msg(hf_store_get(r.s, hf_slice_str("other"), &row) == holds, "change %d", change);
        ck_assert_int_eq(r.pauses.is_over, !holds);
        /* It stays so. */
        ck_assert_int_eq(hf_store_item_get(r.s, hf_slice_str("hash"), hf_slice_str("f"), &item), holds);
        hf_store_end_pauses(r.s, &r.pauses);
        ck_assert_int_eq(hf_store_get(r.s, hf_slice_str("other"), &row), change != FLUSHED && change != SWAPPED);
        hf_store_close(r.s);
        remove_file("a.db");
    }
}
END_TEST

/* Beyond the keys that can be noted, any key counts. */
START_TEST(test_a_read_of_very_many_keys_relies_on_all)
{
    struct reading r = {.pauses = {.may_go_on = change_one}, .s = open_store(), .change = CHANGES};

    begin(r.s, 1);
    hf_store_clear(r.s); /* until a commit, a lookup needs no statement */
    end(r.s);
    hf_store_begin_pauses(r.s, &r.pauses, true);
    look_up_absent_keys(r.s, 1u << 20);
    r.change = NOTHING;
    ck_assert(hf_store_may_go_on(r.s));
    r.change = OTHER_KEY;
    ck_assert(!hf_store_may_go_on(r.s));
    hf_store_end_pauses(r.s, &r.pauses);
    hf_store_close(r.s);
}
END_TEST

Suite *suite_pause(void)
{
    Suite *suite = suite_create("pause");
    TCase *tc = tcase_create("pause");
    TCase *seeded = add_seeded_case(suite, "pause", make_dir, remove_dir);

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_test(seeded, test_a_scan_finds_the_keys_of_its_begin);
    tcase_add_loop_test(tc, test_a_read_ends_when_what_it_has_read_changes, 0, 2);
    tcase_add_test(tc, test_a_read_of_very_many_keys_relies_on_all);
    suite_add_tcase(suite, tc);
    return suite;
}
