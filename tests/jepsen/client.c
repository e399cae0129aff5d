/* client.c: hiredis connections, and the classification of replies. A command that was never sent has failed. The
 * outcome is unknown if it was sent and has no reply, or the reply begins with UNKNOWN. Every other error means that
 * the command was not executed. */
#include "jepsen/run.h"

#include "base/mem.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORDS_MAX 64u

static struct timeval time_of(unsigned ms)
{
    return (struct timeval){ms / 1000, (ms % 1000) * 1000};
}

static redisContext *connect_to(const struct hj_node *node, int port, const char *password, unsigned timeout_ms)
{
    redisContext *conn = redisConnectWithTimeout(node->host, port, time_of(timeout_ms < 1000 ? timeout_ms : 1000));
    redisReply *reply;

    if (conn && !conn->err && redisSetTimeout(conn, time_of(timeout_ms)) == REDIS_OK) {
        if (!password)
            return conn;
        reply = redisCommand(conn, "AUTH %s", password);
        if (reply && reply->type != REDIS_REPLY_ERROR) {
            freeReplyObject(reply);
            return conn;
        }
        if (reply)
            freeReplyObject(reply);
    }
    if (conn)
        redisFree(conn);
    return NULL;
}

/* Some are patient, some not: a request that was sent to a stopped node after others gave up on it finds that node as
 * it was when it wakes. */
unsigned hj_choose_timeout(struct hj_client *c)
{
    unsigned timeout = c->cluster->o->timeout_ms;

    if (c->is_impatient)
        return timeout / 10 + 1;
    if (hf_prng_below(&c->rng, 2))
        timeout = timeout / 10 + (unsigned)hf_prng_below(&c->rng, timeout / 4 + 1);
    return timeout;
}

bool hj_connect(struct hj_client *c)
{
    unsigned timeout = hj_choose_timeout(c);

    if (!c->conn) {
        const struct hj_node *node = &c->cluster->nodes[c->node];

        c->conn =
            connect_to(node, c->uses_cluster_port ? node->cluster_port : node->port, c->cluster->o->password, timeout);
        c->connections += c->conn != NULL;
    }
    return c->conn != NULL;
}

void hj_disconnect(struct hj_client *c)
{
    if (c->reply)
        freeReplyObject(c->reply);
    c->reply = NULL;
    if (c->conn)
        redisFree(c->conn);
    c->conn = NULL;
    hj_kafka_close(c);
}

void hj_move(struct hj_client *c)
{
    hj_disconnect(c);
    c->is_misplaced = false;
    c->node = (c->node + 1 + (unsigned)hf_prng_below(&c->rng, c->cluster->n)) % c->cluster->n;
}

/* Sends one command of the words of a line (changed). */
static bool send_line(struct hj_client *c, char *line)
{
    const char *argv[WORDS_MAX];
    char *save = NULL;
    int argc = 0;

    for (char *word = strtok_r(line, " ", &save); word && argc < (int)WORDS_MAX; word = strtok_r(NULL, " ", &save))
        argv[argc++] = word;
    return redisAppendCommandArgv(c->conn, argc, argv, NULL) == REDIS_OK;
}

static enum hj_fate broken(struct hj_client *c)
{
    if (c->conn->err == REDIS_ERR_IO && errno == EAGAIN)
        snprintf(c->why, sizeof c->why, "timed out");
    else
        snprintf(c->why, sizeof c->why, "connection: %.100s", c->conn->errstr[0] ? c->conn->errstr : "lost");
    hj_disconnect(c);
    return HJ_FATE_UNKNOWN;
}

static void drop_reply(struct hj_client *c)
{
    if (c->reply)
        freeReplyObject(c->reply);
    c->reply = NULL;
}

/* Sends a command for each line; how many, or -1 when that broke the connection. */
static int send_lines(struct hj_client *c, const char *commands)
{
    char *copy = hf_strdup(commands), *save = NULL;
    int n = 0;

    for (char *line = strtok_r(copy, "\n", &save); line && n >= 0; line = strtok_r(NULL, "\n", &save))
        n = send_line(c, line) ? n + 1 : -1;
    hf_free(copy);
    return n;
}

/* The next reply; its fate. */
static enum hj_fate next_reply(struct hj_client *c)
{
    void *reply = NULL;

    drop_reply(c);
    c->why[0] = 0;
    if (redisGetReply(c->conn, &reply) != REDIS_OK || !reply)
        return broken(c);
    c->reply = reply;
    if (c->reply->type != REDIS_REPLY_ERROR)
        return HJ_FATE_REPLY;
    snprintf(c->why, sizeof c->why, "%.100s", c->reply->str);
    c->is_misplaced |= strncmp(c->reply->str, "MOVED ", 6) == 0;
    return strncmp(c->reply->str, "UNKNOWN", 7) == 0 ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
}

enum hj_fate hj_next(struct hj_client *c)
{
    return next_reply(c);
}

enum hj_fate hj_ask_all(struct hj_client *c, const char *commands)
{
    enum hj_fate fate = HJ_FATE_REPLY;
    int n;

    drop_reply(c);
    c->why[0] = 0;
    if (!hj_connect(c)) {
        snprintf(c->why, sizeof c->why, "cannot connect");
        return HJ_FATE_FAILED;
    }
    n = send_lines(c, commands);
    if (n < 0)
        return broken(c);
    for (int i = 0; i < n && c->conn; i++)
        fate = next_reply(c);
    return fate;
}

enum hj_fate hj_ask_bytes(struct hj_client *c, const char *command, struct hf_slice argument)
{
    char format[128];

    if (!hj_connect(c)) {
        snprintf(c->why, sizeof c->why, "cannot connect");
        return HJ_FATE_FAILED;
    }
    snprintf(format, sizeof format, "%s %%b", command);
    if (redisAppendCommand(c->conn, format, argument.ptr, argument.len) != REDIS_OK)
        return broken(c);
    return next_reply(c);
}

enum hj_fate hj_ask_first(struct hj_client *c, const char *commands)
{
    if (!hj_connect(c)) {
        snprintf(c->why, sizeof c->why, "cannot connect");
        return HJ_FATE_FAILED;
    }
    return send_lines(c, commands) < 0 ? broken(c) : next_reply(c);
}

void hj_ask_many(struct hj_client *c, const char *commands, unsigned n, struct hj_answer *answers)
{
    for (unsigned i = 0; i < n; i++) {
        struct hj_answer *a = &answers[i];

        a->fate = i == 0 ? hj_ask_first(c, commands) : c->conn ? next_reply(c) : answers[i - 1].fate;
        a->number = a->fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_INTEGER ? c->reply->integer : HJ_NIL;
        snprintf(a->why, sizeof a->why, "%s", c->why);
    }
}

enum hj_fate hj_ask(struct hj_client *c, const char *fmt, ...)
{
    char line[512];
    va_list args;

    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    return hj_ask_all(c, line);
}

static char *numbers_of(const redisReply *map)
{
    struct hf_buf out = {0};
    char *text;

    for (size_t i = 0; i + 1 < map->elements; i += 2)
        if (map->element[i]->type == REDIS_REPLY_STRING && map->element[i + 1]->type == REDIS_REPLY_INTEGER)
            hf_buf_printf(&out, "%s:%lld\n", map->element[i]->str, map->element[i + 1]->integer);
    hf_buf_put_u8(&out, 0);
    text = hf_strdup((char *)out.data);
    hf_buf_free(&out);
    return text;
}

redisReply *hj_node_reply(const struct hj_node *node, const char *password, int timeout_ms, const char *command)
{
    redisContext *conn = connect_to(node, node->port, password, (unsigned)timeout_ms);
    redisReply *reply;

    if (!conn)
        return NULL;
    reply = redisCommand(conn, command);
    redisFree(conn);
    return reply;
}

char *hj_ask_node(const struct hj_node *node, const char *password, int timeout_ms, const char *command)
{
    redisReply *reply = hj_node_reply(node, password, timeout_ms, command);
    char *text = NULL;

    if (reply && (reply->type == REDIS_REPLY_STRING || reply->type == REDIS_REPLY_STATUS))
        text = hf_strdup(reply->str);
    else if (reply && reply->type == REDIS_REPLY_INTEGER)
        text = hf_asprintf("%lld", reply->integer);
    else if (reply && reply->type == REDIS_REPLY_ARRAY)
        text = numbers_of(reply);
    if (reply)
        freeReplyObject(reply);
    return text;
}

char *hj_member_roles(const struct hj_node *node, const char *password)
{
    redisReply *reply = hj_node_reply(node, password, 1000, "HF.MEMBER LIST");
    struct hf_buf out = {0};
    char *text = NULL;

    if (reply && reply->type == REDIS_REPLY_ARRAY) {
        for (size_t i = 0; i < reply->elements; i++) {
            const redisReply *row = reply->element[i];
            const char *name = NULL, *role = NULL;

            for (size_t j = 0; row->type == REDIS_REPLY_ARRAY && j + 1 < row->elements; j += 2) {
                const redisReply *k = row->element[j], *v = row->element[j + 1];

                if (k->type == REDIS_REPLY_STRING && v->type == REDIS_REPLY_STRING && strcmp(k->str, "name") == 0)
                    name = v->str;
                if (k->type == REDIS_REPLY_STRING && v->type == REDIS_REPLY_STRING && strcmp(k->str, "role") == 0)
                    role = v->str;
            }
            if (name && role)
                hf_buf_printf(&out, " %s=%s", name, role);
        }
        hf_buf_put_u8(&out, 0);
        text = hf_strdup((char *)out.data);
        hf_buf_free(&out);
    }
    if (reply)
        freeReplyObject(reply);
    return text;
}
