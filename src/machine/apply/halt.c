/* halt.c: see halt.h. */
#include "apply/halt.h"

#include "apply/internal.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "placement/fork.h"

static bool is_in_child(const struct hf_map *map, uint32_t shard, uint64_t store_id)
{
    if (!map || !map->split.is_pending || map->split.parent != shard)
        return false;
    for (uint32_t i = 0; i < map->shards[map->n_shards].n_nodes; i++)
        if (map->shards[map->n_shards].nodes[i].store_id == store_id)
            return true;
    return false;
}

struct hf_halt *halt_check(struct hf_state *st)
{
    uint64_t split_index = st->halting.store_id != 0 ? hf_fork_split_index(st->store) : 0;
    struct hf_map *map = split_index != 0 ? hf_stored_map(st->store) : NULL;
    const struct hf_store_meta *meta = hf_store_meta(st->store);
    struct hf_halt *halt;

    st->is_halted =
        is_in_child(map, st->halting.shard, st->halting.store_id) && st->halting.can_fork(map, meta->configuration);
    if (!st->is_halted) {
        hf_free(map);
        return NULL;
    }
    halt = hf_calloc(1, sizeof *halt);
    *halt = (struct hf_halt){
        .index = meta->applied_index, .term = meta->applied_term, .split_index = split_index, .map = map};
    hf_buf_put(&halt->configuration, meta->configuration.ptr, meta->configuration.len);
    return halt;
}

void halt_free(struct hf_halt *halt)
{
    if (!halt)
        return;
    hf_buf_free(&halt->configuration);
    hf_free(halt->map);
    hf_free(halt);
}

void halt_report(struct state_job *j)
{
    struct halting *h = &j->st->halting;

    halt_free(h->halt);
    h->halt = j->halt;
    h->database = j->database;
    j->halt = NULL;
    if (!j->st->is_closing)
        h->on_halt(h->data);
}

void hf_state_halt_for(struct hf_state *st, uint64_t store_id, uint32_t shard,
                       bool (*can_fork)(const struct hf_map *map, struct hf_slice configuration),
                       void (*on_halt)(void *data), void *data)
{
    st->halting =
        (struct halting){.store_id = store_id, .shard = shard, .can_fork = can_fork, .on_halt = on_halt, .data = data};
    if (!st->is_blank)
        st->halting.halt = halt_check(st);
}

const struct hf_halt *hf_state_halt(const struct hf_state *st)
{
    return st->halting.database == st->database ? st->halting.halt : NULL;
}
