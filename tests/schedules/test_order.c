/* test_order.c: the identity and order of effects (R1 to R4, R21). */
#include "story.h"
#include "suites.h"

#include "apply/internal.h"
#include "dispatch/internal.h"

#include "base/mem.h"
#include "command/command.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- R1: versions and tokens are places in the log ---------------------------------------------------- */

/* P's conditional write and Q's write travel in one entry. P then writes again under the version that it was told: Q's
 * write came after that, and must not be destroyed. */
START_TEST(test_r01_two_writes_of_one_entry_have_two_versions)
{
    struct sim *s = story_of(3, 101);
    struct node *l = story_leader(s, NULL, 1000);
    struct story_answer p, q;
    char text[200];
    const char *got;

    story_connect(s, 0, l);
    story_connect(s, 1, l);
    ck_assert_str_eq(story_ask(s, 0, "SET k a"), "OK");
    got = story_ask(s, 0, "HF.GETV k");
    ck_assert_msg(strncmp(got, "a ", 2) == 0, "%s", got);
    snprintf(text, sizeof text, "HF.CAS k VERSION %s p", got + 2);
    story_send(s, 0, text, &p);
    story_send(s, 1, "SET k q", &q);
    story_await(s, &p, 1000);
    story_await(s, &q, 1000);
    ck_assert_str_eq(q.text, "OK");
    snprintf(text, sizeof text, "HF.CAS k VERSION %s r", p.text);
    ck_assert_str_eq(story_ask(s, 0, text), "(nil)");
    ck_assert_str_eq(story_ask(s, 0, "GET k"), "q");
    story_end(s);
}
END_TEST

/* A lock is taken, dropped and taken by another, all in one entry: the two holders have two tokens, the later one the
 * greater. */
START_TEST(test_r01_two_holders_of_one_entry_have_two_tokens)
{
    struct sim *s = story_of(3, 102);
    struct node *l = story_leader(s, NULL, 1000);
    struct story_answer first, gone, second;

    for (unsigned i = 0; i < 3; i++)
        story_connect(s, i, l);
    story_send(s, 0, "HF.LOCK L 60000", &first);
    story_send(s, 1, "DEL L", &gone);
    story_send(s, 2, "HF.LOCK L 60000", &second);
    story_await(s, &first, 1000);
    story_await(s, &gone, 1000);
    story_await(s, &second, 1000);
    ck_assert_str_eq(gone.text, "1");
    ck_assert_uint_eq(strtoull(first.text, NULL, 10) >> 16, strtoull(second.text, NULL, 10) >> 16); /* one entry */
    ck_assert_uint_lt(strtoull(first.text, NULL, 10), strtoull(second.text, NULL, 10));
    story_end(s);
}
END_TEST

/* ---- R2: reads in a pipeline --------------------------------------------------------------------------- */

/* SET a 1; GET a without waiting: disks are slow, so a round of pings is over long before the write is committed. */
START_TEST(test_r02_a_read_sees_the_write_before_it)
{
    /* The leader runs the first at its place in the entry. The second must wait for the write. */
    static const char *const reads[] = {"GET a", "EVAL_RO return(redis.call('GET',KEYS[1])) 1 a"};
    struct sim *s = story_of(3, 201);
    struct node *l = story_leader(s, NULL, 1000), *at[2] = {l, story_other(s, l, NULL)};

    s->has_no_model = true;
    for (unsigned i = 0; i < 4; i++) {
        struct story_answer write, read;
        char text[32];

        snprintf(text, sizeof text, "SET a %u", i + 1);
        story_connect(s, 0, at[i % 2]);
        for (unsigned k = 0; k < 3; k++)
            story_hang(s, &s->nodes[k], "hf-journal", 60);
        story_send(s, 0, text, &write);
        story_send(s, 0, reads[i / 2], &read);
        story_await(s, &read, 2000);
        ck_assert(write.is_done);
        ck_assert_str_eq(write.text, "OK");
        ck_assert_str_eq(read.text, text + 6);
    }
    story_end(s);
}
END_TEST

static enum story_fate hold_pongs(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_PONG ? STORY_HOLD : STORY_PASS;
}

/* GET a; SET a 2 without waiting: the answers to the read's ping stay away for so long that the write would be applied
 * meanwhile. The read must not see it. */
START_TEST(test_r02_a_read_does_not_see_the_write_behind_it)
{
    struct sim *s = story_of(3, 202);
    struct node *l = story_leader(s, NULL, 1000);
    struct story_answer read, write;

    story_connect(s, 0, l);
    ck_assert_str_eq(story_ask(s, 0, "SET a 1"), "OK");
    story_judge(hold_pongs, NULL);
    story_send(s, 0, "GET a", &read);
    story_send(s, 0, "SET a 2", &write);
    story_run(s, 100);
    ck_assert(!read.is_done);
    story_judge(NULL, NULL);
    story_release(s);
    story_await(s, &write, 2000);
    ck_assert_str_eq(read.text, "1");
    ck_assert_str_eq(write.text, "OK");
    story_end(s);
}
END_TEST

/* ---- R3: commands that travel by way of another node --------------------------------------------------- */

static enum story_fate drop_results_to(void *data, const struct story_message *m)
{
    const struct node *n = data;

    return m->type == HF_MSG_APPEND_ENTRIES_RESULT && m->to == n->id ? STORY_DROP : STORY_PASS;
}

/* The first command sits in a slow stream to a leader that is deposed. The second is sent when the client's node knows
 * the new leader, but before that has committed an entry, so the outcome of the first is still open. The second must
 * wait for the first. The old leader leads again when the slow stream delivers, and must not execute its copy. */
START_TEST(test_r03_commands_do_not_overtake_each_other_across_leaders)
{
    struct sim *s = story_of(3, 301);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL), *m = story_other(s, l, f);
    struct story_answer first, second;

    story_connect(s, 0, f);
    ck_assert_str_eq(story_ask(s, 0, "SET k 0"), "OK");
    hf_sim_world_block(s->world, f->number, l->number, true);
    story_send(s, 0, "APPEND k 1", &first);
    story_run(s, 50);
    story_judge(drop_results_to, m);
    hf_consensus_transfer(story_member(l), m->id, 3000, NULL, NULL);
    story_until(s, 1, hf_consensus_leader(story_member(f)) == m->id);
    story_send(s, 0, "APPEND k 2", &second);
    story_run(s, 20);
    ck_assert(!first.is_done);
    story_judge(NULL, NULL);
    story_run(s, 400);
    story_hand_over(s, l);
    hf_sim_world_block(s->world, f->number, l->number, false);
    story_await(s, &first, 10000);
    story_await(s, &second, 10000);
    ck_assert_str_eq(first.text, "2");
    ck_assert_str_eq(second.text, "3");
    story_run(s, 500);
    ck_assert_str_eq(story_ask_at(s, f, "GET k"), "012");
    story_end(s);
}
END_TEST

/* A client's node has not heard of two handovers. What it forwards first finds the leader deposed, and is refused; what
 * it forwards next finds it leading again, in a later term: it must be refused too, or it would overtake the first. */
START_TEST(test_r03_a_command_of_an_earlier_term_is_refused)
{
    struct sim *s = story_of(3, 302);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL), *m = story_other(s, l, f);
    struct story_answer first, second;

    story_connect(s, 0, f);
    ck_assert_str_eq(story_ask(s, 0, "SET k 0"), "OK");
    hf_sim_world_block(s->world, l->number, f->number, true);
    hf_sim_world_block(s->world, m->number, f->number, true);
    story_hand_over(s, m);
    story_send(s, 0, "APPEND k 1", &first);
    story_run(s, 5);
    story_hand_over(s, l);
    story_send(s, 0, "APPEND k 2", &second);
    story_run(s, 5);
    ck_assert_uint_eq(hf_consensus_leader(story_member(f)), l->id);
    ck_assert_uint_lt(hf_consensus_term(story_member(f)), hf_consensus_term(story_member(l)));
    story_heal_links(s);
    story_await(s, &second, 10000);
    ck_assert_str_eq(first.text, "2");
    ck_assert_str_eq(second.text, "3");
    ck_assert_str_eq(story_ask_at(s, f, "GET k"), "012");
    story_end(s);
}
END_TEST

/* The leader executes a forwarded write, the stream breaks before the answer is there: the client hears UNKNOWN, and
 * the write happened once. */
START_TEST(test_r03_a_write_that_was_sent_is_not_sent_again)
{
    struct sim *s = story_of(3, 303);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct story_answer a;

    story_connect(s, 0, f);
    ck_assert_str_eq(story_ask(s, 0, "INCR n"), "1");
    hf_sim_world_block(s->world, l->number, f->number, true);
    story_send(s, 0, "INCR n", &a);
    story_await(s, &a, 15000);
    ck_assert_msg(strncmp(a.text, "UNKNOWN", 7) == 0, "%s", a.text);
    story_heal_links(s);
    ck_assert_str_eq(story_ask_at(s, l, "GET n"), "2");
    story_end(s);
}
END_TEST

/* ---- R4: log time --------------------------------------------------------------------------------------- */

/* One node's wall clock is an hour ahead. It leads for a while: what lives an hour is not dead, and what lives 100 ms
 * does not live an hour when another leads again. */
START_TEST(test_r04_a_clock_that_is_ahead_moves_nothing)
{
    struct sim *s = story_of(3, 401);
    struct node *l = story_leader(s, NULL, 1000), *wrong = story_other(s, l, NULL);

    ck_assert_str_eq(story_ask_at(s, l, "SET long 1 PX 600000"), "OK");
    hf_sim_node_set_wall_offset(wrong->fake, 3600000);
    story_run(s, 3000); /* they tell each other their clocks */
    story_hand_over(s, wrong);
    ck_assert_str_eq(story_ask_at(s, wrong, "SET short 1 PX 100"), "OK");
    ck_assert_str_eq(story_ask_at(s, wrong, "GET long"), "1");
    story_hand_over(s, l);
    ck_assert_str_eq(story_ask_at(s, l, "SET later 1 PX 100"), "OK");
    story_run(s, 300);
    ck_assert_str_eq(story_ask_at(s, l, "MGET short later long"), "(nil) (nil) 1");
    story_end(s);
}
END_TEST

/* Two of three clocks jump ahead by an hour; when the third node leads it goes on counting where the last one was. */
START_TEST(test_r04_a_leader_that_is_far_off_goes_on_counting)
{
    struct sim *s = story_of(3, 403);
    struct node *right = story_other(s, story_leader_now(s), NULL);

    ck_assert_str_eq(story_ask_at(s, right, "SET long 1 PX 600000"), "OK");
    for (unsigned i = 0; i < 3; i++)
        if (&s->nodes[i] != right)
            hf_sim_node_set_wall_offset(s->nodes[i].fake, 3600000);
    story_run(s, 2500);
    story_hand_over(s, right);
    ck_assert_str_eq(story_ask_at(s, right, "SET short 1 PX 100"), "OK");
    story_run(s, 300);
    ck_assert_str_eq(story_ask_at(s, right, "MGET short long"), "(nil) 1");
    story_end(s);
}
END_TEST

/* All clocks jump ahead by an hour under a leader: log time does not notice. */
START_TEST(test_r04_a_jump_of_all_clocks_moves_nothing)
{
    struct sim *s = story_of(3, 404);
    struct node *l = story_leader_now(s);

    ck_assert_str_eq(story_ask_at(s, l, "SET long 1 PX 600000"), "OK");
    for (unsigned i = 0; i < 3; i++)
        hf_sim_node_set_wall_offset(s->nodes[i].fake, 3600000);
    story_run(s, 2500);
    ck_assert_ptr_eq(story_leader_now(s), l);
    ck_assert_str_eq(story_ask_at(s, l, "SET short 1 PX 1000"), "OK");
    story_run(s, 500);
    ck_assert_str_eq(story_ask_at(s, l, "MGET short long"), "1 1");
    story_end(s);
}
END_TEST

/* All clocks step back by ten seconds and another node leads: log time does not stand still until they are where it
 * was. */
START_TEST(test_r04_log_time_goes_on_when_clocks_went_back)
{
    struct sim *s = story_of(3, 405);
    struct node *l = story_leader_now(s), *next = story_other(s, l, NULL);

    ck_assert_str_eq(story_ask_at(s, l, "SET first 1 PX 300"), "OK");
    for (unsigned i = 0; i < 3; i++)
        hf_sim_node_set_wall_offset(s->nodes[i].fake, -10000);
    story_run(s, 100);
    story_hand_over(s, next);
    ck_assert_str_eq(story_ask_at(s, next, "SET short 1 PX 100"), "OK");
    story_run(s, 400);
    ck_assert_str_eq(story_ask_at(s, next, "MGET first short"), "(nil) (nil)");
    story_end(s);
}
END_TEST

static enum story_fate drop_entries(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_APPEND_ENTRIES && m->payload.len > 60 ? STORY_DROP : STORY_PASS;
}

/* A key and a field are due by the leader's clock, and the tick that says so is not committed: the read waits. Else the
 * key would be seen dead here, and alive with the next leader, whose clock is behind. */
START_TEST(test_r04_a_key_that_was_seen_dead_stays_dead)
{
    struct sim *s = story_of(3, 402);
    struct node *l = story_leader(s, NULL, 1000), *late = story_other(s, l, NULL);
    struct story_answer a, of_field;

    hf_sim_node_set_wall_offset(late->fake, -900);
    story_run(s, 2000);
    ck_assert_str_eq(story_ask_at(s, l, "SET k 1 PX 100"), "OK");
    ck_assert_str_eq(story_ask_at(s, l, "HSETEX h PX 100 FIELDS 2 f 1 g 1"), "1");
    story_connect(s, 0, l);
    story_connect(s, 1, l);
    story_run(s, 80);
    story_judge(drop_entries, NULL);
    story_run(s, 40);
    story_send(s, 0, "GET k", &a);
    story_send(s, 1, "HGET h f", &of_field);
    story_run(s, 50);
    ck_assert_msg(!a.is_done || strcmp(a.text, "1") == 0, "%s", a.text);
    ck_assert_msg(!of_field.is_done || strcmp(of_field.text, "1") == 0, "%s", of_field.text);
    story_judge(NULL, NULL);
    story_await(s, &a, 3000);
    ck_assert_str_eq(a.text, "(nil)");
    story_await(s, &of_field, 3000);
    ck_assert_str_eq(of_field.text, "(nil)");
    story_crash(s, l);
    story_start(s, l);
    story_leader(s, NULL, 6000);
    if (story_leader_now(s) != late)
        story_hand_over(s, late);
    ck_assert_str_eq(story_ask_at(s, late, "GET k"), "(nil)");
    ck_assert_str_eq(story_ask_at(s, late, "HGET h g"), "(nil)");
    story_end(s);
}
END_TEST

/* ---- I7: two reads of one connection, the first of which waits for log time -------------------------------- */

/* A key is due and x is written, and neither the tick that says so nor the write is committed, for entries do not
 * travel. Client 0 is at this node. If another one is to answer it (`by`), it has asked for both keys already. */
static void let_a_key_fall_due(struct sim *s, struct node *at, struct node *by, struct story_answer *both)
{
    static struct story_answer y, write;
    struct node *l = story_leader(s, NULL, 1000);

    for (unsigned i = 0; i < 3; i++)
        hf_consensus_set_timeouts(story_member(&s->nodes[i]), 600, 10); /* what was lost is sent again soon */
    story_connect(s, 0, at);
    story_connect(s, 1, l);
    ck_assert_str_eq(story_ask(s, 1, "SET x old"), "OK");
    ck_assert_str_eq(story_ask(s, 1, "SET due 1 PX 100"), "OK");
    story_run(s, 70);
    if (at != by) { /* right behind a write that was sent to the leader reads go there too */
        story_hang(s, by, "hf-state", 50);
        story_send(s, 0, "SET y 1", &y);
        story_run(s, 5); /* or else the read would run in the entry of the write */
        story_send(s, 0, "MGET due x", both);
        story_run(s, 5);
    }
    story_judge(drop_entries, NULL);
    story_run(s, 40);
    story_send(s, 1, "SET x new", &write);
}

/* Client 0 asks for both keys, and then, without waiting, for x alone. The state that answers is done with the first,
 * which waits for the tick; it needs `hang_ms` more for the second. */
static void read_past_a_due_key(struct sim *s, struct node *at, struct node *by, uint64_t hang_ms,
                                struct story_answer *both, struct story_answer *x)
{
    struct hf_state *state = hf_replica_state(by->node);

    state->n_users++; /* the loop would otherwise run the reads itself, and at once */
    let_a_key_fall_due(s, at, by, both);
    hf_sim_world_rules(s->world)->job_min_us = hf_sim_world_rules(s->world)->job_max_us = 10000;
    if (at == by)
        story_send(s, 0, "MGET due x", both);
    story_run(s, 5);
    story_send(s, 0, "GET x", x);
    story_run(s, 10);
    state->n_users--;
    story_hang(s, by, "hf-state", hang_ms);
    ck_assert(!both->is_done);
    ck_assert(!x->is_done);
}

/* Entries travel again. What the second read shows is not older than what the first one does. */
static void end_in_order(struct sim *s, struct story_answer *both, struct story_answer *x)
{
    story_judge(NULL, NULL);
    story_await(s, both, 3000);
    story_await(s, x, 3000);
    ck_assert_str_eq(both->text, "(nil) new");
    ck_assert_str_eq(x->text, "new");
    story_end(s);
}

START_TEST(test_r04_a_read_does_not_pass_one_that_waits_for_log_time)
{
    struct sim *s = story_of(3, 406);
    struct node *l = story_leader_now(s);
    struct story_answer both, x;

    read_past_a_due_key(s, l, l, 0, &both, &x);
    story_run(s, 20); /* the state is done with both */
    end_in_order(s, &both, &x);
}
END_TEST

/* On a follower: the entries arrive while the state is still busy with the second read, which it began before them. */
START_TEST(test_r04_a_read_from_before_the_tick_is_not_answered_behind_it)
{
    struct sim *s = story_of(3, 407);
    struct node *f = story_other(s, story_leader_now(s), NULL);
    struct hf_state *state = hf_replica_state(f->node);
    struct story_answer both, x;
    uint64_t before;

    state->reads_take_long = false; /* such a read would run behind the entries */
    story_stop_probes(s, f);
    let_a_key_fall_due(s, f, f, &both);
    hf_sim_node_ration(f->fake, "hf-state", 0);
    hf_state_check(state); /* the loop would otherwise run the reads */
    story_send(s, 0, "MGET due x", &both);
    story_run(s, 5);
    story_send(s, 0, "GET x", &x);
    story_run(s, 5);
    ck_assert_uint_eq(state->n_out, 3);
    hf_sim_node_ration(f->fake, "hf-state", 2);
    story_run(s, 5);
    ck_assert(s->clients[0].lane->ticking && s->clients[0].lane->n_in_state == 1);
    before = hf_state_queued_index(state);
    story_judge(NULL, NULL);
    story_run(s, 40);
    ck_assert_uint_ge(hf_state_queued_index(state), before + 2); /* the tick and the write */
    ck_assert(!both.is_done && !x.is_done);
    hf_sim_node_ration(f->fake, "hf-state", UINT64_MAX);
    end_in_order(s, &both, &x);
}
END_TEST

START_TEST(test_r1030_the_loop_runs_no_read_before_earlier_entries)
{
    struct sim *s = story_of(3, 409);
    struct node *l = story_leader_now(s), *f = story_other(s, l, NULL);
    struct hf_state *state = hf_replica_state(f->node);
    struct story_answer x;
    uint64_t before;

    state->reads_take_long = false;
    story_stop_probes(s, f);
    story_connect(s, 0, l);
    story_connect(s, 1, f);
    ck_assert_str_eq(story_ask(s, 0, "SET x old"), "OK");
    story_run(s, 20);
    hf_sim_node_ration(f->fake, "hf-state", 0);
    before = hf_counter_get(state->stats.brief_reads);
    ck_assert_str_eq(story_ask(s, 1, "GET x"), "old");
    ck_assert_uint_eq(hf_counter_get(state->stats.brief_reads), before + 1);
    ck_assert_str_eq(story_ask(s, 0, "SET x new"), "OK");
    story_run(s, 20);
    story_send(s, 1, "GET x", &x);
    story_run(s, 20);
    hf_sim_node_ration(f->fake, "hf-state", UINT64_MAX);
    story_await(s, &x, 3000);
    ck_assert_str_eq(x.text, "new");
    story_end(s);
}
END_TEST

/* On a follower: no tick comes for so long that the first read goes to the leader instead. */
START_TEST(test_i7_a_read_is_not_answered_before_one_that_begins_again)
{
    struct sim *s = story_of(3, 408);
    struct node *f = story_other(s, story_leader_now(s), NULL);
    struct story_answer both, x;

    read_past_a_due_key(s, f, f, 200, &both, &x);
    story_run(s, 150);
    end_in_order(s, &both, &x);
}
END_TEST

/* ---- R21: what became of a proposal --------------------------------------------------------------------- */

/* A leader is cut off with a write that one follower has and that cannot be confirmed: the client hears UNKNOWN, and
 * the next leader commits it. */
START_TEST(test_r21_a_write_that_is_lost_from_sight_is_unknown)
{
    struct sim *s = story_of(3, 2101);
    struct node *l = story_leader(s, NULL, 1000), *a = story_other(s, l, NULL), *b = story_other(s, l, a);
    struct story_answer w;

    story_connect(s, 0, l);
    ck_assert_str_eq(story_ask(s, 0, "SET a 1"), "OK"); /* from then on it is sure of its users' rights */
    story_cut(s, l, b);
    hf_sim_world_block(s->world, a->number, l->number, true);
    story_send(s, 0, "SET k 1", &w);
    story_await(s, &w, 8000);
    ck_assert_msg(strncmp(w.text, "UNKNOWN", 7) == 0, "%s", w.text);
    story_heal_links(s);
    story_leader(s, NULL, 8000);
    story_run(s, 1000);
    ck_assert_str_eq(story_ask_at(s, story_leader_now(s), "GET k"), "1");
    story_end(s);
}
END_TEST

/* A write goes into the log of a leader that is cut off; the others elect one of themselves and write another entry at
 * its place. It did not happen, and so may be sent to the next leader: once. */
START_TEST(test_r21_a_write_whose_place_was_taken_did_not_happen)
{
    struct sim *s = story_of(3, 2102);
    struct node *l = story_leader(s, NULL, 1000), *n;
    struct story_answer w;

    story_connect(s, 0, l);
    story_isolate(s, l);
    story_send(s, 0, "INCR n", &w);
    n = story_leader(s, l, 5000);
    ck_assert_str_eq(story_ask_at(s, n, "GET n"), "(nil)");
    story_heal_links(s);
    story_await(s, &w, 8000);
    ck_assert_int_eq(w.answer, ANSWER_GIVEN);
    ck_assert_str_eq(w.text, "1");
    story_run(s, 1000);
    ck_assert_str_eq(story_ask_at(s, n, "GET n"), "1");
    story_end(s);
}
END_TEST

/* ---- I1: what a majority has is not committed by that alone ---------------------------------------------- */

#define NEVER_MS 60000u

static void tune_1_and_5(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == 0 || n->number == 4 ? 300 : NEVER_MS;
    c->heartbeat_ms = 50;
}

struct spread {
    uint64_t leader; /* its entries reach nobody but ... */
    uint64_t all;    /* ... this one (0 = nobody), and ... */
    uint64_t old;    /* ... this one, up to this index */
    uint64_t place;
    bool has_old;
};

static enum story_fate spread(void *data, const struct story_message *m)
{
    struct spread *sp = data;
    struct hf_log_entry **entries = NULL;
    struct raft_message in;
    uint64_t prev;
    uint32_t n;

    if (m->from != sp->leader || m->type != HF_MSG_APPEND_ENTRIES)
        return STORY_PASS;
    memset(&in, 0, sizeof in);
    ck_assert_int_eq(hf_codec_decode(m->type, m->payload, &in, &entries), 0);
    n = in.append_entries.n_entries;
    prev = in.append_entries.prev_log_index;
    for (uint32_t i = 0; i < n; i++)
        hf_log_entry_unref(entries[i]);
    hf_free(entries);
    if (n == 0 || m->to == sp->all)
        return STORY_PASS;
    if (m->to != sp->old || sp->has_old)
        return STORY_DROP;
    /* What comes behind that place is refused until it has it, and so the leader hears what it lacks. */
    sp->has_old = prev < sp->place;
    ck_assert(!sp->has_old || prev + n == sp->place);
    return STORY_PASS;
}

static bool has_links_with_all(struct sim *s, void *data)
{
    const struct node *n = data;

    for (unsigned i = 0; i < s->n; i++)
        if (&s->nodes[i] != n && s->nodes[i].node &&
            !hf_peers_link(story_member(n)->peers, s->nodes[i].id, HF_CHANNEL_RAFT))
            return false;
    return true;
}

/* By `by`, which led in this term. The others are too loyal to elect anybody who asks by himself. */
static void order_election(struct node *n, uint64_t by, uint64_t term, uint64_t last_log_term)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
    struct hf_consensus *c = story_member(n);

    m.append_entries.term = term;
    m.append_entries.prev_log_index = 1000000; /* which it lacks: it learns of the term and of nothing else */
    m.append_entries.prev_log_term = term;
    story_hand_in(n, by, &m);
    for (unsigned i = 0; i < 1000 && !(hf_consensus_term(c) == term && hf_consensus_can_step(c)); i++)
        hf_sim_world_run_until(n->sim->world, hf_sim_now_ms(n->sim) + 1);
    ck_assert_uint_eq(hf_consensus_term(c), term);
    memset(&m, 0, sizeof m);
    m.type = RAFT_TIMEOUT_NOW;
    m.timeout_now.term = term;
    m.timeout_now.last_log_index = hf_journal_next_index(c->journal) - 1;
    m.timeout_now.last_log_term = last_log_term;
    story_hand_in(n, by, &m);
}

static enum story_fate drop_entries_to(void *data, const struct story_message *m)
{
    return m->to == ((const struct node *)data)->id ? drop_entries(NULL, m) : STORY_PASS;
}

/* A leader has two reads of another node's client, and the first waits for log time as above. It is deposed, and the
 * first read goes back, to run at the next leader: then the second may not be answered from here either. */
START_TEST(test_r03_a_read_is_not_answered_behind_one_that_was_refused)
{
    struct sim *s = story_of(3, 304);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL), *next = story_other(s, l, f);
    struct story_answer both, x;
    uint64_t term = hf_consensus_term(story_member(l));

    read_past_a_due_key(s, f, l, 300, &both, &x);
    order_election(next, l->id, term, term);
    story_run(s, 50);
    ck_assert_ptr_eq(story_leader_now(s), next);
    story_judge(drop_entries_to, f); /* with an entry of the new term, it would not wait for the former leader */
    story_run(s, 400);
    end_in_order(s, &both, &x);
}
END_TEST

static void give_up_soon(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->proposer.unknown_timeout_ms = 300;
}

/* The disks of the others hang, and so the tick is not committed for longer than the leader waits for an entry; but it
 * leads on. What the client of another node sent is answered in its order all the same, and so is what it sends next.
 */
START_TEST(test_r03_a_tick_that_comes_late_turns_nobody_away)
{
    struct sim *s = story_new(305);
    struct story_answer both, x, write;
    struct node *l;

    s->sizes = give_up_soon;
    story_begin(s, 3, 3);
    l = story_leader_now(s);
    read_past_a_due_key(s, story_other(s, l, NULL), l, 0, &both, &x);
    story_send(s, 0, "SET x mine", &write);
    for (unsigned i = 0; i < 3; i++)
        if (&s->nodes[i] != l)
            story_hang(s, &s->nodes[i], "hf-journal", 1000);
    story_judge(NULL, NULL);
    story_await(s, &both, 3000);
    story_await(s, &x, 3000);
    story_await(s, &write, 3000);
    ck_assert_ptr_eq(story_leader_now(s), l);
    ck_assert_str_eq(x.text, "new"); /* not what was written behind it */
    ck_assert_str_eq(both.text, "(nil) new");
    ck_assert_str_eq(write.text, "OK");
    ck_assert_str_eq(story_ask(s, 0, "GET x"), "mine");
    story_end(s);
}
END_TEST

/* A handover is given up while the core still waits for it. So the leader refuses a command of another node's client,
 * and leads on in the same term. That client is served again. */
START_TEST(test_r03_a_refusal_does_not_last_for_the_term)
{
    struct sim *s = story_of(3, 306);
    struct node *l = story_leader_now(s), *f = story_other(s, l, NULL);
    uint64_t term = hf_consensus_term(story_member(l));

    story_connect(s, 0, f);
    story_judge(story_drop_handovers, NULL);
    hf_consensus_transfer(story_member(l), f->id, 50, NULL, NULL);
    ck_assert_str_eq(story_ask(s, 0, "INCR n"), "1");
    ck_assert_str_eq(story_ask(s, 0, "INCR n"), "2");
    ck_assert_uint_eq(hf_consensus_term(story_member(l)), term);
    story_end(s);
}
END_TEST

/* Figure 8 of the Raft paper. Node 1 leads, and only node 2 gets its entry. Node 5 is elected by 3 and 4, and writes
 * another entry at that place, which nobody gets. Node 1 leads again, and node 3 gets the old entry, but nothing of the
 * present term, which node 2 alone gets: three of five have the old one, and it is not committed. For node 5 can still
 * be elected, and writes over it. */
START_TEST(test_i1_an_entry_of_an_older_term_is_not_committed_by_counting)
{
    struct sim *s = story_new(81);
    struct node *n = s->nodes;
    struct spread sp = {.leader = 1, .all = 2};
    struct story_answer a;
    uint64_t term;

    s->tune = tune_1_and_5;
    story_begin(s, 5, 5);
    if (story_leader_now(s) != &n[0])
        story_hand_over(s, &n[0]);
    story_run(s, 200);
    story_connect(s, 0, &n[0]);
    story_judge(spread, &sp);
    story_send(s, 0, "SET k old", &a);
    story_run(s, 80);
    sp.place = hf_journal_next_index(story_member(&n[0])->journal) - 1;
    ck_assert_uint_eq(hf_journal_durable_index(story_member(&n[1])->journal), sp.place);
    ck_assert_uint_lt(hf_journal_durable_index(story_member(&n[2])->journal), sp.place);
    term = hf_consensus_term(story_member(&n[0]));
    story_crash(s, &n[0]);

    sp.leader = 5;
    sp.all = 0;
    order_election(&n[4], 1, term, term);
    story_run(s, 50);
    ck_assert_ptr_eq(story_leader_now(s), &n[4]);
    ck_assert_uint_eq(hf_journal_durable_index(story_member(&n[4])->journal), sp.place);
    story_crash(s, &n[4]);

    sp.leader = 1;
    sp.all = 2;
    sp.old = 3;
    story_start(s, &n[0]);
    story_wait(s, has_links_with_all, &n[0], 5000, "links");
    order_election(&n[0], 5, term + 1, term);
    story_run(s, 200);
    ck_assert_ptr_eq(story_leader_now(s), &n[0]);
    ck_assert_uint_eq(hf_journal_durable_index(story_member(&n[1])->journal), sp.place + 1);
    ck_assert_uint_eq(hf_journal_durable_index(story_member(&n[2])->journal), sp.place);
    ck_assert_uint_lt(story_member(&n[0])->commit_index, sp.place);
    story_crash(s, &n[0]);

    story_judge(NULL, NULL);
    story_start(s, &n[4]);
    story_wait(s, has_links_with_all, &n[4], 5000, "links");
    order_election(&n[4], 1, term + 2, term + 1);
    ck_assert_ptr_eq(story_leader(s, NULL, 1000), &n[4]);
    ck_assert_str_eq(story_ask_at(s, &n[4], "GET k"), "(nil)");
    story_end(s);
}
END_TEST

/* ---- I2: equal digests mean equal states ------------------------------------------------------------------ */

static void digest_after(const char *text, const char *answer, char *digest, size_t size)
{
    struct sim *s = story_of(3, 21);

    ck_assert_str_eq(story_ask_at(s, story_leader(s, NULL, 1000), text), answer);
    snprintf(digest, size, "%s", story_compare_digests(s));
    story_end(s);
}

/* Two runs that differ in nothing but when a key expires. */
START_TEST(test_i2_the_digest_covers_when_a_key_expires)
{
    char one[64], same[64], other[64];

    digest_after("SET k v PX 600000", "OK", one, sizeof one);
    digest_after("SET k v PX 600000", "OK", same, sizeof same);
    digest_after("SET k v PX 700000", "OK", other, sizeof other);
    ck_assert_str_eq(one, same);
    ck_assert_str_ne(one, other);
}
END_TEST

/* The same with the order of a list. */
START_TEST(test_s11_the_digest_covers_the_order_of_a_list)
{
    char one[64], same[64], other[64];

    digest_after("RPUSH q a b", "2", one, sizeof one);
    digest_after("LPUSH q b a", "2", same, sizeof same);
    digest_after("RPUSH q b a", "2", other, sizeof other);
    ck_assert_str_eq(one, same);
    ck_assert_str_ne(one, other);
}
END_TEST

static void on_retired(void *data)
{
    *(bool *)data = true;
}

static bool has_retired(struct sim *s, void *data)
{
    (void)s;
    return *(bool *)data;
}

/* The leader stops cleanly while it still applies the write of another node's client: it answers before it goes. */
START_TEST(test_r21_a_leader_that_stops_answers_first)
{
    struct sim *s = story_of(3, 2103);
    struct node *l = story_leader(s, NULL, 1000);
    struct story_answer a;
    bool is_retired = false;

    story_connect(s, 0, story_other(s, l, NULL));
    ck_assert_str_eq(story_ask(s, 0, "SET k 1"), "OK");
    story_hang(s, l, "hf-state", 400);
    story_send(s, 0, "SET k 2", &a);
    story_run(s, 20);
    hf_replica_retire(l->node, 1000, on_retired, &is_retired);
    story_wait(s, has_retired, &is_retired, 2000, "the leader to retire");
    hf_sim_stop(s, l, false);
    story_await(s, &a, 1000);
    ck_assert_str_eq(a.text, "OK");
    story_start(s, l);
    story_end(s);
}
END_TEST

TCase *order_cases(void)
{
    TCase *tc = tcase_create("order");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_r01_two_writes_of_one_entry_have_two_versions);
    tcase_add_test(tc, test_r01_two_holders_of_one_entry_have_two_tokens);
    tcase_add_test(tc, test_r02_a_read_sees_the_write_before_it);
    tcase_add_test(tc, test_r02_a_read_does_not_see_the_write_behind_it);
    tcase_add_test(tc, test_r03_commands_do_not_overtake_each_other_across_leaders);
    tcase_add_test(tc, test_r03_a_command_of_an_earlier_term_is_refused);
    tcase_add_test(tc, test_r03_a_write_that_was_sent_is_not_sent_again);
    tcase_add_test(tc, test_r03_a_read_is_not_answered_behind_one_that_was_refused);
    tcase_add_test(tc, test_r03_a_tick_that_comes_late_turns_nobody_away);
    tcase_add_test(tc, test_r03_a_refusal_does_not_last_for_the_term);
    tcase_add_test(tc, test_r04_a_clock_that_is_ahead_moves_nothing);
    tcase_add_test(tc, test_r04_a_leader_that_is_far_off_goes_on_counting);
    tcase_add_test(tc, test_r04_a_jump_of_all_clocks_moves_nothing);
    tcase_add_test(tc, test_r04_log_time_goes_on_when_clocks_went_back);
    tcase_add_test(tc, test_r04_a_key_that_was_seen_dead_stays_dead);
    tcase_add_test(tc, test_r04_a_read_does_not_pass_one_that_waits_for_log_time);
    tcase_add_test(tc, test_r04_a_read_from_before_the_tick_is_not_answered_behind_it);
    tcase_add_test(tc, test_r1030_the_loop_runs_no_read_before_earlier_entries);
    tcase_add_test(tc, test_i7_a_read_is_not_answered_before_one_that_begins_again);
    tcase_add_test(tc, test_r21_a_write_that_is_lost_from_sight_is_unknown);
    tcase_add_test(tc, test_r21_a_write_whose_place_was_taken_did_not_happen);
    tcase_add_test(tc, test_r21_a_leader_that_stops_answers_first);
    tcase_add_test(tc, test_i1_an_entry_of_an_older_term_is_not_committed_by_counting);
    tcase_add_test(tc, test_i2_the_digest_covers_when_a_key_expires);
    tcase_add_test(tc, test_s11_the_digest_covers_the_order_of_a_list);
    return tc;
}
