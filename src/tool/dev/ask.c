/* ask.c: queries the status of the nodes of `holdfast dev`, and waits for them to reach a given state. */
#include "base/util.h"
#include "dev/dev.h"
#include "tool/info.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define ANSWER_MS           3000
#define LOOK_MS             10 /* between two looks */
#define NODE_PATIENCE_MS    30000u
#define LEADER_PATIENCE_MS  60000u
#define ELECTION_MS         10000u
#define RESTART_PATIENCE_S  120
#define RESTART_PATIENCE_IN "HOLDFAST_RESTART_PATIENCE" /* seconds */

void hf_dev_wait_a_moment(void)
{
    poll(NULL, 0, LOOK_MS);
}

/* The reply of node n; NULL = none. The password that the nodes get from the environment is given first, or that of the
 * tool. One that is not needed does no harm. */
static redisReply *ask(const struct hf_dev *d, uint32_t n, const char *command)
{
    const char *password = getenv("HOLDFAST_REQUIREPASS");
    struct timeval patience = {.tv_sec = ANSWER_MS / 1000, .tv_usec = 0};
    redisContext *link = redisConnectWithTimeout("127.0.0.1", (int)hf_dev_port(d, n, HF_DEV_CLIENT), patience);
    redisReply *reply = NULL;

    if (!password || !*password)
        password = getenv("HOLDFAST_PASSWORD");
    if (link && !link->err && redisSetTimeout(link, patience) == REDIS_OK) {
        if (password && *password)
            freeReplyObject(redisCommand(link, "AUTH %s", password));
        reply = redisCommand(link, command);
    }
    if (link)
        redisFree(link);
    return reply;
}

/* An idle node has no port for clients. It is ready when the cluster lists it. */
static bool ask_idle(const struct hf_dev *d, uint32_t n, struct hf_dev_info *out)
{
    static const char request[] = "GET /readyz?voter&idle HTTP/1.0\r\n\r\n", mark[] = "\r\n\r\nidle: ";
    struct timeval patience = {.tv_sec = ANSWER_MS / 1000, .tv_usec = 0};
    redisContext *link = redisConnectWithTimeout("127.0.0.1", (int)hf_dev_port(d, n, HF_DEV_HTTP), patience);
    char page[2048] = "";
    const char *problem;

    if (link && !link->err && redisSetTimeout(link, patience) == REDIS_OK &&
        send(link->fd, request, sizeof request - 1, MSG_NOSIGNAL) > 0)
        (void)!recv(link->fd, page, sizeof page - 1, MSG_WAITALL);
    if (link)
        redisFree(link);
    problem = strstr(page, mark);
    if (!problem)
        return false;
    problem += sizeof mark - 1;
    *out = (struct hf_dev_info){.role = "idle", .is_idle = true, .is_ready = strncmp(page + 8, " 200", 4) == 0};
    snprintf(out->problem, sizeof out->problem, "%.*s", (int)strcspn(problem, "\n"), problem);
    return true;
}

static void ask_shard(const struct hf_dev *d, uint32_t n, struct hf_dev_info *out)
{
    redisReply *reply = ask(d, n, "INFO shards");

    if (reply && reply->type == REDIS_REPLY_STRING)
        hf_info_text(reply, "shard", out->shard, sizeof out->shard);
    freeReplyObject(reply);
}

bool hf_dev_ask(const struct hf_dev *d, uint32_t n, struct hf_dev_info *out)
{
    static bool is_said;
    redisReply *reply = ask(d, n, "INFO raft");
    bool ok = reply && reply->type == REDIS_REPLY_STRING;

    *out = (struct hf_dev_info){0};
    if (ok) {
        hf_info_text(reply, "raft_state", out->role, sizeof out->role);
        hf_info_text(reply, "raft_term", out->term, sizeof out->term);
        hf_info_text(reply, "raft_commit_index", out->commit, sizeof out->commit);
        hf_info_text(reply, "raft_applied_index", out->applied, sizeof out->applied);
        hf_info_text(reply, "raft_problem", out->problem, sizeof out->problem);
        out->is_ready = hf_info_number(reply, "raft_ready") == 1;
        if (d->shards != 0)
            ask_shard(d, n, out);
    } else if (!reply && d->shards != 0) {
        ok = ask_idle(d, n, out);
    } else if (reply && reply->type == REDIS_REPLY_ERROR && !is_said) {
        is_said = true;
        hf_dev_fail(d, "node %u returned %s%s", n, reply->str,
                    hf_tool_is_error(reply, "NOAUTH") ? "; set the password in HOLDFAST_PASSWORD" : "");
    }
    freeReplyObject(reply);
    return ok;
}

bool hf_dev_wait_for_node(const struct hf_dev *d, uint32_t n)
{
    uint64_t end = hf_tool_now_ms() + NODE_PATIENCE_MS;

    for (;;) {
        redisReply *reply = ask(d, n, "PING");
        struct hf_dev_info info;
        pid_t pid;

        if (reply || (d->shards != 0 && ask_idle(d, n, &info))) { /* an error is a sign of life as well */
            freeReplyObject(reply);
            return true;
        }
        pid = hf_dev_pid(d, n);
        if (pid == 0 || !hf_dev_is_alive(pid)) {
            hf_dev_print_last_words(d, n);
            return hf_dev_fail(d, "node %u has exited", n);
        }
        if (hf_tool_now_ms() > end)
            return hf_dev_fail(d, "node %u does not answer; see %s/node%u/log", n, d->dir, n);
        hf_dev_wait_a_moment();
    }
}

static bool answers_reads(const struct hf_dev *d, uint32_t n)
{
    redisReply *reply = ask(d, n, "GET holdfast:no-such-key");
    bool ok = reply && reply->type == REDIS_REPLY_NIL;

    freeReplyObject(reply);
    return ok;
}

uint32_t hf_dev_wait_for_leader(const struct hf_dev *d)
{
    uint64_t end = hf_tool_now_ms() + LEADER_PATIENCE_MS;

    do {
        for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
            struct hf_dev_info info;
            pid_t pid = hf_dev_pid(d, n);

            if (pid == 0 || hf_dev_is_paused(pid))
                continue;
            if (hf_dev_ask(d, n, &info) && strcmp(info.role, "leader") == 0 && answers_reads(d, n))
                return n;
        }
        hf_dev_wait_a_moment();
    } while (hf_tool_now_ms() < end);
    return 0;
}

uint32_t hf_dev_find_first_leader(const struct hf_dev *d)
{
    uint64_t end = hf_tool_now_ms() + ELECTION_MS;
    bool is_any_running = false;

    do {
        for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
            struct hf_dev_info info;
            pid_t pid = hf_dev_pid(d, n);

            if (pid == 0 || hf_dev_is_paused(pid))
                continue;
            is_any_running = true;
            if (hf_dev_ask(d, n, &info) && strcmp(info.role, "leader") == 0 &&
                (d->shards == 0 || strcmp(info.shard, "0") == 0))
                return n;
        }
        hf_dev_wait_a_moment();
    } while (is_any_running && hf_tool_now_ms() < end);
    return 0;
}

/* ---- a node that comes back -------------------------------------------------------------------------------- */

static uint64_t restart_patience_ms(void)
{
    const char *text = getenv(RESTART_PATIENCE_IN);
    int64_t seconds;

    if (!text || !hf_parse_int64(hf_slice_str(text), &seconds) || seconds < 0 || seconds > 86400)
        seconds = RESTART_PATIENCE_S;
    return (uint64_t)seconds * 1000;
}

/* What the leader of this shard has committed; -1 = unknown. */
static int64_t find_goal(const struct hf_dev *d, const char *shard)
{
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        struct hf_dev_info info;
        int64_t index;

        if (hf_dev_pid(d, n) != 0 && hf_dev_ask(d, n, &info) && strcmp(info.role, "leader") == 0 &&
            strcmp(info.shard, shard) == 0 && hf_parse_int64(hf_slice_str(info.commit), &index))
            return index;
    }
    return -1;
}

bool hf_dev_wait_until_caught_up(const struct hf_dev *d, uint32_t n, char *why, size_t why_size)
{
    uint64_t end = hf_tool_now_ms() + restart_patience_ms();
    struct hf_dev_info info = {0};
    int64_t goal = -1;

    do {
        pid_t pid = hf_dev_pid(d, n);
        int64_t applied;

        if (pid == 0 || !hf_dev_is_alive(pid)) {
            hf_dev_print_last_words(d, n);
            snprintf(why, why_size, "it has exited");
            return false;
        }
        if (hf_dev_ask(d, n, &info) && !info.is_idle && goal < 0)
            goal = find_goal(d, info.shard);
        if (info.is_ready &&
            (info.is_idle || (goal >= 0 && hf_parse_int64(hf_slice_str(info.applied), &applied) && applied >= goal)))
            return true;
        hf_dev_wait_a_moment();
    } while (hf_tool_now_ms() < end);
    snprintf(why, why_size, "it has not caught up: %s", *info.problem ? info.problem : "the others are ahead");
    return false;
}

/* Waits until a field of INFO members equals `value` or, with `is_field`, the field of that name. */
static bool wait_for_field(const struct hf_dev *d, uint32_t n, const char *field, const char *value, bool is_field)
{
    uint64_t end = hf_tool_now_ms() + restart_patience_ms();

    do {
        redisReply *reply = ask(d, n, "INFO members");
        bool is_equal =
            reply && reply->type == REDIS_REPLY_STRING &&
            hf_slice_eq(hf_info_field(reply, field), is_field ? hf_info_field(reply, value) : hf_slice_str(value));

        freeReplyObject(reply);
        if (is_equal)
            return true;
        hf_dev_wait_a_moment();
    } while (hf_tool_now_ms() < end && hf_dev_pid(d, n) != 0);
    return false;
}

bool hf_dev_wait_for_role(const struct hf_dev *d, uint32_t n, const char *role)
{
    return wait_for_field(d, n, "member_role", role, false);
}

bool hf_dev_wait_for_level(const struct hf_dev *d, uint32_t n)
{
    return wait_for_field(d, n, "feature_level", "feature_level_max", true);
}
