/* test_sql_databases.c: the writers of named SQL databases, and a database that is dropped and created again. */
#include "sql.h"
#include "suites.h"

#include "base/stats.h"

#include <string.h>

#define TABLE "CREATE TABLE t(k PRIMARY KEY, v)"
#define ADMIN 3 /* the client that drops and creates */

static void expect(struct sim *s, struct story_answer *a, const char *beginning)
{
    story_await(s, a, 3000); /* less than sql-idle-timeout */
    ck_assert_msg(strncmp(a->text, beginning, strlen(beginning)) == 0, "\"%s\" instead of \"%s\"", a->text, beginning);
}

static void expect_of(struct sim *s, unsigned client, const char *text, const char *beginning)
{
    struct story_answer a;

    sql_send(s, client, text, &a);
    expect(s, &a, beginning);
}

/* All clients use the database `acme`, which is empty. */
static struct sim *acme_story(uint64_t seed, struct node **leader)
{
    struct sim *s = sql_story(seed, leader);

    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE CREATE acme"), "OK");
    for (unsigned i = 0; i < CLIENTS; i++)
        s->clients[i].sql.database = "acme";
    return s;
}

static void recreate(struct sim *s)
{
    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE DROP acme"), "OK");
    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE CREATE acme"), "OK");
}

/* Both databases are empty, so the sum of the pages does not distinguish them. */
START_TEST(test_sql_a_write_in_flight_does_not_reach_a_new_database_of_its_name)
{
    struct node *l;
    struct sim *s = acme_story(5601, &l);
    struct story_answer a[2];

    expect_of(s, 0, "BEGIN IMMEDIATE|ROLLBACK", "OK");
    story_hang(s, l, "hf-sql", 60);
    sql_send(s, 0, "CREATE TABLE running(k)", &a[0]);
    story_run(s, 5);
    sql_send(s, 1, "CREATE TABLE queued(k)", &a[1]);
    story_run(s, 5);
    recreate(s);
    ck_assert(!a[0].is_done);
    expect(s, &a[0], "NODATABASE");
    expect(s, &a[1], "NODATABASE");
    expect_of(s, 0, "BEGIN IMMEDIATE|SELECT count(*) FROM sqlite_master", "0");
    expect_of(s, 0, TABLE "|INSERT INTO t VALUES ('new', 1)|COMMIT", "OK");
    sql_expect_keys(s, "new");
    story_end(s);
}
END_TEST

/* The new database has the same change counter and schema cookie, so SQLite would trust its cache. */
START_TEST(test_sql_connections_and_transactions_end_with_their_database)
{
    struct node *l;
    struct sim *s = acme_story(5602, &l);
    struct story_answer queued;

    story_connect(s, 1, story_other(s, l, NULL));
    expect_of(s, 0, TABLE "|INSERT INTO t VALUES ('old', 1)", "OK");
    expect_of(s, 1, "BEGIN TRANSACTION READONLY|SELECT k FROM t", "old");
    sql_expect_keys(s, "old");
    expect_of(s, 0, "BEGIN|INSERT INTO t VALUES ('open', 1)", "OK");
    sql_send(s, 2, "CREATE TABLE queued(k)", &queued);
    story_run(s, 5);
    recreate(s);
    expect_of(s, ADMIN, TABLE "|INSERT INTO t VALUES ('new', 1)", "OK");
    expect(s, &queued, "NODATABASE");
    expect_of(s, 0, "INSERT INTO t VALUES ('late', 1)|COMMIT", HF_SQL_TRANSACTION_ABORTED);
    expect_of(s, 1, "SELECT k FROM t", HF_SQL_TRANSACTION_ABORTED);
    expect_of(s, 1, "ROLLBACK|SELECT k FROM t", "new");
    sql_expect_keys(s, "new");

    expect_of(s, 0, "ROLLBACK|BEGIN|INSERT INTO t VALUES ('open', 1)", "OK");
    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE DROP acme"), "OK");
    expect_of(s, 0, "COMMIT", "NODATABASE");
    expect_of(s, 1, "SELECT 1", "NODATABASE");
    ck_assert_int_eq(hf_gauge_get(hf_stats_gauge(l->stats, "sql_write_transactions", NULL, "")), 0);
    story_end(s);
}
END_TEST

/* Its node has not applied the change, and its reads have the same results in the new database. */
START_TEST(test_sql_a_deferred_transaction_ends_with_its_database)
{
    struct node *l;
    struct sim *s = acme_story(5606, &l);
    struct node *follower = story_other(s, l, NULL);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;

    limits.defers = true;
    hf_tables_set_limits(hf_replica_tables(follower->node), &limits);
    story_connect(s, 0, follower);
    expect_of(s, ADMIN, TABLE, "OK");
    expect_of(s, 0, "BEGIN|SELECT count(*) FROM t", "0");
    expect_of(s, 0, "INSERT INTO t VALUES ('old', 1)|COMMIT", "OK");
    expect_of(s, 0, "BEGIN|SELECT count(*) FROM t WHERE k = 'late'", "0");
    story_lag(s, follower, 500);
    recreate(s);
    expect_of(s, ADMIN, TABLE, "OK");
    expect_of(s, 0, "INSERT INTO t VALUES ('late', 1)", HF_SQL_TRANSACTION_ABORTED);
    expect_of(s, 0, "ROLLBACK|INSERT INTO t VALUES ('new', 1)", "OK");
    sql_expect_keys(s, "new");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_transaction_does_not_continue_in_another_database)
{
    struct node *l;
    struct sim *s = acme_story(5603, &l);

    expect_of(s, 0, TABLE "|BEGIN|INSERT INTO t VALUES ('a', 1)", "OK");
    expect_of(s, 1, "BEGIN TRANSACTION READONLY|SELECT count(*) FROM t", "0");
    for (unsigned i = 0; i < CLIENTS; i++)
        s->clients[i].sql.database = NULL;
    expect_of(s, 0, "INSERT INTO t VALUES ('b', 1)|COMMIT", HF_SQL_TRANSACTION_ABORTED);
    expect_of(s, 1, "SELECT count(*) FROM t", HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, "");
    story_end(s);
}
END_TEST

/* Another node has shown that the database is dropped, and the leader has not applied that yet. */
START_TEST(test_sql_a_transaction_does_not_begin_in_a_dropped_database)
{
    struct node *l;
    struct sim *s = acme_story(5607, &l);
    struct story_answer a[2];

    story_connect(s, 1, story_other(s, l, NULL));
    expect_of(s, 0, TABLE "|INSERT INTO t VALUES ('old', 1)", "OK");
    story_hang(s, l, "hf-state", 500);
    story_send(s, ADMIN, "SQL.DATABASE DROP acme", &a[0]);
    story_run(s, 100);
    expect_of(s, 1, "SELECT k FROM t", "NODATABASE");
    ck_assert(!a[0].is_done);
    sql_send(s, 0, "BEGIN IMMEDIATE|SELECT k FROM t", &a[1]);
    expect(s, &a[1], "NODATABASE");
    expect(s, &a[0], "OK");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_deposed_leader_does_not_report_a_missing_database)
{
    struct node *l;
    struct sim *s = acme_story(5604, &l);
    struct story_answer a;

    expect_of(s, 0, TABLE, "OK");
    story_pause(s, l);
    story_isolate(s, l);
    story_connect(s, ADMIN, story_leader(s, l, 5000));
    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE CREATE later"), "OK");
    story_resume(l);
    s->clients[0].sql.database = "later";
    sql_send(s, 0, TABLE, &a);
    story_run(s, 50);
    story_heal_links(s);
    expect(s, &a, "OK");
    story_end(s);
}
END_TEST

/* The first write waits for an open transaction in its database, and the second one need not. */
START_TEST(test_sql_writes_of_a_connection_to_two_databases_keep_their_order)
{
    struct node *l;
    struct sim *s = acme_story(5605, &l);
    struct story_answer a[2];

    expect_of(s, 1, "BEGIN|" TABLE, "OK");
    sql_send(s, 0, "INSERT INTO hf_commands(words) VALUES ('[\"SET\", \"k\", \"first\"]')", &a[0]);
    s->clients[0].sql.database = s->clients[2].sql.database = NULL;
    sql_send(s, 0, "INSERT INTO hf_commands(words) VALUES ('[\"SET\", \"k\", \"second\"]')", &a[1]);
    expect_of(s, 2, "INSERT INTO t VALUES ('a', 1)", "OK");
    story_run(s, 50);
    expect_of(s, 1, "COMMIT", "OK");
    expect(s, &a[0], "OK");
    expect(s, &a[1], "OK");
    ck_assert_str_eq(story_ask(s, 1, "GET k"), "second");
    story_end(s);
}
END_TEST

START_TEST(test_sql_readers_close_the_connections_that_they_no_longer_use)
{
    struct node *l;
    struct sim *s = acme_story(5607, &l);
    struct hf_gauge *idle = hf_stats_gauge(l->stats, "sql_read_idle_connections", NULL, "");

    s->clients[1].sql.database = NULL;
    expect_of(s, 0, "SELECT count(*) FROM sqlite_master", "0");
    ck_assert_str_eq(story_ask(s, ADMIN, "SQL.DATABASE DROP acme"), "OK");
    for (unsigned i = 0; i < 5; i++) {
        expect_of(s, 1, "SELECT count(*) FROM t", "0");
        story_run(s, 25000);
        ck_assert_int_ge(hf_gauge_get(idle), i < 2 ? 2 : 1);
    }
    ck_assert_int_eq(hf_gauge_get(idle), 1);
    story_run(s, 100000);
    ck_assert_int_eq(hf_gauge_get(idle), 0);
    expect_of(s, 1, "SELECT count(*) FROM t", "0");
    story_end(s);
}
END_TEST

TCase *sql_database_cases(void)
{
    TCase *tc = tcase_create("sql_databases");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_sql_a_write_in_flight_does_not_reach_a_new_database_of_its_name);
    tcase_add_test(tc, test_sql_connections_and_transactions_end_with_their_database);
    tcase_add_test(tc, test_sql_a_deferred_transaction_ends_with_its_database);
    tcase_add_test(tc, test_sql_a_transaction_does_not_continue_in_another_database);
    tcase_add_test(tc, test_sql_a_transaction_does_not_begin_in_a_dropped_database);
    tcase_add_test(tc, test_sql_a_deposed_leader_does_not_report_a_missing_database);
    tcase_add_test(tc, test_sql_writes_of_a_connection_to_two_databases_keep_their_order);
    tcase_add_test(tc, test_sql_readers_close_the_connections_that_they_no_longer_use);
    return tc;
}
