/* test_topics.c: producers, fetches and compaction, with lost replies, lagging members and changes of the leader. */
#include "suites.h"
#include "topics.h"

#include <stdlib.h>
#include <string.h>

#define COMPACTED "SET cleanup.policy compact,delete SET segment.bytes 14 SET min.cleanable.dirty.ratio 0"

static struct node *begin(struct sim **s, uint64_t seed, const char *settings)
{
    *s = topics_of(3, seed);
    ck_assert_str_eq(topics_ask(*s, 0, "HF.TOPIC CREATE t %s", settings), "OK");
    return story_leader_now(*s);
}

static int64_t new_producer(struct sim *s)
{
    return strtoll(topics_ask(s, 0, "_producer-init"), NULL, 10);
}

static const char *produce(struct sim *s, int64_t producer, int32_t sequence, const char *records)
{
    topics_batch(&(struct topics_producer){.id = producer, .sequence = sequence}, records);
    return topics_ask(s, 0, "_produce t 0 1 @");
}

static const char *fetch_all(struct sim *s)
{
    return topics_ask(s, 0, "HF.FETCH t 0 FIRST");
}

static struct node *follow_new_leader(struct sim *s, const struct node *old)
{
    struct node *leader = story_leader(s, old, 10000);

    story_connect(s, 0, leader);
    return leader;
}

/* ---- producers ---------------------------------------------------------------------------------------- */

/* The followers store the batch, and the leader crashes before it has applied it. */
START_TEST(test_a_batch_whose_reply_is_lost_is_stored_once)
{
    static struct topics_answer lost;
    struct sim *s;
    struct node *leader = begin(&s, 800, "");
    int64_t producer = new_producer(s);

    story_hang(s, leader, "hf-state", 5000);
    topics_batch(&(struct topics_producer){.id = producer}, "a=1 b=1");
    topics_send(s, 0, &lost, "_produce t 0 1 @");
    story_run(s, 200);
    ck_assert(!lost.is_done);
    story_crash(s, leader);
    follow_new_leader(s, leader);
    ck_assert_str_eq(produce(s, 0, 0, "c=1"), "[[0 2 -1 0]]");
    ck_assert_str_eq(produce(s, producer, 0, "a=1 b=1"), "[[0 0 -1 0]]");

    for (unsigned i = 0; i < 3; i++)
        if (&s->nodes[i] != leader)
            story_crash(s, &s->nodes[i]);
    for (unsigned i = 0; i < 3; i++)
        story_start(s, &s->nodes[i]);
    follow_new_leader(s, NULL);
    ck_assert_str_eq(produce(s, producer, 0, "a=1 b=1"), "[[0 0 -1 0]]");
    ck_assert_str_eq(fetch_all(s), "[[0 3 [[0 1000 a 1 []] [1 1000 b 1 []] [2 1000 c 1 []]]]]");
    story_end(s);
}
END_TEST

/* The first batch is lost with a leader that is cut off, and the second reaches its successor. */
START_TEST(test_the_second_batch_does_not_overtake_the_first)
{
    static struct topics_answer lost;
    struct sim *s;
    struct node *leader = begin(&s, 900, "");
    int64_t producer = new_producer(s);

    story_isolate(s, leader);
    story_connect(s, 1, leader);
    topics_batch(&(struct topics_producer){.id = producer}, "a=1");
    topics_send(s, 1, &lost, "_produce t 0 1 @");
    follow_new_leader(s, leader);
    ck_assert_str_eq(produce(s, producer, 1, "b=1"), "[[45 -1 -1 -1]]");
    ck_assert_str_eq(produce(s, producer, 0, "a=1"), "[[0 0 -1 0]]");
    ck_assert_str_eq(produce(s, producer, 1, "b=1"), "[[0 1 -1 0]]");
    story_end(s);
}
END_TEST

/* ---- fetches ------------------------------------------------------------------------------------------ */

START_TEST(test_a_lagging_node_reports_no_offset_as_out_of_range)
{
    static struct topics_answer answer;
    struct sim *s;
    struct node *leader = begin(&s, 1100, ""), *lagging = story_other(s, leader, NULL);

    story_run(s, 500);
    story_isolate(s, lagging);
    produce(s, 0, 0, "a=1 b=1");
    story_connect(s, 1, lagging);
    topics_send(s, 1, &answer, "_fetch 0 0 0 1000 t 0 2 1000");
    story_run(s, 100);
    story_heal_links(s);
    ck_assert_str_eq(topics_await(s, &answer, 10000), "[[0 0 2 2 '' '']]");
    story_end(s);
}
END_TEST

START_TEST(test_a_deposed_leader_does_not_report_that_nothing_is_new)
{
    static struct topics_answer answer;
    struct sim *s;
    struct node *old = begin(&s, 1101, "");

    story_pause(s, old);
    story_isolate(s, old);
    follow_new_leader(s, old);
    produce(s, 0, 0, "a=1");
    story_resume(old);
    story_connect(s, 1, old);
    topics_send(s, 1, &answer, "_fetch 0 100 1 1000 t 0 0 1000");
    ck_assert_msg(topics_await(s, &answer, 60000)[0] != '[', "%s", answer.text);
    story_end(s);
}
END_TEST

/* ---- compaction --------------------------------------------------------------------------------------- */

static void await_records(struct sim *s, const char *wanted)
{
    for (unsigned i = 0; i < 100 && strcmp(fetch_all(s), wanted) != 0; i++)
        story_run(s, 100);
    ck_assert_str_eq(fetch_all(s), wanted);
}

START_TEST(test_a_member_that_has_missed_a_tombstone_does_not_return_the_key)
{
    static const char left[] = "[[0 4 [[1 1000 b 1 []] [3 1000 c 1 []]]]]";
    struct sim *s;
    struct node *leader = begin(&s, 1400, COMPACTED " SET delete.retention.ms 100"),
                *away = story_other(s, leader, NULL);

    produce(s, 0, 0, "a=1 b=1");
    story_run(s, 2000);
    story_crash(s, away);
    produce(s, 0, 0, "a= c=1");
    await_records(s, left);
    story_start(s, away);
    story_run(s, 3000);
    story_hand_over(s, away);
    story_connect(s, 0, away);
    ck_assert_str_eq(fetch_all(s), left);
    story_end(s);
}
END_TEST

/* Leaves the leader in a pass whose thread has not decoded the first new batch yet. */
static void stall_a_pass(struct sim *s, struct node *leader)
{
    produce(s, 0, 0, "x=1");
    story_run(s, 2000); /* starts the thread */
    hf_sim_node_ration(leader->fake, "hf-cleaner", 0);
    produce(s, 0, 0, "x=2 a=1 b=1");
    produce(s, 0, 0, "a=2");
    story_run(s, 2000);
    ck_assert_ptr_nonnull(strstr(fetch_all(s), "[0 1000 x 1 []]"));
}

/* The first leader continues its pass after another has compacted and trimmed the partition, and after it has been
 * elected again. */
START_TEST(test_two_leaders_compact_one_partition)
{
    static const char left[] = "[[0 6 [[4 1000 a 2 []] [5 1000 b 2 []]]]]";
    struct sim *s;
    struct node *first = begin(&s, 1500, COMPACTED), *second = story_other(s, first, NULL);

    stall_a_pass(s, first);
    story_hand_over(s, second);
    story_connect(s, 0, second);
    await_records(s, "[[0 5 [[1 1000 x 2 []] [3 1000 b 1 []] [4 1000 a 2 []]]]]");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC TRIM t 0 2"), "2");
    story_hand_over(s, first);
    story_connect(s, 0, first);
    produce(s, 0, 0, "b=2");
    hf_sim_node_ration(first->fake, "hf-cleaner", UINT64_MAX);
    await_records(s, left);
    story_end(s);
}
END_TEST

START_TEST(test_a_node_stops_during_a_pass)
{
    struct sim *s;
    struct node *leader = begin(&s, 1501, COMPACTED);

    stall_a_pass(s, leader);
    story_crash(s, leader);
    follow_new_leader(s, leader);
    await_records(s, "[[0 5 [[1 1000 x 2 []] [3 1000 b 1 []] [4 1000 a 2 []]]]]");
    story_end(s);
}
END_TEST

/* ---- deletion ----------------------------------------------------------------------------------------- */

START_TEST(test_nothing_of_a_deleted_topic_meets_its_namesake)
{
    struct sim *s;
    struct node *leader = begin(&s, 2100, COMPACTED);
    int64_t producer = new_producer(s);

    stall_a_pass(s, leader); /* it knows that offset 1 replaces the key x */
    ck_assert_str_eq(produce(s, producer, 0, "p=1"), "[[0 5 -1 0]]");
    ck_assert_str_eq(topics_ask(s, 0, "HF.GROUP COMMIT g t 0 5"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE t"), "1");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t " COMPACTED), "OK");
    ck_assert_str_eq(produce(s, producer, 0, "x=3"), "[[0 0 -1 0]]");
    produce(s, 0, 0, "y=1");
    hf_sim_node_ration(leader->fake, "hf-cleaner", UINT64_MAX);
    story_run(s, 3000);
    ck_assert_str_eq(fetch_all(s), "[[0 2 [[0 1000 x 3 []] [1 1000 y 1 []]]]]");
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "_group-offsets g 0 0 t 0"), "[[t 0 0 -1 "));
    story_end(s);
}
END_TEST

TCase *topic_cases(void)
{
    TCase *tc = tcase_create("topics");

    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_a_batch_whose_reply_is_lost_is_stored_once);
    tcase_add_test(tc, test_the_second_batch_does_not_overtake_the_first);
    tcase_add_test(tc, test_a_lagging_node_reports_no_offset_as_out_of_range);
    tcase_add_test(tc, test_a_deposed_leader_does_not_report_that_nothing_is_new);
    tcase_add_test(tc, test_a_member_that_has_missed_a_tombstone_does_not_return_the_key);
    tcase_add_test(tc, test_two_leaders_compact_one_partition);
    tcase_add_test(tc, test_a_node_stops_during_a_pass);
    tcase_add_test(tc, test_nothing_of_a_deleted_topic_meets_its_namesake);
    return tc;
}
