/* stopped.h: the entries of a stopped node: those in its journal, and those that `holdfast recover --before` has saved
 * in a file. Nothing is applied. The functions return 0, or an hf_err with a reason in `why`. */
#ifndef HF_REPLAY_STOPPED_H
#define HF_REPLAY_STOPPED_H

#include "datadir/offline.h"
#include "inspect/scrub.h"
#include "tool/tools.h"

struct log_printer;

struct hf_stopped {
    struct hf_fs *fs;
    const char *path; /* borrowed */
    bool is_file;
    uint64_t first_index, last_index;
    uint32_t shard;
    /* Of a directory whose database could be read; otherwise zero. */
    uint64_t stored_index;
    struct hf_store_content content;
    char why[HF_WHY_BYTES];
};

/* Whether the path is a data directory or a file, and therefore not an archive. */
bool hf_stopped_is_at(const char *path);
/* Opens either. It needs only the journal of a directory, and fails if a node is running there. Nothing needs to be
 * closed. */
HF_MUST_CHECK int hf_stopped_open(struct hf_stopped *s, struct hf_env *env, const char *path);
/* For a directory that the caller has inspected. An error concerns the database, and the journal remains usable. */
int hf_stopped_adopt(struct hf_stopped *s, struct hf_fs *fs, const char *dir, const struct hf_offline_summary *summary);
/* Returns the unapplied entry at which the last start of the node has ended, or 0. */
uint64_t hf_stopped_fatal_index(const struct hf_stopped *s);

/* Prints what the printer's filter selects. It ends early, without an error, if the printer fails. */
HF_MUST_CHECK int hf_stopped_print(struct hf_stopped *s, struct log_printer *p);
/* Prints the writes from this entry on to standard output, as `holdfast log` does by default. */
HF_MUST_CHECK int hf_stopped_list(struct hf_stopped *s, uint64_t first_index);
/* Writes the entries from this one on to a file in the data directory, atomically and durably. */
HF_MUST_CHECK int hf_stopped_save(struct hf_stopped *s, uint64_t first_index, const char *path);

#endif
