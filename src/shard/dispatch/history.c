/* history.c: what the leader does when it knows of writes that its log lacks. It refuses writes until the operator has
 * accepted the loss, and then logs `_other-history` before the next one, so that no number is issued again.
 *
 * Invariant: no client's write enters the log between an accepted loss and that entry. Clients may still have numbers
 * from the lost writes, such as fencing tokens, revisions and offsets, and the entry makes the state skip them. Every
 * write passes hf_dispatch_is_reverted before it is proposed, and the proposer keeps the order. */
#include "dispatch/internal.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>

int hf_dispatcher_leave_history(struct hf_dispatcher *d, struct hf_propose_req *op, uint64_t cause, uint64_t index)
{
    char text[2][24];
    struct hf_slice words[] = {hf_slice_str("_other-history"), {0}, {0}, hf_slice_str("0"), hf_slice_str("1")};
    struct hf_plan plan = {0};
    int rc;

    HF_ASSERT(hf_state_level(d->state) >= HF_LEVEL_HISTORIES); /* an earlier release could not apply it */
    words[1] = hf_slice(text[0], (size_t)snprintf(text[0], sizeof text[0], "%" PRId64, (int64_t)cause));
    words[2] = hf_slice(text[1], (size_t)snprintf(text[1], sizeof text[1], "%" PRId64, (int64_t)index));
    rc = hf_command_plan(hf_command_internal(words[0]), &plan, &(struct hf_args){words, 5});
    if (rc == 0)
        rc = hf_propose(d->proposer, op, &plan);
    if (rc == 0) /* the numbers jump only with the next entry, so no write may share this one */
        hf_propose_cut(d->proposer);
    hf_plan_free(&plan);
    return rc;
}

static void on_left(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatcher *d = op->data;

    if (fate != HF_FATE_APPLIED || hf_reply_first_tag(reply) == HF_REPLY_ERROR)
        d->loss.cause = 0; /* the next write proposes it again */
    hf_free(op);
}

/* Reports whether writes must be refused. A former leader may have ended before its `_other-history` was committed, so
 * each term proposes it again. The state recognizes a repetition by its cause. */
bool hf_dispatch_is_reverted(struct hf_dispatcher *d)
{
    uint64_t cause = hf_consensus_accepted_loss(d->consensus);
    struct hf_propose_req *op;

    if (hf_consensus_stopped_by(d->consensus) != 0)
        return true;
    if (cause == 0 || hf_state_level(d->state) < HF_LEVEL_HISTORIES ||
        (d->loss.cause == cause && d->loss.term == hf_consensus_term(d->consensus)))
        return false;
    op = hf_malloc(sizeof *op);
    *op = (struct hf_propose_req){.data = d, .cb = on_left};
    if (hf_dispatcher_leave_history(d, op, cause, 0) != 0) {
        hf_free(op);
        return true;
    }
    d->loss.cause = cause;
    d->loss.term = hf_consensus_term(d->consensus);
    return false;
}
