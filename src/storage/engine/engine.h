/* engine.h: runs users' SQL. An engine is one SQLite connection on a source of pages. It never changes the source:
 * what its statements write stays in the engine's overlay, and is returned as differences.
 *
 * An engine knows no threads and no log. It may move between threads, but only one at a time may use it.
 *
 *     hf_engine_use(e, &source, applied);
 *     status = hf_engine_run(e, &pipeline, &caller, &results);
 *     err = hf_engine_take(e, &change);                             only the writer
 */
#ifndef HF_ENGINE_ENGINE_H
#define HF_ENGINE_ENGINE_H

#include "base/fs.h"
#include "base/sql_limits.h"
#include "base/sql_rights.h"
#include "dialect/dialect.h"
#include "pipeline/call.h"
#include "pipeline/pipeline.h"
#include "store/pages.h"

struct hf_engine;

struct hf_engine_config {
    bool is_writer;
    struct hf_fs *fs;     /* for temporary files; NULL keeps them in memory */
    const char *temp_dir; /* an existing directory; copied. A file is unlinked as soon as it is created */
    uint64_t node_bytes;  /* large requests fail before the process's heap reaches this size; 0 = no limit */
    /* These are called on the engine's thread. */
    uint64_t (*monotonic_ns)(void *data); /* NULL: calls and statements take no time */
    uint64_t (*monotonic_ms)(void *data); /* NULL: statements have no time limit */
    uint64_t (*wall_ms)(void *data);      /* for `now`, unless the caller has a time */
    void *data;
};

/* From now on, statements also end in time if they are within one long instruction of SQLite. This uses the signal
 * SIGVTALRM, and calls should_stop and the clock at irreproducible moments. Call it before other threads use engines.
 * Returns false if this build of SQLite does not allow it. */
bool hf_engine_enable_preemption(void);

/* The connection is opened at the first run. */
struct hf_engine *hf_engine_new(const struct hf_engine_config *config);
void hf_engine_free(struct hf_engine *e);

/* One state of the database, which must not change. */
struct hf_engine_source {
    int (*read)(void *data, uint32_t number, uint8_t *out); /* like hf_pages_read */
    void *data;
    struct hf_pages_state state;
    uint64_t epoch; /* as in a snapshot; the engine opens a new connection when it changes */
};
/* Borrows the snapshot. */
struct hf_engine_source hf_engine_source(struct hf_pages_snapshot *snapshot);

/* Sets the source. The engine reads it only in hf_engine_run and hf_engine_take, so the former one may
 * already have been released.
 *
 * A reader passes 0, and must keep its source while it has a transaction. For the writer, the changes up to the number
 * `applied` leave the overlay. The source must contain these, and may contain later changes of this engine, since the
 * overlay hides their pages. It may contain other changes only if the overlay becomes empty and no transaction is open.
 */
void hf_engine_use(struct hf_engine *e, const struct hf_engine_source *source, uint64_t applied);
/* Drops the overlay, an open transaction and the connection, after a change did not happen or may not have happened.
 * hf_engine_use must follow. The numbers of changes continue. */
void hf_engine_reset(struct hf_engine *e);

/* ---- runs -------------------------------------------------------------------------------------------- */

/* The state of PRAGMA foreign_keys = OFF in the user's other streams; see foreign_keys.c. */
enum hf_engine_migration {
    HF_ENGINE_NO_MIGRATION,
    HF_ENGINE_MAY_MIGRATE, /* DROP TABLE keeps the referring rows if the table has just been copied */
    HF_ENGINE_MIGRATES,    /* it always keeps them */
};

#define HF_ENGINE_SHAPE_BYTES 1024u

/* A statement of a request. Those that a function runs are parts of its CALL. */
struct hf_engine_statement {
    const void *request; /* of the caller */
    uint64_t start_ns;
    uint64_t hash; /* of the text */
    size_t len;
    uint8_t text[HF_ENGINE_SHAPE_BYTES]; /* without literals */
};

/* The user and the conditions of a pipeline. The callbacks are called on the engine's thread and may be NULL. */
struct hf_engine_caller {
    struct hf_sql_limits limits;
    struct hf_sql_rights rights; /* zeroed: all */
    uint64_t user;               /* requests with the same number have one share of memory and of temporary files */
    enum hf_engine_migration migration;
    struct hf_dialect_members voters; /* a statement fails if one of them could not write its table */
    uint64_t wall_ms;                 /* `now`; 0 asks the engine's clock */
    uint64_t start_ns;                /* for on_statement: when the first statement starts; 0 asks monotonic_ns */
    bool is_nested;              /* part of MULTI or the like: BEGIN, COMMIT, ROLLBACK, SAVEPOINT and RELEASE fail */
    bool is_disk_full;           /* a transaction that makes the database larger fails with SQLITE_FULL */
    bool may_check;              /* PRAGMA integrity_check with an argument gets time for the whole database */
    bool checks_indexes;         /* see hf_engine_verify_indexes */
    bool records_indexes;        /* the database records what computed its indexes */
    uint32_t pages_max;          /* as is_disk_full beyond this size, unless it only deletes or drops; 0 = no limit */
    uint32_t pages_cap;          /* likewise beyond this size, whatever it does; 0 = no limit */
    const char *no_space;        /* the message for these; NULL = a general one */
    const char *no_space_code;   /* the code of that message; NULL = SQLITE_FULL */
    const char *timeout;         /* the message if a time limit has ended the stream's transaction; otherwise NULL */
    bool has_rebuild_level;      /* the cluster has HF_LEVEL_REBUILDS */
    bool notes_schema;           /* changes of the schema yield events (pipeline/schema_events.h) */
    bool has_recursive_triggers; /* the default of the database for PRAGMA recursive_triggers */
    bool has_number_level;       /* the cluster has HF_LEVEL_NUMBERS */
    /* On a reader, if not NULL: replaces the source when the transaction that the request continues has ended. */
    const struct hf_engine_source *after_transaction;
    bool (*should_stop)(void *data); /* polled between statements, and about every 20 microseconds within one */
    /* Checks one row of hf_commands and appends its encoding to `out`, or returns false and a message in `error`. */
    bool (*command)(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error);
    /* Runs a function for CALL. It is NULL below HF_LEVEL_FUNCTIONS. */
    enum hf_call_outcome (*interpret)(struct hf_call *call);
    struct hf_slice user_name, database; /* as in struct hf_call */
    /* Follows each call of a function that exists, unless its run was stopped or needs the writer. The name is folded.
     */
    void (*on_call)(void *data, struct hf_slice function, enum hf_call_outcome outcome, uint64_t elapsed_us);
    /* Follows each statement. `rows` were returned or changed. */
    void (*on_statement)(void *data, const struct hf_engine_statement *statement, uint64_t elapsed_ns, uint64_t rows,
                         bool has_failed);
    const void *request;
    void *data;
};

enum hf_engine_status {
    HF_ENGINE_DONE,
    /* should_stop returned true. The results are complete: the remaining steps have failed with SQLITE_INTERRUPT. */
    HF_ENGINE_STOPPED,
    /* Only on a reader, which then appends no results and has no transaction: */
    HF_ENGINE_NEEDS_WRITER, /* a step writes, or a transaction stays open that may write and is not deferred */
    HF_ENGINE_UNREADABLE,   /* this SQLite cannot parse the schema */
};

/* Runs all steps and appends the results. The stream in them has the node, id and turn of the request.
 *
 * If the request continues a transaction and the engine has none, the stream counts as HF_SQL_ABORTED. If it continues
 * none, one that the engine has is rolled back first. The caller must check that an open transaction is the stream's.
 * A transaction that stays open is HF_SQL_OPEN_READ on a reader, and HF_SQL_OPEN_WRITE on the writer. */
enum hf_engine_status hf_engine_run(struct hf_engine *e, const struct hf_pipeline *pipeline,
                                    const struct hf_engine_caller *caller, struct hf_buf *results);

/* Copies the last statement of a caller with on_statement, and reports whether it is still running. Any thread, even
 * during a run. It does not wait, so the text is empty while a statement is just beginning. */
bool hf_engine_look(struct hf_engine *e, struct hf_engine_statement *out);

enum hf_engine_pragma {
    HF_ENGINE_NO_PRAGMA,
    HF_ENGINE_PRAGMA_OFF,  /* no write or transaction has followed it, so it may be meant for another stream */
    HF_ENGINE_PRAGMA_USED, /* one has followed it */
    HF_ENGINE_PRAGMA_ON,   /* or a write has followed the OFF of an earlier request */
};
/* Returns the last PRAGMA foreign_keys since the previous call. Call it after the runs of each request. */
enum hf_engine_pragma hf_engine_take_pragma(struct hf_engine *e);

bool hf_engine_in_transaction(const struct hf_engine *e);
/* Rolls back the open transaction, if any. Does not read the source. */
void hf_engine_rollback(struct hf_engine *e);
/* Frees the cached pages and statements. An open transaction continues. */
void hf_engine_shrink(struct hf_engine *e);

/* ---- deferred transactions --------------------------------------------------------------------------- */

/* A transaction that has only read, and did not begin with IMMEDIATE, EXCLUSIVE or READONLY, can move to another engine
 * as the `reads` of its next request. That engine continues it if these statements return the same results there.
 * Otherwise they fail with SQLITE_BUSY_SNAPSHOT. A reader begins such a transaction only with limits.defers.
 *
 * Beyond this size of its statements and their arguments, the transaction continues only on identical pages. With twice
 * as much in savepoints, it needs the writer. */
#define HF_ENGINE_READS_BYTES_MAX (1u << 20)

enum hf_engine_deferral { HF_ENGINE_NOT_DEFERRABLE, HF_ENGINE_HAS_NOT_READ, HF_ENGINE_HAS_READ };
/* Of the open transaction. */
enum hf_engine_deferral hf_engine_deferral(const struct hf_engine *e);
/* Appends the reads of the transaction that was open after the last run, or before it if a reader has not
 * returned HF_ENGINE_DONE. `sum` is that of the pages that it has read. Returns false if it cannot move. The
 * reads of a reader's READONLY transaction are not checked, so they must be used only on the same source. */
bool hf_engine_save_reads(const struct hf_engine *e, struct hf_pages_sum sum, struct hf_buf *out);
/* Reports whether the writer has a READONLY transaction that the readers of this node can continue. */
bool hf_engine_has_movable_snapshot(const struct hf_engine *e);
/* Reports whether the last run has failed a transaction because of its reads. */
bool hf_engine_has_conflict(const struct hf_engine *e);

/* ---- changes: only the writer ------------------------------------------------------------------------ */

/* A change with more new pages than this sends them ahead, in parts of this size, unless its last caller was nested. A
 * change of several megabytes also sends ahead the free pages that it has reused. */
#define HF_ENGINE_AHEAD_PAGES 256u

struct hf_engine_change {
    uint64_t number; /* increases by one with each call of hf_engine_take, from 1 */
    /* ahead_id is 0. The differences are valid until the next call of the engine. */
    struct hf_pages_change pages;
    uint32_t n_pages_before;
    /* 0, or the number of new pages, which are then not in the differences: see hf_engine_read_ahead. */
    uint32_t n_ahead;
    /* The free pages that must be written before those: see hf_engine_read_reused. `pages` is built on the result. */
    uint32_t n_reused;
    bool changes_schema;
    struct hf_slice commands; /* the rows of hf_commands, after any schema events; valid like the differences */
    struct hf_slice summary;  /* the statements that wrote (pipeline/summary.h); likewise */
};

/* Returns all transactions that have committed since the last call as one change, which may be empty. A later
 * transaction may be open. After an error, which concerns the source or a temporary file, the engine must be reset. */
HF_MUST_CHECK int hf_engine_take(struct hf_engine *e, struct hf_engine_change *out);
struct hf_engine_observer {
    void (*on_page)(void *data, uint32_t number, const uint8_t *page);
    void *data;
};
/* The same after a nested statement. The observer receives each written page twice: with its former content, which is
 * zeros for a new page, and with its new content. */
HF_MUST_CHECK int hf_engine_take_observed(struct hf_engine *e, const struct hf_engine_observer *observer,
                                          struct hf_engine_change *out);
/* Returns the number of the last change, and makes the state after it available to hf_engine_rewind. */
uint64_t hf_engine_mark(struct hf_engine *e);
/* Forgets everything after a mark, as after one branch of HF.TXN. hf_engine_use must not have been called since. */
void hf_engine_rewind(struct hf_engine *e, uint64_t mark);
/* Forgets what has committed since the last call of hf_engine_take. Its calls stay in the summary, as undone. */
void hf_engine_discard(struct hf_engine *e);
/* Appends the stored bytes of `n` new pages from `first`, for a change with n_ahead that is still in the overlay. */
HF_MUST_CHECK int hf_engine_read_ahead(struct hf_engine *e, uint64_t number, uint32_t first, uint32_t n,
                                       struct hf_buf *out);
/* Likewise returns a part of the reused pages, as a change that leaves the content of the database as it is. `position`
 * counts these pages, and is a multiple of HF_ENGINE_AHEAD_PAGES. The differences replace the content of `diffs`. */
HF_MUST_CHECK int hf_engine_read_reused(struct hf_engine *e, uint64_t number, uint32_t position, struct hf_buf *diffs,
                                        struct hf_pages_change *part);
/* Appends the new schemas of the changes that were taken since the last call, as a list of engine/schema.h. */
void hf_engine_take_schemas(struct hf_engine *e, struct hf_buf *out);
/* Reports whether the last run failed because this SQLite cannot parse the schema. */
bool hf_engine_is_unreadable(const struct hf_engine *e);
/* Returns the message if the last statement failed because a disk is full or returned an error; otherwise NULL. */
const char *hf_engine_storage_error(const struct hf_engine *e, bool *lacks_space);
/* The memory of the overlay. */
uint64_t hf_engine_overlay_bytes(const struct hf_engine *e);
/* Frees the large buffers of the last change, and the memory that the thread's payer has reserved for its copies. */
void hf_engine_trim(struct hf_engine *e);

/* ---- computed indexes (dialect/computed.h) ----------------------------------------------------------- */

enum hf_engine_verification {
    HF_ENGINE_NOTHING_DUE,
    HF_ENGINE_VERIFIED,
    HF_ENGINE_CHANGED, /* likewise, and there is a change to take */
};
/* Verifies the indexes if another library may have computed them, and rebuilds those that differ. Its time grows with
 * the database, whose size limit does not apply. With checks_indexes, the writer must call it before each run, and a
 * reader returns HF_ENGINE_NEEDS_WRITER instead of using such an index. */
enum hf_engine_verification hf_engine_verify_indexes(struct hf_engine *e, const struct hf_engine_caller *caller);
/* Call it if another writer may have changed the database, or if the state that was verified has been dropped. */
void hf_engine_forget_indexes(struct hf_engine *e);
/* Reports whether a run since the last call has returned the probes of another library than the requested one
 * (pipeline/probe_format.h). A follower should then let the leader answer. */
bool hf_engine_take_leader_preference(struct hf_engine *e);

struct hf_engine_indexes {
    uint32_t n_verified, n_rebuilt; /* tables, since the last report */
    char fault[440];                /* what a user has to repair; may be empty */
};
/* Returns false if the indexes have not been verified. */
bool hf_engine_report_indexes(struct hf_engine *e, struct hf_engine_indexes *out);

/* ---- VACUUM: only the writer ------------------------------------------------------------------------- */

/* Reports whether the last run contained VACUUM. The statement itself changes nothing. */
bool hf_engine_wants_vacuum(const struct hf_engine *e);

enum hf_engine_progress {
    HF_ENGINE_FINISHED,
    HF_ENGINE_ADVANCED,
    HF_ENGINE_LAGGING, /* other writes create work faster than the steps do it, so the next step should precede them */
};
/* Runs one bounded step of VACUUM and takes it as a change, which may shrink the database. All earlier changes must
 * have left the overlay, and nothing may run until this one has left it too. After an error the engine must be reset;
 * HF_E_INVALID means that the database is malformed. */
HF_MUST_CHECK int hf_engine_vacuum(struct hf_engine *e, struct hf_engine_change *out,
                                   enum hf_engine_progress *progress);
/* Frees what the steps remember. Call it at the latest when another writer may have changed the database. */
void hf_engine_end_vacuum(struct hf_engine *e);

#endif
