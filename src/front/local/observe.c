/* observe.c: the monitoring commands HF.HISTORY (recent samples of metrics), HF.TOP and HF.HOTKEYS (the sources of the
 * load) and HF.NODE (queries another node). The server and front/load supply the figures; dispatch contacts the other
 * nodes. */
#include "command/args.h"
#include "command/local_ops.h"
#include "command/usage.h"
#include "local/client.h"
#include "local/route.h"
#include "local/rows.h"
#include "sql/triggers.h"

#define HISTORY_SECONDS_MAX 3600
#define BUSIEST             10
#define LARGEST             10
#define LARGEST_MAX         1000
#define BUSIEST_MAX         100

static void local_history(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t seconds = HISTORY_SECONDS_MAX;

    if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'hf.history' command");
    else if (args->n == 2 && (!hf_arg_int64(args, 1, &seconds) || seconds < 0))
        hf_reply_error(out, "ERR seconds is not an integer or out of range");
    else
        cx->ops->history(cx->ops->data, (uint32_t)(seconds < HISTORY_SECONDS_MAX ? seconds : HISTORY_SECONDS_MAX), out);
}

/* Returns false after replying with an error. */
static bool parse_count(const struct hf_args *args, const char *command, uint32_t *count, struct hf_reply *out)
{
    int64_t n = BUSIEST;

    if (args->n > 2) {
        hf_reply_errorf(out, "ERR wrong number of arguments for '%s' command", command);
        return false;
    }
    if (args->n == 2 && (!hf_arg_int64(args, 1, &n) || n < 0)) {
        hf_reply_error(out, "ERR count is not an integer or out of range");
        return false;
    }
    *count = (uint32_t)(n < BUSIEST_MAX ? n : BUSIEST_MAX);
    return true;
}

static void local_hot_keys(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t n;

    if (parse_count(args, "hf.hotkeys", &n, out))
        cx->ops->hot_keys(cx->ops->data, n, out);
}

struct node_list {
    struct hf_reply rows;
    uint32_t n, shard;
};

static void list_node(struct node_list *l, uint64_t id, const char *name, const char *address, bool is_reachable)
{
    l->n++;
    hf_reply_map(&l->rows, 5);
    hf_reply_bulk_str(&l->rows, "shard");
    hf_reply_int(&l->rows, l->shard);
    hf_reply_bulk_str(&l->rows, "id");
    hf_reply_int(&l->rows, (int64_t)id);
    hf_reply_bulk_str(&l->rows, "name");
    hf_reply_bulk_str(&l->rows, name);
    hf_reply_bulk_str(&l->rows, "address");
    hf_reply_bulk_str(&l->rows, address);
    hf_reply_bulk_str(&l->rows, "reachable");
    hf_reply_int(&l->rows, is_reachable);
}

static void list_other_shard(struct node_list *l, const struct hf_cluster_view *cluster)
{
    const struct hf_view *view = cluster->view_of(cluster->data, l->shard);
    const struct hf_map_shard *mapped = &cluster->map->shards[l->shard];

    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++)
        list_node(l, m->id, m->name, m->client_address, view->leader != 0 && m->is_connected);
    for (uint32_t i = 0; view->n_members == 0 && i < mapped->n_nodes; i++)
        list_node(l, mapped->nodes[i].id, mapped->nodes[i].name, "", false);
}

/* Unlike INFO and HF.SHARD LIST, this does not wait for a state thread, which the load may be blocking. */
static void list_nodes(const struct hf_local_ops *ops, struct hf_reply *out)
{
    const struct hf_cluster_view *cluster = ops->cluster != NULL ? ops->cluster(ops->data) : NULL;
    const struct hf_node_status *st = ops->status(ops->data);
    struct node_list l = {.shard = st->shard};

    list_node(&l, st->node_id, st->name, st->client_address, true);
    for (uint32_t i = 0; i < st->n_peers; i++)
        list_node(&l, st->peers[i].id, st->peers[i].name, st->peers[i].client_address, st->peers[i].is_connected);
    for (l.shard = 0; cluster != NULL && l.shard < cluster->map->n_shards; l.shard++)
        if (l.shard != cluster->shard)
            list_other_shard(&l, cluster);
    hf_reply_array(out, l.n);
    hf_buf_put(&out->buf, l.rows.buf.data, l.rows.buf.len);
    hf_reply_free(&l.rows);
}

static void local_top(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t n;

    if (args->n == 2 && hf_arg_is(args, 1, "NODES"))
        list_nodes(cx->ops, out);
    else if (parse_count(args, "hf.top", &n, out))
        cx->ops->top(cx->ops->data, n, out);
}

/* shard/quota replaces it. It is the count, or with lost triggers a string of u64 count and their list. */
static void reply_for_quota(const struct hf_read_ctx *cx, int64_t count, struct hf_reply *out)
{
    struct hf_buf bytes = {0};

    hf_buf_put_u64(&bytes, (uint64_t)count);
    if (hf_sql_triggers_list(cx->store, NULL, &bytes) == 0)
        hf_reply_int(out, count);
    else
        hf_reply_bulk(out, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

static void read_usage(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    reply_for_quota(cx, LARGEST_MAX, out);
}

static void read_space(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n = LARGEST;

    if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'hf.space' command");
    else if (args->n == 2 && (!hf_arg_int64(args, 1, &n) || n < 0 || n > LARGEST_MAX))
        hf_reply_errorf(out, "ERR count must be from 0 to %d", LARGEST_MAX);
    else
        reply_for_quota(cx, n, out);
}

/* Dispatch takes it out before this could run. */
static void read_node(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_error(out, "ERR HF.NODE cannot be used here");
}

/* So that the rights to the command are looked at before it leaves. */
static void visit_node(const struct hf_args *args, const struct hf_inside *inside)
{
    if (inside->on_command && args->n > 2)
        (void)inside->on_command(inside->data, &(struct hf_args){.at = args->at + 2, .n = args->n - 2});
}

const struct hf_command hf_commands_observe[] = {
    {
        .name = "hf.node",
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI | HF_CMD_LOADING,
        .special = HF_SPECIAL_NODE,
        .read = read_node,
        .visit = visit_node,
        .doc =
            {.group = HF_GROUP_HOLDFAST,
             .summary =
                 "Runs a status command on another node (name or id) with the permissions of the current user: INFO, "
                 "CONFIG GET, SLOWLOG GET, CLIENT LIST, HF.HISTORY, HF.TOP and others that change nothing. A node of "
                 "another shard is written as shard/node.",
             .since = "0.2.0",
             .complexity = "Depends on the command",
             .args = "node:string command:string [arg:string...]"},
    },
    {
        .name = "hf.history",
        .categories = HF_CATEGORY_DANGEROUS,
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_OF_NODE,
        .local = local_history,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns this node's metrics for the last hour or the given number of seconds, one row per "
                           "ten seconds: commands and errors per second, clients, bytes, lag, clock, and the latency "
                           "of each stage in microseconds. A value that was not measured is nil.",
                .since = "0.2.0",
                .complexity = "O(N) for N rows",
                .args = "[seconds:integer]"},
    },
    {
        .name = "hf.hotkeys",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_OF_NODE,
        .local = local_hot_keys,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns the keys that clients of this node have used most in the last minute, ten by "
                           "default, with their estimated reads and writes per second. The leader adds those of "
                           "hf_commands.",
                .since = "0.2.0",
                .complexity = "O(N log N) for N counted keys, a few hundred",
                .args = "[count:integer]"},
    },
    {
        .name = "hf.top",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_OF_NODE,
        .local = local_top,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns this node's busiest tenants, users, SQL databases, topics and keys "
                           "of the last minute, with their estimated reads, writes, bytes "
                           "and seconds of run time (busy) per second. Each list "
                           "has the first count names (default 10, at most 100) by requests, by bytes and by run time. "
                           "The field sql has the statements of all databases, as in SQL.STATS. "
                           "NODES lists the nodes of all shards instead, beginning with this one.",
                .since = "0.5.0",
                .complexity = "O(N log N) for N counted names, a few hundred",
                .args = "[count:integer | NODES]"},
    },
    {
        .name = "hf.space",
        .arity = -1,
        .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI,
        .read = read_space,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map of the bytes that keys, topics, tables and the journal use in one copy, the "
                           "largest topics, tables, SQL databases and tenants that the user may read (ten by default), "
                           "the reasons for which writes are refused, and the lost triggers.",
                .since = "0.4.0",
                .complexity = "O(N) for N topics and tables",
                .args = "[count:integer]"},
    },
    {.name = NULL},
};

static void read_for_hook(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_null(out);
}

/* The group lets them have a hook. */
const struct hf_command hf_commands_observe_internal[] = {
    {.name = HF_COMMAND_REALM_INFO,
     .arity = -2,
     .flags = HF_CMD_READ | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .stands_for = "info",
     .read = hf_read_realm_info},
    {.name = HF_COMMAND_RATES, .arity = 2, .flags = HF_CMD_READ, .read = read_for_hook, .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_SIZES, .arity = 2, .flags = HF_CMD_READ, .read = read_for_hook, .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_TOPIC_CHANGES,
     .level = HF_LEVEL_TENANTS,
     .arity = 2,
     .flags = HF_CMD_READ,
     .read = read_for_hook,
     .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_USAGE, .arity = 1, .flags = HF_CMD_READ, .read = read_usage, .doc.group = HF_GROUP_TOPIC},
    {.name = NULL},
};
