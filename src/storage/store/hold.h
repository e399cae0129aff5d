/* hold.h: the hold on expiry, for a cluster that follows a Redis server.
 *
 * Only the source knows whether a key has really expired, because it may have extended the key in a command that is
 * still in transit. As on a Redis replica, an overdue key or item is therefore invisible to clients, but it is not
 * deleted, and the commands of the source still see it. Realms, leases, their keys, and sessions are not affected. */
#ifndef HF_STORE_HOLD_H
#define HF_STORE_HOLD_H

#include "store/store.h"

/* The hold is a replicated setting, and may change only between begin and end. */
#define HF_SETTING_HOLD "expiry.held"
void hf_store_hold_expiry(struct hf_store *s, bool is_held);
bool hf_store_is_expiry_held(struct hf_store *s);

/* While this is set, overdue keys and items are live. It must be cleared before the command ends. */
void hf_store_set_following(struct hf_store *s, bool is_following);
bool hf_store_is_following(const struct hf_store *s);
/* Whether a key or item with this expiry, which must not be 0, would expire immediately. */
bool hf_store_is_overdue(const struct hf_store *s, int64_t expires_at_ms);

#endif
