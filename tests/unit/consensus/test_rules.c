/* test_rules.c: schedules that would violate a safety or liveness rule, in the simulated world. Messages that a real
 * network would rarely produce are injected directly. */
#include "group.h"
#include "suites.h"

#define N 3

/* Its feature level has not risen yet. The leader. */
static struct member *open_group(struct group *g, uint64_t seed)
{
    group_new(g, N, seed);
    g->is_new = true;
    group_start(g);
    return leader(g, 5000);
}

/* A leader hears of a later term and its disk hangs while it stores that term: it does not lead any more, and must
 * say so at once. Otherwise commands would be sent to a gate that refuses them, back, and to it again, without end. */
START_TEST(test_a_deposed_leader_says_so_before_its_term_is_stored)
{
    struct group g;
    struct member *l = open_group(&g, 5);
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
    struct gate gate;

    run(&g, 500);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 1000;
    hf_sim_world_rules(g.w)->slow_job_us = 60000000;
    m.append_entries = (struct raft_append_entries){
        .version = 0, .term = hf_consensus_term(l->c) + 1, .prev_log_index = 1, .prev_log_term = 1, .leader_commit = 1};
    hand_in(l, (l->number + 1) % N + 1, &m);
    ck_assert(l->c->is_held);
    open_gate(l, &gate);
    run(&g, 100);
    ck_assert(l->c->is_held);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, HF_E_NOT_LEADER);
    ck_assert_int_ne(hf_consensus_role(l->c), HF_ROLE_LEADER);
    ck_assert_uint_ne(hf_consensus_leader(l->c), l->number + 1);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 0;
    group_close(&g);
}
END_TEST

/* R7: an answer to a pre-vote names a term that nobody is in. Late, it must not end a reign, nor make a follower
 * leave its leader. */
START_TEST(test_a_late_pre_vote_answer_changes_nothing)
{
    struct group g;
    struct member *l = open_group(&g, 6);
    struct raft_message m = {.type = RAFT_REQUEST_VOTE_RESULT};
    uint64_t term;

    run(&g, 500);
    term = hf_consensus_term(l->c);
    m.request_vote_result =
        (struct raft_request_vote_result){.version = 2, .term = term + 1, .vote_granted = true, .pre_vote = true};
    for (unsigned i = 0; i < N; i++)
        hand_in(&g.m[i], (i + 1) % N + 1, &m);
    for (unsigned i = 0; i < N; i++)
        ck_assert_uint_eq(hf_consensus_term(g.m[i].c), term);
    run(&g, 3000);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    ck_assert_uint_eq(hf_consensus_term(l->c), term);
    group_close(&g);
}
END_TEST

/* A member that has not heard yet what the others need (it just started, or the leader is new) keeps what any of them
 * may need: it may be the next leader, and this release sends no copies of the state. */
START_TEST(test_the_journal_is_not_cut_before_the_needs_of_others_are_known)
{
    struct group g;
    struct member *l = open_group(&g, 7), *f, *v;
    uint64_t needed;

    run(&g, 500);
    f = &g.m[(l->number + 1) % N];
    v = &g.m[(l->number + 2) % N];
    needed = v->state.index + 1;
    stop(&g, v->number, false);
    for (int i = 0; i < 200; i++) {
        ck_assert(submit(l, 0, 1000));
        if (i % 20 == 0)
            run(&g, 20);
    }
    run(&g, 500);
    ck_assert_uint_eq(f->state.index, l->state.index);
    stop(&g, f->number, false);
    start(&g, f->number, NULL);
    for (int i = 0; i < 3000 && f->state.index < l->state.index; i++)
        run(&g, 1);
    ck_assert_uint_eq(f->state.index, l->state.index);
    for (unsigned i = 0; i < N; i++) { /* as if no word of a leader had come yet in this term */
        f->c->others[i].needs_from = f->state.index;
        f->c->others[i].needs_term = hf_consensus_term(f->c) - 1;
    }
    member_tell_durable(f);
    run(&g, 50);
    ck_assert_uint_eq(f->c->marker.index, f->state.index);
    ck_assert_uint_le(hf_journal_first_index(f->c->journal), needed);
    group_close(&g);
}
END_TEST

static uint64_t messages_sent(struct member *m)
{
    return hf_counter_get(hf_stats_counter(m->stats, "peer_messages_sent_total", "channel=\"raft\"", ""));
}

/* R13: a vote leaves only when it is on the disk, and nothing else leaves before it. */
START_TEST(test_nothing_leaves_before_the_vote_is_stored)
{
    struct group g;
    struct member *l = open_group(&g, 8), *v;
    struct raft_message m = {.type = RAFT_REQUEST_VOTE};
    uint64_t sent, from;

    run(&g, 1000);
    v = &g.m[(l->number + 1) % N];
    from = (l->number + 2) % N + 1;
    m.request_vote = (struct raft_request_vote){.version = 2,
                                                .term = hf_consensus_term(v->c) + 1,
                                                .candidate_id = from,
                                                .last_log_index = 1000,
                                                .last_log_term = hf_consensus_term(v->c),
                                                .disrupt_leader = true};
    hf_sim_world_rules(g.w)->slow_job_per_mille = 1000;
    hf_sim_world_rules(g.w)->slow_job_us = 3000000;
    sent = messages_sent(v);
    ck_assert_uint_gt(sent, 0);
    hand_in(v, from, &m);
    ck_assert_uint_eq(raft_voted_for(&v->c->raft), from);
    run(&g, 2500);
    ck_assert_uint_eq(messages_sent(v), sent);
    run(&g, 1000);
    ck_assert_uint_gt(messages_sent(v), sent);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 0;
    group_close(&g);
}
END_TEST

/* R19: who a node is stands on its disk before it acts so. One whose disk hangs while the cluster forms has no vote
 * until its identity says that it is a member; killed meanwhile, it forms the cluster again with the others. */
START_TEST(test_r19_no_vote_before_the_identity_is_written)
{
    struct group g;
    struct member *late = &g.m[2], *l;

    group_new(&g, N, 70 + (uint64_t)_i);
    g.is_new = true;
    group_start(&g);
    hf_sim_node_hang(late->fake, "hf-meta", hf_sim_world_now_ms(g.w) + 4000);
    l = leader(&g, 3000);
    ck_assert(submit(l, 0, 10));
    run(&g, 500);
    ck_assert_uint_gt(l->state.index, 0);
    ck_assert(!late->c->identity.is_formed);
    ck_assert(!late->c->is_raft_open);
    ck_assert_uint_eq(late->state.index, 0);
    if (_i % 2 == 1)
        crash(&g, 2);
    run(&g, 6000);
    ck_assert(late->c->identity.is_formed);
    ck_assert_uint_eq(late->state.index, leader(&g, 5000)->state.index);
    group_close(&g);
}
END_TEST

/* While a vote is being stored messages wait, but not without bound: they are dropped, and raft sends again. */
START_TEST(test_messages_that_wait_for_the_disk_are_bounded)
{
    struct group g;
    struct member *l = open_group(&g, 5), *v;
    struct raft_message m = {.type = RAFT_REQUEST_VOTE};

    for (unsigned i = 0; i < N; i++) /* nothing here makes a state durable, and no copy would come */
        hf_consensus_set_journal(g.m[i].c, 64u << 20, 64u << 20, 64u << 20);
    run(&g, 1000);
    v = &g.m[(l->number + 1) % N];
    m.request_vote = (struct raft_request_vote){.version = 2,
                                                .term = hf_consensus_term(v->c) + 1,
                                                .candidate_id = l->number + 1,
                                                .last_log_index = 1000,
                                                .last_log_term = hf_consensus_term(v->c),
                                                .disrupt_leader = true};
    hf_sim_world_rules(g.w)->slow_job_per_mille = 1000;
    hf_sim_world_rules(g.w)->slow_job_us = 500000;
    hand_in(v, l->number + 1, &m);
    ck_assert(v->c->is_held);
    for (int i = 0; i < 30; i++) {
        ck_assert(submit(l, 0, 1u << 20));
        run(&g, 5);
    }
    run(&g, 200);
    ck_assert(v->c->is_held);
    ck_assert_uint_gt(v->c->n_deferred, 5);
    size_t bytes = 0;
    for (const struct hf_deferred *d = v->c->deferred_head; d; d = d->next)
        bytes += d->len;
    ck_assert_uint_le(bytes, 17u << 20);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 0;
    l = NULL;
    run(&g, 5000);
    l = leader(&g, 5000);
    run(&g, 1000);
    ck_assert_uint_eq(v->state.index, l->state.index);
    group_close(&g);
}
END_TEST

/* Pings are sent again while gates wait; the answers to the last ones may never come, although one before them
 * confirmed all. The next gate must not wait for them. */
START_TEST(test_lost_answers_do_not_close_the_gate_for_ever)
{
    struct group g;
    struct member *l = open_group(&g, 10);
    struct gate first, second;
    struct hf_buf pong = {0};
    uint64_t sequence;

    run(&g, 500);
    sequence = l->c->ping_sequence + 1;
    for (unsigned i = 0; i < N; i++)
        if (i != l->number)
            hf_sim_world_block(g.w, i, l->number, true);
    open_gate(l, &first);
    run(&g, 450);
    ck_assert(!first.is_done);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    /* One answer comes through, the streams with all others break. */
    hf_buf_put_u64(&pong, hf_consensus_term(l->c));
    hf_buf_put_u64(&pong, sequence);
    hf_buf_put_u8(&pong, 1);
    hf_consensus_dispatch(l->c, (l->number + 1) % N + 1, HF_MSG_PONG, hf_buf_slice(&pong));
    hf_buf_free(&pong);
    ck_assert(first.is_done);
    ck_assert_int_eq(first.rc, 0);
    open_gate(l, &second);
    run(&g, 1);
    ck_assert_ptr_null(l->c->gates_new);
    hf_sim_world_heal(g.w);
    run(&g, 300);
    ck_assert(second.is_done);
    ck_assert_int_eq(second.rc, 0);
    group_close(&g);
}
END_TEST

/* R23: a leader whose disk hangs goes silent, so that the others elect one whose disk works. */
START_TEST(test_a_leader_whose_disk_hangs_is_replaced)
{
    struct group g;
    struct member *l = open_group(&g, 11);

    run(&g, 500);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 1000;
    hf_sim_world_rules(g.w)->slow_job_us = 20000000;
    ck_assert(submit(l, 0, 100));
    run(&g, 0);
    hf_sim_world_rules(g.w)->slow_job_per_mille = 0;
    run(&g, 6000);
    ck_assert_int_ne(hf_consensus_role(l->c), HF_ROLE_LEADER);
    ck_assert_ptr_ne(leader(&g, 1), l);
    group_close(&g);
}
END_TEST

Suite *rules_suite(void)
{
    Suite *s = suite_create("rules");
    TCase *t = tcase_create("schedules");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_a_deposed_leader_says_so_before_its_term_is_stored);
    tcase_add_test(t, test_nothing_leaves_before_the_vote_is_stored);
    tcase_add_loop_test(t, test_r19_no_vote_before_the_identity_is_written, 0, 4);
    tcase_add_test(t, test_messages_that_wait_for_the_disk_are_bounded);
    tcase_add_test(t, test_lost_answers_do_not_close_the_gate_for_ever);
    tcase_add_test(t, test_a_leader_whose_disk_hangs_is_replaced);
    tcase_add_test(t, test_a_late_pre_vote_answer_changes_nothing);
    tcase_add_test(t, test_the_journal_is_not_cut_before_the_needs_of_others_are_known);
    suite_add_tcase(s, t);
    return s;
}
