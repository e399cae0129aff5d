/* absent.h: shard 0 marks a shard that has stopped following the common log as absent. That shard cannot use the leases
 * that were granted after the mark until it has received the end of the mark, so their revocation need not wait for it
 * (R472). */
#ifndef HF_COMMON_ABSENT_H
#define HF_COMMON_ABSENT_H

#include "command/command.h"

/* Common. For each shard, the revision of its mark or 0, and a space. */
#define HF_SETTING_ABSENT        "shard.absent"
#define HF_COMMAND_COMMON_ABSENT "_common-absent" /* the bits of all absent shards */

/* Returns the shards, as bits, that were marked before this revision. Any thread. */
uint64_t hf_absent_decode(struct hf_slice value, uint64_t revision);
/* The shards that cannot use this lease yet, and whether this is one of them. */
uint64_t hf_absent_shards(struct hf_store *s, uint64_t lease);
bool hf_absent_defers(struct hf_store *s, uint64_t lease);

#endif
