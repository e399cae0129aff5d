/* runs.h: sorted runs, which hold changes of table `keys` until many can be written to each of its pages together. They
 * are rows of the tables `runs` and `run_blocks`; docs/internals/store.md has the format.
 *
 *   runs.c       the index of all runs in memory, and lookups
 *   run_view.c   table `keys` with the runs applied, as a virtual table
 *   run_write.c  writes runs, merges them into the table, and deletes them
 *
 * A run maps rowids to their new content. It has only the first rowid of a scan position, and only rows for which
 * row_needs_table is false before and after the change. The indexes of table `keys` include the runs (indexes.h).
 * Deletions go to the table too, so that a scan never has to skip deleted rows.
 *
 * The rowids are divided into RUN_BUCKETS ranges. The merge visits them in a cycle, and its cursor counts the visits. A
 * run records the cursor at its creation, which determines when each of its entries is merged. */
#ifndef HF_DISK_RUNS_H
#define HF_DISK_RUNS_H

#include "disk/connection.h"
#include "disk/row.h"

#define RUN_BUCKETS    65536u
#define RUN_ID_MAX     ((1u << 28) - 1)
#define RUN_BLOCK_BITS 8u   /* the id of a block is that of its run, followed by its number */
#define RUN_IN_TABLE   255u /* in place of that number: the table has a newer change than any earlier run */

#define RUN_ROW_HEADER  21u
#define RUN_ROW_EXPIRES 0x8000u /* in the length of the key: i64 expires_at follows the value */
#define RUN_VIEW_NAME   "current_keys"
#define RUN_VIEW        "main." RUN_VIEW_NAME
#define SQL_RUN_BLOCK   "SELECT bytes FROM run_blocks WHERE id = ?1"

struct run {
    uint32_t id, n_entries, n_blocks;
    uint64_t merged_at; /* the cursor from which all its entries are merged */
};

struct run_bucket {
    uint64_t *at; /* ascending: the remaining 28 bits of a scan position, and the id of its block */
    uint32_t n, cap;
    uint32_t n_entries; /* in all runs, including those that a later run replaces */
};

/* The block with the latest version of each row that is not merged yet. A zeroed index is empty.
 *
 * A store and its writer share one index. It changes only while a generation is settled, so the store may use it with a
 * database that is one commit newer. That commit retains all blocks that the index refers to (R360). */
struct run_index {
    struct run_bucket *buckets; /* NULL while there is no run */
    uint64_t *used;             /* one bit for each bucket that has entries */
    struct run *runs;           /* ascending */
    uint32_t n_runs, cap;
    uint64_t cursor;
    uint64_t n_entries, bytes; /* sums over the buckets */
};

/* A row of a block. The slices are valid until the statement that has read it is reset. */
struct run_row {
    int64_t rowid;
    uint64_t version;
    uint8_t type;
    struct hf_slice key, value;
    int64_t expires; /* as row_expires */
};

/* Maps rowids to unsigned numbers of the same order, and back. */
static inline uint64_t run_order(int64_t rowid)
{
    return (uint64_t)rowid ^ UINT64_C(1) << 63;
}
static inline int64_t run_rowid(uint64_t order)
{
    return (int64_t)(order ^ UINT64_C(1) << 63);
}
static inline int64_t run_bucket_first(uint64_t cursor)
{
    return run_rowid(cursor << 48);
}
static inline int64_t run_bucket_last(uint64_t cursor)
{
    return run_rowid(((cursor + 1) << 48) - 1);
}

/* Fills an empty index. Returns an hf_err. */
int runs_load(const struct refusal *r, struct run_index *x);
/* Leaves an empty index. */
void runs_free(struct run_index *x);
/* Follows a commit, which has deleted the runs that were merged before it and has moved the cursor. */
void runs_advance(struct run_index *x, uint64_t cursor);
/* Adds a run of that commit. */
void runs_add(struct run_index *x, uint32_t id, struct hf_slice entries);

/* Returns the block of a rowid, or 0 if the table is current for it. */
uint64_t runs_find(const struct run_index *x, int64_t rowid);
/* The same for the first rowid from *rowid to `last` that has a block, which is stored in *rowid. */
uint64_t runs_next(const struct run_index *x, int64_t *rowid, int64_t last);
/* Returns the first value of the cursor, from `cursor` to before `end`, whose bucket has entries; otherwise `end`. */
uint64_t runs_next_bucket(const struct run_index *x, uint64_t cursor, uint64_t end);

size_t run_row_size(const struct row *r);
void run_row_put(struct hf_buf *block, const struct row *r);
/* Reads a row with the statement SQL_RUN_BLOCK, which the caller resets. Returns SQLite's result code. */
int run_row_read(sqlite3_stmt *st, uint64_t block, int64_t rowid, struct run_row *out);
/* The same on a connection, which fails on an error. */
bool run_row_get(struct connection *c, enum stmt which, uint64_t block, int64_t rowid, struct run_row *out);
/* Looks up a key whose scan position begins at *first. If the result is true, the caller resets the statement.
 * Otherwise the table decides, from the new value of *first on. */
bool runs_get(const struct run_index *x, struct connection *c, enum stmt which, int64_t *first, struct hf_slice key,
              struct run_row *out);

/* Provides RUN_VIEW on a connection of a store. The index is borrowed. Returns SQLite's result code. */
int run_view_register(sqlite3 *db, struct run_index *x);
/* The same, with its own index, on a connection whose content does not change. Sets *table to RUN_VIEW, or to table
 * `keys` if there is no run. Returns an hf_err. */
int run_view_open(const struct refusal *r, const char **table);

#endif
