/* owner.h: the functions for the state (apply/apply.h), which owns the struct hf_records of a node. */
#ifndef HF_RECORDS_OWNER_H
#define HF_RECORDS_OWNER_H

#include "records/records.h"

struct hf_records_events {
    /* Unwritten bytes have decreased. */
    void (*on_room)(void *data);
    /* A file cannot be written or synced; the node must stop. */
    void (*on_failed)(void *data, int err, const char *why);
    void *data;
};

/* Checks that `dir` (NULL = the default) belongs to this data directory, which must exist and be locked, and locks it.
 * Creates and claims a new one. The caller closes *lock, which is NULL if the node has never had a separate directory.
 * Blocks on the disk. */
#define HF_RECORDS_OWNER_NAME "topics-owner"
HF_MUST_CHECK int hf_records_claim(struct hf_fs *fs, const char *data_dir, const char *dir, uint64_t seed,
                                   struct hf_file **lock, char *why, size_t why_size);

/* Whether `dir` (NULL = the default) is the one that the node of this data directory has last used. Changes nothing. */
bool hf_records_belong(struct hf_fs *fs, const char *data_dir, const char *dir);
/* Records the path of a separate directory in the data directory, for offline tools. Both must exist. */
HF_MUST_CHECK int hf_records_note_dir(struct hf_fs *fs, const char *data_dir, const char *dir);
/* Returns that path, which the caller frees, or NULL. A copy of the data directory yields NULL, because the segment
 * files are those of the original. */
char *hf_records_recall_dir(struct hf_fs *fs, const char *data_dir);

/* Accesses no file. `dir` is copied, and its parent must exist. */
struct hf_records *hf_records_open(struct hf_env *env, const char *dir, const struct hf_records_events *events,
                                   struct hf_stats *stats);
/* Completes all reads, writes and syncs the remaining blocks, and ends the threads. Waiting requests for a sync are not
 * called. Returns whether all blocks are durable. */
bool hf_records_finish(struct hf_records *r);
/* Accepts NULL. */
void hf_records_close(struct hf_records *r);

/* Adds all files in the directory to changes->released, for a store that was just opened. Blocks on the disk. */
void hf_records_find_files(struct hf_fs *fs, const char *dir, struct hf_records_changes *changes);
/* Adds the segments that hf_records_write has written since the last call, because the state may have dropped them
 * before their blocks arrived (R80). Call it for a job with entries, whose commit follows those writes. */
void hf_records_find_fetched(struct hf_records *r, struct hf_records_changes *changes);
/* Between entries, on the thread that has the store: determines which released segments need no file. */
void hf_records_judge(struct hf_store *s, struct hf_records_changes *changes);
/* Queues the blocks, notes the result of hf_records_judge, and empties `changes`. */
void hf_records_take(struct hf_records *r, struct hf_records_changes *changes);
/* Reports that the store has committed this index. */
void hf_records_on_durable(struct hf_records *r, uint64_t index);
/* Cancels all deletions, because the store is replaced. One that has begun may leave a shortened file. */
void hf_records_keep_files(struct hf_records *r);

#define HF_RECORDS_UNWRITTEN_HELP "Bytes of blocks that wait in memory to be written"

/* How long the thread has been working on its current step, or 0. */
uint64_t hf_records_stall_ms(const struct hf_records *r);
/* Whether blocks are waiting for space on the disk. */
bool hf_records_is_disk_full(const struct hf_records *r);

#endif
