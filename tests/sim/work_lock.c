/* work_lock.c: the lock and lease workload. Clients acquire locks for a time or by lease, write under their tokens
 * (even after the lock may have passed to another client), and release the locks or let them expire. Keys are attached
 * to leases that are renewed, revoked or abandoned.
 *
 * Checked here, from the replies and without the model: a token is not lower than any token returned before it was
 * requested, and a write is not executed if a later token was returned before the write was sent. */
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LEASE_KEYS 30u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_nothing(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

static bool is_int(struct hf_slice reply, uint64_t *v)
{
    struct hf_reader in = hf_reader(reply);

    if (hf_read_u8(&in) != HF_REPLY_INT)
        return false;
    *v = hf_read_u64(&in);
    return true;
}

/* ---- locks -------------------------------------------------------------------------------------------- */

/* args: lock; the greatest token known when it was sent; the token */
static struct request *send_lock_command(struct sim *s, struct client *c, unsigned lock, uint64_t token,
                                         const char *text,
                                         void (*done)(struct sim *, struct request *, enum answer, struct hf_slice))
{
    struct request *r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, done);

    r->args[0] = lock;
    r->args[1] = s->lock_high[lock];
    r->args[2] = token;
    return r;
}

static void on_locked(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_lock *mine = &r->client->lock;
    uint64_t lock = r->args[0], token;

    if (answer != ANSWER_GIVEN || !is_int(reply, &token))
        return;
    if (token < r->args[1])
        hf_sim_complain(s, "lock L%" PRIu64 " was given under token %" PRIu64 ", and before that under %" PRIu64, lock,
                        token, r->args[1]);
    if (token > s->lock_high[lock])
        s->lock_high[lock] = token;
    if (mine->token[lock] != token)
        mine->old_token[lock] = mine->token[lock];
    mine->token[lock] = token;
}

static void on_fenced(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer != ANSWER_GIVEN || hf_reply_first_tag(reply) == HF_REPLY_ERROR)
        return;
    if (r->args[2] < r->args[1])
        hf_sim_complain(s, "a write under token %" PRIu64 " of lock L%" PRIu64 " was executed after %" PRIu64,
                        r->args[2], r->args[0], r->args[1]);
}

static void on_unlocked(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_lock *mine = &r->client->lock;

    (void)s;
    (void)reply;
    if (answer != ANSWER_GIVEN || mine->token[r->args[0]] != r->args[2])
        return;
    mine->old_token[r->args[0]] = r->args[2];
    mine->token[r->args[0]] = 0;
}

static void take_lock(struct sim *s, struct client *c, unsigned lock)
{
    char text[96], owner[24] = "";

    if (below(s, 2) == 0)
        snprintf(owner, sizeof owner, " OWNER o%u", below(s, 2) ? c->number : below(s, CLIENTS));
    if (c->lock.lease != 0 && below(s, 3) == 0)
        snprintf(text, sizeof text, "HF.LOCK L%u LEASE %" PRIu64 "%s", lock, c->lock.lease, owner);
    else
        snprintf(text, sizeof text, "HF.LOCK L%u %u%s", lock, 20 + below(s, below(s, 2) ? 3000 : 200), owner);
    send_lock_command(s, c, lock, 0, text, on_locked);
}

static void write_fenced(struct sim *s, struct client *c, unsigned lock)
{
    uint64_t token = c->lock.token[lock];
    char text[160];

    if (c->lock.old_token[lock] != 0 && (token == 0 || below(s, 3) == 0))
        token = c->lock.old_token[lock];
    if (token == 0)
        return;
    /* The plans of the last two depend on the level, which the audit cannot foresee during an upgrade. */
    switch (below(s, s->is_upgraded ? 3 : 5)) {
    case 0:
    case 1:
        snprintf(text, sizeof text, "HF.FENCED L%u %" PRIu64 " SET f%u %" PRIu64, lock, token, lock, ++s->next_value);
        break;
    case 2:
        snprintf(text, sizeof text, "HF.FENCED L%u %" PRIu64 " INCR n%u", lock, token, lock);
        break;
    case 3: /* the error ends the transaction */
        snprintf(text, sizeof text, "_exec 0 5 HF.FENCED L%u %" PRIu64 " INCR n%u 2 GET f%u", lock, token, lock, lock);
        hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
        return;
    default:
        snprintf(text, sizeof text, "HF.TXN IF 1 LOCK L%u %" PRIu64 " THEN 1 3 SET f%u %" PRIu64 " ELSE 1 2 GET f%u",
                 lock, token, lock, ++s->next_value, lock);
        hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
        return;
    }
    send_lock_command(s, c, lock, token, text, on_fenced);
}

static void release(struct sim *s, struct client *c, unsigned lock)
{
    uint64_t token = below(s, 4) ? c->lock.token[lock] : c->lock.old_token[lock];
    char text[64];

    if (token == 0)
        return;
    snprintf(text, sizeof text, "HF.UNLOCK L%u %" PRIu64, lock, token);
    send_lock_command(s, c, lock, token, text, on_unlocked);
}

/* What others do to a lock's key: most of it is refused. */
static void disturb(struct sim *s, struct client *c, unsigned lock)
{
    char text[64];

    switch (below(s, 5)) {
    case 0:
        snprintf(text, sizeof text, "SET L%u 1", lock + LOCKS); /* a name that is a lock to nobody */
        break;
    case 1:
        snprintf(text, sizeof text, "SET L%u 1 NX PX %u", lock + LOCKS, 20 + below(s, 500));
        break;
    case 2:
        snprintf(text, sizeof text, "HF.LOCK L%u 50", lock + LOCKS);
        break;
    case 3:
        snprintf(text, sizeof text, "APPEND L%u x", lock + LOCKS);
        break;
    default:
        snprintf(text, sizeof text, "DEL L%u", below(s, 2) ? lock : lock + LOCKS);
        break;
    }
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

/* ---- leases ------------------------------------------------------------------------------------------- */

static void on_granted(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    uint64_t id;

    (void)s;
    if (answer == ANSWER_GIVEN && is_int(reply, &id))
        r->client->lock.lease = id;
}

static void on_lease(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    if (answer == ANSWER_GIVEN && (r->args[1] || hf_reply_first_tag(reply) == HF_REPLY_ERROR) &&
        r->client->lock.lease == r->args[0])
        r->client->lock.lease = 0;
}

/* Most often one of a few: else they are hardly ever the same. */
static unsigned some_key(struct sim *s)
{
    return below(s, below(s, 3) ? 6 : LEASE_KEYS);
}

static void write_key(struct sim *s, struct client *c)
{
    unsigned key = some_key(s);
    char text[64];

    switch (below(s, 6)) {
    case 0:
    case 1:
        snprintf(text, sizeof text, "SET e%u %" PRIu64, key, ++s->next_value);
        break;
    case 2:
        snprintf(text, sizeof text, "SET e%u %" PRIu64 " KEEPTTL", key, ++s->next_value);
        break;
    case 3:
        snprintf(text, sizeof text, "INCR e%u", key);
        break;
    case 4:
        snprintf(text, sizeof text, "SET e%u %" PRIu64 " PX %u", key, ++s->next_value, 20 + below(s, 500));
        break;
    default:
        snprintf(text, sizeof text, "DEL e%u", key);
        break;
    }
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

static void attach_all(struct sim *s, struct client *c, uint64_t id)
{
    char set[TEXT_MAX] = "MSET", attach[TEXT_MAX];
    size_t a = 4, b = (size_t)snprintf(attach, sizeof attach, "HF.LEASE ATTACH %" PRIu64, id);

    for (unsigned i = 0; i < LEASE_KEYS; i++) {
        a += (size_t)snprintf(set + a, sizeof set - a, " e%u %u", i, i);
        b += (size_t)snprintf(attach + b, sizeof attach - b, " e%u", i);
    }
    hf_sim_send(s, c, set, HF_READ_LINEARIZABLE, 0, on_nothing);
    hf_sim_send(s, c, attach, HF_READ_LINEARIZABLE, 0, on_nothing);
}

static void use_lease(struct sim *s, struct client *c)
{
    enum hf_read_level level;
    uint64_t bound_ms, id = c->lock.lease;
    bool is_end = false;
    struct request *r;
    char text[96];

    if (id == 0) {
        snprintf(text, sizeof text, "HF.LEASE GRANT %u", 50 + below(s, below(s, 2) ? 4000 : 300));
        hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_granted);
        return;
    }
    level = hf_sim_choose_level(s, &bound_ms);
    switch (below(s, 10)) {
    case 0:
        if (below(s, 2) == 0) {
            attach_all(s, c, id);
            return;
        }
        [[fallthrough]];
    case 1:
    case 2:
    case 3:
        snprintf(text, sizeof text, "HF.LEASE ATTACH %" PRIu64 " e%u e%u", id, some_key(s), some_key(s));
        break;
    case 4:
        snprintf(text, sizeof text, "HF.LEASE ATTACH %" PRIu64 " e%u L%u", id, some_key(s), below(s, LOCKS));
        break;
    case 5:
        snprintf(text, sizeof text, "HF.LEASE KEEPALIVE %" PRIu64, id);
        break;
    case 6:
        is_end = below(s, 2) == 0;
        snprintf(text, sizeof text, "HF.LEASE %s %" PRIu64, is_end ? "REVOKE" : "KEEPALIVE", id);
        break;
    case 7: /* forgotten: it ends by itself */
        c->lock.lease = 0;
        return;
    default:
        snprintf(text, sizeof text, "HF.LEASE INFO %" PRIu64, id);
        hf_sim_send(s, c, text, level, bound_ms, on_nothing);
        return;
    }
    r = hf_sim_send(s, c, text, level, bound_ms, on_lease);
    r->args[0] = id;
    r->args[1] = is_end;
    /* Its keys are gone in the state that ended it. */
    if (is_end)
        hf_sim_send(s, c, "MGET e0 e1 e2 e3 e4 e5", below(s, 2) ? HF_READ_SESSION : HF_READ_LINEARIZABLE, 0,
                    on_nothing);
}

void hf_sim_work_lock(struct sim *s, struct client *c)
{
    /* What is done at a time is one command or two. */
    for (unsigned n = 1 + below(s, 3); n > 0 && c->n_busy + 2 <= PIPELINE_MAX; n--) {
        unsigned lock = below(s, LOCKS);

        switch (below(s, 10)) {
        case 0:
        case 1:
            take_lock(s, c, lock);
            break;
        case 2:
        case 3:
        case 4:
            write_fenced(s, c, lock);
            break;
        case 5:
            release(s, c, lock);
            break;
        case 6:
            write_key(s, c);
            break;
        case 7:
            disturb(s, c, lock);
            break;
        default:
            use_lease(s, c);
            break;
        }
    }
}
