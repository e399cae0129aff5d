/* https.h: TLS for the HTTP port. A thread with its own event loop decrypts the connections and relays them to the HTTP
 * server, so that /healthz is answered even while the node's loop is blocked. */
#ifndef HF_HTTP_HTTPS_H
#define HF_HTTP_HTTPS_H

#include "base/stats.h"
#include "http/admin.h"
#include "tls/tls.h"

struct hf_https; /* opaque */

/* Borrows `stats` and `admin`, which must have no address of its own. Takes a reference to `cx`. */
HF_MUST_CHECK int hf_https_open(const char *address, struct hf_tls_context *cx, struct hf_admin *admin,
                                struct hf_stats *stats, struct hf_https **out, char *why, size_t why_size);
/* Replaces the context for new connections. Any thread. */
void hf_https_use(struct hf_https *h, struct hf_tls_context *cx);
/* Call it before hf_admin_close. Accepts NULL. */
void hf_https_close(struct hf_https *h);

#endif
