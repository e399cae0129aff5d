/* pem.h: certificates and keys from PEM files, in any encoding that base/text.h reads. For this folder and the tool,
 * which use OpenSSL themselves. Any thread that may wait for a disk. */
#ifndef HF_TLS_PEM_H
#define HF_TLS_PEM_H

#include <openssl/x509.h>
#include <stdbool.h>

/* The certificates of one file, in its order. Other blocks, and text between blocks, are skipped. */
struct hf_pem {
    STACK_OF(X509) * certificates; /* at least one */
    bool is_damaged;               /* they are followed by a block that is incomplete or cannot be decoded */
    bool has_trusted_form;         /* TRUSTED CERTIFICATE */
};

/* On failure `why` names the file and the cause, and `out` is empty. */
bool hf_pem_read(const char *path, struct hf_pem *out, char *why, size_t why_size);
void hf_pem_free(struct hf_pem *pem);
/* password: "" = none; NULL = prompt on the terminal if the key needs one. Returns NULL on failure, with `why`. */
EVP_PKEY *hf_pem_read_key(const char *path, const char *password, char *why, size_t why_size);

/* The candidate that has signed x, borrowed; of several, the one that expires last. NULL if there is none, or if x is
 * self-signed. candidates may be NULL. */
X509 *hf_pem_find_issuer(const STACK_OF(X509) * candidates, X509 *x);

#endif
