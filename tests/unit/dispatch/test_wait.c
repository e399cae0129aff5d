/* test_wait.c: blocking commands, in races that complete clusters rarely reach. The other cases are in
 * tests/schedules/test_waits.c. */
#include "fixture.h"

#include "base/mem.h"
#include "base/stint.h"
#include "command/feed.h"
#include "command/pause.h"
#include "dispatch/chore.h"

#include <stdio.h>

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

#define CROWD 3000u

static struct {
    struct hf_lane *lanes[CROWD + 1];
    struct request *requests[CROWD + 1];
} crowd;

static uint32_t count_answered(void)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < CROWD; i++)
        n += crowd.requests[i]->calls != 0;
    return n;
}

/* The due timers of one loop turn, and all that follows without another timer. */
static void turn_once(void)
{
    uint64_t end_seq = te.timers.next_seq;
    struct hf_timer *t;

    while ((t = hf_timer_heap_first(&te.timers)) != NULL && t->due_ms <= te.boot_ns / 1000000 && t->seq < end_seq) {
        hf_timer_heap_remove(&te.timers, t);
        t->cb(t);
    }
    settle();
}

static struct request *submit_in(struct hf_lane *lane, uint64_t realm, const char *line)
{
    struct request *r = new_request(line);

    r->req.context.carrier.realm = realm;
    hf_lane_submit(lane, &r->req);
    return r;
}

/* The last of its requests is another tenant's. */
static void gather_crowd(const char *timeout)
{
    begin();
    state.level = HF_LEVEL_MAX;
    state.on_read = find_nothing;
    role(HF_ROLE_LEADER, 1, 1);
    test_env_pass(&te, 200);
    for (uint32_t i = 0; i <= CROWD; i++) {
        char line[40];

        snprintf(line, sizeof line, "blpop q%u %s", i, timeout);
        crowd.lanes[i] = hf_lane_open(d);
        crowd.requests[i] = submit_in(crowd.lanes[i], i < CROWD ? 1 : 2, line);
    }
    for (int i = 0; i < 20; i++)
        turn_once();
}

static void disperse_crowd(void)
{
    for (uint32_t i = 0; i <= CROWD; i++) {
        ck_assert_int_eq(crowd.requests[i]->calls, 1);
        if (crowd.requests[i]->req.taken)
            hf_taken_arrived(crowd.requests[i]->req.taken);
        hf_free(crowd.requests[i]);
        hf_lane_close(crowd.lanes[i], release);
    }
    finish();
}

START_TEST(test_a_tenant_passes_the_timeouts_of_a_crowd)
{
    gather_crowd("0.1");
    te.boot_ns += 101000000;
    for (int i = 0; i < 10 && crowd.requests[CROWD]->calls == 0; i++)
        turn_once();
    ck_assert_int_eq(crowd.requests[CROWD]->calls, 1);
    ck_assert_uint_lt(count_answered(), CROWD);
    for (int i = 0; i < 100 && count_answered() < CROWD; i++)
        turn_once();
    disperse_crowd();
}
END_TEST

START_TEST(test_a_called_crowd_keeps_its_order)
{
    gather_crowd("0");
    call_lines();
    for (int i = 0; i < 1000 && count_answered() < CROWD; i++) {
        turn_once();
        te.boot_ns += 1000000;
    }
    for (uint32_t i = 1; i < CROWD; i++)
        ck_assert_uint_lt(crowd.requests[i - 1]->order, crowd.requests[i]->order);
    ck_assert_uint_lt(crowd.requests[CROWD]->order, crowd.requests[CROWD / 2]->order);
    disperse_crowd();
}
END_TEST

static bool stay_in_backlog(struct hf_chore *chore)
{
    (void)chore;
    return false;
}

/* With _i, its reply is already in the backlog when it closes. */
START_TEST(test_a_closed_lane_does_not_wait_for_the_backlog_of_its_tenant)
{
    struct hf_chore stuck = {.run = stay_in_backlog};
    struct hf_lane *lane;
    struct request *r;

    begin();
    role(HF_ROLE_LEADER, 1, 1);
    lane = hf_lane_open(d);
    r = submit_in(lane, 1, "get k");
    test_env_turn(&te);
    ck_assert(!hf_chore_defer(d, &stuck, hf_chore_account(1, NULL), HF_STINT_ITEMS));
    ck_assert(hf_chore_defer(d, &stuck, hf_chore_account(1, NULL), 1));
    if (_i)
        settle();
    ck_assert_int_eq(r->calls, 0);
    hf_lane_close(lane, release);
    settle();
    turn_once();
    ck_assert_uint_eq(n_released, 1);
    hf_chore_cancel(d, &stuck);
    finish();
}
END_TEST

/* The deferred work ends with the node. */
START_TEST(test_a_crowd_leaves_and_the_node_stops)
{
    gather_crowd("0");
    for (uint32_t i = 0; i <= CROWD; i++)
        hf_lane_close(crowd.lanes[i], release);
    test_env_turn(&te);
    ck_assert_uint_lt(n_released, CROWD);
    finish();
    ck_assert_uint_eq(n_released, CROWD + 1);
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
    tcase_add_test(t, test_a_tenant_passes_the_timeouts_of_a_crowd);
    tcase_add_test(t, test_a_called_crowd_keeps_its_order);
    tcase_add_loop_test(t, test_a_closed_lane_does_not_wait_for_the_backlog_of_its_tenant, 0, 2);
    tcase_add_test(t, test_a_crowd_leaves_and_the_node_stops);
    return t;
}
