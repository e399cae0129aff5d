/* subscribe.c: topics, the subscriptions to them, and the delivery of Pub/Sub messages. Messages arrive through the
 * feed, so all nodes deliver the same messages in log order (types/publish.c).
 *
 * A topic is a channel, a pattern, a shard channel, or the key or prefix of a watch. It also holds the subscriber
 * counts that the other nodes have sent (census.c). */
#include "notify/internal.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/metrics.h"

/* ---- topics -------------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    return hf_hash64(name.ptr, name.len, nt->config.seed + kind);
}

struct hf_notify_topic *hf_notify_topic_find(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_topic *t = hf_table_find(&nt->topics.table, hash_of(nt, kind, name));

    while (t && (t->kind != kind || !hf_slice_eq(hf_notify_topic_name(t), name)))
        t = hf_table_find_next(&t->link);
    return t;
}

struct hf_notify_topic *hf_notify_topic_open(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_topic *t = hf_notify_topic_find(nt, kind, name);

    if (t != NULL)
        return t;
    t = hf_calloc(1, sizeof *t + name.len);
    t->nt = nt;
    nt->topics.name_bytes += name.len;
    t->kind = kind;
    t->len = (uint32_t)name.len;
    if (name.len != 0)
        memcpy(t->name, name.ptr, name.len);
    hf_table_add(&nt->topics.table, &t->link, hash_of(nt, kind, name));
    hf_notify_watch_topic_opened(nt, t);
    if (kind == HF_SUBSCRIPTION_PATTERN)
        hf_list_prepend(&nt->topics.patterns, &t->in_patterns);
    return t;
}

static uint64_t count_all(const struct hf_notify_topic *t)
{
    uint64_t n = t->n_counted;

    for (uint32_t i = 0; i < HF_NOTIFY_NODES_MAX; i++)
        n += t->elsewhere[i];
    return n;
}

void hf_notify_topic_release(struct hf_notify *nt, struct hf_notify_topic *t)
{
    if (t->n != 0 || t->is_unsent || t->reported.queued != 0 || count_all(t) != 0)
        return;
    hf_notify_watch_topic_freed(nt, t);
    nt->topics.name_bytes -= t->len;
    hf_table_remove(&nt->topics.table, &t->link);
    if (t->kind == HF_SUBSCRIPTION_PATTERN)
        hf_list_remove(&nt->topics.patterns, &t->in_patterns);
    hf_free(t);
}

void hf_notify_topic_put(struct hf_buf *to, const struct hf_notify_topic *t)
{
    hf_buf_put_u8(to, (uint8_t)t->kind);
    hf_buf_put_u32(to, t->n_counted);
    hf_buf_put_slice(to, hf_notify_topic_name(t));
}

void hf_notify_topics_visit(struct hf_notify *nt, void (*cb)(void *data, struct hf_notify_topic *t), void *data)
{
    for (struct hf_notify_topic *t = hf_table_first(&nt->topics.table), *next; t; t = next) {
        next = hf_table_next(&nt->topics.table, &t->link);
        cb(data, t);
    }
}

/* ---- subscriptions ------------------------------------------------------------------------------- */

/* Searches whichever list is shorter. */
static struct hf_notify_subscription *find_subscription(struct hf_notify_conn *c, enum hf_subscription kind,
                                                        struct hf_slice name)
{
    const struct hf_notify_topic *t = hf_notify_topic_find(c->nt, kind, name);

    if (t && t->n < c->n_subscriptions) {
        HF_LIST_EACH (struct hf_notify_subscription, s, &t->subscriptions, in_topic)
            if (s->conn == c)
                return s;
    } else if (t) {
        HF_LIST_EACH (struct hf_notify_subscription, s, &c->subscriptions, in_conn)
            if (s->topic == t)
                return s;
    }
    return NULL;
}

/* A pattern such as * does not count on the ordinary port, because a tenant's application does not expect the events.
 */
static void count_sentinel(struct hf_notify_conn *c, const struct hf_notify_topic *t, bool is_added)
{
    if (c->nt == c->nt->root || !(c->client->is_sentinel || hf_is_sentinel_channel(hf_notify_topic_name(t))))
        return;
    if (!is_added && --c->nt->n_sentinel_subscriptions == 0)
        c->nt->told_leader[0] = '\0';
    if (is_added && c->nt->n_sentinel_subscriptions++ == 0)
        c->nt->config.front->wants_leader(c);
}

static void count_change(struct hf_notify_conn *c, struct hf_notify_topic *t, bool is_added)
{
    hf_notify_relayed_count(c, t, is_added);
    count_sentinel(c, t, is_added);
    if (hf_subscription_is_told(t->kind) && !c->client->is_sentinel) {
        t->n_counted = is_added ? t->n_counted + 1 : t->n_counted - 1;
        if (c->nt == c->nt->root)
            hf_notify_census_note(c->nt, t);
        hf_notify_reports_note(c, t);
    }
    if (!is_added)
        hf_notify_topic_release(c->nt, t);
}

/* All clients of a tenant on a node have as many distinct names as one client may, because counts are replicated. */
static bool is_realm_full(const struct hf_notify *nt)
{
    return nt != nt->root &&
           (nt->topics.table.n > HF_SUBSCRIPTIONS_MAX || nt->topics.name_bytes > HF_SUBSCRIPTIONS_BYTES_MAX);
}

struct hf_notify_subscription *hf_notify_subscription_open(struct hf_notify_conn *c, enum hf_subscription kind,
                                                           struct hf_slice name)
{
    struct hf_notify *nt = c->nt;
    struct hf_notify_topic *t = hf_notify_topic_open(nt, kind, name);
    struct hf_notify_subscription *s;

    if (c->n_subscriptions >= HF_SUBSCRIPTIONS_MAX || c->subscription_bytes + name.len > HF_SUBSCRIPTIONS_BYTES_MAX ||
        is_realm_full(nt)) {
        hf_notify_topic_release(nt, t);
        return NULL;
    }
    s = hf_calloc(1, sizeof *s);
    s->conn = c;
    s->topic = t;
    s->n_shards = nt->shards.n_relaying;
    hf_list_prepend(&c->subscriptions, &s->in_conn);
    hf_list_append(&t->subscriptions, &s->in_topic);
    if (t->n++ == 0 && nt->topics.gauges[kind])
        hf_gauge_add(nt->topics.gauges[kind], 1);
    c->n_subscriptions++;
    c->subscription_bytes += name.len;
    c->client->n_subscriptions[kind]++;
    count_change(c, t, true);
    if (nt->topics.n_here++ == 0)
        (void)hf_notify_want_feed(nt);
    return s;
}

bool hf_notify_subscribe(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name)
{
    (void)hf_notify_join(c);
    return find_subscription(c, kind, name) != NULL || hf_notify_subscription_open(c, kind, name) != NULL;
}

static void end_subscription(struct hf_notify *nt, struct hf_notify_subscription *s)
{
    struct hf_notify_topic *t = s->topic;
    struct hf_notify_conn *c = s->conn;

    hf_list_remove(&c->subscriptions, &s->in_conn);
    hf_list_remove(&t->subscriptions, &s->in_topic);
    if (--t->n == 0 && nt->topics.gauges[t->kind])
        hf_gauge_add(nt->topics.gauges[t->kind], -1);
    c->n_subscriptions--;
    c->subscription_bytes -= t->len;
    c->client->n_subscriptions[t->kind]--;
    hf_free(s);
    count_change(c, t, false);
    if (--nt->topics.n_here == 0)
        (void)hf_notify_want_feed(nt);
}

void hf_notify_unsubscribe(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_subscription *s = find_subscription(c, kind, name);

    if (s)
        end_subscription(c->nt, s);
}

void hf_notify_unsubscribe_all(struct hf_notify_conn *c)
{
    HF_LIST_EACH_SAFE (struct hf_notify_subscription, s, &c->subscriptions, in_conn)
        end_subscription(c->nt, s);
}

void hf_notify_subscriptions_visit(const struct hf_notify_conn *c, enum hf_subscription kind,
                                   void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    HF_LIST_EACH (const struct hf_notify_subscription, s, &c->subscriptions, in_conn)
        if (s->topic->kind == kind)
            cb(arg, hf_notify_topic_name(s->topic));
}

bool hf_notify_may_listen(const struct hf_notify_conn *c, const struct hf_acl_user *acl)
{
    HF_LIST_EACH (const struct hf_notify_subscription, s, &c->subscriptions, in_conn)
        if (!hf_acl_may_listen(acl, s->topic->kind, hf_notify_topic_name(s->topic)))
            return false;
    return true;
}

bool hf_notify_is_subscribed(const struct hf_notify_conn *c, struct hf_slice channel)
{
    if (c->client->realm != 0)
        return false;
    HF_LIST_EACH (const struct hf_notify_subscription, s, &c->subscriptions, in_conn) {
        struct hf_slice name = hf_notify_topic_name(s->topic);

        if (s->topic->kind == HF_SUBSCRIPTION_PATTERN ? hf_glob_match(name, channel, false)
                                                      : hf_slice_eq(name, channel))
            return true;
    }
    return false;
}

uint64_t hf_notify_subscribers(struct hf_notify *nt, bool is_own, enum hf_subscription kind, struct hf_slice name)
{
    const struct hf_notify_topic *t = hf_notify_topic_find(nt, kind, name);

    return !t ? 0 : is_own ? t->n_counted : count_all(t);
}

struct listing {
    bool is_own;
    enum hf_subscription kind;
    void (*cb)(void *arg, struct hf_slice name);
    void *arg;
};

static void list_topic(void *data, struct hf_notify_topic *t)
{
    const struct listing *l = data;

    if (t->kind == l->kind && (l->is_own ? t->n_counted : count_all(t)) != 0)
        l->cb(l->arg, hf_notify_topic_name(t));
}

void hf_notify_channels_visit(struct hf_notify *nt, bool is_own, enum hf_subscription kind,
                              void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    struct listing l = {is_own, kind, cb, arg};

    hf_notify_topics_visit(nt, list_topic, &l);
}

/* ---- messages ------------------------------------------------------------------------------------ */

/* A byte takes about 4 ns, so a tenant's patterns get a quarter of the time, and half a second at once. */
#define MATCHED_BYTE_NS   16u
#define MATCHING_BURST_NS UINT64_C(2000000000)

enum audience { FOR_ALL, FOR_ALL_BUT_SENTINELS, FOR_ORDINARY_PORT };

static bool is_among(const struct hf_notify_conn *c, enum audience audience)
{
    if (c->client->is_sentinel)
        return audience == FOR_ALL;
    return audience != FOR_ORDINARY_PORT || !c->client->is_cluster;
}

static enum audience audience_of_feed(const struct hf_notify *nt)
{
    return nt->relayed.is_delivering ? FOR_ORDINARY_PORT : FOR_ALL_BUT_SENTINELS;
}

static void push_to_all(const struct hf_notify_topic *t, struct hf_reply *message, enum audience audience)
{
    HF_LIST_EACH (const struct hf_notify_subscription, s, &t->subscriptions, in_topic)
        if (is_among(s->conn, audience))
            hf_notify_push(s->conn, hf_buf_slice(&message->buf));
    hf_reply_free(message);
}

static void close_pattern_subscribers(struct hf_notify *nt)
{
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if (c->client->n_subscriptions[HF_SUBSCRIPTION_PATTERN] != 0)
            hf_notify_disconnect(c);
}

/* No request counts the matching of keyspace events, and it can take the product of all names and all patterns. A
 * tenant that exceeds its share of the loop thread therefore loses its subscribers, as if they were too slow (R870). */
static void deliver_to_patterns(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message,
                                enum audience audience)
{
    uint64_t now_ns = nt != nt->root ? nt->config.env->boot_ns(nt->config.env) : 0;
    uint64_t from_ns = nt->topics.matching_until_ns > now_ns ? nt->topics.matching_until_ns : now_ns;
    uint64_t given = nt != nt->root ? (now_ns + MATCHING_BURST_NS - from_ns) / MATCHED_BYTE_NS : UINT64_MAX;
    uint64_t left = given;
    struct hf_reply push = {0};

    HF_LIST_EACH (const struct hf_notify_topic, pattern, &nt->topics.patterns, in_patterns) {
        if (pattern->n == 0)
            continue;
        if (hf_glob_match_within(hf_notify_topic_name(pattern), channel, false, &left)) {
            hf_reply_push(&push, 4);
            hf_reply_bulk_str(&push, "pmessage");
            hf_reply_bulk(&push, hf_notify_topic_name(pattern));
            hf_reply_bulk(&push, channel);
            hf_reply_bulk(&push, message);
            push_to_all(pattern, &push, audience);
        }
        if (left == 0)
            break;
    }
    if (nt != nt->root)
        nt->topics.matching_until_ns = from_ns + (given - left) * MATCHED_BYTE_NS;
    if (left == 0)
        close_pattern_subscribers(nt);
}

static void deliver(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard,
                    enum audience audience)
{
    const struct hf_notify_topic *t =
        hf_notify_topic_find(nt, is_shard ? HF_SUBSCRIPTION_SHARD : HF_SUBSCRIPTION_CHANNEL, channel);
    struct hf_reply push = {0};

    if (t && t->n != 0) {
        hf_reply_push(&push, 3);
        hf_reply_bulk_str(&push, is_shard ? "smessage" : "message");
        hf_reply_bulk(&push, channel);
        hf_reply_bulk(&push, message);
        push_to_all(t, &push, audience);
    }
    if (!is_shard && !hf_list_is_empty(&nt->topics.patterns))
        deliver_to_patterns(nt, channel, message, audience);
}

void hf_notify_deliver(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard)
{
    deliver(nt, channel, message, is_shard,
            !is_shard && hf_is_sentinel_channel(channel) ? FOR_ALL : audience_of_feed(nt));
}

void hf_notify_visit_sentinels(struct hf_notify *root, hf_notify_sentinel_cb *cb, void *arg)
{
    cb(arg, root, 0, root->told_leader);
    HF_LIST_EACH (struct hf_notify, nt, &root->realms.list, realm.in_realms)
        if (nt->n_sentinel_subscriptions != 0)
            cb(arg, nt, nt->realm.feed.realm, nt->told_leader);
}

void hf_notify_deliver_event(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message)
{
    deliver(nt, channel, message, false, audience_of_feed(nt));
}

void hf_notify_topics_open(struct hf_notify *nt)
{
    struct hf_gauge **gauges = nt->topics.gauges;

    gauges[HF_SUBSCRIPTION_CHANNEL] =
        hf_stats_gauge(nt->config.stats, HF_METRIC_CHANNELS, NULL, HF_METRIC_CHANNELS_HELP);
    gauges[HF_SUBSCRIPTION_PATTERN] =
        hf_stats_gauge(nt->config.stats, HF_METRIC_PATTERNS, NULL, HF_METRIC_PATTERNS_HELP);
    gauges[HF_SUBSCRIPTION_SHARD] =
        hf_stats_gauge(nt->config.stats, HF_METRIC_SHARD_CHANNELS, NULL, HF_METRIC_SHARD_CHANNELS_HELP);
}

static void free_topic(void *data, struct hf_notify_topic *t)
{
    (void)data;
    hf_free(t);
}

void hf_notify_topics_free(struct hf_notify *nt)
{
    HF_ASSERT(nt->topics.n_here == 0);
    hf_notify_topics_visit(nt, free_topic, NULL);
    hf_table_free(&nt->topics.table);
}
