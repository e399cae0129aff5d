/* meter.h: counts the memory that the changes of a request need, and its work, and stops the request at a limit of
 * either. This header extends store.h.
 *
 * The counts depend only on the state and the calls of the current entry, so they are equal on all nodes (R371). That
 * of memory assumes that nothing is cached. A step of work is about 10 ns. Beyond a limit, the store behaves as if it
 * were poisoned: reads find nothing, and writes do nothing. Savepoints still work, and the caller must undo the
 * request. */
#ifndef HF_STORE_METER_H
#define HF_STORE_METER_H

#include "store/store.h"

#define HF_METRIC_OVER_BUDGET      "apply_refusals_total"
#define HF_METRIC_OVER_BUDGET_HELP "Requests that were refused because of apply-memory"
#define HF_METRIC_OVER_STEPS       "work_refusals_total"
#define HF_METRIC_OVER_STEPS_HELP  "Requests that were refused because of apply-steps or a tenant's max-steps"
#define HF_METRIC_STEPS            "work_steps_total"
#define HF_METRIC_STEPS_HELP       "Counted work of applied entries and of reads, in steps of about 10 ns"

#define HF_BYTES_A_STEP 64u /* that are copied, compared or hashed */

struct hf_meter {
    uint64_t limit_bytes; /* 0 = no memory is counted. Writes need a limit here to have one of steps */
    uint64_t bytes;
    uint64_t limit_steps; /* 0 = none */
    uint64_t steps;       /* up to the moment at which a limit was exceeded; limit_steps + 1 if it was that one */
    bool is_exceeded;
};

static inline bool hf_meter_is_over_steps(const struct hf_meter *m)
{
    return m->limit_steps != 0 && m->steps > m->limit_steps;
}

/* Replaces the meter, and returns the old one. If that was exceeded, the store works again, and the
 * changes of scripts that were made under both that meter and a savepoint are reverted. If both have a limit of
 * steps, the new one continues the count of the old one. */
struct hf_meter hf_store_swap_meter(struct hf_store *s, struct hf_meter next);
uint64_t hf_store_meter_limit(const struct hf_store *s);
/* Returns the steps that the request may still take, or UINT64_MAX without a limit. */
uint64_t hf_store_steps_left(const struct hf_store *s);
/* Whether the request, with this much more memory, has used less than a quarter of each limit. Work that can wait is
 * done only then, so that it does not make the request fail. */
bool hf_store_has_slack(const struct hf_store *s, uint64_t bytes);
/* Unlike other functions, the next two may be called during a visit. */
/* Whether the steps are within their limit, and the count leaves room for this much temporary memory. If not, the meter
 * is exceeded from now on. */
bool hf_store_fits(struct hf_store *s, uint64_t bytes);
/* Counts work that does not use the store, preferably before it is done. Returns false if the request must end. Only
 * the meter sees these steps, so they change nothing for a request without a limit of steps. */
bool hf_store_charge(struct hf_store *s, uint64_t steps);

#endif
