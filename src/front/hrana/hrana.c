/* hrana.c: the port and the life of the front. */
#include "hrana/internal.h"

#include "base/mem.h"

#define TICK_MS 1000u

#define FINAL_RESPONSE(status, code, message)                                                                          \
    "HTTP/1.1 " status "\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"                               \
    "{\"message\":\"" message "\",\"code\":\"" code "\",\"extended_code\":\"" code "\",\"error\":\"" code ": " message \
    "\"}"

static const char full[] = FINAL_RESPONSE("503 Service Unavailable", "OVERLOADED", "max number of clients reached");
static const char plain[] = FINAL_RESPONSE("400 Bad Request", "PROTOCOL_ERROR", "this port requires TLS: use https://");

static void on_tick(struct hf_timer *timer)
{
    struct hf_hrana *h = timer->data;
    uint64_t now_ms = h->config.env->boot_ms(h->config.env);

    HF_LIST_EACH (struct hf_hrana_conn, c, &h->conns, in_front)
        hf_hrana_conn_tick(c, now_ms);
    h->config.env->timer_start(h->config.env, timer, TICK_MS);
}

static void on_end(struct hf_task *task)
{
    struct hf_hrana *h = task->data;
    void (*done)(void *) = h->done;
    void *data = h->done_data;

    if (h->conn_count != 0)
        return;
    hf_worker_close(&h->worker);
    h->config.env->timer_stop(h->config.env, &h->tick);
    hf_table_free(&h->parked);
    hf_free(h);
    done(data);
}

void hf_hrana_conn_gone(struct hf_hrana *h)
{
    h->conn_count--;
    if (h->done != NULL)
        h->config.env->post(h->config.env, &h->end);
}

struct hf_hrana *hf_hrana_open(const struct hf_hrana_config *config)
{
    struct hf_hrana *h = hf_calloc(1, sizeof *h);

    h->config = *config;
    h->worker.name = "hf-hrana";
    h->requests = hf_stats_counter(config->stats, "hrana_requests_total", NULL, "HTTP requests answered on sql-listen");
    h->refused = hf_stats_counter(config->stats, "hrana_refused_total", NULL,
                                  "HTTP requests on sql-listen answered with a status of 400 or above");
    h->tick = (struct hf_timer){.data = h, .cb = on_tick};
    h->end = (struct hf_task){.data = h, .cb = on_end};
    config->env->timer_start(config->env, &h->tick, TICK_MS);
    return h;
}

static void end_oldest_without_session(struct hf_hrana *h)
{
    struct hf_hrana_conn *oldest = NULL;

    HF_LIST_EACH (struct hf_hrana_conn, c, &h->conns, in_front)
        if (c->own == NULL && c->taken == NULL && !c->is_last)
            oldest = c;
    if (oldest != NULL)
        hf_hrana_conn_end(oldest);
}

/* hf_clients counts the sessions, but a connection whose session is parked has none. Such connections are in no
 * account, so they must not keep other users out. */
static void on_accept(void *data, struct hf_stream *s)
{
    struct hf_hrana *h = data;
    uint32_t clients_max = h->config.clients->config.clients_max, overflow = hf_clients_overflow(h->config.clients);

    if (h->conn_count >= clients_max && overflow != 0)
        end_oldest_without_session(h);
    if (h->conn_count < clients_max + overflow) {
        hf_hrana_conn_accept(h, s);
        return;
    }
    s->events = &hf_stream_ignored;
    (void)hf_stream_write(s, (const uint8_t *)full, sizeof full - 1);
    hf_stream_close(s, true);
}

int hf_hrana_listen(struct hf_hrana *h, const char *address, bool is_tls)
{
    struct hf_port_config port = {.address = address,
                                  .is_tls = is_tls,
                                  .plain_reply = plain,
                                  .full_reply = full,
                                  .on_accept = on_accept,
                                  .data = h};

    return hf_clients_listen(h->config.clients, &port);
}

void hf_hrana_close(struct hf_hrana *h, void (*done)(void *data), void *data)
{
    h->config.net = NULL;
    h->done = done;
    h->done_data = data;
    HF_LIST_EACH (struct hf_hrana_conn, c, &h->conns, in_front)
        hf_hrana_conn_end(c);
    h->config.env->post(h->config.env, &h->end);
}
