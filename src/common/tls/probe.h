/* probe.h: one blocking request to a port, with or without TLS, for checks outside the event loop. The server's
 * certificate is not verified, so the request must not contain a secret. SIGPIPE must be ignored. Any thread. */
#ifndef HF_TLS_PROBE_H
#define HF_TLS_PROBE_H

#include "base/buf.h"

struct hf_probe {
    const char *address; /* host:port */
    unsigned limit_s;
    bool is_tls;
    const char *cert_file, *key_file; /* for a port that requires a certificate; unusable ones are omitted */
    char *key_password;               /* not NULL */
};

/* Sends the request, and appends what arrives until the connection ends or fails, or the time is over. */
void hf_probe_send(const struct hf_probe *p, const char *request, struct hf_buf *out);

#endif
