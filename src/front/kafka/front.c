/* front.c: starts and stops the Kafka front: its ports, and the tick that runs while it has connections. */
#include "kafka/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "command/metrics.h"
#include "kafka/fetch_session.h"
#include "kafka/scram_maker.h"
#include "mesh/outage.h"

#include <inttypes.h>

#define TICK_MS          500u
#define WARNING_PAUSE_MS 1000u
#define STOP_TICK_MS     100u
#define STOP_MS          2000u /* for the responses to appends that have started */

bool hf_kafka_may_warn(struct hf_kafka *kafka)
{
    uint64_t now_ms = kafka->common.env->boot_ms(kafka->common.env);

    if (now_ms < kafka->next_warning_ms)
        return false;
    kafka->next_warning_ms = now_ms + WARNING_PAUSE_MS;
    return true;
}

/* ---- the tick ------------------------------------------------------------------------------------- */

/* The other nodes may have a leader, and clients keep to an open connection. */
static void close_leaderless(struct hf_kafka *kafka, uint64_t now_ms)
{
    uint64_t limit_ms = kafka->config.no_leader_disconnect_ms;
    uint32_t n_closed = 0;

    if (hf_consensus_leader(hf_broker_parts(kafka->common.broker)->consensus) != 0 ||
        hf_mesh_serves_only_others(kafka->config.mesh))
        kafka->leaderless_since_ms = 0;
    else if (kafka->leaderless_since_ms == 0)
        kafka->leaderless_since_ms = now_ms;
    if (limit_ms == 0 || kafka->leaderless_since_ms == 0 || now_ms - kafka->leaderless_since_ms < limit_ms)
        return;
    HF_LIST_EACH_SAFE (struct hf_kafka_conn, c, &kafka->conns, in_conns) {
        if (now_ms - c->session.client.connected_ms >= limit_ms) {
            hf_kafka_conn_close(c, true);
            n_closed++;
        }
    }
    if (n_closed != 0)
        HF_LOG_WARN("kafka", "clients closed: this node has no leader (no-leader-disconnect)", "clients=%" PRIu32,
                    n_closed);
}

static void on_tick(struct hf_timer *timer)
{
    struct hf_kafka *kafka = timer->data;
    struct hf_env *env = kafka->common.env;
    uint64_t now_ms = env->boot_ms(env);

    close_leaderless(kafka, now_ms);
    hf_fetch_sessions_tick(kafka->fetch_sessions);
    HF_LIST_EACH_SAFE (struct hf_kafka_conn, c, &kafka->conns, in_conns)
        hf_kafka_conn_tick(c, now_ms);
    if (!hf_list_is_empty(&kafka->conns))
        env->timer_start(env, &kafka->tick, TICK_MS);
    else
        kafka->leaderless_since_ms = 0;
}

/* ---- connections ---------------------------------------------------------------------------------- */

static void on_accept(void *data, struct hf_stream *s)
{
    struct hf_kafka_port *port = data;
    struct hf_kafka *kafka = port->kafka;

    hf_kafka_conn_accept(kafka, port->listener, s);
    if (!hf_timer_is_active(&kafka->tick))
        kafka->common.env->timer_start(kafka->common.env, &kafka->tick, TICK_MS);
}

int hf_kafka_listen(struct hf_kafka *kafka, enum hf_kafka_listener listener, const char *address, bool is_tls)
{
    struct hf_port_config config = {
        .address = address, .is_tls = is_tls, .on_accept = on_accept, .data = &kafka->ports[listener]};

    kafka->ports[listener] = (struct hf_kafka_port){.kafka = kafka, .listener = listener};
    return hf_clients_listen(kafka->common.clients, &config);
}

void hf_kafka_admit_clients(struct hf_kafka *kafka)
{
    HF_LIST_EACH (struct hf_kafka_conn, c, &kafka->conns, in_conns) {
        (void)hf_login_readmit(&c->session.login);
        hf_kafka_conn_wake(c);
    }
}

uint32_t hf_kafka_blocked(const struct hf_kafka *kafka)
{
    return kafka->n_waiting;
}

void hf_kafka_visit_clients(struct hf_kafka *kafka, bool (*cb)(void *arg, struct hf_client *client), void *arg)
{
    HF_LIST_EACH (struct hf_kafka_conn, c, &kafka->conns, in_conns) {
        struct hf_client *client = &c->session.client;
        bool wants_more;

        client->query_bytes = hf_kafka_conn_input_bytes(c);
        client->heap_bytes = hf_payer_bytes(c->account.holder.payer);
        client->output_bytes = hf_stream_peek_queued(c->stream);
        client->input_total = hf_codec_received(c->stream);
        client->output_total = hf_codec_sent(c->stream);
        client->is_blocked = hf_kafka_conn_is_blocked(c);
        wants_more = cb(arg, client);
        if (client->killed)
            hf_kafka_conn_wake(c);
        if (!wants_more)
            return;
    }
}

/* ---- life ----------------------------------------------------------------------------------------- */

static void on_last_task(struct hf_task *task)
{
    struct hf_kafka *kafka = task->data;
    void (*done)(void *data) = kafka->done;
    void *data = kafka->done_data;

    kafka->common.env->timer_stop(kafka->common.env, &kafka->tick);
    hf_fetch_sessions_close(kafka->fetch_sessions);
    hf_kafka_voters_free(kafka);
    hf_free(kafka);
    done(data);
}

static void finish_if_closed(struct hf_kafka *kafka)
{
    if (kafka->done != NULL && kafka->n_streams == 0)
        kafka->common.env->post(kafka->common.env, &kafka->last_task);
}

void hf_kafka_stream_gone(struct hf_kafka *kafka)
{
    kafka->n_streams--;
    finish_if_closed(kafka);
}

struct hf_kafka *hf_kafka_open(const struct hf_kafka_config *config, struct hf_clients *clients,
                               struct hf_broker *broker, struct hf_router *router, const struct hf_local_ops *node)
{
    const struct hf_broker_parts *parts = hf_broker_parts(broker);
    struct hf_kafka *kafka = hf_calloc(1, sizeof *kafka);
    struct hf_stats *st = parts->stats;

    kafka->config = *config;
    kafka->common =
        (struct hf_kafka_session){.env = parts->env, .clients = clients, .node = node, .stats = st, .broker = broker};
    hf_stale_watch(broker);
    kafka->router = router;
    kafka->scram_maker = hf_scram_maker_open(&kafka->common, router);
    kafka->fetch_sessions = hf_fetch_sessions_open(kafka);
    kafka->tick = (struct hf_timer){.data = kafka, .cb = on_tick};
    kafka->last_task = (struct hf_task){.data = kafka, .cb = on_last_task};
    kafka->input_bytes = hf_stats_counter(st, HF_METRIC_INPUT_BYTES, NULL, "Bytes received from clients");
    kafka->output_bytes = hf_stats_counter(st, HF_METRIC_OUTPUT_BYTES, NULL, "Bytes sent to clients");
    kafka->protocol_errors = hf_stats_counter(st, "kafka_protocol_errors_total", NULL,
                                              "Kafka connections closed because of an invalid or unsupported request");
    kafka->stale_requests = hf_stats_counter(st, "kafka_stale_requests_total", NULL,
                                             "Kafka requests refused because their client may have repeated them");
    kafka->connected = hf_stats_gauge(st, "kafka_connected_clients", NULL, "Open Kafka connections");
    hf_kafka_followers_start(kafka);
    hf_kafka_shards_start(kafka);
    return kafka;
}

struct hf_kafka_config *hf_kafka_config_live(struct hf_kafka *kafka)
{
    return &kafka->config;
}

static void on_stop_tick(struct hf_timer *timer)
{
    struct hf_kafka *kafka = timer->data;
    struct hf_env *env = kafka->common.env;
    bool is_late = env->boot_ms(env) >= kafka->stop_deadline_ms;

    HF_LIST_EACH_SAFE (struct hf_kafka_conn, c, &kafka->conns, in_conns) {
        if (is_late)
            hf_kafka_conn_close(c, true);
        else
            hf_kafka_conn_wind_down(c);
    }
    if (!hf_list_is_empty(&kafka->conns))
        env->timer_start(env, timer, STOP_TICK_MS);
}

void hf_kafka_close(struct hf_kafka *kafka, void (*done)(void *data), void *data)
{
    hf_clients_stop_accepting(kafka->common.clients);
    hf_kafka_followers_stop(kafka);
    hf_kafka_shards_stop(kafka);
    hf_scram_maker_close(kafka->scram_maker);
    kafka->done = done;
    kafka->done_data = data;
    kafka->stop_deadline_ms = kafka->common.env->boot_ms(kafka->common.env) + STOP_MS;
    kafka->common.env->timer_stop(kafka->common.env, &kafka->tick);
    kafka->tick.cb = on_stop_tick;
    on_stop_tick(&kafka->tick);
    finish_if_closed(kafka);
}
