/* hash.h: the incremental XXH3-128 hash of a file. Internal to snapshot. One thread at a time may use a state. */
#ifndef HF_SNAPSHOT_HASH_H
#define HF_SNAPSHOT_HASH_H

#include <stddef.h>
#include <stdint.h>

struct hf_file_hash; /* opaque, because the library's state needs special alignment */

struct hf_file_hash *hf_file_hash_new(void);
void hf_file_hash_free(struct hf_file_hash *h);
void hf_file_hash_reset(struct hf_file_hash *h);
void hf_file_hash_feed(struct hf_file_hash *h, const void *bytes, size_t n);
/* Returns the hash of the bytes so far. More may be added afterwards. */
void hf_file_hash_get(const struct hf_file_hash *h, uint8_t out[16]);

#endif
