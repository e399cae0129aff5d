/* connection.h: the internal state of an engine, which engine.c maintains and run.c uses. */
#ifndef HF_ENGINE_CONNECTION_H
#define HF_ENGINE_CONNECTION_H

#include "base/hash.h"
#include "engine/indexes.h"
#include "engine/memory.h"
#include "engine/patch_internal.h"
#include "engine/reads.h"
#include "engine/shape.h"
#include "engine/statement.h"
#include "engine/vfs.h"
#include "pipeline/summary.h"

/* Why the engine has interrupted the current statement. */
enum interruption { NOT_INTERRUPTED, INTERRUPTED_BY_CALLER, INTERRUPTED_BY_TIME, INTERRUPTED_BY_SPACE };

/* The current program of the database (code.c). */
struct code {
    int64_t version; /* 0: it is unknown, or there is none */
    struct hf_buf label, source;
    struct hf_hash128 hash;
    bool may_roll_back; /* the open transaction may have deployed it, so each statement drops it */
};
void code_forget(struct code *code);

struct hf_engine {
    struct hf_engine_config config;
    struct hf_engine_source source; /* the overlay reads it through the engine */
    struct hf_engine_caller caller; /* of the current or last run */
    struct temp_space space;
    struct overlay overlay;
    struct vfs vfs;
    struct vacuum vacuum;
    uint64_t vacuum_change; /* the number of its last step, until that is applied; otherwise 0 */
    struct hf_buf diffs, taken_commands, taken_schemas;
    struct commands *commands;
    struct hf_summary open_summary, committed_summary, taken_summary;
    struct hf_buf call_summary; /* of the last CALL */
    struct code code;
    bool is_unreadable;
    uint64_t last_schema_change;
    enum hf_engine_pragma pragma;
    struct reads reads;
    uint64_t library; /* hf_computed_library */
    struct indexes indexes;
    struct patch patch;
    struct shown_statement shown;

    /* The connection; db is NULL while there is none. */
    sqlite3 *db;
    struct hf_guard *guard;
    struct heap heap;
    struct statement_cache cache;
    bool has_schema;
    uint32_t schema_cookie;
    bool has_foreign_keys;
    enum hf_sql_recursion recursion; /* the default means that it is unknown */
    bool is_read_transaction;        /* the open transaction began with BEGIN TRANSACTION READONLY */
    bool has_run_pragma;             /* whose effect the next stream must not inherit */

    /* The current run. */
    struct hf_sql_stream stream;
    bool is_timed;      /* a user's statement is being compiled or run */
    sqlite3_stmt *stmt; /* if it is being run */
    uint64_t deadline_ms;
    uint64_t work_began_ms;       /* the first poll of the engine's own work outside a statement; 0 = none yet */
    uint64_t polled_ms;           /* during a wait for memory */
    uint64_t excused_ms;          /* of the run's waits for memory, which have extended its deadlines */
    int64_t total_changes_before; /* of the connection, at the start of the statement */
    enum interruption interruption;
    bool has_called_interrupt; /* sqlite3_interrupt, during the statement */
    bool has_begun_commit;     /* likewise. An interruption could now report a committed statement as failed */
    bool wants_vacuum, has_conflict;
    struct budget budget;
};

/* Prepares the connection for e->stream and e->caller: opens it if necessary, and loads a changed schema. Returns
 * SQLite's result code. */
int connection_enter(struct hf_engine *e);
/* Closes the connection, which rolls back its transaction. Transactions that it has committed remain. */
void connection_end(struct hf_engine *e);
/* Likewise, without calling SQLite, for a connection in an unknown state. */
void connection_abandon(struct hf_engine *e);
/* Interrupts the current statement, also within an instruction that reads many pages. */
void connection_interrupt(struct hf_engine *e);
/* Reports whether that interruption has outlasted the statement, so that every further one would fail. */
bool connection_is_stuck(const struct hf_engine *e);
/* Increments the schema cookie, so that every connection loads the schema again. Returns SQLite's result code. */
int connection_touch_schema(struct hf_engine *e);
/* Whether the current statement must end; sets e->interruption. */
bool connection_must_stop(struct hf_engine *e);
/* Likewise for the engine's own work, such as loading the schema, which malformed pages can make endless. */
bool connection_must_end_work(struct hf_engine *e);
/* Either of these, as the callback of preempt_run. */
bool connection_is_overdue(void *engine);
/* For work that reads the whole database: far more than a well-formed one needs. */
uint64_t connection_scan_deadline(const struct hf_engine *e);
/* The name of a primary result code, such as "SQLITE_FULL". */
const char *connection_code_name(int rc);

/* foreign_keys.c. If the statement drops a table during a migration, turns foreign keys off until foreign_keys_resume,
 * and returns true. */
bool foreign_keys_suspend(struct hf_engine *e, struct hf_slice sql);
void foreign_keys_resume(struct hf_engine *e);
/* Reports whether the statement drops a table, and would thereby delete or change rows of another one although the
 * request has not asked for foreign keys. */
bool foreign_keys_would_cascade(struct hf_engine *e, struct hf_slice sql);
/* Updates e->pragma after a statement has succeeded. */
void foreign_keys_note(struct hf_engine *e, bool has_written);

/* optimize.c. Both return SQLite's result code. The plan is for sqlite3_free, and NULL if the tables that the user may
 * change have current statistics. After it has failed to run, the caller must close the connection. */
int optimize_plan(struct hf_engine *e, char **out);
int optimize_run(struct hf_engine *e, const char *plan);

#endif
