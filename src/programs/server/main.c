/* main.c: holdfastd. Settings, limits of the process, one node with its client port and HTTP pages, signals, and the
 * order of a clean stop: stop accepting, hand leadership over, finish and answer what is under way, close clients,
 * close the node, exit. */
#include "audit/audit.h"
#include "base/assert.h"
#include "base/diskwait.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "command/status.h"
#include "config/config.h"
#include "config/keep.h"
#include "datadir/offline.h"
#include "http/admin.h"
#include "http/https.h"
#include "http/pages.h"
#include "local/local.h"
#include "local/route.h"
#include "redis/net.h"
#include "replica/replica.h"
#include "replica/space.h"
#include "resp/resp.h"
#include "script/script.h"
#include "server/descriptors.h"
#include "server/history.h"
#include "server/memory.h"
#include "server/peer_port.h"
#include "server/secure.h"
#include "server/site.h"
#include "store/store.h"
#include "trace/trace.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* A client may always leave so much unread. */
#define HF_OUTPUT_BYTES_MIN 16384u
/* Clients of a node that just started wait until the leader has said whether they need a password. With no leader they
 * are served after this long as the node's own state says, or refused while it has none. */
#define HF_PASSWORD_WAIT_MS 2000u
#define HF_ADDRESS_BYTES    256
/* While a node joins: how often it is looked whether it has an id. */
#define HF_NAME_LOOK_MS 100u
/* A node that was removed serves on for a moment: who asked it for that gets its answer. */
#define HF_REMOVED_STOP_MS 100u
/* A clean stop takes at most this long before the process gives up waiting for clients and peers. */
#define HF_STOP_MS 10000u
/* Exit codes (sysexits.h): wrong settings; the node cannot go on. */
#define EXIT_CONFIG        78
#define ACL_FILE_BYTES_MAX (128u << 20)
#define EXIT_FAILED        70

struct server {
    struct hf_env *env;
    struct hf_config config;
    struct hf_stats *stats;
    struct hf_replica *node;
    struct hf_net *net;
    struct hf_admin *admin;
    struct hf_https *https;
    struct hf_local_ops ops;
    struct hf_settings_ops settings_ops;
    struct hf_keeper *keeper;
    struct hf_buf first_users; /* of the ACL file, while the node starts */
    bool begins_with_users;    /* there were some */
    struct hf_secure *secure;
    struct hf_pages *pages;
    struct hf_site *site;
    struct hf_history *history;
    struct hf_node_status *last_status; /* lent to LOCAL commands until the next call */
    struct hf_timer stop_timer, name_timer, removed_timer, password_timer;
    char client_address[HF_CONFIG_LISTEN_BYTES]; /* that others are told */
    uint64_t started_ms;
    char **argv;
    bool is_stopping, is_net_closed;
    bool is_restarting;       /* the stop ends with a new start */
    bool was_password_wanted; /* when clients were let in */
    int exit_code;
};

/* ---- status ------------------------------------------------------------------------------------------- */

static int port_of(const char *address)
{
    const char *colon = strrchr(address, ':');

    return colon ? atoi(colon + 1) : 0;
}

/* The address of the cluster port or the Sentinel port, as advertised to the other nodes. */
static void find_port_address(const struct hf_config *c, const char *listen, const char *advertise,
                              char out[HF_ADDRESS_BYTES])
{
    const char *host = *c->advertise ? c->advertise : listen, *end = strrchr(host, ':');
    const char *port = strrchr(listen, ':');

    if (!*listen || *advertise || !end || !port)
        snprintf(out, HF_ADDRESS_BYTES, "%s", *listen ? advertise : "");
    else
        snprintf(out, HF_ADDRESS_BYTES, "%.*s%s", (int)(end - host), host, port);
}

/* Where clients reach this node, as the others are told: without TLS, if that is possible. */
static void find_client_address(const struct hf_config *c, char out[HF_CONFIG_LISTEN_BYTES])
{
    if (*c->advertise)
        snprintf(out, HF_CONFIG_LISTEN_BYTES, "%s", c->advertise);
    else
        hf_config_plain_address(c, out, HF_CONFIG_LISTEN_BYTES);
    if (!*out)
        hf_config_tls_address(c, out, HF_CONFIG_LISTEN_BYTES);
}

static struct hf_node_status *new_status(void *data)
{
    struct server *s = data;
    struct hf_node_status *st = hf_replica_status_new(s->node);
    char plain[HF_CONFIG_LISTEN_BYTES];

    hf_config_plain_address(&s->config, plain, sizeof plain);
    st->client_port = port_of(plain);
    st->peer_port = port_of(s->config.peer_listen);
    st->http_port = port_of(s->config.http_listen);
    if (!*st->client_address) /* no member yet */
        st->client_address = s->client_address;
    if (!*st->warning)
        st->warning = hf_secure_warning(s->secure);
    st->sentinel_name = s->config.sentinel_name;
    st->uptime_ms = s->env->boot_ms(s->env) - s->started_ms;
    st->pid = (uint64_t)getpid();
    st->connected_clients = s->net ? hf_net_clients(s->net) : 0;
    st->blocked_clients = s->node ? hf_dispatcher_blocked(hf_replica_dispatcher(s->node)) : 0;
    st->maxclients = s->config.maxclients;
    hf_memory_resident(&st->rss_bytes, &st->rss_peak_bytes);
    st->database_bytes =
        (uint64_t)hf_gauge_get(hf_stats_gauge(s->stats, "store_database_bytes", NULL, "Size of the database file"));
    st->config_file = s->config.config_file;
    if (!*st->warning)
        st->warning = hf_peer_port_warning(&s->config);
    return st;
}

static const struct hf_node_status *lend_status(void *data)
{
    struct server *s = data;

    hf_free(s->last_status);
    s->last_status = new_status(s);
    return s->last_status;
}

/* ---- what LOCAL commands may ask ---------------------------------------------------------------------- */

static void config_get(void *data, struct hf_slice pattern, void (*cb)(void *arg, const char *name, const char *value),
                       void *arg)
{
    hf_config_get(&((struct server *)data)->config, pattern, cb, arg);
}

/* Redis does not count the first 16 KiB either: with the smallest limit short answers still arrive. */
static uint64_t output_bytes_max(const struct hf_config *c, enum hf_client_kind kind)
{
    uint64_t hard = c->output_limit[kind].hard_bytes;

    return hard == 0 ? UINT64_MAX : hard < HF_OUTPUT_BYTES_MIN ? HF_OUTPUT_BYTES_MIN : hard;
}

static void set_output_limits(const struct hf_config *c, struct hf_net_config *net)
{
    const struct hf_output_limit *normal = &c->output_limit[HF_CLIENT_NORMAL],
                                 *pubsub = &c->output_limit[HF_CLIENT_PUBSUB];

    net->output_bytes_max = output_bytes_max(c, HF_CLIENT_NORMAL);
    net->output_lasting_bytes = normal->soft_bytes;
    net->output_lasting_ms = normal->soft_s * 1000;
    net->pubsub_bytes_max = output_bytes_max(c, HF_CLIENT_PUBSUB);
    net->pubsub_lasting_bytes = pubsub->soft_bytes;
    net->pubsub_lasting_ms = pubsub->soft_s * 1000;
}

static struct hf_repair_policy repair_policy(const struct hf_config *c)
{
    return (struct hf_repair_policy){.is_enabled = c->auto_repair, .limit = (uint32_t)c->auto_repair_limit};
}

static struct hf_scrub_policy scrub_policy(const struct hf_config *c)
{
    return (struct hf_scrub_policy){.period_ms = c->scrub_period_s * 1000, .rate_bytes = c->scrub_rate};
}

/* Everything that can change while the node runs, put where it takes effect; what did not change does no harm. */
static void apply_live(struct server *s)
{
    struct hf_net_config *live = s->net ? hf_net_config_live(s->net) : NULL;
    enum hf_log_level level;

    if (hf_log_level_parse(s->config.log_level, &level))
        hf_log_set_level(level);
    hf_site_look(s->site);
    if (s->node) {
        hf_replica_set_repair_policy(s->node, repair_policy(&s->config));
        hf_snapshots_set_rate(hf_replica_snapshots(s->node), s->config.transfer_rate);
        hf_state_set_rewrite_policy(hf_replica_state(s->node),
                                    &(struct hf_rewrite_policy){.is_automatic = s->config.auto_compact});
        hf_scrub_set_policy(hf_replica_scrub(s->node), scrub_policy(&s->config));
        hf_snapshots_set_free_min(hf_replica_snapshots(s->node), s->config.free_disk_min);
        hf_space_set_min(hf_replica_space(s->node), s->config.free_disk_min);
        hf_state_set_commit_interval(hf_replica_state(s->node), s->config.commit_interval_ms);
        hf_state_set_commit_log_bytes(hf_replica_state(s->node), s->config.journal_max_bytes / 4);
        hf_state_set_reply_bytes(hf_replica_state(s->node), output_bytes_max(&s->config, HF_CLIENT_NORMAL));
        hf_consensus_set_timeouts(hf_replica_consensus(s->node), (uint32_t)s->config.election_timeout_ms,
                                  (uint32_t)hf_config_heartbeat_ms(&s->config));
        hf_consensus_set_lease(hf_replica_consensus(s->node), (uint32_t)s->config.lease_ms);
        hf_consensus_set_journal(hf_replica_consensus(s->node), s->config.journal_retain_bytes,
                                 s->config.journal_max_bytes, s->config.snapshot_journal_bytes);
    }
    if (!live)
        return;
    live->clients_max = (uint32_t)s->config.maxclients;
    set_output_limits(&s->config, live);
    hf_net_want_events(s->net, hf_net_event_classes(s->config.events));
    live->held_bytes_max = s->config.clients_bytes_max;
    live->idle_timeout_ms = s->config.timeout_s * 1000;
    live->no_leader_disconnect_ms = s->config.no_leader_disconnect_s * 1000;
    live->is_bulk_default = hf_config_is_default(&s->config, "proto-max-bulk-len");
    live->limits.bulk_bytes_max = s->config.bulk_bytes_max;
    live->limits.query_bytes_max = s->config.query_bytes_max;
    live->limits.args_max = (uint32_t)s->config.args_max;
}

/* Raises the limit of open files, or says as Redis does how many clients are possible. */
static bool clients_fit(int64_t clients, char *err, size_t err_size)
{
    uint64_t room = hf_descriptors_make_room((uint64_t)clients);

    if (room >= (uint64_t)clients)
        return true;
    snprintf(
        err, err_size,
        "CONFIG SET failed (possibly related to argument 'maxclients') - The operating system is not able to handle "
        "the specified number of clients, try with %" PRIu64,
        room);
    return false;
}

static bool settings_check(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                           bool *is_cluster, char *err, size_t err_size)
{
    if (!hf_config_check(&((struct server *)data)->config, names, values, n, is_cluster, err, err_size))
        return false;
    for (uint32_t i = 0; i < n; i++) {
        int64_t clients;

        if (hf_slice_is(names[i], "maxclients") && hf_parse_int64(values[i], &clients) &&
            !clients_fit(clients, err, err_size))
            return false;
    }
    return true;
}

static void settings_keep(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                          void (*cb)(void *arg, const char *why), void *arg)
{
    hf_keeper_set(((struct server *)data)->keeper, names, values, n, cb, arg);
}

static void on_kept(void *data)
{
    apply_live(data);
}

static bool settings_set(void *data, struct hf_slice name, struct hf_slice value, char *err, size_t err_size)
{
    struct server *s = data;

    if (!hf_config_set_cluster(&s->config, name, value, err, err_size))
        return false;
    apply_live(s);
    return true;
}

/* The cluster's password, or that there is none, is what the leader says. */
static void settings_ready(void *data)
{
    struct server *s = data;
    struct hf_net_config *live;

    s->env->timer_stop(s->env, &s->password_timer);
    if (!s->net || s->is_stopping)
        return;
    live = hf_net_config_live(s->net);
    live->is_unconfirmed = false;
    if (live->is_held || live->refusal || !s->was_password_wanted) {
        live->refusal = NULL;
        hf_net_admit(s->net);
    }
}

static void on_password_timer(struct hf_timer *timer)
{
    struct server *s = timer->data;
    struct hf_consensus_status st;

    if (s->is_stopping)
        return;
    hf_consensus_status(hf_replica_consensus(s->node), &st);
    if (st.node_id == 0)
        hf_net_config_live(s->net)->refusal =
            "LOADING This node has not joined its cluster yet and does not know whether clients need a password; the "
            "command was not executed";
    else if (hf_state_is_suspended(hf_replica_state(s->node)) &&
             hf_state_reported_index(hf_replica_state(s->node)) == 0)
        hf_net_config_live(s->net)->refusal = hf_net_no_rights;
    else if (s->begins_with_users && !hf_rights_has_users(hf_replica_rights(s->node)))
        hf_net_config_live(s->net)->refusal =
            "LOADING This node does not know the users of its cluster yet; the command was not executed";
    s->was_password_wanted = hf_config_wants_password(&s->config);
    HF_LOG_WARN("main", "no leader has said whether clients need a password: they do if this node knows of one",
                "is_wanted=%d", s->was_password_wanted);
    hf_net_admit(s->net);
}

static uint32_t settings_replicated(void *data, struct hf_slice name, struct hf_slice value, struct hf_buf *out)
{
    (void)data;
    return hf_config_replicated_value(name, value, out);
}

static const char *settings_password(void *data)
{
    return ((struct server *)data)->config.requirepass;
}

static void config_resetstat(void *data)
{
    hf_stats_mark(((struct server *)data)->stats);
}

static void history(void *data, uint32_t seconds, struct hf_reply *out)
{
    hf_history_tell(((struct server *)data)->history, seconds, out);
}

static bool auth(void *data, struct hf_slice user, struct hf_slice password)
{
    struct server *s = data;

    if (user.len > 0 && !hf_slice_eq(user, hf_slice_str("default")))
        return false;
    return hf_config_takes_password(&s->config, password);
}

static bool auth_required(void *data)
{
    return hf_config_wants_password(&((struct server *)data)->config);
}

static void begin_stop(struct server *s, const char *why);

static void shutdown_command(void *data)
{
    begin_stop(data, "SHUTDOWN");
}

static uint32_t replicas_in_sync(void *data)
{
    struct server *s = data;
    struct hf_consensus_status st;
    uint32_t n = 0;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    for (uint32_t i = 0; i < st.n_members; i++)
        n +=
            st.members[i].id != st.node_id && st.role == HF_ROLE_LEADER && st.members[i].match_index >= st.commit_index;
    /* A follower does not know the others, but what it acknowledged is on a majority. */
    if (st.role != HF_ROLE_LEADER && st.n_members > 1)
        n = st.n_members / 2;
    return n;
}

static int64_t wall_ms(void *data)
{
    struct server *s = data;

    return s->env->wall_ms(s->env);
}

/* Clients add to this what they give to EXPIREAT, and that goes by the members' clocks: a clock that is far from them
 * is not shown. */
static uint64_t wall_us(void *data)
{
    const struct server *s = data;
    int64_t behind_ms = hf_consensus_clock_offset_ms(hf_replica_consensus(s->node));
    struct timespec t;
    int64_t us;

    clock_gettime(CLOCK_REALTIME, &t);
    us = (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
    return (uint64_t)(behind_ms > 1000 || behind_ms < -1000 ? us + behind_ms * 1000 : us);
}

static bool debug_allowed(void *data)
{
    return ((struct server *)data)->config.enable_debug_command;
}

/* ---- stopping ----------------------------------------------------------------------------------------- */

static void on_net_closed(void *data)
{
    struct server *s = data;

    s->is_net_closed = true;
    hf_site_end(s->site);
    hf_uv_env_stop(s->env);
}

static void on_retired(void *data)
{
    struct server *s = data;

    if (s->net)
        hf_net_close(s->net, on_net_closed, s);
    else
        hf_uv_env_stop(s->env);
}

static void on_stop_timeout(struct hf_timer *timer)
{
    struct server *s = timer->data;

    HF_LOG_WARN("main", "stop took too long, leaving at once", "limit_ms=%u", HF_STOP_MS);
    hf_uv_env_stop(s->env);
}

static void begin_stop(struct server *s, const char *why)
{
    s->is_restarting = false; /* an operator's stop overrides a restart */
    if (s->is_stopping)
        return;
    s->is_stopping = true;
    hf_pages_say_stopping(s->pages);
    HF_LOG_INFO("main", "stopping", "reason=%s", why);
    s->stop_timer.data = s;
    s->stop_timer.cb = on_stop_timeout;
    s->env->timer_start(s->env, &s->stop_timer, HF_STOP_MS);
    hf_secure_stop_accepting(s->secure);
    if (s->net)
        hf_net_stop_accepting(s->net);
    hf_replica_retire(s->node, s->config.election_timeout_ms * 2 + 500, on_retired, s);
}

static void on_signal(void *data, int signum)
{
    begin_stop(data, signum == SIGTERM ? "SIGTERM" : "SIGINT");
}

/* Sent after the log file was renamed (logrotate). A node that has none takes no notice, unless it runs in a terminal:
 * it ends with that, as programs do. */
static void on_hangup(void *data, int signum)
{
    (void)signum;
    hf_log_reopen();
    hf_audit_reopen();
    hf_secure_look(((struct server *)data)->secure);
}

static void on_removed_timer(struct hf_timer *timer)
{
    begin_stop(timer->data, "removed from the cluster");
}

/* Nothing is wrong with this node; it is just not wanted any more. */
static void on_node_removed(void *data, const char *why)
{
    struct server *s = data;

    if (s->is_stopping)
        return;
    hf_log_tell("holdfastd: %s", why);
    s->removed_timer.data = s;
    s->removed_timer.cb = on_removed_timer;
    s->env->timer_start(s->env, &s->removed_timer, HF_REMOVED_STOP_MS);
}

/* The node cannot go on: nothing more may be answered from memory that is not on disk. The journal has all that
 * was acknowledged, so leaving at once is safe. */
static void on_node_failed(void *data, int err, const char *why)
{
    (void)data;
    HF_LOG_ERROR("main", "this node stops", "error=\"%s\" reason=\"%s\"", hf_strerror(err), why);
    hf_log_tell("holdfastd: %s (%s)", why, hf_strerror(err));
    hf_log_flush();
    _exit(EXIT_FAILED);
}

/* The process keeps its id, so the restart needs no supervisor and does not disturb one. */
static _Noreturn void restart(const struct server *s)
{
    const char *program = (const char *)getauxval(AT_EXECFN);

    hf_log_flush();
    execv(program, s->argv);
    hf_log_tell("holdfastd: cannot restart %s: %s; start it again to finish the repair", program,
                hf_strerror(hf_err_from_errno(errno)));
    hf_log_flush();
    _exit(EXIT_FAILED);
}

static void on_node_restart(void *data, bool has_failed)
{
    struct server *s = data;

    if (s->is_stopping)
        return;
    if (has_failed) {
        hf_audit_close();
        restart(s);
    }
    begin_stop(s, "repair");
    s->is_restarting = true;
}

/* ---- start -------------------------------------------------------------------------------------------- */

/* maxclients is the number in effect, as in Redis. */
static void fit_clients(struct hf_config *c)
{
    uint64_t room = hf_descriptors_make_room(c->maxclients);

    if (room < c->maxclients)
        HF_LOG_WARN("main", "fewer clients than maxclients fit the limit of open files",
                    "maxclients=%" PRIu64 " in_effect=%" PRIu64, c->maxclients, room);
    c->maxclients = room;
}

static uint64_t random_seed(void)
{
    uint64_t seed = 0;

    if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
        hf_fatal("the kernel gives no random bytes");
    return seed;
}

/* What other nodes have to know. */
static struct hf_peer_secrets peer_secrets(const struct hf_config *c)
{
    struct hf_peer_secrets s = {.known = {c->peer_secret, c->peer_secret_former},
                                .is_optional = strcmp(c->peer_auth, "optional") == 0};

    if (strcmp(c->peer_auth, "none") == 0)
        memset(s.known, 0, sizeof s.known);
    for (size_t i = 0; i < sizeof s.seed; i += 8)
        hf_store_u64(s.seed + i, random_seed());
    return s;
}

static void on_node_certificate(void *data, struct hf_tls_context *cx)
{
    struct server *s = data;

    if (s->node)
        hf_consensus_set_certificate(hf_replica_consensus(s->node), cx);
}

static void on_leader(void *data)
{
    struct server *s = data;

    if (s->net && !s->is_net_closed)
        hf_net_leader_changed(s->net);
}

/* Users of the ACL file, or of the settings file: read here, so that a wrong one is known before anything starts. */
static int read_users(struct server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    const char *path = *c->aclfile ? c->aclfile : c->config_file;
    struct hf_buf text = {0}, error = {0};
    int rc = 0;

    if (*c->aclfile && c->users.len != 0) {
        snprintf(why, why_size, "%s has users, and so does aclfile: write all of them into one of both",
                 c->config_file);
        return HF_E_INVALID;
    }
    if (*c->aclfile)
        rc = hf_fs_read_all(s->env->fs, path, ACL_FILE_BYTES_MAX, &text);
    else
        hf_buf_put(&text, c->users.data, c->users.len);
    if (rc < 0) {
        snprintf(why, why_size, "cannot read the ACL file %s: %s", path, hf_strerror(rc));
        rc = HF_E_INVALID;
    } else if (!hf_acl_file_read(hf_buf_slice(&text), &s->first_users, &error)) {
        snprintf(why, why_size, "users in %s, %.*s", path, (int)error.len, (const char *)error.data);
        rc = HF_E_INVALID;
    }
    hf_buf_free(&text);
    hf_buf_free(&error);
    return rc;
}

static struct hf_peer_probes script_probes(void)
{
    struct hf_peer_probes probes = {0};

    probes.n = hf_script_probe(probes.hashes, HF_PEER_PROBES_MAX);
    return probes;
}

static int open_node(struct server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    char cluster_address[HF_ADDRESS_BYTES], sentinel_address[HF_ADDRESS_BYTES];
    struct hf_keeper_trial trial;
    struct hf_replica_config nc = {
        .consensus = {.dir = c->dir,
                      .node_id = c->id,
                      .name = c->name,
                      .join = c->join,
                      .join_as_learner = c->join_as_learner,
                      .replaces = c->replaces,
                      .secrets = peer_secrets(c),
                      .probes = script_probes(),
                      .encryption = hf_secure_nodes(s->secure, on_node_certificate, s),
                      .peer_address = c->peer_advertise,
                      .listen_address = c->peer_listen,
                      .client_address = s->client_address,
                      .cluster_address = cluster_address,
                      .sentinel_address = sentinel_address,
                      .members = c->peers,
                      .cluster_id = c->cluster_id,
                      .seed = random_seed(),
                      .election_timeout_ms = (uint32_t)c->election_timeout_ms,
                      .heartbeat_ms = (uint32_t)hf_config_heartbeat_ms(c),
                      /* Any entry (1 GiB), whatever this node accepts from its own clients, and what frames it. */
                      .message_bytes_max = (c->query_bytes_max > (1u << 30) ? c->query_bytes_max : 1u << 30) +
                                           c->entry_bytes_max + (1u << 20),
                      .journal_segment_bytes = c->journal_segment_bytes,
                      .journal_tail_bytes = c->journal_tail_bytes,
                      .journal_retain_bytes = c->journal_retain_bytes,
                      .journal_max_bytes = c->journal_max_bytes,
                      .journal_pin_bytes = c->journal_pin_bytes,
                      .snapshot_journal_bytes = c->snapshot_journal_bytes,
                      .lease_ms = (uint32_t)c->lease_ms},
        .state = {.ends_with_process = true,
                  .store = {.memory_max = hf_memory_for_rows(
                                hf_memory_for_state(c->state_memory, c->cache_bytes, c->dirty_bytes, hf_memory_there()),
                                c->page_cache_bytes),
                            .page_cache_bytes = c->page_cache_bytes},
                  .commit_interval_ms = c->commit_interval_ms,
                  .commit_bytes_max = c->commit_bytes_max,
                  .commit_log_bytes_max = c->journal_max_bytes / 4,
                  .reply_bytes_max = output_bytes_max(c, HF_CLIENT_NORMAL),
                  .queue_bytes_max = c->propose_queue_bytes},
        .proposer = {.entry_bytes_max = c->entry_bytes_max,
                     .entries_in_flight = (uint32_t)c->entries_in_flight,
                     .queue_bytes_max = c->propose_queue_bytes,
                     .unknown_timeout_ms = c->unknown_timeout_ms,
                     .seed = random_seed()},
        .dispatch = {.seed = random_seed(),
                     .no_leader_timeout_ms = c->no_leader_timeout_ms,
                     .read_wait_ms = c->read_wait_ms,
                     .users_age_ms = c->users_age_s * 1000,
                     .lane_queue_max = (uint32_t)c->pipeline_max,
                     .overload_bytes = c->propose_queue_bytes / 2},
        /* The node of the client has applied its settings to a forwarded command; ours may differ. */
        .limits = {.bulk_bytes_max = HF_RESP_BULK_BYTES_LIMIT, .query_bytes_max = UINT64_MAX, .args_max = UINT32_MAX},
        .free_bytes_min = c->free_disk_min,
        .snapshot_rate = c->transfer_rate,
        .repair = repair_policy(c),
        .rewrite = {.is_automatic = c->auto_compact},
        .scrub = scrub_policy(c),
        .settings = &s->settings_ops,
        .status = new_status,
        .status_data = s,
        .on_leader = on_leader,
        .leader_data = s,
        .on_failed = on_node_failed,
        .failed_data = s,
        .on_restart = on_node_restart,
        .restart_data = s,
        .on_removed = on_node_removed,
        .removed_data = s,
    };

    nc.operate.aclfile = c->aclfile;
    nc.operate.users_source = *c->aclfile ? c->aclfile : c->config_file;
    nc.operate.rescue_password = c->rescue_password;
    nc.operate.first_users = hf_buf_slice(&s->first_users);
    find_port_address(c, c->cluster_listen, c->cluster_advertise, cluster_address);
    find_port_address(c, c->sentinel_listen, c->sentinel_advertise, sentinel_address);
    find_client_address(c, s->client_address);
    s->settings_ops = (struct hf_settings_ops){.data = s,
                                               .awaited = "cluster-requirepass",
                                               .ready = settings_ready,
                                               .check = settings_check,
                                               .replicated = settings_replicated,
                                               .keep = settings_keep,
                                               .set = settings_set,
                                               .password = settings_password};
    s->keeper = hf_keeper_open(s->env, &s->config, on_kept, s);
    trial = hf_secure_trial(s->secure);
    hf_keeper_set_trial(s->keeper, &trial);
    return hf_replica_open(s->env, &nc, s->stats, &s->node, why, why_size);
}

/* What this node is called may stand in its data directory, or come from the cluster that it joins. */
static void on_name_timer(struct hf_timer *timer)
{
    struct server *s = timer->data;
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    if (st.node_id == 0) {
        s->env->timer_start(s->env, timer, HF_NAME_LOOK_MS);
        return;
    }
    hf_log_set_prefix(st.name);
    HF_LOG_INFO("main", "this node has its id", "id=%" PRIu64 " name=%s", st.node_id, st.name);
}

static void on_http_context(void *data, struct hf_tls_context *cx)
{
    hf_https_use(((struct server *)data)->https, cx);
}

static int open_http(struct server *s, char *why, size_t why_size)
{
    struct hf_tls_context *cx = hf_secure_http_context(s->secure);
    int rc;

    s->pages = hf_pages_open(s->env, s->stats, new_status, s);
    rc = hf_site_open(s->env, &s->config, s->net, &s->site);
    if (rc < 0) {
        snprintf(why, why_size, "cannot start the page at /ui: %s", hf_strerror(rc));
        return rc;
    }
    rc = hf_admin_open(cx != NULL ? NULL : s->config.http_listen, hf_pages_ops(s->pages), hf_site_pages(s->site),
                       &s->admin, why, why_size);
    if (rc < 0 || cx == NULL)
        return rc;
    rc = hf_https_open(s->config.http_listen, cx, s->admin, s->stats, &s->https, why, why_size);
    if (rc == 0)
        hf_secure_on_http_context(s->secure, on_http_context, s);
    return rc;
}

static int open_net(struct server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    char plain[HF_CONFIG_LISTEN_BYTES];
    struct hf_net_config nc = {.address = plain,
                               .cluster_address = c->cluster_tls ? "" : c->cluster_listen,
                               .sentinel_address = hf_config_advertises_tls(c) ? "" : c->sentinel_listen,
                               .no_leader_disconnect_ms = c->no_leader_disconnect_s * 1000,
                               .is_bulk_default = hf_config_is_default(c, "proto-max-bulk-len"),
                               .is_held = true,
                               .is_unconfirmed = true,
                               .rights = hf_replica_rights(s->node),
                               .clients_max = (uint32_t)c->maxclients,
                               .held_bytes_max = c->clients_bytes_max,
                               .output_soft_bytes = 1u << 20,
                               .idle_timeout_ms = c->timeout_s * 1000,
                               .pipeline_max = (uint32_t)c->pipeline_max,
                               .limits = {.bulk_bytes_max = c->bulk_bytes_max,
                                          .query_bytes_max = c->query_bytes_max,
                                          .args_max = (uint32_t)c->args_max,
                                          .inline_bytes_max = HF_RESP_INLINE_BYTES_DEFAULT}};
    int rc;

    hf_config_plain_address(c, plain, sizeof plain);
    set_output_limits(c, &nc);
    nc.events = hf_net_event_classes(c->events);
    nc.history_bytes = c->watch_history_bytes;
    nc.seed = random_seed();
    s->ops = (struct hf_local_ops){.data = s,
                                   .status = lend_status,
                                   .config_get = config_get,
                                   .config_resetstat = config_resetstat,
                                   .history = history,
                                   .auth = auth,
                                   .auth_required = auth_required,
                                   .shutdown = shutdown_command,
                                   .replicas_in_sync = replicas_in_sync,
                                   .wall_ms = wall_ms,
                                   .wall_us = wall_us,
                                   .debug_allowed = debug_allowed};
    s->history = hf_history_open(s->env, s->stats, new_status, s);
    rc = hf_net_open(s->env, &nc, hf_replica_dispatcher(s->node), &s->ops, s->stats, &s->net);
    if (rc < 0)
        snprintf(why, why_size, "cannot listen for clients on %s%s%s%s%s: %s", c->listen,
                 *c->cluster_listen ? " and " : "", c->cluster_listen, *c->sentinel_listen ? " and " : "",
                 c->sentinel_listen, hf_strerror(rc));
    if (rc == 0)
        rc = hf_secure_listen(s->secure, s->net, why, why_size);
    return rc;
}

/* --check: with what CONFIG SET changed on this node, which wins when it starts. */
static int check_only(struct hf_config *c)
{
    struct hf_buf out = {0};
    struct hf_env *env;
    char why[1024] = "";
    int rc = hf_uv_env_open(&env);

    hf_log_silence(true);
    if (rc == 0) {
        rc = hf_config_load_settings(c, env->fs, why, sizeof why);
        if (rc == 0 && !hf_secure_check(c, env->wall_ms(env) / 1000, why, sizeof why))
            rc = HF_E_INVALID;
        hf_uv_env_close(env);
    }
    hf_config_report(c, &out);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    if (rc < 0)
        fprintf(stderr, "holdfastd: %s\n", *why ? why : hf_strerror(rc));
    return rc < 0 ? EXIT_CONFIG : 0;
}

static int print_only(enum hf_config_want want)
{
    struct hf_buf out = {0};

    switch (want) {
    case HF_CONFIG_CHECK:
    case HF_CONFIG_HELP:
        hf_config_help(&out);
        break;
    case HF_CONFIG_VERSION:
        hf_buf_printf(&out, "holdfastd " HF_VERSION "\n");
        break;
    case HF_CONFIG_PRINT_CONFIG:
        hf_config_sample(&out);
        break;
    case HF_CONFIG_PRINT_DOCS:
        hf_config_markdown(&out);
        break;
    case HF_CONFIG_RUN:
        break;
    }
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    return 0;
}

/* A node that was given a name and no id has its id in its data directory, unless that is new. */
static void find_id(struct server *s)
{
    struct hf_config *c = &s->config;
    char *path;

    if (c->is_id_given || !*c->name || *c->peers)
        return;
    path = hf_asprintf("%s/identity", c->dir);
    if (access(path, F_OK) == 0)
        c->id = 0;
    hf_free(path);
}

/* The directory itself is made; what it stands in has to be there. */
static bool can_have_dir(const char *dir, char *why, size_t why_size)
{
    char *parent = hf_strdup(dir);
    struct stat st;
    size_t n = strlen(parent);

    if (stat(dir, &st) == 0) {
        hf_free(parent);
        snprintf(why, why_size, "dir must be a directory, and %s is none", dir);
        return S_ISDIR(st.st_mode);
    }
    while (n > 1 && parent[n - 1] == '/')
        n--;
    while (n > 0 && parent[n - 1] != '/')
        n--;
    parent[n] = 0;
    snprintf(why, why_size, "dir must be a directory, or a new one in one that is there: there is no %s", parent);
    if (n == 0 || stat(parent, &st) == 0 || errno != ENOENT)
        *why = 0;
    hf_free(parent);
    return *why == 0;
}

static bool open_audit(struct server *s)
{
    struct hf_audit_config config = {.file = s->config.audit_log, .connections = s->config.audit_connections};

    if (hf_audit_open(s->env, &config, s->stats))
        return true;
    hf_log_tell("holdfastd: cannot open the audit log %s: audit-log must name a file that this user can write, in a "
                "directory that is there",
                s->config.audit_log);
    return false;
}

static uint64_t wall_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static int open_traces(struct server *s, char *why, size_t why_size)
{
    struct hf_trace_config config = {.endpoint = s->config.otlp_endpoint,
                                     .headers = s->config.otlp_headers,
                                     .one_in = s->config.trace_one_in,
                                     .seed = random_seed(),
                                     .wall_ns = wall_ns};

    return hf_trace_open(s->env, &config, s->stats, why, why_size);
}

static void tell_peer_port(struct server *s)
{
    const char *warning = hf_peer_port_warning(&s->config);

    hf_gauge_set(hf_stats_gauge(s->stats, "peer_port_open", NULL,
                                "1: others than the cluster's nodes can join it or talk to it as one"),
                 *warning != 0);
    if (*warning)
        HF_LOG_WARN("main", "the peer port is open", "peer_listen=%s problem=\"%s\"", s->config.peer_listen, warning);
}

/* The tool has no audit log of its own: the node tells what was done to its directory. */
static void tell_offline_change(struct server *s)
{
    struct hf_offline_note note;
    char command[32];

    if (!hf_offline_take_note(s->env->fs, s->config.dir, &note))
        return;
    snprintf(command, sizeof command, "holdfast %s", note.what);
    hf_audit_write(
        &(struct hf_audit_event){.kind = HF_AUDIT_RESTORE, .command = command, .index = note.index, .term = note.term});
}

static int run(struct server *s)
{
    char why[1024];
    int rc;

    s->stats = hf_stats_new();
    rc = hf_uv_env_open(&s->env);
    if (rc < 0) {
        hf_log_tell("holdfastd: cannot start: %s", hf_strerror(rc));
        return EXIT_FAILED;
    }
    s->started_ms = s->env->boot_ms(s->env);
    if (!can_have_dir(s->config.dir, why, sizeof why) ||
        hf_config_load_settings(&s->config, s->env->fs, why, sizeof why) < 0) {
        hf_log_tell("holdfastd: %s", why);
        hf_uv_env_close(s->env);
        hf_stats_free(s->stats);
        return EXIT_CONFIG;
    }
    if (!open_audit(s)) {
        hf_uv_env_close(s->env);
        hf_stats_free(s->stats);
        return EXIT_CONFIG;
    }
    fit_clients(&s->config);
    apply_live(s);
    hf_commands_init();
    hf_store_setup();
    hf_store_set_warm_bytes(hf_memory_there() / 4); /* the database and its log: half */
    rc = hf_uv_signal(s->env, SIGTERM, on_signal, s);
    if (rc == 0)
        rc = hf_uv_signal(s->env, SIGINT, on_signal, s);
    if (rc == 0 && (*s->config.log_file || *s->config.audit_log || !isatty(STDERR_FILENO)))
        rc = hf_uv_signal(s->env, SIGHUP, on_hangup, s);
    if (rc < 0)
        snprintf(why, sizeof why, "cannot watch for signals: %s", hf_strerror(rc));
    if (rc == 0 && !hf_script_reserve()) {
        rc = HF_E_NOMEM;
        snprintf(why, sizeof why,
                 "the system does not give the addresses that scripts need, which are the same on all nodes: is the "
                 "virtual memory limited (ulimit -v)?");
    }
    if (rc == 0)
        find_id(s);
    if (rc == 0)
        rc = hf_offline_check_start(s->env, s->config.dir, s->config.peers, s->config.join, s->config.cluster_id, why,
                                    sizeof why);
    if (rc == 0)
        rc = hf_peer_port_check(&s->config, s->env->fs, why, sizeof why);
    if (rc == 0)
        rc = read_users(s, why, sizeof why);
    if (rc == 0)
        rc = open_traces(s, why, sizeof why);
    if (rc == 0)
        rc = hf_secure_open(s->env, &s->config, s->stats, &s->secure, why, sizeof why);
    if (rc == 0)
        rc = open_node(s, why, sizeof why);
    s->begins_with_users = s->first_users.len != 0;
    hf_buf_free(&s->first_users);
    if (rc == 0)
        rc = open_net(s, why, sizeof why);
    if (rc == 0 && *s->config.http_listen)
        rc = open_http(s, why, sizeof why);
    if (rc < 0) {
        hf_log_tell("holdfastd: %s", why);
        /* Starting again cures neither settings that are wrong nor those of another node or cluster. */
        s->exit_code = rc == HF_E_INVALID || rc == HF_E_FOREIGN ? EXIT_CONFIG : EXIT_FAILED;
        hf_secure_stop_accepting(s->secure);
        if (s->net) {
            hf_net_close(s->net, on_net_closed, s);
            hf_uv_env_run(s->env);
        }
    } else {
        struct hf_consensus_status st;

        hf_consensus_status(hf_replica_consensus(s->node), &st);
        if (st.node_id != 0)
            hf_log_set_prefix(st.name);
        tell_offline_change(s);
        /* One that began alone, was recovered, or lost the others: they do not come by themselves. */
        if (st.is_formed && st.n_members == 1 && strchr(s->config.peers, ',') != NULL)
            HF_LOG_WARN("main",
                        "this node is the only member of its cluster, though --peers names others: start them with "
                        "--join on empty directories",
                        "peers=%s", s->config.peers);
        tell_peer_port(s);
        s->name_timer = (struct hf_timer){.data = s, .cb = on_name_timer};
        if (st.node_id == 0)
            s->env->timer_start(s->env, &s->name_timer, HF_NAME_LOOK_MS);
        s->password_timer = (struct hf_timer){.data = s, .cb = on_password_timer};
        s->env->timer_start(s->env, &s->password_timer, HF_PASSWORD_WAIT_MS);
        HF_LOG_INFO("main", "ready for clients",
                    "version=" HF_VERSION " id=%" PRIu64 " listen=%s peer_listen=%s http_listen=%s dir=%s", st.node_id,
                    s->config.listen, s->config.peer_listen, s->config.http_listen, s->config.dir);
        hf_diskwait_forbid(true);
        hf_uv_env_run(s->env);
        hf_diskwait_forbid(false);
    }
    s->env->timer_stop(s->env, &s->name_timer);
    s->env->timer_stop(s->env, &s->password_timer);
    hf_history_close(s->history);
    s->history = NULL;
    hf_pages_stop(s->pages);
    hf_secure_on_http_context(s->secure, NULL, NULL);
    hf_https_close(s->https);
    hf_site_stop(s->site);
    hf_admin_close(s->admin);
    hf_site_close(s->site);
    hf_pages_close(s->pages);
    /* After a stop that timed out clients may still be attached to the node: leave their memory to the kernel. */
    if (s->is_stopping && !s->is_net_closed) {
        HF_LOG_WARN("main", "leaving with clients attached", "%s", "");
        hf_audit_close();
        if (s->is_restarting)
            restart(s);
        hf_log_flush();
        _exit(s->exit_code);
    }
    hf_keeper_close(s->keeper); /* first: the node's operator waits for it */
    hf_replica_close(s->node);
    hf_secure_close(s->secure);
    hf_trace_close();
    hf_audit_close();
    hf_uv_env_close(s->env);
    hf_free(s->last_status);
    hf_stats_free(s->stats);
    HF_LOG_INFO("main", "stopped", "code=%d", s->exit_code);
    return s->exit_code;
}

int main(int argc, char **argv)
{
    struct server s = {.argv = argv};
    enum hf_config_want want;
    enum hf_log_level level = HF_LOG_INFO_LEVEL;
    char err[HF_CONFIG_ERROR_BYTES], digits[32] = "";
    const char *prefix;
    int code;

    hf_memory_setup();
    if (hf_config_load(&s.config, argc, argv, &want, err, sizeof err) < 0) {
        fprintf(stderr, "holdfastd: %s\n", err);
        return EXIT_CONFIG;
    }
    if (want != HF_CONFIG_RUN) {
        code = want == HF_CONFIG_CHECK ? check_only(&s.config) : print_only(want);
        hf_config_free(&s.config);
        return code;
    }
    if (s.config.id != 0)
        snprintf(digits, sizeof digits, "%" PRIu64, s.config.id);
    prefix = *s.config.name ? s.config.name : digits;
    hf_log_level_parse(s.config.log_level, &level);
    if (!hf_log_open(*s.config.log_file ? s.config.log_file : NULL, level, strcmp(s.config.log_format, "json") == 0,
                     prefix)) {
        fprintf(stderr,
                "holdfastd: cannot open the log file %s: log-file must name a file that this user can write, in a "
                "directory that is there\n",
                s.config.log_file);
        hf_config_free(&s.config);
        return EXIT_CONFIG;
    }
    if (!hf_log_start())
        HF_LOG_WARN("main", "the log has no thread of its own: a slow disk or reader of it holds up this node", "%s",
                    "");
    code = run(&s);
    if (s.is_restarting)
        restart(&s);
    hf_config_free(&s.config);
    hf_log_stop();
    return code;
}
