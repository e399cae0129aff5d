/* test_sql.c: the leader's writer of SQL tables: its overlay, open transactions, and pages that are sent ahead. */
#include "sql.h"
#include "suites.h"

#include "base/stats.h"

#include <string.h>

#define LARGE_INSERT(key) "INSERT INTO t VALUES ('" key "', printf('%.*c', 1050000, '" key "'))"

static bool begins(const char *text, const char *word)
{
    return strncmp(text, word, strlen(word)) == 0;
}

static void expect(struct sim *s, struct story_answer *a, const char *beginning)
{
    story_await(s, a, 20000);
    ck_assert_msg(begins(a->text, beginning), "\"%s\" instead of \"%s\"", a->text, beginning);
}

static uint64_t counter(const struct node *n, const char *name)
{
    return hf_counter_get(hf_stats_counter(n->stats, name, NULL, ""));
}

static void hang_journals(struct sim *s, uint64_t ms)
{
    for (unsigned i = 0; i < 3; i++)
        story_hang(s, &s->nodes[i], "hf-journal", ms);
}

static void set_limits(struct node *n, struct hf_sql_limits limits)
{
    hf_tables_set_limits(hf_replica_tables(n->node), &limits);
}

/* ---- the overlay --------------------------------------------------------------------------------------- */

START_TEST(test_sql_writes_do_not_wait_for_the_commit_of_earlier_ones)
{
    struct node *l;
    struct sim *s = sql_story(4201, &l);
    uint64_t before = counter(l, "sql_writes_total");
    struct story_answer a[3];

    hang_journals(s, 100);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 1)", &a[0]);
    story_run(s, 10);
    sql_send(s, 1, "UPDATE t SET v = v + 1 RETURNING v", &a[1]);
    story_run(s, 10);
    sql_send(s, 2, "INSERT INTO t VALUES ('a', 3)", &a[2]);
    story_run(s, 10);
    ck_assert_uint_eq(counter(l, "sql_writes_total"), before + 3);
    ck_assert(!a[0].is_done && !a[1].is_done && !a[2].is_done);
    expect(s, &a[0], "OK");
    expect(s, &a[1], "2");
    expect(s, &a[2], "SQLITE_CONSTRAINT");
    ck_assert_uint_eq(counter(l, "sql_reruns_total"), 0);
    story_end(s);
}
END_TEST

/* The row of the first is in the overlay when the second runs, and its command then fails at apply. */
START_TEST(test_sql_a_write_that_was_built_on_a_declined_one_runs_again)
{
    struct node *l;
    struct sim *s = sql_story(4202, &l);
    struct story_answer a[4];

    ck_assert_str_eq(story_ask(s, 0, "SET text x"), "OK");
    story_connect(s, 1, story_other(s, l, NULL));
    hang_journals(s, 50);
    sql_send(
        s, 0,
        "BEGIN|INSERT INTO t VALUES ('a', 1)|INSERT INTO hf_commands(words) VALUES ('[\"INCR\", \"text\"]')|COMMIT",
        &a[0]);
    story_run(s, 5);
    sql_send(s, 1, "INSERT INTO t VALUES ('b', (SELECT count(*) FROM t)) RETURNING v", &a[1]);
    sql_send(s, 1, "INSERT INTO t VALUES ('a', (SELECT count(*) FROM t)) RETURNING v", &a[2]);
    story_run(s, 10); /* The writes must be proposed first, because those after an opening wait for its confirmation. */
    sql_send(s, 2, "BEGIN|SELECT count(*) FROM t WHERE v = 1 AND k = 'a'", &a[3]);
    expect(s, &a[0], "ERR");
    story_await(s, &a[3], 1000);
    ck_assert_str_eq(sql_ask(s, 2, "SELECT count(*) FROM t WHERE v = 1 AND k = 'a'"), a[3].text);
    ck_assert_str_eq(sql_ask(s, 2, "COMMIT"), "OK");
    expect(s, &a[1], "0");
    expect(s, &a[2], "1");
    ck_assert_uint_ge(counter(l, "sql_reruns_total"), 1);
    sql_expect_keys(s, "a b");
    story_end(s);
}
END_TEST

/* The other nodes elect a leader and delete the row, while the former leader still has it. */
START_TEST(test_sql_a_deposed_leader_does_not_report_a_conflict)
{
    struct node *l;
    struct sim *s = sql_story(4203, &l);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 1)"), "OK");
    story_pause(s, l);
    story_isolate(s, l);
    story_connect(s, 1, story_leader(s, l, 5000));
    ck_assert_str_eq(sql_ask(s, 1, "DELETE FROM t"), "OK");
    story_resume(l);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 2)", &a);
    story_run(s, 50);
    story_heal_links(s);
    expect(s, &a, "OK");
    sql_expect_keys(s, "a");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_conflict_with_a_lost_write_is_not_reported)
{
    struct node *l;
    struct sim *s = sql_story(4204, &l);
    struct story_answer a[2];

    story_isolate(s, l);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 1)", &a[0]);
    sql_send(s, 1, "INSERT INTO t VALUES ('a', 2)", &a[1]);
    story_run(s, 50);
    ck_assert_msg(!a[1].is_done, "%s", a[1].text);
    expect(s, &a[0], "UNKNOWN");
    expect(s, &a[1], "UNKNOWN");
    story_leader(s, l, 5000);
    story_heal_links(s);
    story_run(s, 1000);
    story_hand_over(s, l);
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('b', 1)"), "OK");
    sql_expect_keys(s, "b");
    story_end(s);
}
END_TEST

/* The leader dies after the followers have stored the write, and before it answers. */
START_TEST(test_sql_a_write_is_not_sent_to_a_second_leader)
{
    struct node *l;
    struct sim *s = sql_story(4205, &l);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 0)"), "OK");
    story_connect(s, 0, story_other(s, l, NULL));
    story_hang(s, l, "hf-state", 10000);
    sql_send(s, 0, "UPDATE t SET v = v + 1", &a);
    story_run(s, 50);
    story_crash(s, l);
    expect(s, &a, "OK");
    ck_assert_str_eq(sql_ask(s, 0, "SELECT v FROM t"), "1");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_new_leader_applies_earlier_entries_first)
{
    struct node *l;
    struct sim *s = sql_story(4206, &l);
    struct node *next = story_other(s, l, NULL);

    story_hang(s, next, "hf-state", 4000);
    story_cut(s, l, story_other(s, l, next)); /* only `next` can take its place */
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 1)"), "OK");
    story_crash(s, l);
    ck_assert_ptr_eq(story_leader(s, l, 3000), next);
    story_connect(s, 0, next);
    ck_assert_str_eq(sql_ask(s, 0, "UPDATE t SET v = v + 1 RETURNING v"), "2");
    ck_assert_uint_eq(counter(next, "sql_reruns_total"), 0);
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_later_write_of_the_connection_does_not_overtake)
{
    struct node *l;
    struct sim *s = sql_story(4207, &l);
    struct story_answer a[2];

    story_connect(s, 0, story_other(s, l, NULL));
    story_hang(s, l, "hf-sql", 100);
    sql_send(s, 0, "INSERT INTO hf_commands(words) VALUES ('[\"SET\", \"k\", \"first\"]')", &a[0]);
    story_send(s, 0, "SET k second", &a[1]);
    ck_assert_str_eq(story_ask(s, 1, "SET other x"), "OK");
    ck_assert(!a[0].is_done);
    expect(s, &a[0], "OK");
    expect(s, &a[1], "OK");
    ck_assert_str_eq(story_ask(s, 1, "GET k"), "second");
    story_end(s);
}
END_TEST

/* The second user has the next turn at the writer. */
START_TEST(test_r401_a_write_of_another_user_does_not_overtake_its_connection)
{
    struct node *l;
    struct sim *s = sql_story(4010, &l);
    struct story_answer a[3];

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    story_hang(s, l, "hf-sql", 500);
    sql_send(s, 1, "INSERT INTO t VALUES ('a', 0)", &a[0]);
    story_run(s, 10);
    sql_send(s, 0, "UPDATE t SET v = 1", &a[1]);
    s->clients[0].user = "u";
    sql_send(s, 0, "UPDATE t SET v = 2", &a[2]);
    for (int i = 0; i < 3; i++)
        expect(s, &a[i], "OK");
    ck_assert_str_eq(sql_ask(s, 1, "SELECT v FROM t"), "2");
    story_end(s);
}
END_TEST

/* ---- a slow writer ------------------------------------------------------------------------------------- */

START_TEST(test_sql_leadership_is_transferred_while_a_statement_runs)
{
    struct node *l;
    struct sim *s = sql_story(4208, &l);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct story_answer a[2];

    limits.statement_ms = 100;
    set_limits(l, limits);
    story_connect(s, 1, story_other(s, l, NULL));
    story_hang(s, l, "hf-sql", 60000);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 1)", &a[0]);
    sql_send(s, 1, "INSERT INTO t VALUES ('b', 1)", &a[1]);
    story_run(s, 50);
    if (_i == 0) /* otherwise the leader notices that its thread hangs */
        story_hand_over(s, story_other(s, l, NULL));
    expect(s, &a[0], "OK");
    expect(s, &a[1], "OK");
    ck_assert_ptr_ne(story_leader_now(s), l);
    story_hang(s, l, "hf-sql", 0);
    story_hand_over(s, l);
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('c', 1)"), "OK");
    sql_expect_keys(s, "a b c");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_revocation_and_a_pause_apply_to_a_running_write)
{
    struct node *l;
    struct sim *s = sql_story(4209, &l);
    struct story_answer a;

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    s->clients[0].user = "u";
    story_hang(s, l, "hf-sql", 100);
    sql_send(s, 0, "INSERT INTO t VALUES ('a', 1)", &a);
    story_run(s, 10);
    ck_assert_str_eq(story_ask(s, 1, "CLIENT PAUSE 5000 WRITE"), "OK");
    story_run(s, 1000);
    ck_assert(!a.is_done);
    ck_assert_str_eq(story_ask(s, 1, "CLIENT UNPAUSE"), "OK");
    expect(s, &a, "OK");

    story_hang(s, l, "hf-sql", 100);
    sql_send(s, 0, "INSERT INTO t VALUES ('b', 1)", &a);
    story_run(s, 10);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u resetkeys"), "OK");
    expect(s, &a, "SQLITE_AUTH");

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u allkeys"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('c', 1)"), "OK");
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u resetkeys"), "OK");
    ck_assert(begins(sql_ask(s, 0, "COMMIT"), "TRANSACTION_"));
    sql_expect_keys(s, "a");
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_full_disk_refuses_only_growth)
{
    struct node *l;
    struct sim *s = sql_story(4210, &l);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 1), ('b', 1)"), "OK");
    story_hang(s, l, "hf-sql", 300);
    sql_send(s, 0, "INSERT INTO t VALUES ('c', zeroblob(100000))", &a);
    story_run(s, 10);
    hf_dispatcher_set_full_node(hf_replica_dispatcher(l->node), 2);
    expect(s, &a, "SQLITE_FULL");
    ck_assert(begins(sql_ask(s, 0, "INSERT INTO hf_commands(words) VALUES ('[\"SET\", \"k\", \"v\"]')"), "NOSPACE"));
    ck_assert_str_eq(sql_ask(s, 0, "DELETE FROM t WHERE k = 'a'"), "OK");
    hf_dispatcher_set_full_node(hf_replica_dispatcher(l->node), 0);
    sql_expect_keys(s, "b");
    story_end(s);
}
END_TEST

/* ---- open transactions --------------------------------------------------------------------------------- */

START_TEST(test_sql_open_transactions_are_served_in_order)
{
    struct node *l;
    struct sim *s = sql_story(4211, &l);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct story_answer a[3];

    for (unsigned i = 0; i < 3; i++)
        story_connect(s, i, &s->nodes[i]);
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN DEFERRED|SELECT count(*) FROM t"), "0");
    sql_send(s, 1, "BEGIN DEFERRED|SELECT count(*) FROM t", &a[1]);
    story_run(s, 20);
    sql_send(s, 2, "INSERT INTO t VALUES ('c', (SELECT count(*) FROM t)) RETURNING v", &a[2]);
    story_run(s, 20);
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 1)"), "OK");
    ck_assert_str_eq(sql_ask(s, 3, "SELECT count(*) FROM t"), "0");
    ck_assert(!a[1].is_done);
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT"), "OK");
    expect(s, &a[1], "1");
    ck_assert_str_eq(sql_ask(s, 1, "INSERT INTO t VALUES ('b', 1)|COMMIT"), "OK");
    expect(s, &a[2], "2");

    limits.queue_ms = 200;
    set_limits(l, limits);
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('d', 1)"), "OK");
    ck_assert(begins(sql_ask(s, 1, "INSERT INTO t VALUES ('late', 1)"), "SQLITE_BUSY"));
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT"), "OK");
    sql_expect_keys(s, "a b c d");
    story_end(s);
}
END_TEST

static uint64_t applied_index(const struct node *n)
{
    return hf_state_applied_index(hf_replica_state(n->node));
}

/* Both begin at once, so the second one waits for the commit of the first. */
START_TEST(test_sql_an_interactive_transaction_makes_one_entry)
{
    static const char *const openings[] = {"BEGIN IMMEDIATE", "BEGIN", "BEGIN DEFERRED|UPDATE t SET v = v + 0"};
    struct node *l;
    struct sim *s = sql_story(4217, &l);
    struct story_answer a[2];
    uint64_t before;

    story_connect(s, 1, story_other(s, l, NULL));
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', 0)"), "OK");
    before = applied_index(l);
    ck_assert_str_eq(sql_ask(s, 0, openings[_i]), "OK");
    sql_send(s, 1, openings[_i], &a[1]);
    ck_assert_str_eq(sql_ask(s, 0, "UPDATE t SET v = v + 1 RETURNING v"), "1");
    ck_assert_uint_eq(applied_index(l), before);
    hang_journals(s, 100);
    sql_send(s, 0, "COMMIT", &a[0]);
    story_run(s, 50);
    ck_assert(!a[0].is_done && !a[1].is_done);
    expect(s, &a[0], "OK");
    expect(s, &a[1], "OK");
    ck_assert_str_eq(sql_ask(s, 1, "UPDATE t SET v = v + 1 RETURNING v"), "2");
    ck_assert_str_eq(sql_ask(s, 1, "COMMIT"), "OK");
    ck_assert_uint_eq(applied_index(l), before + 2);
    story_end(s);
}
END_TEST

/* The former leader has confirmed an earlier transaction, and does not know that the row has changed since. */
START_TEST(test_sql_a_deposed_leader_does_not_open_a_transaction)
{
    struct node *l;
    struct sim *s = sql_story(4218, &l);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "BEGIN IMMEDIATE|INSERT INTO t VALUES ('a', 'old')"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT"), "OK");
    story_pause(s, l);
    story_isolate(s, l);
    story_connect(s, 1, story_leader(s, l, 5000));
    ck_assert_str_eq(sql_ask(s, 1, "UPDATE t SET v = 'new'"), "OK");
    story_resume(l);
    sql_send(s, 0, "BEGIN IMMEDIATE|SELECT v FROM t", &a);
    story_run(s, 50);
    ck_assert_msg(!a.is_done, "%s", a.text);
    story_heal_links(s);
    expect(s, &a, "new");
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT"), "OK");
    story_end(s);
}
END_TEST

/* The row is in the overlay, and its entry reaches no disk before the leader's gate passes. It then fails at apply. */
START_TEST(test_sql_a_transaction_does_not_begin_with_the_rows_of_a_declined_write)
{
    struct node *l;
    struct sim *s = sql_story(4219, &l);
    struct story_answer a[2];

    ck_assert_str_eq(story_ask(s, 0, "SET text x"), "OK");
    hang_journals(s, 100);
    sql_send(
        s, 0,
        "BEGIN|INSERT INTO t VALUES ('a', 1)|INSERT INTO hf_commands(words) VALUES ('[\"INCR\", \"text\"]')|COMMIT",
        &a[0]);
    story_run(s, 5);
    sql_send(s, 1, "BEGIN IMMEDIATE|SELECT count(*) FROM t", &a[1]);
    expect(s, &a[0], "ERR");
    expect(s, &a[1], "0");
    ck_assert_str_eq(sql_ask(s, 1, "COMMIT"), "OK");
    story_end(s);
}
END_TEST

enum loss { LOSS_IDLE, LOSS_AGE, LOSS_LEADER, LOSS_LINK, LOSS_CONNECTION, LOSS_REPLY, LOSSES };

static void lose_transaction(struct sim *s, enum loss loss)
{
    struct node *l = story_leader_now(s), *f = story_other(s, l, NULL);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct hf_sql_stream earlier;

    limits.idle_ms = loss == LOSS_IDLE ? 200 : 60000;
    limits.transaction_ms = loss == LOSS_AGE ? 200 : 60000;
    set_limits(l, limits);
    story_connect(s, 0, f);
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('a', 1)"), "OK");
    earlier = s->clients[0].sql.stream;
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('b', 1)"), "OK");
    if (loss == LOSS_LEADER)
        story_hand_over(s, f);
    if (loss == LOSS_LINK)
        hf_link_close(hf_consensus_proxy_link(story_member(f), l->id));
    if (loss == LOSS_CONNECTION)
        story_connect(s, 0, f);
    if (loss == LOSS_REPLY)
        s->clients[0].sql.stream = earlier;
    story_run(s, 300);
    if (loss == LOSS_AGE) { /* the limit applies only while another write waits */
        ck_assert_str_eq(sql_ask(s, 0, "SELECT count(*) FROM t WHERE k < 'c'"), "2");
        ck_assert_str_eq(sql_ask(s, 1, "REPLACE INTO t VALUES ('other', 1)"), "OK");
    }
}

/* The client cannot know that its transaction has ended. Its next statement must not commit alone. */
START_TEST(test_sql_a_lost_transaction_refuses_statements_until_rollback)
{
    struct node *l;
    struct sim *s = sql_story(4212, &l);

    for (enum loss loss = LOSS_IDLE; loss < LOSSES; loss++) {
        lose_transaction(s, loss);
        ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('c', 1)"),
                         loss <= LOSS_AGE ? HF_SQL_TRANSACTION_TIMEOUT : HF_SQL_TRANSACTION_ABORTED);
        ck_assert_str_eq(sql_ask(s, 1, "REPLACE INTO t VALUES ('other', 1)"), "OK");
        ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('d', 1)"), HF_SQL_TRANSACTION_ABORTED);
        ck_assert_str_eq(sql_ask(s, 0, "ROLLBACK|REPLACE INTO t VALUES ('e', 1)"), "OK");
        sql_expect_keys(s, "e other");
    }
    story_end(s);
}
END_TEST

START_TEST(test_sql_a_transaction_belongs_to_its_connection)
{
    struct node *l;
    struct sim *s = sql_story(4213, &l);
    struct story_answer a;

    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('a', 1)"), "OK");
    s->clients[1].sql.stream = s->clients[0].sql.stream;
    sql_send(s, 1, "INSERT INTO t VALUES ('b', 1)|COMMIT", &a);
    story_run(s, 50);
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT|BEGIN|INSERT INTO t VALUES ('c', 1)"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "COMMIT; BEGIN; INSERT INTO t VALUES ('d', 1)"), "OK");
    ck_assert_str_eq(sql_ask(s, 2, "SELECT k FROM t ORDER BY k"), "a c");
    ck_assert_str_eq(sql_ask(s, 0, "ROLLBACK"), "OK");
    expect(s, &a, HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, "a c");
    story_end(s);
}
END_TEST

/* ---- large transactions -------------------------------------------------------------------------------- */

/* The pages are applied, and the command that would make them visible is never proposed. */
START_TEST(test_sql_pages_of_a_dead_leader_never_become_visible)
{
    struct node *l;
    struct sim *s = sql_story(4215, &l);
    struct story_answer a[2];

    sql_send(s, 1, LARGE_INSERT("a"), &a[0]); /* another node would send it again */
    while (counter(l, "sql_pages_ahead_total") == 0)
        ck_assert(story_step(s));
    story_hang(s, l, "hf-state", 10000);
    story_run(s, 100);
    story_crash(s, l);
    story_connect(s, 0, story_other(s, l, NULL));
    sql_send(s, 0, LARGE_INSERT("c"), &a[0]);
    sql_send(s, 0, "INSERT INTO t VALUES ('d', (SELECT length(ltrim(v, 'c')) FROM t WHERE k = 'c')) RETURNING v",
             &a[1]);
    expect(s, &a[0], "OK");
    expect(s, &a[1], "0");
    sql_expect_keys(s, "c d");
    story_end(s);
}
END_TEST

/* A part of the reused free pages is written, and the transaction is lost. */
START_TEST(test_sql_free_pages_of_a_dead_leader_stay_free)
{
    struct node *l;
    struct sim *s = sql_story(4216, &l);
    struct story_answer a;
    uint64_t n_ahead;

    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('a', zeroblob(4500000))"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "DELETE FROM t"), "OK");
    n_ahead = counter(l, "sql_pages_ahead_total");
    sql_send(s, 1, "INSERT INTO t VALUES ('b', printf('%.4400000c', 'b'))", &a);
    while (counter(l, "sql_pages_ahead_total") < n_ahead + 3 * UINT64_C(256))
        ck_assert(story_step(s));
    story_crash(s, l);
    story_connect(s, 0, story_other(s, l, NULL));
    sql_send(s, 0, "INSERT INTO t VALUES ('c', printf('%.4400000c', 'c'))", &a);
    expect(s, &a, "OK");
    ck_assert_str_eq(sql_ask(s, 0, "SELECT length(v), length(ltrim(v, 'c')) FROM t"), "4400000 0");
    ck_assert_str_eq(sql_ask(s, 0, "PRAGMA integrity_check"), "ok");
    ck_assert_str_eq(sql_ask(s, 0, "SELECT page_count < 1200 FROM pragma_page_count"), "1");
    sql_expect_keys(s, "c");
    story_end(s);
}
END_TEST

/* Runs one of the simulator's workloads that use SQL, with disk faults enabled but none injected. */
static void run_workload(unsigned which, unsigned mishaps)
{
    static const enum work works[] = {WORK_SQL, WORK_TENANT, WORK_REALM};
    struct sim *s = story_of(3, 8110 + which);

    s->faults |= FAULT_EIO;
    s->shards[0]->mishaps = mishaps;
    s->works = 1u << works[which];
    story_run(s, 4000);
    ck_assert_uint_gt(s->sql.fates.len + s->tally[TALLY_ORDER], 20);
    story_end(s);
}

START_TEST(test_sql_no_statement_fails_on_intact_disks)
{
    run_workload((unsigned)_i, 0);
}
END_TEST

START_TEST(test_sql_damage_explains_only_errors_of_the_disk)
{
    run_workload((unsigned)_i, MISHAP_DAMAGE | MISHAP_EIO | MISHAP_FULL);
}
END_TEST

TCase *sql_cases(void)
{
    TCase *tc = tcase_create("sql");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_sql_writes_do_not_wait_for_the_commit_of_earlier_ones);
    tcase_add_test(tc, test_sql_a_write_that_was_built_on_a_declined_one_runs_again);
    tcase_add_test(tc, test_sql_a_deposed_leader_does_not_report_a_conflict);
    tcase_add_test(tc, test_sql_a_conflict_with_a_lost_write_is_not_reported);
    tcase_add_test(tc, test_sql_a_write_is_not_sent_to_a_second_leader);
    tcase_add_test(tc, test_sql_a_new_leader_applies_earlier_entries_first);
    tcase_add_test(tc, test_sql_a_later_write_of_the_connection_does_not_overtake);
    tcase_add_test(tc, test_r401_a_write_of_another_user_does_not_overtake_its_connection);
    tcase_add_loop_test(tc, test_sql_leadership_is_transferred_while_a_statement_runs, 0, 2);
    tcase_add_test(tc, test_sql_a_revocation_and_a_pause_apply_to_a_running_write);
    tcase_add_test(tc, test_sql_a_full_disk_refuses_only_growth);
    tcase_add_test(tc, test_sql_open_transactions_are_served_in_order);
    tcase_add_loop_test(tc, test_sql_an_interactive_transaction_makes_one_entry, 0, 3);
    tcase_add_test(tc, test_sql_a_deposed_leader_does_not_open_a_transaction);
    tcase_add_test(tc, test_sql_a_transaction_does_not_begin_with_the_rows_of_a_declined_write);
    tcase_add_test(tc, test_sql_a_lost_transaction_refuses_statements_until_rollback);
    tcase_add_test(tc, test_sql_a_transaction_belongs_to_its_connection);
    tcase_add_test(tc, test_sql_pages_of_a_dead_leader_never_become_visible);
    tcase_add_test(tc, test_sql_free_pages_of_a_dead_leader_stay_free);
    tcase_add_loop_test(tc, test_sql_no_statement_fails_on_intact_disks, 0, 3);
    tcase_add_loop_test(tc, test_sql_damage_explains_only_errors_of_the_disk, 0, 3);
    return tc;
}
