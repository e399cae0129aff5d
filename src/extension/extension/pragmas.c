/* pragmas.c: the library's own pragmas, and those that it accepts without effect (R720). SQLite names the column of an
 * answered pragma after its value, so as many as possible are left to SQLite. */
#include "extension/file_state.h"

enum { RESULT, NAME, VALUE };

/* Drivers do not expect a column without a name, so there is always a value. */
static int answer(const struct file *f, char **arguments, const char *text)
{
    arguments[RESULT] = f->host->api->mprintf("%s", text);
    return arguments[RESULT] != NULL ? SQLITE_OK : SQLITE_NOMEM;
}

static int show_error(struct file *f, char **arguments)
{
    return answer(f, arguments, f->error);
}

static int show_stats(struct file *f, char **arguments)
{
    arguments[RESULT] = f->host->api->mprintf(
        "{\"snapshots\":%llu,\"locks\":%llu,\"commits\":%llu,\"fetches\":%llu,\"pages_fetched\":%llu,"
        "\"pages_read\":%llu,\"bytes_sent\":%llu,\"probes\":%llu,\"cache_bytes\":%llu}",
        f->stats.snapshots, f->stats.locks, f->stats.commits, f->stats.fetches, f->stats.pages_fetched,
        f->stats.pages_read, f->stats.bytes_sent, f->stats.probes, (uint64_t)cache_size() * PAGE_STRIDE);
    return arguments[RESULT] != NULL ? SQLITE_OK : SQLITE_NOMEM;
}

/* SQLite's copy of the value becomes 0. That keeps the page size and turns auto_vacuum off, which the next VACUUM
 * needs, and it makes a query of a change of mode. */
static int ignore_value(struct file *f, char **arguments)
{
    (void)f;
    if (arguments[VALUE] != NULL && arguments[VALUE][0] != '\0')
        memcpy(arguments[VALUE], "0", 2);
    return SQLITE_NOTFOUND;
}

/* SQLite accepts any prefix of a journal mode. */
static bool is_mode(const struct file *f, const char *value, const char *mode)
{
    return value != NULL && *value != '\0' && f->host->api->strnicmp(value, mode, (int)strlen(value)) == 0;
}

/* Some programs do not start unless their request for WAL mode is confirmed. */
static int journal_mode(struct file *f, char **arguments)
{
    if (is_mode(f, arguments[VALUE], "wal"))
        return answer(f, arguments, "wal");
    return is_mode(f, arguments[VALUE], "off") ? ignore_value(f, arguments) : SQLITE_NOTFOUND;
}

static int locking_mode(struct file *f, char **arguments)
{
    return is_mode(f, arguments[VALUE], "exclusive") ? ignore_value(f, arguments) : SQLITE_NOTFOUND;
}

static int writable_schema(struct file *f, char **arguments)
{
    static const char *const off[] = {"0", "off", "no", "false", "reset"};

    if (arguments[VALUE] == NULL)
        return SQLITE_NOTFOUND;
    f->is_schema_writable = true;
    for (size_t i = 0; i < sizeof off / sizeof *off; i++)
        f->is_schema_writable &= f->host->api->stricmp(arguments[VALUE], off[i]) != 0;
    f->was_schema_writable |= f->is_schema_writable;
    return SQLITE_NOTFOUND;
}

int pragmas_answer(struct file *f, char **arguments)
{
    static const struct {
        const char *name;
        int (*run)(struct file *f, char **arguments);
    } pragmas[] = {
        {"holdfast_error", show_error},       {"holdfast_stats", show_stats}, {"journal_mode", journal_mode},
        {"locking_mode", locking_mode},       {"page_size", ignore_value},    {"auto_vacuum", ignore_value},
        {"writable_schema", writable_schema},
    };

    for (size_t i = 0; i < sizeof pragmas / sizeof *pragmas; i++)
        if (f->host->api->stricmp(arguments[NAME], pragmas[i].name) == 0)
            return pragmas[i].run(f, arguments);
    return SQLITE_NOTFOUND;
}

/* A pragma without a schema affects all files, but only the main one sees it. SQLite would then keep its first
 * snapshot for ever. */
static bool can_inherit(const struct file *f)
{
    return f->host->api->db_name(*f->db, 2) != NULL && file_of(f->host, *f->db, "main") == NULL;
}

bool pragmas_compile(const struct file *f, const char *sql)
{
    sqlite3_stmt *s = NULL;
    int rc = f->host->api->prepare_v2(*f->db, sql, -1, &s, NULL);

    f->host->api->finalize(s);
    return rc == SQLITE_OK;
}

/* This cannot replace the check, because SQLite rejects a qualified name while it loads a schema. */
void pragmas_reset_inherited(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    char *sql = can_inherit(f) ? api->mprintf("PRAGMA \"%w\".locking_mode = NORMAL", file_schema(f)) : NULL;

    if (sql != NULL)
        (void)pragmas_compile(f, sql);
    api->free(sql);
}

int pragmas_check_inherited(struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s = NULL;
    bool is_exclusive;

    if (!can_inherit(f))
        return SQLITE_OK;
    is_exclusive = api->prepare_v2(*f->db, "PRAGMA locking_mode", -1, &s, NULL) == SQLITE_OK &&
                   api->step(s) == SQLITE_ROW && api->stricmp((const char *)api->column_text(s, 0), "exclusive") == 0;
    api->finalize(s);
    if (!is_exclusive)
        return SQLITE_OK;
    return file_fail(f, SQLITE_IOERR_LOCK,
                     "locking_mode=EXCLUSIVE was inherited from a local database; use PRAGMA main.locking_mode");
}
