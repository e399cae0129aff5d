/* deletions.h: what the state remembers of keys that no longer exist, for WATCH. This header extends store.h. Nothing
 * is remembered below HF_LEVEL_REDIS_8. The results are equal on all nodes. They can be too high, but never too low. */
#ifndef HF_STORE_DELETIONS_H
#define HF_STORE_DELETIONS_H

#include "store/store.h"

/* The version that the expiry of a field gives its hash in this entry. No command has the position 0xffff. */
#define HF_EXPIRY_VERSION(index) ((index) << 16 | 0xffff)

/* Returns the index of the last entry that wrote this absent key before it expired or was deleted; 0 = none. */
uint64_t hf_store_last_written(struct hf_store *s, struct hf_slice key);
/* Returns the index of the last entry that flushed or swapped the selected database; 0 = none. */
uint64_t hf_store_last_replaced(const struct hf_store *s);

#endif
