/* share.c: see share.h. */
#include "evictor/share.h"

#include "map/map.h"

uint64_t share_without_eviction(uint64_t limit, const struct hf_shard_keys *others)
{
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++)
        if (others[k].is_fixed)
            limit -= others[k].bytes < limit ? others[k].bytes : limit;
    return limit;
}

/* Each round divides what the shards below the share leave unused, so the share only rises. */
uint64_t share_with_eviction(uint64_t limit, const struct hf_shard_keys *others)
{
    uint64_t total = share_without_eviction(limit, others), share = 0, before;

    do {
        uint64_t rest = total, n_large = 1;

        for (uint32_t k = 0; k < HF_SHARDS_MAX; k++) {
            if (others[k].is_fixed)
                continue;
            if (others[k].bytes > share)
                n_large++;
            else
                rest -= others[k].bytes;
        }
        before = share;
        share = rest / n_large;
    } while (share != before);
    return share;
}
