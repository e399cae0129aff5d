/* entry.c: the entry point, and the automatic extension that prepares each connection. See holdfast/sqlite.h. */
#include "extension/commands.h"
#include "extension/file.h"
#include "extension/link.h"
#include "extension/report.h"
#include "extension/router.h"
#include "extension/uri.h"
#include "reach/variables.h"

#include <holdfast/sqlite.h>

__attribute__((constructor)) static void on_load(void)
{
    hf_reach_keep_variables();
}

/* Returns the path of the main database if it is a local file, and otherwise NULL. */
static const char *local_path(const struct host *host, sqlite3 *db)
{
    const char *path = host->api->db_filename(db, "main");

    return path != NULL && *path != '\0' && file_of(host, db, "main") == NULL ? path : NULL;
}

static int on_connection(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    const struct host *host = router_host(api);

    if (file_of(host, db, "main") != NULL) {
        api->busy_timeout(db, HOLDFAST_SQLITE_BUSY_TIMEOUT_MS);
        /* Debian enables this by default, which would put every page of a dropped table into one entry (R134). */
        (void)api->exec(db, "PRAGMA main.secure_delete = OFF", NULL, NULL, NULL);
        return commands_attached(host, db);
    }
    if (router_check_local(host, db) == SQLITE_OK)
        return SQLITE_OK;
    *error = api->mprintf("the VFS holdfast opens no local database; the URI must be file:NAME?vfs=holdfast");
    return SQLITE_CANTOPEN;
}

/* A connection keeps the file that it has opened. That of node.cjs is marked by an attached database. */
static int check_loader(const struct host *host, sqlite3 *db, char **error)
{
    const char *path = db != NULL ? local_path(host, db) : NULL;
    const char *attached = db != NULL ? host->api->db_name(db, 2) : NULL;
    char name[HF_LINK_NAME_SIZE];
    const char *problem = "this connection was opened before the extension was loaded; load it in a connection to "
                          ":memory:, and then open the database";

    if (attached != NULL && strcmp(attached, "holdfast_fetches_all_rows") == 0)
        ((struct host *)(uintptr_t)host)->fetches_all_rows = true;
    if (path != NULL && hf_link_read(path, name))
        report(host, SQLITE_NOTADB, "%s: %s", path, problem);
    if (path == NULL || uri_find(path) == NULL)
        return SQLITE_OK;
    *error = host->api->mprintf("%s", problem); /* it would write to a local file with the name of the URI */
    return SQLITE_CANTOPEN;
}

__attribute__((visibility("default"))) int sqlite3_holdfastsqlite_init(sqlite3 *db, char **error,
                                                                       const sqlite3_api_routines *api)
{
    int rc;

    if (api == NULL) /* SQLITE_OMIT_LOAD_EXTENSION */
        return SQLITE_MISUSE;
    if (api->libversion_number() < HOST_VERSION_MIN) {
        *error = api->mprintf("Holdfast needs SQLite 3.39 or later, and this program has %s", api->libversion());
        return SQLITE_ERROR;
    }
    rc = router_install(api, on_connection);
    return rc == SQLITE_OK && router_host(api) != NULL ? check_loader(router_host(api), db, error) : rc;
}
