/* median.c: chooses the shard to split, and the slots of its child. See layout.h.
 *
 * Each slot counts with a small size and rate besides its measured ones, and near ties go by the number of slots. A
 * cluster with little or evenly spread data is therefore divided into equal ranges, which also suit its future data. */
#include "rebalance/layout.h"

#define SLOT_BYTES 2048.0
#define SLOT_RATE  0.25 /* commands per second */
#define TOLERANCE  0.8  /* a choice by slots is kept if it is this good, relative to the best one */

static double bytes_of_slot(const struct layout *y, uint32_t slot)
{
    return SLOT_BYTES + (y->goal->use ? (double)y->goal->use->bytes[slot] : 0);
}

double layout_weigh(const struct layout *y, const struct hf_slots *slots)
{
    double bytes = 0;

    if (!y->goal->use)
        return SLOT_BYTES * hf_slots_count(slots);
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++)
        bytes += hf_slots_have(slots, slot) ? bytes_of_slot(y, slot) : 0;
    return bytes;
}

/* Each side gets two slots if possible, because a shard with one counts as a tenant's. */
static void find_median(const struct layout *y, struct shard *s)
{
    double upper = 0, of_half = 0;

    s->median = (struct median){.total = layout_weigh(y, &s->slots)};
    for (uint32_t slot = HF_KEY_SLOTS - 1, n = 0; n + 1 < s->n_slots; slot--) {
        double lesser;

        if (!hf_slots_have(&s->slots, slot))
            continue;
        upper += bytes_of_slot(y, slot);
        lesser = 2 * upper < s->median.total ? upper : s->median.total - upper;
        if (++n == s->n_slots / 2)
            of_half = lesser;
        if (lesser > s->median.lesser && n >= 2 && n + 2 <= s->n_slots)
            s->median = (struct median){s->median.total, lesser, n};
    }
    if (of_half >= TOLERANCE * s->median.lesser)
        s->median = (struct median){s->median.total, of_half, s->n_slots / 2};
}

static double rate_of(const struct shard *s)
{
    return s->rate + SLOT_RATE * s->n_slots;
}

/* A split gains what the smaller side takes off the larger one, so a shard that is one large tag gains little. */
uint32_t layout_choose_split(struct layout *y, struct hf_slots *gift)
{
    double gains[HF_SHARDS_MAX] = {0}, bytes = 0, rate = 0, best = 0;
    uint32_t chosen = NONE;

    for (struct shard *s = y->shards; s < y->shards + y->n_shards; s++) {
        if (!shard_is_ordinary(s))
            continue;
        if (s->median.n_upper == 0)
            find_median(y, s);
        bytes += s->median.total;
        rate += rate_of(s);
    }
    for (uint32_t k = 0; k < y->n_shards; k++) {
        const struct shard *s = &y->shards[k];
        double by_size, by_rate;

        if (!shard_is_ordinary(s))
            continue;
        by_size = s->median.total / bytes;
        by_rate = s->rate / rate;
        gains[k] = (by_size > by_rate ? by_size : by_rate) * s->median.lesser / s->median.total;
        best = gains[k] > best ? gains[k] : best;
    }
    for (uint32_t k = 0; k < y->n_shards; k++)
        if (gains[k] > TOLERANCE * best && (chosen == NONE || y->shards[k].n_slots > y->shards[chosen].n_slots))
            chosen = k;
    for (uint32_t slot = HF_KEY_SLOTS - 1, n = chosen != NONE ? y->shards[chosen].median.n_upper : 0; n != 0; slot--) {
        if (hf_slots_have(&y->shards[chosen].slots, slot)) {
            hf_slots_add(gift, slot);
            n--;
        }
    }
    return chosen;
}
