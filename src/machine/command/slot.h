/* slot.h: the slot that a command uses, which selects its shard. Any thread. */
#ifndef HF_COMMAND_SLOT_H
#define HF_COMMAND_SLOT_H

#include "base/stats.h"
#include "command/command.h"
#include "map/slots.h"

enum {
    HF_SLOT_NONE = -1,      /* any shard can run it */
    HF_SLOT_SEVERAL = -2,   /* with several shards, it fails with HF_ERR_CROSSSLOT */
    HF_SLOT_ALL = -3,       /* HF_CMD_EVERY_SHARD */
    HF_SLOT_ONE_SHARD = -4, /* it has or contains HF_CMD_ONE_SHARD, and fails with HF_ERR_ONE_SHARD */
    HF_SLOT_TOPICS = -5,    /* it depends on the definitions of topics (placed.h) */
    HF_SLOT_OF_KEYS = -6,   /* only from hf_command.slot: its keys decide after all */
};
#define HF_ERR_CROSSSLOT "CROSSSLOT Keys in request don't hash to the same slot"
#define HF_ERR_ONE_SHARD "ERR this command is not available in a cluster with several shards"
/* FUNCTION DELETE. The cluster port does not report it if there are several shards. */
#define HF_ERR_NO_LIBRARY "ERR Library not found"

/* Returns the slot of a command whose arity was checked, including its nested commands, or one of the values above. */
int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args, enum hf_untagged untagged);
/* Returns the slot of a command that uses both, neither of which is HF_SLOT_TOPICS. */
int32_t hf_slot_join(int32_t a, int32_t b);
/* Returns the hash slot of all keys with this prefix, or HF_SLOT_SEVERAL. */
int32_t hf_prefix_slot(struct hf_slice prefix);

/* Returns false if hf_command_slot is never HF_SLOT_SEVERAL or HF_SLOT_ONE_SHARD for this row. */
static inline bool hf_command_may_cross_slots(const struct hf_command *cmd)
{
    return cmd->keys.first != cmd->keys.last || cmd->visit != NULL || (cmd->flags & HF_CMD_ONE_SHARD) ||
           (cmd->keys.count_at | cmd->keys.store_from | cmd->keys.streams_from) != 0;
}

#define HF_METRIC_CROSS_SLOT "cross_slot_commands_total"
/* Returns the counter for the name of a command, or for "script" or "trigger". The call is slow. */
struct hf_counter *hf_cross_slot_counter(struct hf_stats *st, const char *name);

#endif
