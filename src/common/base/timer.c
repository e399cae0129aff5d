/* timer.c: the queue of timers, ordered by due time and then by order of starting. The libuv environment and the
 * simulator share it. See env.h. */
#include "base/env.h"

static bool is_before(const void *x, const void *y)
{
    const struct hf_timer *a = x, *b = y;

    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->seq < b->seq;
}

static const struct hf_heap_order order = {is_before, offsetof(struct hf_timer, heap_pos)};

void hf_timer_heap_free(struct hf_timer_heap *h)
{
    for (uint32_t i = 1; i <= h->heap.n; i++)
        ((struct hf_timer *)h->heap.at[i])->heap_pos = 0;
    hf_heap_free(&h->heap);
    h->next_seq = 0;
}

void hf_timer_heap_insert(struct hf_timer_heap *h, struct hf_timer *t, uint64_t due_ms)
{
    t->due_ms = due_ms;
    t->seq = h->next_seq++;
    if (hf_timer_is_active(t))
        hf_heap_update(&h->heap, &order, t);
    else
        hf_heap_insert(&h->heap, &order, t);
}

void hf_timer_heap_remove(struct hf_timer_heap *h, struct hf_timer *t)
{
    if (hf_timer_is_active(t))
        hf_heap_remove(&h->heap, &order, t);
}

struct hf_timer *hf_timer_heap_first(const struct hf_timer_heap *h)
{
    return hf_heap_first(&h->heap);
}
