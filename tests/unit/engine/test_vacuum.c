/* test_vacuum.c: VACUUM keeps the rows, and leaves no free page and no byte of a deleted row, whatever happens between
 * its steps. HOLDFAST_SEEDS=N runs more seeds. */
#include "fixture.h"

#include "base/util.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define TABLES         6u
#define STEP_BYTES_MAX (530u * HF_PAGE_SIZE)

static struct hf_prng prng;

static unsigned below(unsigned n)
{
    return (unsigned)hf_prng_below(&prng, n);
}

static bool pages_contain(const char *text)
{
    return memmem(fx.pages.data, fx.pages.len, text, strlen(text)) != NULL;
}

static bool step(void)
{
    bool is_finished = propose_vacuum() == HF_ENGINE_FINISHED;

    ck_assert_uint_le(fx.proposals[0].diffs.len, STEP_BYTES_MAX);
    ck_assert_uint_le(fx.state.n_pages - fx.proposals[0].change.pages.after.n_pages, STEP_BYTES_MAX / HF_PAGE_SIZE);
    apply(1);
    return is_finished;
}

static unsigned vacuum(void)
{
    unsigned n = 1;

    while (!step())
        n++;
    EXPECT(query("PRAGMA freelist_count|PRAGMA integrity_check"), "0|ok");
    return n;
}

START_TEST(the_statement_only_asks_for_the_steps)
{
    static const char *const asking[] = {"vacuum", "/**/ VACUUM main;", "+SELECT 1; VACUUM \"main\"; SELECT 'into'"};

    ck_assert_uint_eq(vacuum(), 1);
    ck_assert_uint_eq(fx.state.n_pages, 0);
    for (size_t i = 0; i < sizeof asking / sizeof asking[0]; i++) {
        EXPECT(commit(asking[i]), "");
        ck_assert(hf_engine_wants_vacuum(fx.writer));
    }
    EXPECT(commit("VACUUM INTO 'x'|vacuum [main]into'x'|VACUUM other|?VACUUM|VACUUM temp|BEGIN|VACUUM|COMMIT"),
           "!SQLITE_ERROR|!SQLITE_ERROR|!SQLITE_ERROR||||!SQLITE_ERROR|");
    EXPECT_MESSAGE("within a transaction");
    ck_assert(!hf_engine_wants_vacuum(fx.writer));
    EXPECT(query("VACUUM"), "needs writer");
}
END_TEST

/* With the long name, rootpage is in an overflow page of sqlite_schema. */
START_TEST(tables_move_into_the_pages_of_a_dropped_one)
{
    static const int lengths[] = {1, 1000, 2300, 9000};
    char *sql;

    commit("CREATE TABLE gone AS " NUMBERS(2500) "SELECT printf('%.3900c secret', 'x') FROM n");
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        sql = sqlite3_mprintf("CREATE TABLE %.*c AS SELECT %d AS v", lengths[i], 'a', lengths[i]);
        EXPECT(commit(sql), "");
        sqlite3_free(sql);
    }
    commit("CREATE TABLE t(a UNIQUE)|" NUMBERS(200) "INSERT INTO t SELECT printf('%d%.*c', i, i * 50, 'y') FROM n");
    EXPECT(commit("DROP TABLE gone|SELECT count(*) FROM t"), "|200");
    EXPECT(query("SELECT count(*) FROM t"), "200");
    ck_assert(pages_contain("secret"));
    ck_assert_uint_gt(vacuum(), 4);
    ck_assert(!pages_contain("secret"));
    ck_assert_uint_lt(fx.state.n_pages, 700);
    EXPECT(query("SELECT count(*) FROM t"), "200");
    EXPECT(commit("INSERT INTO t VALUES (1)|SELECT count(*) FROM t"), "(1)|201");
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        sql = sqlite3_mprintf("SELECT v = %d FROM %.*c", lengths[i], lengths[i], 'a');
        EXPECT(query(sql), "1");
        sqlite3_free(sql);
    }
    vacuum();
    ck_assert_int_eq(propose_vacuum(), HF_ENGINE_FINISHED);
    ck_assert_uint_eq(fx.proposals[0].diffs.len, 0);
}
END_TEST

/* ---- random writes between the steps ----------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void on_both(sqlite3 *plain, const char *format, ...)
{
    char sql[600] = "+";
    va_list args;

    va_start(args, format);
    vsnprintf(sql + 1, sizeof sql - 1, format, args);
    va_end(args);
    EXPECT(run(sql), "");
    if (plain != NULL)
        ck_assert_int_eq(sqlite3_exec(plain, sql + 1, NULL, NULL, NULL), SQLITE_OK);
}

/* A value repeats its word, so that each of its pages has it. */
static void write_randomly(sqlite3 *plain, const char *word, unsigned rows_max)
{
    static const unsigned repeats[] = {2, 20, 200, 1500};
    unsigned t = below(TABLES), first = below(3000), n = 1 + below(rows_max), size = repeats[below(4)];

    on_both(plain, "CREATE TABLE IF NOT EXISTS t%u(id INTEGER PRIMARY KEY, v) %s", t, t % 3 ? "" : "WITHOUT ROWID");
    switch (below(10)) {
    case 0:
        on_both(plain, "DELETE FROM t%u WHERE id %% %u = 0 OR id BETWEEN %u AND %u", t, 2 + below(9), first, first + n);
        break;
    case 1:
        on_both(plain, "UPDATE t%u SET v = substr(v, 1, length(v) / 2) WHERE id %% 7 = %u", t, below(7));
        break;
    case 2:
        on_both(plain, "DROP INDEX IF EXISTS i%u; CREATE INDEX i%u ON t%u(substr(v, 1, 1200))", t, t, t);
        break;
    case 3:
        on_both(plain, "BEGIN; DELETE FROM t%u; CREATE TABLE u AS SELECT zeroblob(90000); ROLLBACK", t);
        break;
    default:
        on_both(plain,
                "WITH n(i) AS (SELECT %u UNION ALL SELECT i + %u FROM n LIMIT %u) REPLACE INTO t%u "
                "SELECT i, replace(printf('%%.*c', 1 + i * 7919 %% %u, '.'), '.', printf('%s%%d', i)) FROM n",
                first, 1 + below(3), n, t, size, word);
    }
}

static void expect_same_rows(sqlite3 *plain)
{
    sqlite3 *exported = open_export();

    for (unsigned t = 0; t < TABLES; t++) {
        sqlite3_stmt *want, *got;
        char sql[64];
        int rc;

        snprintf(sql, sizeof sql, "SELECT id || ' ' || v FROM t%u ORDER BY id", t);
        rc = sqlite3_prepare_v2(plain, sql, -1, &want, NULL);
        ck_assert_int_eq(sqlite3_prepare_v2(exported, sql, -1, &got, NULL), rc);
        while (want != NULL && (rc = sqlite3_step(want)) == sqlite3_step(got) && rc == SQLITE_ROW)
            if (strcmp((const char *)sqlite3_column_text(want, 0), (const char *)sqlite3_column_text(got, 0)) != 0)
                ck_abort_msg("table t%u has a wrong row", t);
        ck_assert(want == NULL || (rc == SQLITE_DONE && !sqlite3_stmt_busy(got)));
        sqlite3_finalize(want);
        sqlite3_finalize(got);
    }
    sqlite3_close(exported);
}

START_TEST(other_writes_and_lost_changes_come_between_the_steps)
{
    bool is_finished = false;
    sqlite3 *plain;

    hf_prng_seed(&prng, (uint64_t)_i);
    ck_assert_int_eq(sqlite3_open(":memory:", &plain), SQLITE_OK);
    for (int i = 0; i < 40; i++) {
        if (i == 15)
            on_both(plain, "CREATE TABLE gone AS " NUMBERS(3000) "SELECT printf('%%.3000c secret', 'x') FROM n");
        write_randomly(plain, below(2) ? "secret" : "kept", 300);
    }
    for (unsigned t = 0; t < TABLES; t++)
        on_both(plain,
                "CREATE TABLE IF NOT EXISTS t%u(id INTEGER PRIMARY KEY, v); DELETE FROM t%u WHERE v LIKE 'secret%%'", t,
                t);
    on_both(plain, "DROP TABLE gone");
    commit("SELECT 1");
    for (int n_steps = 0; !is_finished; n_steps++) {
        enum hf_engine_progress progress = propose_vacuum();

        ck_assert_int_lt(n_steps, 300);
        if (below(10) == 0) {
            lose();
            continue;
        }
        apply(1);
        is_finished = progress == HF_ENGINE_FINISHED;
        for (unsigned n = progress == HF_ENGINE_ADVANCED ? below(6) : 0; n > 0; n--) {
            bool is_lost = below(4) == 0;

            write_randomly(is_lost ? NULL : plain, is_lost ? "secret" : "new", 60);
            propose();
            if (is_lost)
                lose();
            else
                apply(1);
        }
    }
    EXPECT(query("PRAGMA freelist_count|PRAGMA integrity_check"), "0|ok");
    ck_assert(!pages_contain("secret"));
    expect_same_rows(plain);
    sqlite3_close(plain);
}
END_TEST

/* An import can bring any bytes. The steps must end, with or without an error. */
START_TEST(a_malformed_database_is_survived)
{
    struct hf_buf sound = {0};
    unsigned n_refused = 0;

    hf_prng_seed(&prng, (uint64_t)_i);
    commit("CREATE TABLE gone AS SELECT zeroblob(30000)|CREATE TABLE t(a UNIQUE)");
    commit(NUMBERS(30) "INSERT INTO t SELECT printf('%d%.*c', i, i * i * i / 3, 'y') FROM n");
    commit("DELETE FROM t WHERE rowid % 3 = 0|DROP TABLE gone");
    hf_buf_put(&sound, fx.pages.data, fx.pages.len);
    ck_assert_ptr_nonnull(sound.data);
    for (int i = 0; i < 500; i++) {
        enum hf_engine_progress progress;
        struct hf_engine_change change;
        int err;

        memcpy(fx.pages.data, sound.data, sound.len);
        for (unsigned n = 1 + below(3); n > 0; n--) {
            size_t page = below(4) ? below(fx.state.n_pages) : 0;
            size_t at = below(3) == 0 ? HF_PAGE_BYTES - 1 - below(200) : below(page == 0 ? 120 : 20);

            fx.pages.data[page * HF_PAGE_BYTES + at] = (uint8_t)below(below(2) ? 256 : fx.state.n_pages);
        }
        fx.epoch++;
        fx.state.sum.half[0]++;
        lose();
        err = hf_engine_vacuum(fx.writer, &change, &progress);
        ck_assert(err == HF_E_INVALID || (err == 0 && progress == HF_ENGINE_FINISHED));
        n_refused += err != 0;
    }
    ck_assert_uint_gt(n_refused, 50);
    hf_buf_free(&sound);
}
END_TEST

void add_vacuum_tests(Suite *suite)
{
    const char *text = getenv("HOLDFAST_SEEDS");
    int seeds = text != NULL ? (int)strtol(text, NULL, 10) : 2;
    TCase *c = tcase_create("vacuum");

    tcase_add_checked_fixture(c, fixture_set_up, fixture_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, the_statement_only_asks_for_the_steps);
    tcase_add_test(c, tables_move_into_the_pages_of_a_dropped_one);
    tcase_add_loop_test(c, other_writes_and_lost_changes_come_between_the_steps, 0, seeds);
    tcase_add_loop_test(c, a_malformed_database_is_survived, 0, seeds);
    suite_add_tcase(suite, c);
}
