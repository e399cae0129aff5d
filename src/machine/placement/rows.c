/* rows.c: HF.SHARD. */
#include "placement/placement.h"

const struct hf_command hf_commands_shard[] = {{.name = NULL}};
const struct hf_command hf_commands_placement_internal[] = {{.name = NULL}};
