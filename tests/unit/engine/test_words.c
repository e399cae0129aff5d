/* test_words.c: arguments without types. One that looks like a number is refused where it would be compared as text.
 * HOLDFAST_SEEDS=N runs more seeds. */
#include "fixture.h"

#include "base/util.h"

#include <stdio.h>
#include <stdlib.h>

#define COUNT(array)  (sizeof(array) / sizeof(array)[0])
#define ARGUMENTS_MAX 400

static const char schema[] =
    "+CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, b REAL, c, name TEXT, doc TEXT);"
    "CREATE INDEX t_a ON t(a, b); CREATE INDEX t_c ON t(c); CREATE INDEX t_name ON t(name);"
    "CREATE INDEX t_product ON t(a * b);"
    "CREATE TABLE u(id INTEGER PRIMARY KEY, a INT, b REAL, c, name TEXT, doc TEXT);"
    "CREATE TABLE w(k INT, l TEXT, n INT CHECK (n >= 0), PRIMARY KEY (k, l)) WITHOUT ROWID;"
    "CREATE TABLE child(id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE CASCADE, up INT REFERENCES child);"
    "CREATE TABLE plain(k PRIMARY KEY, v UNIQUE); CREATE TABLE strict(n INT, x ANY) STRICT; CREATE TABLE log(n INT);"
    "CREATE VIEW totals AS SELECT id, a, a * b AS total FROM t;"
    "CREATE TRIGGER purge INSTEAD OF INSERT ON totals BEGIN INSERT INTO log VALUES (new.a);"
    " DELETE FROM u WHERE a * b < new.total; END;"
    "CREATE TRIGGER large AFTER UPDATE ON w WHEN new.n > 5 BEGIN INSERT INTO log VALUES (new.n); END;"
    "CREATE TRIGGER checked BEFORE INSERT ON strict WHEN new.n > 5 BEGIN INSERT INTO log VALUES (new.n); END;"
    "CREATE TRIGGER logged AFTER INSERT ON log WHEN new.n > 99 BEGIN SELECT 1; END;"
    "CREATE VIRTUAL TABLE f USING fts5(body); CREATE VIRTUAL TABLE r USING rtree(id, low, high);" NUMBERS(
        12) "INSERT INTO t SELECT i, i % 7, i % 4 + 0.5, i % 5, i, json_object('n', i) FROM n;"
            "INSERT INTO u SELECT * FROM t WHERE id % 3; INSERT INTO w VALUES (3, '3', 3)";

static void set_up(void)
{
    fixture_set_up();
    fx.caller.has_number_level = true;
    EXPECT(commit(schema), "");
}

/* Binds the words with the letters of TYPES, or without types. Returns "" or, after a refusal, the proposed letters. */
static const char *run_words(struct hf_engine *e, const char *sql, const char *const *words, size_t n,
                             const char *types)
{
    static char letters[ARGUMENTS_MAX + 1];
    struct hf_buf args = {0};
    const char *result;

    for (size_t i = 0; i < n; i++) {
        struct hf_sql_value value = {types == NULL || types[i] == 't' ? HF_SQL_TEXT
                                     : types[i] == 'i'                ? HF_SQL_INTEGER
                                                                      : HF_SQL_FLOAT,
                                     strtol(words[i], NULL, 10), strtod(words[i], NULL), hf_slice_str(words[i])};

        hf_sql_arg_put(&args, hf_slice(NULL, 0), &value);
    }
    fx.flags = types == NULL ? HF_PIPELINE_UNTYPED : 0;
    result = run_steps(e, &(struct hf_step){.sql = hf_slice_str(sql), .args = hf_buf_slice(&args)}, 1);
    fx.flags = 0;
    hf_buf_free(&args);
    if (result[0] != '!')
        return "";
    EXPECT_MESSAGE("put TYPES ");
    EXPECT(result, "!ARGS_INVALID");
    ck_assert_int_eq(sscanf(strstr((char *)fx.message.data, "put TYPES "), "put TYPES %400s", letters), 1);
    return letters;
}

/* Each parameter is `?`, and gets the word 3. */
static const char *run_threes(const char *sql)
{
    const char *words[ARGUMENTS_MAX];
    size_t n = 0;

    for (const char *p = strchr(sql, '?'); p != NULL; p = strchr(p + 1, '?'))
        words[n++] = "3";
    return run_words(fx.writer, sql, words, n, NULL);
}

static const char *const statements[][2] = {
    {"INSERT INTO t VALUES (? + 20, ?, ?, ?, ?, ?)", ""},
    {"INSERT OR REPLACE INTO t(id, a) VALUES (?, ?), (?, ?) RETURNING id, ?", ""},
    {"INSERT INTO t(id, a) VALUES (?, ?) ON CONFLICT DO UPDATE SET a = a + excluded.a WHERE a < excluded.a", ""},
    {"INSERT INTO w VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET n = max(n, excluded.n), l = ?", ""},
    {"INSERT INTO plain VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = ?", ""},
    {"INSERT INTO child VALUES (?, ?, ?)", ""},
    {"INSERT INTO strict VALUES (?, ?), (?, ?)", ""},
    {"INSERT INTO u(a, c) SELECT ?, ? FROM t GROUP BY a ORDER BY count(*)", ""},
    {"INSERT INTO u(a, c) SELECT ?, ? WHERE NOT EXISTS (SELECT 1 FROM u WHERE a = ?)", ""},
    {"INSERT INTO f(rowid, body) VALUES (?, ?)", ""},
    {"UPDATE t SET id = ?, c = ?, a = coalesce(?, a) WHERE id = ?", ""},
    {"UPDATE t SET a = max(a - ?, 0, b), doc = json_set(doc, '$.n', ?) WHERE id = ? AND a >= ?", ""},
    {"UPDATE w SET k = ?, n = ? WHERE k = ? AND l = ?", ""},
    {"UPDATE u SET a = v.column2 FROM (VALUES (?, ?), (?, ?)) v WHERE id = v.column1", ""},
    {"DELETE FROM t WHERE id IN (?, ?, ?) OR a BETWEEN ? AND ?", ""},
    {"CREATE TABLE copy AS SELECT ?, a FROM t WHERE a > ?", ""},
    {"SELECT ?, a * ?, -?, substr(name, ?), ? || 'x' FROM t ORDER BY b LIMIT ? OFFSET ?", ""},
    {"SELECT * FROM t WHERE id > ? AND id <= ?", ""},
    {"SELECT * FROM t WHERE a IN (?, ?, ?) AND b > ?", ""},
    {"SELECT * FROM t WHERE name = ? OR name LIKE ? OR name IN (?, ?, ?) OR name > ?", ""},
    {"SELECT * FROM u WHERE a NOT IN (?, ?, ?) AND name IS NOT ? AND CASE a WHEN ? THEN 1 END", ""},
    {"SELECT * FROM t WHERE (a, b) > (?, ?) AND (id, name) IN (VALUES (?, ?), (?, ?))", ""},
    {"SELECT * FROM t WHERE a * b < CAST(? AS REAL) AND a + 1 > ? + 0 AND CAST(c AS TEXT) = ?", ""},
    {"SELECT * FROM t WHERE ? IN (SELECT a FROM u) AND a = (SELECT ?)", ""},
    {"SELECT * FROM totals WHERE a = ?", ""},
    {"SELECT a, sum(?), count(*) FROM t GROUP BY a HAVING a > ?", ""},
    {"SELECT sum(a) OVER (ORDER BY id ROWS ? PRECEDING), lag(a, ?) OVER (), ntile(?) OVER () FROM t", ""},
    {"SELECT sum(a) OVER (ORDER BY id RANGE BETWEEN ? PRECEDING AND ? FOLLOWING) FROM t", ""},
    {"WITH p(n) AS MATERIALIZED (SELECT ?) SELECT * FROM t, p WHERE a = n", ""},
    {"SELECT * FROM f WHERE f MATCH ? AND rowid > ?", ""},
    {"SELECT * FROM r WHERE low >= ? AND high < ?", ""},
    {"SELECT * FROM json_each(?), pragma_table_xinfo(?) WHERE hidden <> 1", ""},
    {"SELECT sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE ORDER BY type IN ('table', 'view')", ""},
    {"EXPLAIN QUERY PLAN SELECT ? = 1", ""},

    {"DELETE FROM u WHERE a * b < ?", "i"},
    {"DELETE FROM t WHERE a * b < ? AND a > ?", "it"},
    {"/* */ ; SELECT ? = 1", "i"},
    {"SELECT a FROM t WHERE b > ? GROUP BY a HAVING count(*) > ? LIMIT ?", "tit"},
    {"SELECT * FROM t WHERE a + 1 IN (?, ?) OR a + 2 IN (?, ?, ?) OR abs(a) BETWEEN ? AND ?", "iiiiiii"},
    {"SELECT ? IN (a, b), +a = ?, CASE ? WHEN 3 THEN ? END FROM t", "iiit"},
    {"SELECT min(a, ?), max(?, a, b), max(a, b, coalesce(c, ?)), nullif(a, ?), ? FROM t", "iiiit"},
    {"SELECT max(coalesce(a, ?)), count(DISTINCT ifnull(a, ?)) FROM t", "ii"},
    {"SELECT coalesce(?, a) > 1, iif(a, ?, 0) > 1, if(a, 0, b, ?) > 1, likely(?) > 1 FROM t", "iiii"},
    {"SELECT * FROM t WHERE json_extract(doc, '$.n') = ? OR doc ->> 'n' = ?", "ii"},
    {"SELECT * FROM t WHERE c = ?", "i"},
    {"SELECT * FROM strict WHERE x > ? AND n > ?", "it"},
    {"SELECT * FROM totals WHERE total > ?", "i"},
    {"SELECT * FROM t WHERE (a, b + 1) > (?, ?)", "ti"},
    {"SELECT * FROM t WHERE (SELECT count(*) FROM u) > ? AND a + 0 IN (SELECT ?)", "ii"},
    {"WITH p(m, n) AS MATERIALIZED (SELECT ?, ?) SELECT m FROM t, p WHERE a + 0 = n", "ti"},
    {"WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + ? FROM n WHERE i < ?) SELECT * FROM n", "iti"},
    {"SELECT a FROM t EXCEPT SELECT ?", "i"},
    {"SELECT ?, a FROM t UNION ALL SELECT ?, ? ORDER BY 2", "tti"},
    {"SELECT ? FROM t ORDER BY coalesce(c, ?)", "ti"},
    {"SELECT * FROM (SELECT lag(a, 1, ?) OVER () x, last_value(?) OVER () y FROM t) WHERE x > y", "ii"},
    {"SELECT * FROM json_each('[3]') WHERE value = ?", "i"},
    {"INSERT INTO totals VALUES (?, ?, ?)", "tti"},
    {"UPDATE t SET a = max(a, ?) WHERE id = ?", "it"},
};

START_TEST(only_comparisons_without_a_type_are_refused)
{
    for (size_t i = 0; i < COUNT(statements); i++) {
        const char *letters;

        run("BEGIN");
        letters = run_threes(statements[i][0]);
        ck_assert_msg(strcmp(letters, statements[i][1]) == 0, "%s: TYPES %s", statements[i][0], letters);
        run("ROLLBACK");
    }
}
END_TEST

START_TEST(only_numbers_are_refused)
{
    static const char *const cases[][2] = {
        {"10", "i"},  {"-1", "i"}, {"1.5", "f"}, {"1e-3", "f"}, {".5", "f"}, {"5.", "f"},   {"007", "f"},
        {"+1", "f"},  {" 1", "f"}, {"", ""},     {"-", ""},     {".", ""},   {"1e", ""},    {"e1", ""},
        {"0x10", ""}, {"1 2", ""}, {"ten", ""},  {"inf", ""},   {"1,5", ""}, {"1.2.3", ""}, {"10:30", ""},
    };

    for (size_t i = 0; i < COUNT(cases); i++)
        EXPECT(run_words(fx.writer, "SELECT ? > 5", cases[i], 1, NULL), cases[i][1]);
    EXPECT(run_words(fx.writer, "SELECT ?3 > 5, :a, :a = 'x', ?1", (const char *[]){"1", "2", "3", "x"}, 4, NULL),
           "ttit");
    EXPECT_MESSAGE("argument 3 looks like a number");
    fx.caller.has_number_level = false;
    EXPECT(run_threes("SELECT ? > 5"), "");
}
END_TEST

START_TEST(a_cached_statement_follows_the_schema)
{
    static const char *const views[][2] = {{"a", ""}, {"a + 0", "i"}, {"b", ""}};
    char sql[100];

    for (size_t i = 0; i < COUNT(views); i++) {
        snprintf(sql, sizeof sql, "DROP VIEW IF EXISTS v|CREATE VIEW v(x) AS SELECT %s FROM t", views[i][0]);
        commit(sql);
        query("SELECT 1");
        for (int k = 0; k < 4; k++)
            EXPECT(
                run_words(k % 2 ? fx.reader : fx.writer, "SELECT 1 FROM v WHERE x < ?", (const char *[]){"3"}, 1, NULL),
                views[i][1]);
    }
}
END_TEST

/* ---- random statements ------------------------------------------------------------------------------- */

/* $V is a value, $C a condition, $Q a query with the columns a and b, and $T a table. The first choices end the
 * recursion. No choice shows the type of a value, so only a comparison can tell a number from its text. */
static const char *const values[] = {
    "?",
    "?",
    "?",
    "a",
    "b",
    "3",
    "+$V",
    "($V + $V)",
    "(- $V)",
    "abs($V * 1)",
    "CAST($V AS INT)",
    "coalesce($V, $V)",
    "ifnull(NULL, $V)",
    "nullif($V, $V)",
    "min($V, $V)",
    "max($V, $V, $V)",
    "iif($C, $V, $V)",
    "if($C, $V, $C, $V, 1)",
    "unlikely($V)",
    "CASE $V WHEN $V THEN $V ELSE $V END",
    "CASE WHEN $C THEN $V END",
    "(SELECT $V)",
    "(SELECT a FROM ($Q))",
    "(SELECT max(b) FROM ($Q))",
    "(SELECT count(DISTINCT a) FROM ($Q))",
    "(SELECT c FROM t WHERE $C ORDER BY id)",
};
static const char *const conditions[] = {
    "a = $V",
    "b < $V",
    "$V < $V",
    "$V = $V",
    "$V >= $V",
    "$V IS NOT $V",
    "$V BETWEEN $V AND $V",
    "$V IN ($V, $V)",
    "$V NOT IN ($V, $V, $V)",
    "a IN (?, ?, ?)",
    "$V IN (SELECT a FROM ($Q))",
    "($V, $V) < ($V, $V)",
    "(a, b) > ($V, $V)",
    "($V, $V) IN ($Q)",
    "a * b > $V",
    "($C AND $C)",
    "($C OR $C)",
    "NOT ($C)",
    "EXISTS ($Q)",
    "$V IN (SELECT id FROM t)",
    "$V IN (SELECT c FROM t)",
};
static const char *const queries[] = {
    "SELECT a, b FROM $T WHERE $C",
    "SELECT $V a, $V b FROM $T",
    "SELECT a, $V b FROM t WHERE id > $V AND c = $V",
    "SELECT $V a, $V b FROM ($Q) WHERE $C",
    "SELECT DISTINCT a, b FROM ($Q)",
    "SELECT * FROM ($Q) ORDER BY a, b LIMIT 4",
    "SELECT * FROM ($Q) ORDER BY b DESC",
    "SELECT * FROM ($Q) UNION SELECT * FROM ($Q)",
    "SELECT * FROM ($Q) UNION ALL SELECT * FROM ($Q)",
    "SELECT * FROM ($Q) EXCEPT SELECT * FROM ($Q)",
    "SELECT * FROM ($Q) INTERSECT SELECT * FROM ($Q)",
    "SELECT * FROM ($Q) UNION ALL SELECT $V, $V FROM $T ORDER BY 2",
    "SELECT a, count(*) b FROM ($Q) GROUP BY a HAVING count(*) < ?",
    "SELECT a, b FROM ($Q) GROUP BY a HAVING $C",
    "SELECT x.b a, y.b b FROM ($Q) x JOIN ($Q) y ON x.a = y.a ORDER BY 1, 2",
    "SELECT x.b a, y.a b FROM $T x LEFT JOIN ($Q) y USING (a)",
    "SELECT x.b a, y.b b FROM ($Q) x FULL JOIN u y ON y.c = x.a",
    "WITH m AS MATERIALIZED ($Q) SELECT x.a, y.b FROM m x, m y WHERE y.a > x.b LIMIT 20",
    "WITH RECURSIVE m(a, b) AS (SELECT * FROM ($Q) UNION ALL SELECT b, $V FROM m WHERE $C LIMIT 20) SELECT * FROM m",
    "WITH RECURSIVE m(a, b) AS (SELECT * FROM ($Q) UNION ALL SELECT a + 1, b FROM m ORDER BY 1 LIMIT 20) SELECT * FROM "
    "m",
    "SELECT lag(a, 1, $V) OVER () a, first_value(b) OVER (ROWS 1 PRECEDING) b FROM ($Q)",
    "SELECT rank() OVER (PARTITION BY a ORDER BY b) a, last_value(b) OVER () b FROM ($Q)",
    "SELECT max(a) OVER (ROWS 2 PRECEDING) a, b FROM ($Q)",
    "SELECT column1 a, column2 b FROM (VALUES (?, 1), (2, ?))",
};
static const char *const tables[] = {"t", "u"};
static const char *const forms[] = {
    "$Q",
    "$Q",
    "$Q",
    "DELETE FROM $T WHERE $C RETURNING id",
    "UPDATE $T SET a = $V, b = $V WHERE $C RETURNING a, b",
    "INSERT INTO u(a, b) SELECT * FROM ($Q) RETURNING a, b",
    "INSERT INTO totals SELECT 1, * FROM ($Q)",
    "INSERT INTO u(id, a, b) VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET a = max(a, excluded.a) WHERE $C RETURNING a",
};

static void expand(struct hf_prng *prng, const char *text, int depth, struct hf_buf *out)
{
#define PICK(array, n_simple)                                                                                          \
    (array)[hf_prng_below(prng, depth <= 0 || hf_prng_below(prng, 3) == 0 ? (n_simple) : COUNT(array))]
    for (; *text != '\0'; text++) {
        if (*text != '$')
            hf_buf_put(out, text, 1);
        else if (*++text == 'V')
            expand(prng, PICK(values, 6), depth - 2, out);
        else if (*text == 'C')
            expand(prng, PICK(conditions, 4), depth - 1, out);
        else
            expand(prng, *text == 'Q' ? PICK(queries, 2) : PICK(tables, 2), depth - 1, out);
    }
#undef PICK
}

/* Returns the proposed letters, and appends the statement's rows and its effect on the table u. */
static const char *try_words(const char *sql, const char *const *words, size_t n, const char *types, struct hf_buf *out)
{
    const char *letters;

    run("BEGIN");
    letters = run_words(fx.writer, sql, words, n, types);
    out->len = 0;
    for (const uint8_t *p = fx.text.data; *p != '\0'; p++) /* a subquery's REAL column makes 1.0 of 1, but not of '1' */
        hf_buf_put(out, p, *p != 'f');
    hf_buf_printf(out, "|%s", run("SELECT count(*) FROM u|ROLLBACK"));
    hf_buf_put_u8(out, 0);
    return letters;
}

/* An accepted statement, or else the one with the proposed letters, has the result of one in which all are numbers.
 * A word that is only an operand of a sum is accepted, except for a rare doubt about the paths through coroutines. */
START_TEST(accepted_words_act_as_numbers)
{
    static const char *const numbers[] = {"1", "2", "3", "4", "6", "10"};
    struct hf_buf sql = {0}, sums = {0}, expected = {0}, actual = {0};
    char integers[ARGUMENTS_MAX], letters[ARGUMENTS_MAX + 1];
    int n_accepted = 0, n_refused = 0, n_doubts = 0;
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)_i);
    memset(integers, 'i', sizeof integers);
    for (int round = 0; round < 200; round++) {
        const char *words[ARGUMENTS_MAX];
        size_t n = 0;

        sql.len = 0;
        expand(&prng, forms[hf_prng_below(&prng, COUNT(forms))], 1 + round % 3, &sql);
        hf_buf_put_u8(&sql, 0);
        for (size_t i = 0; i < sql.len && n < ARGUMENTS_MAX; i++)
            if (sql.data[i] == '?')
                words[n++] = numbers[hf_prng_below(&prng, COUNT(numbers))];
        try_words((char *)sql.data, words, n, integers, &expected);
        snprintf(letters, sizeof letters, "%s", try_words((char *)sql.data, words, n, NULL, &actual));
        n_accepted += letters[0] == '\0' && n != 0;
        n_refused += letters[0] != '\0';
        if (letters[0] != '\0')
            try_words((char *)sql.data, words, n, letters, &actual);
        ck_assert_msg(strcmp((char *)actual.data, (char *)expected.data) == 0, "%s\nTYPES %s: %.200s instead of %.200s",
                      (char *)sql.data, letters, (char *)actual.data, (char *)expected.data);
        sums.len = 0;
        for (const uint8_t *p = sql.data; *p != '\0'; p++)
            hf_buf_printf(&sums, *p == '?' ? "(%c + 0)" : "%c", *p);
        n_doubts += *try_words((char *)sums.data, words, n, NULL, &actual) != '\0';
        ck_assert_msg(n_doubts <= 1, "%s", (char *)sums.data);
    }
    ck_assert_msg(n_accepted > 20 && n_refused > 20, "%d accepted, %d refused", n_accepted, n_refused);
    hf_buf_free(&sql);
    hf_buf_free(&sums);
    hf_buf_free(&expected);
    hf_buf_free(&actual);
}
END_TEST

void add_word_tests(Suite *suite)
{
    const char *seeds = getenv("HOLDFAST_SEEDS");
    TCase *c = tcase_create("words");

    tcase_add_checked_fixture(c, set_up, fixture_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, only_comparisons_without_a_type_are_refused);
    tcase_add_test(c, only_numbers_are_refused);
    tcase_add_test(c, a_cached_statement_follows_the_schema);
    tcase_add_loop_test(c, accepted_words_act_as_numbers, 0, seeds != NULL ? (int)strtol(seeds, NULL, 10) : 3);
    suite_add_tcase(suite, c);
}
