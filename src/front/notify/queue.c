/* queue.c: the deliveries that the root or a realm has yet to make, in their order (R870). A record stands for work of
 * any size, such as a message for all subscribers of a channel. It is done in steps, and a step serves one connection.
 *
 * New records are delivered at once, as far as a stint allows. A queue with a remainder is behind, and takes turns with
 * the others. A listener's commands and replies then wait for the records that precede them, so it observes the same
 * order as without the delay. A position is the number of bytes that have been queued. */
#include "notify/internal.h"

#include "acl/tenants.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>

/* The writes that feed a queue wait if it is behind by this much. */
#define WAIT_MS    1000u
#define WAIT_BYTES (8u << 20)
/* Clients of other nodes do not wait. Above this size, the listeners are closed. */
#define BYTES_MAX  (64u << 20)
#define KEPT_BYTES (32u << 10)

static uint64_t now_of(const struct hf_notify *nt)
{
    return nt->config.env->boot_ms(nt->config.env);
}

/* Any connection will do, because all belong to one tenant. */
static struct hf_notify_conn *tenants_conn(const struct hf_notify *nt)
{
    return nt != nt->root ? HF_LIST_FIRST(struct hf_notify_conn, &nt->conns, in_conns) : NULL;
}

static uint64_t bytes_of(const struct hf_notify_queue *q)
{
    return q->added - (q->dropped > q->done ? q->dropped : q->done);
}

/* ---- adding -------------------------------------------------------------------------------------- */

/* One message for each cache replaces all queued invalidations, and precedes the other records. */
static void supersede_invalidations(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;

    q->superseded = q->added;
    q->in.due_ms = q->out.due_ms = UINT64_MAX;
    hf_notify_caches_begin(nt, HF_TO_ALL);
}

static void drop(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;

    if (bytes_of(q) == 0)
        return;
    HF_LOG_WARN("net", "clients closed that would miss messages: the node cannot deliver them fast enough",
                "realm=%" PRIu64 " bytes=%" PRIu64, nt->realm.feed.realm, bytes_of(q));
    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns)
        if ((c->n_subscriptions != 0 && q->ends.subscribers > q->done) ||
            (c->client->is_monitor && q->ends.monitors > q->done))
            hf_notify_disconnect(c);
    if (q->ends.caches > q->done)
        supersede_invalidations(nt);
    q->dropped = q->added;
}

void hf_notify_enqueue(struct hf_notify *nt, struct hf_notify_record r, struct hf_slice name, struct hf_slice body)
{
    struct hf_notify_queue *q = &nt->queue;
    uint32_t former = hf_payer_use(q->holder.payer);

    if (q->in_behind.user != NULL && bytes_of(q) > BYTES_MAX)
        drop(nt);
    r.name_len = name.len;
    r.body_len = body.len;
    r.is_separate = q->added == q->observed;
    hf_buf_put(&q->in.records, &r, sizeof r);
    hf_buf_put(&q->in.records, name.ptr, name.len);
    hf_buf_put(&q->in.records, body.ptr, body.len);
    q->added += sizeof r + name.len + body.len;
    if (hf_notify_is_invalidation(&r)) {
        q->ends.caches = q->added;
        q->in.due_ms = hf_min_u64(q->in.due_ms, hf_notify_caches_due_ms(nt));
    } else {
        *(r.kind == HF_RECORD_MONITOR ? &q->ends.monitors : &q->ends.subscribers) = q->added;
    }
    if (r.kind != HF_RECORD_MESSAGE && r.kind != HF_RECORD_MONITOR && r.kind != HF_RECORD_PAST)
        q->ends.writes = q->added;
    if (q->in_behind.user == NULL && !hf_list_holds(&nt->root->turns.ready, &q->in_ready))
        hf_list_append(&nt->root->turns.ready, &q->in_ready);
    (void)hf_payer_use(former);
}

/* ---- connections that wait ----------------------------------------------------------------------- */

void hf_notify_stop_waiting(struct hf_notify_conn *c)
{
    if (c->behind.list != NULL)
        hf_list_remove(c->behind.list, &c->behind.in_list);
    c->behind.list = NULL;
}

static bool wait_for(struct hf_notify_conn *c, struct hf_notify_queue *q, struct hf_list *list)
{
    hf_notify_stop_waiting(c);
    c->behind.list = list;
    c->behind.position = q->observed = q->added;
    hf_list_append(list, &c->behind.in_list);
    return true;
}

bool hf_notify_wait_for_deliveries(struct hf_notify_conn *c)
{
    struct hf_notify_queue *q = &c->nt->queue;

    if (q->in_behind.user == NULL)
        return false;
    if ((c->n_subscriptions != 0 && q->ends.subscribers > q->done) ||
        (c->client->is_monitor && q->ends.monitors > q->done))
        return wait_for(c, q, &q->waiting);
    return c->tracker != NULL && q->ends.caches > q->invalidated && wait_for(c, q, &q->waiting_caches);
}

bool hf_notify_is_behind(const struct hf_notify *root)
{
    return root->turns.behind.users.n != 0;
}

bool hf_notify_wait_for_room(struct hf_notify_conn *c, bool is_message)
{
    struct hf_notify *nt = c->nt->root;

    if (c->client->realm != 0)
        nt = hf_notify_realm_find(nt, c->client->realm);
    if (nt == NULL || nt->queue.in_behind.user == NULL)
        return false;
    return (bytes_of(&nt->queue) > WAIT_BYTES ||
            ((is_message || nt->queue.ends.writes > nt->queue.done) && now_of(nt) >= nt->queue.began_ms + WAIT_MS)) &&
           wait_for(c, &nt->queue, &nt->queue.waiting);
}

static bool wake_first(struct hf_list *waiting, uint64_t position)
{
    struct hf_notify_conn *c = HF_LIST_FIRST(struct hf_notify_conn, waiting, behind.in_list);

    if (c == NULL || c->behind.position > position)
        return false;
    hf_notify_stop_waiting(c);
    c->nt->config.front->wake(c);
    return true;
}

/* ---- delivering ---------------------------------------------------------------------------------- */

static void recycle(struct hf_buf *b)
{
    if (b->cap > KEPT_BYTES)
        hf_buf_free(b);
    b->len = 0;
}

static void take(struct hf_notify_queue *q)
{
    const uint8_t *p = q->out.records.data + q->out_at;

    memcpy(&q->record, p, sizeof q->record);
    q->name = hf_slice(p + sizeof q->record, q->record.name_len);
    q->body = hf_slice(q->name.ptr + q->name.len, q->record.body_len);
    q->out_at += sizeof q->record + q->name.len + q->body.len;
    q->taken += sizeof q->record + q->name.len + q->body.len;
}

bool hf_notify_take_similar(struct hf_notify_queue *q, size_t bytes_max)
{
    const uint8_t *p = q->out.records.data + q->out_at;
    struct hf_notify_record r;

    if (q->out_at == q->out.records.len)
        return false;
    memcpy(&r, p, sizeof r);
    if (r.is_separate || r.kind != q->record.kind || r.audience != q->record.audience ||
        r.is_shard != q->record.is_shard || q->push.buf.len + r.name_len + r.body_len > bytes_max ||
        !hf_slice_eq(hf_slice(p + sizeof r, r.name_len), q->name))
        return false;
    take(q);
    return true;
}

/* Returns false if there is none. */
static bool take_next(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;

    q->done = q->taken;
    q->invalidated = q->superseded > q->done ? q->superseded : q->done;
    q->at = 0;
    q->is_begun = false;
    recycle(&q->push.buf);
    if (q->out_at == q->out.records.len) {
        struct hf_buf used = q->out.records;

        recycle(&used);
        q->out = q->in;
        q->in = (struct hf_notify_batch){used, UINT64_MAX};
        q->out_at = 0;
        q->began_ms = q->in_behind.user != NULL ? now_of(nt) : 0;
    }
    if (q->done == q->added)
        return false;
    take(q);
    return true;
}

/* Returns the items of work that it has done, or 0 if the record is finished. */
static uint64_t step(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;
    struct hf_notify_subscription *s = HF_LIST_ITEM(struct hf_notify_subscription, q->next, in_topic);
    bool is_void = q->taken <= (hf_notify_is_invalidation(&q->record) ? q->superseded : q->dropped);

    if (q->taken == q->done)
        return 0;
    if (q->record.kind == HF_RECORD_KEY)
        return hf_notify_holders_step(nt, is_void);
    if (is_void) {
        q->next = q->next_pattern = NULL;
        return hf_notify_changed_take(nt) != NULL;
    }
    if (s != NULL) {
        q->next = s->in_topic.next;
        if (s->since >= q->taken || s->conn->is_closing || !hf_notify_is_among(s->conn, q->record.audience))
            return 1;
        if (q->record.kind == HF_RECORD_BROADCAST)
            return hf_notify_broadcast_serve(s);
        if (q->record.kind == HF_RECORD_CHANGES || q->record.kind == HF_RECORD_REMINDER)
            hf_notify_watch_serve(s);
        else if (q->record.kind != HF_RECORD_MONITOR || nt->config.front->may_monitor(s->conn))
            hf_notify_push(s->conn, hf_buf_slice(&q->push.buf));
        return hf_notify_items(q->push.buf.len);
    }
    switch (q->record.kind) {
    case HF_RECORD_CHANGES:
    case HF_RECORD_REMINDER:
        return hf_notify_watch_step(nt);
    case HF_RECORD_PAST:
        return hf_notify_past_step(nt);
    case HF_RECORD_BROADCAST:
        return hf_notify_broadcast_step(nt);
    case HF_RECORD_FLUSH:
        if (q->at++ != 0)
            return 0;
        hf_notify_caches_begin(nt, q->record.audience);
        return 1;
    case HF_RECORD_MESSAGE:
    case HF_RECORD_EVENT:
    case HF_RECORD_MONITOR:
    case HF_RECORD_KEY:
        break;
    }
    return hf_notify_message_step(nt);
}

/* Returns true if the queue has become empty. */
static bool work(struct hf_notify *nt, struct hf_stint *stint)
{
    struct hf_notify_queue *q = &nt->queue;
    uint32_t former = hf_payer_use(q->holder.payer);
    bool is_empty = false;

    while (!is_empty && !stint->is_over) {
        uint64_t items = HF_NOTIFY_PUSH_ITEMS;

        if (nt->tracking.n_to_empty != 0) {
            hf_notify_caches_step(nt);
        } else if (!wake_first(&q->waiting, q->done) && !wake_first(&q->waiting_caches, q->invalidated)) {
            q->invalidated = q->superseded > q->invalidated ? q->superseded : q->invalidated;
            items = step(nt);
            is_empty =
                items == 0 && !take_next(nt) && hf_list_is_empty(&q->waiting) && hf_list_is_empty(&q->waiting_caches);
        }
        (void)hf_stint_count(stint, nt->config.env, items + 1);
    }
    (void)hf_payer_use(former);
    return is_empty;
}

/* The calls of one loop turn share a stint. The timer renews it, so that a turn with little work needs no clock. */
void hf_notify_deliver_ready(struct hf_notify *root)
{
    struct hf_notify_turns *all = &root->turns;
    struct hf_notify *nt;

    if (all->is_running || hf_list_is_empty(&all->ready))
        return;
    all->is_running = true;
    while ((nt = HF_LIST_FIRST(struct hf_notify, &all->ready, queue.in_ready)) != NULL) {
        struct hf_stint stint = {.is_over = all->items >= HF_STINT_ITEMS};
        bool is_empty = work(nt, &stint);

        all->items += stint.is_over ? HF_STINT_ITEMS : stint.items;
        hf_list_remove(&all->ready, &nt->queue.in_ready);
        if (!is_empty) {
            nt->queue.began_ms = now_of(nt);
            hf_fair_append(&all->behind, nt->realm.feed.realm, &nt->queue.in_behind);
        }
    }
    if (all->items >= HF_STINT_ITEMS / 4 && !hf_timer_is_active(&all->timer))
        root->config.env->timer_start(root->config.env, &all->timer, 0);
    all->is_running = false;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_notify *root = timer->data, *nt;
    struct hf_notify_turns *all = &root->turns;
    struct hf_env *env = root->config.env;
    bool is_congested = root->config.front->is_congested();
    struct hf_stint stint = {.items = is_congested ? HF_STINT_ITEMS - HF_STINT_ITEMS_UNTIMED
                                                   : 0}; /* caches have a deadline */

    all->items = 0;
    all->is_running = true;
    while (!stint.is_over && (nt = HF_FAIR_ITEM(struct hf_notify, hf_fair_first(&all->behind), queue.in_behind))) {
        uint64_t began_ns = env->boot_ns(env);

        if (nt->queue.ends.caches > nt->queue.invalidated &&
            now_of(nt) >= hf_min_u64(nt->queue.in.due_ms, nt->queue.out.due_ms))
            supersede_invalidations(nt);
        if (work(nt, &stint))
            hf_fair_remove(&all->behind, &nt->queue.in_behind);
        else
            hf_fair_end_turn(&all->behind, nt->realm.feed.realm);
        nt->queue.holder.is_ended = false;
        if (tenants_conn(nt) != NULL)
            nt->config.front->count_time(tenants_conn(nt), env->boot_ns(env) - began_ns);
    }
    all->is_running = false;
    if (hf_fair_first(&all->behind) != NULL)
        env->timer_start(env, timer, is_congested);
}

/* ---- life ---------------------------------------------------------------------------------------- */

static struct hf_notify *holders_notify(struct hf_holder *h)
{
    return HF_CONTAINER_OF(h, struct hf_notify, queue.holder);
}

static uint64_t holder_owner(struct hf_holder *h)
{
    struct hf_notify_conn *c = tenants_conn(holders_notify(h));

    return hf_tenants_account(c != NULL ? c->nt->config.front->user(c) : NULL);
}

static bool holder_is_busy(struct hf_holder *h)
{
    return holders_notify(h)->queue.in_behind.user == NULL;
}

static void holder_end(struct hf_holder *h)
{
    drop(holders_notify(h));
}

static const struct hf_holder_ops holder_ops = {holder_owner, holder_is_busy, holder_end, NULL};

void hf_notify_queue_open(struct hf_notify *nt)
{
    nt->queue.in.due_ms = nt->queue.out.due_ms = UINT64_MAX;
    nt->turns.timer = (struct hf_timer){.data = nt, .cb = on_timer};
    hf_holder_open(&nt->queue.holder, nt->config.holders, &holder_ops);
}

void hf_notify_queue_free(struct hf_notify *nt)
{
    struct hf_notify_queue *q = &nt->queue;

    q->dropped = q->superseded = q->added;
    while (!work(nt, &(struct hf_stint){0})) /* releases the trackers */
        continue;
    if (q->in_behind.user != NULL)
        hf_fair_remove(&nt->root->turns.behind, &q->in_behind);
    if (hf_list_holds(&nt->root->turns.ready, &q->in_ready))
        hf_list_remove(&nt->root->turns.ready, &q->in_ready);
    hf_buf_free(&q->in.records);
    hf_buf_free(&q->out.records);
    hf_buf_free(&q->offsets);
    hf_reply_free(&q->push);
    hf_holder_close(&q->holder);
    nt->config.env->timer_stop(nt->config.env, &nt->turns.timer);
    hf_fair_free(&nt->turns.behind);
}
