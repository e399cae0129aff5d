/* test_replay.c: a store plays the node and writes an archive in memory, with one entry in each object. The replay must
 * arrive at that store's digests and segment files. */
#include "../archive/memory_store.h"
#include "base/mem.h"
#include "command/operation.h"
#include "local/local.h"
#include "replay/applier.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "uv/uv_env.h"

#include <check.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#define ENTRIES_MAX 32
#define PART_BYTES  7000u /* so that parts end inside blocks, and blocks inside parts */

enum digest { RIGHT, ABSENT, WRONG };

static struct memory_store memory;
static struct hf_archive archive;
static struct hf_archive_log last;
static struct hf_archive_catalog catalog;
static struct hf_object_call call;
static struct hf_fs fs;
static struct applier node;
static struct hf_replay result;
static struct hf_replay_options options;
static uint8_t digests[ENTRIES_MAX][16];
static char dir[64], database[80], topics[80], work[80], why[HF_WHY_BYTES];

static void add_command(struct hf_entry_writer *w, char *text)
{
    struct hf_slice words[8];
    struct hf_args args = {words, 0};
    struct hf_plan plan = {0};
    const struct hf_command *command;

    for (char *word; (word = strsep(&text, " ")) != NULL;)
        words[args.n++] = hf_slice_str(word);
    command = hf_command_resolve(&args, &plan.refusal);
    ck_assert(command && hf_command_plan(command, &plan, &args) == 0);
    ck_assert(hf_entry_add(w, plan.op, hf_buf_slice(&plan.payload)));
    hf_plan_free(&plan);
}

/* Applies and archives one entry of commands that are separated by semicolons. Returns its index. */
static uint64_t run(enum digest kind, const char *commands)
{
    struct hf_archive_writer *writer = hf_archive_writer_new();
    uint64_t index = hf_store_meta(node.store)->applied_index + 1;
    char *copy = hf_strdup(commands), *rest = copy;
    struct hf_entry_writer w = {0};
    struct hf_buf object = {0};
    struct hf_log_entry *e;

    hf_entry_begin(&w);
    while (rest)
        add_command(&w, strsep(&rest, ";"));
    e = hf_entry_finish(&w, index, 1000 * (int64_t)index, index);
    e->index = index;
    e->term = 1;
    ck_assert_msg(applier_apply(&node, e, HF_ENTRY_COMMANDS_MAX, &(struct hf_apply_notes){0}) == 0, "%s", why);
    memcpy(digests[index], hf_store_meta(node.store)->digest, sizeof digests[index]);
    hf_archive_writer_begin(writer, last.sequence ? &last : NULL, 1, 0, 0);
    hf_archive_writer_add(writer, e, kind == ABSENT ? NULL : digests[kind == RIGHT ? index : 0]);
    hf_archive_writer_finish(writer, &archive, &last, &object);
    ck_assert_int_eq(hf_archive_log_put(&archive, last.sequence, hf_buf_slice(&object), &call), 0);
    hf_archive_writer_free(writer);
    hf_entry_writer_free(&w);
    hf_log_entry_unref(e);
    hf_buf_free(&object);
    hf_free(copy);
    return index;
}

static uint64_t produce(int bytes)
{
    char *command = hf_asprintf("HF.PRODUCE t VALUE %0*d", bytes, bytes);
    uint64_t index = run(RIGHT, command);

    hf_free(command);
    return index;
}

/* Appends the blocks that the database names, each of which is checked against its hash. */
static void read_blocks(const char *path, const char *from, struct hf_buf *out)
{
    struct hf_block_walk walk = {.database = path};
    const struct hf_block *block;

    while (hf_block_walk_next(&walk, &block, why, sizeof why) == 0 && block)
        ck_assert_int_eq(hf_block_load(&fs, from, block, out), 0);
    ck_assert(walk.list.is_last);
    hf_block_list_free(&walk.list);
}

static struct hf_archive_base take_base(void)
{
    struct hf_archive_base base = {.index = hf_store_meta(node.store)->applied_index, .records = HF_BACKUP_ALL_RECORDS};
    struct hf_buf stream = {0};

    memcpy(base.digest, hf_store_meta(node.store)->digest, sizeof base.digest);
    ck_assert_int_eq(applier_commit(&node), 0);
    applier_close(&node);
    ck_assert_int_eq(hf_fs_read_all(&fs, database, 1u << 20, &stream), 0);
    base.database_bytes = stream.len;
    read_blocks(database, topics, &stream);
    base.record_bytes = stream.len - base.database_bytes;
    for (size_t at = 0; at < stream.len; at += PART_BYTES) {
        struct hf_slice part = hf_slice(stream.data + at, stream.len - at < PART_BYTES ? stream.len - at : PART_BYTES);

        ck_assert_int_eq(hf_archive_part_put(&archive, &base, at, part, &call), 0);
    }
    ck_assert_int_eq(hf_archive_base_put(&archive, &base, &call), 0);
    ck_assert_int_eq(applier_open(&node, database, &fs, topics, 0, why), 0);
    hf_buf_free(&stream);
    return base;
}

/* Entry 1 is not archived. */
static void set_up(void)
{
    snprintf(dir, sizeof dir, "/tmp/holdfast-replay-test-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(database, sizeof database, "%s/node.db", dir);
    snprintf(topics, sizeof topics, "%s/topics", dir);
    snprintf(work, sizeof work, "%s/work", dir);
    memory_store_init(&memory);
    archive = (struct hf_archive){.store = &memory.store, .history = "00112233445566778899aabbccddeeff"};
    last = (struct hf_archive_log){0};
    options = (struct hf_replay_options){.dir = work, .needs_records = true, .is_quiet = true};
    ck_assert_int_eq(applier_open(&node, database, &fs, topics, 0, why), 0);
    hf_store_begin(node.store, 1, 1, 1);
    hf_store_setting_put(node.store, hf_slice_str("level"), hf_slice_str("5"));
    hf_store_setting_put(node.store, hf_slice_str("config.topic-block-bytes"), hf_slice_str("4000"));
    hf_store_end(node.store, hf_slice_str("first"));
}

static void end_replay(bool keep)
{
    if (result.folder)
        hf_replay_end(&result, keep);
}

static void tear_down(void)
{
    end_replay(false);
    applier_close(&node);
    hf_tool_remove_database(database);
    hf_segment_files_remove(&fs, topics, NULL);
    (void)rmdir(topics);
    ck_assert_msg(rmdir(dir) == 0, "the replay has left files in %s", dir);
    hf_archive_catalog_free(&catalog);
    memory.store.close(&memory.store);
}

/* Continues in the folder of the previous replay. */
static int replay(uint64_t index, uint32_t n_commands)
{
    end_replay(true);
    if (catalog.n_bases == 0)
        ck_assert_int_eq(hf_archive_catalog_load(&archive, &catalog, &call), 0);
    memory.n_reads = 0;
    return hf_replay(&(struct hf_moment){&catalog, hf_archive_base_for(&catalog, index), index, n_commands, 0, 0},
                     &options, &result, why, sizeof why);
}

static void check_replay(uint64_t index, const char *proof)
{
    ck_assert_msg(replay(index, HF_MOMENT_ALL_COMMANDS) == 0, "%s", why);
    ck_assert_uint_eq(result.index, index);
    ck_assert_mem_eq(result.digest, digests[index], sizeof result.digest);
    ck_assert_msg(strstr(result.proof, proof), "%s", result.proof);
}

static void damage_entry(uint64_t index)
{
    char name[HF_ARCHIVE_NAME_SIZE];
    struct hf_buf *object;

    hf_archive_format_name(archive.history, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = index - 1},
                           name);
    object = memory_store_find(&memory, name, false);
    object->data[object->len - 1] ^= 1;
}

START_TEST(a_moment_without_a_digest_is_proven_by_a_later_one)
{
    take_base();
    run(ABSENT, "SET a 1");
    run(ABSENT, "INCR a");
    run(RIGHT, "INCR a");
    run(ABSENT, "INCR a");
    run(RIGHT, "INCR a");
    damage_entry(6);
    check_replay(2, "Continued to index 4");
    check_replay(4, "equals");
    check_replay(5, "The last match was at index 4");
    ck_assert_int_eq(replay(6, HF_MOMENT_ALL_COMMANDS), HF_E_CORRUPT);
}
END_TEST

START_TEST(a_different_digest_is_an_error)
{
    take_base();
    run(RIGHT, "SET a 1");
    run(ABSENT, "INCR a");
    run(WRONG, "INCR a");
    run(RIGHT, "FLUSHALL");
    for (uint64_t index = 3; index <= 5; index++) {
        ck_assert_int_eq(replay(index, HF_MOMENT_ALL_COMMANDS), HF_E_CORRUPT);
        ck_assert_msg(strstr(why, "at index 4 has the digest") && strstr(why, "last matched at index 2"), "%s", why);
    }
    check_replay(2, "equals");
}
END_TEST

START_TEST(no_replay_continues_from_a_part_of_an_entry)
{
    uint8_t partial[16];

    take_base();
    run(RIGHT, "SET a 1;SET b 2;SET c 3");
    run(ABSENT, "SET d 4");
    ck_assert_int_eq(replay(2, 1), 0);
    memcpy(partial, result.digest, sizeof partial);
    ck_assert(replay(2, 1) == 0 && memory.n_reads == 0 && strstr(result.proof, "Continued to index 2"));
    ck_assert_mem_eq(result.digest, partial, sizeof partial);
    ck_assert(replay(2, 2) == 0 && memcmp(result.digest, partial, sizeof partial) != 0);
    check_replay(3, "The last match was at index 2");
}
END_TEST

START_TEST(a_download_resumes_at_any_part)
{
    struct hf_buf expected = {0}, found = {0};
    struct hf_archive_base base;
    unsigned n_attempts = 1;
    int rc;

    run(RIGHT, "HF.TOPIC CREATE t SET segment.bytes 16000");
    for (int i = 0; i < 6; i++)
        produce(i == 3 ? 10000 : 4500);
    base = take_base();
    ck_assert_uint_gt(base.record_bytes, UINT64_C(4) * PART_BYTES);
    ck_assert_int_eq(hf_archive_catalog_load(&archive, &catalog, &call), 0);
    memory.fail_every = 5;
    while ((rc = replay(base.index, HF_MOMENT_ALL_COMMANDS)) == HF_E_CONN && n_attempts++ < base.n_parts)
        ck_assert_msg(strstr(why, "resumes"), "%s", why);
    ck_assert_msg(rc == 0 && n_attempts > 3, "%u attempts: %s", n_attempts, why);
    read_blocks(database, topics, &expected);
    read_blocks(result.database, result.topics_dir, &found);
    ck_assert(hf_slice_eq(hf_buf_slice(&expected), hf_buf_slice(&found)));
    hf_buf_free(&expected);
    hf_buf_free(&found);
}
END_TEST

/* A killed replay has written blocks of entries that its database lacks. */
START_TEST(blocks_after_the_moment_are_removed)
{
    struct hf_segment_files files = {.fs = &fs};
    struct hf_buf blocks = {0}, file = {0}, ids = {0};
    uint64_t index;
    char *path;

    run(RIGHT, "HF.TOPIC CREATE t");
    take_base();
    index = produce(4500);
    check_replay(index, "equals");
    files.dir = result.topics_dir;
    for (uint64_t segment = 1; segment <= 2; segment++)
        ck_assert_int_eq(hf_segment_files_write(&files, &(struct hf_block){.segment = segment, .position = 9000},
                                                hf_slice_str("later"), why, sizeof why),
                         0);
    hf_segment_files_close(&files);
    check_replay(index, "equals");
    read_blocks(result.database, result.topics_dir, &blocks);
    path = hf_segment_path(result.topics_dir, 1);
    ck_assert_int_eq(hf_fs_read_all(&fs, path, 1u << 20, &file), 0);
    hf_segment_files_list(&fs, result.topics_dir, &ids);
    ck_assert(ids.len == 8 && hf_slice_eq(hf_buf_slice(&blocks), hf_buf_slice(&file)));
    hf_free(path);
    hf_buf_free(&blocks);
    hf_buf_free(&file);
    hf_buf_free(&ids);
}
END_TEST

static bool note_keys(void *data, const struct hf_replay_step *step)
{
    for (uint32_t i = 0; i < step->result->n; i++) {
        struct hf_reader in =
            hf_reader(hf_slice(step->feed.ptr + step->feed_at[i], step->feed_at[i + 1] - step->feed_at[i]));
        struct hf_feed_record r;
        uint64_t index = 0;

        while (hf_feed_next(&in, &index, &r))
            hf_buf_printf(data, "%" PRIu64 ".%u:%.*s ", step->entry->index, i + 1, (int)r.change.key.len,
                          (const char *)r.change.key.ptr);
    }
    return step->entry->index < 4;
}

START_TEST(changes_are_attributed_to_their_commands)
{
    struct hf_buf seen = {0};

    take_base();
    run(RIGHT, "SET a 1;SET gone 1 PX 1");
    run(RIGHT, "DEL none;DEL a;MSET b 1 c 1");
    take_base();
    run(RIGHT, "SET d 1");
    run(RIGHT, "SET e 1");
    options.on_entry = note_keys;
    options.data = &seen;
    options.from = 3;
    ck_assert_int_eq(replay(5, HF_MOMENT_ALL_COMMANDS), 0);
    hf_buf_put_u8(&seen, 0);
    ck_assert_str_eq((const char *)seen.data, "3.2:a 3.3:b 3.3:c 4.1:d ");
    hf_buf_free(&seen);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replay");
    SRunner *runner = srunner_create(suite);
    TCase *c = tcase_create("replay");
    int failed;

    hf_commands_init();
    hf_uv_fs_init(&fs);
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, a_moment_without_a_digest_is_proven_by_a_later_one);
    tcase_add_test(c, a_different_digest_is_an_error);
    tcase_add_test(c, no_replay_continues_from_a_part_of_an_entry);
    tcase_add_test(c, a_download_resumes_at_any_part);
    tcase_add_test(c, blocks_after_the_moment_are_removed);
    tcase_add_test(c, changes_are_attributed_to_their_commands);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
