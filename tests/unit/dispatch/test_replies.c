/* test_replies.c: the pool of memory for replies, and the reads that wait for it. */
#include "fixture.h"

#include "base/mem.h"
#include "base/util.h"

#define MIB   ((size_t)1 << 20)
#define LIMIT (8 * MIB)

static struct hf_lane *lane;
static unsigned n_runs;

/* The key is the length of the value, in KiB. */
static void answer_with_length(struct hf_state *st, struct hf_state_read *read)
{
    int64_t kib = 0;
    uint8_t *bytes;

    (void)st;
    n_runs++;
    ck_assert(hf_parse_int64(read->args.at[1], &kib));
    read->reply.claim = read->claim;
    read->claim->wanted_bytes = 0;
    bytes = hf_reply_bulk_space(&read->reply, (size_t)kib << 10);
    if (bytes != NULL)
        memset(bytes, 0, (size_t)kib << 10);
    if (hf_reply_is_refused(&read->reply))
        hf_reply_free(&read->reply);
}

static void begin_pool(void)
{
    begin_pool_bytes = LIMIT;
    begin();
    begin_pool_bytes = 0;
    state.on_read = answer_with_length;
    role(HF_ROLE_LEADER, 1, 1);
    lane = hf_lane_open(d);
    n_runs = 0;
}

/* finish fails if a claim is left. */
static void end(void)
{
    if (lane != NULL)
        hf_lane_close(lane, release);
    finish();
}

static struct hf_claim hold(uint64_t account, bool cannot_wait, size_t bytes)
{
    struct hf_claim c = {.pool = reply_pool, .account = account, .cannot_wait = cannot_wait};

    ck_assert(hf_claim_take(&c, bytes));
    return c;
}

static bool is_granted(uint64_t account, bool cannot_wait, size_t bytes)
{
    struct hf_claim c = {.pool = reply_pool, .account = account, .cannot_wait = cannot_wait};
    bool is_taken = hf_claim_take(&c, bytes);

    hf_claim_release(&c);
    return is_taken;
}

START_TEST(test_r835_the_largest_holder_is_refused_first)
{
    struct hf_claim first, second;

    begin_pool();
    ck_assert(is_granted(1, false, LIMIT));
    ck_assert(!is_granted(1, true, LIMIT + 1));
    first = hold(1, false, 5 * MIB);
    ck_assert(!is_granted(1, false, MIB));
    ck_assert(is_granted(1, false, 100 << 10));
    ck_assert(is_granted(1, true, 4 * MIB));
    ck_assert(!is_granted(1, true, 5 * MIB));
    ck_assert(is_granted(2, false, 4 * MIB));
    second = hold(1, true, 4 * MIB);
    ck_assert(!is_granted(1, true, MIB));
    ck_assert(is_granted(2, true, MIB));
    ck_assert(!is_granted(2, true, MIB + 1));
    hf_claim_release(&first);
    hf_claim_release(&second);
    end();
}
END_TEST

START_TEST(test_reads_leave_room_for_the_buffers_of_connections)
{
    begin_pool();
    hf_reply_pool_set_queued(reply_pool, 5 * MIB);
    ck_assert(is_granted(1, false, 5 * MIB));
    ck_assert(!is_granted(1, false, 6 * MIB));
    hf_reply_pool_set_queued(reply_pool, 2 * LIMIT);
    ck_assert(is_granted(1, false, LIMIT / 4));
    ck_assert(!is_granted(1, false, 3 * MIB));
    ck_assert(is_granted(1, true, LIMIT));
    end();
}
END_TEST

START_TEST(test_small_claims_count_once_they_are_many)
{
    struct hf_claim claims[100];
    size_t n = 0;

    begin_pool();
    for (; n < 100 && is_granted(1, false, 128 << 10); n++)
        claims[n] = hold(1, false, 128 << 10);
    ck_assert_uint_eq(n * (128 << 10), LIMIT / 2 + LIMIT / 16);
    ck_assert(is_granted(2, false, 128 << 10));
    while (n != 0)
        hf_claim_release(&claims[--n]);
    end();
}
END_TEST

START_TEST(test_a_reply_never_has_more_memory_than_its_claim)
{
    static const uint8_t value[3000];
    struct hf_claim claim = {0};
    struct hf_reply reply = {.claim = &claim};

    begin_pool();
    claim.pool = reply_pool;
    while (!hf_reply_is_refused(&reply)) {
        hf_reply_bulk(&reply, hf_slice(value, sizeof value));
        ck_assert(claim.wanted_bytes != 0 || reply.buf.cap <= claim.held_bytes);
    }
    ck_assert_uint_gt(reply.buf.len, LIMIT - LIMIT / 32);
    ck_assert(!hf_claim_is_possible(&claim));
    hf_reply_free(&reply);
    end();
}
END_TEST

START_TEST(test_a_read_waits_for_memory_with_the_later_ones_of_its_lane)
{
    struct hf_lane *neighbor;
    struct request *a, *b, *c;
    struct hf_claim held;

    begin_pool();
    neighbor = hf_lane_open(d);
    held = hold(0, false, 4 * MIB);
    a = submit(lane, "get 2048");
    b = submit(lane, "get 0");
    c = submit(neighbor, "get 64");
    settle();
    test_env_pass(&te, 100);
    settle();
    ck_assert_int_eq(a->calls + b->calls, 0);
    ck_assert_uint_eq(n_runs, 3);
    check_done(c, "");
    hf_claim_release(&held);
    test_env_pass(&te, 1);
    held = (struct hf_claim){.pool = reply_pool};
    ck_assert(!hf_claim_take(&held, 2 * MIB)); /* the memory is kept for the read */
    settle();
    ck_assert_uint_lt(a->order, b->order);
    check_done(a, "");
    check_done(b, "");
    hf_lane_close(neighbor, release);
    end();
}
END_TEST

START_TEST(test_a_read_that_cannot_get_memory_fails)
{
    struct hf_claim held;
    struct request *a;

    begin_pool();
    a = submit(lane, "get 8192");
    settle();
    check_prefix(a, "ERR the reply needs more memory than the 8388608 bytes");
    held = hold(0, false, LIMIT);
    a = submit(lane, "get 2048");
    settle();
    test_env_pass(&te, 9990);
    settle();
    ck_assert_int_eq(a->calls, 0);
    test_env_pass(&te, 20);
    settle();
    check_prefix(a, "OVERLOADED ");
    hf_claim_release(&held);
    end();
}
END_TEST

START_TEST(test_a_wait_for_memory_ends_with_the_lane_or_the_node)
{
    struct hf_lane *leaving;
    struct hf_claim held;
    struct request *a;

    begin_pool();
    leaving = hf_lane_open(d);
    held = hold(0, false, LIMIT);
    (void)submit(leaving, "get 2048");
    a = submit(lane, "get 2048");
    settle();
    hf_lane_close(leaving, release);
    test_env_pass(&te, 1);
    settle();
    ck_assert_uint_eq(n_released, 1);
    hf_dispatcher_stop(d);
    settle();
    check_prefix(a, "NOLEADER ");
    hf_claim_release(&held);
    end();
}
END_TEST

static void on_call(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    ck_assert_int_eq(fate, HF_PROXY_ANSWERED);
    *(size_t *)call->data = reply.len;
}

START_TEST(test_r837_a_reply_counts_until_it_has_left_for_another_node)
{
    struct hf_slice words[] = {hf_slice_str("get"), hf_slice_str("3072")};
    struct hf_proxy_call calls[2];
    size_t lengths[2] = {0};

    begin_pool();
    from2.is_busy = true;
    for (unsigned i = 0; i < 2; i++) {
        calls[i] = (struct hf_proxy_call){.data = &lengths[i], .cb = on_call};
        ck_assert_int_eq(hf_proxy_send(other, &by2, i + 1, 1, &(struct hf_args){words, 2}, &calls[i]), 0);
        carry();
        settle();
    }
    test_env_pass(&te, 100);
    settle();
    ck_assert(!is_granted(0, false, 2 * MIB));
    ck_assert_uint_eq(n_runs, 2);
    from2.is_busy = false;
    for (unsigned i = 0; i < 2; i++) {
        test_env_pass(&te, 10);
        settle();
        carry();
        ck_assert_uint_eq(lengths[i], 3 * MIB + 5);
    }
    ck_assert_uint_eq(n_runs, 3);
    ck_assert(is_granted(0, false, LIMIT));
    end();
}
END_TEST

TCase *replies_case(void)
{
    TCase *t = tcase_create("replies");

    tcase_add_test(t, test_r835_the_largest_holder_is_refused_first);
    tcase_add_test(t, test_reads_leave_room_for_the_buffers_of_connections);
    tcase_add_test(t, test_small_claims_count_once_they_are_many);
    tcase_add_test(t, test_a_reply_never_has_more_memory_than_its_claim);
    tcase_add_test(t, test_a_read_waits_for_memory_with_the_later_ones_of_its_lane);
    tcase_add_test(t, test_a_read_that_cannot_get_memory_fails);
    tcase_add_test(t, test_a_wait_for_memory_ends_with_the_lane_or_the_node);
    tcase_add_test(t, test_r837_a_reply_counts_until_it_has_left_for_another_node);
    return t;
}
