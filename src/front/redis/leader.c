/* leader.c: directs clients to the leader. On the cluster port, a command with a key is redirected there with MOVED,
 * as in Redis Cluster. Subscribers of the Sentinel channels are notified of a new leader.
 *
 * A command for a slot of another shard is always redirected, whatever its read level. Within a shard,
 * MOVED is only an optimization, since a command that is not redirected is forwarded. The cached leader is therefore
 * refreshed only after an event and once a second, and more often while commands are being redirected, in case that
 * leader has failed. */
#include "redis/internal.h"

#include "command/slot.h"
#include "command/status.h"
#include "local/client.h"
#include "local/route.h"

#include <stdio.h>

#define AWAY_LOOK_MS 10u

static void look(struct hf_net *net)
{
    const struct hf_node_status *status = net->ops.status(net->ops.data);
    uint64_t master = hf_cluster_master(status);

    net->leader.is_stale = false;
    net->leader.looked_ms = net->env->boot_ms(net->env);
    net->leader.is_here = master == status->node_id && master != 0;
    net->leader.address[0] = '\0';
    if (master != 0 && !net->leader.is_here)
        snprintf(net->leader.address, sizeof net->leader.address, "%s", hf_member_address(status, master, true));
}

/* ---- the cluster port ---------------------------------------------------------------------------- */

/* What belongs to the connection stays: transactions and what is watched for them, news, fieldsets. So does a read that
 * need not be the latest. A node that is about to be removed redirects transactions and such reads too. */
static bool may_go(const struct hf_net_conn *c, const struct hf_command *command)
{
    bool is_draining = c->net->drain != HF_DRAIN_NONE;

    if (!c->client.is_cluster || (c->txn != NULL && !is_draining) || !hf_command_has_keys(command))
        return false;
    if (command->special != HF_SPECIAL_NONE)
        return command->special == HF_SPECIAL_WATCH;
    if ((command->flags & HF_CMD_READ) != 0)
        return (command->flags & HF_CMD_NOGATE) == 0 && (c->client.read_level == HF_READ_LINEARIZABLE || is_draining);
    return (command->flags & HF_CMD_WRITE) != 0;
}

/* R512: clients do not know that untagged keys have slot 0, so those are forwarded, unless the connection depends on
 * the feed of that slot. */
static bool is_forwarded(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    const struct hf_cluster_view *cluster = c->net->cluster;

    return cluster != NULL && c->client.is_cluster && cluster->map->untagged == HF_UNTAGGED_TOGETHER &&
           hf_command_slot(command, args, HF_UNTAGGED_TOGETHER) == 0 &&
           (cluster->shard == 0 ||
            !((command->flags & HF_CMD_SUBSCRIBED) || (c->client.tracking.flags & HF_TRACKING_ON)));
}

/* Returns the slot of a command with keys if another shard owns it, or else a negative number. The child of a pending
 * split keeps its commands, because their clients come from nodes that know of its end. */
static int32_t foreign_slot(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    const struct hf_cluster_view *cluster = c->net->cluster;
    uint32_t at = 0;
    int32_t slot;

    if (cluster == NULL || !c->client.is_cluster || command->channels == HF_CHANNELS_LEFT ||
        !hf_command_next_key(command, args, &at))
        return HF_SLOT_NONE;
    slot = hf_command_slot(command, args, cluster->map->untagged);
    if (slot < 0)
        return slot;
    if (cluster->shard >= cluster->map->n_shards && hf_map_is_waiting(cluster->map, (uint32_t)slot))
        return HF_SLOT_NONE;
    return cluster->map->owners[slot] != cluster->shard ? slot : HF_SLOT_NONE;
}

/* IPv6 has no brackets, because clients split at the last colon. */
static void put_moved(uint32_t slot, const struct hf_host_port *to, struct hf_reply *out)
{
    hf_reply_errorf(out, "MOVED %u %.*s:%d", slot, (int)to->host.len, (const char *)to->host.ptr, to->port);
}

void hf_net_send_to_owner(struct hf_net *net, uint32_t slot, struct hf_reply *out)
{
    const struct hf_cluster_view *cluster = net->cluster;
    const struct hf_view_member *master;
    struct hf_host_port at;

    out->buf.len = 0;
    if (cluster == NULL || cluster->map->owners[slot] == cluster->shard) {
        hf_reply_error(out, "TRYAGAIN The slot has moved; the command was not executed");
        return;
    }
    master = hf_view_master(cluster->view_of(cluster->data, cluster->map->owners[slot]));
    if (master != NULL && master->is_connected && hf_host_port_split(master->cluster_address, &at))
        put_moved(slot, &at, out);
    else
        hf_reply_errorf(
            out,
            "CLUSTERDOWN This node reaches no node of shard %u that has a cluster port; the command was not executed",
            cluster->map->owners[slot]);
}

bool hf_net_is_sent_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    int32_t slot = foreign_slot(c, command, args);
    uint32_t at = 0;

    if (slot != HF_SLOT_NONE) /* several slots are an error on any node */
        return slot >= 0 && !is_forwarded(c, command, args);
    if (!may_go(c, command) || is_forwarded(c, command, args))
        return false;
    if (net->leader.is_stale ||
        (!net->leader.is_here && net->env->boot_ms(net->env) - net->leader.looked_ms >= AWAY_LOOK_MS))
        look(net);
    return !net->leader.is_here && hf_command_next_key(command, args, &at); /* EVAL may have none */
}

void hf_net_send_away(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *out)
{
    int32_t slot = foreign_slot(c, command, args);
    struct hf_host_port leader;
    uint32_t at = 0;

    if (slot >= 0)
        hf_net_send_to_owner(c->net, (uint32_t)slot, out);
    else if (!hf_host_port_split(c->net->leader.address, &leader))
        hf_reply_error(out, HF_ERR_CLUSTER_DOWN);
    else if (hf_command_next_key(command, args, &at))
        put_moved(hf_hash_slot(args->at[at]), &leader, out);
}

/* ---- Sentinel ------------------------------------------------------------------------------------ */

static void deliver(struct hf_notify *nt, const char *channel, struct hf_buf *text)
{
    hf_notify_deliver(nt, hf_slice_str(channel), hf_buf_slice(text), false);
    text->len = 0;
}

static void put_address(struct hf_buf *text, const char *address)
{
    struct hf_host_port at;

    (void)hf_host_port_split(address, &at);
    hf_buf_printf(text, " %.*s %d", (int)at.host.len, (const char *)at.host.ptr, at.port);
}

/* As a Sentinel does after a failover: the new master, and each of its replicas. Some clients listen to the one, some
 * to the others. */
static void tell(struct hf_notify *nt, const struct hf_node_status *status, uint64_t leader, const char *former,
                 const char *address)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, "%s", status->sentinel_name);
    put_address(&text, former);
    put_address(&text, address);
    deliver(nt, "+switch-master", &text);
    for (uint32_t i = 0; i <= status->n_peers; i++) {
        bool is_self = i == status->n_peers;
        const char *replica = is_self ? status->client_address : status->peers[i].client_address;

        if ((is_self ? status->node_id : status->peers[i].id) == leader || replica[0] == '\0' ||
            (!is_self && !hf_member_answers(&status->peers[i])))
            continue;
        hf_buf_printf(&text, "slave %s", replica);
        put_address(&text, replica);
        hf_buf_printf(&text, " @ %s", status->sentinel_name);
        put_address(&text, address);
        deliver(nt, "+slave", &text);
    }
    hf_buf_free(&text);
}

struct survey {
    const struct hf_node_status *own;
    const struct hf_cluster_view *cluster;
};

/* A split changes the leader of a tenant like a failover. */
static void announce(void *arg, struct hf_notify *nt, uint64_t realm, char told[HF_NOTIFY_ADDRESS_BYTES])
{
    const struct survey *survey = arg;
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_tenant_status(survey->own, survey->cluster, realm, &of_tenant);
    uint64_t leader = hf_near_leader(status);
    const char *address = leader != 0 ? hf_member_address(status, leader, false) : "";

    if (address[0] == '\0' || strcmp(address, told) == 0)
        return;
    if (told[0] != '\0')
        tell(nt, status, leader, told, address);
    snprintf(told, HF_NOTIFY_ADDRESS_BYTES, "%s", address);
}

void hf_net_leader_look(struct hf_net *net)
{
    const struct hf_node_status *status = net->ops.status(net->ops.data);
    uint64_t leader = hf_near_leader(status);

    net->leader.is_stale = true;
    if (leader != 0)
        net->leader.lost_ms = 0;
    else if (net->leader.lost_ms == 0)
        net->leader.lost_ms = net->env->boot_ms(net->env);
    if (leader != 0 || status->serves_only_others)
        net->leader.isolated_ms = 0;
    else if (net->leader.isolated_ms == 0)
        net->leader.isolated_ms = net->env->boot_ms(net->env);
    hf_notify_visit_sentinels(net->notify, announce, &(struct survey){status, net->cluster});
}

static void on_timer(struct hf_timer *timer)
{
    hf_net_leader_look(timer->data);
}

void hf_net_leader_open(struct hf_net *net)
{
    net->leader.is_stale = true;
    net->leader.timer = (struct hf_timer){.data = net, .cb = on_timer};
}

/* It comes from inside of what decides who leads: what follows has to wait. */
void hf_net_leader_changed(struct hf_net *net)
{
    net->leader.is_stale = true;
    if (!net->is_closing)
        net->env->timer_start(net->env, &net->leader.timer, 0);
}
