/* status.c: the node's status, and the other information that LOCAL commands get through hf_local_ops. */
#include "server/server.h"

#include "base/address.h"
#include "base/mem.h"
#include "command/status.h"
#include "consensus/voters.h"
#include "members/refusals.h"
#include "server/history.h"
#include "server/memory.h"
#include "server/peer_port.h"
#include "server/stall.h"
#include "uv/io.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

/* 0 for a port that is disabled. */
static int port_of(const char *address)
{
    int port = hf_address_port(address);

    return port > 0 ? port : 0;
}

/* Threads of the same name are added up. */
static void add_thread(void *arg, const char *name, uint64_t cpu_ns)
{
    struct hf_node_status *st = arg;
    uint32_t i = 0;

    while (i < st->n_threads && strcmp(st->threads[i].name, name) != 0)
        i++;
    if (i == HF_NODE_THREADS_MAX)
        return;
    if (i == st->n_threads) {
        st->threads[st->n_threads++].cpu_us = 0;
        snprintf(st->threads[i].name, sizeof st->threads[i].name, "%s", name);
    }
    st->threads[i].cpu_us += cpu_ns / 1000;
}

static void list_threads(struct hf_server *s, struct hf_node_status *st)
{
    st->n_threads = 0;
    hf_uv_visit_threads(s->env, add_thread, st);
    hf_io_visit(s->io, add_thread, st);
    st->io_threads = s->io != NULL ? (uint32_t)s->config.io_threads : 0;
}

/* The conditions of readiness that the replica does not know. */
static void check_admission(const struct hf_server *s, struct hf_node_status *st)
{
    bool is_closed = s->clients != NULL && (s->clients->config.is_held || s->clients->config.refusal != NULL);

    if (s->is_stopping)
        st->problem = "the node is stopping";
    else if (s->drain != HF_DRAIN_NONE)
        st->problem = "the node is about to be removed";
    else if (is_closed && (st->unready & ~(uint32_t)HF_UNREADY_DISK) == 0)
        st->problem = "the node does not know the users and passwords of its cluster yet";
    if (s->is_stopping || s->drain != HF_DRAIN_NONE || is_closed) {
        st->unready |= HF_UNREADY_SERVICE;
        st->serves_only_others = false;
    }
}

/* The HTTP port shows `problem` and `warning` without a login, so they must name no user, tenant or data. */
static struct hf_node_status *describe(struct hf_server *s)
{
    struct hf_node_status *st = hf_replica_status_new(s->node);
    char plain[HF_CONFIG_LISTEN_BYTES];

    check_admission(s, st);
    hf_stall_report(s->stall, st);
    hf_config_plain_address(&s->config, plain, sizeof plain);
    st->client_port = port_of(plain);
    st->peer_port = port_of(s->config.peer_listen);
    st->http_port = port_of(s->config.http_listen);
    if (!*st->client_address) /* not a member yet */
        st->client_address = s->client_address;
    if (!*st->warning)
        st->warning = hf_certificates_warning(s->certificates);
    st->sentinel_name = s->config.sentinel_name;
    st->uptime_ms = s->env->boot_ms(s->env) - s->started_ms;
    st->pid = (uint64_t)getpid();
    st->connected_clients = s->clients ? s->clients->n_connected : 0;
    st->blocked_clients = s->node ? hf_dispatcher_blocked(hf_replica_dispatcher(s->node)) : 0;
    st->blocked_clients += s->kafka ? hf_kafka_blocked(s->kafka) : 0;
    st->maxclients = s->config.maxclients;
    st->database_bytes =
        (uint64_t)hf_gauge_get(hf_stats_gauge(s->stats, "store_database_bytes", NULL, "Size of the database file"));
    st->config_file = s->config.config_file;
    if (s->node != NULL)
        hf_members_list_refusals(hf_replica_consensus(s->node), st->refusals, sizeof st->refusals);
    if (!*st->warning && s->node != NULL && !hf_replica_is_idle(s->node))
        st->warning = hf_operator_warning(hf_replica_operator(s->node));
    if (!*st->warning)
        st->warning = hf_config_unset_warning(&s->config);
    if (!*st->warning)
        st->warning = hf_peer_port_warning(&s->config);
    if (!*st->warning && s->net != NULL && hf_net_lacks_replicas(s->net))
        st->warning = "this node refuses writes, because min-replicas-to-write exceeds half the number of voters";
    return st;
}

struct hf_node_status *hf_server_status(void *data)
{
    struct hf_node_status *st = describe(data);

    list_threads(data, st);
    hf_memory_resident(&st->rss_bytes, &st->rss_peak_bytes);
    return st;
}

/* Logins and HELLO come here, so it omits the threads and the resident memory, which take many system calls. */
static const struct hf_node_status *lend_status(void *data)
{
    struct hf_server *s = data;

    hf_free(s->last_status);
    s->last_status = describe(s);
    return s->last_status;
}

/* ---- hf_local_ops ------------------------------------------------------------------------------------- */

static void other_clients(void *data, bool (*cb)(void *arg, struct hf_client *client), void *arg)
{
    struct hf_server *s = data;

    if (s->kafka != NULL)
        hf_kafka_visit_clients(s->kafka, cb, arg);
}

static void config_resetstat(void *data)
{
    struct hf_server *s = data;

    hf_stats_mark(s->stats);
    hf_tables_mark_stats(hf_replica_tables(s->node));
}

static void top_sql(void *data, uint32_t n_max, struct hf_reply *out)
{
    struct hf_server *s = data;

    if (s->node != NULL)
        hf_tables_reply_top(hf_replica_tables(s->node), n_max, out);
    else
        hf_reply_map(out, 0);
}

static void history(void *data, uint32_t seconds, struct hf_reply *out)
{
    hf_history_reply(((struct hf_server *)data)->history, seconds, out);
}

static bool auth(void *data, struct hf_slice user, struct hf_slice password)
{
    struct hf_server *s = data;

    if (user.len > 0 && !hf_slice_eq(user, hf_slice_str("default")))
        return false;
    return hf_config_takes_password(&s->config, password);
}

static bool auth_required(void *data)
{
    return hf_config_wants_password(&((struct hf_server *)data)->config);
}

static void shutdown_command(void *data)
{
    hf_server_stop(data, "SHUTDOWN");
}

uint32_t hf_server_voters(void *data)
{
    struct hf_server *s = data;

    return s->node != NULL ? hf_consensus_voters(hf_replica_consensus(s->node)) : 0;
}

static uint32_t replicas_in_sync(void *data)
{
    struct hf_server *s = data;
    struct hf_consensus_status st;
    uint32_t n = 0;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    for (uint32_t i = 0; i < st.n_members; i++)
        n +=
            st.members[i].id != st.node_id && st.role == HF_ROLE_LEADER && st.members[i].match_index >= st.commit_index;
    /* A follower does not track the others, but every acknowledged write is on a majority of the voters. */
    return st.role == HF_ROLE_LEADER ? n : hf_server_voters(s) / 2;
}

static int64_t wall_ms(void *data)
{
    struct hf_server *s = data;

    return s->env->wall_ms(s->env);
}

/* Clients compute arguments of EXPIREAT from this time, and expiry follows the members' clocks. A local clock that is
 * far from theirs is therefore corrected. */
static uint64_t wall_us(void *data)
{
    const struct hf_server *s = data;
    int64_t behind_ms = hf_consensus_clock_offset_ms(hf_replica_consensus(s->node));
    struct timespec t;
    int64_t us;

    clock_gettime(CLOCK_REALTIME, &t);
    us = (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
    return (uint64_t)(behind_ms > 1000 || behind_ms < -1000 ? us + behind_ms * 1000 : us);
}

static bool debug_allowed(void *data)
{
    return ((struct hf_server *)data)->config.enable_debug_command;
}

struct hf_local_ops hf_server_local_ops(struct hf_server *s)
{
    return (struct hf_local_ops){.data = s,
                                 .status = lend_status,
                                 .config_get = hf_server_get_settings,
                                 .config_resetstat = config_resetstat,
                                 .history = history,
                                 .top_sql = top_sql,
                                 .clients = other_clients,
                                 .auth = auth,
                                 .auth_required = auth_required,
                                 .shutdown = shutdown_command,
                                 .replicas_in_sync = replicas_in_sync,
                                 .wall_ms = wall_ms,
                                 .wall_us = wall_us,
                                 .debug_allowed = debug_allowed};
}
