/* realm.h: routes whose commands run in the realm of a tenant. This header extends route.h.
 *
 * Such a command goes to the shard of the realm's slot, whatever its keys are, unless it is about the node. */
#ifndef HF_ROUTE_REALM_H
#define HF_ROUTE_REALM_H

#include "route/route.h"

/* Like hf_lane_bind, for all lanes. The route must have no commands if the realm changes. */
void hf_route_bind(struct hf_route *route, uint64_t realm);
uint64_t hf_route_realm(const struct hf_route *route);

#endif
