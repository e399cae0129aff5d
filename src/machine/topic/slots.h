/* slots.h: the slots of a topic's partitions, for the rows that have `placing` (command/placed.h). */
#ifndef HF_TOPIC_SLOTS_H
#define HF_TOPIC_SLOTS_H

#include "command/placed.h"

/* Selects the broker's database itself. */
struct hf_definition hf_topic_definition(struct hf_store *s, struct hf_slice name);
/* Returns HF_SLOT_NONE if there is no such partition and the topic has no tag. */
int32_t hf_partition_slot(const struct hf_definition *topic, int64_t partition);
/* Returns the slot of all partitions, or HF_SLOT_ALL if they have several. */
int32_t hf_whole_topic_slot(const struct hf_definition *topic);

#endif
