/* test_stale.c: writes of Kafka clients that a node starts late (R160). Client LATE has a guard, as a Kafka connection
 * has. Client 0 is the same application after it has moved to the next leader. */
#include "suites.h"
#include "topics.h"

#include "broker/stale.h"
#include "dispatch/internal.h"

#define LATE 1u

static struct {
    struct hf_broker *broker;
    struct hf_stale_client client;
    struct hf_stale_request request;
    struct topics_answer answer;
} late;

static enum hf_clearance guard(struct hf_dispatch_req *req)
{
    (void)req;
    return hf_stale_judge(late.broker, &late.client, &late.request);
}

static void accept_at(struct sim *s, struct node *n)
{
    story_connect(s, LATE, n);
    late.broker = hf_replica_broker(n->node);
    late.client = hf_stale_new_client(late.broker);
    hf_lane_set_guard(s->clients[LATE].lane, guard);
}

static struct sim *begin(uint64_t seed)
{
    struct sim *s = topics_of(3, seed);

    for (unsigned i = 0; i < s->n; i++)
        hf_stale_watch(hf_replica_broker(s->nodes[i].node));
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t"), "OK");
    return s;
}

static void submit_commit(struct sim *s)
{
    topics_send(s, LATE, &late.answer, "_group-commit g '' '' -1 -1 t 0 10 -1 ''");
}

static void receive_commit(struct sim *s)
{
    late.request = hf_stale_new_request(late.broker);
    submit_commit(s);
}

static void continue_at(struct sim *s, struct node *n)
{
    story_connect(s, 0, n);
    ck_assert_str_eq(topics_ask(s, 0, "_group-commit g '' '' -1 -1 t 0 100 -1 ''"), "[0]");
}

static void expect_refused(struct sim *s)
{
    (void)topics_await(s, &late.answer, 10000);
    if (late.answer.answer == ANSWER_UNKNOWN) { /* the front repeats it */
        submit_commit(s);
        (void)topics_await(s, &late.answer, 10000);
    }
    ck_assert_str_eq(topics_ask(s, 0, "_group-offsets g 0 0 t 0"), "[[t 0 0 100 -1 '']]");
    ck_assert(late.client.is_refused);
}

static void expect_executed(struct sim *s)
{
    ck_assert_str_eq(topics_await(s, &late.answer, 10000), "[0]");
}

static bool follows(struct sim *s, void *node)
{
    const struct node *leader = story_leader_now(s);

    return leader != NULL && hf_consensus_leader(story_member(node)) == leader->id;
}

enum place { IN_SOCKET, IN_ACCEPT_QUEUE, IN_LANE, IN_NETWORK, PLACES };

START_TEST(test_a_leader_that_has_stalled_refuses_an_abandoned_commit)
{
    struct sim *s = begin(1601 + (uint64_t)_i);
    struct node *old = story_leader_now(s);

    if (_i != IN_ACCEPT_QUEUE)
        accept_at(s, old);
    if (_i == IN_LANE)
        receive_commit(s);
    story_pause(s, old);
    continue_at(s, story_leader(s, old, 10000));
    story_run(s, _i == IN_NETWORK ? 3000 : 0);
    story_resume(old);
    if (_i == IN_ACCEPT_QUEUE) {
        story_run(s, 50);
        accept_at(s, old);
    }
    if (_i == IN_NETWORK)
        story_run(s, 3000);
    if (_i != IN_LANE)
        receive_commit(s);
    expect_refused(s);

    story_run(s, 500);
    accept_at(s, old);
    receive_commit(s);
    expect_executed(s);
    story_end(s);
}
END_TEST

START_TEST(test_a_leader_that_was_cut_off_refuses_an_abandoned_commit)
{
    struct sim *s = begin(1611 + (uint64_t)_i);
    struct node *old = story_leader_now(s);

    if (_i == IN_NETWORK)
        accept_at(s, old);
    story_isolate(s, old);
    story_run(s, 3000);
    if (_i == IN_LANE) {
        accept_at(s, old);
        receive_commit(s);
    }
    continue_at(s, story_leader(s, old, 10000));
    story_run(s, HF_STALE_MS);
    story_heal_links(s);
    story_wait(s, follows, old, 10000, "the former leader to follow");
    if (_i == IN_NETWORK) {
        story_run(s, 2000);
        receive_commit(s);
    }
    expect_refused(s);
    story_end(s);
}
END_TEST

enum follower { WAITS, HAS_CLOSED, EXPECTS_NO_RESPONSE, WAITS_LONG, MISSES_A_TRANSFER, FOLLOWERS };

START_TEST(test_a_follower_that_has_stalled_forwards_only_for_a_client_that_waits)
{
    struct sim *s = begin(1621 + (uint64_t)_i);
    struct node *leader = story_leader_now(s), *follower = story_other(s, leader, NULL);

    accept_at(s, follower);
    story_pause(s, follower);
    story_run(s, _i == WAITS_LONG ? HF_STALE_LONG_MS : 1000);
    if (_i == MISSES_A_TRANSFER)
        story_hand_over(s, story_other(s, leader, follower));
    continue_at(s, story_leader_now(s));
    story_resume(follower);
    receive_commit(s);
    late.request.is_unanswered = _i == EXPECTS_NO_RESPONSE;
    story_run(s, 10);
    late.client.has_closed = _i == HAS_CLOSED || _i == EXPECTS_NO_RESPONSE;
    if (_i == WAITS || _i == EXPECTS_NO_RESPONSE)
        expect_executed(s);
    else
        expect_refused(s);
    story_end(s);
}
END_TEST

START_TEST(test_transfers_and_jumps_of_the_wall_clock_refuse_nothing)
{
    struct sim *s = begin(1631);
    struct node *first = story_leader_now(s);

    accept_at(s, first);
    for (unsigned i = 0; i < 6; i++) {
        story_run(s, 1000);
        hf_sim_node_set_wall_offset(first->fake, i % 2 ? -3600000 : 3600000);
        receive_commit(s);
        story_hand_over(s, &s->nodes[(story_leader_now(s)->number + 1) % s->n]);
        expect_executed(s);
        receive_commit(s);
        expect_executed(s);
    }
    story_end(s);
}
END_TEST

START_TEST(test_connections_outlast_an_election_and_an_old_stall)
{
    struct sim *s = begin(1641 + (uint64_t)_i);
    struct node *old = story_leader_now(s), *at = &s->nodes[(old->number + (unsigned)_i) % s->n];

    accept_at(s, at);
    story_pause(s, old);
    (void)story_leader(s, old, 10000);
    if (at == old) {
        story_resume(old);
        story_run(s, 10000);
    }
    story_wait(s, follows, at, 10000, "the news of the leader");
    receive_commit(s);
    expect_executed(s);
    story_end(s);
}
END_TEST

START_TEST(test_a_leader_without_a_successor_refuses_nothing)
{
    struct sim *s = topics_of(1, 1651);
    struct node *only = story_leader_now(s);

    hf_stale_watch(hf_replica_broker(only->node));
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t"), "OK");
    accept_at(s, only);
    story_pause(s, only);
    story_run(s, 2 * HF_STALE_LONG_MS);
    story_resume(only);
    receive_commit(s);
    expect_executed(s);
    story_end(s);
}
END_TEST

static void accept_for_shard_1(struct sim *s, struct node *n)
{
    hf_stale_watch(hf_replica_broker(n->node));
    accept_at(s, n);
    hf_route_set_guard(s->clients[LATE].route, guard);
    late.request = hf_stale_new_request(late.broker);
    topics_send(s, LATE, &late.answer, "_group-commit {a} '' '' -1 -1 t 0 10 -1 ''");
}

static void expect_offset_in_shard_1(struct sim *s, bool is_refused)
{
    (void)topics_await(s, &late.answer, 10000);
    ck_assert_str_eq(topics_ask_at(s, story_leader_of(s, 1), "_group-offsets {a} 0 0 t 0"),
                     is_refused ? "[[t 0 0 100 -1 '']]" : "[[t 0 0 10 -1 '']]");
    ck_assert(late.client.is_refused == is_refused);
}

enum foreign { CLIENT_WAITS, CLIENT_HAS_CLOSED, LEADER_IS_NEW, FOREIGN_CASES };

START_TEST(test_r327_a_commit_for_another_shard_is_guarded)
{
    struct sim *s = topics_of_two(1, 0, 1661 + (uint64_t)_i);
    struct node *at = story_leader_of(s, 0), *owner = story_leader_of(s, 1);

    ck_assert_str_eq(topics_ask_at(s, at, "HF.TOPIC CREATE t"), "OK");
    hf_mesh_dispatcher(hf_replica_mesh(at->node), 1)->config.no_leader_timeout_ms = 60000; /* R530 */
    story_cut_shards(s, 0, 1);
    story_run(s, 30000); /* the link is closed, so the command waits in its lane */
    accept_for_shard_1(s, at);
    late.request.is_foreign = true;
    story_run(s, 2 * HF_STALE_MS);
    ck_assert_str_eq(topics_ask_at(s, owner, "_group-commit {a} '' '' -1 -1 t 0 100 -1 ''"), "[0]");
    late.client.has_closed = _i == CLIENT_HAS_CLOSED;
    if (_i == LEADER_IS_NEW)
        late.request.elected_ms = hf_stale_new_request(late.broker).received_ms;
    story_heal_links(s);
    expect_offset_in_shard_1(s, _i != CLIENT_WAITS);
    story_end(s);
}
END_TEST

TCase *stale_cases(void)
{
    TCase *tc = tcase_create("stale");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_a_leader_that_has_stalled_refuses_an_abandoned_commit, 0, PLACES);
    tcase_add_loop_test(tc, test_a_leader_that_was_cut_off_refuses_an_abandoned_commit, IN_LANE, PLACES);
    tcase_add_loop_test(tc, test_a_follower_that_has_stalled_forwards_only_for_a_client_that_waits, 0, FOLLOWERS);
    tcase_add_test(tc, test_transfers_and_jumps_of_the_wall_clock_refuse_nothing);
    tcase_add_loop_test(tc, test_connections_outlast_an_election_and_an_old_stall, 0, 3);
    tcase_add_test(tc, test_a_leader_without_a_successor_refuses_nothing);
    tcase_add_loop_test(tc, test_r327_a_commit_for_another_shard_is_guarded, 0, FOREIGN_CASES);
    return tc;
}
