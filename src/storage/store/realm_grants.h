/* realm_grants.h: the leases and sessions of realms. This header extends realms.h.
 *
 * Each belongs to the realm in which it was created. The functions on leases and sessions see only those of the entered
 * realm or of the root, and watch.h reports only the root's (R655). The limits in store.h apply to the root. */
#ifndef HF_STORE_REALM_GRANTS_H
#define HF_STORE_REALM_GRANTS_H

#include "store/realms.h"

#define HF_REALMS_GRANTS_MAX (1u << 20) /* leases of all realms together, and as many sessions */

/* Stored results, counted as in store.h. Once half of the room for all realms is used, only realms below
 * HF_REALM_RESULT_BYTES_MIN get more, so that a few of them cannot take it all. */
#define HF_REALM_RESULT_BYTES_MAX  (4ull << 20)
#define HF_REALM_RESULT_BYTES_MIN  (32ull << 10)
#define HF_REALMS_RESULT_BYTES_MAX (256ull << 20)

/* Returns the stored form of an id, which hf_row.lease and hf_store_attach use. A realm's ids are revisions of its own
 * shard, and may equal those that the root has from shard 0. */
static inline uint64_t hf_store_grant_id(const struct hf_store *s, uint64_t id)
{
    return hf_store_entered(s) != 0 ? id ^ HF_LEASE_IN_REALM : id;
}

/* In the root: stores the reply to a blocking command of a realm in the session of a node, where it counts only
 * towards the limits of that realm (R656). Such a command cannot be refused, so it may use HF_REALM_RESULT_BYTES_MAX
 * twice. Further results are stored without their replies. */
void hf_store_session_keep_for(struct hf_store *s, uint64_t realm, uint64_t id, uint64_t seq, struct hf_slice reply);

/* End at most n_max leases or sessions of the entered realm, and return true if none is left. The second also deletes
 * what hf_store_session_keep_for has stored. */
bool hf_store_leases_end_some(struct hf_store *s, uint32_t n_max);
bool hf_store_sessions_close_some(struct hf_store *s, uint32_t n_max);

#endif
