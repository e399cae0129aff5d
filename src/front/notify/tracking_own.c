/* tracking_own.c: an invalidation that a client causes itself follows the reply to its write, as in Redis.
 *
 * The feed usually delivers a change before the reply arrives. The writes of a tracking client therefore carry its
 * origin through the log, and its invalidations are deferred from a change with that origin until the reply for that
 * entry. Changes by other clients alone never defer anything, because the client may be blocked indefinitely. */
#include "notify/internal.h"

#include "command/carrier.h"
#include "command/status.h"

/* Random, so that a node which restarts and replays old entries does not attribute them to a new client. Short enough
 * for HF_CARRIER_BYTES. */
#define ORIGINS (UINT64_C(1) << 53)

/* An origin is its own hash. */
static struct hf_notify_tracker *find(const struct hf_notify *nt, uint64_t origin)
{
    return hf_table_find(&nt->tracking.by_origin, origin);
}

void hf_notify_own_open(struct hf_notify_tracker *t)
{
    struct hf_notify *nt = t->conn->nt;

    if (t->origin != 0)
        return;
    do
        t->origin = 1 + hf_prng_below(&nt->tracking.prng, ORIGINS);
    while (find(nt, t->origin));
    hf_table_add(&nt->tracking.by_origin, &t->link, t->origin);
}

void hf_notify_own_close(struct hf_notify_tracker *t)
{
    if (t->origin == 0)
        return;
    hf_table_remove(&t->conn->nt->tracking.by_origin, &t->link);
    t->origin = 0;
    hf_notify_own_release(t, 0);
}

uint64_t hf_notify_origin(const struct hf_notify_conn *c)
{
    return c->tracker ? c->tracker->origin : 0;
}

void hf_notify_own_change(struct hf_notify *nt, const struct hf_feed_record *r)
{
    struct hf_notify_tracker *t = r->kind == HF_FEED_KEY && r->origin != 0 ? find(nt, r->origin) : NULL;

    if (t && nt->relayed.is_delivering)
        t->has_written_foreign = nt->config.front->has_requests_in_flight(t->conn);
    else if (t)
        t->written_index = r->index;
}

static bool awaits_reply(const struct hf_notify_tracker *t)
{
    return (t->answered_index < t->written_index || t->has_written_foreign) &&
           t->conn->nt->config.front->has_requests_in_flight(t->conn);
}

void hf_notify_own_push(struct hf_notify_tracker *t, struct hf_slice flat)
{
    struct hf_env *env = t->conn->nt->config.env;

    if (t->deferred.len == 0 && !awaits_reply(t)) {
        hf_notify_push(t->conn, flat);
        return;
    }
    if (t->deferred.len == 0)
        t->deferred_ms = env->boot_ms(env);
    hf_buf_put_slice(&t->deferred, flat);
    hf_payer_take_over(t->conn->payer, t->deferred.data);
}

void hf_notify_own_release(struct hf_notify_tracker *t, uint64_t age_ms)
{
    struct hf_env *env = t->conn->nt->config.env;
    struct hf_buf deferred = t->deferred;
    struct hf_reader in = hf_reader(hf_buf_slice(&deferred));

    if (deferred.len == 0 || (awaits_reply(t) && env->boot_ms(env) - t->deferred_ms < age_ms))
        return;
    t->has_written_foreign = false;
    t->deferred = (struct hf_buf){0};
    while (hf_reader_left(&in) != 0)
        hf_notify_push(t->conn, hf_read_slice(&in));
    hf_buf_free(&deferred);
}

void hf_notify_tracking_release(struct hf_notify_conn *c)
{
    hf_notify_own_release(c->tracker, HF_NOTIFY_DEFERRED_MS);
}
