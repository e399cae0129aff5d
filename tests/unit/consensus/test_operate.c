/* test_operate.c: members that join, change, leave, move and fall behind. */
#include "group.h"
#include "suites.h"

/* A removal that was never committed stands in the log of a node that restarts, and who was to be removed leads. */
START_TEST(test_removal_taken_back)
{
    struct group g;
    struct asked a;
    unsigned l, x;
    char id[24];

    members_open(&g, (uint64_t)_i + 900);
    l = leader(&g, 5000)->number;
    x = (l + 1) % LISTED;
    write_some(&g, 20);
    run(&g, 2000);
    for (unsigned i = 0; i < LISTED; i++)
        if (i != l)
            hf_sim_world_block(g.w, l, i, true);
    snprintf(id, sizeof id, "%u", x + 1);
    begin_change(&g.m[l], HF_MEMBER_REMOVE, id, "", &a);
    run(&g, 200);
    stop(&g, l, false);
    ck_assert(a.is_done && a.rc == HF_E_TIMEOUT);
    run(&g, 4000); /* what it sent is lost */
    hf_sim_world_heal(g.w);
    make_leader(&g, x);
    start(&g, l, NULL);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The single-server rule: one change that is not committed is enough. */
START_TEST(test_one_change_at_a_time)
{
    struct group g;
    struct asked a, b;
    unsigned l;
    char id[24];

    members_open(&g, (uint64_t)_i + 970);
    l = leader(&g, 5000)->number;
    write_some(&g, 20);
    run(&g, 500);
    cut_off(&g, l, GROUP_MAX);
    snprintf(id, sizeof id, "%u", (l + 1) % LISTED + 1);
    begin_change(&g.m[l], HF_MEMBER_DEMOTE, id, "", &a);
    run(&g, 50);
    ck_assert(!a.is_done); /* in the log, and not committed */
    snprintf(id, sizeof id, "%u", (l + 2) % LISTED + 1);
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_DEMOTE, id, "", &b), 0);
    ck_assert_msg(strstr(b.text, "in progress") != NULL, "%s", b.text);
    hf_sim_world_heal(g.w);
    run(&g, 5000);
    ck_assert(a.is_done);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* And no change at all before an entry of the leader's own term is committed. */
START_TEST(test_no_change_before_the_own_term)
{
    struct group g;
    struct asked a;
    struct member *l = NULL;
    char id[24];

    members_open(&g, (uint64_t)_i + 980);
    for (unsigned t = 0; t < 10000 && !l; t++) {
        hf_sim_world_run_until(g.w, hf_sim_world_now_ms(g.w) + 1);
        for (unsigned i = 0; i < LISTED; i++)
            if (hf_consensus_role(g.m[i].c) == HF_ROLE_LEADER)
                l = &g.m[i];
    }
    ck_assert_ptr_nonnull(l);
    cut_off(&g, l->number, GROUP_MAX); /* its first entry reaches nobody any more */
    snprintf(id, sizeof id, "%u", (l->number + 1) % LISTED + 1);
    ck_assert_int_ne(ask(&g, l->number, HF_MEMBER_DEMOTE, id, "", &a), 0);
    ck_assert_msg(strncmp(a.text, "UNKNOWN", 7) != 0, "%s", a.text); /* nothing was written */
    hf_sim_world_heal(g.w);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A node was let in and stopped before it got any entry; when it is back, one that joined after it leads. Of how many
 * others it was told makes no difference. */
START_TEST(test_leader_that_came_later)
{
    uint64_t first, second;
    struct group g;

    members_open(&g, (uint64_t)_i + 950);
    leader(&g, 5000);
    for (unsigned i = 5; i < (_i < 3 ? 5 : GROUP_MAX); i++) {
        start(&g, i, "n1:1,n2:1,n3:1");
        ck_assert(wait_role(&g, i - 1, "voter", 20000));
    }
    run(&g, 3000);
    start(&g, 3, "n1:1,n2:1,n3:1");
    for (unsigned i = 0; i < 20000 && id_of(&g.m[3]) == 0; i++)
        run(&g, 1);
    first = id_of(&g.m[3]);
    ck_assert_uint_ne(first, 0);
    ck_assert_uint_eq(g.m[3].state.index, 0);
    stop(&g, 3, false);
    start(&g, 4, "n1:1,n2:1,n3:1");
    for (unsigned i = 0; i < 20000 && id_of(&g.m[4]) == 0; i++)
        run(&g, 1);
    second = id_of(&g.m[4]);
    ck_assert(wait_role(&g, second, "voter", 20000));
    make_leader(&g, 4);
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, first, "voter", 20000));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A learner's promotion stands in the log of a leader that restarts, and nowhere else; another voter is gone. By the
 * newest configuration three of four must vote, and the learner is one of them. */
START_TEST(test_learner_votes_for_its_promoter)
{
    struct group g;
    struct asked a;
    unsigned l;

    members_open(&g, (uint64_t)_i + 970);
    leader(&g, 5000);
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    run(&g, 2000);
    ck_assert_msg(ask(&g, 0, HF_MEMBER_DEMOTE, "4", "", &a) == 0, "%s", a.text);
    run(&g, 2000);
    l = leader(&g, 5000)->number;
    for (unsigned i = 0; i < LISTED + 1; i++)
        if (i != l)
            hf_sim_world_block(g.w, l, i, true);
    begin_change(&g.m[l], HF_MEMBER_PROMOTE, "4", "", &a);
    run(&g, 200);
    stop(&g, l, false);
    ck_assert_msg(a.is_done && a.rc == HF_E_TIMEOUT, "%d %s", a.rc, a.text);
    stop(&g, (l + 1) % LISTED, false);
    run(&g, 4000); /* what it sent is lost */
    hf_sim_world_heal(g.w);
    start(&g, l, NULL);
    ck_assert(wait_role(&g, 4, "voter", 20000));
    start(&g, (l + 1) % LISTED, NULL);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A read waits for the answer of a voter that is demoted before it answers: then the leader is the only voter. */
START_TEST(test_reads_go_on_alone)
{
    struct gate first, second;
    struct group g;
    struct asked a;
    unsigned l, x;
    char id[16];

    members_open(&g, 990);
    l = leader(&g, 5000)->number;
    x = (l + 1) % LISTED;
    snprintf(id, sizeof id, "%u", (l + 2) % LISTED + 1);
    ck_assert_msg(ask(&g, l, HF_MEMBER_REMOVE, id, "", &a) == 0, "%s", a.text);
    make_leader(&g, l);
    stop(&g, x, true);
    open_gate(&g.m[l], &first);
    snprintf(id, sizeof id, "%u", x + 1);
    ck_assert_msg(ask(&g, l, HF_MEMBER_DEMOTE, id, "", &a) == 0, "%s", a.text);
    run(&g, 1000);
    open_gate(&g.m[l], &second);
    run(&g, 1000);
    ck_assert(first.is_done && first.rc == 0);
    ck_assert(second.is_done && second.rc == 0);
    group_close(&g);
}
END_TEST

/* Who does not campaign must not be the only one to have an entry: its vote may be needed. */
START_TEST(test_learners_get_what_is_committed)
{
    struct hf_consensus_status st;
    struct group g;
    struct member *l;
    uint64_t index, term;

    members_open(&g, 995);
    g.places[3].is_learner = true;
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "standby", 20000));
    write_some(&g, 10);
    l = leader(&g, 5000);
    for (unsigned i = 0; i < LISTED; i++)
        hf_sim_world_block(g.w, l->number, i, true);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_int_eq(hf_consensus_submit(l->c, hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, 0), &index, &term), 0);
        run(&g, 20);
    }
    hf_consensus_status(g.m[3].c, &st);
    ck_assert_uint_eq(st.last_index, index - 5);
    hf_sim_world_heal(g.w);
    write_some(&g, 10);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* ---- a copy of the state ------------------------------------------------------------------------------ */

START_TEST(test_lagging_member_gets_a_copy)
{
    struct group g;
    unsigned lagging;

    members_open(&g, (uint64_t)_i + 1);
    lagging = (leader(&g, 5000)->number + 1) % LISTED;
    write_some(&g, 20);
    stop(&g, lagging, _i % 2);
    write_some(&g, 1500);
    start(&g, lagging, NULL);
    run(&g, 4000);
    ck_assert_uint_ge(g.m[lagging].n_installs, 1);
    write_some(&g, 50);
    check_equal(&g);
    stop(&g, lagging, true); /* and what it installed lasts */
    start(&g, lagging, NULL);
    write_some(&g, 10);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The state is durable at the very first index only when the journal has grown enough for a marker: the next node that
 * joins needs that entry, or a copy. */
START_TEST(test_marker_at_the_first_index)
{
    struct member *l;
    struct group g;

    members_open(&g, (uint64_t)_i + 990);
    g.holds_commits = true;
    l = leader(&g, 5000);
    while (l->state.index == 0)
        run(&g, 1);
    ck_assert_uint_ge(l->state.index, 1);
    write_some(&g, 200);
    hf_consensus_state_durable(l->c, 1, 1, 1, hf_slice(l->state.configuration, l->state.configuration_len));
    run(&g, 500);
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    g.holds_commits = false;
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The power goes again and again around the install: what is there afterwards is the old state or the new one. */
START_TEST(test_crashes_during_installs)
{
    struct group g;
    unsigned lagging;

    members_open(&g, (uint64_t)_i + 700);
    lagging = (leader(&g, 5000)->number + 1) % LISTED;
    stop(&g, lagging, false);
    write_some(&g, 1000);
    for (unsigned k = 0; k < 12; k++) {
        start(&g, lagging, NULL);
        run(&g, 300 + hf_prng_next(hf_sim_world_prng(g.w)) % 500);
        stop(&g, lagging, true);
        write_some(&g, 40);
    }
    start(&g, lagging, NULL);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The disk refuses one of the install's own steps: the member says so and stops, and has the old state or the new one
 * when it is back. */
START_TEST(test_disk_fails_during_an_install)
{
    static const struct {
        int op;
        const char *path;
        uint64_t n;
    } steps[] = {{HF_SIM_META, "incoming", 3}, /* the first two write the copy */
                 {HF_SIM_WRITE, "CURRENT", 1}, {HF_SIM_SYNC, "CURRENT", 1}, {HF_SIM_META, "CURRENT", 2},
                 {HF_SIM_WRITE, "CURRENT", 2}, {HF_SIM_SYNC, "CURRENT", 2}};
    struct member *m;
    struct group g;

    members_open(&g, (uint64_t)_i + 80);
    m = &g.m[(leader(&g, 5000)->number + 1) % LISTED];
    stop(&g, m->number, false);
    write_some(&g, 1200);
    g.holds_copies = true;
    start(&g, m->number, NULL);
    run(&g, 1000);
    hf_sim_disk_fail_at(hf_sim_node_fs(m->fake), steps[_i].op, steps[_i].path, steps[_i].n, HF_E_IO, false, 1);
    g.holds_copies = false;
    g.may_fail = true;
    for (unsigned t = 0; t < 5000 && !m->has_failed; t += 10)
        run(&g, 10);
    ck_assert(m->has_failed);
    ck_assert_msg(strstr(m->why, "cannot install the copy of the state in") != NULL, "%s", m->why);
    stop(&g, m->number, _i % 2);
    start(&g, m->number, NULL);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The power goes when the copy is installed and before the leader hears of it, and nobody writes any more. */
START_TEST(test_lost_answer_to_an_install)
{
    struct hf_consensus_status st;
    struct group g;
    unsigned lagging;

    members_open(&g, (uint64_t)_i + 60);
    lagging = (leader(&g, 5000)->number + 1) % LISTED;
    stop(&g, lagging, false);
    write_some(&g, 1200);
    g.m[lagging].n_installs = 0;
    start(&g, lagging, NULL);
    for (unsigned t = 0; t < 20000 && g.m[lagging].n_installs == 0; t++)
        hf_sim_world_step(g.w, hf_sim_world_now_ms(g.w) + 1);
    ck_assert_uint_eq(g.m[lagging].n_installs, 1);
    stop(&g, lagging, true);
    start(&g, lagging, NULL);
    run(&g, 8000);
    hf_consensus_status(leader(&g, 5000)->c, &st);
    ck_assert_uint_eq(status_of(leader(&g, 5000), lagging + 1, &st)->match_index, st.last_index);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A verified copy outlives the leader that sent it; whoever leads then can have it installed. */
START_TEST(test_leader_changes_during_a_copy)
{
    struct group g;
    unsigned lagging, first;

    members_open(&g, (uint64_t)_i + 40);
    first = leader(&g, 5000)->number;
    lagging = (first + 1) % LISTED;
    stop(&g, lagging, false);
    write_some(&g, 1500);
    g.holds_copies = true;
    start(&g, lagging, NULL);
    run(&g, 1000);
    stop(&g, first, true);
    run(&g, 500);
    start(&g, first, NULL);
    g.holds_copies = false;
    run(&g, 3000);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

#define VOTE_BYTES 8192u /* the file beside the segments */

/* Report whether the leader takes an entry of this length now. */
static bool offer(struct member *l, uint32_t len)
{
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, len);
    uint64_t index, term;
    int rc;

    memset(e->data, 1, e->len);
    rc = hf_consensus_submit(l->c, e, &index, &term);
    if (rc < 0) {
        ck_assert_int_eq(rc, HF_E_AGAIN);
        hf_log_entry_unref(e);
    }
    return rc == 0;
}

/* R17: what is written while a copy travels does not outrun the journal's limit. */
START_TEST(test_writes_slow_down_behind_a_copy)
{
    const uint32_t len = (16u << 10) - 512; /* with its headers it fills five blocks */
    struct group g;
    struct hf_consensus_status st;
    struct member *l;
    uint64_t taken = 0, refused = 0, began, limit = (32u << 10) + (1u << 20);
    bool is_slowed = false;

    members_open(&g, 900);
    l = leader(&g, 5000);
    run(&g, 500);
    hf_consensus_pin(l->c, l->state.index);
    began = hf_sim_world_now_ms(g.w);
    while (hf_sim_world_now_ms(g.w) < began + 2000) {
        if (offer(l, len))
            taken += len;
        else
            refused++;
        is_slowed |= hf_consensus_is_throttled(l->c) && !hf_consensus_is_journal_full(l->c);
        run(&g, 5);
    }
    ck_assert(is_slowed); /* before it is full */
    ck_assert_uint_gt(refused, 10);
    ck_assert_uint_gt(taken, limit / 2); /* it was allowed to grow ... */
    ck_assert_uint_lt(taken, 3 * limit); /* ... unhindered it would have been six times the limit */
    hf_consensus_status(l->c, &st);
    ck_assert_uint_le(st.journal_bytes, st.journal_bytes_max + limit);
    if (_i == 1) { /* who comes back with the journal of then knows that it is longer than usual */
        stop(&g, l->number, true);
        start(&g, l->number, NULL);
        hf_consensus_status(l->c, &st);
        ck_assert_uint_le(st.journal_bytes, st.journal_bytes_max);
    } else {
        hf_consensus_pin(l->c, 0);
    }
    run(&g, 2000);
    write_some(&g, 100);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A follower counts as committed only what it has stored. Entries that come faster than that do not outgrow the limit.
 */
START_TEST(test_burst_stays_within_a_followers_limit)
{
    struct group g;
    struct hf_consensus_status st;
    struct member *l, *slow;
    uint64_t before;

    members_open(&g, (uint64_t)_i + 960);
    l = leader(&g, 5000);
    slow = &g.m[(l->number + 1) % LISTED];
    write_some(&g, 50);
    before = l->state.index;
    hf_sim_node_hang(slow->fake, "hf-journal", hf_sim_world_now_ms(g.w) + 600);
    for (unsigned ms = 0; ms < 3000; ms++) {
        if (ms < 600 && ms % 2 == 0)
            offer(l, 4u << 10);
        run(&g, 1);
        hf_consensus_status(slow->c, &st);
        ck_assert_uint_le(st.journal_bytes, st.journal_bytes_max);
    }
    ck_assert_uint_gt((l->state.index - before) * (4u << 10), st.journal_bytes_max); /* the others went on */
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The log may not outgrow its limit while the states of all members are slow; afterwards it goes on. A segment holds
 * several of these entries, one of them, or none. */
START_TEST(test_full_journals_take_nothing)
{
    static const uint32_t lens[] = {4u << 10, 7u << 10, 11u << 10, 19u << 10, 27u << 10};
    struct group g;
    struct hf_consensus_status st;
    struct member *l;
    uint64_t refused = 0, before;

    members_open(&g, 950);
    l = leader(&g, 5000);
    write_some(&g, 50);
    g.holds_commits = _i % 2 == 0;
    for (unsigned k = 0; k < LISTED && !g.holds_commits; k++) /* no marker is written, so nothing is cut */
        hf_sim_node_hang(g.m[k].fake, "hf-meta", hf_sim_world_now_ms(g.w) + 2500);
    for (unsigned ms = 0; ms < 2000; ms++) {
        if (ms % 5 == 0)
            refused += !offer(l, lens[_i / 2]);
        run(&g, 1);
        for (unsigned k = 0; k < LISTED; k++) {
            hf_consensus_status(g.m[k].c, &st);
            ck_assert_uint_le(st.journal_bytes + VOTE_BYTES, st.journal_bytes_max);
        }
    }
    ck_assert_uint_gt(refused, 200);
    before = l->state.index;
    g.holds_commits = false;
    run(&g, 1000); /* the disks that hung have ended, too */
    write_some(&g, 200);
    ck_assert_uint_gt(leader(&g, 100)->state.index, before + 100);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* An entry that is larger than the limit waits for a marker, also where the log is too short to be worth one. */
START_TEST(test_an_entry_above_the_limit_passes)
{
    struct group g;
    struct member *l;
    unsigned ms = 0;

    group_new(&g, LISTED, 955);
    use_small_journals(&g);
    g.config.journal_retain_bytes = 64u << 10;
    g.holds_commits = false;
    group_start(&g);
    l = leader(&g, 5000);
    for (unsigned i = 0; i < 6; i++) {
        ck_assert(offer(l, 4u << 10));
        run(&g, 200);
    }
    for (; ms < 2000 && !offer(l, 400u << 10); ms++)
        run(&g, 1);
    ck_assert_uint_lt(ms, 2000);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Report whether a follower takes a message with one entry of this length. */
static bool takes(struct member *f, uint32_t len)
{
    struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, len);
    struct raft_append_entries m = {.prev_log_index = f->state.index, .leader_commit = f->state.index, .n_entries = 1};
    bool is_taken = hf_consensus_takes_message(f->c, &m, &e);

    hf_log_entry_unref(e);
    return is_taken;
}

/* The leader repeats a refused message together with the smaller ones after it, so the last one always fits. */
START_TEST(test_a_refused_message_makes_room_although_a_small_one_follows)
{
    struct group g;
    struct member *l, *f;

    group_new(&g, LISTED, 955);
    use_small_journals(&g);
    g.config.journal_retain_bytes = 64u << 10;
    g.holds_commits = false;
    group_start(&g);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % LISTED];
    for (unsigned i = 0; i < 6; i++) {
        ck_assert(offer(l, 4u << 10));
        run(&g, 200);
    }
    run(&g, 1000);
    ck_assert(!takes(f, 400u << 10));
    ck_assert(takes(f, 16));
    run(&g, 1000);
    ck_assert(takes(f, 400u << 10));
    group_close(&g);
}
END_TEST

/* ---- members ------------------------------------------------------------------------------------------ */

START_TEST(test_nodes_join_and_become_voters)
{
    struct group g;

    members_open(&g, (uint64_t)_i + 90);
    write_some(&g, _i % 2 ? 1500 : 30); /* by a copy of the state, or by the log alone */
    start(&g, 3, "n2:1");
    ck_assert_msg(wait_role(&g, 4, "voter", 15000), "%s", g.m[3].why);
    start(&g, 4, "n9:1,n1:1"); /* the first address answers nothing */
    ck_assert(wait_role(&g, 5, "voter", 40000));
    write_some(&g, 100);
    check_equal(&g);
    stop(&g, 3, true); /* it comes back as what it is, by itself */
    start(&g, 3, "n2:1");
    write_some(&g, 20);
    check_equal(&g);
    ck_assert(has_role(&g, 4, "voter"));
    group_close(&g);
}
END_TEST

/* It answers that it finds no leader: for ever, if it is removed and nobody is left who could tell it. */
START_TEST(test_joins_by_another_when_the_first_finds_no_leader)
{
    struct group g;

    members_open(&g, 77);
    write_some(&g, 30);
    for (unsigned i = 0; i < 2; i++) {
        hf_sim_world_block(g.w, i, 2, true);
        hf_sim_world_block(g.w, 2, i, true);
    }
    run(&g, 5000);
    start(&g, 3, "n3:1,n1:1");
    ck_assert_msg(wait_role(&g, 4, "voter", 40000), "%s", g.m[3].why);
    group_close(&g);
}
END_TEST

START_TEST(test_crashes_while_joining)
{
    struct group g;

    members_open(&g, (uint64_t)_i + 300);
    write_some(&g, _i % 2 ? 1200 : 30);
    for (unsigned k = 0; k < 8; k++) {
        start(&g, 3, "n3:1,n1:1");
        run(&g, 200 + hf_prng_next(hf_sim_world_prng(g.w)) % 900);
        stop(&g, 3, true);
        if (k % 3 == 2) {
            unsigned l = leader(&g, 5000)->number;

            stop(&g, l, true);
            run(&g, 300);
            start(&g, l, NULL);
        }
    }
    start(&g, 3, "n3:1,n1:1");
    ck_assert(wait_role(&g, 4, "voter", 30000) || wait_role(&g, 5, "voter", 1000));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_changes_from_any_member)
{
    struct group g;
    struct asked a;
    unsigned l, f;

    members_open(&g, (uint64_t)_i + 500);
    l = leader(&g, 5000)->number;
    f = (l + 1) % LISTED;
    write_some(&g, 10);
    char id[24];
    snprintf(id, sizeof id, "%u", (l + 2) % LISTED + 1);
    ck_assert_int_eq(ask(&g, f, HF_MEMBER_DEMOTE, id, "", &a), 0);
    ck_assert(has_role(&g, (l + 2) % LISTED + 1, "standby"));
    ck_assert_int_eq(ask(&g, l, HF_MEMBER_PROMOTE, id, "", &a), 0);
    ck_assert(has_role(&g, (l + 2) % LISTED + 1, "voter"));
    ck_assert_int_ne(ask(&g, f, HF_MEMBER_REMOVE, "77", "", &a), 0);
    ck_assert_msg(strstr(a.text, "no member called 77") != NULL, "%s", a.text);
    ck_assert_int_eq(ask(&g, f, HF_MEMBER_REMOVE, id, "", &a), 0);
    ck_assert_msg(strncmp(a.text, "OK ", 3) == 0, "it says what was done, not \"%s\"", a.text);
    run(&g, 3000);
    ck_assert(g.m[(l + 2) % LISTED].is_removed);
    stop(&g, (l + 2) % LISTED, false);
    ck_assert_int_eq(open_member(&g, (l + 2) % LISTED, NULL, NULL), HF_E_FOREIGN);
    ck_assert_msg(strstr(g.m[(l + 2) % LISTED].why, "was removed") != NULL, "%s", g.m[(l + 2) % LISTED].why);
    write_some(&g, 10);
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_removed_leader_hands_over)
{
    struct group g;
    struct asked a;
    unsigned l;
    char id[24];

    members_open(&g, (uint64_t)_i + 520);
    l = leader(&g, 5000)->number;
    write_some(&g, 20);
    snprintf(id, sizeof id, "%u", l + 1);
    ck_assert_msg(ask(&g, _i % 2 ? l : (l + 1) % LISTED, HF_MEMBER_REMOVE, id, "", &a) == 0, "%s", a.text);
    run(&g, 3000);
    ck_assert(g.m[l].is_removed);
    ck_assert_uint_ne(leader(&g, 5000)->number, l);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Asked by itself, follower or leader, a member hears that it was replaced although it is none any more by then. */
START_TEST(test_member_that_replaces_itself_is_answered)
{
    struct group g;
    struct asked a;
    unsigned l, old;
    char id[24];

    members_open(&g, (uint64_t)_i + 540);
    l = leader(&g, 5000)->number;
    old = _i % 2 ? l : (l + 1) % LISTED;
    g.places[3].is_learner = true;
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "standby", 20000));
    write_some(&g, 20);
    run(&g, 2000);
    snprintf(id, sizeof id, "%u", old + 1);
    ck_assert_msg(ask(&g, old, HF_MEMBER_REPLACE, id, "4", &a) == 0, "%s", a.text);
    ck_assert_msg(strstr(a.text, "was removed") != NULL, "%s", a.text);
    ck_assert(wait_role(&g, 4, "voter", 20000));
    ck_assert(!has_role(&g, old + 1, "voter"));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Whoever was away, or joins and replays the log, meets a leader that the old part of the log does not know. */
START_TEST(test_leader_that_the_log_does_not_tell_of_yet)
{
    struct group g;
    struct asked a;
    unsigned away;
    bool removes = _i % 4 >= 2;

    members_open(&g, (uint64_t)_i + 1200);
    away = (leader(&g, 5000)->number + 1) % LISTED;
    write_some(&g, 20);
    stop(&g, away, _i % 2);
    start(&g, 3, "n1:1,n2:1,n3:1");
    ck_assert(wait_role(&g, 4, "voter", 30000));
    run(&g, 500);
    ck_assert_msg(ask(&g, 3, HF_MEMBER_TRANSFER, "4", "", &a) == 0, "%s", a.text);
    ck_assert_uint_eq(leader(&g, 5000)->number, 3);
    if (removes) { /* and one of those that it knows is gone */
        char id[24];
        unsigned other = 0;

        while (other == away)
            other++;
        start(&g, 4, "n4:1");
        ck_assert(wait_role(&g, 5, "voter", 30000));
        run(&g, 500);
        snprintf(id, sizeof id, "%u", other + 1);
        ck_assert_msg(ask(&g, 3, HF_MEMBER_REMOVE, id, "", &a) == 0, "%s", a.text);
    }
    write_some(&g, _i % 3 == 2 ? 1200 : 30);
    start(&g, away, NULL);
    run(&g, 3000);
    start(&g, 5, "n4:1");
    ck_assert(wait_role(&g, removes ? 6 : 5, "voter", 30000));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Wiped again before it had caught up: it joins once more under its name, and its earlier self goes. */
START_TEST(test_wiped_twice)
{
    struct group g;
    unsigned l, dead;
    char id[24];

    members_open(&g, (uint64_t)_i + 1400);
    l = leader(&g, 5000)->number;
    dead = (l + 1) % LISTED;
    write_some(&g, 1200);
    stop(&g, dead, true);
    snprintf(id, sizeof id, "%u", dead + 1);
    g.holds_copies = true;
    ck_assert_int_eq(open_member(&g, 3, l == 0 ? "n1:1" : l == 1 ? "n2:1" : "n3:1", id), 0);
    ck_assert(wait_role(&g, 4, "standby", 10000));
    run(&g, 500);
    stop(&g, 3, true);
    hf_sim_disk_free(g.m[3].disk);
    g.m[3].disk = NULL;
    ck_assert_int_eq(open_member(&g, 3, l == 0 ? "n1:1" : l == 1 ? "n2:1" : "n3:1", id), 0);
    ck_assert(wait_role(&g, 5, "standby", 20000));
    g.holds_copies = false;
    ck_assert(wait_role(&g, 5, "voter", 20000));
    run(&g, 8000);
    ck_assert(!has_role(&g, 4, "standby"));
    ck_assert(!has_role(&g, dead + 1, "voter"));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* An upgrade is finalized only when all members are heard: one that is gone for good must be removable before. */
START_TEST(test_dead_member_is_removed_before_the_level_rises)
{
    struct group g;
    struct asked a;
    unsigned l, dead;
    char id[24];

    members_open(&g, (uint64_t)_i + 1300);
    l = leader(&g, 5000)->number;
    dead = (l + 1) % LISTED;
    run(&g, 1500);
    ck_assert_uint_eq(hf_consensus_members_level(g.m[l].c), HF_LEVEL_MAX);
    stop(&g, dead, true);
    run(&g, 6000);
    ck_assert_uint_eq(hf_consensus_members_level(g.m[l].c), 0); /* it may come back as an older release */
    snprintf(id, sizeof id, "%u", dead + 1);
    ck_assert_msg(ask(&g, l, HF_MEMBER_REMOVE, id, "", &a) == 0, "%s", a.text);
    ck_assert_uint_eq(hf_consensus_members_level(g.m[l].c), HF_LEVEL_MAX);
    group_close(&g);
}
END_TEST

/* A member that is down when it is removed hears of it when it comes back, and ids are never used again. */
START_TEST(test_removed_while_down)
{
    struct group g;
    struct asked a;
    unsigned l, down;
    char id[24];

    members_open(&g, (uint64_t)_i + 540);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 15000));
    down = 3;
    l = leader(&g, 5000)->number;
    if (l == down) {
        ck_assert_int_eq(ask(&g, 0, HF_MEMBER_TRANSFER, "1", "", &a), 0);
        l = leader(&g, 5000)->number;
    }
    run(&g, 500); /* the promotion is committed */
    stop(&g, down, true);
    snprintf(id, sizeof id, "%u", down + 1);
    ck_assert_msg(ask(&g, 0, HF_MEMBER_REMOVE, id, "", &a) == 0, "%s", a.text);
    start(&g, down, "n1:1");
    run(&g, 5000);
    ck_assert(g.m[down].is_removed);
    stop(&g, down, false);
    hf_sim_disk_free(g.m[down].disk);
    g.m[down].disk = NULL;
    start(&g, down, "n1:1"); /* a new directory: a new member */
    ck_assert(wait_role(&g, 5, "voter", 15000));
    ck_assert(!has_role(&g, 4, "voter"));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_unsafe_changes_are_refused)
{
    struct group g;
    struct asked a;
    unsigned l, down;
    char id[24];

    members_open(&g, 560);
    l = leader(&g, 5000)->number;
    down = (l + 1) % LISTED;
    stop(&g, down, true);
    run(&g, 6000);
    snprintf(id, sizeof id, "%u", (l + 2) % LISTED + 1);
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_REMOVE, id, "", &a), 0); /* the dead one would be half of the voters */
    ck_assert_msg(strstr(a.text, "no quorum would remain") != NULL, "%s", a.text);
    snprintf(id, sizeof id, "%u", down + 1);
    ck_assert_int_eq(ask(&g, l, HF_MEMBER_REMOVE, id, "", &a), 0); /* it itself may go */
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_ADD, "7", "n7:1", &a), 0);
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_ADD, "seven", "nowhere", &a), 0);
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_ADD, "seven", l == 0 ? "n1:1" : l == 1 ? "n2:1" : "n3:1", &a), 0);
    ck_assert_msg(strstr(a.text, "needs another") != NULL, "%s", a.text);
    ck_assert_int_eq(ask(&g, l, HF_MEMBER_ADD, "node-e", "n5:1", &a), 0);
    ck_assert_int_ne(ask(&g, l, HF_MEMBER_PROMOTE, "node-e", "", &a), 0);
    ck_assert_msg(strstr(a.text, "has not joined yet") != NULL, "%s", a.text);
    start(&g, 4, "n1:1,n2:1,n3:1"); /* takes the place that was kept for its name */
    ck_assert(wait_role(&g, 4, "voter", 30000));
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_members_are_as_many_as_a_cluster_may_have)
{
    struct group g;
    struct asked a;
    char name[24], address[24];

    members_open(&g, 561);
    for (unsigned i = LISTED; i < HF_MEMBERS_MAX; i++) {
        snprintf(name, sizeof name, "more-%u", i);
        snprintf(address, sizeof address, "more%u:1", i);
        ck_assert_msg(ask(&g, 0, HF_MEMBER_ADD, name, address, &a) == 0, "%s", a.text);
    }
    ck_assert_int_ne(ask(&g, 0, HF_MEMBER_ADD, "one-too-many", "more99:1", &a), 0);
    ck_assert_msg(strstr(a.text, "at most") != NULL, "%s", a.text);
    ck_assert_int_ne(ask(&g, 0, HF_MEMBER_ADD, "more-5", "more99:1", &a), 0);
    ck_assert_msg(strstr(a.text, "already") != NULL, "%s", a.text);
    ck_assert_int_ne(ask(&g, 0, HF_MEMBER_REPLACE, "1", "nobody", &a), 0);
    ck_assert_msg(strstr(a.text, "no other member") != NULL, "%s", a.text);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* However many come and go, there is room for the next. */
START_TEST(test_members_that_left_take_no_room)
{
    struct group g;
    struct asked a;
    char name[24];

    members_open(&g, 562);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    for (unsigned i = 0; i < 2 * HF_MEMBERS_MAX; i++) {
        if (i == 3) { /* behind what they left */
            start(&g, 4, "n1:1");
            ck_assert(wait_role(&g, 8, "voter", 20000));
        }
        snprintf(name, sizeof name, "guest-%u", i);
        ck_assert_msg(ask(&g, i % LISTED, HF_MEMBER_ADD, name, "guest:1", &a) == 0, "%s", a.text);
        ck_assert_msg(ask(&g, i % LISTED, HF_MEMBER_REMOVE, name, "", &a) == 0, "%s", a.text);
        ck_assert_uint_le(leader(&g, 5000)->c->raft.configuration.n, LISTED + 3);
        write_some(&g, 2);
    }
    ck_assert_int_eq(ask(&g, 0, HF_MEMBER_REMOVE, "node-d", "", &a), 0);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A dead voter is replaced by a node that joins in its place; the old directory stays out. */
START_TEST(test_replacing_a_dead_member)
{
    struct group g;
    unsigned l, dead;
    char id[24];

    members_open(&g, (uint64_t)_i + 580);
    l = leader(&g, 5000)->number;
    dead = (l + 1) % LISTED;
    write_some(&g, _i % 2 ? 1200 : 20);
    stop(&g, dead, true);
    snprintf(id, sizeof id, "%u", dead + 1);
    ck_assert_int_eq(open_member(&g, 3, l == 0 ? "n1:1" : l == 1 ? "n2:1" : "n3:1", id), 0);
    ck_assert(wait_role(&g, 4, "voter", 20000));
    ck_assert(!has_role(&g, dead + 1, "voter"));
    start(&g, dead, NULL);
    run(&g, 5000);
    ck_assert(g.m[dead].is_removed);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* The leader would write the new address down, but without the one that moved there is none. */
START_TEST(test_member_moves_while_there_is_no_leader)
{
    struct group g;
    unsigned l, moved;

    members_open(&g, 601);
    l = leader(&g, 5000)->number;
    moved = (l + 1) % LISTED;
    write_some(&g, 20);
    stop(&g, moved, false);
    stop(&g, (l + 2) % LISTED, true);
    run(&g, 5000);
    g.places[moved].listen = g.places[moved].peer_address = "elsewhere:7";
    start(&g, moved, NULL);
    leader(&g, 10000);
    write_some(&g, 20);
    start(&g, (l + 2) % LISTED, NULL);
    run(&g, 5000);
    check_equal(&g);
    group_close(&g);
}
END_TEST

START_TEST(test_member_moves_to_another_address)
{
    struct group g;
    struct hf_consensus_status st;
    const struct hf_consensus_member *m;
    unsigned l, moved;

    members_open(&g, 600);
    l = leader(&g, 5000)->number;
    moved = (l + 1) % LISTED;
    write_some(&g, 20);
    stop(&g, moved, false);
    g.places[moved].listen = g.places[moved].peer_address = "elsewhere:7";
    start(&g, moved, NULL);
    run(&g, 5000);
    m = status_of(leader(&g, 5000), moved + 1, &st);
    ck_assert_ptr_nonnull(m);
    ck_assert_str_eq(m->address, "elsewhere:7");
    ck_assert_str_eq(hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS), "elsewhere:9");
    ck_assert(m->is_connected);
    /* It need not be said again, but where it listens says nothing. */
    stop(&g, moved, false);
    g.places[moved].peer_address = NULL;
    start(&g, moved, NULL);
    run(&g, 5000);
    m = status_of(leader(&g, 5000), moved + 1, &st);
    ck_assert_str_eq(m->address, "elsewhere:7");
    ck_assert(m->is_connected);
    stop(&g, moved, false);
    g.places[moved].listen = "lost:8";
    start(&g, moved, NULL);
    run(&g, 5000);
    hf_consensus_status(g.m[moved].c, &st);
    ck_assert_msg(strstr(st.problem, "expect this node at elsewhere:7") != NULL, "%s", st.problem);
    stop(&g, moved, false);
    g.places[moved].peer_address = "lost:8";
    start(&g, moved, NULL);
    run(&g, 5000);
    write_some(&g, 20);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* With _i 2 it listens everywhere, and has said to nobody where that is. */
START_TEST(test_single_node_grows)
{
    struct group g;
    const char *address = _i == 2 ? "0.0.0.0:1" : "n1:1";

    group_new(&g, 1, (uint64_t)_i + 800);
    use_small_journals(&g);
    g.config.endpoints = (struct hf_endpoints){1, {{HF_PROTOCOL_REDIS, "0.0.0.0:9"}}};
    g.holds_copies = g.holds_commits = false;
    g.listed = ""; /* node 1 alone, by no list */
    g.places[0].listen = address;
    start(&g, 0, NULL);
    write_some(&g, _i % 2 ? 1200 : 20);
    start(&g, 1, address);
    if (_i == 2) {
        struct hf_consensus_status st;

        run(&g, 3000);
        hf_consensus_status(g.m[1].c, &st);
        ck_assert_msg(strstr(st.problem, "--peer-advertise") != NULL, "%s", st.problem);
        stop(&g, 1, false);
        stop(&g, 0, false);
        g.places[0].listen = g.places[0].peer_address = "n1:1";
        start(&g, 0, NULL);
        start(&g, 1, "n1:1");
    }
    ck_assert(wait_role(&g, 2, "voter", 15000));
    start(&g, 2, "n1:1");
    ck_assert(wait_role(&g, 3, "voter", 15000));
    write_some(&g, 50);
    check_equal(&g);
    group_close(&g);
}
END_TEST

Suite *operate_suite(void)
{
    Suite *s = suite_create("operate");
    TCase *t = tcase_create("members");

    tcase_set_timeout(t, 240);
    tcase_add_loop_test(t, test_removal_taken_back, 0, 3);
    tcase_add_loop_test(t, test_one_change_at_a_time, 0, 3);
    tcase_add_loop_test(t, test_no_change_before_the_own_term, 0, 3);
    tcase_add_loop_test(t, test_leader_that_came_later, 0, 6);
    tcase_add_test(t, test_reads_go_on_alone);
    tcase_add_loop_test(t, test_learner_votes_for_its_promoter, 0, 3);
    tcase_add_loop_test(t, test_lagging_member_gets_a_copy, 0, 10);
    tcase_add_test(t, test_learners_get_what_is_committed);
    tcase_add_loop_test(t, test_marker_at_the_first_index, 0, 3);
    tcase_add_loop_test(t, test_crashes_during_installs, 0, 20);
    tcase_add_loop_test(t, test_disk_fails_during_an_install, 0, 6);
    tcase_add_loop_test(t, test_lost_answer_to_an_install, 0, 6);
    tcase_add_loop_test(t, test_leader_changes_during_a_copy, 0, 5);
    tcase_add_loop_test(t, test_writes_slow_down_behind_a_copy, 0, 2);
    tcase_add_loop_test(t, test_full_journals_take_nothing, 0, 10);
    tcase_add_test(t, test_an_entry_above_the_limit_passes);
    tcase_add_test(t, test_a_refused_message_makes_room_although_a_small_one_follows);
    tcase_add_loop_test(t, test_burst_stays_within_a_followers_limit, 0, 4);
    tcase_add_loop_test(t, test_nodes_join_and_become_voters, 0, 4);
    tcase_add_test(t, test_joins_by_another_when_the_first_finds_no_leader);
    tcase_add_loop_test(t, test_crashes_while_joining, 0, 20);
    tcase_add_loop_test(t, test_changes_from_any_member, 0, 5);
    tcase_add_loop_test(t, test_removed_leader_hands_over, 0, 4);
    tcase_add_loop_test(t, test_member_that_replaces_itself_is_answered, 0, 6);
    tcase_add_loop_test(t, test_wiped_twice, 0, 3);
    tcase_add_loop_test(t, test_dead_member_is_removed_before_the_level_rises, 0, 3);
    tcase_add_loop_test(t, test_removed_while_down, 0, 4);
    tcase_add_loop_test(t, test_leader_that_the_log_does_not_tell_of_yet, 0, 12);
    tcase_add_test(t, test_unsafe_changes_are_refused);
    tcase_add_test(t, test_members_are_as_many_as_a_cluster_may_have);
    tcase_add_test(t, test_members_that_left_take_no_room);
    tcase_add_loop_test(t, test_replacing_a_dead_member, 0, 4);
    tcase_add_test(t, test_member_moves_to_another_address);
    tcase_add_test(t, test_member_moves_while_there_is_no_leader);
    tcase_add_loop_test(t, test_single_node_grows, 0, 3);
    suite_add_tcase(s, t);
    return s;
}
