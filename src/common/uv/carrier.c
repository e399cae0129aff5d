/* carrier.c: a connection on its I/O thread. It passes the input of the wire (the socket, or the layer above it)
 * through the codec to the proxy, and carries out the proxy's events. See link.h.
 *
 * After writes, a link is *settled*: the carrier publishes how much output the kernel has accepted. That happens in a
 * task after those of the wire, because TLS holds small writes until its own task. */
#include "uv/link.h"

/* libuv does not report the progress of a long write, but owners use it to detect a client that has stopped reading. */
#define REFRESH_MS 100

static void send_event(struct hf_io_link *link, hf_uv_event_fn *run, void *ptr, size_t n)
{
    hf_uv_send(&link->carrier.thread->to_loop, run, link, ptr, n);
}

static struct hf_env *env_of(const struct hf_io_link *link)
{
    return &link->carrier.thread->e->env;
}

/* ---- output -------------------------------------------------------------------------------------- */

static void settle_later(struct hf_io_link *link)
{
    struct hf_io_carrier *c = &link->carrier;
    struct hf_io_thread *t = c->thread;
    struct hf_env *env = env_of(link);

    if (link->fd < 0)
        return;
    if (!c->is_unsettled) {
        c->is_unsettled = true;
        c->next_unsettled = t->unsettled;
        t->unsettled = link;
    }
    if (t->settle.next != NULL) /* moves it to the end */
        env->unpost(env, &t->settle);
    env->post(env, &t->settle);
}

static void settle(struct hf_io_link *link)
{
    struct hf_io_carrier *c = &link->carrier;
    size_t queued = hf_stream_queued(c->wire);

    c->settled = c->written;
    atomic_store_explicit(&link->passed, c->settled - queued, memory_order_release);
    if (queued == 0 && c->owes_drain) {
        c->owes_drain = false;
        send_event(link, hf_io_proxy_drained, NULL, c->settled);
    } else if (queued != 0 && !hf_timer_is_active(&c->refresh)) {
        env_of(link)->timer_start(env_of(link), &c->refresh, REFRESH_MS);
    }
}

void hf_io_carrier_settle(struct hf_task *task)
{
    struct hf_io_thread *t = task->data;
    struct hf_io_link *link;

    while ((link = t->unsettled) != NULL) {
        t->unsettled = link->carrier.next_unsettled;
        link->carrier.is_unsettled = false;
        if (link->fd >= 0)
            settle(link);
    }
}

static void on_refresh(struct hf_timer *timer)
{
    settle_later(timer->data);
}

static void note_written(struct hf_io_link *link, size_t n)
{
    link->carrier.written += n;
    settle_later(link);
}

void hf_io_carrier_write(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    if (link->fd >= 0 && hf_stream_write(link->carrier.wire, ptr, n) == 0)
        note_written(link, n);
}

void hf_io_carrier_give(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;
    struct hf_buf bytes = {.data = ptr, .len = n, .cap = n};

    if (link->fd >= 0 && hf_stream_give(link->carrier.wire, &bytes) == 0)
        note_written(link, n);
    hf_buf_free(&bytes);
}

void hf_io_carrier_send(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    if (link->fd < 0)
        hf_codec_discard(link->carrier.codec, ptr);
    else if (hf_codec_output(link->carrier.codec, ptr) == 0)
        note_written(link, n);
}

void hf_io_carrier_drain(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    (void)n;
    link->carrier.owes_drain = true;
    settle_later(link);
}

static void on_drain(struct hf_stream *s)
{
    hf_io_carrier_drain(s->data, NULL, 0);
}

void hf_io_carrier_probe(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    (void)n;
    if (link->fd >= 0)
        (void)hf_stream_unconfirmed(link->carrier.wire);
}

/* ---- input --------------------------------------------------------------------------------------- */

static void update_reading(struct hf_io_link *link)
{
    struct hf_io_carrier *c = &link->carrier;
    bool is_throttled = c->is_stopped || c->lent >= HF_IO_CREDIT_BYTES;

    if (is_throttled == c->is_throttled || c->wire == NULL)
        return;
    c->is_throttled = is_throttled;
    if (c->codec != NULL)
        hf_codec_throttle(c->codec, is_throttled);
    else
        (is_throttled ? hf_stream_read_stop : hf_stream_read_start)(c->wire);
}

void hf_io_carrier_start(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    link->carrier.is_stopped = false;
    link->carrier.lent -= n;
    update_reading(link);
}

void hf_io_carrier_stop(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    (void)n;
    link->carrier.is_stopped = true;
    update_reading(link);
}

static void emit(struct hf_stream_codec *codec, struct hf_message *m)
{
    struct hf_io_link *link = codec->carrier;
    size_t credit;

    if (m == NULL) {
        send_event(link, hf_io_proxy_end, NULL, 0);
        return;
    }
    credit = m->bytes + sizeof *m;
    link->carrier.lent += credit;
    send_event(link, hf_io_proxy_message, m, credit);
    update_reading(link);
}

void hf_io_carrier_attach(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;
    struct hf_stream_codec *codec = ptr;

    (void)n;
    link->carrier.codec = codec;
    codec->wire = link->carrier.wire;
    codec->emit = emit;
    codec->carrier = link;
    codec->is_throttled = link->carrier.is_throttled;
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_io_link *link = s->data;
    struct hf_io_carrier *c = &link->carrier;

    if (c->codec != NULL) {
        hf_codec_input(c->codec, bytes, n);
        return;
    }
    c->lent += n;
    hf_uv_send_bytes(&c->thread->to_loop, hf_io_proxy_data, link, bytes, n);
    update_reading(link);
}

static void on_end(struct hf_stream *s)
{
    struct hf_io_link *link = s->data;

    if (link->carrier.codec != NULL)
        hf_codec_end(link->carrier.codec);
    else
        send_event(link, hf_io_proxy_end, NULL, 0);
}

/* ---- life ---------------------------------------------------------------------------------------- */

void hf_io_carrier_close(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    if (link->carrier.wire != NULL)
        hf_stream_close(link->carrier.wire, n != 0);
}

void hf_io_carrier_reset(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;

    (void)ptr;
    (void)n;
    if (link->carrier.wire != NULL)
        hf_stream_reset(link->carrier.wire);
}

/* Output that has not been settled may still be in the layer, so it counts as unconfirmed. */
static void on_socket_closing(struct hf_uv_watch *watch, size_t unconfirmed)
{
    struct hf_io_link *link = HF_CONTAINER_OF(watch, struct hf_io_link, carrier.watch);
    struct hf_io_carrier *c = &link->carrier;

    pthread_mutex_lock(&c->thread->socket_lock);
    link->fd = -1;
    atomic_store_explicit(&link->passed, c->settled - unconfirmed, memory_order_release);
    pthread_mutex_unlock(&c->thread->socket_lock);
    env_of(link)->timer_stop(env_of(link), &c->refresh);
    if (c->wire == NULL) /* the layer has given up */
        send_event(link, hf_io_proxy_closed, NULL, 0);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_io_link *link = s->data;

    link->carrier.wire = NULL;
    send_event(link, hf_io_proxy_closed, NULL, (size_t)-rc);
}

void hf_io_carrier_release(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target, **at = &link->carrier.thread->unsettled;

    (void)ptr;
    (void)n;
    while (link->carrier.is_unsettled && *at != link)
        at = &(*at)->carrier.next_unsettled;
    if (link->carrier.is_unsettled)
        *at = link->carrier.next_unsettled;
    if (link->carrier.codec != NULL)
        link->carrier.codec->ops->free(link->carrier.codec);
    hf_free(link);
}

static const struct hf_stream_events wire_events = {
    .on_data = on_data, .on_drain = on_drain, .on_close = on_close, .on_end = on_end};

/* Reading begins when the proxy's owner has chosen its codec. */
static void take_wire(struct hf_io_link *link, struct hf_stream *s)
{
    s->events = &wire_events;
    s->data = link;
    link->carrier.wire = s;
    update_reading(link);
}

static void on_layer_ready(void *data, struct hf_stream *s)
{
    struct hf_uv_watch *watch = hf_uv_stream_watch_of(s);
    struct hf_io_link *link;

    (void)data;
    if (watch == NULL) {
        s->events = &hf_stream_ignored;
        hf_stream_close(s, false);
        return;
    }
    link = HF_CONTAINER_OF(watch, struct hf_io_link, carrier.watch);
    take_wire(link, s);
    send_event(link, hf_io_proxy_ready, s->tls, 0);
    s->tls = NULL;
}

const struct hf_listener_events hf_io_carrier_layer_events = {.on_accept = on_layer_ready};

void hf_io_carrier_adopt(void *target, void *ptr, size_t n)
{
    struct hf_io_link *link = target;
    struct hf_io_carrier *c = &link->carrier;
    struct stream *st = hf_uv_stream_adopt(c->thread->e, link->fd);

    (void)n;
    c->refresh = (struct hf_timer){.data = link, .cb = on_refresh};
    c->watch.cb = on_socket_closing;
    hf_uv_stream_watch(st, &c->watch);
    hf_io_pace(hf_uv_stream_public(st));
    if (c->layer != NULL)
        c->layer->take(c->layer_state, ptr, hf_uv_stream_public(st));
    else
        take_wire(link, hf_uv_stream_public(st));
    hf_uv_stream_start(st);
}
