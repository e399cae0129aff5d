/* notify.c: starts and stops notifications, keeps the list of connections, and distributes the records of the feed. */
#include "notify/internal.h"

#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>

/* So few end together with their connection. */
#define FEW_SUBSCRIPTIONS 16u

/* Subscribers may have missed messages, and closing the connection is the only way to report that. */
static void close_listeners(struct hf_notify *nt)
{
    uint64_t n = 0;

    HF_LIST_EACH (struct hf_notify_conn, c, &nt->conns, in_conns) {
        if (c->n_subscriptions == 0 || c->client->is_sentinel)
            continue;
        hf_notify_disconnect(c);
        n++;
    }
    if (n != 0)
        HF_LOG_WARN("net", "clients closed that may have missed messages: the state of this node is replaced by a copy",
                    "clients=%" PRIu64, n);
}

/* The messages of entries that a node replays after a start have been delivered before. Once it knows a leader, no
 * other problem may suppress a message, because its subscribers would not learn of the gap. */
bool hf_notify_is_ready(struct hf_notify *nt)
{
    nt->is_ready = nt->is_ready || hf_notify_status(nt)->leader_id != 0;
    return nt->is_ready;
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_notify *nt = data;
    bool is_heard = nt->topics.n_here != 0 && hf_notify_is_ready(nt), has_realms = false;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;
    uint32_t former = hf_payer_use(HF_PAYER_NODE);

    while (!nt->is_closing && hf_feed_next(&in, &index, &r)) {
        if (r.realm != 0) {
            hf_notify_realms_note(nt, &r);
            has_realms = true;
            continue;
        }
        if (r.kind == HF_FEED_KEY && !r.change.is_all && !hf_notify_covers(nt, r.change.key))
            continue;
        if (nt->tracking.n_clients != 0 && (r.kind == HF_FEED_KEY || r.kind == HF_FEED_GAP))
            hf_notify_tracking_change(nt, &r);
        switch (r.kind) {
        case HF_FEED_MESSAGE:
            if (is_heard)
                hf_notify_deliver_message(nt, r.channel, r.message, r.is_shard);
            break;
        case HF_FEED_KEY:
            if (is_heard && nt->config.events != 0)
                hf_notify_publish_events(nt, &r);
            if (nt->history.bytes_max != 0)
                hf_notify_watch_note(nt, &r);
            break;
        case HF_FEED_GAP:
            hf_notify_backlog_restart(&nt->backlog, r.index);
            close_listeners(nt);
            hf_notify_realms_restart(nt, r.index);
            hf_notify_reports_refresh(nt);
            break;
        case HF_FEED_REPORTERS:
            hf_notify_reports_refresh(nt);
            break;
        case HF_FEED_ENTRY:
        case HF_FEED_BROKER:
        case HF_FEED_APPEND:
        case HF_FEED_PART:
            break;
        }
    }
    if (has_realms)
        hf_notify_realms_flush(nt);
    hf_notify_watch_flush(nt);
    if (index > nt->history.index)
        nt->history.index = index;
    if (nt->tracking.n_clients != 0)
        hf_notify_tracking_end_feed(nt, index);
    if (!hf_list_is_empty(&nt->turns.ready))
        hf_notify_deliver_ready(nt);
    (void)hf_payer_use(former);
}

static unsigned wants_of(const struct hf_notify *nt)
{
    bool is_heard = nt->topics.n_here != 0, wants_events = is_heard && nt->config.events != 0;
    bool wants_keys = nt->history.bytes_max != 0 || wants_events || nt->tracking.n_clients != 0;

    if (nt->realms.table.n != 0)
        return HF_FEED_KEYS | HF_FEED_MESSAGES;
    return (wants_keys ? HF_FEED_KEYS : 0) | (is_heard ? HF_FEED_MESSAGES : 0);
}

uint64_t hf_notify_want_feed(struct hf_notify *nt)
{
    return hf_dispatcher_set_wants(nt->config.dispatcher, &nt->root->listener, wants_of(nt->root));
}

void hf_notify_set_events(struct hf_notify *nt, uint32_t classes)
{
    nt->config.events = classes;
    hf_notify_relayed_update(nt);
    (void)hf_notify_want_feed(nt);
}

struct hf_notify *hf_notify_open(const struct hf_notify_config *config)
{
    struct hf_notify *nt = hf_calloc(1, sizeof *nt);

    nt->root = nt;
    nt->config = *config;
    nt->shards.own = hf_mesh_shard(config->mesh);
    hf_notify_queue_open(nt);
    hf_notify_relayed_open(nt);
    hf_notify_census_open(nt);
    hf_notify_reports_open(nt);
    hf_notify_topics_open(nt);
    hf_notify_tracking_open(nt);
    hf_notify_set_shards(nt, false, NULL, 0);
    nt->listener = (struct hf_feed_listener){.data = nt, .on_feed = on_feed, .on_told = hf_notify_census_receive};
    hf_dispatcher_add_listener(config->dispatcher, &nt->listener);
    nt->history = (struct hf_notify_history){.bytes_max = config->backlog_bytes, .held.is_ranked = true};
    hf_notify_backlog_open(&nt->backlog, &nt->history, 0);
    hf_mesh_set_past(config->mesh, hf_notify_watch_past, nt);
    if (config->backlog_bytes != 0)
        hf_notify_backlog_restart(&nt->backlog, hf_notify_want_feed(nt));
    hf_notify_realms_restart(nt, nt->backlog.after);
    return nt;
}

void hf_notify_stop(struct hf_notify *nt)
{
    nt->is_closing = true;
    hf_mesh_set_past(nt->config.mesh, NULL, NULL);
    hf_notify_realms_stop(nt);
    hf_notify_relayed_update(nt);
}

void hf_notify_free(struct hf_notify *nt)
{
    hf_dispatcher_remove_listener(nt->config.dispatcher, &nt->listener);
    nt->config.env->timer_stop(nt->config.env, &nt->census_timer);
    hf_notify_reports_free(nt);
    hf_notify_realms_free(nt);
    hf_notify_free_tables(nt);
}

void hf_notify_free_tables(struct hf_notify *nt)
{
    hf_notify_queue_free(nt);
    hf_notify_topics_free(nt);
    hf_notify_tracking_free(nt);
    hf_notify_backlog_close(&nt->backlog);
    hf_buf_free(&nt->watch.changes);
    hf_free(nt);
}

void hf_notify_tick(struct hf_notify *nt)
{
    uint32_t former = hf_payer_use(HF_PAYER_NODE);

    hf_mesh_follow_tick(nt->config.mesh);
    hf_notify_census_tick(nt);
    hf_notify_reports_tick(nt);
    hf_notify_watch_tick(nt);
    hf_notify_tracking_tick(nt);
    hf_notify_realms_tick(nt);
    hf_notify_deliver_ready(nt);
    (void)hf_payer_use(former);
}

void hf_notify_attach(struct hf_notify *nt, struct hf_notify_conn *c, struct hf_client *client)
{
    c->nt = nt;
    c->client = client;
    hf_list_append(&nt->conns, &c->in_conns);
}

void hf_notify_reset(struct hf_notify_conn *c)
{
    hf_notify_unsubscribe_all(c);
    hf_notify_tracking_stop(c);
    if (c->nt->realm.feed.realm != c->client->realm)
        hf_notify_move(c, c->nt->root);
}

void hf_notify_move(struct hf_notify_conn *c, struct hf_notify *to)
{
    if (c->is_closing)
        return;
    if (c->behind.list != NULL)
        c->nt->config.front->wake(c);
    hf_notify_detach(c);
    hf_notify_unsubscribe_all(c);
    hf_notify_hidden_leave(c, HF_TOPIC_BROADCAST);
    hf_notify_hidden_leave(c, HF_TOPIC_MONITOR);
    c->is_closing = false;
    c->awaited.change = 0;
    hf_notify_attach(to, c, c->client);
}

void hf_notify_detach(struct hf_notify_conn *c)
{
    c->is_closing = true;
    if (c->n_subscriptions + c->n_hidden <= FEW_SUBSCRIPTIONS)
        (void)hf_notify_finish(c, &(struct hf_stint){0});
    hf_notify_tracking_stop(c);
    hf_notify_stop_waiting(c);
    hf_notify_reports_leave(c);
    hf_notify_tracking_leave(c);
    hf_list_remove(&c->nt->conns, &c->in_conns);
}
