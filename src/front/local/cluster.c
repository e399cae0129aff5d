/* cluster.c: the Redis Cluster commands CLUSTER and ASKING, available only on the cluster port (cluster-listen).
 * They present the leader of each shard as a master, and its other nodes as replicas. With several shards, learners are
 * left out, because they may be about to leave. */
#include "command/args.h"
#include "command/local_ops.h"
#include "command/status.h"
#include "command/stored_map.h"
#include "local/client.h"
#include "local/route.h"
#include "local/rows.h"

#include <inttypes.h>
#include <stdio.h>

#define NODES_MAX 32u /* more than a shard has */

/* One member as clients of the cluster port see it. */
struct node {
    uint64_t id;
    const char *address, *peer_address;
    uint64_t offset;     /* log index that it has, as far as it is known */
    uint64_t silence_ms; /* UINT64_MAX = never heard of */
    bool answers, is_self;
};

struct shard {
    uint32_t id;
    uint64_t master; /* 0 = none */
    uint64_t term;
    bool is_up;
    struct hf_slots slots;
    uint32_t n_nodes;
    struct node nodes[NODES_MAX]; /* those with a cluster port: the master, and then the others by their ids */
};

struct cluster {
    const struct hf_local_ctx *cx;
    const struct hf_node_status *status;
    const struct hf_cluster_view *view; /* NULL = one shard */
    uint32_t n_shards;
};

static bool precedes(const struct node *a, const struct node *b, uint64_t master)
{
    return b->id != master && (a->id == master || a->id < b->id);
}

static void add_node(struct shard *s, const struct node *node)
{
    uint32_t at;

    if (node->address[0] == '\0' || s->n_nodes == NODES_MAX)
        return;
    for (at = s->n_nodes++; at > 0 && precedes(node, &s->nodes[at - 1], s->master); at--)
        s->nodes[at] = s->nodes[at - 1];
    s->nodes[at] = *node;
}

/* A node that does not know under which address others reach it is where the client has reached it. */
static void describe_own(const struct cluster *c, struct shard *s)
{
    const struct hf_node_status *status = c->status;
    struct node self = {.id = status->node_id,
                        .address = status->cluster_address[0] != '\0' ? status->cluster_address : c->cx->client->laddr,
                        .peer_address = status->peer_address,
                        .offset = status->applied_index,
                        .answers = true,
                        .is_self = true};

    s->master = hf_cluster_master(status);
    s->term = status->term;
    s->is_up = s->master != 0;
    add_node(s, &self);
    for (const struct hf_node_peer_status *peer = status->peers; peer < status->peers + status->n_peers; peer++)
        if (c->view == NULL || peer->id == s->master || strcmp(peer->role, "voter") == 0)
            add_node(s, &(struct node){.id = peer->id,
                                       .address = peer->cluster_address,
                                       .peer_address = peer->address,
                                       .offset = peer->match_index,
                                       .silence_ms = peer->last_contact_ms,
                                       .answers = hf_member_answers(peer)});
}

static void describe_other(const struct cluster *c, struct shard *s)
{
    const struct hf_view *view = c->view->view_of(c->view->data, s->id);
    const struct hf_view_member *master = hf_view_master(view);

    s->master = master != NULL ? master->id : 0;
    s->term = view->term;
    s->is_up = master != NULL && view->leader != 0;
    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++)
        if (m->is_voter || m == master)
            add_node(s, &(struct node){.id = m->id,
                                       .address = m->cluster_address,
                                       .peer_address = m->address,
                                       .silence_ms = m->is_connected ? 0 : UINT64_MAX,
                                       .answers = m->is_connected});
}

/* The child of a pending split lists itself, without slots. */
static struct cluster open_cluster(const struct hf_local_ctx *cx)
{
    struct cluster c = {.cx = cx, .status = cx->ops->status(cx->ops->data), .n_shards = 1};

    c.view = cx->ops->cluster != NULL ? cx->ops->cluster(cx->ops->data) : NULL;
    if (c.view != NULL)
        c.n_shards = c.view->shard < c.view->map->n_shards ? c.view->map->n_shards : c.view->shard + 1;
    return c;
}

static void describe(const struct cluster *c, uint32_t index, struct shard *s)
{
    s->id = c->view != NULL ? index : c->status->shard;
    s->n_nodes = 0;
    if (c->view != NULL)
        hf_map_slots_of(c->view->map, index, &s->slots);
    else
        memset(&s->slots, 0xff, sizeof s->slots);
    if (s->id == c->status->shard)
        describe_own(c, s);
    else
        describe_other(c, s);
}

static void put_word(struct hf_reply *out, const char *name, const char *word)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, word);
}

static void put_id(struct hf_reply *out, uint32_t shard, uint64_t id)
{
    char text[HF_RUN_ID_BYTES];

    hf_run_id(shard, id, text);
    hf_reply_bulk_str(out, text);
}

static void put_range(const struct shard *s, uint32_t first, uint32_t last, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n_shown = 0;

    hf_reply_int(out, first);
    hf_reply_int(out, last);
    for (const struct node *node = s->nodes; node < s->nodes + s->n_nodes; node++) {
        struct hf_host_port at;

        /* Clients connect to all nodes in the reply, and some wait for each of them. */
        if ((!node->answers && node->id != s->master) || !hf_host_port_split(node->address, &at))
            continue;
        hf_reply_array(out, 4);
        hf_reply_bulk(out, at.host);
        hf_reply_int(out, at.port);
        put_id(out, s->id, node->id);
        hf_reply_array(out, 0);
        n_shown++;
    }
    hf_reply_end(out, mark, 2 + n_shown);
}

static void local_slots(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct cluster c = open_cluster(cx);
    uint32_t n = 0, first, last;
    struct shard s;
    size_t mark;

    (void)args;
    if (hf_cluster_master(c.status) == 0) {
        hf_reply_error(out, HF_ERR_CLUSTER_DOWN);
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < c.n_shards; i++) {
        describe(&c, i, &s);
        for (uint32_t from = 0; s.master != 0 && hf_slots_next_range(&s.slots, from, &first, &last); from = last + 1) {
            put_range(&s, first, last, out);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}

static void put_shard(const struct shard *s, struct hf_reply *out)
{
    uint32_t n = 0, first, last;
    size_t mark;

    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "slots");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t from = 0; s->master != 0 && hf_slots_next_range(&s->slots, from, &first, &last); from = last + 1) {
        hf_reply_int(out, first);
        hf_reply_int(out, last);
        n += 2;
    }
    hf_reply_end(out, mark, n);
    hf_reply_bulk_str(out, "nodes");
    hf_reply_array(out, s->n_nodes);
    for (const struct node *node = s->nodes; node < s->nodes + s->n_nodes; node++) {
        struct hf_host_port at;

        (void)hf_host_port_split(node->address, &at);
        hf_reply_map(out, 7);
        hf_reply_bulk_str(out, "id");
        put_id(out, s->id, node->id);
        hf_reply_bulk_str(out, "port");
        hf_reply_int(out, at.port);
        hf_reply_bulk_str(out, "ip");
        hf_reply_bulk(out, at.host);
        hf_reply_bulk_str(out, "endpoint");
        hf_reply_bulk(out, at.host);
        put_word(out, "role", node->id == s->master ? "master" : "replica");
        hf_reply_bulk_str(out, "replication-offset");
        hf_reply_int(out, (int64_t)node->offset);
        put_word(out, "health", node->answers ? "online" : "fail");
    }
}

static void local_shards(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct cluster c = open_cluster(cx);
    struct shard s;

    (void)args;
    hf_reply_array(out, c.n_shards);
    for (uint32_t i = 0; i < c.n_shards; i++) {
        describe(&c, i, &s);
        put_shard(&s, out);
    }
}

/* Appends a line of CLUSTER NODES, without its end. */
static void put_line(const struct shard *s, const struct node *node, int64_t now_ms, struct hf_buf *text)
{
    bool is_master = node->id == s->master, is_heard = !node->is_self && node->silence_ms != UINT64_MAX;
    char id[HF_RUN_ID_BYTES], master_id[HF_RUN_ID_BYTES] = "-";
    struct hf_host_port at, peer;
    uint32_t first, last;

    (void)hf_host_port_split(node->address, &at);
    (void)hf_host_port_split(node->peer_address, &peer);
    hf_run_id(s->id, node->id, id);
    if (s->master != 0 && !is_master)
        hf_run_id(s->id, s->master, master_id);
    hf_buf_printf(text, "%s %.*s:%d@%d %s%s%s %s 0 %" PRId64 " %" PRIu64 " %s", id, (int)at.host.len,
                  (const char *)at.host.ptr, at.port, peer.port, node->is_self ? "myself," : "",
                  is_master ? "master" : "slave", node->answers ? "" : ",fail", master_id,
                  is_heard ? now_ms - (int64_t)node->silence_ms : 0, s->term,
                  node->answers ? "connected" : "disconnected");
    for (uint32_t from = 0; is_master && hf_slots_next_range(&s->slots, from, &first, &last); from = last + 1) {
        hf_buf_printf(text, " %" PRIu32, first);
        if (last != first)
            hf_buf_printf(text, "-%" PRIu32, last);
    }
}

static void local_nodes(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct cluster c = open_cluster(cx);
    int64_t now_ms = cx->ops->wall_ms(cx->ops->data);
    struct hf_buf text = {0};
    struct shard s;

    (void)args;
    for (uint32_t i = 0; i < c.n_shards; i++) {
        describe(&c, i, &s);
        for (const struct node *node = s.nodes; node < s.nodes + s.n_nodes; node++) {
            put_line(&s, node, now_ms, &text);
            hf_buf_put_u8(&text, '\n');
        }
    }
    hf_reply_verbatim(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

/* The state is that of this node's shard, as in Redis without cluster-require-full-coverage. */
static void local_info(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct cluster c = open_cluster(cx);
    unsigned n_served = 0, n_nodes = 0;
    struct hf_buf text = {0};
    uint64_t epoch = 0;
    struct shard s;

    (void)args;
    for (uint32_t i = 0; i < c.n_shards; i++) {
        describe(&c, i, &s);
        n_served += s.is_up ? hf_slots_count(&s.slots) : 0;
        n_nodes += s.n_nodes;
        epoch = s.term > epoch ? s.term : epoch;
    }
    hf_buf_printf(&text,
                  "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\ncluster_slots_pfail:0\r\n"
                  "cluster_slots_fail:%u\r\ncluster_known_nodes:%u\r\ncluster_size:%u\r\n"
                  "cluster_current_epoch:%" PRIu64 "\r\ncluster_my_epoch:%" PRIu64 "\r\n",
                  hf_cluster_master(c.status) != 0 ? "ok" : "fail", HF_KEY_SLOTS, n_served, HF_KEY_SLOTS - n_served,
                  n_nodes, c.view != NULL ? c.view->map->n_shards : 1, epoch, c.status->term);
    hf_reply_verbatim(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static void local_myid(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_node_status *status = cx->ops->status(cx->ops->data);

    (void)args;
    put_id(out, status->shard, status->node_id);
}

static void local_keyslot(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    hf_reply_int(out, hf_hash_slot(args->at[2]));
}

/* ---- COUNTKEYSINSLOT ----------------------------------------------------------------------------- */

struct count {
    struct hf_read_ctx *cx;
    uint32_t slot;
    enum hf_untagged untagged;
    int64_t n;
};

static bool count_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct count *count = data;

    if (hf_read_is_due(count->cx, row->expires_at_ms))
        return false;
    count->n += hf_key_slot(key, count->untagged) == count->slot;
    return true;
}

/* Nothing else needs slots, so none are kept: it looks at every key. */
static void read_countkeysinslot(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct count count = {.cx = cx, .untagged = hf_stored_untagged(cx->store)};
    struct hf_slots own;
    int64_t slot;

    if (!hf_arg_int64(args, 2, &slot)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else if (slot < 0 || slot >= HF_KEY_SLOTS) {
        hf_reply_error(out, "ERR Invalid slot");
    } else if (hf_stored_slots(cx->store, &own) && !hf_slots_have(&own, (uint32_t)slot)) {
        hf_reply_int(out, 0);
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
     DOC("3.0.0", "O(N) for N nodes", "",
         "Returns each slot range with the addresses of its leader and then of the other nodes of its shard.")},
    {ROW("cluster|shards", 2, local_shards),
     DOC("7.0.0", "O(N) for N nodes", "",
         "Returns each shard with its slots, and the address, role and health of its nodes.")},
    {ROW("cluster|nodes", 2, local_nodes),
     DOC("3.0.0", "O(N) for N nodes", "", "Returns the cluster configuration as text, one line per node.")},
    {ROW("cluster|info", 2, local_info),
     DOC("3.0.0", "O(1)", "", "Reports whether this node can find a leader (cluster_state), and cluster statistics.")},
    {ROW("cluster|myid", 2, local_myid), DOC("3.0.0", "O(1)", "", "Returns the id of this node.")},
    {ROW("cluster|keyslot", 3, local_keyslot),
     DOC("3.0.0", "O(N) in the length of the key", "key:string", "Returns the slot of a key.")},
    {.name = "cluster|countkeysinslot",
     .arity = 3,
     .flags = HF_CMD_READ | HF_CMD_SLOW_READ | HF_CMD_NO_MULTI | HF_CMD_CLUSTER,
     .read = read_countkeysinslot,
     DOC("3.0.0", "O(N) for N keys in the database", "slot:integer",
         "Returns the number of keys in a slot, or 0 if another shard owns it.")},
    HF_ROW_HELP("cluster", HF_GROUP_CLUSTER),
    {.name = NULL},
};

const struct hf_command hf_commands_cluster[] = {
    {.name = "cluster",
     .arity = -2,
     .subcommands = cluster_subcommands,
     DOC("3.0.0", "Depends on the subcommand", "",
         "Reports the shards and their leaders to Redis Cluster clients. Available on the port of `cluster-listen`.")},
    {ROW("asking", 1, local_asking),
     DOC("3.0.0", "O(1)", "", "Has no effect. Accepted on the port of `cluster-listen`.")},
    {.name = NULL},
};
