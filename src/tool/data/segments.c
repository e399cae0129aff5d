/* segments.c: see segments.h. */
#include "data/segments.h"

#include "base/mem.h"
#include "records/remote.h"
#include "topic/lost.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>

#define LOST_TEXT_BYTES 65536u

/* ---- unpacking -------------------------------------------------------------------------------------------- */

struct unpacking {
    const struct hf_backup_info *info;
    struct hf_block_stream blocks;
};

static int take_records(void *data, const void *bytes, size_t n, char *why, size_t why_size)
{
    struct unpacking *u = data;

    u->blocks.walk.list.with_remote = u->info->records == HF_BACKUP_ALL_RECORDS;
    return hf_block_stream_write(&u->blocks, hf_slice(bytes, n), why, why_size) == 0 ? 0 : -1;
}

int hf_segments_unpack(const char *path, const char *database, struct hf_fs *fs, const char *dir,
                       struct hf_backup_info *info, bool is_quiet, char *why, size_t why_size)
{
    struct unpacking u = {info, {.name = path, .walk.database = database, .files = {.fs = fs, .dir = dir}}};
    struct hf_backup_sink sink = {&u, take_records};
    int rc = hf_backup_unpack(path, database, &sink, info, is_quiet, why, why_size);

    if (rc == 0 && info->records >= HF_BACKUP_LOCAL_RECORDS) {
        u.blocks.walk.list.with_remote = info->records == HF_BACKUP_ALL_RECORDS;
        rc = hf_block_stream_finish(&u.blocks, why, why_size);
        if (rc != 0)
            hf_tool_remove_database(database);
    }
    hf_block_stream_free(&u.blocks);
    return rc;
}

/* ---- the restored state ----------------------------------------------------------------------------------- */

struct fitting {
    bool drops_blocks;
    struct hf_slice in_tier, lost; /* as in struct hf_replay */
    char *lost_text;               /* LOST_TEXT_BYTES; required if any are lost */
};

static int fit_segments(void *data, struct hf_apply_ctx *cx)
{
    const struct fitting *f = data;
    struct hf_segment segment = {0};
    size_t at = 0;

    if (f->drops_blocks)
        hf_topic_drop_blocks(cx);
    while (hf_segment_next(cx->store, segment.id + 1, &segment)) {
        if (at < f->in_tier.len && hf_load_u64(f->in_tier.ptr + at) == segment.id)
            at += 8;
        else
            hf_segment_make_local(cx->store, cx->revision, segment.id);
    }
    (void)hf_segments_reap(cx->store, NULL, cx->revision, UINT64_MAX); /* their files may be missing */
    if (f->lost.len != 0) { /* they are local by now, so the new cluster will not delete their objects */
        hf_lost_describe(cx->store, f->lost, f->lost_text, LOST_TEXT_BYTES);
        hf_lost_drop(cx, f->lost);
    }
    return 0;
}

int hf_segments_change_state(const char *database, uint64_t *index, int (*change)(void *data, struct hf_apply_ctx *cx),
                             void *data, char *why, size_t why_size)
{
    struct hf_store_config config = {.path = database, .level_max = HF_LEVEL_MAX};
    struct hf_apply_ctx cx = {0};
    struct hf_stats *stats = hf_stats_new();
    const char *text = "";
    int rc = hf_store_open(&config, stats, &cx.store, why, why_size);

    if (rc == 0) {
        cx.now_ms = hf_store_log_time_ms(cx.store);
        cx.revision = ++*index << 16;
        hf_store_begin(cx.store, *index, hf_store_meta(cx.store)->applied_term, cx.now_ms);
        rc = change(data, &cx);
        hf_store_end(cx.store, hf_slice_str("restore"));
        if (rc == 0 && (rc = hf_store_commit(cx.store)) != 0) {
            (void)hf_store_error(cx.store, &text);
            snprintf(why, why_size, "%s", text);
        }
        hf_store_close(cx.store);
    }
    hf_stats_free(stats);
    return rc;
}

int hf_segments_fit_state(const char *database, enum hf_backup_records records, uint64_t *index, char *why,
                          size_t why_size)
{
    if (records != HF_BACKUP_NO_RECORDS && records != HF_BACKUP_ALL_RECORDS)
        return 0;
    return hf_segments_change_state(database, index, fit_segments,
                                    &(struct fitting){.drops_blocks = records == HF_BACKUP_NO_RECORDS}, why, why_size);
}

int hf_segments_fit_moment(const char *database, const struct hf_replay *replay, struct hf_buf *report, char *why,
                           size_t why_size)
{
    struct fitting f = {.in_tier = hf_buf_slice(&replay->in_tier), .lost = hf_buf_slice(&replay->lost)};
    uint64_t index = replay->index;
    int rc;

    if (!replay->has_tiered_segments && f.lost.len == 0)
        return 0;
    f.lost_text = hf_calloc(1, LOST_TEXT_BYTES);
    rc = hf_segments_change_state(database, &index, fit_segments, &f, why, why_size);
    if (f.in_tier.len != 0)
        hf_buf_printf(
            report,
            "\n\n%zu segments of topics were verified in the tier and stay there: give the nodes its settings.\n"
            "Their objects belong to the old cluster. If that is running, it deletes them tier-grace after it\n"
            "has deleted their records. If it is gone for good, run HF.TIER ADOPT.",
            f.in_tier.len / 8);
    if (replay->n_from_archive != 0)
        hf_buf_printf(report, "\n\n%" PRIu64 " segments of the tier were restored from the archive as local files.",
                      replay->n_from_archive);
    if (*f.lost_text)
        hf_buf_printf(report, "\n\nwarning: these records are lost, and the restored topics omit them: %s",
                      f.lost_text);
    hf_free(f.lost_text);
    return rc;
}

/* ---- checking --------------------------------------------------------------------------------------------- */

static int explain_file(const char *dir, uint64_t segment, int rc, char *why, size_t why_size)
{
    char *path = rc != 0 ? hf_segment_path(dir, segment) : NULL;

    if (rc != 0)
        snprintf(why, why_size, "cannot read %s: %s", path, hf_strerror(rc));
    hf_free(path);
    return rc;
}

static int check_size(struct hf_fs *fs, const char *dir, const struct hf_block *b, bool is_first, uint64_t *size)
{
    char *path = is_first ? hf_segment_path(dir, b->segment) : NULL;
    struct hf_file *file;
    int rc = 0;

    if (is_first) {
        *size = 0;
        rc = fs->open(fs, path, HF_FS_READ, &file);
    }
    if (is_first && rc == 0) {
        rc = fs->size(fs, file, size);
        fs->close(fs, file);
    }
    hf_free(path);
    return rc == 0 && b->position + b->length > *size ? HF_E_CORRUPT : rc;
}

static int count_bytes(const char *database, uint64_t *bytes, char *why, size_t why_size)
{
    struct hf_block_walk w = {.database = database};
    const struct hf_block *b;
    int rc;

    while ((rc = hf_block_walk_next(&w, &b, why, why_size)) == 0 && b)
        *bytes += b->length;
    hf_block_list_free(&w.list);
    return rc;
}

int hf_segments_check(const char *database, struct hf_fs *fs, const char *dir, bool is_quick, bool is_quiet,
                      struct hf_segments_summary *out, char *why, size_t why_size)
{
    struct hf_block_walk w = {.database = database};
    struct hf_tool_progress progress;
    struct hf_buf bytes = {0};
    const struct hf_block *b;
    uint64_t segment = 0, first_bad = 0, size = 0, done = 0;
    int rc;

    *out = (struct hf_segments_summary){0};
    rc = count_bytes(database, &out->bytes, why, why_size);
    hf_tool_progress_begin(&progress, "checking records", out->bytes, true, is_quiet || is_quick || out->bytes == 0);
    while (rc == 0 && (rc = hf_block_walk_next(&w, &b, why, why_size)) == 0 && b) {
        bytes.len = 0;
        rc = is_quick ? check_size(fs, dir, b, b->segment != segment, &size) : hf_block_load(fs, dir, b, &bytes);
        out->n_segments += b->segment != segment;
        out->n_blocks++;
        segment = b->segment;
        if (rc == HF_E_NOENT || rc == HF_E_CORRUPT || rc == HF_E_IO) {
            first_bad = out->n_bad++ == 0 ? segment : first_bad;
            rc = 0;
        }
        rc = explain_file(dir, segment, rc, why, why_size);
        hf_tool_progress_step(&progress, done += b->length);
    }
    hf_tool_progress_end(&progress);
    out->n_remote = w.n_remote;
    if (rc == 0 && out->n_bad != 0) {
        char *path = hf_segment_path(dir, first_bad);

        snprintf(why, why_size, "%" PRIu64 " of %" PRIu64 " blocks of topics are damaged or missing, the first in %s",
                 out->n_bad, out->n_blocks, path);
        hf_free(path);
        rc = HF_E_CORRUPT;
    }
    hf_block_list_free(&w.list);
    hf_buf_free(&bytes);
    return rc;
}
