/* run_write.h: the writer's part of the sorted runs (runs.h). The transaction of a generation first merges some buckets
 * into the table, then collects the rows for new runs, and finally writes those and deletes obsolete ones. */
#ifndef HF_DISK_RUN_WRITE_H
#define HF_DISK_RUN_WRITE_H

#include "disk/runs.h"

/* Set by the store when it freezes the generation. */
struct run_limits {
    uint64_t entries_max; /* that may remain unmerged; 0 = no run is written */
    uint64_t rows_min;    /* fewer suitable rows are written to the table */
    uint64_t merged_max;  /* entries that a generation without new runs may merge */
    bool takes_expiring;  /* keys with an expiry or a lease are suitable */
};

struct run_generation {
    struct run_limits limits;
    const struct run_index *before; /* the stored runs; empty after FLUSHALL */
    uint64_t n_rows;                /* suitable for runs; 0 = all go to the table */
    uint64_t n_new;                 /* keys, for each of which the writer has read the table to find a free rowid */
    uint64_t cursor, cursor_end;
    uint64_t n_merged, n_to_merge;
    struct row_vec entries; /* `hash` is the run_order of the rowid. A NULL row means RUN_IN_TABLE */
    uint32_t n_written, last_id;
    uint32_t next_old;     /* index in before->runs of the next candidate for deletion */
    struct hf_buf created; /* for each new run: u32 id, and its entries as a slice */
    bool is_advanced;      /* the store's index has the new cursor, ... */
    size_t settled_bytes;  /* ... and this much of `created` */
};

/* After the transaction has begun: decides what it writes to runs and what it merges. */
void writer_plan_runs(struct hf_writer *w);
/* Merges about n_max entries. Returns true when none is left. */
bool writer_merge_runs(struct hf_writer *w, uint64_t n_max);
/* For a key with a rowid: whether it goes to a run, or an older run has that rowid. */
bool writer_concerns_runs(const struct hf_writer *w, const struct row *r);
/* For such a row: returns true if it goes to a run. Otherwise the caller must write it to the table. */
bool writer_offer_row(struct hf_writer *w, struct row *r);
/* Writes or deletes runs of about n_max rows. Returns true when none is left. */
bool writer_put_runs(struct hf_writer *w, uint64_t n_max);
void run_generation_free(struct run_generation *g);

#endif
