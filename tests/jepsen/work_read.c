/* work_read.c: workloads of registers, expiring values, sessions and bounded reads. */
#include "jepsen/workload.h"

#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REGISTER_KEYS 6u
#define REGISTER_OPS  100u
#define TTL_KEYS      4u
#define TTL_OPS       80u
#define SESSION_KEYS  6u
#define BOUNDED_KEYS  3u

/* ---- register ---- */

void hj_read_register(struct hj_shared *s, struct hj_client *c, unsigned slot, const char *key)
{
    int64_t value, version;
    char level[64];
    uint32_t op = hj_begin(c, HJ_READ, key, 0, 0, 0);
    enum hj_fate fate = hj_get_version(c, hj_level_words(s->o, NULL, level, sizeof level), key, &value, &version);

    hj_end(c, op, fate, value, version);
    if (fate == HJ_FATE_REPLY && slot < HJ_SLOTS)
        s->recent[slot] = value;
}

void hj_step_register(struct hj_shared *s, struct hj_client *c)
{
    char key[64];
    unsigned slot = hj_choose_key(s, c, "r", REGISTER_KEYS, REGISTER_OPS, key, sizeof key);
    uint64_t dice = hf_prng_below(&c->rng, 100);
    int64_t old, value;
    enum hj_fate fate;
    uint32_t op;

    pthread_mutex_lock(&s->lock);
    old = s->recent[slot];
    pthread_mutex_unlock(&s->lock);
    if (dice < 50) {
        char level[64];
        int64_t version;

        op = hj_begin(c, HJ_READ, key, 0, 0, 0);
        fate = hj_get_version(c, hj_level_words(s->o, NULL, level, sizeof level), key, &value, &version);
        hj_end(c, op, fate, value, version);
    } else if (dice < 75 || old == HJ_NIL) {
        value = hj_new_value(s);
        op = hj_begin(c, HJ_WRITE, key, value, 0, 0);
        fate = hj_ask(c, "SET %s %" PRId64, key, value);
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } else {
        value = hj_new_value(s);
        op = hj_begin(c, HJ_CAS, key, old, value, 0);
        fate = hj_ask(c, "HF.CAS %s VALUE %" PRId64 " %" PRId64, key, old, value);
        hj_end(c, op, fate, fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_INTEGER, HJ_NIL);
        if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER)
            return;
    }
    if (fate == HJ_FATE_REPLY) {
        pthread_mutex_lock(&s->lock);
        s->recent[slot] = value;
        pthread_mutex_unlock(&s->lock);
    }
}

/* ---- values with a time ---- */

/* Some are written for a time, some for ever, some only where nothing is. */
void hj_step_ttl(struct hj_shared *s, struct hj_client *c)
{
    static const int64_t ttls[] = {20, 100, 400, 2000};
    uint64_t dice = hf_prng_below(&c->rng, 100);
    int64_t value, ttl = ttls[hf_prng_below(&c->rng, 4)], answer = HJ_NIL;
    char key[HJ_KEY_BYTES];
    enum hj_fate fate;
    uint32_t op;

    hj_choose_key(s, c, "x", TTL_KEYS, TTL_OPS, key, sizeof key);
    if (dice < 55) {
        hj_read_register(s, c, HJ_SLOTS, key);
        return;
    }
    value = hj_new_value(s);
    if (dice < 85) {
        op = hj_begin(c, HJ_WRITE_TTL, key, value, ttl, 0);
        fate = hj_ask(c, "SET %s %" PRId64 " PX %" PRId64, key, value, ttl);
    } else if (dice < 90) {
        op = hj_begin(c, HJ_WRITE, key, value, 0, 0);
        fate = hj_ask(c, "SET %s %" PRId64, key, value);
    } else {
        op = hj_begin(c, HJ_CAS, key, HJ_NIL, value, 0);
        fate = hj_ask(c, "SET %s %" PRId64 " NX", key, value);
        answer = fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_NIL;
    }
    hj_end(c, op, fate, answer, HJ_NIL);
}

/* ---- sessions, bounded reads ---- */

/* The session goes on at another node once that node has all that the session saw. Who asks for less than session reads
 * does not wait: so it is seen that the checker notices. */
static bool resume_session(struct hj_client *c, struct hj_worker *worker)
{
    if (c->conn)
        return true;
    if (!hj_connect(c))
        return false;
    if (worker->token == 0 || (c->cluster->o->level && strcmp(c->cluster->o->level, "session") != 0))
        return true;
    if (hj_ask(c, "HF.WAIT %" PRId64 " 2000", worker->token) == HJ_FATE_REPLY)
        return true;
    hj_disconnect(c);
    return false;
}

/* Without the token of its last operation nobody could go on with this session: a new one begins. */
static void take_token(struct hj_client *c, struct hj_worker *worker)
{
    if (c->conn && hj_ask(c, "HF.TOKEN") == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_INTEGER) {
        if (c->reply->integer > worker->token)
            worker->token = c->reply->integer;
        return;
    }
    c->process += c->step;
    worker->token = 0;
}

void hj_step_session(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    char key[64], level[64];
    enum hj_fate fate;
    uint32_t op;

    hj_choose_key(s, c, "s", SESSION_KEYS, 0, key, sizeof key);
    if (hf_prng_below(&c->rng, 10) < 3)
        hj_move(c);
    if (!resume_session(c, worker))
        return;
    if (hf_prng_below(&c->rng, 3) == 0) {
        int64_t value = hj_new_value(s);

        op = hj_begin(c, HJ_WRITE, key, value, 0, 0);
        fate = hj_ask(c, "SET %s %" PRId64, key, value);
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } else {
        int64_t value, version;

        op = hj_begin(c, HJ_READ, key, 0, 0, 0);
        fate = hj_get_version(c, hj_level_words(s->o, "session", level, sizeof level), key, &value, &version);
        hj_end(c, op, fate, value, version);
    }
    if (fate == HJ_FATE_REPLY)
        take_token(c, worker);
}

void hj_step_bounded(struct hj_shared *s, struct hj_client *c)
{
    static const unsigned bounds[] = {20, 100, 500};
    char key[64], level[64];
    enum hj_fate fate;
    uint32_t op;

    hj_choose_key(s, c, "b", BOUNDED_KEYS, 0, key, sizeof key);
    if (hf_prng_below(&c->rng, 3) == 0) {
        int64_t value = hj_new_value(s);

        op = hj_begin(c, HJ_WRITE, key, value, 0, 0);
        fate = hj_ask(c, "SET %s %" PRId64, key, value);
        hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    } else {
        unsigned bound = bounds[hf_prng_below(&c->rng, 3)];
        int64_t value, version;

        snprintf(level, sizeof level, "HF.READ bounded %u", bound);
        op = hj_begin(c, HJ_BREAD, key, bound, 0, 0);
        fate = hj_get_version(c, level, key, &value, &version);
        hj_end(c, op, fate, value, version);
    }
}
