/* rdb_file.c: see rdb_file.h. The file's name begins with that of the copy, so the next start removes it after a
 * crash. */
#include "operate/rdb_file.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/sync_steps.h"
#include "entry/entry.h"
#include "export/export.h"
#include "inspect/show.h"

#include <inttypes.h>
#include <stdio.h>

struct rdb_file {
    struct rdb_file_request request;
    char *copy, *path;
    struct hf_job job;
    bool is_working; /* `job` is submitted */
    atomic_bool is_closed;
    struct hf_snapshot_read *read;
    /* Owned by the job while it runs. */
    struct hf_export export;
    struct hf_file *file;
    struct hf_sync_steps steps;
    uint64_t offset;
    size_t n;
    struct hf_buf chunk;
    int rc;
    char why[512];
};

static void submit(struct rdb_file *f, struct hf_worker *worker, void (*run)(struct hf_job *job),
                   void (*done)(struct hf_job *job))
{
    f->job = (struct hf_job){.data = f, .run = run, .done = done};
    f->is_working = true;
    hf_worker_submit(f->request.env, worker, &f->job);
}

/* ---- deleting -------------------------------------------------------------------------------------------- */

static void remove_run(struct hf_job *job)
{
    struct rdb_file *f = job->data;
    struct hf_fs *fs = f->request.env->fs;

    f->rc = 0;
    if (f->file != NULL) {
        fs->close(fs, f->file);
        f->rc = hf_fs_unlink_large(fs, f->path);
    }
}

static void remove_done(struct hf_job *job)
{
    struct rdb_file *f = job->data;

    if (f->rc != 0)
        HF_LOG_WARN("operate", "cannot remove an RDB file", "file=%s error=\"%s\"", f->path, hf_strerror(f->rc));
    hf_buf_free(&f->chunk);
    hf_free(f->copy);
    hf_free(f->path);
    hf_free(f);
}

/* Returns whether the owner still waits for the result. */
static bool end_job(struct rdb_file *f)
{
    f->is_working = false;
    if (!atomic_load(&f->is_closed))
        return true;
    submit(f, &f->request.workers->reader, remove_run, remove_done);
    return false;
}

void rdb_file_close(struct rdb_file *f)
{
    atomic_store(&f->is_closed, true);
    if (!f->is_working)
        (void)end_job(f);
}

void rdb_workers_close(struct rdb_workers *w)
{
    hf_worker_close(&w->converter);
    hf_worker_close(&w->reader);
}

/* ---- converting ------------------------------------------------------------------------------------------ */

static int write_bytes(void *data, struct hf_slice bytes)
{
    struct rdb_file *f = data;
    struct hf_fs *fs = f->request.env->fs;
    uint64_t free_bytes = 0;
    int rc = atomic_load(&f->is_closed) ? HF_E_CANCELED : fs->free_bytes(fs, f->path, &free_bytes);

    if (rc == 0 && free_bytes < f->request.free_bytes_min + bytes.len)
        rc = HF_E_NOSPC;
    if (rc == 0)
        rc = fs->write(fs, f->file, f->export.bytes - bytes.len, bytes.ptr, bytes.len);
    return rc == 0 ? hf_sync_steps_wrote(&f->steps, f->request.env, f->file, bytes.len) : rc;
}

static void convert_run(struct hf_job *job)
{
    struct rdb_file *f = job->data;
    struct hf_fs *fs = f->request.env->fs;
    struct hf_show *show;
    const char *reason;

    f->rc = hf_show_open_store(f->copy, HF_LEVEL_MAX, &show, f->why, sizeof f->why);
    if (f->rc != 0)
        return;
    f->rc = fs->open(fs, f->path, HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, &f->file);
    if (f->rc == 0)
        f->rc = hf_export_rdb(&f->export, hf_show_store(show));
    else
        f->file = NULL;
    if (f->rc == 0 && hf_export_raise_format(&f->export) && (f->rc = fs->truncate(fs, f->file, 0)) == 0)
        f->rc = hf_export_rdb(&f->export, hf_show_store(show));
    if (hf_store_error(hf_show_store(show), &reason) == 0)
        reason = hf_strerror(f->rc);
    snprintf(f->why, sizeof f->why, "%s", reason);
    hf_show_close(show);
}

static void convert_done(struct hf_job *job)
{
    struct rdb_file *f = job->data;

    if (!end_job(f))
        return;
    for (enum hf_export_loss loss = 0; loss < HF_LOSSES && f->rc == 0; loss++)
        if (f->export.losses[loss].n != 0)
            HF_LOG_WARN("operate", "an RDB file cannot represent everything; holdfast export --rdb reports details",
                        "id=%" PRIu64 " loss=%s count=%" PRIu64, f->request.id, hf_export_loss_name(loss),
                        f->export.losses[loss].n);
    f->request.cb(f->request.data, f->rc, f->why);
}

struct rdb_file *rdb_file_make(const struct rdb_file_request *request)
{
    struct rdb_file *f = hf_calloc(1, sizeof *f);

    request->workers->converter.name = "hf-rdb";
    request->workers->reader.name = "hf-rdb-read";
    f->request = *request;
    f->copy = hf_strdup(request->copy);
    f->path = hf_asprintf("%s.%" PRIu64 ".rdb", request->copy, request->id);
    f->export = (struct hf_export){.only_functions = request->only_functions, .data = f, .write = write_bytes};
    submit(f, &request->workers->converter, convert_run, convert_done);
    return f;
}

/* ---- reading --------------------------------------------------------------------------------------------- */

uint64_t rdb_file_bytes(const struct rdb_file *f)
{
    return f->export.bytes;
}

static void read_run(struct hf_job *job)
{
    struct rdb_file *f = job->data;
    struct hf_fs *fs = f->request.env->fs;

    f->chunk.len = 0;
    f->rc = fs->read(fs, f->file, f->offset, hf_buf_reserve(&f->chunk, f->n), f->n, &f->chunk.len);
    if (f->rc == 0 && f->chunk.len != f->n)
        f->rc = HF_E_CORRUPT;
}

static void read_done(struct hf_job *job)
{
    struct rdb_file *f = job->data;

    if (end_job(f))
        f->read->cb(f->read, f->rc, hf_buf_slice(&f->chunk));
}

void rdb_file_read(struct rdb_file *f, struct hf_snapshot_read *read)
{
    uint64_t left = rdb_file_bytes(f) - read->offset;

    f->read = read;
    f->offset = read->offset;
    f->n = read->n < left ? read->n : (size_t)left;
    submit(f, &f->request.workers->reader, read_run, read_done);
}
