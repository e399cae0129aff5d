/* run.c: runs the steps of a pipeline on an engine's connection, and writes their results. */
#include "engine/run.h"

#include "base/mem.h"
#include "base/notices.h"
#include "dialect/complaints.h"
#include "engine/commands.h"
#include "engine/guard.h"
#include "engine/preempt.h"
#include "engine/triggers.h"
#include "pipeline/call.h"
#include "pipeline/ddl.h"

#include <inttypes.h>
#include <limits.h>

#define MESSAGE_BYTES_MAX 4096u /* SQLite's messages can quote a whole token */
#define SMALL_RESULT      256u  /* granted to every step, so that COMMIT can follow a large result */
#define DROPPED_BYTES_MAX (1u << 20)
#define STEP_BYTES_MAX    (UINT64_C(2) << 30)

/* ---- errors ------------------------------------------------------------------------------------------ */

const char *connection_code_name(int rc)
{
#define NAME(code) [code] = #code
    static const char *const names[] = {
        NAME(SQLITE_ERROR),     NAME(SQLITE_INTERNAL),   NAME(SQLITE_PERM),     NAME(SQLITE_ABORT),
        NAME(SQLITE_BUSY),      NAME(SQLITE_LOCKED),     NAME(SQLITE_NOMEM),    NAME(SQLITE_READONLY),
        NAME(SQLITE_INTERRUPT), NAME(SQLITE_IOERR),      NAME(SQLITE_CORRUPT),  NAME(SQLITE_NOTFOUND),
        NAME(SQLITE_FULL),      NAME(SQLITE_CANTOPEN),   NAME(SQLITE_PROTOCOL), NAME(SQLITE_SCHEMA),
        NAME(SQLITE_TOOBIG),    NAME(SQLITE_CONSTRAINT), NAME(SQLITE_MISMATCH), NAME(SQLITE_MISUSE),
        NAME(SQLITE_AUTH),      NAME(SQLITE_RANGE),      NAME(SQLITE_NOTADB),
    };
#undef NAME
    size_t primary = (size_t)rc & 0xff;

    return primary < sizeof names / sizeof names[0] && names[primary] != NULL ? names[primary] : names[SQLITE_ERROR];
}

/* Sets the step's error, and returns a code that makes the callers stop. */
int run_refuse(struct run *r, const char *code, const char *message)
{
    r->code = code;
    r->extended_code = 0;
    r->message.len = 0;
    hf_buf_put(&r->message, message, strnlen(message, MESSAGE_BYTES_MAX));
    return SQLITE_ERROR;
}

int run_fail(struct run *r, int rc, const char *message)
{
    run_refuse(r, connection_code_name(rc), message);
    r->extended_code = (uint32_t)rc;
    return rc;
}

void run_fail_interrupted(struct run *r)
{
    if (r->e->interruption == INTERRUPTED_BY_CALLER) {
        run_fail(r, SQLITE_INTERRUPT, "the statement was canceled");
        return;
    }
    if (r->e->interruption == INTERRUPTED_BY_SPACE) {
        r->e->vfs.error = run_fail(r, SQLITE_FULL, TEMP_NO_SPACE);
        r->e->vfs.message = TEMP_NO_SPACE;
        r->e->vfs.lacks_space = true;
        return;
    }
    run_fail(r, SQLITE_INTERRUPT, "the statement exceeded sql-statement-timeout");
    hf_buf_printf(&r->message, " (%" PRIu64 " ms)", r->e->caller.limits.statement_ms);
    if (r->e->budget.refusal == BUDGET_TIMED_OUT)
        hf_buf_printf(&r->message, " while it waited for other statements to release memory (sql-total-memory)");
}

int run_fail_for_memory(struct run *r)
{
    const struct budget *budget = &r->e->budget;

    if (budget->refusal == BUDGET_TIMED_OUT) {
        run_fail_interrupted(r);
    } else if (budget->refusal == BUDGET_SHORT) {
        run_fail(r, SQLITE_NOMEM, BUDGET_SHORT_TEXT);
    } else {
        run_fail(r, SQLITE_NOMEM, "the statement and the results need more than ");
        hf_buf_printf(&r->message, "%" PRIu64 " bytes, the share of one request in sql-total-memory",
                      budget->large_bytes);
    }
    return SQLITE_NOMEM;
}

/* Sets the step's error from a failed call of SQLite, unless it has one. */
static void fail_as_sqlite(struct run *r, int rc)
{
    const struct hf_engine *e = r->e;
    int extended = e->db != NULL ? sqlite3_extended_errcode(e->db) : SQLITE_OK;

    if (r->code != NULL)
        return;
    if (e->vfs.message != NULL)
        run_fail(r, e->vfs.error, e->vfs.message);
    else if (e->budget.refusal != BUDGET_NOT_REFUSED)
        run_fail_for_memory(r);
    else if ((rc & 0xff) == SQLITE_INTERRUPT && e->interruption != NOT_INTERRUPTED)
        run_fail_interrupted(r);
    else if ((extended & 0xff) == (rc & 0xff))
        run_fail(r, extended, sqlite3_errmsg(e->db));
    else
        run_fail(r, rc, sqlite3_errstr(rc));
    if (e->caller.no_space_code != NULL && e->vfs.message != NULL && e->vfs.message == e->caller.no_space)
        r->code = e->caller.no_space_code;
}

/* ---- results ----------------------------------------------------------------------------------------- */

static bool is_autocommit(const struct run *r)
{
    return !r->is_aborted && !hf_engine_in_transaction(r->e);
}

static void begin_step(struct run *r)
{
    r->code = NULL;
    r->extended_code = 0;
    r->message.len = 0;
    r->step_start = hf_result_begin(r->out);
}

static void end_result(struct run *r, uint64_t n_rows, int64_t changes, unsigned flags)
{
    hf_result_end(r->out, r->step_start, n_rows, changes, r->e->stream.last_rowid,
                  flags | (is_autocommit(r) ? HF_RESULT_AUTOCOMMIT : 0));
}

int run_check_room(struct run *r, size_t more)
{
    uint64_t limit = r->e->caller.limits.result_bytes, end = (uint64_t)r->out->len + more;

    if (end - r->step_start <= SMALL_RESULT)
        return SQLITE_OK;
    if (end - r->results_start > limit || end - r->step_start >= STEP_BYTES_MAX)
        return run_refuse(r, HF_SQL_RESPONSE_TOO_LARGE,
                          "the results exceed sql-result-bytes; select fewer rows at a time");
    return budget_set_results(&r->e->budget, end - r->results_start) ? SQLITE_OK : run_fail_for_memory(r);
}

/* Dropped rows are not charged to the budget, so their memory must be freed. */
static void drop_step(struct run *r)
{
    struct hf_buf *out = r->out;

    if (out->len - r->step_start > DROPPED_BYTES_MAX) {
        out->cap = r->step_start;
        out->data = hf_realloc(out->data, out->cap);
    }
    out->len = r->step_start;
    budget_end_statement(&r->e->budget, out->len - r->results_start);
}

static struct hf_slice text_or_empty(const char *text)
{
    return hf_slice_str(text != NULL ? text : "");
}

static int put_columns(struct run *r, sqlite3_stmt *stmt)
{
    int rc = SQLITE_OK;

    for (int i = 0, n = sqlite3_column_count(stmt); i < n && rc == SQLITE_OK; i++) {
        hf_result_column(r->out, r->step_start, text_or_empty(sqlite3_column_name(stmt, i)),
                         text_or_empty(sqlite3_column_decltype(stmt, i)));
        rc = run_check_room(r, 0);
    }
    return rc;
}

static int put_row(struct run *r, sqlite3_stmt *stmt)
{
    for (int i = 0, n = sqlite3_column_count(stmt); i < n; i++) {
        struct hf_sql_value value = {.type = HF_SQL_NULL};
        int type = sqlite3_column_type(stmt, i), rc;

        if (type == SQLITE_INTEGER) {
            value.type = HF_SQL_INTEGER;
            value.integer = sqlite3_column_int64(stmt, i);
        } else if (type == SQLITE_FLOAT) {
            value.type = HF_SQL_FLOAT;
            value.real = sqlite3_column_double(stmt, i);
        } else if (type != SQLITE_NULL) {
            value.type = type == SQLITE_TEXT ? HF_SQL_TEXT : HF_SQL_BLOB;
            value.bytes.ptr = type == SQLITE_TEXT ? sqlite3_column_text(stmt, i) : sqlite3_column_blob(stmt, i);
            if (value.bytes.ptr == NULL && sqlite3_errcode(r->e->db) == SQLITE_NOMEM)
                return SQLITE_NOMEM;
            value.bytes.len = (size_t)sqlite3_column_bytes(stmt, i);
        }
        rc = run_check_room(r, value.bytes.len);
        if (rc != SQLITE_OK)
            return rc;
        hf_sql_value_put(r->out, &value);
    }
    return SQLITE_OK;
}

/* ---- one statement ----------------------------------------------------------------------------------- */

/* The lock is only ever held for a copy by another thread. */
static void show(struct hf_engine *e, struct statement *s, struct hf_slice sql)
{
    struct shown_statement *shown = &e->shown;

    if (!s->is_unshown)
        return;
    s->is_unshown = false;
    while (atomic_exchange_explicit(&shown->is_locked, true, memory_order_acquire))
        continue;
    if (s->is_cached)
        statement_shape(&e->cache, &shown->is);
    else
        shape_make(&shown->is, sql);
    shown->is.request = e->caller.request;
    shown->is.start_ns = s->start_ns;
    atomic_store_explicit(&shown->is_running, true, memory_order_relaxed);
    atomic_store_explicit(&shown->is_locked, false, memory_order_release);
}

static int compile_alter(struct run *r, struct statement *s)
{
    int rc = alter_compile(r->e, &s->alter, &s->stmt);

    if (rc != SQLITE_OK)
        return rc;
    s->sql = s->alter.change.rest;
    if (s->step->kind != HF_STEP_SEQUENCE && statement_kind(s->sql) != STATEMENT_NONE)
        return run_refuse(r, HF_SQL_MANY_STATEMENTS, "the SQL text contains more than one statement");
    return SQLITE_OK;
}

/* Compiles the first statement of s->sql, and advances s->sql past it. */
static int compile(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    bool is_alone = s->step->kind != HF_STEP_SEQUENCE;
    /* An outdated statement is compiled again only when it runs. */
    bool uses_cache = is_alone && s->step->kind != HF_STEP_DESCRIBE && !r->may_change_code;
    struct hf_slice whole = s->sql;
    const char *text = (const char *)whole.ptr, *tail;
    int rc;

    s->stmt = uses_cache ? statement_find(&e->cache, whole) : NULL;
    s->is_cached = s->stmt != NULL;
    show(e, s, whole);
    if (s->is_cached)
        return SQLITE_OK;
    if (whole.len > INT_MAX)
        return run_fail(r, SQLITE_TOOBIG, "statement too long");
    s->alters_column = s->kind == STATEMENT_OTHER && column_parse_change(whole, &s->alter.change);
    if (s->alters_column)
        return compile_alter(r, s);
    /* Given a length, SQLite would copy the rest of a sequence for each of its statements. */
    rc = sqlite3_prepare_v3(e->db, text, is_alone ? (int)whole.len : -1, 0, &s->stmt, &tail);
    if (rc != SQLITE_OK)
        return rc;
    s->sql = hf_slice(tail, whole.len - (size_t)(tail - text));
    if (s->stmt == NULL || (s->sql.len > 0 && *tail == '\0'))
        return run_fail(r, SQLITE_ERROR, "the SQL text contains a zero byte");
    if (is_alone && statement_kind(s->sql) != STATEMENT_NONE)
        return run_refuse(r, HF_SQL_MANY_STATEMENTS, "the SQL text contains more than one statement");
    s->is_cached = uses_cache && statement_keep(&e->cache, whole, s->kind, s->stmt);
    return SQLITE_OK;
}

static int describe(struct run *r, const struct statement *s)
{
    int rc = put_columns(r, s->stmt);

    for (int i = 1, n = sqlite3_bind_parameter_count(s->stmt); i <= n && rc == SQLITE_OK; i++) {
        hf_result_parameter(r->out, r->step_start, text_or_empty(sqlite3_bind_parameter_name(s->stmt, i)));
        rc = run_check_room(r, 0);
    }
    return rc;
}

static void find_checked_table(struct statement *s)
{
    struct hf_slice sql = s->sql;

    if (s->kind != STATEMENT_PRAGMA)
        return;
    if (hf_slice_is(hf_sql_token(&sql), "pragma") && hf_slice_is(hf_sql_token(&sql), "integrity_check") &&
        hf_slice_is(hf_sql_token(&sql), "(") && (sql = hf_sql_token(&sql)).len != 0) {
        hf_ddl_unquote(sql, &s->checked_table);
        hf_buf_put_u8(&s->checked_table, 0);
    }
}

static const char *complaint_of(const struct statement *s)
{
    const char *text = (const char *)sqlite3_column_text(s->stmt, 0);

    return text != NULL ? text : "";
}

/* Unless the first row reports damage, the trees are sound and their entries can be counted. */
static int put_check_row(struct run *r, const struct statement *s)
{
    const struct hf_sql_value fault = {.type = HF_SQL_TEXT,
                                       .bytes = hf_slice_str("wrong # of entries in a partial index")};
    bool matches = true;
    int rc = SQLITE_OK;

    if (s->n_rows == 0 && !hf_complaint_is_damage(complaint_of(s)))
        rc = reindex_compare_counts(r->e, (const char *)s->checked_table.data, &matches);
    if (!matches)
        hf_sql_value_put(r->out, &fault);
    return rc == SQLITE_OK && matches ? put_row(r, s->stmt) : rc;
}

/* The check would go on to read the rows of that tree, which may be endless. */
static bool reports_malformed_tree(const struct statement *s)
{
    return s->checked_table.len != 0 && hf_complaint_is_about_trees(complaint_of(s));
}

/* Each row of a table can cause one, so they could exceed the limit of the reply. */
static bool is_needless_complaint(const struct statement *s)
{
    return s->checked_table.len != 0 && s->n_rows >= HF_COMPLAINTS_DEFAULT_MAX &&
           strcmp((const char *)s->checked_table.data, HF_COMPLAINTS_ALL) == 0 &&
           !hf_complaint_is_damage(complaint_of(s));
}

static int step_to_end(struct run *r, struct statement *s)
{
    bool has_columns = s->step->kind == HF_STEP_EXECUTE, has_rows = has_columns && !s->step->omits_rows;
    int rc = sqlite3_step(s->stmt), put = SQLITE_OK;

    /* The first step may compile the statement again, with other columns. */
    if (has_columns && (rc == SQLITE_ROW || rc == SQLITE_DONE))
        put = put_columns(r, s->stmt);
    while (rc == SQLITE_ROW && put == SQLITE_OK) {
        if (has_rows && !is_needless_complaint(s)) {
            put = s->checked_table.len != 0 ? put_check_row(r, s) : put_row(r, s->stmt);
            has_rows = ++s->n_rows != s->rows_max;
            if (!has_rows && (s->flags & HF_RESULT_READONLY) != 0)
                return put;
        }
        if (put == SQLITE_OK)
            rc = reports_malformed_tree(s) ? SQLITE_DONE : sqlite3_step(s->stmt);
    }
    if (put != SQLITE_OK && (s->flags & HF_RESULT_READONLY) == 0) {
        if (rc == SQLITE_DONE) { /* it has taken effect, so it must succeed, without its columns */
            r->out->len = r->step_start;
            begin_step(r);
            return SQLITE_OK;
        }
        /* A statement with RETURNING has made all its changes before the first row, and a reset would keep them. */
        connection_interrupt(r->e);
        sqlite3_step(s->stmt);
    }
    return put != SQLITE_OK ? put : rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* SQLite's own VACUUM would rewrite the whole database in one transaction. */
static int ask_for_vacuum(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;

    if (e->caller.is_nested)
        return run_fail(r, SQLITE_ERROR, "VACUUM is not allowed inside MULTI, HF.TXN, HF.ONCE or HF.FENCED");
    if (hf_engine_in_transaction(e))
        return run_fail(r, SQLITE_ERROR, "cannot VACUUM from within a transaction");
    s->has_started = e->wants_vacuum = true;
    return SQLITE_OK;
}

int run_check_write(struct run *r)
{
    if ((r->flags & HF_PIPELINE_READ_ONLY) != 0 || r->e->is_read_transaction)
        return run_fail(r, SQLITE_READONLY, "attempt to write in a read-only query or transaction");
    if (r->read_only_function != NULL) {
        run_fail(r, SQLITE_AUTH, "no permission to write through ");
        hf_buf_printf(&r->message, "\"%s\"", r->read_only_function);
        return SQLITE_AUTH;
    }
    if (r->e->config.is_writer)
        return SQLITE_OK;
    r->needs_writer = true;
    return run_fail(r, SQLITE_READONLY, sqlite3_errstr(SQLITE_READONLY));
}

/* Only a node's clients have on_statement. */
void run_notice(const struct hf_engine_caller *caller, const char *advice, struct hf_slice sql)
{
    struct hf_slice user = caller->user_name.len != 0 ? caller->user_name : hf_slice_str("default");
    struct hf_engine_statement shape;

    if (caller->on_statement == NULL)
        return;
    shape_make(&shape, sql);
    hf_notice(advice, 0, "user %.*s: %.*s", (int)user.len, user.ptr, (int)shape.len, shape.text);
}

/* Below HF_LEVEL_NUMBERS, the statement runs regardless. */
static int check_words(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    size_t len = r->message.len;
    /* The schema of an open transaction may be rolled back. */
    int rc = statement_check_words(s->is_cached && !hf_engine_in_transaction(e) ? &e->cache : NULL, s->stmt,
                                   s->step->args, &r->message);

    if (e->caller.has_number_level)
        return rc;
    r->message.len = len;
    if (rc == SQLITE_RANGE)
        run_notice(&e->caller, "These statements compare a number without a typed column, and will fail. Add TYPES.",
                   s->text);
    return SQLITE_OK;
}

static bool would_cascade(struct hf_engine *e, struct hf_slice sql)
{
    if (!foreign_keys_would_cascade(e, sql))
        return false;
    if (!e->caller.has_rebuild_level)
        run_notice(&e->caller,
                   "DROP TABLE will fail if it changes rows that refer to the table. Send PRAGMA foreign_keys = ON or "
                   "OFF with it.",
                   sql);
    return e->caller.has_rebuild_level;
}

static int execute(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    bool writes = (s->flags & (HF_RESULT_READONLY | HF_RESULT_EXPLAIN)) == 0;
    int rc = writes ? run_check_write(r) : SQLITE_OK;

    if (rc != SQLITE_OK)
        return rc;
    e->reads.now.is_recording &= !writes;
    if (writes && s->kind == STATEMENT_OTHER &&
        e->open_summary.bytes.len + e->committed_summary.bytes.len > HF_SUMMARY_BYTES_MAX)
        return run_fail(r, SQLITE_TOOBIG, "the statements that change the schema exceed 64 MiB; split the work");
    rc = statement_bind(s->stmt, s->step->args, &r->message);
    if (rc == SQLITE_OK && (r->flags & HF_PIPELINE_UNTYPED) && r->call == NULL && !(s->flags & HF_RESULT_EXPLAIN))
        rc = check_words(r, s);
    if (rc == SQLITE_OK && e->caller.interpret == NULL && e->caller.on_statement != NULL &&
        sqlite3_table_column_metadata(e->db, "main", HF_CALL_TABLE, NULL, NULL, NULL, NULL, NULL, NULL) == SQLITE_OK)
        run_notice(&e->caller,
                   "The database of these statements has a table " HF_CALL_TABLE
                   ", which is now read-only and reserved for functions. Rename it.",
                   s->text);
    if (rc == SQLITE_RANGE)
        r->code = HF_SQL_ARGS_INVALID;
    if (rc != SQLITE_OK)
        return rc;
    if (writes && !hf_dialect_check_statement(s->stmt, s->text, &e->caller.voters, &r->message)) {
        r->code = connection_code_name(SQLITE_ERROR);
        r->extended_code = SQLITE_ERROR;
        return SQLITE_ERROR;
    }
    if (writes && s->kind == STATEMENT_VACUUM)
        return ask_for_vacuum(r, s);
    e->vfs.may_add_data |= writes && !s->removes && !statement_controls_transaction(s->kind);
    if (!statement_controls_transaction(s->kind))
        e->space.only_removes = writes && !e->vfs.may_add_data;
    e->total_changes_before = sqlite3_total_changes64(e->db);
    s->has_started = true;
    if (s->alters_column)
        return alter_run(e, &s->alter);
    if (s->analysis != NULL)
        return optimize_run(e, s->analysis);
    e->stmt = s->stmt;
    rc = step_to_end(r, s);
    e->stmt = NULL;
    if (writes && s->kind == STATEMENT_DATA)
        s->changes = e->stream.changes = sqlite3_changes64(e->db);
    e->stream.total_changes = (int64_t)((uint64_t)e->stream.total_changes +
                                        (uint64_t)(sqlite3_total_changes64(e->db) - e->total_changes_before));
    e->stream.last_rowid = sqlite3_last_insert_rowid(e->db);
    return rc;
}

/* FTS5 keeps the new entries of a transaction in memory, and writes them at the next savepoint, which each later write
 * may set. If a limit ends that statement, SQLite may roll back only the statement, and the entries are lost. */
static bool spoils_transaction(const struct hf_engine *e, const struct statement *s, int rc)
{
    bool may_write = (s->flags & HF_RESULT_READONLY) == 0 || statement_controls_transaction(s->kind);

    return s->has_started && may_write &&
           ((rc & 0xff) == SQLITE_NOMEM || e->interruption != NOT_INTERRUPTED || e->vfs.message != NULL ||
            e->budget.refusal != BUDGET_NOT_REFUSED);
}

struct attempt {
    struct run *r;
    struct statement *s;
    int rc;
};

static void compile_and_execute(void *data)
{
    struct attempt *a = data;
    struct statement *s = a->s;
    struct hf_engine *e = a->r->e;

    hf_guard_begin(e->guard, &e->caller.rights, &e->caller.limits); /* it may connect virtual tables */
    if (a->r->may_change_code)
        hf_guard_allow_code(e->guard);
    e->is_timed = true;
    e->heap.budget = &e->budget;
    s->text = s->sql;
    a->rc = compile(a->r, s);
    if (a->rc == SQLITE_OK)
        a->rc = hf_guard_check(e->guard, s->stmt);
    if (a->rc != SQLITE_OK)
        return;
    s->flags = (sqlite3_stmt_readonly(s->stmt) ? HF_RESULT_READONLY : 0) |
               (sqlite3_stmt_isexplain(s->stmt) ? HF_RESULT_EXPLAIN : 0);
    if ((hf_guard_seen(e->guard) & HF_GUARD_OPTIMIZE) != 0 && s->flags == HF_RESULT_READONLY &&
        s->step->kind != HF_STEP_DESCRIBE) {
        hf_guard_trust(e->guard);
        a->rc = optimize_plan(e, &s->analysis);
        if (a->rc != SQLITE_OK || s->analysis == NULL)
            return;
        s->kind = STATEMENT_ANALYZE;
        s->flags = 0;
    }
    a->rc = s->step->kind == HF_STEP_DESCRIBE ? describe(a->r, s) : execute(a->r, s);
}

/* SQLite keeps a page that has failed cell_size_check in its cache, and does not check it again (R747). */
static bool has_met_malformed_page(const struct run *r)
{
    return r->code != NULL && r->extended_code == SQLITE_CORRUPT;
}

/* After an error has rolled back a write to FTS5 or R*Tree, SQLite 3.40 keeps its shared lock. The next statement would
 * then use the cached pages without validating them (R786). */
static bool has_leaked_lock(const struct hf_engine *e)
{
    return sqlite3_get_autocommit(e->db) && sqlite3_txn_state(e->db, "main") != SQLITE_TXN_NONE;
}

static void end_statement(struct run *r, const struct statement *s, int rc)
{
    struct hf_engine *e = r->e;
    bool is_half_done = s->analysis != NULL && s->has_started && rc != SQLITE_OK;
    const char *message;
    int reported;

    if (rc != SQLITE_OK && r->code == NULL) {
        if (s->alter.message.len != 0)
            run_fail(r, rc, (const char *)s->alter.message.data);
        else
            fail_as_sqlite(r, rc);
        if ((r->extended_code & 0xff) == SQLITE_ERROR)
            hf_dialect_explain(s->text, &r->message);
        else if (r->extended_code == SQLITE_CORRUPT_INDEX)
            hf_buf_printf(&r->message, "; an index lacks a row: run REINDEX");
    }
    sqlite3_free(s->analysis);
    if (s->is_cached) {
        sqlite3_reset(s->stmt);
        sqlite3_clear_bindings(s->stmt);
    } else {
        sqlite3_finalize(s->stmt);
    }
    if (e->vfs.has_hit_bar && r->code == NULL) /* integrity_check returns it as damage */
        fail_as_sqlite(r, rc);
    reported = hf_guard_end(e->guard, rc, &message);
    if (message != NULL && r->code != NULL)
        run_fail(r, reported, message);
    if (connection_is_stuck(e) || e->vfs.has_relocated || has_met_malformed_page(r) || has_leaked_lock(e) ||
        is_half_done) {
        if (r->code == NULL && hf_engine_in_transaction(e))
            run_fail_interrupted(r);
        connection_end(e);
    } else if (r->code != NULL && spoils_transaction(e, s, rc)) {
        hf_engine_rollback(e);
    }
}

static void run_guarded(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    struct attempt attempt = {.r = r, .s = s};
    bool has_returned;

    e->vfs.message = NULL;
    find_checked_table(s);
    if (s->checked_table.len != 0 && e->caller.may_check)
        e->deadline_ms = connection_scan_deadline(e);
    else if (e->config.monotonic_ms != NULL && r->call == NULL)
        e->deadline_ms = e->config.monotonic_ms(e->config.data) + e->caller.limits.statement_ms;
    e->has_called_interrupt = e->has_begun_commit = false;
    has_returned = preempt_run(compile_and_execute, &attempt, connection_is_overdue, e);
    e->is_timed = false;
    e->work_began_ms = 0;
    e->heap.budget = NULL;
    if (has_returned) {
        end_statement(r, s, attempt.rc);
    } else {
        connection_abandon(e);
        run_fail_interrupted(r);
    }
    if (s->alters_column)
        alter_end(e, &s->alter);
    hf_buf_free(&s->checked_table);
    budget_end_statement(&e->budget, r->out->len - r->results_start);
}

bool run_inner(struct run *r, const struct hf_step *step, uint64_t rows_max, struct hf_step_result *result)
{
    struct hf_engine *e = r->e;
    struct statement s = {.step = step,
                          .sql = step->sql,
                          .kind = statement_kind(step->sql),
                          .removes = statement_removes(step->sql),
                          .rows_max = rows_max};
    size_t call_start = r->step_start;
    int rc = e->db == NULL ? connection_enter(e) : SQLITE_OK;
    bool has_written;

    begin_step(r);
    if (rc != SQLITE_OK || (rc = indexes_before_statement(e, false)) != SQLITE_OK)
        fail_as_sqlite(r, rc);
    else if (e->interruption != NOT_INTERRUPTED)
        run_fail_interrupted(r);
    else
        run_guarded(r, &s);
    has_written = s.has_started && (s.flags & HF_RESULT_READONLY) == 0;
    if (has_written)
        r->call->flags = 0;
    r->call->changes += s.changes;
    indexes_after_statement(e, s.kind, has_written);
    r->needs_writer |= e->vfs.has_hit_bar && !e->config.is_writer;
    if (r->code == NULL) {
        struct hf_reader in;

        end_result(r, s.n_rows, s.changes, s.flags);
        in = hf_reader(hf_slice(r->out->data + r->step_start, r->out->len - r->step_start));
        (void)hf_result_next(&in, result);
    }
    r->out->len = r->step_start;
    r->step_start = call_start;
    return r->code == NULL;
}

/* For statements that may change the schema. */
static void run_watched(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    struct hf_buf events = {0};
    int rc = triggers_foresee(e, s->sql, &events);

    if (rc == SQLITE_TOOBIG)
        run_fail(r, rc, "the transaction creates, drops or renames too many tables and triggers; split the work");
    if (rc == SQLITE_OK)
        run_guarded(r, s);
    if (rc == SQLITE_OK && r->code == NULL)
        rc = commands_add_events(e->commands, hf_buf_slice(&events), hf_engine_in_transaction(e));
    if (rc != SQLITE_OK) {
        fail_as_sqlite(r, rc);
        hf_engine_rollback(e);
    }
    hf_buf_free(&events);
}

static void take_legacy_alter(struct run *r, const struct statement *s)
{
    int is_on = 0;

    sqlite3_db_config(r->e->db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, -1, &is_on);
    if (is_on && !r->e->caller.has_rebuild_level)
        run_fail(r, SQLITE_AUTH, "PRAGMA legacy_alter_table needs feature level 9: finalize the upgrade first");
    else if (is_on && !r->e->stream.has_legacy_alter && r->is_whole_stream && s->step->kind == HF_STEP_EXECUTE)
        run_fail(r, SQLITE_AUTH,
                 "PRAGMA legacy_alter_table would have no effect, because its stream ends with it; send it in the "
                 "transaction");
    else
        r->e->stream.has_legacy_alter = is_on != 0;
}

/* A pragma acts when it is compiled. It counts only if it was also run. */
static void after_pragma(struct run *r, const struct statement *s)
{
    struct hf_engine *e = r->e;
    bool counts = r->code == NULL && s->step->kind != HF_STEP_DESCRIBE;
    int is_on = 0;

    sqlite3_db_config(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, counts ? -1 : (int)e->has_foreign_keys, &is_on);
    e->has_foreign_keys = is_on != 0;
    e->stream.foreign_keys_off = is_on == 0;
    e->has_run_pragma = true;
    if (counts)
        take_legacy_alter(r, s);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, (int)e->stream.has_legacy_alter, (int *)NULL);
    if (hf_guard_seen(e->guard) & HF_GUARD_RECURSION) {
        const char *refusal =
            counts ? triggers_take_recursion(e, r->is_whole_stream && s->step->kind == HF_STEP_EXECUTE) : NULL;
        int rc;

        if (refusal != NULL)
            run_fail(r, SQLITE_AUTH, refusal);
        e->recursion = HF_SQL_RECURSION_DEFAULT;
        if ((rc = triggers_set_recursion(e)) != SQLITE_OK) {
            fail_as_sqlite(r, rc);
            connection_end(e);
        }
    }
}

/* Other connections load new statistics only together with a changed schema, and they stay open indefinitely. */
static void after_analyze(struct run *r, bool was_open)
{
    int rc = connection_touch_schema(r->e);

    /* ANALYZE has succeeded, unless this failure has rolled back its transaction. */
    if (was_open && !hf_engine_in_transaction(r->e))
        fail_as_sqlite(r, rc);
}

/* A client that does not know of the rollback would otherwise commit the rest of its transaction piecemeal. */
static void run_aborted(struct run *r, struct statement *s)
{
    if (s->kind == STATEMENT_ROLLBACK || (s->kind == STATEMENT_COMMIT && r->is_conflict_new)) {
        /* An empty transaction lets the ROLLBACK run, so that SQLite checks its syntax and finds its end. */
        int rc = sqlite3_exec(r->e->db, "BEGIN", NULL, NULL, NULL);

        if (rc == SQLITE_OK)
            run_guarded(r, s);
        else
            fail_as_sqlite(r, rc);
        hf_engine_rollback(r->e);
        r->is_aborted = r->code != NULL;
    } else if (r->conflict != NULL) {
        r->is_aborted = s->kind != STATEMENT_COMMIT;
        r->e->has_conflict |= r->is_conflict_new;
        run_fail(r, SQLITE_BUSY_SNAPSHOT, r->conflict);
    } else if (r->e->caller.timeout != NULL) {
        r->is_aborted = s->kind != STATEMENT_COMMIT;
        run_refuse(r, HF_SQL_TRANSACTION_TIMEOUT, r->e->caller.timeout);
    } else if (s->kind == STATEMENT_COMMIT) {
        r->is_aborted = false;
        run_refuse(r, HF_SQL_TRANSACTION_ABORTED, "cannot commit: the transaction was rolled back");
    } else {
        run_refuse(r, HF_SQL_TRANSACTION_ABORTED, "the transaction was rolled back; statements fail until ROLLBACK");
    }
    r->is_conflict_new = false;
    if (!r->is_aborted)
        r->conflict = NULL;
}

/* `sql` is the text before the statement was compiled. OR FAIL can fail, and yet change rows and commit. */
static void summarize(const struct run *r, const struct statement *s, struct hf_slice sql, bool was_open)
{
    struct hf_engine *e = r->e;
    bool writes =
        !statement_controls_transaction(s->kind) && (s->flags & (HF_RESULT_READONLY | HF_RESULT_EXPLAIN)) == 0;

    if (!was_open)
        hf_summary_clear(&e->open_summary);
    if (!s->has_started)
        return;
    if (s->step->kind == HF_STEP_SEQUENCE)
        sql.len -= s->sql.len;
    if (s->kind == STATEMENT_CALL)
        hf_summary_add_call(&e->open_summary, hf_buf_slice(&e->call_summary));
    else if (s->kind == STATEMENT_SAVEPOINT && r->code == NULL)
        hf_summary_add_savepoint(&e->open_summary, sql);
    else if (writes && (r->code == NULL || s->changes != 0))
        hf_summary_add(&e->open_summary, sql);
    if (hf_engine_in_transaction(e))
        return;
    if (r->code == NULL ? s->kind != STATEMENT_ROLLBACK : e->has_begun_commit && e->vfs.message == NULL)
        hf_summary_move(&e->committed_summary, &e->open_summary);
    else
        hf_summary_move_undone_calls(&e->committed_summary, &e->open_summary);
}

/* `sql` is as for summarize. */
static void note_read(const struct run *r, const struct statement *s, struct hf_slice sql, bool was_open)
{
    struct hf_slice result = hf_slice(r->out->data + r->step_start, r->out->len - r->step_start);

    if (s->step->kind == HF_STEP_SEQUENCE && s->sql.len < sql.len)
        sql.len -= s->sql.len;
    reads_note(r->e, &(struct reads_statement){.step = s->step,
                                               .sql = sql,
                                               .kind = s->kind,
                                               .was_open = was_open,
                                               .has_written = (s->flags & HF_RESULT_READONLY) == 0,
                                               .code = r->code,
                                               .result = r->code != NULL ? hf_buf_slice(&r->message) : result});
}

static void run_statement(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    struct hf_slice sql = s->sql;
    bool was_open = hf_engine_in_transaction(e), runs = s->step->kind != HF_STEP_DESCRIBE;
    int rc = e->db == NULL ? connection_enter(e) : SQLITE_OK; /* an earlier statement may have closed it */
    bool keeps_rows = rc == SQLITE_OK && s->kind == STATEMENT_OTHER && foreign_keys_suspend(e, s->sql);

    s->removes =
        (e->config.is_writer || s->kind != STATEMENT_DATA) && statement_removes(sql); /* a reader deletes no row */
    if (rc == SQLITE_OK)
        rc = indexes_before_statement(e, s->removes && s->kind == STATEMENT_OTHER);
    e->vfs.may_add_data &= was_open;
    if (s->kind == STATEMENT_OTHER || e->code.may_roll_back) /* the former may rename hf_code */
        code_forget(&e->code);
    e->code.may_roll_back &= was_open;
    if (!was_open || s->kind == STATEMENT_ROLLBACK)
        temp_end_transaction(&e->space);
    if (e->interruption != INTERRUPTED_BY_CALLER)
        e->interruption = NOT_INTERRUPTED;
    if (rc != SQLITE_OK)
        fail_as_sqlite(r, rc);
    else if (connection_must_stop(e))
        run_fail_interrupted(r);
    else if (s->kind == STATEMENT_NONE)
        run_refuse(r, HF_SQL_NO_STATEMENT, "the SQL text contains no statement");
    else if (runs && r->is_aborted)
        run_aborted(r, s);
    else if (runs && e->caller.is_nested && statement_controls_transaction(s->kind))
        run_fail(r, SQLITE_ERROR, "transaction statements are not allowed inside MULTI, HF.TXN, HF.ONCE or HF.FENCED");
    else if (s->kind == STATEMENT_CALL)
        call_run(r, s);
    else if (s->kind == STATEMENT_VACUUM_INTO)
        run_fail(r, SQLITE_ERROR, "VACUUM INTO is not supported; holdfast export --sqlite copies the database");
    else if (runs && s->kind == STATEMENT_OTHER && !keeps_rows && would_cascade(e, sql))
        run_fail(r, SQLITE_CONSTRAINT_FOREIGNKEY,
                 "DROP TABLE would delete or change the rows that refer to the table; to keep them, send PRAGMA "
                 "foreign_keys = OFF before the transaction, or else delete the table's rows first");
    else if (runs && s->kind == STATEMENT_OTHER && e->config.is_writer && e->caller.notes_schema)
        run_watched(r, s);
    else
        run_guarded(r, s);
    if (e->interruption == INTERRUPTED_BY_SPACE && r->code != NULL)
        hf_engine_rollback(e);
    if (keeps_rows)
        foreign_keys_resume(e);
    if (s->kind == STATEMENT_PRAGMA && e->db != NULL)
        after_pragma(r, s);
    if (runs && r->code == NULL && e->db != NULL)
        foreign_keys_note(e, (s->flags & (HF_RESULT_READONLY | HF_RESULT_EXPLAIN)) == 0);
    if (s->kind == STATEMENT_ANALYZE && runs && r->code == NULL && e->db != NULL)
        after_analyze(r, was_open);
    if (e->config.is_writer)
        summarize(r, s, sql, was_open);
    note_read(r, s, sql, was_open);
    indexes_after_statement(e, s->kind, s->has_started && (s->flags & (HF_RESULT_READONLY | HF_RESULT_EXPLAIN)) == 0);
    r->needs_writer |= e->vfs.has_hit_bar && !e->config.is_writer;

    /* The result code does not show whether a transaction has ended: OR ROLLBACK, a limit or an interruption can roll
     * it back, and a deferred foreign key makes COMMIT fail without ending it. */
    if (!hf_engine_in_transaction(e)) {
        if (was_open && e->caller.after_transaction != NULL) {
            hf_engine_use(e, e->caller.after_transaction, 0);
            e->caller.after_transaction = NULL;
            r->needs_writer = r->needs_writer || connection_enter(e) != SQLITE_OK;
        }
        e->is_read_transaction = false;
        if (was_open && r->code != NULL && s->kind != STATEMENT_COMMIT)
            r->is_aborted = true;
    } else if (!was_open) {
        e->is_read_transaction = s->kind == STATEMENT_BEGIN_READ;
    }
}

static void run_counted(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    struct hf_slice sql = s->sql;

    if (e->caller.on_statement == NULL || e->config.monotonic_ns == NULL || e->reads.is_repeating ||
        s->step->kind == HF_STEP_DESCRIBE || s->kind == STATEMENT_NONE) {
        run_statement(r, s);
        return;
    }
    s->is_unshown = true;
    s->start_ns = e->caller.start_ns != 0 ? e->caller.start_ns : e->config.monotonic_ns(e->config.data);
    if (s->kind == STATEMENT_CALL)
        show(e, s, sql);
    run_statement(r, s);
    show(e, s, sql); /* it may have failed before it was compiled */
    atomic_store_explicit(&e->shown.is_running, false, memory_order_relaxed);
    e->caller.start_ns = e->config.monotonic_ns(e->config.data); /* that of the next statement */
    e->caller.on_statement(e->caller.data, &e->shown.is, e->caller.start_ns - s->start_ns,
                           r->code != NULL   ? 0
                           : s->changes != 0 ? (uint64_t)s->changes
                                             : s->n_rows,
                           r->code != NULL);
}

/* ---- steps ------------------------------------------------------------------------------------------- */

static void run_sequence(struct run *r, const struct hf_step *step)
{
    struct hf_buf text = {0};
    struct hf_slice rest;

    hf_buf_put(&text, step->sql.ptr, step->sql.len);
    *hf_buf_reserve(&text, 1) = '\0';
    rest = hf_buf_slice(&text);
    while (r->code == NULL && !r->needs_writer) {
        struct statement s = {.step = step, .sql = rest, .kind = statement_kind(rest)};

        if (s.kind == STATEMENT_NONE)
            break;
        run_counted(r, &s);
        rest = s.sql;
    }
    hf_buf_free(&text);
}

static enum hf_step_status put_error(struct run *r)
{
    hf_result_fail(r->out, hf_slice_str(r->code), r->extended_code, hf_buf_slice(&r->message));
    return HF_STEP_FAILED;
}

static enum hf_step_status run_step(struct run *r, const struct hf_step *step)
{
    struct statement s = {.step = step, .sql = step->sql};

    begin_step(r);
    if (step->kind == HF_STEP_SEQUENCE) {
        run_sequence(r, step);
    } else if (step->kind != HF_STEP_AUTOCOMMIT) {
        s.kind = statement_kind(step->sql);
        run_counted(r, &s);
    }
    if (r->code == NULL) {
        end_result(r, s.n_rows, s.changes, s.flags);
        return HF_STEP_OK;
    }
    drop_step(r);
    if (r->out->len - r->results_start > r->e->caller.limits.result_bytes && r->message.len > SMALL_RESULT)
        r->message.len = SMALL_RESULT;
    return put_error(r);
}

/* If the connection is not usable, every step fails with the error in r. */
static void run_steps(struct run *r, const struct hf_pipeline *pipeline, bool is_usable)
{
    uint8_t few[16], *statuses = pipeline->count <= sizeof few ? few : hf_malloc(pipeline->count);
    struct hf_reader steps = pipeline->steps;
    struct hf_step step;

    for (uint32_t i = 0; !r->needs_writer && hf_step_next(&steps, &step); i++) {
        if (hf_condition_holds(step.condition, statuses, is_autocommit(r))) {
            statuses[i] = (uint8_t)(is_usable ? run_step(r, &step) : put_error(r));
        } else {
            hf_result_skip(r->out);
            statuses[i] = HF_STEP_SKIPPED;
        }
    }
    if (statuses != few)
        hf_free(statuses);
}

static void repeat_step(void *data, const struct hf_step *step)
{
    struct run *r = data;
    size_t start = r->out->len;

    (void)run_step(r, step);
    r->step_start = start;
    drop_step(r);
}

/* Continues a deferred transaction that began on another engine. */
static void resume(struct run *r, struct hf_slice reads)
{
    unsigned flags = r->flags;

    r->flags |= HF_PIPELINE_READ_ONLY;
    r->is_aborted = false;
    r->conflict = reads_resume(r->e, reads, repeat_step, r);
    r->is_aborted = r->is_conflict_new = r->conflict != NULL;
    /* A reader's source is outdated for statements after the transaction. */
    r->needs_writer = r->is_aborted && !r->e->config.is_writer && r->e->interruption != INTERRUPTED_BY_CALLER;
    r->flags = flags;
}

static enum hf_engine_status finish(struct run *r)
{
    struct hf_engine *e = r->e;
    bool is_stopped = e->interruption == INTERRUPTED_BY_CALLER;

    if ((r->flags & HF_PIPELINE_CLOSE) != 0) {
        if (hf_engine_in_transaction(e))
            hf_summary_move_undone_calls(&e->committed_summary, &e->open_summary);
        hf_engine_rollback(e);
        r->is_aborted = false;
    }
    if (!hf_engine_in_transaction(e))
        e->stream.transaction = r->is_aborted ? HF_SQL_ABORTED : HF_SQL_AUTOCOMMIT;
    else if (e->config.is_writer)
        e->stream.transaction = HF_SQL_OPEN_WRITE;
    else if (e->is_read_transaction || e->reads.now.is_recording)
        e->stream.transaction = HF_SQL_OPEN_READ;
    else
        r->needs_writer = true;
    /* It could not move to the leader later (R432). */
    r->needs_writer |= e->is_read_transaction && e->caller.checks_indexes && !e->config.is_writer &&
                       !e->indexes.is_verified && !is_stopped;
    if (r->is_aborted && r->conflict != NULL)
        e->stream.turn = HF_SQL_TURN_CONFLICT;
    else if (e->stream.turn == HF_SQL_TURN_CONFLICT)
        e->stream.turn = 0;
    reads_end_run(&e->reads, r->needs_writer || (is_stopped && !e->config.is_writer));
    if (r->needs_writer) {
        hf_engine_rollback(e);
        r->out->len = r->results_start;
        return HF_ENGINE_NEEDS_WRITER;
    }
    hf_results_set_stream(r->out->data + r->results_start, &e->stream);
    return is_stopped ? HF_ENGINE_STOPPED : HF_ENGINE_DONE;
}

/* No other node can read malformed pages either, so they are no reason to ask the leader or to change it. */
static bool may_be_newer_syntax(sqlite3 *db)
{
    const char *message = sqlite3_errmsg(db);

    return sqlite3_strglob("malformed database schema (*) - *", message) == 0 &&
           sqlite3_strglob("* - invalid rootpage", message) != 0 && sqlite3_strglob("* - orphan index", message) != 0;
}

enum hf_engine_status hf_engine_run(struct hf_engine *e, const struct hf_pipeline *pipeline,
                                    const struct hf_engine_caller *caller, struct hf_buf *results)
{
    struct run r = {.e = e, .flags = pipeline->flags, .out = results, .results_start = results->len};
    enum hf_sql_transaction transaction = pipeline->stream.transaction;
    enum hf_engine_status status = HF_ENGINE_UNREADABLE;
    struct heap *former = heap_use(&e->heap);
    int rc;

    e->caller = *caller;
    e->budget.user = caller->user;
    e->excused_ms = 0;
    budget_begin(&e->budget, &caller->limits, e->config.is_writer);
    e->stream = pipeline->stream;
    r.is_whole_stream = pipeline->count == 1 && (r.flags & HF_PIPELINE_CLOSE) && !caller->is_nested &&
                        e->stream.recursion == HF_SQL_RECURSION_DEFAULT;
    e->wants_vacuum = e->has_conflict = false;
    e->interruption = NOT_INTERRUPTED;
    if (transaction == HF_SQL_AUTOCOMMIT || transaction == HF_SQL_ABORTED)
        hf_engine_rollback(e);
    r.is_aborted = transaction != HF_SQL_AUTOCOMMIT && !hf_engine_in_transaction(e);
    if (transaction == HF_SQL_ABORTED && e->stream.turn == HF_SQL_TURN_CONFLICT)
        r.conflict = READS_CONFLICT("of a conflict with another write");
    reads_begin_run(e);
    e->vfs.message = NULL;
    e->heap.budget = &e->budget; /* for the schema */
    rc = connection_enter(e);
    e->heap.budget = NULL;
    e->is_unreadable = rc == SQLITE_CORRUPT && e->vfs.message == NULL && may_be_newer_syntax(e->db);
    if (rc != SQLITE_OK)
        fail_as_sqlite(&r, rc);
    e->budget.refusal = BUDGET_NOT_REFUSED;
    if (!e->is_unreadable || e->config.is_writer) {
        hf_results_begin(results);
        if (rc == SQLITE_OK && r.is_aborted && transaction != HF_SQL_ABORTED && pipeline->reads.len != 0)
            resume(&r, pipeline->reads);
        run_steps(&r, pipeline, rc == SQLITE_OK);
        status = finish(&r);
    }
    e->overlay.is_readable = false;
    budget_end_statement(&e->budget, 0);
    (void)heap_use(former);
    hf_buf_free(&r.message);
    return status;
}
