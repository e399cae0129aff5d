/* test_spares.c: a spare replaces a voter that has been silent for too long. */
#include "story.h"
#include "suites.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define AFTER_MS   2000u
#define REPLACE_MS (AFTER_MS + 2500u) /* the leader checks once a second */
#define SETTLE_MS  5000u              /* after an operator's change */

static const char *zones; /* a letter for each node; '-' = none */

static void tune(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->join_as_learner = n->is_joiner;
    c->heartbeat_ms = 150;
    if (zones[n->number] != '-')
        c->zone[0] = zones[n->number];
}

static const struct raft_server *server_of(struct sim *s, const struct node *n)
{
    const struct node *l = story_leader_now(s);

    hf_sim_watch(s);
    return l && n->id != 0 ? hf_consensus_server(story_member(l), n->id) : NULL;
}

static bool is_member(struct sim *s, void *node)
{
    return server_of(s, node) && ((struct node *)node)->view.n > 0;
}

static bool is_voter(struct sim *s, void *node)
{
    return server_of(s, node) && server_of(s, node)->role == RAFT_VOTER;
}

static bool is_vacated(struct sim *s, void *node)
{
    return server_of(s, node) && hf_members_mark(server_of(s, node)) == HF_MARK_VACATED;
}

static bool is_spare(struct sim *s, void *node)
{
    return server_of(s, node) && hf_members_mark(server_of(s, node)) == HF_MARK_SPARE;
}

static int operate(struct sim *s, int op, const struct node *n, const char *other)
{
    char id[24];

    snprintf(id, sizeof id, "%" PRIu64, n->id);
    return story_operate(s, story_leader_now(s), op, id, other, NULL);
}

/* Node 0 leads `voters` voters. The other nodes of the layout are spares. */
static struct sim *cluster(uint64_t seed, unsigned voters, const char *layout)
{
    struct sim *s = story_new(seed);

    zones = layout;
    s->tune = tune;
    s->spare_after_ms = AFTER_MS;
    story_begin(s, voters, (unsigned)strlen(layout));
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    for (struct node *n = &s->nodes[voters]; n < &s->nodes[s->n_all]; n++) {
        n->is_joiner = true;
        n->standing = STANDING_MEMBER;
        story_start(s, n);
        story_wait(s, is_member, n, 5000, "new learner");
        ck_assert_int_eq(operate(s, HF_MEMBER_DEMOTE, n, "spare"), 0);
    }
    story_run(s, SETTLE_MS - AFTER_MS);
    return s;
}

/* Runs for ms, during which the node must remain a voter, and checks the leader's explanation. */
static void assert_kept(struct sim *s, struct node *n, uint64_t ms, const char *reason)
{
    const char *warning;

    for (uint64_t end = hf_sim_now_ms(s) + ms; hf_sim_now_ms(s) < end; story_run(s, 50))
        ck_assert(!story_leader_now(s) || is_voter(s, n));
    warning = hf_members_spare_warning(story_member(story_leader_now(s)));
    ck_assert_msg(*reason ? strstr(warning, reason) != NULL : !*warning, "the warning is \"%s\"", warning);
}

static unsigned count_voters(struct sim *s)
{
    return hf_consensus_voters(story_member(story_leader_now(s)));
}

static bool is_voter_without_a_fourth(struct sim *s, void *node)
{
    ck_assert_uint_le(count_voters(s), 3);
    return is_voter(s, node);
}

static enum story_fate drop_appends_to(void *node, const struct story_message *m)
{
    return m->to == ((struct node *)node)->id && m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

/* The former voter returns with a configuration in which it still votes. */
START_TEST(test_spare_of_the_same_zone_replaces_a_voter)
{
    struct sim *s = cluster(1, 3, "abcdc");
    struct node *dead = &s->nodes[2];
    uint64_t term = hf_consensus_term(story_member(&s->nodes[0]));

    story_crash(s, dead);
    assert_kept(s, dead, AFTER_MS - 200, "");
    story_wait(s, is_voter_without_a_fourth, &s->nodes[4], REPLACE_MS, "replacement");
    ck_assert(is_spare(s, dead) && is_spare(s, &s->nodes[3]));
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "SET k 1"), "OK");
    story_start(s, dead);
    story_run(s, 2000);
    ck_assert_uint_eq(hf_consensus_term(story_member(&s->nodes[0])), term);
    ck_assert_str_eq(story_ask_at(s, dead, "GET k"), "1");
    story_crash(s, &s->nodes[4]);
    story_wait(s, is_voter_without_a_fourth, dead, REPLACE_MS, "second replacement");
    story_end(s);
}
END_TEST

START_TEST(test_spare_waits_while_another_member_hears_the_voter)
{
    struct sim *s = cluster(2, 3, "----");

    story_cut(s, &s->nodes[0], &s->nodes[2]);
    story_cut(s, &s->nodes[1], &s->nodes[2]);
    assert_kept(s, &s->nodes[2], REPLACE_MS + 1000, "another member has heard");
    story_cut(s, &s->nodes[3], &s->nodes[2]);
    story_wait(s, is_voter, &s->nodes[3], REPLACE_MS, "replacement");
    story_end(s);
}
END_TEST

/* The zone has a voter and a spare, or only a voter whose replacement would put two of three votes into one zone. */
START_TEST(test_spare_waits_while_a_zone_is_cut_off)
{
    struct sim *s = cluster(3, 3, _i == 0 ? "abcdc" : "abca");

    for (unsigned a = 0; a < s->n_all; a++)
        for (unsigned b = 0; b < s->n_all; b++)
            if (zones[a] == 'c' && zones[b] != 'c')
                story_cut(s, &s->nodes[a], &s->nodes[b]);
    assert_kept(s, &s->nodes[2], REPLACE_MS + 1000, "its whole zone");
    hf_sim_world_rules(s->world)->refuses = true;
    story_heal_links(s);
    story_run(s, 1000);
    hf_sim_exit(s, &s->nodes[2]);
    story_wait(s, is_voter, &s->nodes[s->n_all - 1], REPLACE_MS, "replacement after a refused connection");
    story_end(s);
}
END_TEST

START_TEST(test_spare_waits_until_a_new_leader_has_observed_the_time)
{
    struct sim *s = cluster(4, 3, "----");

    story_crash(s, &s->nodes[2]);
    story_run(s, AFTER_MS - 300);
    story_hand_over(s, &s->nodes[1]);
    assert_kept(s, &s->nodes[2], AFTER_MS - 100, "");
    story_wait(s, is_voter, &s->nodes[3], REPLACE_MS, "replacement");
    story_end(s);
}
END_TEST

static enum story_fate drop_replies_of(void *node, const struct story_message *m)
{
    return m->from == ((struct node *)node)->id && m->type == HF_MSG_SILENCE ? STORY_DROP : STORY_PASS;
}

/* Two of four voters are cut off, and the leader has not stepped down yet. It would have a majority of three. */
START_TEST(test_spare_needs_a_majority_of_the_present_voters)
{
    struct sim *s = cluster(5, 4, "-----");
    struct hf_consensus *l = story_member(&s->nodes[0]);

    story_judge(drop_replies_of, &s->nodes[1]);
    story_crash(s, &s->nodes[3]);
    assert_kept(s, &s->nodes[3], REPLACE_MS, "too few members");
    while (hf_consensus_now(l) - l->membership->spares.inquiries[2].asked_ms < HF_STATUS_INTERVAL_MS - 50)
        story_run(s, 5);
    hf_sim_exit(s, &s->nodes[2]);
    story_judge(NULL, NULL);
    story_run(s, 1000);
    ck_assert_int_eq(hf_consensus_server(l, s->nodes[3].id)->role, RAFT_VOTER);
    story_end(s);
}
END_TEST

START_TEST(test_spare_must_have_caught_up)
{
    struct sim *s = cluster(6, 3, "-----");

    /* The last spare becomes a plain learner, and the other one misses that change. */
    story_judge(drop_appends_to, &s->nodes[3]);
    ck_assert_int_eq(operate(s, HF_MEMBER_DEMOTE, &s->nodes[4], ""), 0);
    story_crash(s, &s->nodes[2]);
    assert_kept(s, &s->nodes[2], SETTLE_MS + 2000, "no suitable spare");
    story_judge(NULL, NULL);
    story_wait(s, is_voter, &s->nodes[3], REPLACE_MS, "replacement");
    story_end(s);
}
END_TEST

START_TEST(test_spare_waits_for_an_operator)
{
    struct sim *s = cluster(7, 3, "-----");

    story_crash(s, &s->nodes[2]);
    story_run(s, AFTER_MS - 500);
    ck_assert_int_eq(operate(s, HF_MEMBER_DEMOTE, &s->nodes[4], ""), 0);
    assert_kept(s, &s->nodes[2], SETTLE_MS - 500, "another membership change");
    story_wait(s, is_voter, &s->nodes[3], REPLACE_MS, "replacement");
    story_end(s);
}
END_TEST

/* The spare fails between the two steps, and the leader changes. Then the spare returns, or the former voter does. */
START_TEST(test_spare_vacancy_is_filled_by_the_next_leader)
{
    struct sim *s = cluster(8, 3, "----");
    struct node *dead = &s->nodes[2], *spare = &s->nodes[3], *back = _i == 0 ? spare : dead;

    story_crash(s, dead);
    story_wait(s, is_vacated, dead, REPLACE_MS, "demotion");
    story_crash(s, spare);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "SET k 1"), "OK");
    story_hand_over(s, &s->nodes[1]);
    story_crash(s, &s->nodes[0]);
    story_start(s, &s->nodes[0]);
    story_start(s, back);
    story_wait(s, is_voter, back, 8000, "third voter");
    ck_assert_uint_eq(count_voters(s), 3);
    ck_assert(is_spare(s, back == dead ? spare : dead));
    story_end(s);
}
END_TEST

static bool has_rejoined_as_spare(struct sim *s, void *node)
{
    return is_spare(s, node) && is_member(s, node) && ((struct node *)node)->id > 4;
}

/* Its settings say that it is a voter, and its empty directory does not know better. */
START_TEST(test_spare_remains_one_after_losing_its_disk)
{
    struct sim *s = cluster(9, 3, "----");
    struct node *dead = &s->nodes[2];

    s->heals = true;
    story_crash(s, dead);
    story_wait(s, is_voter, &s->nodes[3], REPLACE_MS, "replacement");
    hf_sim_wipe(s, dead);
    dead->is_ghost = true;
    dead->standing = STANDING_MEMBER;
    story_start(s, dead);
    story_wait(s, has_rejoined_as_spare, dead, 15000, "return as a spare");
    story_run(s, 4000);
    ck_assert(is_spare(s, dead));
    ck_assert_uint_eq(count_voters(s), 3);
    ck_assert_uint_eq(s->nodes[0].view.n, 4);
    story_end(s);
}
END_TEST

TCase *spare_cases(void)
{
    TCase *tc = tcase_create("spares");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_spare_of_the_same_zone_replaces_a_voter);
    tcase_add_test(tc, test_spare_waits_while_another_member_hears_the_voter);
    tcase_add_loop_test(tc, test_spare_waits_while_a_zone_is_cut_off, 0, 2);
    tcase_add_test(tc, test_spare_waits_until_a_new_leader_has_observed_the_time);
    tcase_add_test(tc, test_spare_needs_a_majority_of_the_present_voters);
    tcase_add_test(tc, test_spare_must_have_caught_up);
    tcase_add_test(tc, test_spare_waits_for_an_operator);
    tcase_add_loop_test(tc, test_spare_vacancy_is_filled_by_the_next_leader, 0, 2);
    tcase_add_test(tc, test_spare_remains_one_after_losing_its_disk);
    return tc;
}
