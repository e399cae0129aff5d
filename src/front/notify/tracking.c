/* tracking.c: CLIENT TRACKING: clients keep answers, and are told when a key that those were about has changed.
 *
 * The answer to a read says which index of the log it reflects, and the feed brings the changes of each entry in the
 * order of the log. These two come by ways of their own: an answer may be from the leader and ahead of this node's
 * feed, or have waited behind others while the feed went on. So a key is remembered when the answer is on its way to
 * the client, together with that index (R46):
 *
 *   - what changes later is told, and so is a change behind the index that the feed has yet to bring;
 *   - a change behind the index that the feed has already brought is told at once, behind the answer. For this there is
 *     a table of when which keys have changed last. Keys that share a place in it are told too often, never too rarely.
 *
 * What is told waits in `news` until nobody walks over the table or over the requests of a connection. */
#include "redis/tracking.h"
#include "redis/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/client.h"
#include "command/hidden.h"
#include "command/metrics.h"

#include <stdio.h>

#define CHANGED_PLACES 65536u
/* What one more key may push out at once when the limit was lowered; the rest goes once a second. */
#define DROPPED_EACH 16u
#define SWEPT_EACH   64u

/* Of one answer, until it is on its way. */
struct hf_net_reading {
    uint32_t n;             /* keys; those beyond HF_NET_TRACKED_TOGETHER are only counted */
    struct hf_buf keys;     /* each as u32 length, bytes */
    struct hf_buf declared; /* likewise: KEYS of scripts, which count if a script turns out to read anything */
};

static void show(const struct hf_net *net)
{
    const struct hf_net_tracking *tr = &net->tracking;

    hf_gauge_set(tr->clients_gauge, tr->n_clients);
    hf_gauge_set(tr->keys_gauge, (int64_t)tr->keys.n_keys);
    hf_gauge_set(tr->holders_gauge, (int64_t)tr->keys.n_holders);
    hf_gauge_set(tr->prefixes_gauge, tr->broadcast.n);
}

static const char channel[] = "__redis__:invalidate";

void hf_net_tracker_release(struct hf_net_tracker *t)
{
    HF_ASSERT(t->n_users > 0);
    if (--t->n_users == 0)
        hf_free(t);
}

static struct hf_net_tracker *use(struct hf_net_tracker *t)
{
    t->n_users++;
    return t;
}

static struct hf_net_tracker *tracker_of(struct hf_net_conn *c)
{
    if (!c->tracker) {
        c->tracker = hf_calloc(1, sizeof *c->tracker);
        c->tracker->conn = c;
        c->tracker->n_users = 1;
    }
    return c->tracker;
}

bool hf_net_tracker_is_on(const struct hf_net_tracker *t)
{
    return t->conn && (t->conn->client.tracking.flags & HF_TRACKING_ON) != 0;
}

uint64_t hf_net_tracker_ignored(const struct hf_net_tracker *t)
{
    return t->conn && (t->conn->client.tracking.flags & HF_TRACKING_NOLOOP) ? t->origin : 0;
}

static bool is_broadcast(const struct hf_net_tracker *t)
{
    return (t->conn->client.tracking.flags & HF_TRACKING_BCAST) != 0;
}

/* ---- telling ----------------------------------------------------------------------------------------- */

/* The client drops its cache for this, so once is enough until it reads again. */
static void push_broken(struct hf_net_tracker *t)
{
    struct hf_client *client = &t->conn->client;
    struct hf_reply push = {0};

    client->tracking.flags |= HF_TRACKING_BROKEN;
    if (client->protocol < 3 || t->knows_broken)
        return;
    t->knows_broken = true;
    hf_reply_push(&push, 2);
    hf_reply_bulk_str(&push, "tracking-redir-broken");
    hf_reply_int(&push, (int64_t)client->tracking.redirect);
    hf_net_request_push(t->conn, hf_buf_slice(&push.buf));
    hf_reply_free(&push);
}

static struct hf_net_tracker *receiver_of(struct hf_net_tracker *t)
{
    return t->redirect ? t->redirect : t;
}

/* `what`: a flat array of keys, or null for all. */
static void tell(void *data, struct hf_net_tracker *t, struct hf_slice what)
{
    struct hf_net_tracker *to = receiver_of(t);
    struct hf_reply push = {0}, all = {0};

    (void)data;
    if (!hf_net_tracker_is_on(t))
        return;
    if (!to->conn) {
        push_broken(t);
        return;
    }
    if (to->conn->client.protocol < 3 && !(t->redirect && hf_client_listens(&to->conn->client))) {
        to->has_missed = true;
        return;
    }
    if (to->has_missed) {
        hf_reply_null(&all);
        what = hf_buf_slice(&all.buf);
        to->has_missed = false;
    }
    if (to->conn->client.protocol < 3) {
        hf_reply_push(&push, 3);
        hf_reply_bulk_str(&push, "message");
        hf_reply_bulk_str(&push, channel);
    } else {
        hf_reply_push(&push, 2);
        hf_reply_bulk_str(&push, "invalidate");
    }
    hf_buf_put(&push.buf, what.ptr, what.len);
    hf_net_own_push(to, hf_buf_slice(&push.buf));
    hf_reply_free(&push);
    hf_reply_free(&all);
}

static void tell_everything(struct hf_net *net)
{
    struct hf_reply none = {0};

    hf_reply_null(&none);
    for (struct hf_net_conn *c = net->first; c; c = c->next)
        if (c->tracker)
            tell(net, c->tracker, hf_buf_slice(&none.buf));
    hf_reply_free(&none);
}

static void put_news(struct hf_net *net, struct hf_slice key, uint32_t n)
{
    hf_buf_put_slice(&net->tracking.news, key);
    hf_buf_put_u32(&net->tracking.news, n);
}

static void put_receiver(struct hf_net *net, struct hf_net_tracker *t)
{
    hf_buf_put(&net->tracking.news, &t, sizeof t);
}

/* Telling one client may bring up news for others, when its answers move on. */
static void tell_news(struct hf_net *net)
{
    while (net->tracking.news.len != 0) {
        struct hf_buf news = net->tracking.news;
        struct hf_reader in = hf_reader(hf_buf_slice(&news));
        struct hf_reply keys = {0};

        memset(&net->tracking.news, 0, sizeof net->tracking.news);
        while (hf_reader_left(&in) != 0) {
            struct hf_slice key = hf_read_slice(&in);

            keys.buf.len = 0;
            hf_reply_array(&keys, 1);
            hf_reply_bulk(&keys, key);
            for (uint32_t n = hf_read_u32(&in); n != 0; n--) {
                struct hf_net_tracker *t;

                memcpy(&t, hf_read_bytes(&in, sizeof t).ptr, sizeof t);
                tell(net, t, hf_buf_slice(&keys.buf));
                hf_net_tracker_release(t);
            }
        }
        hf_reply_free(&keys);
        hf_buf_free(&news);
    }
}

void hf_net_tracking_tell(struct hf_net *net)
{
    tell_news(net);
    hf_net_broadcast_tell(&net->tracking.broadcast, tell, net);
    tell_news(net);
    show(net);
}

/* ---- what changes ------------------------------------------------------------------------------------ */

/* The clients that hold this key, but for those for which is_kept says so, will be told and hold it no longer. */
static void invalidate(struct hf_net *net, struct hf_net_tracked_key *k, uint64_t index, uint64_t origin)
{
    bool has_dropped = false;
    uint32_t n = 0;
    size_t mark;

    put_news(net, hf_net_tracked_name(k), 0);
    mark = net->tracking.news.len - sizeof(uint32_t);
    for (uint32_t i = 0; i < k->n_places; i++) {
        struct hf_net_holder *h = &k->holders[i];

        if (!h->tracker || index <= h->after || (origin != 0 && origin == hf_net_tracker_ignored(h->tracker)))
            continue;
        if (h->tracker->conn && is_broadcast(h->tracker)) { /* it read the key before it switched to BCAST */
            hf_net_tracker_release(h->tracker);
        } else {
            put_receiver(net, h->tracker); /* which uses it from here on */
            n++;
        }
        h->tracker = NULL;
        has_dropped = true;
    }
    if (n == 0)
        net->tracking.news.len = mark - sizeof(uint32_t) - k->len;
    else
        hf_store_u32(net->tracking.news.data + mark, n);
    if (has_dropped)
        hf_net_tracked_shrink(&net->tracking.keys, k);
}

static void forget_everything(struct hf_net *net)
{
    hf_net_tracking_tell(net);
    hf_net_tracked_forget(&net->tracking.keys);
    tell_everything(net);
}

static struct hf_net_changed *changed_at(const struct hf_net *net, struct hf_slice key)
{
    return &net->tracking.changed[hf_net_tracked_hash(&net->tracking.keys, key) % CHANGED_PLACES];
}

/* Nobody may rely on anything read before this index. */
static void begin_anew(struct hf_net *net, uint64_t index)
{
    if (index <= net->tracking.complete_after)
        return;
    net->tracking.complete_after = index;
    forget_everything(net);
}

void hf_net_tracking_change(struct hf_net *net, const struct hf_feed_record *r)
{
    struct hf_net_changed *changed;
    struct hf_net_tracked_key *k;

    hf_net_own_change(net, r);
    if (r->kind == HF_FEED_GAP || r->change.is_all) {
        begin_anew(net, r->index);
        return;
    }
    if (net->tracking.n_changes++ >= HF_NET_TRACKED_TOGETHER)
        return;
    changed = changed_at(net, r->change.key);
    changed->origin = changed->index != r->index || changed->origin == r->origin ? r->origin : 0;
    changed->index = r->index;
    k = hf_net_tracked_find(&net->tracking.keys, r->change.key);
    if (k)
        invalidate(net, k, r->index, r->origin);
    hf_net_broadcast_note(&net->tracking.broadcast, r->change.key, r->origin);
}

void hf_net_tracking_end_feed(struct hf_net *net, uint64_t index)
{
    if (net->tracking.n_changes > HF_NET_TRACKED_TOGETHER)
        begin_anew(net, index);
    else
        hf_net_tracking_tell(net);
    net->tracking.n_changes = 0;
}

/* ---- what clients read ------------------------------------------------------------------------------- */

/* Of this client's reads that are sent now. */
static bool wants_reads(const struct hf_net_tracker *t)
{
    uint32_t flags = t && t->conn ? t->conn->client.tracking.flags : 0;
    bool is_caching = (flags & HF_TRACKING_CACHING) != 0;

    return (flags & HF_TRACKING_ON) && !((flags & HF_TRACKING_OPTIN) && !is_caching) &&
           !((flags & HF_TRACKING_OPTOUT) && is_caching);
}

static bool is_script(const struct hf_command *command)
{
    return command->doc.group == HF_GROUP_SCRIPTING && hf_command_has_keys(command);
}

bool hf_net_tracking_wants_reads(struct hf_net_conn *c, const struct hf_command *command)
{
    return wants_reads(c->tracker) && (is_script(command) || command == c->net->exec) && hf_net_reports_are_on(c->net);
}

static struct hf_net_reading *reading_of(struct hf_net_request *request)
{
    if (!request->reading)
        request->reading = hf_calloc(1, sizeof *request->reading);
    return request->reading;
}

static void add_key(struct hf_net_reading *r, struct hf_slice key)
{
    if (r->n++ < HF_NET_TRACKED_TOGETHER)
        hf_buf_put_slice(&r->keys, key);
}

static void add_keys(struct hf_net_reading *r, struct hf_slice keys)
{
    struct hf_reader in = hf_reader(keys);

    while (hf_reader_left(&in) != 0 && !in.failed)
        add_key(r, hf_read_slice(&in));
}

static size_t memory_of(const struct hf_net_reading *r)
{
    return r ? r->keys.cap + r->declared.cap : 0;
}

/* Below feature level 5 it is not known what a script reads, and all its declared keys count. */
void hf_net_tracking_note(struct hf_net_conn *c, struct hf_net_request *request, const struct hf_command *command,
                          const struct hf_args *words)
{
    bool is_read = (command->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ;
    size_t before = memory_of(request->reading);

    if (!wants_reads(c->tracker) || !(is_read || is_script(command)))
        return;
    for (uint32_t i = 0; hf_command_next_key(command, words, &i);) {
        if (request->has_reads && is_script(command))
            hf_buf_put_slice(&reading_of(request)->declared, words->at[i]);
        else
            add_key(reading_of(request), words->at[i]);
    }
    request->in_flight_bytes += memory_of(request->reading) - before;
}

/* Redis 7.0 tracks the declared keys of a script that reads, and later versions the keys that it reads. Both count. */
void hf_net_tracking_answered(struct hf_net_request *request)
{
    struct hf_net_tracker *t = request->conn->tracker;
    struct hf_buf keys = {0};

    if (request->req.index > t->answered_index)
        t->answered_index = request->req.index;
    if (!request->has_reads)
        return;
    if (!hf_reads_unwrap(&request->req.reply, &keys)) {
        reading_of(request)->n = HF_NET_TRACKED_TOGETHER + 1;
    } else if (keys.len != 0) {
        add_keys(reading_of(request), hf_buf_slice(&keys));
        add_keys(request->reading, hf_buf_slice(&request->reading->declared));
    }
    hf_buf_free(&keys);
}

void hf_net_tracking_next(struct hf_net_conn *c)
{
    const char *name = c->client.last_command;

    if (!c->client.is_in_multi && !(name && strncmp(name, "client|", 7) == 0))
        c->client.tracking.flags &= ~(uint32_t)HF_TRACKING_CACHING;
}

void hf_net_reading_free(struct hf_net_reading *r)
{
    if (!r)
        return;
    hf_buf_free(&r->keys);
    hf_buf_free(&r->declared);
    hf_free(r);
}

static bool is_full(const struct hf_net_tracking *tr)
{
    return tr->keys.bytes > HF_NET_TRACKED_BYTES_MAX;
}

/* Until the table keeps its limits; what nobody holds any more first. */
static void drop_some(struct hf_net *net, uint32_t n_max)
{
    struct hf_net_tracking *tr = &net->tracking;

    for (uint32_t i = 0; i < n_max && tr->keys.n_all != 0; i++) {
        bool has_old = tr->keys.n_all != tr->keys.n_keys;

        if (!is_full(tr) && (tr->keys_max == 0 || tr->keys.n_keys <= tr->keys_max))
            break;
        if (has_old && is_full(tr))
            hf_net_tracked_sweep(&tr->keys, SWEPT_EACH);
        else
            invalidate(net, hf_net_tracked_any(&tr->keys), UINT64_MAX, 0);
    }
}

void hf_net_tracking_remember(struct hf_net_request *request)
{
    struct hf_net *net = request->conn->net;
    struct hf_net_tracker *t = request->conn->tracker;
    struct hf_reader in = hf_reader(hf_buf_slice(&request->reading->keys));
    uint64_t index = request->req.index;

    if (!t || !hf_net_tracker_is_on(t))
        return;
    if (index == 0 && hf_reply_first_tag(hf_buf_slice(&request->req.reply.buf)) == HF_REPLY_ERROR)
        return; /* it was not read */
    t->knows_broken = false;
    if (request->reading->n > HF_NET_TRACKED_TOGETHER) {
        receiver_of(t)->has_missed = true; /* which makes the next message one about everything */
        put_news(net, hf_slice(NULL, 0), 1);
        put_receiver(net, use(t));
        return;
    }
    if ((request->req.command->flags & HF_CMD_WRITE) && index != 0)
        index--; /* EXEC, EVAL: later commands of the same entry may have changed what it has read */
    while (hf_reader_left(&in) != 0) {
        struct hf_slice key = hf_read_slice(&in);
        const struct hf_net_changed *changed = changed_at(net, key);
        bool is_ignored =
            changed->index == index + 1 && changed->origin != 0 && changed->origin == hf_net_tracker_ignored(t);
        bool is_old = index < net->tracking.complete_after || (changed->index > index && !is_ignored);

        if (is_broadcast(t) ? is_old && hf_net_broadcast_reaches(t, key)
                            : is_old || key.len > HF_NET_TRACKED_KEY_BYTES_MAX || is_full(&net->tracking)) {
            put_news(net, key, 1);
            put_receiver(net, use(t));
            drop_some(net, DROPPED_EACH);
        } else if (!is_broadcast(t)) {
            hf_net_tracked_add(&net->tracking.keys, key, t, index);
            drop_some(net, DROPPED_EACH);
        }
    }
    show(net);
}

/* ---- a node that is behind ------------------------------------------------------------------------------- */

/* How far is the log? Asked as a read is, which any node may answer (R5). */
struct question {
    struct hf_dispatch_req req; /* first: the lane releases the block by it */
    struct hf_net *net;
    uint64_t asked_ms;
    struct hf_slice words[2];
};

static void release_question(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    hf_free(req);
}

static void on_answer(struct hf_dispatch_req *req)
{
    struct question *q = HF_CONTAINER_OF(req, struct question, req);
    struct hf_net_tracking *tr = &q->net->tracking;

    tr->is_asking = false;
    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_ERROR) {
        tr->asked_ms = q->asked_ms;
        tr->reached_index = req->index;
    }
    release_question(req);
}

static void ask(struct hf_net *net, uint64_t now_ms)
{
    struct question *q = hf_calloc(1, sizeof *q);

    if (!net->tracking.lane)
        net->tracking.lane = hf_lane_open(net->dispatcher);
    net->tracking.is_asking = true;
    q->net = net;
    q->asked_ms = now_ms;
    q->words[0] = hf_slice_str(HF_COMMAND_VERSIONS);
    q->words[1] = hf_slice_str("");
    q->req.cb = on_answer;
    q->req.command = net->versions;
    q->req.args = (struct hf_args){q->words, 2};
    hf_lane_submit(net->tracking.lane, &q->req);
}

static void stop_asking(struct hf_net *net)
{
    if (net->tracking.lane)
        hf_lane_close(net->tracking.lane, release_question);
    net->tracking.lane = NULL;
    net->tracking.is_asking = false;
    net->tracking.reached_index = 0;
}

static void release_deferred(struct hf_net *net, uint64_t age_ms)
{
    for (struct hf_net_conn *c = net->first; c; c = c->next)
        if (c->tracker)
            hf_net_own_release(c->tracker, age_ms);
}

/* Whatever keeps changes from coming here, a cut network or a disk that hangs: clients do not rely on what they have
 * for longer than it says above. */
static void look_if_behind(struct hf_net *net, uint64_t now_ms)
{
    struct hf_net_tracking *tr = &net->tracking;

    tr->looked_ms = now_ms;
    if (tr->reached_index != 0 && net->ops.status(net->ops.data)->applied_index >= tr->reached_index) {
        tr->sure_ms = tr->asked_ms > tr->sure_ms ? tr->asked_ms : tr->sure_ms;
        tr->reached_index = 0;
    }
    if (now_ms - tr->sure_ms >= HF_NET_TRACKING_BEHIND_MS) {
        tr->sure_ms = now_ms;
        forget_everything(net);
        release_deferred(net, 0);
    }
    if (!tr->is_asking && tr->reached_index == 0)
        ask(net, now_ms);
}

/* ---- who tracks ---------------------------------------------------------------------------------------- */

static void redirect(struct hf_net_tracker *t, struct hf_net_tracker *to)
{
    struct hf_net_tracker *before = t->redirect;

    t->redirect = to ? use(to) : NULL;
    t->knows_broken = false;
    if (to)
        to->n_redirected++;
    if (before) {
        before->n_redirected--;
        hf_net_tracker_release(before);
    }
}

static struct hf_net_conn *find_client(const struct hf_net *net, uint64_t id)
{
    struct hf_net_conn *c = net->first;

    while (c && c->client.id != id)
        c = c->next;
    return c;
}

static void begin(struct hf_net *net)
{
    net->tracking.changed = hf_calloc(CHANGED_PLACES, sizeof *net->tracking.changed);
    net->tracking.complete_after = hf_net_want_feed(net);
    net->tracking.sure_ms = net->tracking.looked_ms = net->env->boot_ms(net->env);
    hf_net_tracking_look(net);
}

static void end(struct hf_net *net)
{
    hf_net_tracked_forget(&net->tracking.keys);
    hf_free(net->tracking.changed);
    net->tracking.changed = NULL;
    stop_asking(net);
    (void)hf_net_want_feed(net);
}

void hf_net_tracking_stop(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (!c->tracker || !hf_net_tracker_is_on(c->tracker))
        return;
    c->client.tracking = (struct hf_tracking){0};
    hf_net_own_close(c->tracker);
    hf_net_broadcast_leave(&net->tracking.broadcast, c->tracker);
    redirect(c->tracker, NULL);
    if (--net->tracking.n_clients == 0)
        end(net);
    show(net);
}

void hf_net_track(struct hf_net *net, struct hf_client *client, const struct hf_tracking *how,
                  const struct hf_args *prefixes)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(client, struct hf_net_conn, client), *to;
    struct hf_net_tracker *t = tracker_of(c);

    if (!(how->flags & HF_TRACKING_ON)) {
        hf_net_tracking_stop(c);
        return;
    }
    if (!hf_net_tracker_is_on(t) && net->tracking.n_clients++ == 0)
        begin(net);
    client->tracking = *how;
    hf_net_own_open(t);
    to = how->redirect ? find_client(net, how->redirect) : NULL;
    redirect(t, to ? tracker_of(to) : NULL);
    for (uint32_t i = 0; i < prefixes->n; i++)
        hf_net_broadcast_join(&net->tracking.broadcast, t, prefixes->at[i]);
    show(net);
}

void hf_net_tracking_prefixes(struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix), void *arg)
{
    const struct hf_net_tracker *t = HF_CONTAINER_OF(client, struct hf_net_conn, client)->tracker;

    for (uint32_t i = 0; t && i < t->n_prefixes; i++)
        cb(arg, hf_net_prefix_name(t->prefixes[i]));
}

void hf_net_tracking_leave(struct hf_net_conn *c)
{
    struct hf_net_tracker *t = c->tracker;

    if (!t)
        return;
    hf_net_tracking_stop(c);
    c->tracker = NULL;
    t->conn = NULL;
    /* Those that it was told things for can rely on nothing any more. */
    for (struct hf_net_conn *other = c->net->first; other && t->n_redirected != 0 && !c->net->is_closing;
         other = other->next)
        if (other->tracker && other->tracker->redirect == t)
            push_broken(other->tracker);
    hf_net_tracker_release(t);
}

/* ---- life ------------------------------------------------------------------------------------------------ */

void hf_net_tracking_open(struct hf_net *net)
{
    struct hf_net_tracking *tr = &net->tracking;

    hf_prng_seed(&tr->prng, net->config.seed);
    tr->keys.seed = hf_prng_next(&tr->prng);
    tr->clients_gauge = hf_stats_gauge(net->stats, HF_METRIC_TRACKING, NULL, HF_METRIC_TRACKING_HELP);
    tr->keys_gauge = hf_stats_gauge(net->stats, HF_METRIC_TRACKED_KEYS, NULL, HF_METRIC_TRACKED_KEYS_HELP);
    tr->holders_gauge = hf_stats_gauge(net->stats, HF_METRIC_TRACKED_ITEMS, NULL, HF_METRIC_TRACKED_ITEMS_HELP);
    tr->prefixes_gauge = hf_stats_gauge(net->stats, HF_METRIC_TRACKED_PREFIXES, NULL, HF_METRIC_TRACKED_PREFIXES_HELP);
}

/* All connections are gone. */
void hf_net_tracking_free(struct hf_net *net)
{
    HF_ASSERT(net->tracking.n_clients == 0 && net->tracking.broadcast.n == 0);
    tell_news(net); /* to nobody */
    hf_net_tracked_free(&net->tracking.keys);
}

/* ---- once a second --------------------------------------------------------------------------------------- */

static void take_setting(void *data, const char *name, const char *value)
{
    struct hf_net_tracking *tr = data;
    int64_t n;

    (void)name;
    if (hf_parse_int64(hf_slice_str(value), &n) && n >= 0)
        tr->keys_max = (uint64_t)n;
}

void hf_net_tracking_look(struct hf_net *net)
{
    if (net->tracking.n_clients == 0)
        return;
    net->ops.config_get(net->ops.data, hf_slice_str("tracking-table-max-keys"), take_setting, &net->tracking);
    drop_some(net, DROPPED_EACH);
}

void hf_net_tracking_wake(struct hf_net *net, uint64_t now_ms)
{
    if (net->tracking.n_clients != 0 && now_ms - net->tracking.looked_ms >= HF_NET_TRACKING_LOOK_MS)
        look_if_behind(net, now_ms);
}

static void look_for_listeners(struct hf_net *net)
{
    struct hf_reply none = {0};

    hf_reply_null(&none);
    for (struct hf_net_conn *c = net->first; c; c = c->next)
        if (c->tracker && receiver_of(c->tracker)->has_missed)
            tell(net, c->tracker, hf_buf_slice(&none.buf));
    hf_reply_free(&none);
}

void hf_net_tracking_tick(struct hf_net *net)
{
    struct hf_net_tracking *tr = &net->tracking;

    hf_net_tracked_sweep(&tr->keys, HF_NET_TRACKED_SWEPT);
    if (tr->n_clients != 0) {
        hf_net_tracking_look(net);
        drop_some(net, HF_NET_TRACKED_SWEPT);
        look_if_behind(net, net->env->boot_ms(net->env));
        look_for_listeners(net);
        hf_net_tracking_tell(net);
        release_deferred(net, HF_NET_DEFERRED_MS);
    } else if (tr->keys.n_all == 0) {
        hf_net_tracked_free(&tr->keys);
    }
    show(net);
}
