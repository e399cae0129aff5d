/* start.c: checks the settings against the machine, and opens the parts of the server in order. */
#include "server/cores.h"
#include "server/server.h"

#include "audit/audit.h"
#include "base/address.h"
#include "base/assert.h"
#include "base/drill.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/names.h"
#include "cipher/cipher.h"
#include "datadir/offline.h"
#include "local/local.h"
#include "records/owner.h"
#include "script/script.h"
#include "server/advertise.h"
#include "server/memory.h"
#include "server/peer_port.h"
#include "server/stall.h"
#include "server/vanished.h"
#include "store/store.h"
#include "trace/trace.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define ACL_FILE_BYTES_MAX (512u << 20)
/* How often a joining node checks whether it has an id. */
#define NAME_POLL_MS 100u

/* ---- the replica ---------------------------------------------------------------------------------- */

uint64_t hf_server_random(void)
{
    uint64_t seed = 0;

    if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
        hf_fatal("cannot get random bytes from the kernel");
    return seed;
}

/* The secrets that other nodes must prove to have. */
static struct hf_peer_secrets peer_secrets(const struct hf_config *c)
{
    struct hf_peer_secrets s = {.known = {c->peer_secret, c->peer_secret_former},
                                .is_optional = strcmp(c->peer_auth, "optional") == 0};

    if (strcmp(c->peer_auth, "none") == 0)
        memset(s.known, 0, sizeof s.known);
    for (size_t i = 0; i < sizeof s.seed; i += 8)
        hf_store_u64(s.seed + i, hf_server_random());
    return s;
}

static struct hf_peers_encryption peer_encryption(const struct hf_server *s)
{
    struct hf_tls_context *cx = hf_certificates_context(s->certificates, HF_CERTIFICATES_NODES);

    return (struct hf_peers_encryption){.tls = cx != NULL ? hf_certificates_tls(s->certificates) : NULL,
                                        .context = cx,
                                        .domain = s->config.tls_peer_domain,
                                        .is_optional = strcmp(s->config.tls_replication, "optional") == 0};
}

static void on_leader(void *data)
{
    struct hf_server *s = data;

    if (s->net)
        hf_net_leader_changed(s->net);
}

/* Reads the users of the ACL file or the configuration file, so that an invalid one is reported before the start. */
static int read_users(struct hf_server *s, struct hf_buf *users, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    const char *path = *c->aclfile ? c->aclfile : c->config_file;
    struct hf_buf text = {0}, error = {0};
    int rc = 0;

    if (*c->aclfile && c->users.len != 0) {
        snprintf(why, why_size, "both %s and aclfile define users: define all users in only one of them",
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
    } else if (!hf_acl_file_read(hf_buf_slice(&text), users, &error)) {
        snprintf(why, why_size, "users in %s, %.*s", path, (int)error.len, (const char *)error.data);
        rc = HF_E_INVALID;
    }
    hf_buf_free(&text);
    hf_buf_free(&error);
    return rc;
}

/* Users that leave `default` to requirepass, such as the one from holdfast setup, need not delay its clients. */
static bool must_await_users(const struct hf_config *c, struct hf_slice users)
{
    struct hf_acl_user *u = hf_acl_default_among(users);
    bool is_unchanged = hf_acl_user_is_on(u) && hf_acl_user_may_all(u) && !hf_acl_user_needs_password(u);

    hf_acl_user_free(u);
    return users.len != 0 && !(is_unchanged && *c->requirepass);
}

static struct hf_peer_probes script_probes(void)
{
    struct hf_peer_probes probes = {0};

    probes.n = hf_script_probe(probes.hashes, HF_PEER_PROBES_MAX);
    return probes;
}

static struct hf_object_config archive_objects(const struct hf_config *c)
{
    return (struct hf_object_config){.endpoint = c->archive_endpoint,
                                     .region = c->archive_region,
                                     .access_key = c->archive_access_key,
                                     .secret_key = c->archive_secret_key,
                                     .credentials = c->archive_credentials,
                                     .ca_file = c->archive_ca_file};
}

static int open_node(struct hf_server *s, struct hf_slice first_users, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    uint64_t there = hf_memory_there(c->processes);
    uint64_t state_memory =
        hf_memory_for_state(c->state_memory, there, c->memory_shares > c->processes ? c->memory_shares : c->processes);
    uint64_t limited = hf_memory_for_state(c->state_memory, hf_min_u64(there, HF_MEMORY_FOR_CHANGES_MAX), c->processes);
    uint64_t page_cache_bytes = hf_config_is_default(c, "store-page-cache-bytes")
                                    ? hf_memory_for_page_cache(state_memory, c->page_cache_bytes)
                                    : c->page_cache_bytes;
    uint64_t for_changes = hf_memory_for_rows(limited, page_cache_bytes), for_commits = c->commit_bytes_max / 7 * 16;
    struct hf_replica_config nc = {
        .consensus = {.dir = c->dir,
                      .node_id = c->id,
                      .name = c->name,
                      .join = c->join,
                      .join_as_learner = c->join_as_learner,
                      .replaces = c->replaces,
                      .no_forming = *s->no_forming ? s->no_forming : NULL,
                      .secrets = peer_secrets(c),
                      .probes = script_probes(),
                      .encryption = peer_encryption(s),
                      .peer_address = c->peer_advertise,
                      .listen_address = c->peer_listen,
                      .members = c->peers,
                      .cluster_id = c->cluster_id,
                      .seed = hf_server_random(),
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
                  .records_dir = *c->topics_dir ? c->topics_dir : NULL,
                  .store = {.memory_max = hf_memory_for_rows(state_memory, page_cache_bytes),
                            .changes_max = for_changes > for_commits ? for_changes : for_commits,
                            .page_cache_bytes = page_cache_bytes},
                  .commit_interval_ms = c->commit_interval_ms,
                  .commit_bytes_max = c->commit_bytes_max,
                  .commit_log_bytes_max = c->journal_max_bytes / 4,
                  .reply_bytes_max = hf_server_output_bytes_max(c, HF_CLIENT_NORMAL),
                  .queue_bytes_max = c->propose_queue_bytes},
        .proposer = {.entry_bytes_max = c->entry_bytes_max,
                     .entries_in_flight = (uint32_t)c->entries_in_flight,
                     .queue_bytes_max = c->propose_queue_bytes,
                     .unknown_timeout_ms = c->unknown_timeout_ms,
                     .reply_pool = s->reply_pool,
                     .seed = hf_server_random()},
        .dispatch = {.seed = hf_server_random(),
                     .no_leader_timeout_ms = c->no_leader_timeout_ms,
                     .read_wait_ms = c->read_wait_ms,
                     .reply_pool = s->reply_pool,
                     .holders = &s->holders,
                     .users_age_ms = c->users_age_s * 1000,
                     .lane_queue_max = (uint32_t)c->pipeline_max},
        /* The node of the client has applied its settings to a forwarded command; ours may differ. */
        .limits = {.bulk_bytes_max = HF_RESP_BULK_BYTES_LIMIT, .query_bytes_max = UINT64_MAX, .args_max = UINT32_MAX},
        .free_bytes_min = c->free_disk_min,
        .snapshot_rate = c->transfer_rate,
        .repair = hf_server_repair_policy(c),
        .rewrite = {.is_automatic = c->auto_compact},
        .scrub = hf_server_scrub_policy(c),
        .sql = hf_memory_for_sql(c->sql, there / c->processes),
        .tier = {.objects = s->tier, .grace_ms = c->tier_grace_s * 1000, .keys = s->archive_keys},
        .archive = {.objects = archive_objects(c), .keys = s->archive_keys, .min_replay_bytes = c->archive_min_replay},
        .settings = &s->settings_ops,
        .status = hf_server_status,
        .status_data = s,
        .on_leader = on_leader,
        .leader_data = s,
        .on_failed = hf_server_on_failed,
        .failed_data = s,
        .on_restart = hf_server_on_restart,
        .restart_data = s,
        .on_removed = hf_server_on_removed,
        .removed_data = s,
    };

    nc.consensus.apply_bytes = hf_memory_for_apply(there / c->processes, state_memory);
    snprintf(nc.consensus.zone, sizeof nc.consensus.zone, "%s", c->zone);
    snprintf(nc.consensus.machine, sizeof nc.consensus.machine, "%s", c->machine);
    nc.operate.dir = c->dir;
    nc.operate.aclfile = c->aclfile;
    nc.operate.users_source = *c->aclfile ? c->aclfile : c->config_file;
    nc.operate.rescue_password = c->rescue_password;
    nc.operate.password = c->given_requirepass;
    nc.operate.first_users = first_users;
    hf_advertise_client_address(c, s->client_address);
    nc.consensus.endpoints = hf_advertise_endpoints(c);
    hf_server_open_settings(s);
    s->stall = hf_stall_open(s->env, c->dir);
    int rc = hf_replica_open(s->env, &nc, s->stats, &s->node, why, why_size);

    if (rc != 0 || hf_replica_is_idle(s->node))
        return rc;
    hf_stall_start(s->stall, s->node, s->stats);
    hf_vanished_open(s);
    hf_server_apply_space_settings(s);
    rc = *c->topics_dir ? hf_records_note_dir(s->env->fs, c->dir, c->topics_dir) : 0;
    if (rc != 0)
        HF_LOG_WARN("node", "cannot record the path of topics-dir, so holdfast recover needs --topics-dir",
                    "error=\"%s\"", hf_strerror(rc));
    return 0;
}

/* ---- the process ---------------------------------------------------------------------------------- */

/* A node that was given a name and no id takes the id from its data directory, unless that is new. */
static void find_id(struct hf_server *s)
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

/* The directory is created if necessary, but its parent must exist. */
static bool can_have_dir(const char *dir, char *why, size_t why_size)
{
    char *parent = hf_strdup(dir);
    struct stat st;
    size_t n = strlen(parent);

    if (stat(dir, &st) == 0) {
        hf_free(parent);
        snprintf(why, why_size, "dir must be a directory, but %s is not one", dir);
        return S_ISDIR(st.st_mode);
    }
    while (n > 1 && parent[n - 1] == '/')
        n--;
    while (n > 0 && parent[n - 1] != '/')
        n--;
    parent[n] = 0;
    snprintf(why, why_size, "dir must be a directory, or a new name in an existing directory: %s does not exist",
             parent);
    if (n == 0 || stat(parent, &st) == 0 || errno != ENOENT)
        *why = 0;
    hf_free(parent);
    return *why == 0;
}

static bool open_audit(struct hf_server *s)
{
    struct hf_audit_config config = {.file = s->config.audit_log, .connections = s->config.audit_connections};

    if (hf_audit_open(s->env, &config, s->stats))
        return true;
    hf_log_tell("holdfastd: cannot open the audit log %s: audit-log must name a file that this user can write, in an "
                "existing directory",
                s->config.audit_log);
    return false;
}

static uint64_t wall_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static int open_tier(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    struct hf_object_config config = {.url = c->tier_url,
                                      .endpoint = c->tier_endpoint,
                                      .region = c->tier_region,
                                      .access_key = c->tier_access_key,
                                      .secret_key = c->tier_secret_key,
                                      .credentials = c->tier_credentials,
                                      .ca_file = c->tier_ca_file,
                                      .is_for_group = true};
    char reason[256];
    int rc = *c->tier_url ? hf_object_store_open(s->env->fs, &config, &s->tier, reason, sizeof reason) : 0;

    if (rc < 0)
        snprintf(why, why_size, "tier-url cannot be used: %s", reason);
    return rc;
}

static int read_archive_keys(struct hf_server *s, char *why, size_t why_size)
{
    const char *path = s->config.archive_key_file;
    char reason[384];
    int rc = *path ? hf_keys_read(path, &s->archive_keys, reason, sizeof reason) : 0;

    if (rc < 0)
        snprintf(why, why_size, "archive-key-file cannot be used: %s", reason);
    return rc < 0 ? HF_E_INVALID : 0;
}

static int open_traces(struct hf_server *s, char *why, size_t why_size)
{
    struct hf_trace_config config = {.endpoint = s->config.otlp_endpoint,
                                     .headers = s->config.otlp_headers,
                                     .one_in = s->config.trace_one_in,
                                     .seed = hf_server_random(),
                                     .wall_ns = wall_ns};

    return hf_trace_open(s->env, &config, s->stats, why, why_size);
}

static void report_peer_port(struct hf_server *s)
{
    const char *warning = hf_peer_port_warning(&s->config);

    hf_gauge_set(hf_stats_gauge(s->stats, "peer_port_open", NULL,
                                "1 if hosts other than the cluster's nodes can join it or connect as a node"),
                 *warning != 0);
    if (*warning)
        HF_LOG_WARN("main", "the peer port is open", "peer_listen=%s problem=\"%s\"", s->config.peer_listen, warning);
}

/* The tool has no audit log, so the node logs what the tool did to its directory. */
static void audit_offline_change(struct hf_server *s)
{
    struct hf_offline_note note;
    char command[32];

    if (!hf_offline_take_note(s->env->fs, s->config.dir, &note))
        return;
    snprintf(command, sizeof command, "holdfast %s", note.what);
    hf_audit_write(
        &(struct hf_audit_event){.kind = HF_AUDIT_RESTORE, .command = command, .index = note.index, .term = note.term});
}

static void name_the_log(const char *name)
{
    char *prefix = hf_asprintf("%s%s", hf_drill_is_on() ? HF_DRILL_LOG_PREFIX : "", name);

    hf_log_set_prefix(prefix);
    hf_free(prefix);
}

/* A joining node gets its id and name from the cluster. */
static void on_name_timer(struct hf_timer *timer)
{
    struct hf_server *s = timer->data;
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    if (st.node_id == 0) {
        s->env->timer_start(s->env, timer, NAME_POLL_MS);
        return;
    }
    name_the_log(st.name);
    HF_LOG_INFO("main", "node id assigned", "id=%" PRIu64 " name=%s", st.node_id, st.name);
}

/* A drill needs both the setting and marked directories, so that a single mistake starts neither a copy in production,
 * nor a drill on the original files. Clients are sent to the advertised addresses, which may be production's. */
static int begin_drill(const struct hf_config *c, struct hf_fs *fs, char *why, size_t why_size)
{
    const char *problem = *c->drill ? hf_drill_begin(c->drill, (unsigned)c->processes) : NULL;
    struct hf_endpoints own = hf_advertise_endpoints(c);
    char copy[HF_DRILL_ADDRESS_BYTES];
    bool is_indirect = *c->advertise || *c->cluster_advertise || *c->sentinel_advertise || *c->kafka_advertise ||
                       *c->kafka_second_advertise;

    for (unsigned i = 0; i < own.n; i++)
        is_indirect = is_indirect || hf_address_is_any(own.items[i].address);
    if (problem)
        snprintf(why, why_size, "drill is invalid: %s", problem);
    else if (!*c->drill && hf_drill_is_copy(fs, c->dir))
        snprintf(why, why_size, "%s is a copy for a drill, so it starts only with the setting drill", c->dir);
    else if (*c->drill && !(hf_drill_is_copy(fs, c->dir) && (!*c->topics_dir || hf_drill_is_copy(fs, c->topics_dir))))
        snprintf(why, why_size, "a drill runs only on copies: dir and topics-dir must contain a file " HF_DRILL_MARK);
    else if (hf_drill_redirect(c->peer_listen, copy) != c->peer_listen)
        snprintf(why, why_size, "peer-listen must be the address of a copy in the setting drill");
    else if (*c->drill && is_indirect)
        snprintf(why, why_size, "a drill must listen for clients on specific addresses, and advertise no others");
    else
        return 0;
    return HF_E_INVALID;
}

static int open_parts(struct hf_server *s, char *why, size_t why_size)
{
    const struct hf_config *c = &s->config;
    struct hf_certificates_config certificates = hf_server_certificates_config(s);
    struct hf_buf first_users = {0};
    int rc = hf_server_watch_signals(s);

    if (rc < 0) {
        snprintf(why, why_size, "cannot install signal handlers: %s", hf_strerror(rc));
        return rc;
    }
    if (!hf_script_reserve()) {
        snprintf(
            why, why_size,
            "cannot reserve the fixed address range that scripts need; check the limit on virtual memory (ulimit -v)");
        return HF_E_NOMEM;
    }
    find_id(s);
    rc = begin_drill(c, s->env->fs, why, why_size);
    if (rc == 0)
        rc = hf_offline_check_start(s->env, c->dir, c->peers, c->join, c->cluster_id, why, why_size);
    if (rc == 0)
        rc = hf_vanished_read_guard(s, why, why_size);
    if (rc == 0)
        rc = hf_peer_port_check(c, why, why_size);
    if (rc == 0)
        rc = read_users(s, &first_users, why, why_size);
    if (rc == 0)
        rc = open_traces(s, why, why_size);
    if (rc == 0)
        rc = open_tier(s, why, why_size);
    if (rc == 0)
        rc = read_archive_keys(s, why, why_size);
    if (rc == 0)
        rc = hf_certificates_open(s->env, &certificates, s->stats, &s->certificates, why, why_size);
    if (rc == 0)
        rc = open_node(s, hf_buf_slice(&first_users), why, why_size);
    s->begins_with_users = must_await_users(&s->config, hf_buf_slice(&first_users));
    hf_buf_free(&first_users);
    if (rc != 0)
        return rc;
    if (certificates.is_for_nodes) /* now the data directory exists, and can keep a copy */
        hf_certificates_reload(s->certificates);
    return hf_replica_is_idle(s->node) ? hf_server_open_idle(s, why, why_size) : hf_server_open_ports(s, why, why_size);
}

static void begin_serving(struct hf_server *s)
{
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(s->node), &st);
    if (st.node_id != 0)
        name_the_log(st.name);
    audit_offline_change(s);
    /* The node began alone, was recovered or lost the others, which do not join by themselves. */
    if (st.is_formed && st.n_members == 1 && strchr(s->config.peers, ',') != NULL)
        HF_LOG_WARN("main",
                    "this node is the only member of its cluster, although --peers lists others: start them with "
                    "--join on empty directories",
                    "peers=%s", s->config.peers);
    report_peer_port(s);
    s->name_timer = (struct hf_timer){.data = s, .cb = on_name_timer};
    if (st.node_id == 0)
        s->env->timer_start(s->env, &s->name_timer, NAME_POLL_MS);
    hf_server_await_passwords(s);
    HF_LOG_INFO("main", "ready for clients",
                "version=" HF_VERSION " id=%" PRIu64 " listen=%s peer_listen=%s http_listen=%s dir=%s", st.node_id,
                s->config.listen, s->config.peer_listen, s->config.http_listen, s->config.dir);
}

int hf_server_prepare(struct hf_server *s)
{
    char why[1024];
    int rc = hf_uv_env_open(&s->env);

    if (rc < 0) {
        hf_log_tell("holdfastd: cannot start: %s", hf_strerror(rc));
        return HF_EXIT_FAILED;
    }
    s->stats = hf_stats_new();
    s->started_ms = s->env->boot_ms(s->env);
    if (!can_have_dir(s->config.dir, why, sizeof why) ||
        hf_config_load_settings(&s->config, s->env->fs, why, sizeof why) < 0)
        hf_log_tell("holdfastd: %s", why);
    else if (open_audit(s))
        return 0;
    hf_uv_env_close(s->env);
    hf_stats_free(s->stats);
    return HF_EXIT_CONFIG;
}

int hf_server_start(struct hf_server *s)
{
    char why[1024];
    int rc;

    s->config.io_threads = hf_cores_for_io(s->config.io_threads, hf_cores_usable() / s->config.processes);
    s->reply_pool = hf_reply_pool_new(hf_stats_counter(s->stats, "reply_memory_refusals_total", NULL,
                                                       "Replies that were refused or discarded for lack of memory"));
    hf_holders_init(&s->holders, s->env, hf_memory_there(s->config.processes) / s->config.processes, s->stats);
    hf_server_fit_clients(&s->config);
    hf_server_apply_settings(s);
    hf_names_reset();
    hf_commands_init();
    hf_store_setup();
    hf_tables_setup();
    hf_store_set_warm_bytes(hf_memory_there(s->config.processes) / s->config.processes /
                            4); /* the database and its log: half */
    rc = open_parts(s, why, sizeof why);
    if (rc < 0) {
        hf_log_tell("holdfastd: %s", why);
        return rc == HF_E_INVALID || rc == HF_E_FOREIGN ? HF_EXIT_CONFIG : HF_EXIT_FAILED;
    }
    if (hf_replica_is_idle(s->node)) {
        report_peer_port(s);
    } else {
        hf_server_breakage_open(s);
        begin_serving(s);
    }
    return 0;
}
