/* inquire.c: takes the place of watch.c's reading for the calls to another shard, whose log this node does not have. It
 * asks that shard's leader for the marks of a stream (witness.c), until resolve.c has decided the calls. A member that
 * bypasses its state asks its own leader too, because with a full disk it receives no entries.
 *
 * Invariant: a call without a gap knows all its marks up to its seen_index. That begins as an index which was committed
 * before the call was sent, and so precedes its entries. An answer that does not continue from there is a gap, except
 * on a member, which may still find the marks in its log. */
#include "dispatch/internal.h"

#define PAUSE_MS 10u

uint64_t hf_inquiry_seen_index(const struct hf_dispatcher *d, const struct hf_watch *w)
{
    return w->seen_index > d->watch.index ? w->seen_index : d->watch.index;
}

static struct hf_dispatch_req *find_call(const struct hf_dispatcher *d, uint64_t number)
{
    struct hf_watch *w = hf_table_find(&d->watch.by_number, number);
    struct hf_dispatch_req *req = w ? HF_CONTAINER_OF(w, struct hf_dispatch_req, op.watch) : NULL;

    return req != NULL && req->op.call.stream_id == d->inquiry.stream_id ? req : NULL;
}

/* Returns false if the record is malformed. */
static bool read_record(struct hf_dispatcher *d, struct hf_reader *in)
{
    const struct hf_record_head *head = (const void *)hf_reader_take(in, sizeof *head);
    struct hf_reader run = hf_reader(hf_read_bytes(in, head ? hf_load_u32(head->run_bytes) : 0));
    const struct hf_run_head *first = (const void *)hf_reader_take(&run, sizeof *first);
    struct hf_mark mark;

    if (head == NULL || first == NULL)
        return false;
    mark = (struct hf_mark){hf_load_u64(head->stream), hf_load_u64(first->number), first->kind,
                            hf_read_bytes(&run, hf_load_u32(first->carried_bytes))};
    for (; !run.failed && hf_reader_left(&run) != 0; mark.number++) {
        struct hf_slice reply = hf_read_slice(&run);
        struct hf_dispatch_req *req = find_call(d, mark.number);

        if (req != NULL && hf_load_u64(head->index) > hf_inquiry_seen_index(d, &req->op.watch)) /* it has the others */
            hf_watch_adopt(req, hf_load_u64(head->index), &mark, reply);
    }
    return !run.failed;
}

static void on_answer(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice answer)
{
    struct hf_dispatcher *d = call->data;
    struct hf_reader in = hf_reader(answer);
    const struct hf_answer_head *head = (const void *)hf_reader_take(&in, sizeof *head);
    uint64_t after = head ? hf_load_u64(head->after) : 0, index = head ? hf_load_u64(head->index) : 0;
    uint64_t term = head ? hf_load_u64(head->term) : 0;
    bool is_whole = true;

    HF_ASSERT(d->inquiry.is_in_flight);
    d->inquiry.is_in_flight = false;
    if (fate != HF_PROXY_ANSWERED || head == NULL)
        return;
    while (is_whole && hf_reader_left(&in) != 0)
        is_whole = read_record(d, &in);
    HF_LIST_EACH (struct hf_dispatch_req, req, &d->watch.calls, op.watch.in_list) {
        struct hf_watch *w = &req->op.watch;
        bool is_omitted = hf_inquiry_seen_index(d, w) < after || !is_whole;

        if (req->op.call.stream_id != d->inquiry.stream_id || (is_omitted && !d->foreign))
            continue;
        w->has_gap |= is_omitted; /* its mark may be in the omitted part (R997) */
        w->seen_index = index > w->seen_index ? index : w->seen_index;
        w->seen_term = term > w->seen_term ? term : w->seen_term;
    }
    if (d->foreign) /* a later call does not begin before what the next answer omits */
        hf_foreign_note_index(d->foreign, index);
    hf_resolve_wake(d);
}

void hf_inquire(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    uint64_t now_ms = d->env->boot_ms(d->env), after = UINT64_MAX;
    struct hf_link *link = hf_dispatch_link(d, hf_dispatch_leader(d));

    if (d->foreign) /* the mesh then leaves a silent leader, which ends an inquiry there */
        d->foreign->on_use(d->foreign);
    if (d->inquiry.is_in_flight || now_ms < d->inquiry.next_ms || link == NULL)
        return;
    d->inquiry.stream_id = req->op.call.stream_id;
    d->inquiry.next_ms = now_ms + PAUSE_MS;
    HF_LIST_EACH (const struct hf_dispatch_req, other, &d->watch.calls, op.watch.in_list)
        if (other->op.call.stream_id == d->inquiry.stream_id && hf_inquiry_seen_index(d, &other->op.watch) < after)
            after = hf_inquiry_seen_index(d, &other->op.watch);
    HF_ASSERT(after <= hf_inquiry_seen_index(d, &req->op.watch)); /* the answer continues every call of the stream */
    d->inquiry.call = (struct hf_proxy_call){.data = d, .cb = on_answer};
    d->inquiry.is_in_flight = hf_proxy_inquire(d->proxy, link, after, d->inquiry.stream_id, &d->inquiry.call) == 0;
}

void hf_dispatcher_on_other_log(struct hf_dispatcher *d)
{
    hf_watch_skip(d, 0); /* the new log may lack an entry that the old one has committed (R998) */
}
