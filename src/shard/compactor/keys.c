/* keys.c: see keys.h. Open addressing with linear probing; at most three quarters of the slots are used. */
#include "compactor/keys.h"

#include "base/hash.h"
#include "base/mem.h"

#define SLOTS_MIN 1024u

struct key_slot {
    struct hf_hash128 hash;
    int64_t end; /* the offset + 1; 0 = free */
};

/* Returns the slot with this hash, or the free one where it belongs. */
static struct key_slot *find(const struct key_map *m, struct hf_hash128 hash)
{
    uint32_t mask = m->n_slots - 1, i = (uint32_t)hash.low64 & mask;

    while (m->slots[i].end != 0 && (m->slots[i].hash.low64 != hash.low64 || m->slots[i].hash.high64 != hash.high64))
        i = (i + 1) & mask;
    return &m->slots[i];
}

static void grow(struct key_map *m)
{
    struct key_slot *old = m->slots;
    uint32_t n_old = m->n_slots;

    m->n_slots = n_old != 0 ? 2 * n_old : SLOTS_MIN;
    m->slots = hf_calloc(m->n_slots, sizeof *m->slots);
    for (uint32_t i = 0; i < n_old; i++)
        if (old[i].end != 0)
            *find(m, old[i].hash) = old[i];
    hf_free(old);
}

bool key_map_put(struct key_map *m, struct hf_slice key, int64_t offset)
{
    struct hf_hash128 hash = hf_hash128_seeded(key.ptr, key.len, m->seed);
    struct key_slot *slot;

    if (m->n < m->n_max && m->n >= m->n_slots / 4 * 3)
        grow(m);
    slot = find(m, hash);
    if (slot->end == 0 && m->n == m->n_max)
        return false;
    m->n += slot->end == 0;
    *slot = (struct key_slot){hash, offset + 1};
    return true;
}

int64_t key_map_get(const struct key_map *m, struct hf_slice key)
{
    return m->n != 0 ? find(m, hf_hash128_seeded(key.ptr, key.len, m->seed))->end - 1 : -1;
}

void key_map_free(struct key_map *m)
{
    hf_free(m->slots);
    *m = (struct key_map){0};
}
