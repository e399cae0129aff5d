/* route.h: selects the node to which clients are directed. Every node of a shard has all its keys; this header
 * maps that onto Redis Cluster (cluster.c, and MOVED in redis/leader.c) and Sentinel (sentinel.c, and its events in
 * redis/leader.c). */
#ifndef HF_LOCAL_ROUTE_H
#define HF_LOCAL_ROUTE_H

#include "command/client.h"
#include "command/command.h"
#include "command/local_ops.h"
#include "command/status.h"
#include "map/slots.h"
#include "mesh/view.h"

/* A member that has been silent this long is not offered to clients, even if its connection is open. A healthy
 * member sends a message once a second. */
#define HF_MEMBER_SILENT_MS 3000u
bool hf_member_answers(const struct hf_node_peer_status *member);

/* The id of the leader, if this node is the leader or hears from it; else 0. */
uint64_t hf_near_leader(const struct hf_node_status *status);
/* Returns the number of reachable voters, including this node if it votes. *n_voters receives the number of all
 * voters. */
uint32_t hf_near_voters(const struct hf_node_status *status, uint32_t *n_voters);

/* The id of the node to which clients of the cluster port should send their commands, normally the leader. If there
 * is no leader, or it has no cluster port, the result is this node, where commands wait for a leader or are
 * forwarded. Returns 0 if this node reaches too few voters for that and clients should try another node. */
uint64_t hf_cluster_master(const struct hf_node_status *status);
#define HF_ERR_CLUSTER_DOWN                                                                                            \
    "CLUSTERDOWN This node reaches too few others to find a leader; the command was not executed; ask another node"

/* What this node knows of a cluster with several shards (hf_local_ops.cluster). */
struct hf_cluster_view {
    const struct hf_map *map;
    uint32_t shard; /* of this node; it may be the child of a pending split */
    /* Returns the view of another shard. */
    const struct hf_view *(*view_of)(void *data, uint32_t shard);
    void *data;
};
/* The counterpart of hf_cluster_master for another shard. If no node of it responds, the result is one that is not
 * connected, because some clients refuse to use any shard unless every slot has a master. NULL = none is known. */
const struct hf_view_member *hf_view_master(const struct hf_view *view);

/* The id of the master to report to Sentinel clients; 0 = none. Like a Sentinel, a node keeps reporting the previous
 * leader as long as it can expect a new one, because some clients give up when no master is reported. */
uint64_t hf_sentinel_master(const struct hf_node_status *status);

/* The ordinary or cluster-port address of a member, which may be this node; "" if it is unknown or the member has
 * none. */
const char *hf_member_address(const struct hf_node_status *status, uint64_t id, bool is_for_cluster);

struct hf_tenant_status {
    struct hf_node_status status;
    struct hf_node_peer_status peers[HF_SHARD_NODES_MAX];
};
/* Returns `own` for the root. For the realm of a tenant, it fills `t` with what a Sentinel may report about the shard
 * of that realm (sentinel_tenant.c), and borrows the strings. `cluster` is NULL with one shard. */
const struct hf_node_status *hf_tenant_status(const struct hf_node_status *own, const struct hf_cluster_view *cluster,
                                              uint64_t realm, struct hf_tenant_status *t);
/* The same for the client of a command. */
const struct hf_node_status *hf_sentinel_status(const struct hf_local_ctx *cx, struct hf_tenant_status *t);
/* Every node reports role:master to a tenant, so its clients would reject any replica. */
static inline uint32_t hf_sentinel_n_replicas(const struct hf_local_ctx *cx, const struct hf_node_status *status)
{
    return cx->client->realm == 0 ? status->n_peers : 0;
}

/* Handles a command on the Sentinel port (sentinel_port.c). Returns true if `out` has the reply, which requires no
 * permissions, or false if the command must run as on other ports. */
bool hf_sentinel_port_answers(const struct hf_local_ctx *cx, const struct hf_command *command,
                              const struct hf_args *args, struct hf_reply *out);

/* The name of a node in Redis Cluster and Sentinel replies, and run_id in INFO: 40 hex digits. */
#define HF_RUN_ID_BYTES 41
void hf_run_id(uint32_t shard, uint64_t node_id, char out[HF_RUN_ID_BYTES]);

#endif
