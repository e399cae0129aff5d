/* test_lag.c: members whose log is far behind the leader's or diverges from it, with slow disks and links. The missing
 * entries are on the leader's disk, not in its memory. */
#include "group.h"
#include "suites.h"

#include <check.h>
#include <string.h>

static void submit_all(struct group *g, struct member *l, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        must_submit(l);
        if (i % 50 == 49)
            run(g, 10);
    }
}

static uint64_t last_index(const struct member *m)
{
    return hf_journal_next_index(m->c->journal) - 1;
}

/* How many ms this member needs to get all that the leader has. */
static uint64_t catch_up(struct group *g, const struct member *l, const struct member *m)
{
    uint64_t since = hf_sim_world_now_ms(g->w);

    while (m->state.index < l->state.index) {
        ck_assert_uint_lt(hf_sim_world_now_ms(g->w), since + 600000);
        run(g, 1);
    }
    return hf_sim_world_now_ms(g->w) - since;
}

/* A leader that is cut off has many entries that nobody else gets. The next leaders have others in their place, and on
 * their disks only; the last of them does not know where both logs part. A refusal a term finds that, not one an entry.
 * And none of them acknowledges anything. */
START_TEST(test_a_conflicting_end_costs_a_few_messages)
{
    struct group g;
    struct member *old = group_open(&g, 3, 0, 600, 31), *l;
    uint64_t common, end;
    raft_index match = 0;

    submit_all(&g, old, 100);
    run(&g, 500);
    common = last_index(old);
    ck_assert_uint_eq(old->state.index, common);
    cut(&g, old->number, (old->number + 1) % 3);
    cut(&g, old->number, (old->number + 2) % 3);
    submit_all(&g, old, 200);
    end = last_index(old);
    l = ready_leader(&g, old, 5000);
    submit_all(&g, l, 400);
    run(&g, 500);
    crash(&g, l->number);
    l = ready_leader(&g, old, 5000);
    ck_assert_uint_gt(l->state.index, end);

    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 20000;
    hf_sim_world_rules(g.w)->job_min_us = hf_sim_world_rules(g.w)->job_max_us = 50000;
    hf_sim_world_heal(g.w);
    while (!hf_peers_link(l->c->peers, id_of(old), HF_CHANNEL_RAFT))
        run(&g, 1);
    for (unsigned t = 0; last_index(old) == end; t++) {
        ck_assert_uint_lt(t, 1000);
        ck_assert_int_eq(raft_match_index(&l->c->raft, id_of(old), &match), 0);
        ck_assert_uint_le(match, common);
        run(&g, 1);
    }
    ck_assert_uint_lt(catch_up(&g, l, old), 1000);
    group_close(&g);
}
END_TEST

/* The leader's disk takes seconds to read what a member lacks. That member hears of its leader all the same. */
START_TEST(test_a_leader_that_reads_is_heard)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 42), *f = &g.m[(l->number + 1) % 3];

    stop(&g, f->number, false);
    submit_all(&g, l, 400);
    start(&g, f->number, NULL);
    hf_sim_node_hang(l->fake, "hf-jread", hf_sim_world_now_ms(g.w) + 6000);
    run(&g, 1000);
    for (unsigned t = 0; t < 4500; t++) {
        ck_assert_uint_eq(hf_consensus_leader(f->c), id_of(l));
        run(&g, 1);
    }
    ck_assert_uint_lt(f->state.index, l->state.index);
    ck_assert_uint_lt(catch_up(&g, l, f), 2000);
    group_close(&g);
}
END_TEST

/* A large entry takes many heartbeats to get through. Those overtake it, and are not refused for its lack: it is sent
 * to each member once. */
START_TEST(test_a_large_entry_is_sent_once)
{
    const uint32_t len = 7u << 20;
    struct group g;
    struct member *l = group_open(&g, 3, 0, 2000, 33);
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, len);
    struct hf_counter *sent = hf_stats_counter(l->stats, "peer_bytes_sent_total", "channel=\"raft\"", "");
    uint64_t index, term, before;

    memset(e->data, 0, len);
    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 100000;
    run(&g, 1000);
    before = hf_counter_get(sent);
    ck_assert_int_eq(hf_consensus_submit(l->c, e, &index, &term), 0);
    run(&g, 10000);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_eq(g.m[i].state.index, index);
    ck_assert_uint_gt(hf_counter_get(sent) - before, 2ull * len);
    ck_assert_uint_lt(hf_counter_get(sent) - before, 2ull * len + len / 2);
    group_close(&g);
}
END_TEST

/* It is on its way to a member that falls silent, and the core begins again each heartbeat. One that it is lost for
 * gets it once more. */
START_TEST(test_a_large_entry_is_sent_again_only_when_it_was_lost)
{
    const uint32_t len = 3u << 20;
    struct group g;
    struct member *l = group_open(&g, 3, 0, 2000, 35), *f = &g.m[(l->number + 1) % 3];
    struct hf_counter *sent = hf_stats_counter(l->stats, "peer_bytes_sent_total", "channel=\"raft\"", "");
    uint64_t index, before = hf_counter_get(sent);
    bool is_lost = _i == 1;

    hf_sim_node_pause(f->fake);
    index = submit(l, 1, len);
    run(&g, 1000);
    if (is_lost)
        crash(&g, f->number);
    else
        hf_sim_node_resume(f->fake);
    run(&g, 5000);
    ck_assert_uint_eq(f->state.index, index);
    if (!is_lost)
        ck_assert_uint_lt(hf_counter_get(sent) - before, 2ull * len + len / 2);
    group_close(&g);
}
END_TEST

/* A leader that stood still for longer than an election timeout has followers that answer when it asks again. Without
 * them it steps down, however often it stands still. */
START_TEST(test_a_leader_does_not_blame_others_for_its_own_stall)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 36);
    uint64_t term = hf_consensus_term(l->c);

    for (unsigned i = 0; i < 3; i++) /* they would wait for it longer than it waits for them */
        if (&g.m[i] != l)
            raft_set_election_timeout(&g.m[i].c->raft, g.m[i].c->config.election_timeout_ms = 5000);
    run(&g, 1000);
    /* Entries take the place of heartbeats. It stops when it has just counted the answers, and none is on its way. */
    for (unsigned ms = 0; ms < 2000 || hf_consensus_now(l->c) - l->c->raft.election_timer_start > 1; ms++) {
        ck_assert_uint_lt(ms, 5000);
        if (ms % 43 == 0)
            must_submit(l);
        run(&g, 1);
    }
    hf_sim_node_pause(l->fake);
    run(&g, 900);
    hf_sim_node_resume(l->fake);
    run(&g, 1000);
    ck_assert(hf_consensus_is_leader(l->c));
    ck_assert_uint_eq(hf_consensus_term(l->c), term);
    cut_off(&g, l->number, GROUP_MAX);
    for (unsigned i = 0; i < 4; i++) {
        hf_sim_node_pause(l->fake);
        run(&g, 900);
        hf_sim_node_resume(l->fake);
        run(&g, 50);
    }
    ck_assert(!hf_consensus_is_leader(l->c));
    group_close(&g);
}
END_TEST

/* One of two that lost their leader has an entry that the other lacks, and campaigns first: it is refused, for the
 * other waits for the leader still. When that one campaigns too, it cannot win, and the first leads at once. */
START_TEST(test_the_newer_log_does_not_wait_for_another_timeout)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 34), *a = &g.m[(l->number + 1) % 3], *b = &g.m[(l->number + 2) % 3];

    if (raft_timeout(&a->c->raft) > raft_timeout(&b->c->raft)) {
        struct member *later = a;

        a = b;
        b = later;
    }
    must_submit(l); /* after an idle moment an entry waits for the next heartbeat */
    run(&g, 150);
    hf_sim_world_block(g.w, l->number, b->number, true);
    must_submit(l);
    run(&g, 20);
    ck_assert_uint_gt(last_index(a), last_index(b));
    cut(&g, l->number, a->number);
    cut(&g, l->number, b->number);
    for (unsigned t = 0; b->c->raft.state == RAFT_FOLLOWER && hf_consensus_role(a->c) != HF_ROLE_LEADER; t++) {
        ck_assert_uint_lt(t, 1300);
        run(&g, 1);
    }
    run(&g, 20);
    ck_assert_int_eq(hf_consensus_role(a->c), HF_ROLE_LEADER);
    group_close(&g);
}
END_TEST

Suite *lag_suite(void)
{
    Suite *s = suite_create("lag");
    TCase *t = tcase_create("lag");

    tcase_add_test(t, test_a_conflicting_end_costs_a_few_messages);
    tcase_add_test(t, test_a_leader_that_reads_is_heard);
    tcase_add_test(t, test_a_large_entry_is_sent_once);
    tcase_add_loop_test(t, test_a_large_entry_is_sent_again_only_when_it_was_lost, 0, 2);
    tcase_add_test(t, test_a_leader_does_not_blame_others_for_its_own_stall);
    tcase_add_test(t, test_the_newer_log_does_not_wait_for_another_timeout);
    suite_add_tcase(s, t);
    return s;
}
