/* indexes.c: see indexes.h.
 *
 * Every use of an index begins at its root, so the VFS *bars* an index by refusing that page. A reader bars all
 * computed indexes unless the record names its library (R430). The writer verifies them before its first statement, and
 * bars only those that it cannot rebuild.
 *
 * While the record has a flag, SQLite itself can break an index, so the writer watches the changed rows (R433). */
#include "engine/indexes.h"

#include "engine/connection.h"
#include "engine/guard.h"
#include "engine/preempt.h"
#include "store/page_set.h"

#include <stdio.h>
#include <stdlib.h>

/* The instructions that each statement grants to the next attempt to clear a flag or a bar. */
#define CREDIT_A_STATEMENT 20000u

static bool is_troubled(const struct indexes *x)
{
    return x->flags != 0 || x->has_failed;
}

static struct hf_computed_record read_record(struct hf_engine *e)
{
    const uint8_t *first;
    int err = overlay_read(&e->overlay, 1, e->overlay.scratch[0], &first);

    e->overlay.source_err = 0;
    return err == 0 ? hf_computed_load(first) : (struct hf_computed_record){0};
}

/* Sets the record that the following commits store. */
static void choose_record(struct hf_engine *e)
{
    const struct indexes *x = &e->indexes;
    bool is_valid = x->records && x->is_verified && !x->has_failed;

    e->vfs.record = (struct hf_computed_record){is_valid ? e->library : 0, x->flags};
}

static void bar(struct indexes *x, const struct computed_table *t)
{
    for (size_t at = 0; at < t->roots.len; at += 4)
        page_set_add(&x->barred, hf_load_u32(t->roots.data + at));
}

static int list(struct hf_engine *e, uint32_t cookie, bool bars_all)
{
    struct indexes *x = &e->indexes;
    struct computed_table *tables;
    int rc = reindex_list(e, &tables);

    reindex_free(rc == SQLITE_OK ? x->tables : tables);
    if (rc != SQLITE_OK)
        return rc;
    x->tables = tables;
    x->cookie = cookie;
    x->is_listed = true;
    hf_buf_free(&x->barred);
    for (const struct computed_table *t = tables; t != NULL && bars_all; t = t->next)
        bar(x, t);
    return SQLITE_OK;
}

void hf_engine_forget_indexes(struct hf_engine *e)
{
    reindex_free(e->indexes.tables);
    hf_buf_free(&e->indexes.barred);
    e->indexes = (struct indexes){0};
}

/* ---- verification ------------------------------------------------------------------------------------ */

static int ensure_connection(struct hf_engine *e)
{
    return e->db == NULL ? connection_enter(e) : SQLITE_OK;
}

/* The work has the memory of a statement, but more time. */
static void begin_work(struct hf_engine *e, uint64_t deadline_ms)
{
    static const struct hf_sql_rights all;

    hf_guard_begin(e->guard, &all, &e->caller.limits);
    hf_guard_trust(e->guard);
    e->vfs.message = NULL;
    e->interruption = NOT_INTERRUPTED;
    e->deadline_ms = deadline_ms;
    e->has_begun_commit = false;
    e->is_timed = true;
    e->heap.budget = &e->budget;
}

static void end_work(struct hf_engine *e, const struct computed_table *t, int rc)
{
    struct indexes *x = &e->indexes;
    const char *cause = NULL;

    e->is_timed = false;
    e->heap.budget = NULL;
    if (e->db != NULL)
        (void)hf_guard_end(e->guard, rc, &cause);
    if (e->db == NULL || e->interruption == INTERRUPTED_BY_TIME)
        cause = "it takes too long; the database may be malformed";
    budget_end_statement(&e->budget, UINT64_MAX);
    if (cause == NULL)
        cause = e->vfs.message != NULL ? e->vfs.message : sqlite3_errmsg(e->db);
    if (rc != SQLITE_OK) /* holdfast check recognizes a barred index by the first two words */
        snprintf(x->report.fault, sizeof x->report.fault,
                 "the indexes of the table %.100s cannot be rebuilt for the leader's SQLite (%.200s); remove the "
                 "cause, or drop them",
                 t->name, cause);
    else if (t->has_duplicates && x->report.fault[0] == '\0')
        snprintf(x->report.fault, sizeof x->report.fault,
                 "rows of the table %.100s have become equal in a unique index; delete or change them", t->name);
    x->flags |= (t->has_duplicates ? HF_COMPUTED_DUPLICATES : 0u) | (t->has_outdated ? HF_COMPUTED_OUTDATED : 0u);
    if (rc != SQLITE_OK || e->vfs.has_relocated || connection_is_stuck(e))
        connection_end(e);
}

struct work {
    struct hf_engine *e;
    struct computed_table *t;
    bool compares, finds_outdated;
    int rc;
};

static void examine(void *data)
{
    struct work *w = data;
    int rc = w->compares ? reindex_verify(w->e, w->t) : SQLITE_OK;

    w->e->has_begun_commit = false;
    if (rc == SQLITE_OK && w->finds_outdated)
        reindex_find_outdated(w->e, w->t);
    w->rc = rc;
}

/* A client can declare an index without ever computing it, so one expression can take any time. */
static int run_work(struct work w, uint64_t deadline_ms)
{
    begin_work(w.e, deadline_ms);
    w.rc = SQLITE_INTERRUPT;
    if (!preempt_run(examine, &w, connection_is_overdue, w.e))
        connection_abandon(w.e);
    if (w.rc != SQLITE_OK && w.finds_outdated) {
        w.t->has_outdated = w.t->outdated_sql.len != 0;
        hf_buf_free(&w.t->outdated_rows);
    }
    end_work(w.e, w.t, w.rc);
    return w.rc;
}

static void survey(struct hf_engine *e, bool compares)
{
    struct indexes *x = &e->indexes;
    int rc = list(e, 0, false);
    uint64_t deadline_ms = connection_scan_deadline(e);

    x->is_verified = x->has_failed = x->may_be_solved = false;
    x->flags = 0;
    x->cost = x->credit = 0;
    x->report.fault[0] = '\0';
    choose_record(e);
    for (struct computed_table *t = x->tables; t != NULL && rc == SQLITE_OK; t = t->next) {
        rc = run_work((struct work){e, t, .compares = compares, .finds_outdated = true}, deadline_ms);
        x->report.n_verified += compares && t->indexes.len != 0;
        x->has_failed |= rc != SQLITE_OK;
        if (rc != SQLITE_OK)
            bar(x, t);
        rc = e->interruption != INTERRUPTED_BY_CALLER ? ensure_connection(e) : SQLITE_INTERRUPT;
    }
    x->is_verified = rc == SQLITE_OK && reindex_read_cookie(e, &x->cookie) == SQLITE_OK;
}

static bool needs_survey(const struct indexes *x)
{
    return !x->is_verified || (x->may_be_solved && x->credit >= x->cost);
}

/* A database without computed indexes gets its record with the next write. */
static bool needs_record(struct hf_engine *e)
{
    struct hf_computed_record record = read_record(e);

    choose_record(e);
    return e->vfs.record.library != 0 && e->indexes.tables != NULL &&
           (record.library != e->library || record.flags != e->indexes.flags);
}

static void bring_up_to_date(struct hf_engine *e, bool compares)
{
    struct indexes *x = &e->indexes;
    uint32_t n_rebuilt = x->report.n_rebuilt;
    bool has_recorded;

    /* A database at its limit must stay usable, if only to delete rows. */
    e->caller.pages_max = e->caller.pages_cap = 0;
    e->caller.no_space = NULL;
    e->vfs.may_add_data = true;
    e->budget.user = e->caller.user;
    budget_begin(&e->budget, &e->caller.limits, true);
    temp_end_transaction(&e->space);
    if (connection_enter(e) != SQLITE_OK)
        return;
    if (needs_survey(x))
        survey(e, compares);
    has_recorded = needs_record(e) && reindex_touch_header(e) == SQLITE_OK;
    if (x->report.n_rebuilt != n_rebuilt || has_recorded)
        hf_summary_add(&e->committed_summary,
                       hf_slice_str(x->report.n_rebuilt != n_rebuilt ? "REINDEX" : "PRAGMA integrity_check"));
}

enum hf_engine_verification hf_engine_verify_indexes(struct hf_engine *e, const struct hf_engine_caller *caller)
{
    struct indexes *x = &e->indexes;
    bool compares = (x->flags & HF_COMPUTED_DUPLICATES) != 0 || x->has_failed, is_due;

    if (hf_engine_in_transaction(e) || x->is_spoiled)
        return HF_ENGINE_NOTHING_DUE;
    e->caller = *caller;
    e->overlay.is_readable = true;
    if (!x->is_verified) {
        struct hf_computed_record record = read_record(e);

        x->is_verified = overlay_size(&e->overlay) == 0 || (record.library == e->library && record.flags == 0);
        compares = record.library != e->library || record.flags != HF_COMPUTED_OUTDATED;
    }
    if (x->has_failed && x->was_disk_full && !caller->is_disk_full)
        x->is_verified = false;
    x->was_disk_full = caller->is_disk_full;
    x->records = caller->records_indexes;
    is_due = needs_survey(x) || needs_record(e);
    if (is_due) {
        struct heap *former = heap_use(&e->heap);

        bring_up_to_date(e, compares);
        (void)heap_use(former);
    }
    e->overlay.is_readable = false;
    return !is_due ? HF_ENGINE_NOTHING_DUE : overlay_has_untaken(&e->overlay) ? HF_ENGINE_CHANGED : HF_ENGINE_VERIFIED;
}

bool hf_engine_report_indexes(struct hf_engine *e, struct hf_engine_indexes *out)
{
    *out = e->indexes.report;
    e->indexes.report.n_verified = e->indexes.report.n_rebuilt = 0;
    return e->indexes.is_verified;
}

/* ---- statements -------------------------------------------------------------------------------------- */

static int compare_rowids(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

static bool is_outdated(const struct computed_table *t, int64_t rowid)
{
    const struct hf_buf *rows = &t->outdated_rows;

    return t->has_outdated && (rows->len == 0 || bsearch(&rowid, rows->data, rows->len / sizeof rowid, sizeof rowid,
                                                         compare_rowids) != NULL);
}

static bool may_lose_entry(const struct computed_table *t)
{
    return t->has_duplicates && t->has_not_null_key;
}

/* UPDATE computes all stored columns of a row again, but maintains only the indexes whose inputs it sets. INSERT counts
 * too, since it may have replaced a row. */
static void on_row(void *data, int action, const char *database, const char *table, sqlite3_int64 rowid)
{
    struct indexes *x = data;

    (void)database;
    for (struct computed_table *t = x->tables; t != NULL && x->flags != 0; t = t->next)
        if (sqlite3_stricmp(t->name, table) == 0)
            t->is_suspect |= may_lose_entry(t) || (action == SQLITE_UPDATE && is_outdated(t, rowid));
}

/* Tables may have been renamed, so each one inherits what was found in any, until the next survey. */
static int follow_schema(struct hf_engine *e)
{
    struct indexes *x = &e->indexes;
    bool is_suspect = false;
    uint32_t cookie;
    int rc = reindex_read_cookie(e, &cookie);

    if (rc != SQLITE_OK || cookie == x->cookie)
        return rc;
    for (const struct computed_table *t = x->tables; t != NULL; t = t->next)
        is_suspect |= t->is_suspect;
    rc = list(e, cookie, x->has_failed);
    for (struct computed_table *t = x->tables; t != NULL; t = t->next) {
        t->has_duplicates = (x->flags & HF_COMPUTED_DUPLICATES) != 0;
        t->has_outdated = (x->flags & HF_COMPUTED_OUTDATED) != 0 && t->outdated_sql.len != 0;
        t->is_suspect = is_suspect;
    }
    x->may_be_solved = true;
    x->credit = UINT64_MAX / 2;
    return rc;
}

/* The record changes only together with the change counter, so SQLite's cache has no barred page. */
static int before_query(struct hf_engine *e)
{
    struct indexes *x = &e->indexes;
    int rc = SQLITE_OK;

    x->is_verified = read_record(e).library == e->library;
    if (x->is_verified)
        return SQLITE_OK;
    if (!x->is_listed || x->cookie != e->schema_cookie)
        rc = list(e, e->schema_cookie, true);
    x->is_verified = rc == SQLITE_OK && x->barred.len == 0;
    e->vfs.barred = &x->barred;
    e->vfs.bar_message = "the index was computed by another SQLite";
    return rc;
}

int indexes_before_statement(struct hf_engine *e, bool is_drop)
{
    struct indexes *x = &e->indexes;
    int rc;

    e->vfs.has_hit_bar = false;
    if (!e->caller.checks_indexes)
        return SQLITE_OK;
    if (!e->config.is_writer)
        return before_query(e);
    if (!x->is_verified || x->is_spoiled) {
        e->vfs.message = "the indexes of the database could not be verified";
        return e->vfs.error = SQLITE_IOERR;
    }
    choose_record(e);
    if (!is_troubled(x))
        return SQLITE_OK;
    sqlite3_update_hook(e->db, on_row, x);
    rc = follow_schema(e);
    if (x->has_failed && !is_drop) {
        sqlite3_db_release_memory(e->db);
        e->vfs.barred = &x->barred;
        e->vfs.bar_message = x->report.fault;
    }
    return rc;
}

static int verify_suspects(struct hf_engine *e)
{
    struct indexes *x = &e->indexes;
    enum interruption interruption = e->interruption;
    const char *message = e->vfs.message;
    uint64_t cost = x->cost;
    int rc = ensure_connection(e);

    if (rc == SQLITE_OK)
        rc = follow_schema(e);
    for (struct computed_table *t = x->tables; t != NULL && rc == SQLITE_OK; t = t->next) {
        /* SQLite reports only rows with a rowid. */
        bool is_suspect = t->is_suspect || (!t->has_rowids && (t->has_outdated || may_lose_entry(t)));

        t->is_suspect = false;
        if (!is_suspect || t->roots.len == 0 || page_set_has(&x->barred, hf_load_u32(t->roots.data)))
            continue;
        rc = run_work((struct work){e, t, .compares = true}, connection_scan_deadline(e));
        if (rc == SQLITE_OK)
            rc = ensure_connection(e);
        x->may_be_solved = true;
    }
    x->credit += x->cost - cost;
    x->cost = cost;
    e->interruption = interruption;
    e->vfs.message = message;
    return rc;
}

void indexes_after_statement(struct hf_engine *e, enum statement_kind kind, bool has_written)
{
    struct indexes *x = &e->indexes;

    e->vfs.barred = NULL;
    if (!e->config.is_writer || !is_troubled(x) || statement_controls_transaction(kind) ||
        (!has_written && !e->vfs.has_hit_bar))
        return;
    x->may_be_solved |= e->vfs.has_hit_bar || (x->flags & HF_COMPUTED_DUPLICATES) != 0;
    x->credit += kind == STATEMENT_OTHER ? x->cost : CREDIT_A_STATEMENT; /* REINDEX is such a statement */
    if (has_written && verify_suspects(e) != SQLITE_OK)
        x->is_spoiled = true;
}
