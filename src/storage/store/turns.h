/* turns.h: the turns that the root and the realms take in expiry (R855). Private to this folder.
 *
 * A *round* deletes in the order of expiry, but an owner *rests* for the remainder of the round after TURN_DELETIONS.
 * No round outlasts its call, so the result depends only on the state. The constants are replicated semantics. */
#ifndef HF_STORE_TURNS_H
#define HF_STORE_TURNS_H

#include "base/heap.h"
#include "base/shares.h"
#include "disk/row.h"

#define TURN_DELETIONS 4u
#define RESTING_MAX    64u /* ends the round */
/* Passing the rows of an owner costs a seek for each millisecond in which it has any. A round therefore reaches only
 * this far beyond its first deletion, divided by the number of resting owners (R857). */
#define ROUND_REACH_MS 240000

/* A zeroed round is new, and owns no memory. */
struct round {
    struct hf_tally deleted;
    unsigned n_resting;
    int64_t first_ms;
};

static inline bool round_rests(const struct round *r, uint64_t owner)
{
    return r->n_resting != 0 && hf_tally_of(&r->deleted, owner) == TURN_DELETIONS;
}
/* Counts n deletions of data that expired at this time. */
void round_count(struct round *r, uint64_t owner, unsigned n, int64_t at_ms);
/* Leaves a new round. */
void round_end(struct round *r);

/* The owner of a stored key is the realm in its prefix, read as big-endian, or else 0. Owners thus ascend with the
 * keys, and one seek passes all that an owner has at one time. That would also pass a key of the root with the same
 * prefix, so only the bytes decide (R856). */
static inline uint64_t owner_of_key(struct hf_slice key)
{
    uint64_t owner = 0;

    if (key.len != 0 && key.ptr[0] == REALM_MARK)
        for (size_t i = 1; i <= sizeof owner; i++)
            owner = owner << 8 | (i < key.len ? key.ptr[i] : 0);
    return owner;
}

/* The items of one owner. Unless it is empty, it is in a heap of owners, which is ordered by (first, owner). */
struct owned_heap {
    struct hf_heap items;
    uint64_t owner;
    int64_t first; /* the rank of its first item */
    uint32_t position;
};

/* Call after each change of h->items. `first` is ignored if there are none. */
void owners_update(struct hf_heap *owners, struct owned_heap *h, int64_t first);
/* Returns the first item of the first owner that does not rest, or NULL. */
void *owners_first(const struct hf_heap *owners, const struct round *r);

#endif
