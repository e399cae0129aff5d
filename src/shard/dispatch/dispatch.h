/* dispatch.h: runs one client's commands in order, here or on the leader.
 *
 * A lane is one ordered stream of commands: a client connection of this node, or a client of another node whose
 * commands arrive over a proxy stream. The rule that gives I7, R2 and R3 at once: a command starts only when the
 * lane has nothing in flight, or when everything in flight is of the same kind (write, read, forwarded) and has the
 * same destination (this leader in this term, or that leader in that term). Otherwise it waits its turn.
 *
 * WRITE: planned, proposed, answered when applied. READ: passes the read gate, then runs on the state thread.
 * On a node that does not lead, both are forwarded to the leader; with no leader known they wait at most
 * no_leader_timeout_ms, then fail with NOLEADER (nothing happened). OPERATE: given to operator_ops here, alone in its
 * lane, whether a leader is known or not; whoever takes it cares for time limits.
 *
 * Reads have a level (enum hf_read_level). A node that does not lead asks the leader for a read index and answers
 * linearizable reads from its own state; session, bounded and eventual reads are answered by any node whose state is
 * new enough. What it cannot answer in time is passed to the leader: the level is never lowered. Each lane has a token:
 * the greatest log index that its answers reflect. Loop thread only. */
#ifndef HF_DISPATCH_DISPATCH_H
#define HF_DISPATCH_DISPATCH_H

#include "acl/rights.h"
#include "apply/apply.h"
#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/operation.h"
#include "command/status.h"
#include "consensus/consensus.h"
#include "propose/propose.h"
#include "proxy/proxy.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_dispatcher; /* one per node; made in replica/replica.c */
struct hf_lane;

struct hf_dispatch_config {
    uint64_t no_leader_timeout_ms; /* how long a command may wait for a leader */
    uint32_t lane_queue_max;       /* commands a lane holds (waiting and in flight) before it is full */
    uint64_t read_wait_ms;         /* how long a read waits for this node's state before it goes to the leader */
    uint64_t overload_bytes;       /* propose queue beyond which new writes wait in their lanes (back-pressure) */
    uint64_t seed;                 /* random, another one each time that a node starts */
    const struct hf_operator_ops *operator_ops; /* for OPERATE commands; borrowed. NULL: they are refused */
    uint64_t users_age_ms; /* when there are users, no client is answered from a state that may be older; 0 = any may */
    struct hf_rights *rights; /* borrowed; what the users of commands may do. NULL: everything */
};

/* All borrowed for the dispatcher's life; config is copied. Installs itself as the proxy's handler. status gives one
 * hf_malloc'ed block with everything in it, which the dispatcher frees after the read that it was for. */
HF_MUST_CHECK int hf_dispatcher_open(struct hf_env *env, const struct hf_dispatch_config *config,
                                     struct hf_consensus *consensus, struct hf_proposer *proposer,
                                     struct hf_state *state, struct hf_proxy *proxy,
                                     struct hf_node_status *(*status)(void *data), void *status_data,
                                     struct hf_stats *stats, struct hf_dispatcher **out);
/* How long ago the last command of another node came, in ms: 0 while one of them has no answer, UINT64_MAX when none
 * ever came. */
uint64_t hf_dispatcher_remotes_quiet_ms(const struct hf_dispatcher *d);
/* The node begins to close: nothing is given to the state any more, whose queue is about to be finished. */
void hf_dispatcher_stop(struct hf_dispatcher *d);
/* Every waiting command gets NOLEADER (shutting down), those in flight end as UNKNOWN; lanes must be closed by
 * their owners before. Comes last: consensus, state, proposer and proxy are closed by then, and by that have given back
 * everything that was in flight with them. */
void hf_dispatcher_close(struct hf_dispatcher *d);
/* consensus.on_role, from the wiring: waiting commands look again where to go. */
void hf_dispatcher_on_role(struct hf_dispatcher *d);
/* consensus.on_commit, from the wiring: this entry was just given to the state. */
void hf_dispatcher_on_delivered(struct hf_dispatcher *d, uint64_t index);
/* While the state is unusable, this node acts as a follower that forwards every read, those in flight included. */
void hf_dispatcher_bypass_state(struct hf_dispatcher *d, bool is_bypassing);
/* The entries that were delivered so far will not be in the feed. */
void hf_dispatcher_on_gap(struct hf_dispatcher *d);
/* state.on_feed, from the wiring. */
void hf_dispatcher_on_feed(struct hf_dispatcher *d, struct hf_slice records);
/* Runs a LOCAL command that HF.NODE has requested. The user's permissions have been checked. */
typedef void hf_local_handler(void *data, const struct hf_command *command, const struct hf_args *args,
                              struct hf_slice user, struct hf_reply *out);
/* With NULL, such commands fail. */
void hf_dispatcher_set_local_handler(struct hf_dispatcher *d, hf_local_handler *handler, void *data);

/* A consumer of the feed (command/feed.h). Every listener receives the records that any listener wants, so it must
 * ignore the others. Listeners are called in the order in which they were added. */
struct hf_feed_listener {
    void *data;
    void (*on_feed)(void *data, struct hf_slice records);
    void (*on_told)(void *data, uint64_t node, struct hf_slice bytes); /* from hf_dispatcher_tell; may be NULL */
    hf_local_handler *on_asked;                                        /* for hf_dispatcher_listen only */
    /* private */
    unsigned wants;
    struct hf_feed_listener *next;
};
/* The listener is borrowed until it is removed. Neither function may be called from a listener's callback. */
void hf_dispatcher_add_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener);
void hf_dispatcher_remove_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener);
/* Sets the listener's hf_feed_wants, initially none. Returns the log index after which the feed includes them. */
uint64_t hf_dispatcher_set_wants(struct hf_dispatcher *d, struct hf_feed_listener *listener, unsigned wants);
/* Deprecated: the same for a single listener, which is copied. */
void hf_dispatcher_listen(struct hf_dispatcher *d, const struct hf_feed_listener *listener);
uint64_t hf_dispatcher_want_feed(struct hf_dispatcher *d, unsigned wants);
/* To the listener of another node; false: not now. It may get lost when the connection breaks. */
bool hf_dispatcher_tell(struct hf_dispatcher *d, uint64_t node, struct hf_slice bytes);
/* Other members that can be told something; returns how many. */
uint32_t hf_dispatcher_linked_nodes(struct hf_dispatcher *d, uint64_t *ids, uint32_t n_max);
/* Clients of this node that wait for a key. */
uint64_t hf_dispatcher_blocked(const struct hf_dispatcher *d);
/* Why writes are refused now ("NOSPACE ..." or "READONLY ..." full error text), NULL = they are not. Copied. */
void hf_dispatcher_refuse_writes(struct hf_dispatcher *d, const char *error_text);

/* What a command that waited has taken away for its client: the list element of a BLPOP, say. */
struct hf_taken;

/* One command on its way. Embedded in the caller's slot; the caller owns it until hf_lane_submit and again from
 * cb on. args and the bytes they point to must stay valid until cb. */
struct hf_dispatch_req {
    void *data;
    void (*cb)(struct hf_dispatch_req *req);
    const struct hf_command *command; /* resolved row: WRITE, READ (NOGATE included) or OPERATE, never LOCAL. Rows that
                                       * clients cannot name (hf_command_internal) are as good as any. */
    struct hf_args args;
    const struct hf_command *counts_as; /* row whose statistics count it, NULL = command */
    enum hf_read_level level;           /* of a READ, or a WRITE that runs as one; LINEARIZABLE when the block was
                                         * zeroed */
    uint64_t bound_ms;                  /* with BOUNDED */
    bool is_for_cluster;                /* the client came by the cluster port (hf_node_status.is_for_cluster) */
    struct hf_rights_user *user;        /* who wants it; the dispatcher holds it until cb, where it is NULL. NULL: the
                                         * node itself, which may do everything */
    uint64_t rights_era;                /* hf_rights_era when it was found to be allowed; 0 = nobody has looked */
    struct hf_reply reply;              /* out, owned by the caller in cb: one flat value, possibly an error */
    uint64_t index;                     /* out: log index that the reply reflects; 0 = says nothing about the state */
    uint64_t entry, term;               /* out: the entry of the log that a WRITE or OPERATE has made, 0 = none known */
    struct hf_taken *taken;             /* out: NULL, or the caller says what becomes of it, once: hf_taken_... */
    uint64_t duration_us;               /* out: from hf_lane_submit on */
    uint64_t trace;                     /* in, of another node's client; out: 0 = it is not sampled */
    /* private to dispatch */
    struct hf_dispatch_req *next;
    struct hf_lane *lane;
    struct hf_waiter *waiter; /* of a command that may wait for a key */
    uint64_t started_ns, queued_ns, seq;
    uint64_t stage_ns; /* when the stage of its trace began */
    int state;
    int outcome;
    int64_t clock_ms;
    uint32_t missing_level;          /* the feature level that it waits for, 0 = none */
    bool is_for_leader;              /* a read that this node could not answer in time */
    const struct hf_command *writer; /* of a WRITE that seems to read only (hf_command.seems_to_read) and runs as a
                                      * READ: the row that it came with; NULL = it is not one of these */
    struct hf_slice user_name;       /* of another node's client, until its user is looked up, */
    uint64_t user_index;             /* when this node has applied that index; */
    bool is_userless;                /* then there is none of that name any more */
    uint64_t needed_index, deadline_ms;
    union {
        struct hf_propose_req propose;
        struct hf_state_read read;
        struct hf_proxy_call call;
        struct hf_operation operation;
    } op;
};

/* queued_max: commands a lane may hold before hf_lane_is_full says to stop reading from the client. */
struct hf_lane *hf_lane_open(struct hf_dispatcher *d);
/* The client is gone: commands not yet started are dropped, those in flight run to their end; no cb comes any more
 * for any of them, so requests still in flight are *moved* to the lane: the caller must have allocated each request
 * with hf_malloc as one block [req first member at offset 0 of the block], and `release` (may be NULL = hf_free) is
 * called for each, later. */
void hf_lane_close(struct hf_lane *lane, void (*release)(struct hf_dispatch_req *req));
/* Always accepted; cb exactly once, never before this returns. */
void hf_lane_submit(struct hf_lane *lane, struct hf_dispatch_req *req);
/* CLIENT UNBLOCK: the command of this lane that waits for a key ends with nothing, or with an error. False: there is
 * none. */
enum hf_unblock { HF_UNBLOCK_NOT = 0, HF_UNBLOCK_TIMEOUT, HF_UNBLOCK_ERROR };
bool hf_lane_unblock(struct hf_lane *lane, enum hf_unblock how);
/* The client has it; or cannot get it any more, and it goes back to where it was. */
void hf_taken_arrived(struct hf_taken *t);
void hf_taken_return(struct hf_taken *t);
/* A command of this lane waits for a key. */
bool hf_lane_is_blocked(const struct hf_lane *lane);
/* Back-pressure: true when the client should not be read from now; on_ready (set once) is called when that ends. */
bool hf_lane_is_full(const struct hf_lane *lane);
void hf_lane_set_ready_cb(struct hf_lane *lane, void (*on_ready)(void *data), void *data);
/* The greatest index that an answer of this lane reflects, as of the last one handed out. */
uint64_t hf_lane_token(const struct hf_lane *lane);
/* False: the token lacks an answer that came by way of a leader below feature level 3, which does not say what its
 * answers reflect. The next linearizable read above that level makes up for it. */
bool hf_lane_is_token_known(const struct hf_lane *lane);

#endif
