/* work_news.c: the pub/sub workload: PUBLISH, also in transactions, and clients that listen with SUBSCRIBE or
 * PSUBSCRIBE. A connection either publishes or listens; messages are read as they arrive.
 *
 * With shards it uses SPUBLISH and SSUBSCRIBE, because PUBLISH may lose messages between shards. */
#include "jepsen/workload.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHANNELS  2u
#define HEARD_MAX 4096u /* messages at a time */
#define PATIENCE  200   /* ms, for the first of them */

/* What came next, NULL when nothing did in time. False: the connection is broken. */
static bool next_message(struct hj_client *c, int wait_ms, redisReply **out)
{
    struct pollfd fd = {.fd = c->conn->fd, .events = POLLIN};
    void *reply = NULL;

    *out = NULL;
    for (;;) {
        if (redisGetReplyFromReader(c->conn, &reply) != REDIS_OK)
            return false;
        *out = reply;
        if (reply || poll(&fd, 1, wait_ms) <= 0)
            return true;
        if (redisBufferRead(c->conn) != REDIS_OK)
            return false;
    }
}

/* "message" or "smessage" channel text, or "pmessage" pattern channel text. HJ_NIL: it is neither. */
static int64_t value_of(const redisReply *r, const char *channel)
{
    size_t n = r->type == REDIS_REPLY_ARRAY ? r->elements : 0;

    for (size_t i = 0; i < n; i++)
        if (r->element[i]->type != REDIS_REPLY_STRING)
            return HJ_NIL;
    if ((n != 3 || (strcmp(r->element[0]->str, "message") != 0 && strcmp(r->element[0]->str, "smessage") != 0)) &&
        (n != 4 || strcmp(r->element[0]->str, "pmessage") != 0))
        return HJ_NIL;
    return strcmp(r->element[n - 2]->str, channel) == 0 ? strtoll(r->element[n - 1]->str, NULL, 10) : HJ_NIL;
}

/* The server ends a subscription when its slot has moved to another shard. */
static bool is_end(const redisReply *r)
{
    return r->type == REDIS_REPLY_ARRAY && r->elements == 3 && r->element[0]->type == REDIS_REPLY_STRING &&
           strcmp(r->element[0]->str, "sunsubscribe") == 0;
}

/* All that is there, or the first that comes. */
static void hear(struct hj_client *c, const struct hj_worker *worker)
{
    struct hj_history *h = &c->recorder->h;
    int64_t in[3] = {worker->subscription}, values[HEARD_MAX];
    enum hj_fate fate = HJ_FATE_REPLY;
    uint32_t op, n = 0;
    bool is_open = true;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_HEAR, hj_key(h, worker->name), in);
    hj_invoke_mop(h, op, false, hj_key(h, worker->name), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    snprintf(c->why, sizeof c->why, "no message arrived");
    while (n < HEARD_MAX && fate == HJ_FATE_REPLY) {
        redisReply *reply;

        is_open = next_message(c, n ? 0 : PATIENCE, &reply);
        if (!reply)
            break;
        if (c->cluster->o->shards && is_end(reply)) {
            c->is_misplaced = true;
            freeReplyObject(reply);
            break;
        }
        values[n++] = value_of(reply, worker->name);
        if (values[n - 1] == HJ_NIL)
            fate = hj_wrong_kind(c);
        freeReplyObject(reply);
    }
    if (!is_open)
        snprintf(c->why, sizeof c->why, "connection: %.100s", c->conn->errstr);
    if (n == 0)
        fate = HJ_FATE_FAILED;
    if (fate == HJ_FATE_REPLY) {
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, values, n);
        pthread_mutex_unlock(&c->recorder->lock);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    if (!is_open || fate == HJ_FATE_UNKNOWN)
        hj_disconnect(c);
}

static void subscribe(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    bool has_pattern = hf_prng_below(&c->rng, 3) == 0;
    enum hj_fate fate;
    uint32_t op;

    (void)hj_choose_key(s, c, "p", CHANNELS, 0, worker->name, sizeof worker->name);
    worker->subscription = hj_new_value(s);
    op = hj_begin(c, HJ_SUBSCRIBE, worker->name, worker->subscription, 0, 0);
    if (s->o->shards)
        fate = hj_ask(c, "SSUBSCRIBE %s", worker->name);
    else
        fate = has_pattern ? hj_ask(c, "PSUBSCRIBE [p]%s", worker->name + 1) : hj_ask(c, "SUBSCRIBE %s", worker->name);
    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_ARRAY)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    if (fate != HJ_FATE_REPLY)
        hj_disconnect(c);
}

static void publish(struct hj_shared *s, struct hj_client *c)
{
    const char *command = s->o->shards ? "SPUBLISH" : "PUBLISH";
    char channel[HJ_KEY_BYTES];
    int64_t value = hj_new_value(s), n = HJ_NIL;
    enum hj_fate fate;
    uint32_t op;

    (void)hj_choose_key(s, c, "p", CHANNELS, 0, channel, sizeof channel);
    op = hj_begin(c, HJ_PUBLISH, channel, value, 0, 0);
    if (hf_prng_below(&c->rng, 4)) {
        fate = hj_ask(c, "%s %s %" PRId64, command, channel, value);
        if (fate == HJ_FATE_REPLY)
            n = hj_number_of(c->reply);
    } else {
        fate = hj_ask(c, "MULTI\n%s %s %" PRId64 "\nEXEC", command, channel, value);
        if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_ARRAY && c->reply->elements == 1)
            n = hj_number_of(c->reply->element[0]);
    }
    if (fate == HJ_FATE_REPLY && n == HJ_NIL)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, n, HJ_NIL);
}

void hj_step_news(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    if (worker->connections != c->connections) { /* a new one, which listens or does not */
        worker->connections = c->connections;
        worker->subscription = 0;
        /* The first always listens and the second never does, so that a short run has messages that somebody hears. */
        if (worker->rank == 0 || (worker->rank > 1 && hf_prng_below(&c->rng, 2))) {
            subscribe(s, c, worker);
            return;
        }
    }
    if (worker->subscription != 0)
        hear(c, worker);
    else
        publish(s, c);
}
