/* router.c: the VFSs. See router.h.
 *
 * xFullPathname decides whether a name refers to the cluster. If so, it replaces the leading slash of its result with a
 * mark, and xOpen restores the slash in SQLite's copy. This has two effects (R735):
 * - The names of the journal and the WAL, which SQLite derives in between, keep the mark, and never reach the disk.
 * - The result never equals the name of an open database, so connections share no cache, snapshot or login.
 * A super-journal has no mark. It is a real file, because attached local databases need it after a crash. */
#include "extension/router.h"

#include "extension/file.h"
#include "extension/links.h"
#include "extension/report.h"
#include "extension/uri.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define VFS_VERSION 3

enum mark { MARK_LINK = 1, MARK_PARSED_URI, MARK_RAW_URI };

struct router {
    struct host host;
    sqlite3_vfs by_name, by_link;
    sqlite3_loadext_entry prepare;
    struct router *next;
};

static _Atomic(struct router *) routers;
static thread_local bool was_path_absent; /* the last one that the VFS `holdfast` has resolved */

/* A program's own VFS may copy methods of the default one, and call them with itself. It precedes that one in SQLite's
 * list, or has its pAppData. */
static struct router *router_of(const sqlite3_vfs *vfs)
{
    for (; vfs != NULL; vfs = vfs->pNext)
        for (struct router *r = routers; r != NULL; r = r->next)
            if (vfs->pAppData == r || vfs == r->host.local)
                return r;
    return routers;
}

static sqlite3_vfs *local_of(const sqlite3_vfs *vfs)
{
    return router_of(vfs)->host.local;
}

static bool is_marked(const char *path)
{
    return path != NULL && path[0] >= MARK_LINK && path[0] <= MARK_RAW_URI;
}

/* ---- names --------------------------------------------------------------------------------------- */

static int check_name(const struct host *host, const char *name)
{
    if (hf_link_is_name(hf_slice_str(name)))
        return SQLITE_OK;
    return report(host, SQLITE_CANTOPEN, "'%s' is not the name of a database; the URI must be file:NAME?vfs=holdfast",
                  name);
}

/* The result is in the current directory, as that of any relative name, and can be opened again. */
static int name_uri(const struct host *host, enum mark mark, const char *name, const char *query, int size, char *out)
{
    size_t needed = strlen(name) + strlen(query) + sizeof "/file:-mj123456789", at = 0;

    if (needed >= (size_t)size)
        return report(host, SQLITE_CANTOPEN, "the URI of the database is too long");
    if (getcwd(out, (size_t)size - needed) != NULL && out[1] != '\0' && strpbrk(out, ":?") == NULL)
        at = strlen(out);
    snprintf(out + at, (size_t)size - at, "/file:%s%s", name, query);
    out[0] = (char)mark;
    return SQLITE_OK;
}

static int refuse_lost_link(const struct host *host, const char *path)
{
    return report(
        host, SQLITE_CANTOPEN,
        "the link %s was deleted or overwritten, or cannot be read; no local database is opened in its "
        "place. Restore it with `holdfast database link`. To use a local file, delete .%s" HF_LINK_MARKER_SUFFIX
        " beside it and restart",
        path, basename(path));
}

static int refuse_copy(const struct host *host, const char *path, const char *name)
{
    return report(host, SQLITE_CANTOPEN,
                  "%s is a copy of a link, so it has no data and would open the live database %s. Delete it, and copy "
                  "the data with VACUUM INTO or `holdfast export --sqlite FILE --sql-database %s`. To use it as a "
                  "link, create it with `holdfast database link`",
                  path, name, name);
}

/* R733: the program has changed its directory, or its driver does not accept URIs. */
static int refuse_missed_link(const struct host *host, const char *path)
{
    return report(host, SQLITE_CANTOPEN,
                  "the local database %s is not created, because a link has that name. Open either by its absolute "
                  "path, without parameters",
                  path);
}

static int on_full_pathname(sqlite3_vfs *vfs, const char *path, int size, char *out)
{
    const struct host *host = &router_of(vfs)->host;
    const char *uri = uri_find(path);
    char name[HF_LINK_NAME_SIZE];
    int rc;

    if (uri != NULL)
        return name_uri(host, MARK_RAW_URI, uri, "", size, out);
    rc = host->local->xFullPathname(host->local, path, size, out);
    if ((rc != SQLITE_OK && rc != SQLITE_OK_SYMLINK) || out[0] != '/')
        return rc;
    switch (links_find(out, name)) {
    case LINK_VALID:
        out[0] = MARK_LINK;
        break;
    case LINK_OUTSIDE: /* it fails like any other text file */
        report(host, SQLITE_NOTADB,
               "the link %s is ignored, because its directory is not in " HF_LINKS_VARIABLE " (holdfast exec --links)",
               out);
        break;
    case LINK_COPY:
        return refuse_copy(host, out, name);
    case LINK_LOST:
        return refuse_lost_link(host, out);
    case LINK_NO_MEMORY:
        return SQLITE_NOMEM;
    case LINK_NONE:
        if (links_resemble(path) && access(out, F_OK) != 0)
            return refuse_missed_link(host, out);
        break;
    }
    return rc;
}

/* ATTACH and VACUUM INTO inherit the connection's VFS, so a name with a dot or a slash is a path unless its own URI
 * selects the VFS. */
static int on_full_name(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    const struct host *host = &router_of(vfs)->host;
    const sqlite3_api_routines *api = host->api;
    bool has_login = api->uri_parameter(name, "user") != NULL || api->uri_parameter(name, "tenant") != NULL;

    if (api->uri_parameter(name, "vfs") == NULL && strpbrk(name, "./?") != NULL) {
        was_path_absent = access(name, F_OK) != 0 && errno == ENOENT;
        return on_full_pathname(vfs, name, size, out);
    }
    if (check_name(host, name) != SQLITE_OK)
        return SQLITE_CANTOPEN;
    /* Without its login, the result would name the database of another tenant. */
    return name_uri(host, MARK_PARSED_URI, name, has_login ? "?vfs=" URI_VFS "&tenant=*" : "?vfs=" URI_VFS, size, out);
}

int router_check_local(const struct host *host, sqlite3 *db)
{
    const char *path = host->api->db_filename(db, "main");
    sqlite3_vfs *vfs = NULL;

    host->api->file_control(db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs);
    if (vfs == NULL || vfs->xFullPathname != on_full_name)
        return SQLITE_OK;
    if (path != NULL && *path != '\0' && was_path_absent)
        unlink(path); /* SQLite has just created it */
    return SQLITE_CANTOPEN;
}

/* ---- files --------------------------------------------------------------------------------------- */

struct opening {
    const struct host *host;
    sqlite3_file *file;
    int flags, *out_flags;
};

static int open_database(const struct opening *o, const char *name, const char *parameters)
{
    return file_open(o->host, name, parameters, o->file, o->flags, o->out_flags);
}

static int open_with_parameters(struct opening *o, struct uri *uri)
{
    const sqlite3_api_routines *api = o->host->api;
    const char *parameters = api->create_filename(uri->name, "", "", uri->n_parameters, uri->parameters);
    const char *mode = api->uri_parameter(parameters, "mode");
    int rc = parameters != NULL ? check_name(o->host, uri->name) : SQLITE_NOMEM;

    if (mode != NULL && strcmp(mode, "ro") == 0)
        o->flags = (o->flags & ~(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE)) | SQLITE_OPEN_READONLY;
    else if (mode != NULL && strcmp(mode, "rw") != 0 && strcmp(mode, "rwc") != 0)
        rc = report(o->host, SQLITE_CANTOPEN, "the parameter mode must be ro, rw or rwc");
    if (rc == SQLITE_OK)
        rc = open_database(o, uri->name, parameters);
    api->free_filename(parameters);
    return rc;
}

static int open_uri(struct opening *o, char *path, bool is_raw)
{
    const char *found = uri_find(path);
    char *text = strdup(found != NULL ? found : "");
    struct uri uri;
    int rc;

    uri_hide_password(path); /* PRAGMA database_list returns the path */
    if (text == NULL)
        return SQLITE_NOMEM;
    if (uri_parse(text, &uri))
        rc = is_raw ? open_with_parameters(o, &uri) : open_database(o, uri.name, path);
    else
        rc = report(o->host, SQLITE_CANTOPEN, "the URI has a zero byte or more than %d parameters", URI_PARAMETERS_MAX);
    free(text);
    return rc;
}

static int open_marked(struct opening *o, char *path)
{
    char mark = path[0], name[HF_LINK_NAME_SIZE];

    path[0] = '/';
    if (mark != MARK_LINK)
        return open_uri(o, path, mark == MARK_RAW_URI);
    return links_find(path, name) == LINK_VALID ? open_database(o, name, path) : refuse_lost_link(o->host, path);
}

/* sqlite3_shutdown and sqlite3_reset_auto_extension remove it. SQLite runs it after it has opened the main file. */
static int add_automatic(const struct router *r)
{
    return r->host.api->auto_extension((void (*)(void))r->prepare);
}

static int on_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags, int *out_flags)
{
    const struct host *host = &router_of(vfs)->host;

    file->pMethods = NULL;
    if ((flags & SQLITE_OPEN_MAIN_DB) && add_automatic(router_of(vfs)) != SQLITE_OK)
        return SQLITE_NOMEM;
    if (!is_marked(path))
        return host->local->xOpen(host->local, path, file, flags, out_flags);
    if (flags & SQLITE_OPEN_MAIN_DB)
        return open_marked(&(struct opening){host, file, flags, out_flags}, (char *)(uintptr_t)path);
    if (flags & SQLITE_OPEN_MAIN_JOURNAL)
        return file_open_journal(host, path, file, flags, out_flags);
    return report(host, SQLITE_CANTOPEN, "a Holdfast database cannot have a WAL file");
}

static int on_delete(sqlite3_vfs *vfs, const char *path, int syncs)
{
    return is_marked(path) ? SQLITE_OK : local_of(vfs)->xDelete(local_of(vfs), path, syncs);
}

static int on_access(sqlite3_vfs *vfs, const char *path, int flags, int *out)
{
    *out = 0;
    return is_marked(path) ? SQLITE_OK : local_of(vfs)->xAccess(local_of(vfs), path, flags, out);
}

static int on_sleep(sqlite3_vfs *vfs, int microseconds)
{
    return file_takes_sleep(microseconds) ? microseconds : local_of(vfs)->xSleep(local_of(vfs), microseconds);
}

/* ---- methods that are only passed on ------------------------------------------------------------- */

static void *on_dl_open(sqlite3_vfs *vfs, const char *path)
{
    return local_of(vfs)->xDlOpen(local_of(vfs), path);
}

static void on_dl_error(sqlite3_vfs *vfs, int size, char *out)
{
    local_of(vfs)->xDlError(local_of(vfs), size, out);
}

static sqlite3_syscall_ptr on_dl_sym(sqlite3_vfs *vfs, void *library, const char *name)
{
    return local_of(vfs)->xDlSym(local_of(vfs), library, name);
}

static void on_dl_close(sqlite3_vfs *vfs, void *library)
{
    local_of(vfs)->xDlClose(local_of(vfs), library);
}

static int on_randomness(sqlite3_vfs *vfs, int size, char *out)
{
    return local_of(vfs)->xRandomness(local_of(vfs), size, out);
}

static int on_current_time(sqlite3_vfs *vfs, double *out)
{
    return local_of(vfs)->xCurrentTime(local_of(vfs), out);
}

static int on_last_error(sqlite3_vfs *vfs, int size, char *out)
{
    return local_of(vfs)->xGetLastError(local_of(vfs), size, out);
}

static int on_current_time_ms(sqlite3_vfs *vfs, sqlite3_int64 *out)
{
    return local_of(vfs)->xCurrentTimeInt64(local_of(vfs), out);
}

static int on_set_call(sqlite3_vfs *vfs, const char *name, sqlite3_syscall_ptr call)
{
    return local_of(vfs)->xSetSystemCall(local_of(vfs), name, call);
}

static sqlite3_syscall_ptr on_get_call(sqlite3_vfs *vfs, const char *name)
{
    return local_of(vfs)->xGetSystemCall(local_of(vfs), name);
}

static const char *on_next_call(sqlite3_vfs *vfs, const char *name)
{
    return local_of(vfs)->xNextSystemCall(local_of(vfs), name);
}

/* ---- registration -------------------------------------------------------------------------------- */

static sqlite3_vfs wrap(const sqlite3_vfs *local)
{
    bool has_calls = local->iVersion >= 3 && local->xSetSystemCall != NULL;

    return (sqlite3_vfs){
        .iVersion = local->iVersion < VFS_VERSION ? local->iVersion : VFS_VERSION,
        .szOsFile = local->szOsFile > FILE_HANDLE_BYTES ? local->szOsFile : FILE_HANDLE_BYTES,
        .mxPathname = local->mxPathname,
        .zName = ROUTER_DEFAULT_VFS,
        .xOpen = on_open,
        .xDelete = local->xDelete != NULL ? on_delete : NULL,
        .xAccess = on_access,
        .xFullPathname = on_full_pathname,
        .xDlOpen = on_dl_open,
        .xDlError = on_dl_error,
        .xDlSym = on_dl_sym,
        .xDlClose = on_dl_close,
        .xRandomness = on_randomness,
        .xSleep = on_sleep,
        .xCurrentTime = local->xCurrentTime != NULL ? on_current_time : NULL,
        .xGetLastError = local->xGetLastError != NULL ? on_last_error : NULL,
        .xCurrentTimeInt64 = local->iVersion >= 2 && local->xCurrentTimeInt64 != NULL ? on_current_time_ms : NULL,
        .xSetSystemCall = has_calls ? on_set_call : NULL,
        .xGetSystemCall = has_calls ? on_get_call : NULL,
        .xNextSystemCall = has_calls ? on_next_call : NULL,
    };
}

static struct router *find_router(const sqlite3_api_routines *api)
{
    struct router *r = routers;

    while (r != NULL && r->host.api != api)
        r = r->next;
    return r;
}

static struct router *add_router(const sqlite3_api_routines *api, sqlite3_vfs *local, sqlite3_loadext_entry prepare)
{
    struct router *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->host = (struct host){.api = api, .local = local};
    r->prepare = prepare;
    r->by_link = wrap(local);
    r->by_link.pAppData = r;
    r->by_name = r->by_link;
    r->by_name.zName = URI_VFS;
    r->by_name.xFullPathname = on_full_name;
    while (!atomic_compare_exchange_weak(&routers, &r->next, r))
        continue;
    return r;
}

static int install(const sqlite3_api_routines *api, sqlite3_loadext_entry prepare)
{
    sqlite3_vfs *current = api->vfs_find(NULL);
    struct router *r = find_router(api);
    int rc;

    if (current == NULL)
        return SQLITE_ERROR;
    if (api->vfs_find(URI_VFS) != NULL) /* sqlite3_initialize restores the former default after a shutdown */
        return r != NULL && current == r->host.local ? api->vfs_register(&r->by_link, 1) : SQLITE_OK;
    links_start();
    r = add_router(api, current, prepare);
    if (r == NULL)
        return SQLITE_NOMEM;
    rc = api->vfs_register(&r->by_link, 1);
    return rc == SQLITE_OK ? api->vfs_register(&r->by_name, 0) : rc;
}

int router_install(const sqlite3_api_routines *api, sqlite3_loadext_entry prepare)
{
    /* A copy that was compiled without threads has no such functions. */
    sqlite3_mutex *mutex = api->mutex_alloc != NULL ? api->mutex_alloc(SQLITE_MUTEX_STATIC_VFS2) : NULL;
    int rc;

    if (mutex != NULL)
        api->mutex_enter(mutex);
    rc = install(api, prepare);
    if (mutex != NULL)
        api->mutex_leave(mutex);
    return rc == SQLITE_OK && find_router(api) != NULL ? add_automatic(find_router(api)) : rc;
}

const struct host *router_host(const sqlite3_api_routines *api)
{
    const struct router *r = find_router(api);

    return r != NULL ? &r->host : NULL;
}
