/* rewrite.h: replaces the file of an open store with a new one that has only the live rows, and page checksums from
 * feature level 5 on. The store keeps working, and its rows in memory stay valid.
 *
 * The rewrite runs on the writer thread, in steps between generations. It copies the tables in order, and copies a row
 * again if a later generation changes it. It holds no snapshot, so the WAL is checkpointed as usual.
 *
 *   hf_rewrite_step    until HF_REWRITE_VERIFY
 *   hf_rewrite_verify  on any thread; generations continue
 *   hf_rewrite_step    until HF_REWRITE_READY. No generation may begin from here ...
 *   (the owner gives the file its final name and makes it the one that a start opens)
 *   hf_rewrite_adopt
 *   hf_store_adopt     on the state thread ... until this has returned
 *   hf_rewrite_step    until HF_REWRITE_DONE: deletes the old files */
#ifndef HF_STORE_REWRITE_H
#define HF_STORE_REWRITE_H

#include "base/fs.h"
#include "store/store.h"

/* The database as of its last commit. */
struct hf_store_usage {
    uint64_t index, file_bytes, free_bytes;
    uint32_t level;
    bool has_checksums;
};
/* On the writer's thread, between generations. All zero if it cannot be read. */
struct hf_store_usage hf_writer_usage(struct hf_writer *w);
/* The disk space that a rewrite of such a database takes until the old file is deleted. */
uint64_t hf_rewrite_needs_bytes(const struct hf_store_usage *usage);
/* Between generations: whether empty ones would truncate the WAL file, once no hold prevents that. */
bool hf_writer_can_cut_wal(const struct hf_writer *w);
/* Makes the next hf_store_freeze create a generation even if nothing has changed. */
void hf_store_request_generation(struct hf_store *s);

struct hf_rewrite_config {
    struct hf_fs *fs;
    struct hf_store_config store; /* path is the current file. The strings are copied */
    uint32_t checksums_level;     /* the feature level from which the new file has checksums */
    uint64_t spare_bytes;         /* disk space that the rewrite leaves free; see hf_rewrite_step */
    uint32_t changed_max;         /* changed rows tracked singly (default 4 Mi); more become ranges */
};

struct hf_rewrite;
/* Any thread; nothing is read or written yet. */
struct hf_rewrite *hf_rewrite_new(struct hf_writer *w, const struct hf_rewrite_config *config);
/* On the writer's thread. The new file is left to the caller, who may be renaming it. */
void hf_rewrite_leave_file(struct hf_rewrite *rw);
/* On the writer's thread, before the writer is freed. Deletes the new file unless it has been renamed. */
void hf_rewrite_free(struct hf_rewrite *rw);
/* The temporary name of the new file for a database; the caller frees it. */
char *hf_rewrite_path(const char *database);

enum hf_rewrite_next {
    HF_REWRITE_STEP,
    HF_REWRITE_COMMIT, /* deleted collections have to be freed first: step again after a generation */
    HF_REWRITE_VERIFY,
    HF_REWRITE_READY,
    HF_REWRITE_DONE,
    HF_REWRITE_FAILED,  /* the store is not affected */
    HF_REWRITE_DAMAGED, /* the store's own file is damaged */
};
/* Copies about n_max rows. It fails with HF_E_NOSPC if the disk would have less than spare_bytes left; a disk that has
 * less already may be used up to a small reserve, because the rewrite is what frees it. */
enum hf_rewrite_next hf_rewrite_step(struct hf_rewrite *rw, uint64_t n_max);
/* After a failure: the error, and a text that is valid until the rewrite is freed. */
int hf_rewrite_error(const struct hf_rewrite *rw, const char **text);
/* Between steps and generations. If this returns true, the rewrite must take steps before the next generation, or it
 * might never finish. */
bool hf_rewrite_is_behind(const struct hf_rewrite *rw);
/* Likewise: the size of the new file so far. */
uint64_t hf_rewrite_done_bytes(const struct hf_rewrite *rw);

/* Recomputes the digest from the rows of the new file, so that damage of the old one does not get valid checksums.
 * HF_E_CANCELED once *is_canceled is set. */
HF_MUST_CHECK int hf_rewrite_verify(const char *path, const char *vfs, atomic_bool *is_canceled, char *why,
                                    size_t why_size);

/* Switches the writer to the new file, now at `path`. *reader is a connection to it for hf_store_adopt. After an error
 * (hf_rewrite_error) the store can no longer commit. */
struct hf_rewrite_reader;
HF_MUST_CHECK int hf_rewrite_adopt(struct hf_rewrite *rw, const char *path, struct hf_rewrite_reader **reader);
/* Between entries. Takes ownership of the reader. */
void hf_store_adopt(struct hf_store *s, struct hf_rewrite_reader *reader);
/* For a reader that no store has taken. NULL is allowed. */
void hf_rewrite_reader_free(struct hf_rewrite_reader *reader);

#endif
