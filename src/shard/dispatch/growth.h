/* growth.h: lets shard/evictor delay the writes that add data to a tenant with max-bytes. This header extends
 * dispatch.h. */
#ifndef HF_DISPATCH_GROWTH_H
#define HF_DISPATCH_GROWTH_H

#include "dispatch/dispatch.h"

struct hf_growth_guard {
    void *data;
    /* The write waits for hf_dispatcher_wake_growing unless this returns true. With goes_first, the estimates of the
     * writes in flight do not count. */
    bool (*admit)(void *data, uint64_t realm, bool evicts, bool goes_first);
    /* In a realm that evicts: an admitted write with this estimate has started, or has ended. */
    void (*count)(void *data, uint64_t realm, uint64_t bytes, bool has_ended);
};
/* Borrows the guard. With NULL, all writes start. */
void hf_dispatcher_set_growth_guard(struct hf_dispatcher *d, const struct hf_growth_guard *guard);

#endif
