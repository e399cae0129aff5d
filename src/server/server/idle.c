/* idle.c: the server of an idle node. It has the HTTP port, but no port for clients: a refused connection makes every
 * client and load balancer try another node. */
#include "server/server.h"

#include "base/log.h"
#include "base/mem.h"
#include "members/idle.h"
#include "server/memory.h"

#include <stdio.h>

struct status_block {
    struct hf_node_status status;
    struct hf_idle_status idle;
    char problem[300];
};

/* Has what the pages of the HTTP port use. */
static struct hf_node_status *take_status(void *data)
{
    struct hf_server *s = data;
    struct status_block *b = hf_calloc(1, sizeof *b);
    struct hf_node_status *st = &b->status;

    hf_idle_status(hf_replica_idle(s->node), &b->idle);
    snprintf(b->problem, sizeof b->problem, "idle: %s", b->idle.problem);
    st->role = "idle";
    st->problem = b->problem;
    st->unready = HF_UNREADY_SERVICE;
    st->is_serving = b->idle.is_listed;
    st->cluster_id = b->idle.cluster_id;
    st->name = b->idle.node.name;
    st->machine = b->idle.node.machine;
    st->zone = b->idle.node.zone;
    st->peer_address = b->idle.node.address;
    st->warning = hf_certificates_warning(s->certificates);
    st->self_role = st->critical_zone = st->preference = st->client_address = st->leader_client_address = "";
    st->shard = HF_SHARD_NONE;
    st->uptime_ms = s->env->boot_ms(s->env) - s->started_ms;
    hf_memory_resident(&st->rss_bytes, &st->rss_peak_bytes);
    return st;
}

int hf_server_open_idle(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    struct hf_admin_config admin = {.address = c->http_listen,
                                    .tls = c->http_tls ? hf_certificates_context(s->certificates, HF_CERTIFICATES_HTTP)
                                                       : NULL,
                                    .loop = s->env,
                                    .stats = s->stats,
                                    .status = take_status,
                                    .data = s};
    int rc = *c->http_listen ? hf_admin_open(&admin, &s->admin, why, why_size) : 0;

    if (rc == 0)
        HF_LOG_INFO("main", "idle until it is assigned to a shard",
                    "version=" HF_VERSION " peer_listen=%s http_listen=%s dir=%s", c->peer_listen, c->http_listen,
                    c->dir);
    return rc;
}
