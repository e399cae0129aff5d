/* hrana.h: the front for libSQL clients: Hrana 1 to 3 over HTTP, in JSON.
 *
 *   GET  /v1, /v2, /v3, /health, /version, /dump
 *   POST /, /v1/execute, /v1/batch, /v2/pipeline, /v3/pipeline, /v3/cursor
 *
 * /db/NAME may precede these paths, and then a read level: /session, /session/TOKEN, /bounded/MS or /eventual. Each
 * POST becomes one SQL.RUN of a client inside the process (redis/session.h), and a dump a series of them, so logins,
 * permissions, limits and logs apply as on the client port. Large bodies are converted on the thread hf-hrana. Loop
 * thread only. */
#ifndef HF_HRANA_HRANA_H
#define HF_HRANA_HRANA_H

#include "base/sql_limits.h"
#include "client/client.h"

struct hf_hrana;
struct hf_net;

/* The pointers are borrowed. */
struct hf_hrana_config {
    struct hf_env *env;
    struct hf_clients *clients;
    struct hf_net *net;
    struct hf_stats *stats;
    const struct hf_sql_limits *limits;
    uint64_t (*random)(void); /* unpredictable bits, for batons */
};

struct hf_hrana *hf_hrana_open(const struct hf_hrana_config *config);
/* Opens a port, as hf_clients_listen does. */
HF_MUST_CHECK int hf_hrana_listen(struct hf_hrana *h, const char *address, bool is_tls);
/* Call it when hf_net_close is done. Answers the requests in progress, closes all connections, frees h and calls done,
 * never from inside this call. */
void hf_hrana_close(struct hf_hrana *h, void (*done)(void *data), void *data);

#endif
