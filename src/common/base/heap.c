/* heap.c: see heap.h. */
#include "base/heap.h"

#include "base/assert.h"
#include "base/loopwork.h"
#include "base/mem.h"

static uint32_t *position_of(const struct hf_heap_order *order, const void *item)
{
    return (void *)((char *)item + order->position_offset);
}

static void place(struct hf_heap *h, const struct hf_heap_order *order, size_t pos, void *item)
{
    hf_loopwork_count(1);
    h->at[pos] = item;
    *position_of(order, item) = (uint32_t)pos;
}

/* Fills the hole at `pos` with the item, which may belong above or below it. */
static void sift(struct hf_heap *h, const struct hf_heap_order *order, size_t pos, void *item)
{
    size_t start = pos;

    for (; pos > 1 && order->is_before(item, h->at[pos / 2]); pos /= 2)
        place(h, order, pos, h->at[pos / 2]);
    for (size_t child = 2 * pos; pos >= start && child <= h->n; pos = child, child *= 2) {
        if (child < h->n && order->is_before(h->at[child + 1], h->at[child]))
            child++;
        if (!order->is_before(h->at[child], item))
            break;
        place(h, order, pos, h->at[child]);
    }
    place(h, order, pos, item);
}

void hf_heap_insert(struct hf_heap *h, const struct hf_heap_order *order, void *item)
{
    if (h->n + 1 >= h->cap) {
        HF_ASSERT(h->cap <= UINT32_MAX / 2);
        h->cap = h->cap ? h->cap * 2 : 4;
        h->at = hf_realloc(h->at, h->cap * sizeof(void *));
    }
    sift(h, order, ++h->n, item);
}

static uint32_t checked_position(const struct hf_heap *h, const struct hf_heap_order *order, const void *item)
{
    uint32_t pos = *position_of(order, item);

    HF_ASSERT(pos != 0 && pos <= h->n && h->at[pos] == item);
    return pos;
}

void hf_heap_remove(struct hf_heap *h, const struct hf_heap_order *order, void *item)
{
    uint32_t pos = checked_position(h, order, item);
    void *last = h->at[h->n--];

    if (last != item)
        sift(h, order, pos, last);
    *position_of(order, item) = 0;
}

void hf_heap_update(struct hf_heap *h, const struct hf_heap_order *order, void *item)
{
    sift(h, order, checked_position(h, order, item), item);
}

bool hf_heap_holds(const struct hf_heap *h, const struct hf_heap_order *order, const void *item)
{
    uint32_t pos = *position_of(order, item);

    return pos != 0 && pos <= h->n && h->at[pos] == item && (pos == 1 || !order->is_before(item, h->at[pos / 2]));
}

void hf_heap_free(struct hf_heap *h)
{
    hf_free(h->at);
    *h = (struct hf_heap){0};
}
