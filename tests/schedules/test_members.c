/* test_members.c: membership: admission and identity (R9, R18 to R20, R32). */
#include "story.h"
#include "suites.h"

#include "command/command.h"
#include "datadir/offline.h"
#include "members/drain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void start_joiner(struct sim *s, struct node *n)
{
    n->is_joiner = true;
    n->standing = STANDING_MEMBER;
    story_start(s, n);
}

static bool is_voter(struct sim *s, void *data)
{
    const struct node *n = data, *l = story_leader_now(s);
    const struct raft_server *server = l && n->id != 0 ? hf_consensus_server(story_member(l), n->id) : NULL;

    hf_sim_watch(s);
    return server && server->role == RAFT_VOTER;
}

/* ---- R6 -------------------------------------------------------------------------------------------------- */

static enum story_fate drop_results(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_APPEND_ENTRIES_RESULT ? STORY_DROP : STORY_PASS;
}

static bool is_operated(struct sim *s, void *data)
{
    (void)s;
    return *(const bool *)data;
}

static void on_operated(struct hf_member_request *req, int rc, const char *text)
{
    (void)text;
    ck_assert_int_eq(rc, 0);
    *(bool *)req->data = true;
}

static void on_handed_over(void *data, int rc)
{
    (void)data;
    (void)rc; /* the old one hears nothing of it */
}

/* A new leader is asked to change the members before its first entry is committed. Two leaders that each change by one
 * member, neither having committed anything, could have majorities that do not meet. */
START_TEST(test_r06_members_change_after_an_entry_of_the_term)
{
    struct sim *s = story_of(3, 651);
    struct node *old = story_leader(s, NULL, 1000), *l = story_other(s, old, NULL);
    static struct hf_member_request req;
    static bool is_done;

    memset(&req, 0, sizeof req);
    is_done = false;
    req.cb = on_operated;
    req.data = &is_done;
    req.op = HF_MEMBER_DEMOTE;
    req.timeout_ms = 5000;
    snprintf(req.node, sizeof req.node, "%u", old->number + 1);
    story_judge(drop_results, NULL);
    hf_consensus_transfer(story_member(old), l->id, 3000, on_handed_over, NULL);
    while (hf_consensus_role(story_member(l)) != HF_ROLE_LEADER)
        story_step(s);
    hf_members_operate(story_member(l), &req);
    story_run(s, 50);
    ck_assert_int_eq(hf_consensus_role(story_member(l)), HF_ROLE_LEADER);
    ck_assert_uint_eq(story_member(l)->raft.configuration_uncommitted_index, 0);
    story_judge(NULL, NULL);
    story_wait(s, is_operated, &is_done, 5000, "change of the members");
    story_end(s);
}
END_TEST

/* ---- R9: changes that are taken back -------------------------------------------------------------------- */

/* The leader is cut off with the removal of a member in its log, and loses power. The others know nothing of that, and
 * the member leads them. When the old leader comes back it must hear of that from one who is no member by its log. */
START_TEST(test_r09_who_was_not_removed_after_all_is_heard)
{
    struct sim *s = story_of(3, 951);
    struct node *l = story_leader(s, NULL, 1000), *kept = story_other(s, l, NULL);
    char id[16];

    snprintf(id, sizeof id, "%u", kept->number + 1);
    story_isolate(s, l);
    ck_assert_int_ne(story_operate(s, l, HF_MEMBER_REMOVE, id, "", NULL), 0);
    story_crash(s, l);
    story_run(s, 3500); /* what it sent is lost */
    story_heal_links(s);
    if (story_leader(s, NULL, 3000) != kept)
        story_hand_over(s, kept);
    story_start(s, l);
    ck_assert_str_eq(story_ask_at(s, kept, "SET k 1"), "OK");
    ck_assert_str_eq(story_ask_at(s, l, "GET k"), "1");
    story_end(s);
}
END_TEST

static enum story_fate drop_appends_to_2(void *data, const struct story_message *m)
{
    (void)data;
    return m->to == 2 && m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

static void tune_2_waits(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == 1 ? 4000 : 600;
}

static void on_given_up(struct hf_member_request *req, int rc, const char *text)
{
    (void)req;
    (void)text;
    ck_assert_int_ne(rc, 0);
}

/* Node 2 lags, and hears of two changes at once: that an operator has made a place for a node, which is committed, and
 * one for another node, which nobody else has heard of when the leader dies. The next leader takes the second back; the
 * first stands, also when node 2 leads. */
START_TEST(test_r09_one_change_is_taken_back_and_not_two)
{
    static struct hf_member_request req;
    struct sim *s = story_new(952);
    struct node *l = &s->nodes[0], *f = &s->nodes[1];

    s->tune = tune_2_waits;
    story_begin(s, 5, 5);
    if (story_leader_now(s) != l)
        story_hand_over(s, l);
    story_judge(drop_appends_to_2, NULL);
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_ADD, "first", "n6:1", NULL), 0);
    for (unsigned i = 2; i < 5; i++)
        story_cut(s, l, &s->nodes[i]);
    req = (struct hf_member_request){.cb = on_given_up, .op = HF_MEMBER_ADD, .timeout_ms = 5000};
    snprintf(req.node, sizeof req.node, "second");
    snprintf(req.other, sizeof req.other, "n7:1");
    hf_members_operate(story_member(l), &req);
    story_judge(NULL, NULL);
    story_run(s, 200);
    ck_assert_uint_eq(hf_journal_next_index(story_member(f)->journal), hf_journal_next_index(story_member(l)->journal));
    story_crash(s, l);
    ck_assert_ptr_ne(story_leader(s, NULL, 3000), f);
    story_run(s, 500);
    story_hand_over(s, f);
    ck_assert_int_ne(story_operate(s, f, HF_MEMBER_REMOVE, "second", "", NULL), 0);
    ck_assert_int_eq(story_operate(s, f, HF_MEMBER_REMOVE, "first", "", NULL), 0);
    story_end(s);
}
END_TEST

/* ---- R18 ------------------------------------------------------------------------------------------------ */

/* The members changed, the state has that for good, and everybody starts again. The configuration is behind what the
 * state has applied; the core must be told all the same that it is committed, else nobody can ever be changed again. */
START_TEST(test_r18_members_can_be_changed_after_a_restart)
{
    struct sim *s = story_of(3, 1801);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    char id[16];
    const char *text = "";

    snprintf(id, sizeof id, "%u", f->number + 1);
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_DEMOTE, id, "", &text), 0);
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_PROMOTE, id, "", &text), 0);
    story_run(s, 2000);
    for (unsigned i = 0; i < 3; i++)
        story_crash(s, &s->nodes[i]);
    for (unsigned i = 0; i < 3; i++)
        story_start(s, &s->nodes[i]);
    l = story_leader(s, NULL, 6000);
    f = story_other(s, l, NULL);
    snprintf(id, sizeof id, "%u", f->number + 1);
    ck_assert_msg(story_operate(s, l, HF_MEMBER_DEMOTE, id, "", &text) == 0, "%s", text);
    ck_assert_msg(story_operate(s, l, HF_MEMBER_PROMOTE, id, "", &text) == 0, "%s", text);
    story_end(s);
}
END_TEST

/* ---- R19 ------------------------------------------------------------------------------------------------ */

/* A write is acknowledged by A and B. B loses its disk and starts with the same command line; A is down. B and C must
 * not go on without the write: neither form a cluster nor vote. */
START_TEST(test_r19_a_wiped_voter_neither_forms_nor_votes)
{
    struct sim *s = story_of(3, 1901);
    struct node *a = story_leader(s, NULL, 1000), *b = story_other(s, a, NULL), *c = story_other(s, a, b);
    struct hf_consensus_status st;

    story_isolate(s, c);
    ck_assert_str_eq(story_ask_at(s, a, "SET k 1"), "OK");
    story_run(s, 100);
    hf_sim_wipe(s, b);
    b->is_ghost = true;
    b->standing = STANDING_MEMBER;
    story_start(s, b);
    story_crash(s, a);
    story_heal_links(s);
    story_run(s, 5000);
    ck_assert_ptr_null(story_leader_now(s));
    story_start(s, a);
    story_leader(s, NULL, 6000);
    ck_assert_str_eq(story_ask_at(s, a, "GET k"), "1");
    story_run(s, 3000);
    hf_consensus_status(story_member(b), &st);
    ck_assert(!st.is_formed);
    ck_assert_msg(strstr(st.problem, "holdfast repair") != NULL, "%s", st.problem);
    s->faults |= FAULT_MEMBERS; /* it joins at the end, as a new node */
    story_end(s);
}
END_TEST

struct files {
    struct hf_fs *fs;
    char dir[32];
};

static void unlink_file(void *data, const char *name)
{
    struct files *f = data;
    char path[128];

    snprintf(path, sizeof path, "%s/%s", f->dir, name);
    ck_assert_int_eq(f->fs->unlink(f->fs, path), 0);
}

/* Two of three that are to form a cluster meet. The third may have been a member of one that they lost. */
START_TEST(test_r19_a_cluster_is_formed_by_all_who_are_listed)
{
    struct sim *s = story_new(1904);
    struct hf_consensus_status st;

    hf_sim_begin(s, 3, 3);
    story_crash(s, &s->nodes[2]);
    story_run(s, 5000);
    for (unsigned i = 0; i < 2; i++) {
        hf_consensus_status(story_member(&s->nodes[i]), &st);
        ck_assert(!st.is_formed);
    }
    story_start(s, &s->nodes[2]);
    story_leader(s, NULL, 8000);
    story_end(s);
}
END_TEST

/* A node asks to join, and the entry that lets it in is not committed: it is not told that it is in. */
START_TEST(test_r19_who_joins_is_told_when_that_is_committed)
{
    struct sim *s = story_new(1905);
    struct node *n = &s->nodes[3];

    story_begin(s, 3, 4);
    story_judge(drop_results, NULL);
    start_joiner(s, n);
    while (story_member(story_leader_now(s))->raft.configuration_uncommitted_index == 0)
        story_run(s, 1);
    story_run(s, 50);
    ck_assert_uint_eq(story_member(n)->identity.node_id, 0);
    story_judge(NULL, NULL);
    story_wait(s, is_voter, n, 20000, "new voter");
    story_end(s);
}
END_TEST

/* Only the journal is gone: that is no new node either. */
START_TEST(test_r19_a_member_without_its_journal_does_not_start)
{
    struct sim *s = story_of(3, 1902);
    struct node *l = story_leader(s, NULL, 1000), *f = story_other(s, l, NULL);
    struct files files;

    ck_assert_str_eq(story_ask_at(s, l, "SET k 1"), "OK");
    story_run(s, 1000);
    story_crash(s, f);
    files.fs = hf_sim_disk_ops(f->disk);
    snprintf(files.dir, sizeof files.dir, "/n%u/journal", f->number + 1);
    ck_assert_int_eq(files.fs->list(files.fs, files.dir, unlink_file, &files), 0);
    hf_sim_start(s, f);
    story_expect_complaint(s, "does not start");
    ck_assert_str_eq(story_ask_at(s, l, "GET k"), "1");
    f->standing = STANDING_REMOVED;
    story_drop(s);
}
END_TEST

/* A member is removed: it stops, does not start again as what it was, and nobody gets its id. */
START_TEST(test_r19_a_removed_member_is_gone_and_its_id_with_it)
{
    struct sim *s = story_new(1903);
    struct node *gone = &s->nodes[2], *next = &s->nodes[3], *l;

    story_begin(s, 3, 4);
    l = story_leader_now(s);
    if (l == gone) {
        story_hand_over(s, &s->nodes[0]);
        l = &s->nodes[0];
    }
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_REMOVE, "3", "", NULL), 0);
    story_run(s, 3000);
    ck_assert_ptr_null(gone->node);
    ck_assert_int_eq(gone->standing, STANDING_REMOVED);
    hf_sim_start(s, gone);
    ck_assert_msg(!s->is_broken, "%s", s->complaint);
    ck_assert_ptr_null(gone->node);
    start_joiner(s, next);
    story_wait(s, is_voter, next, 20000, "new voter");
    ck_assert_uint_eq(next->id, 4);
    story_end(s);
}
END_TEST

/* ---- R20 ------------------------------------------------------------------------------------------------ */

struct loop {
    struct hf_sim_world *world;
    bool is_stopped;
};

static void run_loop(void *data)
{
    struct loop *l = data;

    l->is_stopped = false;
    while (!l->is_stopped && hf_sim_world_step(l->world, hf_sim_world_now_ms(l->world) + 1000))
        continue;
}

static void stop_loop(void *data)
{
    ((struct loop *)data)->is_stopped = true;
}

static void recover(struct sim *s, struct node *n)
{
    struct hf_sim_node *fake = hf_sim_node_new(s->world, n->number);
    struct loop loop = {.world = s->world};
    struct hf_offline_loop ops = {.data = &loop, .run = run_loop, .stop = stop_loop};
    struct hf_offline_summary before;
    char dir[32], why[512] = "";

    snprintf(dir, sizeof dir, "/n%u", n->number + 1);
    hf_sim_node_set_fs(fake, n->disk);
    ck_assert_msg(hf_offline_recover(hf_sim_node_env(fake), &ops, dir, "", s->seed + 77, false, NULL, &before, why,
                                     sizeof why) == 0,
                  "%s", why);
    n->disk = hf_sim_disk_crash(hf_sim_node_fs(fake), &s->prng); /* it is durable */
    hf_sim_node_free(fake);
}

/* A is made a cluster of its own while B and C are lost; then B comes back with what it was. It is told that it belongs
 * to another incarnation: not let in, and not sent away as a removed member, for it is none of A's. */
START_TEST(test_r20_nodes_of_another_incarnation_are_refused)
{
    struct sim *s = story_of(3, 2001);
    struct node *a = &s->nodes[0], *b = &s->nodes[1];
    struct hf_consensus_status st;

    ck_assert_str_eq(story_ask_at(s, story_leader_now(s), "SET k 1"), "OK");
    story_run(s, 1000);
    for (unsigned i = 0; i < 3; i++)
        story_crash(s, &s->nodes[i]);
    recover(s, a);
    story_start(s, a);
    story_leader(s, NULL, 6000);
    ck_assert_str_eq(story_ask_at(s, a, "GET k"), "1");
    ck_assert_str_eq(story_ask_at(s, a, "SET k 2"), "OK");
    story_start(s, b);
    story_run(s, 6000);
    ck_assert_ptr_nonnull(b->node);
    ck_assert(!b->knows_it_is_removed);
    ck_assert_int_ne(hf_consensus_role(story_member(b)), HF_ROLE_LEADER);
    ck_assert_ptr_eq(story_leader_now(s), a);
    ck_assert_str_eq(story_ask_at(s, a, "GET k"), "2");
    hf_consensus_status(story_member(a), &st);
    ck_assert_uint_eq(st.n_members, 1);
    ck_assert_ptr_null(hf_peers_link(story_member(b)->peers, a->id, HF_CHANNEL_RAFT));
    story_drop(s);
}
END_TEST

/* ---- R32 ------------------------------------------------------------------------------------------------ */

/* A node joins while its copy of the state travels slowly; it asks for its vote, and so does an operator. It is no
 * voter before the log reaches it, for its word would be missing in every majority. */
START_TEST(test_r32_a_node_that_joins_votes_when_it_has_the_log)
{
    struct sim *s = story_new(3201);
    struct node *n = &s->nodes[3], *l;
    unsigned refused = 0;
    char id[24];
    uint64_t deadline;

    s->journal_max = 8u << 10;
    s->snapshot_rate = 32u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 4);
    l = story_leader_now(s);
    story_connect(s, 0, l);
    story_fill(s, "key", 60, 10);
    story_run(s, 1000);
    ck_assert_uint_gt(hf_journal_first_index(story_member(l)->journal), 1);
    start_joiner(s, n);
    deadline = hf_sim_now_ms(s) + 20000;
    while (!is_voter(s, n)) {
        ck_assert_uint_lt(hf_sim_now_ms(s), deadline);
        snprintf(id, sizeof id, "%u", (unsigned)n->id);
        if (n->id != 0)
            refused += story_operate(s, l, HF_MEMBER_PROMOTE, id, "", NULL) != 0;
        for (unsigned i = 0; i < 20 && !is_voter(s, n); i++)
            story_run(s, 1);
    }
    ck_assert_uint_gt(refused, 0);
    ck_assert_uint_ge(s->nodes[3].generation, 2); /* by a copy */
    ck_assert_uint_ge(hf_journal_next_index(story_member(n)->journal),
                      hf_journal_first_index(story_member(l)->journal));
    story_end(s);
}
END_TEST

static uint64_t received_bytes(const struct node *n)
{
    return hf_counter_get(hf_stats_counter(n->stats, "snapshot_received_bytes_total", NULL, ""));
}

/* A voter returns and needs a copy, while two joining nodes receive theirs. With _i = 0 the third voter is down, so
 * that writes wait for that copy. With _i = 1 they do not, and the rate is shared. */
START_TEST(test_r810_a_voter_that_the_majority_needs_gets_its_copy_first)
{
    struct sim *s = story_new(8101);
    struct node *l, *behind, *joiners = &s->nodes[3];
    uint64_t before, to_joiners;

    s->journal_max = 32u << 10;
    s->snapshot_rate = 32u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 5);
    l = story_leader_now(s);
    behind = story_other(s, l, NULL);
    story_connect(s, 0, l);
    story_crash(s, behind);
    story_fill(s, "key", 300, 20);
    for (unsigned i = 0; i < 2; i++) {
        start_joiner(s, &joiners[i]);
        story_until(s, 10, received_bytes(&joiners[i]) != 0);
    }
    story_start(s, behind);
    story_until(s, 10, received_bytes(behind) != 0);
    if (_i == 0)
        story_crash(s, story_other(s, l, behind));
    before = received_bytes(&joiners[0]) + received_bytes(&joiners[1]);
    story_until(s, 10, received_bytes(behind) >= 3 * s->snapshot_rate);
    to_joiners = received_bytes(&joiners[0]) + received_bytes(&joiners[1]) - before;
    if (_i == 0)
        ck_assert_uint_lt(to_joiners, s->snapshot_rate);
    else
        ck_assert_uint_gt(to_joiners, 3 * s->snapshot_rate);
    story_end(s);
}
END_TEST

/* One of three is away, and an operator removes another: the two that are left would need the one who is away. */
START_TEST(test_r32_a_change_leaves_a_majority_that_is_there)
{
    struct sim *s = story_of(3, 3204);
    struct node *l = story_leader(s, NULL, 1000), *away = story_other(s, l, NULL), *other = story_other(s, l, away);
    char id[16];

    story_isolate(s, away);
    story_run(s, 3500);
    snprintf(id, sizeof id, "%u", other->number + 1);
    ck_assert_int_ne(story_operate(s, l, HF_MEMBER_REMOVE, id, "", NULL), 0);
    ck_assert_str_eq(story_ask_at(s, l, "SET k 1"), "OK");
    story_end(s);
}
END_TEST

/* The third voter is connected, but acknowledges no entry until its copy has arrived. */
START_TEST(test_r32_a_change_leaves_a_majority_that_needs_no_copy)
{
    struct sim *s = story_new(3205);
    struct node *l, *behind;
    const char *text;
    char other_id[16], behind_id[16];

    s->journal_max = s->journal_pin = 32u << 10;
    s->snapshot_rate = 8u << 10;
    story_begin(s, 3, 3);
    l = story_leader_now(s);
    behind = story_other(s, l, NULL);
    snprintf(behind_id, sizeof behind_id, "%u", behind->number + 1);
    snprintf(other_id, sizeof other_id, "%u", story_other(s, l, behind)->number + 1);
    story_connect(s, 0, l);
    story_crash(s, behind);
    story_fill(s, "key", 300, 20);
    story_start(s, behind);
    story_until(s, 10, hf_consensus_other(story_member(l), behind->id)->needs_copy);
    ck_assert_int_ne(story_operate(s, l, HF_MEMBER_DEMOTE, other_id, "", &text), 0);
    ck_assert_msg(strstr(text, "needs a copy of the state") != NULL, "%s", text);
    ck_assert_str_eq(story_ask(s, 0, "SET k 1"), "OK");
    if (_i == 1) {
        uint64_t last = hf_journal_next_index(story_member(l)->journal) - 1;
        raft_index match = 0;

        story_until(s, 1, raft_match_index(&story_member(l)->raft, behind->id, &match) == 0 && match >= last);
    }
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_DEMOTE, _i == 1 ? other_id : behind_id, "", NULL), 0);
    story_end(s);
}
END_TEST

/* A node alone loses an entry that its learner has stored, and writes another in its place after the restart: not of
 * the same term, or the two would be taken for one. */
START_TEST(test_r32_a_sole_voter_comes_back_in_a_new_term)
{
    struct sim *s = story_of(1, 3202);
    struct node *l = &s->nodes[0];
    uint64_t term = hf_consensus_term(story_member(l));

    ck_assert_str_eq(story_ask_at(s, l, "SET k 1"), "OK");
    story_crash(s, l);
    story_start(s, l);
    story_leader(s, NULL, 6000);
    ck_assert_uint_gt(hf_consensus_term(story_member(l)), term);
    ck_assert_str_eq(story_ask_at(s, l, "GET k"), "1");
    story_end(s);
}
END_TEST

/* A learner was promoted and has not heard of it; the candidate counts it as a voter, and needs it. */
static enum story_fate drop_appends_to_3(void *data, const struct story_message *m)
{
    (void)data;
    return m->to == 3 && m->type == HF_MSG_APPEND_ENTRIES ? STORY_DROP : STORY_PASS;
}

START_TEST(test_r32_a_learner_votes_for_who_counts_it_as_a_voter)
{
    struct sim *s = story_of(3, 3203);
    struct node *third = &s->nodes[2], *l, *other;

    if (story_leader_now(s) == third)
        story_hand_over(s, &s->nodes[0]);
    l = story_leader_now(s);
    other = story_other(s, l, third);
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_DEMOTE, "3", "", NULL), 0);
    story_run(s, 1000);
    story_judge(drop_appends_to_3, NULL);
    ck_assert_int_eq(story_operate(s, l, HF_MEMBER_PROMOTE, "3", "", NULL), 0);
    story_run(s, 500); /* the other voter has it */
    story_crash(s, l);
    story_judge(NULL, NULL);
    ck_assert_ptr_eq(story_leader(s, NULL, 8000), other);
    ck_assert_str_eq(story_ask_at(s, other, "SET k 1"), "OK");
    story_end(s);
}
END_TEST

/* ---- draining ------------------------------------------------------------------------------------------- */

static bool never_drains(void *data)
{
    (void)data;
    return false;
}

/* A follower forwards the removal of the leader, and then again to its successor, which waits for the whole drain. */
START_TEST(test_a_forwarded_removal_of_the_leader_outlasts_the_drain)
{
    struct sim *s = story_of(5, 50201);
    struct node *old = story_leader(s, NULL, 1000), *by = &s->nodes[(old->number + 1 + (unsigned)_i) % 5];
    uint64_t began_ms = hf_sim_now_ms(s);
    const char *text;
    char id[16];

    for (unsigned i = 0; i < 5; i++)
        hf_members_set_drain(story_member(&s->nodes[i]), never_drains, NULL);
    snprintf(id, sizeof id, "%u", old->number + 1);
    ck_assert_msg(story_operate(s, by, HF_MEMBER_REMOVE, id, "", &text) == 0, "%s", text);
    ck_assert_uint_ge(hf_sim_now_ms(s) - began_ms, HF_DRAIN_MS);
    story_end(s);
}
END_TEST

TCase *member_cases(void)
{
    TCase *tc = tcase_create("members");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_r06_members_change_after_an_entry_of_the_term);
    tcase_add_test(tc, test_r09_who_was_not_removed_after_all_is_heard);
    tcase_add_test(tc, test_r09_one_change_is_taken_back_and_not_two);
    tcase_add_test(tc, test_r18_members_can_be_changed_after_a_restart);
    tcase_add_test(tc, test_r19_a_wiped_voter_neither_forms_nor_votes);
    tcase_add_test(tc, test_r19_a_cluster_is_formed_by_all_who_are_listed);
    tcase_add_test(tc, test_r19_who_joins_is_told_when_that_is_committed);
    tcase_add_test(tc, test_r19_a_member_without_its_journal_does_not_start);
    tcase_add_test(tc, test_r19_a_removed_member_is_gone_and_its_id_with_it);
    tcase_add_test(tc, test_r20_nodes_of_another_incarnation_are_refused);
    tcase_add_test(tc, test_r32_a_node_that_joins_votes_when_it_has_the_log);
    tcase_add_loop_test(tc, test_r810_a_voter_that_the_majority_needs_gets_its_copy_first, 0, 2);
    tcase_add_test(tc, test_r32_a_change_leaves_a_majority_that_is_there);
    tcase_add_loop_test(tc, test_r32_a_change_leaves_a_majority_that_needs_no_copy, 0, 2);
    tcase_add_test(tc, test_r32_a_sole_voter_comes_back_in_a_new_term);
    tcase_add_test(tc, test_r32_a_learner_votes_for_who_counts_it_as_a_voter);
    tcase_add_loop_test(tc, test_a_forwarded_removal_of_the_leader_outlasts_the_drain, 0, 4);
    return tc;
}
