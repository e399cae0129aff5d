/* test_budget.c: the limit on the memory of all requests together. */
#include "base/payer.h"
#include "engine/budget.h"
#include "fixture.h"

#include <pthread.h>
#include <stdatomic.h>

#define MIB       (UINT64_C(1) << 20)
#define N_THREADS 4

static bool never(void *data)
{
    (void)data;
    return false;
}

static bool at_once(void *data)
{
    (void)data;
    return true;
}

/* 8 MiB are shared, 56 MiB are for one request, and 4 MiB of each are not counted. */
static struct budget new_budget(bool (*must_stop)(void *data))
{
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct budget b = {.must_stop = must_stop};

    limits.total_bytes = 64 * MIB;
    budget_begin(&b, &limits, false);
    return b;
}

START_TEST(one_request_at_a_time_exceeds_the_shared_part)
{
    struct budget a = new_budget(at_once), b = a, c = a;

    ck_assert(budget_set_statement(&a, 60 * MIB) && budget_set_statement(&b, 12 * MIB));
    ck_assert(budget_set_statement(&c, 4 * MIB) && !budget_set_results(&c, MIB));
    ck_assert_int_eq(c.refusal, BUDGET_TIMED_OUT);
    ck_assert(!budget_set_statement(&a, 61 * MIB));
    ck_assert_int_eq(a.refusal, BUDGET_EXCEEDED);
    budget_end_statement(&c, 0);
    ck_assert(budget_set_statement(&a, MIB) && budget_set_results(&c, 30 * MIB));
    budget_end_statement(&c, 30 * MIB);
    ck_assert(!budget_set_statement(&b, 13 * MIB)); /* the results remain until the end of their request */
    budget_end_statement(&a, 0);
    budget_end_statement(&b, 0);
    budget_end_statement(&c, 0);
}
END_TEST

START_TEST(one_writer_at_a_time_has_more_uncounted_memory)
{
    struct hf_sql_limits limits = HF_SQL_LIMITS_DEFAULT;
    struct budget large = new_budget(at_once), shared = large, a = large, b;

    limits.total_bytes = 64 * MIB;
    budget_begin(&a, &limits, true);
    b = a;
    ck_assert(budget_set_statement(&large, 60 * MIB) && budget_set_statement(&shared, 12 * MIB));
    ck_assert(budget_set_statement(&a, 20 * MIB) && budget_set_statement(&b, 4 * MIB));
    ck_assert(!budget_set_statement(&b, 5 * MIB));
    budget_end_statement(&a, 0);
    budget_end_statement(&b, 0);
    ck_assert(budget_set_statement(&b, 20 * MIB));
    budget_end_statement(&b, 0);
    budget_end_statement(&shared, 0);
    budget_end_statement(&large, 0);
}
END_TEST

static atomic_uint_least64_t n_used;
static atomic_bool has_failed;

static void *grow_and_shrink(void *data)
{
    struct budget b = new_budget(never);

    for (uint64_t round = 0; round < 20; round++) {
        uint64_t most = 20 + 2 * round;

        for (uint64_t n = 1; n <= most; n++) {
            if (!budget_set_statement(&b, n * MIB) || ++n_used > 64 + 4 * N_THREADS)
                has_failed = true;
            sched_yield();
        }
        n_used -= most;
        budget_end_statement(&b, 0);
    }
    return data;
}

START_TEST(requests_that_all_grow_finish_within_the_total)
{
    pthread_t threads[N_THREADS];

    for (int i = 0; i < N_THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, grow_and_shrink, NULL), 0);
    for (int i = 0; i < N_THREADS; i++)
        pthread_join(threads[i], NULL);
    ck_assert(!has_failed);
}
END_TEST

START_TEST(a_statement_waits_until_its_timeout)
{
    static const char large[] = "SELECT length(randomblob(30e6))";
    struct budget other = new_budget(never);

    fx.caller.limits.total_bytes = 64 * MIB;
    fx.caller.limits.statement_ms = 20;
    fx.tick_ms = 1;
    ck_assert(budget_set_statement(&other, 60 * MIB));
    EXPECT(query("SELECT length(randomblob(10e6))"), "10000000");
    EXPECT(query(large), "!SQLITE_INTERRUPT");
    EXPECT_MESSAGE("(20 ms) while it waited");
    EXPECT(commit("CREATE TABLE t(v)|INSERT INTO t VALUES (randomblob(30e6))|SELECT count(*) FROM t"),
           "|!SQLITE_INTERRUPT|0");
    budget_end_statement(&other, 0);
    EXPECT(query(large), "30000000");
}
END_TEST

START_TEST(a_user_leaves_some_of_the_shared_part)
{
    struct budget large = new_budget(at_once), same = large, other = large;

    large.user = same.user = 1;
    other.user = 2;
    ck_assert(budget_set_statement(&large, 60 * MIB) && budget_set_statement(&same, 10 * MIB));
    ck_assert(!budget_set_statement(&same, 11 * MIB) && budget_set_statement(&other, 5 * MIB));
    budget_end_statement(&large, 0);
    budget_end_statement(&same, 0);
    budget_end_statement(&other, 0);
}
END_TEST

static struct budget holder, latecomer;

static bool end_holder(void *data)
{
    (void)data;
    budget_end_statement(&holder, 0);
    return latecomer.n_foreign_polls > 1;
}

static bool add_latecomer(void *data)
{
    (void)data;
    ck_assert(budget_set_statement(&latecomer, 60 * MIB));
    return true;
}

/* The callbacks run while their requests wait. */
START_TEST(users_take_turns_at_the_large_part)
{
    struct budget waiter = new_budget(add_latecomer);

    holder = new_budget(never);
    latecomer = new_budget(end_holder);
    holder.user = waiter.user = 1;
    latecomer.user = 2;
    ck_assert(budget_set_statement(&holder, 60 * MIB) && !budget_set_statement(&waiter, 60 * MIB));
    budget_end_statement(&latecomer, 0);
}
END_TEST

START_TEST(a_wait_for_another_user_has_the_queue_timeout_too)
{
    struct budget other = new_budget(never);

    fx.caller.limits.total_bytes = 64 * MIB;
    fx.caller.limits.statement_ms = 20;
    fx.caller.limits.queue_ms = 100;
    fx.tick_ms = other.user = 1;
    ck_assert(budget_set_statement(&other, 60 * MIB));
    EXPECT(query("SELECT length(randomblob(30e6))"), "!SQLITE_INTERRUPT");
    ck_assert(fx.now_ms >= 120 && fx.now_ms < 140);
    budget_end_statement(&other, 0);
}
END_TEST

START_TEST(a_request_does_not_grow_beyond_the_memory_of_the_node)
{
    struct budget a = new_budget(never), b;
    uint64_t before = hf_mem_bytes();

    a.node_bytes = (before + 1030 * MIB) / 2 * 3;
    b = a;
    ck_assert(budget_reserve(&a, 1025 * MIB) && !budget_reserve(&b, 10 * MIB));
    ck_assert(budget_set_statement(&b, 4 * MIB) && !budget_set_statement(&b, 10 * MIB));
    ck_assert_int_eq(b.refusal, BUDGET_SHORT);
    budget_end_statement(&b, 0);
    hf_payer_charge(hf_payer, (int64_t)(100 * MIB));
    ck_assert(budget_set_statement(&b, MIB) && budget_reserve(&b, MIB) && !budget_set_results(&b, MIB));
    hf_payer_charge(hf_payer, -(int64_t)(100 * MIB));
    budget_end_statement(&b, 0);
    ck_assert(budget_reserve(&a, 0) && budget_reserve(&b, 10 * MIB) && budget_reserve(&b, 0));
    ck_assert_uint_eq(hf_mem_bytes(), before);
}
END_TEST

START_TEST(a_request_that_cannot_fit_fails)
{
    fx.caller.limits.total_bytes = 16 * MIB;
    EXPECT(query("SELECT length(randomblob(30e6))|SELECT 1"), "!SQLITE_NOMEM|1");
    EXPECT_MESSAGE("sql-total-memory");
    EXPECT(query(NUMBERS(100) "SELECT zeroblob(100000) FROM n|SELECT 1"), "!SQLITE_NOMEM|1");
    EXPECT_MESSAGE("sql-total-memory");
}
END_TEST

void add_budget_tests(Suite *suite)
{
    TCase *c = tcase_create("budget");

    tcase_add_checked_fixture(c, fixture_set_up, fixture_tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, one_writer_at_a_time_has_more_uncounted_memory);
    tcase_add_test(c, one_request_at_a_time_exceeds_the_shared_part);
    tcase_add_test(c, requests_that_all_grow_finish_within_the_total);
    tcase_add_test(c, a_statement_waits_until_its_timeout);
    tcase_add_test(c, a_user_leaves_some_of_the_shared_part);
    tcase_add_test(c, users_take_turns_at_the_large_part);
    tcase_add_test(c, a_wait_for_another_user_has_the_queue_timeout_too);
    tcase_add_test(c, a_request_does_not_grow_beyond_the_memory_of_the_node);
    tcase_add_test(c, a_request_that_cannot_fit_fails);
    suite_add_tcase(suite, c);
}
