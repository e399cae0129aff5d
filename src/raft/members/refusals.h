/* refusals.h: why links of this member were refused. Loop thread only. */
#ifndef HF_MEMBERS_REFUSALS_H
#define HF_MEMBERS_REFUSALS_H

#include "consensus/consensus.h"

/* As hf_peers_list_refusals. */
void hf_members_list_refusals(const struct hf_consensus *c, char *out, size_t cap);
/* The first 8 bytes of the incarnation that the last recovery of this shard has replaced; 0 = it has had none. */
uint64_t hf_members_last_ancestor(const struct hf_consensus *c);
/* Returns a text, which lives as long as `c`, if this node waits for the chosen survivor, or else NULL. */
const char *hf_members_recovery_warning(const struct hf_consensus *c);

#endif
