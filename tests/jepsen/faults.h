/* faults.h: what the files of faults share; nobody else includes it. Each fault is noted, begun, lasts a while and is
 * ended. */
#ifndef HF_JEPSEN_FAULTS_H
#define HF_JEPSEN_FAULTS_H

#include "jepsen/run.h"

#define HJ_MS INT64_C(1000000)

uint64_t hj_dice(struct hj_faults *f, uint64_t n);
/* Nodes that end meanwhile are noticed. */
void hj_wait_ms(struct hj_faults *f, int64_t ms);
/* Mostly about the length of an election, at times much longer. */
int64_t hj_a_while(struct hj_faults *f);
/* The leader half of the time. */
unsigned hj_choose_node(struct hj_faults *f, bool *is_leader);
/* As text, with the word which of them leads: by that it is counted how often a fault hit the leader. */
void hj_name_nodes(struct hj_faults *f, unsigned nodes, char *text, size_t size);
/* A set of nodes: one, a minority, or all (rarely); told in text. */
unsigned hj_choose_some(struct hj_faults *f, char *text, size_t size);
/* What was asked for and can be done here. */
unsigned hj_possible(const struct hj_faults *f);
/* Until ms have passed; with depth 0 perhaps something of another kind on top. */
void hj_last_for(struct hj_faults *f, enum hj_fault kind, int64_t ms, unsigned depth);
/* All members run and have applied what this index stands for, within the time. */
bool hj_wait_caught_up(struct hj_faults *f, int64_t index, const struct hj_node *but, int64_t ms);

/* Links between the nodes of one side and the others are cut, in one direction or both; hj_cluster_links makes it so.
 */
void hj_cut_sides(struct hj_cluster *c, unsigned side, bool to_side, bool from_side);
void hj_heal_links(struct hj_cluster *c);

/* fault_disk.c, fault_damage.c, fault_net.c, fault_member.c */
void hj_damage_fault(struct hj_faults *f);
void hj_disk_fault(struct hj_faults *f, unsigned depth);
void hj_net_fault(struct hj_faults *f, unsigned depth);
void hj_member_fault(struct hj_faults *f, unsigned depth);
/* After every other fault is over: all nodes are voters again, who was removed has joined anew. */
void hj_settle_members(struct hj_faults *f);

#endif
