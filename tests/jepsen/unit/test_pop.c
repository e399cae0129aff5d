/* test_pop.c: tests the checker of lists and sorted sets on each named anomaly, and against an exhaustive search on
 * small random histories. */
#include "jepsen/unit/unit.h"

#include <string.h>

START_TEST(test_good_lists_pass)
{
    ck_assert_str_eq(verdict_of("list", ""), "");
    ck_assert_str_eq(verdict_of("list", "0 1 1 push f 7 nil\n2 3 1 push f 8 nil\n4 5 2 pop f => 7 nil\n"
                                        "6 7 2 elements f r:f:8\n8 9 2 pop f => 8 nil\n10 11 2 pop f => nil nil"),
                     "");
    /* Pushed together, popped in either order. */
    ck_assert_str_eq(
        verdict_of("list", "0 9 1 push f 7 nil\n1 9 2 push f 8 nil\n10 11 2 pop f => 8 nil\n12 13 2 pop f => 7 nil"),
        "");
    /* Popped together, answered in the other order. */
    ck_assert_str_eq(
        verdict_of("list", "0 1 1 push f 7 nil\n2 3 2 push f 8 nil\n4 9 2 pop f => 8 nil\n5 12 3 pop f => 7 nil"), "");
    /* Somebody was not told what was popped, or whether the push happened. */
    ck_assert_str_eq(verdict_of("list", "0 1 1 push f 7 nil\n2 info 2 pop f\n4 5 1 pop f => nil nil"), "");
    ck_assert_str_eq(verdict_of("list", "0 1 1 push f 7 nil\n2 info 2 pop f\n4 5 1 pop f => 7 nil"), "");
    ck_assert_str_eq(verdict_of("list", "0 info 1 push f 7 nil\n4 5 1 pop f => nil nil\n6 7 1 pop f => 7 nil"), "");
}
END_TEST

/* What a pop that waits took for a client that is gone comes back; what nobody took does not vanish. */
START_TEST(test_elements_may_come_back_to_who_waits)
{
    static const char returned[] = "0 1 1 push w 7 nil\n2 info 2 pop w\n3 4 1 pop w => nil nil\n5 6 1 pop w => 7 nil";
    static const char both[] = "0 1 1 push w 7 nil\n2 3 1 push w 8 nil\n4 info 2 pop w\n4 info 3 pop w\n"
                               "8 9 1 elements w r:w:8,7";

    ck_assert_str_eq(verdict_of("wait", returned), "");
    ck_assert_str_eq(verdict_of("wait", both), "");
    ck_assert(finds("list", returned, "found empty"));
    ck_assert(finds("list", both, "reordered"));
    ck_assert(finds("wait",
                    "0 1 1 push w 7 nil\n2 3 1 push w 8 nil\n4 info 2 pop w\n5 6 1 push w 9 nil\n"
                    "8 9 1 elements w r:w:9,8,7",
                    "reordered"));
    ck_assert(finds("wait", "0 1 1 push w 7 nil\n3 4 1 pop w => nil nil\n5 6 1 pop w => 7 nil", "found empty"));
    ck_assert(finds("wait", "0 1 1 push w 7 nil\n2 info 2 pop w\n3 4 1 pop w => 7 nil\n5 6 1 pop w => 7 nil",
                    "popped twice"));
    ck_assert(
        finds("wait", "0 1 1 push w 7 nil\n1 2 1 push w 8 nil\n2 info 2 pop w\n8 9 1 elements w r:w:", "lost element"));
}
END_TEST

START_TEST(test_anomalies_of_lists_have_their_names)
{
    static const struct {
        const char *name, *lines;
    } all[] = {
        {"lost element", "0 1 1 push f 7 nil\n2 3 1 elements f r:f:"},
        {"lost element", "0 1 1 push f 7 nil\n2 3 1 push f 8 nil\n4 5 2 pop f => 8 nil"},
        {"lost element", "0 1 1 push f 7 nil\n2 3 1 pop f => nil nil\n4 info 2 pop f"},
        /* One pop without an answer, and two that are gone. */
        {"lost element", "0 1 1 push f 7 nil\n2 3 1 push f 8 nil\n4 info 2 pop f\n6 7 3 pop f => nil nil"},
        {"popped twice", "0 1 1 push f 7 nil\n2 3 1 pop f => 7 nil\n4 5 2 pop f => 7 nil"},
        {"came back", "0 1 1 push f 7 nil\n2 3 1 pop f => 7 nil\n4 5 2 elements f r:f:7"},
        {"out of order", "0 1 1 push f 7 nil\n2 3 1 push f 8 nil\n4 5 2 pop f => 8 nil\n6 7 2 pop f => 7 nil"},
        {"found empty", "0 1 1 push f 7 nil\n2 3 2 pop f => nil nil\n4 5 2 pop f => 7 nil"},
        {"stale read", "0 1 1 push f 7 nil\n2 3 2 elements f r:f:\n4 5 2 pop f => 7 nil"},
        {"reordered", "0 1 1 push f 7 nil\n2 3 1 push f 8 nil\n4 5 2 elements f r:f:8,7"},
        {"duplicate element", "0 1 1 push f 7 nil\n4 5 2 elements f r:f:7,7"},
        {"garbage", "4 5 2 pop f => 7 nil"},
        {"aborted push", "0 fail 1 push f 7 nil\n4 5 2 pop f => 7 nil"},
        {"from the future", "0 1 2 pop f => 7 nil\n4 5 1 push f 7 nil"},
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_msg(finds("list", all[i].lines, all[i].name), "%zu: not found: %s", i, all[i].name);
}
END_TEST

START_TEST(test_sorted_sets)
{
    static const char two[] = "0 1 1 push z 7 50\n2 3 1 push z 8 20\n";
    static const struct {
        const char *name, *lines;
    } all[] = {
        {"", "4 5 2 pop z => 8 20\n6 7 2 pop z => 7 50\n8 9 2 pop z => nil nil"},
        {"", "4 5 2 raise z 8 40 => 60\n6 7 2 elements z r:z:7,8\n8 9 2 pop z => 7 50\n10 11 2 pop z => 8 60"},
        /* Whether its score was raised nobody knows. */
        {"", "4 info 2 raise z 8 40\n6 7 3 pop z => 7 50\n8 9 3 pop z => 8 60"},
        {"", "4 info 2 raise z 8 40\n6 7 3 pop z => 8 20\n8 9 3 pop z => 7 50\n10 11 3 raise z 8 1 => nil"},
        {"out of order", "4 5 2 pop z => 7 50\n6 7 2 pop z => 8 20"},
        {"reordered", "4 5 2 elements z r:z:7,8"},
        {"lost element", "4 5 2 pop z => 7 50"},
        {"lost raise", "4 5 2 raise z 8 10 => 30\n6 7 2 pop z => 8 20"},
        {"raised twice", "4 5 2 raise z 8 10 => 30\n6 7 2 pop z => 8 40"},
        {"came back", "4 5 2 pop z => 8 20\n6 7 2 raise z 8 10 => 30"},
        {"stale read", "4 5 2 raise z 8 10 => nil\n6 7 2 pop z => 8 20"},
    };

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        struct hf_buf lines = {0};
        const char *name;

        hf_buf_printf(&lines, "%s%s", two, all[i].lines);
        hf_buf_put_u8(&lines, 0);
        name = verdict_of("zset", (char *)lines.data);
        ck_assert_msg(all[i].name[0] ? finds("zset", (char *)lines.data, all[i].name) : name[0] == 0,
                      "%zu: %s instead of %s", i, name, all[i].name);
        hf_buf_free(&lines);
    }
}
END_TEST

/* ---- against brute force: one queue ---- */

enum { OPS = 7, ROUNDS = 20000 };

/* What it holds, the first element first. */
struct state {
    int64_t values[OPS], scores[OPS];
    uint32_t n;
};

static void push(struct state *s, int64_t value, int64_t score)
{
    uint32_t at = s->n;

    while (score != HJ_NIL && at > 0 && s->scores[at - 1] > score)
        at--;
    memmove(&s->values[at + 1], &s->values[at], (s->n - at) * sizeof s->values[0]);
    memmove(&s->scores[at + 1], &s->scores[at], (s->n++ - at) * sizeof s->scores[0]);
    s->values[at] = value;
    s->scores[at] = score;
}

static void pop(struct state *s, int64_t out[2])
{
    out[0] = s->n ? s->values[0] : HJ_NIL;
    out[1] = s->n ? s->scores[0] : HJ_NIL;
    if (s->n == 0)
        return;
    s->n--;
    memmove(s->values, s->values + 1, s->n * sizeof s->values[0]);
    memmove(s->scores, s->scores + 1, s->n * sizeof s->scores[0]);
}

/* Runs the operation; whether its answer is the one in the history. */
static bool run_op(const struct hj_history *h, const struct hj_op *op, struct state *s)
{
    const struct hj_mop *m = &h->mops[op->first_mop];
    int64_t out[2];

    if (op->fn == HJ_PUSH) {
        push(s, op->in[0], op->in[1]);
        return true;
    }
    if (op->fn == HJ_POP) {
        pop(s, out);
        return op->outcome != HJ_OK || (out[0] == op->out[0] && out[1] == op->out[1]);
    }
    return m->n == s->n && (s->n == 0 || memcmp(h->vals + m->first, s->values, s->n * sizeof s->values[0]) == 0);
}

static bool is_possible(const struct hj_history *h, uint32_t done, const struct state *s)
{
    bool all = true;

    for (uint32_t i = 0; i < h->n; i++)
        all &= (done >> i & 1) || h->ops[i].outcome != HJ_OK;
    for (uint32_t i = 0; i < h->n && !all; i++) {
        bool may = !(done >> i & 1) && h->ops[i].outcome != HJ_FAIL;
        struct state next = *s;

        for (uint32_t j = 0; may && j < h->n; j++)
            may = (done >> j & 1) || j == i || h->ops[j].outcome != HJ_OK || h->ops[j].end >= h->ops[i].begin;
        if (may && run_op(h, &h->ops[i], &next) && is_possible(h, done | 1u << i, &next))
            return true;
    }
    return all;
}

/* Operations that take effect one after the other, each within its time; then maybe lies. */
static void make(struct hf_prng *r, struct hj_history *h, bool has_scores)
{
    uint32_t n = 2 + (uint32_t)hf_prng_below(r, OPS - 1), key, lies = (uint32_t)hf_prng_below(r, 3);
    struct state s = {.n = 0};

    hj_history_init(h, has_scores ? "zset" : "list");
    key = hj_key(h, "f");
    for (uint32_t i = 0; i < n; i++) {
        uint32_t dice = (uint32_t)hf_prng_below(r, 10), op;
        enum hj_fn fn = hf_prng_below(r, 2) ? HJ_PUSH : hf_prng_below(r, 4) ? HJ_POP : HJ_ELEMENTS;
        enum hj_outcome outcome = fn == HJ_ELEMENTS || dice > 1 ? HJ_OK : dice ? HJ_INFO : HJ_FAIL;
        bool happens = outcome == HJ_OK || (outcome == HJ_INFO && hf_prng_below(r, 2));
        /* No two scores are the same. */
        int64_t in[3] = {i, has_scores ? (int64_t)hf_prng_below(r, 5) * OPS + i : HJ_NIL, 0}, out[2] = {HJ_NIL, HJ_NIL};
        int64_t begin = 10 * i + 10 - (int64_t)hf_prng_below(r, 15), end = 10 * i + 10 + (int64_t)hf_prng_below(r, 15);

        if (i && begin < h->ops[i - 1].begin)
            begin = h->ops[i - 1].begin;
        op = hj_invoke(h, begin, i, 1, fn, key, in);
        if (lies && hf_prng_below(r, 6) == 0)
            happens = !happens;
        if (fn == HJ_ELEMENTS) {
            hj_invoke_mop(h, op, false, key, 0);
            hj_answer_mop(h, op, 0, s.values, s.n - (s.n && lies && hf_prng_below(r, 4) == 0));
        } else if (happens && fn == HJ_PUSH) {
            push(&s, in[0], in[1]);
        } else if (happens) {
            struct state second = s;

            pop(&s, out);
            /* The wrong one, or one that stays. */
            if (lies && s.n && hf_prng_below(r, 2)) {
                pop(&s, out);
                s = second;
            }
        }
        hj_complete(h, op, end < begin ? begin : end, outcome, out, NULL);
    }
}

/* What is possible is never called wrong, and most of the rest is. */
static void compare(bool has_scores)
{
    uint32_t valid = 0, missed = 0;
    struct hf_prng r;

    hf_prng_seed(&r, 5);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        struct state s = {.n = 0};
        struct hj_history h;
        struct hj_verdict v;
        bool expected;

        make(&r, &h, has_scores);
        judge(&h, &v);
        expected = is_possible(&h, 0, &s);
        if (expected && v.result == HJ_INVALID) {
            struct hf_buf text = {0};

            hj_write_text(&h, &text);
            ck_abort_msg("round %u is possible\n%.*s%s: %s", round, (int)text.len, (char *)text.data,
                         v.anomalies[0].name, v.anomalies[0].text);
        }
        valid += expected;
        missed += !expected && v.result != HJ_INVALID;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(valid, ROUNDS / 5);
    ck_assert_uint_lt(valid, ROUNDS * 9 / 10);
    ck_assert_msg(missed < (ROUNDS - valid) / 20, "%u of %u were missed", missed, ROUNDS - valid);
}

START_TEST(test_lists_agree_with_brute_force)
{
    compare(false);
}
END_TEST

START_TEST(test_sorted_sets_agree_with_brute_force)
{
    compare(true);
}
END_TEST

void add_pop_tests(Suite *s)
{
    TCase *t = tcase_create("pop");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_good_lists_pass);
    tcase_add_test(t, test_elements_may_come_back_to_who_waits);
    tcase_add_test(t, test_anomalies_of_lists_have_their_names);
    tcase_add_test(t, test_sorted_sets);
    tcase_add_test(t, test_lists_agree_with_brute_force);
    tcase_add_test(t, test_sorted_sets_agree_with_brute_force);
    suite_add_tcase(s, t);
}
