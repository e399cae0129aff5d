/* context.c: loads the certificates, keys and settings of one endpoint and checks that they are consistent. Each file
 * is read once, so the checks, the digest and the connections all use the same content. */
#include "tls/internal.h"

#include "base/mem.h"
#include "tls/confirm.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <time.h>

/* What is being made. */
struct making {
    const struct hf_tls_settings *settings;
    struct hf_tls_context *cx;
    SSL_CTX *ssl;
    EVP_MD_CTX *digest;
    char *why;
    size_t why_size;
};

static bool is_given(const char *text)
{
    return text != NULL && *text != 0;
}

static const char *text_of(const char *text)
{
    return text != NULL ? text : "";
}

/* The first thing that is wrong stays. */
#define FAIL(m, ...) (snprintf((m)->why, (m)->why_size, __VA_ARGS__), ERR_clear_error(), false)

/* ---- files --------------------------------------------------------------------------------------- */

static void warn(struct making *m, const char *path, const char *what)
{
    size_t n = strlen(m->cx->warning);

    snprintf(m->cx->warning + n, sizeof m->cx->warning - n, "%s%s %s", n != 0 ? "; " : "", path, what);
}

/* A node starts with the readable part of a damaged file, which is better than no node. */
static bool read_certificates(struct making *m, const char *path, struct hf_pem *out)
{
    if (!hf_pem_read(path, out, m->why, m->why_size))
        return false;
    if (out->is_damaged && m->settings->now_s != 0)
        return FAIL(m, "certificate %d in %s is incomplete or damaged", sk_X509_num(out->certificates) + 1, path);
    if (out->is_damaged)
        warn(m, path, "has an incomplete or damaged certificate, and the rest of it is ignored");
    EVP_DigestUpdate(m->digest, &out->is_damaged, sizeof out->is_damaged);
    for (int i = 0; i < sk_X509_num(out->certificates); i++) {
        unsigned char *bytes = NULL;
        int n = i2d_X509_AUX(sk_X509_value(out->certificates, i), &bytes);

        if (n > 0)
            EVP_DigestUpdate(m->digest, bytes, (size_t)n);
        OPENSSL_free(bytes);
    }
    return true;
}

static void put_day(char out[32], int64_t seconds)
{
    time_t t = (time_t)seconds;
    struct tm tm;

    if (gmtime_r(&t, &tm) == NULL || strftime(out, 32, "%Y-%m-%d %H:%M:%S UTC", &tm) == 0)
        snprintf(out, 32, "an unknown date");
}

/* ---- our certificate ------------------------------------------------------------------------------ */

static bool refuse_certificate(struct making *m, X509 *x, bool is_own, const char *what, const char *detail)
{
    char subject[128];

    X509_NAME_oneline(X509_get_subject_name(x), subject, sizeof subject);
    return FAIL(m, "the certificate %s%sin %s %s %s", is_own ? "" : subject, is_own ? "" : " ", m->settings->cert_file,
                what, detail);
}

static bool check_dates(struct making *m, X509 *x, bool is_own)
{
    struct hf_tls_validity v = hf_tls_validity_of(x);
    int64_t now_s = m->settings->now_s;
    char day[32];

    hf_tls_validity_limit(&m->cx->validity[HF_TLS_OWN], v);
    if (now_s == 0 || (now_s >= v.begins_s && now_s <= v.ends_s))
        return true;
    put_day(day, now_s > v.ends_s ? v.ends_s : v.begins_s);
    return refuse_certificate(m, x, is_own,
                              now_s > v.ends_s ? "has expired: it was valid until" : "is not valid before", day);
}

static bool check_reach(struct making *m, const struct hf_tls_chain *chain)
{
    const struct hf_tls_context *in_use = m->settings->replaces;
    char issuer[128];

    m->cx->reach = hf_tls_chain_follow(chain, SSL_CTX_get_cert_store(m->ssl), &m->cx->validity[HF_TLS_AUTHORITY]);
    if (in_use == NULL || !hf_tls_chain_breaks_off(&m->cx->reach, &in_use->reach))
        return true;
    X509_NAME_oneline(X509_get_issuer_name(chain->at[chain->n_path - 1]), issuer, sizeof issuer);
    return FAIL(m, "the chain in %s is incomplete: add the certificate of %s to that file or to the authorities",
                m->settings->cert_file, issuer);
}

static bool use_chain(struct making *m, const struct hf_pem *file, X509 *own)
{
    const char *path = m->settings->cert_file;
    struct hf_tls_chain chain;

    if (!hf_tls_chain_order(file, own, &chain))
        return FAIL(m, "%s has more than %d certificates, which is too many for a chain", path, HF_TLS_CHAIN_MAX);
    if (chain.has_duplicates)
        warn(m, path, "has a certificate more than once");
    if (chain.is_reordered)
        warn(m, path, "is out of order: the node's certificate should be first, and each issuer next");
    if (chain.n_path < chain.n)
        warn(m, path, "has a certificate that is not part of the node's chain");
    if (file->has_trusted_form)
        warn(m, path, "has a TRUSTED CERTIFICATE, whose trust settings are not sent");
    for (int i = 0; i < chain.n; i++) {
        X509 *x = chain.at[i];
        char reason[128];

        if (i < chain.n_path && !check_dates(m, x, i == 0))
            return false;
        if ((i == 0 ? SSL_CTX_use_certificate(m->ssl, x) : (int)SSL_CTX_add1_chain_cert(m->ssl, x)) != 1) {
            hf_tls_last_error(reason, sizeof reason);
            return refuse_certificate(m, x, i == 0, "cannot be used:", reason);
        }
    }
    return check_reach(m, &chain);
}

/* Our certificate is the first one that the key belongs to. */
static bool use_pair(struct making *m, const struct hf_pem *file, EVP_PKEY *key)
{
    const struct hf_tls_settings *s = m->settings;

    for (int i = 0; i < sk_X509_num(file->certificates); i++) {
        X509 *x = sk_X509_value(file->certificates, i);

        if (X509_check_private_key(x, key) != 1)
            continue;
        ERR_clear_error();
        return use_chain(m, file, x) &&
               (SSL_CTX_use_PrivateKey(m->ssl, key) == 1 || FAIL(m, "the key in %s cannot be used", s->key_file));
    }
    return FAIL(m, "the key in %s does not belong to the certificate in %s", s->key_file, s->cert_file);
}

static bool load_certificate(struct making *m)
{
    const struct hf_tls_settings *s = m->settings;
    struct hf_pem file;
    bool ok = read_certificates(m, s->cert_file, &file);
    EVP_PKEY *key = ok ? hf_pem_read_key(s->key_file, text_of(s->key_pass), m->why, m->why_size) : NULL;

    ok = key != NULL && use_pair(m, &file, key);
    EVP_PKEY_free(key);
    hf_pem_free(&file);
    return ok;
}

/* ---- authorities ---------------------------------------------------------------------------------- */

static bool load_authorities(struct making *m)
{
    const struct hf_tls_settings *s = m->settings;
    struct hf_tls_validity last = {0};
    struct hf_pem file;
    bool ok;

    /* Files there are found by their names when they are needed, those that came later too. */
    if (is_given(s->ca_dir) && SSL_CTX_load_verify_dir(m->ssl, s->ca_dir) != 1)
        return FAIL(m, "cannot use the directory %s of authorities", s->ca_dir);
    if (!is_given(s->ca_file))
        return true;
    ok = read_certificates(m, s->ca_file, &file);
    for (int i = 0; ok && i < sk_X509_num(file.certificates); i++) {
        X509 *x = sk_X509_value(file.certificates, i);
        struct hf_tls_validity v = hf_tls_validity_of(x);

        ok = X509_STORE_add_cert(SSL_CTX_get_cert_store(m->ssl), x) == 1 ||
             FAIL(m, "certificates in %s cannot be used", s->ca_file);
        if (v.ends_s > last.ends_s)
            last = v;
    }
    hf_pem_free(&file);
    /* A retired authority in the file is harmless. After the last one, no certificate is accepted. */
    if (ok && !is_given(s->ca_dir))
        m->cx->validity[HF_TLS_AUTHORITY] = last;
    return ok;
}

/* ---- rules ---------------------------------------------------------------------------------------- */

static bool set_protocols(struct making *m)
{
    const char *at = text_of(m->settings->protocols);
    bool has_2 = false, has_3 = false;

    for (at += strspn(at, " "); *at; at += strspn(at, " ")) {
        size_t n = strcspn(at, " ");

        if (hf_slice_is(hf_slice(at, n), "TLSv1.2"))
            has_2 = true;
        else if (hf_slice_is(hf_slice(at, n), "TLSv1.3"))
            has_3 = true;
        else
            return FAIL(m, "protocols are TLSv1.2 and TLSv1.3, not '%.*s'", (int)(n < 40 ? n : 40), at);
        at += n;
    }
    if (!has_2 && !has_3)
        has_2 = has_3 = true;
    return SSL_CTX_set_min_proto_version(m->ssl, has_2 ? TLS1_2_VERSION : TLS1_3_VERSION) == 1 &&
           SSL_CTX_set_max_proto_version(m->ssl, has_3 ? TLS1_3_VERSION : TLS1_2_VERSION) == 1;
}

static bool set_rules(struct making *m)
{
    static const unsigned char name[] = "holdfast";
    const struct hf_tls_settings *s = m->settings;

    SSL_CTX_set_mode(m->ssl,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(m->ssl, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_dh_auto(m->ssl, 1);
    if (s->prefers_own_ciphers)
        SSL_CTX_set_options(m->ssl, SSL_OP_CIPHER_SERVER_PREFERENCE);
    if (!set_protocols(m))
        return false;
    if (is_given(s->ciphers) && SSL_CTX_set_cipher_list(m->ssl, s->ciphers) != 1)
        return FAIL(m, "there is no TLS 1.2 cipher in '%.80s'", s->ciphers);
    if (is_given(s->ciphersuites) && SSL_CTX_set_ciphersuites(m->ssl, s->ciphersuites) != 1)
        return FAIL(m, "'%.80s' is not a list of TLS 1.3 ciphers", s->ciphersuites);
    /* Who takes up a session is asked for its certificate by this name only. */
    SSL_CTX_set_session_id_context(m->ssl, name, sizeof name - 1);
    if (s->keeps_no_sessions) {
        SSL_CTX_set_session_cache_mode(m->ssl, SSL_SESS_CACHE_OFF);
        SSL_CTX_set_options(m->ssl, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(m->ssl, 0);
    } else {
        SSL_CTX_set_session_cache_mode(m->ssl, SSL_SESS_CACHE_SERVER);
        if (s->sessions_max != 0)
            SSL_CTX_sess_set_cache_size(m->ssl, (long)s->sessions_max);
        if (s->session_s != 0)
            SSL_CTX_set_timeout(m->ssl, (long)s->session_s);
    }
    return true;
}

static void digest_settings(struct making *m)
{
    const struct hf_tls_settings *s = m->settings;
    const char *texts[] = {s->cert_file, s->key_file,  s->key_pass, s->ca_file,
                           s->ca_dir,    s->protocols, s->ciphers,  s->ciphersuites};
    uint64_t numbers[] = {s->asking, s->prefers_own_ciphers, s->keeps_no_sessions, s->sessions_max, s->session_s};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        EVP_DigestUpdate(m->digest, text_of(texts[i]), strlen(text_of(texts[i])) + 1);
    EVP_DigestUpdate(m->digest, numbers, sizeof numbers);
}

static bool make(struct making *m)
{
    const struct hf_tls_settings *s = m->settings;

    if (m->ssl == NULL || m->digest == NULL || EVP_DigestInit_ex(m->digest, EVP_sha256(), NULL) != 1)
        return FAIL(m, "out of memory");
    digest_settings(m);
    if (is_given(s->cert_file) != is_given(s->key_file))
        return FAIL(m, "a certificate and a key must be given together: only %s is given",
                    is_given(s->cert_file) ? s->cert_file : s->key_file);
    if (s->asking != HF_TLS_ASKS_NOT && !is_given(s->ca_file) && !is_given(s->ca_dir))
        return FAIL(m, "client certificates are requested, but no certificate authority is configured");
    return set_rules(m) && load_authorities(m) && (!is_given(s->cert_file) || load_certificate(m));
}

static bool add_outgoing(struct hf_tls_context *cx, const struct hf_tls_settings *settings, char *why, size_t why_size)
{
    struct hf_tls_settings s = *settings;

    s.cert_file = settings->client_cert_file;
    s.key_file = settings->client_key_file;
    s.key_pass = settings->client_key_pass;
    s.client_cert_file = s.client_key_file = s.client_key_pass = NULL;
    s.replaces = settings->replaces != NULL ? settings->replaces->outgoing : NULL;
    if (hf_tls_context_new(&s, &cx->outgoing, why, why_size) < 0)
        return false;
    for (size_t i = 0; i < sizeof cx->digest; i++)
        cx->digest[i] ^= cx->outgoing->digest[i];
    for (int i = 0; i < HF_TLS_N_DATED; i++)
        hf_tls_validity_limit(&cx->validity[i], cx->outgoing->validity[i]);
    if (!*cx->warning)
        memcpy(cx->warning, cx->outgoing->warning, sizeof cx->warning);
    return true;
}

int hf_tls_context_new(const struct hf_tls_settings *settings, struct hf_tls_context **out, char *why, size_t why_size)
{
    struct hf_tls_context *cx = hf_calloc(1, sizeof *cx);
    struct making m = {.settings = settings,
                       .cx = cx,
                       .ssl = SSL_CTX_new(TLS_method()),
                       .digest = EVP_MD_CTX_new(),
                       .why = why,
                       .why_size = why_size};
    bool ok;

    cx->ssl = m.ssl;
    cx->shares = 1;
    cx->asking = settings->asking;
    for (int i = 0; i < HF_TLS_N_DATED; i++)
        cx->validity[i].ends_s = INT64_MAX;
    ERR_clear_error();
    ok = make(&m);
    if (ok) {
        EVP_DigestUpdate(m.digest, cx->validity,
                         sizeof cx->validity); /* an authority in ca_dir may have been renewed */
        EVP_DigestFinal_ex(m.digest, cx->digest, NULL);
    }
    EVP_MD_CTX_free(m.digest);
    if (ok && (is_given(settings->client_cert_file) || is_given(settings->client_key_file)))
        ok = add_outgoing(cx, settings, why, why_size);
    if (!ok) {
        hf_tls_context_drop(cx);
        return HF_E_INVALID;
    }
    *out = cx;
    return 0;
}

struct hf_tls_context *hf_tls_context_share(struct hf_tls_context *cx)
{
    atomic_fetch_add(&cx->shares, 1);
    return cx;
}

void hf_tls_context_drop(struct hf_tls_context *cx)
{
    if (cx == NULL || atomic_fetch_sub(&cx->shares, 1) != 1)
        return;
    hf_tls_context_drop(cx->outgoing);
    SSL_CTX_free(cx->ssl);
    hf_free(cx);
}

struct hf_tls_validity hf_tls_context_validity(const struct hf_tls_context *cx, enum hf_tls_dated which)
{
    return cx->validity[which];
}

const char *hf_tls_context_warning(const struct hf_tls_context *cx)
{
    return cx->warning;
}

void hf_tls_context_confirm(struct hf_tls_context *cx)
{
    atomic_store(&cx->is_confirmed, true);
}

bool hf_tls_context_is_confirmed(const struct hf_tls_context *cx)
{
    return cx != NULL && atomic_load(&cx->is_confirmed);
}

struct hf_slice hf_tls_context_digest(const struct hf_tls_context *cx)
{
    return hf_slice(cx->digest, sizeof cx->digest);
}

bool hf_tls_context_export(const struct hf_tls_context *cx, bool is_outgoing, const char *pass, struct hf_buf *out)
{
    SSL_CTX *ssl = (is_outgoing && cx->outgoing != NULL ? cx->outgoing : cx)->ssl;
    BIO *bio = BIO_new(BIO_s_secmem());
    STACK_OF(X509) *chain = NULL;
    char *text = NULL;
    bool ok = bio != NULL && SSL_CTX_get0_chain_certs(ssl, &chain) == 1 &&
              PEM_write_bio_X509(bio, SSL_CTX_get0_certificate(ssl)) == 1;

    for (int i = 0; ok && i < sk_X509_num(chain); i++)
        ok = PEM_write_bio_X509(bio, sk_X509_value(chain, i)) == 1;
    ok = ok && PEM_write_bio_PKCS8PrivateKey(bio, SSL_CTX_get0_privatekey(ssl), *pass ? EVP_aes_256_cbc() : NULL, pass,
                                             (int)strlen(pass), NULL, NULL) == 1;
    if (ok) {
        long n = BIO_get_mem_data(bio, &text);

        hf_buf_put(out, text, (size_t)n);
    }
    BIO_free(bio);
    ERR_clear_error();
    return ok;
}
