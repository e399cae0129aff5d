/* heap.h: a binary min-heap of pointers. Each item records its position in the heap, so that any item can be removed
 * or reordered in O(log n). The caller owns the items.
 *
 *     static const struct hf_heap_order by_due = {is_due_before, offsetof(struct job, heap_pos)};
 */
#ifndef HF_BASE_HEAP_H
#define HF_BASE_HEAP_H

#include <stddef.h>
#include <stdint.h>

/* A zeroed heap is empty. Callers may read all members, and must update at[position] if they move an item. */
struct hf_heap {
    void **at; /* at[1] to at[n]; the children of at[i] are at[2 * i] and at[2 * i + 1] */
    uint32_t n, cap;
};

/* All calls on one heap must pass the same order. It is not part of the heap, which keeps empty heaps small. */
struct hf_heap_order {
    bool (*is_before)(const void *a, const void *b);
    size_t position_offset; /* of a uint32_t in the item: its index in `at`, or 0 while it is not in the heap */
};

void hf_heap_insert(struct hf_heap *h, const struct hf_heap_order *order, void *item);
/* The item must be in the heap. */
void hf_heap_remove(struct hf_heap *h, const struct hf_heap_order *order, void *item);
/* Restores the order after the key of this item has changed. */
void hf_heap_update(struct hf_heap *h, const struct hf_heap_order *order, void *item);
/* For assertions: whether the item is at its recorded position and does not precede its parent. */
bool hf_heap_holds(const struct hf_heap *h, const struct hf_heap_order *order, const void *item);
/* Leaves an empty heap. Does not access the items. */
void hf_heap_free(struct hf_heap *h);

/* The smallest item, or NULL if the heap is empty. */
static inline void *hf_heap_first(const struct hf_heap *h)
{
    return h->n != 0 ? h->at[1] : NULL;
}

#endif
