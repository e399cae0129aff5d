/* proof.h: how two nodes prove to each other that they know the cluster's secret, without saying it. Internal to peer;
 * pure code (no sockets, no clock).
 *
 * Each hello has a nonce, which is never used again. A proof is the HMAC-SHA256, by the secret, of the role of the side
 * that proves, of both hellos as they were sent, and of what it says with the proof. So it holds for this one link: for
 * its nonces, cluster, nodes, data directories, addresses and channel. A recording of it proves nothing later, and one
 * side's proof is not the other's. */
#ifndef HF_PEER_PROOF_H
#define HF_PEER_PROOF_H

#include "base/buf.h"
#include "peer/peer.h"

#define HF_PROOF_BYTES 32u
#define HF_NONCE_BYTES 16u

enum hf_proof_role { HF_PROOF_OF_DIALER = 1, HF_PROOF_OF_LISTENER = 2 };

struct hf_secrets {
    char *known[HF_PEER_SECRETS]; /* [0] is the present one; NULL = none */
    uint8_t seed[HF_PEER_SEED_BYTES];
    uint64_t n_nonces;
};

void hf_secrets_init(struct hf_secrets *s, const struct hf_peer_secrets *config);
void hf_secrets_free(struct hf_secrets *s);
static inline bool hf_secrets_has_any(const struct hf_secrets *s)
{
    return s->known[0] != NULL;
}
/* Another one each time, and none that can be foretold without the seed. */
void hf_secrets_nonce(struct hf_secrets *s, uint8_t out[HF_NONCE_BYTES]);

/* hellos: both, that of the dialer first, each behind its length (hf_buf_put_slice). */
void hf_proof_make(const char *secret, enum hf_proof_role role, struct hf_slice hellos, struct hf_slice text,
                   uint8_t out[HF_PROOF_BYTES]);
/* One proof after the other, by every secret that is known. */
void hf_proof_put_all(struct hf_buf *out, const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos);
/* The known secret by which one of these proofs was made, NULL = none. Takes as long wherever they differ. */
const char *hf_proof_find(const struct hf_secrets *s, enum hf_proof_role role, struct hf_slice hellos,
                          struct hf_slice text, struct hf_slice proofs);

#endif
