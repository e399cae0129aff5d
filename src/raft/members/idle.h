/* idle.h: idle nodes, which belong to a cluster but to none of its shards. They are not in the state: each one keeps a
 * link to the leader of shard 0, which remembers it while that link is up. Loop thread only. */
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
};

/* On the leader of shard 0: the i-th idle node in the order of names, or NULL after the last. A node that has been
 * assigned is listed until it has begun to join. The result is valid until the caller returns to the loop. */
const struct hf_idle_node *hf_members_idle_at(const struct hf_consensus *c, uint32_t i);
const struct hf_idle_node *hf_members_find_idle(const struct hf_consensus *c, struct hf_slice name);
/* Whether this node has led for so long that all running idle nodes have had time to find it. */
bool hf_members_knows_all_idle(const struct hf_consensus *c);

#endif
