/* space.h: the disk space that a new replica needs in addition to min-free-disk. */
#ifndef HF_MAP_SPACE_H
#define HF_MAP_SPACE_H

#include <stdint.h>

#define HF_REPLICA_FIXED_BYTES (128u << 20) /* the ballast and the journal */

static inline uint64_t hf_space_for_copy(uint64_t copy_bytes)
{
    return copy_bytes + copy_bytes / 16 + HF_REPLICA_FIXED_BYTES;
}

#endif
