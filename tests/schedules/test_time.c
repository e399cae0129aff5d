/* test_time.c: durations and absolute times with skewed node clocks. */
#include "story.h"
#include "suites.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOUR_MS 3600000

/* The wall clock that the nodes of the simulator begin with is this much ahead of the time since its start. */
#define WALL_BASE_MS INT64_C(1700000000000)

static void set_walls(struct sim *s, int64_t offset_ms)
{
    for (unsigned i = 0; i < s->n_all; i++)
        hf_sim_node_set_wall_offset(s->nodes[i].fake, offset_ms);
}

static int64_t ask_ms(struct sim *s, struct node *at, const char *text)
{
    return strtoll(story_ask_at(s, at, text), NULL, 10);
}

static void crash_all(struct sim *s)
{
    for (unsigned i = 0; i < s->n; i++)
        story_crash(s, &s->nodes[i]);
}

/* All nodes start again, with wall clocks that are wrong by this much. */
static void start_all(struct sim *s, int64_t offset_ms)
{
    for (unsigned i = 0; i < s->n; i++) {
        story_start(s, &s->nodes[i]);
        hf_sim_node_set_wall_offset(s->nodes[i].fake, offset_ms);
    }
    story_leader(s, NULL, 10000);
}

#define ck_near(a, b, within)                                                                                          \
    do {                                                                                                               \
        int64_t a_ = (a), b_ = (b);                                                                                    \
        ck_assert_msg(llabs(a_ - b_) <= (within), #a " is %lld and not about %lld", (long long)a_, (long long)b_);     \
    } while (0)

/* The key was given ttl_ms at `since`, and has what is left of that. */
static void check_left(struct sim *s, const char *key, int64_t ttl_ms, uint64_t since)
{
    char text[40];

    snprintf(text, sizeof text, "PTTL %s", key);
    ck_near(ask_ms(s, story_leader_now(s), text), ttl_ms - (int64_t)(hf_sim_now_ms(s) - since), 300);
}

/* Nothing is written for half a minute, and leadership moves through all nodes, whose clocks are seconds apart: a
 * lock's time does not begin anew, and none is lost. */
START_TEST(test_an_idle_lock_keeps_its_time_when_leadership_moves)
{
    struct sim *s = story_of(3, 901);
    struct node *l = story_leader(s, NULL, 1000);
    uint64_t since;

    hf_sim_node_set_wall_offset(s->nodes[0].fake, -2000);
    hf_sim_node_set_wall_offset(s->nodes[1].fake, 2000);
    story_run(s, 2000);
    since = hf_sim_now_ms(s);
    ck_assert_int_gt(ask_ms(s, l, "HF.LOCK job 60000"), 0);
    ck_assert_str_eq(story_ask_at(s, l, "SET cart 1 PX 60000"), "OK");
    for (unsigned i = 1; i <= 3; i++) {
        story_run(s, 10000);
        l = story_other(s, story_leader_now(s), i == 2 ? l : NULL);
        story_hand_over(s, l);
        check_left(s, "job", 60000, since);
        check_left(s, "cart", 60000, since);
    }
    story_end(s);
}
END_TEST

/* A follower that was just started, and has heard of no entry since, leads: it goes on with the time that the others
 * have counted. */
START_TEST(test_a_node_that_has_just_started_goes_on_counting)
{
    struct sim *s = story_of(3, 902);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    uint64_t since = hf_sim_now_ms(s);
    struct story_answer a;

    ck_assert_int_gt(ask_ms(s, l, "HF.LOCK job 60000"), 0);
    story_run(s, 20000);
    story_crash(s, f);
    story_run(s, 1000);
    story_start(s, f);
    hf_sim_node_set_wall_offset(f->fake, -HOUR_MS);
    story_run(s, 3000);
    story_connect(s, 0, f);
    story_send_at(s, 0, "PTTL job", HF_READ_EVENTUAL, 0, &a);
    story_await(s, &a, 100);
    ck_near(strtoll(a.text, NULL, 10), 60000 - (int64_t)(hf_sim_now_ms(s) - since), 300);
    story_crash(s, l);
    l = story_leader(s, NULL, 10000);
    if (l != f)
        story_hand_over(s, f);
    check_left(s, "job", 60000, since);
    story_end(s);
}
END_TEST

/* Two nodes lose power while the third is cut off, and their clocks stand ten seconds behind when they are back: nobody
 * whom they can ask has counted, and time begins anew. What is given a duration then goes by that clock, also when the
 * third leads, which had counted all the time. */
START_TEST(test_a_clock_that_others_went_without_does_not_come_back)
{
    struct sim *s = story_of(3, 912);
    struct node *l = story_leader(s, NULL, 1000), *a = story_other(s, l, NULL), *b = story_other(s, l, a);
    uint64_t since;

    story_run(s, 3000);
    story_isolate(s, a);
    story_crash(s, l);
    story_crash(s, b);
    story_run(s, 8000);
    story_start(s, l);
    story_start(s, b);
    hf_sim_node_set_wall_offset(l->fake, -10000);
    hf_sim_node_set_wall_offset(b->fake, -10000);
    story_leader(s, a, 10000);
    since = hf_sim_now_ms(s);
    ck_assert_int_gt(ask_ms(s, story_leader_now(s), "HF.LOCK job 30000"), 0);
    story_heal_links(s);
    story_run(s, 4000);
    story_hand_over(s, a);
    check_left(s, "job", 30000, since);
    story_end(s);
}
END_TEST

/* The nodes start before their clocks are set, two hours behind. Then the clocks are right, an hour's lock is taken,
 * and all nodes are down for a minute. */
START_TEST(test_clocks_are_set_after_the_start)
{
    struct sim *s = story_new(903);
    struct node *l;
    uint64_t since;

    story_begin(s, 3, 3);
    set_walls(s, -2 * HOUR_MS);
    story_run(s, 5000); /* that is what the log knows of now */
    set_walls(s, 0);
    story_run(s, 2500);
    l = story_leader(s, NULL, 1000);
    since = hf_sim_now_ms(s);
    ck_assert_int_gt(ask_ms(s, l, "HF.LOCK job 3600000"), 0);
    ck_assert_str_eq(story_ask_at(s, l, "SET short 1 PX 30000"), "OK");
    crash_all(s);
    story_run(s, 60000);
    start_all(s, 0);
    check_left(s, "job", HOUR_MS, since);
    ck_assert_str_eq(story_ask_at(s, story_leader_now(s), "GET short"), "(nil)");
    story_end(s);
}
END_TEST

/* The same with clocks that are set while nothing is written: what is in the log when all stop is right. */
START_TEST(test_clocks_are_set_in_an_idle_cluster)
{
    struct sim *s = story_of(3, 904);
    struct node *l = story_leader(s, NULL, 1000);
    uint64_t since = hf_sim_now_ms(s);

    ck_assert_int_gt(ask_ms(s, l, "HF.LOCK job 3600000"), 0);
    set_walls(s, 2 * HOUR_MS);
    story_run(s, 2500);
    crash_all(s);
    story_run(s, 60000);
    start_all(s, 2 * HOUR_MS);
    check_left(s, "job", HOUR_MS, since);
    story_end(s);
}
END_TEST

/* One start with tomorrow's date, then right clocks: absolute times are understood at once, and what was given a
 * duration before is still there. */
START_TEST(test_clocks_were_ahead_once)
{
    struct sim *s = story_of(3, 905);
    struct node *l;
    char text[100];
    int64_t now;

    set_walls(s, 24 * HOUR_MS);
    story_run(s, 2500);
    ck_assert_str_eq(story_ask_at(s, story_leader_now(s), "SET day 1 PX 86400000"), "OK");
    crash_all(s);
    start_all(s, 0);
    l = story_leader_now(s);
    now = WALL_BASE_MS + (int64_t)hf_sim_now_ms(s);
    snprintf(text, sizeof text, "SET voucher v PXAT %lld", (long long)now + 60000);
    ck_assert_str_eq(story_ask_at(s, l, text), "OK");
    ck_near(ask_ms(s, l, "PTTL voucher"), 60000, 500);
    ck_near(ask_ms(s, l, "PEXPIRETIME voucher"), now + 60000, 0);
    ck_near(ask_ms(s, l, "PTTL day"), 24 * HOUR_MS, 15000);
    story_run(s, 61000);
    ck_assert_str_eq(story_ask_at(s, l, "GET voucher"), "(nil)");
    story_end(s);
}
END_TEST

/* Every clock is set while keys live. Durations do not change; absolute times are shown as the clocks now say. */
START_TEST(test_clocks_are_set_while_keys_live)
{
    struct sim *s = story_of(3, 906);
    struct node *l = story_leader(s, NULL, 1000);
    int64_t at;

    ck_assert_str_eq(story_ask_at(s, l, "SET k 1 PX 600000"), "OK");
    at = ask_ms(s, l, "PEXPIRETIME k");
    ck_near(at, WALL_BASE_MS + (int64_t)hf_sim_now_ms(s) + 600000, 200);
    for (int i = -1; i <= 1; i += 2) {
        set_walls(s, i * HOUR_MS);
        story_run(s, 5000);
        ck_near(ask_ms(s, l, "PEXPIRETIME k"), at + i * HOUR_MS, 200);
    }
    ck_near(ask_ms(s, l, "PTTL k"), 590000, 500);
    story_end(s);
}
END_TEST

/* One clock of three is wrong, the leader's or another's: absolute times go by the others. */
START_TEST(test_one_wrong_clock_changes_nothing)
{
    struct sim *s = story_of(3, 907);
    struct node *l = story_leader(s, NULL, 1000), *wrong = l;
    char text[100];

    for (int i = 0; i < 2; i++) {
        hf_sim_node_set_wall_offset(wrong->fake, i ? -HOUR_MS : HOUR_MS);
        story_run(s, 5000);
        snprintf(text, sizeof text, "SET k 1 PXAT %lld", (long long)(WALL_BASE_MS + (int64_t)hf_sim_now_ms(s) + 5000));
        ck_assert_str_eq(story_ask_at(s, l, text), "OK");
        ck_near(ask_ms(s, l, "PTTL k"), 5000, 300);
        hf_sim_node_set_wall_offset(wrong->fake, 0);
        wrong = story_other(s, l, NULL);
    }
    story_end(s);
}
END_TEST

/* All nodes were down, and the clocks say that this took ten years, or that it is earlier than before: time stood
 * still. A minority that is wrong is not asked. */
START_TEST(test_clocks_that_make_no_sense_after_all_were_down)
{
    static const int64_t wrong[] = {INT64_C(10) * 366 * 24 * HOUR_MS, -HOUR_MS};

    for (unsigned i = 0; i < 3; i++) {
        struct sim *s = story_of(3, 908 + i);

        ck_assert_int_gt(ask_ms(s, story_leader(s, NULL, 1000), "HF.LOCK job 600000"), 0);
        story_run(s, 1000);
        crash_all(s);
        story_run(s, 60000);
        if (i < 2) {
            start_all(s, wrong[i]);
        } else {
            for (unsigned k = 0; k < 3; k++) {
                story_start(s, &s->nodes[k]);
                hf_sim_node_set_wall_offset(s->nodes[k].fake, k == 1 ? HOUR_MS : 0);
            }
            story_leader(s, NULL, 10000);
        }
        ck_near(ask_ms(s, story_leader_now(s), "PTTL job"), i < 2 ? 600000 : 540000, 6000);
        story_end(s);
    }
}
END_TEST

TCase *time_cases(void)
{
    TCase *t = tcase_create("time");

    tcase_add_test(t, test_an_idle_lock_keeps_its_time_when_leadership_moves);
    tcase_add_test(t, test_a_node_that_has_just_started_goes_on_counting);
    tcase_add_test(t, test_a_clock_that_others_went_without_does_not_come_back);
    tcase_add_test(t, test_clocks_are_set_after_the_start);
    tcase_add_test(t, test_clocks_are_set_in_an_idle_cluster);
    tcase_add_test(t, test_clocks_were_ahead_once);
    tcase_add_test(t, test_clocks_are_set_while_keys_live);
    tcase_add_test(t, test_one_wrong_clock_changes_nothing);
    tcase_add_test(t, test_clocks_that_make_no_sense_after_all_were_down);
    return t;
}
