/* test_review.c: regression schedules for membership changes. Each once lost an entry, stopped a healthy node, or left
 * a node behind permanently. They run in the simulated world; the state machine is a running hash that is committed to
 * a small file. */
#include "group.h"
#include "suites.h"

/* n voters. Their logs are kept, or cut soon and without copies for who lags; a state is that of the last clean stop.
 */
static void open_group(struct group *g, uint64_t seed, unsigned n, bool has_small_journals)
{
    group_new(g, n, seed);
    g->saves_at_stop = true;
    if (has_small_journals)
        use_small_journals(g);
    group_start(g);
}

static void start_learner(struct group *g, unsigned i, const char *join)
{
    g->places[i].is_learner = true;
    start(g, i, join);
}

/* Until it is done. */
static void change(struct group *g, int op, const char *node, const char *other)
{
    struct asked a = {.rc = -1};

    for (unsigned tries = 0; tries < 20 && a.rc != 0; tries++) {
        ask(g, leader(g, 10000)->number, op, node, other, &a);
        run(g, 300);
    }
    ck_assert_msg(a.rc == 0, "%s", a.text);
}

/* The sole voter loses an entry that a learner has stored, and writes another in its place: not of the same term. */
START_TEST(test_sole_voter_comes_back_in_a_new_term)
{
    struct group g;
    struct hf_sim_rules *rules, usual;
    uint64_t term;

    open_group(&g, (uint64_t)_i + 1, 1, false);
    rules = hf_sim_world_rules(g.w);
    usual = *rules;
    leader(&g, 5000);
    start_learner(&g, 1, "n1:1");
    ck_assert(wait_role(&g, 2, "standby", 10000));
    for (unsigned i = 0; i < 5; i++)
        ck_assert(submit(&g.m[0], 1, 100));
    run(&g, 2000);
    term = hf_consensus_term(g.m[0].c);
    for (unsigned k = 0; k < 10; k++) {
        leader(&g, 5000);
        rules->job_min_us = rules->job_max_us = 300000; /* all disks are slow, and the power of one goes */
        ck_assert(submit(&g.m[0], (uint8_t)(2 + k), 100));
        run(&g, 100);
        stop(&g, 0, true);
        *rules = usual;
        start(&g, 0, NULL);
        ck_assert(submit(leader(&g, 5000), (uint8_t)(102 + k), 100));
        run(&g, 1000);
    }
    check_equal(&g);
    ck_assert_uint_gt(hf_consensus_term(g.m[0].c), term);
    group_close(&g);
}
END_TEST

/* A follower that delivers late holds two changes; the second is taken back: it goes back to the first. */
START_TEST(test_second_change_is_taken_back)
{
    struct group g;
    struct member *l, *f, *next;
    struct asked a;
    unsigned k = 0;

    open_group(&g, (uint64_t)_i + 20, 5, false);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % 5];
    ck_assert(submit(l, 1, 100));
    run(&g, 1000);
    f->is_paused = true;
    ck_assert(submit(l, 2, 100));
    run(&g, 500);
    change(&g, HF_MEMBER_ADD, "first", "n6:1");
    ck_assert_ptr_eq(leader(&g, 10), l);
    cut_off(&g, l->number, f->number);
    begin_change(l, HF_MEMBER_ADD, "second", "n7:1", &a);
    for (k = 0; k < 300 && strcmp(role_of(f, 7), "spare") != 0; k++)
        run(&g, 1);
    ck_assert_str_eq(role_of(f, 7), "spare");
    ck_assert_str_eq(role_of(f, 6), "spare");
    stop(&g, l->number, true);
    cut_off(&g, f->number, GROUP_MAX); /* its log is the newest: it would lead */
    next = leader(&g, 5000);
    ck_assert_ptr_ne(next, f);
    hf_sim_world_heal(g.w);
    run(&g, 4000);
    ck_assert(submit(next, 3, 100));
    run(&g, 2000);
    ck_assert_str_eq(role_of(next, 7), "none");
    ck_assert_str_eq(role_of(f, 7), "none");
    ck_assert_str_eq(role_of(f, 6), "spare"); /* committed before */
    f->is_paused = false;
    hf_consensus_resume(f->c);
    run(&g, 1000);
    ck_assert_str_eq(role_of(f, 6), "spare");
    hf_sim_world_heal(g.w);
    start(&g, l->number, NULL);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A member that was away knows the place only, not yet who took it: it must not send that one away for ever. */
START_TEST(test_place_was_taken_meanwhile)
{
    struct group g;
    unsigned away;

    open_group(&g, (uint64_t)_i + 40, 3, false);
    away = (leader(&g, 5000)->number + 1) % 3;
    run(&g, 1000);
    change(&g, HF_MEMBER_ADD, "node-d", "n4:1");
    run(&g, 1000);
    for (unsigned i = 0; i < 3; i++) {
        if (i == away)
            continue;
        hf_sim_world_block(g.w, away, i, true);
        hf_sim_world_block(g.w, i, away, true);
    }
    start(&g, 3, away == 0 ? "n2:1" : "n1:1");
    run(&g, 5000);
    ck_assert_msg(!g.m[3].is_removed, "%s", g.m[3].why);
    hf_sim_world_heal(g.w);
    ck_assert(wait_role(&g, 4, "voter", 20000));
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Who took the place leads now, and is the only one that can tell a member that was away. */
START_TEST(test_taker_of_a_place_leads)
{
    struct group g;
    unsigned away;

    open_group(&g, (uint64_t)_i + 140, 3, false);
    away = (leader(&g, 5000)->number + 1) % 3;
    run(&g, 1000);
    change(&g, HF_MEMBER_ADD, "node-d", "n4:1");
    run(&g, 1000);
    stop(&g, away, _i % 2);
    start(&g, 3, away == 0 ? "n2:1" : "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    change(&g, HF_MEMBER_TRANSFER, "4", "");
    run(&g, 1000);
    ck_assert_uint_eq(leader(&g, 5000)->number, 3);
    start(&g, away, NULL);
    check_equal(&g);
    ck_assert_uint_eq(leader(&g, 5000)->number, 3);
    group_close(&g);
}
END_TEST

/* A leader that was cut off while it removed another hears that other one, which leads now. */
START_TEST(test_removed_in_vain_leads)
{
    struct group g;
    struct member *l, *removed;
    struct asked a;
    char id[8];

    open_group(&g, (uint64_t)_i + 60, 3, false);
    l = leader(&g, 5000);
    removed = &g.m[(l->number + 1) % 3];
    ck_assert(submit(l, 1, 100));
    run(&g, 1000);
    cut_off(&g, l->number, GROUP_MAX);
    snprintf(id, sizeof id, "%u", removed->number + 1);
    begin_change(l, HF_MEMBER_REMOVE, id, "", &a);
    run(&g, 100);
    ck_assert_str_eq(role_of(l, removed->number + 1), "none");
    run(&g, 4000);
    ck_assert_ptr_ne(leader(&g, 5000), l);
    if (leader(&g, 10) != removed)
        change(&g, HF_MEMBER_TRANSFER, id, "");
    run(&g, 1000);
    ck_assert_ptr_eq(leader(&g, 10), removed);
    ck_assert(submit(removed, 2, 100));
    hf_sim_world_heal(g.w);
    run(&g, 5000);
    ck_assert(a.is_done);
    ck_assert_ptr_eq(leader(&g, 10), removed);
    ck_assert_uint_eq(hf_consensus_leader(l->c), removed->number + 1);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* All members that a node knew were replaced while it was away; and a node joins that reads of long gone members at the
 * beginning of the log. */
START_TEST(test_only_strangers_are_left)
{
    struct group g;
    struct member *l;

    open_group(&g, (uint64_t)_i + 80, 3, false);
    leader(&g, 5000);
    run(&g, 1000);
    stop(&g, 2, _i % 2);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    start(&g, 4, "n1:1");
    ck_assert(wait_role(&g, 5, "voter", 20000));
    change(&g, HF_MEMBER_REMOVE, "1", "");
    change(&g, HF_MEMBER_REMOVE, "2", "");
    stop(&g, 0, false);
    stop(&g, 1, false);
    l = leader(&g, 10000);
    ck_assert(submit(l, 1, 100));
    run(&g, 1000);
    start(&g, 5, "n4:1");
    ck_assert_msg(wait_role(&g, 6, "voter", 20000), "a node that joins stays behind");
    start(&g, 2, NULL);
    run(&g, 5000);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* All members that a node knew are gone, and others live at their addresses: it hears there that it was removed. */
START_TEST(test_strangers_at_known_addresses)
{
    struct group g;

    open_group(&g, (uint64_t)_i + 180, 3, false);
    leader(&g, 5000);
    run(&g, 1000);
    stop(&g, 2, _i % 2);
    start(&g, 3, "n1:1");
    ck_assert(wait_role(&g, 4, "voter", 20000));
    change(&g, HF_MEMBER_REMOVE, "3", "");
    for (unsigned i = 0; i < 2; i++) {
        char id[2] = {(char)('1' + i), 0};

        wipe(&g, i);
        start(&g, i, "n4:1");
        ck_assert(wait_role(&g, 5 + i, "voter", 20000));
        change(&g, HF_MEMBER_REMOVE, id, "");
    }
    change(&g, HF_MEMBER_REMOVE, "4", "");
    run(&g, 1000);
    start(&g, 2, NULL);
    run(&g, 5000);
    ck_assert(g.m[2].is_removed);
    group_close(&g);
}
END_TEST

/* All states are durable as far as they go, again and again, while n entries are written. */
static void write_and_commit(struct group *g, struct member *l, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        submit(l, (uint8_t)i, 100);
        run(g, 5);
        for (unsigned k = 0; k < GROUP_MAX && i % 20 == 19; k++)
            if (g->m[k].c)
                member_tell_durable(&g->m[k]);
    }
}

/* R17: a copy on its way is not too old because of a new marker, as long as the log behind it is there. And nobody
 * calls it off while the core still wants it. */
START_TEST(test_markers_do_not_outdate_a_copy)
{
    struct group g;
    struct hf_consensus_status st;
    struct member *l, *away;
    uint64_t index, marker;

    open_group(&g, (uint64_t)_i + 100, 3, true);
    l = leader(&g, 5000);
    away = &g.m[(l->number + 1) % 3];
    write_and_commit(&g, l, 50);
    stop(&g, away->number, false);
    write_and_commit(&g, l, 1000);
    start(&g, away->number, NULL);
    for (unsigned t = 0; t < 500 && place_of(l)->behind == 0; t++)
        run(&g, 10);
    ck_assert_uint_eq(place_of(l)->behind, away->number + 1);
    index = l->state.index; /* of the copy that is begun now */
    ck_assert_uint_le(place_of(l)->at_least, index);
    hf_consensus_pin(l->c, index);
    hf_consensus_status(l->c, &st);
    marker = st.snapshot_index;
    for (unsigned k = 0; k < 10; k++) {
        write_and_commit(&g, l, 100);
        run(&g, 5000); /* the core asks again after a while */
        ck_assert_uint_eq(place_of(l)->behind, away->number + 1);
        ck_assert_uint_le(place_of(l)->at_least, index);
    }
    hf_consensus_status(l->c, &st);
    ck_assert_uint_gt(st.snapshot_index, index);
    ck_assert_uint_gt(st.snapshot_index, marker);
    for (unsigned i = 0; i < 3; i++) /* nobody carries copies here */
        stop(&g, i, true);
    group_close(&g);
}
END_TEST

/* The journal can be cut only behind a marker, and when it is full no entry comes that would move the state. So what
 * the state says of itself at the start counts, and a marker that could not be written is written later. */
START_TEST(test_marker_comes_without_new_entries)
{
    struct group g;
    struct hf_consensus_status st;
    struct member *l, *f;

    open_group(&g, (uint64_t)_i + 160, 3, true);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % 3];
    for (unsigned i = 0; i < 400; i++) {
        submit(l, (uint8_t)i, 100);
        run(&g, 2);
    }
    run(&g, 500);
    hf_consensus_status(f->c, &st);
    ck_assert_uint_eq(st.snapshot_index, 0);
    if (_i % 2) {
        stop(&g, f->number, false);
        start(&g, f->number, NULL);
    } else {
        hf_sim_disk_fail_at(hf_sim_node_fs(f->fake), HF_SIM_SYNC, "CURRENT", 1, HF_E_IO, false, 1);
    }
    member_tell_durable(f);
    run(&g, 3000);
    hf_consensus_status(f->c, &st);
    ck_assert_uint_eq(st.snapshot_index, f->state.index);
    ck_assert_uint_gt(st.first_index, 1);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* Each small entry is a batch of its own, and the journal's files are full of what frames them: by its entries there is
 * not enough for a marker, but without one it takes no more. */
START_TEST(test_marker_comes_when_files_are_full)
{
    struct group g;
    struct member *l;
    unsigned n = 0;

    open_group(&g, 170, 3, true);
    l = leader(&g, 5000);
    for (; n < 5000 && submit(l, (uint8_t)n, 1); n++)
        run(&g, 3);
    ck_assert_uint_lt(n, 5000);
    run(&g, 500);
    for (unsigned i = 0; i < 3; i++)
        member_tell_durable(&g.m[i]);
    run(&g, 3000);
    ck_assert(submit(l, 1, 100));
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A node that joined just now has nothing yet, and there is little to lack. As a voter it would be needed, and not know
 * that it is a member: its vote would be refused for ever by its own core. */
START_TEST(test_no_vote_for_who_does_not_know_that_it_is_a_member)
{
    struct group g;
    struct asked a;

    open_group(&g, (uint64_t)_i + 210, 1, false);
    leader(&g, 5000);
    run(&g, 500);
    start_learner(&g, 1, "n1:1");
    while (strcmp(role_of(&g.m[0], 2), "standby") != 0)
        run(&g, 1);
    hf_sim_node_hang(g.m[1].fake, "hf-journal", hf_sim_world_now_ms(g.w) + 1000);
    run(&g, 200);
    begin_change(&g.m[0], HF_MEMBER_PROMOTE, "2", "", &a);
    run(&g, 200);
    stop(&g, 0, true);
    stop(&g, 1, true);
    start(&g, 0, NULL);
    start(&g, 1, "n1:1");
    ck_assert(submit(leader(&g, 10000), 1, 100));
    ck_assert(wait_role(&g, 2, "standby", 10000));
    change(&g, HF_MEMBER_PROMOTE, "2", "");
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* One of two voters loses its vote by an entry that only it has stored when the leader loses power. The leader needs
 * its vote still, and does not get it from who has a longer log; and that one, no voter by its own log, does not
 * campaign. */
START_TEST(test_demoted_by_a_lost_entry)
{
    struct group g;
    struct member *l, *f;
    struct asked a;
    char id[8];

    open_group(&g, (uint64_t)_i + 230, 2, false);
    l = leader(&g, 5000);
    f = &g.m[1 - l->number];
    run(&g, 1500);
    hf_sim_node_hang(l->fake, "hf-journal", hf_sim_world_now_ms(g.w) + 1000);
    snprintf(id, sizeof id, "%u", f->number + 1);
    begin_change(l, _i % 2 ? HF_MEMBER_DEMOTE : HF_MEMBER_REMOVE, id, "", &a);
    run(&g, 200);
    stop(&g, l->number, true);
    start(&g, l->number, NULL);
    ck_assert(submit(leader(&g, 10000), 1, 100));
    run(&g, 5000);
    if (!f->is_removed)
        ck_assert_uint_eq(l->state.index, f->state.index);
    group_close(&g);
}
END_TEST

/* One of three voters loses its vote by an entry that reaches it and not the third. The leader is gone then; what is
 * left are two of three, and they need each other. */
START_TEST(test_leader_goes_while_it_demotes)
{
    struct group g;
    struct member *l, *f, *third;
    struct asked a;
    char id[8];

    open_group(&g, (uint64_t)_i + 250, 3, false);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % 3];
    third = &g.m[(l->number + 2) % 3];
    run(&g, 1500);
    hf_sim_world_block(g.w, l->number, third->number, true);
    snprintf(id, sizeof id, "%u", f->number + 1);
    begin_change(l, _i % 2 ? HF_MEMBER_DEMOTE : HF_MEMBER_REMOVE, id, "", &a);
    run(&g, 100);
    stop(&g, l->number, true);
    stop(&g, third->number, true); /* and what was on its way to it is lost */
    hf_sim_world_heal(g.w);
    start(&g, third->number, NULL);
    ck_assert(submit(leader(&g, 10000), 1, 100));
    run(&g, 1000);
    ck_assert_uint_eq(f->state.index, third->state.index);
    start(&g, l->number, NULL);
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A change that lets a node in is stored by two of five and taken back; the others let in another one, under the same
 * id, since nobody was told the first. It leads when the two hear of the cluster again. */
START_TEST(test_id_of_a_change_that_was_taken_back)
{
    struct group g;
    struct member *l, *f;
    char by[8];

    open_group(&g, (uint64_t)_i + 190, 5, false);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % 5];
    run(&g, 1500);
    cut_off(&g, l->number, f->number);
    cut_off(&g, f->number, l->number);
    hf_sim_world_block(g.w, l->number, 5, false);
    hf_sim_world_block(g.w, 5, l->number, false);
    snprintf(by, sizeof by, "n%u:1", l->number + 1);
    start(&g, 5, by);
    for (unsigned t = 0; t < 500 && strcmp(role_of(f, 6), "standby") != 0; t++)
        run(&g, 1);
    ck_assert_str_eq(role_of(f, 6), "standby");
    wipe(&g, 5);
    stop(&g, l->number, true);
    snprintf(by, sizeof by, "n%u:1", (f->number + 1) % 5 + 1);
    run(&g, 3000);
    start(&g, 6, by);
    ck_assert(wait_role(&g, 6, "voter", 20000));
    change(&g, HF_MEMBER_TRANSFER, "6", "");
    ck_assert_uint_eq(leader(&g, 5000)->number, 6);
    hf_sim_world_heal(g.w);
    start(&g, l->number, NULL);
    run(&g, 5000);
    check_equal(&g);
    ck_assert_uint_eq(leader(&g, 5000)->number, 6);
    group_close(&g);
}
END_TEST

/* The leader answers a request of the process that this member was before: that is no answer to what it asks now. A
 * node that joined by way of it would be told the id of another. */
START_TEST(test_answer_to_an_earlier_process)
{
    struct group g;
    struct member *l, *f;
    struct asked a;
    char id[8];

    open_group(&g, 171, 3, false);
    l = leader(&g, 5000);
    f = &g.m[(l->number + 1) % 3];
    run(&g, 1000);
    snprintf(id, sizeof id, "%u", f->number + 1);
    hf_sim_world_block(g.w, f->number, l->number, true);
    begin_change(f, HF_MEMBER_DEMOTE, id, "", &a);
    run(&g, 50);
    for (uint64_t request = 1; request < 100; request++) {
        struct hf_buf answer = {0};

        hf_buf_put_u64(&answer, request);
        hf_buf_put_u8(&answer, 0);
        hf_buf_put_slice(&answer, hf_slice_str("OK of another request"));
        hf_buf_put_u64(&answer, 7);
        hf_members_on_operated(f->c, l->number + 1, hf_buf_slice(&answer));
        hf_buf_free(&answer);
    }
    ck_assert(!a.is_done);
    hf_sim_world_heal(g.w);
    run(&g, 10000);
    ck_assert(a.is_done);
    ck_assert_ptr_null(strstr(a.text, "another"));
    check_equal(&g);
    group_close(&g);
}
END_TEST

/* A learner that was promoted has not heard of it, and is the only one whose vote is missing. */
START_TEST(test_voter_that_does_not_know_it)
{
    struct group g;
    struct asked a;

    open_group(&g, (uint64_t)_i + 120, 1, false);
    leader(&g, 5000);
    start_learner(&g, 1, "n1:1");
    ck_assert(wait_role(&g, 2, "standby", 10000));
    run(&g, 2000);
    hf_sim_world_block(g.w, 0, 1, true);
    begin_change(&g.m[0], HF_MEMBER_PROMOTE, "2", "", &a);
    run(&g, 100);
    ck_assert_str_eq(role_of(&g.m[0], 2), "voter");
    ck_assert_str_eq(role_of(&g.m[1], 2), "standby");
    stop(&g, 0, _i % 2);
    run(&g, 10000); /* what it sent is lost */
    hf_sim_world_heal(g.w);
    run(&g, 100);
    ck_assert_str_eq(role_of(&g.m[1], 2), "standby");
    start(&g, 0, NULL);
    ck_assert(wait_role(&g, 2, "voter", 10000));
    ck_assert(submit(leader(&g, 10000), 1, 100));
    check_equal(&g);
    group_close(&g);
}
END_TEST

Suite *review_suite(void)
{
    Suite *s = suite_create("review");
    TCase *t = tcase_create("schedules");

    tcase_set_timeout(t, 240);
    tcase_add_loop_test(t, test_sole_voter_comes_back_in_a_new_term, 0, 10);
    tcase_add_loop_test(t, test_second_change_is_taken_back, 0, 4);
    tcase_add_loop_test(t, test_place_was_taken_meanwhile, 0, 4);
    tcase_add_loop_test(t, test_taker_of_a_place_leads, 0, 4);
    tcase_add_loop_test(t, test_removed_in_vain_leads, 0, 6);
    tcase_add_loop_test(t, test_only_strangers_are_left, 0, 4);
    tcase_add_loop_test(t, test_strangers_at_known_addresses, 0, 2);
    tcase_add_loop_test(t, test_voter_that_does_not_know_it, 0, 4);
    tcase_add_loop_test(t, test_markers_do_not_outdate_a_copy, 0, 4);
    tcase_add_loop_test(t, test_marker_comes_without_new_entries, 0, 2);
    tcase_add_test(t, test_marker_comes_when_files_are_full);
    tcase_add_loop_test(t, test_id_of_a_change_that_was_taken_back, 0, 4);
    tcase_add_loop_test(t, test_no_vote_for_who_does_not_know_that_it_is_a_member, 0, 4);
    tcase_add_loop_test(t, test_demoted_by_a_lost_entry, 0, 6);
    tcase_add_loop_test(t, test_leader_goes_while_it_demotes, 0, 6);
    tcase_add_test(t, test_answer_to_an_earlier_process);
    suite_add_tcase(s, t);
    return s;
}
