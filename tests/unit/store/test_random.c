/* test_random.c: the choice of a random key is uniform, and the same on all nodes where it is made for an entry. */
#include "fixture.h"

#include "base/mem.h"
#include "base/util.h"
#include "store/internal.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

/* Pearson's test of n_draws over the live keys 0 to n - 1. Of a uniform choice the sum is n - 1 on average; it passes
 * the limit here once in a million runs or less. */
static void ck_uniform(struct hf_store *s, unsigned n, unsigned n_draws)
{
    unsigned *times = hf_calloc(n, sizeof *times);
    double expected = (double)n_draws / n, sum = 0, most = 2.0 * n + 40;
    struct hf_prng p;

    hf_prng_seed(&p, 11);
    for (unsigned i = 0; i < n_draws; i++) {
        struct hf_slice key;
        int64_t which;

        ck_assert(hf_store_random(s, hf_prng_next(&p), &key));
        ck_assert_msg(hf_parse_int64(key, &which) && which >= 0 && which < n, "%.*s", (int)key.len,
                      (const char *)key.ptr);
        times[which]++;
    }
    for (unsigned i = 0; i < n; i++)
        sum += (times[i] - expected) * (times[i] - expected) / expected;
    ck_assert_msg(sum < most, "%u keys: %f, a uniform choice stays below %f", n, sum, most);
    hf_free(times);
}

static const struct {
    unsigned n, n_due, group_bits; /* 0: all */
} cases[] = {{1, 0, 0}, {7, 0, 0}, {9, 20, 0}, {1000, 0, 0}, {300, 700, 0}, {300, 0, 3}};

START_TEST(test_random_key_is_uniform)
{
    unsigned n = cases[_i].n, n_due = cases[_i].n_due, group_bits = cases[_i].group_bits;
    struct hf_store *s = open_store();
    char name[16];

    if (group_bits != 0)
        hf_store_narrow_groups(s, group_bits);
    begin(s, 1);
    for (unsigned i = 0; i < n; i++) {
        snprintf(name, sizeof name, "%u", i);
        put(s, name, "v", 0);
    }
    for (unsigned i = 0; i < n_due; i++) {
        snprintf(name, sizeof name, "due %u", i);
        put(s, name, "v", 1);
    }
    end(s);
    ck_uniform(s, n, 20 * n < 2000 ? 2000 : 20 * n);
    ck_assert_int_eq(hf_store_commit(s), 0);
    hf_store_rest(s);
    ck_assert(s->cache.has_all_keys);
    ck_uniform(s, n, 20 * n < 2000 ? 2000 : 20 * n);
    hf_store_close(s);
}
END_TEST

static void put_thousand(struct hf_store *s)
{
    char name[16];

    begin(s, 1);
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(name, sizeof name, "%u", i);
        put(s, name, "v", 0);
    }
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    hf_store_rest(s);
}

START_TEST(test_complete_cache_needs_no_database)
{
    struct hf_store *s = open_store();
    struct hf_slice key;
    struct hf_row row;
    uint64_t n_misses;

    put_thousand(s);
    ck_assert(hf_store_random(s, 1, &key));
    ck_assert(!s->is_reading);
    filter_free(&s->filter);
    n_misses = hf_counter_get(s->stats.misses);
    ck_assert(!hf_store_get(s, hf_slice_str("absent"), &row));
    ck_assert_uint_eq(hf_counter_get(s->stats.misses), n_misses);
    hf_store_close(s);
}
END_TEST

/* By eviction, and by undoing the change or the deletion of a clean row. */
START_TEST(test_key_that_leaves_a_complete_cache_is_found)
{
    struct hf_store *s = open_store();
    struct hf_row row;

    put_thousand(s);
    begin(s, 1);
    hf_store_save(s);
    if (_i == 1)
        put(s, "7", "w", 0);
    if (_i == 2)
        ck_assert(hf_store_del(s, hf_slice_str("7")));
    hf_store_undo(s);
    end(s);
    if (_i == 0)
        cache_remove(&s->cache, cache_find(&s->cache, hf_store_hash_key(s, hf_slice_str("7")), hf_slice_str("7")));
    ck_assert_uint_eq(s->cache.keys.n, 999);
    ck_assert(hf_store_peek(s, hf_slice_str("7"), &row));
    hf_store_rest(s);
    ck_assert(hf_store_get(s, hf_slice_str("7"), &row));
    hf_store_close(s);
}
END_TEST

/* Replies of entries may be kept in the state, so all nodes must choose alike, whatever release they run. */
START_TEST(test_random_key_of_an_entry_follows_the_level)
{
    struct hf_store *s = open_store();
    char before[16], name[16];
    unsigned n_same = 0, n_same_at_4 = 0;
    struct hf_slice key;

    begin(s, 1);
    for (unsigned i = 0; i < 100; i++) {
        snprintf(name, sizeof name, "%u", i);
        put(s, name, "v", 0);
    }
    for (uint64_t i = 0; i < 64; i++) {
        /* So near to each other that one key follows them all. */
        ck_assert(hf_store_random(s, UINT64_MAX / 3 + i, &key));
        n_same += i != 0 && strncmp(before, (const char *)key.ptr, key.len) == 0;
        snprintf(before, sizeof before, "%.*s", (int)key.len, (const char *)key.ptr);
    }
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("4"));
    for (uint64_t i = 0; i < 64; i++) {
        ck_assert(hf_store_random(s, UINT64_MAX / 3 + i, &key));
        n_same_at_4 += strncmp(before, (const char *)key.ptr, key.len) == 0;
    }
    end(s);
    ck_assert_uint_eq(n_same, 63);
    ck_assert_uint_lt(n_same_at_4, 32);
    hf_store_close(s);
}
END_TEST

Suite *suite_random(void)
{
    Suite *suite = suite_create("random");
    TCase *tc = tcase_create("random");

    tcase_set_tags(tc, "seeded");
    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_random_key_is_uniform, 0, sizeof cases / sizeof *cases);
    tcase_add_test(tc, test_random_key_of_an_entry_follows_the_level);
    tcase_add_test(tc, test_complete_cache_needs_no_database);
    tcase_add_loop_test(tc, test_key_that_leaves_a_complete_cache_is_found, 0, 3);
    suite_add_tcase(suite, tc);
    return suite;
}
