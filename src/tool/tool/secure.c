/* secure.c: TLS for the tool; see secure.h. The tool uses hiredis throughout, and Debian's versions of it lack TLS.
 * hiredis therefore gets one end of a socket pair, and a thread at the other end encrypts and relays the data. `bench`
 * has too many connections for that and uses OpenSSL directly. */
#include "tool/secure.h"

#include "base/mem.h"
#include "tls/pem.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PART_BYTES 16384
/* How long the end of this program waits for the ends of its connections. */
#define FINISH_S 2

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for the lists of contexts and relays */

/* ---- one connection ------------------------------------------------------------------------------------ */

static void tell_error(const char *what, const char *file, char *why, size_t why_size)
{
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_reason_error_string(code);
    char text[128];

    if (ERR_SYSTEM_ERROR(code))
        reason = strerror_r(ERR_GET_REASON(code), text, sizeof text);
    snprintf(why, why_size, "%s%.400s: %s", what, file, reason ? reason : "unknown reason");
    ERR_clear_error();
}

static bool load_authorities(SSL_CTX *cx, const struct hf_tool *tool, char *why, size_t why_size)
{
    struct hf_pem pem;
    bool ok = true;

    /* The local node's authority may be that of its clients only. */
    if ((!tool->ca_file || tool->local.has_authority) && SSL_CTX_set_default_verify_paths(cx) != 1) {
        tell_error("cannot use the system's certificates", "", why, why_size);
        return false;
    }
    if (!tool->ca_file)
        return true;
    if (!hf_pem_read(tool->ca_file, &pem, why, why_size))
        return false;
    for (int i = 0; ok && i < sk_X509_num(pem.certificates); i++)
        ok = X509_STORE_add_cert(SSL_CTX_get_cert_store(cx), sk_X509_value(pem.certificates, i)) == 1;
    if (!ok)
        tell_error("cannot use the certificates in ", tool->ca_file, why, why_size);
    hf_pem_free(&pem);
    return ok;
}

static bool load_certificate(SSL_CTX *cx, const struct hf_tool *tool, char *why, size_t why_size)
{
    const char *key_file = tool->key_file ? tool->key_file : tool->cert_file;
    struct hf_pem pem;
    EVP_PKEY *key;
    bool ok;

    if (!hf_pem_read(tool->cert_file, &pem, why, why_size))
        return false;
    ok = SSL_CTX_use_certificate(cx, sk_X509_value(pem.certificates, 0)) == 1;
    for (int i = 1; ok && i < sk_X509_num(pem.certificates); i++)
        ok = SSL_CTX_add1_chain_cert(cx, sk_X509_value(pem.certificates, i)) == 1;
    hf_pem_free(&pem);
    if (!ok) {
        tell_error("cannot use the certificate in ", tool->cert_file, why, why_size);
        return false;
    }
    key = hf_pem_read_key(key_file, tool->local.key_password, why, why_size);
    if (!key)
        return false;
    ok = SSL_CTX_use_PrivateKey(cx, key) == 1 && SSL_CTX_check_private_key(cx) == 1;
    if (!ok)
        tell_error("cannot use the key in ", key_file, why, why_size);
    EVP_PKEY_free(key);
    return ok;
}

static SSL_CTX *new_context(const struct hf_tool *tool, char *why, size_t why_size)
{
    SSL_CTX *cx = SSL_CTX_new(TLS_client_method());

    ERR_clear_error();
    SSL_CTX_set_min_proto_version(cx, TLS1_2_VERSION);
    SSL_CTX_set_mode(cx,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(cx, 1);
    SSL_CTX_set_verify(cx, tool->is_insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    if (!load_authorities(cx, tool, why, why_size) || (tool->cert_file && !load_certificate(cx, tool, why, why_size))) {
        SSL_CTX_free(cx);
        return NULL;
    }
    return cx;
}

/* Connections with the same options share a context, which lives until the program ends. */
static SSL_CTX *find_context(const struct hf_tool *tool, char *why, size_t why_size)
{
    static struct context {
        char *options;
        SSL_CTX *cx;
        struct context *next;
    } *contexts;
    char *options = hf_asprintf("%d %d %s\n%s\n%s", tool->local.has_authority, tool->is_insecure,
                                tool->ca_file ? tool->ca_file : "", tool->cert_file ? tool->cert_file : "",
                                tool->key_file ? tool->key_file : "");
    struct context *c;
    SSL_CTX *cx;

    pthread_mutex_lock(&lock);
    for (c = contexts; c && strcmp(c->options, options) != 0;)
        c = c->next;
    cx = c ? c->cx : new_context(tool, why, why_size);
    if (cx && !c)
        contexts = hf_memdup(&(struct context){hf_strdup(options), cx, contexts}, sizeof *c);
    pthread_mutex_unlock(&lock);
    hf_free(options);
    return cx;
}

SSL *hf_secure_new(const struct hf_tool *tool, int fd, const char *host, char *why, size_t why_size)
{
    SSL_CTX *cx = find_context(tool, why, why_size);
    const char *name = tool->sni ? tool->sni : host;
    SSL *ssl = cx ? SSL_new(cx) : NULL;

    if (!ssl)
        return NULL;
    SSL_set_connect_state(ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) != 1) {
        SSL_set1_host(ssl, name);
        SSL_set_tlsext_host_name(ssl, name);
    }
    ERR_clear_error();
    if (fd < 0 || SSL_set_fd(ssl, fd) == 1)
        return ssl;
    SSL_free(ssl);
    snprintf(why, why_size, "out of memory");
    return NULL;
}

/* ---- in memory ------------------------------------------------------------------------------------------- */

static int wire_create(BIO *bio)
{
    BIO_set_init(bio, 1);
    return 1;
}

static int wire_read(BIO *bio, char *to, int cap)
{
    struct hf_secure_wire *wire = BIO_get_data(bio);
    size_t n = wire->in.len - wire->in_at;

    BIO_clear_retry_flags(bio);
    if (n > (size_t)cap)
        n = (size_t)cap;
    if (n == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(to, wire->in.data + wire->in_at, n);
    wire->in_at += n;
    if (wire->in_at == wire->in.len)
        wire->in_at = wire->in.len = 0;
    return (int)n;
}

static int wire_write(BIO *bio, const char *from, int n)
{
    BIO_clear_retry_flags(bio);
    hf_buf_put(&((struct hf_secure_wire *)BIO_get_data(bio))->out, from, (size_t)n);
    return n;
}

static long wire_ctrl(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

bool hf_secure_attach(SSL *ssl, struct hf_secure_wire *wire)
{
    static BIO_METHOD *method;
    BIO *bio;

    if (!method) {
        method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");
        BIO_meth_set_create(method, wire_create);
        BIO_meth_set_read(method, wire_read);
        BIO_meth_set_write(method, wire_write);
        BIO_meth_set_ctrl(method, wire_ctrl);
    }
    bio = BIO_new(method);
    if (!bio)
        return false;
    BIO_set_data(bio, wire);
    SSL_set_bio(ssl, bio, bio);
    return true;
}

/* ---- reading and writing ----------------------------------------------------------------------------------- */

/* To look at OpenSSL's queue of errors costs much less than to clear it. */
static void forget_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
    errno = 0;
}

static ssize_t failed(const SSL *ssl, int rc)
{
    int reason = SSL_get_error(ssl, rc), was = errno;

    if (reason == SSL_ERROR_ZERO_RETURN)
        return 0;
    if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE)
        errno = EAGAIN;
    else
        errno = reason == SSL_ERROR_SYSCALL && was != 0 ? was : EPROTO;
    return -1;
}

ssize_t hf_secure_read(SSL *ssl, uint8_t *to, size_t room)
{
    size_t n = 0;

    do {
        int rc;

        forget_errors();
        rc = SSL_read(ssl, to + n, (int)(room - n));
        if (rc <= 0)
            return n > 0 ? (ssize_t)n : failed(ssl, rc);
        n += (size_t)rc;
    } while (SSL_has_pending(ssl) && n < room);
    return (ssize_t)n;
}

ssize_t hf_secure_write(SSL *ssl, const uint8_t *bytes, size_t n)
{
    int rc;

    forget_errors();
    rc = SSL_write(ssl, bytes, n > INT32_MAX ? INT32_MAX : (int)n);
    return rc > 0 ? rc : failed(ssl, rc);
}

void hf_secure_trouble(const SSL *ssl, char *out, size_t cap)
{
    long verified = SSL_get_verify_result(ssl);
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    int code = ERR_GET_REASON(ERR_peek_error());
    bool has_no_hello = SSL_get_state(ssl) == TLS_ST_CW_CLNT_HELLO;

    if (has_no_hello && (code == SSL_R_WRONG_VERSION_NUMBER || code == SSL_R_PACKET_LENGTH_TOO_LONG))
        snprintf(out, cap, "this port does not use TLS: connect without --tls and HOLDFAST_TLS");
    else if (has_no_hello && !reason) /* a server of the Redis protocol may wait for the end of a line */
        snprintf(out, cap, "no answer to the handshake; if this port does not use TLS, connect without --tls");
    else if (verified == X509_V_ERR_HOSTNAME_MISMATCH || verified == X509_V_ERR_IP_ADDRESS_MISMATCH)
        snprintf(out, cap, "its certificate is for another name: specify the expected name with --sni");
    else if (verified != X509_V_OK && SSL_get_verify_mode(ssl) != SSL_VERIFY_NONE)
        snprintf(out, cap, "its certificate was rejected: %s%s", X509_verify_cert_error_string(verified),
                 verified == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY ||
                         verified == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN
                     ? "; specify its certificate authority with --cacert"
                     : "");
    else
        snprintf(out, cap, "%s", reason ? reason : "it closed the connection");
    ERR_clear_error();
}

/* ---- what hiredis talks to ------------------------------------------------------------------------------- */

struct relay {
    SSL *ssl;
    int server, tool;
    char name[HF_TOOL_SERVER_SIZE];
    pthread_t thread;
    atomic_bool has_ended;
    struct relay *next;
};

/* Those whose threads were not joined yet. */
static struct relay *relays;

/* Bytes on their way in one direction. */
struct part {
    uint8_t bytes[PART_BYTES];
    size_t at, n;
};

/* False: nothing more goes this way. */
static bool move_up(struct relay *r, struct part *p)
{
    ssize_t n;

    if (p->at == p->n) {
        n = recv(r->tool, p->bytes, sizeof p->bytes, MSG_DONTWAIT);
        if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
            return false;
        p->at = 0;
        p->n = n > 0 ? (size_t)n : 0;
    }
    while (p->at < p->n) {
        n = hf_secure_write(r->ssl, p->bytes + p->at, p->n - p->at);
        if (n <= 0)
            return n < 0 && errno == EAGAIN;
        p->at += (size_t)n;
    }
    return true;
}

static bool move_down(struct relay *r, struct part *p)
{
    ssize_t n;

    if (p->at == p->n) {
        n = hf_secure_read(r->ssl, p->bytes, sizeof p->bytes);
        if (n < 0 && errno == EPROTO) {
            char why[256];

            hf_secure_trouble(r->ssl, why, sizeof why);
            hf_tool_error("%s: %s", r->name, why);
        }
        if (n == 0 || (n < 0 && errno != EAGAIN))
            return false;
        p->at = 0;
        p->n = n > 0 ? (size_t)n : 0;
    }
    while (p->at < p->n) {
        n = send(r->tool, p->bytes + p->at, p->n - p->at, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (n < 0)
            return errno == EAGAIN || errno == EINTR;
        p->at += (size_t)n;
    }
    return true;
}

static void *relay_main(void *arg)
{
    struct relay *r = arg;
    struct part *up = hf_calloc(1, sizeof *up), *down = hf_calloc(1, sizeof *down);

    while (move_up(r, up) && move_down(r, down)) {
        bool up_waits = up->at < up->n, down_waits = down->at < down->n;
        struct pollfd waits[2] = {
            {.fd = r->server, .events = (short)((down_waits ? 0 : POLLIN) | (up_waits ? POLLOUT : 0))},
            {.fd = r->tool, .events = (short)((up_waits ? 0 : POLLIN) | (down_waits ? POLLOUT : 0))}};

        if (down_waits || !SSL_has_pending(r->ssl))
            poll(waits, 2, -1);
    }
    SSL_shutdown(r->ssl);
    SSL_free(r->ssl);
    close(r->server);
    close(r->tool);
    hf_free(up);
    hf_free(down);
    atomic_store(&r->has_ended, true);
    return NULL;
}

/* Joins the threads that have ended, or all, for which it waits until then. */
static void join_relays(const struct timespec *until)
{
    for (struct relay **at = &relays, *r; (r = *at) != NULL;) {
        if ((until == NULL && !atomic_load(&r->has_ended)) || pthread_timedjoin_np(r->thread, NULL, until) != 0) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        hf_free(r);
    }
}

void hf_secure_finish(void)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += FINISH_S;
    join_relays(&until);
}

static bool start_relay(struct relay *r)
{
    bool is_started;

    pthread_mutex_lock(&lock);
    join_relays(NULL);
    is_started = pthread_create(&r->thread, NULL, relay_main, r) == 0;
    if (is_started) {
        r->next = relays;
        relays = r;
    }
    pthread_mutex_unlock(&lock);
    return is_started;
}

redisContext *hf_secure_link(const struct hf_tool *tool, redisContext *link, const char *host, struct timeval limit,
                             char *why, size_t why_size)
{
    char *number = hf_strdup(link->tcp.host);
    int port = link->tcp.port, pair[2], fd;
    struct relay *r;
    SSL *ssl;

    redisEnableKeepAlive(link); /* a machine that is gone is noticed */
    fd = dup(link->fd);
    redisFree(link);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    ssl = hf_secure_new(tool, fd, host, why, why_size);
    if (ssl && SSL_do_handshake(ssl) != 1) {
        hf_secure_trouble(ssl, why, why_size);
        SSL_free(ssl);
        ssl = NULL;
    }
    if (!ssl || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) {
        SSL_free(ssl);
        close(fd);
        hf_free(number);
        return NULL;
    }
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
    r = hf_calloc(1, sizeof *r);
    *r = (struct relay){.ssl = ssl, .server = fd, .tool = pair[1]};
    snprintf(r->name, sizeof r->name, "%s", host);
    link = redisConnectFd(pair[0]);
    link->tcp.host = number; /* for those who want to know whom it reaches; freed with it */
    link->tcp.port = port;
    if (start_relay(r))
        return link;
    snprintf(why, why_size, "cannot start a thread for TLS");
    redisFree(link);
    SSL_free(ssl);
    close(fd);
    close(pair[1]);
    hf_free(r);
    return NULL;
}
