/* internal.h: the dispatcher's state, shared by the files of this folder and by nobody else.
 *
 *   dispatch.c   lanes: what starts when, what waits for what, answers on their way out
 *   start.c        one command's run: proposed or forwarded, and what its end means
 *   memory.c     memory for the copy of a large command, made ready bit by bit
 *   read.c       reads: which state may answer them, and when it is new enough
 *   remote.c     lanes of other nodes' clients, which arrive over the proxy
 *   wait.c       commands that wait for a key: BLPOP, XREAD BLOCK and the like
 *   rights.c     whether the user of a command may run it, where it takes effect
 *
 * Everything happens in one task that runs once a loop turn ("the run"): callbacks from below only note what became
 * of a command and ask for the run. So no owner's callback comes from inside a call of ours, all reads of a turn
 * share a gate, and all writes of a turn an entry. */
#ifndef HF_DISPATCH_INTERNAL_H
#define HF_DISPATCH_INTERNAL_H

#include "command/metrics.h"
#include "command/status.h"
#include "dispatch/dispatch.h"
#include "trace/trace.h"

/* A command's state. */
enum { REQ_WAITING = 1, REQ_STARTED, REQ_DONE };

/* What a finished command counts as. */
enum { OUTCOME_RAN = 1, OUTCOME_REJECTED, OUTCOME_REFUSED /* remote only: goes back to where it came from */ };

enum lane_kind { KIND_NONE = 0, KIND_WRITE, KIND_READ, KIND_FORWARDED, KIND_INDEXED, KIND_LOCAL, KIND_OPERATE };

#define HF_DISPATCH_STOPPING "NOLEADER This node is shutting down; the command was not executed; retry at another node"

/* What the first waiting command of a lane waits for. */
enum hf_wait {
    WAIT_NOTHING = 0, /* it was started or finished */
    WAIT_LANE,        /* commands in flight of another kind or destination */
    WAIT_LEADER,
    WAIT_LINK,   /* a leader is known, the way to it is closed or full */
    WAIT_ROOM,   /* this node leads, its queue is full */
    WAIT_RIGHTS, /* a change of users is under way, or not applied here yet */
    WAIT_MEMORY, /* for its copy */
};

struct lane_list {
    struct hf_lane *first, *last;
    uint32_t n;
};

struct req_list {
    struct hf_dispatch_req *first, *last;
};

struct hf_lane {
    struct hf_dispatcher *d;
    struct hf_lane *next, *prev; /* in `list` */
    struct lane_list *list;      /* ready, or one of those that wait; NULL = none */
    struct hf_lane *all_next, *all_prev;
    uint64_t id, seq;
    struct req_list waiting;
    struct hf_dispatch_req *returned; /* the last one that came back to `waiting`; the next goes behind it */
    uint32_t n, n_in_flight;          /* n: waiting, in flight, and finished but not yet handed out */
    uint64_t last_started_seq;
    enum lane_kind kind; /* of those in flight, and where they run */
    uint64_t node_id, term;
    uint64_t forwarded_to;           /* node that holds a lane for us, 0 = none */
    uint64_t forwarded_write_seq;    /* the last write that left this node */
    uint64_t refused_term;           /* of a refused command: the lane at that leader refuses later ones too */
    struct hf_dispatch_req *blocked; /* in flight, and waits for a key: nothing else is */
    bool is_full, is_closed;
    void (*on_ready)(void *data);
    void *ready_data;
    void (*release)(struct hf_dispatch_req *req);
    /* remote clients */
    struct hf_proxy_remote *remote;
    bool is_remote;
    /* reads */
    uint64_t late_turn;              /* of the waking in which one of its reads had waited too long */
    uint32_t n_awaiting;             /* of its reads, in the dispatcher's `awaiting` */
    uint64_t token;                  /* greatest index that an answer reflects */
    bool is_token_behind;            /* an answer came of which the index is not known */
    struct hf_dispatch_req *ticking; /* a read that waits for log time to move on, and runs again then: nothing starts
                                      * meanwhile, */
    struct req_list held;            /* and later reads that have run already run again after it */
    uint32_t n_in_state;             /* reads that the state has */
    bool has_ticked;                 /* log time has moved on; the reads above come back first, to `held` */
};

struct gate_batch {
    struct hf_gate gate;
    struct hf_dispatcher *d;
    struct req_list reads;
    struct gate_batch *next; /* spare */
};

/* Reads that share one question for a read index. */
struct index_batch {
    struct hf_read_index index;
    struct hf_dispatcher *d;
    struct req_list reads;
    struct index_batch *next; /* spare */
};

/* A leader that commands were forwarded to, while some of them have no answer. */
struct destination {
    struct destination *next;
    uint64_t node_id, term;
    uint32_t n;
    uint64_t former_since_ms; /* it is not the leader any more since then, 0 = it is */
};

struct hf_dispatcher {
    struct hf_env *env;
    struct hf_dispatch_config config;
    struct hf_consensus *consensus;
    struct hf_proposer *proposer;
    struct hf_state *state;
    struct hf_proxy *proxy;
    struct hf_node_status *(*status)(void *data);
    void *status_data;
    struct hf_stats *stats;
    struct hf_prng prng;

    struct hf_lane *lanes;
    struct lane_list ready, wait_leader, wait_link, wait_room, wait_rights, wait_memory;
    struct req_list done;
    struct req_list gate_reads; /* started in this run: they share the next gate */
    struct gate_batch *spare_gates;
    struct req_list index_reads; /* likewise, for the next question for a read index */
    struct index_batch *spare_indexes;
    uint64_t fresh_index, fresh_ms; /* the last answer: what was committed when it was asked (boot clock), 0 = none */
    struct req_list awaiting;       /* reads that wait until this node's state has an index */
    uint64_t awaited_index;         /* the least of theirs, UINT64_MAX = none */
    bool wakes_awaiting;
    bool is_bypassing;        /* see hf_dispatcher_bypass_state */
    uint64_t delivered_index; /* the highest so far */
    struct hf_timer await_timer;
    uint64_t await_timer_ms, await_turn;
    uint64_t n_in_flight, next_lane_id;
    uint64_t deadline_ns; /* earliest of the commands in wait_leader and wait_link, UINT64_MAX = none */
    uint64_t refused_term, refused_until_ms;
    struct destination *destinations;
    struct hf_timer former_timer;
    uint64_t remote_bytes, remote_came_ms; /* the latter: when the last one came (boot clock), 0 = none did */
    bool wakes_all, wakes_link, wakes_room, wakes_rights, is_waking_room, is_stopped, is_closed;

    /* memory.c */
    struct {
        struct hf_lane *lane; /* whose turn it is; NULL = nobody's */
        struct hf_buf buf;    /* its length is what has been touched */
        struct hf_timer timer;
    } memory;

    /* rights.c */
    struct {
        uint64_t term;        /* this node leads in it, and has applied everything from before it */
        uint64_t tick_term;   /* the same will be true of this one */
        uint64_t unsure_term; /* in it a change of users was lost from sight, and may be applied yet */
        struct hf_propose_req tick;
        bool is_ticking;
        uint32_t n_changes; /* HF_CMD_RIGHTS commands in flight */
        bool have_changed;
        struct hf_slice words[3]; /* of hf_dispatch_as_words */
        char index[24];
    } rights;

    /* trace.c */
    struct {
        struct hf_slice words[5];
        char number[24];
    } traced;

    /* wait.c */
    struct hf_waiter *waiters; /* in line here, the latest ticket first */
    struct {
        struct line **buckets;
        uint32_t mask, n;
        uint64_t term, opens_ms; /* the latter: nobody is served before */
        struct hf_timer timer;
    } lines;
    struct hf_feed_listener listener;
    struct hf_feed_listener *listeners;
    hf_local_handler *local_handler;
    void *local_data;
    uint64_t session, last_seq; /* under which this node's clients are given what they wait for */
    struct hf_buf known;        /* numbers whose answers have come; the leader is told */
    int64_t n_waiting;          /* in line here */
    uint64_t n_blocked;         /* clients of this node */
    const struct hf_command *look, *take, *give_back;
    const struct hf_command *in, *in_read; /* what carries a command into a database */
    struct hf_lane *gifts;                 /* what goes back */

    struct hf_dispatch_req *operating; /* its operate is being called and has not answered yet */
    struct hf_plan plan;
    char *refuse_text;
    struct hf_task run_task;
    struct hf_timer poll_timer;

    struct hf_command_stats *figures; /* by command id */
    uint16_t n_figures;
    struct hf_counter *no_leader_total, *overloaded_total;
    struct hf_gauge *lanes_gauge, *waiting_gauge;
    int64_t n_lanes;
};

static inline bool hf_dispatch_leads(const struct hf_dispatcher *d)
{
    return !d->is_bypassing && hf_consensus_role(d->consensus) == HF_ROLE_LEADER;
}

/* dispatch.c */
void hf_dispatch_push(struct req_list *list, struct hf_dispatch_req *req);
struct hf_dispatch_req *hf_dispatch_pop(struct req_list *list);
void hf_dispatch_ask_run(struct hf_dispatcher *d);
/* A command that was in flight is not any more. */
void hf_dispatch_landed(struct hf_dispatch_req *req);
/* It did not happen: back to its place at the front of its lane's queue (or, for a remote client, refused). */
void hf_dispatch_return(struct hf_dispatch_req *req);
/* What kept the lane's next command from starting may be over. */
void hf_dispatch_look_again(struct hf_lane *lane);
/* Its reply is in place (or outcome is REFUSED): hand it out in the run. */
void hf_dispatch_finish(struct hf_dispatch_req *req, int outcome);
void hf_dispatch_finish_error(struct hf_dispatch_req *req, int outcome, const char *text);

/* start.c */
/* The lane's rule: nothing is in flight, or only the like with the same destination. */
bool hf_dispatch_may_start(const struct hf_lane *lane, enum lane_kind kind, uint64_t node_id, uint64_t term);
/* The first waiting command leaves the queue: to be finished; to be in flight. */
void hf_dispatch_leave_queue(struct hf_lane *lane, struct hf_dispatch_req *req);
void hf_dispatch_take_off(struct hf_lane *lane, struct hf_dispatch_req *req, enum lane_kind kind, uint64_t node_id,
                          uint64_t term);
enum hf_wait hf_dispatch_forward(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                 uint64_t leader, uint64_t term);
enum hf_wait hf_dispatch_start(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req);
/* The role, the term or the leader changed, or time passed: see to commands that a former leader does not answer. */
void hf_dispatch_watch_former(struct hf_dispatcher *d);

/* memory.c */
/* Return about how much memory a copy of this command takes. */
size_t hf_dispatch_copy_bytes(const struct hf_args *args);
/* False: the lane has to wait (WAIT_MEMORY). True: the copy can be made; for a large one *out was replaced by an empty
 * buffer that has the memory. */
bool hf_dispatch_take_memory(struct hf_dispatcher *d, struct hf_lane *lane, size_t bytes, struct hf_buf *out);
/* The lane does not wait for it any more. */
void hf_dispatch_drop_memory(struct hf_dispatcher *d, const struct hf_lane *lane);

/* read.c */
void hf_dispatch_reads_init(struct hf_dispatcher *d);
void hf_dispatch_reads_free(struct hf_dispatcher *d);
enum hf_wait hf_dispatch_start_read(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                    bool leads, uint64_t term);
/* Finish a command that waited for a feature level of the cluster (req->missing_level) and does not get it. */
void hf_dispatch_finish_level_error(struct hf_dispatch_req *req);
/* The node taken for the leader of this term said that it is not: it is left alone for a little while. */
void hf_dispatch_note_refusal(struct hf_dispatcher *d, uint64_t term);
bool hf_dispatch_is_refusing(const struct hf_dispatcher *d, uint64_t term);
/* Open the gate, and ask for the read index, for the reads that were started in this run. */
void hf_dispatch_open_gate(struct hf_dispatcher *d);
/* Give the reads whose index has come to the state; give up those that waited too long. */
void hf_dispatch_wake_awaiting(struct hf_dispatcher *d);

/* A client's command comes in: if it seems to read only, it is a READ from now on. It may still have to write: */
void hf_dispatch_try_to_read(struct hf_dispatch_req *req);
void hf_dispatch_write_after_all(struct hf_dispatch_req *req);

/* The same read once more, on this node's state. */
void hf_dispatch_read_again(struct hf_dispatch_req *req);

/* feed.c */
void hf_dispatch_update_wants(struct hf_dispatcher *d);

/* wait.c */
void hf_dispatch_waits_on_feed(struct hf_dispatcher *d, struct hf_slice records);
void hf_dispatch_waits_init(struct hf_dispatcher *d, uint64_t seed);
void hf_dispatch_waits_stop(struct hf_dispatcher *d);
void hf_dispatch_waits_free(struct hf_dispatcher *d);
void hf_dispatch_waits_on_role(struct hf_dispatcher *d);
/* A client's command comes in: req->waiter is set when it may wait. The same for one of another node, whose words stood
 * behind this header; false when that makes no sense. */
void hf_dispatch_note_wait(struct hf_dispatch_req *req);
bool hf_dispatch_take_wait(struct hf_dispatch_req *req, struct hf_slice header);
/* At the leader, in flight and alone in its lane: it stands in line. */
void hf_dispatch_start_wait(struct hf_dispatch_req *req);
/* With what it is sent to the leader; valid until it is sent again. */
struct hf_args hf_dispatch_wait_words(struct hf_dispatch_req *req);
/* The leader that had it is gone, and may have taken something for it. */
void hf_dispatch_lose_wait(struct hf_dispatch_req *req);
/* XREAD has read and found nothing: true, it waits. */
bool hf_dispatch_wait_to_read(struct hf_dispatch_req *req);
/* XREAD is about to be forwarded. */
void hf_dispatch_leave_lines(struct hf_dispatch_req *req);
/* The client of this lane waits no longer. */
void hf_dispatch_leave(struct hf_lane *lane);
/* The leader went without knowing what it has done for this command. */
bool hf_dispatch_is_open(const struct hf_dispatch_req *req);
/* In hf_dispatch_finish, with the reply in its place; and without more than memory. */
void hf_dispatch_end_wait(struct hf_dispatch_req *req, int outcome);
void hf_dispatch_free_waiter(struct hf_dispatch_req *req);

/* The users' rights have changed: who waits may have lost those that it needs. */
void hf_dispatch_look_at_waiters(struct hf_dispatcher *d);

/* rights.c */
void hf_dispatch_rights_init(struct hf_dispatcher *d);
/* Before a command starts. False: its user is not known here yet. */
bool hf_dispatch_find_user(struct hf_dispatch_req *req);
/* Its user may not run it (any more): the reply says so. */
bool hf_dispatch_is_refused(struct hf_dispatch_req *req);
/* At the leader: a change of rights may stand in the log that is not applied here: no client's write can start. */
bool hf_dispatch_is_barred(struct hf_dispatcher *d);
/* A HF_CMD_RIGHTS command is on its way into the log; what became of it. */
void hf_dispatch_begin_change(struct hf_dispatcher *d);
void hf_dispatch_end_change(struct hf_dispatcher *d, enum hf_fate fate);
/* What stands before a command that is sent to the leader; valid until the next call. */
struct hf_args hf_dispatch_as_words(struct hf_dispatch_req *req);

/* node.c */
enum hf_wait hf_dispatch_start_ask(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                   bool leads, uint64_t term);
/* Another node asks: the words behind HF_COMMAND_NODE. True: `reply` is the answer; false: *command, which reads, is to
 * be run. */
bool hf_dispatch_take_ask(struct hf_dispatcher *d, const struct hf_args *args, struct hf_slice user,
                          uint64_t user_index, const struct hf_command **command, struct hf_reply *reply);

/* trace.c */
/* Ends a stage of a sampled command; the next one begins. */
void hf_dispatch_trace_stage(struct hf_dispatch_req *req, enum hf_trace_stage stage);
void hf_dispatch_trace_end(const struct hf_dispatch_req *req, uint64_t now_ns);
/* What goes in front of a command on its way to the leader: its trace, and who wants it. */
struct hf_args hf_dispatch_words_before(struct hf_dispatch_req *req);
/* At the leader: takes the trace off. */
uint64_t hf_dispatch_take_trace(struct hf_args *args);

/* remote.c */
void hf_dispatch_serve_remotes(struct hf_dispatcher *d);
/* Answer or refuse, and free. */
void hf_dispatch_answer_remote(struct hf_dispatch_req *req);

#endif
