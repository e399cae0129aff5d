/* relayed.c: passes the feeds of the other shards (mesh/follow.h) to the clients of the ordinary port. The node follows
 * them only while such a client tracks keys, or subscribes to keyspace events or to a shard channel. */
#include "notify/internal.h"

#include "base/log.h"

#include <inttypes.h>

uint32_t hf_notify_owner(const struct hf_notify *nt, struct hf_slice key)
{
    const struct hf_map *map = hf_mesh_map(nt->config.mesh);

    return map->owners[hf_key_slot(key, hf_map_untagged(map))];
}

static bool may_match_prefix(struct hf_slice pattern, const char *prefix)
{
    size_t i = 0;

    while (i < pattern.len && prefix[i] != '\0' && pattern.ptr[i] == (uint8_t)prefix[i])
        i++;
    return i < pattern.len && pattern.ptr[i] != 0 && strchr("*?[\\", pattern.ptr[i]) != NULL;
}

static enum hf_notify_need need_of(const struct hf_notify_topic *t)
{
    struct hf_slice name = hf_notify_topic_name(t);
    bool is_pattern = t->kind == HF_SUBSCRIPTION_PATTERN;

    if (t->kind == HF_SUBSCRIPTION_SHARD)
        return HF_NEED_MESSAGES;
    if (hf_subscription_is_told(t->kind) && hf_notify_is_for_keyspace(name, is_pattern))
        return HF_NEED_KEYS;
    if (is_pattern && (may_match_prefix(name, "__keyspace") || may_match_prefix(name, "__keyevent")))
        return HF_NEED_ENABLED_EVENTS;
    return HF_NEED_NOTHING;
}

void hf_notify_relayed_update(struct hf_notify *nt)
{
    const uint64_t *n = nt->relayed.n_needs;
    unsigned wants = n[HF_NEED_MESSAGES] != 0 ? HF_FEED_MESSAGES : 0;

    if (n[HF_NEED_KEYS] != 0 || (n[HF_NEED_ENABLED_EVENTS] != 0 && nt->config.events != 0))
        wants |= HF_FEED_KEYS;
    hf_mesh_follow(nt->config.mesh, &nt->relayed.follower, nt->is_closing ? 0 : wants);
}

void hf_notify_relayed_count(struct hf_notify_conn *c, const struct hf_notify_topic *t, bool is_added)
{
    uint64_t *n = &c->nt->relayed.n_needs[t != NULL ? need_of(t) : HF_NEED_KEYS];

    if (!hf_notify_is_ordinary(c))
        return;
    *n = is_added ? *n + 1 : *n - 1;
    if (c->nt != c->nt->root)
        hf_notify_realm_update(c->nt);
    else
        hf_notify_relayed_update(c->nt);
}

static void on_records(void *data, struct hf_slice records)
{
    struct hf_notify *nt = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    nt->relayed.is_delivering = true;
    while (hf_feed_next(&in, &index, &r) && !in.failed) {
        if (r.realm != 0)
            continue;
        if (r.kind == HF_FEED_MESSAGE)
            hf_notify_deliver_message(nt, r.channel, r.message, true);
        if (r.kind == HF_FEED_KEY && nt->tracking.n_clients != 0)
            hf_notify_foreign_change(nt, &r);
        if (r.kind == HF_FEED_KEY && nt->topics.n_here != 0 && nt->config.events != 0)
            hf_notify_publish_events(nt, &r);
    }
    if (nt->tracking.n_clients != 0)
        hf_notify_foreign_end_feed(nt);
    nt->relayed.is_delivering = false;
    hf_notify_deliver_ready(nt);
}

static bool has_missed(const struct hf_notify_conn *c, uint32_t shard, unsigned missed)
{
    HF_LIST_EACH (const struct hf_notify_subscription, s, &c->subscriptions, in_conn) {
        enum hf_notify_need need = need_of(s->topic);

        if (need != HF_NEED_MESSAGES) {
            if (need != HF_NEED_NOTHING && (missed & HF_FEED_KEYS) && c->nt->config.events != 0)
                return true;
        } else if (missed & HF_FEED_MESSAGES) {
            uint32_t owner = hf_notify_owner(c->nt, hf_notify_topic_name(s->topic));

            /* A newer shard may have received the channel from this one during the gap. */
            if (owner == shard || (owner > shard && owner >= s->n_shards))
                return true;
        }
    }
    return false;
}

static void on_confirmed(void *data, uint32_t shard, unsigned missed)
{
    struct hf_notify *nt = data;
    uint64_t n = 0;

    hf_notify_reports_wake(nt);
    if (missed == 0)
        return;
    if ((missed & HF_FEED_KEYS) && nt->tracking.n_clients != 0)
        hf_notify_foreign_gap(nt);
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns) {
        if (hf_notify_is_ordinary(c) && has_missed(c, shard, missed)) {
            hf_notify_disconnect(c);
            n++;
        }
    }
    if (n != 0)
        HF_LOG_WARN("net", "clients closed that may have missed messages of another shard",
                    "clients=%" PRIu64 " shard=%" PRIu32, n, shard);
}

void hf_notify_relayed_open(struct hf_notify *nt)
{
    nt->relayed.follower = (struct hf_follower){nt, on_records, on_confirmed};
}
