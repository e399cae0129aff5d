/* test_elections.c: elections on slow but working disks. R13 makes each vote wait for two syncs; R23 distinguishes a
 * slow disk from a hung one. */
#include "story.h"
#include "suites.h"

#include <inttypes.h>
#include <stdio.h>

static void slow_all(struct sim *s, uint64_t sync_ms)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->nodes[i].node)
            story_slow(&s->nodes[i], sync_ms);
}

/* The power goes, and comes back with every disk slow. */
static void restart_slow(struct sim *s, uint64_t sync_ms)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->nodes[i].node)
            story_crash(s, &s->nodes[i]);
    for (unsigned i = 0; i < s->n; i++)
        story_start(s, &s->nodes[i]);
    slow_all(s, sync_ms);
}

/* Commands come for so long; the leader is the same one all the time. */
static void lead_for(struct sim *s, uint64_t ms)
{
    struct node *l = story_leader_now(s);
    uint64_t term = hf_consensus_term(story_member(l)), end = hf_sim_now_ms(s) + ms;

    story_connect(s, 0, l);
    while (hf_sim_now_ms(s) < end) {
        struct story_answer a;

        story_send(s, 0, "INCR n", &a);
        story_await(s, &a, 12000);
        ck_assert_int_eq(a.answer, ANSWER_GIVEN);
        ck_assert_ptr_eq(story_leader_now(s), l);
        ck_assert_uint_eq(hf_consensus_term(story_member(l)), term);
    }
}

/* All disks are slow, of three nodes and of five: there is a leader soon, it stays, and when it is gone there is
 * another. */
START_TEST(test_r13_slow_disks_make_elections_slow)
{
    static const struct {
        uint64_t sync_ms, within_ms;
    } disks[] = {{300, 5000}, {1000, 15000}};
    unsigned n = _i % 2 ? 5 : 3;

    for (unsigned i = 0; i < 2; i++) {
        struct sim *s = story_of(n, 1350 + (uint64_t)_i);
        struct node *l;

        restart_slow(s, disks[i].sync_ms);
        l = story_leader(s, NULL, disks[i].within_ms);
        lead_for(s, 20000);
        story_crash(s, l);
        story_leader(s, l, disks[i].within_ms);
        story_end(s);
    }
}
END_TEST

/* Disks become slow while a node leads: no reason for an election. */
START_TEST(test_r23_a_slow_disk_is_no_hung_disk)
{
    struct sim *s = story_of(3, 2310);
    struct node *l = story_leader(s, NULL, 1000);

    story_slow(l, 1000);
    lead_for(s, 20000);
    slow_all(s, 1000);
    lead_for(s, 20000);
    ck_assert_ptr_eq(story_leader_now(s), l);
    story_end(s);
}
END_TEST

/* One of three has a slow disk. Whoever else is there leads, though each election needs its vote. */
START_TEST(test_good_disks_lead)
{
    struct sim *s = story_of(3, 1360 + (uint64_t)_i);
    struct node *slow = &s->nodes[0];

    if (story_leader_now(s) == slow)
        story_hand_over(s, &s->nodes[1]);
    story_slow(slow, 500);
    for (unsigned i = 0; i < 4; i++) {
        struct node *l = story_leader(s, NULL, 8000), *next = story_other(s, slow, l);

        ck_assert_ptr_ne(l, slow);
        for (unsigned k = 0; k < 5; k++) { /* its writes tell how slow it is */
            ck_assert_str_ne(story_ask_at(s, l, "INCR n"), "");
            story_run(s, 1000);
        }
        story_crash(s, l);
        ck_assert_ptr_eq(story_leader(s, l, 8000), next);
        story_start(s, l);
        story_run(s, 2000);
    }
    story_end(s);
}
END_TEST

TCase *election_cases(void)
{
    TCase *tc = tcase_create("elections");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_r13_slow_disks_make_elections_slow, 0, 4);
    tcase_add_test(tc, test_r23_a_slow_disk_is_no_hung_disk);
    tcase_add_loop_test(tc, test_good_disks_lead, 0, 2);
    return tc;
}
