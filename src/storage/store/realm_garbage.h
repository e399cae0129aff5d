/* realm_garbage.h: the age of a realm's flushed keys, which are deleted oldest first. This header extends realms.h. */
#ifndef HF_STORE_REALM_GARBAGE_H
#define HF_STORE_REALM_GARBAGE_H

#include "store/realms.h"

/* Returns the log time of the earliest flush whose keys are not all deleted, or INT64_MAX. */
int64_t hf_store_realm_flushed_ms(struct hf_store *s, uint64_t id);

#endif
