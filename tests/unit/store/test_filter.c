/* test_filter.c: absent keys need no lookup in a large database, and present keys are found. */
#include "fixture.h"

#include "store/internal.h"

#include <stdio.h>

#define N 20000u

static const char *key_of(unsigned i)
{
    static char key[16];

    snprintf(key, sizeof key, "key:%u", i);
    return key;
}

/* Every third one in another database. Return how many lookups asked SQLite. */
static uint64_t add_keys(struct hf_store *s, unsigned from, unsigned to)
{
    uint64_t before = hf_counter_get(s->stats.misses);

    begin(s, 1);
    for (unsigned i = from; i < to; i++) {
        hf_store_select(s, i % 3 == 0 ? 5 : 0);
        put(s, key_of(i), "value", 0);
    }
    end(s);
    return hf_counter_get(s->stats.misses) - before;
}

static void check_keys(struct hf_store *s, unsigned n)
{
    ck_assert_uint_eq(hf_store_meta(s)->keys, n);
    for (unsigned i = 0; i < n; i++) {
        hf_store_select(s, i % 3 == 0 ? 5 : 0);
        if (!has(s, key_of(i)))
            ck_abort_msg("%s is lost", key_of(i));
    }
}

/* After the start memory has none of the rows. */
static struct hf_store *open_filled(void)
{
    struct hf_store *s = open_with("a.db", 3u << 20);

    add_keys(s, 0, N);
    hf_store_close(s);
    return open_with("a.db", 3u << 20);
}

START_TEST(test_new_keys_stop_asking_the_database)
{
    struct hf_store *s = open_filled();
    uint64_t n_asked = 0;

    for (unsigned n = N; n < 6 * N; n += N / 2) { /* it gets full, and begins again */
        n_asked += add_keys(s, n, n + N / 2);
        ck_assert_int_eq(hf_store_commit(s), 0);
    }
    ck_assert_uint_lt(n_asked, 5 * N / 8);
    ck_assert_uint_gt(filter_bytes(&s->filter), 3 * N);
    ck_assert_uint_le(s->cache.bytes + filter_bytes(&s->filter), s->memory_max);
    check_keys(s, 6 * N);
    hf_store_close(s);
}
END_TEST

/* They were frozen before there was a filter, and it has passed their places before they are committed. */
START_TEST(test_rows_on_their_way_join_the_filter)
{
    struct hf_store *s = open_filled();

    s->filter.rows_min = UINT32_MAX;
    add_keys(s, N, N + N / 2);
    ck_assert_int_eq(step_writer(s, 1), WROTE_FROZEN);
    s->filter.rows_min = 1;
    for (unsigned i = 0; s->filter.present.last_rowid != INT64_MAX; i++) {
        ck_assert_uint_lt(i, N);
        ck_assert(!has(s, key_of(10 * N + i)));
    }
    ck_assert_int_eq(hf_store_commit(s), 0);
    check_keys(s, N + N / 2);
    hf_store_close(s);
}
END_TEST

/* More rows come than it has room for, and the next one has only just begun. */
START_TEST(test_a_full_filter_answers_until_the_next_one_does)
{
    struct hf_store *s = open_filled();

    add_keys(s, N, 3 * N);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_ptr_nonnull(s->filter.old.words);
    ck_assert_uint_lt(add_keys(s, 3 * N, 3 * N + 500), 100);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_ptr_nonnull(s->filter.old.words);
    check_keys(s, 3 * N + 500);
    hf_store_close(s);
}
END_TEST

/* While the rows are hidden it learns nothing, in particular not that there are none. */
START_TEST(test_a_clearing_that_is_undone_leaves_all_keys)
{
    struct hf_store *s = open_filled();

    for (unsigned i = 0; i < N / 64; i++) /* it passes half of them */
        ck_assert(!has(s, key_of(N + i)));
    begin(s, 1);
    hf_store_save(s);
    hf_store_clear(s);
    for (unsigned i = 0; i < N / 16; i++)
        ck_assert(!has(s, key_of(N + i)));
    hf_store_undo(s);
    end(s);
    check_keys(s, N);
    hf_store_close(s);
}
END_TEST

Suite *suite_filter(void)
{
    Suite *suite = suite_create("filter");
    TCase *tc = tcase_create("filter");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_new_keys_stop_asking_the_database);
    tcase_add_test(tc, test_rows_on_their_way_join_the_filter);
    tcase_add_test(tc, test_a_full_filter_answers_until_the_next_one_does);
    tcase_add_test(tc, test_a_clearing_that_is_undone_leaves_all_keys);
    suite_add_tcase(suite, tc);
    return suite;
}
