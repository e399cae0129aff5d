/* preload.c: adds the extension to the system's SQLite if the library is in LD_PRELOAD.
 *
 * Two exported hooks wait for the program to load SQLite. docs/internals/dependencies.md has the reasons.
 * - The startup code of every shared library calls __gmon_start__ if that exists. This reveals a later dlopen.
 * - sqlite3_initialize calls sqlite3_os_init, which resets the default VFS. The hook restores it, so SQLite can be shut
 *   down after the registration, and the program can still call sqlite3_config.
 * With RTLD_DEEPBIND, as in PHP, or -Bsymbolic, SQLite does not call the second hook, and stays initialized. */
#include "extension/router.h"

#include <dlfcn.h>
#include <holdfast/sqlite.h>
#include <link.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPORTED                __attribute__((visibility("default")))
#define FUNCTION(library, name) ((typeof(&(name)))dlsym(library, #name))
#define SYSTEM_SQLITE           "libsqlite3.so"

static bool is_watching; /* the dynamic linker's lock protects it */
static _Atomic(void *) system_sqlite;
static thread_local bool has_seen_initialization;

/* Only an extension's entry point receives the table of functions, so a connection is needed. */
static void add_extension(void *sqlite)
{
    void (*entry)(void) = (void (*)(void))sqlite3_holdfastsqlite_init;
    sqlite3 *db = NULL;

    if (FUNCTION(sqlite, sqlite3_initialize)() != SQLITE_OK ||
        FUNCTION(sqlite, sqlite3_auto_extension)(entry) != SQLITE_OK ||
        FUNCTION(sqlite, sqlite3_open)(":memory:", &db) != SQLITE_OK)
        fprintf(stderr, "holdfast: %s\n", FUNCTION(sqlite, sqlite3_errmsg)(db));
    FUNCTION(sqlite, sqlite3_close)(db);
    FUNCTION(sqlite, sqlite3_cancel_auto_extension)(entry);
}

/* Little else is possible during the initialization: sqlite3_auto_extension would deadlock. */
static void restore_default(void *sqlite)
{
    sqlite3_vfs *vfs = FUNCTION(sqlite, sqlite3_vfs_find)(ROUTER_DEFAULT_VFS);

    if (vfs != NULL)
        FUNCTION(sqlite, sqlite3_vfs_register)(vfs, 1);
}

/* A driver's own copy of SQLite can arrive here too, and must reach its own function. */
EXPORTED int sqlite3_os_init(void)
{
    Dl_info info;
    void *caller = dladdr(__builtin_return_address(0), &info) ? dlopen(info.dli_fname, RTLD_LAZY | RTLD_NOLOAD) : NULL;
    int (*original)(void) = caller != NULL ? FUNCTION(caller, sqlite3_os_init) : NULL;
    int rc;

    if (original == NULL || original == sqlite3_os_init)
        original = FUNCTION(RTLD_NEXT, sqlite3_os_init);
    rc = original != NULL ? original() : SQLITE_ERROR;
    has_seen_initialization = true;
    if (caller == NULL)
        return rc;
    if (rc == SQLITE_OK && caller == system_sqlite)
        restore_default(caller);
    dlclose(caller);
    return rc;
}

static int find_sqlite(struct dl_phdr_info *info, size_t size, void *path)
{
    (void)size;
    *(const char **)path = info->dlpi_name;
    return strncmp(basename(info->dlpi_name), SYSTEM_SQLITE, strlen(SYSTEM_SQLITE)) == 0;
}

__attribute__((noinline)) static void look_for_sqlite(void)
{
    const char *path = NULL;
    void *sqlite;

    if (!dl_iterate_phdr(find_sqlite, (void *)&path))
        return;
    is_watching = false;
    sqlite = dlopen(path, RTLD_LAZY | RTLD_NOLOAD); /* never closed */
    if (sqlite == NULL || FUNCTION(sqlite, sqlite3_cancel_auto_extension) == NULL)
        return;
    has_seen_initialization = false;
    add_extension(sqlite);
    if (has_seen_initialization)
        FUNCTION(sqlite, sqlite3_shutdown)();
    system_sqlite = sqlite;
}

EXPORTED void on_library_loaded(void) __asm__("__gmon_start__");

/* The first calls precede the initialization of a sanitizer. */
__attribute__((no_sanitize("address", "thread", "undefined"))) void on_library_loaded(void)
{
    if (is_watching)
        look_for_sqlite();
}

__attribute__((constructor)) static void start(void)
{
    const char *preloaded = secure_getenv("LD_PRELOAD");

    is_watching = preloaded != NULL && strstr(preloaded, "holdfast-sqlite") != NULL;
    on_library_loaded();
}
