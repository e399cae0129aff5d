/* hand.c: delivers entries to a consumer. They remain pending until the consumer acknowledges them. */
#include "stream/stream.h"

#include "base/mem.h"
#include "store/meter.h"
#include "types/collection.h"

void stream_keep_pending(struct stream_pendings *all, const struct stream_pending *p)
{
    if (all->n == all->cap) {
        all->cap = all->cap != 0 ? 2 * all->cap : 16;
        all->at = hf_realloc(all->at, all->cap * sizeof all->at[0]);
    }
    all->at[all->n++] = *p;
}

struct search {
    struct hf_slice who;
    uint64_t n; /* that are wanted */
    struct stream_pendings *out;
};

static bool keep_owned(void *data, const struct stream_pending *pending, struct hf_slice owner)
{
    const struct search *s = data;

    if (!pending->is_released && hf_slice_eq(owner, s->who))
        stream_keep_pending(s->out, pending);
    return s->out->n < s->n;
}

void stream_find_owned(const struct stream *st, const struct stream_group *group, struct hf_slice who, uint64_t n_owned,
                       struct stream_id after, uint64_t n, struct stream_pendings *out)
{
    struct search s = {.who = who, .n = n < n_owned ? n : n_owned, .out = out};

    if (stream_id_next(&after) && s.n != 0)
        stream_walk_owned(st, group, who, after, keep_owned, &s);
}

bool stream_begin_handing(struct stream_handing *h, struct stream *st, struct hf_slice name, struct hf_slice who)
{
    h->st = st;
    h->name = name;
    h->who = who;
    if (!st->is_there || !stream_find_group(st, name, &h->group))
        return false;
    h->is_new_consumer = !stream_find_consumer(st, &h->group, who, &h->consumer);
    if (h->is_new_consumer)
        h->consumer = (struct stream_consumer){.active_ms = -1};
    h->consumer.seen_ms = st->now_ms;
    return true;
}

void stream_end_handing(struct stream_handing *h)
{
    stream_save_consumer(h->st, &h->group, h->who, &h->consumer);
    stream_save_group(h->st, h->name, &h->group);
}

uint64_t stream_reply_bytes_max(const struct stream *st)
{
    uint64_t half = (hf_store_meter_limit(st->store) + 1) / 2;

    return half != 0 && half < HF_REPLY_BYTES_MAX ? half : HF_REPLY_BYTES_MAX;
}

bool stream_is_reply_full(const struct stream *st, uint64_t bytes)
{
    return bytes >= stream_reply_bytes_max(st) && hf_store_level(st->store) >= HF_LEVEL_DELIVERIES;
}

void stream_hand_over(struct stream_handing *h, const struct stream_pending *pending)
{
    struct stream_slot slot = {0};

    h->consumer.active_ms = h->st->now_ms;
    if (!stream_find_slot(h->st, &h->group, pending->id, &slot)) {
        h->consumer.n_pending++;
    } else if (slot.pending.is_released) {
        h->group.n_released--;
        h->consumer.n_pending++;
    } else if (!hf_slice_eq(hf_buf_slice(&slot.owner), h->who)) {
        stream_relieve_consumer(h->st, &h->group, hf_buf_slice(&slot.owner));
        h->consumer.n_pending++;
    }
    stream_fill_slot(h->st, &h->group, &slot, pending, h->who);
    hf_buf_free(&slot.owner);
}

void stream_forget(struct stream_handing *h, struct stream_id id)
{
    /* Both are kept in the store meanwhile, where they are changed. */
    stream_end_handing(h);
    (void)stream_acknowledge(h->st, h->name, &h->group, id);
    (void)stream_find_consumer(h->st, &h->group, h->who, &h->consumer);
}
