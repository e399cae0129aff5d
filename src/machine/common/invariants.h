/* invariants.h: the conditions that the stored common log satisfies. For the thread that has the store. */
#ifndef HF_COMMON_INVARIANTS_H
#define HF_COMMON_INVARIANTS_H

#include "store/store.h"

/* Returns the text of the first condition that is violated, or NULL. */
const char *hf_common_broken_invariant(struct hf_store *s);

#endif
