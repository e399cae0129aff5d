/* route.h: which node clients are sent to: what the protocols of Redis Cluster (cluster.c, and MOVED in net) and of
 * Sentinel (sentinel.c, and its messages in net) tell of a cluster in which every node has every key. */
#ifndef HF_LOCAL_ROUTE_H
#define HF_LOCAL_ROUTE_H

#include "command/command.h"
#include "command/local_ops.h"
#include "command/status.h"

#define HF_KEY_SLOTS 16384u

/* Redis' slot of a key: CRC-16 of the part in the first {}, if there is something, else of all. */
uint32_t hf_key_slot(struct hf_slice key);

/* A member that was silent for so long is not named to clients, though its connection is open. Others say something
 * once a second. */
#define HF_MEMBER_SILENT_MS 3000u
bool hf_member_answers(const struct hf_node_peer_status *member);

/* The id of the leader, if this node leads or the leader answers it; else 0. */
uint64_t hf_near_leader(const struct hf_node_status *status);
/* How many voters answer this node, itself included if it is one; *n_voters: of how many. */
uint32_t hf_near_voters(const struct hf_node_status *status, uint32_t *n_voters);

/* The id of the node that clients of the cluster port are to send their commands to. It is the leader. While there is
 * none, or it has no such port, it is this node, where commands wait for the leader or are passed on. 0: this node
 * reaches too few others for that, and clients should ask another one. */
uint64_t hf_cluster_master(const struct hf_node_status *status);
#define HF_ERR_CLUSTER_DOWN                                                                                            \
    "CLUSTERDOWN This node reaches too few others to find a leader; the command was not executed; ask another node"

/* The node that clients of Sentinel are told, 0 = none. As a Sentinel does, it goes on telling the former leader until
 * there is another one, if this node can expect one: some clients give up when they hear of none. */
uint64_t hf_sentinel_master(const struct hf_node_status *status);

/* Where clients reach a member, this node included, at its ordinary port or the one for Redis Cluster; "" = unknown, or
 * there is none. */
const char *hf_member_address(const struct hf_node_status *status, uint64_t id, bool is_for_cluster);

/* sentinel_port.c: a command on the Sentinel port. True: `out` has the reply, which needs no rights. False: the command
 * runs as on other ports. */
bool hf_sentinel_port_answers(const struct hf_local_ops *ops, const struct hf_command *command,
                              const struct hf_args *args, struct hf_reply *out);

/* A node as clients know it: 40 digits, also the run_id of INFO. */
#define HF_RUN_ID_BYTES 41
void hf_run_id(uint64_t node_id, char out[HF_RUN_ID_BYTES]);

#endif
