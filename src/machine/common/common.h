/* common.h: the common log, by which the other shards copy the common state of shard 0. */
#ifndef HF_COMMON_COMMON_H
#define HF_COMMON_COMMON_H

#include "command/command.h"

extern const struct hf_command hf_commands_common_internal[];

/* Converts the state of a parent into that of its child with this id. */
void hf_common_become_child(struct hf_apply_ctx *cx, uint32_t shard);

#endif
