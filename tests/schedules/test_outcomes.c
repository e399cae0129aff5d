/* test_outcomes.c: a node finds in its own log what became of the writes that it has forwarded. A write runs at most
 * once, gets its true reply, and keeps the order of its connection. */
#include "outcomes.h"
#include "sql.h"
#include "suites.h"

#include "propose/internal.h"
#include "replica/internal.h"

#define SCRIPT "EVAL return(redis.call('INCR',KEYS[1])) 1 n"

static uint64_t committed(const struct node *n)
{
    return story_member(n)->commit_index;
}

static uint64_t term_of(const struct node *n)
{
    return hf_consensus_term(story_member(n));
}

/* ---- the leader fails ---------------------------------------------------------------------------------- */

enum stage { SENT, APPENDED, REPLICATED, COMMITTED, STAGES };

/* Each stage, with each fault, at the next leader and at a node that remains a follower. */
START_TEST(test_a_write_runs_once_wherever_its_leader_fails)
{
    enum stage stage = (enum stage)(_i % STAGES);
    unsigned at = 1 + _i / STAGES % 2;
    struct sim *s = outcomes_of(9600 + (uint64_t)_i, at);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1], *f = &s->nodes[at];
    uint64_t before = outcomes_last(l);
    struct story_answer a[3];

    s->has_no_model = true;
    outcomes_drop_replies(f);
    if (stage == SENT)
        outcomes_drop_calls(f);
    outcomes_starve(stage == APPENDED ? OUTCOMES_FOLLOWERS : 0);
    outcomes_deafen(stage == REPLICATED);
    story_send(s, 0, "INCRBY n 10", &a[0]);
    story_send(s, 0, "HF.TXN THEN 2 2 INCR n 2 GET n", &a[1]);
    outcomes_send(s, 0, SCRIPT, &a[2]);
    ck_assert_int_eq(outcomes_last(l) > before, stage >= APPENDED);
    ck_assert_uint_eq(outcomes_last(heir), stage >= REPLICATED ? outcomes_last(l) : before);
    ck_assert_uint_eq(committed(l), stage == COMMITTED ? outcomes_last(l) : before);
    ck_assert(!a[0].is_done);
    outcomes_depose(s, (enum outcomes_fault)(_i / STAGES / 2), heir);
    outcomes_expect(s, &a[0], "11");
    outcomes_expect(s, &a[2], "13");
    story_assert_begins(a[1].text, "1 12 12 ");
    outcomes_end(s, "GET n", "13");
}
END_TEST

/* The first write is replicated, the second is only in the leader's log, the third has not arrived there, and the
 * fourth is sent after the leader's end. */
START_TEST(test_the_rest_of_a_pipeline_follows_its_committed_prefix)
{
    unsigned at = 1 + _i % 2;
    struct sim *s = outcomes_of(9630 + (uint64_t)_i, at);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1], *f = &s->nodes[at];
    uint64_t before = outcomes_last(l);
    struct story_answer a[4];

    outcomes_deafen(true);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_starve(OUTCOMES_FOLLOWERS);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k c", &a[2]);
    ck_assert_uint_eq(outcomes_last(l), before + 2);
    ck_assert_uint_eq(outcomes_last(heir), before + 1);
    outcomes_depose(s, (enum outcomes_fault)(_i / 2), heir);
    story_send(s, 0, "APPEND k d", &a[3]);
    for (unsigned i = 0; i < 4; i++)
        outcomes_expect(s, &a[i], ((const char *[]){"1", "2", "3", "4"})[i]);
    outcomes_end(s, "GET k", "abcd");
}
END_TEST

/* The node has a slow disk, so it votes in the new term long before the entry with its write is delivered. */
START_TEST(test_a_new_term_alone_decides_nothing)
{
    struct sim *s = outcomes_of(9640, 2);
    struct node *heir = &s->nodes[1], *f = &s->nodes[2];
    struct story_answer a;

    outcomes_deafen(true);
    outcomes_starve(1u << f->number);
    outcomes_send(s, 0, "INCR n", &a);
    ck_assert_uint_eq(outcomes_last(heir), outcomes_last(f) + 1);
    story_slow(f, 100);
    outcomes_depose(s, OUTCOMES_KILL, heir);
    outcomes_expect(s, &a, "2");
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* The entry of the new term is delivered while the marked one still waits to be applied. */
START_TEST(test_a_decision_waits_for_the_state)
{
    struct sim *s = outcomes_of(9642 + (uint64_t)_i, 2);
    struct node *f = &s->nodes[2];
    struct story_answer a[2];

    story_hang(s, f, "hf-state", 1500);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_lose(s, f, _i);
    story_run(s, 200);
    ck_assert_uint_eq(story_member(f)->delivered_index, outcomes_last(story_leader_now(s)));
    ck_assert(!a[0].is_done);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    outcomes_end(s, "GET k", "ab");
}
END_TEST

START_TEST(test_a_learner_resolves_its_writes)
{
    struct sim *s = outcomes_new(9644 + (uint64_t)_i, 4);
    struct node *f = &s->nodes[3];
    struct story_answer a[2];

    story_begin(s, 4, 4);
    outcomes_prepare(s, 3);
    ck_assert_int_eq(story_operate(s, &s->nodes[0], HF_MEMBER_DEMOTE, "4", "", NULL), 0);
    f->was_demoted = true;
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_lose(s, f, _i);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    outcomes_end(s, "GET k", "ab");
}
END_TEST

/* ---- holes --------------------------------------------------------------------------------------------- */

/* The leader rejects the first write, which the user may run by the time of the decision. */
START_TEST(test_a_write_is_not_resent_across_a_hole)
{
    struct sim *s = outcomes_of(9650 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a[3];
    uint64_t before;

    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u on nopass allkeys +@all -append"), "OK");
    story_run(s, 200);
    s->clients[0].user = "u";
    before = outcomes_last(l);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "APPEND k first", &a[0]);
    ck_assert(story_muted() == 1 && outcomes_last(l) == before);
    outcomes_send(s, 0, "SET k second", &a[1]);
    ck_assert_uint_eq(committed(l), before + 1);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "APPEND k ,third", &a[2]);
    ck_assert_str_eq(story_ask(s, 1, "ACL SETUSER u +append"), "OK");
    outcomes_lose(s, f, _i);
    outcomes_expect(s, &a[0], "NOLEADER");
    outcomes_expect(s, &a[1], "OK");
    outcomes_expect(s, &a[2], "12");
    outcomes_end(s, "GET k", "second,third");
}
END_TEST

/* The first read cannot run inline. The second is behind the last write that ran, so it can be repeated. */
START_TEST(test_a_read_is_not_repeated_behind_a_later_write)
{
    struct sim *s = outcomes_of(9654 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    uint64_t served = outcomes_counter(l, "proxy_served_total");
    struct story_answer a[4];

    outcomes_drop_replies(f);
    story_send(s, 0, "INCR n", &a[0]);
    story_send(s, 0, "HF.GETV n", &a[1]);
    story_send(s, 0, "INCR n", &a[2]);
    outcomes_send(s, 0, "GET n", &a[3]);
    ck_assert_uint_eq(outcomes_counter(l, "proxy_served_total"), served + 4);
    ck_assert_str_eq(story_ask(s, 1, "GET n"), "3");
    outcomes_lose(s, f, _i);
    outcomes_expect(s, &a[0], "2");
    outcomes_expect(s, &a[1], "NOLEADER");
    outcomes_expect(s, &a[2], "3");
    outcomes_expect(s, &a[3], "3");
    outcomes_end(s, "GET n", "3");
}
END_TEST

START_TEST(test_a_read_is_repeated_before_a_write_that_did_not_run)
{
    struct sim *s = outcomes_of(9658 + (uint64_t)_i, 2);
    struct node *f = &s->nodes[2];
    uint64_t calls = outcomes_counter(f, "proxy_calls_total");
    struct story_answer a[3];

    outcomes_drop_replies(f);
    outcomes_send(s, 0, "INCR n", &a[0]);
    outcomes_drop_calls(f);
    story_send(s, 0, "GET n", &a[1]);
    outcomes_send(s, 0, "INCR n", &a[2]);
    ck_assert_uint_eq(outcomes_counter(f, "proxy_calls_total"), calls + 3);
    outcomes_lose(s, f, _i);
    outcomes_expect(s, &a[0], "2");
    outcomes_expect(s, &a[1], "2");
    outcomes_expect(s, &a[2], "3");
    outcomes_end(s, "GET n", "3");
}
END_TEST

/* The leader gives up on the write, and answers the read behind it. The write is in no other log. */
START_TEST(test_a_write_is_not_resent_behind_an_answered_read)
{
    struct sim *s = outcomes_of(9660, 2);
    struct story_answer write, read;

    s->nodes[0].node->proposer->config.unknown_timeout_ms = 200;
    outcomes_starve(OUTCOMES_FOLLOWERS);
    story_send(s, 0, "INCR n", &write);
    story_send(s, 0, "HF.GETV n", &read); /* which does not run inline */
    story_await(s, &read, OUTCOMES_SOON_MS);
    story_assert_begins(read.text, "1 ");
    ck_assert(!write.is_done);
    outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_expect(s, &write, "NOLEADER");
    outcomes_end(s, "GET n", "1");
}
END_TEST

/* ---- the fence ----------------------------------------------------------------------------------------- */

/* The window has one entry, which another client's write occupies. The forwarded write waits behind it in the next
 * batch, or in its lane if that write changes permissions. Neither is in the log when the fence arrives. */
START_TEST(test_a_fence_waits_for_a_write_that_waits_for_its_turn)
{
    struct sim *s = outcomes_new(9662 + (uint64_t)_i, 1);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer other, a[2];
    uint64_t last, term, served;

    story_begin(s, 3, 3);
    outcomes_prepare(s, 2);
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER u on nopass allkeys +@all"), "OK");
    story_run(s, 200);
    s->clients[0].user = "u";
    term = term_of(l);
    served = outcomes_counter(l, "proxy_served_total");
    outcomes_deafen(true);
    outcomes_send(s, 1, _i == 0 ? "INCR n" : "ACL SETUSER u -del", &other);
    last = outcomes_last(l);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    ck_assert_uint_eq(outcomes_counter(l, "proxy_served_total"), served + 1);
    outcomes_break(s, f);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    story_run(s, 100);
    ck_assert(outcomes_last(l) == last && !other.is_done && !a[0].is_done && !a[1].is_done);
    outcomes_deafen(false);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    ck_assert_uint_eq(term_of(l), term);
    outcomes_end(s, "GET k", "ab");
}
END_TEST

/* The statement waits for another client's transaction, or for the writer's thread. All of the log is delivered
 * meanwhile, so only the fence holds it back. */
START_TEST(test_a_fence_waits_for_the_sql_writer)
{
    struct sim *s = outcomes_of(9666 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a[2];
    uint64_t last, term = term_of(l);

    s->has_no_model = true;
    ck_assert_str_eq(sql_ask(s, 1, "CREATE TABLE t(k)"), "OK");
    story_run(s, 200);
    if (_i == 0)
        ck_assert_str_eq(sql_ask(s, 1, "BEGIN IMMEDIATE|INSERT INTO t VALUES ('other')"), "OK");
    else
        hf_sim_node_ration(l->fake, "hf-sql", 0);
    last = outcomes_last(l);
    outcomes_send(s, 0, "SQL.EXEC INSERT/**/INTO/**/t/**/VALUES('a')", &a[0]);
    outcomes_break(s, f);
    ck_assert_uint_eq(outcomes_counter(f, "proxy_calls_lost_total"), 1);
    outcomes_send(s, 0, "INCRBY n 10", &a[1]);
    story_run(s, 300);
    ck_assert(outcomes_last(l) == last && !a[0].is_done && !a[1].is_done);
    if (_i == 0)
        ck_assert_str_eq(sql_ask(s, 1, "ROLLBACK"), "OK");
    else
        hf_sim_node_ration(l->fake, "hf-sql", UINT64_MAX);
    outcomes_expect(s, &a[1], "11");
    ck_assert_msg(a[0].is_done && a[0].answer == ANSWER_GIVEN, "%s", a[0].text);
    ck_assert_str_eq(sql_ask(s, 1, "SELECT k FROM t"), "a");
    ck_assert_uint_eq(term_of(l), term);
    outcomes_end(s, "GET n", "11");
}
END_TEST

/* The fence or its answer is lost with the second stream, which also has a write of another client. */
START_TEST(test_a_lost_fence_is_sent_again)
{
    struct sim *s = outcomes_of(9670 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    uint64_t term = term_of(l);
    struct story_answer a[2];
    unsigned n_dropped;

    story_connect(s, 2, f);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "INCR n", &a[0]);
    n_dropped = story_muted();
    outcomes_break(s, f);
    (_i == 0 ? outcomes_drop_calls : outcomes_drop_replies)(f);
    story_run(s, 300);
    ck_assert_uint_gt(story_muted(), n_dropped);
    outcomes_send(s, 2, "APPEND k a", &a[1]);
    ck_assert(!a[0].is_done);
    outcomes_break(s, f);
    outcomes_expect(s, &a[0], "2");
    outcomes_expect(s, &a[1], "1");
    ck_assert_uint_eq(term_of(l), term);
    outcomes_end(s, "MGET n k", "2 a");
}
END_TEST

/* The write is committed, but this node has not received it when the fence is answered. */
START_TEST(test_an_answered_fence_waits_for_its_index)
{
    enum { CATCHES_UP, LEADER_DIES };
    struct sim *s = outcomes_of(9674 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a;

    outcomes_starve(1u << f->number);
    outcomes_drop_replies(f);
    outcomes_send(s, 0, "INCR n", &a);
    outcomes_break(s, f);
    story_run(s, 200);
    ck_assert_uint_eq(committed(l), outcomes_last(f) + 1);
    ck_assert(!a.is_done);
    if (_i == LEADER_DIES)
        outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_starve(0);
    outcomes_expect(s, &a, "2");
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* The fence names the index of another client's entries, which die with the leader. The new log is shorter. */
START_TEST(test_the_index_of_a_fence_may_never_be_committed)
{
    struct sim *s = outcomes_of(9678, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    struct story_answer a, others[3];

    outcomes_starve(OUTCOMES_FOLLOWERS);
    for (unsigned i = 0; i < 3; i++)
        outcomes_send(s, 1, "INCR other", &others[i]);
    outcomes_drop_calls(f);
    outcomes_send(s, 0, "INCR n", &a);
    outcomes_break(s, f);
    story_run(s, 100);
    ck_assert_uint_eq(outcomes_last(l), outcomes_last(f) + 3);
    ck_assert(!a.is_done);
    outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_expect(s, &a, "2");
    outcomes_end(s, "MGET n other", "2 (nil)");
}
END_TEST

/* The leader restarts without the entry, which it had sent to one follower but not stored. Its last index is below that
 * of the write, which the follower commits. */
START_TEST(test_a_former_leader_refuses_a_fence)
{
    struct sim *s = outcomes_of(9679, 2);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1], *f = &s->nodes[2];
    uint64_t term = term_of(l);
    struct story_answer a;

    hf_sim_node_ration(l->fake, "hf-journal", 0);
    outcomes_starve(1u << f->number);
    outcomes_send(s, 0, "INCR n", &a);
    story_crash(s, l);
    story_start(s, l);
    story_until(s, 1, hf_consensus_proxy_link(story_member(f), l->id) != NULL);
    story_run(s, 100);
    ck_assert(term_of(l) == term && term_of(f) == term && outcomes_counter(l, "proxy_served_total") != 0);
    ck_assert(outcomes_last(l) == story_member(f)->delivered_index && outcomes_last(heir) == outcomes_last(l) + 1);
    outcomes_depose(s, OUTCOMES_KILL, heir);
    outcomes_expect(s, &a, "2");
    outcomes_end(s, "GET n", "2");
}
END_TEST

/* The leader leads on, and the node receives its entries, but no fence arrives there. */
START_TEST(test_a_write_without_a_fence_is_unknown_after_the_timeout)
{
    struct sim *s = outcomes_of(9680, 2);
    struct node *f = &s->nodes[2];
    struct story_answer a;

    outcomes_drop_calls(f);
    outcomes_send(s, 0, "INCR n", &a);
    outcomes_break(s, f);
    outcomes_drop_calls(f);
    ck_assert_str_eq(story_ask(s, 1, "INCR other"), "1");
    story_run(s, OUTCOMES_UNKNOWN_MS - 1000);
    ck_assert(!a.is_done);
    outcomes_expect_unknown(s, f, &a, "timeout");
    outcomes_end(s, "GET n", "1");
}
END_TEST

/* ---- late calls ---------------------------------------------------------------------------------------- */

/* The old leader receives the call after it was sent again: while it believes that it leads, or when it leads again.
 * Its late reply precedes that of a new call on the same stream. */
START_TEST(test_a_frozen_leader_does_not_run_its_queued_calls)
{
    struct sim *s = outcomes_of(9682 + (uint64_t)_i, 2);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1], *f = &s->nodes[2];
    uint64_t served = outcomes_counter(l, "proxy_served_total"), lost;
    struct story_answer a[2];

    story_pause(s, l);
    hf_sim_world_block(s->world, f->number, l->number, _i == 1);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_depose(s, OUTCOMES_FREEZE, heir);
    story_run(s, OUTCOMES_TRIP_MS);
    ck_assert_msg(a[0].is_done, "the node waits for the former leader");
    ck_assert_str_eq(a[0].text, "1");
    lost = outcomes_counter(f, "proxy_calls_lost_total");
    story_resume(l);
    story_run(s, 200);
    story_hand_over(s, l);
    story_until(s, 1, hf_consensus_leader(story_member(f)) == l->id);
    ck_assert_uint_eq(outcomes_counter(l, "proxy_served_total") > served, _i == 0);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    story_heal_links(s);
    outcomes_expect(s, &a[1], "2");
    ck_assert_uint_ge(outcomes_counter(l, "proxy_served_total"), served + 2);
    ck_assert_uint_eq(outcomes_counter(f, "proxy_calls_lost_total"), lost);
    outcomes_end(s, "GET k", "ab");
}
END_TEST

/* Both writes are the first call of their process. */
START_TEST(test_a_call_does_not_match_a_write_from_before_a_restart)
{
    struct sim *s = outcomes_of(9686, 2);
    struct node *l = &s->nodes[0], *f = &s->nodes[2];
    uint64_t term = term_of(l), before = outcomes_last(l);
    struct story_answer a[2];

    for (unsigned i = 0; i < 2; i++) {
        hf_sim_stop(s, f, false);
        story_start(s, f);
        story_until(s, 1, hf_consensus_leader(story_member(f)) == l->id && hf_consensus_proxy_link(f->consensus, 1));
        story_run(s, 100);
        story_connect(s, 0, f);
        outcomes_starve(OUTCOMES_FOLLOWERS);
        if (i == 1)
            outcomes_drop_calls(f);
        outcomes_send(s, 0, i == 0 ? "INCR n" : "APPEND k a", &a[i]);
        ck_assert_uint_eq(outcomes_counter(f, "proxy_calls_total"), 1);
    }
    ck_assert(outcomes_last(l) == before + 1 && committed(l) == before);
    outcomes_starve(0);
    story_until(s, 1, hf_state_applied_index(hf_replica_state(f->node)) > before);
    outcomes_break(s, f);
    outcomes_expect(s, &a[1], "1");
    ck_assert_uint_eq(term_of(l), term);
    outcomes_end(s, "MGET n k", "2 a");
}
END_TEST

/* The leader gives up on the entry, which it commits later. */
START_TEST(test_a_write_that_the_leader_reports_as_unknown_is_resolved)
{
    struct sim *s = outcomes_of(9688, 2);
    struct node *l = &s->nodes[0];
    struct story_answer a[2];

    l->node->proposer->config.unknown_timeout_ms = 200;
    outcomes_deafen(true);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    story_until(s, 1, outcomes_counter(l, "unknown_outcomes_total") == 1);
    story_run(s, OUTCOMES_TRIP_MS);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_deafen(false);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    outcomes_end(s, "GET k", "ab");
}
END_TEST

/* ---- the clients of a deposed leader ------------------------------------------------------------------- */

/* The new log ends before the second of three entries, and only the resent writes can extend it. */
START_TEST(test_a_deposed_leader_resends_the_writes_beyond_the_new_log)
{
    struct sim *s = outcomes_of(9690, 0);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1];
    struct story_answer a[3];

    outcomes_starve(OUTCOMES_FOLLOWERS);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    outcomes_send(s, 0, "APPEND k c", &a[2]);
    outcomes_depose(s, OUTCOMES_ISOLATE, heir);
    story_run(s, 200);
    ck_assert_uint_eq(outcomes_last(l), outcomes_last(heir) + 2);
    story_heal_links(s);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    outcomes_expect(s, &a[2], "3");
    outcomes_end(s, "GET k", "abc");
}
END_TEST

/* The freeze outlasts unknown-timeout. The first write is replicated, and the second is not. */
START_TEST(test_a_frozen_leader_reads_its_sockets_before_it_gives_up)
{
    struct sim *s = outcomes_of(9692, 0);
    struct node *l = &s->nodes[0], *heir = &s->nodes[1];
    struct story_answer a[2];

    outcomes_deafen(true);
    outcomes_send(s, 0, "APPEND k a", &a[0]);
    outcomes_starve(OUTCOMES_FOLLOWERS);
    outcomes_send(s, 0, "APPEND k b", &a[1]);
    ck_assert_uint_eq(outcomes_last(l), outcomes_last(heir) + 1);
    outcomes_depose(s, OUTCOMES_FREEZE, heir);
    story_run(s, OUTCOMES_UNKNOWN_MS + 1000);
    story_resume(l);
    outcomes_expect(s, &a[0], "1");
    outcomes_expect(s, &a[1], "2");
    outcomes_end(s, "GET k", "ab");
}
END_TEST

TCase *outcome_cases(void)
{
    TCase *tc = tcase_create("outcomes");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_a_write_runs_once_wherever_its_leader_fails, 0, STAGES * 2 * OUTCOMES_FAULTS);
    tcase_add_loop_test(tc, test_the_rest_of_a_pipeline_follows_its_committed_prefix, 0, 2 * OUTCOMES_FAULTS);
    tcase_add_test(tc, test_a_new_term_alone_decides_nothing);
    tcase_add_loop_test(tc, test_a_decision_waits_for_the_state, 0, 2);
    tcase_add_loop_test(tc, test_a_learner_resolves_its_writes, 0, 2);
    tcase_add_loop_test(tc, test_a_write_is_not_resent_across_a_hole, 0, 2);
    tcase_add_loop_test(tc, test_a_read_is_not_repeated_behind_a_later_write, 0, 2);
    tcase_add_loop_test(tc, test_a_read_is_repeated_before_a_write_that_did_not_run, 0, 2);
    tcase_add_test(tc, test_a_write_is_not_resent_behind_an_answered_read);
    tcase_add_loop_test(tc, test_a_fence_waits_for_a_write_that_waits_for_its_turn, 0, 2);
    tcase_add_loop_test(tc, test_a_fence_waits_for_the_sql_writer, 0, 2);
    tcase_add_loop_test(tc, test_a_lost_fence_is_sent_again, 0, 2);
    tcase_add_loop_test(tc, test_an_answered_fence_waits_for_its_index, 0, 2);
    tcase_add_test(tc, test_the_index_of_a_fence_may_never_be_committed);
    tcase_add_test(tc, test_a_former_leader_refuses_a_fence);
    tcase_add_test(tc, test_a_write_without_a_fence_is_unknown_after_the_timeout);
    tcase_add_loop_test(tc, test_a_frozen_leader_does_not_run_its_queued_calls, 0, 2);
    tcase_add_test(tc, test_a_call_does_not_match_a_write_from_before_a_restart);
    tcase_add_test(tc, test_a_write_that_the_leader_reports_as_unknown_is_resolved);
    tcase_add_test(tc, test_a_deposed_leader_resends_the_writes_beyond_the_new_log);
    tcase_add_test(tc, test_a_frozen_leader_reads_its_sockets_before_it_gives_up);
    return tc;
}
