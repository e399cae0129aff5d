/* test_cadence.c: the estimate of the round trip, and the window and spacing that follow from it. */
#include "test_base.h"

#include "base/cadence.h"

#define MS UINT64_C(1000000)

START_TEST(test_the_estimate_falls_at_once_and_rises_late)
{
    struct hf_cadence c = {0};
    uint64_t now = 1000 * MS;

    hf_cadence_sample(&c, 30 * MS, now);
    ck_assert_uint_eq(c.round_trip_ns, 30 * MS);
    hf_cadence_sample(&c, MS, now);
    ck_assert_uint_eq(c.round_trip_ns, MS);
    for (unsigned second = 1; second <= 6; second++) {
        hf_cadence_sample(&c, 30 * MS, now + second * 1000 * MS);
        ck_assert_uint_eq(c.round_trip_ns, second < 6 ? MS : 30 * MS);
    }
}
END_TEST

START_TEST(test_a_lost_message_gives_no_sample)
{
    struct hf_cadence c = {0};

    hf_cadence_sent(&c, 1, 0);
    hf_cadence_sent(&c, 2, 50 * MS);
    hf_cadence_answered(&c, 2, 52 * MS);
    ck_assert_uint_eq(c.round_trip_ns, 0);
    hf_cadence_sent(&c, 3, 60 * MS);
    hf_cadence_answered(&c, 2, 61 * MS);
    hf_cadence_answered(&c, 3, 62 * MS);
    ck_assert_uint_eq(c.round_trip_ns, 2 * MS);
}
END_TEST

START_TEST(test_the_window_is_bounded_and_lasts_for_the_round_trip)
{
    for (uint64_t ns = 1; ns < 100000 * MS; ns += ns / 3 + 1) {
        struct hf_cadence c = {.round_trip_ns = ns};
        uint32_t window = hf_cadence_window(&c);

        ck_assert_uint_le(window, ns < MS / 4 ? HF_CADENCE_WINDOW_MIN : HF_CADENCE_WINDOW_MAX);
        ck_assert_uint_gt((window - HF_CADENCE_WINDOW_MIN + 1) * hf_cadence_spacing_ns(&c), ns);
    }
}
END_TEST

START_TEST(test_only_the_first_messages_are_not_spaced_out)
{
    struct hf_cadence c = {.round_trip_ns = 30 * MS};

    hf_cadence_sent(&c, 1, 100 * MS);
    ck_assert_uint_eq(hf_cadence_wait_ms(&c, HF_CADENCE_WINDOW_MIN - 1, 100 * MS), 0);
    ck_assert_uint_eq(hf_cadence_wait_ms(&c, HF_CADENCE_WINDOW_MIN, 100 * MS), 2);
    ck_assert_uint_eq(hf_cadence_wait_ms(&c, HF_CADENCE_WINDOW_MIN, 102 * MS), 0);
    ck_assert_uint_eq(hf_cadence_wait_ms(&c, hf_cadence_window(&c), 102 * MS), UINT32_MAX);
}
END_TEST

TCase *cadence_case(void)
{
    TCase *tc = tcase_create("cadence");

    tcase_add_test(tc, test_the_estimate_falls_at_once_and_rises_late);
    tcase_add_test(tc, test_a_lost_message_gives_no_sample);
    tcase_add_test(tc, test_the_window_is_bounded_and_lasts_for_the_round_trip);
    tcase_add_test(tc, test_only_the_first_messages_are_not_spaced_out);
    return tc;
}
