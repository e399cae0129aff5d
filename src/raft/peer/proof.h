/* proof.h: how two nodes prove to each other that they know the cluster's secret without revealing it. Internal to
 * peer; uses no sockets and no clock.
 *
 * Each hello has a nonce that is never reused. A proof is the HMAC-SHA256, keyed with the secret, of the prover's role,
 * both hellos as they were sent, and any text that accompanies the proof. So it is valid only for this link, with its
 * nonces, cluster, nodes, data directories, addresses and channel. It cannot be replayed, or reflected to its
 * sender. */
#ifndef HF_PEER_PROOF_H
#define HF_PEER_PROOF_H

#include "base/buf.h"
#include "peer/peer.h"

#define HF_PROOF_BYTES 32u
#define HF_NONCE_BYTES 16u

enum hf_proof_role { HF_PROOF_OF_DIALER = 1, HF_PROOF_OF_LISTENER = 2 };

struct hf_secrets {
    char *known[HF_PEER_SECRETS]; /* [0] is the current one; NULL = none */
    uint8_t seed[HF_PEER_SEED_BYTES];
    uint64_t n_nonces;
};

void hf_secrets_init(struct hf_secrets *s, const struct hf_peer_secrets *config);
void hf_secrets_free(struct hf_secrets *s);
static inline bool hf_secrets_has_any(const struct hf_secrets *s)
{
    return s->known[0] != NULL;
}
/* Generates a new nonce, which cannot be predicted without the seed. */
void hf_secrets_nonce(struct hf_secrets *s, uint8_t out[HF_NONCE_BYTES]);

/* `hellos` has both hellos, the dialer's first, each preceded by its length (hf_buf_put_slice). */
void hf_proof_make(const char *secret, enum hf_proof_role role, struct hf_slice hellos, struct hf_slice text,
                   uint8_t out[HF_PROOF_BYTES]);
/* Appends one proof for each known secret. */
void hf_proof_put_all(struct hf_buf *out, const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos);
/* Returns the known secret that produced one of these proofs, or NULL. The comparison takes constant time. */
const char *hf_proof_find(const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos,
                          struct hf_slice text, struct hf_slice proofs);

#endif
