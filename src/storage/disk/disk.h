/* disk.h: the public part of the layer below the store: the types that the state database records, and the writer.
 * store.h includes it. The other headers of this folder are for src/storage and its tests.
 *
 *   row.c           rows, their hashes and their rowids; the application of patches
 *   tree_node.c     the format of tree nodes
 *   file.c          error messages, and queries that apply to any state database
 *   open.c          the schema, and the connections of a running store
 *   connection.c    prepared statements, and their encoding as steps
 *   writer.c        writes a generation, commits and checkpoints
 *   write_rows.c    writes its rows; bulk_write.c writes many with one statement
 *   run*.c          sorted runs; see runs.h
 *   garbage.c       frees the tree nodes of deleted collections
 *   rewrite_copy.c  copies the live rows to a new file
 *   synced.c        the records of DB-synced, and the checks of the WAL's recovery
 *   recover.c       writes the unsynced part of the WAL again before recovery
 *   vfs*.c          the VFS: page checksums, fingerprints, system calls
 *   gather.c        joins small writes to the WAL
 *   pace.c          syncs in steps
 *   warm.c          read-ahead into the kernel's page cache */
#ifndef HF_DISK_DISK_H
#define HF_DISK_DISK_H

#include "base/buf.h"

#include <stdint.h>

/* These numbers are stored and digested, so they must never change. Types from HF_TYPE_HASH on are stored as trees
 * (store/items.h). HF_TYPE_LONG is the internal form of a long string (store/long.h); all store functions accept and
 * return HF_TYPE_STRING for it. */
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
/* Topics, consumer groups, producers and transactions. Clients cannot select it, and FLUSHALL spares it. Its rows are
 * part of the digest, but are not counted as keys or recorded as changes. They cannot expire or have a lease. */
#define HF_DATABASE_BROKER HF_DATABASES_MAX

struct hf_store_config {
    const char *path;          /* e.g. DIR/state-1.db; the directory must exist. Copied */
    const char *vfs;           /* the underlying SQLite VFS (the simulator's), or NULL. Copied */
    uint64_t memory_max;       /* for cached and changed rows (default 64 MiB) */
    uint64_t changes_max;      /* the part of it on which the size of generations is based (default: all) */
    uint64_t page_cache_bytes; /* for SQLite's page cache (default 16 MiB) */
    bool is_blank;             /* open no file: the store is empty and poisoned with HF_E_CANCELED */
    uint32_t level_max;        /* a state of a higher feature level is refused (0 = no check) */
    uint32_t redo_rows_min;    /* changed rows needed to start a redo file (default 131,072) */
    uint32_t filter_rows_min;  /* rows needed to build a Bloom filter (default 131,072) */
};

/* Stored in table `meta`, in the same transaction as the rows. */
struct hf_store_meta {
    uint64_t applied_index;
    uint64_t applied_term;
    int64_t log_time_ms;
    uint64_t configuration_index;  /* of the last applied configuration entry (R16) */
    struct hf_slice configuration; /* as consensus encoded it; borrowed until the next hf_store_begin */
    uint8_t digest[16];            /* multiset hash over the logical rows, algorithm version 1 */
    uint8_t history[16];           /* hash(previous history, entry bytes) */
    uint64_t keys;                 /* rows present, including expired ones that are not deleted yet */
};

/* Configures SQLite for the process. It has no effect once SQLite is in use. */
void hf_store_setup(void);
/* Sets, for the whole process, the largest database that is expected to fit into the kernel's page cache. Such a
 * database is read from disk in large pieces, a larger one page by page. The default, 0, disables this read-ahead. */
void hf_store_set_warm_bytes(uint64_t bytes);
/* ---- the writer ---------------------------------------------------------------------------------- */

/* Writes frozen generations to SQLite, on one thread at a time. hf_store_writer returns the writer of a store. */
struct hf_writer;
enum hf_written {
    HF_WRITTEN_PART,   /* call again */
    HF_WRITTEN_COMMIT, /* durable: the store may now settle the generation; call again */
    HF_WRITTEN,        /* finished */
    HF_WRITE_FAILED,   /* see hf_writer_error */
};
/* Performs one step of about n_max rows. */
enum hf_written hf_writer_work(struct hf_writer *w, uint64_t n_max);
int hf_writer_error(const struct hf_writer *w, const char **text);
/* Between steps: whether disk space is so short that commits should not be delayed. They free space and keep the WAL
 * small. */
bool hf_writer_is_disk_short(const struct hf_writer *w);
/* Any thread: announces that the node is about to stop. The writer skips long checkpoints, and the next start recovers
 * from the WAL. A step with much left to write fails with HF_E_CANCELED, with the same effect as a crash. */
void hf_writer_end_soon(struct hf_writer *w);
/* Any thread: a writer in a hurry does not pause between its syncs. */
void hf_writer_hurry(struct hf_writer *w, bool is_in_hurry);
/* Any thread: a counter that advances during a long step, unless the disk has stalled. */
uint64_t hf_writer_progress(const struct hf_writer *w);
/* Any thread: the approximate progress of writing the generation's rows, or of its checkpoint. */
uint32_t hf_writer_done_permille(const struct hf_writer *w, bool of_checkpoint);
/* After HF_WRITE_FAILED: makes the next step restart the generation, of which nothing is lost. Returns false if the
 * error does not allow a retry. */
bool hf_writer_retry(struct hf_writer *w);
void hf_writer_free(struct hf_writer *w);

#endif
