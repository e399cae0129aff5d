/* convert.h: the changes of a data directory when its node forks or becomes idle. The running node only writes the
 * next identity and restarts. The start does the rest, and repeats it after a crash. */
#ifndef HF_DATADIR_CONVERT_H
#define HF_DATADIR_CONVERT_H

#include "datadir/identity.h"

/* Whether the directory has no files of a node. */
bool hf_convert_is_new(struct hf_fs *fs, const char *dir);

/* Returns the identity with which a node leaves its shard. `store_id` is new, and not 0. */
struct hf_identity hf_convert_to_idle(const struct hf_identity *id, uint64_t store_id);

/* Completes what *id, the stored identity, has begun, and updates it. The directory must be locked. An idle node's data
 * is deleted. An unfinished fork gets its entries, the second with the op `fork_op`; if the directory no longer fits
 * the fork, the node becomes idle with `store_id`. Blocks, and does not use env's loop. */
HF_MUST_CHECK int hf_convert_finish(struct hf_env *env, const char *dir, struct hf_identity *id, uint16_t fork_op,
                                    uint64_t store_id, char *why, size_t why_size);

#endif
