/* test_heal.c: the repair of a node whose state is wrong (R69 to R73). */
#include "story.h"
#include "suites.h"

#include "apply/internal.h"
#include "integrity/compare_wire.h"
#include "replica/internal.h"

#include <inttypes.h>
#include <stdio.h>

static struct hf_integrity *integrity_of(const struct node *n)
{
    return hf_replica_integrity(n->node);
}

static bool is_bad(struct sim *s, void *node)
{
    (void)s;
    return hf_integrity_is_state_bad(integrity_of(node));
}

static bool is_repaired(struct sim *s, void *node)
{
    return !is_bad(s, node);
}

static bool has_misapplied(struct sim *s, void *node)
{
    (void)s;
    return !((struct node *)node)->integrity.will_misapply;
}

static void allow_repair(struct sim *s, struct node *n)
{
    s->heals = true;
    hf_replica_set_repair_policy(n->node, (struct hf_repair_policy){.is_enabled = true});
}

static uint64_t first_index(const struct node *n)
{
    return hf_journal_first_index(story_member(n)->journal);
}

/* A follower stores a wrong value for the key `victim`, and does not know it yet. Client 0 is at the leader. */
static struct node *begin_with_a_wrong_follower(struct sim *s, unsigned n)
{
    struct node *bad;

    s->journal_max = s->journal_pin = 32u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, n, n);
    story_run(s, 3000); /* the databases get their checksums */
    bad = story_other(s, story_leader_now(s), NULL);
    story_connect(s, 0, story_leader_now(s));
    hf_sim_misapply(s, bad);
    ck_assert_str_eq(story_ask(s, 0, "SET victim right"), "OK");
    story_wait(s, has_misapplied, bad, 1000, "wrong value");
    return bad;
}

static struct node *begin_with_a_verdict(struct sim *s, unsigned n)
{
    struct node *bad = begin_with_a_wrong_follower(s, n);

    story_wait(s, is_bad, bad, 5000, "verdict");
    return bad;
}

static void end_with_a_repair(struct sim *s, struct node *bad)
{
    allow_repair(s, bad);
    story_end(s);
}

START_TEST(test_a_case_fails_if_a_node_is_outvoted_without_a_cause)
{
    struct sim *s = story_new(7001);
    struct node *bad = begin_with_a_wrong_follower(s, 3);

    bad->integrity.harm = HARM_NONE;
    story_stop_probes(s, bad); /* they would find the difference first */
    hf_sim_run_for(s, 5000);
    story_expect_complaint(s, "is healthy and reports outvoted");
    story_drop(s);
}
END_TEST

START_TEST(test_r70_a_read_in_flight_is_answered_by_the_leader)
{
    struct sim *s = story_new(7000);
    struct node *bad = begin_with_a_wrong_follower(s, 3);
    struct story_answer a = {0};

    story_run(s, 20);
    story_hang(s, bad, "hf-state", 5000);
    story_connect(s, 1, bad);
    ck_assert(!is_bad(s, bad));
    story_send_at(s, 1, "GET victim", HF_READ_EVENTUAL, 0, &a);
    story_wait(s, is_bad, bad, 4000, "verdict");
    ck_assert(!a.is_done);
    story_hang(s, bad, "hf-state", 0);
    story_await(s, &a, 6000);
    ck_assert_str_eq(a.text, "right");
    end_with_a_repair(s, bad);
}
END_TEST

static struct hf_rights_user *user_at(const struct node *n, const char *name)
{
    return hf_rights_find(hf_replica_rights(n->node), hf_slice_str(name));
}

/* _i selects how the follower learns of the changes. It holds the users as connections do. */
START_TEST(test_r47_a_gap_does_not_hide_that_a_user_was_recreated)
{
    enum { BY_ENTRIES, BY_COPY, BY_LOAN };
    static const char *const names[] = {"recreated", "deleted", "rotated", "extended", "same"};
    const bool is_dropped[] = {true, true, _i != BY_ENTRIES, false, false};
    struct sim *s = story_new(7047);
    struct node *bad = begin_with_a_verdict(s, 3);
    struct hf_rights_user *held[5];
    uint64_t next_index;

    s->has_no_model = true;
    if (_i != BY_LOAN) {
        allow_repair(s, bad);
        story_wait(s, is_repaired, bad, 30000, "repair");
    }
    for (unsigned i = 0; i < 5; i++)
        ck_assert_str_eq(story_askf(s, 0, "ACL SETUSER %s on >old", names[i]), "OK");
    story_run(s, 3000);
    for (unsigned i = 0; i < 5; i++)
        held[i] = hf_rights_hold(user_at(bad, names[i]));
    story_isolate(s, bad);
    next_index = hf_journal_next_index(story_member(bad)->journal);
    ck_assert_str_eq(story_ask(s, 0, "ACL DELUSER recreated deleted"), "2");
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER recreated on >new allkeys allchannels +@all"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER rotated <old >new"), "OK");
    ck_assert_str_eq(story_ask(s, 0, "ACL SETUSER extended >new"), "OK");
    story_run(s, 3000); /* what its streams hold is lost */
    while (_i == BY_COPY && first_index(story_leader_now(s)) <= next_index)
        story_fill(s, "key", 20, 5);
    story_heal_links(s);
    story_run(s, 10000);
    ck_assert(user_at(bad, "recreated")->may_all);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_msg((held[i]->acl == NULL) == is_dropped[i], "%s", names[i]);
        hf_rights_release(held[i]);
    }
    end_with_a_repair(s, bad);
}
END_TEST

/* HF.WAIT ends as it starts, and the read after it has to wait for a leader. */
START_TEST(test_a_pipeline_waits_for_a_leader_at_a_node_without_a_state)
{
    struct sim *s = story_new(7002);
    struct node *bad = begin_with_a_verdict(s, 3);
    struct story_answer waited = {0}, read = {0};

    story_isolate(s, bad);
    story_run(s, 8000);
    story_connect(s, 1, bad);
    story_send(s, 1, "HF.WAIT 1 1000", &waited);
    story_send(s, 1, "GET victim", &read);
    story_await(s, &waited, 100);
    story_heal_links(s);
    story_await(s, &read, 6000);
    ck_assert_str_eq(read.text, "right");
    end_with_a_repair(s, bad);
}
END_TEST

static bool leads(struct sim *s, void *node)
{
    return story_leader_now(s) == node;
}

START_TEST(test_r70_the_only_complete_log_is_passed_on)
{
    struct sim *s = story_new(7001);
    struct node *bad = begin_with_a_verdict(s, 3), *leader = story_leader_now(s);
    struct node *other = story_other(s, leader, bad);

    story_isolate(s, other);
    ck_assert_str_eq(story_ask(s, 0, "SET late value"), "OK");
    story_run(s, 3000); /* what its streams hold is lost */
    story_crash(s, leader);
    story_heal_links(s);
    story_wait(s, leads, other, 20000, "handover to the sound node");
    ck_assert_str_eq(story_ask_at(s, bad, "GET late"), "value");
    end_with_a_repair(s, bad);
}
END_TEST

/* Markers would pass the index of the copy while it travels. */
START_TEST(test_r71_a_slow_copy_meets_the_journal)
{
    struct sim *s = story_new(7100);
    struct story_answer a = {0};
    struct node *bad;
    uint64_t term;
    unsigned n = 0;

    s->snapshot_rate = 16u << 10;
    bad = begin_with_a_verdict(s, 3);
    term = hf_consensus_term(story_member(bad));
    allow_repair(s, bad);
    while (is_bad(s, bad)) {
        ck_assert_msg(n++ < 150, "the first copy was not enough");
        story_fill(s, "key", 1, 0);
        for (uint64_t end_ms = hf_sim_now_ms(s) + 100; hf_sim_now_ms(s) < end_ms && is_bad(s, bad);)
            story_run(s, 1);
    }
    story_hang(s, bad, "hf-state", 3000);
    ck_assert_str_eq(story_ask(s, 0, "SET counter last"), "OK");
    story_run(s, 500);
    story_connect(s, 1, bad);
    story_send_at(s, 1, "GET counter", HF_READ_EVENTUAL, 0, &a);
    story_await(s, &a, 500);
    ck_assert_str_eq(a.text, "last");
    ck_assert_uint_eq(hf_consensus_term(story_member(bad)), term);
    ck_assert_uint_eq(hf_counter_get(story_member(bad)->installs), 0);
    story_end(s);
}
END_TEST

static bool is_switching(struct sim *s, void *node)
{
    (void)s;
    return story_member(node)->switching.is_active;
}

START_TEST(test_r71_power_loss_at_each_step_of_the_switch)
{
    struct sim *s = story_new(7110 + (uint64_t)_i);
    struct node *bad = begin_with_a_verdict(s, 3);

    allow_repair(s, bad);
    while (!is_switching(s, bad))
        ck_assert(story_step(s) && !is_repaired(s, bad));
    for (int i = 0; i < _i * _i; i++)
        story_step(s);
    story_crash(s, bad);
    story_start(s, bad);
    story_end(s);
}
END_TEST

START_TEST(test_r72_a_node_without_a_state_keeps_acknowledging)
{
    struct sim *s = story_new(7200);
    struct node *bad = begin_with_a_verdict(s, 3);

    story_fill(s, "key", 400, 20);
    ck_assert_msg(is_bad(s, bad), "it fell behind and got a copy from the leader");
    ck_assert_uint_gt(first_index(bad), 100);
    story_crash(s, story_other(s, story_leader_now(s), bad));
    ck_assert_str_eq(story_ask(s, 0, "SET two voters"), "OK");
    end_with_a_repair(s, bad);
}
END_TEST

START_TEST(test_r72_it_keeps_the_entries_that_a_member_lacks)
{
    struct sim *s = story_new(7201);
    struct node *bad = begin_with_a_verdict(s, 5), *leader = story_leader_now(s);
    struct node *away = story_other(s, leader, bad);
    uint64_t lacks = hf_journal_next_index(story_member(away)->journal);

    story_isolate(s, away);
    /* In the end its journal is full, it falls behind, and the leader sends it a copy. */
    for (unsigned i = 0; !story_member(bad)->install.is_active && is_bad(s, bad); i++) {
        ck_assert_uint_le(first_index(bad), lacks);
        ck_assert_uint_lt(i, 1000);
        story_fill(s, "key", 1, 20);
    }
    ck_assert_uint_gt(first_index(leader), lacks);
    end_with_a_repair(s, bad);
}
END_TEST

/* When the other member has caught up, the node with the full journal is itself the one that lags most. */
START_TEST(test_r72_a_full_journal_is_cut_when_no_other_member_lags)
{
    struct sim *s = story_new(7202);
    struct node *bad = begin_with_a_verdict(s, 5), *leader = story_leader_now(s);
    struct node *away = story_other(s, leader, bad);
    uint64_t last;

    story_isolate(s, away);
    for (unsigned i = 0; hf_counter_get(story_member(bad)->appends_dropped) == 0; i++) {
        ck_assert_uint_lt(i, 1000);
        story_fill(s, "key", 1, 20);
    }
    last = hf_journal_next_index(story_member(leader)->journal) - 1;
    story_run(s, 3000);
    ck_assert_uint_le(hf_journal_next_index(story_member(bad)->journal), last);
    story_heal_links(s);
    story_until(s, 100, hf_journal_next_index(story_member(bad)->journal) > last);
    ck_assert_uint_eq(hf_counter_get(story_member(bad)->installs), 0);
    end_with_a_repair(s, bad);
}
END_TEST

START_TEST(test_r73_the_verdict_survives_a_power_loss)
{
    struct sim *s = story_new(7300);
    struct node *bad = begin_with_a_verdict(s, 3);

    story_run(s, 500);
    story_isolate(s, bad);
    story_crash(s, bad);
    story_start(s, bad);
    ck_assert_int_eq(hf_integrity_fault(integrity_of(bad))->kind, HF_FAULT_OUTVOTED);
    ck_assert(hf_state_is_suspended(hf_replica_state(bad->node)));
    end_with_a_repair(s, bad);
}
END_TEST

/* The record of repairs cannot be written, but the verdict can. */
START_TEST(test_a_repair_is_counted_although_its_record_fails_before_a_power_loss)
{
    struct sim *s = story_new(7310);
    struct node *bad = begin_with_a_verdict(s, 3);
    struct hf_repairs repairs;
    char dir[16];

    hf_sim_disk_fail_at(hf_sim_disk_of(bad), HF_SIM_WRITE, "repairs", 1, HF_E_IO, false, 1);
    story_hang(s, bad, "hf-snapshot", 3000);
    allow_repair(s, bad);
    story_until(s, 1, hf_sim_disk_failures(hf_sim_disk_of(bad), NULL) != 0);
    story_run(s, 100);
    story_crash(s, bad);
    story_start(s, bad);
    story_until(s, 100, !is_bad(s, bad));
    snprintf(dir, sizeof dir, "/n%u", bad->number + 1);
    hf_repairs_load(hf_sim_node_env(bad->fake)->fs, dir, &repairs);
    ck_assert_uint_eq(repairs.counts[HF_REPAIR_STATE], 1);
    story_end(s);
}
END_TEST

START_TEST(test_the_source_is_hurried_only_if_its_commit_takes_long)
{
    struct sim *s = story_new(7720);
    struct node *bad = begin_with_a_verdict(s, 3), *source = story_other(s, story_leader_now(s), bad);
    const struct commits *c = &hf_replica_state(source->node)->commits;

    story_until(s, 100, !c->has_changes && !c->is_writing);
    story_hang(s, source, "hf-writer", 20000);
    ck_assert_str_eq(story_ask(s, 0, "SET late value"), "OK");
    story_run(s, 50);
    allow_repair(s, bad);
    story_run(s, 3000);
    ck_assert(c->is_writing);
    ck_assert(!c->is_asked);
    story_run(s, 8000);
    ck_assert(c->is_asked);
    story_hang(s, source, "hf-writer", 0);
    end_with_a_repair(s, bad);
}
END_TEST

static bool has_received_a_copy(const struct node *n)
{
    struct hf_snapshot_info info;

    for (uint64_t index = 1; index <= hf_consensus_last_index(story_member(n)); index++)
        if (hf_snapshots_received(n->node->snapshots, index, hf_consensus_term(story_member(n)), &info))
            return true;
    return false;
}

/* The leader's request to install a copy takes the file, even if the core then finds that it has those entries. */
START_TEST(test_a_repair_fetches_again_when_its_copy_is_gone)
{
    struct sim *s = story_new(7150);
    struct node *bad = begin_with_a_verdict(s, 3);

    allow_repair(s, bad);
    while (!has_received_a_copy(bad))
        ck_assert(story_step(s) && is_bad(s, bad));
    ck_assert_ptr_nonnull(hf_snapshots_take(bad->node->snapshots));
    story_wait(s, is_repaired, bad, 15000, "repair");
    story_end(s);
}
END_TEST

START_TEST(test_a_state_that_was_full_is_repaired)
{
    struct sim *s = story_new(7880);
    struct node *bad = begin_with_a_wrong_follower(s, 3);

    story_hang(s, bad, "hf-writer", 20000);
    for (unsigned i = 0; !story_member(bad)->is_delivery_paused; i++) {
        ck_assert(!is_bad(s, bad));
        story_askf(s, 0, "SETRANGE key%u 3000 x", i);
    }
    story_wait(s, is_bad, bad, 5000, "verdict");
    story_hang(s, bad, "hf-writer", 0);
    ck_assert_str_eq(story_ask(s, 0, "SET late value"), "OK");
    story_run(s, 500);
    allow_repair(s, bad);
    story_wait(s, is_repaired, bad, 10000, "repair");
    ck_assert_uint_eq(hf_counter_get(story_member(bad)->installs), 0);
    story_end(s);
}
END_TEST

/* ---- R69 ------------------------------------------------------------------------------------------------ */

struct dispute {
    struct sim *s;
    struct node *leader, *right;
    uint64_t file_number;
    struct hf_store_meta meta; /* of the right state when it fell behind */
};

static enum story_fate drop_comparisons(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_DIGEST_QUESTION ? STORY_DROP : STORY_PASS;
}

/* The leader is wrong, and the third voter has a copy of its state. Nothing has been compared since. */
static struct dispute begin_with_a_wrong_leader(uint64_t seed)
{
    struct sim *s = story_new(seed);
    struct dispute d = {.s = s};
    struct node *third;

    s->journal_max = s->journal_pin = 32u << 10;
    story_begin(s, 3, 3);
    story_run(s, 3000); /* the databases get their checksums */
    d.leader = story_leader_now(s);
    d.right = story_other(s, d.leader, NULL);
    third = story_other(s, d.leader, d.right);
    story_connect(s, 0, d.leader);
    story_crash(s, third);
    story_fill(s, "key", 300, 20);
    story_judge(drop_comparisons, NULL);
    hf_sim_misapply(s, d.leader);
    ck_assert_str_eq(story_ask(s, 0, "SET victim right"), "OK");
    story_fill(s, "key", 300, 20);
    story_start(s, third);
    story_until(s, 100, hf_counter_get(story_member(third)->installs) != 0);
    story_run(s, 1000);
    return d;
}

static void learn_of_the_difference(struct dispute *d)
{
    story_judge(NULL, NULL);
    story_until(d->s, 10, hf_compare_is_deciding(d->right->node->compare));
}

/* Its last entry is applied, but not in the database. */
static void fall_behind(struct dispute *d)
{
    struct hf_state *state = hf_replica_state(d->right->node);

    story_run(d->s, 1000);
    hf_state_set_commit_interval(state, 600000);
    ck_assert_str_eq(story_ask(d->s, 0, "SET late value"), "OK");
    story_run(d->s, 300);
    story_isolate(d->s, d->right);
    story_fill(d->s, "key", 300, 20);
    ck_assert(!hf_store_is_durable(state->store));
    d->meta = *hf_store_meta(state->store);
    d->file_number = hf_consensus_file_number(story_member(d->right));
}

static void await_install(struct dispute *d)
{
    story_heal_links(d->s);
    story_until(d->s, 10, hf_consensus_file_number(story_member(d->right)) > d->file_number);
}

static void assert_reported(const struct dispute *d)
{
    ck_assert_int_eq(hf_integrity_last(integrity_of(d->right))->kind, HF_FAULT_UNDECIDED);
    ck_assert_uint_eq(
        hf_counter_get(hf_stats_counter(d->right->stats, "integrity_faults_total", "kind=\"undecided\"", "")), 1);
}

static void end_with_a_kept_state(struct dispute *d)
{
    struct hf_store_config config = hf_replica_state(d->right->node)->store_config;
    struct hf_store *kept;
    char path[64], why[512];

    story_run(d->s, 3000);
    snprintf(path, sizeof path, "/n%u/damaged-%" PRIu64 ".db", d->right->number + 1, d->file_number);
    config.path = path;
    ck_assert_msg(hf_store_open(&config, d->right->stats, &kept, why, sizeof why) == 0, "%s", why);
    ck_assert_uint_eq(hf_store_meta(kept)->applied_index, d->meta.applied_index);
    ck_assert_mem_eq(hf_store_meta(kept)->digest, d->meta.digest, sizeof d->meta.digest);
    hf_store_close(kept);
    end_with_a_repair(d->s, d->right);
}

/* With _i == 1 the node restarts, and compares nothing before the install. */
START_TEST(test_r69_a_disputed_state_is_kept)
{
    struct dispute d = begin_with_a_wrong_leader(6900);

    learn_of_the_difference(&d);
    fall_behind(&d);
    if (_i == 1) {
        hf_state_commit(hf_replica_state(d.right->node));
        story_run(d.s, 500);
        story_judge(drop_comparisons, NULL);
        story_crash(d.s, d.right);
        story_start(d.s, d.right);
    }
    await_install(&d);
    story_judge(NULL, NULL);
    assert_reported(&d);
    end_with_a_kept_state(&d);
}
END_TEST

static enum story_fate drop_other_indexes(void *index, const struct story_message *m)
{
    struct hf_range range;

    if (m->type != HF_MSG_DIGEST_QUESTION || !hf_digest_question_read(m->payload, &range))
        return STORY_PASS;
    return range.from == *(const uint64_t *)index ? STORY_PASS : STORY_DROP;
}

START_TEST(test_r69_the_offer_of_a_copy_reveals_a_difference)
{
    struct dispute d = begin_with_a_wrong_leader(6905);

    fall_behind(&d);
    story_judge(drop_other_indexes, &d.meta.applied_index);
    await_install(&d);
    story_judge(NULL, NULL);
    assert_reported(&d);
    end_with_a_kept_state(&d);
}
END_TEST

START_TEST(test_r69_power_loss_at_each_step_of_keeping)
{
    struct dispute d = begin_with_a_wrong_leader(6910 + (uint64_t)_i);

    learn_of_the_difference(&d);
    fall_behind(&d);
    story_heal_links(d.s);
    for (int step = 0, phase = HF_INSTALL_IDLE; step <= _i; step++) {
        while ((int)story_member(d.right)->install.phase == phase)
            ck_assert(story_step(d.s));
        phase = (int)story_member(d.right)->install.phase;
        if (phase == HF_INSTALL_SWAP && step == _i) { /* the copy is confirmed before the files are moved */
            story_hang(d.s, d.right, "hf-heal", 10000);
            story_run(d.s, 5000);
        }
    }
    story_crash(d.s, d.right);
    story_start(d.s, d.right);
    await_install(&d);
    end_with_a_kept_state(&d);
}
END_TEST

START_TEST(test_r69_a_stalled_commit_does_not_prevent_the_install)
{
    struct dispute d = begin_with_a_wrong_leader(6920);
    uint64_t began_ms;

    learn_of_the_difference(&d);
    fall_behind(&d);
    story_hang(d.s, d.right, "hf-writer", 15000);
    began_ms = hf_sim_now_ms(d.s);
    await_install(&d);
    ck_assert_uint_lt(hf_sim_now_ms(d.s) - began_ms, 10000);
    assert_reported(&d);
    end_with_a_repair(d.s, d.right);
}
END_TEST

START_TEST(test_r69_a_disputed_state_is_not_kept_without_space)
{
    struct dispute d = begin_with_a_wrong_leader(6930);
    struct hf_sim_disk *disk = hf_sim_disk_of(d.right);
    char old[64], kept[64], byte;

    learn_of_the_difference(&d);
    fall_behind(&d);
    snprintf(old, sizeof old, "/n%u/state-%" PRIu64 ".db", d.right->number + 1, d.file_number);
    snprintf(kept, sizeof kept, "/n%u/damaged-%" PRIu64 ".db", d.right->number + 1, d.file_number);
    story_heal_links(d.s);
    while (story_member(d.right)->install.phase != HF_INSTALL_SWAP)
        ck_assert(story_step(d.s));
    story_hang(d.s, d.right, "hf-heal", 3000);
    story_run(d.s, 2500);
    ck_assert_uint_eq(hf_sim_disk_look(disk, old, 0, &byte, 1), 1);
    d.right->disk_trouble.full_until_ms = UINT64_MAX;
    hf_sim_disk_limit(disk, hf_sim_disk_used(disk) + 8192);
    story_until(d.s, 10, hf_sim_disk_look(disk, old, 0, &byte, 1) == 0);
    ck_assert_uint_eq(hf_sim_disk_look(disk, kept, 0, &byte, 1), 0);
    hf_sim_disk_limit(disk, 0);
    assert_reported(&d);
    end_with_a_repair(d.s, d.right);
}
END_TEST

TCase *heal_cases(void)
{
    TCase *tc = tcase_create("heal");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_r69_a_disputed_state_is_kept, 0, 2);
    tcase_add_test(tc, test_r69_the_offer_of_a_copy_reveals_a_difference);
    tcase_add_loop_test(tc, test_r69_power_loss_at_each_step_of_keeping, 0, 5);
    tcase_add_test(tc, test_r69_a_stalled_commit_does_not_prevent_the_install);
    tcase_add_test(tc, test_r69_a_disputed_state_is_not_kept_without_space);
    tcase_add_test(tc, test_a_case_fails_if_a_node_is_outvoted_without_a_cause);
    tcase_add_test(tc, test_r70_a_read_in_flight_is_answered_by_the_leader);
    tcase_add_test(tc, test_a_pipeline_waits_for_a_leader_at_a_node_without_a_state);
    tcase_add_test(tc, test_r70_the_only_complete_log_is_passed_on);
    tcase_add_test(tc, test_r71_a_slow_copy_meets_the_journal);
    tcase_add_loop_test(tc, test_r71_power_loss_at_each_step_of_the_switch, 0, 8);
    tcase_add_test(tc, test_r72_a_node_without_a_state_keeps_acknowledging);
    tcase_add_test(tc, test_r72_it_keeps_the_entries_that_a_member_lacks);
    tcase_add_test(tc, test_r72_a_full_journal_is_cut_when_no_other_member_lags);
    tcase_add_loop_test(tc, test_r47_a_gap_does_not_hide_that_a_user_was_recreated, 0, 3);
    tcase_add_test(tc, test_r73_the_verdict_survives_a_power_loss);
    tcase_add_test(tc, test_a_repair_is_counted_although_its_record_fails_before_a_power_loss);
    tcase_add_test(tc, test_the_source_is_hurried_only_if_its_commit_takes_long);
    tcase_add_test(tc, test_a_repair_fetches_again_when_its_copy_is_gone);
    tcase_add_test(tc, test_a_state_that_was_full_is_repaired);
    return tc;
}
