/* engine.c: an engine's connection, its source and its changes. See engine.h; run.c runs the steps. */
#include "engine/engine.h"

#include "base/assert.h"
#include "base/mem.h"
#include "engine/commands.h"
#include "engine/connection.h"
#include "engine/guard_internal.h"
#include "engine/objects.h"
#include "engine/preempt.h"
#include "engine/probe.h"
#include "engine/schema.h"
#include "engine/triggers.h"

#include <stdio.h>

#define PROGRESS_INSTRUCTIONS 1000
#define KEPT_BUFFER_BYTES_MAX (1u << 20)
/* The engine's own work lasts beyond a request, so it is not canceled before this time, which it has in addition to
 * that of a statement. */
#define WORK_GRACE_MS 1000u
/* A check or rebuild of indexes has this time in addition to that of a statement. In a large database, each of
 * the hundreds of entries in a page can need a read from the disk. */
#define SCAN_MS                60000u
#define SCAN_MS_A_PAGE         20u
#define SCAN_CACHED_PAGES      16384u
#define SCAN_MS_A_FURTHER_PAGE 4000u

/* With secure_delete, which is on in Debian's build, DROP TABLE would put all of the table's pages into the log. */
#define SETTINGS        "PRAGMA secure_delete=OFF; PRAGMA temp_store=FILE; PRAGMA threads=0;"
#define READER_SETTINGS SETTINGS "PRAGMA cache_size=-2048"
#define WRITER_SETTINGS SETTINGS "PRAGMA cache_size=-8192; PRAGMA synchronous=OFF"

/* ---- callbacks of SQLite ----------------------------------------------------------------------------- */

bool connection_must_stop(struct hf_engine *e)
{
    if (e->interruption != NOT_INTERRUPTED)
        return true;
    if (e->caller.should_stop != NULL && e->caller.should_stop(e->caller.data))
        e->interruption = INTERRUPTED_BY_CALLER;
    else if (e->is_timed && e->config.monotonic_ms != NULL && e->config.monotonic_ms(e->config.data) >= e->deadline_ms)
        e->interruption = INTERRUPTED_BY_TIME;
    else if (e->space.yield_bytes != 0 && e->config.monotonic_ms != NULL &&
             temp_must_yield(&e->space, e->config.monotonic_ms(e->config.data)))
        e->interruption = INTERRUPTED_BY_SPACE;
    return e->interruption != NOT_INTERRUPTED;
}

bool connection_must_end_work(struct hf_engine *e)
{
    uint64_t now_ms = e->config.monotonic_ms != NULL ? e->config.monotonic_ms(e->config.data) : 0;

    if (e->work_began_ms == 0)
        e->work_began_ms = now_ms;
    if (now_ms - e->work_began_ms < WORK_GRACE_MS)
        return false;
    if (!connection_must_stop(e) && now_ms - e->work_began_ms - WORK_GRACE_MS >= e->caller.limits.statement_ms)
        e->interruption = INTERRUPTED_BY_TIME;
    return e->interruption != NOT_INTERRUPTED;
}

uint64_t connection_scan_deadline(const struct hf_engine *e)
{
    uint64_t now_ms = e->config.monotonic_ms != NULL ? e->config.monotonic_ms(e->config.data) : 0;
    uint64_t n_pages = overlay_size(&e->overlay), n_cached = n_pages < SCAN_CACHED_PAGES ? n_pages : SCAN_CACHED_PAGES;

    return now_ms + e->caller.limits.statement_ms + SCAN_MS + n_cached * SCAN_MS_A_PAGE +
           (n_pages - n_cached) * SCAN_MS_A_FURTHER_PAGE;
}

bool connection_is_overdue(void *engine)
{
    struct hf_engine *e = engine;

    if (e->has_begun_commit || !(e->is_timed ? connection_must_stop(e) : connection_must_end_work(e)))
        return false;
    connection_interrupt(e);
    return true;
}

static int on_progress(void *data)
{
    struct hf_engine *e = data;

    if (!e->is_timed)
        return connection_must_end_work(e);
    e->work_began_ms = 0;
    /* SQLite also calls this after a statement has finished, and would then report a committed one as interrupted. */
    if (e->stmt != NULL && !sqlite3_stmt_busy(e->stmt))
        return 0;
    return connection_must_stop(e);
}

void connection_interrupt(struct hf_engine *e)
{
    e->has_called_interrupt = true;
    sqlite3_interrupt(e->db);
}

/* An interruption lasts while any statement is active. After a write, FTS5 and R*Tree keep a blob handle, which is such
 * a statement, until the transaction ends. */
bool connection_is_stuck(const struct hf_engine *e)
{
    sqlite3_stmt *stmt = NULL;

    while (e->has_called_interrupt && e->db != NULL && (stmt = sqlite3_next_stmt(e->db, stmt)) != NULL)
        if (sqlite3_stmt_busy(stmt))
            return true;
    return false;
}

/* The wait for another user's memory counts towards sql-queue-timeout first. */
static void excuse_wait(struct hf_engine *e)
{
    uint64_t now_ms = e->config.monotonic_ms(e->config.data);

    if (e->budget.n_foreign_polls > 1 && e->excused_ms < e->caller.limits.queue_ms) {
        e->excused_ms += now_ms - e->polled_ms;
        e->deadline_ms += now_ms - e->polled_ms;
    }
    e->polled_ms = now_ms;
}

static bool on_memory_wait(void *data)
{
    struct preemption *preemption = preempt_suspend();
    struct hf_engine *e = data;
    bool must_stop;

    if (e->config.monotonic_ms != NULL)
        excuse_wait(e);
    must_stop = e->is_timed ? connection_must_stop(e) : connection_must_end_work(e);
    preempt_resume(preemption);
    return must_stop;
}

static void on_file_access(void *data)
{
    struct hf_engine *e = data;

    if (e->is_timed && on_progress(e))
        connection_interrupt(e);
}

static int on_commit(void *data)
{
    struct hf_engine *e = data;

    e->vfs.is_committing = e->has_begun_commit = true;
    e->heap.budget = NULL;
    return 0;
}

static int64_t changes_of_statement(const struct hf_engine *e)
{
    return sqlite3_total_changes64(e->db) - e->total_changes_before;
}

/* The connection's counters include the statements of other streams, and cannot be set. In a trigger, changes() refers
 * to the trigger's previous statement, so the connection's value is the right one. */
static void function_changes(sqlite3_context *context, int n, sqlite3_value **args)
{
    const struct hf_engine *e = sqlite3_user_data(context);
    bool is_in_trigger = e->stmt != NULL && !sqlite3_stmt_readonly(e->stmt) &&
                         (changes_of_statement(e) != 0 || strcasestr(sqlite3_sql(e->stmt), "changes") == NULL);

    (void)n;
    (void)args;
    sqlite3_result_int64(context, is_in_trigger ? sqlite3_changes64(e->db) : e->stream.changes);
}

static void function_total_changes(sqlite3_context *context, int n, sqlite3_value **args)
{
    const struct hf_engine *e = sqlite3_user_data(context);

    (void)n;
    (void)args;
    sqlite3_result_int64(context, (int64_t)((uint64_t)e->stream.total_changes + (uint64_t)changes_of_statement(e)));
}

/* ---- the connection ---------------------------------------------------------------------------------- */

/* Releases all memory and files that SQLite has not released. */
static void forget_connection(struct hf_engine *e)
{
    vfs_abandon(&e->vfs);
    heap_clear(&e->heap);
    e->db = NULL;
    e->stmt = NULL;
    e->guard = NULL;
    e->has_schema = e->is_read_transaction = e->has_run_pragma = false;
}

void connection_end(struct hf_engine *e)
{
    if (e->db == NULL)
        return;
    statement_clear(&e->cache);
    hf_guard_close(e->guard);
    (void)sqlite3_close(e->db);
    forget_connection(e);
}

void connection_abandon(struct hf_engine *e)
{
    (void)hf_guard_suspend();
    statement_abandon(&e->cache);
    hf_guard_abandon(e->guard);
    forget_connection(e);
}

static int open_connection(struct hf_engine *e)
{
    int mode = e->config.is_writer ? SQLITE_OPEN_READWRITE : SQLITE_OPEN_READONLY;
    int flags = SQLITE_UTF8 | SQLITE_INNOCUOUS, reserve = HF_PAGE_RESERVE;
    int rc = sqlite3_open_v2("holdfast", &e->db, mode | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_PRIVATECACHE, e->vfs.name);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(e->db, "PRAGMA page_size=4096; PRAGMA foreign_keys=ON; PRAGMA cell_size_check=ON", NULL, NULL,
                          NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_file_control(e->db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserve);
    if (rc == SQLITE_OK && (e->guard = hf_guard_open(e->db)) == NULL)
        rc = SQLITE_NOMEM;
    if (rc == SQLITE_OK)
        rc = commands_attach(e->commands, e->db);
    if (rc == SQLITE_OK)
        rc = reads_add_functions(&e->reads, e->db);
    if (rc == SQLITE_OK)
        rc = probe_add_function(e);
    if (rc == SQLITE_OK)
        rc = sqlite3_create_function(e->db, "changes", 0, flags, e, function_changes, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_create_function(e->db, "total_changes", 0, flags, e, function_total_changes, NULL, NULL);
    if (rc != SQLITE_OK) {
        connection_end(e);
        return rc;
    }
    sqlite3_progress_handler(e->db, PROGRESS_INSTRUCTIONS, on_progress, e);
    sqlite3_commit_hook(e->db, on_commit, e);
    e->has_foreign_keys = true;
    e->recursion = HF_SQL_RECURSION_OFF;
    return SQLITE_OK;
}

struct parsing {
    sqlite3 *db;
    int rc;
};

static void parse_schema(void *data)
{
    struct parsing *p = data;

    p->rc = sqlite3_exec(p->db, "SELECT 1 FROM sqlite_master LIMIT 0", NULL, NULL, NULL);
}

/* This also reads sqlite_stat1, which a client can define with any expression. A low sql-memory must not make an
 * existing schema unusable. */
static int parse_within_limits(struct hf_engine *e)
{
    uint64_t limit = e->caller.limits.memory_bytes, least = HF_SQL_LIMITS_DEFAULT.memory_bytes;
    struct parsing parsing = {e->db, SQLITE_INTERRUPT};
    struct hf_guard_memory memory;

    if (e->vfs.first_page == NULL && objects_are_malformed(&e->overlay)) {
        e->vfs.message = "the schema of the database is malformed; restore, replace or drop the database";
        e->vfs.lacks_space = false;
        return e->vfs.error = SQLITE_CORRUPT;
    }
    e->has_begun_commit = false;
    guard_memory_begin(&memory, limit > least ? limit : least);
    if (!preempt_run(parse_schema, &parsing, connection_is_overdue, e))
        connection_abandon(e);
    else /* SQLite ignores malformed pages of the statistics, and would not check them again (R747) */
        (void)sqlite3_db_release_memory(e->db);
    (void)hf_guard_suspend();
    e->work_began_ms = 0;
    return parsing.rc;
}

/* SQLite notices a changed schema only when a statement runs, which is too late for one that is only described. Some of
 * the settings need the schema. */
static int load_schema(struct hf_engine *e)
{
    const uint8_t *first;
    uint32_t cookie = 0;
    bool has_cookie = overlay_read(&e->overlay, 1, e->overlay.scratch[0], &first) == 0;
    int rc;

    e->overlay.source_err = 0;
    if (has_cookie)
        cookie = hf_load_u32(first + SCHEMA_COOKIE_OFFSET);
    if (has_cookie && e->has_schema && cookie == e->schema_cookie)
        return SQLITE_OK;
    statement_clear(&e->cache); /* what it knows about their comparisons is outdated */
    rc = parse_within_limits(e);
    if (rc == SQLITE_OK && !e->has_schema)
        rc = sqlite3_exec(e->db, e->config.is_writer ? WRITER_SETTINGS : READER_SETTINGS, NULL, NULL, NULL);
    e->has_schema = rc == SQLITE_OK;
    e->schema_cookie = cookie;
    return rc;
}

int connection_enter(struct hf_engine *e)
{
    int rc = SQLITE_OK;

    e->overlay.is_readable = true;
    e->work_began_ms = 0;
    temp_begin(&e->space, &e->caller.limits, e->caller.user);
    e->space.adds_no_page = e->config.is_writer;
    if (e->db == NULL)
        rc = open_connection(e);
    if (rc == SQLITE_OK)
        rc = triggers_set_recursion(e);
    if (rc != SQLITE_OK)
        return rc;
    sqlite3_set_last_insert_rowid(e->db, e->stream.last_rowid);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_LEGACY_ALTER_TABLE, (int)e->stream.has_legacy_alter, (int *)NULL);
    if (hf_engine_in_transaction(e))
        return SQLITE_OK;
    if (e->has_foreign_keys == e->stream.foreign_keys_off) {
        e->has_foreign_keys = !e->stream.foreign_keys_off;
        sqlite3_db_config(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, (int)e->has_foreign_keys, (int *)NULL);
    }
    if (e->has_run_pragma)
        rc = sqlite3_exec(e->db, "PRAGMA defer_foreign_keys=OFF", NULL, NULL, NULL);
    e->has_run_pragma = rc != SQLITE_OK;
    return rc == SQLITE_OK ? load_schema(e) : rc;
}

int connection_touch_schema(struct hf_engine *e)
{
    sqlite3_stmt *stmt = NULL;
    char sql[48];
    int rc = SQLITE_OK;

    /* A reloaded schema has new instances of virtual tables, which do not see the terms that FTS5 has buffered in the
     * old ones. A savepoint makes it write them. */
    if (hf_engine_in_transaction(e))
        rc = sqlite3_exec(e->db, "SAVEPOINT flush; RELEASE flush", NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(e->db, "PRAGMA schema_version", -1, &stmt, NULL);
    if (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW)
        snprintf(sql, sizeof sql, "PRAGMA schema_version=%d", (int)((unsigned)sqlite3_column_int(stmt, 0) + 1));
    sqlite3_finalize(stmt);
    if (rc != SQLITE_ROW)
        return rc;
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_DEFENSIVE, 0, (int *)NULL);
    rc = sqlite3_exec(e->db, sql, NULL, NULL, NULL);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_DEFENSIVE, 1, (int *)NULL);
    /* This connection's schema is now outdated too. A module that notices it during a compilation makes that fail. */
    return rc == SQLITE_OK ? sqlite3_exec(e->db, "SELECT 1 FROM sqlite_master LIMIT 0", NULL, NULL, NULL) : rc;
}

/* ---- the interface ----------------------------------------------------------------------------------- */

static int read_source(void *data, uint32_t number, uint8_t *out)
{
    const struct hf_engine *e = data;
    struct preemption *preemption = preempt_suspend();
    struct hf_guard_memory *memory = hf_guard_suspend();
    struct heap *heap = heap_use(NULL);
    int err = e->source.read(e->source.data, number, out);

    (void)heap_use(heap);
    hf_guard_resume(memory);
    preempt_resume(preemption);
    return err;
}

struct hf_engine *hf_engine_new(const struct hf_engine_config *config)
{
    struct hf_engine *e = hf_calloc(1, sizeof *e);

    e->config = *config;
    e->space.fs = config->fs;
    e->space.dir = config->fs != NULL ? hf_strdup(config->temp_dir) : NULL;
    e->overlay.space = &e->space;
    e->commands = commands_new(&e->caller);
    e->budget = (struct budget){.must_stop = on_memory_wait, .data = e, .node_bytes = config->node_bytes};
    heap_init(&e->heap);
    e->vfs = (struct vfs){.overlay = &e->overlay,
                          .vacuum = &e->vacuum,
                          .budget = &e->budget,
                          .config = &e->config,
                          .caller = &e->caller,
                          .poll = on_file_access,
                          .data = e};
    if (vfs_register(&e->vfs) != SQLITE_OK)
        hf_fatal("cannot initialize SQLite");
    e->library = hf_computed_library();
    return e;
}

void hf_engine_free(struct hf_engine *e)
{
    if (e == NULL)
        return;
    hf_engine_reset(e);
    hf_engine_end_vacuum(e);
    hf_engine_forget_indexes(e);
    vfs_unregister(&e->vfs);
    commands_free(e->commands);
    hf_buf_free(&e->reads.list);
    hf_free(e->space.dir);
    hf_free(e);
}

static int read_snapshot(void *data, uint32_t number, uint8_t *out)
{
    return hf_pages_read(data, number, out);
}

struct hf_engine_source hf_engine_source(struct hf_pages_snapshot *snapshot)
{
    return (struct hf_engine_source){read_snapshot, snapshot, snapshot->state, snapshot->epoch};
}

void hf_engine_use(struct hf_engine *e, const struct hf_engine_source *source, uint64_t applied)
{
    struct hf_pages_sum before = overlay_taken_state(&e->overlay).sum;
    bool has_own_state = e->overlay.layers != NULL || hf_engine_in_transaction(e);

    if (source->epoch != e->source.epoch) {
        hf_engine_reset(e);
        hf_engine_end_vacuum(e);
        hf_engine_forget_indexes(e);
    }
    if (applied >= e->vacuum_change)
        e->vacuum_change = 0;
    e->source = *source;
    overlay_use(&e->overlay, &(struct hf_engine_source){read_source, e, source->state, source->epoch}, applied);
    if (hf_pages_sum_eq(before, overlay_taken_state(&e->overlay).sum))
        return;
    code_forget(&e->code);
    if (!has_own_state)
        return;
    /* Another writer has changed the database. Nothing that was built on the former state may continue. */
    if (e->config.is_writer)
        hf_engine_reset(e);
    else
        hf_engine_rollback(e);
}

/* The cache and the schema of a connection are valid while the file's counters are unchanged. A transaction that takes
 * the place of a dropped one has the same counters, so the connection must not outlive the overlay. */
void hf_engine_reset(struct hf_engine *e)
{
    connection_end(e);
    commands_drop(e->commands);
    overlay_rewind(&e->overlay, 0);
    hf_buf_free(&e->patch.schema_pages);
    patch_tables_free(&e->patch.tables);
    e->patch = (struct patch){0};
    if (e->vacuum_change != 0)
        hf_engine_end_vacuum(e);
    if (e->indexes.is_spoiled)
        hf_engine_forget_indexes(e);
    hf_buf_free(&e->diffs);
    hf_buf_free(&e->taken_commands);
    hf_buf_free(&e->taken_schemas);
    hf_summary_free(&e->open_summary);
    hf_summary_free(&e->committed_summary);
    hf_summary_free(&e->taken_summary);
    hf_buf_free(&e->call_summary);
    code_forget(&e->code);
}

bool hf_engine_in_transaction(const struct hf_engine *e)
{
    return (e->db != NULL && !sqlite3_get_autocommit(e->db)) || e->patch.n_parts != 0;
}

void hf_engine_rollback(struct hf_engine *e)
{
    if (!hf_engine_in_transaction(e))
        return;
    e->work_began_ms = 0;
    if (e->patch.n_parts != 0)
        overlay_rollback(&e->overlay);
    else if (sqlite3_exec(e->db, "ROLLBACK", NULL, NULL, NULL) != SQLITE_OK && hf_engine_in_transaction(e))
        connection_end(e);
    e->patch.n_parts = 0;
    e->is_read_transaction = false;
}

static void empty(struct hf_buf *b)
{
    if (b->cap > KEPT_BUFFER_BYTES_MAX)
        hf_buf_free(b);
    b->len = 0;
}

static int append_schema(struct hf_engine *e)
{
    struct heap *former = heap_use(&e->heap);
    int rc = e->db == NULL ? connection_enter(e) : SQLITE_OK;

    e->work_began_ms = 0;
    if (rc == SQLITE_OK)
        rc = hf_schema_append(e->db, hf_buf_slice(&e->committed_summary.bytes), &e->taken_schemas);
    (void)heap_use(former);
    return rc;
}

/* Reports whether apply can decline the change. For apply-memory, each byte of the differences counts as a page. */
static bool can_fail(const struct hf_engine *e, const struct hf_engine_change *change)
{
    uint64_t budget = e->caller.limits.apply_bytes;

    return e->patch.is_untaken || e->caller.is_nested || change->commands.len != 0 ||
           (budget != 0 && change->pages.diffs.len > budget / HF_PAGE_SIZE);
}

int hf_engine_take(struct hf_engine *e, struct hf_engine_change *out)
{
    int err;

    empty(&e->diffs);
    empty(&e->taken_commands);
    e->overlay.is_readable = true;
    err = e->indexes.is_spoiled ? HF_E_IO : overlay_take(&e->overlay, !e->caller.is_nested, &e->diffs, out);
    if (err == 0 && out->changes_schema && !e->patch.is_partly_loaded && append_schema(e) != SQLITE_OK)
        err = e->overlay.source_err != 0 ? e->overlay.source_err : HF_E_IO;
    e->overlay.is_readable = false;
    e->overlay.source_err = 0;
    if (err != 0)
        return err;
    commands_take(e->commands, &e->taken_commands);
    out->commands = hf_buf_slice(&e->taken_commands);
    hf_summary_clear(&e->taken_summary);
    hf_summary_move(&e->taken_summary, &e->committed_summary);
    out->summary = hf_buf_slice(&e->taken_summary.bytes);
    if (can_fail(e, out))
        overlay_note_conditional(&e->overlay, out);
    if (e->patch.is_untaken)
        patch_take(e, out);
    if (out->changes_schema)
        e->last_schema_change = out->number;
    return 0;
}

int hf_engine_take_observed(struct hf_engine *e, const struct hf_engine_observer *observer,
                            struct hf_engine_change *out)
{
    int err;

    e->overlay.observer = observer;
    err = hf_engine_take(e, out);
    e->overlay.observer = NULL;
    return err;
}

void hf_engine_take_schemas(struct hf_engine *e, struct hf_buf *out)
{
    hf_buf_move(out, &e->taken_schemas);
}

bool hf_engine_is_unreadable(const struct hf_engine *e)
{
    return e->is_unreadable;
}

const char *hf_engine_storage_error(const struct hf_engine *e, bool *lacks_space)
{
    *lacks_space = e->vfs.lacks_space;
    return *lacks_space || e->vfs.error == SQLITE_IOERR ? e->vfs.message : NULL;
}

uint64_t hf_engine_mark(struct hf_engine *e)
{
    overlay_seal(&e->overlay);
    return e->overlay.number;
}

void hf_engine_rewind(struct hf_engine *e, uint64_t mark)
{
    hf_engine_rollback(e);
    if (e->last_schema_change > mark || overlay_has_untaken(&e->overlay) || commands_pending(e->commands))
        connection_end(e);
    commands_drop(e->commands);
    hf_summary_clear(&e->committed_summary);
    if (e->patch.is_untaken)
        e->patch.schema_pages.len = 0;
    e->patch.is_untaken = e->patch.is_partly_loaded = false;
    e->vfs.is_cache_stale = true;
    code_forget(&e->code);
    overlay_rewind(&e->overlay, mark);
}

void hf_engine_discard(struct hf_engine *e)
{
    struct hf_summary calls = {0};

    hf_summary_move_undone_calls(&calls, &e->committed_summary);
    hf_engine_rewind(e, e->overlay.number);
    hf_summary_move(&e->committed_summary, &calls);
    hf_summary_free(&calls);
}

int hf_engine_read_ahead(struct hf_engine *e, uint64_t number, uint32_t first, uint32_t n, struct hf_buf *out)
{
    return overlay_read_ahead(&e->overlay, number, first, n, out);
}

int hf_engine_read_reused(struct hf_engine *e, uint64_t number, uint32_t position, struct hf_buf *diffs,
                          struct hf_pages_change *part)
{
    return overlay_read_reused(&e->overlay, number, position, diffs, part);
}

void hf_engine_shrink(struct hf_engine *e)
{
    statement_clear(&e->cache);
    code_forget(&e->code);
    if (e->db != NULL)
        sqlite3_db_release_memory(e->db);
}

uint64_t hf_engine_overlay_bytes(const struct hf_engine *e)
{
    return e->overlay.pages * HF_PAGE_SIZE;
}

bool hf_engine_has_conflict(const struct hf_engine *e)
{
    return e->has_conflict;
}

void hf_engine_trim(struct hf_engine *e)
{
    empty(&e->diffs);
    empty(&e->taken_commands);
    (void)budget_reserve(&e->budget, 0);
}

bool hf_engine_wants_vacuum(const struct hf_engine *e)
{
    return e->wants_vacuum;
}

int hf_engine_vacuum(struct hf_engine *e, struct hf_engine_change *out, enum hf_engine_progress *progress)
{
    int err;

    HF_ASSERT(e->overlay.layers == NULL && !hf_engine_in_transaction(e));
    *out = (struct hf_engine_change){0};
    empty(&e->diffs);
    e->vacuum_change = e->overlay.number + 1;
    e->overlay.is_readable = true;
    err = vacuum_step(&e->vacuum, &e->overlay, progress);
    if (err == 0)
        err = overlay_take(&e->overlay, false, &e->diffs, out);
    e->overlay.is_readable = false;
    e->overlay.source_err = 0;
    return err;
}

void hf_engine_end_vacuum(struct hf_engine *e)
{
    vacuum_clear(&e->vacuum);
    e->vacuum_change = 0;
}
