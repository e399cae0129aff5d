/* broadcast.c: CLIENT TRACKING BCAST, which invalidates every changed key that has one of the client's prefixes. The
 * changes of one batch of the feed become one message per prefix. A prefix is a hidden topic (subscribe.c). */
#include "notify/internal.h"

#include "base/mem.h"
#include "value/reply.h"

#include <stdlib.h>

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

void hf_notify_tracking_prefixes(const struct hf_notify_conn *c, void (*cb)(void *arg, struct hf_slice prefix),
                                 void *arg)
{
    struct hf_slice *names = hf_calloc(c->n_hidden + 1, sizeof *names);
    size_t n = 0;

    HF_LIST_EACH (const struct hf_notify_subscription, s, &c->hidden, in_conn)
        if (s->topic->kind == HF_TOPIC_BROADCAST)
            names[n++] = hf_notify_topic_name(s->topic);
    qsort(names, n, sizeof *names, compare_names);
    for (size_t i = 0; i < n; i++)
        cb(arg, names[i]);
    hf_free(names);
}

bool hf_notify_broadcast_reaches(const struct hf_notify_conn *c, struct hf_slice key)
{
    struct hf_notify_walk walk = {0};
    const struct hf_notify_topic *t;

    while ((t = hf_notify_next_prefix(c->nt, HF_TOPIC_BROADCAST, key, &walk)) != NULL)
        if (hf_notify_subscription_find(c, t) != NULL)
            return true;
    return false;
}

void hf_notify_broadcast_note(struct hf_notify *nt, struct hf_slice key, uint64_t origin)
{
    if (nt->tracking.n_prefixes == 0)
        return;
    hf_buf_put_u64(&nt->tracking.changes, origin);
    hf_buf_put_slice(&nt->tracking.changes, key);
}

void hf_notify_broadcast_flush(struct hf_notify *nt)
{
    struct hf_notify_record r = {.kind = HF_RECORD_BROADCAST,
                                 .audience = nt->relayed.is_delivering ? HF_TO_ORDINARY_PORT : HF_TO_ALL};

    if (nt->tracking.changes.len != 0)
        hf_notify_enqueue(nt, r, hf_slice(NULL, 0), hf_buf_slice(&nt->tracking.changes));
    hf_buf_free(&nt->tracking.changes);
}

/* The client's user if that may not read every key, else NULL. Such a client must not learn the other keys' names. */
static const struct hf_rights_user *restricted_user(const struct hf_notify_tracker *t)
{
    const struct hf_rights_user *user = t && t->conn ? t->conn->nt->config.front->user(t->conn) : NULL;

    return user && !user->may_all ? user : NULL;
}

/* Lists the changed keys, except those that `t` (if not NULL) ignores or may not read. Returns their number. */
static uint32_t list(struct hf_reply *out, const struct hf_notify_queue *q, const struct hf_notify_tracker *t)
{
    const struct hf_rights_user *user = restricted_user(t);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct hf_slice last_key = {0};
    uint64_t last_origin = 0;
    uint32_t n = 0;

    for (size_t i = 0; i < hf_notify_n_changes(q); i++) {
        struct hf_reader in = hf_notify_change_at(q, i);
        uint64_t origin = hf_read_u64(&in);
        struct hf_slice key = hf_read_slice(&in);
        /* Consecutive changes of one key, such as increments of a counter, count as one. */
        bool is_repeated = i != 0 && origin == last_origin && hf_slice_eq(key, last_key);

        last_key = key;
        last_origin = origin;
        if (is_repeated || (t && ((origin != 0 && origin == hf_notify_tracker_ignored(t)) ||
                                  (user && !(user->acl && hf_acl_may_read(user->acl, key))))))
            continue;
        hf_reply_bulk(out, key);
        n++;
    }
    hf_reply_end(out, mark, n);
    return n;
}

uint64_t hf_notify_broadcast_step(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    struct hf_reader in = hf_reader(hf_slice(q->body.ptr + q->at, q->body.len - q->at));
    const struct hf_notify_topic *t;

    if (hf_reader_left(&in) != 0) {
        uint64_t items;

        (void)hf_read_u64(&in);
        items = hf_notify_changed_add_prefixes(nt, HF_TOPIC_BROADCAST, hf_read_slice(&in));
        q->at = q->body.len - hf_reader_left(&in);
        return items;
    }
    t = hf_notify_changed_take(nt);
    if (t == NULL)
        return 0;
    (void)list(&q->push, q, NULL);
    q->next = t->subscriptions.first;
    return hf_notify_n_changes(q) + hf_notify_items(q->push.buf.len);
}

uint64_t hf_notify_broadcast_serve(const struct hf_notify_subscription *s)
{
    const struct hf_notify_queue *q = &s->conn->nt->queue;
    struct hf_notify_tracker *t = s->conn->tracker;
    struct hf_reply some = {0};

    if (hf_notify_tracker_ignored(t) == 0 && !restricted_user(t)) {
        hf_notify_tracker_invalidate(t, hf_buf_slice(&q->push.buf));
        return hf_notify_items(q->push.buf.len);
    }
    if (list(&some, q, t) != 0)
        hf_notify_tracker_invalidate(t, hf_buf_slice(&some.buf));
    hf_reply_free(&some);
    return hf_notify_n_changes(q) + hf_notify_items(q->push.buf.len);
}
