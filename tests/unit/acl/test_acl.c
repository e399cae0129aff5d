/* test_acl.c: the ACL rule language: how rules change a user, which rules are rejected, and what the user may then
 * do. */
#include "suites.h"

#include "acl/acl.h"
#include "local/local.h"

#include "base/mem.h"
#include "command/subscription.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#define WORDS_MAX 64

/* Words with a space between them. */
static uint32_t split(const char *text, struct hf_slice words[WORDS_MAX])
{
    uint32_t n = 0;

    while (*text != '\0') {
        size_t len = strcspn(text, " ");

        ck_assert_uint_lt(n, WORDS_MAX);
        words[n++] = hf_slice(text, len);
        text += len + (text[len] == ' ');
    }
    return n;
}

static bool change(struct hf_acl_user *u, const char *text, struct hf_buf *error)
{
    struct hf_slice words[WORDS_MAX];

    return hf_acl_user_change(u, words, split(text, words), error);
}

static struct hf_acl_user *make(const char *text)
{
    struct hf_acl_user *u = hf_acl_user_new();
    struct hf_buf error = {0};

    ck_assert_msg(change(u, text, &error), "%.*s", (int)error.len, (const char *)error.data);
    return u;
}

static void check_text(const struct hf_acl_user *u, const char *expected)
{
    struct hf_buf text = {0};

    hf_acl_user_describe(u, &text);
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq((const char *)text.data, expected);
    hf_buf_free(&text);
}

#define HASH_OF_PW "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4"

static const struct {
    const char *words, *text;
} texts[] = {
    {"", "off sanitize-payload resetchannels -@all"},
    {"on nopass allkeys allchannels allcommands", "on nopass sanitize-payload ~* &* +@all"},
    {"ON >pw", "on sanitize-payload #" HASH_OF_PW " resetchannels -@all"},
    {"on >pw #" HASH_OF_PW " nopass", "on nopass sanitize-payload resetchannels -@all"},
    {"nopass >pw <pw", "off sanitize-payload resetchannels -@all"},
    {">pw !" HASH_OF_PW, "off sanitize-payload resetchannels -@all"},
    {"~a* %R~b %w~b %rW~c %R~d &x &x", "off sanitize-payload ~a* ~b ~c %R~d resetchannels &x -@all"},
    {"~a allkeys", "off sanitize-payload ~* resetchannels -@all"},
    {"~a resetkeys ~b allchannels resetchannels &c", "off sanitize-payload ~b resetchannels &c -@all"},
    {"+GET +set -get", "off sanitize-payload resetchannels -@all +set -get"},
    {"+@Read +get +@read", "off sanitize-payload resetchannels -@all +get +@read"},
    {"+config|get +CONFIG|set -config", "off sanitize-payload resetchannels -@all -config"},
    {"+config +config|get", "off sanitize-payload resetchannels -@all +config +config|get"},
    {"+select|0 +@all -select", "off sanitize-payload resetchannels +@all -select"},
    {"+client|ID -client|id", "off sanitize-payload resetchannels -@all -client|id"},
    {"(~a +get) (%R~b* &c -@all +@read) skip-sanitize-payload",
     "off skip-sanitize-payload resetchannels -@all (~a resetchannels -@all +get) (%R~b* resetchannels &c -@all "
     "+@read)"},
    {"(~a +get) clearselectors", "off sanitize-payload resetchannels -@all"},
    {"Byte-Rate=10MB request-rate=7 request-rate=0500 ~a",
     "off sanitize-payload request-rate=500 byte-rate=10485760 ~a resetchannels -@all"},
    {"request-rate=5 byte-rate=1000g request-rate=0",
     "off sanitize-payload byte-rate=1000000000000 resetchannels -@all"},
    {"on >pw ~* +@all (~a +get) byte-rate=1 reset", "off sanitize-payload resetchannels -@all"},
};

START_TEST(test_words_make_this_text)
{
    struct hf_acl_user *u = make(texts[_i].words), *again;

    check_text(u, texts[_i].text);
    again = hf_acl_user_parse(hf_slice_str(texts[_i].text));
    check_text(again, texts[_i].text);
    hf_acl_user_free(u);
    hf_acl_user_free(again);
}
END_TEST

#define MODIFIER(word) "Error in ACL SETUSER modifier '" word "': "
#define UNKNOWN        "Unknown command or category name in ACL"
#define BAD_RATE                                                                                                       \
    "A rate must be a whole number from 0 (no limit) to 10^12. A byte-rate may have a unit, as in byte-rate=10mb"

static const struct {
    const char *words, *error;
} refusals[] = {
    {"request-rate=5 request-rate=", MODIFIER("request-rate=") BAD_RATE},
    {"request-rate=1kb", MODIFIER("request-rate=1kb") BAD_RATE},
    {"byte-rate=-1", MODIFIER("byte-rate=-1") BAD_RATE},
    {"byte-rate=1.5mb", MODIFIER("byte-rate=1.5mb") BAD_RATE},
    {"byte-rate=1001g", MODIFIER("byte-rate=1001g") BAD_RATE},
    {"(byte-rate=1)", MODIFIER("(byte-rate=1)") "A rate applies to the whole user, so it cannot be part of a selector"},
    {"+nosuch", MODIFIER("+nosuch") UNKNOWN},
    {"on -get|x", MODIFIER("-get|x") UNKNOWN},
    {"+config|nosuch", MODIFIER("+config|nosuch") UNKNOWN},
    {"+@nosuch", MODIFIER("+@nosuch") UNKNOWN},
    {"+config|get|x", MODIFIER("+config|get|x") "Allowing first-arg of a subcommand is not supported"},
    {"+get|", MODIFIER("+get|") "Syntax error"},
    {"hello", MODIFIER("hello") "Syntax error"},
    {"%x~a", MODIFIER("%x~a") "Syntax error"},
    {"%~a", MODIFIER("%~a") "Syntax error"},
    {"#abc", MODIFIER("#abc") "The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
                              "characters"},
    {"!" HASH_OF_PW, MODIFIER("!" HASH_OF_PW) "The password you are trying to remove from the user does not exist"},
    {"~* ~a",
     MODIFIER("~a") "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any "
                    "effect. Try 'resetkeys' to start with an empty list of patterns"},
    {"(~a +get", "Unmatched parenthesis in acl selector starting at '(~a'."},
    {"(~a on)", MODIFIER("(~a on)") "Syntax error"},
};

START_TEST(test_wrong_words_change_nothing)
{
    struct hf_acl_user *u = make("~key +get");
    struct hf_buf error = {0}, words = {0};

    hf_buf_printf(&words, "on resetkeys %s", refusals[_i].words);
    hf_buf_put_u8(&words, 0);
    ck_assert(!change(u, (const char *)words.data, &error));
    hf_buf_put_u8(&error, 0);
    ck_assert_str_eq((const char *)error.data, refusals[_i].error);
    check_text(u, "off sanitize-payload ~key resetchannels -@all +get");
    hf_buf_free(&error);
    hf_buf_free(&words);
    hf_acl_user_free(u);
}
END_TEST

/* ---- what a user may do -------------------------------------------------------------------------- */

static const struct {
    const char *words, *command, *refused; /* NULL = allowed; else "command get", "key k", "channel c" */
} checks[] = {
    {"+get ~a*", "GET abc", NULL},
    {"+get ~a*", "GET b", "key b"},
    {"+get ~a*", "SET a 1", "command set"},
    {"+@all ~*", "SET a 1", NULL},
    {"+@all -set ~*", "SET a 1", "command set"},
    {"+@all ~a", "MSET a 1 b 2", "key b"},
    {"+@all %R~r %W~w", "COPY r w", NULL},
    {"+@all %R~r %W~w", "COPY w r", "key w"},
    {"+@all %R~r %W~w", "SET w 1", NULL},
    {"+@all %R~r %W~w", "SET w 1 GET", "key w"},
    {"+@all %R~r %W~w", "EXISTS w", NULL},
    {"+config|get", "CONFIG GET a", NULL},
    {"+config|get", "CONFIG RESETSTAT", "command config|resetstat"},
    {"+config -config|get", "CONFIG GET a", "command config|get"},
    {"+select|0", "SELECT 0", NULL},
    {"+select|0", "SELECT 1", "command select"},
    {"", "AUTH x", NULL},
    {"+himport ~a", "HF.HREPLACE a f v", NULL}, /* what HIMPORT SET becomes */
    {"+hset ~a", "HF.HREPLACE a f v", "command hf.hreplace"},
    {"+restore ~a*", "HF.MRESTORE KEEP a 0 v ab 0 v", NULL},
    {"+restore ~a*", "HF.MRESTORE KEEP a 0 v b 0 v", "key b"},
    {"+@all -restore ~*", "HF.MRESTORE KEEP a 0 v", "command hf.mrestore"},
    {"+@all &a*", "PUBLISH abc x", NULL},
    {"+@all &a*", "PUBLISH b x", "channel b"},
    {"+@all &a*", "SUBSCRIBE ab b", "channel b"},
    {"+@all &a*", "PSUBSCRIBE a*", NULL},
    {"+@all &a*", "PSUBSCRIBE ab*", "channel ab*"},
    {"+@all", "SUNSUBSCRIBE b", NULL},
    {"+get ~a (+set ~b)", "SET b 1", NULL},
    {"+get ~a (+set ~b)", "GET b", "key b"},
};

START_TEST(test_commands_are_checked)
{
    static const char *const kinds[] = {"", "command", "key", "channel"};
    struct hf_acl_user *u = make(checks[_i].words);
    struct hf_slice words[WORDS_MAX];
    struct hf_args args = {.at = words, .n = split(checks[_i].command, words)};
    struct hf_reply error = {0};
    const struct hf_command *row = hf_command_resolve(&args, &error);
    struct hf_acl_refusal refusal = {0};
    char told[100] = "";

    ck_assert_ptr_nonnull(row);
    if (hf_acl_check(u, row, &args, &refusal) != HF_ACL_ALLOWED)
        snprintf(told, sizeof told, "%s %.*s", kinds[refusal.what], (int)refusal.object.len,
                 (const char *)refusal.object.ptr);
    ck_assert_str_eq(told, checks[_i].refused != NULL ? checks[_i].refused : "");
    hf_acl_user_free(u);
}
END_TEST

START_TEST(test_subscriptions_are_checked)
{
    struct hf_acl_user *u = make("&news* %R~app:* %W~w* ~x?");

    ck_assert(hf_acl_may_listen(u, HF_SUBSCRIPTION_CHANNEL, hf_slice_str("news1")));
    ck_assert(!hf_acl_may_listen(u, HF_SUBSCRIPTION_CHANNEL, hf_slice_str("other")));
    ck_assert(hf_acl_may_listen(u, HF_SUBSCRIPTION_PATTERN, hf_slice_str("news*")));
    ck_assert(!hf_acl_may_listen(u, HF_SUBSCRIPTION_PATTERN, hf_slice_str("news1*")));
    ck_assert(hf_acl_may_listen(u, HF_SUBSCRIPTION_KEY, hf_slice("\0app:1", 6)));
    ck_assert(!hf_acl_may_listen(u, HF_SUBSCRIPTION_KEY, hf_slice("\0w1", 3)));
    ck_assert(hf_acl_may_listen(u, HF_SUBSCRIPTION_PREFIX, hf_slice("\0app:", 5)));
    ck_assert(hf_acl_may_listen(u, HF_SUBSCRIPTION_PREFIX, hf_slice("\0app:12", 7)));
    ck_assert(!hf_acl_may_listen(u, HF_SUBSCRIPTION_PREFIX, hf_slice("\0app", 4)));
    ck_assert(!hf_acl_may_listen(u, HF_SUBSCRIPTION_PREFIX, hf_slice("\0xy", 3)));
    hf_acl_user_free(u);
}
END_TEST

START_TEST(test_passwords_are_checked)
{
    struct hf_acl_user *u = make("on >one >two"), *anyone = hf_acl_user_default();

    ck_assert(hf_acl_user_needs_password(u));
    ck_assert(hf_acl_user_takes(u, hf_slice_str("one")));
    ck_assert(hf_acl_user_takes(u, hf_slice_str("two")));
    ck_assert(!hf_acl_user_takes(u, hf_slice_str("three")));
    ck_assert(!hf_acl_user_may_all(u));
    ck_assert(hf_acl_user_takes(anyone, hf_slice_str("x")));
    ck_assert(hf_acl_user_may_all(anyone));
    ck_assert(change(u, "off", NULL));
    ck_assert(!hf_acl_user_takes(u, hf_slice_str("one")));
    hf_acl_user_free(u);
    hf_acl_user_free(anyone);
}
END_TEST

START_TEST(test_a_text_with_an_unclosed_selector_grants_nothing)
{
    struct hf_acl_user *u = hf_acl_user_parse(hf_slice_str(_i == 0 ? "on nopass (" : "on nopass (+@all ~*x"));

    check_text(u, "off sanitize-payload resetchannels -@all");
    hf_acl_user_free(u);
}
END_TEST

/* What another release has written, and this one does not know. */
START_TEST(test_unknown_words_grant_nothing)
{
    struct hf_acl_user *u = hf_acl_user_parse(hf_slice_str("on nopass ~* &* +@all -later")), *v;

    check_text(u, "on nopass sanitize-payload ~* &* +@all -later");
    v = hf_acl_user_parse(hf_slice_str("on nopass ~* &* +@all only=1"));
    check_text(v, "off sanitize-payload resetchannels -@all");
    hf_acl_user_free(u);
    hf_acl_user_free(v);
}
END_TEST

#define N(array) (int)(sizeof(array) / sizeof((array)[0]))

int main(void)
{
    Suite *suite = suite_create("acl");
    TCase *tc = tcase_create("acl");
    SRunner *runner;
    int failed;

    hf_commands_init();
    tcase_add_loop_test(tc, test_words_make_this_text, 0, N(texts));
    tcase_add_loop_test(tc, test_wrong_words_change_nothing, 0, N(refusals));
    tcase_add_loop_test(tc, test_commands_are_checked, 0, N(checks));
    tcase_add_test(tc, test_subscriptions_are_checked);
    tcase_add_test(tc, test_passwords_are_checked);
    tcase_add_loop_test(tc, test_a_text_with_an_unclosed_selector_grants_nothing, 0, 2);
    tcase_add_test(tc, test_unknown_words_grant_nothing);
    suite_add_tcase(suite, tc);
    suite_add_tcase(suite, case_inside());
    suite_add_tcase(suite, case_golden());
    suite_add_tcase(suite, case_rights());
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
