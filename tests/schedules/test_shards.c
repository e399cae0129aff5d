/* test_shards.c: splits of a cluster, with and without a decision in the child's favor. */
#include "shards.h"
#include "suites.h"

#include "mesh/internal.h"
#include "replica/internal.h"

#include <stdlib.h>

START_TEST(test_a_write_that_waits_for_a_split_runs_once_in_the_child)
{
    struct sim *s = story_new(1);
    struct story_answer waiting;

    story_begin_idle(s, 3, 6);
    story_connect(s, 0, story_other(s, story_leader_of(s, 0), NULL));
    story_connect(s, 1, story_leader_of(s, 0));
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}n"), "1");
    story_assign(s, 0, 3, 3);
    story_split(s, 0, STORY_UPPER, 3, 3, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_send(s, 0, "INCR {a}n", &waiting);
    ck_assert_str_eq(story_ask(s, 1, "INCR {b}n"), "1");
    story_run(s, 500);
    ck_assert(!waiting.is_done);
    story_heal_links(s);
    story_await(s, &waiting, 5000);
    ck_assert_str_eq(waiting.text, "2");
    story_continue(s, STORY_COMPLETE);
    for (unsigned i = 0; i < 6; i++) {
        ck_assert_str_eq(story_ask_at(s, &s->nodes[i], "GET {a}n"), "2");
        ck_assert_str_eq(story_ask_at(s, &s->nodes[i], "GET {b}n"), "1");
    }
    story_end(s);
}
END_TEST

START_TEST(test_a_child_that_does_not_report_is_canceled_and_its_id_is_used_again)
{
    struct sim *s = story_new(2);

    story_begin_idle(s, 1, 2);
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_continue(s, STORY_RESUMED);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 1);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "INCR {a}n"), "1");
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_ptr_nonnull(s->nodes[1].idle);
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[1], "INCR {a}n"), "2");
    story_end(s);
}
END_TEST

static bool is_idle(struct sim *s, void *node)
{
    (void)s;
    return ((const struct node *)node)->idle != NULL;
}

START_TEST(test_a_repaired_node_of_a_canceled_child_becomes_idle)
{
    struct sim *s = story_new(2);
    struct node *child = &s->nodes[1];

    story_begin_idle(s, 1, 2);
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_continue(s, STORY_RESUMED);
    hf_sim_stop(s, child, false);
    ck_assert(hf_sim_rejoin(s, child));
    story_heal_links(s);
    story_run(s, 2000);
    hf_sim_start(s, child);
    story_wait(s, is_idle, child, 10000, "an idle node");
    story_continue(s, STORY_COMPLETE);
    story_assign(s, 0, 1, 1);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_COMPLETE);
    ck_assert_str_eq(story_ask_at(s, child, "INCR {a}n"), "1");
    story_end(s);
}
END_TEST

START_TEST(test_the_child_of_a_child_has_the_common_state_of_shard_0)
{
    struct sim *s = story_of_two(1, 1, 3);
    unsigned long long lease, session;

    story_connect(s, 0, &s->nodes[1]);
    lease = strtoull(story_ask(s, 0, "HF.LEASE GRANT 60000"), NULL, 10);
    session = strtoull(story_ask(s, 0, "HF.SESSION OPEN 60000"), NULL, 10);
    ck_assert_str_eq(story_askf(s, 0, "HF.ONCE %llu 1 INCR {a}n", session), "1");
    ck_assert_str_eq(story_askf(s, 0, "HF.LEASE ATTACH %llu {a}n", lease), "1");
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER alice on nopass"), "OK");
    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_COMPLETE);
    ck_assert_str_eq(story_askf(s, 0, "HF.ONCE %llu 1 INCR {a}n", session), "1");
    ck_assert_str_eq(story_askf(s, 0, "HF.LEASE REVOKE %llu", lease), "1");
    ck_assert_str_eq(story_ask(s, 0, "GET {a}n"), "(nil)");
    story_end(s);
}
END_TEST

/* Such a view is the best one while the link to the leader is up, but the leader's own view has not arrived. */
START_TEST(test_a_view_of_a_member_without_a_state_does_not_lower_the_level)
{
    struct sim *s = story_of_two(1, 0, 4);
    struct other *child = s->nodes[0].node->mesh->others[1];

    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "SET {a}n 1"), "OK");
    HF_LIST_EACH (struct contact, c, &child->contacts, in_owner)
        c->view->level = 0;
    hf_other_update(child);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "GET {a}n"), "1");
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "HSET {a}h f 1"), "1");
    story_end(s);
}
END_TEST

/* R530. The seeds select each of the five troubles for each shard. */
START_TEST(test_the_trouble_of_a_shard_delays_no_other)
{
    struct sim *s = story_of_two(3, 0, 10 + (uint64_t)_i);

    hf_sim_check_isolation(s);
    ck_assert_msg(!s->is_broken, "%s", s->complaint);
    story_drop(s);
}
END_TEST

TCase *shard_cases(void)
{
    TCase *tc = tcase_create("shards");

    tcase_add_test(tc, test_a_write_that_waits_for_a_split_runs_once_in_the_child);
    tcase_add_test(tc, test_a_child_that_does_not_report_is_canceled_and_its_id_is_used_again);
    tcase_add_test(tc, test_a_repaired_node_of_a_canceled_child_becomes_idle);
    tcase_add_test(tc, test_the_child_of_a_child_has_the_common_state_of_shard_0);
    tcase_add_test(tc, test_a_view_of_a_member_without_a_state_does_not_lower_the_level);
    tcase_add_loop_test(tc, test_the_trouble_of_a_shard_delays_no_other, 0, 10);
    return tc;
}
