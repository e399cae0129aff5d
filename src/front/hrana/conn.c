/* conn.c: one HTTP connection. It serves one request at a time, and only after the previous response is sent. */
#include "hrana/internal.h"

#include "acl/tenants.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"

/* How long a connection may be idle. This exceeds the time for which clients keep one, so that they close it first and
 * never send a request into a closing connection. */
#define IDLE_MS (10u * 60 * 1000)
/* The time for a whole head, and between two parts of a body or of a response. */
#define PROGRESS_MS 60000u
/* After an early error the rest of the request is read and dropped, so that the client receives the response. */
#define LINGER_MS    10000u
#define CHUNKS_BYTES (64u << 10) /* the first reservation for a body of unknown length */
#define PART_BYTES   (1u << 20)  /* of a response, for each loop turn */

#define UNPROVEN_ACCOUNTS 64u

static struct hf_env *env_of(const struct hf_hrana_conn *c)
{
    return c->front->config.env;
}

static void note_activity(struct hf_hrana_conn *c)
{
    c->active_ms = env_of(c)->boot_ms(env_of(c));
}

/* ---- maxmemory-clients ------------------------------------------------------------------------------- */

static size_t measure(struct hf_account *a)
{
    const struct hf_hrana_conn *c = HF_CONTAINER_OF(a, struct hf_hrana_conn, account);
    size_t input = hf_codec_buffered(c->stream);

    return c->call_bytes + hf_stream_peek_queued(c->stream) + (input > a->reserved ? input : a->reserved);
}

static void evict(struct hf_account *a)
{
    hf_stream_close(HF_CONTAINER_OF(a, struct hf_hrana_conn, account)->stream, false);
}

static const struct hf_rights_user *user_of(struct hf_account *a)
{
    return HF_CONTAINER_OF(a, struct hf_hrana_conn, account)->owner;
}

void hf_hrana_conn_set_owner(struct hf_hrana_conn *c, const struct hf_hrana_session *s)
{
    struct hf_rights_user *user = s != NULL ? hf_net_session_login(s->net)->user : NULL;

    if (user != NULL)
        hf_rights_hold(user);
    if (c->owner != NULL)
        hf_rights_release(c->owner);
    c->owner = user;
}

/* A request whose command waits for memory is not busy, because that may be the memory which the request holds. */
static bool is_busy(struct hf_account *a)
{
    const struct hf_hrana_conn *c = HF_CONTAINER_OF(a, struct hf_hrana_conn, account);

    return c->state == HF_HRANA_SERVING && c->is_complete && !c->lacks_memory &&
           !(c->runner != NULL && hf_net_session_is_stalled(c->runner->net));
}

static void resume(struct hf_account *a)
{
    struct hf_hrana_conn *c = HF_CONTAINER_OF(a, struct hf_hrana_conn, account);

    if (c->state != HF_HRANA_CLOSED)
        env_of(c)->post(env_of(c), &c->task);
}

static const struct hf_account_ops account_ops = {"sql", measure, evict, user_of, is_busy, resume};

void hf_hrana_conn_count_memory(struct hf_hrana_conn *c)
{
    const struct hf_hrana_call *call = c->call;

    c->call_bytes = call != NULL ? call->pipeline_bytes + call->reply.cap + call->out.cap : 0;
    if (call != NULL)
        c->call_bytes += call->exchange.baton.texts.cap;
    if (call != NULL && call->dump != NULL)
        c->call_bytes += hf_hrana_dump_bytes(call->dump);
    if (c->is_complete || c->is_last)
        c->account.reserved = 0;
    if (c->state == HF_HRANA_WAITING && c->account.reserved == 0) /* the client sends without reading */
        c->call_bytes += call != NULL ? call->http.body.len : 0;
    hf_account_update(&c->account);
}

/* ---- the end ----------------------------------------------------------------------------------------- */

static void leave(struct hf_hrana_conn *c)
{
    c->state = HF_HRANA_CLOSED;
    hf_hrana_session_close(c->own);
    hf_hrana_session_close(c->taken);
    env_of(c)->unpost(env_of(c), &c->task);
    env_of(c)->timer_stop(env_of(c), &c->next_turn);
}

static void close_conn(struct hf_hrana_conn *c, bool flush)
{
    if (c->state == HF_HRANA_CLOSED)
        return;
    leave(c);
    hf_stream_close(c->stream, flush);
}

static void free_conn(struct hf_hrana_conn *c)
{
    hf_list_remove(&c->front->conns, &c->in_front);
    hf_hrana_conn_gone(c->front);
    hf_hrana_call_free(c->call);
    hf_buf_free(&c->identity);
    hf_buf_free(&c->scratch);
    hf_free(c);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_hrana_conn *c = s->data;

    (void)rc;
    leave(c);
    hf_account_close(&c->account);
    hf_hrana_conn_set_owner(c, NULL);
    c->stream = NULL;
    /* Its results count for nobody now, so they must not wait for their turn. */
    if (!c->has_job || hf_worker_cancel(&c->front->worker, &c->job))
        free_conn(c);
}

/* Closing would wait only briefly for a slow reader. */
static void end_if_flushed(struct hf_hrana_conn *c)
{
    c->state = HF_HRANA_FLUSHING;
    if (hf_stream_queued(c->stream) != 0)
        return;
    if (c->is_complete || c->front->done != NULL)
        close_conn(c, true);
    else
        c->state = HF_HRANA_LINGERING;
}

void hf_hrana_conn_end(struct hf_hrana_conn *c)
{
    c->is_last = true;
    if (c->state == HF_HRANA_READING || c->state == HF_HRANA_WAITING || c->state == HF_HRANA_LINGERING) {
        c->is_complete = true;
        end_if_flushed(c);
    }
}

void hf_hrana_conn_tick(struct hf_hrana_conn *c, uint64_t now_ms)
{
    size_t pending;
    uint64_t limit_ms;

    if (c->state == HF_HRANA_SERVING || c->state == HF_HRANA_CLOSED)
        return;
    if (c->state == HF_HRANA_WAITING)
        hf_hrana_conn_count_memory(c);
    hf_account_tick(&c->account);
    pending = hf_codec_buffered(c->stream) + hf_stream_peek_queued(c->stream);
    if (pending != c->pending_at_tick)
        c->active_ms = now_ms;
    c->pending_at_tick = pending;
    limit_ms = c->state == HF_HRANA_LINGERING ? LINGER_MS : pending != 0 ? PROGRESS_MS : IDLE_MS;
    if (now_ms - c->active_ms >= limit_ms)
        close_conn(c, false);
}

/* ---- input ------------------------------------------------------------------------------------------- */

static void serve_if_flushed(struct hf_hrana_conn *c)
{
    if (hf_stream_peek_queued(c->stream) != 0 && hf_stream_queued(c->stream) != 0)
        return;
    c->state = HF_HRANA_SERVING;
    c->is_complete = false;
    hf_hrana_serve(c);
}

static void on_message(struct hf_stream *s, struct hf_message *m)
{
    struct hf_hrana_conn *c = s->data;

    c->call = HF_CONTAINER_OF(m, struct hf_hrana_call, message);
    if (c->state != HF_HRANA_READING)
        return;
    c->state = HF_HRANA_WAITING;
    serve_if_flushed(c);
}

static void return_call(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;

    c->call = NULL;
    c->state = HF_HRANA_READING;
    note_activity(c);
    call->message = (struct hf_message){.bytes = sizeof *call + call->out.len - (call->has_head ? call->written : 0)};
    hf_codec_send(c->stream, &call->message);
    hf_hrana_conn_count_memory(c);
}

/* Returns false if the request waits or has been refused. A body in chunks gets room for half as much again. */
static bool reserve_body(struct hf_hrana_conn *c)
{
    struct hf_http_request *http = &c->call->http;
    size_t bytes = http->body.len + http->left + (http->is_chunked ? http->body.len / 2 + CHUNKS_BYTES : 0);
    enum hf_room room = hf_account_reserve(&c->account, HF_HRANA_COPIES * bytes);

    if (room == HF_ROOM_GRANTED) {
        c->call->body_bytes_max = http->body.cap = bytes;
        http->body.data = hf_realloc(http->body.data, bytes);
    } else if (room == HF_ROOM_WAIT) {
        c->then = hf_hrana_conn_read_body;
    } else {
        hf_counter_add(c->front->config.clients->output_limit, 1);
        hf_buf_free(&http->body);
        if (room == HF_ROOM_FULL)
            hf_hrana_conn_refuse(c, 503, "OVERLOADED", HF_ROOM_FULL_TEXT);
        else
            hf_hrana_conn_refuse(c, 413, "REQUEST_TOO_LARGE", HF_ROOM_TOO_LARGE_TEXT);
    }
    return room == HF_ROOM_GRANTED;
}

void hf_hrana_conn_read_body(struct hf_hrana_conn *c)
{
    if (hf_hrana_call_is_large(c->call) && !reserve_body(c))
        return;
    if (c->is_last) {
        hf_hrana_conn_refuse(c, 503, "CLOSED", "the node is closing this connection; the request was not executed");
        return;
    }
    c->call->progress = HF_HTTP_MORE;
    return_call(c);
}

/* Continues after a reply or a job. */
static void on_task(struct hf_task *task)
{
    struct hf_hrana_conn *c = task->data;
    uint32_t former = hf_payer_use(c->account.holder.payer);

    hf_hrana_conn_count_memory(c);
    if (!c->account.is_evicted)
        c->then(c);
    (void)hf_payer_use(former);
}

/* ---- jobs -------------------------------------------------------------------------------------------- */

static void run_job(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->work(c->call);
}

/* A body can be parsed before its credentials are checked. Anyone can invent those, so they share a few accounts. */
static uint64_t account_of(const struct hf_hrana_conn *c)
{
    const struct hf_hrana_session *s = c->taken != NULL ? c->taken : c->own;

    if (s != NULL && hf_hrana_session_has_identity(s, hf_buf_slice(&c->identity)))
        return hf_tenants_account(hf_net_session_login(s->net)->user);
    return 1 + hf_hash64(c->identity.data, c->identity.len, 0) % UNPROVEN_ACCOUNTS;
}

static void on_job_done(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->has_job = false;
    if (c->stream == NULL) {
        free_conn(c);
    } else if (c->state != HF_HRANA_CLOSED) {
        env_of(c)->post(env_of(c), &c->task);
        hf_hrana_conn_count_memory(c);
    }
}

void hf_hrana_conn_work(struct hf_hrana_conn *c, void (*work)(struct hf_hrana_call *call), hf_hrana_stage *then)
{
    c->then = then;
    c->has_job = true;
    c->work = work;
    c->job = (struct hf_job){.data = c, .run = run_job, .done = on_job_done, .payer = c->account.holder.payer};
    c->job.account = account_of(c);
    hf_worker_submit(env_of(c), &c->front->worker, &c->job);
}

/* ---- output ------------------------------------------------------------------------------------------ */

static void end_request(struct hf_hrana_conn *c)
{
    return_call(c);
    if (c->is_last)
        end_if_flushed(c);
}

/* Copying or encrypting a large response at once would block the thread. The codec sends the last part. */
static void write_part(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;
    struct hf_slice unsent;

    if (c->has_job || hf_stream_queued(c->stream) != 0)
        return;
    env_of(c)->unpost(env_of(c), &c->task); /* on_drain may come between a job and its task */
    unsent = hf_hrana_call_unsent(call);
    if (unsent.len <= PART_BYTES && call->printing == HF_HRANA_PRINTED) {
        end_request(c);
        return;
    }
    unsent.len = unsent.len < PART_BYTES ? unsent.len : PART_BYTES;
    note_activity(c);
    if (hf_stream_write(c->stream, unsent.ptr, unsent.len) != 0) /* on_close follows */
        return;
    call->written += unsent.len;
    if (call->written == call->out.len)
        hf_hrana_conn_work(c, hf_hrana_call_print, write_part);
    else if (hf_stream_queued(c->stream) == 0)
        env_of(c)->timer_start(env_of(c), &c->next_turn, 0);
}

static void on_next_turn(struct hf_timer *timer)
{
    struct hf_hrana_conn *c = timer->data;
    uint32_t former = hf_payer_use(c->account.holder.payer);

    if (c->state == HF_HRANA_WRITING)
        write_part(c);
    else if (c->state == HF_HRANA_DUMPING)
        hf_hrana_download_continue(c);
    (void)hf_payer_use(former);
}

static void on_drain(struct hf_stream *s)
{
    struct hf_hrana_conn *c = s->data;
    uint32_t former = hf_payer_use(c->account.holder.payer);

    if (c->state == HF_HRANA_WAITING)
        serve_if_flushed(c);
    else if (c->state == HF_HRANA_WRITING)
        write_part(c);
    else if (c->state == HF_HRANA_DUMPING)
        hf_hrana_download_continue(c);
    else if (c->state == HF_HRANA_FLUSHING)
        end_if_flushed(c);
    (void)hf_payer_use(former);
}

void hf_hrana_conn_respond(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;

    c->is_last |= !c->is_complete || !call->http.keeps_alive;
    call->is_last = c->is_last;
    hf_counter_add(c->front->requests, 1);
    if (call->status >= 400)
        hf_counter_add(c->front->refused, 1);
    if (call->out.len <= PART_BYTES && call->printing == HF_HRANA_PRINTED) {
        end_request(c);
        return;
    }
    c->state = HF_HRANA_WRITING;
    note_activity(c);
    write_part(c);
}

void hf_hrana_conn_print(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;

    hf_http_recycle(&call->exchange.pipeline);
    call->pipeline_bytes = 0;
    if (call->status == 0 || call->printing == HF_HRANA_MEASURING)
        hf_hrana_conn_work(c, hf_hrana_call_print, hf_hrana_conn_print);
    else
        hf_hrana_conn_respond(c);
}

void hf_hrana_conn_refuse(struct hf_hrana_conn *c, unsigned status, const char *code, const char *message)
{
    hf_hrana_call_refuse(c->call, status, hf_slice_str(code), hf_slice_str(message));
    hf_hrana_conn_respond(c);
}

/* Without on_end, a client that closes its side counts as gone. */
static const struct hf_stream_events events = {.on_message = on_message, .on_drain = on_drain, .on_close = on_close};

void hf_hrana_conn_accept(struct hf_hrana *h, struct hf_stream *s)
{
    struct hf_hrana_conn *c = hf_malloc(sizeof *c);

    *c = (struct hf_hrana_conn){
        .front = h, .task = {.data = c, .cb = on_task}, .next_turn = {.data = c, .cb = on_next_turn}};
    hf_list_prepend(&h->conns, &c->in_front);
    h->conn_count++;
    c->stream = hf_hrana_wire_attach(s, &events, c);
    hf_stream_name(c->stream, true, c->address, sizeof c->address);
    hf_account_open(&c->account, h->config.clients, &account_ops, c->address);
    hf_codec_set_payer(c->stream, c->account.holder.payer);
    hf_payer_take_over(c->account.holder.payer, c);
    note_activity(c);
    hf_hrana_session_open(c, false);
}
