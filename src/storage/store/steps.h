/* steps.h: limits on what one entry deletes at once, from HF_LEVEL_STEPS on. This header extends store.h. All functions
 * are for entries, and their results are part of the replicated semantics.
 *
 * The keys of a flushed database of the root occupy one of the 16 places until later entries have deleted them. While
 * too few places are unused, they must be deleted at once. `bytes_max` limits the memory for that in the whole entry;
 * 0 = no limit. */
#ifndef HF_STORE_STEPS_H
#define HF_STORE_STEPS_H

#include "store/store.h"

/* Adds to the memory for this entry's deletions at once. Returns false and does nothing if it would exceed bytes_max.
 */
bool hf_store_spend(struct hf_store *s, uint64_t bytes, uint64_t bytes_max);
/* Whether hf_store_reserve can fail. */
bool hf_store_is_emptying(const struct hf_store *s);
/* Call before keys are added to a database. Returns false if it has no place yet. If they are added regardless, the
 * entry deletes all flushed keys. */
bool hf_store_reserve(struct hf_store *s, unsigned database, uint64_t bytes_max);

#endif
