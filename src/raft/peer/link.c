/* link.c: one stream between two nodes: input, output and keepalives. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/payer.h"
#include "base/util.h"
#include "peer/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* A partly received message of at least this size counts as progress (on_progress). */
#define LARGE_BYTES 4096u

/* ---- life cycle ---------------------------------------------------------------------------------- */

static void flush_cb(struct hf_task *task)
{
    hf_link_flush(task->data);
}

static void timer_cb(struct hf_timer *timer);

struct hf_link *hf_link_new(struct hf_peers *p, bool is_dialed)
{
    struct hf_link *link = hf_calloc(1, sizeof(*link));

    link->p = p;
    link->is_dialed = is_dialed;
    link->state = is_dialed ? LINK_CONNECTING : LINK_HELLO;
    link->timer.data = link;
    link->timer.cb = timer_cb;
    link->timer.is_lax = link->p->config.keepalive_ms > 2 * HF_TIMER_SLACK_MS; /* see is_late in tick() */
    link->flush.data = link;
    link->flush.cb = flush_cb;
    hf_frame_reader_init(&link->reader, HF_HELLO_BYTES_MAX, p->config.message_bytes_max);
    return link;
}

static void pop_queued(struct hf_link *link)
{
    struct hf_queued *m = link->queue_head;

    link->queue_head = m->next;
    if (link->queue_head == NULL)
        link->queue_tail = NULL;
    link->queue_bytes -= sizeof(*m) + (m->len - m->sent);
    if (m->loan.release != NULL)
        m->loan.release(m->loan.data);
    hf_free(m);
}

void hf_link_free(struct hf_link *link)
{
    HF_ASSERT(link->stream == NULL);
    while (link->queue_head != NULL)
        pop_queued(link);
    HF_ASSERT(link->queue_bytes == 0);
    hf_frame_reader_free(&link->reader);
    hf_buf_free(&link->out);
    hf_buf_free(&link->hellos);
    hf_free(link);
}

void hf_link_detach(struct hf_link *link, bool flush)
{
    struct hf_env *env = link->p->env;
    struct hf_stream *s = link->stream;

    env->timer_stop(env, &link->timer);
    env->unpost(env, &link->flush);
    if (s == NULL)
        return;
    if (flush && link->state != LINK_CONNECTING && link->out.len != 0)
        (void)hf_stream_write(s, link->out.data, link->out.len);
    link->stream = NULL;
    s->events = &hf_stream_ignored;
    s->data = NULL;
    hf_stream_close(s, flush);
}

/* ---- output -------------------------------------------------------------------------------------- */

/* Writes the output buffer, and then the rest of its last frame. */
static void write_out(struct hf_link *link, struct hf_slice rest)
{
    if (link->out.len == 0)
        return;
    /* After HF_E_CLOSED, on_close follows and ends the link. */
    (void)hf_stream_write_two(link->stream, hf_buf_slice(&link->out), rest);
    hf_counter_add(link->p->stats[link->channel].bytes_sent, link->out.len + rest.len);
    link->out.len = 0;
    link->has_sent = true;
}

/* Writes the next frame of the oldest queued message. A loan goes to the stream without a copy. */
static void write_queued(struct hf_link *link)
{
    struct hf_queued *m = link->queue_head;
    size_t left = m->len - m->sent;
    size_t n = left < HF_PEER_FRAME_BYTES ? left : HF_PEER_FRAME_BYTES;
    size_t n_own = m->len - m->loan.bytes.len, end = m->sent + n;
    size_t middle = n_own < m->sent ? m->sent : n_own > end ? end : n_own;
    unsigned flags = (m->sent != 0 ? HF_FRAME_CONTINUED : 0u) | (n < left ? HF_FRAME_MORE : 0u);
    struct hf_slice parts[2] = {{0}};

    if (m->sent < middle)
        parts[0] = hf_slice(m->bytes + m->sent, middle - m->sent);
    if (middle < end)
        parts[1] = hf_slice(m->loan.bytes.ptr + (middle - n_own), end - middle);
    hf_frame_put_before(&link->out, m->type, (uint8_t)flags, link->sequence++, parts, 1, parts[1]);
    write_out(link, parts[1]);
    m->sent += n;
    link->queue_bytes -= n;
    if (m->sent == m->len)
        pop_queued(link);
}

void hf_link_flush(struct hf_link *link)
{
    if (link->state == LINK_CONNECTING || link->state == LINK_DEAD)
        return;
    write_out(link, hf_slice(NULL, 0));
    while (link->queue_head != NULL && hf_stream_queued(link->stream) < HF_LINK_WINDOW_BYTES)
        write_queued(link);
    if (link->out.cap > HF_LINK_OUT_KEEP_BYTES)
        hf_buf_free(&link->out);
}

void hf_link_send_own(struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    if (link->sequence == 0 && link->state == LINK_HELLO)
        hf_frame_put_preface(&link->out);
    hf_frame_put(&link->out, type, 0, link->sequence++, &payload, 1);
    hf_link_flush(link);
}

size_t hf_link_queued(const struct hf_link *link)
{
    if (link->stream == NULL)
        return 0;
    return link->out.len + link->queue_bytes + hf_stream_queued(link->stream);
}

static void enqueue(struct hf_link *link, uint8_t type, const struct hf_slice *parts, size_t n, size_t len)
{
    struct hf_queued *m = hf_malloc(sizeof(*m) + len);
    size_t at = 0;

    *m = (struct hf_queued){.type = type, .len = len};
    for (size_t i = 0; i < n; i++) {
        if (parts[i].len != 0)
            memcpy(m->bytes + at, parts[i].ptr, parts[i].len);
        at += parts[i].len;
    }
    if (link->queue_tail != NULL)
        link->queue_tail->next = m;
    else
        link->queue_head = m;
    link->queue_tail = m;
    link->queue_bytes += sizeof(*m) + len;
}

/* Each channel has its own limits, so that a full one does not affect the others. */
uint64_t hf_link_message_bytes_max(const struct hf_link *link)
{
    uint64_t max = link->p->config.message_bytes_max;

    switch (link->channel) {
    case HF_CHANNEL_STATE:
        return hf_min_u64(max, HF_PEER_STATE_MESSAGE_BYTES_MAX);
    case HF_CHANNEL_JOIN:
        return hf_min_u64(max, HF_PEER_JOIN_MESSAGE_BYTES_MAX);
    case HF_CHANNEL_RAFT:
    case HF_CHANNEL_PROXY:
    case HF_CHANNEL_SHARD:
    case HF_CHANNELS:
        break;
    }
    return max;
}

static uint64_t queue_bytes_max(const struct hf_link *link)
{
    uint64_t max = link->p->config.queue_bytes_max;

    switch (link->channel) {
    case HF_CHANNEL_STATE:
        return hf_min_u64(max, HF_PEER_STATE_QUEUE_BYTES_MAX);
    case HF_CHANNEL_JOIN:
        return hf_min_u64(max, HF_PEER_JOIN_QUEUE_BYTES_MAX);
    case HF_CHANNEL_RAFT:
    case HF_CHANNEL_PROXY:
    case HF_CHANNEL_SHARD:
    case HF_CHANNELS:
        break;
    }
    return max;
}

/* Whether a message of len bytes would exceed its queue limit. */
static bool is_full(const struct hf_link *link, bool urgent, size_t len)
{
    size_t queued = hf_link_queued(link);

    len += HF_FRAME_HEADER_BYTES;
    /* An urgent message waits only for the bytes in the stream, not for the queue. Queued bulk data, however large,
     * must not block a heartbeat. */
    if (urgent)
        return queued - link->queue_bytes + len > HF_LINK_URGENT_QUEUE_MAX;
    return !hf_queue_takes(queued, len, queue_bytes_max(link));
}

/* If this returns 0, the message has been counted and the caller must queue it. */
static int admit(struct hf_link *link, uint8_t type, bool urgent, size_t len)
{
    struct hf_peers *p = link->p;
    struct channel_stats *stats = &p->stats[link->channel];

    HF_ASSERT(type <= HF_PEER_TYPE_MAX);
    if (link->state != LINK_UP)
        return HF_E_CLOSED;
    if (len > hf_link_message_bytes_max(link))
        return HF_E_LIMIT;
    if (is_full(link, urgent, len)) {
        hf_counter_add(stats->dropped, 1);
        return HF_E_BUSY;
    }
    hf_counter_add(stats->messages_sent, 1);
    p->env->post(p->env, &link->flush);
    return 0;
}

int hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    size_t len = 0;
    int rc;

    for (size_t i = 0; i < n; i++)
        len += parts[i].len;
    urgent = urgent && len <= HF_LINK_URGENT_MAX;
    rc = admit(link, type, urgent, len);
    if (rc != 0)
        return rc;
    if (urgent)
        hf_frame_put(&link->out, type, HF_FRAME_URGENT, link->sequence++, parts, n);
    else if (link->queue_head == NULL && len <= HF_PEER_FRAME_BYTES &&
             hf_link_queued(link) + len <= HF_LINK_WINDOW_BYTES)
        hf_frame_put(&link->out, type, 0, link->sequence++, parts, n);
    else
        enqueue(link, type, parts, n, len);
    return 0;
}

int hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan)
{
    int rc = admit(link, type, false, head.len + loan->bytes.len);

    if (rc != 0)
        return rc;
    enqueue(link, type, &head, 1, head.len);
    link->queue_tail->loan = *loan;
    link->queue_tail->len += loan->bytes.len;
    link->queue_bytes += loan->bytes.len;
    return 0;
}

/* ---- input --------------------------------------------------------------------------------------- */

static void take_message(struct hf_link *link, const struct hf_frame_message *m)
{
    struct hf_peers *p = link->p;

    if (m->type == HF_FRAME_REFUSE && (link->is_dialed || link->state != LINK_HELLO)) {
        hf_link_was_refused(link, m->payload);
        return;
    }
    if (link->state != LINK_UP && hf_link_greet(link, m))
        return;
    if (m->type == HF_FRAME_HELLO || m->type == HF_FRAME_REFUSE || m->type == HF_FRAME_PROOF) {
        hf_peers_end_link(link, false, "invalid handshake message");
        return;
    }
    if (link->state != LINK_UP || m->type == HF_FRAME_KEEPALIVE)
        return;
    if (m->type == HF_FRAME_CHALLENGE || m->type == HF_FRAME_ALIVE) {
        hf_link_take_challenge(link, m);
        return;
    }
    hf_counter_add(p->stats[link->channel].messages_received, 1);
    if (link->channel == HF_CHANNEL_SHARD)
        p->shard_events.on_message(p->shard_events.data, link, m->type, m->payload);
    else
        p->events.on_message(p->events.data, link, m->type, m->payload);
}

struct hf_buf *hf_link_message_block(struct hf_link *link)
{
    return link->reader.is_bulk_spent ? &link->reader.bulk : NULL;
}

static void take_input(struct hf_link *link, const uint8_t *bytes, size_t n)
{
    struct hf_peers *p = link->p;
    struct hf_frame_message m;
    bool has_message = false;
    int rc;

    link->heard_ms = p->env->boot_ms(p->env);
    if (hf_link_becomes_encrypted(link, hf_slice(bytes, n)))
        return;
    link->has_input = true;
    hf_link_extend_tenure(link);
    hf_counter_add(p->stats[link->channel].bytes_received, n);
    hf_frame_reader_input(&link->reader, hf_slice(bytes, n));
    for (;;) {
        rc = hf_frame_reader_next(&link->reader, &m);
        if (rc != 1)
            break;
        has_message = true;
        take_message(link, &m);
        /* A dead link remains allocated until the reaper runs, but must process no further input. */
        if (link->state == LINK_DEAD)
            return;
    }
    if (rc == HF_E_VERSION && !link->is_dialed) {
        /* No frame can be exchanged, but our preface shows the other side which version is supported. */
        hf_frame_put_preface(&link->out);
        hf_peers_end_link(link, true, link->reader.error);
    } else if (rc != 0) {
        hf_peers_end_link(link, false, link->reader.error);
    } else if (link->state == LINK_UP && !has_message && link->channel != HF_CHANNEL_SHARD &&
               hf_frame_reader_midway(&link->reader) >= LARGE_BYTES) {
        p->events.on_progress(p->events.data, link);
    }
}

/* The sender's windows limit this memory. */
static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    uint32_t former = hf_payer_use(HF_PAYER_NODE);

    take_input(s->data, bytes, n);
    (void)hf_payer_use(former);
}

static void on_open(struct hf_stream *s)
{
    struct hf_link *link = s->data;
    struct hf_env *env = link->p->env;

    HF_ASSERT(link->state == LINK_CONNECTING);
    link->state = LINK_HELLO;
    link->dial->is_port_closed = false;
    env->timer_start(env, &link->timer, link->p->config.handshake_timeout_ms);
    hf_link_send_hello(link);
}

static void on_drain(struct hf_stream *s)
{
    hf_link_flush(s->data);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_link *link = s->data;
    const char *why = hf_tls_is_stream(s) ? hf_tls_stream_why(s) : "";

    link->stream = NULL; /* freed when we return */
    link->is_port_closed = link->state == LINK_CONNECTING && rc == HF_E_REFUSED;
    /* In TLS 1.3, the dialer learns only after its handshake that its certificate was refused. */
    link->has_tls_failed = *why != '\0' && (rc == HF_E_PERM || link->state == LINK_HELLO);
    if (*why == '\0' || link->is_port_closed)
        why = rc == 0 ? "the other side closed it" : hf_strerror(rc);
    hf_peers_end_link(link, false, why);
}

const struct hf_stream_events hf_link_stream_events = {
    .on_open = on_open, .on_data = on_data, .on_drain = on_drain, .on_close = on_close};

void hf_link_accepted(struct hf_link *link, struct hf_stream *s)
{
    struct hf_env *env = link->p->env;

    link->stream = s;
    s->events = &hf_link_stream_events;
    s->data = link;
    env->timer_start(env, &link->timer, link->p->config.handshake_timeout_ms);
}

/* Runs every keepalive_ms on a link that is up. */
static void tick(struct hf_link *link)
{
    struct hf_peers *p = link->p;
    uint64_t now = p->env->boot_ms(p->env), keepalive_ms = hf_link_patience(link) * p->config.keepalive_ms;
    /* If this process was stalled, input from that time is still unread, so check for silence at the next tick. */
    bool is_late = now - link->ticked_ms > 2 * keepalive_ms;

    link->ticked_ms = now;
    if (!is_late && now - link->heard_ms >= hf_link_patience(link) * p->config.silence_max_ms) {
        hf_peers_end_link(link, false, "silent");
        return;
    }
    /* Bytes that are waiting in the stream will serve as a keepalive. */
    if (!link->has_sent && hf_stream_queued(link->stream) == 0)
        hf_link_send_own(link, HF_FRAME_KEEPALIVE, hf_slice(NULL, 0));
    link->has_sent = false;
    p->env->timer_start(p->env, &link->timer, keepalive_ms);
}

static void timer_cb(struct hf_timer *timer)
{
    struct hf_link *link = timer->data;

    if (link->state == LINK_UP)
        tick(link);
    else
        hf_peers_end_link(link, false,
                          link->state == LINK_CONNECTING ? "name lookup timed out" : "handshake timed out");
}

/* ---- accessors ----------------------------------------------------------------------------------- */

uint64_t hf_link_node_id(const struct hf_link *link)
{
    return link->node_id;
}

enum hf_channel hf_link_channel(const struct hf_link *link)
{
    return link->channel;
}

bool hf_link_is_dialed(const struct hf_link *link)
{
    return link->is_dialed;
}

const struct hf_hello *hf_link_hello(const struct hf_link *link)
{
    return &link->theirs;
}

uint64_t hf_link_silence_ms(const struct hf_link *link)
{
    return link->p->env->boot_ms(link->p->env) - link->heard_ms;
}

void hf_link_exempt(struct hf_link *link)
{
    link->is_exempt = true;
}

void hf_link_set_data(struct hf_link *link, void *data)
{
    link->data = data;
}

void *hf_link_data(const struct hf_link *link)
{
    return link->data;
}

void hf_link_close(struct hf_link *link)
{
    hf_peers_end_link(link, false, "closed by its owner");
}
