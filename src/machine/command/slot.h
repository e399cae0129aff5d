/* slot.h: the slot that a command uses, which selects its shard. Any thread. */
#ifndef HF_COMMAND_SLOT_H
#define HF_COMMAND_SLOT_H

#include "command/command.h"
#include "map/slots.h"

enum {
    HF_SLOT_NONE = -1,    /* any shard can run it */
    HF_SLOT_SEVERAL = -2, /* with several shards, it fails with HF_ERR_CROSSSLOT */
    HF_SLOT_ALL = -3,     /* HF_CMD_EVERY_SHARD */
};
#define HF_ERR_CROSSSLOT "CROSSSLOT Keys in request don't hash to the same slot"

/* Returns the slot of a command whose arity was checked, including its nested commands, or one of the values above. */
int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args);

#endif
