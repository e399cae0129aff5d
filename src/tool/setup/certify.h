/* certify.h: creates a certificate authority (CA) and signs certificates, with keys on the curve P-256.
 * Single-threaded. */
#ifndef HF_SETUP_CERTIFY_H
#define HF_SETUP_CERTIFY_H

#include "base/buf.h"
#include "tls/pem.h"

#include <openssl/x509.h>

struct hf_authority {
    struct hf_pem file; /* may also contain its issuers and other CAs */
    X509 *certificate;  /* borrowed from the file */
    EVP_PKEY *key;
};

/* The subject of a certificate. */
struct hf_subject {
    const char *name;         /* the common name */
    const char *const *names; /* alternative names: host names and addresses */
    size_t n_names;
    bool is_server; /* it also accepts connections */
    uint32_t days;
};

/* These fill `why` on failure. `domain` is the domain of the nodes that the CA certifies. */
bool hf_authority_new(struct hf_authority *out, const char *domain, uint32_t days, char *why, size_t why_size);
bool hf_authority_load(struct hf_authority *out, const char *certificate_file, const char *key_file, char *why,
                       size_t why_size);
void hf_authority_free(struct hf_authority *a);
/* Writes the domain that the CA was created with, or "" for a CA that another tool created. */
void hf_authority_domain(const struct hf_authority *a, char *out, size_t cap);
/* Returns the earliest expiry of the CA and of its issuers in the same file. */
const ASN1_TIME *hf_authority_end(const struct hf_authority *a);
/* Appends all certificates of the CA's file in PEM form. */
bool hf_authority_text(const struct hf_authority *a, struct hf_buf *out);
/* Creates a key and its certificate in PEM form. The certificate expires no later than the CA. */
bool hf_authority_sign(const struct hf_authority *a, const struct hf_subject *subject, struct hf_buf *certificate,
                       struct hf_buf *key, char *why, size_t why_size);
bool hf_certificate_text(X509 *certificate, struct hf_buf *out);
bool hf_key_text(EVP_PKEY *key, struct hf_buf *out);

#endif
