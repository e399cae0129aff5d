/* test_memory.c: the state's memory budget, derived from the settings and the machine's memory. */
#include "server/memory.h"

#include <check.h>
#include <stdlib.h>

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

START_TEST(test_state_memory_is_set)
{
    ck_assert_uint_eq(hf_memory_for_state(200 * MIB, 64 * GIB, 1), 200 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(1, 64 * GIB, 1), MIB);
}
END_TEST

START_TEST(test_share_of_the_machine)
{
    ck_assert_uint_eq(hf_memory_for_state(0, 4 * GIB, 1), 512 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(0, 256 * MIB, 1), 64 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(0, 64 * GIB, 1), 8 * GIB);
    ck_assert_uint_eq(hf_memory_for_state(0, 64 * GIB, 4), 2 * GIB);
    ck_assert_uint_eq(hf_memory_for_state(0, HF_MEMORY_FOR_CHANGES_MAX, 1), 1280 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(0, HF_MEMORY_FOR_CHANGES_MAX, 5), 256 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(0, 256 * MIB, 16), 16 * MIB);
    ck_assert_uint_eq(hf_memory_for_state(200 * MIB, 64 * GIB, 5), 200 * MIB);
    ck_assert_uint_gt(hf_memory_there(1), 0);
    ck_assert_uint_eq(hf_memory_for_sql(HF_SQL_LIMITS_DEFAULT, 4 * GIB).total_bytes, 2 * GIB);
    ck_assert_uint_eq(hf_memory_for_sql((struct hf_sql_limits){.total_bytes = 3 * GIB}, 4 * GIB).total_bytes, 3 * GIB);
}
END_TEST

START_TEST(test_page_caches_fit_into_a_small_budget)
{
    for (uint64_t budget = MIB; budget <= GIB; budget *= 2) {
        uint64_t cache = hf_memory_for_page_cache(budget, 16 * MIB);

        ck_assert_uint_le(hf_memory_for_rows(budget, cache) + 2 * cache, budget);
        ck_assert(cache == 16 * MIB || budget < 64 * MIB);
    }
}
END_TEST

START_TEST(test_default_buffers_fit_into_the_memory)
{
    for (uint64_t there = 512 * MIB; there <= 1024 * GIB; there += there / 2) {
        struct hf_buffer_limits b = hf_memory_for_buffers(there);
        uint64_t state = hf_memory_for_state(0, there, 1), replies = there / 16;
        uint64_t sum =
            state + replies + b.clients_bytes + b.propose_bytes + b.fetch_session_bytes + b.watch_history_bytes;

        ck_assert_uint_le(sum + hf_memory_for_sql(HF_SQL_LIMITS_DEFAULT, there).total_bytes, there);
        ck_assert_uint_le(sum + hf_memory_for_apply(there, state), there);
        if (there >= 4 * GIB)
            ck_assert(b.clients_bytes >= GIB && b.propose_bytes == 128 * MIB && b.fetch_session_bytes == 64 * MIB &&
                      b.watch_history_bytes == 32 * MIB);
    }
}
END_TEST

START_TEST(test_rows_have_most_of_it)
{
    ck_assert_uint_eq(hf_memory_for_rows(1000 * MIB, 16 * MIB), 668 * MIB);
    ck_assert_uint_eq(hf_memory_for_rows(1200 * MIB, 16 * MIB), hf_memory_for_rows(GIB, 16 * MIB));
    ck_assert_uint_eq(hf_memory_for_rows(2256 * MIB, 16 * MIB), 1368 * MIB);
    ck_assert_uint_eq(hf_memory_for_rows(64 * MIB, 16 * MIB), 32 * MIB);
    ck_assert_uint_eq(hf_memory_for_rows(MIB, GIB), MIB / 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("memory");
    TCase *tc = tcase_create("memory");
    SRunner *runner;
    int failed;

    tcase_add_test(tc, test_state_memory_is_set);
    tcase_add_test(tc, test_share_of_the_machine);
    tcase_add_test(tc, test_page_caches_fit_into_a_small_budget);
    tcase_add_test(tc, test_default_buffers_fit_into_the_memory);
    tcase_add_test(tc, test_rows_have_most_of_it);
    suite_add_tcase(suite, tc);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
