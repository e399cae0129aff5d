/* test_archive.c: the archive's log through failovers and failures of the store. story_end checks that the archive
 * equals the committed log and has no gap. */
#include "story.h"
#include "suites.h"

#include "command/hidden.h"
#include "replica/compaction.h"

#define WAIT_MS 20000u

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

static uint64_t first_index(const struct node *n)
{
    return hf_journal_first_index(hf_consensus_journal(story_member(n)));
}

static bool is_restorable(struct sim *s, void *node)
{
    (void)s;
    return status_of(node).progress.newest_index >= applied_index(node);
}

static struct hf_archive_head head_of(struct sim *s, const struct node *n)
{
    struct hf_archive archive = hf_sim_archive_open(s, n);
    struct hf_object_call call = {0};
    struct hf_archive_head head;

    ck_assert_msg(hf_archive_head_get(&archive, &head, &call) == 0, "%s", call.why);
    archive.store->close(archive.store);
    return head;
}

/* The first node does not step down soon when it is cut off. */
static void be_patient(struct sim *s, struct node *n, struct hf_consensus_config *c)
{
    (void)s;
    if (n->number == 0)
        c->election_timeout_ms = 8000;
}

static void set_interval(struct sim *s, unsigned ms)
{
    ck_assert_str_eq(story_askf(s, 0, HF_COMMAND_SETTING " config.archive-interval %u", ms), "OK");
}

/* The first of three nodes leads, and a fourth may join. */
static struct sim *begin(uint64_t seed, unsigned interval_ms)
{
    struct sim *s = story_new(seed);

    s->tune = be_patient;
    hf_sim_archive_begin(s);
    story_begin(s, 3, 4);
    if (story_leader_now(s) != &s->nodes[0])
        story_hand_over(s, &s->nodes[0]);
    story_connect(s, 0, &s->nodes[0]);
    set_interval(s, interval_ms);
    ck_assert_str_eq(story_ask(s, 0, HF_COMMAND_SETTING " config.archive " HF_SIM_ARCHIVE), "OK");
    story_wait(s, is_restorable, &s->nodes[0], WAIT_MS, "first base");
    story_run(s, 1100); /* the followers receive the progress */
    return s;
}

/* Without a hold, the journals would lose their present entries. */
static void fill_journals(struct sim *s)
{
    story_fill(s, "filler", 70, 20);
}

START_TEST(test_a_late_put_of_a_deposed_leader_replaces_nothing)
{
    struct sim *s = begin(11000, 30000);
    struct node *old = &s->nodes[0], *next;
    uint64_t put_ms = hf_sim_now_ms(s) + 3000;

    story_hang(s, old, "hf-archive", 3000);
    story_fill(s, "old", 15, 0); /* enough for an object */
    story_isolate(s, old);
    next = story_leader(s, old, WAIT_MS);
    story_connect(s, 0, next);
    story_fill(s, "new", 30, 0);
    story_run(s, 100);
    ck_assert_uint_gt(status_of(next).progress.archived_index, applied_index(old));
    ck_assert_uint_lt(hf_sim_now_ms(s), put_ms);
    story_run(s, put_ms + 100 - hf_sim_now_ms(s));
    ck_assert_int_eq(hf_consensus_role(story_member(old)), HF_ROLE_LEADER);
    story_end(s);
}
END_TEST

/* Some of these failures occur after the object has appeared, as when a reply is lost. */
START_TEST(test_each_operation_of_an_upload_fails_once)
{
    struct sim *s = begin(11010, 100);

    for (uint64_t n = 1; n <= 30; n++) {
        hf_sim_disk_fail(s->archive.disk, HF_SIM_ANY, n, HF_E_TIMEOUT, false);
        ck_assert_str_eq(story_askf(s, 0, "SET k %u", (unsigned)n), "OK");
        story_run(s, 600);
        ck_assert_uint_eq(hf_sim_disk_failures(s->archive.disk, NULL), n);
        story_wait(s, is_restorable, &s->nodes[0], WAIT_MS, "upload");
    }
    story_end(s);
}
END_TEST

START_TEST(test_followers_keep_their_journals_for_the_archive)
{
    struct sim *s = begin(11020, 500);
    struct node *next;

    hf_sim_archive_set_down(s, true);
    fill_journals(s);
    story_crash(s, &s->nodes[0]);
    next = story_leader(s, &s->nodes[0], WAIT_MS);
    hf_sim_archive_set_down(s, false);
    story_wait(s, is_restorable, next, WAIT_MS, "upload");
    story_end(s);
}
END_TEST

static bool is_voter(struct sim *s, void *data)
{
    const struct node *n = data;
    const struct raft_server *server = n->id != 0 ? hf_consensus_server(story_member(&s->nodes[0]), n->id) : NULL;

    hf_sim_watch(s);
    return server && server->role == RAFT_VOTER;
}

START_TEST(test_a_follower_archives_what_a_new_leader_lacks)
{
    struct sim *s = begin(11030, 500);
    struct node *joiner = &s->nodes[3];
    uint64_t archived;

    fill_journals(s);
    story_wait(s, is_restorable, &s->nodes[0], WAIT_MS, "upload");
    archived = applied_index(&s->nodes[0]);
    story_hang(s, &s->nodes[0], "hf-archive", 60000);
    story_fill(s, "unarchived", 20, 100);
    joiner->is_joiner = true;
    joiner->standing = STANDING_MEMBER;
    story_start(s, joiner);
    story_wait(s, is_voter, joiner, WAIT_MS, "fourth voter");
    ck_assert_uint_gt(first_index(joiner), archived + 1);
    story_hand_over(s, joiner);
    story_crash(s, &s->nodes[0]);
    story_wait(s, is_restorable, joiner, WAIT_MS, "upload");
    story_end(s);
}
END_TEST

START_TEST(test_a_deposed_leader_does_not_claim_that_the_archive_is_complete)
{
    struct sim *s = begin(11040, 100);
    struct node *old = &s->nodes[0];
    struct hf_env *env = hf_sim_node_env(old->fake);
    int64_t cut_ms;

    /* The second write is left for a round that begins after the cut. */
    ck_assert_str_eq(story_ask(s, 0, "SET k 1"), "OK");
    story_run(s, 30);
    ck_assert_str_eq(story_ask(s, 0, "SET k 2"), "OK");
    cut_ms = env->wall_ms(env);
    story_hang(s, &s->nodes[1], "hf-archive", 3000);
    story_hang(s, &s->nodes[2], "hf-archive", 3000);
    story_isolate(s, old);
    story_run(s, 2500);
    ck_assert_int_le(head_of(s, old).complete_ms, cut_ms + 10);
    story_end(s);
}
END_TEST

START_TEST(test_the_last_survivor_archives_what_was_acknowledged)
{
    struct sim *s = begin(11050, 30000);
    struct node *survivor = &s->nodes[2];

    story_fill(s, "k", 3, 200);
    ck_assert_uint_lt(head_of(s, survivor).index, applied_index(survivor));
    story_crash(s, &s->nodes[0]);
    story_crash(s, &s->nodes[1]);
    story_run(s, 5000);
    ck_assert_uint_eq(head_of(s, survivor).index, applied_index(survivor));
    story_end(s);
}
END_TEST

/* On the leader, and on a follower that leads afterwards. The interval is too long to help. */
START_TEST(test_a_compaction_waits_for_the_archive)
{
    struct sim *s = begin(11060 + (uint64_t)_i, 30000);
    struct node *n = &s->nodes[_i];
    uint64_t index;

    story_fill(s, "k", 3, 0);
    index = applied_index(&s->nodes[0]);
    (void)hf_compaction_start(hf_replica_compaction(n->node));
    for (unsigned waited_ms = 0; first_index(n) <= index; waited_ms += 10) {
        ck_assert_uint_lt(waited_ms, WAIT_MS);
        story_run(s, 10);
    }
    ck_assert_uint_ge(head_of(s, n).index, first_index(n));
    story_end(s);
}
END_TEST

static void put_head(struct sim *s, const struct node *n, const struct hf_archive_head *head)
{
    struct hf_archive archive = hf_sim_archive_open(s, n);
    struct hf_object_call call = {0};

    ck_assert_msg(hf_archive_head_put(&archive, head, &call) == 0, "%s", call.why);
    archive.store->close(archive.store);
}

static bool is_failing(struct sim *s, void *node)
{
    (void)s;
    return *status_of(node).error != 0;
}

/* Its time is current on every node, without an error. */
static void check_status(struct sim *s)
{
    for (const struct node *n = s->nodes; n < s->nodes + 3; n++) {
        struct hf_archiver_status status = status_of(n);

        ck_assert_msg(!*status.error && !*status.node_error, "%s%s", status.error, status.node_error);
        ck_assert_int_lt(status.now_ms - status.progress.newest_ms, 3000);
    }
}

START_TEST(test_an_idle_cluster_only_reads_the_head)
{
    struct sim *s = begin(11070, 1000);
    struct node *leader = &s->nodes[0];
    struct hf_archive_head early = head_of(s, leader), idle;
    uint64_t changes;

    ck_assert_str_eq(story_ask(s, 0, "SET k v"), "OK");
    story_run(s, 5000);
    idle = head_of(s, leader);
    ck_assert(idle.index == applied_index(leader) && idle.idle_until_ms > idle.complete_ms);
    changes = hf_sim_disk_changes(s->archive.disk);
    story_run(s, 130000); /* the followers test the head, which is too old for a cluster with writes */
    ck_assert_uint_eq(hf_sim_disk_changes(s->archive.disk), changes);
    check_status(s);

    put_head(s, leader, &early); /* the late request of a former leader */
    story_run(s, 14000);
    ck_assert_uint_eq(head_of(s, leader).index, idle.index);

    hf_sim_archive_set_down(s, true);
    story_wait(s, is_failing, leader, WAIT_MS, "error");
    hf_sim_archive_set_down(s, false);
    story_run(s, 12000);
    check_status(s);
    story_end(s);
}
END_TEST

START_TEST(test_an_idle_cluster_writes_the_head_hourly)
{
    struct sim *s = story_new(11080);
    struct node *n = &s->nodes[0];
    struct hf_archive_head first, second;

    hf_sim_archive_begin(s);
    story_begin(s, 1, 1);
    story_connect(s, 0, n);
    ck_assert_str_eq(story_ask(s, 0, HF_COMMAND_SETTING " config.archive " HF_SIM_ARCHIVE), "OK");
    story_run(s, 20000);
    first = head_of(s, n);
    story_run(s, 3600000);
    second = head_of(s, n);
    ck_assert(second.index == first.index && second.idle_until_ms > first.idle_until_ms);
    ck_assert(second.complete_ms > first.complete_ms + 3590000 && second.complete_ms <= first.idle_until_ms);
    story_end(s);
}
END_TEST

static bool is_unrestorable(struct sim *s, void *node)
{
    (void)s;
    return status_of(node).progress.newest_index == 0;
}

static bool take_name(void *data, const struct hf_archive_name *name)
{
    *(struct hf_archive_name *)data = *name;
    return false;
}

/* Its manifest, or a part. The interval is long, and no copy can be made at first. */
START_TEST(test_a_deleted_base_is_noticed_within_a_minute)
{
    struct sim *s = story_new(11090 + (uint64_t)_i);
    struct node *n = &s->nodes[0];
    struct hf_object_call call = {0};
    struct hf_archive_name name = {0};
    struct hf_archive archive;

    hf_sim_archive_begin(s);
    story_begin(s, 1, 1);
    story_connect(s, 0, n);
    set_interval(s, 30000);
    ck_assert_str_eq(story_ask(s, 0, HF_COMMAND_SETTING " config.archive " HF_SIM_ARCHIVE), "OK");
    story_wait(s, is_restorable, n, WAIT_MS, "first base");
    story_run(s, 100000);
    archive = hf_sim_archive_open(s, n);
    ck_assert_int_eq(hf_archive_list(&archive, _i == 0 ? HF_ARCHIVE_BASE : HF_ARCHIVE_PART, 0, take_name, &name, &call),
                     0);
    ck_assert_int_eq(hf_archive_remove(&archive, &name, &call), 0);
    story_hang(s, n, "hf-snapshot", 60000);
    story_wait(s, is_unrestorable, n, 59000, "the loss to be noticed");
    story_wait(s, is_restorable, n, 60000 + WAIT_MS, "new base");
    name.kind = HF_ARCHIVE_BASE; /* the final check would report the missing part */
    ck_assert_int_eq(hf_archive_remove(&archive, &name, &call), 0);
    archive.store->close(archive.store);
    story_end(s);
}
END_TEST

TCase *archive_cases(void)
{
    TCase *tc = tcase_create("archive");

    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_a_late_put_of_a_deposed_leader_replaces_nothing);
    tcase_add_test(tc, test_each_operation_of_an_upload_fails_once);
    tcase_add_test(tc, test_followers_keep_their_journals_for_the_archive);
    tcase_add_test(tc, test_a_follower_archives_what_a_new_leader_lacks);
    tcase_add_test(tc, test_a_deposed_leader_does_not_claim_that_the_archive_is_complete);
    tcase_add_test(tc, test_the_last_survivor_archives_what_was_acknowledged);
    tcase_add_loop_test(tc, test_a_compaction_waits_for_the_archive, 0, 2);
    tcase_add_test(tc, test_an_idle_cluster_only_reads_the_head);
    tcase_add_test(tc, test_an_idle_cluster_writes_the_head_hourly);
    tcase_add_loop_test(tc, test_a_deleted_base_is_noticed_within_a_minute, 0, 2);
    return tc;
}
