/* vfs.h: the SQLite VFS of a node's files. It is layered over the system's VFS or a named one (the simulator's), and
 * does not affect other connections of the process. It verifies pages (vfs_pages.c) and joins writes to the WAL
 * (gather.h). On real files it also syncs in steps (pace.h), reads ahead (warm.h) and waits for free descriptors.
 *
 * In a database with checksums, reading a damaged page fails with SQLITE_CORRUPT. That includes xRead of any range on
 * the handle from SQLITE_FCNTL_FILE_POINTER; such a read is valid only while no checkpoint is incomplete
 * (inspect/hold.c). `below` names the underlying VFS, or is NULL for the system's. With the system's VFS, no other
 * process can open a database that this process has open for writing. Any thread. */
#ifndef HF_DISK_VFS_H
#define HF_DISK_VFS_H

#include <sqlite3.h>
#include <stddef.h>

/* sqlite3_open_v2 on this VFS. Every connection to a state database, a copy or a backup is opened here. */
int vfs_connect(const char *path, sqlite3 **db, int flags, const char *below);
/* Enables checksums in an empty database, before its first write. Use it only for states of feature level 5 or above,
 * because earlier releases write pages without updating the checksums. It turns on secure_delete, which must stay on
 * outside WAL mode: SQLite otherwise leaves some free pages unwritten. The target of VACUUM INTO cannot have
 * checksums. */
int vfs_add_checksums(sqlite3 *db);
/* Also returns false if the database is empty or cannot be read. */
bool vfs_has_checksums(sqlite3 *db);
/* Fingerprints detect lost writes (vfs_prints.c). A database in WAL mode has them automatically. A new file that is
 * written without a WAL has them if each of its connections is given the same set before its first read. The last of
 * those connections may switch to WAL mode, which transfers the set to the database. */
struct vfs_prints *vfs_prints_new(void);
void vfs_use_prints(sqlite3 *db, struct vfs_prints *prints);
void vfs_prints_release(struct vfs_prints *prints);
/* Describes the last damaged page that the connection has read from its main database, or returns NULL. */
const char *vfs_damage(sqlite3 *db);
/* Calls cb before each read of n bytes from the main database or its WAL; NULL removes the callback. If cb returns
 * false, the read fails with SQLITE_IOERR_READ. */
void vfs_watch_reads(sqlite3 *db, bool (*cb)(void *data, size_t n), void *data);

/* Joins writes to the WAL until the commit syncs them; this requires synchronous=FULL. A failed write may be reported
 * by a later call, so the transaction must be rolled back after any error. */
void vfs_gather_begin(sqlite3 *db);
/* Call at the end of the transaction. Returns whether bytes were discarded, which happens only after a rollback. */
bool vfs_gather_end(sqlite3 *db);

/* Opens the file named db_path plus suffix, without verification. If it is missing or empty, it is created if
 * is_created is set; otherwise *out is NULL. Returns SQLite's result code. */
int vfs_open_beside(const char *db_path, const char *suffix, const char *below, bool is_created, sqlite3_file **out);
void vfs_close_beside(sqlite3_file *file);

#endif
