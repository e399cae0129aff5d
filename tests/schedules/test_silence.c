/* test_silence.c: the election after a leader has fallen silent (consensus/silence.c), and the pauses that must not
 * cause one. */
#include "story.h"
#include "suites.h"

#define TIMEOUT_MS  600u
#define LIMIT_MS    700u /* of a silence without signs of overload */
#define FAILOVER_MS 750u
#define UNSTEADY_MS 20000u

static uint32_t timeout_ms;

static void tune(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    c->election_timeout_ms = timeout_ms;
    c->heartbeat_ms = timeout_ms / 6;
    c->lease_ms = s->has_leases ? HF_LEASE_MAX_MS : 0;
    c->zone[0] = (char)('a' + n->number % 2);
    c->zone[1] = 0;
    hf_sim_node_set_drift(n->fake, 0);
}

/* The first node leads, so the second has the first rank. */
static struct sim *cluster_with(unsigned n, int seed, uint32_t ms, bool has_leases)
{
    struct sim *s = story_new((uint64_t)seed);

    timeout_ms = ms;
    s->has_leases = has_leases;
    s->tune = tune;
    story_begin(s, n, n);
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    story_run(s, 1100);
    return s;
}

static struct sim *cluster(unsigned n, int seed)
{
    return cluster_with(n, seed, TIMEOUT_MS, false);
}

static uint64_t term_of(const struct node *n)
{
    return hf_consensus_term(story_member(n));
}

/* The followers have just heard the leader afterwards, as under load, so a failover takes longest. */
static void use_leader(struct sim *s)
{
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "SET k old"), "OK");
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "GET k"), "old");
}

/* Returns the successor of the first node, which must win the very next term and acknowledge a write in time. */
static struct node *successor(struct sim *s, uint64_t within_ms)
{
    uint64_t term = term_of(&s->nodes[0]), began_ms = hf_sim_now_ms(s);
    struct node *next = story_leader(s, &s->nodes[0], within_ms);

    ck_assert_str_eq(story_ask_at(s, next, "SET k new"), "OK");
    ck_assert_uint_le(hf_sim_now_ms(s) - began_ms, within_ms);
    ck_assert_uint_eq(term_of(next), term + 1);
    return next;
}

static struct node *freeze(struct sim *s, uint64_t within_ms)
{
    use_leader(s);
    story_pause(s, &s->nodes[0]);
    return successor(s, within_ms);
}

/* Pauses the leader, and the others too if others_ms is not 0. Returns whether another term has begun. */
static bool is_deposed_by_pause(struct sim *s, uint64_t leader_ms, uint64_t others_ms)
{
    uint64_t term = term_of(&s->nodes[0]);

    use_leader(s);
    for (unsigned i = 0; i < (others_ms != 0 ? s->n : 1); i++)
        story_pause(s, &s->nodes[i]);
    story_run(s, others_ms);
    for (unsigned i = 1; others_ms != 0 && i < s->n; i++)
        story_resume(&s->nodes[i]);
    story_run(s, leader_ms - others_ms);
    story_resume(&s->nodes[0]);
    story_run(s, 300);
    return term_of(&s->nodes[1]) != term;
}

/* Three or five voters, without or with leases, and a frozen process or a silent network. */
START_TEST(test_a_silent_leader_is_replaced_in_time)
{
    struct sim *s = cluster_with(_i & 1 ? 5 : 3, 75300 + _i, TIMEOUT_MS, _i & 2);

    use_leader(s);
    if (_i & 4)
        story_isolate(s, &s->nodes[0]);
    else
        story_pause(s, &s->nodes[0]);
    successor(s, FAILOVER_MS);
    story_end(s);
}
END_TEST

static enum story_fate starve_minority(void *data, const struct story_message *m)
{
    const struct sim *s = data;

    return m->from == 1 && m->to <= 1 + s->n / 2 && m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

START_TEST(test_lagging_voters_cost_only_their_ranks)
{
    struct sim *s = cluster(_i ? 5 : 3, 75310 + _i);

    story_judge(starve_minority, s);
    ck_assert_uint_gt(freeze(s, FAILOVER_MS + (_i ? 20 : 0))->number, s->n / 2);
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

/* The last message, the pre-vote, the vote and the first two entries are on their way for 4.5 round trips. */
START_TEST(test_distant_voters_replace_a_silent_leader_in_one_term)
{
    struct sim *s = cluster(_i ? 5 : 3, 75320 + _i);

    hf_sim_world_rules(s->world)->latency_min_us = 29000;
    hf_sim_world_rules(s->world)->latency_max_us = 31000;
    story_run(s, 500);
    freeze(s, FAILOVER_MS + 9 * 31);
    story_end(s);
}
END_TEST

START_TEST(test_a_preferred_zone_does_not_delay_the_failover)
{
    struct sim *s = cluster(3, 75330);

    s->has_no_model = true;
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "_setting config.leader-zones a"), "OK");
    ck_assert_ptr_eq(freeze(s, FAILOVER_MS), &s->nodes[1]);
    story_until(s, 100, story_leader_now(s) == &s->nodes[2]);
    story_end(s);
}
END_TEST

/* Leaves only the core's timer, as in release 0.4.0. */
static void ignore_silence(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;

    c->silence.check_ms = 0;
}

/* Of five voters, the other three followers are a majority. */
START_TEST(test_a_voter_of_an_older_release_takes_part)
{
    struct sim *s = cluster(_i & 2 ? 5 : 3, 75340 + _i);

    story_member(&s->nodes[1 + _i % 2])->silence.timer.cb = ignore_silence;
    story_run(s, TIMEOUT_MS);
    freeze(s, _i & 2 ? FAILOVER_MS : 2 * TIMEOUT_MS + 50);
    story_end(s);
}
END_TEST

START_TEST(test_a_shorter_timeout_applies_at_once)
{
    struct sim *s = cluster(3, 75350);

    for (unsigned i = 0; i < 2 * s->n; i++) {
        hf_consensus_set_timeouts(story_member(&s->nodes[i % s->n]), i < s->n ? 60000 : TIMEOUT_MS, 100);
        story_run(s, TIMEOUT_MS);
    }
    freeze(s, FAILOVER_MS);
    story_end(s);
}
END_TEST

START_TEST(test_r753_a_pause_extends_the_limit_for_a_while)
{
    struct sim *s = cluster(3, 75360 + _i);

    ck_assert(!is_deposed_by_pause(s, _i ? 300 : LIMIT_MS - 20, 0));
    ck_assert(!is_deposed_by_pause(s, 2 * TIMEOUT_MS - 20, 0));
    story_run(s, _i ? UNSTEADY_MS : 0);
    freeze(s, _i ? FAILOVER_MS : 2 * TIMEOUT_MS + 50);
    story_end(s);
}
END_TEST

/* The leader resumes last. */
START_TEST(test_r754_a_stall_of_all_nodes_deposes_nobody)
{
    struct sim *s = cluster(3, 75370);

    ck_assert(!is_deposed_by_pause(s, 2 * TIMEOUT_MS - 20, TIMEOUT_MS + 50));
    for (unsigned i = 0; i < 4; i++)
        ck_assert(!is_deposed_by_pause(s, 2080, 2000));
    story_end(s);
}
END_TEST

/* Each follower finds the leader silent in its turn, and then hears it again. */
START_TEST(test_r755_silences_do_not_add_up_over_time)
{
    struct sim *s = cluster(3, 75380);
    uint64_t term = term_of(&s->nodes[0]);

    for (unsigned i = 1; i < s->n; i++) {
        story_cut(s, &s->nodes[0], &s->nodes[i]);
        story_run(s, LIMIT_MS + 50);
        ck_assert(hf_consensus_is_leader_silent(story_member(&s->nodes[i])));
        story_heal_links(s);
        story_run(s, 2000);
    }
    ck_assert_uint_eq(term_of(&s->nodes[1]), term);
    story_end(s);
}
END_TEST

static enum story_fate drop_votes(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_REQUEST_VOTE_RESULT ? STORY_DROP : STORY_PASS;
}

/* In a partial partition, the voter may be the only node that reaches a majority. */
START_TEST(test_grants_postpone_a_campaign_only_for_a_while)
{
    struct sim *s = cluster(3, 75385);
    struct hf_consensus *voter = story_member(&s->nodes[2]);
    struct raft_message m = {.type = RAFT_REQUEST_VOTE,
                             .request_vote = {.version = HF_REQUEST_VOTE_VERSION,
                                              .term = hf_consensus_term(voter) + 1,
                                              .candidate_id = s->nodes[1].id,
                                              .last_log_index = voter->raft.last_stored + 1,
                                              .last_log_term = hf_consensus_term(voter),
                                              .pre_vote = true}};
    unsigned ms = 0;

    story_pause(s, &s->nodes[0]);
    story_judge(drop_votes, NULL);
    for (; voter->raft.state == RAFT_FOLLOWER; ms += 50) {
        ck_assert_uint_lt(ms, 7 * TIMEOUT_MS);
        story_hand_in(&s->nodes[2], s->nodes[1].id, &m);
        story_run(s, 50);
    }
    ck_assert_uint_gt(ms, 4 * TIMEOUT_MS);
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

/* The followers' timeout is much shorter than the lease, and the leader's is longer. */
START_TEST(test_r07_silence_ends_no_promise)
{
    struct sim *s = cluster_with(3, 75390, 120, true);
    struct hf_consensus *first = story_member(&s->nodes[0]);

    hf_consensus_set_timeouts(first, 4000, 20);
    use_leader(s);
    story_run(s, 5);
    ck_assert(hf_consensus_has_lease(first));
    story_isolate(s, &s->nodes[0]);
    successor(s, HF_LEASE_MAX_MS + 50);
    ck_assert(!hf_consensus_has_lease(first));
    story_end(s);
}
END_TEST

TCase *silence_cases(void)
{
    TCase *tc = tcase_create("silence");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_a_silent_leader_is_replaced_in_time, 0, 8);
    tcase_add_loop_test(tc, test_lagging_voters_cost_only_their_ranks, 0, 2);
    tcase_add_loop_test(tc, test_distant_voters_replace_a_silent_leader_in_one_term, 0, 2);
    tcase_add_test(tc, test_a_preferred_zone_does_not_delay_the_failover);
    tcase_add_loop_test(tc, test_a_voter_of_an_older_release_takes_part, 0, 4);
    tcase_add_test(tc, test_a_shorter_timeout_applies_at_once);
    tcase_add_loop_test(tc, test_r753_a_pause_extends_the_limit_for_a_while, 0, 2);
    tcase_add_test(tc, test_r754_a_stall_of_all_nodes_deposes_nobody);
    tcase_add_test(tc, test_r755_silences_do_not_add_up_over_time);
    tcase_add_test(tc, test_grants_postpone_a_campaign_only_for_a_while);
    tcase_add_test(tc, test_r07_silence_ends_no_promise);
    return tc;
}
