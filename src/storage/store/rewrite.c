/* rewrite.c: see rewrite.h.
 *
 * SQLite's update hook on the writer's connection reports each changed row of `keys`, `nodes` and `pages`. Those that
 * the copy has passed are noted and copied again before the copy goes on, so the new file equals the old one up to the
 * copy's position whenever nothing is noted (R61). FLUSHALL deletes rows without the hook, and makes the rewrite start
 * over. Keys are read with the sorted runs applied, so their entries count as changes, and their merge does not.
 *
 * Deleted collections are not copied: the rewrite waits until the writer has freed those that were in table `dropped`
 * at its start. */
#include "store/rewrite.h"
#include "disk/pace.h"
#include "disk/rewrite_copy.h"
#include "store/internal.h"
#include "store/tree_check.h"
#include "store/verify.h"

#include "base/crashpoint.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CHANGED_MAX   (4u << 20)
#define ROWS_OWED     2          /* copied for each new row, to catch up with a growing table */
#define RESERVE_BYTES (8u << 20) /* left free on a disk that is short of space already */
#define CUT_BYTES     (4u << 20) /* of an old file, at a time */
#define CANCEL_OPS    1000       /* SQLite instructions between two checks for cancellation */

enum stage { STAGE_NEW, STAGE_GARBAGE, STAGE_COPY, STAGE_CATCH_UP, STAGE_READY, STAGE_REMOVE };

/* Rows to be copied again: id >> shift of each. */
struct changed {
    struct ids ids;
    size_t n_done;
    unsigned shift;
    bool is_sorted;
};

struct hf_rewrite {
    struct hf_writer *w;
    struct hf_rewrite_config config;
    char *old_path, *new_path, *dir, *vfs;
    enum stage stage;
    int64_t last_dropped;
    uint64_t floor_bytes, done_bytes;
    struct copier copier;
    struct vfs_prints *prints; /* of the new file, once it is ready */
    struct changed changed[COPY_TABLES];
    int64_t n_owed;                 /* rows by which the copy has to advance before the next generation */
    bool is_cleared, has_committed; /* by a generation: since the copy began, and since it was last complete */
    bool is_unlinked, is_file_left;
    struct connection old; /* the writer's previous connection */
    int err;
    char why[512];
};

struct hf_rewrite_reader {
    struct connection c;
    char *path;
};

/* ---- sizes --------------------------------------------------------------------------------------- */

struct hf_store_usage hf_writer_usage(struct hf_writer *w)
{
    int64_t pages = 0, free_pages = 0, level = 1, index = 0;

    if (w->c.err != 0 || disk_query_int(w->c.db, "PRAGMA page_count", &pages) != SQLITE_OK ||
        disk_query_int(w->c.db, "PRAGMA freelist_count", &free_pages) != SQLITE_OK ||
        disk_query_int(w->c.db, "SELECT applied_index FROM meta", &index) != SQLITE_OK ||
        disk_query_int(w->c.db, "SELECT value FROM settings WHERE name = 'level'", &level) != SQLITE_OK)
        return (struct hf_store_usage){0};
    hf_gauge_set(w->stats.database_bytes, pages * STORE_PAGE_BYTES);
    return (struct hf_store_usage){.index = (uint64_t)index,
                                   .file_bytes = (uint64_t)pages * STORE_PAGE_BYTES,
                                   .free_bytes = (uint64_t)(free_pages < pages ? free_pages : pages) * STORE_PAGE_BYTES,
                                   .level = (uint32_t)level,
                                   .has_checksums = vfs_has_checksums(w->c.db)};
}

/* The new pages are fuller than the old ones, but checksums take a little of each. */
uint64_t hf_rewrite_needs_bytes(const struct hf_store_usage *usage)
{
    uint64_t live_bytes = usage->file_bytes - usage->free_bytes;

    return live_bytes + live_bytes / 16;
}

bool hf_writer_can_cut_wal(const struct hf_writer *w)
{
    return w->wal_file_bytes > STORE_WAL_KEEP_BYTES && writer_is_checkpoint_due(w);
}

void hf_store_request_generation(struct hf_store *s)
{
    s->has_garbage = true;
}

static int measure_disk(struct hf_rewrite *rw, uint64_t *free_bytes)
{
    int err = rw->config.fs->free_bytes(rw->config.fs, rw->dir, free_bytes);

    if (err != 0)
        snprintf(rw->why, sizeof rw->why, "cannot determine the free space of %s: %s", rw->dir, hf_strerror(err));
    return err;
}

static uint64_t in_mb(uint64_t bytes)
{
    return (bytes + 999999) / 1000000;
}

/* The free pages of the database count for up to half of spare_bytes, as they do when writes are refused. */
static int reserve_disk(struct hf_rewrite *rw, const struct hf_store_usage *usage)
{
    uint64_t free_bytes = 0, spare = rw->config.spare_bytes, needs = hf_rewrite_needs_bytes(usage);
    int err = measure_disk(rw, &free_bytes);

    spare -= usage->free_bytes < spare / 2 ? usage->free_bytes : spare / 2;
    rw->floor_bytes = free_bytes >= spare || spare < RESERVE_BYTES ? spare : RESERVE_BYTES;
    if (err != 0 || free_bytes >= needs + rw->floor_bytes)
        return err;
    snprintf(rw->why, sizeof rw->why,
             "compaction needs %" PRIu64 " MB of free disk space (%" PRIu64 " MB for the live data and %" PRIu64
             " MB %s), and %s has %" PRIu64 " MB; free some space or delete keys",
             in_mb(needs) + in_mb(rw->floor_bytes), in_mb(needs), in_mb(rw->floor_bytes),
             rw->floor_bytes == spare ? "for min-free-disk" : "in reserve", rw->dir, free_bytes / 1000000);
    return HF_E_NOSPC;
}

static int watch_disk(struct hf_rewrite *rw)
{
    uint64_t free_bytes = 0;
    int err = measure_disk(rw, &free_bytes);

    if (err != 0 || free_bytes >= rw->floor_bytes)
        return err;
    snprintf(rw->why, sizeof rw->why, "the free space of %s fell to %" PRIu64 " MB during the compaction", rw->dir,
             free_bytes / 1000000);
    return HF_E_NOSPC;
}

/* ---- changed rows -------------------------------------------------------------------------------- */

/* Keys are copied again by scan position: a key may move to another rowid of its position, and the row of table `due`
 * that is inserted for the new rowid must not be deleted afterwards for the old one. */
static void forget_changes(struct changed *c, enum copy_part part)
{
    hf_free(c->ids.at);
    *c = (struct changed){.shift = part == COPY_KEYS ? STORE_ORDINAL_BITS : 0};
}

static void sort_changes(struct changed *c)
{
    c->ids.n -= c->n_done;
    memmove(c->ids.at, c->ids.at + c->n_done, c->ids.n * sizeof c->ids.at[0]);
    c->n_done = 0;
    ids_sort(&c->ids);
    c->is_sorted = true;
}

static void widen_ranges(struct changed *c, size_t n_max)
{
    for (sort_changes(c); c->ids.n > n_max && c->shift < 62; ids_sort(&c->ids)) {
        c->shift++;
        for (size_t i = 0; i < c->ids.n; i++)
            c->ids.at[i] >>= 1;
    }
}

static void note_change(void *data, int operation, const char *database, const char *table, sqlite3_int64 id)
{
    struct hf_rewrite *rw = data;
    enum copy_part part = strcmp(table, "keys") == 0    ? COPY_KEYS
                          : strcmp(table, "pages") == 0 ? COPY_PAGES
                                                        : COPY_NODES;
    struct changed *c = &rw->changed[part];

    (void)database;
    if (rw->w->phase == PHASE_COMMIT) { /* table meta */
        rw->has_committed = true;
        rw->n_owed++;
        rw->is_cleared = rw->is_cleared || rw->w->gen.is_cleared;
    }
    if (rw->w->phase == PHASE_MERGE || (part == COPY_NODES && strcmp(table, "nodes") != 0))
        return;
    if (operation == SQLITE_INSERT || rw->copier.part >= COPY_TABLES) /* an update may add an entry to an index */
        rw->n_owed += ROWS_OWED;
    if (!copier_has_passed(&rw->copier, part, id))
        return;
    if (c->ids.n >= rw->config.changed_max)
        widen_ranges(c, rw->config.changed_max / 2);
    ids_add(&c->ids, id >> c->shift);
    c->is_sorted = false;
}

static void note_run_entry(void *data, int64_t rowid)
{
    note_change(data, SQLITE_INSERT, "main", "keys", rowid);
}

static int copy_changes(struct hf_rewrite *rw, enum copy_part part, int64_t *n_left)
{
    struct changed *c = &rw->changed[part];
    uint64_t mask = (UINT64_C(1) << c->shift) - 1;
    int err = 0;

    if (c->ids.n != 0 && !c->is_sorted)
        sort_changes(c);
    while (err == 0 && *n_left > 0 && c->n_done < c->ids.n) {
        uint64_t first = (uint64_t)c->ids.at[c->n_done++] << c->shift;

        err = copier_sync(&rw->copier, part, (int64_t)first, (int64_t)(first | mask), n_left);
    }
    if (c->n_done == c->ids.n)
        forget_changes(c, part);
    return err;
}

static bool has_changes(const struct hf_rewrite *rw)
{
    return rw->changed[COPY_KEYS].ids.n != 0 || rw->changed[COPY_NODES].ids.n != 0 ||
           rw->changed[COPY_PAGES].ids.n != 0;
}

/* ---- copying ------------------------------------------------------------------------------------- */

static void stop_copying(struct hf_rewrite *rw)
{
    if (rw->stage != STAGE_REMOVE) {
        sqlite3_update_hook(rw->w->c.db, NULL, NULL);
        rw->w->on_run_entry = NULL;
    }
    copier_close(&rw->copier);
    for (enum copy_part part = COPY_KEYS; part < COPY_TABLES; part++)
        forget_changes(&rw->changed[part], part);
    rw->is_cleared = false;
    rw->n_owed = 0;
    rw->done_bytes = 0;
}

static int delete_new_file(struct hf_rewrite *rw)
{
    struct hf_fs *fs = rw->config.fs;
    int err = atomic_load(&rw->w->is_ending) ? fs->unlink(fs, rw->new_path) : hf_fs_unlink_large(fs, rw->new_path);

    return err == HF_E_NOENT ? 0 : err;
}

static struct refusal source_of(struct hf_rewrite *rw)
{
    return (struct refusal){rw->old_path, rw->w->c.db, true, rw->why, sizeof rw->why};
}

static int query_source(struct hf_rewrite *rw, const char *sql, int64_t *out)
{
    struct refusal r = source_of(rw);
    int rc = disk_query_int(r.db, sql, out);

    rw->copier.is_source_error = rc != SQLITE_OK;
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(&r, rc, "cannot read the state database");
}

static int start_over(struct hf_rewrite *rw)
{
    int err;

    stop_copying(rw);
    rw->stage = STAGE_GARBAGE;
    err = delete_new_file(rw);
    if (err == 0)
        return query_source(rw, "SELECT max(id) FROM dropped", &rw->last_dropped);
    snprintf(rw->why, sizeof rw->why, "cannot delete %s: %s", rw->new_path, hf_strerror(err));
    return err;
}

/* After FLUSHALL the first row of table `dropped` covers all older ones, whatever its id. */
static int has_old_garbage(struct hf_rewrite *rw, bool *out)
{
    struct refusal r = source_of(rw);
    struct tree_check trees = {0};
    int64_t first = 0;
    int err = query_source(rw, "SELECT min(id) FROM dropped", &first);

    if (err == 0)
        err = trees_start(&r, 0, &trees);
    *out = err == 0 && first != 0 && (first <= rw->last_dropped || trees.first_node != INT64_MIN);
    return err;
}

static enum hf_rewrite_next begin_copy(struct hf_rewrite *rw)
{
    struct hf_store_usage usage = hf_writer_usage(rw->w);
    struct refusal r = source_of(rw);
    bool has_garbage = false;

    rw->err = has_old_garbage(rw, &has_garbage);
    has_garbage = has_garbage || (rw->err == 0 && rw->w->has_page_garbage);
    if (has_garbage)
        return HF_REWRITE_COMMIT;
    if (rw->err == 0 && usage.file_bytes == 0)
        rw->err = disk_refuse(&r, HF_E_IO, "cannot determine its size");
    if (rw->err == 0)
        rw->err = reserve_disk(rw, &usage);
    if (rw->err == 0)
        rw->err = copier_open(&rw->copier, &r, RUN_VIEW, rw->new_path, rw->vfs,
                              usage.has_checksums || usage.level >= rw->config.checksums_level);
    rw->stage = STAGE_COPY;
    sqlite3_update_hook(r.db, note_change, rw);
    rw->w->on_run_entry = note_run_entry;
    rw->w->on_run_entry_data = rw;
    return HF_REWRITE_STEP;
}

static int copy_some(struct hf_rewrite *rw, int64_t *n_left)
{
    struct copier *c = &rw->copier;
    int64_t pages = 0;
    int err = watch_disk(rw);

    if (err == 0 && !c->to.db)
        err = copier_reopen(c);
    for (enum copy_part part = COPY_KEYS; part < COPY_TABLES && err == 0; part++)
        err = copy_changes(rw, part, n_left);
    while (err == 0 && *n_left > 0 && c->part != COPY_PARTS) {
        HF_ASSERT(!has_changes(rw));
        err = copier_step(c, n_left);
    }
    rw->n_owed = c->part != COPY_PARTS && rw->n_owed > c->n_rows ? rw->n_owed - c->n_rows : 0;
    c->n_rows = 0;
    if (err == 0 && disk_query_int(c->to.db, "PRAGMA page_count", &pages) == SQLITE_OK)
        rw->done_bytes = (uint64_t)pages * STORE_PAGE_BYTES;
    return err;
}

static enum hf_rewrite_next copy(struct hf_rewrite *rw, int64_t n_max)
{
    sqlite3 *source = rw->w->c.db;
    int64_t n_left = n_max;
    bool is_complete = rw->stage == STAGE_CATCH_UP && !rw->has_committed;

    if (!is_complete) {
        sqlite3_exec(source, "BEGIN", NULL, NULL, NULL); /* only avoids a lock for each statement */
        rw->err = copy_some(rw, &n_left);
        is_complete = rw->err == 0 && rw->copier.part == COPY_PARTS && !has_changes(rw);
        hf_crash_point("rewrite-copying");
        if (is_complete)
            rw->err = copier_finish(&rw->copier);
        connection_reset(&rw->w->c);
    }
    if (!is_complete || rw->err != 0)
        return HF_REWRITE_STEP;
    rw->has_committed = false;
    if (rw->stage == STAGE_COPY) {
        hf_crash_point("rewrite-copied");
        rw->stage = STAGE_CATCH_UP;
        return HF_REWRITE_VERIFY;
    }
    hf_crash_point("rewrite-ready");
    rw->prints = rw->copier.prints;
    rw->copier.prints = NULL;
    stop_copying(rw);
    rw->stage = STAGE_READY;
    return HF_REWRITE_READY;
}

/* ---- verifying ----------------------------------------------------------------------------------- */

static int should_cancel(void *is_canceled)
{
    return atomic_load((atomic_bool *)is_canceled);
}

int hf_rewrite_verify(const char *path, const char *vfs, atomic_bool *is_canceled, char *why, size_t why_size)
{
    struct refusal r = {path, NULL, false, why, why_size};
    int err = disk_open_closed(&r, vfs);

    if (err == 0) {
        sqlite3_progress_handler(r.db, CANCEL_OPS, should_cancel, is_canceled);
        err = store_verify_rows(&r);
    }
    sqlite3_close(r.db);
    return atomic_load(is_canceled) ? HF_E_CANCELED : err;
}

/* ---- switching ----------------------------------------------------------------------------------- */

int hf_rewrite_adopt(struct hf_rewrite *rw, const char *path, struct hf_rewrite_reader **reader)
{
    struct hf_writer *w = rw->w;
    struct hf_store_config config = rw->config.store;
    struct hf_rewrite_reader *out = hf_calloc(1, sizeof *out);

    HF_ASSERT(rw->stage == STAGE_READY && w->phase == PHASE_IDLE);
    hf_crash_point("rewrite-placed");
    rw->stage = STAGE_REMOVE;
    rw->old = w->c;
    rw->old.path = rw->old_path;
    sqlite3_db_config(rw->old.db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    hf_free(w->path);
    config.path = w->path = hf_strdup(path);
    w->c = (struct connection){.path = w->path};
    out->c.path = out->path = hf_strdup(path);
    rw->err = w->c.err = writer_reconnect(w, &config, rw->prints, &out->c, rw->why, sizeof rw->why);
    vfs_prints_release(rw->prints);
    rw->prints = NULL;
    if (rw->err != 0) {
        hf_rewrite_reader_free(out);
        return rw->err;
    }
    *reader = out;
    return 0;
}

void hf_store_adopt(struct hf_store *s, struct hf_rewrite_reader *reader)
{
    struct hf_rewrite_reader old;

    HF_ASSERT(!s->in_entry);
    hf_store_rest(s);
    old = (struct hf_rewrite_reader){s->c, s->path};
    s->c = reader->c;
    s->path = reader->path;
    *reader = old;
    pages_set_database(s->pages.shared, s->path, s->pages.vfs, NULL);
    hf_rewrite_reader_free(reader);
    store_forget_runs(s);
    hf_store_measure(s);
}

void hf_rewrite_reader_free(struct hf_rewrite_reader *reader)
{
    if (!reader)
        return;
    connection_close(&reader->c);
    hf_free(reader->path);
    hf_free(reader);
}

/* ---- deleting the old files ---------------------------------------------------------------------- */

struct old_files {
    const char *name; /* of the main file */
    struct hf_buf paths;
    const char *dir;
};

static void note_old_file(void *data, const char *name)
{
    struct old_files *f = data;

    if (strncmp(name, f->name, strlen(f->name)) == 0) {
        char *path = hf_asprintf("%s/%s", f->dir, name);

        hf_buf_put(&f->paths, path, strlen(path) + 1);
        hf_free(path);
    }
}

static int unlink_old_files(struct hf_rewrite *rw)
{
    struct hf_fs *fs = rw->config.fs;
    const char *slash = strrchr(rw->old_path, '/');
    struct old_files f = {.name = slash ? slash + 1 : rw->old_path, .dir = rw->dir};
    int err = fs->list(fs, rw->dir, note_old_file, &f);

    for (size_t at = 0; at < f.paths.len && (err == 0 || err == HF_E_NOENT);
         at += strlen((char *)f.paths.data + at) + 1)
        err = fs->unlink(fs, (char *)f.paths.data + at);
    hf_buf_free(&f.paths);
    if (err == 0 || err == HF_E_NOENT)
        err = fs->sync_dir(fs, rw->dir);
    if (err != 0)
        snprintf(rw->why, sizeof rw->why, "cannot delete %s: %s", rw->old_path, hf_strerror(err));
    return err;
}

static sqlite3_file *old_file(struct hf_rewrite *rw, int which)
{
    sqlite3_file *f = NULL;

    return sqlite3_file_control(rw->old.db, "main", which, &f) == SQLITE_OK && f && f->pMethods ? f : NULL;
}

/* Truncates the file by one piece. Returns false if the rest is small, or on an error. */
static bool cut_file(sqlite3_file *f)
{
    uint64_t started_us = disk_now_us();
    sqlite3_int64 size = 0;

    if (!f || f->pMethods->xFileSize(f, &size) != SQLITE_OK || size <= CUT_BYTES ||
        f->pMethods->xTruncate(f, size - CUT_BYTES) != SQLITE_OK)
        return false;
    pace_rest(disk_now_us() - started_us);
    return true;
}

/* The journal's syncs wait while the file system frees a large file, so it is truncated in pieces. The lock is refused
 * while a backup, a copy or the scrub reads the file; it is then freed when they close it. */
static enum hf_rewrite_next remove_old(struct hf_rewrite *rw)
{
    sqlite3_file *main_file = old_file(rw, SQLITE_FCNTL_FILE_POINTER);

    if (!rw->is_unlinked) {
        hf_crash_point("rewrite-switched");
        rw->is_unlinked = true;
        rw->err = unlink_old_files(rw);
        hf_crash_point("rewrite-old-deleted");
        if (rw->err != 0 || !main_file || main_file->pMethods->xLock(main_file, SQLITE_LOCK_EXCLUSIVE) != SQLITE_OK)
            return HF_REWRITE_DONE;
    }
    return cut_file(old_file(rw, SQLITE_FCNTL_JOURNAL_POINTER)) || cut_file(main_file) ? HF_REWRITE_STEP
                                                                                       : HF_REWRITE_DONE;
}

/* ---- the interface ------------------------------------------------------------------------------- */

static enum hf_rewrite_next step(struct hf_rewrite *rw, uint64_t n_max)
{
    if (rw->stage == STAGE_NEW || rw->is_cleared)
        rw->err = start_over(rw);
    if (rw->err != 0)
        return HF_REWRITE_FAILED;
    if (rw->stage == STAGE_GARBAGE)
        return begin_copy(rw);
    return rw->stage == STAGE_REMOVE ? remove_old(rw) : copy(rw, (int64_t)n_max);
}

enum hf_rewrite_next hf_rewrite_step(struct hf_rewrite *rw, uint64_t n_max)
{
    struct hf_writer *w = rw->w;
    enum hf_rewrite_next next;

    HF_ASSERT(w->phase == PHASE_IDLE && rw->stage != STAGE_READY && n_max <= INT64_MAX);
    pace_begin(&w->n_writes, &w->is_in_hurry, &w->is_ending);
    next = step(rw, n_max);
    pace_end();
    if (rw->err == HF_E_CORRUPT && rw->copier.is_source_error)
        return HF_REWRITE_DAMAGED;
    return rw->err != 0 ? HF_REWRITE_FAILED : next;
}

int hf_rewrite_error(const struct hf_rewrite *rw, const char **text)
{
    *text = rw->why;
    return rw->err;
}

bool hf_rewrite_is_behind(const struct hf_rewrite *rw)
{
    return rw->n_owed > 0 || has_changes(rw);
}

uint64_t hf_rewrite_done_bytes(const struct hf_rewrite *rw)
{
    return rw->done_bytes;
}

char *hf_rewrite_path(const char *database)
{
    return hf_asprintf("%s-new", database);
}

struct hf_rewrite *hf_rewrite_new(struct hf_writer *w, const struct hf_rewrite_config *config)
{
    struct hf_rewrite *rw = hf_calloc(1, sizeof *rw);
    const char *path = config->store.path, *slash = strrchr(path, '/');

    rw->w = w;
    rw->config = *config;
    rw->config.store.path = rw->old_path = hf_strdup(path);
    rw->config.store.vfs = rw->vfs = config->store.vfs ? hf_strdup(config->store.vfs) : NULL;
    rw->config.changed_max = config->changed_max ? config->changed_max : CHANGED_MAX;
    rw->new_path = hf_rewrite_path(path);
    rw->dir = slash ? hf_asprintf("%.*s", (int)(slash - path) + (slash == path), path) : hf_strdup(".");
    return rw;
}

void hf_rewrite_leave_file(struct hf_rewrite *rw)
{
    rw->is_file_left = true;
}

void hf_rewrite_free(struct hf_rewrite *rw)
{
    if (!rw)
        return;
    stop_copying(rw);
    if (!rw->is_file_left)
        (void)delete_new_file(rw); /* on failure, the next start deletes it */
    connection_close(&rw->old);
    vfs_prints_release(rw->prints);
    hf_free(rw->old_path);
    hf_free(rw->new_path);
    hf_free(rw->dir);
    hf_free(rw->vfs);
    hf_free(rw);
}
