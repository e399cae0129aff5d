/* engine.h: runs users' SQL. An engine is one SQLite connection on a source of pages. It never changes the source:
 * what its statements write stays in the engine, and is returned as differences.
 *
 * An engine knows no threads and no log. One thread at a time may use it; only hf_engine_interrupt is thread-safe.
 *
 * A reader:                                  The writer:
 *     hf_engine_use(e, &snapshot);               run = hf_run_new(request, &caller);
 *     run = hf_run_new(request, &caller);        do {
 *     if (hf_engine_run(e, run) == DONE)             mark = hf_run_mark(run);
 *         hf_run_finish(run, &reply);                status = hf_engine_run(e, run);
 *     hf_run_free(run);                              if (hf_engine_take(e, &change))
 *                                                        propose(&change);
 *                                                } while (status == HF_ENGINE_COMMITTED);
 */
#ifndef HF_ENGINE_ENGINE_H
#define HF_ENGINE_ENGINE_H

#include "base/buf.h"
#include "base/fs.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_engine;
struct hf_run;

/* One state of the database. It must not change while an engine uses it. */
struct hf_engine_source {
    /* Copies the stored bytes of a page, 1 <= page <= n_pages. HF_E_LIMIT means that the snapshot was given up. */
    int (*read)(void *data, uint32_t page, uint8_t *out);
    void *data;
    uint32_t n_pages;
    uint8_t sum[16];
    /* Must differ between two sources unless one state follows from the other by SQL transactions alone, as after an
     * import or an installed copy. The engine then opens a new connection. */
    uint64_t epoch;
};

struct hf_engine_config {
    bool is_writer;
    struct hf_fs *fs;     /* for temporary files; NULL keeps them in memory */
    const char *temp_dir; /* copied. A file is unlinked as soon as it is created */
    /* Both are called on the engine's thread. */
    uint64_t (*monotonic_ms)(void *data);
    uint64_t (*wall_ms)(void *data); /* for `now`, unless the caller has a time */
    void *data;
};

/* 0 means no limit. */
struct hf_engine_limits {
    uint64_t time_ms;           /* of a statement */
    uint64_t memory_bytes;      /* that SQLite allocates for the engine */
    uint64_t result_bytes;      /* of all results of a run */
    uint64_t transaction_bytes; /* of the differences of pages that existed before */
    uint64_t temp_bytes;        /* of all temporary files of the engine, including a large transaction */
};

enum hf_engine_right { HF_ENGINE_READ, HF_ENGINE_WRITE, HF_ENGINE_SCHEMA };

/* Who runs a pipeline, and under which conditions. The callbacks are called on the engine's thread and may be NULL. */
struct hf_engine_caller {
    struct hf_engine_limits limits;
    uint64_t wall_ms;  /* `now`; 0 asks the engine's clock */
    bool is_read_only; /* a statement that writes fails with SQLITE_READONLY, instead of HF_ENGINE_NEEDS_WRITER */
    bool is_nested;    /* part of MULTI or the like: BEGIN, COMMIT, ROLLBACK, SAVEPOINT and RELEASE fail */
    bool is_disk_full; /* a transaction that makes the database larger fails with SQLITE_FULL */
    bool (*may)(void *data, enum hf_engine_right right, const char *table);
    bool (*is_canceled)(void *data); /* polled while a statement runs */
    /* Checks one row of hf_commands and appends its encoding to `out`, or returns false and a message in `error`. */
    bool (*command)(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error);
    void *data;
};

/* The connection is opened at the first run. */
struct hf_engine *hf_engine_new(const struct hf_engine_config *config);
void hf_engine_free(struct hf_engine *e);

/* Sets the source, which is copied. A reader must not have an open transaction. The writer may call it at any time
 * between runs to follow apply: `source` then contains all changes up to the number `applied`, which leave the overlay,
 * and no other SQL transaction. Readers pass 0. */
void hf_engine_use(struct hf_engine *e, const struct hf_engine_source *source, uint64_t applied);
/* Drops the overlay, an open transaction and the connection, after a change did not happen or may not have happened.
 * hf_engine_use must follow. */
void hf_engine_reset(struct hf_engine *e);
/* Makes the running statement, or else the next run, fail with SQLITE_INTERRUPT, and all later ones too. For shutdown;
 * see is_canceled for a single run. */
void hf_engine_interrupt(struct hf_engine *e);

/* ---- Runs ---- */

/* The progress and results of one pipeline. `request` and caller->data must remain valid; `caller` is copied. Returns
 * NULL if the request is malformed. */
struct hf_run *hf_run_new(struct hf_slice request, const struct hf_engine_caller *caller);
void hf_run_free(struct hf_run *run);

enum hf_engine_status {
    HF_ENGINE_DONE,         /* all steps have results. The last may have committed; a transaction may be open */
    HF_ENGINE_COMMITTED,    /* a transaction has committed and steps remain: take it, and call again */
    HF_ENGINE_NEEDS_WRITER, /* only on a reader. Nothing has happened; run the whole request on the writer */
};

/* Runs steps. If the request continues a transaction that the engine does not have, the stream counts as rolled back by
 * the server. If it continues none, the engine must have none. */
enum hf_engine_status hf_engine_run(struct hf_engine *e, struct hf_run *run);
bool hf_engine_in_transaction(const struct hf_engine *e);
/* Rolls back the open transaction, if any. */
void hf_engine_rollback(struct hf_engine *e);

/* A position between two transactions of a run. */
struct hf_run_mark {
    uint32_t step;      /* the next one */
    uint32_t offset;    /* of the next statement in that step's text, if it is a sequence */
    size_t results_len; /* the remaining members are private */
    int64_t last_rowid, changes, total_changes;
    uint8_t flags;
};

struct hf_run_mark hf_run_mark(const struct hf_run *run);
/* Forgets all results after the mark, so that hf_engine_run repeats these steps or hf_run_fail replaces them. */
void hf_run_rewind(struct hf_run *run, const struct hf_run_mark *mark);
/* Gives an error to every step before `end` (UINT32_MAX: all) that has no result yet. */
void hf_run_fail(struct hf_run *run, uint32_t end, const char *code, const char *message);
/* Whether any step has failed so far. */
bool hf_run_has_failed(const struct hf_run *run);
/* Appends the response, with the stream's new state, to `out`. All steps must have results. */
void hf_run_finish(struct hf_run *run, struct hf_buf *out);

/* ---- Changes: only the writer ---- */

struct hf_engine_change {
    uint64_t number; /* increases by one with each change of this engine */
    uint8_t sum_before[16], sum_after[16];
    uint32_t n_pages_before, n_pages;
    /* The last n_ahead pages are not in the differences, and must be sent ahead: see hf_engine_read_ahead. */
    uint32_t n_ahead;
    bool changes_schema;
    struct hf_slice differences; /* as store/pages.h applies them. Valid until the next call of the engine */
    struct hf_slice commands;    /* what caller->command appended, in order. Likewise */
};

/* Returns everything committed since the last call as one change, and adds it to the overlay. Returns false if there
 * is nothing; `out` then describes an empty change with the current sum and the number of the last change. Several
 * runs before one call make one change, as MULTI needs. While a transaction is open there is nothing to take. */
bool hf_engine_take(struct hf_engine *e, struct hf_engine_change *out);
/* Like hf_engine_take, but the engine returns to the state before the change, as for a branch of HF.TXN. The pages of
 * n_ahead cannot be read afterwards. */
bool hf_engine_take_back(struct hf_engine *e, struct hf_engine_change *out);
/* Appends the stored bytes of `n` pages from `first`, for a change that is in the overlay. */
HF_MUST_CHECK int hf_engine_read_ahead(struct hf_engine *e, uint64_t number, uint32_t first, uint32_t n,
                                       struct hf_buf *out);
/* The memory of the overlay. */
uint64_t hf_engine_overlay_bytes(const struct hf_engine *e);

#endif
