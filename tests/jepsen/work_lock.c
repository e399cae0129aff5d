/* work_lock.c: workloads of concurrent exactly-once increments, locks held for a time or by a lease, writes fenced by
 * their tokens, and keys attached to leases. */
#include "jepsen/workload.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COUNTERS       3u
#define COUNTER_OPS    500u
#define OUTSTANDING    4u
#define FIRST_OF_ADDS  2000000u /* processes of adds that are under way at once */
#define LOCKS          6u
#define LOCK_OPS       400u
#define LEASES         (HJ_SLOTS - LOCKS) /* whose keys others look at, in the last slots */
#define SESSION_TTL_MS 600000
#define ATTEMPTS       12u

/* ---- exactly once ---- */

struct add {
    char key[HJ_KEY_BYTES];
    int64_t seq;
    uint32_t op;
    bool is_done;
};

/* Sends all that are not done together, recorded each as a process of its own. False when the session is gone. */
static bool try_adds(struct hj_client *c, struct hj_worker *worker, struct add *adds, unsigned n, bool with_ack)
{
    struct hf_buf text = {0};
    struct hj_answer answers[OUTSTANDING];
    uint32_t process = c->process, n_sent = 0;
    int64_t lowest = 0;
    bool is_open = true;

    for (unsigned i = 0; i < n; i++) {
        if (adds[i].is_done)
            continue;
        if (!lowest)
            lowest = adds[i].seq;
        c->process = FIRST_OF_ADDS + worker->client.number * OUTSTANDING + i;
        adds[i].op = hj_begin(c, HJ_ADD, adds[i].key, worker->session, adds[i].seq, 1);
        hf_buf_printf(&text, "HF.ONCE %" PRId64 " %" PRId64, worker->session, adds[i].seq);
        if (with_ack)
            hf_buf_printf(&text, " ACK %" PRId64, lowest);
        hf_buf_printf(&text, " INCRBY %s 1\n", adds[i].key);
        n_sent++;
    }
    hf_buf_put_u8(&text, 0);
    hj_ask_many(c, (char *)text.data, n_sent, answers);
    hf_buf_free(&text);
    for (unsigned i = 0, at = 0; i < n; i++) {
        struct hj_answer *a = &answers[at];

        if (adds[i].is_done)
            continue;
        at++;
        if (a->fate == HJ_FATE_REPLY && a->number == HJ_NIL)
            a->fate = hj_wrong_kind(c);
        else
            snprintf(c->why, sizeof c->why, "%s", a->why);
        hj_end(c, adds[i].op, a->fate, a->number, HJ_NIL);
        /* One in ten is sent again although it was answered. */
        adds[i].is_done = a->fate == HJ_FATE_REPLY && hf_prng_below(&c->rng, 10) != 0;
        if (a->fate == HJ_FATE_FAILED && (strncmp(a->why, "ERR", 3) == 0 || strcasestr(a->why, "session")))
            is_open = false;
    }
    c->process = process;
    return is_open;
}

void hj_step_once(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    struct add adds[OUTSTANDING];
    unsigned n = hf_prng_below(&c->rng, 2) ? 1 : 1 + (unsigned)hf_prng_below(&c->rng, OUTSTANDING);
    bool is_done = false, with_ack = hf_prng_below(&c->rng, 2);

    if (!worker->session) {
        if (hj_ask(c, "HF.SESSION OPEN %d", SESSION_TTL_MS) != HJ_FATE_REPLY || c->reply->type != REDIS_REPLY_INTEGER)
            return;
        worker->session = c->reply->integer;
        worker->seq = 0;
    }
    for (unsigned i = 0; i < n; i++) {
        adds[i] = (struct add){.seq = ++worker->seq};
        hj_choose_key(s, c, "c", COUNTERS, COUNTER_OPS, adds[i].key, sizeof adds[i].key);
    }
    for (unsigned i = 0; i < ATTEMPTS && !is_done && !hj_interrupted; i++) {
        if (!hj_connect(c)) {
            hj_move(c);
            hj_sleep_until(hj_now() + 20000000);
            continue;
        }
        if (!try_adds(c, worker, adds, n, with_ack)) {
            worker->session = 0;
            return;
        }
        is_done = true;
        for (unsigned j = 0; j < n; j++)
            is_done &= adds[j].is_done;
        if (!is_done)
            hj_move(c);
    }
}

/* ---- leases ---- */

static void lease_key(const struct hj_shared *s, int64_t lease, char *out, size_t size)
{
    snprintf(out, size, "lk:%" PRId64 "%s", lease, s->o->tag);
}

/* A new lease, often with a key. */
static void grant(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    static const unsigned ttls[] = {200, 600, 2000};
    unsigned ttl = ttls[hf_prng_below(&c->rng, 3)];
    uint32_t op = hj_begin(c, HJ_GRANT, "-", ttl, 0, 0);
    enum hj_fate fate = hj_ask(c, "HF.LEASE GRANT %u", ttl);
    char key[HJ_KEY_BYTES], text[256];
    int64_t n = HJ_NIL;

    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER)
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_REPLY)
        worker->lease = c->reply->integer;
    hj_end(c, op, fate, worker->lease, HJ_NIL);
    if (fate != HJ_FATE_REPLY || hf_prng_below(&c->rng, 3) == 0)
        return;
    lease_key(s, worker->lease, key, sizeof key);
    op = hj_begin(c, HJ_ATTACH, key, worker->lease, 0, 0);
    snprintf(text, sizeof text, "MULTI\nSET %s %" PRId64 "\nHF.LEASE ATTACH %" PRId64 " %s\nEXEC", key, worker->lease,
             worker->lease, key);
    fate = hj_ask_all(c, text);
    if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_ARRAY && c->reply->elements == 2)
        n = c->reply->element[1]->type == REDIS_REPLY_INTEGER ? c->reply->element[1]->integer : 0;
    else if (fate == HJ_FATE_REPLY)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, n, HJ_NIL);
    if (n == 1)
        hj_set_recent(s, LOCKS + (unsigned)hf_prng_below(&c->rng, LEASES), worker->lease);
}

static void look_at_key(struct hj_shared *s, struct hj_client *c)
{
    int64_t lease = hj_recent(s, LOCKS + (unsigned)hf_prng_below(&c->rng, LEASES));
    char key[HJ_KEY_BYTES];
    enum hj_fate fate;
    uint32_t op;

    if (lease == HJ_NIL)
        return;
    lease_key(s, lease, key, sizeof key);
    op = hj_begin(c, HJ_PRESENT, key, lease, 0, 0);
    fate = hj_ask(c, "EXISTS %s", key);
    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, fate == HJ_FATE_REPLY ? c->reply->integer : HJ_NIL, HJ_NIL);
}

static void end_lease(struct hj_client *c, struct hj_worker *worker, enum hj_fn fn)
{
    uint32_t op = hj_begin(c, fn, "-", worker->lease, 0, 0);
    enum hj_fate fate = hj_ask(c, "HF.LEASE %s %" PRId64, fn == HJ_KEEP ? "KEEPALIVE" : "REVOKE", worker->lease);
    int64_t answer = fn == HJ_KEEP;

    if (fate == HJ_FATE_FAILED && strncmp(c->why, "LEASEEXPIRED", 12) == 0) {
        fate = HJ_FATE_REPLY;
        answer = 0;
    } else if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER) {
        fate = hj_wrong_kind(c);
    } else if (fate == HJ_FATE_REPLY && fn == HJ_REVOKE) {
        answer = c->reply->integer;
    }
    hj_end(c, op, fate, answer, HJ_NIL);
    if (fn == HJ_REVOKE ? fate != HJ_FATE_FAILED : fate == HJ_FATE_REPLY && answer == 0) {
        worker->lease = 0;
        /* What it holds by the lease it goes on with, as somebody who does not know yet. */
    }
}

/* ---- locks ---- */

static void acquire(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    static const unsigned ttls[] = {100, 400, 2000};
    unsigned ttl = ttls[hf_prng_below(&c->rng, 3)];
    enum hj_fate fate;
    uint32_t op;

    worker->is_held_by_lease = hf_prng_below(&c->rng, 3) == 0;
    if (worker->is_held_by_lease && !worker->lease)
        grant(s, c, worker);
    worker->is_held_by_lease = worker->is_held_by_lease && worker->lease;
    hj_choose_key(s, c, "l", LOCKS, LOCK_OPS, worker->name, sizeof worker->name);
    if (worker->is_held_by_lease) {
        op = hj_begin(c, HJ_LACQUIRE, worker->name, worker->lease, 0, 0);
        fate = hj_ask(c, "HF.LOCK %s LEASE %" PRId64 " OWNER c%u-%u", worker->name, worker->lease, c->number, op);
        if (fate == HJ_FATE_FAILED && strncmp(c->why, "LEASEEXPIRED", 12) == 0)
            worker->lease = 0;
    } else {
        op = hj_begin(c, HJ_ACQUIRE, worker->name, ttl, 0, 0);
        fate = hj_ask(c, "HF.LOCK %s %u OWNER c%u-%u", worker->name, ttl, c->number, op);
    }
    if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_INTEGER)
        worker->held = c->reply->integer;
    hj_end(c, op, fate, worker->held ? worker->held : HJ_NIL, HJ_NIL);
    worker->held_until = hj_now() + (int64_t)ttl * 1000000;
}

void hj_step_lock(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    uint64_t dice = hf_prng_below(&c->rng, 100);
    enum hj_fate fate;
    uint32_t op;

    if (hf_prng_below(&c->rng, 10) == 0) {
        look_at_key(s, c);
        return;
    }
    if (!worker->held) {
        acquire(s, c, worker);
        return;
    }
    if (worker->lease && hf_prng_below(&c->rng, 3) == 0) {
        /* Kept alive, revoked, or forgotten. */
        if (dice < 85)
            end_lease(c, worker, dice < 60 ? HJ_KEEP : HJ_REVOKE);
        else
            worker->lease = 0;
        return;
    }
    /* Some wait until their time is over, and go on as if they had slept. */
    if (dice < 10 && worker->held_until - hj_now() < 500000000)
        hj_sleep_until(worker->held_until + 20000000);
    if (dice < 70) {
        op = hj_begin(c, HJ_FENCED, worker->name, worker->held, 0, 0);
        fate = hj_ask(c, "HF.FENCED %s %" PRId64 " APPEND %s:log %" PRId64 ",", worker->name, worker->held,
                      worker->name, worker->held);
        hj_end(c, op, fate, 1, HJ_NIL);
        if (fate == HJ_FATE_FAILED && strncmp(c->why, "FENCED", 6) == 0 && hf_prng_below(&c->rng, 2))
            worker->held = 0;
        return;
    }
    op = hj_begin(c, HJ_RELEASE, worker->name, worker->held, 0, 0);
    fate = hj_ask(c, "HF.UNLOCK %s %" PRId64, worker->name, worker->held);
    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, fate == HJ_FATE_REPLY ? c->reply->integer : HJ_NIL, HJ_NIL);
    if (fate != HJ_FATE_FAILED)
        worker->held = 0;
}
