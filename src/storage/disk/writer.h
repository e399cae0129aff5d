/* writer.h: a generation of changes, and the state of the writer that stores it. */
#ifndef HF_DISK_WRITER_H
#define HF_DISK_WRITER_H

#include "base/stats.h"
#include "disk/connection.h"
#include "disk/indexes.h"
#include "disk/page.h"
#include "disk/run_write.h"
#include "disk/wal.h"

#include <stdatomic.h>
#include <stdint.h>

#define STORE_WAL_KEEP_BYTES (32u << 20) /* a WAL file that is larger than needed is cut to this size */

/* All changes up to one log entry. The state thread creates it, the writer owns it until the commit, and the state
 * thread then settles it a few rows at a time. */
struct generation {
    struct row_vec rows;
    uint32_t n_settled;
    struct page_generation pages;
    struct run_generation runs;
    struct index_generation indexes;
    struct hf_buf steps;
    bool is_cleared; /* delete all stored keys first */
    uint64_t nodes_made, last_dropped;
    struct hf_store_meta meta;
    struct hf_buf configuration;
    uint64_t keys_expiring, key_seed;
};

enum phase {
    PHASE_IDLE,
    PHASE_BEGIN,
    PHASE_MERGE,
    PHASE_ROWS,
    PHASE_INDEXES,
    PHASE_RUNS,
    PHASE_PAGES,
    PHASE_FREE,
    PHASE_COMMIT,
    PHASE_CHECKPOINT,
    PHASE_CUT
};

struct hf_writer {
    struct connection c;
    char *path;
    struct generation gen;
    struct run_index runs; /* changed by the state thread; see runs.h */
    /* Reports the changes of keys that SQLite's update hook does not see. May be NULL. */
    void (*on_run_entry)(void *data, int64_t rowid);
    void *on_run_entry_data;
    enum phase phase;
    bool is_committed; /* the generation is committed but not settled yet */
    bool is_retry;     /* its transaction was rolled back, so rowids may be wrong */
    uint64_t started_us;
    unsigned group_bits;            /* same as the store's */
    uint32_t next, bulk_end;        /* indexes in gen.rows; see bulk_write.c */
    uint32_t next_touch;            /* see touch_top_of_tree */
    struct hf_buf leaf;             /* a leaf with its patch applied */
    uint64_t n_free;                /* tree nodes to free in this transaction */
    uint64_t committed_dropped;     /* rows of `dropped` up to this id are committed and may be freed */
    bool has_garbage;               /* some of those rows remain */
    bool has_page_garbage;          /* the last deletion in table `pages` was incomplete */
    uint64_t pinned_note_index;     /* the earliest page_note that it has left for snapshots; 0 = none */
    uint64_t database_pages;        /* as of the last commit */
    int wal_pages;                  /* as reported by the last commit */
    uint64_t wal_file_bytes;        /* as of the last checkpoint */
    bool is_disk_short;             /* as of the last commit */
    _Atomic uint64_t n_writes;      /* writes to files */
    _Atomic uint32_t rows_permille; /* of gen.rows and gen.pages that are written */
    _Atomic uint64_t committed_writes, committed_pages; /* n_writes and wal_pages at the last commit */
    _Atomic bool is_ending, is_checkpointing;
    atomic_bool is_in_hurry;  /* do not pause between syncs */
    atomic_bool is_abandoned; /* the database may have been deleted: create no files */
    struct {
        struct hf_histogram *commit_us, *writeback_us, *checkpoint_us;
        struct hf_gauge *wal_bytes, *database_bytes;
        struct hf_counter *rows_written, *rows_merged;
    } stats;
};

/* open.c: opens or creates config->path on w->c, which becomes r->db. `verify` is for synced_check_wal. */
int writer_open(struct refusal *r, struct hf_writer *w, const struct hf_store_config *config, wal_verify_fn *verify);
/* Prepares the writer's statements. Call it after the feature level has been checked. */
int writer_prepare(const struct refusal *r, struct hf_writer *w);
/* Opens the connection that the state thread reads with. It becomes r->db, and must be closed even after an error.
 * `runs` may be NULL if it reads no keys. */
int reader_open(struct refusal *r, struct connection *c, struct run_index *runs, const struct hf_store_config *config);
/* The same on r->db, a connection to a closed file, which c takes over even after an error. */
int reader_adopt(const struct refusal *r, struct connection *c, struct run_index *runs);
/* After a rewrite: connects the writer, which has no connection, and *reader to config->path. That file has the rows
 * of the writer's last commit and no WAL. *reader must be closed even after an error. */
int writer_reconnect(struct hf_writer *w, const struct hf_store_config *config, struct vfs_prints *prints,
                     struct connection *reader, char *why, size_t why_size);

/* Frees the rows of the generation that are not settled; see cache_free. */
void generation_free(struct generation *g);
/* Registers the virtual table that STMT_BULK reads, before the statements are prepared. Returns SQLite's result code.
 */
int writer_register_bulk(struct hf_writer *w);
/* Writes at most n_max rows, from gen.rows.at[w->next] on. */
void writer_put_rows(struct hf_writer *w, uint64_t n_max);
/* Updates rows_permille. */
void writer_note_progress(struct hf_writer *w);
/* Writes the row of table meta. */
void writer_put_meta(struct connection *c, const struct hf_store_meta *meta, uint64_t keys_expiring, uint64_t key_seed);
/* Returns SQLite's own handle of the WAL, or NULL if there is none. */
sqlite3_file *writer_wal_file(struct hf_writer *w);
/* Returns the size of the WAL file, or 0 if there is none. */
uint64_t writer_measure_wal(struct hf_writer *w);
bool writer_is_checkpoint_due(const struct hf_writer *w);
/* Frees at most n_max tree nodes in the open transaction, and returns their number. */
uint64_t dropped_free(struct hf_writer *w, uint64_t n_max);

#endif
