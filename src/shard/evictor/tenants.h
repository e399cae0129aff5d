/* tenants.h: the leader's part of max-bytes. It evicts the keys of tenants with a policy, and delays the growing writes
 * of a tenant while eviction or the deletion of its flushed keys is behind (R658). Only apply refuses writes. */
#ifndef HF_EVICTOR_TENANTS_H
#define HF_EVICTOR_TENANTS_H

#include "dispatch/dispatch.h"

struct tenant_evictor;

/* All borrowed. */
struct tenant_evictor_parts {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_rights *rights;
    void (*on_usage_needed)(void *data); /* a tenant has an LRU or LFU policy; on every node */
    void *data;
};

struct tenant_evictor *tenant_evictor_open(const struct tenant_evictor_parts *parts, uint64_t seed);
/* These are like the functions in evictor.h. */
void tenant_evictor_on_role(struct tenant_evictor *e, uint64_t led_term);
void tenant_evictor_on_setting(struct tenant_evictor *e, struct hf_slice name);
void tenant_evictor_stop(struct tenant_evictor *e);
void tenant_evictor_close(struct tenant_evictor *e);

#endif
