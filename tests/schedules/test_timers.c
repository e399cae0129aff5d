/* test_timers.c: the simulator's workloads of calls and timers through a failover, and timers beside cancellations,
 * slow tenants, restores, drops, revocations and splits. Statements in commands have tabs instead of spaces. */
#include "shards.h"
#include "sql.h"
#include "suites.h"

#include <stdlib.h>

#define ADMIN   3
#define BACKLOG 300u /* timers of a slow tenant */

static void run_through_failover(enum work work, uint64_t seed, enum hf_sim_tally tally)
{
    struct sim *s = story_of(3, seed);
    struct node *l = story_leader(s, NULL, 1000);

    s->works = 1u << work;
    story_run(s, 1500);
    story_isolate(s, l);
    story_leader(s, l, 10000);
    story_heal_links(s);
    story_run(s, 1500);
    hf_sim_settle(s);
    ck_assert_msg(!s->is_broken, "%s", s->complaint);
    ck_assert_uint_gt(s->tally[tally], 10);
    (void)hf_sim_verdict(s);
    ck_assert_msg(!s->is_broken, "%s", s->complaint);
    story_drop(s);
}

START_TEST(test_calls_and_deployments_fit_their_journal)
{
    run_through_failover(WORK_CALLS, 11000, TALLY_DEPLOYMENT);
}
END_TEST

START_TEST(test_changes_and_firings_of_timers_fit_their_events)
{
    run_through_failover(WORK_TIMERS, 11030, TALLY_FIRING);
}
END_TEST

/* The client enters the new tenant. */
static void create_tenant(struct sim *s, unsigned client, const char *name)
{
    s->clients[client].realm = strtoull(story_askf(s, ADMIN, "HF.TENANT CREATE %s password", name), NULL, 10);
    s->clients[client].user = name;
    ck_assert_uint_ne(s->clients[client].realm, 0);
}

/* The leader has begun the firing, whose statement waits for its thread. */
static void delay_firing(struct sim *s, unsigned client, struct node *l)
{
    ck_assert_str_eq(story_ask(s, client, "HF.TIMER SET x IN 50 SQL.EXEC INSERT\tINTO\tt(k)\tVALUES('old')"), "OK");
    story_hang(s, l, "hf-sql", 300);
    story_run(s, 150);
}

static const struct {
    const char *command, *reply, *keys;
} interventions[] = {
    {"HF.TIMER CANCEL x", "1", ""},
    {"HF.TIMER SET x IN 0 SQL.EXEC INSERT\tINTO\tt(k)\tVALUES('new')", "OK", "new"},
};

START_TEST(test_r1103_a_firing_does_not_outlast_its_revision)
{
    struct node *l;
    struct sim *s = sql_story(11031, &l);

    delay_firing(s, 0, l);
    ck_assert_str_eq(story_ask(s, 1, interventions[_i].command), interventions[_i].reply);
    story_run(s, 3000);
    sql_expect_keys(s, interventions[_i].keys);
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER GET x"), "(nil)");
    story_end(s);
}
END_TEST

/* The leader fails with the first firing in flight, and before the others are due. */
START_TEST(test_r1104_a_new_leader_fires_each_overdue_timer_once)
{
    struct node *l;
    struct sim *s = sql_story(11041, &l);

    create_tenant(s, 1, "acme");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET y IN 250 INCR n"), "OK");
    ck_assert_str_eq(story_ask(s, 1, "HF.TIMER SET y IN 250 EVERY 3600000 INCR n"), "OK");
    delay_firing(s, 0, l);
    story_crash(s, l);
    l = story_leader(s, l, 10000);
    story_run(s, 1000);
    for (unsigned i = 0; i < 2; i++) {
        story_connect(s, i, l);
        ck_assert_str_eq(story_ask(s, i, "GET n"), "1");
    }
    sql_expect_keys(s, "old");
    story_end(s);
}
END_TEST

/* An open transaction holds the writer of one tenant, and all timers of another fail. */
START_TEST(test_r1104_timers_fire_beside_a_slow_and_a_failing_tenant)
{
    struct node *l;
    struct sim *s = sql_story(11040, &l);

    create_tenant(s, 0, "slow");
    create_tenant(s, 1, "failing");
    create_tenant(s, 2, "quiet");
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    ck_assert_str_eq(sql_ask(s, 2, "CREATE TABLE t(k)"), "OK");
    for (unsigned i = 0; i < 2; i++)
        ck_assert_str_eq(story_askf(s, i,
                                    "EVAL for\ti=1,%u\tdo\tredis.call('HF.TIMER','SET','x'..i,'IN',100,'SQL.EXEC',"
                                    "'INSERT\tINTO\tt\tVALUES(1)')end\treturn(1) 0",
                                    BACKLOG),
                         "1");
    ck_assert_str_eq(sql_ask(s, 0, "BEGIN IMMEDIATE|INSERT INTO t VALUES (0)"), "OK");
    ck_assert_str_eq(story_ask(s, 2, "HF.TIMER SET x IN 200 SQL.EXEC INSERT\tINTO\tt\tVALUES(1)"), "OK");
    ck_assert_str_eq(story_ask(s, ADMIN, "HF.TIMER SET x IN 200 INCR n"), "OK");
    story_run(s, 400);
    ck_assert_str_eq(sql_ask(s, 2, "SELECT count(*) FROM t"), "1");
    ck_assert_str_eq(story_ask(s, ADMIN, "GET n"), "1");
    ck_assert_str_eq(sql_ask(s, 0, "SELECT count(*) FROM t"), "1");

    ck_assert_str_eq(sql_ask(s, 0, "ROLLBACK"), "OK");
    ck_assert_str_eq(sql_ask(s, 1, "CREATE TABLE t(k)"), "OK");
    story_run(s, 5000);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_uint_eq(strtoul(sql_ask(s, i, "SELECT count(*) FROM t"), NULL, 10), BACKLOG);
    story_end(s);
}
END_TEST

/* A restored node begins its log with `_other-history`. The second case is that of a tenant. */
START_TEST(test_r1105_a_held_timer_fires_only_after_it_is_resumed)
{
    struct node *l;
    struct sim *s = sql_story(11050, &l);

    if (_i == 1)
        create_tenant(s, 0, "acme");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET old IN 200 INCR n"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET skipped IN 200 INCR n"), "OK");
    ck_assert_str_eq(story_ask(s, ADMIN, "_other-history 0 0 0 0"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET new IN 200 INCR m"), "OK");
    story_run(s, 1000);
    story_hand_over(s, story_other(s, l, NULL));
    story_run(s, 5000);
    ck_assert_str_eq(story_ask(s, 0, "MGET n m"), "(nil) 1");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER RESUME skipped SKIP"), "1");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER RESUME old"), "1");
    story_run(s, 3000);
    ck_assert_str_eq(story_ask(s, 0, "MGET n m"), "1 1");
    story_end(s);
}
END_TEST

START_TEST(test_r1105_a_timer_ends_with_its_realm)
{
    struct node *l;
    struct sim *s = sql_story(11051, &l);

    create_tenant(s, 0, "acme");
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET y IN 400 EVERY 100 INCR n"), "OK");
    delay_firing(s, 0, l);
    ck_assert_str_eq(story_ask(s, ADMIN, "HF.TENANT DROP acme"), "1");
    create_tenant(s, 0, "acme");
    ck_assert_str_eq(sql_ask(s, 0, "CREATE TABLE t(k)"), "OK");
    story_run(s, 5000);
    ck_assert_str_eq(sql_ask(s, 0, "SELECT count(*) FROM t"), "0");
    ck_assert_str_eq(story_ask(s, 0, "GET n"), "(nil)");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER GET y"), "(nil)");
    ck_assert_str_eq(story_ask(s, ADMIN, "GET n"), "(nil)");
    sql_expect_keys(s, "");
    story_end(s);
}
END_TEST

static const char *const revocations[] = {"ACL SETUSER u resetkeys ~x ~y", "ACL SETUSER u -@write", "ACL DELUSER u"};

START_TEST(test_r1105_a_timer_needs_the_permissions_of_its_creator)
{
    struct node *l;
    struct sim *s = sql_story(11052, &l);

    ck_assert_str_eq(story_ask(s, ADMIN, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    s->clients[0].user = "u";
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET x IN 100 SQL.EXEC INSERT\tINTO\tt(k)\tVALUES('a')"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "HF.TIMER SET y IN 100 INCR n"), "OK");
    ck_assert_str_eq(story_ask(s, ADMIN, revocations[_i]), _i == 2 ? "1" : "OK");
    story_run(s, 2000);
    ck_assert_str_eq(story_ask(s, ADMIN, "GET n"), "(nil)");
    sql_expect_keys(s, "");
    if (_i != 2) {
        ck_assert_str_eq(story_ask(s, ADMIN, "ACL SETUSER u allkeys +@all"), "OK");
        story_run(s, 5000);
        ck_assert_str_eq(story_ask(s, ADMIN, "GET n"), "1");
        sql_expect_keys(s, "a");
    }
    story_end(s);
}
END_TEST

/* Timers are due throughout the split. The audit checks the shard of each firing, because their names are those of its
 * applications. */
START_TEST(test_r1105_a_timer_fires_in_one_shard_after_a_split)
{
    struct sim *s = story_new(11053);

    s->has_no_model = true;
    story_begin_idle(s, 1, 2);
    story_assign(s, 0, 1, 1);
    story_run(s, 2000); /* the learner becomes ready, so that the split begins at once */
    story_connect(s, 0, &s->nodes[0]);
    for (const char *tag = "ab"; *tag != 0; tag++)
        ck_assert_str_eq(story_askf(s, 0,
                                    "EVAL for\ti=1,200\tdo\tredis.call('HF.TIMER','SET',KEYS[1]..i,'IN',20*i,'INCR',"
                                    "KEYS[1])end\treturn(1) 1 {%c" HF_MODEL_APP,
                                    *tag),
                         "1");
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    story_run(s, 8000);
    ck_assert_str_eq(story_ask(s, 0, "GET {a" HF_MODEL_APP), "200");
    ck_assert_str_eq(story_ask(s, 0, "GET {b" HF_MODEL_APP), "200");
    story_end(s);
}
END_TEST

TCase *timer_cases(void)
{
    TCase *tc = tcase_create("timers");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_calls_and_deployments_fit_their_journal);
    tcase_add_test(tc, test_changes_and_firings_of_timers_fit_their_events);
    tcase_add_loop_test(tc, test_r1103_a_firing_does_not_outlast_its_revision, 0, 2);
    tcase_add_test(tc, test_r1104_a_new_leader_fires_each_overdue_timer_once);
    tcase_add_test(tc, test_r1104_timers_fire_beside_a_slow_and_a_failing_tenant);
    tcase_add_loop_test(tc, test_r1105_a_held_timer_fires_only_after_it_is_resumed, 0, 2);
    tcase_add_test(tc, test_r1105_a_timer_ends_with_its_realm);
    tcase_add_loop_test(tc, test_r1105_a_timer_needs_the_permissions_of_its_creator, 0, 3);
    tcase_add_test(tc, test_r1105_a_timer_fires_in_one_shard_after_a_split);
    return tc;
}
