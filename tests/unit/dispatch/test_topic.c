/* test_topic.c: commands of topics: waiting for the feed, hooks, and the lanes of duties. */
#include "fixture.h"

#include "base/mem.h"
#include "command/feed.h"

static unsigned n_reads;
static bool has_records;

static void read_partition(struct hf_state *st, struct hf_state_read *read)
{
    (void)st;
    n_reads++;
    if (has_records || !read->may_wait) {
        hf_reply_status(&read->reply, has_records ? "records" : "none");
        return;
    }
    hf_reply_push(&read->reply, 1);
    hf_reply_bulk_str(&read->reply, "p0");
}

static struct hf_lane *lead(void)
{
    begin();
    state.on_read = read_partition;
    n_reads = 0;
    has_records = false;
    role(HF_ROLE_LEADER, 1, 1);
    return hf_lane_open(d);
}

static void leave(struct hf_lane *lane)
{
    hf_lane_close(lane, release);
    finish();
}

static void report(const char *name)
{
    struct hf_feed feed = {.index = state.applied_index + 1};

    hf_feed_broker(&feed, hf_slice_str(name));
    hf_dispatcher_on_feed(d, hf_buf_slice(&feed.records));
    hf_buf_free(&feed.records);
}

START_TEST(test_read_waits_for_its_name)
{
    struct hf_lane *lane = lead();
    struct request *r = submit(lane, "hf.fetch t 0 0 block 0");

    settle();
    report("p1");
    settle();
    ck_assert_uint_eq(n_reads, 1);
    ck_assert_uint_eq(state.feed_wants, 0);
    report("p0"); /* without records */
    settle();
    ck_assert_uint_eq(n_reads, 2);
    ck_assert_int_eq(r->calls, 0);
    has_records = true;
    report("p0");
    settle();
    check_done(r, "records");
    leave(lane);
}
END_TEST

/* The loop receives the feed of an entry before the reply of a read that ran before that entry. */
static void read_before_append(struct hf_state *st, struct hf_state_read *read)
{
    read_partition(st, read);
    if (has_records)
        return;
    has_records = true;
    report("p0");
}

/* Before the read has joined its line, and afterwards. */
START_TEST(test_change_during_a_read_is_not_missed)
{
    struct hf_lane *lane = lead();
    struct request *r = submit(lane, "hf.fetch t 0 0 block 0");

    if (_i == 1)
        settle();
    state.on_read = read_before_append;
    if (_i == 1)
        report("p0");
    settle();
    check_done(r, "records");
    leave(lane);
}
END_TEST

START_TEST(test_state_replies_after_the_timeout)
{
    struct hf_lane *lane = lead();
    struct request *r = submit(lane, "hf.fetch t 0 0 block 100");

    settle();
    test_env_pass(&te, 99);
    settle();
    ck_assert_int_eq(r->calls, 0);
    test_env_pass(&te, 1);
    settle();
    check_done(r, "none");
    leave(lane);
}
END_TEST

START_TEST(test_waiting_read_leaves_a_bypassed_state)
{
    struct hf_lane *lane = lead();
    struct request *r = submit(lane, "hf.fetch t 0 0 block 0");

    settle();
    role(HF_ROLE_FOLLOWER, 2, 2);
    settle();
    ck_assert_uint_eq(n_arrived, 0);
    hf_dispatcher_bypass_state(d, true);
    settle();
    ck_assert_uint_eq(n_arrived, 1);
    answer(0);
    settle();
    ck_assert_int_eq(r->calls, 1);
    hf_free(r);
    leave(lane);
}
END_TEST

static bool keep(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    hook->data = req;
    return true;
}

START_TEST(test_kept_read_holds_its_lane)
{
    struct hf_command_hook hook = {
        .command = hf_command_find(hf_slice_str("hf.fetch")), .may_keep = true, .on_reply = keep};
    struct hf_lane *lane = lead();
    struct request *fetch, *get;

    hf_dispatcher_add_hook(d, &hook);
    fetch = submit(lane, "hf.fetch t 0 0");
    get = submit(lane, "get k");
    settle();
    ck_assert_uint_eq(n_reads, 1);
    ck_assert_int_eq(fetch->calls + get->calls, 0);
    hf_hook_finish(hook.data);
    settle();
    ck_assert_uint_lt(fetch->order, get->order);
    check_done(fetch, "none");
    check_done(get, "none");
    leave(lane);
}
END_TEST

static void give_back(struct hf_task *task)
{
    struct hf_command_hook *hook = task->data;

    hf_hook_on_close(hook->data, NULL);
    hf_hook_finish(hook->data);
    hook->data = NULL;
}

START_TEST(test_a_hook_learns_that_the_lane_of_its_read_is_closed)
{
    struct hf_command_hook hook = {
        .command = hf_command_find(hf_slice_str("hf.fetch")), .may_keep = true, .on_reply = keep};
    struct hf_task task = {.data = &hook, .cb = give_back};
    struct hf_lane *lane = lead();

    hf_dispatcher_add_hook(d, &hook);
    (void)submit(lane, "hf.fetch t 0 0");
    settle();
    hf_hook_on_close(hook.data, &task);
    leave(lane);
    ck_assert_ptr_null(hook.data);
}
END_TEST

/* Neither forwarded, nor proposed in a later term of the same node. */
START_TEST(test_decision_ends_with_its_term)
{
    struct hf_lane *first = lead(), *lane = hf_lane_open_as_leader(d, 1);
    struct request *r = submit(lane, "set k v");
    uint64_t last_index;

    settle();
    check_prefix(r, "1.");
    role(_i == 0 ? HF_ROLE_FOLLOWER : HF_ROLE_LEADER, 3, _i == 0 ? 2 : 1);
    settle();
    last_index = consensus.last_index;
    r = submit(lane, "set k v");
    settle();
    check_prefix(r, "NOLEADER");
    ck_assert_uint_eq(n_arrived, 0);
    ck_assert_uint_eq(consensus.last_index, last_index);
    hf_lane_close(first, release);
    leave(lane);
}
END_TEST

TCase *topic_case(void)
{
    TCase *c = tcase_create("topic");

    tcase_add_test(c, test_read_waits_for_its_name);
    tcase_add_loop_test(c, test_change_during_a_read_is_not_missed, 0, 2);
    tcase_add_test(c, test_state_replies_after_the_timeout);
    tcase_add_test(c, test_waiting_read_leaves_a_bypassed_state);
    tcase_add_test(c, test_kept_read_holds_its_lane);
    tcase_add_test(c, test_a_hook_learns_that_the_lane_of_its_read_is_closed);
    tcase_add_loop_test(c, test_decision_ends_with_its_term, 0, 2);
    return c;
}
