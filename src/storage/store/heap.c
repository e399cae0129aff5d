/* heap.c: the rows in memory that expire, least (expiry, key) first. The indexes of the database do not know what has
 * changed yet: so each row that is not clean and has an expiry of its own, or a lease, or items that expire, is in a
 * heap. */
#include "store/internal.h"

#include "base/mem.h"

static int64_t due_in(const struct row_heap *h, const struct row *r)
{
    return h->is_of_items ? row_due(r) : row_expires(r);
}

/* Rows of one key in several databases are in the order of their slots: those of database 0 come last. */
int row_compare_place(int64_t at_a, struct hf_slice key_a, unsigned database_a, int64_t at_b, struct hf_slice key_b,
                      unsigned database_b)
{
    int order = at_a < at_b ? -1 : at_a > at_b;

    if (order == 0)
        order = hf_slice_cmp(key_a, key_b);
    if (order == 0)
        order = (int)((database_a - 1) & (HF_DATABASES_MAX - 1)) - (int)((database_b - 1) & (HF_DATABASES_MAX - 1));
    return order;
}

static bool is_less(const struct row_heap *h, const struct row *a, const struct row *b)
{
    return row_compare_place(due_in(h, a), row_key(a), hash_database(a->hash), due_in(h, b), row_key(b),
                             hash_database(b->hash)) < 0;
}

/* The heap that rows of this expiry belong to. */
static struct row_heap *heap_of(const struct row_cache *c, int64_t expires_at_ms)
{
    return expires_at_ms > 0 ? (struct row_heap *)&c->due : leases_heap(c->leases, (uint64_t)-expires_at_ms);
}

static uint32_t *pos_in(const struct row_heap *h, struct row *r)
{
    return h->is_of_items ? &r->due_pos : &r->heap_pos;
}

static void place(struct row_heap *h, uint32_t pos, struct row *r)
{
    h->at[pos] = r;
    *pos_in(h, r) = pos;
}

static void fix(struct row_heap *h, struct row *r)
{
    uint32_t pos = *pos_in(h, r);

    while (pos > 1 && is_less(h, r, h->at[pos / 2])) {
        place(h, pos, h->at[pos / 2]);
        pos /= 2;
    }
    for (;;) {
        uint32_t child = pos * 2;

        if (child > h->n)
            break;
        if (child < h->n && is_less(h, h->at[child + 1], h->at[child]))
            child++;
        if (!is_less(h, h->at[child], r))
            break;
        place(h, pos, h->at[child]);
        pos = child;
    }
    place(h, pos, r);
}

static void insert(struct row_heap *h, struct row *r)
{
    if (h->n + 1 >= h->cap) {
        h->cap = h->cap ? h->cap * 2 : 4;
        h->at = hf_realloc(h->at, h->cap * sizeof h->at[0]);
    }
    place(h, ++h->n, r);
    fix(h, r);
}

static void take(struct row_heap *h, struct row *r)
{
    uint32_t pos = *pos_in(h, r);
    struct row *last = h->at[h->n--];

    if (last != r) {
        place(h, pos, last);
        fix(h, last);
    }
    *pos_in(h, r) = 0;
}

void heaps_insert(struct row_cache *c, struct row *r)
{
    if (row_expires(r) != 0)
        insert(heap_of(c, row_expires(r)), r);
    if (row_due(r) != 0)
        insert(&c->items, r);
}

void heaps_remove(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0)
        take(heap_of(c, row_expires(r)), r);
    if (r->due_pos != 0)
        take(&c->items, r);
}

void heaps_move(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0)
        heap_of(c, row_expires(r))->at[r->heap_pos] = r;
    if (r->due_pos != 0)
        c->items.at[r->due_pos] = r;
}

void heaps_refill_leases(struct row_cache *c)
{
    for (uint64_t i = 0; i >> c->keys.bits == 0; i++) {
        struct row *r = c->keys.cells[i].row;

        if (!r || r->heap_pos == 0 || row_expires(r) >= 0)
            continue;
        r->heap_pos = 0;
        insert(heap_of(c, row_expires(r)), r);
    }
}

void heaps_check(const struct row_cache *c, const struct row *r)
{
    HF_ASSERT((r->heap_pos != 0) == (!row_is_clean(r) && r->present && row_expires(r) != 0));
    HF_ASSERT((r->due_pos != 0) == (!row_is_clean(r) && row_due(r) != 0));
    if (r->heap_pos != 0) {
        const struct row_heap *h = heap_of(c, row_expires(r));

        HF_ASSERT(r->heap_pos <= h->n && h->at[r->heap_pos] == r);
        HF_ASSERT(r->heap_pos == 1 || !is_less(h, r, h->at[r->heap_pos / 2]));
    }
    if (r->due_pos != 0) {
        HF_ASSERT(r->due_pos <= c->items.n && c->items.at[r->due_pos] == r);
        HF_ASSERT(r->due_pos == 1 || !is_less(&c->items, r, c->items.at[r->due_pos / 2]));
    }
}
