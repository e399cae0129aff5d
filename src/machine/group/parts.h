/* parts.h: sets of partitions. A set is a sorted array of little-endian u64: the topic's id << 16 | the partition. */
#ifndef HF_GROUP_PARTS_H
#define HF_GROUP_PARTS_H

#include "command/command.h"

static inline size_t parts_count(const struct hf_buf *set)
{
    return set->len / 8;
}
static inline uint64_t parts_at(const struct hf_buf *set, size_t i)
{
    return hf_load_u64(set->data + 8 * i);
}
static inline uint64_t part_topic(uint64_t part)
{
    return part >> 16;
}
static inline uint32_t part_index(uint64_t part)
{
    return part & 0xffff;
}
/* Returns the index after the last partition that has the same topic as the one at i. */
size_t parts_topic_end(const struct hf_buf *set, size_t i);
/* Returns the index of an element, or SIZE_MAX. */
size_t parts_find(const struct hf_buf *set, uint64_t part);
/* Makes a set of an array in any order and with duplicates. */
void parts_sort(struct hf_buf *set);
/* Replace the contents of `set`. */
void parts_copy(struct hf_buf *set, struct hf_slice from);
void parts_add(struct hf_buf *set, const struct hf_buf *other);
void parts_remove(struct hf_buf *set, const struct hf_buf *other);
void parts_intersect(struct hf_buf *set, const struct hf_buf *other);
bool parts_overlap(const struct hf_buf *a, const struct hf_buf *b);

/* The functions below require that HF_DATABASE_BROKER is selected, and omit deleted topics. */

void parts_drop_deleted(struct hf_buf *set, struct hf_store *store);
/* Replies with [[uuid, topic, [partition...]]...]. */
void parts_reply(const struct hf_buf *set, struct hf_store *store, struct hf_reply *out);
/* Appends the assignment of a classic consumer. */
void parts_encode(const struct hf_buf *set, struct hf_store *store, struct hf_buf *to);
/* Adds the array of topics with arrays of partitions that such an assignment or a subscription contains. */
void parts_decode(struct hf_buf *set, struct hf_store *store, struct hf_reader *in);

#endif
