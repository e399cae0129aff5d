/* status.c: `holdfast status`, which queries every known node with INFO and prints a table. It asks the given servers
 * first, and then the members that they report, whether or not there is a leader. With several shards, it does that for
 * each shard, and adds a table of the shards. */
#include "base/mem.h"
#include "base/names.h"
#include "base/util.h"
#include "tool/archive_status.h"
#include "tool/follow_status.h"
#include "tool/info.h"
#include "tool/json.h"
#include "tool/lost_triggers.h"
#include "tool/options.h"
#include "tool/shards.h"
#include "tool/site_status.h"
#include "tool/space_status.h"
#include "tool/table.h"
#include "tool/tier_status.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define NODES_MAX HF_TOOL_SERVERS_MAX
/* A paused node accepts connections and never answers. */
#define ANSWER_TIMEOUT_MS 3000u
#define COPIES_MAX        8
#define REFUSALS_MAX      32
/* Wall clocks that differ by more are warned of. */
#define CLOCK_FAR_MS   1000
#define INFO_TIMEOUT_S 30
/* A node that has not replied for this long is asked whether an entry stalls it. */
#define STALL_PROBE_MS 500
/* A node that has stalled during its start does not answer HF.SHARD LIST. */
#define STALL_LIST_TIMEOUT_S 6

/* A state on its way, as one of its ends tells. */
struct copy {
    uint64_t member, index, done_bytes, total_bytes, bytes_per_second;
    char direction[8], phase[32];
};

/* Damage or divergence. */
struct fault {
    char status[24]; /* "ok", or its kind; "" when unknown */
    char reason[512];
    uint64_t from_index, to_index, detected_time, resolved_time;
};

/* An entry that has taken seconds so far, or has ended an earlier start. */
struct stall {
    uint64_t index, command, seconds, starts; /* index 0 = none */
    char commands[160], user[160];
};

struct node {
    char address[280];      /* for clients; "" of a member that nobody has heard it from */
    char peer_address[280]; /* "" when unknown */
    char state[32];         /* leader, follower, candidate, unavailable; or why there is no answer */
    char cluster_id[128], version[32], name[80], zone[80], member_role[16], problem[2400], warning[640];
    char refusals[REFUSALS_MAX][512];
    char sqlite_version[16], last_summary[768], archive_error[768];
    struct fault fault, last_fault;
    struct stall stall;
    uint64_t n_repairs;
    bool is_answering, is_duplicate, is_held;
    uint64_t shard, id, term, leader_id, commit_index, applied_index, clients, rss_bytes, uptime_s;
    uint64_t journal_bytes, journal_bytes_max, level, level_max, level_supported;
    uint32_t n_copies;
    struct copy copies[COPIES_MAX];
    uint64_t lag;           /* entries behind the leader's commit index */
    redisReply *space;      /* of HF.SPACE, or NULL */
    redisReply *tier_keys;  /* of HF.TIER KEYS, or NULL */
    int64_t clock_ahead_ms; /* its wall clock less that of the others */
};

struct survey {
    struct node nodes[NODES_MAX];
    uint32_t n;
    const struct node *leader; /* of the highest term, or NULL */
    redisReply *info;          /* of the leader, or else of the first node that has answered; or NULL */
    /* Only the first survey, which begins with the given servers, asks for the shards. */
    bool is_first, has_asked_for_shards;
    uint64_t n_shards;          /* as reported by INFO; 0 without a map */
    struct hf_listing *listing; /* or NULL */
    char lister[280];           /* the address of the node that returned it */
};

/* ---- INFO --------------------------------------------------------------------------------------------- */

/* The value of `key=` in a line of the form a=1,b=2. */
static bool part(struct hf_slice line, const char *key, char *out, size_t cap)
{
    size_t n = strlen(key);

    for (size_t at = 0; at < line.len;) {
        const char *p = (const char *)line.ptr + at;
        const char *comma = memchr(p, ',', line.len - at);
        size_t len = comma ? (size_t)(comma - p) : line.len - at;

        if (len > n && strncmp(p, key, n) == 0 && p[n] == '=') {
            snprintf(out, cap, "%.*s", (int)(len - n - 1), p + n + 1);
            return true;
        }
        at += len + 1;
    }
    return false;
}

static uint64_t part_number(struct hf_slice line, const char *key)
{
    char digits[24];
    int64_t n;

    return part(line, key, digits, sizeof digits) && hf_parse_int64(hf_slice_str(digits), &n) && n > 0 ? (uint64_t)n
                                                                                                       : 0;
}

/* ---- the survey --------------------------------------------------------------------------------------- */

static void add_address(struct survey *s, const char *address)
{
    for (uint32_t i = 0; i < s->n; i++)
        if (strcmp(s->nodes[i].address, address) == 0)
            return;
    if (s->n < NODES_MAX)
        snprintf(s->nodes[s->n++].address, sizeof s->nodes[0].address, "%s", address);
}

/* Hear of other nodes: a follower names its leader, a leader its followers. */
static void follow(struct survey *s, const redisReply *info)
{
    char host[256], port[16], address[280];

    hf_info_text(info, "master_host", host, sizeof host);
    hf_info_text(info, "master_port", port, sizeof port);
    if (*host && strcmp(port, "0") != 0) {
        snprintf(address, sizeof address, "%s:%s", host, port);
        add_address(s, address);
    }
    for (unsigned i = 0; i < NODES_MAX; i++) {
        char name[24];
        struct hf_slice line;

        snprintf(name, sizeof name, "slave%u", i);
        line = hf_info_field(info, name);
        if (line.len == 0)
            break;
        if (part(line, "ip", host, sizeof host) && part(line, "port", port, sizeof port) && strcmp(port, "0") != 0) {
            snprintf(address, sizeof address, "%s:%s", host, port);
            add_address(s, address);
        }
    }
}

static struct node *find_id(struct survey *s, uint64_t id)
{
    for (uint32_t i = 0; i < s->n; i++)
        if (s->nodes[i].id == id)
            return &s->nodes[i];
    return NULL;
}

/* The i-th member that a node knows besides itself, as far as it was told of it. False: there are no more. */
static bool read_peer(const redisReply *info, unsigned i, struct node *out, bool *is_member)
{
    char name[40];
    struct hf_slice line;

    memset(out, 0, sizeof *out);
    snprintf(name, sizeof name, "raft_peer%u", i);
    line = hf_info_field(info, name);
    if (line.len == 0)
        return false;
    out->id = part_number(line, "id");
    part(line, "address", out->peer_address, sizeof out->peer_address);
    part(line, "role", out->member_role, sizeof out->member_role);
    snprintf(name, sizeof name, "member%" PRIu64, out->id);
    line = hf_info_field(info, name);
    part(line, "name", out->name, sizeof out->name);
    part(line, "zone", out->zone, sizeof out->zone);
    part(line, "client_address", out->address, sizeof out->address);
    /* A place that is kept for a node to come is nothing that could answer. */
    *is_member = out->id != 0 && strcmp(out->member_role, "spare") != 0;
    return true;
}

/* Members are asked where they serve clients; one whose address nobody knows is there as well, as not reached. */
static void add_members(struct survey *s, const redisReply *info, bool has_address)
{
    struct node peer;
    bool is_member;

    for (unsigned i = 0; i < NODES_MAX && read_peer(info, i, &peer, &is_member); i++) {
        struct node *known = find_id(s, peer.id);

        for (uint32_t k = 0; !known && *peer.address && k < s->n; k++)
            if (strcmp(s->nodes[k].address, peer.address) == 0)
                known = &s->nodes[k];
        if (!is_member || (*peer.address != 0) != has_address)
            continue;
        if (!known && s->n < NODES_MAX) {
            known = &s->nodes[s->n++];
            snprintf(peer.state, sizeof peer.state, "not reached");
            *known = peer;
        } else if (known && !known->is_answering) {
            known->id = peer.id;
            memcpy(known->zone, peer.zone, sizeof known->zone);
            memcpy(known->name, peer.name, sizeof known->name);
            memcpy(known->peer_address, peer.peer_address, sizeof known->peer_address);
        }
    }
}

/* Without a map, the listing matters only for the idle nodes, which the leader knows. */
static void ask_for_shards(struct survey *s, const struct node *node, redisContext *link, const redisReply *info)
{
    if (hf_info_number(info, "shards") > s->n_shards)
        s->n_shards = hf_info_number(info, "shards");
    if (!s->is_first || s->listing ||
        (s->n_shards <= 1 && (s->has_asked_for_shards || hf_info_number(info, "raft_leader_id") == 0)))
        return;
    s->has_asked_for_shards = true;
    s->listing = hf_listing_ask(link);
    memcpy(s->lister, node->address, sizeof s->lister);
}

/* With several shards, the first survey only finds the nodes with which the others begin. The listing has no addresses
 * for a shard without a leader, but one of the remaining given servers may belong to it. */
static bool is_complete(const struct hf_tool *tool, const struct survey *s, uint32_t n_asked)
{
    if (!s->listing || s->listing->n_shards == 1)
        return false;
    for (uint32_t k = 0; k < s->listing->n_shards && n_asked < tool->n_servers; k++)
        if (s->listing->shards[k].state == HF_LISTED_UNREACHABLE)
            return false;
    return true;
}

static bool has_reply_soon(const redisContext *link)
{
    return poll(&(struct pollfd){.fd = link->fd, .events = POLLIN}, 1, STALL_PROBE_MS) != 0;
}

/* Runs a command that waits for the state thread. If an entry stalls that, it returns NULL, sets *brief to the reply to
 * INFO nowait, and replaces *link. */
static redisReply *ask_state(const struct hf_tool *tool, const struct node *node, redisContext **link,
                             const char *command, redisReply **brief)
{
    uint64_t end_ms = hf_tool_now_ms() + INFO_TIMEOUT_S * UINT64_C(1000);
    redisContext *second = NULL;
    void *reply = NULL;
    char why[512];
    int is_sent = 0;

    redisAppendCommand(*link, command);
    while (!is_sent)
        if (redisBufferWrite(*link, &is_sent) != REDIS_OK)
            return NULL;
    while (!has_reply_soon(*link)) {
        redisReply *info;
        bool is_known;

        second = second ? second : hf_tool_connect(tool, node->address, ANSWER_TIMEOUT_MS, why, sizeof why);
        info = second ? redisCommand(second, "INFO nowait") : NULL;
        is_known = info && info->type == REDIS_REPLY_STRING && hf_info_field(info, "raft_state").len != 0;
        if (is_known && (hf_info_number(info, "stalled_seconds") != 0 || hf_tool_now_ms() >= end_ms)) {
            freeReplyObject(*brief);
            *brief = info;
            redisFree(*link);
            *link = second;
            redisSetTimeout(second, (struct timeval){.tv_sec = STALL_LIST_TIMEOUT_S});
            return NULL;
        }
        freeReplyObject(info);
        if (!is_known)
            break;
    }
    redisFree(second);
    return redisGetReply(*link, &reply) == REDIS_OK ? reply : NULL;
}

static bool is_of_a_node(const redisReply *info, const char *address, char *why, size_t why_size)
{
    if (info->type == REDIS_REPLY_STRING && hf_info_field(info, "raft_state").len != 0)
        return hf_info_check_release(info, address, why, why_size);
    snprintf(why, why_size, "%s: %s", address, hf_info_problem(info));
    return false;
}

static redisReply *ask(const struct hf_tool *tool, struct survey *s, struct node *node)
{
    char why[512];
    redisContext *link = hf_tool_connect(tool, node->address, ANSWER_TIMEOUT_MS, why, sizeof why);
    redisReply *info = NULL, *brief = NULL;

    if (!link) {
        hf_tool_error("%s", why);
        snprintf(node->state, sizeof node->state, "not reached");
        return NULL;
    }
    if (hf_tool_is_alive(tool, link)) {
        redisSetTimeout(link, (struct timeval){.tv_sec = INFO_TIMEOUT_S});
        info = ask_state(tool, node, &link, "INFO", &brief);
        info = info ? info : brief;
    }
    if (!info) {
        hf_tool_error("no answer from %s: %s", node->address, hf_tool_trouble(link));
        snprintf(node->state, sizeof node->state, "no answer");
    } else if (!is_of_a_node(info, node->address, why, sizeof why)) {
        hf_tool_error("%s", why);
        snprintf(node->state, sizeof node->state, "error");
        freeReplyObject(info);
        info = NULL;
    } else {
        node->space = brief ? NULL : ask_state(tool, node, &link, "HF.SPACE 5", &info);
        node->tier_keys = node->space ? ask_state(tool, node, &link, "HF.TIER KEYS", &info) : NULL;
        if (!brief || hf_info_number(info, "shards") > 1)
            ask_for_shards(s, node, link, info);
    }
    redisFree(link);
    return info;
}

static void read_copies(struct node *node, const redisReply *info)
{
    for (unsigned i = 0; i < COPIES_MAX; i++) {
        struct copy *copy = &node->copies[i];
        char name[24];
        struct hf_slice line;

        snprintf(name, sizeof name, "copy%u", i);
        line = hf_info_field(info, name);
        if (line.len == 0)
            break;
        copy->member = part_number(line, "member");
        copy->index = part_number(line, "index");
        copy->done_bytes = part_number(line, "done_bytes");
        copy->total_bytes = part_number(line, "total_bytes");
        copy->bytes_per_second = part_number(line, "bytes_per_second");
        part(line, "direction", copy->direction, sizeof copy->direction);
        part(line, "phase", copy->phase, sizeof copy->phase);
        node->n_copies++;
    }
}

static void read_fault(const redisReply *info, const char *prefix, struct fault *f)
{
    char name[64];

    snprintf(name, sizeof name, "%s_status", prefix);
    hf_info_text(info, name, f->status, sizeof f->status);
    snprintf(name, sizeof name, "%s_reason", prefix);
    hf_info_text(info, name, f->reason, sizeof f->reason);
    snprintf(name, sizeof name, "%s_suspect_from_index", prefix);
    f->from_index = hf_info_number(info, name);
    snprintf(name, sizeof name, "%s_suspect_to_index", prefix);
    f->to_index = hf_info_number(info, name);
    snprintf(name, sizeof name, "%s_detected_time", prefix);
    f->detected_time = hf_info_number(info, name);
    snprintf(name, sizeof name, "%s_resolved_time", prefix);
    f->resolved_time = hf_info_number(info, name);
}

static bool is_fault(const char *status)
{
    return *status && strcmp(status, "ok") != 0 && strcmp(status, "unknown") != 0;
}

/* A node that does not answer here may have reported a fault to another member. */
static void read_reported_faults(struct survey *s, const redisReply *info)
{
    for (struct node *node = s->nodes; node < s->nodes + s->n; node++) {
        struct fault f = {0};
        struct hf_slice line;
        char name[48];
        int n;

        snprintf(name, sizeof name, "integrity_member%" PRIu64, node->id);
        line = hf_info_field(info, name);
        if (node->is_answering || !part(line, "status", f.status, sizeof f.status) || !is_fault(f.status))
            continue;
        f.from_index = part_number(line, "suspect_from_index");
        f.to_index = part_number(line, "suspect_to_index");
        node->fault = f;
        n = snprintf(node->problem, sizeof node->problem, "last reported as %s", f.status);
        if (f.from_index != 0)
            snprintf(node->problem + n, sizeof node->problem - (size_t)n,
                     "; answers from index %" PRIu64 " to %" PRIu64 " may have been wrong", f.from_index, f.to_index);
    }
}

/* A member that is down may have announced its version to another one. */
static void read_reported_versions(struct survey *s, const redisReply *info)
{
    for (struct node *node = s->nodes; node < s->nodes + s->n; node++) {
        char name[40];

        snprintf(name, sizeof name, "member%" PRIu64, node->id);
        if (!*node->sqlite_version)
            part(hf_info_field(info, name), "sqlite_version", node->sqlite_version, sizeof node->sqlite_version);
    }
}

static void read_stall(struct node *node, const redisReply *info)
{
    struct stall *s = &node->stall;
    size_t n = strlen(node->problem);

    s->index = hf_info_number(info, "stalled_index");
    s->command = hf_info_number(info, "stalled_command");
    s->seconds = hf_info_number(info, "stalled_seconds");
    s->starts = hf_info_number(info, "stalled_starts");
    hf_info_text(info, "stalled_commands", s->commands, sizeof s->commands);
    hf_info_text(info, "stalled_user", s->user, sizeof s->user);
    if (s->index != 0)
        snprintf(node->problem + n, sizeof node->problem - n, " (command %" PRIu64 ": %s; user %s)", s->command,
                 s->commands, s->user);
    else if (n == 0 && strncmp(info->str, "# Nowait", strlen("# Nowait")) == 0)
        snprintf(node->problem, sizeof node->problem, "a read has waited %d s for earlier commands", INFO_TIMEOUT_S);
}

static void read_info(struct node *node, const redisReply *info)
{
    node->is_answering = true;
    hf_info_text(info, "raft_state", node->state, sizeof node->state);
    hf_info_text(info, "raft_cluster_id", node->cluster_id, sizeof node->cluster_id);
    hf_info_text(info, "holdfast_version", node->version, sizeof node->version);
    hf_info_text(info, "sqlite_version", node->sqlite_version, sizeof node->sqlite_version);
    node->shard = hf_info_number(info, "shard");
    node->id = hf_info_number(info, "raft_node_id");
    node->term = hf_info_number(info, "raft_term");
    node->leader_id = hf_info_number(info, "raft_leader_id");
    node->commit_index = hf_info_number(info, "raft_commit_index");
    node->applied_index = hf_info_number(info, "raft_applied_index");
    node->clients = hf_info_number(info, "connected_clients");
    node->rss_bytes = hf_info_number(info, "used_memory_rss");
    node->uptime_s = hf_info_number(info, "uptime_in_seconds");
    hf_info_text(info, "member_address", node->peer_address, sizeof node->peer_address);
    hf_info_text(info, "member_name", node->name, sizeof node->name);
    hf_info_text(info, "member_zone", node->zone, sizeof node->zone);
    hf_info_text(info, "member_role", node->member_role, sizeof node->member_role);
    if (hf_info_number(info, "member_spare"))
        snprintf(node->member_role, sizeof node->member_role, "spare");
    hf_info_text(info, "raft_problem", node->problem, sizeof node->problem);
    hf_info_text(info, "raft_warning", node->warning, sizeof node->warning);
    for (unsigned i = 0; i < REFUSALS_MAX; i++) {
        char field[32];

        snprintf(field, sizeof field, "raft_refusal%u", i);
        hf_info_text(info, field, node->refusals[i], sizeof node->refusals[i]);
    }
    hf_info_text(info, "integrity_last_summary", node->last_summary, sizeof node->last_summary);
    hf_info_text(info, "archive_node_error", node->archive_error, sizeof node->archive_error);
    read_fault(info, "integrity", &node->fault);
    read_fault(info, "integrity_last", &node->last_fault);
    node->n_repairs = hf_info_number(info, "integrity_state_repairs") + hf_info_number(info, "integrity_rejoins");
    node->journal_bytes = hf_info_number(info, "journal_bytes");
    node->journal_bytes_max = hf_info_number(info, "journal_bytes_max");
    node->level = hf_info_number(info, "feature_level");
    node->level_max = hf_info_number(info, "feature_level_max");
    node->level_supported = hf_info_number(info, "feature_level_supported");
    node->is_held = hf_info_number(info, "upgrade_held") != 0;
    if (!hf_parse_int64(hf_info_field(info, "clock_ahead_ms"), &node->clock_ahead_ms))
        node->clock_ahead_ms = 0;
    read_copies(node, info);
    read_stall(node, info);
}

/* The default node is down: its cluster is found through another node. */
static void add_neighbour(struct hf_tool *tool, struct survey *s)
{
    redisContext *link = hf_tool_find_neighbour(tool);

    if (!link)
        return;
    redisFree(link);
    add_address(s, tool->neighbour);
}

static void survey_nodes(struct hf_tool *tool, struct survey *s)
{
    redisReply *infos[NODES_MAX] = {0};

    for (uint32_t i = 0; i < s->n && !is_complete(tool, s, i); i++) {
        struct node *node = &s->nodes[i];

        infos[i] = ask(tool, s, node);
        if (i == 0 && !infos[i] && s->is_first && tool->is_default)
            add_neighbour(tool, s);
        if (!infos[i])
            continue;
        read_info(node, infos[i]);
        follow(s, infos[i]);
        add_members(s, infos[i], true);
        /* The same node under another name. */
        for (uint32_t k = 0; k < i; k++)
            if (s->nodes[k].is_answering && s->nodes[k].id == node->id &&
                strcmp(s->nodes[k].cluster_id, node->cluster_id) == 0)
                node->is_duplicate = true;
        if (!node->is_duplicate && strcmp(node->state, "leader") == 0 && (!s->leader || s->leader->term < node->term))
            s->leader = node;
        if (!s->info || s->leader == node)
            s->info = infos[i];
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (infos[i]) {
            add_members(s, infos[i], false);
            read_reported_faults(s, infos[i]);
            read_reported_versions(s, infos[i]);
            if (infos[i] != s->info)
                freeReplyObject(infos[i]);
        }
    }
    hf_names_reset();
    for (uint32_t i = 0; i < s->n; i++)
        hf_names_set(s->nodes[i].id, s->nodes[i].name);
    for (uint32_t i = 0; i < s->n && s->leader; i++)
        if (s->nodes[i].is_answering && s->nodes[i].applied_index < s->leader->commit_index)
            s->nodes[i].lag = s->leader->commit_index - s->nodes[i].applied_index;
    /* In order of ids; addresses that gave no id come last. */
    for (uint32_t i = 1; i < s->n; i++) {
        for (uint32_t k = i; k > 0 && s->nodes[k].id - 1 < s->nodes[k - 1].id - 1; k--) {
            struct node swap = s->nodes[k];
            bool was_leader = s->leader == &s->nodes[k], was_previous = s->leader == &s->nodes[k - 1];

            s->nodes[k] = s->nodes[k - 1];
            s->nodes[k - 1] = swap;
            if (was_leader)
                s->leader = &s->nodes[k - 1];
            else if (was_previous)
                s->leader = &s->nodes[k];
        }
    }
}

/* ---- printing ----------------------------------------------------------------------------------------- */

static void format_duration(char *out, size_t cap, uint64_t s)
{
    if (s < 120)
        snprintf(out, cap, "%" PRIu64 " s", s);
    else if (s < 7200)
        snprintf(out, cap, "%" PRIu64 " min", s / 60);
    else if (s < 172800)
        snprintf(out, cap, "%" PRIu64 " h", s / 3600);
    else
        snprintf(out, cap, "%" PRIu64 " d", s / 86400);
}

/* A learner follows as well, but does not count; that is what matters of it. */
static const char *role_of(const struct node *node)
{
    bool is_plain = strcmp(node->state, "follower") == 0 && *node->member_role;

    return is_plain && strcmp(node->member_role, "voter") != 0 ? node->member_role : node->state;
}

/* What to call it by: a member that nobody knows a client address of has one for its peers. */
static const char *address_of(const struct node *node, char *out, size_t cap)
{
    snprintf(out, cap, "%s%s", *node->address ? "" : "(peer port) ",
             *node->address ? node->address : node->peer_address);
    return out;
}

static void put_node(struct hf_buf *table, const struct node *node)
{
    char address[300], id[24] = "?", up[32], journal[32], limit[32];

    if (node->id)
        snprintf(id, sizeof id, "%" PRIu64, node->id);
    hf_buf_printf(table, "%s\t%s\t%s\t", id, *node->name ? node->name : "-", address_of(node, address, sizeof address));
    if (!node->is_answering) {
        hf_buf_printf(table, "%s\t-\t-\t-\t-\t-\t-\t-\t-", node->state);
        return;
    }
    hf_tool_format_bytes(journal, sizeof journal, node->journal_bytes);
    hf_tool_format_bytes(limit, sizeof limit, node->journal_bytes_max);
    format_duration(up, sizeof up, node->uptime_s);
    hf_buf_printf(table,
                  "%s\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 " MB\t%s of %s\t%s",
                  role_of(node), node->term, node->commit_index, node->applied_index, node->lag, node->clients,
                  (node->rss_bytes + (1u << 19)) >> 20, journal, node->journal_bytes_max ? limit : "?", up);
}

static unsigned percent_of(const struct copy *copy)
{
    return copy->total_bytes ? (unsigned)(copy->done_bytes * 100 / copy->total_bytes) : 0;
}

/* A copy between two nodes that both answer is told by its receiver: it knows what has arrived. */
static bool is_told_by_receiver(const struct survey *s, const struct node *sender, const struct copy *copy)
{
    for (uint32_t i = 0; i < s->n; i++) {
        const struct node *node = &s->nodes[i];

        if (!node->is_answering || node->is_duplicate || node->id != copy->member)
            continue;
        for (uint32_t k = 0; k < node->n_copies; k++)
            if (strcmp(node->copies[k].direction, "in") == 0 && node->copies[k].member == sender->id)
                return true;
    }
    return false;
}

static void print_copies(const struct survey *s)
{
    for (uint32_t i = 0; i < s->n; i++) {
        const struct node *node = &s->nodes[i];

        for (uint32_t k = 0; k < node->n_copies && !node->is_duplicate; k++) {
            const struct copy *copy = &node->copies[k];
            bool is_out = strcmp(copy->direction, "out") == 0;
            char done[32], total[32];

            if (is_out && is_told_by_receiver(s, node, copy))
                continue;
            hf_tool_format_bytes(done, sizeof done, copy->done_bytes);
            hf_tool_format_bytes(total, sizeof total, copy->total_bytes);
            printf("copy of the state from node %s to node %s: %s, %u %%, %s of %s, %.1f MB/s\n",
                   HF_NODE_LABEL(is_out ? node->id : copy->member), HF_NODE_LABEL(is_out ? copy->member : node->id),
                   copy->phase, percent_of(copy), done, total, (double)copy->bytes_per_second / 1e6);
        }
    }
}

static void print_last_fault(const struct node *node)
{
    time_t when = (time_t)node->last_fault.resolved_time;
    char date[32] = "";
    struct tm tm;

    if (node->is_duplicate || !*node->last_summary)
        return;
    if (gmtime_r(&when, &tm))
        strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%SZ", &tm);
    printf("note: node %s, resolved at %s: %s; automatic repairs of this node: %" PRIu64 "\n", HF_NODE_LABEL(node->id),
           date, node->last_summary, node->n_repairs);
}

static uint64_t info_number(const struct survey *s, const char *name)
{
    return s->info ? hf_info_number(s->info, name) : 0;
}

static uint64_t sql_bytes(const struct survey *s)
{
    return info_number(s, "sql_database_bytes") + info_number(s, "tenants_sql_bytes");
}

static void print_sql(const struct survey *s)
{
    uint64_t bytes = sql_bytes(s), n_writes = info_number(s, "sql_write_queue");
    char size[24];

    if (bytes == 0)
        return;
    hf_tool_format_bytes(size, sizeof size, bytes);
    printf("SQL tables: %s", size);
    if (info_number(s, "sql_write_transactions") != 0)
        printf("; an open transaction holds the writer");
    if (n_writes != 0)
        printf("; writes in progress or waiting: %" PRIu64, n_writes);
    printf("\n");
    if (info_number(s, "sql_index_faults") != 0)
        printf("warning: SQL databases with duplicates in a unique index, or with an unusable index: %" PRIu64
               "; holdfast check names them\n",
               info_number(s, "sql_index_faults"));
}

/* Only the leader counts them. */
static void print_timers(const struct survey *s)
{
    uint64_t n_pending = info_number(s, "timers_pending"), n_failing = info_number(s, "timers_failing");
    uint64_t n_held = info_number(s, "timers_held");
    const char *held_scope = info_number(s, "timers_held_in_tenants") != 0 ? " --all" : "";

    if (n_pending != 0)
        printf("timers: %" PRIu64 " pending\n", n_pending);
    if (n_held != 0)
        printf("warning: held timers: %" PRIu64 "; they do not fire until you run holdfast timer resume%s\n", n_held,
               held_scope);
    if (n_failing != 0)
        printf("warning: failing timers: %" PRIu64 "; holdfast timer list --state failing%s shows their errors\n",
               n_failing, info_number(s, "timers_failing_in_tenants") != 0 ? " --all" : "");
}

static void print_tenants(const struct survey *s)
{
    uint64_t n = info_number(s, "tenants"), n_here = info_number(s, "tenants_in_shard");
    char size[24], garbage[24];

    if (n == 0)
        return;
    hf_tool_format_bytes(size, sizeof size, info_number(s, "tenants_bytes"));
    hf_tool_format_bytes(garbage, sizeof garbage, info_number(s, "tenants_garbage_bytes"));
    printf("tenants: %" PRIu64, n_here);
    if (n_here < n)
        printf(" of %" PRIu64, n);
    printf(", with %s", size);
    if (info_number(s, "tenants_garbage_bytes") != 0)
        printf("; %s more are being deleted", garbage);
    printf("\n");
    if (info_number(s, "apply_steps") == 0)
        printf("note: one request of a tenant can stop its shard for minutes, until the upgrade is finalized\n");
    if (info_number(s, "tenants_near_limit") != 0)
        printf("warning: tenants at or near their size limit: %" PRIu64 "; holdfast tenant list shows the sizes\n",
               info_number(s, "tenants_near_limit"));
}

static json_t *tenants_json(const struct survey *s)
{
    static const char *const fields[] = {"tenants_in_shard",     "tenants_keys",          "tenants_bytes",
                                         "tenants_staged_bytes", "tenants_garbage_bytes", "tenants_near_limit"};
    json_t *json = HF_JSON_OBJECT(JSON("count", info_number(s, "tenants")));

    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        HF_JSON_ADD(json, JSON(fields[i] + strlen("tenants_"), info_number(s, fields[i])));
    return json;
}

/* The reply of the leader, or else of the first node that has one. */
static const redisReply *tier_keys_of(const struct survey *s)
{
    const redisReply *keys = s->leader ? s->leader->tier_keys : NULL;

    for (uint32_t i = 0; i < s->n && !keys; i++)
        keys = s->nodes[i].tier_keys;
    return keys;
}

static const redisReply *space_of(const struct survey *s)
{
    for (uint32_t i = 0; s->leader == NULL && i < s->n; i++)
        if (s->nodes[i].space != NULL)
            return s->nodes[i].space;
    return s->leader != NULL ? s->leader->space : NULL;
}

struct zones {
    char critical[80], preferred[1100], note[256];
};

static struct zones read_zones(const struct survey *s)
{
    struct zones z = {0};

    if (s->info) {
        hf_info_text(s->info, "critical_zone", z.critical, sizeof z.critical);
        hf_info_text(s->info, "leader_zones", z.preferred, sizeof z.preferred);
        hf_info_text(s->info, "leader_zones_note", z.note, sizeof z.note);
    }
    return z;
}

static void print_zones(const struct survey *s)
{
    struct zones z = read_zones(s);

    if (*z.critical)
        printf(HF_CRITICAL_ZONE_WARNING, z.critical);
    if (*z.note)
        printf("note: the leader is not in the first of leader-zones (%s): %s\n", z.preferred, z.note);
}

/* For a cluster of one shard. */
static void report_site(const struct survey *s, json_t *json)
{
    struct hf_site_status site = {0};

    hf_site_add(&site, s->leader ? s->info : NULL);
    hf_site_report(&site, json);
}

/* Returns a held node of the newest release, or NULL. A node of the previous release reports no hold at its own level,
 * and a follower that lags may report one that has ended. */
static const struct node *find_held(const struct survey *s)
{
    const struct node *held = NULL;

    for (const struct node *node = s->nodes; node < s->nodes + s->n; node++)
        if (node->is_held && (!s->leader || node->level == s->leader->level) &&
            (!held || node->level_supported > held->level_supported))
            held = node;
    return held;
}

/* Scripts search the output for "feature level N", so this line avoids those words. */
static void print_hold(const struct survey *s)
{
    const struct node *held = find_held(s);
    uint32_t n_nodes = 0, n_upgraded = 0;

    if (!held)
        return;
    for (const struct node *node = s->nodes; node < s->nodes + s->n; node++) {
        n_nodes += !node->is_duplicate;
        n_upgraded += !node->is_duplicate && node->level_supported >= held->level_supported;
    }
    printf("upgrade: held at level %" PRIu64 "; %" PRIu32 " of %" PRIu32 " nodes support level %" PRIu64
           "; holdfast upgrade finalize ends the hold\n",
           held->level, n_upgraded, n_nodes, held->level_supported);
}

static void print_connections(const struct node *node)
{
    for (unsigned i = 0; i < REFUSALS_MAX && *node->refusals[i]; i++)
        printf("warning: node %s: %s\n", HF_NODE_LABEL(node->id), node->refusals[i]);
}

static void print_table(const struct survey *s)
{
    uint32_t n_answering = 0, n_nodes = 0;
    struct hf_buf table = {0};
    bool has_zones = false;

    for (uint32_t i = 0; i < s->n; i++)
        has_zones = has_zones || (!s->nodes[i].is_duplicate && *s->nodes[i].zone);
    if (info_number(s, "raft_drill") != 0)
        printf("DRILL: these nodes are copies. They have no archive, and only read the tier.\n");
    hf_buf_printf(
        &table,
        ">NODE\tNAME\tADDRESS\tROLE       \t> TERM\t>     COMMIT\t>    APPLIED\t>    LAG\t>CLIENTS\t> MEMORY\t"
        "JOURNAL            \t>     UP\t> SQLITE%s\n",
        has_zones ? "\tZONE" : "");
    for (uint32_t i = 0; i < s->n; i++) {
        if (s->nodes[i].is_duplicate)
            continue;
        n_nodes++;
        n_answering += s->nodes[i].is_answering;
        put_node(&table, &s->nodes[i]);
        hf_buf_printf(&table, "\t%s", *s->nodes[i].sqlite_version ? s->nodes[i].sqlite_version : "-");
        if (has_zones)
            hf_buf_printf(&table, "\t%s", *s->nodes[i].zone ? s->nodes[i].zone : "-");
        hf_buf_put_u8(&table, '\n');
    }
    hf_table_print(&table);
    printf("\n");
    print_copies(s);
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate && *s->nodes[i].problem)
            printf("node %s: %s\n", HF_NODE_LABEL(s->nodes[i].id), s->nodes[i].problem);
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate && *s->nodes[i].warning)
            printf("warning: node %s: %s\n", HF_NODE_LABEL(s->nodes[i].id), s->nodes[i].warning);
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate)
            print_connections(&s->nodes[i]);
    print_zones(s);
    if (s->is_first)
        report_site(s, NULL);
    print_sql(s);
    print_tenants(s);
    print_timers(s);
    hf_space_print_summary(space_of(s));
    hf_lost_triggers_print(space_of(s));
    hf_follow_print_summary(s->info);
    hf_archive_print_summary(s->info);
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate && *s->nodes[i].archive_error)
            printf("warning: node %s cannot use the archive: %s\n", HF_NODE_LABEL(s->nodes[i].id),
                   s->nodes[i].archive_error);
    hf_tier_status_print(tier_keys_of(s));
    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate)
            hf_tier_status_print_node(s->nodes[i].id, s->nodes[i].tier_keys, tier_keys_of(s));
    for (uint32_t i = 0; i < s->n; i++)
        print_last_fault(&s->nodes[i]);
    for (uint32_t i = 0; i < s->n; i++) {
        int64_t ms = s->nodes[i].clock_ahead_ms;

        if (!s->nodes[i].is_duplicate && (ms > CLOCK_FAR_MS || ms < -CLOCK_FAR_MS))
            printf("warning: the wall clock of node %s is %.1f s %s the others': check its time service\n",
                   HF_NODE_LABEL(s->nodes[i].id), (double)(ms < 0 ? -ms : ms) / 1000, ms < 0 ? "behind" : "ahead of");
    }
    print_hold(s);
    printf("%" PRIu32 " of %" PRIu32 " nodes answer; ", n_answering, n_nodes);
    if (s->leader)
        printf("node %" PRIu64 " leads; feature level %" PRIu64 ".\n", s->leader->id, s->leader->level);
    else
        printf("none of them leads.\n");
}

static json_t *copy_json(const struct copy *c)
{
    return HF_JSON_OBJECT(JSON("member", c->member), JSON("direction", c->direction), JSON("phase", c->phase),
                          JSON("index", c->index), JSON("done_bytes", c->done_bytes),
                          JSON("total_bytes", c->total_bytes), JSON("percent", percent_of(c)),
                          JSON("bytes_per_second", c->bytes_per_second));
}

static json_t *fault_json(const struct fault *f)
{
    if (!is_fault(f->status))
        return json_null();
    return HF_JSON_OBJECT(JSON("kind", f->status), JSON("reason", f->reason), JSON("suspect_from_index", f->from_index),
                          JSON("suspect_to_index", f->to_index), JSON("detected_time", f->detected_time),
                          JSON("resolved_time", f->resolved_time));
}

static json_t *stall_json(const struct stall *s)
{
    return HF_JSON_OBJECT(JSON("index", s->index), JSON("command", s->command), JSON("commands", s->commands),
                          JSON("user", s->user), JSON("seconds", s->seconds), JSON("starts", s->starts));
}

/* Adds what only a node that answers can report. */
static void add_answer(json_t *json, const struct node *n)
{
    json_t *refusals = json_array(), *copies = json_array();

    for (unsigned i = 0; i < REFUSALS_MAX && *n->refusals[i]; i++)
        json_array_append_new(refusals, hf_json_text(n->refusals[i]));
    for (uint32_t i = 0; i < n->n_copies; i++)
        json_array_append_new(copies, copy_json(&n->copies[i]));
    HF_JSON_ADD(json, JSON("version", n->version), JSON("cluster_id", n->cluster_id), JSON("term", n->term),
                JSON("leader_id", n->leader_id), JSON("commit_index", n->commit_index),
                JSON("applied_index", n->applied_index), JSON("lag", n->lag), JSON("clients", n->clients),
                JSON("rss_bytes", n->rss_bytes), JSON("uptime_s", n->uptime_s), JSON("member_role", n->member_role),
                JSON("journal_bytes", n->journal_bytes), JSON("journal_bytes_max", n->journal_bytes_max),
                JSON("level", n->level), JSON("level_max", n->level_max), JSON("level_supported", n->level_supported),
                JSON("clock_ahead_ms", n->clock_ahead_ms), JSON("problem", n->problem), JSON("warning", n->warning),
                JSON("archive_error", n->archive_error));
    hf_tier_status_add_node_json(json, n->tier_keys);
    HF_JSON_ADD(json, JSON("refusals", refusals), JSON("copies", copies),
                JSON_OR_NULL(n->stall.index != 0, "stalled", stall_json(&n->stall)), JSON("repairs", n->n_repairs),
                JSON("last_fault", fault_json(&n->last_fault)));
}

static json_t *node_json(const struct node *n)
{
    json_t *json =
        HF_JSON_OBJECT(JSON("id", n->id), JSON("address", n->address), JSON("peer_address", n->peer_address),
                       JSON("name", n->name), JSON("zone", n->zone), JSON("sqlite_version", n->sqlite_version),
                       JSON_FLAG("answers", n->is_answering), JSON("role", n->state));

    if (n->is_answering)
        add_answer(json, n);
    return HF_JSON_ADD(json, JSON("fault", fault_json(&n->fault)));
}

static json_t *add_json(json_t *json, const struct survey *s)
{
    struct zones zones = read_zones(s);
    json_t *nodes = json_array(),
           *sql = HF_JSON_OBJECT(JSON("database_bytes", sql_bytes(s)),
                                 JSON("write_queue", info_number(s, "sql_write_queue")),
                                 JSON("write_transactions", info_number(s, "sql_write_transactions")));

    for (uint32_t i = 0; i < s->n; i++)
        if (!s->nodes[i].is_duplicate)
            json_array_append_new(nodes, node_json(&s->nodes[i]));
    HF_JSON_ADD(json, JSON("leader_id", s->leader ? s->leader->id : 0),
                JSON("sql_index_faults", info_number(s, "sql_index_faults")), JSON_FLAG("upgrade_held", find_held(s)),
                JSON_FLAG("drill", info_number(s, "raft_drill") != 0), JSON("critical_zone", zones.critical),
                JSON("leader_zones", zones.preferred), JSON("leader_zones_note", zones.note), JSON("nodes", nodes),
                JSON("sql", sql), JSON("following", hf_follow_json(s->info)),
                JSON("space", hf_space_json(space_of(s))));
    HF_JSON_ADD(json, JSON("timers", HF_JSON_OBJECT(JSON("pending", info_number(s, "timers_pending")),
                                                    JSON("failing", info_number(s, "timers_failing")),
                                                    JSON("held", info_number(s, "timers_held")))));
    hf_lost_triggers_add_json(json, space_of(s));
    return HF_JSON_ADD(json, JSON_IF(info_number(s, "tenants") != 0, "tenants", tenants_json(s)),
                       JSON("tier_keys", hf_tier_status_json(tier_keys_of(s))),
                       JSON_OR_NULL(s->info, "archive", hf_archive_json(s->info)));
}

/* ---- the result --------------------------------------------------------------------------------------- */

static int exit_code_of(const struct survey *s)
{
    uint32_t n_answering = 0, n_nodes = 0;
    bool has_problem = false;

    for (uint32_t i = 0; i < s->n; i++) {
        n_nodes += !s->nodes[i].is_duplicate;
        n_answering += !s->nodes[i].is_duplicate && s->nodes[i].is_answering;
        has_problem = has_problem || (!s->nodes[i].is_duplicate && *s->nodes[i].problem);
        has_problem = has_problem || *hf_tier_status_error(s->nodes[i].tier_keys);
    }
    if (n_answering == 0)
        return HF_TOOL_NO_SERVER;
    has_problem = has_problem || (s->info && hf_info_number(s->info, "archive_diverged") != 0);
    return s->leader && n_answering == n_nodes && !has_problem ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static void free_survey(struct survey *s)
{
    freeReplyObject(s->info);
    for (uint32_t i = 0; i < s->n; i++) {
        freeReplyObject(s->nodes[i].space);
        freeReplyObject(s->nodes[i].tier_keys);
    }
    hf_free(s->listing);
    hf_free(s);
}

static struct survey *survey_shard(struct hf_tool *tool, const struct survey *first, const struct hf_listing *l,
                                   uint32_t k)
{
    struct survey *s = hf_calloc(1, sizeof *s);

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->shard == k && (n->is_connected || l->shards[k].state == HF_LISTED_UNREACHABLE) && *n->address)
            add_address(s, n->address);
    for (uint32_t i = 0; s->n == 0 && i < first->n; i++)
        if (first->nodes[i].is_answering && first->nodes[i].shard == k)
            add_address(s, first->nodes[i].address);
    survey_nodes(tool, s);
    return s;
}

/* In JSON, the top level describes shard 0, as it does without shards. */
static int report_shards(struct hf_tool *tool, struct survey *first, json_t *json)
{
    struct hf_shard_view view;
    struct hf_site_status site = {0};
    json_t *shards = json ? json_array() : NULL;
    uint64_t lowest_held_level = UINT64_MAX, highest_level = 0;
    bool is_healthy = true;

    hf_shard_view_sample(&view, tool, first->lister, first->listing);
    first->listing = NULL;
    for (uint32_t k = 0; k < view.now->n_shards; k++) {
        struct survey *s = view.now->n_shards > 1 ? survey_shard(tool, first, view.now, k) : first;
        const struct node *held = find_held(s);
        int code = exit_code_of(s);

        is_healthy &= code == HF_TOOL_OK;
        hf_site_add(&site, s->leader && s != first ? s->info : NULL);
        if (held && held->level < lowest_held_level)
            lowest_held_level = held->level;
        if (s->leader && s->leader->level > highest_level)
            highest_level = s->leader->level;
        if (json) {
            if (k == 0)
                add_json(json, s);
            json_array_append_new(shards, HF_JSON_ADD(hf_shard_view_shard_json(&view, k),
                                                      JSON_FLAG("healthy", code == HF_TOOL_OK),
                                                      JSON("status", add_json(json_object(), s))));
        } else {
            if (s != first)
                printf("shard %" PRIu32 "%s\n", k, code == HF_TOOL_NO_SERVER ? ": no node answers" : "");
            if (code != HF_TOOL_NO_SERVER)
                print_table(s);
            printf("\n");
        }
        if (s != first)
            free_survey(s);
    }
    if (json) {
        hf_shard_view_add_json(&view, HF_JSON_ADD(json, JSON("shards", shards)));
    } else {
        hf_shard_view_print(&view);
        if (highest_level > lowest_held_level)
            printf("warning: the upgrade is finalized in only some shards; run holdfast upgrade finalize again\n");
    }
    hf_site_report(&site, json);
    hf_shard_view_free(&view);
    return is_healthy ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static bool uses_shards(const struct hf_listing *l)
{
    for (uint32_t i = 0; l && i < l->n_nodes; i++)
        if (l->nodes[i].role == HF_LISTED_IDLE || l->nodes[i].role == HF_LISTED_ASSIGNED)
            return true;
    return l && (l->n_shards > 1 || l->is_splitting || hf_listing_has_staged(l));
}

static int report(struct hf_tool *tool, struct survey *s, json_t *json)
{
    int code = exit_code_of(s);

    if (uses_shards(s->listing))
        return report_shards(tool, s, json);
    if (json)
        add_json(json, s);
    else if (code != HF_TOOL_NO_SERVER)
        print_table(s);
    if (s->n_shards > 1)
        return hf_tool_fail(HF_TOOL_FAILED,
                            "no node has answered HF.SHARD LIST, so this does not cover all %" PRIu64 " shards",
                            s->n_shards);
    return code;
}

static void print_help(void)
{
    printf(
        "usage: holdfast status [options]\n\n"
        "Queries the given nodes and all members that they know. LAG is the number of committed log entries\n"
        "that a node has not applied yet. JOURNAL is the size of the journal and its limit. The lines below the\n"
        "table report state transfers to lagging members, problems that keep a node from serving, what the archive\n"
        "can restore, and damage or divergence, with the log indexes at which the node may have returned wrong\n"
        "results. The exit status is 0 if there is a leader and every member answers without a problem, 3 if no\n"
        "node answers, and 1 otherwise. Warnings, resolved faults and a held upgrade do not affect it.\n"
        "It is also 1 if the archive has writes that the cluster lacks, or a node lacks a key of the tier.\n\n"
        "With several shards, there is such a table for each, and the exit status covers all of them. A last table\n"
        "has the slots, size, rates and nodes of each shard, and is followed by the idle nodes and current moves.\n\n"
        "%s",
        hf_tool_options_help);
}

int hf_tool_status(struct hf_tool *tool, int argc, char **argv)
{
    struct survey *s;
    json_t *json;
    int code;

    if (!hf_options_parse(tool, NULL, argc, argv, print_help, NULL, 0, &code))
        return code;
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    s = hf_calloc(1, sizeof *s);
    s->is_first = true;
    for (uint32_t i = 0; i < tool->n_servers; i++)
        add_address(s, tool->servers[i]);
    survey_nodes(tool, s);
    json = tool->style == HF_TOOL_JSON ? json_object() : NULL;
    code = report(tool, s, json);
    if (json && s->n_shards <= 1)
        report_site(s, json);
    if (json)
        hf_json_print(json);
    free_survey(s);
    return code;
}
