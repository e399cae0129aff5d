/* members.h: a node's membership in the Raft group: its identity, forming a cluster, joining, changing the members and
 * rejoining after damage. Loop thread only.
 *
 * The life cycle is: hf_members_open recovers identity, marker and journal, and starts nothing; the owner opens the
 * state with the file number hf_consensus_file_number; hf_members_start; hf_members_close. A node with a new data
 * directory first forms the cluster, for which every listed member must be reachable and empty once (R19). */
#ifndef HF_MEMBERS_MEMBERS_H
#define HF_MEMBERS_MEMBERS_H

#include "consensus/consensus.h"

/* On an error, `why` receives a message for the operator that names the file and what to do. */
HF_MUST_CHECK int hf_members_open(struct hf_env *env, const struct hf_consensus_config *config,
                                  const struct hf_consensus_events *events, struct hf_stats *stats,
                                  struct hf_consensus **out, char *why, size_t why_size);
/* Starts listening and dialing, and starts Raft once this node is a member. The opened state is durable up to
 * durable_index and has applied the entries up to applied_index, which the log must contain too. */
HF_MUST_CHECK int hf_members_start(struct hf_consensus *c, uint64_t durable_index, uint64_t applied_index, char *why,
                                   size_t why_size);
void hf_members_close(struct hf_consensus *c);

/* Requests one membership change, on any member. The request is forwarded to the leader, and waits up to timeout_ms for
 * one. cb is called once, never from inside this call, and the struct must remain valid until then. It receives 0 and a
 * description of the result, or an error and the full text of the RESP error: "UNKNOWN ..." if the change may have
 * happened, and any other if it did not. */
struct hf_member_request {
    void *data;
    void (*cb)(struct hf_member_request *req, int rc, const char *text);
    int op;                        /* enum hf_member_op */
    char node[HF_NODE_NAME_BYTES]; /* name or id */
    char other[256];               /* REPLACE: name or id of the new member; ADD: the address; DEMOTE: "" or "spare" */
    uint64_t timeout_ms;
    uint64_t index, term; /* out: the last log entry that the change produced; 0 = unknown */
    /* private */
    struct hf_member_request *next;
    uint64_t id, deadline_ms, reply_deadline_ms, sent_term, sent_to, store_id, result_id;
    char address[256];
    int step;
    bool is_half_done; /* a former leader has carried out the removal of a REPLACE */
};
void hf_members_operate(struct hf_consensus *c, struct hf_member_request *req);
/* HF_MEMBER_CHOICE, which this node answers itself. Returns NULL, or the text of an error, in which case cb is not
 * called. */
const char *hf_members_choose(struct hf_consensus *c, struct hf_member_request *req);
/* Whether this node is the leader and may begin a change now. */
bool hf_members_may_change(const struct hf_consensus *c);
/* Whether this member is a voter that lacks a usable state, and the voters that have one are not a majority. */
bool hf_members_is_needed(struct hf_consensus *c, uint64_t id);

/* The leader asks the guard before each change of the configuration, including its own (R213). It may be NULL. */
enum hf_members_verdict {
    HF_MEMBERS_FREE,
    HF_MEMBERS_UNDECIDED, /* the log may have a split that is not applied yet */
    HF_MEMBERS_SPLITTING,
    HF_MEMBERS_LEAVING, /* the learner was named in a split that has ended */
};
/* `store_id` is that of a learner that is to become a voter, or 0. */
void hf_members_set_guard(struct hf_consensus *c, enum hf_members_verdict (*guard)(void *data, uint64_t store_id),
                          void *data);

/* The function receives the guard's data, and tells whether this recovered shard still serves nothing. May be NULL. */
void hf_members_set_recovering(struct hf_consensus *c, bool (*is_recovering)(void *data));

/* Sets the cluster's feature level, as read from the state. Changes of members wait for the floor. */
void hf_members_set_level(struct hf_consensus *c, uint32_t level);
/* Stops this member, and reports the reason through on_failed. */
void hf_members_fail(struct hf_consensus *c, int err, const char *why);
/* The index of the latest change of members, even if it is not committed; 0 if there has been none. */
uint64_t hf_members_change_index(const struct hf_consensus *c);

/* Sets how long a voter must be silent before a spare replaces it; 0 = never. */
void hf_members_set_spare_after(struct hf_consensus *c, uint64_t after_ms);
/* On the leader: why a replacement that is due has not happened; otherwise "". */
const char *hf_members_spare_warning(const struct hf_consensus *c);
/* Sets the reason that this warning gives while no spare is ready: a static text, or NULL for the default. */
void hf_members_explain_no_spare(struct hf_consensus *c, const char *why);
/* On the leader: a member whose replacement is due although no spare is connected, or 0. */
uint64_t hf_members_voter_without_spare(struct hf_consensus *c);
/* On the leader: whether a spare is going to take the vote of this member, unless that returns. */
bool hf_members_awaits_spare(const struct hf_consensus *c, uint64_t id);

/* Describes a clone of another node that this node has refused within an hour, or returns "". */
const char *hf_members_clone_warning(const struct hf_consensus *c);

/* Reports that the journal of this running node is damaged. The node rejoins when the other voters can do without it.
 */
void hf_members_damaged(struct hf_consensus *c, const char *why);

#endif
