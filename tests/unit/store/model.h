/* model.h: a naive keyspace with leases and sessions in plain arrays, and a sequence of random entries that drives both
 * it and a store. An entry depends only on (seed, index), so a store that lost its tail can replay the same entries,
 * and stores with different settings can be compared. */
#ifndef HF_TESTS_STORE_MODEL_H
#define HF_TESTS_STORE_MODEL_H

#include "store/store.h"

#define MODEL_KEYS     160u
#define MODEL_ENTRIES  4000u
#define MODEL_SETTINGS 6u
#define MODEL_LEASES   10u
#define MODEL_SESSIONS 8u
#define MODEL_KEPT     16u /* results of one session */

struct model_key {
    bool present;
    uint64_t version;
    int64_t expires_at_ms;
    unsigned lease; /* 1-based, 0 = none: then the expiry is the key's own */
    uint32_t value_len;
};

/* Present until hf_store_expire has removed it. */
struct model_lease {
    bool present;
    int64_t ttl_ms, expires_at_ms;
};

struct model_session {
    bool present;
    int64_t ttl_ms, expires_at_ms;
    uint64_t lowest_seq;
    unsigned n;
    struct model_result {
        uint64_t seq, version;
        uint32_t len;
    } kept[MODEL_KEPT];
};

struct model {
    uint64_t seed;
    uint64_t index;
    int64_t log_time_ms;
    struct model_key keys[MODEL_KEYS];
    struct model_lease leases[MODEL_LEASES];
    struct model_session sessions[MODEL_SESSIONS];
    uint64_t settings[MODEL_SETTINGS];   /* version that wrote it, 0 = absent */
    uint64_t results[MODEL_ENTRIES + 1]; /* checksum of the results of entry i; 0 = not applied yet */
};

bool model_live(const struct model *m, const struct model_key *k);
void model_init(struct model *m, uint64_t seed);
/* Bytes of key number i: some empty, long or binary. Borrowed until the next call with the same buffer. */
struct hf_slice model_key_bytes(unsigned i, struct hf_buf *buf);
/* Applies the entry after the store's applied index. A replayed entry is checked against its first results, a new one
 * against the model. */
void model_apply(struct model *m, struct hf_store *s);
/* Checks that everything visible in the store matches the model. The store must be at the model's index. */
void model_compare(const struct model *m, struct hf_store *s);

#endif
