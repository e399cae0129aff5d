/* wire.c: the codec of an HTTP connection (base/codec.h). See call.h. While the loop has the call, the codec keeps
 * reading, to notice a disconnect. */
#include "hrana/call.h"

#include "base/mem.h"

/* Thousands of connections can wait for memory, each with this much of its body and one further read. */
#define READ_AHEAD_BYTES (4u << 10)

struct wire {
    struct hf_stream_codec codec;
    struct hf_hrana_call *call; /* NULL while the loop has it, and after the last response */
    struct hf_buf in;           /* not parsed yet */
    bool is_lingering;          /* input is dropped */
};

static struct wire *wire_of(struct hf_stream_codec *codec)
{
    return HF_CONTAINER_OF(codec, struct wire, codec);
}

static void parse(struct wire *w, struct hf_slice *input)
{
    struct hf_hrana_call *call = w->call;

    call->progress = hf_http_parse(&call->http, input);
    if (call->progress == HF_HTTP_HEAD && !hf_hrana_call_is_large(call) && !call->http.expects_continue)
        call->progress = hf_http_parse(&call->http, input);
    if (call->progress == HF_HTTP_MORE && call->body_bytes_max != 0 &&
        call->http.body.len + call->http.left > call->body_bytes_max)
        call->progress = HF_HTTP_HEAD;
    if (call->progress == HF_HTTP_MORE) {
        bool has_begun = call->http.target.len != 0 || hf_http_is_in_head(&call->http);

        hf_codec_note_kept(&w->codec, has_begun ? sizeof *call + call->http.body.len : 0);
        return;
    }
    if (call->progress == HF_HTTP_COMPLETE)
        hf_hrana_call_route(call);
    w->call = NULL;
    call->message.bytes = sizeof *call;
    hf_codec_note_kept(&w->codec, 0);
    hf_codec_emit(&w->codec, &call->message);
}

static void decode(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n)
{
    struct wire *w = wire_of(codec);
    struct hf_slice input = hf_slice(bytes, n);

    if (w->is_lingering)
        return;
    if (w->call != NULL)
        parse(w, &input);
    hf_buf_put(&w->in, input.ptr, input.len);
    hf_codec_pause(codec, w->in.len > READ_AHEAD_BYTES);
}

static void encode(struct hf_stream_codec *codec, struct hf_message *m, struct hf_buf *out)
{
    struct wire *w = wire_of(codec);
    struct hf_hrana_call *call = HF_CONTAINER_OF(m, struct hf_hrana_call, message);
    struct hf_slice input = hf_buf_slice(&w->in), output = {0};

    if (call->progress != HF_HTTP_MORE)
        output = hf_hrana_call_unsent(call);
    else if (call->http.expects_continue)
        output = hf_slice_str("HTTP/1.1 100 Continue\r\n\r\n");
    call->http.expects_continue = false;
    hf_buf_put(out, output.ptr, output.len);
    if (call->is_last) {
        w->is_lingering = true;
        hf_hrana_call_free(call);
    } else {
        if (call->progress != HF_HTTP_MORE)
            hf_hrana_call_reset(call);
        w->call = call;
        parse(w, &input);
    }
    if (input.len == 0 || w->is_lingering)
        hf_http_recycle(&w->in);
    else
        hf_buf_consume(&w->in, w->in.len - input.len);
    hf_codec_pause(codec, w->in.len > READ_AHEAD_BYTES);
}

static void discard(struct hf_message *m)
{
    hf_hrana_call_free(HF_CONTAINER_OF(m, struct hf_hrana_call, message));
}

static void free_wire(struct hf_stream_codec *codec)
{
    struct wire *w = wire_of(codec);

    hf_hrana_call_free(w->call);
    hf_buf_free(&w->in);
    hf_free(w);
}

struct hf_stream *hf_hrana_wire_attach(struct hf_stream *s, const struct hf_stream_events *events, void *data)
{
    static const struct hf_codec_ops ops = {.decode = decode, .encode = encode, .discard = discard, .free = free_wire};
    struct wire *w = hf_calloc(1, sizeof *w);

    w->call = hf_calloc(1, sizeof *w->call);
    return hf_codec_attach(&w->codec, &ops, s, events, data);
}
