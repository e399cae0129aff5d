/* test_inline.c: reads between the writes of a connection run at their place in the entry, and writes that change
 * nothing run as reads (R2). */
#include "outcomes.h"
#include "suites.h"

#include "apply/internal.h"
#include "propose/internal.h"
#include "replica/internal.h"

static struct sim *begin(uint64_t seed, unsigned at)
{
    struct sim *s = outcomes_of(seed, at);

    for (unsigned i = 0; i < s->n; i++)
        hf_replica_state(s->nodes[i].node)->reads_take_long = false;
    return s;
}

static void send_pipeline(struct sim *s, struct story_answer a[4])
{
    story_send(s, 0, "INCR n", &a[0]);
    story_send(s, 0, "GET n", &a[1]);
    story_send(s, 0, "INCR n", &a[2]);
    outcomes_send(s, 0, "GET n", &a[3]);
}

static void expect_pipeline(struct sim *s, struct story_answer a[4])
{
    for (unsigned i = 0; i < 4; i++)
        outcomes_expect(s, &a[i], i < 2 ? "2" : "3");
    outcomes_end(s, "GET n", "3");
}

START_TEST(test_r02_a_mixed_pipeline_needs_one_entry)
{
    struct sim *s = begin(9900 + (uint64_t)_i, (unsigned)_i);
    uint64_t before = outcomes_last(&s->nodes[0]);
    struct story_answer a[4];

    send_pipeline(s, a);
    ck_assert(a[3].is_done);
    ck_assert_uint_eq(outcomes_last(&s->nodes[0]), before + 1);
    expect_pipeline(s, a);
}
END_TEST

enum stage { APPENDED, REPLICATED, COMMITTED, STAGES };

/* Each stage, with each fault, at the next leader and at a node that remains a follower. */
START_TEST(test_r02_inline_reads_survive_their_leader)
{
    enum stage stage = (enum stage)(_i % STAGES);
    unsigned at = 1 + _i / STAGES % 2;
    struct sim *s = begin(9910 + (uint64_t)_i, at);
    struct story_answer a[4];

    outcomes_drop_replies(&s->nodes[at]);
    outcomes_starve(stage == APPENDED ? OUTCOMES_FOLLOWERS : 0);
    outcomes_deafen(stage == REPLICATED);
    send_pipeline(s, a);
    ck_assert_uint_eq(outcomes_counter(&s->nodes[0], "dispatch_inline_reads_total"), 2);
    ck_assert(!a[1].is_done);
    outcomes_depose(s, (enum outcomes_fault)(_i / STAGES / 2), &s->nodes[1]);
    expect_pipeline(s, a);
}
END_TEST

/* The next leader commits the entry, or replaces it. */
START_TEST(test_r02_a_deposed_leader_answers_its_inline_reads)
{
    struct sim *s = begin(9940 + (uint64_t)_i, 0);
    struct story_answer a[4];

    outcomes_starve(_i ? OUTCOMES_FOLLOWERS : 0);
    outcomes_deafen(true);
    send_pipeline(s, a);
    outcomes_depose(s, OUTCOMES_ISOLATE, &s->nodes[1]);
    ck_assert(!a[1].is_done);
    story_judge(NULL, NULL);
    story_heal_links(s);
    expect_pipeline(s, a);
}
END_TEST

/* The leader replies that it does not know, and the entry is then committed by its successor. */
START_TEST(test_r02_an_inline_read_outlasts_the_timeout_of_its_leader)
{
    struct sim *s = begin(9945, 2);
    struct story_answer a[3];

    s->nodes[0].node->proposer->config.unknown_timeout_ms = 200;
    outcomes_deafen(true);
    story_send(s, 0, "INCR n", &a[0]);
    story_send(s, 0, "GET n", &a[1]);
    story_send(s, 0, "INCR n", &a[2]);
    story_run(s, 400);
    ck_assert_uint_eq(outcomes_counter(&s->nodes[0], "unknown_outcomes_total"), 2);
    outcomes_depose(s, OUTCOMES_KILL, &s->nodes[1]);
    outcomes_expect(s, &a[1], "2");
    outcomes_expect(s, &a[2], "3");
    outcomes_end(s, "GET n", "3");
}
END_TEST

/* The leader's own client has nobody else to ask, and must not read again behind the later write. */
START_TEST(test_r02_an_inline_read_is_not_repeated_behind_a_write_that_may_have_run)
{
    struct sim *s = begin(9946, 0);
    struct story_answer a[3];

    s->nodes[0].node->proposer->config.unknown_timeout_ms = 200;
    outcomes_deafen(true);
    story_send(s, 0, "INCR n", &a[0]);
    story_send(s, 0, "GET n", &a[1]);
    story_send(s, 0, "INCR n", &a[2]);
    outcomes_expect(s, &a[2], "UNKNOWN");
    outcomes_deafen(false);
    outcomes_expect(s, &a[1], "NOLEADER");
    outcomes_end(s, "GET n", "3");
}
END_TEST

/* The first write has its entry when the read arrives, and another client's write is acknowledged before that. */
START_TEST(test_r02_an_inline_read_sees_what_was_acknowledged_before_it)
{
    struct sim *s = begin(9950, 2);
    struct story_answer a[3];

    outcomes_drop_replies(&s->nodes[2]);
    outcomes_send(s, 0, "SET k 1", &a[0]);
    ck_assert_str_eq(story_ask(s, 1, "INCR n"), "2");
    story_send(s, 0, "GET n", &a[1]);
    outcomes_send(s, 0, "INCR n", &a[2]);
    outcomes_lose(s, &s->nodes[2], true);
    outcomes_expect(s, &a[1], "2");
    outcomes_expect(s, &a[2], "3");
    outcomes_end(s, "GET n", "3");
}
END_TEST

START_TEST(test_r02_an_inline_read_does_not_fail_with_its_writes)
{
    struct sim *s = begin(9952 + (uint64_t)_i, (unsigned)_i);
    struct story_answer a[4];

    s->has_no_model = true;
    story_send(s, 0, "INCRBY n 1", &a[0]);
    story_send(s, 0, "GET n", &a[1]);
    story_send(s, 0, "SET n 7 EX 0", &a[2]);
    story_send(s, 0, "GET n", &a[3]);
    outcomes_expect(s, &a[1], "2");
    outcomes_expect(s, &a[2], "ERR");
    outcomes_expect(s, &a[3], "2");
    outcomes_end(s, "GET n", "2");
}
END_TEST

START_TEST(test_a_client_leaves_during_the_trial_of_its_reads)
{
    struct sim *s = begin(9955, 0);
    struct story_answer busy, a[4];

    story_hang(s, &s->nodes[0], "hf-state", 200);
    outcomes_send(s, 1, "SET k 1", &busy);
    send_pipeline(s, a);
    story_connect(s, 0, &s->nodes[0]);
    outcomes_expect(s, &busy, "OK");
    outcomes_end(s, "GET n", "1");
}
END_TEST

/* ---- guesses ------------------------------------------------------------------------------------------ */

START_TEST(test_an_empty_pop_needs_no_entry)
{
    struct sim *s = begin(9960 + (uint64_t)_i, (unsigned)_i);
    uint64_t before = outcomes_last(&s->nodes[0]);
    struct story_answer a[4];

    ck_assert_str_eq(story_ask(s, 0, "LPOP Q"), "(nil)");
    ck_assert_uint_eq(outcomes_last(&s->nodes[0]), before);
    ck_assert_str_eq(story_ask(s, 1, "RPUSH Q a b"), "2");
    story_send(s, 0, "LPOP Q", &a[0]);
    story_send(s, 0, "LLEN Q", &a[1]);
    story_send(s, 0, "LPOP Q", &a[2]);
    story_send(s, 0, "LPOP Q", &a[3]);
    for (unsigned i = 0; i < 4; i++)
        outcomes_expect(s, &a[i], ((const char *[]){"a", "1", "b", "(nil)"})[i]);
    outcomes_end(s, "LLEN Q", "0");
}
END_TEST

/* It is a write to its client, whose level is only for reads. */
START_TEST(test_r02_a_pop_is_not_empty_because_its_node_lags)
{
    struct sim *s = begin(9965, 2);
    struct story_answer a;

    outcomes_starve(1u << 2);
    ck_assert_str_eq(story_ask(s, 1, "RPUSH Q a"), "1");
    story_send_at(s, 0, "LPOP Q", HF_READ_EVENTUAL, 0, &a);
    story_run(s, OUTCOMES_TRIP_MS);
    outcomes_starve(0);
    outcomes_expect(s, &a, "a");
    outcomes_end(s, "LLEN Q", "0");
}
END_TEST

TCase *inline_cases(void)
{
    TCase *tc = tcase_create("inline");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_r02_a_mixed_pipeline_needs_one_entry, 0, 2);
    tcase_add_loop_test(tc, test_r02_inline_reads_survive_their_leader, 0, STAGES * 2 * OUTCOMES_FAULTS);
    tcase_add_loop_test(tc, test_r02_a_deposed_leader_answers_its_inline_reads, 0, 2);
    tcase_add_test(tc, test_r02_an_inline_read_outlasts_the_timeout_of_its_leader);
    tcase_add_test(tc, test_r02_an_inline_read_is_not_repeated_behind_a_write_that_may_have_run);
    tcase_add_test(tc, test_r02_an_inline_read_sees_what_was_acknowledged_before_it);
    tcase_add_loop_test(tc, test_r02_an_inline_read_does_not_fail_with_its_writes, 0, 2);
    tcase_add_test(tc, test_a_client_leaves_during_the_trial_of_its_reads);
    tcase_add_loop_test(tc, test_an_empty_pop_needs_no_entry, 0, 2);
    tcase_add_test(tc, test_r02_a_pop_is_not_empty_because_its_node_lags);
    return tc;
}
