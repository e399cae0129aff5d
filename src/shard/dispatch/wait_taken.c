/* wait_taken.c: what a blocking command has taken, until its client has it. If the client is gone, _give-back returns
 * it to its key (R45). Otherwise a later command lets the leader forget the kept result. */
#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "dispatch/wait.h"

struct hf_taken {
    struct hf_dispatch_req req; /* first: the lane releases the block by it. HF_COMMAND_GIVE_BACK */
    struct hf_dispatcher *d;
    uint64_t seq;
    struct hf_slice words[];
};

static void on_returned(struct hf_dispatch_req *req)
{
    struct hf_taken *t = HF_CONTAINER_OF(req, struct hf_taken, req);
    struct hf_dispatcher *d = t->d;
    bool is_done = hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_ERROR;

    hf_reply_free(&req->reply);
    if (is_done || d->is_stopped || d->is_closed)
        hf_free(t);
    else if (req->outcome == HF_OUTCOME_MISROUTED && d->reroute)
        d->reroute(d->reroute_data, req);
    else
        hf_lane_submit(d->gifts, req); /* no leader, or nobody knows: twice does no harm */
}

static struct hf_taken *take_note(struct hf_waiter *w)
{
    struct hf_args args = hf_waiter_wrap(w, w->d->give_back);
    size_t bytes = 0;
    struct hf_taken *t;
    uint8_t *at;

    for (uint32_t i = 0; i < args.n; i++)
        bytes += args.at[i].len;
    t = hf_calloc(1, sizeof *t + args.n * sizeof t->words[0] + bytes);
    at = (uint8_t *)(t->words + args.n);
    for (uint32_t i = 0; i < args.n; i++)
        t->words[i] = hf_dispatch_copy(&at, args.at[i]);
    t->d = w->d;
    t->seq = w->header.seq;
    t->req.command = w->d->give_back;
    t->req.args = (struct hf_args){.at = t->words, .n = args.n};
    t->req.cb = on_returned;
    return t;
}

void hf_taken_arrived(struct hf_taken *t)
{
    hf_crash_point("wait-confirmed");
    hf_buf_put_u64(&t->d->known, t->seq);
    hf_free(t);
}

void hf_taken_return(struct hf_taken *t)
{
    struct hf_dispatcher *d = t->d;

    if (d->is_stopped || d->is_closed) {
        hf_free(t);
        return;
    }
    if (d->gifts == NULL)
        d->gifts = hf_lane_open(d);
    hf_lane_submit(d->gifts, &t->req);
}

/* The others leave something behind that others find: a list, or a consumer with something pending. */
static bool takes_away(uint16_t op)
{
    return op == HF_OP_BLPOP || op == HF_OP_BRPOP || op == HF_OP_BLMPOP || op == HF_OP_BZPOPMIN ||
           op == HF_OP_BZPOPMAX || op == HF_OP_BZMPOP;
}

void hf_waiter_settle(struct hf_dispatcher *d, struct hf_waiter *w, bool has_something)
{
    if (!has_something) /* the numbers that it took along may not have come into the log */
        hf_buf_put(&d->known, w->known.data, w->known.len);
    if (w->req->command->flags & HF_CMD_READ)
        return;
    if ((w->req->lane->is_closed && (has_something || w->is_uncertain)) ||
        (w->is_alone && takes_away(w->req->command->op)))
        hf_taken_return(take_note(w));
    else if (has_something && takes_away(w->req->command->op))
        w->req->taken = take_note(w);
    else if (has_something || w->is_uncertain)
        hf_buf_put_u64(&d->known, w->header.seq);
}
