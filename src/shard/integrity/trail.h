/* trail.h: the digests of the state at recent log indexes, in a form that lets two nodes compare any range of indexes
 * with one number. That number is the sum of a hash of (index, digest) over the range, so it does not depend on where
 * either trail begins. Nodes of different releases must compute the same number. */
#ifndef HF_INTEGRITY_TRAIL_H
#define HF_INTEGRITY_TRAIL_H

#include <stddef.h>
#include <stdint.h>

/* A trail has the latest HF_TRAIL_INDEXES indexes (1 MiB). For members that lag further, it also has the latest
 * HF_TRAIL_MARKS multiples of HF_TRAIL_MARK_EVERY as single indexes (128 KiB). */
#define HF_TRAIL_INDEXES    (1u << 17)
#define HF_TRAIL_MARKS      (1u << 14)
#define HF_TRAIL_MARK_EVERY 1024u

/* Both ends are included. {0, 0} is no range. */
struct hf_range {
    uint64_t from, to;
};

struct hf_trail_ring {
    uint64_t *at;
    uint64_t cap, n_added;
};

/* All zero is an empty trail. */
struct hf_trail {
    uint64_t start, last; /* the first and the last index that were added */
    struct hf_trail_ring totals, marks;
};

/* Frees the memory and leaves an empty trail. */
void hf_trail_clear(struct hf_trail *t);
/* An index that does not follow the last one starts a new trail. Index 0 is not recorded. */
void hf_trail_add(struct hf_trail *t, uint64_t index, const uint8_t digest[16]);
/* Whether the trail has this digest at this index. */
bool hf_trail_has(const struct hf_trail *t, uint64_t index, const uint8_t digest[16]);
/* False if the trail does not cover the range. */
bool hf_trail_sum(const struct hf_trail *t, struct hf_range range, uint64_t *sum);
/* The range that others may ask about. It omits the oldest indexes, which could be gone before a question arrives. */
struct hf_range hf_trail_offer(const struct hf_trail *t);

#endif
