/* trail.c: see trail.h. Element i of `totals` is the sum over the first i indexes, so a range is one subtraction. */
#include "integrity/trail.h"

#include "base/buf.h"
#include "base/mem.h"

#define OFFERED_INDEXES (HF_TRAIL_INDEXES / 4 * 3)

static void ring_add(struct hf_trail_ring *r, uint64_t cap_max, uint64_t value)
{
    if (r->n_added == r->cap && r->cap < cap_max) {
        r->cap = r->cap ? 2 * r->cap : 16;
        r->at = hf_realloc(r->at, r->cap * sizeof r->at[0]);
    }
    r->at[r->n_added++ & (r->cap - 1)] = value;
}

static bool ring_get(const struct hf_trail_ring *r, uint64_t position, uint64_t *value)
{
    if (position >= r->n_added || r->n_added - position > r->cap)
        return false;
    *value = r->at[position & (r->cap - 1)];
    return true;
}

/* The finalizer of splitmix64. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

static uint64_t summand(uint64_t index, const uint8_t digest[16])
{
    return mix(mix(mix(index) ^ hf_load_u64(digest)) ^ hf_load_u64(digest + 8));
}

void hf_trail_clear(struct hf_trail *t)
{
    hf_free(t->totals.at);
    hf_free(t->marks.at);
    *t = (struct hf_trail){0};
}

void hf_trail_add(struct hf_trail *t, uint64_t index, const uint8_t digest[16])
{
    uint64_t value = summand(index, digest), total = 0;

    if (t->last == 0 || index != t->last + 1) {
        hf_trail_clear(t);
        if (index == 0)
            return;
        t->start = index;
        ring_add(&t->totals, HF_TRAIL_INDEXES, 0);
    }
    (void)ring_get(&t->totals, index - t->start, &total);
    ring_add(&t->totals, HF_TRAIL_INDEXES, total + value);
    if (index % HF_TRAIL_MARK_EVERY == 0)
        ring_add(&t->marks, HF_TRAIL_MARKS, value);
    t->last = index;
}

bool hf_trail_sum(const struct hf_trail *t, struct hf_range range, uint64_t *sum)
{
    uint64_t before, after;

    if (range.from == 0 || range.from < t->start || range.from > range.to || range.to > t->last)
        return false;
    if (ring_get(&t->totals, range.from - t->start, &before) && ring_get(&t->totals, range.to - t->start + 1, &after)) {
        *sum = after - before;
        return true;
    }
    return range.from == range.to && range.to % HF_TRAIL_MARK_EVERY == 0 &&
           ring_get(&t->marks, (range.to - t->start) / HF_TRAIL_MARK_EVERY, sum);
}

bool hf_trail_has(const struct hf_trail *t, uint64_t index, const uint8_t digest[16])
{
    uint64_t sum;

    return hf_trail_sum(t, (struct hf_range){index, index}, &sum) && sum == summand(index, digest);
}

struct hf_range hf_trail_offer(const struct hf_trail *t)
{
    return (struct hf_range){t->last - t->start > OFFERED_INDEXES ? t->last - OFFERED_INDEXES : t->start, t->last};
}
