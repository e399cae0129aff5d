/* test_member.c: members in the simulated world, without a state machine: forming, elections, replication, read gates,
 * restarts, idle periods and unknown nodes. */
#include "group.h"
#include "suites.h"

#define N 3

/* A cluster as it begins: its feature level has not risen yet. */
static void open_group(struct group *g, uint64_t seed)
{
    group_new(g, N, seed);
    g->is_new = true;
    group_start(g);
}

/* rc of hf_consensus_submit. */
static int submit_value(struct member *m, uint64_t value, uint64_t *index)
{
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, 40);
    uint64_t term;
    int rc;

    memset(e->data, 0, 40);
    memcpy(e->data, &value, sizeof value);
    rc = hf_consensus_submit(m->c, e, index, &term);
    if (rc < 0)
        hf_log_entry_unref(e);
    return rc;
}

START_TEST(test_three_members_form_elect_and_replicate)
{
    struct group g;
    struct member *l;
    uint64_t index = 0;

    open_group(&g, (uint64_t)_i + 1);
    l = leader(&g, 5000);
    for (uint64_t v = 1; v <= 500; v++) {
        ck_assert_int_eq(submit_value(l, v * 7, &index), 0);
        if (v % 50 == 0)
            run(&g, 5);
    }
    run(&g, 500);
    for (unsigned i = 0; i < N; i++) {
        ck_assert_uint_eq(g.m[i].state.index, index);
        ck_assert_uint_eq(g.places[i].last_value, 3500);
    }
    group_close(&g);
}
END_TEST

START_TEST(test_acknowledged_entries_survive_crashes)
{
    struct group g;
    uint64_t index = 0, committed = 0;

    open_group(&g, (uint64_t)_i + 40);
    for (int round = 0; round < 6; round++) {
        struct member *l = leader(&g, 8000);

        for (uint64_t v = 0; v < 40; v++)
            if (submit_value(l, 1000 + v, &index) == 0)
                run(&g, 3);
        run(&g, 100);
        ck_assert_uint_ge(l->state.index, committed);
        committed = l->state.index;
        unsigned victim = round % 2 ? l->number : (l->number + 1) % N;
        stop(&g, victim, true);
        run(&g, 20);
        start(&g, victim, NULL);
    }
    leader(&g, 8000);
    run(&g, 3000);
    for (unsigned i = 0; i < N; i++) {
        ck_assert_uint_ge(g.m[i].state.index, committed);
        ck_assert_uint_eq(g.m[i].state.index, g.m[0].state.index);
        ck_assert_uint_eq(g.m[i].state.hash, g.m[0].state.hash);
    }
    group_close(&g);
}
END_TEST

START_TEST(test_gate_passes_on_the_leader_and_not_when_cut_off)
{
    struct group g;
    struct gate gate;
    struct member *l;

    open_group(&g, 7);
    l = leader(&g, 5000);
    open_gate(l, &gate);
    run(&g, 200);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, 0);

    cut_off(&g, l->number, GROUP_MAX);
    open_gate(l, &gate);
    run(&g, 500);
    ck_assert_msg(!gate.is_done || gate.rc != 0, "a leader that is cut off confirmed a read");
    run(&g, 3000);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, HF_E_NOT_LEADER);
    group_close(&g);
}
END_TEST

/* R6: nothing uncommitted, so the core appends no entry of the new term; reads must work all the same. */
START_TEST(test_idle_failover_serves_reads)
{
    struct group g;
    struct gate gate;
    struct member *l;

    open_group(&g, 11);
    l = leader(&g, 5000);
    run(&g, 2000);
    stop(&g, l->number, true);
    l = leader(&g, 5000);
    open_gate(l, &gate);
    run(&g, 500);
    ck_assert(gate.is_done);
    ck_assert_int_eq(gate.rc, 0);
    group_close(&g);
}
END_TEST

/* R19: a voter whose directory was wiped neither forms nor votes, though the third member is down. */
START_TEST(test_wiped_voter_stays_out)
{
    struct group g;
    struct member *l;
    unsigned wiped, down;
    struct hf_consensus_status st;

    open_group(&g, 3);
    l = leader(&g, 5000);
    wiped = (l->number + 1) % N;
    down = l->number;
    stop(&g, wiped, false);
    hf_sim_disk_free(g.m[wiped].disk);
    g.m[wiped].disk = NULL;
    stop(&g, down, false);
    start(&g, wiped, NULL);
    run(&g, 10000);
    hf_consensus_status(g.m[wiped].c, &st);
    ck_assert(!st.is_formed);
    ck_assert_int_eq(st.role, HF_ROLE_UNAVAILABLE);
    ck_assert_msg(strstr(st.problem, "refuses this node") != NULL, "%s", st.problem);
    for (unsigned i = 0; i < N; i++)
        if (g.m[i].c)
            ck_assert_int_ne(hf_consensus_role(g.m[i].c), HF_ROLE_LEADER);
    start(&g, down, NULL);
    leader(&g, 8000);
    group_close(&g);
}
END_TEST

START_TEST(test_transfer_moves_leadership)
{
    struct group g;
    struct member *l, *n;
    uint64_t index;

    open_group(&g, 21);
    l = leader(&g, 5000);
    for (uint64_t v = 0; v < 20; v++)
        ck_assert_int_eq(submit_value(l, v, &index), 0);
    hf_consensus_transfer(l->c, 0, 2000, NULL, NULL);
    ck_assert_int_eq(submit_value(l, 1, &index), HF_E_AGAIN);
    run(&g, 400);
    n = leader(&g, 100);
    ck_assert_ptr_ne(n, l);
    group_close(&g);
}
END_TEST

/* R10: promises made before a restart are forgotten, so nothing is granted for HF_LEASE_MAX_MS. */
START_TEST(test_restarted_voters_keep_quiet)
{
    struct group g;
    uint64_t began;

    open_group(&g, 31);
    leader(&g, 5000);
    for (unsigned i = 0; i < N; i++)
        stop(&g, i, true);
    for (unsigned i = 0; i < N; i++)
        start(&g, i, NULL);
    began = hf_sim_world_now_ms(g.w);
    leader(&g, 8000);
    ck_assert_uint_ge(hf_sim_world_now_ms(g.w) - began, HF_LEASE_MAX_MS);
    group_close(&g);
}
END_TEST

Suite *member_suite(void)
{
    Suite *s = suite_create("member");
    TCase *t = tcase_create("group");

    tcase_set_timeout(t, 120);
    tcase_add_loop_test(t, test_three_members_form_elect_and_replicate, 0, 10);
    tcase_add_loop_test(t, test_acknowledged_entries_survive_crashes, 0, 20);
    tcase_add_test(t, test_gate_passes_on_the_leader_and_not_when_cut_off);
    tcase_add_test(t, test_idle_failover_serves_reads);
    tcase_add_test(t, test_wiped_voter_stays_out);
    tcase_add_test(t, test_transfer_moves_leadership);
    tcase_add_test(t, test_restarted_voters_keep_quiet);
    suite_add_tcase(s, t);
    return s;
}
