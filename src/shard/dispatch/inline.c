/* inline.c: on the leader, lets a read that follows a write of its lane run at its place in a log entry, so that the
 * next write need not wait for a commit (R2).
 *
 * The read joins the open batch at its end, which is after the lane's earlier writes and before its later ones. It is
 * linearizable without a gate, because that entry is sealed after the read has arrived, and is then committed. The
 * entry does not contain it. If the leader is lost, the client's node runs it in its own copy of the entry (watch.c).
 *
 * Once a later write is proposed, the read can be neither repeated nor postponed. So the lane first sends all such
 * reads of its queue to a trial (apply/inline.c), and starts nothing meanwhile. A read that is not short there waits
 * for the writes in flight, and runs in the ordinary way. */
#include "base/mem.h"
#include "dispatch/internal.h"
#include "entry/level.h"

/* After a read that was much longer than in its trial, its user has no inline reads for so many times as long. */
#define SURPRISE_NS   (2 * MS_NS)
#define SUSPECT_TIMES 10u

/* The other reads use Lua, SQL or the files of topics, or describe the node. An internal one, like that of WATCH, may
 * depend on the index of a whole entry. */
bool hf_inline_is_possible(const struct hf_dispatch_req *req)
{
    const struct hf_command *row = req->command;

    return (row->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ && row->doc.group < HF_GROUP_PUBSUB &&
           row->id != UINT16_MAX && req->waiter == NULL && req->writer == NULL;
}

/* Only a member of this shard, and of this release, can run the read if the reply is lost. */
static bool may_inline(const struct hf_lane *lane)
{
    const struct hf_dispatcher *d = lane->d;

    return !d->is_stopped && d->pause.until_ms == 0 && d->turns.now_ns >= lane->turn.sharer->suspect_until_ns &&
           (!lane->is_remote || (!lane->is_from_other_shard && hf_state_level(d->state) >= HF_LEVEL_INLINE_READS));
}

/* ---- the trial ---------------------------------------------------------------------------------------- */

static void on_tried(struct hf_state_read *read)
{
    struct hf_dispatch_req *trial = read->data;
    struct hf_lane *lane = trial->lane;

    for (const struct hf_state_read *r = read->tried; r != NULL; r = r->next) {
        struct hf_dispatch_req *req = r->data;

        req->turn.work_ns = r->tried_ns;
        req->is_short = !read->is_failed && r->tried_ns != 0;
        if (!req->is_short) { /* those after it get another trial */
            lane->inlining.tried_seq = req->seq;
            break;
        }
    }
    hf_free(trial);
    lane->inlining.is_on_trial = false;
    if (lane->is_closed)
        hf_dispatch_drop_queue(lane);
    else
        hf_dispatch_look_again(lane);
}

/* The trial would not see what such a write stores, or the writes after it could not start anyway. */
static bool ends_trial(const struct hf_dispatch_req *req)
{
    if (!(req->command->flags & HF_CMD_WRITE))
        return !hf_inline_is_possible(req);
    return req->waiter != NULL || (req->command->flags & HF_CMD_SQL) ||
           hf_meter_bytes(&req->args) > HF_INLINE_WRITE_BYTES_MAX;
}

bool hf_inline_begin_trial(struct hf_lane *lane)
{
    static const struct hf_command row = {.name = "trial", .id = UINT16_MAX, .flags = HF_CMD_READ};
    struct hf_dispatch_req *req = lane->waiting.first, *trial;
    struct hf_state_read *first = NULL, **end = &first;

    if (!may_inline(lane) || (lane->n_in_flight != 0 ? lane->kind != KIND_WRITE || lane->inlining.has_large_write
                                                     : !(req->command->flags & HF_CMD_WRITE)))
        return false;
    for (; req != NULL && req->seq <= lane->inlining.wanted_seq; req = req->next) {
        lane->inlining.tried_seq = req->seq;
        if (ends_trial(req))
            break;
        if (req->command->flags & HF_CMD_WRITE)
            continue;
        req->op.read = (struct hf_state_read){.data = req};
        hf_dispatch_wrap_read(req, &req->op.read);
        *end = &req->op.read;
        end = &req->op.read.next;
    }
    if (first == NULL)
        return false;
    trial = hf_calloc(1, sizeof *trial);
    trial->command = &row;
    trial->lane = lane;
    trial->op.read =
        (struct hf_state_read){.data = trial, .cb = on_tried, .command = &row, .tried = first, .is_short = true};
    lane->inlining.is_on_trial = true;
    hf_turns_read(trial);
    return true;
}

/* ---- in the entry ------------------------------------------------------------------------------------- */

/* The read has no reply, and a later write of its lane may have been executed. UNKNOWN makes the node of a remote
 * client look for that write in its log. */
static void fail(struct hf_dispatch_req *req, enum hf_fate fate)
{
    if (fate == HF_FATE_UNKNOWN) {
        hf_dispatch_fail(req, req->lane->stream_id != 0 ? HF_CAUSE_NOT_COMMITTED : HF_CAUSE_READ_LOST);
        return;
    }
    if (req->op.read.is_failed)
        hf_reply_error(&req->reply, "TRYAGAIN the read has become too long to run between two writes; send it again");
    else
        hf_claim_put_error(&req->claim, false, &req->reply);
    hf_dispatch_finish(req, END_RAN);
}

static void on_ended(struct hf_propose_read *op, enum hf_fate fate)
{
    struct hf_dispatch_req *req = op->read.data;
    struct hf_lane *lane = req->lane;
    struct sharer *s = lane->turn.sharer;
    bool is_passed = fate != HF_FATE_REFUSED && lane->inlining.proposed_seq > req->seq;
    bool has_reply = fate == HF_FATE_APPLIED && !op->read.is_failed && req->claim.wanted_bytes == 0;

    HF_ASSERT(lane->kind == KIND_WRITE && lane->inlining.n != 0);
    lane->inlining.n--;
    s->inline_ns -= req->turn.work_ns;
    if (op->read.tried_ns > SURPRISE_NS)
        s->suspect_until_ns = lane->d->turns.now_ns + SUSPECT_TIMES * op->read.tried_ns;
    hf_dispatch_meter_time(req, op->read.tried_ns);
    hf_dispatch_landed(req);
    if (has_reply && (is_passed || !hf_dispatch_is_overtaken(req))) {
        req->reply = op->read.reply;
        req->index = op->read.index;
        hf_dispatch_finish(req, END_RAN);
        return;
    }
    hf_reply_free(&op->read.reply);
    if (is_passed) {
        fail(req, fate);
        return;
    }
    hf_claim_release(&req->claim);
    req->is_short = req->is_inline = req->claim.cannot_wait = false;
    lane->turn.waited_ns = lane->d->env->boot_ns(lane->d->env); /* its time in the log was no wait for a leader */
    if (fate == HF_FATE_APPLIED)
        hf_dispatch_put_back(req);
    else
        hf_dispatch_return(req);
}

bool hf_inline_start(struct hf_lane *lane, struct hf_dispatch_req *req, uint64_t term)
{
    struct hf_dispatcher *d = lane->d;
    struct sharer *s = lane->turn.sharer;
    struct hf_propose_read *op = &req->op.inlined;

    /* The slot that was just checked must still be this shard's at that place in the log (R230). */
    if (lane->n_in_flight == 0 || !hf_dispatch_may_start(lane, KIND_WRITE, 0, term) || !may_inline(lane) ||
        s->inline_ns >= d->turns.window.goal_ns || hf_dispatch_may_map_change(d))
        return false;
    *op = (struct hf_propose_read){.cb = on_ended,
                                   .read = {.data = req,
                                            .spare = req->spare,
                                            .claim = &req->claim,
                                            .account = s->link.hash,
                                            .sender_realm = req->context.carrier.realm,
                                            .seed = hf_prng_next(&d->prng)}};
    hf_dispatch_wrap_read(req, &op->read);
    if (!hf_propose_read(d->proposer, op, lane->inlining.write_seq > req->seq))
        return false;
    hf_dispatch_take_off(lane, req, KIND_WRITE, 0, term);
    hf_claim_release(&req->claim);
    req->claim = (struct hf_claim){.pool = d->config.reply_pool, .account = s->link.hash, .cannot_wait = true};
    req->is_inline = true;
    lane->inlining.n++;
    s->inline_ns += req->turn.work_ns;
    hf_counter_add(d->inline_total, 1);
    return true;
}
