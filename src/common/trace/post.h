/* post.h: sends requests to an OTLP collector. Only one thread at a time may use an hf_post. */
#ifndef HF_TRACE_POST_H
#define HF_TRACE_POST_H

#include "base/buf.h"
#include "base/err.h"

struct hf_post;

/* The outcome of one request, as the OTLP specification classifies it. */
struct hf_post_result {
    enum {
        HF_POST_ACCEPTED,  /* except for n_rejected spans */
        HF_POST_RETRYABLE, /* no response, or status 429, 502, 503 or 504 */
        HF_POST_REJECTED,  /* any other status: the request must not be repeated */
    } outcome;
    uint64_t n_rejected;    /* as reported by the collector: may exceed the number sent */
    uint64_t retry_after_s; /* 0 = not specified by the collector */
    char why[256];          /* "" if the collector accepted everything without a warning */
};

/* `headers` is "NAME=VALUE,NAME=VALUE", percent-encoded as in OTEL_EXPORTER_OTLP_HEADERS. Fails and fills `why` if
 * the URL or a header is invalid. */
HF_MUST_CHECK int hf_post_open(const char *url, const char *headers, struct hf_post **out, char *why, size_t why_size);
/* Sends JSON and waits for the response, a few seconds at most. */
void hf_post_send(struct hf_post *p, struct hf_slice json, struct hf_post_result *out);
void hf_post_close(struct hf_post *p);

#endif
