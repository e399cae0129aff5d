/* test_commit.c: when an entry is committed, and whose acknowledgements count. */
#include "group.h"
#include "suites.h"

#include <check.h>

static void cut_all(struct group *g)
{
    for (unsigned i = 0; i < g->n; i++)
        for (unsigned k = 0; k < i; k++)
            cut(g, i, k);
}

static void acknowledge(struct member *l, uint64_t from, uint64_t index)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT};

    m.append_entries_result.version = HF_APPEND_RESULT_VERSION;
    m.append_entries_result.features = HF_APPEND_RESULT_FEATURES;
    m.append_entries_result.term = hf_consensus_term(l->c);
    m.append_entries_result.last_log_index = index;
    m.append_entries_result.capacity = UINT16_MAX;
    hand_in(l, from, &m);
}

/* A leader loses its voters with an entry under way, and is elected again. The entry is of an older term now: that a
 * majority has it commits it only together with one of the present term (Raft, figure 8), for somebody with a later
 * one in its place could still be elected. */
START_TEST(test_an_entry_of_an_older_term_is_not_committed_by_counting)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 21), *f = &g.m[(l->number + 1) % 3], *away;
    uint64_t term = hf_consensus_term(l->c), index;

    cut_all(&g);
    index = must_submit(l);
    run(&g, 3000);
    ck_assert_int_ne(hf_consensus_role(l->c), HF_ROLE_LEADER);
    /* Two of them hear each other again, until one leads. */
    away = &g.m[3 - l->number - f->number];
    hf_sim_world_heal(g.w);
    cut(&g, away->number, l->number);
    cut(&g, away->number, f->number);
    for (unsigned t = 0; hf_consensus_role(l->c) != HF_ROLE_LEADER; t++) {
        ck_assert_uint_lt(t, 1000000);
        if (hf_consensus_role(f->c) == HF_ROLE_LEADER) {
            struct member *other = l;

            l = f;
            f = other;
            continue;
        }
        hf_sim_world_step(g.w, hf_sim_world_now_ms(g.w) + 1); /* an event: nothing more may arrive */
    }
    cut_all(&g);
    ck_assert_uint_gt(hf_consensus_term(l->c), term);
    run(&g, 50);
    ck_assert_int_eq(hf_consensus_role(l->c), HF_ROLE_LEADER);
    ck_assert_uint_eq(hf_journal_next_index(l->c->journal), index + 2); /* and one of its own term */
    ck_assert_uint_lt(l->c->commit_index, index);

    acknowledge(l, id_of(f), index);
    run(&g, 50);
    ck_assert_uint_lt(l->c->commit_index, index);
    ck_assert_uint_lt(l->state.index, index);

    acknowledge(l, id_of(f), index + 1);
    run(&g, 50);
    ck_assert_uint_eq(l->c->commit_index, index + 1);
    ck_assert_uint_eq(l->state.index, index + 1);
    group_close(&g);
}
END_TEST

/* A follower that was away has all entries. A refusal of the last one, sent when it did not have that yet, arrives
 * before anything else. The core takes it at its word, and would send no entry to this member any more. */
START_TEST(test_a_late_refusal_does_not_end_replication)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 24), *f = &g.m[(l->number + 1) % 3];
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT};
    uint64_t index = must_submit(l);

    run(&g, 300);
    ck_assert_uint_eq(f->state.index, index);
    hf_sim_world_rules(g.w)->cut_timeout_ms = 100;
    hf_sim_world_block(g.w, l->number, f->number, true);
    run(&g, 400);
    hf_sim_world_heal(g.w);
    while (!hf_peers_link(l->c->peers, id_of(f), HF_CHANNEL_RAFT))
        run(&g, 1);
    m.append_entries_result.version = HF_APPEND_RESULT_VERSION;
    m.append_entries_result.features = HF_APPEND_RESULT_FEATURES;
    m.append_entries_result.term = hf_consensus_term(l->c);
    m.append_entries_result.rejected = index;
    m.append_entries_result.last_log_index = index - 1;
    m.append_entries_result.capacity = UINT16_MAX;
    hand_in(l, id_of(f), &m);
    index = must_submit(l);
    run(&g, 1500);
    ck_assert_uint_eq(l->state.index, index);
    ck_assert_uint_eq(f->state.index, index);
    group_close(&g);
}
END_TEST

/* R5: from when a change of the members is in the log, its voters are asked whether the leader still leads. */
START_TEST(test_the_newest_configuration_confirms)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 2000, 22), *a = &g.m[(l->number + 1) % 3], *b = &g.m[(l->number + 2) % 3];
    char two[3] = {(char)('1' + l->number), (char)('1' + b->number), 0}, rest[2] = {(char)('1' + a->number), 0};
    struct gate gate;

    cut(&g, b->number, l->number);
    cut(&g, b->number, a->number);
    configure(l, two, rest); /* not committed: b does not hear of it */
    ck_assert_uint_ne(l->c->raft.configuration_uncommitted_index, 0);
    open_gate(l, &gate);
    run(&g, 500);
    ck_assert(!gate.is_done);
    hf_sim_world_heal(g.w);
    run(&g, 3000);
    ck_assert(gate.is_done);
    group_close(&g);
}
END_TEST

/* R31: nobody but a member may ask. An answer to a stranger would be dropped, and counted, for lack of a link. */
START_TEST(test_a_ping_of_a_stranger_is_not_answered)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 23), *f = &g.m[(l->number + 1) % 3];
    struct hf_buf ping = {0};
    uint64_t dropped;

    hf_buf_put_u64(&ping, hf_consensus_term(l->c));
    hf_buf_put_u64(&ping, 7);
    hf_buf_put_u32(&ping, 0);
    dropped = count_of(f, "raft_messages_dropped_total");
    hf_consensus_dispatch(f->c, 99, HF_MSG_PING, hf_buf_slice(&ping));
    ck_assert_uint_eq(count_of(f, "raft_messages_dropped_total"), dropped);
    hf_buf_free(&ping);
    group_close(&g);
}
END_TEST

Suite *commit_suite(void)
{
    Suite *s = suite_create("commit");
    TCase *t = tcase_create("counting");

    tcase_add_test(t, test_an_entry_of_an_older_term_is_not_committed_by_counting);
    tcase_add_test(t, test_a_late_refusal_does_not_end_replication);
    tcase_add_test(t, test_the_newest_configuration_confirms);
    tcase_add_test(t, test_a_ping_of_a_stranger_is_not_answered);
    suite_add_tcase(s, t);
    return s;
}
