/* rebalance.h: the phases of a group, and the protocols that its members have in common. `protocols` is a list in the
 * form of GROUP_PROTOCOLS. */
#ifndef HF_GROUP_REBALANCE_H
#define HF_GROUP_REBALANCE_H

#include "group/state.h"

/* Returns false if the list lacks this protocol. metadata may be NULL. */
bool group_protocols_find(struct hf_slice protocols, struct hf_slice protocol, struct hf_slice *metadata);
/* Reports whether all members except `self`, which may be empty, have one of these protocols in common. */
bool group_accepts(const struct group *g, struct hf_slice self, struct hf_slice protocols);
/* Replaces a member's protocols. */
void group_set_protocols(struct group *g, struct hf_slice id, struct hf_slice protocols);
/* Of the protocols that all members have, chooses the one that most of them prefer. */
void group_choose_protocol(const struct group *g, struct group_text *out);

/* Reports whether the member is waiting for the response to JoinGroup or SyncGroup, and so sends no heartbeats. */
bool group_member_is_waiting(const struct group *g, const struct group_member *m);
/* Starts a rebalance, unless members are already joining. */
void group_prepare(struct group *g);
/* Starts the next generation if all members have joined. Call it after group_prepare and group_remove. */
void group_try_complete(struct group *g);
void group_stabilize(struct group *g);
/* Removes a member, and starts a rebalance unless it was only invited. */
void group_remove(struct group *g, const struct group_member *m);
/* Ends the current phase if its time is over. */
void group_check_deadline(struct group *g);

/* Finds the member that a request names. */
enum hf_kafka_error group_find_member(const struct group *g, struct hf_slice id, struct hf_slice instance,
                                      struct group_member *m);
/* The same, and checks the generation. */
enum hf_kafka_error group_find_sender(const struct group *g, const struct hf_group_sender *sender,
                                      struct group_member *m);

#endif
