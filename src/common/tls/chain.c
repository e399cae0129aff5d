/* chain.c: see chain.h. */
#include "tls/chain.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <time.h>

static int64_t seconds_of(const ASN1_TIME *t)
{
    struct tm tm;

    return ASN1_TIME_to_tm(t, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

struct hf_tls_validity hf_tls_validity_of(const X509 *x)
{
    return (struct hf_tls_validity){seconds_of(X509_get0_notBefore(x)), seconds_of(X509_get0_notAfter(x))};
}

void hf_tls_validity_limit(struct hf_tls_validity *v, struct hf_tls_validity by)
{
    if (by.ends_s < v->ends_s)
        *v = by;
}

/* ---- order ---------------------------------------------------------------------------------------- */

static int position_of(const struct hf_tls_chain *chain, const X509 *x)
{
    for (int i = 0; i < chain->n; i++)
        if (X509_cmp(chain->at[i], x) == 0)
            return i;
    return -1;
}

/* False if the chain is full. */
static bool append(struct hf_tls_chain *chain, X509 *x)
{
    if (chain->n == HF_TLS_CHAIN_MAX)
        return false;
    chain->at[chain->n++] = x;
    return true;
}

bool hf_tls_chain_order(const struct hf_pem *file, X509 *own, struct hf_tls_chain *out)
{
    struct hf_tls_chain distinct = {0};

    for (int i = 0; i < sk_X509_num(file->certificates); i++) {
        X509 *x = sk_X509_value(file->certificates, i);

        if (position_of(&distinct, x) < 0 && !append(&distinct, x))
            return false;
    }
    *out = (struct hf_tls_chain){.has_duplicates = distinct.n < sk_X509_num(file->certificates)};
    for (X509 *x = own; x != NULL && position_of(out, x) < 0; x = hf_pem_find_issuer(file->certificates, x))
        append(out, x);
    out->n_path = out->n;
    for (int i = 0; i < distinct.n; i++) {
        if (position_of(out, distinct.at[i]) < 0)
            append(out, distinct.at[i]);
        out->is_reordered = out->is_reordered || position_of(out, distinct.at[i]) != i;
    }
    return true;
}

/* ---- authorities ---------------------------------------------------------------------------------- */

/* Follows the issuers of x within the store. False if it has none of them. */
static bool follow_in_store(X509_STORE *store, X509 *x, struct hf_tls_validity *validity)
{
    X509_STORE_CTX *cx = X509_STORE_CTX_new();
    int n = 0;

    if (cx == NULL || X509_STORE_CTX_init(cx, store, NULL, NULL) != 1)
        x = NULL;
    while (x != NULL && n < HF_TLS_CHAIN_MAX) {
        STACK_OF(X509) *named = X509_STORE_CTX_get1_certs(cx, X509_get_issuer_name(x));

        x = hf_pem_find_issuer(named, x); /* the store keeps a reference */
        sk_X509_pop_free(named, X509_free);
        if (x != NULL) {
            hf_tls_validity_limit(validity, hf_tls_validity_of(x));
            n++;
        }
    }
    X509_STORE_CTX_free(cx);
    return n > 0;
}

static bool anchor_in(X509_STORE *store, const struct hf_tls_chain *chain, struct hf_tls_validity *validity)
{
    bool is_anchored = false;

    for (int i = 0; i < chain->n_path; i++)
        is_anchored = follow_in_store(store, chain->at[i], validity) || is_anchored;
    return is_anchored;
}

struct hf_tls_reach hf_tls_chain_follow(const struct hf_tls_chain *chain, X509_STORE *authorities,
                                        struct hf_tls_validity *validity)
{
    X509 *top = chain->at[chain->n_path - 1];
    struct hf_tls_reach reach = {.has_root = X509_self_signed(top, 1) == 1,
                                 .is_anchored = anchor_in(authorities, chain, validity),
                                 .top_issuer = X509_issuer_name_hash(top)};

    reach.n_links = chain->n_path - reach.has_root;
    for (int i = 1; i < chain->n_path; i++)
        hf_tls_validity_limit(validity, hf_tls_validity_of(chain->at[i]));
    if (!reach.is_anchored) { /* the system's authorities complete a chain, but admit nobody */
        X509_STORE *system = X509_STORE_new();

        reach.is_anchored = system != NULL && X509_STORE_load_path(system, X509_get_default_cert_dir()) == 1 &&
                            anchor_in(system, chain, validity);
        X509_STORE_free(system);
    }
    ERR_clear_error();
    return reach;
}

bool hf_tls_chain_breaks_off(const struct hf_tls_reach *next, const struct hf_tls_reach *in_use)
{
    if (next->has_root || next->is_anchored || next->top_issuer == in_use->top_issuer)
        return false;
    return in_use->is_anchored || next->n_links < in_use->n_links;
}
