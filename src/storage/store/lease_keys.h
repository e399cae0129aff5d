/* lease_keys.h: tests the names of all keys of a lease. This header extends store.h. */
#ifndef HF_STORE_LEASE_KEYS_H
#define HF_STORE_LEASE_KEYS_H

#include "store/store.h"

/* Reports whether the key passes. If so does every key that begins with the same n bytes, it may set *prefix_len to n,
 * which saves reading those. It must not call the store. */
typedef bool hf_key_test(void *data, struct hf_slice key, size_t *prefix_len);

enum hf_lease_keys { HF_LEASE_EMPTY, HF_LEASE_PASSES, HF_LEASE_FAILS };

/* The result and the counted work are equal on all nodes, but the order and the number of the calls are not. */
enum hf_lease_keys hf_store_lease_test(struct hf_store *s, uint64_t id, hf_key_test *test, void *data);

#endif
