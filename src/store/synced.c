/* synced.c: a note beside the database, in DB-synced, of how much of SQLite's log was synced: the salts of the log, and
 * where the last frame begins, which SQLite may leave to the next commit's sync. Written after a commit's sync has
 * succeeded, so the note need not be synced itself: if it is lost, a start writes all of the log again (open.c), which
 * takes seconds for a large one. A note about another log says nothing. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

#define NOTE_BYTES (WAL_SALTS_BYTES + 8)

static sqlite3_file *open_note(sqlite3_vfs *vfs, const char *db_path, int flags)
{
    char *path = hf_asprintf("%s-synced", db_path);
    sqlite3_file *f = hf_calloc(1, (size_t)vfs->szOsFile);

    if (vfs->xOpen(vfs, path, f, flags | SQLITE_OPEN_READWRITE | SQLITE_OPEN_WAL, NULL) != SQLITE_OK) {
        if (f->pMethods)
            f->pMethods->xClose(f);
        hf_free(f);
        f = NULL;
    }
    hf_free(path);
    return f;
}

static void close_note(sqlite3_file *f)
{
    f->pMethods->xClose(f);
    hf_free(f);
}

struct synced synced_read(const char *db_path, const char *vfs_name)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(vfs_name);
    sqlite3_file *f = vfs ? open_note(vfs, db_path, 0) : NULL;
    struct synced synced = {0};
    uint8_t note[NOTE_BYTES];

    if (!f)
        return synced;
    if (f->pMethods->xRead(f, note, NOTE_BYTES, 0) == SQLITE_OK) {
        memcpy(synced.salts, note, WAL_SALTS_BYTES);
        synced.end = (int64_t)hf_load_u64(note + WAL_SALTS_BYTES);
    }
    close_note(f);
    return synced;
}

void synced_write(struct hf_writer *w)
{
    sqlite3_file *wal = writer_wal_file(w), *f;
    sqlite3_vfs *vfs = NULL;
    uint8_t note[NOTE_BYTES];

    if (atomic_load(&w->is_abandoned))
        return;
    if (w->wal_pages == 0 || !wal || wal->pMethods->xRead(wal, note, WAL_SALTS_BYTES, WAL_SALTS_AT) != SQLITE_OK ||
        sqlite3_file_control(w->c.db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs) != SQLITE_OK || !vfs)
        return;
    hf_store_u64(note + WAL_SALTS_BYTES,
                 WAL_HEADER_BYTES + (uint64_t)(w->wal_pages - 1) * (WAL_FRAME_HEADER_BYTES + STORE_PAGE_BYTES));
    f = open_note(vfs, w->path, SQLITE_OPEN_CREATE);
    if (!f)
        return;
    (void)f->pMethods->xWrite(f, note, NOTE_BYTES, 0);
    close_note(f);
}
