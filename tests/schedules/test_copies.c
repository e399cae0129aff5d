/* test_copies.c: copies of the state: their transfer, and the order of durable steps when one is installed (R12, R16,
 * R17). */
#include "suites.h"
#include "writer.h"

#include "snapshot/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FOLLOWER 2 /* who lags; never the leader here */

static void tune(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == FOLLOWER ? 4000 : 600;
}

static void write_much(struct sim *s, unsigned from, unsigned n)
{
    for (unsigned i = from; i < from + n; i++) {
        char text[400];

        memset(text, 'v', sizeof text);
        text[snprintf(text, sizeof text, "SET key%u ", i)] = 'v';
        text[sizeof text - 1] = 0;
        ck_assert_str_eq(story_ask(s, 0, text), "OK");
        story_run(s, 10);
    }
}

static bool is_cut(struct sim *s, void *data)
{
    const struct node *l = story_leader_now(s);
    (void)data;
    return l && hf_journal_first_index(story_member(l)->journal) >
                    hf_journal_next_index(story_member(&s->nodes[FOLLOWER])->journal);
}

/* The follower is cut off and lacks entries that no journal has any more. */
static void begin_with_a_laggard(struct sim *s, uint64_t snapshot_rate)
{
    s->tune = tune;
    s->journal_max = 8u << 10;
    s->snapshot_rate = snapshot_rate;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 3);
    if (story_leader_now(s) == &s->nodes[FOLLOWER])
        story_hand_over(s, &s->nodes[0]);
    story_connect(s, 0, story_leader_now(s));
    write_much(s, 0, 5);
    story_isolate(s, &s->nodes[FOLLOWER]);
    write_much(s, 5, 60);
    story_run(s, 3000); /* streams break: what they hold does not arrive any more */
    story_wait(s, is_cut, NULL, 5000, "cut of the journal");
}

static struct sim *cluster_with_a_laggard(uint64_t seed, uint64_t snapshot_rate)
{
    struct sim *s = story_new(seed);

    begin_with_a_laggard(s, snapshot_rate);
    return s;
}

/* Event by event until the follower's install is there. */
static void reach(struct sim *s, enum hf_install_phase phase)
{
    uint64_t deadline = hf_sim_now_ms(s) + 20000;

    while (story_member(&s->nodes[FOLLOWER])->install.phase != phase) {
        ck_assert_msg(hf_sim_now_ms(s) < deadline, "no install comes as far as %d", (int)phase);
        story_step(s);
    }
}

static void power_loss(struct sim *s)
{
    story_crash(s, &s->nodes[FOLLOWER]);
    story_start(s, &s->nodes[FOLLOWER]);
}

/* ---- R16 ------------------------------------------------------------------------------------------------ */

/* The power goes at each step of an install, and some events after it. The node starts, and becomes like the others. */
START_TEST(test_r16_power_loss_at_each_step_of_an_install)
{
    enum hf_install_phase phase = (enum hf_install_phase)(HF_INSTALL_FILES + _i);
    struct sim *s;

    for (unsigned round = 0; round < 8; round++) {
        s = cluster_with_a_laggard(1600 + (uint64_t)_i * 10 + round, 0);
        story_heal_links(s);
        if (phase == HF_INSTALL_TELL)
            reach(s, HF_INSTALL_SWAP); /* that one passes in one event */
        else
            reach(s, phase);
        for (unsigned i = 0; i < round % 4 * (phase == HF_INSTALL_TELL ? 5 : 1); i++)
            story_step(s);
        power_loss(s);
        story_end(s);
    }
}
END_TEST

/* The same after each job that renames a file or writes CURRENT. */
START_TEST(test_r16_power_loss_between_the_files_of_an_install)
{
    struct sim *s = cluster_with_a_laggard(1645 + (uint64_t)_i, 0);

    story_heal_links(s);
    reach(s, HF_INSTALL_FILES);
    hf_sim_node_ration(s->nodes[FOLLOWER].fake, "hf-meta", (uint64_t)_i);
    story_run(s, 100);
    power_loss(s);
    story_end(s);
}
END_TEST

/* The journal's disk hangs while it is to be reset: CURRENT must not say before that the install is done. The power
 * goes; the node finds the install pending and finishes it. */
START_TEST(test_r16_the_state_is_not_swapped_before_the_journal_is_reset)
{
    struct sim *s = cluster_with_a_laggard(1650, 0);
    struct hf_consensus *c;

    story_heal_links(s);
    reach(s, HF_INSTALL_FILES);
    story_hang(s, &s->nodes[FOLLOWER], "hf-journal", 3000);
    story_run(s, 500);
    c = story_member(&s->nodes[FOLLOWER]);
    ck_assert_int_eq(c->install.phase, HF_INSTALL_JOURNAL);
    ck_assert_uint_lt(hf_state_applied_index(hf_replica_state(s->nodes[FOLLOWER].node)), c->install.marker.index);
    power_loss(s);
    story_end(s);
}
END_TEST

/* A start that finds an install pending does not take part before the journal is reset: a vote by the old log would be
 * one by a log that it does not have any more. */
START_TEST(test_r16_a_pending_install_is_finished_before_anything_else)
{
    struct sim *s = cluster_with_a_laggard(1660, 0);
    struct node *f = &s->nodes[FOLLOWER];
    struct raft_message vote = {.type = RAFT_REQUEST_VOTE};

    story_heal_links(s);
    reach(s, HF_INSTALL_FILES);
    story_hang(s, f, "hf-journal", 3000);
    reach(s, HF_INSTALL_JOURNAL);
    story_crash(s, f);
    hf_sim_start(s, f);
    ck_assert(!s->is_broken);
    story_hang(s, f, "hf-journal", 2000);
    story_run(s, 1000);
    ck_assert(!story_member(f)->is_raft_open);
    ck_assert_uint_eq(story_member(f)->delivered_index, 0);
    (void)vote;
    story_end(s);
}
END_TEST

/* ---- R12 ------------------------------------------------------------------------------------------------ */

/* The laggard's disk has a write of entries under way when it falls behind, and the write ends while the copy is
 * installed. What it reports is of a log that is gone. */
static void tune_patient_follower(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == FOLLOWER ? 60000 : 600;
}

START_TEST(test_r12_nothing_is_stored_while_a_copy_is_installed)
{
    struct sim *s = story_new(1250);
    struct node *f = &s->nodes[FOLLOWER];
    struct hf_consensus *c;
    uint64_t ends_ms;

    s->tune = tune_patient_follower;
    s->journal_max = 8u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 3);
    ck_assert_ptr_ne(story_leader_now(s), f);
    story_connect(s, 0, story_leader_now(s));
    write_much(s, 0, 5);
    ends_ms = hf_sim_now_ms(s) + 8000;
    story_hang(s, f, "hf-journal", 8000);
    write_much(s, 5, 2);
    story_isolate(s, f);
    write_much(s, 7, 60);
    story_run(s, 3000);
    story_wait(s, is_cut, NULL, 5000, "cut of the journal");
    story_heal_links(s);
    reach(s, HF_INSTALL_FILES);
    c = story_member(f);
    ck_assert_uint_gt(hf_journal_next_index(c->journal) - 1, hf_journal_durable_index(c->journal));
    ck_assert_uint_lt(hf_sim_now_ms(s), ends_ms);
    story_hang(s, f, "hf-meta", ends_ms + 200 - hf_sim_now_ms(s)); /* the journal's write ends all the same */
    while (hf_sim_now_ms(s) < ends_ms + 100) {
        ck_assert_uint_eq(c->raft.last_stored, 0);
        ck_assert_uint_eq(c->durable_index, 0);
        hf_sim_world_step(s->world, ends_ms + 100);
    }
    ck_assert_uint_eq(hf_journal_next_index(c->journal) - 1, hf_journal_durable_index(c->journal)); /* it ended */
    story_end(s);
}
END_TEST

/* ---- R39 ------------------------------------------------------------------------------------------------ */

static bool is_step_out(const struct node *n, enum phase phase)
{
    return commits_of(n)->is_job_out && store_of(n)->writer->phase == phase;
}

static bool is_all_written(struct sim *s, void *data)
{
    const struct node *n = data;

    (void)s;
    return !commits_of(n)->is_writing && !commits_of(n)->has_changes;
}

static bool is_installed(struct sim *s, void *data)
{
    (void)data;
    return s->installs != 0;
}

/* The laggard's writer hangs in its commit or its checkpoint until a copy of the state has taken the place of its
 * database. Its end is no news about the new one, which is written in its turn, and leaves no file of the old one. */
START_TEST(test_r39_a_late_report_of_the_writer_is_not_the_new_databases)
{
    struct sim *s = story_new(3901);
    struct node *f = &s->nodes[FOLLOWER];

    s->tune = tune_patient_follower;
    s->journal_max = 8u << 10;
    s->chunk_bytes = 8u << 10;
    story_begin(s, 3, 3);
    ck_assert_ptr_ne(story_leader_now(s), f);
    story_connect(s, 0, story_leader_now(s));
    write_much(s, 0, 5);
    while (!is_step_out(f, _i == 0 ? PHASE_COMMIT : PHASE_CHECKPOINT))
        ck_assert(story_step(s));
    story_hang(s, f, "hf-writer", 20000);
    story_isolate(s, f);
    write_much(s, 5, 60);
    story_run(s, 3000);
    story_wait(s, is_cut, NULL, 5000, "cut of the journal");
    story_heal_links(s);
    reach(s, HF_INSTALL_SWAP);
    story_wait(s, is_installed, NULL, 5000, "install");
    ck_assert(commits_of(f)->is_job_out);
    write_much(s, 65, 5);
    story_run(s, 2000);
    ck_assert(commits_of(f)->is_writing); /* as soon as the old writer has ended */
    story_hang(s, f, "hf-writer", 0);
    story_wait(s, is_all_written, f, 30000, "commit");
    story_end(s);
}
END_TEST

/* The leader's writer is at each possible step of a generation when a copy is asked for, and stays there. The copy does
 * not wait for it to rest. */
START_TEST(test_s16_a_copy_is_made_beside_a_writer_at_work)
{
    bool was_at_work = true;

    for (unsigned n_steps = 0; was_at_work; n_steps++) {
        struct sim *s = cluster_with_a_laggard(1690 + n_steps, 0);
        struct node *l = story_leader_now(s);

        writer_write_all(s, l);
        story_ask(s, 0, "MSET a 1 b 1 c 1 d 1 e 1 f 1");
        writer_freeze(s, l);
        was_at_work = writer_steps(s, l, n_steps);
        story_heal_links(s);
        story_wait(s, is_installed, NULL, 5000, "install");
        writer_finish(s, l);
        story_end(s);
    }
}
END_TEST

/* ---- R17 ------------------------------------------------------------------------------------------------ */

/* The copy travels slowly, and clients write all the time: the journal is kept from the copy on, so that its receiver
 * needs no second one. */
START_TEST(test_r17_one_copy_is_enough_under_load)
{
    struct sim *s = cluster_with_a_laggard(1701, 24u << 10);
    unsigned i = 65;

    ck_assert_uint_eq(s->installs, 0);
    story_heal_links(s);
    while (s->installs == 0 && i < 400)
        write_much(s, i++, 1);
    ck_assert_uint_eq(s->installs, 1);
    ck_assert_uint_gt(i, 90); /* so many that no journal would hold them without the pin */
    write_much(s, i, 60);
    writer_catch_up(s, &s->nodes[FOLLOWER]); /* its journal takes some 60 entries for each commit of its state */
    ck_assert_uint_eq(s->installs, 1);
    story_end(s);
}
END_TEST

/* Four clients write as fast as they can, so many commands of this length at a time each; bytes a second. */
static uint64_t hurry(struct sim *s, unsigned at_a_time, size_t len)
{
    uint64_t began_ms = hf_sim_now_ms(s), bytes = 0;
    struct story_answer a[4 * PIPELINE_MAX];
    char text[TEXT_MAX] = "SET k ";

    memset(text + 6, 'v', len - 6);
    for (unsigned i = 0; i < 4; i++)
        story_connect(s, i, story_leader_now(s));
    while (bytes < 160u << 10) {
        for (unsigned i = 0; i < 4 * at_a_time; i++) {
            story_send(s, i % 4, text, &a[i]);
            bytes += len;
        }
        for (unsigned i = 0; i < 4 * at_a_time; i++)
            while (!a[i].is_done)
                story_step(s);
    }
    return bytes * 1000 / (hf_sim_now_ms(s) - began_ms);
}

static bool has_pin(struct sim *s, void *data)
{
    (void)data;
    return story_member(story_leader_now(s))->pin_index != 0;
}

/* An erasure begins a new segment, as the end of a burst may, and only this empty one is within its limit. */
START_TEST(test_r17_the_journal_is_released_in_an_idle_cluster)
{
    struct sim *s = cluster_with_a_laggard(1702, 8u << 10);
    const struct hf_consensus *l = story_member(story_leader_now(s));

    story_heal_links(s);
    story_wait(s, has_pin, NULL, 10000, "pin");
    write_much(s, 65, 5);
    hf_journal_erase(l->journal);
    story_until(s, 100, hf_journal_first_within(l->journal, s->journal_max) == hf_journal_next_index(l->journal));
    ck_assert_uint_eq(s->installs, 0);
    story_until(s, 100, s->installs == 1);
    story_run(s, 3000);
    ck_assert_uint_eq(l->pin_index, 0);
    story_end(s);
}
END_TEST

/* The copy hardly gets on, and the journal that is kept for it has grown to its limit. Then clients are slowed, to a
 * MiB a second: else the copy would be too old when it arrives, and so would the next. */
START_TEST(test_r17_writes_slow_down_behind_a_copy)
{
    struct sim *s = story_new(1702);
    struct hf_sim_rules *rules = hf_sim_world_rules(s->world);
    unsigned at_a_time = _i == 0 ? PIPELINE_MAX : 1; /* large entries, and small ones */
    size_t len = _i == 0 ? 500 : 200;

    s->journal_pin = 64u << 10;
    begin_with_a_laggard(s, 8u << 10);
    for (unsigned i = 0; i < 3; i++) /* nothing else is to slow them */
        hf_consensus_set_journal(story_member(&s->nodes[i]), 2u << 10, 8u << 10, 64u << 20);
    story_heal_links(s);
    story_wait(s, has_pin, NULL, 5000, "copy on its way");
    rules->latency_max_us = rules->job_max_us = 50;
    hurry(s, at_a_time, len);
    ck_assert_uint_lt(hurry(s, at_a_time, len), 1u << 20);
    story_end(s);
}
END_TEST

/* ---- what belongs to a copy ----------------------------------------------------------------------------- */

static bool has_installed(struct sim *s, void *data)
{
    (void)data;
    return s->installs > 0;
}

/* A numbered write is answered, and sent again to a node that knows of it by a copy of the state only: it is answered
 * with what it was answered before, and not executed again. */
START_TEST(test_r24_a_copy_knows_what_was_answered)
{
    struct sim *s = cluster_with_a_laggard(2401, 0);
    struct node *f = &s->nodes[FOLLOWER];
    char once[64];

    snprintf(once, sizeof once, "HF.ONCE %s 1 INCR n", story_ask(s, 0, "HF.SESSION OPEN 600000"));
    ck_assert_str_eq(story_ask(s, 0, once), "1");
    write_much(s, 65, 60);
    story_run(s, 1000);
    ck_assert_uint_eq(s->installs, 0);
    story_heal_links(s);
    story_wait(s, has_installed, NULL, 20000, "copy");
    story_run(s, 1000);
    story_hand_over(s, f);
    ck_assert_str_eq(story_ask_at(s, f, once), "1");
    ck_assert_str_eq(story_ask_at(s, f, "GET n"), "1");
    story_end(s);
}
END_TEST

/* ---- the copy that is meant -------------------------------------------------------------------------------- */

struct install {
    struct hf_buf payload;
};

static enum story_fate keep_installs(void *data, const struct story_message *m)
{
    struct install *in = data;

    if (m->type != HF_MSG_INSTALL_SNAPSHOT || m->to != FOLLOWER + 1)
        return STORY_PASS;
    in->payload.len = 0;
    hf_buf_put(&in->payload, m->payload.ptr, m->payload.len);
    return STORY_DROP;
}

/* The index that the last message named. */
static uint64_t named_index(const struct install *in)
{
    struct hf_reader r = hf_reader(hf_buf_slice(&in->payload));

    (void)hf_read_u8(&r);
    (void)hf_read_u64(&r);
    return in->payload.len != 0 ? hf_read_u64(&r) : 0;
}

/* The leader names another index than that of the copy which is here: it is not the one that was promised. */
START_TEST(test_r16_a_copy_of_another_index_is_not_installed)
{
    struct sim *s = cluster_with_a_laggard(1670, 0);
    struct node *f = &s->nodes[FOLLOWER];
    struct install in = {0};
    struct hf_snapshot_progress p = {.phase = ""};
    struct hf_reader r;
    struct hf_buf other = {0};
    uint64_t term, index;

    story_judge(keep_installs, &in);
    story_heal_links(s);
    for (unsigned i = 0; i < 10000 && (strcmp(p.phase, "received") != 0 || named_index(&in) != p.index); i++) {
        story_run(s, 1);
        if (hf_snapshots_progress(hf_replica_snapshots(f->node), &p, 1) == 0)
            p.phase = "";
    }
    ck_assert_str_eq(p.phase, "received");
    r = hf_reader(hf_buf_slice(&in.payload));
    hf_buf_put_u8(&other, hf_read_u8(&r));
    term = hf_read_u64(&r);
    index = hf_read_u64(&r);
    ck_assert_uint_eq(term, hf_consensus_term(story_member(f)));
    ck_assert_uint_eq(index, p.index);
    hf_buf_put_u64(&other, term);
    hf_buf_put_u64(&other, index - 3);
    hf_buf_put(&other, in.payload.data + other.len, in.payload.len - other.len);
    hf_consensus_dispatch(story_member(f), story_leader_now(s)->id, HF_MSG_INSTALL_SNAPSHOT, hf_buf_slice(&other));
    ck_assert_int_eq(story_member(f)->install.phase, HF_INSTALL_IDLE);
    ck_assert(!story_member(f)->install.is_active);
    hf_buf_free(&other);
    hf_buf_free(&in.payload);
    story_end(s);
}
END_TEST

/* A bit is another one in so many messages of this type: wherever they have this text, or, without a text, at this
 * place. */
struct slip {
    uint8_t type;
    const char *text;
    size_t offset;
    unsigned n_left;
};

static uint8_t *find_text(const struct hf_buf *payload, const uint8_t *from, const char *text)
{
    return memmem(from, (size_t)(payload->data + payload->len - from), text, strlen(text));
}

static void slip(void *data, uint8_t type, struct hf_buf *payload)
{
    struct slip *s = data;
    uint8_t *at;

    if (s->n_left == 0 || type != s->type)
        return;
    at = s->text ? find_text(payload, payload->data, s->text) : payload->data + s->offset;
    s->n_left -= at != NULL;
    for (; at; at = s->text ? find_text(payload, at, s->text) : NULL)
        *at ^= 1;
}

static bool has_slipped(struct sim *s, void *data)
{
    (void)s;
    return ((struct slip *)data)->n_left == 0;
}

/* The sender's memory fails: values in the copy are others when they leave than when they were read. One
 * message would not do, since a page may have such bytes where no row is any more. */
START_TEST(test_r16_a_copy_that_changed_on_its_way_is_not_installed)
{
    struct sim *s = cluster_with_a_laggard(1680, 0);
    struct slip bit = {.type = HF_TRANSFER_DATA, .text = "vvvvvvvv", .n_left = 3};

    story_garble(slip, &bit);
    story_heal_links(s);
    story_wait(s, has_installed, NULL, 20000, "copy");
    ck_assert_uint_eq(bit.n_left, 0);
    for (unsigned i = 0; i < 65; i++) { /* each answer is compared with what was written */
        char text[16];

        snprintf(text, sizeof text, "GET key%u", i);
        story_ask_at(s, &s->nodes[FOLLOWER], text);
    }
    story_end(s);
}
END_TEST

/* The same of what it says about the copy: the index. */
START_TEST(test_r16_a_copy_that_is_not_the_one_offered_is_not_installed)
{
    struct sim *s = cluster_with_a_laggard(1681, 0);
    struct slip index = {.type = HF_TRANSFER_OFFER, .offset = 5 * sizeof(uint64_t), .n_left = 1};

    story_garble(slip, &index);
    story_heal_links(s);
    story_wait(s, has_slipped, &index, 5000, "offer");
    write_much(s, 65, 5);
    story_wait(s, has_installed, NULL, 20000, "copy");
    story_end(s);
}
END_TEST

/* Exchange the first two children of the root of the scores in this node's memory. */
static void exchange_scores(const struct node *n, const char *key)
{
    struct row *root = store_fetch(store_of(n), hf_slice_str(key));
    struct hf_slice items, scores;
    struct child first, second;
    uint8_t *children;

    ck_assert(root && !row_is_clean(root) && node_roots(row_value(root), true, &items, &scores));
    ck_assert_uint_gt(node_height(scores), 0);
    children = root->canon + (node_child_at(scores, 0) - root->canon);
    child_read(children, &first);
    child_read(children + CHILD_BYTES, &second);
    child_write(children, &second);
    child_write(children + CHILD_BYTES, &first);
}

static bool has_refused_or_installed(struct sim *s, void *data)
{
    struct hf_stats *stats = s->nodes[FOLLOWER].stats;

    (void)data;
    return s->installs != 0 ||
           hf_counter_get(hf_stats_counter(stats, "snapshot_transfers_failed_total", "direction=\"receive\"", "")) != 0;
}

/* The leader's tree of scores has members with equal scores in a wrong order. That tree is in no digest, and all its
 * sums are right: only a look at the order tells that this copy would give wrong ranks. */
START_TEST(test_s13_a_copy_with_scores_in_a_wrong_order_is_not_installed)
{
    struct sim *s = cluster_with_a_laggard(1682, 0);
    struct node *l = story_leader_now(s);

    writer_write_all(s, l);
    story_ask(s, 0, "SET k 1");
    writer_freeze(s, l);
    for (unsigned i = 0; i < 30; i++)
        story_askf(s, 0, "ZADD z 1 a%u 1 b%u 1 c%u", i, i, i);
    exchange_scores(l, "z");
    writer_write_all(s, l);
    story_heal_links(s);
    story_wait(s, has_refused_or_installed, NULL, 20000, "copy");
    ck_assert_uint_eq(s->installs, 0);
    story_drop(s);
}
END_TEST

TCase *copy_cases(void)
{
    TCase *tc = tcase_create("copies");

    tcase_set_timeout(tc, 20);
    tcase_add_test(tc, test_r12_nothing_is_stored_while_a_copy_is_installed);
    tcase_add_loop_test(tc, test_r16_power_loss_at_each_step_of_an_install, 0, 5);
    tcase_add_loop_test(tc, test_r16_power_loss_between_the_files_of_an_install, 0, 4);
    tcase_add_test(tc, test_r16_the_state_is_not_swapped_before_the_journal_is_reset);
    tcase_add_test(tc, test_r16_a_pending_install_is_finished_before_anything_else);
    tcase_add_test(tc, test_r16_a_copy_of_another_index_is_not_installed);
    tcase_add_test(tc, test_r16_a_copy_that_changed_on_its_way_is_not_installed);
    tcase_add_test(tc, test_r16_a_copy_that_is_not_the_one_offered_is_not_installed);
    tcase_add_loop_test(tc, test_r39_a_late_report_of_the_writer_is_not_the_new_databases, 0, 2);
    tcase_add_test(tc, test_s13_a_copy_with_scores_in_a_wrong_order_is_not_installed);
    tcase_add_test(tc, test_s16_a_copy_is_made_beside_a_writer_at_work);
    tcase_add_test(tc, test_r17_one_copy_is_enough_under_load);
    tcase_add_test(tc, test_r17_the_journal_is_released_in_an_idle_cluster);
    tcase_add_loop_test(tc, test_r17_writes_slow_down_behind_a_copy, 0, 2);
    tcase_add_test(tc, test_r24_a_copy_knows_what_was_answered);
    return tc;
}
