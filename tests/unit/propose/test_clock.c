/* test_clock.c: the cluster clock: counting, updates from other nodes, and periods in which all nodes were down. */
#include "suites.h"

#include "propose/clock.h"

#define NOW  INT64_C(1700000000000)
#define BOOT UINT64_C(7000000)
#define S    UINT64_C(1000000) /* of a boot clock */

START_TEST(test_counts_what_passes)
{
    struct hf_clock c;

    hf_clock_set(&c, NOW, BOOT);
    ck_assert(c.is_known);
    ck_assert_int_eq(hf_clock_now(&c, BOOT), NOW);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + 3600 * S), NOW + 3600000);
}
END_TEST

/* A stamp of the log says what the clock has reached, and not what it shows now. */
START_TEST(test_is_not_behind_a_stamp)
{
    struct hf_clock c = {0};

    hf_clock_raise(&c, NOW + HF_CLOCK_DOWN_MAX_MS, BOOT);
    ck_assert(!c.is_known);
    hf_clock_hear(&c, NOW, BOOT + S);
    ck_assert(c.is_known);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + S), NOW);
    hf_clock_raise(&c, NOW + 9000, BOOT + 2 * S);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + 2 * S), NOW + 9000);
    hf_clock_raise(&c, NOW, BOOT + 3 * S);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + 3 * S), NOW + 10000);
}
END_TEST

/* Words that were held up for ten seconds take back little; a clock that runs fast follows the leader's all the same.
 */
START_TEST(test_hears_the_leader)
{
    struct hf_clock c;

    hf_clock_set(&c, NOW, BOOT);
    for (int i = 0; i < 10; i++)
        hf_clock_hear(&c, NOW + i * 1000, BOOT + 10 * S);
    ck_assert_int_ge(hf_clock_now(&c, BOOT + 10 * S), NOW + 9900);
    hf_clock_hear(&c, NOW + 10001, BOOT + 10 * S);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + 10 * S), NOW + 10001);
    hf_clock_set(&c, NOW, BOOT);
    for (uint64_t i = 1; i <= 3600; i++) /* by 500 millionths */
        hf_clock_hear(&c, NOW + (int64_t)i * 1000, BOOT + i * (S + 500));
    ck_assert_int_eq(hf_clock_now(&c, BOOT + 3600 * (S + 500)), NOW + 3600000);
}
END_TEST

START_TEST(test_time_that_all_were_down)
{
    ck_assert_int_eq(hf_clock_passed_ms(60000), 60000);
    ck_assert_int_eq(hf_clock_passed_ms(HF_CLOCK_DOWN_MAX_MS), HF_CLOCK_DOWN_MAX_MS);
    ck_assert_int_eq(hf_clock_passed_ms(HF_CLOCK_DOWN_MAX_MS + 1), 0);
    ck_assert_int_eq(hf_clock_passed_ms(-1), 0);
    ck_assert_int_eq(hf_clock_passed_ms(INT64_MIN), 0);
}
END_TEST

/* Readings come from the log and from other nodes. */
START_TEST(test_no_reading_overflows)
{
    struct hf_clock c = {0};

    hf_clock_hear(&c, INT64_MAX, BOOT);
    hf_clock_hear(&c, INT64_MIN, BOOT + S);
    hf_clock_raise(&c, INT64_MAX, BOOT + 2 * S);
    ck_assert_int_gt(hf_clock_now(&c, BOOT + 3 * S), NOW);
    hf_clock_set(&c, INT64_MIN, BOOT);
    ck_assert_int_eq(hf_clock_now(&c, BOOT + S), 1000);
}
END_TEST

Suite *clock_suite(void)
{
    Suite *s = suite_create("clock");
    TCase *t = tcase_create("clock");

    tcase_add_test(t, test_counts_what_passes);
    tcase_add_test(t, test_is_not_behind_a_stamp);
    tcase_add_test(t, test_hears_the_leader);
    tcase_add_test(t, test_time_that_all_were_down);
    tcase_add_test(t, test_no_reading_overflows);
    suite_add_tcase(s, t);
    return s;
}
