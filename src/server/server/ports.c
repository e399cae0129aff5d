/* ports.c: opens the Redis, Kafka and Hrana fronts with their ports, and the HTTP port with the page. */
#include "server/server.h"

#include "base/address.h"
#include "server/history.h"
#include "server/scrape.h"
#include "server/tenant_metrics.h"
#include "uv/io.h"

#include <stdio.h>
#include <stdlib.h>

static void list_members(void *data, enum hf_kafka_listener listener, struct hf_kafka_members *out)
{
    const struct hf_server *s = data;
    uint8_t protocol = listener == HF_KAFKA_LISTENER_MAIN ? HF_PROTOCOL_KAFKA : HF_PROTOCOL_KAFKA_SECOND;
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    memcpy(out->cluster_id, st.cluster_id, sizeof out->cluster_id);
    out->self = st.node_id;
    out->leader = st.leader_id;
    for (out->n = 0; out->n < st.n_members && out->n < HF_KAFKA_MEMBERS_MAX; out->n++) {
        const struct hf_consensus_member *from = &st.members[out->n];
        struct hf_kafka_member *to = &out->at[out->n];

        to->id = from->id;
        to->is_voter = strcmp(from->role, "voter") == 0;
        to->is_connected = from->is_connected;
        to->is_recent = from->silence_ms < HF_VIEW_RECENT_MS;
        memcpy(to->zone, from->zone, sizeof to->zone);
        snprintf(to->address, sizeof to->address, "%s", hf_endpoints_find(&from->endpoints, protocol));
    }
}

static void open_fronts(struct hf_server *s)
{
    const struct hf_config *c = &s->config;
    struct hf_clients_config clients = {.is_held = true,
                                        .is_unconfirmed = true,
                                        .rights = hf_replica_rights(s->node),
                                        .certificates = s->certificates,
                                        .io = s->io};
    struct hf_net_config net = {.output_soft_bytes = 1u << 20,
                                .pipeline_max = (uint32_t)c->pipeline_max,
                                .backlog_bytes = c->watch_history_bytes,
                                .mesh = hf_replica_mesh(s->node),
                                .seed = hf_server_random(),
                                .limits = {.inline_bytes_max = HF_RESP_INLINE_BYTES_DEFAULT}};

    s->ops = hf_server_local_ops(s);
    net.voters = hf_server_voters;
    s->history = hf_history_open(s->env, s->stats, hf_server_status, s);
    s->clients = hf_clients_open(s->env, &clients, &s->ops, s->stats);
    s->load = net.load = hf_load_open(s->env, hf_server_random());
    hf_dispatcher_set_meter(hf_replica_dispatcher(s->node), hf_load_meter(s->load));
    s->tenant_metrics = hf_tenant_metrics_open(s);
    s->net = hf_net_open(s->env, &net, s->clients, hf_replica_dispatcher(s->node), hf_replica_router(s->node), &s->ops,
                         s->stats);
    hf_server_open_shards(s);
    if (*c->kafka_listen || *c->kafka_second_listen)
        s->kafka = hf_kafka_open(&(struct hf_kafka_config){.seed = hf_server_random(),
                                                           .mesh = hf_replica_mesh(s->node),
                                                           .load = s->load,
                                                           .members = list_members,
                                                           .data = s},
                                 s->clients, hf_replica_broker(s->node), hf_replica_router(s->node), &s->ops);
    hf_server_apply_client_settings(s);
}

static int listen_for_clients(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    char plain[HF_CONFIG_LISTEN_BYTES], tls[HF_CONFIG_LISTEN_BYTES];
    const struct {
        const char *address;
        enum hf_net_port port;
        bool is_tls;
    } ports[] = {{plain, HF_NET_PORT_ORDINARY, false},
                 {tls, HF_NET_PORT_ORDINARY, true},
                 {c->cluster_listen, HF_NET_PORT_CLUSTER, c->cluster_tls},
                 {c->sentinel_listen, HF_NET_PORT_SENTINEL, hf_config_advertises_tls(c)}};
    int rc = 0;

    hf_config_plain_address(c, plain, sizeof plain);
    hf_config_tls_address(c, tls, sizeof tls);
    for (size_t i = 0; rc == 0 && i < sizeof ports / sizeof ports[0]; i++) {
        if (*ports[i].address)
            rc = hf_net_listen(s->net, ports[i].port, ports[i].address, ports[i].is_tls);
        if (rc < 0 && ports[i].is_tls)
            snprintf(why, why_size, "cannot listen for clients with TLS on %s: %s", ports[i].address, hf_strerror(rc));
        else if (rc < 0)
            snprintf(why, why_size, "cannot listen for clients on %s%s%s%s%s: %s", c->listen,
                     *c->cluster_listen ? " and " : "", c->cluster_listen, *c->sentinel_listen ? " and " : "",
                     c->sentinel_listen, hf_strerror(rc));
    }
    return rc;
}

static int listen_on_unixsocket(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    char address[HF_UNIX_ADDRESS_BYTES];
    int rc;

    hf_address_of_unix(address, c->unixsocket, (unsigned)strtoul(c->unixsocketperm, NULL, 8));
    rc = hf_net_listen(s->net, HF_NET_PORT_ORDINARY, address, false);
    if (rc < 0)
        snprintf(why, why_size, "cannot listen for clients on the Unix socket %s: %s", c->unixsocket,
                 rc == HF_E_EXISTS  ? "the file exists and is not a socket"
                 : rc == HF_E_NOENT ? "its directory does not exist"
                                    : hf_strerror(rc));
    return rc;
}

static int listen_for_kafka(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    const char *const addresses[HF_KAFKA_LISTENERS] = {c->kafka_listen, c->kafka_second_listen};
    const bool is_tls[HF_KAFKA_LISTENERS] = {c->kafka_tls, c->kafka_second_tls};
    int rc = 0;

    for (enum hf_kafka_listener i = 0; rc == 0 && i < HF_KAFKA_LISTENERS; i++) {
        if (*addresses[i])
            rc = hf_kafka_listen(s->kafka, i, addresses[i], is_tls[i]);
        if (rc < 0)
            snprintf(why, why_size, "cannot listen for Kafka clients on %s: %s", addresses[i], hf_strerror(rc));
    }
    return rc;
}

static int open_hrana(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    int rc;

    s->hrana = hf_hrana_open(&(struct hf_hrana_config){.env = s->env,
                                                       .clients = s->clients,
                                                       .net = s->net,
                                                       .stats = s->stats,
                                                       .limits = &c->sql,
                                                       .random = hf_server_random});
    rc = hf_hrana_listen(s->hrana, c->sql_listen, c->sql_tls);
    if (rc < 0)
        snprintf(why, why_size, "cannot listen for SQL clients on %s: %s", c->sql_listen, hf_strerror(rc));
    return rc;
}

static struct hf_node_status *status_for_http(void *data)
{
    struct hf_server *s = data;

    hf_server_measure_shards(s);
    hf_load_measure(s->load, s->stats);
    return hf_server_status(s);
}

static void measure_for_http(void *data)
{
    const struct hf_server *s = data;

    if (s->node != NULL)
        hf_tables_measure(hf_replica_tables(s->node));
}

static int open_http(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    struct hf_admin_config admin = {.address = c->http_listen,
                                    .tls = c->http_tls ? hf_certificates_context(s->certificates, HF_CERTIFICATES_HTTP)
                                                       : NULL,
                                    .loop = s->env,
                                    .stats = s->stats,
                                    .status = status_for_http,
                                    .measure = measure_for_http,
                                    .access = hf_scrape_access,
                                    .data = s};
    struct hf_ui_config ui = {.env = s->env,
                              .net = s->net,
                              .clients = s->clients,
                              .address = c->http_listen,
                              .random = hf_server_random,
                              .rules = hf_server_ui_rules(c)};
    int rc;

    rc = hf_ui_open(&ui, &s->ui);
    if (rc < 0) {
        snprintf(why, why_size, "cannot start the page at /ui: %s", hf_strerror(rc));
        return rc;
    }
    admin.site = hf_ui_site(s->ui);
    return hf_admin_open(&admin, &s->admin, why, why_size);
}

int hf_server_open_ports(struct hf_server *s, char *why, size_t why_size)
{
    int rc = s->config.io_threads > 1 ? hf_io_open(s->env, (unsigned)s->config.io_threads, &s->io) : 0;

    if (rc < 0) {
        snprintf(why, why_size, "cannot start %u I/O threads: %s", (unsigned)s->config.io_threads, hf_strerror(rc));
        return rc;
    }
    open_fronts(s);
    hf_server_open_drain(s);
    rc = listen_for_clients(s, why, why_size);
    if (rc == 0 && *s->config.unixsocket)
        rc = listen_on_unixsocket(s, why, why_size);
    if (rc == 0)
        rc = listen_for_kafka(s, why, why_size);
    if (rc == 0 && *s->config.sql_listen)
        rc = open_hrana(s, why, why_size);
    return rc == 0 && *s->config.http_listen ? open_http(s, why, why_size) : rc;
}
