/* writer.h: the way of changes into the database: connections to SQLite, generations, the writer. Only
 * src/storage/store and its unit tests include it. */
#ifndef HF_DISK_WRITER_H
#define HF_DISK_WRITER_H

#include "base/buf.h"
#include "base/stats.h"
#include "store/cache.h"
#include "store/store.h"
#include "disk/vfs.h"

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

/* ---- the database -------------------------------------------------------------------------------- */

enum stmt {
    /* the state's connection */
    STMT_GET,        /* slot range, key -> slot, type, version, expires_at, value */
    STMT_PEEK,       /* the same without the value */
    STMT_AHEAD,      /* first slot -> whole rows from there on, ascending */
    STMT_SCAN,       /* slot range -> rows without values, ascending */
    STMT_FILTER,     /* slot -> the slots behind it, ascending */
    STMT_DUE,        /* time, place to go on from (expiry, key, slot) -> rows in this order */
    STMT_DUE_LEASE,  /* -(lease id), place to go on from (key, slot) -> its rows in this order */
    STMT_NEXT_DUE,   /* time -> earliest expiry after it */
    STMT_ITEMS_DUE,  /* time, place to go on from (time, key, database) -> collections in this order */
    STMT_ITEMS_NEXT, /* time -> the earliest time after it */
    STMT_NODE,       /* id -> bytes */
    STMT_READ,       /* begins a transaction */
    STMT_READ_END,
    STMT_ALL, /* every row, for the digest check */
    STMT_READ_N,
    /* the writer's */
    STMT_BEGIN = STMT_READ_N,
    STMT_COMMIT,
    STMT_FIND,      /* slot range, key -> slot */
    STMT_INSERT,    /* ignored when the slot is taken */
    STMT_UPDATE,    /* by slot */
    STMT_REPLACE,   /* by slot, type, version and value alone: no index has to be looked at */
    STMT_RUN,       /* as STMT_REPLACE, for all rows of the run */
    STMT_DELETE,    /* by slot */
    STMT_LAST_SLOT, /* slot range -> greatest slot in use */
    STMT_SLOTS,     /* slot range -> slots in use, ascending */
    STMT_CLEAR,
    STMT_META,
    STMT_TOUCH, /* writes a page and changes nothing */
    STMT_PAGES,
    STMT_SETTING_PUT,
    STMT_SETTINGS_CLEAR,
    STMT_SCRIPT_PUT,
    STMT_SCRIPT_DELETE,
    STMT_SUBSCRIBERS_PUT,    /* node, kind, name, count */
    STMT_SUBSCRIBERS_DELETE, /* node, kind, name */
    STMT_SUBSCRIBERS_DROP,   /* node */
    STMT_DATABASE_PUT,
    STMT_LEASE_PUT,
    STMT_LEASE_DELETE,
    STMT_SESSION_PUT,
    STMT_SESSION_DELETE,
    STMT_RESULT_PUT,
    STMT_RESULT_DELETE, /* session, first and last seq */
    STMT_NODE_GET,
    STMT_NODE_PUT,
    STMT_NODE_DELETE,
    STMT_NODES_BELOW, /* id, limit: deletes */
    STMT_DUE_PUT,     /* time, key, database */
    STMT_DUE_DELETE,
    STMT_DUE_CLEAR,
    STMT_DROPPED_GET, /* id -> the first one not after it */
    STMT_DROPPED_PUT,
    STMT_DROPPED_DELETE,
    STMT_DROPPED_CLEAR,
    STMT_N,
};

/* A connection, of one thread at a time. After an error nothing more is done on it. */
struct connection {
    sqlite3 *db;
    sqlite3_stmt *stmt[STMT_N];
    const char *path; /* borrowed */
    int err;
    char err_text[512];
};

/* Prepares the statements first to end - 1. SQLite's code. */
int connection_prepare(struct connection *c, enum stmt first, enum stmt end);
void connection_reset(struct connection *c); /* all statements, and a transaction that is open */
void connection_close(struct connection *c);
/* The statement to be bound; NULL when the connection has failed. */
sqlite3_stmt *connection_stmt(struct connection *c, enum stmt which);
/* One step: true = a row is there. Anything but a row or the end is an error. Not at a row: reset. */
bool connection_step(struct connection *c, enum stmt which);
void connection_done(struct connection *c, enum stmt which);
/* Records the error, rolls back. The first one wins. */
void connection_fail(struct connection *c, int sqlite_rc, const char *doing);
void connection_fail_damaged(struct connection *c, const char *what);
void bind_slice(sqlite3_stmt *st, int i, struct hf_slice v); /* as a blob */
/* For histograms only: no result depends on it. */
uint64_t store_now_us(void);

/* Statements for the writer, beside the rows: each with its values, in the order in which they are to be run. */
void steps_put(struct hf_buf *steps, enum stmt which, const char *types, ...); /* i = int64_t, b = struct hf_slice as a
                                                                                * blob, t = as text, n = NULL */
void steps_run(struct connection *c, const struct hf_buf *steps);
/* Reports whether steps that come from a file may be run. */
bool steps_are_whole(struct hf_slice steps);
/* Appends a text that changes when a step gets another number or meaning. */
void steps_describe(struct hf_buf *out);

/* ---- generations --------------------------------------------------------------------------------- */

/* All changes up to an entry. Made by the state's thread, then the writer's until its commit is done, then taken over a
 * few rows at a time. */
struct generation {
    struct row_vec rows;
    uint32_t n_settled;
    struct hf_buf steps;
    bool is_cleared; /* first of all, everything that the database has goes */
    uint64_t nodes_made, last_dropped;
    struct hf_store_meta meta;
    struct hf_buf configuration;
    uint64_t keys_expiring, key_seed;
};

enum phase { PHASE_IDLE, PHASE_BEGIN, PHASE_ROWS, PHASE_FREE, PHASE_COMMIT, PHASE_CHECKPOINT, PHASE_CUT };

struct hf_writer {
    struct connection c;
    char *path;
    struct generation gen;
    enum phase phase;
    bool is_committed; /* the generation is, and was not taken over yet */
    bool is_retry;     /* its transaction was rolled back: slots may be wrong */
    uint64_t started_us;
    unsigned group_bits;            /* as the store's */
    uint32_t next, run_end;         /* of gen.rows; see bulk_write.c */
    uint32_t next_touch;            /* see touch_top_of_tree */
    struct hf_buf leaf;             /* with its patch applied */
    uint64_t n_free;                /* nodes to be freed in this transaction */
    uint64_t committed_dropped;     /* rows of table `dropped` up to this id are committed: their nodes may be freed */
    bool has_garbage;               /* some of those are left */
    uint64_t database_pages;        /* as of the last commit */
    int wal_pages;                  /* told by the last commit */
    uint64_t wal_file_bytes;        /* as of the last checkpoint */
    bool is_disk_short;             /* as of the last commit */
    _Atomic uint64_t n_writes;      /* to files */
    _Atomic uint32_t rows_permille; /* of gen.rows that are written */
    _Atomic uint64_t committed_writes, committed_pages; /* n_writes and wal_pages at the last commit */
    _Atomic bool is_ending, is_checkpointing;
    atomic_bool is_in_hurry;  /* it takes no rests */
    atomic_bool is_abandoned; /* the database's files may be deleted: it creates none */
    struct {
        struct hf_histogram *commit_us, *writeback_us, *checkpoint_us;
        struct hf_gauge *wal_bytes, *database_bytes;
        struct hf_counter *rows_written;
    } stats;
};

/* Frees the generation's rows that the cache does not have; see cache_free. */
void generation_free(struct generation *g);
/* The virtual table that STMT_RUN reads; before the statements are prepared. SQLite's code. */
int writer_register_run(struct hf_writer *w);
/* Writes the row of table meta. */
void writer_put_meta(struct connection *c, const struct hf_store_meta *meta, uint64_t keys_expiring, uint64_t key_seed);
/* Return SQLite's own handle of the WAL, NULL when there is none. */
sqlite3_file *writer_wal_file(struct hf_writer *w);
/* Bytes of the WAL's file, 0 when there is none. */
uint64_t writer_measure_wal(struct hf_writer *w);
/* In the transaction that is open: frees at most n_max nodes; returns how many. */
uint64_t dropped_free(struct hf_writer *w, uint64_t n_max);

#endif
