/* application_client.c: runs a client's statements in its application. See application.h. */
#include "jepsen/application.h"
#include "jepsen/workload.h"

#include "base/mem.h"

#include <errno.h>
#include <holdfast/sqlite.h>
#include <sys/socket.h>
#include <unistd.h>

#define HANG_S       120u /* in addition to ten timeouts; longer than any pause */
#define HASTY_MAX_MS 30u

static void enter(struct hj_sqlite *s, enum hj_stage stage)
{
    if (s->stage != HJ_STAGE_IDLE)
        s->application->n_in_stage[s->stage]--;
    if (stage != HJ_STAGE_IDLE)
        s->application->n_in_stage[stage]++;
    s->stage = stage;
}

void hj_application_leave(struct hj_client *c)
{
    struct hj_sqlite *s = &c->sqlite;

    enter(s, HJ_STAGE_IDLE);
    redisFree(s->conn);
    s->conn = NULL;
    hf_buf_free(&s->uri);
}

void hj_application_blame(struct hj_client *c, const char *sql, const char *result)
{
    struct hj_application *a = c->sqlite.application;

    if (!atomic_exchange(&a->has_trouble, true))
        snprintf(a->trouble, sizeof a->trouble, "at %.3f s, %.150s: %.300s", (double)hj_now() / 1e9, sql, result);
}

/* ---- connecting ---- */

static bool pass_socket(const struct hj_application *a, int fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof fd)];
    } control = {.bytes = {0}};
    char byte = 0;
    struct msghdr message = {.msg_iov = &(struct iovec){&byte, 1},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};

    control.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof fd);
    return sendmsg(a->input[1], &message, MSG_DONTWAIT) == 1;
}

static bool attach(struct hj_client *c)
{
    struct timeval limit = {.tv_sec = HANG_S + c->cluster->o->timeout_ms / 100};
    struct hj_sqlite *s = &c->sqlite;
    int ends[2];
    bool ok;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return false;
    s->conn = redisConnectFd(ends[0]);
    ok = s->conn && redisSetTimeout(s->conn, limit) == REDIS_OK && pass_socket(s->application, ends[1]);
    close(ends[1]);
    if (!ok)
        hj_application_leave(c);
    return ok;
}

/* Some connections have a timeout near the duration of a commit, which makes unknown outcomes frequent. They are all in
 * the last application, because a process avoids a node after a timeout. Readers have another value of `nodes` than the
 * other clients of their process, and therefore their own sockets. */
static void choose_settings(struct hj_client *c)
{
    static const char *const nodes[HJ_APPLICATIONS] = {"leader", "any", "given"};
    static const unsigned busy_ms[] = {0, 20, 500};
    const struct hj_options *o = c->cluster->o;
    struct hj_sqlite *s = &c->sqlite;
    bool is_hasty = !s->is_reader && s->application->number == HJ_APPLICATIONS && hf_prng_below(&c->rng, 3) == 0;
    unsigned timeout_ms = is_hasty ? 1 + (unsigned)hf_prng_below(&c->rng, HASTY_MAX_MS) : hj_choose_timeout(c);

    hf_buf_printf(&s->uri, "nodes=%s&timeout=%u&consistency=%s%s%s",
                  nodes[(s->application->number - 1 + s->is_reader) % HJ_APPLICATIONS],
                  s->must_commit ? o->timeout_ms : timeout_ms, o->level ? o->level : "linearizable",
                  o->level_ms ? ":" : "", o->level_ms ? o->level_ms : "");
    hf_buf_put_u8(&s->uri, 0);
    s->busy_ms = HOLDFAST_SQLITE_BUSY_TIMEOUT_MS;
    if (!s->must_commit && hf_prng_below(&c->rng, 2))
        s->busy_ms = busy_ms[hf_prng_below(&c->rng, sizeof busy_ms / sizeof busy_ms[0])];
}

/* Most connections continue after an error, because what it has left in SQLite's cache must not become visible. */
bool hj_application_choose(struct hj_client *c, const char *database, const char *user, const char *password)
{
    struct hj_sqlite *s = &c->sqlite;
    unsigned n_uses = !s->has_failed ? 40 : s->must_commit ? 1 : 4; /* on average */
    struct hf_buf uri = {0};

    if (!s->application || (!s->must_commit && !s->is_reader && hf_prng_below(&c->rng, 3) == 0))
        return false;
    hf_buf_printf(&uri, "file:%s?vfs=holdfast%s%s&password=", database, user ? "&user=" : "", user ? user : "");
    for (const char *p = user ? password : c->cluster->o->password; p && *p; p++)
        hf_buf_printf(&uri, "%%%02x", (unsigned char)*p);
    hf_buf_put_u8(&uri, '&');
    if (hf_has_prefix(hf_buf_slice(&s->uri), hf_buf_slice(&uri)) && hf_prng_below(&c->rng, n_uses)) {
        hf_buf_free(&uri);
        return true;
    }
    hj_application_leave(c);
    s->uri = uri;
    choose_settings(c);
    return attach(c);
}

/* ---- statements ---- */

/* A refused commit has one code for all causes, so its message is examined too. */
static bool is_expected(const struct hj_client *c, int code, const char *message, bool may_commit)
{
    switch (code) {
    case HOLDFAST_SQLITE_UNKNOWN:
        return may_commit;
    case HOLDFAST_SQLITE_ABORTED:
    case SQLITE_ABORT:
    case SQLITE_BUSY:
    case SQLITE_BUSY_SNAPSHOT:
    case SQLITE_CANTOPEN:
    case SQLITE_CONSTRAINT_CHECK:
    case SQLITE_FULL:
        return true;
    case SQLITE_IOERR_AUTH:
    case SQLITE_READONLY: /* the login of a dropped tenant fails */
        return strcmp(c->recorder->h.workload, hj_workload_names[HJ_W_TENANTS]) == 0;
    case SQLITE_IOERR_WRITE:
        return strstr(message, "no such key") != NULL;
    default:
        return false;
    }
}

/* R742 */
static enum hj_fate judge_reply(struct hj_client *c, const char *sql, const redisReply *reply, bool may_commit)
{
    const char *text = reply->element[HJ_REPLY_TEXT]->str;
    int code = (int)hj_number_of(reply->element[HJ_REPLY_CODE]);
    char error[300];

    enter(&c->sqlite, (enum hj_stage)hj_number_of(reply->element[HJ_REPLY_STAGE]));
    if (code == SQLITE_OK)
        return HJ_FATE_REPLY;
    snprintf(error, sizeof error, "SQLite %d: %s", code, text);
    snprintf(c->why, sizeof c->why, "%.127s", error);
    if (!is_expected(c, code, text, may_commit))
        hj_application_blame(c, sql, error);
    if (c->sqlite.stage != HJ_STAGE_IDLE) {
        hj_application_blame(c, "ROLLBACK", "the transaction is still open");
        hj_application_leave(c);
    }
    return code == HOLDFAST_SQLITE_UNKNOWN ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
}

static enum hj_fate judge_silence(struct hj_client *c, const char *sql, bool may_commit)
{
    if (c->sqlite.conn->err == REDIS_ERR_IO && errno == EAGAIN)
        hj_application_blame(c, sql, "the statement does not return");
    snprintf(c->why, sizeof c->why, "application %u has not replied", c->sqlite.application->number);
    hj_application_leave(c);
    return may_commit ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
}

enum hj_fate hj_application_run(struct hj_client *c, const char *sql, char **text)
{
    struct hj_sqlite *s = &c->sqlite;
    bool is_commit = s->stage == HJ_STAGE_WRITING && strcmp(sql, "COMMIT") == 0;
    bool may_commit = is_commit || (s->stage == HJ_STAGE_IDLE && !hf_has_prefix_str(hf_slice_str(sql), "BEGIN"));
    redisReply *reply;
    enum hj_fate fate;

    if (is_commit)
        enter(s, HJ_STAGE_COMMITTING);
    c->why[0] = 0;
    reply = redisCommand(s->conn, "%s %u %s", (const char *)s->uri.data, s->busy_ms, sql);
    fate = reply ? judge_reply(c, sql, reply, may_commit) : judge_silence(c, sql, may_commit);
    s->has_failed = fate != HJ_FATE_REPLY;
    s->n_commits[fate] += is_commit;
    if ((s->is_reader ? may_commit : is_commit) && !s->has_failed)
        s->must_commit = false;
    if (reply && text && !s->has_failed)
        *text = hf_strdup(reply->element[HJ_REPLY_TEXT]->str);
    freeReplyObject(reply);
    return fate;
}
