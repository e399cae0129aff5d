/* test_sql_realms.c: SQL requests that outlast the realm of their tenant, and outdated exports. The lanes stay open, as
 * on a node that has not learned of the change. */
#include "sql.h"
#include "suites.h"

#include "command/realm.h"
#include "store/realm_pages.h"

#include <stdlib.h>

#define ADMIN 3

static uint64_t create(struct sim *s)
{
    uint64_t realm = strtoull(story_ask(s, ADMIN, "HF.TENANT CREATE acme password"), NULL, 10);

    ck_assert_uint_ne(realm, 0);
    return realm;
}

static void connect_in(struct sim *s, unsigned client, struct node *n, uint64_t realm)
{
    story_connect(s, client, n);
    s->clients[client].realm = realm;
}

static bool has_database(const struct node *n, uint64_t realm)
{
    struct hf_pages_snapshot *snapshot;
    bool has;

    ck_assert_int_eq(hf_pages_open_realm(hf_state_pages(hf_replica_state(n->node)), realm, true, &snapshot), 0);
    has = snapshot->file != HF_PAGES_NO_FILE;
    hf_pages_release(snapshot);
    return has;
}

static const char *const delayed[] = {
    "INSERT INTO t VALUES (1)",
    "INSERT INTO t VALUES (zeroblob(1500000))", /* its pages are sent ahead */
    "INSERT INTO hf_commands(words) VALUES ('[\"SET\", \"k\", \"late\"]')",
};

/* The write is built before the drop, and follows it so closely that the database still exists. */
START_TEST(test_r615_a_delayed_sql_write_is_refused_in_a_dead_realm)
{
    struct node *l;
    struct sim *s = sql_story(6150, &l);
    uint64_t realm = create(s);
    struct story_answer a, drop;

    connect_in(s, 0, l, realm);
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, delayed[_i]), "OK");
    story_hang(s, l, "hf-sql", 20);
    sql_send(s, 0, delayed[_i], &a);
    story_run(s, 5);
    story_hang(s, l, "hf-state", 40);
    story_send(s, ADMIN, "HF.TENANT DROP acme", &drop);
    story_await(s, &a, 3000);
    ck_assert_str_eq(drop.text, "1");
    ck_assert_str_eq(a.text, HF_ERR_REALM_DEAD);

    connect_in(s, 1, l, create(s));
    story_until(s, 100, !has_database(l, realm));
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE late(k)"), HF_ERR_REALM_DEAD);
    ck_assert(!has_database(l, realm));
    ck_assert_str_eq(sql_ask(s, 1, "SELECT count(*) FROM sqlite_master"), "0");
    ck_assert_str_eq(story_ask(s, 1, "GET k"), "(nil)");
    ck_assert_str_eq(story_ask(s, ADMIN, "GET k"), "(nil)");
    sql_expect_keys(s, "");
    story_end(s);
}
END_TEST

START_TEST(test_r125_a_deposed_leader_does_not_take_a_new_realm_for_a_dead_one)
{
    struct node *l;
    struct sim *s = sql_story(6151, &l);
    struct story_answer a;
    uint64_t realm;

    story_isolate(s, l);
    story_pause(s, l);
    story_connect(s, ADMIN, story_leader(s, l, 10000));
    realm = create(s);
    story_resume(l);
    connect_in(s, 0, l, realm);
    sql_send(s, 0, "CREATE TABLE t(k)", &a);
    story_run(s, 50);
    story_heal_links(s);
    story_await(s, &a, 3000);
    ck_assert_str_eq(a.text, "OK");
    story_end(s);
}
END_TEST

START_TEST(test_r616_a_query_does_not_take_a_deleted_realm_for_an_empty_one)
{
    struct node *l;
    struct sim *s = sql_story(6160, &l);
    struct node *follower = story_other(s, l, NULL);
    uint64_t realm = create(s);
    struct story_answer a;

    connect_in(s, 0, follower, realm);
    connect_in(s, 1, l, realm);
    ck_assert_str_eq(sql_ask(s, 0, "SELECT count(*) FROM sqlite_master"), "0");
    ck_assert(!has_database(l, realm));
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    ck_assert_str_eq(sql_ask(s, 1, "BEGIN|INSERT INTO t VALUES (1)"), "OK");
    story_hang(s, follower, "hf-sql-read", 5000);
    sql_send(s, 0, "SELECT count(*) FROM sqlite_master", &a);
    story_run(s, 20);
    ck_assert_str_eq(story_ask(s, ADMIN, "HF.TENANT DROP acme"), "1");
    ck_assert_str_eq(sql_ask(s, 1, "COMMIT"), HF_ERR_REALM_DEAD);
    story_until(s, 100, !has_database(follower, realm));
    ck_assert(!a.is_done);
    story_await(s, &a, 6000);
    ck_assert_str_eq(a.text, HF_ERR_REALM_DEAD);
    story_end(s);
}
END_TEST

START_TEST(test_r692_the_pages_of_a_deleted_realm_are_not_an_empty_database)
{
    struct node *l;
    struct sim *s = sql_story(6921, &l);
    uint64_t realm = create(s);

    connect_in(s, 0, l, realm);
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    ck_assert_str_ne(story_ask(s, 0, "SQL.PAGES BEGIN default"), HF_ERR_REALM_DEAD);
    ck_assert_str_eq(story_ask(s, ADMIN, "HF.TENANT DROP acme"), "1");
    ck_assert_str_eq(story_ask(s, 0, "SQL.PAGES BEGIN default"), HF_ERR_REALM_DEAD);
    story_until(s, 100, !has_database(l, realm));
    ck_assert_str_eq(story_ask(s, 0, "SQL.PAGES BEGIN default"), HF_ERR_REALM_DEAD);
    story_end(s);
}
END_TEST

/* The stream names the transaction, and the user and the name of the database are the same. */
START_TEST(test_a_read_transaction_does_not_continue_in_another_realm)
{
    struct node *l;
    struct sim *s = sql_story(6161, &l);

    connect_in(s, 0, l, create(s));
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t AS SELECT 'private' AS k"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN TRANSACTION READONLY|SELECT k FROM t"), "private");
    s->clients[1].sql.stream = s->clients[0].sql.stream;
    ck_assert_str_eq(sql_ask(s, 1, "SELECT k FROM t"), HF_SQL_TRANSACTION_ABORTED);
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT"), "OK");
    story_end(s);
}
END_TEST

START_TEST(test_r646_a_node_that_is_cut_off_exports_no_tenant)
{
    struct node *l;
    struct sim *s = sql_story(6460, &l);
    struct node *f = story_other(s, l, NULL);
    struct story_answer export;

    connect_in(s, 0, l, create(s));
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    story_run(s, 200);
    story_isolate(s, f);
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES (1)"), "OK");
    story_connect(s, 1, f);
    story_send(s, 1, "HF.BACKUP START TENANT acme", &export);
    story_await(s, &export, 20000);
    ck_assert_msg(strncmp(export.text, "NOLEADER", 8) == 0, "%s", export.text);
    story_end(s);
}
END_TEST

TCase *sql_realm_cases(void)
{
    TCase *tc = tcase_create("sql_realms");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_r615_a_delayed_sql_write_is_refused_in_a_dead_realm, 0, 3);
    tcase_add_test(tc, test_r125_a_deposed_leader_does_not_take_a_new_realm_for_a_dead_one);
    tcase_add_test(tc, test_r692_the_pages_of_a_deleted_realm_are_not_an_empty_database);
    tcase_add_test(tc, test_r616_a_query_does_not_take_a_deleted_realm_for_an_empty_one);
    tcase_add_test(tc, test_a_read_transaction_does_not_continue_in_another_realm);
    tcase_add_test(tc, test_r646_a_node_that_is_cut_off_exports_no_tenant);
    return tc;
}
