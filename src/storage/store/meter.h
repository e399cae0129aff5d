/* meter.h: counts the memory that the changes of a request need, and stops the request at a limit. This header extends
 * store.h.
 *
 * The count assumes that nothing is cached. It depends only on the state and the calls of the current entry, so it is
 * equal on all nodes (R371). Beyond the limit, the store behaves as if it were poisoned: reads find nothing, and writes
 * do nothing. Savepoints still work, and the caller must undo the request. */
#ifndef HF_STORE_METER_H
#define HF_STORE_METER_H

#include "store/store.h"

#define HF_METRIC_OVER_BUDGET      "apply_refusals_total"
#define HF_METRIC_OVER_BUDGET_HELP "Requests that were refused because of apply-memory"

struct hf_meter {
    uint64_t limit_bytes; /* 0 = nothing is counted */
    uint64_t bytes;
    bool is_exceeded;
};

/* Within an entry: replaces the meter, and returns the old one. If that was exceeded, the store works again, and the
 * changes of scripts that were made under both that meter and a savepoint are reverted. */
struct hf_meter hf_store_swap_meter(struct hf_store *s, struct hf_meter next);
uint64_t hf_store_meter_limit(const struct hf_store *s);
/* Whether the count leaves room for this much temporary memory. If not, the meter is exceeded from now on. Unlike other
 * functions, it may be called during a visit of items. */
bool hf_store_fits(struct hf_store *s, uint64_t bytes);

#endif
