/* internal.h: the state and the functions that the files of members share. docs/internals/consensus.md lists the files.
 */
#ifndef HF_MEMBERS_INTERNAL_H
#define HF_MEMBERS_INTERNAL_H

#include "base/backoff.h"
#include "consensus/core.h"
#include "map/choice.h"
#include "members/locate.h"
#include "members/members.h"

/* A learner may be promoted when it lacks at most this much of the log. */
#define HF_PROMOTE_LAG_BYTES (4u << 20)
/* Membership requests that may wait on one node. */
#define HF_REQUESTS_MAX 64u
/* The first retry interval of a learner that asks for promotion. It doubles each time. */
#define HF_VOTE_WAIT_MS 50u

/* The last node of another shard that has refused this node as a member of its shard 0. */
struct hf_disowner {
    uint64_t until_ms;  /* no cluster forms before this time */
    uint64_t formed_ms; /* when this process has formed a cluster, or 0 */
    uint32_t shard;
    char address[256];
    bool is_stopping;
};

/* See supersede.c. */
struct hf_succession {
    struct hf_buf ancestors; /* datadir/ancestors.h; empty if the identity is unreadable */
    struct hf_gauge *gauge;
};

/* An identity that is being written. */
struct hf_saving {
    struct hf_job job;
    struct hf_identity identity;
    bool is_running, is_stale; /* stale: a newer one is already waiting */
    int rc;
};

/* See claim.c. */
struct hf_idle_claim {
    bool is_lost; /* the directory is damaged, and the identity in memory differs from the file */
    bool is_active, has_answer, is_granted, is_abandoned;
    uint64_t old_id;      /* 0 = unknown */
    uint64_t alive_ms;    /* after this time, a connected member with this name ends the claim; 0 = none was reported */
    uint64_t without_log; /* bit k: the node at the k-th join address has no log either */
    uint64_t hopeless_ms; /* when this node stops if all of them still have none; 0 = not all have none */
    struct hf_identity identity; /* being written, like `repairs` */
    struct hf_repairs repairs;
};

/* See choose.c. */
struct hf_choosing {
    bool is_waiting; /* another survivor was chosen, so this node claims a place from that one */
    struct hf_choice awaited, next;
    struct hf_member_request *request; /* NULL = none */
    struct hf_job job;
    int rc;
    bool (*is_recovering)(void *guard_data);
};

/* See damage.c. */
struct hf_damage {
    bool is_found, is_asking, is_restarting;
    char cause[HF_DAMAGED_WHY_BYTES];
    struct hf_timer timer;
    struct hf_member_request request;
    uint64_t unreadable_index; /* a member that lacks this entry cannot catch up from this leader */
    uint64_t handover_ms, pause_ms;
    struct hf_job job;
    int rc;
};

/* See spare.c. Except for the setting, this is the state of a leader. */
struct hf_spares {
    uint64_t after_ms;       /* the setting; 0 = off */
    uint64_t term, since_ms; /* this node has been the leader of that term since then */
    uint64_t operated_ms;    /* when an operator or a joining node last changed the members, or tried to; 0 = never */
    uint64_t vacant_ms;      /* when this leader first saw the vacancy; 0 = there is none */
    struct hf_inquiry {      /* the last question about a voter. Index and bits are positions in `others` */
        uint64_t asked_ms, confirmed;
        bool is_denied;
    } inquiries[HF_MEMBERS_MAX * 3];
    char warning[256];
    const char *logged;      /* the last reason that was logged */
    const char *explanation; /* see hf_members_explain_no_spare */
    struct hf_timer timer;
    struct hf_gauge *ready, *blocked;
    struct hf_counter *promotions;
};

/* See roster.c. The arrays are allocated for the first idle node. */
struct hf_roster {
    struct hf_asker **all, **listed; /* the latter by name */
    uint32_t n, n_listed;
    uint64_t term, leader, since_ms; /* as last seen, and since when */
};

/* See leave.c. */
struct hf_leaving {
    bool is_active; /* `identity` is being written, or the node is restarting */
    struct hf_identity identity;
    struct hf_job job;
    int rc;
    bool is_told_of_map; /* with its removal */
    bool was_refused;    /* by a member, which may be idle or in another shard now */
    uint64_t doubts_since_ms, next_ms;
    struct hf_backoff round;
    uint32_t at;                /* the index of the next address to ask */
    bool are_directions_mapped; /* they come from a member, not from an idle node */
    struct hf_addresses directions;
};

/* The codes of JOINED (join.c). The last two are followed by addresses. */
enum hf_joined_code { HF_JOINED_YES = 0, HF_JOINED_REFUSED, HF_JOINED_AGAIN, HF_JOINED_ELSEWHERE, HF_JOINED_IDLE };

/* Operations that the leader starts itself. */
#define HF_MEMBER_MOVE   100 /* a member has announced a new address */
#define HF_MEMBER_VACATE 101 /* the first step of a replacement by a spare: the dead voter is demoted */
#define HF_MEMBER_FILL   102 /* the second step: the spare is promoted */
#define HF_MEMBER_NAME   103 /* the names of founders are recorded */

/* The membership change that this node is carrying out as leader. There is one at a time. */
struct hf_operation_state {
    bool is_active;
    int op;                   /* enum hf_member_op, or one of the above */
    enum hf_member_mark mark; /* DEMOTE: what the learner becomes */
    uint64_t target, other;
    uint64_t index, term;           /* of the configuration entry that awaits its commit; 0 = none */
    uint64_t done_index, done_term; /* of the last one that was committed; 0 = none */
    int step;
    bool awaits_member; /* continues when the learner has the newest configuration, or the target is drained */
    bool is_forwarded;  /* requested by the member `from`, with the number `request` */
    uint64_t from, request;
    struct hf_member_request *own; /* otherwise requested on this node; NULL = started by the leader itself */
    uint64_t deadline_ms;
    uint64_t drain_until_ms;
    bool is_drained;
    char text[320];
};

struct hf_membership {
    struct hf_identity identity_next; /* the identity to be stored; see hf_members_save_identity */
    struct hf_saving saving;
    uint32_t level_next;                     /* the cluster's feature level, before the identity records it */
    struct hf_member listed[HF_MEMBERS_MAX]; /* from the setting, or this node alone */
    uint32_t n_listed;
    struct hf_peers_events peers_events;
    struct hf_disowner disowner;
    struct hf_succession succession;
    bool is_shut_out; /* this node is not a member, and a formed member has refused it */
    struct hf_idle_claim claim;
    struct hf_choosing choosing;
    struct hf_damage damage;
    struct hf_spares spares;
    struct hf_roster roster;
    struct hf_leaving leaving;

    /* changes */
    struct hf_operation_state operation;
    struct hf_member_request *requests; /* made on this node and not answered yet */
    uint32_t n_requests;
    uint64_t next_request;
    struct hf_task request_task;
    bool is_name_conflict_logged;
    uint64_t steady_since_ms; /* when this node last was not a leader without a change in progress */
    enum hf_members_verdict (*guard)(void *data, uint64_t store_id);
    void *guard_data;
    bool (*drain)(void *data);
    void *drain_data;
    struct hf_timer drain_timer;

    /* joining and leaving */
    struct hf_timer join_timer;
    uint32_t join_at; /* the index of the address being tried */
    uint64_t join_since_ms;
    struct hf_addresses directions;        /* to this node's shard; they are tried first */
    bool is_redirected;                    /* and has not dialed since */
    struct hf_join *joins;                 /* nodes that ask to join through this one */
    struct hf_member_request self_request; /* this node's request for promotion */
    struct hf_timer vote_timer;            /* repeats that request */
    uint32_t vote_wait_ms;
    bool is_self_asking, is_removed_told;
    bool may_be_demoted;    /* by a request of the previous process (R280) */
    uint64_t removed_index; /* of the configuration without this node */
};

/* self.c */
/* Loads the identity and checks it against the settings, or creates one in a new directory. */
HF_MUST_CHECK int hf_members_open_identity(struct hf_consensus *c, char *why, size_t why_size);
/* Writes `identity_next`. It becomes `identity` when it is durable. */
void hf_members_save_identity(struct hf_consensus *c);
void hf_members_level_saved(struct hf_consensus *c);

/* admit.c */
HF_MUST_CHECK int hf_members_listen(struct hf_consensus *c, char *why, size_t why_size);
/* Returns the machine that the map has for a node, whose certificate that node may use, or "". */
const char *hf_members_machine_of(const struct hf_consensus *c, const char *name);

/* Whether the committed configuration shows that this id is that of a former member. */
bool hf_members_has_removed(const struct hf_consensus *c, uint64_t id);

/* roster.c */
void hf_members_on_locate(struct hf_consensus *c, struct hf_link *link, struct hf_slice payload);
/* Sends the idle nodes on whose place has changed. */
void hf_members_roster_review(struct hf_consensus *c);
void hf_members_roster_on_step(struct hf_consensus *c);
void hf_members_roster_link_down(struct hf_consensus *c, struct hf_link *link);
void hf_members_roster_free(struct hf_roster *r);
/* HF_JOINED_YES: this shard handles the request to join. Otherwise sets the text and the addresses of the reply. */
enum hf_joined_code hf_members_place_join(const struct hf_consensus *c, const char *name, const char *other,
                                          uint64_t store_id, struct hf_located *a);

/* drain.c */
/* Returns true while the operation must wait before it removes this member. */
bool hf_members_await_drain(struct hf_consensus *c, uint64_t id);
void hf_members_on_drain(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_members_on_drained(struct hf_consensus *c, uint64_t from, struct hf_slice payload);

/* leave.c */
bool hf_members_has_map(const struct hf_consensus *c);
/* `known` has addresses of the cluster, and may be NULL. */
void hf_members_become_idle(struct hf_consensus *c, const struct hf_addresses *known, const char *why);
/* Runs every second. */
void hf_members_watch(struct hf_consensus *c);
void hf_members_ask_place(struct hf_consensus *c, struct hf_link *link);
void hf_members_on_located(struct hf_consensus *c, struct hf_link *link, struct hf_slice payload);

/* form.c */
void hf_members_try_form(struct hf_consensus *c);
/* While the cluster is forming: records in `problem` which member this node is waiting for. */
void hf_members_look_for_members(struct hf_consensus *c);
void hf_members_formed(struct hf_consensus *c);

/* edit.c */
bool hf_members_is_reachable(const struct hf_consensus *c, uint64_t id);

/* change.c */
void hf_members_operate_init(struct hf_consensus *c);
void hf_members_operate_close(struct hf_consensus *c);
/* Continues the work that waits for a commit, a leader or a deadline. Runs after each step and every second. */
void hf_members_operate_progress(struct hf_consensus *c);
void hf_members_operate_removed(struct hf_consensus *c);
void hf_members_operate_leaving(struct hf_consensus *c, uint64_t id);
void hf_members_on_operate(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_members_on_operated(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
/* Whether this learner could be promoted now. */
bool hf_members_is_caught_up(struct hf_consensus *c, const struct raft_server *s);
/* Begins HF_MEMBER_VACATE or HF_MEMBER_FILL. Returns false if the change is refused. */
bool hf_members_begin_replacement(struct hf_consensus *c, int op, uint64_t voter, uint64_t spare);
/* Reads a u32 length and that many printable characters. */
bool hf_members_take_text(struct hf_reader *r, char *out, size_t size);

/* spare.c */
void hf_members_spares_init(struct hf_consensus *c);
/* Begins the next step of a replacement if one is due and safe. Runs every second. */
void hf_members_check_spares(struct hf_consensus *c);
/* Called when HF_MEMBER_VACATE or HF_MEMBER_FILL is committed. */
void hf_members_replacement_committed(struct hf_consensus *c, const struct hf_operation_state *op);
void hf_members_on_ask_silence(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
void hf_members_on_silence(struct hf_consensus *c, uint64_t from, struct hf_slice payload);
enum hf_member_mark hf_members_mark(const struct raft_server *s);

/* claim.c */
#define HF_CLAIM_MARK '=' /* not valid in a name */
/* The leader reports a name as taken if it has heard from that member within HF_STATUS_INTERVAL_MS. If it still does so
 * this long after the first time, the member is not this node's predecessor. */
#define HF_CLAIM_ALIVE_MS (UINT64_C(2) * HF_STATUS_INTERVAL_MS)
/* Prefixes of the leader's replies. */
#define HF_CLAIM_GRANTED "OK replaces " /* followed by "voter" or "learner", and the id */
#define HF_CLAIM_UNKNOWN "ERR this node is not a former member"
#define HF_NAME_TAKEN    "ERR there is a member called "
#define HF_NAME_UNKNOWN  "ERR there is no member called "
/* Handles the damage to the directory that `why` describes. 0: the node starts as lost. HF_E_CORRUPT: it cannot. */
HF_MUST_CHECK int hf_members_lose(struct hf_consensus *c, char *why, size_t why_size);
void hf_members_claim_start(struct hf_consensus *c);
/* Begins a claim for a node whose directory is new, but which the cluster may know. */
void hf_members_claim_empty(struct hf_consensus *c);
bool hf_members_is_claiming(const struct hf_consensus *c);
/* Appends the name and the member to replace to a JOIN request. Returns false if no request may be sent now. */
bool hf_members_put_claim(struct hf_consensus *c, struct hf_buf *out);
/* The node at the dialed address accepted the link, or refused it. */
void hf_members_claim_heard(struct hf_consensus *c, bool has_log);
void hf_members_claim_refused(struct hf_consensus *c, const char *why);
void hf_members_claim_tick(struct hf_consensus *c, uint32_t n_addresses);
void hf_members_claim_granted(struct hf_consensus *c, const struct hf_identity *admitted, const char *text);
void hf_members_claim_denied(struct hf_consensus *c, const char *text);

/* choose.c */
#define HF_SURVIVOR_MARK                                                                                               \
    "+survivor" /* in place of the member to replace: the claim of a survivor that was not chosen */
void hf_members_answer_choice(struct hf_consensus *c, int rc);

/* damage.c */
bool hf_members_is_repair_enabled(const struct hf_consensus *c);
bool hf_members_may_repair(const struct hf_consensus *c, char *why, size_t why_size);
void hf_members_set_cause(struct hf_consensus *c, const char *why);
void hf_members_show_damage(struct hf_consensus *c, const char *action);
/* `write` runs on a thread and sets damage.rc. */
void hf_members_write_and_restart(struct hf_consensus *c, void (*write)(struct hf_job *job));
/* Like hf_consensus_fail, except that with HF_E_CORRUPT the node restarts and rejoins if repair is enabled. */
void hf_members_fail_damaged(struct hf_consensus *c, int err, const char *why);
void hf_members_on_unreadable(struct hf_consensus *c, uint64_t index, int err, const char *why);

/* join.c */
void hf_members_join_begin(struct hf_consensus *c);
void hf_members_join_close(struct hf_consensus *c);
/* Reads the rest of a JOINED that admits a node: its id, cluster, incarnation, members and shard. */
HF_MUST_CHECK bool hf_members_read_admission(struct hf_reader *r, struct hf_identity *id);
/* A learner asks to be promoted. The second form retries quickly for a while, for one that may have just caught up. */
void hf_members_ask_for_vote(struct hf_consensus *c);
void hf_members_ask_for_vote_soon(struct hf_consensus *c);
void hf_members_on_join_link(struct hf_consensus *c, struct hf_link *link, bool is_up);
void hf_members_on_join_message(struct hf_consensus *c, struct hf_link *link, uint8_t type, struct hf_slice payload);
void hf_members_on_removed(struct hf_consensus *c, uint64_t index, const char *by);
/* Called once the stored identity has this node's id, or records its removal. */
void hf_members_joined(struct hf_consensus *c);
void hf_members_removal_saved(struct hf_consensus *c);
/* Updates the identity from the committed configuration, which may have added or removed this node. */
void hf_members_check_self(struct hf_consensus *c);

/* clone.c */
void hf_members_stop_clone(struct hf_consensus *c);
/* Returns HF_E_FOREIGN and `why` if that has happened to this directory. */
HF_MUST_CHECK int hf_members_check_clone(struct hf_consensus *c, char *why, size_t why_size);

/* supersede.c */
HF_MUST_CHECK int hf_members_open_ancestors(struct hf_consensus *c, char *why, size_t why_size);
/* What the refusal of a node of another incarnation begins with. */
#define HF_REFUSAL_PREFIX_BYTES 40u
const char *hf_members_refusal_prefix(const struct hf_consensus *c, const struct hf_hello *theirs,
                                      char out[HF_REFUSAL_PREFIX_BYTES]);
void hf_members_send_ancestors(const struct hf_consensus *c, struct hf_link *link); /* `link` may be NULL */
void hf_members_on_ancestors(struct hf_consensus *c, struct hf_slice payload);
void hf_members_check_succession(struct hf_consensus *c); /* for each tick */

/* duplicate.c */
void hf_members_on_disowned(void *data, const struct hf_hello *theirs, bool was_formed);
/* A member of another incarnation has dialed this node, and has given any required proof. */
void hf_members_on_other_incarnation(struct hf_consensus *c, const struct hf_hello *theirs);
/* Ends the node and returns true if it has just been disowned. */
bool hf_members_stop_duplicate(struct hf_consensus *c);
/* Returns HF_E_FOREIGN and `why` if that has happened to this directory. */
HF_MUST_CHECK int hf_members_check_duplicate(struct hf_consensus *c, char *why, size_t why_size);

#endif
