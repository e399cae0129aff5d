/* victims.c: see victims.h. Like Redis, a step samples maxmemory-samples keys for each victim. All victims of a step
 * come from one sample, which takes the place of Redis' pool. */
#include "evictor/victims.h"

#include "base/mem.h"
#include "command/stored_map.h"
#include "store/hold.h"
#include "store/realms.h"
#include "store/size.h"
#include "store/usage.h"

#include <stdlib.h>

#define SAMPLE_KEYS_MIN 32u
#define SAMPLE_KEYS_MAX 8192u /* take a few milliseconds */
/* Samples are ranges of hashes. Evicting most of each would crowd the remaining keys into a part of the row cache. */
#define SAMPLES_MIN       3u
#define SAMPLE_BYTES_MAX  (16u << 20) /* of keys; further ones are left out */
#define PAYLOAD_BYTES_MAX (1u << 20)  /* likewise */
/* A step frees this part of the limit in addition, so that not every write needs a step of its own. */
#define SLACK_DIVISOR   200u
#define SLACK_BYTES_MAX (256u << 10)

struct candidate {
    uint64_t coldness; /* the highest is evicted first */
    uint64_t version;
    size_t key_at, key_len;
    unsigned database;
};

struct pool {
    struct victims *v;
    struct hf_store *s;
    struct hf_buf candidates, keys;
    bool is_sharded;
    struct hf_slots slots; /* whose keys may be evicted then */
    enum hf_untagged untagged;
};

static enum hf_sample_kind kind_of(enum hf_policy policy)
{
    if (policy == HF_POLICY_VOLATILE_TTL)
        return HF_SAMPLE_SOONEST;
    return policy >= HF_POLICY_VOLATILE_LRU ? HF_SAMPLE_VOLATILE : HF_SAMPLE_ANY;
}

static uint64_t coldness_of(const struct pool *p, struct hf_slice key, const struct hf_row *row)
{
    enum hf_policy policy = p->v->policy;
    struct hf_use use;

    if (policy == HF_POLICY_VOLATILE_TTL)
        return UINT64_MAX - (uint64_t)row->expires_at_ms;
    if (!policy_needs_usage(policy))
        return hf_prng_next(&p->v->prng);
    use = hf_store_use_of(p->s, key);
    /* Keys without a known use go first, in the order in which they were written. */
    return use.is_known ? hf_use_coldness(use, hf_policy_is_lfu(policy)) : UINT64_MAX - row->version;
}

static void add_candidate(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct pool *p = data;
    struct candidate c = {coldness_of(p, key, row), row->version, p->keys.len, key.len, hf_store_selected(p->s)};

    if (p->keys.len > SAMPLE_BYTES_MAX || (p->is_sharded && !hf_slots_have(&p->slots, hf_key_slot(key, p->untagged))))
        return;
    hf_buf_put(&p->candidates, &c, sizeof c);
    hf_buf_put(&p->keys, key.ptr, key.len);
}

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;

    if (x->coldness != y->coldness)
        return x->coldness > y->coldness ? -1 : 1;
    if (x->version != y->version)
        return x->version < y->version ? -1 : 1;
    return (x->key_at > y->key_at) - (x->key_at < y->key_at);
}

static void take_coldest(struct pool *p, const struct hf_limit *limit, uint32_t samples, uint64_t excess)
{
    struct victims *v = p->v;
    struct candidate *at = (void *)p->candidates.data;
    size_t n = p->candidates.len / sizeof *at;

    qsort(at, n, sizeof *at, compare_candidates);
    hf_buf_put_u64(&v->payload, limit->bytes);
    hf_buf_put_u8(&v->payload, (uint8_t)limit->policy);
    for (size_t i = 0; i * samples < n && v->bytes < excess && v->payload.len < PAYLOAD_BYTES_MAX; i++) {
        struct hf_slice key = hf_slice(at[i].key_len != 0 ? p->keys.data + at[i].key_at : NULL, at[i].key_len);

        hf_store_select(p->s, at[i].database);
        v->bytes += hf_store_key_size(p->s, key);
        hf_buf_put_u8(&v->payload, (uint8_t)at[i].database);
        hf_buf_put_u64(&v->payload, at[i].version);
        hf_buf_put_slice(&v->payload, key);
    }
    hf_store_select(p->s, 0);
}

static uint64_t count_keys(struct hf_store *s)
{
    return hf_store_entered(s) != 0 ? hf_store_realm_size(s, hf_store_entered(s)).keys : hf_store_meta(s)->keys;
}

/* The sampler of a realm is short-lived, so it must not always begin with the same keys. */
static void restart_sampler(struct victims *v, const struct hf_store *s)
{
    hf_sampler_free(&v->sampler);
    if (hf_store_entered(s) != 0)
        v->sampler.hash = hf_prng_next(&v->prng);
}

void victims_choose(struct victims *v, struct hf_store *s)
{
    struct hf_limit limit = hf_limit_of(s);
    uint64_t size = hf_store_size(s).bytes, slack = v->share / SLACK_DIVISOR, excess, n;
    uint32_t samples = limit.samples > SAMPLES_MIN ? limit.samples : SAMPLES_MIN;
    struct pool p = {.v = v, .s = s};

    v->payload.len = 0;
    v->bytes = 0;
    v->is_exhausted = false;
    if (limit.bytes == 0 || limit.policy == HF_POLICY_NOEVICTION || size <= v->share)
        return;
    /* Later commands of a followed source may need any key of the root. */
    v->is_exhausted = hf_store_entered(s) == 0 && hf_store_is_expiry_held(s);
    if (v->is_exhausted)
        return;
    if (v->policy != limit.policy)
        restart_sampler(v, s);
    v->policy = limit.policy;
    p.is_sharded = hf_stored_served_slots(s, &p.slots);
    p.untagged = hf_stored_untagged(s);
    excess = size - v->share + (slack < SLACK_BYTES_MAX ? slack : SLACK_BYTES_MAX);
    n = (excess / (size / (count_keys(s) + 1) + 1) + 1) * samples;
    /* After an empty sample, the search for the rare evictable keys should not take many steps. */
    n = n > SAMPLE_KEYS_MAX || v->was_empty ? SAMPLE_KEYS_MAX : n < SAMPLE_KEYS_MIN ? SAMPLE_KEYS_MIN : n;
    v->is_exhausted = !hf_store_sample(s, &v->sampler, kind_of(limit.policy), (uint32_t)n, add_candidate, &p);
    v->was_empty = p.candidates.len == 0;
    if (!v->was_empty)
        take_coldest(&p, &limit, samples, excess);
    hf_buf_free(&p.candidates);
    hf_buf_free(&p.keys);
}

void victims_free(struct victims *v)
{
    hf_buf_free(&v->payload);
    hf_sampler_free(&v->sampler);
}
