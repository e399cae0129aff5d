/* recruit.c: chooses the idle node that replaces a lost voter. The result depends only on the arguments. */
#include "split/internal.h"

static bool is_permitted(const struct recruit_search *h, const char *machine)
{
    if (*h->map->shards[h->shard].machines)
        return hf_placement_lists(hf_slice_str(h->map->shards[h->shard].machines), machine);
    for (uint32_t id = 0; id < h->map->n_shards; id++)
        if (hf_placement_lists(hf_slice_str(h->map->shards[id].machines), machine))
            return false;
    return hf_placement_lists(h->spares, machine);
}

/* The machine of the lost voter counts too, because its idle nodes may not have been missed yet. */
static bool has_voter(const struct recruit_search *h, const char *machine)
{
    const struct hf_map_shard *own = &h->map->shards[h->shard];

    for (const struct hf_map_node *n = own->nodes; n < own->nodes + own->n_nodes; n++)
        if ((n->is_voter || n == h->voter) && strcmp(n->machine, machine) == 0)
            return true;
    return false;
}

/* A machine with learners and no voter may be at a distant site. Recruits and staged learners are temporary. */
static bool is_for_learners(const struct recruit_search *h, const struct hf_recruit *others, const char *machine)
{
    bool has_learner = false;

    for (uint32_t id = 0; id < h->map->n_shards; id++) {
        const struct hf_map_shard *shard = &h->map->shards[id];

        for (const struct hf_map_node *n = shard->nodes; n < shard->nodes + shard->n_nodes; n++) {
            if (strcmp(n->machine, machine) != 0)
                continue;
            if (n->is_voter)
                return false;
            has_learner |=
                n->store_id != others[id].store_id && !hf_placement_lists(hf_slice_str(shard->staged), n->name);
        }
    }
    return has_learner;
}

/* All shards of a lost machine copy at the same time. */
static bool has_space(const struct recruit_search *h, const struct hf_recruit *others, const struct hf_idle_node *idle)
{
    uint64_t needed = h->free_bytes_min + hf_space_for_copy(h->bytes);

    for (uint32_t id = 0; id < h->map->n_shards; id++) {
        const struct hf_map_node *other = split_find_store(&h->map->shards[id], others[id].store_id);

        if (other && !other->is_voter && strcmp(other->machine, idle->machine) == 0)
            needed += hf_space_for_copy(others[id].bytes);
    }
    return idle->free_bytes < 0 || (uint64_t)idle->free_bytes >= needed;
}

/* Lower is better, in the order of members/spare.c. */
static uint32_t rank_of(const struct recruit_search *h, const char *zone)
{
    const struct hf_map_shard *own = &h->map->shards[h->shard];
    uint32_t rank = 1;

    if (!*zone)
        return rank + HF_SHARD_NODES_MAX;
    for (const struct hf_map_node *n = own->nodes; n < own->nodes + own->n_nodes; n++)
        rank += n->is_voter && strcmp(n->zone, zone) == 0;
    return strcmp(zone, h->voter->zone) == 0 ? 0 : rank;
}

const char *recruit_choose(const struct recruit_search *h, struct hf_idle_node *out)
{
    const char *why = *h->map->shards[h->shard].machines
                          ? "the shard is pinned, and none of its other machines has a suitable idle node"
                          : "no suitable spare is connected, and no spare machine has a suitable idle node";
    struct hf_reader in = hf_reader(h->idle);
    struct hf_recruit others[HF_SHARDS_MAX];
    struct hf_idle_node idle;
    uint32_t best = UINT32_MAX, shard;

    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        others[id] = hf_recruit_find(h->recruits, id);
    while (survey_next_idle(&in, &idle)) {
        if (rank_of(h, idle.zone) >= best || idle.level < h->map->shards[h->shard].level ||
            !is_permitted(h, idle.machine) || has_voter(h, idle.machine) || is_for_learners(h, others, idle.machine) ||
            hf_map_find_node(h->map, hf_slice_str(idle.name), &shard))
            continue;
        if (has_space(h, others, &idle) &&
            survey_fits_topics(h->idle_topics, &idle, h->topics_bytes + h->free_bytes_min)) {
            best = rank_of(h, idle.zone);
            *out = idle;
        } else {
            why = "no spare machine has enough disk space for a copy of the shard";
        }
    }
    return best == UINT32_MAX ? why : NULL;
}
