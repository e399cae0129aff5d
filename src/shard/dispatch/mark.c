/* mark.c: the leader's part in resolving forwarded calls (resolve.c). It marks their proposals, and answers fences.
 *
 * The caller sends a write again if it finds no mark, which needs two invariants. Every proposal that can have an
 * effect for a call on a named stream has a mark, and is made in the term that the call names. And a fence is answered
 * only when its stream can propose nothing more: the proxy has banned the name, and all lanes of the stream are gone.
 */
#include "base/mem.h"
#include "command/debts.h"
#include "dispatch/internal.h"

/* A request to report when a stream has nothing left to propose. */
struct served_fence {
    struct hf_list_node in_list;
    struct hf_lane *asker;
    uint64_t sequence, term, stream_id;
    uint32_t n_lanes; /* of that stream */
};

bool hf_delay_may_have_debts(const struct hf_dispatch_req *req, const struct hf_propose_req *op)
{
    return req->context.carrier.realm == 0 && hf_debts_are_possible(req->command, &req->args, !op->has_no_debts);
}

/* A blocking command needs no mark, because the state keeps what it has taken. */
bool hf_dispatch_is_marked(const struct hf_dispatch_req *req)
{
    return req->lane->stream_id != 0 && req->waiter == NULL;
}

/* The leader may change such a reply, or keep it until other shards have the change. A spare would skip that (R983). */
static bool is_reply_extended(const struct hf_dispatch_req *req, const struct hf_propose_req *op)
{
    const struct hf_delay *delay = req->lane->d->delay;

    return hf_dispatch_hook(req) != NULL ||
           (delay != NULL && (delay->concerns(req) || hf_delay_may_have_debts(req, op)));
}

int hf_dispatch_propose_marked(struct hf_dispatch_req *req, struct hf_propose_req *op, struct hf_plan *plan)
{
    struct hf_mark mark = {req->lane->stream_id, hf_dispatch_remote_number(req), op->mark_kind, op->mark_reply};

    if (mark.kind == HF_MARK_OMITTED || !hf_dispatch_is_marked(req))
        return hf_propose(req->lane->d->proposer, op, plan);
    if (is_reply_extended(req, op))
        mark.kind = HF_MARK_OPAQUE;
    return hf_propose_marked(req->lane->d->proposer, op, plan, &mark, req->term);
}

/* ---- fences ------------------------------------------------------------------------------------------- */

static bool leads_term(const struct hf_dispatcher *d, uint64_t term)
{
    return hf_dispatch_leads(d) && hf_consensus_term(d->consensus) == term;
}

/* All that the stream has proposed is in the log by now. A deposed leader may have truncated that log (R979). */
static void answer_fence(struct hf_dispatcher *d, struct served_fence *f)
{
    struct hf_reply reply = {0};

    if (f->asker->remote != NULL && leads_term(d, f->term)) {
        hf_reply_int(&reply, (int64_t)hf_consensus_last_index(d->consensus));
        hf_proxy_answer(f->asker->remote, f->sequence, 0, &reply.buf);
    } else if (f->asker->remote != NULL) {
        hf_proxy_refuse(f->asker->remote, f->sequence);
    }
    hf_reply_free(&reply);
    hf_list_remove(&d->served_fences, &f->in_list);
    hf_free(f);
}

void hf_dispatch_take_fence(void *state, uint64_t sequence, uint64_t term, uint64_t stream_id)
{
    struct hf_lane *asker = state;
    struct hf_dispatcher *d = asker->d;
    struct served_fence *f;

    if (!leads_term(d, term) || !hf_proxy_ban(asker->remote, stream_id, term)) {
        hf_proxy_refuse(asker->remote, sequence);
        return;
    }
    HF_ASSERT(stream_id != 0); /* hf_proxy_ban refuses it; 0 would count the lanes without a name */
    f = hf_malloc(sizeof *f);
    *f = (struct served_fence){.asker = asker, .sequence = sequence, .term = term, .stream_id = stream_id};
    hf_list_append(&d->served_fences, &f->in_list);
    HF_LIST_EACH (const struct hf_lane, lane, &d->lanes, in_lanes)
        f->n_lanes += lane->stream_id == stream_id;
    if (f->n_lanes == 0)
        answer_fence(d, f);
}

void hf_dispatch_pass_fences(const struct hf_lane *lane)
{
    HF_LIST_EACH_SAFE (struct served_fence, f, &lane->d->served_fences, in_list)
        if (f->asker == lane || (f->stream_id == lane->stream_id && --f->n_lanes == 0))
            answer_fence(lane->d, f);
}
