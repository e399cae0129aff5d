/* test_transactions.c: Kafka's transactions, with requests that are repeated, delayed or sent by a former producer. */
#include "suites.h"
#include "topics.h"

#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MS 60000

/* An instance of a producer with its connection. */
struct producer {
    const char *id;
    struct topics_producer by;
    int64_t seen;
    char words[64]; /* id, producer and epoch */
};

static struct sim *begin(uint64_t seed)
{
    struct sim *s = topics_of(3, seed);

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t"), "OK");
    return s;
}

static struct producer init_as(struct sim *s, const char *id, int64_t producer, int epoch, int timeout_ms)
{
    const char *reply = topics_ask(s, 0, "_txn-init %s %" PRId64 " %d %d", id, producer, epoch, timeout_ms);
    struct producer p = {.id = id, .by.is_transactional = true};
    char *rest;

    ck_assert_msg(strncmp(reply, "[0 ", 3) == 0, "%s", reply);
    p.by.id = strtoll(reply + 3, &rest, 10);
    p.by.epoch = (int16_t)strtol(rest, NULL, 10);
    snprintf(p.words, sizeof p.words, "%s %" PRId64 " %d", id, p.by.id, p.by.epoch);
    return p;
}

static struct producer init(struct sim *s, const char *id)
{
    return init_as(s, id, -1, -1, TIMEOUT_MS);
}

/* Notes the revision of a reply as the front does, and returns its first error. */
static long error_of(struct producer *p, const char *reply)
{
    char *rest;

    ck_assert_msg(reply[0] == '[', "%s", reply);
    p->seen = strtoll(reply + 1, &rest, 10);
    return strtol(rest, NULL, 10);
}

static long add(struct sim *s, struct producer *p)
{
    return error_of(p, topics_ask(s, 0, "_txn-add %s t 0", p->words));
}

static long produce(struct sim *s, struct producer *p, const char *record)
{
    long error;

    topics_batch(&p->by, record);
    error = strtol(topics_ask(s, 0, "_produce t 0 0 @") + 2, NULL, 10);
    p->by.sequence += error == HF_KAFKA_NONE;
    return error;
}

static void write_record(struct sim *s, struct producer *p, const char *record)
{
    ck_assert_int_eq(add(s, p), HF_KAFKA_NONE);
    ck_assert_int_eq(produce(s, p, record), HF_KAFKA_NONE);
}

static long end(struct sim *s, struct producer *p, bool is_commit)
{
    return error_of(p, topics_ask(s, 0, "_txn-end %s %" PRId64 " %d", p->words, p->seen, is_commit));
}

/* sender: member, instance and generation */
static long pend(struct sim *s, struct producer *p, const char *sender, int offset)
{
    return error_of(
        p, topics_ask(s, 0, "_txn-offsets %s %" PRId64 " g %s t 0 %d -1 ''", p->words, p->seen, sender, offset));
}

static long add_group(struct sim *s, struct producer *p)
{
    return error_of(p, topics_ask(s, 0, "_txn-add-group %s g", p->words));
}

static const char *stable_offset(struct sim *s)
{
    return topics_ask(s, 0, "_group-offsets g 1 0 t 0");
}

static bool is_visible(struct sim *s, int from, const char *record)
{
    const char *reply = topics_ask(s, 0, "HF.FETCH t 0 %d", from);

    ck_assert_msg(topics_last()->flat[0] != HF_REPLY_ERROR, "%s", reply);
    return strstr(reply, record) != NULL;
}

static void expect_offsets(struct sim *s, int stable, int end_offset)
{
    const char *reply = topics_ask(s, 0, "HF.TOPIC OFFSETS t");
    char expected[64];

    snprintf(expected, sizeof expected, "stable %d end %d ", stable, end_offset);
    ck_assert_msg(strstr(reply, expected), "%s lacks \"%s\"", reply, expected);
}

static void replace_leader(struct sim *s)
{
    struct node *old = story_leader_now(s);

    story_crash(s, old);
    story_connect(s, 0, story_leader(s, old, 10000));
    story_start(s, old);
}

START_TEST(test_a_batch_after_its_marker_is_refused)
{
    struct sim *s = begin(1);
    struct producer p = init(s, "x");

    ck_assert_int_eq(produce(s, &p, "early"), HF_KAFKA_INVALID_TXN_STATE);
    write_record(s, &p, "one");
    ck_assert_int_eq(end(s, &p, false), HF_KAFKA_NONE);
    ck_assert_int_eq(produce(s, &p, "late"), HF_KAFKA_INVALID_TXN_STATE);
    expect_offsets(s, 2, 2);
    story_end(s);
}
END_TEST

START_TEST(test_a_commit_is_repeated_at_the_next_leader)
{
    struct sim *s = begin(2);
    struct producer p = init(s, "x"), unanswered;

    write_record(s, &p, "one");
    ck_assert(!is_visible(s, 0, "one"));
    unanswered = p;
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    replace_leader(s);
    ck_assert_int_eq(end(s, &unanswered, true), HF_KAFKA_NONE);
    ck_assert_int_eq(end(s, &unanswered, false), HF_KAFKA_INVALID_TXN_STATE);
    ck_assert(is_visible(s, 0, "one"));
    expect_offsets(s, 2, 2);
    story_end(s);
}
END_TEST

START_TEST(test_a_delayed_commit_does_not_end_the_next_transaction)
{
    struct sim *s = begin(3);
    struct node *paused = story_other(s, story_leader_now(s), NULL);
    struct producer p = init(s, "x"), abandoned;
    static struct topics_answer delayed;

    write_record(s, &p, "one");
    abandoned = p;
    story_connect(s, 1, paused);
    story_pause(s, paused);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    write_record(s, &p, "two");
    story_resume(paused);
    topics_send(s, 1, &delayed, "_txn-end %s %" PRId64 " 1", abandoned.words, abandoned.seen);
    ck_assert_int_eq(error_of(&abandoned, topics_await(s, &delayed, 10000)), HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    ck_assert_int_eq(end(s, &p, false), HF_KAFKA_NONE);
    ck_assert(is_visible(s, 0, "one") && !is_visible(s, 0, "two"));

    /* A client whose connection has only seen an old revision succeeds with its second attempt. */
    write_record(s, &p, "three");
    p.seen = 0;
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    ck_assert(is_visible(s, 0, "three"));
    story_end(s);
}
END_TEST

START_TEST(test_delayed_offsets_do_not_replace_later_ones)
{
    struct sim *s = begin(4);
    struct producer p = init(s, "x"), abandoned;

    ck_assert_int_eq(add_group(s, &p), HF_KAFKA_NONE);
    abandoned = p;
    ck_assert_int_eq(pend(s, &p, "'' '' -1", 5), HF_KAFKA_NONE);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    ck_assert_int_eq(add_group(s, &p), HF_KAFKA_NONE);
    ck_assert_int_eq(pend(s, &p, "'' '' -1", 9), HF_KAFKA_NONE);
    ck_assert_int_eq(pend(s, &abandoned, "'' '' -1", 5), HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    ck_assert_str_eq(stable_offset(s), "[[t 0 0 9 -1 '']]");
    story_end(s);
}
END_TEST

/* The long transaction begins before every fetch and ends after a short one, which is aborted too. */
START_TEST(test_a_fetch_begins_inside_an_aborted_transaction)
{
    struct sim *s = begin(5);
    struct producer lengthy = init(s, "x"), brief = init(s, "y");

    write_record(s, &lengthy, "bad");
    write_record(s, &brief, "bad");
    topics_fill(s, "t", 2, 8);
    ck_assert_int_eq(end(s, &brief, false), HF_KAFKA_NONE);
    expect_offsets(s, 0, 11);
    write_record(s, &lengthy, "bad");
    write_record(s, &brief, "good");
    ck_assert_int_eq(end(s, &brief, true), HF_KAFKA_NONE);
    ck_assert_int_eq(end(s, &lengthy, false), HF_KAFKA_NONE);
    write_record(s, &lengthy, "last");
    ck_assert_int_eq(end(s, &lengthy, true), HF_KAFKA_NONE);
    for (int from = 0; from <= 12; from++)
        ck_assert_msg(!is_visible(s, from, "bad") && is_visible(s, from, "good") && is_visible(s, from, "last"),
                      "from %d: %s", from, topics_last()->text);
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "HF.FETCH t 0 0 COUNT 1"), "record-2"));
    story_end(s);
}
END_TEST

START_TEST(test_offsets_are_unstable_until_their_transaction_ends)
{
    struct sim *s = begin(6);
    struct producer p = init(s, "x");

    ck_assert_int_eq(pend(s, &p, "'' '' -1", 5), HF_KAFKA_INVALID_TXN_STATE);
    ck_assert_int_eq(add_group(s, &p), HF_KAFKA_NONE);
    ck_assert_int_eq(pend(s, &p, "former '' 3", 4), HF_KAFKA_ILLEGAL_GENERATION);
    ck_assert_int_eq(pend(s, &p, "'' '' -1", 5), HF_KAFKA_NONE);
    replace_leader(s);
    ck_assert_str_eq(stable_offset(s), "[[t 0 88 -1 -1 '']]");
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    ck_assert_str_eq(stable_offset(s), "[[t 0 0 5 -1 '']]");

    ck_assert_int_eq(add_group(s, &p), HF_KAFKA_NONE);
    ck_assert_int_eq(pend(s, &p, "'' '' -1", 6), HF_KAFKA_NONE);
    init(s, "x");
    ck_assert_str_eq(stable_offset(s), "[[t 0 0 5 -1 '']]");
    story_end(s);
}
END_TEST

START_TEST(test_a_new_instance_fences_the_old_one)
{
    struct sim *s = begin(7);
    struct producer old = init(s, "x"), new;

    write_record(s, &old, "zombie");
    new = init(s, "x");
    expect_offsets(s, 2, 2);
    write_record(s, &new, "alive");
    ck_assert_int_eq(produce(s, &old, "zombie"), HF_KAFKA_INVALID_PRODUCER_EPOCH);
    ck_assert_int_eq(add(s, &old), HF_KAFKA_PRODUCER_FENCED);
    ck_assert_int_eq(end(s, &old, true), HF_KAFKA_PRODUCER_FENCED);
    ck_assert_int_eq(end(s, &old, false), HF_KAFKA_PRODUCER_FENCED);
    ck_assert_str_eq(topics_ask(s, 0, "_txn-init %s 1000", old.words), "[90 -1 -1]");
    ck_assert_int_eq(end(s, &new, true), HF_KAFKA_NONE);
    ck_assert(is_visible(s, 0, "alive") && !is_visible(s, 0, "zombie"));
    story_end(s);
}
END_TEST

START_TEST(test_the_next_leader_aborts_a_transaction_that_has_timed_out)
{
    struct sim *s = begin(8);
    struct producer p = init_as(s, "x", -1, -1, 15000), next;

    write_record(s, &p, "slow");
    replace_leader(s);
    expect_offsets(s, 0, 1);
    story_run(s, 16000);
    expect_offsets(s, 2, 2);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_PRODUCER_FENCED);

    /* No other instance has started, so the producer can continue. */
    ck_assert_int_eq(end(s, &p, false), HF_KAFKA_NONE);
    next = init_as(s, "x", p.by.id, p.by.epoch, TIMEOUT_MS);
    write_record(s, &next, "again");
    ck_assert_int_eq(end(s, &next, true), HF_KAFKA_NONE);
    ck_assert(is_visible(s, 0, "again") && !is_visible(s, 0, "slow"));
    story_end(s);
}
END_TEST

START_TEST(test_a_transaction_does_not_reach_a_new_topic_of_the_same_name)
{
    struct sim *s = begin(9);
    struct producer p = init(s, "x");

    write_record(s, &p, "old");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE t"), "1");
    ck_assert_int_eq(add(s, &p), HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t"), "OK");
    ck_assert_int_eq(produce(s, &p, "new"), HF_KAFKA_INVALID_TXN_STATE);
    ck_assert_int_eq(end(s, &p, true), HF_KAFKA_NONE);
    expect_offsets(s, 0, 0);
    story_end(s);
}
END_TEST

TCase *transaction_cases(void)
{
    TCase *tc = tcase_create("transactions");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_a_batch_after_its_marker_is_refused);
    tcase_add_test(tc, test_a_commit_is_repeated_at_the_next_leader);
    tcase_add_test(tc, test_a_delayed_commit_does_not_end_the_next_transaction);
    tcase_add_test(tc, test_delayed_offsets_do_not_replace_later_ones);
    tcase_add_test(tc, test_a_fetch_begins_inside_an_aborted_transaction);
    tcase_add_test(tc, test_offsets_are_unstable_until_their_transaction_ends);
    tcase_add_test(tc, test_a_new_instance_fences_the_old_one);
    tcase_add_test(tc, test_the_next_leader_aborts_a_transaction_that_has_timed_out);
    tcase_add_test(tc, test_a_transaction_does_not_reach_a_new_topic_of_the_same_name);
    return tc;
}
