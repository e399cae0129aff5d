/* peer_port.h: whether a node may serve its peer port. Whoever reaches one that asks for no proof can join the cluster,
 * read its data and change it, so a new cluster does not begin like that unless its operator says so by name. */
#ifndef HF_SERVER_PEER_PORT_H
#define HF_SERVER_PEER_PORT_H

#include "base/fs.h"
#include "config/config.h"

/* What is wrong with how this node's peer port is guarded, as a warning for operators; "" = nothing. */
const char *hf_peer_port_warning(const struct hf_config *c);
/* HF_E_INVALID: this would begin a new cluster with an open port; `why` says what to do. One that was formed before
 * goes on as it was. */
HF_MUST_CHECK int hf_peer_port_check(const struct hf_config *c, struct hf_fs *fs, char *why, size_t why_size);

#endif
