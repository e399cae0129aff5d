/* address.h: parses and builds network addresses, "host:port" with an IPv6 host in brackets, and opens listening
 * sockets for them. All settings that contain an address use this syntax:
 *
 *   *:7379 or :7379       all addresses of this machine, IPv6 and IPv4
 *   [::]:7379             the same, but an error on a machine without IPv6
 *   0.0.0.0:7379          all IPv4 addresses
 *   name:7379             all local addresses of the name (localhost: 127.0.0.1 and ::1) */
#ifndef HF_BASE_ADDRESS_H
#define HF_BASE_ADDRESS_H

#include "base/buf.h"
#include "base/err.h"

#include <stddef.h>
#include <stdint.h>

#define HF_HOST_MAX           256
#define HF_LISTEN_SOCKETS_MAX 8

/* Validates an address and splits it. The host is returned without brackets and may be empty. Returns false if the
 * address is malformed, which includes a port above 65535. */
bool hf_address_split(const char *address, char host[HF_HOST_MAX], uint16_t *port);

/* These three accept any text. The port is what follows the last colon outside brackets; a text without such a colon
 * is a host alone. */
struct hf_slice hf_address_host(const char *address); /* without brackets; points into the address */
int hf_address_port(const char *address);             /* -1 if it is missing or not in 0 to 65535 */
/* Writes the address with its port replaced or added. `out` must not overlap the address. */
void hf_address_with_port(char *out, size_t size, const char *address, unsigned port);

/* Writes "host:port", and adds brackets if the host is an IPv6 address without them. */
void hf_address_join(char *out, size_t size, const char *host, unsigned port);

/* Whether the host is a wildcard in any spelling. A server can listen on such an address but cannot advertise it. */
bool hf_address_is_any(const char *address);
/* Whether the host is in 127.0.0.0/8, is ::1 or is localhost. Other names are not resolved. */
bool hf_address_is_loopback(const char *address);
/* Whether the host is a name that must be resolved. */
bool hf_address_is_name(const char *address);

struct hf_listen_sockets {
    size_t n;
    int fd[HF_LISTEN_SOCKETS_MAX]; /* non-blocking; all have the same port */
};

/* The longest path of a Unix socket. */
#define HF_UNIX_PATH_MAX 107
/* Writes the address of a Unix socket for hf_listen_open: the absolute path, a colon and the permissions in octal.
 * Permissions of 0 leave them to the umask. */
#define HF_UNIX_ADDRESS_BYTES (HF_UNIX_PATH_MAX + 16)
void hf_address_of_unix(char out[HF_UNIX_ADDRESS_BYTES], const char *path, unsigned mode);
/* Closes a listening socket, and deletes its file if it is a Unix socket. */
void hf_listen_close(int fd);

/* Blocks while it resolves a name, so use it only at startup. Addresses of the name that this machine does not have are
 * skipped, as long as one remains. Returns HF_E_INVALID for a malformed address, HF_E_ADDRINUSE, or HF_E_NOADDRESS if
 * the name is unknown or the address does not (yet) belong to this machine.
 *
 * The file of a Unix socket on which nobody listens is replaced. Any other kind of file yields HF_E_EXISTS. */
HF_MUST_CHECK int hf_listen_open(const char *address, int backlog, struct hf_listen_sockets *out);

#endif
