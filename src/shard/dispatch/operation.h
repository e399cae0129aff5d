/* operation.h: the clients of OPERATE commands. This header extends dispatch.h. */
#ifndef HF_DISPATCH_OPERATION_H
#define HF_DISPATCH_OPERATION_H

#include "dispatch/dispatch.h"

/* Returns a number for the lane of this operation, which no other lane of its dispatcher gets. */
uint64_t hf_operation_lane(const struct hf_operation *op);
/* Reports whether the client of that lane is still connected. It visits all lanes. */
bool hf_dispatcher_has_lane(const struct hf_dispatcher *d, uint64_t lane);

#endif
