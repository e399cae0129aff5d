/* ownership.h: what one slot is to a shard, found without decoding the map. Any thread. */
#ifndef HF_MAP_OWNERSHIP_H
#define HF_MAP_OWNERSHIP_H

#include "base/buf.h"

enum hf_ownership {
    HF_OWNED,
    HF_WAITING, /* the shard keeps the slot's data, but does not serve it yet, as on both sides of a pending split */
    HF_FOREIGN,
};

/* `value` is that of HF_SETTING_MAP. */
enum hf_ownership hf_map_decode_ownership(struct hf_slice value, uint32_t shard, uint32_t slot);
/* Returns the shard that has the slot, which during a split is the parent. */
uint32_t hf_map_decode_owner(struct hf_slice value, uint32_t slot);

#endif
