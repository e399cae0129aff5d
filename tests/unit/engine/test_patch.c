/* test_patch.c: the writer takes a client's pages. */
#include "client.h"

#include "base/util.h"
#include "engine/schema.h"
#include "pipeline/schema_events.h"

#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define COUNT(array) ((int)(sizeof(array) / sizeof(array)[0]))
#define FILL(count)  NUMBERS(count) "INSERT INTO t(v) SELECT randomblob(3000) FROM n;"
#define WRITABLE     "PRAGMA writable_schema = ON;"
#define FORGE(row)   WRITABLE "INSERT INTO sqlite_master VALUES (" row "); PRAGMA schema_version = 1000"

static bool put_command(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error)
{
    (void)data;
    hf_buf_put(hf_slice_is(words[0], "bad") ? error : out, words[n - 1].ptr, words[n - 1].len);
    return error->len == 0;
}

static void set_up(void)
{
    fixture_set_up();
    fx.caller.command = put_command;
    fx.caller.notes_schema = true;
    EXPECT(client_commit("CREATE TABLE t(k INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'one')"), "");
}

static void finish_vacuum(void)
{
    for (bool goes_on = true; goes_on; apply(1))
        goes_on = propose_vacuum() != HF_ENGINE_FINISHED;
}

static void add_many_tables(void)
{
    for (int i = 0; i < 12; i++) {
        char *text = sqlite3_mprintf("CREATE TABLE wide%d(a DEFAULT '%0*d')", i, i == 5 ? 9000 : 900, 0);

        EXPECT(commit(text), "");
        sqlite3_free(text);
    }
}

START_TEST(a_commit_is_an_ordinary_change)
{
    size_t server_bytes;

    EXPECT(query("SELECT v FROM t"), "one");
    EXPECT(run("INSERT INTO t VALUES (2, 'two')"), "(1)");
    server_bytes = propose()->pages.diffs.len;
    lose();
    EXPECT(commit("SELECT v FROM t"), "one");
    EXPECT(client_commit("INSERT INTO t VALUES (2, 'two')"), "");
    ck_assert(client.result.is_exact && !client.result.needs_vacuum);
    ck_assert_uint_le(client.diff_bytes, server_bytes);
    EXPECT((char *)client.summary.data, "PAGES t");
    EXPECT(query("SELECT v FROM t"), "one;two");
    EXPECT(commit("SELECT v FROM t"), "one;two");
}
END_TEST

START_TEST(a_stale_base_or_a_lost_part_is_refused)
{
    struct hf_patch_commit last = {.base = fx.state, .n_pages = fx.state.n_pages, .n_parts = 1};
    struct hf_slice part = hf_slice("\2\0\0\0\1\0\0\1\1\0x", 11);
    struct hf_patch_result r;

    ck_assert(hf_engine_patch(fx.writer, &fx.caller, fx.state, part, &r) && hf_engine_in_transaction(fx.writer));
    hf_engine_rollback(fx.writer);
    ck_assert(!hf_engine_commit_patch(fx.writer, &fx.caller, &last, &r) && r.is_stale);
    ck_assert(!hf_engine_patch(fx.writer, &fx.caller, fx.state, hf_slice(part.ptr, 10), &r) && !r.is_stale);
    ck_assert(!hf_engine_patch(fx.writer, &fx.caller, fx.state, hf_slice("\0\0\0\xf0\1\0\0\1\1\0x", 11), &r));
    ck_assert_uint_eq(propose()->pages.diffs.len, 0);
    EXPECT(commit("DELETE FROM t"), "(1)");
    ck_assert(!hf_engine_patch(fx.writer, &fx.caller, last.base, part, &r) && r.is_stale);
}
END_TEST

START_TEST(commands_are_checked_and_need_no_page)
{
    struct hf_pages_sum sum = fx.state.sum;

    client.commands = hf_slice("\1\0\0\0\2\0\0\0ok\1\0\0\0\3\0\0\0bad", 21);
    EXPECT(client_commit("DELETE FROM t"), "SQLITE_ERROR");
    EXPECT_MESSAGE("hf_commands: bad");
    client.commands.len = 20;
    EXPECT(client_commit(""), "SQLITE_ERROR");
    client.commands.len = 10;
    EXPECT(client_commit(""), "");
    ck_assert(hf_slice_is(hf_buf_slice(&client.taken_commands), "ok") && hf_pages_sum_eq(sum, fx.state.sum));
    client.commands = hf_slice("\0\0\0\0\0\0\0\0", 8); /* schema events */
    EXPECT(client_commit(""), "SQLITE_ERROR");
}
END_TEST

static const struct {
    size_t at;
    uint8_t value;
    const char *message;
} headers[] = {{0, 'x', "header"},  {16, 32, "page size"},  {18, 2, "WAL"},       {19, 2, "WAL"},
               {20, 0, "reserved"}, {21, 1, "header"},      {31, 0, "fit"},       {31, 3, "fit"},
               {35, 9, "fit"},      {39, 2, "fit"},         {47, 5, "header"},    {55, 2, "auto_vacuum"},
               {59, 2, "UTF-8"},    {67, 1, "auto_vacuum"}, {100, 0, "malformed"}};

START_TEST(another_format_is_refused)
{
    client_run("DELETE FROM t");
    client_page(1)[headers[_i].at] = headers[_i].value;
    EXPECT(client_send(), "SQLITE_CORRUPT");
    EXPECT_MESSAGE(headers[_i].message);
    EXPECT(commit("SELECT v FROM t"), "one");
}
END_TEST

START_TEST(no_counter_recurs)
{
    uint8_t header[FILE_HEADER_BYTES];

    EXPECT(query("SELECT v FROM t"), "one");
    memcpy(header, fx.pages.data, sizeof header);
    client_run("UPDATE t SET v = 'new'");
    memcpy(client_page(1), header, sizeof header);
    memset(client_page(1) + 72, 7, 24);
    EXPECT(client_send(), "");
    ck_assert_mem_eq(fx.pages.data + 72, header + 72, 20);
    EXPECT(query("SELECT v FROM t|PRAGMA schema_version"), "new|1");

    EXPECT(client_commit("CREATE TABLE a(x); CREATE TABLE b(x)"), "");
    ck_assert(client.result.is_exact);
    EXPECT(client_commit("PRAGMA schema_version = -1"), "");
    EXPECT(client_commit("ALTER TABLE t RENAME v TO w; PRAGMA schema_version = 1"), "");
    ck_assert(!client.result.is_exact);
    EXPECT(query("SELECT w FROM t|PRAGMA schema_version"), "new|5");
}
END_TEST

/* The edits are in page 1, in a leaf, and in an overflow page. */
START_TEST(a_changed_schema_needs_a_changed_cookie)
{
    static const char *const edits[] = {
        WRITABLE "UPDATE sqlite_master SET sql = replace(sql, 'v)', 'w)')",
        WRITABLE "UPDATE sqlite_master SET sql = replace(sql, '0'')', '1'')') WHERE name = 'wide9'",
        WRITABLE "UPDATE sqlite_master SET sql = replace(sql, '0'')', '1'')') WHERE name = 'wide5'"};

    EXPECT(client_commit("INSERT INTO t(v) VALUES (2)"), "");
    if (_i != 0)
        add_many_tables();
    EXPECT(client_commit(""), "");
    EXPECT(client_commit(edits[_i]), "SQLITE_CORRUPT");
    EXPECT_MESSAGE("cookie");
    client_page(1)[SCHEMA_COOKIE_OFFSET + 3]++;
    EXPECT(client_send(), "");
}
END_TEST

static int count_read(void *data, uint32_t number, uint8_t *out)
{
    ++*(unsigned *)data;
    return fixture_source().read(NULL, number, out);
}

START_TEST(a_small_commit_does_not_read_the_schema)
{
    unsigned n_reads = 0;

    add_many_tables();
    EXPECT(client_commit("INSERT INTO t(v) VALUES (2)"), "");
    hf_engine_use(fx.writer, &(struct hf_engine_source){count_read, &n_reads, fx.state, fx.epoch}, fx.applied);
    EXPECT(client_commit("INSERT INTO t(v) VALUES (3)"), "");
    ck_assert_uint_le(n_reads, 3);
}
END_TEST

/* The engine reads its clock after every thousand instructions of SQLite. */
static uint64_t work_of(const char *sql)
{
    uint64_t before_ms = fx.now_ms;

    fx.tick_ms = 1;
    EXPECT(client_commit(sql), "");
    fx.tick_ms = 0;
    return fx.now_ms - before_ms;
}

START_TEST(only_added_objects_are_loaded)
{
    static const char *const additions[] = {
        "CREATE TABLE u(a UNIQUE); INSERT INTO u VALUES (1)", "CREATE INDEX i ON T(v)",
        "CREATE TRIGGER g INSTEAD OF INSERT ON v7 BEGIN INSERT INTO u VALUES (2); END"};
    sqlite3_str *views = sqlite3_str_new(NULL);
    struct hf_buf schemas = {0}, error = {0};
    uint64_t whole;

    sqlite3_str_appendall(views, "BEGIN; ANALYZE;");
    for (int i = 0; i < 1500; i++)
        sqlite3_str_appendf(views, "CREATE VIEW v%d AS SELECT %d;", i, i);
    sqlite3_str_appendall(views, "COMMIT");
    EXPECT(client_commit(sqlite3_str_value(views)), "");
    sqlite3_free(sqlite3_str_finish(views));
    whole = work_of("DROP VIEW v0");
    hf_engine_take_schemas(fx.writer, &schemas);
    for (int i = 0; i < COUNT(additions); i++) {
        ck_assert_uint_lt(4 * work_of(additions[i]), whole);
        schemas.len = 0;
        hf_engine_take_schemas(fx.writer, &schemas);
        ck_assert(memmem(schemas.data, schemas.len, additions[i], 14) != NULL);
        ck_assert(hf_schema_is_readable(hf_buf_slice(&schemas), &error));
    }
    hf_buf_free(&schemas);
    EXPECT(commit("INSERT INTO v7 VALUES (0)|SELECT a FROM u|SELECT * FROM v1499"), "|1;2|1499");
}
END_TEST

/* The tree gets an empty leaf, which only SQLite minds. */
START_TEST(sqlite_checks_the_pages_of_the_schema_after_an_addition)
{
    enum { COUNT_AT = FILE_HEADER_BYTES + 4, LAST_CHILD_AT = FILE_HEADER_BYTES + 8, CELL_AT = 1024 };
    uint8_t *first, *pointer;

    add_many_tables();
    EXPECT(client_commit("DELETE FROM t; CREATE VIEW a AS SELECT 1"), "");
    client_run("CREATE VIEW b AS SELECT 1");
    first = client_page(1);
    pointer = first + LAST_CHILD_AT + 4 + 2 * (size_t)first[COUNT_AT]++;
    pointer[0] = CELL_AT >> 8;
    pointer[1] = 0;
    memcpy(first + CELL_AT, first + LAST_CHILD_AT, 4);
    first[CELL_AT + 4] = 100;
    store_number(first + LAST_CHILD_AT, 2);
    EXPECT(client_send(), "SQLITE_ERROR");
    EXPECT_MESSAGE("cannot read the new schema");
}
END_TEST

/* The imported schema has never been loaded, and its fault is in a row that the addition does not concern. */
START_TEST(an_addition_does_not_hide_an_unreadable_schema)
{
    client_run(FORGE("'view', 'v', 'v', 0, 'CREATE VIEW v AS SELEC 1'"));
    client_import();
    EXPECT(client_commit(WRITABLE "INSERT INTO t(v) VALUES (2)"), "");
    EXPECT(client_commit(FORGE("'view', 'w', 'w', 0, 'CREATE VIEW w AS SELECT 1'") "1"), "SQLITE_ERROR");
    EXPECT_MESSAGE("syntax error");
}
END_TEST

static const char *const forbidden[][2] = {
    {FORGE("'view', 'v', 'v', 0, 'CREATE VIEW v AS SELEC 1'"), "syntax error"},
    {FORGE("'view', 'v', 'v', 0, 'CREATE VIEW w AS SELECT 1'"), "cannot read"},
    {FORGE("'view', 'v', 'v', 0, 'CREATE TEMP VIEW v AS SELECT 1'"), "temporary"},
    {FORGE("'view', 'v', 'v', 0, 'CREATE VIEW v AS SELECT 1; DROP TABLE t'"), "one CREATE"},
    {FORGE("'trigger', 'g', 't', 0, 'CREATE TRIGGER g DELETE ON t BEGIN SELECT 1; END; DROP TABLE t'"), "one CREATE"},
    {FORGE("'view', 'sqlite_stat1', 'sqlite_stat1', 0, 'CREATE VIEW sqlite_stat1 AS SELECT * FROM t'"), "reserved"},
    {FORGE("'VIEW', 'v', 'v', 0, 'CREATE VIEW v AS SELECT 1'"), "malformed"},
    {FORGE("'view', 'T', 'T', 0, 'CREATE VIEW IF NOT EXISTS T AS SELECT 1'"), "malformed"},
    {FORGE("'table', 'alias', 'alias', 2, 'CREATE TABLE alias(k, v)'"), "malformed"},
    {FORGE("'table', 'far', 'far', 99, 'CREATE TABLE far(k, v)'"), "malformed"},
    {FORGE("'view', 'v', 'v', 0, 'CREATE VIEW v AS SELECT 1 --' || hex(zeroblob(8400000))"), "exceeds"},
    {FORGE("'trigger', 'g', 'u', 0, 'CREATE TRIGGER g DELETE ON u BEGIN SELECT 1; END'"), "no such table"},
    {FORGE("'trigger', 'g', 'g', 0, 'CREATE TRIGGER g DELETE ON t BEGIN SELECT 1; END'"), "cannot read"},
    {FORGE("'index', 'sqlite_autoindex_t_1', 't', 0, NULL"), "orphan index"},
    {WRITABLE "CREATE TABLE sqlite_public(x)", "reserved"},
    {"CREATE TABLE HF_commands(words)", "reserved"},
};

START_TEST(a_forbidden_schema_is_refused)
{
    ck_assert_str_ne(client_commit(forbidden[_i][0]), "");
    EXPECT_MESSAGE(forbidden[_i][1]);
    ck_assert(!hf_engine_is_unreadable(fx.writer));
    EXPECT(commit("SELECT name FROM sqlite_master"), "t");
}
END_TEST

START_TEST(the_programs_own_objects_are_allowed_and_stay_confined)
{
    struct hf_buf schemas = {0}, error = {0};

    EXPECT(client_commit("CREATE TABLE o(k INTEGER PRIMARY KEY AUTOINCREMENT, a COLLATE own UNIQUE CHECK (own(a)), "
                         "b AS (own(a))); CREATE INDEX i ON o(own(a)); INSERT INTO o(a) VALUES (1); ANALYZE;"
                         "CREATE TABLE w(a COLLATE own PRIMARY KEY) WITHOUT ROWID;"
                         "CREATE TRIGGER g DELETE ON o BEGIN SELECT CASE 1 WHEN 1 THEN ';' END; SELECT 2; END;"
                         "CREATE VIEW loader AS SELECT load_extension('x');" FORGE(
                             "'table', 's', 's', 0, 'CREATE VIRTUAL TABLE s USING dbstat'), ("
                             "'table', 'c', 'c', 0, 'CREATE VIRTUAL TABLE c USING hf_commands'")),
           "");
    hf_engine_take_schemas(fx.writer, &schemas);
    ck_assert(memmem(schemas.data, schemas.len, "loader", 6) != NULL);
    ck_assert(hf_schema_is_readable(hf_buf_slice(&schemas), &error));
    hf_buf_free(&schemas);
    EXPECT(commit("SELECT v FROM t|SELECT * FROM s|SELECT * FROM c|SELECT * FROM loader"),
           "one|!SQLITE_ERROR|!SQLITE_ERROR|!SQLITE_ERROR");
    EXPECT_MESSAGE("load_extension");
}
END_TEST

#define TRIGGER "CREATE TRIGGER g DELETE ON t BEGIN SELECT 1; END;"
#define REBUILD "CREATE TABLE n(k, v); DROP TABLE t; ALTER TABLE n RENAME TO t;"

/* The statements, their summary, and their events. */
static const char *const migrations[][3] = {
    {REBUILD, "ALTER TABLE \"t\";DROP TRIGGER \"g\";", "detached t g;appeared t ;"},
    {REBUILD REBUILD, "ALTER TABLE \"t\";DROP TRIGGER \"g\";", "detached t g;appeared t ;"},
    {"DROP TABLE t; CREATE TABLE t(x)", "ALTER TABLE \"t\";DROP TRIGGER \"g\";", "detached t g;appeared t ;"},
    {REBUILD TRIGGER, "ALTER TABLE \"t\";", ""},
    {"DROP TRIGGER g", "DROP TRIGGER \"g\";", "dropped  g;"},
    {"DROP TABLE t", "DROP TABLE \"t\";", "vanished t ;detached t g;"},
    {"CREATE TABLE u(a UNIQUE)", "CREATE TABLE u(a UNIQUE);", "appeared u ;"},
    {"ALTER TABLE t RENAME TO u", NULL, "vanished t ;detached t g;appeared u ;attached u g;"},
    {"VACUUM", "", ""},
};

START_TEST(a_migration_has_a_summary_and_events)
{
    static const char *const names[] = {"appeared", "vanished", "detached", "attached", "dropped"};
    struct hf_buf text = {0};
    struct hf_reader in;

    EXPECT(client_commit(TRIGGER), "");
    EXPECT(client_commit(migrations[_i][0]), "");
    in = hf_reader(hf_buf_slice(&client.taken_commands));
    for (in = hf_reader(hf_schema_events_take(&in)); hf_reader_left(&in) != 0;) {
        const char *event = names[hf_read_u8(&in)];
        struct hf_slice table = hf_read_slice(&in), trigger = hf_read_slice(&in);

        hf_buf_printf(&text, "%s %.*s %.*s;", event, (int)table.len, table.ptr, (int)trigger.len, trigger.ptr);
    }
    hf_buf_put_u8(&text, 0);
    EXPECT((char *)text.data, migrations[_i][2]);
    hf_buf_free(&text);
    if (migrations[_i][1] != NULL)
        EXPECT(strchr((char *)client.summary.data, ';') + 1, migrations[_i][1]);
}
END_TEST

START_TEST(a_full_database_can_delete_and_vacuum)
{
    EXPECT(client_commit(FILL(100)), "");
    fx.caller.is_disk_full = _i == 0;
    fx.caller.pages_max = _i == 0 ? 0 : 20;
    fx.caller.no_space = "no room";
    fx.caller.no_space_code = "NOSPACE";
    EXPECT(client_commit(FILL(1)), "NOSPACE");
    EXPECT(client_commit(FILL(5) "DELETE FROM t WHERE k > 90"), _i == 0 ? "NOSPACE" : "");
    EXPECT(client_commit("DELETE FROM t WHERE k % 2"), "");
    EXPECT(client_commit("VACUUM"), "");
    ck_assert(client.result.is_exact && fx.state.n_pages < 60);
}
END_TEST

/* The differences fit, are moved although the database is at its limit, or cannot be moved. */
START_TEST(a_large_vacuum_works_or_fails_whole)
{
    EXPECT(client_commit(FILL(1800) "DELETE FROM t WHERE k % 5"), "");
    fx.caller.pages_max = fx.state.n_pages;
    fx.caller.is_disk_full = _i == 2;
    if (_i != 0)
        fx.caller.limits.transaction_bytes = _i == 1 ? 100000 : 1000;
    EXPECT(client_commit("VACUUM"), _i == 2 ? "SQLITE_TOOBIG" : "");
    ck_assert(!client.result.is_exact && client.result.needs_vacuum == (_i != 2));
    sqlite3_close(open_export());
    finish_vacuum();
    ck_assert(_i == 2 || fx.state.n_pages == client_size());
    EXPECT(query("SELECT count(*) FROM t|PRAGMA integrity_check"), "360|ok");
}
END_TEST

/* The long value shifts by two pages, which does not change those that hold its uniform beginning. */
START_TEST(a_vacuum_moves_the_pages_after_an_unchanged_one)
{
    EXPECT(client_commit("INSERT INTO t VALUES (2, randomblob(8500)),"
                         "(3, hex(zeroblob(20000)) || hex(randomblob(250000))); DELETE FROM t WHERE k = 2"),
           "");
    fx.caller.limits.transaction_bytes = 100000;
    EXPECT(client_commit("VACUUM"), "");
    finish_vacuum();
    EXPECT(query("SELECT length(v) FROM t WHERE k = 3|PRAGMA integrity_check"), "540000|ok");
}
END_TEST

START_TEST(growth_beyond_one_change_is_sent_ahead)
{
    struct hf_patch_commit last = {.base = fx.state, .n_pages = 2 * HF_PAGES_RESIZE_MAX};
    struct hf_engine_change change;

    ck_assert(hf_engine_commit_patch(fx.writer, &fx.caller, &last, &client.result));
    ck_assert_int_eq(hf_engine_take(fx.writer, &change), 0);
    ck_assert_uint_eq(change.n_ahead, last.n_pages - 2);
    last = (struct hf_patch_commit){.base = change.pages.after, .n_pages = 2};
    ck_assert(hf_engine_commit_patch(fx.writer, &fx.caller, &last, &client.result) && !client.result.is_exact);
    ck_assert_int_eq(hf_engine_take(fx.writer, &change), 0);
    ck_assert_uint_le(change.n_pages_before - change.pages.after.n_pages, HF_PAGES_RESIZE_MAX);
}
END_TEST

/* apply verifies the sums. */
START_TEST(pages_that_were_cut_off_return_as_zeros_before_that_is_applied)
{
    static const uint32_t sizes[] = {10, 2, 10, 10, 2, 400};
    struct hf_slice diffs[] = {hf_slice("\5\0\0\0\1\0\0\1\1\0x", 11), hf_slice("\5\0\0\0\1\0\0\2\1\0y", 11)};

    for (int i = 0; i < COUNT(sizes); i++) {
        struct hf_patch_commit last = {.base = hf_engine_state(fx.writer), .n_pages = sizes[i]};

        if (i % 3 == 0)
            last.diffs = diffs[i / 3];
        ck_assert(hf_engine_commit_patch(fx.writer, &fx.caller, &last, &client.result));
        propose();
    }
    apply(fx.n_proposals);
}
END_TEST

/* XXH3 adds up a term for each word of a block, so a word of a later stripe can take the opposite step. Returns the
 * offset of that word, and its values before and after. */
static size_t find_counterweight(size_t stripe, uint64_t from, uint64_t to, uint64_t values[2])
{
    for (size_t other = 2 + stripe; other < 16; other += 2) {
        uint64_t key = hf_load_u64(XXH3_kSecret + CHANGE_COUNTER_OFFSET + 8 * stripe) ^
                       hf_load_u64(XXH3_kSecret + CHANGE_COUNTER_OFFSET + 8 * other);

        values[0] = to ^ key;
        values[1] = from ^ key;
        if (from + values[0] == to + values[1])
            return CHANGE_COUNTER_OFFSET + 64 * other;
    }
    ck_abort_msg("no stripe fits");
    return 0;
}

/* Returns the result of hf_engine_take. The change is not applied. */
static int take_first_page(const uint8_t *page)
{
    struct hf_patch_commit last = {.base = hf_engine_state(fx.writer), .n_pages = fx.state.n_pages};
    uint8_t diff[10 + HF_PAGE_BYTES] = {1, 0, 0, 0, 1};
    struct hf_engine_change change;

    hf_store_u16(diff + 8, HF_PAGE_BYTES);
    memcpy(diff + 10, page, HF_PAGE_BYTES);
    last.diffs = hf_slice(diff, sizeof diff);
    ck_assert(hf_engine_commit_patch(fx.writer, &fx.caller, &last, &client.result));
    return hf_engine_take(fx.writer, &change);
}

/* In the second case, another change is between the two pages. In the third, it is a plain one that can exceed
 * apply-memory. */
START_TEST(r696_a_change_cannot_repeat_a_sum)
{
    uint8_t before[HF_PAGE_BYTES], after[HF_PAGE_BYTES];
    struct hf_pages_sum sum = {0};

    memcpy(before, fx.pages.data, sizeof before);
    memcpy(after, before, sizeof after);
    before[CHANGE_COUNTER_OFFSET + 3] = before[SIZE_VERSION_OFFSET + 3] = 2;
    after[CHANGE_COUNTER_OFFSET + 3] = after[SIZE_VERSION_OFFSET + 3] = _i == 0 ? 3 : 4;
    for (size_t stripe = 0; stripe < 2; stripe++) {
        size_t at = CHANGE_COUNTER_OFFSET + 64 * stripe;
        uint64_t values[2] = {0};

        at = find_counterweight(stripe, hf_load_u64(before + at), hf_load_u64(after + at), values);
        hf_store_u64(before + at, values[0]);
        hf_store_u64(after + at, values[1]);
    }
    hf_pages_sum_change(&sum, 1, before, after);
    ck_assert(hf_pages_sum_eq(sum, (struct hf_pages_sum){0}));
    ck_assert_int_eq(take_first_page(before), 0);
    if (_i == 1)
        ck_assert_int_eq(take_first_page(fx.pages.data), 0);
    if (_i == 2) {
        fx.caller.limits.apply_bytes = HF_PAGE_SIZE;
        EXPECT(run("PRAGMA user_version = 1"), "");
        (void)propose();
    }
    ck_assert_int_eq(take_first_page(after), HF_E_INVALID);
    lose();
    EXPECT(client_commit("DELETE FROM t"), "");
}
END_TEST

static void write_at_random(struct hf_prng *prng, char *sql, size_t size)
{
    unsigned kind = (unsigned)hf_prng_below(prng, 6), n = 1 + (unsigned)hf_prng_below(prng, 120);

    if (kind < 2)
        snprintf(sql, size,
                 "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %u) INSERT INTO t(v) "
                 "SELECT printf('%%.*c', i * 70, char(65 + i %% 20)) FROM n",
                 n);
    else if (kind == 2)
        snprintf(sql, size, "DELETE FROM t WHERE k %% %u = 0", 1 + n % 3);
    else if (kind == 3)
        snprintf(sql, size, "UPDATE t SET v = printf('%%.*c', length(v) + 1, char(%u))", 65 + n % 50);
    else
        snprintf(sql, size, "%s",
                 kind == 4 ? "VACUUM"
                 : n % 2   ? "CREATE INDEX IF NOT EXISTS i ON t(v)"
                           : "DROP INDEX IF EXISTS i");
}

START_TEST(clients_statements_and_vacuum_alternate)
{
    static const char digest[] = "SELECT ifnull(sum(k * length(v) * unicode(v) * unicode(substr(v, -1))), 0) FROM t";
    sqlite3_stmt *expected;
    struct hf_prng prng;
    sqlite3 *model;
    char sql[200];

    hf_prng_seed(&prng, (uint64_t)_i);
    sqlite3_open(":memory:", &model);
    sqlite3_exec(model, "CREATE TABLE t(k INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'one')", NULL, NULL, NULL);
    sqlite3_prepare_v2(model, digest, -1, &expected, NULL);
    for (int i = 0; i < 30; i++) {
        write_at_random(&prng, sql, sizeof sql);
        fx.caller.limits.transaction_bytes = hf_prng_below(&prng, 2) != 0 ? 100000 : 100000000;
        if (hf_prng_below(&prng, 3) == 0 ? *commit(sql) != '!' : *client_commit(sql) == '\0')
            sqlite3_exec(model, sql, NULL, NULL, NULL);
        else
            EXPECT_MESSAGE("sql-transaction-bytes");
        if (hf_prng_below(&prng, 2) == 0) {
            propose_vacuum();
            apply(1);
        }
        sqlite3_step(expected);
        EXPECT(query(digest), (const char *)sqlite3_column_text(expected, 0));
        sqlite3_reset(expected);
        EXPECT(query("PRAGMA integrity_check"), "ok");
    }
    sqlite3_finalize(expected);
    sqlite3_close(model);
}
END_TEST

void add_patch_tests(Suite *suite)
{
    const char *seeds = getenv("HOLDFAST_SEEDS");
    TCase *c = tcase_create("patch");

    tcase_add_checked_fixture(c, set_up, client_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, a_commit_is_an_ordinary_change);
    tcase_add_test(c, a_stale_base_or_a_lost_part_is_refused);
    tcase_add_test(c, commands_are_checked_and_need_no_page);
    tcase_add_loop_test(c, another_format_is_refused, 0, COUNT(headers));
    tcase_add_test(c, no_counter_recurs);
    tcase_add_loop_test(c, a_changed_schema_needs_a_changed_cookie, 0, 3);
    tcase_add_test(c, a_small_commit_does_not_read_the_schema);
    tcase_add_test(c, only_added_objects_are_loaded);
    tcase_add_test(c, sqlite_checks_the_pages_of_the_schema_after_an_addition);
    tcase_add_test(c, an_addition_does_not_hide_an_unreadable_schema);
    tcase_add_loop_test(c, a_forbidden_schema_is_refused, 0, COUNT(forbidden));
    tcase_add_test(c, the_programs_own_objects_are_allowed_and_stay_confined);
    tcase_add_loop_test(c, a_migration_has_a_summary_and_events, 0, COUNT(migrations));
    tcase_add_loop_test(c, a_full_database_can_delete_and_vacuum, 0, 2);
    tcase_add_loop_test(c, a_large_vacuum_works_or_fails_whole, 0, 3);
    tcase_add_test(c, a_vacuum_moves_the_pages_after_an_unchanged_one);
    tcase_add_test(c, growth_beyond_one_change_is_sent_ahead);
    tcase_add_test(c, pages_that_were_cut_off_return_as_zeros_before_that_is_applied);
    tcase_add_loop_test(c, r696_a_change_cannot_repeat_a_sum, 0, 3);
    tcase_add_loop_test(c, clients_statements_and_vacuum_alternate, 0,
                        seeds != NULL ? (int)strtol(seeds, NULL, 10) : 3);
    suite_add_tcase(suite, c);
}
