/* endpoints.h: changes the addresses for clients that a running member advertises. Loop thread only. */
#ifndef HF_MEMBERS_ENDPOINTS_H
#define HF_MEMBERS_ENDPOINTS_H

#include "consensus/consensus.h"

/* Does nothing if the list is unchanged. This node reports the new addresses at once, and each other member after the
 * next handshake, which begins now. */
void hf_members_set_endpoints(struct hf_consensus *c, const struct hf_endpoints *list);

#endif
