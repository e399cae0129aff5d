/* client.c: see client.h. */
#include "tool/client.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "reach/reach.h"
#include "tool/info.h"
#include "tool/tenants.h"

#include <holdfast/errors.h>
#include <inttypes.h>
#include <poll.h>

#define NOTICE_MS 1000u /* a shorter outage is not reported */

#define SET_WHY(tool, ...) ((void)snprintf((tool)->client.why, sizeof((tool)->client.why), __VA_ARGS__))

/* ---- commands ------------------------------------------------------------------------------------------ */

struct hf_slice hf_tool_number(char text[24], int64_t n)
{
    return hf_slice(text, hf_format_int64(text, n));
}

void hf_tool_put_length(struct hf_buf *out, char kind, size_t n)
{
    char *at = (char *)hf_buf_reserve(out, HF_REACH_LENGTH_BYTES);

    out->len += hf_reach_put_length(at, kind, n);
}

void hf_tool_put_word(struct hf_buf *out, struct hf_slice word)
{
    hf_tool_put_length(out, '$', word.len);
    hf_buf_put(out, word.ptr, word.len);
    hf_buf_put(out, "\r\n", 2);
}

void hf_tool_begin(struct hf_tool_request *r, size_t n)
{
    hf_buf_put_u64(&r->starts, r->bytes.len);
    hf_tool_put_length(&r->bytes, '*', n);
}

void hf_tool_add(struct hf_tool_request *r, const struct hf_slice *words, size_t n)
{
    hf_tool_begin(r, n);
    for (size_t i = 0; i < n; i++)
        hf_tool_put_word(&r->bytes, words[i]);
}

void hf_tool_add_format(struct hf_tool_request *r, const char *format, va_list args)
{
    char *command = NULL;
    int len = redisvFormatCommand(&command, format, args);

    HF_ASSERT(len > 0);
    hf_buf_put_u64(&r->starts, r->bytes.len);
    hf_buf_put(&r->bytes, command, (size_t)len);
    redisFreeCommand(command);
}

size_t hf_tool_pending(const struct hf_tool_request *r)
{
    return r->starts.len / 8;
}

void hf_tool_discard(struct hf_tool_request *r)
{
    r->bytes.len = r->starts.len = 0;
}

static void free_replies(struct hf_tool_request *r)
{
    for (size_t i = 0; i < r->n_replies; i++)
        freeReplyObject(r->replies[i]);
    hf_free(r->replies);
    hf_free(r->is_uncertain);
}

void hf_tool_request_free(struct hf_tool_request *r)
{
    free_replies(r);
    hf_buf_free(&r->bytes);
    hf_buf_free(&r->starts);
    *r = (struct hf_tool_request){0};
}

redisReply *hf_tool_take_reply(struct hf_tool_request *r)
{
    redisReply *reply = r->replies[0];

    r->replies[0] = NULL;
    hf_tool_request_free(r);
    return reply;
}

/* ---- connecting ---------------------------------------------------------------------------------------- */

static bool is_interrupted(const struct hf_tool *tool)
{
    return tool->client.interrupted && *tool->client.interrupted;
}

static uint32_t count_servers(const struct hf_tool *tool)
{
    return tool->n_servers + tool->client.n_learned;
}

static bool no_answer(struct hf_tool *tool)
{
    SET_WHY(tool, "no answer from %s: %s", tool->link_server, hf_tool_trouble(tool->link));
    return false;
}

/* Returns NULL if the connection is unusable. The release stays unknown for a user who may not run INFO. */
static redisReply *ask_info(struct hf_tool *tool, const char *command)
{
    struct hf_tool_client *c = &tool->client;
    redisReply *info = redisCommand(tool->link, command);

    if (!info)
        no_answer(tool);
    else if (hf_tool_is_error(info, NULL) &&
             (strstr(info->str, HF_REACH_NEEDS_TLS) || strstr(info->str, HF_REACH_IS_FULL) ||
              strstr(info->str, HF_REACH_IS_REMOTE)))
        SET_WHY(tool, "%s: %s", tool->link_server, info->str);
    else if (c->takes_any_server || hf_info_check_release(info, tool->link_server, c->why, sizeof c->why))
        return info;
    freeReplyObject(info);
    return NULL;
}

/* An operator must reach a node that an entry stalls, and only the section nowait is answered then. A server without
 * that section returns nothing. */
static bool check_release(struct hf_tool *tool)
{
    redisReply *info = ask_info(tool, "INFO nowait");
    bool is_usable;

    if (info && info->type == REDIS_REPLY_STRING && info->len == 0) {
        freeReplyObject(info);
        info = ask_info(tool, "INFO server");
    }
    is_usable = info != NULL;
    freeReplyObject(info);
    return is_usable;
}

/* The ID stays unknown with Redis, for a user who may not run INFO, and at a node that has not joined a cluster. */
static bool check_cluster(struct hf_tool *tool)
{
    char *known = tool->client.cluster, id[sizeof tool->client.cluster] = "";
    redisReply *info = ask_info(tool, "INFO raft server");
    bool is_usable = false;

    if (!info)
        return false;
    if (info->type == REDIS_REPLY_STRING)
        hf_info_text(info, "raft_cluster_id", id, sizeof id);
    if (*known && hf_tool_is_error(info, NULL))
        SET_WHY(tool, "%s: %s", tool->link_server, info->str);
    else if (*known && strcmp(id, known) != 0)
        SET_WHY(tool, "%s is not a node of the same cluster", tool->link_server);
    else
        is_usable = true;
    if (is_usable && info->type == REDIS_REPLY_STRING && hf_info_number(info, "raft_drill") != 0)
        hf_tool_enter_drill();
    if (is_usable && hf_reach_is_cluster_id(id))
        memcpy(known, id, sizeof id);
    freeReplyObject(info);
    return is_usable;
}

/* The members' addresses may lead to other servers from this machine, for example through a tunnel, so they are used
 * only if the cluster's ID can be compared. */
static bool learn_members(struct hf_tool *tool)
{
    redisReply *list;

    if (!*tool->client.cluster || tool->client.is_pinned)
        return true;
    list = redisCommand(tool->link, "HF.MEMBER LIST");
    if (!list)
        return no_answer(tool);
    for (size_t i = 0; i < hf_tool_count(list); i++) {
        const char *address = hf_tool_text(list->element[i], "client-address");
        uint32_t n = count_servers(tool);

        if (*address && hf_reach_find_server(tool->servers, n, address) == n && n < HF_TOOL_SERVERS_MAX) {
            snprintf(tool->servers[n], HF_TOOL_SERVER_SIZE, "%s", address);
            tool->client.n_learned++;
        }
    }
    freeReplyObject(list);
    return true;
}

int hf_tool_ask(struct hf_tool *tool, struct hf_tool_request *r, unsigned repeat)
{
    enum hf_tool_outcome outcome = hf_tool_send(tool, r, repeat);
    int code = HF_TOOL_OK;

    if (outcome != HF_TOOL_ANSWERED && !*tool->client.why)
        return r->exit;
    if (outcome != HF_TOOL_ANSWERED)
        hf_tool_fail_once(&code, r->exit, "%s%s", tool->client.why,
                          outcome == HF_TOOL_MAYBE_EXECUTED ? "; the command may have been executed" : "");
    for (size_t i = 0; i < r->n_replies; i++)
        if (hf_tool_is_error(r->replies[i], NULL))
            hf_tool_fail_once(&code, HF_TOOL_FAILED, "%s", r->replies[i]->str);
    return code;
}

void hf_tool_allow_long_replies(struct hf_tool *tool, uint32_t seconds)
{
    tool->client.long_reply_s = seconds;
    if (tool->link && seconds != 0 && !tool->is_timeout_given)
        redisSetTimeout(tool->link, (struct timeval){.tv_sec = seconds});
}

/* Prepares the new connection in tool->link, if there is one, or closes it. */
static bool set_up(struct hf_tool *tool, bool probes)
{
    struct hf_tool_client *c = &tool->client;
    bool needs_release = !c->has_connected && !c->takes_any_server;

    c->selected = 0;
    if (tool->link && (!probes || hf_tool_is_alive(tool, tool->link) || no_answer(tool)) &&
        (c->checks_cluster ? check_cluster(tool) && learn_members(tool) : !needs_release || check_release(tool)) &&
        hf_tool_bind_tenant(tool, tool->link, c->why, sizeof c->why) && (!c->prepare || c->prepare(c->data))) {
        hf_tool_allow_long_replies(tool, c->long_reply_s);
        return c->has_connected = true;
    }
    hf_tool_disconnect(tool);
    return false;
}

static bool try_servers(struct hf_tool *tool, bool is_reconnect)
{
    struct hf_tool_client *c = &tool->client;
    uint32_t n = count_servers(tool), first = is_reconnect ? c->current + !c->keeps_server : 0;
    /* If there is a choice, a node that is paused or hangs must not receive the command. */
    bool has_choice = n > 1 || tool->is_default;

    c->keeps_server = false;
    hf_tool_disconnect(tool);
    for (uint32_t i = 0; i < n && !is_interrupted(tool); i++) {
        c->current = (first + i) % n;
        tool->link_server = tool->servers[c->current];
        tool->link = hf_tool_connect_root(
            tool, tool->link_server, has_choice ? hf_tool_probe_ms(tool) : tool->timeout_ms, c->why, sizeof c->why);
        if (set_up(tool, has_choice || is_reconnect))
            return true;
        if (!is_reconnect)
            hf_tool_error("%s", c->why);
    }
    if (!tool->is_default || c->n_learned != 0 || is_interrupted(tool))
        return false;
    tool->link = hf_tool_find_neighbour(tool);
    tool->link_server = tool->neighbour;
    return set_up(tool, false);
}

bool hf_tool_connect_any(struct hf_tool *tool)
{
    return try_servers(tool, false);
}

bool hf_tool_open(struct hf_tool *tool)
{
    tool->client.checks_cluster = true;
    return hf_tool_connect_any(tool);
}

bool hf_tool_reconnect(struct hf_tool *tool)
{
    uint32_t previous = tool->client.current;

    if (!try_servers(tool, true))
        return false;
    if (tool->client.current != previous)
        hf_tool_error("now connected to %s", tool->link_server);
    return true;
}

void hf_tool_copy(struct hf_tool *copy, const struct hf_tool *tool)
{
    *copy = *tool;
    copy->link = NULL;
    copy->link_server = copy->servers[0];
    copy->client = (struct hf_tool_client){.n_learned = tool->client.n_learned};
    memcpy(copy->client.cluster, tool->client.cluster, sizeof copy->client.cluster);
}

void hf_tool_copy_for_thread(struct hf_tool *copy, const struct hf_tool *tool, bool reports_outages)
{
    hf_tool_copy(copy, tool);
    copy->client.checks_cluster = copy->client.has_connected = true;
    copy->client.current = tool->client.current;
    copy->client.is_quiet = !reports_outages;
    copy->link_server = tool->link_server;
    copy->link = hf_tool_connect(tool, tool->link_server, tool->timeout_ms, copy->client.why, sizeof copy->client.why);
}

bool hf_tool_open_member(struct hf_tool *copy, const struct hf_tool *tool, const char *address, uint64_t patience_ms)
{
    hf_tool_copy(copy, tool);
    snprintf(copy->servers[0], HF_TOOL_SERVER_SIZE, "%s", address);
    copy->n_servers = 1;
    copy->is_default = false;
    copy->client = (struct hf_tool_client){
        .patience_ms = patience_ms, .is_pinned = true, .is_quiet = true, .checks_cluster = true};
    return hf_tool_may_log_in(tool, address, copy->client.why, sizeof copy->client.why) && hf_tool_reconnect(copy);
}

/* A server sends nothing between requests, unless it closes the connection. */
void hf_tool_notice_close(struct hf_tool *tool)
{
    if (tool->link && (tool->link->err || poll(&(struct pollfd){.fd = tool->link->fd, .events = POLLIN}, 1, 0) > 0)) {
        SET_WHY(tool, "%s closed the connection", tool->link_server);
        hf_tool_disconnect(tool);
    }
}

/* ---- failures ------------------------------------------------------------------------------------------ */

enum hf_tool_outcome hf_tool_classify(struct hf_tool *tool, const redisReply *reply)
{
    if (!reply) {
        no_answer(tool);
        return HF_TOOL_MAYBE_EXECUTED;
    }
    if (!hf_tool_is_error(reply, NULL) ||
        !(holdfast_may_have_happened(reply->str) || holdfast_is_worth_retrying(hf_tool_cause(reply))))
        return HF_TOOL_ANSWERED;
    SET_WHY(tool, "%s: %s", tool->link_server, reply->str);
    return holdfast_may_have_happened(reply->str) ? HF_TOOL_MAYBE_EXECUTED : HF_TOOL_NOT_EXECUTED;
}

bool hf_tool_pause(struct hf_tool *tool, struct hf_tool_outage *outage)
{
    const struct hf_tool_client *c = &tool->client;
    uint64_t now_ms = hf_tool_now_ms();

    if (outage->since_ms == 0)
        outage->since_ms = now_ms;
    if (hf_tool_is_stopped() || is_interrupted(tool) ||
        now_ms - outage->since_ms >= (c->patience_ms != 0 ? c->patience_ms : tool->timeout_ms))
        return false;
    if (now_ms - outage->since_ms >= NOTICE_MS && !outage->is_reported && !c->is_quiet) {
        hf_tool_error("the cluster is unavailable (%s); trying again", c->why);
        outage->is_reported = true;
    }
    (void)poll(NULL, 0, (int)hf_reach_pause_ms(&outage->backoff));
    return true;
}

/* ---- sending ------------------------------------------------------------------------------------------- */

struct attempt {
    struct hf_tool *tool;
    struct hf_tool_request *r;
    size_t n_answered;
    bool has_reached; /* a server */
    bool is_lost;     /* a command may have been executed without a final reply */
    bool should_move; /* another node may do better */
};

/* Takes the reply to command i, or to the SELECT that precedes it if `is_sent` is false. */
static bool record(struct attempt *a, size_t i, redisReply *reply, bool is_sent)
{
    enum hf_tool_outcome outcome = hf_tool_classify(a->tool, reply);

    if (outcome == HF_TOOL_ANSWERED) {
        a->r->replies[i] = reply;
        a->n_answered++;
        return true;
    }
    if (is_sent && outcome == HF_TOOL_MAYBE_EXECUTED)
        a->is_lost = a->r->is_uncertain[i] = true;
    a->should_move |= !hf_tool_is_error(reply, HOLDFAST_OVERLOADED);
    freeReplyObject(reply);
    return false;
}

/* If the server refuses the database, that error becomes the reply to each command. */
static bool select_database(struct attempt *a)
{
    struct hf_tool_client *c = &a->tool->client;

    for (size_t i = 0; i < a->r->n_replies && c->selected != c->database; i++) {
        redisReply *reply;

        if (a->r->replies[i])
            continue;
        reply = redisCommand(a->tool->link, "SELECT %" PRIu64, c->database);
        if (reply && reply->type != REDIS_REPLY_ERROR) {
            c->selected = c->database;
            freeReplyObject(reply);
        } else if (!record(a, i, reply, false)) {
            break;
        }
    }
    return c->selected == c->database;
}

static size_t start_of(const struct hf_tool_request *r, size_t i)
{
    return i < hf_tool_pending(r) ? (size_t)hf_load_u64(r->starts.data + 8 * i) : r->bytes.len;
}

/* Sends the commands that have no final reply. */
static void exchange(struct attempt *a)
{
    const struct hf_tool_request *r = a->r;
    redisContext *link = a->tool->link;

    for (size_t i = 0; i < r->n_replies && link->err == 0; i++)
        if (!r->replies[i])
            (void)redisAppendFormattedCommand(link, (const char *)r->bytes.data + start_of(r, i),
                                              start_of(r, i + 1) - start_of(r, i));
    for (size_t i = 0; i < r->n_replies; i++) {
        void *reply = NULL;

        if (r->replies[i])
            continue;
        if (link->err == 0)
            (void)redisGetReply(link, &reply);
        (void)record(a, i, reply, true);
    }
}

static void attempt(struct attempt *a, bool may_move)
{
    struct hf_tool *tool = a->tool;

    hf_tool_notice_close(tool);
    if (!tool->link && !(may_move && hf_tool_reconnect(tool)))
        return;
    tool->client.is_waiting = 1; /* before the test, so that no interrupt is missed */
    a->has_reached = !is_interrupted(tool);
    if (a->has_reached && select_database(a))
        exchange(a);
    tool->client.is_waiting = 0;
    if (a->is_lost || (a->should_move && may_move))
        hf_tool_disconnect(tool);
}

/* No server has accepted a new connection, and waiting would not change that. */
static bool has_lost_tenant(const struct hf_tool *tool)
{
    return tool->tenant && !tool->link && strstr(tool->client.why, "ERR no such tenant") != NULL;
}

enum hf_tool_outcome hf_tool_send(struct hf_tool *tool, struct hf_tool_request *r, unsigned repeat)
{
    bool may_move = (repeat & HF_TOOL_SAME_CONNECTION) == 0, is_uncertain = false;
    bool may_try = tool->link || tool->client.has_connected || hf_tool_open(tool);
    size_t n_left = hf_tool_pending(r);
    struct hf_tool_outage outage = {0};
    struct attempt a = {0};

    free_replies(r);
    r->n_replies = n_left;
    r->replies = hf_calloc(n_left + 1, sizeof(redisReply *));
    r->is_uncertain = hf_calloc(n_left + 1, sizeof *r->is_uncertain);
    tool->client.why[0] = 0;
    while (may_try && n_left != 0) {
        a = (struct attempt){.tool = tool, .r = r};
        attempt(&a, may_move);
        n_left -= a.n_answered;
        if (a.n_answered != 0)
            outage = (struct hf_tool_outage){0};
        may_try = n_left != 0 && (repeat & (a.is_lost ? HF_TOOL_IF_UNCERTAIN : HF_TOOL_IF_NOT_EXECUTED)) != 0 &&
                  (may_move || tool->link) && !has_lost_tenant(tool) && hf_tool_pause(tool, &outage);
    }
    hf_tool_discard(r);
    for (size_t i = 0; i < r->n_replies; i++)
        is_uncertain |= !r->replies[i] && r->is_uncertain[i];
    r->exit = n_left == 0     ? HF_TOOL_OK
              : is_uncertain  ? HF_TOOL_NO_ANSWER
              : a.has_reached ? HF_TOOL_FAILED
                              : HF_TOOL_NO_SERVER;
    return n_left == 0 ? HF_TOOL_ANSWERED : is_uncertain ? HF_TOOL_MAYBE_EXECUTED : HF_TOOL_NOT_EXECUTED;
}
