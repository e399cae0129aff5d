/* proof.c: see proof.h. */
#include "peer/proof.h"

#include "base/assert.h"
#include "base/mem.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

static void hmac(struct hf_slice key, struct hf_slice text, uint8_t out[HF_PROOF_BYTES])
{
    unsigned len = 0;

    if (HMAC(EVP_sha256(), key.ptr, (int)key.len, text.ptr, text.len, out, &len) == NULL || len != HF_PROOF_BYTES)
        hf_fatal("libcrypto has no HMAC-SHA256");
}

void hf_secrets_init(struct hf_secrets *s, const struct hf_peer_secrets *config)
{
    size_t n = 0;

    *s = (struct hf_secrets){0};
    for (size_t i = 0; i < HF_PEER_SECRETS; i++)
        if (config->known[i] != NULL && config->known[i][0] != '\0')
            s->known[n++] = hf_strdup(config->known[i]);
    memcpy(s->seed, config->seed, sizeof(s->seed));
}

void hf_secrets_free(struct hf_secrets *s)
{
    for (size_t i = 0; i < HF_PEER_SECRETS; i++) {
        if (s->known[i] != NULL)
            OPENSSL_cleanse(s->known[i], strlen(s->known[i]));
        hf_free(s->known[i]);
    }
    *s = (struct hf_secrets){0};
}

void hf_secrets_nonce(struct hf_secrets *s, uint8_t out[HF_NONCE_BYTES])
{
    uint8_t digest[HF_PROOF_BYTES], number[8];

    hf_store_u64(number, ++s->n_nonces);
    hmac(hf_slice(s->seed, sizeof(s->seed)), hf_slice(number, sizeof(number)), digest);
    memcpy(out, digest, HF_NONCE_BYTES);
}

void hf_proof_make(const char *secret, enum hf_proof_role role, struct hf_slice hellos, struct hf_slice text,
                   uint8_t out[HF_PROOF_BYTES])
{
    static const char purpose[] = "holdfast peer proof 1";
    struct hf_buf b = {0};

    hf_buf_put(&b, purpose, sizeof(purpose));
    hf_buf_put_u8(&b, (uint8_t)role);
    hf_buf_put_slice(&b, hellos);
    hf_buf_put_slice(&b, text);
    hmac(hf_slice_str(secret), hf_buf_slice(&b), out);
    hf_buf_free(&b);
}

void hf_proof_put_all(struct hf_buf *out, const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos)
{
    uint8_t proof[HF_PROOF_BYTES];

    for (size_t i = 0; i < HF_PEER_SECRETS && s->known[i] != NULL; i++) {
        hf_proof_make(s->known[i], role, hellos, hf_slice(NULL, 0), proof);
        hf_buf_put(out, proof, sizeof(proof));
    }
}

const char *hf_proof_find(const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos,
                          struct hf_slice text, struct hf_slice proofs)
{
    const char *found = NULL;
    uint8_t proof[HF_PROOF_BYTES];

    for (size_t i = 0; i < HF_PEER_SECRETS && s->known[i] != NULL; i++) {
        hf_proof_make(s->known[i], role, hellos, text, proof);
        for (size_t at = 0; at + HF_PROOF_BYTES <= proofs.len; at += HF_PROOF_BYTES)
            if (CRYPTO_memcmp(proofs.ptr + at, proof, HF_PROOF_BYTES) == 0 && found == NULL)
                found = s->known[i];
    }
    return found;
}
