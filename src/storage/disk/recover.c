/* recover.c: prepares the WAL for SQLite's recovery, before the database is opened. */
#include "disk/wal.h"

#include "base/mem.h"

#include <string.h>

#define WAL_FRAME_PAGES_AT 4 /* the size of the database, in a frame that ends a commit */

/* Advances *end to the end of the last commit in the current WAL. Later frames belong to an uncommitted transaction or
 * to an earlier WAL. */
static int find_end(sqlite3_file *f, const uint8_t *header, sqlite3_int64 *end)
{
    uint8_t frame[WAL_FRAME_HEADER_BYTES];
    sqlite3_int64 at = *end;
    int rc;

    while ((rc = f->pMethods->xRead(f, frame, sizeof frame, at)) == SQLITE_OK &&
           memcmp(frame + WAL_FRAME_SALTS_AT, header + WAL_SALTS_AT, WAL_SALTS_BYTES) == 0) {
        at += WAL_FRAME_HEADER_BYTES + (int)STORE_PAGE_BYTES;
        if (memcmp(frame + WAL_FRAME_PAGES_AT, "\0\0\0\0", 4) != 0) /* a commit */
            *end = at;
    }
    return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_OK : rc;
}

/* SQLite's recovery would read an uncommitted transaction to its end, possibly gigabytes. It stops at a frame with
 * other salts, so this changes them. If the write fails, recovery is only slower. */
static void hide_uncommitted(sqlite3_file *f, const uint8_t *header, sqlite3_int64 end)
{
    uint8_t salts[WAL_SALTS_BYTES];

    if (f->pMethods->xRead(f, salts, sizeof salts, end + WAL_FRAME_SALTS_AT) != SQLITE_OK ||
        memcmp(salts, header + WAL_SALTS_AT, sizeof salts) != 0)
        return;
    salts[WAL_SALTS_BYTES - 1] ^= 0xff;
    (void)f->pMethods->xWrite(f, salts, sizeof salts, end + WAL_FRAME_SALTS_AT);
}

/* Rewrites the committed frames of the current WAL in place, except those that are known to be synced. */
static int write_frames_again(sqlite3_file *f, uint8_t *frame, const struct synced *synced, uint32_t n_needed)
{
    uint8_t header[WAL_HEADER_BYTES] = {0};
    int n = WAL_FRAME_HEADER_BYTES + (int)STORE_PAGE_BYTES, rc = f->pMethods->xRead(f, header, WAL_HEADER_BYTES, 0);
    bool is_known = synced->end > 0 && memcmp(header + WAL_SALTS_AT, synced->salts, WAL_SALTS_BYTES) == 0;
    sqlite3_int64 begin = is_known ? synced->end : WAL_HEADER_BYTES;
    sqlite3_int64 needed_end = WAL_HEADER_BYTES + (sqlite3_int64)n_needed * n;
    sqlite3_int64 end = begin > needed_end ? begin : needed_end;

    if (rc == SQLITE_OK)
        rc = find_end(f, header, &end);
    if (rc == SQLITE_OK)
        hide_uncommitted(f, header, end);
    if (rc == SQLITE_OK && end == begin)
        return SQLITE_OK;
    if (rc == SQLITE_OK)
        rc = f->pMethods->xWrite(f, header, WAL_HEADER_BYTES, 0);
    for (sqlite3_int64 at = begin; rc == SQLITE_OK && at < end; at += n) {
        rc = f->pMethods->xRead(f, frame, n, at);
        if (rc == SQLITE_OK)
            rc = f->pMethods->xWrite(f, frame, n, at);
    }
    if (rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ)
        rc = f->pMethods->xSync(f, SQLITE_SYNC_NORMAL);
    return rc;
}

/* After a failed sync, Linux marks the unwritten pages as clean. A restarted process would find a commit in the WAL
 * that is not on disk, and append to it. A power loss would then lose all later commits, although the journal has been
 * truncated. The frames are therefore written again before they are trusted, unless synced.c records them as synced. */
int wal_write_again(const struct refusal *r, const char *vfs_name, uint32_t n_needed)
{
    uint8_t *frame = hf_malloc(WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES);
    struct synced synced = synced_read(r->path, vfs_name);
    sqlite3_file *f;
    int rc = vfs_open_beside(r->path, "-wal", vfs_name, false, &f);

    if (f)
        rc = write_frames_again(f, frame, &synced, n_needed);
    vfs_close_beside(f);
    hf_free(frame);
    return rc == SQLITE_OK ? 0 : disk_refuse(r, disk_translate(rc), "cannot rewrite the end of the write-ahead log");
}
