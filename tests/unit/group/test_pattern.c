/* test_pattern.c: the syntax and the limits of subscriptions by pattern. */
#include "group/pattern.h"

#include <check.h>
#include <stdlib.h>

/* The names are separated by spaces. */
static const struct {
    const char *pattern, *matched, *others;
} examples[] = {
    {"orders", "orders", "order orders2 my-orders Orders"},
    {"(^orders\\..*)|(^audit-[0-9]+$)", "orders. orders.eu audit-12", "ordersXeu audit- audit-1x"},
    {"a|b|", "a b", "ab"},
    {"a(b|c|)d", "abd acd ad", "abcd"},
    {"a?b+?c*", "b abbcc", "ac aab"},
    {"(ab){2}c{1,2}d{2,}e{0}", "ababcdd ababccddd", "abcdd ababcccdd ababcd ababcdde"},
    {"(a*)*(b?)+(|c)*", "aabbcc b", "ba"},
    {"a{,2}|a{01}|b", "b", "a aa"},
    {"[a-c_-]+[^0-9][]x][.]", "a_-zx.", "dzx. a1x. azxx"},
    {"[[:upper:][:digit:]][[:^alpha:]]", "A1 1-", "a1 AA"},
    {"\\d\\D\\w\\W\\S[\\d\\-]\\s?", "1a_.--", "aa_.-- 11_.-- 1a-.-- 1a_a--"},
    {"\\pL\\p{Lu}\\P{Ll}\\p{^N}", "aA1a", "1A1a aa1a aAaa aA11"},
    {"\\x61\\x{62}\\143\\_\\Qd.\\E+", "abc_d..", "abc_dx abc_d.d."},
    {"a(?i)b|c", "aB C", "AB"},
    {"(?i:a(?-i)b)c(?sU)[^k]", "AbcX", "ABcx AbCx Abck"},
    {"(?i)[^k]", "a", "k K"},
    {"(?P<x>a)(?<y>b)(?:c)", "abc", "ab"},
    {".*\\beu\\b.*", "eu a.eu-1", "a_eu eur"},
    {"a\\Bb|-\\Bc", "ab", "-c"},
    {"\\Aa\\z|b^c|d$e", "a", "bc de"},
    {"a.*\\b|a.*x", "ab a-x", "a-"},
    {".*|\xc3\xa9", "a", "a/b \xc3\xa9"},
};

static const struct {
    const char *pattern, *error;
} mistakes[] = {
    {"*", "nothing to repeat"},   {"(|+)", "nothing to repeat"},
    {"a**", "follows another"},   {"a{1001}", "repeat count"},
    {"a{2,1}", "repeat count"},   {"a{99999999999,}", "repeat count"},
    {"(a", "missing closing )"},  {"a)", "unexpected )"},
    {"[a", "missing closing ]"},  {"[]", "missing closing ]"},
    {"[b-a]", "range"},           {"[[:foo:]]", "class"},
    {"\\p{Foo}", "class"},        {"a\\", "backslash"},
    {"(a)\\1", "backreferences"}, {"\\Z", "escape"},
    {"\\x{110000}", "escape"},    {"(?!a).*", "lookahead"},
    {"(?x)a", "flags"},           {"(?i-)a", "flags"},
    {"(?P<>a)", "name"},          {"\xff", "UTF-8"},
    {".*a.{20}", "too complex"},  {"((a{1000}){1000}){1000}", "too complex"},
};

static void expect_names(const struct group_pattern *p, const char *names, bool expected)
{
    while (*names != '\0') {
        size_t len = strcspn(names, " ");

        ck_assert_msg(group_pattern_matches(p, hf_slice(names, len)) == expected, "%.*s", (int)len, names);
        names += len + (names[len] == ' ');
    }
}

static void expect(struct hf_slice pattern, const char *matched, const char *others)
{
    const char *error;
    struct group_pattern *p = group_pattern_compile(pattern, &error, &(uint64_t){0});

    ck_assert_msg(p != NULL, "%s", error);
    expect_names(p, matched, true);
    expect_names(p, others, false);
    group_pattern_free(p);
}

static void expect_error(struct hf_slice pattern, const char *part)
{
    const char *error;

    ck_assert_ptr_null(group_pattern_compile(pattern, &error, &(uint64_t){0}));
    ck_assert_msg(strstr(error, part) != NULL, "%s", error);
}

START_TEST(test_a_pattern_matches_whole_names)
{
    expect(hf_slice_str(examples[_i].pattern), examples[_i].matched, examples[_i].others);
}
END_TEST

START_TEST(test_an_invalid_pattern_has_a_message)
{
    expect_error(hf_slice_str(mistakes[_i].pattern), mistakes[_i].error);
}
END_TEST

START_TEST(test_long_lists_are_within_the_limits)
{
    struct hf_buf text = {0};

    for (int i = 0; i < 1000; i++)
        hf_buf_printf(&text, "(^team-%d\\.orders\\.v[0-9]+)|", i);
    expect(hf_buf_slice(&text), "team-0.orders.v1 team-999.orders.v12", "team-1000.orders.v1");
    text.len = 0;
    for (int i = 0; i < 100; i++)
        hf_buf_printf(&text, "(^.*-%d-.*$)|", i);
    expect(hf_buf_slice(&text), "a-1-2-b -99-", "a-100-b");
    hf_buf_free(&text);
}
END_TEST

START_TEST(test_size_depth_and_work_are_limited)
{
    struct hf_buf text = {0};

    while (text.len <= GROUP_PATTERN_BYTES_MAX)
        hf_buf_put_u8(&text, '(');
    expect_error(hf_buf_slice(&text), "too long");
    expect_error(hf_slice(text.data, GROUP_PATTERN_BYTES_MAX), "nested too deeply");
    text.len = 0;
    for (int i = 0; i < 1000; i++)
        hf_buf_printf(&text, "((a{1000}){60}){0}");
    expect_error(hf_buf_slice(&text), "too complex");
    hf_buf_free(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pattern");
    TCase *tc = tcase_create("pattern");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_loop_test(tc, test_a_pattern_matches_whole_names, 0, sizeof examples / sizeof *examples);
    tcase_add_loop_test(tc, test_an_invalid_pattern_has_a_message, 0, sizeof mistakes / sizeof *mistakes);
    tcase_add_test(tc, test_long_lists_are_within_the_limits);
    tcase_add_test(tc, test_size_depth_and_work_are_limited);
    suite_add_tcase(suite, tc);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
