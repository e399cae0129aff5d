/* sample.c: a partial Fisher-Yates shuffle of the ranks. The shuffled array is not materialized: a hash table holds
 * only the positions whose rank differs from their index. */
#include "types/sample.h"

#include "base/mem.h"

struct hf_sample_moved {
    uint64_t place_plus_1; /* 0 = a free bucket */
    uint64_t rank;
};

/* The bucket of this place, or the free one where it belongs. */
static struct hf_sample_moved *bucket_of(const struct hf_sample *s, uint64_t place)
{
    uint64_t i = (place * 0x9e3779b97f4a7c15u) >> 20;

    for (;; i++) {
        struct hf_sample_moved *m = &s->moved[i & (s->n_buckets - 1)];

        if (m->place_plus_1 == 0 || m->place_plus_1 == place + 1)
            return m;
    }
}

static uint64_t rank_at(const struct hf_sample *s, uint64_t place)
{
    const struct hf_sample_moved *m = bucket_of(s, place);

    return m->place_plus_1 == 0 ? place : m->rank;
}

/* Each rank given takes one bucket at most; half of them stay free. */
static void make_room(struct hf_sample *s)
{
    struct hf_sample old = *s;

    if (2 * s->n_given < s->n_buckets)
        return;
    s->n_buckets = old.n_buckets == 0 ? 16 : 2 * old.n_buckets;
    s->moved = hf_calloc(s->n_buckets, sizeof(*s->moved));
    for (uint64_t i = 0; i < old.n_buckets; i++) {
        if (old.moved[i].place_plus_1 != 0)
            *bucket_of(s, old.moved[i].place_plus_1 - 1) = old.moved[i];
    }
    hf_free(old.moved);
}

bool hf_sample_next(struct hf_sample *s, uint64_t *rank)
{
    uint64_t first = s->n_given, chosen;

    if (first == s->n)
        return false;
    make_room(s);
    chosen = first + hf_prng_below(s->prng, s->n - first);
    *rank = rank_at(s, chosen);
    /* What stood first takes the place of the chosen one; no one looks at the first place again. */
    *bucket_of(s, chosen) = (struct hf_sample_moved){.place_plus_1 = chosen + 1, .rank = rank_at(s, first)};
    s->n_given++;
    return true;
}

void hf_sample_free(struct hf_sample *s)
{
    hf_free(s->moved);
    s->moved = NULL;
    s->n_buckets = 0;
}
