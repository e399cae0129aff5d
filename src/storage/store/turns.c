/* turns.c: see turns.h. */
#include "store/turns.h"

void round_count(struct round *r, uint64_t owner, unsigned n, int64_t at_ms)
{
    if (r->deleted.total == 0)
        r->first_ms = at_ms;
    hf_tally_add(&r->deleted, owner, n);
    if (hf_tally_of(&r->deleted, owner) == TURN_DELETIONS && ++r->n_resting == RESTING_MAX)
        round_end(r);
}

void round_end(struct round *r)
{
    hf_tally_clear(&r->deleted);
    r->n_resting = 0;
}

static bool is_before(const void *a, const void *b)
{
    const struct owned_heap *x = a, *y = b;

    return x->first != y->first ? x->first < y->first : x->owner < y->owner;
}

static const struct hf_heap_order by_first = {is_before, offsetof(struct owned_heap, position)};

void owners_update(struct hf_heap *owners, struct owned_heap *h, int64_t first)
{
    h->first = first;
    if (h->items.n == 0)
        hf_heap_remove(owners, &by_first, h);
    else if (h->position == 0)
        hf_heap_insert(owners, &by_first, h);
    else
        hf_heap_update(owners, &by_first, h);
}

/* It descends only below resting owners. */
static const struct owned_heap *first_from(const struct hf_heap *owners, uint32_t position, const struct round *r)
{
    const struct owned_heap *left, *right, *h = position <= owners->n ? owners->at[position] : NULL;

    if (!h || !round_rests(r, h->owner))
        return h;
    left = first_from(owners, 2 * position, r);
    right = first_from(owners, 2 * position + 1, r);
    return !left || (right && is_before(right, left)) ? right : left;
}

void *owners_first(const struct hf_heap *owners, const struct round *r)
{
    const struct owned_heap *h = first_from(owners, 1, r);

    return h ? hf_heap_first(&h->items) : NULL;
}
