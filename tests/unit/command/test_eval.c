/* test_eval.c: which scripts a state keeps, and whose permissions they run with. */
#include "suites.h"

#include "base/mem.h"
#include "harness.h"
#include "script/call.h"

#include <check.h>
#include <stdio.h>

static void run(struct harness *h, const char *words, const char *script, const char *rest)
{
    struct hf_buf text = {0};
    char line[200];

    snprintf(line, sizeof line, "%s \"%s\"%s", words, script, rest);
    harness_run_line(h, line, &text);
    ck_assert_msg(strncmp((char *)text.data, "(error)", 7) != 0, "%s: %s", line, (char *)text.data);
    hf_buf_free(&text);
}

static const char *name_script(int i)
{
    static char script[32];

    snprintf(script, sizeof script, "return %d", i);
    return script;
}

static bool is_known(struct harness *h, const char *script)
{
    char hex[2 * SCRIPT_ID_BYTES + 1], line[80];
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_buf text = {0};
    bool is_there;

    script_hash(hf_slice_str(script), id);
    hf_format_hex(hex, id, sizeof id);
    snprintf(line, sizeof line, "script exists %s", hex);
    harness_run_line(h, line, &text);
    is_there = strstr((char *)text.data, "(integer) 1") != NULL;
    hf_buf_free(&text);
    return is_there;
}

/* Of those that only ran the last 500 are known, each counted once; what was loaded stays, before or after it ran. */
START_TEST(test_scripts_that_only_ran_go_in_turn)
{
    struct harness h;

    harness_open(&h);
    run(&h, "script load", "return 'before'", "");
    run(&h, "eval", "return 'before'", " 0");
    run(&h, "eval", "return 'after'", " 0");
    run(&h, "script load", "return 'after'", "");
    for (int i = 0; i < 1300; i++) {
        run(&h, "eval", name_script(i), " 0");
        run(&h, "eval", name_script(i - i % 3), " 0");
    }
    for (int i = 0; i < 1300; i++)
        ck_assert_msg(is_known(&h, name_script(i)) == (i >= 800), "%d", i);
    ck_assert(is_known(&h, "return 'before'") && is_known(&h, "return 'after'"));
    run(&h, "script flush", "async", "");
    ck_assert(!is_known(&h, name_script(1299)) && !is_known(&h, "return 'after'"));
    for (int i = 0; i < 501; i++)
        run(&h, "eval", name_script(i), " 0");
    ck_assert(!is_known(&h, name_script(0)) && is_known(&h, name_script(1)) && is_known(&h, name_script(500)));
    harness_close(&h);
}
END_TEST

static bool may_get(struct script_user *user, const char *key)
{
    struct hf_slice at[] = {hf_slice_str("get"), hf_slice_str(key)};
    struct hf_reply out = {0};
    bool may = script_may_call(user, hf_slice_str("someone"), hf_command_find(at[0]), &(struct hf_args){at, 2}, &out);

    hf_reply_free(&out);
    return may;
}

/* One that reads has paused, and another user's runs meanwhile. */
START_TEST(test_scripts_of_two_users_in_turns)
{
    struct script_user *ann, *bob, *again;
    struct hf_buf text = {0};
    struct harness h;

    harness_open(&h);
    harness_run_line(&h, "acl setuser ann on +get ~a*", &text);
    ck_assert_str_eq((char *)text.data, "OK");
    hf_buf_free(&text);
    harness_run_line(&h, "acl setuser bob on +get ~b*", &text);
    hf_buf_free(&text);
    ann = script_hold_user(h.store, hf_slice_str("ann"));
    bob = script_hold_user(h.store, hf_slice_str("bob"));
    again = script_hold_user(h.store, hf_slice_str("bob"));
    ck_assert_ptr_eq(bob, again);
    ck_assert(may_get(ann, "a1") && !may_get(ann, "b1"));
    ck_assert(!may_get(bob, "a1") && may_get(bob, "b1"));
    script_drop_user(ann);
    script_drop_user(bob);
    script_drop_user(again);
    harness_close(&h);
}
END_TEST

Suite *suite_eval(void)
{
    Suite *s = suite_create("eval");
    TCase *tc = tcase_create("eval");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_scripts_that_only_ran_go_in_turn);
    tcase_add_test(tc, test_scripts_of_two_users_in_turns);
    suite_add_tcase(s, tc);
    return s;
}
