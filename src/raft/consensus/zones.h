/* zones.h: the zones of the members, and the zones that should have the leader. Loop thread only.
 *
 * Every member reports its zone to the others. The leader's owner also records the zones in the state, so that every
 * node knows the zone of a member that it has not heard from since its start. */
#ifndef HF_CONSENSUS_ZONES_H
#define HF_CONSENSUS_ZONES_H

#include "consensus/consensus.h"

/* The zone of a member, including this node and dead members; "" if it has none or none is known. */
const char *hf_consensus_zone(const struct hf_consensus *c, uint64_t id);
/* A zone without whose voters the others would have no majority; "" if there is none. Voters without a zone belong to
 * no zone. */
const char *hf_consensus_critical_zone(const struct hf_consensus *c);

/* Appends the known zones in the form "ID=ZONE,ID=ZONE". Returns whether that differs from the recorded text. */
bool hf_consensus_put_zones(const struct hf_consensus *c, struct hf_buf *out);
/* Sets the text of that form that the state has recorded. */
void hf_consensus_set_recorded_zones(struct hf_consensus *c, struct hf_slice text);

/* Sets the zones that should have the leader: names in order of preference, separated by commas. */
void hf_consensus_set_leader_zones(struct hf_consensus *c, struct hf_slice list);
const char *hf_consensus_leader_zones(const struct hf_consensus *c);
/* Sets the name of the voter that should lead unless leader-zones prefers another; "" = none. */
void hf_consensus_set_preferred_node(struct hf_consensus *c, const char *name);
/* On the leader: writes why it is not in the first of those zones; "" if it is, or if none is set. */
void hf_consensus_describe_preference(const struct hf_consensus *c, char *out, size_t size);

/* Reports to the other members whether clients may be directed to this node for their reads. Initially they may not. */
void hf_consensus_offer_reads(struct hf_consensus *c, bool is_offered);
/* On the leader: whether another member has made that offer, is connected, and has an up-to-date log. */
bool hf_consensus_serves_reads(struct hf_consensus *c, uint64_t id);

#endif
