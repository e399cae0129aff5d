/* wait_topic.c: reads of HF_GROUP_TOPIC that wait, as broker/broker.h describes. Unlike XREAD, such a read waits on the
 * node that has run it, and the state provides the reply after a timeout.
 *
 * HF.FETCH for another shard is sent twice, as XREAD is (wait_read.c), so that its client's node knows the meaning of
 * END and the remaining time when the leader changes or the partition moves. */
#include "base/mem.h"
#include "dispatch/wait.h"

/* Replaces an argument until the waiter ends. */
static void set_argument(struct hf_waiter *w, uint64_t i, struct hf_slice word)
{
    struct hf_args *args = &w->req->args;

    if (w->sent_ids.len == 0)
        hf_buf_put(&w->sent_ids, args->at, args->n * sizeof *args->at);
    if (i < args->n)
        args->at[i] = word;
}

/* Replaces the arguments, and with `joins` joins the lines. They may point into the PUSH afterwards, so the waiter
 * keeps it. */
static void take_push(struct hf_waiter *w, struct hf_reply *push, bool joins)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&push->buf));
    bool is_first = w->ids.len == 0; /* otherwise its arguments are fixed */
    struct hf_buf names = {0};
    uint32_t former = hf_payer_use(hf_lane_payer(w->req->lane));

    (void)hf_read_u8(&in);
    (void)hf_read_u32(&in);
    while (hf_reader_left(&in) != 0 && !in.failed) {
        if (hf_read_u8(&in) == HF_REPLY_INT) {
            uint64_t i = hf_read_u64(&in);
            struct hf_slice word;

            (void)hf_read_u8(&in);
            word = hf_read_slice(&in);
            if (is_first)
                set_argument(w, i, word);
        } else {
            struct hf_slice name = hf_read_slice(&in);

            hf_buf_put(&names, &name, sizeof name);
        }
    }
    if (joins) {
        hf_waiter_join_topic_lines(w, (void *)names.data, (uint32_t)(names.len / sizeof(struct hf_slice)));
        hf_waiter_start_timer(w);
    }
    hf_buf_free(&names);
    w->has_waited = w->req->command->placing != NULL;
    if (is_first) {
        w->ids = push->buf;
        push->buf = (struct hf_buf){0};
        hf_payer_take_over(hf_payer, w->ids.data);
    }
    (void)hf_payer_use(former);
}

bool hf_waiter_send_to_wait(struct hf_waiter *w)
{
    struct hf_dispatch_req *req = w->req;

    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_PUSH)
        return false;
    take_push(w, &req->reply, false);
    hf_reply_free(&req->reply);
    if (w->unblocked != HF_UNBLOCK_NOT)
        w->deadline_ms = 1;
    hf_dispatch_landed(req);
    hf_dispatch_put_back(req);
    return true;
}

bool hf_waiter_is_misplaced(const struct hf_waiter *w)
{
    const struct hf_lane *lane = w->req->lane;

    return w->d->is_bypassing ||
           (lane->is_remote && (!hf_dispatch_leads(w->d) || hf_consensus_term(w->d->consensus) != w->req->term));
}

bool hf_dispatch_wait_for_topic(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;

    if (w == NULL || hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_PUSH) {
        if (w)
            hf_waiter_leave_lines(w);
        return !req->lane->is_closed && hf_dispatch_call_hook(req);
    }
    if (req->lane->is_from_other_shard && req->command->placing && !w->is_sent_to_wait)
        return false;
    if (!w->is_in_line) {
        take_push(w, &req->reply, true);
        /* The feed of later entries may have been delivered before this reply. */
        w->is_called = w->d->topic_index > req->index;
    }
    hf_reply_free(&req->reply);
    if (w->is_called || w->is_over || w->d->is_stopped)
        hf_waiter_read_again(w);
    else if (hf_waiter_is_misplaced(w))
        hf_waiter_go_back(w);
    else
        w->state = WAITING;
    return true;
}

/* No second gate is needed, because the state has only advanced, and the read is alone in its lane. */
bool hf_hook_repeat(struct hf_dispatch_req *req, uint64_t segment)
{
    struct hf_waiter *w = req->waiter;

    HF_ASSERT(segment != 0 && w->state == AWAY); /* may_keep has given it a waiter */
    if (segment == w->missing_segment || hf_state_queued_index(w->d->state) == req->index)
        return false;
    w->missing_segment = segment;
    hf_reply_free(&req->reply);
    hf_claim_release(&req->claim);
    hf_waiter_read_again(w);
    return true;
}
