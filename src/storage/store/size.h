/* size.h: the size of keys and values, which maxmemory limits. It is the sum over the keys of all numbered databases,
 * including expired keys that are not deleted yet, and does not depend on the cache or on the shape of trees.
 *
 * The size is not part of the replicated state: a node may still be measuring a database of an earlier release. No
 * result of an entry may depend on hf_store_size. */
#ifndef HF_STORE_SIZE_H
#define HF_STORE_SIZE_H

#include "store/store.h"

/* Added to the bytes of each key, and of each item of a collection. They approximate the space in the database. */
#define HF_SIZE_PER_KEY  48u
#define HF_SIZE_PER_ITEM 12u

struct hf_size {
    uint64_t bytes;
    bool is_partial; /* some keys are not measured yet, so the true size is larger */
};

/* O(1). Omits databases that FLUSHDB is emptying. */
struct hf_size hf_store_size(const struct hf_store *s);
/* The size of a key in the selected database, or 0 if it is absent or has expired. It is equal on all nodes, and reads
 * one row. */
uint64_t hf_store_key_size(struct hf_store *s, struct hf_slice key);
/* Between entries: measures about n_max more keys, if the size is partial. */
void hf_store_size_some(struct hf_store *s, uint64_t n_max);

/* Whether the leader found the size above its limit when it proposed the command that is being applied. The entry
 * carries this fact, so scripts may depend on it. Like the selected database, it is the context of a command. */
void hf_store_set_full(struct hf_store *s, bool is_full);
bool hf_store_is_full(const struct hf_store *s);

#endif
