/* admit.c: decides which nodes of other shards may have a link (R220).
 *
 * Commands go only to the incarnation of a shard that the map names, or to one with a higher generation, which a
 * recovery has made. A node that dials is refused if its generation is lower. With the same generation and another
 * incarnation it is the child of a canceled split, or this node's map is old. It is then admitted to exchange maps. */
#include "map/recovery.h"
#include "members/refusals.h"
#include "mesh/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SENDER " #%016" PRIx64 /* the incarnation of a refusing shard, or the one that it has replaced */

static bool is_listed(const struct hf_map *map, uint32_t shard, const uint8_t incarnation[16])
{
    return map != NULL && shard < hf_map_n_listed(map) && memcmp(map->shards[shard].incarnation, incarnation, 16) == 0;
}

void hf_mesh_introduce(struct hf_mesh *m)
{
    const struct hf_map *maps[] = {m->map, hf_state_map(m->parts.state)};
    uint32_t shard = hf_mesh_shard(m);
    const struct hf_hello *self = hf_peers_self(m->peers);
    struct hf_recovery recovery = hf_recovery_find(hf_state_settings(m->parts.state));
    uint32_t generation = self->generation;

    if (recovery.generation > generation && memcmp(recovery.incarnation, self->incarnation, 16) == 0)
        generation = recovery.generation; /* no map has it yet */
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        if (is_listed(maps[i], shard, self->incarnation) && maps[i]->shards[shard].generation > generation)
            generation = maps[i]->shards[shard].generation;
    hf_peers_set_shard(m->peers, shard, generation);
}

bool hf_mesh_is_current(const struct hf_mesh *m, const struct hf_hello *hello)
{
    const struct other *o = m->others[hello->shard];

    /* A child must be able to report to shard 0, and to learn of its cancellation. */
    if (m->map == NULL || hello->shard >= m->map->n_shards)
        return true;
    return o != NULL && memcmp(o->incarnation, hello->incarnation, sizeof o->incarnation) == 0;
}

/* A node that the map does not list may be newer than the map. As among members, any node's certificate will do. */
static bool is_certified(const struct hf_mesh *m, const struct hf_link *link, char *why, size_t why_size)
{
    const struct hf_hello *theirs = hf_link_hello(link);
    const struct hf_map_shard *s;

    if (m->map == NULL || theirs->shard >= hf_map_n_listed(m->map))
        return true;
    s = &m->map->shards[theirs->shard];
    for (const struct hf_map_node *n = s->nodes; n < s->nodes + s->n_nodes; n++) {
        if (n->id != theirs->node_id || !*n->name || hf_link_certifies(link, n->name, n->machine))
            continue;
        snprintf(why, why_size, "the certificate is not for node %s of shard %" PRIu32, n->name, theirs->shard);
        return false;
    }
    return true;
}

/* A shard that was restored twice has one incarnation and one member id, but two store ids. */
static bool is_second_copy(const struct hf_map *map, const struct hf_hello *theirs)
{
    const struct hf_map_shard *s;

    if (!is_listed(map, theirs->shard, theirs->incarnation))
        return false;
    s = &map->shards[theirs->shard];
    for (const struct hf_map_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
        if (n->id == theirs->node_id && n->store_id != 0 && n->store_id != theirs->store_id)
            return true;
    return false;
}

/* Whether the address of shard 0 has a node that was never part of it, nor recovered from it. */
static bool is_new_cluster(const struct other *dialed, const struct hf_hello *theirs)
{
    return dialed->id == 0 && theirs->shard == 0 && theirs->generation == 0 &&
           memcmp(dialed->incarnation, theirs->incarnation, sizeof theirs->incarnation) != 0;
}

/* This node may be a remnant of a cluster that was replaced, and must not stop its successor. */
static bool may_be_stale(const struct hf_mesh *m, const struct other *first)
{
    return !hf_consensus_hears_leader(m->parts.consensus) && first->view.n_members == 0;
}

/* A restored shard may have a new id at a former address. It dials back, and is then dialed under that id. */
static bool is_expected(const struct hf_mesh *m, const struct contact *dialed, const struct hf_hello *theirs)
{
    return theirs->shard == dialed->other->id &&
           (theirs->node_id == dialed->id ||
            (theirs->shard < m->map->n_shards && theirs->generation > m->map->shards[theirs->shard].generation));
}

/* A hello alone does not count: a remnant of a former cluster could have a higher generation, and displace the shard
 * (R487). */
void hf_mesh_accept(struct hf_mesh *m, const struct hf_hello *theirs)
{
    struct other *o = hf_mesh_other(m, theirs->shard);

    if (theirs->generation > o->generation && memcmp(o->incarnation, theirs->incarnation, sizeof o->incarnation) != 0) {
        hf_other_set_incarnation(o, theirs->incarnation, theirs->generation);
        hf_guests_check(m);
    }
}

bool hf_mesh_on_hello(void *data, struct hf_link *link, char *why, size_t why_size)
{
    struct hf_mesh *m = data;
    const struct hf_hello *theirs = hf_link_hello(link);
    const struct contact *dialed = hf_link_data(link);
    const struct other *o;

    if (dialed != NULL && is_new_cluster(dialed->other, theirs)) {
        snprintf(why, why_size, "node %" PRIu64 HF_PEER_NOT_FIRST_SHARD "%s", theirs->node_id,
                 may_be_stale(m, dialed->other) ? ", or the node that has dialed it is outdated" : "");
        return false;
    }
    if (dialed != NULL && !is_expected(m, dialed, theirs)) {
        snprintf(why, why_size,
                 "expected node %" PRIu64 " of shard %" PRIu32 ", but this is node %" PRIu64 " of shard %" PRIu32,
                 dialed->id, dialed->other->id, theirs->node_id, theirs->shard);
        return false;
    }
    if (theirs->shard >= HF_SHARDS_MAX || theirs->shard == hf_mesh_shard(m)) {
        snprintf(why, why_size, "shard %" PRIu32 " is not another shard", theirs->shard);
        return false;
    }
    if (!is_certified(m, link, why, why_size))
        return false;
    if (is_second_copy(m->map, theirs)) {
        snprintf(why, why_size, "shard %" PRIu32 " has already been restored on another node", theirs->shard);
        return false;
    }
    o = hf_mesh_other(m, theirs->shard);
    if (memcmp(o->incarnation, theirs->incarnation, sizeof o->incarnation) == 0 || theirs->generation > o->generation)
        return true;
    snprintf(why, why_size, "node %" PRIu64 " belongs to another incarnation of shard %" PRIu32, theirs->node_id,
             theirs->shard);
    if (dialed == NULL && theirs->generation < o->generation)
        snprintf(why, why_size,
                 HF_REFUSAL_SUPERSEDED "another incarnation of shard %" PRIu32
                                       " is current, according to" SENDER SENDER,
                 hf_load_u64(o->incarnation), theirs->shard, hf_load_u64(hf_peers_self(m->peers)->incarnation),
                 hf_members_last_ancestor(m->parts.consensus));
    return dialed == NULL && theirs->generation == o->generation;
}

/* Only the shard that this node has meant to dial can report a recovery, not a remnant of a former cluster (R487). The
 * hello of a node that its own map does not list may have lacked the generation. */
void hf_mesh_on_refused(void *data, struct hf_link *link, const char *why)
{
    struct hf_mesh *m = data;
    const struct contact *dialed = hf_link_data(link);
    const struct hf_hello *self = hf_peers_self(m->peers);
    char sender[48];

    if (dialed == NULL || !is_listed(m->map, hf_mesh_shard(m), self->incarnation))
        return;
    snprintf(sender, sizeof sender, SENDER, hf_load_u64(dialed->other->incarnation));
    if (strstr(why, sender) != NULL)
        (void)hf_consensus_hears_of_recovery(m->parts.consensus, self->node_id, why);
}
