/* realm_changes.h: reports which realms have changed, to one consumer. This is not replicated. */
#ifndef HF_STORE_REALM_CHANGES_H
#define HF_STORE_REALM_CHANGES_H

#include "store/realms.h"

/* Appends, once each, the u64 ids of the realms whose size, state or record may have changed since the last call.
 * Returns false at the first call on a store, which starts the recording. */
bool hf_store_take_changed_realms(struct hf_store *s, struct hf_buf *ids);

#endif
