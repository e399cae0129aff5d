/* gather.c: see gather.h. It stands between SQLite and the methods of one file, whichever VFS has opened that. */
#include "store/gather.h"
#include "store/internal.h"

#include <string.h>

static struct gather *gather_of(const sqlite3_file *f)
{
    return (struct gather *)(uintptr_t)f->pMethods;
}

static int flush(struct gather *g, sqlite3_file *f)
{
    uint32_t len = g->len;

    if (len != 0 && g->rc == SQLITE_OK)
        g->rc = g->below->xWrite(f, g->bytes, (int)len, g->at);
    g->len = 0;
    g->at += len;
    return g->rc;
}

static int append(struct gather *g, sqlite3_file *f, const uint8_t *bytes, uint32_t n)
{
    int rc = SQLITE_OK;

    while (n != 0 && rc == SQLITE_OK) {
        uint32_t room = GATHER_BYTES - (uint32_t)((g->at + g->len) % GATHER_BYTES), part = n < room ? n : room;

        memcpy(g->bytes + g->len, bytes, part);
        g->len += part;
        bytes += part;
        n -= part;
        if (part == room)
            rc = flush(g, f);
    }
    return rc;
}

static int file_write(sqlite3_file *f, const void *bytes, int n, sqlite3_int64 at)
{
    struct gather *g = gather_of(f);
    int rc;

    /* A page that changes again overwrites its frame. */
    if (!g->is_on || (g->len != 0 && at + n <= g->at))
        return g->below->xWrite(f, bytes, n, at);
    if (at != g->at + g->len) {
        rc = flush(g, f);
        if (rc != SQLITE_OK)
            return rc;
        g->at = at;
    }
    return append(g, f, bytes, (uint32_t)n);
}

static int file_read(sqlite3_file *f, void *bytes, int n, sqlite3_int64 at)
{
    struct gather *g = gather_of(f);
    int rc = at + n > g->at ? flush(g, f) : SQLITE_OK;

    return rc == SQLITE_OK ? g->below->xRead(f, bytes, n, at) : rc;
}

static int file_sync(sqlite3_file *f, int flags)
{
    struct gather *g = gather_of(f);
    int rc = flush(g, f);

    /* Behind the sync of a commit SQLite may write some padding, which readers use at once. The header of a new log
     * has a sync of its own. */
    if (g->at != WAL_HEADER_BYTES)
        g->is_on = false;
    return rc == SQLITE_OK ? g->below->xSync(f, flags) : rc;
}

static int file_truncate(sqlite3_file *f, sqlite3_int64 size)
{
    struct gather *g = gather_of(f);
    int rc = flush(g, f);

    return rc == SQLITE_OK ? g->below->xTruncate(f, size) : rc;
}

static int file_size(sqlite3_file *f, sqlite3_int64 *size)
{
    struct gather *g = gather_of(f);
    int rc = flush(g, f);

    return rc == SQLITE_OK ? g->below->xFileSize(f, size) : rc;
}

void gather_begin(struct gather *g, sqlite3_file *wal)
{
    HF_ASSERT(g->len == 0 && g->rc == SQLITE_OK);
    if (wal->pMethods != &g->methods) {
        g->below = wal->pMethods;
        g->methods = *g->below;
        g->methods.xWrite = file_write;
        g->methods.xRead = file_read;
        g->methods.xSync = file_sync;
        g->methods.xTruncate = file_truncate;
        g->methods.xFileSize = file_size;
        wal->pMethods = &g->methods;
    }
    g->at = 0;
    g->is_on = true;
}

void gather_end(struct gather *g)
{
    g->len = 0;
    g->rc = SQLITE_OK;
    g->is_on = false;
}
