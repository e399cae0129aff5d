/* session.c: see session.h. */
#include "shell/session.h"

#include "tool/cli.h"
#include "tool/sql_database.h"

#include <errno.h>
#include <sys/socket.h>

/* The wait for a reply without --timeout. The server limits the time of each statement, but a pipeline has many. */
#define REPLY_S 600

/* ---- Ctrl-C ---------------------------------------------------------------------------------------------- */

volatile sig_atomic_t session_is_interrupted;
static const struct hf_tool *interruptible;

/* Closing the connection ends the wait, and makes the server stop a query and roll back a transaction. */
static void on_interrupt(int number)
{
    int saved_errno = errno;

    (void)number;
    session_is_interrupted = 1;
    if (interruptible && interruptible->client.is_waiting)
        shutdown(interruptible->link->fd, SHUT_RDWR);
    errno = saved_errno;
}

void session_catch_interrupts(struct sigaction *before)
{
    struct sigaction action = {.sa_handler = on_interrupt};

    sigaction(SIGINT, NULL, before);
    if (before->sa_handler != SIG_IGN)
        sigaction(SIGINT, &action, NULL);
}

/* ---- connecting ------------------------------------------------------------------------------------------ */

static bool set_level(struct hf_tool *tool, const char *level)
{
    struct hf_cli_words words = {0};
    redisReply *reply;
    bool is_set;

    hf_cli_words_add(&words, "HF.CONSISTENCY", strlen("HF.CONSISTENCY"));
    if (!hf_cli_words_split(&words, hf_slice_str(level)) || words.n == 1)
        hf_cli_words_add(&words, level, strlen(level)); /* for the server to reject */
    reply = redisCommandArgv(tool->link, (int)words.n, (const char **)words.at, words.len);
    is_set = reply && reply->type != REDIS_REPLY_ERROR;
    if (!is_set)
        snprintf(tool->client.why, sizeof tool->client.why, "--level: %s",
                 reply ? reply->str : hf_tool_trouble(tool->link));
    freeReplyObject(reply);
    hf_cli_words_free(&words);
    return is_set;
}

static bool prepare(void *data)
{
    struct session *s = data;

    if (s->level && !set_level(s->tool, s->level))
        return false;
    if (!s->tool->is_timeout_given)
        redisSetTimeout(s->tool->link, (struct timeval){.tv_sec = REPLY_S});
    return true;
}

int session_open(struct session *s)
{
    struct hf_tool_client *client = &s->tool->client;

    if (!hf_tool_open(s->tool))
        return HF_TOOL_NO_SERVER;
    client->prepare = prepare;
    client->data = s;
    client->is_quiet = true;
    client->interrupted = &session_is_interrupted;
    interruptible = s->tool;
    return prepare(s) ? HF_TOOL_OK : hf_tool_fail(HF_TOOL_USAGE, "%s", client->why);
}

/* ---- requests -------------------------------------------------------------------------------------------- */

/* The statements that follow in a lost transaction must fail, and not commit one by one. */
static void abort_if_disconnected(struct session *s)
{
    if (!s->tool->link && s->stream.transaction != HF_SQL_AUTOCOMMIT)
        s->stream.transaction = HF_SQL_ABORTED;
}

static enum hf_tool_outcome send_steps(struct session *s, unsigned flags, struct hf_slice steps, unsigned repeat)
{
    struct hf_buf pipeline = {0};

    hf_pipeline_begin(&pipeline, flags, &s->stream);
    hf_buf_put(&pipeline, steps.ptr, steps.len);
    hf_tool_add_sql(&s->request, s->tool->sql_database, WORDS(W("SQL.RUN"), hf_buf_slice(&pipeline)));
    hf_buf_free(&pipeline);
    return hf_tool_send(s->tool, &s->request, repeat);
}

static enum session_outcome read_results(struct session *s, struct hf_results *results, char *why, size_t why_size)
{
    const redisReply *reply = s->request.replies[0];

    if (reply->type == REDIS_REPLY_ERROR) {
        snprintf(why, why_size, "%s", reply->str);
        return SESSION_REFUSED;
    }
    if (reply->type != REDIS_REPLY_STRING || hf_results_parse(hf_tool_bytes(reply), results)) {
        snprintf(why, why_size, "cannot read the reply of %s", s->tool->link_server);
        hf_tool_disconnect(s->tool);
        return SESSION_UNKNOWN;
    }
    s->stream = results->stream;
    return SESSION_ANSWERED;
}

enum session_outcome session_run(struct session *s, struct hf_slice steps, bool only_reads, struct hf_results *results,
                                 char *why, size_t why_size)
{
    unsigned repeat = HF_TOOL_IF_NOT_EXECUTED;
    enum session_outcome outcome;
    enum hf_tool_outcome sent;
    struct sigaction before;

    hf_tool_notice_close(s->tool);
    abort_if_disconnected(s);
    if (s->stream.transaction == HF_SQL_AUTOCOMMIT && only_reads)
        repeat = HF_TOOL_ALWAYS;
    else if (s->stream.transaction != HF_SQL_AUTOCOMMIT && s->tool->link)
        repeat |= HF_TOOL_SAME_CONNECTION;
    session_catch_interrupts(&before);
    sent = send_steps(s, 0, steps, repeat);
    sigaction(SIGINT, &before, NULL);
    snprintf(why, why_size, "%s", session_is_interrupted ? "interrupted" : s->tool->client.why);
    if (sent == HF_TOOL_ANSWERED)
        outcome = read_results(s, results, why, why_size);
    else if (sent == HF_TOOL_MAYBE_EXECUTED)
        outcome = SESSION_UNKNOWN;
    else
        outcome = s->request.exit == HF_TOOL_NO_SERVER ? SESSION_UNREACHABLE : SESSION_REFUSED;
    abort_if_disconnected(s);
    return outcome;
}

void session_close(struct session *s)
{
    if (s->tool->link && s->stream.transaction != HF_SQL_AUTOCOMMIT)
        (void)send_steps(s, HF_PIPELINE_CLOSE, hf_slice(NULL, 0), HF_TOOL_SAME_CONNECTION);
    hf_tool_request_free(&s->request);
    s->tool->client.prepare = NULL;
}
