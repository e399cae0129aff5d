/* pem.h: reads certificates and keys from PEM files, in any encoding that base/text.h accepts. For this folder and the
 * tool, which use OpenSSL directly. The functions are thread-safe and may block on the disk. */
#ifndef HF_TLS_PEM_H
#define HF_TLS_PEM_H

#include <openssl/x509.h>

/* The certificates of one file, in its order. Other blocks, and text between blocks, are skipped. */
struct hf_pem {
    STACK_OF(X509) * certificates; /* at least one */
    bool is_damaged;               /* they are followed by a block that is incomplete or cannot be decoded */
    bool has_trusted_form;         /* TRUSTED CERTIFICATE */
};

/* On failure `why` names the file and the cause, and `out` is empty. */
bool hf_pem_read(const char *path, struct hf_pem *out, char *why, size_t why_size);
void hf_pem_free(struct hf_pem *pem);
/* The password is "" for none, or NULL to prompt on the terminal if the key needs one. On failure, returns NULL and
 * fills `why`. */
EVP_PKEY *hf_pem_read_key(const char *path, const char *password, char *why, size_t why_size);

/* Returns the candidate that signed x, borrowed; if several did, the one that expires last. Returns NULL if there is
 * none or x is self-signed. `candidates` may be NULL. */
X509 *hf_pem_find_issuer(const STACK_OF(X509) * candidates, X509 *x);

#endif
