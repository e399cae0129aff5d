/* realm.h: lanes whose commands run in the realm of a tenant. This header extends dispatch.h. */
#ifndef HF_DISPATCH_REALM_H
#define HF_DISPATCH_REALM_H

#include "dispatch/dispatch.h"

/* All commands that are submitted from now on run in this realm. With 0, each runs in that of its carrier. Returns the
 * lane. */
struct hf_lane *hf_lane_bind(struct hf_lane *lane, uint64_t realm);

/* Returns the realm of the client whose OPERATE command this is. */
static inline uint64_t hf_operation_realm(const struct hf_operation *op)
{
    return ((const struct hf_dispatch_req *)op->data)->context.carrier.realm;
}

#endif
