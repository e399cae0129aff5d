/* share.h: divides maxmemory among the shards by their use. It only computes. */
#ifndef HF_EVICTOR_SHARE_H
#define HF_EVICTOR_SHARE_H

#include "evictor/evictor.h"

/* `others` has an element for each of HF_SHARDS_MAX shards; that of this shard is zero. */

/* Returns the size to which this shard evicts: the total is `limit` if every larger shard that can evict does so too
 * (R550). It does not depend on the shard's own size, so reports that cross cause no further eviction. */
uint64_t share_with_eviction(uint64_t limit, const struct hf_shard_keys *others);
/* Returns the size that this shard may reach if it cannot evict. */
uint64_t share_without_eviction(uint64_t limit, const struct hf_shard_keys *others);

#endif
