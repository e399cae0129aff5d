/* sql_nodes.c: see sql_nodes.h. A tenant sees the nodes of its shard, as it does in Kafka's metadata. */
#include "local/sql_nodes.h"

#include "acl/tenants.h"
#include "base/util.h"
#include "local/route.h"
#include "sql/sql.h"

static void take_number(void *out, const char *name, const char *value)
{
    (void)name;
    (void)hf_parse_int64(hf_slice_str(value), out);
}

static uint32_t put_member(const char *address, struct hf_reply *out)
{
    if (*address)
        hf_reply_bulk_str(out, address);
    return *address != '\0';
}

static void put_own_shard(const struct hf_node_status *status, struct hf_reply *out)
{
    uint64_t leader = hf_near_leader(status);
    size_t mark;
    uint32_t n;

    hf_reply_bulk_str(out, leader != 0 ? hf_member_address(status, leader, false) : "");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    n = put_member(status->client_address, out);
    for (uint32_t i = 0; i < status->n_peers; i++)
        n += put_member(status->peers[i].client_address, out);
    hf_reply_end(out, mark, n);
}

static void put_other_shard(const struct hf_view *view, struct hf_reply *out)
{
    const char *leader = "";
    uint32_t n = 0;
    size_t mark;

    for (uint32_t i = 0; i < view->n_members; i++)
        if (view->members[i].id == view->leader && view->members[i].is_connected)
            leader = view->members[i].client_address;
    hf_reply_bulk_str(out, leader);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < view->n_members; i++)
        n += put_member(view->members[i].client_address, out);
    hf_reply_end(out, mark, n);
}

/* Returns NULL if the database is in this node's shard. */
static const struct hf_view *find_shard(const struct hf_local_ctx *cx, struct hf_slice database)
{
    const struct hf_cluster_view *c = cx->ops->cluster != NULL ? cx->ops->cluster(cx->ops->data) : NULL;
    int32_t slot = cx->client->tenant != NULL ? cx->client->tenant->slot : hf_sql_database_slot(database);

    if (c == NULL || slot < 0 || c->map->owners[slot] == c->shard)
        return NULL;
    return c->view_of(c->data, c->map->owners[slot]);
}

void hf_local_sql_nodes(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_view *view = find_shard(cx, args->at[2]);
    const struct hf_node_status *status;
    int64_t idle_ms = 0;

    cx->ops->config_get(cx->ops->data, hf_slice_str("sql-idle-timeout"), take_number, &idle_ms);
    status = cx->ops->status(cx->ops->data);
    hf_reply_array(out, 5);
    hf_reply_bulk_str(out, status->cluster_id);
    hf_reply_int(out, idle_ms);
    hf_reply_bulk_str(out, status->client_address);
    if (view != NULL)
        put_other_shard(view, out);
    else
        put_own_shard(status, out);
}
