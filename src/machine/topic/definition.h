/* definition.h: the definitions of topics as values of the common log (common/common.h). The functions select
 * HF_DATABASE_BROKER themselves.
 *
 *   a topic's id   bytes name, u64 salt, u64 revision, u32 partitions, bytes overrides, and the floors of
 *                  state.h to the end; empty if it does not exist
 *   id 0           u64 last id that a topic has received; empty before the first topic */
#ifndef HF_TOPIC_DEFINITION_H
#define HF_TOPIC_DEFINITION_H

#include "command/command.h"

/* Appends the value. */
void hf_definition_read(struct hf_store *s, uint64_t id, struct hf_buf *out);
/* For a value that is not empty. */
bool hf_definition_is_valid(uint64_t id, struct hf_slice value);
/* Stores a valid value, and creates the partitions that this shard keeps. */
void hf_definition_write(struct hf_apply_ctx *cx, uint64_t id, struct hf_slice value);
/* Deletes the topic with its partitions, if it exists. */
void hf_definition_remove(struct hf_apply_ctx *cx, uint64_t id);
/* Appends each id that has a value as u64, in ascending order. */
void hf_definition_list(struct hf_store *s, struct hf_buf *ids);

#endif
