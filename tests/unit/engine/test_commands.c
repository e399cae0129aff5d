/* test_commands.c: the virtual table hf_commands. */
#include "fixture.h"

#include "engine/commands.h"

#define ADD(word) "INSERT INTO hf_commands VALUES (json_array('" word "'))"

static struct hf_buf taken;

/* "a,b;" for each row. The word `bad` is refused. */
static bool put_command(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error)
{
    (void)data;
    if (n == 0 || hf_slice_is(words[0], "bad")) {
        hf_buf_printf(error, "refused");
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        hf_buf_put(out, words[i].ptr, words[i].len);
        hf_buf_put_u8(out, i + 1 < n ? ',' : ';');
    }
    return true;
}

static void set_up(void)
{
    fixture_set_up();
    fx.caller.command = put_command;
    commit("CREATE TABLE t(k INTEGER PRIMARY KEY)|"
           "CREATE TRIGGER capture AFTER INSERT ON t BEGIN INSERT INTO hf_commands VALUES (json_array(new.k)); END");
}

static void tear_down(void)
{
    hf_buf_free(&taken);
    fixture_tear_down();
}

/* Runs the steps, and returns the commands that they have committed. */
static const char *commands_of(const char *steps)
{
    const struct hf_engine_change *change;

    run(steps);
    change = propose();
    taken.len = 0;
    hf_buf_put(&taken, change->commands.ptr, change->commands.len);
    hf_buf_put_u8(&taken, 0);
    apply(1);
    return (const char *)taken.data;
}

static const char *const transactions[][2] = {
    {"INSERT INTO t VALUES (1), (2)", "1;2;"},
    {"INSERT INTO t VALUES (1), (1)", ""},
    {"INSERT OR FAIL INTO t VALUES (1), (1)", "1;"},
    {"INSERT OR IGNORE INTO t VALUES (1), (1), (2)", "1;2;"},
    {"BEGIN|" ADD("a") "|ROLLBACK|" ADD("b"), "b;"},
    {ADD("a") "|BEGIN|" ADD("b"), "a;"},
    {"BEGIN|INSERT INTO t VALUES (1)|INSERT INTO t VALUES (2), (1)|" ADD("a") "|COMMIT", "1;a;"},
    {"BEGIN|INSERT INTO t VALUES (2), (2)|" ADD("a") "|COMMIT", "a;"},
    {"BEGIN|" ADD("a") "|INSERT OR ROLLBACK INTO t VALUES (2), (2)|ROLLBACK|" ADD("b"), "b;"},
    {"BEGIN|" ADD("a") "|INSERT INTO hf_commands VALUES ('[\"b\"]'), ('[\"bad\"]')|COMMIT", "a;"},
    {"BEGIN|" ADD("a") "|SAVEPOINT x|" ADD("b") "|ROLLBACK TO x|" ADD("c") "|ROLLBACK TO x|" ADD("d") "|COMMIT",
     "a;d;"},
    {"BEGIN|SAVEPOINT x|SAVEPOINT y|" ADD("a") "|ROLLBACK TO x|" ADD("b") "|COMMIT", "b;"},
    {"BEGIN|SAVEPOINT x|SAVEPOINT y|" ADD("a") "|RELEASE y|ROLLBACK TO x|" ADD("b") "|COMMIT", "b;"},
    {"BEGIN|SAVEPOINT x|" ADD("a") "|RELEASE x|SAVEPOINT y|" ADD("b") "|ROLLBACK TO y|COMMIT", "a;"},
    {"SAVEPOINT x|" ADD("a") "|ROLLBACK TO x|" ADD("b") "|RELEASE x", "b;"},
    {"SAVEPOINT x|" ADD("a") "|SAVEPOINT y|" ADD("b") "|ROLLBACK TO y|RELEASE x", "a;"},
    {"BEGIN|" ADD("a") "|ALTER TABLE t ADD v|SAVEPOINT x|CREATE TABLE u(v)|" ADD("b") "|ROLLBACK TO x|" ADD(
         "c") "|COMMIT",
     "a;c;"},
    {"+CREATE TABLE u(k REFERENCES t DEFERRABLE INITIALLY DEFERRED)|BEGIN|INSERT INTO u VALUES (1)|" ADD(
         "a") "|COMMIT|"
              "INSERT INTO t VALUES (1)|COMMIT",
     "a;1;"},
};

START_TEST(commands_follow_their_transaction)
{
    ck_assert_str_eq(commands_of(transactions[_i][0]), transactions[_i][1]);
}
END_TEST

START_TEST(values_become_words)
{
    ck_assert_str_eq(commands_of("INSERT INTO hf_commands(words, arg1, arg3) VALUES "
                                 "(json_array('a\"', 1, 2.5, NULL, json_object('k', 'v'), '\\u0000'), x'41ff', 7)"),
                     "a\",1,2.5,,{\"k\":\"v\"},\\u0000,A\xff,,7;");
    ck_assert_str_eq(commands_of("INSERT INTO hf_commands(arg1, arg2) VALUES ('a', x'')"), "a,;");
    ck_assert_str_eq(run("INSERT INTO hf_commands VALUES ('SET')|INSERT INTO hf_commands VALUES ('[1,')|"
                         "INSERT INTO hf_commands VALUES (NULL)|INSERT INTO hf_commands VALUES (json_array(char(0)))"),
                     "!SQLITE_ERROR|!SQLITE_ERROR|!SQLITE_ERROR|!SQLITE_ERROR");
    ck_assert_str_eq(run("INSERT INTO t VALUES (7)|" ADD("a") "|SELECT last_insert_rowid(), count(*) FROM hf_commands"),
                     "(1)|(1)|7,0");
}
END_TEST

START_TEST(a_real_keeps_its_digits)
{
    static const char insert[] = "INSERT INTO hf_commands(words, arg1, arg2, arg3, arg4, arg5, arg6) VALUES "
                                 "('[1700000000.123456]', 0.1 + 0.2, 1.0 / 3, 19.99, -2.0, 1e20, -9e999)";

    if (sqlite3_libversion_number() < 3047000)
        EXPECT(commands_of(insert), "1700000000.12346,0.3,0.333333333333333,19.99,-2.0,1.0e+20,-Inf;");
    fx.caller.has_number_level = true;
    EXPECT(commands_of(insert), "1700000000.123456,0.30000000000000004,0.3333333333333333,19.99,-2.0,1.0e+20,-Inf;");
}
END_TEST

START_TEST(the_number_of_commands_is_limited)
{
    static_assert(COMMANDS_MAX == 100000, "the statement has one more");
    ck_assert_str_eq(run("INSERT INTO hf_commands(arg1) WITH RECURSIVE n(i) AS "
                         "(SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) SELECT i FROM n"),
                     "!SQLITE_TOOBIG");
    ck_assert_str_eq(commands_of(ADD("a")), "a;");
}
END_TEST

START_TEST(nothing_hides_the_table)
{
    ck_assert_str_eq(run("CREATE TABLE HF_commands(words)|CREATE VIEW hf_commands AS SELECT 1"),
                     "!SQLITE_AUTH|!SQLITE_AUTH");
    commit("CREATE TABLE u(words)");
    ck_assert_str_eq(commands_of("ALTER TABLE u RENAME TO hf_commands|" ADD("a")), "a;");
}
END_TEST

START_TEST(an_export_with_such_a_trigger_opens)
{
    sqlite3 *db = open_export();

    ck_assert_int_eq(sqlite3_exec(db, "SELECT * FROM t", NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(db);
}
END_TEST

void add_command_tests(Suite *suite)
{
    TCase *c = tcase_create("commands");

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_loop_test(c, commands_follow_their_transaction, 0, sizeof transactions / sizeof transactions[0]);
    tcase_add_test(c, values_become_words);
    tcase_add_test(c, a_real_keeps_its_digits);
    tcase_add_test(c, the_number_of_commands_is_limited);
    tcase_add_test(c, nothing_hides_the_table);
    tcase_add_test(c, an_export_with_such_a_trigger_opens);
    suite_add_tcase(suite, c);
}
