/* scram.h: the server's side of SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802), without channel binding. As in Kafka,
 * names and passwords are not normalized. No state, any thread. */
#ifndef HF_KAFKA_SCRAM_H
#define HF_KAFKA_SCRAM_H

#include "acl/kafka.h"
#include "coord/coord.h"

#define HF_SCRAM_ITERATIONS 4096 /* Kafka's default. Stored verifiers depend on it */

/* Writes the stored key and the server key, each of hf_scram_key_bytes like the salted password. */
void hf_scram_derive_keys(enum hf_scram_hash hash, const uint8_t *salted_password, uint8_t *out);
/* Appends a credential in the form of a reply of _verifiers, for hf_scram_verify. */
void hf_scram_put_credential(enum hf_scram_hash hash, const struct hf_credential *credential, struct hf_buf *out);

/* Takes several milliseconds. */
void hf_scram_make_verifier(struct hf_slice password, const uint8_t salt[HF_VERIFIER_SALT_BYTES],
                            struct hf_verifier *out);
/* Returns the salt in `stored`, a reply of _verifiers. If that is empty, it derives one from the cluster and the name:
 * all nodes then choose the same, and a challenge does not reveal whether a user exists. */
void hf_scram_salt(struct hf_slice stored, const char *cluster_id, struct hf_slice user,
                   uint8_t out[HF_VERIFIER_SALT_BYTES]);

/* Appends the user that the client's first message names. Returns false if the message is malformed, or asks for
 * channel binding, a delegation token or the identity of another user. */
bool hf_scram_read_first(struct hf_slice client_first, struct hf_buf *user);
/* Appends the server's first message, for a client_first that hf_scram_read_first has accepted. */
void hf_scram_challenge(struct hf_slice client_first, const char *server_nonce, struct hf_slice salt,
                        uint32_t iterations, struct hf_buf *out);

struct hf_scram_exchange {
    enum hf_scram_hash hash;
    struct hf_slice client_first, server_first;
    struct hf_slice stored; /* a reply of _verifiers */
};
/* Returns the verifier for which the client's final message has the proof, and appends the server's final message.
 * Otherwise returns NULL. */
const struct hf_verifier *hf_scram_verify(const struct hf_scram_exchange *exchange, struct hf_slice client_final,
                                          struct hf_buf *out);

#endif
