/* tracked.c: the table of keys that clients may have cached. Each key has its own open-addressing set of holders,
 * because a key that all clients read has many. */
#include "notify/internal.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"

/* With more buckets than this for each key, the table is rebuilt. */
#define SPARSE_BUCKETS 1024u
/* A set of up to this many places may be completely full. */
#define PLACES_FULL 4u

uint64_t hf_notify_tracked_hash(const struct hf_notify_tracked *t, struct hf_slice key)
{
    return hf_hash64(key.ptr, key.len, t->seed);
}

/* ---- holders --------------------------------------------------------------------------------------- */

/* Returns the tracker's place or the free place for it, or NULL if there is neither. */
static struct hf_notify_holder *place_of(const struct hf_notify_tracked_key *k, const struct hf_notify_tracker *tracker)
{
    uint32_t mask = k->n_places - 1, at = (uint32_t)(((uintptr_t)tracker >> 4) * 0x9e3779b1u) & mask;

    for (uint32_t i = 0; i < k->n_places; i++, at = (at + 1) & mask)
        if (k->holders[at].tracker == tracker || k->holders[at].tracker == NULL)
            return &k->holders[at];
    return NULL;
}

static size_t places_bytes(const struct hf_notify_tracked_key *k)
{
    return k->holders == &k->first ? 0 : k->n_places * sizeof *k->holders;
}

/* Rehashes the holders. */
static void resize(struct hf_notify_tracked *t, struct hf_notify_tracked_key *k, uint32_t n_places)
{
    struct hf_notify_holder *before = k->holders, first = k->first;
    uint32_t n_before = k->n_places;

    t->bytes -= places_bytes(k);
    k->first = (struct hf_notify_holder){0};
    k->n_places = n_places;
    k->holders = n_places == 1 ? &k->first : hf_calloc(n_places, sizeof *k->holders);
    t->bytes += places_bytes(k);
    for (uint32_t i = 0; i < n_before; i++) {
        const struct hf_notify_holder *h = before == &k->first ? &first : &before[i];

        if (h->tracker)
            *place_of(k, h->tracker) = *h;
    }
    if (before != &k->first)
        hf_free(before);
}

static bool is_full(const struct hf_notify_tracked_key *k)
{
    return k->n_places <= PLACES_FULL ? k->n == k->n_places : k->n >= k->n_places / 4 * 3;
}

/* ---- keys ------------------------------------------------------------------------------------------ */

static void drop(struct hf_notify_tracked *t, struct hf_notify_tracked_key *k)
{
    hf_table_remove(&t->table, &k->link);
    if (k->era == t->era) {
        t->n_keys--;
        t->n_holders -= k->n;
    }
    for (uint32_t i = 0; i < k->n_places; i++)
        if (k->holders[i].tracker)
            hf_notify_tracker_release(k->holders[i].tracker);
    t->bytes -= sizeof *k + k->len + places_bytes(k);
    if (k->holders != &k->first)
        hf_free(k->holders);
    hf_free(k);
}

/* Frees the key if it is left over from an earlier era. */
static struct hf_notify_tracked_key *find(struct hf_notify_tracked *t, struct hf_slice key, uint64_t hash)
{
    struct hf_notify_tracked_key *k = hf_table_find(&t->table, hash);

    while (k && !hf_slice_eq(hf_notify_tracked_name(k), key))
        k = hf_table_find_next(&k->link);
    if (!k || k->era == t->era)
        return k;
    drop(t, k);
    return NULL;
}

struct hf_notify_tracked_key *hf_notify_tracked_find(struct hf_notify_tracked *t, struct hf_slice key)
{
    return find(t, key, hf_notify_tracked_hash(t, key));
}

void hf_notify_tracked_add(struct hf_notify_tracked *t, struct hf_slice key, struct hf_notify_tracker *tracker,
                           uint64_t after)
{
    uint64_t hash = hf_notify_tracked_hash(t, key);
    struct hf_notify_tracked_key *k = find(t, key, hash);
    struct hf_notify_holder *h;

    if (!k) {
        k = hf_calloc(1, sizeof *k + key.len);
        *k = (struct hf_notify_tracked_key){
            .era = t->era, .len = (uint32_t)key.len, .n_places = 1, .holders = &k->first};
        if (key.len != 0)
            memcpy(k->name, key.ptr, key.len);
        hf_table_add(&t->table, &k->link, hash);
        hf_payer_take_over(HF_PAYER_NODE, t->table.buckets);
        t->n_keys++;
        t->bytes += sizeof *k + k->len;
    }
    h = place_of(k, tracker);
    /* The client may have cached several replies for this key; the oldest one counts. */
    if (h && h->tracker) {
        h->after = after < h->after ? after : h->after;
        return;
    }
    if (is_full(k)) {
        resize(t, k, 2 * k->n_places);
        h = place_of(k, tracker);
    }
    HF_ASSERT(h);
    *h = (struct hf_notify_holder){tracker, after};
    tracker->n_users++;
    k->n++;
    t->n_holders++;
}

void hf_notify_tracked_shrink(struct hf_notify_tracked *t, struct hf_notify_tracked_key *k)
{
    uint32_t n = 0, n_places = 1;

    for (uint32_t i = 0; i < k->n_places; i++)
        n += k->holders[i].tracker != NULL;
    if (k->era == t->era)
        t->n_holders -= k->n - n;
    k->n = n;
    if (n == 0) {
        drop(t, k);
        return;
    }
    while (n > (n_places <= PLACES_FULL ? n_places : n_places / 4 * 3))
        n_places *= 2;
    resize(t, k, n_places);
}

/* ---- all of them ------------------------------------------------------------------------------------- */

/* Returns the first key in the bucket at the hand, or NULL, and advances the hand. The table must have buckets. */
static struct hf_notify_tracked_key *move_hand(struct hf_notify_tracked *t)
{
    if (t->hand >= t->table.n_buckets)
        t->hand = 0;
    return (struct hf_notify_tracked_key *)t->table.buckets[t->hand++];
}

struct hf_notify_tracked_key *hf_notify_tracked_any(struct hf_notify_tracked *t)
{
    struct hf_notify_tracked_key *k;

    HF_ASSERT(t->table.n != 0);
    do
        k = move_hand(t);
    while (!k);
    t->hand--; /* the bucket may have more keys */
    return k;
}

/* A table never shrinks by itself, and in a sparse one each eviction would scan many empty buckets. */
static void rebuild(struct hf_notify_tracked *t)
{
    struct hf_table old = t->table;

    t->table = (struct hf_table){0};
    for (struct hf_table_link *link = hf_table_first(&old), *next; link; link = next) {
        next = hf_table_next(&old, link);
        hf_table_add(&t->table, link, link->hash);
    }
    hf_table_free(&old);
}

void hf_notify_tracked_forget(struct hf_notify_tracked *t)
{
    t->era++;
    t->n_keys = t->n_holders = 0;
}

void hf_notify_tracked_sweep(struct hf_notify_tracked *t, uint32_t n_max)
{
    if (t->table.n < t->table.n_buckets / SPARSE_BUCKETS)
        rebuild(t);
    for (uint32_t n = 0; n < n_max && t->table.n != 0; n++) {
        for (struct hf_notify_tracked_key *k = move_hand(t), *next; k; k = next) {
            bool has_left = false;

            next = (struct hf_notify_tracked_key *)k->link.next;
            n += 1 + k->n_places / 64;
            for (uint32_t i = 0; i < k->n_places; i++) {
                struct hf_notify_tracker *holder = k->holders[i].tracker;

                if (!holder || (k->era == t->era && hf_notify_tracker_is_on(holder)))
                    continue;
                k->holders[i].tracker = NULL;
                hf_notify_tracker_release(holder);
                has_left = true;
            }
            if (has_left)
                hf_notify_tracked_shrink(t, k);
        }
    }
}

void hf_notify_tracked_free(struct hf_notify_tracked *t)
{
    while (t->table.n != 0)
        drop(t, hf_notify_tracked_any(t));
    hf_table_free(&t->table);
    HF_ASSERT(t->bytes == 0);
}
