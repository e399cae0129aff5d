/* session.c: see session.h. Commands go to the node as they come, and replies belong to the first that waits for one.
 */
#include "ui/session.h"

#include "base/mem.h"
#include "resp/resp.h"
#include "ui/json.h"
#include "uv/uv_env.h"

static const char lost[] = "UNKNOWN outcome: the connection ended before the answer came; the command may have been "
                           "executed; check before retrying";

struct hf_ui_session {
    void *data;
    void (*ended)(struct hf_ui_session *s);
    struct hf_stream *stream;
    struct hf_ui_reply reply;
    struct hf_ui_run *first, **last;
    struct hf_buf unasked; /* messages that belong to no command */
    bool is_ending;
};

/* ---- runs ---------------------------------------------------------------------------------------- */

struct hf_ui_run *hf_ui_run_new(struct hf_admin_request *request,
                                void (*done)(struct hf_ui_session *, struct hf_ui_run *))
{
    struct hf_ui_run *run = hf_calloc(1, sizeof *run);

    run->request = request;
    run->done = done;
    return run;
}

void hf_ui_run_add(struct hf_ui_run *run, const struct hf_args *words, const char *refusal)
{
    if (run->n == run->cap) {
        run->cap = run->cap != 0 ? 2 * run->cap : 8;
        run->items = hf_realloc(run->items, run->cap * sizeof *run->items);
    }
    run->items[run->n++].refusal = refusal != NULL ? hf_strdup(refusal) : NULL;
    if (refusal == NULL)
        hf_resp_encode_request(&run->words, words->at, words->n);
}

void hf_ui_run_free(struct hf_ui_run *run)
{
    for (uint32_t i = 0; i < run->n; i++)
        hf_free(run->items[i].refusal);
    hf_free(run->items);
    hf_buf_free(&run->words);
    hf_buf_free(&run->replies);
    hf_free(run);
}

static void end_item(struct hf_ui_run *run)
{
    if (++run->at < run->n)
        hf_buf_put_u8(&run->replies, ',');
}

/* Ends the runs that wait for nothing more. */
static void go_on(struct hf_ui_session *s)
{
    struct hf_ui_run *run;

    while ((run = s->first) != NULL) {
        while (run->at < run->n && run->items[run->at].refusal != NULL) {
            hf_json_put_error(&run->replies, hf_slice_str(run->items[run->at].refusal));
            end_item(run);
        }
        if (run->at < run->n)
            return;
        s->first = run->next;
        if (s->first == NULL)
            s->last = &s->first;
        run->done(s, run);
        hf_ui_run_free(run);
    }
}

void hf_ui_session_run(struct hf_ui_session *s, struct hf_ui_run *run)
{
    *s->last = run;
    s->last = &run->next;
    if (run->words.len != 0)
        (void)hf_stream_write(s->stream, run->words.data, run->words.len); /* closed: on_close is on its way */
    hf_buf_free(&run->words);
    go_on(s);
}

/* ---- the connection ------------------------------------------------------------------------------ */

static void on_data(struct hf_stream *stream, const uint8_t *bytes, size_t n)
{
    struct hf_ui_session *s = stream->data;

    while (n != 0 && !s->is_ending) {
        struct hf_ui_run *run = s->first;
        struct hf_buf *out = run != NULL ? &run->replies : &s->unasked;
        size_t used = 0;

        switch (hf_ui_reply_take(&s->reply, hf_slice(bytes, n), &used, out)) {
        case HF_UI_MORE:
            break;
        case HF_UI_DONE:
            s->unasked.len = 0;
            if (run == NULL)
                break;
            run->is_error = s->reply.is_error;
            end_item(run);
            go_on(s);
            break;
        case HF_UI_BROKEN:
            hf_ui_session_close(s);
            break;
        }
        bytes += used;
        n -= used;
    }
}

/* What was sent may have been executed. */
static void lose_runs(struct hf_ui_session *s)
{
    if (s->first != NULL)
        hf_ui_reply_give_up(&s->reply, &s->first->replies);
    while (s->first != NULL) {
        struct hf_ui_run *run = s->first;

        run->is_lost = run->is_error = true;
        for (uint32_t i = run->at; i < run->n; i++)
            if (run->items[i].refusal == NULL)
                run->items[i].refusal = hf_strdup(lost);
        go_on(s);
    }
}

static void on_close(struct hf_stream *stream, int rc)
{
    struct hf_ui_session *s = stream->data;

    (void)rc;
    s->is_ending = true;
    lose_runs(s);
    s->ended(s);
    hf_ui_reply_free(&s->reply);
    hf_buf_free(&s->unasked);
    hf_free(s);
}

static const struct hf_stream_events events = {.on_data = on_data, .on_close = on_close};

struct hf_ui_session *hf_ui_session_open(struct hf_env *env, int fd, void (*ended)(struct hf_ui_session *s), void *data)
{
    struct hf_ui_session *s = hf_calloc(1, sizeof *s);

    s->data = data;
    s->ended = ended;
    s->last = &s->first;
    s->stream = hf_uv_adopt(env, fd, &events, s);
    return s;
}

void *hf_ui_session_data(const struct hf_ui_session *s)
{
    return s->data;
}

void hf_ui_session_close(struct hf_ui_session *s)
{
    s->is_ending = true;
    hf_stream_close(s->stream, false);
}
