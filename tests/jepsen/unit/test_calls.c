/* test_calls.c: tests the checker of calls and timers on valid histories, and on each named anomaly. */
#include "jepsen/unit/unit.h"

/* There are two accounts and the escrow. The entries of payment 1 are 5 to 7, and those of payment 2 are 9 to 11. */
#define BANK             "param accounts 3\nparam total 10\n"
#define PAID             BANK "0 1 1 pay now 1 0 4 => 1 0\n"
#define HELD             PAID "2 3 1 pay later 2 0 5 => 1 1\n"
#define JOURNAL(entries) "90 91 9 journal - r:table:" entries " r:list:" entries

static const struct {
    const char *anomaly, *lines;
} histories[] = {
    {"", PAID "2 3 1 pay now 2 0 7 => 0 1\n4 5 2 statement - r:accounts:6,4,0 => 1\n" JOURNAL("5")},
    {"", HELD "4 5 2 recall later 2 => 0 3\n6 7 2 statement - r:accounts:1,9,0 => 3\n" JOURNAL("5,9,10")},
    {"", HELD "4 5 2 recall later 2 => 1 2\n6 7 2 statement - r:accounts:6,4,0 => 3\n" JOURNAL("5,9,11")},
    {"", HELD "4 info 2 recall later 2\n" JOURNAL("5,9,11")},
    {"", PAID "2 info 1 pay later 2 0 5\n" JOURNAL("5")},
    {"", PAID "2 info 1 pay later 2 0 5\n4 5 2 statement - r:accounts:6,4,0 => 1\n" JOURNAL("5,9")},
    {"paid twice", PAID JOURNAL("5,5")},
    {"lost call", HELD JOURNAL("5")},
    {"lost call", HELD "4 5 2 recall later 2 => 1 2\n" JOURNAL("5,9,10")},
    {"aborted call", PAID "2 fail 1 pay now 2 0 1\n" JOURNAL("5,9")},
    {"aborted call", PAID "2 3 1 pay now 2 0 7 => 0 1\n" JOURNAL("5,9")},
    {"aborted call", HELD "4 fail 2 recall later 2\n" JOURNAL("5,9,11")},
    {"garbage entry", PAID JOURNAL("5,9")},
    {"negative balance", PAID "2 3 1 pay now 2 0 7 => 1 1\n" JOURNAL("5,9")},
    {"keys and rows differ", HELD "90 91 9 journal - r:table:5,9,10 r:list:5,9"},
    {"timer without its call", PAID "2 3 1 pay later 2 0 7 => 0 1\n" JOURNAL("5,10")},
    {"fired twice", HELD JOURNAL("5,9,10,10")},
    {"fired after cancel", HELD "4 5 2 recall later 2 => 1 2\n" JOURNAL("5,9,11,10")},
    {"recalled after firing", HELD "4 5 2 recall later 2 => 1 3\n" JOURNAL("5,9,10,11")},
    {"lost timer", HELD "4 5 2 statement - r:accounts:1,4,5 => 2\n" JOURNAL("5,9")},
    {"wrong total", PAID "4 5 2 statement - r:accounts:6,0,0 => 1\n" JOURNAL("5")},
    {"wrong reply", PAID "4 5 2 statement - r:accounts:5,5,0 => 1\n" JOURNAL("5")},
    {"wrong reply", PAID "2 3 1 pay now 2 0 6 => 0 1\n" JOURNAL("5")},
    {"wrong reply", PAID "2 3 1 pay now 2 0 7 => 0 2\n" JOURNAL("5")},
    {"wrong reply", HELD "4 5 2 recall later 2 => 0 2\n" JOURNAL("5,9,10")},
    {"stale reply", PAID "2 3 2 pay now 2 1 1 => 0 0\n" JOURNAL("5")},
};

START_TEST(test_histories_of_calls_have_their_verdicts)
{
    ck_assert_str_eq(verdict_of("calls", histories[_i].lines), histories[_i].anomaly);
}
END_TEST

START_TEST(test_a_history_of_calls_without_its_journal_is_undecided)
{
    struct hj_verdict v = {0};
    struct hj_history h;

    given(&h, "calls", PAID);
    judge(&h, &v);
    ck_assert_int_eq(v.result, HJ_UNDECIDED);
    hj_verdict_free(&v);
    hj_history_free(&h);
}
END_TEST

void add_calls_tests(Suite *s)
{
    TCase *t = tcase_create("calls");

    tcase_add_loop_test(t, test_histories_of_calls_have_their_verdicts, 0, sizeof histories / sizeof histories[0]);
    tcase_add_test(t, test_a_history_of_calls_without_its_journal_is_undecided);
    suite_add_tcase(s, t);
}
