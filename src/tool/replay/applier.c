/* applier.c: see applier.h. The order of a generation is that of apply/commit.c: sync its blocks, freeze, commit,
 * settle, checkpoint, and only then delete the files that it has dropped. A crash therefore leaves a database whose
 * blocks all exist. */
#include "replay/applier.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "records/owner.h"
#include "tool/tools.h"

#define COMMIT_INTERVAL_MS 30000u /* bounds the work that is repeated after kill -9 */
#define FREE_ROWS          65536u

static int check_store(struct applier *a)
{
    const char *text;
    int rc = hf_store_error(a->store, &text);

    if (rc != 0)
        snprintf(a->why, HF_WHY_BYTES, "%s", text);
    return rc;
}

/* ---- the writer ------------------------------------------------------------------------------------------- */

/* Returns after the commit, and in a second run after the checkpoint. */
static void *run_writer(void *data)
{
    struct applier *a = data;

    do
        a->written = hf_writer_work(hf_store_writer(a->store), UINT64_MAX);
    while (a->written == HF_WRITTEN_PART);
    atomic_store(&a->is_finished, true);
    return NULL;
}

static int start_writer(struct applier *a)
{
    atomic_store(&a->is_finished, false);
    a->is_writing = pthread_create(&a->thread, NULL, run_writer, a) == 0;
    if (!a->is_writing)
        hf_store_fail(a->store, HF_E_SYS, "cannot start a thread to write the database");
    return check_store(a);
}

static int join_writer(struct applier *a)
{
    hf_store_rest(a->store);
    pthread_join(a->thread, NULL);
    a->is_writing = false;
    if (a->written == HF_WRITE_FAILED) {
        const char *text;
        int rc = hf_writer_error(hf_store_writer(a->store), &text);

        hf_store_fail(a->store, rc, text);
    }
    if (a->written != HF_WRITTEN_COMMIT)
        return check_store(a);
    hf_crash_point("replay-committed");
    while (!hf_store_settle(a->store, UINT64_MAX))
        continue;
    if (a->files.dir)
        hf_segment_files_remove(a->files.fs, a->files.dir, &a->dropped);
    a->dropped.len = 0;
    return start_writer(a);
}

static int await_writer(struct applier *a)
{
    int rc = check_store(a);

    while (rc == 0 && a->is_writing)
        rc = join_writer(a);
    return rc;
}

static int freeze(struct applier *a)
{
    int rc = hf_segment_files_sync(&a->files, a->why, HF_WHY_BYTES);

    if (rc != 0) {
        hf_store_fail(a->store, rc, a->why);
        return rc;
    }
    hf_records_judge(a->store, &a->changes);
    hf_buf_put(&a->dropped, a->changes.dropped.data, a->changes.dropped.len);
    for (size_t at = 0; a->is_in_tier && at < a->changes.remote_only.len; at += 8)
        if (a->is_in_tier(a->data, hf_load_u64(a->changes.remote_only.data + at)))
            hf_buf_put(&a->dropped, a->changes.remote_only.data + at, 8);
    hf_records_changes_free(&a->changes);
    a->frozen_ms = hf_tool_now_ms();
    hf_store_rest(a->store);
    return hf_store_freeze(a->store) ? start_writer(a) : check_store(a);
}

bool applier_is_full(const struct applier *a)
{
    return hf_store_held_bytes(a->store) >= hf_store_memory_max(a->store) / 8 * 7;
}

/* Large generations cost least, but the next one must fit into the memory too. Dropped files use disk space. */
static bool wants_freeze(const struct applier *a)
{
    return hf_store_changed_bytes(a->store) >= hf_store_memory_max(a->store) / 16 * 7 || applier_is_full(a) ||
           hf_tool_now_ms() - a->frozen_ms >= COMMIT_INTERVAL_MS;
}

static int make_room(struct applier *a)
{
    int rc = 0;

    hf_store_rest(a->store);
    hf_store_free_some(a->store, FREE_ROWS);
    while (rc == 0 && a->is_writing && (atomic_load(&a->is_finished) || applier_is_full(a)))
        rc = join_writer(a);
    return rc == 0 && !a->is_writing && wants_freeze(a) ? freeze(a) : rc;
}

int applier_commit(struct applier *a)
{
    int rc = await_writer(a);

    if (rc == 0)
        rc = freeze(a);
    return rc != 0 ? rc : await_writer(a);
}

/* ---- entries ---------------------------------------------------------------------------------------------- */

static int write_blocks(struct applier *a)
{
    struct hf_records_changes *c = &a->changes;
    int rc = 0;

    for (uint32_t i = 0; i < c->n_blocks; i++) {
        if (rc == 0)
            rc = hf_segment_files_write(&a->files, &c->blocks[i].block, hf_buf_slice(&c->blocks[i].bytes), a->why,
                                        HF_WHY_BYTES);
        hf_buf_free(&c->blocks[i].bytes);
    }
    c->n_blocks = 0;
    if (rc != 0)
        hf_store_fail(a->store, rc, a->why);
    return rc;
}

int applier_apply(struct applier *a, const struct hf_log_entry *e, uint32_t n_commands, struct hf_apply_notes *notes)
{
    int rc = make_room(a);

    notes->changes = a->files.dir ? &a->changes : NULL;
    if (rc == 0)
        rc = hf_apply_commands(a->store, e, n_commands, notes, a->why, HF_WHY_BYTES);
    return rc != 0 ? rc : write_blocks(a);
}

/* ---- files ------------------------------------------------------------------------------------------------ */

static int trim_file(struct applier *a, const char *path, uint64_t length)
{
    struct hf_fs *fs = a->files.fs;
    struct hf_file *file;
    uint64_t size = 0;
    int rc = fs->open(fs, path, HF_FS_WRITE, &file);

    if (rc != 0)
        return rc;
    rc = fs->size(fs, file, &size);
    if (rc == 0 && size != length)
        rc = size > length ? fs->truncate(fs, file, length) : HF_E_CORRUPT;
    fs->close(fs, file);
    return rc;
}

/* An interrupted replay may have written blocks of entries that are later than the moment of this one. */
int applier_trim_files(struct applier *a)
{
    struct hf_buf ids = {0};
    int rc = 0;

    if (a->files.dir)
        hf_segment_files_list(a->files.fs, a->files.dir, &ids);
    for (size_t at = 0; at < ids.len && rc == 0; at += 8) {
        uint64_t id = hf_load_u64(ids.data + at);
        char *path = hf_segment_path(a->files.dir, id);
        struct hf_segment segment;

        if (hf_segment_get(a->store, id, &segment))
            rc = trim_file(a, path, segment.length);
        else if (hf_store_error(a->store, NULL) == 0)
            rc = a->files.fs->unlink(a->files.fs, path);
        if (rc != 0)
            snprintf(a->why, HF_WHY_BYTES, "cannot complete %s: %s", path, hf_strerror(rc));
        hf_free(path);
    }
    hf_buf_free(&ids);
    return rc != 0 ? rc : check_store(a);
}

int applier_open(struct applier *a, const char *database, struct hf_fs *fs, const char *topics_dir, uint64_t memory_max,
                 char *why)
{
    struct hf_store_config config = {.path = database, .memory_max = memory_max, .level_max = HF_LEVEL_MAX};
    int rc;

    *a = (struct applier){.why = why, .files = {.fs = fs, .dir = topics_dir}, .frozen_ms = hf_tool_now_ms()};
    rc = hf_store_open(&config, NULL, &a->store, why, HF_WHY_BYTES);
    return rc != 0 ? rc : hf_accept_store(a->store, database, why, HF_WHY_BYTES);
}

void applier_close(struct applier *a)
{
    if (a->is_writing)
        pthread_join(a->thread, NULL);
    if (a->store && hf_store_is_durable(a->store))
        hf_store_close(a->store);
    else
        hf_store_abandon(a->store);
    hf_segment_files_close(&a->files);
    hf_records_changes_free(&a->changes);
    hf_buf_free(&a->dropped);
    *a = (struct applier){0};
}
