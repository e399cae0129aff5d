/* fetch_session.c: see fetch_session.h. */
#include "kafka/fetch_session.h"

#include "acl/tenants.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/shares.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "kafka/internal.h"
#include "topic/topic.h"

#include <stdlib.h>

#define CONNECTION_SESSIONS_MAX 8u
/* A new session displaces one that was used within this time only if that account is larger by this fraction, or
 * consumers would evict each other in turns. */
#define PROTECTED_MS   5000u
#define MARGIN_DIVISOR 8u
/* For each partition: the headers of two allocations, and a bucket of the table of watches. */
#define OVERHEAD_BYTES 48u

/* One partition of a topic, and the sessions that contain it. */
struct hf_fetch_watch {
    struct hf_table_link link;
    struct hf_list partitions;
    uint64_t realm;
    int32_t index;
    uint32_t topic_len;
    uint8_t topic[];
};

/* The sessions of a tenant, or of a user outside tenants. The hash is its number. */
struct hf_fetch_account {
    struct hf_table_link link;
    struct hf_list unused, used; /* each with the longest in that state first */
};

struct hf_fetch_sessions {
    struct hf_kafka *kafka;
    struct hf_feed_listener listener;
    struct hf_table watches;
    struct hf_table accounts;
    struct hf_tally held;
    uint64_t bytes; /* including the evicted sessions that calls still use */
    int32_t last_id;
    struct hf_gauge *n_sessions, *bytes_gauge;
    struct hf_counter *evicted, *refused, *partitions_read;
};

static const struct hf_fetch_offsets no_offsets = {-1, -1, -1};

static uint64_t now_ms(const struct hf_fetch_sessions *all)
{
    return all->kafka->common.env->boot_ms(all->kafka->common.env);
}

static struct hf_kafka_conn *conn_of(struct hf_kafka_call *call)
{
    return hf_kafka_flight_of(call)->conn;
}

/* ---- memory --------------------------------------------------------------------------------------- */

uint64_t hf_fetch_partition_bytes(struct hf_slice topic)
{
    return sizeof(struct hf_fetch_partition) + sizeof(struct hf_fetch_watch) + topic.len + OVERHEAD_BYTES;
}

static void account(struct hf_fetch_session *s, int64_t bytes)
{
    s->bytes += (uint64_t)bytes;
    s->all->bytes += (uint64_t)bytes;
    if (s->account != NULL)
        hf_tally_add(&s->all->held, s->account->link.hash, bytes);
    hf_gauge_set(s->all->bytes_gauge, (int64_t)s->all->bytes);
}

static void join_account(struct hf_fetch_session *s, uint64_t number)
{
    s->account = hf_table_find(&s->all->accounts, number);
    if (s->account == NULL) {
        s->account = hf_calloc(1, sizeof *s->account);
        hf_table_add(&s->all->accounts, &s->account->link, number);
    }
    hf_list_append(&s->account->unused, &s->in_account);
}

static void leave_account(struct hf_fetch_session *s)
{
    struct hf_fetch_account *a = s->account;

    hf_tally_add(&s->all->held, a->link.hash, -(int64_t)s->bytes);
    hf_list_remove(s->call != NULL ? &a->used : &a->unused, &s->in_account);
    s->account = NULL;
    if (hf_list_is_empty(&a->used) && hf_list_is_empty(&a->unused)) {
        hf_table_remove(&s->all->accounts, &a->link);
        hf_free(a);
    }
}

/* The buckets remain when partitions are forgotten. */
static int64_t bucket_bytes(const struct hf_fetch_session *s)
{
    return (int64_t)(s->partitions.cap * sizeof(struct hf_table_link *));
}

/* Returns the session that the account gives up first, or NULL. */
static struct hf_fetch_session *first_of(const struct hf_fetch_sessions *all, uint64_t number)
{
    const struct hf_fetch_account *a = hf_table_find(&all->accounts, number);

    if (a == NULL)
        return NULL;
    return HF_LIST_FIRST(struct hf_fetch_session, hf_list_is_empty(&a->unused) ? &a->used : &a->unused, in_account);
}

static bool is_idle(const struct hf_fetch_session *s)
{
    return s != NULL && s->call == NULL && now_ms(s->all) - s->used_ms >= PROTECTED_MS;
}

/* A fetch may wait for minutes, so a session in use is not exempt. Its fetch returns early. */
static void evict(struct hf_fetch_session *s)
{
    hf_counter_add(s->all->evicted, 1);
    if (s->call == NULL) {
        hf_fetch_session_close(s);
        return;
    }
    leave_account(s);
    s->is_evicted = true;
    hf_kafka_wake(s->call);
}

/* The limit may have been lowered, and buckets are not reserved. Only `own` is evicted while it is in use. */
static void enforce_limit(struct hf_fetch_sessions *all, struct hf_fetch_session *own)
{
    while (all->held.total > all->kafka->config.fetch_session_bytes_max) {
        struct hf_fetch_session *s = first_of(all, hf_tally_top(&all->held));

        if (s->call != NULL && (own == NULL || own->account != s->account))
            return;
        evict(s->call != NULL ? own : s);
    }
}

/* Returns false if the account must do without. Hidden sessions save less, so they leave half of the memory to the
 * others, unless a larger account uses it. */
static bool displace(struct hf_fetch_sessions *all, uint64_t number, bool is_hidden, uint64_t bytes)
{
    uint64_t limit = all->kafka->config.fetch_session_bytes_max, low = limit / (is_hidden ? 2 : 1);

    while (bytes <= low && all->held.total + bytes > low) {
        uint64_t top = hf_tally_top(&all->held), held = hf_tally_of(&all->held, top);
        uint64_t wanted = hf_tally_of(&all->held, number) + bytes;
        struct hf_fetch_session *victim = first_of(all, top);

        if (held > wanted + wanted / MARGIN_DIVISOR) {
            if (all->held.total + bytes <= limit)
                break;
        } else if (held < wanted || !is_idle(victim)) {
            victim = first_of(all, number);
            if (!is_idle(victim))
                return false;
        }
        evict(victim);
    }
    return bytes <= low;
}

/* Evicted sessions may exceed the limit by half until their fetches have returned. */
static bool make_room(struct hf_fetch_sessions *all, uint64_t number, bool is_hidden, uint64_t bytes)
{
    uint64_t limit = all->kafka->config.fetch_session_bytes_max;

    if (displace(all, number, is_hidden, bytes) && all->bytes + bytes <= limit + limit / 2)
        return true;
    hf_counter_add(all->refused, limit != 0);
    return false;
}

/* ---- partitions ----------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct hf_fetch_sessions *all, uint64_t realm, struct hf_slice topic, int32_t index)
{
    return hf_hash64(topic.ptr, topic.len, all->kafka->config.seed + realm * HF_TOPIC_PARTITIONS_MAX + (uint32_t)index);
}

static struct hf_fetch_watch *find_watch(const struct hf_fetch_sessions *all, uint64_t realm, struct hf_slice topic,
                                         int32_t index, uint64_t hash)
{
    struct hf_fetch_watch *w = hf_table_find(&all->watches, hash);

    while (w != NULL &&
           (w->index != index || w->realm != realm || !hf_slice_eq(hf_slice(w->topic, w->topic_len), topic)))
        w = hf_table_find_next(&w->link);
    return w;
}

static struct hf_fetch_partition *find_partition(const struct hf_fetch_session *s, struct hf_slice topic, int32_t index,
                                                 uint64_t hash)
{
    struct hf_fetch_partition *p = hf_table_find(&s->partitions, hash);

    while (p != NULL && (p->index != index || !hf_slice_eq(p->topic, topic)))
        p = hf_table_find_next(&p->link);
    return p;
}

static void set_pending(struct hf_fetch_partition *p, bool is_pending)
{
    struct hf_fetch_session *s = p->session;

    if (is_pending == hf_list_holds(&s->pending, &p->in_pending))
        return;
    if (is_pending) {
        hf_list_append(&s->pending, &p->in_pending);
        s->n_pending++;
    } else {
        hf_list_remove(&s->pending, &p->in_pending);
        s->n_pending--;
    }
}

static struct hf_fetch_partition *add_partition(struct hf_fetch_session *s, struct hf_slice topic, int32_t index,
                                                uint64_t hash)
{
    struct hf_fetch_watch *w = find_watch(s->all, s->conn->session.realm, topic, index, hash);
    struct hf_fetch_partition *p = hf_malloc(sizeof *p);
    int64_t before = bucket_bytes(s);

    if (w == NULL) {
        w = hf_calloc(1, sizeof *w + topic.len);
        w->realm = s->conn->session.realm;
        w->index = index;
        w->topic_len = (uint32_t)topic.len;
        memcpy(w->topic, topic.ptr, topic.len);
        hf_table_add(&s->all->watches, &w->link, hash);
    }
    *p = (struct hf_fetch_partition){.topic = hf_slice(w->topic, w->topic_len),
                                     .index = index,
                                     .returned = no_offsets,
                                     .rank = s->next_rank++,
                                     .session = s,
                                     .watch = w};
    hf_list_append(&w->partitions, &p->in_watch);
    hf_table_add(&s->partitions, &p->link, hash);
    set_pending(p, true);
    account(s, (int64_t)hf_fetch_partition_bytes(topic) + bucket_bytes(s) - before);
    return p;
}

static void remove_partition(struct hf_fetch_partition *p)
{
    struct hf_fetch_session *s = p->session;
    struct hf_fetch_watch *w = p->watch;

    account(s, -(int64_t)hf_fetch_partition_bytes(p->topic));
    set_pending(p, false);
    hf_table_remove(&s->partitions, &p->link);
    hf_list_remove(&w->partitions, &p->in_watch);
    hf_free(p);
    if (hf_list_is_empty(&w->partitions)) {
        hf_table_remove(&s->all->watches, &w->link);
        hf_free(w);
    }
}

static bool may_be_name(struct hf_slice topic)
{
    return topic.len != 0 && topic.len <= HF_TOPIC_NAME_MAX;
}

struct hf_fetch_partition *hf_fetch_session_put(struct hf_fetch_session *s, struct hf_slice topic, int32_t index,
                                                int64_t offset, int32_t bytes_max)
{
    struct hf_fetch_partition *p;
    uint64_t hash;

    if (!may_be_name(topic))
        return NULL;
    hash = hash_of(s->all, s->conn->session.realm, topic, index);
    p = find_partition(s, topic, index, hash);
    if (p == NULL) {
        if (s->partitions.n == HF_PARTITIONS_MAX ||
            !make_room(s->all, s->account->link.hash, s->id == 0, hf_fetch_partition_bytes(topic)))
            return NULL;
        p = add_partition(s, topic, index, hash);
    }
    if (p->offset != offset)
        set_pending(p, true);
    p->offset = offset;
    p->bytes_max = bytes_max;
    return p;
}

void hf_fetch_session_forget(struct hf_fetch_session *s, struct hf_slice topic, int32_t index)
{
    struct hf_fetch_partition *p =
        may_be_name(topic) ? find_partition(s, topic, index, hash_of(s->all, s->conn->session.realm, topic, index))
                           : NULL;

    if (p != NULL)
        remove_partition(p);
}

void hf_fetch_session_forget_before(struct hf_fetch_session *s, uint64_t rank)
{
    for (struct hf_fetch_partition *p = hf_table_first(&s->partitions), *next; p != NULL; p = next) {
        next = hf_table_next(&s->partitions, &p->link);
        if (p->rank < rank)
            remove_partition(p);
    }
}

void hf_fetch_partition_move_to_end(struct hf_fetch_partition *p)
{
    p->rank = p->session->next_rank++;
}

/* ---- changes -------------------------------------------------------------------------------------- */

static void note_change(struct hf_fetch_partition *p)
{
    struct hf_fetch_session *s = p->session;

    set_pending(p, true);
    p->has_changed = s->has_changed = true;
    if (s->call != NULL)
        hf_kafka_wake(s->call);
}

static void note_changes(const struct hf_fetch_watch *w)
{
    HF_LIST_EACH (struct hf_fetch_partition, p, &w->partitions, in_watch)
        note_change(p);
}

static void on_feed(void *data, struct hf_slice records)
{
    const struct hf_fetch_sessions *all = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t log_index = 0;

    while (all->watches.n != 0 && hf_feed_next_except_keys(&in, &log_index, &r)) {
        const struct hf_fetch_watch *w;
        struct hf_slice topic;
        uint32_t index;

        if (r.kind == HF_FEED_GAP || (r.kind == HF_FEED_BROKER && hf_slice_eq(r.name, HF_FEED_NAME_MAP))) {
            for (w = hf_table_first(&all->watches); w != NULL; w = hf_table_next(&all->watches, &w->link))
                note_changes(w);
        } else if (r.kind == HF_FEED_BROKER && hf_partition_of_feed_name(r.name, &topic, &index)) {
            w = find_watch(all, r.realm, topic, (int32_t)index, hash_of(all, r.realm, topic, (int32_t)index));
            if (w != NULL)
                note_changes(w);
        }
    }
}

void hf_fetch_session_invalidate(struct hf_fetch_session *s)
{
    for (struct hf_fetch_partition *p = hf_table_first(&s->partitions); p != NULL;
         p = hf_table_next(&s->partitions, &p->link))
        set_pending(p, true);
}

void hf_fetch_session_check_user(struct hf_fetch_session *s)
{
    const struct hf_rights_user *user = s->conn->session.login.user;

    if (user == NULL || (user == s->user && user->changed == s->user_changed))
        return;
    s->user = user;
    s->user_changed = user->changed;
    hf_fetch_session_invalidate(s);
}

/* The loop receives the feed of an entry before it learns that the entry is applied. */
bool hf_fetch_session_is_current(const struct hf_fetch_session *s)
{
    const struct hf_state *state = hf_broker_parts(s->call->session->broker)->state;
    uint64_t index = s->call->req.index;

    return index != 0 && !hf_kafka_is_elsewhere(s->call) && !hf_state_is_suspended(state) &&
           hf_state_applied_index(state) >= index;
}

/* ---- reads ---------------------------------------------------------------------------------------- */

static int compare_ranks(const void *left, const void *right)
{
    const struct hf_fetch_partition *const *a = left, *const *b = right;

    return ((*a)->rank > (*b)->rank) - ((*a)->rank < (*b)->rank);
}

struct hf_fetch_partition **hf_fetch_session_begin_read(struct hf_fetch_session *s)
{
    struct hf_fetch_partition **list = hf_kafka_alloc(s->call, s->n_pending, sizeof(struct hf_fetch_partition *));
    uint32_t n = 0;

    HF_LIST_EACH (struct hf_fetch_partition, p, &s->pending, in_pending) {
        p->has_changed = false;
        list[n++] = p;
    }
    s->has_changed = false;
    qsort(list, n, sizeof(struct hf_fetch_partition *), compare_ranks);
    return list;
}

bool hf_fetch_partition_end_read(struct hf_fetch_partition *p, bool has_error, struct hf_fetch_offsets offsets,
                                 bool has_records)
{
    bool is_news = has_error || has_records || memcmp(&offsets, &p->returned, sizeof offsets) != 0;
    int64_t until = p->session->is_committed ? offsets.stable : offsets.end;

    p->returned = has_error ? no_offsets : offsets;
    /* Records may be missing from the result because of a size limit or the tier. */
    set_pending(p, has_error || p->offset < until || p->has_changed);
    if (has_records)
        hf_fetch_partition_move_to_end(p);
    return is_news;
}

void hf_fetch_sessions_count_read(struct hf_kafka_call *call, uint32_t n_partitions)
{
    hf_counter_add(conn_of(call)->kafka->fetch_sessions->partitions_read, n_partitions);
}

/* ---- sessions ------------------------------------------------------------------------------------- */

struct hf_fetch_session *hf_fetch_session_find(struct hf_kafka_call *call, int32_t id)
{
    HF_LIST_EACH (struct hf_fetch_session, s, &conn_of(call)->fetch_sessions, in_conn)
        if (s->id == id)
            return s;
    return NULL;
}

/* A client may request a session in each fetch, and never use one. */
static void limit_connection(struct hf_kafka_conn *conn)
{
    struct hf_fetch_session *oldest = NULL;
    uint32_t n = 0;

    HF_LIST_EACH (struct hf_fetch_session, s, &conn->fetch_sessions, in_conn) {
        if (oldest == NULL || s->used_ms < oldest->used_ms)
            oldest = s;
        n++;
    }
    if (n < CONNECTION_SESSIONS_MAX)
        return;
    hf_counter_add(conn->kafka->fetch_sessions->evicted, 1);
    hf_fetch_session_close(oldest);
}

static int32_t new_id(struct hf_fetch_sessions *all, struct hf_kafka_call *call)
{
    do
        all->last_id = hf_fetch_session_next(all->last_id);
    while (hf_fetch_session_find(call, all->last_id) != NULL);
    return all->last_id;
}

struct hf_fetch_session *hf_fetch_session_open(struct hf_kafka_call *call, bool is_hidden, uint64_t bytes)
{
    struct hf_kafka_conn *conn = conn_of(call);
    struct hf_fetch_sessions *all = conn->kafka->fetch_sessions;
    uint64_t number = hf_tenants_account(conn->session.login.user);
    struct hf_fetch_session *s;

    limit_connection(conn);
    if (!make_room(all, number, is_hidden, sizeof *s + bytes))
        return NULL;
    s = hf_calloc(1, sizeof *s);
    s->id = is_hidden ? 0 : new_id(all, call);
    s->all = all;
    s->conn = conn;
    s->used_ms = now_ms(all);
    hf_list_append(&conn->fetch_sessions, &s->in_conn);
    join_account(s, number);
    account(s, sizeof *s);
    hf_gauge_add(all->n_sessions, 1);
    return s;
}

void hf_fetch_session_close(struct hf_fetch_session *s)
{
    struct hf_fetch_sessions *all = s->all;

    if (s->account != NULL)
        leave_account(s);
    hf_fetch_session_forget_before(s, UINT64_MAX);
    account(s, -(int64_t)sizeof *s - bucket_bytes(s));
    hf_table_free(&s->partitions);
    hf_list_remove(&s->conn->fetch_sessions, &s->in_conn);
    hf_gauge_add(all->n_sessions, -1);
    hf_free(s);
}

bool hf_fetch_session_use(struct hf_fetch_session *s, struct hf_kafka_call *call, bool is_committed)
{
    HF_ASSERT(s->call == NULL);
    s->call = call;
    hf_list_remove(&s->account->unused, &s->in_account);
    hf_list_append(&s->account->used, &s->in_account);
    if (s->is_committed != is_committed)
        hf_fetch_session_invalidate(s);
    s->is_committed = is_committed;
    s->epoch = hf_fetch_session_next(s->epoch);
    enforce_limit(s->all, s);
    return !s->is_evicted;
}

void hf_fetch_session_release(struct hf_fetch_session *s)
{
    if (s->is_evicted) {
        hf_fetch_session_close(s);
        return;
    }
    s->call = NULL;
    s->used_ms = now_ms(s->all);
    hf_list_remove(&s->account->used, &s->in_account);
    hf_list_append(&s->account->unused, &s->in_account);
}

/* ---- the front ------------------------------------------------------------------------------------ */

void hf_fetch_sessions_leave(struct hf_kafka_conn *conn)
{
    HF_LIST_EACH_SAFE (struct hf_fetch_session, s, &conn->fetch_sessions, in_conn)
        hf_fetch_session_close(s);
}

void hf_fetch_sessions_tick(struct hf_fetch_sessions *all)
{
    enforce_limit(all, NULL);
}

struct hf_fetch_sessions *hf_fetch_sessions_open(struct hf_kafka *kafka)
{
    struct hf_fetch_sessions *all = hf_calloc(1, sizeof *all);
    struct hf_stats *st = kafka->common.stats;

    all->kafka = kafka;
    all->held.is_ranked = true;
    all->listener = (struct hf_feed_listener){.data = all, .on_feed = on_feed};
    hf_dispatcher_add_listener(hf_broker_parts(kafka->common.broker)->dispatcher, &all->listener);
    all->n_sessions = hf_stats_gauge(st, "kafka_fetch_sessions", NULL, "Fetch sessions of Kafka consumers");
    all->bytes_gauge = hf_stats_gauge(st, "kafka_fetch_session_bytes", NULL,
                                      "Memory of fetch sessions, which kafka-fetch-session-memory limits");
    all->evicted = hf_stats_counter(st, "kafka_fetch_sessions_evicted_total", NULL,
                                    "Fetch sessions that were closed because of a limit");
    all->refused = hf_stats_counter(st, "kafka_fetch_sessions_refused_total", NULL,
                                    "Fetch sessions that could not begin or grow for lack of memory");
    all->partitions_read =
        hf_stats_counter(st, "kafka_fetch_partitions_read_total", NULL, "Partitions that Kafka fetches have read");
    return all;
}

void hf_fetch_sessions_close(struct hf_fetch_sessions *all)
{
    HF_ASSERT(all->bytes == 0);
    hf_dispatcher_remove_listener(hf_broker_parts(all->kafka->common.broker)->dispatcher, &all->listener);
    hf_table_free(&all->watches);
    hf_table_free(&all->accounts);
    hf_free(all);
}
