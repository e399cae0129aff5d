/* locks.c: SQLite's shared lock is a snapshot, and its reserved lock is the database's writer.
 *
 * SQLite takes the shared lock first, so a snapshot is stale if another transaction commits during the wait for the
 * writer. A statement that is known to write therefore gets both with its shared lock. Any other gets SQLITE_BUSY, and
 * is known to write when SQLite tries again. The busy handler never runs within the reserved lock: if it did not
 * return, SQLite would keep its snapshot for the next statement (R886). */
#include "extension/file_state.h"

#include "extension/client.h"
#include "extension/commands.h"

#include <dlfcn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#define STATEMENTS_MAX 2048   /* a longer search would cost more than the round trip that it saves */
#define POLL_US        100u   /* between the calls of a busy handler that sleeps by itself */
#define RETRY_US       20000u /* SQLite calls the busy handler within this time after a stale lock */
#define NOTICE_MS      60000u /* between two messages about the holder on standard error */

/* ---- the busy handler ---------------------------------------------------------------------------------- */

/* It has no pointer and lapses by itself, because a handler may switch fibers or never return. */
static thread_local struct {
    uint64_t skip_before_us; /* the next sleep would waste a turn */
    uint32_t skipped_us;
} sleeps;

bool file_takes_sleep(int microseconds)
{
    bool skips = sleeps.skip_before_us != 0 && client_now_us() < sleeps.skip_before_us;

    sleeps.skip_before_us = 0;
    sleeps.skipped_us = skips && microseconds > 0 ? (uint32_t)microseconds : 0;
    return skips;
}

/* Ruby's driver keeps the interpreter's lock. Releasing it here would deadlock threads that share a connection. */
static bool stops_holder(const struct file *f)
{
    int (*is_in_ruby)(void) =
        hf_wire_is_locked_here(f->wire) ? (int (*)(void))dlsym(RTLD_DEFAULT, "ruby_thread_has_gvl_p") : NULL;

    return is_in_ruby != NULL && is_in_ruby();
}

/* Only the handler knows the timeout. It may also have to let the thread run that has the writer. If it cannot, the
 * wait would only stop the writers of all machines, so its sleeps are skipped until it gives up. */
uint32_t locks_ask_busy_handler(void *data)
{
    struct file *f = data;
    bool continues = true;

    do {
        sleeps.skip_before_us = client_now_us() + RETRY_US;
        sleeps.skipped_us = 0;
        continues = f->busy.call(f->busy.argument) != 0;
        sleeps.skip_before_us = 0;
    } while (continues && sleeps.skipped_us != 0 && (f->stops_holder = f->stops_holder || stops_holder(f)));
    if (!continues)
        return 0;
    return sleeps.skipped_us != 0 ? sleeps.skipped_us : POLL_US;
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
static bool always_writes(const struct file *f, sqlite3_stmt *s)
{
    static const char *const verbs[] = {"BEGIN", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH"};

    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++)
        if (file_has_verb(f, s, verbs[i]))
            return true;
    return false;
}

/* A wrong result costs only time. */
static bool is_about_to_write(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s;

    if (f->expects_retry && f->retried != NULL && f->retried == file_running_write(f))
        return true;
    if (f->is_read_only || !find_writing_statement(f, &s))
        return false;
    if (f->expects_retry && s == f->retried)
        return true;
    return s != NULL && always_writes(f, s) && api->db_name(*f->db, 2) == NULL &&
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

    f->expects_retry = f->has_writer = f->has_given_up = f->stops_holder = false;
    sleeps.skip_before_us = 0;
    if (writes) {
        enum hf_wire_result result;

        result = snapshot_request(f, true, view);
        f->has_writer = result == HF_WIRE_OK;
        f->has_given_up = result == HF_WIRE_BUSY;
        f->writer_pid = getpid();
        /* Other failures are reported when SQLite asks for the reserved lock. */
        if (result == HF_WIRE_OK || result == HF_WIRE_UNAVAILABLE || result == HF_WIRE_INTERRUPTED)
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

    f->was_autocommit |= f->belief != BELIEF_OPEN && f->host->api->get_autocommit(*f->db);
    interrupt_begin(f);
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

/* SQLite's message is always "database is locked", and a busy program gets it often. The first remedy is printed, and
 * otherwise one message in a while. */
static int fail_busy(struct file *f, int code, const char *why)
{
    static atomic_bool has_advised;
    static _Atomic uint64_t next_notice_ms;
    bool is_deferred = !f->has_given_up && !f->begins_immediate && !f->host->api->get_autocommit(*f->db);
    uint64_t due_ms = next_notice_ms, now_ms = client_now_ms();

    (void)file_fail(f, code, "%s%s", why,
                    is_deferred       ? "; a transaction that has read cannot wait for the writer, so set "
                                        "HOLDFAST_SQLITE_BEGIN=immediate, or use BEGIN IMMEDIATE"
                    : f->stops_holder ? "; it belongs to this process, whose other threads Ruby stops during "
                                        "busy_timeout, so use a busy_handler that calls sleep"
                                      : "");
    if (is_deferred ? !atomic_exchange(&has_advised, true)
                    : now_ms >= due_ms && atomic_compare_exchange_strong(&next_notice_ms, &due_ms, now_ms + NOTICE_MS))
        (void)report(NULL, SQLITE_NOTICE, "database %s: %s", f->database, f->error);
    return code;
}

static int fail_stale(struct file *f)
{
    return fail_busy(f, SQLITE_BUSY_SNAPSHOT,
                     "the database is locked: it has changed since this transaction or an open cursor began to read");
}

/* SQLite calls the busy handler, and tries again if that agrees. */
static int prepare_retry(struct file *f, bool has_turn)
{
    f->retried = file_running_write(f);
    f->expects_retry = true;
    sleeps.skip_before_us = has_turn ? client_now_us() + RETRY_US : 0;
    return SQLITE_BUSY;
}

static int fail_locked(struct file *f, bool can_retry)
{
    const char *why = hf_wire_why(f->wire) + strlen("SQLITE_BUSY ");

    if (!can_retry || f->has_given_up)
        return fail_busy(f, SQLITE_BUSY, why);
    snprintf(f->error, sizeof f->error, "%s", why); /* it is not known yet whether the statement fails */
    return prepare_retry(f, false);
}

static int request_writer(struct file *f)
{
    bool can_retry = f->host->api->txn_state(*f->db, file_schema(f)) == SQLITE_TXN_NONE, is_current = false;
    struct hf_wire_snapshot newer;
    enum hf_wire_result result;

    if (f->is_outdated)
        return fail_stale(f);
    f->stats.locks++;
    result = hf_wire_lock(f->wire, &f->view.version, can_retry, &is_current, &newer);
    if (result == HF_WIRE_BUSY)
        return fail_locked(f, can_retry);
    if (result == HF_WIRE_DENIED)
        return file_fail(f, SQLITE_READONLY, "%s", hf_wire_why(f->wire));
    if (result != HF_WIRE_OK)
        return file_fail_request(f, result, SQLITE_IOERR_LOCK);
    if (!is_current) {
        cache_doubt(f->cache);
        return can_retry ? prepare_retry(f, true) : fail_stale(f);
    }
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
    }
    return rc;
}

int locks_raise(struct file *f, int level)
{
    int rc;

    if (f->db == NULL || f->busy.call == NULL)
        return file_fail(f, SQLITE_IOERR_LOCK, "the file does not belong to a connection");
    if (level <= f->lock)
        return SQLITE_OK;
    if ((rc = returning_check_lock(f, level)) != SQLITE_OK)
        return rc;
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

/* The statement that commits is still running too. One with RETURNING reads no further page. */
static bool has_open_cursor(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;
    int n_running = 0;

    for (sqlite3_stmt *s = NULL; n_running < 2 && (s = api->next_stmt(*f->db, s)) != NULL;)
        n_running += api->stmt_busy(s) && (api->stmt_readonly(s) || api->data_count(s) == 0);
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
