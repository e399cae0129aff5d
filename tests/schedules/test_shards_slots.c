/* test_shards_slots.c: scripts, triggers, SQL transactions and retries whose slots leave in a split. Shard 0 is node 0,
 * and node 1 becomes the child. The SQL databases `a` and `b` have the slots of these tags. */
#include "shards.h"
#include "sql.h"
#include "suites.h"

#include "replica/replica.h"
#include "store/pages.h"

#include <stdlib.h>
#include <string.h>

#define TABLE   "CREATE TABLE t(k PRIMARY KEY, v)"
#define WAIT_MS 5000u

/* All clients are connected to node 0, and use the table t of this database. */
static struct sim *before_split(const char *database, uint64_t seed)
{
    struct sim *s = story_new(seed);

    s->has_no_model = true;
    story_begin_idle(s, 1, 2);
    for (unsigned i = 0; i < CLIENTS; i++) {
        story_connect(s, i, &s->nodes[0]);
        s->clients[i].sql.database = database;
    }
    ck_assert_str_eq(story_askf(s, 0, "SQL.DATABASE CREATE %s", database), "OK");
    ck_assert_str_eq(sql_ask(s, 0, TABLE), "OK");
    story_assign(s, 0, 1, 1);
    story_run(s, 2000); /* the learner becomes ready, so that the split begins at once */
    return s;
}

/* The commands below arrive while the slot waits, before the cleanup, and after it. */
static const enum story_step steps[] = {STORY_APPLIED, STORY_DECIDED, STORY_COMPLETE};

START_TEST(test_r234_a_script_cannot_use_an_undeclared_key_that_has_left)
{
    static const char *const writes = "EVAL redis.call('INCR',KEYS[1]);redis.pcall('INCR','{a}n');return(1) 1 {b}n";
    static const char *const reads = "EVAL_RO return(redis.call('GET','{a}n')) 1 {b}n";
    struct sim *s = before_split("b", 1);

    ck_assert_str_eq(story_ask(s, 0, writes), "1");
    ck_assert_str_eq(story_ask(s, 0, reads), "1");
    story_split(s, 0, STORY_UPPER, 1, 1, steps[_i]);
    story_assert_begins(story_ask(s, 0, writes), "CROSSSLOT");
    story_assert_begins(story_ask(s, 0, reads), "CROSSSLOT");
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(story_ask(s, 0, "GET {a}n"), "1");
    ck_assert_str_eq(story_ask(s, 0, "GET {b}n"), "1");
    story_end(s);
}
END_TEST

START_TEST(test_r234_a_trigger_cannot_use_a_key_that_has_left)
{
    struct sim *s = before_split("b", 2);

    ck_assert_str_eq(sql_ask(s, 0,
                             "CREATE TRIGGER tally AFTER INSERT ON t BEGIN INSERT INTO hf_commands VALUES "
                             "(json_array('INCR', '{b}n')), (json_array('INCR', '{a}n')); END"),
                     "OK");
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('before', 1)"), "OK");
    story_split(s, 0, STORY_UPPER, 1, 1, steps[_i]);
    ck_assert_ptr_nonnull(strstr(sql_ask(s, 0, "INSERT INTO t VALUES ('after', 1)"), "CROSSSLOT"));
    story_continue(s, STORY_COMPLETE);
    sql_expect_keys(s, "before");
    ck_assert_str_eq(story_ask(s, 0, "GET {a}n"), "1");
    ck_assert_str_eq(story_ask(s, 0, "GET {b}n"), "1");
    story_end(s);
}
END_TEST

/* The statement passes the leader's first check before the split. It has its pages while the slot waits, or after the
 * cleanup has dropped its database. */
static void split_during(struct sim *s, const char *statement, bool is_after_cleanup, struct story_answer *a)
{
    story_hang(s, &s->nodes[0], "hf-sql", is_after_cleanup ? 2000 : 100);
    sql_send(s, 0, statement, a);
    story_run(s, 5);
    story_split(s, 0, STORY_UPPER, 1, 1, is_after_cleanup ? STORY_COMPLETE : STORY_FORKED);
    if (!is_after_cleanup) {
        story_cut_shards(s, 0, 1);
        story_run(s, 200);
        story_heal_links(s);
    }
    ck_assert_msg(!a->is_done, "%s", a->text);
    story_await(s, a, WAIT_MS);
    story_continue(s, STORY_COMPLETE);
}

START_TEST(test_r230_a_transaction_does_not_commit_in_the_parent)
{
    struct sim *s = before_split("a", 3);
    struct story_answer commit;

    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('open', 1)"), "OK");
    split_during(s, "COMMIT", _i, &commit);
    ck_assert_str_eq(commit.text, HF_SQL_TRANSACTION_ABORTED);
    sql_expect_keys(s, "");
    story_end(s);
}
END_TEST

START_TEST(test_r230_a_running_statement_is_repeated_in_the_child)
{
    struct sim *s = before_split("a", 4);
    struct story_answer insert;

    split_during(s, "INSERT INTO t VALUES ('once', 1)", _i, &insert);
    ck_assert_str_eq(insert.text, "OK");
    sql_expect_keys(s, "once");
    story_end(s);
}
END_TEST

START_TEST(test_r128_the_rest_of_a_transaction_does_not_run_in_the_child)
{
    struct sim *s = before_split("a", 5);

    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|INSERT INTO t VALUES ('first', 1)"), "OK");
    story_split(s, 0, STORY_UPPER, 1, 1, steps[_i]);
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('last', 1)"), HF_SQL_TRANSACTION_ABORTED);
    ck_assert_str_eq(sql_ask(s, 0, "ROLLBACK|INSERT INTO t VALUES ('next', 1)"), "OK");
    story_continue(s, STORY_COMPLETE);
    sql_expect_keys(s, "next");
    story_end(s);
}
END_TEST

/* Both transactions have read a snapshot in the parent, and the child then changes the row. */
START_TEST(test_r128_a_snapshot_of_the_parent_does_not_continue_in_the_child)
{
    struct sim *s = before_split("a", 7);
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;

    limits.defers = true;
    hf_tables_set_limits(hf_replica_tables(s->nodes[0].node), &limits);
    ck_assert_str_eq(sql_ask(s, 2, "INSERT INTO t VALUES ('k', 1)"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN|SELECT v FROM t"), "1");
    ck_assert_str_eq(sql_ask(s, 1, "BEGIN TRANSACTION READONLY|SELECT v FROM t"), "1");
    story_split(s, 0, STORY_UPPER, 1, 1, steps[_i]);
    ck_assert_str_eq(sql_ask(s, 2, "UPDATE t SET v = 10"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "UPDATE t SET v = 2|COMMIT"), HF_SQL_TRANSACTION_ABORTED);
    ck_assert_str_eq(sql_ask(s, 1, "SELECT v FROM t"), HF_SQL_TRANSACTION_ABORTED);
    ck_assert_str_eq(sql_ask(s, 1, "ROLLBACK|SELECT v FROM t"), "10");
    story_end(s);
}
END_TEST

/* The client disconnects before the reply to its first attempt, which the parent applies. */
START_TEST(test_r24_the_child_has_the_reply_for_a_retry)
{
    struct sim *s = before_split("a", 6);
    unsigned long long session = strtoull(story_ask(s, 0, "HF.SESSION OPEN 60000"), NULL, 10);
    struct hf_sim_text once = {0};
    struct story_answer lost;

    hf_sim_add(&once, "HF.ONCE %llu 1 INCR {a}n", session);
    story_hang(s, &s->nodes[0], "hf-journal", 20);
    story_send(s, 0, once.s, &lost);
    story_run(s, 10);
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_int_eq(lost.answer, ANSWER_UNKNOWN);
    story_run(s, 50);
    ck_assert_str_eq(story_ask(s, 1, "GET {a}n"), "1");
    story_split(s, 0, STORY_UPPER, 1, 1, steps[_i]);
    ck_assert_str_eq(story_ask(s, 0, once.s), "1");
    ck_assert_str_eq(story_askf(s, 0, "HF.ONCE %llu 2 INCR {a}n", session), "2");
    story_end(s);
}
END_TEST

/* ---- a follower that installs a copy ------------------------------------------------------------------ */

/* Nodes 3 to 5 become the child. Client 0 is at the leader, and client 1 at the follower. */
static struct node *begin_with_a_follower(struct sim *s)
{
    struct node *follower;

    s->has_no_model = true;
    s->journal_max = s->journal_pin = 32u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin_idle(s, 3, 6);
    follower = story_other(s, story_leader_now(s), NULL);
    story_connect(s, 0, story_leader_now(s));
    story_connect(s, 1, follower);
    story_assign(s, 0, 3, 3);
    story_run(s, 2000);
    return follower;
}

/* Returns when the isolated follower has asked its state thread to open a copy. */
static void reach_swap(struct sim *s, struct node *follower)
{
    uint64_t next_index = hf_journal_next_index(story_member(follower)->journal);

    story_run(s, 3000); /* what its streams hold is lost */
    while (hf_journal_first_index(story_member(story_leader_now(s))->journal) <= next_index)
        story_fill(s, "{b}", 20, 5);
    story_heal_links(s);
    while (story_member(follower)->install.phase != HF_INSTALL_SWAP)
        ck_assert(story_step(s));
}

static bool has_unreported_pages(struct sim *s, void *node)
{
    struct hf_state *state = hf_replica_state(((struct node *)node)->node);
    struct hf_pages_snapshot *snapshot = hf_pages_snapshot(hf_state_pages(state));
    bool is_ahead = snapshot != NULL && snapshot->index > hf_state_applied_index(state);

    (void)s;
    hf_pages_release(snapshot);
    return is_ahead;
}

/* In the copy, the database has left, or the user has lost its permissions. */
START_TEST(test_r230_a_query_does_not_use_a_copy_before_its_map_and_users)
{
    struct sim *s = story_new(7);
    struct node *follower = begin_with_a_follower(s);
    struct story_answer query;

    s->clients[0].sql.database = s->clients[1].sql.database = "a";
    ck_assert_str_eq(story_ask(s, 0, "SQL.DATABASE CREATE a"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, TABLE), "OK");
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    story_run(s, 500);
    s->clients[1].user = "u";
    ck_assert_str_eq(sql_ask(s, 1, "SELECT count(*) FROM t"), "0");
    hf_sim_node_ration(follower->fake, "hf-sql-read", 0);
    sql_send(s, 1, "SELECT k FROM t", &query);
    story_run(s, 100);
    story_isolate(s, follower);
    if (_i == 0)
        story_split(s, 0, STORY_UPPER, 3, 3, STORY_RESUMED);
    else
        ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER u -@all"), "OK");
    ck_assert_str_eq(sql_ask(s, 0, "INSERT INTO t VALUES ('later', 1)"), "OK");
    reach_swap(s, follower);
    story_slow(follower, 100);
    story_wait(s, has_unreported_pages, follower, WAIT_MS, "open copy");
    story_slow(follower, 0);
    ck_assert(!query.is_done);
    hf_sim_node_ration(follower->fake, "hf-sql-read", UINT64_MAX);
    story_await(s, &query, WAIT_MS);
    story_assert_begins(query.text, _i == 0 ? "later" : "NOPERM");
    story_end(s);
}
END_TEST

/* The split and the read are still queued for the old database when the swap is requested. */
START_TEST(test_r230_a_read_before_a_swap_is_checked_against_its_map)
{
    struct sim *s = story_new(8);
    struct node *follower = begin_with_a_follower(s);
    struct story_answer get;

    ck_assert_str_eq(story_ask(s, 1, "SET {a}k old"), "OK");
    for (unsigned i = 3; i < 6; i++) /* it could otherwise learn the new map from the child, and forward the read */
        story_cut(s, follower, &s->nodes[i]);
    hf_sim_node_ration(follower->fake, "hf-state", 0);
    story_split(s, 0, STORY_UPPER, 3, 3, STORY_RESUMED);
    ck_assert_str_eq(story_ask(s, 0, "SET {a}k new"), "OK");
    story_send(s, 1, "GET {a}k", &get);
    story_run(s, 100);
    story_isolate(s, follower);
    reach_swap(s, follower);
    ck_assert(!get.is_done);
    hf_sim_node_ration(follower->fake, "hf-state", UINT64_MAX);
    story_await(s, &get, WAIT_MS);
    ck_assert_str_eq(get.text, "new");
    story_end(s);
}
END_TEST

/* The large value interrupts the queue of the old database, and the swap discards the rest of that queue. */
START_TEST(test_a_read_that_a_swap_discards_runs_again)
{
    static const char *const reads[] = {"GET k", "EVAL_RO return(redis.call('GET',KEYS[1])) 1 k",
                                        "XREAD BLOCK 0 STREAMS stream 0"};
    struct sim *s = story_new(9);
    struct node *follower = begin_with_a_follower(s);
    struct story_answer read, next;

    ck_assert_str_eq(story_ask(s, 0, "SET k value"), "OK");
    hf_sim_node_ration(follower->fake, "hf-state", 0);
    ck_assert_str_eq(story_ask(s, 0, "EVAL return(redis.call('SET',KEYS[1],string.rep('x',2e7))) 1 large"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "DEL large"), "1");
    story_send(s, 1, reads[_i], &read);
    story_send(s, 1, "STRLEN k", &next);
    story_run(s, 100);
    story_isolate(s, follower);
    reach_swap(s, follower);
    ck_assert(!read.is_done);
    hf_sim_node_ration(follower->fake, "hf-state", UINT64_MAX);
    story_run(s, 500);
    ck_assert_str_eq(story_ask(s, 0, "XADD stream 1-1 field value"), "1-1");
    story_await(s, &next, WAIT_MS);
    ck_assert_msg(strstr(read.text, "value") != NULL, "%s", read.text);
    ck_assert_str_eq(next.text, "5");
    story_end(s);
}
END_TEST

TCase *slot_cases(void)
{
    TCase *tc = tcase_create("slots");
    int n_steps = sizeof steps / sizeof steps[0];

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_r234_a_script_cannot_use_an_undeclared_key_that_has_left, 0, n_steps);
    tcase_add_loop_test(tc, test_r234_a_trigger_cannot_use_a_key_that_has_left, 0, n_steps);
    tcase_add_loop_test(tc, test_r230_a_transaction_does_not_commit_in_the_parent, 0, 2);
    tcase_add_loop_test(tc, test_r230_a_running_statement_is_repeated_in_the_child, 0, 2);
    tcase_add_loop_test(tc, test_r128_the_rest_of_a_transaction_does_not_run_in_the_child, 0, n_steps);
    tcase_add_loop_test(tc, test_r128_a_snapshot_of_the_parent_does_not_continue_in_the_child, 0, n_steps);
    tcase_add_loop_test(tc, test_r24_the_child_has_the_reply_for_a_retry, 0, n_steps);
    tcase_add_loop_test(tc, test_r230_a_query_does_not_use_a_copy_before_its_map_and_users, 0, 2);
    tcase_add_test(tc, test_r230_a_read_before_a_swap_is_checked_against_its_map);
    tcase_add_loop_test(tc, test_a_read_that_a_swap_discards_runs_again, 0, 3);
    return tc;
}
