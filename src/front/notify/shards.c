/* shards.c: notifications in a cluster with several shards. On the cluster port, those that derive from keys
 * cover this node's shard. On the ordinary port they cover all (relayed.c).
 * HF.WATCH is refused there, because its indexes belong to one log.
 *
 * A split is a gap for watchers and caches. It takes effect when this node's state has it, so it is ordered with the
 * changes. */
#include "notify/internal.h"

#include "base/log.h"
#include "command/args.h"
#include "command/slot.h"

#include <inttypes.h>

#define ERR_CLUSTER_PORT(what)                                                                                         \
    "ERR in a cluster with several shards, " what " is available only on the port of cluster-listen"

/* A pattern counts if it is evidently meant for such channels, like "__key*__:*". */
bool hf_notify_is_for_keyspace(struct hf_slice name, bool is_pattern)
{
    return hf_has_prefix_str(name, "__keyspace@") || hf_has_prefix_str(name, "__keyevent@") ||
           (is_pattern && (hf_has_prefix_str(name, "__keyspace") || hf_has_prefix_str(name, "__keyevent") ||
                           hf_has_prefix_str(name, "__key*") || hf_has_prefix_str(name, "__key?")));
}

const char *hf_notify_refusal(struct hf_notify_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    bool subscribes = command->channels == HF_CHANNELS_ALL || command->channels == HF_CHANNELS_PATTERNS;

    if (c->client->realm != 0 && command->special == HF_SPECIAL_LISTEN)
        hf_notify_realm_prepare_watch(c);
    if (!c->nt->shards.is_sharded || c->client->realm != 0)
        return NULL;
    if (subscribes && hf_command_has_keys(command)) {
        if (!c->client->is_cluster)
            return NULL;
        return hf_command_slot(command, args, c->nt->shards.untagged) == HF_SLOT_SEVERAL ? HF_ERR_CROSSSLOT : NULL;
    }
    if (c->client->is_cluster)
        return NULL;
    if (command->special == HF_SPECIAL_LISTEN)
        return ERR_CLUSTER_PORT("HF.WATCH");
    return NULL;
}

const char *hf_notify_watch_refusal(const struct hf_notify_conn *c, const struct hf_args *words)
{
    const struct hf_notify_shards *s = &c->nt->shards;

    if (c->nt != c->nt->root && c->nt->root->history.bytes_max != 0 &&
        (!c->nt->realm.feed.is_served || (hf_notify_is_relayed(c->nt) && !c->nt->realm.has_past)))
        return "TRYAGAIN the shard of this tenant is changing; the watch has not begun";
    if (!s->is_sharded)
        return NULL;
    if (!c->client->is_cluster)
        return ERR_CLUSTER_PORT("HF.WATCH");
    /* Its indexes would exist in the logs of both sides, with different meanings. */
    if (s->is_splitting && hf_arg_is(words, 2, "PREFIX") && hf_prefix_slot(words->at[1]) == HF_SLOT_SEVERAL)
        return "TRYAGAIN this shard is being split; the watch has not begun";
    return NULL;
}

/* Closing the connection is the only notice that all clients understand. It receives nothing more, and so no
 * index from after the split. */
void hf_notify_disconnect(struct hf_notify_conn *c)
{
    c->client->killed = true;
    c->nt->config.front->wake(c);
}

static bool is_affected(const struct hf_notify_conn *c, bool is_gap)
{
    if (!hf_notify_is_ordinary(c))
        return is_gap && hf_notify_has_watches(c);
    return hf_notify_has_watches(c);
}

static void close_affected(struct hf_notify *nt, bool is_gap)
{
    uint64_t n = 0;

    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns) {
        if (!is_affected(c, is_gap))
            continue;
        hf_notify_disconnect(c);
        n++;
    }
    if (n != 0)
        HF_LOG_WARN("net", "clients closed that would miss changes of keys: a shard is being split", "clients=%" PRIu64,
                    n);
}

/* As in Redis Cluster, the client receives the reply to a SUNSUBSCRIBE that it has not sent. */
static void end_shard_subscriptions(struct hf_notify_conn *c)
{
    HF_LIST_EACH_SAFE (struct hf_notify_subscription, s, &c->subscriptions, in_conn) {
        struct hf_slice name = hf_notify_topic_name(s->topic);
        struct hf_reply push = {0};

        if (s->topic->kind != HF_SUBSCRIPTION_SHARD || hf_notify_covers(c->nt, name))
            continue;
        hf_reply_push(&push, 3);
        hf_reply_bulk_str(&push, "sunsubscribe");
        hf_reply_bulk(&push, name);
        hf_reply_int(&push, (int64_t)c->client->n_subscriptions[HF_SUBSCRIPTION_SHARD] - 1);
        hf_notify_unsubscribe(c, HF_SUBSCRIPTION_SHARD, name);
        hf_notify_push(c, hf_buf_slice(&push.buf));
        hf_reply_free(&push);
    }
}

/* The owned slots include those that wait, on both sides of a split. */
static void find_slots(const struct hf_map *map, uint32_t shard, struct hf_slots *owned, struct hf_slots *served)
{
    memset(owned, 0xff, sizeof *owned);
    if (hf_map_is_sharded(map) && shard < map->n_shards)
        hf_map_slots_of(map, shard, owned);
    else if (hf_map_is_sharded(map))
        *owned = map->split.slots;
    *served = *owned;
    for (size_t i = 0; map != NULL && map->split.is_pending && i < sizeof served->bits; i++)
        served->bits[i] &= (uint8_t)~map->split.slots.bits[i];
}

static bool has_lost(const struct hf_slots *before, const struct hf_slots *now)
{
    for (size_t i = 0; i < sizeof now->bits; i++)
        if (before->bits[i] & ~now->bits[i])
            return true;
    return false;
}

void hf_notify_set_shards(struct hf_notify *nt, bool is_sharded, const struct hf_map *map, uint32_t shard)
{
    struct hf_notify_shards *s = &nt->shards, before = *s;
    bool is_gap;

    s->is_sharded = is_sharded || hf_map_is_sharded(map);
    s->n_relaying = is_sharded ? hf_mesh_map(nt->config.mesh)->n_shards : 0;
    if (!is_sharded && s->is_sharded) /* this node's state lacks the cancellation of the first split */
        s->n_relaying = before.n_relaying;
    s->untagged = hf_map_untagged(map);
    find_slots(map, shard, &s->owned, &s->served);
    s->is_splitting = has_lost(&s->owned, &s->served);
    is_gap = has_lost(&before.served, &s->served);
    if (nt->is_closing)
        return;
    hf_notify_relayed_update(nt);
    if (s->n_relaying != 0)
        hf_notify_reports_wake(nt);
    if (is_gap) {
        struct hf_feed_record gap = {.kind = HF_FEED_GAP, .index = hf_notify_want_feed(nt)};

        if (nt->tracking.n_clients != 0)
            hf_notify_tracking_change(nt, &gap);
        hf_notify_backlog_restart(&nt->backlog, gap.index);
    }
    if (is_gap || (s->is_sharded && !before.is_sharded))
        close_affected(nt, is_gap);
    if (has_lost(&before.owned, &s->owned))
        HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
            if (c->client->is_cluster)
                end_shard_subscriptions(c);
}
