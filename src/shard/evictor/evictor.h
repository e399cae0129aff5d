/* evictor.h: keeps the size of keys and values at maxmemory. Under an LRU or LFU policy, every node records the use of
 * keys and reports its reads to the others. The leader chooses victims, proposes their deletion, and decides whether
 * writes that add data start, wait or fail. Loop thread only.
 *
 *   evictor.c   the steps on the state thread, the proposals, and the reports
 *   victims.c   the choice of keys
 *   share.c     the part of maxmemory that one of several shards may use
 *   gate.c      the admission of writes
 *   tenants.c   the same duties for the max-bytes of tenants */
#ifndef HF_EVICTOR_EVICTOR_H
#define HF_EVICTOR_EVICTOR_H

#include "dispatch/dispatch.h"

struct hf_evictor;

/* Borrows all arguments. */
struct hf_evictor *hf_evictor_open(struct hf_env *env, struct hf_state *state, struct hf_proposer *proposer,
                                   struct hf_dispatcher *dispatcher, struct hf_rights *rights, uint64_t seed);

/* What the leaders of several shards exchange (quota/shards.c). */
struct hf_shard_keys {
    uint64_t bytes;
    bool is_fixed;    /* the shard cannot evict */
    uint8_t policy;   /* under which it cannot */
    uint8_t n_shards; /* in its map; a size from before a split may include the keys of the child */
};
struct hf_shard_keys hf_evictor_own_keys(const struct hf_evictor *e);
void hf_evictor_set_keys(struct hf_evictor *e, uint32_t shard, struct hf_shard_keys keys);

/* The functions below accept NULL, except for hf_evictor_on_role. */

/* led_term is 0 unless this node is the leader. */
void hf_evictor_on_role(void *data, uint64_t led_term);
void hf_evictor_on_setting(void *data, struct hf_slice name, struct hf_slice value);
/* The size or the limit may have changed. */
void hf_evictor_on_change(struct hf_evictor *e);
/* Call it before the state is closed. */
void hf_evictor_stop(struct hf_evictor *e);
/* Call it after the state and the proposer are closed. */
void hf_evictor_close(struct hf_evictor *e);

#endif
