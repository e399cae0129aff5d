/* wait_read.c: XREAD with BLOCK. It takes nothing, so it waits on its client's node and reads again when a stream
 * grows. It reads twice before it waits, because entries may have arrived before it joined the line. While the node's
 * state is bypassed there is no feed, and it polls the leader.
 *
 * A node has no feed of another shard. The first reply fixes the ids, and the command is then sent again to wait on the
 * leader. If that leader is lost, the next one continues from the same ids. */
#include "dispatch/wait.h"

#include <string.h>

#define POLL_MS 100u

/* Replaces the ids in the arguments, such as $, with those after which the read continues. */
static void set_ids(struct hf_waiter *w, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    uint32_t n;
    size_t at = 0;

    (void)hf_read_u8(&in);
    n = hf_read_u32(&in);
    if (w->ids.len != 0 || n >= w->req->args.n)
        return;
    hf_buf_put(&w->ids, flat.ptr, flat.len);
    hf_buf_put(&w->sent_ids, w->req->args.at + w->req->args.n - n, n * sizeof(struct hf_slice));
    hf_payer_take_over(hf_lane_payer(w->req->lane), w->ids.data);
    hf_payer_take_over(hf_lane_payer(w->req->lane), w->sent_ids.data);
    in = hf_reader(hf_buf_slice(&w->ids));
    (void)hf_read_bytes(&in, 5);
    for (; at < n; at++) {
        (void)hf_read_u8(&in);
        w->req->args.at[w->req->args.n - n + at] = hf_read_slice(&in);
    }
}

void hf_waiter_restore_ids(struct hf_waiter *w)
{
    struct hf_args *args = &w->req->args;

    if (w->sent_ids.len != 0)
        memcpy(args->at + args->n - w->sent_ids.len / sizeof *args->at, w->sent_ids.data, w->sent_ids.len);
    hf_buf_free(&w->sent_ids);
    hf_buf_free(&w->ids);
}

bool hf_dispatch_wait_to_read(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;
    struct hf_slice flat = hf_buf_slice(&req->reply.buf);

    if (w == NULL || !(w->req->command->flags & HF_CMD_READ))
        return false;
    if (req->lane->is_remote && !w->is_sent_to_wait) /* that node does the waiting */
        return false;
    if (hf_dispatch_is_of_topics(req))
        return w->d->foreign && hf_waiter_send_to_wait(w);
    if (hf_reply_first_tag(flat) != HF_REPLY_PUSH)
        return hf_waiter_look_at_wrong_type(w);
    w->has_waited = true;
    set_ids(w, flat);
    req->reply.buf.len = 0;
    if (req->lane->is_closed || w->is_over || w->d->is_stopped) {
        hf_reply_null_array(&req->reply);
        return false;
    }
    if (w->d->foreign) {
        hf_dispatch_landed(req);
        hf_dispatch_put_back(req);
        return true;
    }
    if (!w->is_in_line) {
        /* From here on it is this node's own. */
        req->lane->kind = KIND_LOCAL;
        req->lane->node_id = 0;
        hf_waiter_join_lines(w);
        hf_waiter_start_timer(w);
    }
    if (w->d->is_bypassing) {
        w->state = WAITING;
        w->d->env->timer_start(w->d->env, &w->ready_timer, POLL_MS);
    } else if (!w->has_looked_twice || w->is_called) {
        w->has_looked_twice = true;
        hf_waiter_read_again(w);
    } else {
        w->state = WAITING;
    }
    return true;
}

bool hf_dispatch_waits_elsewhere(const struct hf_dispatch_req *req)
{
    return req->lane->d->foreign && req->waiter->has_waited;
}

void hf_dispatch_leave_lines(struct hf_dispatch_req *req)
{
    if (req->waiter == NULL)
        return;
    hf_waiter_leave_lines(req->waiter);
    req->waiter->has_looked_twice = false;
}
