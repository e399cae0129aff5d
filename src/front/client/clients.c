/* clients.c: the client ports of a node, and the registration of connections. */
#include "client/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/metrics.h"
#include "command/status.h"
#include "tls/tls.h"

#include <inttypes.h>

/* A client's id is its node's id times this, plus a counter. */
#define IDS_OF_NODE UINT64_C(1000000000000)

struct hf_port {
    struct hf_port *next;
    struct hf_clients *clients;
    struct hf_port_config config; /* without the address */
    struct hf_io_port *threaded;  /* NULL without I/O threads */
    struct hf_listener *listener;
    struct hf_secure_port secure;
    void *door; /* the state of hf_secure_layer on the loop thread, or NULL */
};

/* ---- ports ---------------------------------------------------------------------------------------- */

static void on_ready(void *data, struct hf_stream *s)
{
    struct hf_port *p = data;

    if ((p->config.has_reserve && client_has_reserve(p->clients)) || hf_clients_has_room(p->clients)) {
        hf_io_pace(s);
        p->config.on_accept(p->config.data, s);
        return;
    }
    s->events = &hf_stream_ignored;
    s->data = NULL;
    if (p->config.full_reply != NULL)
        (void)hf_stream_write(s, (const uint8_t *)p->config.full_reply, strlen(p->config.full_reply));
    hf_stream_close(s, true);
}

static void on_needs_handshake(void *data, struct hf_stream *s)
{
    struct hf_port *p = data;

    hf_secure_layer.take(p->door, hf_secure_layer.prepare(&p->secure), s);
}

static const struct hf_listener_events ready_events = {on_ready}, handshake_events = {on_needs_handshake};

int hf_clients_listen(struct hf_clients *clients, const struct hf_port_config *config)
{
    struct hf_port *p = hf_malloc(sizeof *p);
    int rc;

    *p = (struct hf_port){.next = clients->ports,
                          .clients = clients,
                          .config = *config,
                          .secure = {.clients = clients, .plain_reply = config->plain_reply}};
    p->config.address = NULL;
    if (clients->config.io != NULL)
        rc = hf_io_listen(clients->config.io, config->address, config->is_tls ? &hf_secure_layer : NULL, &p->secure,
                          &ready_events, p, &p->threaded);
    else
        rc = clients->env->listen(clients->env, config->address, config->is_tls ? &handshake_events : &ready_events, p,
                                  &p->listener);
    if (rc == 0 && p->secure.rc < 0) {
        rc = p->secure.rc;
        hf_io_port_close(p->threaded);
    }
    if (rc < 0) {
        hf_free(p);
        return rc;
    }
    if (config->is_tls && p->threaded == NULL)
        p->door = hf_secure_layer.open(&p->secure, clients->env, &ready_events, p);
    clients->ports = p;
    return 0;
}

void hf_clients_stop_accepting(struct hf_clients *clients)
{
    while (clients->ports != NULL) {
        struct hf_port *p = clients->ports;

        clients->ports = p->next;
        if (p->threaded != NULL)
            hf_io_port_close(p->threaded);
        else
            clients->env->listener_close(clients->env, p->listener);
        if (p->door != NULL)
            hf_secure_layer.close(p->door);
        hf_free(p);
    }
}

/* ---- connections ---------------------------------------------------------------------------------- */

/* Ids differ between nodes, so that one sent to the wrong node (CLIENT KILL, CLIENT TRACKING REDIRECT) matches no
 * client there. A joining node has no id of its own yet. */
static uint64_t next_id(struct hf_clients *clients)
{
    if (!clients->has_node_id) {
        uint64_t node = clients->node->status(clients->node->data)->node_id;

        clients->has_node_id = node != 0;
        clients->next_id += node * IDS_OF_NODE;
    }
    return ++clients->next_id;
}

void hf_login_open(struct hf_login *l, struct hf_clients *clients, struct hf_client *client, struct hf_stream *s)
{
    const struct hf_tls_certificate *certificate = hf_tls_is_stream(s) ? hf_tls_stream_certificate(s) : NULL;

    l->clients = clients;
    l->client = client;
    client->id = next_id(clients);
    client->fd = -1;
    client->connected_ms = client->last_command_ms = clients->env->boot_ms(clients->env);
    hf_stream_name(s, true, client->addr, sizeof client->addr);
    hf_stream_name(s, false, client->laddr, sizeof client->laddr);
    l->is_remote = hf_clients_is_remote(client->addr);
    l->has_certificate = certificate != NULL;
    if (certificate != NULL) {
        client->certificate_name = certificate->common_name;
        client->is_certificate_login = clients->config.is_certificate_login;
    }
    hf_gauge_set(clients->connected, ++clients->n_connected);
    hf_counter_add(clients->accepted, 1);
    hf_login_audit_connection(l, HF_AUDIT_CONNECT);
    hf_login_reset(l);
    client_count_open(l);
}

bool hf_clients_has_hung_up(struct hf_stream *s)
{
    return hf_io_has_hung_up(s);
}

bool hf_login_is_overdue(struct hf_login *l, uint64_t now_ms)
{
    client_check_place(l, now_ms);
    if (!hf_login_is_needed(l))
        l->anonymous_since_ms = 0;
    else if (l->client->authenticated) /* it may have subscriptions, which need no further command */
        return true;
    else if (l->anonymous_since_ms == 0)
        l->anonymous_since_ms = now_ms;
    if (l->anonymous_since_ms == 0 || now_ms - l->anonymous_since_ms < HF_LOGIN_TIMEOUT_MS)
        return false;
    HF_LOG_DEBUG("net", "client closed: it did not authenticate", "client=%" PRIu64 " addr=%s", l->client->id,
                 l->client->addr);
    hf_counter_add(l->clients->timed_out, 1);
    return true;
}

void hf_login_leave(struct hf_login *l)
{
    hf_login_stop_waiting(l);
    hf_login_uncount(l);
    client_move(l, HF_PLACE_NONE);
    client_unlist(l);
    hf_login_audit_connection(l, HF_AUDIT_DISCONNECT);
    hf_gauge_set(l->clients->connected, --l->clients->n_connected);
}

void hf_login_free(struct hf_login *l)
{
    hf_login_uncount(l);
    client_unlist(l);
    hf_tenants_release(l->client->tenant);
    if (l->user)
        hf_rights_release(l->user);
    hf_free(l->unconfirmed_hash);
    hf_free(l->client->name);
    hf_free(l->client->lib_name);
    hf_free(l->client->lib_ver);
    l->clients->n_reserved -= l->is_reserved;
    l->clients->n_open--;
}

/* ---- life ----------------------------------------------------------------------------------------- */

struct hf_clients *hf_clients_open(struct hf_env *env, const struct hf_clients_config *config,
                                   const struct hf_local_ops *node, struct hf_stats *stats)
{
    struct hf_clients *clients = hf_calloc(1, sizeof *clients);

    clients->config = *config;
    clients->env = env;
    clients->node = node;
    clients->accepted = hf_stats_counter(stats, HF_METRIC_CONNECTIONS, NULL, "Client connections accepted");
    clients->rejected = hf_stats_counter(stats, HF_METRIC_REJECTED, NULL, "Client connections refused over the limit");
    clients->evicted =
        hf_stats_counter(stats, "connections_evicted_total", NULL,
                         "Clients closed for a smaller holder of maxclients, or for a lowered max-connections");
    clients->connected = hf_stats_gauge(stats, "connected_clients", NULL, "Open client connections");
    clients->timed_out = hf_stats_counter(stats, "unauthenticated_disconnections_total", NULL,
                                          "Clients closed because they did not authenticate in time");
    clients->output_limit = hf_stats_counter(stats, "client_output_limit_disconnections_total", NULL,
                                             "Clients closed for the size of their buffers");
    clients->pool.gauge =
        hf_stats_gauge(stats, "client_buffer_bytes", NULL, "Memory of clients that counts in maxmemory-clients");
    clients->pool.waits = hf_stats_counter(stats, "client_buffer_waits_total", NULL,
                                           "Large requests that waited for room in maxmemory-clients");
    clients->pool.refusals = hf_stats_counter(stats, "client_buffer_refusals_total", NULL,
                                              "Requests refused for lack of room in maxmemory-clients");
    clients->throttled = hf_stats_gauge(stats, "throttled_clients", NULL,
                                        "Connections with a request that is waiting because of its user's rate limit");
    clients->throttle_us = hf_stats_histogram(stats, "throttle_delay_seconds", NULL,
                                              "Delay of the requests that exceeded their user's rate limit");
    if (config->rights != NULL)
        hf_tenants_on_change(config->rights, client_on_tenant, NULL);
    return clients;
}

void hf_clients_close(struct hf_clients *clients)
{
    if (clients == NULL)
        return;
    HF_ASSERT(clients->n_open == 0);
    hf_clients_stop_accepting(clients);
    hf_clients_refused_clear(clients);
    hf_tally_clear(&clients->pool.held);
    hf_free(clients);
}
