/* internal.h: the dispatcher's state, private to this folder.
 *
 *   dispatch.c   lanes: which command starts when, and the delivery of replies
 *   call.c       commands of the node itself
 *   chore.c      the backlog of work that exceeds a stint of the loop
 *   start.c      proposing or forwarding one command, and the meaning of each result
 *   read.c       reads: which state may answer them, and when it is recent enough
 *   guess.c      writes that are tried as reads
 *   inline.c     reads that run between the writes of their lane
 *   wrap.c       the request as a command of the state machine
 *   memory.c     preparing the memory for the copy of a large command
 *   remote.c     lanes of other nodes' clients
 *   mark.c       the marks of their commands in the log, and fences
 *   watch.c      finding the marks of this node's forwarded commands
 *   resolve.c    deciding those whose replies are lost
 *   foreign.c    starting a command for another shard
 *   inquire.c    asking that shard for the marks of such commands
 *   witness.c    keeping the marks of other shards' commands, for their inquiries
 *   node.c       HF.NODE
 *   operation.c  the clients of operators' commands
 *   meter.c      samples of the load
 *   rights.c     permission checks where a command takes effect
 *   owner.c      checks that this shard owns the slot of a command
 *   pause.c      CLIENT PAUSE
 *   feed.c       the listeners of the feed
 *   wait*.c      blocking commands (wait.h)
 *   topic.c      hooks
 *   turns*.c     fairness between users, with flows.c, costs.c and window.c (turns.h)
 *   sql.c        writes that contain SQL
 *   trace.c      spans of sampled commands
 *
 * All work happens in one task per loop turn, "the run". Callbacks from lower layers only record the result of a
 * command and schedule the run. So a caller's callback is never invoked from inside one of its own calls, all reads of
 * a turn share a gate, and all its writes share an entry. What exceeds a stint continues in later turns (chore.h). */
#ifndef HF_DISPATCH_INTERNAL_H
#define HF_DISPATCH_INTERNAL_H

#include "base/assert.h"
#include "base/list.h"
#include "base/shares.h"
#include "base/stint.h"
#include "base/table.h"
#include "command/metrics.h"
#include "command/pause.h"
#include "command/status.h"
#include "dispatch/chore.h"
#include "dispatch/delay.h"
#include "dispatch/dispatch.h"
#include "dispatch/foreign.h"
#include "dispatch/meter.h"
#include "dispatch/outage.h"
#include "dispatch/space.h"
#include "dispatch/turns.h"
#include "map/slots.h"
#include "trace/trace.h"

/* hf_dispatch_req.state */
enum { REQ_WAITING = 1, REQ_STARTED, REQ_DELAYED, REQ_DONE };

/* How a finished command is counted. REFUSED is for remote clients only: the command returns to its node. */
enum end { END_RAN = 1, END_REJECTED, END_REFUSED, END_MISROUTED };

enum lane_kind {
    KIND_NONE = 0,
    KIND_WRITE,
    KIND_SQL, /* a write whose statements run first; an ordinary write would overtake it */
    KIND_READ,
    KIND_FORWARDED,
    KIND_INDEXED,
    KIND_LOCAL,
    KIND_OPERATE,
};

/* What the first waiting command of a lane waits for. */
enum hf_wait {
    WAIT_NOTHING = 0, /* it was started or finished */
    WAIT_LANE,        /* commands in flight of another kind or destination */
    WAIT_LEADER,
    WAIT_LINK,   /* the link to the leader is closed or full */
    WAIT_TURN,   /* this node is the leader, and its window is full */
    WAIT_RIGHTS, /* a change of users is in progress, or not applied here yet */
    WAIT_MEMORY, /* for its copy */
    WAIT_APPLY, /* for writes in flight: they show how long it will take, or have filled the proposer's memory. Also for
                   the node's memory */
    WAIT_SIZE,  /* for eviction, or for writes in flight that may reach maxmemory */
};

struct req_list {
    struct hf_dispatch_req *first, *last;
};

struct hf_lane {
    struct hf_dispatcher *d;
    struct hf_list_node in_list, in_lanes;
    struct lane_list *list; /* `ready` or one of the waiting lists; NULL = none */
    uint64_t id, seq;
    const struct hf_client *client; /* describe.h; may be NULL */
    struct req_list waiting;
    struct req_list done; /* finished commands that wait for `replying` */
    struct hf_chore starting, replying;
    struct req_list delayed;          /* applied writes from the first one with REQ_DELAYED on (delay.h) */
    struct hf_dispatch_req *returned; /* the last command that returned to `waiting`; a hint for the next */
    uint32_t n, n_in_flight;          /* n counts waiting, in flight, and finished but undelivered */
    uint64_t last_started_seq;
    enum lane_kind kind; /* of the commands in flight; their destination follows */
    uint64_t node_id, term;
    uint64_t forwarded_to;           /* the node that has a remote lane for this one; 0 = none */
    uint64_t forwarded_write_seq;    /* the last write that left this node */
    uint64_t refused_term;           /* of a refused command; that leader's lane refuses later ones too */
    struct hf_dispatch_req *blocked; /* a blocking command in flight; it is the only one */
    struct hf_task *on_close;        /* of the hook that keeps it */
    bool is_full, is_closed;
    bool fails_fast;      /* outage.h */
    bool is_trusted;      /* see hf_lane_trust */
    bool has_sent_sql;    /* the last command that it has forwarded is SQL */
    bool has_run_sql;     /* on this node: hf_dispatch_sql.leave is due */
    bool is_paused;       /* its first waiting command is held by pause.c */
    uint64_t leader_term; /* see hf_lane_open_as_leader; 0 = an ordinary lane */
    void (*on_ready)(void *data);
    void *ready_data;
    void (*release)(struct hf_dispatch_req *req);
    enum hf_clearance (*guard)(struct hf_dispatch_req *req);
    struct hf_holder *holder; /* may be NULL */
    /* turns.h */
    struct {
        struct sharer *sharer;       /* of the commands in flight; NULL before the first */
        struct hf_rights_user *user; /* of that sharer; held */
        struct load reserved;
        uint64_t waited_ns; /* when it last ceased to wait for a busy leader (boot clock) */
        bool is_waiting;    /* with WAIT_TURN or WAIT_APPLY */
        bool is_abandoned;
        struct req_list reads;
        struct hf_list_node in_readers;
        uint32_t n_long; /* long reads in flight */
    } turn;
    /* inline.c */
    struct {
        uint64_t write_seq, proposed_seq; /* the last write that was submitted, and the last one in the log */
        uint64_t wanted_seq, tried_seq; /* the last read that may follow a write in flight; the end of the last trial */
        uint32_t n;                     /* in flight */
        bool is_on_trial;               /* the state thread uses waiting commands */
        bool has_large_write;           /* in flight */
    } inlining;
    /* owner.c */
    struct hf_lane_owner *owner;
    struct {
        uint64_t after, until; /* the commands with seq above `after` and up to `until` are refused */
        bool is_remote;        /* its lane on forwarded_to refuses all further commands */
    } misrouted;
    /* resolve.c */
    uint32_t n_held;         /* of the commands in flight; nothing starts meanwhile */
    uint64_t ran_seq;        /* the last forwarded command that may have run */
    struct hf_list unplaced; /* forwarded reads that may run inline, and precede no marked write yet */
    uint64_t waits_in_pass;  /* its calls are not decided in this pass */
    /* remote clients */
    uint64_t stream_id; /* with which its commands are marked; 0 = they are not */
    struct hf_proxy_remote *remote;
    struct hf_holder remote_holder;
    bool is_remote;
    bool is_from_other_shard; /* its node has no replica, so reads are recognized here and wait here */
    /* reads */
    uint64_t late_turn;              /* the await_turn in which one of its reads timed out */
    uint32_t n_awaiting;             /* its reads in the dispatcher's `awaiting` */
    uint64_t token;                  /* the greatest index that a reply reflects */
    struct hf_dispatch_req *ticking; /* a read that waits for log time or for memory; nothing starts meanwhile */
    struct hf_fair_node in_replies;  /* in the latter case */
    struct req_list held;            /* later reads that have run already, and run again after it */
    uint32_t n_in_state;             /* reads on the state thread */
    bool reads_sql;                  /* the reads in flight are SQL queries, which other reads could overtake */
    bool reads_pages;                /* the last of them is SQL.PAGES, which runs alone */
    uint64_t gated_seq;              /* of an SQL.PAGES that has failed without the gate */
    uint64_t query_ms;               /* when the first of them started, or the last one ended (boot clock) */
    bool has_ticked;                 /* log time has advanced; those reads must return to `held` first */
};

struct gate_batch {
    struct hf_gate gate;
    struct hf_dispatcher *d;
    struct req_list reads;
    struct gate_batch *next; /* spare */
};

/* Reads that share one request for a read index. */
struct index_batch {
    struct hf_read_index index;
    struct hf_dispatcher *d;
    struct req_list reads;
    struct index_batch *next; /* spare */
};

/* A leader that has unanswered forwarded commands. */
struct destination {
    struct destination *next;
    uint64_t node_id, term;
    uint32_t n;
    uint64_t former_since_ms; /* when it ceased to be the leader; 0 = it still is */
};

struct hf_dispatcher {
    struct hf_env *env;
    struct hf_dispatch_config config;
    struct hf_foreign_shard *foreign; /* unless NULL, consensus and state are NULL, and is_bypassing is set */
    struct hf_dispatcher *home;       /* that of this node's shard, which counts the clients of all */
    struct hf_consensus *consensus;
    struct hf_proposer *proposer;
    struct hf_state *state;
    struct hf_proxy *proxy;
    struct hf_load_meter *meter;       /* NULL = none */
    uint64_t entered_lane, entered_ns; /* of the last command since the last run; 0 = none */
    struct hf_node_status *(*status)(void *data);
    void *status_data;
    struct hf_stats *stats;
    struct hf_prng prng;

    struct hf_list lanes;
    struct lane_list ready, wait_leader, wait_link, wait_apply, wait_rights, wait_memory, wait_size;
    struct turns turns;
    struct req_list done;
    struct req_list paused_copies; /* copy.c */
    struct hf_timer copy_timer;
    struct req_list gate_reads; /* started in this run: they share the next gate */
    struct gate_batch *spare_gates;
    struct req_list index_reads; /* likewise for the next read index */
    struct index_batch *spare_indexes;
    uint64_t fresh_index, fresh_ms; /* the last read index and when it was requested (boot clock); 0 = none */
    uint64_t fresh_trip_ms;         /* how long that request took */
    bool is_renewing;               /* a read index was requested ahead of need */
    struct req_list awaiting;       /* reads that wait until this node's state has an index */
    uint64_t awaited_index;         /* the least index that they need; UINT64_MAX = none */
    bool wakes_awaiting;
    bool is_bypassing;        /* see hf_dispatcher_bypass_state */
    uint64_t delivered_index; /* the highest so far */
    struct hf_timer await_timer;
    uint64_t await_timer_ms, await_turn;
    uint64_t n_in_flight, next_lane_id;
    uint64_t deadline_ns; /* the earliest in wait_leader and wait_link; UINT64_MAX = none */
    uint64_t lost_ns;     /* see hf_dispatcher_set_lost */
    uint64_t refused_term, refused_until_ms;
    struct destination *destinations;
    struct hf_timer former_timer;
    uint64_t remote_bytes, remote_came_ms; /* the latter: last arrival (boot clock); 0 = none */
    bool wakes_all, wakes_link, wakes_apply, wakes_rights, is_stopped, is_closed;

    /* watch.c, resolve.c */
    struct {
        struct hf_list calls; /* in the order of their sending */
        struct hf_table by_number;
        uint64_t index; /* of the last entry that was seen or skipped */
        uint64_t term;  /* of the last entry that was seen while there were calls */
        struct hf_list fences;
        uint64_t pass;
        bool is_resolving; /* a call is held or closed */
        bool is_distrusted;
        struct hf_task task;
        struct hf_timer timer;
        struct hf_counter *replied_total, *resent_total, *holes_total, *unknown_totals[HF_DOUBTS];
    } watch;
    struct hf_list served_fences; /* mark.c */

    /* witness.c */
    struct {
        struct hf_list pending, chunks; /* both in log order */
        uint64_t after;                 /* they have every mark of another shard's call after this index */
        uint64_t members_after;         /* and of a member's call, after both indexes */
        uint64_t term;                  /* of the last entry that was seen */
        bool is_for_members;            /* the current entry */
        size_t bytes;
        struct hf_timer timer;
    } witness;

    /* inquire.c */
    struct {
        struct hf_proxy_call call;
        uint64_t stream_id, next_ms;
        bool is_in_flight;
    } inquiry;

    /* chore.c */
    struct {
        struct hf_stint stint;
        struct hf_fair_queue backlog;
        struct hf_tally counts; /* of the backlog */
        struct hf_timer timer;
    } chores;

    /* guess.c */
    struct guess_cell {
        uint8_t doubt, n_skipped;
        bool was_right;
    } guesses[2048];

    /* memory.c */
    struct {
        struct hf_lane *lane; /* the lane being served; NULL = none */
        struct hf_buf buf;    /* its length is the part that has been touched */
        struct hf_timer timer;
    } memory;

    /* replies.c */
    struct {
        struct hf_fair_queue waiting; /* lanes */
        struct hf_timer timer;
        struct hf_counter *waits_total;
    } replies;

    /* pause.c */
    struct hf_pause pause;                   /* until the later of these ends: */
    int64_t client_until_ms, point_until_ms; /* of CLIENT PAUSE and of a restore point */
    struct hf_timer pause_timer;

    /* topic.c */
    struct hf_command_hook *hooks;

    /* rights.c */
    struct {
        uint64_t term;        /* this node leads this term and has applied all earlier entries */
        uint64_t tick_term;   /* the same will hold for this term once the tick is applied */
        uint64_t unsure_term; /* in this term a change of users had an unknown outcome */
        struct hf_propose_req tick;
        bool is_ticking;
        uint32_t n_changes; /* HF_CMD_RIGHTS commands in flight, except for the following */
        uint32_t n_creations;
        struct creation {
            const struct hf_dispatch_req *req;
            uint64_t name_hash;
        } creations[128]; /* of users */
        bool have_changed;
    } rights;

    /* history.c */
    struct {
        uint64_t cause, term; /* of the last `_other-history` that was proposed */
    } loss;

    /* owner.c */
    bool is_sharded; /* false without a replica */
    bool is_recovering;
    enum hf_untagged untagged;
    void (*reroute)(void *data, struct hf_dispatch_req *req);
    void *reroute_data;

    /* wait*.c */
    struct hf_list waiters; /* all that are in line here, in the order of their tickets */
    struct {
        struct hf_table tables[256]; /* one table of millions would stop the loop while it grows */
        uint64_t term, opens_ms;     /* in this term nobody is served before this time */
        struct hf_timer timer;
    } lines;
    uint64_t session, last_seq; /* under which results for this node's clients are kept */
    struct hf_buf known;        /* sequence numbers whose replies have arrived, to be reported to the leader */
    int64_t n_waiting;          /* in line here for keys */
    uint64_t topic_index;       /* of the last entry that has changed the broker's state, or may have */
    uint64_t n_blocked;         /* clients of this node */
    const struct hf_command *look, *take, *give_back;
    struct hf_lane *gifts; /* for _give-back */

    const struct hf_command *in, *in_read; /* wrap.c */
    struct hf_feed_listener *listeners;
    struct hf_dispatch_sql sql;
    bool has_import;              /* imports.h */
    const struct hf_delay *delay; /* NULL = none */
    hf_local_handler *local_handler;
    void *local_data;
    uint64_t full_node_id; /* see hf_dispatcher_set_full_node */
    struct hf_space_guard space;
    enum hf_fullness (*admit)(void *data, struct hf_growing growing);
    void *admit_data;
    struct hf_growing growing;
    const struct hf_growth_guard *growth_guard;
    bool has_waiting_tenants; /* wait_size may have lanes that wait for different limits */
    bool wakes_size;

    struct hf_dispatch_req *operating; /* its `operate` is running and has not replied yet */
    struct hf_plan plan;
    struct hf_task run_task;
    struct hf_timer poll_timer;

    struct hf_command_stats *figures; /* by command id */
    uint16_t n_figures;
    struct hf_counter *no_leader_total, *overloaded_total, *inline_total;
    struct hf_gauge *lanes_gauge, *waiting_gauge;
    int64_t n_lanes;
};

static inline bool hf_dispatch_leads(const struct hf_dispatcher *d)
{
    return !d->is_bypassing && hf_consensus_role(d->consensus) == HF_ROLE_LEADER;
}

static inline uint64_t hf_dispatch_leader(const struct hf_dispatcher *d)
{
    return d->foreign ? d->foreign->leader : hf_consensus_leader(d->consensus);
}

static inline uint64_t hf_dispatch_term(const struct hf_dispatcher *d)
{
    return d->foreign ? d->foreign->term : hf_consensus_term(d->consensus);
}

static inline uint32_t hf_dispatch_level(const struct hf_dispatcher *d)
{
    return d->foreign ? d->foreign->level : hf_state_level(d->state);
}

/* The link on which commands go to a member; NULL if it is not connected. */
static inline struct hf_link *hf_dispatch_link(struct hf_dispatcher *d, uint64_t member)
{
    return d->foreign ? d->foreign->link(d->foreign, member) : hf_consensus_proxy_link(d->consensus, member);
}

/* Copies the bytes to *at, advances it, and returns the copy. */
static inline struct hf_slice hf_dispatch_copy(uint8_t **at, struct hf_slice bytes)
{
    struct hf_slice copy = hf_slice(*at, bytes.len);

    if (bytes.len > 0)
        memcpy(*at, bytes.ptr, bytes.len);
    *at += bytes.len;
    return copy;
}

/* FNV-1a. A checksum of 32 bits would be equal for some of 100,000 names. */
static inline uint64_t hf_dispatch_hash(struct hf_slice name)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < name.len; i++)
        hash = (hash ^ name.ptr[i]) * UINT64_C(0x100000001b3);
    return hash;
}

static inline void hf_dispatch_note_user(struct turns *t, const struct sharer *s)
{
    if (s->link.hash != t->users.last && s->link.hash != 0)
        hf_flows_alternate(t, &t->users, s->link.hash);
}

/* Makes the command's user that of its lane. Returns false while another user's commands are in flight there. */
static inline bool hf_dispatch_bind(struct hf_lane *lane, const struct hf_dispatch_req *req)
{
    if (lane->turn.sharer && lane->turn.user == req->user)
        return true;
    if (lane->n_in_flight == 0)
        hf_flows_bind(lane, req->user);
    return lane->n_in_flight == 0;
}

/* turns.c: returns WAIT_NOTHING if a classified write may be proposed now. */
enum hf_wait hf_dispatch_take_turn(struct hf_dispatch_req *req);

/* dispatch.c */
void hf_dispatch_push(struct req_list *list, struct hf_dispatch_req *req);
struct hf_dispatch_req *hf_dispatch_pop(struct req_list *list);
void hf_dispatch_ask_run(struct hf_dispatcher *d);
/* The command is no longer in flight. */
void hf_dispatch_landed(struct hf_dispatch_req *req);
/* The command was not executed: it returns to its place in the lane's queue, or is refused if its client is remote. */
void hf_dispatch_return(struct hf_dispatch_req *req);
/* The same, but it also stays on this node if its client is remote. */
void hf_dispatch_put_back(struct hf_dispatch_req *req);
/* The lane's next command may be able to start now. */
void hf_dispatch_look_again(struct hf_lane *lane);
/* Delivers the command in the next run. Its reply is set, except with END_REFUSED. */
void hf_dispatch_finish(struct hf_dispatch_req *req, enum end end);
/* Sets the outcome and replaces the reply with an empty error. hf_dispatch_fail also finishes the command. */
void hf_dispatch_set_cause(struct hf_dispatch_req *req, enum hf_cause cause);
void hf_dispatch_fail(struct hf_dispatch_req *req, enum hf_cause cause);
/* Finishes the first waiting command of its lane with an error of its own. */
void hf_dispatch_reject(struct hf_dispatch_req *req, const char *error);
/* Ends the waiting commands of a closed lane. */
void hf_dispatch_drop_queue(struct hf_lane *lane);
/* The client of this remote lane has gone. Its commands are dropped from the first slow one on. */
void hf_dispatch_abandon(struct hf_lane *lane);

/* chore.c */
#define CHORE_ITEMS     16u /* the least that a chore costs */
#define SMALL_WORDS_MAX 32u /* a larger command also costs its words */
/* No chore has to wait while this is false. */
static inline bool hf_chores_are_pressed(const struct hf_dispatcher *d)
{
    return d->chores.stint.is_over || d->chores.counts.total != 0;
}
/* The two halves of hf_chore_defer. A chore that is in the backlog keeps its place. */
bool hf_chore_must_wait(const struct hf_dispatcher *d, uint64_t account);
void hf_chore_append(struct hf_dispatcher *d, struct hf_chore *chore, uint64_t account);
/* Makes sure that the next loop turn has a run. */
void hf_chores_continue(struct hf_dispatcher *d);
/* Runs one stint of the backlog, or all of it if the dispatcher is stopped. */
void hf_chores_run(struct hf_dispatcher *d);

/* replies.c */
void hf_dispatch_replies_init(struct hf_dispatcher *d);
/* For a read whose claim was refused. Returns false if it does not wait; op.read.reply is then the error. */
bool hf_dispatch_wait_for_memory(struct hf_dispatch_req *req);
void hf_dispatch_wake_replies(struct hf_dispatcher *d);
/* Before a command is delivered. A client's connection counts the reply from here on, but one for another node may wait
 * for its link, and keeps a claim. */
void hf_dispatch_end_claim(struct hf_dispatch_req *req);
/* In read.c: lane->ticking and the reads behind it run again, unless the lane is closed. */
void hf_dispatch_resume_read(struct hf_lane *lane);

/* start.c */
/* The rule of lanes: nothing is in flight, or only commands of this kind and destination. */
bool hf_dispatch_may_start(const struct hf_lane *lane, enum lane_kind kind, uint64_t node_id, uint64_t term);
/* Both remove the first waiting command from the queue: to finish it, or to put it in flight. */
void hf_dispatch_leave_queue(struct hf_lane *lane, struct hf_dispatch_req *req);
void hf_dispatch_take_off(struct hf_lane *lane, struct hf_dispatch_req *req, enum lane_kind kind, uint64_t node_id,
                          uint64_t term);
/* Whether this level needs the end of a hold, so that waiting for it is useless (R803). A node that lags may not have
 * applied that end yet. */
bool hf_dispatch_is_held(const struct hf_dispatcher *d, uint32_t level);
enum hf_wait hf_dispatch_forward(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                 uint64_t leader, uint64_t term);
enum hf_wait hf_dispatch_start(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req);
/* Closes the stream to a former leader that does not answer. Called when the role, term or leader changes, and by a
 * timer. */
void hf_dispatch_watch_former(struct hf_dispatcher *d);
/* The presumed leader of this term has denied that it leads. It is not asked again for a short time. That of a shard
 * that is down is not asked either. */
void hf_dispatch_note_refusal(struct hf_dispatcher *d, uint64_t term);
bool hf_dispatch_is_refusing(const struct hf_dispatcher *d, uint64_t term);

/* A write that was proposed, or passed to hf_dispatch_sql.write, has ended. */
void hf_dispatch_end_write(struct hf_dispatch_req *req, enum hf_fate fate, uint64_t index);

/* mark.c */
/* hf_propose for a command of a lane with a stream_id. */
HF_MUST_CHECK int hf_dispatch_propose_marked(struct hf_dispatch_req *req, struct hf_propose_req *op,
                                             struct hf_plan *plan);
/* hf_proxy_handler.fence. */
void hf_dispatch_take_fence(void *state, uint64_t sequence, uint64_t term, uint64_t stream_id);
/* A remote lane is about to be freed. */
void hf_dispatch_pass_fences(const struct hf_lane *lane);

/* watch.c */
/* Begins and ends the search for the marks of a call that was sent with wants_mark. */
void hf_watch_begin(struct hf_dispatcher *d, struct hf_dispatch_req *req);
void hf_watch_end(struct hf_dispatcher *d, struct hf_dispatch_req *req);
/* Some entries up to this index will not be seen. */
void hf_watch_skip(struct hf_dispatcher *d, uint64_t index);
/* Makes `apply` a request for spare replies, none of which is wanted until its account is set. */
void hf_watch_want_none(const struct hf_dispatcher *d, struct hf_state_entry *apply, uint64_t *accounts, uint32_t n);
/* Notes a mark that another shard has reported, with the reply of applying its command. Copies both. */
void hf_watch_adopt(struct hf_dispatch_req *req, uint64_t index, const struct hf_mark *mark, struct hf_slice reply);
/* With HF_FINDING_REPLY, sets op.call.index and appends the reply to `out`, unless that is NULL. */
enum hf_finding hf_watch_find(struct hf_dispatch_req *req, struct hf_buf *out);

/* resolve.c */
void hf_resolve_open(struct hf_dispatcher *d);
void hf_resolve_close(struct hf_dispatcher *d);
/* Decides the calls that can be decided. hf_resolve_wake does so soon, if any is held or closed. */
void hf_resolve(struct hf_dispatcher *d);
void hf_resolve_wake(struct hf_dispatcher *d);
/* The proxy has ended a watched call. Returns true if it stays in flight; otherwise it is not watched any more. */
bool hf_resolve_hold(struct hf_dispatch_req *req, enum hf_proxy_fate fate, struct hf_slice reply);
/* Sets req->doubt for a local client's command that has failed, and counts it. */
void hf_resolve_count_error(struct hf_dispatcher *d, struct hf_dispatch_req *req);

/* inquire.c: asks for the further marks of the call's stream, unless an inquiry is in flight or was sent just now. */
void hf_inquire(struct hf_dispatcher *d, const struct hf_dispatch_req *req);
/* Up to which index the marks of a call without a gap are known, from answers or from this node's log. */
uint64_t hf_inquiry_seen_index(const struct hf_dispatcher *d, const struct hf_watch *w);

/* witness.c writes the answer to an inquiry, and inquire.c reads it: a head, and a record for each run of marks. */
struct hf_answer_head {
    uint8_t after[8], index[8]; /* the records are all that the stream has in the entries after + 1 to index */
    uint8_t term[8];            /* of an entry up to `index` */
};
struct hf_record_head {
    uint8_t index[8], stream[8], run_bytes[4]; /* the run follows */
};
/* Then follow the carried reply, and a slice with the reply of each call, which is empty if that was not kept. */
struct hf_run_head {
    uint8_t number[8], kind, carried_bytes[4]; /* the number is that of the first call */
};
/* Returns the request with which the entry is applied. `apply` is the one so far, or NULL. `accounts` are its own if it
 * asks for spare replies, and otherwise NULL. */
struct hf_state_entry *hf_witness_entry(struct hf_dispatcher *d, struct hf_log_entry *e, struct hf_state_entry *apply,
                                        uint64_t *accounts);
/* No answer covers the entries up to this index any more. */
void hf_witness_forget(struct hf_dispatcher *d, uint64_t index);
/* hf_proxy_handler.inquiry. */
void hf_witness_answer(void *state, uint64_t sequence, uint64_t after, uint64_t stream_id);

/* foreign.c */
enum hf_wait hf_dispatch_start_foreign(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req);

/* sql.c */
bool hf_dispatch_has_sql(const struct hf_dispatch_req *req);
/* Reports whether such a command continues a transaction for which other writers wait. */
bool hf_dispatch_holds_writer(const struct hf_dispatch_req *req);
/* Reports whether any command continues an SQL transaction, whose end frees memory and perhaps the writer. */
bool hf_dispatch_is_in_transaction(const struct hf_dispatch_req *req);
/* Identifies the writer of such a command. It is the destination of KIND_SQL, in place of a node's id. */
uint64_t hf_dispatch_sql_writer(const struct hf_dispatch_req *req);
/* copy.c: the callback of the proposal of SQL.DATABASE CREATE ... FROM. */
void hf_dispatch_on_copy_step(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply);
/* Continues the paused copies, or ends them if the dispatcher is stopped. */
void hf_dispatch_resume_copies(struct hf_dispatcher *d);
/* Reports whether a new SQL.RUN starts as a READ because its BEGIN is deferred. */
bool hf_dispatch_defers_sql(const struct hf_dispatch_req *req);
/* On the leader: turns SQL.RUN into a READ if its transaction has released the writer. */
void hf_dispatch_follow_deferred(struct hf_dispatch_req *req);
/* Undoes hf_dispatch_replace_pipeline, if it was called. */
void hf_dispatch_restore_pipeline(struct hf_dispatch_req *req);
/* The client of this lane has gone, so its statements may be interrupted, here or on the leader. */
void hf_dispatch_leave_sql(struct hf_lane *lane);

/* wrap.c. The returned arguments are valid until the next call for the same command. */
void hf_dispatch_wrap_init(struct hf_dispatcher *d);
/* Returns the row that the state machine runs for this command, and its arguments. */
const struct hf_command *hf_dispatch_wrap(struct hf_dispatch_req *req, struct hf_args *out);
/* Sets the command, the arguments and the realm of the read. */
void hf_dispatch_wrap_read(struct hf_dispatch_req *req, struct hf_state_read *read);
/* Returns the arguments of _wait or _give-back with their encoded header, or of _look with header NULL. */
struct hf_args hf_dispatch_wrap_wait(struct hf_dispatch_req *req, const struct hf_command *wrapper,
                                     const struct hf_buf *header);
/* hf_command_plan of the wrapped command into the dispatcher's plan. */
int hf_dispatch_plan(struct hf_dispatch_req *req);
/* After that, for the first waiting command of a lane: ends it with an error if hf_demand_refuses its plan. */
bool hf_dispatch_refuse_demand(struct hf_dispatch_req *req);

/* memory.c */
/* What a plan or a message adds to each word, and to all of them; more only costs a few more pages at once. */
#define HF_DISPATCH_WORD_BYTES   8u
#define HF_DISPATCH_HEADER_BYTES 4096u
/* Returns the approximate size of a copy of this command. */
size_t hf_dispatch_copy_bytes(const struct hf_args *args);
/* Returns false if the lane has to wait (WAIT_MEMORY). Otherwise the copy can be made; for a large one, *out has been
 * replaced by an empty buffer with the prepared memory. */
bool hf_dispatch_take_memory(struct hf_dispatcher *d, struct hf_lane *lane, size_t bytes, struct hf_buf *out);
/* The lane no longer waits for memory. */
void hf_dispatch_drop_memory(struct hf_dispatcher *d, struct hf_lane *lane);

/* read.c */
void hf_dispatch_reads_init(struct hf_dispatcher *d);
void hf_dispatch_reads_free(struct hf_dispatcher *d);
enum hf_wait hf_dispatch_start_read(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                    bool leads, uint64_t term);
/* Opens the gate and requests the read index for the reads that started in this run. */
void hf_dispatch_open_gate(struct hf_dispatcher *d);
/* Passes the reads whose index is reached to the state, and gives up those that have waited too long. */
void hf_dispatch_wake_awaiting(struct hf_dispatcher *d);
/* Turns a new command that seems to read only into a READ, and back if it has to write after all. */
void hf_dispatch_try_to_read(struct hf_dispatch_req *req);
/* Reports whether a new command is probably behind a write of its lane that has not been answered. */
static inline bool hf_dispatch_follows_write(const struct hf_dispatch_req *req)
{
    return req->lane->inlining.write_seq != 0 && req->seq - req->lane->inlining.write_seq < req->lane->n;
}
void hf_dispatch_write_after_all(struct hf_dispatch_req *req);
/* Repeats the read on this node's state. */
void hf_dispatch_read_again(struct hf_dispatch_req *req);

/* Reports whether an earlier command of its lane runs again, so that its reply would be older than that one's. */
bool hf_dispatch_is_overtaken(const struct hf_dispatch_req *req);

/* guess.c */
/* May turn a new command with HF_CMD_MAY_READ into a READ. hf_guess_review may turn it back before it starts. */
void hf_guess_begin(struct hf_dispatch_req *req);
void hf_guess_review(struct hf_dispatch_req *req);
void hf_guess_count(const struct hf_dispatch_req *req, bool is_right);

/* inline.c */
#define HF_INLINE_WRITE_BYTES_MAX (64u << 10) /* no read is inlined behind a larger write */
bool hf_inline_is_possible(const struct hf_dispatch_req *req);
/* On the leader, for a first waiting command after tried_seq. Returns true if the lane must wait for a trial. */
bool hf_inline_begin_trial(struct hf_lane *lane);
/* For a first waiting command with is_short. Returns false if it must start as an ordinary read. */
bool hf_inline_start(struct hf_lane *lane, struct hf_dispatch_req *req, uint64_t term);

/* limit.c */
enum hf_admission {
    ADMIT,
    ADMIT_AS_FULL, /* it runs scripts, and must be planned with hf_carrier.is_full */
    ADMIT_LATER,
    ADMIT_NEVER, /* its reply is set */
};
void hf_dispatch_count_growth(struct hf_dispatcher *d, const struct hf_dispatch_req *req, bool has_ended);
/* An admitted write has started, or has ended. */
static inline void hf_dispatch_note_growth(struct hf_dispatcher *d, const struct hf_dispatch_req *req, bool has_ended)
{
    if (req->growing_bytes != 0)
        hf_dispatch_count_growth(d, req, has_ended);
}
/* Sets req->growing_bytes. */
enum hf_admission hf_dispatch_admit(struct hf_dispatcher *d, struct hf_dispatch_req *req);

/* feed.c */
void hf_dispatch_update_wants(struct hf_dispatcher *d);

/* wait*.c */
void hf_dispatch_waits_init(struct hf_dispatcher *d, uint64_t seed);
void hf_dispatch_waits_stop(struct hf_dispatcher *d);
void hf_dispatch_waits_free(struct hf_dispatcher *d);
void hf_dispatch_waits_on_role(struct hf_dispatcher *d);
void hf_dispatch_waits_on_feed(struct hf_dispatcher *d, struct hf_slice records);
/* Sets req->waiter if the new command may block. Consumes req->context.wait. */
void hf_dispatch_note_wait(struct hf_dispatch_req *req);
/* On the leader: the command, which is in flight and alone in its lane, joins its lines. */
void hf_dispatch_start_wait(struct hf_dispatch_req *req);
/* Returns the header with which the command is forwarded now. */
const struct hf_wait_header *hf_dispatch_forward_wait(struct hf_dispatch_req *req);
/* The leader that had the command is gone, and may have taken something for it. */
void hf_dispatch_lose_wait(struct hf_dispatch_req *req);
/* XREAD has a reply. Returns true if it has found nothing and waits. */
bool hf_dispatch_wait_to_read(struct hf_dispatch_req *req);
/* Reports whether XREAD for another shard has found nothing, and is sent again to wait on the leader. */
bool hf_dispatch_waits_elsewhere(const struct hf_dispatch_req *req);
/* The same as hf_dispatch_wait_to_read for a read of HF_GROUP_TOPIC that has run on this node. Also returns true if a
 * hook keeps it. */
bool hf_dispatch_wait_for_topic(struct hf_dispatch_req *req);
/* XREAD is about to be forwarded. */
void hf_dispatch_leave_lines(struct hf_dispatch_req *req);
/* The client of this lane stops waiting. */
void hf_dispatch_leave(struct hf_lane *lane);
/* Fails its blocking command, if that is certain to have taken nothing. */
void hf_dispatch_fail_blocked(struct hf_lane *lane, enum hf_cause cause);
/* Reports whether the reply is that of a leader that stepped down without knowing whether it took something. */
bool hf_dispatch_is_open(const struct hf_dispatch_req *req);
/* Reports whether an earlier attempt of a blocking command may have removed an element. */
bool hf_dispatch_is_uncertain(const struct hf_dispatch_req *req);
/* For hf_dispatch_finish, with the reply set. Frees the waiter. */
void hf_dispatch_end_wait(struct hf_dispatch_req *req, enum end end);
/* Permissions or the map have changed: refuses the waiters that have lost their permission or their slot. */
void hf_dispatch_look_at_waiters(struct hf_dispatcher *d);

/* topic.c */
static inline bool hf_dispatch_is_of_topics(const struct hf_dispatch_req *req)
{
    return req->command->doc.group == HF_GROUP_TOPIC;
}
/* Returns NULL if the command has none. */
struct hf_command_hook *hf_dispatch_hook(const struct hf_dispatch_req *req);
/* Calls the hook, if any. Returns true if it keeps the request. */
bool hf_dispatch_call_hook(struct hf_dispatch_req *req);

/* space.c */
enum hf_space_verdict hf_dispatch_check_space(struct hf_dispatch_req *req);
/* Sets the reply and the outcome. */
void hf_dispatch_refuse_for_disk(struct hf_dispatch_req *req);

/* rights.c */
void hf_dispatch_rights_init(struct hf_dispatcher *d);
/* Looks up a remote command's user before it starts. Returns false if this node has not applied enough yet. */
bool hf_dispatch_find_user(struct hf_dispatch_req *req);
/* Returns true, and sets the reply and the outcome, if the user may not run the command. */
bool hf_dispatch_is_refused(struct hf_dispatch_req *req);
/* On the leader: reports whether the log may contain an unapplied change of permissions. No client's write can start
 * then. */
bool hf_dispatch_is_barred(struct hf_dispatcher *d);
/* An HF_CMD_RIGHTS command has been proposed; it has ended. */
void hf_dispatch_begin_change(struct hf_dispatcher *d, const struct hf_dispatch_req *req);
void hf_dispatch_end_change(struct hf_dispatcher *d, const struct hf_dispatch_req *req, enum hf_fate fate);
/* Returns the sender of a write, for hf_senders_add. */
struct hf_slice hf_dispatch_sender(const struct hf_dispatch_req *req);
/* Sets the user of a request for another node. */
void hf_dispatch_name_user(const struct hf_dispatch_req *req, struct hf_request *out);

/* history.c */
/* On the leader, before each write: reports whether it must be refused with REVERTED. */
bool hf_dispatch_is_reverted(struct hf_dispatcher *d);

/* owner.c */
void hf_dispatch_on_map(struct hf_dispatcher *d);
/* Returns false if no command of the lane can be misrouted here. */
static inline bool hf_dispatch_checks_slots(const struct hf_lane *lane)
{
    return lane->d->is_sharded || lane->misrouted.until != 0;
}
/* Reports whether this node must not run the command, or return its reply. */
bool hf_dispatch_is_foreign(const struct hf_dispatch_req *req);
/* Reports whether the state has refused the command's claim (command/placed.h). */
bool hf_dispatch_is_stale(const struct hf_dispatch_req *req);
/* Reports whether a write without a user must wait for hf_dispatch_is_barred too. */
bool hf_dispatch_depends_on_map(const struct hf_dispatch_req *req);
/* On the leader, after the command has started: reports whether the log may contain an unapplied split. */
bool hf_dispatch_may_map_change(struct hf_dispatcher *d);
/* Sets the outcome. hf_dispatch_misroute also finishes the command. */
void hf_dispatch_set_misrouted(struct hf_dispatch_req *req);
void hf_dispatch_misroute(struct hf_dispatch_req *req);
/* Returns true if it has finished the first waiting command of the lane. */
bool hf_dispatch_refuse_first(struct hf_dispatch_req *req, bool leads);
/* For a foreign read in flight: discards its reply, and misroutes or forwards it. */
void hf_dispatch_refuse_read(struct hf_dispatch_req *req);
/* Delivers a command with END_MISROUTED to the owner of its lane. Returns false if it must be delivered as usual. */
bool hf_dispatch_pass_to_owner(struct hf_dispatch_req *req);
/* The waiter of a misrouted command continues in req->lane. */
void hf_dispatch_move_wait(struct hf_dispatch_req *req);

/* pause.c */
void hf_dispatch_pause_init(struct hf_dispatcher *d);
/* Reports whether CLIENT PAUSE prevents this command from starting. */
bool hf_dispatch_is_paused(struct hf_dispatch_req *req);
/* Keeps such a command waiting, or returns it to the node of its client. */
enum hf_wait hf_dispatch_hold(struct hf_lane *lane, struct hf_dispatch_req *req);
/* Whether CLIENT PAUSE is in effect, and not only the short pause of a restore point. */
bool hf_dispatch_has_client_pause(struct hf_dispatcher *d);
/* Clears is_paused. */
void hf_dispatch_resume_lane(struct hf_lane *lane);
/* Lets all paused lanes try again. */
void hf_dispatch_recheck_paused(struct hf_dispatcher *d);

/* node.c */
enum hf_wait hf_dispatch_start_ask(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                   bool leads, uint64_t term);
/* Handles HF.NODE of another node. Returns a READ row that the caller must run, or NULL with the reply set. */
const struct hf_command *hf_dispatch_take_ask(struct hf_dispatcher *d, const struct hf_args *args, struct hf_slice user,
                                              uint64_t user_index, struct hf_reply *reply);

/* trace.c */
/* Ends a stage of a sampled command and begins the next. */
void hf_dispatch_trace_stage(struct hf_dispatch_req *req, enum hf_trace_stage stage);
void hf_dispatch_trace_end(const struct hf_dispatch_req *req, uint64_t now_ns);

/* remote.c */
void hf_dispatch_serve_remotes(struct hf_dispatcher *d);
/* Returns the number that the command has on its stream. */
uint64_t hf_dispatch_remote_number(const struct hf_dispatch_req *req);
/* Sends the reply or the refusal, and frees the request. */
void hf_dispatch_answer_remote(struct hf_dispatch_req *req);

#endif
