/* heal_files.c: the healer's files, and opening a state that may be unusable.
 *
 * DIR/state-N.db-verdict records that this database was found damaged or wrong, which opening it may not reveal. It has
 * a checksum (hf_fs_write_small), and is deleted with the other files of that number. Little-endian:
 *
 *   u8 kind, u8 1 if the repair was counted, u64 first and u64 last suspect index, u32 length, the reason
 *
 * DIR/damaged-N.db and damaged-N.db-wal are the replaced database, kept for diagnosis, or because it was disputed and
 * may have been the right one (R69). */
#include "integrity/heal_internal.h"

#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define VERDICT_BYTES_MAX 4096u
#define ASIDE_PREFIX      "damaged-"

static char *state_path(const char *dir, uint64_t file_number, const char *suffix)
{
    return hf_asprintf("%s/state-%" PRIu64 ".db%s", dir, file_number, suffix);
}

/* ---- the verdict -------------------------------------------------------------------------------------- */

static int save_verdict(const struct hf_heal_work *w, uint64_t file_number)
{
    char *path = state_path(w->dir, file_number, "-verdict");
    struct hf_buf b = {0};
    int rc;

    hf_buf_put_u8(&b, (uint8_t)w->verdict.fault.kind);
    hf_buf_put_u8(&b, w->verdict.is_counted);
    hf_buf_put_u64(&b, w->verdict.fault.from_index);
    hf_buf_put_u64(&b, w->verdict.fault.to_index);
    hf_buf_put_slice(&b, hf_slice_str(w->verdict.fault.why));
    rc = hf_fs_write_small(w->fs, path, b.data, b.len);
    hf_crash_point("heal-verdict-saved");
    hf_buf_free(&b);
    hf_free(path);
    return rc;
}

/* A verdict that is damaged itself is still one. */
bool hf_verdict_load(struct hf_fs *fs, const char *dir, uint64_t file_number, struct hf_verdict *out)
{
    char *path = state_path(dir, file_number, "-verdict");
    uint8_t *bytes = NULL;
    size_t n = 0;
    int rc = hf_fs_read_small(fs, path, VERDICT_BYTES_MAX, &bytes, &n);
    struct hf_reader in = hf_reader(hf_slice(bytes, rc == 0 ? n : 0));
    struct hf_slice why;

    memset(out, 0, sizeof *out);
    out->fault.kind = hf_read_u8(&in) == HF_FAULT_OUTVOTED ? HF_FAULT_OUTVOTED : HF_FAULT_STATE;
    out->is_counted = hf_read_u8(&in) == 1;
    out->fault.from_index = hf_read_u64(&in);
    out->fault.to_index = hf_read_u64(&in);
    why = hf_read_slice(&in);
    if (in.failed)
        snprintf(out->fault.why, sizeof out->fault.why, "%s marks the database as unusable", path);
    else
        snprintf(out->fault.why, sizeof out->fault.why, "%.*s", (int)why.len, (const char *)why.ptr);
    hf_free(bytes);
    hf_free(path);
    return rc == 0 || rc == HF_E_CORRUPT;
}

/* ---- files that are kept aside ------------------------------------------------------------------------ */

struct aside {
    struct hf_buf names; /* each ends with a zero byte */
    uint64_t newest;
};

static uint64_t file_number_of(const char *name)
{
    return strtoull(name + strlen(ASIDE_PREFIX), NULL, 10);
}

static void collect_aside(void *data, const char *name)
{
    struct aside *a = data;

    if (strncmp(name, ASIDE_PREFIX, strlen(ASIDE_PREFIX)) != 0 || file_number_of(name) == 0 || !strstr(name, ".db"))
        return;
    hf_buf_put(&a->names, name, strlen(name) + 1);
    if (file_number_of(name) > a->newest)
        a->newest = file_number_of(name);
}

static void delete_file(struct hf_fs *fs, char *path)
{
    int rc = hf_fs_unlink_large(fs, path);

    if (rc == 0)
        HF_LOG_INFO("integrity", "damaged file deleted", "file=%s", path);
    else if (rc != HF_E_NOENT)
        HF_LOG_WARN("integrity", "cannot delete a damaged file", "file=%s error=\"%s\"", path, hf_strerror(rc));
    hf_free(path);
}

static void delete_aside(const struct hf_heal_work *w, bool keeps_newest)
{
    struct aside a = {0};

    (void)!w->fs->list(w->fs, w->dir, collect_aside, &a);
    for (size_t at = 0; at < a.names.len;) {
        const char *name = (const char *)a.names.data + at;

        if (!keeps_newest || file_number_of(name) != a.newest)
            delete_file(w->fs, hf_asprintf("%s/%s", w->dir, name));
        at += strlen(name) + 1;
    }
    hf_buf_free(&a.names);
}

static void make_room(const struct hf_heal_work *w)
{
    delete_aside(w, false);
    delete_file(w->fs, state_path(w->dir, w->file_number, "-wal"));
    delete_file(w->fs, state_path(w->dir, w->file_number, ""));
}

static int move_aside(const struct hf_heal_work *w, const char *suffix)
{
    char *from = state_path(w->dir, w->file_number, suffix);
    char *to = hf_asprintf("%s/" ASIDE_PREFIX "%" PRIu64 ".db%s", w->dir, w->file_number, suffix);
    int rc = w->fs->rename(w->fs, from, to);

    if (rc == 0)
        HF_LOG_INFO("integrity", "damaged file set aside", "file=%s", to);
    hf_free(from);
    hf_free(to);
    return rc;
}

/* At most two databases are kept. Files that cannot be moved here are deleted with the old database. */
static void set_aside(const struct hf_heal_work *w)
{
    uint64_t free_bytes = 0;

    delete_aside(w, true);
    if (w->fs->free_bytes(w->fs, w->dir, &free_bytes) != 0 || free_bytes < w->room_bytes) {
        make_room(w);
        return;
    }
    move_aside(w, "");
    move_aside(w, "-wal");
    hf_crash_point("heal-set-aside");
}

void hf_heal_run_work(struct hf_job *job)
{
    struct hf_heal_work *w = job->data;

    w->rc = w->saves_repairs ? hf_repairs_save(w->fs, w->dir, &w->repairs) : 0;
    if (w->rc != 0) /* so that a start before the retry counts the repair */
        w->verdict.is_counted = false;
    for (uint64_t g = w->file_number; w->saves_verdict && g <= w->last_file_number; g++) {
        int rc = save_verdict(w, g);

        w->rc = w->rc != 0 ? w->rc : rc;
    }
    if (w->makes_room)
        make_room(w);
    else if (w->sets_aside)
        set_aside(w);
}

static int state_bytes(const struct hf_heal_work *w, uint64_t *out)
{
    char *path = state_path(w->dir, w->file_number, "");
    struct hf_file *file;
    int rc = w->fs->open(w->fs, path, HF_FS_READ, &file);

    hf_free(path);
    if (rc != 0)
        return rc;
    rc = w->fs->size(w->fs, file, out);
    w->fs->close(w->fs, file);
    return rc;
}

/* As in set_aside, space for one more copy must remain. The database may still be open, so it is not truncated here. */
static int move_disputed(const struct hf_heal_work *w)
{
    uint64_t bytes = 0, free_bytes = 0;
    int rc;

    if (state_bytes(w, &bytes) == HF_E_NOENT)
        return move_aside(w, "-wal"); /* after a crash between the two files */
    delete_aside(w, true);
    if (w->fs->free_bytes(w->fs, w->dir, &free_bytes) == 0 && free_bytes < bytes)
        return HF_E_NOSPC;
    rc = move_aside(w, "");
    if (rc != 0)
        return rc;
    hf_crash_point("heal-disputed-moved");
    rc = move_aside(w, "-wal");
    return rc == HF_E_NOENT ? 0 : rc;
}

void hf_heal_run_keeping(struct hf_job *job)
{
    struct hf_heal_work *w = job->data;

    w->rc = move_disputed(w);
    if (w->rc == 0)
        w->rc = w->fs->sync_dir(w->fs, w->dir);
    if (w->rc == 0)
        HF_LOG_WARN("integrity", "a disputed state was replaced, and is kept because it may be the right one",
                    "file=%s/" ASIDE_PREFIX "%" PRIu64 ".db", w->dir, w->file_number);
    else if (w->rc != HF_E_NOENT)
        HF_LOG_WARN("integrity", "a disputed state was replaced, and cannot be kept",
                    "file=%s/state-%" PRIu64 ".db error=\"%s\"", w->dir, w->file_number, hf_strerror(w->rc));
}

/* ---- opening the state -------------------------------------------------------------------------------- */

static bool is_missing(struct hf_fs *fs, const char *path)
{
    struct hf_file *file;
    int rc = fs->open(fs, path, HF_FS_READ, &file);

    if (rc == 0)
        fs->close(fs, file);
    return rc == HF_E_NOENT;
}

/* The store advises a manual repair, which would give up the journal. */
static void drop_advice(char *why)
{
    char *at = strstr(why, "; do not edit the file");

    if (at)
        *at = 0;
}

int hf_heal_open_state(struct hf_env *env, const struct hf_healer_parts *parts, const struct hf_state_config *config,
                       const struct hf_state_events *events, struct hf_stats *stats, struct hf_state **out,
                       struct hf_store_meta *meta, char *why, size_t why_size)
{
    uint64_t marker = hf_consensus_marker_index(parts->consensus),
             file_number = hf_consensus_file_number(parts->consensus);
    struct hf_state_config blank = *config;
    struct hf_verdict verdict;
    int rc;

    if (!hf_consensus_was_member(parts->consensus))
        return hf_state_open(env, config, events, stats, out, meta, why, why_size);
    if (hf_verdict_load(env->fs, parts->dir, file_number, &verdict)) {
        snprintf(why, why_size, "%s", verdict.fault.why);
    } else if ((marker != 0 || file_number > 1) && is_missing(env->fs, config->store.path)) {
        snprintf(why, why_size, "%s is missing", config->store.path);
    } else {
        struct hf_state_config first = *config;

        first.index_min = marker;
        rc = hf_state_open(env, &first, events, stats, out, meta, why, why_size);
        if (rc != HF_E_CORRUPT)
            return rc;
        drop_advice(why);
    }
    hf_integrity_report_range(parts->integrity, verdict.fault.kind, verdict.fault.from_index, verdict.fault.to_index,
                              why);
    blank.store.is_blank = true;
    rc = hf_state_open(env, &blank, events, stats, out, meta, why, why_size);
    *meta = (struct hf_store_meta){.applied_index = marker};
    return rc;
}
