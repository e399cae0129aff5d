/* foresight.c: refuses a write in its own statement if its commit is known to fail. A statement with RETURNING may
 * commit in sqlite3_reset, whose result many drivers ignore, and a long transaction would do all its work in vain
 * (R875). */
#include "extension/file_state.h"

#include "base/util.h"

#define PAGES_UNLIMITED 1073741823u /* SQLite's default */
/* Each check takes a round trip while other writers wait. The program receives the result of COMMIT in any case. */
#define CHECKED_ROWS_MAX 16u

/* Whether a running statement has results, and is a transaction of its own. */
static bool is_returning(const struct file *f, sqlite3_stmt *s)
{
    return s != NULL && f->host->api->get_autocommit(*f->db) && f->host->api->column_count(s) != 0;
}

bool foresight_is_returning(const struct file *f)
{
    return is_returning(f, file_running_write(f));
}

/* ---- space --------------------------------------------------------------------------------------------- */

/* SQLite allocates pages without telling the VFS, so only its own limit can fail a small statement. A deletion may
 * exceed the lower limit of the server. After BEGIN, SQLite would roll back at its limit, and a program that catches
 * the error would commit the rest of the transaction alone. */
void foresight_limit_size(struct file *f)
{
    struct hf_wire_room room = hf_wire_room(f->wire);
    sqlite3_stmt *s = (room.pages_cap | f->pages_limit) != 0 ? file_running_write(f) : NULL;
    uint32_t own = f->own_pages_limit != 0 ? f->own_pages_limit : PAGES_UNLIMITED, limit;
    char *sql;

    if (s == NULL) /* without an outer statement, the end of the pragma would end SQLite's transaction */
        return;
    limit = file_has_verb(f, s, "DELETE") ? room.pages_cap : room.pages_max;
    limit = limit < own && is_returning(f, s) ? limit : 0;
    if (limit == f->pages_limit)
        return;
    /* The first pragma opens the tree for reading. The second may load the schema, which would otherwise close it. */
    sql = f->host->api->mprintf("PRAGMA \"%w\".schema_version; PRAGMA \"%w\".max_page_count = %u", file_schema(f),
                                file_schema(f), limit != 0 ? limit : own);
    f->is_limiting = true;
    if (sql != NULL && f->host->api->exec(*f->db, sql, NULL, NULL, NULL) == SQLITE_OK)
        f->pages_limit = limit;
    f->is_limiting = false;
    f->host->api->free(sql);
}

/* A statement outside a transaction is left to its commit, whose error names the limit. */
int foresight_check_size(struct file *f, uint32_t number)
{
    uint32_t cap = hf_wire_room(f->wire).pages_cap;

    if (cap == 0 || number <= cap || number <= snapshot_pages(f) || f->stage != WRITE_OPEN || f->is_rolling_back ||
        f->host->api->get_autocommit(*f->db) || file_running_write(f) == NULL)
        return SQLITE_OK;
    return drivers_fail_read(f, file_fail(f, FILE_ABORTED,
                                          "the transaction had no effect: a size limit or a full disk keeps the "
                                          "database from growing to %u pages",
                                          number));
}

void foresight_note_own_limit(struct file *f, const char *value)
{
    int64_t n;

    if (f->is_limiting || value == NULL || !hf_parse_int64(hf_slice_str(value), &n) || n <= 0)
        return;
    f->own_pages_limit = (uint32_t)hf_min_u64((uint64_t)n, UINT32_MAX - 1);
    f->pages_limit = 0;
}

/* ---- the writer ---------------------------------------------------------------------------------------- */

int foresight_check_writer(struct file *f)
{
    if (f->stage != WRITE_OPEN || f->is_rolling_back || !hf_wire_has_lost_lock(f->wire) ||
        file_running_write(f) == NULL)
        return SQLITE_OK;
    return drivers_fail_read(f, file_fail(f, FILE_ABORTED,
                                          "the transaction had no effect: it has lost the writer to another one, for "
                                          "example after sql-transaction-timeout or a failover"));
}

/* ---- hf_commands --------------------------------------------------------------------------------------- */

int file_check_command(struct file *f, struct hf_slice row, size_t n_before, const char **why)
{
    enum hf_wire_result result;

    /* A statement without results that is its own transaction reports the failure of its commit. */
    if (f->host->api->get_autocommit(*f->db) ? !foresight_is_returning(f) : n_before >= CHECKED_ROWS_MAX)
        return SQLITE_OK;
    result = hf_wire_check(f->wire, row);
    *why = hf_wire_why(f->wire);
    if (result == HF_WIRE_OK)
        return SQLITE_OK;
    if (result == HF_WIRE_INTERRUPTED)
        return file_fail_request(f, result, SQLITE_INTERRUPT);
    return file_fail(f, result == HF_WIRE_REFUSED ? SQLITE_ERROR : SQLITE_ABORT, "the statement had no effect: %s",
                     *why);
}
