/* turns.h: how users share the log, the state thread and the link to the leader (docs/internals/turns.md). Included by
 * internal.h.
 *
 *   flows.c        users and their flows; whether the node is shared; forwarded bytes
 *   costs.c        the kind of a command, and the time that it is expected to take
 *   window.c       how much the log may have in flight
 *   turns.c        which write is proposed next
 *   turns_read.c   which read is passed to the state thread next
 *
 * Measured times decide only when a command starts, never its result. */
#ifndef HF_DISPATCH_TURNS_H
#define HF_DISPATCH_TURNS_H

#include "base/heap.h"
#include "base/list.h"
#include "base/table.h"
#include "dispatch/dispatch.h"

#define MS_NS            UINT64_C(1000000)
#define LARGE_READ_BYTES (16u << 10)

struct lane_list {
    struct hf_list lanes;
    uint32_t n;
};

enum flow_kind { FLOW_KEYS, FLOW_SLOW, FLOW_RECORDS, FLOW_SQL, FLOW_CONTROL, FLOW_KINDS };

/* Commands that are proposed and not applied. */
struct load {
    uint64_t n, bytes, work_ns;
};

/* The writes of one kind of one user. */
struct hf_flow {
    struct sharer *sharer;
    struct lane_list waiting;
    uint32_t heap_position;
    uint64_t charged_ns;
    struct load load;
    uint64_t n_ended;
    uint64_t forwarded_bytes[2]; /* of the unanswered calls; [true] has those that may block */
};

/* A user, or the node itself. It exists while a lane or a command refers to it. */
struct sharer {
    struct hf_table_link link; /* the hash is that of the name, and 0 for the node */
    struct hf_dispatcher *d;
    uint64_t n_holders;
    struct hf_flow flows[FLOW_KINDS];
    struct load takes;         /* of its waiters, which take no turn */
    uint64_t n_taking_words;   /* of those takes */
    struct hf_list readers;    /* lanes whose next read waits for its turn */
    uint64_t read_ns;          /* expected of its reads on the state thread */
    uint64_t large_until_ns;   /* its reads of the category @fast take turns (boot clock) */
    uint64_t inline_ns;        /* expected of its inline reads in flight */
    uint64_t suspect_until_ns; /* it has none (boot clock) */
};

/* The recent times of one user's similar commands. Another key may take over the cell at any time. */
struct hf_cost {
    uint64_t key, used_ns;
    uint64_t sum_ns, mean_ns;
    uint32_t n_summed, n_runs, n_in_flight;
    uint32_t n_trusted; /* so many more than at first may be in flight */
    /* In the cell of a user's first runs, which outlasts its connections. */
    uint64_t suspect_until_ns; /* none of its estimates is trusted (boot clock) */
    uint64_t charged_ns;       /* of its flows when it left */
};

struct window {
    uint64_t base_ns;     /* the commit time without a queue; 0 = not measured yet */
    uint64_t goal_ns;     /* for the commit time, and for the work in flight */
    uint64_t bytes;       /* that commit within the goal */
    uint64_t measured_ns; /* when the base was last measured (boot clock) */
    uint64_t probed_ns;   /* the commit time of the last probe */
    bool is_shared, is_draining;
};

/* Detects that two parties use the node alternately. */
struct alternation {
    uint64_t last, changed_ns;
};

struct turns {
    uint64_t now_ns; /* when the current run began (boot clock) */
    struct hf_table sharers;
    struct alternation users, kinds;
    uint64_t shared_until_ns;
    struct hf_cost *costs;
    struct window window;
    struct load load;
    uint64_t n_reserved; /* of that load: not proposed yet */
    uint64_t n_draining; /* proposals that must end before the window opens again */
    struct hf_propose_req probe;
    uint64_t uncut_ns;            /* charged since the last hf_propose_cut */
    uint32_t n_loaded, n_reading; /* flows with a load; sharers with read_ns */
    struct hf_heap waiting;       /* flows, by charged_ns. Their lanes may have left meanwhile */
    uint64_t served_ns;           /* the charge of the flow that had the last turn */
    struct hf_lane *served;       /* the lane that has the turn now */
    struct hf_counter *waits_total;
};

/* flows.c */
/* Changes the lane's sharer to that of this user. The lane has nothing in flight. */
void hf_flows_bind(struct hf_lane *lane, struct hf_rights_user *user);
void hf_flows_unbind(struct hf_lane *lane);
void hf_flows_release(struct sharer *s);
/* `party` is not 0, and differs from a->last. */
void hf_flows_alternate(struct turns *t, struct alternation *a, uint64_t party);
/* Sets req->turn.flow, and reports whether it has forwarded so little that it may exceed the window of the link. */
bool hf_flows_is_light(struct hf_dispatch_req *req);

/* costs.c */
/* Never returns FLOW_SLOW or FLOW_SQL. */
enum flow_kind hf_costs_kind(const struct hf_command *row);
/* Sets key, bytes, is_variable and has_sql in req->turn. */
void hf_costs_classify(struct hf_dispatch_req *req, const struct sharer *s);
/* Returns the key of such commands with about this size. */
uint64_t hf_costs_sized(uint64_t key, uint64_t bytes);
/* Creates the cell if necessary. */
struct hf_cost *hf_costs_find(struct turns *t, uint64_t key);
/* Returns the cell of the first runs of a user's variable commands. */
struct hf_cost *hf_costs_of_new(struct turns *t, const struct sharer *s);
void hf_costs_add(struct hf_cost *c, uint64_t took_ns);

/* window.c */
void hf_window_init(struct window *w);
void hf_window_set_shared(struct window *w, bool is_shared);
/* The last command of an entry has been committed. */
void hf_window_sample(struct window *w, const struct hf_propose_req *op);
bool hf_window_needs_probe(const struct window *w, uint64_t now_ns);
void hf_window_probed(struct window *w, uint64_t took_ns, uint64_t now_ns);
bool hf_window_has_room(const struct window *w, const struct load *load);

/* turns.c */
void hf_turns_open(struct hf_dispatcher *d);
void hf_turns_close(struct hf_dispatcher *d);
/* Reads the clock. */
void hf_turns_update(struct hf_dispatcher *d);
/* Returns the list in which a lane waits after WAIT_TURN. */
struct lane_list *hf_turns_enqueue(struct hf_lane *lane);
/* Returns the waiting lane whose turn it is, or NULL. With is_any, the log need not have room. */
struct hf_lane *hf_turns_next(struct turns *t, bool is_any);
/* After hf_dispatch_take_turn: reports whether the command is known to be slow. */
bool hf_turns_is_slow(const struct hf_dispatch_req *req);
/* The flow is about to be freed. */
void hf_turns_forget(struct turns *t, struct hf_flow *f);
/* The lane keeps its turn, and the room for this command, while it waits for memory. */
void hf_turns_reserve(struct hf_dispatch_req *req);
void hf_turns_unreserve(struct hf_lane *lane);
/* Reports whether the result of SQL statements must wait for earlier results of the same user. */
bool hf_turns_delays_sql(struct hf_dispatch_req *req, const struct hf_plan *plan);
/* Like hf_propose, for a command that has had its turn. Charges the command's flow. */
HF_MUST_CHECK int hf_turns_propose(struct hf_dispatch_req *req, struct hf_propose_req *op, struct hf_plan *plan);

/* turns_read.c */
/* Passes req->op.read to the state, now or in its turn. The reads of a lane keep their order. */
void hf_turns_read(struct hf_dispatch_req *req);
/* A read of the category @fast has returned at least LARGE_READ_BYTES. */
void hf_turns_note_large_reply(struct sharer *s);
/* A read that has set the lane's n_long has returned. */
void hf_turns_end_long_read(struct hf_dispatch_req *req);
/* Passes all waiting reads to the state. */
void hf_turns_flush_reads(struct hf_dispatcher *d);

#endif
