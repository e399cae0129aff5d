/* test_malformed.c: a malformed database fails its own statements in bounded time, and can be replaced. */
#include "client.h"

#include "base/util.h"

#include <stdlib.h>

#define TICK_MS 100
#define SLOW    "printf(''%.*c'', 9000000, ''a'') LIKE printf(''%%%.*cb'', 900 + length(tbl), ''a'')"

static void set_up(void)
{
    fixture_set_up();
    commit("+CREATE TABLE t(k INTEGER PRIMARY KEY, v); CREATE INDEX i ON t(v) WHERE v > 5; CREATE TABLE other(a);"
           "INSERT INTO t VALUES (1, 1), (2, 2); INSERT INTO other VALUES ('fine'); ANALYZE");
}

static uint32_t root_of(const char *name)
{
    char sql[100];

    sqlite3_snprintf(sizeof sql, sql, "SELECT rootpage FROM sqlite_master WHERE name = %Q", name);
    return (uint32_t)strtoul(query(sql), NULL, 10);
}

static uint32_t add_page(void)
{
    client_resize(client_size() + 1);
    store_number(client_page(1) + SIZE_OFFSET, client_size());
    return client_size();
}

/* Makes the page an interior one of a table, all of whose children are the same. */
static void point_to(uint32_t number, uint32_t child, uint8_t n_cells)
{
    uint8_t *page = client_page(number), *header = page + (number == 1 ? FILE_HEADER_BYTES : 0);
    size_t at = HF_PAGE_BYTES;

    for (size_t i = 0; i < n_cells; i++) {
        at -= 5;
        store_number(page + at, child);
        page[at + 4] = 100;
        hf_store_u16(header + 12 + 2 * i, __builtin_bswap16((uint16_t)at));
    }
    memcpy(header, (uint8_t[]){5, 0, 0, 0, n_cells, (uint8_t)(at >> 8), (uint8_t)at, 0}, 8);
    store_number(header + 8, child);
}

/* The table, which has one page, then repeats its rows (n_cells + 1) ^ depth times. */
static void deepen(uint32_t root, unsigned depth, uint8_t n_cells)
{
    uint32_t child = add_page();

    memcpy(client_page(child), client_page(root), HF_PAGE_BYTES);
    if (root == 1)
        memmove(client_page(child), client_page(child) + FILE_HEADER_BYTES, 200);
    for (unsigned i = 1; i < depth; i++, child++)
        point_to(add_page(), child, n_cells);
    point_to(root, child, n_cells);
}

static void make_endless(const char *table)
{
    client_run("");
    deepen(root_of(table), 8, 200);
    client_import();
    fx.tick_ms = TICK_MS;
}

/* Returns the error of the first step. */
static int try_vacuum(void)
{
    enum hf_engine_progress progress;
    struct hf_engine_change change;
    int err = hf_engine_vacuum(fx.writer, &change, &progress);

    lose();
    return err;
}

static void verify_indexes(void)
{
    struct hf_engine_indexes report;

    fx.caller.checks_indexes = true;
    ck_assert_int_eq(hf_engine_verify_indexes(fx.writer, &fx.caller), HF_ENGINE_VERIFIED);
    ck_assert(hf_engine_report_indexes(fx.writer, &report));
    ck_assert_msg(strstr(report.fault, "too long") != NULL, "%s", report.fault);
}

START_TEST(an_endless_table_fails_only_its_own_statements)
{
    make_endless("t");
    EXPECT(query("SELECT sum(v) FROM t|SELECT * FROM other"), "!SQLITE_INTERRUPT|fine");
    fx.caller.may_check = true;
    ck_assert_ptr_nonnull(strstr(query("PRAGMA integrity_check(t)"), "*** in database"));
    verify_indexes();
    EXPECT(commit("DELETE FROM other"), "(1)");
}
END_TEST

START_TEST(endless_statistics_are_abandoned)
{
    make_endless("sqlite_stat1");
    EXPECT(query("SELECT * FROM other"), "fine");
    client_page(1)[SCHEMA_COOKIE_OFFSET + 3]++;
    EXPECT(client_send(), "SQLITE_INTERRUPT");
}
END_TEST

static bool allows_all(const struct hf_sql_rights *rights, const char *table, enum hf_sql_access access)
{
    (void)rights, (void)table, (void)access;
    return true;
}

START_TEST(the_catalog_of_a_restricted_user_ends)
{
    EXPECT(client_commit("CREATE VIRTUAL TABLE f USING fts5(a); DROP TABLE f_config; CREATE VIEW f_config AS "
                         "WITH n(k, v) AS (SELECT 'x', 1 UNION ALL SELECT * FROM n) SELECT * FROM n"),
           "");
    fx.tick_ms = TICK_MS;
    fx.caller.rights = (struct hf_sql_rights){.allows = allows_all, .id = 1};
    ck_assert_int_eq(*query("SELECT * FROM f"), '!');
    fx.caller.rights = (struct hf_sql_rights){0};
    EXPECT(query("SELECT * FROM other"), "fine");
}
END_TEST

START_TEST(a_malformed_schema_moves_no_leader_and_can_be_replaced)
{
    struct hf_buf sound = {0};

    client_run("PRAGMA schema_version = 99");
    hf_buf_put(&sound, client.file.data, client.file.len);
    client_run(_i == 0 ? "" : "PRAGMA writable_schema = ON; UPDATE sqlite_master SET rootpage = 99 WHERE name = 't'");
    if (_i == 0)
        deepen(1, 8, 200);
    EXPECT(client_send(), "SQLITE_CORRUPT");
    client_import();
    EXPECT(query("SELECT 1"), "!SQLITE_CORRUPT");
    EXPECT(commit("DELETE FROM t"), "!SQLITE_CORRUPT");
    ck_assert(!hf_engine_is_unreadable(fx.reader) && !hf_engine_is_unreadable(fx.writer));
    hf_buf_free(&client.file);
    client.file = sound;
    EXPECT(client_send(), "");
    EXPECT(query("SELECT * FROM other|PRAGMA integrity_check"), "fine|ok");
}
END_TEST

/* SQLite checks and clears a tree by recursion. */
START_TEST(a_deep_tree_does_not_exhaust_the_stack)
{
    client_run("");
    deepen(root_of("other"), 12000, 0);
    client_import();
    ck_assert_str_ne(query("PRAGMA integrity_check"), "ok");
    (void)run("DROP TABLE other");
    lose();
    ck_assert_int_eq(try_vacuum(), HF_E_INVALID);
}
END_TEST

START_TEST(vacuum_ends_if_two_trunks_list_each_other)
{
    uint32_t trunks[2];

    client_run("");
    trunks[0] = add_page();
    trunks[1] = add_page();
    for (int i = 0; i < 2; i++) {
        store_number(client_page(trunks[i]), trunks[!i]);
        store_number(client_page(trunks[i]) + TRUNK_COUNT_OFFSET, 1);
        store_number(client_page(trunks[i]) + TRUNK_LEAVES_OFFSET, trunks[!i]);
    }
    store_number(client_page(1) + FREE_TRUNK_OFFSET, trunks[0]);
    store_number(client_page(1) + FREE_COUNT_OFFSET, 2);
    EXPECT(client_send(), "");
    ck_assert_int_eq(try_vacuum(), HF_E_INVALID);
}
END_TEST

/* The second cell begins in the last used bytes of its page, and has 900 bytes. In the second case, SQLite first reads
 * the page as a part of the statistics, and ignores the error. */
START_TEST(a_cell_past_the_end_of_its_page_is_never_used)
{
    static const char twice[] = "SELECT v FROM t WHERE k = 1|SELECT v FROM t WHERE k = 1|SELECT * FROM other";
    uint32_t root = root_of("t");

    client_run("UPDATE t SET v = zeroblob(8)");
    memcpy(client_page(root) + 10, (uint8_t[]){0x0f, 0x9c}, 2);
    memcpy(client_page(root) + HF_PAGE_BYTES - 4, (uint8_t[]){0x87, 0x04, 2}, 3);
    if (_i == 1)
        point_to(root_of("sqlite_stat1"), root, 1);
    client_import();
    EXPECT(query(twice), "!SQLITE_CORRUPT|!SQLITE_CORRUPT|fine");
    EXPECT(commit(twice), "!SQLITE_CORRUPT|!SQLITE_CORRUPT|fine");
}
END_TEST

/* apply verifies that each change has the sums that the store expects. */
START_TEST(random_damage_yields_only_valid_changes)
{
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)_i);
    commit(NUMBERS(40) "INSERT INTO t(v) SELECT zeroblob(i * 200) FROM n|DELETE FROM t WHERE k % 3 = 0");
    fx.tick_ms = TICK_MS;
    for (int round = 0; round < 8; round++) {
        client_run("");
        for (int i = 0; i < 3; i++) {
            uint8_t *page = client_page(1 + (uint32_t)hf_prng_below(&prng, i == 0 ? 5 : client_size()));

            page[(HF_PAGE_BYTES - 16 + hf_prng_below(&prng, 56)) % HF_PAGE_BYTES] = (uint8_t)hf_prng_below(&prng, 60);
        }
        fx.caller.limits.transaction_bytes = round % 2 != 0 ? 10 : 30000;
        (void)client_send();
        (void)query("SELECT sum(length(v)) FROM t|PRAGMA integrity_check(t)");
        (void)commit("UPDATE t SET v = printf('%.*c', k * 99, 'x')|REINDEX|DELETE FROM t WHERE k % 7 = 0");
        hf_engine_end_vacuum(fx.writer); /* so that both attempts scan all pages */
        if (try_vacuum() == 0) {
            propose_vacuum();
            apply(1);
        }
    }
}
END_TEST

START_TEST(a_slow_expression_of_the_schema_is_preempted)
{
    static const char *const forgeries[] = {
        "PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = 'CREATE TABLE sqlite_stat1(tbl, idx, stat AS "
        "(" SLOW "))' WHERE name = 'sqlite_stat1'; PRAGMA schema_version = 99",
        "ALTER TABLE t RENAME v TO tbl; PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = "
        "'CREATE INDEX i ON t(" SLOW ")' WHERE name = 'i'"};

    ck_assert(hf_engine_enable_preemption());
    client_run(forgeries[_i]);
    fx.tick_ms = 15000;
    EXPECT(client_send(), _i == 0 ? "SQLITE_INTERRUPT" : "");
    if (_i == 1)
        verify_indexes();
    fx.tick_ms = 0;
    EXPECT(commit("SELECT * FROM other"), "fine");
}
END_TEST

void add_malformed_tests(Suite *suite)
{
    const char *seeds = getenv("HOLDFAST_SEEDS");
    TCase *c = tcase_create("malformed");

    tcase_add_checked_fixture(c, set_up, client_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, an_endless_table_fails_only_its_own_statements);
    tcase_add_test(c, endless_statistics_are_abandoned);
    tcase_add_test(c, the_catalog_of_a_restricted_user_ends);
    tcase_add_loop_test(c, a_malformed_schema_moves_no_leader_and_can_be_replaced, 0, 2);
    tcase_add_test(c, a_deep_tree_does_not_exhaust_the_stack);
    tcase_add_test(c, vacuum_ends_if_two_trunks_list_each_other);
    tcase_add_loop_test(c, a_cell_past_the_end_of_its_page_is_never_used, 0, 2);
    tcase_add_loop_test(c, random_damage_yields_only_valid_changes, 0,
                        seeds != NULL ? (int)strtol(seeds, NULL, 10) : 20);
    tcase_add_loop_test(c, a_slow_expression_of_the_schema_is_preempted, 0, 2);
    suite_add_tcase(suite, c);
}
