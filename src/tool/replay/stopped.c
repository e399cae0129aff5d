/* stopped.c: see stopped.h. A file of saved entries has, in little-endian order:
 *
 *   "HFSAVED1", u64 first index, u64 last index, u32 shard
 *   for each entry: u64 term, i64 wall time in ms, u8 type, u32 length, payload, u32 checksum
 *
 * The checksum is the CRC-32C of the header and of all entries so far, without their checksums. */
#include "replay/stopped.h"

#include "base/mem.h"
#include "base/util.h"
#include "datadir/ownership.h"
#include "replay/log.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#define MAGIC        "HFSAVED1"
#define MAGIC_BYTES  8u
#define HEADER_BYTES 28u
#define FRAME_BYTES  21u
#define ENOUGH       1 /* ends a visit */

typedef int entry_cb(void *data, const struct hf_log_entry *e, int64_t time_ms);

/* ---- a file --------------------------------------------------------------------------------------- */

/* Does nothing after its first error. */
struct cursor {
    struct hf_fs *fs;
    struct hf_file *file;
    uint64_t offset, size;
    uint32_t crc;
    int rc;
};

static void take(struct cursor *c, void *out, size_t n)
{
    size_t got = 0;

    if (c->rc == 0)
        c->rc = c->fs->read(c->fs, c->file, c->offset, out, n, &got);
    if (c->rc == 0 && got != n)
        c->rc = HF_E_CORRUPT;
    c->offset += got;
}

static void put(struct cursor *c, const void *bytes, size_t n)
{
    if (c->rc == 0)
        c->rc = c->fs->write(c->fs, c->file, c->offset, bytes, n);
    c->offset += n;
}

static int read_entry(struct cursor *c, uint64_t index, entry_cb *cb, void *data)
{
    uint8_t frame[FRAME_BYTES] = {0}, sum[4] = {0};
    struct hf_log_entry *e;

    take(c, frame, sizeof frame);
    if (c->rc != 0 || hf_load_u32(frame + 17) > c->size - c->offset)
        return c->rc != 0 ? c->rc : HF_E_CORRUPT;
    e = hf_log_entry_new((enum hf_entry_type)frame[16], index, hf_load_u64(frame), hf_load_u32(frame + 17));
    take(c, e->data, e->len);
    take(c, sum, sizeof sum);
    if (c->rc == 0) {
        c->crc = hf_crc32c(hf_crc32c(c->crc, frame, sizeof frame), e->data, e->len);
        c->rc = c->crc == hf_load_u32(sum) ? cb(data, e, (int64_t)hf_load_u64(frame + 8)) : HF_E_CORRUPT;
    }
    hf_log_entry_unref(e);
    return c->rc;
}

static int write_entry(void *data, const struct hf_log_entry *e, int64_t time_ms)
{
    struct cursor *c = data;
    uint8_t frame[FRAME_BYTES], sum[4];

    hf_store_u64(frame, e->term);
    hf_store_u64(frame + 8, (uint64_t)time_ms);
    frame[16] = (uint8_t)e->type;
    hf_store_u32(frame + 17, e->len);
    c->crc = hf_crc32c(hf_crc32c(c->crc, frame, sizeof frame), e->data, e->len);
    hf_store_u32(sum, c->crc);
    put(c, frame, sizeof frame);
    put(c, e->data, e->len);
    put(c, sum, sizeof sum);
    return c->rc;
}

/* Without cb, it reads only the header. */
static int visit_file(struct hf_stopped *s, entry_cb *cb, void *data)
{
    struct cursor c = {.fs = s->fs};
    uint8_t header[HEADER_BYTES] = {0};
    int rc = s->fs->open(s->fs, s->path, HF_FS_READ, &c.file);

    if (rc != 0)
        return rc;
    c.rc = s->fs->size(s->fs, c.file, &c.size);
    take(&c, header, sizeof header);
    c.crc = hf_crc32c(0, header, sizeof header);
    s->first_index = hf_load_u64(header + 8);
    s->last_index = hf_load_u64(header + 16);
    s->shard = hf_load_u32(header + 24);
    rc = memcmp(header, MAGIC, MAGIC_BYTES) != 0 ? HF_E_FOREIGN : s->first_index > s->last_index ? HF_E_CORRUPT : c.rc;
    for (uint64_t index = s->first_index; cb && rc == 0 && index <= s->last_index; index++)
        rc = read_entry(&c, index, cb, data);
    s->fs->close(s->fs, c.file);
    return rc;
}

/* ---- a journal ------------------------------------------------------------------------------------ */

/* An entry has the offset of the wall clock only if that changes, so the first ones use that of the database. */
struct walk {
    uint64_t first_index;
    int64_t offset_ms, time_ms;
    entry_cb *cb;
    void *data;
};

static int add_time(void *data, struct hf_log_entry *e)
{
    struct walk *w = data;
    struct hf_entry_header header;

    if (e->type == HF_ENTRY_COMMAND && hf_entry_peek(&header, hf_slice(e->data, e->len)) == 0) {
        w->offset_ms = header.has_offset ? header.offset_ms : w->offset_ms;
        w->time_ms = (int64_t)((uint64_t)header.stamp_ms + (uint64_t)w->offset_ms);
    }
    return e->index >= w->first_index ? w->cb(w->data, e, w->time_ms) : 0;
}

static int visit_journal(struct hf_stopped *s, uint64_t first_index, entry_cb *cb, void *data)
{
    struct walk w = {.first_index = first_index, .offset_ms = s->content.wall_offset_ms, .cb = cb, .data = data};

    return hf_offline_visit_entries(s->fs, s->path, add_time, &w);
}

/* ---- both ----------------------------------------------------------------------------------------- */

static bool is_file(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

bool hf_stopped_is_at(const char *path)
{
    char *vote = hf_asprintf("%s/journal/vote", path), *identity = hf_asprintf("%s/identity", path);
    bool is_there = is_file(path) || is_file(vote) || is_file(identity);

    hf_free(vote);
    hf_free(identity);
    return is_there;
}

static int explain_read(struct hf_stopped *s, int rc)
{
    if (rc >= 0)
        return 0;
    if (rc == HF_E_FOREIGN)
        snprintf(s->why, sizeof s->why, "%s is not an archive, a data directory or a file of discarded entries",
                 s->path);
    else
        snprintf(s->why, sizeof s->why, "cannot read the entries in %s: %s", s->path, hf_strerror(rc));
    return rc;
}

int hf_stopped_adopt(struct hf_stopped *s, struct hf_fs *fs, const char *dir, const struct hf_offline_summary *summary)
{
    struct hf_store_info info;
    int rc;

    *s = (struct hf_stopped){.fs = fs,
                             .path = dir,
                             .first_index = summary->first_index,
                             .last_index = summary->last_index,
                             .shard = summary->shard};
    rc = hf_store_scrub_stopped(summary->state_path, true, &info, &s->content, NULL, NULL, s->why, sizeof s->why);
    s->stored_index = rc == 0 ? info.meta.applied_index : 0;
    hf_store_info_free(&info);
    return rc;
}

int hf_stopped_open(struct hf_stopped *s, struct hf_env *env, const char *path)
{
    struct hf_offline_summary summary;
    int rc;

    *s = (struct hf_stopped){.fs = env->fs, .path = path, .is_file = is_file(path)};
    if (s->is_file)
        return explain_read(s, visit_file(s, NULL, NULL));
    if (!hf_ownership_check(path, HF_OPENER_READER, s->why, sizeof s->why))
        return HF_E_PERM;
    rc = hf_offline_look(env, path, &summary, s->why, sizeof s->why);
    if (summary.last_index != 0) {
        (void)hf_stopped_adopt(s, env->fs, path, &summary);
        return 0;
    }
    if (rc == 0)
        snprintf(s->why, sizeof s->why, "the node in %s has no entries", path);
    return rc != 0 ? rc : HF_E_NOENT;
}

uint64_t hf_stopped_fatal_index(const struct hf_stopped *s)
{
    uint64_t index = s->is_file ? 0 : hf_offline_last_attempt(s->fs, s->path).fatal_position >> 16;

    return index > s->stored_index && index >= s->first_index && index <= s->last_index ? index : 0;
}

static int print_entry(void *data, const struct hf_log_entry *e, int64_t time_ms)
{
    struct log_printer *p = data;

    if (e->index > p->filter.last_index || p->write_error != 0 || hf_tool_is_stopped())
        return ENOUGH;
    if (e->index >= p->filter.first_index)
        log_print_entry(p, e, time_ms, NULL);
    return 0;
}

int hf_stopped_print(struct hf_stopped *s, struct log_printer *p)
{
    p->shard = s->shard;
    p->names_shard = s->shard != 0;
    return explain_read(s, s->is_file ? visit_file(s, print_entry, p) : visit_journal(s, 0, print_entry, p));
}

int hf_stopped_list(struct hf_stopped *s, uint64_t first_index)
{
    struct log_printer p = {
        .filter = {.first_index = first_index, .last_index = UINT64_MAX, .since_ms = INT64_MIN, .until_ms = INT64_MAX},
        .to = stdout};
    int rc = hf_stopped_print(s, &p);

    if (rc == 0 && (p.write_error != 0 || fflush(stdout) != 0)) {
        rc = hf_err_from_errno(p.write_error != 0 ? p.write_error : errno);
        snprintf(s->why, sizeof s->why, "cannot write the output: %s", hf_strerror(rc));
    }
    log_printer_free(&p);
    return rc;
}

static int write_file(struct hf_stopped *s, uint64_t first_index, struct hf_file *file)
{
    struct cursor c = {.fs = s->fs, .file = file};
    uint8_t header[HEADER_BYTES] = MAGIC;
    int rc;

    hf_store_u64(header + 8, first_index);
    hf_store_u64(header + 16, s->last_index);
    hf_store_u32(header + 24, s->shard);
    c.crc = hf_crc32c(0, header, sizeof header);
    put(&c, header, sizeof header);
    rc = visit_journal(s, first_index, write_entry, &c);
    return rc != 0 ? rc : s->fs->sync(s->fs, file);
}

int hf_stopped_save(struct hf_stopped *s, uint64_t first_index, const char *path)
{
    struct hf_fs *fs = s->fs;
    char *temporary = hf_asprintf("%s.tmp", path);
    struct hf_file *file;
    int rc;

    (void)remove(temporary);
    rc = fs->open(fs, temporary, HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, &file);
    if (rc == 0) {
        rc = write_file(s, first_index, file);
        fs->close(fs, file);
    }
    if (rc == 0)
        rc = fs->rename(fs, temporary, path);
    if (rc == 0)
        rc = fs->sync_dir(fs, s->path);
    if (rc != 0) {
        (void)remove(temporary);
        snprintf(s->why, sizeof s->why, "cannot save the entries in %s: %s", path, hf_strerror(rc));
    }
    hf_free(temporary);
    return rc;
}
