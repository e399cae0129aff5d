/* vfs.h: Holdfast's SQLite VFS, "holdfast". It is layered over the system's VFS or over a named one (the simulator's)
 * and changes nothing for other connections of the process. It verifies pages (vfs_pages.c), joins the writes
 * to the WAL (gather.h), and on real files paces writes (pace.h), reads ahead (warm.h) and waits for descriptors.
 *
 * In a database with checksums, a read of a damaged page fails with SQLITE_CORRUPT. That includes xRead of any range on
 * the handle from SQLITE_FCNTL_FILE_POINTER; such a read is valid only while no checkpoint is incomplete (hold.c).
 * `below` is the name of the underlying VFS, NULL for the system's. On that one, no other process can open a database
 * while this process has it open for writing. Any thread. */
#ifndef HF_DISK_VFS_H
#define HF_DISK_VFS_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>

/* sqlite3_open_v2 on this VFS. Every connection to a state database, a copy or a backup is opened here. */
int vfs_connect(const char *path, sqlite3 **db, int flags, const char *below);
/* Give an empty database checksums, before its first write. Only for states of feature level 5 or above: earlier
 * releases write pages without renewing the checksums. It turns secure_delete on, which must stay on outside WAL mode,
 * because SQLite otherwise leaves some free pages unwritten. The target of VACUUM INTO cannot have checksums. */
int vfs_add_checksums(sqlite3 *db);
/* False also if the database is empty or cannot be read. */
bool vfs_has_checksums(sqlite3 *db);
/* Fingerprints reveal lost writes (vfs_prints.c). A database in WAL mode has them by itself. A new file that is written
 * without a WAL has them if each of its connections is given the same ones before its first read. The last of those
 * connections may switch to WAL mode, which makes them the database's own. */
struct vfs_prints *vfs_prints_new(void);
void vfs_use_prints(sqlite3 *db, struct vfs_prints *prints);
void vfs_prints_release(struct vfs_prints *prints);
/* Describe the last damaged page that the connection has read from its main database, or return NULL. */
const char *vfs_damage(sqlite3 *db);
/* Call cb before each read of n bytes from the main database or its WAL; NULL removes it. If it returns false, the read
 * fails with SQLITE_IOERR_READ. */
void vfs_watch_reads(sqlite3 *db, bool (*cb)(void *data, size_t n), void *data);

/* Join the writes to the WAL until the commit syncs them; this requires synchronous=FULL. A failed write may be
 * reported by a later call, so the transaction must be rolled back after any error. */
void vfs_gather_begin(sqlite3 *db);
/* The transaction has ended. Return whether bytes were discarded, which happens only after a rollback. */
bool vfs_gather_end(sqlite3 *db);

/* Open the file whose name is db_path followed by suffix, as plain bytes. If it is missing or empty, is_created decides
 * between creating it and setting *out to NULL. Return SQLite's code. */
int vfs_open_beside(const char *db_path, const char *suffix, const char *below, bool is_created, sqlite3_file **out);
void vfs_close_beside(sqlite3_file *file);

#endif
