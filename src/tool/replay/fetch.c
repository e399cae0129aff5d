/* fetch.c: writes a base into the work folder. See folder.h. */
#include "replay/folder.h"

#include "base/crashpoint.h"
#include "command/operation.h"
#include "inspect/blocks.h"

#include <inttypes.h>

#define SAVE_INTERVAL_MS 5000u
#define FETCHED          1 /* ends hf_archive_base_read before the parts that are not needed */

struct fetch {
    struct work_folder *w;
    const struct hf_archive_base *base;
    uint64_t end; /* of the bytes that are needed */
    struct hf_file *file;
    struct hf_block_stream blocks;
    uint64_t offset;            /* of the next byte */
    uint64_t part, whole_bytes; /* for the next checkpoint: the bytes before a partly received block, and their part */
    uint64_t saved_ms;
    struct hf_tool_progress progress;
    bool has_failed; /* here and not in the store, so `why` is set */
    char *why;
};

static int explain(struct fetch *f, int rc)
{
    if (rc != 0)
        snprintf(f->why, HF_WHY_BYTES, "cannot write %s: %s", f->w->database, hf_strerror(rc));
    return rc;
}

static int save(struct fetch *f)
{
    int rc = explain(f, f->w->fs.sync(&f->w->fs, f->file));

    if (rc == 0)
        rc = hf_segment_files_sync(&f->blocks.files, f->why, HF_WHY_BYTES);
    if (rc != 0)
        return rc;
    f->w->checkpoint.part = f->part;
    f->w->checkpoint.offset = f->whole_bytes;
    f->saved_ms = hf_tool_now_ms();
    return work_save(f->w, WORK_FETCHING, f->why);
}

static int take(void *data, uint64_t part, uint64_t offset, struct hf_slice bytes)
{
    struct fetch *f = data;
    uint64_t end = offset + bytes.len < f->end ? offset + bytes.len : f->end;
    uint64_t database_end = end < f->base->database_bytes ? end : f->base->database_bytes;
    int rc = 0;

    if (f->offset < database_end) {
        rc = explain(f, f->w->fs.write(&f->w->fs, f->file, f->offset, bytes.ptr + (f->offset - offset),
                                       database_end - f->offset));
        f->offset = database_end;
    }
    if (rc == 0 && f->offset < end) {
        rc = hf_block_stream_write(&f->blocks, hf_slice(bytes.ptr + (f->offset - offset), end - f->offset), f->why,
                                   HF_WHY_BYTES);
        f->offset = end;
    }
    if (rc == 0 && f->offset - f->blocks.bytes.len >= offset) {
        f->whole_bytes = f->offset - f->blocks.bytes.len;
        f->part = part;
    }
    if (rc == 0 && hf_tool_now_ms() - f->saved_ms >= SAVE_INTERVAL_MS)
        rc = save(f);
    hf_crash_point("replay-part-written");
    hf_tool_progress_step(&f->progress, f->offset);
    f->has_failed = rc != 0;
    if (rc == 0 && hf_tool_is_stopped())
        rc = HF_E_CANCELED;
    return rc == 0 && f->offset == f->end && !f->w->records ? FETCHED : rc;
}

static int check_space(struct fetch *f)
{
    uint64_t extent_bytes = f->w->needs_all_extents ? f->base->extent_bytes : 0;
    uint64_t needed = f->w->is_topics_dir_own ? f->end + extent_bytes : f->base->database_bytes, available;
    char needed_text[32], available_text[32];

    if (f->w->fs.free_bytes(&f->w->fs, f->w->dir, &available) != 0 || available + f->offset >= needed)
        return 0;
    hf_tool_format_bytes(needed_text, sizeof needed_text, needed - f->offset);
    hf_tool_format_bytes(available_text, sizeof available_text, available);
    snprintf(f->why, HF_WHY_BYTES, "%s needs %s, but the work folder %s has only %s free", f->blocks.name, needed_text,
             f->w->dir, available_text);
    return HF_E_NOSPC;
}

static int begin(struct fetch *f)
{
    struct work_checkpoint *c = &f->w->checkpoint;
    int rc = 0;

    if (c->stage != WORK_FETCHING || c->base_index != f->base->index || c->base_id != f->base->id) {
        c->base_index = f->base->index;
        c->base_id = f->base->id;
        c->part = c->offset = 0;
        rc = work_clear(f->w, f->why);
    }
    f->part = c->part;
    f->offset = f->whole_bytes = c->offset;
    if (rc == 0)
        rc = check_space(f);
    if (rc == 0)
        rc = explain(f, f->w->fs.open(&f->w->fs, f->w->database, HF_FS_WRITE | HF_FS_CREATE, &f->file));
    if (rc == 0 && f->offset > f->base->database_bytes)
        rc = hf_block_stream_skip(&f->blocks, f->offset - f->base->database_bytes, f->why, HF_WHY_BYTES);
    return rc;
}

static int check_database(struct fetch *f)
{
    struct hf_store_info info;
    int rc = hf_store_inspect(f->w->database, NULL, &info, f->why, HF_WHY_BYTES);

    if (rc != 0)
        return rc;
    if (info.meta.applied_index != f->base->index || memcmp(info.meta.digest, f->base->digest, 16) != 0) {
        snprintf(f->why, HF_WHY_BYTES, "%s is damaged: its database does not match the index or digest in its manifest",
                 f->blocks.name);
        rc = HF_E_CORRUPT;
    }
    hf_store_info_free(&info);
    return rc;
}

static int read_parts(struct fetch *f, const struct hf_archive *archive, struct hf_object_call *call)
{
    int rc = hf_archive_base_read(archive, f->base, f->part, take, f, call);

    if (rc < 0 && !f->has_failed && save(f) == 0)
        snprintf(f->why, HF_WHY_BYTES, "%s", call->why);
    if (rc < 0)
        return rc;
    rc = check_database(f);
    if (rc == 0 && f->w->records && f->base->n_extents == 0)
        rc = hf_block_stream_finish(&f->blocks, f->why, HF_WHY_BYTES);
    return rc != 0 ? rc : explain(f, f->w->fs.sync(&f->w->fs, f->file));
}

int work_fetch(struct work_folder *w, const struct hf_archive *archive, const struct hf_archive_base *base,
               bool is_quiet, struct hf_object_call *call, char *why)
{
    char name[64];
    struct fetch f = {.w = w,
                      .base = base,
                      .end = base->database_bytes + (w->records ? base->record_bytes : 0),
                      .blocks = {.name = name,
                                 .walk = {w->database, .list.with_remote = base->records == HF_BACKUP_ALL_RECORDS},
                                 .files = {.fs = &w->fs, .dir = w->records}},
                      .saved_ms = hf_tool_now_ms(),
                      .why = why};
    int rc;

    snprintf(name, sizeof name, "the base at index %" PRIu64, base->index);
    rc = begin(&f);
    if (rc == 0 && f.offset != 0 && !is_quiet)
        fprintf(stderr, "resuming the download of %s\n", name);
    if (rc == 0) {
        hf_tool_progress_begin(&f.progress, "fetching", f.end, true, is_quiet);
        rc = read_parts(&f, archive, call);
        hf_tool_progress_end(&f.progress);
    }
    if (f.file)
        w->fs.close(&w->fs, f.file);
    hf_block_stream_free(&f.blocks);
    return rc != 0 ? rc : work_save(w, WORK_APPLYING, why);
}
