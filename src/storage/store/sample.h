/* sample.h: samples of the keys that may be evicted, from all numbered databases. Samples differ between nodes, so no
 * result of an entry may depend on them. */
#ifndef HF_STORE_SAMPLE_H
#define HF_STORE_SAMPLE_H

#include "store/store.h"

/* Locks and keys on leases coordinate clients, so only their owners and their expiry may end them. */
static inline bool hf_row_is_evictable(const struct hf_row *row)
{
    return row->type != HF_TYPE_LOCK && row->lease == 0;
}

enum hf_sample_kind {
    HF_SAMPLE_ANY,
    HF_SAMPLE_VOLATILE, /* keys with an expiry */
    HF_SAMPLE_SOONEST,  /* the keys that expire first */
};

/* The start of the next sample. Zero-initialize it, and use it for one kind only. */
struct hf_sampler {
    uint64_t hash;
    int64_t due_ms; /* with due_key: in the database's index of expiry times */
    struct hf_buf due_key;
    uint64_t durable_index;   /* at which the index had no evictable key before that */
    uint32_t heap, n_changed; /* in the heaps of changed rows */
    uint32_t n_ends[2];       /* of the stored and the changed rows, reached since the last evictable key */
    bool is_skipping;         /* the last sample of the index found nothing, and realms have expiring keys */
};
/* Leaves a zeroed sampler. */
void hf_sampler_free(struct hf_sampler *sampler);

/* Called with the key's database selected. It may call only hf_store_selected and hf_store_use_of. */
typedef void (*hf_sample_cb)(void *data, struct hf_slice key, const struct hf_row *row);
/* Visits about n live, evictable keys, each at most once. The work is O(n), so a sample may be empty although such keys
 * exist. Returns false if this call and earlier ones have searched all keys without finding any. Between entries. */
bool hf_store_sample(struct hf_store *s, struct hf_sampler *sampler, enum hf_sample_kind kind, uint32_t n,
                     hf_sample_cb cb, void *data);
/* Deletes a live key, and counts it as evicted. */
void hf_store_evict(struct hf_store *s, struct hf_slice key);

#endif
