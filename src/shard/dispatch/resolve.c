/* resolve.c: decides what became of forwarded calls whose replies the leader has not given, from what watch.c has found
 * in the log (docs/internals/outcomes.md).
 *
 * Invariant: a write is sent again only if it was not executed and never will be, and no later command of its lane may
 * have run. So no write runs twice, and a connection keeps its order.
 *
 * A call is *held* if its stream has broken, or if the leader did not know its outcome. It is *closed* once this node
 * has seen every entry that can ever be committed for it. Either of two events shows that:
 *
 *   a later term  A leader proposes a call only in the term that the call names, and terms never decrease along a log.
 *                 So no entry of the call follows a committed entry of a later term.
 *   a fence       The leader of the call's term has ended the stream, and has then answered with its last index. So no
 *                 entry of the call follows that index.
 *
 * Every proposal of a call has a mark (mark.c), and watch.c notes a gap if it misses an entry. A closed call with
 * neither a mark nor a gap was therefore not executed. A write whose outcome remains open ends with UNKNOWN.
 * A pass visits the calls in the order of their sending, and one that has to wait delays the later ones of its lane. */
#include "base/mem.h"
#include "dispatch/internal.h"
#include "proxy/wire.h"
#include "value/read.h"

#define POLL_MS 20u

/* A request to the leader to end a broken stream. */
struct fence {
    struct hf_list_node in_list;
    struct hf_proxy_call call;
    struct hf_dispatcher *d;
    uint64_t stream_id, term;
    uint64_t index; /* the leader's answer; 0 = none */
    uint64_t pass;  /* the last in which a call has needed it */
    bool is_in_flight;
};

void hf_resolve_wake(struct hf_dispatcher *d)
{
    if (d->watch.is_resolving && !d->is_closed)
        d->env->post(d->env, &d->watch.task);
}

static bool is_write(const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_WRITE) != 0;
}

/* The command has run, or may have. An earlier one of its lane that is sent again would run after it. */
static void note_run(const struct hf_dispatch_req *req)
{
    if (req->lane->ran_seq < req->seq)
        req->lane->ran_seq = req->seq;
}

/* ---- closing ------------------------------------------------------------------------------------------ */

static void on_fenced(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    struct fence *f = call->data;

    HF_ASSERT(f->is_in_flight && f->index == 0);
    f->is_in_flight = false;
    if (fate != HF_PROXY_ANSWERED || hf_value_int(reply) <= 0) /* the next pass asks again */
        return;
    f->index = (uint64_t)hf_value_int(reply);
    hf_resolve_wake(f->d);
}

static struct fence *fence_of(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    struct fence *f;

    HF_LIST_EACH (struct fence, known, &d->watch.fences, in_list)
        if (known->stream_id == req->op.call.stream_id && known->term == req->term)
            return known;
    f = hf_malloc(sizeof *f);
    *f = (struct fence){.d = d, .stream_id = req->op.call.stream_id, .term = req->term};
    hf_list_append(&d->watch.fences, &f->in_list);
    return f;
}

/* Reports whether this node has seen every entry that the call can have. A new term alone does not show that: its
 * leader may still commit the entries of the former one (R978). If the call's stream has broken while its leader stays,
 * no later term will come, so this asks for a fence. */
static bool is_closed(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    uint64_t seen_term = req->op.watch.seen_term > d->watch.term ? req->op.watch.seen_term : d->watch.term;
    uint64_t seen_index = hf_inquiry_seen_index(d, &req->op.watch);
    struct hf_link *link;
    struct fence *f;

    if (req->term < seen_term)
        return true;
    if (!req->op.watch.is_lost || d->is_stopped)
        return false;
    f = fence_of(d, req);
    f->pass = d->watch.pass;
    if (f->index == 0 && !f->is_in_flight && hf_dispatch_term(d) == f->term &&
        (link = hf_dispatch_link(d, req->lane->node_id)) != NULL) {
        f->call = (struct hf_proxy_call){.data = f, .cb = on_fenced};
        f->is_in_flight = hf_proxy_fence(d->proxy, link, f->term, f->stream_id, &f->call) == 0;
    }
    return f->index != 0 && f->index <= seen_index;
}

static void free_unneeded_fences(struct hf_dispatcher *d)
{
    HF_LIST_EACH_SAFE (struct fence, f, &d->watch.fences, in_list) {
        if (f->pass == d->watch.pass || f->is_in_flight)
            continue;
        hf_list_remove(&d->watch.fences, &f->in_list);
        hf_free(f);
    }
}

/* ---- deciding ----------------------------------------------------------------------------------------- */

/* Ends the watch of a call that is decided. If the proxy still has the call, a late reply must not end it a second
 * time. Giving it up reports it as lost, which holds it through hf_resolve_hold. */
static void release(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    if (req->op.watch.held_ms == 0)
        hf_proxy_give_up(&req->op.call);
    HF_ASSERT(req->op.watch.held_ms != 0 && req->lane->n_held != 0);
    req->lane->n_held--;
    hf_watch_end(d, req);
}

/* Applying is deterministic, so the reply that was computed from the marked entry equals that of the leader. */
static void reply_with_spare(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    HF_ASSERT(req->op.watch.spares != NULL);
    req->reply.buf.len = 0;
    (void)hf_watch_find(req, &req->reply.buf);
    release(d, req);
    hf_counter_add(d->watch.replied_total, 1);
    if (hf_dispatch_is_stale(req)) { /* the slot had moved, so the entry had no effect: route it again (R982) */
        req->lane->misrouted.is_remote = true;
        hf_dispatch_landed(req);
        hf_dispatch_misroute(req);
        return;
    }
    req->outcome = hf_wire_outcome(hf_dispatch_reply(req));
    if (req->outcome == HF_OUTCOME_MISROUTED) /* it was applied, so a script has returned that text */
        req->outcome = HF_OUTCOME_REPLIED;
    req->index = d->foreign ? 0 : req->op.call.index;
    req->entry = is_write(req) ? req->index : 0;
    req->is_inline = !is_write(req);
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

static void resend(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    release(d, req);
    hf_counter_add(d->watch.resent_total, is_write(req));
    req->reply.buf.len = 0;
    req->lane->turn.waited_ns = d->env->boot_ns(d->env); /* the time so far was not spent waiting for a leader */
    hf_dispatch_landed(req);
    hf_dispatch_return(req);
}

/* Ends a call that has no reply and cannot be sent again. `doubt` is the reason why a write may have been executed, and
 * makes it UNKNOWN. HF_DOUBT_NONE means that it was not executed, but a later command of its lane may have been. */
static void fail(struct hf_dispatcher *d, struct hf_dispatch_req *req, enum hf_doubt doubt)
{
    HF_ASSERT(req->op.watch.held_ms != 0); /* otherwise the leader may still answer */
    release(d, req);
    note_run(req);
    hf_counter_add(d->watch.holes_total, doubt == HF_DOUBT_NONE);
    hf_dispatch_landed(req);
    if (!is_write(req) || doubt == HF_DOUBT_NONE) {
        hf_dispatch_fail(req, is_write(req) ? HF_CAUSE_HOLE : HF_CAUSE_READ_LOST);
        return;
    }
    req->doubt = doubt;
    req->outcome = HF_OUTCOME_UNKNOWN;
    if (req->reply.buf.len == 0) /* otherwise it has the leader's own UNKNOWN, which tells more */
        hf_dispatch_set_cause(req, HF_CAUSE_WRITE_LOST);
    hf_dispatch_finish(req, END_RAN);
}

static bool is_overdue(const struct hf_dispatcher *d, const struct hf_watch *w)
{
    if (d->foreign && hf_dispatcher_is_down(d)) /* the replies of other shards wait behind it (R530) */
        return w->held_ms != 0;
    return w->held_ms != 0 && (d->is_stopped || d->env->boot_ms(d->env) >= w->held_ms + d->config.unknown_timeout_ms);
}

/* Ends the call or sends it again, or returns false if it has to wait. is_final: the call is closed. A read has no
 * effect, so it may be repeated before it is closed, unless it could then see a later write of its lane (R2). Any other
 * call must be closed and unmarked, or it could run twice (R978), and must not follow a later command of its lane that
 * may have run (R980). */
static bool decide(struct hf_dispatcher *d, struct hf_dispatch_req *req, bool is_final)
{
    const struct hf_watch *w = &req->op.watch;
    enum hf_finding finding = hf_watch_find(req, NULL);
    bool is_harmless = !is_write(req) && req->lane->forwarded_write_seq < req->seq;
    bool was_not_executed = finding == HF_FINDING_NOTHING && is_final;

    HF_ASSERT(w->held_ms != 0 || is_final);
    HF_ASSERT(!was_not_executed || (!w->has_gap && !w->is_opaque));
    if (finding == HF_FINDING_REPLY)
        reply_with_spare(d, req);
    else if (is_harmless || (was_not_executed && req->lane->ran_seq < req->seq))
        resend(d, req);
    else if (w->held_ms == 0) /* the leader may still answer */
        return false;
    else if (was_not_executed) /* a part of a transaction has no entry, but a later COMMIT includes it (R994) */
        fail(d, req, hf_dispatch_holds_writer(req) ? HF_DOUBT_OPAQUE : HF_DOUBT_NONE);
    else if (finding == HF_FINDING_DOUBT)
        fail(d, req, w->has_gap ? HF_DOUBT_GAP : HF_DOUBT_OPAQUE);
    else if (is_overdue(d, w))
        fail(d, req, d->is_stopped ? HF_DOUBT_STOPPING : HF_DOUBT_TIMEOUT);
    else
        return false;
    return true;
}

/* Notes which commands of each lane may have run. This precedes all decisions, because that about a call depends on the
 * later calls of its lane. A lane waits while one of its marked entries is being applied, since the reply will follow
 * unless the state is stuck. It also waits while a call has not left this node, since the proxy cannot give that up. */
static void survey(struct hf_dispatcher *d)
{
    bool is_patient = !d->is_stopped && !d->foreign && !hf_state_is_stuck(d->state, d->config.unknown_timeout_ms);

    HF_LIST_EACH (struct hf_dispatch_req, req, &d->watch.calls, op.watch.in_list) {
        enum hf_finding finding = hf_watch_find(req, NULL);

        if (finding == HF_FINDING_APPLYING ? is_patient : !req->op.call.is_sent && !d->is_stopped)
            req->lane->waits_in_pass = d->watch.pass;
        else if (finding != HF_FINDING_NOTHING)
            note_run(req);
    }
}

void hf_resolve(struct hf_dispatcher *d)
{
    d->watch.pass++;
    d->watch.is_resolving = false;
    if (!hf_list_is_empty(&d->watch.calls))
        survey(d);
    HF_LIST_EACH_SAFE (struct hf_dispatch_req, req, &d->watch.calls, op.watch.in_list) {
        struct hf_lane *lane = req->lane;
        bool is_final = is_closed(d, req);

        HF_ASSERT(req->state == REQ_STARTED && lane->kind == KIND_FORWARDED && lane->d == d);
        HF_ASSERT(req->term == lane->term && lane->n_held <= lane->n_in_flight);
        if (d->is_bypassing && !is_final && !d->is_stopped &&
            (req->op.watch.held_ms != 0 || req->term < hf_dispatch_term(d))) {
            hf_inquire(d, req);
            d->watch.is_resolving = true;
        }
        if (req->op.watch.held_ms == 0 && (!is_final || d->is_stopped)) /* the proxy will end it */
            continue;
        if (lane->waits_in_pass != d->watch.pass && decide(d, req, is_final))
            continue;
        lane->waits_in_pass = d->watch.pass;
        d->watch.is_resolving = true;
    }
    free_unneeded_fences(d);
    if (d->watch.is_resolving && !d->is_closed)
        d->env->timer_start(d->env, &d->watch.timer, POLL_MS);
}

/* A leader that has lost its majority replies UNKNOWN without an index. The log will still decide that write or
 * inline read, so it is held like a lost one. With an index the write was applied, and that reply is final. */
bool hf_resolve_hold(struct hf_dispatch_req *req, enum hf_proxy_fate fate, struct hf_slice reply)
{
    struct hf_dispatcher *d = req->lane->d;
    const struct hf_proxy_call *call = &req->op.call;
    bool is_open = fate == HF_PROXY_ANSWERED && call->outcome == HF_OUTCOME_UNKNOWN && call->index == 0 &&
                   (is_write(req) || (!d->foreign && hf_inline_is_possible(req))) && hf_reply_is_valid(reply);

    HF_ASSERT(call->wants_mark && req->op.watch.held_ms == 0); /* the proxy ends a call once */
    if (fate != HF_PROXY_LOST && !is_open) {
        if (fate == HF_PROXY_ANSWERED)
            note_run(req);
        hf_watch_end(d, req);
        return false;
    }
    hf_buf_put(&req->reply.buf, reply.ptr, reply.len);
    req->op.watch.is_lost = fate == HF_PROXY_LOST;
    req->op.watch.held_ms = d->env->boot_ms(d->env) + 1; /* never 0 */
    req->lane->n_held++;
    d->watch.is_resolving = true;
    hf_resolve_wake(d);
    return true;
}

/* ---- counting ----------------------------------------------------------------------------------------- */

static bool says(const struct hf_dispatch_req *req, const char *start)
{
    return hf_has_prefix_str(hf_value_error(hf_dispatch_reply(req)), start);
}

/* Returns the cause of an UNKNOWN, for the metrics only. HF_DOUBT_NONE = the reply is another error. */
static enum hf_doubt doubt_of(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    bool was_applied = req->index != 0 || (d->foreign && req->cause == HF_CAUSE_NONE && req->op.call.index != 0);

    if (req->cause == HF_CAUSE_INVALID_REPLY || says(req, "UNKNOWN outcome: the reply "))
        return HF_DOUBT_REPLY;
    if (req->doubt != HF_DOUBT_NONE || req->outcome != HF_OUTCOME_UNKNOWN)
        return req->doubt;
    if (was_applied && !says(req, "UNKNOWN outcome: ")) /* a script has returned that text */
        return HF_DOUBT_NONE;
    if (was_applied) /* the element of a blocking command is gone, or another shard has not confirmed the change */
        return req->command->waits ? HF_DOUBT_BLOCKING : HF_DOUBT_SHARD;
    if (req->cause == HF_CAUSE_WAIT_LOST)
        return HF_DOUBT_BLOCKING;
    if (d->is_stopped)
        return HF_DOUBT_STOPPING;
    if (d->foreign || req->cause == HF_CAUSE_SOME_SHARDS)
        return HF_DOUBT_SHARD;
    return HF_DOUBT_UNCOMMITTED;
}

void hf_resolve_count_error(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    req->doubt = doubt_of(d, req);
    if (req->doubt != HF_DOUBT_NONE && !req->is_part)
        hf_counter_add(d->watch.unknown_totals[req->doubt], 1);
}

/* ---- life --------------------------------------------------------------------------------------------- */

static void on_task(struct hf_task *task)
{
    hf_resolve(task->data);
}

static void on_timer(struct hf_timer *timer)
{
    hf_resolve(timer->data);
}

void hf_resolve_open(struct hf_dispatcher *d)
{
    static const char help[] =
        "Forwarded commands without a reply of the leader whose outcome this node read in its log";
    static const char *const causes[HF_DOUBTS] = {[HF_DOUBT_TIMEOUT] = "cause=\"timeout\"",
                                                  [HF_DOUBT_GAP] = "cause=\"gap\"",
                                                  [HF_DOUBT_OPAQUE] = "cause=\"opaque\"",
                                                  [HF_DOUBT_REPLY] = "cause=\"reply\"",
                                                  [HF_DOUBT_UNCOMMITTED] = "cause=\"uncommitted\"",
                                                  [HF_DOUBT_STOPPING] = "cause=\"stopping\"",
                                                  [HF_DOUBT_SHARD] = "cause=\"shard\"",
                                                  [HF_DOUBT_BLOCKING] = "cause=\"blocking\""};

    d->watch.task = (struct hf_task){.data = d, .cb = on_task};
    d->watch.timer = (struct hf_timer){.data = d, .cb = on_timer};
    d->watch.replied_total = hf_stats_counter(d->stats, "resolved_calls_total", "result=\"replied\"", help);
    d->watch.resent_total = hf_stats_counter(d->stats, "resolved_calls_total", "result=\"resent\"", help);
    d->watch.holes_total = hf_stats_counter(d->stats, "resolved_calls_total", "result=\"hole\"", help);
    for (int i = HF_DOUBT_NONE + 1; i < HF_DOUBTS; i++)
        d->watch.unknown_totals[i] = hf_stats_counter(d->stats, "unknown_replies_total", causes[i],
                                                      "Commands of this node's clients that ended with UNKNOWN");
}

void hf_resolve_close(struct hf_dispatcher *d)
{
    d->is_stopped = true;
    hf_resolve(d);
    d->env->unpost(d->env, &d->watch.task);
    d->env->timer_stop(d->env, &d->watch.timer);
    d->env->timer_stop(d->env, &d->witness.timer);
    hf_witness_forget(d, UINT64_MAX);
    if (hf_list_is_empty(&d->watch.calls))
        hf_table_free(&d->watch.by_number);
}
