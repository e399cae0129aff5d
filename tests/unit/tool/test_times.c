/* test_times.c: times as people type them. The zone is Central European Time, and it is 2026-07-01 12:00 there. */
#include "tool/times.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#define NOW INT64_C(1782900000000)

static const char *const valid[][2] = {
    {"now", "2026-07-01T10:00:00.000Z"},
    {"10m ago", "2026-07-01T09:50:00.000Z"},
    {" 2 Hours AGO\r\n", "2026-07-01T08:00:00.000Z"},
    {"1h30m", "2026-07-01T08:30:00.000Z"},
    {"1.5h ago", "2026-07-01T08:30:00.000Z"},
    {"1 day, 2 hours and 3 seconds ago", "2026-06-30T07:59:57.000Z"},
    {"an hour ago", "2026-07-01T09:00:00.000Z"},
    {"-250ms", "2026-07-01T09:59:59.750Z"},
    {"999999999w", "1970-01-01T00:00:00.000Z"},
    {"2026-03-01T14:30:05.25Z", "2026-03-01T14:30:05.250Z"},
    {"2026-03-01t14:30:05,123456789z", "2026-03-01T14:30:05.123Z"},
    {"2026-03-01T14:30+05:30", "2026-03-01T09:00:00.000Z"},
    {"2026-03-01 14:30:05-08", "2026-03-01T22:30:05.000Z"},
    {"2026-03-01 14:30:05 +0100 CET", "2026-03-01T13:30:05.000Z"},
    {"2026-03-01 14:30 UTC", "2026-03-01T14:30:00.000Z"},
    {"2026-03-01 14:30 GMT+2", "2026-03-01T12:30:00.000Z"},
    {"20260301T143005Z", "2026-03-01T14:30:05.000Z"},
    {"2026-03-01 14:30", "2026-03-01T13:30:00.000Z"},
    {"2026/6/1, 2:30\xe2\x80\xafPM", "2026-06-01T12:30:00.000Z"},
    {"2026-06-01", "2026-05-31T22:00:00.000Z"},
    {"20260601", "2026-05-31T22:00:00.000Z"},
    {"2024-02-29Z", "2024-02-29T00:00:00.000Z"},
    {"9:15", "2026-07-01T07:15:00.000Z"},
    {"23:50", "2026-06-30T21:50:00.000Z"},
    {"11:00Z", "2026-06-30T11:00:00.000Z"},
    {"today 23:50", "2026-07-01T21:50:00.000Z"},
    {"yesterday at 9pm", "2026-06-30T19:00:00.000Z"},
    {"12am", "2026-06-30T22:00:00.000Z"},
    {"2025-10-26 02:30 CEST", "2025-10-26T00:30:00.000Z"},
    {"2025-10-26 02:30 cet", "2025-10-26T01:30:00.000Z"},
    {"2025-10-26 03:00", "2025-10-26T02:00:00.000Z"},
    {"2026-03-29 01:59", "2026-03-29T00:59:00.000Z"},
    {"1782900000", "2026-07-01T10:00:00.000Z"},
    {"@1782900000.5", "2026-07-01T10:00:00.500Z"},
    {"1782900000123", "2026-07-01T10:00:00.123Z"},
};

static const char *const invalid[][2] = {
    {"", "is not a time"},
    {"soon", "is not a time"},
    {"ago", "is not a time"},
    {"10 months ago", "is not a time"},
    {"10m ago now", "is not a time"},
    {"in 5m", "is not a time"},
    {"01/03/2026", "is not a time"},
    {"2026-03-01 14", "is not a time"},
    {"2026-03-01 14:30 PST", "is not a time"},
    {"2026-03-01 14:30+25:00", "is not a time"},
    {"14:305", "is not a time"},
    {"13pm", "is not a time"},
    {"99999999999999999999", "is not a time"},
    {"2026-02-29", "date that does not exist"},
    {"2026-13-01", "date that does not exist"},
    {"2026-01-00", "date that does not exist"},
    {"24:01", "time of day that does not exist"},
    {"2025-10-26 02:30", "occurs twice in local time, because the clocks were set back: add +02:00 or +01:00"},
    {"2026-03-29 02:30", "the clocks were set forward"},
    {"2026-06-01 12:00 CET", "CET was not in effect"},
};

START_TEST(a_valid_time_is_read)
{
    char why[160] = "", text[HF_TIME_SIZE];
    int64_t ms = 0;

    ck_assert_msg(hf_time_parse(valid[_i][0], NOW, &ms, &(bool){false}, why, sizeof why), "%s %s", valid[_i][0], why);
    ck_assert_str_eq(hf_time_format(ms, text), valid[_i][1]);
}
END_TEST

START_TEST(an_invalid_time_is_explained)
{
    char why[160] = "";
    int64_t ms;

    ck_assert_msg(!hf_time_parse(invalid[_i][0], NOW, &ms, &(bool){false}, why, sizeof why), "%s", invalid[_i][0]);
    ck_assert_msg(strstr(why, invalid[_i][1]), "%s %s", invalid[_i][0], why);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("times");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("times");
    int failed;

    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tcase_add_loop_test(c, a_valid_time_is_read, 0, sizeof valid / sizeof valid[0]);
    tcase_add_loop_test(c, an_invalid_time_is_explained, 0, sizeof invalid / sizeof invalid[0]);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
