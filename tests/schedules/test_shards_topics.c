/* test_shards_topics.c: topics, their records and their objects in the tier across splits. With STORY_UPPER, the child
 * gets partition 0 of the topic `a`, and partition 1 of `b`. Node 0 is shard 0, and node 1 its child. */
#include "suites.h"
#include "topics.h"

#include <stdio.h>

#define RECORDS    24u /* three segments */
#define GRACE_MS   5000u
#define TIERED     "SET remote.storage.enable true SET retention.ms -1 SET segment.ms 5000 "
#define AT_ONCE    TIERED "SET local.retention.bytes 0"
#define NOT_LEADER "error 6"

#define assert_has(text, part)                                                                                         \
    do {                                                                                                               \
        const char *all_ = (text);                                                                                     \
        ck_assert_msg(strstr(all_, part) != NULL, "%s", all_);                                                         \
    } while (0)

static void count_file(void *data, const char *path, uint64_t size)
{
    (void)size;
    *(unsigned *)data += strstr(path, "/" HF_RECORDS_DIR_NAME "/") != NULL;
}

static unsigned count_files(const struct node *n)
{
    unsigned count = 0;

    hf_sim_disk_each(hf_sim_node_fs(n->fake), count_file, &count);
    return count;
}

static unsigned count_segments(struct sim *s, const char *state)
{
    unsigned n = 0;

    for (unsigned partition = 0; partition < 2; partition++)
        for (const char *at = topics_ask(s, 0, "HF.TIER SEGMENTS a %u", partition); (at = strstr(at, state)); at++)
            n++;
    return n;
}

static bool agree(struct sim *s, const char *command)
{
    char first[sizeof topics_last()->text];

    snprintf(first, sizeof first, "%s", topics_ask_at(s, &s->nodes[0], "%s", command));
    return first[0] == '[' && strcmp(topics_ask_at(s, &s->nodes[1], "%s", command), first) == 0;
}

static void fill(struct sim *s, const char *topic, unsigned first)
{
    for (uint32_t partition = 0; partition < 2; partition++)
        topics_fill_partition(s, topic, partition, first, RECORDS);
}

static void check(struct sim *s, const char *topic, unsigned count)
{
    for (uint32_t partition = 0; partition < 2; partition++)
        topics_check_partition(s, topics_leader(s, topic, partition), topic, partition, 0, count);
}

/* One shard with the topic `a`, a learner, and an idle node. */
static struct sim *begin(uint64_t seed, bool has_tier, const char *settings)
{
    struct sim *s = story_new(seed);

    if (has_tier)
        hf_sim_tier_begin(s, GRACE_MS);
    topics_begin_idle(s, 1, 3);
    story_until(s, 200, !has_tier || strstr(topics_ask(s, 0, "HF.TIER STATUS"), "configured 1"));
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE a PARTITIONS 2 SET segment.bytes 2000 %s", settings), "OK");
    story_assign(s, 0, 1, 1);
    return s;
}

static void hold_split(struct sim *s)
{
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
}

static void end_split(struct sim *s, bool cancels)
{
    if (cancels)
        story_continue(s, STORY_RESUMED);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, cancels ? 1 : 2);
}

/* Retention deletes all records, and then no object may remain. */
static void end_without_objects(struct sim *s)
{
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER a RESET local.retention.bytes SET retention.ms 1"), "OK");
    story_until(s, 500, hf_sim_tier_count(s) == 0);
    story_until(s, 500, strstr(topics_ask(s, 0, "HF.TIER STATUS"), "unused-objects 0"));
    story_end(s);
}

/* ---- definitions -------------------------------------------------------------------------------------- */

START_TEST(test_r300_a_topic_is_created_again_while_a_shard_is_down)
{
    struct sim *s = topics_of_two(1, 0, 3001);
    struct node *child = &s->nodes[1];

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE a PARTITIONS 2 SET segment.bytes 2000"), "OK");
    fill(s, "a", 0);
    story_until(s, 200, count_files(child) == 3);
    story_crash(s, child);
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC DELETE a"), "UNKNOWN");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE a PARTITIONS 8"), "UNKNOWN");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC DELETE a"), "UNKNOWN");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE a SET retention.ms 1000000"), "UNKNOWN");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC ALTER a PARTITIONS 2"), "UNKNOWN");
    (void)topics_ask(s, 0, "CLIENT PAUSE 100000 WRITE"); /* the child does not confirm it */
    story_start(s, child);
    story_until(s, 200, story_leader_of(s, 1) && agree(s, "_metadata ALL"));
    ck_assert(agree(s, "_topic-settings a"));
    ck_assert_str_eq(topics_values(s, child, "a", 0, false), "");
    ck_assert_str_eq(topics_ask(s, 0, "CLIENT UNPAUSE"), "OK");
    story_until(s, 200, count_files(child) + count_files(&s->nodes[0]) == 0);
    fill(s, "a", 0);
    check(s, "a", RECORDS);
    story_end(s);
}
END_TEST

START_TEST(test_r300_only_shard_0_creates_a_topic_by_use)
{
    struct sim *s = topics_of_two(1, 0, 3002);
    struct node *child = &s->nodes[1];

    topics_set(s, "topic-partitions", "2");
    topics_set(s, "topic-segment-bytes", "2000");
    story_assert_begins(topics_ask_at(s, child, "HF.PRODUCE a VALUE x"), "NOTOPIC");
    assert_has(topics_ask_at(s, child, "_topic-ensure a"), " 2 15495 0]");
    ck_assert(agree(s, "_metadata ALL") && agree(s, "_topic-settings a"));
    fill(s, "a", 0);
    story_until(s, 200, count_files(child) == 3);
    story_end(s);
}
END_TEST

START_TEST(test_r302_a_tag_is_fixed_from_the_first_split_on)
{
    struct sim *s = begin(3021, false, "SET placement.tag b");

    assert_has(topics_ask(s, 0, "HF.TOPIC ALTER a SET placement.tag {d}"), "invalid value");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER a SET placement.tag d"), "OK");
    fill(s, "a", 0);
    hold_split(s);
    assert_has(topics_ask(s, 0, "HF.TOPIC ALTER a SET placement.tag b"), "cannot be changed");
    end_split(s, false);
    assert_has(topics_ask(s, 0, "HF.TOPIC ALTER a RESET *"), "cannot be changed");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER a SET placement.tag d PARTITIONS 3"), "OK");
    for (uint32_t partition = 0; partition < 2; partition++)
        topics_check_partition(s, &s->nodes[1], "a", partition, 0, RECORDS);
    ck_assert_str_eq(topics_values(s, &s->nodes[1], "a", 2, false), "");
    ck_assert_str_eq(topics_values(s, &s->nodes[0], "a", 2, false), NOT_LEADER);
    story_end(s);
}
END_TEST

/* ---- records ------------------------------------------------------------------------------------------ */

static void assert_refuses(struct sim *s, struct node *n, const char *topic, unsigned partition)
{
    (void)topics_batch(NULL, "lost");
    ck_assert_str_eq(topics_ask_at(s, n, "_produce %s %u 0 @", topic, partition), "[[6 -1 -1 -1]]");
    ck_assert_str_eq(topics_ask_at(s, n, "_topic-trim %s %u -1", topic, partition), "[[6 -1]]");
    ck_assert_str_eq(topics_ask_at(s, n, "_offsets 0 %s %u -1", topic, partition), "[[6 -1 -1]]");
    ck_assert_str_eq(topics_ask_at(s, n, "_partition-sizes %s %u", topic, partition), "[-1]");
    ck_assert_str_eq(topics_ask_at(s, n, "_partition-producers %s %u", topic, partition), "[[6 []]]");
    ck_assert_str_eq(topics_values(s, n, topic, partition, false), NOT_LEADER);
}

START_TEST(test_r301_r303_records_and_new_topics_survive_a_split_and_its_cancellation)
{
    struct sim *s = begin(3031, false, "");
    bool cancels = _i == 1;

    fill(s, "a", 0);
    hold_split(s);
    assert_refuses(s, &s->nodes[0], "a", 0);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b PARTITIONS 2 SET segment.bytes 2000"), "OK");
    topics_check_partition(s, &s->nodes[0], "a", 1, 0, RECORDS);
    end_split(s, cancels);
    fill(s, "a", RECORDS);
    fill(s, "b", 0);
    check(s, "a", 2 * RECORDS);
    check(s, "b", RECORDS);
    if (!cancels) {
        assert_refuses(s, &s->nodes[0], "a", 0);
        assert_refuses(s, &s->nodes[1], "a", 1);
    }
    story_until(s, 200,
                count_files(&s->nodes[0]) == (cancels ? 18 : 9) && count_files(&s->nodes[1]) == (cancels ? 0 : 9));
    story_end(s);
}
END_TEST

START_TEST(test_r304_retention_waits_for_the_decision_of_a_split)
{
    struct sim *s = begin(3041, false, "SET retention.ms 10000");

    fill(s, "a", 0);
    hold_split(s);
    story_run(s, 20000);
    ck_assert_uint_eq(count_files(&s->nodes[0]), 3);
    ck_assert_uint_eq(count_files(&s->nodes[1]), 6);
    end_split(s, _i == 1);
    story_until(s, 500, count_files(&s->nodes[0]) + count_files(&s->nodes[1]) == 0);
    story_end(s);
}
END_TEST

/* The cancellation of a first split also removes the shard's id, which starts the duties by itself. */
START_TEST(test_r308_retention_resumes_after_a_second_split_is_canceled)
{
    struct sim *s = begin(3082, false, "SET retention.ms 10000");

    story_split(s, 0, "100-101", 1, 1, STORY_COMPLETE);
    story_assign(s, 0, 2, 1);
    fill(s, "a", 0);
    story_split(s, 0, STORY_UPPER, 2, 1, STORY_FORKED);
    story_cut_shards(s, 0, 2);
    story_run(s, 20000);
    ck_assert_uint_eq(count_files(&s->nodes[0]), 3);
    story_continue(s, STORY_RESUMED);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 2);
    story_until(s, 500, count_files(&s->nodes[0]) == 0);
    story_end(s);
}
END_TEST

START_TEST(test_r308_a_waiting_fetch_ends_when_its_partition_leaves)
{
    struct sim *s = begin(3081, false, "");
    static struct topics_answer leaving, staying;

    story_connect(s, 1, &s->nodes[0]);
    story_connect(s, 2, &s->nodes[0]);
    topics_send(s, 1, &leaving, "_fetch 0 100000 1 1000 a 0 0 1000");
    topics_send(s, 2, &staying, "_fetch 0 100000 1 1000 a 1 0 1000");
    story_run(s, 500);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_APPLIED);
    story_assert_begins(topics_await(s, &leaving, 1000), "[[6 ");
    story_continue(s, STORY_COMPLETE);
    ck_assert(!staying.is_done);
    topics_fill_partition(s, "a", 1, 0, 1);
    story_assert_begins(topics_await(s, &staying, 1000), "[[0 ");
    story_end(s);
}
END_TEST

START_TEST(test_the_cleanup_takes_many_partitions_and_segments_in_steps)
{
    struct sim *s = begin(3091, false, "SET segment.bytes 14");

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE many PARTITIONS 1500"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b PARTITIONS 2 SET segment.bytes 2000"), "OK");
    topics_fill_partition(s, "a", 0, 0, 300);
    fill(s, "b", 0);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    story_until(s, 200, count_files(&s->nodes[0]) == 3 && count_files(&s->nodes[1]) == 303);
    topics_check_partition(s, &s->nodes[1], "a", 0, 290, 10);
    check(s, "b", RECORDS);
    story_end(s);
}
END_TEST

/* ---- the tier ----------------------------------------------------------------------------------------- */

/* The segments are remote, or also in the files. */
START_TEST(test_r305_r306_a_child_and_a_grandchild_keep_the_objects_of_their_ancestors)
{
    struct sim *s = begin(3051, true, _i == 0 ? AT_ONCE : TIERED);
    char segments[sizeof topics_last()->text];

    fill(s, "a", 0);
    story_until(s, 200, count_segments(s, _i == 0 ? "remote" : "uploaded") == 6);
    snprintf(segments, sizeof segments, "%s", topics_ask(s, 0, "HF.TIER SEGMENTS a 0"));
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_COMPLETE);
    story_run(s, 3 * GRACE_MS);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TIER SEGMENTS a 0"), segments);
    ck_assert_uint_eq(hf_sim_tier_count(s), 6);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER a " AT_ONCE), "OK");
    story_until(s, 200, count_files(&s->nodes[0]) + count_files(&s->nodes[1]) + count_files(&s->nodes[2]) == 0);
    check(s, "a", RECORDS);
    end_without_objects(s);
}
END_TEST

START_TEST(test_an_upload_that_overlaps_a_split_leaves_one_object_for_each_segment)
{
    struct sim *s = begin(3052, true, "SET segment.ms 5000");

    fill(s, "a", 0);
    story_until(s, 200, count_segments(s, "local") == 6);
    story_hang(s, &s->nodes[0], "hf-tier-put", 10000);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER a " AT_ONCE), "OK");
    story_until(s, 200, count_segments(s, "uploading") == 6);
    hold_split(s);
    ck_assert_uint_eq(hf_sim_tier_count(s), 0);
    story_until(s, 200, hf_sim_tier_count(s) == 6);
    end_split(s, _i == 1);
    story_until(s, 500, count_segments(s, "remote") == 6);
    story_run(s, 3 * GRACE_MS);
    ck_assert_uint_eq(hf_sim_tier_count(s), 6);
    check(s, "a", RECORDS);
    end_without_objects(s);
}
END_TEST

/* The command is what the parent's leader may have planned just before the split. */
START_TEST(test_r307_a_parent_names_no_object_for_a_partition_that_leaves)
{
    struct sim *s = begin(3071, true, TIERED);

    fill(s, "a", 0);
    story_until(s, 200, count_segments(s, "uploaded") == 6);
    hold_split(s);
    ck_assert_str_eq(topics_ask(s, 0, "_tier-name 1 late/1-0-1-9.seg"), "OK");
    story_run(s, 3 * GRACE_MS);
    ck_assert_uint_eq(hf_sim_tier_count(s), 6);
    end_split(s, false);
    end_without_objects(s);
}
END_TEST

START_TEST(test_only_the_parent_deletes_the_objects_that_were_unused_before_a_split)
{
    struct sim *s = begin(3053, true, AT_ONCE);

    fill(s, "a", 0);
    story_until(s, 200, count_segments(s, "remote") == 6);
    hf_sim_tier_set_down(s, true);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC TRIM a 0 16"), "16");
    hold_split(s);
    end_split(s, _i == 1);
    assert_has(topics_ask(s, 0, "HF.TIER STATUS"), "unused-objects 2 ");
    hf_sim_tier_set_down(s, false);
    story_until(s, 500, hf_sim_tier_count(s) == 4);
    story_run(s, 3 * GRACE_MS);
    topics_check_partition(s, topics_leader(s, "a", 0), "a", 0, 16, 8);
    end_without_objects(s);
}
END_TEST

/* Before the decision, or before the cleanup has reached the partitions. */
START_TEST(test_a_topic_that_is_deleted_during_a_split_leaves_no_object)
{
    struct sim *s = begin(3054, true, AT_ONCE);

    fill(s, "a", 0);
    story_until(s, 200, count_segments(s, "remote") == 6);
    if (_i == 2)
        story_split(s, 0, STORY_UPPER, 1, 1, STORY_DECIDED);
    else
        hold_split(s);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE a"), "1");
    end_split(s, _i == 1);
    story_until(s, 500, hf_sim_tier_count(s) == 0);
    story_end(s);
}
END_TEST

/* _tier-name gives the cluster the state of a restored backup. It adopts the objects before or after the split. */
START_TEST(test_r306_a_child_deletes_the_objects_of_a_predecessor_only_after_their_adoption)
{
    struct sim *s = begin(3061, true, "");

    fill(s, "a", 0);
    ck_assert_str_eq(topics_ask(s, 0, "_tier-name 1 predecessor/1-0-1-1.seg 4 predecessor/1-1-4-1.seg"), "OK");
    if (_i == 0)
        ck_assert_str_eq(topics_ask(s, 0, "HF.TIER ADOPT"), "OK");
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE a"), "1");
    story_run(s, 3 * GRACE_MS);
    if (_i == 1) {
        assert_has(topics_ask(s, 0, "HF.TIER STATUS"), "adopted 0 unused-objects 2 ");
        ck_assert_str_eq(topics_ask_at(s, &s->nodes[1], "HF.TIER ADOPT"), "OK");
        story_run(s, 3 * GRACE_MS);
    }
    assert_has(topics_ask(s, 0, "HF.TIER STATUS"), "adopted 1 unused-objects 0 ");
    story_end(s);
}
END_TEST

TCase *placed_topic_cases(void)
{
    TCase *tc = tcase_create("placed-topics");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_r300_a_topic_is_created_again_while_a_shard_is_down);
    tcase_add_test(tc, test_r300_only_shard_0_creates_a_topic_by_use);
    tcase_add_test(tc, test_r302_a_tag_is_fixed_from_the_first_split_on);
    tcase_add_loop_test(tc, test_r301_r303_records_and_new_topics_survive_a_split_and_its_cancellation, 0, 2);
    tcase_add_loop_test(tc, test_r304_retention_waits_for_the_decision_of_a_split, 0, 2);
    tcase_add_test(tc, test_r308_retention_resumes_after_a_second_split_is_canceled);
    tcase_add_test(tc, test_r308_a_waiting_fetch_ends_when_its_partition_leaves);
    tcase_add_test(tc, test_the_cleanup_takes_many_partitions_and_segments_in_steps);
    tcase_add_loop_test(tc, test_r305_r306_a_child_and_a_grandchild_keep_the_objects_of_their_ancestors, 0, 2);
    tcase_add_loop_test(tc, test_an_upload_that_overlaps_a_split_leaves_one_object_for_each_segment, 0, 2);
    tcase_add_test(tc, test_r307_a_parent_names_no_object_for_a_partition_that_leaves);
    tcase_add_loop_test(tc, test_only_the_parent_deletes_the_objects_that_were_unused_before_a_split, 0, 2);
    tcase_add_loop_test(tc, test_a_topic_that_is_deleted_during_a_split_leaves_no_object, 0, 3);
    tcase_add_loop_test(tc, test_r306_a_child_deletes_the_objects_of_a_predecessor_only_after_their_adoption, 0, 2);
    return tc;
}
