/* tracked.c: the keys whose values clients may have kept, and who has: a hash table, and in it one of the holders for
 * each key, as the keys that all clients read have many. */
#include "redis/internal.h"
#include "redis/tracking.h"

#include "base/assert.h"
#include "base/mem.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define BUCKETS_MIN 4u
/* So few places may all be taken. */
#define PLACES_FULL 4u

uint64_t hf_net_tracked_hash(const struct hf_net_tracked *t, struct hf_slice key)
{
    return XXH3_64bits_withSeed(key.ptr, key.len, t->seed);
}

/* ---- holders --------------------------------------------------------------------------------------- */

/* The tracker's place, or the free one where it would be; NULL: there is none. */
static struct hf_net_holder *place_of(const struct hf_net_tracked_key *k, const struct hf_net_tracker *tracker)
{
    uint32_t mask = k->n_places - 1, at = (uint32_t)(((uintptr_t)tracker >> 4) * 0x9e3779b1u) & mask;

    for (uint32_t i = 0; i < k->n_places; i++, at = (at + 1) & mask)
        if (k->holders[at].tracker == tracker || k->holders[at].tracker == NULL)
            return &k->holders[at];
    return NULL;
}

static size_t places_bytes(const struct hf_net_tracked_key *k)
{
    return k->holders == &k->first ? 0 : k->n_places * sizeof *k->holders;
}

/* All that are there move to new places. */
static void resize(struct hf_net_tracked *t, struct hf_net_tracked_key *k, uint32_t n_places)
{
    struct hf_net_holder *before = k->holders, first = k->first;
    uint32_t n_before = k->n_places;

    t->bytes -= places_bytes(k);
    k->first = (struct hf_net_holder){0};
    k->n_places = n_places;
    k->holders = n_places == 1 ? &k->first : hf_calloc(n_places, sizeof *k->holders);
    t->bytes += places_bytes(k);
    for (uint32_t i = 0; i < n_before; i++) {
        const struct hf_net_holder *h = before == &k->first ? &first : &before[i];

        if (h->tracker)
            *place_of(k, h->tracker) = *h;
    }
    if (before != &k->first)
        hf_free(before);
}

static bool is_full(const struct hf_net_tracked_key *k)
{
    return k->n_places <= PLACES_FULL ? k->n == k->n_places : k->n >= k->n_places / 4 * 3;
}

/* ---- keys ------------------------------------------------------------------------------------------ */

static struct hf_net_tracked_part *part_of(const struct hf_net_tracked *t, uint64_t hash)
{
    return &t->parts[hash % HF_NET_TRACKED_PARTS];
}

static struct hf_net_tracked_key **bucket_of(const struct hf_net_tracked_part *p, uint64_t hash)
{
    return &p->buckets[(hash / HF_NET_TRACKED_PARTS) & p->mask];
}

static void grow(struct hf_net_tracked *t, struct hf_net_tracked_part *p)
{
    struct hf_net_tracked_part before = *p;
    uint32_t n = before.buckets ? before.mask + 1 : 0;

    p->mask = n ? 2 * n - 1 : BUCKETS_MIN - 1;
    p->buckets = hf_calloc(p->mask + 1, sizeof(struct hf_net_tracked_key *));
    t->bytes += (p->mask + 1 - n) * sizeof *p->buckets;
    for (uint32_t i = 0; i < n; i++) {
        for (struct hf_net_tracked_key *k = before.buckets[i], *next; k; k = next) {
            struct hf_net_tracked_key **at = bucket_of(p, k->hash);

            next = k->next;
            k->next = *at;
            *at = k;
        }
    }
    hf_free(before.buckets);
}

static void drop(struct hf_net_tracked *t, struct hf_net_tracked_key **at)
{
    struct hf_net_tracked_key *k = *at;

    *at = k->next;
    part_of(t, k->hash)->n--;
    t->n_all--;
    if (k->era == t->era) {
        t->n_keys--;
        t->n_holders -= k->n;
    }
    for (uint32_t i = 0; i < k->n_places; i++)
        if (k->holders[i].tracker)
            hf_net_tracker_release(k->holders[i].tracker);
    t->bytes -= sizeof *k + k->len + places_bytes(k);
    if (k->holders != &k->first)
        hf_free(k->holders);
    hf_free(k);
}

/* Where it stands, or would. What is left of an earlier era is gone then. */
static struct hf_net_tracked_key **find(struct hf_net_tracked *t, struct hf_slice key, uint64_t hash)
{
    struct hf_net_tracked_key **at = bucket_of(part_of(t, hash), hash);

    while (*at && ((*at)->hash != hash || !hf_slice_eq(hf_net_tracked_name(*at), key)))
        at = &(*at)->next;
    if (*at && (*at)->era != t->era)
        drop(t, at);
    else if (*at)
        return at;
    while (*at)
        at = &(*at)->next;
    return at;
}

struct hf_net_tracked_key *hf_net_tracked_find(struct hf_net_tracked *t, struct hf_slice key)
{
    uint64_t hash = hf_net_tracked_hash(t, key);

    return t->parts && part_of(t, hash)->buckets ? *find(t, key, hash) : NULL;
}

void hf_net_tracked_add(struct hf_net_tracked *t, struct hf_slice key, struct hf_net_tracker *tracker, uint64_t after)
{
    uint64_t hash = hf_net_tracked_hash(t, key);
    struct hf_net_tracked_key **at, *k;
    struct hf_net_tracked_part *p;
    struct hf_net_holder *h;

    if (!t->parts)
        t->parts = hf_calloc(HF_NET_TRACKED_PARTS, sizeof *t->parts);
    p = part_of(t, hash);
    if (!p->buckets || p->n > p->mask)
        grow(t, p);
    at = find(t, key, hash);
    if (!*at) {
        k = hf_calloc(1, sizeof *k + key.len);
        *k = (struct hf_net_tracked_key){
            .hash = hash, .era = t->era, .len = (uint32_t)key.len, .n_places = 1, .holders = &k->first};
        if (key.len != 0)
            memcpy(k->name, key.ptr, key.len);
        *at = k;
        p->n++;
        t->n_all++;
        t->n_keys++;
        t->bytes += sizeof *k + k->len;
    }
    k = *at;
    h = place_of(k, tracker);
    /* It may hold more than one answer about this key: the oldest counts. */
    if (h && h->tracker) {
        h->after = after < h->after ? after : h->after;
        return;
    }
    if (is_full(k)) {
        resize(t, k, 2 * k->n_places);
        h = place_of(k, tracker);
    }
    HF_ASSERT(h);
    *h = (struct hf_net_holder){tracker, after};
    tracker->n_users++;
    k->n++;
    t->n_holders++;
}

void hf_net_tracked_shrink(struct hf_net_tracked *t, struct hf_net_tracked_key *k)
{
    uint32_t n = 0, n_places = 1;

    for (uint32_t i = 0; i < k->n_places; i++)
        n += k->holders[i].tracker != NULL;
    if (k->era == t->era)
        t->n_holders -= k->n - n;
    k->n = n;
    if (n == 0) {
        struct hf_net_tracked_key **at = bucket_of(part_of(t, k->hash), k->hash);

        while (*at != k)
            at = &(*at)->next;
        drop(t, at);
        return;
    }
    while (n > (n_places <= PLACES_FULL ? n_places : n_places / 4 * 3))
        n_places *= 2;
    resize(t, k, n_places);
}

/* ---- all of them ------------------------------------------------------------------------------------- */

/* The next bucket that has some. */
static struct hf_net_tracked_key **move_hand(struct hf_net_tracked *t)
{
    struct hf_net_tracked_part *p = &t->parts[t->part];

    if (p->n != 0 && ++t->bucket <= p->mask)
        return &p->buckets[t->bucket];
    t->part = (t->part + 1) % HF_NET_TRACKED_PARTS;
    t->bucket = UINT32_MAX; /* before the first one */
    return NULL;
}

struct hf_net_tracked_key *hf_net_tracked_any(struct hf_net_tracked *t)
{
    struct hf_net_tracked_key **at;

    HF_ASSERT(t->n_all != 0);
    do
        at = move_hand(t);
    while (!at || !*at);
    t->bucket--; /* there may be more */
    return *at;
}

void hf_net_tracked_forget(struct hf_net_tracked *t)
{
    t->era++;
    t->n_keys = t->n_holders = 0;
}

void hf_net_tracked_sweep(struct hf_net_tracked *t, uint32_t n_max)
{
    if (!t->parts)
        return;
    for (uint32_t n = 0; n < n_max; n++) {
        struct hf_net_tracked_key **at = move_hand(t), *next;

        for (struct hf_net_tracked_key *k = at ? *at : NULL; k; k = next) {
            bool has_left = false;

            next = k->next;
            n++;
            for (uint32_t i = 0; i < k->n_places; i++) {
                struct hf_net_tracker *holder = k->holders[i].tracker;

                if (!holder || (k->era == t->era && hf_net_tracker_is_on(holder)))
                    continue;
                k->holders[i].tracker = NULL;
                hf_net_tracker_release(holder);
                has_left = true;
            }
            if (has_left)
                hf_net_tracked_shrink(t, k);
        }
    }
}

void hf_net_tracked_free(struct hf_net_tracked *t)
{
    for (uint32_t i = 0; t->parts && i < HF_NET_TRACKED_PARTS; i++) {
        struct hf_net_tracked_part *p = &t->parts[i];

        for (uint32_t k = 0; p->buckets && k <= p->mask; k++)
            while (p->buckets[k])
                drop(t, &p->buckets[k]);
        t->bytes -= p->buckets ? (p->mask + 1) * sizeof *p->buckets : 0;
        hf_free(p->buckets);
    }
    hf_free(t->parts);
    t->parts = NULL;
    HF_ASSERT(t->bytes == 0);
}
