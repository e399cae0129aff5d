/* cluster.h: what the process knows about a cluster: its ID, its nodes, and the leaders of its databases. A cluster is
 * never freed. All functions need client_mutex. */
#ifndef HF_EXTENSION_CLUSTER_H
#define HF_EXTENSION_CLUSTER_H

#include "extension/answer.h"
#include "extension/secure.h"
#include "reach/reach.h"

#define NODE_NONE      UINT32_MAX
#define CLUSTER_PLACES 4096u

struct node {
    bool is_verified;   /* it has reported the cluster's ID */
    uint64_t listed_ms; /* when a node last named it */
    uint64_t avoided_until_ms;
    struct hf_backoff avoidance;
};

/* The leader of a database. A wrong entry costs only time, because every node serves every database. */
struct place {
    uint32_t key, leader;
    uint64_t fresh_until_ms;
};

struct cluster {
    struct cluster *next;
    const char *given;
    enum node_choice choice;
    struct secure_context tls;
    char id[64];                 /* "" until a node has answered */
    _Atomic uint64_t renewal_ms; /* needs no mutex */
    uint32_t n_given, n_nodes, last_leader;
    char addresses[HF_REACH_SERVERS_MAX][HF_REACH_SERVER_SIZE];
    struct node nodes[HF_REACH_SERVERS_MAX];
    struct place places[CLUSTER_PLACES];
};

/* Returns the cluster with these servers and certificates, or NULL. */
struct cluster *cluster_find(const struct settings *s, struct failure *f);
/* Takes a node's reply to SQL.PAGES NODES. `key` is a hash of the login and the database. Fails if the node is not in
 * the cluster. */
bool cluster_learn(struct cluster *c, uint32_t node, uint32_t key, const struct hf_answer *reply, struct failure *f);
bool cluster_is_fresh(const struct cluster *c, uint32_t key, uint64_t now_ms);
/* The node to prefer for the database, or NODE_NONE. */
uint32_t cluster_leader(const struct cluster *c, uint32_t key, uint64_t now_ms);
/* Returns the best node whose bit is not in `tried`, or NODE_NONE. The search begins after the node `left`, if any. */
uint32_t cluster_choose(const struct cluster *c, uint64_t tried, uint32_t left);
/* For a while, the node is used only if no other works. */
void cluster_avoid(struct cluster *c, uint32_t node);

#endif
