/* test_records.c: the segment table in a real store, and the files on a simulated disk. */
#include "base/log.h"
#include "base/mem.h"
#include "records/internal.h"
#include "records/tiered.h"
#include "sim/world.h"
#include "store/store.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define DIR "/topics"

static char store_dir[64];
static struct hf_stats *stats;
static struct hf_store *store;
static struct hf_sim_world *world;
static struct hf_sim_node *node;
static struct hf_records *records;
static struct hf_records_changes changes;
static unsigned n_failed, n_synced, n_damaged;

static void on_room(void *data)
{
    (void)data;
}

static void on_failed(void *data, int err, const char *why)
{
    (void)data;
    ck_assert_int_eq(err, HF_E_IO);
    ck_assert_ptr_nonnull(strstr(why, DIR));
    n_failed++;
}

static void on_damage(void *data, const struct hf_block *block, int err)
{
    (void)data, (void)block, (void)err;
    n_damaged++;
}

static void start(struct hf_sim_disk *disk)
{
    node = hf_sim_node_new(world, 0);
    if (disk)
        hf_sim_node_set_fs(node, disk);
    else
        hf_sim_disk_be_strict(hf_sim_node_fs(node), 1);
    records = hf_records_open(hf_sim_node_env(node), DIR,
                              &(struct hf_records_events){.on_room = on_room, .on_failed = on_failed}, stats);
    hf_records_on_damage(records, on_damage, NULL);
}

static void stop(void)
{
    hf_records_close(records);
    ck_assert_int_eq(hf_sim_disk_open_files(hf_sim_node_fs(node)), 0);
    hf_sim_node_free(node);
}

static void lose_power(void)
{
    struct hf_sim_disk *disk = hf_sim_disk_crash(hf_sim_node_fs(node), NULL);

    stop();
    start(disk);
}

static void begin_entry(void)
{
    uint64_t index = hf_store_meta(store)->applied_index + 1;

    hf_store_begin(store, index, 1, (int64_t)index * 1000);
}

/* Ends the entry, passes its changes on and begins the next one. Returns the index of the first. */
static uint64_t next_entry(void)
{
    hf_store_end(store, hf_slice_str("entry"));
    hf_records_judge(store, &changes);
    hf_records_take(records, &changes);
    uint64_t index = hf_store_meta(store)->applied_index;
    begin_entry();
    return index;
}

static void set_up(void)
{
    char path[96], why[256];

    hf_log_silence(true);
    snprintf(store_dir, sizeof store_dir, "/tmp/hf-records-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(store_dir));
    snprintf(path, sizeof path, "%s/state.db", store_dir);
    stats = hf_stats_new();
    ck_assert_msg(hf_store_open(&(struct hf_store_config){.path = path}, stats, &store, why, sizeof why) == 0, "%s",
                  why);
    world = hf_sim_world_new(1);
    n_failed = n_synced = n_damaged = 0;
    start(NULL);
    begin_entry();
}

static void tear_down(void)
{
    static const char *const suffixes[] = {"", "-wal", "-shm", "-synced"};

    next_entry();
    ck_assert_int_eq(hf_store_error(store, NULL), 0);
    hf_store_abandon(store);
    stop();
    ck_assert_pstr_eq(hf_sim_world_left(world), NULL);
    hf_sim_world_free(world);
    hf_stats_free(stats);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        char *path = hf_asprintf("%s/state.db%s", store_dir, suffixes[i]);

        (void)unlink(path);
        hf_free(path);
    }
    ck_assert_int_eq(rmdir(store_dir), 0);
}

static void run(void)
{
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 3000);
}

static struct hf_block append(uint64_t segment, const char *text)
{
    struct hf_buf bytes = {0};

    hf_buf_put(&bytes, text, strlen(text));
    return hf_segment_append(store, &changes, 1, segment, &bytes);
}

static struct hf_block new_segment(const char *text)
{
    return append(hf_segment_create(store, 1), text);
}

static void on_synced(struct hf_records_sync *sync)
{
    (void)sync;
    n_synced++;
}

static void sync_all(void)
{
    struct hf_records_sync sync = {.cb = on_synced};
    unsigned before = n_synced;

    ck_assert(!hf_records_sync(records, &sync));
    run();
    ck_assert_uint_eq(n_synced, before + 1);
    ck_assert(hf_records_sync(records, &sync));
}

static int load(const struct hf_block *block)
{
    struct hf_buf bytes = {0};
    int err = hf_block_load(hf_sim_node_env(node)->fs, DIR, block, &bytes);

    hf_buf_free(&bytes);
    return err;
}

/* Describes each block by its text or its error. */
static void describe(struct hf_records_read *read)
{
    const uint8_t *at = read->bytes.data;

    for (uint32_t i = 0; i < read->n; at += read->blocks[i++].length) {
        if (read->errors[i] != 0)
            hf_buf_printf(read->data, "(%s)", hf_strerror(read->errors[i]));
        else
            hf_buf_put(read->data, at, read->blocks[i].length);
    }
}

static void on_read(struct hf_records_read *read)
{
    hf_buf_put_u8(read->data, 0);
    hf_buf_free(&read->bytes);
}

static void expect_read(const struct hf_block *blocks, uint32_t n, const char *expected)
{
    struct hf_buf text = {0};
    struct hf_records_read read = {.data = &text, .blocks = blocks, .n = n, .work = describe, .cb = on_read};

    hf_records_read(records, &read);
    run();
    ck_assert_str_eq((char *)text.data, expected);
    hf_buf_free(&text);
}

START_TEST(accounts_take_turns_and_a_waiting_read_can_be_canceled)
{
    struct hf_block blocks[] = {new_segment("a"), new_segment("b")};
    struct hf_records_read reads[5];
    struct hf_buf text = {0};

    next_entry();
    run();
    for (unsigned i = 0; i < 5; i++) {
        reads[i] = (struct hf_records_read){
            .data = &text, .blocks = &blocks[i / 4], .n = 1, .account = 1 + i / 4, .work = describe, .cb = on_read};
        hf_records_read(records, &reads[i]);
    }
    hf_records_cancel(records, &reads[2]);
    ck_assert_uint_eq(text.len, 1);
    run();
    ck_assert_uint_eq(text.len, 9);
    ck_assert_mem_eq(text.data, "\0a\0b\0a\0a\0", 9);
    hf_buf_free(&text);
}
END_TEST

START_TEST(the_table_lists_segments_and_blocks)
{
    uint64_t a = hf_segment_create(store, 1), b = hf_segment_create(store, 1), c = hf_segment_create(store, 1);
    struct hf_block blocks[4];
    struct hf_segment segment;

    for (unsigned i = 0; i < 300; i++) {
        ck_assert_uint_eq(append(a, "abc").position, 3 * i);
        append(c, "x");
    }
    ck_assert_uint_eq(hf_store_selected(store), 0);
    ck_assert(hf_segment_get(store, a, &segment) && segment.length == 900 && segment.n_blocks == 300);
    ck_assert(hf_segment_get(store, b, &segment) && segment.length == 0 && segment.n_blocks == 0);
    ck_assert_uint_eq(hf_segment_blocks(store, a, 254, blocks, 4), 4);
    ck_assert(blocks[0].position == 255 && blocks[3].position == 264);
    ck_assert(hf_block_matches(&blocks[3], hf_slice_str("abc")) && !hf_block_matches(&blocks[3], hf_slice_str("abd")));
    ck_assert_uint_eq(hf_segment_blocks(store, a, 894, blocks, 4), 2);
    ck_assert_uint_eq(hf_segment_blocks(store, b, 0, blocks, 4), 0);

    hf_segment_drop(store, &changes, 1, a);
    hf_segment_drop(store, &changes, 1, c);
    ck_assert(!hf_segment_get(store, a, &segment));
    ck_assert(hf_segment_next(store, 0, &segment) && segment.id == b);
    ck_assert(!hf_segment_next(store, b + 1, &segment));
    ck_assert_uint_eq(hf_segment_create(store, 1), c + 1);
}
END_TEST

START_TEST(names_of_files)
{
    static const char *const foreign[] = {"1.seg", "000000000001.seg.tmp", "0000000000001.seg", "000000000000.seg",
                                          "99999999999999999999.seg"};
    char *path = hf_segment_path("d", 42);
    uint64_t segment;

    ck_assert_str_eq(path, "d/000000000042.seg");
    ck_assert(hf_segment_parse_name(path + 2, &segment) && segment == 42);
    for (size_t i = 0; i < sizeof foreign / sizeof foreign[0]; i++)
        ck_assert(!hf_segment_parse_name(foreign[i], &segment));
    hf_free(path);
}
END_TEST

START_TEST(synced_blocks_survive_with_few_open_files)
{
    struct hf_block blocks[400];

    for (unsigned i = 0; i < 400; i++)
        blocks[i] = i < 200 ? new_segment("first") : append(blocks[i - 200].segment, "second");
    next_entry();
    run();
    ck_assert_int_le(hf_sim_disk_open_files(hf_sim_node_fs(node)), 32);
    sync_all();
    lose_power();
    for (unsigned i = 0; i < 400; i++)
        ck_assert_int_eq(load(&blocks[i]), 0);
}
END_TEST

START_TEST(a_file_of_an_earlier_process_gets_a_durable_name)
{
    struct hf_block block = new_segment("again");
    struct hf_buf bytes = {0};
    struct hf_sim_disk *disk;

    next_entry();
    run();
    disk = hf_sim_disk_exit(hf_sim_node_fs(node), NULL);
    stop();
    start(disk);
    hf_buf_put(&bytes, "again", 5);
    hf_records_write(records, block.segment, 0, &bytes);
    sync_all();
    lose_power();
    ck_assert_int_eq(load(&block), 0);
}
END_TEST

START_TEST(a_full_disk_is_retried_and_blocks_are_read_from_memory)
{
    struct hf_records_sync sync = {.cb = on_synced};
    struct hf_block blocks[] = {new_segment("one"), new_segment("two")};

    hf_sim_disk_fail(hf_sim_node_fs(node), HF_SIM_WRITE, 2, HF_E_NOSPC, true);
    next_entry();
    ck_assert(!hf_records_sync(records, &sync));
    expect_read(blocks, 2, "onetwo");
    ck_assert(hf_records_is_disk_full(records) && hf_records_unwritten_bytes(records) == 3 && n_synced == 0);

    hf_sim_disk_fail(hf_sim_node_fs(node), HF_SIM_WRITE, UINT32_MAX, HF_E_NOSPC, false);
    run();
    ck_assert(!hf_records_is_disk_full(records) && hf_records_unwritten_bytes(records) == 0 && n_synced == 1);
    lose_power();
    expect_read(blocks, 2, "onetwo");
    ck_assert_uint_eq(n_failed + n_damaged, 0);
}
END_TEST

START_TEST(a_failed_sync_is_final)
{
    struct hf_records_sync sync = {.cb = on_synced};

    new_segment("lost");
    next_entry();
    run();
    hf_sim_disk_fail(hf_sim_node_fs(node), HF_SIM_SYNC, 1, HF_E_NOSPC, false);
    ck_assert(!hf_records_sync(records, &sync));
    run();
    ck_assert(n_failed == 1 && n_synced == 0);
    ck_assert(!hf_records_finish(records));
}
END_TEST

START_TEST(finishing_writes_the_rest)
{
    struct hf_block blocks[100];

    for (unsigned i = 0; i < 100; i++)
        blocks[i] = new_segment("rest");
    next_entry();
    ck_assert(hf_records_finish(records));
    lose_power();
    for (unsigned i = 0; i < 100; i++)
        ck_assert_int_eq(load(&blocks[i]), 0);
}
END_TEST

START_TEST(damage_is_reported_and_never_served)
{
    struct hf_block blocks[] = {new_segment("flipped"), new_segment("sound"), new_segment("short"), new_segment("x")};
    struct hf_fs *fs = hf_sim_node_env(node)->fs;

    next_entry();
    sync_all();
    ck_assert(hf_sim_disk_flip(hf_sim_node_fs(node), DIR "/000000000001.seg", 3, 0));
    ck_assert(hf_sim_disk_shorten(hf_sim_node_fs(node), DIR "/000000000003.seg", 4));
    ck_assert_int_eq(fs->unlink(fs, DIR "/000000000004.seg"), 0);
    expect_read(blocks, 4, "(damaged data)sound(damaged data)(no such file or item)");
    ck_assert_uint_eq(n_damaged, 3);
}
END_TEST

START_TEST(a_file_outlives_the_commit_and_older_holds)
{
    struct hf_block dropped = new_segment("dropped"), undone = new_segment("undone");
    struct hf_records_hold older = {0}, newer = {0};
    uint64_t index;

    next_entry();
    hf_segment_drop(store, &changes, 1, dropped.segment);
    hf_store_save(store);
    hf_segment_drop(store, &changes, 1, undone.segment);
    hf_store_undo(store);
    index = next_entry();
    hf_records_on_durable(records, index - 1);
    run();
    ck_assert_int_eq(load(&dropped), 0);

    hf_records_hold(records, &older);
    hf_records_on_durable(records, index);
    hf_records_hold(records, &newer);
    run();
    ck_assert_int_eq(load(&dropped), 0);

    hf_records_release(records, &older);
    run();
    ck_assert_int_eq(load(&dropped), HF_E_NOENT);
    ck_assert_int_eq(load(&undone), 0);
    hf_records_release(records, &newer);
}
END_TEST

static void expect_no_deletion(struct hf_records_sync *sync)
{
    ck_assert_uint_eq(hf_counter_get(records->stats.deleted), 0);
    on_synced(sync);
}

/* With _i, the store is replaced during the deletion. */
START_TEST(blocks_are_written_during_the_deletion_of_a_large_file)
{
    struct hf_block dropped = new_segment("dropped");
    struct hf_records_sync sync = {.cb = expect_no_deletion};
    struct hf_buf end = {0};

    hf_buf_put_u8(&end, 1);
    hf_records_write(records, dropped.segment, 17u << 20, &end);
    next_entry();
    sync_all();
    hf_segment_drop(store, &changes, 1, dropped.segment);
    hf_records_on_durable(records, next_entry());
    if (_i)
        hf_records_keep_files(records);
    new_segment("new");
    next_entry();
    ck_assert(!hf_records_sync(records, &sync));
    run();
    ck_assert_uint_eq(n_synced, 2);
    ck_assert_int_eq(load(&dropped), _i ? 0 : HF_E_NOENT);
}
END_TEST

START_TEST(cleaning_spares_the_files_of_later_states)
{
    struct hf_block kept = new_segment("kept"), dropped = new_segment("same"), later = dropped;
    struct hf_buf bytes = {0};

    later.segment++;
    hf_buf_put(&bytes, "same", 4);
    hf_records_write(records, later.segment, 0, &bytes);
    hf_segment_drop(store, NULL, 1, dropped.segment);
    next_entry();
    run();
    hf_records_find_files(hf_sim_node_env(node)->fs, DIR, &changes);
    hf_records_on_durable(records, next_entry());
    run();
    ck_assert(load(&kept) == 0 && load(&dropped) == HF_E_NOENT && load(&later) == 0);
}
END_TEST

START_TEST(objects_are_abandoned_when_replaced_or_dropped)
{
    uint64_t id = new_segment("tiered").segment;
    struct hf_abandoned_object first, second;
    struct hf_segment segment;

    hf_segment_advance(store, &changes, 1, id, HF_SEGMENT_REMOTE);
    ck_assert(hf_segment_get(store, id, &segment) && segment.place == HF_SEGMENT_LOCAL);
    hf_segment_name_object(store, 1, id, "stale");
    hf_segment_name_object(store, 1, id, "used");
    hf_segment_advance(store, &changes, 1, id, HF_SEGMENT_UPLOADED);
    hf_segment_name_object(store, 1, id, "used");
    ck_assert(hf_segment_get(store, id, &segment) && segment.place == HF_SEGMENT_UPLOADED && segment.length == 6);
    ck_assert_str_eq(segment.object, "used");
    next_entry();
    hf_segment_drop(store, &changes, 1, id);

    ck_assert(hf_abandoned_next(store, NULL, &first) && hf_abandoned_next(store, &first, &second));
    ck_assert(strcmp(first.name, "stale") == 0 && first.since_ms == 1000);
    ck_assert(strcmp(second.name, "used") == 0 && second.since_ms == 2000);
    hf_abandoned_remove(store, 1, &first);
    hf_abandoned_remove(store, 1, &first);
    ck_assert(hf_abandoned_next(store, NULL, &first) && strcmp(first.name, "used") == 0);
    ck_assert(!hf_abandoned_next(store, &first, &second));
}
END_TEST

static void expect_use(uint64_t n_objects, uint64_t n_unused)
{
    struct hf_tiered_use use;

    ck_assert(!hf_tiered_use_at(store, 1, &use) && hf_tiered_use_at(store, 0, &use));
    ck_assert_str_eq(use.id, "0123456789abcdef");
    ck_assert_uint_eq(use.n_objects, n_objects);
    ck_assert_uint_eq(use.n_unused, n_unused);
}

START_TEST(a_key_is_needed_until_its_last_object_is_deleted)
{
    uint64_t a = new_segment("a").segment, b = new_segment("b").segment;
    struct hf_abandoned_object object;
    struct hf_tiered_use use;

    hf_segment_name_object(store, 1, a, "clear.seg");
    hf_segment_advance(store, &changes, 1, a, HF_SEGMENT_UPLOADED);
    ck_assert(!hf_tiered_use_at(store, 0, &use));
    hf_segment_name_object(store, 1, a, "a1.0123456789abcdef.seg");
    expect_use(0, 0);
    hf_segment_name_object(store, 1, a, "a2.0123456789abcdef.seg");
    hf_segment_advance(store, &changes, 1, a, HF_SEGMENT_UPLOADED);
    hf_segment_advance(store, &changes, 1, a, HF_SEGMENT_REMOTE);
    hf_segment_name_object(store, 1, b, "b.0123456789abcdef.seg");
    hf_segment_advance(store, &changes, 1, b, HF_SEGMENT_UPLOADED);
    expect_use(2, 1);
    hf_segment_drop(store, &changes, 1, a);
    expect_use(1, 2);
    ck_assert(hf_abandoned_next(store, NULL, &object));
    hf_abandoned_remove(store, 1, &object);
    hf_abandoned_remove(store, 1, &object);
    expect_use(1, 1);
    hf_abandoned_clear(store, 1);
    expect_use(1, 0);
    hf_segment_make_local(store, 1, b);
    expect_use(0, 0);
}
END_TEST

START_TEST(the_file_of_a_remote_segment_waits_for_the_tier)
{
    struct hf_block block = new_segment("tiered");
    uint64_t index;

    hf_segment_name_object(store, 1, block.segment, "object");
    hf_segment_advance(store, &changes, 1, block.segment, HF_SEGMENT_REMOTE);
    hf_segment_name_object(store, 1, block.segment, "late");
    ck_assert_uint_eq(hf_abandoned_count(store), 0);
    index = next_entry();
    ck_assert_uint_eq(hf_records_next_spare(records), 0);
    hf_records_on_durable(records, index);
    run();
    ck_assert_int_eq(load(&block), 0);
    ck_assert_uint_eq(hf_records_next_spare(records), block.segment);
    hf_records_end_spare(records, HF_SPARE_LATER);
    run();
    ck_assert_int_eq(load(&block), 0);
    ck_assert_uint_eq(hf_records_next_spare(records), block.segment);
    hf_records_end_spare(records, HF_SPARE_DELETE);
    run();
    ck_assert_int_eq(load(&block), HF_E_NOENT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("records");
    TCase *c = tcase_create("records");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, the_table_lists_segments_and_blocks);
    tcase_add_test(c, names_of_files);
    tcase_add_test(c, accounts_take_turns_and_a_waiting_read_can_be_canceled);
    tcase_add_test(c, synced_blocks_survive_with_few_open_files);
    tcase_add_test(c, a_file_of_an_earlier_process_gets_a_durable_name);
    tcase_add_test(c, a_full_disk_is_retried_and_blocks_are_read_from_memory);
    tcase_add_test(c, a_failed_sync_is_final);
    tcase_add_test(c, finishing_writes_the_rest);
    tcase_add_test(c, damage_is_reported_and_never_served);
    tcase_add_test(c, a_file_outlives_the_commit_and_older_holds);
    tcase_add_loop_test(c, blocks_are_written_during_the_deletion_of_a_large_file, 0, 2);
    tcase_add_test(c, cleaning_spares_the_files_of_later_states);
    tcase_add_test(c, objects_are_abandoned_when_replaced_or_dropped);
    tcase_add_test(c, a_key_is_needed_until_its_last_object_is_deleted);
    tcase_add_test(c, the_file_of_a_remote_segment_waits_for_the_tier);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
