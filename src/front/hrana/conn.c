/* conn.c: one HTTP connection. It serves one request at a time, and keeps reading meanwhile to notice a disconnect. */
#include "hrana/internal.h"

#include "base/mem.h"
#include "base/util.h"

/* How long a connection may be idle. This exceeds the time for which clients keep one, so that they close it first and
 * never send a request into a closing connection. */
#define IDLE_MS (10u * 60 * 1000)
/* The time for a whole head, and between two parts of a body or of a response. */
#define PROGRESS_MS 60000u
/* After an early error the rest of the request is read and dropped, so that the client receives the response. */
#define LINGER_MS        10000u
#define READ_AHEAD_BYTES (64u << 10)
#define PART_BYTES       (1u << 20) /* of a response, for each loop turn */
#define HEAD_BYTES       256u

static struct hf_env *env_of(const struct hf_hrana_conn *c)
{
    return c->front->config.env;
}

static void note_activity(struct hf_hrana_conn *c)
{
    c->active_ms = env_of(c)->boot_ms(env_of(c));
}

static void set_stopped(struct hf_hrana_conn *c, bool is_stopped)
{
    if (c->is_stopped != is_stopped)
        (is_stopped ? hf_stream_read_stop : hf_stream_read_start)(c->stream);
    c->is_stopped = is_stopped;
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
    hf_http_free(&c->http);
    hf_hrana_exchange_free(&c->exchange);
    hf_buf_free(&c->in);
    hf_buf_free(&c->identity);
    hf_buf_free(&c->scratch);
    hf_buf_free(&c->reply);
    hf_buf_free(&c->out);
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

void hf_hrana_conn_end(struct hf_hrana_conn *c)
{
    c->is_last = true;
    if (c->state == HF_HRANA_READING || c->state == HF_HRANA_LINGERING)
        close_conn(c, true);
}

void hf_hrana_conn_tick(struct hf_hrana_conn *c, uint64_t now_ms)
{
    bool is_idle = c->state == HF_HRANA_READING && c->http.target.len == 0 && !hf_http_is_in_head(&c->http);
    uint64_t limit_ms = is_idle ? IDLE_MS : c->state == HF_HRANA_LINGERING ? LINGER_MS : PROGRESS_MS;

    if (c->state != HF_HRANA_SERVING && now_ms - c->active_ms >= limit_ms)
        close_conn(c, false);
}

/* ---- input ------------------------------------------------------------------------------------------- */

static void parse(struct hf_hrana_conn *c, struct hf_slice *input)
{
    while (c->state == HF_HRANA_READING) {
        enum hf_http_progress progress = hf_http_parse(&c->http, input);

        if (progress == HF_HTTP_MORE)
            return;
        c->state = HF_HRANA_SERVING;
        c->is_complete = progress == HF_HTTP_COMPLETE;
        if (progress == HF_HTTP_HEAD)
            hf_hrana_serve_head(c);
        else if (progress == HF_HTTP_COMPLETE)
            hf_hrana_serve(c);
        else
            hf_hrana_conn_refuse(c, c->http.status, c->http.status == 413 ? "REQUEST_TOO_LARGE" : "PROTOCOL_ERROR",
                                 c->http.fault);
    }
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_hrana_conn *c = s->data;
    struct hf_slice input = hf_slice(bytes, n);

    if (c->state == HF_HRANA_READING && !hf_http_is_in_head(&c->http))
        note_activity(c);
    if (c->in.len == 0)
        parse(c, &input);
    if (c->state >= HF_HRANA_LINGERING)
        return;
    hf_buf_put(&c->in, input.ptr, input.len);
    set_stopped(c, c->in.len > READ_AHEAD_BYTES);
}

/* Continues after a reply, or with input that has arrived early. */
static void on_task(struct hf_task *task)
{
    struct hf_hrana_conn *c = task->data;
    struct hf_slice input = hf_buf_slice(&c->in);
    hf_hrana_stage *then = c->then;

    if (then != NULL && c->runner == NULL) {
        c->then = NULL;
        then(c);
    }
    parse(c, &input);
    if (c->state == HF_HRANA_CLOSED)
        return;
    if (input.len == 0 || c->state == HF_HRANA_LINGERING)
        hf_http_recycle(&c->in);
    else
        hf_buf_consume(&c->in, c->in.len - input.len);
    set_stopped(c, c->in.len > READ_AHEAD_BYTES);
}

void hf_hrana_conn_read_body(struct hf_hrana_conn *c)
{
    static const char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";

    if (c->is_last) {
        hf_hrana_conn_refuse(c, 503, "CLOSED", "the node is closing this connection; the request was not executed");
        return;
    }
    if (c->http.expects_continue)
        (void)hf_stream_write(c->stream, (const uint8_t *)go_on, sizeof go_on - 1);
    c->state = HF_HRANA_READING;
}

/* ---- jobs -------------------------------------------------------------------------------------------- */

static void run_job(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->work(c);
}

static void on_job_done(struct hf_job *job)
{
    struct hf_hrana_conn *c = job->data;

    c->has_job = false;
    c->then = c->after_job;
    if (c->stream == NULL)
        free_conn(c);
    else if (c->state != HF_HRANA_CLOSED)
        env_of(c)->post(env_of(c), &c->task);
}

void hf_hrana_conn_work(struct hf_hrana_conn *c, size_t bytes, hf_hrana_stage *work, hf_hrana_stage *then)
{
    struct hf_hrana *h = c->front;
    struct hf_env *env = env_of(c);

    /* If no thread can be started, a slow answer is better than none. */
    if (bytes <= HF_HRANA_INLINE_BYTES || (h->worker == NULL && env->executor_open(env, "hf-hrana", &h->worker) < 0)) {
        work(c);
        then(c);
        return;
    }
    c->has_job = true;
    c->work = work;
    c->after_job = then;
    c->job = (struct hf_job){.data = c, .run = run_job, .done = on_job_done};
    env->executor_submit(env, h->worker, &c->job);
}

/* ---- output ------------------------------------------------------------------------------------------ */

static void end_request(struct hf_hrana_conn *c)
{
    bool is_complete = c->is_complete;

    hf_http_reset(&c->http);
    hf_hrana_exchange_reset(&c->exchange);
    hf_http_recycle(&c->out);
    hf_buf_free(&c->reply);
    c->is_complete = false;
    c->token = 0;
    if (c->is_last && (is_complete || c->front->done != NULL)) {
        close_conn(c, true);
        return;
    }
    c->state = c->is_last ? HF_HRANA_LINGERING : HF_HRANA_READING;
    if (c->in.len != 0)
        env_of(c)->post(env_of(c), &c->task);
}

static void write_part(struct hf_hrana_conn *c)
{
    size_t n = c->out.len - c->written < PART_BYTES ? c->out.len - c->written : PART_BYTES;

    if (c->state != HF_HRANA_WRITING || hf_stream_queued(c->stream) != 0)
        return;
    note_activity(c);
    if (n != 0)
        (void)hf_stream_write(c->stream, c->out.data + c->written, n); /* on_close follows an error */
    c->written += n;
    if (hf_stream_queued(c->stream) != 0)
        return;
    if (c->written == c->out.len)
        end_request(c);
    else
        env_of(c)->timer_start(env_of(c), &c->next_turn, 0);
}

static void on_drain(struct hf_stream *s)
{
    write_part(s->data);
}

static void on_next_turn(struct hf_timer *timer)
{
    write_part(timer->data);
}

struct hf_buf *hf_hrana_conn_body(struct hf_hrana_conn *c)
{
    c->out.len = 0;
    (void)hf_buf_reserve(&c->out, HEAD_BYTES);
    c->out.len = HEAD_BYTES;
    return &c->out;
}

/* The head is built from its end, immediately before the body. */
static void prepend(struct hf_hrana_conn *c, struct hf_slice text)
{
    c->written -= text.len;
    memcpy(c->out.data + c->written, text.ptr, text.len);
}

static void prepend_number(struct hf_hrana_conn *c, const char *before, uint64_t number)
{
    char digits[21];

    prepend(c, hf_slice(digits, hf_format_int64(digits, (int64_t)number)));
    prepend(c, hf_slice_str(before));
}

void hf_hrana_conn_respond(struct hf_hrana_conn *c, unsigned status)
{
    c->is_last |= !c->is_complete || !c->http.keeps_alive;
    c->written = HEAD_BYTES;
    prepend(c, hf_slice_str(c->is_last ? "\r\nConnection: close\r\n\r\n" : "\r\n\r\n"));
    if (status == 401)
        prepend(c, hf_slice_str("\r\nWWW-Authenticate: Bearer"));
    if (status == 200 && c->token != 0)
        prepend_number(c, "\r\nHoldfast-Token: ", c->token);
    /* @libsql/client reads an error only if its type is exactly this. */
    prepend_number(c, "\r\nContent-Type: application/json\r\nContent-Length: ", c->out.len - HEAD_BYTES);
    prepend(c, hf_slice_str(status == 200 ? " OK" : " Error"));
    prepend_number(c, "HTTP/1.1 ", status);
    if (c->http.method == HF_HTTP_ONLY_HEAD)
        c->out.len = HEAD_BYTES;
    hf_counter_add(c->front->requests, 1);
    if (status != 200)
        hf_counter_add(c->front->refused, 1);
    c->state = HF_HRANA_WRITING;
    note_activity(c);
    write_part(c);
}

void hf_hrana_conn_refuse(struct hf_hrana_conn *c, unsigned status, const char *code, const char *message)
{
    hf_hrana_put_error(hf_hrana_conn_body(c), hf_slice_str(code), hf_slice_str(message));
    hf_hrana_conn_respond(c, status);
}

/* Without on_end, a client that closes its side counts as gone. */
static const struct hf_stream_events events = {.on_data = on_data, .on_drain = on_drain, .on_close = on_close};

void hf_hrana_conn_accept(struct hf_hrana *h, struct hf_stream *s)
{
    struct hf_hrana_conn *c = hf_malloc(sizeof *c);

    *c = (struct hf_hrana_conn){.front = h,
                                .next = h->conns,
                                .back = &h->conns,
                                .stream = s,
                                .task = {.data = c, .cb = on_task},
                                .next_turn = {.data = c, .cb = on_next_turn}};
    if (c->next != NULL)
        c->next->back = &c->next;
    h->conns = c;
    h->conn_count++;
    s->events = &events;
    s->data = c;
    note_activity(c);
    hf_hrana_session_open(c, false);
}
