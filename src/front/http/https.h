/* https.h: the HTTP port with TLS. A thread and a loop of its own decrypt what comes and pass it on to the HTTP server,
 * so that /healthz is answered whatever the node's loop does. */
#ifndef HF_HTTP_HTTPS_H
#define HF_HTTP_HTTPS_H

#include "base/stats.h"
#include "http/admin.h"
#include "tls/tls.h"

struct hf_https; /* opaque */

/* Borrowed: admin, which listens nowhere else, and stats. cx: it takes a share. */
HF_MUST_CHECK int hf_https_open(const char *address, struct hf_tls_context *cx, struct hf_admin *admin,
                                struct hf_stats *stats, struct hf_https **out, char *why, size_t why_size);
/* For those who connect from now on. Any thread. */
void hf_https_use(struct hf_https *h, struct hf_tls_context *cx);
/* Before the admin is closed. NULL allowed. */
void hf_https_close(struct hf_https *h);

#endif
