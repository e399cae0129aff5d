/* wire.c: the codec of a Kafka connection (base/codec.h). It cuts the input into frames and decodes each into a flight.
 * The flight returns with its response, which is encoded here, and is then freed. */
#include "kafka/internal.h"

#include "base/mem.h"

/* A longer frame needs a reservation. The memory of a shorter one doubles as its bytes arrive, so that a length alone
 * costs little. */
#define UNRESERVED_BYTES_MAX HF_KAFKA_STRANGER_REQUEST_BYTES_MAX

struct wire {
    struct hf_stream_codec codec;
    struct hf_counter *input_bytes, *output_bytes;
    uint8_t length[4]; /* of the next frame */
    uint8_t n_length;
    struct hf_kafka_flight *partial;
    uint32_t filled, cap; /* of its frame */
    uint32_t n_flights;   /* that have not returned */
    struct hf_buf excess; /* input after HF_KAFKA_FLIGHTS_MAX of them */
    bool is_asking;       /* the connection has a notice */
};

static struct wire *wire_of(struct hf_stream_codec *codec)
{
    return HF_CONTAINER_OF(codec, struct wire, codec);
}

/* ---- requests ------------------------------------------------------------------------------------- */

/* Returns the problem with the request, or NULL. The request stays NULL for an unsupported version of ApiVersions. */
static const char *decode_request(struct hf_kafka_flight *f)
{
    struct hf_kafka_call *call = &f->call;
    struct hf_reader in = hf_reader(hf_slice(f->frame, f->size));
    struct hf_kafka_format format;

    if (!hf_kafka_decode_header(&in, &f->header)) {
        f->header.key = f->header.version = -1;
        return "its request has no valid header";
    }
    call->api = hf_kafka_api_find(f->header.key);
    if (call->api == NULL)
        return "its request is for an unsupported API";
    call->client_id = f->header.client_id;
    call->response = hf_kafka_arena_structs(&call->arena, 1, call->api->response);
    if (f->header.version < call->api->version_min || f->header.version > call->api->version_max)
        return f->header.key == HF_KAFKA_KEY_API_VERSIONS ? NULL : "its request has an unsupported version";
    call->version = f->header.version;
    format = hf_kafka_format_of(call->api, call->version);
    if (format.is_flexible)
        hf_kafka_skip_tags(&in);
    call->body = hf_slice(in.p, hf_reader_left(&in));
    call->request = hf_kafka_decode(call->api->request, format, &in, &call->arena);
    return call->request == NULL ? "its request is malformed or has too many elements" : NULL;
}

static struct hf_kafka_flight *new_flight(uint32_t size, uint32_t cap)
{
    struct hf_kafka_flight *f = hf_malloc(sizeof *f + cap);

    *f = (struct hf_kafka_flight){.message.bytes = sizeof *f, .size = size};
    return f;
}

static void open_frame(struct wire *w, uint32_t size, uint32_t cap)
{
    w->filled = 0;
    w->cap = cap;
    w->partial = new_flight(size, cap);
}

/* Only the connection knows whether the client may send a large frame. Reading pauses until it has agreed. */
static void begin_frame(struct wire *w, size_t available)
{
    struct hf_reader in = hf_reader(hf_slice(w->length, sizeof w->length));
    uint32_t size = (uint32_t)hf_kafka_decode_number(&in, 4);

    w->n_length = 0;
    w->is_asking = size > UNRESERVED_BYTES_MAX;
    if (w->is_asking) {
        struct hf_kafka_flight *notice = new_flight(size, 0);

        notice->is_notice = true;
        hf_codec_emit(&w->codec, &notice->message);
    } else {
        open_frame(w, size, size < 4 * available ? size : (uint32_t)(4 * available));
    }
}

static void fill_frame(struct wire *w, struct hf_reader *in)
{
    struct hf_kafka_flight *f = w->partial;
    size_t missing = f->size - w->filled;
    struct hf_slice part = hf_read_bytes(in, hf_reader_left(in) < missing ? hf_reader_left(in) : missing);

    if (w->filled + part.len > w->cap) {
        size_t cap = 2 * (w->filled + part.len);

        w->cap = cap < f->size ? (uint32_t)cap : f->size;
        f = w->partial = hf_realloc(f, sizeof *f + w->cap);
    }
    memcpy(f->frame + w->filled, part.ptr, part.len);
    w->filled += (uint32_t)part.len;
    if (w->filled < f->size)
        return;
    w->partial = NULL;
    w->n_flights++;
    f->problem = decode_request(f);
    f->message.bytes += f->size + f->call.arena.bytes;
    hf_codec_emit(&w->codec, &f->message);
}

/* Returns the number of bytes consumed. */
static size_t cut_frames(struct wire *w, struct hf_slice input)
{
    struct hf_reader in = hf_reader(input);

    while (hf_reader_left(&in) != 0 && w->n_flights < HF_KAFKA_FLIGHTS_MAX && !w->is_asking) {
        if (w->partial == NULL) {
            w->length[w->n_length++] = hf_read_u8(&in);
            if (w->n_length == sizeof w->length)
                begin_frame(w, hf_reader_left(&in));
        }
        if (w->partial != NULL)
            fill_frame(w, &in);
    }
    return input.len - hf_reader_left(&in);
}

static void publish(struct wire *w)
{
    size_t unreserved = w->cap <= UNRESERVED_BYTES_MAX ? w->cap : 0;

    hf_codec_note_kept(&w->codec, w->excess.len + (w->partial != NULL ? sizeof *w->partial + unreserved : 0));
    hf_codec_pause(&w->codec, w->excess.len != 0 || w->is_asking);
}

static void decode(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n)
{
    struct wire *w = wire_of(codec);
    size_t used = w->excess.len == 0 ? cut_frames(w, hf_slice(bytes, n)) : 0;

    hf_counter_add(w->input_bytes, n);
    hf_buf_put(&w->excess, bytes + used, n - used);
    publish(w);
}

/* ---- responses ------------------------------------------------------------------------------------ */

static void encode_response(const struct hf_kafka_flight *f, struct hf_buf *out)
{
    const struct hf_kafka_call *call = &f->call;
    size_t start = out->len;

    if (call->is_silent || (call->api == NULL && !f->has_token))
        return;
    if (f->message.bytes > f->size) /* the replies that it holds are most of the response */
        hf_buf_reserve_pooled(out, f->message.bytes - f->size);
    hf_buf_put_u32(out, 0);
    if (f->has_token) {
        hf_buf_put(out, f->token.ptr, f->token.len);
    } else {
        struct hf_kafka_format format = hf_kafka_format_of(call->api, call->version);

        hf_kafka_encode_number(out, f->header.correlation_id, 4);
        if (format.is_flexible && call->api->key != HF_KAFKA_KEY_API_VERSIONS)
            hf_buf_put_u8(out, 0); /* no tagged fields */
        hf_kafka_encode(call->api->response, format, call->response, out);
    }
    hf_store_u32(out->data + start, __builtin_bswap32((uint32_t)(out->len - start - 4)));
}

static void encode(struct hf_stream_codec *codec, struct hf_message *first, struct hf_buf *out)
{
    struct wire *w = wire_of(codec);

    while (first != NULL) {
        struct hf_kafka_flight *f = hf_kafka_flight_in(first);

        first = first->next;
        if (!f->is_notice) {
            encode_response(f, out);
            w->n_flights--;
        } else {
            w->is_asking = false;
            open_frame(w, f->size, f->size);
        }
        hf_kafka_call_free(f);
    }
    hf_counter_add(w->output_bytes, out->len);
    if (w->excess.len != 0)
        hf_buf_consume(&w->excess, cut_frames(w, hf_buf_slice(&w->excess)));
    if (w->excess.len == 0)
        hf_buf_free(&w->excess);
    publish(w);
}

/* ---- life ----------------------------------------------------------------------------------------- */

static void discard(struct hf_message *m)
{
    hf_kafka_call_free(hf_kafka_flight_in(m));
}

static void free_wire(struct hf_stream_codec *codec)
{
    struct wire *w = wire_of(codec);

    hf_free(w->partial);
    hf_buf_free(&w->excess);
    hf_free(w);
}

struct hf_stream *hf_kafka_wire_attach(struct hf_kafka_conn *c, struct hf_stream *s,
                                       const struct hf_stream_events *events)
{
    static const struct hf_codec_ops ops = {.decode = decode, .encode = encode, .discard = discard, .free = free_wire};
    struct wire *w = hf_calloc(1, sizeof *w);

    w->input_bytes = c->kafka->input_bytes;
    w->output_bytes = c->kafka->output_bytes;
    return hf_codec_attach(&w->codec, &ops, s, events, c);
}
