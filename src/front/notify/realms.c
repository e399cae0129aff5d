/* realms.c: the notifications of tenants (R606). A realm with listeners on this node has its own struct hf_notify, so
 * no table has names of two realms. A connection moves there when it first listens. Until then it is in the root's
 * list, without subscriptions or a tracker.
 *
 * The records come from this node's feed if its shard owns the realm, and otherwise from mesh/realms.h. */
#include "notify/internal.h"

#include "acl/tenants.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>

/* The changes of another shard's realm are kept for this many ticks after its last watch. */
#define WATCHED_TICKS 30u

static struct hf_notify *owner_of(struct hf_realm_feed *f)
{
    return HF_CONTAINER_OF(f, struct hf_notify, realm.feed);
}

struct hf_notify *hf_notify_realm_find(const struct hf_notify *root, uint64_t realm)
{
    struct hf_table_link *link = hf_table_find(&root->realms.table, hf_realm_feed_hash(realm));

    return link != NULL ? HF_CONTAINER_OF(link, struct hf_notify, realm.link) : NULL;
}

/* ---- records ------------------------------------------------------------------------------------- */

void hf_notify_realm_touch(struct hf_notify *nt)
{
    if (nt == nt->root || nt->realm.is_touched)
        return;
    nt->realm.is_touched = true;
    hf_list_append(&nt->root->realms.touched, &nt->realm.in_touched);
}

static void publish_events(struct hf_notify *nt, const struct hf_feed_record *r)
{
    const struct hf_notify_conn *c = HF_LIST_FIRST(struct hf_notify_conn, &nt->conns, in_conns);
    const struct hf_rights_tenant *tenant = c != NULL ? c->client->tenant : NULL;

    if (tenant == NULL || tenant->limits.events[0] == '\0')
        return;
    nt->config.events = hf_notify_event_classes(tenant->limits.events);
    hf_notify_publish_events(nt, r);
}

static void take_record(struct hf_notify *nt, const struct hf_feed_record *r, bool is_heard)
{
    if (r->kind == HF_FEED_MESSAGE && is_heard)
        hf_notify_deliver_message(nt, r->channel, r->message, r->is_shard);
    if (r->kind != HF_FEED_KEY)
        return;
    hf_notify_realm_touch(nt);
    if (nt->tracking.n_clients != 0 && hf_notify_is_relayed(nt))
        hf_notify_foreign_change(nt, r);
    else if (nt->tracking.n_clients != 0)
        hf_notify_tracking_change(nt, r);
    if (is_heard && nt->topics.n_here != 0)
        publish_events(nt, r);
    if (nt->watch.n_topics != 0 || nt->realm.has_past)
        hf_notify_watch_note(nt, r);
}

static void flush_backlog(struct hf_notify *root)
{
    struct hf_notify_realms *all = &root->realms;

    if (all->changes.len != 0)
        hf_notify_history_add(&root->history, all->realm, all->index, hf_buf_slice(&all->changes));
    if (all->changes.cap > HF_NOTIFY_CHANGES_KEPT_BYTES)
        hf_buf_free(&all->changes);
    all->changes.len = 0;
}

void hf_notify_realms_note(struct hf_notify *root, const struct hf_feed_record *r)
{
    struct hf_notify_realms *all = &root->realms;
    struct hf_notify *nt = hf_notify_realm_find(root, r->realm);

    if (r->kind == HF_FEED_KEY && root->history.bytes_max != 0) {
        if (r->index != all->index || r->realm != all->realm)
            flush_backlog(root);
        all->index = r->index;
        all->realm = r->realm;
        hf_notify_change_put(&all->changes, &r->change);
    }
    if (nt != NULL && !hf_notify_is_relayed(nt))
        take_record(nt, r, hf_notify_is_ready(root));
}

void hf_notify_realms_flush(struct hf_notify *root)
{
    struct hf_notify *nt;

    flush_backlog(root);
    while ((nt = HF_LIST_FIRST(struct hf_notify, &root->realms.touched, realm.in_touched)) != NULL) {
        hf_list_remove(&root->realms.touched, &nt->realm.in_touched);
        nt->realm.is_touched = false;
        hf_notify_watch_flush(nt);
        if (hf_notify_is_relayed(nt))
            hf_notify_foreign_end_feed(nt);
        else
            hf_notify_tracking_end_feed(nt, nt->tracking.fed_index);
    }
}

/* ---- interruptions ------------------------------------------------------------------------------- */

static void close_listeners(struct hf_notify *nt, bool only_watchers, const char *why)
{
    uint64_t n = 0;

    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns) {
        if (only_watchers ? hf_notify_has_watches(c) : c->n_subscriptions != 0) {
            hf_notify_disconnect(c);
            n++;
        }
    }
    if (n != 0)
        HF_LOG_WARN("net", "clients of a tenant closed that may miss messages",
                    "clients=%" PRIu64 " realm=%" PRIu64 " reason=%s", n, nt->realm.feed.realm, why);
}

static void forget_past(struct hf_notify *nt)
{
    nt->realm.has_past = false;
    hf_notify_backlog_free(&nt->backlog);
}

/* Nothing is known about the keys before this index of the node's own log, or before now if they are relayed. */
static void restart(struct hf_notify *nt, uint64_t index)
{
    forget_past(nt);
    if (nt->realm.watched_ticks != 0)
        hf_realm_feed_ask_past(&nt->realm.feed);
    if (nt->tracking.n_clients == 0)
        return;
    if (hf_notify_is_relayed(nt) || index <= nt->tracking.complete_after)
        hf_notify_foreign_gap(nt);
    else
        hf_notify_tracking_change(nt, &(struct hf_feed_record){.kind = HF_FEED_GAP, .index = index});
}

void hf_notify_realms_restart(struct hf_notify *root, uint64_t index)
{
    hf_notify_realms_flush(root);
    hf_notify_history_restart(&root->history, index);
    HF_LIST_EACH (struct hf_notify, nt, &root->realms.list, realm.in_realms) {
        if (hf_notify_is_relayed(nt))
            continue;
        restart(nt, index);
        close_listeners(nt, false, "copy");
    }
}

static void on_gap(struct hf_realm_feed *f)
{
    restart(owner_of(f), hf_notify_want_feed(owner_of(f)));
    close_listeners(owner_of(f), false, "gap");
}

static void on_status(struct hf_realm_feed *f)
{
    struct hf_notify *nt = owner_of(f);

    /* A watcher must not receive an index from after the fork, because it would resume there in the child's log
     * (R609). */
    if (!f->is_served && nt->watch.n_topics != 0)
        close_listeners(nt, true, "split");
    hf_notify_reports_wake(nt->root);
}

static void on_moved(struct hf_realm_feed *f)
{
    struct hf_notify *nt = owner_of(f);

    nt->relayed.is_delivering = hf_notify_is_relayed(nt);
    on_status(f);
    restart(nt, hf_notify_want_feed(nt));
    hf_notify_reports_move(nt);
}

/* ---- the relayed feed ---------------------------------------------------------------------------- */

static void on_record(struct hf_realm_feed *f, const struct hf_feed_record *r)
{
    uint32_t former = hf_payer_use(HF_PAYER_NODE);

    take_record(owner_of(f), r, true);
    (void)hf_payer_use(former);
}

static void on_past(struct hf_realm_feed *f, uint64_t after)
{
    struct hf_notify *nt = owner_of(f);

    nt->realm.has_past = nt->realm.watched_ticks != 0;
    hf_notify_backlog_restart(&nt->backlog, after);
}

static void on_past_record(struct hf_realm_feed *f, const struct hf_feed_record *r)
{
    hf_notify_realm_touch(owner_of(f));
    hf_notify_watch_note(owner_of(f), r);
}

static void on_end(struct hf_realm_feed *f)
{
    hf_notify_realms_flush(owner_of(f)->root);
    hf_notify_deliver_ready(owner_of(f)->root);
}

static const struct hf_realm_feed_events feed_events = {on_record, on_past,  on_past_record, on_end,
                                                        on_status, on_moved, on_gap};

static unsigned wants_of(const struct hf_notify *nt)
{
    const uint64_t *n = nt->relayed.n_needs;
    bool is_watched = nt->realm.watched_ticks != 0;
    bool wants_keys = is_watched || n[HF_NEED_KEYS] + n[HF_NEED_ENABLED_EVENTS] != 0;

    return (wants_keys ? HF_FEED_KEYS : 0) | (is_watched || nt->topics.table.n != 0 ? HF_FEED_MESSAGES : 0);
}

/* Only the tick reduces the request, because some clients subscribe and unsubscribe for each job. */
void hf_notify_realm_update(struct hf_notify *nt)
{
    if (!nt->is_closing)
        hf_realm_feed_want(&nt->realm.feed, nt->realm.feed.wants | wants_of(nt));
}

void hf_notify_realm_prepare_watch(struct hf_notify_conn *c)
{
    struct hf_notify *nt = hf_notify_join(c);

    if (nt->root->history.bytes_max == 0)
        return;
    nt->realm.watched_ticks = WATCHED_TICKS;
    hf_notify_realm_update(nt);
    if (!nt->realm.has_past)
        hf_realm_feed_ask_past(&nt->realm.feed);
}

/* ---- life ---------------------------------------------------------------------------------------- */

static struct hf_notify *open_realm(struct hf_notify *root, uint64_t realm)
{
    struct hf_notify *nt = hf_notify_realm_find(root, realm);

    if (nt != NULL)
        return nt;
    nt = hf_calloc(1, sizeof *nt);
    nt->root = root;
    nt->config = root->config;
    nt->config.seed = hf_prng_next(&root->reports.prng);
    hf_notify_backlog_open(&nt->backlog, &root->history, realm);
    nt->held.confirmed = root->reports.change;
    memcpy(nt->topics.gauges, root->topics.gauges, sizeof nt->topics.gauges);
    hf_payer_take_over(HF_PAYER_NODE, nt);
    hf_notify_queue_open(nt);
    hf_notify_tracking_open(nt);
    hf_table_add(&root->realms.table, &nt->realm.link, hf_realm_feed_hash(realm));
    hf_list_append(&root->realms.list, &nt->realm.in_realms);
    hf_realm_feed_open(root->config.mesh, &nt->realm.feed, realm, &feed_events);
    nt->relayed.is_delivering = hf_notify_is_relayed(nt);
    if (root->realms.table.n == 1)
        hf_notify_tracking_configure(root);
    return nt;
}

static void close_realm(struct hf_notify *nt)
{
    struct hf_notify_realms *all = &nt->root->realms;

    if (!nt->is_closing)
        hf_realm_feed_close(&nt->realm.feed);
    if (nt->realm.is_touched)
        hf_list_remove(&all->touched, &nt->realm.in_touched);
    hf_table_remove(&all->table, &nt->realm.link);
    hf_list_remove(&all->list, &nt->realm.in_realms);
    hf_notify_free_tables(nt);
}

struct hf_notify *hf_notify_join(struct hf_notify_conn *c)
{
    struct hf_notify *root = c->nt->root;

    if (c->nt->realm.feed.realm != c->client->realm)
        hf_notify_move(c, c->client->realm != 0 ? open_realm(root, c->client->realm) : root);
    return c->nt;
}

/* Keeps the watches within what remains here, and what the owner would send to any other node. */
static void remind(struct hf_notify *nt)
{
    const struct hf_notify_backlog *h = hf_notify_backlog_of(nt);
    uint64_t kept = h->has_dropped && h->bytes < HF_REALM_PAST_BYTES ? h->bytes : HF_REALM_PAST_BYTES;
    uint64_t middle = hf_notify_backlog_newest(h, kept / 2), index = nt->root->realms.index, owners = 0;

    if (hf_notify_is_relayed(nt))
        index = hf_realm_feed_position(&nt->realm.feed, &owners);
    middle = owners > middle ? owners : middle;
    if (index < middle || middle == nt->realm.reminded)
        return;
    hf_notify_watch_remind(nt, middle, index);
    nt->realm.reminded = middle;
}

static void tick(struct hf_notify *nt)
{
    if (nt->watch.n_topics != 0)
        nt->realm.watched_ticks = WATCHED_TICKS;
    else if (nt->realm.watched_ticks != 0 && --nt->realm.watched_ticks == 0)
        forget_past(nt);
    hf_realm_feed_want(&nt->realm.feed, wants_of(nt));
    hf_notify_tracking_tick(nt);
    if (nt->watch.n_topics != 0)
        remind(nt);
}

void hf_notify_realms_tick(struct hf_notify *root)
{
    if (root->is_closing || hf_list_is_empty(&root->realms.list))
        return;
    hf_notify_tracking_configure(root);
    HF_LIST_EACH_SAFE (struct hf_notify, nt, &root->realms.list, realm.in_realms) {
        tick(nt);
        if (hf_list_is_empty(&nt->conns) && nt->topics.table.n + nt->topics.hidden.n == 0 &&
            nt->queue.in_behind.user == NULL && !nt->realm.has_past)
            close_realm(nt);
    }
    (void)hf_notify_want_feed(root);
}

void hf_notify_realms_stop(struct hf_notify *root)
{
    HF_LIST_EACH (struct hf_notify, nt, &root->realms.list, realm.in_realms) {
        nt->is_closing = true;
        hf_realm_feed_close(&nt->realm.feed);
    }
}

void hf_notify_realms_free(struct hf_notify *root)
{
    HF_LIST_EACH_SAFE (struct hf_notify, nt, &root->realms.list, realm.in_realms)
        close_realm(nt);
    hf_table_free(&root->realms.table);
    hf_notify_history_restart(&root->history, 0);
    hf_buf_free(&root->realms.changes);
}
