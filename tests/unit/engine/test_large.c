/* test_large.c: transactions whose changes exceed sql-transaction-bytes. HOLDFAST_SEEDS=N runs more seeds. */
#include "fixture.h"

#include "base/util.h"
#include "sim/disk.h"

#include <stdio.h>
#include <stdlib.h>

#define LIMIT_BYTES 65536u

/* The index takes the pages that DROP TABLE has just freed. */
#define COPY                                                                                                           \
    "CREATE TABLE copy(id INTEGER PRIMARY KEY, k, v); INSERT INTO copy SELECT * FROM t; DROP TABLE t;"                 \
    "ALTER TABLE copy RENAME TO t; CREATE INDEX by_k ON t(k);"
#define CONTENT "SELECT count(*), sum(length(v)), sum(unicode(v) * id) FROM t WHERE k > ''"

static char content[64];

static void set_up(void)
{
    fixture_set_up();
    commit("CREATE TABLE t(id INTEGER PRIMARY KEY, k, v)|CREATE INDEX by_k ON t(k)");
    EXPECT(commit(NUMBERS(500) "INSERT INTO t SELECT i, printf('%d%.400c', i * 7919 % 1009, 'K'), "
                               "printf('%d%.*c', i, i * 10, 'V') FROM n"),
           "(500)");
    snprintf(content, sizeof content, "%s", query(CONTENT));
    fx.caller.limits.transaction_bytes = LIMIT_BYTES;
}

static void commit_within_limit(void)
{
    ck_assert_uint_le(propose()->pages.diffs.len, LIMIT_BYTES);
    apply(fx.n_proposals);
}

START_TEST(a_table_can_be_copied_again_and_again)
{
    uint32_t n_pages = fx.state.n_pages;

    fx.caller.pages_max = 2 * n_pages + 10;
    for (int round = 0; round < 4; round++) {
        if (_i == 0) {
            EXPECT(run("+BEGIN;" COPY "COMMIT"), "");
        } else if (_i == 1) {
            EXPECT(run("+" COPY), "");
        } else {
            EXPECT(commit("BEGIN|+" COPY), "|");
            EXPECT(run("COMMIT"), "");
        }
        commit_within_limit();
        EXPECT(query(CONTENT), content);
        EXPECT(run(CONTENT), content);
        sqlite3_close(open_export());
    }
}
END_TEST

START_TEST(an_abandoned_copy_changes_only_free_pages)
{
    EXPECT(commit("+BEGIN;" COPY "COMMIT"), "");
    EXPECT(run("+BEGIN;" COPY "DELETE FROM t WHERE id = 1; COMMIT"), "");
    ck_assert_uint_gt(propose()->n_reused, HF_ENGINE_AHEAD_PAGES);
    apply_reused(_i == 0 ? 1 : SIZE_MAX);
    lose();
    EXPECT(query(CONTENT), content);
    sqlite3_close(open_export());
    EXPECT(commit("+BEGIN;" COPY "COMMIT"), "");
    EXPECT(query(CONTENT), content);
}
END_TEST

START_TEST(changed_pages_need_room_for_a_copy)
{
    static const char update[] = "UPDATE t SET k = lower(k)";

    fx.caller.pages_max = fx.state.n_pages + 10;
    EXPECT(commit(update), "!SQLITE_TOOBIG");
    EXPECT_MESSAGE("no room");
    fx.caller.pages_max = 0;
    fx.caller.is_nested = true;
    EXPECT(commit(update), "!SQLITE_TOOBIG");
    fx.caller.is_nested = false;
    EXPECT(commit("SELECT count(*) FROM t WHERE k = lower(k)"), "0");
    EXPECT(commit(update), "(500)");
    EXPECT(commit("SELECT count(*) FROM t WHERE k = lower(k)"), "500");
    sqlite3_close(open_export());
}
END_TEST

START_TEST(small_changes_of_many_pages_are_moved_unless_they_only_delete)
{
    const struct hf_engine_change *change;

    EXPECT(commit("CREATE TABLE u AS " NUMBERS(400) "SELECT 2 AS a, zeroblob(1500) FROM n"), "");
    EXPECT(run("UPDATE u SET a = 3"), "(400)");
    change = propose();
    ck_assert_uint_ge(change->n_ahead + change->n_reused, 200);
    apply(1);
    EXPECT(run("DELETE FROM u WHERE rowid % 2 = 0"), "(200)");
    change = propose();
    ck_assert_uint_eq(change->n_ahead + change->n_reused, 0);
    apply(1);
    EXPECT(query("SELECT sum(a) FROM u"), "600");
    sqlite3_close(open_export());
}
END_TEST

START_TEST(a_change_within_the_limit_needs_no_space_for_moving)
{
    const struct hf_engine_change *change;

    fx.caller.limits.transaction_bytes = 1u << 20;
    EXPECT(commit("CREATE TABLE u AS " NUMBERS(8000) "SELECT 2 AS a, zeroblob(1500) FROM n"), "");
    if (_i == 0)
        fx.caller.limits.temporary_bytes = 32u << 20; /* the journal and the changed pages need 28 MiB */
    else
        hf_sim_disk_limit(fx.disk, hf_sim_disk_used(fx.disk) + (400u << 20));
    EXPECT(run("UPDATE u SET a = 3"), "(8000)");
    change = propose();
    ck_assert_uint_eq(change->n_ahead + change->n_reused, 0);
    apply(1);
    EXPECT(query("SELECT sum(a) FROM u"), "24000");
}
END_TEST

/* ---- random changes ---------------------------------------------------------------------------------- */

static struct hf_prng prng;

static unsigned below(unsigned n)
{
    return (unsigned)hf_prng_below(&prng, n);
}

static void add_statement(struct hf_buf *sql)
{
    unsigned t = below(3), length = 1 + below(below(3) == 0 ? 9000 : 900), letter = 'a' + below(26), kind = below(9);

    if (kind < 2)
        hf_buf_printf(sql, NUMBERS(150) "REPLACE INTO t%u SELECT i * %u, printf('%%d%%.%uc', i, '%c') FROM n;", t,
                      1 + below(5), length, letter);
    else if (kind == 2)
        hf_buf_printf(sql, "DELETE FROM t%u WHERE id %% %u = 0;", t, 1 + below(4));
    else if (kind == 3)
        hf_buf_printf(sql, "UPDATE t%u SET v = printf('%c%%.%us', v) WHERE id %% %u = 0;", t, letter, length,
                      1 + below(3));
    else if (kind == 4)
        hf_buf_printf(sql, "DROP INDEX IF EXISTS i%u; CREATE INDEX i%u ON t%u(v);", t, t, t);
    else if (kind == 5)
        hf_buf_printf(sql,
                      "CREATE TABLE c(id INTEGER PRIMARY KEY, v) %s; INSERT INTO c SELECT * FROM t%u; DROP TABLE t%u;"
                      "ALTER TABLE c RENAME TO t%u;",
                      below(2) == 0 ? "WITHOUT ROWID" : "", t, t, t);
    else if (kind == 6) /* more than SQLite's cache, so that it truncates the file at the commit */
        hf_buf_printf(sql, "SAVEPOINT s; REPLACE INTO t%u VALUES (0, zeroblob(%u)); ROLLBACK TO s; RELEASE s;", t,
                      below(4) == 0 ? 9000000 : 90000);
    else
        hf_buf_printf(sql, "DELETE FROM f; INSERT INTO f SELECT substr(v, 1, 300) FROM t%u ORDER BY id;", t);
}

static void expect_same_rows(sqlite3 *plain)
{
    static const char sql[] = "SELECT 0, * FROM t0 UNION ALL SELECT 1, * FROM t1 UNION ALL SELECT 2, * FROM t2 "
                              "UNION ALL SELECT 3, rowid, v FROM f ORDER BY 1, 2";
    sqlite3 *exported = open_export();
    sqlite3_stmt *a, *b;
    int rc;

    ck_assert_int_eq(sqlite3_prepare_v2(plain, sql, -1, &a, NULL), SQLITE_OK);
    ck_assert_int_eq(sqlite3_prepare_v2(exported, sql, -1, &b, NULL), SQLITE_OK);
    do {
        rc = sqlite3_step(a);
        ck_assert_int_eq(sqlite3_step(b), rc);
        for (int i = 0; i < 3 && rc == SQLITE_ROW; i++)
            EXPECT((const char *)sqlite3_column_text(b, i), (const char *)sqlite3_column_text(a, i));
    } while (rc == SQLITE_ROW);
    ck_assert_int_eq(rc, SQLITE_DONE);
    sqlite3_finalize(a);
    sqlite3_finalize(b);
    sqlite3_close(exported);
}

START_TEST(large_writes_lost_changes_and_vacuum_keep_the_rows)
{
    static const char schema[] =
        "+CREATE TABLE t0(id INTEGER PRIMARY KEY, v); CREATE TABLE t1(id INTEGER PRIMARY KEY, v);"
        "CREATE TABLE t2(id INTEGER PRIMARY KEY, v) WITHOUT ROWID; CREATE VIRTUAL TABLE f USING fts5(v)";
    struct hf_buf sql = {0};
    sqlite3 *plain;

    hf_prng_seed(&prng, (uint64_t)_i);
    ck_assert_int_eq(sqlite3_open(":memory:", &plain), SQLITE_OK);
    ck_assert_int_eq(sqlite3_exec(plain, schema + 1, NULL, NULL, NULL), SQLITE_OK);
    EXPECT(commit("DROP TABLE t"), "");
    EXPECT(commit(schema), "");
    for (int round = 0; round < 16; round++) {
        bool is_transaction = below(2) == 0, is_lost = fx.n_proposals == 0 && below(5) == 0;

        sql.len = 0;
        hf_buf_printf(&sql, "+%s", is_transaction ? "BEGIN;" : "");
        for (unsigned n = 1 + below(5); n > 0; n--)
            add_statement(&sql);
        hf_buf_printf(&sql, "%s%c", is_transaction ? "COMMIT" : "", '\0');
        ck_assert_msg(*run((char *)sql.data) == '\0', "%s: %s", (char *)sql.data, (char *)fx.message.data);
        ck_assert_uint_le(propose()->pages.diffs.len, LIMIT_BYTES);
        if (is_lost) {
            apply_reused(1 + below(2));
            lose();
        } else {
            ck_assert_int_eq(sqlite3_exec(plain, (char *)sql.data + 1, NULL, NULL, NULL), SQLITE_OK);
        }
        if (below(3) == 0)
            continue; /* the next change is built on the overlay */
        apply(fx.n_proposals);
        if (below(2) == 0) {
            (void)propose_vacuum();
            apply(1);
        }
        expect_same_rows(plain);
    }
    sqlite3_close(plain);
    hf_buf_free(&sql);
}
END_TEST

/* An import can bring such pages. The statement itself reads none of those of `other`. */
START_TEST(a_malformed_tree_or_free_list_is_survived)
{
    struct hf_buf sound = {0};
    uint32_t first = fx.state.n_pages, n_failed = 0;

    hf_prng_seed(&prng, (uint64_t)_i);
    commit(
        "CREATE TABLE other AS " NUMBERS(6) "SELECT zeroblob(3000) FROM n|CREATE TABLE gone AS SELECT zeroblob(9000)|"
                                            "DROP TABLE gone");
    hf_buf_put(&sound, fx.pages.data, fx.pages.len);
    ck_assert_ptr_nonnull(sound.data);
    for (uint32_t number = first + 1; number <= fx.state.n_pages; number++) {
        fx.pages.data[(size_t)(number - 1) * HF_PAGE_BYTES + (_i % 2 == 0 ? 8 : below(12))] = (uint8_t)(1 + below(255));
        lose();
        n_failed += strcmp(run("UPDATE t SET k = lower(k) WHERE id < 200"), "!SQLITE_CORRUPT") == 0;
        memcpy(fx.pages.data, sound.data, sound.len);
    }
    ck_assert(_i % 2 != 0 || n_failed >= 2);
    hf_buf_free(&sound);
}
END_TEST

void add_large_tests(Suite *suite)
{
    const char *text = getenv("HOLDFAST_SEEDS");
    int seeds = text != NULL ? (int)strtol(text, NULL, 10) : 2;
    TCase *c = tcase_create("large");

    tcase_add_checked_fixture(c, set_up, fixture_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_loop_test(c, a_table_can_be_copied_again_and_again, 0, 3);
    tcase_add_loop_test(c, an_abandoned_copy_changes_only_free_pages, 0, 2);
    tcase_add_test(c, changed_pages_need_room_for_a_copy);
    tcase_add_test(c, small_changes_of_many_pages_are_moved_unless_they_only_delete);
    tcase_add_loop_test(c, a_change_within_the_limit_needs_no_space_for_moving, 0, 2);
    tcase_add_loop_test(c, large_writes_lost_changes_and_vacuum_keep_the_rows, 0, seeds);
    tcase_add_loop_test(c, a_malformed_tree_or_free_list_is_survived, 0, seeds);
    suite_add_tcase(suite, c);
}
