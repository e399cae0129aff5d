/* test_stream.c: tests the checkers of topics, committed offsets and work queues on each named anomaly, and against
 * exhaustive searches on small random histories. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

static const char *stream(const char *lines)
{
    return verdict_of("stream", lines);
}

static bool found(const char *lines, const char *name)
{
    return finds("stream", lines, name);
}

START_TEST(test_good_streams_pass)
{
    ck_assert_str_eq(stream(""), "");
    ck_assert_str_eq(stream("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 0 r:t:7,nil\n4 5 1 produce t 8 => 1\n"
                            "6 7 2 poll t 1 0 r:t:8,nil"),
                     "");
    /* Concurrent sends in either order; a poll that overlaps sees it or not. */
    ck_assert_str_eq(stream("0 9 1 produce t 7 => 1\n0 9 2 produce t 8 => 0\n1 9 3 poll t 0 0 r:t:8,nil"), "");
    /* Unknown: seen, not seen, seen late, and an offset that only it explains. */
    ck_assert_str_eq(stream("0 info 1 produce t 7\n2 3 2 poll t 0 0 r:t:nil\n4 5 2 poll t 0 0 r:t:7"), "");
    ck_assert_str_eq(stream("0 info 1 produce t 7\n2 3 2 produce t 8 => 1"), "");
    /* Sent again until it was answered. */
    ck_assert_str_eq(stream("0 info 1 produce t 7\n2 3 2 produce t 7 => 0\n4 5 2 poll t 0 0 r:t:7,nil"), "");
    ck_assert_str_eq(stream("0 1 1 produce t 7 => 0\n2 3 2 produce t 7 => 0"), "");
    /* A low level may lag. */
    ck_assert_str_eq(stream("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 2 r:t:nil\n4 5 3 poll t 0 1 r:t:nil"), "");
    ck_assert_str_eq(stream("0 1 1 commit g nil 5 => 1\n2 3 2 offset g => 5\n2 9 1 commit g 5 6 => 1\n"
                            "2 9 3 commit g 5 8 => 0\n10 11 1 offset g => 6"),
                     "");
    ck_assert_str_eq(stream("0 info 1 commit g nil 5\n2 3 2 offset g => nil\n4 5 2 offset g => 5"), "");
}
END_TEST

START_TEST(test_anomalies_of_streams_have_their_names)
{
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 0 r:t:nil", "lost write"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 0 r:t:nil\n4 5 2 poll t 0 0 r:t:7", "stale poll"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 produce t 8 => 0", "inconsistent offsets"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 2 r:t:8\n0 9 3 produce t 8 => 1", "inconsistent offsets"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 0 r:t:7,7", "duplicate"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 produce t 7 => 1", "duplicate"));
    ck_assert(found("0 1 1 produce t 7 => 1\n0 1 2 produce t 8 => 2\n2 3 2 produce t 9 => 0", "reordered"));
    ck_assert(found("0 fail 1 produce t 7\n2 3 2 poll t 0 0 r:t:7", "aborted read"));
    ck_assert(found("2 3 2 poll t 0 0 r:t:7", "garbage read"));
    ck_assert(found("2 3 2 poll t 0 0 r:t:7\n4 5 1 produce t 7 => 0", "read from the future"));
    ck_assert(found("0 9 1 produce t 7 => 1\n0 9 2 produce t 8 => 0\n1 9 3 poll t 0 2 r:t:nil,7", "poll skip"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 0 1 r:t:7\n4 5 2 poll t 0 1 r:t:nil", "nonmonotonic poll"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 1 poll t 0 1 r:t:nil", "nonmonotonic poll"));
    ck_assert(found("2 3 2 produce t 8 => 1", "offset from nowhere"));
    ck_assert(found("2 3 2 produce t 8 => 1\n4 info 1 produce t 7", "offset from nowhere"));
    ck_assert(found("0 1 1 produce t 7 => 4000000000", "offset from nowhere"));
    ck_assert(found("0 1 1 produce t 7 => -5", "offset from nowhere"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t -2 0 r:t:nil,nil,7", "offset from nowhere"));
    ck_assert(found("0 1 1 produce t 7 => 0\n2 3 2 poll t 9007199254740992 0 r:t:7", "offset from nowhere"));
    ck_assert(found("0 1 1 commit g nil 5 => 1\n2 3 2 commit g nil 6 => 1", "wrong committed offset"));
    ck_assert(found("0 1 1 commit g nil 5 => 1\n2 3 2 offset g => nil", "wrong committed offset"));
    ck_assert(found("0 1 1 commit g nil 5 => 1\n2 3 2 commit g 5 6 => 0", "wrong committed offset"));
    ck_assert(found("0 fail 1 commit g nil 5\n2 3 2 offset g => 5", "wrong committed offset"));
}
END_TEST

START_TEST(test_queues)
{
    const char *good = "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 2 ack q 7 51 => 1\n6 7 1 drain q => 1";

    ck_assert_str_eq(verdict_of("queue", good), "");
    /* Taken over; the old claim is worth nothing. */
    ck_assert_str_eq(verdict_of("queue", "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 3 take q 7 51 52 => 1\n"
                                         "6 7 2 ack q 7 51 => 0\n8 9 3 ack q 7 52 => 1\n10 11 1 drain q => 1"),
                     "");
    /* Unknown all the way. */
    ck_assert_str_eq(verdict_of("queue", "0 info 1 enqueue q 7\n2 info 2 take q 7 0 51\n4 5 3 take q 7 51 52 => 1\n"
                                         "6 info 3 ack q 7 52\n10 11 1 drain q => 1"),
                     "");
    ck_assert_str_eq(verdict_of("queue", "0 info 1 enqueue q 7\n10 11 1 drain q => 1"), "");
    ck_assert(finds("queue",
                    "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 2 ack q 7 51 => 1\n"
                    "4 9 3 take q 7 0 52 => 1\n10 11 3 ack q 7 52 => 1",
                    "acknowledged twice"));
    ck_assert(finds("queue",
                    "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 2 ack q 7 51 => 1\n"
                    "6 7 3 take q 7 51 52 => 1",
                    "taken after its acknowledgement"));
    ck_assert(finds("queue",
                    "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 3 take q 7 51 52 => 1\n"
                    "6 7 2 ack q 7 51 => 1",
                    "stale acknowledgement"));
    ck_assert(finds("queue", "2 3 2 take q 7 0 51 => 1", "garbage take"));
    ck_assert(finds("queue", "0 fail 1 enqueue q 7\n2 3 2 take q 7 0 51 => 1", "aborted take"));
    ck_assert(finds("queue", "0 1 1 enqueue q 7 => 0\n6 7 1 drain q => 1", "lost element"));
    ck_assert(finds("queue", "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n6 7 1 drain q => 1", "lost element"));
    ck_assert(finds("queue", "0 1 1 enqueue q 7 => 0\n2 3 2 enqueue q 8 => 0", "two elements in one place"));
    ck_assert_str_eq(verdict_of("queue", "0 info 1 enqueue q 7\n2 3 2 take q 7 0 51 => 1\n4 5 3 enqueue q 7 => 0"), "");
    ck_assert_str_eq(verdict_of("queue", "0 info 1 enqueue q 7\n2 3 1 enqueue q 7 => 0\n4 5 2 enqueue q 8 => 1"), "");
    /* Two have the first claim. */
    ck_assert(
        finds("queue", "0 1 1 enqueue q 7 => 0\n2 9 2 take q 7 0 51 => 1\n2 9 3 take q 7 0 52 => 1", "wrong claims"));
    ck_assert(
        finds("queue", "0 1 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1\n4 5 2 ack q 7 51 => 0", "wrong claims"));
    /* Never put there before it was taken. */
    ck_assert(finds("queue", "4 5 1 enqueue q 7 => 0\n2 3 2 take q 7 0 51 => 1", "wrong claims"));
}
END_TEST

/* ---- against brute force: one topic, one element ---- */

enum { OPS = 7, WINDOW = 3 };

struct state {
    int64_t log[OPS], element;
    uint32_t n;
};

/* Runs the operation; whether its answer is the one in the history. */
static bool run_op(const struct hj_history *h, const struct hj_op *op, struct state *s)
{
    const struct hj_mop *m = &h->mops[op->first_mop];
    bool is_ok = op->outcome == HJ_OK, did;

    if (op->fn == HJ_PRODUCE) {
        s->log[s->n] = op->in[0];
        return s->n++ == op->out[0] || !is_ok;
    }
    if (op->fn == HJ_POLL) {
        for (uint32_t i = 0; is_ok && i < m->n; i++)
            if (h->vals[m->first + i] != (op->in[0] + i < s->n ? s->log[op->in[0] + i] : HJ_NIL))
                return false;
        return true;
    }
    if (op->fn == HJ_ENQUEUE) {
        did = s->element == HJ_NIL;
        s->element = did ? 0 : s->element;
        return did;
    }
    did = s->element == op->in[1];
    if (did)
        s->element = op->fn == HJ_TAKE ? op->in[2] : -1;
    return !is_ok || did == (op->out[0] == 1);
}

static bool brute(const struct hj_history *h, uint32_t done, const struct state *s)
{
    bool all = true;

    for (uint32_t i = 0; i < h->n; i++)
        all &= (done >> i & 1) || h->ops[i].outcome != HJ_OK;
    if (all)
        return true;
    for (uint32_t i = 0; i < h->n; i++) {
        bool may = !(done >> i & 1) && h->ops[i].outcome != HJ_FAIL;
        struct state next = *s;

        for (uint32_t j = 0; may && j < h->n; j++)
            may = (done >> j & 1) || j == i || h->ops[j].outcome != HJ_OK || h->ops[j].end >= h->ops[i].begin;
        if (may && run_op(h, &h->ops[i], &next) && brute(h, done | 1u << i, &next))
            return true;
    }
    return false;
}

/* Invocations at random times around the step at which each takes effect; the steps in the order of their numbers, now
 * and then against it; then maybe lies. */
static void random_stream(struct hf_prng *r, struct hj_history *h)
{
    uint32_t n = 2 + (uint32_t)hf_prng_below(r, OPS - 1), key, lies = (uint32_t)hf_prng_below(r, 3);
    struct state s = {.element = HJ_NIL};
    int64_t begin = 0;

    hj_history_init(h, "stream");
    key = hj_key(h, "t");
    for (uint32_t i = 0; i < n; i++) {
        bool is_send = hf_prng_below(r, 2);
        int64_t in[3] = {is_send ? (int64_t)i : (int64_t)hf_prng_below(r, 3), HJ_LINEARIZABLE};
        uint32_t dice = (uint32_t)hf_prng_below(r, 10), op;
        enum hj_outcome outcome = is_send && dice == 0 ? HJ_INFO : is_send && dice == 1 ? HJ_FAIL : HJ_OK;
        int64_t offset = s.n, list[WINDOW], end;

        /* Each takes effect at 10 i + 10. */
        begin = 10 * i + 10 - (int64_t)hf_prng_below(r, 30);
        if (i && begin < h->ops[i - 1].begin)
            begin = h->ops[i - 1].begin;
        end = 10 * i + 10 + (int64_t)hf_prng_below(r, 30);
        if (end < begin)
            end = begin;
        op = hj_invoke(h, begin, i, 1, is_send ? HJ_PRODUCE : HJ_POLL, key, in);
        if (is_send) {
            bool happens = outcome == HJ_OK || (outcome == HJ_INFO && hf_prng_below(r, 2));

            if (lies && hf_prng_below(r, 6) == 0)
                happens = !happens;
            if (lies && offset && hf_prng_below(r, 8) == 0)
                offset--;
            if (happens)
                s.log[s.n++] = i;
            hj_complete(h, op, end, outcome, &offset, NULL);
            continue;
        }
        hj_invoke_mop(h, op, false, key, 0);
        for (uint32_t j = 0; j < WINDOW; j++) {
            uint32_t length = lies && s.n && hf_prng_below(r, 8) == 0 ? s.n - 1 : s.n;
            uint64_t at = (uint64_t)in[0] + j;

            list[j] = at < length ? s.log[at] : HJ_NIL;
        }
        hj_answer_mop(h, op, 0, list, WINDOW);
        hj_complete(h, op, end, HJ_OK, NULL, NULL);
    }
}

static void random_queue(struct hf_prng *r, struct hj_history *h)
{
    uint32_t n = 2 + (uint32_t)hf_prng_below(r, OPS - 1), key, lies = (uint32_t)hf_prng_below(r, 3);
    int64_t state = HJ_NIL, last = 0;

    hj_history_init(h, "queue");
    key = hj_key(h, "q");
    for (uint32_t i = 0; i < n; i++) {
        uint32_t dice = (uint32_t)hf_prng_below(r, 10), op;
        enum hj_fn fn = i == 0 ? HJ_ENQUEUE : hf_prng_below(r, 3) ? HJ_TAKE : HJ_ACK;
        enum hj_outcome outcome = dice == 0 ? HJ_INFO : dice == 1 ? HJ_FAIL : HJ_OK;
        int64_t in[3] = {7, hf_prng_below(r, 3) || state < 0 ? (last ? last : 0) : state, 100 + i}, out[2] = {0}, begin,
                end;
        bool happens = outcome == HJ_OK || (outcome == HJ_INFO && hf_prng_below(r, 2));

        begin = 10 * i + 10 - (int64_t)hf_prng_below(r, 30);
        if (i && begin < h->ops[i - 1].begin)
            begin = h->ops[i - 1].begin;
        end = 10 * i + 10 + (int64_t)hf_prng_below(r, 30);
        if (end < begin)
            end = begin;
        if (fn != HJ_ENQUEUE && state > HJ_NIL && hf_prng_below(r, 4))
            in[1] = state;
        if (in[1] < 0)
            in[1] = 0;
        op = hj_invoke(h, begin, i, 1, fn, key, in);
        if (fn == HJ_ENQUEUE) {
            state = happens ? 0 : state;
        } else {
            out[0] = state == in[1];
            if (out[0] && happens)
                state = fn == HJ_TAKE ? in[2] : -1;
        }
        last = fn == HJ_TAKE ? in[2] : last;
        if (lies && hf_prng_below(r, 6) == 0)
            out[0] = !out[0];
        hj_complete(h, op, end, outcome, out, NULL);
    }
}

static void compare(void (*make)(struct hf_prng *, struct hj_history *), uint64_t seed)
{
    struct hf_prng r;
    uint32_t valid = 0, rounds = 20000;

    hf_prng_seed(&r, seed);
    for (uint32_t round = 0; round < rounds; round++) {
        struct hj_history h;
        struct hj_verdict v;
        struct state s = {.element = HJ_NIL};
        bool expected;

        make(&r, &h);
        judge(&h, &v);
        expected = brute(&h, 0, &s);
        if (expected != (v.result != HJ_INVALID)) {
            struct hf_buf text = {0};

            hj_write_text(&h, &text);
            ck_abort_msg("round %u: %s says the search, %s says the checker\n%.*s%s", round, expected ? "good" : "bad",
                         v.result != HJ_INVALID ? "good" : "bad", (int)text.len, (char *)text.data,
                         v.n_anomalies ? v.anomalies[0].text : "");
        }
        valid += expected;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(valid, rounds / 5);
    ck_assert_uint_lt(valid, rounds * 9 / 10);
}

START_TEST(test_streams_agree_with_brute_force)
{
    compare(random_stream, 3);
}
END_TEST

START_TEST(test_queues_agree_with_brute_force)
{
    compare(random_queue, 4);
}
END_TEST

void add_stream_tests(Suite *s)
{
    TCase *t = tcase_create("stream");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_good_streams_pass);
    tcase_add_test(t, test_anomalies_of_streams_have_their_names);
    tcase_add_test(t, test_queues);
    tcase_add_test(t, test_streams_agree_with_brute_force);
    tcase_add_test(t, test_queues_agree_with_brute_force);
    suite_add_tcase(s, t);
}
