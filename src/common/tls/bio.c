/* bio.c: an in-memory BIO. It reads from borrowed bytes and appends to a buffer, which avoids copies between OpenSSL
 * and the underlying stream. */
#include "tls/internal.h"

#include <limits.h>

static int bio_create(BIO *bio)
{
    BIO_set_init(bio, 1);
    return 1;
}

static int bio_read(BIO *bio, char *to, int cap)
{
    struct hf_tls_io *io = BIO_get_data(bio);
    size_t n = cap < 0 ? 0 : (size_t)cap;

    BIO_clear_retry_flags(bio);
    if (n > io->in_len)
        n = io->in_len;
    if (n == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(to, io->in, n);
    io->in += n;
    io->in_len -= n;
    return (int)n;
}

static int bio_write(BIO *bio, const char *from, int n)
{
    struct hf_tls_io *io = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (n > 0)
        hf_buf_put(io->out, from, (size_t)n);
    return n;
}

static long bio_ctrl(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *hf_tls_bio_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "holdfast");

    if (m != NULL) {
        BIO_meth_set_create(m, bio_create);
        BIO_meth_set_read(m, bio_read);
        BIO_meth_set_write(m, bio_write);
        BIO_meth_set_ctrl(m, bio_ctrl);
    }
    return m;
}

bool hf_tls_bio_attach(SSL *ssl, BIO_METHOD *method, struct hf_tls_io *io)
{
    BIO *bio = BIO_new(method);

    if (bio == NULL)
        return false;
    BIO_set_data(bio, io);
    SSL_set_bio(ssl, bio, bio); /* one share for both directions */
    return true;
}
