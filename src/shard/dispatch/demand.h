/* demand.h: refuses a write before the log if applying it could not be kept within apply-memory and apply-steps
 * (command/budget.h). */
#ifndef HF_DISPATCH_DEMAND_H
#define HF_DISPATCH_DEMAND_H

#include "command/budget.h"
#include "dispatch/dispatch.h"

/* For hf_demand_refuses. */
bool hf_demand_exceeds(struct hf_dispatcher *d, const struct hf_dispatch_req *req, const struct hf_plan *plan,
                       struct hf_reply *out);

/* Reports whether this plan of the request exceeds the limits of this node's shard, and if so appends the error. */
static inline bool hf_demand_refuses(struct hf_dispatcher *d, const struct hf_dispatch_req *req,
                                     const struct hf_plan *plan, struct hf_reply *out)
{
    return plan->demand.bytes > HF_DEMAND_BYTES_MIN && hf_demand_exceeds(d, req, plan, out);
}

#endif
