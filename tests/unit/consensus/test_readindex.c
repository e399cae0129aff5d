/* test_readindex.c: read indexes for non-leaders: what they cover, how they are exchanged, and how requests end. */
#include "group.h"
#include "suites.h"

#include <check.h>
#include <string.h>

#define QUESTIONS "raft_read_index_questions_total"
#define ANSWERS   "raft_read_index_answers_total"
#define ROUNDS    "raft_confirmation_rounds_total"
#define CONFIRMED "raft_read_gates_by_question_total"

struct watched {
    struct hf_read_index req;
    int rc;
    bool is_done;
    uint64_t done_ms;
    struct member *m;
};

static void on_index(struct hf_read_index *req, int rc)
{
    struct watched *w = (struct watched *)(void *)req;

    ck_assert(!w->is_done);
    w->rc = rc;
    w->is_done = true;
    w->done_ms = hf_sim_world_now_ms(w->m->group->w);
}

static void ask_index(struct member *m, struct watched *w, uint64_t timeout_ms)
{
    memset(w, 0, sizeof *w);
    w->m = m;
    w->req.cb = on_index;
    hf_consensus_read_index(m->c, &w->req, timeout_ms);
    ck_assert(!w->is_done);
}

static struct member *other(struct group *g, const struct member *l, unsigned k)
{
    return &g->m[(l->number + k) % g->n];
}

static void hand_in_answer(struct member *to, uint64_t from, uint64_t sequence, uint8_t flags, uint64_t index)
{
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, sequence);
    hf_buf_put_u8(&buf, flags);
    hf_buf_put_u64(&buf, index);
    hf_buf_put_u64(&buf, 0);
    hf_consensus_dispatch(to->c, from, HF_MSG_READ_INDEXED, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static void hand_in_question(struct member *to, uint64_t from, uint64_t sequence)
{
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, sequence);
    hf_consensus_dispatch(to->c, from, HF_MSG_READ_INDEX, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static unsigned open_questions(const struct member *l)
{
    unsigned n = 0;

    /* They are the only gates in these tests. */
    for (const struct hf_gate *gate = l->c->gates_new; gate; gate = gate->next)
        n++;
    for (const struct hf_gate *gate = l->c->gates_pinged; gate; gate = gate->next)
        n++;
    return n;
}

/* What was acknowledged before the question is at or before the index; the log clock and the time of asking come with
 * it. */
START_TEST(test_an_index_covers_what_was_committed_before_the_question)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 1), *f = other(&g, l, 1);
    struct watched w;
    uint64_t index = must_submit(l), before;

    run(&g, 100);
    ck_assert_uint_ge(l->state.index, index);
    place_of(l)->log_clock_ms = 4711;
    before = hf_consensus_now(f->c);
    ask_index(f, &w, 1000);
    run(&g, 200);
    ck_assert(w.is_done);
    ck_assert_int_eq(w.rc, 0);
    ck_assert_uint_ge(w.req.index, index);
    ck_assert_uint_le(w.req.index, l->c->commit_index);
    ck_assert_int_eq(w.req.clock_ms, 4711);
    ck_assert_uint_ge(w.req.asked_ms, before);
    ck_assert_uint_le(w.req.asked_ms, before + 1);
    ck_assert_uint_eq(count_of(f, QUESTIONS), 1);
    ck_assert_uint_eq(count_of(l, ANSWERS), 1);
    group_close(&g);
}
END_TEST

START_TEST(test_on_the_leader_it_is_the_gate)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 2);
    struct watched w;
    uint64_t index = must_submit(l);

    run(&g, 100);
    place_of(l)->log_clock_ms = 12;
    ask_index(l, &w, 1000);
    run(&g, 100);
    ck_assert(w.is_done);
    ck_assert_int_eq(w.rc, 0);
    ck_assert_uint_ge(w.req.index, index);
    ck_assert_int_eq(w.req.clock_ms, 12);
    ck_assert_uint_eq(count_of(l, QUESTIONS), 0);
    group_close(&g);
}
END_TEST

START_TEST(test_requests_of_one_turn_travel_together_and_few_questions_are_in_flight)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 3), *f = other(&g, l, 1);
    struct watched w[40];

    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 50;
    for (int i = 0; i < 40; i++)
        ask_index(f, &w[i], 1000);
    run(&g, 100);
    for (int i = 0; i < 40; i++)
        ck_assert(w[i].is_done && w[i].rc == 0);
    ck_assert_uint_eq(count_of(f, QUESTIONS), 1);
    /* Replies are slower than the measured round trip: four questions leave, and the other requests wait. */
    hf_sim_world_rules(g.w)->latency_min_us = hf_sim_world_rules(g.w)->latency_max_us = 20000;
    for (int i = 0; i < 30; i++) {
        ask_index(f, &w[i], 1000);
        run(&g, 1);
    }
    ck_assert_uint_eq(count_of(f, QUESTIONS), 5);
    run(&g, 300);
    for (int i = 0; i < 30; i++) {
        ck_assert(w[i].is_done && w[i].rc == 0);
        if (i > 0)
            ck_assert_uint_ge(w[i].req.asked_ms, w[i - 1].req.asked_ms);
    }
    ck_assert_uint_gt(w[29].req.asked_ms, w[0].req.asked_ms + 20);
    group_close(&g);
}
END_TEST

/* Four lost answers must not close the way for ever. */
START_TEST(test_lost_answers_are_asked_for_again)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 4), *f = other(&g, l, 1);
    struct watched w[6];
    uint64_t asked_ms;

    hf_sim_world_block(g.w, l->number, f->number, true);
    asked_ms = hf_consensus_now(f->c);
    for (int i = 0; i < 6; i++) {
        ask_index(f, &w[i], 5000);
        run(&g, 10);
    }
    run(&g, 100);
    for (int i = 0; i < 6; i++)
        ck_assert(!w[i].is_done);
    ck_assert_uint_gt(count_of(f, QUESTIONS), 4);
    /* As if the stream had broken: what was said is lost, and another one is there. Late requests are answered by a
     * question that is asked again, and keep their own time. */
    hand_in_answer(f, id_of(l), f->c->reads.sequence, 1, 5);
    for (int i = 0; i < 4; i++) {
        ck_assert(w[i].is_done);
        ck_assert_uint_le(w[i].req.asked_ms, asked_ms + 1 + 10 * (uint64_t)i);
    }
    hf_sim_world_heal(g.w);
    run(&g, 300);
    for (int i = 0; i < 6; i++)
        ck_assert(w[i].is_done && w[i].rc == 0);
    group_close(&g);
}
END_TEST

START_TEST(test_a_question_without_an_answer_ends_in_time)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 5), *f = other(&g, l, 1);
    struct watched first, second;
    uint64_t now = hf_sim_world_now_ms(g.w);

    hf_sim_world_block(g.w, f->number, l->number, true);
    ask_index(f, &first, 130);
    ask_index(f, &second, 70);
    run(&g, 69);
    ck_assert(!second.is_done);
    run(&g, 300);
    ck_assert(first.is_done && second.is_done);
    ck_assert_int_eq(first.rc, HF_E_TIMEOUT);
    ck_assert_int_eq(second.rc, HF_E_TIMEOUT);
    ck_assert_uint_ge(first.done_ms, now + 130);
    ck_assert_uint_le(first.done_ms, now + 131);
    ck_assert_uint_ge(second.done_ms, now + 70);
    ck_assert_uint_le(second.done_ms, now + 71);
    group_close(&g);
}
END_TEST

/* Of a leader that is gone nothing is awaited: the next one is to be asked. */
START_TEST(test_everything_ends_when_the_leader_is_another)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 6), *f = other(&g, l, 1), *next;
    struct watched w[2];

    cut(&g, l->number, 0);
    cut(&g, l->number, 1);
    cut(&g, l->number, 2);
    ask_index(f, &w[0], 60000);
    ask_index(l, &w[1], 60000);
    run(&g, 100);
    ck_assert(!w[0].is_done && !w[1].is_done);
    next = ready_leader(&g, l, 5000);
    run(&g, 1000);
    ck_assert(w[0].is_done && w[1].is_done);
    ck_assert_int_eq(w[0].rc, HF_E_NOT_LEADER);
    ck_assert_int_eq(w[1].rc, HF_E_NOT_LEADER);
    ask_index(f, &w[0], 1000);
    run(&g, 100);
    ck_assert(w[0].is_done);
    ck_assert_int_eq(w[0].rc, 0);
    ck_assert_uint_ge(w[0].req.index, next->c->own_term_index);
    group_close(&g);
}
END_TEST

START_TEST(test_everything_ends_at_close)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 7), *f = other(&g, l, 1);
    struct watched w[3];

    hf_sim_world_block(g.w, f->number, l->number, true);
    ask_index(f, &w[0], 60000);
    run(&g, 10);
    ask_index(f, &w[1], 60000);
    ask_index(l, &w[2], 60000);
    stop(&g, f->number, false);
    stop(&g, l->number, false);
    for (int i = 0; i < 3; i++) {
        ck_assert(w[i].is_done);
        ck_assert_int_eq(w[i].rc, HF_E_NOT_LEADER);
    }
    group_close(&g);
}
END_TEST

/* One that was deposed and does not know it yet gives no index: it would miss what the later leader committed. */
START_TEST(test_a_leader_that_cannot_confirm_gives_no_index)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 9), *f = other(&g, l, 1);

    cut(&g, l->number, f->number);
    cut(&g, l->number, other(&g, l, 2)->number);
    hand_in_question(l, id_of(f), 77);
    run(&g, 50);
    ck_assert_ptr_nonnull(l->c->reads.questions_open);
    ready_leader(&g, l, 5000);
    run(&g, 2000);
    ck_assert_uint_eq(count_of(l, ANSWERS), 0);
    ck_assert_ptr_null(l->c->reads.questions_open);
    group_close(&g);
}
END_TEST

START_TEST(test_only_members_may_ask_and_only_so_much)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 10), *f = other(&g, l, 1), *v = other(&g, l, 2);

    cut(&g, l->number, f->number);
    cut(&g, l->number, v->number);
    hand_in_question(l, 9, 1); /* nobody */
    ck_assert_uint_eq(open_questions(l), 0);
    for (uint64_t i = 1; i <= 80; i++)
        hand_in_question(l, id_of(f), i);
    ck_assert_uint_eq(open_questions(l), 64);
    hand_in_question(l, id_of(v), 1); /* the other has room of its own */
    ck_assert_uint_eq(open_questions(l), 65);
    hf_consensus_dispatch(l->c, id_of(v), HF_MSG_READ_INDEX, hf_slice("short", 5));
    hf_consensus_dispatch(l->c, id_of(v), HF_MSG_READ_INDEX, hf_slice_str("half of a term"));
    hf_consensus_dispatch(l->c, id_of(v), HF_MSG_READ_INDEX, hf_slice_str("longer than two numbers"));
    ck_assert_uint_eq(open_questions(l), 65);
    group_close(&g);
}
END_TEST

/* An answer counts when it comes from the leader that was asked, to a question of this process. */
START_TEST(test_foreign_answers_are_ignored)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 11), *f = other(&g, l, 1), *v = other(&g, l, 2);
    uint64_t first = f->c->reads.sequence;
    struct watched w;

    hf_sim_world_block(g.w, l->number, f->number, true);
    ask_index(f, &w, 400);
    run(&g, 1);
    ck_assert_uint_gt(f->c->reads.sequence, first);
    hand_in_answer(f, id_of(v), f->c->reads.sequence, 1, 1);
    hand_in_answer(f, id_of(l), f->c->reads.sequence + 1, 1, 1);
    hand_in_answer(f, id_of(l), first, 1, 1);
    hf_consensus_dispatch(f->c, id_of(l), HF_MSG_READ_INDEXED, hf_slice("short", 5));
    ck_assert(!w.is_done);
    hand_in_answer(f, id_of(l), f->c->reads.sequence, 0, 1);
    ck_assert(w.is_done);
    ck_assert_int_eq(w.rc, HF_E_NOT_LEADER);
    /* The process that was before it counted elsewhere. */
    hf_sim_world_heal(g.w);
    first = f->c->reads.sequence;
    crash(&g, f->number);
    ck_assert(f->c->reads.sequence > first + 1000000 || f->c->reads.sequence + 1000000 < first);
    group_close(&g);
}
END_TEST

/* ---- a question in place of the ping ------------------------------------------------------------------- */

/* Returns whether the leader answers this question although no reply to a ping reaches it. */
static bool confirms(struct group *g, struct member *l, uint64_t from, uint64_t term)
{
    uint64_t before = count_of(l, ANSWERS);
    struct hf_buf buf = {0};

    cut_off(g, l->number, GROUP_MAX);
    hf_buf_put_u64(&buf, 1);
    hf_buf_put_u64(&buf, term);
    hf_consensus_dispatch(l->c, from, HF_MSG_READ_INDEX, hf_buf_slice(&buf));
    hf_buf_free(&buf);
    run(g, 20);
    ck_assert(hf_consensus_is_leader(l->c));
    return count_of(l, ANSWERS) > before;
}

/* Returns whether the leader has sent a ping for a request of this member, which must succeed. */
static bool needs_ping(struct group *g, struct member *l, struct member *f)
{
    uint64_t rounds = count_of(l, ROUNDS), confirmed = count_of(l, CONFIRMED);
    struct watched w;

    ask_index(f, &w, 1000);
    run(g, 40);
    ck_assert(w.is_done);
    ck_assert_int_eq(w.rc, 0);
    ck_assert_uint_eq(w.req.index, l->c->commit_index);
    ck_assert_uint_eq(count_of(l, ROUNDS) - rounds + count_of(l, CONFIRMED) - confirmed, 1);
    return count_of(l, ROUNDS) > rounds;
}

START_TEST(test_r1010_only_a_question_of_the_leaders_term_confirms)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 12), *f = other(&g, l, 1);
    uint64_t term = raft_current_term(&l->c->raft);

    ck_assert(!confirms(&g, l, id_of(f), term + 1));
    ck_assert(!confirms(&g, l, id_of(f), term - 1));
    ck_assert(!confirms(&g, l, id_of(f), 0));
    ck_assert(confirms(&g, l, id_of(f), term));
    ck_assert_uint_eq(count_of(l, ANSWERS), 1);
    group_close(&g);
}
END_TEST

START_TEST(test_r1010_a_confirmed_question_waits_for_delivery)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 13);
    uint64_t index;

    l->is_paused = true;
    must_submit(l); /* delivery pauses after this entry */
    index = must_submit(l);
    run(&g, 100);
    ck_assert(l->c->commit_index >= index && l->c->delivered_index < index);
    ck_assert(!confirms(&g, l, id_of(other(&g, l, 1)), raft_current_term(&l->c->raft)));
    ck_assert_uint_eq(count_of(l, CONFIRMED), 1);
    group_close(&g);
}
END_TEST

/* Member 1 leads, and member 2 asks. The newest configuration is not committed. */
static const struct {
    unsigned n_committed_voters;
    const char *voters, *learners;
    bool is_confirmed;
} changes[] = {
    {3, "12", "3", true}, {4, "123", "4", true}, {3, "1234", "", false}, {4, "12345", "", false}, {3, "13", "2", false},
    {3, "13", "", false}, {3, "23", "1", false}, {4, "134", "2", false}, {4, "234", "1", false},
};

START_TEST(test_r1012_the_two_are_a_majority_of_the_newest_voters)
{
    struct group g;
    struct member *l = &g.m[0];

    group_open(&g, changes[_i].n_committed_voters, 0, 600, 14);
    make_leader(&g, 0);
    cut_off(&g, 0, GROUP_MAX);
    configure(l, changes[_i].voters, changes[_i].learners);
    ck_assert_int_eq(confirms(&g, l, 2, raft_current_term(&l->c->raft)), changes[_i].is_confirmed);
    group_close(&g);
}
END_TEST

START_TEST(test_r1012_four_or_five_voters_need_the_ping)
{
    struct group g;
    struct member *l = group_open(&g, (unsigned)_i, 0, 600, 15);

    ck_assert_int_eq(needs_ping(&g, l, other(&g, l, 1)), _i > 3);
    group_close(&g);
}
END_TEST

/* The follower has refused a message of this term, but still regards its sender as the leader. */
START_TEST(test_r1013_a_follower_with_another_log_confirms_nothing)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 16), *f = other(&g, l, 1);

    ck_assert(!needs_ping(&g, l, f));
    hf_consensus_other(f->c, id_of(l))->refused_term = raft_current_term(&f->c->raft);
    ck_assert(needs_ping(&g, l, f));
    group_close(&g);
}
END_TEST

START_TEST(test_r1013_a_mute_or_suspended_leader_confirms_nothing)
{
    struct group g;
    struct member *l = group_open(&g, 3, 0, 600, 17);
    uint64_t term = raft_current_term(&l->c->raft);

    if (_i == 0)
        l->c->mute_term = term;
    else
        hf_consensus_suspend(l->c, true);
    ck_assert(!confirms(&g, l, id_of(other(&g, l, 1)), term));
    group_close(&g);
}
END_TEST

Suite *readindex_suite(void)
{
    Suite *s = suite_create("readindex");
    TCase *t = tcase_create("read indexes");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_an_index_covers_what_was_committed_before_the_question);
    tcase_add_test(t, test_on_the_leader_it_is_the_gate);
    tcase_add_test(t, test_requests_of_one_turn_travel_together_and_few_questions_are_in_flight);
    tcase_add_test(t, test_lost_answers_are_asked_for_again);
    tcase_add_test(t, test_a_question_without_an_answer_ends_in_time);
    tcase_add_test(t, test_everything_ends_when_the_leader_is_another);
    tcase_add_test(t, test_everything_ends_at_close);
    tcase_add_test(t, test_a_leader_that_cannot_confirm_gives_no_index);
    tcase_add_test(t, test_only_members_may_ask_and_only_so_much);
    tcase_add_test(t, test_foreign_answers_are_ignored);
    tcase_add_test(t, test_r1010_only_a_question_of_the_leaders_term_confirms);
    tcase_add_test(t, test_r1010_a_confirmed_question_waits_for_delivery);
    tcase_add_loop_test(t, test_r1012_the_two_are_a_majority_of_the_newest_voters, 0,
                        sizeof changes / sizeof changes[0]);
    tcase_add_loop_test(t, test_r1012_four_or_five_voters_need_the_ping, 2, 6);
    tcase_add_test(t, test_r1013_a_follower_with_another_log_confirms_nothing);
    tcase_add_loop_test(t, test_r1013_a_mute_or_suspended_leader_confirms_nothing, 0, 2);
    suite_add_tcase(s, t);
    return s;
}
