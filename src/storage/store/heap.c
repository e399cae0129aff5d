/* heap.c: the heaps of expiring rows, ordered by (expiry, key). The database's indexes do not cover uncommitted
 * changes, so every changed or frozen row with an expiry, a lease or expiring items is in a heap. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"

/* It exists only while it has rows. */
struct due_owner {
    struct hf_table_link link;
    struct owned_heap rows;
};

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

static struct due_owner *find_owner(const struct due_rows *d, uint64_t owner)
{
    struct due_owner *o = hf_table_find(&d->by_owner, hf_hash64(&owner, sizeof owner, d->seed));

    while (o && o->rows.owner != owner)
        o = hf_table_find_next(&o->link);
    return o;
}

static void free_owner(struct due_owner *o)
{
    hf_heap_free(&o->rows.items);
    hf_free(o);
}

typedef void heap_change(struct hf_heap *h, const struct hf_heap_order *order, void *item);

static void change_owned(heap_change *how, struct due_rows *d, uint64_t owner, const struct hf_heap_order *order,
                         struct row *r)
{
    struct due_owner *o = find_owner(d, owner);

    if (!o) {
        if (d->by_owner.n == 0)
            d->seed = r->hash; /* a secret, because the root's clients can choose any owner */
        o = hf_calloc(1, sizeof *o);
        o->rows.owner = owner;
        hf_table_add(&d->by_owner, &o->link, hf_hash64(&owner, sizeof owner, d->seed));
    }
    how(&o->rows.items, order, r);
    r = hf_heap_first(&o->rows.items);
    owners_update(&d->owners, &o->rows, !r ? 0 : order == &by_expiry ? row_expires(r) : row_due(r));
    if (!r) {
        hf_table_remove(&d->by_owner, &o->link);
        free_owner(o);
    }
}

static struct hf_heap *heap_in(const struct due_rows *d, const struct row *r)
{
    uint64_t owner = owner_of_key(row_key(r));

    return owner != 0 ? &find_owner(d, owner)->rows.items : (struct hf_heap *)&d->plain;
}

/* The row must have an expiry or a lease. */
static struct hf_heap *heap_of(const struct row_cache *c, const struct row *r)
{
    return row_expires(r) > 0 ? heap_in(&c->due, r) : leases_heap(c->leases, (uint64_t)-row_expires(r));
}

static inline void change(heap_change *how, struct due_rows *d, const struct hf_heap_order *order, struct row *r)
{
    uint64_t owner = owner_of_key(row_key(r));

    if (owner == 0)
        how(&d->plain, order, r);
    else
        change_owned(how, d, owner, order, r);
}

void heaps_insert(struct row_cache *c, struct row *r)
{
    if (row_expires(r) > 0)
        change(hf_heap_insert, &c->due, &by_expiry, r);
    else if (row_expires(r) < 0)
        hf_heap_insert(heap_of(c, r), &by_expiry, r);
    if (row_due(r) != 0)
        change(hf_heap_insert, &c->items, &by_item_expiry, r);
}

void heaps_remove(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0 && row_expires(r) > 0)
        change(hf_heap_remove, &c->due, &by_expiry, r);
    else if (r->heap_pos != 0)
        hf_heap_remove(heap_of(c, r), &by_expiry, r);
    if (r->due_pos != 0)
        change(hf_heap_remove, &c->items, &by_item_expiry, r);
}

void heaps_move(struct row_cache *c, struct row *r)
{
    if (r->heap_pos != 0)
        heap_of(c, r)->at[r->heap_pos] = r;
    if (r->due_pos != 0)
        heap_in(&c->items, r)->at[r->due_pos] = r;
}

static void free_rows(struct due_rows *d)
{
    for (uint32_t i = 1; i <= d->owners.n; i++)
        free_owner(HF_CONTAINER_OF(d->owners.at[i], struct due_owner, rows));
    hf_heap_free(&d->plain);
    hf_heap_free(&d->owners);
    hf_table_free(&d->by_owner);
}

void heaps_free(struct row_cache *c)
{
    free_rows(&c->due);
    free_rows(&c->items);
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
    HF_ASSERT(r->due_pos == 0 || hf_heap_holds(heap_in(&c->items, r), &by_item_expiry, r));
}
