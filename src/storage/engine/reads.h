/* reads.h: the statements of a transaction that has only read, with a digest of each result. With this list, another
 * engine can continue the transaction: it repeats the statements on its own pages, and compares the digests. */
#ifndef HF_ENGINE_READS_H
#define HF_ENGINE_READS_H

#include "engine/engine.h"
#include "engine/statement.h"

#define READS_KEY_BYTES    32u
#define READS_DIGEST_BYTES 16u

struct reads_state {
    size_t start, end; /* of the transaction's entries in the list */
    bool is_recording;
    bool has_read, has_gap, defers_foreign_keys;
};

/* A zeroed one is empty. */
struct reads {
    struct hf_buf list;
    struct reads_state now, before; /* `before` is from the start of the run */
    /* While an entry is repeated; a digest is empty if the statement only has to succeed. */
    bool is_repeating, differs;
    struct hf_slice digest;
    /* The source of the current statement's random numbers. */
    bool has_key;
    uint8_t key[READS_KEY_BYTES], block[64];
    uint64_t n_drawn;
};

/* Replaces random() and randomblob() with functions whose values can be repeated. Returns SQLite's result code. */
int reads_add_functions(struct reads *reads, sqlite3 *db);

void reads_begin_run(struct hf_engine *e);
/* If the run is void, the list is again as at its start. */
void reads_end_run(struct reads *reads, bool is_void);

struct reads_statement {
    const struct hf_step *step;
    struct hf_slice sql; /* in a sequence: only its own part */
    enum statement_kind kind;
    bool was_open, has_written;
    const char *code;       /* of its error, or NULL */
    struct hf_slice result; /* or the message of that error */
};
/* Call it after each statement. */
void reads_note(struct hf_engine *e, const struct reads_statement *s);

/* Opens the transaction that hf_engine_save_reads has described. `run` must run one step, refuse writes and discard the
 * result. Returns NULL, or the message for a conflict; the engine then has no transaction. */
const char *reads_resume(struct hf_engine *e, struct hf_slice saved,
                         void (*run)(void *data, const struct hf_step *step), void *data);

#define READS_CONFLICT(cause)                                                                                          \
    "database is locked: the transaction was rolled back because " cause "; send ROLLBACK and repeat it"

#endif
