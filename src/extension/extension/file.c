/* file.c: SQLite's methods for a Holdfast database. See file.h and file_state.h. */
#include "extension/file_state.h"

#include "base/cgroup.h"
#include "base/sql_token.h"
#include "base/util.h"
#include "reach/reach.h"
#include "reach/variables.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define CACHE_MB_DEFAULT 32ul
#define CACHE_MB_MIN     4ul /* several windows of read-ahead */
#define CACHE_MB_MAX     1048576ul

struct handle {
    sqlite3_file base;
    struct file *file;
};

static struct file *state_of(sqlite3_file *handle)
{
    return ((struct handle *)handle)->file;
}

/* ---- errors -------------------------------------------------------------------------------------------- */

int file_fail(struct file *f, int code, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(f->error, sizeof f->error, format, arguments);
    va_end(arguments);
    drivers_note_failure(f, code);
    return report(f->host, code, "database %s: %s", f->database, f->error);
}

static int code_of(enum hf_wire_result result, int otherwise)
{
    if (result == HF_WIRE_LOST || result == HF_WIRE_UNAVAILABLE)
        return FILE_ABORTED;
    if (result == HF_WIRE_INTERRUPTED) /* after SQLITE_INTERRUPT, SQLite would keep the pages of a commit */
        return otherwise == SQLITE_IOERR_WRITE ? FILE_ABORTED : SQLITE_INTERRUPT;
    if (result == HF_WIRE_DENIED)
        return SQLITE_IOERR_AUTH;
    if (result == HF_WIRE_FULL)
        return SQLITE_FULL;
    return result == HF_WIRE_NO_MEMORY ? SQLITE_IOERR_NOMEM : otherwise;
}

int file_fail_request(struct file *f, enum hf_wire_result result, int otherwise)
{
    if (result == HF_WIRE_UNKNOWN)
        return file_fail(f, FILE_UNKNOWN, "the transaction may have been committed: %s", hf_wire_why(f->wire));
    return file_fail(f, code_of(result, otherwise), "the transaction had no effect: %s", hf_wire_why(f->wire));
}

int file_check_draft(struct file *f, int rc)
{
    return rc == SQLITE_OK
               ? rc
               : file_fail(f, rc, "the temporary file of the transaction is unusable (%s); see SQLITE_TMPDIR",
                           f->host->api->errstr(rc));
}

/* ---- methods ------------------------------------------------------------------------------------------- */

int file_ignore(sqlite3_file *handle, int argument)
{
    (void)handle;
    (void)argument;
    return SQLITE_OK;
}

/* SQLite asks only after it has found a journal, which must never be played back into the cluster. */
int file_is_reserved(sqlite3_file *handle, int *out)
{
    (void)handle;
    *out = 1;
    return SQLITE_OK;
}

int file_sector_size(sqlite3_file *handle)
{
    (void)handle;
    return 512;
}

int file_characteristics(sqlite3_file *handle)
{
    (void)handle;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE | SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL;
}

static void destroy(struct file *f)
{
    draft_clear(&f->draft);
    bytes_free(&f->commands);
    indexes_free(&f->indexes);
    returning_end(f);
    hf_wire_close(f->wire);
    cache_close(f->cache);
    free(f);
}

static int database_close(sqlite3_file *handle)
{
    destroy(state_of(handle));
    return SQLITE_OK;
}

static int read_page(struct file *f, uint32_t number, uint8_t out[PAGE_STRIDE])
{
    /* SQLite asks for the reserved lock directly after page 1, so this statement does not write. */
    if (f->has_writer && f->lock == SQLITE_LOCK_SHARED && number != 1 && !locks_is_immediate(f))
        locks_end_write(f);
    memset(out + PAGE_BYTES, 0, PAGE_STRIDE - PAGE_BYTES);
    if (draft_has(&f->draft, number))
        return file_check_draft(f, draft_read(&f->draft, number, out));
    return snapshot_read(f, number, out);
}

static int database_read(sqlite3_file *handle, void *out, int amount, sqlite3_int64 offset)
{
    struct file *f = state_of(handle);
    uint64_t number = (uint64_t)offset / PAGE_STRIDE + 1;
    size_t n = (size_t)amount, start = (size_t)(offset % PAGE_STRIDE);
    uint8_t page[PAGE_STRIDE];
    int rc;

    if (start + n > PAGE_STRIDE)
        return file_fail(f, SQLITE_IOERR_READ, "the page size must be %u", PAGE_STRIDE);
    if (number > f->n_pages && !f->is_outdated) { /* an outdated size may omit pages of the last commit (R725) */
        memset(out, 0, n);
        return SQLITE_IOERR_SHORT_READ;
    }
    if (number != 1 && (rc = foresight_check_writer(f)) != SQLITE_OK)
        return rc;
    rc = read_page(f, (uint32_t)number, n == PAGE_STRIDE ? out : page);
    if (rc != SQLITE_OK)
        return drivers_fail_read(f, rc);
    if (n != PAGE_STRIDE)
        memcpy(out, page + start, n);
    return SQLITE_OK;
}

static int check_writable(struct file *f)
{
    if (f->stage == WRITE_OPEN || f->stage == WRITE_REFUSED)
        return SQLITE_OK;
    if (f->stage == WRITE_COMMITTED)
        return file_fail(f, FILE_UNKNOWN, "the transaction was committed, but an attached file failed afterwards");
    return file_fail(f, SQLITE_IOERR_LOCK, "the transaction had no effect: SQLite wrote without requesting a lock");
}

static int database_write(sqlite3_file *handle, const void *page, int amount, sqlite3_int64 offset)
{
    struct file *f = state_of(handle);
    uint32_t number = (uint32_t)(offset / PAGE_STRIDE + 1);
    int rc = check_writable(f);

    if (rc != SQLITE_OK || (rc = foresight_check_writer(f)) != SQLITE_OK)
        return rc;
    if (amount != PAGE_STRIDE || offset % PAGE_STRIDE != 0)
        return file_fail(f, SQLITE_IOERR_WRITE, "the transaction had no effect: the page size must be %u", PAGE_STRIDE);
    rc = foresight_check_size(f, number);
    if (rc != SQLITE_OK)
        return rc;
    if (number > f->n_pages)
        f->n_pages = number;
    return file_check_draft(f, draft_write(&f->draft, number, page));
}

static int database_truncate(sqlite3_file *handle, sqlite3_int64 size)
{
    struct file *f = state_of(handle);
    int rc = check_writable(f);

    if (rc == SQLITE_OK)
        f->n_pages = (uint32_t)hf_min_u64(f->n_pages, ((uint64_t)size + PAGE_STRIDE - 1) / PAGE_STRIDE);
    return rc;
}

static int database_size(sqlite3_file *handle, sqlite3_int64 *out)
{
    *out = (sqlite3_int64)state_of(handle)->n_pages * PAGE_STRIDE;
    return SQLITE_OK;
}

static int database_lock(sqlite3_file *handle, int level)
{
    return drivers_keep_transaction(state_of(handle), locks_raise(state_of(handle), level));
}

static int database_unlock(sqlite3_file *handle, int level)
{
    return locks_lower(state_of(handle), level);
}

static int database_control(sqlite3_file *handle, int op, void *argument)
{
    struct file *f = state_of(handle);

    switch (op) {
    case SQLITE_FCNTL_SYNC:
        return commit_phase_one(f, argument != NULL);
    case SQLITE_FCNTL_COMMIT_PHASETWO:
        return commit_phase_two(f);
    case SQLITE_FCNTL_PRAGMA:
        return pragmas_answer(f, argument);
    case SQLITE_FCNTL_PDB:
        f->db = argument;
        return SQLITE_OK;
    case SQLITE_FCNTL_BUSYHANDLER:
        memcpy(&f->busy, argument, sizeof f->busy);
        return SQLITE_OK;
    case SQLITE_FCNTL_VFSNAME:
        *(char **)argument = f->host->api->mprintf("holdfast");
        return SQLITE_OK;
    case SQLITE_FCNTL_MMAP_SIZE:
        *(sqlite3_int64 *)argument = 0;
        return SQLITE_OK;
    default:
        return SQLITE_NOTFOUND;
    }
}

/* Version 1 has neither shared memory for a WAL nor mapped pages. */
static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = database_close,
    .xRead = database_read,
    .xWrite = database_write,
    .xTruncate = database_truncate,
    .xSync = file_ignore,
    .xFileSize = database_size,
    .xLock = database_lock,
    .xUnlock = database_unlock,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = database_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

struct file *file_from(sqlite3_file *handle)
{
    return handle != NULL && handle->pMethods == &methods ? state_of(handle) : NULL;
}

struct file *file_of(const struct host *host, sqlite3 *db, const char *schema)
{
    sqlite3_file *handle = NULL;

    return host->api->file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &handle) == SQLITE_OK ? file_from(handle)
                                                                                                : NULL;
}

const char *file_schema(const struct file *f)
{
    const char *schema;

    for (int i = 0; (schema = f->host->api->db_name(*f->db, i)) != NULL; i++)
        if (file_of(f->host, *f->db, schema) == f)
            break;
    return schema;
}

sqlite3_stmt *file_running_write(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s = NULL;

    while ((s = api->next_stmt(*f->db, s)) != NULL && (!api->stmt_busy(s) || api->stmt_readonly(s)))
        continue;
    return s;
}

bool file_has_verb(const struct file *f, sqlite3_stmt *s, const char *verb)
{
    const char *sql = f->host->api->sql(s);
    struct hf_slice text = hf_slice_str(sql != NULL ? sql : "");

    return hf_slice_is(hf_sql_verb(&text), verb);
}

/* ---- opening ------------------------------------------------------------------------------------------- */

struct uri {
    const struct host *host;
    const char *name;
};

static const char *parameter_of(void *data, const char *key)
{
    const struct uri *uri = data;

    return uri->host->api->uri_parameter(uri->name, key);
}

static uint64_t spare_bytes(void)
{
    return hf_cgroup_spare_memory(HF_CGROUP_FILE, HF_CGROUP_ROOT, HF_PROC_ROOT);
}

/* Returns 0 if the variable is invalid. */
static size_t cache_pages_max(bool *is_set)
{
    const char *text = hf_reach_getenv("HOLDFAST_CACHE_MB");
    unsigned long mb = CACHE_MB_DEFAULT;

    *is_set = text != NULL && *text != '\0';
    if (*is_set)
        mb = text[strspn(text, "0123456789")] == '\0' ? strtoul(text, NULL, 10) : 0;
    return mb >= CACHE_MB_MIN && mb <= CACHE_MB_MAX ? mb * ((1u << 20) / PAGE_STRIDE) : 0;
}

static bool read_begin(struct file *f, const char *name)
{
    const char *text = f->host->api->uri_parameter(name, "begin");

    if (text == NULL)
        text = hf_reach_variable("HOLDFAST_SQLITE_BEGIN");
    f->begins_immediate = text != NULL && strcmp(text, "immediate") == 0;
    return text == NULL || f->begins_immediate || strcmp(text, "deferred") == 0;
}

/* Only the first connection of a process pays a round trip to fail early. */
static int check_access(struct file *f)
{
    uint64_t n_commits;
    struct cache_view view = cache_latest(f->cache, &n_commits);

    if (view.epoch != 0)
        return SQLITE_OK;
    if (snapshot_request(f, false, &view) != HF_WIRE_OK)
        return file_fail(f, SQLITE_CANTOPEN, "%s", hf_wire_why(f->wire));
    hf_wire_end(f->wire);
    return SQLITE_OK;
}

static int start(struct file *f, const char *name)
{
    const sqlite3_api_routines *api = f->host->api;
    bool is_fixed;
    size_t pages_max = cache_pages_max(&is_fixed);
    char why[HF_WIRE_WHY_BYTES];

    /* With either, SQLite would not report where a transaction begins and ends. */
    if (api->uri_boolean(name, "nolock", 0) || api->uri_boolean(name, "immutable", 0))
        return file_fail(f, SQLITE_CANTOPEN,
                         "the parameters nolock and immutable are not supported, because other clients can change the "
                         "database; use mode=ro");
    if (pages_max == 0)
        return file_fail(f, SQLITE_CANTOPEN, "HOLDFAST_CACHE_MB must be a number from %lu to %lu", CACHE_MB_MIN,
                         CACHE_MB_MAX);
    if (!read_begin(f, name))
        return file_fail(f, SQLITE_CANTOPEN,
                         "the parameter begin or HOLDFAST_SQLITE_BEGIN must be deferred or immediate");
    if (hf_wire_open(f->database, parameter_of, &(struct uri){f->host, name}, &f->wire, why) != HF_WIRE_OK)
        return file_fail(f, SQLITE_CANTOPEN, "%s", why);
    hf_wire_set_waits(f->wire, locks_ask_busy_handler, interrupt_is_due, f);
    f->cache = cache_open(hf_wire_login(f->wire), f->database, pages_max, is_fixed ? NULL : spare_bytes);
    return f->cache != NULL ? check_access(f) : SQLITE_NOMEM;
}

int file_open(const struct host *host, const char *database, const char *name, sqlite3_file *out, int flags,
              int *out_flags)
{
    size_t name_bytes = strlen(database) + 1;
    struct file *f = calloc(1, sizeof *f + name_bytes);
    int rc;

    out->pMethods = NULL;
    if (f == NULL)
        return SQLITE_NOMEM;
    f->host = f->draft.spill.host = host;
    f->is_read_only = (flags & SQLITE_OPEN_READONLY) != 0;
    f->n_pages = 1;
    memcpy(f->database, database, name_bytes);
    rc = start(f, name);
    if (rc != SQLITE_OK) {
        destroy(f);
        return rc;
    }
    *(struct handle *)out = (struct handle){{&methods}, f};
    if (out_flags != NULL)
        *out_flags = flags;
    return SQLITE_OK;
}
