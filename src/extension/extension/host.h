/* host.h: one copy of SQLite in the process. A process can have several, so the library is linked with none, and calls
 * each through its own table of functions. */
#ifndef HF_EXTENSION_HOST_H
#define HF_EXTENSION_HOST_H

#define SQLITE_CORE 1 /* omits the macros that call through a global pointer */
#include <sqlite3ext.h>
#include <stdatomic.h>

#define HOST_VERSION_MIN 3039000

/* It is never freed, and any thread may use it. */
struct host {
    const sqlite3_api_routines *api;
    sqlite3_vfs *local;           /* the default VFS before the extension was added */
    atomic_bool fetches_all_rows; /* of a statement that writes; node.cjs sees to that */
};

#endif
