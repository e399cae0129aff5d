/* chain.h: the chain that a node presents: its order, the authority that it leads to, and when its parts expire.
 * Private to this folder. */
#ifndef HF_TLS_CHAIN_H
#define HF_TLS_CHAIN_H

#include "tls/pem.h"
#include "tls/tls.h"

/* Distinct certificates in one chain. */
#define HF_TLS_CHAIN_MAX 64

struct hf_tls_chain {
    /* Borrowed from the file, each once. The first n_path are our own and then each one's issuer. The others follow,
     * because a client may need them for a path to another root. */
    X509 *at[HF_TLS_CHAIN_MAX];
    int n, n_path;
    bool has_duplicates, is_reordered;
};

/* How far a chain leads. */
struct hf_tls_reach {
    bool has_root;            /* the path ends with a self-signed certificate */
    bool is_anchored;         /* a configured authority, or one of the system's, has signed a part of the path */
    int n_links;              /* certificates of the path that are not self-signed */
    unsigned long top_issuer; /* hash of the name of the last one's issuer */
};

/* own: one of the file's. False if the file has more than HF_TLS_CHAIN_MAX. */
bool hf_tls_chain_order(const struct hf_pem *file, X509 *own, struct hf_tls_chain *out);
/* Also limits `validity` by each intermediate and authority on the way. May read directories of authorities. */
struct hf_tls_reach hf_tls_chain_follow(const struct hf_tls_chain *chain, X509_STORE *authorities,
                                        struct hf_tls_validity *validity);
/* Whether `next` lacks an intermediate, judged by the chain that it would replace. A file alone cannot show that: the
 * issuer of its last certificate may be a root that only the clients have. */
bool hf_tls_chain_breaks_off(const struct hf_tls_reach *next, const struct hf_tls_reach *in_use);

struct hf_tls_validity hf_tls_validity_of(const X509 *x);
/* Keeps the one that ends first. */
void hf_tls_validity_limit(struct hf_tls_validity *v, struct hf_tls_validity by);

#endif
