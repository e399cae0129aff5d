/* records.h: the files that contain the records of topics. A segment is a file of blocks, DIR/ID.seg, without any
 * header or framing. The files are a function of the log: every node has the same bytes at the same place.
 *
 *   table.c   the segment table: the part of the state that lists all segments, and the hash of each block
 *   file.c    names of files, and checked reads
 *   write.c   unwritten blocks, and the thread "hf-records", which writes, syncs and deletes files
 *   read.c    the thread "hf-fetch"
 *   remove.c  decides when a file is deleted
 *
 * owner.h has the functions for the state, and remote.h those for the tier.
 *
 * Apply changes only the table, and collects the bytes in a struct hf_records_changes. The state (apply/apply.h) passes
 * them to a struct hf_records before it delivers the replies of the entry, and commits the store only after they are
 * synced. Bytes after the last block of the table mean nothing; replaying the journal writes them again.
 *
 * This folder does not interpret blocks, and does not know to which partition a segment belongs. */
#ifndef HF_RECORDS_RECORDS_H
#define HF_RECORDS_RECORDS_H

#include "base/buf.h"
#include "base/env.h"
#include "base/list.h"
#include "base/stats.h"

struct hf_store;

/* ---- blocks -------------------------------------------------------------------------------------- */

/* A reference to a block. It is sufficient to read and check the block, on any node. */
struct hf_block {
    uint64_t segment;
    uint64_t position; /* in the file */
    uint32_t length;   /* never 0 */
    uint8_t hash[16];  /* XXH3-128 of the bytes, in canonical form */
};

/* The encoding of a reference, for rows, replies and messages. */
#define HF_BLOCK_REFERENCE_BYTES 36u
void hf_block_put(struct hf_buf *out, const struct hf_block *block);
void hf_block_read(struct hf_reader *in, struct hf_block *block);
/* Whether the bytes have the length and the hash of the block. Any thread. */
bool hf_block_matches(const struct hf_block *block, struct hf_slice bytes);

/* ---- the segment table --------------------------------------------------------------------------- */

/* These functions run on the thread that has the store. They select HF_DATABASE_BROKER themselves and restore the
 * selection. The table uses the keys that begin with "f" and "o". */

/* The effects of entries on segment files. Zero it before use. */
struct hf_records_changes {
    struct hf_new_block {
        struct hf_block block;
        struct hf_buf bytes;
    } *blocks; /* in the order of their appends */
    uint32_t n_blocks, blocks_cap;
    struct hf_buf released; /* u64 ids of segments whose files may have become unnecessary */
    /* private: those that need no file in the state at `index` */
    struct hf_buf dropped, remote_only;
    uint64_t index;
};
void hf_records_changes_free(struct hf_records_changes *changes);

/* Adds an empty segment and returns its id. Ids count up from 1 and are never used again. */
uint64_t hf_segment_create(struct hf_store *s, uint64_t version);
/* Appends a block to an existing segment and returns its reference. Takes the bytes, which must not be empty, and
 * leaves *bytes zeroed. Not allowed under a savepoint. If changes is NULL, the bytes are discarded. */
struct hf_block hf_segment_append(struct hf_store *s, struct hf_records_changes *changes, uint64_t version,
                                  uint64_t segment, struct hf_buf *bytes);
/* Removes a segment with all its blocks, in O(log n); does nothing if it is absent. The file is deleted after the
 * store's commit and the last reader, and an object in the tier after its grace period. May be undone by hf_store_undo.
 * changes may be NULL. */
void hf_segment_drop(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t segment);

/* These numbers are stored. */
enum hf_segment_place {
    HF_SEGMENT_LOCAL = 0,     /* only in files */
    HF_SEGMENT_UPLOADING = 1, /* its object has a name, but may not exist */
    HF_SEGMENT_UPLOADED = 2,  /* in files and in the tier */
    HF_SEGMENT_REMOTE = 3,    /* in the tier. A node need not have the file, and copies omit it */
};

#define HF_SEGMENT_OBJECT_BYTES 128u /* including the terminator */

struct hf_segment {
    uint64_t id;
    uint64_t length; /* the end of its last block; without a block there may be no file */
    uint64_t n_blocks;
    enum hf_segment_place place;
    char object[HF_SEGMENT_OBJECT_BYTES]; /* its name in the tier; "" if LOCAL */
};

/* Returns false if there is no such segment. */
bool hf_segment_get(struct hf_store *s, uint64_t id, struct hf_segment *out);
/* Gets the segment with the lowest id that is at least `from`. Returns false if there is none. */
bool hf_segment_next(struct hf_store *s, uint64_t from, struct hf_segment *out);
/* Gets at most n_max blocks of a segment, beginning with the first one at or after `position`. Returns their number.
 * The blocks of a segment are contiguous from position 0. */
uint32_t hf_segment_blocks(struct hf_store *s, uint64_t segment, uint64_t position, struct hf_block *out,
                           uint32_t n_max);

/* For readers of a database file that have no store. The table is the stream HF_SEGMENT_TABLE_KEY. In its order, each
 * segment has one item for itself, followed by one for each block. */
#define HF_SEGMENT_TABLE_KEY "f"
enum hf_segment_item { HF_SEGMENT_ITEM_OTHER, HF_SEGMENT_ITEM_SEGMENT, HF_SEGMENT_ITEM_BLOCK };
/* Decodes an item into *segment (without length and n_blocks) or *block, and returns which. */
enum hf_segment_item hf_segment_decode_item(uint64_t place, struct hf_slice name, struct hf_segment *segment,
                                            struct hf_block *block);

/* ---- files, for worker threads and offline tools -------------------------------------------------- */

/* The default directory, within the data directory. It is created with the first file. */
#define HF_RECORDS_DIR_NAME "topics"

/* The caller frees the result. */
char *hf_segment_path(const char *dir, uint64_t segment);
/* Returns false if this is not the name of a segment file. */
bool hf_segment_parse_name(const char *name, uint64_t *segment);
/* Appends the block to `out` and checks it. Returns HF_E_NOENT without the file, HF_E_CORRUPT if the file is too short
 * or the hash differs, or an error of the disk; `out` is then unchanged. Blocks on the disk. On a running node it is
 * valid only for blocks of a committed state, and under a hold. */
HF_MUST_CHECK int hf_block_load(struct hf_fs *fs, const char *dir, const struct hf_block *block, struct hf_buf *out);

/* ---- the files of a running node ----------------------------------------------------------------- */

/* Loop thread only. Callbacks never run from within the call that requested them. The threads start at their first use.
 * hf_state_records returns the instance of a node. */
struct hf_records;

const char *hf_records_dir(const struct hf_records *r);

/* Reads blocks from memory, from files or from the tier, and checks their hashes. The caller allocates the request and
 * sets the first group of fields; the request and `blocks` must stay valid until cb. */
struct hf_records_read {
    void *data;
    const struct hf_block *blocks;
    uint32_t n;
    bool is_local; /* never ask the tier */
    uint32_t payer;
    uint64_t account;                           /* both as in struct hf_job */
    void (*work)(struct hf_records_read *read); /* on a worker thread, after reading, also after an error; or NULL */
    void (*cb)(struct hf_records_read *read);
    /* Results. A block that cannot be read does not affect the others. */
    struct hf_buf bytes; /* block i begins at the sum of the earlier lengths; the caller frees it */
    int *errors;         /* for each block: 0, or as below; valid during work and cb */
    int err;             /* the first error: HF_E_NOENT, HF_E_CORRUPT, HF_E_IO, an error of the tier, HF_E_CANCELED */
    void *impl;          /* private */
};
/* Call it in the loop turn in which the state delivered the references, or under a hold; otherwise the segment may have
 * been deleted meanwhile (HF_E_NOENT). cb is called at the latest from hf_state_close. */
void hf_records_read(struct hf_records *r, struct hf_records_read *read);
/* If the read of a client is waiting for the thread, calls its cb at once, without `work` and without valid results. */
void hf_records_cancel(struct hf_records *r, struct hf_records_read *read);

/* Sets the function that is called when a read finds a block damaged or missing in the local files, unless its
 * segment is REMOTE. The segment may have been dropped meanwhile, so the callee must look it up. cb may be NULL. */
void hf_records_on_damage(struct hf_records *r, void (*cb)(void *data, const struct hf_block *block, int err),
                          void *data);

/* Queues bytes for writing at this position, creating the file if necessary, and leaves *bytes zeroed. For blocks from
 * other members; the caller has checked them. A full disk is retried until there is space. */
void hf_records_write(struct hf_records *r, uint64_t segment, uint64_t position, struct hf_buf *bytes);
/* The bytes that wait in memory. Apply pauses at HF_RECORDS_UNWRITTEN_MAX, and so should other writers. */
#define HF_RECORDS_UNWRITTEN_MAX (64ull << 20)
uint64_t hf_records_unwritten_bytes(const struct hf_records *r);

/* A request to make all earlier writes durable, including the names of their files. */
struct hf_records_sync {
    void *data;
    void (*cb)(struct hf_records_sync *sync); /* never called after a failure of the disk, which stops the node */
    /* private */
    struct hf_records_sync *next;
    uint64_t mark;
};
/* Returns true, and does not call cb, if everything is durable already. Callbacks run in the order of the requests. */
bool hf_records_sync(struct hf_records *r, struct hf_records_sync *sync);
/* Does nothing if the request is not waiting. */
void hf_records_cancel_sync(struct hf_records *r, struct hf_records_sync *sync);

/* A hold preserves every file that the committed state referenced when the hold began, or that any later state
 * references. Take it before holding the database. A REMOTE segment does not reference its file. */
struct hf_records_hold {
    /* private; zero it before the first use */
    struct hf_list_node in_holds;
    uint64_t mark;
    bool is_taken;
};
void hf_records_hold(struct hf_records *r, struct hf_records_hold *hold); /* does nothing if it is taken */
/* Does nothing if the hold is not taken. */
void hf_records_release(struct hf_records *r, struct hf_records_hold *hold);

#endif
