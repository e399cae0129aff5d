/* followers.h: decides which node serves a consumer's fetches (KIP-392). Loop thread only. */
#ifndef HF_KAFKA_FOLLOWERS_H
#define HF_KAFKA_FOLLOWERS_H

#include "kafka/api.h"

#define HF_KAFKA_ROUTE_HERE   (-1)
#define HF_KAFKA_ROUTE_LEADER (-2) /* every partition fails with NOT_LEADER_OR_FOLLOWER */

/* Returns one of the above, or the broker that every partition must name as its preferred replica, without records.
 * Only for a consumer's Fetch of version 11 or later. */
int32_t hf_kafka_route(struct hf_kafka_call *call, struct hf_slice rack);
/* Records that a full request receives this route, which is not HERE. `positions` is the sum of hf_kafka_position_hash
 * over its partitions. Returns the route to use instead, which is HERE if the consumer cannot follow it. */
int32_t hf_kafka_take_route(struct hf_kafka_call *call, int32_t route, uint64_t positions);
/* Reports whether the consumer of this fetch may have been given a preferred replica. */
bool hf_kafka_follows_routes(struct hf_kafka_call *call);
uint64_t hf_kafka_position_hash(struct hf_slice topic, int32_t partition, int64_t offset);

#endif
