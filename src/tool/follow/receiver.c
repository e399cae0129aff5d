/* receiver.c: the thread that is a replica of one primary. See receiver.h. */
#include "follow/receiver.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "follow/psync.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define PART_BYTES     (256u << 10)
#define ACK_MS         200u   /* the stream after a diskless snapshot begins only with an acknowledgment */
#define SILENCE_MS     60000u /* Redis' default for repl-timeout; a primary sends PING every 10 seconds */
#define RETRY_FIRST_MS 50
#define RETRY_LAST_MS  1000
/* Valkey sends a replica without a version the format of Redis 7.2, and fails if a hash field has an expiry time. */
#define VALKEY_VERSION "9.0.0"

struct follow_receiver {
    const struct hf_upstream *source;
    const char *folder;
    bool is_quiet;
    pthread_t thread;
    int wake_thread, wake_reader; /* eventfds */
    atomic_bool is_stopping;

    pthread_mutex_t lock; /* for the next group */
    char server[HF_TOOL_SERVER_SIZE];
    struct follow_reception status;
    struct follow_snapshot snapshot;
    struct follow_spool stream;
    uint64_t applied;

    /* Only the thread uses these. */
    bool has_synchronized;
    char last_trouble[HF_WHY_BYTES];
};

/* One connection. */
struct session {
    struct follow_receiver *r;
    char server[HF_TOOL_SERVER_SIZE];
    redisContext *link;
    struct follow_psync psync;
    struct follow_spool snapshot; /* while it is incomplete */
    bool is_streaming, is_fatal;
    uint64_t heard_ms, acknowledged_ms;
    char why[HF_WHY_BYTES];
};

static void set_link(struct follow_receiver *r, enum follow_link_state link)
{
    pthread_mutex_lock(&r->lock);
    if (r->status.link != FOLLOW_LINK_FAILED)
        r->status.link = link;
    r->status.snapshot_bytes = 0;
    pthread_mutex_unlock(&r->lock);
}

__attribute__((format(printf, 3, 4))) static bool end(struct session *s, bool is_fatal, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(s->why, sizeof s->why, format, args);
    va_end(args);
    s->is_fatal = is_fatal;
    return false;
}

static bool end_by_disk(struct session *s)
{
    char reason[128];

    return end(s, true, "cannot write the data of %s to %s: %s; choose another directory with --tmp", s->server,
               s->r->folder, strerror_r(errno, reason, sizeof reason));
}

static bool end_by_network(struct session *s, bool is_closed)
{
    char reason[128];

    return end(s, false, "lost the connection to %s: %s%s", s->server,
               is_closed ? "the source closed it" : strerror_r(errno, reason, sizeof reason),
               s->snapshot.fd >= 0 ? ", during the snapshot (see its log, and client-output-buffer-limit)" : "");
}

/* Errors such as LOADING and NOMASTERLINK pass. */
static bool end_by_refusal(struct session *s, const char *command, struct hf_slice reply)
{
    char text[512];

    snprintf(text, sizeof text, "%.*s", (int)reply.len, (const char *)reply.ptr);
    if (strncmp(text, "NOPERM", 6) == 0)
        return end(s, true, "the user may not run %s on %s; grant the rights with ACL SETUSER NAME +psync +replconf",
                   command, s->server);
    if (strstr(text, "unknown command"))
        return end(s, true,
                   "%s has no command %s: it is renamed, or the provider does not allow replicas; import a dump.rdb "
                   "instead",
                   s->server, command);
    return end(s, strncmp(text, "ERR", 3) == 0 && !s->r->has_synchronized && s->snapshot.fd < 0, "%s refuses %s: %s",
               s->server, command, text);
}

/* ---- sending --------------------------------------------------------------------------------------------- */

static bool send_command(struct session *s, int n, const char **words)
{
    int is_done = redisAppendCommandArgv(s->link, n, words, NULL) != REDIS_OK;

    while (!is_done && redisBufferWrite(s->link, &is_done) == REDIS_OK)
        continue;
    return s->link->err == 0 || end(s, false, "lost the connection to %s: %s", s->server, s->link->errstr);
}

static bool configure(struct session *s, int n, const char **words, bool is_required)
{
    redisReply *reply = redisCommandArgv(s->link, n, words, NULL);
    bool is_ok = reply != NULL;

    if (!reply)
        end(s, false, "no answer from %s: %s", s->server, hf_tool_trouble(s->link));
    else if (is_required && reply->type == REDIS_REPLY_ERROR)
        is_ok = end_by_refusal(s, "REPLCONF", hf_slice(reply->str, reply->len));
    freeReplyObject(reply);
    return is_ok;
}

static bool request(struct session *s)
{
    struct follow_reception have = follow_receiver_status(s->r);
    char next[24];

    snprintf(next, sizeof next, "%" PRIu64, have.offset + 1);
    return configure(s, 5, (const char *[]){"REPLCONF", "capa", "eof", "capa", "psync2"}, true) &&
           configure(s, 3, (const char *[]){"REPLCONF", "version", VALKEY_VERSION}, false) &&
           send_command(s, 3, (const char *[]){"PSYNC", *have.id ? have.id : "?", *have.id ? next : "-1"});
}

/* The offset is what the cluster has stored, so WAIT at the source counts this replica correctly. */
static bool acknowledge(struct session *s)
{
    char offset[24];

    pthread_mutex_lock(&s->r->lock);
    snprintf(offset, sizeof offset, "%" PRIu64, s->r->applied);
    pthread_mutex_unlock(&s->r->lock);
    s->acknowledged_ms = hf_tool_now_ms();
    return send_command(s, 3, (const char *[]){"REPLCONF", "ACK", offset});
}

/* ---- receiving ------------------------------------------------------------------------------------------- */

static void note_synchronized(struct session *s, bool is_full)
{
    struct follow_receiver *r = s->r;
    struct follow_reception had = follow_receiver_status(r);

    if (!r->is_quiet && !is_full)
        hf_tool_error("%s continues at offset %" PRIu64, s->server, had.offset);
    else if (!r->is_quiet && !*had.id)
        hf_tool_error("%s sends a snapshot", s->server);
    else if (is_full && *had.id)
        hf_tool_error(
            "%s cannot continue at offset %" PRIu64 " (%s); all its keys are loaded again", s->server, had.offset,
            strcmp(had.id, s->psync.id) == 0 ? "repl-backlog-size is too small" : "it has another replication id");
    r->has_synchronized = true;
    *r->last_trouble = 0;
    set_link(r, is_full ? FOLLOW_LINK_SNAPSHOT : FOLLOW_LINK_STREAM);
}

/* A new id also covers the offsets before the change, so it applies to what is still spooled. */
static void continue_stream(struct session *s)
{
    note_synchronized(s, false);
    s->is_streaming = true;
    pthread_mutex_lock(&s->r->lock);
    if (*s->psync.id)
        memcpy(s->r->status.id, s->psync.id, sizeof s->psync.id);
    pthread_mutex_unlock(&s->r->lock);
}

/* Everything received earlier is obsolete. */
static void publish_snapshot(struct session *s)
{
    struct follow_receiver *r = s->r;

    pthread_mutex_lock(&r->lock);
    follow_spool_close(&r->snapshot.file);
    follow_spool_clear(&r->stream);
    r->snapshot.file = s->snapshot;
    r->snapshot.offset = r->status.offset = s->psync.offset;
    memcpy(r->snapshot.id, s->psync.id, sizeof s->psync.id);
    memcpy(r->status.id, s->psync.id, sizeof s->psync.id);
    r->status.has_snapshot = true;
    r->applied = 0;
    pthread_mutex_unlock(&r->lock);
    set_link(r, FOLLOW_LINK_STREAM);
    s->snapshot.fd = -1;
    s->is_streaming = true;
}

static bool put_snapshot(struct session *s, struct hf_slice bytes)
{
    pthread_mutex_lock(&s->r->lock);
    s->r->status.snapshot_bytes += bytes.len;
    pthread_mutex_unlock(&s->r->lock);
    return follow_spool_put(&s->snapshot, bytes) || end_by_disk(s);
}

static bool put_stream(struct session *s, struct hf_slice bytes)
{
    bool is_ok;

    pthread_mutex_lock(&s->r->lock);
    is_ok = follow_spool_put(&s->r->stream, bytes) || end_by_disk(s);
    s->r->status.offset += bytes.len;
    pthread_mutex_unlock(&s->r->lock);
    return is_ok;
}

static bool take_event(struct session *s, enum follow_psync_event event, struct hf_slice bytes)
{
    switch (event) {
    case FOLLOW_PSYNC_REFUSED:
        return end_by_refusal(s, "PSYNC", bytes);
    case FOLLOW_PSYNC_CONTINUE:
        if (!*follow_receiver_status(s->r).id)
            break;
        continue_stream(s);
        return true;
    case FOLLOW_PSYNC_FULL:
        note_synchronized(s, true);
        return follow_spool_open(&s->snapshot, s->r->folder) || end_by_disk(s);
    case FOLLOW_PSYNC_SNAPSHOT:
        return put_snapshot(s, bytes);
    case FOLLOW_PSYNC_COMPLETE:
        publish_snapshot(s);
        return true;
    case FOLLOW_PSYNC_STREAM:
        return put_stream(s, bytes);
    case FOLLOW_PSYNC_MORE:
    case FOLLOW_PSYNC_INVALID:
        break;
    }
    return end(s, true, "%s does not answer PSYNC as Redis and Valkey do", s->server);
}

static bool receive(struct session *s, struct hf_buf *input)
{
    ssize_t n = recv(s->link->fd, hf_buf_reserve(input, PART_BYTES), PART_BYTES, MSG_DONTWAIT);
    enum follow_psync_event event;
    struct hf_slice bytes = {0};
    struct hf_reader in;

    if (n <= 0)
        return (n < 0 && (errno == EAGAIN || errno == EINTR)) || end_by_network(s, n == 0);
    input->len += (size_t)n;
    in = hf_reader(hf_buf_slice(input));
    while ((event = follow_psync_next(&s->psync, &in, &bytes)) != FOLLOW_PSYNC_MORE)
        if (!take_event(s, event, bytes))
            return false;
    hf_buf_consume(input, input->len - hf_reader_left(&in));
    s->heard_ms = hf_tool_now_ms();
    (void)eventfd_write(s->r->wake_reader, 1);
    return true;
}

/* ---- the thread ------------------------------------------------------------------------------------------ */

/* Returns whether the event was signaled. */
static bool await(int event_fd, int fd, int timeout_ms)
{
    struct pollfd waits[] = {{.fd = event_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    eventfd_t count;

    return poll(waits, 2, timeout_ms) > 0 && waits[0].revents != 0 && eventfd_read(event_fd, &count) == 0;
}

static bool is_wanted(struct session *s)
{
    bool is_current;

    pthread_mutex_lock(&s->r->lock);
    is_current = strcmp(s->server, s->r->server) == 0;
    pthread_mutex_unlock(&s->r->lock);
    return is_current && !s->r->is_stopping;
}

static void run_session(struct session *s)
{
    struct hf_buf input = {0};

    s->heard_ms = hf_tool_now_ms();
    for (bool is_ok = request(s); is_ok && is_wanted(s);) {
        bool is_urgent = await(s->r->wake_thread, s->link->fd, (int)ACK_MS);

        is_ok = receive(s, &input);
        if (is_ok && s->is_streaming && (is_urgent || hf_tool_now_ms() - s->acknowledged_ms >= ACK_MS))
            is_ok = acknowledge(s);
        if (is_ok && hf_tool_now_ms() - s->heard_ms >= SILENCE_MS)
            is_ok = end(s, false, "%s has sent nothing for %u seconds", s->server, SILENCE_MS / 1000);
    }
    hf_buf_free(&input);
    follow_spool_close(&s->snapshot);
    redisFree(s->link);
}

static void *run(void *arg)
{
    struct follow_receiver *r = arg;
    struct hf_backoff backoff = {0};

    while (!r->is_stopping) {
        struct session s = {.r = r, .snapshot.fd = -1};

        pthread_mutex_lock(&r->lock);
        memcpy(s.server, r->server, sizeof s.server);
        pthread_mutex_unlock(&r->lock);
        s.link = hf_upstream_connect(r->source, s.server, s.why, sizeof s.why);
        if (s.link)
            run_session(&s);
        if (*s.why && strcmp(s.why, r->last_trouble) != 0 && !r->is_stopping)
            hf_tool_printable_error("%s%s", s.why, s.is_fatal ? "" : "; trying again");
        memcpy(r->last_trouble, s.why, sizeof s.why);
        set_link(r, s.is_fatal ? FOLLOW_LINK_FAILED : FOLLOW_LINK_DOWN);
        (void)eventfd_write(r->wake_reader, 1);
        if (s.is_fatal)
            break;
        if (s.is_streaming)
            hf_backoff_reset(&backoff);
        if (is_wanted(&s))
            (void)await(r->wake_thread, -1, (int)hf_backoff_next(&backoff, RETRY_FIRST_MS, RETRY_LAST_MS));
    }
    return NULL;
}

/* ---- the interface --------------------------------------------------------------------------------------- */

static void release(struct follow_receiver *r)
{
    follow_spool_close(&r->stream);
    follow_spool_close(&r->snapshot.file);
    if (r->wake_thread >= 0)
        close(r->wake_thread);
    if (r->wake_reader >= 0)
        close(r->wake_reader);
    pthread_mutex_destroy(&r->lock);
    hf_free(r);
}

struct follow_receiver *follow_receiver_start(const struct hf_upstream *source, const char *server, const char *folder,
                                              const struct follow_position *from, bool is_quiet)
{
    struct follow_receiver *r = hf_malloc(sizeof *r);
    char reason[128];

    *r = (struct follow_receiver){.source = source,
                                  .folder = folder,
                                  .is_quiet = is_quiet,
                                  .wake_thread = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                  .wake_reader = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                  .snapshot.file.fd = -1};
    pthread_mutex_init(&r->lock, NULL);
    snprintf(r->server, sizeof r->server, "%s", server);
    if (from) {
        memcpy(r->status.id, from->id, sizeof from->id);
        r->status.offset = r->applied = from->offset;
    }
    if (!follow_spool_open(&r->stream, folder))
        hf_tool_error("cannot create a file in %s: %s; choose another directory with --tmp", folder,
                      strerror_r(errno, reason, sizeof reason));
    else if (r->wake_thread < 0 || r->wake_reader < 0 || pthread_create(&r->thread, NULL, run, r) != 0)
        hf_tool_error("cannot start a thread for %s: too many threads or open files", server);
    else
        return r;
    release(r);
    return NULL;
}

void follow_receiver_stop(struct follow_receiver *r)
{
    r->is_stopping = true;
    (void)eventfd_write(r->wake_thread, 1);
    pthread_join(r->thread, NULL);
    release(r);
}

void follow_receiver_redirect(struct follow_receiver *r, const char *server)
{
    pthread_mutex_lock(&r->lock);
    if (strcmp(r->server, server) != 0) {
        if (!r->is_quiet)
            hf_tool_error("%s has replaced the primary %s", server, r->server);
        snprintf(r->server, sizeof r->server, "%s", server);
        (void)eventfd_write(r->wake_thread, 1);
    }
    pthread_mutex_unlock(&r->lock);
}

struct follow_reception follow_receiver_status(struct follow_receiver *r)
{
    struct follow_reception status;

    pthread_mutex_lock(&r->lock);
    status = r->status;
    pthread_mutex_unlock(&r->lock);
    return status;
}

struct follow_snapshot follow_receiver_take_snapshot(struct follow_receiver *r)
{
    struct follow_snapshot snapshot;

    pthread_mutex_lock(&r->lock);
    snapshot = r->snapshot;
    r->snapshot.file.fd = -1;
    r->status.has_snapshot = false;
    pthread_mutex_unlock(&r->lock);
    return snapshot;
}

bool follow_receiver_read(struct follow_receiver *r, struct hf_buf *out)
{
    char reason[128];
    ssize_t n = 0;

    pthread_mutex_lock(&r->lock);
    if (!r->status.has_snapshot && r->status.link != FOLLOW_LINK_FAILED)
        n = follow_spool_take(&r->stream, out, PART_BYTES);
    if (n < 0) {
        hf_tool_error("cannot read a file in %s: %s", r->folder, strerror_r(errno, reason, sizeof reason));
        r->status.link = FOLLOW_LINK_FAILED;
    }
    pthread_mutex_unlock(&r->lock);
    return n > 0;
}

void follow_receiver_wait(struct follow_receiver *r, int fd, int timeout_ms)
{
    (void)await(r->wake_reader, fd, timeout_ms);
}

void follow_receiver_acknowledge(struct follow_receiver *r, uint64_t offset, bool is_urgent)
{
    pthread_mutex_lock(&r->lock);
    if (!r->status.has_snapshot) /* otherwise the offset belongs to the previous stream */
        r->applied = offset;
    pthread_mutex_unlock(&r->lock);
    if (is_urgent)
        (void)eventfd_write(r->wake_thread, 1);
}
