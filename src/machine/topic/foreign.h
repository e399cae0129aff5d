/* foreign.h: deletes the partitions that a split has left in the wrong shard. The functions select HF_DATABASE_BROKER
 * themselves. A partition's name is the id of its topic, a hyphen and its number. */
#ifndef HF_TOPIC_FOREIGN_H
#define HF_TOPIC_FOREIGN_H

#include "command/command.h"

/* Searches a bounded number of partitions from the cursor on, which is 0 at the start, and calls cb for the foreign
 * ones. Returns the next cursor, or 0 at the end. Each of them must be dropped before the next call. */
uint64_t hf_foreign_partitions(struct hf_store *s, uint64_t cursor, void (*cb)(void *data, struct hf_slice name),
                               void *data);
/* Deletes a foreign partition with its segment files, but not its objects in the tier. Of a large one it deletes only
 * the oldest segments, and the search finds it again. Returns whether it has deleted the partition. */
bool hf_foreign_partition_drop(struct hf_apply_ctx *cx, struct hf_slice name);

#endif
