/* follow.h: relays the feeds (command/feed.h) of the other shards to this node, while it wants them. A feed continues
 * across failovers and splits, or else a gap is reported (R520, R521). Loop thread only.
 *
 * `wants` has HF_FEED_KEYS for the changes of keys, and HF_FEED_MESSAGES for the messages of SPUBLISH. */
#ifndef HF_MESH_FOLLOW_H
#define HF_MESH_FOLLOW_H

#include "mesh/mesh.h"

/* A client's reply waits for another shard at most this long. */
#define HF_FOLLOW_HOLD_MS 1000u

/* The callbacks may call hf_mesh_follow. */
struct hf_follower {
    void *data;
    /* The records are in the order of their shard's log. Their indexes are invalid. */
    void (*on_records)(void *data, struct hf_slice records);
    /* The shard relays everything that is wanted from now on. Earlier records of the kinds `missed` may be lost. */
    void (*on_confirmed)(void *data, uint32_t shard, unsigned missed);
};

/* The follower is borrowed until `wants` is 0, which it must be before the mesh is stopped. */
void hf_mesh_follow(struct hf_mesh *m, const struct hf_follower *follower, unsigned wants);
/* Must be called once a second. */
void hf_mesh_follow_tick(struct hf_mesh *m);
/* Reports whether a shard is about to confirm. One without a leader, or after HF_FOLLOW_HOLD_MS, no longer counts, and
 * its confirmation will report missed records. */
bool hf_mesh_awaits_feeds(struct hf_mesh *m);
/* While something is wanted: the age of the oldest acknowledged write of another shard that may not have arrived. */
uint64_t hf_mesh_feed_lag_ms(const struct hf_mesh *m, uint32_t shard);

/* Reports whether another shard is known to have a leader. Unlike hf_mesh_view, it causes no messages. */
bool hf_mesh_knows_leader(const struct hf_mesh *m, uint32_t shard);
/* Reports whether the node of another shard with this hf_node_number has a live link to this one. */
bool hf_mesh_has_guest(const struct hf_mesh *m, uint64_t number);

#endif
