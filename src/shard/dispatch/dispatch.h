/* dispatch.h: runs each client's commands in order, on this node or on the leader. Loop thread only.
 *
 * A lane is an ordered stream of commands: a connection to this node, or a client of another node whose commands arrive
 * through the proxy. One rule keeps the order (I7): a command starts only if its lane has nothing in flight, or if
 * everything in flight has the same kind (write, read, forwarded) and the same destination (leader and term). A short
 * read between writes counts as a write, because it runs at its place in the log (inline.c).
 *
 * A WRITE is planned, proposed, and answered when it is applied. A READ passes the read gate and then runs on the state
 * thread. A node that is not the leader forwards both. If no leader is known, they wait for no_leader_timeout_ms and
 * then fail with HF_OUTCOME_NO_LEADER. An OPERATE command is passed to operator_ops on this node, alone in its lane and
 * with or without a leader; its provider enforces time limits.
 *
 * Reads have a level (enum hf_read_level). A follower asks the leader for a read index and answers linearizable reads
 * from its own state. Any node whose state is recent enough answers session, bounded and eventual reads. A read that
 * cannot be answered in time is forwarded to the leader; its level is never lowered. Each lane has a token, the
 * greatest log index that its replies reflect. */
#ifndef HF_DISPATCH_DISPATCH_H
#define HF_DISPATCH_DISPATCH_H

#include "acl/rights.h"
#include "apply/apply.h"
#include "base/env.h"
#include "base/holders.h"
#include "base/stats.h"
#include "base/table.h"
#include "command/command.h"
#include "command/operation.h"
#include "command/status.h"
#include "consensus/consensus.h"
#include "propose/propose.h"
#include "proxy/proxy.h"

#include <stdint.h>

struct hf_dispatcher; /* one per node; created by replica/replica.c */
struct hf_lane;

struct hf_dispatch_config {
    uint64_t no_leader_timeout_ms; /* how long a command may wait for a leader */
    uint64_t unknown_timeout_ms;   /* how long the log is searched for a lost call; 0 = not at all */
    uint32_t lane_queue_max;       /* commands, waiting or in flight, at which a lane is full */
    uint64_t read_wait_ms;         /* how long a read waits for this node's state before it goes to the leader */
    uint64_t seed;                 /* random, and different at each start */
    const struct hf_operator_ops *operator_ops; /* for OPERATE commands; borrowed. NULL = they are refused */
    uint64_t users_age_ms;    /* if there are users, the greatest age of a state that answers a client; 0 = any */
    struct hf_rights *rights; /* the users' permissions; borrowed. NULL = everything is allowed */
    struct hf_reply_pool *reply_pool; /* borrowed; NULL = no limit */
    struct hf_holders *holders;       /* for the clients of other nodes; borrowed. NULL = no limit */
};

/* Copies config and borrows the rest. Installs the dispatcher as the proxy's handler. `status` returns a single
 * hf_malloc block, which the dispatcher frees after the read that needed it. */
HF_MUST_CHECK int hf_dispatcher_open(struct hf_env *env, const struct hf_dispatch_config *config,
                                     struct hf_consensus *consensus, struct hf_proposer *proposer,
                                     struct hf_state *state, struct hf_proxy *proxy,
                                     struct hf_node_status *(*status)(void *data), void *status_data,
                                     struct hf_stats *stats, struct hf_dispatcher **out);
/* Returns the milliseconds since the last command of another node arrived: 0 while one is unanswered, UINT64_MAX if
 * none ever arrived. */
uint64_t hf_dispatcher_remotes_quiet_ms(const struct hf_dispatcher *d);
/* Begins the shutdown: nothing more is passed to the state, whose queue is about to be drained. */
void hf_dispatcher_stop(struct hf_dispatcher *d);
/* Fails all waiting commands with HF_OUTCOME_NO_LEADER; those in flight have ended as UNKNOWN. The owners of lanes must
 * have closed them. Call it after closing consensus, state, proposer and proxy, which return what they have in flight.
 */
void hf_dispatcher_close(struct hf_dispatcher *d);
/* For consensus.on_role: waiting commands choose their destination again. */
void hf_dispatcher_on_role(struct hf_dispatcher *d);
/* For consensus.on_commit, between hf_propose_claim and hf_state_feed. Returns `claimed`, or a request for the replies
 * to this node's forwarded commands. */
struct hf_state_entry *hf_dispatcher_watch(struct hf_dispatcher *d, struct hf_log_entry *e,
                                           struct hf_state_entry *claimed);
/* For consensus.on_commit: this entry has just been passed to the state. */
void hf_dispatcher_on_delivered(struct hf_dispatcher *d, uint64_t index);
/* While the state is unusable, this node acts as a follower that forwards every read, those in flight included. */
void hf_dispatcher_bypass_state(struct hf_dispatcher *d, bool is_bypassing);
/* While the state may be wrong, its replies resolve no forwarded call. Bypassing alone does not imply that. */
void hf_dispatcher_distrust_state(struct hf_dispatcher *d, bool is_distrusted);
/* The entries delivered so far will not appear in the feed. */
void hf_dispatcher_on_gap(struct hf_dispatcher *d);
/* For state.on_setting. */
void hf_dispatcher_on_setting(struct hf_dispatcher *d, struct hf_slice name, struct hf_slice value);
/* Reports whether CLIENT PAUSE is in effect, as far as this node knows. */
bool hf_dispatcher_is_paused(struct hf_dispatcher *d);
/* On the leader: reports whether the log may contain a change of the map or of users that is not applied yet. */
bool hf_dispatcher_has_unapplied_change(struct hf_dispatcher *d);
/* Proposes `_other-history` (transaction/transaction.h), like hf_propose. It needs HF_LEVEL_HISTORIES. */
HF_MUST_CHECK int hf_dispatcher_leave_history(struct hf_dispatcher *d, struct hf_propose_req *op, uint64_t cause,
                                              uint64_t index);
/* For state.on_feed. */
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
    /* private */
    unsigned wants;
    struct hf_feed_listener *next;
};
/* The listener is borrowed until it is removed. Neither function may be called from a listener's callback. */
void hf_dispatcher_add_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener);
void hf_dispatcher_remove_listener(struct hf_dispatcher *d, struct hf_feed_listener *listener);
/* Sets the listener's hf_feed_wants, initially none. Returns the log index after which the feed includes them. */
uint64_t hf_dispatcher_set_wants(struct hf_dispatcher *d, struct hf_feed_listener *listener, unsigned wants);
/* The first byte of a message for hf_dispatcher_tell. */
enum hf_told { HF_TOLD_CHANGED_COUNTS = 0, HF_TOLD_ALL_COUNTS = 1, HF_TOLD_USAGE = 2, HF_TOLD_SURVEY = 3 };
/* Sends bytes to the listeners of another node. Returns false if that is not possible now. The message is lost if the
 * connection breaks. */
bool hf_dispatcher_tell(struct hf_dispatcher *d, uint64_t node, struct hf_slice bytes);
/* Lists the other members to which this node has a link, and returns their number. */
uint32_t hf_dispatcher_linked_nodes(struct hf_dispatcher *d, uint64_t *ids, uint32_t n_max);
/* Returns NULL for the dispatcher of another shard. */
const struct hf_state *hf_dispatcher_state(const struct hf_dispatcher *d);
/* Returns an empty claim of this user, for a reply that cannot wait. */
struct hf_claim hf_dispatcher_claim(const struct hf_dispatcher *d, const struct hf_rights_user *user);
/* Returns the number of this node's clients that wait for a key. */
uint64_t hf_dispatcher_blocked(const struct hf_dispatcher *d);
/* While node_id is not 0, writes that may grow the state fail with HF_OUTCOME_NO_SPACE, which names that node. */
void hf_dispatcher_set_full_node(struct hf_dispatcher *d, uint64_t node_id);
/* Returns the node's bits of enum hf_unready. It gathers the whole status, so it is for rare paths only. */
uint32_t hf_dispatcher_unready(const struct hf_dispatcher *d);

/* While maxmemory is set, the leader asks whether each write that may add data to keys starts, waits or fails. */
enum hf_fullness { HF_FULLNESS_ROOM, HF_FULLNESS_EVICTING, HF_FULLNESS_FULL };
struct hf_growing {
    uint64_t in_flight, ended; /* the estimated bytes of such writes */
};
/* With NULL, all writes start. */
void hf_dispatcher_set_admission(struct hf_dispatcher *d,
                                 enum hf_fullness (*admit)(void *data, struct hf_growing growing), void *data);
/* Asks again for the writes that wait. The end of a write does so too. */
void hf_dispatcher_wake_growing(struct hf_dispatcher *d);

/* What a blocking command has taken for its client, such as the element of a BLPOP. */
struct hf_taken;

/* Why a client receives UNKNOWN: the label `cause` of unknown_replies_total. */
enum hf_doubt {
    HF_DOUBT_NONE = 0,
    HF_DOUBT_TIMEOUT,     /* the log did not decide a forwarded write in time */
    HF_DOUBT_GAP,         /* this node has skipped entries, or its state is unusable */
    HF_DOUBT_OPAQUE,      /* the log does not have the reply */
    HF_DOUBT_REPLY,       /* the reply was discarded for its size, or is unreadable */
    HF_DOUBT_UNCOMMITTED, /* this node has proposed it, and could not follow its entry */
    HF_DOUBT_STOPPING,
    HF_DOUBT_SHARD, /* another shard has not confirmed it */
    HF_DOUBT_BLOCKING,
    HF_DOUBTS
};

/* What the log says about a forwarded call. */
enum hf_finding {
    HF_FINDING_NOTHING, /* it has had no effect so far */
    HF_FINDING_APPLYING,
    HF_FINDING_REPLY,
    HF_FINDING_DOUBT, /* it may have had an effect */
};

/* Private to watch.c, inquire.c and resolve.c. */
struct hf_watch {
    struct hf_table_link link; /* the hash is the number of the call */
    struct hf_list_node in_list;
    struct hf_list_node in_unplaced;
    struct hf_spares *spares;         /* of the entry with its last mark, or NULL */
    const struct hf_state_read *read; /* of a read: runs in that entry, before a later write of its lane */
    struct hf_slice carried;          /* by that mark */
    uint64_t held_ms;                 /* since when (boot clock); 0 = the proxy still has the call */
    uint64_t seen_index;              /* up to which all its marks are known without this node's log */
    uint64_t seen_term;               /* of an entry up to there */
    uint32_t position;
    bool is_opaque, has_gap, is_lost;
};

/* One command. The caller embeds and zeroes it, and owns it except between hf_lane_submit and cb. During that time args
 * and everything they and the context point to must remain valid. */
struct hf_dispatch_req {
    void *data;
    void (*cb)(struct hf_dispatch_req *req);
    const struct hf_command *command; /* WRITE, READ or OPERATE, never LOCAL; may be internal (hf_command_internal) */
    struct hf_args args;
    struct hf_request context;
    const struct hf_command *counts_as; /* the row whose statistics count it; NULL = command */
    enum hf_read_level level;           /* of a READ, or of a WRITE that runs as one */
    uint64_t bound_ms;                  /* with HF_READ_BOUNDED */
    bool is_for_cluster;                /* the client uses the cluster port (hf_node_status.is_for_cluster) */
    bool is_part;                /* of another command, which is metered instead. A closed lane passes it to hf_free */
    struct hf_rights_user *user; /* held until cb, and NULL in it. NULL = the node itself, which may do everything */
    uint64_t rights_era;         /* hf_rights_era at which the command was found to be allowed; 0 = not checked */
    struct hf_buf *spare;        /* NULL, or an empty buffer whose memory the reply may take over */
    /* results */
    struct hf_reply reply;   /* one flat value, which the caller frees */
    enum hf_outcome outcome; /* unless REPLIED, the reply is an error whose message may be empty */
    enum hf_cause cause;     /* for the message */
    enum hf_doubt doubt;     /* of an UNKNOWN reply; set at the node of the client */
    uint64_t detail;         /* of the cause */
    uint64_t index;          /* the log index that the reply reflects; 0 = it is not about the state */
    uint64_t entry, term;    /* the log entry that a WRITE or OPERATE has made; 0 = none known */
    struct hf_taken *taken;  /* unless NULL, the caller must call hf_taken_arrived or hf_taken_return once */
    uint64_t duration_us;    /* since hf_lane_submit */
    struct {
        struct hf_dispatch_req *next;
        uint64_t seq, deadline_ms;
    } routed; /* for shard/route */
    /* private */
    struct hf_dispatch_req *next;
    struct hf_lane *lane;
    struct hf_claim claim;      /* of the reply */
    struct hf_waiter *waiter;   /* of a blocking command */
    struct hf_slice *wrapped;   /* wrap.c */
    struct hf_resumed *resumed; /* sql.c */
    uint64_t started_ns, queued_ns, seq;
    uint64_t stage_ns; /* start of the current stage of its trace */
    int state;
    int end;
    int64_t clock_ms;
    uint32_t missing_level;          /* the feature level that it waits for; 0 = none */
    bool is_for_leader;              /* a read that this node could not answer in time; cb may read this */
    bool needs_writer;               /* SQL that has already run as a READ */
    bool is_userless;                /* the user that another node named does not exist any more */
    bool is_guess;                   /* `writer` is set because of HF_CMD_MAY_READ */
    bool is_short;                   /* its trial allows it to run inline */
    bool is_inline;                  /* its reply may reflect only a part of the entry `index`; cb may read this */
    bool is_moving;                  /* between hf_lane_owner.on_misrouted and its next lane */
    const struct hf_command *writer; /* the original row of a WRITE that runs as a READ (seems_to_read), or NULL */
    uint64_t needed_index, deadline_ms;
    uint64_t growing_bytes; /* limit.c */
    uint64_t awaited;       /* delay.h */
    struct {
        struct hf_flow *flow;
        struct hf_cost *cost;
        uint64_t key, bytes, work_ns;
        uint64_t sent_ns;     /* when it was forwarded */
        uint64_t until_ended; /* of delayed SQL: the flow's n_ended that it waits for at most */
        bool is_variable, has_sql, is_long;
    } turn; /* turns.h */
    union {
        struct hf_propose_req propose;
        struct hf_state_read read;
        struct hf_propose_read inlined;
        struct {
            struct hf_proxy_call call;
            struct hf_watch watch; /* with call.wants_mark */
        };
        struct hf_operation operation;
    } op;
};

static inline struct hf_slice hf_dispatch_reply(const struct hf_dispatch_req *req)
{
    return hf_buf_slice(&req->reply.buf);
}

/* Returns the realm of the client whose OPERATE command this is. */
static inline uint64_t hf_operation_realm(const struct hf_operation *op)
{
    return ((const struct hf_dispatch_req *)op->data)->context.carrier.realm;
}

/* Makes the reply of a finished command the Redis error for its outcome. */
static inline void hf_dispatch_format_error(struct hf_dispatch_req *req)
{
    hf_cause_format(req->cause, req->detail, &req->reply);
}

/* Extends SQL.STATS, or one command of HF_GROUP_TOPIC or with HF_CMD_NOGATE, on the node that runs it, which need not
 * be the node of its client. It does not see the command inside another one. */
struct hf_command_hook {
    void *data;
    const struct hf_command *command;
    bool is_for_leader; /* a READ that only the leader runs */
    bool may_keep;      /* a READ that runs alone in its lane, so that on_reply may keep it */
    /* Receives the reply of a READ that does not wait any more, or of an applied WRITE, and may replace it. With
     * may_keep it may return true to keep the request. It must then call hf_hook_finish, after the return and before
     * hf_dispatcher_close. */
    bool (*on_reply)(struct hf_command_hook *hook, struct hf_dispatch_req *req);
    /* private */
    struct hf_command_hook *next;
};
/* The hook is borrowed until hf_dispatcher_close. A command has at most one. */
void hf_dispatcher_add_hook(struct hf_dispatcher *d, struct hf_command_hook *hook);
uint64_t hf_hook_account(const struct hf_dispatch_req *req); /* hf_tenants_account of its user */
/* Has the task's cb called from within hf_lane_close, if the lane is closed while the request is kept. The hook must
 * remove the task with NULL before it returns the request. */
void hf_hook_on_close(struct hf_dispatch_req *req, struct hf_task *task);
/* Delivers req->reply. */
void hf_hook_finish(struct hf_dispatch_req *req);
/* In place of that: runs a read of topics again, because its reply refers to a segment that is missing. Returns false,
 * and does nothing, if the state has not changed, or has returned this segment again after the last repetition. */
HF_MUST_CHECK bool hf_hook_repeat(struct hf_dispatch_req *req, uint64_t segment);

/* Runs the commands that have HF_CMD_SQL, or contain one that has (shard/tables). */
struct hf_dispatch_sql {
    void *data;
    /* On the leader of `term`: a planned WRITE is in flight until hf_dispatch_end_sql or hf_dispatch_fail_sql. The
     * callee may take the plan's payload. */
    void (*write)(void *data, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term);
    /* A READ may run on this node's state. */
    void (*read)(void *data, struct hf_dispatch_req *req);
    /* Reports whether a plain BEGIN is deferred now. */
    bool (*defers)(void *data);
    /* Reports whether the lane has a deferred transaction with this id on this node. */
    bool (*has_deferred)(void *data, const struct hf_lane *lane, uint64_t id);
    /* SQL.RUN goes to the leader instead of to `read`. A deferred transaction that it continues must go with it. */
    void (*forward)(void *data, struct hf_dispatch_req *req);
    /* A lane that has run SQL on this node is closed. Its commands in flight must still be ended. */
    void (*leave)(void *data, const struct hf_lane *lane);
    /* Interprets a mark of HF_MARK_CARRIED, given the reply of applying its command. With HF_FINDING_REPLY it appends
     * the client's reply to `out`, unless that is NULL. It has no other effect. If NULL, such marks are opaque. */
    enum hf_finding (*resolve)(struct hf_slice applied, struct hf_slice carried, struct hf_buf *out);
};
/* Copies `sql`. */
void hf_dispatcher_set_sql(struct hf_dispatcher *d, const struct hf_dispatch_sql *sql);
/* Repeats the checks that a write passed when it started, because its statements have taken time (R47). */
enum hf_clearance {
    HF_CLEARANCE_NOW,
    HF_CLEARANCE_LATER, /* users are being changed, or clients are paused */
    HF_CLEARANCE_NEVER, /* the reply and the outcome are set */
};
enum hf_clearance hf_dispatch_clear_sql(struct hf_dispatch_req *req, bool grows);
/* Proposes a plan on behalf of the command. The contract is that of hf_propose; op->data and op->cb are the caller's.
 * HF_E_BUSY also means that earlier results of the same user must be applied first. */
HF_MUST_CHECK int hf_dispatch_propose_sql(struct hf_dispatch_req *req, struct hf_propose_req *op, struct hf_plan *plan);
/* Reports whether its proposals get marks, for which op->mark_kind and op->mark_reply are used. */
bool hf_dispatch_is_marked(const struct hf_dispatch_req *req);
/* With APPLIED the reply is set, and `index` is that of its entry, or 0. With REFUSED the command returns to its lane.
 */
void hf_dispatch_end_sql(struct hf_dispatch_req *req, enum hf_fate fate, uint64_t index);
/* With HF_CAUSE_NONE, the reply and the outcome are set. */
void hf_dispatch_fail_sql(struct hf_dispatch_req *req, enum hf_cause cause);
/* A READ that was passed to hf_dispatch_sql.read must see req->needed_index. Those of a lane must end in order. */
enum hf_sql_read_end {
    HF_SQL_READ_DONE,         /* the reply and the index are set */
    HF_SQL_READ_UNREADABLE,   /* it is forwarded. The reply is set, for the case that this node is the leader */
    HF_SQL_READ_NEEDS_WRITER, /* it starts again as a WRITE */
    HF_SQL_READ_UNWANTED,     /* hf_dispatch_wants_sql_read returned false */
};
void hf_dispatch_end_sql_read(struct hf_dispatch_req *req, enum hf_sql_read_end end);
/* Before HF_SQL_READ_NEEDS_WRITER, or in `forward`: takes over the pipeline with which SQL.RUN starts again. */
void hf_dispatch_replace_pipeline(struct hf_dispatch_req *req, struct hf_buf *pipeline);
bool hf_dispatch_wants_sql_read(const struct hf_dispatch_req *req);
/* Reports whether such a READ continues a read-only or deferred transaction, and then sets *pipeline. */
struct hf_pipeline;
bool hf_dispatch_continues_sql_read(const struct hf_dispatch_req *req, struct hf_pipeline *pipeline);

struct hf_lane *hf_lane_open(struct hf_dispatcher *d);
/* Marks a lane whose commands are the node's own, and returns it. The leader checks other forwarded commands without a
 * user as those of `default`. */
struct hf_lane *hf_lane_trust(struct hf_lane *lane);
/* Opens a lane for the decisions of the leader of this term. Its commands are never forwarded: once this node does not
 * lead that term, they fail with HF_OUTCOME_NO_LEADER. */
struct hf_lane *hf_lane_open_as_leader(struct hf_dispatcher *d, uint64_t term);
/* Each WRITE of the lane asks the guard whenever it is about to be proposed or forwarded. With HF_CLEARANCE_LATER it
 * waits as for a leader, and with HF_CLEARANCE_NEVER it fails with HF_OUTCOME_NO_LEADER. */
void hf_lane_set_guard(struct hf_lane *lane, enum hf_clearance (*guard)(struct hf_dispatch_req *req));
/* The lane's work and callbacks are charged to this holder, and its commands wait while hf_holder_may_start refuses.
 * It is borrowed until hf_lane_close, and may be NULL. */
void hf_lane_set_holder(struct hf_lane *lane, struct hf_holder *holder);
/* Returns the payer for work on a command of this lane (base/payer.h). */
uint32_t hf_lane_payer(const struct hf_lane *lane);
/* Drops the commands that have not started, and lets those in flight finish. No cb is called any more. The lane takes
 * over the outstanding requests and later passes each to `release`. If that is NULL it calls hf_free, so the request
 * must be the first member of an hf_malloc block. */
void hf_lane_close(struct hf_lane *lane, void (*release)(struct hf_dispatch_req *req));
/* Never fails. cb is called exactly once, after this function returns. */
void hf_lane_submit(struct hf_lane *lane, struct hf_dispatch_req *req);
/* CLIENT UNBLOCK: ends the lane's blocking command with null or with an error. Returns false if there is none.
 * STARTED is like TIMEOUT, but ignores a command that is still queued, whose null would not mean an empty key. */
enum hf_unblock { HF_UNBLOCK_NOT = 0, HF_UNBLOCK_TIMEOUT, HF_UNBLOCK_ERROR, HF_UNBLOCK_STARTED };
bool hf_lane_unblock(struct hf_lane *lane, enum hf_unblock how);
/* The client has received it; or it cannot any more, and the data is put back. */
void hf_taken_arrived(struct hf_taken *t);
void hf_taken_return(struct hf_taken *t);
/* Reports whether a command of this lane waits for a key, or for the end of CLIENT PAUSE. */
bool hf_lane_is_blocked(const struct hf_lane *lane);
/* Returns how long the lane has had SQL in flight without a reply, or 0 if it has none. */
uint64_t hf_lane_query_ms(const struct hf_lane *lane);
/* Back-pressure: returns true while no input should be read from the client. on_ready is called when that ends. */
bool hf_lane_is_full(const struct hf_lane *lane);
void hf_lane_set_ready_cb(struct hf_lane *lane, void (*on_ready)(void *data), void *data);
/* Returns the greatest log index that a reply of this lane reflects. */
uint64_t hf_lane_token(const struct hf_lane *lane);

/* Returns an hf_malloc block that has a request, then `extra` zeroed bytes, and a copy of the words. */
struct hf_dispatch_req *hf_dispatch_new_request(const struct hf_command *command, const struct hf_args *words,
                                                size_t extra);

/* A call is a command of the node itself, whose memory the dispatcher manages. The request is freed after the callback,
 * which may change it or take its reply. If the command has failed, the reply is an error with a message. */
struct hf_call;
typedef void hf_call_cb(void *data, struct hf_dispatch_req *req);
struct hf_call_spec {
    const struct hf_command *command; /* NULL = the internal command that the first word names */
    struct hf_args words;             /* copied */
    enum hf_read_level level;
    uint64_t realm; /* in which it runs; 0 = that of the lane */
    hf_call_cb *cb;
    void *data;
    size_t data_size; /* unless 0, the call has a copy of *data, which it passes to cb instead */
};
/* Submits a call, and returns the data that cb will receive.
 *
 * With a slot, the call takes over the lane, which has no other commands. *slot must be NULL; it is set until the call
 * is canceled or cb begins. Without a slot the lane remains the caller's, and hf_lane_close(lane, NULL) cancels all of
 * its calls. */
void *hf_lane_call(struct hf_lane *lane, struct hf_call **slot, const struct hf_call_spec *spec);
/* cb is not called any more, but a write may still be executed. *slot may be NULL, and is NULL afterwards. */
void hf_call_cancel(struct hf_call **slot);

/* With several shards, a command whose slot this shard does not serve ends with HF_OUTCOME_MISROUTED, as do the later
 * ones that its lane has by then. A lane with an owner passes them to that instead of calling cb. The owner must pass
 * each to hf_lane_submit or hf_lane_deliver again, and then release its user. */
struct hf_lane_owner {
    void (*on_misrouted)(struct hf_lane_owner *owner, struct hf_dispatch_req *req);
    void (*on_empty)(struct hf_lane_owner *owner); /* with wants_empty; before the last cb */
    bool wants_empty;
};
void hf_lane_set_owner(struct hf_lane *lane, struct hf_lane_owner *owner);
bool hf_lane_is_empty(const struct hf_lane *lane);
/* Like hf_lane_submit for a command that does not run in this lane. It is counted, and ends with this result, whose
 * reply the lane takes over. The other commands of the lane do not delay it. */
struct hf_lane_result {
    struct hf_reply reply;
    enum hf_outcome outcome;
    enum hf_cause cause;
    uint64_t detail;
    uint64_t started_ns; /* 0 = it has not run */
};
void hf_lane_deliver(struct hf_lane *lane, struct hf_dispatch_req *req, struct hf_lane_result *result);
/* Reports whether an earlier attempt of a misrouted blocking command may have taken something. */
bool hf_dispatch_may_have_taken(const struct hf_dispatch_req *req);
/* `reroute` takes over the misrouted commands of hf_taken_return. Each is an hf_malloc block. */
void hf_dispatcher_set_reroute(struct hf_dispatcher *d, void (*reroute)(void *data, struct hf_dispatch_req *req),
                               void *data);

#endif
