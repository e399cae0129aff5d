/* test_redo_files.c: redo files must not use the last free disk space, or more than a small share of the disk's
 * time. */
#include "fake_table.h"

#include "apply/redo.h"
#include "base/mem.h"
#include "uv/uv_env.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES UINT64_C(1000)

static uint64_t free_bytes;

static int tell_free_bytes(struct hf_fs *fs, const char *path, uint64_t *out)
{
    (void)fs;
    (void)path;
    *out = free_bytes;
    return 0;
}

static const struct {
    uint64_t free_bytes, free_bytes_min;
    uint64_t n_written; /* of three pieces */
} disks[] = {
    {24 * PIECE_BYTES, 0, 3},
    {24 * PIECE_BYTES - 1, 0, 2}, /* the file would be more than an eighth of what is free */
    {100 * PIECE_BYTES, 99 * PIECE_BYTES, 3},
    {100 * PIECE_BYTES, 99 * PIECE_BYTES + 1, 0},
};

START_TEST(test_a_redo_file_grows_only_while_the_disk_has_room)
{
    struct hf_stats *stats = hf_stats_new();
    char *path = hf_asprintf("%s-redo-7", test_path());
    struct redo_files *files;
    struct hf_env *env;
    struct stat st;

    ck_assert_int_eq(hf_uv_env_open(&env), 0);
    env->fs->free_bytes = tell_free_bytes;
    free_bytes = disks[_i].free_bytes;
    ck_assert_int_eq(redo_files_open(env, test_path(), disks[_i].free_bytes_min, NULL, stats, &files), 0);
    for (unsigned k = 0; k < 3; k++) {
        struct hf_redo_piece piece = {.base_index = 7, .is_first = k == 0};

        for (uint64_t n = 0; n < PIECE_BYTES; n++)
            hf_buf_put_u8(&piece.bytes, 1);
        redo_files_append(files, &piece);
    }
    redo_files_close(files);
    ck_assert_int_eq(stat(path, &st), 0);
    ck_assert_uint_eq((uint64_t)st.st_size, disks[_i].n_written * PIECE_BYTES);
    ck_assert_int_eq(unlink(path), 0);
    hf_free(path);
    hf_uv_env_close(env);
    hf_stats_free(stats);
}
END_TEST

struct watch {
    struct hf_env *env;
    struct hf_timer timer;
    const char *path;
    off_t size; /* the loop stops when the file has no more, or is gone */
};

static void look_at_file(struct hf_timer *timer)
{
    struct watch *w = timer->data;
    struct stat st;

    if (stat(w->path, &st) != 0 || st.st_size <= w->size)
        hf_uv_env_stop(w->env);
    else
        w->env->timer_start(w->env, timer, 1);
}

/* It goes by itself, or at once when space is needed, or when the node stops. */
START_TEST(test_a_large_file_goes_bit_by_bit)
{
    const off_t size = 20 << 20;
    struct hf_stats *stats = hf_stats_new();
    char *path = hf_asprintf("%s-redo-7", test_path());
    struct watch w = {.timer = {.data = &w, .cb = look_at_file}, .path = path, .size = size - 1};
    struct hf_redo_piece piece = {.base_index = 7, .is_first = true};
    struct redo_files *files;
    FILE *file = fopen(path, "we");

    ck_assert(file && ftruncate(fileno(file), size) == 0 && fclose(file) == 0);
    ck_assert_int_eq(hf_uv_env_open(&w.env), 0);
    ck_assert_int_eq(redo_files_open(w.env, test_path(), 0, NULL, stats, &files), 0);
    hf_buf_put_u8(&piece.bytes, 1);
    redo_files_append(files, &piece);
    redo_files_cut(files, 8);
    w.env->timer_start(w.env, &w.timer, 1);
    hf_uv_env_run(w.env);
    ck_assert_int_eq(access(path, F_OK), 0);
    if (_i == 1)
        redo_files_cut(files, UINT64_MAX);
    if (_i != 2) {
        w.size = -1;
        w.env->timer_start(w.env, &w.timer, 1);
        hf_uv_env_run(w.env);
    }
    redo_files_close(files);
    ck_assert_int_ne(access(path, F_OK), 0);
    hf_free(path);
    hf_uv_env_close(w.env);
    hf_stats_free(stats);
}
END_TEST

TCase *redo_files_case(void)
{
    TCase *tc = tcase_create("redo files");

    tcase_add_checked_fixture(tc, make_test_dir, remove_test_dir);
    tcase_add_loop_test(tc, test_a_redo_file_grows_only_while_the_disk_has_room, 0, sizeof disks / sizeof disks[0]);
    tcase_add_loop_test(tc, test_a_large_file_goes_bit_by_bit, 0, 3);
    return tc;
}
