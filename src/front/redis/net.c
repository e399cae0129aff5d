/* net.c: starts and stops the Redis front: its ports, its tick, and the task that ends each loop turn. Also
 * implements hf_local_ops for LOCAL commands, by adding connections and notifications to what the node supplies. */
#include "redis/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/hidden.h"
#include "command/local_ops.h"
#include "command/metrics.h"
#include "command/status.h"

#include <inttypes.h>

#define TICK_MS 1000
/* About the work of a write (base/stint.h). */
#define ATTEND_ITEMS 32u
/* The I/O threads work in the order of arrival. While they have this much to write to listeners, those get only about
 * LOADED_BYTES in a millisecond. At twice as much, deliveries slow down too. */
#define LOAD_BYTES   (512u << 10)
#define LOADED_BYTES (64u << 10)

/* ---- what LOCAL commands may ask ----------------------------------------------------------------- */

/* The node's functions are called with the node's data; ours stand in front only to add
 * `clients` and the slow log. */
static const struct hf_local_ops *node_ops(void *data)
{
    return ((struct hf_net_local_data *)data)->node;
}

static void local_clients(void *data, bool (*cb)(void *arg, struct hf_client *client), void *arg)
{
    struct hf_net *net = ((struct hf_net_local_data *)data)->net;

    HF_LIST_EACH (struct hf_net_conn, c, &net->conns, in_conns) {
        bool more;

        hf_net_conn_update_totals(c);
        c->client.query_bytes = hf_net_conn_input_bytes(c);
        c->client.heap_bytes = hf_payer_bytes(c->account.holder.payer);
        c->client.output_bytes = hf_net_conn_unread(c);
        c->client.is_blocked = c->route != NULL && hf_route_is_blocked(c->route);
        more = cb(arg, &c->client);
        if (c->client.killed || c->client.close_after_reply)
            hf_net_conn_mark(c);
        if (!more)
            return;
    }
    if (node_ops(data)->clients != NULL) /* those of other protocols */
        node_ops(data)->clients(node_ops(data)->data, cb, arg);
}

static const struct hf_node_status *local_status(void *data)
{
    return node_ops(data)->status(node_ops(data)->data);
}

static void local_config_get(void *data, struct hf_slice pattern,
                             void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    node_ops(data)->config_get(node_ops(data)->data, pattern, cb, arg);
}

static void local_config_resetstat(void *data)
{
    node_ops(data)->config_resetstat(node_ops(data)->data);
}

static bool local_auth(void *data, struct hf_slice user, struct hf_slice password)
{
    return node_ops(data)->auth(node_ops(data)->data, user, password);
}

static struct hf_net *net_of(void *data)
{
    return ((struct hf_net_local_data *)data)->net;
}

static bool local_auth_required(void *data)
{
    return hf_clients_need_login(net_of(data)->clients);
}

static bool local_login(void *data, struct hf_client *client, struct hf_slice user, struct hf_slice password)
{
    (void)data;
    return hf_login_with_password(&HF_CONTAINER_OF(client, struct hf_net_conn, client)->login, user, password);
}

static const char *local_use_tenant(void *data, struct hf_client *client, struct hf_slice name, uint64_t realm)
{
    (void)data;
    return hf_login_use(&HF_CONTAINER_OF(client, struct hf_net_conn, client)->login, name, realm);
}

static bool local_has_user(void *data, struct hf_slice name)
{
    return hf_clients_has_user(net_of(data)->clients, name);
}

static void local_shutdown(void *data)
{
    node_ops(data)->shutdown(node_ops(data)->data);
}

static uint32_t local_replicas_in_sync(void *data)
{
    return node_ops(data)->replicas_in_sync(node_ops(data)->data);
}

static int64_t local_wall_ms(void *data)
{
    return node_ops(data)->wall_ms(node_ops(data)->data);
}

static uint64_t local_wall_us(void *data)
{
    return node_ops(data)->wall_us(node_ops(data)->data);
}

static bool local_debug_allowed(void *data)
{
    return node_ops(data)->debug_allowed(node_ops(data)->data);
}

static void local_slow_commands(void *data, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg)
{
    hf_net_slowlog_visit(((struct hf_net_local_data *)data)->net, cb, arg);
}

static void local_forget_slow(void *data)
{
    hf_net_slowlog_clear(((struct hf_net_local_data *)data)->net);
}

static void local_history(void *data, uint32_t seconds, struct hf_reply *out)
{
    if (node_ops(data)->history != NULL)
        node_ops(data)->history(node_ops(data)->data, seconds, out);
    else
        hf_reply_error(out, "ERR this node keeps no history");
}

static void local_refused(void *data, bool (*cb)(void *arg, const struct hf_refused *refused), void *arg)
{
    hf_clients_refused_visit(net_of(data)->clients, cb, arg);
}

static void local_hot_keys(void *data, uint32_t n_max, struct hf_reply *out)
{
    hf_load_reply_hot_keys(net_of(data)->config.load, n_max, out);
}

static void local_top(void *data, uint32_t n_max, struct hf_reply *out)
{
    const struct hf_local_ops *node = node_ops(data);

    hf_load_reply_top(net_of(data)->config.load, n_max, node->top_sql != NULL, out);
    if (node->top_sql != NULL) {
        hf_reply_bulk_str(out, "sql");
        node->top_sql(node->data, n_max, out);
    }
}

static void local_forget_refused(void *data)
{
    hf_clients_refused_clear(net_of(data)->clients);
}

static const struct hf_cluster_view *op_cluster(void *data)
{
    return net_of(data)->cluster;
}

static struct hf_notify_conn *notify_of(struct hf_client *client)
{
    return &HF_CONTAINER_OF(client, struct hf_net_conn, client)->notify;
}

static bool local_subscribe(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    (void)data;
    return hf_notify_subscribe(notify_of(client), kind, name);
}

static void local_unsubscribe(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name)
{
    (void)data;
    hf_notify_unsubscribe(notify_of(client), kind, name);
}

static void local_subscriptions(void *data, struct hf_client *client, enum hf_subscription kind,
                                void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    (void)data;
    hf_notify_subscriptions_visit(notify_of(client), kind, cb, arg);
}

static uint64_t local_subscribers(void *data, bool is_own, enum hf_subscription kind, struct hf_slice name)
{
    return hf_notify_subscribers(net_of(data)->notify, is_own, kind, name);
}

static void local_channels(void *data, bool is_own, enum hf_subscription kind,
                           void (*cb)(void *arg, struct hf_slice name), void *arg)
{
    hf_notify_channels_visit(net_of(data)->notify, is_own, kind, cb, arg);
}

static bool local_unblock(void *data, uint64_t client_id, bool is_error)
{
    HF_LIST_EACH (struct hf_net_conn, c, &net_of(data)->conns, in_conns)
        if (c->client.id == client_id)
            return c->route != NULL && hf_route_unblock(c->route, is_error ? HF_UNBLOCK_ERROR : HF_UNBLOCK_TIMEOUT);
    return false;
}

static void local_track(void *data, struct hf_client *client, const struct hf_tracking *how,
                        const struct hf_args *prefixes)
{
    (void)data;
    hf_notify_track(notify_of(client), how, prefixes);
}

static void local_tracked_prefixes(void *data, struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix),
                                   void *arg)
{
    (void)data;
    hf_notify_tracking_prefixes(notify_of(client), cb, arg);
}

static const struct hf_local_ops forwarding_ops = {
    .subscribe = local_subscribe,
    .unsubscribe = local_unsubscribe,
    .subscriptions = local_subscriptions,
    .subscribers = local_subscribers,
    .channels = local_channels,
    .unblock = local_unblock,
    .track = local_track,
    .tracked_prefixes = local_tracked_prefixes,
    .slow_commands = local_slow_commands,
    .forget_slow = local_forget_slow,
    .history = local_history,
    .hot_keys = local_hot_keys,
    .top = local_top,
    .refused = local_refused,
    .forget_refused = local_forget_refused,
    .clients = local_clients,
    .status = local_status,
    .config_get = local_config_get,
    .config_resetstat = local_config_resetstat,
    .auth = local_auth,
    .auth_required = local_auth_required,
    .login = local_login,
    .use_tenant = local_use_tenant,
    .has_user = local_has_user,
    .shutdown = local_shutdown,
    .replicas_in_sync = local_replicas_in_sync,
    .wall_ms = local_wall_ms,
    .wall_us = local_wall_us,
    .debug_allowed = local_debug_allowed,
};

/* By somebody whose connection another node has. */
static void on_asked(void *data, const struct hf_command *command, const struct hf_args *args, struct hf_slice user,
                     struct hf_reply *out)
{
    struct hf_net *net = data;
    struct hf_client client = {.protocol = 3, .user = user, .authenticated = true, .fd = -1};
    struct hf_local_ctx cx = {&client, &net->ops};

    command->local(&cx, args, out);
}

/* ---- notifications ------------------------------------------------------------------------------- */

static void notify_push(struct hf_notify_conn *c, struct hf_slice flat)
{
    hf_net_request_push(HF_CONTAINER_OF(c, struct hf_net_conn, notify), flat);
}

static void notify_wake(struct hf_notify_conn *c)
{
    hf_net_conn_mark(HF_CONTAINER_OF(c, struct hf_net_conn, notify));
}

static bool notify_has_requests_in_flight(struct hf_notify_conn *c)
{
    return HF_CONTAINER_OF(c, struct hf_net_conn, notify)->in_flight != 0;
}

static void notify_wants_leader(struct hf_notify_conn *c)
{
    hf_net_leader_changed(HF_CONTAINER_OF(c, struct hf_net_conn, notify)->net);
}

static const struct hf_rights_user *notify_user(struct hf_notify_conn *c)
{
    return HF_CONTAINER_OF(c, struct hf_net_conn, notify)->login.user;
}

/* A connection whose user has changed is closed only at the end of the loop turn. */
static bool notify_may_monitor(struct hf_notify_conn *c)
{
    const struct hf_net_conn *m = HF_CONTAINER_OF(c, struct hf_net_conn, notify);

    return m->sync == NULL && !m->client.close_after_reply &&
           (!m->net->have_rights_changed || hf_net_monitor_is_allowed(m));
}

static bool notify_is_congested(void)
{
    return hf_net_wire_load() > 2 * LOAD_BYTES;
}

/* The debt is capped, so that a tenant does not wait much longer than its deliveries take. */
static void notify_count_time(struct hf_notify_conn *c, uint64_t ns)
{
    struct hf_login *l = &HF_CONTAINER_OF(c, struct hf_net_conn, notify)->login;

    if (!hf_login_is_far_over_time(l))
        hf_login_count_time(l, ns);
}

static const struct hf_notify_events notify_events = {
    notify_push, notify_wake,        notify_has_requests_in_flight, notify_wants_leader,
    notify_user, notify_may_monitor, notify_is_congested,           notify_count_time};

bool hf_net_lacks_replicas(const struct hf_net *net)
{
    uint32_t voters = net->config.min_replicas != 0 ? net->config.voters(net->clients->node->data) : 0;

    return voters != 0 && net->config.min_replicas > voters / 2;
}

void hf_net_want_events(struct hf_net *net, uint32_t classes)
{
    hf_notify_set_events(net->notify, classes);
}

/* ---- shared by the connections ------------------------------------------------------------------- */

struct hf_command_stats *hf_net_command_stats(struct hf_net *net, const struct hf_command *command)
{
    struct hf_command_stats *stats = &net->command_stats[command->id];

    HF_ASSERT(command->id < hf_command_count());
    if (stats->calls == NULL)
        *stats = hf_command_stats(net->stats, command->id);
    return stats;
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void finish_close(struct hf_net *net)
{
    void (*done)(void *data) = net->done;
    void *data = net->done_data;

    HF_ASSERT(net->n_streams == 0);
    net->env->unpost(net->env, &net->task);
    net->env->timer_stop(net->env, &net->tick);
    net->env->timer_stop(net->env, &net->next_turn);
    net->env->timer_stop(net->env, &net->leader.timer);
    hf_dispatcher_set_local_handler(net->dispatcher, NULL, NULL);
    if (net->clients->config.rights)
        hf_rights_remove_callback(net->clients->config.rights, net);
    hf_notify_free(net->notify);
    hf_fair_free(&net->postponed);
    hf_net_requests_free_spare(net);
    hf_net_slowlog_clear(net);
    hf_free(net->command_stats);
    hf_free(net);
    if (done != NULL)
        done(data);
}

void hf_net_stream_gone(struct hf_net *net)
{
    HF_ASSERT(net->n_streams > 0);
    net->n_streams--;
    if (net->is_closing && net->n_streams == 0)
        net->env->post(net->env, &net->task);
}

/* Returns the work that a listener would add to the I/O threads, or 0 unless they are loaded. */
static size_t excess_of(const struct hf_net_conn *c)
{
    if (!hf_net_is_notified(c) || c->is_gone || hf_net_wire_load() <= LOAD_BYTES)
        return 0;
    return HF_NET_UNCOUNTED_BYTES + c->held_bytes + hf_net_conn_unsent(c);
}

static void attend(struct hf_net_conn *c, struct hf_stint *stint)
{
    uint32_t former = hf_payer_use(c->account.holder.payer);

    (void)hf_stint_count(stint, c->net->env, ATTEND_ITEMS + (c->held_bytes + hf_net_conn_unsent(c)) / 64);
    hf_net_conn_attend(c, stint);
    (void)hf_payer_use(former);
}

static void on_task(struct hf_task *task)
{
    struct hf_net *net = task->data;
    struct hf_stint stint = {0};

    net->task_ms = net->env->boot_ms(net->env);
    /* Who has more to do afterwards is on the list again, for the next turn. */
    for (uint32_t n = net->n_dirty; n != 0 && !hf_list_is_empty(&net->dirty); n--) {
        struct hf_net_conn *c = HF_LIST_FIRST(struct hf_net_conn, &net->dirty, in_dirty);

        if (stint.is_over || excess_of(c) > 2 * HF_NET_UNCOUNTED_BYTES)
            hf_net_conn_postpone(c);
        else
            attend(c, &stint);
    }
    hf_notify_tracking_flush(net->notify);
    if (net->have_rights_changed)
        hf_net_login_look(net);
    if (net->is_closing && net->n_streams == 0)
        finish_close(net);
}

static void on_next_turn(struct hf_timer *timer)
{
    struct hf_net *net = timer->data;
    struct hf_stint stint = {0};
    size_t excess = 0;
    struct hf_net_conn *c;

    net->evicted_bytes = net->local_ns = 0;
    net->task_ms = net->env->boot_ms(net->env);
    while (!stint.is_over && excess < LOADED_BYTES && net->local_ns < HF_STINT_NS &&
           (c = HF_FAIR_ITEM(struct hf_net_conn, hf_fair_first(&net->postponed), in_postponed)) != NULL) {
        excess += excess_of(c);
        hf_fair_end_turn(&net->postponed, c->owner);
        attend(c, &stint);
    }
    if (hf_fair_first(&net->postponed) != NULL)
        net->env->timer_start(net->env, timer, excess >= LOADED_BYTES);
    net->env->post(net->env, &net->task);
}

static void on_tick(struct hf_timer *timer)
{
    struct hf_net *net = timer->data;
    uint64_t now_ms = net->env->boot_ms(net->env);
    uint64_t commands = hf_counter_get(net->commands);

    hf_gauge_set(net->commands_per_second, (int64_t)(commands - net->commands_at_tick));
    hf_notify_tick(net->notify);
    hf_net_leader_look(net);
    hf_net_leaderless_tick(net, now_ms);
    hf_load_tick(net->config.load);
    net->commands_at_tick = commands;
    hf_net_slowlog_look(net); /* a setting may have come from another node */
    HF_LIST_EACH_SAFE (struct hf_net_conn, c, &net->conns, in_conns)
        hf_net_conn_tick(c, now_ms);
    hf_holders_survey(net->clients->config.holders);
    net->env->timer_start(net->env, &net->tick, TICK_MS);
}

static void on_accept(void *data, struct hf_stream *s)
{
    (void)hf_net_conn_accept(data, s, NULL, true);
}

static void on_accept_cluster(void *data, struct hf_stream *s)
{
    hf_net_conn_accept(data, s, NULL, false)->client.is_cluster = true;
}

static void on_accept_sentinel(void *data, struct hf_stream *s)
{
    hf_net_conn_accept(data, s, NULL, true)->client.is_sentinel = true;
}

int hf_net_listen(struct hf_net *net, enum hf_net_port port, const char *address, bool is_tls)
{
    struct hf_port_config config = {.address = address,
                                    .is_tls = is_tls,
                                    .plain_reply = "-ERR this port requires TLS: connect with --tls or rediss://\r\n",
                                    .has_reserve = port != HF_NET_PORT_SENTINEL,
                                    .full_reply = "-ERR " HF_CLIENTS_FULL "\r\n",
                                    .on_accept = port == HF_NET_PORT_CLUSTER    ? on_accept_cluster
                                                 : port == HF_NET_PORT_SENTINEL ? on_accept_sentinel
                                                                                : on_accept,
                                    .data = net};

    return hf_clients_listen(net->clients, &config);
}

static void register_metrics(struct hf_net *net)
{
    struct hf_stats *st = net->stats;

    net->input_bytes = hf_stats_counter(st, HF_METRIC_INPUT_BYTES, NULL, "Bytes received from clients");
    net->output_bytes = hf_stats_counter(st, HF_METRIC_OUTPUT_BYTES, NULL, "Bytes sent to clients");
    net->commands_per_second = hf_stats_gauge(st, HF_METRIC_OPS, NULL, "Commands read in the last second");
    net->commands = hf_stats_counter(st, HF_METRIC_COMMANDS, NULL, "Commands read from clients");
    net->errors = hf_stats_counter(st, HF_METRIC_ERRORS, NULL, "Error replies to clients");
    net->error_words = hf_error_stats(st);
    net->protocol_errors =
        hf_stats_counter(st, "protocol_errors_total", NULL, "Clients closed because they did not speak RESP");
    net->foreign = hf_stats_counter(st, "foreign_protocol_disconnections_total", NULL,
                                    "Clients closed because they spoke HTTP (POST, Host:)");
}

struct hf_net *hf_net_open(struct hf_env *env, const struct hf_net_config *config, struct hf_clients *clients,
                           struct hf_dispatcher *dispatcher, struct hf_router *router, struct hf_local_ops *ops,
                           struct hf_stats *stats)
{
    struct hf_net *net = hf_calloc(1, sizeof *net);

    HF_ASSERT(config->pipeline_max > 0);
    net->env = env;
    net->config = *config;
    net->clients = clients;
    net->dispatcher = dispatcher;
    net->router = router;
    net->ops = forwarding_ops;
    net->ops_data.node = ops;
    net->ops_data.net = net;
    net->ops.data = &net->ops_data;
    net->ops.cluster = op_cluster;
    hf_net_slowlog_look(net);
    net->stats = stats;
    net->task.data = net;
    net->task.cb = on_task;
    net->tick.data = net;
    net->tick.cb = on_tick;
    net->tick.is_lax = true;
    net->next_turn.data = net;
    net->next_turn.cb = on_next_turn;
    net->command_stats = hf_calloc((size_t)hf_command_count() + 1, sizeof *net->command_stats);
    net->exec = hf_command_internal(hf_slice_str(HF_COMMAND_EXEC));
    net->versions = hf_command_internal(hf_slice_str(HF_COMMAND_VERSIONS));
    net->sync = hf_command_find(hf_slice_str("sync"));
    net->info = hf_command_find(hf_slice_str("info"));
    register_metrics(net);
    net->notify = hf_notify_open(&(struct hf_notify_config){.env = env,
                                                            .dispatcher = dispatcher,
                                                            .mesh = config->mesh,
                                                            .ops = ops,
                                                            .front = &notify_events,
                                                            .stats = stats,
                                                            .holders = clients->config.holders,
                                                            .seed = config->seed,
                                                            .backlog_bytes = config->backlog_bytes});
    hf_dispatcher_set_local_handler(dispatcher, on_asked, net);
    hf_net_leader_open(net);
    hf_net_login_open(net);
    env->timer_start(env, &net->tick, TICK_MS);
    return net;
}

struct hf_net_config *hf_net_config_live(struct hf_net *net)
{
    return &net->config;
}

void hf_net_set_shards(struct hf_net *net, const struct hf_cluster_view *cluster, const struct hf_map *map,
                       uint32_t shard)
{
    net->cluster = cluster;
    hf_net_leader_changed(net); /* that of a tenant may have */
    hf_notify_set_shards(net->notify, cluster != NULL, map, shard);
}

void hf_net_deliver(struct hf_net *net, struct hf_slice channel, struct hf_slice message)
{
    hf_notify_deliver(net->notify, channel, message, false);
}

void hf_net_close(struct hf_net *net, void (*done)(void *data), void *data)
{
    HF_ASSERT(!net->is_closing);
    hf_clients_stop_accepting(net->clients);
    net->is_closing = true;
    net->cluster = NULL;
    hf_notify_stop(net->notify);
    net->done = done;
    net->done_data = data;
    while (!hf_list_is_empty(&net->conns))
        hf_net_conn_close(HF_LIST_FIRST(struct hf_net_conn, &net->conns, in_conns), true);
    hf_net_syncs_close(net);
    net->env->post(net->env, &net->task); /* done never comes from inside this call */
}
