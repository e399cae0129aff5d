/* sqlite.h: the SQLite extension, for programs that link it. Programs that preload or load it need no header.
 *
 *     cc program.c -l:libholdfast-sqlite.a -lsqlite3
 *
 * SQLite must be version 3.39 or later, and must not be compiled with SQLITE_OMIT_LOAD_EXTENSION. */
#ifndef HOLDFAST_SQLITE_H
#define HOLDFAST_SQLITE_H

#include <sqlite3.h>

/* Extended result codes. Only UNKNOWN means that a failed transaction may have been committed. ABORTED means that it
 * had no effect, and that a retry can succeed. `PRAGMA holdfast_error` returns the message. */
#define HOLDFAST_SQLITE_UNKNOWN SQLITE_IOERR_COMMIT_ATOMIC
#define HOLDFAST_SQLITE_ABORTED SQLITE_IOERR_ROLLBACK_ATOMIC

/* The busy timeout of a new connection to a Holdfast database. */
#define HOLDFAST_SQLITE_BUSY_TIMEOUT_MS 5000

#ifdef __cplusplus
extern "C" {
#endif

/* The entry point, for sqlite3_load_extension and sqlite3_auto_extension. Connections that are opened afterwards can
 * use links and `file:NAME?vfs=holdfast`. Further calls are harmless. */
int sqlite3_holdfastsqlite_init(sqlite3 *db, char **error, const sqlite3_api_routines *api);

/* Adds the extension to the program's SQLite, and returns a result code of SQLite. Call it after sqlite3_config and
 * before opening a Holdfast database, and again after sqlite3_shutdown. It does not connect to the cluster. */
static inline int holdfast_sqlite_register(void)
{
    void (*entry)(void) = (void (*)(void))sqlite3_holdfastsqlite_init;
    sqlite3 *db = 0;
    int rc = sqlite3_initialize();

    if (rc == SQLITE_OK)
        rc = sqlite3_auto_extension(entry);
    if (rc == SQLITE_OK)
        rc = sqlite3_open(":memory:", &db);
    sqlite3_close(db);
    sqlite3_cancel_auto_extension(entry);
    return rc;
}

#ifdef __cplusplus
}
#endif

#endif
