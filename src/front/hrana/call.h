/* call.h: one HTTP request and its response, as far as they need no state of the node. Any thread.
 *
 * A connection has one call, which is the message of its codec (wire.c) in both directions. The codec passes it to the
 * loop with a request and gets it back with the response, so only one request is served at a time. A request whose body
 * is large, or that expects `100 Continue`, makes an additional round trip after its head, and a body
 * in chunks makes one whenever it outgrows its reservation. */
#ifndef HF_HRANA_CALL_H
#define HF_HRANA_CALL_H

#include "base/assert.h"
#include "base/codec.h"
#include "command/args.h"
#include "hrana/dump.h"
#include "hrana/exchange.h"
#include "http/http.h"

/* The codec converts JSON up to this size. More would delay the other clients of its thread, and is left to a worker.
 */
#define HF_HRANA_SMALL_BYTES (4u << 10)

/* A longer body is printed twice: once for its Content-Length, and then in parts as the client reads it. */
#define HF_HRANA_WHOLE_BYTES (1u << 20)

struct hf_hrana_call {
    struct hf_message message;

    /* the request */
    struct hf_http_request http;
    enum hf_http_progress progress; /* HF_HTTP_MORE asks the codec for the body */
    bool is_unparsed;
    bool is_health_check; /* its response is valid only if the node is ready */
    bool is_for_tenants;  /* its endpoint may run in a realm */
    enum hf_read_level level;
    uint64_t bound_ms, token;
    struct hf_hrana_exchange exchange;
    struct hf_hrana_dump *dump; /* of GET /dump; otherwise NULL */
    size_t pipeline_bytes;      /* of a valid request; it can far exceed the body, because of `sql_id` */
    size_t body_bytes_max;      /* of a large body: what has been reserved */

    /* the response */
    unsigned status;     /* 0 = it has no body yet */
    struct hf_buf reply; /* flat, of the last command */
    struct hf_buf out;   /* room for the head, and the body or a part of it */
    size_t written;      /* the offset of the next byte to send */
    bool has_head, is_last;
    bool is_text; /* the body is not JSON */
    enum {
        HF_HRANA_PRINTED,   /* `out` ends with the end of the body */
        HF_HRANA_MEASURING, /* nothing can be sent yet */
        HF_HRANA_STREAMING, /* further parts follow `out` */
    } printing;
    uint64_t body_bytes; /* of a body in parts; otherwise 0 */
    struct hf_hrana_printer printer;
};

/* Reports whether the client must log in before it may send the body. */
static inline bool hf_hrana_call_is_large(const struct hf_hrana_call *call)
{
    return call->http.is_chunked || call->http.left > (64u << 10);
}

/* Examines a complete request: gives it a response, sets is_unparsed or dump, or parses it. See route.c. */
void hf_hrana_call_route(struct hf_hrana_call *call);
/* Appends a line for each endpoint: the method, the path, and "public" (no login and no data), "tenant" or "root". */
void hf_hrana_list_routes(struct hf_buf *out);
/* Converts the body to call->exchange, or gives the request a response. */
void hf_hrana_call_parse(struct hf_hrana_call *call);

/* The text of the reply if it is an error, and otherwise an empty slice. */
struct hf_slice hf_hrana_call_error(const struct hf_hrana_call *call);
/* The reply if it is a string, and otherwise an empty slice. */
struct hf_slice hf_hrana_call_results(const struct hf_hrana_call *call);

/* Converts the reply of SQL.RUN to the response, a bounded amount at a time. Unless `printing` is then
 * HF_HRANA_PRINTED, call it again: at once while it is measuring, and otherwise when `out` has been sent. */
void hf_hrana_call_print(struct hf_hrana_call *call);
/* Advances the dump, and replaces `out` with the next part of the response, which may be empty. Takes the reply if the
 * dump has waited for it. The response is complete when the dump has ended. */
void hf_hrana_call_dump(struct hf_hrana_call *call);
/* Makes the response a constant. */
void hf_hrana_call_answer(struct hf_hrana_call *call, const char *body, bool is_text);
/* Makes the response an error. */
void hf_hrana_call_refuse(struct hf_hrana_call *call, unsigned status, struct hf_slice code, struct hf_slice message);
/* Completes the response, if that has not been done, and returns its unsent part. */
struct hf_slice hf_hrana_call_unsent(struct hf_hrana_call *call);

/* Prepares for another request. */
void hf_hrana_call_reset(struct hf_hrana_call *call);
/* Accepts NULL. */
void hf_hrana_call_free(struct hf_hrana_call *call);

/* Like hf_codec_attach. hf_codec_buffered is 0 between requests, and grows with a body but not with a head. */
struct hf_stream *hf_hrana_wire_attach(struct hf_stream *s, const struct hf_stream_events *events, void *data);

#endif
