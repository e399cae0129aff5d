/* test_wait.c: commands that wait for a key, in moments that whole clusters seldom meet. The scripted clusters have the
 * rest (tests/schedules/test_waits.c). */
#include "fixture.h"

#include "command/feed.h"

static void find_nothing(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_int(&read->reply, 0);
}

/* There may be something under any key: the first in each line is called. */
static void call_lines(void)
{
    struct hf_feed feed = {.index = 1};

    hf_feed_gap(&feed);
    hf_dispatcher_on_feed(d, hf_buf_slice(&feed.records));
    hf_buf_free(&feed.records);
}

/* The time of the first in line is up. It has looked for the last time and found nothing; before it knows that, an
 * element comes, for which it is called. The next one gets it. */
START_TEST(test_a_call_at_the_end_of_the_time_goes_to_the_next)
{
    struct hf_lane *lanes[2];
    struct request *first, *next;

    begin();
    state.level = HF_LEVEL_MAX;
    state.on_read = find_nothing;
    role(HF_ROLE_LEADER, 1, 1);
    test_env_pass(&te, 200);
    for (int i = 0; i < 2; i++)
        lanes[i] = hf_lane_open(d);
    first = submit(lanes[0], "blpop q 0.1");
    next = submit(lanes[1], "blpop q 0");
    settle();
    test_env_pass(&te, 101);
    test_consensus_answer_gates(&consensus, 0);
    ck_assert_int_eq(first->calls, 0);
    ck_assert_ptr_nonnull(state.reads); /* the last look */
    call_lines();
    test_state_answer_reads(&state);
    test_env_turn(&te);
    check_done(first, ""); /* nothing */
    ck_assert_uint_eq(consensus.submits, 1);
    settle();
    hf_taken_arrived(next->req.taken);
    check_done(next, "1.0");
    for (int i = 0; i < 2; i++)
        hf_lane_close(lanes[i], release);
    finish();
}
END_TEST

static void find_something(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    hf_reply_int(&read->reply, 1);
}

/* A new leader has two elements and gives away nothing yet. The second in line does not leave without one because its
 * time is up. */
START_TEST(test_a_time_that_ends_before_the_line_opens)
{
    struct hf_lane *lanes[2];
    struct request *first, *next;

    begin();
    state.level = HF_LEVEL_MAX;
    state.on_read = find_something;
    role(HF_ROLE_LEADER, 1, 1);
    for (int i = 0; i < 2; i++)
        lanes[i] = hf_lane_open(d);
    first = submit(lanes[0], "blpop q 0");
    next = submit(lanes[1], "blpop q 0.02");
    settle();
    test_env_pass(&te, 21);
    test_consensus_answer_gates(&consensus, 0);
    settle();
    ck_assert_int_eq(first->calls, 0);
    ck_assert_int_eq(next->calls, 0);
    test_env_pass(&te, 200);
    settle();
    hf_taken_arrived(first->req.taken);
    hf_taken_arrived(next->req.taken);
    check_done(first, "1.0");
    check_done(next, "1.1");
    for (int i = 0; i < 2; i++)
        hf_lane_close(lanes[i], release);
    finish();
}
END_TEST

TCase *wait_case(void)
{
    TCase *t = tcase_create("wait");

    tcase_add_test(t, test_a_call_at_the_end_of_the_time_goes_to_the_next);
    tcase_add_test(t, test_a_time_that_ends_before_the_line_opens);
    return t;
}
