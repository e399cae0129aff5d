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

static bool is_prefix(enum hf_subscription kind)
{
    return kind == HF_SUBSCRIPTION_PREFIX || kind == HF_TOPIC_BROADCAST;
}

static bool is_hidden(enum hf_subscription kind)
{
    return kind >= HF_SUBSCRIPTION_KINDS;
}

/* Continues the hash of a prefix, so that one pass over a key yields those of all its prefixes. */
static uint64_t extend(uint64_t hash, const uint8_t *bytes, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        hash = (hash ^ bytes[i]) * UINT64_C(0x9e3779b97f4a7c15);
        hash ^= hash >> 29;
    }
    return hash;
}

static uint64_t hash_of(const struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    return is_prefix(kind) ? extend(nt->config.seed, name.ptr, 0, name.len)
                           : hf_hash64(name.ptr, name.len, nt->config.seed + kind);
}

static struct hf_notify_topic *find_hashed(const struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name,
                                           uint64_t hash)
{
    struct hf_notify_topic *t = hf_table_find(is_hidden(kind) ? &nt->topics.hidden : &nt->topics.table, hash);

    while (t && (t->kind != kind || !hf_slice_eq(hf_notify_topic_name(t), name)))
        t = hf_table_find_next(&t->link);
    return t;
}

struct hf_notify_topic *hf_notify_topic_find(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    return find_hashed(nt, kind, name, hash_of(nt, kind, name));
}

struct hf_notify_topic *hf_notify_next_prefix(const struct hf_notify *nt, enum hf_subscription kind,
                                              struct hf_slice name, struct hf_notify_walk *walk)
{
    struct hf_notify_topic *t = NULL;

    while (t == NULL && walk->n_lengths < nt->topics.n_lengths && nt->topics.lengths[walk->n_lengths].len <= name.len) {
        uint32_t len = nt->topics.lengths[walk->n_lengths].len;

        walk->hash = extend(walk->n_lengths++ == 0 ? nt->config.seed : walk->hash, name.ptr, walk->len, len);
        walk->len = len;
        t = find_hashed(nt, kind, hf_slice(name.ptr, len), walk->hash);
    }
    return t;
}

static void count_length(struct hf_notify *nt, uint32_t len, int sign)
{
    struct hf_notify_length *all = nt->topics.lengths;
    uint32_t at = 0;

    while (at < nt->topics.n_lengths && all[at].len < len)
        at++;
    if (at == nt->topics.n_lengths || all[at].len != len) {
        all = nt->topics.lengths = hf_realloc(all, (nt->topics.n_lengths + 1) * sizeof *all);
        memmove(all + at + 1, all + at, (nt->topics.n_lengths++ - at) * sizeof *all);
        all[at] = (struct hf_notify_length){len, 0};
    }
    all[at].n_topics += (uint32_t)sign;
    if (all[at].n_topics == 0)
        memmove(all + at, all + at + 1, (--nt->topics.n_lengths - at) * sizeof *all);
}

static void count_topic(struct hf_notify *nt, const struct hf_notify_topic *t, int sign)
{
    if (is_prefix(t->kind))
        count_length(nt, t->len, sign);
    if (t->kind == HF_TOPIC_BROADCAST)
        nt->tracking.n_prefixes += (uint32_t)sign;
    if (is_hidden(t->kind))
        return;
    nt->topics.name_bytes += (size_t)sign * t->len;
    nt->watch.n_topics += hf_subscription_is_told(t->kind) ? 0 : (uint32_t)sign;
}

struct hf_notify_topic *hf_notify_topic_open(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_topic *t = hf_notify_topic_find(nt, kind, name);

    if (t != NULL)
        return t;
    t = hf_calloc(1, sizeof *t + name.len);
    t->nt = nt;
    t->kind = kind;
    t->len = (uint32_t)name.len;
    if (name.len != 0)
        memcpy(t->name, name.ptr, name.len);
    hf_table_add(is_hidden(kind) ? &nt->topics.hidden : &nt->topics.table, &t->link, hash_of(nt, kind, name));
    hf_payer_take_over(HF_PAYER_NODE, is_hidden(kind) ? nt->topics.hidden.buckets : nt->topics.table.buckets);
    count_topic(nt, t, 1);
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
    count_topic(nt, t, -1);
    hf_table_remove(is_hidden(t->kind) ? &nt->topics.hidden : &nt->topics.table, &t->link);
    if (t->offsets.len != 0)
        hf_list_remove(&nt->queue.changed, &t->in_changed);
    hf_buf_free(&t->offsets);
    if (nt->queue.next_pattern == &t->in_patterns)
        nt->queue.next_pattern = t->in_patterns.next;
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

static uint64_t pair_hash(const struct hf_notify_conn *c, const struct hf_notify_topic *t)
{
    return t->link.hash ^ hf_realm_feed_hash(c->client->id);
}

struct hf_notify_subscription *hf_notify_subscription_find(const struct hf_notify_conn *c,
                                                           const struct hf_notify_topic *t)
{
    struct hf_notify_subscription *s = t != NULL ? hf_table_find(&c->nt->topics.subscriptions, pair_hash(c, t)) : NULL;

    while (s != NULL && (s->conn != c || s->topic != t))
        s = hf_table_find_next(&s->link);
    return s;
}

static struct hf_notify_subscription *find_subscription(struct hf_notify_conn *c, enum hf_subscription kind,
                                                        struct hf_slice name)
{
    return hf_notify_subscription_find(c, hf_notify_topic_find(c->nt, kind, name));
}

static struct hf_notify_subscription *link_subscription(struct hf_notify_conn *c, struct hf_notify_topic *t)
{
    struct hf_notify *nt = c->nt;
    struct hf_notify_subscription *s = hf_calloc(1, sizeof *s);

    s->conn = c;
    s->topic = t;
    s->n_shards = nt->shards.n_relaying;
    s->since = nt->queue.observed = nt->queue.added;
    hf_table_add(&nt->topics.subscriptions, &s->link, pair_hash(c, t));
    hf_payer_take_over(HF_PAYER_NODE, nt->topics.subscriptions.buckets);
    hf_list_prepend(is_hidden(t->kind) ? &c->hidden : &c->subscriptions, &s->in_conn);
    hf_list_append(&t->subscriptions, &s->in_topic);
    t->n++;
    return s;
}

/* Lettuce follows the leader with the pattern *, and sends nothing else that identifies it as a Sentinel's client. */
static bool wants_sentinel_events(const struct hf_notify_topic *t)
{
    struct hf_slice name = hf_notify_topic_name(t);

    return hf_is_sentinel_channel(name) ||
           (t->kind == HF_SUBSCRIPTION_PATTERN && (hf_glob_match(name, hf_slice_str("+switch-master"), false) ||
                                                   hf_glob_match(name, hf_slice_str("+slave"), false)));
}

static void count_sentinel(struct hf_notify_conn *c, const struct hf_notify_topic *t, bool is_added)
{
    if (c->nt == c->nt->root || !(c->client->is_sentinel || wants_sentinel_events(t)))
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
    s = link_subscription(c, t);
    if (t->n == 1 && nt->topics.gauges[kind])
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

    if (nt->queue.next == &s->in_topic)
        nt->queue.next = s->in_topic.next;
    hf_table_remove(&nt->topics.subscriptions, &s->link);
    if (nt->topics.subscriptions.n == 0)
        hf_table_free(&nt->topics.subscriptions);
    hf_list_remove(is_hidden(t->kind) ? &c->hidden : &c->subscriptions, &s->in_conn);
    hf_list_remove(&t->subscriptions, &s->in_topic);
    hf_free(s);
    if (--t->n != 0)
        hf_payer_take_over(HF_LIST_FIRST(struct hf_notify_subscription, &t->subscriptions, in_topic)->conn->payer, t);
    if (is_hidden(t->kind)) {
        c->n_hidden--;
        hf_notify_topic_release(nt, t);
        return;
    }
    if (t->n == 0 && nt->topics.gauges[t->kind])
        hf_gauge_add(nt->topics.gauges[t->kind], -1);
    c->n_subscriptions--;
    c->subscription_bytes -= t->len;
    c->client->n_subscriptions[t->kind]--;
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

bool hf_notify_finish(struct hf_notify_conn *c, struct hf_stint *stint)
{
    while (c->n_subscriptions + c->n_hidden != 0 && !hf_stint_count(stint, c->nt->config.env, HF_NOTIFY_PUSH_ITEMS))
        end_subscription(c->nt, HF_LIST_FIRST(struct hf_notify_subscription,
                                              c->n_hidden != 0 ? &c->hidden : &c->subscriptions, in_conn));
    return c->n_subscriptions + c->n_hidden == 0;
}

void hf_notify_hidden_join(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_topic *t = hf_notify_topic_open(c->nt, kind, name);

    if (hf_notify_subscription_find(c, t) != NULL)
        return;
    (void)link_subscription(c, t);
    c->n_hidden++;
}

void hf_notify_hidden_leave(struct hf_notify_conn *c, enum hf_subscription kind)
{
    HF_LIST_EACH_SAFE (struct hf_notify_subscription, s, &c->hidden, in_conn)
        if (s->topic->kind == kind)
            end_subscription(c->nt, s);
}

void hf_notify_monitor_update(struct hf_notify_conn *c)
{
    if (c->client->is_monitor)
        hf_notify_hidden_join(c, HF_TOPIC_MONITOR, hf_slice_str(""));
    else
        hf_notify_hidden_leave(c, HF_TOPIC_MONITOR);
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

/* ---- changed topics ------------------------------------------------------------------------------ */

void hf_notify_changed_add(struct hf_notify *nt, struct hf_notify_topic *t)
{
    if (t->offsets.len == 0)
        hf_list_append(&nt->queue.changed, &t->in_changed);
    hf_buf_put_u64(&t->offsets, nt->queue.at);
}

uint64_t hf_notify_changed_add_prefixes(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name)
{
    struct hf_notify_walk walk = {0};
    struct hf_notify_topic *t;

    while ((t = hf_notify_next_prefix(nt, kind, name, &walk)) != NULL)
        hf_notify_changed_add(nt, t);
    return 1 + walk.n_lengths + name.len / 32;
}

struct hf_notify_topic *hf_notify_changed_take(struct hf_notify *nt)
{
    struct hf_notify_topic *t = HF_LIST_POP(struct hf_notify_topic, &nt->queue.changed, in_changed);

    hf_buf_free(&nt->queue.offsets);
    nt->queue.push.buf.len = 0;
    if (t != NULL) {
        nt->queue.offsets = t->offsets;
        t->offsets = (struct hf_buf){0};
    }
    return t;
}

/* ---- messages ------------------------------------------------------------------------------------ */

/* A byte takes about 4 ns, so a tenant's patterns get a quarter of the time, and half a second at once. */
#define MATCHED_BYTE_NS   16u
#define MATCHING_BURST_NS UINT64_C(2000000000)

/* One match cannot yield, so it may examine only this much more than twice the channel. */
#define MATCH_BYTES_MAX (2u << 20)

/* Consecutive messages of a channel reach each subscriber as one push of about this size. */
#define JOINED_BYTES (12u << 10)
/* The patterns of one step examine about this many bytes. */
#define STEP_BYTES 4096u

static void close_pattern_subscribers(struct hf_notify *nt)
{
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if (c->client->n_subscriptions[HF_SUBSCRIPTION_PATTERN] != 0)
            hf_notify_disconnect(c);
}

/* No request counts the matching of keyspace events, and it can take the product of all names and all patterns. A
 * tenant that exceeds its share of the loop thread therefore loses its subscribers, as if they were too slow (R870). */
static uint64_t match_patterns(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    uint64_t now_ns = nt != nt->root ? nt->config.env->boot_ns(nt->config.env) : 0;
    uint64_t from_ns = nt->topics.matching_until_ns > now_ns ? nt->topics.matching_until_ns : now_ns;
    uint64_t share = (now_ns + MATCHING_BURST_NS - from_ns) / MATCHED_BYTE_NS;
    uint64_t given = nt != nt->root ? hf_min_u64(share, MATCH_BYTES_MAX + 2 * q->name.len) : UINT64_MAX;
    uint64_t left = given;
    uint64_t n = 0;

    while (q->next_pattern != NULL && q->next == NULL && left != 0 && given - left + n++ < STEP_BYTES) {
        const struct hf_notify_topic *pattern = HF_LIST_ITEM(struct hf_notify_topic, q->next_pattern, in_patterns);

        q->next_pattern = q->next_pattern->next;
        if (pattern->n == 0 || !hf_glob_match_within(hf_notify_topic_name(pattern), q->name, false, &left))
            continue;
        q->push.buf.len = 0;
        hf_reply_push(&q->push, 4);
        hf_reply_bulk_str(&q->push, "pmessage");
        hf_reply_bulk(&q->push, hf_notify_topic_name(pattern));
        hf_reply_bulk(&q->push, q->name);
        hf_reply_bulk(&q->push, q->body);
        q->next = pattern->subscriptions.first;
    }
    if (nt != nt->root)
        nt->topics.matching_until_ns = from_ns + (given - left) * MATCHED_BYTE_NS;
    if (left != 0)
        return 1 + n / 4 + (given - left) / 32;
    q->next_pattern = NULL;
    close_pattern_subscribers(nt);
    return HF_STINT_ITEMS;
}

static enum hf_subscription kind_of(const struct hf_notify_record *r)
{
    return r->kind == HF_RECORD_MONITOR ? HF_TOPIC_MONITOR
           : r->is_shard                ? HF_SUBSCRIPTION_SHARD
                                        : HF_SUBSCRIPTION_CHANNEL;
}

static bool has_patterns(const struct hf_notify *nt, const struct hf_notify_record *r)
{
    return kind_of(r) == HF_SUBSCRIPTION_CHANNEL && !hf_list_is_empty(&nt->topics.patterns);
}

uint64_t hf_notify_message_step(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    const struct hf_notify_topic *t;

    if (q->is_begun)
        return q->next_pattern != NULL ? match_patterns(nt) : 0;
    q->is_begun = true;
    q->next_pattern = has_patterns(nt, &q->record) ? nt->topics.patterns.first : NULL;
    t = hf_notify_topic_find(nt, kind_of(&q->record), q->name);
    if (t == NULL || t->n == 0)
        return hf_notify_items(q->name.len);
    do {
        if (q->record.kind == HF_RECORD_MONITOR) {
            hf_buf_put(&q->push.buf, q->body.ptr, q->body.len);
            continue;
        }
        hf_reply_push(&q->push, 3);
        hf_reply_bulk_str(&q->push, q->record.is_shard ? "smessage" : "message");
        hf_reply_bulk(&q->push, q->name);
        hf_reply_bulk(&q->push, q->body);
    } while (q->next_pattern == NULL && hf_notify_take_similar(q, JOINED_BYTES));
    q->next = t->subscriptions.first;
    return hf_notify_items(q->push.buf.len);
}

static void deliver(struct hf_notify *nt, struct hf_notify_record r, struct hf_slice channel, struct hf_slice message)
{
    const struct hf_notify_topic *t = has_patterns(nt, &r) ? NULL : hf_notify_topic_find(nt, kind_of(&r), channel);

    r.audience = nt->relayed.is_delivering ? HF_TO_ORDINARY_PORT : HF_TO_ALL_BUT_SENTINELS;
    if (r.kind == HF_RECORD_MESSAGE && !r.is_shard && hf_is_sentinel_channel(channel))
        r.audience = HF_TO_ALL;
    if (has_patterns(nt, &r) || (t != NULL && t->n != 0))
        hf_notify_enqueue(nt, r, channel, message);
}

void hf_notify_deliver_message(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard)
{
    deliver(nt, (struct hf_notify_record){.kind = HF_RECORD_MESSAGE, .is_shard = is_shard}, channel, message);
}

void hf_notify_deliver(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard)
{
    hf_notify_deliver_message(nt, channel, message, is_shard);
    hf_notify_deliver_ready(nt->root);
}

void hf_notify_monitor(struct hf_notify *nt, struct hf_slice flat)
{
    hf_notify_enqueue(nt, (struct hf_notify_record){.kind = HF_RECORD_MONITOR}, hf_slice_str(""), flat);
    hf_notify_deliver_ready(nt);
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
    deliver(nt, (struct hf_notify_record){.kind = HF_RECORD_EVENT}, channel, message);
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
    hf_table_free(&nt->topics.hidden);
    hf_free(nt->topics.lengths);
}
