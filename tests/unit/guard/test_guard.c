/* test_guard.c: what users' SQL may and may not do, on a database in memory. */
#include "base/mem.h"
#include "base/util.h"
#include "engine/guard.h"
#include "engine/schema.h"
#include "pipeline/ddl.h"
#include "pipeline/summary.h"

#include <check.h>

#define CACHED_MAX 128u
#define COUNT(a)   (sizeof(a) / sizeof((a)[0]))

static sqlite3 *db;
static struct hf_guard *guard;
static struct hf_sql_limits limits;
static struct hf_sql_rights rights;
static sqlite3_stmt *cached[CACHED_MAX];
static unsigned n_cached;
static struct hf_buf output;

/* The user is a list such as " r:a w:a s:b ". */
static bool allows(const struct hf_sql_rights *r, const char *table, enum hf_sql_access access)
{
    char word[100];

    sqlite3_snprintf(sizeof word, word, " %c:%s ", "rws"[access], table);
    return strcasestr(r->user, word) != NULL;
}

static void become(const char *user)
{
    static char text[200];
    static uint64_t last_id;

    sqlite3_snprintf(sizeof text, text, " %s ", user);
    rights = user != NULL ? (struct hf_sql_rights){.allows = allows, .user = text, .id = ++last_id}
                          : (struct hf_sql_rights){0};
}

/* Caches statements as the engine does. */
static int compile(const char *sql, sqlite3_stmt **stmt)
{
    for (unsigned i = 0; i < n_cached; i++) {
        *stmt = cached[i];
        if (strcmp(sqlite3_sql(*stmt), sql) == 0)
            return SQLITE_OK;
    }
    return sqlite3_prepare_v2(db, sql, -1, stmt, NULL);
}

static void keep(sqlite3_stmt *stmt)
{
    sqlite3_reset(stmt);
    for (unsigned i = 0; i < n_cached; i++)
        if (cached[i] == stmt)
            return;
    if (stmt != NULL && n_cached < CACHED_MAX && strncmp(sqlite3_sql(stmt), "PRAGMA", 6) != 0 &&
        strncmp(sqlite3_sql(stmt), "ANALYZE", 7) != 0)
        cached[n_cached++] = stmt;
    else
        sqlite3_finalize(stmt);
}

/* Returns the first column of the rows, or the error. */
static const char *run(const char *sql)
{
    const char *message;
    sqlite3_stmt *stmt;
    int rc;

    output.len = 0;
    hf_guard_begin(guard, &rights, &limits);
    rc = compile(sql, &stmt);
    if (rc == SQLITE_OK)
        rc = hf_guard_check(guard, stmt);
    while ((rc == SQLITE_OK || rc == SQLITE_ROW) && (rc = sqlite3_step(stmt)) == SQLITE_ROW)
        hf_buf_printf(&output, "%s%s", output.len != 0 ? " " : "", sqlite3_column_text(stmt, 0));
    if (rc != SQLITE_DONE) {
        output.len = 0;
        hf_buf_printf(&output, "error: %s", sqlite3_errmsg(db));
    }
    keep(stmt);
    rc = hf_guard_end(guard, rc, &message);
    if (message != NULL) {
        output.len = 0;
        hf_buf_printf(&output, "%s: %s", rc == SQLITE_AUTH ? "refused" : "limit", message);
    }
    hf_buf_put_u8(&output, 0);
    return (const char *)output.data;
}

static void expect(const char *sql, const char *expected)
{
    const char *actual = run(sql);

    ck_assert_msg(strcmp(actual, expected) == 0, "%.200s: \"%s\" instead of \"%s\"", sql, actual, expected);
}

static void expect_part(const char *sql, const char *part)
{
    const char *actual = run(sql);

    ck_assert_msg(strstr(actual, part) != NULL, "%.200s: \"%s\" lacks \"%s\"", sql, actual, part);
}

static void set_up(void)
{
    ck_assert_int_eq(sqlite3_open(":memory:", &db), SQLITE_OK);
    guard = hf_guard_open(db);
    limits = HF_SQL_LIMITS_DEFAULT;
    become(NULL);
    expect("CREATE TABLE mine (id INTEGER PRIMARY KEY, v)", "");
    expect("CREATE TABLE secret (id INTEGER PRIMARY KEY, v)", "");
    expect("INSERT INTO secret VALUES (7, 'hidden')", "");
}

static void tear_down(void)
{
    while (n_cached != 0)
        sqlite3_finalize(cached[--n_cached]);
    hf_guard_close(guard);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
    hf_buf_free(&output);
}

START_TEST(nothing_outside_the_database_is_reachable)
{
    static const char *const cases[][2] = {
        {"ATTACH ':memory:' AS other", "refused: ATTACH"},
        {"VACUUM", "refused: ATTACH"},
        {"VACUUM INTO ':memory:'", "refused: ATTACH"},
        {"SELECT load_extension('')", "refused: the function load_extension"},
        {"SELECT fts3_tokenizer('simple')", " fts3_tokenizer"},
        {"SELECT * FROM sqlite_stmt", "no such table"},
        {"SELECT * FROM dbstat", "no such table"},
        {"CREATE VIRTUAL TABLE f USING fts4(a)", "no such module"},
        {"CREATE TEMP TABLE t (a)", "refused: temporary"},
        {"CREATE TABLE temp.t (a)", "refused: temporary"},
        {"CREATE VIRTUAL TABLE temp.t USING fts5(a)", "refused: temporary"},
        {"CREATE TEMP TRIGGER t AFTER INSERT ON mine BEGIN SELECT 1; END", "refused: temporary"},
        {"CREATE TRIGGER temp.t AFTER INSERT ON mine BEGIN SELECT 1; END", "refused: temporary"},
        {"PRAGMA writable_schema = ON", "refused: PRAGMA writable_schema cannot be set"},
        {"PRAGMA schema_version = 0", "refused: PRAGMA schema_version cannot be set"},
        {"PRAGMA Hard_Heap_Limit = 1", "refused: PRAGMA Hard_Heap_Limit is not supported"},
        {"SELECT * FROM pragma_secure_delete", "refused: PRAGMA secure_delete"},
        {"UPDATE sqlite_master SET sql = ''", "may not be modified"},
        {"CREATE TABLE HF_commands (words)", "refused: the name hf_commands"},
        {"CREATE VIEW hf_commands AS SELECT 1", "refused: the name hf_commands"},
        {"CREATE INDEX hf_commands ON mine (v)", "refused: the name hf_commands"},
        {"; ALTER TABLE main.mine /* */ RENAME TO [hf_commands]", "refused: the name hf_commands"},
    };

    for (size_t i = 0; i < 2 * COUNT(cases); i++) /* the second time from the cache */
        expect_part(cases[i / 2][0], cases[i / 2][1]);
}
END_TEST

START_TEST(tools_can_inspect_the_schema)
{
    become("");
    expect("SELECT m.name || '.' || p.name FROM sqlite_master m, pragma_table_info(m.name) p WHERE p.pk ORDER BY 1",
           "mine.id secret.id");
    expect("PRAGMA table_xinfo(mine)", "0 1");
    expect("SELECT count(*) FROM pragma_index_list('mine'), pragma_foreign_key_list('mine')", "0");
    expect("WITH c(x) AS (VALUES (1), (2)) SELECT count(*) FROM c, json_each('[1,2]')", "4");
    expect("PRAGMA journal_mode = OFF", "");
    expect("PRAGMA journal_mode = WAL", "memory");
    expect("PRAGMA writable_schema = OFF", "");
    expect("PRAGMA encoding = 'UTF-8'", "");
    expect("PRAGMA user_version", "0");
    expect_part("PRAGMA user_version = 3", "refused: no permission");
}
END_TEST

START_TEST(every_way_to_read_a_table_needs_the_permission)
{
    static const char *const reads[] = {
        "SELECT v FROM Secret",
        "SELECT count(*) FROM secret",
        "SELECT 1 FROM mine NATURAL JOIN secret",
        "SELECT 1 FROM (SELECT 7 AS id) JOIN secret USING (id)",
        "INSERT INTO mine SELECT * FROM secret",
        "SELECT 7 IN (SELECT id FROM secret)",
        "SELECT * FROM window",
        "UPDATE secret SET v = v RETURNING v",
        "PRAGMA integrity_check",
        "SELECT * FROM pragma_quick_check('secret')",
        "SELECT * FROM pragma_integrity_check",
        "PRAGMA foreign_key_check(mine)",
        "SELECT count(*) FROM pragma_foreign_key_check",
        "SELECT count(*) FROM pragma_foreign_key_check('MINE', 'main')",
        "SELECT count(*) FROM sqlite_master m, pragma_foreign_key_check(m.name) WHERE m.name = 'mine'",
        "SELECT v FROM search WHERE search MATCH 'hidden'",
        "DELETE FROM mine",
    };

    expect("ALTER TABLE mine ADD COLUMN other REFERENCES Secret", "");
    expect("ALTER TABLE secret ADD COLUMN other", "");
    expect("CREATE VIEW window AS SELECT v FROM secret", "");
    expect("CREATE VIRTUAL TABLE search USING fts5(v, content=secret)", "");
    expect("INSERT INTO search(search) VALUES ('rebuild')", "");
    expect("CREATE TRIGGER spy AFTER DELETE ON mine BEGIN SELECT v FROM secret; END", "");
    for (size_t i = 0; i < COUNT(reads); i++) {
        become("r:mine w:mine r:window r:search w:secret");
        expect(reads[i], "refused: no permission to read \"secret\"");
        become("r:mine w:mine r:window r:search w:secret r:secret");
        ck_assert_ptr_null(strchr(run(reads[i]), ':'));
        become("r:mine w:mine r:window r:search w:secret");
        expect(reads[i], "refused: no permission to read \"secret\"");
        expect(reads[i], "refused: no permission to read \"secret\"");
    }
}
END_TEST

/* None of them, with any argument, has a result that depends on the rows of a hidden table. */
START_TEST(pragma_functions_reveal_no_hidden_row)
{
    static const char *const arguments[] = {"", "('mine')", "('secret')", "('child')", "('by_value')", "(5)"};
    struct hf_buf before = {0}, all = {0};
    sqlite3_stmt *names;
    char sql[200];

    expect("CREATE UNIQUE INDEX by_value ON secret (v)", "");
    expect("CREATE TABLE child (v REFERENCES secret (v))", "");
    expect("INSERT INTO child VALUES ('hidden')", "");
    become("r:mine r:child");
    ck_assert_int_eq(sqlite3_prepare_v2(db, "PRAGMA pragma_list", -1, &names, NULL), SQLITE_OK);
    while (sqlite3_step(names) == SQLITE_ROW)
        hf_buf_put(&all, sqlite3_column_text(names, 0), (size_t)sqlite3_column_bytes(names, 0) + 1);
    sqlite3_finalize(names);
    for (const char *name = (char *)all.data; name < (char *)all.data + all.len; name += strlen(name) + 1) {
        for (size_t i = 0; i < COUNT(arguments); i++) {
            sqlite3_snprintf(sizeof sql, sql, "SELECT count(*) FROM pragma_%s%s", name, arguments[i]);
            ck_assert_int_eq(sqlite3_exec(db, "UPDATE secret SET v = 'hidden'", NULL, NULL, NULL), SQLITE_OK);
            before.len = 0;
            hf_buf_printf(&before, "%s%c", run(sql), 0);
            ck_assert_int_eq(sqlite3_exec(db, "UPDATE secret SET v = 'other'", NULL, NULL, NULL), SQLITE_OK);
            expect(sql, (const char *)before.data);
        }
    }
    expect("SELECT count(*) FROM pragma_foreign_key_check('mine'), pragma_quick_check('child')", "0");
    hf_buf_free(&before);
    hf_buf_free(&all);
}
END_TEST

START_TEST(only_analyze_changes_the_statistics)
{
    expect("ANALYZE", "");
    become("r:mine w:mine s:mine");
    expect("INSERT INTO mine VALUES (1, 1)", "");
    expect("ANALYZE mine", "");
    expect("DELETE FROM sqlite_stat1", "refused: no permission to write to \"sqlite_stat1\"");
    expect("DELETE FROM sqlite_stat1", "refused: no permission to write to \"sqlite_stat1\"");
    expect("ANALYZE", "refused: no permission to change the schema of \"secret\"");
    become("r:mine");
    expect_part("ANALYZE sqlite_master", "refused: no permission to change the schema");
    expect("SELECT tbl FROM sqlite_stat1 ORDER BY 1", "mine secret");
}
END_TEST

START_TEST(the_name_of_an_index_hides_nothing)
{
    expect("CREATE INDEX json_each ON secret (v)", "");
    become("");
    expect("SELECT value FROM json_each('[1]')", "1");
}
END_TEST

START_TEST(a_revocation_applies_within_a_transaction)
{
    become("w:mine");
    expect("BEGIN", "");
    expect("INSERT INTO mine (v) VALUES (1)", "");
    become("r:mine");
    expect("INSERT INTO mine (v) VALUES (1)", "refused: no permission to write to \"mine\"");
    expect("SELECT count(*) FROM mine", "1");
}
END_TEST

START_TEST(a_schema_that_was_rolled_back_grants_nothing)
{
    expect("BEGIN", "");
    expect("CREATE TABLE first (v)", "");
    become("r:first");
    expect("SELECT * FROM first", "");
    expect("ROLLBACK", "");
    /* Another connection commits a schema with the same version. */
    ck_assert_int_eq(sqlite3_exec(db, "CREATE TABLE second AS SELECT 1", NULL, NULL, NULL), SQLITE_OK);
    expect("SELECT * FROM second", "refused: no permission to read \"second\"");
}
END_TEST

START_TEST(the_schema_has_a_permission_of_its_own)
{
    static const char *const changes[] = {
        "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE CHECK (v > 0))",
        "CREATE INDEX i ON t (v, id)",
        "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END",
        "ALTER TABLE t ADD COLUMN w DEFAULT 1 CHECK (w > 0)",
        "ALTER TABLE t RENAME COLUMN w TO x",
        "ANALYZE t",
        "ANALYZE t",
        "ANALYZE i",
        "REINDEX i",
        "DROP INDEX i",
        "DROP TRIGGER g",
        "DROP TABLE t",
        "CREATE VIRTUAL TABLE t USING fts5(v)",
        "DROP TABLE t",
        "CREATE VIRTUAL TABLE t USING rtree(id, low, high)",
        "DROP TABLE t",
        "CREATE VIEW t AS SELECT 1",
        "DROP VIEW t",
    };

    for (size_t i = 0; i < COUNT(changes); i++) {
        become("r:t w:t");
        expect(changes[i], "refused: no permission to change the schema of \"t\"");
        become("r:t w:t s:t");
        expect(changes[i], "");
    }
    become("r:mine w:mine s:mine");
    expect("ALTER TABLE mine RENAME TO \"a\"\"b\"", "refused: no permission to change the schema of \"a\"b\"");
}
END_TEST

START_TEST(shadow_tables_follow_their_virtual_table)
{
    expect("CREATE VIRTUAL TABLE docs USING fts5(body)", "");
    expect("CREATE VIRTUAL TABLE boxes USING rtree(id, low, high)", "");
    expect("CREATE TABLE mine_data (v)", "");
    become("w:docs w:boxes");
    expect("INSERT INTO docs VALUES ('some words')", "");
    expect("INSERT INTO boxes VALUES (1, 2, 3)", "");
    expect("SELECT c0 FROM docs_content", "refused: no permission to read \"docs\"");
    expect("SELECT 1 FROM (SELECT 1 AS id) JOIN boxes USING (id)", "refused: no permission to read \"boxes\"");
    become("r:docs r:boxes r:mine");
    expect("SELECT body FROM docs('words')", "some words");
    expect("SELECT id FROM boxes WHERE low < 5", "1");
    expect("DELETE FROM docs", "refused: no permission to write to \"docs\"");
    expect_part("DELETE FROM docs_data", "may not be modified");
    expect("SELECT * FROM mine_data", "refused: no permission to read \"mine_data\"");
    become("r:mine");
    expect("SELECT 1 FROM (SELECT 'some words' AS body) NATURAL JOIN docs", "refused: no permission to read \"docs\"");
}
END_TEST

START_TEST(external_content_reveals_no_hidden_table)
{
    expect("CREATE VIEW joined AS SELECT 1 AS id, v FROM (SELECT 'hidden' AS v) NATURAL JOIN secret", "");
    expect("CREATE VIRTUAL TABLE of_view USING fts5(v, content=joined, content_rowid=id)", "");
    expect("CREATE VIRTUAL TABLE of_table USING fts5(v, content=mine, content_rowid=id)", "");
    expect("CREATE VIEW plain AS SELECT v FROM mine", "");
    expect("INSERT INTO mine VALUES (1, 'open')", "");
    expect("SELECT v FROM of_view", "hidden");
    expect("SELECT v FROM plain", "open");
    become("r:joined r:of_view w:of_view r:of_table r:mine r:plain");
    expect_part("SELECT v FROM of_view", "refused: a full-text table can read the view \"joined\" only");
    expect_part("INSERT INTO of_view(of_view) VALUES ('rebuild')", "refused: a full-text table");
    expect("SELECT v FROM of_table", "open");
    expect("SELECT v FROM plain", "open"); /* its first step compiles it again */
    become("r:joined r:of_view r:of_table r:mine r:secret");
    expect("SELECT v FROM of_view", "hidden");

    become(NULL);
    expect("CREATE VIRTUAL TABLE docs USING fts5(body)", "");
    expect("INSERT INTO docs VALUES ('some words')", "");
    become("w:docs r:own w:own s:own");
    expect("CREATE VIRTUAL TABLE own USING fts5(c0, content=docs_content, content_rowid=id)", "");
    expect("SELECT c0 FROM own", "refused: no permission to read \"docs\"");
}
END_TEST

START_TEST(sizes_and_memory_are_limited)
{
    struct hf_guard_memory *memory;
    const char *message;
    void *block;

    expect("SELECT length(zeroblob(64 << 20))", "67108864");
    expect_part("SELECT zeroblob(66 << 20)", "too big");
    expect_part("SELECT 'a' LIKE hex(zeroblob(501))", "pattern too complex");
    expect_part("SELECT trim('a', hex(zeroblob(501)))", "too many characters");
    expect_part("SELECT replace(hex(zeroblob(9000)), '0', hex(zeroblob(9000)))", "too big");
    limits.memory_bytes = 1 << 20;
    expect("INSERT INTO mine (v) VALUES (1), (hex(zeroblob(2000000)))",
           "limit: the statement needs more than 1048576 bytes (sql-memory)");
    expect("SELECT count(*) FROM mine", "0");
    expect("WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 100) "
           "SELECT sum(length(randomblob(100000 + x))) FROM c",
           "10005050");

    /* The store's connections run on the same thread. */
    hf_guard_begin(guard, &rights, &limits);
    ck_assert_ptr_null(sqlite3_malloc(8 << 20));
    memory = hf_guard_suspend();
    block = sqlite3_malloc(8 << 20);
    ck_assert_ptr_nonnull(block);
    sqlite3_free(block);
    hf_guard_resume(memory);
    ck_assert_int_eq(hf_guard_end(guard, SQLITE_OK, &message), SQLITE_OK);
}
END_TEST

START_TEST(deep_nesting_does_not_overflow_the_stack)
{
    struct hf_buf sql = {0};

    hf_buf_printf(&sql, "WITH c0 AS (SELECT 1 AS x)");
    for (int i = 1; i <= 4000; i++)
        hf_buf_printf(&sql, ", c%d AS (SELECT x FROM c%d)", i, i - 1);
    hf_buf_printf(&sql, " SELECT x FROM c4000%c", 0);
    expect_part((const char *)sql.data, "nested too deep");
    sql.len = 0;
    hf_buf_printf(&sql, "SELECT 1");
    for (int i = 1; i < 990; i++)
        hf_buf_printf(&sql, " + 1");
    hf_buf_put_u8(&sql, 0);
    expect((const char *)sql.data, "990");
    hf_buf_free(&sql);
}
END_TEST

START_TEST(replaced_functions_agree_with_sqlite)
{
    static const char query[] =
        "WITH v(x) AS (VALUES (NULL), (''), (x''), ('a'), ('aab'), ('ba'), ('\xc3\xa4"
        "a\xc3\xa4'), ('\xc3\xa4'), (x'a4'), "
        "(x'61c3a4'), (x'610062'), (x'00'), (121), (1), (1.5)) "
        "SELECT group_concat(quote(a.x) || quote(b.x) || quote(instr(a.x, b.x)) || quote(trim(a.x, b.x)) || "
        "hex(ltrim(a.x, b.x)) || '-' || hex(rtrim(a.x, b.x)) || quote(replace(a.x, b.x, c.x)) || "
        "hex(replace(a.x, b.x, c.x)), char(10)) FROM v a, v b, v c WHERE b.x <> '' OR typeof(a.x) = 'text'";
    sqlite3_stmt *stmt;
    sqlite3 *plain;
    const char *ours = run(query), *theirs;
    size_t at = 0;

    ck_assert_int_eq(sqlite3_open(":memory:", &plain), SQLITE_OK);
    ck_assert_int_eq(sqlite3_prepare_v2(plain, query, -1, &stmt, NULL), SQLITE_OK);
    ck_assert_int_eq(sqlite3_step(stmt), SQLITE_ROW);
    theirs = (const char *)sqlite3_column_text(stmt, 0);
    while (ours[at] != '\0' && ours[at] == theirs[at])
        at++;
    ck_assert_msg(ours[at] == theirs[at], "%.90s\ninstead of\n%.90s", ours + (at > 50 ? at - 50 : 0),
                  theirs + (at > 50 ? at - 50 : 0));
    sqlite3_finalize(stmt);
    sqlite3_close(plain);
    /* The originals would need minutes. */
    expect("SELECT instr(hex(zeroblob(1000000)), hex(zeroblob(500000)) || 'x') + "
           "length(replace(hex(zeroblob(1000000)), hex(zeroblob(500000)) || 'x', ''))",
           "2000000");
}
END_TEST

START_TEST(a_schema_is_readable_only_if_all_of_it_parses)
{
    struct hf_buf schemas = {0}, error = {0};
    struct hf_summary summary = {0};
    uint8_t *word;

    expect("CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE, b UNIQUE, c AS (a + 1)) ", "");
    expect("CREATE TABLE w (a PRIMARY KEY, b UNIQUE) WITHOUT ROWID", "");
    expect("CREATE INDEX i ON t (a) WHERE b > 0", "");
    expect("CREATE INDEX j ON t (lower(b))", "");
    expect("CREATE VIRTUAL TABLE f USING fts5(a)", "");
    expect("CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT a FROM w ORDER BY a; END", "");
    expect("ANALYZE", "");
    hf_summary_add(&summary, hf_slice_str("DROP TABLE t"));
    ck_assert_int_eq(hf_schema_append(db, hf_buf_slice(&summary.bytes), &schemas), SQLITE_OK);
    ck_assert_uint_eq(schemas.len, 0);
    hf_summary_add(&summary, hf_slice_str("CREATE INDEX \"I\" ON t (a)"));
    hf_summary_add(&summary, hf_slice_str("ALTER TABLE v RENAME TO w"));
    hf_summary_add(&summary, hf_slice_str("CREATE VIRTUAL TABLE f USING fts5(a)"));
    hf_summary_add(&summary, hf_slice_str("CREATE TRIGGER IF NOT EXISTS main.g"));
    ck_assert_int_eq(hf_schema_append(db, hf_buf_slice(&summary.bytes), &schemas), SQLITE_OK);
    ck_assert_int_eq(hf_schema_append(db, hf_buf_slice(&summary.bytes), &schemas), SQLITE_OK);
    hf_summary_free(&summary);
    ck_assert(memmem(schemas.data, schemas.len, "b > 0", 5) && memmem(schemas.data, schemas.len, "ROWID", 5));
    ck_assert_ptr_null(memmem(schemas.data, schemas.len, "lower", 5));
    ck_assert_msg(hf_schema_is_readable(hf_buf_slice(&schemas), &error), "%.*s", (int)error.len, error.data);
    word = memmem(schemas.data + schemas.len / 2, schemas.len / 2, "ORDER", 5);
    word[0] = 'A';
    ck_assert(!hf_schema_is_readable(hf_buf_slice(&schemas), &error));
    ck_assert_ptr_nonnull(memmem(error.data, error.len, "(g) - near \"BY\": syntax error", 29));
    hf_buf_free(&schemas);
    hf_buf_free(&error);
}
END_TEST

START_TEST(changes_of_the_schema_are_found_in_a_script)
{
    static const char script[] =
        "\xef\xbb\xbf-- drop table a;\r\nCreate Unique Index if not exists main.`i``` on t(a); ;"
        "INSERT INTO t VALUES ('; DROP TABLE b; '''); /* ; DROP TABLE c */ ALTER TABLE\"t\"RENAME TO[u];"
        "CREATE TRIGGER g AFTER INSERT ON u BEGIN DELETE FROM t; END; drop view if exists v; create table";

    for (size_t len = 0; len < sizeof script; len++) { /* every prefix, for the sanitizers */
        char *copy = hf_memdup(script, len);
        struct hf_ddl ddl;

        output.len = 0;
        for (struct hf_slice sql = hf_slice(copy, len); sql.len != 0; sql = hf_ddl_skip(sql)) {
            if (!hf_ddl_parse(sql, &ddl))
                continue;
            hf_buf_printf(&output, "/%s %s ", ddl.verb, ddl.kind);
            hf_ddl_unquote(ddl.name, &output);
            hf_ddl_unquote(ddl.new_name, &output);
        }
        hf_free(copy);
    }
    hf_buf_put_u8(&output, 0);
    ck_assert_str_eq((const char *)output.data, "/create index i`/alter table tu/create trigger g/drop view v");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("guard");
    TCase *c = tcase_create("guard");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_set_timeout(c, 60);
    tcase_add_test(c, nothing_outside_the_database_is_reachable);
    tcase_add_test(c, tools_can_inspect_the_schema);
    tcase_add_test(c, every_way_to_read_a_table_needs_the_permission);
    tcase_add_test(c, pragma_functions_reveal_no_hidden_row);
    tcase_add_test(c, only_analyze_changes_the_statistics);
    tcase_add_test(c, the_name_of_an_index_hides_nothing);
    tcase_add_test(c, a_revocation_applies_within_a_transaction);
    tcase_add_test(c, a_schema_that_was_rolled_back_grants_nothing);
    tcase_add_test(c, the_schema_has_a_permission_of_its_own);
    tcase_add_test(c, shadow_tables_follow_their_virtual_table);
    tcase_add_test(c, external_content_reveals_no_hidden_table);
    tcase_add_test(c, sizes_and_memory_are_limited);
    tcase_add_test(c, deep_nesting_does_not_overflow_the_stack);
    tcase_add_test(c, replaced_functions_agree_with_sqlite);
    tcase_add_test(c, a_schema_is_readable_only_if_all_of_it_parses);
    tcase_add_test(c, changes_of_the_schema_are_found_in_a_script);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
