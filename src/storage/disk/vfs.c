/* vfs.c: see vfs.h. This file registers the VFS and routes the calls: checksums first (vfs_pages.c), then gathering,
 * then the underlying VFS (vfs_system.c). The methods are of version 2, so SQLite never maps a database into memory,
 * where it would read pages unverified. */
#include "disk/vfs_file.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

#define VFS_NAME       "holdfast-state" /* "holdfast" is the SQLite extension, which may be preloaded */
#define VFS_NAME_BYTES 128
/* It locks other processes out of a database that is open for writing, and keeps the index of the WAL on the heap. A
 * -shm file would be mapped into memory unverified, and damage there makes SQLite read valid but outdated pages (R59).
 */
#define SYSTEM_VFS "unix-excl"

/* One for each underlying VFS, until the process ends. It keeps only the name: the simulator replaces its VFSs. */
struct layer {
    sqlite3_vfs base;
    char name[sizeof VFS_NAME + VFS_NAME_BYTES], below[VFS_NAME_BYTES];
};

static struct vfs_file *file_of(sqlite3_file *base)
{
    return (struct vfs_file *)base;
}

static sqlite3_file *below_of(sqlite3_file *base)
{
    return file_of(base)->below;
}

/* ---- files --------------------------------------------------------------------------------------- */

int vfs_read(struct vfs_file *f, void *bytes, size_t n, sqlite3_int64 at)
{
    int rc = f->gather ? gather_before_read(f->gather, at + (sqlite3_int64)n) : SQLITE_OK;

    return rc == SQLITE_OK ? system_read(f, bytes, (int)n, at) : rc;
}

int vfs_write(struct vfs_file *f, const void *bytes, size_t n, sqlite3_int64 at)
{
    return f->gather ? gather_write(f->gather, bytes, (int)n, at) : system_write(f, bytes, (int)n, at);
}

static int file_read(sqlite3_file *base, void *bytes, int n, sqlite3_int64 at)
{
    struct vfs_file *f = file_of(base);
    const struct vfs_file *db = f->kind == VFS_WAL ? f->database : f;

    if (db->watch_cb && !db->watch_cb(db->watch_data, (size_t)n))
        return SQLITE_IOERR_READ;
    if (f->kind == VFS_DATABASE)
        return pages_read(f, bytes, (size_t)n, at);
    return f->kind == VFS_WAL ? frames_read(f, bytes, (size_t)n, at) : vfs_read(f, bytes, (size_t)n, at);
}

static int file_write(sqlite3_file *base, const void *bytes, int n, sqlite3_int64 at)
{
    struct vfs_file *f = file_of(base);

    if (f->kind == VFS_DATABASE)
        return pages_write(f, bytes, (size_t)n, at);
    return f->kind == VFS_WAL ? frames_write(f, bytes, (size_t)n, at) : vfs_write(f, bytes, (size_t)n, at);
}

static int file_sync(sqlite3_file *base, int flags)
{
    struct vfs_file *f = file_of(base);
    int rc = f->gather ? gather_before_sync(f->gather) : SQLITE_OK;

    if (rc == SQLITE_OK)
        rc = system_sync(f, flags);
    return rc == SQLITE_OK && f->kind == VFS_DATABASE ? pages_synced(f) : rc;
}

static int file_truncate(sqlite3_file *base, sqlite3_int64 size)
{
    struct vfs_file *f = file_of(base);
    int rc = f->gather ? gather_flush(f->gather) : SQLITE_OK;

    return rc == SQLITE_OK ? f->below->pMethods->xTruncate(f->below, size) : rc;
}

static int file_size(sqlite3_file *base, sqlite3_int64 *size)
{
    struct vfs_file *f = file_of(base);
    int rc = f->gather ? gather_flush(f->gather) : SQLITE_OK;

    return rc == SQLITE_OK ? f->below->pMethods->xFileSize(f->below, size) : rc;
}

static int file_close(sqlite3_file *base)
{
    struct vfs_file *f = file_of(base);
    int rc = f->below->pMethods ? f->below->pMethods->xClose(f->below) : SQLITE_OK;

    vfs_prints_release(f->prints);
    hf_free(f->below);
    hf_free(f->gather);
    base->pMethods = NULL;
    return rc;
}

static int file_lock(sqlite3_file *base, int level)
{
    return below_of(base)->pMethods->xLock(below_of(base), level);
}

static int file_unlock(sqlite3_file *base, int level)
{
    return below_of(base)->pMethods->xUnlock(below_of(base), level);
}

static int file_check_lock(sqlite3_file *base, int *out)
{
    return below_of(base)->pMethods->xCheckReservedLock(below_of(base), out);
}

static int file_control(sqlite3_file *base, int op, void *arg)
{
    return below_of(base)->pMethods->xFileControl(below_of(base), op, arg);
}

static int file_sector_size(sqlite3_file *base)
{
    return below_of(base)->pMethods->xSectorSize(below_of(base));
}

static int file_characteristics(sqlite3_file *base)
{
    return below_of(base)->pMethods->xDeviceCharacteristics(below_of(base));
}

static int shm_map(sqlite3_file *base, int region, int size, int extend, void volatile **out)
{
    int rc = system_map(file_of(base), region, size, extend, out);

    if (region == 0 && (rc == SQLITE_OK || rc == SQLITE_READONLY) && *out) {
        file_of(base)->wal_index = *out;
        prints_share(file_of(base));
    }
    return rc;
}

static int shm_lock(sqlite3_file *base, int offset, int n, int flags)
{
    return below_of(base)->pMethods->xShmLock(below_of(base), offset, n, flags);
}

static void shm_barrier(sqlite3_file *base)
{
    below_of(base)->pMethods->xShmBarrier(below_of(base));
}

static int shm_unmap(sqlite3_file *base, int is_deleted)
{
    vfs_prints_release(file_of(base)->prints);
    file_of(base)->prints = NULL;
    file_of(base)->wal_index = NULL;
    return below_of(base)->pMethods->xShmUnmap(below_of(base), is_deleted);
}

#define FILE_METHODS                                                                                                   \
    .xClose = file_close, .xRead = file_read, .xWrite = file_write, .xTruncate = file_truncate, .xSync = file_sync,    \
    .xFileSize = file_size, .xLock = file_lock, .xUnlock = file_unlock, .xCheckReservedLock = file_check_lock,         \
    .xFileControl = file_control, .xSectorSize = file_sector_size, .xDeviceCharacteristics = file_characteristics

static const sqlite3_io_methods methods_without_shm = {.iVersion = 1, FILE_METHODS};
static const sqlite3_io_methods methods = {.iVersion = 2,
                                           FILE_METHODS,
                                           .xShmMap = shm_map,
                                           .xShmLock = shm_lock,
                                           .xShmBarrier = shm_barrier,
                                           .xShmUnmap = shm_unmap};

static int open_file(struct vfs_file *f, sqlite3_vfs *below, const char *path, int flags, int *out_flags)
{
    int rc;

    *f = (struct vfs_file){.below = hf_calloc(1, (size_t)below->szOsFile), .below_name = below->zName, .path = path};
    rc = system_open(f, below, flags, out_flags);
    if (rc != SQLITE_OK) {
        file_close(&f->base);
        return rc;
    }
    f->base.pMethods =
        f->below->pMethods->iVersion >= 2 && f->below->pMethods->xShmMap ? &methods : &methods_without_shm;
    return SQLITE_OK;
}

/* ---- the VFS ------------------------------------------------------------------------------------- */

static sqlite3_vfs *find_below(sqlite3_vfs *vfs)
{
    sqlite3_vfs *below = sqlite3_vfs_find(((struct layer *)vfs)->below);

    HF_ASSERT(below != NULL);
    return below;
}

static int layer_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *base, int flags, int *out_flags)
{
    struct vfs_file *f = file_of(base);
    int rc = open_file(f, find_below(vfs), path, flags, out_flags);

    if (flags & SQLITE_OPEN_MAIN_DB) {
        f->kind = VFS_DATABASE;
    } else if (flags & SQLITE_OPEN_WAL) {
        f->kind = VFS_WAL;
        f->database = file_of(sqlite3_database_file_object(path));
    }
    return rc;
}

static int layer_delete(sqlite3_vfs *vfs, const char *path, int sync_dir)
{
    return system_delete(find_below(vfs), path, sync_dir);
}

static int layer_access(sqlite3_vfs *vfs, const char *path, int flags, int *out)
{
    sqlite3_vfs *below = find_below(vfs);

    return below->xAccess(below, path, flags, out);
}

static int layer_full_path(sqlite3_vfs *vfs, const char *path, int n, char *out)
{
    sqlite3_vfs *below = find_below(vfs);

    return below->xFullPathname(below, path, n, out);
}

static int layer_randomness(sqlite3_vfs *vfs, int n, char *out)
{
    sqlite3_vfs *below = find_below(vfs);

    return below->xRandomness(below, n, out);
}

static int layer_sleep(sqlite3_vfs *vfs, int us)
{
    sqlite3_vfs *below = find_below(vfs);

    return below->xSleep(below, us);
}

static int layer_time(sqlite3_vfs *vfs, double *out)
{
    sqlite3_vfs *below = find_below(vfs);

    return below->xCurrentTime(below, out);
}

static int register_layer(const char *name, const sqlite3_vfs *below)
{
    struct layer *l = sqlite3_malloc(sizeof *l);

    if (!l)
        return SQLITE_NOMEM;
    snprintf(l->name, sizeof l->name, "%s", name);
    snprintf(l->below, sizeof l->below, "%s", below->zName);
    l->base = (sqlite3_vfs){.iVersion = 1,
                            .szOsFile = sizeof(struct vfs_file),
                            .mxPathname = below->mxPathname,
                            .zName = l->name,
                            .xOpen = layer_open,
                            .xDelete = layer_delete,
                            .xAccess = layer_access,
                            .xFullPathname = layer_full_path,
                            .xRandomness = layer_randomness,
                            .xSleep = layer_sleep,
                            .xCurrentTime = layer_time};
    return sqlite3_vfs_register(&l->base, 0);
}

int vfs_connect(const char *path, sqlite3 **db, int flags, const char *below)
{
    const sqlite3_vfs *found = sqlite3_vfs_find(below ? below : SYSTEM_VFS);
    sqlite3_mutex *mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_VFS3);
    char name[sizeof VFS_NAME + VFS_NAME_BYTES] = VFS_NAME;
    int rc = SQLITE_OK;

    *db = NULL;
    if (!found) /* let SQLite report the error */
        return sqlite3_open_v2(path, db, flags, below);
    HF_ASSERT(strlen(found->zName) < VFS_NAME_BYTES);
    if (below)
        snprintf(name, sizeof name, VFS_NAME "/%s", below);
    sqlite3_mutex_enter(mutex);
    if (!sqlite3_vfs_find(name))
        rc = register_layer(name, found);
    sqlite3_mutex_leave(mutex);
    return rc == SQLITE_OK ? sqlite3_open_v2(path, db, flags, name) : rc;
}

/* ---- connections --------------------------------------------------------------------------------- */

/* NULL if that file is not open, or not on this VFS. */
static struct vfs_file *find_file(sqlite3 *db, int op)
{
    sqlite3_file *file = NULL;

    /* A connection that failed to open has no main database. */
    if (!db || !sqlite3_db_filename(db, "main") || sqlite3_file_control(db, "main", op, &file) != SQLITE_OK || !file)
        return NULL;
    return file->pMethods == &methods || file->pMethods == &methods_without_shm ? file_of(file) : NULL;
}

int vfs_add_checksums(sqlite3 *db)
{
    struct vfs_file *f = find_file(db, SQLITE_FCNTL_FILE_POINTER);
    int reserved = PAGE_TRAILER_BYTES, rc;
    int64_t pages = 0;

    HF_ASSERT(f != NULL);
    rc = sqlite3_exec(db, "PRAGMA main.page_size = 4096; PRAGMA main.secure_delete = ON", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = disk_query_int(db, "PRAGMA main.page_count", &pages);
    if (rc == SQLITE_OK)
        rc = pages == 0 ? sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved) : SQLITE_MISUSE;
    if (rc != SQLITE_OK)
        return rc;
    f->checksums = CHECKSUMS_ON;
    sqlite3_randomness(sizeof f->id, &f->id);
    return SQLITE_OK;
}

bool vfs_has_checksums(sqlite3 *db)
{
    const struct vfs_file *f = find_file(db, SQLITE_FCNTL_FILE_POINTER);
    int64_t version;

    if (f && f->checksums == CHECKSUMS_UNKNOWN)
        (void)disk_query_int(db, "PRAGMA main.schema_version", &version); /* reads the first page */
    return f && f->checksums == CHECKSUMS_ON;
}

void vfs_use_prints(sqlite3 *db, struct vfs_prints *prints)
{
    struct vfs_file *f = find_file(db, SQLITE_FCNTL_FILE_POINTER);

    HF_ASSERT(f != NULL);
    prints_use(f, prints);
}

const char *vfs_damage(sqlite3 *db)
{
    const struct vfs_file *f = find_file(db, SQLITE_FCNTL_FILE_POINTER);

    return f && f->damage[0] ? f->damage : NULL;
}

void vfs_watch_reads(sqlite3 *db, bool (*cb)(void *data, size_t n), void *data)
{
    struct vfs_file *f = find_file(db, SQLITE_FCNTL_FILE_POINTER);

    if (!f)
        return;
    f->watch_cb = cb;
    f->watch_data = data;
}

void vfs_gather_begin(sqlite3 *db)
{
    struct vfs_file *f = find_file(db, SQLITE_FCNTL_JOURNAL_POINTER);

    if (!f || f->kind != VFS_WAL)
        return;
    if (!f->gather)
        f->gather = hf_calloc(1, sizeof *f->gather);
    gather_begin(f->gather, system_write, f);
}

bool vfs_gather_end(sqlite3 *db)
{
    const struct vfs_file *f = find_file(db, SQLITE_FCNTL_JOURNAL_POINTER);

    return f && f->gather && gather_end(f->gather);
}

/* ---- files beside a database --------------------------------------------------------------------- */

struct beside {
    struct vfs_file file;
    char *path;
};

int vfs_open_beside(const char *db_path, const char *suffix, const char *below, bool is_created, sqlite3_file **out)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(below);
    struct beside *b = hf_calloc(1, sizeof *b);
    /* As a WAL it gets the database's permissions, and the first sync of a new file makes its name durable. */
    int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_WAL | (is_created ? SQLITE_OPEN_CREATE : 0);
    int is_there = 1, rc = vfs ? SQLITE_OK : SQLITE_CANTOPEN;

    b->path = hf_asprintf("%s%s", db_path, suffix);
    if (rc == SQLITE_OK && !is_created)
        rc = vfs->xAccess(vfs, b->path, SQLITE_ACCESS_EXISTS, &is_there);
    if (rc == SQLITE_OK && is_there)
        rc = open_file(&b->file, vfs, b->path, flags, NULL);
    *out = b->file.base.pMethods ? &b->file.base : NULL;
    if (!*out)
        vfs_close_beside(&b->file.base);
    return rc;
}

void vfs_close_beside(sqlite3_file *file)
{
    struct beside *b = (struct beside *)file;

    if (!b)
        return;
    if (file->pMethods)
        file_close(file);
    hf_free(b->path);
    hf_free(b);
}
