/* internal.h: declarations private to this folder. */
#ifndef HF_CIPHER_INTERNAL_H
#define HF_CIPHER_INTERNAL_H

#include "cipher/cipher.h"

#define KEY_BYTES    32u
#define KEY_ID_BYTES 8u

struct key {
    uint8_t secret[KEY_BYTES], id[KEY_ID_BYTES];
};

struct hf_keys {
    char *name; /* of the file */
    char first_id[HF_KEY_ID_SIZE];
    size_t n;
    struct key items[];
};

/* keys.c. Returns NULL if no key has this ID, which is in hex. */
const struct key *cipher_find(const struct hf_keys *keys, const char *id);
/* Computes HMAC-SHA-256 over a label of four letters and two more strings, of which `a` has a fixed size. */
void cipher_derive(const struct key *key, const char *label, struct hf_slice a, struct hf_slice b,
                   uint8_t out[KEY_BYTES]);

#endif
