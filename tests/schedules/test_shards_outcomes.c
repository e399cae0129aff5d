/* test_shards_outcomes.c: writes to another shard whose replies are lost (R995 to R1002). The clients are connected to
 * node 0, which is in shard 0, and write to the tag {a} in shard 1. */
#include "shards.h"
#include "suites.h"

#include "dispatch/internal.h"
#include "mesh/internal.h"
#include "replica/internal.h"

#define ANSWER_MS 10000u

struct scene {
    struct sim *s;
    struct node *origin, *leader, *heir, *third;
};

static struct other *link_of(const struct scene *c)
{
    return c->origin->node->mesh->others[1];
}

static uint64_t applied(const struct node *n)
{
    return hf_state_applied_index(hf_replica_state(n->node));
}

/* Client 0 has incremented {a}n once. */
static struct scene begin(uint64_t seed)
{
    struct scene c = {.s = story_of_two(3, 0, seed)};

    c.origin = &c.s->nodes[0];
    c.leader = story_leader_of(c.s, 1);
    c.heir = &c.s->nodes[3 + (c.leader->number + 1) % 3];
    c.third = &c.s->nodes[3 + (c.leader->number + 2) % 3];
    for (unsigned i = 0; i < 3; i++)
        story_connect(c.s, i, c.origin);
    story_until(c.s, 10, link_of(&c)->is_reached && link_of(&c)->foreign.level >= HF_LEVEL_FLOOR);
    ck_assert_str_eq(story_ask(c.s, 0, "INCR {a}n"), "1");
    story_run(c.s, 200);
    return c;
}

/* The leader appends the command, and its reply will not arrive. Returns the index. */
static uint64_t send_unheard(const struct scene *c, const char *text, struct story_answer *a)
{
    uint64_t index = hf_consensus_last_index(story_member(c->leader)) + 1;

    story_send(c->s, 0, text, a);
    while (hf_consensus_last_index(story_member(c->leader)) < index)
        ck_assert(story_step(c->s));
    story_cut(c->s, c->origin, c->leader);
    return index;
}

static void commit_unheard(const struct scene *c, const char *text, struct story_answer *a)
{
    uint64_t index = send_unheard(c, text, a);

    story_until(c->s, 1, applied(c->leader) >= index);
    ck_assert(!a->is_done);
}

static void break_link(const struct scene *c)
{
    hf_link_close(link_of(c)->foreign.link(&link_of(c)->foreign, c->leader->id));
}

static void expect(const struct scene *c, struct story_answer *a, const char *start)
{
    story_await(c->s, a, ANSWER_MS);
    story_assert_begins(a->text, start);
}

static void end(const struct scene *c, const char *value)
{
    story_heal_links(c->s);
    story_run(c->s, 3000);
    ck_assert_str_eq(story_ask_at(c->s, story_leader_of(c->s, 1), "GET {a}n"), value);
    story_end(c->s);
}

enum trouble { KILLED, FROZEN, ISOLATED, LINK_BROKEN, TROUBLES };

static void cause(const struct scene *c, enum trouble trouble)
{
    if (trouble == KILLED) {
        story_crash(c->s, c->leader);
    } else if (trouble == FROZEN) {
        story_pause(c->s, c->leader);
    } else if (trouble == ISOLATED) {
        story_isolate(c->s, c->leader);
    } else {
        break_link(c);
        story_heal_links(c->s);
    }
}

/* The first write is committed, and the second has not arrived. A frozen or isolated leader receives it later. */
START_TEST(test_lost_writes_to_another_shard_get_their_replies)
{
    struct scene c = begin(1);
    struct story_answer committed, unseen, read;

    commit_unheard(&c, "INCR {a}n", &committed);
    story_send(c.s, 0, "INCR {a}n", &unseen);
    story_send(c.s, 0, "GET {a}n", &read);
    story_run(c.s, 5);
    cause(&c, _i);
    expect(&c, &committed, "2");
    expect(&c, &unseen, "3");
    expect(&c, &read, "3");
    if (_i == FROZEN)
        story_resume(c.leader);
    end(&c, "3");
}
END_TEST

START_TEST(test_a_write_that_another_shard_has_not_committed_is_sent_again)
{
    struct scene c = begin(2);
    struct story_answer a;

    story_cut(c.s, c.leader, c.heir);
    story_cut(c.s, c.leader, c.third);
    send_unheard(&c, "INCR {a}n", &a);
    expect(&c, &a, "2");
    end(&c, "2");
}
END_TEST

/* R996, R999: the entry is committed and then applied long after the first inquiry, whose answer lacks its mark. */
START_TEST(test_an_inquiry_waits_for_the_entries_that_the_shard_is_applying)
{
    struct scene c = begin(3);
    struct story_answer a;

    story_hang(c.s, c.leader, "hf-state", 1500);
    story_hang(c.s, c.heir, "hf-state", 1500);
    story_hang(c.s, c.third, "hf-state", 1500);
    send_unheard(&c, "INCR {a}n", &a);
    story_run(c.s, 50);
    cause(&c, _i == 0 ? KILLED : LINK_BROKEN);
    expect(&c, &a, "2");
    end(&c, "2");
}
END_TEST

/* The read has no entry, and must not see the later write. */
START_TEST(test_nothing_is_sent_to_another_shard_again_across_a_hole)
{
    struct scene c = begin(4);
    struct story_answer read, committed;

    hf_sim_world_block(c.s->world, c.leader->number, c.origin->number, true);
    story_send(c.s, 0, "GET {a}n", &read);
    commit_unheard(&c, "INCR {a}n", &committed);
    cause(&c, LINK_BROKEN);
    expect(&c, &read, "NOLEADER");
    expect(&c, &committed, "2");
    end(&c, "2");
}
END_TEST

/* R995, R997: the shard has applied the write, but has no record of it any more. */
START_TEST(test_a_write_that_the_other_shard_has_forgotten_is_unknown)
{
    struct scene c = begin(5);
    struct story_answer a;
    uint64_t index = send_unheard(&c, "INCR {a}n", &a);

    story_until(c.s, 1, applied(c.leader) >= index);
    hf_witness_forget(c.leader->node->dispatcher, index);
    cause(&c, LINK_BROKEN);
    expect(&c, &a, "UNKNOWN");
    end(&c, "2");
}
END_TEST

/* R995: the only voter restarts with a database that has the write. */
START_TEST(test_a_restarted_shard_does_not_deny_a_write)
{
    struct scene c = {.s = story_of_two(1, 0, 6)};
    struct story_answer a;

    c.origin = &c.s->nodes[0];
    c.leader = story_leader_of(c.s, 1);
    story_connect(c.s, 0, c.origin);
    story_until(c.s, 10, link_of(&c)->is_reached && link_of(&c)->foreign.level >= HF_LEVEL_FLOOR);
    ck_assert_str_eq(story_ask(c.s, 0, "INCR {a}n"), "1");
    commit_unheard(&c, "INCR {a}n", &a);
    hf_sim_stop(c.s, c.leader, false);
    story_start(c.s, c.leader);
    cause(&c, LINK_BROKEN);
    expect(&c, &a, "UNKNOWN");
    end(&c, "2");
}
END_TEST

/* The others still name the former leader, which has no record after its restart. */
START_TEST(test_a_restarted_leader_leaves_the_answer_to_its_successor)
{
    struct scene c = begin(11);
    struct story_answer a;

    commit_unheard(&c, "INCR {a}n", &a);
    story_until(c.s, 1, c.leader->node->durable_index >= applied(c.leader));
    story_crash(c.s, c.leader);
    story_start(c.s, c.leader);
    story_cut(c.s, c.leader, c.heir);
    story_cut(c.s, c.leader, c.third);
    hf_sim_world_block(c.s->world, c.origin->number, c.leader->number, false);
    hf_sim_world_block(c.s->world, c.leader->number, c.origin->number, false);
    break_link(&c);
    story_until(c.s, 1, hf_sim_leader_of(c.s, c.heir->shard) != NULL || a.is_done);
    story_heal_links(c.s);
    expect(&c, &a, "2");
    end(&c, "2");
}
END_TEST

/* R1000: the last reply on the link is older than anything that the members have kept. */
START_TEST(test_the_first_write_after_a_long_pause_gets_its_reply)
{
    struct scene c = begin(7);
    struct story_answer a;

    ck_assert_str_eq(story_ask_at(c.s, &c.s->nodes[1], "INCR {a}other"), "1");
    ck_assert_uint_ne(c.heir->node->dispatcher->witness.bytes, 0);
    story_run(c.s, 20000);
    ck_assert_uint_eq(c.heir->node->dispatcher->witness.bytes, 0);
    story_cut(c.s, c.origin, c.leader);
    story_send(c.s, 0, "INCR {a}n", &a);
    story_run(c.s, 5);
    cause(&c, KILLED);
    expect(&c, &a, "2");
    end(&c, "2");
}
END_TEST

/* R1000: a member has no marks from before the first split. If the leader has not applied that entry yet, its applied
 * index would precede them. */
START_TEST(test_a_new_link_begins_at_the_committed_index)
{
    struct scene c = begin(7);
    struct story_answer a;
    uint64_t index = hf_consensus_last_index(story_member(c.leader)) + 1;

    story_cut(c.s, c.origin, c.heir); /* they would report their own index */
    story_cut(c.s, c.origin, c.third);
    story_hang(c.s, c.leader, "hf-state", 400);
    story_connect(c.s, 1, c.leader);
    story_send(c.s, 1, "INCR {a}n", &a);
    story_until(c.s, 1, applied(c.heir) >= index);
    link_of(&c)->foreign.index = 0;
    break_link(&c);
    story_until(c.s, 1, link_of(&c)->foreign.index != 0);
    ck_assert_uint_lt(applied(c.leader), index);
    ck_assert_uint_ge(link_of(&c)->foreign.index, index);
    expect(&c, &a, "2");
    end(&c, "2");
}
END_TEST

/* R1001: each transaction has a reply of 200 KB. The last reply is too large to be kept. */
START_TEST(test_a_shard_keeps_a_bounded_amount_of_replies)
{
    struct scene c = begin(10);
    struct story_answer a;

    ck_assert_str_eq(story_ask(c.s, 0, "SETRANGE {a}large 199999 x"), "200000");
    for (unsigned i = 0; i < 100; i++)
        story_ask(c.s, 0, "_exec 0 2 INCR {a}other 2 GET {a}large");
    ck_assert_uint_gt(c.heir->node->dispatcher->witness.bytes, 15u << 20);
    ck_assert_uint_le(c.heir->node->dispatcher->witness.bytes, 16u << 20);
    ck_assert_str_eq(story_ask(c.s, 0, "SETRANGE {a}large 299999 x"), "300000");
    commit_unheard(&c, "_exec 0 2 INCR {a}n 2 GET {a}large", &a);
    cause(&c, KILLED);
    expect(&c, &a, "UNKNOWN");
    end(&c, "2");
}
END_TEST

/* R998: the recovered log could lack a write that the former one has committed and shown to others. */
START_TEST(test_a_write_to_a_recovered_shard_is_not_sent_again)
{
    struct scene c = begin(8);
    struct story_answer a;
    uint8_t incarnation[16], other[16] = {1};

    story_cut(c.s, c.origin, c.leader);
    story_send(c.s, 0, "INCR {a}n", &a);
    story_run(c.s, 5);
    story_crash(c.s, c.leader);
    memcpy(incarnation, link_of(&c)->incarnation, sizeof incarnation);
    hf_other_set_incarnation(link_of(&c), other, link_of(&c)->generation);
    hf_other_set_incarnation(link_of(&c), incarnation, link_of(&c)->generation);
    expect(&c, &a, "UNKNOWN");
    end(&c, "1");
}
END_TEST

START_TEST(test_a_write_to_a_shard_without_a_majority_is_unknown_in_time)
{
    struct scene c = begin(9);
    struct story_answer a;

    commit_unheard(&c, "INCR {a}n", &a);
    story_crash(c.s, c.leader);
    story_crash(c.s, c.heir);
    story_await(c.s, &a, 4000);
    story_assert_begins(a.text, "UNKNOWN");
    story_start(c.s, c.leader);
    story_start(c.s, c.heir);
    end(&c, "2");
}
END_TEST

TCase *shard_outcome_cases(void)
{
    TCase *tc = tcase_create("shard-outcomes");

    tcase_add_loop_test(tc, test_lost_writes_to_another_shard_get_their_replies, 0, TROUBLES);
    tcase_add_test(tc, test_a_write_that_another_shard_has_not_committed_is_sent_again);
    tcase_add_loop_test(tc, test_an_inquiry_waits_for_the_entries_that_the_shard_is_applying, 0, 2);
    tcase_add_test(tc, test_nothing_is_sent_to_another_shard_again_across_a_hole);
    tcase_add_test(tc, test_a_write_that_the_other_shard_has_forgotten_is_unknown);
    tcase_add_test(tc, test_a_restarted_shard_does_not_deny_a_write);
    tcase_add_test(tc, test_a_restarted_leader_leaves_the_answer_to_its_successor);
    tcase_add_test(tc, test_the_first_write_after_a_long_pause_gets_its_reply);
    tcase_add_test(tc, test_a_new_link_begins_at_the_committed_index);
    tcase_add_test(tc, test_a_shard_keeps_a_bounded_amount_of_replies);
    tcase_add_test(tc, test_a_write_to_a_recovered_shard_is_not_sent_again);
    tcase_add_test(tc, test_a_write_to_a_shard_without_a_majority_is_unknown_in_time);
    return tc;
}
