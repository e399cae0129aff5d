/* download.c: the stages of GET /dump on the loop thread. It alternates between the queries of the dump, the worker
 * that prints their results, and the client. Only one part of the output exists at a time. */
#include "hrana/internal.h"

/* The time limits of a transaction would end a long download. A request without steps restarts both. */
#define RENEWALS_PER_LIMIT 4

static uint64_t now_ms(const struct hf_hrana_conn *c)
{
    return c->front->config.env->boot_ms(c->front->config.env);
}

static uint64_t renewal_ms(const struct hf_hrana_conn *c)
{
    const struct hf_sql_limits *limits = c->front->config.limits;
    uint64_t limit_ms = limits->idle_ms < limits->transaction_ms ? limits->idle_ms : limits->transaction_ms;

    return limit_ms / RENEWALS_PER_LIMIT + 1;
}

static void proceed(struct hf_hrana_conn *c);

static void on_printed(struct hf_hrana_conn *c)
{
    struct hf_hrana_call *call = c->call;

    if (call->dump->state >= HF_HRANA_DUMP_COMPLETE) {
        c->is_last |= call->dump->state == HF_HRANA_DUMP_BROKEN;
        hf_hrana_conn_respond(c);
        return;
    }
    if (call->out.len != 0) {
        struct hf_slice part;

        call->is_last = c->is_last || !call->http.keeps_alive;
        part = hf_hrana_call_unsent(call);
        c->active_ms = now_ms(c);
        if (hf_stream_write(c->stream, part.ptr, part.len) != 0) /* on_close follows */
            return;
    }
    proceed(c);
}

static void print(struct hf_hrana_conn *c)
{
    hf_hrana_conn_work(c, hf_hrana_call_dump, on_printed);
}

/* After the first query the snapshot is fixed, so the others need no leader. */
static void note_reply(struct hf_hrana_conn *c)
{
    struct hf_sql_stream stream;

    hf_hrana_session_note_token(c, c->own);
    if (hf_results_stream(hf_hrana_call_results(c->call), &stream))
        c->call->exchange.baton.stream = stream;
    c->call->level = HF_READ_EVENTUAL;
}

static void on_queried(struct hf_hrana_conn *c)
{
    note_reply(c);
    print(c);
}

/* If the transaction has ended, the next query fails. */
static void on_renewed(struct hf_hrana_conn *c)
{
    note_reply(c);
    c->renewed_ms = now_ms(c);
    proceed(c);
}

static void query(struct hf_hrana_conn *c, unsigned flags, struct hf_slice steps, hf_hrana_stage *then)
{
    struct hf_hrana_exchange *x = &c->call->exchange;
    struct hf_reply error = {0};

    x->pipeline.len = 0;
    hf_pipeline_begin(&x->pipeline, HF_PIPELINE_READ_ONLY | flags, &x->baton.stream);
    hf_buf_put(&x->pipeline, steps.ptr, steps.len);
    if (c->own != NULL) {
        hf_hrana_session_run_sql(c->own, then);
        return;
    }
    hf_reply_error(&error, "CLOSED the node closed the connection");
    hf_buf_free(&c->call->reply);
    c->call->reply = error.buf;
    then(c);
}

static void proceed(struct hf_hrana_conn *c)
{
    const struct hf_hrana_dump *dump = c->call->dump;
    struct hf_env *env = c->front->config.env;

    if (c->own != NULL && hf_hrana_is_open(&c->call->exchange.baton.stream) &&
        now_ms(c) - c->renewed_ms >= renewal_ms(c)) {
        query(c, 0, hf_slice(NULL, 0), on_renewed);
    } else if (hf_stream_queued(c->stream) != 0) {
        c->state = HF_HRANA_DUMPING;
        env->timer_start(env, &c->next_turn, renewal_ms(c));
    } else if (dump->state == HF_HRANA_DUMP_QUERIES) {
        query(c, dump->closes ? HF_PIPELINE_CLOSE : 0, hf_buf_slice(&dump->steps), on_queried);
    } else {
        print(c);
    }
}

void hf_hrana_download_continue(struct hf_hrana_conn *c)
{
    c->state = HF_HRANA_SERVING;
    c->front->config.env->timer_stop(c->front->config.env, &c->next_turn);
    proceed(c);
}

void hf_hrana_download_begin(struct hf_hrana_conn *c)
{
    c->renewed_ms = now_ms(c);
    proceed(c);
}
