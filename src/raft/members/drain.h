/* drain.h: a running member sends its clients away before it is removed. Loop thread only. */
#ifndef HF_MEMBERS_DRAIN_H
#define HF_MEMBERS_DRAIN_H

#include "consensus/consensus.h"

/* The leader removes the member after this time, even if it is not drained. */
#define HF_DRAIN_MS 4000u

/* `drain` is called repeatedly while the leader waits to remove this node, and returns whether it may do so now. The
 * calls end without notice, and the removal may not happen. A leader without this function drains no member. */
void hf_members_set_drain(struct hf_consensus *c, bool (*drain)(void *data), void *data);

#endif
