/* layout.h: the positions of a batch's fields, and its integer encodings. */
#ifndef HF_BATCH_LAYOUT_H
#define HF_BATCH_LAYOUT_H

#include "base/buf.h"

enum {
    AT_BASE_OFFSET = 0,
    AT_LENGTH = 8,
    AT_LEADER_EPOCH = 12,
    AT_MAGIC = 16,
    AT_CRC = 17,
    AT_ATTRIBUTES = 21,
    AT_LAST_OFFSET_DELTA = 23,
    AT_BASE_TIMESTAMP = 27,
    AT_MAX_TIMESTAMP = 35,
    AT_PRODUCER_ID = 43,
    AT_PRODUCER_EPOCH = 51,
    AT_BASE_SEQUENCE = 53,
    AT_COUNT = 57,
};

#define MAGIC 2

static inline uint16_t load_be16(const uint8_t *p)
{
    return __builtin_bswap16(hf_load_u16(p));
}

static inline uint32_t load_be32(const uint8_t *p)
{
    return __builtin_bswap32(hf_load_u32(p));
}

static inline uint64_t load_be64(const uint8_t *p)
{
    return __builtin_bswap64(hf_load_u64(p));
}

static inline void store_be16(uint8_t *p, uint16_t v)
{
    hf_store_u16(p, __builtin_bswap16(v));
}

static inline void store_be32(uint8_t *p, uint32_t v)
{
    hf_store_u32(p, __builtin_bswap32(v));
}

static inline void store_be64(uint8_t *p, uint64_t v)
{
    hf_store_u64(p, __builtin_bswap64(v));
}

/* The checksum that the batch at `bytes` should have. */
uint32_t hf_batch_checksum(const uint8_t *bytes);

#endif
