/* conn.c: one HTTP connection. It serves one request at a time, and only after the previous response is sent. */
#include "hrana/internal.h"

#include "base/mem.h"
#include "base/util.h"

/* How long a connection may be idle. This exceeds the time for which clients keep one, so that they close it first and
 * never send a request into a closing connection. */
#define IDLE_MS (10u * 60 * 1000)
/* The time for a whole head, and between two parts of a body or of a response. */
#define PROGRESS_MS 60000u
/* After an early error the rest of the request is read and dropped, so that the client receives the response. */
#define LINGER_MS  10000u
#define PART_BYTES (1u << 20) /* of a response, for each loop turn */

static struct hf_env *env_of(const struct hf_hrana_conn *c)
{
    return c->front->config.env;
}

static void note_activity(struct hf_hrana_conn *c)
{
    c->active_ms = env_of(c)->boot_ms(env_of(c));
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
    *c->back = c->next;
    if (c->next != NULL)
        c->next->back = c->back;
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
    c->stream = NULL;
    if (!c->has_job)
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
}

void hf_hrana_conn_read_body(struct hf_hrana_conn *c)
{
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

    c->then(c);
}

/* ---- jobs -------------------------------------------------------------------------------------------- */

static void run_job(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->work(c->call);
}

static void on_job_done(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->has_job = false;
    if (c->stream == NULL)
        free_conn(c);
    else if (c->state != HF_HRANA_CLOSED)
        env_of(c)->post(env_of(c), &c->task);
}

void hf_hrana_conn_work(struct hf_hrana_conn *c, void (*work)(struct hf_hrana_call *call), hf_hrana_stage *then)
{
    struct hf_hrana *h = c->front;
    struct hf_env *env = env_of(c);

    /* If no thread can be started, a slow answer is better than none. */
    if (h->worker == NULL && env->executor_open(env, "hf-hrana", &h->worker) < 0) {
        work(c->call);
        then(c);
        return;
    }
    c->has_job = true;
    c->work = work;
    c->then = then;
    c->job = (struct hf_job){.data = c, .run = run_job, .done = on_job_done};
    env->executor_submit(env, h->worker, &c->job);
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
    struct hf_slice unsent = hf_hrana_call_unsent(c->call);

    if (hf_stream_queued(c->stream) != 0)
        return;
    if (unsent.len <= PART_BYTES) {
        end_request(c);
        return;
    }
    note_activity(c);
    (void)hf_stream_write(c->stream, unsent.ptr, PART_BYTES); /* on_close follows an error */
    c->call->written += PART_BYTES;
    if (hf_stream_queued(c->stream) == 0)
        env_of(c)->timer_start(env_of(c), &c->next_turn, 0);
}

static void on_next_turn(struct hf_timer *timer)
{
    struct hf_hrana_conn *c = timer->data;

    if (c->state == HF_HRANA_WRITING)
        write_part(c);
}

static void on_drain(struct hf_stream *s)
{
    struct hf_hrana_conn *c = s->data;

    if (c->state == HF_HRANA_WAITING)
        serve_if_flushed(c);
    else if (c->state == HF_HRANA_WRITING)
        write_part(c);
    else if (c->state == HF_HRANA_FLUSHING)
        end_if_flushed(c);
}

void hf_hrana_conn_respond(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;

    c->is_last |= !c->is_complete || !call->http.keeps_alive;
    call->is_last = c->is_last;
    hf_counter_add(c->front->requests, 1);
    if (call->status >= 400)
        hf_counter_add(c->front->refused, 1);
    if (call->out.len <= PART_BYTES) {
        end_request(c);
        return;
    }
    c->state = HF_HRANA_WRITING;
    note_activity(c);
    write_part(c);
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

    *c = (struct hf_hrana_conn){.front = h,
                                .next = h->conns,
                                .back = &h->conns,
                                .task = {.data = c, .cb = on_task},
                                .next_turn = {.data = c, .cb = on_next_turn}};
    if (c->next != NULL)
        c->next->back = &c->next;
    h->conns = c;
    h->conn_count++;
    c->stream = hf_hrana_wire_attach(s, &events, c);
    note_activity(c);
    hf_hrana_session_open(c, false);
}
