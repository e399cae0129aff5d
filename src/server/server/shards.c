/* shards.c: passes what the mesh knows of the other shards to the Redis front, and to the metrics. */
#include "server/server.h"

#include "base/mem.h"
#include "base/series.h"
#include "base/util.h"
#include "client/rates.h"
#include "distributor/distributor.h"
#include "local/route.h"
#include "mesh/mesh.h"

struct hf_server_shards {
    struct hf_server *server;
    struct hf_mesh_listener listener;
    struct hf_cluster_view cluster;
};

static const struct hf_view *view_of(void *data, uint32_t shard)
{
    return hf_mesh_view(data, shard);
}

static void on_change(void *data)
{
    struct hf_server_shards *shards = data;
    struct hf_server *s = shards->server;
    const struct hf_state *state = hf_replica_state(s->node);

    shards->cluster.map = hf_mesh_map(hf_replica_mesh(s->node));
    hf_net_set_shards(s->net, hf_map_is_sharded(shards->cluster.map) ? &shards->cluster : NULL, hf_state_map(state),
                      hf_state_shard(state));
}

static void on_message(void *data, struct hf_slice channel, struct hf_slice message)
{
    hf_net_deliver(data, channel, message);
}

void hf_server_open_shards(struct hf_server *s)
{
    struct hf_mesh *mesh = hf_replica_mesh(s->node);
    struct hf_server_shards *shards = s->shards = hf_calloc(1, sizeof *shards);

    shards->server = s;
    shards->listener = (struct hf_mesh_listener){.data = shards, .cb = on_change};
    shards->cluster = (struct hf_cluster_view){.shard = hf_mesh_shard(mesh), .view_of = view_of, .data = mesh};
    hf_mesh_add_listener(mesh, &shards->listener);
    hf_mesh_set_subscriber(mesh, on_message, s->net);
    on_change(shards);
    s->rates = hf_rates_open(s->clients, mesh);
}

void hf_server_close_shards(struct hf_server *s)
{
    struct hf_mesh *mesh = hf_replica_mesh(s->node);

    hf_mesh_remove_listener(mesh, &s->shards->listener);
    hf_mesh_set_subscriber(mesh, NULL, NULL);
    hf_free(s->shards);
    s->shards = NULL;
}

/* ---- metrics ------------------------------------------------------------------------------------------ */

/* Without a map, `map` is NULL. A pending child has no slots yet. */
static void measure_own(struct hf_stats *stats, const struct hf_map *map, uint32_t shard)
{
    const struct hf_map_shard *own = map != NULL && shard < hf_map_n_listed(map) ? &map->shards[shard] : NULL;
    const struct hf_sample activities[] = {
        {hf_slice_str("split"),
         own != NULL && map->split.is_pending && (shard == map->split.parent || shard == map->n_shards)},
        {hf_slice_str("cleanup"), own != NULL && own->is_cleaning},
        {hf_slice_str("rebalance"), own != NULL && own->staged_voters != 0}};
    struct hf_slots slots;

    if (map != NULL)
        hf_map_slots_of(map, shard, &slots);
    hf_gauge_set(hf_stats_gauge(stats, "shard_slots", NULL, "Slots that this node's shard owns"),
                 map != NULL ? hf_slots_count(&slots) : HF_KEY_SLOTS);
    hf_stats_set_series(stats, "shard_activity", "kind",
                        "1 while this node's shard has an unfinished split, cleanup or step of a rebalance", activities,
                        sizeof activities / sizeof activities[0]);
}

void hf_server_measure_shards(struct hf_server *s)
{
    const struct hf_mesh *mesh = hf_replica_mesh(s->node);
    const struct hf_distributor *distributor = hf_replica_distributor(s->node);
    const struct hf_map *map = hf_mesh_map(mesh);
    uint32_t n = map != NULL ? map->n_shards : 1, n_first = hf_mesh_shard(mesh) == 0 ? n : 0;
    struct hf_sample reached[HF_SHARDS_MAX], lags[HF_SHARDS_MAX], stalls[HF_SHARDS_MAX];
    char ids[HF_SHARDS_MAX][24];

    for (uint32_t k = 0; k < n; k++) {
        struct hf_slice id = hf_slice(ids[k], hf_format_int64(ids[k], k));

        reached[k] = (struct hf_sample){id, hf_mesh_reaches_leader(mesh, k)};
        lags[k] = (struct hf_sample){id, (int64_t)hf_distributor_lag(distributor, k)};
        stalls[k] = (struct hf_sample){id, (int64_t)(hf_distributor_stalled_ms(distributor, k) / 1000)};
    }
    hf_gauge_set(hf_stats_gauge(s->stats, "shards", NULL, "Shards of the cluster, including the child of a split"),
                 map != NULL ? hf_map_n_listed(map) : 1);
    hf_stats_set_series(s->stats, "shard_reachable", "shard", "1 if this node reaches the leader of the shard", reached,
                        n);
    hf_stats_set_series(s->stats, "shard_common_lag_changes", "shard",
                        "On the leader of shard 0: changes of the common log that the shard lacks", lags, n_first);
    hf_stats_set_series(s->stats, "shard_common_stalled_seconds", "shard",
                        "On the leader of shard 0: time for which the shard has lacked changes without progress",
                        stalls, n_first);
    measure_own(s->stats, map, hf_mesh_shard(mesh));
}
