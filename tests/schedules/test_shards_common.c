/* test_shards_common.c: the common log between shards that are cut off from each other. */
#include "shards.h"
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

TCase *common_log_cases(void)
{
    TCase *tc = tcase_create("common");

    tcase_add_test(tc, test_r202_a_lock_outlives_the_time_of_a_lease_that_is_renewed_elsewhere);
    tcase_add_test(tc, test_r203_a_skipped_shard_does_not_report_a_new_session_as_ended);
    tcase_add_test(tc, test_r201_a_change_of_users_is_not_acknowledged_without_every_shard);
    tcase_add_test(tc, test_r201_a_child_has_a_revocation_from_after_its_fork_before_it_serves);
    return tc;
}
