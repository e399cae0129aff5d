/* peer_port.h: checks that the peer port is protected. Anyone who can reach an unauthenticated peer port can join the
 * cluster and read or change its data, so a node refuses to start with one unless the operator allows it. */
#ifndef HF_SERVER_PEER_PORT_H
#define HF_SERVER_PEER_PORT_H

#include "config/config.h"

/* Returns a warning for operators if the peer port is unprotected, else "". */
const char *hf_peer_port_warning(const struct hf_config *c);
/* Returns HF_E_INVALID, with advice in `why`, if the port is unprotected although peer-auth is required. */
HF_MUST_CHECK int hf_peer_port_check(const struct hf_config *c, char *why, size_t why_size);

#endif
