/* operation.c: see operation.h. */
#include "dispatch/operation.h"
#include "dispatch/internal.h"

uint64_t hf_operation_lane(const struct hf_operation *op)
{
    return ((const struct hf_dispatch_req *)op->data)->lane->id;
}

bool hf_dispatcher_has_lane(const struct hf_dispatcher *d, uint64_t lane)
{
    HF_LIST_EACH (const struct hf_lane, other, &d->lanes, in_lanes)
        if (other->id == lane)
            return !other->is_closed;
    return false;
}
