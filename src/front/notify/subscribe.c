/* subscribe.c: who listens to which channel, and the way of a message to them. Messages come with the feed, in the
 * order of the log, so all nodes hand out the same ones in the same order (types/publish.c).
 *
 * A topic is a channel, a pattern or a shard channel that somebody listens to. It also has how many clients of the
 * other nodes do, as these have told (census.c). */
#include "redis/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/client.h"
#include "command/metrics.h"

#include <inttypes.h>

#define TOPICS_MIN 64u

/* ---- topics -------------------------------------------------------------------------------------- */

static uint32_t hash_of(enum hf_subscription kind, struct hf_slice name)
{
    return hf_crc32c((uint32_t)kind + 1, name.ptr, name.len);
}

static struct hf_net_topic **place_of(struct hf_net *net, enum hf_subscription kind, struct hf_slice name)
{
    uint32_t hash = hash_of(kind, name);
    struct hf_net_topic **at = &net->topics.buckets[hash & net->topics.mask];

    while (*at && ((*at)->hash != hash || (*at)->kind != kind || !hf_slice_eq(hf_net_topic_name(*at), name)))
        at = &(*at)->next;
    return at;
}

struct hf_net_topic *hf_net_topic_find(struct hf_net *net, enum hf_subscription kind, struct hf_slice name)
{
    return net->topics.buckets ? *place_of(net, kind, name) : NULL;
}

static void grow(struct hf_net *net)
{
    uint32_t n_old = net->topics.buckets ? net->topics.mask + 1 : 0, n = n_old ? 2 * n_old : TOPICS_MIN;
    struct hf_net_topic **old = net->topics.buckets;

    net->topics.buckets = hf_calloc(n, sizeof(struct hf_net_topic *));
    net->topics.mask = n - 1;
    for (uint32_t i = 0; i < n_old; i++) {
        for (struct hf_net_topic *t = old[i], *next; t; t = next) {
            struct hf_net_topic **at = &net->topics.buckets[t->hash & net->topics.mask];

            next = t->next;
            t->next = *at;
            *at = t;
        }
    }
    hf_free(old);
}

struct hf_net_topic *hf_net_topic_open(struct hf_net *net, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_net_topic **at, *t;

    if (net->topics.buckets == NULL || net->topics.n > net->topics.mask)
        grow(net);
    at = place_of(net, kind, name);
    t = *at;
    if (t != NULL)
        return t;
    t = hf_calloc(1, sizeof *t + name.len);
    t->kind = kind;
    t->hash = hash_of(kind, name);
    t->len = (uint32_t)name.len;
    if (name.len != 0)
        memcpy(t->name, name.ptr, name.len);
    *at = t;
    net->topics.n++;
    hf_net_watch_topic_opened(net, t);
    if (kind == HF_SUBSCRIPTION_PATTERN) {
        t->next_pattern = net->topics.patterns;
        if (t->next_pattern)
            t->next_pattern->previous_pattern = t;
        net->topics.patterns = t;
    }
    return t;
}

static uint64_t count_all(const struct hf_net_topic *t)
{
    uint64_t n = t->n_counted;

    for (uint32_t i = 0; i < HF_NET_NODES_MAX; i++)
        n += t->elsewhere[i];
    return n;
}

void hf_net_topic_release(struct hf_net *net, struct hf_net_topic *t)
{
    if (t->n != 0 || t->is_untold || t->reported.change != 0 || count_all(t) != 0)
        return;
    hf_net_watch_topic_freed(net, t);
    *place_of(net, t->kind, hf_net_topic_name(t)) = t->next;
    net->topics.n--;
    if (t->kind == HF_SUBSCRIPTION_PATTERN) {
        *(t->previous_pattern ? &t->previous_pattern->next_pattern : &net->topics.patterns) = t->next_pattern;
        if (t->next_pattern)
            t->next_pattern->previous_pattern = t->previous_pattern;
    }
    hf_free(t);
}

void hf_net_topic_put(struct hf_buf *to, const struct hf_net_topic *t)
{
    hf_buf_put_u8(to, (uint8_t)t->kind);
    hf_buf_put_u32(to, t->n_counted);
    hf_buf_put_slice(to, hf_net_topic_name(t));
}

void hf_net_topics_visit(struct hf_net *net, void (*cb)(void *data, struct hf_net_topic *t), void *data)
{
    for (uint32_t i = 0; net->topics.buckets && i <= net->topics.mask; i++)
        for (struct hf_net_topic *t = net->topics.buckets[i], *next; t; t = next) {
            next = t->next;
            cb(data, t);
        }
}

/* ---- subscriptions ------------------------------------------------------------------------------- */

static struct hf_net_conn *conn_of(struct hf_client *client)
{
    return HF_CONTAINER_OF(client, struct hf_net_conn, client);
}

/* Searches whichever list is shorter. */
static struct hf_net_subscription *find_subscription(struct hf_net_conn *c, enum hf_subscription kind,
                                                     struct hf_slice name)
{
    const struct hf_net_topic *t = hf_net_topic_find(c->net, kind, name);
    struct hf_net_subscription *s = NULL;

    if (t && t->n < c->n_subscriptions) {
        for (s = t->first; s && s->conn != c;)
            s = s->behind;
    } else if (t) {
        for (s = c->subscriptions; s && s->topic != t;)
            s = s->next;
    }
    return s;
}

static void count_change(struct hf_net_conn *c, struct hf_net_topic *t, bool is_added)
{
    if (hf_subscription_is_told(t->kind) && !c->client.is_sentinel) {
        t->n_counted = is_added ? t->n_counted + 1 : t->n_counted - 1;
        hf_net_census_note(c->net, t);
        hf_net_reports_note(c, t);
    } else {
        hf_net_topic_release(c->net, t);
    }
}

struct hf_net_subscription *hf_net_subscription_open(struct hf_net_conn *c, enum hf_subscription kind,
                                                     struct hf_slice name)
{
    struct hf_net *net = c->net;
    struct hf_net_topic *t = hf_net_topic_open(net, kind, name);
    struct hf_net_subscription *s;

    if (c->n_subscriptions >= HF_SUBSCRIPTIONS_MAX || c->subscription_bytes + name.len > HF_SUBSCRIPTIONS_BYTES_MAX) {
        hf_net_topic_release(net, t);
        return NULL;
    }
    s = hf_calloc(1, sizeof *s);
    s->conn = c;
    s->topic = t;
    s->next = c->subscriptions;
    if (s->next)
        s->next->previous = s;
    c->subscriptions = s;
    s->before = t->last;
    *(t->last ? &t->last->behind : &t->first) = s;
    t->last = s;
    if (t->n++ == 0 && net->topics.heard[kind])
        hf_gauge_add(net->topics.heard[kind], 1);
    c->n_subscriptions++;
    c->subscription_bytes += name.len;
    c->client.n_subscriptions[kind]++;
    count_change(c, t, true);
    if (net->topics.n_here++ == 0)
        (void)hf_net_want_feed(net);
    return s;
}

bool hf_net_subscribe(struct hf_net *net, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_net_conn *c = conn_of(client);

    (void)net;
    return find_subscription(c, kind, name) != NULL || hf_net_subscription_open(c, kind, name) != NULL;
}

static void end_subscription(struct hf_net *net, struct hf_net_subscription *s)
{
    struct hf_net_topic *t = s->topic;
    struct hf_net_conn *c = s->conn;

    *(s->previous ? &s->previous->next : &c->subscriptions) = s->next;
    if (s->next)
        s->next->previous = s->previous;
    *(s->before ? &s->before->behind : &t->first) = s->behind;
    *(s->behind ? &s->behind->before : &t->last) = s->before;
    if (--t->n == 0 && net->topics.heard[t->kind])
        hf_gauge_add(net->topics.heard[t->kind], -1);
    c->n_subscriptions--;
    c->subscription_bytes -= t->len;
    c->client.n_subscriptions[t->kind]--;
    hf_free(s);
    count_change(c, t, false);
    if (--net->topics.n_here == 0)
        (void)hf_net_want_feed(net);
}

void hf_net_unsubscribe(struct hf_net *net, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_net_subscription *s = find_subscription(conn_of(client), kind, name);

    if (s)
        end_subscription(net, s);
}

void hf_net_unsubscribe_all(struct hf_net_conn *c)
{
    for (struct hf_net_subscription *s = c->subscriptions, *next; s; s = next) {
        next = s->next;
        end_subscription(c->net, s);
    }
}

void hf_net_subscriptions_visit(struct hf_client *client, enum hf_subscription kind,
                                void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    for (const struct hf_net_subscription *s = conn_of(client)->subscriptions; s; s = s->next)
        if (s->topic->kind == kind)
            cb(arg, hf_net_topic_name(s->topic));
}

uint64_t hf_net_subscribers(struct hf_net *net, bool is_own, enum hf_subscription kind, struct hf_slice name)
{
    const struct hf_net_topic *t = hf_net_topic_find(net, kind, name);

    return !t ? 0 : is_own ? t->n_counted : count_all(t);
}

uint64_t hf_net_receivers(struct hf_net *net, struct hf_slice channel, bool is_shard)
{
    uint64_t n = hf_net_subscribers(net, false, is_shard ? HF_SUBSCRIPTION_SHARD : HF_SUBSCRIPTION_CHANNEL, channel);

    for (const struct hf_net_topic *t = is_shard ? NULL : net->topics.patterns; t; t = t->next_pattern)
        if (hf_glob_match(hf_net_topic_name(t), channel, false))
            n += count_all(t);
    return n;
}

struct listing {
    bool is_own;
    enum hf_subscription kind;
    void (*cb)(void *arg, struct hf_slice name);
    void *arg;
};

static void list_topic(void *data, struct hf_net_topic *t)
{
    const struct listing *l = data;

    if (t->kind == l->kind && (l->is_own ? t->n_counted : count_all(t)) != 0)
        l->cb(l->arg, hf_net_topic_name(t));
}

void hf_net_channels_visit(struct hf_net *net, bool is_own, enum hf_subscription kind,
                           void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    struct listing l = {is_own, kind, cb, arg};

    hf_net_topics_visit(net, list_topic, &l);
}

/* ---- messages ------------------------------------------------------------------------------------ */

static void push_to_all(const struct hf_net_topic *t, struct hf_reply *message, bool is_for_sentinels)
{
    for (const struct hf_net_subscription *s = t->first; s; s = s->behind)
        if (is_for_sentinels || !s->conn->client.is_sentinel)
            hf_net_request_push(s->conn, hf_buf_slice(&message->buf));
    hf_reply_free(message);
}

void hf_net_deliver(struct hf_net *net, struct hf_slice channel, struct hf_slice message, bool is_shard)
{
    const struct hf_net_topic *t =
        hf_net_topic_find(net, is_shard ? HF_SUBSCRIPTION_SHARD : HF_SUBSCRIPTION_CHANNEL, channel);
    bool is_for_sentinels = !is_shard && hf_is_sentinel_channel(channel);
    struct hf_reply push = {0};

    if (t && t->n != 0) {
        hf_reply_push(&push, 3);
        hf_reply_bulk_str(&push, is_shard ? "smessage" : "message");
        hf_reply_bulk(&push, channel);
        hf_reply_bulk(&push, message);
        push_to_all(t, &push, is_for_sentinels);
    }
    for (t = is_shard ? NULL : net->topics.patterns; t; t = t->next_pattern) {
        if (t->n == 0 || !hf_glob_match(hf_net_topic_name(t), channel, false))
            continue;
        hf_reply_push(&push, 4);
        hf_reply_bulk_str(&push, "pmessage");
        hf_reply_bulk(&push, hf_net_topic_name(t));
        hf_reply_bulk(&push, channel);
        hf_reply_bulk(&push, message);
        push_to_all(t, &push, is_for_sentinels);
    }
}

/* Whoever listens may have missed something, and can only learn it from a connection that ends. */
static void close_listeners(struct hf_net *net)
{
    uint64_t n = 0;

    for (struct hf_net_conn *c = net->first; c; c = c->next) {
        if (c->n_subscriptions == 0 || c->client.is_sentinel)
            continue;
        c->client.killed = true;
        hf_net_conn_mark(c);
        n++;
    }
    if (n != 0)
        HF_LOG_WARN("net", "clients closed that may have missed messages: this node has taken over a copy of the state",
                    "clients=%" PRIu64, n);
}

/* What this node applies again after a start was told before. */
static bool is_ready(struct hf_net *net)
{
    net->is_ready = net->is_ready || net->ops.status(net->ops.data)->is_serving;
    return net->is_ready;
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_net *net = data;
    bool is_heard = net->topics.n_here != 0 && is_ready(net);
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (!net->is_closing && hf_feed_next(&in, &index, &r)) {
        if (net->tracking.n_clients != 0 && (r.kind == HF_FEED_KEY || r.kind == HF_FEED_GAP))
            hf_net_tracking_change(net, &r);
        switch (r.kind) {
        case HF_FEED_MESSAGE:
            if (is_heard)
                hf_net_deliver(net, r.channel, r.message, r.is_shard);
            break;
        case HF_FEED_KEY:
            if (is_heard && net->config.events != 0)
                hf_net_tell_events(net, &r);
            if (net->backlog.bytes_max != 0)
                hf_net_watch_note(net, &r);
            break;
        case HF_FEED_GAP:
            hf_net_backlog_restart(&net->backlog, r.index);
            close_listeners(net);
            hf_net_reports_refresh(net);
            break;
        case HF_FEED_REPORTERS:
            hf_net_reports_refresh(net);
            break;
        case HF_FEED_ENTRY:
            break;
        }
    }
    hf_net_watch_flush(net);
    if (net->tracking.n_clients != 0)
        hf_net_tracking_end_feed(net, index);
}

uint64_t hf_net_want_feed(struct hf_net *net)
{
    bool is_heard = net->topics.n_here != 0, wants_events = is_heard && net->config.events != 0;
    bool wants_keys = net->backlog.bytes_max != 0 || wants_events || net->tracking.n_clients != 0;
    unsigned wants = (wants_keys ? HF_FEED_KEYS : 0) | (is_heard ? HF_FEED_MESSAGES : 0);

    if (is_heard || net->tracking.n_clients != 0)
        wants |= HF_FEED_SOON;
    return hf_dispatcher_want_feed(net->dispatcher, wants);
}

void hf_net_want_events(struct hf_net *net, uint32_t classes)
{
    net->config.events = classes;
    (void)hf_net_want_feed(net);
}

void hf_net_topics_open(struct hf_net *net)
{
    struct hf_gauge **heard = net->topics.heard;

    heard[HF_SUBSCRIPTION_CHANNEL] = hf_stats_gauge(net->stats, HF_METRIC_CHANNELS, NULL, HF_METRIC_CHANNELS_HELP);
    heard[HF_SUBSCRIPTION_PATTERN] = hf_stats_gauge(net->stats, HF_METRIC_PATTERNS, NULL, HF_METRIC_PATTERNS_HELP);
    heard[HF_SUBSCRIPTION_SHARD] =
        hf_stats_gauge(net->stats, HF_METRIC_SHARD_CHANNELS, NULL, HF_METRIC_SHARD_CHANNELS_HELP);
    hf_dispatcher_listen(net->dispatcher,
                         &(struct hf_feed_listener){
                             .data = net, .on_feed = on_feed, .on_told = hf_net_census_told, .on_asked = hf_net_asked});
    net->backlog.bytes_max = net->config.history_bytes;
    if (net->config.history_bytes != 0)
        hf_net_backlog_restart(&net->backlog, hf_dispatcher_want_feed(net->dispatcher, HF_FEED_KEYS));
}

static void free_topic(void *data, struct hf_net_topic *t)
{
    (void)data;
    hf_free(t);
}

void hf_net_topics_free(struct hf_net *net)
{
    hf_dispatcher_listen(net->dispatcher, &(struct hf_feed_listener){0});
    HF_ASSERT(net->topics.n_here == 0);
    hf_net_topics_visit(net, free_topic, NULL);
    hf_free(net->topics.buckets);
    hf_net_backlog_free(&net->backlog);
    hf_buf_free(&net->watch.changes);
    hf_free(net->watch.lengths);
}
