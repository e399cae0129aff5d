/* test_shards_transactions.c: producers, transactions and consumer groups with several shards.
 *
 * Node i is shard i. The topic `near` stays in shard 0, and `far` moves with each split. A producer writes partition
 * NEAR of the one and FAR of the other. */
#include "producers.h"
#include "suites.h"

#include <stdio.h>

#define NEAR         1u
#define FAR          0u
#define LONG_MS      600000
#define SESSION_MS   3000
#define REBALANCE_MS 8000
#define JOIN         "_group-join {a}g '' '' c h consumer 0 %d 8000 range m"

static struct sim *one_shard(unsigned n_all, uint64_t seed)
{
    struct sim *s = story_new(seed);

    topics_begin_idle(s, 1, n_all);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE near PARTITIONS 2 SET placement.tag b"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE far SET placement.tag a"), "OK");
    return s;
}

static void split(struct sim *s, uint32_t parent, enum story_step step)
{
    story_assign(s, parent, parent + 1, 1);
    story_split(s, parent, parent == 0 ? STORY_UPPER : "12288-16383", parent + 1, 1, step);
}

static struct sim *two_shards(unsigned n_all, uint64_t seed)
{
    struct sim *s = one_shard(n_all, seed);

    split(s, 0, STORY_COMPLETE);
    return s;
}

/* Ends a split whose child is cut off from shard 0. */
static void decide(struct sim *s, bool finishes)
{
    if (!finishes)
        story_continue(s, STORY_DECIDED);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
}

static void write_far(struct sim *s, struct producer *p, const char *record)
{
    ck_assert_int_eq(producer_add(s, p, "far", FAR), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_send(s, p, topics_leader(s, "{a}", FAR), "far", FAR, record), HF_KAFKA_NONE);
}

static void write_near(struct sim *s, struct producer *p, const char *record)
{
    ck_assert_int_eq(producer_add(s, p, "near", NEAR), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_send(s, p, &s->nodes[0], "near", NEAR, record), HF_KAFKA_NONE);
}

static const char *far_values(struct sim *s)
{
    return topics_values(s, topics_leader(s, "{a}", FAR), "far", FAR, true);
}

static const char *near_values(struct sim *s)
{
    return topics_values(s, &s->nodes[0], "near", NEAR, true);
}

/* ---- transactions -------------------------------------------------------------------------------- */

/* _i selects the parent, and whether the split finishes. */
START_TEST(test_r310_a_transaction_ends_during_a_split)
{
    uint32_t parent = (uint32_t)_i / 2;
    struct sim *s = parent == 0 ? one_shard(2, 1) : two_shards(3, 1);
    struct producer good = producer_transactional(s, "good", LONG_MS), bad = producer_transactional(s, "bad", LONG_MS);

    write_far(s, &bad, "aborted");
    write_far(s, &good, "one");
    write_near(s, &good, "two");
    ck_assert_int_eq(producer_offset(s, &good, "g", "far", FAR, 7), HF_KAFKA_NONE);
    split(s, parent, STORY_FORKED);
    story_cut_shards(s, 0, parent + 1);
    ck_assert_int_eq(producer_end(s, &good, true), HF_KAFKA_NONE);
    (void)producer_transactional(s, "bad", LONG_MS);
    ck_assert_int_eq(producer_add(s, &good, "far", FAR), HF_KAFKA_NONE);
    decide(s, _i % 2 != 0);

    ck_assert_ptr_eq(topics_leader(s, "{a}", FAR), &s->nodes[parent + _i % 2]);
    ck_assert_str_eq(far_values(s), "one");
    ck_assert_str_eq(near_values(s), "two");
    story_assert_begins(topics_ask(s, 0, "_group-offsets g 1 0 far 0"), "[[far 0 0 7 ");
    ck_assert_int_eq(producer_send(s, &bad, topics_leader(s, "{a}", FAR), "far", FAR, "zombie"),
                     HF_KAFKA_INVALID_PRODUCER_EPOCH);
    ck_assert_int_eq(producer_send(s, &good, topics_leader(s, "{a}", FAR), "far", FAR, "three"), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_end(s, &good, true), HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one three");
    story_end(s);
}
END_TEST

/* The child has the rows of the transaction while it is cut off, but only shard 0 may time it out. */
START_TEST(test_r310_a_timeout_reaches_the_child_of_the_first_split)
{
    struct sim *s = one_shard(2, 2);
    struct producer late = producer_transactional(s, "late", 15000), next = producer_idempotent(s);

    write_far(s, &late, "aborted");
    ck_assert_int_eq(producer_send(s, &next, &s->nodes[0], "far", FAR, "one"), HF_KAFKA_NONE);
    split(s, 0, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_until(s, 500, strstr(topics_ask(s, 0, "_txn-list 0 -1"), "Empty") != NULL);
    decide(s, true);
    ck_assert_ptr_eq(topics_leader(s, "{a}", FAR), &s->nodes[1]);
    ck_assert_str_eq(far_values(s), "one");
    ck_assert_int_eq(producer_end(s, &late, true), HF_KAFKA_PRODUCER_FENCED);
    story_end(s);
}
END_TEST

/* Returns the second element of the last reply. */
static void copy_batch(struct hf_buf *batch)
{
    struct hf_reader in = hf_reader(hf_slice(topics_last()->flat, topics_last()->flat_len));
    struct hf_slice bytes;

    (void)hf_read_bytes(&in, 6);
    (void)hf_read_slice(&in);
    (void)hf_read_u8(&in);
    bytes = hf_read_slice(&in);
    ck_assert(!in.failed);
    hf_buf_put(batch, bytes.ptr, bytes.len);
}

/* A former leader of shard 0 delivers the whole log again. */
START_TEST(test_r310_a_delayed_marker_does_not_end_the_next_transaction)
{
    struct sim *s = two_shards(2, 3);
    struct producer p = producer_transactional(s, "x", LONG_MS);
    struct hf_buf batch = {0};
    struct topics_answer applied;
    struct hf_slice words[2];

    write_far(s, &p, "one");
    ck_assert_int_eq(producer_end(s, &p, true), HF_KAFKA_NONE);
    (void)topics_ask(s, 0, "_common-read 1 0");
    copy_batch(&batch);
    write_far(s, &p, "aborted");
    words[0] = hf_slice_str("_common-rights");
    words[1] = hf_buf_slice(&batch);
    story_connect(s, 1, &s->nodes[1]);
    topics_send_words(s, 1, &applied, &(struct hf_args){words, 2});
    (void)topics_await(s, &applied, 1000);
    ck_assert_int_eq(applied.flat[0], HF_REPLY_INT);
    ck_assert_int_eq(producer_end(s, &p, false), HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one");
    hf_buf_free(&batch);
    story_end(s);
}
END_TEST

/* If a repetition succeeded, the next batch would become a part of the committed transaction. */
START_TEST(test_r311_a_repeated_request_waits_for_the_shard_of_its_partition)
{
    struct sim *s = two_shards(2, 4);
    struct producer p = producer_transactional(s, "x", LONG_MS);

    write_far(s, &p, "one");
    story_cut_shards(s, 0, 1);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_int_eq(producer_end(s, &p, true), PRODUCER_UNKNOWN);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_int_eq(producer_add(s, &p, "far", FAR), PRODUCER_UNKNOWN);
    ck_assert_str_eq(far_values(s), "");
    story_heal_links(s);
    story_until(s, 100, producer_add(s, &p, "far", FAR) == HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one");
    write_far(s, &p, "aborted");

    story_cut_shards(s, 0, 1);
    story_assert_begins(topics_ask(s, 0, "_txn-init x -1 -1 60000"), "UNKNOWN");
    story_heal_links(s);
    p = producer_transactional(s, "x", LONG_MS);
    story_until(s, 100, producer_add(s, &p, "far", FAR) == HF_KAFKA_NONE);
    write_far(s, &p, "two");
    ck_assert_int_eq(producer_end(s, &p, true), HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one two");
    story_end(s);
}
END_TEST

static void restart_coordinator(struct sim *s)
{
    story_crash(s, &s->nodes[0]);
    story_start(s, &s->nodes[0]);
    story_until(s, 5000, hf_sim_leader_of(s, s->shards[0]) != NULL);
    ck_assert(hf_sim_connect(&s->clients[0], &s->nodes[0]));
}

/* A delayed request opens an empty transaction, which the repetition then commits. */
START_TEST(test_r311_a_repeated_commit_waits_after_a_delayed_request)
{
    struct sim *s = two_shards(2, 4);
    struct producer p = producer_transactional(s, "x", LONG_MS);

    write_near(s, &p, "one");
    write_far(s, &p, "one");
    story_cut_shards(s, 0, 1);
    ck_assert_int_eq(producer_end(s, &p, true), PRODUCER_UNKNOWN);
    ck_assert_int_eq(producer_add(s, &p, "near", NEAR), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_end(s, &p, true), PRODUCER_UNKNOWN);
    restart_coordinator(s);
    ck_assert_int_eq(producer_end(s, &p, true), PRODUCER_UNKNOWN);
    story_heal_links(s);
    story_until(s, 100, producer_end(s, &p, true) == HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one");

    /* A shard that has its marker delays no later commit, even under a new leader. */
    write_near(s, &p, "two");
    story_cut_shards(s, 0, 1);
    restart_coordinator(s);
    ck_assert_int_eq(producer_end(s, &p, true), HF_KAFKA_NONE);
    story_heal_links(s);
    story_end(s);
}
END_TEST

START_TEST(test_r311_a_shard_that_is_down_delays_no_other_transaction)
{
    struct sim *s = two_shards(3, 5);
    struct producer p;
    uint64_t began_ms;

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE third PARTITIONS 3 SET placement.tag d"), "OK");
    split(s, 1, STORY_COMPLETE);
    story_pause(s, &s->nodes[2]);
    began_ms = hf_sim_now_ms(s);
    p = producer_transactional(s, "x", LONG_MS);
    for (unsigned i = 0; i < 3; i++) {
        write_near(s, &p, "r");
        ck_assert_int_eq(producer_add(s, &p, "third", 2), HF_KAFKA_NONE);
        ck_assert_int_eq(producer_send(s, &p, &s->nodes[1], "third", 2, "r"), HF_KAFKA_NONE);
        ck_assert_int_eq(producer_end(s, &p, true), HF_KAFKA_NONE);
    }
    ck_assert_uint_lt(hf_sim_now_ms(s) - began_ms, 1000);
    ck_assert_str_eq(topics_values(s, &s->nodes[1], "third", 2, true), "r r r");
    story_resume(&s->nodes[2]);
    story_end(s);
}
END_TEST

START_TEST(test_r314_the_first_split_aborts_a_transaction_with_a_tagged_group)
{
    struct sim *s = one_shard(2, 6);
    struct producer tagged = producer_transactional(s, "tagged", LONG_MS),
                    plain = producer_transactional(s, "plain", LONG_MS);

    ck_assert_int_eq(producer_offset(s, &tagged, "{a}g", "far", FAR, 3), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_end(s, &tagged, true), HF_KAFKA_NONE);
    write_far(s, &tagged, "aborted");
    ck_assert_int_eq(producer_offset(s, &tagged, "{a}g", "far", FAR, 4), HF_KAFKA_NONE);
    write_far(s, &plain, "one");
    ck_assert_int_eq(producer_offset(s, &plain, "g", "far", FAR, 5), HF_KAFKA_NONE);
    split(s, 0, STORY_COMPLETE);

    ck_assert_int_eq(producer_end(s, &tagged, true), HF_KAFKA_PRODUCER_FENCED);
    story_assert_begins(topics_ask(s, 0, "_group-offsets {a}g 1 0 far 0"), "[[far 0 0 3 ");
    ck_assert_int_eq(producer_offset(s, &plain, "{b}g", "far", FAR, 5), HF_KAFKA_INVALID_GROUP_ID);
    ck_assert_int_eq(producer_end(s, &plain, true), HF_KAFKA_NONE);
    story_assert_begins(topics_ask(s, 0, "_group-offsets g 1 0 far 0"), "[[far 0 0 5 ");
    ck_assert_str_eq(far_values(s), "one");
    story_end(s);
}
END_TEST

/* ---- idempotent producers ------------------------------------------------------------------------ */

/* With _i, the shard is skipped, and receives the batches before the producer. */
START_TEST(test_r312_the_second_batch_does_not_overtake_the_first_in_another_shard)
{
    struct sim *s = two_shards(2, 7);
    struct producer p, ahead;

    if (_i)
        story_cut_shards(s, 0, 1);
    ahead = p = producer_idempotent(s);
    ahead.sequences[FAR] = 1;
    ck_assert_int_eq(producer_send(s, &ahead, &s->nodes[1], "far", FAR, "two"), HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
    ck_assert_int_eq(producer_send(s, &p, &s->nodes[1], "far", FAR, "one"), HF_KAFKA_NONE);
    story_heal_links(s);
    story_run(s, 15000);
    p.sequences[FAR] = 0;
    ck_assert_int_eq(producer_send(s, &p, &s->nodes[1], "far", FAR, "one"), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_send(s, &ahead, &s->nodes[1], "far", FAR, "two"), HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one two");
    story_end(s);
}
END_TEST

START_TEST(test_r319_the_child_recognizes_a_batch_from_before_the_split)
{
    struct sim *s = one_shard(2, 8);
    struct producer p = producer_idempotent(s), unanswered = p;

    ck_assert_int_eq(producer_send(s, &p, &s->nodes[0], "far", FAR, "one"), HF_KAFKA_NONE);
    split(s, 0, STORY_COMPLETE);
    ck_assert_int_eq(producer_send(s, &unanswered, &s->nodes[0], "far", FAR, "one"), HF_KAFKA_NOT_LEADER_OR_FOLLOWER);
    ck_assert_int_eq(producer_send(s, &unanswered, &s->nodes[1], "far", FAR, "one"), HF_KAFKA_NONE);
    ck_assert_int_eq(producer_send(s, &p, &s->nodes[1], "far", FAR, "two"), HF_KAFKA_NONE);
    ck_assert_str_eq(far_values(s), "one two");
    story_end(s);
}
END_TEST

/* ---- groups -------------------------------------------------------------------------------------- */

static void join_alone(struct sim *s, int session_ms, char id[64])
{
    ck_assert_int_eq(sscanf(topics_ask(s, 0, JOIN, session_ms), "[-2 %63s 1 ", id), 1);
    story_assert_begins(topics_ask(s, 0, "_group-joined {a}g %s '' 1", id), "[0 ");
    story_assert_begins(topics_ask(s, 0, "_group-sync {a}g %s '' 1 '' '' %s A", id, id), "[0 ");
}

/* The split lasts longer than the session. With _i, it finishes. */
START_TEST(test_r313_a_session_outlasts_the_wait_for_a_split)
{
    struct sim *s = one_shard(2, 9);
    char id[64];

    ck_assert_str_eq(topics_ask(s, 0, "_group-commit g '' '' -1 -1 far 0 1 -1 ''"), "[0]");
    story_assign(s, 0, 1, 1);
    join_alone(s, SESSION_MS, id);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_run(s, 3 * SESSION_MS);
    ck_assert_str_eq(topics_ask(s, 0, "_group-list"), "[[g Empty ''] [{a}g Stable consumer]]");
    if (_i)
        story_heal_links(s);
    story_continue(s, STORY_RESUMED);
    story_heal_links(s);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_str_eq(topics_ask(s, 0, "_group-heartbeat {a}g %s '' 1", id), "0");
        story_run(s, SESSION_MS / 3);
    }
    ck_assert_str_eq(topics_ask(s, 0, "_group-commit {a}g %s '' 1 -1 near 1 9 -1 ''", id), "[0]");
    story_continue(s, STORY_COMPLETE);
    story_run(s, SESSION_MS + 1000);
    ck_assert_str_eq(topics_ask(s, 0, "_group-heartbeat {a}g %s '' 1", id), "25");
    ck_assert_str_eq(topics_ask(s, 0, "_group-list"), _i ? "[[g Empty '']]" : "[[g Empty ''] [{a}g Empty consumer]]");
    if (_i)
        ck_assert_str_eq(topics_ask_at(s, &s->nodes[1], "_group-list"), "[[{a}g Empty consumer]]");
    story_end(s);
}
END_TEST

/* The first member does not join again, so the rebalance ends at its timeout. With _i, the child ends it. Otherwise
 * the timeout passes during the split, which is then canceled. */
START_TEST(test_r313_a_waiting_join_follows_its_group)
{
    struct sim *s = one_shard(2, 10);
    struct topics_answer joined;
    char first[64], second[64];

    story_assign(s, 0, 1, 1);
    join_alone(s, LONG_MS, first);
    ck_assert_int_eq(sscanf(topics_ask(s, 0, JOIN, LONG_MS), "[-2 %63s 2 ", second), 1);
    story_connect(s, 1, &s->nodes[0]);
    topics_send(s, 1, &joined, "_group-joined {a}g %s '' 2", second);
    story_run(s, REBALANCE_MS / 2);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    ck_assert_msg(!joined.is_done, "%s", joined.text);
    if (_i)
        story_assert_begins(topics_await(s, &joined, REBALANCE_MS), "[0 ");
    else
        story_cut_shards(s, 0, 1);
    story_continue(s, STORY_RESUMED);
    story_run(s, 1000);
    ck_assert_str_eq(topics_ask(s, 0, "_group-heartbeat {a}g %s '' 2", first), "25");
    story_assert_begins(topics_ask(s, 0, "_group-joined {a}g %s '' 2", second), "[0 ");
    story_end(s);
}
END_TEST

TCase *shard_transaction_cases(void)
{
    TCase *tc = tcase_create("shard_transactions");

    tcase_add_loop_test(tc, test_r310_a_transaction_ends_during_a_split, 0, 4);
    tcase_add_test(tc, test_r310_a_timeout_reaches_the_child_of_the_first_split);
    tcase_add_test(tc, test_r310_a_delayed_marker_does_not_end_the_next_transaction);
    tcase_add_test(tc, test_r311_a_repeated_request_waits_for_the_shard_of_its_partition);
    tcase_add_test(tc, test_r311_a_repeated_commit_waits_after_a_delayed_request);
    tcase_add_test(tc, test_r311_a_shard_that_is_down_delays_no_other_transaction);
    tcase_add_test(tc, test_r314_the_first_split_aborts_a_transaction_with_a_tagged_group);
    tcase_add_loop_test(tc, test_r312_the_second_batch_does_not_overtake_the_first_in_another_shard, 0, 2);
    tcase_add_test(tc, test_r319_the_child_recognizes_a_batch_from_before_the_split);
    tcase_add_loop_test(tc, test_r313_a_session_outlasts_the_wait_for_a_split, 0, 2);
    tcase_add_loop_test(tc, test_r313_a_waiting_join_follows_its_group, 0, 2);
    return tc;
}
