/* outage.h: with several shards, one is *down* if this node has not reached its leader for no_leader_timeout_ms.
 * Clients' commands for it then fail at once, because their waits would delay the replies of other shards on the same
 * connection (R530). Loop thread only. */
#ifndef HF_DISPATCH_OUTAGE_H
#define HF_DISPATCH_OUTAGE_H

#include "dispatch/dispatch.h"

/* For the dispatcher of this node's shard: the counterpart of hf_foreign_shard.lost_ns. */
void hf_dispatcher_set_lost(struct hf_dispatcher *d, uint64_t lost_ns);
bool hf_dispatcher_is_down(const struct hf_dispatcher *d);
/* Marks a lane for whose commands a client waits, and returns it. Other lanes wait for the whole time, which paces the
 * retries of the node's duties. */
struct hf_lane *hf_lane_fail_fast(struct hf_lane *lane);

#endif
