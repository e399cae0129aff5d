/* secure.h: TLS connections, configured by --tls, --cacert, --cert, --key, --sni and --insecure. */
#ifndef HF_TOOL_SECURE_H
#define HF_TOOL_SECURE_H

#include "tool/tools.h"

#include <openssl/ssl.h>
#include <sys/types.h>

/* Creates a TLS client for this socket, or for hf_secure_attach if fd is -1. The handshake occurs with the first I/O.
 * The certificate must be valid for `host`, unless --sni overrides it. On failure, returns NULL and fills `why`. */
SSL *hf_secure_new(const struct hf_tool *tool, int fd, const char *host, char *why, size_t why_size);
/* Like read and write, including their results. A read returns all available input that fits. errno is EAGAIN, or
 * EPROTO for a TLS error, which hf_secure_trouble then describes. */
ssize_t hf_secure_read(SSL *ssl, uint8_t *to, size_t room);
ssize_t hf_secure_write(SSL *ssl, const uint8_t *bytes, size_t n);
void hf_secure_trouble(const SSL *ssl, char *out, size_t cap);

/* The encrypted input and output, for a caller that does its own socket I/O. Zero it before use. */
struct hf_secure_wire {
    struct hf_buf in, out;
    size_t in_at; /* read so far */
};
/* Makes the SSL object use `wire` instead of a socket. Returns false if memory has run out. */
bool hf_secure_attach(SSL *ssl, struct hf_secure_wire *wire);

/* Upgrades a connection to TLS through a relay thread, and returns the new context. Consumes `link`. */
redisContext *hf_secure_link(const struct hf_tool *tool, redisContext *link, const char *host, struct timeval limit,
                             char *why, size_t why_size);
/* Waits until the relay threads have shut down their TLS sessions. Call it after closing all connections. */
void hf_secure_finish(void);

#endif
