/* segments.c: see segments.h. */
#include "data/segments.h"

#include "base/mem.h"
#include "inspect/blocks.h"
#include "records/remote.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdio.h>

#define PAGE_BLOCKS 16384u

/* ---- the segment table ------------------------------------------------------------------------------------ */

struct walk {
    const char *database;
    struct hf_block_list list;
    uint32_t at;
    uint64_t n_remote;
};

/* Sets *out to the next block, or to NULL after the last. It is valid until the next call. */
static int next_block(struct walk *w, const struct hf_block **out, char *why, size_t why_size)
{
    *out = NULL;
    while (w->at == w->list.n && !w->list.is_last) {
        int rc;

        w->list.n_max = PAGE_BLOCKS;
        w->at = 0;
        rc = hf_block_list_closed(&w->list, w->database, NULL, why, why_size);
        if (rc != 0)
            return rc;
        w->n_remote += w->list.n_remote;
    }
    if (w->at < w->list.n)
        *out = &w->list.blocks[w->at++];
    return 0;
}

/* ---- unpacking -------------------------------------------------------------------------------------------- */

struct unpacking {
    const char *path, *dir;
    struct hf_fs *fs;
    const struct hf_backup_info *info;
    struct walk walk;
    const struct hf_block *block; /* the one that `bytes` begins; NULL between blocks */
    struct hf_buf bytes;
    struct hf_file *file;
    uint64_t segment; /* of the last file that was opened; 0 = none yet */
};

static int explain_file(const char *dir, uint64_t segment, int rc, const char *action, char *why, size_t why_size)
{
    char *path = rc != 0 ? hf_segment_path(dir, segment) : NULL;

    if (rc != 0)
        snprintf(why, why_size, "cannot %s %s: %s", action, path, hf_strerror(rc));
    hf_free(path);
    return rc;
}

static int close_file(struct unpacking *u, char *why, size_t why_size)
{
    int rc;

    if (!u->file)
        return 0;
    rc = u->fs->sync(u->fs, u->file);
    u->fs->close(u->fs, u->file);
    u->file = NULL;
    return explain_file(u->dir, u->segment, rc, "sync", why, why_size);
}

static int open_file(struct unpacking *u, uint64_t segment, char *why, size_t why_size)
{
    int rc = close_file(u, why, why_size);
    char *path;

    if (rc != 0)
        return rc;
    if (u->segment == 0)
        rc = u->fs->mkdir(u->fs, u->dir);
    u->segment = segment;
    path = hf_segment_path(u->dir, segment);
    if (rc == 0 || rc == HF_E_EXISTS)
        rc = u->fs->open(u->fs, path, HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, &u->file);
    if (rc != 0)
        u->file = NULL;
    hf_free(path);
    return explain_file(u->dir, segment, rc, "create", why, why_size);
}

static int mismatch(const struct unpacking *u, const char *what, char *why, size_t why_size)
{
    snprintf(why, why_size, "%s is damaged: %s", u->path, what);
    return HF_E_CORRUPT;
}

static int store_block(struct unpacking *u, char *why, size_t why_size)
{
    const struct hf_block *b = u->block;
    int rc = 0;

    if (!hf_block_matches(b, hf_buf_slice(&u->bytes)))
        return mismatch(u, "a block of records does not have the hash that the database states", why, why_size);
    if (u->dir && b->segment != u->segment)
        rc = open_file(u, b->segment, why, why_size);
    if (u->dir && rc == 0)
        rc = explain_file(u->dir, b->segment, u->fs->write(u->fs, u->file, b->position, u->bytes.data, u->bytes.len),
                          "write", why, why_size);
    u->block = NULL;
    u->bytes.len = 0;
    return rc;
}

static int find_block(struct unpacking *u, char *why, size_t why_size)
{
    u->walk.list.with_remote = u->info->records == HF_BACKUP_ALL_RECORDS;
    return u->block ? 0 : next_block(&u->walk, &u->block, why, why_size);
}

static int take_records(void *data, const void *bytes, size_t n, char *why, size_t why_size)
{
    struct unpacking *u = data;

    for (const uint8_t *at = bytes, *end = at + n; at < end;) {
        size_t part;

        if (find_block(u, why, why_size) != 0)
            return -1;
        if (!u->block)
            return mismatch(u, "it has more records than its database", why, why_size);
        part = u->block->length - u->bytes.len;
        part = part < (size_t)(end - at) ? part : (size_t)(end - at);
        hf_buf_put(&u->bytes, at, part);
        at += part;
        if (u->bytes.len == u->block->length && store_block(u, why, why_size) != 0)
            return -1;
    }
    return 0;
}

static int sync_names(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    char *parent = hf_asprintf("%s/..", dir);
    int rc = fs->sync_dir(fs, dir);

    if (rc == 0)
        rc = fs->sync_dir(fs, parent);
    if (rc != 0)
        snprintf(why, why_size, "cannot sync %s: %s", dir, hf_strerror(rc));
    hf_free(parent);
    return rc;
}

int hf_segments_unpack(const char *path, const char *database, struct hf_fs *fs, const char *dir,
                       struct hf_backup_info *info, bool is_quiet, char *why, size_t why_size)
{
    struct unpacking u = {.path = path, .dir = dir, .fs = fs, .info = info, .walk.database = database};
    struct hf_backup_sink sink = {&u, take_records};
    int rc = hf_backup_unpack(path, database, &sink, info, is_quiet, why, why_size);
    bool has_database = rc == 0;

    if (rc == 0 && info->records >= HF_BACKUP_LOCAL_RECORDS)
        rc = find_block(&u, why, why_size);
    if (rc == 0 && u.block)
        rc = mismatch(&u, "it has fewer records than its database", why, why_size);
    if (rc == 0)
        rc = close_file(&u, why, why_size);
    if (rc == 0 && u.segment != 0)
        rc = sync_names(fs, dir, why, why_size);
    if (rc != 0 && has_database)
        hf_tool_remove_database(database);
    if (u.file)
        fs->close(fs, u.file);
    hf_block_list_free(&u.walk.list);
    hf_buf_free(&u.bytes);
    return rc;
}

static void collect(void *data, const char *name)
{
    uint64_t segment;

    if (hf_segment_parse_name(name, &segment))
        hf_buf_put_u64(data, segment);
}

bool hf_segments_exist(struct hf_fs *fs, const char *dir)
{
    struct hf_buf ids = {0};
    bool are_any = fs->list(fs, dir, collect, &ids) == 0 && ids.len != 0;

    hf_buf_free(&ids);
    return are_any;
}

void hf_segments_remove(struct hf_fs *fs, const char *dir)
{
    struct hf_buf ids = {0};

    if (fs->list(fs, dir, collect, &ids) != 0)
        ids.len = 0;
    for (size_t at = 0; at < ids.len; at += 8) {
        char *path = hf_segment_path(dir, hf_load_u64(ids.data + at));

        (void)!fs->unlink(fs, path);
        hf_free(path);
    }
    hf_buf_free(&ids);
}

/* ---- the restored state ----------------------------------------------------------------------------------- */

int hf_segments_fit_state(const char *database, const struct hf_backup_info *info, uint64_t *index, char *why,
                          size_t why_size)
{
    struct hf_store_config config = {.path = database, .level_max = HF_LEVEL_MAX};
    struct hf_apply_ctx cx = {0};
    struct hf_segment segment = {0};
    struct hf_stats *stats;
    const char *text = "";
    int rc;

    *index = info->index;
    if (info->records != HF_BACKUP_NO_RECORDS && info->records != HF_BACKUP_ALL_RECORDS)
        return 0;
    stats = hf_stats_new();
    rc = hf_store_open(&config, stats, &cx.store, why, why_size);
    if (rc == 0) {
        cx.now_ms = hf_store_log_time_ms(cx.store);
        cx.revision = ++*index << 16;
        hf_store_begin(cx.store, *index, info->term, cx.now_ms);
        if (info->records == HF_BACKUP_NO_RECORDS)
            hf_topic_drop_blocks(&cx);
        while (hf_segment_next(cx.store, segment.id + 1, &segment))
            hf_segment_make_local(cx.store, cx.revision, segment.id);
        hf_store_end(cx.store, hf_slice_str("restore"));
        rc = hf_store_commit(cx.store);
        if (rc != 0) {
            (void)hf_store_error(cx.store, &text);
            snprintf(why, why_size, "%s", text);
        }
        hf_store_close(cx.store);
    }
    hf_stats_free(stats);
    return rc;
}

/* ---- checking --------------------------------------------------------------------------------------------- */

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
    struct walk w = {.database = database};
    const struct hf_block *b;
    int rc;

    while ((rc = next_block(&w, &b, why, why_size)) == 0 && b)
        *bytes += b->length;
    hf_block_list_free(&w.list);
    return rc;
}

int hf_segments_check(const char *database, struct hf_fs *fs, const char *dir, bool is_quick, bool is_quiet,
                      struct hf_segments_summary *out, char *why, size_t why_size)
{
    struct walk w = {.database = database};
    struct hf_tool_progress progress;
    struct hf_buf bytes = {0};
    const struct hf_block *b;
    uint64_t segment = 0, first_bad = 0, size = 0, done = 0;
    int rc;

    *out = (struct hf_segments_summary){0};
    rc = count_bytes(database, &out->bytes, why, why_size);
    hf_tool_progress_begin(&progress, "checking records", out->bytes, true, is_quiet || is_quick || out->bytes == 0);
    while (rc == 0 && (rc = next_block(&w, &b, why, why_size)) == 0 && b) {
        bytes.len = 0;
        rc = is_quick ? check_size(fs, dir, b, b->segment != segment, &size) : hf_block_load(fs, dir, b, &bytes);
        out->n_segments += b->segment != segment;
        out->n_blocks++;
        segment = b->segment;
        if (rc == HF_E_NOENT || rc == HF_E_CORRUPT || rc == HF_E_IO) {
            first_bad = out->n_bad++ == 0 ? segment : first_bad;
            rc = 0;
        }
        rc = explain_file(dir, segment, rc, "read", why, why_size);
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
