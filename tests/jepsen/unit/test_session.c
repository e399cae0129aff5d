/* test_session.c: tests the checkers of session guarantees and bounded staleness on known histories, and on random ones
 * against the definition, which compares every pair of operations. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

static bool session(const char *lines, const char *name)
{
    return finds("session", lines, name);
}

START_TEST(test_good_sessions_pass)
{
    ck_assert_str_eq(verdict_of("session", "0 1 1 write x 1 => nil\n2 3 1 read x => 1 10\n4 5 1 read x => 1 10"), "");
    /* Others may lag. */
    ck_assert_str_eq(verdict_of("session", "0 1 1 write x 1 => nil\n2 3 2 read x => nil 0\n4 5 2 read x => 1 10"), "");
    /* A write of unknown outcome need not be seen. */
    ck_assert_str_eq(verdict_of("session", "0 info 1 write x 1\n2 3 1 read x => nil 0\n4 5 1 read x => 1 10"), "");
    /* Two writes at the same time: nobody knows which one is older. */
    ck_assert_str_eq(verdict_of("session", "0 5 1 write x 1 => nil\n0 6 2 write x 2 => nil\n7 8 2 read x => 1 nil"),
                     "");
    ck_assert_str_eq(verdict_of("bounded", "0 5 1 write x 1 => nil\n0 6 2 write x 2 => nil\n7 8 2 read x => 1 nil"),
                     "");
    /* Somebody wrote over it. */
    ck_assert_str_eq(verdict_of("session", "0 1 1 write x 1 => nil\n0 9 2 write x 2 => nil\n3 4 1 read x => 2 20\n"
                                           "0 1 3 read x => 1 10"),
                     "");
}
END_TEST

START_TEST(test_each_guarantee_has_its_name)
{
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 read x => nil 0", "read your writes"));
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write x 2 => nil\n4 5 1 read x => 1 10\n6 7 2 read x => 2 20",
                      "read your writes"));
    /* Known by time alone: 1 was there before 2 began. */
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write x 2 => nil\n4 5 1 read x => 1 nil", "read your writes"));
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 2 read x => 1 10\n4 5 2 read x => nil 0", "monotonic reads"));
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write x 2 => nil\n4 5 2 read x => 2 20\n6 7 2 read x => 1 10",
                      "monotonic reads"));
    /* Seen the second write of a session, then not the first. */
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write y 2 => nil\n4 5 2 read y => 2 20\n6 7 2 read x => nil 0",
                      "monotonic writes"));
    /* 1 wrote y after it had read x; who sees y must see x. */
    ck_assert(session("0 1 9 write x 1 => nil\n2 3 1 read x => 1 10\n4 5 1 write y 2 => nil\n6 7 2 read y => 2 20\n"
                      "8 9 2 read x => nil 0",
                      "writes follow reads"));
    /* The places that writes got. */
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write x 2 => nil\n4 5 2 read x => 2 5\n6 7 3 read x => 1 10",
                      "monotonic writes"));
    ck_assert(session("0 1 9 write x 1 => nil\n2 3 1 read x => 1 10\n4 9 1 write x 2 => nil\n4 9 2 read x => 2 5",
                      "writes follow reads"));
    /* Through two sessions. */
    ck_assert(session("0 1 1 write x 1 => nil\n2 3 1 write y 2 => nil\n4 5 2 read y => 2 20\n6 7 2 write z 3 => nil\n"
                      "8 9 3 read z => 3 30\n10 11 3 read x => nil 0",
                      "monotonic writes"));
    ck_assert(session("0 1 1 read x => 5 10", "garbage read"));
    ck_assert(session("0 fail 1 write x 1\n2 3 1 read x => 1 10", "aborted read"));
    ck_assert(session("0 1 1 read x => 1 10\n2 3 2 write x 1 => nil", "read from the future"));
}
END_TEST

/* One log; every read goes to some replica, whose place in the log it sees. A replica chosen by the rule of sessions is
 * never behind what the session has seen: no complaint. Chosen freely, exactly the reads that go back are complained
 * of. */
static uint32_t wrong_reads(struct hf_prng *r, bool keeps_rule, struct hj_history *h)
{
    enum { PROCESSES = 3, KEYS = 3 };
    int64_t log_key[64], log_value[64];
    uint32_t n_log = 0, seen[PROCESSES] = {0}, wrong = 0, keys[KEYS];
    uint32_t at_write[64][KEYS]; /* what the writer's session had to see of each key: place in the log + 1 */
    uint32_t due[PROCESSES][KEYS] = {{0}};

    hj_history_init(h, "session");
    keys[0] = hj_key(h, "a");
    keys[1] = hj_key(h, "b");
    keys[2] = hj_key(h, "c");
    for (uint32_t i = 0; i < 30; i++) {
        uint32_t p = (uint32_t)hf_prng_below(r, PROCESSES), k = (uint32_t)hf_prng_below(r, KEYS), op;
        int64_t in[3] = {(int64_t)i}, out[2] = {HJ_NIL, 0}, now = (int64_t)i * 10;

        if (hf_prng_below(r, 3) == 0) {
            op = hj_invoke(h, now, p, 1, HJ_WRITE, keys[k], in);
            out[0] = HJ_NIL;
            hj_complete(h, op, now + 5, HJ_OK, out, NULL);
            memcpy(at_write[n_log], due[p], sizeof due[p]);
            log_key[n_log] = k;
            log_value[n_log++] = i;
            seen[p] = n_log;
            due[p][k] = n_log;
        } else {
            uint32_t low = keeps_rule ? seen[p] : 0, place = low + (uint32_t)hf_prng_below(r, n_log - low + 1);
            uint32_t saw = 0;

            for (uint32_t j = 0; j < place; j++)
                if (log_key[j] == k)
                    saw = j + 1;
            if (saw) {
                out[0] = log_value[saw - 1];
                out[1] = saw;
            }
            op = hj_invoke(h, now, p, 1, HJ_READ, keys[k], in);
            hj_complete(h, op, now + 5, HJ_OK, out, NULL);
            if (place > seen[p])
                seen[p] = place;
            if (saw < due[p][k]) {
                wrong++;
                continue;
            }
            due[p][k] = saw;
            for (uint32_t j = 0; saw && j < KEYS; j++)
                if (j != k && at_write[saw - 1][j] > due[p][j])
                    due[p][j] = at_write[saw - 1][j];
        }
    }
    return wrong;
}

/* The write that carried it from one session to the other is part of the story. */
START_TEST(test_a_broken_guarantee_is_told_from_its_beginning)
{
    static const uint32_t links[][2] = {{0, 1}, {1, 2}, {2, 3}, {3, 4}};
    struct hj_history h;
    struct hj_verdict v;

    given(&h, "session",
          "0 1 9 write x 1 => nil\n2 3 1 read x => 1 10\n4 5 1 write y 2 => nil\n6 7 2 read y => 2 20\n"
          "8 9 2 read x => nil 0");
    judge(&h, &v);
    ck_assert_uint_eq(v.n_anomalies, 1);
    ck_assert_uint_eq(v.anomalies[0].n_ops, 5);
    ck_assert_uint_eq(v.anomalies[0].n_links, 4);
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_uint_eq(v.anomalies[0].links[i].from, links[i][0]);
        ck_assert_uint_eq(v.anomalies[0].links[i].to, links[i][1]);
    }
    hj_verdict_free(&v);
    hj_history_free(&h);
}
END_TEST

START_TEST(test_sessions_agree_with_their_definition)
{
    struct hf_prng r;
    uint32_t bad = 0;

    hf_prng_seed(&r, 21);
    for (uint32_t round = 0; round < 6000; round++) {
        struct hj_history h;
        struct hj_verdict v;
        bool keeps_rule = round % 2;
        uint32_t wrong = wrong_reads(&r, keeps_rule, &h);

        judge(&h, &v);
        /* A version that no read ever saw is not known; time alone tells as much here, as nothing overlaps. */
        ck_assert_msg((wrong == 0) == (v.result == HJ_VALID), "round %u: %u wrong, %lu found", round, wrong,
                      (unsigned long)v.found);
        ck_assert(!keeps_rule || wrong == 0);
        bad += wrong != 0;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(bad, 1000);
}
END_TEST

#define MS "000000"

/* A client that was not told of the second write. */
START_TEST(test_kept_values)
{
    static const char told[] = "0" MS " 10" MS " 1 write k 1 => nil\n20" MS " 21" MS " 2 read k => 1 5\n30" MS " 40" MS
                               " 1 write k 2 => nil\n";
    char history[400];

    snprintf(history, sizeof history, "%s5040" MS " 5041" MS " 2 bounded-read k 5000 => 1 5", told);
    ck_assert_str_eq(verdict_of("cache", history), "");
    snprintf(history, sizeof history, "%s5041" MS " 5042" MS " 2 bounded-read k 5000 => 1 5", told);
    ck_assert(finds("cache", history, "too stale"));
    snprintf(history, sizeof history, "%s41" MS " 42" MS " 3 read k => 1 5", told);
    ck_assert(finds("cache", history, "stale read"));
}
END_TEST

START_TEST(test_bounded_staleness)
{
    /* Acknowledged at 10 ms; a bound of 50 ms obliges from 60 ms on. */
    ck_assert_str_eq(
        verdict_of("bounded", "0" MS " 10" MS " 1 write x 1 => nil\n60" MS " 61" MS " 2 bounded-read x 50 => nil 0"),
        "");
    ck_assert(finds("bounded", "0" MS " 10" MS " 1 write x 1 => nil\n61" MS " 62" MS " 2 bounded-read x 50 => nil 0",
                    "too stale"));
    ck_assert_str_eq(verdict_of("bounded", "param slack-ms 5\n0" MS " 10" MS " 1 write x 1 => nil\n61" MS " 62" MS
                                           " 2 bounded-read x 50 => nil 0"),
                     "");
    ck_assert_str_eq(
        verdict_of("bounded", "0" MS " 10" MS " 1 write x 1 => nil\n61" MS " 62" MS " 2 bounded-read x 50 => 1 10"),
        "");
    /* A later one is as good. */
    ck_assert_str_eq(verdict_of("bounded", "0" MS " 10" MS " 1 write x 1 => nil\n20" MS " 30" MS " 1 write x 2 => nil\n"
                                           "61" MS " 62" MS " 2 bounded-read x 50 => 2 20"),
                     "");
    ck_assert(finds("bounded",
                    "0" MS " 10" MS " 1 write x 1 => nil\n20" MS " 30" MS " 1 write x 2 => nil\n"
                    "81" MS " 82" MS " 2 bounded-read x 50 => 1 10",
                    "too stale"));
    ck_assert(
        finds("bounded", "0" MS " 10" MS " 1 write x 1 => nil\n11" MS " 12" MS " 2 read x => nil 0", "stale read"));
    /* Unknown writes oblige nobody. */
    ck_assert_str_eq(verdict_of("bounded", "0 info 1 write x 1\n800" MS " 801" MS " 2 bounded-read x 50 => nil 0"), "");
}
END_TEST

START_TEST(test_bounded_agrees_with_its_definition)
{
    struct hf_prng r;
    uint32_t bad = 0, rounds = 6000;

    hf_prng_seed(&r, 33);
    for (uint32_t round = 0; round < rounds; round++) {
        struct hj_history h;
        struct hj_verdict v;
        struct {
            uint32_t key;
            int64_t end;
        } log[64];
        uint32_t n_log = 0, keys[2], wrong = 0;

        hj_history_init(&h, "bounded");
        keys[0] = hj_key(&h, "a");
        keys[1] = hj_key(&h, "b");
        for (uint32_t i = 0; i < 40; i++) {
            int64_t now = (int64_t)i * 10000000, in[3] = {(int64_t)i}, out[2] = {HJ_NIL, 0};
            uint32_t k = (uint32_t)hf_prng_below(&r, 2), op;

            if (hf_prng_below(&r, 2)) {
                op = hj_invoke(&h, now, 1, 1, HJ_WRITE, keys[k], in);
                hj_complete(&h, op, now + 5000000, HJ_OK, out, NULL);
                log[n_log].key = k;
                log[n_log++].end = now + 5000000;
            } else {
                uint32_t back = (uint32_t)hf_prng_below(&r, 3), place, must = 0, saw = 0;

                in[0] = 20 + (int64_t)hf_prng_below(&r, 40);
                place = n_log > back ? n_log - back : 0;
                for (uint32_t j = 0; j < n_log; j++) {
                    if (log[j].key == k && log[j].end < now - in[0] * 1000000)
                        must = j + 1;
                    if (log[j].key == k && j < place)
                        saw = j + 1;
                }
                if (saw) {
                    /* Values are the numbers of the steps that wrote them. */
                    out[0] = (log[saw - 1].end - 5000000) / 10000000;
                    out[1] = saw;
                }
                wrong += saw < must;
                op = hj_invoke(&h, now, 2, 1, HJ_BREAD, keys[k], in);
                hj_complete(&h, op, now + 1000000, HJ_OK, out, NULL);
            }
        }
        judge(&h, &v);
        ck_assert_msg(v.found == wrong, "round %u: %u wrong, %lu found", round, wrong, (unsigned long)v.found);
        bad += wrong != 0;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(bad, rounds / 10);
    ck_assert_uint_lt(bad, rounds * 9 / 10);
}
END_TEST

void add_session_tests(Suite *s)
{
    TCase *t = tcase_create("session");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_good_sessions_pass);
    tcase_add_test(t, test_each_guarantee_has_its_name);
    tcase_add_test(t, test_a_broken_guarantee_is_told_from_its_beginning);
    tcase_add_test(t, test_sessions_agree_with_their_definition);
    tcase_add_test(t, test_bounded_staleness);
    tcase_add_test(t, test_kept_values);
    tcase_add_test(t, test_bounded_agrees_with_its_definition);
    suite_add_tcase(s, t);
}
