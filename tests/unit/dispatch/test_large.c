/* test_large.c: commands so large that the memory for their copy is prepared over several loop turns. */
#include "fixture.h"

#include "base/mem.h"

#define VALUE_BYTES (9u << 20)

static uint8_t value[VALUE_BYTES];

/* The last word of the line stands for the value. It is replaced before the lane looks at it. */
static struct request *submit_large(struct hf_lane *lane, const char *line, size_t bytes)
{
    struct request *r = submit(lane, line);

    memset(value, 'v', sizeof value);
    r->words[r->req.args.n - 1] = hf_slice(value, bytes);
    return r;
}

/* The timer that is due runs once. */
static void next_turn(void)
{
    struct hf_timer *timer = hf_timer_heap_first(&te.timers);

    ck_assert_ptr_nonnull(timer);
    ck_assert_uint_le(timer->due_ms, te.boot_ns / 1000000);
    hf_timer_heap_remove(&te.timers, timer);
    timer->cb(timer);
    test_env_turn(&te);
}

START_TEST(test_others_go_on_while_a_large_command_gets_its_memory)
{
    struct hf_lane *lanes[3];
    struct request *r[4];

    begin_with(64u << 20, 1000);
    role(HF_ROLE_LEADER, 1, 1);
    for (int i = 0; i < 3; i++)
        lanes[i] = hf_lane_open(d);
    r[0] = submit_large(lanes[0], "set a value", VALUE_BYTES);
    r[1] = submit(lanes[0], "set behind it");
    r[2] = submit_large(lanes[1], "set b value", VALUE_BYTES / 3);
    test_env_turn(&te);
    for (int i = 0; i < 4; i++)
        next_turn();
    ck_assert_uint_eq(consensus.last_index, 0);
    r[3] = submit(lanes[2], "set small one");
    commit_all();
    ck_assert_int_eq(r[3]->calls, 1);

    test_env_pass(&te, 10);
    settle();
    ck_assert_uint_gt(consensus.log[2]->len, VALUE_BYTES); /* the smaller one has not taken its memory */
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(r[i]->calls, 1);
        hf_lane_close(lanes[i], release);
    }
    ck_assert_uint_lt(r[0]->order, r[1]->order);
    for (int i = 0; i < 4; i++)
        hf_free(r[i]);
    finish();
}
END_TEST

START_TEST(test_a_client_that_goes_leaves_its_turn_to_the_next)
{
    struct hf_lane *gone, *next;
    struct request *r;

    begin_with(64u << 20, 1000);
    role(HF_ROLE_LEADER, 1, 1);
    gone = hf_lane_open(d);
    next = hf_lane_open(d);
    submit_large(gone, "set a value", VALUE_BYTES);
    r = submit_large(next, "set b value", VALUE_BYTES);
    test_env_turn(&te);
    next_turn();
    hf_lane_close(gone, release);
    test_env_pass(&te, 10);
    settle();
    ck_assert_uint_eq(n_released, 1);
    ck_assert_int_eq(r->calls, 1);
    ck_assert_uint_eq(consensus.last_index, 1);
    hf_free(r);
    r = submit_large(next, "set c value", VALUE_BYTES); /* and the node stops in the middle of one */
    test_env_turn(&te);
    next_turn();
    finish();
    check_prefix(r, "NOLEADER");
}
END_TEST

START_TEST(test_small_commands_that_fill_the_queue_do_not_take_its_memory_away)
{
    struct hf_lane *lanes[2];

    begin_with(600, 1000);
    role(HF_ROLE_LEADER, 1, 1);
    lanes[0] = hf_lane_open(d);
    lanes[1] = hf_lane_open(d);
    submit_large(lanes[0], "set a value", VALUE_BYTES);
    test_env_turn(&te);
    next_turn();
    for (int i = 0; i < 100; i++)
        submit(lanes[1], "set small one");
    test_env_turn(&te);
    ck_assert(hf_lane_is_full(lanes[1]));
    for (int i = 0; i < 3; i++)
        next_turn();
    ck_assert(!hf_lane_is_full(lanes[0]));
    hf_lane_close(lanes[0], release);
    hf_lane_close(lanes[1], release);
    finish();
}
END_TEST

/* It is larger than all that may be unanswered, and a small command always is. */
START_TEST(test_a_large_command_is_forwarded_among_small_ones)
{
    static uint8_t huge[40u << 20];
    struct hf_lane *lanes[2];
    struct request *large;

    begin();
    role(HF_ROLE_FOLLOWER, 1, 2);
    lanes[0] = hf_lane_open(d);
    lanes[1] = hf_lane_open(d);
    submit(lanes[0], "set small one");
    carry();
    large = submit(lanes[1], "set a value");
    large->words[2] = hf_slice(huge, sizeof huge);
    test_env_pass(&te, 10);
    ck_assert_uint_eq(to2.sent, 2);
    hf_lane_close(lanes[0], release);
    hf_lane_close(lanes[1], release);
    finish();
    ck_assert_uint_eq(n_released, 2);
}
END_TEST

TCase *large_case(void)
{
    TCase *t = tcase_create("large");

    tcase_set_timeout(t, 60);
    tcase_add_test(t, test_others_go_on_while_a_large_command_gets_its_memory);
    tcase_add_test(t, test_a_client_that_goes_leaves_its_turn_to_the_next);
    tcase_add_test(t, test_small_commands_that_fill_the_queue_do_not_take_its_memory_away);
    tcase_add_test(t, test_a_large_command_is_forwarded_among_small_ones);
    return t;
}
