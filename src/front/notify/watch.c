/* watch.c: HF.WATCH, which sends messages about changed keys. One message contains all changes that one log entry
 * made to the watched key or prefix. A client can therefore resume after the index of its last message, on any node,
 * without gaps or duplicates.
 *
 * A watch is a subscription (subscribe.c) to a topic whose name begins with the database number. */
#include "notify/internal.h"

#include "command/args.h"

#include "base/mem.h"
#include "command/feed_past.h"
#include "command/subscription.h"
#include "local/pubsub.h"

#include <inttypes.h>

/* ---- messages ------------------------------------------------------------------------------------ */

static void begin(struct hf_notify_message *m, const struct hf_notify_topic *t, uint64_t index)
{
    struct hf_slice name = hf_notify_topic_name(t);

    hf_reply_push(&m->push, 4);
    hf_reply_bulk_str(&m->push, "hf.watch");
    hf_reply_bulk(&m->push, hf_slice(name.ptr + 1, name.len - 1));
    hf_reply_int(&m->push, (int64_t)index);
    m->mark = hf_reply_begin(&m->push, HF_REPLY_ARRAY);
    m->n = 0;
}

struct changed {
    uint8_t database, type;
    bool is_all;
    struct hf_slice key;
};

static struct changed read_changed(struct hf_reader *in)
{
    struct changed c;

    c.database = hf_read_u8(in);
    c.type = hf_read_u8(in);
    c.is_all = hf_read_u8(in) != 0;
    c.key = hf_read_slice(in);
    return c;
}

static void put(struct hf_notify_message *m, const struct changed *c)
{
    hf_reply_array(&m->push, 2);
    if (c->is_all) { /* invalidates the whole database */
        hf_reply_null(&m->push);
        hf_reply_null(&m->push);
    } else {
        hf_reply_bulk(&m->push, c->key);
        hf_reply_bulk_str(&m->push, hf_type_name((enum hf_type)c->type));
    }
    m->n++;
}

static void send(const struct hf_reply *push, struct hf_notify_subscription *s, uint64_t index)
{
    hf_notify_push(s->conn, hf_buf_slice(&push->buf));
    s->after = index;
}

static struct hf_slice name_topic(struct hf_buf *to, unsigned database, struct hf_slice key)
{
    to->len = 0;
    hf_buf_put_u8(to, (uint8_t)database);
    hf_buf_put(to, key.ptr, key.len);
    return hf_buf_slice(to);
}

static bool is_about(const struct hf_notify_topic *t, const struct changed *c)
{
    size_t len = t->len - 1;

    if (t->name[0] != c->database)
        return false;
    return c->is_all || ((t->kind == HF_SUBSCRIPTION_PREFIX ? c->key.len >= len : c->key.len == len) &&
                         memcmp(c->key.ptr, t->name + 1, len) == 0);
}

/* ---- what has happened before ---------------------------------------------------------------------- */

struct catching_up {
    uint64_t index, items;
    struct hf_notify_subscription *to;
    struct hf_notify_message message;
};

static void send_past(struct catching_up *u)
{
    if (u->message.n == 0)
        return;
    hf_reply_end(&u->message.push, u->message.mark, u->message.n);
    send(&u->message.push, u->to, u->index);
    u->message.n = 0;
    u->message.push.buf.len = 0;
}

static void collect_past(void *data, uint64_t index, struct hf_slice changes)
{
    struct catching_up *u = data;
    struct hf_reader in = hf_reader(changes);

    if (index != u->index)
        send_past(u);
    u->index = index;
    while (hf_reader_left(&in) != 0) {
        struct changed c = read_changed(&in);

        u->items++;
        if (!is_about(u->to->topic, &c))
            continue;
        if (u->message.n == 0)
            begin(&u->message, u->to->topic, index);
        put(&u->message, &c);
    }
}

void hf_notify_watch_begin(struct hf_notify_subscription *s)
{
    struct hf_notify *nt = s->conn->nt;
    struct hf_notify_record r = {.kind = HF_RECORD_PAST,
                                 .index = hf_notify_backlog_newest(hf_notify_backlog_of(nt), 0)};
    uint8_t body[sizeof s->link.hash];

    if (r.index <= s->after)
        return;
    hf_store_u64(body, s->link.hash);
    hf_notify_enqueue(nt, r, hf_slice(NULL, 0), hf_slice(body, sizeof body));
    s->since = nt->queue.observed = nt->queue.added;
    hf_notify_deliver_ready(nt->root);
}

/* Searches one block of the history. */
uint64_t hf_notify_past_step(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    const struct hf_notify_backlog *h = hf_notify_backlog_of(nt);
    struct catching_up u = {.to = hf_table_find(&nt->topics.subscriptions, hf_load_u64(q->body.ptr))};
    uint64_t after;

    while (u.to != NULL && u.to->since != q->taken)
        u.to = hf_table_find_next(&u.to->link);
    if (u.to == NULL || u.to->conn->is_closing)
        return 0;
    after = q->at > u.to->after ? q->at : u.to->after;
    if (after >= q->record.index)
        return 0;
    q->at = hf_min_u64(hf_notify_backlog_next(h, after), q->record.index);
    if (q->at == 0) { /* newer changes have displaced the rest */
        hf_notify_disconnect(u.to->conn);
        return 0;
    }
    hf_notify_backlog_visit(h, after, q->at, collect_past, &u);
    send_past(&u);
    hf_reply_free(&u.message.push);
    return HF_STINT_ITEMS_UNTIMED + u.items / 4;
}

struct relaying {
    uint64_t realm;
    struct hf_feed *to;
};

static void relay_past(void *data, uint64_t index, struct hf_slice changes)
{
    const struct relaying *r = data;
    struct hf_reader in = hf_reader(changes);

    r->to->index = index;
    while (hf_reader_left(&in) != 0) {
        struct changed c = read_changed(&in);

        hf_feed_past_change(r->to, &(struct hf_change){.key = c.key,
                                                       .realm = r->realm,
                                                       .database = c.database,
                                                       .is_all = c.is_all,
                                                       .after = (enum hf_type)c.type});
    }
}

uint64_t hf_notify_watch_past(void *data, uint64_t realm, uint64_t after, uint64_t until, size_t bytes_max,
                              struct hf_feed *to)
{
    const struct hf_notify *root = data;
    const struct hf_notify_backlog *h = hf_notify_history_of(&root->history, realm);
    uint64_t oldest = hf_min_u64(hf_notify_backlog_newest(h, bytes_max), until);

    if (until > root->history.index || root->history.bytes_max == 0)
        oldest = until;
    after = after > oldest ? after : oldest;
    hf_notify_backlog_visit(h, after, until, relay_past, &(struct relaying){realm, to});
    return after;
}

/* ---- what happens now ------------------------------------------------------------------------------ */

struct collecting {
    struct hf_notify *nt;
    const struct changed *change; /* NULL: any watch */
};

static void add_to_any(void *data, struct hf_notify_topic *t)
{
    const struct collecting *collecting = data;

    if (!hf_subscription_is_told(t->kind) && (collecting->change == NULL || is_about(t, collecting->change)))
        hf_notify_changed_add(collecting->nt, t);
}

/* Finds the topics of the next change, or those of a reminder. */
static uint64_t find_topics(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    struct hf_reader in = hf_reader(hf_slice(q->body.ptr + q->at, q->body.len - q->at));
    bool is_reminder = q->record.kind == HF_RECORD_REMINDER;
    struct changed c = {0};
    uint64_t items = 1 + nt->topics.table.n;

    if (!is_reminder)
        c = read_changed(&in);
    if (is_reminder || c.is_all) {
        hf_notify_topics_visit(nt, add_to_any, &(struct collecting){nt, is_reminder ? NULL : &c});
    } else {
        struct hf_slice name = name_topic(&q->push.buf, c.database, c.key);
        struct hf_notify_topic *t = hf_notify_topic_find(nt, HF_SUBSCRIPTION_KEY, name);

        if (t != NULL)
            hf_notify_changed_add(nt, t);
        items = hf_notify_changed_add_prefixes(nt, HF_SUBSCRIPTION_PREFIX, name);
    }
    q->at = q->body.len - (is_reminder ? 0 : hf_reader_left(&in));
    return items;
}

uint64_t hf_notify_watch_step(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    const struct hf_notify_topic *t;
    struct hf_notify_message m;

    if (q->at != q->body.len)
        return find_topics(nt);
    t = hf_notify_changed_take(nt);
    if (t == NULL)
        return 0;
    m.push = q->push;
    begin(&m, t, q->record.index);
    for (size_t i = 0; q->record.kind == HF_RECORD_CHANGES && i < hf_notify_n_changes(q); i++) {
        struct hf_reader in = hf_notify_change_at(q, i);
        struct changed c = read_changed(&in);

        put(&m, &c);
    }
    hf_reply_end(&m.push, m.mark, m.n);
    q->push = m.push;
    q->next = t->subscriptions.first;
    return m.n + hf_notify_items(q->push.buf.len);
}

void hf_notify_watch_serve(struct hf_notify_subscription *s)
{
    const struct hf_notify_queue *q = &s->conn->nt->queue;
    uint64_t index = q->record.kind == HF_RECORD_REMINDER ? hf_load_u64(q->body.ptr) : q->record.index;

    if (s->after < index) /* it has not seen this at another node */
        send(&q->push, s, q->record.index);
}

void hf_notify_watch_flush(struct hf_notify *nt)
{
    if (nt->watch.changes.len == 0)
        return;
    if (nt == nt->root || nt->realm.has_past)
        hf_notify_backlog_add(&nt->backlog, nt->watch.index, hf_buf_slice(&nt->watch.changes));
    if (nt->watch.n_topics != 0)
        hf_notify_enqueue(nt, (struct hf_notify_record){.kind = HF_RECORD_CHANGES, .index = nt->watch.index},
                          hf_slice(NULL, 0), hf_buf_slice(&nt->watch.changes));
    if (nt->watch.changes.cap > HF_NOTIFY_CHANGES_KEPT_BYTES)
        hf_buf_free(&nt->watch.changes);
    nt->watch.changes.len = 0;
    nt->watch.last_change = 0;
}

void hf_notify_watch_note(struct hf_notify *nt, const struct hf_feed_record *r)
{
    struct hf_buf *to = &nt->watch.changes;
    size_t at, before;

    if (r->index != nt->watch.index)
        hf_notify_watch_flush(nt);
    nt->watch.index = r->index;
    before = nt->watch.last_change;
    at = to->len;
    hf_notify_change_put(to, &r->change);
    /* Consecutive changes of one key, such as increments of a counter, count as one. */
    if (at != 0 && hf_slice_eq(hf_slice(to->data + before, at - before), hf_slice(to->data + at, to->len - at)))
        to->len = at;
    else
        nt->watch.last_change = at;
}

/* ---- those that hear nothing for long ---------------------------------------------------------------- */

void hf_notify_watch_remind(struct hf_notify *nt, uint64_t middle, uint64_t index)
{
    uint8_t body[sizeof middle];

    hf_store_u64(body, middle);
    hf_notify_enqueue(nt, (struct hf_notify_record){.kind = HF_RECORD_REMINDER, .index = index}, hf_slice(NULL, 0),
                      hf_slice(body, sizeof body));
}

void hf_notify_watch_tick(struct hf_notify *nt)
{
    if (nt->backlog.has_dropped && nt->watch.n_topics != 0)
        hf_notify_watch_remind(nt, hf_notify_backlog_newest(&nt->backlog, nt->backlog.bytes / 2), nt->watch.index);
    nt->backlog.has_dropped = false;
}

/* ---- the command --------------------------------------------------------------------------------- */

/* Reads the index from the reply that types/watch.c writes. Returns false if the reply is an error. */
static bool read_index(struct hf_slice reply, uint64_t *index)
{
    struct hf_reader in = hf_reader(reply);
    uint8_t tag = hf_read_u8(&in);

    if (tag == HF_REPLY_ARRAY) {
        (void)hf_read_u32(&in);
        tag = hf_read_u8(&in);
    }
    *index = hf_read_u64(&in);
    return tag == HF_REPLY_INT && !in.failed;
}

static struct hf_notify_subscription *open_watch(struct hf_notify_conn *c, const struct hf_args *words)
{
    enum hf_subscription kind = hf_arg_is(words, 2, "PREFIX") ? HF_SUBSCRIPTION_PREFIX : HF_SUBSCRIPTION_KEY;
    struct hf_notify_subscription *s;
    struct hf_buf name = {0};

    name_topic(&name, c->client->database, words->at[1]);
    hf_notify_unsubscribe(c, kind, hf_buf_slice(&name));
    s = hf_notify_subscription_open(c, kind, hf_buf_slice(&name));
    hf_buf_free(&name);
    return s;
}

struct hf_notify_subscription *hf_notify_watch_open(struct hf_notify_conn *c, const struct hf_args *words,
                                                    struct hf_reply *reply)
{
    const struct hf_notify *nt = hf_notify_join(c);
    const char *refusal = hf_notify_watch_refusal(c, words);
    struct hf_notify_subscription *s = NULL;
    uint64_t from;

    if (!read_index(hf_buf_slice(&reply->buf), &from))
        return NULL;
    if (refusal == NULL && nt->root->history.bytes_max != 0 && from >= hf_notify_backlog_of(nt)->after)
        s = open_watch(c, words);
    if (s != NULL) {
        s->after = from;
        return s;
    }
    reply->buf.len = 0;
    if (refusal != NULL)
        hf_reply_error(reply, refusal);
    else if (nt->root->history.bytes_max == 0)
        hf_reply_error(reply, "ERR this node does not watch keys: its setting watch-history is 0");
    else if (from < hf_notify_backlog_of(nt)->after)
        hf_reply_errorf(reply,
                        "NOHISTORY this node no longer has the changes before index %" PRIu64
                        ": try another node, or read the keys again (HF.WATCH with LIST)",
                        hf_notify_backlog_of(nt)->after);
    else
        hf_reply_too_many_subscriptions(reply, c->client);
    return NULL;
}
