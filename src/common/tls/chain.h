/* chain.h: the certificate chain that a node presents: its order, its certificate authority (CA) and its expiry.
 * Private to this folder. */
#ifndef HF_TLS_CHAIN_H
#define HF_TLS_CHAIN_H

#include "tls/pem.h"
#include "tls/tls.h"

/* Distinct certificates in one chain. */
#define HF_TLS_CHAIN_MAX 64

struct hf_tls_chain {
    /* Borrowed from the file, without duplicates. The first n_path are our own certificate and its successive issuers.
     * The others follow, because a client may need them to build a path to another root. */
    X509 *at[HF_TLS_CHAIN_MAX];
    int n, n_path;
    bool has_duplicates, is_reordered;
};

/* How complete a chain is. */
struct hf_tls_reach {
    bool has_root;            /* the path ends with a self-signed certificate */
    bool is_anchored;         /* a configured CA or a system CA has signed a certificate of the path */
    int n_links;              /* certificates of the path that are not self-signed */
    unsigned long top_issuer; /* hash of the issuer name of the last certificate */
};

/* `own` is a certificate of the file. Returns false if the file has more than HF_TLS_CHAIN_MAX. */
bool hf_tls_chain_order(const struct hf_pem *file, X509 *own, struct hf_tls_chain *out);
/* Also restricts `validity` to that of each intermediate and CA on the path. May read CA directories. */
struct hf_tls_reach hf_tls_chain_follow(const struct hf_tls_chain *chain, X509_STORE *authorities,
                                        struct hf_tls_validity *validity);
/* Whether `next` lacks an intermediate, compared with the chain that it would replace. The file alone cannot show that,
 * because the issuer of its last certificate may be a root that only the clients have. */
bool hf_tls_chain_breaks_off(const struct hf_tls_reach *next, const struct hf_tls_reach *in_use);

struct hf_tls_validity hf_tls_validity_of(const X509 *x);
/* Keeps the period that ends first. */
void hf_tls_validity_limit(struct hf_tls_validity *v, struct hf_tls_validity by);

#endif
