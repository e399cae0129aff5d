/* slots.h: the hash slots of Redis Cluster, by which everything is placed in a shard. Any thread. */
#ifndef HF_MAP_SLOTS_H
#define HF_MAP_SLOTS_H

#include "base/buf.h"

#include <stdint.h>

#define HF_KEY_SLOTS 16384u

/* The hash slot of a name: the CRC-16 of the text inside the first {} if that is not empty, else of the whole name. It
 * places SQL databases, tags and topics, and clients of Redis Cluster assume it for keys. */
uint32_t hf_hash_slot(struct hf_slice name);
bool hf_has_hash_tag(struct hf_slice name);

/* Where the keys without a hash tag are. The first split makes the choice final. */
enum hf_untagged {
    HF_UNTAGGED_SPREAD,   /* in their hash slots */
    HF_UNTAGGED_TOGETHER, /* in slot 0 */
};
#define HF_UNTAGGED_CHOICES 2u
/* The hash slot of "default". With HF_UNTAGGED_TOGETHER it stays in shard 0, and counts as slot 0 (R510). */
#define HF_DEFAULT_SLOT 5718u

const char *hf_untagged_name(enum hf_untagged untagged);
/* Returns false and keeps *out unless the text is such a name. */
bool hf_untagged_parse(struct hf_slice text, enum hf_untagged *out);

/* The slot as which a hash slot counts in a command. Negative numbers are returned unchanged. */
static inline int32_t hf_effective_slot(int32_t slot, enum hf_untagged untagged)
{
    return untagged == HF_UNTAGGED_TOGETHER && slot == (int32_t)HF_DEFAULT_SLOT ? 0 : slot;
}

/* The slot of a key, a lock or a shard channel. */
uint32_t hf_key_slot(struct hf_slice key, enum hf_untagged untagged);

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
