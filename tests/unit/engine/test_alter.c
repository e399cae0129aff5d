/* test_alter.c: ALTER TABLE ... ALTER COLUMN. HOLDFAST_SEEDS=N runs more seeds. */
#include "fixture.h"

#include "base/util.h"

#include <stdio.h>
#include <stdlib.h>

#define ALTER  "ALTER TABLE t ALTER COLUMN "
#define SCHEMA "SELECT sql FROM sqlite_master WHERE name = 't'"
#define VALUES "SELECT group_concat(quote(c), ' ') FROM t NOT INDEXED"

static void tear_down(void)
{
    sqlite3_close(open_export());
    fixture_tear_down();
}

static const char *commit_format(const char *format, const char *a, const char *b)
{
    char sql[600];

    sqlite3_snprintf(sizeof sql, sql, format, a, b);
    return commit(sql);
}

START_TEST(only_the_definition_is_replaced)
{
    static const struct {
        const char *before, *change, *after;
    } cases[] = {
        {"(c)", "c TO c", "(c)"},
        {"(a, c text NOT NULL DEFAULT 'x', b)", "\"c\" TO `C`;", "(a, c, b)"},
        {"(a DEFAULT ',c (', /* c, */ [c] DECIMAL(1, 2) -- old, )\n, b)", "c TO c text -- new",
         "(a DEFAULT ',c (', /* c, */ [c] text -- old, )\n, b)"},
        {"(\"c\"\"\", 'C'INT, CHECK (t.c > 0))", "c TO c -- a;\n int /* ' */ DEFAULT ';''' /* b",
         "(\"c\"\"\", 'C' int /* ' */ DEFAULT ';''', CHECK (t.c > 0))"},
        {"(a, \"unique\", UNIQUE (a))", "[unique] TO \"unique\" REFERENCES p(id) ON DELETE CASCADE",
         "(a, \"unique\" REFERENCES p(id) ON DELETE CASCADE, UNIQUE (a))"},
        {"(c integer PRIMARY KEY AUTOINCREMENT)", "c TO c INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL",
         "(c INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL)"},
        {"(a PRIMARY KEY, c UNIQUE) WITHOUT ROWID", "c TO c text UNIQUE",
         "(a PRIMARY KEY, c text UNIQUE) WITHOUT ROWID"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        EXPECT(commit_format("CREATE TABLE t%s|; alter table main.\"T\" alter column %s", cases[i].before,
                             cases[i].change),
               "|");
        EXPECT(query(SCHEMA) + strlen("CREATE TABLE t"), cases[i].after);
        commit("DROP TABLE t");
    }
}
END_TEST

START_TEST(a_refused_change_has_no_effect)
{
    static const struct {
        const char *change, *code, *message;
    } cases[] = {
        {"c TO d", "ERROR", "RENAME COLUMN"},
        {"c TO", "ERROR", "RENAME COLUMN"},
        {"x TO x", "ERROR", "no such column"},
        {"c TO c, d", "ERROR", "exactly one column"},
        {"c TO c) STRICT --", "ERROR", "exactly one column"},
        {"c TO c DEFAULT 'x", "ERROR", "not closed"},
        {"c TO c CHECK (1", "ERROR", "not closed"},
        {"c TO c NOT", "ERROR", "syntax error"},
        {"c TO c COLLATE x", "ERROR", "no such collation"},
        {"c TO c CHECK (x(c))", "ERROR", "no such function"},
        {"c TO c CHECK (sqlite_log(1, c))", "AUTH", "not supported"},
        {"c TO c CHECK (json(printf('{', id)))", "ERROR", "cannot be evaluated"},
        {"c TO c DEFAULT (?)", "ERROR", "not constant"},
        {"id TO id integer", "ERROR", "PRIMARY KEY cannot"},
        {"id TO id int PRIMARY KEY", "ERROR", "PRIMARY KEY or"},
        {"id TO id integer PRIMARY KEY AUTOINCREMENT", "ERROR", "AUTOINCREMENT"},
        {"u TO u text", "ERROR", "UNIQUE cannot"},
        {"c TO c text UNIQUE", "ERROR", "UNIQUE cannot"},
        {"c TO c AS (1)", "ERROR", "generated"},
        {"g TO g", "ERROR", "generated"},
        {"c TO c text NOT NULL ON CONFLICT REPLACE DEFAULT 1", "CONSTRAINT", "contains NULL"},
        {"c TO c text DEFAULT 1 CHECK (id > 1)", "CONSTRAINT", "CHECK constraint failed"},
        {"u TO u text UNIQUE ON CONFLICT REPLACE COLLATE nocase", "CONSTRAINT", "UNIQUE constraint failed"},
        {"c TO c integer", "MISMATCH", "'007'"},
    };
    char expected[100];

    commit("CREATE TABLE t(id integer PRIMARY KEY, c text, u text UNIQUE, g AS (id))|CREATE TABLE log(v)|"
           "INSERT INTO t VALUES (1, NULL, 'a'), (2, '007', 'A')|CREATE VIEW v AS SELECT 1 AS c");
    EXPECT(commit("CREATE VIRTUAL TABLE pragma_quick_check USING fts5(quick_check)"), "");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_pages_sum sum = fx.state.sum;

        snprintf(expected, sizeof expected, "!SQLITE_%s", cases[i].code);
        EXPECT(commit_format(ALTER "%s", cases[i].change, NULL), expected);
        EXPECT_MESSAGE(cases[i].message);
        ck_assert(hf_pages_sum_eq(sum, fx.state.sum));
        snprintf(expected, sizeof expected, "|(1)|!SQLITE_%s|<c><TEXT><u><TEXT>||(1)", cases[i].code);
        EXPECT(commit_format("BEGIN|INSERT INTO log VALUES (1)|" ALTER "%s|?SELECT c, u FROM t|COMMIT|DELETE FROM log",
                             cases[i].change, NULL),
               expected);
        EXPECT(query(SCHEMA), "CREATE TABLE t(id integer PRIMARY KEY, c text, u text UNIQUE, g AS (id))");
    }
    EXPECT(commit("ALTER TABLE v ALTER COLUMN c TO c"), "!SQLITE_ERROR");
    EXPECT_MESSAGE("ordinary tables");
    EXPECT(commit("ALTER TABLE sqlite_master ALTER COLUMN sql TO sql|" ALTER "c TO c text; SELECT 1"),
           "!SQLITE_ERROR|!SQL_MANY_STATEMENTS");
    EXPECT(commit("CREATE TABLE w(c text PRIMARY KEY) WITHOUT ROWID|ALTER TABLE w ALTER COLUMN c TO c int PRIMARY KEY|"
                  "CREATE TABLE s(c ANY) STRICT|INSERT INTO s VALUES ('x')|ALTER TABLE s ALTER COLUMN c TO c BLOB|"
                  "ALTER TABLE s ALTER COLUMN c TO c INT|ALTER TABLE s ALTER COLUMN c TO c TEXT"),
           "|!SQLITE_ERROR||(1)|!SQLITE_CONSTRAINT|!SQLITE_CONSTRAINT|");
}
END_TEST

START_TEST(rows_older_than_the_column_keep_their_values)
{
    commit("CREATE TABLE t(a)|INSERT INTO t VALUES (1)|ALTER TABLE t ADD c DEFAULT 'old'|ALTER TABLE t ADD d|"
           "CREATE INDEX i ON t(c, d)|CREATE TABLE u(a)|INSERT INTO u VALUES (1)|ALTER TABLE u ADD d");
    EXPECT(commit(ALTER "c TO c DEFAULT 'new'|ALTER TABLE u ALTER COLUMN d TO d DEFAULT (1 + 1)|"
                        "INSERT INTO t(a) VALUES (2)|INSERT INTO u(a) VALUES (2)"),
           "||(1)|(1)");
    EXPECT(query(VALUES "|SELECT d FROM u"), "'old' 'new'|NULL;2");
    commit("ALTER TABLE u ADD e DEFAULT 5|ALTER TABLE u ALTER COLUMN e TO e DEFAULT 6");
    EXPECT(query("SELECT e FROM u"), "5;5");
}
END_TEST

START_TEST(values_are_converted_unless_something_is_lost)
{
    static const struct {
        const char *from, *values, *to, *result;
    } cases[] = {
        {"text", "('1'), ('-2.5'), ('3.0'), ('x'), (''), (x'31'), (NULL)", "integer", "1 -2.5 3 'x' '' X'31' NULL"},
        {"text", "('1'), ('0.1'), ('1x')", "real", "1.0 0.1 '1x'"},
        {"int", "(9007199254740993), (0.5)", "text", "'9007199254740993' '0.5'"},
        {"real", "(1), (2.5)", "text", "'1.0' '2.5'"},
        {"real", "(1), (2.5)", "", "1.0 2.5"},
        {"real", "(1), (2.5)", "int", "1 2.5"},
        {"int", "(1)", "blob", "1"},
        {"text", "('1.50')", "real", NULL},
        {"text COLLATE rtrim", "('1 ')", "int", NULL},
        {"text", "('1e3')", "int", NULL},
        {"text", "('12345678901234567890')", "int", NULL},
        {"text", "('9007199254740993')", "real", NULL},
        {"int", "(9007199254740993)", "real", NULL},
        {"real", "(9e999)", "text", NULL},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        commit_format("CREATE TABLE t(c %s)|CREATE INDEX i ON t(c)|INSERT INTO t VALUES %s", cases[i].from,
                      cases[i].values);
        EXPECT(commit_format(ALTER "c TO c %s", cases[i].to, NULL), cases[i].result != NULL ? "" : "!SQLITE_MISMATCH");
        if (cases[i].result != NULL)
            EXPECT(query(VALUES), cases[i].result);
        sqlite3_close(open_export());
        commit("DROP TABLE t");
    }
}
END_TEST

START_TEST(it_runs_no_trigger_and_no_action_of_a_foreign_key)
{
    commit(
        "CREATE TABLE t(c text UNIQUE)|CREATE TABLE child(c int REFERENCES t(c) ON UPDATE SET NULL)|CREATE TABLE "
        "log(v)|"
        "CREATE TRIGGER g AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (1); END|CREATE VIRTUAL TABLE f USING fts5(v)|"
        "INSERT INTO t VALUES ('1')|INSERT INTO child VALUES ('1')");
    fx.stream = (struct hf_sql_stream){0};
    EXPECT(commit("BEGIN|INSERT INTO f VALUES ('a')|" ALTER "c TO c int UNIQUE|SELECT changes()|"
                  "INSERT INTO f VALUES ('a')|COMMIT|SELECT c, (SELECT count(*) FROM log) FROM child"),
           "|(1)||1|(1)||1,0");
    EXPECT(commit("UPDATE t SET c = 2|SELECT c, (SELECT count(*) FROM log) FROM child|SELECT count(*) FROM f('a')"),
           "(1)|NULL,1|2");
    EXPECT(commit("UPDATE sqlite_master SET sql = ''"), "!SQLITE_ERROR");
}
END_TEST

START_TEST(it_is_a_statement_like_any_other)
{
    const struct hf_engine_change *change;

    commit("CREATE TABLE t(c)");
    EXPECT(query("?" ALTER "c TO c int|?" ALTER "x TO x"), "|!SQLITE_ERROR");
    EXPECT(query(ALTER "c TO c int"), "needs writer");
    EXPECT(commit("?" ALTER "c TO c int|BEGIN|" ALTER "c TO c text|?SELECT c FROM t|ROLLBACK|?SELECT c FROM t"),
           "|||<c><TEXT>||<c><>");
    EXPECT(run("+" ALTER "c TO c DEFAULT ';'; INSERT INTO t DEFAULT VALUES"), "");
    change = propose();
    ck_assert(change->changes_schema);
    ck_assert_ptr_nonnull(
        memmem(change->summary.ptr, change->summary.len, ALTER "c TO c DEFAULT ';'", strlen(ALTER) + 18));
    apply(1);
    EXPECT(query(VALUES), "';'");
    fx.caller.is_nested = true;
    EXPECT(commit(ALTER "c TO c NOT NULL|INSERT INTO t VALUES (NULL)"), "|!SQLITE_CONSTRAINT");
    fx.flags = HF_PIPELINE_READ_ONLY;
    EXPECT(commit(ALTER "c TO c"), "!SQLITE_READONLY");
}
END_TEST

static bool stop_at_zero(void *data)
{
    int *left = data;

    return (*left)-- <= 0;
}

START_TEST(an_interrupted_change_has_not_happened)
{
    int left, n = 0;

    commit("CREATE TABLE t(a)|" NUMBERS(300) "INSERT INTO t SELECT i FROM n|ALTER TABLE t ADD c text DEFAULT 1|"
                                             "CREATE INDEX i ON t(c)");
    fx.caller.data = &left;
    do {
        EXPECT(query("SELECT DISTINCT quote(c), (SELECT type FROM pragma_table_info('t') WHERE name = 'c') FROM t"),
               "'1',TEXT");
        left = ++n;
        fx.caller.should_stop = stop_at_zero;
        (void)commit(ALTER "c TO c int DEFAULT 2");
        fx.caller.should_stop = NULL;
    } while (fx.text.data[0] != '\0');
    ck_assert_int_gt(n, 5);
    EXPECT(query("SELECT DISTINCT quote(c) FROM t"), "1");
}
END_TEST

static struct hf_prng prng;

#define ANY_OF(...)                                                                                                    \
    ((const char *[]){__VA_ARGS__})[hf_prng_below(&prng, sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *))]

static const char *random_definition(char *out, size_t size)
{
    const char *type = ANY_OF("text", "integer", "real", "blob", "any");
    const char *collation = ANY_OF("", "", "COLLATE nocase", "COLLATE rtrim");
    const char *value = ANY_OF("", "DEFAULT 1", "DEFAULT '2'", "DEFAULT 3.0", "DEFAULT 'a'");

    snprintf(out, size, "%s %s %s %s", type, collation, value, ANY_OF("", "", "", "NOT NULL", "CHECK (c <> 'A')"));
    return out;
}

START_TEST(random_changes_keep_the_database_sound)
{
    static const char rows[] =
        "SELECT a, typeof(c) = 'blob', iif(c = CAST(c AS NUMERIC), c + 0.0, c) FROM t ORDER BY a";
    char definition[100], before[1000];
    unsigned n_changed = 0;
    bool has_stored;

    hf_prng_seed(&prng, (uint64_t)_i);
    for (int round = 0; round < 12; round++) {
        commit_format("CREATE TABLE t(b int, a int PRIMARY KEY) %s|INSERT INTO t VALUES (0, 0)",
                      ANY_OF("", "STRICT", "WITHOUT ROWID"), NULL);
        commit_format("ALTER TABLE t ADD c %s|ALTER TABLE t ADD c any|ALTER TABLE t ADD g int AS (c = '1')",
                      random_definition(definition, sizeof definition), NULL);
        /* ADD COLUMN of SQLite 3.40 does not check the type of a default in a STRICT table. */
        has_stored = round % 3 == 0 || strcmp(query("PRAGMA quick_check"), "ok") != 0;
        if (has_stored)
            commit_format("DROP TABLE t|CREATE TABLE t(a int PRIMARY KEY, c %s, g int AS (c > 'B') STORED)", definition,
                          NULL);
        for (int i = 0; i < 3; i++)
            commit_format("CREATE %s",
                          ANY_OF("INDEX i1 ON t(c)", "UNIQUE INDEX i2 ON t(c DESC)", "INDEX i3 ON t(g)",
                                 "INDEX i4 ON t(a) WHERE c < 'a'", "INDEX i5 ON t(typeof(c), c = 1)"),
                          NULL);
        for (int i = 0; i < 8; i++) {
            commit_format("INSERT INTO t(a, c) SELECT count(*) + 1, %s FROM t",
                          ANY_OF("1", "'1'", "2.0", "'2.5'", "'a'", "'A'", "'a '", "'b'", "10", "NULL", "x'31'"), NULL);
            snprintf(before, sizeof before, "%s", query(rows));
            n_changed +=
                *commit_format(ALTER "c TO c %s", random_definition(definition, sizeof definition), NULL) == '\0';
            ck_assert_msg(strcmp((char *)fx.text.data, "!SQLITE_CORRUPT") != 0, "%s", definition);
            EXPECT(query(rows), before);
            EXPECT(query(has_stored ? "SELECT * FROM t WHERE g IS NOT (c > 'B')" : "SELECT 1 WHERE 0"), "");
            sqlite3_close(open_export());
        }
        commit("DROP TABLE t");
    }
    ck_assert_uint_gt(n_changed, 20);
}
END_TEST

void add_alter_tests(Suite *suite)
{
    const char *text = getenv("HOLDFAST_SEEDS");
    int seeds = text != NULL ? (int)strtol(text, NULL, 10) : 2;
    TCase *c = tcase_create("alter");

    tcase_add_checked_fixture(c, fixture_set_up, tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, only_the_definition_is_replaced);
    tcase_add_test(c, a_refused_change_has_no_effect);
    tcase_add_test(c, rows_older_than_the_column_keep_their_values);
    tcase_add_test(c, values_are_converted_unless_something_is_lost);
    tcase_add_test(c, it_runs_no_trigger_and_no_action_of_a_foreign_key);
    tcase_add_test(c, it_is_a_statement_like_any_other);
    tcase_add_test(c, an_interrupted_change_has_not_happened);
    tcase_add_loop_test(c, random_changes_keep_the_database_sound, 0, seeds);
    suite_add_tcase(suite, c);
}
