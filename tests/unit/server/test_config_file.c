/* test_config_file.c: configuration file syntax: quotes, comments, encodings and line ends. A file is parsed as Redis
 * would parse it, or rejected with the reason. No file is read partially, or differently than by the first release. */
#include "base/log.h"
#include "base/mem.h"
#include "config/config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char err[768];
static char path[] = "/tmp/holdfast-config-XXXXXX";

static int load(struct hf_config *c, const char *text, size_t n)
{
    char *argv[] = {(char *)"holdfastd", (char *)"--config", path, NULL};
    enum hf_config_want want;
    FILE *f = fopen(path, "w");

    ck_assert_ptr_nonnull(f);
    ck_assert_uint_eq(fwrite(text, 1, n, f), n);
    fclose(f);
    err[0] = 0;
    return hf_config_load(c, 3, argv, &want, err, sizeof err);
}

static void begin(void)
{
    int fd;

    snprintf(path, sizeof path, "/tmp/holdfast-config-XXXXXX");
    fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    close(fd);
}

static void end(void)
{
    unlink(path);
}

struct line {
    const char *text, *password; /* NULL: refused, and */
    const char *says[3];
};

static void ck_lines(const struct line *lines, size_t n)
{
    struct hf_config c;

    for (size_t i = 0; i < n; i++) {
        int rc = load(&c, lines[i].text, strlen(lines[i].text));

        ck_assert_msg((rc == 0) == (lines[i].password != NULL), "%s: %s", lines[i].text, err);
        for (size_t k = 0; k < 3 && lines[i].says[k]; k++)
            ck_assert_msg(strstr(err, lines[i].says[k]) != NULL, "'%s' does not say '%s'", err, lines[i].says[k]);
        ck_assert_ptr_null(strstr(err, "tulip"));
        if (rc == 0) {
            ck_assert_str_eq(c.requirepass, lines[i].password);
            hf_config_free(&c);
        }
    }
}

START_TEST(test_quotes_and_comments)
{
    static const struct line lines[] = {
        {"requirepass tulip", "tulip", {0}},
        {"  RequirePass\ttulip \t", "tulip", {0}},
        {"requirepass \"tulip # 7\"", "tulip # 7", {0}},
        {"requirepass tulip#7", "tulip#7", {0}},
        {"requirepass tu\\lip", "tu\\lip", {0}},
        {"requirepass \"\"", "", {0}},
        {"'requirepass' tulip", "tulip", {0}},
        {"requirepass \"a\\\"b\"", "a\"b", {0}},
        {"requirepass tulip # since May", NULL, {"a comment needs a line of its own"}},
        {"requirepass \"tulip\" # since May", NULL, {"text follows the closing quote"}},
        {"requirepass tulip 7", NULL, {"a value with spaces needs double quotes"}},
        {"requirepass", NULL, {"requirepass has no value", "requirepass \"\""}},
        {"requirepass=tulip", NULL, {"must be followed by a space"}},
        {"requirepass\xc2\xa0tulip", NULL, {"must be followed by a space"}},
        {"requirepass \"tulip", NULL, {"closing quote is missing"}},
        {"requirepass \"tulip\"7", NULL, {"a space is required"}},
        {"requirepass tu\"lip", NULL, {"closing quote is missing"}},
    };

    ck_lines(lines, sizeof lines / sizeof lines[0]);
}
END_TEST

START_TEST(test_quoting_of_redis)
{
    static const struct line lines[] = {
        {"requirepass 'tulip'", "tulip", {0}},
        {"requirepass 'it\\'s \\n'", "it's \\n", {0}},
        {"requirepass \"\\x41\\x4\\\\\\n\\r\\t\\b\\a\\q\"", "Ax4\\\n\r\t\b\aq", {0}},
        {"requirepass pre\"fix ed\"", "prefix ed", {0}},
        {"requirepass \"a\\x00b\"", NULL, {"zero byte"}},
        {"requirepass tulip # since May", NULL, {"a comment needs a line of its own"}},
        {"quoting", NULL, {"quoting must be redis"}},
        {"quoting redis\nrequirepass 'tulip'", "tulip", {0}},
    };

    ck_lines(lines, sizeof lines / sizeof lines[0]);
}
END_TEST

/* A value that only the old reading makes wrong has one reading. */
START_TEST(test_values_that_are_no_text)
{
    static const char text[] = "maxclients '250'\nclient-output-buffer-limit normal 0 0 0\nloglevel notice\n";
    struct hf_config c;

    ck_assert_msg(load(&c, text, strlen(text)) == 0, "%s", err);
    ck_assert_uint_eq(c.maxclients, 250);
    ck_assert_uint_eq(c.output_limit[HF_CLIENT_NORMAL].hard_bytes, 0);
    ck_assert_str_eq(c.log_level, "info");
    hf_config_free(&c);
}
END_TEST

static void expect_password(const char *text, size_t n, const char *password)
{
    struct hf_config c;

    ck_assert_msg(load(&c, text, n) == 0, "%s", err);
    ck_assert_str_eq(c.requirepass, password);
    hf_config_free(&c);
}

START_TEST(test_encodings_and_line_ends)
{
    static const char text[] = "# a node\nrequirepass tulip\nmaxclients 250\n";
    static const char marked[] = "\xef\xbb\xbf# a node\r\nrequirepass tulip\r\n\xef\xbb\xbfmaxclients 250";
    char changed[sizeof text];
    struct hf_config c;
    size_t n = strlen(text);

    ck_assert_msg(load(&c, marked, strlen(marked)) == 0, "%s", err);
    ck_assert_str_eq(c.requirepass, "tulip");
    ck_assert_uint_eq(c.maxclients, 250);
    hf_config_free(&c);

    for (size_t i = 0; i < n; i++)
        changed[i] = text[i] == '\n' ? '\r' : text[i];
    expect_password(changed, n, "tulip");

    expect_password("quoting redis\nrequirepass \"caf\\xe9\"", 35, "caf\xe9");
    ck_assert_int_lt(load(&c, "\nrequirepass caf\xe9", 17), 0);
    ck_assert_msg(strstr(err, "line 2 is not UTF-8") != NULL, "%s", err);
    ck_assert_int_lt(load(&c, "# a node\n\0requirepass tulip\n", 28), 0);
    ck_assert_msg(strstr(err, "line 2 has a zero byte") != NULL, "%s", err);
    ck_assert_int_eq(load(&c, "", 0), 0);
    hf_config_free(&c);
}
END_TEST

/* --check: what was understood and where it stands, without the password. */
START_TEST(test_report)
{
    static const char text[] = "maxclients 250\ndir \"/srv/my data\"\nrequirepass tulip\n";
    struct hf_buf out = {0};
    struct hf_config c;

    ck_assert_int_eq(load(&c, text, strlen(text)), 0);
    hf_config_report(&c, &out);
    hf_buf_put_u8(&out, 0);
    ck_assert_ptr_nonnull(strstr((char *)out.data, "maxclients 250"));
    ck_assert_ptr_nonnull(strstr((char *)out.data, "dir \"/srv/my data\""));
    ck_assert_ptr_nonnull(strstr((char *)out.data, ":3\n"));
    ck_assert_ptr_nonnull(strstr((char *)out.data, "requirepass (5 characters, not shown)"));
    ck_assert_ptr_null(strstr((char *)out.data, "tulip"));
    hf_buf_free(&out);
    hf_config_free(&c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("config_file");
    TCase *tc = tcase_create("config_file");
    SRunner *runner;
    int failed;

    hf_log_silence(true);
    tcase_add_checked_fixture(tc, begin, end);
    tcase_add_test(tc, test_quotes_and_comments);
    tcase_add_test(tc, test_quoting_of_redis);
    tcase_add_test(tc, test_values_that_are_no_text);
    tcase_add_test(tc, test_encodings_and_line_ends);
    tcase_add_test(tc, test_report);
    suite_add_tcase(suite, tc);
    runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed != 0;
}
