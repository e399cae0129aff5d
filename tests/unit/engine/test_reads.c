/* test_reads.c: transactions that read on one engine, and continue on another. */
#include "fixture.h"

#include <stdio.h>
#include <string.h>

#define CONFLICT "!SQLITE_BUSY"

static void set_up(void)
{
    fixture_set_up();
    fx.caller.limits.defers = true;
    fx.caller.wall_ms = 1000000;
    commit("+CREATE TABLE t(k INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a'), (2, '[1]'); CREATE TABLE log(x);"
           "CREATE TABLE child(k REFERENCES t)");
}

static const char *begin(const char *steps)
{
    const struct hf_engine_source source = fixture_source();

    fx.stream = (struct hf_sql_stream){0};
    hf_engine_use(fx.reader, &source, 0);
    return run_on(fx.reader, steps);
}

/* Another client commits `other`, and then the reader's transaction continues with `steps`. */
static const char *write_after(const char *other, const char *steps)
{
    struct hf_sql_stream stream = fx.stream;
    struct hf_buf reads = {0};
    const char *text;

    ck_assert_int_eq(stream.transaction, HF_SQL_OPEN_READ);
    EXPECT(run_on(fx.reader, steps), "needs writer");
    ck_assert(hf_engine_save_reads(fx.reader, fx.state.sum, &reads));
    fx.stream = (struct hf_sql_stream){0};
    ck_assert_ptr_null(strchr(commit(other), '!'));
    fx.stream = stream;
    fx.caller.wall_ms += 5000;
    fx.reads = hf_buf_slice(&reads);
    text = run(steps);
    fx.reads = hf_slice(NULL, 0);
    hf_buf_free(&reads);
    return text;
}

START_TEST(only_changed_results_are_a_conflict)
{
    static const struct {
        const char *read, *other;
        bool conflicts;
    } cases[] = {
        {"SELECT v FROM t WHERE k = 1", "UPDATE t SET v = 'b' WHERE k = 1", true},
        {"SELECT v FROM t WHERE k = 1", "UPDATE t SET v = x'61' WHERE k = 1", true},
        {"SELECT v FROM t WHERE k = 1", "UPDATE t SET v = 'b' WHERE k = 2", false},
        {"SELECT v FROM t WHERE k = 1", "UPDATE t SET v = 'b'|UPDATE t SET v = 'a'", false},
        {"SELECT v FROM t WHERE k = 1", "CREATE INDEX i ON t(v)|ALTER TABLE t ADD w", false},
        {"SELECT v FROM t WHERE k > 2", "INSERT INTO t VALUES (3, 'c')", true},
        {"SELECT v FROM t WHERE k > 2", "INSERT INTO t VALUES (0, 'c')", false},
        {"SELECT 1|SELECT count(*) FROM t|SELECT 2", "DELETE FROM t WHERE k = 2", true},
        {"SELECT * FROM log", "ALTER TABLE log ADD y", true},
        {"?SELECT * FROM t", "ALTER TABLE t RENAME v TO w", true},
        {"?DELETE FROM t", "DELETE FROM t", false},
        {"PRAGMA user_version", "PRAGMA user_version = 1", true},
        {"PRAGMA table_info(t)", "DELETE FROM t", false},
        {"SELECT * FROM missing", "CREATE TABLE missing(x)", true},
        {"SELECT * FROM missing", "CREATE TABLE other(x)", false},
        {"INSERT INTO missing VALUES (1)", "CREATE TABLE missing(x)", true},
        {"SELECT json(v) FROM t", "DELETE FROM t WHERE k = 1", true},
        {"SELECT json(v) FROM t", "DELETE FROM t WHERE k = 2", false},
        {"+SELECT 1; SELECT json(v) FROM t; SELECT 2", "DELETE FROM t WHERE k = 1", true},
        {"+SELECT v FROM t; SELECT w FROM t; SELECT w FROM log", "ALTER TABLE t ADD w", true},
        {"+SELECT v FROM t; SELECT w FROM t; SELECT w FROM log", "DELETE FROM t", false},
        {"SELECT random(), randomblob(100), random()|SELECT random()", "DELETE FROM t", false},
        {"SELECT v FROM t ORDER BY random() LIMIT 1", "UPDATE t SET v = 'b'", true},
        {"SELECT datetime('now'), current_time, changes(), last_insert_rowid()", "DELETE FROM t", false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *text;

        fixture_tear_down();
        set_up();
        EXPECT(begin("BEGIN"), "");
        ck_assert_str_ne(run_on(fx.reader, cases[i].read), "needs writer");
        text = write_after(cases[i].other, "INSERT INTO log(x) VALUES (1)|COMMIT|SELECT count(*) FROM log");
        ck_assert_msg(strcmp(text, cases[i].conflicts ? CONFLICT "|" CONFLICT "|0" : "(1)||1") == 0, "%s, %s: %s",
                      cases[i].read, cases[i].other, text);
        ck_assert_int_eq(hf_engine_has_conflict(fx.writer), cases[i].conflicts);
    }
}
END_TEST

START_TEST(a_conflict_lasts_until_the_transaction_ends)
{
    EXPECT(begin("BEGIN|SELECT count(*) FROM t"), "|2");
    EXPECT(write_after("DELETE FROM t", "INSERT INTO log VALUES (1)"), CONFLICT);
    EXPECT_MESSAGE("another write has changed what it read");
    EXPECT(run("INSERT INTO log VALUES (2)|ROLLBACK TO s"), CONFLICT "|" CONFLICT);
    ck_assert(!hf_engine_has_conflict(fx.writer));
    EXPECT(run("ROLLBACK|BEGIN|INSERT OR ROLLBACK INTO t VALUES (1, 1), (1, 1)"), "||!SQLITE_CONSTRAINT");
    EXPECT(run("SELECT 1|ROLLBACK|SELECT count(*) FROM log"), "!TRANSACTION_ABORTED||0");
}
END_TEST

START_TEST(only_reads_of_earlier_requests_can_conflict)
{
    EXPECT(begin("BEGIN|SELECT 1"), "|1");
    EXPECT(write_after("DELETE FROM t WHERE k = 1", "SELECT count(*) FROM t|DELETE FROM t|ROLLBACK"), "1|(1)|");
    EXPECT(begin("BEGIN|SELECT count(*) FROM t"), "|1");
    EXPECT(write_after("INSERT INTO t VALUES (3, 3)", "COMMIT|BEGIN|SELECT count(*) FROM t|DELETE FROM log|COMMIT"),
           "||2||");
    ck_assert(!hf_engine_has_conflict(fx.writer));
    /* The reads of a transaction that has ended are forgotten, unless the request that ended it is void. */
    EXPECT(begin("BEGIN|SELECT count(*) FROM t"), "|2");
    EXPECT(run_on(fx.reader, "COMMIT|BEGIN|SELECT 1"), "||1");
    EXPECT(write_after("INSERT INTO t VALUES (4, 4)", "DELETE FROM log|COMMIT"), "|");
    EXPECT(begin("BEGIN|SELECT count(*) FROM t"), "|3");
    EXPECT(write_after("DELETE FROM t", "SELECT 1|COMMIT|BEGIN|SELECT 1|DELETE FROM log|COMMIT"),
           CONFLICT "|" CONFLICT "||1||");
}
END_TEST

START_TEST(savepoints_and_pragmas_move_with_the_transaction)
{
    const char *other = _i == 0 ? "SELECT 1" : "INSERT INTO log VALUES (1)";

    EXPECT(begin("SAVEPOINT a|+SAVEPOINT b; SELECT 1; SAVEPOINT c; RELEASE c|RELEASE d"), "||!SQLITE_ERROR");
    EXPECT(write_after(other, "DELETE FROM t|ROLLBACK TO c|ROLLBACK TO b|RELEASE a|SELECT count(*) FROM t"),
           "(2)|!SQLITE_ERROR|||2");
    ck_assert_int_eq(fx.stream.transaction, HF_SQL_AUTOCOMMIT);
    begin("PRAGMA defer_foreign_keys = ON|BEGIN");
    EXPECT(write_after(other, "INSERT INTO child VALUES (9)|COMMIT|ROLLBACK"), "(1)|!SQLITE_CONSTRAINT|");
    begin("BEGIN|PRAGMA defer_foreign_keys = ON");
    EXPECT(write_after(other, "INSERT INTO child VALUES (9)|ROLLBACK"), "(1)|");
    begin("BEGIN|PRAGMA defer_foreign_keys = ON|PRAGMA defer_foreign_keys = OFF");
    EXPECT(write_after(other, "INSERT INTO child VALUES (9)|ROLLBACK"), "!SQLITE_CONSTRAINT|");
    begin("PRAGMA foreign_keys = OFF|BEGIN|PRAGMA foreign_keys");
    EXPECT(write_after(other, "INSERT INTO child VALUES (9)|COMMIT"), "(1)|");
}
END_TEST

START_TEST(only_a_plain_transaction_without_writes_can_move)
{
    static const char *const fixed[] = {"BEGIN IMMEDIATE", "BEGIN EXCLUSIVE", "BEGIN TRANSACTION READONLY",
                                        "BEGIN|DELETE FROM log WHERE 0|SELECT 1"};

    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++) {
        run(fixed[i]);
        ck_assert_int_eq(hf_engine_deferral(fx.writer), HF_ENGINE_NOT_DEFERRABLE);
        run("ROLLBACK");
    }
    run("BEGIN DEFERRED|SAVEPOINT a");
    ck_assert_int_eq(hf_engine_deferral(fx.writer), HF_ENGINE_HAS_NOT_READ);
    run("SELECT 1");
    ck_assert_int_eq(hf_engine_deferral(fx.writer), HF_ENGINE_HAS_READ);
    EXPECT(begin("BEGIN IMMEDIATE"), "needs writer");
    fx.caller.limits.defers = false;
    EXPECT(begin("BEGIN"), "needs writer");
}
END_TEST

START_TEST(random_numbers_differ_between_statements)
{
    static const char distinct[] = NUMBERS(1000) "SELECT count(DISTINCT random()) FROM n";
    char first[64];

    EXPECT(begin("BEGIN|SELECT length(randomblob(-1)), length(randomblob(70))|SELECT randomblob(1e9)"),
           "|1,70|!SQLITE_TOOBIG");
    EXPECT(run_on(fx.reader, distinct), "1000");
    snprintf(first, sizeof first, "%s", run_on(fx.reader, "SELECT random()"));
    ck_assert_str_ne(run_on(fx.reader, "SELECT random()"), first);
}
END_TEST

START_TEST(too_many_reads_need_identical_pages)
{
    const int part = HF_ENGINE_READS_BYTES_MAX / 2;
    struct hf_buf large = {0};

    hf_buf_printf(&large, "SELECT 1%*s%c", part, "", 0);
    for (unsigned is_changed = 0; is_changed < 2; is_changed++) {
        begin("BEGIN");
        for (unsigned i = 0; i < 5; i++)
            EXPECT(run_on(fx.reader, (char *)large.data), "1");
        EXPECT(run_on(fx.reader, "SAVEPOINT a"), "");
        EXPECT(write_after(is_changed ? "DELETE FROM t" : "SELECT 1", "DELETE FROM log|RELEASE a|ROLLBACK"),
               is_changed ? CONFLICT "|" CONFLICT "|" : "||");
    }
    large.len = 0;
    hf_buf_printf(&large, "SAVEPOINT a%*s%c", part, "", 0);
    begin("BEGIN");
    for (unsigned i = 0; i < 3; i++)
        EXPECT(run_on(fx.reader, (char *)large.data), "");
    EXPECT(write_after("INSERT INTO log VALUES (1)", (char *)large.data), "");
    ck_assert_int_eq(hf_engine_deferral(fx.writer), HF_ENGINE_NOT_DEFERRABLE);
    hf_buf_free(&large);
}
END_TEST

/* A client can send any list. Here a statement becomes a write, and then each byte is changed in turn. */
START_TEST(a_damaged_list_changes_nothing)
{
    static const uint8_t deletion[] = {'D', 'E', 'L', 'E', 'T', 'E', ' ', ' '};
    struct hf_pages_sum sum = fx.state.sum;
    struct hf_buf reads = {0};
    uint8_t *text;

    begin("BEGIN|SELECT random()|SELECT 1 FROM t");
    ck_assert(hf_engine_save_reads(fx.reader, (struct hf_pages_sum){{1, 2}}, &reads));
    text = memmem(reads.data, reads.len, "SELECT 1 FROM t", 15);
    memcpy(text, deletion, sizeof deletion);
    for (size_t i = 0; i < 3 * reads.len; i++) {
        uint8_t bits = i % 3 == 0 ? 1 : 0x80, *byte = &reads.data[i / 3];

        *byte ^= bits;
        fx.reads = hf_slice(reads.data, i % 3 == 2 ? i / 3 + 1 : reads.len);
        fx.stream = (struct hf_sql_stream){.transaction = HF_SQL_OPEN_READ};
        hf_engine_rollback(fx.writer);
        commit("SELECT 1|COMMIT");
        ck_assert(hf_pages_sum_eq(sum, fx.state.sum));
        *byte ^= bits;
    }
    hf_buf_free(&reads);
}
END_TEST

void add_reads_tests(Suite *suite)
{
    TCase *c = tcase_create("reads");

    tcase_add_checked_fixture(c, set_up, fixture_tear_down);
    tcase_add_test(c, only_changed_results_are_a_conflict);
    tcase_add_test(c, a_conflict_lasts_until_the_transaction_ends);
    tcase_add_test(c, only_reads_of_earlier_requests_can_conflict);
    tcase_add_loop_test(c, savepoints_and_pragmas_move_with_the_transaction, 0, 2);
    tcase_add_test(c, only_a_plain_transaction_without_writes_can_move);
    tcase_add_test(c, random_numbers_differ_between_statements);
    tcase_add_test(c, too_many_reads_need_identical_pages);
    tcase_add_test(c, a_damaged_list_changes_nothing);
    suite_add_tcase(suite, c);
}
