/* test_convert.c: the conversion of a data directory in a fork and for an idle node, with a power loss at each step. */
#include "datadir/convert.h"
#include "entry/entry.h"
#include "offline_fixture.h"
#include "suites.h"

#define SPLIT_INDEX 7u
#define FORK_OP     273u
#define NEW_STORE   UINT64_C(0x9999)

/* Node 2 forks alone at SPLIT_INDEX. */
static struct hf_identity forking_identity(void)
{
    struct hf_identity id = offline_old_identity();

    id.unfinished = HF_UNFINISHED_FORK;
    id.shard = 3;
    id.split_version = 12;
    id.fork = (struct hf_fork){.parent = 1, .index = SPLIT_INDEX, .term = 2, .file_number = 1, .id_max = 9};
    memset(id.incarnation, 0x77, sizeof id.incarnation);
    id.members[0] = id.members[1];
    id.members[0].store_id = OLD_STORE;
    id.n_members = 1;
    return id;
}

static struct hf_identity load(struct offline_place *p)
{
    struct hf_identity id;

    ck_assert_msg(hf_identity_load_unfinished(p->fs, p->dir, &id, p->why, sizeof p->why) == 0, "%s", p->why);
    return id;
}

static int finish(struct offline_place *p)
{
    struct hf_identity id;
    int rc = hf_identity_load_unfinished(p->fs, p->dir, &id, p->why, sizeof p->why);

    return rc == 0 ? hf_convert_finish(p->env, p->dir, &id, FORK_OP, NEW_STORE, p->why, sizeof p->why) : rc;
}

/* Like a running node and its next start. */
static int mark_and_finish(struct offline_place *p, const struct hf_identity *next)
{
    struct hf_identity id;
    int rc = hf_identity_load_unfinished(p->fs, p->dir, &id, p->why, sizeof p->why);

    if (rc == 0 && id.shard == 0 && !id.is_idle)
        rc = hf_identity_save(p->fs, p->dir, next);
    return rc == 0 ? finish(p) : rc;
}

/* ---- the fork ------------------------------------------------------------------------------------- */

static int put_new_entry(void *data, struct hf_log_entry *e)
{
    if (e->index > SPLIT_INDEX) {
        hf_buf_put_u64(data, e->index);
        hf_buf_put_u64(data, e->term);
        hf_buf_put(data, e->data, e->len);
    }
    return 0;
}

static void count_op(void *data, uint16_t op)
{
    ck_assert_uint_eq(op, FORK_OP);
    ++*(unsigned *)data;
}

static int act_fork(struct offline_place *p, uint64_t seed)
{
    struct hf_identity next = forking_identity();

    (void)seed;
    return mark_and_finish(p, &next);
}

static enum offline_stage judge_fork(struct offline_place *p)
{
    struct hf_identity id = load(p);
    unsigned n_ops = 0;
    int rc;
    struct hf_offline_summary s = offline_look(p, &rc);

    if (id.unfinished == HF_UNFINISHED_FORK) {
        ck_assert_int_eq(rc, HF_E_AGAIN);
        offline_check_refused(p, "new shard");
        return UNFINISHED;
    }
    ck_assert_msg(rc == 0, "%s", p->why);
    if (id.shard == 0) {
        offline_check_old(&s);
        return BEFORE;
    }
    ck_assert(!id.is_idle && id.store_id == OLD_STORE && id.incarnation[0] == 0x77 && id.split_version == 12);
    ck_assert_uint_eq(s.shard, 3);
    ck_assert_uint_eq(s.last_index, SPLIT_INDEX + 2);
    ck_assert_uint_eq(s.last_term, 3);
    ck_assert_uint_eq(s.configuration_index, SPLIT_INDEX + 1);
    ck_assert_int_eq(hf_offline_visit_ops(p->fs, p->dir, SPLIT_INDEX, count_op, &n_ops), 0);
    ck_assert_uint_eq(n_ops, 1);
    return DONE;
}

static void finish_fork(struct offline_place *p)
{
    offline_check_leads_alone(p, 2, 5, SPLIT_INDEX + 2);
}

START_TEST(test_fork_survives_a_crash_at_any_step)
{
    offline_crash_everywhere(&(struct offline_crash_case){offline_build, act_fork, judge_fork, finish_fork});
}
END_TEST

/* The nodes have stored different amounts of the parent's log after the split. */
START_TEST(test_all_nodes_append_the_same_entries)
{
    static const uint64_t last[] = {SPLIT_INDEX, SPLIT_INDEX + 1, 300};
    struct hf_buf entries[3] = {{0}};

    for (unsigned i = 0; i < 3; i++) {
        struct hf_identity id = forking_identity(), old = offline_old_identity();
        struct offline_part first = {.index = 1};
        struct offline_place p;

        offline_open_simulated(&p, 1 + i);
        offline_build(&p);
        offline_put_configuration(&first.bytes, offline_three, NULL, 3);
        offline_write_journal(&p, 1, last[i], 2, &first, 1);
        memcpy(id.members, old.members, sizeof id.members);
        id.n_members = 3;
        id.node_id = i + 1;
        id.store_id = 100 + i;
        ck_assert_msg(mark_and_finish(&p, &id) == 0, "%s", p.why);
        ck_assert_int_eq(hf_offline_visit_entries(p.fs, p.dir, put_new_entry, &entries[i]), 0);
        ck_assert(entries[i].len > 0 && hf_slice_eq(hf_buf_slice(&entries[i]), hf_buf_slice(&entries[0])));
        ck_assert_ptr_nonnull(memmem(entries[i].data, entries[i].len, "removed-9:0", 11));
        hf_buf_free(&first.bytes);
        offline_close(&p);
    }
    for (unsigned i = 0; i < 3; i++)
        hf_buf_free(&entries[i]);
}
END_TEST

START_TEST(test_a_directory_that_does_not_fit_becomes_idle)
{
    struct hf_identity id = forking_identity();
    struct offline_place p;

    offline_open_simulated(&p, 1);
    offline_build(&p);
    if (_i == 0)
        id.fork.file_number = 2; /* another database */
    else if (_i == 1)
        id.fork.index = 4; /* the marker is later */
    else if (_i == 2)
        id.fork.index = OLD_LAST + 1;
    else
        ck_assert(hf_sim_disk_flip(p.disk, "/d/journal/0000000000000001.seg", 30, 1));
    ck_assert_msg(mark_and_finish(&p, &id) == 0, "%s", p.why);
    id = load(&p);
    ck_assert(id.is_idle && id.store_id == NEW_STORE && id.former_store_id == OLD_STORE);
    ck_assert_uint_eq(id.shard, 1);
    ck_assert(!offline_has_file(&p, "/d/state-1.db"));
    offline_close(&p);
}
END_TEST

START_TEST(test_a_full_disk_leaves_the_fork_unfinished)
{
    struct hf_identity id = forking_identity();
    struct offline_place p;

    offline_open_simulated(&p, 1);
    offline_build(&p);
    ck_assert_int_eq(hf_identity_save(p.fs, p.dir, &id), 0);
    hf_sim_disk_limit(p.disk, 1);
    ck_assert_int_eq(finish(&p), HF_E_NOSPC);
    hf_sim_disk_limit(p.disk, 0);
    ck_assert_int_eq(judge_fork(&p), UNFINISHED);
    ck_assert_msg(finish(&p) == 0, "%s", p.why);
    ck_assert_int_eq(judge_fork(&p), DONE);
    offline_close(&p);
}
END_TEST

/* ---- an idle node --------------------------------------------------------------------------------- */

static void prepare_idle(struct offline_place *p)
{
    offline_build(p);
    offline_write_file(p, "/d/ballast", "reserve");
    offline_write_file(p, "/d/unconfirmed", "");
    offline_write_file(p, "/d/backed-up", "");
    offline_write_file(p, "/d/scrubbed", "");
    offline_write_file(p, "/d/state-1.db-shm", "");
    offline_write_file(p, "/d/state-1.db-redo-1", "rows");
    offline_write_file(p, "/d/state-2.db", "a rewrite");
    ck_assert_int_eq(p->fs->mkdir(p->fs, "/d/node-1"), 0);
    offline_write_file(p, "/d/node-1/state-1.db", "of another node");
    ck_assert_int_eq(p->fs->sync_dir(p->fs, "/d/node-1"), 0);
    ck_assert_int_eq(p->fs->sync_dir(p->fs, "/d"), 0);
}

static int act_idle(struct offline_place *p, uint64_t seed)
{
    struct hf_identity old = offline_old_identity(), next = hf_convert_to_idle(&old, NEW_STORE);

    (void)seed;
    return mark_and_finish(p, &next);
}

static enum offline_stage judge_idle(struct offline_place *p)
{
    struct hf_identity id = load(p);
    char names[512], journal[512];
    int rc;

    if (!id.is_idle) {
        struct hf_offline_summary s = offline_look(p, &rc);

        ck_assert_msg(rc == 0, "%s", p->why);
        offline_check_old(&s);
        return BEFORE;
    }
    ck_assert(id.node_id == 0 && id.store_id == NEW_STORE && id.former_store_id == OLD_STORE);
    ck_assert_str_eq(id.name, "2");
    ck_assert_str_eq(id.address, "b:1");
    ck_assert_uint_eq(id.n_members, 2);
    offline_names(p, "/d", names, sizeof names);
    offline_names(p, "/d/journal", journal, sizeof journal);
    return *journal || strstr(names, ".db") || strstr(names, "CURRENT") || strstr(names, "ballast") ||
                   strstr(names, "unconfirmed")
               ? UNFINISHED
               : DONE;
}

static void finish_idle(struct offline_place *p)
{
    int rc;

    ck_assert(offline_look(p, &rc).is_idle);
    ck_assert_msg(rc == 0, "%s", p->why);
    ck_assert(offline_has_file(p, "/d/holdfast.conf"));
    ck_assert(offline_has_file(p, "/d/node-1/state-1.db"));
}

START_TEST(test_deletion_survives_a_crash_at_any_step)
{
    offline_crash_everywhere(&(struct offline_crash_case){prepare_idle, act_idle, judge_idle, finish_idle});
}
END_TEST

/* ---- the identity --------------------------------------------------------------------------------- */

static unsigned stored_version(struct offline_place *p)
{
    uint8_t header[8];

    ck_assert_uint_eq(hf_sim_disk_look(p->disk, "/d/identity", 0, header, sizeof header), sizeof header);
    return header[4];
}

START_TEST(test_only_an_identity_with_shards_has_the_new_version)
{
    struct offline_place p;

    offline_open_simulated(&p, 1);
    offline_build(&p);
    for (uint32_t level = 0; level <= HF_LEVEL_MAX; level += level == 0 ? 2 : 1) {
        struct hf_identity id = offline_old_identity();

        id.level = level;
        ck_assert_int_eq(hf_identity_save(p.fs, p.dir, &id), 0);
        ck_assert_uint_eq(stored_version(&p), level == 0 ? 1 : level);
        id.shard = 63;
        id.is_assigned = true;
        ck_assert_int_eq(hf_identity_save(p.fs, p.dir, &id), 0);
        ck_assert_uint_ge(stored_version(&p), HF_LEVEL_SHARDS);
        id = load(&p);
        ck_assert(id.level == level && id.shard == 63 && id.is_assigned && !id.is_idle);
    }
    offline_close(&p);
}
END_TEST

Suite *convert_suite(void)
{
    Suite *s = suite_create("convert");
    TCase *t = tcase_create("convert");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, test_fork_survives_a_crash_at_any_step);
    tcase_add_test(t, test_all_nodes_append_the_same_entries);
    tcase_add_loop_test(t, test_a_directory_that_does_not_fit_becomes_idle, 0, 4);
    tcase_add_test(t, test_a_full_disk_leaves_the_fork_unfinished);
    tcase_add_test(t, test_deletion_survives_a_crash_at_any_step);
    tcase_add_test(t, test_only_an_identity_with_shards_has_the_new_version);
    suite_add_tcase(s, t);
    return s;
}
