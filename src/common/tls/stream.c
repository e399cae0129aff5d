/* stream.c: a TLS stream on top of another stream, after its handshake (see handshake.c).
 *
 *     DIALING -> SHAKING -> OPEN -> ENDING
 *
 * Input passes from the underlying stream directly to OpenSSL, and then to the owner in parts of up to
 * HF_TLS_PART_BYTES. After read_stop, the remaining input waits in `in` and in OpenSSL, and the underlying stream stops
 * reading. Output is encrypted in records as long as the owner's writes, and the underlying stream queues it.
 *
 * on_close is called from the on_close of the underlying stream, so it comes once, last, and never from within a call
 * of the owner. */
#include "tls/internal.h"

#include "base/assert.h"
#include "base/mem.h"

#include <openssl/err.h>
#include <stdio.h>

/* ---- life ---------------------------------------------------------------------------------------- */

static const struct hf_stream_ops stream_ops;

static void on_task(struct hf_task *task)
{
    hf_tls_stream_go_on(task->data);
}

struct hf_tls_stream *hf_tls_stream_new(struct hf_tls *tls, struct hf_tls_context *cx)
{
    struct hf_tls_stream *st = hf_calloc(1, sizeof *st);

    st->pub.ops = &stream_ops;
    st->pub.env = tls->env;
    st->tls = tls;
    st->cx = hf_tls_context_share(cx);
    st->task.data = st;
    st->task.cb = on_task;
    tls->n_streams++;
    return st;
}

static void free_batch(struct hf_tls_batch *b)
{
    hf_buf_free(&b->bytes);
    hf_free(b->parts);
}

void hf_tls_unshare(struct hf_tls *tls)
{
    HF_ASSERT(tls->n_streams > 0);
    if (--tls->n_streams != 0)
        return;
    tls->env->unpost(tls->env, &tls->reader);
    tls->env->unpost(tls->env, &tls->writer);
    hf_tls_family_leave(tls->family);
    free_batch(&tls->got);
    free_batch(&tls->said);
    free_batch(&tls->out);
    hf_free(tls);
}

static void link_ready(struct hf_tls_stream *st)
{
    st->is_ready = true;
    hf_list_append(&st->tls->ready, &st->in_ready);
}

static void unlink_ready(struct hf_tls_stream *st)
{
    if (!st->is_ready)
        return;
    st->is_ready = false;
    hf_list_remove(&st->tls->ready, &st->in_ready);
}

static void write_out(struct hf_tls *tls);

void hf_tls_stream_gone(struct hf_tls_stream *st)
{
    struct hf_tls *tls = st->tls;
    struct hf_gauge *open = st->is_counted ? tls->family->open[SSL_version(st->ssl) >= TLS1_3_VERSION] : NULL;

    if (open != NULL)
        hf_gauge_add(open, -1);
    write_out(tls); /* which may have something of this one */
    if (st->pub.events != NULL)
        st->pub.events->on_close(&st->pub, st->rc);
    hf_tls_shake_free(st->shake);
    SSL_free(st->ssl);
    hf_tls_context_drop(st->cx);
    hf_buf_free(&st->in);
    hf_free(st->pub.tls);
    hf_free(st->why);
    hf_free(st);
    hf_tls_unshare(tls);
}

static void end(struct hf_tls_stream *st, int rc)
{
    hf_tls_shake_leave(st);
    unlink_ready(st);
    st->pub.env->unpost(st->pub.env, &st->task);
    st->state = HF_TLS_ENDING;
    st->rc = rc;
}

void hf_tls_stream_break(struct hf_tls_stream *st, int rc)
{
    if (st->state == HF_TLS_ENDING)
        return;
    end(st, rc);
    write_out(st->tls);
    hf_stream_close(st->pub.under, true);
}

/* The queue of errors belongs to the thread: what another connection has left there would count as this one's. */
static inline void forget_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

/* ---- output -------------------------------------------------------------------------------------- */

/* What stands behind the last part is this stream's. */
static void add_part(struct hf_tls_batch *b, struct hf_tls_stream *st)
{
    if (b->n != 0 && b->parts[b->n - 1].st == st) {
        b->parts[b->n - 1].end = b->bytes.len;
        return;
    }
    if (b->n == b->cap) {
        b->cap = b->cap != 0 ? 2 * b->cap : 64;
        b->parts = hf_realloc(b->parts, b->cap * sizeof *b->parts);
    }
    b->parts[b->n++] = (struct hf_tls_part){st, b->bytes.len};
}

/* OpenSSL may have said something. */
static void note_output(struct hf_tls_stream *st)
{
    struct hf_tls *tls = st->tls;
    const struct hf_tls_batch *out = &tls->out;

    if (out->bytes.len == (out->n != 0 ? out->parts[out->n - 1].end : 0))
        return;
    add_part(&tls->out, st);
    tls->env->post(tls->env, &tls->writer);
}

static void encrypt(struct hf_tls_stream *st, const uint8_t *bytes, size_t n)
{
    while (n > 0) {
        int written;

        forget_errors();
        written = SSL_write(st->ssl, bytes, n < HF_TLS_PART_BYTES ? (int)n : (int)HF_TLS_PART_BYTES);
        note_output(st);
        if (written <= 0) {
            st->has_failed = true;
            return;
        }
        bytes += written;
        n -= (size_t)written;
    }
}

static void write_encrypted(struct hf_tls *tls)
{
    struct hf_tls_batch *out = &tls->out;
    size_t at = 0;

    for (uint32_t i = 0; i < out->n; at = out->parts[i++].end) /* HF_E_CLOSED: on_close is on its way */
        (void)hf_stream_write(out->parts[i].st->pub.under, out->bytes.data + at, out->parts[i].end - at);
    out->n = 0;
    out->bytes.len = 0;
}

static void write_out(struct hf_tls *tls)
{
    struct hf_tls_batch *said = &tls->said;
    uint32_t n = said->n;
    size_t at = 0;

    said->n = 0;
    for (uint32_t i = 0; i < n; at = said->parts[i++].end)
        if (said->parts[i].st->state == HF_TLS_OPEN)
            encrypt(said->parts[i].st, said->bytes.data + at, said->parts[i].end - at);
    said->bytes.len = 0;
    write_encrypted(tls);
    for (uint32_t i = 0; i < n; i++)
        if (said->parts[i].st->has_failed)
            hf_tls_stream_break(said->parts[i].st, HF_E_CONN);
}

void hf_tls_write_out(struct hf_task *task)
{
    write_out(task->data);
}

static int stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_tls_stream *st = hf_tls_of(s);
    struct hf_tls *tls = st->tls;

    if (st->state == HF_TLS_ENDING)
        return HF_E_CLOSED;
    if (st->state != HF_TLS_OPEN) {
        hf_buf_put(&st->shake->early, bytes, n);
        return 0;
    }
    if (n == 0)
        return 0;
    if (n < HF_TLS_SMALL_BYTES && tls->said.bytes.len < HF_TLS_OUT_BYTES) {
        hf_buf_put(&tls->said.bytes, bytes, n);
        add_part(&tls->said, st);
        tls->env->post(tls->env, &tls->writer);
        return 0;
    }
    write_out(tls); /* what was said before */
    for (size_t part; n > 0 && st->state == HF_TLS_OPEN; bytes += part, n -= part) {
        part = n < HF_TLS_PART_BYTES ? n : HF_TLS_PART_BYTES;
        encrypt(st, bytes, part);
        write_encrypted(tls); /* so that the owner learns how much of it is queued */
        if (st->has_failed)
            hf_tls_stream_break(st, HF_E_CONN); /* told by on_close */
    }
    return 0;
}

static size_t stream_queued(struct hf_stream *s)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    return (st->pub.under != NULL ? hf_stream_queued(st->pub.under) : 0) +
           (st->shake != NULL ? st->shake->early.len : 0);
}

static size_t stream_unconfirmed(struct hf_stream *s)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    write_out(st->tls);
    return (st->pub.under != NULL ? hf_stream_unconfirmed(st->pub.under) : 0) +
           (st->shake != NULL ? st->shake->early.len : 0);
}

/* ---- input --------------------------------------------------------------------------------------- */

/* As much as is there and fits. Returns OpenSSL's reason why there is not more, SSL_ERROR_NONE when there may be. */
static int read_part(struct hf_tls_stream *st, size_t *n)
{
    struct hf_tls *tls = st->tls;

    for (*n = 0; *n < sizeof tls->plain;) {
        int rc;

        forget_errors();
        rc = SSL_read(st->ssl, tls->plain + *n, (int)(sizeof tls->plain - *n));
        if (rc <= 0)
            return SSL_get_error(st->ssl, rc);
        *n += (size_t)rc;
        if (st->io.in_len == 0 && SSL_pending(st->ssl) == 0) /* saves the call that would say so */
            return SSL_ERROR_WANT_READ;
    }
    return SSL_ERROR_NONE;
}

/* The other side has said that nothing more comes, which is not the same as an end without a word. */
static void take_end(struct hf_tls_stream *st)
{
    st->has_ended = true;
    if (st->pub.events->on_end != NULL) {
        st->pub.events->on_end(&st->pub);
    } else {
        end(st, 0);
        hf_stream_close(st->pub.under, false);
    }
}

/* In TLS 1.3 a client's handshake is over before the server has seen its certificate. */
static void break_for_openssl(struct hf_tls_stream *st)
{
    char why[256];

    hf_tls_last_error(why, sizeof why);
    st->why = hf_strdup(why);
    hf_tls_stream_break(st, HF_E_CONN);
}

/* Why OpenSSL had nothing more. */
static void take_reason(struct hf_tls_stream *st, int reason)
{
    if (reason == SSL_ERROR_ZERO_RETURN)
        take_end(st);
    else if (reason != SSL_ERROR_NONE && reason != SSL_ERROR_WANT_READ)
        hf_tls_stream_break(st, HF_E_CONN);
}

/* What the owner does not want to have yet is kept. */
static void decrypt(struct hf_tls_stream *st, const uint8_t *bytes, size_t n)
{
    int reason = SSL_ERROR_NONE;

    st->io.in = bytes;
    st->io.in_len = n;
    while (reason == SSL_ERROR_NONE && st->state == HF_TLS_OPEN && !st->is_stopped) {
        size_t len;

        reason = read_part(st, &len);
        note_output(st); /* reading can have something to say, such as new keys */
        if (len != 0)
            st->pub.events->on_data(&st->pub, st->tls->plain, len);
    }
    hf_buf_put(&st->in, st->io.in, st->io.in_len);
    st->io.in_len = 0;
    if (st->state != HF_TLS_OPEN)
        return;
    st->has_more = reason == SSL_ERROR_NONE;
    if (reason == SSL_ERROR_ZERO_RETURN)
        take_end(st);
    else if (reason != SSL_ERROR_NONE && reason != SSL_ERROR_WANT_READ)
        break_for_openssl(st);
}

void hf_tls_stream_go_on(struct hf_tls_stream *st)
{
    struct hf_buf in = st->in;

    st->has_more = st->is_stopped;
    if (st->state != HF_TLS_OPEN || st->is_stopped || st->has_ended)
        return;
    st->in = (struct hf_buf){0};
    decrypt(st, in.data, in.len);
    in.len = 0;
    if (st->in.data == NULL && in.cap <= HF_TLS_KEPT_BYTES)
        st->in = in;
    else
        hf_buf_free(&in);
    if (st->state == HF_TLS_OPEN && !st->is_stopped && !st->has_more)
        hf_stream_read_start(st->pub.under);
}

/* Its whole input, which is short. */
static void read_all(struct hf_tls_stream *st)
{
    struct hf_tls_batch *got = &st->tls->got;

    st->io.in = st->in.data;
    st->io.in_len = st->in.len;
    do {
        int rc;

        hf_buf_reserve(&got->bytes, HF_TLS_SMALL_BYTES);
        forget_errors();
        rc = SSL_read(st->ssl, got->bytes.data + got->bytes.len, HF_TLS_SMALL_BYTES);
        st->reason = rc > 0 ? SSL_ERROR_WANT_READ : SSL_get_error(st->ssl, rc);
        got->bytes.len += rc > 0 ? (size_t)rc : 0;
        if (rc <= 0)
            break;
    } while (st->io.in_len != 0 || SSL_pending(st->ssl) != 0);
    note_output(st);
    add_part(got, st);
    st->in.len = 0;
    if (st->in.cap > HF_TLS_KEPT_BYTES)
        hf_buf_free(&st->in);
}

static void hand_out(struct hf_tls_batch *got)
{
    size_t at = 0;

    for (uint32_t i = 0; i < got->n; at = got->parts[i++].end) {
        struct hf_tls_stream *st = got->parts[i].st;

        if (st->state == HF_TLS_OPEN && got->parts[i].end != at)
            st->pub.events->on_data(&st->pub, got->bytes.data + at, got->parts[i].end - at);
        if (st->state == HF_TLS_OPEN)
            take_reason(st, st->reason);
    }
    got->n = 0;
    got->bytes.len = 0;
}

void hf_tls_read_ready(struct hf_task *task)
{
    struct hf_tls *tls = task->data;
    struct hf_tls_stream *st;

    while ((st = HF_LIST_FIRST(struct hf_tls_stream, &tls->ready, in_ready)) != NULL) {
        unlink_ready(st);
        if (st->is_stopped || st->in.len > HF_TLS_SMALL_BYTES)
            hf_tls_stream_go_on(st);
        else
            read_all(st);
        if (tls->got.bytes.len >= HF_TLS_PART_BYTES || hf_list_is_empty(&tls->ready))
            hand_out(&tls->got);
    }
}

/* Before the end of the stream below is looked at. */
static void read_rest(struct hf_tls_stream *st)
{
    if (!st->is_ready)
        return;
    unlink_ready(st);
    hf_tls_stream_go_on(st);
}

static void stream_read_stop(struct hf_stream *s)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    st->is_stopped = true;
    if (st->state == HF_TLS_OPEN)
        hf_stream_read_stop(st->pub.under);
}

static void stream_read_start(struct hf_stream *s)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    st->is_stopped = false;
    if (st->state != HF_TLS_OPEN)
        return;
    if (st->has_more)
        s->env->post(s->env, &st->task);
    else
        hf_stream_read_start(st->pub.under);
}

/* ---- the stream below ---------------------------------------------------------------------------- */

static void under_open(struct hf_stream *under)
{
    hf_tls_shake_opened(under->data);
}

static void under_data(struct hf_stream *under, const uint8_t *bytes, size_t n)
{
    struct hf_tls_stream *st = under->data;

    if (st->state == HF_TLS_SHAKING) {
        hf_tls_shake_input(st, bytes, n);
        return;
    }
    if (st->state != HF_TLS_OPEN || st->has_ended)
        return;
    if (n > HF_TLS_SMALL_BYTES && !st->is_stopped && !st->has_more && !st->is_ready) {
        decrypt(st, bytes, n);
        return;
    }
    hf_buf_put(&st->in, bytes, n);
    if (!st->is_stopped && !st->has_more && !st->is_ready) {
        link_ready(st);
        st->pub.env->post(st->pub.env, &st->tls->reader);
    }
}

static void under_drain(struct hf_stream *under)
{
    struct hf_tls_stream *st = under->data;

    if (st->state == HF_TLS_OPEN && st->pub.events->on_drain != NULL)
        st->pub.events->on_drain(&st->pub);
}

static void under_end(struct hf_stream *under)
{
    struct hf_tls_stream *st = under->data;

    read_rest(st);
    if (st->state == HF_TLS_SHAKING && st->shake->is_working) /* its last bytes may be an alert with the reason */
        st->shake->has_ended = true;
    else if (st->state == HF_TLS_SHAKING)
        hf_tls_shake_failed(st, HF_E_CONN, "it closed the connection");
    else if (!st->has_ended)
        hf_tls_stream_break(st, HF_E_CONN); /* a cut: more may have been on its way */
}

static void under_close(struct hf_stream *under, int rc)
{
    struct hf_tls_stream *st = under->data;

    read_rest(st);
    if (st->state == HF_TLS_SHAKING)
        hf_tls_shake_failed(st, rc != 0 ? rc : HF_E_CONN, "the connection broke");
    else if (st->state != HF_TLS_ENDING)
        end(st, rc != 0 || st->has_ended ? rc : HF_E_CONN);
    if (st->shake != NULL && st->shake->is_working)
        st->pub.under = NULL; /* the thread's last step ends it */
    else
        hf_tls_stream_gone(st);
}

const struct hf_stream_events hf_tls_under_events = {.on_open = under_open,
                                                     .on_data = under_data,
                                                     .on_drain = under_drain,
                                                     .on_close = under_close,
                                                     .on_end = under_end};

/* ---- the end ------------------------------------------------------------------------------------- */

static void stream_close(struct hf_stream *s, bool flush)
{
    struct hf_tls_stream *st = hf_tls_of(s);
    bool was_open = st->state == HF_TLS_OPEN;

    if (was_open) {
        write_out(st->tls);
        forget_errors();
        (void)SSL_shutdown(st->ssl); /* says that nothing more comes */
        note_output(st);
        write_encrypted(st->tls);
    }
    if (st->state != HF_TLS_ENDING)
        end(st, 0);
    if (st->pub.under != NULL)
        hf_stream_close(st->pub.under, flush && was_open);
}

static void stream_reset(struct hf_stream *s)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    if (st->state != HF_TLS_ENDING)
        end(st, 0);
    write_out(st->tls);
    if (st->pub.under != NULL)
        hf_stream_reset(st->pub.under);
}

static void stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    struct hf_tls_stream *st = hf_tls_of(s);

    if (st->pub.under != NULL)
        hf_stream_name(st->pub.under, peer, out, cap);
    else
        snprintf(out, cap, "%s", "");
}

static const struct hf_stream_ops stream_ops = {.write = stream_write,
                                                .queued = stream_queued,
                                                .unconfirmed = stream_unconfirmed,
                                                .read_stop = stream_read_stop,
                                                .read_start = stream_read_start,
                                                .close = stream_close,
                                                .reset = stream_reset,
                                                .name = stream_name};

/* ---- what is known of the other side ------------------------------------------------------------- */

bool hf_tls_is_stream(const struct hf_stream *s)
{
    return s->tls != NULL || s->ops == &stream_ops;
}

const struct hf_tls_certificate *hf_tls_stream_certificate(const struct hf_stream *s)
{
    return hf_tls_facts_certificate(s->tls);
}

const char *hf_tls_stream_why(const struct hf_stream *s)
{
    const char *why = s->ops == &stream_ops ? ((const struct hf_tls_stream *)(const void *)s)->why : NULL;

    return why != NULL ? why : "";
}

const char *hf_tls_stream_version(const struct hf_stream *s)
{
    return s->tls->version;
}
