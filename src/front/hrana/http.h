/* http.h: an incremental parser of HTTP/1.1 requests (RFC 9112). Thread-safe; no hidden state. */
#ifndef HF_HRANA_HTTP_H
#define HF_HRANA_HTTP_H

#include "base/buf.h"

#define HF_HTTP_HEAD_BYTES_MAX (64u << 10)
#define HF_HTTP_BODY_BYTES_MAX (256u << 20)

enum hf_http_field {
    HF_HTTP_AUTHORIZATION,
    HF_HTTP_HOST,
    HF_HTTP_ORIGIN,
    HF_HTTP_TOKEN, /* Holdfast-Token */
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
    enum { HF_HTTP_OTHER, HF_HTTP_GET, HF_HTTP_POST, HF_HTTP_ONLY_HEAD } method;
    struct hf_buf target, fields[HF_HTTP_FIELDS], body;
    uint64_t left; /* of the body or of the chunk */
    bool is_chunked, keeps_alive, expects_continue;
    unsigned status;
    const char *fault; /* static */
    /* private */
    int state;
    bool has_length;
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
/* Empties a buffer, and keeps its memory only if that is small. */
void hf_http_recycle(struct hf_buf *b);

#endif
