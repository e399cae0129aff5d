/* test_table.c: the hash table against an array of flags. */
#include "test_base.h"

#include "base/table.h"
#include "base/util.h"

#define N_ITEMS 3000u

static struct item {
    struct hf_table_link link;
    bool is_in, is_seen;
} items[N_ITEMS];

/* Three items share each hash. */
static uint64_t hash_of(size_t i)
{
    return i / 3 * 0x9e3779b97f4a7c15u >> 20;
}

static bool contains(const struct hf_table *t, size_t i)
{
    for (struct item *it = hf_table_find(t, hash_of(i)); it; it = hf_table_find_next(&it->link))
        if (it == &items[i])
            return true;
    return false;
}

START_TEST(test_random_changes)
{
    struct hf_table t = {0};
    struct hf_prng prng;
    size_t n = 0;

    memset(items, 0, sizeof items);
    hf_prng_seed(&prng, 1);
    ck_assert_ptr_null(hf_table_first(&t));
    for (unsigned step = 0; step < 4 * N_ITEMS; step++) {
        size_t i = hf_prng_below(&prng, N_ITEMS);

        ck_assert(contains(&t, i) == items[i].is_in);
        if (items[i].is_in)
            hf_table_remove(&t, &items[i].link);
        else
            hf_table_add(&t, &items[i].link, hash_of(i));
        items[i].is_in = !items[i].is_in;
        n = items[i].is_in ? n + 1 : n - 1;
    }
    ck_assert_uint_eq(t.n, n);
    for (struct item *it = hf_table_first(&t), *next; it; it = next, n--) {
        next = hf_table_next(&t, &it->link);
        ck_assert(it->is_in);
        it->is_in = false;
        hf_table_remove(&t, &it->link);
    }
    ck_assert_uint_eq(n, 0);
    ck_assert_uint_eq(t.n, 0);
    hf_table_free(&t);
}
END_TEST

START_TEST(test_sweep_during_growth)
{
    struct hf_table t = {0};
    size_t n = 0, n_before = N_ITEMS / 3;

    memset(items, 0, sizeof items);
    for (; n < n_before; n++)
        hf_table_add(&t, &items[n].link, hash_of(n));
    for (size_t bucket = 0; bucket < t.n_buckets; bucket++) {
        for (struct hf_table_link *link = t.buckets[bucket]; link; link = link->next)
            ((struct item *)link)->is_seen = true;
        if (n < N_ITEMS) {
            hf_table_add(&t, &items[n].link, hash_of(n));
            ck_assert_uint_eq(t.n_buckets, ++n); /* one split for each insertion */
        }
    }
    for (size_t i = 0; i < n_before; i++)
        ck_assert(items[i].is_seen);
    hf_table_free(&t);
}
END_TEST

TCase *table_case(void)
{
    TCase *tc = tcase_create("table");

    tcase_add_test(tc, test_random_changes);
    tcase_add_test(tc, test_sweep_during_growth);
    return tc;
}
