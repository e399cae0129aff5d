/* disk.h: the public part of the layer below the store: the types that the state database records, and the writer.
 * store.h includes it. The other headers of this folder are for src/storage and its tests.
 *
 *   row.c           rows, their hashes and their rowids; the application of patches
 *   tree_node.c     the format of tree nodes
 *   file.c          error messages, and queries that apply to any state database
 *   open.c          the schema, and the connections of a running store
 *   connection.c    prepared statements, and their encoding as steps
 *   writer.c        writes a generation, commits and checkpoints
 *   bulk_write.c    writes a run of rows with one statement
 *   garbage.c       frees the tree nodes of deleted collections
 *   rewrite_copy.c  copies the live rows to a new file
 *   synced.c        the records of DB-synced, and the check of the WAL before recovery
 *   recover.c       writes the unsynced part of the WAL again before recovery
 *   vfs*.c          the VFS: page checksums, fingerprints, system calls
 *   gather.c        joins small writes to the WAL
 *   pace.c          syncs in steps
 *   warm.c          read-ahead into the kernel's page cache */
#ifndef HF_DISK_DISK_H
#define HF_DISK_DISK_H

#include "base/buf.h"

#include <stdbool.h>
#include <stdint.h>

/* Stored and digested: numbers are for ever. Those from HF_TYPE_HASH on are collections (items.h). HF_TYPE_LONG never
 * leaves the store: it is how long strings are kept (long.h), and all functions show and take HF_TYPE_STRING. */
enum hf_type {
    HF_TYPE_NONE = 0,
    HF_TYPE_STRING = 1,
    HF_TYPE_LOCK = 2,
    HF_TYPE_HASH = 3,
    HF_TYPE_LONG = 4,
    HF_TYPE_SET = 5,
    HF_TYPE_LIST = 6,
    HF_TYPE_ZSET = 7,
    HF_TYPE_STREAM = 8,
};

/* Keys are in numbered databases, as in Redis. */
#define HF_DATABASES_MAX 16u

struct hf_store_config {
    const char *path;          /* database file, e.g. DIR/state-1.db; its folder exists. Copied. */
    const char *vfs;           /* SQLite VFS name or NULL (simulator). Copied. */
    uint64_t memory_max;       /* for rows: those in use and those changed (default 64 MiB) */
    uint64_t page_cache_bytes; /* SQLite's (default 16 MiB) */
    bool is_blank;             /* no file is opened: the store has failed with HF_E_CANCELED, and finds nothing */
    uint32_t level_max;        /* the feature level this release knows: a state above is refused (0 = no check) */
    uint32_t redo_rows_min;    /* changed rows from which on they go to a redo file (default 131,072) */
    uint32_t filter_rows_min;  /* rows from which on a filter spares lookups of absent keys (default 131,072) */
};

/* Kept in the database itself, in the same transaction as the rows. */
struct hf_store_meta {
    uint64_t applied_index;
    uint64_t applied_term;
    int64_t log_time_ms;
    uint64_t configuration_index;  /* last applied configuration entry (R16) ... */
    struct hf_slice configuration; /* ... and its bytes as consensus encoded them; borrowed until the next begin */
    uint8_t digest[16];            /* multiset hash over the logical rows, algorithm version 1 */
    uint8_t history[16];           /* hash(previous history, entry bytes) */
    uint64_t keys;                 /* rows present, dead but not yet deleted ones included */
};

/* Once a process, before anything of it uses SQLite; later it does nothing. */
void hf_store_setup(void);
/* For the whole process: the page cache has room for a file of this size. Such a database is read from the disk in
 * large pieces, a larger one page by page. 0, as at first: none is. */
void hf_store_set_warm_bytes(uint64_t bytes);
/* ---- the writer ---------------------------------------------------------------------------------- */

/* Writes frozen generations to SQLite, on one thread at a time. hf_store_writer returns the writer of a store. */
struct hf_writer;
enum hf_written {
    HF_WRITTEN_PART,   /* call again */
    HF_WRITTEN_COMMIT, /* durable: the store may take it over from now on; call again, too */
    HF_WRITTEN,        /* all is done */
    HF_WRITE_FAILED,   /* hf_writer_error tells why */
};
/* A step of about n_max rows. */
enum hf_written hf_writer_work(struct hf_writer *w, uint64_t n_max);
int hf_writer_error(const struct hf_writer *w, const char **text);
/* Between steps: space is so short that commits should not wait, because they free some and keep the WAL small. */
bool hf_writer_is_disk_short(const struct hf_writer *w);
/* Any thread, as long as it is not freed: the node is about to stop, and waits for no long checkpoint. The next start
 * goes on from the WAL as it is. A step that has much left to write fails with HF_E_CANCELED, as if by a crash. */
void hf_writer_end_soon(struct hf_writer *w);
/* Any thread: whether it should leave the disk to others most of the time, as it does by itself, or be done soon. */
void hf_writer_hurry(struct hf_writer *w, bool is_in_hurry);
/* Any thread: a number that changes while a long step goes on, unless the disk stands still. */
uint64_t hf_writer_progress(const struct hf_writer *w);
/* Any thread: about how much of the generation's rows is written, or of its checkpoint. */
uint32_t hf_writer_done_permille(const struct hf_writer *w, bool of_checkpoint);
/* After HF_WRITE_FAILED: nothing was lost, and it begins again with the next step. False: not with this error. */
bool hf_writer_retry(struct hf_writer *w);
void hf_writer_free(struct hf_writer *w);

#endif
