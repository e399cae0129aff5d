/* census.h: the sizes of a shard's realms, with their totals and rankings, for metrics. It reads each realm once, and
 * then only those that change. It is not replicated. One thread at a time may use it. */
#ifndef HF_TENANT_CENSUS_H
#define HF_TENANT_CENSUS_H

#include "store/realms.h"

struct hf_census;

/* Of one realm, or of all. */
struct hf_census_sums {
    uint64_t n_realms;
    uint64_t n_live, keys, bytes, max_bytes; /* of live realms in the shard's slots */
    uint64_t n_near_limit;                   /* of those: at 90 % of max_bytes, or with an eviction policy at 100 % */
    uint64_t key_bytes, sql_bytes;           /* of those, and of hidden ones */
    uint64_t staged_bytes, garbage_bytes;
};

enum hf_census_order { HF_CENSUS_LARGEST, HF_CENSUS_FULLEST, HF_CENSUS_ORDERS };
#define HF_CENSUS_RANKS 20u

struct hf_census *hf_census_open(void);
void hf_census_close(struct hf_census *c);
/* On the thread that has the store: reads a bounded number of realms, and returns that number. */
uint32_t hf_census_step(struct hf_census *c, struct hf_store *s);
/* Reports whether the last step has ended a round, which covers all changes before its first step. */
bool hf_census_is_complete(const struct hf_census *c);

struct hf_census_sums hf_census_totals(const struct hf_census *c);
/* All zeros for an unknown realm. */
struct hf_census_sums hf_census_of(const struct hf_census *c, uint64_t realm);
/* Gets the first live realms, and returns their number. Only those with a limit can be the fullest. */
uint32_t hf_census_rank(struct hf_census *c, enum hf_census_order order, uint64_t realms[HF_CENSUS_RANKS]);

#endif
