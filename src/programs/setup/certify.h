/* certify.h: an authority and the certificates that it signs, with keys on the curve P-256. One thread. */
#ifndef HF_SETUP_CERTIFY_H
#define HF_SETUP_CERTIFY_H

#include "base/buf.h"
#include "tls/pem.h"

#include <openssl/x509.h>
#include <stdbool.h>

struct hf_authority {
    struct hf_pem file; /* may also contain its issuers, and other authorities */
    X509 *certificate;  /* borrowed from the file */
    EVP_PKEY *key;
};

/* What is certified. */
struct hf_subject {
    const char *name;         /* the common name */
    const char *const *names; /* alternative ones: host names and addresses */
    size_t n_names;
    bool is_server; /* others connect to it as well */
    uint32_t days;
};

/* On failure these say why. domain: whose nodes it certifies. */
bool hf_authority_new(struct hf_authority *out, const char *domain, uint32_t days, char *why, size_t why_size);
bool hf_authority_load(struct hf_authority *out, const char *certificate_file, const char *key_file, char *why,
                       size_t why_size);
void hf_authority_free(struct hf_authority *a);
/* The domain that it was made with; "" = it is another's. */
void hf_authority_domain(const struct hf_authority *a, char *out, size_t cap);
/* When it expires, or an issuer of it in its file if that is earlier. */
const ASN1_TIME *hf_authority_end(const struct hf_authority *a);
/* All certificates of its file, in PEM form. */
bool hf_authority_text(const struct hf_authority *a, struct hf_buf *out);
/* A new key and its certificate, in PEM form. The certificate expires no later than the authority. */
bool hf_authority_sign(const struct hf_authority *a, const struct hf_subject *subject, struct hf_buf *certificate,
                       struct hf_buf *key, char *why, size_t why_size);
bool hf_key_text(EVP_PKEY *key, struct hf_buf *out);

#endif
