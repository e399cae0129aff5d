/* secure.h: TLS on a non-blocking socket. OpenSSL is loaded at the first use, and stays out of the program's scope. */
#ifndef HF_EXTENSION_SECURE_H
#define HF_EXTENSION_SECURE_H

#include "extension/settings.h"

#include <sys/types.h>

struct ssl_st;

/* The certificates for one cluster. They are read again if their files have changed. */
struct secure_context {
    struct tls_settings settings;
    struct ssl_ctx_st *loaded;
    uint64_t stamp;
};

/* `fd` must stay valid. Returns NULL on failure. */
struct ssl_st *secure_new(struct secure_context *cx, int *fd, const char *host, struct failure *f);
void secure_free(struct ssl_st *ssl);
/* Returns 0 when the handshake is complete, the event of poll() for which it waits, or -1. */
int secure_shake(struct ssl_st *ssl, struct failure *f);
/* These return the number of bytes, 0 if the socket is not ready, or -1. */
ssize_t secure_read(struct ssl_st *ssl, uint8_t *to, size_t room, struct failure *f);
ssize_t secure_write(struct ssl_st *ssl, const uint8_t *bytes, size_t n, struct failure *f);

/* Excludes the calls that take OpenSSL's own locks, which would stay locked after fork(). */
void secure_lock(void);
void secure_unlock(void);

#endif
