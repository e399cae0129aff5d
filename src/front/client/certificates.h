/* certificates.h: the ports of a node that speak TLS, and its certificate: read at the start, looked at each minute and at
 * SIGHUP, tried before CONFIG SET changes it. Connections that are there keep the one that they have. */
#ifndef HF_CLIENT_CERTIFICATES_H
#define HF_CLIENT_CERTIFICATES_H

#include "base/env.h"
#include "base/stats.h"
#include "config/config.h"
#include "config/keep.h"
#include "peer/peer.h"
#include "tls/tls.h"

struct hf_secure; /* opaque */
struct hf_net;

/* Reads the certificate if a port needs it. Borrowed: config, stats. HF_E_INVALID with a reason. */
HF_MUST_CHECK int hf_secure_open(struct hf_env *env, const struct hf_config *config, struct hf_stats *stats,
                                 struct hf_secure **out, char *why, size_t why_size);
/* For --check: would it open? */
bool hf_secure_check(const struct hf_config *config, int64_t now_s, char *why, size_t why_size);
/* Lets clients in by the ports that speak TLS. */
HF_MUST_CHECK int hf_secure_listen(struct hf_secure *s, struct hf_net *net, char *why, size_t why_size);
void hf_secure_stop_accepting(struct hf_secure *s); /* NULL allowed, as below */
/* After the clients are gone. */
void hf_secure_close(struct hf_secure *s);

/* The files may have changed. */
void hf_secure_look(struct hf_secure *s);
/* For the keeper of settings: a certificate that is not right is refused. */
struct hf_keeper_trial hf_secure_trial(struct hf_secure *s);
/* "" or what somebody should look at; good until the next call. */
const char *hf_secure_warning(struct hf_secure *s);

/* For the links to other nodes: tls NULL = they are not encrypted. cb as below. */
struct hf_peers_encryption hf_secure_nodes(struct hf_secure *s, void (*cb)(void *data, struct hf_tls_context *cx),
                                           void *data);
/* The context of HTTP: NULL = none. cb(data, context) comes when there is another one, which it may share. */
struct hf_tls_context *hf_secure_http_context(struct hf_secure *s);
void hf_secure_on_http_context(struct hf_secure *s, void (*cb)(void *data, struct hf_tls_context *cx), void *data);

#endif
