/* handshake.c: TLS streams up to the end of their handshake. Whenever input arrives, the thread hf-tls performs the
 * next step, which can take a millisecond and so must not run on the loop. During a step, the SSL object belongs to
 * that thread and further input is collected in `in`.
 *
 * Other folders do not see an incoming stream until its handshake has finished and the other side is accepted, so the
 * number of such streams is limited here (see tls.h). */
#include "tls/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>

/* One line of the log for all failures of so long. */
#define FAILURE_LOG_MS 60000u

/* ---- lists --------------------------------------------------------------------------------------- */

static void unlink_silent(struct hf_tls_stream *st)
{
    struct hf_tls_shake *sh = st->shake;

    if (sh->silent_ms == 0)
        return;
    sh->silent_ms = 0;
    hf_list_remove(&st->tls->silent, &sh->in_silent);
}

/* From now on we wait for it. */
static void link_silent(struct hf_tls_stream *st)
{
    struct hf_tls_shake *sh = st->shake;
    struct hf_tls *tls = st->tls;

    if (sh->door == NULL || sh->silent_ms != 0)
        return;
    sh->silent_ms = tls->env->boot_ms(tls->env) + 1; /* never 0 */
    hf_list_append(&tls->silent, &sh->in_silent);
}

static void unlink_door(struct hf_tls_stream *st)
{
    struct hf_tls_shake *sh = st->shake;

    if (sh->door == NULL)
        return;
    hf_list_remove(&sh->door->unfinished, &sh->in_door);
    sh->door = NULL;
    st->tls->n_unfinished--;
    atomic_fetch_sub(&st->tls->family->n_unfinished, 1);
}

void hf_tls_shake_leave(struct hf_tls_stream *st)
{
    if (st->shake == NULL)
        return;
    unlink_silent(st);
    unlink_door(st);
    st->tls->env->timer_stop(st->tls->env, &st->shake->deadline);
}

void hf_tls_shake_free(struct hf_tls_shake *sh)
{
    if (sh == NULL)
        return;
    hf_free(sh->host);
    hf_free(sh->facts);
    hf_buf_free(&sh->early);
    hf_buf_free(&sh->in);
    hf_buf_free(&sh->out);
    hf_free(sh);
}

/* ---- the end of a handshake ------------------------------------------------------------------------ */

/* Counts a failure. Returns the number of failures to log now, which is 0 if the last line is recent. */
static uint64_t count_failure(struct hf_tls *tls, bool is_incoming)
{
    struct hf_tls_failures *f = is_incoming ? &tls->family->incoming_failures : &tls->family->outgoing_failures;
    uint64_t now_ms, n = 0;

    pthread_mutex_lock(&tls->family->lock);
    now_ms = tls->env->boot_ms(tls->env);
    f->n++;
    if (f->logged == 0 || now_ms - f->logged_ms >= FAILURE_LOG_MS) {
        n = f->n - f->logged;
        f->logged = f->n;
        f->logged_ms = now_ms;
    }
    pthread_mutex_unlock(&tls->family->lock);
    return n;
}

static void log_failure(struct hf_tls_stream *st, const char *why)
{
    bool is_incoming = st->shake->is_incoming;
    uint64_t n = count_failure(st->tls, is_incoming);
    char name[64];

    if (n == 0)
        return;
    hf_stream_name(st->pub.under, true, name, sizeof name);
    HF_LOG_WARN("tls",
                is_incoming ? "TLS handshake of an incoming connection failed"
                            : "TLS handshake of an outgoing connection failed",
                "addr=%s reason=\"%s\" connections=%" PRIu64, name, why, n);
}

void hf_tls_shake_failed(struct hf_tls_stream *st, int rc, const char *why)
{
    const struct hf_tls_door *door;
    char name[64] = "";

    if (st->state == HF_TLS_ENDING)
        return;
    door = st->shake->door;
    hf_counter_add(st->tls->family->failed, 1);
    log_failure(st, why);
    if (rc == HF_E_PERM && door != NULL && door->on_refusal != NULL) {
        hf_stream_name(st->pub.under, true, name, sizeof name);
        door->on_refusal(door->data, name, why);
    }
    st->why = hf_strdup(why);
    hf_tls_stream_break(st, rc);
}

static void on_deadline(struct hf_timer *timer)
{
    hf_tls_shake_failed(timer->data, HF_E_TIMEOUT, "the handshake timed out");
}

static bool is_welcome(struct hf_tls_stream *st, char *why, size_t why_size)
{
    const struct hf_tls_judge *judge = &st->shake->judge;

    snprintf(why, why_size, "its certificate is not the expected one");
    return judge->cb == NULL || judge->cb(judge->data, hf_tls_facts_certificate(st->shake->facts), why, why_size);
}

/* The owner may close the stream in each of the calls. */
static void finish(struct hf_tls_stream *st)
{
    struct hf_tls *tls = st->tls;
    struct hf_tls_shake *sh = st->shake;
    struct hf_tls_door *door = sh->door;
    int version = SSL_version(st->ssl) >= TLS1_3_VERSION;
    char why[256];

    if (!is_welcome(st, why, sizeof why)) {
        hf_tls_shake_failed(st, HF_E_PERM, why);
        return;
    }
    hf_tls_shake_leave(st);
    hf_buf_put(&sh->in, st->in.data, st->in.len); /* what came behind the handshake, in order */
    hf_buf_free(&st->in);
    st->in = sh->in;
    sh->in = (struct hf_buf){0};
    st->io.out = &tls->out.bytes;
    st->pub.tls = sh->facts;
    sh->facts = NULL;
    st->state = HF_TLS_OPEN;
    st->shake = NULL;
    st->is_counted = true;
    hf_counter_add(tls->family->finished[version], 1);
    hf_gauge_add(tls->family->open[version], 1);
    if (door != NULL) {
        door->events->on_accept(door->data, &st->pub);
        HF_ASSERT(st->pub.events != NULL);
    } else {
        if (sh->early.len != 0)
            (void)hf_stream_write(&st->pub, sh->early.data, sh->early.len);
        if (st->state == HF_TLS_OPEN && st->pub.events->on_open != NULL)
            st->pub.events->on_open(&st->pub);
    }
    hf_tls_stream_go_on(st);
    hf_tls_shake_free(sh);
}

/* ---- steps ----------------------------------------------------------------------------------------- */

static bool make_ssl(struct hf_tls_stream *st)
{
    const char *host = st->shake->host;
    SSL *ssl = st->ssl = SSL_new(st->cx->ssl);

    if (ssl == NULL || !hf_tls_bio_attach(ssl, st->tls->family->bio, &st->io))
        return false;
    if (st->shake->is_incoming) {
        static const int modes[] = {[HF_TLS_ASKS_NOT] = SSL_VERIFY_NONE,
                                    [HF_TLS_ASKS] = SSL_VERIFY_PEER,
                                    [HF_TLS_REQUIRES] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT};

        SSL_set_verify(ssl, modes[st->cx->asking], NULL);
        SSL_set_accept_state(ssl);
        return true;
    }
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_connect_state(ssl);
    if (host == NULL)
        return true;
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1) /* an address */
        return true;
    return SSL_set1_host(ssl, host) == 1 && SSL_set_tlsext_host_name(ssl, host) == 1;
}

static void tell_failure(const SSL *ssl, char *out, size_t cap)
{
    long verified = SSL_get_verify_result(ssl);

    if (verified != X509_V_OK)
        snprintf(out, cap, "its certificate is refused: %s", X509_verify_cert_error_string(verified));
    else
        hf_tls_last_error(out, cap);
}

static enum hf_tls_result shake(struct hf_tls_stream *st)
{
    struct hf_tls_shake *sh = st->shake;
    int rc;

    ERR_clear_error();
    if (st->ssl == NULL && !make_ssl(st)) {
        hf_tls_last_error(sh->why, sizeof sh->why);
        return HF_TLS_FAILED;
    }
    rc = SSL_do_handshake(st->ssl);
    if (rc != 1 && SSL_get_error(st->ssl, rc) == SSL_ERROR_WANT_READ)
        return HF_TLS_MORE;
    if (rc != 1) {
        tell_failure(st->ssl, sh->why, sizeof sh->why);
        return HF_TLS_FAILED;
    }
    sh->facts = hf_tls_facts_new(st->ssl);
    return HF_TLS_DONE;
}

static void run_step(struct hf_job *job)
{
    struct hf_tls_stream *st = job->data;
    struct hf_tls_shake *sh = st->shake;

    if (st->tls->is_closed) /* hf_tls_close is waiting, possibly for a thousand steps */
        return;
    st->io = (struct hf_tls_io){sh->in.data, sh->in.len, &sh->out};
    sh->result = shake(st);
    hf_buf_consume(&sh->in, sh->in.len - st->io.in_len);
    st->io.in_len = 0;
}

static void begin_step(struct hf_tls_stream *st)
{
    struct hf_tls_shake *sh = st->shake;

    unlink_silent(st);
    hf_buf_put(&sh->in, st->in.data, st->in.len);
    st->in.len = 0;
    sh->is_working = true;
    st->tls->env->executor_submit(st->tls->env, st->tls->executor, &sh->job);
}

static void on_step(struct hf_job *job)
{
    struct hf_tls_stream *st = job->data;
    struct hf_tls_shake *sh = st->shake;
    bool has_ended = sh->has_ended;

    sh->is_working = false;
    if (st->pub.under == NULL) { /* it ended meanwhile */
        hf_tls_stream_gone(st);
        return;
    }
    if (st->state == HF_TLS_ENDING)
        return;
    if (sh->out.len != 0) /* HF_E_CLOSED: on_close is on its way */
        (void)hf_stream_write(st->pub.under, sh->out.data, sh->out.len);
    sh->out.len = 0;
    if (st->tls->is_closed) {
        hf_tls_stream_break(st, HF_E_CANCELED);
    } else if (sh->result == HF_TLS_DONE) {
        finish(st);
    } else if (sh->result == HF_TLS_FAILED) {
        hf_tls_shake_failed(st, HF_E_PERM, sh->why);
    } else {
        if (st->in.len != 0)
            begin_step(st);
        else
            link_silent(st);
        hf_stream_read_start(st->pub.under);
    }
    if (has_ended && st->state != HF_TLS_ENDING)
        hf_tls_under_events.on_end(st->pub.under);
}

static void refuse_plain(struct hf_tls_stream *st)
{
    const char *reply = st->shake->door->plain_reply;

    if (reply != NULL) /* HF_E_CLOSED: on_close is on its way */
        (void)hf_stream_write(st->pub.under, (const uint8_t *)reply, strlen(reply));
    hf_tls_shake_failed(st, HF_E_PERM, "this port requires TLS, and the client does not use it");
}

void hf_tls_shake_input(struct hf_tls_stream *st, const uint8_t *bytes, size_t n)
{
    bool are_first = st->shake->door != NULL && !st->shake->is_working && st->ssl == NULL;

    if (are_first && n != 0 && bytes[0] != HF_TLS_FIRST_BYTE) {
        refuse_plain(st);
        return;
    }
    hf_buf_put(&st->in, bytes, n);
    if (st->tls->is_closed)
        hf_tls_stream_break(st, HF_E_CANCELED);
    else if (!st->shake->is_working)
        begin_step(st);
    else if (st->in.len > HF_TLS_WAITING_BYTES)
        hf_stream_read_stop(st->pub.under);
}

void hf_tls_shake_opened(struct hf_tls_stream *st)
{
    struct hf_tls *tls = st->tls;

    if (st->state != HF_TLS_DIALING)
        return;
    if (tls->is_closed) {
        hf_tls_stream_break(st, HF_E_CANCELED);
        return;
    }
    st->state = HF_TLS_SHAKING;
    tls->env->timer_start(tls->env, &st->shake->deadline, HF_TLS_HANDSHAKE_MS);
    begin_step(st);
}

/* ---- doors ----------------------------------------------------------------------------------------- */

static struct hf_tls_shake *shake_new(struct hf_tls_stream *st, const struct hf_tls_judge *judge)
{
    struct hf_tls_shake *sh = hf_calloc(1, sizeof *sh);

    sh->st = st;
    if (judge != NULL)
        sh->judge = *judge;
    sh->deadline.data = sh->job.data = st;
    sh->deadline.cb = on_deadline;
    sh->job.run = run_step;
    sh->job.done = on_step;
    return st->shake = sh;
}

static bool has_room(struct hf_tls *tls)
{
    const struct hf_tls_shake *sh = HF_LIST_FIRST(struct hf_tls_shake, &tls->silent, in_silent);

    if (atomic_load(&tls->family->n_unfinished) < HF_TLS_UNFINISHED_MAX ||
        tls->n_unfinished < HF_TLS_UNFINISHED_MAX / atomic_load(&tls->family->n_loops))
        return true;
    if (sh == NULL || tls->env->boot_ms(tls->env) + 1 - sh->silent_ms < HF_TLS_UNFINISHED_QUIET_MS)
        return false;
    hf_tls_shake_failed(sh->st, HF_E_LIMIT, "it was idle while too many other handshakes were pending");
    return true;
}

void hf_tls_door_take(struct hf_tls_door *door, struct hf_stream *under, struct hf_slice first)
{
    struct hf_tls *tls = door->tls;
    struct hf_tls_stream *st;
    struct hf_tls_shake *sh;

    if (tls->is_closed || !has_room(tls)) {
        hf_counter_add(tls->family->crowded, 1);
        under->events = &hf_stream_ignored;
        hf_stream_close(under, false);
        return;
    }
    st = hf_tls_stream_new(tls, door->context);
    st->pub.under = under;
    st->state = HF_TLS_SHAKING;
    under->events = &hf_tls_under_events;
    under->data = st;
    sh = shake_new(st, &door->judge);
    sh->door = door;
    sh->is_incoming = true;
    hf_list_prepend(&door->unfinished, &sh->in_door);
    tls->n_unfinished++;
    atomic_fetch_add(&tls->family->n_unfinished, 1);
    tls->env->timer_start(tls->env, &sh->deadline, HF_TLS_HANDSHAKE_MS);
    if (first.len != 0)
        hf_tls_shake_input(st, first.ptr, first.len);
    else
        link_silent(st);
}

void hf_tls_door_close(struct hf_tls_door *door)
{
    while (!hf_list_is_empty(&door->unfinished))
        hf_tls_stream_break(HF_LIST_FIRST(struct hf_tls_shake, &door->unfinished, in_door)->st, HF_E_CANCELED);
}

int hf_tls_connect(struct hf_tls *tls, struct hf_tls_context *cx, const char *address, uint64_t timeout_ms,
                   const char *host, const struct hf_tls_judge *judge, const struct hf_stream_events *events,
                   void *data, struct hf_stream **out)
{
    struct hf_tls_stream *st = hf_tls_stream_new(tls, cx->outgoing != NULL ? cx->outgoing : cx);
    int rc = tls->env->connect(tls->env, address, timeout_ms, &hf_tls_under_events, st, &st->pub.under);

    if (rc != 0) {
        hf_tls_stream_gone(st);
        return rc;
    }
    shake_new(st, judge)->host = host != NULL ? hf_strdup(host) : NULL;
    st->pub.events = events;
    st->pub.data = data;
    *out = &st->pub;
    return 0;
}

/* ---- life ------------------------------------------------------------------------------------------ */

void hf_tls_family_leave(struct hf_tls_family *family)
{
    if (atomic_fetch_sub(&family->n_loops, 1) != 1)
        return;
    BIO_meth_free(family->bio);
    pthread_mutex_destroy(&family->lock);
    hf_free(family);
}

static int open_in(struct hf_tls_family *family, struct hf_env *env, struct hf_tls **out)
{
    struct hf_tls *tls = hf_calloc(1, sizeof *tls);
    int rc = family->bio != NULL ? env->executor_open(env, "hf-tls", &tls->executor) : HF_E_NOMEM;

    atomic_fetch_add(&family->n_loops, 1);
    tls->env = env;
    tls->family = family;
    tls->n_streams = 1;
    tls->reader = (struct hf_task){.data = tls, .cb = hf_tls_read_ready};
    tls->writer = (struct hf_task){.data = tls, .cb = hf_tls_write_out};
    if (rc == 0)
        *out = tls;
    else
        hf_tls_unshare(tls);
    return rc;
}

int hf_tls_open(struct hf_env *env, struct hf_stats *stats, struct hf_tls **out)
{
    struct hf_tls_family *family = hf_calloc(1, sizeof *family);

    family->bio = hf_tls_bio_method();
    pthread_mutex_init(&family->lock, NULL);
    for (int i = 0; i < 2; i++) {
        const char *version = i == 0 ? "version=\"1.2\"" : "version=\"1.3\"";

        family->finished[i] = hf_stats_counter(stats, "tls_handshakes_total", version, "TLS connections established");
        family->open[i] = hf_stats_gauge(stats, "tls_connections", version, "Open TLS connections");
    }
    family->failed =
        hf_stats_counter(stats, "tls_handshakes_failed_total", NULL, "Connections whose TLS handshake failed");
    family->crowded = hf_stats_counter(stats, "tls_handshakes_refused_total", NULL,
                                       "Connections closed because too many TLS handshakes were pending");
    return open_in(family, env, out);
}

int hf_tls_open_sibling(struct hf_env *env, const struct hf_tls *of, struct hf_tls **out)
{
    return open_in(of->family, env, out);
}

void hf_tls_close(struct hf_tls *tls)
{
    if (tls == NULL)
        return;
    tls->is_closed = true;
    tls->env->executor_close(tls->env, tls->executor);
    while (!hf_list_is_empty(&tls->silent))
        hf_tls_stream_break(HF_LIST_FIRST(struct hf_tls_shake, &tls->silent, in_silent)->st, HF_E_CANCELED);
    hf_tls_unshare(tls);
}
