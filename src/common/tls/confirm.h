/* confirm.h: records that the other side of a connection has accepted a context. The end of a handshake does not show
 * that, because TLS 1.3 refuses a client's certificate only afterwards. Both functions are thread-safe. */
#ifndef HF_TLS_CONFIRM_H
#define HF_TLS_CONFIRM_H

struct hf_tls_context;

void hf_tls_context_confirm(struct hf_tls_context *cx);
bool hf_tls_context_is_confirmed(const struct hf_tls_context *cx); /* false for NULL */

#endif
