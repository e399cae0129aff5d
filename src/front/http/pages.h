/* pages.h: the routes and contents of the HTTP port outside /ui: /metrics (Prometheus text), /healthz, /readyz, /leader
 * and /status (JSON). */
#ifndef HF_HTTP_PAGES_H
#define HF_HTTP_PAGES_H

#include "http/admin.h"

/* The pages that need the node's loop. */
enum hf_http_page {
    HF_HTTP_PAGE_METRICS,
    HF_HTTP_PAGE_STATUS,
    HF_HTTP_PAGE_LEADER,
    HF_HTTP_PAGE_READY,
    HF_HTTP_PAGE_READY_ANY_DISK,
    HF_HTTP_PAGE_READY_LEADER,
    HF_HTTP_PAGE_READY_VOTER,
    HF_HTTP_PAGE_READY_VOTER_OR_IDLE,
    /* The pages above with the argument any-shard. */
    HF_HTTP_PAGE_ANY_SHARD,
    HF_HTTP_PAGE_ANY_SHARD_ANY_DISK,
    HF_HTTP_PAGE_ANY_SHARD_VOTER,
    HF_HTTP_PAGE_ANY_SHARD_VOTER_OR_IDLE,
    HF_HTTP_PAGES
};

/* Returns the requested page, or HF_HTTP_PAGES if it has written the response to `out`. Any thread. */
enum hf_http_page hf_http_page_route(const struct hf_admin_request *r, struct hf_slice query,
                                     struct hf_admin_answer *out);
/* Writes a response of plain text. Any thread. */
void hf_http_page_text(struct hf_admin_answer *out, unsigned code, const char *line);
/* `out` must be zeroed. Loop thread. */
void hf_http_page_make(enum hf_http_page page, struct hf_stats *stats, const struct hf_node_status *st,
                       struct hf_admin_answer *out);
/* Completes `out`, which has the code and the type of the page /metrics, for one request. Any thread. */
void hf_http_page_scrape(struct hf_slice metrics, enum hf_admin_access access, struct hf_admin_answer *out);

#endif
