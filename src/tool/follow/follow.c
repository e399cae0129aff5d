/* follow.c: starts the threads of each shard, shows the progress, and watches the source for
 * failovers and resharding. See follow.h. */
#include "follow/shard.h"

#include "base/mem.h"
#include "follow/apply_link.h"
#include "local/local.h"
#include "tool/json.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#define TICK_MS         20
#define SHARDS_MS       1000u /* between two queries of the source */
#define TERMINAL_MS     250u  /* between two reports of the progress */
#define JSON_MS         1000u
#define LINE_MS         5000u
#define CONNECT_MS      5000u /* a receiver that is connecting cannot be stopped */
#define FAILOVER_ADVICE "name the new primary with FAILOVER TO HOST PORT"
#define CAUGHT_UP_BYTES (1u << 20) /* a cut-over applies this much well within a second */

struct move {
    struct hf_tool *tool;
    struct hf_upstream source;
    struct hf_tool login;
    struct follow_options options;
    struct hf_upstream_shards found;
    struct follow_shard *shards;
    size_t n, n_running;
    atomic_bool is_stopping;

    bool is_terminal, has_caught_up;
    uint64_t shown_ms, shown_commands;

    uint64_t watched_offset;
    bool is_refusal_shown; /* of FAILOVER ABORT */
};

/* ---- progress -------------------------------------------------------------------------------------------- */

/* Of all shards, the earliest applies. */
enum stage { STAGE_CONNECTING, STAGE_RECEIVING, STAGE_LOADING, STAGE_FOLLOWING };

struct progress {
    enum stage stage;
    uint64_t received_bytes, snapshot_bytes, loaded_bytes, n_keys, lag_bytes, n_commands;
};

static struct progress measure(const struct move *m)
{
    struct progress p = {.stage = STAGE_FOLLOWING};

    for (size_t i = 0; i < m->n; i++) {
        const struct follow_shard *shard = &m->shards[i];
        bool is_streaming = shard->is_streaming;
        uint64_t offset = shard->offset;
        struct follow_reception r = follow_receiver_status(shard->receiver);
        enum stage stage = STAGE_LOADING;

        if (r.link != FOLLOW_LINK_STREAM)
            stage = r.link == FOLLOW_LINK_SNAPSHOT ? STAGE_RECEIVING : STAGE_CONNECTING;
        else if (is_streaming && !r.has_snapshot)
            stage = STAGE_FOLLOWING;
        p.stage = stage < p.stage ? stage : p.stage;
        p.lag_bytes += stage == STAGE_FOLLOWING && r.offset > offset ? r.offset - offset : 0;
        p.received_bytes += r.snapshot_bytes;
        p.snapshot_bytes += shard->snapshot_bytes;
        p.loaded_bytes += shard->loaded_bytes;
        p.n_keys += shard->n_keys;
        p.n_commands += shard->n_commands;
    }
    return p;
}

static void print_line(const struct move *m, const struct progress *p, uint64_t commands_per_s)
{
    char size[32], line[128];

    if (p->stage == STAGE_CONNECTING) {
        snprintf(line, sizeof line, "connecting to the source");
    } else if (p->stage == STAGE_RECEIVING) {
        hf_tool_format_bytes(size, sizeof size, p->received_bytes);
        snprintf(line, sizeof line, "receiving the snapshot: %s", size);
    } else if (p->stage == STAGE_LOADING) {
        hf_tool_format_bytes(size, sizeof size, p->snapshot_bytes);
        snprintf(line, sizeof line, "loading the snapshot: %" PRIu64 "%% of %s, %" PRIu64 " keys",
                 p->snapshot_bytes != 0 ? p->loaded_bytes * 100 / p->snapshot_bytes : 0, size, p->n_keys);
    } else {
        snprintf(line, sizeof line, "following: lag %" PRIu64 " bytes, %" PRIu64 " commands/s", p->lag_bytes,
                 commands_per_s);
    }
    /* The cursor stays at the start of the line, so that a message replaces it. */
    fprintf(stderr, m->is_terminal ? "%s\033[K\r" : "%s\n", line);
}

static void print_json(const struct progress *p)
{
    static const char *const stages[] = {"connecting", "receiving", "loading", "following"};

    hf_json_print(HF_JSON_OBJECT(JSON("stage", stages[p->stage]), JSON("received_bytes", p->received_bytes),
                                 JSON("snapshot_bytes", p->snapshot_bytes), JSON("loaded_bytes", p->loaded_bytes),
                                 JSON("keys", p->n_keys), JSON("commands", p->n_commands),
                                 JSON("lag_bytes", p->lag_bytes)));
}

static void show_progress(struct move *m)
{
    struct progress p = measure(m);
    bool is_json = m->tool->style == HF_TOOL_JSON;
    bool catches_up = !m->has_caught_up && p.stage == STAGE_FOLLOWING && p.lag_bytes <= CAUGHT_UP_BYTES;
    uint64_t elapsed_ms = hf_tool_now_ms() - m->shown_ms;

    m->has_caught_up = catches_up || (m->has_caught_up && p.stage != STAGE_LOADING);
    if (catches_up && !m->options.is_quiet)
        hf_tool_error("the cluster has caught up; --verify and --cut-over can be used while this command runs");
    if (elapsed_ms < (is_json ? JSON_MS : m->is_terminal ? TERMINAL_MS : LINE_MS) && !(is_json && catches_up))
        return;
    if (is_json)
        print_json(&p);
    else if (!m->options.is_quiet)
        print_line(m, &p, (p.n_commands - m->shown_commands) * 1000 / elapsed_ms);
    m->shown_ms += elapsed_ms;
    m->shown_commands = p.n_commands;
}

/* ---- the shards ------------------------------------------------------------------------------------------ */

/* Returns false after a resharding. While no node answers, the receivers report that. */
static bool update_shards(struct move *m)
{
    char why[HF_WHY_BYTES];
    bool is_same;

    if (!hf_upstream_find_shards(&m->source, &m->found, why, sizeof why))
        return true;
    is_same = m->found.n == m->n;
    for (size_t i = 0; is_same && i < m->n; i++)
        is_same = strcmp(m->found.shard[i].name, m->shards[i].source.name) == 0;
    for (size_t i = 0; is_same && i < m->n; i++)
        follow_receiver_redirect(m->shards[i].receiver, m->found.shard[i].server);
    if (!is_same)
        hf_tool_error("slots of the source have moved to another shard; " FOLLOW_RESHARDING_ADVICE);
    return is_same;
}

/* FAILOVER chooses the first replica that has caught up, and a replica cannot decline. It pauses writes, so the source
 * is queried only while its stream is idle. A Redis Cluster has no such command. */
static void watch_failover(struct move *m)
{
    uint64_t before = m->watched_offset;
    char why[HF_WHY_BYTES];
    bool is_stuck;

    m->watched_offset = follow_receiver_status(m->shards[0].receiver).offset;
    is_stuck = m->watched_offset == before && hf_upstream_abort_failover(&m->source, why, sizeof why);
    if (is_stuck && !*why)
        hf_tool_error("aborted a FAILOVER of %s to this tool, which cannot become a primary; " FAILOVER_ADVICE,
                      m->source.server);
    else if (is_stuck && !m->is_refusal_shown)
        hf_tool_error("%s accepts no writes after a FAILOVER to this tool: run FAILOVER ABORT there (%s)",
                      m->source.server, why);
    m->is_refusal_shown = is_stuck && *why;
}

/* The keys of a shard that no longer exists would be neither updated nor deleted. */
static int check_followed_names(const struct move *m)
{
    struct follow_link cluster;
    redisReply *list = follow_link_open(&cluster, m->tool, m->tool->timeout_ms) ? follow_link_list(&cluster) : NULL;
    size_t n_known = 0;

    for (size_t i = 0; list && i < m->found.n; i++)
        n_known += follow_link_find(list, m->found.shard[i].name) != NULL;
    if (list && n_known != list->elements)
        follow_link_fail(&cluster, HF_TOOL_FAILED,
                         "the cluster has an unfinished move from another source, or from before a resharding (see "
                         "`holdfast status`); run `holdfast import --abandon`, and start again with --replace");
    freeReplyObject(list);
    hf_tool_disconnect(&cluster.tool);
    hf_tool_copy(m->tool, &cluster.tool); /* all shards must use this cluster */
    return cluster.exit;
}

static int find_shards(struct move *m)
{
    char why[HF_WHY_BYTES];
    bool is_found = hf_upstream_find_shards(&m->source, &m->found, why, sizeof why);

    if (is_found && hf_upstream_is_settled(&m->source, &m->found, why, sizeof why))
        return check_followed_names(m);
    hf_tool_error("%s", why);
    return is_found ? HF_TOOL_FAILED : HF_TOOL_NO_SERVER;
}

static int start_shard(struct move *m, struct follow_shard *shard, const struct hf_upstream_shard *found)
{
    const struct follow_position *from = NULL;

    *shard = (struct follow_shard){
        .options = &m->options, .source = *found, .is_of_cluster = m->found.is_cluster, .is_stopping = &m->is_stopping};
    shard->applier = follow_open(m->tool, found->name, m->found.is_cluster ? shard->source.slots : NULL);
    if (follow_position(shard->applier)->phase == FOLLOW_STREAMING && !m->options.restarts &&
        follow_resume(shard->applier)) {
        from = follow_position(shard->applier);
        shard->offset = from->offset;
        shard->is_streaming = true;
    }
    if (follow_is_failed(shard->applier))
        return follow_exit(shard->applier) != HF_TOOL_OK ? follow_exit(shard->applier) : HF_TOOL_FAILED;
    shard->receiver = follow_receiver_start(&m->source, found->server, m->options.folder, from, m->options.is_quiet);
    if (!shard->receiver)
        return HF_TOOL_FAILED;
    if (pthread_create(&shard->thread, NULL, follow_shard_run, shard) == 0)
        return HF_TOOL_OK;
    return hf_tool_fail(HF_TOOL_FAILED, "cannot start a thread for %s", found->server);
}

static bool has_any_ended(const struct move *m)
{
    for (size_t i = 0; i < m->n; i++)
        if (m->shards[i].has_ended)
            return true;
    return false;
}

static int supervise(struct move *m)
{
    uint64_t queried_ms = hf_tool_now_ms();

    for (m->shown_ms = queried_ms; !hf_tool_is_stopped() && !has_any_ended(m); poll(NULL, 0, TICK_MS)) {
        show_progress(m);
        if (hf_tool_now_ms() - queried_ms < SHARDS_MS)
            continue;
        if (!m->found.is_cluster)
            watch_failover(m);
        else if (!update_shards(m))
            return HF_TOOL_FAILED;
        queried_ms = hf_tool_now_ms();
    }
    return HF_TOOL_OK;
}

static int finish(struct move *m, int code)
{
    bool is_ended = false, is_held = false;

    m->is_stopping = true;
    if (m->is_terminal && !m->options.is_quiet)
        fprintf(stderr, "\033[K");
    for (size_t i = 0; i < m->n && m->shards[i].applier; i++) {
        struct follow_shard *shard = &m->shards[i];

        if (i < m->n_running)
            pthread_join(shard->thread, NULL);
        if (shard->receiver)
            follow_receiver_stop(shard->receiver);
        code = code != HF_TOOL_OK ? code : shard->exit;
        is_ended = is_ended || follow_is_ended(shard->applier);
        is_held = is_held || follow_position(shard->applier)->phase != FOLLOW_NONE;
        follow_close(shard->applier);
    }
    if (is_ended && !m->options.is_quiet)
        hf_tool_error("the cluster no longer follows %s, after --cut-over or --abandon", m->source.server);
    else if (is_held && !is_ended)
        hf_tool_error("the move is not finished, and keys do not expire; continue with --follow, or end it "
                      "with `holdfast import --abandon`");
    return code;
}

int follow_run(struct hf_tool *tool, const struct hf_upstream *source, const struct follow_options *options)
{
    struct move m = {.tool = tool, .source = *source, .login = *source->login, .options = *options};
    int code = find_shards(&m);

    if (code != HF_TOOL_OK) {
        hf_upstream_free_shards(&m.found);
        return code;
    }
    m.source.login = &m.login;
    m.login.timeout_ms = tool->is_timeout_given ? tool->timeout_ms : CONNECT_MS;
    m.options.folder = hf_tool_tmp_dir(options->folder);
    if (!m.found.is_cluster && !m.options.is_quiet)
        hf_tool_error("warning: a plain FAILOVER at the source can choose this tool, and then fails; " FAILOVER_ADVICE);
    m.is_terminal = isatty(STDERR_FILENO) == 1;
    m.n = m.found.n;
    m.shards = hf_calloc(m.n, sizeof *m.shards);
    hf_commands_init();
    hf_tool_catch_signals();
    while (m.n_running < m.n &&
           (code = start_shard(&m, &m.shards[m.n_running], &m.found.shard[m.n_running])) == HF_TOOL_OK)
        m.n_running++;
    code = finish(&m, code == HF_TOOL_OK ? supervise(&m) : code);
    hf_upstream_free_shards(&m.found);
    hf_free(m.shards);
    return code;
}
