/* test_engine.c: the rules of the engine: results, streams, transactions, the overlay and limits. */
#include "fixture.h"

#include "base/payer.h"
#include "sim/disk.h"

#include <stdio.h>

/* About 11 MB, which exceeds SQLite's cache and a layer in memory. */
#define FILL_LARGE NUMBERS(2800) "INSERT INTO large SELECT i, printf('%.3000c', char(65 + i % 26)) FROM n"

static void set_up(void)
{
    fixture_set_up();
    EXPECT(commit("CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)|CREATE TABLE large(id INTEGER PRIMARY KEY, v)"),
           "|");
}

static struct hf_sql_stream switch_stream(struct hf_sql_stream next)
{
    struct hf_sql_stream former = fx.stream;

    fx.stream = next;
    return former;
}

/* ---- results ----------------------------------------------------------------------------------------- */

START_TEST(values_keep_their_types)
{
    EXPECT(query("SELECT NULL, -9223372036854775808, 0.5, 'é', '', x'00ff', x'', zeroblob(2), 1e999"),
           "NULL,-9223372036854775808,0.5f,é,,x00ff,x,x0000,inff");
    EXPECT(commit("INSERT INTO t(v) VALUES ('a'), ('b') RETURNING id, v|SELECT 1|CREATE INDEX i ON t(v)"),
           "1,a;2,b(2)|1|");
    EXPECT(query("?SELECT id, v AS w, :a, ? FROM t"), "<id><INTEGER><w><><:a><><?><><:a><>");
    EXPECT(commit("ALTER TABLE t ADD COLUMN z TEXT"), "");
    EXPECT(query("?SELECT * FROM t|SELECT * FROM t LIMIT 1"), "<id><INTEGER><v><><z><TEXT>|1,a,NULL");
    fx.caller.wall_ms = UINT64_C(1700000000123);
    EXPECT(query("SELECT strftime('%Y-%m-%d %H:%M:%f'), CURRENT_DATE"), "2023-11-14 22:13:20.123,2023-11-14");
}
END_TEST

static const char *with_arguments(const char *sql, const char *const *names, size_t n)
{
    struct hf_buf args = {0};
    const char *text;

    for (size_t i = 0; i < n; i++)
        hf_sql_arg_put(&args, hf_slice_str(names[i]),
                       &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = (int64_t)i + 1});
    text = run_steps(fx.writer, &(struct hf_step){.sql = hf_slice_str(sql), .args = hf_buf_slice(&args)}, 1);
    hf_buf_free(&args);
    return text;
}

START_TEST(arguments_must_match_the_parameters)
{
    EXPECT(with_arguments("SELECT ?2, ?1", (const char *[]){"", ""}, 2), "2,1");
    EXPECT(with_arguments("SELECT :a, @b, $c, $a", (const char *[]){"a", "@b", "c"}, 3), "1,2,3,1");
    EXPECT(with_arguments("SELECT :a, :b", (const char *[]){"b", "", ""}, 3), "2,1");
    EXPECT(with_arguments("SELECT ?2, ?1", (const char *[]){""}, 1), "!ARGS_INVALID");
    EXPECT(with_arguments("SELECT 1", (const char *[]){""}, 1), "!ARGS_INVALID");
    EXPECT(with_arguments("SELECT :a, :b", (const char *[]){"a"}, 1), "!ARGS_INVALID");
    EXPECT_MESSAGE("parameter 2 (:b)");
    EXPECT(with_arguments("SELECT :a", (const char *[]){"a", "z"}, 2), "!ARGS_INVALID");
    EXPECT_MESSAGE("named z");
}
END_TEST

START_TEST(a_step_is_one_statement_or_a_sequence)
{
    struct hf_step zero = {.sql = hf_slice("DELETE FROM t\0 WHERE 0", 22)};

    EXPECT(commit("\xef\xbb\xbf; /* a */ SELECT 1; -- b\r\n;|SELECT 1; SELECT 2| -- c||SELEC"),
           "1|!SQL_MANY_STATEMENTS|!SQL_NO_STATEMENT|!SQL_NO_STATEMENT|!SQLITE_ERROR");
    EXPECT(commit("+INSERT INTO t VALUES (1, 1); SELECT 1; INSERT INTO t VALUES (1, 2); DELETE FROM t|+ -- a"),
           "!SQLITE_CONSTRAINT|");
    EXPECT(run_steps(fx.writer, &zero, 1), "!SQLITE_ERROR");
    zero.kind = HF_STEP_SEQUENCE;
    EXPECT(run_steps(fx.writer, &zero, 1), "!SQLITE_ERROR");
    EXPECT(commit("SELECT * FROM t"), "1,1");
    for (int i = 0; i < 600; i++) { /* more than the cache keeps */
        char sql[32];

        snprintf(sql, sizeof sql, "SELECT %d", i % 300);
        EXPECT(run(sql), sql + 7);
    }
}
END_TEST

START_TEST(the_modules_work)
{
    EXPECT(commit("CREATE VIRTUAL TABLE f USING fts5(a)|CREATE VIRTUAL TABLE r USING rtree(id, x0, x1)|"
                  "INSERT INTO f VALUES ('one two'), ('two three')|INSERT INTO r VALUES (7, 1, 2)"),
           "||(2)|(1)");
    EXPECT(query("SELECT rowid FROM f('three')|SELECT id FROM r WHERE x1 > 1|SELECT value FROM json_each('[4]')"),
           "2|7|4");
    EXPECT(commit("INSERT INTO f VALUES ('three')|INSERT INTO t(v) VALUES (random())"), "(1)|(1)");
    EXPECT(query("SELECT rowid FROM f('three')"), "2;3");
    sqlite3_close(open_export());
}
END_TEST

START_TEST(readers_use_new_statistics)
{
    static const char plan[] = "EXPLAIN QUERY PLAN SELECT * FROM s WHERE a = 1 AND b = 1";

    commit("+CREATE TABLE s(a, b); CREATE INDEX by_a ON s(a); CREATE INDEX by_b ON s(b);" NUMBERS(
        100) "INSERT INTO s SELECT i, 1 FROM n; ANALYZE");
    ck_assert_ptr_nonnull(strstr(query(plan), "by_a"));
    EXPECT(commit("UPDATE s SET a = b, b = a|BEGIN|ANALYZE s|COMMIT"), "(100)|||");
    ck_assert_ptr_nonnull(strstr(query(plan), "by_b"));
}
END_TEST

START_TEST(analyze_keeps_the_terms_that_its_transaction_has_indexed)
{
    commit("CREATE TABLE s(a)|CREATE VIRTUAL TABLE f USING fts5(text)|ANALYZE");
    EXPECT(commit("BEGIN|INSERT INTO f VALUES ('a b')|ANALYZE s|SELECT rowid FROM f('a')|"
                  "INSERT INTO f VALUES ('a c')|COMMIT"),
           "|(1)||1|(1)|");
    EXPECT(query("SELECT rowid FROM f('a')"), "1;2");
    EXPECT(commit("INSERT INTO f(f) VALUES ('integrity-check')"), "(1)");
}
END_TEST

START_TEST(the_first_transaction_may_roll_back)
{
    fixture_tear_down();
    fixture_set_up();
    EXPECT(query("SELECT count(*) FROM sqlite_master"), "0");
    EXPECT(commit("BEGIN|CREATE TABLE a(v)|ROLLBACK"), "||");
    ck_assert_uint_eq(fx.state.n_pages, 0);
    EXPECT(commit("CREATE TABLE a(v)|INSERT INTO a VALUES (printf('%.9000c', 'a'))"), "|(1)");
    EXPECT(query("SELECT length(v), ltrim(v, 'a') FROM a"), "9000,");
}
END_TEST

/* ---- streams and transactions ------------------------------------------------------------------------ */

START_TEST(a_stream_inherits_nothing_from_another)
{
    struct hf_sql_stream first;

    EXPECT(commit("CREATE TABLE c(p REFERENCES t)|PRAGMA foreign_keys=OFF|INSERT INTO c VALUES (8), (9)|"
                  "PRAGMA defer_foreign_keys=ON"),
           "||(2)|");
    first = switch_stream((struct hf_sql_stream){0});
    EXPECT(commit("SELECT last_insert_rowid(), changes(), total_changes()|PRAGMA defer_foreign_keys|"
                  "?PRAGMA foreign_keys=OFF|INSERT INTO c VALUES (9)|INSERT INTO t VALUES (5, changes()) RETURNING v"),
           "0,0,0|0||!SQLITE_CONSTRAINT|0(1)");
    switch_stream(first);
    EXPECT(commit("SELECT last_insert_rowid(), changes(), total_changes()|INSERT INTO c VALUES (7)"), "2,2,2|(1)");
    EXPECT(run_on(fx.reader, "PRAGMA foreign_keys|SELECT last_insert_rowid()"), "0|3");
    EXPECT(query("PRAGMA foreign_keys"), "1");
}
END_TEST

START_TEST(a_rollback_spares_earlier_statements)
{
    EXPECT(run("INSERT INTO t VALUES (1, 1)|INSERT OR ROLLBACK INTO t VALUES (2, 2), (3, 1)"),
           "(1)|!SQLITE_CONSTRAINT");
    fx.tick_ms = 10000;
    EXPECT(run(NUMBERS(-1) "INSERT INTO t(v) SELECT -i FROM n"), "!SQLITE_INTERRUPT");
    EXPECT_MESSAGE("sql-statement-timeout (30000 ms)");
    fx.tick_ms = 0;
    EXPECT(commit("BEGIN|INSERT INTO t VALUES (4, 4)"), "|(1)");
    EXPECT(query("SELECT id FROM t"), "1");
    EXPECT(commit("COMMIT"), "");
    EXPECT(query("SELECT id FROM t"), "1;4");
}
END_TEST

START_TEST(the_result_code_does_not_decide_what_has_committed)
{
    EXPECT(commit("INSERT OR FAIL INTO t VALUES (1, 1), (2, 1)"), "!SQLITE_CONSTRAINT");
    EXPECT(query("SELECT id FROM t"), "1");
    EXPECT(commit("CREATE TABLE c(p REFERENCES t DEFERRABLE INITIALLY DEFERRED)|BEGIN|INSERT INTO c VALUES (2)|COMMIT"),
           "||(1)|!SQLITE_CONSTRAINT");
    ck_assert_int_eq(fx.stream.transaction, HF_SQL_OPEN_WRITE);
    EXPECT(query("SELECT count(*) FROM c"), "0");
    EXPECT(commit("INSERT INTO t VALUES (2, 2)|COMMIT"), "(1)|");
    EXPECT(query("SELECT count(*) FROM c"), "1");
}
END_TEST

START_TEST(a_stream_that_was_rolled_back_refuses_statements)
{
    EXPECT(commit("BEGIN|INSERT OR ROLLBACK INTO t VALUES (1, 1), (2, 1)|INSERT INTO t VALUES (3, 3)"),
           "|!SQLITE_CONSTRAINT|!TRANSACTION_ABORTED");
    ck_assert_int_eq(fx.stream.transaction, HF_SQL_ABORTED);
    EXPECT(commit("ROLLBACK TO a|BEGIN|ROLLBACK x|SELECT 1|+ROLLBACK; SELECT 1|SELECT 2"),
           "!TRANSACTION_ABORTED|!TRANSACTION_ABORTED|!SQLITE_ERROR|!TRANSACTION_ABORTED||2");
    EXPECT(commit("SAVEPOINT a|INSERT INTO t VALUES (4, 4)"), "|(1)");
    hf_engine_rollback(fx.writer);
    EXPECT(commit("INSERT INTO t VALUES (5, 5)|COMMIT|SELECT count(*) FROM t"),
           "!TRANSACTION_ABORTED|!TRANSACTION_ABORTED|0");
    fx.flags = HF_PIPELINE_CLOSE;
    EXPECT(commit("BEGIN|INSERT INTO t VALUES (6, 6)"), "|(1)");
    EXPECT(commit("SELECT count(*) FROM t"), "0");
    fx.caller.is_nested = true;
    EXPECT(commit("BEGIN|SAVEPOINT a|SELECT 1"), "!SQLITE_ERROR|!SQLITE_ERROR|1");
}
END_TEST

START_TEST(a_reader_does_not_write)
{
    struct hf_engine_source later;

    EXPECT(query("SELECT 1|DELETE FROM t"), "needs writer");
    EXPECT(query("BEGIN|SELECT 1"), "needs writer");
    EXPECT(query("BEGIN|SELECT 1|COMMIT|?DELETE FROM t"), "|1||");
    EXPECT(run("BEGIN DEFERRED TRANSACTION \"READONLY\"|DELETE FROM t|END"), "||");
    EXPECT(run("begin /**/ transaction readonly|DELETE FROM t|END"), "|!SQLITE_READONLY|");
    EXPECT(run_on(fx.reader, "BEGIN TRANSACTION READONLY|DELETE FROM t|SELECT count(*) FROM t"), "|!SQLITE_READONLY|0");
    ck_assert_int_eq(fx.stream.transaction, HF_SQL_OPEN_READ);
    fx.stream.transaction = HF_SQL_AUTOCOMMIT;
    EXPECT(commit("INSERT INTO t VALUES (1, 1)"), "(1)");
    later = fixture_source();
    fx.caller.after_transaction = &later;
    fx.stream.transaction = HF_SQL_OPEN_READ;
    EXPECT(run_on(fx.reader, "SELECT count(*) FROM t|COMMIT|SELECT count(*) FROM t"), "0||1");
    fx.caller.after_transaction = NULL;
    fx.flags = HF_PIPELINE_READ_ONLY;
    EXPECT(query("DELETE FROM t"), "!SQLITE_READONLY");
    EXPECT(run("DELETE FROM t"), "!SQLITE_READONLY");
}
END_TEST

/* ---- the overlay ------------------------------------------------------------------------------------- */

/* The lost transaction and the one that replaces it have the same change counter and schema cookie. */
START_TEST(a_dropped_overlay_leaves_no_trace)
{
    struct proposal other;

    EXPECT(run("+BEGIN; INSERT INTO t VALUES (1, 'kept'); CREATE TABLE kept(a); COMMIT"), "");
    propose();
    other = fx.proposals[--fx.n_proposals];
    lose();
    EXPECT(run("+BEGIN; INSERT INTO t VALUES (1, 'lost'); CREATE TABLE lost(a); COMMIT|SELECT * FROM lost"), "|");
    propose();
    lose();
    fx.proposals[fx.n_proposals++] = other;
    apply(1);
    EXPECT(commit("SELECT * FROM lost|INSERT INTO t VALUES (2, 'new')"), "!SQLITE_ERROR|(1)");
    EXPECT(query("SELECT v FROM t ORDER BY id"), "kept;new");
}
END_TEST

START_TEST(both_branches_start_from_the_mark)
{
    const char *first = _i == 0 ? "INSERT INTO t VALUES (2, 'taken')" : "CREATE TABLE taken(a)";
    const char *second = _i == 0 ? "INSERT INTO t VALUES (2, 'other')" : "CREATE TABLE other(a)";
    struct hf_engine_change change;
    uint64_t mark;

    run("INSERT INTO t VALUES (1, 'before')");
    propose();
    mark = hf_engine_mark(fx.writer);
    run(first);
    propose();
    hf_engine_rewind(fx.writer, mark);
    ck_assert_ptr_null(strchr(run(second), '!'));
    ck_assert_int_eq(hf_engine_take(fx.writer, &change), 0);
    ck_assert(change.changes_schema == (_i == 1));
    hf_engine_rewind(fx.writer, mark);
    apply(1);
    apply(1);
    EXPECT(commit("SELECT v FROM t ORDER BY id|SELECT * FROM taken"),
           _i == 0 ? "before;taken|!SQLITE_ERROR" : "before|");
}
END_TEST

START_TEST(a_new_epoch_replaces_the_connection)
{
    uint8_t *value;

    commit("INSERT INTO large VALUES (1, 'former')");
    EXPECT(query("SELECT v FROM large"), "former");
    value = memmem(fx.pages.data, fx.pages.len, "former", 6);
    ck_assert_ptr_nonnull(value);
    *value = 'w';
    fx.epoch++;
    EXPECT(query("SELECT v FROM large"), "wormer");

    value = memmem(fx.pages.data, fx.pages.len, "UNIQUE", 6);
    ck_assert_ptr_nonnull(value);
    *value = ')';
    fx.state.sum.half[0]++;
    fx.epoch++;
    EXPECT(query("SELECT 1"), "unreadable");
}
END_TEST

START_TEST(a_large_transaction_needs_little_memory)
{
    const struct hf_engine_change *change;

    EXPECT(run("INSERT INTO t VALUES (1, 1)|" FILL_LARGE "|DELETE FROM large WHERE id = 2"), "(1)|(2800)|(1)");
    ck_assert_uint_le(hf_engine_overlay_bytes(fx.writer), 5u << 20);
    change = propose();
    ck_assert_uint_gt(change->n_ahead, 2700);
    ck_assert_uint_lt(change->pages.diffs.len, 8000);
    EXPECT(run("UPDATE large SET v = 'short' WHERE id = 1|BEGIN|UPDATE large SET v = lower(v)|ROLLBACK|"
               "BEGIN|SAVEPOINT a|INSERT INTO large SELECT id + 5000, v FROM large|ROLLBACK TO a|"
               "INSERT INTO t VALUES (2, 2)|COMMIT"),
           "(1)||(2799)||||(2799)||(1)|");
    change = propose();
    ck_assert_uint_lt(change->pages.diffs.len, 8000);
    ck_assert_uint_eq(change->pages.after.n_pages, change->n_pages_before);
    apply(2);
    ck_assert_uint_eq(hf_engine_overlay_bytes(fx.writer), 0);
    EXPECT(query("SELECT count(*), sum(length(v)), sum(v GLOB '[A-Z]*') FROM large|"
                 "SELECT id FROM large ORDER BY v, id LIMIT 1 OFFSET 2798"),
           "2799,8394005,2798|1");
    sqlite3_close(open_export());
}
END_TEST

START_TEST(an_engine_keeps_no_buffer_of_a_large_change)
{
    uint64_t bytes;

    commit(NUMBERS(500) "INSERT INTO large SELECT i, printf('%.3000c', 'a') FROM n");
    EXPECT(commit("UPDATE large SET v = upper(v)"), "(500)");
    bytes = hf_mem_bytes();
    hf_engine_trim(fx.writer);
    ck_assert_uint_lt(hf_mem_bytes() + (1u << 20), bytes);
}
END_TEST

/* ---- limits and failures ----------------------------------------------------------------------------- */

START_TEST(dropping_a_table_does_not_rewrite_it)
{
    commit(NUMBERS(100) "INSERT INTO large SELECT i, printf('%.3000c', 'a') FROM n");
    EXPECT(run("DROP TABLE large"), "");
    ck_assert_uint_lt(propose()->pages.diffs.len, 10000);
}
END_TEST

START_TEST(a_transaction_over_a_limit_leaves_nothing)
{
    fx.caller.limits.temporary_bytes = 2u << 20;
    EXPECT(commit(FILL_LARGE), "!SQLITE_FULL");
    EXPECT_MESSAGE("sql-temp-bytes");
    fx.caller.limits = HF_SQL_LIMITS_DEFAULT;
    hf_sim_disk_fail(fx.disk, HF_SIM_WRITE, 100, HF_E_IO, true);
    EXPECT(commit(FILL_LARGE), "!SQLITE_IOERR");
    EXPECT(commit(NUMBERS(100) "INSERT INTO large SELECT i, printf('%.3000c', 'a') FROM n"), "(100)");

    fx.caller.limits.transaction_bytes = 100000;
    fx.caller.is_disk_full = true;
    EXPECT(commit("UPDATE large SET v = upper(v)|UPDATE large SET v = printf('b%.2999c', 'a')"),
           "!SQLITE_TOOBIG|(100)");
    EXPECT_MESSAGE("sql-transaction-bytes");
    EXPECT(commit("INSERT INTO large VALUES (0, zeroblob(9000))|DELETE FROM large WHERE id > 90|"
                  "INSERT INTO large VALUES (0, zeroblob(9000))"),
           "!SQLITE_FULL|(10)|(1)");
    EXPECT(query("SELECT count(*) FROM large WHERE v GLOB 'ba*'"), "90");
    sqlite3_close(open_export());
}
END_TEST

static void leave_free(uint64_t mebibytes)
{
    hf_sim_disk_limit(fx.disk, hf_sim_disk_used(fx.disk) + (mebibytes << 20));
}

START_TEST(a_delete_may_use_half_of_a_small_disk)
{
    /* Four rows fit into a page, and each DELETE changes all pages in its range. */
    EXPECT(commit(NUMBERS(20000) "INSERT INTO large SELECT i, zeroblob(950) FROM n"), "(20000)");
    leave_free(40);
    EXPECT(commit("DELETE FROM large WHERE id % 4 = 0"), "!SQLITE_FULL");
    for (int i = 0; i < 4; i++) { /* released files do not count */
        leave_free(20);
        EXPECT(commit("BEGIN|DELETE FROM large WHERE id % 4 = 0 AND id <= 6000|ROLLBACK"), "|(1500)|");
    }
    leave_free(200);
    EXPECT(commit(NUMBERS(8000) "INSERT INTO large SELECT NULL, zeroblob(3000) FROM n"), "!SQLITE_FULL");
    EXPECT(commit("DELETE FROM large WHERE id % 4 = 0"), "(5000)");
}
END_TEST

START_TEST(a_result_over_the_limit_undoes_its_statement)
{
    fx.caller.limits.result_bytes = 5000;
    EXPECT(commit("SELECT zeroblob(6000)|INSERT INTO t VALUES (1, 1) RETURNING zeroblob(6000)|SELECT count(*) FROM t"),
           "!RESPONSE_TOO_LARGE|!RESPONSE_TOO_LARGE|0");
    EXPECT(commit("BEGIN|SELECT zeroblob(6000)|INSERT INTO t VALUES (1, 1)|COMMIT"), "|!RESPONSE_TOO_LARGE|(1)|");
}
END_TEST

static bool stop_at_zero(void *data)
{
    int *left = data;

    return (*left)-- <= 0;
}

/* SQLite checks for an interruption once more after a statement has committed. */
START_TEST(an_interrupted_statement_has_not_happened)
{
    int n_done = 0, n_stopped = 0, left;
    char count[16];

    fx.caller.data = &left;
    fx.caller.should_stop = stop_at_zero;
    for (int i = 0; i < 600; i++) {
        left = 1;
        if (strcmp(commit("INSERT INTO large(v) VALUES (1)"), "(1)") == 0)
            n_done++;
        else
            n_stopped += fx.status == HF_ENGINE_STOPPED;
    }
    left = 3;
    EXPECT(query(NUMBERS(-1) "SELECT count(*) FROM n|SELECT 1"), "!SQLITE_INTERRUPT|!SQLITE_INTERRUPT");
    ck_assert_int_eq(fx.status, HF_ENGINE_STOPPED);
    fx.caller.should_stop = NULL;
    ck_assert_int_eq(n_done + n_stopped, 600);
    snprintf(count, sizeof count, "%d", n_done);
    EXPECT(query("SELECT count(*) FROM large"), count);
}
END_TEST

START_TEST(a_failed_read_of_the_source_is_reported)
{
    commit("INSERT INTO t VALUES (1, 1)");
    fx.read_error = HF_E_LIMIT;
    EXPECT(query("SELECT v FROM t"), "!SQLITE_ABORT");
    EXPECT_MESSAGE(hf_pages_strerror(HF_E_LIMIT));
    fx.read_error = HF_E_IO;
    lose();
    EXPECT(commit("DELETE FROM t"), "!SQLITE_IOERR");
    fx.read_error = 0;
    EXPECT(query("SELECT v FROM t"), "1");
    EXPECT(commit("DELETE FROM t"), "(1)");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("engine");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("engine");
    int failed;

    tcase_add_checked_fixture(c, set_up, fixture_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, values_keep_their_types);
    tcase_add_test(c, arguments_must_match_the_parameters);
    tcase_add_test(c, a_step_is_one_statement_or_a_sequence);
    tcase_add_test(c, the_modules_work);
    tcase_add_test(c, readers_use_new_statistics);
    tcase_add_test(c, analyze_keeps_the_terms_that_its_transaction_has_indexed);
    tcase_add_test(c, the_first_transaction_may_roll_back);
    tcase_add_test(c, a_stream_inherits_nothing_from_another);
    tcase_add_test(c, a_rollback_spares_earlier_statements);
    tcase_add_test(c, the_result_code_does_not_decide_what_has_committed);
    tcase_add_test(c, a_stream_that_was_rolled_back_refuses_statements);
    tcase_add_test(c, a_reader_does_not_write);
    tcase_add_test(c, a_dropped_overlay_leaves_no_trace);
    tcase_add_loop_test(c, both_branches_start_from_the_mark, 0, 2);
    tcase_add_test(c, a_new_epoch_replaces_the_connection);
    tcase_add_test(c, a_large_transaction_needs_little_memory);
    tcase_add_test(c, an_engine_keeps_no_buffer_of_a_large_change);
    tcase_add_test(c, dropping_a_table_does_not_rewrite_it);
    tcase_add_test(c, a_transaction_over_a_limit_leaves_nothing);
    tcase_add_test(c, a_delete_may_use_half_of_a_small_disk);
    tcase_add_test(c, a_result_over_the_limit_undoes_its_statement);
    tcase_add_test(c, an_interrupted_statement_has_not_happened);
    tcase_add_test(c, a_failed_read_of_the_source_is_reported);
    suite_add_tcase(suite, c);
    add_alter_tests(suite);
    add_budget_tests(suite);
    add_command_tests(suite);
    add_interrupt_tests(suite);
    add_large_tests(suite);
    add_patch_tests(suite);
    add_random_tests(suite);
    add_reads_tests(suite);
    add_temp_tests(suite);
    add_vacuum_tests(suite);
    add_word_tests(suite);
    add_malformed_tests(suite);
    add_preemption_tests(suite);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
