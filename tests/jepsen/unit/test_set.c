/* test_set.c: tests the checkers of grow-only sets (against an exhaustive search), counters (on correct and faulty
 * implementations) and unique numbers. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

START_TEST(test_sets)
{
    ck_assert_str_eq(verdict_of("set",
                                "0 1 1 insert s 5\n2 3 2 elements s r:s:5\n2 9 1 insert s 6\n4 5 2 elements s r:s:5\n"
                                "10 11 2 elements s r:s:6,5"),
                     "");
    ck_assert_str_eq(verdict_of("set", "0 info 1 insert s 5\n2 3 2 elements s r:s:\n4 5 2 elements s r:s:5"), "");
    ck_assert(finds("set", "0 1 1 insert s 5\n2 3 2 elements s r:s:", "lost element"));
    ck_assert(finds("set", "0 1 1 insert s 5\n2 3 2 elements s r:s:\n4 5 2 elements s r:s:5", "stale read"));
    ck_assert(finds("set", "0 info 1 insert s 5\n2 3 2 elements s r:s:5\n4 5 2 elements s r:s:", "lost element"));
    ck_assert(finds("set", "0 fail 1 insert s 5\n2 3 2 elements s r:s:5", "aborted read"));
    ck_assert(finds("set", "2 3 2 elements s r:s:5", "garbage read"));
    ck_assert(finds("set", "0 1 1 insert s 5\n2 3 2 elements s r:s:5,5", "duplicate element"));
    ck_assert(finds("set", "2 3 2 elements s r:s:5\n4 5 1 insert s 5", "read from the future"));
    ck_assert(finds("set", "0 1 1 insert s 5\n2 3 2 elements other r:other:5", "garbage read"));
}
END_TEST

START_TEST(test_counters)
{
    ck_assert_str_eq(verdict_of("counter", "0 1 1 incr c 3 => 3\n2 9 2 incr c 2 => 10\n2 9 1 incr c 5 => 8\n"
                                           "3 4 3 read c => 8 nil\n10 11 1 read c => 10 nil"),
                     "");
    ck_assert_str_eq(verdict_of("counter", "0 info 1 incr c 3\n2 3 1 read c => nil nil\n4 5 1 read c => 3 nil"), "");
    ck_assert(finds("counter", "0 1 1 incr c 3 => 3\n2 3 1 read c => nil nil", "lost add"));
    ck_assert(finds("counter", "0 1 1 incr c 3 => 3\n2 3 1 incr c 3 => 3", "lost add"));
    ck_assert(finds("counter", "0 1 1 incr c 3 => 3\n2 3 1 read c => 6 nil", "added twice"));
    ck_assert(finds("counter", "0 fail 1 incr c 3\n2 3 1 read c => 3 nil", "added twice"));
    ck_assert(finds("counter", "0 1 1 incr c 3 => 6", "added twice"));
    ck_assert(finds("counter", "0 9 1 incr c 1 => 1\n1 2 2 read c => 1 nil\n3 4 2 read c => 0 nil", "value went back"));
    ck_assert(finds("unique", "0 9 1 incr c 1 => 1\n0 9 2 incr c 1 => 1", "given twice"));
    ck_assert(finds("unique", "0 9 1 incr c 4 => 4\n0 9 2 incr c 3 => 6", "given twice"));
    ck_assert_str_eq(verdict_of("unique", "0 9 1 incr c 4 => 7\n0 9 2 incr c 3 => 3"), "");
    ck_assert(finds("unique", "0 9 3 incr c 1 => 1\n0 2 1 incr c 1 => 3\n3 9 2 incr c 1 => 2", "value went back"));
}
END_TEST

START_TEST(test_leases)
{
#define MS "000000"
    const char *grant = "0 1" MS " 1 grant - 100 => 9\n2" MS " 3" MS " 1 attach k 9 => 1\n";
    static const struct {
        const char *rest, *name;
    } cases[] = {
        {"4" MS " 5" MS " 1 acquire-lease l 9 => 5\n60" MS " 61" MS " 1 keep-alive - 9 => 1\n"
         "140" MS " 141" MS " 2 present k 9 => 1\n150" MS " 151" MS " 1 revoke - 9 => 1\n"
         "152" MS " 153" MS " 2 present k 9 => 0\n154" MS " 155" MS " 1 keep-alive - 9 => 0",
         ""},
        {"60" MS " 61" MS " 1 present k 9 => 0", "key gone before its lease"},
        {"110" MS " 111" MS " 1 present k 9 => 0", ""},
        {"60" MS " 61" MS " 1 keep-alive - 9 => 0", "lease ended early"},
        {"60" MS " 61" MS " 1 revoke - 9 => 1\n62" MS " 63" MS " 1 present k 9 => 1", "key outlived its lease"},
        {"160" MS " 161" MS " 1 keep-alive - 9 => 0\n162" MS " 163" MS " 1 present k 9 => 1", "key outlived its lease"},
        {"60" MS " 61" MS " 1 revoke - 9 => 1\n62" MS " 63" MS " 1 keep-alive - 9 => 1", "lease came back"},
        {"60" MS " 61" MS " 1 revoke - 9 => 1\n62" MS " 63" MS " 1 acquire-lease l 9 => 5",
         "lock by a lease that is gone"},
        {"4" MS " 5" MS " 1 acquire-lease l 9 => 5\n60" MS " 61" MS " 2 acquire l 100 => 6", "two holders"},
        {"4" MS " 5" MS " 1 acquire-lease l 9 => 5\n60" MS " info 1 revoke - 9\n62" MS " 63" MS " 2 acquire l 100 => 6",
         ""},
        {"4" MS " 5" MS " 1 acquire-lease l 9 => 5\n90" MS " 91" MS " 1 keep-alive - 9 => 1\n"
         "150" MS " 151" MS " 2 acquire l 100 => 6",
         "two holders"},
        {"4" MS " 5" MS " 1 acquire-lease l 9 => 5\n50" MS " 51" MS " 1 release l 5 => 0", "lost early"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *lines = hf_asprintf("%s%s", grant, cases[i].rest);

        if (*cases[i].name)
            ck_assert_msg(finds("lock", lines, cases[i].name), "case %zu: %s", i, cases[i].name);
        else
            ck_assert_msg(*verdict_of("lock", lines) == 0, "case %zu: %s", i, verdict_of("lock", lines));
        hf_free(lines);
    }
#undef MS
}
END_TEST

/* ---- against brute force ---- */

enum { OPS = 7 };

/* One element: is there an order in which each read tells whether it is there? */
static bool brute(const struct hj_history *h, uint32_t done, bool is_there, int64_t sum)
{
    bool all = true, is_set = strcmp(h->workload, "set") == 0;

    for (uint32_t i = 0; i < h->n; i++)
        all &= (done >> i & 1) || h->ops[i].outcome != HJ_OK;
    if (all)
        return true;
    for (uint32_t i = 0; i < h->n; i++) {
        const struct hj_op *op = &h->ops[i];
        bool may = !(done >> i & 1) && op->outcome != HJ_FAIL, fits = true;
        int64_t next = sum + (op->fn == HJ_INCR ? op->in[0] : 0);

        for (uint32_t j = 0; may && j < h->n; j++)
            may = (done >> j & 1) || j == i || h->ops[j].outcome != HJ_OK || h->ops[j].end >= op->begin;
        if (op->fn == HJ_ELEMENTS)
            fits = (h->mops[op->first_mop].n != 0) == is_there;
        else if (!is_set && op->outcome == HJ_OK)
            fits = op->out[0] == next;
        if (may && fits && brute(h, done | 1u << i, is_there || op->fn == HJ_INSERT, next))
            return true;
    }
    return false;
}

static void random_history(struct hf_prng *r, bool is_set, struct hj_history *h)
{
    uint32_t n = 2 + (uint32_t)hf_prng_below(r, OPS - 1), key, insert_at = (uint32_t)hf_prng_below(r, n);
    bool lies = hf_prng_below(r, 2), is_there = false;
    int64_t sum = 0, five = 5;

    hj_history_init(h, is_set ? "set" : "counter");
    key = hj_key(h, "x");
    for (uint32_t i = 0; i < n; i++) {
        bool is_write = is_set ? i == insert_at : hf_prng_below(r, 2);
        uint32_t dice = (uint32_t)hf_prng_below(r, 10), op;
        enum hj_outcome outcome = is_write && dice < 2 ? HJ_INFO : is_write && dice == 2 ? HJ_FAIL : HJ_OK;
        bool happens = outcome == HJ_OK || (outcome == HJ_INFO && hf_prng_below(r, 2));
        int64_t begin = 10 * i + 10 - (int64_t)hf_prng_below(r, 30), end = 10 * i + 10 + (int64_t)hf_prng_below(r, 30);
        int64_t in[3] = {is_set ? 5 : 1 + (int64_t)hf_prng_below(r, 3)}, out[2] = {0, HJ_NIL};

        if (i && begin < h->ops[i - 1].begin)
            begin = h->ops[i - 1].begin;
        if (end < begin)
            end = begin;
        if (lies && hf_prng_below(r, 5) == 0)
            happens = !happens;
        op = hj_invoke(h, begin, i, 1,
                       is_set     ? (is_write ? HJ_INSERT : HJ_ELEMENTS)
                       : is_write ? HJ_INCR
                                  : HJ_READ,
                       key, in);
        if (is_write && happens) {
            is_there = true;
            sum += in[0];
        }
        out[0] = sum;
        if (is_set && !is_write) {
            hj_invoke_mop(h, op, false, key, 0);
            hj_answer_mop(h, op, 0, &five, is_there && !(lies && hf_prng_below(r, 2)));
        }
        hj_complete(h, op, end, outcome, out, NULL);
    }
}

START_TEST(test_random_sets_and_counters)
{
    struct hf_prng r;
    uint32_t rounds = 20000, good[2] = {0}, noticed = 0;

    hf_prng_seed(&r, 12);
    for (uint32_t round = 0; round < rounds; round++) {
        struct hj_history h;
        struct hj_verdict v;
        bool is_set = round % 2, expected;

        random_history(&r, is_set, &h);
        judge(&h, &v);
        expected = brute(&h, 0, false, 0);
        /* What is said of counters is right, and not all that could be said. */
        if (is_set ? expected != (v.result != HJ_INVALID) : expected && v.result == HJ_INVALID) {
            struct hf_buf text = {0};

            hj_write_text(&h, &text);
            ck_abort_msg("round %u: %s says the search\n%.*s%s", round, expected ? "good" : "bad", (int)text.len,
                         (char *)text.data, v.n_anomalies ? v.anomalies[0].text : "");
        }
        good[is_set] += expected;
        noticed += !is_set && !expected && v.result == HJ_INVALID;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_gt(good[i], rounds / 10);
        ck_assert_uint_lt(good[i], rounds * 19 / 40);
    }
    ck_assert_uint_gt(noticed, (rounds / 2 - good[0]) * 8 / 10);
}
END_TEST

void add_set_tests(Suite *s)
{
    TCase *t = tcase_create("set");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_sets);
    tcase_add_test(t, test_counters);
    tcase_add_test(t, test_leases);
    tcase_add_test(t, test_random_sets_and_counters);
    suite_add_tcase(s, t);
}
