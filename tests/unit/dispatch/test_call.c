/* test_call.c: commands of the node itself: what they copy, who owns their lane, and how they are canceled. */
#include "command/hidden.h"
#include "fixture.h"
#include "value/read.h"

#include <stdio.h>

struct caller {
    struct hf_call *slot;
    unsigned n_replies, n_repeats;
    enum hf_outcome outcome;
    char error[200];
};

static void call(struct hf_lane *lane, struct hf_call **slot, struct caller *c);

static int64_t count_lanes(void)
{
    test_env_turn(&te);
    return hf_gauge_get(hf_stats_gauge(stats, "dispatch_lanes", NULL, ""));
}

static void on_reply(void *data, struct hf_dispatch_req *req)
{
    struct caller *c = data;
    struct hf_slice error = hf_value_error(hf_dispatch_reply(req));

    ck_assert_ptr_null(c->slot);
    c->outcome = req->outcome;
    snprintf(c->error, sizeof c->error, "%.*s", (int)error.len, (const char *)error.ptr);
    if (c->n_replies++ < c->n_repeats)
        call(hf_lane_open(d), &c->slot, c);
}

static void call(struct hf_lane *lane, struct hf_call **slot, struct caller *c)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_LEVEL), hf_slice_str("1")};

    ck_assert_ptr_eq(hf_lane_call(lane, slot, &(struct hf_call_spec){.words = {words, 2}, .cb = on_reply, .data = c}),
                     c);
}

START_TEST(test_a_call_closes_its_lane_and_its_slot_can_be_used_again)
{
    struct caller c = {.n_repeats = 2};

    begin();
    role(HF_ROLE_LEADER, 1, 1);
    call(hf_lane_open(d), &c.slot, &c);
    ck_assert_ptr_nonnull(c.slot);
    ck_assert_int_eq(count_lanes(), 1);
    settle();
    ck_assert_uint_eq(c.n_replies, 3);
    ck_assert_int_eq(c.outcome, HF_OUTCOME_REPLIED);
    ck_assert_str_eq(c.error, "");
    ck_assert_int_eq(count_lanes(), 0);
    finish();
}
END_TEST

START_TEST(test_a_failed_call_has_a_message)
{
    struct caller c = {0};

    begin();
    role(HF_ROLE_LEADER, 2, 1);
    call(hf_lane_open_as_leader(d, 1), &c.slot, &c);
    settle();
    ck_assert_int_eq(c.outcome, HF_OUTCOME_NO_LEADER);
    ck_assert_msg(hf_has_prefix_str(hf_slice_str(c.error), "NOLEADER "), "%s", c.error);
    finish();
}
END_TEST

/* The call is waiting, proposed, or applied but not yet delivered. Then the node continues or stops. */
START_TEST(test_a_canceled_call_has_no_callback)
{
    int stage = _i % 3;
    struct caller c = {0};

    begin();
    role(HF_ROLE_LEADER, 1, 1);
    call(hf_lane_open(d), &c.slot, &c);
    if (stage >= 1)
        test_env_turn(&te);
    if (stage >= 2) {
        test_consensus_commit(&consensus, consensus.last_index);
        test_state_apply(&state, UINT32_MAX);
    }
    ck_assert_ptr_nonnull(c.slot);
    hf_call_cancel(&c.slot);
    ck_assert_ptr_null(c.slot);
    hf_call_cancel(&c.slot);
    if (_i < 3) {
        settle();
        ck_assert_int_eq(count_lanes(), 0);
    }
    finish();
    ck_assert_uint_eq(c.n_replies, 0);
}
END_TEST

START_TEST(test_calls_without_a_slot_share_a_lane)
{
    struct caller c = {0};
    struct hf_lane *lane;

    begin();
    role(HF_ROLE_LEADER, 1, 1);
    lane = hf_lane_open(d);
    call(lane, NULL, &c);
    call(lane, NULL, &c);
    settle();
    ck_assert_uint_eq(c.n_replies, 2);
    call(lane, NULL, &c);
    ck_assert_int_eq(count_lanes(), 1);
    call(lane, NULL, &c);
    hf_lane_close(lane, NULL);
    settle();
    ck_assert_uint_eq(c.n_replies, 2);
    ck_assert_int_eq(count_lanes(), 0);
    finish();
}
END_TEST

static void *copied;

static void on_copies(void *data, struct hf_dispatch_req *req)
{
    ck_assert_ptr_eq(data, copied);
    ck_assert_str_eq(data, "of an odd length");
    ck_assert_int_eq(req->level, HF_READ_EVENTUAL);
    ck_assert_uint_eq(req->args.n, 3);
    ck_assert_uint_eq(req->args.at[1].len, 0);
    ck_assert(hf_slice_is(req->args.at[2], "key"));
    copied = NULL;
}

START_TEST(test_a_call_copies_its_words_and_data)
{
    char data[] = "of an odd length", key[] = "key";
    struct hf_slice words[] = {hf_slice_str("mget"), hf_slice(NULL, 0), hf_slice_str(key)};
    struct hf_call_spec spec = {
        .words = {words, 3}, .level = HF_READ_EVENTUAL, .cb = on_copies, .data = data, .data_size = sizeof data};
    struct hf_call *slot = NULL;

    begin();
    role(HF_ROLE_LEADER, 1, 1);
    spec.command = hf_command_resolve(&spec.words, &(struct hf_reply){.discard = true});
    copied = hf_lane_call(hf_lane_open(d), &slot, &spec);
    memset(words, 0, sizeof words);
    memset(data, 0, sizeof data);
    memset(key, 0, sizeof key);
    settle();
    ck_assert_ptr_null(copied);
    finish();
}
END_TEST

TCase *call_case(void)
{
    TCase *tc = tcase_create("call");

    tcase_add_test(tc, test_a_call_closes_its_lane_and_its_slot_can_be_used_again);
    tcase_add_test(tc, test_a_failed_call_has_a_message);
    tcase_add_loop_test(tc, test_a_canceled_call_has_no_callback, 0, 6);
    tcase_add_test(tc, test_calls_without_a_slot_share_a_lane);
    tcase_add_test(tc, test_a_call_copies_its_words_and_data);
    return tc;
}
