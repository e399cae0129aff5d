/* bulk.h: changes of many items that work on whole tree nodes. This header extends items.h.
 *
 * Each function returns false if it has done and counted nothing, and the caller must then change the items one at a
 * time. They always do so below HF_LEVEL_WORK, because they count less work and memory than that. */
#ifndef HF_STORE_BULK_H
#define HF_STORE_BULK_H

#include "store/items.h"

/* Copies a collection, without its expiry or lease, to the absent key `to`. Declines if any of its items expires. */
bool hf_store_items_copy(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version);
/* Removes n existing members of a sorted set from this rank on, but not all of them. Declines if n is small. */
bool hf_store_scores_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n);

#endif
