/* https.c: see https.h. */
#include "http/https.h"

#include "base/mem.h"
#include "uv/uv_env.h"

#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>

/* What one side has not taken yet, before the other one is read no more. */
#define WAITING_BYTES (256u << 10)

struct hf_https {
    struct hf_env *env;
    struct hf_admin *admin;
    struct hf_tls *tls;
    struct hf_tls_context *context;
    struct hf_listener *listener;
    struct hf_tls_door door;
    pthread_t thread;
};

/* A browser and the HTTP server; NULL: gone. */
struct visit {
    struct hf_stream *ends[2];
};

/* ---- from one to the other ---------------------------------------------------------------------------- */

static struct hf_stream *other_of(const struct visit *v, const struct hf_stream *s)
{
    return v->ends[v->ends[0] == s];
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_stream *other = other_of(s->data, s);

    if (other == NULL)
        return;
    (void)hf_stream_write(other, bytes, n);
    if (hf_stream_queued(other) > WAITING_BYTES)
        hf_stream_read_stop(s);
}

static void on_drain(struct hf_stream *s)
{
    struct hf_stream *other = other_of(s->data, s);

    if (other != NULL)
        hf_stream_read_start(other);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct visit *v = s->data;
    struct hf_stream *other = other_of(v, s);

    (void)rc;
    v->ends[v->ends[1] == s] = NULL;
    if (other != NULL)
        hf_stream_close(other, true);
    else
        hf_free(v);
}

static const struct hf_stream_events events = {.on_data = on_data, .on_drain = on_drain, .on_close = on_close};

static void on_secured(void *data, struct hf_stream *s)
{
    struct hf_https *h = data;
    struct visit *v = hf_calloc(1, sizeof *v);
    char address[HF_ADMIN_ADDRESS_BYTES];
    int pair[2];

    hf_stream_name(s, true, address, sizeof address);
    v->ends[0] = s;
    s->events = &events;
    s->data = v;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0) {
        hf_stream_close(s, false);
        return;
    }
    v->ends[1] = hf_uv_adopt(h->env, pair[0], &events, v);
    hf_admin_take(h->admin, pair[1], address);
}

static void on_connected(void *data, struct hf_stream *s)
{
    struct hf_https *h = data;

    hf_tls_door_take(&h->door, s, hf_slice(NULL, 0));
}

static const struct hf_listener_events connected_events = {on_connected}, secured_events = {on_secured};

/* ---- life --------------------------------------------------------------------------------------------- */

struct change {
    struct hf_https *https;
    struct hf_tls_context *context;
};

static void on_change(void *arg)
{
    struct change *c = arg;

    hf_tls_context_drop(c->https->context);
    c->https->context = c->https->door.context = c->context;
    hf_free(c);
}

void hf_https_use(struct hf_https *h, struct hf_tls_context *cx)
{
    struct change *c = hf_calloc(1, sizeof *c);

    c->https = h;
    c->context = hf_tls_context_share(cx);
    hf_uv_call(h->env, on_change, c);
}

static void *https_main(void *arg)
{
    struct hf_https *h = arg;

    pthread_setname_np(pthread_self(), "hf-https");
    hf_uv_env_run(h->env);
    return NULL;
}

static void release(struct hf_https *h)
{
    if (h->listener != NULL)
        h->env->listener_close(h->env, h->listener);
    hf_tls_door_close(&h->door);
    hf_tls_close(h->tls);
    if (h->env != NULL)
        hf_uv_env_close(h->env);
    hf_tls_context_drop(h->context);
    hf_free(h);
}

int hf_https_open(const char *address, struct hf_tls_context *cx, struct hf_admin *admin, struct hf_stats *stats,
                  struct hf_https **out, char *why, size_t why_size)
{
    struct hf_https *h = hf_calloc(1, sizeof *h);
    int rc = hf_uv_env_open(&h->env);

    h->admin = admin;
    h->context = hf_tls_context_share(cx);
    if (rc == 0)
        rc = hf_tls_open(h->env, stats, &h->tls);
    h->door = (struct hf_tls_door){
        .tls = h->tls,
        .context = cx,
        .events = &secured_events,
        .data = h,
        .plain_reply = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"
                       "This port requires TLS: use https://\n"};
    if (rc == 0)
        rc = h->env->listen(h->env, address, &connected_events, h, &h->listener);
    if (rc == 0 && pthread_create(&h->thread, NULL, https_main, h) != 0)
        rc = HF_E_LIMIT;
    if (rc != 0) {
        snprintf(why, why_size, "cannot listen for HTTPS on %s: %s", address, hf_strerror(rc));
        release(h);
        return rc;
    }
    *out = h;
    return 0;
}

static void on_stop(void *arg)
{
    hf_uv_env_stop(((struct hf_https *)arg)->env);
}

void hf_https_close(struct hf_https *h)
{
    if (h == NULL)
        return;
    hf_uv_call(h->env, on_stop, h);
    pthread_join(h->thread, NULL);
    release(h);
}
