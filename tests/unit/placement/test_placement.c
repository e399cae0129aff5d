/* test_placement.c: the steps that change the map, the cleanup, and the shares of maxmemory, on the store of shard 0.
 */
#include "apply/apply.h"
#include "base/mem.h"
#include "command/limit.h"
#include "command/stored_map.h"
#include "local/local.h"
#include "placement/step.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define UPPER "8192-16383"

static struct hf_store *store;
static char dir[32], path[64], reply[512];
static int64_t now_ms;

/* ---- running commands ---------------------------------------------------------------------------- */

static const char *keep_reply(struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    uint8_t tag = hf_read_u8(&in);

    if (tag == HF_REPLY_INT) {
        snprintf(reply, sizeof reply, "%" PRId64, (int64_t)hf_read_u64(&in));
    } else {
        struct hf_slice text = tag <= HF_REPLY_BULK ? hf_read_slice(&in) : hf_slice_str("");

        snprintf(reply, sizeof reply, "%.*s", (int)text.len, (const char *)text.ptr);
    }
    return reply;
}

static const char *run_row(const struct hf_command *row, const struct hf_args *args)
{
    struct hf_apply_result result = {0};
    struct hf_entry_writer w = {0};
    struct hf_plan plan = {0};
    char why[256];

    if (hf_command_plan(row, &plan, args) == 0) {
        struct hf_log_entry *e;

        hf_entry_begin(&w);
        ck_assert(hf_entry_add(&w, plan.op, hf_buf_slice(&plan.payload)));
        e = hf_entry_finish(&w, 1, now_ms, 1);
        e->index = hf_store_meta(store)->applied_index + 1;
        e->term = 1;
        ck_assert_msg(hf_apply_entry(store, e, &result, why, sizeof why) == 0, "%s", why);
        hf_log_entry_unref(e);
        keep_reply(hf_buf_slice(&result.replies.buf));
    } else {
        keep_reply(hf_buf_slice(&plan.refusal.buf));
    }
    hf_apply_result_free(&result);
    hf_entry_writer_free(&w);
    hf_plan_free(&plan);
    return reply;
}

/* Words are separated by spaces. */
static const char *run(const char *command)
{
    struct hf_reply none = {.discard = true};
    struct hf_slice words[8];
    struct hf_args args = {words, 0};
    const struct hf_command *row;

    while (*command) {
        size_t len = strcspn(command, " ");

        words[args.n++] = hf_slice(command, len);
        command += len + (command[len] == ' ');
    }
    row = hf_command_resolve_internal(&args);
    row = row ? row : hf_command_resolve(&args, &none);
    ck_assert_ptr_nonnull(row);
    return run_row(row, &args);
}

static const char *run_payload(uint16_t op, struct hf_slice payload)
{
    const struct hf_command *row = hf_command_by_op(op);
    struct hf_slice words[] = {hf_slice_str(row->name), payload};

    return run_row(row, &(struct hf_args){words, 2});
}

static const char *run_step(uint16_t op, const struct hf_map_step *step)
{
    struct hf_buf payload = {0};

    hf_map_step_put(&payload, step);
    run_payload(op, hf_buf_slice(&payload));
    hf_buf_free(&payload);
    return reply;
}

#define assert_has(text, part) ck_assert_msg(strstr(text, part) != NULL, "%s", reply)

/* ---- steps --------------------------------------------------------------------------------------- */

static struct hf_map *map;

static const struct hf_map *load_map(void)
{
    hf_free(map);
    map = hf_stored_map(store);
    return map;
}

static struct hf_slice setting(const char *name)
{
    struct hf_slice value;

    return hf_store_setting_get(store, hf_slice_str(name), &value) ? value : hf_slice_str("");
}

/* The node "nN" has the store id N. */
static void add_node(struct hf_map_shard *entry, unsigned n, uint64_t id, bool is_voter)
{
    struct hf_map_node *node = &entry->nodes[entry->n_nodes++];

    *node = (struct hf_map_node){.id = id, .store_id = n, .is_voter = is_voter, .machine = "m", .address = "h:1"};
    snprintf(node->name, sizeof node->name, "n%u", n);
}

static struct hf_map_step report_of(uint32_t shard)
{
    struct hf_map_step step = {.shard = shard, .entry = load_map()->shards[shard]};

    step.number = hf_report_base(&step.entry, setting(HF_SETTING_CLEANUP));
    return step;
}

static void end_cleanup(uint32_t shard)
{
    struct hf_map_step step = report_of(shard);

    step.entry.is_cleaning = false;
    ck_assert_str_eq(run_step(HF_OP_SHARD_REPORT, &step), "1");
}

static void join(unsigned n, uint64_t id)
{
    struct hf_map_step step = report_of(0);

    add_node(&step.entry, n, id, false);
    ck_assert_str_eq(run_step(HF_OP_SHARD_REPORT, &step), "1");
}

/* The child has the node N, and its incarnation begins with N. */
static const char *about_child(uint16_t op, unsigned n, const char *slots)
{
    struct hf_map_step step = {.text = hf_slice_str(slots), .entry.incarnation = {(uint8_t)n}};

    add_node(&step.entry, n, n, false);
    return run_step(op, &step);
}

/* Shard 0 has the voter n1, and n2 is assigned. */
static void setup_at(unsigned level)
{
    struct hf_map_step step = {0};
    char why[256];

    hf_commands_init();
    snprintf(dir, sizeof dir, "/tmp/hf-placement-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/state.db", dir);
    ck_assert_int_eq(
        hf_store_open(&(struct hf_store_config){.path = path, .memory_max = 64 << 20}, NULL, &store, why, sizeof why),
        0);
    now_ms = 1000000;
    snprintf(why, sizeof why, "_level %u", level);
    run(why);
    add_node(&step.entry, 1, 1, true);
    add_node(&step.entry, 2, 0, false);
    ck_assert_str_eq(run_step(HF_OP_SHARD_ASSIGN, &step), "OK");
}

static void setup(void)
{
    setup_at(HF_LEVEL_MAX);
}

static void teardown(void)
{
    static const char *const endings[] = {"", "-wal", "-shm", "-synced"};
    char file[80];

    hf_store_close(store);
    hf_free(map);
    map = NULL;
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        snprintf(file, sizeof file, "%s%s", path, endings[i]);
        (void)unlink(file);
    }
    ck_assert_int_eq(rmdir(dir), 0);
}

/* Deletes what the search finds, and returns the number of objects. */
static int64_t clean(void)
{
    struct hf_drop_search search = {0};
    struct hf_buf payload = {0};
    int64_t n = 0;

    while (search.kind != HF_DROP_END) {
        payload.len = 0;
        hf_drop_search_some(&search, store, &payload);
        n += strtoll(run_payload(HF_OP_SHARD_DROP, hf_buf_slice(&payload)), NULL, 10);
    }
    hf_buf_free(&payload);
    hf_buf_free(&search.name);
    return n;
}

/* ---- tests --------------------------------------------------------------------------------------- */

START_TEST(the_first_decision_is_final)
{
    join(3, 3);
    ck_assert_str_eq(about_child(HF_OP_SHARD_SPLIT, 3, UPPER), "1");
    ck_assert_str_eq(about_child(HF_OP_SHARD_SPLIT, 3, UPPER), "1");
    ck_assert_str_eq(about_child(HF_OP_SHARD_CANCEL, 3, ""), "0");
    ck_assert_str_eq(about_child(HF_OP_SHARD_FINISH, 3, ""), "0");
    ck_assert(!hf_map_is_sharded(load_map()));
    ck_assert_uint_eq(hf_cleanup_parse(setting(HF_SETTING_CLEANUP)).leaving[0], 3);
    join(4, 4);
    assert_has(about_child(HF_OP_SHARD_SPLIT, 4, UPPER), "TRYAGAIN shard 0 is still cleaning");
    end_cleanup(0);

    ck_assert_str_eq(about_child(HF_OP_SHARD_SPLIT, 4, UPPER), "1");
    ck_assert_str_eq(about_child(HF_OP_SHARD_FINISH, 3, ""), "0");
    ck_assert_str_eq(about_child(HF_OP_SHARD_CANCEL, 3, ""), "0");
    ck_assert(load_map()->split.is_pending);
    ck_assert_str_eq(about_child(HF_OP_SHARD_FINISH, 4, ""), "1");
    ck_assert_str_eq(about_child(HF_OP_SHARD_CANCEL, 4, ""), "1");
    ck_assert_uint_eq(load_map()->owners[8192], 1);
    ck_assert(map->shards[1].nodes[0].is_voter);
    ck_assert_uint_eq(map->shards[0].n_nodes, 2);
}
END_TEST

START_TEST(a_bad_split_changes_nothing)
{
    uint64_t version;

    join(3, 3);
    version = load_map()->version;
    assert_has(about_child(HF_OP_SHARD_SPLIT, 2, UPPER), "TRYAGAIN the map does not list n2");
    assert_has(about_child(HF_OP_SHARD_SPLIT, 1, UPPER), "TRYAGAIN the map does not list n1");
    assert_has(about_child(HF_OP_SHARD_SPLIT, 3, "0-5"), "slot 0");
    assert_has(about_child(HF_OP_SHARD_SPLIT, 3, "5-"), "ranges");
    ck_assert_uint_eq(load_map()->version, version);
    join(4, HF_SHARD_IDS);
    assert_has(about_child(HF_OP_SHARD_SPLIT, 3, UPPER), "ids must be below");
    ck_assert(!hf_map_is_sharded(load_map()));
}
END_TEST

/* R510 */
START_TEST(untagged_keys_and_the_tag_default_stay_together)
{
    join(3, 3);
    ck_assert_str_eq(about_child(HF_OP_SHARD_UNTAGGED, 3, "TOGETHER"), "OK");
    assert_has(about_child(HF_OP_SHARD_SPLIT, 3, "4096-8191"), "stays with the untagged keys");
    ck_assert_str_eq(about_child(HF_OP_SHARD_SPLIT, 3, UPPER), "1");
    assert_has(about_child(HF_OP_SHARD_UNTAGGED, 3, "SPREAD"), "cannot change");
    ck_assert_int_eq(load_map()->untagged, HF_UNTAGGED_TOGETHER);
}
END_TEST

/* The learner has lost its disk since the split was planned, and has joined again under its name. */
START_TEST(a_split_names_the_stores_of_its_learners)
{
    struct hf_map_step step = {.text = hf_slice_str(UPPER), .entry.incarnation = {3}};

    join(3, 3);
    add_node(&step.entry, 3, 3, false);
    step.entry.nodes[0].store_id++;
    assert_has(run_step(HF_OP_SHARD_SPLIT, &step), "TRYAGAIN the map does not list n3");
    ck_assert(!hf_map_is_sharded(load_map()));
}
END_TEST

START_TEST(the_map_has_limits)
{
    struct hf_buf scattered = {0};
    char slot[16];

    for (unsigned i = 10000; i < 12000; i += 2)
        hf_buf_printf(&scattered, "%u,", i);
    scattered.data[scattered.len - 1] = 0;
    for (unsigned n = 3; n < 3 + HF_SHARDS_MAX - 1; n++) {
        join(n, n);
        assert_has(about_child(HF_OP_SHARD_SPLIT, n, (const char *)scattered.data), "no room");
        snprintf(slot, sizeof slot, "%u", n);
        about_child(HF_OP_SHARD_SPLIT, n, slot);
        ck_assert_str_eq(about_child(HF_OP_SHARD_FINISH, n, ""), "1");
        end_cleanup(0);
        end_cleanup(n - 2);
    }
    join(100, 100);
    assert_has(about_child(HF_OP_SHARD_SPLIT, 100, UPPER), "at most 64 shards");
    hf_buf_free(&scattered);
}
END_TEST

START_TEST(an_outdated_report_is_ignored)
{
    struct hf_map_step old = report_of(0);

    join(3, 3);
    ck_assert_str_eq(run_step(HF_OP_SHARD_REPORT, &old), "0");
    ck_assert_uint_eq(load_map()->shards[0].n_nodes, 3);

    /* The entry of shard 0 is the same in both cleanups. */
    for (unsigned n = 3; n <= 4; n++) {
        about_child(HF_OP_SHARD_SPLIT, n, n == 3 ? UPPER : "100");
        ck_assert_str_eq(about_child(HF_OP_SHARD_FINISH, n, ""), "1");
        if (n == 4)
            break;
        old = report_of(0);
        old.entry.is_cleaning = false;
        end_cleanup(0);
        end_cleanup(1);
        ck_assert_uint_eq(setting(HF_SETTING_CLEANUP).len, 0);
        join(4, 4);
    }
    ck_assert_str_eq(run_step(HF_OP_SHARD_REPORT, &old), "0");
    ck_assert(load_map()->shards[0].is_cleaning);
}
END_TEST

/* The slot of "a" is 15495, and that of "b" is 3300. */
START_TEST(only_the_data_of_a_finished_split_is_deleted)
{
    struct hf_buf both = {0};

    run("SET a 1");
    run("SET b 1");
    run("SQL.DATABASE CREATE a");
    run("SQL.DATABASE CREATE b");
    for (const char *name = "ab"; *name; name++) {
        hf_buf_put_u8(&both, 0);
        hf_buf_put_slice(&both, hf_slice(name, 1));
    }
    join(3, 3);
    about_child(HF_OP_SHARD_SPLIT, 3, UPPER);
    ck_assert_int_eq(clean(), 0);
    ck_assert_str_eq(run_payload(HF_OP_SHARD_DROP, hf_buf_slice(&both)), "0");
    about_child(HF_OP_SHARD_FINISH, 3, "");
    ck_assert_str_eq(run_payload(HF_OP_SHARD_DROP, hf_buf_slice(&both)), "1");
    ck_assert_int_eq(clean(), 1);
    ck_assert_str_eq(run("GETDEL b"), "1");
    ck_assert_str_eq(run("SQL.DATABASE DROP b"), "OK");
    hf_buf_free(&both);
}
END_TEST

static void count_change(void *data, const struct hf_change *change)
{
    (void)change;
    ++*(unsigned *)data;
}

START_TEST(a_deletion_is_no_keyspace_event)
{
    unsigned n_changes = 0;

    join(3, 3);
    about_child(HF_OP_SHARD_SPLIT, 3, UPPER);
    about_child(HF_OP_SHARD_FINISH, 3, "");
    run("SET a 1");
    hf_store_note_changes(store, true);
    ck_assert_int_eq(clean(), 1);
    hf_store_take_changes(store, count_change, &n_changes);
    ck_assert_uint_eq(n_changes, 0);
}
END_TEST

START_TEST(the_share_of_maxmemory_falls_after_the_cleanup)
{
    teardown();
    setup_at(HF_LEVEL_SHARDS);
    run("_setting config.maxmemory 1000");
    join(3, 3);
    about_child(HF_OP_SHARD_SPLIT, 3, "4096-16383");
    ck_assert_uint_eq(hf_limit_of(store).bytes, 1000);
    about_child(HF_OP_SHARD_FINISH, 3, "");
    ck_assert_uint_eq(hf_limit_of(store).bytes, 1000);
    end_cleanup(0);
    ck_assert_uint_eq(hf_limit_of(store).bytes, 250);
    run("_setting config.maxmemory 1");
    ck_assert_uint_eq(hf_limit_of(store).bytes, 1);
    run("_level 7");
    run("_setting config.maxmemory 1000");
    ck_assert_uint_eq(hf_limit_of(store).bytes, 1000);
}
END_TEST

START_TEST(a_command_that_follows_the_first_split_is_refused)
{
    join(3, 3);
    about_child(HF_OP_SHARD_SPLIT, 3, UPPER);
    assert_has(run("HF.FOLLOW CLAIM source 1 0"), "several shards");
    assert_has(run("SWAPDB 0 1"), "several shards");
}
END_TEST

START_TEST(an_expired_lock_leaves_nothing)
{
    struct hf_map_step one = {.text = hf_slice_str("o n e"), .number = 100}, nobody = {0};

    ck_assert_str_eq(run_step(HF_OP_SHARD_LOCK, &one), "1");
    ck_assert_str_eq(run_step(HF_OP_SHARD_UNLOCK, &nobody), "0");
    ck_assert_uint_ne(setting(HF_SETTING_SHARD_LOCK).len, 0);
    now_ms += 100;
    ck_assert_str_eq(run_step(HF_OP_SHARD_UNLOCK, &nobody), "0");
    ck_assert_uint_eq(setting(HF_SETTING_SHARD_LOCK).len, 0);
}
END_TEST

START_TEST(damaged_steps_leave_a_valid_map)
{
    struct hf_buf payload = {0};
    struct hf_prng prng;

    hf_prng_seed(&prng, 58);
    join(3, 3);
    for (unsigned i = 0; i < 2000; i++) {
        struct hf_map_step step = report_of(0);
        uint16_t op = (uint16_t)(HF_OP_SHARD_ASSIGN + hf_prng_below(&prng, HF_OP_SHARD_DROP - HF_OP_SHARD_ASSIGN + 1));

        step.text = hf_slice_str(i % 2 != 0 ? UPPER : "n3");
        payload.len = 0;
        hf_map_step_put(&payload, &step);
        payload.data[hf_prng_below(&prng, payload.len)] = (uint8_t)hf_prng_next(&prng);
        payload.len -= i % 16 == 0 ? hf_prng_below(&prng, payload.len) : 0;
        run_payload(op, hf_buf_slice(&payload));
        ck_assert_msg(load_map() != NULL, "step %u", i);
    }
    hf_buf_free(&payload);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("placement");
    TCase *t = tcase_create("placement");
    SRunner *r;
    int failed;

    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, the_first_decision_is_final);
    tcase_add_test(t, a_bad_split_changes_nothing);
    tcase_add_test(t, untagged_keys_and_the_tag_default_stay_together);
    tcase_add_test(t, a_split_names_the_stores_of_its_learners);
    tcase_add_test(t, the_map_has_limits);
    tcase_add_test(t, an_outdated_report_is_ignored);
    tcase_add_test(t, only_the_data_of_a_finished_split_is_deleted);
    tcase_add_test(t, a_deletion_is_no_keyspace_event);
    tcase_add_test(t, the_share_of_maxmemory_falls_after_the_cleanup);
    tcase_add_test(t, a_command_that_follows_the_first_split_is_refused);
    tcase_add_test(t, an_expired_lock_leaves_nothing);
    tcase_add_test(t, damaged_steps_leave_a_valid_map);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
