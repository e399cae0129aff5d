/* returning.c: commits a statement with RETURNING before its first row is returned (R875). SQLite has made all changes
 * by then, but would commit in sqlite3_reset, whose result many drivers ignore. It would also delay the commits of
 * later statements until then.
 *
 * Only the progress handler runs between the last change and the return of sqlite3_step, and can fail the latter.
 * docs/internals/dependencies.md lists what this assumes about SQLite. */
#include "extension/file_state.h"

/* ---- the connection's memory --------------------------------------------------------------------------- */

static int commit_now(const sqlite3_api_routines *api, sqlite3 *db, size_t counter)
{
    int *n_writes = (int *)(void *)db + counter, n = *n_writes, rc;

    *n_writes = 0;
    rc = api->exec(db, "BEGIN; COMMIT", NULL, NULL, NULL) == SQLITE_OK ? SQLITE_OK : api->extended_errcode(db);
    if (!api->get_autocommit(db))
        (void)api->exec(db, "ROLLBACK", NULL, NULL, NULL);
    *n_writes = n;
    return rc;
}

/* SQLite does not commit while it counts an unfinished write. A spare connection shows where its counts of unfinished
 * statements, reads and writes are, and that the commit works. Returns the index of the last int, or 0. */
static size_t find_counter(const sqlite3_api_routines *api)
{
    static const char insert[] = "INSERT INTO t VALUES (0) RETURNING a";
    static const int counts[] = {3, 3, 2};
    const char *const texts[] = {"SELECT * FROM sqlite_schema", insert, insert};
    sqlite3_stmt *s[3] = {0};
    sqlite3 *db = NULL;
    const int *found = NULL;
    size_t counter = 0;
    bool is_ok = api->open(":memory:", &db) == SQLITE_OK && api->msize(db) <= CONNECTION_BYTES &&
                 api->exec(db, "CREATE TABLE t(a)", NULL, NULL, NULL) == SQLITE_OK;

    for (int i = 0; is_ok && i < 3; i++)
        is_ok = api->prepare_v2(db, texts[i], -1, &s[i], NULL) == SQLITE_OK && api->step(s[i]) == SQLITE_ROW;
    if (is_ok && (found = memmem(db, api->msize(db), counts, sizeof counts)) != NULL)
        counter = (size_t)(found + 2 - (const int *)(void *)db);
    if (counter != 0 && (commit_now(api, db, counter) != SQLITE_OK || api->txn_state(db, NULL) == SQLITE_TXN_WRITE))
        counter = 0;
    for (int i = 0; i < 3; i++)
        (void)api->finalize(s[i]);
    (void)api->close(db);
    return counter;
}

/* Returns 0 if this copy of SQLite cannot commit early. */
static size_t counter_of(const sqlite3_api_routines *api)
{
    static thread_local const sqlite3_api_routines *known;
    static thread_local size_t counter;

    if (counter == 0 || known != api)
        counter = api->progress_handler != NULL && api->trace_v2 != NULL ? find_counter(api) : 0;
    known = api;
    return counter;
}

/* SQLite cannot return the program's callbacks, so the bytes that setting one has changed are put back later. */
static void note_changes(struct borrowed *b, uint8_t *before, const uint8_t *db, size_t size)
{
    b->n = 0;
    for (size_t at = 0; at < size && b->n < BORROWED_BYTES; at++)
        if (before[at] != db[at])
            b->bytes[b->n++] = (struct borrowed_byte){(uint16_t)at, before[at], db[at]};
    memcpy(before, db, size);
}

/* A callback that the program has set meanwhile stays. */
static bool give_back(struct borrowed *b, uint8_t *db, bool only_checks)
{
    for (size_t i = 0; i < b->n; i++)
        if (db[b->bytes[i].at] != b->bytes[i].ours)
            return false;
    for (size_t i = 0; !only_checks && i < b->n; i++)
        db[b->bytes[i].at] = b->bytes[i].theirs;
    return true;
}

void returning_end(struct file *f)
{
    struct returning *r = &f->returning;

    if (r->stage != RETURNING_NONE) {
        (void)give_back(&r->progress, (uint8_t *)*f->db, false);
        (void)give_back(&r->trace, (uint8_t *)*f->db, false);
    }
    r->stage = RETURNING_NONE;
}

/* ---- the callbacks ------------------------------------------------------------------------------------- */

static int on_progress(void *data)
{
    struct file *f = data;
    struct returning *r = &f->returning;
    const sqlite3_api_routines *api = f->host->api;

    if (r->stage != RETURNING_RUNS || (api->stmt_busy(r->statement) && api->data_count(r->statement) == 0))
        return 0;
    r->stage = RETURNING_COMMITS;
    r->code = SQLITE_OK;
    if (f->stage == WRITE_OPEN && api->get_autocommit(*f->db))
        r->code = commit_now(api, *f->db, counter_of(api));
    if (r->code == SQLITE_OK) {
        returning_end(f);
        return 0;
    }
    f->has_failed_read = true; /* an interrupt may have prevented the rollback too */
    r->stage = RETURNING_FAILED;
    return 1;
}

/* Runs when a statement has ended, before sqlite3_step takes its error. The progress handler can cause only
 * SQLITE_INTERRUPT, so the statement is begun again, and its lock fails with the code of the commit. */
static int on_end(unsigned event, void *data, void *statement, void *time)
{
    struct file *f = data;
    struct returning *r = &f->returning;

    (void)event, (void)time;
    if (r->stage == RETURNING_REPORTS) /* within the calls below */
        return 0;
    if (r->stage == RETURNING_FAILED && statement == r->statement && f->lock <= SQLITE_LOCK_SHARED &&
        (r->code & 0xff) != SQLITE_BUSY) {
        r->stage = RETURNING_REPORTS;
        (void)f->host->api->reset(statement);
        (void)f->host->api->step(statement);
    }
    /* The second attempt does not come if the statement cannot be prepared again. */
    if (r->stage == RETURNING_RESTARTS ? statement != r->statement && file_running_write(f) == NULL
                                       : statement == r->statement)
        returning_end(f);
    return 0;
}

/* A running sqlite3_step does not notice new callbacks. After SQLITE_SCHEMA, it starts the statement again. */
static int restart(struct file *f, sqlite3_stmt *s)
{
    const sqlite3_api_routines *api = f->host->api;
    struct returning *r = &f->returning;
    uint8_t before[CONNECTION_BYTES];
    size_t size = api->msize(*f->db);

    returning_end(f);
    memcpy(before, *f->db, size);
    api->progress_handler(*f->db, 1, on_progress, f);
    note_changes(&r->progress, before, (const uint8_t *)*f->db, size);
    (void)api->trace_v2(*f->db, SQLITE_TRACE_PROFILE, on_end, f);
    note_changes(&r->trace, before, (const uint8_t *)*f->db, size);
    r->stage = RETURNING_RESTARTS;
    r->statement = s;
    return SQLITE_SCHEMA;
}

/* ---- locks --------------------------------------------------------------------------------------------- */

/* Returns the running write if it is a transaction of its own, and either has results or follows one whose results
 * are still open. An open blob is such a write too, and has no text. */
static sqlite3_stmt *find_late_commit(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s = NULL, *running = NULL;
    bool follows = false;

    while ((s = api->next_stmt(*f->db, s)) != NULL) {
        if (!api->stmt_busy(s) || api->stmt_readonly(s))
            continue;
        if (api->data_count(s) != 0)
            follows = true;
        else if (running != NULL)
            return NULL;
        else
            running = s;
    }
    return running != NULL && (follows || api->column_count(running) != 0 || api->sql(running) == NULL) &&
                   !file_has_verb(f, running, "BEGIN")
               ? running
               : NULL;
}

int returning_check_lock(struct file *f, int level)
{
    const sqlite3_api_routines *api = f->host->api;
    struct returning *r = &f->returning;
    sqlite3_stmt *s;

    if (r->stage == RETURNING_REPORTS)
        return r->code;
    /* With attached files, the shared lock does not show which one is written. */
    if (r->stage > RETURNING_RESTARTS || f->lock > SQLITE_LOCK_SHARED || f->is_read_only ||
        !api->get_autocommit(*f->db) || (level == SQLITE_LOCK_SHARED && api->db_name(*f->db, 2) != NULL) ||
        (s = find_late_commit(f)) == NULL)
        return SQLITE_OK;
    if (api->sql(s) == NULL || counter_of(api) == 0) {
        if (level == SQLITE_LOCK_SHARED || (api->sql(s) != NULL && f->host->fetches_all_rows))
            return SQLITE_OK;
        return file_fail(f, SQLITE_ABORT, "the write had no effect, because the driver could miss a failed commit: %s",
                         api->sql(s) == NULL ? "open a blob for writing only in a transaction"
                                             : "with this copy of SQLite, use RETURNING only in a transaction, or "
                                               "start Node.js with holdfast exec");
    }
    if (r->stage == RETURNING_NONE || !give_back(&r->progress, (uint8_t *)*f->db, true) ||
        !give_back(&r->trace, (uint8_t *)*f->db, true))
        return restart(f, s);
    r->stage = RETURNING_RUNS;
    r->statement = s;
    return SQLITE_OK;
}
