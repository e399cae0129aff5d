/* address.h: what the text of a network address means, "host:port" with IPv6 in brackets, and listening sockets made
 * from it: the same for every setting that has one.
 *
 *   *:7379 or :7379       all addresses of this machine, IPv6 and IPv4
 *   [::]:7379             the same, but an error where there is no IPv6
 *   0.0.0.0:7379          all IPv4 addresses
 *   name:7379             all addresses that the name has here (localhost: 127.0.0.1 and ::1) */
#ifndef HF_BASE_ADDRESS_H
#define HF_BASE_ADDRESS_H

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HF_HOST_MAX           256
#define HF_LISTEN_SOCKETS_MAX 8

/* Brackets are removed; the host may be empty. False when malformed, a port above 65535 included. Any thread. */
bool hf_address_split(const char *address, char host[HF_HOST_MAX], uint16_t *port);

/* Whether "host:port" stands for all addresses of a machine, in any spelling: one can listen there, and nobody can be
 * told to connect there. */
bool hf_address_is_any(const char *address);
/* Whether it leads to the very machine that uses it: 127.0.0.0/8, ::1, localhost. Other names are not looked up. */
bool hf_address_is_loopback(const char *address);

/* Whether the host is a name, which has to be looked up. */
bool hf_address_is_name(const char *address);

struct hf_listen_sockets {
    size_t n;
    int fd[HF_LISTEN_SOCKETS_MAX]; /* non-blocking; all have one port */
};

/* Looks names up on the spot, so it is for the start only. An address of a name that this machine does not have is left
 * out if there is another. HF_E_INVALID: not host:port; HF_E_ADDRINUSE; HF_E_NOADDRESS: no such name, or not (yet) an
 * address of this machine. */
HF_MUST_CHECK int hf_listen_open(const char *address, int backlog, struct hf_listen_sockets *out);

#endif
