/* test_waits.c: blocking commands, and the loss of the leader while an element is being delivered (R44, R45). */
#include "story.h"
#include "suites.h"

/* Lets the push through, and then keeps from the leader that the others have stored the entry behind it: there the
 * element is taken. */
struct holding {
    unsigned sent[4];   /* messages with entries, by raft id of the receiver */
    unsigned n_entries; /* the most that a follower was sent */
};

#define EMPTY_BYTES 80u /* no message without entries is longer */

static enum story_fate hold_acknowledgements(void *data, const struct story_message *m)
{
    struct holding *h = data;

    if (m->type == HF_MSG_APPEND_ENTRIES && m->payload.len > EMPTY_BYTES && ++h->sent[m->to] > h->n_entries)
        h->n_entries = h->sent[m->to];
    return m->type == HF_MSG_APPEND_ENTRIES_RESULT && h->n_entries > 1 ? STORY_HOLD : STORY_PASS;
}

/* A client waits at a follower. Its element is taken, on a majority, and the leader dies before it knows. */
static void take_and_lose_the_leader(struct sim *s, struct story_answer *waiting, bool client_leaves)
{
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct holding h = {0};
    struct story_answer pushed;

    story_connect(s, 0, l);
    story_connect(s, 1, f);
    story_send(s, 1, "BLPOP q 9", waiting);
    story_run(s, 100);
    story_judge(hold_acknowledgements, &h);
    story_send(s, 0, "RPUSH q 7", &pushed);
    story_await(s, &pushed, 1000);
    story_run(s, 50);
    ck_assert_uint_gt(h.n_entries, 1);
    ck_assert(!waiting->is_done);
    if (client_leaves)
        hf_sim_abandon(&s->clients[1]);
    story_crash(s, l);
    story_judge(NULL, NULL);
}

START_TEST(test_r44_what_was_taken_reaches_its_client_through_the_next_leader)
{
    struct sim *s = story_of(3, 4401);
    struct story_answer waiting;

    take_and_lose_the_leader(s, &waiting, false);
    story_await(s, &waiting, 5000);
    ck_assert_str_eq(waiting.text, "q 7");
    story_end(s);
}
END_TEST

struct queue {
    struct node *leader;
};

static bool is_back(struct sim *s, void *data)
{
    const struct queue *q = data;

    return strcmp(story_ask_at(s, q->leader, "LRANGE q 0 -1"), "7") == 0;
}

START_TEST(test_r45_what_was_taken_for_a_client_that_is_gone_comes_back)
{
    struct sim *s = story_of(3, 4501);
    struct story_answer waiting;
    struct queue q;

    take_and_lose_the_leader(s, &waiting, true);
    q.leader = story_leader(s, NULL, 5000);
    story_wait(s, is_back, &q, 5000, "the element to be back");
    story_end(s);
}
END_TEST

static void on_transferred(void *data, int rc)
{
    *(int *)data = rc;
}

/* A handover fails, and until the core gives it up, the leader leads and can propose nothing. The command that comes
 * then must wait, and not go to and fro between the nodes. */
START_TEST(test_r44_what_was_taken_waits_for_a_leader_whose_handover_failed)
{
    struct sim *s = story_of(3, 4424);
    struct node *l, *f = s->nodes;
    struct story_answer waiting;
    unsigned n_steps = 0;
    static int rc;

    take_and_lose_the_leader(s, &waiting, false);
    while ((l = story_leader_now(s)) == NULL)
        ck_assert(story_step(s));
    while (f == l || !hf_sim_is_up(f))
        f++;
    story_judge(story_drop_handovers, NULL);
    rc = 1;
    hf_consensus_transfer(story_member(l), f->id, 1, on_transferred, &rc);
    ck_assert(!waiting.is_done);
    for (; !waiting.is_done; n_steps++)
        ck_assert(story_step(s));
    ck_assert_uint_lt(n_steps, 1000); /* some 400; 3000 where it is tried all the time */
    ck_assert_str_eq(waiting.text, "q 7");
    ck_assert_int_eq(rc, HF_E_TIMEOUT);
    ck_assert_ptr_eq(story_leader_now(s), l);
    story_end(s);
}
END_TEST

/* Two wait. The first is being served when another client comes, which finds the element still there; and a second
 * element is on its way. That one belongs to the second in line. */
START_TEST(test_who_comes_while_others_are_served_stands_behind_those_who_wait)
{
    struct sim *s = story_of(3, 4405);
    struct node *l = story_leader(s, NULL, 1000);
    struct holding h = {0};
    struct story_answer waiting[3], pushed[2];

    for (unsigned i = 0; i < 4; i++)
        story_connect(s, i, l);
    for (unsigned i = 0; i < 2; i++) {
        story_send(s, 1 + i, "BLPOP q 0", &waiting[i]);
        story_run(s, 100);
    }
    story_judge(hold_acknowledgements, &h);
    story_send(s, 0, "RPUSH q 1", &pushed[0]);
    story_await(s, &pushed[0], 1000);
    story_run(s, 10);
    story_send(s, 0, "RPUSH q 2", &pushed[1]);
    story_run(s, 10);
    story_send(s, 3, "BLPOP q 0", &waiting[2]);
    story_run(s, 10);
    ck_assert(!waiting[0].is_done && !pushed[1].is_done);
    story_judge(NULL, NULL);
    story_release(s);
    story_await(s, &pushed[1], 1000);
    story_await(s, &waiting[0], 1000);
    ck_assert_str_eq(waiting[0].text, "q 1");
    story_run(s, 100);
    ck_assert(!waiting[2].is_done);
    ck_assert_str_eq(waiting[1].text, "q 2");
    ck_assert_str_eq(story_ask(s, 0, "RPUSH q 3"), "1");
    story_await(s, &waiting[2], 1000);
    ck_assert_str_eq(waiting[2].text, "q 3");
    story_end(s);
}
END_TEST

/* The clients of two nodes wait when the leader changes, and the second in line is back first: its node leads. What
 * comes before the other one is back is not for it. */
START_TEST(test_the_order_of_the_line_outlives_a_change_of_the_leader)
{
    struct sim *s = story_of(3, 4426); /* the link returns before the new leader opens the line */
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL), *next = story_other(s, l, f);
    struct story_answer first, second;

    story_connect(s, 1, f);
    story_connect(s, 2, next);
    story_send(s, 1, "BLPOP q 0", &first);
    story_run(s, 50);
    story_send(s, 2, "BLPOP q 0", &second);
    story_run(s, 50);
    story_cut(s, f, next);
    story_hand_over(s, next);
    story_connect(s, 0, next);
    ck_assert_str_eq(story_ask(s, 0, "RPUSH q 1"), "1");
    story_heal_links(s);
    story_await(s, &first, 1000);
    ck_assert_str_eq(first.text, "q 1");
    story_run(s, 100);
    ck_assert(!second.is_done);
    ck_assert_str_eq(story_ask(s, 0, "RPUSH q 2"), "1");
    story_await(s, &second, 1000);
    story_end(s);
}
END_TEST

TCase *wait_cases(void)
{
    TCase *tc = tcase_create("waits");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_r44_what_was_taken_reaches_its_client_through_the_next_leader);
    tcase_add_test(tc, test_r44_what_was_taken_waits_for_a_leader_whose_handover_failed);
    tcase_add_test(tc, test_who_comes_while_others_are_served_stands_behind_those_who_wait);
    tcase_add_test(tc, test_the_order_of_the_line_outlives_a_change_of_the_leader);
    tcase_add_test(tc, test_r45_what_was_taken_for_a_client_that_is_gone_comes_back);
    return tc;
}
