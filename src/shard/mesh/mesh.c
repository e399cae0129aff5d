/* mesh.c: the map, the dispatchers and the listeners. */
#include "mesh/mesh.h"

#include "base/assert.h"
#include "base/mem.h"

struct hf_mesh {
    struct hf_mesh_parts parts;
    struct hf_list listeners;
};

struct hf_mesh *hf_mesh_open(const struct hf_mesh_parts *parts)
{
    struct hf_mesh *m = hf_calloc(1, sizeof *m);

    m->parts = *parts;
    return m;
}

void hf_mesh_close(struct hf_mesh *m)
{
    hf_free(m);
}

void hf_mesh_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_mesh *m = data;

    (void)value;
    if (!hf_slice_is(name, HF_SETTING_MAP))
        return;
    HF_LIST_EACH (struct hf_mesh_listener, listener, &m->listeners, in_mesh)
        listener->cb(listener->data);
}

const struct hf_map *hf_mesh_map(const struct hf_mesh *m)
{
    return hf_state_map(m->parts.state);
}

uint32_t hf_mesh_shard(const struct hf_mesh *m)
{
    return hf_consensus_shard(m->parts.consensus);
}

struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard)
{
    HF_ASSERT(shard == hf_mesh_shard(m));
    return m->parts.dispatcher;
}

bool hf_mesh_reaches_leader(const struct hf_mesh *m, uint32_t shard)
{
    return shard == hf_mesh_shard(m) && hf_consensus_hears_leader(m->parts.consensus);
}

void hf_mesh_add_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    hf_list_append(&m->listeners, &listener->in_mesh);
}

void hf_mesh_remove_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    hf_list_remove(&m->listeners, &listener->in_mesh);
}
