/* voters.h: the size of the group, for callers that cannot afford hf_consensus_status. */
#ifndef HF_CONSENSUS_VOTERS_H
#define HF_CONSENSUS_VOTERS_H

#include <stdint.h>

struct hf_consensus;

/* Of the latest configuration in this node's log; 0 = it has none yet. */
uint32_t hf_consensus_voters(const struct hf_consensus *c);

#endif
