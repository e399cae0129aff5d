/* pages_vfs.c: see pages_vfs.h. */
#include "inspect/pages_vfs.h"

#include "dialect/computed.h"

#include <stdio.h>

struct file {
    sqlite3_file base;
    struct hf_pages_snapshot *snapshot;
};

static int read_file(sqlite3_file *file, void *out, int n, sqlite3_int64 offset)
{
    uint8_t page[HF_PAGE_SIZE] = {0};
    size_t at = (size_t)offset % HF_PAGE_SIZE;
    int err;

    if (at + (size_t)n > HF_PAGE_SIZE)
        return SQLITE_CORRUPT;
    err = hf_pages_read(((struct file *)file)->snapshot, (uint32_t)(offset / HF_PAGE_SIZE + 1), page);
    if (offset < HF_PAGE_SIZE)
        hf_computed_erase(page);
    memcpy(out, page + at, (size_t)n);
    return err == 0 ? SQLITE_OK : err == HF_E_CORRUPT ? SQLITE_CORRUPT : SQLITE_IOERR_READ;
}

static int size_of_file(sqlite3_file *file, sqlite3_int64 *size)
{
    *size = (sqlite3_int64)((struct file *)file)->snapshot->state.n_pages * HF_PAGE_SIZE;
    return SQLITE_OK;
}

static int close_file(sqlite3_file *file)
{
    (void)file;
    return SQLITE_OK;
}

static int change_lock(sqlite3_file *file, int level)
{
    (void)file;
    (void)level;
    return SQLITE_OK;
}

static int control_file(sqlite3_file *file, int op, void *argument)
{
    (void)file;
    (void)op;
    (void)argument;
    return SQLITE_NOTFOUND;
}

static int describe_device(sqlite3_file *file)
{
    (void)file;
    return SQLITE_IOCAP_IMMUTABLE;
}

static int open_file(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out_flags)
{
    /* SQLite calls no other methods on an immutable file. */
    static const sqlite3_io_methods methods = {
        .iVersion = 1,
        .xClose = close_file,
        .xRead = read_file,
        .xFileSize = size_of_file,
        .xLock = change_lock,
        .xUnlock = change_lock,
        .xFileControl = control_file,
        .xDeviceCharacteristics = describe_device,
    };

    (void)name;
    if (!(flags & SQLITE_OPEN_MAIN_DB) || !(flags & SQLITE_OPEN_READONLY))
        return SQLITE_CANTOPEN;
    *(struct file *)file = (struct file){{&methods}, ((struct pages_vfs *)vfs)->snapshot};
    if (out_flags)
        *out_flags = flags;
    return SQLITE_OK;
}

static int copy_name(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    (void)vfs;
    snprintf(out, (size_t)size, "%s", name);
    return SQLITE_OK;
}

void pages_vfs_register(struct pages_vfs *p, struct hf_pages_snapshot *snapshot)
{
    snprintf(p->name, sizeof p->name, "holdfast-tables-%p", (void *)p);
    snprintf(p->uri, sizeof p->uri, "file:tables?vfs=%s&mode=ro&immutable=1", p->name);
    p->snapshot = snapshot;
    p->vfs = *sqlite3_vfs_find(NULL);
    p->vfs.zName = p->name;
    p->vfs.xOpen = open_file;
    p->vfs.xFullPathname = copy_name;
    sqlite3_vfs_register(&p->vfs, 0);
}

void pages_vfs_unregister(struct pages_vfs *p)
{
    if (p->vfs.zName)
        sqlite3_vfs_unregister(&p->vfs);
}
