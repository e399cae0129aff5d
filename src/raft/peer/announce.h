/* announce.h: sends a changed hello to members that are already connected. Loop thread only. */
#ifndef HF_PEER_ANNOUNCE_H
#define HF_PEER_ANNOUNCE_H

#include "peer/peer.h"

/* Like hf_peers_update_self, and redials the RAFT links at once, because the other members keep the address of the
 * last hello. Links of the other channels stay up. */
void hf_peers_announce(struct hf_peers *p, const struct hf_hello *self);

#endif
