/* slots.h: the hash slots of Redis Cluster, by which everything is placed in a shard. Any thread. */
#ifndef HF_MAP_SLOTS_H
#define HF_MAP_SLOTS_H

#include "base/buf.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_KEY_SLOTS 16384u

/* The hash slot of a key: the CRC-16 of the text inside the first {} if that is not empty, else of the whole key. */
uint32_t hf_key_slot(struct hf_slice key);

/* A set of slots. Zeroed, it is empty. */
struct hf_slots {
    uint8_t bits[HF_KEY_SLOTS / 8];
};

static inline bool hf_slots_have(const struct hf_slots *s, uint32_t slot)
{
    return (s->bits[slot / 8] >> slot % 8 & 1) != 0;
}

static inline void hf_slots_add(struct hf_slots *s, uint32_t slot)
{
    s->bits[slot / 8] |= (uint8_t)(1u << slot % 8);
}

uint32_t hf_slots_count(const struct hf_slots *s);
/* Finds the first range of consecutive slots at or after `from`. Returns false if there is none. */
bool hf_slots_next_range(const struct hf_slots *s, uint32_t from, uint32_t *first, uint32_t *last);
/* Appends ascending ranges, as in "0-99,200,300-16383". */
void hf_slots_format(const struct hf_slots *s, struct hf_buf *out);
/* Accepts such ranges in any order. Returns false for an empty or malformed text. */
bool hf_slots_parse(struct hf_slice text, struct hf_slots *out);

#endif
