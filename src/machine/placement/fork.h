/* fork.h: the part of a split that concerns the state of the parent's learners. For the thread that has the store. */
#ifndef HF_PLACEMENT_FORK_H
#define HF_PLACEMENT_FORK_H

#include "command/command.h"
#include "command/ops.h"

/* u32 shard: makes the state that of this child. Its nodes append the entry themselves (datadir/convert.c). */
#define HF_OP_FORK (HF_OP_FIRST_PLACEMENT + 18)

/* While a split is pending: the index of the entry with which this shard received it, a space, and the child's
 * incarnation in hex. It differs between shards. */
#define HF_SETTING_SPLIT_INDEX "shard.split"

/* Maintains that setting. Call at the end of each entry that has changed a setting. */
void hf_fork_end_entry(struct hf_store *s, uint64_t index);
/* Returns 0 if no split is pending. */
uint64_t hf_fork_split_index(struct hf_store *s);

#endif
