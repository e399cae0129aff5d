/* test_rewrite.c: rewriting a live database: concurrent changes, damage, deleted data and disk space. */
#include "fixture.h"

#include "base/mem.h"
#include "base/util.h"
#include "sim/disk.h"
#include "sim/vfs.h"
#include "store/internal.h"
#include "store/items.h"
#include "store/rewrite.h"
#include "store/runs.h"

#include <stdio.h>
#include <string.h>

#define VFS      "rewrite"
#define OLD      "/d/state-1.db"
#define NEW      OLD "-new"
#define PLACED   "/d/state-2.db"
#define LEVEL    5u
#define SECRET   "SECRET"
#define MB       UINT64_C(1000000)
#define FILE_MAX (4u << 20)

static struct hf_sim_disk *disk;
static struct hf_sim_vfs *vfs;
static struct hf_store *s;
static struct hf_rewrite *rw;
static struct hf_prng prng;
static uint64_t free_bytes;
static char why[600];

static int report_free_bytes(struct hf_fs *self, const char *path, uint64_t *out)
{
    (void)self;
    (void)path;
    *out = free_bytes;
    return 0;
}

static struct hf_store_config config_of(const char *path)
{
    return (struct hf_store_config){.path = path, .vfs = VFS, .memory_max = 128u << 10, .page_cache_bytes = 64u << 10};
}

static void open_at(const char *path)
{
    struct hf_store_config config = config_of(path);

    ck_assert_msg(hf_store_open(&config, NULL, &s, why, sizeof why) == 0, "%s", why);
    hf_store_shrink_nodes(s, NODE_BYTES_MIN);
}

static void set_up(void)
{
    struct hf_fs *ops;

    disk = hf_sim_disk_new();
    ops = hf_sim_disk_ops(disk);
    ops->free_bytes = report_free_bytes;
    free_bytes = UINT64_MAX / 2;
    ck_assert_int_eq(ops->mkdir(ops, "/d"), 0);
    vfs = hf_sim_vfs_new(VFS, ops);
    open_at(OLD);
}

static void tear_down(void)
{
    hf_rewrite_free(rw);
    rw = NULL;
    hf_store_abandon(s);
    ck_assert_int_eq(hf_sim_disk_open_files(disk), 0);
    hf_sim_vfs_free(vfs);
    hf_sim_disk_free(disk);
}

static bool exists(const char *path)
{
    uint8_t byte;

    return hf_sim_disk_look(disk, path, 0, &byte, 1) == 1;
}

/* The offset of a text in a file, or -1. */
static long find_text(const char *path, const char *text)
{
    uint8_t *bytes = hf_malloc(FILE_MAX);
    size_t n = hf_sim_disk_look(disk, path, 0, bytes, FILE_MAX);
    const uint8_t *at = memmem(bytes, n, text, strlen(text));
    long offset = at ? at - bytes : -1;

    ck_assert_uint_lt(n, FILE_MAX);
    hf_free(bytes);
    return offset;
}

/* ---- entries ------------------------------------------------------------------------------------- */

static uint64_t draw(uint64_t bound)
{
    return hf_prng_below(&prng, bound);
}

static uint64_t version(void)
{
    return (hf_store_meta(s)->applied_index + 1) << 16;
}

static void set_level(void)
{
    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("5"));
    end(s);
}

static void put_item(const char *key, uint64_t number, const char *value, int64_t expires_at_ms)
{
    char name[24];
    struct hf_item item = {.value = hf_slice_str(value), .expires_at_ms = expires_at_ms};

    snprintf(name, sizeof name, "%u", (unsigned)number);
    item.name = hf_slice_str(name);
    (void)hf_store_item_put(s, hf_slice_str(key), HF_TYPE_HASH, version(), &item);
}

static void change_something(int64_t now_ms)
{
    int64_t expiry = draw(3) == 0 ? now_ms + 1 + (int64_t)draw(300) : 0;
    size_t n = draw(20) == 0 ? 5000 : draw(60);
    uint64_t what = draw(100);
    char key[24], value[5001];

    memset(value, 'a' + (int)draw(26), n);
    value[n] = 0;
    hf_store_select(s, (unsigned)draw(3));
    snprintf(key, sizeof key, "%s%u", what < 60 ? "string" : "hash", (unsigned)draw(what < 60 ? 200 : 6));
    if (what < 40) {
        put(s, key, value, expiry);
    } else if (what < 45) {
        put(s, key, value, 0);
        hf_store_attach(s, hf_slice_str(key), version(), 1);
    } else if (what < 61) {
        (void)hf_store_del(s, hf_slice_str(key));
    } else {
        put_item(key, draw(100), value, expiry);
    }
}

static void write_generation(unsigned n_changes, bool is_cleared)
{
    int64_t now_ms = hf_store_log_time_ms(s) + 1;

    begin(s, now_ms);
    (void)hf_store_expire(s, 5);
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){.id = 1, .ttl_ms = 1000, .expires_at_ms = now_ms + 1000}));
    if (is_cleared)
        hf_store_clear(s);
    for (unsigned i = 0; i < n_changes; i++)
        change_something(now_ms);
    hf_store_select(s, 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
}

/* ---- the steps of a rewrite ------------------------------------------------------------------------ */

static void begin_rewrite(uint64_t spare_bytes, uint32_t changed_max)
{
    struct hf_rewrite_config config = {.fs = hf_sim_disk_ops(disk),
                                       .store = config_of(OLD),
                                       .checksums_level = LEVEL,
                                       .spare_bytes = spare_bytes,
                                       .changed_max = changed_max};

    hf_rewrite_free(rw);
    rw = hf_rewrite_new(hf_store_writer(s), &config);
}

static int verify_new_file(void)
{
    atomic_bool is_canceled = false;

    return hf_rewrite_verify(NEW, VFS, &is_canceled, why, sizeof why);
}

/* To the next result that needs the owner, without further entries. */
static enum hf_rewrite_next run_steps(void)
{
    for (;;) {
        enum hf_rewrite_next next = hf_rewrite_step(rw, 100);

        if (next == HF_REWRITE_COMMIT)
            (void)hf_store_commit_some(s, UINT64_MAX);
        else if (next != HF_REWRITE_STEP)
            return next;
        ck_assert_int_eq(hf_store_commit(s), 0);
    }
}

static void switch_files(void)
{
    struct hf_fs *ops = hf_sim_disk_ops(disk);
    struct hf_rewrite_reader *reader = NULL;

    ck_assert_int_eq(ops->rename(ops, NEW, PLACED), 0);
    ck_assert_int_eq(hf_rewrite_adopt(rw, PLACED, &reader), 0);
    hf_store_adopt(s, reader);
    ck_assert_int_eq(run_steps(), HF_REWRITE_DONE);
    hf_rewrite_free(rw);
    rw = NULL;
    ck_assert(!exists(OLD) && !exists(OLD "-wal") && !exists(NEW));
}

static void rewrite(void)
{
    begin_rewrite(0, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_VERIFY);
    ck_assert_msg(verify_new_file() == 0, "%s", why);
    ck_assert_int_eq(run_steps(), HF_REWRITE_READY);
    switch_files();
}

/* The rows have the digest of the state, and the indexes are those that SQLite would have made. */
static void check_placed_file(void)
{
    struct hf_store_info info;

    ck_assert_msg(hf_store_digest_is_right(s), "%s", s->err_text);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM pragma_integrity_check WHERE integrity_check != 'ok'"), 0);
    hf_store_close(s);
    s = NULL;
    ck_assert_msg(hf_store_verify(PLACED, VFS, &info, NULL, NULL, why, sizeof why) == 0, "%s", why);
    hf_store_info_free(&info);
}

/* ---- cases --------------------------------------------------------------------------------------- */

START_TEST(test_r61_rows_that_change_during_a_rewrite_are_copied_again)
{
    enum hf_rewrite_next next = HF_REWRITE_STEP;
    unsigned n_generations = 0, clear_at = _i % 4 == 3 ? 5 : 0;

    hf_prng_seed(&prng, (uint64_t)_i);
    if (_i % 2 == 0)
        set_level();
    if (_i >= 12)
        allow_runs(s);
    for (unsigned i = 0; i < 10; i++)
        write_generation(100, false);
    ck_assert_int_eq(s->writer->runs.n_entries != 0, _i >= 12);
    begin_rewrite(0, _i % 3 == 0 ? 4 : 0);
    while (next != HF_REWRITE_READY) {
        const char *text;

        if (!hf_rewrite_is_behind(rw) || next != HF_REWRITE_STEP)
            write_generation(10, ++n_generations == clear_at);
        next = hf_rewrite_step(rw, 1 + draw(60));
        ck_assert_msg(hf_rewrite_error(rw, &text) == 0, "%s", text);
        if (next == HF_REWRITE_VERIFY)
            ck_assert_msg(verify_new_file() == 0, "%s", why);
    }
    ck_assert_uint_gt(n_generations, 5);
    switch_files();
    ck_assert_int_eq(hf_writer_usage(hf_store_writer(s)).has_checksums, _i % 2 == 0);
    ck_assert_msg(hf_store_digest_is_right(s), "%s", s->err_text);
    write_generation(100, false);
    hf_store_allow_runs(s, UINT64_MAX, UINT64_MAX); /* SQLite can compare the indexes only with a merged table */
    write_generation(1, false);
    free_all(s);
    check_placed_file();
}
END_TEST

START_TEST(test_r61_damage_of_the_old_file_gets_no_checksums)
{
    set_level();
    begin(s, 1);
    put(s, "key", SECRET, 0);
    end(s);
    hf_store_close(s);
    ck_assert(hf_sim_disk_flip(disk, OLD, (uint64_t)find_text(OLD, SECRET), 0));
    open_at(OLD);
    begin_rewrite(0, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_VERIFY);
    ck_assert_int_eq(verify_new_file(), HF_E_CORRUPT);
    hf_rewrite_free(rw);
    rw = NULL;
    ck_assert(!exists(NEW));
}
END_TEST

/* What changes after the verification of the new file is protected by fingerprints alone. */
START_TEST(test_r78_a_lost_write_of_the_last_step_is_reported)
{
    struct hf_store_config config = config_of(PLACED);
    uint8_t page[STORE_PAGE_BYTES];
    uint64_t at;

    set_level();
    begin(s, 1);
    put(s, "key", SECRET, 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin_rewrite(0, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_VERIFY);
    at = (uint64_t)find_text(NEW, SECRET) / sizeof page * sizeof page;
    ck_assert_uint_eq(hf_sim_disk_look(disk, NEW, at, page, sizeof page), sizeof page);
    begin(s, 2);
    put(s, "key", "newer", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_READY);
    switch_files();
    hf_store_close(s);
    ck_assert(hf_sim_disk_overwrite(disk, PLACED, at, page, sizeof page));
    ck_assert_msg(hf_store_open(&config, NULL, &s, why, sizeof why) == 0, "%s", why);
    ck_assert(!has(s, "key"));
    ck_assert_int_eq(hf_store_error(s, NULL), HF_E_CORRUPT);
}
END_TEST

START_TEST(test_r63_deleted_collections_are_not_copied)
{
    begin(s, 1);
    for (unsigned i = 0; i < 500; i++)
        put_item("hash", i, SECRET, 0);
    put(s, "string", SECRET, 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 2);
    if (_i == 0)
        hf_store_clear(s);
    else
        ck_assert(hf_store_del(s, hf_slice_str("hash")) && hf_store_del(s, hf_slice_str("string")));
    put(s, "kept", "value", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_gt(query(s, "SELECT count(*) FROM nodes"), 0);
    hf_store_rest(s);
    rewrite();
    ck_assert_int_eq(find_text(PLACED, SECRET), -1);
    ck_assert(has(s, "kept"));
    check_placed_file();
}
END_TEST

START_TEST(test_a_rewrite_erases_what_sorted_runs_have_replaced)
{
    hf_prng_seed(&prng, 3);
    write_generation(500, false);
    for (unsigned i = 0; i < 3; i++) {
        begin(s, 1);
        put(s, "key", i < 2 ? SECRET : "last", 0);
        end(s);
        ck_assert_int_eq(hf_store_commit(s), 0);
        allow_runs(s);
    }
    ck_assert_int_eq(query(s, "SELECT count(*) FROM keys WHERE instr(value, CAST('" SECRET "' AS BLOB))"), 1);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM run_blocks WHERE instr(bytes, CAST('" SECRET "' AS BLOB))"), 1);
    rewrite();
    ck_assert_int_eq(find_text(PLACED, SECRET), -1);
    check_placed_file();
}
END_TEST

START_TEST(test_a_rewrite_leaves_disk_space_for_writes)
{
    struct hf_store_usage usage;
    const char *text;
    uint64_t needs;

    hf_prng_seed(&prng, 1);
    write_generation(500, false);
    free_all(s);
    usage = hf_writer_usage(hf_store_writer(s));
    needs = hf_rewrite_needs_bytes(&usage);

    free_bytes = 100 * MB - usage.free_bytes + needs - 1;
    begin_rewrite(100 * MB, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_FAILED);
    ck_assert_int_eq(hf_rewrite_error(rw, &text), HF_E_NOSPC);
    ck_assert_ptr_nonnull(strstr(text, "for min-free-disk"));

    free_bytes++;
    begin_rewrite(100 * MB, 0);
    for (unsigned i = 0; i < 2; i++)
        ck_assert_int_eq(hf_rewrite_step(rw, 10), HF_REWRITE_STEP);
    free_bytes = 90 * MB;
    ck_assert_int_eq(run_steps(), HF_REWRITE_FAILED);
    ck_assert_int_eq(hf_rewrite_error(rw, &text), HF_E_NOSPC);

    /* Writes are refused already, so only a small reserve is left. */
    free_bytes = 8 * MB;
    begin_rewrite(100 * MB, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_FAILED);
    ck_assert(!exists(NEW));
    free_bytes = 9 * MB + needs;
    begin_rewrite(100 * MB, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_VERIFY);
}
END_TEST

START_TEST(test_a_failed_write_of_the_new_file_leaves_the_store_alone)
{
    hf_prng_seed(&prng, 2);
    write_generation(500, false);
    hf_sim_disk_fail_at(disk, HF_SIM_WRITE, "-new", 1, _i == 0 ? HF_E_NOSPC : HF_E_IO, false, 1);
    begin_rewrite(0, 0);
    ck_assert_int_eq(run_steps(), HF_REWRITE_FAILED);
    write_generation(100, false);
    rewrite();
    check_placed_file();
}
END_TEST

Suite *suite_rewrite(void)
{
    Suite *suite = suite_create("rewrite");
    TCase *tc = tcase_create("rewrite");
    TCase *seeded = add_seeded_case(suite, "rewrite", set_up, tear_down);

    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(seeded, test_r61_rows_that_change_during_a_rewrite_are_copied_again, 0, 24);
    tcase_add_test(tc, test_r61_damage_of_the_old_file_gets_no_checksums);
    tcase_add_test(tc, test_r78_a_lost_write_of_the_last_step_is_reported);
    tcase_add_loop_test(tc, test_r63_deleted_collections_are_not_copied, 0, 2);
    tcase_add_test(tc, test_a_rewrite_erases_what_sorted_runs_have_replaced);
    tcase_add_test(seeded, test_a_rewrite_leaves_disk_space_for_writes);
    tcase_add_loop_test(seeded, test_a_failed_write_of_the_new_file_leaves_the_store_alone, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
