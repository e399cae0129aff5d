/* test_reads.c: reads, confirmation rounds and leases (R5 to R10, R25, R30, R1010 to R1012). */
#include "story.h"
#include "suites.h"

#include "command/command.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENT_MS 4000u /* this node goes on believing that it leads for so long */

/* Node 1 is the first to campaign when all are new, and does not give up when nobody answers. The others are quick. */
static void tune_patient(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == 0 ? PATIENT_MS : 300;
    c->heartbeat_ms = 50;
    c->lease_ms = 0;
}

static void tune_leases(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    tune_patient(s, n, c);
    c->election_timeout_ms = n->number == 0 ? PATIENT_MS : 120;
    c->heartbeat_ms = 25;
    c->lease_ms = HF_LEASE_MAX_MS;
    hf_sim_node_set_drift(n->fake, 0);
}

static void tune_short_leases(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    tune_leases(s, n, c);
    c->lease_ms = 50;
}

/* Three nodes (or five) of which the first one leads. */
static struct sim *patient_leader(unsigned n, uint64_t seed, bool has_leases)
{
    struct sim *s = story_new(seed);

    s->has_leases = has_leases;
    s->tune = has_leases ? tune_leases : tune_patient;
    story_begin(s, n, n);
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    story_run(s, 1500);
    ck_assert_ptr_eq(story_leader_now(s), &s->nodes[0]);
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_str_eq(story_ask(s, 0, "SET k old"), "OK");
    return s;
}

/* The others have a leader, and it wrote k. */
static struct node *depose(struct sim *s)
{
    struct node *n = story_leader(s, &s->nodes[0], 3000);

    ck_assert_int_eq(hf_consensus_role(story_member(&s->nodes[0])), HF_ROLE_LEADER);
    ck_assert_str_eq(story_ask_at(s, n, "SET k new"), "OK");
    return n;
}

static enum story_fate drop_pings(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_PING ? STORY_DROP : STORY_PASS;
}

static enum story_fate hold_pongs(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_PONG ? STORY_HOLD : STORY_PASS;
}

/* The first is cut off, and another leads and has written. It is asked then, and hears the old answers that were held,
 * and nothing else. */
static void hear_late_answers(struct sim *s)
{
    struct story_answer after;

    story_isolate(s, &s->nodes[0]);
    depose(s);
    story_connect(s, 1, &s->nodes[0]);
    story_send(s, 1, "GET k", &after);
    story_run(s, 2); /* its pings go nowhere */
    story_heal_links(s);
    hf_sim_world_block(s->world, 0, 1, true); /* nobody hears the old leader, and it hears the old answers only */
    hf_sim_world_block(s->world, 0, 2, true);
    story_judge(NULL, NULL);
    story_release(s);
    story_await(s, &after, 10000);
    if (after.answer == ANSWER_GIVEN)
        ck_assert_str_eq(after.text, "new");
}

/* The answers to a ping come late: the gate that was opened after the ping was sent is not confirmed by them. */
START_TEST(test_r05_an_answer_confirms_what_was_asked_before_its_ping)
{
    struct sim *s = patient_leader(3, 501, false);
    struct story_answer before;

    story_judge(hold_pongs, NULL);
    story_send(s, 0, "GET k", &before);
    story_run(s, 5);
    ck_assert_uint_ge(story_held(), 2);
    hear_late_answers(s);
    story_end(s);
}
END_TEST

/* The answers come so late that the leader was deposed and leads again. They say nothing of its new reign. */
START_TEST(test_r05_answers_of_an_earlier_reign_confirm_nothing)
{
    struct sim *s = patient_leader(3, 504, false);
    struct story_answer before;

    story_judge(hold_pongs, NULL);
    story_send(s, 0, "GET k", &before);
    story_run(s, 500); /* it asks again and again */
    ck_assert_uint_ge(story_held(), 10);
    story_judge(NULL, NULL);
    story_hand_over(s, &s->nodes[1]);
    story_hand_over(s, &s->nodes[0]);
    hear_late_answers(s);
    story_end(s);
}
END_TEST

/* A leader that nobody hears answers no read, however often it asks. */
START_TEST(test_r05_a_leader_alone_confirms_nothing)
{
    struct sim *s = patient_leader(5, 502, false);
    struct story_answer a;

    story_isolate(s, &s->nodes[0]);
    depose(s);
    story_send(s, 0, "GET k", &a);
    story_run(s, 1000);
    ck_assert(!a.is_done);
    story_heal_links(s);
    story_await(s, &a, 10000);
    if (a.answer == ANSWER_GIVEN)
        ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

struct deaf {
    bool hears_pings;
};

/* The old leader and the others hear nothing of each other, later pings and their answers only. */
static enum story_fate deafen_1(void *data, const struct story_message *m)
{
    const struct deaf *d = data;

    if (m->from != 1 && m->to != 1)
        return STORY_PASS;
    return d->hears_pings && (m->type == HF_MSG_PING || m->type == HF_MSG_PONG) ? STORY_PASS : STORY_DROP;
}

/* Voters that heard of a later term answer the ping of the old leader, who has not: that confirms nothing, and gives it
 * no lease. */
START_TEST(test_r05_a_voter_of_a_later_term_confirms_nothing)
{
    struct sim *s = patient_leader(3, 503, _i == 1);
    struct deaf deaf = {0};
    struct story_answer a;

    story_judge(deafen_1, &deaf);
    depose(s);
    deaf.hears_pings = true;
    story_send(s, 0, "GET k", &a);
    story_run(s, 300);
    ck_assert_int_eq(hf_consensus_role(story_member(&s->nodes[0])), HF_ROLE_LEADER);
    ck_assert(!a.is_done);
    story_judge(NULL, NULL);
    story_await(s, &a, 12000);
    ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* ---- read indexes of the leader for another node ------------------------------------------------------- */

/* Nodes 1 and 2 hear nothing of the others, who elect and write. Node 2 asks node 1, which believes that it leads, how
 * new its state must be: there is no answer, also when node 1 hears that it was deposed. */
START_TEST(test_r05_a_former_leader_tells_no_read_index)
{
    struct sim *s = patient_leader(5, 505, false);
    struct story_answer a;

    for (unsigned i = 2; i < 5; i++) {
        story_cut(s, &s->nodes[0], &s->nodes[i]);
        story_cut(s, &s->nodes[1], &s->nodes[i]);
    }
    depose(s);
    story_connect(s, 1, &s->nodes[1]);
    story_send(s, 1, "GET k", &a);
    story_run(s, 300);
    ck_assert(!a.is_done);
    story_heal_links(s);
    for (unsigned i = 2; i < 5; i++)
        story_cut(s, &s->nodes[1], &s->nodes[i]);
    while (hf_consensus_role(story_member(&s->nodes[0])) == HF_ROLE_LEADER)
        story_step(s);
    story_run(s, 20);
    ck_assert(!a.is_done || strcmp(a.text, "new") == 0);
    story_heal_links(s);
    story_await(s, &a, 10000);
    ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* Node 2 gets nothing of the log, and answers to its questions when they are let go. */
struct lag {
    bool holds_answers;
};

static enum story_fate lag(void *data, const struct story_message *m)
{
    const struct lag *l = data;

    if (m->from != 1 || m->to != 2)
        return STORY_PASS;
    if (m->type == HF_MSG_READ_INDEXED && l->holds_answers)
        return STORY_HOLD;
    return m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

/* All are patient, and node 2 lags behind node 1 from now on. */
static struct sim *lagging_node(uint64_t seed, struct lag *l)
{
    struct sim *s = patient_leader(3, seed, false);

    for (unsigned i = 0; i < 3; i++)
        hf_consensus_set_timeouts(story_member(&s->nodes[i]), PATIENT_MS, 50);
    story_connect(s, 1, &s->nodes[1]);
    story_run(s, 1000);
    story_judge(lag, l);
    return s;
}

/* The answer to a question is on its way while k is written. A read that comes after that needs a newer one. */
START_TEST(test_r05_a_read_index_is_for_reads_before_its_question)
{
    struct lag l = {.holds_answers = true};
    struct sim *s = lagging_node(506, &l);
    struct story_answer before, after;

    story_send(s, 1, "GET k", &before);
    story_run(s, 20);
    ck_assert_uint_eq(story_held(), 1);
    ck_assert_str_eq(story_ask(s, 0, "SET k new"), "OK");
    story_connect(s, 2, &s->nodes[1]);
    story_send(s, 2, "GET k", &after);
    l.holds_answers = false;
    story_release(s);
    story_await(s, &before, 1000);
    ck_assert_str_eq(before.text, "old");
    story_run(s, 50);
    ck_assert(!after.is_done);
    story_judge(NULL, NULL);
    story_await(s, &after, 10000);
    ck_assert_str_eq(after.text, "new");
    story_end(s);
}
END_TEST

/* Node 2 learns how new its state must be, and is not there yet: reads of each level but the last wait for it, and so
 * does HF.WAIT. */
START_TEST(test_r05_a_read_waits_until_the_state_is_new_enough)
{
    struct lag l = {0};
    struct sim *s = lagging_node(507, &l);
    struct story_answer linear, bounded, session, wait;
    char text[40];

    ck_assert_str_eq(story_ask(s, 1, "SET k new"), "OK"); /* by way of the leader; the answer has the session's token */
    for (unsigned i = 2; i < 5; i++)
        story_connect(s, i, &s->nodes[1]);
    snprintf(text, sizeof text, "HF.WAIT %" PRIu64 " 1000", story_member(&s->nodes[0])->commit_index);
    story_send(s, 4, text, &wait);
    story_send_at(s, 1, "GET k", HF_READ_SESSION, 0, &session);
    story_send(s, 2, "GET k", &linear);
    story_run(s, 20);
    story_send_at(s, 3, "GET k", HF_READ_BOUNDED, 500, &bounded); /* the answer to the last question is new enough */
    story_run(s, 20);
    ck_assert(!session.is_done);
    ck_assert(!linear.is_done);
    ck_assert(!bounded.is_done);
    ck_assert(!wait.is_done);
    story_judge(NULL, NULL);
    story_await(s, &session, 10000);
    story_await(s, &linear, 10000);
    story_await(s, &bounded, 10000);
    ck_assert_str_eq(session.text, "new");
    ck_assert_str_eq(linear.text, "new");
    ck_assert_str_eq(bounded.text, "new");
    story_end(s);
}
END_TEST

/* ---- a question in place of the ping -------------------------------------------------------------------- */

static uint64_t confirmed_questions(const struct node *n)
{
    return hf_counter_get(story_member(n)->reads.by_question);
}

static enum story_fate hold_questions(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_READ_INDEX ? STORY_HOLD : STORY_PASS;
}

/* Node 2 asks in the old term, and then helps to elect another leader. Its question arrives between two reads of the
 * old leader, without and with leases. */
START_TEST(test_r1011_a_delayed_question_confirms_only_itself)
{
    struct sim *s = patient_leader(3, 1011, _i == 1);
    uint64_t confirmed = confirmed_questions(&s->nodes[0]);
    struct story_answer asked, before, after;
    struct deaf deaf = {0};

    story_judge(hold_questions, NULL);
    story_connect(s, 1, &s->nodes[1]);
    story_send(s, 1, "GET k", &asked);
    story_until(s, 1, story_held() > 0);
    story_judge(deafen_1, &deaf);
    depose(s);
    story_send(s, 0, "GET k", &before);
    story_run(s, 5);
    story_release(s);
    story_until(s, 1, confirmed_questions(&s->nodes[0]) > confirmed);
    story_connect(s, 2, &s->nodes[0]);
    story_send(s, 2, "GET k", &after);
    story_run(s, 200);
    ck_assert(!before.is_done && !after.is_done);
    story_judge(NULL, NULL);
    story_await(s, &before, 12000);
    story_await(s, &after, 12000);
    story_await(s, &asked, 12000);
    ck_assert_str_eq(before.text, "new");
    ck_assert_str_eq(after.text, "new");
    story_end(s);
}
END_TEST

/* Node 2 hears its leader, but receives no entries. *data is the fate of the answers to its questions. */
static enum story_fate heartbeats_only(void *data, const struct story_message *m)
{
    struct raft_message decoded;
    struct hf_log_entry **entries = NULL;

    if (m->to == 2 && m->type == HF_MSG_READ_INDEXED)
        return *(const enum story_fate *)data;
    if (m->to != 2 || m->type != HF_MSG_APPEND_ENTRIES)
        return STORY_PASS;
    ck_assert_int_eq(hf_codec_decode(m->type, m->payload, &decoded, &entries), 0);
    for (unsigned i = 0; i < decoded.append_entries.n_entries; i++)
        hf_log_entry_unref(entries[i]);
    hf_free(entries);
    return decoded.append_entries.n_entries > 0 ? STORY_DROP : STORY_PASS;
}

/* The power of node 2 fails while answers are on their way. The term is the same afterwards. */
START_TEST(test_r1011_an_answer_does_not_survive_a_power_cut)
{
    struct sim *s = patient_leader(3, 1012, false);
    enum story_fate answers = STORY_HOLD;
    struct story_answer before, after;
    struct node *f = &s->nodes[1];

    story_run(s, 500);
    story_judge(heartbeats_only, &answers);
    story_connect(s, 1, f);
    story_send(s, 1, "GET k", &before);
    story_until(s, 1, story_held() >= 20); /* it repeats its question more often than the next process will */
    answers = STORY_DROP;
    story_crash(s, f);
    story_start(s, f);
    story_until(s, 10, f->node && hf_consensus_leader(story_member(f)) == 1);
    story_run(s, 500);
    ck_assert_str_eq(story_ask(s, 0, "SET k new"), "OK");
    story_connect(s, 2, f);
    story_send(s, 2, "GET k", &after);
    story_run(s, 200);
    story_release(s);
    story_run(s, 50);
    ck_assert(!after.is_done);
    story_judge(NULL, NULL);
    story_await(s, &after, 12000);
    ck_assert_str_eq(after.text, "new");
    story_end(s);
}
END_TEST

/* Node 1 receives nothing but questions, so it does not learn of a later term. */
static enum story_fate questions_only(void *data, const struct story_message *m)
{
    (void)data;
    return m->to != 1 || m->type == HF_MSG_READ_INDEX ? STORY_PASS : STORY_DROP;
}

/* The power of both other nodes fails after one has replaced the leader. One returns, and hears only the old leader. */
START_TEST(test_r1010_a_voter_keeps_its_later_term_through_a_power_cut)
{
    struct sim *s = patient_leader(3, 1013, false);
    uint64_t confirmed = confirmed_questions(&s->nodes[0]);
    struct node *next, *voter;
    struct story_answer a;
    struct deaf deaf = {0};

    story_judge(deafen_1, &deaf);
    next = depose(s);
    voter = story_other(s, &s->nodes[0], next);
    story_crash(s, next);
    story_crash(s, voter);
    story_judge(questions_only, NULL);
    story_start(s, voter);
    story_run(s, 500);
    story_connect(s, 1, voter);
    story_send(s, 1, "GET k", &a);
    story_run(s, 300);
    ck_assert_int_eq(hf_consensus_role(story_member(&s->nodes[0])), HF_ROLE_LEADER);
    ck_assert_uint_eq(confirmed_questions(&s->nodes[0]), confirmed);
    ck_assert(!a.is_done);
    story_judge(NULL, NULL);
    story_start(s, next);
    story_await(s, &a, 12000);
    ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

static enum story_fate hold_handovers(void *data, const struct story_message *m)
{
    return m->type == HF_MSG_TIMEOUT_NOW ? STORY_HOLD : drop_pings(data, m);
}

/* The order to campaign is on its way to the node that asks, or to the third one. The old leader never learns the
 * result. */
START_TEST(test_r1010_questions_confirm_until_a_handover_takes_effect)
{
    struct sim *s = patient_leader(3, 1014, false);

    story_judge(hold_handovers, NULL);
    hf_consensus_transfer(story_member(&s->nodes[0]), s->nodes[_i].id, PATIENT_MS, NULL, NULL);
    story_until(s, 1, story_held() > 0);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[1], "GET k"), "old");
    story_judge(questions_only, NULL);
    story_release(s);
    ck_assert_ptr_eq(depose(s), &s->nodes[_i]);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[1], "GET k"), "new");
    story_judge(NULL, NULL);
    story_end(s);
}
END_TEST

/* Node 2 is a learner beside three voters, and stays with the leader that the other two have replaced. */
START_TEST(test_r1012_a_learner_confirms_nothing)
{
    struct sim *s = patient_leader(4, 1015, false);
    struct story_answer a;

    ck_assert_int_eq(story_operate(s, &s->nodes[0], HF_MEMBER_DEMOTE, "2", "", NULL), 0);
    story_run(s, 200);
    for (unsigned i = 2; i < 4; i++) {
        story_cut(s, &s->nodes[0], &s->nodes[i]);
        story_cut(s, &s->nodes[1], &s->nodes[i]);
    }
    depose(s);
    story_connect(s, 1, &s->nodes[1]);
    story_send(s, 1, "GET k", &a);
    story_run(s, 300);
    ck_assert(!a.is_done);
    story_heal_links(s);
    story_await(s, &a, 12000);
    ck_assert_str_eq(a.text, "new");
    story_drop(s);
}
END_TEST

/* ---- the entry of the own term -------------------------------------------------------------------------- */

static enum story_fate drop_appends(void *data, const struct story_message *m)
{
    struct sim *s = data;

    return m->type == HF_MSG_APPEND_ENTRIES && m->from == s->nodes[0].id ? STORY_DROP : STORY_PASS;
}

static enum story_fate drop_results(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_APPEND_ENTRIES_RESULT ? STORY_DROP : STORY_PASS;
}

/* A write is committed and answered, and its leader dies before the others heard of the commit. The next leader does
 * not know what is committed until an entry of its own term is; a read must show the write. */
START_TEST(test_r06_a_new_leader_shows_what_the_last_one_acknowledged)
{
    struct sim *s = patient_leader(3, 601 + (uint64_t)_i, _i == 1); /* by a round of pings, and by a lease */
    struct story_answer a, read[2];
    uint64_t place = hf_journal_next_index(story_member(&s->nodes[0])->journal);
    struct node *n;

    story_send(s, 0, "SET k new", &a);
    while (hf_journal_next_index(story_member(&s->nodes[1])->journal) == place &&
           hf_journal_next_index(story_member(&s->nodes[2])->journal) == place)
        story_step(s);
    story_judge(drop_appends, s); /* nothing tells of the commit */
    story_await(s, &a, 100);
    ck_assert_str_eq(a.text, "OK");
    for (unsigned i = 1; i < 3; i++)
        ck_assert_uint_lt(story_member(&s->nodes[i])->commit_index, place);
    story_crash(s, &s->nodes[0]);
    story_judge(drop_results, NULL); /* the next one's own entry is not confirmed either */
    while ((n = story_leader_now(s)) == NULL)
        story_run(s, 1);
    for (unsigned i = 0; i < 2; i++) { /* when the second one comes, the voters have answered a ping */
        story_connect(s, 1 + i, n);
        story_send(s, 1 + i, "GET k", &read[i]);
        story_run(s, 50);
        ck_assert(!read[i].is_done || strcmp(read[i].text, "new") == 0);
        ck_assert(!hf_consensus_has_lease(story_member(n)));
    }
    story_judge(NULL, NULL);
    for (unsigned i = 0; i < 2; i++) {
        story_await(s, &read[i], 5000);
        ck_assert_str_eq(read[i].text, "new");
    }
    story_end(s);
}
END_TEST

/* Nobody writes, so nothing is uncommitted and the core appends nothing of its own: a new leader, and a node alone that
 * starts again, read all the same. */
START_TEST(test_r06_idle_clusters_serve_reads_after_a_failover)
{
    struct sim *s = patient_leader(3, 602, false);
    struct node *n;

    story_run(s, 3000);
    story_crash(s, &s->nodes[0]);
    n = story_leader(s, NULL, 3000);
    ck_assert_str_eq(story_ask_at(s, n, "GET k"), "old");
    story_end(s);

    s = story_of(1, 603);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "SET k 1"), "OK");
    story_run(s, 3000);
    story_crash(s, &s->nodes[0]);
    story_start(s, &s->nodes[0]);
    story_leader(s, NULL, 3000);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "GET k"), "1");
    story_end(s);
}
END_TEST

/* ---- leases -------------------------------------------------------------------------------------------- */

static enum story_fate ask_2_only(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_PING && m->to != 2 ? STORY_DROP : STORY_PASS;
}

/* Has a lease now, by reading. */
static void take_lease(struct sim *s)
{
    for (unsigned i = 0; i < 40 && !hf_consensus_has_lease(story_member(&s->nodes[0])); i++) {
        ck_assert_str_eq(story_ask(s, 0, "GET k"), "old");
        story_run(s, 2);
    }
    ck_assert(hf_consensus_has_lease(story_member(&s->nodes[0])));
}

/* Whoever leads next writes at once; the first one reads while it may, and later no more. Had it a lease? */
static bool read_until_deposed(struct sim *s)
{
    struct story_answer a;
    bool is_written = false, has_read = false;

    for (unsigned i = 0; i < 2000; i++) {
        struct node *n = story_leader_now(s);

        if (n != &s->nodes[0] && !is_written) {
            is_written = true;
            story_connect(s, 1, n);
            ck_assert_str_eq(story_ask(s, 1, "SET k new"), "OK");
        }
        if (hf_consensus_has_lease(story_member(&s->nodes[0]))) {
            has_read = true;
            ck_assert_str_eq(story_ask(s, 0, "GET k"), is_written ? "new" : "old");
        }
        story_run(s, 1);
    }
    ck_assert(is_written);
    story_send(s, 0, "GET k", &a);
    story_await(s, &a, 12000);
    if (a.answer == ANSWER_GIVEN)
        ck_assert_str_eq(a.text, "new");
    return has_read;
}

/* What passes between the nodes: of the first, its pings to the second and their answers only. */
struct candidacy {
    bool holds_grants; /* of the third for the second */
    bool has_contact;  /* of the first and the second */
};

static enum story_fate meet_by_pings(void *data, const struct story_message *m)
{
    const struct candidacy *c = data;
    bool is_ping = m->type == HF_MSG_PING || m->type == HF_MSG_PONG;

    if (m->from == 1 || m->to == 1)
        return c->has_contact && is_ping && m->from != 3 && m->to != 3 ? STORY_PASS : STORY_DROP;
    if (m->from == 3 && m->type == HF_MSG_REQUEST_VOTE)
        return STORY_DROP;
    return c->holds_grants && m->type == HF_MSG_REQUEST_VOTE_RESULT ? STORY_HOLD : STORY_PASS;
}

/* Node 2 asks who would vote for it, and the answer is on its way for long. In the meantime it is pinged by the leader,
 * whose term is still its own. What it then promised would not be kept: the answer makes a candidate of it, and node 3
 * votes for that. In the second run it asks as a follower (failover.c), so it promises and ignores the answer. */
START_TEST(test_r07_who_campaigns_promises_nothing)
{
    struct sim *s = patient_leader(3, 701, true);
    struct candidacy c = {.holds_grants = true};
    struct hf_consensus *second = story_member(&s->nodes[1]);
    struct story_answer a;
    uint64_t term = hf_consensus_term(second);

    story_judge(meet_by_pings, &c);
    story_until(s, 1, story_held() != 0 && second->raft.state == (_i == 0 ? RAFT_CANDIDATE : RAFT_FOLLOWER));
    story_run(s, 20);
    ck_assert_uint_eq(hf_consensus_term(second), term);
    c.has_contact = true;
    story_send(s, 0, "GET k", &a);
    story_run(s, 10);
    ck_assert_uint_eq(hf_consensus_term(second), term);
    ck_assert(a.is_done); /* its term is no later one: that confirms the read */
    ck_assert_str_eq(a.text, "old");
    c.holds_grants = false;
    c.has_contact = _i == 0; /* reads would renew the promise indefinitely */
    story_release(s);
    ck_assert_int_eq(read_until_deposed(s), _i == 1);
    story_end(s);
}
END_TEST

/* The lease is the promise of node 2 alone. Node 3, who promised nothing, asks it for its vote at once. */
START_TEST(test_r07_who_promised_votes_for_nobody)
{
    struct sim *s = patient_leader(3, 702, true);

    story_run(s, HF_LEASE_MAX_MS + 100);
    story_judge(ask_2_only, NULL);
    take_lease(s);
    story_judge(NULL, NULL);
    story_isolate(s, &s->nodes[0]);
    ck_assert(read_until_deposed(s));
    story_end(s);
}
END_TEST

static enum story_fate hold_orders(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_TIMEOUT_NOW ? STORY_HOLD : STORY_PASS;
}

static void on_transferred(void *data, int rc)
{
    *(int *)data = rc;
}

/* A handover fails: the order is on its way for too long, and the leader leads on. Then the order arrives, and voters
 * yield to it. The leader, cut off by now, must not answer from a lease. */
START_TEST(test_r08_no_lease_after_a_handover_that_failed)
{
    struct sim *s = patient_leader(3, 801, true);
    struct story_answer a;
    static int rc;

    take_lease(s);
    story_judge(hold_orders, NULL);
    rc = 1;
    hf_consensus_transfer(story_member(&s->nodes[0]), s->nodes[1].id, 100, on_transferred, &rc);
    while (rc == 1)
        story_run(s, 1);
    ck_assert_int_eq(rc, HF_E_TIMEOUT);
    ck_assert_uint_eq(story_held(), 1);
    story_run(s, PATIENT_MS + 500); /* the core gives the transfer up */
    ck_assert_ptr_eq(story_leader_now(s), &s->nodes[0]);
    for (unsigned i = 0; i < 20; i++)
        ck_assert_str_eq(story_ask(s, 0, "GET k"), "old");
    story_judge(NULL, NULL);
    for (unsigned i = 1; i < 3; i++)
        hf_sim_world_block(s->world, i, 0, true);
    story_release(s);
    story_run(s, 1); /* it arrives */
    story_isolate(s, &s->nodes[0]);
    depose(s);
    story_connect(s, 1, &s->nodes[0]);
    story_send(s, 1, "GET k", &a);
    story_await(s, &a, 12000);
    if (a.answer == ANSWER_GIVEN)
        ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* Nothing that node 3 says is heard, and the leader and it hear nothing of each other. */
static enum story_fate mute_3(void *data, const struct story_message *m)
{
    (void)data;
    return m->from == 3 || (m->from == 1 && m->to == 3) ? STORY_DROP : STORY_PASS;
}

/* Node 3 is of a release that leaves the core's word in its requests for votes: that it was ordered to campaign. */
static enum story_fate insist(void *data, const struct story_message *m)
{
    struct sim *s = data;
    struct hf_log_entry **entries = NULL;
    struct raft_message in;

    if (m->from != 3 || m->to != 2 || m->type != HF_MSG_REQUEST_VOTE)
        return STORY_PASS;
    memset(&in, 0, sizeof in);
    ck_assert_int_eq(hf_codec_decode(m->type, m->payload, &in, &entries), 0);
    in.request_vote.disrupt_leader = true;
    if (hf_consensus_can_step(story_member(&s->nodes[1])))
        story_hand_in(&s->nodes[1], m->from, &in);
    return STORY_DROP;
}

/* Node 3 was ordered to campaign, and nobody heard it. It tries again in later terms, when the order is none any more:
 * the voter that is bound to the leader is not to listen, whatever node 3 says. */
START_TEST(test_r08_an_order_to_campaign_is_for_one_election)
{
    struct sim *s = patient_leader(3, 803, true);
    struct hf_consensus *third = story_member(&s->nodes[2]);
    struct raft_message m = {.type = RAFT_TIMEOUT_NOW};
    uint64_t term = hf_consensus_term(third);

    story_judge(mute_3, NULL);
    m.timeout_now.term = term;
    m.timeout_now.last_log_index = hf_journal_next_index(third->journal) - 1;
    m.timeout_now.last_log_term = term;
    story_hand_in(&s->nodes[2], s->nodes[0].id, &m);
    while (third->pre_vote_asked.term < term + 2)
        story_run(s, 1);
    take_lease(s);
    story_judge(_i == 1 ? insist : NULL, s);
    story_isolate(s, &s->nodes[0]);
    ck_assert(read_until_deposed(s));
    story_end(s);
}
END_TEST

/* Leadership is handed over at once although all voters are bound to the leader. */
START_TEST(test_r08_a_handover_does_not_wait_for_promises)
{
    struct sim *s = patient_leader(5, 802, true);
    uint64_t since;
    static int rc;

    take_lease(s);
    rc = 1;
    since = hf_sim_now_ms(s);
    hf_consensus_transfer(story_member(&s->nodes[0]), s->nodes[1].id, 3000, on_transferred, &rc);
    ck_assert_ptr_eq(story_leader(s, &s->nodes[0], 100), &s->nodes[1]);
    ck_assert_uint_lt(hf_sim_now_ms(s) - since, 100);
    story_end(s);
}
END_TEST

/* R10 (i): a leader with a lease sleeps; another one leads and writes. What it is asked when it wakes, before it hears
 * anything, meets the present time. */
START_TEST(test_r10_a_leader_that_slept_has_no_lease)
{
    struct sim *s = patient_leader(3, 1001, true);
    struct story_answer a;

    take_lease(s);
    story_pause(s, &s->nodes[0]);
    depose(s);
    story_resume(&s->nodes[0]);
    story_isolate(s, &s->nodes[0]);
    story_connect(s, 0, &s->nodes[0]);
    story_send(s, 0, "GET k", &a);
    story_await(s, &a, 12000);
    if (a.answer == ANSWER_GIVEN)
        ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* Clocks may run differently: here the leader's is slow and the voters' are fast. The lease ends before the promise all
 * the same. Only one is made, so that the other voter may ask for the vote as soon as it ends. */
START_TEST(test_r10_a_lease_ends_before_the_promises_by_any_clock)
{
    struct sim *s = patient_leader(3, 1010 + (uint64_t)_i, true);

    for (unsigned i = 0; i < 3; i++)
        hf_sim_node_set_drift(s->nodes[i].fake, i == 0 ? -45000 : 45000);
    story_run(s, HF_LEASE_MAX_MS + 100);
    story_judge(ask_2_only, NULL);
    take_lease(s);
    story_judge(NULL, NULL);
    story_isolate(s, &s->nodes[0]);
    ck_assert(read_until_deposed(s));
    story_end(s);
}
END_TEST

/* The answers to a ping are on their way for half of the lease: the voters count from when they gave them. */
START_TEST(test_r10_a_promise_counts_from_its_ping)
{
    struct sim *s = patient_leader(3, 1004, true);
    struct story_answer a;

    story_run(s, HF_LEASE_MAX_MS + 100);
    story_judge(hold_pongs, NULL);
    story_send(s, 0, "GET k", &a);
    story_run(s, 10);
    story_judge(drop_pings, NULL);
    story_run(s, HF_LEASE_MAX_MS / 2);
    ck_assert(!a.is_done);
    story_release(s);
    story_await(s, &a, 10);
    story_isolate(s, &s->nodes[0]);
    ck_assert(read_until_deposed(s));
    story_end(s);
}
END_TEST

/* A leader is deposed and leads again before the promises for its first reign would have ended. They were void as soon
 * as another led. */
START_TEST(test_r07_promises_are_for_one_reign)
{
    struct sim *s = patient_leader(3, 703, true);

    take_lease(s);
    story_hand_over(s, &s->nodes[1]);
    story_hand_over(s, &s->nodes[0]);
    story_isolate(s, &s->nodes[0]);
    ck_assert(!read_until_deposed(s));
    story_end(s);
}
END_TEST

/* R10 (iii): both voters that made the promise lose power and have forgotten it, and are set to shorter leases from
 * then on. Within the lease nobody else leads; not either when the leader is set to longer leases than there may be. */
START_TEST(test_r10_voters_that_start_keep_quiet_for_the_longest_lease)
{
    struct sim *s = patient_leader(3, 1002, true);

    if (_i == 1)
        hf_consensus_set_lease(story_member(&s->nodes[0]), 8 * HF_LEASE_MAX_MS);
    story_run(s, HF_LEASE_MAX_MS + 100);
    take_lease(s);
    story_isolate(s, &s->nodes[0]);
    s->tune = tune_short_leases;
    for (unsigned i = 1; i < 3; i++) {
        story_crash(s, &s->nodes[i]);
        story_start(s, &s->nodes[i]);
    }
    ck_assert(read_until_deposed(s));
    story_end(s);
}
END_TEST

/* R9: the lease of node 1 is node 2's promise, of {1,2,3}. Node 4 is made a voter and node 2 none, committed by way of
 * 3 and 4, who were never asked for a promise. Then 1 is cut off, and 3 and 4 elect and write inside of what is left of
 * the lease. */
static void tune_learner(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    tune_leases(s, n, c);
    c->join_as_learner = true;
}

static bool is_learner_of_1(struct sim *s, void *data)
{
    const struct node *n = data;
    raft_index match = 0;

    hf_sim_watch(s);
    return n->id != 0 && raft_match_index(&story_member(&s->nodes[0])->raft, n->id, &match) == 0 &&
           match == story_member(&s->nodes[0])->commit_index;
}

static bool has_five_voters(struct sim *s, void *data)
{
    (void)data;
    hf_sim_watch(s);
    return hf_consensus_voters(story_member(&s->nodes[0])) == 5;
}

/* Three nodes form the cluster, and two join. Then the leader is cut off with one of the first: that is a majority
 * of those, and not of the members. The others elect and write. */
START_TEST(test_r09_a_majority_is_one_of_the_present_members)
{
    struct sim *s = story_new(902 + (uint64_t)_i);
    struct story_answer a;

    s->has_leases = _i == 1; /* by a round of pings, and by a lease */
    s->tune = s->has_leases ? tune_leases : tune_patient;
    story_begin(s, 3, 5);
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    for (unsigned i = 3; i < 5; i++) {
        s->nodes[i].is_joiner = true;
        s->nodes[i].standing = STANDING_MEMBER;
        story_start(s, &s->nodes[i]);
    }
    story_wait(s, has_five_voters, NULL, 20000, "five voters");
    story_run(s, 1500);
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_str_eq(story_ask(s, 0, "SET k old"), "OK");
    for (unsigned i = 2; i < 5; i++) {
        story_cut(s, &s->nodes[0], &s->nodes[i]);
        story_cut(s, &s->nodes[1], &s->nodes[i]);
    }
    depose(s);
    story_send(s, 0, "GET k", &a);
    story_run(s, 100);
    ck_assert(!a.is_done);
    story_heal_links(s);
    story_await(s, &a, 10000);
    ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

START_TEST(test_r09_a_lease_does_not_outlive_a_change_of_the_members)
{
    struct sim *s = story_new(901);
    struct story_answer a;

    s->has_leases = true;
    s->tune = tune_learner;
    story_begin(s, 3, 4);
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    s->nodes[3].is_joiner = true;
    s->nodes[3].was_voter = true; /* a learner by the end is fine */
    s->nodes[3].standing = STANDING_MEMBER;
    story_start(s, &s->nodes[3]);
    story_wait(s, is_learner_of_1, &s->nodes[3], 20000, "learner that has the log");
    story_connect(s, 0, &s->nodes[0]);
    ck_assert_str_eq(story_ask(s, 0, "SET k old"), "OK");
    story_judge(ask_2_only, NULL);
    story_run(s, HF_LEASE_MAX_MS + 100);
    take_lease(s);
    story_isolate(s, &s->nodes[1]);
    ck_assert_int_eq(story_operate(s, &s->nodes[0], HF_MEMBER_PROMOTE, "4", "", NULL), 0);
    ck_assert_int_eq(story_operate(s, &s->nodes[0], HF_MEMBER_DEMOTE, "2", "", NULL), 0);
    story_isolate(s, &s->nodes[0]);
    depose(s);
    story_connect(s, 1, &s->nodes[0]);
    story_send(s, 1, "GET k", &a);
    story_await(s, &a, 12000);
    if (a.answer == ANSWER_GIVEN)
        ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* A write is committed by the others while the leader's own disk is busy, and a reader of node 2 has seen it. The lease
 * spares the leader the ping, not the wait until its state has the write as well. */
START_TEST(test_r05_a_read_by_lease_waits_for_what_is_committed)
{
    struct sim *s = patient_leader(3, 508, true);
    struct story_answer write, seen;

    take_lease(s);
    story_lag(s, &s->nodes[0], 200);
    story_connect(s, 1, &s->nodes[0]);
    story_connect(s, 2, &s->nodes[1]);
    story_send(s, 1, "SET k new", &write);
    do {
        story_run(s, 5);
        story_send_at(s, 2, "GET k", HF_READ_EVENTUAL, 0, &seen);
        story_await(s, &seen, 10);
    } while (strcmp(seen.text, "new") != 0);
    ck_assert(!write.is_done);
    ck_assert(hf_consensus_has_lease(story_member(&s->nodes[0])));
    ck_assert_str_eq(story_ask(s, 0, "GET k"), "new");
    story_end(s);
}
END_TEST

/* ---- R25, R30 ------------------------------------------------------------------------------------------ */

/* The answer to a question comes after a second: by its age it is good for nothing that wants half a second. */
START_TEST(test_r25_the_age_counts_from_the_question)
{
    struct lag l = {.holds_answers = true};
    struct sim *s = lagging_node(2501, &l);
    struct story_answer a;

    story_send_at(s, 1, "GET k", HF_READ_BOUNDED, 500, &a);
    story_run(s, 20);
    ck_assert_uint_ge(story_held(), 1); /* answered from the state before the next write */
    ck_assert_str_eq(story_ask(s, 0, "SET k new"), "OK");
    story_run(s, 60);
    /* The one answer arrives; the same question is not asked again in the meantime. */
    hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + 600);
    l.holds_answers = false;
    story_release(s);
    story_await(s, &a, 5000);
    story_send_at(s, 1, "GET k", HF_READ_BOUNDED, 500, &a);
    story_await(s, &a, 5000);
    ck_assert_str_eq(a.text, "new");
    story_end(s);
}
END_TEST

/* A follower hears of a later term from a candidate: the leader that it knew is none of that term. */
START_TEST(test_r30_a_leader_is_known_by_its_messages_of_the_present_term)
{
    struct sim *s = story_of(3, 3001);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL), *m = story_other(s, l, f);
    struct raft_message vote = {.type = RAFT_REQUEST_VOTE};

    story_run(s, 1000);
    ck_assert_uint_eq(hf_consensus_leader(story_member(f)), l->id);
    vote.request_vote.version = 2;
    vote.request_vote.term = hf_consensus_term(story_member(f)) + 1;
    vote.request_vote.candidate_id = m->id;
    vote.request_vote.last_log_index = 1;
    vote.request_vote.last_log_term = 1;
    vote.request_vote.disrupt_leader = true;
    story_hand_in(f, m->id, &vote);
    ck_assert_uint_eq(hf_consensus_term(story_member(f)), vote.request_vote.term);
    ck_assert_uint_eq(hf_consensus_leader(story_member(f)), 0);
    story_end(s);
}
END_TEST

TCase *read_cases(void)
{
    TCase *tc = tcase_create("reads");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_r05_an_answer_confirms_what_was_asked_before_its_ping);
    tcase_add_test(tc, test_r05_answers_of_an_earlier_reign_confirm_nothing);
    tcase_add_test(tc, test_r05_a_leader_alone_confirms_nothing);
    tcase_add_loop_test(tc, test_r05_a_voter_of_a_later_term_confirms_nothing, 0, 2);
    tcase_add_test(tc, test_r05_a_former_leader_tells_no_read_index);
    tcase_add_test(tc, test_r05_a_read_index_is_for_reads_before_its_question);
    tcase_add_test(tc, test_r05_a_read_waits_until_the_state_is_new_enough);
    tcase_add_test(tc, test_r1010_a_voter_keeps_its_later_term_through_a_power_cut);
    tcase_add_loop_test(tc, test_r1010_questions_confirm_until_a_handover_takes_effect, 1, 3);
    tcase_add_loop_test(tc, test_r1011_a_delayed_question_confirms_only_itself, 0, 2);
    tcase_add_test(tc, test_r1011_an_answer_does_not_survive_a_power_cut);
    tcase_add_test(tc, test_r1012_a_learner_confirms_nothing);
    tcase_add_loop_test(tc, test_r06_a_new_leader_shows_what_the_last_one_acknowledged, 0, 2);
    tcase_add_test(tc, test_r06_idle_clusters_serve_reads_after_a_failover);
    tcase_add_loop_test(tc, test_r07_who_campaigns_promises_nothing, 0, 2);
    tcase_add_test(tc, test_r07_who_promised_votes_for_nobody);
    tcase_add_test(tc, test_r07_promises_are_for_one_reign);
    tcase_add_test(tc, test_r08_no_lease_after_a_handover_that_failed);
    tcase_add_loop_test(tc, test_r08_an_order_to_campaign_is_for_one_election, 0, 2);
    tcase_add_test(tc, test_r08_a_handover_does_not_wait_for_promises);
    tcase_add_loop_test(tc, test_r09_a_majority_is_one_of_the_present_members, 0, 2);
    tcase_add_test(tc, test_r09_a_lease_does_not_outlive_a_change_of_the_members);
    tcase_add_test(tc, test_r10_a_leader_that_slept_has_no_lease);
    tcase_add_loop_test(tc, test_r10_a_lease_ends_before_the_promises_by_any_clock, 0, 2);
    tcase_add_test(tc, test_r10_a_promise_counts_from_its_ping);
    tcase_add_loop_test(tc, test_r10_voters_that_start_keep_quiet_for_the_longest_lease, 0, 2);
    tcase_add_test(tc, test_r05_a_read_by_lease_waits_for_what_is_committed);
    tcase_add_test(tc, test_r25_the_age_counts_from_the_question);
    tcase_add_test(tc, test_r30_a_leader_is_known_by_its_messages_of_the_present_term);
    return tc;
}
