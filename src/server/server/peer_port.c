/* peer_port.c: see peer_port.h. */
#include "server/peer_port.h"

#include "base/address.h"

#include <stdio.h>
#include <string.h>

const char *hf_peer_port_warning(const struct hf_config *c)
{
    if (hf_address_is_loopback(c->peer_listen))
        return "";
    if (strcmp(c->tls_replication, "yes") == 0)
        return "";
    if (!*c->peer_secret || strcmp(c->peer_auth, "none") == 0)
        return "any host can join as a node: set peer-secret (docs/operate/tls.md)";
    if (strcmp(c->peer_auth, "optional") == 0)
        return "nodes without the secret are accepted: remove the setting peer-auth optional";
    return "";
}

int hf_peer_port_check(const struct hf_config *c, char *why, size_t why_size)
{
    if (strcmp(c->peer_auth, "required") != 0 || !*hf_peer_port_warning(c))
        return 0;
    snprintf(why, why_size,
             "other machines can reach %s (--peer-listen), so any of them could join the cluster and read or change "
             "its data. Give all nodes the same secret (--peer-secret-file FILE, generated with openssl rand -hex 32) "
             "or certificates (--tls-replication yes). A running cluster also needs --peer-auth optional until all "
             "nodes have them (docs/operate/tls.md). If only the cluster's nodes can reach that port, you can start "
             "them with --peer-auth none",
             c->peer_listen);
    return HF_E_INVALID;
}
