/* heap.c: the heaps of expiring rows, ordered by (expiry, key). The database's indexes do not cover uncommitted
 * changes, so every changed or frozen row with an expiry, a lease or expiring items is in a heap. */
#include "store/internal.h"

/* Rows of one key in several databases are in the order of their rowids: those of database 0 come last. */
int row_compare_place(int64_t at_a, struct hf_slice key_a, unsigned database_a, int64_t at_b, struct hf_slice key_b,
                      unsigned database_b)
{
    int order = at_a < at_b ? -1 : at_a > at_b;

    if (order == 0)
        order = hf_slice_cmp(key_a, key_b);
    if (order == 0)
        order = (int)((database_a - 1) & HASH_PLACE_MASK) - (int)((database_b - 1) & HASH_PLACE_MASK);
    return order;
}

static bool is_before(int64_t at_a, const struct row *a, int64_t at_b, const struct row *b)
{
    return row_compare_place(at_a, row_key(a), hash_database(a->hash), at_b, row_key(b), hash_database(b->hash)) < 0;
}

static bool expires_before(const void *a, const void *b)
{
    return is_before(row_expires(a), a, row_expires(b), b);
}

static bool is_due_before(const void *a, const void *b)
{
    return is_before(row_due(a), a, row_due(b), b);
}

static const struct hf_heap_order by_expiry = {expires_before, offsetof(struct row, heap_pos)};
static const struct hf_heap_order by_item_expiry = {is_due_before, offsetof(struct row, due_pos)};

/* The row must have an expiry or a lease. */
static struct hf_heap *heap_of(const struct row_cache *c, const struct row *r)
{
    return row_expires(r) > 0 ? (struct hf_heap *)&c->due : leases_heap(c->leases, (uint64_t)-row_expires(r));
}

void heaps_insert(struct row_cache *c, struct row *r)
{
    if (row_expires(r) != 0)
        hf_heap_insert(heap_of(c, r), &by_expiry, r);
    if (row_due(r) != 0)
        hf_heap_insert(&c->items, &by_item_expiry, r);
}

void heaps_remove(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0)
        hf_heap_remove(heap_of(c, r), &by_expiry, r);
    if (r->due_pos != 0)
        hf_heap_remove(&c->items, &by_item_expiry, r);
}

void heaps_move(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0)
        heap_of(c, r)->at[r->heap_pos] = r;
    if (r->due_pos != 0)
        c->items.at[r->due_pos] = r;
}

void heaps_refill_leases(struct row_cache *c)
{
    for (uint64_t i = 0; i >> c->keys.bits == 0; i++) {
        struct row *r = c->keys.cells[i].row;

        if (r && r->heap_pos != 0 && row_expires(r) < 0)
            hf_heap_insert(heap_of(c, r), &by_expiry, r);
    }
}

void heaps_check(const struct row_cache *c, const struct row *r)
{
    HF_ASSERT((r->heap_pos != 0) == (!row_is_clean(r) && r->present && row_expires(r) != 0));
    HF_ASSERT((r->due_pos != 0) == (!row_is_clean(r) && row_due(r) != 0));
    HF_ASSERT(r->heap_pos == 0 || hf_heap_holds(heap_of(c, r), &by_expiry, r));
    HF_ASSERT(r->due_pos == 0 || hf_heap_holds(&c->items, &by_item_expiry, r));
}
