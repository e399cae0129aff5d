/* vfs.c: the files of an engine's connection. See vfs.h. */
#include "engine/vfs.h"

#include "base/util.h"
#include "engine/budget.h"
#include "engine/relocate.h"
#include "store/page_set.h"

#include <stdio.h>

#define RESERVE_OFFSET       20
#define POLL_CALLS           32
#define SPARE_BYTES_MAX      (256u << 10)
#define UNIX_EPOCH_JULIAN_MS INT64_C(210866760000000)
/* An entry is applied without a pause, and with all its pages in memory. A commit with larger differences therefore
 * moves the pages of which REWRITTEN_BYTES differ. If it changes more pages than such differences could, it moves all.
 */
#define DIFFS_BYTES_GOAL (UINT64_C(32) << 20)
#define REWRITTEN_BYTES  (HF_PAGE_BYTES / 4)

struct file {
    sqlite3_file base;
    struct vfs *vfs;
    /* unused in the database file */
    struct temp_file temp;
    struct hf_list_node in_vfs;
};

static struct vfs *vfs_of(sqlite3_file *file)
{
    return ((struct file *)file)->vfs;
}

/* Records the cause for the user, and returns `rc` for SQLite. */
static int fail(struct vfs *v, int rc, int error, const char *message)
{
    v->error = error;
    v->message = message;
    v->lacks_space = false;
    return rc;
}

static int fail_for_space(struct vfs *v, const char *message)
{
    int rc = fail(v, SQLITE_FULL, SQLITE_FULL, message);

    v->lacks_space = true;
    return rc;
}

int vfs_refuse_growth(struct vfs *v)
{
    return fail_for_space(v, v->caller->no_space != NULL ? v->caller->no_space
                                                         : "the disk is nearly full, so the database cannot grow");
}

int vfs_fail_with(struct vfs *v, int rc, int err)
{
    if (v->overlay->source_err != 0) {
        bool is_transient = err == HF_E_LIMIT || err == HF_E_CANCELED;

        v->overlay->source_err = 0;
        return fail(v, rc, is_transient ? SQLITE_ABORT : SQLITE_IOERR, hf_pages_strerror(err));
    }
    if (err == HF_E_INVALID)
        return fail(v, rc, SQLITE_CORRUPT, "the database is malformed; run PRAGMA integrity_check");
    if (err == HF_E_LIMIT)
        return fail(v, SQLITE_FULL, SQLITE_FULL, "temporary files exceed sql-temp-bytes");
    if (err == HF_E_NOSPC)
        return fail_for_space(v, TEMP_NO_SPACE);
    return fail(v, rc, SQLITE_IOERR, "cannot create, read or write a temporary file");
}

/* Some operations, such as count(*) and sorting, read many pages in one instruction of SQLite's virtual machine. */
static void poll_sometimes(struct vfs *v)
{
    if (++v->calls % POLL_CALLS == 0)
        v->poll(v->data);
}

/* ---- all files --------------------------------------------------------------------------------------- */

static int file_ignore(sqlite3_file *file, int argument)
{
    (void)file;
    (void)argument;
    return SQLITE_OK;
}

static int file_is_reserved(sqlite3_file *file, int *out)
{
    (void)file;
    *out = 0;
    return SQLITE_OK;
}

static int file_sector_size(sqlite3_file *file)
{
    (void)file;
    return 512;
}

static int file_characteristics(sqlite3_file *file)
{
    (void)file;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE | SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL;
}

/* ---- the database ------------------------------------------------------------------------------------ */

static int database_close(sqlite3_file *file)
{
    overlay_rollback(vfs_of(file)->overlay);
    return SQLITE_OK;
}

static int database_read(sqlite3_file *file, void *out, int amount, sqlite3_int64 offset)
{
    struct vfs *v = vfs_of(file);
    uint64_t number = (uint64_t)offset / HF_PAGE_SIZE + 1;
    size_t n = (size_t)amount, start = (size_t)(offset % HF_PAGE_SIZE);
    bool is_whole = n == HF_PAGE_SIZE && start == 0;
    const uint8_t *page;
    int err;

    if (number > overlay_size(v->overlay)) {
        memset(out, 0, n);
        return SQLITE_IOERR_SHORT_READ;
    }
    if (!is_whole && start + n > HF_PAGE_BYTES)
        return SQLITE_IOERR_READ; /* the header names another page size */
    if (offset == CHANGE_COUNTER_OFFSET && v->is_cache_stale) {
        v->is_cache_stale = false;
        memset(out, 0xff, n);
        return SQLITE_OK;
    }
    if (v->barred != NULL && page_set_has(v->barred, number)) {
        v->has_hit_bar = true;
        return fail(v, SQLITE_IOERR_READ, SQLITE_ERROR, v->bar_message);
    }
    poll_sometimes(v);
    err = overlay_read(v->overlay, (uint32_t)number, is_whole ? out : v->overlay->scratch[0], &page);
    if (err != 0)
        return vfs_fail_with(v, SQLITE_IOERR_READ, err);
    if (number == 1 && v->first_page != NULL)
        page = v->first_page;
    if (page != out)
        memcpy(out, page + start, is_whole ? HF_PAGE_BYTES : n);
    if (offset == 0 && n >= FILE_HEADER_BYTES)
        hf_computed_erase(out);
    if (is_whole)
        memset((uint8_t *)out + HF_PAGE_BYTES, 0, HF_PAGE_RESERVE);
    return SQLITE_OK;
}

/* A deletion may need pages before it frees any, for example in a full-text index. */
static bool may_have_page(const struct vfs *v, uint32_t number)
{
    const struct hf_engine_caller *caller = v->caller;
    uint32_t limit = v->may_add_data ? caller->pages_max : caller->pages_cap;

    return (!caller->is_disk_full && (limit == 0 || number <= limit)) || number <= overlay_size(v->overlay);
}

static int database_write(sqlite3_file *file, const void *page, int amount, sqlite3_int64 offset)
{
    struct vfs *v = vfs_of(file);
    uint32_t number = (uint32_t)(offset / HF_PAGE_SIZE + 1);
    int err;

    /* With another layout, SQLite would use bytes that are not stored. */
    if (amount != HF_PAGE_SIZE || offset % HF_PAGE_SIZE != 0 ||
        (number == 1 && ((const uint8_t *)page)[RESERVE_OFFSET] != HF_PAGE_RESERVE))
        return SQLITE_IOERR_WRITE;
    if (!may_have_page(v, number))
        return vfs_refuse_growth(v);
    if (number > overlay_size(v->overlay))
        v->overlay->space->adds_no_page = false;
    poll_sometimes(v);
    vacuum_note_write(v->vacuum, number);
    if (number == 1) {
        page = memcpy(v->overlay->scratch[0], page, HF_PAGE_BYTES);
        hf_computed_store(v->overlay->scratch[0], v->record);
    }
    err = overlay_write(v->overlay, number, page);
    return err != 0 ? vfs_fail_with(v, SQLITE_IOERR_WRITE, err) : SQLITE_OK;
}

static int database_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct overlay *o = vfs_of(file)->overlay;
    uint32_t n_pages = (uint32_t)(size / HF_PAGE_SIZE), least = overlay_committed_size(o);

    /* SQLite takes the size from the header, so pages past that size do no harm. */
    if (!vfs_of(file)->has_relocated)
        overlay_truncate(o, n_pages > least ? n_pages : least);
    return SQLITE_OK;
}

static int database_size(sqlite3_file *file, sqlite3_int64 *out)
{
    *out = (sqlite3_int64)overlay_size(vfs_of(file)->overlay) * HF_PAGE_SIZE;
    return SQLITE_OK;
}

/* A write transaction ends here. Unless it has committed, its pages are dropped, also if SQLite's rollback failed. */
static int database_unlock(sqlite3_file *file, int level)
{
    vfs_of(file)->has_relocated &= level != SQLITE_LOCK_NONE;
    vfs_of(file)->is_committing = false;
    overlay_rollback(vfs_of(file)->overlay);
    return SQLITE_OK;
}

static int move_pages(struct vfs *v, struct relocation *r, size_t bytes_min)
{
    v->has_relocated = v->is_cache_stale = true;
    return relocate(r, bytes_min);
}

static uint64_t changes_max(const struct vfs *v)
{
    return hf_min_u64(v->caller->limits.transaction_bytes, hf_sql_changes_max(&v->caller->limits));
}

/* Moving needs space for temporary files, the log and the store. A transaction that lacks it, or that may be meant to
 * release some, moves pages only if it exceeds the limit. */
static bool can_afford_move(const struct vfs *v, const struct relocation *r, struct overlay_changes changes)
{
    uint64_t bytes = (changes.n_pages + changes.n_pages / 8) * HF_PAGE_SIZE; /* parents may move too */

    return v->may_add_data && r->pages_max >= overlay_size(v->overlay) &&
           (changes.bytes > changes_max(v) ||
            temp_has_room(v->overlay->space, bytes + v->overlay->pages * HF_PAGE_SIZE, 2 * bytes));
}

/* A change exists three times: as differences, in the plan and in the log. */
static int reserve_copies(struct vfs *v, uint64_t bytes)
{
    return budget_reserve(v->budget, 3 * bytes) ? SQLITE_OK : fail(v, SQLITE_FULL, SQLITE_NOMEM, BUDGET_SHORT_TEXT);
}

/* This is the last moment at which a commit can fail: all its pages are written. */
int vfs_prepare_commit(struct vfs *v, bool compacts)
{
    const struct hf_engine_caller *caller = v->caller;
    struct relocation r = {v->overlay, v->vacuum, .pages_max = caller->pages_max != 0 ? caller->pages_max : UINT32_MAX};
    uint64_t limit = changes_max(v), goal = limit < DIFFS_BYTES_GOAL ? limit : DIFFS_BYTES_GOAL;
    struct overlay_changes changes;
    uint64_t n_new = overlay_size(v->overlay) - overlay_committed_size(v->overlay);
    bool may_move = !caller->is_nested, is_widespread;
    int err;

    v->is_committing = false;
    if (!temp_can_store(v->overlay->space, n_new * HF_PAGE_SIZE))
        return fail_for_space(v, TEMP_NO_SPACE);
    if (overlay_is_small(v->overlay, limit))
        return reserve_copies(v, overlay_estimate(v->overlay));
    if (caller->is_disk_full)
        r.pages_max = 0;
    err = overlay_measure(v->overlay, may_move, goal, limit, &changes);
    is_widespread = changes.n_pages * REWRITTEN_BYTES > goal;
    if (err == 0 && may_move && (changes.bytes > goal || is_widespread) && can_afford_move(v, &r, changes) &&
        (err = move_pages(v, &r, is_widespread ? 1 : REWRITTEN_BYTES)) == 0)
        err = overlay_measure(v->overlay, may_move, goal, limit, &changes);
    r.reads_all = compacts;
    if (err == 0 && may_move && changes.bytes > limit && (err = move_pages(v, &r, 1)) == 0)
        err = overlay_measure(v->overlay, may_move, goal, limit, &changes);
    if (err != 0)
        return vfs_fail_with(v, SQLITE_IOERR_FSYNC, err);
    if (changes.bytes <= limit)
        return reserve_copies(v, changes.bytes);
    if (limit < caller->limits.transaction_bytes)
        return fail(v, SQLITE_FULL, SQLITE_NOMEM,
                    "the changes need more memory than apply-memory allows; divide the work among several requests");
    return fail(v, SQLITE_FULL, SQLITE_TOOBIG,
                r.lacks_room ? "the changes exceed sql-transaction-bytes, and the database has no room for a copy of "
                               "the changed pages; make room, or divide the work among several requests"
                             : "the changes exceed sql-transaction-bytes; divide the work among several requests");
}

static int database_control(sqlite3_file *file, int op, void *argument)
{
    struct vfs *v = vfs_of(file);

    (void)argument;
    if (op == SQLITE_FCNTL_SYNC)
        return v->is_committing ? vfs_prepare_commit(v, false) : SQLITE_OK;
    if (op != SQLITE_FCNTL_COMMIT_PHASETWO)
        return SQLITE_NOTFOUND;
    overlay_commit(v->overlay);
    return SQLITE_OK;
}

static const sqlite3_io_methods database_methods = {
    .iVersion = 1,
    .xClose = database_close,
    .xRead = database_read,
    .xWrite = database_write,
    .xTruncate = database_truncate,
    .xSync = file_ignore,
    .xFileSize = database_size,
    .xLock = file_ignore,
    .xUnlock = database_unlock,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = database_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

/* ---- temporary files --------------------------------------------------------------------------------- */

static int temporary_close(sqlite3_file *file)
{
    struct file *f = (struct file *)file;

    hf_list_remove(&f->vfs->temporary_files, &f->in_vfs);
    temp_clear(f->vfs->overlay->space, &f->temp);
    if (f->vfs->spare.data == NULL && f->temp.memory.cap <= SPARE_BYTES_MAX)
        f->vfs->spare = f->temp.memory;
    else
        hf_buf_free(&f->temp.memory);
    return SQLITE_OK;
}

static int temporary_read(sqlite3_file *file, void *out, int amount, sqlite3_int64 offset)
{
    struct file *f = (struct file *)file;
    size_t got;
    int err = temp_read(f->vfs->overlay->space, &f->temp, (uint64_t)offset, out, (size_t)amount, &got);

    poll_sometimes(f->vfs);
    if (err != 0)
        return vfs_fail_with(f->vfs, SQLITE_IOERR_READ, err);
    if (got == (size_t)amount)
        return SQLITE_OK;
    memset((uint8_t *)out + got, 0, (size_t)amount - got);
    return SQLITE_IOERR_SHORT_READ;
}

static int temporary_write(sqlite3_file *file, const void *bytes, int amount, sqlite3_int64 offset)
{
    struct file *f = (struct file *)file;
    int err = temp_write(f->vfs->overlay->space, &f->temp, (uint64_t)offset, bytes, (size_t)amount);

    return err != 0 ? vfs_fail_with(f->vfs, SQLITE_IOERR_WRITE, err) : SQLITE_OK;
}

static int temporary_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct file *f = (struct file *)file;
    int err = temp_truncate(f->vfs->overlay->space, &f->temp, (uint64_t)size);

    return err != 0 ? vfs_fail_with(f->vfs, SQLITE_IOERR_TRUNCATE, err) : SQLITE_OK;
}

static int temporary_size(sqlite3_file *file, sqlite3_int64 *out)
{
    *out = (sqlite3_int64)((struct file *)file)->temp.size;
    return SQLITE_OK;
}

static int temporary_control(sqlite3_file *file, int op, void *argument)
{
    (void)file;
    (void)op;
    (void)argument;
    return SQLITE_NOTFOUND;
}

static const sqlite3_io_methods temporary_methods = {
    .iVersion = 1,
    .xClose = temporary_close,
    .xRead = temporary_read,
    .xWrite = temporary_write,
    .xTruncate = temporary_truncate,
    .xSync = file_ignore,
    .xFileSize = temporary_size,
    .xLock = file_ignore,
    .xUnlock = file_ignore,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = temporary_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

/* ---- the VFS ----------------------------------------------------------------------------------------- */

static int vfs_open(sqlite3_vfs *base, const char *name, sqlite3_file *file, int flags, int *out_flags)
{
    struct vfs *v = (struct vfs *)base;
    struct file *f = (struct file *)file;

    (void)name;
    *f = (struct file){.base.pMethods = &database_methods, .vfs = v};
    if ((flags & SQLITE_OPEN_MAIN_DB) == 0) {
        f->base.pMethods = &temporary_methods;
        f->temp.memory = v->spare;
        v->spare = (struct hf_buf){0};
        hf_list_prepend(&v->temporary_files, &f->in_vfs);
    }
    if (out_flags != NULL)
        *out_flags = flags;
    return SQLITE_OK;
}

static int vfs_delete(sqlite3_vfs *base, const char *name, int syncs_dir)
{
    (void)base;
    (void)name;
    (void)syncs_dir;
    return SQLITE_OK;
}

static int vfs_access(sqlite3_vfs *base, const char *name, int flags, int *out)
{
    (void)base;
    (void)name;
    (void)flags;
    *out = 0;
    return SQLITE_OK;
}

static int vfs_full_name(sqlite3_vfs *base, const char *name, int size, char *out)
{
    (void)base;
    snprintf(out, (size_t)size, "%s", name);
    return SQLITE_OK;
}

static int vfs_sleep(sqlite3_vfs *base, int microseconds)
{
    (void)base;
    return microseconds;
}

static int vfs_time(sqlite3_vfs *base, sqlite3_int64 *out)
{
    const struct vfs *v = (struct vfs *)base;
    uint64_t now = v->caller->wall_ms;

    if (now == 0 && v->config->wall_ms != NULL)
        now = v->config->wall_ms(v->config->data);
    *out = UNIX_EPOCH_JULIAN_MS + (int64_t)now;
    return SQLITE_OK;
}

int vfs_register(struct vfs *v)
{
    snprintf(v->name, sizeof v->name, "holdfast-sql-%p", (void *)v);
    v->base = (sqlite3_vfs){
        .iVersion = 2,
        .szOsFile = sizeof(struct file),
        .mxPathname = 64,
        .zName = v->name,
        .xOpen = vfs_open,
        .xDelete = vfs_delete,
        .xAccess = vfs_access,
        .xFullPathname = vfs_full_name,
        .xSleep = vfs_sleep,
        .xCurrentTimeInt64 = vfs_time,
    };
    return sqlite3_vfs_register(&v->base, 0);
}

void vfs_abandon(struct vfs *v)
{
    while (!hf_list_is_empty(&v->temporary_files))
        temporary_close(&HF_LIST_FIRST(struct file, &v->temporary_files, in_vfs)->base);
    v->is_committing = v->has_relocated = false;
    overlay_rollback(v->overlay);
}

void vfs_unregister(struct vfs *v)
{
    sqlite3_vfs_unregister(&v->base);
    hf_buf_free(&v->spare);
}
