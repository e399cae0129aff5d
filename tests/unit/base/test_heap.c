/* test_heap.c: the heap against a linear search for the minimum. */
#include "test_base.h"

#include "base/heap.h"
#include "base/util.h"

#define N_ITEMS 200u

struct item {
    uint64_t key;
    uint32_t pos;
};

static bool is_before(const void *a, const void *b)
{
    return ((const struct item *)a)->key < ((const struct item *)b)->key;
}

START_TEST(test_random_changes)
{
    static const struct hf_heap_order order = {is_before, offsetof(struct item, pos)};
    struct item items[N_ITEMS] = {{0}}, *first;
    struct hf_heap h = {0};
    struct hf_prng prng;

    hf_prng_seed(&prng, 1);
    for (unsigned step = 0; step < 5000; step++) {
        struct item *it = &items[hf_prng_below(&prng, N_ITEMS)];
        uint64_t least = UINT64_MAX;
        uint32_t n = 0, n_held = 0;

        it->key = hf_prng_below(&prng, 500);
        if (it->pos == 0)
            hf_heap_insert(&h, &order, it);
        else if (step % 2)
            hf_heap_update(&h, &order, it);
        else
            hf_heap_remove(&h, &order, it);
        for (it = items; it < items + N_ITEMS; it++) {
            n += it->pos != 0;
            n_held += hf_heap_holds(&h, &order, it);
            least = it->pos != 0 && it->key < least ? it->key : least;
        }
        first = hf_heap_first(&h);
        ck_assert(n == h.n && n_held == n && (first ? first->key : UINT64_MAX) == least);
    }
    for (uint64_t last = 0; (first = hf_heap_first(&h)); last = first->key) {
        ck_assert_uint_ge(first->key, last);
        hf_heap_remove(&h, &order, first);
    }
    hf_heap_free(&h);
}
END_TEST

TCase *heap_case(void)
{
    TCase *tc = tcase_create("heap");

    tcase_add_test(tc, test_random_changes);
    return tc;
}
