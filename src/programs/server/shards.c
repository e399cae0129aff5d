/* shards.c: passes what the mesh knows of the other shards to the Redis front. */
#include "server/server.h"

#include "base/mem.h"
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
}

void hf_server_close_shards(struct hf_server *s)
{
    struct hf_mesh *mesh = hf_replica_mesh(s->node);

    hf_mesh_remove_listener(mesh, &s->shards->listener);
    hf_mesh_set_subscriber(mesh, NULL, NULL);
    hf_free(s->shards);
    s->shards = NULL;
}
