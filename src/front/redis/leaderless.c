/* leaderless.c: closes the connections that need a leader once this node has had none for no-leader-disconnect.
 *
 * The other nodes may have a leader that this node cannot reach. Sentinel clients and load balancers look for
 * another node only when a connection ends; they do not recognize NOLEADER.
 *
 * A connection with commands in flight is closed after the first of them has failed and all pending replies are
 * sent. An idle or blocked connection is closed immediately.
 *
 * While the node serves only other shards, a connection is closed only if a command fails and it has never used another
 * shard: the leader may be on the other side of a partition. */
#include "redis/internal.h"

#include "base/log.h"
#include "base/util.h"
#include "local/route.h"

#include <inttypes.h>

static bool is_overdue(const struct hf_net *net, uint64_t since_ms, uint64_t now_ms)
{
    uint64_t limit_ms = net->config.no_leader_disconnect_ms;

    return limit_ms != 0 && net->leader.lost_ms != 0 && now_ms >= since_ms + limit_ms;
}

static bool is_for_operators(const struct hf_command *command)
{
    return (command->flags & (HF_CMD_OPERATE | HF_CMD_ADMIN)) != 0;
}

void hf_net_leaderless_note(struct hf_net_conn *c, const struct hf_dispatch_req *req)
{
    const struct hf_command *command = req->counts_as != NULL ? req->counts_as : req->command;

    if (is_for_operators(command) || c->session != NULL)
        c->needs_leader = false;
    else if ((req->command->flags & HF_CMD_NOGATE) == 0)
        c->needs_leader = (req->command->flags & HF_CMD_WRITE) != 0 || req->level == HF_READ_LINEARIZABLE;
}

static void dismiss(struct hf_net_conn *c)
{
    c->client.close_after_reply = true;
    hf_net_conn_mark(c);
    c->net->leader.n_closed++;
}

/* The cluster port serves only the shard of this node. */
static bool is_useless(const struct hf_net_conn *c, uint64_t now_ms)
{
    uint64_t since_ms = c->client.is_cluster ? c->net->leader.lost_ms : c->net->leader.isolated_ms;

    return since_ms != 0 && is_overdue(c->net, since_ms, now_ms);
}

void hf_net_leaderless_reply(struct hf_net_conn *c, const struct hf_dispatch_req *req)
{
    struct hf_net *net = c->net;
    uint64_t now_ms;

    if (net->cluster != NULL && !c->uses_other_shards)
        c->uses_other_shards = hf_route_shard_of(c->route, req) != net->cluster->shard;
    if ((req->outcome != HF_OUTCOME_NO_LEADER && req->outcome != HF_OUTCOME_UNKNOWN) || !c->needs_leader ||
        c->client.close_after_reply)
        return;
    now_ms = net->env->boot_ms(net->env);
    if (is_useless(c, now_ms) || (!c->uses_other_shards && is_overdue(net, net->leader.lost_ms, now_ms) &&
                                  is_overdue(net, c->client.connected_ms, now_ms)))
        dismiss(c);
}

/* Messages come through the log, except those of a Sentinel. */
static bool misses_messages(const struct hf_net_conn *c)
{
    return c->notify.n_subscriptions != 0 && !c->client.is_sentinel &&
           !hf_notify_is_subscribed(&c->notify, hf_slice_str("+switch-master")) &&
           !hf_notify_is_subscribed(&c->notify, hf_slice_str("+slave"));
}

static void look_at(struct hf_net_conn *c, uint64_t now_ms)
{
    /* A client that has just connected again gets the whole time, so that it does not reconnect every second. */
    if (c->client.close_after_reply || !is_useless(c, now_ms) || !is_overdue(c->net, c->client.connected_ms, now_ms))
        return;
    if (c->in_flight == 0) {
        if (c->needs_leader || misses_messages(c))
            dismiss(c);
    } else if (c->needs_leader && hf_route_is_blocked(c->route)) {
        dismiss(c);
        (void)hf_route_unblock(c->route, HF_UNBLOCK_TIMEOUT);
    }
}

void hf_net_leaderless_tick(struct hf_net *net, uint64_t now_ms)
{
    if (is_overdue(net, net->leader.lost_ms, now_ms))
        HF_LIST_EACH (struct hf_net_conn, c, &net->conns, in_conns)
            look_at(c, now_ms);
    if (net->leader.n_closed == 0)
        return;
    HF_LOG_WARN("net", "clients closed: this node has no leader (no-leader-disconnect)", "clients=%" PRIu32,
                net->leader.n_closed);
    net->leader.n_closed = 0;
}
