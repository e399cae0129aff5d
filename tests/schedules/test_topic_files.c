/* test_topic_files.c: the segment files of topics through crashes, trims, copies and damage. Repairs are off unless a
 * case turns them on, so that they cannot hide a lost block. */
#include "suites.h"
#include "topics.h"

#include "base/mem.h"
#include "inspect/blocks.h"

#include <stdio.h>

#define LAGGARD 2 /* never the leader */

static void tune(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    c->election_timeout_ms = n->number == LAGGARD ? 60000 : 600;
}

/* Three nodes, and the topic t with three blocks in a segment. Returns the leader. */
static struct node *begin(struct sim *s)
{
    s->tune = tune;
    topics_begin(s, 3, 3);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t SET segment.bytes 3000"), "OK");
    ck_assert_ptr_ne(story_leader_now(s), &s->nodes[LAGGARD]);
    return story_leader_now(s);
}

static uint64_t applied(const struct node *n)
{
    return hf_state_applied_index(hf_replica_state(n->node));
}

static uint64_t counter(const struct node *n, const char *name, const char *labels)
{
    return hf_counter_get(hf_stats_counter(n->stats, name, labels, ""));
}

static bool has_caught_up(struct sim *s, void *node)
{
    return story_leader_now(s) && applied(node) >= applied(story_leader_now(s));
}

static bool has_committed(struct sim *s, void *node)
{
    const struct node *n = node;

    return has_caught_up(s, node) &&
           (uint64_t)hf_gauge_get(hf_stats_gauge(n->stats, "state_durable_index", NULL, "")) >= applied(n);
}

static void commit_on(struct sim *s, struct node *n)
{
    story_wait(s, has_committed, n, 20000, "commit of the store");
}

static void check_files(struct sim *s, struct node *n)
{
    hf_sim_check_segments(s, n);
    ck_assert_msg(!s->is_broken, "%s", s->complaint);
}

/* Valid until the next call. */
static const char *path_of(const struct node *n, uint64_t segment)
{
    static char text[64];
    char *path = hf_segment_path(hf_records_dir(hf_state_records(hf_replica_state(n->node))), segment);

    snprintf(text, sizeof text, "%s", path);
    hf_free(path);
    return text;
}

static bool has_file(const struct node *n, uint64_t segment)
{
    uint8_t byte;

    return hf_sim_disk_look(hf_sim_node_fs(n->fake), path_of(n, segment), 0, &byte, 1) == 1;
}

static void trim(struct sim *s, unsigned offset)
{
    char expected[16];

    snprintf(expected, sizeof expected, "%u", offset);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC TRIM t 0 %u", offset), expected);
}

static void end_with_records(struct sim *s, struct node *n, unsigned first, unsigned count)
{
    commit_on(s, n);
    story_run(s, 100);
    check_files(s, n);
    topics_check(s, n, "t", first, count);
    story_compare_digests(s);
    story_drop(s);
}

/* ---- crashes ------------------------------------------------------------------------------------------ */

static void without_redo(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->state.store.redo_rows_min = 0;
}

static void with_redo(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->state.store.redo_rows_min = 1;
    c->state.commit_interval_ms = 3000;
}

/* The blocks are still in memory (_i = 0), or were written a moment ago. */
START_TEST(test_a_power_loss_takes_no_block_of_a_commit)
{
    struct sim *s = story_new(9100 + (uint64_t)_i);
    struct node *f = &s->nodes[LAGGARD];

    s->sizes = without_redo;
    begin(s);
    if (_i == 0)
        story_hang(s, f, "hf-records", 5000);
    topics_fill(s, "t", 0, 30);
    if (_i == 0)
        story_run(s, 2000);
    else
        commit_on(s, f);
    story_crash(s, f);
    story_start(s, f);
    end_with_records(s, f, 0, 30);
}
END_TEST

START_TEST(test_a_redo_file_is_not_ahead_of_the_blocks)
{
    struct sim *s = story_new(9200);
    struct node *f = &s->nodes[LAGGARD];
    uint64_t before;

    s->sizes = with_redo;
    begin(s);
    commit_on(s, f);
    topics_fill(s, "t", 0, 4);
    story_run(s, 200);
    before = applied(f);
    ck_assert(!has_committed(s, f));
    story_hang(s, f, "hf-records", 5000);
    topics_fill(s, "t", 4, 12);
    story_run(s, 200);
    hf_sim_exit(s, f);
    story_start(s, f);
    ck_assert_uint_ge(applied(f), before);
    end_with_records(s, f, 0, 16);
}
END_TEST

/* ---- deleting files ----------------------------------------------------------------------------------- */

START_TEST(test_a_file_stays_until_its_trim_is_committed)
{
    struct sim *s = story_new(9300);
    struct node *f = &s->nodes[LAGGARD];

    s->sizes = without_redo;
    begin(s);
    topics_fill(s, "t", 0, 30);
    commit_on(s, f);
    story_hang(s, f, "hf-writer", 5000);
    trim(s, 24);
    story_wait(s, has_caught_up, f, 1000, "trim");
    story_run(s, 1000);
    story_isolate(s, f);
    hf_sim_exit(s, f);
    story_start(s, f);
    topics_check(s, f, "t", 0, 30);
    story_heal_links(s);
    end_with_records(s, f, 24, 6);
}
END_TEST

/* A transfer delivers blocks of a dropped segment and of a future one, and no copy follows. */
START_TEST(test_r80_a_late_block_does_not_bring_back_a_dropped_file)
{
    struct sim *s = story_new(9310);
    struct node *f = &s->nodes[LAGGARD];
    static const uint64_t segments[] = {1, 100};

    begin(s);
    topics_fill(s, "t", 0, 30);
    trim(s, 24);
    commit_on(s, f);
    story_until(s, 1, !has_file(f, 1));
    for (unsigned i = 0; i < 2; i++) {
        struct hf_buf bytes = {0};

        hf_buf_put(&bytes, "late", 4);
        hf_records_write(hf_state_records(hf_replica_state(f->node)), segments[i], 0, &bytes);
        story_until(s, 1, has_file(f, segments[i]));
    }
    topics_fill(s, "t", 30, 1);
    commit_on(s, f);
    story_until(s, 1, !has_file(f, 1));
    story_run(s, 100);
    ck_assert(has_file(f, 100));
    topics_check(s, f, "t", 24, 7);
    story_drop(s);
}
END_TEST

struct backup {
    struct hf_snapshot_request request;
    struct hf_snapshot_read read;
    struct hf_snapshot_reader *reader;
    bool is_done;
    int rc;
    size_t n;
};

static void on_copied(struct hf_snapshot_request *request, int rc, struct hf_snapshot_reader *reader, const char *why)
{
    struct backup *b = request->data;

    ck_assert_msg(rc == 0, "%s", why);
    b->reader = reader;
    b->is_done = true;
}

static void on_read(struct hf_snapshot_read *read, int rc, struct hf_slice bytes)
{
    struct backup *b = read->data;

    b->rc = rc;
    b->n = bytes.len;
    b->is_done = true;
}

static bool is_done(struct sim *s, void *backup)
{
    (void)s;
    return ((struct backup *)backup)->is_done;
}

START_TEST(test_a_file_stays_until_its_backup_ends)
{
    struct sim *s = story_new(9310);
    struct node *l = begin(s);
    struct backup b = {.request = {.data = &b, .cb = on_copied, .blocks = HF_BLOCKS_LOCAL}};

    topics_fill(s, "t", 0, 30);
    commit_on(s, l);
    b.request.at_least = applied(l);
    hf_snapshots_copy(hf_replica_snapshots(l->node), &b.request);
    story_wait(s, is_done, &b, 5000, "copy");
    trim(s, 24);
    commit_on(s, l);
    story_run(s, 1000);

    b.is_done = false;
    b.read = (struct hf_snapshot_read){
        .data = &b, .cb = on_read, .offset = hf_snapshot_reader_info(b.reader)->bytes, .n = 1u << 20};
    hf_snapshot_reader_read(b.reader, &b.read);
    story_wait(s, is_done, &b, 5000, "read");
    ck_assert_int_eq(b.rc, 0);
    ck_assert_uint_eq(b.n, hf_snapshot_reader_blocks(b.reader).bytes);
    ck_assert_uint_gt(b.n, 7 * TOPICS_BLOCK_BYTES);
    hf_snapshot_reader_close(b.reader);
    story_run(s, 12000);
    ck_assert(!has_file(l, 1));
    end_with_records(s, l, 24, 6);
}
END_TEST

/* ---- sealing ------------------------------------------------------------------------------------------ */

/* The script fills the tail with other bytes than those that follow at the same offsets. */
START_TEST(test_a_script_that_fails_seals_nothing)
{
    static const char script[] = "for i = 1, 12 do redis.call('HF.PRODUCE', 't', 'VALUE', string.rep('x', 300)) end "
                                 "error('failed on purpose')";
    struct hf_slice words[] = {hf_slice_str("EVAL"), hf_slice_str(script), hf_slice_str("0")};
    static struct topics_answer a;
    struct sim *s = story_new(9400);
    struct node *l = begin(s);

    topics_fill(s, "t", 0, 2);
    topics_send_words(s, 0, &a, &(struct hf_args){words, 3});
    ck_assert_ptr_nonnull(strstr(topics_await(s, &a, 5000), "failed on purpose"));
    commit_on(s, l);
    ck_assert(!has_file(l, 1));
    topics_fill(s, "t", 2, 10);
    end_with_records(s, l, 0, 12);
}
END_TEST

/* ---- copies ------------------------------------------------------------------------------------------- */

#define LAG 120u /* records */

static uint64_t first_in_journal(const struct node *n)
{
    return hf_journal_first_index(story_member(n)->journal);
}

/* The laggard has the first 30 records, and no journal has the next ones. Returns the leader. */
static struct node *begin_with_a_laggard(struct sim *s)
{
    struct node *l, *f = &s->nodes[LAGGARD];

    s->journal_max = 8u << 10;
    s->journal_pin = 512u << 10;
    s->chunk_bytes = 8u << 10;
    l = begin(s);
    topics_fill(s, "t", 0, 30);
    commit_on(s, f);
    story_isolate(s, f);
    topics_fill(s, "t", 30, LAG - 30);
    story_run(s, 5000); /* streams break, so their data does not arrive */
    ck_assert_uint_gt(first_in_journal(l), hf_journal_next_index(story_member(f)->journal));
    return l;
}

static bool is_in_phase(const struct node *n, const char *phase)
{
    struct hf_snapshot_progress p;

    return hf_snapshots_progress(hf_replica_snapshots(n->node), &p, 1) == 1 && strcmp(p.phase, phase) == 0;
}

static void reach(struct sim *s, const char *phase)
{
    uint64_t deadline = hf_sim_now_ms(s) + 20000;

    while (!is_in_phase(&s->nodes[LAGGARD], phase)) {
        ck_assert_msg(hf_sim_now_ms(s) < deadline, "the transfer does not reach the phase %s", phase);
        story_step(s);
    }
}

/* Stops the first round for 4 s, after the laggard has received its list. */
static void stall_the_round(struct sim *s)
{
    struct node *f = &s->nodes[LAGGARD];

    story_heal_links(s);
    reach(s, "segments");
    story_hang(s, f, "hf-snapshot", 4000);
    story_run(s, 100);
}

/* Returns when the database arrives. It names blocks that no round has fetched. */
static struct node *begin_the_last_round(struct sim *s)
{
    struct node *l = begin_with_a_laggard(s);

    stall_the_round(s);
    topics_fill(s, "t", LAG, 36);
    commit_on(s, l);
    reach(s, "receiving");
    return l;
}

static bool is_installing(struct sim *s, void *data)
{
    (void)data;
    return counter(&s->nodes[LAGGARD], "raft_state_installs_total", NULL) != 0;
}

/* The power fails when the copy is installed. With _i = 1, the disk was slow to take the last blocks. */
START_TEST(test_a_copy_is_not_installed_before_its_blocks)
{
    struct sim *s = story_new(9500 + (uint64_t)_i);
    struct node *f = &s->nodes[LAGGARD];

    begin_the_last_round(s);
    if (_i == 1)
        story_hang(s, f, "hf-records", 3000);
    story_wait(s, is_installing, NULL, 10000, "install");
    story_crash(s, f);
    story_start(s, f);
    end_with_records(s, f, 0, LAG + 36);
}
END_TEST

START_TEST(test_a_laggard_fetches_only_the_blocks_that_it_lacks)
{
    struct sim *s = story_new(9510);
    struct node *l = begin_with_a_laggard(s), *f = &s->nodes[LAGGARD];

    story_heal_links(s);
    story_wait(s, is_installing, NULL, 10000, "install");
    ck_assert_uint_eq(counter(f, "segment_written_bytes_total", NULL), counter(l, "segment_written_bytes_total", NULL));
    end_with_records(s, f, 0, LAG);
}
END_TEST

/* The laggard restarts after a round, and finds blocks that no commit names. */
START_TEST(test_r82_a_failed_sync_of_found_blocks_stops_the_node)
{
    struct sim *s = story_new(9520);
    struct node *f = &s->nodes[LAGGARD];

    begin_with_a_laggard(s);
    story_heal_links(s);
    reach(s, "receiving");
    hf_sim_exit(s, f);
    story_start(s, f);
    story_stop_probes(s, f);
    hf_sim_disk_fail_at(hf_sim_disk_of(f), HF_SIM_SYNC, path_of(f, 5), 1, HF_E_IO, false, 1);
    while (!f->has_failed && !is_installing(s, NULL))
        ck_assert(story_step(s));
    ck_assert_uint_eq(hf_sim_disk_failures(hf_sim_disk_of(f), NULL), 1);
    ck_assert(f->has_failed);
    hf_sim_exit(s, f);
    story_start(s, f);
    story_wait(s, is_installing, NULL, 20000, "install");
    story_crash(s, f);
    story_start(s, f);
    end_with_records(s, f, 0, LAG);
}
END_TEST

/* The leader also deletes blocks that are in the laggard's list. */
START_TEST(test_rounds_hold_neither_the_journal_nor_files)
{
    struct sim *s = story_new(9600);
    struct node *l = begin_with_a_laggard(s), *f = &s->nodes[LAGGARD];
    uint64_t last;

    stall_the_round(s);
    last = applied(l);
    topics_fill(s, "t", LAG, 80);
    trim(s, 96);
    commit_on(s, l);
    story_run(s, 1000);
    ck_assert(is_in_phase(f, "segments"));
    ck_assert_uint_gt(first_in_journal(l), last);
    ck_assert(!has_file(l, 5));
    story_wait(s, is_installing, NULL, 10000, "install");
    ck_assert_uint_eq(counter(l, "snapshot_transfers_failed_total", "direction=\"send\""), 0);
    end_with_records(s, f, 96, LAG + 80 - 96);
}
END_TEST

START_TEST(test_the_last_round_holds_its_files)
{
    struct sim *s = story_new(9610);
    struct node *l = begin_the_last_round(s), *f = &s->nodes[LAGGARD];

    story_hang(s, f, "hf-snapshot", 3000);
    trim(s, LAG + 30);
    commit_on(s, l);
    story_wait(s, is_installing, NULL, 10000, "install");
    ck_assert_uint_eq(counter(l, "snapshot_transfers_failed_total", "direction=\"send\""), 0);
    end_with_records(s, f, LAG + 30, 6);
}
END_TEST

/* ---- damage ------------------------------------------------------------------------------------------- */

enum damage { DAMAGE_BIT, DAMAGE_END, DAMAGE_FILE, DAMAGES };

/* Each kind affects the record with offset 20, which begins the last block of the second segment. */
static void damage(struct node *n, enum damage kind)
{
    struct hf_sim_disk *disk = hf_sim_node_fs(n->fake);

    if (kind == DAMAGE_BIT)
        ck_assert(hf_sim_disk_flip(disk, path_of(n, 2), 2300, 0));
    else if (kind == DAMAGE_END)
        ck_assert(hf_sim_disk_shorten(disk, path_of(n, 2), 2300));
    else
        ck_assert_int_eq(hf_sim_disk_ops(disk)->unlink(hf_sim_disk_ops(disk), path_of(n, 2)), 0);
}

static struct node *begin_with_repairs(struct sim *s)
{
    struct node *l;

    s->heals = true;
    l = begin(s);
    topics_fill(s, "t", 0, 30);
    for (unsigned i = 0; i < 3; i++)
        commit_on(s, &s->nodes[i]);
    story_run(s, 2000);
    return l;
}

static bool is_repaired(struct sim *s, void *node)
{
    const struct node *n = node;

    (void)s;
    return counter(n, "repaired_blocks_total", NULL) != 0 &&
           hf_gauge_get(hf_stats_gauge(n->stats, "damaged_blocks", NULL, "")) == 0;
}

/* The member that the leader asks first has the same damage. */
START_TEST(test_a_damaged_block_is_neither_served_nor_skipped)
{
    struct sim *s = story_new(9700 + (uint64_t)_i);
    struct node *l = begin_with_repairs(s), *other = &s->nodes[1 - l->number];

    damage(l, (enum damage)_i);
    damage(other, (enum damage)_i);
    ck_assert_msg(strncmp(topics_ask(s, 0, "HF.FETCH t 0 20"), "TRYAGAIN", 8) == 0, "%.300s", topics_last()->text);
    topics_check(s, l, "t", 24, 6);
    story_wait(s, is_repaired, l, 5000, "repair");
    story_wait(s, is_repaired, other, 5000, "repair of the member that was asked");
    check_files(s, other);
    end_with_records(s, l, 0, 30);
}
END_TEST

START_TEST(test_the_scrub_finds_a_damaged_block)
{
    struct sim *s = story_new(9710 + (uint64_t)_i);
    struct node *f = &s->nodes[LAGGARD];

    begin_with_repairs(s);
    damage(f, (enum damage)_i);
    hf_scrub_request(hf_replica_scrub(f->node));
    story_wait(s, is_repaired, f, 5000, "repair");
    ck_assert_int_eq(hf_scrub_status(hf_replica_scrub(f->node)).result, HF_SCRUB_DAMAGED);
    end_with_records(s, f, 0, 30);
}
END_TEST

/* Otherwise a scrub or a round that is slower than the producers would never end. */
START_TEST(test_a_list_of_blocks_ends_although_the_topic_grows)
{
    struct sim *s = story_new(9715);
    struct node *l = begin(s);
    const char *path = hf_state_path(hf_replica_state(l->node));
    struct hf_block_list list = {.n_max = 1};
    unsigned n = 0;
    char why[256];

    topics_fill(s, "t", 0, 12);
    for (; !list.is_last; n += list.n) {
        ck_assert_uint_lt(n, 3);
        commit_on(s, l);
        ck_assert_int_eq(hf_block_list_live(&list, path, hf_sim_vfs_name(l->vfs), why, sizeof why), 0);
        topics_fill(s, "t", 12 + 8 * n, 8);
    }
    ck_assert_uint_eq(n, 3);
    hf_block_list_free(&list);
    story_drop(s);
}
END_TEST

START_TEST(test_a_start_finds_a_short_or_missing_file)
{
    struct sim *s = story_new(9720 + (uint64_t)_i);
    struct node *f = &s->nodes[LAGGARD];

    begin_with_repairs(s);
    damage(f, (enum damage)_i);
    hf_sim_exit(s, f);
    story_start(s, f);
    story_wait(s, is_repaired, f, 5000, "repair");
    end_with_records(s, f, 0, 30);
}
END_TEST

/* The copy fails until the leader has repaired the block. */
START_TEST(test_a_copy_has_no_damaged_block)
{
    struct sim *s = story_new(9730);
    struct node *l;

    s->heals = true;
    l = begin_with_a_laggard(s);
    ck_assert(hf_sim_disk_flip(hf_sim_node_fs(l->fake), path_of(l, 5), 9, 0));
    story_heal_links(s);
    story_wait(s, is_installing, NULL, 20000, "install");
    check_files(s, &s->nodes[LAGGARD]);
    end_with_records(s, &s->nodes[LAGGARD], 0, LAG);
}
END_TEST

TCase *topic_file_cases(void)
{
    TCase *tc = tcase_create("topic_files");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_a_power_loss_takes_no_block_of_a_commit, 0, 4);
    tcase_add_test(tc, test_a_redo_file_is_not_ahead_of_the_blocks);
    tcase_add_test(tc, test_a_file_stays_until_its_trim_is_committed);
    tcase_add_test(tc, test_r80_a_late_block_does_not_bring_back_a_dropped_file);
    tcase_add_test(tc, test_a_file_stays_until_its_backup_ends);
    tcase_add_test(tc, test_a_script_that_fails_seals_nothing);
    tcase_add_loop_test(tc, test_a_copy_is_not_installed_before_its_blocks, 0, 2);
    tcase_add_test(tc, test_a_laggard_fetches_only_the_blocks_that_it_lacks);
    tcase_add_test(tc, test_r82_a_failed_sync_of_found_blocks_stops_the_node);
    tcase_add_test(tc, test_rounds_hold_neither_the_journal_nor_files);
    tcase_add_test(tc, test_the_last_round_holds_its_files);
    tcase_add_loop_test(tc, test_a_damaged_block_is_neither_served_nor_skipped, 0, DAMAGES);
    tcase_add_loop_test(tc, test_the_scrub_finds_a_damaged_block, 0, DAMAGES);
    tcase_add_loop_test(tc, test_a_start_finds_a_short_or_missing_file, DAMAGE_END, DAMAGES);
    tcase_add_test(tc, test_a_list_of_blocks_ends_although_the_topic_grows);
    tcase_add_test(tc, test_a_copy_has_no_damaged_block);
    return tc;
}
