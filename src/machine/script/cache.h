/* cache.h: the internal commands with which a node copies a script from EVAL into the cache of another shard. */
#ifndef HF_SCRIPT_CACHE_H
#define HF_SCRIPT_CACHE_H

#include "command/command.h"
#include "command/ops.h"

/* `_script-text sha1` returns the script, or null. */
#define HF_COMMAND_SCRIPT_TEXT "_script-text"
/* `_script-cache script` caches it as EVAL does, without running it, and replies as SCRIPT LOAD does. */
#define HF_COMMAND_SCRIPT_CACHE "_script-cache"
#define HF_OP_SCRIPT_CACHE      (HF_OP_FIRST_PLACEMENT + 19) /* bytes script */

extern const struct hf_command hf_commands_script_internal[];

#define HF_SCRIPT_ID_BYTES 20u
/* Computes the SHA-1 of a script. Returns false if it is too long to be cached. Any thread. */
bool hf_script_identify(struct hf_slice script, uint8_t id[HF_SCRIPT_ID_BYTES]);

/* hf_command.seems_to_read of EVALSHA or FCALL, for a realm. Any thread. */
bool hf_script_seems_to_read(uint64_t realm, const struct hf_command *row, const struct hf_args *args);

#endif
