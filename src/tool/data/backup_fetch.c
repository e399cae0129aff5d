/* backup_fetch.c: reads a copy of a node's state with HF.BACKUP, in order and with several requests in flight. After a
 * broken connection, it reconnects to the same node, which keeps the copy for a while, and resumes at the same
 * offset. */
#include "data/backup_fetch.h"

#include "base/crashpoint.h"
#include "tool/client.h"
#include "tool/info.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

/* The size of a chunk adapts so that its transfer takes about CHUNK_MS. The chunks in flight take
 * HF_BACKUP_IN_FLIGHT_MAX times as long, which must be less than COPY_KEPT_MS. */
#define CHUNK_FIRST    (64u << 10)
#define CHUNK_MIN      (4u << 10)
#define CHUNK_MAX      (1u << 20)
#define CHUNK_MS       1000u
#define POLL_MS        500u    /* the longest time for which a signal can go unnoticed */
#define START_MS       900000u /* copying a large state is slow */
#define RECONNECTS_MAX 20u     /* attempts in a row without progress */
#define COPY_KEPT_MS   60000u  /* by a node that receives no request for it */
#define KEEP_OPEN_MS   10000u
#define REPORT_MS      3000

/* ---- requesting a copy ------------------------------------------------------------------------------------ */

static void set_timeout(redisContext *link, uint64_t ms)
{
    redisSetTimeout(link, (struct timeval){.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)});
}

/* A node's ID can exceed INT64_MAX. */
static uint64_t read_number(const redisReply *info, const char *name)
{
    char number[32] = "";

    if (info && info->type == REDIS_REPLY_STRING)
        hf_info_text(info, name, number, sizeof number);
    return strtoull(number, NULL, 10);
}

/* Returns the reply if it is an array. Otherwise it frees the reply, fills `why` and returns NULL. */
static redisReply *expect(struct hf_backup_source *b, redisReply *reply, char *why, size_t why_size)
{
    if (reply && reply->type == REDIS_REPLY_ARRAY)
        return reply;
    snprintf(why, why_size, "cannot %s %s: %s", b->tenant ? "export from" : "back up", b->node,
             !reply                             ? hf_tool_trouble(b->node_tool.link)
             : reply->type == REDIS_REPLY_ERROR ? reply->str
                                                : "unexpected reply");
    freeReplyObject(reply);
    return NULL;
}

static redisReply *ask_for_copy(struct hf_backup_source *b, char *why, size_t why_size)
{
    const char *records = hf_backup_records_name(b->records);
    char command[80];

    if (b->point != 0)
        snprintf(command, sizeof command, "HF.BACKUP POINT START %" PRIu64 " RECORDS %s", b->point, records);
    else
        snprintf(command, sizeof command, "HF.BACKUP START%s RECORDS %s", b->is_stale ? " STALE" : "", records);
    return expect(b, b->node_tool.link->err ? NULL : redisCommand(b->node_tool.link, command), why, why_size);
}

/* The node does not report its progress, so this shows the elapsed time. */
static redisReply *await_tenant(struct hf_backup_source *b, uint64_t timeout_ms)
{
    redisContext *link = b->node_tool.link;
    uint64_t began_ms = hf_tool_now_ms();
    void *reply = NULL;
    int is_written = 0;

    if (redisAppendCommand(link, b->is_whole ? "HF.BACKUP START TENANT %s WHOLE" : "HF.BACKUP START TENANT %s",
                           b->tenant) != REDIS_OK)
        return NULL;
    while (!is_written)
        if (redisBufferWrite(link, &is_written) != REDIS_OK)
            return NULL;
    while (poll(&(struct pollfd){.fd = link->fd, .events = POLLIN}, 1, REPORT_MS) <= 0) {
        uint64_t waited_ms = hf_tool_now_ms() - began_ms;

        if (hf_tool_is_stopped() || waited_ms >= timeout_ms) {
            snprintf(link->errstr, sizeof link->errstr, "%s",
                     hf_tool_is_stopped() ? "stopped" : "timed out; see --timeout");
            return NULL;
        }
        if (!b->is_quiet)
            fprintf(stderr, "collecting the data of %s on %s: %" PRIu64 " s\n", b->tenant, b->node, waited_ms / 1000);
    }
    return redisGetReply(link, &reply) == REDIS_OK ? reply : NULL;
}

/* A member's address may lead to another cluster with a tenant of the same name. */
static redisReply *ask_for_tenant(struct hf_backup_source *b, uint64_t timeout_ms, char *why, size_t why_size)
{
    redisReply *reply;

    if (*b->tool->client.cluster && strcmp(b->tool->client.cluster, b->node_tool.client.cluster) != 0) {
        snprintf(why, why_size, "%s is not a node of the same cluster", b->node);
        return NULL;
    }
    reply = await_tenant(b, timeout_ms);
    b->is_transient = hf_tool_classify(&b->node_tool, reply) != HF_TOOL_ANSWERED;
    b->lacks_space = hf_tool_is_error(reply, "NOSPACE");
    return expect(b, reply, why, why_size);
}

bool hf_backup_start(struct hf_backup_source *b, struct hf_backup_info *info, char *why, size_t why_size)
{
    uint64_t timeout_ms = b->tool->is_timeout_given ? b->tool->timeout_ms : START_MS;
    redisReply *reply;
    struct tm tm;
    time_t now = time(NULL);

    /* The copy exists only on this node. */
    if (!hf_tool_open_member(&b->node_tool, b->tool, b->node, COPY_KEPT_MS)) {
        snprintf(why, why_size, "%s", b->node_tool.client.why);
        return false;
    }
    set_timeout(b->node_tool.link, timeout_ms);
    /* However this process ends, the node gets a reset. After an orderly close, it would assume that its reply is still
     * awaited, and keep the copy. */
    (void)setsockopt(b->node_tool.link->fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
                     sizeof(struct linger));
    reply = redisCommand(b->node_tool.link, "INFO raft");
    if (reply && reply->type == REDIS_REPLY_STRING) {
        hf_info_text(reply, "raft_cluster_id", info->cluster_id, sizeof info->cluster_id);
        info->cluster_id[strcspn(info->cluster_id, "\"\\")] = 0; /* it is written as JSON */
        info->node_id = read_number(reply, "raft_node_id");
    }
    freeReplyObject(reply);
    reply = b->tenant ? ask_for_tenant(b, timeout_ms, why, why_size) : ask_for_copy(b, why, why_size);
    if (!reply) {
        hf_tool_disconnect(&b->node_tool);
        return false;
    }
    b->id = hf_tool_uint(reply, "id");
    info->bytes = hf_tool_uint(reply, "bytes");
    info->records = hf_backup_records_parse(hf_slice_str(hf_tool_text(reply, "records")));
    info->record_bytes = hf_tool_uint(reply, "record-bytes");
    info->n_remote = hf_tool_uint(reply, "remote-segments");
    b->is_clean = hf_tool_uint(reply, "live-only") != 0;
    b->chunk = CHUNK_FIRST;
    info->index = hf_tool_uint(reply, "index");
    info->term = hf_tool_uint(reply, "term");
    info->level = hf_tool_uint(reply, "level");
    snprintf(info->digest, sizeof info->digest, "%s", hf_tool_text(reply, "digest"));
    snprintf(info->history, sizeof info->history, "%s", hf_tool_text(reply, "history"));
    snprintf(info->version, sizeof info->version, "%s", HF_VERSION);
    gmtime_r(&now, &tm);
    strftime(info->created_at, sizeof info->created_at, "%Y-%m-%dT%H:%M:%SZ", &tm);
    freeReplyObject(reply);
    set_timeout(b->node_tool.link, b->tool->timeout_ms);
    return true;
}

/* ---- reading it ------------------------------------------------------------------------------------------- */

/* Replaces a broken connection. The chunks that were in flight are requested again. */
static bool reconnect(struct hf_backup_source *b, struct hf_tool_outage *outage, unsigned *n_attempts, char *why,
                      size_t why_size)
{
    char reason[128];

    snprintf(reason, sizeof reason, "%s", b->node_tool.link->errstr);
    b->asked = b->done;
    b->n_lengths = 0;
    b->chunk = CHUNK_FIRST;
    while ((*n_attempts)++ < RECONNECTS_MAX && hf_tool_pause(&b->node_tool, outage))
        if (hf_tool_reconnect(&b->node_tool))
            return hf_tool_fail(true, "the connection to %s broke (%s); resuming at byte %" PRIu64, b->node, reason,
                                b->done);
    snprintf(why, why_size, "the connection to %s broke (%s) and could not be restored; nothing was written", b->node,
             reason);
    return false;
}

static void ask_ahead(struct hf_backup_source *b)
{
    while (b->asked < b->bytes && b->n_lengths < HF_BACKUP_IN_FLIGHT_MAX) {
        uint64_t n = b->bytes - b->asked < b->chunk ? b->bytes - b->asked : b->chunk;

        if (redisAppendCommand(b->node_tool.link, "HF.BACKUP READ %" PRIu64 " %" PRIu64 " %" PRIu64, b->id, b->asked,
                               n) != REDIS_OK)
            return; /* next_answer detects the error */
        if (b->n_lengths == 0)
            b->chunk_began_ms = hf_tool_now_ms();
        b->lengths[b->n_lengths++] = n;
        b->asked += n;
    }
}

/* Waits for the next reply. It polls, so that a signal is noticed even if the connection has stalled. */
static bool next_answer(struct hf_backup_source *b, void **answer)
{
    uint64_t heard_ms = hf_tool_now_ms();
    int is_written = 0;

    while (!is_written)
        if (redisBufferWrite(b->node_tool.link, &is_written) != REDIS_OK)
            return false;
    while (!hf_tool_is_stopped()) {
        struct pollfd wait = {.fd = b->node_tool.link->fd, .events = POLLIN};
        uint64_t silent_ms;

        if (redisGetReplyFromReader(b->node_tool.link, answer) != REDIS_OK)
            return false;
        if (*answer)
            return true;
        silent_ms = hf_tool_now_ms() - heard_ms;
        if (silent_ms >= b->tool->timeout_ms) {
            snprintf(b->node_tool.link->errstr, sizeof b->node_tool.link->errstr, "no data for %" PRIu64 " s",
                     silent_ms / 1000);
            b->node_tool.link->err = REDIS_ERR_IO;
            return false;
        }
        if (poll(&wait, 1, POLL_MS) <= 0)
            continue;
        if (redisBufferRead(b->node_tool.link) != REDIS_OK)
            return false;
        heard_ms = hf_tool_now_ms();
    }
    return false;
}

static void adapt_chunk(struct hf_backup_source *b)
{
    uint64_t now_ms = hf_tool_now_ms(), took_ms = now_ms - b->chunk_began_ms;

    b->chunk_began_ms = now_ms;
    if (took_ms < CHUNK_MS / 4 && b->chunk < CHUNK_MAX)
        b->chunk *= 2;
    else if (took_ms > CHUNK_MS * 2 && b->chunk > CHUNK_MIN)
        b->chunk /= 2;
}

static bool take_chunk(struct hf_backup_source *b, const struct hf_backup_sink *sink, const redisReply *reply,
                       char *why, size_t why_size)
{
    uint64_t n = b->lengths[0];

    if (reply->type == REDIS_REPLY_ERROR) {
        if (strstr(reply->str, "no such backup"))
            snprintf(why, why_size,
                     "%s has discarded the copy after a restart or a long pause; nothing was written: start the backup "
                     "again",
                     b->node);
        else
            snprintf(why, why_size, "%s: %s", b->node, reply->str);
        return false;
    }
    if (reply->type != REDIS_REPLY_STRING || reply->len != n) {
        snprintf(why, why_size, "%s returned %zu bytes at offset %" PRIu64 " instead of %" PRIu64, b->node,
                 (size_t)reply->len, b->done, n);
        return false;
    }
    b->n_lengths--;
    memmove(b->lengths, b->lengths + 1, b->n_lengths * sizeof b->lengths[0]);
    adapt_chunk(b);
    if (sink->write(sink->data, reply->str, reply->len, why, why_size) != 0)
        return false;
    b->done += reply->len;
    return true;
}

bool hf_backup_fetch(struct hf_backup_source *b, uint64_t n, const struct hf_backup_sink *sink,
                     struct hf_tool_progress *progress, char *why, size_t why_size)
{
    struct hf_tool_outage outage = {0};
    unsigned n_attempts = 0;

    b->bytes = b->done + n;
    while (b->done < b->bytes) {
        void *answer = NULL;
        bool is_taken;

        ask_ahead(b);
        if (b->node_tool.link->err || !next_answer(b, &answer)) {
            if (hf_tool_is_stopped()) {
                snprintf(why, why_size, "stopped; nothing was written");
                return false;
            }
            if (!reconnect(b, &outage, &n_attempts, why, why_size))
                return false;
            continue;
        }
        is_taken = take_chunk(b, sink, answer, why, why_size);
        freeReplyObject(answer);
        if (!is_taken)
            return false;
        hf_crash_point("backup-chunk");
        outage = (struct hf_tool_outage){0};
        n_attempts = 0;
        hf_tool_progress_step(progress, b->done);
    }
    return true;
}

void hf_backup_seek(struct hf_backup_source *b, uint64_t offset)
{
    b->asked = b->done = offset;
}

/* The next fetch reports a failure. */
void hf_backup_keep_open(struct hf_backup_source *b)
{
    redisReply *reply;

    if (!b->node_tool.link || b->node_tool.link->err || hf_tool_now_ms() - b->chunk_began_ms < KEEP_OPEN_MS)
        return;
    b->chunk_began_ms = hf_tool_now_ms();
    reply = redisCommand(b->node_tool.link, "HF.BACKUP READ %" PRIu64 " 0 1", b->id);
    freeReplyObject(reply);
}

uint64_t hf_backup_applied_index(const struct hf_tool *tool, const char *node)
{
    char why[512];
    redisContext *link = hf_tool_connect(tool, node, tool->timeout_ms, why, sizeof why);
    redisReply *info = link ? redisCommand(link, "INFO raft") : NULL;
    uint64_t index = read_number(info, "raft_applied_index");

    freeReplyObject(info);
    redisFree(link);
    return index;
}

/* Behind chunks in flight, END would wait for a link that may have stalled. */
void hf_backup_end(struct hf_backup_source *b)
{
    char why[256];

    if (b->node_tool.link && !b->node_tool.link->err && b->asked != b->done) {
        hf_tool_disconnect(&b->node_tool);
        b->node_tool.link = hf_tool_connect(&b->node_tool, b->node, hf_tool_probe_ms(b->tool), why, sizeof why);
    }
    if (b->node_tool.link && !b->node_tool.link->err)
        freeReplyObject(redisCommand(b->node_tool.link, "HF.BACKUP END %" PRIu64, b->id));
    hf_tool_disconnect(&b->node_tool);
}
