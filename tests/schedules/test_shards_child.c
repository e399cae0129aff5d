/* test_shards_child.c: a child from its fork to the end of its cleanup. Shard 0 is node 0. */
#include "shards.h"
#include "suites.h"
#include "writer.h"

#include "apply/limit.h"
#include "command/hidden.h"
#include "replica/space.h"

#include <stdlib.h>

#define WAIT_MS   30000u
#define KEY_BYTES 1000u
#define N_KEYS    15u /* of each side */

static struct sim *before_split(struct sim *s, unsigned n_learners)
{
    story_begin_idle(s, 1, 1 + n_learners);
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}n"), "1");
    story_assign(s, 0, 1, n_learners);
    return s;
}

/* The parent's only voter has the id 1. */
static enum story_fate drop_entries_of_child(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_APPEND_ENTRIES && m->from != 1 ? STORY_DROP : STORY_PASS;
}

static bool has_child_elected(struct sim *s, void *data)
{
    (void)data;
    return hf_sim_leader_of(s, hf_sim_shard(s, 1)) != NULL;
}

/* The child elects a leader, which reaches shard 0 but commits nothing. Its other nodes then fail. */
START_TEST(test_r210_a_child_that_has_committed_nothing_does_not_get_the_slots)
{
    struct sim *s = before_split(story_new(1), 3);
    const struct node *leader;

    story_judge(drop_entries_of_child, NULL);
    story_split(s, 0, STORY_UPPER, 1, 3, STORY_FORKED);
    story_wait(s, has_child_elected, NULL, WAIT_MS, "leader of the child");
    leader = hf_sim_leader_of(s, hf_sim_shard(s, 1));
    story_run(s, 300);
    for (unsigned i = 1; i < 4; i++)
        if (&s->nodes[i] != leader)
            story_crash(s, &s->nodes[i]);
    story_continue(s, STORY_DECIDED);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 1);
    ck_assert_str_eq(story_ask(s, 0, "INCR {a}n"), "2");
    story_end(s);
}
END_TEST

static bool is_idle(struct sim *s, void *data)
{
    (void)s;
    return ((const struct node *)data)->idle != NULL;
}

static bool is_in_child(struct sim *s, void *data)
{
    const struct node *n = data;

    (void)s;
    return n->node && n->shard->id == 1 && hf_state_shard(hf_replica_state(n->node)) == 1;
}

static bool is_parent_ahead(struct sim *s, void *data)
{
    return hf_journal_first_index(story_member(&s->nodes[0])->journal) > *(const uint64_t *)data + 1;
}

/* Node 3 is down from the split on. When it returns, the split is still pending, and the parent's journal begins after
 * it. */
START_TEST(test_r242_a_learner_with_a_later_copy_does_not_fork)
{
    struct sim *s = story_new(2);
    struct node *late = &s->nodes[3];

    s->journal_max = 8u << 10;
    s->heals = true;
    story_split(before_split(s, 3), 0, STORY_UPPER, 1, 3, STORY_LOGGED);
    story_crash(s, late);
    story_continue(s, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_fill(s, "{b}", 60, 10);
    story_wait(s, is_parent_ahead, &hf_sim_shard(s, 1)->fork_index, WAIT_MS, "cut of the journal");
    story_start(s, late);
    story_wait(s, is_idle, late, WAIT_MS, "idle node");
    ck_assert(story_map(s, 0)->split.is_pending);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    story_wait(s, is_in_child, late, WAIT_MS, "return to the child");
    ck_assert_str_eq(story_ask_at(s, late, "INCR {a}n"), "2");
    story_end(s);
}
END_TEST

/* Node 3 returns under its name with an empty disk, while the split that names its old store is pending. */
START_TEST(test_r19_a_learner_that_has_lost_its_disk_joins_the_child_as_a_new_member)
{
    struct sim *s = story_new(3);
    struct node *lost = &s->nodes[3];

    s->heals = true;
    story_split(before_split(s, 3), 0, STORY_UPPER, 1, 3, STORY_LOGGED);
    hf_sim_wipe(s, lost);
    story_continue(s, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    hf_sim_start_idle(s, lost);
    story_run(s, 3000);
    ck_assert(!is_in_child(s, lost));
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    story_wait(s, is_in_child, lost, WAIT_MS, "return to the child");
    ck_assert_str_eq(story_ask_at(s, lost, "INCR {a}n"), "2");
    ck_assert_uint_ne(lost->consensus->identity.node_id, lost->old_id);
    story_end(s);
}
END_TEST

/* Shard 1 promotes its learner after shard 0 has logged the split, and before that arrives. */
START_TEST(test_r245_a_learner_that_was_promoted_does_not_fork)
{
    struct sim *s = story_of_two(1, 1, 6);

    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_LOGGED);
    story_cut_shards(s, 0, 1);
    ck_assert_int_eq(story_operate(s, &s->nodes[1], HF_MEMBER_PROMOTE, "m3", "", NULL), 0);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    ck_assert_uint_eq(story_map(s, 0)->n_shards, 2);
    ck_assert(is_in_child(s, &s->nodes[2]));
    ck_assert_str_eq(story_ask_at(s, &s->nodes[2], "INCR {a}n"), "1");
    story_end(s);
}
END_TEST

/* The learner has not received the split yet, so the leader takes it for healthy. */
START_TEST(test_r213_a_learner_is_not_promoted_after_its_split)
{
    struct sim *s = before_split(story_new(7), 1);
    const char *text;

    story_split(s, 0, STORY_UPPER, 1, 1, STORY_LOGGED);
    story_hang(s, &s->nodes[1], "hf-state", 500);
    ck_assert_int_ne(story_operate(s, &s->nodes[0], HF_MEMBER_PROMOTE, "m2", "", &text), 0);
    ck_assert_msg(strstr(text, "while it is being split") != NULL, "%s", text);
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(story_ask(s, 0, "INCR {b}n"), "1");
    story_end(s);
}
END_TEST

/* The other two nodes of the child finish the split. */
START_TEST(test_r213_a_slow_learner_is_not_promoted_after_the_decision)
{
    struct sim *s = before_split(story_new(7), 3);
    const char *text;

    story_split(s, 0, STORY_UPPER, 1, 3, STORY_LOGGED);
    story_hang(s, &s->nodes[3], "hf-state", 2000);
    story_continue(s, STORY_DECIDED);
    ck_assert_int_ne(story_operate(s, &s->nodes[0], HF_MEMBER_PROMOTE, "m4", "", &text), 0);
    ck_assert_msg(strstr(text, "is leaving this shard") != NULL, "%s", text);
    story_continue(s, STORY_COMPLETE);
    story_end(s);
}
END_TEST

/* Clients wait while the child's nodes recover what they have not committed. Here each commit is slow, and lacks a
 * write that arrives while it runs, so the learner must also stop repeating it. */
START_TEST(test_a_learner_repeats_a_slow_commit_twice_before_a_split)
{
    struct sim *s = before_split(story_new(8), 1);
    struct node *learner = &s->nodes[1];
    struct story_answer split;

    story_run(s, 5000);
    hf_sim_node_ration(learner->fake, "hf-writer", 0);
    story_fill(s, "{a}", 1, 200);
    story_connect(s, 1, &s->nodes[0]);
    story_send(s, 1, "HF.SHARD SPLIT 0 " STORY_UPPER " m2", &split);
    for (unsigned i = 0; i < 3; i++) {
        story_run(s, 600);
        ck_assert_msg(!split.is_done, "\"%s\" after %u commits", split.text, i);
        story_fill(s, "{b}", 1, 600);
        for (uint64_t begun_ms = commits_of(learner)->begun_ms;
             !split.is_done && commits_of(learner)->is_writing && commits_of(learner)->begun_ms == begun_ms;) {
            hf_sim_node_ration(learner->fake, "hf-writer", 1);
            story_step(s);
        }
        hf_sim_node_ration(learner->fake, "hf-writer", 0);
    }
    story_await(s, &split, 500);
    ck_assert_str_eq(split.text, "1");
    writer_let_go(learner);
    story_end(s);
}
END_TEST

/* The child has a lease from shard 0, and runs without contact for longer than the lease lasts. */
START_TEST(test_r204_a_child_of_shard_0_neither_ends_leases_nor_logs_changes)
{
    struct sim *s = story_new(4);
    unsigned long long lease;

    s->has_no_model = true;
    before_split(s, 1);
    lease = strtoull(story_ask(s, 0, "HF.LEASE GRANT 2000"), NULL, 10);
    ck_assert_str_eq(story_askf(s, 0, "HF.LEASE ATTACH %llu {a}n", lease), "1");
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_str_eq(story_askf(s, 0, "HF.LEASE KEEPALIVE %llu", lease), "2000");
        story_run(s, 500);
    }
    ck_assert_uint_lt(hf_sim_shard(s, 1)->position, hf_sim_shard(s, 0)->position);
    story_heal_links(s);
    for (unsigned i = 0; i < 20; i++) {
        ck_assert_str_eq(story_askf(s, 0, "HF.LEASE KEEPALIVE %llu", lease), "2000");
        story_run(s, 500);
    }
    story_continue(s, STORY_COMPLETE);
    ck_assert_str_eq(story_ask(s, 0, "GET {a}n"), "1");
    ck_assert_str_eq(story_askf(s, 0, "HF.LEASE REVOKE %llu", lease), "1");
    ck_assert_str_eq(story_ask(s, 0, "GET {a}n"), "(nil)");
    story_end(s);
}
END_TEST

static void add_keys(struct sim *s, const char *prefix)
{
    for (unsigned i = 0; i < N_KEYS; i++)
        ck_assert_str_eq(story_askf(s, 0, "SETRANGE %s%03u 944 x", prefix, i), "945");
}

/* The server does this at each start. */
static void exchange_sizes(struct node *n)
{
    hf_space_set_limits(hf_replica_space(n->node), 0, 0, (struct hf_quota_limits){0});
}

/* Each side's keys fit into half of maxmemory, and those of both do not. In the second run, a slow disk delays the
 * cleanup of the child until the shards have exchanged their sizes. */
START_TEST(test_r214_no_key_is_evicted_for_the_data_of_the_other_side)
{
    struct sim *s = story_new(5);

    s->has_no_model = true;
    before_split(s, 1);
    ck_assert_str_eq(story_ask(s, 0, HF_COMMAND_SETTING " config.maxmemory-policy allkeys-lru"), "OK");
    ck_assert_str_eq(story_askf(s, 0, HF_COMMAND_SETTING " config.maxmemory %u", 40 * KEY_BYTES), "OK");
    add_keys(s, "{a}k");
    add_keys(s, "{b}k");
    exchange_sizes(&s->nodes[0]);
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    exchange_sizes(&s->nodes[1]);
    story_continue(s, STORY_RESUMED);
    story_slow(&s->nodes[1], _i == 0 ? 0 : 300);
    story_continue(s, STORY_COMPLETE);
    story_slow(&s->nodes[1], 0);
    for (unsigned i = 0; i < 2 * N_KEYS; i++)
        ck_assert_str_eq(story_askf(s, 0, "EXISTS {%c}k%03u", "ab"[i % 2], i / 2), "1");
    add_keys(s, "{a}m");
    add_keys(s, "{b}m");
    story_run(s, 500);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_uint_le(hf_state_size(hf_replica_state(s->nodes[i].node)).bytes, 20 * KEY_BYTES);
    story_end(s);
}
END_TEST

TCase *child_cases(void)
{
    TCase *tc = tcase_create("child");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_r210_a_child_that_has_committed_nothing_does_not_get_the_slots);
    tcase_add_test(tc, test_r242_a_learner_with_a_later_copy_does_not_fork);
    tcase_add_test(tc, test_r19_a_learner_that_has_lost_its_disk_joins_the_child_as_a_new_member);
    tcase_add_test(tc, test_r245_a_learner_that_was_promoted_does_not_fork);
    tcase_add_test(tc, test_r213_a_learner_is_not_promoted_after_its_split);
    tcase_add_test(tc, test_r213_a_slow_learner_is_not_promoted_after_the_decision);
    tcase_add_test(tc, test_a_learner_repeats_a_slow_commit_twice_before_a_split);
    tcase_add_test(tc, test_r204_a_child_of_shard_0_neither_ends_leases_nor_logs_changes);
    tcase_add_loop_test(tc, test_r214_no_key_is_evicted_for_the_data_of_the_other_side, 0, 2);
    return tc;
}
