/* idle.h: idle nodes, which belong to a cluster but to none of its shards, and the ways in which a member leaves its
 * shard. Idle nodes are not in the state: each one keeps a link to the leader of shard 0, which remembers it while that
 * link is up. Loop thread only. */
#ifndef HF_MEMBERS_IDLE_H
#define HF_MEMBERS_IDLE_H

#include "consensus/consensus.h"

#define HF_IDLE_NODES_MAX 1024u

/* No text has a space or a control character, and only the zone may be empty. */
struct hf_idle_node {
    char name[HF_NODE_NAME_BYTES], machine[HF_NODE_NAME_BYTES], zone[HF_ZONE_BYTES];
    char address[256]; /* for peers */
    uint64_t store_id;
    uint32_t level;     /* the highest feature level of its release */
    int64_t free_bytes; /* of its disk; -1 = unknown */

    uint64_t topics_free_bytes; /* of the disk for its records; 0 = unknown. A survey has it in `idle_topics` */
};

/* ---- an idle node ------------------------------------------------------------------------------------- */

struct hf_idle;

struct hf_idle_config {
    const struct hf_consensus_config *consensus;
    struct hf_repair_policy repair;
    uint16_t fork_op; /* of the command that converts the state in a fork; its payload is the child's id as a u32 */

    const char *topics_dir; /* NULL unless it is separate */
};

/* As in struct hf_consensus_events. The node restarts when a shard has admitted it. */
struct hf_idle_events {
    void *data;
    void (*on_restart)(void *data, bool has_failed);
    void (*on_failed)(void *data, int err, const char *why);
};

/* Precedes hf_members_open. Completes a fork or a deletion of data that an earlier process has begun. If the node is
 * idle then, it is opened and started; otherwise *out is NULL. */
HF_MUST_CHECK int hf_idle_open(struct hf_env *env, const struct hf_idle_config *config,
                               const struct hf_idle_events *events, struct hf_stats *stats, struct hf_idle **out,
                               bool *has_forked, char *why, size_t why_size);
void hf_idle_close(struct hf_idle *idle); /* accepts NULL */
void hf_idle_set_certificate(struct hf_idle *idle, struct hf_tls_context *context);

struct hf_idle_status {
    struct hf_idle_node node;
    bool is_listed;      /* the leader of shard 0 knows it */
    char problem[256];   /* what it is waiting for */
    char cluster_id[33]; /* hex; zeroes until it is known */
};
void hf_idle_status(const struct hf_idle *idle, struct hf_idle_status *out);

/* ---- a member ----------------------------------------------------------------------------------------- */

/* Call when hf_consensus_events.map may have changed. */
void hf_members_on_map(struct hf_consensus *c);
uint64_t hf_members_store_id(const struct hf_consensus *c);
/* Whether this node is a learner that the map has assigned, and may therefore have to fork soon. */
bool hf_members_is_assigned(const struct hf_consensus *c);

/* A state that applies no further entry, because this node is among the child's nodes in its pending split. */
struct hf_fork_point {
    uint64_t index, term;
    uint64_t split_index; /* of the entry with which the state received the split */
    struct hf_slice configuration;
    const struct hf_map *map;
};
/* Whether all nodes of the pending child are learners in this configuration. Otherwise none forks, and the split is
 * canceled: a voter must keep its log (R245). Any thread. */
bool hf_members_can_fork(const struct hf_map *map, struct hf_slice configuration);
/* Forks, or becomes idle if that is impossible; on_restart follows. Returns false while the state is being replaced. */
bool hf_members_fork(struct hf_consensus *c, const struct hf_fork_point *at);
/* Call after hf_members_start if hf_idle_open has completed a fork. */
void hf_members_hurry_election(struct hf_consensus *c);
/* Whether this node is about to restart for a fork, or as an idle node. */
bool hf_members_is_leaving(const struct hf_consensus *c);

/* On the leader of shard 0: the i-th idle node in the order of names, or NULL after the last. A node that has been
 * assigned is listed until it has begun to join. The result is valid until the caller returns to the loop. */
const struct hf_idle_node *hf_members_idle_at(const struct hf_consensus *c, uint32_t i);
const struct hf_idle_node *hf_members_find_idle(const struct hf_consensus *c, struct hf_slice name);
/* Whether this node has led for so long that all running idle nodes have had time to find it. */
bool hf_members_knows_all_idle(const struct hf_consensus *c);

#endif
