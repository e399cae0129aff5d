/* setup.h: what the files of `holdfast setup` share: a cluster on machines of their own, as it is written into a
 * directory. DIR has the authority (ca.crt, ca.key), the clients' password, a folder for each machine, and setup.conf,
 * from which a later call knows the cluster. One thread. */
#ifndef HF_TOOLS_SETUP_H
#define HF_TOOLS_SETUP_H

#include "datadir/identity.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Where an installed node has its files: see deploy/holdfast.service. */
#define HF_SETUP_SETTINGS     "/etc/holdfast.conf"
#define HF_SETUP_CERTIFICATES "/etc/holdfast"
#define HF_SETUP_DATA         "/var/lib/holdfast"

#define HF_SETUP_MACHINES_MAX   16u /* members of a cluster */
#define HF_SETUP_HOST_BYTES     253
#define HF_SETUP_PASSWORD_BYTES 128
#define HF_SETUP_DIR_BYTES      900

struct hf_setup_machine {
    char name[HF_MEMBER_NAME_BYTES + 1], host[HF_SETUP_HOST_BYTES + 1]; /* the host without brackets */
    bool is_joining;                                                    /* it comes to a cluster that was formed */
    bool is_written;                                                    /* by an earlier call */
};

struct hf_setup {
    char dir[HF_SETUP_DIR_BYTES + 1];
    struct hf_setup_machine machines[HF_SETUP_MACHINES_MAX];
    uint32_t n;
    uint64_t port, peer_port, http_port;        /* the same on all machines; 0 = not given */
    bool has_tls;                               /* clients connect with TLS */
    char password[HF_SETUP_PASSWORD_BYTES + 1]; /* of clients; "" = none */
    const char *package;                        /* a .deb for every machine; NULL = none */
};

/* Whether DIR has a cluster already. */
bool hf_setup_is_there(const struct hf_setup *s);
/* Reads what an earlier call wrote. False: said on stderr. */
bool hf_setup_load(struct hf_setup *s);
/* Writes what is not written yet: all of it or nothing. False: said on stderr. */
bool hf_setup_write(struct hf_setup *s);
/* Whether a host is an IP address; else it is a name. */
bool hf_setup_is_address(const char *host);
/* "HOST:PORT", with brackets around an address of IPv6. */
void hf_setup_print_address(char *out, size_t size, const char *host, uint64_t port);

#endif
