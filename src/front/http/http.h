/* http.h: an incremental parser of HTTP/1.1 requests (RFC 9112), for the HTTP port and the SQL port. Thread-safe; no
 * hidden state. */
#ifndef HF_HTTP_HTTP_H
#define HF_HTTP_HTTP_H

#include "base/buf.h"

#define HF_HTTP_HEAD_BYTES_MAX (64u << 10)
#define HF_HTTP_BODY_BYTES_MAX (256u << 20)

enum hf_http_field {
    HF_HTTP_AUTHORIZATION,
    HF_HTTP_HOST,
    HF_HTTP_ORIGIN,
    HF_HTTP_TOKEN,     /* Holdfast-Token */
    HF_HTTP_NAMESPACE, /* X-Namespace */
    /* These may always be repeated. */
    HF_HTTP_CONTENT_TYPE,
    HF_HTTP_IF_NONE_MATCH,
    HF_HTTP_FIELDS
};

enum hf_http_progress {
    HF_HTTP_MORE,     /* all input was consumed */
    HF_HTTP_HEAD,     /* the head is complete; returned once, before any of the body is consumed */
    HF_HTTP_COMPLETE, /* the next request needs hf_http_reset */
    HF_HTTP_INVALID,  /* see `status` and `fault`; the connection cannot continue */
};

/* A zeroed one is ready for a request. */
struct hf_http_request {
    /* Set by the owner, and kept by hf_http_reset. The first of repeated fields counts, Content-Encoding is ignored,
     * and HTTP/1.0 may ask for keep-alive, which the response must then confirm. */
    bool is_tolerant;
    enum { HF_HTTP_OTHER, HF_HTTP_GET, HF_HTTP_POST, HF_HTTP_ONLY_HEAD } method;
    struct hf_buf target, fields[HF_HTTP_FIELDS], body;
    uint64_t left;                  /* of the body or of the chunk */
    bool has_field[HF_HTTP_FIELDS]; /* it may be empty */
    bool is_forwarded;              /* a header field indicates a proxy */
    bool is_http_1_0, is_chunked, keeps_alive, expects_continue;
    unsigned status;
    const char *fault; /* static */
    /* private */
    int state;
    bool has_length, asks_to_close;
    size_t head_bytes;
    struct hf_buf line;
};

/* Consumes a prefix of *input. */
enum hf_http_progress hf_http_parse(struct hf_http_request *r, struct hf_slice *input);
/* Reports whether a part of a head has arrived, but not all of it. */
bool hf_http_is_in_head(const struct hf_http_request *r);
void hf_http_reset(struct hf_http_request *r);
void hf_http_free(struct hf_http_request *r);

/* Removes and returns the text before the first separator, or all of it. */
struct hf_slice hf_http_cut(struct hf_slice *text, char separator);
/* Appends the percent-decoded text. An invalid escape, "%00" and a text with a zero byte are copied. */
void hf_http_unescape(struct hf_buf *out, struct hf_slice text);
/* Empties a buffer, and keeps its memory only if that is small. */
void hf_http_recycle(struct hf_buf *b);

#endif
