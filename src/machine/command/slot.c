/* slot.c: see slot.h. */
#include "command/slot.h"

int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args)
{
    int32_t slot = cmd->flags & HF_CMD_COMMON ? 0 : HF_SLOT_NONE;

    if (cmd->slot)
        return cmd->slot(args);
    if (cmd->flags & HF_CMD_EVERY_SHARD)
        return HF_SLOT_ALL;
    for (uint32_t at = 0; hf_command_next_key(cmd, args, &at);) {
        int32_t own = (int32_t)hf_key_slot(args->at[at]);

        if (slot != HF_SLOT_NONE && own != slot)
            return HF_SLOT_SEVERAL;
        slot = own;
    }
    return slot;
}
