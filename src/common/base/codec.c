/* codec.c: the stream that the owner of a codec uses, and the calls of the codec. See codec.h.
 *
 * The stream wraps either the codec's wire, or a proxy that calls the codec on another thread. In both cases messages
 * arrive in `held`, and reading resumes only when all of them have been delivered. */
#include "base/codec.h"

#include "base/assert.h"
#include "base/payer.h"

#define OUT_KEPT_BYTES (256 * 1024)

static thread_local struct hf_buf thread_out;

static struct hf_stream_codec *codec_of(struct hf_stream *s)
{
    return HF_CONTAINER_OF(s, struct hf_stream_codec, stream);
}

static uint32_t use_payer(const struct hf_stream_codec *codec)
{
    return hf_payer_use(atomic_load_explicit(&codec->payer, memory_order_relaxed));
}

/* ---- the codec's side ---------------------------------------------------------------------------- */

/* Only one thread writes a total. */
static void add_to(_Atomic uint64_t *total, size_t n)
{
    atomic_store_explicit(total, atomic_load_explicit(total, memory_order_relaxed) + n, memory_order_relaxed);
}

static void update_wire(struct hf_stream_codec *codec)
{
    bool is_stopped = (codec->is_paused || codec->is_throttled) && !codec->is_reading_ahead;

    (is_stopped ? hf_stream_read_stop : hf_stream_read_start)(codec->wire);
}

void hf_codec_pause(struct hf_stream_codec *codec, bool is_paused)
{
    if (codec->is_paused == is_paused)
        return;
    codec->is_paused = is_paused;
    update_wire(codec);
}

void hf_codec_read_ahead(struct hf_stream_codec *codec, bool is_reading_ahead)
{
    if (codec->is_reading_ahead == is_reading_ahead)
        return;
    codec->is_reading_ahead = is_reading_ahead;
    update_wire(codec);
}

void hf_codec_throttle(struct hf_stream_codec *codec, bool is_throttled)
{
    codec->is_throttled = is_throttled;
    update_wire(codec);
}

void hf_codec_end(struct hf_stream_codec *codec)
{
    codec->has_ended = codec->is_paused;
    if (!codec->is_paused)
        codec->emit(codec, NULL);
}

void hf_codec_input(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n)
{
    uint32_t former = use_payer(codec);

    add_to(&codec->received, n);
    codec->ops->decode(codec, bytes, n);
    (void)hf_payer_use(former);
}

int hf_codec_output(struct hf_stream_codec *codec, struct hf_message *first)
{
    struct hf_buf *out = &thread_out;
    uint32_t former = use_payer(codec);
    int rc = 0;

    codec->ops->encode(codec, first, out);
    if (out->len != 0) {
        add_to(&codec->sent, out->len);
        rc = hf_stream_give(codec->wire, out);
    }
    if (out->cap > OUT_KEPT_BYTES)
        hf_buf_free(out);
    if (codec->has_ended)
        hf_codec_end(codec);
    (void)hf_payer_use(former);
    return rc;
}

void hf_codec_discard(const struct hf_stream_codec *codec, struct hf_message *first)
{
    for (struct hf_message *next; first != NULL; first = next) {
        next = first->next;
        codec->ops->discard(first);
    }
}

void hf_codec_leave_thread(void)
{
    hf_buf_free(&thread_out);
}

/* ---- delivery to the owner ----------------------------------------------------------------------- */

static bool is_inline(const struct hf_stream_codec *codec)
{
    return codec->stream.under->ops->attach == NULL;
}

static void stop_under(struct hf_stream_codec *codec, bool is_stopped)
{
    if (codec->is_under_stopped == is_stopped || codec->is_closed)
        return;
    codec->is_under_stopped = is_stopped;
    if (is_inline(codec))
        hf_codec_throttle(codec, is_stopped);
    else
        (is_stopped ? hf_stream_read_stop : hf_stream_read_start)(codec->stream.under);
}

static void hold(struct hf_stream_codec *codec, struct hf_message *m)
{
    if (m == NULL) {
        codec->is_end_held = true;
    } else if (codec->is_closed) {
        codec->ops->discard(m);
    } else {
        m->next = NULL;
        *codec->held_last = m;
        codec->held_last = &m->next;
        codec->held_bytes += m->bytes;
    }
}

static void deliver(struct hf_stream_codec *codec)
{
    struct hf_stream *s = &codec->stream;
    uint32_t former = use_payer(codec);

    while (codec->held != NULL && !codec->is_stopped) {
        struct hf_message *m = codec->held;

        codec->held = m->next;
        if (codec->held == NULL)
            codec->held_last = &codec->held;
        codec->held_bytes -= m->bytes;
        m->next = NULL;
        s->events->on_message(s, m);
    }
    (void)hf_payer_use(former);
    if (codec->is_stopped || codec->is_closed)
        return;
    stop_under(codec, false);
    if (!codec->is_end_held)
        return;
    codec->is_end_held = false;
    if (s->events->on_end != NULL)
        s->events->on_end(s);
    else
        hf_stream_close(s, false);
}

static void on_task(struct hf_task *task)
{
    deliver(task->data);
}

static void deliver_later(struct hf_stream_codec *codec)
{
    if (!codec->is_stopped && !codec->is_closed && (codec->held != NULL || codec->is_end_held))
        codec->stream.env->post(codec->stream.env, &codec->task);
}

static void shut(struct hf_stream_codec *codec)
{
    codec->is_closed = true;
    codec->stream.env->unpost(codec->stream.env, &codec->task);
    hf_codec_discard(codec, codec->held);
    codec->held = NULL;
    codec->held_bytes = 0;
}

static void under_data(struct hf_stream *under, const uint8_t *bytes, size_t n)
{
    hf_codec_input(under->data, bytes, n);
    deliver(under->data);
}

static void under_message(struct hf_stream *under, struct hf_message *m)
{
    hold(under->data, m);
    deliver(under->data);
}

static void under_end(struct hf_stream *under)
{
    struct hf_stream_codec *codec = under->data;

    if (is_inline(codec))
        hf_codec_end(codec);
    else
        hold(codec, NULL);
    deliver(codec);
}

static void under_drain(struct hf_stream *under)
{
    struct hf_stream *s = &((struct hf_stream_codec *)under->data)->stream;

    if (s->events->on_drain != NULL)
        s->events->on_drain(s);
}

static void under_close(struct hf_stream *under, int rc)
{
    struct hf_stream_codec *codec = under->data;

    shut(codec);
    codec->stream.events->on_close(&codec->stream, rc);
    if (is_inline(codec))
        codec->ops->free(codec);
}

static const struct hf_stream_events under_events = {.on_data = under_data,
                                                     .on_message = under_message,
                                                     .on_end = under_end,
                                                     .on_drain = under_drain,
                                                     .on_close = under_close};

/* ---- the owner's stream -------------------------------------------------------------------------- */

static int stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    return hf_stream_write(s->under, bytes, n);
}

static int stream_give(struct hf_stream *s, struct hf_buf *bytes)
{
    return hf_stream_give(s->under, bytes);
}

static size_t stream_queued(struct hf_stream *s)
{
    return hf_stream_queued(s->under);
}

static size_t stream_peek_queued(struct hf_stream *s)
{
    return hf_stream_peek_queued(s->under);
}

static size_t stream_unconfirmed(struct hf_stream *s)
{
    return hf_stream_unconfirmed(s->under);
}

static void stream_read_stop(struct hf_stream *s)
{
    codec_of(s)->is_stopped = true;
    stop_under(codec_of(s), true);
}

static void stream_read_start(struct hf_stream *s)
{
    struct hf_stream_codec *codec = codec_of(s);

    codec->is_stopped = false;
    if (codec->held == NULL)
        stop_under(codec, false);
    deliver_later(codec);
}

static void stream_close(struct hf_stream *s, bool flush)
{
    shut(codec_of(s));
    hf_stream_close(s->under, flush);
}

static void stream_reset(struct hf_stream *s)
{
    shut(codec_of(s));
    hf_stream_reset(s->under);
}

static void stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    hf_stream_name(s->under, peer, out, cap);
}

static const struct hf_stream_ops stream_ops = {.write = stream_write,
                                                .give = stream_give,
                                                .queued = stream_queued,
                                                .peek_queued = stream_peek_queued,
                                                .unconfirmed = stream_unconfirmed,
                                                .read_stop = stream_read_stop,
                                                .read_start = stream_read_start,
                                                .close = stream_close,
                                                .reset = stream_reset,
                                                .name = stream_name};

struct hf_stream *hf_codec_attach(struct hf_stream_codec *codec, const struct hf_codec_ops *ops, struct hf_stream *s,
                                  const struct hf_stream_events *events, void *data)
{
    *codec = (struct hf_stream_codec){
        .stream = {.ops = &stream_ops, .events = events, .data = data, .env = s->env, .under = s, .tls = s->tls},
        .ops = ops,
        .held_last = &codec->held,
        .task = {.data = codec, .cb = on_task},
        .wire = s,
        .emit = hold};
    s->events = &under_events;
    s->data = codec;
    if (!is_inline(codec))
        s->ops->attach(s, codec);
    return &codec->stream;
}

void hf_codec_set_payer(struct hf_stream *s, uint32_t payer)
{
    atomic_store_explicit(&codec_of(s)->payer, payer, memory_order_relaxed);
}

void hf_codec_send(struct hf_stream *s, struct hf_message *first)
{
    struct hf_stream_codec *codec = codec_of(s);

    if (codec->is_closed) {
        hf_codec_discard(codec, first);
    } else if (is_inline(codec)) {
        (void)hf_codec_output(codec, first); /* on_close follows an error */
        deliver_later(codec);
    } else {
        s->under->ops->send(s->under, first);
    }
}

uint64_t hf_codec_received(struct hf_stream *s)
{
    return atomic_load_explicit(&codec_of(s)->received, memory_order_relaxed);
}

uint64_t hf_codec_sent(struct hf_stream *s)
{
    return atomic_load_explicit(&codec_of(s)->sent, memory_order_relaxed);
}

size_t hf_codec_buffered(struct hf_stream *s)
{
    return codec_of(s)->held_bytes + atomic_load_explicit(&codec_of(s)->kept, memory_order_relaxed);
}
