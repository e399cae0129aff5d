/* test_append.c: tests the list-append checker on each named anomaly, and against an exhaustive search on small random
 * histories. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

static const char *verdict(const char *lines)
{
    return verdict_of("append", lines);
}

static bool found(const char *lines, const char *name)
{
    return finds("append", lines, name);
}

START_TEST(test_good_histories_pass)
{
    ck_assert_str_eq(verdict(""), "");
    ck_assert_str_eq(verdict("0 1 1 txn - a:x:1 r:x:1\n2 3 2 txn - r:x:1 a:x:2 r:x:1,2"), "");
    ck_assert_str_eq(verdict("0 9 1 txn - a:x:1 a:y:1\n1 8 2 txn - r:x: r:y:"), "");
    /* Two appends of one transaction, seen together. */
    ck_assert_str_eq(verdict("0 1 1 txn - a:x:1 a:x:2\n2 3 2 txn - r:x:1,2"), "");
    /* Unknown and seen, unknown and not. */
    ck_assert_str_eq(verdict("0 info 1 txn - a:x:1\n2 3 2 txn - r:x:\n4 5 2 txn - r:x:1"), "");
    ck_assert_str_eq(verdict("0 info 1 txn - a:x:1\n2 3 2 txn - a:x:2 r:x:2"), "");
}
END_TEST

START_TEST(test_what_one_transaction_shows)
{
    ck_assert(found("0 1 1 txn - a:x:1 r:x:", "internal"));
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - r:x:1 r:x:", "internal"));
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - r:x:1 a:x:2 r:x:2", "internal"));
    ck_assert(found("0 1 1 txn - r:x:7", "garbage read"));
    ck_assert(found("0 fail 1 txn - a:x:1\n2 3 2 txn - r:x:1", "G1a"));
    ck_assert(found("0 1 1 txn - a:x:1 a:x:2\n0 9 2 txn - r:x:1", "G1b"));
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - r:x:1,1", "duplicate elements"));
    ck_assert(
        found("0 9 1 txn - a:x:1\n0 9 2 txn - a:x:2\n0 9 3 txn - r:x:1,2\n0 9 4 txn - r:x:2", "incompatible order"));
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - a:x:1", "duplicate append"));
}
END_TEST

START_TEST(test_cycles_have_their_names)
{
    /* Dirty write: the two keys have the two writers in two orders. */
    ck_assert(found("0 9 1 txn - a:x:1 a:y:1\n0 9 2 txn - a:x:2 a:y:2\n10 11 3 txn - r:x:1,2 r:y:2,1", "G0"));
    /* Circular information flow. */
    ck_assert(found("0 9 1 txn - a:x:1 r:y:1\n0 9 2 txn - a:y:1 r:x:1", "G1c"));
    /* Read skew: saw one half of a transaction. */
    ck_assert(found("0 9 1 txn - a:x:1 a:y:1\n0 9 2 txn - r:x:1 r:y:", "G-single"));
    /* Lost update: both read nothing and appended. */
    ck_assert(found("0 9 1 txn - r:x: a:x:1\n0 9 2 txn - r:x: a:x:2\n10 11 3 txn - r:x:1,2", "G-single"));
    /* Write skew. */
    ck_assert(found("0 9 1 txn - r:x: a:y:1\n0 9 2 txn - r:y: a:x:1", "G2-item"));
    ck_assert_str_eq(verdict("0 9 1 txn - r:x: a:y:1\n0 9 2 txn - r:y: a:x:1\n10 11 3 txn - r:x:1 r:y:1"), "G2-item");
    /* Long fork: two readers see two writers in two orders. */
    ck_assert(found("0 9 1 txn - a:x:1\n0 9 2 txn - a:y:1\n0 9 3 txn - r:x:1 r:y:\n0 9 4 txn - r:x: r:y:1", "G2-item"));
    /* Three write skews in a ring. */
    ck_assert(found("0 9 1 txn - r:x: a:y:1\n0 9 2 txn - r:y: a:z:1\n0 9 3 txn - r:z: a:x:1", "G2-item"));
}
END_TEST

START_TEST(test_cycles_through_time)
{
    /* A stale read, serializable but late. */
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - r:x:\n8 9 3 txn - r:x:1", "G-single-realtime"));
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 1 txn - r:x:\n8 9 3 txn - r:x:1", "G-single-process"));
    ck_assert_str_eq(verdict("0 2 1 txn - a:x:1\n2 3 2 txn - r:x:\n8 9 3 txn - r:x:1"), "");
    /* Appended in an order against time. */
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - a:x:2\n4 5 3 txn - r:x:2,1", "G0-realtime"));
    /* Acknowledged and gone. */
    ck_assert(found("0 1 1 txn - a:x:1\n2 3 2 txn - r:x:", "G-single-realtime"));
    ck_assert(found("0 1 1 txn - a:x:1\n0 1 2 txn - a:x:2\n2 3 2 txn - r:x:2", "G-single-realtime"));
    /* Nobody heard of the end of a transaction, and half of it is there. */
    ck_assert(found("0 info 1 txn - a:x:1 a:y:1\n2 9 2 txn - r:x:1 r:y:", "G-single"));
    ck_assert(found("0 info 1 txn - a:x:1 a:y:1\n2 3 2 txn - r:x:1\n4 5 3 txn - r:y:", "G-single-realtime"));
    /* Reads that go back. */
    ck_assert(found("0 9 1 txn - a:x:1\n1 2 2 txn - r:x:1\n3 4 2 txn - r:x:", "G-single-process"));
    /* What is unknown may happen late, also after what its client did next. */
    ck_assert_str_eq(verdict("0 info 1 txn - a:x:1\n2 3 1 txn - r:x:\n4 5 1 txn - a:x:2\n6 7 2 txn - r:x:2,1"), "");
    /* But not before it began. */
    ck_assert(found("0 1 1 txn - a:x:1\n4 info 2 txn - a:x:2\n2 3 3 txn - r:x:1,2", "G1c-realtime"));
}
END_TEST

START_TEST(test_a_cycle_is_told_with_its_transactions)
{
    struct hj_history h;
    struct hj_verdict v;

    given(&h, "append", "0 9 1 txn - r:x: a:y:1\n0 9 2 txn - r:y: a:x:1\n0 9 3 txn - a:z:1\n20 21 3 txn - r:z:1");
    judge(&h, &v);
    ck_assert_uint_eq(v.n_anomalies, 1);
    ck_assert_uint_eq(v.anomalies[0].n_ops, 2);
    ck_assert_ptr_nonnull(strstr(v.anomalies[0].text, "-rw"));
    ck_assert_uint_eq(v.anomalies[0].n_links, 2);
    for (unsigned i = 0; i < 2; i++) {
        const struct hj_link *l = &v.anomalies[0].links[i];

        ck_assert_uint_eq(l->to, 1 - l->from);
        ck_assert_str_eq(l->label, l->from == 0 ? "did not see (x)" : "did not see (y)");
    }
    hj_verdict_free(&v);
    hj_history_free(&h);
}
END_TEST

/* ---- against brute force ---- */

enum { KEYS = 2, TXNS = 6, MOPS = 3, LIST = 24 };

struct state {
    int64_t list[KEYS][LIST];
    uint32_t n[KEYS];
};

/* Runs the transaction; whether its reads are as in the history. Unknown ones have no answers. */
static bool run_txn(const struct hj_history *h, uint32_t t, struct state *s, const uint32_t *keys)
{
    const struct hj_op *op = &h->ops[t];

    for (uint32_t i = 0; i < op->n_mops; i++) {
        const struct hj_mop *m = &h->mops[op->first_mop + i];
        uint32_t k = m->key == keys[0] ? 0 : 1;

        if (m->is_append) {
            s->list[k][s->n[k]++] = m->value;
        } else if (m->is_known) {
            if (m->n != s->n[k])
                return false;
            for (uint32_t j = 0; j < m->n; j++)
                if (h->vals[m->first + j] != s->list[k][j])
                    return false;
        }
    }
    return true;
}

static bool brute(const struct hj_history *h, uint32_t done, const struct state *s, const uint32_t *keys)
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
        if (may && run_txn(h, i, &next, keys) && brute(h, done | 1u << i, &next, keys))
            return true;
    }
    return false;
}

/* A run of a real machine in a random order, with times around it; then maybe a lie or two. The last transaction reads
 * all, so that every version is known. */
static void random_history(struct hf_prng *r, struct hj_history *h, uint32_t *keys)
{
    uint32_t n = 2 + (uint32_t)hf_prng_below(r, TXNS - 1), ops[TXNS + 1];
    int64_t begins[TXNS + 1], ends[TXNS + 1], in[3] = {0};
    struct state s = {0};
    uint32_t lies = (uint32_t)hf_prng_below(r, 3);
    bool not_applied[TXNS + 1] = {false};
    uint32_t order[TXNS + 1];

    hj_history_init(h, "append");
    keys[0] = hj_key(h, "x");
    keys[1] = hj_key(h, "y");
    for (uint32_t i = 0; i < n; i++) {
        int64_t spread = 1 + (int64_t)hf_prng_below(r, 40);

        begins[i] = (int64_t)i * 10 + 100 - (int64_t)hf_prng_below(r, (uint64_t)spread);
        ends[i] = (int64_t)i * 10 + 101 + (int64_t)hf_prng_below(r, (uint64_t)spread);
        order[i] = i;
    }
    begins[n] = 1000;
    ends[n] = 1001;
    order[n] = n;
    /* Invocations stand in the order of their beginnings. */
    for (uint32_t i = 1; i < n; i++)
        for (uint32_t j = i; j && begins[order[j]] < begins[order[j - 1]]; j--) {
            uint32_t t = order[j];

            order[j] = order[j - 1];
            order[j - 1] = t;
        }
    for (uint32_t o = 0; o <= n; o++) {
        uint32_t i = order[o];

        ops[i] = hj_invoke(h, begins[i], i, 1, HJ_TXN, HJ_NOKEY, in);
        for (uint32_t j = 0; j < (i == n ? KEYS : 1 + hf_prng_below(r, MOPS)); j++)
            hj_invoke_mop(h, ops[i], i != n && hf_prng_below(r, 2), keys[i == n ? j : hf_prng_below(r, KEYS)],
                          (int64_t)(i * 10 + j));
    }
    /* Sometimes two neighbours take effect the other way round, against what their times say. */
    if (hf_prng_below(r, 3) == 0) {
        uint32_t a = (uint32_t)hf_prng_below(r, n), b = (uint32_t)hf_prng_below(r, n), t = ops[a];

        ops[a] = ops[b];
        ops[b] = t;
    }
    for (uint32_t i = 0; i <= n; i++) {
        const struct hj_op *op = &h->ops[ops[i]];
        struct state before = s;
        uint32_t dice = (uint32_t)hf_prng_below(r, 10);
        bool is_last = i == n, is_info = !is_last && dice == 0, is_fail = !is_last && dice == 1;

        not_applied[i] = (is_fail || (is_info && hf_prng_below(r, 2))) && !(lies && hf_prng_below(r, 8) == 0);
        for (uint32_t j = 0; j < op->n_mops; j++) {
            struct hj_mop *m = &h->mops[op->first_mop + j];
            uint32_t k = m->key == keys[0] ? 0 : 1;

            if (m->is_append) {
                s.list[k][s.n[k]++] = m->value;
            } else if (!is_info && !is_fail) {
                uint32_t len = s.n[k];

                /* A lie: what is there a little earlier. */
                if (!is_last && lies && len && hf_prng_below(r, 4) == 0)
                    len--;
                hj_answer_mop(h, ops[i], j, s.list[k], len);
            }
        }
        /* A lie: only what it did to one key is there. */
        if (not_applied[i])
            s = before;
        else if (is_info && lies && hf_prng_below(r, 2)) {
            memcpy(s.list[0], before.list[0], sizeof s.list[0]);
            s.n[0] = before.n[0];
        }
        hj_complete(h, ops[i], ends[h->ops[ops[i]].process], is_info ? HJ_INFO : is_fail ? HJ_FAIL : HJ_OK, NULL, NULL);
    }
}

START_TEST(test_agrees_with_brute_force)
{
    struct hf_prng r;
    uint32_t valid = 0, rounds = 20000;

    hf_prng_seed(&r, 5);
    for (uint32_t round = 0; round < rounds; round++) {
        struct hj_history h;
        struct hj_verdict v = {0};
        struct state s = {0};
        uint32_t keys[KEYS];
        bool expected;

        random_history(&r, &h, keys);
        hj_check_append(&h, &v);
        expected = brute(&h, 0, &s, keys);
        if (expected != (v.result == HJ_VALID)) {
            struct hf_buf text = {0};

            hj_write_text(&h, &text);
            ck_abort_msg("round %u: %s says the search, %s says the checker\n%.*s%s", round, expected ? "good" : "bad",
                         v.result == HJ_VALID ? "good" : "bad", (int)text.len, (char *)text.data,
                         v.n_anomalies ? v.anomalies[0].text : "");
        }
        valid += expected;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(valid, rounds / 5);
    ck_assert_uint_lt(valid, rounds * 4 / 5);
}
END_TEST

START_TEST(test_many_transactions)
{
    struct hj_history h;
    struct hj_verdict v = {0};
    struct hf_prng r;
    struct timespec t0, t1;
    enum { N = 200000, PER_KEY = 16 };
    int64_t lists[2][PER_KEY * 4];
    uint32_t lengths[2] = {0}, keys[2] = {0};
    double took;

    hj_history_init(&h, "append");
    hf_prng_seed(&r, 9);
    for (uint32_t i = 0; i < N; i++) {
        int64_t in[3] = {0};
        uint32_t op;

        for (uint32_t k = 0; k < 2; k++)
            if (i == 0 || lengths[k] >= PER_KEY) {
                char name[24];

                snprintf(name, sizeof name, "%u.%u", k, i);
                keys[k] = hj_key(&h, name);
                lengths[k] = 0;
            }
        op = hj_invoke(&h, (int64_t)i * 100, i % 50, 1, HJ_TXN, HJ_NOKEY, in);
        for (uint32_t j = 0; j < 3; j++)
            hj_invoke_mop(&h, op, j == 1, keys[j % 2], i);
        hj_answer_mop(&h, op, 0, lists[0], lengths[0]);
        lists[1][lengths[1]++] = i;
        hj_answer_mop(&h, op, 2, lists[0], lengths[0]);
        if (i % 2) {
            int64_t t;

            /* The roles change, so that both keys get elements. */
            for (uint32_t j = 0; j < PER_KEY; j++) {
                t = lists[0][j];
                lists[0][j] = lists[1][j];
                lists[1][j] = t;
            }
            lengths[0] ^= lengths[1];
            lengths[1] ^= lengths[0];
            lengths[0] ^= lengths[1];
            keys[0] ^= keys[1];
            keys[1] ^= keys[0];
            keys[0] ^= keys[1];
        }
        hj_complete(&h, op, (int64_t)i * 100 + 1 + (int64_t)hf_prng_below(&r, 4900), HJ_OK, NULL, NULL);
    }
    clock_gettime(CLOCK_MONOTONIC, &t0);
    hj_check_append(&h, &v);
    clock_gettime(CLOCK_MONOTONIC, &t1);
    took = (double)(t1.tv_sec - t0.tv_sec) + (double)(t1.tv_nsec - t0.tv_nsec) / 1e9;
    fprintf(stderr, "%.*s: %.2f s\n", (int)v.summary.len, (char *)v.summary.data, took);
    ck_assert_msg(v.result == HJ_VALID, "%s %s", v.anomalies[0].name, v.anomalies[0].text);
    ck_assert_double_lt(took, 60);
    hj_verdict_free(&v);
    hj_history_free(&h);
}
END_TEST

void add_append_tests(Suite *s)
{
    TCase *t = tcase_create("append");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_good_histories_pass);
    tcase_add_test(t, test_what_one_transaction_shows);
    tcase_add_test(t, test_cycles_have_their_names);
    tcase_add_test(t, test_cycles_through_time);
    tcase_add_test(t, test_a_cycle_is_told_with_its_transactions);
    tcase_add_test(t, test_agrees_with_brute_force);
    tcase_add_test(t, test_many_transactions);
    suite_add_tcase(s, t);
}
