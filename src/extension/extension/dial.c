/* dial.c: see dial.h. */
#include "extension/dial.h"

#include "base/util.h"

#include <errno.h>
#include <holdfast/errors.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

/* For a member's address that may not be reachable from here at all. */
#define UNTRUSTED_MS 250u
#define LIMIT_MIN_MS 100u
#define PROGRAM_MAX  64 /* bytes of its name */
#define UNSUPPORTED                                                                                                    \
    "the SQLite extension needs Holdfast " HF_REACH_RELEASE_MIN                                                        \
    " or later: upgrade all nodes, and use the extension of their release until then"

/* ---- logging in ---------------------------------------------------------------------------------------- */

enum step { STEP_AUTH, STEP_TENANT, STEP_HELP, STEP_NODES };

static bool explain(const struct login *l, enum step step, const char *error, struct failure *f)
{
    const char *user = *l->user ? l->user : "default";

    if (strstr(error, HF_REACH_NEEDS_TLS))
        return FAIL(f, HF_WIRE_MISCONFIGURED, "this port requires TLS; set HOLDFAST_TLS=yes");
    if (strstr(error, HF_REACH_IS_FULL) || hf_reach_is_transient(error))
        return FAIL(f, HF_WIRE_UNAVAILABLE, "%s", error);
    if (holdfast_error_is(error, "WRONGPASS"))
        return FAIL(f, HF_WIRE_DENIED,
                    "WRONGPASS the password of the user %s is %s, or that user is unknown or disabled", user,
                    *l->password ? "wrong" : "missing");
    if (holdfast_error_is(error, "NOAUTH"))
        return FAIL(f, HF_WIRE_DENIED, "NOAUTH a password is required; set HOLDFAST_PASSWORD");
    if (holdfast_error_is(error, "ERR unknown command"))
        return FAIL(f, HF_WIRE_MISCONFIGURED, UNSUPPORTED);
    if (step == STEP_AUTH) /* an error may quote the arguments */
        return FAIL(f, HF_WIRE_DENIED, "the login has failed: %.*s", (int)strcspn(error, "'`\""), error);
    if (step == STEP_TENANT)
        return FAIL(f, HF_WIRE_DENIED, "cannot use the tenant %s: %s", l->tenant, error);
    if (holdfast_error_is(error, "NOPERM"))
        return FAIL(f, HF_WIRE_DENIED, "%s; the SQLite extension needs +sql.pages", error);
    return FAIL(f, failure_classify(error), "%s", error);
}

/* A password is introduced node by node, so a node without one is accepted, as in the tool. */
static bool await_step(struct pooled *p, enum step step, struct received *reply, uint64_t limit_ms, struct failure *f)
{
    const char *error;

    if (!channel_await(&p->channel, reply, limit_ms, f))
        return false;
    error = received_error(reply);
    return !error || (step == STEP_AUTH && !*p->login->user && strstr(error, HF_REACH_NO_PASSWORD)) ||
           (step == STEP_HELP && holdfast_error_is(error, "NOPERM")) || explain(p->login, step, error, f);
}

/* The user of a program may run little more than SQL.PAGES, and a refused INFO would appear in the ACL log. The
 * subcommand CHECK therefore identifies the release: HF_REACH_RELEASE_MIN has introduced it. */
static bool check_release(const struct hf_answer *help, struct failure *f)
{
    for (size_t i = 0; i < hf_answer_count(help); i++)
        if (hf_has_prefix_str(hf_answer_at(help, i)->bytes, "CHECK "))
            return true;
    return help->kind == HF_ANSWER_ERROR || FAIL(f, HF_WIRE_MISCONFIGURED, UNSUPPORTED);
}

/* For CLIENT LIST, which allows only visible ASCII. Unlike CLIENT SETNAME, HELLO needs no permission. */
static void queue_name(struct channel *c)
{
    char host[HOST_NAME_MAX + 1] = "", name[PROGRAM_MAX + sizeof "[-2147483648]@" + HOST_NAME_MAX];

    (void)gethostname(host, HOST_NAME_MAX);
    snprintf(name, sizeof name, "%.*s[%d]@%s", PROGRAM_MAX, program_invocation_short_name, (int)getpid(), host);
    for (char *p = name; *p; p++)
        if (*p < '!' || *p > '~')
            *p = '?';
    channel_queue(c, WORDS(W("HELLO"), W("2"), W("SETNAME"), W(name)));
}

/* No request is pipelined with these: after a failed login, it would run as the default user (R716). */
static bool greet(const struct dial *d, struct pooled *p, uint64_t limit_ms, struct failure *f)
{
    const struct login *l = d->login;
    struct received reply = {0};
    bool ok, is_first;

    client_lock();
    is_first = !*l->cluster->id;
    client_unlock();
    if (*l->user)
        channel_queue(&p->channel, WORDS(W("AUTH"), W(l->user), W(l->password)));
    else if (*l->password)
        channel_queue(&p->channel, WORDS(W("AUTH"), W(l->password)));
    if (*l->tenant)
        channel_queue(&p->channel, WORDS(W("HF.TENANT"), W("USE"), W(l->tenant)));
    if (is_first)
        channel_queue(&p->channel, WORDS(W("SQL.PAGES"), W("HELP")));
    channel_queue(&p->channel, WORDS(W("SQL.PAGES"), W("NODES"), W(d->database)));
    queue_name(&p->channel);
    ok = (!(*l->user || *l->password) || await_step(p, STEP_AUTH, &reply, limit_ms, f)) &&
         (!*l->tenant || await_step(p, STEP_TENANT, &reply, limit_ms, f)) &&
         (!is_first || (await_step(p, STEP_HELP, &reply, limit_ms, f) && check_release(reply.answer, f))) &&
         await_step(p, STEP_NODES, &reply, limit_ms, f);
    client_lock();
    ok = ok && cluster_learn(l->cluster, p->node, d->key, reply.answer, f);
    client_unlock();
    ok = ok && channel_await(&p->channel, &reply, limit_ms, f); /* the name is optional */
    received_free(&reply);
    return ok;
}

/* ---- searching. These hold client_mutex, except while they connect ------------------------------------- */

enum rank { RANK_NONE, RANK_UNTRUSTED, RANK_OUTAGE, RANK_ERROR };

struct search {
    struct dial *d;
    struct cluster *cluster;
    uint64_t tried;
    struct failure *failure; /* the most informative one */
    enum rank rank;          /* of that */
    bool is_refused;         /* all nodes would give the same answer */
    bool is_interrupted;
    bool has_outage, has_timeout, has_starting_node;
};

/* An address that has never worked may belong to an unrelated server, so its error decides nothing. */
static bool is_trusted(const struct cluster *c, uint32_t node)
{
    return node < c->n_given || c->nodes[node].is_verified;
}

static void note_failure(struct search *s, uint32_t node, const struct failure *f)
{
    bool is_outage = f->result == HF_WIRE_UNAVAILABLE, counts = is_trusted(s->cluster, node);
    enum rank rank = !counts ? RANK_UNTRUSTED : is_outage ? RANK_OUTAGE : RANK_ERROR;

    s->is_refused = f->result == HF_WIRE_NO_MEMORY || (counts && !is_outage && f->result != HF_WIRE_MISCONFIGURED);
    s->has_outage |= is_outage;
    s->has_timeout |= f->is_timeout;
    s->has_starting_node |= hf_reach_is_transient(f->why);
    if (rank > s->rank || s->is_refused) {
        s->rank = rank;
        failure_set(s->failure, f->result, "cannot connect to %s: %s", s->cluster->addresses[node], f->why);
    }
    if (f->is_timeout)
        pool_avoid(s->cluster, node);
    else if (!s->is_refused)
        cluster_avoid(s->cluster, node);
}

static struct channel_limits limits_of(const struct dial *d, uint32_t node)
{
    uint64_t now_ms = client_now_ms();
    uint64_t left_ms = d->deadline_ms > now_ms + LIMIT_MIN_MS ? d->deadline_ms - now_ms : LIMIT_MIN_MS;
    uint64_t limit_ms = hf_backoff_ms(HF_REACH_CONNECT_MS, left_ms, d->n_slow);
    uint64_t name_ms = hf_min_u64(HF_REACH_NAME_MS, left_ms);

    if (is_trusted(d->login->cluster, node))
        return (struct channel_limits){name_ms, limit_ms, limit_ms};
    name_ms = hf_backoff_ms(UNTRUSTED_MS, name_ms, d->n_slow);
    return (struct channel_limits){name_ms, hf_min_u64(name_ms, HF_REACH_CONNECT_MS), limit_ms};
}

static struct pooled *connect_to(struct search *s, uint32_t node)
{
    struct channel_limits limits = limits_of(s->d, node);
    struct pooled *p = pool_add(s->d->login, node, s->d->interrupt);
    char address[HF_REACH_SERVER_SIZE];
    struct failure f;
    bool ok = p || FAIL_MEMORY(&f);

    s->tried |= UINT64_C(1) << node;
    memcpy(address, s->cluster->addresses[node], sizeof address);
    client_unlock();
    ok = ok && channel_connect(&p->channel, address, &s->cluster->tls, limits, &f) &&
         greet(s->d, p, limits.reply_ms, &f);
    /* The node is still avoided: a program with short deadlines would otherwise never leave a frozen one. */
    s->is_interrupted = !ok && hf_reach_is_interrupted(s->d->interrupt);
    client_lock();
    if (ok)
        return p;
    if (p)
        pool_drop(p);
    note_failure(s, node, &f);
    return NULL;
}

static struct pooled *try_leader(struct search *s)
{
    const struct dial *d = s->d;
    uint32_t node = d->wants_leader ? cluster_leader(s->cluster, d->key, client_now_ms()) : NODE_NONE;
    struct pooled *p;

    if (node == NODE_NONE || node == d->left || (s->tried >> node & 1))
        return NULL;
    p = pool_borrow(d->login, node, d->last_socket);
    return p ? p : connect_to(s, node);
}

/* A node that has just named the leader is left at once, because the process may run only one transaction. Addresses
 * that have never worked cannot use up the time before another is tried. */
static struct pooled *try_others(struct search *s)
{
    struct pooled *p = NULL, *better;

    while (!p) {
        uint32_t node = cluster_choose(s->cluster, s->tried, s->d->left);

        if (node == NODE_NONE || s->is_refused || s->is_interrupted ||
            (s->rank > RANK_UNTRUSTED && client_now_ms() >= s->d->deadline_ms))
            return NULL;
        p = connect_to(s, node);
    }
    better = try_leader(s);
    if (better)
        pool_drop(p);
    return better ? better : p;
}

/* A cluster that the process has never reached is reported at once, because its address is probably wrong. */
static bool is_hopeless(const struct search *s)
{
    if (s->is_refused || !s->has_outage)
        return true;
    return !*s->cluster->id && !s->has_starting_node && !(s->has_timeout && s->d->n_slow == 0);
}

struct pooled *dial_any(struct dial *d, struct failure *f)
{
    struct search s = {.d = d, .cluster = d->login->cluster, .failure = f};
    uint64_t start_ms = client_now_ms();
    struct pooled *p;

    client_lock();
    p = try_leader(&s);
    if (!p && d->left == NODE_NONE)
        p = pool_borrow(d->login, NODE_NONE, d->last_socket);
    if (!p)
        p = try_others(&s);
    d->is_hopeless = !p && !s.is_interrupted && is_hopeless(&s);
    d->n_slow += s.has_timeout || client_now_ms() >= start_ms + UNTRUSTED_MS;
    client_unlock();
    return p;
}

/* ---- probing ------------------------------------------------------------------------------------------- */

bool dial_is_frozen(const struct dial *d, uint32_t node, uint64_t limit_ms)
{
    struct login *login = d->login;
    char address[HF_REACH_SERVER_SIZE];
    struct received reply = {0};
    struct failure f;
    struct pooled *p;
    bool ok;

    client_lock();
    memcpy(address, login->cluster->addresses[node], sizeof address);
    p = login->cluster->n_nodes > 1 ? pool_add(login, node, d->interrupt) : NULL;
    client_unlock();
    if (!p)
        return false;
    channel_queue(&p->channel, WORDS(W("PING")));
    ok = channel_connect(&p->channel, address, &login->cluster->tls,
                         (struct channel_limits){limit_ms, limit_ms, limit_ms}, &f) &&
         channel_await(&p->channel, &reply, limit_ms, &f);
    received_free(&reply);
    client_lock();
    pool_drop(p);
    client_unlock();
    return !ok && f.is_timeout;
}
