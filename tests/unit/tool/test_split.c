/* test_split.c: the lexer of SQL, and the statements that the shell finds in its input. */
#include "base/sql_token.h"
#include "base/util.h"
#include "shell/split.h"

#include <check.h>
#include <sqlite3.h>

/* Returns the statements, each in <>, and then the incomplete rest. */
static const char *split_all(const char *text, enum hf_statement_kind *last_kind)
{
    static struct hf_buf out;
    struct hf_split s = {0};

    out.len = 0;
    while (*text) {
        size_t n = strcspn(text, "\n");
        struct hf_slice line = hf_slice(text, n + (text[n] != 0));

        text += line.len;
        while (hf_split_next(&s, &line)) {
            hf_buf_printf(&out, "<%.*s>", (int)s.sql.len, s.sql.data);
            *last_kind = s.kind;
            hf_split_reset(&s);
        }
    }
    hf_buf_put(&out, s.sql.data, s.sql.len);
    hf_buf_put_u8(&out, 0);
    hf_buf_free(&s.sql);
    return (const char *)out.data;
}

static const struct {
    const char *input, *statements;
    enum hf_statement_kind kind; /* of the last complete one */
} cases[] = {
    {" ;; SELECT 1 ; select\n2;;\n", "<SELECT 1 ;><select\n2;>", HF_STATEMENT_READ},
    {"-- a;\n/* b;\n*/ INSERT /*/;*/ --;\n; -- c\n", "<INSERT /*/;*/ --;\n;>", HF_STATEMENT_WRITE},
    {"VALUES('a;''\n;', \"b;\", `c;`, [d;'], '\\');x", "<VALUES('a;''\n;', \"b;\", `c;`, [d;'], '\\');>x",
     HF_STATEMENT_READ},
    {"SELECT '--', 1-1, 4/2;", "<SELECT '--', 1-1, 4/2;>", HF_STATEMENT_READ},
    {"create temp trigger t begin select case when 1 then 2 end; select ';end;';\nend\n;END;",
     "<create temp trigger t begin select case when 1 then 2 end; select ';end;';\nend\n;><END;>", HF_STATEMENT_COMMIT},
    {"EXPLAIN QUERY PLAN CREATE TRIGGER t BEGIN a; END;", "<EXPLAIN QUERY PLAN CREATE TRIGGER t BEGIN a; END;>",
     HF_STATEMENT_READ},
    {"CREATE TABLE trigger(a);CREATE trigger1;", "<CREATE TABLE trigger(a);><CREATE trigger1;>", HF_STATEMENT_WRITE},
    {"WITH a AS (SELECT 1) DELETE FROM t;'open;", "<WITH a AS (SELECT 1) DELETE FROM t;>'open;", HF_STATEMENT_OTHER},
    {"ROLLBACK TRANSACTION;", "<ROLLBACK TRANSACTION;>", HF_STATEMENT_ROLLBACK},
    {"ROLLBACK TRANSACTION TO a;", "<ROLLBACK TRANSACTION TO a;>", HF_STATEMENT_OTHER},
    {"selected;", "<selected;>", HF_STATEMENT_OTHER},
};

START_TEST(test_statements_and_their_kinds)
{
    enum hf_statement_kind kind = HF_STATEMENT_BEGIN;

    ck_assert_str_eq(split_all(cases[_i].input, &kind), cases[_i].statements);
    ck_assert_int_eq(kind, cases[_i].kind);
}
END_TEST

START_TEST(test_random_input_is_complete_when_sqlite_says_so)
{
    static const char *const tokens[] = {";",
                                         ";",
                                         ";",
                                         "\n",
                                         " ",
                                         "'",
                                         "\"",
                                         "`",
                                         "[",
                                         "]",
                                         "/*",
                                         "*/",
                                         "--",
                                         "-",
                                         "/",
                                         "*",
                                         "x",
                                         " END",
                                         " end ",
                                         "CREATE ",
                                         "TEMP ",
                                         "TRIGGER ",
                                         "CREATE TRIGGER "};
    struct hf_prng random;
    struct hf_buf text = {0};
    enum hf_statement_kind kind;

    hf_prng_seed(&random, 1);
    for (int i = 0; i < 20000; i++) {
        const char *found;

        text.len = 0;
        for (uint64_t n = hf_prng_below(&random, 12); n > 0; n--)
            hf_buf_printf(&text, "%s", tokens[hf_prng_below(&random, sizeof tokens / sizeof tokens[0])]);
        hf_buf_printf(&text, "\nlast;");
        found = split_all((const char *)text.data, &kind);
        ck_assert_msg((strstr(found, "last;>") != NULL) == sqlite3_complete((const char *)text.data), "%s", text.data);
    }
    hf_buf_free(&text);
}
END_TEST

START_TEST(test_random_text_has_a_token_when_sqlite_finds_one)
{
    static const char *const pieces[] = {" ",    "\t",           "\n",       "\f", "\r", "\x01",
                                         "\x1a", "\xef\xbb\xbf", "\xef\xbb", "/*", "*/", "--",
                                         "-",    "/**/",         "/",        "*",  ";",  "'"};
    struct hf_prng random;
    struct hf_buf text = {0};
    sqlite3 *db;

    ck_assert_int_eq(sqlite3_open(":memory:", &db), SQLITE_OK);
    hf_prng_seed(&random, 2);
    for (int i = 0; i < 20000; i++) {
        struct hf_slice rest;

        text.len = 0;
        for (uint64_t n = hf_prng_below(&random, 8); n > 0; n--)
            hf_buf_printf(&text, "%s", pieces[hf_prng_below(&random, sizeof pieces / sizeof pieces[0])]);
        hf_buf_printf(&text, " ");
        rest = hf_buf_slice(&text);
        if ((hf_sql_verb(&rest).len == 0) != (sqlite3_exec(db, (const char *)text.data, NULL, NULL, NULL) == SQLITE_OK))
            ck_abort_msg("%s", text.data);
    }
    sqlite3_close(db);
    hf_buf_free(&text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("split");
    TCase *tcase = tcase_create("split");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_loop_test(tcase, test_statements_and_their_kinds, 0, sizeof cases / sizeof cases[0]);
    tcase_add_test(tcase, test_random_input_is_complete_when_sqlite_says_so);
    tcase_add_test(tcase, test_random_text_has_a_token_when_sqlite_finds_one);
    suite_add_tcase(suite, tcase);
    srunner_run_all(runner, CK_NORMAL);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? 0 : 1;
}
