/* keys.h: a map from keys to their last offsets. It stores 128-bit hashes, so its size does not depend on the keys. */
#ifndef HF_COMPACTOR_KEYS_H
#define HF_COMPACTOR_KEYS_H

#include "base/buf.h"

/* Set the first two fields and zero the others. */
struct key_map {
    uint64_t seed;
    uint32_t n_max;
    uint32_t n, n_slots;
    struct key_slot *slots;
};

/* Returns false, and does nothing, if the key is new and the map has n_max keys. */
bool key_map_put(struct key_map *m, struct hf_slice key, int64_t offset);
/* Returns -1 for an absent key. */
int64_t key_map_get(const struct key_map *m, struct hf_slice key);
void key_map_free(struct key_map *m);

#endif
