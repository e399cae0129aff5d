/* map.c: queries and changes of a map in memory. */
#include "map/map.h"

#include "base/assert.h"
#include "base/mem.h"

static size_t bytes_for(uint32_t n_shards)
{
    return sizeof(struct hf_map) + (n_shards + 1) * sizeof(struct hf_map_shard);
}

struct hf_map *hf_map_new(void)
{
    struct hf_map *m = hf_calloc(1, bytes_for(1));

    m->n_shards = 1;
    return m;
}

struct hf_map *hf_map_copy(const struct hf_map *m)
{
    return memcpy(hf_malloc(bytes_for(m->n_shards)), m, bytes_for(m->n_shards));
}

struct hf_map *hf_map_finish_split(struct hf_map *m)
{
    HF_ASSERT(m->split.is_pending && m->n_shards < HF_SHARDS_MAX);
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++)
        if (hf_slots_have(&m->split.slots, slot))
            m->owners[slot] = (uint8_t)m->n_shards;
    memset(&m->split, 0, sizeof m->split);
    m = hf_realloc(m, bytes_for(m->n_shards + 1));
    memset(&m->shards[++m->n_shards], 0, sizeof *m->shards);
    return m;
}

void hf_map_slots_of(const struct hf_map *m, uint32_t shard, struct hf_slots *out)
{
    *out = (struct hf_slots){0};
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++)
        if (m->owners[slot] == shard)
            hf_slots_add(out, slot);
}

const struct hf_map_node *hf_map_find_node(const struct hf_map *m, struct hf_slice name, uint32_t *shard)
{
    for (uint32_t id = hf_map_n_listed(m); id-- > 0;) {
        for (uint32_t i = 0; i < m->shards[id].n_nodes; i++) {
            if (hf_slice_eq(name, hf_slice_str(m->shards[id].nodes[i].name))) {
                *shard = id;
                return &m->shards[id].nodes[i];
            }
        }
    }
    return NULL;
}
