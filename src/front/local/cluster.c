/* cluster.c: the Redis Cluster commands CLUSTER and ASKING, available only on the cluster port (cluster-listen).
 * They present the nodes as one shard that owns all slots, with the leader as its master and the other nodes as
 * replicas. */
#include "command/args.h"
#include "command/local_ops.h"
#include "command/status.h"
#include "local/client.h"
#include "local/route.h"
#include "local/rows.h"

#include <inttypes.h>
#include <stdio.h>

#define NODES_MAX 32u /* more than a cluster has */

/* One member as clients of the cluster port see it. */
struct node {
    uint64_t id;
    const char *address, *peer_address;
    uint64_t offset;     /* log index that it has, as far as it is known */
    uint64_t silence_ms; /* UINT64_MAX = never heard of */
    bool answers, is_self;
};

static bool stands_before(const struct node *a, const struct node *b, uint64_t master)
{
    return b->id != master && (a->id == master || a->id < b->id);
}

/* The members with a cluster port by their ids, but the master first. Returns how many. A node that does not know under
 * which address others reach it is where the client has reached it. */
static uint32_t list_nodes(const struct hf_local_ctx *cx, const struct hf_node_status *status, uint64_t master,
                           struct node out[NODES_MAX])
{
    const char *own = status->cluster_address[0] != '\0' ? status->cluster_address : cx->client->laddr;
    uint32_t n = 0, at;

    for (uint32_t i = 0; i <= status->n_peers && n < NODES_MAX; i++) {
        const struct hf_node_peer_status *peer = i < status->n_peers ? &status->peers[i] : NULL;
        struct node node = {.id = status->node_id,
                            .address = own,
                            .peer_address = status->peer_address,
                            .offset = status->applied_index,
                            .answers = true,
                            .is_self = true};

        if (peer != NULL)
            node = (struct node){.id = peer->id,
                                 .address = peer->cluster_address,
                                 .peer_address = peer->address,
                                 .offset = peer->match_index,
                                 .silence_ms = peer->last_contact_ms,
                                 .answers = hf_member_answers(peer)};
        if (node.address[0] == '\0')
            continue;
        for (at = n++; at > 0 && stands_before(&node, &out[at - 1], master); at--)
            out[at] = out[at - 1];
        out[at] = node;
    }
    return n;
}

static void put_word(struct hf_reply *out, const char *name, const char *word)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, word);
}

static void put_id(struct hf_reply *out, uint64_t id)
{
    char text[HF_RUN_ID_BYTES];

    hf_run_id(id, text);
    hf_reply_bulk_str(out, text);
}

static void local_slots(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);
    uint64_t master = hf_cluster_master(status);
    struct node nodes[NODES_MAX];
    uint32_t n = list_nodes(cx, status, master, nodes), n_shown = 0;
    size_t mark;

    (void)args;
    if (master == 0) {
        hf_reply_error(out, HF_ERR_CLUSTER_DOWN);
        return;
    }
    hf_reply_array(out, 1);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    hf_reply_int(out, 0);
    hf_reply_int(out, HF_KEY_SLOTS - 1);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_host_port at;

        /* Clients connect to all that they are told, and some wait for each of them. */
        if (!nodes[i].answers || !hf_host_port_split(nodes[i].address, &at))
            continue;
        hf_reply_array(out, 4);
        hf_reply_bulk(out, at.host);
        hf_reply_int(out, at.port);
        put_id(out, nodes[i].id);
        hf_reply_array(out, 0);
        n_shown++;
    }
    hf_reply_end(out, mark, 2 + n_shown);
}

static void local_shards(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);
    uint64_t master = hf_cluster_master(status);
    struct node nodes[NODES_MAX];
    uint32_t n = list_nodes(cx, status, master, nodes);

    (void)args;
    hf_reply_array(out, 1);
    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "slots");
    hf_reply_array(out, master != 0 ? 2 : 0);
    if (master != 0) {
        hf_reply_int(out, 0);
        hf_reply_int(out, HF_KEY_SLOTS - 1);
    }
    hf_reply_bulk_str(out, "nodes");
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_host_port at;

        (void)hf_host_port_split(nodes[i].address, &at);
        hf_reply_map(out, 7);
        hf_reply_bulk_str(out, "id");
        put_id(out, nodes[i].id);
        hf_reply_bulk_str(out, "port");
        hf_reply_int(out, at.port);
        hf_reply_bulk_str(out, "ip");
        hf_reply_bulk(out, at.host);
        hf_reply_bulk_str(out, "endpoint");
        hf_reply_bulk(out, at.host);
        put_word(out, "role", nodes[i].id == master ? "master" : "replica");
        hf_reply_bulk_str(out, "replication-offset");
        hf_reply_int(out, (int64_t)nodes[i].offset);
        put_word(out, "health", nodes[i].answers ? "online" : "fail");
    }
}

static void local_nodes(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);
    int64_t now_ms = cx->ops->wall_ms(cx->ops->data);
    uint64_t master = hf_cluster_master(status);
    struct node nodes[NODES_MAX];
    uint32_t n = list_nodes(cx, status, master, nodes);
    char id[HF_RUN_ID_BYTES], master_id[HF_RUN_ID_BYTES] = "-";
    struct hf_buf text = {0};

    (void)args;
    if (master != 0)
        hf_run_id(master, master_id);
    for (uint32_t i = 0; i < n; i++) {
        const struct node *node = &nodes[i];
        bool is_master = node->id == master, is_heard = !node->is_self && node->silence_ms != UINT64_MAX;
        struct hf_host_port at, peer;

        (void)hf_host_port_split(node->address, &at);
        (void)hf_host_port_split(node->peer_address, &peer);
        hf_run_id(node->id, id);
        hf_buf_printf(&text, "%s %.*s:%d@%d %s%s%s %s 0 %" PRId64 " %" PRIu64 " %s%s\n", id, (int)at.host.len,
                      (const char *)at.host.ptr, at.port, peer.port, node->is_self ? "myself," : "",
                      is_master ? "master" : "slave", node->answers ? "" : ",fail", is_master ? "-" : master_id,
                      is_heard ? now_ms - (int64_t)node->silence_ms : 0, status->term,
                      node->answers ? "connected" : "disconnected", is_master ? " 0-16383" : "");
    }
    hf_reply_verbatim(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}
_Static_assert(HF_KEY_SLOTS == 16384, "the text above names the last one");

static void local_info(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);
    struct node nodes[NODES_MAX];
    bool is_up = hf_cluster_master(status) != 0;
    unsigned n_served = is_up ? HF_KEY_SLOTS : 0;
    struct hf_buf text = {0};

    (void)args;
    hf_buf_printf(&text,
                  "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\ncluster_slots_pfail:0\r\n"
                  "cluster_slots_fail:%u\r\ncluster_known_nodes:%u\r\ncluster_size:1\r\n"
                  "cluster_current_epoch:%" PRIu64 "\r\ncluster_my_epoch:%" PRIu64 "\r\n",
                  is_up ? "ok" : "fail", HF_KEY_SLOTS, n_served, HF_KEY_SLOTS - n_served,
                  list_nodes(cx, status, 0, nodes), status->term, status->term);
    hf_reply_verbatim(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static void local_myid(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    put_id(out, cx->ops->status(cx->ops->data)->node_id);
}

static void local_keyslot(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    hf_reply_int(out, hf_key_slot(args->at[2]));
}

/* ---- COUNTKEYSINSLOT ----------------------------------------------------------------------------- */

struct count {
    struct hf_read_ctx *cx;
    uint32_t slot;
    int64_t n;
};

static bool count_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct count *count = data;

    if (hf_read_is_due(count->cx, row->expires_at_ms))
        return false;
    count->n += hf_key_slot(key) == count->slot;
    return true;
}

/* Nothing else needs slots, so none are kept: it looks at every key. */
static void read_countkeysinslot(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct count count = {.cx = cx};
    int64_t slot;

    if (!hf_arg_int64(args, 2, &slot)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else if (slot < 0 || slot >= HF_KEY_SLOTS) {
        hf_reply_error(out, "ERR Invalid slot");
    } else {
        count.slot = (uint32_t)slot;
        hf_store_scan(cx->store, 0, UINT64_MAX, count_key, &count);
        hf_reply_int(out, count.n);
    }
}

/* Sent before a command that ASK has redirected, and nothing here answers ASK. */
static void local_asking(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_ok(out);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, local_)                                                                                     \
    .name = (name_), .arity = (arity_), .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_CLUSTER, .local = (local_)
#define DOC(since_, complexity_, args_, summary_)                                                                      \
    .doc = {.group = HF_GROUP_CLUSTER,                                                                                 \
            .summary = (summary_),                                                                                     \
            .since = (since_),                                                                                         \
            .complexity = (complexity_),                                                                               \
            .args = (args_)}

static const struct hf_command cluster_subcommands[] = {
    {ROW("cluster|slots", 2, local_slots),
     DOC("3.0.0", "O(N) with N the number of nodes", "",
         "Returns the only slot range, 0 to 16383, with the addresses of the leader and then of the other nodes.")},
    {ROW("cluster|shards", 2, local_shards),
     DOC("7.0.0", "O(N) with N the number of nodes", "",
         "Returns the only shard, with the address, role and health of each node.")},
    {ROW("cluster|nodes", 2, local_nodes), DOC("3.0.0", "O(N) with N the number of nodes", "",
                                               "Returns the cluster configuration as text, one line per node.")},
    {ROW("cluster|info", 2, local_info),
     DOC("3.0.0", "O(1)", "", "Reports whether this node can find a leader (cluster_state), and cluster statistics.")},
    {ROW("cluster|myid", 2, local_myid), DOC("3.0.0", "O(1)", "", "Returns the id of this node.")},
    {ROW("cluster|keyslot", 3, local_keyslot),
     DOC("3.0.0", "O(N) with N the length of the key", "key:string", "Returns the slot of a key.")},
    {.name = "cluster|countkeysinslot",
     .arity = 3,
     .flags = HF_CMD_READ | HF_CMD_SLOW_READ | HF_CMD_NO_MULTI | HF_CMD_CLUSTER,
     .read = read_countkeysinslot,
     DOC("3.0.0", "O(N) with N the number of keys in the database", "slot:integer",
         "Returns the number of keys in a slot.")},
    HF_ROW_HELP("cluster", HF_GROUP_CLUSTER),
    {.name = NULL},
};

const struct hf_command hf_commands_cluster[] = {
    {.name = "cluster",
     .arity = -2,
     .subcommands = cluster_subcommands,
     DOC("3.0.0", "Depends on the subcommand", "",
         "Reports the leader to Redis Cluster clients. Available on the port of `cluster-listen`.")},
    {ROW("asking", 1, local_asking),
     DOC("3.0.0", "O(1)", "", "Has no effect. Accepted on the port of `cluster-listen`.")},
    {.name = NULL},
};
