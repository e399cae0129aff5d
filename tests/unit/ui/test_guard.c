/* test_guard.c: login to the web page: permitted users and addresses, and the limit on wrong passwords. */
#include "suites.h"

#include "ui/guard.h"

#include <stdio.h>

static struct hf_ui_guard guard;

static void setup(void)
{
    memset(&guard, 0, sizeof guard);
    guard.rules.is_on = true;
    snprintf(guard.rules.names[1], HF_HOST_MAX, "db1.example.org");
}

static struct hf_admin_request request(const char *address, const char *host, const char *origin)
{
    struct hf_admin_request r = {.host = host, .origin = origin};

    snprintf(r.address, sizeof r.address, "%s", address);
    return r;
}

START_TEST(test_requests_of_other_sites_are_refused)
{
    static const struct {
        const char *host, *origin;
        bool is_refused;
    } cases[] = {
        {"127.0.0.1:8379", NULL, false}, /* no browser */
        {"127.0.0.1:8379", "http://127.0.0.1:8379", false},
        {"DB1.example.org", "https://db1.example.org", false},
        {"127.0.0.1:8379", "http://127.0.0.1:8380", true},
        {"127.0.0.1:8379", "http://evil.example", true},
        {"127.0.0.1:8379", "null", true},
        {NULL, "http://127.0.0.1:8379", true},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_admin_request r = request("127.0.0.1:5000", cases[i].host, cases[i].origin);

        ck_assert_msg((hf_ui_guard_refuses(&guard, &r) != NULL) == cases[i].is_refused, "%zu", i);
    }
}
END_TEST

START_TEST(test_the_rules_of_clients_hold_here_too)
{
    struct hf_admin_request plain = request("127.0.0.1:5000", "localhost:8379", NULL), https = plain;

    https.is_encrypted = true;
    guard.rules.needs_tls = true;
    ck_assert_ptr_nonnull(hf_ui_guard_refuses(&guard, &plain));
    ck_assert_ptr_null(hf_ui_guard_refuses(&guard, &https));
    guard.rules.needs_certificate = true;
    ck_assert_ptr_nonnull(hf_ui_guard_refuses(&guard, &https));
    setup();
    guard.rules.is_on = false;
    ck_assert_ptr_nonnull(hf_ui_guard_refuses(&guard, &https));
}
END_TEST

/* Else a site whose name leads to 127.0.0.1 could log in from the browser of somebody who looks at it. */
START_TEST(test_only_this_machine_by_its_own_names_needs_no_password)
{
    static const struct {
        const char *address, *host;
        bool is_near;
    } cases[] = {
        {"127.0.0.1:5000", "127.0.0.1:8379", true},
        {"127.0.0.1:5000", "localhost", true},
        {"[::1]:5000", "[::1]:8379", true},
        {"127.0.0.1:5000", "db1.example.org:8379", true},
        {"127.0.0.1:5000", "10.0.0.1:8379", true},
        {"127.0.0.1:5000", "evil.example:8379", false},
        {"127.0.0.1:5000", "localhost.evil.example:8379", false},
        {"127.0.0.1:5000", "", false},
        {"127.0.0.1:5000", NULL, false},
        {"10.0.0.9:5000", "10.0.0.1:8379", false},
        {"", "127.0.0.1:8379", false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_admin_request r = request(cases[i].address, cases[i].host, NULL);

        ck_assert_msg(hf_ui_guard_is_near(&guard, &r) == cases[i].is_near, "%zu", i);
        r.is_forwarded = true; /* of somebody behind a proxy nothing is known */
        ck_assert(!hf_ui_guard_is_near(&guard, &r));
    }
}
END_TEST

START_TEST(test_wrong_passwords_slow_down_only_their_own_address)
{
    uint64_t now_ms = 1000000;

    for (unsigned i = 0; i < HF_UI_WRONG_BURST; i++)
        ck_assert(hf_ui_guard_may_try(&guard, "10.0.0.1:5000", now_ms));
    ck_assert(!hf_ui_guard_may_try(&guard, "10.0.0.1:5001", now_ms));
    ck_assert(hf_ui_guard_may_try(&guard, "10.0.0.2:5000", now_ms));
    ck_assert(hf_ui_guard_may_try(&guard, "[2001:db8::1]:5000", now_ms));
    now_ms += HF_UI_WRONG_MS;
    ck_assert(hf_ui_guard_may_try(&guard, "10.0.0.1:5002", now_ms));
    ck_assert(!hf_ui_guard_may_try(&guard, "10.0.0.1:5002", now_ms));
}
END_TEST

START_TEST(test_right_passwords_are_not_limited)
{
    for (unsigned i = 0; i < 10 * HF_UI_WRONG_BURST; i++) {
        ck_assert(hf_ui_guard_may_try(&guard, "10.0.0.1:5000", 1000000));
        hf_ui_guard_was_right(&guard, "10.0.0.1:5000");
    }
}
END_TEST

/* Whoever has many addresses makes room among those that were wrong least. */
START_TEST(test_many_addresses_do_not_free_the_one_that_was_wrong_most)
{
    char address[64];

    for (unsigned i = 0; i < HF_UI_WRONG_BURST; i++)
        ck_assert(hf_ui_guard_may_try(&guard, "10.0.0.1:5000", 1000000));
    for (unsigned i = 0; i < 4 * HF_UI_WRONG_ADDRESSES; i++) {
        snprintf(address, sizeof address, "11.0.%u.%u:5000", i / 256, i % 256);
        ck_assert(hf_ui_guard_may_try(&guard, address, 1000000));
    }
    ck_assert(!hf_ui_guard_may_try(&guard, "10.0.0.1:5000", 1000000));
}
END_TEST

void add_guard_tests(Suite *s)
{
    TCase *tc = tcase_create("guard");

    tcase_add_checked_fixture(tc, setup, NULL);
    tcase_add_test(tc, test_requests_of_other_sites_are_refused);
    tcase_add_test(tc, test_the_rules_of_clients_hold_here_too);
    tcase_add_test(tc, test_only_this_machine_by_its_own_names_needs_no_password);
    tcase_add_test(tc, test_wrong_passwords_slow_down_only_their_own_address);
    tcase_add_test(tc, test_right_passwords_are_not_limited);
    tcase_add_test(tc, test_many_addresses_do_not_free_the_one_that_was_wrong_most);
    suite_add_tcase(s, tc);
}
