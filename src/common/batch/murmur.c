/* murmur.c: Austin Appleby's 32-bit MurmurHash2, with the seed of Kafka's Java client. */
#include "batch/batch.h"

#define SEED       0x9747b28cu
#define MULTIPLIER 0x5bd1e995u

uint32_t hf_murmur2(struct hf_slice key)
{
    uint32_t hash = SEED ^ (uint32_t)key.len;
    size_t i = 0;

    for (; i + 4 <= key.len; i += 4) {
        uint32_t word = hf_load_u32(key.ptr + i) * MULTIPLIER;

        hash = hash * MULTIPLIER ^ (word ^ word >> 24) * MULTIPLIER;
    }
    if (i < key.len) {
        for (unsigned shift = 0; i < key.len; i++, shift += 8)
            hash ^= (uint32_t)key.ptr[i] << shift;
        hash *= MULTIPLIER;
    }
    hash = (hash ^ hash >> 13) * MULTIPLIER;
    return hash ^ hash >> 15;
}
