/* applier.h: applies entries to a database and its segment files with bounded memory. As in a node, a second thread
 * writes one generation while the next one accumulates. The functions return 0, or an hf_err with a reason in `why`. */
#ifndef HF_REPLAY_APPLIER_H
#define HF_REPLAY_APPLIER_H

#include "apply/replay.h"
#include "inspect/blocks.h"

#include <pthread.h>

struct applier {
    struct hf_store *store;
    char *why; /* HF_WHY_BYTES */
    struct hf_segment_files files;
    struct hf_records_changes changes;
    struct hf_buf dropped; /* u64 ids of the segments that the generation in progress drops */
    /* Whether a segment that has become REMOTE needs no file. Set it after applier_open; NULL = all files are kept. */
    bool (*is_in_tier)(void *data, uint64_t segment);
    void *data;
    pthread_t thread;
    bool is_writing;         /* the thread has not been joined */
    atomic_bool is_finished; /* it has set `written` */
    enum hf_written written;
    uint64_t frozen_ms;
};

/* Without topics_dir, blocks are discarded. Call applier_close even after an error. */
HF_MUST_CHECK int applier_open(struct applier *a, const char *database, struct hf_fs *fs, const char *topics_dir,
                               uint64_t memory_max, char *why);
/* Applies the first n_commands of the entry. Sets notes->changes. */
HF_MUST_CHECK int applier_apply(struct applier *a, const struct hf_log_entry *e, uint32_t n_commands,
                                struct hf_apply_notes *notes);
/* Makes everything durable that was applied. */
HF_MUST_CHECK int applier_commit(struct applier *a);
/* Whether so much is uncommitted that no further entry should be applied before a commit. */
bool applier_is_full(const struct applier *a);
/* After a commit: removes the files and bytes that the state does not refer to. */
HF_MUST_CHECK int applier_trim_files(struct applier *a);
/* Discards what is not committed. Does nothing if `a` is closed. */
void applier_close(struct applier *a);

#endif
