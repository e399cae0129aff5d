/* cut.c: the cut-over. It needs no contact with the tool that follows: it compares the offsets of the source's
 * primaries with the positions in the cluster, and ends the following there.
 *
 * The source is paused with a time limit, so it recovers by itself if this process is killed. Before the following
 * ends, the source is also closed: it then refuses writes until an operator opens it again. */
#include "follow/cut.h"

#include "base/mem.h"
#include "follow/apply_link.h"
#include "follow/source.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define SMALL_LAG_MS   250u   /* writes are paused only when the cluster is at most this far behind */
#define CATCH_UP_MS    5000u  /* after this, the pause is given up */
#define SILENCE_MS     15000u /* a tool that follows writes its position every second */
#define REPORT_MS      2000u
#define PAUSE_MS       "12000"
#define LONG_PAUSE_MS  "31536000000" /* a year; closes a source that does not allow CONFIG SET */
#define NEVER_REPLICAS "1000000"     /* as min-replicas-to-write, it makes every write fail */
#define REPLICAS       "min-replicas-to-write"
#define REPLICAS_LAG   "min-replicas-max-lag" /* 0 disables the former */
#define NUMBER_BYTES   24

struct primary {
    const struct hf_upstream_shard *shard;
    redisContext *link;
    char id[64];
    uint64_t offset;
    uint64_t matched_ms;                                     /* when the position last had this id, or none */
    char run[NUMBER_BYTES];                                  /* of its position in the cluster */
    char replicas[NUMBER_BYTES], replicas_lag[NUMBER_BYTES]; /* the earlier settings; "" = not changed */
    bool is_paused, is_paused_for_long;
};

struct cut {
    const struct hf_upstream *source;
    struct hf_upstream_shards shards;
    struct primary *primaries;
    struct follow_link cluster; /* its `exit` is the result */
    bool is_uncertain;          /* the following may have ended */
};

#define FAIL(c, ...) follow_link_fail(&(c)->cluster, HF_TOOL_FAILED, __VA_ARGS__)

/* ---- the source ------------------------------------------------------------------------------------------ */

/* Returns the reply, or NULL with the cause in `why`. All commands are safe to repeat on a new connection. */
static redisReply *ask(const struct cut *c, struct primary *p, char why[HF_WHY_BYTES], const char **words)
{
    redisReply *reply = NULL;
    int n = 0;

    while (words[n])
        n++;
    for (int attempt = 0; attempt < 2 && !reply; attempt++) {
        if (!p->link)
            p->link = hf_upstream_connect(c->source, p->shard->server, why, HF_WHY_BYTES);
        if (!p->link)
            return NULL;
        reply = redisCommandArgv(p->link, n, words, NULL);
        if (!reply) {
            snprintf(why, HF_WHY_BYTES, "%s", hf_tool_trouble(p->link));
            redisFree(p->link);
            p->link = NULL;
        }
    }
    if (!reply || reply->type != REDIS_REPLY_ERROR)
        return reply;
    snprintf(why, HF_WHY_BYTES, "%s", reply->str);
    freeReplyObject(reply);
    return NULL;
}
#define ASK(c, p, why, ...) ask(c, p, why, (const char *[]){__VA_ARGS__, NULL})

static bool is_done(redisReply *reply)
{
    bool is_ok = reply != NULL;

    freeReplyObject(reply);
    return is_ok;
}

static bool read_offsets(struct cut *c)
{
    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        char why[HF_WHY_BYTES];
        redisReply *reply = ASK(c, p, why, "INFO", "replication");
        const char *text = reply && reply->str ? reply->str : "";
        const char *id = strstr(text, "\nmaster_replid:"), *offset = strstr(text, "\nmaster_repl_offset:");

        if (!reply) {
            FAIL(c, "%s: INFO: %s", p->shard->server, why);
        } else if (!strstr(text, "\nrole:master") || !id || !offset) {
            FAIL(c, "%s is not a primary; the cut-over needs the address of the primary", p->shard->server);
        } else {
            id = strchr(id, ':') + 1;
            snprintf(p->id, sizeof p->id, "%.*s", (int)strcspn(id, "\r\n"), id);
            p->offset = strtoull(strchr(offset, ':') + 1, NULL, 10);
        }
        freeReplyObject(reply);
    }
    return c->cluster.exit == HF_TOOL_OK;
}

static bool pause_writes(struct cut *c)
{
    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        char why[HF_WHY_BYTES];

        if (!is_done(ASK(c, p, why, "CLIENT", "PAUSE", PAUSE_MS, "WRITE")))
            return FAIL(c, "%s: the cut-over needs CLIENT PAUSE WRITE (Redis 6.2 or later): %s", p->shard->server, why);
        p->is_paused = true;
    }
    return true;
}

/* Saves the current value in `old` first. With `only_from`, any other value is left as it is. */
static bool change_setting(const struct cut *c, struct primary *p, const char *name, const char *only_from,
                           const char *value, char old[NUMBER_BYTES])
{
    char why[HF_WHY_BYTES];
    redisReply *reply = ASK(c, p, why, "CONFIG", "GET", name);

    snprintf(old, NUMBER_BYTES, "%s", reply ? hf_tool_text(reply, name) : "");
    freeReplyObject(reply);
    if (old[0] && only_from && strcmp(old, only_from) != 0) {
        old[0] = 0;
        return true;
    }
    if (old[0] && is_done(ASK(c, p, why, "CONFIG", "SET", name, value)))
        return true;
    if (p->link) /* refused, and not merely unanswered */
        old[0] = 0;
    return false;
}

static bool close_source(struct cut *c)
{
    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        char why[HF_WHY_BYTES];

        if (change_setting(c, p, REPLICAS_LAG, "0", "10", p->replicas_lag) &&
            change_setting(c, p, REPLICAS, NULL, NEVER_REPLICAS, p->replicas))
            continue;
        if (!is_done(ASK(c, p, why, "CLIENT", "PAUSE", LONG_PAUSE_MS, "WRITE")))
            return FAIL(c, "%s: cannot extend the pause: %s", p->shard->server, why);
        p->is_paused_for_long = true;
    }
    return true;
}

static void print_how_to_open(FILE *to, const struct primary *p)
{
    if (p->is_paused_for_long)
        fprintf(to, "%s blocks writes until it is restarted. To undo this: CLIENT UNPAUSE\n", p->shard->server);
    else
        fprintf(to, "%s refuses writes (NOREPLICAS) until it is restarted. To undo this: CONFIG SET " REPLICAS " %s\n",
                p->shard->server, p->replicas);
}

static void open_source(struct cut *c)
{
    bool was_paused = false, is_open = true;

    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        char why[HF_WHY_BYTES];

        was_paused = was_paused || p->is_paused;
        if ((p->replicas[0] && !is_done(ASK(c, p, why, "CONFIG", "SET", REPLICAS, p->replicas))) ||
            (p->replicas_lag[0] && !is_done(ASK(c, p, why, "CONFIG", "SET", REPLICAS_LAG, p->replicas_lag))) ||
            (p->is_paused && !is_done(ASK(c, p, why, "CLIENT", "UNPAUSE")))) {
            hf_tool_error("cannot resume writes at %s: %s", p->shard->server, why);
            if (p->replicas[0] || p->is_paused_for_long)
                print_how_to_open(stderr, p);
            is_open = false;
        }
    }
    if (is_open)
        hf_tool_error("there was no cut-over, and the source %s",
                      was_paused ? "accepts writes again" : "was not paused");
}

/* ---- the cluster ----------------------------------------------------------------------------------------- */

/* Returns how many bytes the cluster lacks of the primary's offset. */
static uint64_t lag_of(struct cut *c, struct primary *p, const redisReply *position)
{
    const char *phase = hf_tool_text(position, "phase");
    uint64_t offset = hf_tool_uint(position, "offset"), idle_ms = hf_tool_uint(position, "idle-ms");
    bool is_same_history = strcmp(hf_tool_text(position, "id"), p->id) == 0;

    snprintf(p->run, sizeof p->run, "%" PRIu64, hf_tool_uint(position, "run"));
    if (is_same_history && offset >= p->offset)
        return 0;
    if (strcmp(phase, "stopped") == 0)
        FAIL(c, "the move from %s has stopped at an error; run `holdfast import --follow` again", p->shard->server);
    else if (idle_ms >= SILENCE_MS)
        FAIL(c, "nothing has arrived from %s for %" PRIu64 " s; is `holdfast import --follow` running?",
             p->shard->server, idle_ms / 1000);
    else if (!is_same_history && strcmp(phase, "streaming") == 0 && hf_tool_now_ms() - p->matched_ms >= SILENCE_MS)
        FAIL(c, "the cluster follows a server other than %s: the replication ids differ", p->shard->server);
    if (is_same_history || strcmp(phase, "streaming") != 0)
        p->matched_ms = hf_tool_now_ms();
    return is_same_history ? p->offset - offset : UINT64_MAX;
}

/* UINT64_MAX = unknown, because a snapshot is being loaded, for example. */
static uint64_t largest_lag(struct cut *c)
{
    redisReply *list = follow_link_list(&c->cluster);
    uint64_t largest = 0;

    if (!list)
        return UINT64_MAX;
    if (list->elements == 0)
        FAIL(c, "the cluster does not follow a source; start with `holdfast import --follow`");
    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        const redisReply *position = follow_link_find(list, p->shard->name);
        uint64_t lag = position ? lag_of(c, p, position) : UINT64_MAX;

        if (!position || list->elements != c->shards.n)
            FAIL(c, "the sources that the cluster follows are not the shards of %s; see `holdfast status`",
                 c->source->server);
        largest = lag > largest ? lag : largest;
    }
    freeReplyObject(list);
    return largest;
}

/* Waits until the cluster has what the source has now. Returns false if that takes longer, or on failure. */
static bool catch_up(struct cut *c, uint64_t within_ms, uint64_t *lag)
{
    uint64_t began_ms = hf_tool_now_ms();

    if (!read_offsets(c))
        return false;
    for (;;) {
        *lag = largest_lag(c);
        if (hf_tool_is_stopped())
            FAIL(c, "interrupted");
        if (c->cluster.exit != HF_TOOL_OK)
            return false;
        if (*lag == 0)
            return true;
        if (hf_tool_now_ms() - began_ms >= within_ms)
            return false;
        poll(NULL, 0, 2);
    }
}

static bool wait_for_small_lag(struct cut *c)
{
    uint64_t reported_ms = hf_tool_now_ms(), lag = 0;

    while (!catch_up(c, SMALL_LAG_MS, &lag) && c->cluster.exit == HF_TOOL_OK) {
        char size[32];

        if (hf_tool_now_ms() - reported_ms < REPORT_MS)
            continue;
        reported_ms = hf_tool_now_ms();
        hf_tool_format_bytes(size, sizeof size, lag);
        if (lag == UINT64_MAX)
            fprintf(stderr, "waiting until the cluster has synchronized with the source\n");
        else
            fprintf(stderr, "waiting for the lag to decrease: %s\n", size);
    }
    return c->cluster.exit == HF_TOOL_OK;
}

static bool wait_for_no_lag(struct cut *c)
{
    uint64_t lag;

    return catch_up(c, CATCH_UP_MS, &lag) ||
           FAIL(c, "the cluster has not caught up within %u s of the pause", CATCH_UP_MS / 1000);
}

/* A shard that was added or has changed since the start would not have been paused. */
static bool are_shards_unchanged(struct cut *c)
{
    struct hf_upstream_shards now = {0};
    char why[HF_WHY_BYTES];
    bool is_same;

    if (!c->shards.is_cluster)
        return true;
    if (!hf_upstream_is_settled(c->source, &c->shards, why, sizeof why) ||
        !hf_upstream_find_shards(c->source, &now, why, sizeof why))
        return FAIL(c, "%s", why);
    is_same = now.n == c->shards.n;
    for (size_t i = 0; i < now.n && is_same; i++)
        is_same = strcmp(now.shard[i].name, c->shards.shard[i].name) == 0 &&
                  strcmp(now.shard[i].server, c->shards.shard[i].server) == 0;
    hf_upstream_free_shards(&now);
    return is_same || FAIL(c, "the shards of the source have changed");
}

/* `words` has two free places, followed by the name and the run of n sources. */
static bool end_sources(struct follow_link *cluster, const char **words, size_t n, bool *is_uncertain)
{
    redisReply *reply;

    words[0] = "HF.FOLLOW";
    words[1] = "END";
    reply = follow_link_call(cluster, 0, 2 + 2 * (int)n, words);
    *is_uncertain = !reply;
    if (reply && reply->type == REDIS_REPLY_ERROR)
        follow_link_fail(cluster, HF_TOOL_FAILED, "cannot end the move: %s", reply->str);
    freeReplyObject(reply);
    return cluster->exit == HF_TOOL_OK;
}

static bool end_following(struct cut *c)
{
    const char **words = hf_calloc(2 + 2 * c->shards.n, sizeof *words);
    bool is_ended;

    for (size_t i = 0; i < c->shards.n; i++) {
        words[2 + 2 * i] = c->primaries[i].shard->name;
        words[3 + 2 * i] = c->primaries[i].run;
    }
    c->cluster.tool.client.patience_ms = c->cluster.tool.timeout_ms;
    is_ended = end_sources(&c->cluster, words, c->shards.n, &c->is_uncertain);
    hf_free(words);
    return is_ended;
}

/* ---- the steps ------------------------------------------------------------------------------------------- */

bool follow_run_command(const char *command)
{
    char shell[] = "sh", option[] = "-c", *line = hf_strdup(command);
    int status = 0;
    pid_t pid;

    if (posix_spawn(&pid, "/bin/sh", NULL, NULL, (char *[]){shell, option, line, NULL}, environ) != 0)
        status = -1;
    while (status == 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR)
        ;
    hf_free(line);
    return status == 0;
}

static void finish(struct cut *c, const char *command, uint64_t paused_ms)
{
    printf("Switch the application to Holdfast now. The cluster has every write of the source.\n");
    fflush(stdout);
    if (command && !follow_run_command(command))
        FAIL(c, FOLLOW_THEN_FAILED);
    printf("Time without writes: %" PRIu64 " ms\n", hf_tool_now_ms() - paused_ms);
    for (struct primary *p = c->primaries; p < c->primaries + c->shards.n; p++) {
        char why[HF_WHY_BYTES];

        if (!p->is_paused_for_long) /* the waiting clients get an error now, or when the pause runs out */
            (void)is_done(ASK(c, p, why, "CLIENT", "UNPAUSE"));
        print_how_to_open(stdout, p);
    }
}

static void cut_over(struct cut *c, const char *command)
{
    uint64_t paused_ms;

    if (wait_for_small_lag(c)) {
        paused_ms = hf_tool_now_ms();
        c->cluster.tool.client.patience_ms = CATCH_UP_MS;
        /* The second wait covers a pause that has run out, or that another client has ended. */
        if (pause_writes(c) && wait_for_no_lag(c) && close_source(c) && are_shards_unchanged(c) && wait_for_no_lag(c) &&
            end_following(c)) {
            finish(c, command, paused_ms);
            return;
        }
    }
    if (!c->is_uncertain) {
        open_source(c);
        return;
    }
    hf_tool_error("the cluster has every write of the source, but it may still be following. When it is "
                  "available, run `holdfast import --abandon` and switch the application.");
    for (size_t i = 0; i < c->shards.n; i++)
        print_how_to_open(stderr, &c->primaries[i]);
}

int follow_cut_over(struct hf_tool *tool, const struct hf_upstream *source, const char *command)
{
    struct cut c = {.source = source};
    char why[HF_WHY_BYTES];

    if (!follow_link_open(&c.cluster, tool, tool->timeout_ms))
        return c.cluster.exit;
    if (hf_upstream_find_shards(source, &c.shards, why, sizeof why)) {
        c.primaries = hf_calloc(c.shards.n, sizeof *c.primaries);
        for (size_t i = 0; i < c.shards.n; i++)
            c.primaries[i] = (struct primary){.shard = &c.shards.shard[i], .matched_ms = hf_tool_now_ms()};
        hf_tool_catch_signals();
        cut_over(&c, command);
        for (size_t i = 0; i < c.shards.n; i++)
            redisFree(c.primaries[i].link);
        hf_free(c.primaries);
    } else {
        follow_link_fail(&c.cluster, HF_TOOL_NO_SERVER, "%s", why);
    }
    hf_upstream_free_shards(&c.shards);
    hf_tool_disconnect(&c.cluster.tool);
    return c.cluster.exit;
}

static void abandon(struct follow_link *cluster, const redisReply *list)
{
    const char **words = hf_calloc(2 + 2 * list->elements, sizeof *words);
    char (*runs)[NUMBER_BYTES] = hf_calloc(list->elements, sizeof *runs);
    bool is_complete = true, is_uncertain;

    for (size_t i = 0; i < list->elements; i++) {
        snprintf(runs[i], sizeof runs[i], "%" PRIu64, hf_tool_uint(list->element[i], "run"));
        words[2 + 2 * i] = hf_tool_text(list->element[i], "name");
        words[3 + 2 * i] = runs[i];
        is_complete = is_complete && strcmp(hf_tool_text(list->element[i], "phase"), "streaming") == 0;
    }
    if (end_sources(cluster, words, list->elements, &is_uncertain))
        printf("The cluster no longer follows a source. It keeps %s, and keys expire again.\n",
               is_complete ? "the keys" : "an incomplete copy of the keys");
    hf_free(runs);
    hf_free(words);
}

int follow_abandon(struct hf_tool *tool)
{
    struct follow_link cluster;
    redisReply *list = follow_link_open(&cluster, tool, tool->timeout_ms) ? follow_link_list(&cluster) : NULL;

    if (list && list->elements == 0)
        printf("The cluster does not follow a source.\n");
    else if (list)
        abandon(&cluster, list);
    freeReplyObject(list);
    hf_tool_disconnect(&cluster.tool);
    return cluster.exit;
}
