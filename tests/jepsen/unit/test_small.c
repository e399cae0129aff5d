/* test_small.c: tests the checkers of bank, exactly-once counters, locks and availability. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

START_TEST(test_bank)
{
    const char *good = "param total 30\nparam accounts 3\n0 1 1 balances - r:0:10 r:1:5 r:2:15\n"
                       "2 3 1 transfer - 0 1 5 => 1\n4 5 1 balances - r:0:5 r:1:10 r:2:15";

    ck_assert_str_eq(verdict_of("bank", good), "");
    ck_assert(finds("bank", "param total 30\n0 1 1 balances - r:0:10 r:1:5 r:2:14", "wrong total"));
    ck_assert(finds("bank", "param total 30\n0 1 1 balances - r:0:-1 r:1:16 r:2:15", "negative balance"));
    ck_assert_str_eq(verdict_of("bank", "param total 30\nparam negative 1\n0 1 1 balances - r:0:-1 r:1:16 r:2:15"), "");
    ck_assert(finds("bank", "param total 30\nparam accounts 3\n0 1 1 balances - r:0:15 r:1:15", "missing account"));
    ck_assert(
        finds("bank", "param total 30\nparam accounts 3\n0 1 1 balances - r:0:15 r:1:15 r:2:", "missing account"));
}
END_TEST

static bool once(const char *lines, const char *name)
{
    return finds("once", lines, name);
}

START_TEST(test_once)
{
    ck_assert_str_eq(verdict_of("once", "0 1 1 add c 7 1 1 => 1\n2 info 2 add c 8 1 1\n4 5 2 add c 8 1 1 => 2\n"
                                        "6 7 1 read c => 2 nil"),
                     "");
    /* Never answered: 0 or 1 times. */
    ck_assert_str_eq(verdict_of("once", "0 info 1 add c 7 1 1\n6 7 1 read c => nil nil"), "");
    ck_assert_str_eq(verdict_of("once", "0 info 1 add c 7 1 1\n6 7 1 read c => 1 nil"), "");
    ck_assert(once("0 info 1 add c 7 1 1\n6 7 1 read c => 2 nil", "added twice"));
    ck_assert(once("0 info 1 add c 7 1 1\n2 3 1 add c 7 1 1 => 1\n6 7 1 read c => 2 nil", "added twice"));
    ck_assert(once("0 fail 1 add c 7 1 1\n6 7 1 read c => 1 nil", "added twice"));
    ck_assert(once("0 1 1 add c 7 1 1 => 1\n6 7 1 read c => nil nil", "lost add"));
    ck_assert(once("0 1 1 add c 7 1 1 => 1\n2 3 1 add c 7 1 1 => 2", "two answers"));
    ck_assert(once("0 9 1 add c 7 1 1 => 1\n0 9 2 add c 8 1 1 => 1", "lost update"));
    ck_assert(once("0 1 1 add c 7 1 1 => 2\n2 3 2 add c 8 1 1 => 1", "value went back"));
    /* Only the answer tells. */
    ck_assert(once("0 info 1 add c 7 1 1\n2 3 1 add c 7 1 1 => 2", "added twice"));
    ck_assert(once("0 1 1 add c 7 1 1 => 1\n0 1 2 add c 8 1 1 => 2\n2 3 1 add c 7 2 1 => 2", "lost add"));
    /* Two keys have nothing to do with each other. */
    ck_assert_str_eq(verdict_of("once", "0 1 1 add c 7 1 1 => 1\n2 3 1 add d 7 2 1 => 1\n4 5 1 read c => 1 nil"), "");
}
END_TEST

static bool lock(const char *lines, const char *name)
{
    return finds("lock", lines, name);
}

#define MS "000000"

START_TEST(test_lock)
{
    ck_assert_str_eq(verdict_of("lock", "0 1" MS " 1 acquire l 100 => 5\n2" MS " 3" MS " 1 fenced l 5 => 1\n"
                                        "4" MS " 5" MS " 1 release l 5 => 1\n6" MS " 7" MS " 2 acquire l 100 => 9\n"
                                        "8" MS " 9" MS " 2 fenced l 9 => 1\n8" MS " fail 1 fenced l 5\n"
                                        "10" MS " 11" MS " 1 log l r:l:5,9"),
                     "");
    /* After its time anybody may have it. */
    ck_assert_str_eq(verdict_of("lock", "0 1" MS " 1 acquire l 100 => 5\n99" MS " 101" MS " 2 acquire l 100 => 6"), "");
    ck_assert(lock("0 1" MS " 1 acquire l 100 => 5\n50" MS " 51" MS " 2 acquire l 100 => 6", "two holders"));
    ck_assert(lock("param ttl-percent 90\n0 1" MS " 1 acquire l 100 => 5\n50" MS " 51" MS " 2 acquire l 100 => 6",
                   "two holders"));
    ck_assert_str_eq(verdict_of("lock", "param ttl-percent 90\n0 1" MS " 1 acquire l 100 => 5\n90" MS " 91" MS
                                        " 2 acquire l 100 => 6"),
                     "");
    /* Both asked at once and both got it; or one after the other, in an order that nobody knows. */
    ck_assert(lock("0 5" MS " 1 acquire l 100 => 5\n2" MS " 6" MS " 2 acquire l 100 => 6", "two holders"));
    ck_assert(lock("0 9" MS " 1 acquire l 100 => 6\n2" MS " 4" MS " 2 acquire l 100 => 5", "two holders"));
    ck_assert_str_eq(verdict_of("lock", "0 9" MS " 1 acquire l 100 => 6\n2" MS " 4" MS " 2 acquire l 100 => 5\n5" MS
                                        " 6" MS " 2 release l 5 => 1"),
                     "");
    ck_assert_str_eq(verdict_of("lock", "0 5" MS " 1 acquire l 100 => 5\n2" MS " 9" MS " 2 acquire l 100 => 6\n6" MS
                                        " 8" MS " 1 release l 5 => 1"),
                     "");
    /* It was let go of, maybe. */
    ck_assert_str_eq(verdict_of("lock", "0 1" MS " 1 acquire l 100 => 5\n40" MS " info 1 release l 5\n"
                                        "50" MS " 51" MS " 2 acquire l 100 => 6"),
                     "");
    /* It had the lock all the time until its release, although the time was over. */
    ck_assert(lock("0 1" MS " 1 acquire l 10 => 5\n50" MS " 51" MS " 2 acquire l 100 => 6\n60" MS " 61" MS
                   " 1 release l 5 => 1",
                   "two holders"));
    ck_assert(lock("0 1" MS " 1 acquire l 100 => 5\n50" MS " 51" MS " 1 release l 5 => 0", "lost early"));
    ck_assert(lock("0 1 1 acquire l 0 => 5\n50 51 2 acquire l 0 => 5", "token given twice"));
    ck_assert(lock("0 1 1 acquire l 0 => 6\n50 51 2 acquire l 0 => 5", "token went back"));
    ck_assert_str_eq(verdict_of("lock", "0 1 1 acquire l 0 => 6\n50 51 2 acquire other 0 => 5"), "");
    ck_assert(lock("0 1 1 acquire l 0 => 5\n10 11 2 acquire l 0 => 6\n20 21 1 fenced l 5 => 1", "fence ignored"));
    ck_assert_str_eq(verdict_of("lock", "0 1 1 acquire l 0 => 5\n10 20 2 acquire l 0 => 6\n19 21 1 fenced l 5 => 1"),
                     "");
    ck_assert(lock("0 1 1 fenced l 6 => 1\n2 3 2 fenced l 5 => 1", "fence ignored"));
    ck_assert(lock("0 1 1 acquire l 0 => 5\n2 3 1 release l 5 => 1\n4 5 1 release l 5 => 1", "released twice"));
    ck_assert(lock("0 1 1 acquire l 0 => 5\n0 9 2 acquire l 0 => 6\n0 9 3 fenced l 6 => 1\n0 9 4 fenced l 5 => 1\n"
                   "10 11 1 log l r:l:6,5",
                   "log fell"));
    ck_assert(lock("0 9 1 fenced l 6 => 1\n10 11 1 log l r:l:", "lost write"));
    ck_assert(lock("0 9 1 fenced l 6 => 1\n10 11 1 log l r:l:6,6", "refused write in the log"));
    ck_assert(lock("0 fail 1 fenced l 6\n10 11 1 log l r:l:6", "refused write in the log"));
    ck_assert_str_eq(verdict_of("lock", "0 info 1 fenced l 6\n10 11 1 log l r:l:6"), "");
}
END_TEST

/* A lock that works, with clients that are slow to hear of it; then one that forgets a holder now and then. */
START_TEST(test_random_locks)
{
    struct hf_prng r;
    uint32_t bad = 0;

    hf_prng_seed(&r, 17);
    for (uint32_t round = 0; round < 4000; round++) {
        struct hj_history h;
        struct hj_verdict v;
        bool forgets = round % 2;
        int64_t holder_until = 0, token = 0, now = 0, held[4] = {0}, tokens[4] = {0};
        int64_t last_end[4] = {0};
        uint32_t l;

        hj_history_init(&h, "lock");
        l = hj_key(&h, "l");
        for (uint32_t i = 0; i < 40; i++) {
            uint32_t p = (uint32_t)hf_prng_below(&r, 4), op;
            int64_t delay = 1 + (int64_t)hf_prng_below(&r, 3), in[3] = {10}, out[2];

            /* All in milliseconds; an operation takes effect at now + delay. */
            now += 4 + (int64_t)hf_prng_below(&r, 4);
            if (now * 1000000 < last_end[p])
                continue;
            if (held[p] && hf_prng_below(&r, 2)) {
                in[0] = tokens[p];
                op = hj_invoke(&h, now * 1000000, p, 1, HJ_RELEASE, l, in);
                out[0] = holder_until > now + delay && token == tokens[p];
                if (out[0])
                    holder_until = 0;
                held[p] = 0;
            } else if (held[p]) {
                in[0] = tokens[p];
                op = hj_invoke(&h, now * 1000000, p, 1, HJ_FENCED, l, in);
                out[0] = 1;
                if (tokens[p] != token && !forgets) {
                    hj_complete(&h, op, (now + 4) * 1000000, HJ_FAIL, NULL, "FENCED");
                    last_end[p] = (now + 4) * 1000000;
                    continue;
                }
            } else {
                op = hj_invoke(&h, now * 1000000, p, 1, HJ_ACQUIRE, l, in);
                out[0] = HJ_NIL;
                if (holder_until <= now + delay || (forgets && hf_prng_below(&r, 3) == 0)) {
                    holder_until = now + delay + 10;
                    out[0] = tokens[p] = ++token;
                    held[p] = 1;
                }
            }
            hj_complete(&h, op, (now + 4) * 1000000, HJ_OK, out, NULL);
            last_end[p] = (now + 4) * 1000000;
        }
        judge(&h, &v);
        ck_assert_msg(forgets || v.result == HJ_VALID, "round %u: %s %s", round,
                      v.n_anomalies ? v.anomalies[0].name : "", v.n_anomalies ? v.anomalies[0].text : "");
        bad += v.result == HJ_INVALID;
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
    ck_assert_uint_gt(bad, 1000);
}
END_TEST

#define SEC "000000000"

START_TEST(test_availability)
{
    struct hj_history h;
    const struct hj_history *all[1] = {&h};
    struct hj_availability a;
    struct hj_verdict v = {0};

    given(&h, "register",
          "note 2" SEC " begin kill n1\nnote 5" SEC " end kill n1\n1" SEC " 1100000000 1 write x 1 => nil\n"
          "3" SEC " info 1 write x 2\n6" SEC " 7" SEC " 1 write x 3 => nil");
    hj_availability(all, 1, &a);
    ck_assert_uint_eq(a.ok, 2);
    ck_assert_uint_eq(a.info, 1);
    ck_assert_int_eq(a.longest_gap, 5900000000);
    ck_assert_int_eq(a.recovery_max, 2000000000);
    ck_assert_int_eq(a.failover_max, 5000000000);
    ck_assert_int_eq(a.after_last, 2000000000);
    ck_assert_int_eq(a.faults[0].outage_max, 5000000000);
    hj_check_available(&a, 3000000000, &v);
    ck_assert_int_eq(v.result, HJ_VALID);
    hj_check_available(&a, 1000000000, &v);
    ck_assert(hj_found(&v, "slow recovery"));
    hj_verdict_free(&v);
    hj_history_free(&h);
    given(&h, "register", "note 5" SEC " end kill n1\n1 2 1 write x 1 => nil");
    hj_availability(all, 1, &a);
    hj_check_available(&a, 1000000000, &v);
    ck_assert(hj_found(&v, "no progress"));
    hj_verdict_free(&v);
    hj_history_free(&h);
}
END_TEST

/* What was on its way when the fault struck may still succeed; that is not when service came back. */
START_TEST(test_outages)
{
    struct hj_history h;
    const struct hj_history *all[1] = {&h};
    struct hj_availability a;

    given(&h, "register",
          "note 2" SEC " begin kill n1 (leader)\nnote 4" SEC " end kill n1\n1" SEC " 2100000000 1 write x 1 => nil\n"
          "2" SEC " 3500000000 2 write x 2 => nil\n4" SEC " 4100000000 1 write x 3 => nil\n"
          "5" SEC " 9" SEC " 1 write x 4 => nil");
    hj_availability(all, 1, &a);
    ck_assert_uint_eq(a.faults[0].on_leader, 1);
    ck_assert_int_eq(a.faults[0].outage_max, 1400000000);
    ck_assert_int_eq(a.faults[0].recovery_max, 100000000);
    hj_history_free(&h);
}
END_TEST

static enum hj_result result_of(const char *workload, const char *lines)
{
    struct hj_history h;
    struct hj_verdict v;
    enum hj_result result;

    given(&h, workload, lines);
    judge(&h, &v);
    result = v.result;
    ck_assert_uint_eq(v.doubt != NULL, result == HJ_UNDECIDED);
    hj_verdict_free(&v);
    hj_history_free(&h);
    return result;
}

START_TEST(test_silence_is_no_proof)
{
    static const char *const all[] = {"register", "append", "bank",  "session", "bounded", "once", "lock",
                                      "stream",   "queue",  "set",   "counter", "unique",  "ttl",  "list",
                                      "zset",     "wait",   "group", "topic",   "news"};
    struct hf_buf lines = {0};

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_int_eq(result_of(all[i], ""), HJ_UNDECIDED);
    ck_assert_int_eq(result_of("register", "0 fail 1 read x\n2 info 1 write x 1"), HJ_UNDECIDED);
    ck_assert_int_eq(result_of("register", "0 1 1 write x 1 => nil\n2 fail 1 read x"), HJ_VALID);
    /* All writes succeed, and no read of very many. */
    hf_buf_printf(&lines, "0 1 1 write x 1 => nil\n");
    for (unsigned i = 1; i <= 100; i++)
        hf_buf_printf(&lines, "%u fail 1 read x\n", i * 2);
    hf_buf_put_u8(&lines, 0);
    ck_assert_int_eq(result_of("register", (char *)lines.data), HJ_UNDECIDED);
    hf_buf_free(&lines);
}
END_TEST

void add_small_tests(Suite *s)
{
    TCase *t = tcase_create("small");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_bank);
    tcase_add_test(t, test_once);
    tcase_add_test(t, test_lock);
    tcase_add_test(t, test_random_locks);
    tcase_add_test(t, test_availability);
    tcase_add_test(t, test_outages);
    tcase_add_test(t, test_silence_is_no_proof);
    suite_add_tcase(s, t);
}
