/* unpack.c: writes segment files for the tools, from a copy of the state or from a replayed log. See blocks.h. */
#include "inspect/blocks.h"

#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- files --------------------------------------------------------------------------------------- */

static int explain(const struct hf_segment_files *f, int rc, const char *action, char *why, size_t why_size)
{
    char *path = rc != 0 ? hf_segment_path(f->dir, f->segment) : NULL;

    if (rc != 0)
        snprintf(why, why_size, "cannot %s %s: %s", action, path, hf_strerror(rc));
    hf_free(path);
    return rc;
}

static void close_file(struct hf_segment_files *f)
{
    if (f->file)
        f->fs->close(f->fs, f->file);
    f->file = NULL;
}

static int open_file(struct hf_segment_files *f, uint64_t segment, char *why, size_t why_size)
{
    char *path = hf_segment_path(f->dir, segment);
    int rc = f->segment == 0 ? f->fs->mkdir(f->fs, f->dir) : 0;

    close_file(f);
    f->segment = segment;
    if (rc == 0 || rc == HF_E_EXISTS)
        rc = f->fs->open(f->fs, path, HF_FS_WRITE | HF_FS_CREATE, &f->file);
    if (rc != 0)
        f->file = NULL;
    hf_free(path);
    return explain(f, rc, "create", why, why_size);
}

int hf_segment_files_write(struct hf_segment_files *f, const struct hf_block *block, struct hf_slice bytes, char *why,
                           size_t why_size)
{
    if (!f->dir)
        return 0;
    if (!f->file || block->segment != f->segment) {
        int rc = open_file(f, block->segment, why, why_size);

        if (rc != 0)
            return rc;
        hf_buf_put_u64(&f->unsynced, block->segment);
    }
    return explain(f, f->fs->write(f->fs, f->file, block->position, bytes.ptr, bytes.len), "write", why, why_size);
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static int sync_names(const struct hf_segment_files *f, char *why, size_t why_size)
{
    char *parent = hf_asprintf("%s/..", f->dir);
    int rc = f->fs->sync_dir(f->fs, f->dir);

    if (rc == 0)
        rc = f->fs->sync_dir(f->fs, parent);
    if (rc != 0)
        snprintf(why, why_size, "cannot sync %s: %s", f->dir, hf_strerror(rc));
    hf_free(parent);
    return rc;
}

int hf_segment_files_sync(struct hf_segment_files *f, char *why, size_t why_size)
{
    uint8_t *ids = f->unsynced.data;
    int rc = 0;

    if (f->unsynced.len == 0)
        return 0;
    qsort(ids, f->unsynced.len / 8, 8, compare_ids);
    for (size_t at = 0; at < f->unsynced.len && rc == 0; at += 8) {
        if (at != 0 && compare_ids(ids + at - 8, ids + at) == 0)
            continue;
        rc = open_file(f, hf_load_u64(ids + at), why, why_size);
        if (rc == 0)
            rc = explain(f, f->fs->sync(f->fs, f->file), "sync", why, why_size);
    }
    close_file(f);
    f->unsynced.len = 0;
    return rc != 0 ? rc : sync_names(f, why, why_size);
}

void hf_segment_files_close(struct hf_segment_files *f)
{
    close_file(f);
    hf_buf_free(&f->unsynced);
}

static void collect(void *data, const char *name)
{
    uint64_t segment;

    if (hf_segment_parse_name(name, &segment))
        hf_buf_put_u64(data, segment);
}

void hf_segment_files_list(struct hf_fs *fs, const char *dir, struct hf_buf *ids)
{
    size_t before = ids->len;

    if (fs->list(fs, dir, collect, ids) != 0)
        ids->len = before;
}

bool hf_segment_files_exist(struct hf_fs *fs, const char *dir)
{
    struct hf_buf ids = {0};
    bool are_any;

    hf_segment_files_list(fs, dir, &ids);
    are_any = ids.len != 0;
    hf_buf_free(&ids);
    return are_any;
}

void hf_segment_files_remove(struct hf_fs *fs, const char *dir, const struct hf_buf *ids)
{
    struct hf_buf all = {0};

    if (!ids) {
        hf_segment_files_list(fs, dir, &all);
        ids = &all;
    }
    for (size_t at = 0; at < ids->len; at += 8) {
        char *path = hf_segment_path(dir, hf_load_u64(ids->data + at));

        (void)!fs->unlink(fs, path);
        hf_free(path);
    }
    hf_buf_free(&all);
}

/* ---- the blocks of a copy ------------------------------------------------------------------------ */

static int mismatch(const struct hf_block_stream *s, const char *what, char *why, size_t why_size)
{
    snprintf(why, why_size, "%s is damaged: %s", s->name, what);
    return HF_E_CORRUPT;
}

static int find_block(struct hf_block_stream *s, char *why, size_t why_size)
{
    return s->block ? 0 : hf_block_walk_next(&s->walk, &s->block, why, why_size);
}

int hf_block_stream_skip(struct hf_block_stream *s, uint64_t n, char *why, size_t why_size)
{
    while (n != 0) {
        int rc = find_block(s, why, why_size);

        if (rc != 0)
            return rc;
        if (!s->block || s->block->length > n)
            return mismatch(s, "its blocks differ from those of the earlier attempt", why, why_size);
        n -= s->block->length;
        s->block = NULL;
    }
    return 0;
}

int hf_block_stream_write(struct hf_block_stream *s, struct hf_slice bytes, char *why, size_t why_size)
{
    for (size_t at = 0, n; at < bytes.len; at += n) {
        int rc = find_block(s, why, why_size);

        if (rc != 0)
            return rc;
        if (!s->block)
            return mismatch(s, "it has more records than its database", why, why_size);
        n = s->block->length - s->bytes.len;
        n = n < bytes.len - at ? n : bytes.len - at;
        hf_buf_put(&s->bytes, bytes.ptr + at, n);
        if (s->bytes.len < s->block->length)
            continue;
        if (!hf_block_matches(s->block, hf_buf_slice(&s->bytes)))
            return mismatch(s, "a block of records does not have the hash that the database states", why, why_size);
        rc = hf_segment_files_write(&s->files, s->block, hf_buf_slice(&s->bytes), why, why_size);
        if (rc != 0)
            return rc;
        s->block = NULL;
        s->bytes.len = 0;
    }
    return 0;
}

int hf_block_stream_finish(struct hf_block_stream *s, char *why, size_t why_size)
{
    int rc = find_block(s, why, why_size);

    if (rc == 0 && s->block)
        rc = mismatch(s, "it has fewer records than its database", why, why_size);
    return rc != 0 ? rc : hf_segment_files_sync(&s->files, why, why_size);
}

void hf_block_stream_free(struct hf_block_stream *s)
{
    hf_segment_files_close(&s->files);
    hf_block_list_free(&s->walk.list);
    hf_buf_free(&s->bytes);
}
