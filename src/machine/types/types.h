/* types.h: the commands on the Redis data types. Each file covers one topic and contains its plan, apply and read
 * handlers and its array of rows, which ends with a row without a name. */
#ifndef HF_TYPES_TYPES_H
#define HF_TYPES_TYPES_H

#include "command/command.h"
#include "command/pause.h"
#include "command/subscription.h"

extern const struct hf_command hf_commands_key[];
extern const struct hf_command hf_commands_database[];
extern const struct hf_command hf_commands_string[];
extern const struct hf_command hf_commands_hash[];
extern const struct hf_command hf_commands_hash_expiry[];
extern const struct hf_command hf_commands_list[];
extern const struct hf_command hf_commands_set[];
extern const struct hf_command hf_commands_set_algebra[];
extern const struct hf_command hf_commands_zset[];
extern const struct hf_command hf_commands_zset_range[];
extern const struct hf_command hf_commands_zset_algebra[];
extern const struct hf_command hf_commands_bitmap[];
extern const struct hf_command hf_commands_bitfield[];
extern const struct hf_command hf_commands_hyperlog[];
extern const struct hf_command hf_commands_lcs[];
extern const struct hf_command hf_commands_geo[];
extern const struct hf_command hf_commands_sort[];
extern const struct hf_command hf_commands_blocking[];
extern const struct hf_command hf_commands_publish[];
extern const struct hf_command hf_commands_watch[];
extern const struct hf_command hf_commands_conditional[];
extern const struct hf_command hf_commands_holdfast[];

/* Rows that clients cannot name (hf_command_internal). */
extern const struct hf_command hf_commands_internal[];
extern const struct hf_command hf_commands_internal_evict[];
extern const struct hf_command hf_commands_internal_database[];
extern const struct hf_command hf_commands_internal_take[];
extern const struct hf_command hf_commands_internal_publish[];

/* The handlers of CLIENT PAUSE and CLIENT UNPAUSE. */
int hf_plan_pause(struct hf_plan *plan, const struct hf_args *args);
void hf_apply_pause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
int hf_plan_unpause(struct hf_plan *plan, const struct hf_args *args);
void hf_apply_unpause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Returns the pause at this log time, with until_ms 0 if there is none. */
struct hf_pause hf_pause_in_effect(struct hf_store *store, int64_t now_ms);

/* Visits the names that have subscribers according to the state, in byte order. */
void hf_subscribers_list(struct hf_store *store, enum hf_subscription kind,
                         void (*cb)(void *data, struct hf_slice name), void *data);

/* Estimates the memory that the elements of a collection use, for MEMORY USAGE. */
uint64_t hf_items_memory(struct hf_read_ctx *cx, struct hf_slice key);

#endif
