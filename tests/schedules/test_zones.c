/* test_zones.c: zones of members, leader-zones, and learners that are far away. */
#include "story.h"
#include "suites.h"

#include "consensus/zones.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define FIT_MS     10000u
#define ONE_WAY_MS 150u

static const char *layout; /* one letter for each node */

static void tune_zone(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    snprintf(c->zone, sizeof c->zone, "%c", layout[n->number]);
    c->join_as_learner = n->is_joiner;
    c->heartbeat_ms = 250;
    c->election_timeout_ms = 1000;
}

static void lead(struct sim *s, struct node *n)
{
    if (story_leader_now(s) != n)
        story_hand_over(s, n);
}

/* Three voters, of which the last leads, and room for a learner. */
static struct sim *begin(struct sim *s, const char *zones)
{
    layout = zones;
    s->tune = tune_zone;
    s->has_no_model = true;
    story_begin(s, 3, (unsigned)strlen(zones));
    lead(s, &s->nodes[2]);
    return s;
}

static void prefer(struct sim *s, const char *zones)
{
    char command[80];

    snprintf(command, sizeof command, "_setting config.leader-zones %s", zones);
    ck_assert_str_eq(story_ask_at(s, story_leader(s, NULL, 5000), command), "OK");
}

static bool leads(struct sim *s, void *node)
{
    return story_leader_now(s) == node;
}

/* Returns how long it took. */
static uint64_t await_leader(struct sim *s, struct node *n, uint64_t within_ms)
{
    uint64_t began_ms = hf_sim_now_ms(s);

    while (!leads(s, n)) {
        ck_assert_msg(hf_sim_now_ms(s) - began_ms < within_ms, "node %u does not lead", n->number + 1);
        story_run(s, 100);
    }
    return hf_sim_now_ms(s) - began_ms;
}

/* Also asserts that no transfer was attempted. */
static void expect_stable(struct sim *s, struct node *leader, uint64_t ms, const char *reason)
{
    struct hf_consensus *c = story_member(leader);
    uint64_t term = hf_consensus_term(c), transfer_ms = c->transfer_start_ms;
    char text[200];

    story_run(s, ms);
    ck_assert_ptr_eq(story_leader_now(s), leader);
    ck_assert_uint_eq(hf_consensus_term(c), term);
    ck_assert_uint_eq(c->transfer_start_ms, transfer_ms);
    hf_consensus_describe_preference(c, text, sizeof text);
    ck_assert_msg(*reason ? strstr(text, reason) != NULL : !*text, "%s", text);
}

static void restart(struct sim *s, struct node *n)
{
    story_crash(s, n);
    story_start(s, n);
}

START_TEST(test_zones_outlive_a_member_and_all_processes)
{
    struct sim *s = begin(story_new(4301), "abc");

    story_run(s, 2500);
    ck_assert_str_eq(hf_consensus_critical_zone(story_member(&s->nodes[0])), "");
    story_crash(s, &s->nodes[2]);
    layout = "ccc";
    restart(s, &s->nodes[0]);
    layout = "cbc";
    restart(s, &s->nodes[1]);
    story_leader(s, NULL, 10000);
    story_run(s, 2500);
    for (unsigned i = 0; i < 2; i++) {
        const struct hf_consensus *c = story_member(&s->nodes[i]);

        ck_assert_str_eq(hf_consensus_zone(c, 1), "c");
        ck_assert_str_eq(hf_consensus_zone(c, 3), "c");
        ck_assert_str_eq(hf_consensus_critical_zone(c), "c");
    }
    story_end(s);
}
END_TEST

START_TEST(test_zones_the_leader_moves_in_the_order_of_preference)
{
    struct sim *s = begin(story_new(4302), "abc");

    story_run(s, 2500); /* until the zones are recorded */
    story_crash(s, &s->nodes[0]);
    prefer(s, "a,b");
    expect_stable(s, &s->nodes[2], FIT_MS - 1000, "node 2 in zone b takes over in");
    await_leader(s, &s->nodes[1], 6000);
    expect_stable(s, &s->nodes[1], 1000, "node 1 in zone a is not connected");
    story_start(s, &s->nodes[0]);
    ck_assert_uint_ge(await_leader(s, &s->nodes[0], 2 * FIT_MS), FIT_MS);
    expect_stable(s, &s->nodes[0], 1000, "");
    story_end(s);
}
END_TEST

static enum story_fate drop_entries_to_1(void *data, const struct story_message *m)
{
    (void)data;
    return m->to == 1 && m->type == HF_MSG_APPEND_ENTRIES && m->payload.len > 60 ? STORY_DROP : STORY_PASS;
}

START_TEST(test_zones_an_unfit_voter_does_not_get_leadership)
{
    static const char *const reasons[] = {"has not caught up", "is still applying", "reaches fewer voters"};
    struct sim *s = begin(story_new(4303), "abc");
    struct node *near = &s->nodes[0], *l = &s->nodes[2];

    prefer(s, "a");
    story_run(s, 1000);
    if (_i == 0)
        story_judge(drop_entries_to_1, NULL);
    else if (_i == 1)
        story_hang(s, near, "hf-state", 2 * FIT_MS);
    else
        story_cut(s, near, &s->nodes[1]);
    ck_assert_str_eq(story_ask_at(s, l, "SET k v"), "OK");
    expect_stable(s, l, FIT_MS + 4000, reasons[_i]);
    story_hang(s, near, "hf-state", 0);
    story_end(s);
}
END_TEST

/* The voter is never up for ten seconds at a time. */
START_TEST(test_zones_a_flapping_voter_does_not_get_leadership)
{
    struct sim *s = begin(story_new(4304), "abc");

    prefer(s, "a");
    for (unsigned i = 0; i < 2; i++) {
        expect_stable(s, &s->nodes[2], FIT_MS - 2000, "takes over in");
        story_crash(s, &s->nodes[0]);
        expect_stable(s, &s->nodes[2], 3000, "is not connected");
        story_start(s, &s->nodes[0]);
    }
    story_end(s);
}
END_TEST

static enum story_fate count_handovers(void *data, const struct story_message *m)
{
    *(unsigned *)data += m->type == HF_MSG_TIMEOUT_NOW;
    return story_drop_handovers(NULL, m);
}

START_TEST(test_zones_a_failed_transfer_doubles_the_delay)
{
    struct sim *s = begin(story_new(4305), "abc");
    unsigned n = 0;

    prefer(s, "a");
    story_judge(count_handovers, &n);
    story_run(s, FIT_MS + 6000);
    ck_assert_uint_gt(n, 0);
    story_judge(NULL, NULL);
    ck_assert_uint_gt(await_leader(s, &s->nodes[0], 3 * FIT_MS), FIT_MS + 2000);
    story_end(s);
}
END_TEST

START_TEST(test_zones_a_leader_that_stepped_down_is_not_put_back)
{
    struct sim *s = begin(story_new(4306), "cba");

    prefer(s, "a,b");
    story_run(s, 3000);
    hf_consensus_step_down(story_member(&s->nodes[2]));
    await_leader(s, &s->nodes[1], 1000); /* the next zone of the list */
    expect_stable(s, &s->nodes[1], FIT_MS + 4000, "given up leadership");
    story_end(s);
}
END_TEST

/* The second voter of the preferred zone has no reason of its own to decline. */
START_TEST(test_zones_the_choice_of_an_operator_lasts)
{
    struct sim *s = begin(story_new(4307), "baa");
    const char *text;

    prefer(s, "a");
    ck_assert_int_eq(story_operate(s, &s->nodes[1], HF_MEMBER_TRANSFER, "1", "", &text), 0);
    ck_assert_msg(strstr(text, "applies again in 10 minutes") != NULL, "%s", text);
    await_leader(s, &s->nodes[0], 1000);
    expect_stable(s, &s->nodes[0], FIT_MS + 4000, "an operator has chosen");
    prefer(s, "a,b");
    ck_assert_ptr_nonnull(story_leader(s, &s->nodes[0], 2 * FIT_MS));
    story_end(s);
}
END_TEST

/* ---- learners ------------------------------------------------------------------------------------------- */

static bool has_caught_up(struct sim *s, void *data)
{
    const struct node *n = data;

    hf_sim_watch(s);
    return n->id != 0 && hf_state_applied_index(hf_replica_state(n->node)) == story_member(&s->nodes[2])->commit_index;
}

static struct node *add_learner(struct sim *s)
{
    struct node *n = &s->nodes[3];

    n->is_joiner = n->was_voter = true;
    n->standing = STANDING_MEMBER;
    story_start(s, n);
    story_wait(s, has_caught_up, n, 20000, "learner");
    return n;
}

/* Returns how long the reply took. */
static uint64_t time_of(struct sim *s, unsigned client, const char *command, enum hf_read_level level,
                        const char *reply)
{
    uint64_t began_ms = hf_sim_now_ms(s);
    struct story_answer a;

    story_send_at(s, client, command, level, 1000, &a);
    story_await(s, &a, 5000);
    ck_assert_str_eq(a.text, reply);
    return hf_sim_now_ms(s) - began_ms;
}

START_TEST(test_zones_a_far_learner_reads_locally_and_delays_no_write)
{
    struct sim *s = begin(story_new(4308), "abcd");
    struct hf_sim_rules *rules = hf_sim_world_rules(s->world);
    const struct hf_consensus *l = story_member(&s->nodes[2]);
    struct node *far;
    uint64_t lag_ms;

    rules->far_node = 3;
    rules->far_us = ONE_WAY_MS * 1000;
    far = add_learner(s);
    story_connect(s, 0, &s->nodes[2]);
    story_connect(s, 1, far);
    ck_assert_uint_ge(time_of(s, 1, "SET k v", HF_READ_SESSION, "OK"), 2 * ONE_WAY_MS);
    ck_assert_uint_lt(time_of(s, 1, "GET k", HF_READ_SESSION, "v"), 20);
    ck_assert_uint_ge(time_of(s, 1, "GET k", HF_READ_BOUNDED, "v"), 2 * ONE_WAY_MS);
    for (unsigned i = 0; i < 50; i++) {
        ck_assert_uint_lt(time_of(s, 0, "SET other v", HF_READ_SESSION, "OK"), 20);
        ck_assert_uint_lt(time_of(s, 1, "GET k", HF_READ_BOUNDED, "v"), 20);
        story_run(s, 50);
    }
    lag_ms = hf_consensus_lag_ms(l, far->id);
    ck_assert_msg(lag_ms > ONE_WAY_MS && lag_ms < 3 * ONE_WAY_MS, "%" PRIu64, lag_ms);
    story_run(s, 500);
    ck_assert_uint_eq(hf_consensus_lag_ms(l, far->id), 0);

    story_isolate(s, far);
    lag_ms = hf_sim_now_ms(s);
    for (unsigned i = 0; i < 2 * HF_LAG_SAMPLES; i++) {
        ck_assert_uint_lt(time_of(s, 0, "SET other v", HF_READ_SESSION, "OK"), 20);
        story_run(s, 20);
    }
    lag_ms = hf_sim_now_ms(s) - lag_ms;
    ck_assert_uint_ge(hf_consensus_lag_ms(l, far->id), lag_ms - 20);
    ck_assert_uint_le(hf_consensus_lag_ms(l, far->id), lag_ms + lag_ms / 4);
    ck_assert_uint_lt(time_of(s, 1, "GET k", HF_READ_SESSION, "v"), 20);
    rules->far_us = 0;
    story_end(s);
}
END_TEST

static bool is_pinned(struct sim *s, void *data)
{
    (void)data;
    return story_member(&s->nodes[2])->pin_index != 0;
}

/* The same copy for a voter shows that the writes would suffice. */
START_TEST(test_zones_a_copy_for_a_learner_throttles_no_write)
{
    struct sim *s = story_new(4309);
    struct node *behind;
    bool was_throttling = false;

    s->journal_max = s->journal_pin = 8u << 10;
    begin(s, "abcd");
    behind = _i == 0 ? add_learner(s) : &s->nodes[0];
    story_connect(s, 0, &s->nodes[2]);
    story_crash(s, behind);
    story_fill(s, "before", 40, 20);
    story_run(s, 2000);
    story_start(s, behind);
    story_hang(s, behind, "hf-snapshot", 60000);
    story_wait(s, is_pinned, NULL, 10000, "copy");
    for (unsigned i = 0; i < 10; i++) {
        story_fill(s, "during", 4, 5);
        was_throttling |= story_member(&s->nodes[2])->is_throttling;
    }
    ck_assert_int_eq(was_throttling, _i == 1);
    story_hang(s, behind, "hf-snapshot", 0);
    story_end(s);
}
END_TEST

TCase *zone_cases(void)
{
    TCase *tc = tcase_create("zones");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_zones_outlive_a_member_and_all_processes);
    tcase_add_test(tc, test_zones_the_leader_moves_in_the_order_of_preference);
    tcase_add_loop_test(tc, test_zones_an_unfit_voter_does_not_get_leadership, 0, 3);
    tcase_add_test(tc, test_zones_a_flapping_voter_does_not_get_leadership);
    tcase_add_test(tc, test_zones_a_failed_transfer_doubles_the_delay);
    tcase_add_test(tc, test_zones_a_leader_that_stepped_down_is_not_put_back);
    tcase_add_test(tc, test_zones_the_choice_of_an_operator_lasts);
    tcase_add_test(tc, test_zones_a_far_learner_reads_locally_and_delays_no_write);
    tcase_add_loop_test(tc, test_zones_a_copy_for_a_learner_throttles_no_write, 0, 2);
    return tc;
}
