/* test_groups.c: the sessions of the members of consumer groups, through failovers and stalls. */
#include "suites.h"
#include "topics.h"

#include <stdio.h>

#define SESSION_MS 3000
#define JOIN       "_group-join g %s '' c h consumer 0 3000 60000 range m"

struct members {
    char id[2][64]; /* the group's leader first */
};

/* Both members are in generation 1. Client 1 is connected to a follower, which is returned. */
static struct node *form_group(struct sim *s, struct members *m)
{
    struct node *follower = story_other(s, story_leader(s, NULL, 1000), NULL);
    struct topics_answer synced;

    story_connect(s, 1, follower);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(sscanf(topics_ask(s, 0, JOIN, "''"), "[-2 %63s 1 ", m->id[i]), 1);
    ck_assert_int_eq(strncmp(topics_ask(s, 1, "_group-joined g %s '' 1", m->id[1]), "[0 ", 3), 0);
    ck_assert_str_eq(topics_ask(s, 1, "_group-sync g %s '' 1 '' ''", m->id[1]), "[-2 '' '' '']");
    topics_send(s, 1, &synced, "_group-synced g %s '' 1", m->id[1]);
    story_run(s, 100);
    ck_assert(!synced.is_done);
    topics_ask(s, 0, "_group-sync g %s '' 1 '' '' %s B", m->id[0], m->id[1]);
    ck_assert_str_eq(topics_await(s, &synced, 1000), "[0 consumer range B]");
    return follower;
}

static const char *heartbeat(struct sim *s, const char *id)
{
    return topics_ask(s, 1, "_group-heartbeat g %s '' 1", id);
}

/* The first n members send heartbeats for this long, and the group remains stable. */
static void keep_alive(struct sim *s, const struct members *m, int n, uint64_t ms)
{
    for (; ms >= 500; ms -= 500) {
        story_run(s, 500);
        for (int i = 0; i < n; i++)
            ck_assert_str_eq(heartbeat(s, m->id[i]), "0");
    }
}

START_TEST(test_a_silent_member_is_expelled_after_its_session)
{
    struct sim *s = topics_of(3, 3901);
    struct members m = {0};

    form_group(s, &m);
    keep_alive(s, &m, 2, 2 * SESSION_MS);
    keep_alive(s, &m, 1, SESSION_MS - 500);
    story_run(s, 1000);
    ck_assert_str_eq(heartbeat(s, m.id[0]), "27");
    ck_assert_str_eq(heartbeat(s, m.id[1]), "25");
    story_end(s);
}
END_TEST

/* The words of a heartbeat in the consumer group protocol, after the group: member x joins, or repeats its epoch. */
#define BEAT_JOIN  "x '' 0 7 60000 c h '' range '' '' 0 t 1"
#define BEAT_AGAIN "x '' 1 0 -1 c h '' '' '' '' 0"

/* _group-examine is a read, so only the leader's memory shows that the member is alive. The silent member has joined
 * later, and its session would otherwise end last. */
START_TEST(test_a_heartbeat_that_writes_nothing_renews_the_session)
{
    struct sim *s = topics_of(3, 3907);

    story_connect(s, 1, story_other(s, story_leader(s, NULL, 1000), NULL));
    topics_ask(s, 1, "HF.TOPIC CREATE t PARTITIONS 2");
    ck_assert_str_eq(topics_ask(s, 1, "_group-alter 0 kept 1000 200 silent 1000 200"), "[[0 ''] [0 '']]");
    story_assert_begins(topics_ask(s, 1, "_group-beat kept " BEAT_JOIN), "[0 '' x 1 200 ");
    story_assert_begins(topics_ask(s, 1, "_group-beat silent " BEAT_JOIN), "[0 '' x 1 200 ");
    for (unsigned ms = 200; ms <= 3000; ms += 200) {
        story_run(s, 200);
        story_assert_begins(topics_ask(s, 1, "_group-examine kept " BEAT_AGAIN), "[0 '' x 1 200 ");
        ck_assert_ptr_nonnull(strstr(topics_last()->text, " t [0 1]]] 0 ")); /* it needs no write */
        if (ms == 600)
            story_assert_begins(topics_ask(s, 1, "_group-consumers silent"), "[[0 Stable ");
    }
    story_assert_begins(topics_ask(s, 1, "_group-consumers silent"), "[[0 Empty ");
    story_run(s, 1500);
    story_assert_begins(topics_ask(s, 1, "_group-consumers kept"), "[[0 Empty ");
    story_end(s);
}
END_TEST

/* The new leader has heard no heartbeat, and the last request of a member in the log is several sessions old. */
START_TEST(test_a_new_leader_starts_all_sessions_anew)
{
    struct sim *s = topics_of(3, 3902);
    struct node *old = story_leader(s, NULL, 1000);
    struct members m = {0};

    form_group(s, &m);
    keep_alive(s, &m, 2, 2 * SESSION_MS);
    story_crash(s, old);
    story_leader(s, old, 10000);
    story_run(s, SESSION_MS - 1000);
    keep_alive(s, &m, 2, 2 * SESSION_MS);
    story_run(s, SESSION_MS + 1000);
    ck_assert_str_eq(topics_ask(s, 1, "_group-list"), "[[g Empty consumer]]");
    story_end(s);
}
END_TEST

/* The heartbeats of the other leader's term have not reached the first one. */
START_TEST(test_a_leader_that_returns_has_forgotten_its_sessions)
{
    struct sim *s = topics_of(3, 3903);
    struct node *first = story_leader(s, NULL, 1000), *second;
    struct members m = {0};

    second = form_group(s, &m);
    keep_alive(s, &m, 2, 1000);
    story_run(s, SESSION_MS - 700);
    story_hand_over(s, second);
    keep_alive(s, &m, 2, SESSION_MS);
    story_hand_over(s, first);
    keep_alive(s, &m, 2, SESSION_MS);
    story_end(s);
}
END_TEST

/* A single node remains the leader through a pause that is longer than the session. */
START_TEST(test_a_stall_of_the_leader_expels_nobody)
{
    struct sim *s = topics_of(1, 3904);
    struct node *n = story_leader(s, NULL, 1000);
    struct members m = {0};

    story_connect(s, 1, n);
    ck_assert_int_eq(sscanf(topics_ask(s, 1, JOIN, "''"), "[-2 %63s 1 ", m.id[0]), 1);
    story_run(s, 500);
    keep_alive(s, &m, 1, 1000);
    story_pause(s, n);
    story_run(s, 3 * SESSION_MS);
    story_resume(n);
    keep_alive(s, &m, 1, SESSION_MS);
    story_end(s);
}
END_TEST

/* The leader decides on the expulsion while the member's JoinGroup is in the log before it, but not yet committed. */
START_TEST(test_an_expulsion_spares_a_member_that_has_joined_again)
{
    struct sim *s = topics_of(3, 3905);
    struct topics_answer joined;
    struct members m = {0};

    form_group(s, &m);
    keep_alive(s, &m, 1, SESSION_MS - 500);
    for (unsigned i = 0; i < 3; i++)
        story_hang(s, &s->nodes[i], "hf-journal", 1200);
    topics_send(s, 0, &joined, JOIN, m.id[1]);
    story_run(s, 1000);
    ck_assert(!joined.is_done);
    ck_assert_int_eq(strncmp(topics_await(s, &joined, 3000), "[0 ", 3), 0);
    keep_alive(s, &m, 2, SESSION_MS);
    story_end(s);
}
END_TEST

/* One member waits at a follower for the other, which is dead. Only the next leader can expel it. */
START_TEST(test_a_rebalance_continues_through_a_failover)
{
    struct sim *s = topics_of(3, 3906);
    struct node *old = story_leader(s, NULL, 1000);
    struct topics_answer joined;
    struct members m = {0};
    char expected[300];

    form_group(s, &m);
    ck_assert_int_eq(strncmp(topics_ask(s, 1, JOIN, m.id[0]), "[-2 ", 4), 0);
    topics_send(s, 1, &joined, "_group-joined g %s '' 2", m.id[0]);
    story_run(s, SESSION_MS / 2);
    ck_assert(!joined.is_done);
    story_crash(s, old);
    story_leader(s, old, 10000);
    snprintf(expected, sizeof expected, "[0 %s 2 consumer range %s 0 [[%s '' m]]]", m.id[0], m.id[0], m.id[0]);
    ck_assert_str_eq(topics_await(s, &joined, SESSION_MS + 1000), expected);
    story_end(s);
}
END_TEST

/* The simulator's group workload, for longer than a random cluster runs it. */
START_TEST(test_random_consumers_never_share_a_partition)
{
    struct sim *s = topics_of(1, 3910 + (uint64_t)_i);

    hf_sim_group_begin(s, (unsigned)_i % GROUP_MIXTURES);
    story_run(s, 60000);
    ck_assert_uint_ge(s->tally[TALLY_ASSIGNED], 20);
    story_end(s);
}
END_TEST

TCase *group_cases(void)
{
    TCase *tc = tcase_create("groups");

    tcase_add_test(tc, test_a_silent_member_is_expelled_after_its_session);
    tcase_add_test(tc, test_a_heartbeat_that_writes_nothing_renews_the_session);
    tcase_add_test(tc, test_a_new_leader_starts_all_sessions_anew);
    tcase_add_test(tc, test_a_leader_that_returns_has_forgotten_its_sessions);
    tcase_add_test(tc, test_a_stall_of_the_leader_expels_nobody);
    tcase_add_test(tc, test_an_expulsion_spares_a_member_that_has_joined_again);
    tcase_add_test(tc, test_a_rebalance_continues_through_a_failover);
    tcase_add_loop_test(tc, test_random_consumers_never_share_a_partition, 0, 6 * GROUP_MIXTURES);
    return tc;
}
