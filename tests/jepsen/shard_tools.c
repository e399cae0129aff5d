/* shard_tools.c: the means of fault_shard.c: the list of shards, nodes that wait at crash points, and the process of
 * `holdfast rebalance`. */
#include "jepsen/shards.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define LIST_MS 3000 /* the leader waits for 2 s if a shard does not reply */

/* ---- the list ---- */

/* Returns a nil reply if the map has no such field. */
static const redisReply *field_of(const redisReply *map, const char *name)
{
    static const redisReply none = {.type = REDIS_REPLY_NIL};

    for (size_t i = 0; i + 1 < map->elements; i += 2)
        if (map->element[i]->str && strcmp(map->element[i]->str, name) == 0)
            return map->element[i + 1];
    return &none;
}

static bool field_is(const redisReply *map, const char *name, const char *text)
{
    const char *value = field_of(map, name)->str;

    return value && strcmp(value, text) == 0;
}

static unsigned bit_of(const struct hj_cluster *c, const redisReply *row)
{
    for (unsigned i = 0; i < c->n; i++)
        if (field_is(row, "name", c->nodes[i].name))
            return 1u << i;
    return 0;
}

static void read_shard(const struct hj_cluster *c, const redisReply *row, struct hj_listing *l)
{
    const redisReply *nodes = field_of(row, "nodes");

    l->is_settled &= field_is(row, "state", "serving") && field_of(row, "common-lag")->integer == 0 &&
                     field_of(row, "staged-voters")->integer == 0;
    for (size_t i = 0; i < nodes->elements; i++) {
        bool is_voter = field_is(nodes->element[i], "role", "voter");

        *(is_voter ? &l->voters[l->n_shards] : &l->others) |= bit_of(c, nodes->element[i]);
        l->is_settled &= is_voter && field_of(nodes->element[i], "connected")->integer != 0;
    }
    l->n_shards++;
}

bool hj_list_shards(struct hj_cluster *c, struct hj_listing *out)
{
    const struct hj_node *leader = hj_shard_leader(c, 0);
    redisReply *reply = leader ? hj_node_reply(leader, c->o->password, LIST_MS, "HF.SHARD LIST") : NULL;
    const redisReply *shards, *idle, *owner;
    bool ok;

    if (!reply)
        return false;
    shards = field_of(reply, "shards");
    idle = field_of(reply, "idle");
    owner = field_of(reply, "operator");
    *out = (struct hj_listing){.is_splitting = field_of(reply, "split")->elements != 0};
    out->is_settled = !out->is_splitting;
    snprintf(out->owner, sizeof out->owner, "%s", owner->str ? owner->str : "");
    for (size_t i = 0; i < shards->elements && i < HJ_NODES_MAX; i++)
        read_shard(c, shards->element[i], out);
    for (size_t i = 0; i < idle->elements; i++)
        out->idle |= bit_of(c, idle->element[i]);
    ok = out->n_shards != 0 && !field_is(shards->element[0], "state", "unreachable");
    freeReplyObject(reply);
    return ok;
}

unsigned hj_count_shards(const struct hj_cluster *c, const struct hj_node *node)
{
    redisReply *reply = c->o->shards ? hj_node_reply(node, c->o->password, LIST_MS, "HF.SHARD LIST") : NULL;
    size_t n = reply && field_of(reply, "split")->elements == 0 ? field_of(reply, "shards")->elements : 0;

    freeReplyObject(reply);
    return c->o->shards ? (unsigned)n : 1;
}

/* ---- crash points ---- */

static void path_of(const struct hj_cluster *c, const char *name, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", c->dir, name);
}

void hj_hold(const struct hj_cluster *c, const char *point)
{
    char path[PATH_MAX];
    int fd;

    path_of(c, point, path);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd >= 0)
        close(fd);
}

void hj_release(const struct hj_cluster *c, const char *point)
{
    char path[PATH_MAX];

    path_of(c, point, path);
    unlink(path);
}

unsigned hj_held(const struct hj_cluster *c, const char *point)
{
    char path[PATH_MAX];
    unsigned nodes = 0;
    pid_t pid;
    int fd;

    path_of(c, point, path);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    while (read(fd, &pid, sizeof pid) == sizeof pid)
        for (unsigned i = 0; i < c->n; i++)
            nodes |= c->nodes[i].pid == pid ? 1u << i : 0;
    close(fd);
    return nodes;
}

/* ---- the tool ---- */

pid_t hj_tool_spawn(const struct hj_cluster *c, const char *log, const char *const *argv)
{
    char path[PATH_MAX];
    pid_t pid;
    int fd;

    path_of(c, log, path);
    fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (fd < 0)
        return 0;
    dprintf(fd, "%.3f s: holdfast", (double)hj_now() / 1e9);
    for (unsigned i = 1; argv[i]; i++)
        dprintf(fd, " %s", argv[i]);
    dprintf(fd, "\n");
    pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(fd, 1);
        dup2(fd, 2);
        execvp(argv[0], (char *const *)argv);
        _exit(127);
    }
    close(fd);
    return pid > 0 ? pid : 0;
}

void hj_tool_start(struct hj_cluster *c, struct hj_tool *t, unsigned first, const char *option, const char *value)
{
    char servers[HJ_NODES_MAX * 80] = "", path[PATH_MAX];
    const char *argv[] = {c->o->tool, "rebalance", option, value, "--server", servers, NULL};

    for (unsigned i = 0; i < 2 * HJ_NODES_MAX; i++) {
        unsigned at = (i + t->runs) % HJ_NODES_MAX; /* so that the runs begin with different nodes */

        if (at < c->n && (first >> at & 1) == (i < HJ_NODES_MAX))
            snprintf(servers + strlen(servers), sizeof servers - strlen(servers), "%s%s:%d", *servers ? "," : "",
                     c->nodes[at].host, c->nodes[at].port);
    }
    path_of(c, HJ_REBALANCE_LOG, path);
    if (t->runs++ == 0)
        unlink(path);
    t->pid = hj_tool_spawn(c, HJ_REBALANCE_LOG, argv);
}

void hj_tool_quote(struct hj_cluster *c, const char *log)
{
    char path[PATH_MAX], end[1024];

    path_of(c, log, path);
    hj_read_end(path, end, sizeof end);
    hf_buf_printf(&c->troubles, "%s ends with:\n%s", log, end);
}

bool hj_tool_has_succeeded(struct hj_cluster *c, struct hj_tool *t)
{
    int status, code;

    if (!t->pid || waitpid(t->pid, &status, WNOHANG) != t->pid)
        return false;
    t->pid = 0;
    code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    t->failures += code != 0;
    /* 1, 3 and 4 report a cluster that is not available. */
    if ((code < 0 || code == 2 || code > 4) && !hj_interrupted) {
        hf_buf_printf(&c->troubles, "holdfast rebalance exited unexpectedly (%s %d)\n", code < 0 ? "signal" : "status",
                      code < 0 ? WTERMSIG(status) : code);
        hj_tool_quote(c, HJ_REBALANCE_LOG);
    }
    return code == 0;
}

/* The owner is HOST:PID:NUMBER. */
bool hj_tool_has_lock(const struct hj_tool *t, const struct hj_listing *l)
{
    const char *colon = strchr(l->owner, ':');

    return t->pid && colon && strtol(colon + 1, NULL, 10) == t->pid;
}

bool hj_tool_await(struct hj_tool *t, int64_t until, const atomic_bool *is_over)
{
    int status = -1;

    while (t->pid && !*is_over && hj_now() < until && hj_sleep_until(hj_now() + 10 * HJ_MS))
        if (waitpid(t->pid, &status, WNOHANG) == t->pid)
            t->pid = 0;
    hj_tool_kill(t);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

void hj_tool_kill(struct hj_tool *t)
{
    if (!t->pid)
        return;
    kill(t->pid, SIGKILL);
    while (waitpid(t->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    t->pid = 0;
}
