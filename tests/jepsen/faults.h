/* faults.h: declarations private to the fault files. Each fault is recorded, starts, lasts a while and ends. */
#ifndef HF_JEPSEN_FAULTS_H
#define HF_JEPSEN_FAULTS_H

#include "jepsen/run.h"

#define HJ_MS INT64_C(1000000)

uint64_t hj_dice(struct hj_faults *f, uint64_t n);
/* Waits, and detects nodes that exit meanwhile. */
void hj_wait_ms(struct hj_faults *f, int64_t ms);
/* Returns a random duration: usually about that of an election, sometimes much longer. */
int64_t hj_a_while(struct hj_faults *f);
/* Chooses a node; half of the time it is the leader. */
unsigned hj_choose_node(struct hj_faults *f, bool *is_leader);
/* The same among the members of the cluster's current shard. With shards, changes must be suspended. */
struct hj_node *hj_choose_member(struct hj_faults *f, bool *is_leader);
static inline bool hj_is_member(const struct hj_cluster *c, const struct hj_node *node)
{
    return node->shard == c->shard;
}
/* Sets a key of that shard through its leader, and returns the leader if that has succeeded. */
const struct hj_node *hj_write_in_shard(struct hj_faults *f, const char *key, const char *value);
/* Formats a set of nodes and marks the leader. The mark is used to count the faults that hit the leader. */
void hj_name_nodes(struct hj_faults *f, unsigned nodes, char *text, size_t size);
/* Chooses one node, a minority or (rarely) all nodes, and describes the set in text. */
unsigned hj_choose_some(struct hj_faults *f, char *text, size_t size);
/* Returns the faults that were requested and are possible here. */
unsigned hj_possible(const struct hj_faults *f);
/* Waits for ms. At depth 0, a fault of another kind may be injected meanwhile. */
void hj_last_for(struct hj_faults *f, enum hj_fault kind, int64_t ms, unsigned depth);
/* Returns true if all members are running and have applied this index within the time limit. */
bool hj_wait_caught_up(struct hj_faults *f, int64_t index, const struct hj_node *but, int64_t ms);

/* Marks the links between `side` and the other nodes as cut, in one direction or both; hj_cluster_links applies
 * that. */
void hj_cut_sides(struct hj_cluster *c, unsigned side, bool to_side, bool from_side);
void hj_heal_links(struct hj_cluster *c);

/* fault_disk.c, fault_damage.c, fault_net.c, fault_member.c, fault_client.c */
void hj_client_fault(struct hj_faults *f, unsigned depth);
void hj_damage_fault(struct hj_faults *f);
void hj_disk_fault(struct hj_faults *f, unsigned depth);
void hj_net_fault(struct hj_faults *f, unsigned depth);
void hj_member_fault(struct hj_faults *f, unsigned depth);
/* After the last fault: makes removed nodes rejoin and all nodes voters again. */
void hj_settle_members(struct hj_faults *f);

#endif
