/* test_lease.c: read leases: the work that they save, and each rule that prevents a stale read, with a schedule that
 * fails without the rule. Election timeouts are shorter than leases here, so only the lease promises delay
 * elections. */
#include "group.h"
#include "suites.h"

#include <check.h>
#include <string.h>

#define LEASE    400u
#define ELECTION 120u
#define BY_LEASE "raft_read_gates_by_lease_total"
#define BY_ROUND "raft_read_gates_by_round_total"
#define PINGS    "raft_confirmation_rounds_total"
#define PROMISES "raft_lease_promises_total"

static struct member *other(struct group *g, const struct member *l, unsigned k)
{
    return &g->m[(l->number + k) % g->n];
}

static bool hand_in_ping(struct member *to, uint64_t from, uint64_t term, uint32_t lease_ms)
{
    uint64_t before = count_of(to, PROMISES);
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, term);
    hf_buf_put_u64(&buf, 1);
    hf_buf_put_u32(&buf, lease_ms);
    hf_consensus_dispatch(to->c, from, HF_MSG_PING, hf_buf_slice(&buf));
    hf_buf_free(&buf);
    return count_of(to, PROMISES) > before;
}

static void hand_in_pong(struct member *to, uint64_t from, uint64_t term, uint64_t sequence, uint8_t flags)
{
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, term);
    hf_buf_put_u64(&buf, sequence);
    hf_buf_put_u8(&buf, flags);
    hf_consensus_dispatch(to->c, from, HF_MSG_PONG, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static struct raft_message vote_request(const struct member *to, uint64_t from, uint64_t term, bool is_pre_vote,
                                        bool is_disrupting)
{
    struct raft_message m = {.type = RAFT_REQUEST_VOTE};

    m.request_vote = (struct raft_request_vote){.version = 2,
                                                .term = term,
                                                .candidate_id = from,
                                                .last_log_index = 1000000,
                                                .last_log_term = hf_consensus_term(to->c),
                                                .disrupt_leader = is_disrupting,
                                                .pre_vote = is_pre_vote};
    return m;
}

static void isolate(struct group *g, const struct member *m)
{
    for (unsigned i = 0; i < GROUP_MAX; i++)
        if (i != m->number)
            cut(g, m->number, i);
}

/* ---- what it is for ----------------------------------------------------------------------------------- */

START_TEST(test_reads_by_lease_need_no_ping)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 1);
    struct gate gate;
    uint64_t pings;

    ck_assert(!hf_consensus_has_lease(l->c)); /* nobody asked for one yet */
    read_for(&g, l, 20);
    ck_assert(hf_consensus_has_lease(l->c));
    ck_assert_uint_gt(count_of(l, BY_LEASE), 5);
    pings = count_of(l, PINGS);
    /* The network is gone, and reads are answered, in the turn in which they came. */
    isolate(&g, l);
    for (int i = 0; i < 20; i++) {
        open_gate(l, &gate);
        run(&g, 0);
        ck_assert(gate.is_done);
        ck_assert_int_eq(gate.rc, 0);
        ck_assert_uint_ge(gate.gate.read_index, l->c->own_term_index);
        run(&g, 1);
    }
    ck_assert_uint_eq(count_of(l, PINGS), pings);
    group_close(&g);
}
END_TEST

START_TEST(test_a_lease_is_renewed_while_it_is_used_and_only_then)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 2);
    uint64_t pings, rounds;

    read_for(&g, l, 100);
    pings = count_of(l, PINGS);
    rounds = count_of(l, BY_ROUND);
    read_for(&g, l, 4000);
    ck_assert_uint_eq(count_of(l, BY_ROUND), rounds); /* it never ran out */
    ck_assert_uint_ge(count_of(l, PINGS) - pings, 4000 / LEASE);
    ck_assert_uint_le(count_of(l, PINGS) - pings, 3 * 4000 / LEASE);
    pings = count_of(l, PINGS);
    run(&g, 5000);
    ck_assert_uint_eq(count_of(l, PINGS), pings);
    ck_assert(!hf_consensus_has_lease(l->c));
    /* Nobody answers: asked again, but not at each read. */
    read_for(&g, l, 20);
    isolate(&g, l);
    pings = count_of(l, PINGS);
    read_for(&g, l, LEASE * 9 / 10 - 25);
    ck_assert_uint_ge(count_of(l, PINGS), pings + 2);
    ck_assert_uint_le(count_of(l, PINGS), pings + 6);
    group_close(&g);
}
END_TEST

START_TEST(test_off_means_off)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 3);

    read_for(&g, l, 100);
    ck_assert(!hf_consensus_has_lease(l->c));
    ck_assert_uint_eq(count_of(l, BY_LEASE), 0);
    ck_assert_uint_gt(count_of(l, BY_ROUND), 10);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_eq(count_of(&g.m[i], PROMISES), 0);
    hf_consensus_set_lease(l->c, LEASE); /* live */
    read_for(&g, l, 100);
    ck_assert(hf_consensus_has_lease(l->c));
    hf_consensus_set_lease(l->c, 0);
    ck_assert(!hf_consensus_has_lease(l->c));
    group_close(&g);
}
END_TEST

START_TEST(test_a_sole_voter_needs_nobody)
{
    struct group g;
    struct member *l = group_open(&g, 1, LEASE, 600, 4);
    struct gate gate;

    ck_assert(hf_consensus_has_lease(l->c));
    open_gate(l, &gate);
    run(&g, 0);
    ck_assert(gate.is_done && gate.rc == 0);
    ck_assert_uint_eq(count_of(l, PINGS), 0);
    run(&g, 60000);
    ck_assert(hf_consensus_has_lease(l->c));
    group_close(&g);
}
END_TEST

/* Gates that wait for a round pass before those that find a lease. */
START_TEST(test_gates_pass_in_their_order)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 5);
    struct gate first, second, third;

    isolate(&g, l);
    open_gate(l, &first);
    run(&g, 1);
    open_gate(l, &second);
    run(&g, 1);
    ck_assert_ptr_eq(l->c->gates_pinged, &first.gate);
    hf_consensus_other(l->c, id_of(other(&g, l, 1)))->promise_end_ms = hf_consensus_now(l->c) + 100;
    open_gate(l, &third);
    run(&g, 0);
    ck_assert(first.is_done && second.is_done && third.is_done);
    ck_assert_uint_lt(first.order, second.order);
    ck_assert_uint_lt(second.order, third.order);
    group_close(&g);
}
END_TEST

/* With a lease too a gate waits until what was committed is delivered. */
START_TEST(test_a_lease_does_not_spare_the_delivery)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 46);
    struct gate gate;

    read_for(&g, l, 20);
    l->c->commit_index++; /* as if one more were committed than is stored here */
    open_gate(l, &gate);
    run(&g, 5);
    ck_assert(!gate.is_done);
    l->c->commit_index--;
    must_submit(l);
    run(&g, 50);
    ck_assert(gate.is_done && gate.rc == 0);
    group_close(&g);
}
END_TEST

/* ---- limits ------------------------------------------------------------------------------------------- */

START_TEST(test_lengths_are_bounded)
{
    struct group g;
    struct member *l = group_open(&g, 3, 60000, 600, 7), *f = other(&g, l, 1);
    uint64_t term = hf_consensus_term(l->c), now;

    read_for(&g, l, 20); /* it asks for no more than anybody promises */
    ck_assert(hf_consensus_has_lease(l->c));
    ck_assert_uint_le(f->c->lease.promised_until_ms, hf_consensus_now(f->c) + HF_LEASE_MAX_MS);
    run(&g, 1000);
    now = hf_consensus_now(f->c);
    ck_assert(!hand_in_ping(f, id_of(l), term, 0));
    ck_assert(!hand_in_ping(f, id_of(l), term, HF_LEASE_MAX_MS + 1));
    ck_assert(!hand_in_ping(f, id_of(l), term, UINT32_MAX));
    ck_assert_uint_le(f->c->lease.promised_until_ms, now);
    ck_assert(hand_in_ping(f, id_of(l), term, HF_LEASE_MAX_MS));
    ck_assert_uint_eq(f->c->lease.promised_until_ms, now + HF_LEASE_MAX_MS);
    ck_assert(hand_in_ping(f, id_of(l), term, 1)); /* a promise is not taken back */
    ck_assert_uint_eq(f->c->lease.promised_until_ms, now + HF_LEASE_MAX_MS);
    /* What the margin leaves nothing of is no lease. */
    for (uint32_t ms = 1; ms <= 3; ms++) {
        run(&g, 1000);
        hf_consensus_set_lease(l->c, ms);
        hf_consensus_lease_ping(l->c, 77);
        hf_consensus_lease_pong(l->c, hf_consensus_other(l->c, id_of(f)), 77);
        ck_assert_int_eq(hf_consensus_has_lease(l->c), ms == 3);
    }
    group_close(&g);
}
END_TEST

/* When a ping was sent is known for the last ones only: an answer to an older one promises nothing. */
START_TEST(test_answers_to_forgotten_pings_promise_nothing)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 9), *f = other(&g, l, 1);
    struct hf_other *o = hf_consensus_other(l->c, id_of(f));
    uint64_t term = hf_consensus_term(l->c), first = l->c->ping_sequence + 1;

    isolate(&g, l);
    for (unsigned i = 0; i <= HF_PINGS_REMEMBERED; i++)
        hf_consensus_lease_ping(l->c, ++l->c->ping_sequence);
    hand_in_pong(l, id_of(f), term, first, 3);
    ck_assert_uint_eq(o->promise_end_ms, 0);
    hand_in_pong(l, id_of(f), term, l->c->ping_sequence + 1, 3); /* never sent */
    hand_in_pong(l, id_of(f), term - 1, first + 1, 3);           /* of another reign */
    hand_in_pong(l, id_of(f), term, first + 1, 1);               /* no promise in it */
    hand_in_pong(l, id_of(f), term, first + 1, 2);               /* of one that knows a later term */
    ck_assert_uint_eq(o->promise_end_ms, 0);
    hand_in_pong(l, id_of(f), term, first + 1, 3);
    ck_assert_uint_gt(o->promise_end_ms, 0);
    group_close(&g);
}
END_TEST

/* ---- the voter ---------------------------------------------------------------------------------------- */

/* R7: a promise is given by a follower of the very term. One that campaigns may have votes on the way. */
START_TEST(test_who_campaigns_promises_nothing)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 10), *f = other(&g, l, 1);
    uint64_t term = hf_consensus_term(l->c);

    ck_assert(hand_in_ping(f, id_of(l), term, LEASE));
    ck_assert(!hand_in_ping(f, id_of(l), term - 1, LEASE));
    ck_assert(!hand_in_ping(f, id_of(l), term + 1, LEASE));
    ck_assert(!hand_in_ping(f, 9, term, LEASE)); /* R31: nobody's */
    ck_assert(
        !hf_consensus_promise(f->c, 9, term, LEASE)); /* nor of one that may be a member that we do not know yet */
    isolate(&g, f);
    for (int i = 0; i < 2000 && f->c->raft.state != RAFT_CANDIDATE; i++)
        run(&g, 1);
    ck_assert_int_eq(f->c->raft.state, RAFT_CANDIDATE);
    ck_assert_uint_eq(hf_consensus_term(f->c), term); /* it asks for promises of votes */
    ck_assert(!hand_in_ping(f, id_of(l), term, LEASE));
    group_close(&g);
}
END_TEST

/* R31: a learner may promise: its promotion may be on its way. */
START_TEST(test_a_learner_promises)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 11), *f = other(&g, l, 1);
    char voters[3] = {0}, learner[2] = {0};

    voters[0] = (char)('1' + l->number);
    voters[1] = (char)('1' + other(&g, l, 2)->number);
    learner[0] = (char)('1' + f->number);
    configure(l, voters, learner);
    run(&g, 200);
    ck_assert_int_eq(hf_consensus_server(f->c, id_of(f))->role, RAFT_STANDBY);
    ck_assert(hand_in_ping(f, id_of(l), hf_consensus_term(l->c), LEASE));
    /* And it keeps the promise: learners vote too (see driver.c). */
    struct raft_message m = vote_request(f, id_of(other(&g, l, 2)), hf_consensus_term(f->c) + 1, false, false);
    f->c->raft.follower_state.current_leader.id = 0;
    hand_in(f, id_of(other(&g, l, 2)), &m);
    ck_assert_uint_eq(hf_consensus_term(f->c), hf_consensus_term(l->c));
    group_close(&g);
}
END_TEST

/* While it is bound a voter hears no candidate; at the end of the promise, to the millisecond, it does. */
START_TEST(test_a_bound_voter_hears_no_candidate)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 12), *f = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t term = hf_consensus_term(l->c);
    struct raft_message m = vote_request(f, id_of(v), term + 1, false, false),
                        pre = vote_request(f, id_of(v), term + 1, true, false);

    isolate(&g, f);
    ck_assert(hand_in_ping(f, id_of(l), term, LEASE));
    f->c->raft.follower_state.current_leader.id = 0; /* the core itself would hear them */
    run(&g, LEASE - 1);
    ck_assert_int_eq(f->c->raft.state, RAFT_FOLLOWER); /* nor does it campaign */
    hand_in(f, id_of(v), &m);
    hand_in(f, id_of(v), &pre);
    ck_assert_uint_eq(hf_consensus_term(f->c), term);
    ck_assert_uint_eq(raft_voted_for(&f->c->raft), id_of(l));
    for (int i = 0; i < 1; i++)
        f->c->lease.promised_until_ms--; /* a millisecond later, before its own timer comes */
    hand_in(f, id_of(v), &m);
    ck_assert_uint_eq(hf_consensus_term(f->c), term + 1);
    ck_assert_uint_eq(raft_voted_for(&f->c->raft), id_of(v));
    group_close(&g);
}
END_TEST

/* R8 (ii): a promise to the leader of term P yields to the election of P + 1 that this leader ordered, to no other. */
START_TEST(test_a_promise_yields_to_an_ordered_election_only)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 13), *f = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t term = hf_consensus_term(l->c);
    struct raft_message later = vote_request(f, id_of(v), term + 2, false, true),
                        pre = vote_request(f, id_of(v), term + 1, true, true),
                        ordered = vote_request(f, id_of(v), term + 1, false, true);

    ck_assert(hand_in_ping(f, id_of(l), term, LEASE));
    hand_in(f, id_of(v), &later);
    hand_in(f, id_of(v), &pre);
    ck_assert_uint_eq(hf_consensus_term(f->c), term);
    hand_in(f, id_of(v), &ordered);
    ck_assert_uint_eq(hf_consensus_term(f->c), term + 1);
    ck_assert_uint_eq(raft_voted_for(&f->c->raft), id_of(v));
    group_close(&g);
}
END_TEST

/* R8 (ii): the core keeps the leave to disturb a leader in every later try. It is good for one election. */
START_TEST(test_a_later_try_is_no_ordered_election)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 14), *a = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t term = hf_consensus_term(l->c);
    struct raft_message m = vote_request(v, id_of(a), term + 1, false, true);

    read_for(&g, l, 20);
    m.server_id = id_of(v);
    a->c->timeout_now_term = term - 1; /* ordered by the leader before this one */
    hf_consensus_send(a->c, &m);
    run(&g, 5);
    ck_assert_uint_eq(hf_consensus_term(v->c), term);
    ck_assert(hf_consensus_has_lease(l->c));
    a->c->timeout_now_term = term;
    hf_consensus_send(a->c, &m);
    run(&g, 5);
    ck_assert_uint_eq(hf_consensus_term(v->c), term + 1);
    group_close(&g);
}
END_TEST

/* A leader dies: its voters wait until their promises end, and not much longer. */
START_TEST(test_elections_wait_for_the_promises)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 15), *f = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t until;

    read_for(&g, l, 300);
    stop(&g, l->number, false);
    until = f->c->lease.promised_until_ms < v->c->lease.promised_until_ms ? f->c->lease.promised_until_ms
                                                                          : v->c->lease.promised_until_ms;
    while (hf_consensus_now(f->c) < until) {
        ck_assert_int_eq(f->c->raft.state, RAFT_FOLLOWER);
        ck_assert_int_eq(v->c->raft.state, RAFT_FOLLOWER);
        run(&g, 1);
    }
    ready_leader(&g, l, 6 * ELECTION);
    group_close(&g);
}
END_TEST

/* ---- the leader --------------------------------------------------------------------------------------- */

/* A cut off leader reads until its lease ends, and no other leader is there before. */
START_TEST(test_a_lease_ends_before_the_next_reign)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 16), *next;
    struct gate gate;

    read_for(&g, l, 300);
    isolate(&g, l);
    ck_assert(hf_consensus_has_lease(l->c));
    read_for(&g, l, 60);
    ck_assert(hf_consensus_has_lease(l->c));
    read_for(&g, l, 1500);
    next = ready_leader(&g, l, 0);
    must_submit(next);
    open_gate(l, &gate);
    run(&g, 50);
    ck_assert(!gate.is_done || gate.rc == HF_E_NOT_LEADER);
    read_for(&g, l, 3000);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, HF_E_NOT_LEADER);
    group_close(&g);
}
END_TEST

/* R10 (i): a leader is stopped after it looked at the clock; what it is asked when it goes on must meet the present
 * time. */
START_TEST(test_a_leader_that_slept_has_no_lease)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, ELECTION, 17), *next;
    struct gate gate;

    read_for(&g, l, 100);
    hf_sim_node_pause(l->fake);
    run(&g, 2000);
    next = ready_leader(&g, l, 0);
    must_submit(next);
    run(&g, 50);
    isolate(&g, l);
    hf_sim_node_resume(l->fake);
    open_gate(l, &gate); /* before any timer or message of the time it missed */
    run(&g, 0);
    ck_assert(!gate.is_done);
    read_for(&g, NULL, 2000);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, HF_E_NOT_LEADER);
    group_close(&g);
}
END_TEST

/* R10: a promise counts from when its ping was sent: here it comes back after more than the margin. */
START_TEST(test_a_promise_counts_from_the_ping)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 600, 18);

    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 60000;
    read_for(&g, l, 1000);
    ck_assert_uint_gt(count_of(l, BY_LEASE), 100);
    hf_consensus_set_timeouts(l->c, 5000, 100);
    isolate(&g, l);
    read_for(&g, l, 1500);
    hf_consensus_set_timeouts(l->c, 600, 100);
    /* Longer on its way than the lease is long: worth nothing. */
    hf_sim_world_heal(g.w);
    run(&g, 3000);
    l = ready_leader(&g, NULL, 3000);
    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 200000;
    read_for(&g, l, 3000);
    ck_assert(!hf_consensus_has_lease(l->c));
    group_close(&g);
}
END_TEST

/* R10: clocks that run apart by the margin: a slow leader, fast voters. The leader is patient, so that it ends its
 * lease and not its reign. */
START_TEST(test_clocks_may_drift_by_the_margin)
{
    struct group g;
    struct member *l = group_open(&g, 3, HF_LEASE_MAX_MS, ELECTION, 19);

    for (int round = 0; round < 8; round++) {
        for (unsigned i = 0; i < 3; i++)
            hf_sim_node_set_drift(g.m[i].fake, i == l->number ? -50000 : 50000);
        hf_consensus_set_timeouts(l->c, 5000, ELECTION / 6);
        read_for(&g, l, 500 + 37 * (uint64_t)round);
        ck_assert(hf_consensus_has_lease(l->c));
        isolate(&g, l);
        read_for(&g, l, 1500);
        hf_consensus_set_timeouts(l->c, ELECTION, ELECTION / 6);
        hf_sim_world_heal(g.w);
        l = ready_leader(&g, l, 3000);
        run(&g, 1000);
    }
    group_close(&g);
}
END_TEST

/* R10 (iii): a voter restarts and has forgotten its promise. It holds still for the longest possible lease, whatever
 * its own setting is. */
START_TEST(test_a_restarted_voter_is_quiet)
{
    struct group g;
    struct member *l = group_open(&g, 3, HF_LEASE_MAX_MS, ELECTION, 20), *f = other(&g, l, 1), *v = other(&g, l, 2);

    for (int round = 0; round < 4; round++) {
        read_for(&g, l, 300);
        ck_assert(hf_consensus_has_lease(l->c));
        g.config.lease_ms = round % 2 ? 10 : 0; /* of those that start from now on */
        isolate(&g, l);
        crash(&g, f->number);
        crash(&g, v->number);
        read_for(&g, l, 2000);
        hf_sim_world_heal(g.w);
        run(&g, 1000);
        l = ready_leader(&g, NULL, 3000);
        hf_consensus_set_lease(l->c, HF_LEASE_MAX_MS);
        f = other(&g, l, 1);
        v = other(&g, l, 2);
        run(&g, 1000);
    }
    group_close(&g);
}
END_TEST

/* R8 (i): the other voters are bound too, and would drop what the next leader asks. */
START_TEST(test_a_handover_does_not_wait_for_promises)
{
    struct group g;
    struct member *l = group_open(&g, 5, HF_LEASE_MAX_MS, 2000, 21), *a = other(&g, l, 1);

    read_for(&g, l, 200);
    ck_assert(hf_consensus_has_lease(l->c));
    hf_consensus_transfer(l->c, id_of(a), 1000, NULL, NULL);
    ck_assert(!hf_consensus_has_lease(l->c)); /* from the first moment */
    read_for(&g, l, 100);
    ck_assert_ptr_eq(ready_leader(&g, l, 0), a);
    read_for(&g, a, 200);
    ck_assert(hf_consensus_has_lease(a->c));
    group_close(&g);
}
END_TEST

/* R8 (ii): a handover fails, the leader leads on. The order is still on its way, and voters yield to it: no lease any
 * more in this term. */
START_TEST(test_no_lease_after_a_failed_handover)
{
    struct group g;
    struct member *l = group_open(&g, 3, HF_LEASE_MAX_MS, 150, 22), *a = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t term = hf_consensus_term(l->c), rounds;

    read_for(&g, l, 100);
    hf_sim_world_block(g.w, l->number, a->number, true);
    hf_consensus_transfer(l->c, id_of(a), 60, NULL, NULL);
    read_for(&g, l, 200);
    ck_assert(!l->c->is_transferring);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    ck_assert_uint_eq(hf_consensus_term(l->c), term);
    rounds = count_of(l, BY_ROUND);
    read_for(&g, l, 50);
    ck_assert_uint_gt(count_of(l, BY_ROUND), rounds); /* it serves, by rounds */
    ck_assert(!hf_consensus_has_lease(l->c));
    /* The order arrives; the leader is cut off and does not hear what comes of it. */
    cut(&g, l->number, v->number);
    hf_sim_world_block(g.w, a->number, l->number, true);
    hf_sim_world_block(g.w, l->number, a->number, false);
    read_for(&g, l, 2000);
    group_close(&g);
}
END_TEST

/* R9: bound are one of three, and the leader: enough for three, not for four, nor for three others. */
START_TEST(test_the_newest_configuration_counts)
{
    struct group g;
    struct member *l = group_open(&g, 4, LEASE, 600, 23), *a = other(&g, l, 1), *b = other(&g, l, 2),
                  *d = other(&g, l, 3);
    char three[4] = {(char)('1' + l->number), (char)('1' + a->number), (char)('1' + b->number), 0};
    char four[5] = {three[0], three[1], three[2], (char)('1' + d->number), 0};
    char others[4] = {three[0], three[2], four[3], 0};
    char fourth[2] = {four[3], 0}, second[2] = {three[1], 0};

    configure(l, three, fourth);
    run(&g, 200);
    read_for(&g, l, 20);
    /* Only `a` is bound. */
    run(&g, 1000);
    isolate(&g, l);
    hf_consensus_lease_ping(l->c, ++l->c->ping_sequence);
    ck_assert(hand_in_ping(a, id_of(l), hf_consensus_term(l->c), LEASE));
    hand_in_pong(l, id_of(a), hf_consensus_term(l->c), l->c->ping_sequence, 3);
    ck_assert(hf_consensus_has_lease(l->c));
    check_leases(&g);
    configure(l, four, ""); /* not committed */
    ck_assert(!hf_consensus_has_lease(l->c));
    hf_sim_world_heal(g.w);
    run(&g, 200);
    ck_assert_uint_eq(l->c->raft.configuration_uncommitted_index, 0);
    configure(l, others, second);
    run(&g, 200);
    ck_assert_uint_eq(l->c->raft.configuration_uncommitted_index, 0);
    ck_assert(!hf_consensus_has_lease(l->c));
    hf_consensus_lease_ping(l->c, ++l->c->ping_sequence);
    ck_assert(hand_in_ping(a, id_of(l), hf_consensus_term(l->c), LEASE));
    hand_in_pong(l, id_of(a), hf_consensus_term(l->c), l->c->ping_sequence, 3);
    ck_assert(!hf_consensus_has_lease(l->c)); /* `a` votes no more */
    group_close(&g);
}
END_TEST

/* R9, to its end: the two that the new configuration needs elect one of them inside the old lease. */
START_TEST(test_a_lease_does_not_outlive_a_change_of_the_members)
{
    struct group g;
    struct member *l = group_open(&g, 4, HF_LEASE_MAX_MS, 150, 44), *a = other(&g, l, 1), *b = other(&g, l, 2),
                  *d = other(&g, l, 3);
    char three[4] = {(char)('1' + l->number), (char)('1' + a->number), (char)('1' + b->number), 0};
    char four[5] = {three[0], three[1], three[2], (char)('1' + d->number), 0};
    char others[4] = {three[0], three[2], four[3], 0};
    char fourth[2] = {four[3], 0}, second[2] = {three[1], 0};

    configure(l, three, fourth);
    run(&g, 1000);
    hf_consensus_lease_ping(l->c, ++l->c->ping_sequence);
    ck_assert(hand_in_ping(a, id_of(l), hf_consensus_term(l->c), HF_LEASE_MAX_MS));
    hand_in_pong(l, id_of(a), hf_consensus_term(l->c), l->c->ping_sequence, 3);
    ck_assert(hf_consensus_has_lease(l->c));
    configure(l, four, "");
    read_for(&g, NULL, 15);
    ck_assert_uint_eq(l->c->raft.configuration_uncommitted_index, 0);
    configure(l, others, second);
    read_for(&g, NULL, 15);
    ck_assert_uint_eq(l->c->raft.configuration_uncommitted_index, 0);
    isolate(&g, l);
    cut(&g, a->number, b->number);
    cut(&g, a->number, d->number);
    read_for(&g, NULL, 2000);
    ready_leader(&g, l, 0);
    group_close(&g);
}
END_TEST

/* The leader is taken out, and one voter is left: that one needs nobody, and after a restart leads at once. */
START_TEST(test_no_lease_from_a_sole_other_voter)
{
    struct group g;
    struct member *l = group_open(&g, 2, HF_LEASE_MAX_MS, ELECTION, 25), *f = other(&g, l, 1);
    char voters[2] = {(char)('1' + f->number), 0}, learners[2] = {(char)('1' + l->number), 0};

    read_for(&g, l, 100);
    ck_assert(hf_consensus_has_lease(l->c));
    hf_sim_world_block(g.w, f->number, l->number, true);
    configure(l, voters, learners);
    ck_assert(!hf_consensus_has_lease(l->c));
    read_for(&g, NULL, 10);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    crash(&g, f->number);
    read_for(&g, NULL, 100);
    ck_assert_int_eq(hf_consensus_role(f->c), HF_ROLE_LEADER);
    group_close(&g);
}
END_TEST

/* R6, R13, R23: what else a leader must be to hold a lease. */
START_TEST(test_conditions_of_the_leader)
{
    struct group g;
    struct member *l = group_open(&g, 3, LEASE, 100, 26);
    uint64_t own;

    read_for(&g, l, 20);
    ck_assert(hf_consensus_has_lease(l->c));
    own = l->c->own_term_index;
    l->c->own_term_index = 0;
    ck_assert(!hf_consensus_has_lease(l->c));
    l->c->own_term_index = l->c->delivered_index + 1;
    ck_assert(!hf_consensus_has_lease(l->c));
    l->c->own_term_index = own;
    l->c->is_held = true;
    ck_assert(!hf_consensus_has_lease(l->c));
    l->c->is_held = false;
    ck_assert(hf_consensus_has_lease(l->c));
    /* A hanging disk: no promise is asked for, and none that is there counts. */
    hf_sim_node_hang(l->fake, "hf-journal", hf_sim_world_now_ms(g.w) + 1000);
    must_submit(l);
    read_for(&g, l, 201);
    ck_assert(hf_consensus_is_mute(l->c));
    ck_assert(!hf_consensus_has_lease(l->c));
    ck_assert_uint_gt(hf_consensus_other(l->c, id_of(other(&g, l, 1)))->promise_end_ms, hf_consensus_now(l->c));
    group_close(&g);
}
END_TEST

/* A promise to an earlier reign of the same node is none to its next. */
START_TEST(test_a_new_reign_has_no_lease)
{
    struct group g;
    struct member *l = group_open(&g, 3, HF_LEASE_MAX_MS, ELECTION, 27), *f = other(&g, l, 1);

    read_for(&g, l, 100);
    hf_consensus_transfer(l->c, id_of(f), 1000, NULL, NULL);
    f = ready_leader(&g, l, 100);
    hf_consensus_transfer(f->c, id_of(l), 1000, NULL, NULL);
    ck_assert_ptr_eq(ready_leader(&g, f, 100), l);
    ck_assert(!hf_consensus_has_lease(l->c));
    read_for(&g, l, 20);
    ck_assert(hf_consensus_has_lease(l->c));
    crash(&g, l->number);
    ck_assert(!hf_consensus_has_lease(l->c));
    group_close(&g);
}
END_TEST

/* ---- everything at once ------------------------------------------------------------------------------- */

static void change_one(struct group *g, struct member *l, struct hf_prng *p)
{
    char voters[GROUP_MAX + 1] = "", learners[GROUP_MAX + 1] = "";
    uint64_t changed = 1 + hf_prng_below(p, g->n);
    unsigned n = 0, k = 0;

    if (l->c->raft.configuration_uncommitted_index != 0 || l->c->is_transferring || !hf_consensus_can_step(l->c) ||
        l->c->own_term_index == 0 || l->state.index < l->c->own_term_index)
        return;
    for (unsigned i = 0; i < l->c->raft.configuration.n; i++) {
        const struct raft_server *s = &l->c->raft.configuration.servers[i];
        bool is_voter = (s->role == RAFT_VOTER) != (s->id == changed);

        if (is_voter)
            voters[n++] = (char)('0' + s->id);
        else
            learners[k++] = (char)('0' + s->id);
    }
    if (n >= 2)
        configure(l, voters, learners);
}

static void storm_turn(struct group *g, struct hf_prng *p)
{
    struct member *m = &g->m[hf_prng_below(p, g->n)];
    struct member *l = NULL;

    for (unsigned i = 0; i < g->n; i++)
        if (hf_consensus_role(g->m[i].c) == HF_ROLE_LEADER && hf_consensus_has_lease(g->m[i].c))
            l = &g->m[i];
    switch (hf_prng_below(p, 500)) {
    case 0:
        crash(g, m->number);
        break;
    case 1:
        isolate(g, l ? l : m);
        break;
    case 2:
        cut(g, m->number, (unsigned)hf_prng_below(p, g->n));
        break;
    case 3:
        hf_sim_world_block(g->w, m->number, (unsigned)hf_prng_below(p, g->n), true);
        break;
    case 4:
    case 5:
    case 6:
        hf_sim_world_heal(g->w);
        break;
    case 7:
        if (l)
            hf_consensus_transfer(l->c, 0, 20 + hf_prng_below(p, 300), NULL, NULL);
        break;
    case 8:
        hf_sim_node_set_drift(m->fake, (int32_t)hf_prng_below(p, 100001) - 50000);
        break;
    case 9:
        hf_sim_node_pause(m->fake);
        break;
    case 10:
    case 11:
        for (unsigned i = 0; i < g->n; i++)
            hf_sim_node_resume(g->m[i].fake);
        break;
    case 12:
        if (l)
            change_one(g, l, p);
        break;
    default:
        break;
    }
}

/* Crashes, cuts, pauses, handovers, changes of the voters, drifting clocks; each millisecond what must hold does. */
START_TEST(test_storm)
{
    struct hf_prng p;
    struct group g;
    unsigned held = 0;

    hf_prng_seed(&p, 1000 + (uint64_t)_i);
    group_open(&g,
               _i % 3 == 0   ? 5
               : _i % 3 == 1 ? 3
                             : 4,
               30 + (uint32_t)hf_prng_below(&p, 471), 100 + (uint32_t)hf_prng_below(&p, 200), 50 + (uint64_t)_i);
    hf_sim_world_rules(g.w)->latency_max_us = 100 + hf_prng_below(&p, 20000);
    for (int i = 0; i < 4000; i++) {
        storm_turn(&g, &p);
        for (unsigned k = 0; k < g.n; k++)
            if (hf_consensus_role(g.m[k].c) == HF_ROLE_LEADER &&
                (!g.places[k].reader.is_open || g.places[k].reader.is_done))
                open_gate(&g.m[k], &g.places[k].reader);
        run(&g, 3);
        check_leases(&g);
        for (unsigned k = 0; k < g.n; k++)
            held += hf_consensus_has_lease(g.m[k].c);
    }
    ck_assert_uint_gt(held, 400); /* it is about leases */
    group_close(&g);
}
END_TEST

Suite *lease_suite(void)
{
    Suite *s = suite_create("lease");
    TCase *t = tcase_create("leases of reads");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_reads_by_lease_need_no_ping);
    tcase_add_test(t, test_a_lease_is_renewed_while_it_is_used_and_only_then);
    tcase_add_test(t, test_off_means_off);
    tcase_add_test(t, test_a_sole_voter_needs_nobody);
    tcase_add_test(t, test_gates_pass_in_their_order);
    tcase_add_test(t, test_a_lease_does_not_spare_the_delivery);
    tcase_add_test(t, test_lengths_are_bounded);
    tcase_add_test(t, test_answers_to_forgotten_pings_promise_nothing);
    tcase_add_test(t, test_who_campaigns_promises_nothing);
    tcase_add_test(t, test_a_learner_promises);
    tcase_add_test(t, test_a_bound_voter_hears_no_candidate);
    tcase_add_test(t, test_a_promise_yields_to_an_ordered_election_only);
    tcase_add_test(t, test_a_later_try_is_no_ordered_election);
    tcase_add_test(t, test_elections_wait_for_the_promises);
    tcase_add_test(t, test_a_lease_ends_before_the_next_reign);
    tcase_add_test(t, test_a_leader_that_slept_has_no_lease);
    tcase_add_test(t, test_a_promise_counts_from_the_ping);
    tcase_add_test(t, test_clocks_may_drift_by_the_margin);
    tcase_add_test(t, test_a_restarted_voter_is_quiet);
    tcase_add_test(t, test_a_handover_does_not_wait_for_promises);
    tcase_add_test(t, test_no_lease_after_a_failed_handover);
    tcase_add_test(t, test_the_newest_configuration_counts);
    tcase_add_test(t, test_a_lease_does_not_outlive_a_change_of_the_members);
    tcase_add_test(t, test_no_lease_from_a_sole_other_voter);
    tcase_add_test(t, test_conditions_of_the_leader);
    tcase_add_test(t, test_a_new_reign_has_no_lease);
    tcase_add_loop_test(t, test_storm, 0, 9);
    suite_add_tcase(s, t);
    return s;
}
