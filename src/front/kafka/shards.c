/* shards.c: what the front knows of other shards: their members, and when their leaders and slots have changed. */
#include "kafka/internal.h"

#include <stdio.h>

/* After a split, all brokers name the new leader within this time, so a refusal costs a producer only one attempt. */
#define SPREAD_MS 1000u

static uint64_t now_ms(const struct hf_kafka *kafka)
{
    return kafka->common.env->boot_ms(kafka->common.env);
}

static const struct hf_kafka *front_of(struct hf_kafka_call *call)
{
    return hf_kafka_flight_of(call)->conn->kafka;
}

/* ---- members -------------------------------------------------------------------------------------- */

static void list_foreign(const struct hf_kafka *kafka, enum hf_kafka_listener listener, uint32_t shard,
                         struct hf_kafka_members *out)
{
    const struct hf_view *view = hf_mesh_view(kafka->config.mesh, shard);
    bool is_recent = view->reporter != 0 || now_ms(kafka) - view->lost_ms < HF_VIEW_RECENT_MS;

    out->leader = view->leader;
    for (out->n = 0; out->n < view->n_members; out->n++) {
        const struct hf_view_member *from = &view->members[out->n];
        struct hf_kafka_member *to = &out->at[out->n];

        to->id = from->id;
        to->is_voter = from->is_voter;
        to->is_connected = from->is_connected;
        to->is_recent = from->is_recent && is_recent;
        snprintf(to->zone, sizeof to->zone, "%s", from->zone);
        snprintf(to->address, sizeof to->address, "%s", from->kafka_addresses[listener]);
    }
}

static void list_members(const struct hf_kafka *kafka, enum hf_kafka_listener listener, uint32_t shard,
                         struct hf_kafka_members *out)
{
    const struct hf_kafka_config *config = &kafka->config;

    *out = (struct hf_kafka_members){.shard = shard};
    if (shard != hf_mesh_shard(config->mesh)) {
        list_foreign(kafka, listener, shard, out);
        return;
    }
    config->members(config->data, listener, out);
    if (hf_map_is_sharded(hf_mesh_map(config->mesh)) && !hf_mesh_reaches_leader(config->mesh, shard))
        out->leader = 0; /* a learner never forgets it, and answers Metadata through another shard */
}

void hf_kafka_members(const struct hf_kafka_conn *c, uint32_t shard, struct hf_kafka_members *out)
{
    list_members(c->kafka, c->listener, shard, out);
}

void hf_kafka_observe_members(struct hf_kafka *kafka, uint32_t shard)
{
    struct hf_kafka_members members;

    for (enum hf_kafka_listener listener = 0; listener < HF_KAFKA_LISTENERS; listener++) {
        if (kafka->ports[listener].kafka != NULL) {
            list_members(kafka, listener, shard, &members);
            hf_kafka_voters_note(kafka, listener, &members);
        }
    }
}

/* ---- for handlers --------------------------------------------------------------------------------- */

uint32_t hf_kafka_own_shard(struct hf_kafka_call *call)
{
    return hf_mesh_shard(front_of(call)->config.mesh);
}

const struct hf_map *hf_kafka_map(struct hf_kafka_call *call)
{
    const struct hf_map *map = hf_mesh_map(front_of(call)->config.mesh);

    return hf_map_is_sharded(map) ? map : NULL;
}

uint32_t hf_kafka_shard_with_leader(struct hf_kafka_call *call)
{
    const struct hf_mesh *mesh = front_of(call)->config.mesh;
    const struct hf_map *map = hf_kafka_map(call);
    uint32_t own = hf_mesh_shard(mesh);

    for (uint32_t shard = 0; map != NULL && shard < map->n_shards && !hf_mesh_reaches_leader(mesh, own); shard++)
        if (hf_mesh_reaches_leader(mesh, shard))
            return shard;
    return own;
}

bool hf_kafka_follows_split(struct hf_kafka_call *call, uint32_t slot, bool is_idempotent)
{
    const struct hf_kafka_flight *f = hf_kafka_flight_of(call);
    const struct hf_kafka_shards *s = &f->conn->kafka->shards;

    if (hf_slots_have(&s->moving_slots, slot) && f->stale.received_ms <= s->moving_until_ms)
        return true;
    return !is_idempotent && (s->is_splitting || f->conn->stale.opened_ms <= s->moved_ms);
}

bool hf_kafka_may_be_removed(struct hf_kafka_call *call)
{
    const struct hf_kafka *kafka = front_of(call);
    const struct hf_map *map = hf_mesh_map(kafka->config.mesh);
    uint32_t own = hf_kafka_own_shard(call);
    const struct hf_kafka_cluster *cluster;

    if (map == NULL || own >= map->n_shards || map->shards[own].staged_voters == 0 ||
        hf_consensus_role(hf_broker_parts(kafka->common.broker)->consensus) == HF_ROLE_LEADER)
        return false;
    cluster = hf_kafka_cluster(call);
    return cluster->own->voters.n > map->shards[own].staged_voters && cluster->own->leader != cluster->self;
}

/* ---- changes -------------------------------------------------------------------------------------- */

void hf_kafka_shards_describe(const struct hf_kafka_flight *f, const struct hf_dispatch_req *req,
                              struct hf_stale_request *out)
{
    const struct hf_kafka *kafka = f->conn->kafka;
    uint32_t shard = hf_route_shard_of(f->conn->route, req);

    out->is_foreign = shard != hf_mesh_shard(kafka->config.mesh);
    out->elected_ms = out->is_foreign ? kafka->shards.leaders[shard].elected_ms : 0;
    out->moved_ms =
        f->has_shard || f->call.session->realm != 0 || req->command->slot != NULL ? kafka->shards.moved_ms : 0;
}

static void on_change(void *data)
{
    struct hf_kafka *kafka = data;
    struct hf_kafka_shards *s = &kafka->shards;
    struct hf_mesh *mesh = kafka->config.mesh;
    const struct hf_map *map = hf_mesh_map(mesh);
    uint32_t n_shards = map != NULL ? map->n_shards : 1;
    bool is_splitting = map != NULL && map->split.is_pending;

    if (s->n_shards != 0 && (n_shards != s->n_shards || is_splitting != s->is_splitting))
        s->moved_ms = now_ms(kafka);
    s->n_shards = n_shards;
    s->is_splitting = is_splitting;
    s->is_parent = is_splitting && map->split.parent == hf_mesh_shard(mesh);
    if (is_splitting && (s->is_parent || hf_mesh_shard(mesh) == n_shards)) {
        s->moving_slots = map->split.slots;
        s->moving_until_ms = UINT64_MAX;
    } else if (s->moving_until_ms == UINT64_MAX) {
        s->moving_until_ms = now_ms(kafka) + SPREAD_MS;
    }
    for (uint32_t shard = 0; shard < n_shards; shard++) {
        const struct hf_view *view = shard != hf_mesh_shard(mesh) ? hf_mesh_view(mesh, shard) : NULL;

        if (view != NULL)
            hf_kafka_observe_members(kafka, shard);
        if (view == NULL || view->leader == 0 || view->term == s->leaders[shard].term)
            continue;
        if (s->leaders[shard].term != 0)
            s->leaders[shard].elected_ms = now_ms(kafka);
        s->leaders[shard].term = view->term;
    }
}

void hf_kafka_shards_start(struct hf_kafka *kafka)
{
    kafka->shards.listener = (struct hf_mesh_listener){.data = kafka, .cb = on_change};
    hf_mesh_add_listener(kafka->config.mesh, &kafka->shards.listener);
    on_change(kafka);
}

void hf_kafka_shards_stop(struct hf_kafka *kafka)
{
    hf_mesh_remove_listener(kafka->config.mesh, &kafka->shards.listener);
}
