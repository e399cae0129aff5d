/* names.h: finds the root's topics and groups by a prefix, which the state cannot do. A node begins to keep their names
 * in memory at the first search. Loop thread only. */
#ifndef HF_BROKER_NAMES_H
#define HF_BROKER_NAMES_H

#include "broker/broker.h"

enum hf_names_kind { HF_NAMES_TOPICS, HF_NAMES_GROUPS, HF_NAMES_KINDS };

/* Calls cb for each name with this prefix that has existed in this node's shard since a log index, and possibly for
 * deleted ones. Returns false if cb does, or if the names are not known yet. */
bool hf_names_find(struct hf_broker *b, enum hf_names_kind kind, uint64_t index, struct hf_slice prefix,
                   bool (*cb)(void *data, struct hf_slice name), void *data);

#endif
