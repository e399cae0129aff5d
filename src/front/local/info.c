/* info.c: INFO. The field names are those that existing tools parse; the additional sections (store, raft) follow
 * the format of Redis. INFO runs on the state thread of the client's node, so the store and raft sections describe
 * the same moment. */
#include "base/drill.h"
#include "base/holders.h"
#include "base/mem.h"
#include "base/series.h"
#include "base/sqlite_version.h"
#include "base/util.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/limit.h"
#include "command/metrics.h"
#include "command/monitor.h"
#include "command/realm.h"
#include "command/slot.h"
#include "command/status.h"
#include "command/stored_map.h"
#include "coord/coord.h"
#include "entry/level.h"
#include "local/client.h"
#include "local/route.h"
#include "local/rows.h"
#include "store/size.h"
#include "timer/timer.h"
#include "types/types.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/utsname.h>

void hf_digest_text(const struct hf_store_meta *meta, char out[HF_DIGEST_TEXT_BYTES])
{
    hf_format_hex(out, meta->digest, sizeof(meta->digest));
}

struct info {
    const struct hf_read_ctx *cx;
    const struct hf_node_status *st;
    struct hf_buf text;
};

/* INFO has hundreds of lines, and printf would take most of its time. */
static void put_line(struct info *info, const char *name, struct hf_slice v)
{
    hf_buf_put(&info->text, name, strlen(name));
    hf_buf_put_u8(&info->text, ':');
    hf_buf_put(&info->text, v.ptr, v.len);
    hf_buf_put(&info->text, "\r\n", 2);
}

static void put_metric(void *info, const char *name, int64_t value)
{
    char text[24];

    put_line(info, name, hf_slice(text, hf_format_int64(text, value)));
}

static void put(struct info *info, const char *name, uint64_t v)
{
    if (v <= INT64_MAX)
        put_metric(info, name, (int64_t)v);
    else
        hf_buf_printf(&info->text, "%s:%" PRIu64 "\r\n", name, v);
}

static void put_text(struct info *info, const char *name, const char *v)
{
    put_line(info, name, hf_slice_str(v ? v : ""));
}

/* "1.50M", as Redis prints sizes for people. */
static void put_human(struct info *info, const char *name, uint64_t bytes)
{
    static const char units[] = "BKMGTPE";
    uint64_t unit = 1;
    size_t u = 0;

    while (bytes / unit >= 1024 && u + 2 < sizeof(units)) {
        unit *= 1024;
        u++;
    }
    if (u == 0)
        hf_buf_printf(&info->text, "%s:%" PRIu64 "B\r\n", name, bytes);
    else
        hf_buf_printf(&info->text, "%s:%.2f%c\r\n", name, (double)bytes / (double)unit, units[u]);
}

static uint64_t counter(const struct info *info, const char *name, const char *help)
{
    return hf_counter_since_mark(hf_stats_counter(info->st->stats, name, NULL, help));
}

static uint64_t gauge(const struct info *info, const char *name, const char *help)
{
    return (uint64_t)hf_gauge_get(hf_stats_gauge(info->st->stats, name, NULL, help));
}

/* ---- sections ------------------------------------------------------------------------------------ */

static void put_server(struct info *info)
{
    const struct hf_node_status *st = info->st;
    struct utsname os = {0};
    char run_id[HF_RUN_ID_BYTES];

    uname(&os);
    put_text(info, "redis_version", HF_REDIS_VERSION);
    put_text(info, "holdfast_version", HF_VERSION);
    put_text(info, "sqlite_version", hf_sqlite_version_format(st->sqlite_version).text);
    put_text(info, "redis_git_sha1", "00000000");
    put(info, "redis_git_dirty", 0);
    put_text(info, "redis_build_id", "0");
    put_text(info, "redis_mode", st->is_for_cluster ? "cluster" : "standalone");
    hf_buf_printf(&info->text, "os:%s %s %s\r\n", os.sysname, os.release, os.machine);
    put(info, "arch_bits", 8 * sizeof(void *));
    put_text(info, "monotonic_clock", "POSIX clock_gettime");
    put_text(info, "multiplexing_api", "epoll");
    put_text(info, "atomicvar_api", "c11-builtin");
    put_text(info, "gcc_version", __VERSION__);
    put(info, "process_id", st->pid);
    hf_run_id(st->shard, st->node_id, run_id);
    put_text(info, "run_id", run_id);
    put(info, "tcp_port", (uint64_t)st->client_port);
    put(info, "peer_port", (uint64_t)st->peer_port);
    put(info, "http_port", (uint64_t)st->http_port);
    put(info, "uptime_in_seconds", st->uptime_ms / 1000);
    put(info, "uptime_in_days", st->uptime_ms / 86400000);
    put_text(info, "executable", "holdfastd");
    put_text(info, "config_file", st->config_file);
    put_text(info, "data_dir", st->data_dir);
}

static void put_clients(struct info *info)
{
    int64_t now_ms = hf_store_log_time_ms(info->cx->store);
    struct hf_pause pause = hf_pause_in_effect(info->cx->store, now_ms);
    int64_t pause_ms = hf_read_left_ms(info->cx, pause.until_ms);

    put(info, "connected_clients", info->st->connected_clients);
    put(info, "cluster_connections", 0);
    put(info, "maxclients", info->st->maxclients);
    put(info, "blocked_clients", info->st->blocked_clients);
    put(info, "tracking_clients", gauge(info, HF_METRIC_TRACKING, HF_METRIC_TRACKING_HELP));
    put(info, "clients_in_timeout_table", 0);
    put_text(info, "paused_actions", pause_ms == 0 ? "none" : pause.is_all ? "all" : "write");
    put(info, "paused_timeout_milliseconds", (uint64_t)pause_ms);
}

/* Tools compare used_memory with maxmemory, so with a limit it is the size that is limited. */
struct memory {
    struct hf_limit limit;
    struct hf_size size;
    uint64_t used, peak;
};

static struct memory find_memory(const struct hf_read_ctx *cx)
{
    struct memory m = {.limit = hf_limit_of(cx->store), .size = hf_store_size(cx->store)};

    m.used = m.limit.bytes != 0 ? m.size.bytes : cx->status->rss_bytes;
    m.peak = m.used > cx->status->rss_peak_bytes ? m.used : cx->status->rss_peak_bytes;
    return m;
}

static void reply_number(struct hf_reply *out, const char *name, uint64_t v)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)v);
}

void hf_read_memory_stats(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct memory m = find_memory(cx);
    uint64_t keys = 0;

    (void)args;
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        keys += hf_store_count_in(cx->store, i, NULL);
    hf_reply_map(out, 6);
    reply_number(out, "peak.allocated", m.peak);
    reply_number(out, "total.allocated", m.used);
    reply_number(out, "keys.count", keys);
    reply_number(out, "keys.bytes-per-key", keys != 0 ? m.size.bytes / keys : 0);
    reply_number(out, "dataset.bytes", m.size.bytes);
    reply_number(out, "allocator.resident", cx->status->rss_bytes);
}

static void put_memory(struct info *info)
{
    const struct hf_node_status *st = info->st;
    struct memory m = find_memory(info->cx);

    put(info, "used_memory", m.used);
    put_human(info, "used_memory_human", m.used);
    put(info, "used_memory_rss", st->rss_bytes);
    put_human(info, "used_memory_rss_human", st->rss_bytes);
    put(info, "used_memory_peak", m.peak);
    put_human(info, "used_memory_peak_human", m.peak);
    put(info, "used_memory_dataset", m.size.bytes);
    put(info, "used_memory_dataset_partial", m.size.is_partial);
    put(info, "used_memory_heap", gauge(info, HF_METRIC_HEAP, HF_METRIC_HEAP_HELP));
    put(info, "used_memory_clients", gauge(info, HF_METRIC_HEAP_CLIENTS, HF_METRIC_HEAP_CLIENTS_HELP));
    put(info, "used_memory_clients_limit", gauge(info, HF_METRIC_HEAP_LIMIT, HF_METRIC_HEAP_LIMIT_HELP));
    put(info, "maxmemory", m.limit.bytes);
    put_human(info, "maxmemory_human", m.limit.bytes);
    put_text(info, "maxmemory_policy", hf_policy_names[m.limit.policy]);
    put_text(info, "mem_fragmentation_ratio", "1.00");
    put_text(info, "mem_allocator", "libc");
}

/* Clients that look at `loading` send nothing until it is 0, not even the deletes that would free a full disk. A node
 * that lacks a leader or space still answers much, and says of the rest why not; one that is no member yet does not. */
static bool is_loading(const struct hf_node_status *st)
{
    return st->self_role == NULL || st->self_role[0] == '\0';
}

static void put_persistence(struct info *info)
{
    const struct hf_node_status *st = info->st;
    uint64_t applied = hf_store_meta(info->cx->store)->applied_index;
    uint64_t durable = hf_store_durable_index(info->cx->store);

    put(info, "loading", is_loading(st));
    put(info, "async_loading", 0);
    put(info, "rdb_changes_since_last_save", applied - durable);
    put(info, "rdb_bgsave_in_progress", 0);
    put(info, "rdb_last_save_time", (uint64_t)(st->last_commit_ms / 1000));
    put_text(info, "rdb_last_bgsave_status", "ok");
    put(info, "aof_enabled", 1);
    put(info, "aof_rewrite_in_progress", 0);
    put_text(info, "aof_last_write_status", "ok");
    put(info, "aof_current_size", st->journal_bytes);
    hf_stats_values(st->stats, "backup_", put_metric, info);
}

static void put_unless_zero(void *data, const char *name, int64_t value)
{
    if (value != 0)
        put_metric(data, name, value);
}

static void put_stats(struct info *info)
{
    struct hf_gauge *ops = hf_stats_gauge(info->st->stats, HF_METRIC_OPS, NULL, "Commands read in the last second");

    put(info, "total_connections_received", counter(info, HF_METRIC_CONNECTIONS, "Client connections accepted"));
    put(info, "total_commands_processed", counter(info, HF_METRIC_COMMANDS, "Commands read from clients"));
    put(info, "instantaneous_ops_per_sec", (uint64_t)hf_gauge_get(ops));
    put(info, "total_net_input_bytes", counter(info, HF_METRIC_INPUT_BYTES, "Bytes received from clients"));
    put(info, "total_net_output_bytes", counter(info, HF_METRIC_OUTPUT_BYTES, "Bytes sent to clients"));
    put(info, "rejected_connections", counter(info, HF_METRIC_REJECTED, "Client connections refused over the limit"));
    put(info, "expired_keys", counter(info, HF_METRIC_EXPIRED, "Keys deleted because they expired"));
    put(info, "evicted_keys", counter(info, HF_METRIC_EVICTED, "Keys deleted because of maxmemory"));
    put(info, "keyspace_hits", counter(info, HF_METRIC_HITS, "Lookups of keys by reads that found one"));
    put(info, "keyspace_misses", counter(info, HF_METRIC_MISSES, "Lookups of keys by reads that found none"));
    put(info, "pubsub_channels", gauge(info, HF_METRIC_CHANNELS, HF_METRIC_CHANNELS_HELP));
    put(info, "pubsub_patterns", gauge(info, HF_METRIC_PATTERNS, HF_METRIC_PATTERNS_HELP));
    put(info, "pubsubshard_channels", gauge(info, HF_METRIC_SHARD_CHANNELS, HF_METRIC_SHARD_CHANNELS_HELP));
    put(info, "latest_fork_usec", 0);
    put(info, "tracking_total_keys", gauge(info, HF_METRIC_TRACKED_KEYS, HF_METRIC_TRACKED_KEYS_HELP));
    put(info, "tracking_total_items", gauge(info, HF_METRIC_TRACKED_ITEMS, HF_METRIC_TRACKED_ITEMS_HELP));
    put(info, "tracking_total_prefixes", gauge(info, HF_METRIC_TRACKED_PREFIXES, HF_METRIC_TRACKED_PREFIXES_HELP));
    put(info, "apply_memory", gauge(info, HF_METRIC_BUDGET, HF_METRIC_BUDGET_HELP));
    put(info, "apply_refusals", counter(info, HF_METRIC_OVER_BUDGET, HF_METRIC_OVER_BUDGET_HELP));
    put(info, "apply_steps", gauge(info, HF_METRIC_STEPS_LIMIT, HF_METRIC_STEPS_LIMIT_HELP));
    put(info, "work_steps_total", counter(info, HF_METRIC_STEPS, HF_METRIC_STEPS_HELP));
    put(info, "work_refusals", counter(info, HF_METRIC_OVER_STEPS, HF_METRIC_OVER_STEPS_HELP));
    put(info, "scripts_slow", counter(info, HF_METRIC_SLOW_SCRIPTS, HF_METRIC_SLOW_SCRIPTS_HELP));
    put(info, "scripts_ended", counter(info, HF_METRIC_ENDED_SCRIPTS, HF_METRIC_ENDED_SCRIPTS_HELP));
    put(info, "total_error_replies", counter(info, HF_METRIC_ERRORS, "Error replies to clients"));
    put(info, "total_state_reads", counter(info, "state_reads_total", "Reads of the state"));
    hf_stats_values(info->st->stats, "tenants", put_unless_zero, info);
}

static void put_replication(struct info *info)
{
    const struct hf_node_status *st = info->st;
    bool is_leader = hf_node_is_leader(st);
    struct hf_host_port at;
    uint32_t n = 0;

    put_text(info, "role", is_leader ? "master" : "slave");
    if (!is_leader) {
        bool is_known = hf_host_port_split(st->leader_client_address, &at);

        hf_buf_printf(&info->text, "master_host:%.*s\r\n", (int)at.host.len, (const char *)at.host.ptr);
        hf_buf_printf(&info->text, "master_port:%d\r\n", at.port);
        put_text(info, "master_link_status", is_known ? "up" : "down");
        put_text(info, "master_last_io_seconds_ago", is_known ? "0" : "-1");
        put(info, "master_sync_in_progress", 0);
        put(info, "slave_repl_offset", st->applied_index);
        put(info, "slave_priority", 100);
        put(info, "slave_read_only", 0);
    }
    for (uint32_t i = 0; is_leader && i < st->n_peers; i++)
        n += st->peers[i].is_connected;
    hf_follow_print_info(info->cx, &info->text);
    put(info, "connected_slaves", n);
    for (uint32_t i = 0, shown = 0; is_leader && i < st->n_peers; i++) {
        const struct hf_node_peer_status *peer = &st->peers[i];

        if (!peer->is_connected)
            continue;
        (void)hf_host_port_split(hf_peer_address(peer), &at);
        hf_buf_printf(&info->text, "slave%u:ip=%.*s,port=%d,state=online,offset=%" PRIu64 ",lag=%" PRIu64 "\r\n",
                      shown++, (int)at.host.len, (const char *)at.host.ptr, at.port, peer->match_index,
                      peer->last_contact_ms == UINT64_MAX ? 0 : peer->last_contact_ms / 1000);
    }
    put_text(info, "master_failover_state", "no-failover");
    put_text(info, "master_replid", st->cluster_id);
    put(info, "master_repl_offset", st->commit_index);
    put(info, "repl_backlog_active", 0);
}

static void put_cpu(struct info *info)
{
    struct rusage self = {0};

    getrusage(RUSAGE_SELF, &self);
    hf_buf_printf(&info->text, "used_cpu_sys:%ld.%06ld\r\n", (long)self.ru_stime.tv_sec, (long)self.ru_stime.tv_usec);
    hf_buf_printf(&info->text, "used_cpu_user:%ld.%06ld\r\n", (long)self.ru_utime.tv_sec, (long)self.ru_utime.tv_usec);
    put_text(info, "used_cpu_sys_children", "0.000000");
    put_text(info, "used_cpu_user_children", "0.000000");
    put(info, "io_threads", info->st->io_threads);
    for (uint32_t i = 0; i < info->st->n_threads; i++)
        hf_buf_printf(&info->text, "thread%u:name=%s,used_cpu_us=%" PRIu64 "\r\n", i, info->st->threads[i].name,
                      info->st->threads[i].cpu_us);
}

static void put_modules(struct info *info)
{
    (void)info; /* none */
}

static void put_commandstats(struct info *info)
{
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        struct hf_command_stats s = hf_command_stats(info->st->stats, id);
        uint64_t calls = hf_counter_since_mark(s.calls);
        uint64_t rejected = hf_counter_since_mark(s.rejected);
        struct hf_histogram duration;
        uint64_t usec;

        hf_histogram_since_mark(s.duration_us, &duration);
        usec = duration.sum_us;

        if (calls + rejected == 0)
            continue;
        hf_buf_printf(&info->text,
                      "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,rejected_calls=%" PRIu64
                      ",failed_calls=%" PRIu64 "\r\n",
                      hf_command_at(id)->name, calls, usec, calls != 0 ? (double)usec / (double)calls : 0.0, rejected,
                      hf_counter_since_mark(s.failed));
    }
}

static void put_latencystats(struct info *info)
{
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        struct hf_command_stats s = hf_command_stats(info->st->stats, id);
        struct hf_histogram duration;

        hf_histogram_since_mark(s.duration_us, &duration);
        if (duration.count == 0)
            continue;
        hf_buf_printf(&info->text,
                      "latency_percentiles_usec_%s:p50=%" PRIu64 ".000,p99=%" PRIu64 ".000,p99.9=%" PRIu64 ".000\r\n",
                      hf_command_at(id)->name, hf_histogram_quantile(&duration, 0.5),
                      hf_histogram_quantile(&duration, 0.99), hf_histogram_quantile(&duration, 0.999));
    }
}

static void put_cluster(struct info *info)
{
    put(info, "cluster_enabled", info->st->is_for_cluster);
}

static void put_keyspace(struct info *info)
{
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        uint64_t expiring, keys = hf_store_count_in(info->cx->store, i, &expiring);

        if (keys != 0)
            hf_buf_printf(&info->text, "db%u:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=0\r\n", i, keys, expiring);
    }
}

static void put_store(struct info *info)
{
    put(info, "store_keys", hf_store_meta(info->cx->store)->keys);
    put(info, "store_applied_index", hf_store_meta(info->cx->store)->applied_index);
    put(info, "store_durable_index", hf_store_durable_index(info->cx->store));
    put(info, "store_log_time_ms", (uint64_t)hf_store_log_time_ms(info->cx->store));
    put(info, "store_file_bytes", info->st->database_bytes);
    put(info, "journal_bytes", info->st->journal_bytes);
    put(info, "journal_bytes_max", info->st->journal_bytes_max);
    put(info, "journal_tail_bytes", info->st->journal_tail_bytes);
    put(info, "disk_free_bytes", info->st->disk_free_bytes);
    put(info, "disk_stopped_following",
        gauge(info, "disk_stopped_following", "1 while this node has stopped following because its disk space is low"));
    hf_stats_put_info(info->st->stats, "store_", &info->text);
}

static void put_raft_fields(struct info *info, bool with_digest)
{
    const struct hf_node_status *st = info->st;
    uint64_t applied = info->cx->store ? hf_store_meta(info->cx->store)->applied_index : st->applied_index;
    char digest[HF_DIGEST_TEXT_BYTES];

    put_text(info, "raft_state", st->role);
    put(info, "raft_ready", st->unready == 0);
    put_text(info, "raft_problem", st->problem);
    put_text(info, "raft_warning", st->warning ? st->warning : "");
    put(info, "raft_node_id", st->node_id);
    put_text(info, "raft_cluster_id", st->cluster_id);
    put(info, "raft_term", st->term);
    put(info, "raft_leader_id", st->leader_id);
    put(info, "raft_first_index", st->first_index);
    put(info, "raft_last_index", st->last_index);
    put(info, "raft_commit_index", st->commit_index > applied ? st->commit_index : applied);
    put(info, "raft_applied_index", applied);
    put(info, "raft_durable_index", st->durable_index);
    put(info, "raft_snapshot_index", st->snapshot_index);
    put_text(info, "raft_voters", st->voters);
    put(info, "raft_lease", st->has_lease);
    put(info, "raft_conflict_index", st->conflict_index);
    put_text(info, "raft_writes_stopped_by", st->stopped_by ? st->stopped_by : "");
    hf_buf_printf(&info->text, "%s", st->stall.lines);
    hf_buf_printf(&info->text, "%s", st->refusals);
    if (hf_drill_is_on())
        put_text(info, "raft_drill", "1");
    if (with_digest) {
        hf_digest_text(hf_store_meta(info->cx->store), digest);
        put_text(info, "raft_digest", digest);
    }
    for (uint32_t i = 0; i < st->n_peers; i++) {
        const struct hf_node_peer_status *peer = &st->peers[i];

        hf_buf_printf(&info->text, "raft_peer%u:id=%" PRIu64 ",address=%s,role=%s,connected=%d,match_index=%" PRIu64, i,
                      peer->id, peer->address, peer->role, peer->is_connected, peer->match_index);
        if (peer->last_contact_ms == UINT64_MAX)
            hf_buf_printf(&info->text, ",last_contact_ms=-1\r\n");
        else
            hf_buf_printf(&info->text, ",last_contact_ms=%" PRIu64 "\r\n", peer->last_contact_ms);
    }
}

static void put_raft(struct info *info)
{
    put_raft_fields(info, false);
}

static void put_zones(struct info *info)
{
    static const char *const gauges[] = {"site_learners", "site_current_learners", "site_lag_milliseconds"};
    const struct hf_node_status *st = info->st;

    put_text(info, "member_zone", st->zone);
    put_text(info, "critical_zone", st->critical_zone);
    put_text(info, "leader_zones", st->leader_zones);
    put_text(info, "leader_zones_note", st->preference);
    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++)
        put(info, gauges[i], (uint64_t)hf_gauge_get(hf_stats_gauge(st->stats, gauges[i], NULL, "")));
}

/* A member in a line of its own: of this node what it knows itself, of the others what it heard; match_index and lag
 * are known to the leader. */
static void put_members(struct info *info)
{
    const struct hf_node_status *st = info->st;
    bool is_member = st->self_role != NULL && st->self_role[0] != '\0', is_leader = hf_node_is_leader(st);
    struct hf_gauge *clock = hf_stats_gauge(st->stats, HF_METRIC_CLOCK, NULL, HF_METRIC_CLOCK_HELP);
    uint32_t automatic = hf_level_automatic(st->level);

    put(info, "members", st->n_peers + is_member);
    put_text(info, "member_name", st->name);
    put_text(info, "member_role", is_member ? hf_role_word(st->self_role) : "none");
    put(info, "member_spare", st->is_spare);
    put_text(info, "member_address", st->peer_address);
    put_zones(info);
    put(info, "feature_level", st->level);
    /* Scripts wait until the level has reached this one, so it must not count a level that is held. */
    put(info, "feature_level_max", automatic < st->level_max ? automatic : st->level_max);
    put(info, "feature_level_supported", st->level_max);
    put(info, "upgrade_held", hf_level_is_held(st->level));
    hf_buf_printf(&info->text, "clock_ahead_ms:%" PRId64 "\r\n", hf_gauge_get(clock));
    for (uint32_t i = 0; i < st->n_peers; i++) {
        const struct hf_node_peer_status *peer = &st->peers[i];

        hf_buf_printf(&info->text,
                      "member%" PRIu64 ":name=%s,role=%s,leader=%d,address=%s,client_address=%s,connected=%d,level=%u",
                      peer->id, peer->name, hf_role_word(peer->role), peer->id == st->leader_id, peer->address,
                      peer->client_address, peer->is_connected, peer->level);
        if (is_leader)
            hf_buf_printf(&info->text, ",match_index=%" PRIu64 ",lag=%" PRIu64 ",lag_ms=%" PRIu64, peer->match_index,
                          peer->lag_entries, peer->lag_ms);
        if (peer->is_spare)
            hf_buf_printf(&info->text, ",spare=1");
        if (peer->sqlite_version != 0)
            hf_buf_printf(&info->text, ",sqlite_version=%s", hf_sqlite_version_format(peer->sqlite_version).text);
        if (*peer->zone)
            hf_buf_printf(&info->text, ",zone=%s", peer->zone);
        hf_buf_printf(&info->text, "\r\n");
    }
}

/* Whole state databases on their way from or to this node. */
static void put_copies(struct info *info)
{
    put(info, "copies", info->st->n_copies);
    for (uint32_t i = 0; i < info->st->n_copies; i++) {
        const struct hf_node_copy_status *copy = &info->st->copies[i];

        hf_buf_printf(&info->text,
                      "copy%" PRIu32 ":member=%" PRIu64 ",direction=%s,phase=%s,index=%" PRIu64 ",done_bytes=%" PRIu64
                      ",total_bytes=%" PRIu64 ",bytes_per_second=%" PRIu64 "\r\n",
                      i, copy->member, copy->is_sending ? "out" : "in", copy->phase, copy->index, copy->done_bytes,
                      copy->total_bytes, copy->bytes_per_second);
    }
}

static void put_integrity(struct info *info)
{
    hf_buf_put(&info->text, info->st->integrity.ptr, info->st->integrity.len);
}

static void put_archive(struct info *info)
{
    hf_buf_put(&info->text, info->st->archive.ptr, info->st->archive.len);
}

static void put_topics(struct info *info)
{
    put(info, "topic_appended_records", counter(info, HF_METRIC_APPENDED_RECORDS, HF_METRIC_APPENDED_RECORDS_HELP));
    put(info, "topic_appended_bytes", counter(info, HF_METRIC_APPENDED_BYTES, HF_METRIC_APPENDED_BYTES_HELP));
    put(info, "topic_fetched_records", counter(info, HF_METRIC_FETCHED_RECORDS, HF_METRIC_FETCHED_RECORDS_HELP));
    put(info, "topic_fetched_bytes", counter(info, HF_METRIC_FETCHED_BYTES, HF_METRIC_FETCHED_BYTES_HELP));
}

static void put_sql(struct info *info)
{
    hf_stats_values(info->st->stats, "sql_", put_metric, info);
}

static void put_timers(struct info *info)
{
    struct hf_timer_metrics m = hf_timer_metrics(info->st->stats);

    for (unsigned i = 0; i < HF_TIMER_STATES; i++)
        hf_buf_printf(&info->text, "timers_%s:%" PRId64 "\r\n", hf_timer_state_names[i],
                      hf_gauge_get(m.timers[0][i]) + hf_gauge_get(m.timers[1][i]));
    put_metric(info, "timers_failing_in_tenants", hf_gauge_get(m.timers[1][HF_TIMER_FAILING]));
    put_metric(info, "timers_held_in_tenants", hf_gauge_get(m.timers[1][HF_TIMER_HELD]));
    put(info, "timers_fired", hf_counter_since_mark(m.firings));
    put(info, "timers_failures", hf_counter_since_mark(m.failures));
}

/* The only label is the command. */
static void put_crossing(void *data, const char *labels, uint64_t n)
{
    struct info *info = data;
    const char *name = strchr(labels, '"') + 1;

    if (n != 0)
        hf_buf_printf(&info->text, "cross_slot_%.*s:%" PRIu64 "\r\n", (int)strcspn(name, "\""), name, n);
}

static void put_shards(struct info *info)
{
    struct hf_map *map = hf_stored_map(info->cx->store);

    put(info, "shard", info->st->shard);
    put(info, "shards", info->st->n_shards);
    hf_buf_printf(&info->text, "machine:%s\r\n", info->st->machine ? info->st->machine : "");
    put(info, "map_version", map ? map->version : 0);
    hf_stats_counters(info->st->stats, HF_METRIC_CROSS_SLOT, put_crossing, info);
    hf_free(map);
}

static void put_errorstats(struct info *info)
{
    struct hf_error_stats errors = hf_error_stats(info->st->stats);

    for (uint32_t i = 0; i < HF_ERROR_WORDS; i++) {
        uint64_t n = hf_counter_since_mark(errors.of[i]);

        if (n != 0)
            hf_buf_printf(&info->text, "errorstat_%s:count=%" PRIu64 "\r\n", hf_error_word(i), n);
    }
}

/* The fields that `holdfast status` needs, as far as they do not come from the store. */
static void put_nowait(struct info *info)
{
    hf_buf_printf(&info->text, "# Nowait\r\n");
    put_server(info);
    put(info, "connected_clients", info->st->connected_clients);
    put(info, "used_memory_rss", info->st->rss_bytes);
    put(info, "journal_bytes", info->st->journal_bytes);
    put(info, "journal_bytes_max", info->st->journal_bytes_max);
    put(info, "shard", info->st->shard);
    put(info, "shards", info->st->n_shards);
    put_raft(info);
    put_members(info);
    put_copies(info);
    put_integrity(info);
    put_archive(info);
}

/* ---- INFO ---------------------------------------------------------------------------------------- */

/* In the order of output. is_default: part of INFO without arguments. */
static const struct info_section {
    const char *name, *title;
    bool is_default;
    void (*put)(struct info *info);
} sections[] = {
    {"server", "Server", true, put_server},
    {"clients", "Clients", true, put_clients},
    {"memory", "Memory", true, put_memory},
    {"persistence", "Persistence", true, put_persistence},
    {"stats", "Stats", true, put_stats},
    {"replication", "Replication", true, put_replication},
    {"cpu", "CPU", true, put_cpu},
    {"modules", "Modules", true, put_modules},
    {"commandstats", "Commandstats", false, put_commandstats},
    {"errorstats", "Errorstats", true, put_errorstats},
    {"latencystats", "Latencystats", false, put_latencystats},
    {"cluster", "Cluster", true, put_cluster},
    {"keyspace", "Keyspace", true, put_keyspace},
    {"topics", "Topics", true, put_topics},
    {"sql", "SQL", true, put_sql},
    {"timers", "Timers", true, put_timers},
    {"store", "Store", true, put_store},
    {"raft", "Raft", true, put_raft},
    {"members", "Members", true, put_members},
    {"copies", "Copies", true, put_copies},
    {"integrity", "Integrity", true, put_integrity},
    {"archive", "Archive", true, put_archive},
    {"shards", "Shards", false, put_shards},
};

static bool is_default(struct hf_read_ctx *cx, const struct info_section *section)
{
    struct hf_slice map;

    return section->is_default ||
           (section->put == put_shards && hf_store_setting_get(cx->store, hf_slice_str(HF_SETTING_MAP), &map));
}

static bool is_all(struct hf_slice word)
{
    return hf_slice_is(word, "all") || hf_slice_is(word, "everything");
}

void hf_read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct info info = {.cx = cx, .st = cx->status};

    if (info.st == NULL || info.st->stats == NULL || (cx->store != NULL && hf_store_entered(cx->store) != 0)) {
        hf_reply_error(out, "ERR INFO is not available here");
        return;
    }
    if (args->n == 2 && hf_arg_is(args, 1, HF_INFO_NOWAIT))
        put_nowait(&info);
    for (size_t s = 0; s < sizeof(sections) / sizeof(sections[0]); s++) {
        bool is_named = false, is_wanted = args->n == 1 && is_default(cx, &sections[s]);

        for (uint32_t i = 1; i < args->n; i++) {
            is_named = is_named || hf_slice_is(args->at[i], sections[s].name);
            is_wanted =
                is_wanted || is_all(args->at[i]) || (hf_arg_is(args, i, "default") && is_default(cx, &sections[s]));
        }
        if (!is_named && !is_wanted)
            continue;
        if (info.text.len != 0)
            hf_buf_printf(&info.text, "\r\n");
        hf_buf_printf(&info.text, "# %s\r\n", sections[s].title);
        if (is_named && sections[s].put == put_raft)
            put_raft_fields(&info, true);
        else
            sections[s].put(&info);
    }
    hf_reply_verbatim(out, hf_buf_slice(&info.text));
    hf_buf_free(&info.text);
}

/* ---- INFO of a tenant ---------------------------------------------------------------------------- */

/* Appends the title if the arguments of HF_COMMAND_REALM_INFO select the section. */
static bool begin_section(struct info *info, const struct hf_args *args, const char *title)
{
    bool is_wanted = args->n == 2;

    for (uint32_t i = 2; i < args->n; i++)
        is_wanted = is_wanted || hf_arg_is(args, i, title) || is_all(args->at[i]) || hf_arg_is(args, i, "default");
    if (is_wanted)
        hf_buf_printf(&info->text, "%s# %s\r\n", info->text.len != 0 ? "\r\n" : "", title);
    return is_wanted;
}

static void put_realm_node(struct info *info, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);
    uint64_t uptime_ms = hf_read_u64(&in);
    uint32_t sqlite_version = hf_read_u32(&in), n_clients = hf_read_u32(&in);
    uint64_t clients_max = hf_read_u64(&in);
    struct hf_slice cluster = hf_read_slice(&in);
    struct hf_realm_note note;

    if (begin_section(info, args, "Server")) {
        (void)hf_realm_note(info->cx->store, hf_store_entered(info->cx->store), &note);
        put_text(info, "redis_version", HF_REDIS_VERSION);
        put_text(info, "holdfast_version", HF_VERSION);
        put_text(info, "sqlite_version", hf_sqlite_version_format(sqlite_version).text);
        put_text(info, "redis_mode", "standalone");
        hf_buf_printf(&info->text, "tenant:%.*s\r\n", (int)note.tenant.len, (const char *)note.tenant.ptr);
        put(info, "arch_bits", 8 * sizeof(void *));
        put(info, "uptime_in_seconds", uptime_ms / 1000);
        put(info, "uptime_in_days", uptime_ms / 86400000);
    }
    if (begin_section(info, args, "Clients")) {
        put(info, "connected_clients", n_clients);
        put(info, "maxclients", clients_max);
    }
    if (begin_section(info, args, "Raft"))
        hf_buf_printf(&info->text, "raft_cluster_id:%.*s\r\n", (int)cluster.len, (const char *)cluster.ptr);
    if (begin_section(info, args, "Members"))
        put(info, "feature_level", hf_store_level(info->cx->store));
}

/* No peak is recorded, but dashboards require the field. */
static void put_realm_memory(struct info *info)
{
    struct hf_store *s = info->cx->store;
    struct hf_realm_size size = hf_store_realm_size(s, hf_store_entered(s));
    struct hf_realm_note note;

    (void)hf_realm_note(s, hf_store_entered(s), &note);
    put(info, "used_memory", size.bytes);
    put_human(info, "used_memory_human", size.bytes);
    put(info, "used_memory_peak", size.bytes);
    put_human(info, "used_memory_peak_human", size.bytes);
    put(info, "used_memory_dataset", size.key_bytes);
    put(info, "used_memory_sql", size.charged[HF_CHARGE_PAGES]);
    put(info, "used_memory_topics", size.charged[HF_CHARGE_RECORDS] + size.broker_bytes);
    put(info, "used_memory_scripts", size.script_bytes);
    put(info, "maxmemory", note.max_bytes);
    put_human(info, "maxmemory_human", note.max_bytes);
    put_text(info, "maxmemory_policy", hf_policy_names[note.eviction]);
}

void hf_read_realm_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct info info = {.cx = cx};

    put_realm_node(&info, args);
    if (begin_section(&info, args, "Memory"))
        put_realm_memory(&info);
    if (begin_section(&info, args, "Persistence")) {
        put(&info, "loading", 0);
        put(&info, "aof_enabled", 1);
    }
    if (begin_section(&info, args, "Replication")) {
        put_text(&info, "role", "master");
        put(&info, "connected_slaves", 0);
    }
    if (begin_section(&info, args, "Cluster"))
        put(&info, "cluster_enabled", 0);
    if (begin_section(&info, args, "Keyspace"))
        put_keyspace(&info);
    if (begin_section(&info, args, "Timers")) {
        struct hf_timer_ranges timers = hf_timer_queue_ranges(cx->store, 0);

        for (unsigned i = 0; i < HF_TIMER_STATES; i++)
            hf_buf_printf(&info.text, "timers_%s:%" PRIu64 "\r\n", hf_timer_state_names[i], timers.n[i]);
    }
    hf_reply_verbatim(out, hf_buf_slice(&info.text));
    hf_buf_free(&info.text);
}
