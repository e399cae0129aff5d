/* stop.c: signals and the end of the process.
 *
 * An orderly stop proceeds in this order: stop accepting connections, transfer the leadership, finish and answer the
 * commands in flight, close the clients, archive the last entries, close the replica. */
#include "server/server.h"

#include "audit/audit.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "cipher/cipher.h"
#include "client/rates.h"
#include "config/keep.h"
#include "server/history.h"
#include "server/stall.h"
#include "server/tenant_metrics.h"
#include "server/vanished.h"
#include "trace/trace.h"
#include "uv/io.h"

#include <errno.h>
#include <signal.h>
#include <sys/auxv.h>
#include <unistd.h>

/* A removed node keeps serving this long, so that the client that removed it gets its reply. */
#define REMOVED_STOP_MS 100u
/* An orderly stop waits at most this long for clients and other nodes. */
#define STOP_MS 10000u
/* The same for a node that leaves its shard. The clients of a split wait for it, and its own may wait for the split. */
#define LEAVE_MS 500u
/* Of STOP_MS, at most this much is spent on a successor that does not respond, and on the archive. */
#define TRANSFER_MS_MAX 5000u
#define DRAIN_MS        3000u

static void on_drained(void *data)
{
    hf_uv_env_stop(((struct hf_server *)data)->env);
}

static void on_hrana_closed(void *data)
{
    struct hf_server *s = data;

    s->hrana = NULL;
    hf_archiver_drain(hf_replica_archiver(s->node), DRAIN_MS, on_drained, s);
}

static void on_net_closed(void *data)
{
    struct hf_server *s = data;

    s->net = NULL;
    hf_ui_stop(s->ui);
    if (s->hrana != NULL)
        hf_hrana_close(s->hrana, on_hrana_closed, s);
    else
        on_hrana_closed(s);
}

static void on_kafka_closed(void *data)
{
    struct hf_server *s = data;

    hf_server_close_shards(s);
    hf_net_close(s->net, on_net_closed, s);
}

static void close_fronts(void *data)
{
    struct hf_server *s = data;
    struct hf_kafka *kafka = s->kafka;

    s->kafka = NULL;
    if (kafka != NULL)
        hf_kafka_close(kafka, on_kafka_closed, s);
    else
        on_kafka_closed(s);
}

static unsigned stop_ms(const struct hf_server *s)
{
    return hf_replica_is_leaving(s->node) ? LEAVE_MS : STOP_MS;
}

static void on_stop_timeout(struct hf_timer *timer)
{
    struct hf_server *s = timer->data;

    HF_LOG_WARN("main", "shutdown took too long; exiting immediately", "limit_ms=%u", stop_ms(s));
    hf_uv_env_stop(s->env);
}

void hf_server_stop(struct hf_server *s, const char *why)
{
    s->is_restarting = false; /* an operator's stop overrides a restart */
    if (s->is_stopping)
        return;
    s->is_stopping = true;
    HF_LOG_INFO("main", "stopping", "reason=%s", why);
    s->stop_timer = (struct hf_timer){.data = s, .cb = on_stop_timeout};
    if (hf_replica_is_idle(s->node)) {
        hf_uv_env_stop(s->env);
        return;
    }
    s->env->timer_start(s->env, &s->stop_timer, stop_ms(s));
    hf_clients_stop_accepting(s->clients);
    hf_replica_retire(s->node, hf_min_u64(s->config.election_timeout_ms * 2 + 500, TRANSFER_MS_MAX), close_fronts, s);
}

static void on_signal(void *data, int signum)
{
    hf_server_stop(data, signum == SIGTERM ? "SIGTERM" : "SIGINT");
}

/* Sent by logrotate after it has renamed the log. A node that runs in a terminal and has no log file does not catch
 * the signal, and ends with the terminal. */
static void on_hangup(void *data, int signum)
{
    (void)signum;
    hf_log_reopen();
    hf_audit_reopen();
    hf_certificates_reload(((struct hf_server *)data)->certificates);
}

int hf_server_watch_signals(struct hf_server *s)
{
    int rc = hf_uv_signal(s->env, SIGTERM, on_signal, s);
    if (rc == 0)
        rc = hf_uv_signal(s->env, SIGINT, on_signal, s);
    if (rc == 0 && (*s->config.log_file || *s->config.audit_log || !isatty(STDERR_FILENO)))
        rc = hf_uv_signal(s->env, SIGHUP, on_hangup, s);
    return rc;
}

static void on_removed_timer(struct hf_timer *timer)
{
    hf_server_stop(timer->data, "removed from the cluster");
}

void hf_server_on_removed(void *data, const char *why)
{
    struct hf_server *s = data;

    if (s->is_stopping)
        return;
    hf_log_tell("holdfastd: %s", why);
    s->removed_timer = (struct hf_timer){.data = s, .cb = on_removed_timer};
    s->env->timer_start(s->env, &s->removed_timer, REMOVED_STOP_MS);
}

/* The node must not answer from memory that is not on disk any more. The journal contains every acknowledged write,
 * so exiting at once is safe. */
void hf_server_on_failed(void *data, int err, const char *why)
{
    (void)data;
    HF_LOG_ERROR("main", "this node is stopping", "error=\"%s\" reason=\"%s\"", hf_strerror(err), why);
    hf_log_tell("holdfastd: %s (%s)", why, hf_strerror(err));
    hf_log_flush();
    _exit(HF_EXIT_FAILED);
}

/* The process keeps its id, so the restart needs no supervisor and does not disturb one. */
[[noreturn]] void hf_server_restart(const struct hf_server *s)
{
    const char *program = (const char *)getauxval(AT_EXECFN);

    hf_log_flush();
    execv(program, s->argv);
    hf_log_tell("holdfastd: cannot restart %s: %s; start it again", program, hf_strerror(hf_err_from_errno(errno)));
    hf_log_flush();
    _exit(HF_EXIT_FAILED);
}

void hf_server_on_restart(void *data, bool has_failed)
{
    struct hf_server *s = data;

    if (s->is_stopping)
        return;
    if (has_failed) {
        hf_audit_close();
        hf_server_restart(s);
    }
    hf_server_stop(s, hf_replica_is_idle(s->node) || hf_replica_is_leaving(s->node) ? "restart" : "repair");
    s->is_restarting = true;
}

void hf_server_close(struct hf_server *s)
{
    bool has_start_failed = !s->is_stopping;

    s->is_stopping = true;
    if (has_start_failed && s->net) {
        close_fronts(s);
        hf_uv_env_run(s->env);
    }
    s->env->timer_stop(s->env, &s->name_timer);
    s->env->timer_stop(s->env, &s->password_timer);
    s->env->timer_stop(s->env, &s->drain_timer);
    hf_history_close(s->history);
    s->history = NULL;
    hf_ui_stop(s->ui);
    hf_admin_close(s->admin);
    s->admin = NULL;
    hf_ui_close(s->ui);
    s->ui = NULL;
    hf_server_breakage_close(s);
    /* After a stop that timed out clients may still be attached to the node: leave their memory to the kernel. */
    if (s->net || s->hrana) {
        HF_LOG_WARN("main", "exiting with clients still connected", "%s", "");
        hf_audit_close();
        if (s->is_restarting)
            hf_server_restart(s);
        hf_log_flush();
        _exit(0);
    }
    hf_keeper_close(s->keeper); /* first: the node's operator waits for it */
    hf_rates_stop(s->rates);
    hf_tenant_metrics_stop(s->tenant_metrics);
    hf_vanished_close(s);
    hf_replica_close(s->node);
    s->node = NULL;
    hf_stall_close(s->stall);
    hf_rates_close(s->rates);
    hf_tenant_metrics_close(s->tenant_metrics);
    hf_load_close(s->load);
    hf_clients_close(s->clients);
    hf_io_close(s->io);
    hf_certificates_close(s->certificates);
    if (s->tier)
        s->tier->close(s->tier);
    hf_keys_free(s->archive_keys);
    hf_trace_close();
    hf_audit_close();
    hf_holders_free(&s->holders);
    hf_uv_env_close(s->env);
    hf_free(s->last_status);
    hf_reply_pool_free(s->reply_pool);
    hf_stats_free(s->stats);
}
