/* start.c: starts one command and handles its result. A WRITE is proposed on the leader and forwarded elsewhere, an
 * OPERATE command always runs on this node, and read.c handles a READ.
 *
 *   proposed    applied   the reply is delivered
 *               refused   not executed; returns to its lane
 *               unknown   HF_OUTCOME_UNKNOWN
 *   forwarded   answered  the reply is delivered
 *               refused   not executed; returns to its lane
 *               lost      resolve.c decides a watched call. Otherwise HF_OUTCOME_UNKNOWN for a write. A read returns to
 *                         its lane, unless a later write of the lane was sent: the read must not see that (R2)
 *
 * A former leader has FORMER_LEADER_MS to answer the commands sent to it. Then its stream is closed and they are lost,
 * because the kernel of a hung process would keep the stream alive indefinitely.
 *
 * Begin with hf_dispatch_start, at the end of this file. On the leader, a write passes start_write and returns to
 * on_proposed. On another node, it passes hf_dispatch_forward and returns to on_forwarded. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/operation.h"
#include "command/ops.h"
#include "dispatch/internal.h"
#include "entry/level.h"
#include "sql/ops.h"
#include "sql/sql.h"

#include <inttypes.h>

/* A node that refused is not asked again in the same term for this long: it knows more than we do, and the news of the
 * next leader is on its way. */
#define REFUSED_PAUSE_MS 20u
/* A healthy former leader knows the fate of its last entries as soon as its successor commits. */
#define FORMER_LEADER_MS 1000u
/* A command that is refused after this time has waited for its turn on the leader. */
#define QUEUED_NS (1000 * MS_NS)

/* ---- leaving the queue -------------------------------------------------------------------------------- */

/* Commands of one kind and destination share a queue further on, such as the log or the stream to a leader, which keeps
 * their order. Any other could overtake them: a GET could miss the SET before it (R2), or a write to a new leader could
 * precede one that is delayed on its way to the former (R3). A command that has returned unexecuted waits for the later
 * ones to return too. A blocking command is always alone. An inline read (inline.c) counts as a write. */
bool hf_dispatch_may_start(const struct hf_lane *lane, enum lane_kind kind, uint64_t node_id, uint64_t term)
{
    if (lane->n_in_flight != 0 && (lane->blocked || lane->waiting.first->waiter))
        return false;
    return lane->n_in_flight == 0 || (lane->kind == kind && lane->node_id == node_id && lane->term == term &&
                                      lane->ticking == NULL && lane->waiting.first->seq > lane->last_started_seq);
}

void hf_dispatch_leave_queue(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_dispatch_req *first = hf_dispatch_pop(&lane->waiting);

    HF_ASSERT(first == req && req->state == REQ_WAITING);
    if (lane->returned == req)
        lane->returned = NULL;
}

/* Records the kind and destination that further commands must have in order to join this one. */
void hf_dispatch_take_off(struct hf_lane *lane, struct hf_dispatch_req *req, enum lane_kind kind, uint64_t node_id,
                          uint64_t term)
{
    HF_ASSERT(lane->n_in_flight == 0 || (lane->kind == kind && lane->node_id == node_id && lane->term == term));
    hf_dispatch_leave_queue(lane, req);
    req->state = REQ_STARTED;
    lane->last_started_seq = req->seq;
    lane->blocked = req->waiter ? req : NULL;
    lane->kind = kind;
    lane->node_id = node_id;
    lane->term = term;
    lane->n_in_flight++;
    lane->d->n_in_flight++;
    if (kind == KIND_SQL || (kind == KIND_FORWARDED && (req->command->flags & HF_CMD_SQL)))
        lane->query_ms = lane->d->env->boot_ms(lane->d->env);
}

/* Ends the first waiting command of its lane. */
static enum hf_wait fail_first(struct hf_dispatch_req *req, enum hf_cause cause, uint64_t detail)
{
    hf_dispatch_leave_queue(req->lane, req);
    req->detail = detail;
    hf_dispatch_fail(req, cause);
    return WAIT_NOTHING;
}

/* ---- operators' requests ------------------------------------------------------------------------------ */

static void on_operated(struct hf_operation *op)
{
    struct hf_dispatch_req *req = op->data;

    req->reply = op->reply;
    req->entry = op->index;
    req->term = op->term;
    if (req->lane->d->operating == req) {
        req->lane->d->operating = NULL; /* from inside start_operate, which goes on with the lane itself */
        return;
    }
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

/* A lane runs one such command at a time, because the second may depend on the effect of the first. */
static enum hf_wait start_operate(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_operation *op = &req->op.operation;

    if (lane->n_in_flight > 0)
        return WAIT_LANE;
    if (d->is_stopped)
        return fail_first(req, HF_CAUSE_STOPPING, 0);
    if (d->config.operator_ops == NULL) {
        hf_dispatch_reject(req, "ERR this node does not accept administrative commands");
        return WAIT_NOTHING;
    }
    hf_dispatch_take_off(lane, req, KIND_OPERATE, 0, 0);
    memset(op, 0, sizeof *op);
    op->data = req;
    op->cb = on_operated;
    d->operating = req;
    req->command->operate(op, d->config.operator_ops, &req->args);
    if (d->operating == NULL) {
        lane->n_in_flight--;
        d->n_in_flight--;
        lane->kind = KIND_NONE;
        hf_dispatch_finish(req, END_RAN);
    }
    d->operating = NULL;
    return WAIT_NOTHING;
}

/* ---- writes ------------------------------------------------------------------------------------------- */

void hf_dispatcher_set_delay(struct hf_dispatcher *d, const struct hf_delay *delay)
{
    d->delay = delay;
}

static inline bool is_delayed(const struct hf_dispatch_req *req)
{
    const struct hf_delay *delay = req->lane->d->delay;

    return delay != NULL && delay->concerns(req);
}

void hf_delay_note(struct hf_dispatch_req *req, const struct hf_propose_req *op)
{
    const struct hf_delay *delay = req->lane->d->delay;

    if (delay != NULL)
        req->awaited |= delay->debtors(delay->data, req, op);
}

static void begin_delay(struct hf_dispatch_req *req)
{
    const struct hf_delay *delay = req->lane->d->delay;

    hf_dispatch_push(&req->lane->delayed, req);
    req->state = REQ_DELAYED;
    if (delay != NULL)
        delay->begin(delay->data, req);
    else
        hf_delay_end(req);
}

void hf_delay_end(struct hf_dispatch_req *req)
{
    struct req_list *delayed = &req->lane->delayed;

    req->state = REQ_STARTED;
    req->awaited = 0;
    while (delayed->first != NULL && delayed->first->state != REQ_DELAYED) {
        req = hf_dispatch_pop(delayed);
        hf_dispatch_landed(req);
        hf_dispatch_finish(req, END_RAN);
    }
}

/* The leader knows the fate of a write. Only one that is certain not to have been executed may start again; after
 * HF_FATE_UNKNOWN, that could execute it twice. With several shards, a reply may have to wait until the others have the
 * change (delay.h), and the later replies of its lane wait behind it. */
void hf_dispatch_end_write(struct hf_dispatch_req *req, enum hf_fate fate, uint64_t index)
{
    struct hf_dispatcher *d = req->lane->d;
    uint64_t term = req->lane->term;
    bool must_wait;

    HF_ASSERT(req->state == REQ_STARTED && (req->lane->kind == KIND_WRITE || req->lane->kind == KIND_SQL));
    if (req->context.carrier.claim != 0 && fate == HF_FATE_APPLIED && hf_dispatch_is_stale(req))
        hf_dispatch_set_misrouted(req);
    must_wait = fate == HF_FATE_APPLIED && req->outcome == HF_OUTCOME_REPLIED &&
                (is_delayed(req) || req->awaited != 0 || req->lane->delayed.first != NULL);
    if (!must_wait)
        hf_dispatch_landed(req);
    hf_dispatch_note_growth(d, req, true);
    hf_dispatcher_wake_growing(d);
    if (req->command->flags & HF_CMD_RIGHTS)
        hf_dispatch_end_change(d, req, fate);
    switch (fate) {
    case HF_FATE_APPLIED:
        if (req->outcome == HF_OUTCOME_MISROUTED) { /* also by hf_dispatch_fail_sql */
            hf_dispatch_finish(req, END_MISROUTED);
            break;
        }
        req->index = req->entry = index;
        req->term = term;
        if (hf_dispatch_is_of_topics(req))
            hf_dispatch_call_hook(req);
        if (must_wait)
            begin_delay(req);
        else
            hf_dispatch_finish(req, req->outcome == HF_OUTCOME_REPLIED ? END_RAN : END_REJECTED);
        break;
    case HF_FATE_REFUSED:
        req->lane->turn.waited_ns = d->env->boot_ns(d->env); /* its time in the log does not count towards NOLEADER */
        hf_dispatch_return(req);
        break;
    case HF_FATE_UNKNOWN:
        hf_dispatch_fail(req, HF_CAUSE_NOT_COMMITTED);
        break;
    }
}

/* The proposer's callback, after the entry of the write was applied on this node or given up. */
static void on_proposed(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    (void)reply; /* it is in req->reply */
    if (fate == HF_FATE_APPLIED) {
        hf_dispatch_meter_time(op->data, op->apply_ns);
        hf_delay_note(op->data, op);
    }
    hf_dispatch_end_write(op->data, fate, op->index);
}

/* ---- feature levels ------------------------------------------------------------------------------------ */

bool hf_dispatch_is_held(const struct hf_dispatcher *d, uint32_t level)
{
    return level > hf_level_automatic(hf_state_level(d->state)) && !(hf_dispatcher_unready(d) & HF_UNREADY_BEHIND);
}

/* The command needs a higher feature level than this node has applied. It fails if the upgrade is held. Otherwise the
 * level is about to rise or to arrive. */
static enum hf_wait wait_for_level(struct hf_dispatcher *d, struct hf_dispatch_req *req, uint32_t level)
{
    req->missing_level = level;
    if (hf_dispatcher_unready(d) & HF_UNREADY_COPY) /* the level arrives with the copy, which takes long */
        return fail_first(req, HF_CAUSE_LOADING, 0);
    return hf_dispatch_is_held(d, level) ? fail_first(req, HF_CAUSE_HELD, level) : WAIT_LEADER;
}

/* ---- writes on the leader ------------------------------------------------------------------------------ */

/* The lane keeps its turn while the memory of a large command is prepared. */
static enum hf_wait take_turn_and_memory(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    enum hf_wait wait = hf_dispatch_take_turn(req);

    if (wait != WAIT_NOTHING || req->turn.bytes <= HF_BUF_LARGE_BYTES)
        return wait;
    hf_turns_reserve(req);
    if (!hf_dispatch_take_memory(d, lane, HF_DISPATCH_HEADER_BYTES + req->turn.bytes, &d->plan.payload))
        return WAIT_MEMORY;
    hf_turns_unreserve(lane);
    return WAIT_NOTHING;
}

/* Drops the commands of a client that has gone, from a slow one on. Fast ones before it still run, because a client
 * that has only closed its sending side relies on them. */
static enum hf_wait drop_waiting(struct hf_lane *lane)
{
    while (lane->waiting.first)
        hf_dispatch_reject(lane->waiting.first, "ERR the command was not executed, because its client has gone");
    return WAIT_NOTHING;
}

/* Renewals may be in flight together, because nothing depends on their arrival in the other shards. */
static uint64_t delayed_writer(const struct hf_dispatch_req *req)
{
    uint16_t op = req->command->op;

    return op == HF_OP_LEASE_KEEPALIVE || op == HF_OP_SESSION_KEEPALIVE ? UINT64_MAX : req->seq + 1;
}

static void note_import(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    if (req->command->op == HF_OP_SQL_IMPORT_FINISH && req->context.carrier.realm == 0)
        d->has_import |= hf_pages_is_default(hf_sql_imported_database(&req->args));
}

/* What admit_write has decided about a write. */
struct admitted_write {
    enum lane_kind kind; /* KIND_NONE = it was not admitted */
    uint64_t writer;     /* the destination, for hf_dispatch_may_start; 0 for an ordinary write */
    bool is_copy;        /* of an SQL database */
    bool is_full;        /* maxmemory is reached, so its scripts must not add data */
};

/* Sets *out if the write may enter the log now. Otherwise it returns what the write waits for, or WAIT_NOTHING if the
 * write has ended with an error. A write that waits passes all checks again, in this order:
 *
 *   lane      it must not overtake an earlier command of its client
 *   log       a leader that lacks entries which a member has applied must not add to its log (REVERTED)
 *   rights    a change of users or of the map that is not applied yet would precede the write in the log, so the
 *             permissions and the slot that were just checked might not hold there (R47, R230)
 *   space     the disks and the limits on sizes (NOSPACE), and then maxmemory (OOM), which may evict keys first
 *   turn      while the log is busy, users take turns; a write that would be refused does not wait for one
 *   memory    the pages for the copy of a large command, which are worth preparing only once it has its turn
 *
 * An ordinary write is proposed immediately afterwards, so these results hold at its position in the log. */
static enum hf_wait admit_write(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                uint64_t term, struct admitted_write *out)
{
    enum lane_kind kind = d->sql.write && req->turn.has_sql ? KIND_SQL : KIND_WRITE;
    bool is_copy = req->command->op >= HF_OP_FIRST_SQL && hf_sql_copied_database(req->command, &req->args).len != 0;
    /* No other write of the lane is in flight with a copy, which has many entries, or with a delayed reply. */
    uint64_t writer = is_delayed(req)    ? delayed_writer(req)
                      : kind == KIND_SQL ? hf_dispatch_sql_writer(req)
                      : is_copy          ? req->seq + 1
                                         : 0;
    enum hf_space_verdict space;
    enum hf_admission admission;
    enum hf_wait wait;

    /* The permissions of a read are checked when it is answered, so it would see a later change. */
    if (!hf_dispatch_may_start(lane, kind, writer, term) ||
        (lane->inlining.n != 0 && req->command->flags & HF_CMD_RIGHTS))
        return WAIT_LANE;
    if (hf_dispatch_is_reverted(d))
        return fail_first(req, HF_CAUSE_REVERTED, 0);
    if ((req->user || req->command->flags & HF_CMD_RIGHTS || hf_dispatch_depends_on_map(req)) &&
        hf_dispatch_is_barred(d))
        return WAIT_RIGHTS;
    space = hf_dispatch_check_space(req);
    admission = space == HF_SPACE_ADMIT  ? hf_dispatch_admit(d, req)
                : space == HF_SPACE_WAIT ? ADMIT_LATER
                                         : ADMIT_NEVER;
    if (admission == ADMIT_LATER)
        return WAIT_SIZE;
    if (admission == ADMIT_NEVER) {
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_finish(req, END_REJECTED);
        return WAIT_NOTHING;
    }
    wait = take_turn_and_memory(d, lane, req);
    if (lane->turn.is_abandoned && hf_turns_is_slow(req))
        return drop_waiting(lane);
    if (wait == WAIT_NOTHING)
        *out = (struct admitted_write){kind, writer, is_copy, admission == ADMIT_AS_FULL};
    return wait;
}

/* Checks the arguments and encodes the command in d->plan, without reading the state (plan_set for SET). The log gets
 * this plan, not the words. Returns false if the write has ended with an error instead. */
static bool plan_write(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req, bool is_full)
{
    struct hf_slice refusal;
    int rc;

    req->context.carrier.is_full = is_full;
    rc = hf_dispatch_plan(req);
    req->context.carrier.is_full = false; /* it may yet be forwarded to another leader */
    if (rc == 0)
        return d->plan.demand.bytes == 0 || !hf_dispatch_refuse_demand(req);
    refusal = hf_buf_slice(&d->plan.refusal.buf);
    hf_dispatch_leave_queue(lane, req);
    hf_buf_put(&req->reply.buf, refusal.ptr, refusal.len);
    hf_dispatch_finish(req, END_REJECTED);
    return false;
}

/* Passes the plan to the proposer (hf_propose in propose.c). A blocking command or SQL goes to the part that proposes
 * for it later. An ordinary write leaves its queue only after the proposer has accepted it, so that it keeps its place
 * if it has to wait. */
static enum hf_wait propose_write(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                  uint64_t term, const struct admitted_write *w)
{
    int rc;

    HF_ASSERT(hf_dispatch_leads(d) && hf_dispatch_term(d) == term);
    HF_ASSERT(!lane->is_remote || req->term == term); /* a forwarded write runs only in the term that it names */
    if (req->waiter) {
        hf_dispatch_take_off(lane, req, KIND_WRITE, 0, term);
        hf_dispatch_start_wait(req);
        return WAIT_NOTHING;
    }
    if (w->kind == KIND_SQL) {
        hf_dispatch_note_growth(d, req, false);
        hf_dispatch_take_off(lane, req, KIND_SQL, w->writer, term);
        lane->has_run_sql = true;
        d->sql.write(d->sql.data, req, &d->plan, term);
        return WAIT_NOTHING;
    }
    memset(&req->op.propose, 0, sizeof req->op.propose);
    req->op.propose.data = req;
    req->op.propose.cb = w->is_copy ? hf_dispatch_on_copy_step : on_proposed;
    req->op.propose.trace = req->context.trace;
    req->op.propose.user = hf_dispatch_sender(req);
    req->op.propose.reply = &req->reply.buf;
    req->op.propose.spare = req->spare;
    req->op.propose.mark_kind = w->is_copy ? HF_MARK_CARRIED : HF_MARK_PLAIN;
    rc = hf_turns_propose(req, &req->op.propose, &d->plan);
    if (rc == 0) {
        hf_dispatch_note_growth(d, req, false);
        lane->inlining.proposed_seq = req->seq;
        lane->inlining.has_large_write =
            req->turn.bytes > HF_INLINE_WRITE_BYTES_MAX || (lane->n_in_flight != 0 && lane->inlining.has_large_write);
        hf_dispatch_take_off(lane, req, KIND_WRITE, w->writer, term);
        note_import(d, req);
        if (req->command->flags & HF_CMD_RIGHTS)
            hf_dispatch_begin_change(d, req);
        return WAIT_NOTHING;
    }
    if (rc == HF_E_BUSY)
        return WAIT_APPLY;
    if (rc == HF_E_NOT_LEADER)
        return WAIT_LEADER; /* the proposer learns of a change of role separately */
    return fail_first(req, HF_CAUSE_TOO_LARGE_FOR_LOG, 0);
}

/* A write on the leader: admit, plan, propose. Planning copies the arguments, so it follows the checks that can make
 * the write wait. Only the plan tells which feature level the write needs; no entry may exceed that of the cluster,
 * because a member of an older release could not apply it (R26). */
static enum hf_wait start_write(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                uint64_t term)
{
    struct admitted_write w = {.kind = KIND_NONE};
    enum hf_wait wait = admit_write(d, lane, req, term, &w);

    if (w.kind == KIND_NONE)
        return wait;
    if (!plan_write(d, lane, req, w.is_full))
        return WAIT_NOTHING;
    if (d->plan.level > hf_state_level(d->state))
        return wait_for_level(d, req, d->plan.level);
    req->missing_level = 0;
    return propose_write(d, lane, req, term, &w);
}

/* ---- forwarding --------------------------------------------------------------------------------------- */

static void count_forwarded(struct hf_dispatcher *d, uint64_t node_id, uint64_t term)
{
    struct destination *to = d->destinations;

    while (to && (to->node_id != node_id || to->term != term))
        to = to->next;
    if (to == NULL) {
        to = hf_calloc(1, sizeof *to);
        to->node_id = node_id;
        to->term = term;
        to->next = d->destinations;
        d->destinations = to;
    }
    to->n++;
}

static void count_answered(struct hf_dispatcher *d, uint64_t node_id, uint64_t term)
{
    struct destination **at = &d->destinations, *to;

    while ((*at)->node_id != node_id || (*at)->term != term)
        at = &(*at)->next;
    to = *at;
    if (--to->n == 0) {
        *at = to->next;
        hf_free(to);
    }
}

void hf_dispatch_note_refusal(struct hf_dispatcher *d, uint64_t term)
{
    d->refused_term = term;
    d->refused_until_ms = d->env->boot_ms(d->env) + REFUSED_PAUSE_MS;
}

bool hf_dispatch_is_refusing(const struct hf_dispatcher *d, uint64_t term)
{
    return (term == d->refused_term && d->env->boot_ms(d->env) < d->refused_until_ms) || hf_dispatcher_is_down(d);
}

void hf_dispatch_watch_former(struct hf_dispatcher *d)
{
    uint64_t leader = hf_dispatch_leader(d), term = hf_dispatch_term(d);
    uint64_t now_ms = d->env->boot_ms(d->env), next_ms = UINT64_MAX;
    struct hf_link *silent = NULL;

    for (struct destination *to = d->destinations; to; to = to->next) {
        uint64_t due_ms;

        if (to->node_id == leader && to->term == term) {
            to->former_since_ms = 0;
            continue;
        }
        if (to->former_since_ms == 0)
            to->former_since_ms = now_ms;
        due_ms = to->former_since_ms + FORMER_LEADER_MS;
        if (now_ms >= due_ms && silent == NULL) {
            silent = hf_dispatch_link(d, to->node_id); /* none: its end was told, or is about to be */
            HF_LOG_WARN("dispatch", "a former leader does not respond: closing its stream",
                        "node=%" PRIu64 " term=%" PRIu64 " commands=%" PRIu32, to->node_id, to->term, to->n);
            to->former_since_ms = now_ms;
            due_ms = now_ms + FORMER_LEADER_MS;
        }
        if (due_ms < next_ms)
            next_ms = due_ms;
    }
    if (next_ms != UINT64_MAX)
        d->env->timer_start(d->env, &d->former_timer, next_ms > now_ms ? next_ms - now_ms : 0);
    /* Last: its end may be told from inside, which changes the list. */
    if (silent)
        hf_link_close(silent);
}

/* The leader has answered or refused a forwarded command, or the link has broken. A refusal proves that the command was
 * not executed, so it starts again. A lost write may have been executed: resolve.c looks for it in this node's log if
 * the call is watched, and otherwise its outcome is unknown. */
static void on_forwarded(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    struct hf_dispatch_req *req = call->data;
    struct hf_lane *lane = req->lane;
    struct hf_dispatcher *d = lane->d;

    HF_ASSERT(req->state == REQ_STARTED && lane->kind == KIND_FORWARDED);
    count_answered(d, lane->node_id, lane->term);
    req->turn.flow->forwarded_bytes[req->waiter != NULL] -= call->bytes;
    if (req->context.trace != 0)
        hf_dispatch_trace_stage(req, HF_TRACE_FORWARD);
    if (d->wait_link.n != 0) {
        d->wakes_link = true;
        hf_dispatch_ask_run(d);
    }
    if (d->foreign)
        hf_foreign_note_index(d->foreign, call->index);
    else if (d->is_bypassing && fate == HF_PROXY_ANSWERED) /* a closing node loses its calls after its consensus */
        hf_consensus_note_told(d->consensus, lane->term, call->index);
    if (call->wants_mark && hf_resolve_hold(req, fate, reply))
        return;
    switch (fate) {
    case HF_PROXY_ANSWERED:
        if (call->outcome == HF_OUTCOME_MISROUTED && call->index != 0) /* a script has returned that text */
            call->outcome = HF_OUTCOME_REPLIED;
        if (call->outcome == HF_OUTCOME_MISROUTED) {
            lane->misrouted.is_remote = true;
            hf_dispatch_landed(req);
            hf_dispatch_misroute(req);
        } else if (hf_reply_is_valid(reply)) {
            hf_buf_take_spare(&req->reply.buf, req->spare);
            hf_proxy_take_reply(call, reply, &req->reply.buf);
            req->outcome = call->outcome;
            req->index = d->foreign ? 0 : call->index;
            if (req->command->flags & HF_CMD_WRITE)
                req->entry = req->index;
            if (hf_dispatch_wait_to_read(req))
                break;
            if (hf_dispatch_is_open(req)) {
                req->reply.buf.len = 0;
                hf_dispatch_landed(req);
                hf_dispatch_lose_wait(req);
                hf_dispatch_return(req);
                break;
            }
            hf_dispatch_landed(req);
            hf_dispatch_finish(req, END_RAN);
        } else {
            hf_dispatch_landed(req);
            hf_dispatch_fail(req, HF_CAUSE_INVALID_REPLY);
        }
        break;
    case HF_PROXY_REFUSED:
        if (hf_dispatch_has_sql(req)) /* its time in the leader's queue does not count towards NOLEADER */
            req->queued_ns = d->env->boot_ns(d->env);
        if (call->is_sent && d->env->boot_ns(d->env) - req->turn.sent_ns >= QUEUED_NS) /* likewise */
            lane->turn.waited_ns = d->env->boot_ns(d->env);
        lane->refused_term = req->term;
        hf_dispatch_note_refusal(d, req->term);
        hf_dispatch_landed(req);
        hf_dispatch_return(req);
        break;
    case HF_PROXY_LOST:
        hf_dispatch_landed(req);
        if (req->waiter && req->command->flags & HF_CMD_WRITE) {
            hf_dispatch_lose_wait(req);
            hf_dispatch_return(req);
        } else if (req->command->flags & HF_CMD_WRITE)
            hf_dispatch_fail(req, HF_CAUSE_WRITE_LOST);
        else if (lane->forwarded_write_seq > req->seq)
            hf_dispatch_fail(req, HF_CAUSE_READ_LOST);
        else
            hf_dispatch_return(req);
        break;
    }
}

/* The leader is reachable but busy, for example with a long script: this time does not count towards NOLEADER. */
static enum hf_wait wait_for_window(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    req->queued_ns = d->env->boot_ns(d->env);
    return WAIT_LINK;
}

static struct hf_request request_for_leader(struct hf_dispatch_req *req)
{
    struct hf_request request = req->context;

    hf_dispatch_name_user(req, &request);
    if (req->waiter && (req->command->flags & HF_CMD_WRITE || hf_dispatch_waits_elsewhere(req)))
        request.wait = hf_dispatch_forward_wait(req);
    return request;
}

/* Reports whether the leader should mark the call in its entry, so that this node can find the outcome if the reply is
 * lost. A blocking command has its own way to survive a lost leader (wait.c). */
static bool may_watch(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    if (d->foreign && !req->lane->fails_fast) /* a duty, which repeats its own commands */
        return false;
    return !req->waiter && d->config.unknown_timeout_ms != 0;
}

/* Sends the words of a command to the leader, where take_command in remote.c receives them. The call names the term,
 * and only the leader of that term may run it. Otherwise a delayed call could run after later ones, if its former
 * leader is elected again (R3). */
enum hf_wait hf_dispatch_forward(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                 uint64_t leader, uint64_t term)
{
    size_t bytes = hf_dispatch_copy_bytes(&req->args);
    bool is_light = hf_flows_is_light(req);
    struct hf_request request;
    struct hf_buf memory = {0};
    struct hf_link *link;
    int rc;

    HF_ASSERT(!lane->is_remote); /* a command is forwarded once at most */
    if (!hf_dispatch_may_start(lane, KIND_FORWARDED, leader, term) ||
        (lane->misrouted.is_remote && lane->n_in_flight != 0))
        return WAIT_LANE;
    if (lane->n_held != 0) /* calls whose link has broken may still wait at the leader (R977) */
        return WAIT_LANE;
    if (hf_dispatch_is_refusing(d, term))
        return WAIT_LEADER;
    link = hf_dispatch_link(d, leader);
    if (link == NULL)
        return WAIT_LINK;
    if (bytes > HF_BUF_LARGE_BYTES && !hf_proxy_has_room(d->proxy, link, bytes, is_light))
        return wait_for_window(d, req);
    if (!hf_dispatch_take_memory(d, lane, bytes, &memory))
        return WAIT_MEMORY;
    /* A remote lane that has refused a command refuses all later ones of that term, even if its node remains the
     * leader. Once all of them have returned, none can overtake another, so that lane is ended and they get a new
     * one. */
    if (lane->forwarded_to && (lane->forwarded_to != leader || lane->misrouted.is_remote ||
                               (lane->refused_term == term && lane->n_in_flight == 0))) {
        struct hf_link *old = hf_dispatch_link(d, lane->forwarded_to);

        if (old)
            hf_proxy_end(d->proxy, old, lane->id);
        lane->forwarded_to = 0;
        lane->refused_term = 0;
        lane->misrouted.is_remote = false;
    }
    request = request_for_leader(req);
    memset(&req->op.call, 0, sizeof req->op.call);
    req->op.call.data = req;
    req->op.call.cb = on_forwarded;
    req->op.call.wants_index = true;
    req->op.call.wants_mark = may_watch(d, req);
    req->op.call.request = &request;
    req->op.call.is_write = (req->command->flags & HF_CMD_WRITE) != 0;
    req->op.call.is_light = is_light;
    req->op.call.memory = memory;
    rc = hf_proxy_send(d->proxy, link, lane->id, term, &req->args, &req->op.call);
    if (rc == 0) {
        hf_dispatch_take_off(lane, req, KIND_FORWARDED, leader, term);
        count_forwarded(d, leader, term);
        if (req->op.call.wants_mark)
            hf_watch_begin(d, req);
        req->turn.flow->forwarded_bytes[req->waiter != NULL] += req->op.call.bytes;
        req->turn.sent_ns = d->turns.now_ns;
        req->term = term;
        lane->forwarded_to = leader;
        lane->has_sent_sql = (req->command->flags & HF_CMD_SQL) != 0;
        if (req->command->flags & HF_CMD_WRITE)
            lane->forwarded_write_seq = req->seq;
        else
            req->is_inline = lane->n_in_flight > 1 && lane->forwarded_write_seq != 0; /* the leader decides */
        return WAIT_NOTHING;
    }
    if (rc == HF_E_BUSY)
        return wait_for_window(d, req);
    if (rc != HF_E_LIMIT)
        return WAIT_LINK;
    return fail_first(req, HF_CAUSE_TOO_LARGE_TO_FORWARD, 0);
}

/* ---- which way ---------------------------------------------------------------------------------------- */

/* A superseded or reverted cluster still admits logins, describes itself, and makes restore points for a backup (R961).
 */
static bool concerns_data(const struct hf_command *command)
{
    static const char *const prefixes[] = {"_common", "_point", "_archive-call", "_shard-survey", "_read-setting"};

    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (hf_has_prefix_str(hf_slice_str(command->name), prefixes[i]))
            return false;
    return command->flags & HF_CMD_WRITE || !(command->flags & (HF_CMD_OPERATE | HF_CMD_NOGATE | HF_CMD_ADMIN));
}

/* Starts the first waiting command of a lane, or returns what it waits for. It is called again after every wait,
 * because the role, the map and the permissions may have changed. The checks that all commands share come first: the
 * term of a forwarded command, the feature level, the slot, CLIENT PAUSE and the user. Operations and reads then branch
 * off. A write is proposed if this node leads, and forwarded otherwise. */
enum hf_wait hf_dispatch_start(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    bool leads = hf_dispatch_leads(d);
    uint64_t term = hf_dispatch_term(d), leader;

    HF_ASSERT(!lane->is_closed); /* closing empties the queue, and nothing returns to it */
    if (req->is_guess)
        hf_guess_review(req);
    if (hf_consensus_is_superseded(d->home->consensus) && concerns_data(req->command))
        return fail_first(req, HF_CAUSE_SUPERSEDED, 0);
    if (lane->holder != NULL && !((req->command->flags & HF_CMD_SQL) && hf_dispatch_is_in_transaction(req)) &&
        !hf_holder_may_start(lane->holder))
        return WAIT_APPLY;
    if (d->foreign)
        return hf_dispatch_refuse_first(req, false) ? WAIT_NOTHING : hf_dispatch_start_foreign(d, lane, req);
    if (lane->is_remote && !(req->command->flags & HF_CMD_NOGATE) &&
        (!leads || term != req->term || req->term <= lane->refused_term)) {
        /* Meant for the leader of a term, which this node is not, or not any more. Once one command of a term is
         * refused all later ones must be, or they would run before it. */
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_return(req);
        return WAIT_NOTHING;
    }
    if (lane->leader_term != 0 && (!leads || term != lane->leader_term))
        return fail_first(req, HF_CAUSE_LEADER_TIMEOUT, 0);
    if (lane->is_paused)
        hf_dispatch_resume_lane(lane);
    /* Nothing after this knows the levels below the floor (R26). */
    if (!hf_level_is_served(hf_state_level(d->state)) &&
        (req->command->flags & HF_CMD_WRITE || concerns_data(req->command)))
        return hf_consensus_leader(d->consensus) == 0 ? WAIT_LEADER : wait_for_level(d, req, HF_LEVEL_FLOOR);
    if (hf_dispatch_checks_slots(lane) && hf_dispatch_refuse_first(req, leads))
        return WAIT_NOTHING;
    if (d->pause.until_ms != 0 && hf_dispatch_is_paused(req))
        return hf_dispatch_hold(lane, req);
    if (!hf_dispatch_find_user(req))
        return WAIT_RIGHTS;
    if (!hf_dispatch_bind(lane, req))
        return WAIT_LANE;
    /* A follower leaves the permissions of a write to the leader, and checks a read when it is answered. */
    if ((leads || req->command->flags & HF_CMD_OPERATE) && hf_dispatch_is_refused(req)) {
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_finish(req, END_REJECTED);
        return WAIT_NOTHING;
    }
    if (req->command->flags & HF_CMD_OPERATE)
        return start_operate(d, lane, req);
    if (leads && req->command->flags & HF_CMD_SQL)
        hf_dispatch_follow_deferred(req);
    if (leads && req->seq <= lane->inlining.wanted_seq && req->seq > lane->inlining.tried_seq &&
        hf_inline_begin_trial(lane))
        return WAIT_LANE;
    if (req->command->flags & HF_CMD_READ) {
        /* A follower may only lag behind the reported entry, so the leader decides. */
        if (hf_consensus_stopped_by(d->consensus) != 0 && req->level == HF_READ_LINEARIZABLE &&
            concerns_data(req->command)) {
            if (leads)
                return fail_first(req, HF_CAUSE_REVERTED, 0);
            req->is_for_leader = true;
        }
        req->missing_level = 0;
        if (leads && req->is_short && hf_inline_start(lane, req, term))
            return WAIT_NOTHING;
        return hf_dispatch_start_read(d, lane, req, leads, term);
    }
    if (lane->guard) {
        enum hf_clearance clearance = lane->guard(req);

        if (clearance != HF_CLEARANCE_NOW)
            return clearance == HF_CLEARANCE_LATER ? WAIT_LEADER : fail_first(req, HF_CAUSE_LEADER_TIMEOUT, 0);
    }
    if (leads) {
        hf_costs_classify(req, lane->turn.sharer);
        return start_write(d, lane, req, term);
    }
    /* A leader of the previous release might misread a newer command or option, and accepts any demand. */
    if (hf_state_level(d->state) < HF_LEVEL_MAX && hf_dispatch_plan(req) == 0) {
        if (d->plan.level > hf_state_level(d->state))
            return wait_for_level(d, req, d->plan.level);
        if (hf_dispatch_refuse_demand(req))
            return WAIT_NOTHING;
    }
    req->missing_level = 0;
    leader = hf_consensus_leader(d->consensus);
    return leader == 0 ? WAIT_LEADER : hf_dispatch_forward(d, lane, req, leader, term);
}
