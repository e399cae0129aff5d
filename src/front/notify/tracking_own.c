/* tracking_own.c: an invalidation that a client causes itself follows the reply to its write, as in Redis.
 *
 * The feed usually brings a change before the reply arrives. So the writes of a tracking client carry its origin
 * through the log, and from a change with that origin until the reply for its entry, the client's invalidations are
 * deferred. Changes by other clients alone never defer anything: the client may be blocked for ever. */
#include "redis/internal.h"

/* Random, so that a node which restarts and replays old entries does not attribute them to a new client. Short enough
 * for HF_CARRIER_BYTES. */
#define ORIGINS (UINT64_C(1) << 53)

static struct hf_net_tracker **find(struct hf_net *net, uint64_t origin)
{
    struct hf_net_tracker **at = &net->tracking.by_origin[origin % HF_NET_ORIGIN_BUCKETS];

    while (*at && (*at)->origin != origin)
        at = &(*at)->next_by_origin;
    return at;
}

void hf_net_own_open(struct hf_net_tracker *t)
{
    struct hf_net *net = t->conn->net;

    if (t->origin != 0 || net->ops.status(net->ops.data)->level < net->in->level)
        return;
    do
        t->origin = 1 + hf_prng_below(&net->tracking.prng, ORIGINS);
    while (*find(net, t->origin));
    t->next_by_origin = NULL;
    *find(net, t->origin) = t;
}

void hf_net_own_close(struct hf_net_tracker *t)
{
    if (t->origin == 0)
        return;
    *find(t->conn->net, t->origin) = t->next_by_origin;
    t->origin = 0;
    hf_net_own_release(t, 0);
}

void hf_net_own_change(struct hf_net *net, const struct hf_feed_record *r)
{
    struct hf_net_tracker *t = r->kind == HF_FEED_KEY && r->origin != 0 ? *find(net, r->origin) : NULL;

    if (t)
        t->written_index = r->index;
}

static bool awaits_reply(const struct hf_net_tracker *t)
{
    return t->answered_index < t->written_index && t->conn->in_flight != 0;
}

void hf_net_own_push(struct hf_net_tracker *t, struct hf_slice flat)
{
    struct hf_env *env = t->conn->net->env;

    if (t->deferred.len == 0 && !awaits_reply(t)) {
        hf_net_request_push(t->conn, flat);
        return;
    }
    if (t->deferred.len == 0)
        t->deferred_ms = env->boot_ms(env);
    hf_buf_put_slice(&t->deferred, flat);
}

void hf_net_own_release(struct hf_net_tracker *t, uint64_t age_ms)
{
    struct hf_env *env = t->conn->net->env;
    struct hf_buf deferred = t->deferred;
    struct hf_reader in = hf_reader(hf_buf_slice(&deferred));

    if (deferred.len == 0 || (awaits_reply(t) && env->boot_ms(env) - t->deferred_ms < age_ms))
        return;
    t->deferred = (struct hf_buf){0};
    while (hf_reader_left(&in) != 0)
        hf_net_request_push(t->conn, hf_read_slice(&in));
    hf_buf_free(&deferred);
}
