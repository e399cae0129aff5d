/* locks.c: SQLite's shared lock is a snapshot, and its reserved lock is the database's writer.
 *
 * SQLite takes the shared lock first, so a snapshot is stale if another transaction commits during the wait for the
 * writer. A statement that is known to write therefore gets both with its shared lock. Any other gets SQLITE_BUSY and
 * keeps its turn, and is known to write when SQLite tries again (R721). */
#include "extension/file_state.h"

#include "extension/client.h"
#include "extension/commands.h"

#include <strings.h>
#include <unistd.h>

#define STATEMENTS_MAX  2048   /* a longer search would cost more than the round trip that it saves */
#define POLL_US         100u   /* between the calls of a busy handler that sleeps by itself */
#define RETRY_US        20000u /* SQLite calls the busy handler within this time after a stale lock */
#define UPGRADE_WAIT_MS 10u    /* a transaction that has read succeeds only if the holder does not commit */

/* ---- the busy handler ---------------------------------------------------------------------------------- */

static _Thread_local struct {
    uint32_t *wanted_us;     /* while ask_busy_handler runs */
    uint64_t skip_before_us; /* the next sleep would waste a turn */
} sleeps;

bool file_takes_sleep(int microseconds)
{
    uint64_t skip_before_us = sleeps.skip_before_us;

    sleeps.skip_before_us = 0;
    if (sleeps.wanted_us == NULL)
        return skip_before_us != 0 && client_now_us() < skip_before_us;
    *sleeps.wanted_us = microseconds > 0 ? (uint32_t)microseconds : 0;
    sleeps.wanted_us = NULL;
    return true;
}

/* Only the handler knows the timeout. It may also have to let the thread run that has the writer, as in Ruby. */
static uint32_t ask_busy_handler(void *data)
{
    const struct file *f = data;
    uint32_t wanted_us = 0;
    bool continues;

    sleeps.wanted_us = &wanted_us;
    continues = f->busy.call(f->busy.argument) != 0;
    sleeps.wanted_us = NULL;
    if (!continues)
        return 0;
    return wanted_us != 0 ? wanted_us : POLL_US;
}

/* ---- recognizing a write ------------------------------------------------------------------------------- */

/* Finds the running statement, if any. Returns false if there are several, or one that only reads. */
static bool find_writing_statement(const struct file *f, sqlite3_stmt **out)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s = NULL;

    *out = NULL;
    for (int n = 0; (s = api->next_stmt(*f->db, s)) != NULL && n < STATEMENTS_MAX; n++) {
        if (!api->stmt_busy(s))
            continue;
        if (*out != NULL || api->stmt_readonly(s))
            return false;
        *out = s;
    }
    return s == NULL;
}

/* SQLite also counts VACUUM INTO, some pragmas and CREATE TABLE IF NOT EXISTS as writes. */
static bool always_writes(const char *sql)
{
    static const char *const verbs[] = {"BEGIN", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH"};

    if (sql == NULL)
        return false;
    sql += strspn(sql, " \t\r\n");
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++)
        if (strncasecmp(sql, verbs[i], strlen(verbs[i])) == 0)
            return true;
    return false;
}

/* A wrong result costs only time. */
static bool is_about_to_write(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s;

    if (f->is_read_only || !find_writing_statement(f, &s))
        return false;
    if (f->expects_retry && s == f->retried)
        return true;
    return s != NULL && always_writes(api->sql(s)) && api->db_name(*f->db, 2) == NULL &&
           api->db_filename(*f->db, "temp") == NULL;
}

/* ---- locks --------------------------------------------------------------------------------------------- */

bool locks_is_immediate(const struct file *f)
{
    return f->begins_immediate && !f->is_read_only && !f->host->api->get_autocommit(*f->db);
}

static enum hf_wire_result request_view(struct file *f, struct cache_view *view)
{
    bool writes = f->has_writer || locks_is_immediate(f) || is_about_to_write(f);

    f->expects_retry = false;
    sleeps.skip_before_us = 0;
    if (writes) {
        enum hf_wire_result result;

        hf_wire_set_patience(f->wire, ask_busy_handler, f);
        result = snapshot_request(f, true, view);
        f->has_writer = result == HF_WIRE_OK;
        f->writer_pid = getpid();
        /* Other failures are reported when SQLite asks for the reserved lock. */
        if (result == HF_WIRE_OK || result == HF_WIRE_UNAVAILABLE)
            return result;
    }
    return snapshot_request(f, false, view);
}

static int enter_view(struct file *f)
{
    int rc = INDEXES_RETRY;

    for (int n = 1; rc == INDEXES_RETRY; n++) {
        struct cache_view view;
        enum hf_wire_result result = request_view(f, &view);

        rc = result == HF_WIRE_OK ? snapshot_enter(f, &view) : file_fail_request(f, result, SQLITE_IOERR_RDLOCK);
        if (rc == SQLITE_OK)
            rc = indexes_begin(f, n < INDEXES_ATTEMPTS);
    }
    return rc;
}

static int lock_shared(struct file *f)
{
    /* The check would restart the busy timeout of a retry. */
    int rc = f->expects_retry && is_about_to_write(f) ? SQLITE_OK : pragmas_check_inherited(f);

    f->was_autocommit |= f->host->api->get_autocommit(*f->db) != 0;
    if (rc == SQLITE_OK && f->view.epoch == 0)
        rc = commands_attached(f->host, *f->db);
    if (rc != SQLITE_OK)
        return rc;
    rc = enter_view(f);
    if (rc != SQLITE_OK) {
        locks_end_write(f);
        hf_wire_end(f->wire);
    }
    return rc;
}

static int fail_stale(struct file *f)
{
    return file_fail(f, SQLITE_BUSY_SNAPSHOT,
                     "the database has changed since this transaction or an open cursor began to read; roll back and "
                     "retry, or use BEGIN IMMEDIATE");
}

static int prepare_retry(struct file *f)
{
    sqlite3_stmt *s;

    (void)find_writing_statement(f, &s);
    f->retried = s;
    f->expects_retry = true;
    sleeps.skip_before_us = client_now_us() + RETRY_US;
    return SQLITE_BUSY;
}

static int request_writer(struct file *f)
{
    bool can_retry = f->host->api->txn_state(*f->db, file_schema(f)) == SQLITE_TXN_NONE, is_current = false;
    struct hf_wire_snapshot newer;
    enum hf_wire_result result;

    if (f->is_outdated)
        return fail_stale(f);
    f->stats.locks++;
    hf_wire_set_patience(f->wire, can_retry ? ask_busy_handler : NULL, f);
    result = hf_wire_lock(f->wire, &f->view.version, can_retry ? 0 : UPGRADE_WAIT_MS, &is_current, &newer);
    if (result == HF_WIRE_BUSY)
        return file_fail(f, SQLITE_BUSY, "another transaction is writing");
    if (result == HF_WIRE_DENIED)
        return file_fail(f, SQLITE_READONLY, "%s", hf_wire_why(f->wire));
    if (result != HF_WIRE_OK)
        return file_fail_request(f, result, SQLITE_IOERR_LOCK);
    if (!is_current)
        return can_retry ? prepare_retry(f) : fail_stale(f);
    f->has_writer = true;
    f->writer_pid = getpid();
    return SQLITE_OK;
}

static int lock_reserved(struct file *f)
{
    int rc = drivers_check_write(f);

    if (rc == SQLITE_OK && !f->has_writer)
        rc = request_writer(f);
    if (rc != SQLITE_OK) {
        locks_end_write(f);
    } else {
        f->stage = WRITE_OPEN;
        f->has_failed_read = f->is_rolling_back = false;
        f->was_schema_writable = f->is_schema_writable;
        foresight_limit_size(f);
    }
    return rc;
}

int locks_raise(struct file *f, int level)
{
    int rc = SQLITE_OK;

    if (f->db == NULL || f->busy.call == NULL)
        return file_fail(f, SQLITE_IOERR_LOCK, "the file does not belong to a connection");
    if (level <= f->lock)
        return SQLITE_OK;
    if (f->lock == SQLITE_LOCK_NONE && (rc = lock_shared(f)) == SQLITE_OK)
        f->lock = SQLITE_LOCK_SHARED;
    if (f->lock == SQLITE_LOCK_SHARED && level > SQLITE_LOCK_SHARED)
        rc = lock_reserved(f);
    if (rc == SQLITE_OK)
        f->lock = level;
    return rc;
}

void locks_end_write(struct file *f)
{
    if (f->has_writer)
        hf_wire_unlock(f->wire);
    f->has_writer = false;
    f->stage = WRITE_NONE;
    f->n_pages = snapshot_pages(f);
    draft_clear(&f->draft);
    bytes_free(&f->commands);
}

/* The statement that commits is still running too. */
static bool has_open_cursor(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    int n_running = 0;

    for (sqlite3_stmt *s = NULL; n_running < 2 && (s = api->next_stmt(*f->db, s)) != NULL;)
        n_running += api->stmt_busy(s) != 0;
    return n_running == 2;
}

/* The node has no snapshot of the version of a commit, and can reconstruct it only after small changes. A
 * failure is reported when the cursor needs a page. */
static void retain_version(struct file *f)
{
    const struct hf_wire_page *none;

    (void)hf_wire_read(f->wire, &f->view.version, NULL, 0, &none);
}

int locks_lower(struct file *f, int level)
{
    /* SQLite skips the rollback if it does not find its super-journal. An error makes it discard its cache. */
    bool keeps_refused_pages = f->stage == WRITE_REFUSED && commit_is_drafted(f);
    bool is_committed = f->stage == WRITE_NONE; /* a rollback can be part of closing the connection */

    if (level >= f->lock)
        return SQLITE_OK;
    f->is_outdated |= keeps_refused_pages;
    drivers_end_transaction(f);
    locks_end_write(f);
    f->lock = level;
    if (level == SQLITE_LOCK_NONE) {
        indexes_end(f);
        hf_wire_end(f->wire);
    } else if (is_committed && !f->is_outdated && has_open_cursor(f)) {
        retain_version(f);
    }
    return keeps_refused_pages && level == SQLITE_LOCK_SHARED ? SQLITE_IOERR_UNLOCK : SQLITE_OK;
}
