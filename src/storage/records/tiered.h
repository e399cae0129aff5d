/* tiered.h: the format of a segment's object in the tier, and the keys that objects need. Any thread.
 *
 * An object named NAME.seg has the bytes of the segment. One named NAME.KEY.seg, where KEY is the ID of a key, is
 * encrypted with that key (HF_LEVEL_TIER_KEY). The state has the name, so whoever can write to the store cannot make a
 * reader accept another key, or clear text.
 *
 * An encrypted object is a sequence of pieces. Each seals HF_TIERED_PIECE_BYTES of the segment, or the rest, as
 * cipher/cipher.h describes. Its context is the u64 position in the segment and the name of the object, so every piece
 * has its own AES key and cannot be moved. A range is read with one request, without any other part of the object.
 * Each upload has a new random salt, even if it repeats a name. */
#ifndef HF_RECORDS_TIERED_H
#define HF_RECORDS_TIERED_H

#include "cipher/cipher.h"
#include "object/object.h"

#define HF_TIERED_PIECE_BYTES (64u << 10)
#define HF_TIERED_SUFFIX      ".seg"

/* Returns false if the object with this name is not encrypted. `id` may be NULL. */
bool hf_tiered_key_id(const char *name, char id[HF_KEY_ID_SIZE]);
/* The size of the object of a segment with this length, which is not 0. */
uint64_t hf_tiered_bytes(const char *name, uint64_t length);

/* These are like `put` and `get` of the store, in terms of the segment's bytes. `keys` may be NULL. They return
 * HF_E_LOCKED, without a request, if it lacks the key of the object. */
HF_MUST_CHECK int hf_tiered_put(struct hf_object_store *store, const struct hf_keys *keys, const char *name,
                                const struct hf_object_source *segment, struct hf_object_call *call);
/* After HF_E_CORRUPT, `into` has the bytes of the pieces that are intact. */
HF_MUST_CHECK int hf_tiered_get(struct hf_object_store *store, const struct hf_keys *keys, const char *name,
                                uint64_t position, void *into, size_t n, struct hf_object_call *call);

/* The objects that need a key. An upload counts once it has succeeded or was abandoned. */
struct hf_tiered_use {
    char id[HF_KEY_ID_SIZE];
    uint64_t n_objects; /* of segments */
    uint64_t n_unused;  /* abandoned, but not deleted yet */
};
/* Gets the key at this rank among all that have ever named an object, or returns false. It reads the state, like the
 * functions of the segment table. */
struct hf_store;
bool hf_tiered_use_at(struct hf_store *s, uint64_t rank, struct hf_tiered_use *out);

/* Like hf_strerror, for the error of a block that may be in the tier. */
const char *hf_tiered_strerror(int err);

#endif
