/* settings.c: validates changes of settings at run time, and passes the values to the parts that use them. */
#include "server/server.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "config/keep.h"
#include "datadir/identity.h"
#include "members/endpoints.h"
#include "members/idle.h"
#include "notify/notify.h"
#include "replica/space.h"
#include "server/advertise.h"
#include "server/descriptors.h"
#include "server/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* With a lower maxmemory-clients, an administrator could not read the replies needed to correct it. */
#define CLIENTS_BYTES_MIN (128u << 10)
/* Lower bound of an output limit. Redis does not count the first 16 KiB either, so short replies always arrive. */
#define OUTPUT_BYTES_MIN 16384u

uint64_t hf_server_output_bytes_max(const struct hf_config *c, enum hf_client_kind kind)
{
    uint64_t hard = c->output_limit[kind].hard_bytes;

    return hard == 0 ? UINT64_MAX : hard < OUTPUT_BYTES_MIN ? OUTPUT_BYTES_MIN : hard;
}

static void take_number(void *arg, const char *name, const char *value)
{
    (void)name;
    (void)hf_parse_int64(hf_slice_str(value), arg);
}

static void set_net_limits(const struct hf_config *c, struct hf_net_config *net)
{
    const struct hf_output_limit *normal = &c->output_limit[HF_CLIENT_NORMAL],
                                 *pubsub = &c->output_limit[HF_CLIENT_PUBSUB];

    net->output_bytes_max = hf_server_output_bytes_max(c, HF_CLIENT_NORMAL);
    net->output_lasting_bytes = normal->soft_bytes;
    net->output_lasting_ms = normal->soft_s * 1000;
    net->pubsub_bytes_max = hf_server_output_bytes_max(c, HF_CLIENT_PUBSUB);
    net->pubsub_lasting_bytes = pubsub->soft_bytes;
    net->pubsub_lasting_ms = pubsub->soft_s * 1000;
    net->idle_timeout_ms = c->timeout_s * 1000;
    net->no_leader_disconnect_ms = c->no_leader_disconnect_s * 1000;
    net->limits.bulk_bytes_max = c->bulk_bytes_max;
    net->limits.query_bytes_max = c->query_bytes_max;
    net->limits.args_max = (uint32_t)c->args_max;
    hf_config_get(c, hf_slice_str("min-replicas-to-write"), take_number, &net->min_replicas);
}

static void set_kafka_limits(const struct hf_config *c, struct hf_kafka_config *kafka)
{
    kafka->spreads_consumers = c->kafka_spreads_consumers;
    kafka->fetch_session_bytes_max = c->kafka_fetch_session_bytes;
    kafka->idle_timeout_ms = c->timeout_s * 1000;
    kafka->no_leader_disconnect_ms = c->no_leader_disconnect_s * 1000;
}

struct hf_repair_policy hf_server_repair_policy(const struct hf_config *c)
{
    return (struct hf_repair_policy){.is_enabled = c->auto_repair, .limit = (uint32_t)c->auto_repair_limit};
}

struct hf_scrub_policy hf_server_scrub_policy(const struct hf_config *c)
{
    return (struct hf_scrub_policy){.period_ms = c->scrub_period_s * 1000, .rate_bytes = c->scrub_rate};
}

struct listing {
    const struct hf_server *s;
    void (*cb)(void *arg, const char *name, const char *value);
    void *arg;
};

/* Whoever may read the settings must not become `default` by that, so the password is shown as its hash. */
static void list_setting(void *arg, const char *name, const char *value)
{
    const struct listing *l = arg;
    struct hf_rights *rights = l->s->clients != NULL ? l->s->clients->config.rights : NULL;
    bool is_own = strcmp(name, "requirepass") == 0;
    char shown[1 + HF_ACL_HASH_CHARS + 1] = "#";

    if (rights != NULL && hf_rights_passwords(rights)->state.is_replicated &&
        (is_own || strcmp(name, "cluster-requirepass") == 0)) {
        hf_passwords_first(hf_rights_find(rights, hf_slice_str("default"))->acl, shown + 1);
        value = shown[1] ? shown : "";
    } else if (is_own && *value) {
        hf_acl_hash(hf_slice_str(value), shown + 1);
        value = shown;
    }
    l->cb(l->arg, name, value);
}

void hf_server_get_settings(void *data, struct hf_slice pattern,
                            void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    struct listing l = {data, cb, arg};

    hf_config_get(&l.s->config, pattern, list_setting, &l);
}

static void on_certificates(void *data)
{
    struct hf_server *s = data;
    struct hf_tls_context *nodes = hf_certificates_context(s->certificates, HF_CERTIFICATES_NODES);

    if (s->admin)
        hf_admin_use(s->admin, hf_certificates_context(s->certificates, HF_CERTIFICATES_HTTP));
    if (s->node && nodes && hf_replica_is_idle(s->node))
        hf_idle_set_certificate(hf_replica_idle(s->node), nodes);
    else if (s->node && nodes)
        hf_consensus_set_certificate(hf_replica_consensus(s->node), nodes);
}

/* Other shards, and the further processes of a machine, accept only the name. */
static void identify(void *data, struct hf_fs *fs, struct hf_tls_subject *out)
{
    const struct hf_server *s = data;
    const struct hf_config *c = &s->config;
    uint64_t id = c->is_id_given ? c->id : 0;
    bool needs_name = *c->machine;
    struct hf_identity saved;
    char why[256];

    snprintf(out->name, sizeof out->name, "%s", c->name);
    if (s->node != NULL && !hf_replica_is_idle(s->node)) {
        struct hf_node_status *st = hf_replica_status_new(s->node);

        id = st->node_id;
        needs_name = needs_name || st->n_shards > 1;
        if (id != 0)
            snprintf(out->name, sizeof out->name, "%s", st->name);
        hf_free(st);
    } else if (s->node == NULL && hf_identity_load(fs, c->dir, &saved, why, sizeof why) == 0) {
        id = saved.node_id;
        if (*saved.name)
            snprintf(out->name, sizeof out->name, "%s", saved.name);
    }
    if (id != 0 && !*out->name)
        snprintf(out->name, sizeof out->name, "%" PRIu64, id);
    if (id != 0 && !needs_name)
        snprintf(out->id, sizeof out->id, "%" PRIu64, id);
    snprintf(out->machine, sizeof out->machine, "%s", c->machine);
    snprintf(out->domain, sizeof out->domain, "%s", c->tls_peer_domain);
}

struct hf_certificates_config hf_server_certificates_config(struct hf_server *s)
{
    return (struct hf_certificates_config){.data = s,
                                           .get = hf_server_get_settings,
                                           .on_change = on_certificates,
                                           .identify = identify,
                                           .dir = s->config.dir,
                                           .has_peers = *s->config.join || *s->config.peers,
                                           .is_needed = hf_config_wants_tls(&s->config),
                                           .is_for_nodes = strcmp(s->config.tls_replication, "no") != 0};
}

struct hf_ui_rules hf_server_ui_rules(const struct hf_config *c)
{
    const char *const addresses[HF_UI_NAMES_MAX] = {c->http_listen, c->advertise, c->listen, c->peer_advertise};
    struct hf_ui_rules rules = {.is_on = c->ui};
    char plain[HF_CONFIG_LISTEN_BYTES];
    uint16_t port;

    hf_config_plain_address(c, plain, sizeof plain);
    rules.needs_tls = !*plain && (!*c->cluster_listen || c->cluster_tls);
    rules.needs_certificate = rules.needs_tls && strcmp(c->tls_auth_clients, "yes") == 0;
    for (unsigned i = 0; i < HF_UI_NAMES_MAX; i++)
        (void)hf_address_split(addresses[i], rules.names[i], &port); /* an empty address leaves the name empty */
    return rules;
}

static uint64_t clients_bytes_max(const struct hf_config *c)
{
    return c->clients_bytes_max != 0 && c->clients_bytes_max < CLIENTS_BYTES_MIN ? CLIENTS_BYTES_MIN
                                                                                 : c->clients_bytes_max;
}

void hf_server_apply_client_settings(struct hf_server *s)
{
    s->clients->config.clients_max = (uint32_t)s->config.maxclients;
    s->clients->config.spare_descriptors = hf_descriptors_spare(s->config.maxclients, s->config.io_threads);
    s->clients->config.memory_bytes_max = clients_bytes_max(&s->config);
    s->clients->config.reply_pool = s->reply_pool;
    s->clients->config.holders = &s->holders;
    s->clients->config.is_protected = s->config.protected_mode;
    s->clients->config.admits_others = hf_config_is_exposed(&s->config, false) &&
                                       (!s->config.protected_mode || !hf_config_is_exposed(&s->config, true));
    s->clients->config.is_certificate_login = strcmp(s->config.tls_auth_user, "CN") == 0;
    set_net_limits(&s->config, hf_net_config_live(s->net));
    hf_net_want_events(s->net, hf_notify_event_classes(s->config.events));
    if (s->kafka != NULL)
        set_kafka_limits(&s->config, hf_kafka_config_live(s->kafka));
}

void hf_server_apply_space_settings(struct hf_server *s)
{
    const struct hf_config *c = &s->config;

    hf_space_set_limits(hf_replica_space(s->node), c->free_disk_min, c->keys_reserve_bytes,
                        (struct hf_quota_limits){c->topic_bytes_max, c->topics_bytes_max, c->sql_bytes_max});
}

/* CONFIG GET shows the values in effect. */
static void fit_buffers(struct hf_config *c)
{
    struct hf_buffer_limits fit = hf_memory_for_buffers(hf_memory_there(c->processes) / c->processes);

    if (hf_config_is_default(c, "maxmemory-clients"))
        c->clients_bytes_max = fit.clients_bytes;
    if (hf_config_is_default(c, "propose-queue-bytes"))
        c->propose_queue_bytes = fit.propose_bytes;
    if (hf_config_is_default(c, "kafka-fetch-session-memory"))
        c->kafka_fetch_session_bytes = fit.fetch_session_bytes;
    if (hf_config_is_default(c, "watch-history"))
        c->watch_history_bytes = fit.watch_history_bytes;
}

void hf_server_apply_settings(struct hf_server *s)
{
    enum hf_log_level level;

    fit_buffers(&s->config);
    if (hf_log_level_parse(s->config.log_level, &level))
        hf_log_set_level(level);
    hf_reply_pool_set_limit(s->reply_pool,
                            hf_memory_for_replies(clients_bytes_max(&s->config),
                                                  hf_memory_there(s->config.processes) / s->config.processes));
    if (s->ui) {
        struct hf_ui_rules rules = hf_server_ui_rules(&s->config);

        hf_ui_set_rules(s->ui, &rules);
    }
    if (s->node && !hf_replica_is_idle(s->node)) {
        struct hf_endpoints endpoints = hf_advertise_endpoints(&s->config);
        struct hf_sql_limits sql =
            hf_memory_for_sql(s->config.sql, hf_memory_there(s->config.processes) / s->config.processes);

        sql.defers = strcmp(s->config.sql_begin, "deferred") == 0;
        sql.low_disk_bytes = s->config.free_disk_min;
        sql.keys_disk_bytes = s->config.keys_reserve_bytes;
        sql.reply_bytes = hf_server_output_bytes_max(&s->config, HF_CLIENT_NORMAL);
        if (s->config.clients_bytes_max != 0 && clients_bytes_max(&s->config) < sql.reply_bytes)
            sql.reply_bytes = clients_bytes_max(&s->config);
        hf_replica_set_repair_policy(s->node, hf_server_repair_policy(&s->config));
        hf_snapshots_set_rate(hf_replica_snapshots(s->node), s->config.transfer_rate);
        hf_state_set_rewrite_policy(hf_replica_state(s->node),
                                    &(struct hf_rewrite_policy){.is_automatic = s->config.auto_compact});
        hf_scrub_set_policy(hf_replica_scrub(s->node), hf_server_scrub_policy(&s->config));
        hf_tier_set_grace(hf_replica_tier(s->node), s->config.tier_grace_s * 1000);
        hf_tables_set_limits(hf_replica_tables(s->node), &sql);
        hf_snapshots_set_free_min(hf_replica_snapshots(s->node), s->config.free_disk_min);
        hf_server_apply_space_settings(s);
        hf_state_set_commit_interval(hf_replica_state(s->node), s->config.commit_interval_ms);
        hf_state_set_commit_log_bytes(hf_replica_state(s->node), s->config.journal_max_bytes / 4);
        hf_state_set_reply_bytes(hf_replica_state(s->node), hf_server_output_bytes_max(&s->config, HF_CLIENT_NORMAL));
        hf_consensus_set_timeouts(hf_replica_consensus(s->node), (uint32_t)s->config.election_timeout_ms,
                                  (uint32_t)hf_config_heartbeat_ms(&s->config));
        hf_consensus_set_lease(hf_replica_consensus(s->node), (uint32_t)s->config.lease_ms);
        hf_members_set_endpoints(hf_replica_consensus(s->node), &endpoints);
        hf_replica_set_spare_after(s->node, s->config.spare_after_s * 1000);
        hf_consensus_set_journal(hf_replica_consensus(s->node), s->config.journal_retain_bytes,
                                 s->config.journal_max_bytes, s->config.snapshot_journal_bytes);
    }
    if (s->net)
        hf_server_apply_client_settings(s);
}

void hf_server_fit_clients(struct hf_config *c)
{
    uint64_t room = hf_descriptors_make_room(c->maxclients, c->io_threads);

    if (room < c->maxclients)
        HF_LOG_WARN("main", "the open file limit allows fewer clients than maxclients",
                    "maxclients=%" PRIu64 " in_effect=%" PRIu64, c->maxclients, room);
    c->maxclients = room;
}

/* ---- hf_settings_ops ------------------------------------------------------------------------------ */

/* Raises the limit on open files, or reports in Redis' words how many clients fit. */
static bool clients_fit(const struct hf_config *c, int64_t clients, char *err, size_t err_size)
{
    uint64_t room = hf_descriptors_make_room((uint64_t)clients, c->io_threads);

    if (room >= (uint64_t)clients)
        return true;
    snprintf(
        err, err_size,
        "CONFIG SET failed (possibly related to argument 'maxclients') - The operating system is not able to handle "
        "the specified number of clients, try with %" PRIu64,
        room);
    return false;
}

static bool may_unprotect(const struct hf_server *s, char *err, size_t err_size)
{
    if (!hf_clients_guard_root(s->clients))
        return true;
    snprintf(err, err_size,
             "CONFIG SET failed (possibly related to argument 'protected-mode') - the cluster has tenants, so the user "
             "default needs a password first");
    return false;
}

/* More replicas than there are make writes fail, as in Redis. A number that Redis would find would do so here too. */
static bool replicas_fit(struct hf_server *s, int64_t replicas, char *err, size_t err_size)
{
    uint32_t voters = hf_server_voters(s);

    if (replicas <= voters / 2 || replicas >= voters)
        return true;
    snprintf(err, err_size,
             "CONFIG SET failed (possibly related to argument 'min-replicas-to-write') - a write waits only for a "
             "majority, which is the leader and %" PRIu32 " of the other %" PRIu32 " voters",
             voters / 2, voters - 1);
    return false;
}

static bool settings_check(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                           bool *is_cluster, char *err, size_t err_size)
{
    if (!hf_config_check(&((struct hf_server *)data)->config, names, values, n, is_cluster, err, err_size))
        return false;
    for (uint32_t i = 0; i < n; i++) {
        int64_t number;

        if (!hf_advertise_check(&((struct hf_server *)data)->config, names[i], values[i], err, err_size))
            return false;
        if (hf_slice_is(names[i], "protected-mode") && !hf_slice_is(values[i], "yes") &&
            !may_unprotect(data, err, err_size))
            return false;
        if (hf_slice_is(names[i], "maxclients") && hf_parse_int64(values[i], &number) &&
            !clients_fit(&((struct hf_server *)data)->config, number, err, err_size))
            return false;
        if (hf_glob_match(hf_slice_str("min-*-to-write"), names[i], true) && hf_parse_int64(values[i], &number) &&
            !replicas_fit(data, number, err, err_size))
            return false;
    }
    return true;
}

static void settings_keep(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                          void (*cb)(void *arg, const char *why), void *arg)
{
    hf_keeper_set(((struct hf_server *)data)->keeper, names, values, n, cb, arg);
}

static void on_kept(void *data)
{
    hf_server_apply_settings(data);
}

static bool settings_set(void *data, struct hf_slice name, struct hf_slice value, char *err, size_t err_size)
{
    struct hf_server *s = data;

    if (!hf_config_set_cluster(&s->config, name, value, err, err_size))
        return false;
    hf_server_apply_settings(s);
    return true;
}

static void settings_replicated(void *data, struct hf_slice name, struct hf_slice value, struct hf_buf *out)
{
    (void)data;
    hf_config_replicated_value(name, value, out);
}

static const char *settings_startup_value(void *data, const struct hf_default *d)
{
    return hf_config_startup_value(&((struct hf_server *)data)->config, d);
}

static const char *settings_password(void *data)
{
    return ((struct hf_server *)data)->config.requirepass;
}

static void on_forgotten(void *arg, const char *why)
{
    (void)arg;
    if (why != NULL)
        HF_LOG_WARN("main", "cannot delete a replaced password from the stored settings", "reason=\"%s\"", why);
}

static void settings_retire_password(void *data, bool forgets)
{
    struct hf_server *s = data;

    if (!s->is_stopping && hf_config_retire_password(&s->config, forgets))
        hf_keeper_set(s->keeper, NULL, NULL, 0, on_forgotten, NULL);
}

void hf_server_open_settings(struct hf_server *s)
{
    struct hf_keeper_trial trial = {.data = s->certificates,
                                    .begin = hf_certificates_begin_trial,
                                    .run = hf_certificates_run_trial,
                                    .end = hf_certificates_end_trial};

    s->settings_ops = (struct hf_settings_ops){.data = s,
                                               .awaited = "cluster-requirepass",
                                               .ready = hf_server_confirm_passwords,
                                               .check = settings_check,
                                               .replicated = settings_replicated,
                                               .keep = settings_keep,
                                               .set = settings_set,
                                               .password = settings_password,
                                               .retire_password = settings_retire_password,
                                               .startup_value = settings_startup_value};
    s->keeper = hf_keeper_open(s->env, &s->config, on_kept, s);
    hf_keeper_set_trial(s->keeper, &trial);
}
