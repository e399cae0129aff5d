/* placement.h: the commands that change the map, fork a state, and delete the data of other shards. */
#ifndef HF_PLACEMENT_PLACEMENT_H
#define HF_PLACEMENT_PLACEMENT_H

#include "command/command.h"

extern const struct hf_command hf_commands_shard[];
extern const struct hf_command hf_commands_placement_internal[];
extern const struct hf_command hf_commands_fork_internal[];

#endif
