/* test_shards_topic_commands.c: HF.PRODUCE and HF.FETCH with outdated definitions, and across splits. Node 0 is shard
 * 0, node 1 is shard 1, and node 2 is idle. */
#include "suites.h"
#include "topics.h"

#include "batch/batch.h"

#define WAIT_MS  20000u
#define STALE_MS 8000u /* longer than two changes wait for the shard */

static struct topics_answer answers[PIPELINE_MAX + 1];
static uint64_t stale_until_ms;

/* Client 1 uses node 1, which has cached the topic `b` in the slot of {b}. That node then applies nothing for a while,
 * so it does not notice changes. */
static struct sim *with_stale_node(const char *options, uint64_t seed)
{
    struct sim *s = topics_of_two(1, 0, seed);

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b %s", options), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "SQL.DATABASE CREATE b"), "OK");
    story_connect(s, 1, &s->nodes[1]);
    ck_assert_str_eq(topics_ask(s, 1, "HF.PRODUCE b VALUE old"), "[0 0]");
    story_hang(s, &s->nodes[1], "hf-state", STALE_MS);
    stale_until_ms = hf_sim_now_ms(s) + STALE_MS;
    return s;
}

static void stay_stale_for(struct sim *s, uint64_t ms)
{
    ck_assert_uint_lt(hf_sim_now_ms(s) + ms, stale_until_ms);
    story_run(s, stale_until_ms - ms - hf_sim_now_ms(s));
}

static void create_again(struct sim *s, const char *tag)
{
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE b"), "1");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE b SET placement.tag %s", tag),
                        tag[0] == 'a' ? "UNKNOWN" : "OK");
    stay_stale_for(s, 200);
}

/* Shard 0 owns both slots. The statement has run when the claim is refused, and must leave no trace. */
START_TEST(test_r335_a_transaction_with_a_stale_definition_has_no_effect)
{
    static const char *const transaction =
        "HF.TXN THEN 3 2 INCR {b}n 4 SQL.EXEC DATABASE b CREATE/**/TABLE/**/t(x) 4 HF.PRODUCE b VALUE x";
    struct sim *s = with_stale_node("SET placement.tag b", 1);

    create_again(s, _i == 0 ? "c" : "b");
    topics_send(s, 1, &answers[0], "%s", transaction);
    story_assert_begins(topics_await(s, &answers[0], WAIT_MS), _i == 0 ? "CROSSSLOT" : "[1 [1 [");
    ck_assert_str_eq(topics_ask(s, 0, "GET {b}n"), _i == 0 ? "(nil)" : "1");
    ck_assert_str_eq(topics_values(s, &s->nodes[0], "b", 0, true), _i == 0 ? "" : "x");
    ck_assert_int_eq(strstr(topics_ask(s, 0, "SQL.EXEC DATABASE b CREATE/**/TABLE/**/t(x)"), "exists") != NULL, _i);
    story_end(s);
}
END_TEST

static void send_records(struct sim *s, const char *options, unsigned first, unsigned n)
{
    for (unsigned i = first; i < first + n; i++)
        topics_send(s, 1, &answers[i], "HF.PRODUCE b %s VALUE %u", options, i);
}

static void expect_in_order(struct sim *s, unsigned partition, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char expected[32];

        snprintf(expected, sizeof expected, "[%u %u]", partition, i);
        ck_assert_str_eq(topics_await(s, &answers[i], WAIT_MS), expected);
    }
}

/* The new shard of the topic receives its definition only after the commands have been refused. */
START_TEST(test_r335_records_follow_a_topic_that_was_created_again)
{
    struct sim *s = with_stale_node("SET placement.tag b", 2);

    create_again(s, "a");
    send_records(s, "", 0, 3);
    topics_send(s, 1, &answers[3], "HF.FETCH b 0 2");
    expect_in_order(s, 0, 3);
    story_assert_begins(topics_await(s, &answers[3], WAIT_MS), "[[0 3 [[2 ");
    ck_assert_str_eq(topics_values(s, &s->nodes[1], "b", 0, true), "0 1 2");
    story_end(s);
}
END_TEST

/* The first record is on its way to shard 0 when the node learns that it belongs in shard 1. */
START_TEST(test_r336_a_new_definition_waits_for_the_records_in_flight)
{
    struct sim *s = with_stale_node("PARTITIONS 1", 3);
    char key[] = "KEY a";

    while (hf_partition_of_key(hf_slice_str(key + 4), 2) != 1)
        key[4]++;
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC ALTER b PARTITIONS 2"), "UNKNOWN");
    stay_stale_for(s, 10);
    story_hang(s, &s->nodes[0], "hf-journal", 150);
    send_records(s, key, 0, 1);
    story_run(s, 60);
    send_records(s, key, 1, 1);
    expect_in_order(s, 1, 2);
    story_end(s);
}
END_TEST

/* The script names no topic, so no shard would refuse it. */
START_TEST(test_r336_a_script_waits_for_the_records_in_flight)
{
    struct sim *s = with_stale_node("SET placement.tag b", 4);

    create_again(s, "b");
    send_records(s, "", 0, 1);
    topics_send(s, 1, &answers[1], "EVAL return(redis.call('HF.PRODUCE','b','VALUE',1)) 1 {b}");
    expect_in_order(s, 0, 2);
    story_end(s);
}
END_TEST

/* Shard 1 has missed the creation, and receives it at about the same time as the records. */
START_TEST(test_r336_records_wait_for_a_shard_that_lacks_the_definition)
{
    struct sim *s = topics_of_two(1, 0, 5 + (uint64_t)_i);

    story_cut_shards(s, 0, 1);
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE b SET placement.tag a"), "UNKNOWN");
    story_connect(s, 1, &s->nodes[0]);
    story_heal_links(s);
    while (!hf_mesh_reaches_leader(hf_replica_mesh(s->nodes[0].node), 1)) /* until then the shard is down */
        ck_assert(story_step(s));
    for (unsigned i = 0; i < PIPELINE_MAX; i++) {
        send_records(s, "", i, 1);
        story_run(s, 5 * (uint64_t)_i);
    }
    expect_in_order(s, 0, PIPELINE_MAX);
    story_end(s);
}
END_TEST

/* Partition 1 moves from shard 1 to a child. The client is connected to shard 0 or to the parent. */
START_TEST(test_r231_records_keep_their_order_across_a_split)
{
    struct sim *s = topics_of_two(1, 1, 10 + (uint64_t)_i);

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b PARTITIONS 2"), "OK");
    story_connect(s, 1, &s->nodes[_i % 2]);
    send_records(s, "PARTITION 1", 0, 1);
    expect_in_order(s, 1, 1);
    story_assign(s, 1, 2, 1);
    story_split(s, 1, "11000-12000", 2, 1, STORY_LOGGED);
    for (unsigned i = 1; i < PIPELINE_MAX; i++) {
        send_records(s, "PARTITION 1", i, 1);
        story_run(s, 1 + (uint64_t)_i / 2);
    }
    story_continue(s, STORY_DECIDED);
    send_records(s, "PARTITION 1", PIPELINE_MAX, 1);
    expect_in_order(s, 1, PIPELINE_MAX + 1);
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(topics_values(s, &s->nodes[2], "b", 1, true), "0 1 2 3 4");
    story_end(s);
}
END_TEST

/* The child has a new record before the fetch arrives there. */
START_TEST(test_r337_a_blocked_fetch_keeps_its_end_across_a_split)
{
    struct sim *s = topics_of_two(1, 1, 20);

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE b VALUE old"), "[0 0]");
    story_connect(s, 1, &s->nodes[1]);
    topics_send(s, 1, &answers[0], "HF.FETCH b 0 END BLOCK 0");
    story_assign(s, 0, 2, 1);
    story_split(s, 0, "3000-4000", 2, 1, STORY_APPLIED);
    story_pause(s, &s->nodes[1]);
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE b VALUE new"), "[0 1]");
    story_resume(&s->nodes[1]);
    story_assert_begins(topics_await(s, &answers[0], WAIT_MS), "[[0 2 [[1 ");
    story_end(s);
}
END_TEST

TCase *topic_command_cases(void)
{
    TCase *tc = tcase_create("topic commands");

    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, test_r335_a_transaction_with_a_stale_definition_has_no_effect, 0, 2);
    tcase_add_test(tc, test_r335_records_follow_a_topic_that_was_created_again);
    tcase_add_test(tc, test_r336_a_new_definition_waits_for_the_records_in_flight);
    tcase_add_test(tc, test_r336_a_script_waits_for_the_records_in_flight);
    tcase_add_loop_test(tc, test_r336_records_wait_for_a_shard_that_lacks_the_definition, 0, 2);
    tcase_add_loop_test(tc, test_r231_records_keep_their_order_across_a_split, 0, 4);
    tcase_add_test(tc, test_r337_a_blocked_fetch_keeps_its_end_across_a_split);
    return tc;
}
