/* wait_topic.c: reads of HF_GROUP_TOPIC that wait, as broker/broker.h describes. Unlike XREAD, such a read waits on the
 * node that has run it, and the state provides the reply after a timeout. */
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

/* The arguments may point into the PUSH afterwards, so the waiter keeps it. */
static void join(struct hf_waiter *w, struct hf_reply *push)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&push->buf));
    struct hf_slice *names;
    uint32_t n = 0;

    (void)hf_read_u8(&in);
    names = hf_calloc((size_t)hf_read_u32(&in) + 1, sizeof *names);
    while (hf_reader_left(&in) != 0) {
        if (hf_read_u8(&in) == HF_REPLY_INT) {
            uint64_t i = hf_read_u64(&in);

            (void)hf_read_u8(&in);
            set_argument(w, i, hf_read_slice(&in));
        } else {
            names[n++] = hf_read_slice(&in);
        }
    }
    hf_waiter_join_topic_lines(w, names, n);
    hf_waiter_start_timer(w);
    hf_free(names);
    if (w->ids.len == 0) { /* otherwise it has waited before, and its arguments are fixed */
        w->ids = push->buf;
        push->buf = (struct hf_buf){0};
    }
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
    if (!w->is_in_line) {
        join(w, &req->reply);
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
