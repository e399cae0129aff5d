/* sentinel.c: the SENTINEL command. Every node acts as a Sentinel that monitors one master: the leader of its
 * shard, under the name in sentinel-name. redis/leader.c publishes the events about a new leader. A tenant's master
 * is the leader of the tenant's shard (sentinel_tenant.c).
 *
 * The ordinary port accepts SENTINEL in addition to all other commands. The port of sentinel-listen acts only as a
 * Sentinel, and returns the Sentinel ports of the other nodes. */
#include "command/args.h"
#include "command/local_ops.h"
#include "command/status.h"
#include "local/client.h"
#include "local/route.h"
#include "local/rows.h"

#include <inttypes.h>
#include <stdio.h>

#define ERR_NO_MASTER "ERR No such master with that name"

/* What Redis shows as its settings; nothing here follows them. */
#define FAILOVER_TIMEOUT_MS 180000u
#define REPLICA_PRIORITY    100u

/* A map with words for values, as Sentinel gives even numbers. */
struct fields {
    struct hf_reply *out;
    size_t mark;
    uint32_t n;
};

static struct fields begin(struct hf_reply *out)
{
    return (struct fields){.out = out, .mark = hf_reply_begin(out, HF_REPLY_MAP)};
}

static void end(struct fields *f)
{
    hf_reply_end(f->out, f->mark, f->n);
}

static void put(struct fields *f, const char *name, struct hf_slice value)
{
    hf_reply_bulk_str(f->out, name);
    hf_reply_bulk(f->out, value);
    f->n++;
}

static void put_text(struct fields *f, const char *name, const char *value)
{
    put(f, name, hf_slice_str(value));
}

static void put_number(struct fields *f, const char *name, uint64_t n)
{
    char text[24];

    snprintf(text, sizeof(text), "%" PRIu64, n);
    put_text(f, name, text);
}

/* UINT64_MAX: never heard of. Clients may read it as a number of 32 bits. */
static void put_silence(struct fields *f, const char *name, uint64_t ms)
{
    put_number(f, name, ms < INT32_MAX ? ms : INT32_MAX);
}

/* What all instances have. `name` NULL: its address. */
static void put_instance(struct fields *f, const struct hf_node_status *status, const char *name, const char *address,
                         uint64_t id, const char *flags, uint64_t silence_ms)
{
    char run_id[HF_RUN_ID_BYTES];
    struct hf_host_port at;

    (void)hf_host_port_split(address, &at);
    hf_run_id(status->shard, id, run_id);
    put_text(f, "name", name != NULL ? name : address);
    put(f, "ip", at.host);
    put_number(f, "port", (uint64_t)at.port);
    put_text(f, "runid", run_id);
    put_text(f, "flags", flags);
    put_number(f, "link-pending-commands", 0);
    put_number(f, "link-refcount", 1);
    put_number(f, "last-ping-sent", 0);
    put_silence(f, "last-ok-ping-reply", silence_ms);
    put_silence(f, "last-ping-reply", silence_ms);
    put_number(f, "down-after-milliseconds", HF_MEMBER_SILENT_MS);
}

/* A node that does not know under which address others reach it is where the client has reached it. */
static const char *own_address(const struct hf_local_ctx *cx, const struct hf_node_status *status)
{
    return status->client_address[0] != '\0' || cx->client->is_sentinel ? status->client_address : cx->client->laddr;
}

static const char *address_of(const struct hf_local_ctx *cx, const struct hf_node_status *status, uint64_t id)
{
    return id == status->node_id ? own_address(cx, status) : hf_member_address(status, id, false);
}

/* The port of the same kind as the one that the client uses; "" = unknown, or the node has none. */
static const char *sentinel_address(const struct hf_local_ctx *cx, const struct hf_node_peer_status *peer)
{
    return cx->client->is_sentinel ? peer->sentinel_address : peer->client_address;
}

/* False: it has another name, and `out` the error. */
static bool is_master(const struct hf_node_status *status, struct hf_slice name, struct hf_reply *out)
{
    if (hf_slice_eq(name, hf_slice_str(status->sentinel_name)))
        return true;
    hf_reply_error(out, ERR_NO_MASTER);
    return false;
}

/* ---- the master ---------------------------------------------------------------------------------- */

/* While there is no leader its flags say so: clients that read them look again a moment later. */
static void put_master(struct hf_local_ctx *cx, const struct hf_node_status *status, struct hf_reply *out)
{
    uint64_t master = hf_sentinel_master(status), id = master != 0 ? master : status->node_id, silence_ms = 0;
    uint32_t n_voters, n_sentinels = 0;
    struct fields f = begin(out);

    (void)hf_near_voters(status, &n_voters);
    for (uint32_t i = 0; i < status->n_peers; i++) {
        n_sentinels += !cx->client->is_sentinel || status->peers[i].sentinel_address[0] != '\0';
        if (status->peers[i].id == id)
            silence_ms = status->peers[i].last_contact_ms;
    }
    put_instance(&f, status, status->sentinel_name, address_of(cx, status, id), id,
                 hf_near_leader(status) != 0 ? "master" : "master,s_down,o_down", silence_ms);
    put_silence(&f, "info-refresh", silence_ms);
    put_text(&f, "role-reported", "master");
    put_silence(&f, "role-reported-time", silence_ms);
    put_number(&f, "config-epoch", status->term);
    put_number(&f, "num-slaves", hf_sentinel_n_replicas(cx, status));
    put_number(&f, "num-other-sentinels", n_sentinels);
    put_number(&f, "quorum", n_voters / 2 + 1);
    put_number(&f, "failover-timeout", FAILOVER_TIMEOUT_MS);
    put_number(&f, "parallel-syncs", status->n_peers);
    end(&f);
}

static void local_masters(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;

    (void)args;
    hf_reply_array(out, 1);
    put_master(cx, hf_sentinel_status(cx, &of_tenant), out);
}

/* node-redis asks the next Sentinel only after an error; it would ask a node that is cut off for ever. */
static void local_master(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);

    if (!is_master(status, args->at[2], out))
        return;
    if (hf_cluster_master(status) == 0)
        hf_reply_error(out, "NOLEADER This node reaches too few others to find a leader; ask another Sentinel");
    else
        put_master(cx, status, out);
}

static void local_address(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    uint64_t master = hf_sentinel_master(status);
    struct hf_host_port at;
    char port[16];

    if (!hf_slice_eq(args->at[2], hf_slice_str(status->sentinel_name)) || master == 0 ||
        !hf_host_port_split(address_of(cx, status, master), &at)) {
        hf_reply_null_array(out);
        return;
    }
    hf_reply_array(out, 2);
    hf_reply_bulk(out, at.host);
    snprintf(port, sizeof(port), "%d", at.port);
    hf_reply_bulk_str(out, port);
}

/* ---- the others ---------------------------------------------------------------------------------- */

static void put_replica(const struct hf_node_status *status, const char *master, const char *address, uint64_t id,
                        bool answers, uint64_t silence_ms, uint64_t offset, struct hf_reply *out)
{
    struct fields f = begin(out);
    struct hf_host_port at;

    (void)hf_host_port_split(master, &at);
    put_instance(&f, status, NULL, address, id, answers ? "slave" : "s_down,slave,disconnected", silence_ms);
    put_silence(&f, "info-refresh", silence_ms);
    put_text(&f, "role-reported", "slave");
    put_silence(&f, "role-reported-time", silence_ms);
    put_number(&f, "master-link-down-time", 0);
    put_text(&f, "master-link-status", answers && status->leader_id != 0 ? "ok" : "err");
    put(&f, "master-host", at.host);
    put_number(&f, "master-port", (uint64_t)at.port);
    put_number(&f, "slave-priority", REPLICA_PRIORITY);
    put_number(&f, "slave-repl-offset", offset);
    put_number(&f, "replica-announced", 1);
    end(&f);
}

/* Members whose address is not known yet are left out. */
static void local_replicas(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    uint64_t leader = hf_sentinel_master(status);
    const char *master = leader != 0 ? address_of(cx, status, leader) : "";
    uint32_t n = 0;
    size_t mark;

    if (!is_master(status, args->at[2], out))
        return;
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (leader != 0 && leader != status->node_id && cx->client->realm == 0) {
        put_replica(status, master, own_address(cx, status), status->node_id, true, 0, status->applied_index, out);
        n++;
    }
    for (uint32_t i = 0; i < hf_sentinel_n_replicas(cx, status); i++) {
        const struct hf_node_peer_status *peer = &status->peers[i];

        if (peer->id == leader || peer->client_address[0] == '\0')
            continue;
        put_replica(status, master, peer->client_address, peer->id, hf_member_answers(peer), peer->last_contact_ms,
                    peer->match_index, out);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void local_sentinels(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    uint32_t n = 0;
    size_t mark;

    if (!is_master(status, args->at[2], out))
        return;
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < status->n_peers; i++) {
        const struct hf_node_peer_status *peer = &status->peers[i];
        struct fields f;

        if (sentinel_address(cx, peer)[0] == '\0')
            continue;
        f = begin(out);
        put_instance(&f, status, NULL, sentinel_address(cx, peer), peer->id,
                     hf_member_answers(peer) ? "sentinel" : "s_down,sentinel,disconnected", peer->last_contact_ms);
        put_silence(&f, "last-hello-message", peer->last_contact_ms);
        put_text(&f, "voted-leader", "?");
        put_number(&f, "voted-leader-epoch", 0);
        end(&f);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void local_ckquorum(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    uint32_t n_voters, n_near = hf_near_voters(status, &n_voters);
    char text[96];

    if (!is_master(status, args->at[2], out))
        return;
    if (2 * n_near > n_voters) {
        snprintf(text, sizeof(text),
                 "OK %" PRIu32 " usable Sentinels. Quorum and failover authorization can be reached", n_near);
        hf_reply_status(out, text);
    } else {
        hf_reply_errorf(out,
                        "NOQUORUM %" PRIu32 " usable Sentinels. Not enough available Sentinels to reach the majority "
                        "and authorize a failover",
                        n_near);
    }
}

static void local_myid(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    char text[HF_RUN_ID_BYTES];

    (void)args;
    hf_run_id(status->shard, status->node_id, text);
    hf_reply_bulk_str(out, text);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

/* ADMIN gives the ACL categories, which scripts can observe and which therefore stay as released. */
#define ROW(name_, arity_, local_)                                                                                     \
    .name = (name_), .arity = (arity_),                                                                                \
    .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_ANY_USER | HF_CMD_TENANT, .local = (local_)
#define DOC(since_, complexity_, args_, summary_)                                                                      \
    .doc = {.group = HF_GROUP_CLUSTER,                                                                                 \
            .summary = (summary_),                                                                                     \
            .since = (since_),                                                                                         \
            .complexity = (complexity_),                                                                               \
            .args = (args_)}

static const struct hf_command sentinel_subcommands[] = {
    {ROW("sentinel|get-master-addr-by-name", 3, local_address),
     DOC("2.8.4", "O(1)", "master-name:string",
         "Returns the host and port of the leader, or nil if none is known or the name is not `sentinel-name`.")},
    {ROW("sentinel|master", 3, local_master),
     DOC("2.8.4", "O(1)", "master-name:string",
         "Returns a map that describes the leader. Its flags contain s_down while there is none.")},
    {ROW("sentinel|masters", 2, local_masters),
     DOC("2.8.4", "O(1)", "", "Returns a list whose only element is the map of SENTINEL MASTER.")},
    {ROW("sentinel|replicas", 3, local_replicas),
     DOC("5.0.0", "O(N) for N nodes", "master-name:string", "Returns a map for each node other than the leader.")},
    {ROW("sentinel|slaves", 3, local_replicas),
     DOC("2.8.4", "O(N) for N nodes", "master-name:string", "Older name of SENTINEL REPLICAS.")},
    {ROW("sentinel|sentinels", 3, local_sentinels),
     DOC("2.8.4", "O(N) for N nodes", "master-name:string",
         "Returns a map for each other node; every node acts as a Sentinel.")},
    {ROW("sentinel|ckquorum", 3, local_ckquorum),
     DOC("2.8.4", "O(N) for N nodes", "master-name:string",
         "Reports whether this node reaches enough voters to elect a leader.")},
    {ROW("sentinel|myid", 2, local_myid), DOC("6.2.0", "O(1)", "", "Returns the id of this node.")},
    HF_ROW_HELP("sentinel", HF_GROUP_CLUSTER),
    {.name = NULL},
};

const struct hf_command hf_commands_sentinel[] = {
    {.name = "sentinel",
     .arity = -2,
     .subcommands = sentinel_subcommands,
     DOC("2.8.4", "Depends on the subcommand", "", "Reports the leader to Redis Sentinel clients.")},
    {.name = NULL},
};
