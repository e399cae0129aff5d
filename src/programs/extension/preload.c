/* preload.c: adds the extension to the system's SQLite if the library is in LD_PRELOAD (R730).
 *
 * It does not load SQLite itself: that would slow the start of every child process, and replace the libsqlite3 that a
 * program finds through its own search path. The startup code of every shared library calls __gmon_start__ if that
 * exists, which reveals a later dlopen. */
#include "extension/links.h"

#include <dlfcn.h>
#include <holdfast/sqlite.h>
#include <link.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPORTED                __attribute__((visibility("default")))
#define FUNCTION(library, name) ((__typeof__(&(name)))dlsym(library, #name))
#define SYSTEM_SQLITE           "libsqlite3.so"

static bool is_watching; /* the dynamic linker's lock protects it */

/* Only an extension's entry point receives the table of functions, so a connection is needed. */
static void add_extension(void *sqlite)
{
    void (*entry)(void) = (void (*)(void))sqlite3_holdfastsqlite_init;
    sqlite3 *db = NULL;

    if (FUNCTION(sqlite, sqlite3_auto_extension)(entry) != SQLITE_OK ||
        FUNCTION(sqlite, sqlite3_open)(":memory:", &db) != SQLITE_OK)
        fprintf(stderr, "holdfast: %s\n", FUNCTION(sqlite, sqlite3_errmsg)(db));
    FUNCTION(sqlite, sqlite3_close)(db);
    FUNCTION(sqlite, sqlite3_cancel_auto_extension)(entry);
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
    add_extension(sqlite);
    links_start();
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
