/* victims.h: chooses the keys to evict. Runs on the state thread, between entries. */
#ifndef HF_EVICTOR_VICTIMS_H
#define HF_EVICTOR_VICTIMS_H

#include "command/limit.h"
#include "store/sample.h"

/* Zero-initialize it, and seed prng. */
struct victims {
    struct hf_prng prng;
    uint64_t share; /* of maxmemory */
    /* Results. */
    struct hf_buf payload; /* of HF_OP_EVICT; empty if no key was chosen */
    uint64_t bytes;        /* the size of the chosen keys */
    bool is_exhausted;     /* no key can be evicted */
    /* private */
    struct hf_sampler sampler;
    enum hf_policy policy;
    bool was_empty;
};

/* Chooses keys whose deletion brings the store below its share, or as many as one step allows. */
void victims_choose(struct victims *v, struct hf_store *s);
void victims_free(struct victims *v);

static inline bool policy_needs_usage(enum hf_policy policy)
{
    return hf_policy_is_lfu(policy) || policy == HF_POLICY_ALLKEYS_LRU || policy == HF_POLICY_VOLATILE_LRU;
}

#endif
