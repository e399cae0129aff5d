/* pages.c: see pages.h. */
#include "http/pages.h"

#include "audit/audit.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/log.h"
#include "command/status.h"
#include "entry/level.h"
#include "http/http.h"
#include "http/names.h"
#include "local/route.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_TYPE    "text/plain; charset=utf-8"
#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* ---- the contents ------------------------------------------------------------------------------------- */

static bool is_voter(const char *role)
{
    return strcmp(role, "voter") == 0;
}

static void count_members(struct hf_stats *stats, const struct hf_node_status *st)
{
    int64_t voters = is_voter(st->self_role);

    hf_gauge_set(hf_stats_gauge(stats, "raft_is_voter", NULL, "1 if this node is a voter, else 0"), voters);
    for (uint32_t i = 0; i < st->n_peers; i++)
        voters += is_voter(st->peers[i].role);
    hf_gauge_set(hf_stats_gauge(stats, "raft_voters", NULL, "Voters of this node's shard, as this node knows it"),
                 voters);
    hf_gauge_set(
        hf_stats_gauge(stats, "raft_members", NULL, "Voters and learners of this node's shard, as this node knows it"),
        (int64_t)st->n_peers + (*st->self_role != 0));
}

/* These are not in the registry, because a series must end when its member or the leadership does. */
static void put_lags(const struct hf_node_status *st, struct hf_buf *out)
{
    const struct hf_node_peer_status *end = st->peers + (strcmp(st->role, "leader") == 0 ? st->n_peers : 0), *m;

    hf_buf_printf(out, "# HELP holdfast_member_lag_entries Entries of the leader that a member has not acknowledged\n"
                       "# TYPE holdfast_member_lag_entries gauge\n");
    for (m = st->peers; m < end; m++)
        if (strcmp(m->role, "spare") != 0)
            hf_buf_printf(out, "holdfast_member_lag_entries{member=\"%s\"} %" PRIu64 "\n", m->name, m->lag_entries);
    hf_buf_printf(out, "# HELP holdfast_member_lag_seconds Age of the oldest entry that a member has not acknowledged\n"
                       "# TYPE holdfast_member_lag_seconds gauge\n");
    for (m = st->peers; m < end; m++)
        if (strcmp(m->role, "spare") != 0)
            hf_buf_printf(out, "holdfast_member_lag_seconds{member=\"%s\"} %.3f\n", m->name, (double)m->lag_ms / 1000);
}

/* The labels are not constant: a node learns its name when it joins. */
static void put_placement(const struct hf_node_status *st, struct hf_buf *out)
{
    hf_buf_printf(out,
                  "# HELP holdfast_shard_info Always 1; the labels contain the shard, name and machine of a member\n"
                  "# TYPE holdfast_shard_info gauge\n");
    if (st->n_shards != 0)
        hf_buf_printf(out, "holdfast_shard_info{shard=\"%" PRIu32 "\",name=\"%s\",machine=\"%s\"} 1\n", st->shard,
                      st->name, st->machine);
}

static void set_zone_gauges(struct hf_stats *stats, const struct hf_node_status *st)
{
    hf_gauge_set(hf_stats_gauge(stats, "zone_critical", NULL, "1 if the loss of one zone would cost the majority"),
                 *st->critical_zone != 0);
    hf_gauge_set(
        hf_stats_gauge(stats, "leader_misplaced", NULL, "1 if this node leads outside the first of leader-zones"),
        *st->preference != 0);
}

static void count_threads(struct hf_stats *stats, const struct hf_node_status *st)
{
    hf_gauge_set(hf_stats_gauge(stats, "io_threads", NULL, "I/O threads that serve clients"), st->io_threads);
    for (uint32_t i = 0; i < st->n_threads; i++) {
        struct hf_counter *used;
        char labels[32];

        snprintf(labels, sizeof labels, "thread=\"%s\"", st->threads[i].name);
        used = hf_stats_counter(stats, "thread_cpu_microseconds_total", labels, "Processor time of a thread");
        if (st->threads[i].cpu_us > hf_counter_get(used)) /* not so after a thread of this name has ended */
            hf_counter_add(used, st->threads[i].cpu_us - hf_counter_get(used));
    }
}

static void put_metrics(struct hf_stats *stats, const struct hf_node_status *st, struct hf_buf *out)
{
    struct hf_counter *lost =
        hf_stats_counter(stats, "log_lines_lost_total", NULL, "Log lines that could not be written in time");

    hf_counter_add(lost, hf_log_lost() - hf_counter_get(lost));
    hf_audit_count();
    hf_gauge_set(hf_stats_gauge(stats, "resident_memory_bytes", NULL, "Resident memory of the process"),
                 (int64_t)st->rss_bytes);
    hf_gauge_set(hf_stats_gauge(stats, "ready", NULL, "1 if /readyz returns 200, else 0"), st->unready == 0);
    hf_gauge_set(hf_stats_gauge(stats, "idle", NULL, "1 if this node belongs to no shard and has no data, else 0"),
                 strcmp(st->role, "idle") == 0);
    hf_gauge_set(hf_stats_gauge(stats, "shard", NULL, "The shard of this node; -1 if it is idle"),
                 st->n_shards != 0 ? (int64_t)st->shard : -1);
    hf_gauge_set(hf_stats_gauge(stats, "feature_level", NULL, "Feature level of this node's shard"), st->level);
    hf_gauge_set(hf_stats_gauge(stats, "upgrade_held", NULL,
                                "1 if the feature level waits for holdfast upgrade finalize, else 0"),
                 hf_level_is_held(st->level));
    count_members(stats, st);
    set_zone_gauges(stats, st);
    count_threads(stats, st);
    hf_stats_prometheus(stats, out);
    put_lags(st, out);
    put_placement(st, out);
}

static void put_status(const struct hf_node_status *st, struct hf_buf *out)
{
    hf_buf_printf(out, "{\"version\":\"" HF_VERSION "\",\"id\":%" PRIu64, st->node_id);
    hf_json_member(out, "cluster_id", st->cluster_id, HF_JSON_SERVER);
    hf_buf_printf(out,
                  ",\"role\":\"%s\",\"term\":%" PRIu64 ",\"leader_id\":%" PRIu64 ",\"first_index\":%" PRIu64
                  ",\"last_index\":%" PRIu64 ",\"commit_index\":%" PRIu64 ",\"applied_index\":%" PRIu64
                  ",\"durable_index\":%" PRIu64 ",\"snapshot_index\":%" PRIu64 ",\"clients\":%" PRIu64
                  ",\"rss_bytes\":%" PRIu64 ",\"uptime_ms\":%" PRIu64 ",\"ready\":%s",
                  st->role, st->term, st->leader_id, st->first_index, st->last_index, st->commit_index,
                  st->applied_index, st->durable_index, st->snapshot_index, st->connected_clients, st->rss_bytes,
                  st->uptime_ms, st->unready == 0 ? "true" : "false");
    hf_json_member(out, "problem", st->problem, HF_JSON_SERVER);
    if (st->n_shards > 1) {
        hf_buf_printf(out, ",\"shard\":%" PRIu32 ",\"shards\":%" PRIu32 ",\"unreachable_shards\":[", st->shard,
                      st->n_shards);
        for (uint32_t k = 0, n = 0; k < st->n_shards; k++)
            if (st->shards_unreached >> k & 1)
                hf_buf_printf(out, "%s%" PRIu32, n++ ? "," : "", k);
        hf_buf_put_u8(out, ']');
    }
    hf_buf_printf(out, ",\"peers\":[");
    for (uint32_t i = 0; i < st->n_peers; i++) {
        const struct hf_node_peer_status *peer = &st->peers[i];

        hf_buf_printf(out, "%s{\"id\":%" PRIu64, i ? "," : "", peer->id);
        hf_json_member(out, "address", peer->address, HF_JSON_SERVER);
        hf_json_member(out, "client_address", peer->client_address, HF_JSON_SERVER);
        hf_buf_printf(out, ",\"role\":\"%s\",\"connected\":%s,\"match_index\":%" PRIu64 "}", peer->role,
                      peer->is_connected ? "true" : "false", peer->match_index);
    }
    hf_buf_printf(out, "]}\n");
}

/* `ignored` has bits of enum hf_unready. `objection` is a further reason for failure, or NULL. */
static bool put_readiness(const struct hf_node_status *st, uint32_t ignored, const char *objection, struct hf_buf *out)
{
    bool is_ready = (st->unready & ~ignored) == 0;

    if (is_ready && objection != NULL) {
        hf_buf_printf(out, "%s\n", objection);
        return false;
    }
    if (is_ready)
        hf_buf_printf(out, "ready%s", *st->problem || *st->warning ? "; " : "");
    hf_buf_printf(out, "%s%s%s\n", st->problem, *st->problem && *st->warning ? "; " : "", st->warning);
    return is_ready;
}

/* The variant of each page for the argument any-shard; 0 = it has none. */
static const enum hf_http_page any_shard[HF_HTTP_PAGES] = {
    [HF_HTTP_PAGE_READY] = HF_HTTP_PAGE_ANY_SHARD,
    [HF_HTTP_PAGE_READY_ANY_DISK] = HF_HTTP_PAGE_ANY_SHARD_ANY_DISK,
    [HF_HTTP_PAGE_READY_VOTER] = HF_HTTP_PAGE_ANY_SHARD_VOTER,
    [HF_HTTP_PAGE_READY_VOTER_OR_IDLE] = HF_HTTP_PAGE_ANY_SHARD_VOTER_OR_IDLE,
};

static enum hf_http_page without_any_shard(enum hf_http_page page)
{
    for (int plain = 0; page >= HF_HTTP_PAGE_ANY_SHARD && plain < HF_HTTP_PAGE_ANY_SHARD; plain++)
        if (any_shard[plain] == page)
            return (enum hf_http_page)plain;
    return page;
}

void hf_http_page_make(enum hf_http_page page, struct hf_stats *stats, const struct hf_node_status *st,
                       struct hf_admin_answer *out)
{
    /* These conditions affect all nodes together, and clients are needed to resolve them. */
    const uint32_t shared = HF_UNREADY_DISK | HF_UNREADY_DIFFERS | HF_UNREADY_STALLED;
    uint64_t leader = hf_near_leader(st);
    bool leads = leader != 0 && leader == st->node_id && (st->unready & ~shared) == 0, is_ok = true;

    if (page >= HF_HTTP_PAGE_ANY_SHARD && st->serves_only_others) {
        hf_http_page_text(out, 200, "ready for other shards; the shard of this node has no leader");
        return;
    }
    page = without_any_shard(page);
    out->type = TEXT_TYPE;
    switch (page) {
    case HF_HTTP_PAGE_METRICS:
        out->type = METRICS_TYPE;
        put_metrics(stats, st, &out->body);
        break;
    case HF_HTTP_PAGE_STATUS:
        out->type = "application/json";
        put_status(st, &out->body);
        break;
    case HF_HTTP_PAGE_LEADER: /* the address is the whole body, for scripts */
        hf_buf_printf(&out->body, "%s\n", leader != 0 ? hf_member_address(st, leader, false) : "no leader is known");
        is_ok = leads;
        break;
    case HF_HTTP_PAGE_READY_LEADER:
        is_ok = put_readiness(st, 0, leads ? NULL : "ready, but not the leader", &out->body);
        break;
    case HF_HTTP_PAGE_READY_VOTER: /* an orchestrator stops the next node then, and a learner cannot replace a voter */
    case HF_HTTP_PAGE_READY_VOTER_OR_IDLE:
        is_ok = put_readiness(st, shared, is_voter(st->self_role) ? NULL : "the node is not a voter", &out->body);
        hf_gauge_set(hf_stats_gauge(stats, "probe_requires_vote", NULL,
                                    "1 if the last request for /readyz?voter would have failed on an idle node"),
                     page == HF_HTTP_PAGE_READY_VOTER);
        /* Unless the cluster lists it, an idle node may be a voter that has lost its data. */
        is_ok = is_ok || (page == HF_HTTP_PAGE_READY_VOTER_OR_IDLE && strcmp(st->role, "idle") == 0 && st->is_serving);
        break;
    case HF_HTTP_PAGE_READY:
    case HF_HTTP_PAGE_READY_ANY_DISK:
        is_ok =
            put_readiness(st, page == HF_HTTP_PAGE_READY ? 0 : HF_UNREADY_DISK | HF_UNREADY_STALLED, NULL, &out->body);
        break;
    case HF_HTTP_PAGE_ANY_SHARD:
    case HF_HTTP_PAGE_ANY_SHARD_ANY_DISK:
    case HF_HTTP_PAGE_ANY_SHARD_VOTER:
    case HF_HTTP_PAGE_ANY_SHARD_VOTER_OR_IDLE:
    case HF_HTTP_PAGES:
        HF_UNREACHABLE();
    }
    out->code = is_ok ? 200 : 503;
}

void hf_http_page_scrape(struct hf_slice metrics, enum hf_admin_access access, struct hf_admin_answer *out)
{
    static const struct hf_admin_header challenge[] = {{"WWW-Authenticate", "Basic realm=\"Holdfast\""}, {NULL, NULL}};

    switch (access) {
    case HF_ADMIN_NO_NAMES:
        hf_http_omit_names(metrics, &out->body);
        break;
    case HF_ADMIN_NAMES:
        hf_buf_put(&out->body, metrics.ptr, metrics.len);
        break;
    case HF_ADMIN_WRONG_LOGIN:
        hf_http_page_text(out, 401, "the login is wrong: use Basic authentication, as a user that has a password");
        out->headers = challenge;
        return;
    case HF_ADMIN_DENIED:
        hf_http_page_text(out, 403, "the user must be outside tenants, and have the permission +hf.top|metrics");
        return;
    case HF_ADMIN_NEEDS_TLS:
        hf_http_page_text(out, 403, "clients of this node must use TLS, and so must a login: set http-tls yes");
        return;
    case HF_ADMIN_TOO_MANY_LOGINS:
        hf_http_page_text(out, 429, "too many failed logins from this address; wait a few seconds");
        return;
    }
    hf_buf_printf(&out->body,
                  "# HELP holdfast_metrics_restricted 1 if this response omits the series that need a login, else 0\n"
                  "# TYPE holdfast_metrics_restricted gauge\nholdfast_metrics_restricted %d\n",
                  access == HF_ADMIN_NO_NAMES);
}

/* ---- the routes --------------------------------------------------------------------------------------- */

void hf_http_page_text(struct hf_admin_answer *out, unsigned code, const char *line)
{
    *out = (struct hf_admin_answer){.code = code, .type = TEXT_TYPE};
    hf_buf_printf(&out->body, "%s\n", line);
}

/* Its value, if any, is ignored. */
static bool has_argument(struct hf_slice query, const char *name)
{
    struct hf_buf plain = {0};
    bool is_found = false;

    while (query.len != 0 && !is_found) {
        struct hf_slice argument = hf_http_cut(&query, '&');

        plain.len = 0;
        hf_http_unescape(&plain, hf_http_cut(&argument, '='));
        is_found = hf_slice_is(hf_buf_slice(&plain), name);
    }
    hf_buf_free(&plain);
    return is_found;
}

static enum hf_http_page readiness_page(struct hf_slice query)
{
    bool ignores_disk = has_argument(query, "ignore-disk");

    if (has_argument(query, "leader"))
        return ignores_disk ? HF_HTTP_PAGE_LEADER : HF_HTTP_PAGE_READY_LEADER;
    if (has_argument(query, "voter"))
        return has_argument(query, "idle") ? HF_HTTP_PAGE_READY_VOTER_OR_IDLE : HF_HTTP_PAGE_READY_VOTER;
    return ignores_disk ? HF_HTTP_PAGE_READY_ANY_DISK : HF_HTTP_PAGE_READY;
}

enum hf_http_page hf_http_page_route(const struct hf_admin_request *r, struct hf_slice query,
                                     struct hf_admin_answer *out)
{
    static const struct hf_admin_header allow[] = {{"Allow", "GET, HEAD"}, {NULL, NULL}};

    if (r->method != HF_ADMIN_GET) {
        hf_http_page_text(out, 405, "only GET and HEAD");
        out->headers = allow;
        return HF_HTTP_PAGES;
    }
    if (strcmp(r->url, "/readyz") == 0) {
        enum hf_http_page page = readiness_page(query);

        return any_shard[page] != 0 && has_argument(query, "any-shard") ? any_shard[page] : page;
    }
    if (strcmp(r->url, "/leader") == 0)
        return HF_HTTP_PAGE_LEADER;
    if (strcmp(r->url, "/metrics") == 0)
        return HF_HTTP_PAGE_METRICS;
    if (strcmp(r->url, "/status") == 0)
        return HF_HTTP_PAGE_STATUS;
    if (strcmp(r->url, "/healthz") == 0)
        hf_http_page_text(out, 200, "ok");
    else if (strcmp(r->url, "/") == 0)
        hf_http_page_text(out, 200,
                          "Holdfast " HF_VERSION "\n/metrics\n/healthz\n/readyz\n/readyz?ignore-disk\n/readyz?leader\n"
                          "/readyz?voter\n/leader\n/status\n/ui");
    else
        hf_http_page_text(out, 404, "not found");
    return HF_HTTP_PAGES;
}
