/* recent.h: reports to a leader which of the root's topics have changed in other shards. Each leader keeps a list of
 * names in memory, and the others periodically read its new part. Loop thread only. */
#ifndef HF_BROKER_RECENT_H
#define HF_BROKER_RECENT_H

#include "broker/broker.h"

struct hf_recent;

/* An empty name means any topic. That is reported for the first reply of each leader, if its list has overflowed,
 * and when it becomes unreachable. */
typedef void hf_recent_cb(void *data, struct hf_slice topic);
/* The caller frees the result with hf_free, after hf_broker_stop and hf_dispatcher_close. */
struct hf_recent *hf_recent_open(struct hf_broker *b, hf_recent_cb *cb, void *data);
/* Records a change in this shard. */
void hf_recent_record(struct hf_recent *r, struct hf_slice topic);
/* Starts or suspends the reports in this term. */
void hf_recent_follow(struct hf_recent *r, bool is_enabled);
/* Returns whether this is the node's own shard, or one whose changes are reported. */
bool hf_recent_covers(const struct hf_recent *r, uint32_t shard);

#endif
