/* holder.h: holds the writes of several shards at one instant, for a restore point (command/point.h). No shard waits
 * for a slower one: it is released meanwhile, and held again when the slower one is ready (R560). Loop thread. */
#ifndef HF_DISTRIBUTOR_HOLDER_H
#define HF_DISTRIBUTOR_HOLDER_H

#include "mesh/mesh.h"

struct hf_write_holder;

/* `error` is empty after success. After an error, the holder releases the shards. */
typedef void hf_write_holder_cb(void *data, struct hf_slice error);

struct hf_hold {
    uint64_t id; /* of the point, which must be new */
    uint32_t n_shards;
    uint64_t without; /* the bits of the shards that a partial point omits */
    /* A whole point is then completed by `resume`. A partial one is already complete. */
    hf_write_holder_cb *cb;
    void *data;
};

struct hf_write_holder *hf_write_holder_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh);
/* Any remaining holds expire. h may be NULL. */
void hf_write_holder_close(struct hf_write_holder *h);
/* Replaces any earlier point. */
void hf_write_holder_begin(struct hf_write_holder *h, const struct hf_hold *hold);
/* Releases the shards, which makes the point void where it is not complete. cb is not called any more. */
void hf_write_holder_cancel(struct hf_write_holder *h);

#endif
