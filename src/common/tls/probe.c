/* probe.c: see probe.h. */
#include "tls/probe.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <time.h>

#define POLL_MS          10u
#define ANSWER_BYTES_MAX (16u << 20)

static BIO *new_tls_link(const struct hf_probe *p)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    BIO *link;

    if (context == NULL)
        return NULL;
    SSL_CTX_set_default_passwd_cb_userdata(context, p->key_password);
    if (SSL_CTX_use_certificate_chain_file(context, p->cert_file) != 1 ||
        SSL_CTX_use_PrivateKey_file(context, p->key_file, SSL_FILETYPE_PEM) != 1)
        ERR_clear_error();
    link = BIO_new_ssl_connect(context);
    SSL_CTX_free(context);
    return link;
}

void hf_probe_send(const struct hf_probe *p, const char *request, struct hf_buf *out)
{
    BIO *link = p->is_tls ? new_tls_link(p) : BIO_new(BIO_s_connect());
    time_t end = time(NULL) + p->limit_s;
    char chunk[4096];

    if (link == NULL)
        return;
    BIO_set_conn_hostname(link, p->address);
    BIO_set_nbio(link, 1);
    for (bool is_sent = false; time(NULL) < end && out->len < ANSWER_BYTES_MAX;) {
        int n = is_sent ? BIO_read(link, chunk, sizeof chunk) : BIO_puts(link, request);

        if (n <= 0 && !(BIO_should_retry(link) && BIO_wait(link, end, POLL_MS) > 0))
            break;
        if (n > 0 && is_sent)
            hf_buf_put(out, chunk, (size_t)n);
        is_sent = is_sent || n > 0;
    }
    BIO_free_all(link);
    ERR_clear_error();
}
