/* tracking.c: CLIENT TRACKING: sends an invalidation when a key changes whose value a client may have cached.
 *
 * The reply to a read carries the log index that it reflects, and the feed delivers the changes of each entry in log
 * order. The two are not ordered relative to each other: a reply from the leader may be ahead of this node's feed,
 * and a reply may wait for earlier ones while the feed advances. A key is therefore recorded, with the reply's
 * index, when the reply is sent (R46):
 *
 *   - A change after that index which the feed delivers later is invalidated then.
 *   - A change after that index which the feed has already delivered is invalidated immediately, after the reply. A
 *     table records the last change of each key for this purpose. Keys that share a bucket in it may be invalidated
 *     too often, but never too rarely.
 *
 * Invalidations of the first kind pass through the queue (queue.c). The others wait in `news` only until the requests
 * of the connection are no longer being traversed. */
#include "notify/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/client.h"
#include "command/hidden.h"
#include "command/metrics.h"
#include "command/status.h"

#define CHANGED_PLACES 65536u
#define REALM_PLACES   1024u
/* Keys of a realm that a tick examines. */
#define REALM_SWEPT 256u
/* Realms share the queries of the log position that are at most this old. */
#define QUERY_SHARED_MS 500u
/* Keys that one insertion may evict after the limit was lowered; the tick evicts the rest. */
#define DROPPED_EACH 16u
#define SWEPT_EACH   64u

/* The keys on which one reply depends, until the reply is sent. */
struct hf_notify_reading {
    uint32_t n;             /* keys; those beyond HF_NOTIFY_TRACKED_TOGETHER are only counted */
    struct hf_buf keys;     /* each as u32 length, bytes */
    struct hf_buf declared; /* likewise: KEYS of scripts, which count if a script turns out to read anything */
    uint64_t own_index, foreign_number; /* the changes that had arrived when the command was submitted */
};

static void show(struct hf_notify *nt)
{
    struct hf_notify_tracking *tr = &nt->tracking;
    struct hf_notify_shown now = {tr->n_clients, tr->keys.n_keys, tr->keys.n_holders, tr->n_prefixes, tr->keys.bytes};

    hf_gauge_add(tr->clients_gauge, (int64_t)(now.clients - tr->shown.clients));
    hf_gauge_add(tr->keys_gauge, (int64_t)(now.keys - tr->shown.keys));
    hf_gauge_add(tr->holders_gauge, (int64_t)(now.holders - tr->shown.holders));
    hf_gauge_add(tr->prefixes_gauge, (int64_t)(now.prefixes - tr->shown.prefixes));
    if (nt != nt->root)
        nt->root->realms.tracked_bytes += now.bytes - tr->shown.bytes;
    tr->shown = now;
}

static const char channel[] = "__redis__:invalidate";

void hf_notify_tracker_release(struct hf_notify_tracker *t)
{
    HF_ASSERT(t->n_users > 0);
    if (--t->n_users == 0)
        hf_free(t);
}

static struct hf_notify_tracker *use(struct hf_notify_tracker *t)
{
    t->n_users++;
    return t;
}

static struct hf_notify_tracker *tracker_of(struct hf_notify_conn *c)
{
    if (!c->tracker) {
        c->tracker = hf_calloc(1, sizeof *c->tracker);
        c->tracker->conn = c;
        c->tracker->n_users = 1;
    }
    return c->tracker;
}

bool hf_notify_tracker_is_on(const struct hf_notify_tracker *t)
{
    return t->conn && (t->conn->client->tracking.flags & HF_TRACKING_ON) != 0;
}

uint64_t hf_notify_tracker_ignored(const struct hf_notify_tracker *t)
{
    return t->conn && (t->conn->client->tracking.flags & HF_TRACKING_NOLOOP) ? t->origin : 0;
}

static bool is_broadcast(const struct hf_notify_tracker *t)
{
    return (t->conn->client->tracking.flags & HF_TRACKING_BCAST) != 0;
}

/* ---- sending ----------------------------------------------------------------------------------------- */

/* The client drops its cache on this message, so one is enough until it reads again. */
static void push_broken(struct hf_notify_tracker *t)
{
    struct hf_client *client = t->conn->client;
    struct hf_reply push = {0};

    client->tracking.flags |= HF_TRACKING_BROKEN;
    if (client->protocol < 3 || t->knows_broken)
        return;
    t->knows_broken = true;
    hf_reply_push(&push, 2);
    hf_reply_bulk_str(&push, "tracking-redir-broken");
    hf_reply_int(&push, (int64_t)client->tracking.redirect);
    hf_notify_push(t->conn, hf_buf_slice(&push.buf));
    hf_reply_free(&push);
}

static struct hf_notify_tracker *receiver_of(struct hf_notify_tracker *t)
{
    return t->redirect ? t->redirect : t;
}

void hf_notify_tracker_invalidate(struct hf_notify_tracker *t, struct hf_slice what)
{
    struct hf_notify_tracker *to = receiver_of(t);
    struct hf_reply push = {0}, all = {0};

    if (!hf_notify_tracker_is_on(t))
        return;
    if (!to->conn) {
        push_broken(t);
        return;
    }
    if (to->conn->client->protocol < 3 && !(t->redirect && hf_client_listens(to->conn->client))) {
        to->has_missed = true;
        return;
    }
    if (to->has_missed) {
        hf_reply_null(&all);
        what = hf_buf_slice(&all.buf);
        to->has_missed = false;
    }
    if (to->conn->client->protocol < 3) {
        hf_reply_push(&push, 3);
        hf_reply_bulk_str(&push, "message");
        hf_reply_bulk_str(&push, channel);
    } else {
        hf_reply_push(&push, 2);
        hf_reply_bulk_str(&push, "invalidate");
    }
    hf_buf_put(&push.buf, what.ptr, what.len);
    hf_notify_own_push(to, hf_buf_slice(&push.buf));
    hf_reply_free(&push);
    hf_reply_free(&all);
}

static void empty_cache(struct hf_notify_tracker *t)
{
    struct hf_reply none = {0};

    hf_reply_null(&none);
    hf_notify_tracker_invalidate(t, hf_buf_slice(&none.buf));
    hf_reply_free(&none);
}

void hf_notify_caches_empty(struct hf_notify *nt, enum hf_notify_audience audience)
{
    hf_notify_enqueue(nt, (struct hf_notify_record){.kind = HF_RECORD_FLUSH, .audience = audience}, hf_slice(NULL, 0),
                      hf_slice(NULL, 0));
    hf_notify_deliver_ready(nt->root);
}

void hf_notify_caches_begin(struct hf_notify *nt, enum hf_notify_audience audience)
{
    nt->tracking.n_to_empty = nt->tracking.n_clients;
    nt->tracking.emptied = audience;
}

/* The list rotates, so that clients may come and go meanwhile. */
void hf_notify_caches_step(struct hf_notify *nt)
{
    struct hf_notify_tracker *t = HF_LIST_POP(struct hf_notify_tracker, &nt->tracking.clients, in_clients);

    nt->tracking.n_to_empty--;
    if (t == NULL)
        return;
    hf_list_append(&nt->tracking.clients, &t->in_clients);
    if (hf_notify_is_among(t->conn, nt->tracking.emptied))
        empty_cache(t);
    if (nt->queue.superseded > nt->queue.invalidated && receiver_of(t)->conn != NULL) /* it is overdue */
        hf_notify_own_release(receiver_of(t), 0);
}

uint64_t hf_notify_caches_due_ms(const struct hf_notify *nt)
{
    const struct hf_notify_tracking *tr = &nt->tracking;

    return hf_min_u64(tr->sure_ms, tr->looked_ms - hf_min_u64(tr->looked_ms, tr->foreign.lag_ms)) +
           HF_NOTIFY_TRACKING_BEHIND_MS + HF_NOTIFY_TRACKING_QUEUED_MS;
}

/* Reads a reference to a tracker, and releases it. */
static void invalidate_key(const uint8_t *reference, struct hf_slice key, struct hf_reply *keys)
{
    struct hf_notify_tracker *t;

    memcpy(&t, reference, sizeof t);
    if (keys != NULL) {
        keys->buf.len = 0;
        hf_reply_array(keys, 1);
        hf_reply_bulk(keys, key);
        hf_notify_tracker_invalidate(t, hf_buf_slice(&keys->buf));
    }
    hf_notify_tracker_release(t);
}

uint64_t hf_notify_holders_step(struct hf_notify *nt, bool is_void)
{
    struct hf_notify_queue *q = &nt->queue;

    if (q->at == q->body.len)
        return 0;
    invalidate_key(q->body.ptr + q->at, q->name, is_void ? NULL : &q->push);
    q->at += sizeof(struct hf_notify_tracker *);
    return is_void ? 1 : hf_notify_items(q->name.len);
}

static void put_news(struct hf_notify *nt, struct hf_slice key, struct hf_notify_tracker *t)
{
    hf_notify_realm_touch(nt);
    hf_buf_put_slice(&nt->tracking.news, key);
    hf_buf_put(&nt->tracking.news, &t, sizeof t);
}

/* Sending to one client can release its replies, which may add further invalidations. */
static void send_news(struct hf_notify *nt)
{
    while (nt->tracking.news.len != 0) {
        struct hf_buf news = nt->tracking.news;
        struct hf_reader in = hf_reader(hf_buf_slice(&news));
        struct hf_reply keys = {0};

        memset(&nt->tracking.news, 0, sizeof nt->tracking.news);
        while (hf_reader_left(&in) != 0) {
            struct hf_slice key = hf_read_slice(&in);

            invalidate_key(hf_read_bytes(&in, sizeof(struct hf_notify_tracker *)).ptr, key, &keys);
        }
        hf_reply_free(&keys);
        hf_buf_free(&news);
    }
}

static void send_all(struct hf_notify *nt)
{
    send_news(nt);
    hf_notify_broadcast_flush(nt);
    show(nt);
}

void hf_notify_tracking_flush(struct hf_notify *nt)
{
    if (nt->tracking.news.len != 0)
        send_all(nt);
    if (!hf_list_is_empty(&nt->realms.touched))
        hf_notify_realms_flush(nt);
    if (!hf_list_is_empty(&nt->turns.ready))
        hf_notify_deliver_ready(nt);
}

/* ---- what changes ------------------------------------------------------------------------------------ */

/* Queues an invalidation for each holder that read the key before this index and does not ignore this origin, and
 * removes those holders. */
static void invalidate(struct hf_notify *nt, struct hf_notify_tracked_key *k, uint64_t index, uint64_t origin)
{
    bool has_dropped = false;
    struct hf_buf receivers = {0};

    for (uint32_t i = 0; i < k->n_places; i++) {
        struct hf_notify_holder *h = &k->holders[i];

        if (!h->tracker || index <= h->after || (origin != 0 && origin == hf_notify_tracker_ignored(h->tracker)))
            continue;
        if (h->tracker->conn && is_broadcast(h->tracker)) /* it read the key before it switched to BCAST */
            hf_notify_tracker_release(h->tracker);
        else
            hf_buf_put(&receivers, &h->tracker, sizeof(struct hf_notify_tracker *)); /* with the reference */
        h->tracker = NULL;
        has_dropped = true;
    }
    if (receivers.len != 0)
        hf_notify_enqueue(nt, (struct hf_notify_record){.kind = HF_RECORD_KEY}, hf_notify_tracked_name(k),
                          hf_buf_slice(&receivers));
    hf_buf_free(&receivers);
    if (has_dropped)
        hf_notify_tracked_shrink(&nt->tracking.keys, k);
}

static void forget_everything(struct hf_notify *nt)
{
    send_all(nt);
    hf_notify_tracked_forget(&nt->tracking.keys);
    hf_notify_caches_empty(nt, HF_TO_ALL);
}

static struct hf_notify_changed *changed_at(const struct hf_notify *nt, struct hf_slice key)
{
    return &nt->tracking.changed[hf_notify_tracked_hash(&nt->tracking.keys, key) & (nt->tracking.n_places - 1)];
}

/* Invalidates everything that was read before this index. */
static void begin_anew(struct hf_notify *nt, uint64_t index)
{
    if (index <= nt->tracking.complete_after)
        return;
    nt->tracking.complete_after = index;
    forget_everything(nt);
}

void hf_notify_tracking_invalidate(struct hf_notify *nt, const struct hf_feed_record *r, uint64_t index)
{
    struct hf_notify_tracked_key *k = hf_notify_tracked_find(&nt->tracking.keys, r->change.key);

    if (k)
        invalidate(nt, k, index, r->origin);
    hf_notify_broadcast_note(nt, r->change.key, r->origin);
}

void hf_notify_tracking_change(struct hf_notify *nt, const struct hf_feed_record *r)
{
    struct hf_notify_changed *changed;

    nt->tracking.fed_index = r->index;
    hf_notify_own_change(nt, r);
    if (r->kind == HF_FEED_GAP || r->change.is_all) {
        begin_anew(nt, r->index);
        return;
    }
    if (nt->tracking.n_changes++ >= HF_NOTIFY_TRACKED_TOGETHER)
        return;
    changed = changed_at(nt, r->change.key);
    changed->origin = changed->index != r->index || changed->origin == r->origin ? r->origin : 0;
    changed->index = r->index;
    hf_notify_tracking_invalidate(nt, r, r->index);
}

void hf_notify_tracking_end_feed(struct hf_notify *nt, uint64_t index)
{
    if (nt->tracking.n_changes > HF_NOTIFY_TRACKED_TOGETHER)
        begin_anew(nt, index);
    else
        send_all(nt);
    nt->tracking.n_changes = 0;
}

/* ---- what clients read ------------------------------------------------------------------------------- */

/* Reports whether the reads that this client submits now are tracked. */
static bool wants_reads(const struct hf_notify_tracker *t)
{
    uint32_t flags = t && t->conn ? t->conn->client->tracking.flags : 0;
    bool is_caching = (flags & HF_TRACKING_CACHING) != 0;

    return (flags & HF_TRACKING_ON) && !((flags & HF_TRACKING_OPTIN) && !is_caching) &&
           !((flags & HF_TRACKING_OPTOUT) && is_caching);
}

static bool is_script(const struct hf_command *command)
{
    return command->doc.group == HF_GROUP_SCRIPTING && hf_command_has_keys(command);
}

bool hf_notify_tracking_wants_reads(const struct hf_notify_conn *c, const struct hf_command *command)
{
    return wants_reads(c->tracker) && (is_script(command) || command == c->nt->tracking.exec) &&
           hf_notify_reports_are_on(c->nt);
}

static struct hf_notify_reading *open_reading(struct hf_notify_reading **reading)
{
    if (!*reading)
        *reading = hf_calloc(1, sizeof **reading);
    return *reading;
}

static void add_key(struct hf_notify_reading *r, struct hf_slice key)
{
    if (r->n++ < HF_NOTIFY_TRACKED_TOGETHER)
        hf_buf_put_slice(&r->keys, key);
}

static void add_keys(struct hf_notify_reading *r, struct hf_slice keys)
{
    struct hf_reader in = hf_reader(keys);

    while (hf_reader_left(&in) != 0 && !in.failed)
        add_key(r, hf_read_slice(&in));
}

static size_t memory_of(const struct hf_notify_reading *r)
{
    return r ? r->keys.cap + r->declared.cap : 0;
}

/* Without has_reads it is not known what a script reads, and all its declared keys count. */
size_t hf_notify_tracking_note(struct hf_notify_conn *c, struct hf_notify_reading **reading, bool has_reads,
                               const struct hf_command *command, const struct hf_args *words)
{
    bool is_read = (command->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ;
    size_t before = memory_of(*reading);

    if (!wants_reads(c->tracker) || !(is_read || is_script(command)))
        return 0;
    for (uint32_t i = 0; hf_command_next_key(command, words, &i);) {
        if (has_reads && is_script(command))
            hf_buf_put_slice(&open_reading(reading)->declared, words->at[i]);
        else
            add_key(open_reading(reading), words->at[i]);
    }
    if (has_reads && c->client->realm != 0) /* a script without declared keys can run in another shard */
        (void)open_reading(reading);
    if (*reading) {
        (*reading)->own_index = c->nt->tracking.fed_index;
        (*reading)->foreign_number = c->nt->tracking.foreign.number;
    }
    return memory_of(*reading) - before;
}

/* Redis 7.0 tracks the declared keys of a script that reads, and later versions the keys that it reads. Both count. */
void hf_notify_tracking_answered(struct hf_notify_conn *c, struct hf_notify_reading **reading, bool has_reads,
                                 struct hf_dispatch_req *req)
{
    struct hf_notify_tracker *t = c->tracker;
    struct hf_buf keys = {0};

    if (req->index > t->answered_index)
        t->answered_index = req->index;
    if (req->index == 0 && !(req->command->flags & HF_CMD_READ))
        t->has_written_foreign = false;
    if (!has_reads)
        return;
    if (!hf_reads_unwrap(&req->reply, &keys)) {
        open_reading(reading)->n = HF_NOTIFY_TRACKED_TOGETHER + 1;
    } else if (keys.len != 0) {
        add_keys(open_reading(reading), hf_buf_slice(&keys));
        add_keys(*reading, hf_buf_slice(&(*reading)->declared));
    }
    hf_buf_free(&keys);
}

void hf_notify_tracking_next(struct hf_notify_conn *c)
{
    const char *name = c->client->last_command;

    if (!c->client->is_in_multi && !(name && strncmp(name, "client|", 7) == 0))
        c->client->tracking.flags &= ~(uint32_t)HF_TRACKING_CACHING;
}

void hf_notify_reading_free(struct hf_notify_reading *r)
{
    if (!r)
        return;
    hf_buf_free(&r->keys);
    hf_buf_free(&r->declared);
    hf_free(r);
}

static bool is_full(const struct hf_notify *nt)
{
    const struct hf_notify_tracking *tr = &nt->tracking;

    if (nt != nt->root)
        return tr->keys.bytes > (nt->root->realms.tracked_bytes > HF_NOTIFY_TRACKED_BYTES_MAX
                                     ? HF_NOTIFY_REALM_TRACKED_BYTES_MIN
                                     : HF_NOTIFY_REALM_TRACKED_BYTES_MAX);
    return tr->keys.bytes + tr->keys.table.cap * sizeof(struct hf_table_link *) > HF_NOTIFY_TRACKED_BYTES_MAX;
}

/* Evicts up to n_max keys until the table is within its limits. Keys of earlier eras are freed first. */
static void drop_some(struct hf_notify *nt, uint32_t n_max)
{
    struct hf_notify_tracking *tr = &nt->tracking;

    for (uint32_t i = 0; i < n_max && tr->keys.table.n != 0; i++) {
        bool has_old = tr->keys.table.n != tr->keys.n_keys;

        if (!is_full(nt) && (tr->keys_max == 0 || tr->keys.n_keys <= tr->keys_max))
            break;
        if (has_old && is_full(nt))
            hf_notify_tracked_sweep(&tr->keys, SWEPT_EACH);
        else
            invalidate(nt, hf_notify_tracked_any(&tr->keys), UINT64_MAX, 0);
    }
}

static uint32_t shard_of(const struct hf_notify *nt, struct hf_slice key)
{
    if (nt != nt->root)
        return nt->realm.feed.shard;
    return nt->shards.n_relaying > 1 ? hf_notify_owner(nt, key) : nt->shards.own;
}

void hf_notify_tracking_remember(struct hf_notify_conn *c, const struct hf_notify_reading *reading,
                                 const struct hf_dispatch_req *req)
{
    struct hf_notify *nt = c->nt;
    struct hf_notify_tracker *t = c->tracker;
    struct hf_reader in = hf_reader(hf_buf_slice(&reading->keys));
    uint64_t index = req->index;

    if (!t || !hf_notify_tracker_is_on(t))
        return;
    t->knows_broken = false;
    if (reading->n > HF_NOTIFY_TRACKED_TOGETHER) {
        receiver_of(t)->has_missed = true; /* which makes the next message one about everything */
        put_news(nt, hf_slice(NULL, 0), use(t));
        return;
    }
    if (((req->command->flags & HF_CMD_WRITE) || req->is_inline) && index != 0)
        index--; /* later commands of the same entry may have changed what it has read */
    if (req->index == 0 && req->level == HF_READ_LINEARIZABLE)
        index = reading->own_index; /* the reply was combined from several parts */
    while (hf_reader_left(&in) != 0) {
        struct hf_slice key = hf_read_slice(&in);
        const struct hf_notify_changed *changed = changed_at(nt, key);
        bool is_ignored =
            changed->index == index + 1 && changed->origin != 0 && changed->origin == hf_notify_tracker_ignored(t);
        bool is_old = index < nt->tracking.complete_after || (changed->index > index && !is_ignored);
        uint32_t shard = shard_of(nt, key);

        if (shard != nt->root->shards.own) /* with an index, it was read here and has moved since */
            is_old = req->index != 0 || hf_notify_foreign_is_old(t, key, shard, reading->foreign_number);
        if (is_broadcast(t) ? is_old && hf_notify_broadcast_reaches(c, key)
                            : is_old || key.len > HF_NOTIFY_TRACKED_KEY_BYTES_MAX || is_full(nt)) {
            put_news(nt, key, use(t));
            drop_some(nt, DROPPED_EACH);
        } else if (!is_broadcast(t)) {
            uint32_t former = hf_payer_use(c->payer);

            hf_notify_tracked_add(&nt->tracking.keys, key, t, index);
            (void)hf_payer_use(former);
            drop_some(nt, DROPPED_EACH);
        }
    }
    show(nt);
}

/* ---- a node that is behind ------------------------------------------------------------------------------- */

/* A query of the leader's log position. It is submitted as a read, which any node may answer (R5). */
struct question {
    struct hf_notify_tracking *tracking;
    uint64_t asked_ms;
};

static void on_answer(void *data, struct hf_dispatch_req *req)
{
    const struct question *q = data;

    q->tracking->is_asking = false;
    if (hf_reply_first_tag(hf_dispatch_reply(req)) != HF_REPLY_ERROR) {
        q->tracking->asked_ms = q->asked_ms;
        q->tracking->reached_index = req->index;
    }
}

static void ask(struct hf_notify *nt, uint64_t now_ms)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_VERSIONS), hf_slice_str("")};
    struct question q = {&nt->tracking, now_ms};

    if (nt->shards.is_sharded) /* another shard may own that key */
        words[0] = hf_slice_str(HF_COMMAND_REPORTERS);
    if (!nt->tracking.lane)
        nt->tracking.lane = hf_lane_open(nt->config.dispatcher);
    nt->tracking.is_asking = true;
    hf_lane_call(
        nt->tracking.lane, NULL,
        &(struct hf_call_spec){
            .words = {words, nt->shards.is_sharded ? 1 : 2}, .cb = on_answer, .data = &q, .data_size = sizeof q});
}

static void stop_asking(struct hf_notify *nt)
{
    if (nt->tracking.lane)
        hf_lane_close(nt->tracking.lane, NULL);
    nt->tracking.lane = NULL;
    nt->tracking.is_asking = false;
    nt->tracking.reached_index = 0;
}

static void release_deferred(struct hf_notify *nt, uint64_t age_ms)
{
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if (c->tracker)
            hf_notify_own_release(c->tracker, age_ms);
}

static void query(struct hf_notify *root, uint64_t now_ms)
{
    struct hf_notify_tracking *tr = &root->tracking;

    tr->queried_ms = now_ms;
    if (tr->reached_index != 0 && hf_notify_status(root)->applied_index >= tr->reached_index) {
        tr->proven_ms = tr->asked_ms;
        tr->reached_index = 0;
    }
    if (!tr->is_asking && tr->reached_index == 0)
        ask(root, now_ms);
}

/* Bounds the time for which clients rely on their caches (HF_NOTIFY_TRACKING_BEHIND_MS), whatever stops the feed: a
 * network partition or a stalled disk. */
static void look_if_behind(struct hf_notify *nt, uint64_t now_ms)
{
    struct hf_notify_tracking *tr = &nt->tracking;

    tr->looked_ms = now_ms;
    if (hf_notify_is_relayed(nt))
        tr->sure_ms = now_ms;
    else if (nt == nt->root || now_ms >= nt->root->tracking.queried_ms + QUERY_SHARED_MS)
        query(nt->root, now_ms);
    if (nt->root->tracking.proven_ms > tr->sure_ms)
        tr->sure_ms = nt->root->tracking.proven_ms;
    if (now_ms - tr->sure_ms >= HF_NOTIFY_TRACKING_BEHIND_MS) {
        forget_everything(nt);
        tr->sure_ms = now_ms;
        release_deferred(nt, 0);
    }
    if (hf_notify_foreign_check_lag(nt, now_ms))
        release_deferred(nt, 0);
}

/* ---- who tracks ---------------------------------------------------------------------------------------- */

static void redirect(struct hf_notify_tracker *t, struct hf_notify_tracker *to)
{
    struct hf_notify_tracker *before = t->redirect;

    t->redirect = to ? use(to) : NULL;
    t->knows_broken = false;
    if (before) {
        hf_list_remove(&before->redirected, &t->in_redirected);
        hf_notify_tracker_release(before);
    }
    if (to)
        hf_list_append(&to->redirected, &t->in_redirected);
}

static struct hf_notify_conn *find_attached(const struct hf_notify *nt, uint64_t id)
{
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if (c->client->id == id)
            return c;
    return NULL;
}

/* Finds a client of this realm, which need not have listened yet. */
static struct hf_notify_conn *find_client(const struct hf_notify *nt, uint64_t id)
{
    struct hf_notify_conn *c = find_attached(nt, id);

    if (c == NULL)
        c = find_attached(nt->root, id);
    return c != NULL && hf_notify_join(c) == nt ? c : NULL;
}

static void begin(struct hf_notify *nt)
{
    nt->tracking.foreign.gap_number = ++nt->tracking.foreign.number;
    nt->tracking.changed = hf_calloc(nt->tracking.n_places, sizeof *nt->tracking.changed);
    hf_payer_take_over(HF_PAYER_NODE, nt->tracking.changed);
    nt->tracking.complete_after = nt->tracking.fed_index = hf_notify_want_feed(nt);
    nt->tracking.sure_ms = nt->tracking.looked_ms = nt->config.env->boot_ms(nt->config.env);
    hf_notify_tracking_configure(nt);
}

static void end(struct hf_notify *nt)
{
    hf_notify_tracked_forget(&nt->tracking.keys);
    hf_free(nt->tracking.changed);
    nt->tracking.changed = NULL;
    hf_free(nt->tracking.foreign.places);
    nt->tracking.foreign = (struct hf_notify_foreign){.number = nt->tracking.foreign.number};
    if (nt->realms.table.n == 0)
        stop_asking(nt);
    (void)hf_notify_want_feed(nt);
}

void hf_notify_tracking_stop(struct hf_notify_conn *c)
{
    struct hf_notify *nt = c->nt;

    if (!c->tracker || !hf_notify_tracker_is_on(c->tracker))
        return;
    c->client->tracking = (struct hf_tracking){0};
    hf_notify_relayed_count(c, NULL, false);
    hf_notify_own_close(c->tracker);
    hf_list_remove(&nt->tracking.clients, &c->tracker->in_clients);
    if (!c->is_closing)
        hf_notify_hidden_leave(c, HF_TOPIC_BROADCAST);
    redirect(c->tracker, NULL);
    if (--nt->tracking.n_clients == 0)
        end(nt);
    show(nt);
}

void hf_notify_track(struct hf_notify_conn *c, const struct hf_tracking *how, const struct hf_args *prefixes)
{
    struct hf_notify *nt = hf_notify_join(c);
    struct hf_notify_tracker *t = tracker_of(c);
    struct hf_notify_conn *to;

    if (!(how->flags & HF_TRACKING_ON)) {
        hf_notify_tracking_stop(c);
        return;
    }
    if (!hf_notify_tracker_is_on(t) && nt->tracking.n_clients++ == 0)
        begin(nt);
    if (!hf_notify_tracker_is_on(t)) {
        hf_list_append(&nt->tracking.clients, &t->in_clients);
        hf_notify_relayed_count(c, NULL, true);
    }
    if (nt != nt->root ? hf_realm_feed_is_awaited(&nt->realm.feed)
                       : hf_notify_is_ordinary(c) && hf_mesh_awaits_feeds(nt->config.mesh))
        hf_notify_reports_hold(c);
    c->client->tracking = *how;
    hf_notify_own_open(t);
    to = how->redirect ? find_client(nt, how->redirect) : NULL;
    redirect(t, to ? tracker_of(to) : NULL);
    for (uint32_t i = 0; i < prefixes->n; i++)
        hf_notify_hidden_join(c, HF_TOPIC_BROADCAST, prefixes->at[i]);
    show(nt);
}

void hf_notify_tracking_leave(struct hf_notify_conn *c)
{
    struct hf_notify_tracker *t = c->tracker;

    if (!t)
        return;
    c->tracker = NULL;
    t->conn = NULL;
    /* The clients that redirect to this one can no longer rely on their caches. */
    HF_LIST_EACH (struct hf_notify_tracker, other, &t->redirected, in_redirected)
        if (!c->nt->is_closing)
            push_broken(other);
    hf_notify_tracker_release(t);
}

/* ---- life ------------------------------------------------------------------------------------------------ */

void hf_notify_tracking_open(struct hf_notify *nt)
{
    struct hf_notify_tracking *tr = &nt->tracking;

    tr->n_places = nt == nt->root ? CHANGED_PLACES : REALM_PLACES;
    hf_prng_seed(&tr->prng, nt->config.seed);
    tr->keys.seed = hf_prng_next(&tr->prng);
    tr->exec = hf_command_internal(hf_slice_str(HF_COMMAND_EXEC));
    tr->clients_gauge = hf_stats_gauge(nt->config.stats, HF_METRIC_TRACKING, NULL, HF_METRIC_TRACKING_HELP);
    tr->keys_gauge = hf_stats_gauge(nt->config.stats, HF_METRIC_TRACKED_KEYS, NULL, HF_METRIC_TRACKED_KEYS_HELP);
    tr->holders_gauge = hf_stats_gauge(nt->config.stats, HF_METRIC_TRACKED_ITEMS, NULL, HF_METRIC_TRACKED_ITEMS_HELP);
    tr->prefixes_gauge =
        hf_stats_gauge(nt->config.stats, HF_METRIC_TRACKED_PREFIXES, NULL, HF_METRIC_TRACKED_PREFIXES_HELP);
}

/* All connections are gone. */
void hf_notify_tracking_free(struct hf_notify *nt)
{
    HF_ASSERT(nt->tracking.n_clients == 0 && nt->tracking.n_prefixes == 0);
    send_news(nt); /* releases the references */
    hf_notify_tracked_free(&nt->tracking.keys);
    hf_table_free(&nt->tracking.by_origin);
    stop_asking(nt);
    if (nt != nt->root)
        show(nt);
}

/* ---- once a second --------------------------------------------------------------------------------------- */

static void take_setting(void *data, const char *name, const char *value)
{
    struct hf_notify_tracking *tr = data;
    int64_t n;

    (void)name;
    if (hf_parse_int64(hf_slice_str(value), &n) && n >= 0)
        tr->keys_max = (uint64_t)n;
}

void hf_notify_tracking_configure(struct hf_notify *nt)
{
    if (nt->tracking.n_clients == 0 && nt->realms.table.n == 0)
        return;
    if (nt != nt->root)
        nt->tracking.keys_max = nt->root->tracking.keys_max;
    else
        nt->config.ops->config_get(nt->config.ops->data, hf_slice_str("tracking-table-max-keys"), take_setting,
                                   &nt->tracking);
    drop_some(nt, DROPPED_EACH);
}

void hf_notify_tracking_wake(struct hf_notify *nt, uint64_t now_ms)
{
    if (nt->tracking.n_clients != 0 && now_ms - nt->tracking.looked_ms >= HF_NOTIFY_TRACKING_LOOK_MS)
        look_if_behind(nt, now_ms);
}

static void look_for_listeners(struct hf_notify *nt)
{
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if (c->tracker && receiver_of(c->tracker)->has_missed)
            empty_cache(c->tracker);
}

void hf_notify_tracking_tick(struct hf_notify *nt)
{
    struct hf_notify_tracking *tr = &nt->tracking;

    hf_notify_tracked_sweep(&tr->keys, nt == nt->root ? HF_NOTIFY_TRACKED_SWEPT : REALM_SWEPT);
    if (tr->n_clients != 0) {
        hf_notify_tracking_configure(nt);
        drop_some(nt, HF_NOTIFY_TRACKED_SWEPT);
        look_if_behind(nt, nt->config.env->boot_ms(nt->config.env));
        look_for_listeners(nt);
        send_all(nt);
        release_deferred(nt, HF_NOTIFY_DEFERRED_MS);
    } else if (tr->keys.table.n == 0) {
        hf_notify_tracked_free(&tr->keys);
    }
    show(nt);
}
