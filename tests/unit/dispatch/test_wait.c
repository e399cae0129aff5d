/* test_wait.c: blocking commands, in races that complete clusters rarely reach. The other cases are in
 * tests/schedules/test_waits.c. */
#include "fixture.h"

#include "command/feed.h"
#include "command/pause.h"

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

/* There are two elements. The leader cannot propose for the first in line yet, and the second times out. */
START_TEST(test_a_timeout_after_a_deferred_waiter_still_takes)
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
    first = submit(lanes[0], "blpop q 0");
    next = submit(lanes[1], "blpop q 0.02");
    settle();
    hf_dispatcher_on_setting(d, hf_slice_str(HF_SETTING_PAUSE), hf_slice_str("w9000000000000"));
    state.on_read = find_something;
    call_lines();
    test_env_pass(&te, 21);
    test_consensus_answer_gates(&consensus, 0);
    settle();
    ck_assert_int_eq(next->calls, 0);
    hf_dispatcher_on_setting(d, hf_slice_str(HF_SETTING_PAUSE), hf_slice_str(""));
    test_env_pass(&te, 20);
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

/* The timeout expires during the first look, which a deposed or a new leader makes in an outdated state. */
START_TEST(test_a_timeout_during_the_first_look_needs_the_gate)
{
    struct hf_lane *lane;
    struct request *r;

    begin();
    state.level = HF_LEVEL_MAX;
    state.on_read = find_nothing;
    role(HF_ROLE_LEADER, 1, 1);
    test_env_pass(&te, 200);
    lane = hf_lane_open(d);
    r = submit(lane, "blpop q 0.001");
    test_env_pass(&te, 2);
    ck_assert_ptr_nonnull(state.reads);
    test_state_answer_reads(&state);
    test_env_turn(&te);
    ck_assert_int_eq(r->calls, 0);
    state.on_read = find_something;
    settle();
    hf_taken_arrived(r->req.taken);
    check_done(r, "1.0");
    hf_lane_close(lane, release);
    finish();
}
END_TEST

static void count_feed(void *data, struct hf_slice records)
{
    ck_assert_uint_ne(records.len, 0);
    ++*(unsigned *)data;
}

START_TEST(test_listeners_and_waiters_share_the_feed)
{
    unsigned n[2] = {0, 0};
    struct hf_feed_listener keys = {.data = &n[0], .on_feed = count_feed};
    struct hf_feed_listener messages = {.data = &n[1], .on_feed = count_feed};
    struct hf_lane *lane;

    begin();
    state.level = HF_LEVEL_MAX;
    state.on_read = find_nothing;
    role(HF_ROLE_LEADER, 1, 1);
    hf_dispatcher_add_listener(d, &keys);
    hf_dispatcher_add_listener(d, &messages);
    (void)hf_dispatcher_set_wants(d, &keys, HF_FEED_KEYS);
    (void)hf_dispatcher_set_wants(d, &messages, HF_FEED_MESSAGES);
    hf_dispatcher_on_gap(d);
    lane = hf_lane_open(d);
    (void)submit(lane, "blpop q 0");
    settle();
    ck_assert_uint_eq(state.feed_wants, HF_FEED_KEYS | HF_FEED_MESSAGES | HF_FEED_READY);
    hf_lane_close(lane, release);
    hf_dispatcher_remove_listener(d, &keys);
    ck_assert_uint_eq(state.feed_wants, HF_FEED_MESSAGES);
    hf_dispatcher_on_gap(d);
    ck_assert(n[0] == 1 && n[1] == 2);
    hf_dispatcher_remove_listener(d, &messages);
    ck_assert_uint_eq(state.feed_wants, 0);
    finish();
}
END_TEST

TCase *wait_case(void)
{
    TCase *t = tcase_create("wait");

    tcase_add_test(t, test_a_call_at_the_end_of_the_time_goes_to_the_next);
    tcase_add_test(t, test_a_time_that_ends_before_the_line_opens);
    tcase_add_test(t, test_a_timeout_after_a_deferred_waiter_still_takes);
    tcase_add_test(t, test_a_timeout_during_the_first_look_needs_the_gate);
    tcase_add_test(t, test_listeners_and_waiters_share_the_feed);
    return t;
}
