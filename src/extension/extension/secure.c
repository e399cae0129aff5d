/* secure.c: see secure.h. The program may use the same OpenSSL, so no error is left in the thread's queue. */
#include "extension/secure.h"

#include "base/util.h"

#include <dlfcn.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#define LIBSSL "libssl.so.3"
static_assert(OPENSSL_SHLIB_VERSION == 3, "the headers must match LIBSSL");

/* clang-format off */
#define FUNCTIONS(X) \
    X(OPENSSL_init_crypto) X(ERR_clear_error) X(ERR_peek_error) X(ERR_reason_error_string) \
    X(BIO_meth_new) X(BIO_meth_set_read) X(BIO_meth_set_write) X(BIO_meth_set_ctrl) \
    X(BIO_new) X(BIO_set_data) X(BIO_get_data) X(BIO_set_flags) X(BIO_clear_flags) \
    X(TLS_client_method) X(SSL_CTX_new) X(SSL_CTX_free) X(SSL_CTX_ctrl) X(SSL_CTX_set_verify) \
    X(SSL_CTX_set_default_verify_paths) X(SSL_CTX_load_verify_locations) X(SSL_CTX_set_default_passwd_cb_userdata) \
    X(SSL_CTX_use_certificate_chain_file) X(SSL_CTX_use_PrivateKey_file) X(SSL_CTX_check_private_key) \
    X(SSL_new) X(SSL_free) X(SSL_ctrl) X(SSL_set_bio) X(SSL_set1_host) X(SSL_get0_param) \
    X(SSL_connect) X(SSL_read) X(SSL_write) X(SSL_get_error) X(SSL_get_verify_result) \
    X(X509_VERIFY_PARAM_set1_ip_asc) X(X509_verify_cert_error_string)
/* clang-format on */

static struct {
#define X(name) typeof(name) *(name);
    FUNCTIONS(X)
#undef X
} api;
static BIO_METHOD *socket_method; /* NULL until OpenSSL is loaded */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

void secure_lock(void)
{
    pthread_mutex_lock(&mutex);
}

void secure_unlock(void)
{
    pthread_mutex_unlock(&mutex);
}

/* ---- a socket without SIGPIPE -------------------------------------------------------------------------- */

static int note_retry(BIO *bio, ssize_t n, int direction)
{
    api.BIO_clear_flags(bio, BIO_FLAGS_RWS | BIO_FLAGS_SHOULD_RETRY);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        api.BIO_set_flags(bio, direction | BIO_FLAGS_SHOULD_RETRY);
    return (int)n;
}

static int socket_read(BIO *bio, char *to, int room)
{
    return note_retry(bio, recv(*(int *)api.BIO_get_data(bio), to, (size_t)room, 0), BIO_FLAGS_READ);
}

static int socket_write(BIO *bio, const char *bytes, int n)
{
    return note_retry(bio, send(*(int *)api.BIO_get_data(bio), bytes, (size_t)n, MSG_NOSIGNAL), BIO_FLAGS_WRITE);
}

static long socket_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

/* ---- loading ------------------------------------------------------------------------------------------- */

/* A program such as Node.js exports another OpenSSL, to which the system's must not be bound. Sanitizers refuse that
 * flag. */
static void *open_library(void)
{
    void *library = dlopen(LIBSSL, RTLD_NOW | RTLD_LOCAL | RTLD_NOLOAD);
    bool has_other = dlsym(RTLD_DEFAULT, "BIO_new") && !dlsym(RTLD_DEFAULT, "__sanitizer_print_stack_trace");

    return library ? library : dlopen(LIBSSL, RTLD_NOW | RTLD_LOCAL | (has_other ? RTLD_DEEPBIND : 0));
}

/* False after the program's exit handlers have shut OpenSSL down. */
static bool is_running(void)
{
    return api.OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL) == 1;
}

static bool load_library(struct failure *f)
{
    static const struct {
        const char *name;
        void *to;
    } functions[] = {
#define X(name) {#name, &api.name},
        FUNCTIONS(X)
#undef X
    };
    void *library = open_library();

    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        void *at = library ? dlsym(library, functions[i].name) : NULL;

        if (!at)
            return FAIL(f, HF_WIRE_MISCONFIGURED, "TLS needs " LIBSSL ", which cannot be loaded: %s", dlerror());
        memcpy(functions[i].to, &at, sizeof at);
    }
    socket_method = is_running() ? api.BIO_meth_new(BIO_TYPE_SOURCE_SINK, "holdfast") : NULL;
    if (!socket_method)
        return FAIL_MEMORY(f);
    api.BIO_meth_set_read(socket_method, socket_read);
    api.BIO_meth_set_write(socket_method, socket_write);
    api.BIO_meth_set_ctrl(socket_method, socket_control);
    return true;
}

static bool prepare(struct failure *f)
{
    if (!is_running())
        return FAIL(f, HF_WIRE_MISCONFIGURED, "the program has shut OpenSSL down");
    if (api.ERR_peek_error() != 0)
        api.ERR_clear_error();
    return true;
}

/* ---- certificates -------------------------------------------------------------------------------------- */

static bool refuse_file(const char *variable, const char *file, struct failure *f)
{
    unsigned long code = api.ERR_peek_error();
    char text[128];
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror_r(ERR_GET_REASON(code), text, sizeof text)
                                                : api.ERR_reason_error_string(code);

    /* The variable may contain a key instead of its path. */
    return FAIL(f, HF_WIRE_MISCONFIGURED, "cannot use the file of %s (%.300s): %s", variable,
                strstr(file, "-----") ? "not a path" : file, reason ? reason : "unknown reason");
}

static bool configure(SSL_CTX *cx, const struct tls_settings *s, const char *key_file, struct failure *f)
{
    static char no_password[] = ""; /* instead of a prompt */

    api.SSL_CTX_set_min_proto_version(cx, TLS1_2_VERSION);
    api.SSL_CTX_set_mode(cx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    api.SSL_CTX_set_read_ahead(cx, 1);
    api.SSL_CTX_set_verify(cx, s->is_insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    api.SSL_CTX_set_default_passwd_cb_userdata(cx, no_password);
    if ((*s->ca_file ? api.SSL_CTX_load_verify_locations(cx, s->ca_file, NULL)
                     : api.SSL_CTX_set_default_verify_paths(cx)) != 1)
        return refuse_file("HOLDFAST_CACERT", s->ca_file, f);
    if (!*s->cert_file)
        return true;
    if (api.SSL_CTX_use_certificate_chain_file(cx, s->cert_file) != 1)
        return refuse_file("HOLDFAST_CERT", s->cert_file, f);
    if (api.SSL_CTX_use_PrivateKey_file(cx, key_file, SSL_FILETYPE_PEM) != 1 || api.SSL_CTX_check_private_key(cx) != 1)
        return refuse_file("HOLDFAST_KEY", key_file, f);
    return true;
}

static uint64_t stamp_of(const char *file)
{
    struct stat s;

    return stat(file, &s) == 0 ? (uint64_t)s.st_ctim.tv_sec * 1000000000 + (uint64_t)s.st_ctim.tv_nsec + s.st_ino : 0;
}

/* The earlier certificates remain if the files are being replaced, or the program can no longer read them. */
static bool load_certificates(struct secure_context *cx, struct failure *f)
{
    const struct tls_settings *s = &cx->settings;
    const char *key_file = *s->key_file ? s->key_file : s->cert_file;
    uint64_t stamp = stamp_of(s->ca_file) + stamp_of(s->cert_file) + stamp_of(key_file);
    SSL_CTX *fresh;

    if (cx->loaded && stamp == cx->stamp)
        return true;
    fresh = api.SSL_CTX_new(api.TLS_client_method());
    if (!fresh)
        return FAIL_MEMORY(f);
    if (!configure(fresh, s, key_file, f)) {
        api.SSL_CTX_free(fresh);
        return cx->loaded != NULL;
    }
    api.SSL_CTX_free(cx->loaded);
    cx->loaded = fresh;
    cx->stamp = stamp;
    return true;
}

/* ---- connections --------------------------------------------------------------------------------------- */

static SSL *new_client(SSL_CTX *cx, int *fd, const char *name, struct failure *f)
{
    SSL *ssl = api.SSL_new(cx);
    BIO *bio = ssl ? api.BIO_new(socket_method) : NULL;

    if (bio) {
        api.BIO_set_data(bio, fd);
        api.SSL_set_bio(ssl, bio, bio);
        if (api.X509_VERIFY_PARAM_set1_ip_asc(api.SSL_get0_param(ssl), name) == 1 ||
            (api.SSL_set1_host(ssl, name) == 1 && api.SSL_set_tlsext_host_name(ssl, name) == 1))
            return ssl;
    }
    failure_set(f, bio ? HF_WIRE_MISCONFIGURED : HF_WIRE_NO_MEMORY, "%s",
                bio ? "the name is invalid for TLS" : "out of memory");
    api.SSL_free(ssl);
    return NULL;
}

SSL *secure_new(struct secure_context *cx, int *fd, const char *host, struct failure *f)
{
    SSL *ssl = NULL;

    secure_lock();
    if ((socket_method || load_library(f)) && prepare(f)) {
        if (load_certificates(cx, f))
            ssl = new_client(cx->loaded, fd, *cx->settings.sni ? cx->settings.sni : host, f);
        api.ERR_clear_error();
    }
    secure_unlock();
    return ssl;
}

void secure_free(SSL *ssl)
{
    if (ssl && is_running())
        api.SSL_free(ssl);
}

static void explain_certificate(long verified, struct failure *f)
{
    const char *advice = "";

    if (verified == X509_V_ERR_HOSTNAME_MISMATCH || verified == X509_V_ERR_IP_ADDRESS_MISMATCH)
        advice = "; set HOLDFAST_SNI to the expected name";
    if (verified == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY || verified == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN ||
        verified == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT)
        advice = "; set HOLDFAST_CACERT to its certificate authority";
    failure_set(f, HF_WIRE_MISCONFIGURED, "its certificate was rejected: %s%s",
                api.X509_verify_cert_error_string(verified), advice);
}

static void explain(const SSL *ssl, struct failure *f)
{
    const char *reason = api.ERR_reason_error_string(api.ERR_peek_error());
    int code = ERR_GET_REASON(api.ERR_peek_error());

    if (!reason || code == SSL_R_UNEXPECTED_EOF_WHILE_READING)
        failure_set(f, HF_WIRE_UNAVAILABLE, "it closed the connection");
    else if (code == SSL_R_WRONG_VERSION_NUMBER || code == SSL_R_PACKET_LENGTH_TOO_LONG)
        failure_set(f, HF_WIRE_MISCONFIGURED, "this port does not use TLS; unset HOLDFAST_TLS");
    else if (code == SSL_R_CERTIFICATE_VERIFY_FAILED)
        explain_certificate(api.SSL_get_verify_result(ssl), f);
    else if (strstr(reason, "certificate") || code == SSL_R_TLSV1_ALERT_UNKNOWN_CA)
        failure_set(f, HF_WIRE_MISCONFIGURED,
                    "it requires a valid client certificate in HOLDFAST_CERT and HOLDFAST_KEY (%s)", reason);
    else
        failure_set(f, HF_WIRE_UNAVAILABLE, "TLS has failed: %s", reason);
    api.ERR_clear_error();
}

/* Returns the event for which a call waits, or -1. */
static int awaited(const SSL *ssl, int rc, struct failure *f)
{
    int error = api.SSL_get_error(ssl, rc);

    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
        return error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
    explain(ssl, f);
    return -1;
}

int secure_shake(SSL *ssl, struct failure *f)
{
    int rc;

    if (!prepare(f))
        return -1;
    secure_lock();
    rc = api.SSL_connect(ssl);
    rc = rc == 1 ? 0 : awaited(ssl, rc, f);
    secure_unlock();
    return rc;
}

static ssize_t transferred(const SSL *ssl, int rc, struct failure *f)
{
    if (rc > 0)
        return rc;
    return awaited(ssl, rc, f) > 0 ? 0 : -1;
}

ssize_t secure_read(SSL *ssl, uint8_t *to, size_t room, struct failure *f)
{
    return prepare(f) ? transferred(ssl, api.SSL_read(ssl, to, (int)hf_min_u64(room, INT32_MAX)), f) : -1;
}

ssize_t secure_write(SSL *ssl, const uint8_t *bytes, size_t n, struct failure *f)
{
    return prepare(f) ? transferred(ssl, api.SSL_write(ssl, bytes, (int)hf_min_u64(n, INT32_MAX)), f) : -1;
}
