/* secure.h: connections with TLS, by the options --tls, --cacert, --cert, --key, --sni and --insecure. */
#ifndef HF_TOOL_SECURE_H
#define HF_TOOL_SECURE_H

#include "tool/tools.h"

#include <openssl/ssl.h>
#include <sys/types.h>

/* A new client end for this socket (-1: see hf_secure_attach): the handshake takes place with the first bytes. host:
 * what the certificate must be for, unless --sni says otherwise. NULL: a reason in why. */
SSL *hf_secure_new(const struct hf_tool *tool, int fd, const char *host, char *why, size_t why_size);
/* As read and write, also in what they return; all that has come is read, as far as there is room. errno is EAGAIN, or
 * EPROTO when TLS is the reason: hf_secure_trouble has it in words then. */
ssize_t hf_secure_read(SSL *ssl, uint8_t *to, size_t room);
ssize_t hf_secure_write(SSL *ssl, const uint8_t *bytes, size_t n);
void hf_secure_trouble(const SSL *ssl, char *out, size_t cap);

/* What is on its way in both directions, for who reads and writes the socket himself. Zero-initialise. */
struct hf_secure_wire {
    struct hf_buf in, out;
    size_t in_at; /* read so far */
};
/* The SSL object reads and writes there, not at the socket. False: out of memory. */
bool hf_secure_attach(SSL *ssl, struct hf_secure_wire *wire);

/* The same connection with TLS: hiredis talks to a thread, which encrypts. `link` is gone afterwards. */
redisContext *hf_secure_link(const struct hf_tool *tool, redisContext *link, const char *host, struct timeval limit,
                             char *why, size_t why_size);
/* Once all of them are closed: waits until their threads have told the servers. */
void hf_secure_finish(void);

#endif
