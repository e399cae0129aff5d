/* turns.c: decides which write the leader proposes next; see turns.h.
 *
 * While the window is full, writes wait in their lanes, where the end of a client or of a permission still ends them
 * without effect (R380). The waiting flow with the least charge goes next, and its lanes take turns. Only proposals
 * occupy the window, so a blocked command or an open SQL transaction does not. */
#include "base/mem.h"
#include "command/ops.h"
#include "dispatch/internal.h"

/* A command that is expected to take this long waits apart from its user's other writes. */
#define SLOW_NS MS_NS
/* A lane keeps its turn until its flow is this far ahead of the next. */
#define QUANTUM_NS (MS_NS / 4)
/* So many similar variable commands may be in flight, and so many more for each that was in flight beside a measured
 * one. Calls that have come one at a time thus do not vouch for a burst. */
#define TRIAL_RUNS   2u
#define TRIAL_GROWTH 8u
/* If a variable command takes this much longer than twice its estimate, none of its user's is trusted for so many times
 * as long. Otherwise a few fast ones would clear the way for the next burst of slow ones. */
#define SURPRISE_NS   (30 * MS_NS)
#define SUSPECT_TIMES 10u
/* Estimates are not trusted while an entry takes this much longer than all work in flight should. */
#define OVERDUE_NS (50 * MS_NS)
/* Records of at least this size compete with their own user's other writes like another user. */
#define BATCH_BYTES 4096u
/* A full window has at least so many entries. */
#define WINDOW_PARTS 2u

static bool is_charged_less(const void *a, const void *b)
{
    return ((const struct hf_flow *)a)->charged_ns < ((const struct hf_flow *)b)->charged_ns;
}

static const struct hf_heap_order by_charge = {is_charged_less, offsetof(struct hf_flow, heap_position)};

/* ---- waiting flows ------------------------------------------------------------------------------------ */

void hf_turns_forget(struct turns *t, struct hf_flow *f)
{
    if (f->heap_position != 0)
        hf_heap_remove(&t->waiting, &by_charge, f);
}

static struct hf_flow *first_waiting(struct turns *t)
{
    struct hf_flow *f;

    while ((f = hf_heap_first(&t->waiting)) != NULL && f->waiting.n == 0)
        hf_turns_forget(t, f);
    return f;
}

/* An idle flow saves no credit. */
static inline void set_charge(struct turns *t, struct hf_flow *f, uint64_t ns)
{
    f->charged_ns = ns > t->served_ns ? ns : t->served_ns;
    if (f->heap_position != 0)
        hf_heap_update(&t->waiting, &by_charge, f);
}

struct lane_list *hf_turns_enqueue(struct hf_lane *lane)
{
    struct turns *t = &lane->d->turns;
    struct hf_flow *f = lane->waiting.first->turn.flow;

    set_charge(t, f, f->charged_ns);
    if (f->heap_position == 0)
        hf_heap_insert(&t->waiting, &by_charge, f);
    hf_counter_add(t->waits_total, 1);
    return &f->waiting;
}

struct hf_lane *hf_turns_next(struct turns *t, bool is_any)
{
    struct hf_flow *f = first_waiting(t);

    if (f == NULL || !(is_any || hf_window_has_room(&t->window, &t->load)))
        return NULL;
    return HF_LIST_FIRST(struct hf_lane, &f->waiting.lanes, in_list);
}

/* ---- taking a turn ------------------------------------------------------------------------------------ */

/* These end an overload, or other shards depend on them. The leader's cleanup after a split is not among them. */
static bool never_waits(const struct hf_dispatch_req *req)
{
    const struct hf_command *row = req->command;

    return row->flags & HF_CMD_RIGHTS || row->op == HF_OP_SETTING || row->op == HF_OP_SUBSCRIBERS ||
           (row->op >= HF_OP_FIRST_COMMON && row->op < HF_OP_FIRST_TENANT &&
            (row->op < HF_OP_FIRST_PLACEMENT || req->lane->leader_term == 0));
}

static bool is_first_run(const struct hf_dispatch_req *req, const struct hf_cost *c)
{
    return req->turn.is_variable && c->n_runs == 0 && c->n_in_flight == 0;
}

/* Whether too little is known about such commands to propose another. */
static bool is_on_trial(const struct hf_dispatcher *d, const struct hf_cost *c)
{
    uint64_t since_ns;

    if (c->n_in_flight < TRIAL_RUNS)
        return false;
    since_ns = hf_propose_applying_since_ns(d->proposer);
    return c->n_in_flight >= TRIAL_RUNS + c->n_trusted ||
           (since_ns != 0 && d->turns.now_ns > since_ns + d->turns.load.work_ns + OVERDUE_NS);
}

/* Only a shared node has others to protect. */
static bool is_suspect(struct turns *t, const struct sharer *s)
{
    return t->window.is_shared && t->now_ns < hf_costs_of_new(t, s)->suspect_until_ns;
}

/* A flow needs no turn while it stays below half of its share of the window. The size of SQL's result and the time of
 * a variable command are not known yet, so the earlier ones decide. */
static bool is_modest(const struct turns *t, const struct hf_dispatch_req *req)
{
    const struct hf_flow *f = req->turn.flow;
    uint64_t parts = 2 * ((uint64_t)t->n_loaded + (f->load.n == 0));

    return f->waiting.n == 0 && (f->load.bytes + req->turn.bytes) * parts <= t->window.bytes &&
           (f->load.work_ns + req->turn.work_ns) * parts <= t->window.goal_ns &&
           (!(req->turn.has_sql || req->turn.is_variable) || f->charged_ns <= t->served_ns + t->window.goal_ns);
}

static bool has_turn(struct turns *t, const struct hf_dispatch_req *req)
{
    const struct hf_flow *first = t->waiting.n != 0 ? first_waiting(t) : NULL;
    struct hf_flow *f = req->turn.flow;

    if (!hf_window_has_room(&t->window, &t->load) ||
        (first && (t->served != req->lane || f->charged_ns > first->charged_ns + QUANTUM_NS)))
        return false;
    if (first == NULL || f->charged_ns < first->charged_ns)
        first = f;
    if (t->served_ns < first->charged_ns)
        t->served_ns = first->charged_ns;
    return true;
}

enum hf_wait hf_dispatch_take_turn(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;
    struct turns *t = &lane->d->turns;
    struct sharer *s = lane->turn.sharer;
    enum flow_kind kind = req->turn.has_sql ? FLOW_SQL : hf_costs_kind(req->command);
    struct hf_cost *c = req->turn.cost = hf_costs_find(t, req->turn.key);
    uint64_t party = kind == FLOW_RECORDS ? 1 : 2;
    bool is_doubted = req->turn.is_variable && kind == FLOW_KEYS && is_suspect(t, s);

    if (is_first_run(req, c))
        c = hf_costs_of_new(t, s);
    req->turn.work_ns = c->mean_ns;
    req->turn.flow = &s->flows[is_doubted || (kind == FLOW_KEYS && c->mean_ns >= SLOW_NS) ? FLOW_SLOW : kind];
    if (lane->turn.reserved.n != 0 || never_waits(req))
        return WAIT_NOTHING;
    hf_dispatch_note_user(t, s);
    if (party != t->kinds.last && kind != FLOW_CONTROL && req->user &&
        (!hf_dispatch_is_of_topics(req) || req->turn.bytes >= BATCH_BYTES))
        hf_flows_alternate(t, &t->kinds, party);
    if (req->turn.is_variable && kind != FLOW_CONTROL &&
        (is_on_trial(lane->d, c) || (is_doubted && req->turn.flow->load.n >= TRIAL_RUNS)))
        return WAIT_APPLY;
    if (has_turn(t, req) || is_modest(t, req) || (req->turn.has_sql && hf_dispatch_holds_writer(req)))
        return WAIT_NOTHING;
    return WAIT_TURN;
}

/* A high estimate of another command may only mean that the state thread was preempted. */
bool hf_turns_is_slow(const struct hf_dispatch_req *req)
{
    return req->turn.is_variable && req->turn.work_ns >= SLOW_NS;
}

/* Only the result of SQL shows that it runs scripts or other variable commands. Without a trial, a pipeline of short
 * statements would fill the log with slow scripts before one is measured. */
static bool has_scripts_on_trial(struct hf_dispatch_req *req, const struct hf_plan *plan)
{
    struct hf_dispatcher *d = req->lane->d;
    const struct hf_cost *c;

    if (plan->scripts_hash == 0)
        return false;
    hf_turns_update(d);
    req->turn.is_variable = true;
    if (req->turn.flow->load.n >= TRIAL_RUNS && is_suspect(&d->turns, req->turn.flow->sharer))
        return true;
    c = hf_costs_find(&d->turns, hf_costs_sized(req->turn.key + plan->scripts_hash, plan->payload.len));
    return is_on_trial(d, is_first_run(req, c) ? hf_costs_of_new(&d->turns, req->turn.flow->sharer) : c);
}

/* The wait ends at the latest when all that was in flight at its start is applied, so no database starves. */
bool hf_turns_delays_sql(struct hf_dispatch_req *req, const struct hf_plan *plan)
{
    struct turns *t = &req->lane->d->turns;
    const struct hf_flow *f = req->turn.flow, *first = first_waiting(t);
    bool is_untried = has_scripts_on_trial(req, plan);

    if (t->window.is_draining)
        return true;
    if (req->turn.until_ended == 0)
        req->turn.until_ended = f->n_ended + f->load.n;
    if (f->n_ended < req->turn.until_ended && (is_untried || !hf_window_has_room(&t->window, &f->load) ||
                                               (first && f->charged_ns > first->charged_ns + t->window.goal_ns)))
        return true;
    req->turn.until_ended = 0;
    return false;
}

/* ---- in flight ---------------------------------------------------------------------------------------- */

static inline void add_load(struct load *to, uint64_t bytes, uint64_t work_ns)
{
    to->n++;
    to->bytes += bytes;
    to->work_ns += work_ns;
}

static inline void remove_load(struct load *from, uint64_t bytes, uint64_t work_ns)
{
    from->n--;
    from->bytes -= bytes;
    from->work_ns -= work_ns;
}

void hf_turns_reserve(struct hf_dispatch_req *req)
{
    if (req->lane->turn.reserved.n != 0)
        return;
    req->lane->d->turns.n_reserved++;
    add_load(&req->lane->turn.reserved, req->turn.bytes, req->turn.work_ns);
    add_load(&req->lane->d->turns.load, req->turn.bytes, req->turn.work_ns);
}

void hf_turns_unreserve(struct hf_lane *lane)
{
    remove_load(&lane->d->turns.load, lane->turn.reserved.bytes, lane->turn.reserved.work_ns);
    lane->d->turns.n_reserved--;
    lane->turn.reserved = (struct load){0};
}

static void on_probed(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatcher *d = op->data;

    (void)reply;
    if (fate == HF_FATE_APPLIED)
        hf_window_probed(&d->turns.window, op->committed_ns - op->turn.proposed_ns, op->committed_ns);
    d->turns.window.is_draining = false;
    hf_dispatch_ask_run(d);
}

/* Measures the base with an empty entry, if that is due. */
static void end_draining(struct hf_dispatcher *d)
{
    struct turns *t = &d->turns;

    t->probe = (struct hf_propose_req){.data = d, .cb = on_probed, .turn.proposed_ns = d->env->boot_ns(d->env)};
    t->window.is_draining = !d->is_stopped && hf_window_needs_probe(&t->window, t->probe.turn.proposed_ns) &&
                            hf_propose_tick(d->proposer, &t->probe) == 0;
}

/* The load still includes this command. */
static void note_commit(struct turns *t, const struct hf_propose_req *op)
{
    const struct load *own = &op->turn.flow->load;
    bool is_busy = t->waiting.n != 0 || (own->n > 1 && own->bytes >= t->window.bytes / 2); /* SQL waits elsewhere */

    hf_window_sample(&t->window, op);
    /* The commands behind one that exceeds the window would otherwise also share a sync with the next such command. */
    if (t->window.is_draining || !is_busy ||
        !(hf_window_needs_probe(&t->window, op->committed_ns) || (t->window.is_shared && op->bytes > t->window.bytes)))
        return;
    t->window.is_draining = true;
    t->n_draining = t->load.n - t->n_reserved;
}

static void end_run(struct hf_cost *c, const struct hf_propose_req *op, enum hf_fate fate)
{
    c->n_in_flight -= c->n_in_flight != 0; /* the cell may have been replaced and created again */
    if (fate != HF_FATE_APPLIED)
        return;
    hf_costs_add(c, op->apply_ns);
    if (c->n_trusted < TRIAL_GROWTH * c->n_in_flight)
        c->n_trusted = TRIAL_GROWTH * c->n_in_flight;
}

/* The time counts also if the command was refused for its steps. */
static void correct_charge(struct turns *t, const struct hf_propose_req *op)
{
    struct hf_flow *f = op->turn.flow;

    set_charge(t, f, f->charged_ns + op->apply_ns - op->turn.work_ns);
    if (op->turn.is_variable && op->apply_ns > 2 * op->turn.work_ns + SURPRISE_NS) {
        struct hf_cost *c = hf_costs_of_new(t, f->sharer);

        if (c->suspect_until_ns < t->now_ns)
            c->suspect_until_ns = t->now_ns;
        c->suspect_until_ns += SUSPECT_TIMES * op->apply_ns;
    }
}

static void on_ended(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_flow *f = op->turn.flow;
    struct hf_dispatcher *d = f->sharer->d;
    struct turns *t = &d->turns;

    if (op->committed_ns != 0)
        note_commit(t, op);
    if (t->n_draining != 0 && --t->n_draining == 0)
        end_draining(d);
    remove_load(&t->load, op->bytes, op->turn.work_ns);
    remove_load(&f->load, op->bytes, op->turn.work_ns);
    t->n_loaded -= f->load.n == 0;
    f->n_ended++;
    if (op->turn.cost->key == op->turn.key)
        end_run(op->turn.cost, op, fate);
    if (op->turn.is_first_run)
        end_run(hf_costs_of_new(t, f->sharer), op, fate);
    if (fate == HF_FATE_APPLIED)
        correct_charge(t, op);
    if (!d->wakes_apply && (t->waiting.n != 0 || d->wait_apply.n != 0)) {
        d->wakes_apply = true;
        hf_dispatch_ask_run(d);
    }
    hf_flows_release(f->sharer);
    op->cb = op->turn.cb;
    op->cb(op, fate, reply);
}

/* The replies of an entry return together. If one entry had the whole window, the disks and the state thread would
 * alternate instead of working at the same time. */
static void charge(struct hf_dispatcher *d, const struct hf_propose_req *op)
{
    struct turns *t = &d->turns;
    struct hf_flow *f = op->turn.flow;
    uint64_t ns = op->turn.work_ns + op->bytes * (t->window.goal_ns / 1024) / (t->window.bytes / 1024);

    set_charge(t, f, (f->charged_ns > t->served_ns ? f->charged_ns : t->served_ns) + ns);
    t->uncut_ns += ns;
    if (t->uncut_ns * WINDOW_PARTS < t->window.goal_ns ||
        (t->load.work_ns * WINDOW_PARTS < t->window.goal_ns && t->load.bytes * WINDOW_PARTS < t->window.bytes))
        return;
    t->uncut_ns = 0;
    hf_propose_cut(d->proposer);
}

int hf_turns_propose(struct hf_dispatch_req *req, struct hf_propose_req *op, struct hf_plan *plan)
{
    struct turns *t = &req->lane->d->turns;
    struct hf_flow *f = req->turn.flow;
    struct hf_cost *c = req->turn.cost;
    size_t bytes = plan->payload.len;
    /* A forwarded call without a mark would be sent again (R975). */
    int rc = req->lane->stream_id != 0 ? hf_dispatch_propose_marked(req, op, plan)
                                       : hf_propose(req->lane->d->proposer, op, plan);

    if (rc != 0)
        return rc;
    op->account = f->sharer->link.hash;
    op->turn.key = req->turn.key;
    if (req->state == REQ_STARTED) { /* SQL, a copy or a blocking command, whose turn was in an earlier run */
        hf_turns_update(req->lane->d);
        op->turn.key = hf_costs_sized(op->turn.key + plan->scripts_hash, bytes);
        c = hf_costs_find(t, op->turn.key);
    }
    op->turn.cost = c;
    op->turn.is_variable = req->turn.is_variable;
    op->turn.is_first_run = is_first_run(req, c);
    c->n_in_flight += c->key == op->turn.key;
    if (op->turn.is_first_run) {
        c = hf_costs_of_new(t, f->sharer);
        c->n_in_flight++;
    }
    op->turn.work_ns = c->mean_ns;
    op->turn.flow = f;
    op->turn.cb = op->cb;
    op->cb = on_ended;
    f->sharer->n_holders++;
    t->n_loaded += f->load.n == 0;
    add_load(&f->load, op->bytes, op->turn.work_ns);
    add_load(&t->load, op->bytes, op->turn.work_ns);
    op->turn.proposed_ns = t->now_ns;
    op->turn.bytes_in_flight = t->load.bytes;
    charge(req->lane->d, op);
    return 0;
}

/* ---- life --------------------------------------------------------------------------------------------- */

void hf_turns_update(struct hf_dispatcher *d)
{
    struct turns *t = &d->turns;

    t->now_ns = d->env->boot_ns(d->env);
    if (t->window.is_shared == (t->now_ns < t->shared_until_ns))
        return;
    hf_window_set_shared(&t->window, !t->window.is_shared);
    if (d->state != NULL)
        hf_state_set_shared(d->state, t->window.is_shared);
}

void hf_turns_open(struct hf_dispatcher *d)
{
    hf_window_init(&d->turns.window);
    d->turns.waits_total = hf_stats_counter(d->stats, "dispatch_turn_waits_total", NULL,
                                            "Times that a client's writes waited for their turn in a busy log");
}

void hf_turns_close(struct hf_dispatcher *d)
{
    hf_heap_free(&d->turns.waiting);
    hf_table_free(&d->turns.sharers);
    hf_free(d->turns.costs);
}
