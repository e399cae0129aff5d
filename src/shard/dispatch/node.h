/* node.h: the first argument of HF.NODE, which is "node" or "shard/node". */
#ifndef HF_DISPATCH_NODE_H
#define HF_DISPATCH_NODE_H

#include "base/util.h"

#include <string.h>

/* Removes the shard from *name and returns it. Returns UINT64_MAX if there is none. */
static inline uint64_t hf_node_take_shard(struct hf_slice *name)
{
    const uint8_t *slash = name->len != 0 ? memchr(name->ptr, '/', name->len) : NULL;
    size_t n = slash != NULL ? (size_t)(slash - name->ptr) : 0;
    int64_t shard;

    if (n == 0 || !hf_parse_int64(hf_slice(name->ptr, n), &shard) || shard < 0)
        return UINT64_MAX;
    *name = hf_slice(slash + 1, name->len - n - 1);
    return (uint64_t)shard;
}

#endif
