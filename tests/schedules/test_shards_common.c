/* test_shards_common.c: the common log between shards that are cut off from each other. */
#include "producers.h"
#include "suites.h"

#include <stdlib.h>

#define assert_begins(text, start) ck_assert_msg(strncmp(text, start, strlen(start)) == 0, "%s", text)

/* Node and client 0 are in shard 0, node and client 1 in shard 1. */
static struct sim *two_nodes(uint64_t seed)
{
    struct sim *s = story_of_two(1, 0, seed);

    s->has_no_model = true;
    story_connect(s, 0, &s->nodes[0]);
    story_connect(s, 1, &s->nodes[1]);
    return s;
}

static unsigned long long id_of(const char *text)
{
    unsigned long long id = strtoull(text, NULL, 10);

    ck_assert_msg(id != 0, "%s", text);
    return id;
}

START_TEST(test_r202_a_lock_outlives_the_time_of_a_lease_that_is_renewed_elsewhere)
{
    struct sim *s = two_nodes(1);
    unsigned long long lease = id_of(story_ask(s, 0, "HF.LEASE GRANT 1000"));

    (void)id_of(story_askf(s, 1, "HF.LOCK {a}l LEASE %llu", lease));
    story_cut_shards(s, 0, 1);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_str_eq(story_askf(s, 0, "HF.LEASE KEEPALIVE %llu", lease), "1000");
        story_run(s, 400);
        ck_assert_str_eq(story_ask(s, 1, "HF.LOCK {a}l 100"), "(nil)");
    }
    story_heal_links(s);
    story_run(s, 15000);
    (void)id_of(story_ask(s, 1, "HF.LOCK {a}l 100"));
    story_end(s);
}
END_TEST

START_TEST(test_r203_a_skipped_shard_does_not_report_a_new_session_as_ended)
{
    struct sim *s = two_nodes(2);
    unsigned long long session;
    const char *text;

    story_cut_shards(s, 0, 1);
    session = id_of(story_ask(s, 0, "HF.SESSION OPEN 600000"));
    text = story_askf(s, 1, "HF.ONCE %llu 1 INCR {a}n", session);
    assert_begins(text, "TRYAGAIN");
    story_heal_links(s);
    story_run(s, 15000);
    ck_assert_str_eq(story_askf(s, 1, "HF.ONCE %llu 1 INCR {a}n", session), "1");
    story_end(s);
}
END_TEST

START_TEST(test_r201_a_change_of_users_is_not_acknowledged_without_every_shard)
{
    struct sim *s = two_nodes(3);
    struct story_answer answer;

    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER u on"), "OK");
    story_cut_shards(s, 0, 1);
    for (unsigned i = 0; i < 2; i++) { /* the second changes nothing */
        story_send(s, 0, "ACL DELUSER u", &answer);
        story_await(s, &answer, 10000);
        assert_begins(answer.text, "UNKNOWN");
    }
    story_heal_links(s);
    story_run(s, 15000);
    ck_assert_str_eq(story_ask(s, 1, "ACL USERS"), "default");
    ck_assert_str_eq(story_ask(s, 0, "ACL DELUSER u"), "0");
    story_end(s);
}
END_TEST

START_TEST(test_r201_a_child_has_a_revocation_from_after_its_fork_before_it_serves)
{
    struct sim *s = story_new(4);

    story_begin_idle(s, 1, 2);
    s->has_no_model = true;
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "ACL SETUSER u on"), "OK");
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "ACL DELUSER u"), "1");
    story_heal_links(s);
    story_continue(s, STORY_RESUMED);
    ck_assert_uint_eq(story_map(s, 1)->n_shards, 2);
    ck_assert_ptr_null(hf_rights_find(hf_replica_rights(s->nodes[1].node), hf_slice_str("u")));
    story_end(s);
}
END_TEST

/* ---- changes that a shard lacks ------------------------------------------------------------------ */

#define WAIT_MS 30000u
#define SLOT_0  "{06S}"

#define assert_unknown(s, ...) story_assert_begins(topics_ask(s, 0, __VA_ARGS__), "UNKNOWN")

static struct topics_answer answers[2];

static void restart_shard_0(struct sim *s)
{
    story_crash(s, &s->nodes[0]);
    story_start(s, &s->nodes[0]);
    story_connect(s, 0, story_leader_of(s, 0));
}

static void heal(struct sim *s)
{
    story_heal_links(s);
    story_until(s, 500, strcmp(topics_ask(s, 0, "ACL DELUSER nobody"), "0") == 0);
}

START_TEST(test_r471_a_change_of_a_topic_waits_for_its_old_and_new_shards)
{
    struct sim *s = topics_of_two(1, 0, 5);

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE far SET placement.tag a"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE kept SET placement.tag a"), "OK");
    story_run(s, 1000);
    story_cut_shards(s, 0, 1);
    assert_unknown(s, "HF.TOPIC ALTER far SET retention.ms -1");
    assert_unknown(s, "HF.TOPIC DELETE far");
    restart_shard_0(s);
    assert_unknown(s, "HF.TOPIC DELETE far");
    assert_unknown(s, "HF.TOPIC CREATE far SET placement.tag b");
    assert_unknown(s, "HF.TOPIC CREATE far SET placement.tag b");
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE kept"), "TOPICEXISTS");
    assert_unknown(s, "HF.TOPIC REPLACE kept APPLY '' SET placement.tag b");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE b"), "OK");
    assert_unknown(s, "_topic-grow 0 b 2");
    assert_unknown(s, "_topic-grow 0 b 2");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE near SET placement.tag b"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE near"), "1");
    heal(s);
    story_assert_begins(topics_ask(s, 0, "HF.TOPIC CREATE far"), "TOPICEXISTS");
    story_end(s);
}
END_TEST

START_TEST(test_r470_a_nested_change_waits_and_keeps_the_order_of_replies)
{
    static const char *const script = "EVAL return(redis.call('HF.TOPIC','DELETE','t')) 1 " SLOT_0;
    static const char *const undone = "EVAL return(redis.call('HF.TOPIC','CREATE','t')) 1 " SLOT_0;
    struct sim *s = topics_of_two(1, 0, 6);
    unsigned long long session = id_of(topics_ask(s, 0, "HF.SESSION OPEN 600000"));

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t SET placement.tag a"), "OK");
    story_cut_shards(s, 0, 1);
    topics_send(s, 0, &answers[0], "%s", script);
    topics_send(s, 0, &answers[1], "INCR " SLOT_0);
    ck_assert_str_eq(topics_await(s, &answers[1], WAIT_MS), "1");
    ck_assert(answers[0].is_done);
    story_assert_begins(answers[0].text, "UNKNOWN");
    assert_unknown(s, "HF.TXN THEN 1 3 HF.TOPIC DELETE t");
    assert_unknown(s, "HF.ONCE %llu 1 %s", session, script);
    assert_unknown(s, "HF.ONCE %llu 1 %s", session, script);
    assert_unknown(s, "HF.TOPIC CREATE t");
    assert_unknown(s, "%s", undone);
    assert_unknown(s, "HF.TXN THEN 2 1 HF.ATOMIC 3 HF.TOPIC CREATE t");
    assert_unknown(s, "HF.ONCE %llu 2 %s", session, undone);
    assert_unknown(s, "HF.ONCE %llu 2 %s", session, undone);
    heal(s);
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "%s", undone), "TOPICEXISTS"));
    ck_assert_str_eq(topics_ask(s, 0, "HF.ONCE %llu 1 %s", session, script), "0");
    story_end(s);
}
END_TEST

START_TEST(test_r472_a_revoke_waits_for_the_shards_that_can_use_the_lease)
{
    struct sim *s = topics_of_two(1, 0, 7);
    unsigned long long older = id_of(topics_ask(s, 0, "HF.LEASE GRANT 600000")), newer;
    uint64_t start_ms;

    story_crash(s, &s->nodes[1]);
    start_ms = hf_sim_now_ms(s);
    (void)id_of(topics_ask(s, 0, "HF.LEASE GRANT 600000"));
    ck_assert_uint_lt(hf_sim_now_ms(s) - start_ms, 1500);
    assert_unknown(s, "EVAL return(redis.call('HF.LEASE','REVOKE','%llu')) 1 " SLOT_0, older);
    assert_unknown(s, "HF.LEASE REVOKE %llu", older);
    newer = id_of(topics_ask(s, 0, "HF.LEASE GRANT 600000"));
    restart_shard_0(s);
    ck_assert_str_eq(topics_ask(s, 0, "HF.LEASE REVOKE %llu", newer), "1");
    story_start(s, &s->nodes[1]);
    heal(s);
    story_run(s, 1000);
    newer = id_of(topics_ask(s, 0, "HF.LEASE GRANT 600000"));
    (void)id_of(topics_ask(s, 0, "HF.LOCK {a}l LEASE %llu", newer));
    ck_assert_str_eq(topics_ask(s, 0, "HF.LEASE REVOKE %llu", older), "0");
    story_end(s);
}
END_TEST

/* ---- a new tag ----------------------------------------------------------------------------------- */

/* Sends the change, and runs this many events. The topic moves from shard 1 to shard 0. */
static void begin_retag(struct sim *s, unsigned n_events)
{
    (void)topics_ask(s, 0, "HF.TOPIC DELETE a");
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE a"), "OK");
    story_connect(s, 1, &s->nodes[0]);
    topics_send(s, 1, &answers[0], "HF.TOPIC ALTER a SET placement.tag b");
    for (unsigned i = 0; i < n_events && !answers[0].is_done; i++)
        (void)story_step(s);
}

START_TEST(test_r475_a_record_precedes_a_new_tag_or_is_refused)
{
    struct sim *s = topics_of_two(1, 0, 8);
    unsigned n_appended = 0;
    bool is_last = false;

    for (unsigned n_events = 0; !is_last; n_events += 4) {
        struct producer p = producer_idempotent(s);
        bool is_appended;

        begin_retag(s, n_events);
        is_last = answers[0].is_done;
        is_appended = producer_send(s, &p, &s->nodes[1], "a", 0, "v") == HF_KAFKA_NONE;
        n_appended += is_appended;
        story_assert_begins(topics_await(s, &answers[0], WAIT_MS), is_appended ? "ERR placement.tag cannot" : "OK");
        if (!is_appended)
            ck_assert_int_eq(producer_send(s, &p, &s->nodes[0], "a", 0, "v"), HF_KAFKA_NONE);
        ck_assert_str_eq(topics_values(s, &s->nodes[is_appended], "a", 0, false), "v");
    }
    ck_assert_uint_ne(n_appended, 0);
    story_end(s);
}
END_TEST

START_TEST(test_r476_a_transaction_keeps_its_partition_during_a_new_tag)
{
    struct sim *s = topics_of_two(1, 0, 9);
    bool is_last = false;

    for (unsigned n_events = 0; !is_last; n_events += 4) {
        struct producer p = producer_transactional(s, "x", 60000);
        struct node *owner;

        begin_retag(s, n_events);
        is_last = answers[0].is_done;
        ck_assert_int_eq(producer_add(s, &p, "a", 0), HF_KAFKA_NONE);
        owner = &s->nodes[strcmp(topics_await(s, &answers[0], WAIT_MS), "OK") != 0];
        ck_assert_int_eq(producer_send(s, &p, owner, "a", 0, "v"), HF_KAFKA_NONE);
        ck_assert_int_eq(producer_end(s, &p, true), HF_KAFKA_NONE);
        ck_assert_str_eq(topics_values(s, owner, "a", 0, true), "v");
    }
    story_end(s);
}
END_TEST

START_TEST(test_r475_an_interrupted_change_of_a_tag_releases_the_topic)
{
    struct sim *s = topics_of_two(1, 0, 10);

    begin_retag(s, 0);
    story_cut_shards(s, 0, 1);
    story_run(s, 1000);
    if (_i == 0)
        story_assert_begins(topics_await(s, &answers[0], WAIT_MS), "TRYAGAIN");
    else
        restart_shard_0(s);
    heal(s);
    ck_assert_str_eq(topics_ask(s, 0, "HF.PRODUCE a VALUE v"), "[0 0]");
    ck_assert_str_eq(topics_values(s, &s->nodes[1], "a", 0, false), "v");
    story_end(s);
}
END_TEST

TCase *common_log_cases(void)
{
    TCase *tc = tcase_create("common");

    tcase_add_test(tc, test_r202_a_lock_outlives_the_time_of_a_lease_that_is_renewed_elsewhere);
    tcase_add_test(tc, test_r203_a_skipped_shard_does_not_report_a_new_session_as_ended);
    tcase_add_test(tc, test_r201_a_change_of_users_is_not_acknowledged_without_every_shard);
    tcase_add_test(tc, test_r201_a_child_has_a_revocation_from_after_its_fork_before_it_serves);
    tcase_add_test(tc, test_r471_a_change_of_a_topic_waits_for_its_old_and_new_shards);
    tcase_add_test(tc, test_r470_a_nested_change_waits_and_keeps_the_order_of_replies);
    tcase_add_test(tc, test_r472_a_revoke_waits_for_the_shards_that_can_use_the_lease);
    tcase_add_test(tc, test_r475_a_record_precedes_a_new_tag_or_is_refused);
    tcase_add_test(tc, test_r476_a_transaction_keeps_its_partition_during_a_new_tag);
    tcase_add_loop_test(tc, test_r475_an_interrupted_change_of_a_tag_releases_the_topic, 0, 2);
    return tc;
}
