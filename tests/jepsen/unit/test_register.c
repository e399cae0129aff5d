/* test_register.c: tests the register checker on known histories, against an exhaustive search on thousands of small
 * random ones, and for speed on long ones. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

static const char *verdict(const char *lines)
{
    return verdict_of("register", lines);
}

#define VALID   ""
#define INVALID "not linearizable"

START_TEST(test_good_histories_pass)
{
    ck_assert_str_eq(verdict(""), VALID);
    ck_assert_str_eq(verdict("0 1 1 read x => nil nil"), VALID);
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read x => 1 nil"), VALID);
    /* Concurrent: either value. */
    ck_assert_str_eq(verdict("0 9 1 write x 1 => nil\n2 3 2 read x => 1 nil"), VALID);
    ck_assert_str_eq(verdict("0 9 1 write x 1 => nil\n2 3 2 read x => nil nil"), VALID);
    /* Touching times are concurrent. */
    ck_assert_str_eq(verdict("0 5 1 write x 1 => nil\n5 6 2 read x => nil nil"), VALID);
    /* Each key by itself. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read y => nil nil"), VALID);
    ck_assert_str_eq(
        verdict("0 1 1 write x 1 => nil\n2 3 1 cas x 1 2 => 1\n4 5 1 cas x 1 3 => 0\n6 7 2 read x => 2 nil"), VALID);
    /* Herlihy and Wing's: writes that overlap may be seen in an order that is not that of their answers. */
    ck_assert_str_eq(verdict("0 9 1 write x 1 => nil\n1 2 2 write x 2 => nil\n3 4 3 read x => 1 nil"), VALID);
}
END_TEST

START_TEST(test_unknown_outcomes_may_happen_at_any_later_time_or_never)
{
    ck_assert_str_eq(verdict("0 info 1 write x 1\n5 6 2 read x => nil nil\n7 8 2 read x => 1 nil"), VALID);
    ck_assert_str_eq(verdict("0 info 1 write x 1\n5 6 2 read x => nil nil\n7 8 2 read x => nil nil"), VALID);
    ck_assert_str_eq(verdict("0 info 1 write x 1\n5 6 2 read x => 1 nil\n7 8 2 read x => nil nil"), INVALID);
    /* Only after it began. */
    ck_assert_str_eq(verdict("5 info 1 write x 1\n1 2 2 read x => 1 nil"), INVALID);
    /* Only once. */
    ck_assert_str_eq(
        verdict("0 info 1 write x 1\n1 2 2 read x => 1 nil\n3 4 3 write x 2 => nil\n5 6 2 read x => 1 nil"), INVALID);
    ck_assert_str_eq(verdict("0 info 1 cas x 1 2\n1 2 2 read x => 2 nil"), INVALID);
    ck_assert_str_eq(verdict("0 info 1 cas x 1 2\n1 2 3 write x 1 => nil\n3 4 2 read x => 2 nil"), VALID);
    /* A chain of them. */
    ck_assert_str_eq(verdict("0 info 1 cas x 1 2\n0 info 2 cas x 2 3\n1 2 3 write x 1 => nil\n3 4 4 read x => 3 nil"),
                     VALID);
    ck_assert_str_eq(verdict("0 info 1 cas x 1 2\n0 info 2 cas x 2 3\n1 2 3 write x 1 => nil\n3 4 4 read x => 3 nil\n"
                             "5 6 4 read x => 2 nil"),
                     INVALID);
    /* Unseen, but the reason why a compare-and-set found something else. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 info 2 write x 9\n3 4 3 cas x 1 2 => 0"), VALID);
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n3 4 3 cas x 1 2 => 0"), INVALID);
}
END_TEST

START_TEST(test_bad_histories_are_caught)
{
    /* Stale read. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 1 write x 2 => nil\n4 5 2 read x => 1 nil"), INVALID);
    /* An acknowledged write is gone. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read x => nil nil"), INVALID);
    /* Dirty read: of a write that was not done. */
    ck_assert_str_eq(verdict("0 fail 1 write x 1\n2 3 2 read x => 1 nil"), INVALID);
    ck_assert_str_eq(verdict("0 1 2 read x => 7 nil"), INVALID);
    /* Reads that go back, while the write is still under way. */
    ck_assert_str_eq(verdict("0 9 1 write x 1 => nil\n1 2 2 read x => 1 nil\n3 4 3 read x => nil nil"), INVALID);
    /* Lost update: both found 1. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 9 1 cas x 1 2 => 1\n2 9 2 cas x 1 3 => 1"), INVALID);
    /* Two readers that see two writes in two orders. */
    ck_assert_str_eq(
        verdict("0 9 1 write x 1 => nil\n0 9 2 write x 2 => nil\n1 2 3 read x => 1 nil\n3 4 3 read x => 2 nil\n"
                "5 6 4 read x => 1 nil"),
        INVALID);
    /* Split brain: each side sees its own. */
    ck_assert_str_eq(
        verdict("0 1 1 write x 1 => nil\n2 3 2 write x 2 => nil\n4 5 1 read x => 1 nil\n6 7 2 read x => 2 nil"),
        INVALID);
    /* The other key is as it should be. */
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read x => 1 nil\n2 3 3 read y => 1 nil"), INVALID);
}
END_TEST

START_TEST(test_a_pipeline_keeps_its_order)
{
    /* Each is linearizable by its times, and wrong only if processes 100 to 109 are one connection. */
    static const char *const reordered[] = {
        "0 9 100 write x 1 => nil\n0 9 101 read x => nil nil",
        "0 9 100 read x => 1 nil\n0 9 101 write x 1 => nil",
        "0 9 100 read x => 1 nil\n0 info 101 write x 1",
        "0 9 100 write x 1 => nil\n0 9 101 write x 2 => nil\n10 11 1 read x => 1 nil",
        "0 9 100 write x 1 => nil\n0 9 101 cas x 1 2 => 0",
        "0 9 1 write x 1 => nil\n1 8 100 read x => 1 nil\n1 8 101 read x => nil nil",
        "0 9 100 write x 1 => nil\n0 fail 101 write x 2\n0 info 102 write x 3\n0 9 103 read y => nil nil\n"
        "0 9 109 read x => nil nil",
    };
    char lines[256];

#define PIPELINED "param first-pipelined 100\n"
    for (size_t i = 0; i < sizeof reordered / sizeof reordered[0]; i++) {
        ck_assert_str_eq(verdict(reordered[i]), VALID);
        snprintf(lines, sizeof lines, PIPELINED "%s", reordered[i]);
        ck_assert_str_eq(verdict(lines), INVALID);
    }
    ck_assert_str_eq(verdict(PIPELINED "0 9 100 read x => nil nil\n0 9 101 write x 1 => nil\n0 9 102 read x => 1 nil"),
                     VALID);
    /* Another connection is not ordered, and may come in between. */
    ck_assert_str_eq(verdict(PIPELINED "0 9 109 write x 1 => nil\n0 9 110 read x => nil nil"), VALID);
    ck_assert_str_eq(verdict(PIPELINED "0 9 100 write x 1 => nil\n0 9 101 read x => 2 nil\n0 9 1 write x 2 => nil"),
                     VALID);
    /* A write of unknown outcome may take effect after later operations. */
    ck_assert_str_eq(verdict(PIPELINED "0 info 100 write x 1\n0 9 101 read x => nil nil\n10 11 1 read x => 1 nil"),
                     VALID);
#undef PIPELINED
}
END_TEST

/* Times are in nanoseconds; a millisecond is 1000000. */
START_TEST(test_values_with_a_time)
{
#define WRITTEN "param ttl-percent 90\n0 1 1 write-ttl x 1 10 => nil\n"
    /* Gone, not before nine tenths of its time, and then for good. */
    ck_assert_str_eq(verdict(WRITTEN "8000000 8000001 2 read x => 1 nil\n9500000 9500001 2 read x => nil nil"), VALID);
    ck_assert_str_eq(verdict(WRITTEN "8000000 8000001 2 read x => nil nil"), INVALID);
    ck_assert_str_eq(verdict(WRITTEN "9500000 9500001 2 read x => nil nil\n9500002 9500003 3 read x => 1 nil"),
                     INVALID);
    ck_assert_str_eq(verdict(WRITTEN "13000000 13000001 2 read x => 1 nil"), "outlived its time");
    ck_assert_str_eq(verdict("param ttl-percent 0\n0 1 1 write-ttl x 1 10 => nil\n13000000 13000001 2 read x => 1 nil"),
                     VALID);
    /* The end is its own, not that of the value after it. */
    ck_assert_str_eq(verdict(WRITTEN "2 3 1 write x 2 => nil\n20000000 20000001 2 read x => 2 nil"), VALID);
    ck_assert_str_eq(verdict(WRITTEN "2 3 1 write x 2 => nil\n20000000 20000001 2 read x => nil nil"), INVALID);
    /* Only where nothing is. */
    ck_assert_str_eq(verdict(WRITTEN "2 3 2 cas x nil 2 => 0\n9500000 9500001 2 cas x nil 3 => 1"), VALID);
    ck_assert_str_eq(verdict(WRITTEN "2 3 2 cas x nil 2 => 1"), INVALID);
    ck_assert_str_eq(verdict("0 info 1 write-ttl x 1 10\n20000000 20000001 2 cas x nil 3 => 1"), VALID);
#undef WRITTEN
}
END_TEST

START_TEST(test_versions_must_rise)
{
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read x => 1 10\n4 5 3 read x => 1 10"), VALID);
    ck_assert_str_eq(verdict("0 1 1 write x 1 => nil\n2 3 2 read x => 1 10\n4 5 3 read x => 1 9"), "version went back");
    ck_assert_str_eq(
        verdict("0 9 1 write x 1 => nil\n2 3 2 read x => 1 10\n0 9 3 write x 2 => nil\n4 5 2 read x => 2 10"),
        "one version, two values");
}
END_TEST

START_TEST(test_the_smallest_part_is_shown)
{
    struct hj_history h;
    struct hj_verdict v;
    struct hf_buf lines = {0};

    for (int i = 0; i < 60; i++)
        hf_buf_printf(&lines, "%d %d 1 write x %d => nil\n%d %d 2 read x => %d nil\n", i * 10, i * 10 + 1, i,
                      i * 10 + 2, i * 10 + 3, i == 40 ? 39 : i);
    hf_buf_printf(&lines, "5 info 9 write x 1000\n15 info 10 cas x 3 1001\n2000 2001 3 write y 5 => nil");
    hf_buf_put_u8(&lines, 0);
    given(&h, "register", (char *)lines.data);
    judge(&h, &v);
    ck_assert_int_eq(v.result, HJ_INVALID);
    ck_assert_uint_eq(v.n_anomalies, 1);
    /* write 39, write 40, read 39. */
    ck_assert_uint_eq(v.anomalies[0].n_ops, 3);
    for (uint32_t i = 0; i < 3; i++) {
        const struct hj_op *op = &h.ops[v.anomalies[0].ops[i]];

        ck_assert_int_ge(op->begin, 390);
        ck_assert_int_le(op->begin, 402);
    }
    hj_verdict_free(&v);
    hj_history_free(&h);
    hf_buf_free(&lines);
}
END_TEST

START_TEST(test_memory_is_bounded)
{
    struct hj_reg_op ops[60];
    uint32_t n = 0, stuck;

    /* Writes of unknown outcome and of all values, each seen, then something impossible. */
    for (int i = 0; i < 20; i++) {
        ops[n] = (struct hj_reg_op){HJ_REG_CAS, i % 5, i % 7, i, HJ_NEVER, n, 0};
        n++;
        ops[n] = (struct hj_reg_op){HJ_REG_WRITE, HJ_NIL, i % 6, i, 2000, n, 0};
        n++;
    }
    for (int i = 0; i < 7; i++) {
        ops[n] = (struct hj_reg_op){HJ_REG_READ, i % 6, HJ_NIL, 100, 2000, n, 0};
        n++;
    }
    ops[n] = (struct hj_reg_op){HJ_REG_READ, 99, HJ_NIL, 1000, 1001, n, 0};
    n++;
    ck_assert_int_eq(hj_reg_search(ops, n, 1000, &stuck), HJ_UNDECIDED);
}
END_TEST

/* Pipelines that time out leave many of these. */
START_TEST(test_unseen_writes_do_not_multiply_the_search)
{
    struct hj_reg_op ops[42];
    uint32_t stuck;

    for (uint32_t i = 0; i < 40; i++)
        ops[i] = (struct hj_reg_op){HJ_REG_WRITE, HJ_NIL, i, i, HJ_NEVER, i, 0};
    ops[40] = (struct hj_reg_op){HJ_REG_READ, 99, HJ_NIL, 100, 101, 40, 0};
    ops[41] = (struct hj_reg_op){HJ_REG_NOT, 99, HJ_NIL, 102, 103, 41, 0};
    ck_assert_int_eq(hj_reg_search(ops, 42, 1000, &stuck), HJ_INVALID);
}
END_TEST

/* The write that began first took effect last, as one that waits through a partition does. */
START_TEST(test_a_slow_write_does_not_multiply_the_search)
{
    struct hj_reg_op ops[22];

    ops[0] = (struct hj_reg_op){HJ_REG_WRITE, HJ_NIL, 0, 0, 100, 0, 0};
    for (uint32_t i = 1; i <= 20; i++)
        ops[i] = (struct hj_reg_op){HJ_REG_WRITE, HJ_NIL, i, i, 50, i, 0};
    ops[21] = (struct hj_reg_op){HJ_REG_READ, 0, HJ_NIL, 200, 201, 21, 0};
    ck_assert_int_eq(hj_reg_search(ops, 22, 1000, NULL), HJ_VALID);
}
END_TEST

START_TEST(test_a_stale_read_is_located)
{
    struct hj_reg_op ops[] = {{HJ_REG_WRITE, HJ_NIL, 1, 0, 1, 0, 0},
                              {HJ_REG_WRITE, HJ_NIL, 2, 2, 3, 1, 0},
                              {HJ_REG_READ, 1, HJ_NIL, 4, 5, 2, 0}};
    uint32_t stuck = 0;

    ck_assert_int_eq(hj_reg_search(ops, 3, 0, &stuck), HJ_INVALID);
    ck_assert_uint_eq(stuck, 2);
}
END_TEST

/* ---- against brute force ---- */

static bool precedes(const struct hj_reg_op *a, const struct hj_reg_op *b)
{
    bool is_earlier = a->begin != b->begin ? a->begin < b->begin : a->op < b->op;

    return a->end < b->begin || (a->connection && a->connection == b->connection && is_earlier && a->end != HJ_NEVER);
}

/* Every order and every subset of the unknown ones. */
static bool brute(const struct hj_reg_op *ops, uint32_t n, uint32_t done, int64_t value)
{
    bool all = true;

    for (uint32_t i = 0; i < n; i++)
        all &= (done >> i & 1) || ops[i].end == HJ_NEVER;
    if (all)
        return true;
    for (uint32_t i = 0; i < n; i++) {
        bool may = !(done >> i & 1);
        int64_t next = value;

        for (uint32_t j = 0; may && j < n; j++)
            may = (done >> j & 1) || !precedes(&ops[j], &ops[i]);
        if (!may)
            continue;
        switch (ops[i].kind) {
        case HJ_REG_READ:
            may = value == ops[i].from;
            break;
        case HJ_REG_NOT:
            may = value != ops[i].from;
            break;
        case HJ_REG_CAS:
            may = value == ops[i].from;
            next = ops[i].to;
            break;
        case HJ_REG_WRITE:
            next = ops[i].to;
            break;
        }
        if (may && brute(ops, n, done | 1u << i, next))
            return true;
    }
    return false;
}

static uint32_t random_ops(struct hf_prng *r, struct hj_reg_op *ops, bool unique_values)
{
    uint32_t n = 1 + (uint32_t)hf_prng_below(r, 8), span = 2 + (uint32_t)hf_prng_below(r, 20);

    for (uint32_t i = 0; i < n; i++) {
        int64_t begin = (int64_t)hf_prng_below(r, span), values = 3;
        int64_t from = hf_prng_below(r, 4) == 0 ? HJ_NIL : (int64_t)hf_prng_below(r, (uint64_t)values);

        ops[i] = (struct hj_reg_op){.kind = (enum hj_reg_kind)hf_prng_below(r, 4),
                                    .from = from,
                                    .to = hf_prng_below(r, 8) == 0 ? HJ_NIL
                                          : unique_values          ? i
                                                                   : (int64_t)hf_prng_below(r, 3),
                                    .begin = begin,
                                    .end = begin + (int64_t)hf_prng_below(r, 6),
                                    .op = i,
                                    .connection = (uint32_t)hf_prng_below(r, 3)};
        if (unique_values && ops[i].from != HJ_NIL)
            ops[i].from = (int64_t)hf_prng_below(r, n);
        if ((ops[i].kind == HJ_REG_WRITE || ops[i].kind == HJ_REG_CAS) && hf_prng_below(r, 3) == 0)
            ops[i].end = HJ_NEVER;
    }
    return n;
}

START_TEST(test_agrees_with_brute_force)
{
    struct hf_prng r;
    uint32_t valid = 0, rounds = 40000;

    hf_prng_seed(&r, 7);
    for (uint32_t round = 0; round < rounds; round++) {
        struct hj_reg_op ops[8], copy[8];
        uint32_t n = random_ops(&r, ops, round % 2), stuck = 0;
        bool expected = brute(ops, n, 0, HJ_NIL);

        memcpy(copy, ops, sizeof ops);
        ck_assert_msg(hj_reg_search(copy, n, 0, &stuck) == (expected ? HJ_VALID : HJ_INVALID), "round %u", round);
        valid += expected;
        if (!expected) {
            uint32_t left = hj_reg_minimise(copy, n);

            ck_assert_msg(left >= 1 && left <= n && !brute(copy, left, 0, HJ_NIL), "minimised, round %u", round);
        }
    }
    /* Both kinds are there in numbers. */
    ck_assert_uint_gt(valid, rounds / 10);
    ck_assert_uint_lt(valid, rounds * 9 / 10);
}
END_TEST

START_TEST(test_what_is_dropped_for_the_smallest_part_never_makes_a_good_history_bad)
{
    /* Values that all differ, made by running a register: valid. Any part that minimising may look at is too. */
    struct hf_prng r;

    hf_prng_seed(&r, 11);
    for (uint32_t round = 0; round < 3000; round++) {
        struct hj_reg_op ops[12];
        int64_t value = HJ_NIL;
        uint32_t n = 2 + (uint32_t)hf_prng_below(&r, 10);

        for (uint32_t i = 0; i < n; i++) {
            int64_t point = (int64_t)i * 10, next = i;
            enum hj_reg_kind kind = (enum hj_reg_kind)hf_prng_below(&r, 3);

            ops[i] = (struct hj_reg_op){
                kind, value, next, point - (int64_t)hf_prng_below(&r, 40), point + (int64_t)hf_prng_below(&r, 40),
                i,    0};
            if (kind != HJ_REG_READ)
                value = next;
            if (kind != HJ_REG_READ && hf_prng_below(&r, 4) == 0)
                ops[i].end = HJ_NEVER;
        }
        ck_assert(brute(ops, n, 0, HJ_NIL));
        ck_assert_uint_eq(hj_reg_minimise(ops, n), n);
    }
}
END_TEST

/* ---- speed ---- */

START_TEST(test_a_million_operations_over_many_keys)
{
    struct hj_history h;
    struct hj_verdict v = {0};
    struct hf_prng r;
    struct timespec t0, t1;
    double took;
    enum { PROCESSES = 32, OPS = 1000000, PER_KEY = 128 };
    int64_t *values = hf_calloc(OPS / PER_KEY + 2, sizeof *values);
    char key[16];

    hj_history_init(&h, "register");
    hf_prng_seed(&r, 3);
    for (uint32_t i = 0; i < OPS; i++) {
        /* Takes effect at i * 100; begins up to 3200 before, so that all processes overlap. */
        uint32_t k = i / PER_KEY, op;
        int64_t in[3] = {0}, out[2] = {HJ_NIL, HJ_NIL};
        enum hj_fn fn = hf_prng_below(&r, 2) ? HJ_READ : HJ_WRITE;

        snprintf(key, sizeof key, "k%u", k);
        in[0] = i;
        if (fn == HJ_READ)
            out[0] = values[k] ? values[k] : HJ_NIL;
        else
            values[k] = i;
        op = hj_invoke(&h, (int64_t)i * 100, i % PROCESSES, 1, fn, hj_key(&h, key), in);
        hj_complete(&h, op, (int64_t)i * 100 + 1 + (int64_t)hf_prng_below(&r, 3100),
                    fn == HJ_WRITE && hf_prng_below(&r, 500) == 0 ? HJ_INFO : HJ_OK, out, NULL);
    }
    clock_gettime(CLOCK_MONOTONIC, &t0);
    hj_check_register(&h, 0, &v);
    clock_gettime(CLOCK_MONOTONIC, &t1);
    took = (double)(t1.tv_sec - t0.tv_sec) + (double)(t1.tv_nsec - t0.tv_nsec) / 1e9;
    ck_assert_int_eq(v.result, HJ_VALID);
    fprintf(stderr, "a million operations: %.2f s (%.*s)\n", took, (int)v.summary.len, (char *)v.summary.data);
    ck_assert_double_lt(took, 60);
    hj_verdict_free(&v);
    hj_history_free(&h);
    hf_free(values);
}
END_TEST

void add_register_tests(Suite *s)
{
    TCase *t = tcase_create("register");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_good_histories_pass);
    tcase_add_test(t, test_unknown_outcomes_may_happen_at_any_later_time_or_never);
    tcase_add_test(t, test_bad_histories_are_caught);
    tcase_add_test(t, test_versions_must_rise);
    tcase_add_test(t, test_a_pipeline_keeps_its_order);
    tcase_add_test(t, test_unseen_writes_do_not_multiply_the_search);
    tcase_add_test(t, test_a_slow_write_does_not_multiply_the_search);
    tcase_add_test(t, test_a_stale_read_is_located);
    tcase_add_test(t, test_values_with_a_time);
    tcase_add_test(t, test_the_smallest_part_is_shown);
    tcase_add_test(t, test_memory_is_bounded);
    tcase_add_test(t, test_agrees_with_brute_force);
    tcase_add_test(t, test_what_is_dropped_for_the_smallest_part_never_makes_a_good_history_bad);
    tcase_add_test(t, test_a_million_operations_over_many_keys);
    suite_add_tcase(s, t);
}
