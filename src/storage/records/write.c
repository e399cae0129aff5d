/* write.c: the queue of unwritten blocks, and the thread "hf-records". The thread runs one step at a time: some writes,
 * a sync if one is requested for them, and a part of one deletion. Deleting large files at once would delay the blocks.
 *
 * A sync of the journal waits for all earlier writes to its disk, so files are also synced as they grow
 * (base/sync_steps.h). A file is closed only after a sync, because the kernel may forget the write errors of a closed
 * file. */
#include "records/internal.h"

#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>

#define STEP_BYTES (4u << 20)
#define CUT_BYTES  (2 * STEP_BYTES) /* deleted in a step, so that retention outpaces the writes */
#define RETRY_MS   1000u

/* ---- on the thread ------------------------------------------------------------------------------- */

static int explain(struct hf_records *r, int err, const char *action, uint64_t segment)
{
    char *path;

    if (err == 0)
        return 0;
    path = segment != 0 ? hf_segment_path(r->dir, segment) : hf_strdup(r->dir);
    snprintf(r->step.why, sizeof r->step.why, "cannot %s %s: %s", action, path, hf_strerror(err));
    hf_free(path);
    return err;
}

/* A failed sync is never retried, not even for lack of space. */
static int explain_sync(struct hf_records *r, int err, uint64_t segment)
{
    return explain(r, err, "sync", segment) != 0 ? HF_E_IO : 0;
}

static void close_file(struct hf_records *r, uint32_t i)
{
    r->env->fs->close(r->env->fs, r->files[i].file);
    memmove(&r->files[i], &r->files[i + 1], (--r->n_files - i) * sizeof r->files[0]);
}

static int sync_oldest_file(struct hf_records *r)
{
    struct open_file *f = &r->files[0];
    int err = f->steps.unsynced_bytes != 0 ? explain_sync(r, r->env->fs->sync(r->env->fs, f->file), f->segment) : 0;

    close_file(r, 0);
    return err;
}

/* The parent is synced even if the directory exists: an earlier process may have ended before its sync. */
static int make_dir(struct hf_records *r)
{
    struct hf_fs *fs = r->env->fs;
    const char *slash = strrchr(r->dir, '/');
    char *parent;
    int err = fs->mkdir(fs, r->dir);

    if (err != 0 && err != HF_E_EXISTS)
        return explain(r, err, "create", 0);
    parent = slash ? hf_asprintf("%.*s", (int)(slash - r->dir) + (slash == r->dir), r->dir) : hf_strdup(".");
    err = explain(r, fs->sync_dir(fs, parent), "sync the parent of", 0) != 0 ? HF_E_IO : 0;
    hf_free(parent);
    r->has_dir = err == 0;
    return err;
}

static int open_file(struct hf_records *r, uint64_t segment, struct open_file **out)
{
    struct hf_file *file;
    char *path;
    int err = 0;

    for (uint32_t i = 0; i < r->n_files; i++) {
        *out = &r->files[i];
        if (r->files[i].segment == segment)
            return 0;
    }
    if (!r->has_dir)
        err = make_dir(r);
    if (err == 0 && r->n_files == OPEN_FILES_MAX)
        err = sync_oldest_file(r);
    if (err != 0)
        return err;
    path = hf_segment_path(r->dir, segment);
    err = r->env->fs->open(r->env->fs, path, HF_FS_WRITE | HF_FS_CREATE, &file);
    if (err == HF_E_NOENT && make_dir(r) == 0) /* removed while the node was running; repairs restore the files */
        err = r->env->fs->open(r->env->fs, path, HF_FS_WRITE | HF_FS_CREATE, &file);
    hf_free(path);
    if (err != 0)
        return explain(r, err, "open", segment);
    *out = &r->files[r->n_files++];
    **out = (struct open_file){.segment = segment, .file = file};
    return 0;
}

static int write_one(struct hf_records *r, const struct unwritten *u)
{
    struct hf_fs *fs = r->env->fs;
    struct open_file *f = NULL;
    int err = open_file(r, u->segment, &f);

    if (err == 0)
        err = explain(r, fs->write(fs, f->file, u->position, u->bytes.data, u->bytes.len), "write", u->segment);
    if (err == 0)
        err = explain_sync(r, hf_sync_steps_wrote(&f->steps, r->env, f->file, u->bytes.len), u->segment);
    return err;
}

/* The directory is synced even if no file is new, because an earlier process may have created one. */
static int sync_all(struct hf_records *r)
{
    uint64_t began_ns = r->env->boot_ns(r->env);
    int err = 0;

    hf_crash_point("records-before-sync");
    while (err == 0 && r->n_files != 0)
        err = sync_oldest_file(r);
    if (err == 0)
        err = explain_sync(r, r->env->fs->sync_dir(r->env->fs, r->dir), 0);
    hf_histogram_record(r->stats.sync_us, (r->env->boot_ns(r->env) - began_ns) / 1000);
    return err;
}

static int delete_file(struct hf_records *r, uint64_t segment)
{
    char *path = hf_segment_path(r->dir, segment);
    int err;

    for (uint32_t i = r->n_files; i-- > 0;) {
        if (r->files[i].segment == segment)
            close_file(r, i);
    }
    r->step.has_shrunk = hf_fs_shrink(r->env->fs, path, CUT_BYTES);
    err = r->step.has_shrunk ? 0 : r->env->fs->unlink(r->env->fs, path);
    hf_free(path);
    return err;
}

static void run_step(struct hf_job *job)
{
    struct hf_records *r = job->data;
    struct step *p = &r->step;

    while (p->n_written < p->n_writes && (p->err = write_one(r, p->writes[p->n_written])) == 0)
        p->n_written++;
    if (p->err == 0 && p->wants_sync)
        p->err = sync_all(r);
    if (p->deleted != 0)
        p->delete_err = delete_file(r, p->deleted);
}

/* ---- the queue ----------------------------------------------------------------------------------- */

static uint64_t hash_of(uint64_t segment, uint64_t position)
{
    uint64_t h = (segment * UINT64_C(0x9e3779b97f4a7c15) + position) * UINT64_C(0xbf58476d1ce4e5b9);

    return h ^ h >> 32;
}

struct unwritten *records_find_unwritten(struct hf_records *r, const struct hf_block *block)
{
    for (struct unwritten *u = hf_table_find(&r->unwritten, hash_of(block->segment, block->position)); u;
         u = hf_table_find_next(&u->link)) {
        if (u->segment == block->segment && u->position == block->position && u->bytes.len == block->length) {
            u->n_users++;
            return u;
        }
    }
    return NULL;
}

void records_unref(struct unwritten *u)
{
    if (--u->n_users != 0)
        return;
    hf_buf_free(&u->bytes);
    hf_free(u);
}

static void enqueue(struct hf_records *r, uint64_t segment, uint64_t position, struct hf_buf *bytes)
{
    struct unwritten *u = hf_malloc(sizeof *u);

    *u = (struct unwritten){.segment = segment, .position = position, .bytes = *bytes, .n_users = 1};
    *bytes = (struct hf_buf){0};
    hf_table_add(&r->unwritten, &u->link, hash_of(segment, position));
    *r->last = u;
    r->last = &u->next;
    r->n_queued++;
    r->unwritten_bytes += u->bytes.len;
    hf_gauge_set(r->stats.unwritten, (int64_t)r->unwritten_bytes);
}

static void dequeue(struct hf_records *r)
{
    struct unwritten *u = r->first;

    r->first = u->next;
    if (!r->first)
        r->last = &r->first;
    hf_table_remove(&r->unwritten, &u->link);
    r->unwritten_bytes -= u->bytes.len;
    hf_gauge_set(r->stats.unwritten, (int64_t)r->unwritten_bytes);
    records_unref(u);
}

void hf_records_write(struct hf_records *r, uint64_t segment, uint64_t position, struct hf_buf *bytes)
{
    enqueue(r, segment, position, bytes);
    records_note_fetched(r, segment);
    records_go_on(r);
}

void hf_records_take(struct hf_records *r, struct hf_records_changes *changes)
{
    for (uint32_t i = 0; i < changes->n_blocks; i++)
        enqueue(r, changes->blocks[i].block.segment, changes->blocks[i].block.position, &changes->blocks[i].bytes);
    records_note_unneeded(r, changes);
    if (changes->n_blocks != 0)
        records_go_on(r);
    hf_records_changes_free(changes);
}

bool hf_records_sync(struct hf_records *r, struct hf_records_sync *sync)
{
    struct hf_records_sync **at = &r->syncs;

    if (r->n_synced == r->n_queued && !r->syncs)
        return true;
    while (*at)
        at = &(*at)->next;
    *at = sync;
    sync->next = NULL;
    sync->mark = r->n_queued;
    records_go_on(r);
    return false;
}

void hf_records_cancel_sync(struct hf_records *r, struct hf_records_sync *sync)
{
    struct hf_records_sync **at = &r->syncs;

    while (*at && *at != sync)
        at = &(*at)->next;
    if (*at)
        *at = sync->next;
}

/* ---- steps --------------------------------------------------------------------------------------- */

/* Plans the next writes, and a sync if they reach sync_mark. */
static void plan_writes(struct hf_records *r, uint64_t sync_mark)
{
    struct step *p = &r->step;
    uint64_t bytes = 0;

    for (struct unwritten *u = r->first; u && p->n_writes < STEP_WRITES && bytes < STEP_BYTES; u = u->next) {
        if (r->n_written + p->n_writes >= sync_mark)
            break;
        p->writes[p->n_writes++] = u;
        bytes += u->bytes.len;
    }
    p->wants_sync = r->n_written + p->n_writes >= sync_mark;
}

static void note_step(struct hf_records *r)
{
    struct step *p = &r->step;

    for (uint32_t i = 0; i < p->n_written; i++) {
        hf_counter_add(r->stats.written, r->first->bytes.len);
        dequeue(r);
    }
    r->n_written += p->n_written;
    if (p->err == 0 && p->wants_sync)
        r->n_synced = r->n_written;
    if (p->n_writes != 0)
        r->is_full = p->err == HF_E_NOSPC;
    if (p->err != 0 && p->err != HF_E_NOSPC)
        r->is_failed = true;
    if (p->deleted == 0 || p->has_shrunk)
        return;
    r->deleting = 0;
    if (p->delete_err == 0)
        hf_counter_add(r->stats.deleted, 1);
    else if (p->delete_err != HF_E_NOENT)
        HF_LOG_WARN("records", "cannot delete a segment file", "dir=%s segment=%" PRIu64 " error=\"%s\"", r->dir,
                    p->deleted, hf_strerror(p->delete_err));
}

static void on_step(struct hf_job *job)
{
    struct hf_records *r = job->data;

    note_step(r);
    if (r->is_closing)
        return;
    if (r->is_failed) {
        r->events.on_failed(r->events.data, r->step.err, r->step.why);
        return;
    }
    if (r->step.err == HF_E_NOSPC) {
        HF_LOG_WARN("records", "records cannot be written now; retrying", "error=\"%s\"", r->step.why);
        r->env->timer_start(r->env, &r->retry_timer, RETRY_MS);
    }
    while (r->syncs && r->syncs->mark <= r->n_synced) {
        struct hf_records_sync *sync = r->syncs;

        r->syncs = sync->next;
        sync->cb(sync);
    }
    r->is_stepping = false;
    records_go_on(r);
    r->events.on_room(r->events.data);
}

void records_go_on(struct hf_records *r)
{
    struct step *p = &r->step;

    if (r->is_stepping || r->is_closing)
        return;
    *p = (struct step){.job = {.data = r, .run = run_step, .done = on_step}, .deleted = records_next_deletion(r)};
    if (!hf_timer_is_active(&r->retry_timer))
        plan_writes(r, r->syncs ? r->syncs->mark : UINT64_MAX);
    if (p->n_writes == 0 && !p->wants_sync && p->deleted == 0)
        return;
    r->is_stepping = true;
    r->stepped_ms = r->env->boot_ms(r->env);
    hf_worker_submit(r->env, &r->writer, &p->job);
}

static void on_retry(struct hf_timer *timer)
{
    records_go_on(timer->data);
}

/* ---- opening and closing ------------------------------------------------------------------------- */

const char *hf_records_dir(const struct hf_records *r)
{
    return r->dir;
}

uint64_t hf_records_unwritten_bytes(const struct hf_records *r)
{
    return r->unwritten_bytes;
}

uint64_t hf_records_stall_ms(const struct hf_records *r)
{
    return r->is_stepping ? r->env->boot_ms(r->env) - r->stepped_ms : 0;
}

bool hf_records_is_disk_full(const struct hf_records *r)
{
    return r->is_full;
}

struct hf_records *hf_records_open(struct hf_env *env, const char *dir, const struct hf_records_events *events,
                                   struct hf_stats *stats)
{
    struct hf_records *r = hf_calloc(1, sizeof *r);

    r->env = env;
    r->writer.name = "hf-records";
    r->reader.name = "hf-fetch";
    r->dir = hf_strdup(dir);
    for (size_t n = strlen(dir); n > 1 && r->dir[n - 1] == '/'; n--)
        r->dir[n - 1] = 0;
    r->events = *events;
    r->last = &r->first;
    r->retry_timer = (struct hf_timer){.data = r, .cb = on_retry};
    r->stats.written = hf_stats_counter(stats, "segment_written_bytes_total", NULL, "Bytes written to segment files");
    r->stats.read = hf_stats_counter(stats, "segment_read_bytes_total", NULL, "Bytes of blocks read on this node");
    r->stats.damaged = hf_stats_counter(stats, "segment_read_errors_total", NULL,
                                        "Reads of a block that was damaged or missing in the local files");
    r->stats.deleted = hf_stats_counter(stats, "segment_deleted_files_total", NULL, "Segment files deleted");
    r->stats.unwritten = hf_stats_gauge(stats, "segment_unwritten_bytes", NULL, HF_RECORDS_UNWRITTEN_HELP);
    r->stats.sync_us =
        hf_stats_histogram(stats, "segment_sync_us", NULL, "Time to sync all segment files before a commit");
    return r;
}

bool hf_records_finish(struct hf_records *r)
{
    r->is_closing = true;
    r->env->timer_stop(r->env, &r->retry_timer);
    records_finish_reads(r);
    hf_worker_close(&r->writer);
    r->syncs = NULL;
    while (r->n_synced != r->n_queued && !r->is_failed && !r->is_full) {
        r->step = (struct step){.job.data = r};
        plan_writes(r, r->n_queued);
        run_step(&r->step.job);
        note_step(r);
    }
    return r->n_synced == r->n_queued;
}

void hf_records_close(struct hf_records *r)
{
    if (!r)
        return;
    (void)hf_records_finish(r);
    while (r->n_files != 0)
        close_file(r, 0);
    while (r->first)
        dequeue(r);
    hf_table_free(&r->unwritten);
    hf_records_keep_files(r);
    hf_free(r->dir);
    hf_free(r);
}
