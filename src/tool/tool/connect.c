/* connect.c: opens connections according to the options, and runs commands on them. See tools.h. */
#include "base/address.h"
#include "reach/reach.h"
#include "tool/secure.h"
#include "tool/tenants.h"
#include "tool/tools.h"

#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

/* A node answers PING immediately unless it is paused or hangs. */
#define ALIVE_TIMEOUT_MS 3000u

/* The most that a TLS port sends to a client without TLS before it closes the connection: an alert, and FIN. */
#define ALERT_BYTES 8u
#define NEEDS_TLS   "this port requires TLS: connect with --tls"

static struct timeval timeval_of(uint64_t ms)
{
    return (struct timeval){.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)};
}

/* Tries every address of the name, each with the whole time limit; hiredis tries only one address family, and stops
 * at the first refusal. On failure, returns NULL and fills `why`. */
static redisContext *connect_to_any(const char *host, int port, struct timeval limit, char *why, size_t why_size)
{
    struct addrinfo *found = NULL;
    redisContext *link = NULL;
    int rc = hf_reach_look_up(host, HF_REACH_NAME_MS, NULL, &found);

    snprintf(why, why_size, "%s", rc != 0 ? gai_strerror(rc) : "out of memory");
    for (const struct addrinfo *ai = found; rc == 0 && ai != NULL && link == NULL; ai = ai->ai_next) {
        char number[NI_MAXHOST];

        if (getnameinfo(ai->ai_addr, ai->ai_addrlen, number, sizeof number, NULL, 0, NI_NUMERICHOST) != 0)
            continue;
        link = redisConnectWithTimeout(number, port, limit);
        if (link != NULL && link->err != 0) {
            snprintf(why, why_size, "%s", link->errstr);
            redisFree(link);
            link = NULL;
        }
    }
    if (found != NULL)
        freeaddrinfo(found);
    if (link != NULL)
        hf_reach_keep_alive(link->fd);
    return link;
}

static redisContext *connect_to_socket(const char *path, struct timeval limit, char *why, size_t why_size)
{
    redisContext *link = strlen(path) <= HF_UNIX_PATH_MAX ? redisConnectUnixWithTimeout(path, limit) : NULL;

    if (link != NULL && link->err == 0)
        return link;
    snprintf(why, why_size, "%s", link != NULL ? link->errstr : "the path is too long for a Unix socket");
    redisFree(link);
    return NULL;
}

/* Warns only once if a subcommand connects several times. */
static void warn_of_password(const char *server, const char *text)
{
    static thread_local char last[HF_TOOL_SERVER_SIZE];

    if (strcmp(last, server) == 0)
        return;
    snprintf(last, sizeof last, "%s", server);
    hf_tool_error("%s %s; continuing without a password", server, text);
}

static bool has_error(const redisReply *reply, const char *text)
{
    return hf_tool_is_error(reply, NULL) && strstr(reply->str, text);
}

static bool log_in(const struct hf_tool *tool, redisContext *link, const char *server, char *why, size_t why_size)
{
    redisReply *reply = tool->user ? redisCommand(link, "AUTH %s %s", tool->user, tool->password)
                                   : redisCommand(link, "AUTH %s", tool->password);
    bool ok = false;

    if (!reply) {
        snprintf(why, why_size, "no answer from %s: %s", server, hf_tool_trouble(link));
        return false;
    }
    if (reply->type != REDIS_REPLY_ERROR) {
        ok = true;
    } else if (has_error(reply, HF_REACH_NO_PASSWORD)) {
        /* Clients get a password before their cluster does, so this is accepted, as in redis-cli. */
        warn_of_password(server, "has no password yet");
        ok = true;
    } else if (tool->local.has_password && has_error(reply, "WRONGPASS")) {
        /* The user did not ask to log in, and may do so in the shell. */
        warn_of_password(server, "refuses the password of " HF_SERVICE_SETTINGS);
        ok = true;
    } else if (has_error(reply, HF_REACH_NEEDS_TLS)) {
        snprintf(why, why_size, "%s: " NEEDS_TLS, server);
    } else if (has_error(reply, HF_REACH_IS_FULL)) {
        snprintf(why, why_size, "%s refuses the connection: %s", server, reply->str);
    } else {
        snprintf(why, why_size, "%s refuses the password: %s", server, reply->str);
    }
    freeReplyObject(reply);
    return ok;
}

bool hf_tool_may_log_in(const struct hf_tool *tool, const char *server, char *why, size_t why_size)
{
    if (!tool->password || !*tool->password || tool->is_default || tool->n_servers == 0)
        return true;
    for (uint32_t i = 0; i < tool->n_servers; i++)
        if (strcmp(tool->servers[i], server) == 0 || hf_reach_may_try(tool->servers[i], server))
            return true;
    snprintf(why, why_size,
             "the password is not sent to %s, which a node on another machine advertises: correct that node's setting "
             "advertise, or add the address to --server",
             server);
    return false;
}

redisContext *hf_tool_connect_root(const struct hf_tool *tool, const char *server, uint64_t timeout_ms, char *why,
                                   size_t why_size)
{
    char host[HF_TOOL_SERVER_SIZE], reason[512];
    struct timeval limit = timeval_of(timeout_ms < HF_REACH_CONNECT_MS ? timeout_ms : HF_REACH_CONNECT_MS);
    bool is_unix = server[0] == '/';
    int port;
    redisContext *link;

    if (!hf_tool_may_log_in(tool, server, why, why_size))
        return NULL;
    if (is_unix) {
        link = connect_to_socket(server, limit, reason, sizeof reason);
    } else if (hf_reach_split_server(server, host, sizeof host, &port)) {
        link = connect_to_any(host, port, limit, reason, sizeof reason);
    } else {
        snprintf(why, why_size, "%s is not HOST:PORT", server);
        return NULL;
    }
    if (!link) {
        snprintf(why, why_size, "cannot connect to %s: %s", server, reason);
        return NULL;
    }
    if (tool->is_secure && !is_unix) { /* with a Unix socket, TLS applies only to the other nodes */
        link = hf_secure_link(tool, link, host, timeval_of(timeout_ms), reason, sizeof reason);
        if (!link) {
            snprintf(why, why_size, "cannot establish TLS with %s: %s", server, reason);
            return NULL;
        }
    }
    redisSetTimeout(link, timeval_of(timeout_ms));
    if (tool->password && *tool->password && !log_in(tool, link, server, why, why_size)) {
        redisFree(link);
        return NULL;
    }
    return link;
}

redisContext *hf_tool_connect(const struct hf_tool *tool, const char *server, uint64_t timeout_ms, char *why,
                              size_t why_size)
{
    redisContext *link = hf_tool_connect_root(tool, server, timeout_ms, why, why_size);

    if (!link || hf_tool_bind_tenant(tool, link, why, why_size))
        return link;
    redisFree(link);
    return NULL;
}

/* Whether a connection without TLS has ended before its first reply. This is all that Redis shows of a TLS port. */
static bool has_ended_at_once(const redisContext *link)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;

    return link->err != 0 && getsockopt(link->fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           info.tcpi_bytes_received <= (link->err == REDIS_ERR_PROTOCOL ? ALERT_BYTES : 1);
}

const char *hf_tool_trouble(const redisContext *link)
{
    /* hiredis reports a timeout with the text of EAGAIN. */
    if (strstr(link->errstr, "temporarily unavailable"))
        return "timed out";
    return has_ended_at_once(link) ? "it closed the connection; if the port requires TLS, connect with --tls"
                                   : link->errstr;
}

uint64_t hf_tool_probe_ms(const struct hf_tool *tool)
{
    return tool->timeout_ms < ALIVE_TIMEOUT_MS ? tool->timeout_ms : ALIVE_TIMEOUT_MS;
}

bool hf_tool_is_alive(const struct hf_tool *tool, redisContext *link)
{
    redisReply *reply;
    bool needs_tls, is_refused;

    redisSetTimeout(link, timeval_of(hf_tool_probe_ms(tool)));
    reply = redisCommand(link, "PING");
    if (!reply)
        return false;
    needs_tls = has_error(reply, HF_REACH_NEEDS_TLS);
    /* Any other error is a sign of life. Only the first sentence of a refusal fits in errstr. */
    is_refused = has_error(reply, HF_REACH_IS_FULL) || has_error(reply, HF_REACH_IS_REMOTE);
    if (is_refused)
        snprintf(link->errstr, sizeof link->errstr, "%.*s", (int)strcspn(reply->str, ".;"), reply->str);
    freeReplyObject(reply);
    if (needs_tls)
        snprintf(link->errstr, sizeof link->errstr, NEEDS_TLS);
    redisSetTimeout(link, timeval_of(tool->timeout_ms));
    return !needs_tls && !is_refused;
}

void hf_tool_disconnect(struct hf_tool *tool)
{
    if (tool->link)
        redisFree(tool->link);
    tool->link = NULL;
}

/* ---- commands ------------------------------------------------------------------------------------------ */

int hf_tool_run(struct hf_tool *tool, int n, const char **words)
{
    struct hf_buf out = {0};
    redisReply *reply;
    int code;

    if (!tool->link && !hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    reply = redisCommandArgv(tool->link, n, words, NULL);
    if (!reply) {
        hf_tool_error("no answer from %s (%s): the command may have been executed", tool->link_server,
                      hf_tool_trouble(tool->link));
        hf_tool_disconnect(tool);
        return HF_TOOL_NO_ANSWER;
    }
    code = reply->type == REDIS_REPLY_ERROR ? HF_TOOL_FAILED : HF_TOOL_OK;
    hf_tool_print_reply(&out, reply, tool->style == HF_TOOL_JSON ? HF_TOOL_JSON : HF_TOOL_RAW);
    fwrite(out.data, 1, out.len, code == HF_TOOL_OK || tool->style == HF_TOOL_JSON ? stdout : stderr);
    hf_buf_free(&out);
    freeReplyObject(reply);
    return code;
}

redisReply *hf_tool_list_members(struct hf_tool *tool, int *code)
{
    redisReply *list;

    *code = HF_TOOL_NO_SERVER;
    if (!tool->link && !hf_tool_connect_any(tool))
        return NULL;
    list = redisCommand(tool->link, "HF.MEMBER LIST");
    *code = !list ? HF_TOOL_NO_ANSWER : list->type == REDIS_REPLY_ARRAY ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (*code == HF_TOOL_OK)
        return list;
    hf_tool_error("%s does not list the members: %s", tool->link_server,
                  !list                          ? hf_tool_trouble(tool->link)
                  : hf_tool_is_error(list, NULL) ? list->str
                                                 : "unexpected reply");
    freeReplyObject(list);
    return NULL;
}

/* ---- replies ------------------------------------------------------------------------------------------- */

size_t hf_tool_count(const redisReply *array)
{
    return array && array->type == REDIS_REPLY_ARRAY ? array->elements : 0;
}

const redisReply *hf_tool_at(const redisReply *array, size_t i)
{
    static const redisReply none = {.type = REDIS_REPLY_NIL};

    return i < hf_tool_count(array) ? array->element[i] : &none;
}

struct hf_slice hf_tool_bytes(const redisReply *reply)
{
    return reply && reply->str ? hf_slice(reply->str, reply->len) : hf_slice("", 0);
}

const redisReply *hf_tool_field(const redisReply *map, const char *name)
{
    for (size_t i = 0; map->type == REDIS_REPLY_ARRAY && i + 1 < map->elements; i += 2)
        if (map->element[i]->type == REDIS_REPLY_STRING && strcmp(map->element[i]->str, name) == 0)
            return map->element[i + 1];
    return NULL;
}

const char *hf_tool_text(const redisReply *map, const char *name)
{
    const redisReply *r = hf_tool_field(map, name);

    return r && (r->type == REDIS_REPLY_STRING || r->type == REDIS_REPLY_STATUS) ? r->str : "";
}

uint64_t hf_tool_uint(const redisReply *map, const char *name)
{
    const redisReply *r = hf_tool_field(map, name);

    return r && r->type == REDIS_REPLY_INTEGER && r->integer > 0 ? (uint64_t)r->integer : 0;
}
