/* usage.h: how recently and how often keys were used, for the LRU and LFU policies of maxmemory. The table is
 * approximate, bounded, and not part of the state, so no result of an entry may depend on it. Unless noted otherwise,
 * only the thread that uses the store may call these functions. */
#ifndef HF_STORE_USAGE_H
#define HF_STORE_USAGE_H

#include "base/env.h"
#include "store/store.h"

struct hf_usage;

/* Any thread, while no store uses the table. hf_usage_free accepts NULL. */
struct hf_usage *hf_usage_new(struct hf_env *env, uint64_t seed);
void hf_usage_free(struct hf_usage *u);

struct hf_usage_rules {
    bool is_by_frequency; /* LFU */
    uint32_t log_factor;  /* each increment of a frequency needs this many more uses than the previous one */
    uint32_t decay_min;   /* a frequency decreases by one in this many minutes; 0 = never */
};
/* From now on the store records all writes in u, which it borrows. NULL ends the recording. */
void hf_store_track_usage(struct hf_store *s, struct hf_usage *u, const struct hf_usage_rules *rules);
/* Records a read of an existing key in the selected database. */
void hf_store_note_read(struct hf_store *s, struct hf_slice key);

struct hf_use {
    bool is_known;     /* false: not used since the table was created, or displaced by keys that are used more */
    uint8_t frequency; /* logarithmic, as in Redis; 0 if unknown */
    uint64_t idle_ms;  /* if unknown, the age of the table; 0 without a table */
};
struct hf_use hf_store_use_of(const struct hf_store *s, struct hf_slice key);
/* Orders known uses by the rules: the key with the highest result is evicted first. It is below 2^48. */
uint64_t hf_use_coldness(struct hf_use use, bool is_by_frequency);

/* Every node applies all writes, but serves only some reads. The nodes therefore exchange reports, which have one
 * record for each key that was read since the previous report. Records can be concatenated, repeated and lost. */
#define HF_USAGE_RECORD_BYTES 5u
bool hf_usage_has_report(const struct hf_usage *u); /* any thread */
/* Appends the records. Both functions require a table. */
void hf_store_take_usage(struct hf_store *s, struct hf_buf *report);
void hf_store_merge_usage(struct hf_store *s, struct hf_slice report);

#endif
