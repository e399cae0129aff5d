/* sentinel_tenant.c: the status from which the Sentinel of a tenant answers. It is built from the addresses that
 * SQL.PAGES NODES returns, so no reply can show ids, terms, indexes or the health of single members (R862). */
#include "base/hash.h"
#include "command/client.h"
#include "command/realm.h"
#include "local/route.h"

static uint64_t id_of(const char *address)
{
    return UINT64_C(1) + hf_crc32c(0, (const uint8_t *)address, strlen(address));
}

/* is_near: this node reaches the shard, which then counts as complete. */
static void add_member(struct hf_tenant_status *t, const char *address, bool is_near)
{
    if (id_of(address) == t->status.node_id)
        t->status.self_role = "voter";
    else if (address[0] != '\0')
        t->peers[t->status.n_peers++] = (struct hf_node_peer_status){.id = id_of(address),
                                                                     .client_address = address,
                                                                     .cluster_address = "",
                                                                     .sentinel_address = "",
                                                                     .role = "voter",
                                                                     .is_connected = is_near};
}

static void add_own_shard(struct hf_tenant_status *t, const struct hf_node_status *own)
{
    uint64_t master = hf_sentinel_master(own);
    bool is_near = hf_cluster_master(own) != 0;

    add_member(t, own->client_address, is_near);
    for (uint32_t i = 0; i < own->n_peers; i++)
        add_member(t, own->peers[i].client_address, is_near);
    if (master != 0)
        t->status.last_leader_id = id_of(hf_member_address(own, master, false));
    if (hf_near_leader(own) != 0)
        t->status.leader_id = t->status.last_leader_id;
}

static void add_other_shard(struct hf_tenant_status *t, const struct hf_view *view)
{
    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++) {
        add_member(t, m->client_address, view->reporter != 0);
        if (m->id == view->leader)
            t->status.last_leader_id = id_of(m->client_address);
        if (m->id == view->leader && m->is_connected)
            t->status.leader_id = t->status.last_leader_id;
    }
}

const struct hf_node_status *hf_tenant_status(const struct hf_node_status *own, const struct hf_cluster_view *cluster,
                                              uint64_t realm, struct hf_tenant_status *t)
{
    uint32_t shard = cluster != NULL ? cluster->map->owners[hf_realm_slot(realm)] : 0;

    if (realm == 0)
        return own;
    t->status = (struct hf_node_status){.node_id = id_of(own->client_address),
                                        .client_address = own->client_address,
                                        .cluster_address = "",
                                        .self_role = "",
                                        .sentinel_name = own->sentinel_name,
                                        .uptime_ms = own->uptime_ms,
                                        .peers = t->peers};
    if (cluster == NULL || shard == cluster->shard)
        add_own_shard(t, own);
    else
        add_other_shard(t, cluster->view_of(cluster->data, shard));
    t->status.role = t->status.leader_id == t->status.node_id ? "leader" : "follower";
    return &t->status;
}

const struct hf_node_status *hf_sentinel_status(const struct hf_local_ctx *cx, struct hf_tenant_status *t)
{
    const struct hf_local_ops *ops = cx->ops;

    return hf_tenant_status(ops->status(ops->data), ops->cluster != NULL ? ops->cluster(ops->data) : NULL,
                            cx->client->realm, t);
}
