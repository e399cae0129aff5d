/* test_tenants.c: tests the checker of tenants on valid histories, and on each named anomaly. */
#include "jepsen/unit/unit.h"

/* In its first life, the tenant a has realm 10. Realm 20 is restored from a state with at least one order. */
#define ORDERED  "0 1 1 order a 1 10 7 => 1\n2 3 1 order a 1 10 8 => 2\n"
#define RESTORED ORDERED "4 5 0 replace a 1 10 1 => 20\n"

static const struct {
    const char *anomaly, *lines;
} histories[] = {
    {"", ORDERED "2 3 2 orders a 1 10 r:key:7\n4 5 2 orders a 1 10 r:topic:7,8\n6 7 2 order b 2 10 9 => 1"},
    {"", RESTORED "6 7 1 order a 1 20 9 => 2\n8 9 2 orders a 1 20 r:table:7,9"},
    {"", RESTORED "8 9 2 orders a 1 20 r:table:7,8"},
    {"", ORDERED "4 info 1 order a 1 10 9\n5 6 2 orders a 1 10 r:key:7,8\n7 8 2 orders a 1 10 r:topic:7,8,9"},
    {"lost order", ORDERED "4 5 2 orders a 1 10 r:topic:7"},
    {"lost order", RESTORED "6 7 1 order a 1 20 9 => 1"},
    {"lost order", RESTORED "6 7 2 orders a 1 20 r:key:7,8\n8 9 2 orders a 1 20 r:table:7"},
    {"orders differ", ORDERED "4 5 2 orders a 1 10 r:table:8,7"},
    {"orders differ", ORDERED "4 5 2 orders a 1 10 r:table:7,8,8"},
    {"orders differ", RESTORED "6 7 1 order a 1 20 9 => 2\n8 9 2 orders a 1 20 r:table:7,8,9"},
    {"foreign order", ORDERED "4 5 2 orders b 1 10 r:key:7"},
    {"foreign order", ORDERED "4 5 2 orders a 2 20 r:key:7"},
    {"foreign order", RESTORED "6 info 1 order a 1 10 9\n8 9 2 orders a 1 20 r:key:7,9"},
    {"aborted read", "0 fail 1 order a 1 10 7\n4 5 2 orders a 1 10 r:key:7"},
    {"dead realm", RESTORED "6 7 1 order a 1 10 9 => 3"},
    {"dead realm", ORDERED "4 5 0 replace a 1 10 1 => 10"},
};

START_TEST(test_histories_of_tenants_have_their_verdicts)
{
    ck_assert_str_eq(verdict_of("tenants", histories[_i].lines), histories[_i].anomaly);
}
END_TEST

void add_tenants_tests(Suite *s)
{
    TCase *t = tcase_create("tenants");

    tcase_add_loop_test(t, test_histories_of_tenants_have_their_verdicts, 0, sizeof histories / sizeof histories[0]);
    suite_add_tcase(s, t);
}
