/* mesh.h: a node's connections to the other shards. For each it has a link to a member, normally the leader, and a
 * dispatcher without a replica, which forwards every command as a follower does. Without a sharded map it has no links
 * and no timers. Loop thread only. */
#ifndef HF_MESH_MESH_H
#define HF_MESH_MESH_H

#include "base/list.h"
#include "dispatch/dispatch.h"
#include "map/map.h"
#include "mesh/view.h"

struct hf_mesh;

struct hf_mesh_parts {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_dispatcher *dispatcher; /* of this node's own shard */
    struct hf_proxy *proxy;
    struct hf_stats *stats;
};

struct hf_mesh *hf_mesh_open(const struct hf_mesh_parts *parts);
/* Call it after consensus has started. */
void hf_mesh_start(struct hf_mesh *m);
/* Call it before consensus is closed. Accepts NULL. */
void hf_mesh_stop(struct hf_mesh *m);
/* Call it after closing the proxy, and before closing this node's dispatcher. All lanes of its dispatchers must be
 * closed. Accepts NULL. */
void hf_mesh_close(struct hf_mesh *m);
void hf_mesh_on_setting(void *data, struct hf_slice name, struct hf_slice value);
/* The leader of this node's shard may have changed, or a link to a member. Accepts NULL. */
void hf_mesh_on_change(struct hf_mesh *m);

/* Returns the newest map of this node's state or of a linked node, or NULL. It is for routing only, because a shard
 * owns what its own state says (hf_state_map). Valid until the listeners are called. */
const struct hf_map *hf_mesh_map(const struct hf_mesh *m);
/* The shard of this node. */
uint32_t hf_mesh_shard(const struct hf_mesh *m);
/* Returns the dispatcher for any id below HF_SHARDS_MAX, which is the node's own for its shard. It remains valid until
 * hf_mesh_close. Commands for a shard that is unknown or unreachable wait as for a leader. */
struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard);
/* Reports whether this node is the leader of the shard, or has a link to it. */
bool hf_mesh_reaches_leader(const struct hf_mesh *m, uint32_t shard);
/* Returns what this node knows of another shard; it has no members until one has reported. The call also makes the
 * mesh verify that the leader responds. Valid until the next event. */
const struct hf_view *hf_mesh_view(struct hf_mesh *m, uint32_t shard);

/* Receives the messages that are published in other shards, each at most once. NULL ends that. */
typedef void hf_mesh_subscriber(void *data, struct hf_slice channel, struct hf_slice message);
void hf_mesh_set_subscriber(struct hf_mesh *m, hf_mesh_subscriber *deliver, void *data);

/* Called when the map or the state's shard has changed, or the leader of another shard or its reachability. */
struct hf_mesh_listener {
    void *data;
    void (*cb)(void *data);
    /* private */
    struct hf_list_node in_mesh;
};
/* The listener is borrowed until it is removed. */
void hf_mesh_add_listener(struct hf_mesh *m, struct hf_mesh_listener *listener);
void hf_mesh_remove_listener(struct hf_mesh *m, struct hf_mesh_listener *listener);

#endif
