/* test_shards_archive.c: the restore points of the archive. story_end checks every history against the log of its
 * shard, and that a point has the last entries of all.
 *
 * With one voter, node i is shard i. Shard 0 has {b}, and shard 1 has {d}. */
#include "producers.h"
#include "suites.h"

#include "apply/internal.h"
#include "common/common.h"

#define WAIT_MS 20000u
#define ASKER   1 /* a client */

static struct hf_archiver_status status_of(const struct node *n)
{
    struct hf_archiver_status status;

    hf_archiver_status(hf_replica_archiver(n->node), &status);
    return status;
}

static uint64_t applied_index(const struct node *n)
{
    return hf_state_applied_index(hf_replica_state(n->node));
}

static struct hf_point point_of(const struct node *n)
{
    return hf_common_point(hf_replica_state(n->node)->store);
}

static bool count_object(void *data, const struct hf_archive_name *name)
{
    (void)name;
    ++*(unsigned *)data;
    return true;
}

static unsigned n_objects(struct sim *s, const struct node *n, enum hf_archive_kind kind)
{
    struct hf_archive archive = hf_sim_archive_open(s, n);
    struct hf_object_call call = {0};
    unsigned count = 0;

    ck_assert_int_eq(hf_archive_list(&archive, kind, 0, count_object, &count, &call), 0);
    archive.store->close(archive.store);
    return count;
}

/* Asserts that the last stored point is restorable, and returns it. It has no shards if there is none. */
static struct hf_archive_point last_point(struct sim *s)
{
    struct hf_archive_catalogs all = {.archive = hf_sim_archive_open(s, story_leader_of(s, 0))};
    struct hf_object_call call = {0};
    struct hf_archive_choice choice;
    int rc = hf_archive_point_find(&all, all.archive.history, INT64_MAX, NULL, &choice, &call);

    hf_archive_catalogs_free(&all);
    all.archive.store->close(all.archive.store);
    ck_assert_msg(choice.n_skipped == 0 && (rc == 0 || rc == HF_E_NOENT), "%s", choice.skipped);
    return choice.point;
}

/* One shard with an archive, and idle nodes. */
static struct sim *begin_one(unsigned voters, unsigned n_idle, const char *interval_ms, uint64_t seed)
{
    struct sim *s = story_new(seed);

    hf_sim_archive_begin(s);
    topics_begin_idle(s, voters, voters + n_idle);
    s->has_no_model = true;
    topics_set(s, "archive-interval", interval_ms);
    topics_set(s, "archive", HF_SIM_ARCHIVE);
    story_until(s, 100, status_of(story_leader_of(s, 0)).progress.newest_index != 0);
    story_assign(s, 0, voters, voters);
    return s;
}

static void synchronize(struct sim *s, struct node *n)
{
    const char *reply = topics_ask_at(s, n, "HF.ARCHIVE SYNC");

    ck_assert_msg(*reply >= '1' && *reply <= '9', "%s", reply);
}

/* Two shards with a restore point. */
static struct sim *begin_two(unsigned voters, unsigned n_idle, const char *interval_ms, uint64_t seed)
{
    struct sim *s = begin_one(voters, voters + n_idle, interval_ms, seed);

    story_split(s, 0, STORY_UPPER, voters, voters, STORY_COMPLETE);
    story_run(s, 3000);
    synchronize(s, story_leader_of(s, 1));
    story_connect(s, 0, story_leader_of(s, 0));
    story_connect(s, ASKER, story_leader_of(s, 0));
    return s;
}

/* Requests a point, and returns directly after shard 0 has applied its `pause` or its `resume`. */
static void run_into_point(struct sim *s, struct topics_answer *synced, bool is_resumed)
{
    const struct node *leader = story_leader_of(s, 0);
    uint64_t before = point_of(leader).id;

    ck_assert_str_eq(topics_ask(s, 0, "SET {b}k v"), "OK");
    topics_send(s, ASKER, synced, "HF.ARCHIVE SYNC");
    while (point_of(leader).id == before || (is_resumed && point_of(leader).until_ms != 0))
        ck_assert(story_step(s) && !synced->is_done);
}

static void keep_writing(struct sim *s, const char *key, unsigned seconds)
{
    for (unsigned i = 0; i < 4 * seconds; i++) {
        ck_assert_str_eq(topics_ask(s, 0, "SET %s %u", key, i), "OK");
        story_run(s, 250);
    }
}

START_TEST(test_r345_a_void_point_is_not_stored)
{
    struct sim *s = begin_two(1, 0, "60000", 34500);
    unsigned n_points = n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT);
    struct topics_answer synced;
    uint64_t void_index;

    run_into_point(s, &synced, true);
    story_cut_shards(s, 0, 1);
    void_index = point_of(&s->nodes[0]).index;
    ck_assert_str_eq(topics_ask(s, 0, "INCR {b}cause"), "1");
    ck_assert_str_eq(topics_ask_at(s, &s->nodes[1], "INCR {d}effect"), "1");
    story_heal_links(s);
    topics_await(s, &synced, WAIT_MS);
    ck_assert_uint_gt(last_point(s).shards[0].index, void_index);
    ck_assert_uint_eq(n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT), n_points + 1);
    story_end(s);
}
END_TEST

START_TEST(test_r346_no_point_precedes_the_base_of_a_child)
{
    struct sim *s = begin_one(1, 1, "500", 34600);
    struct topics_answer synced;

    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_hang(s, &s->nodes[1], "hf-base", 16000);
    story_continue(s, STORY_RESUMED);
    story_connect(s, 0, &s->nodes[0]);
    keep_writing(s, "{d}k", 3);
    ck_assert_uint_eq(n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT), 0);
    ck_assert_uint_eq(point_of(&s->nodes[0]).id, 0);
    story_connect(s, ASKER, &s->nodes[1]);
    topics_send(s, ASKER, &synced, "HF.ARCHIVE SYNC");
    ck_assert_str_eq(topics_await(s, &synced, WAIT_MS),
                     "TIMEOUT no restore point was stored: shard 1 has no base backup yet");
    synchronize(s, &s->nodes[1]);
    ck_assert_uint_eq(last_point(s).n_shards, 2);
    story_end(s);
}
END_TEST

/* Meanwhile, writes are not paused again. */
START_TEST(test_r346_a_point_waits_for_the_log_of_every_shard)
{
    struct sim *s = begin_two(1, 0, "500", 34601);
    uint64_t before = last_point(s).shards[0].index, id;

    story_hang(s, &s->nodes[1], "hf-archive", 19000);
    keep_writing(s, "{d}k", 2);
    id = point_of(&s->nodes[0]).id;
    keep_writing(s, "{d}k", 15);
    ck_assert_uint_eq(last_point(s).shards[0].index, before);
    ck_assert_uint_eq(point_of(&s->nodes[0]).id, id);
    ck_assert_uint_eq(status_of(&s->nodes[1]).summary->shards[1].condition, HF_ARCHIVER_LAGGING);
    story_until(s, 100, last_point(s).shards[0].index > before);
    story_end(s);
}
END_TEST

/* Shards 0 and 1 get a new base in each second, even while another one is down. */
static void keep_taking_bases(struct sim *s, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        ck_assert_str_eq(topics_ask(s, 0, "SET {b}k %u", i), "OK");
        keep_writing(s, "{d}k", 1);
        (void)topics_ask(s, 0, "HF.ARCHIVE BASE");
    }
}

START_TEST(test_r347_the_last_point_stays_restorable_while_a_shard_is_down)
{
    struct sim *s = begin_two(1, 1, "500", 34700);
    struct hf_archive_point point;

    story_assign(s, 1, 2, 1);
    story_split(s, 1, "12288-16383", 2, 1, STORY_COMPLETE);
    topics_set(s, "archive-retention", "3");
    synchronize(s, &s->nodes[2]);
    story_crash(s, &s->nodes[2]);
    story_run(s, 1000);
    point = last_point(s);
    keep_taking_bases(s, 12);
    ck_assert_uint_eq(point.n_shards, 3);
    ck_assert_uint_eq(last_point(s).shards[0].index, point.shards[0].index);
    ck_assert_uint_eq(n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT), 1);
    ck_assert_uint_gt(n_objects(s, &s->nodes[1], HF_ARCHIVE_BASE), 9);
    story_start(s, &s->nodes[2]);
    keep_taking_bases(s, 10);
    ck_assert_uint_lt(n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT), 10);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_lt(n_objects(s, &s->nodes[i], HF_ARCHIVE_BASE), 9);
    story_end(s);
}
END_TEST

START_TEST(test_r347_the_moment_before_the_first_split_stays_restorable)
{
    struct sim *s = begin_one(1, 1, "500", 34701);
    struct hf_archiver_status status;

    topics_set(s, "archive-retention", "3");
    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_hang(s, &s->nodes[1], "hf-base", 12000);
    story_continue(s, STORY_RESUMED);
    story_connect(s, 0, &s->nodes[0]);
    keep_taking_bases(s, 9);
    status = status_of(&s->nodes[0]);
    ck_assert_uint_eq(status.progress.newest_index, s->nodes[1].shard->fork_index - 1);
    ck_assert_uint_le(status.progress.oldest_index, status.progress.newest_index);
    story_until(s, 500, status_of(&s->nodes[0]).progress.oldest_index > status.progress.newest_index);
    story_end(s);
}
END_TEST

START_TEST(test_r348_an_idle_cluster_makes_no_point)
{
    struct sim *s = begin_two(3, 0, "500", 34800);
    struct node *leader = story_leader_of(s, 0), *other = story_leader_of(s, 1);
    unsigned n_points = n_objects(s, leader, HF_ARCHIVE_POINT), n_logs = n_objects(s, other, HF_ARCHIVE_LOG);
    uint64_t index = applied_index(leader);

    story_run(s, 30000);
    ck_assert_uint_eq(applied_index(leader), index);
    for (unsigned i = 0; i < 6; i++)
        ck_assert_int_lt(status_of(&s->nodes[i]).now_ms - status_of(&s->nodes[i]).progress.newest_ms, 2000);
    synchronize(s, other);
    ck_assert_uint_eq(applied_index(leader), index);
    ck_assert_str_eq(topics_ask(s, 0, "INCR {d}n"), "1");
    story_run(s, 5000);
    ck_assert_uint_eq(n_objects(s, leader, HF_ARCHIVE_POINT), n_points + 1);
    ck_assert_uint_le(n_objects(s, other, HF_ARCHIVE_LOG), n_logs + 2);
    ck_assert_uint_eq(last_point(s).shards[1].index, applied_index(other));
    story_end(s);
}
END_TEST

START_TEST(test_each_interval_with_writes_has_one_point_and_one_log_object)
{
    struct sim *s = begin_two(1, 0, "1000", 34801);
    unsigned n_points = n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT),
             n_logs = n_objects(s, &s->nodes[1], HF_ARCHIVE_LOG);

    keep_writing(s, "{d}k", 20);
    n_points = n_objects(s, &s->nodes[0], HF_ARCHIVE_POINT) - n_points;
    ck_assert(n_points >= 19 && n_points <= 22);
    ck_assert_uint_le(n_objects(s, &s->nodes[1], HF_ARCHIVE_LOG) - n_logs, n_points + 2);
    story_end(s);
}
END_TEST

/* story_end checks that its history does not exist. */
START_TEST(test_r350_the_child_of_a_canceled_split_writes_nothing)
{
    struct sim *s = begin_one(1, 1, "500", 35000);
    struct hf_archive_shard shard;
    struct hf_object_call call = {0};
    struct hf_archive archive;

    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_cut_shards(s, 0, 1);
    story_continue(s, STORY_DECIDED);
    story_heal_links(s);
    story_continue(s, STORY_COMPLETE);
    synchronize(s, &s->nodes[0]);
    ck_assert_ptr_null(status_of(&s->nodes[0]).summary);
    archive = hf_sim_archive_open(s, &s->nodes[0]);
    ck_assert_int_eq(hf_archive_shard_get(&archive, &shard, &call), HF_E_NOENT);
    archive.store->close(archive.store);
    story_end(s);
}
END_TEST

START_TEST(test_r350_a_child_names_its_parent)
{
    struct sim *s = begin_two(1, 0, "500", 35001);
    struct hf_archive archive = hf_sim_archive_open(s, &s->nodes[1]);
    struct hf_object_call call = {0};
    struct hf_archive_shard shard;
    struct hf_archive_log log;

    ck_assert_int_eq(hf_archive_shard_get(&archive, &shard, &call), 0);
    ck_assert_int_eq(hf_archive_log_look(&archive, 1, &log, &call), 0);
    archive.store->close(archive.store);
    ck_assert_str_eq(shard.parent, status_of(&s->nodes[0]).history);
    ck_assert_uint_eq(shard.fork_index, s->nodes[1].shard->fork_index);
    ck_assert_uint_eq(log.first_index, shard.fork_index + 2);
    ck_assert(shard.whole_index == 0 && shard.slots[1023] == 0 && shard.slots[1024] == 0xff);
    story_end(s);
}
END_TEST

/* The node of a client can lag, so the split may have finished before the request. */
START_TEST(test_r351_a_sync_of_one_shard_fails_after_the_first_split)
{
    struct sim *s = begin_one(1, 1, "500", 35100);
    struct topics_answer synced;

    story_split(s, 0, STORY_UPPER, 1, 1, STORY_FORKED);
    story_hang(s, &s->nodes[0], "hf-archive", 3000);
    story_connect(s, ASKER, &s->nodes[0]);
    topics_send(s, ASKER, &synced, "HF.ARCHIVE SYNC");
    story_continue(s, STORY_RESUMED);
    story_assert_begins(topics_await(s, &synced, WAIT_MS), "TIMEOUT");
    story_end(s);
}
END_TEST

START_TEST(test_r352_a_backup_waits_for_a_point_of_the_archive)
{
    struct sim *s = begin_two(1, 0, "60000", 35200);
    struct topics_answer synced;
    uint64_t index;

    run_into_point(s, &synced, true);
    story_hang(s, &s->nodes[1], "hf-state", 200);
    index = point_of(&s->nodes[0]).index;
    ck_assert_str_eq(topics_ask(s, 0, "HF.BACKUP POINT MAKE 17"), "OK");
    for (unsigned i = 0; i < 2; i++)
        ck_assert(point_of(&s->nodes[i]).id == 17 && point_of(&s->nodes[i]).index != 0);
    topics_await(s, &synced, WAIT_MS);
    ck_assert_uint_eq(last_point(s).shards[0].index, index);
    ck_assert_uint_eq(point_of(&s->nodes[0]).archive_index, index);
    story_end(s);
}
END_TEST

/* The producer could have read the result of a write that follows the point in shard 0. */
START_TEST(test_r353_a_kafka_producer_waits_for_the_resume_of_its_shard)
{
    struct sim *s = begin_two(1, 0, "60000", 35300);
    struct topics_answer synced, produced;
    uint64_t index;

    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE a"), "OK");
    story_connect(s, 2, &s->nodes[1]);
    run_into_point(s, &synced, true);
    story_cut_shards(s, 0, 1);
    index = applied_index(&s->nodes[1]);
    (void)topics_batch(NULL, "effect");
    topics_send(s, 2, &produced, "_produce a 0 1 @");
    story_run(s, 100);
    ck_assert_msg(!produced.is_done && applied_index(&s->nodes[1]) == index, "%s", produced.text);
    story_heal_links(s);
    topics_await(s, &produced, WAIT_MS);
    ck_assert_str_eq(topics_values(s, &s->nodes[1], "a", 0, false), "effect");
    story_end(s);
}
END_TEST

/* The write reaches shard 1 after `pause`, from a node that has not applied that yet. */
START_TEST(test_r354_a_forwarded_write_follows_resume_without_a_timer)
{
    struct sim *s = begin_two(3, 0, "60000", 35400);
    struct node *leader = story_leader_of(s, 1), *follower = &s->nodes[3] + (leader == &s->nodes[3]);
    struct topics_answer synced, written;
    uint64_t before = point_of(leader).id, resumed_ms;

    story_connect(s, 2, follower);
    story_hang(s, follower, "hf-state", 1000);
    run_into_point(s, &synced, false);
    while (point_of(leader).id == before)
        ck_assert(story_step(s));
    topics_send(s, 2, &written, "INCR {d}n");
    while (point_of(leader).until_ms != 0)
        ck_assert(story_step(s) && !written.is_done);
    resumed_ms = hf_sim_now_ms(s);
    while (applied_index(leader) == point_of(leader).index)
        ck_assert(story_step(s));
    ck_assert_uint_lt(hf_sim_now_ms(s) - resumed_ms, 10);
    story_end(s);
}
END_TEST

START_TEST(test_points_continue_after_a_failover_during_one)
{
    struct sim *s = begin_two(3, 0, "500", 34502 + (uint64_t)_i);
    struct node *victim = story_leader_of(s, _i % 2), *other = story_leader_of(s, 1 - _i % 2);
    struct topics_answer synced;
    uint64_t index;

    story_connect(s, ASKER, other);
    run_into_point(s, &synced, _i >= 2);
    story_crash(s, victim);
    topics_await(s, &synced, WAIT_MS);
    story_until(s, 100, strcmp(topics_ask_at(s, other, "SET {d}k v"), "OK") == 0);
    index = applied_index(story_leader_of(s, 1));
    story_until(s, 100, last_point(s).shards[1].index > index);
    story_end(s);
}
END_TEST

TCase *shard_archive_cases(void)
{
    TCase *tc = tcase_create("shard archive");

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_r345_a_void_point_is_not_stored);
    tcase_add_test(tc, test_r346_no_point_precedes_the_base_of_a_child);
    tcase_add_test(tc, test_r346_a_point_waits_for_the_log_of_every_shard);
    tcase_add_test(tc, test_r347_the_last_point_stays_restorable_while_a_shard_is_down);
    tcase_add_test(tc, test_r347_the_moment_before_the_first_split_stays_restorable);
    tcase_add_test(tc, test_r348_an_idle_cluster_makes_no_point);
    tcase_add_test(tc, test_each_interval_with_writes_has_one_point_and_one_log_object);
    tcase_add_test(tc, test_r350_the_child_of_a_canceled_split_writes_nothing);
    tcase_add_test(tc, test_r350_a_child_names_its_parent);
    tcase_add_test(tc, test_r351_a_sync_of_one_shard_fails_after_the_first_split);
    tcase_add_test(tc, test_r352_a_backup_waits_for_a_point_of_the_archive);
    tcase_add_test(tc, test_r353_a_kafka_producer_waits_for_the_resume_of_its_shard);
    tcase_add_test(tc, test_r354_a_forwarded_write_follows_resume_without_a_timer);
    tcase_add_loop_test(tc, test_points_continue_after_a_failover_during_one, 0, 4);
    return tc;
}
