/* work_log.c: workloads of append-only logs, stored in strings or in streams.
 *
 * A topic or queue KEY has its length in KEY:h and its elements in KEY:0, KEY:1, ... An append is one transaction, by
 * HF.TXN or under WATCH. It is often wrapped in HF.ONCE and then retried on other nodes until it is answered. A
 * consumer group keeps its committed offset in KEY:g.
 *
 * A topic whose name begins with d is a stream instead. Its ids are 0-1, 0-2, ..., so they also give the positions. */
#include "jepsen/workload.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TOPICS         3u
#define TOPIC_OPS      400u
#define POLLED         8u
#define ATTEMPTS       8u
#define SESSION_TTL_MS 600000
#define TEXT_BYTES     1024

/* Knowledge of a session ends with its connection: then it is another process. */
static void renew_process(struct hj_client *c, struct hj_worker *worker)
{
    if (worker->connections != c->connections)
        c->process += c->step;
    worker->connections = c->connections;
}

/* ---- putting something at the end ---- */

/* The place out of the answer of the transaction: its second command was the INCR of the length. */
static enum hj_fate place_of(struct hj_client *c, bool is_txn, int64_t *place)
{
    const redisReply *all = c->reply;

    if (!is_txn && all->type == REDIS_REPLY_NIL)
        return hj_too_late(c);
    if (is_txn) {
        if (all->type != REDIS_REPLY_ARRAY || all->elements != 3)
            return hj_wrong_kind(c);
        if (hj_number_of(all->element[0]) != 1)
            return hj_too_late(c);
        all = all->element[1];
    }
    if (all->type != REDIS_REPLY_ARRAY || all->elements != 2 || all->element[1]->type != REDIS_REPLY_INTEGER)
        return hj_wrong_kind(c);
    *place = all->element[1]->integer - 1;
    return HJ_FATE_REPLY;
}

bool hj_open_session(struct hj_client *c, struct hj_worker *worker)
{
    if (worker->session)
        return true;
    if (hj_ask(c, "HF.SESSION OPEN %d", SESSION_TTL_MS) != HJ_FATE_REPLY || c->reply->type != REDIS_REPLY_INTEGER)
        return false;
    worker->session = c->reply->integer;
    worker->seq = 0;
    return true;
}

/* The same command until it is answered, at one node after the other. */
static enum hj_fate put_until_answered(struct hj_client *c, struct hj_worker *worker, enum hj_fn fn, const char *key,
                                       int64_t value, const char *command, int64_t *place)
{
    enum hj_fate fate = HJ_FATE_FAILED;
    int64_t seq = ++worker->seq;

    for (unsigned i = 0; i < ATTEMPTS && !hj_interrupted; i++) {
        bool is_late = false;
        uint32_t op;

        if (!hj_connect(c)) {
            hj_move(c);
            hj_sleep_until(hj_now() + 20000000);
            continue;
        }
        renew_process(c, worker);
        op = hj_begin(c, fn, key, value, 0, 0);
        fate = hj_ask(c, "HF.ONCE %" PRId64 " %" PRId64 " ACK %" PRId64 " %s", worker->session, seq, seq, command);
        if (fate == HJ_FATE_REPLY) {
            fate = place_of(c, true, place);
            is_late = fate == HJ_FATE_FAILED;
        }
        hj_end(c, op, fate, *place, HJ_NIL);
        if (fate == HJ_FATE_REPLY || is_late)
            return fate;
        if (fate == HJ_FATE_FAILED && (strncmp(c->why, "ERR", 3) == 0 || strcasestr(c->why, "session"))) {
            worker->session = 0;
            return fate;
        }
        hj_move(c);
    }
    return fate;
}

enum hj_fate hj_put_next(struct hj_client *c, struct hj_worker *worker, enum hj_fn fn, const char *key, int64_t value,
                         const char *text, int64_t *place)
{
    uint64_t way = hf_prng_below(&c->rng, 3); /* 0: WATCH, 1: HF.TXN, 2: HF.TXN in HF.ONCE */
    char command[TEXT_BYTES], condition[160];
    enum hj_fate fate;
    int64_t length;
    uint32_t op;

    *place = HJ_NIL;
    snprintf(command, sizeof command, "%s%s%sGET %s:h", way ? "" : "WATCH ", way ? "" : key, way ? "" : ":h\n", key);
    fate = hj_ask_all(c, command);
    if (fate != HJ_FATE_REPLY) {
        /* Whether the connection watches is not known any more. */
        hj_disconnect(c);
        return fate;
    }
    length = c->reply->type == REDIS_REPLY_NIL ? 0 : hj_number_of(c->reply);
    if (way == 0) {
        renew_process(c, worker);
        op = hj_begin(c, fn, key, value, 0, 0);
        snprintf(command, sizeof command, "MULTI\nSET %s:%" PRId64 " %s\nINCR %s:h\nEXEC", key, length, text, key);
        fate = hj_ask_all(c, command);
        if (fate == HJ_FATE_REPLY)
            fate = place_of(c, false, place);
        hj_end(c, op, fate, *place, HJ_NIL);
        return fate;
    }
    if (length)
        snprintf(condition, sizeof condition, "VALUE %s:h = %" PRId64, key, length);
    else
        snprintf(condition, sizeof condition, "ABSENT %s:h", key);
    snprintf(command, sizeof command, "HF.TXN IF 1 %s THEN 2 3 SET %s:%" PRId64 " %s 2 INCR %s:h", condition, key,
             length, text, key);
    if (way == 2 && hj_open_session(c, worker))
        return put_until_answered(c, worker, fn, key, value, command, place);
    renew_process(c, worker);
    op = hj_begin(c, fn, key, value, 0, 0);
    fate = hj_ask_all(c, command);
    if (fate == HJ_FATE_REPLY)
        fate = place_of(c, true, place);
    hj_end(c, op, fate, *place, HJ_NIL);
    return fate;
}

/* ---- streams ---- */

/* The value at this place, if it was in the answer. */
static int64_t entry_at(const redisReply *entries, int64_t place)
{
    for (size_t i = 0; i < entries->elements; i++)
        if (strtoll(entries->element[i]->element[0]->str + 2, NULL, 10) == place + 1)
            return hj_number_of(entries->element[i]->element[1]->element[1]);
    return HJ_NIL;
}

/* One attempt, or with HF.ONCE several, which are one operation. */
static void add_entry(struct hj_client *c, struct hj_worker *worker, const char *key, int64_t value, int64_t *place)
{
    bool is_once = hf_prng_below(&c->rng, 2) && hj_open_session(c, worker);
    int64_t seq = is_once ? ++worker->seq : 0;
    enum hj_fate fate = HJ_FATE_FAILED;
    bool may_be_done = false;
    uint32_t op;

    renew_process(c, worker);
    op = hj_begin(c, HJ_PRODUCE, key, value, 0, 0);
    for (unsigned i = 0; i < (is_once ? ATTEMPTS : 1) && fate != HJ_FATE_REPLY && !hj_interrupted; i++) {
        if (i != 0)
            hj_move(c);
        fate = is_once ? hj_ask(c, "HF.ONCE %" PRId64 " %" PRId64 " ACK %" PRId64 " XADD %s 0-* v %" PRId64,
                                worker->session, seq, seq, key, value)
                       : hj_ask(c, "XADD %s 0-* v %" PRId64, key, value);
        may_be_done |= fate == HJ_FATE_UNKNOWN;
    }
    if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_STRING)
        *place = strtoll(c->reply->str + 2, NULL, 10) - 1;
    else if (fate == HJ_FATE_REPLY)
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_FAILED && may_be_done)
        fate = HJ_FATE_UNKNOWN;
    hj_end(c, op, fate, *place, HJ_NIL);
}

/* A window of a topic; how many values were there, or -1. */
static int64_t poll_topic(struct hj_client *c, struct hj_worker *worker, const char *key, int64_t from,
                          enum hj_level level, const char *words)
{
    struct hj_history *h = &c->recorder->h;
    int64_t in[3] = {from, level}, values[POLLED], seen = 0;
    struct hf_buf text = {0};
    enum hj_fate fate;
    uint32_t op;

    if (!hj_connect(c))
        return -1;
    if (worker)
        renew_process(c, worker);
    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_POLL, hj_key(h, key), in);
    hj_invoke_mop(h, op, false, hj_key(h, key), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    if (key[0] == 'd')
        hf_buf_printf(&text, "%s XRANGE %s 0-%" PRId64 " + COUNT %u", words, key, from + 1, POLLED);
    else
        hf_buf_printf(&text, "%s MGET", words);
    for (unsigned i = 0; key[0] != 'd' && i < POLLED; i++)
        hf_buf_printf(&text, " %s:%" PRId64, key, from + i);
    hf_buf_put_u8(&text, 0);
    fate = hj_ask_all(c, (char *)text.data);
    hf_buf_free(&text);
    if (fate == HJ_FATE_REPLY && (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements > POLLED ||
                                  (key[0] != 'd' && c->reply->elements != POLLED)))
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_REPLY) {
        for (unsigned i = 0; i < POLLED; i++) {
            values[i] = key[0] == 'd' ? entry_at(c->reply, from + i) : hj_number_of(c->reply->element[i]);
            seen += values[i] != HJ_NIL;
        }
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, values, POLLED);
        pthread_mutex_unlock(&c->recorder->lock);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    return fate == HJ_FATE_REPLY ? seen : -1;
}

/* What the group has committed; false: not known. */
static bool read_offset(struct hj_client *c, const char *key, const char *group, int64_t *offset)
{
    uint32_t op = hj_begin(c, HJ_OFFSET, group, 0, 0, 0);
    enum hj_fate fate = hj_ask(c, "GET %s:g", key);

    *offset = fate == HJ_FATE_REPLY ? hj_number_of(c->reply) : HJ_NIL;
    hj_end(c, op, fate, *offset, HJ_NIL);
    return fate == HJ_FATE_REPLY;
}

/* A consumer goes on where its group is, and commits how far it came unless another was faster. */
static void consume(struct hj_client *c, struct hj_worker *worker, const char *key)
{
    char group[HJ_KEY_BYTES + 4], text[TEXT_BYTES];
    int64_t old, new, n;
    enum hj_fate fate = HJ_FATE_REPLY;
    bool is_watched = hf_prng_below(&c->rng, 2), did = true;
    uint32_t op;

    snprintf(group, sizeof group, "%s:g", key);
    if (!read_offset(c, key, group, &old))
        return;
    n = poll_topic(c, worker, key, old == HJ_NIL ? 0 : old, HJ_LINEARIZABLE, "");
    if (n <= 0)
        return;
    new = (old == HJ_NIL ? 0 : old) + n;
    op = hj_begin(c, HJ_COMMIT, group, old, new, 0);
    if (is_watched) {
        snprintf(text, sizeof text, "WATCH %s\nGET %s", group, group);
        fate = hj_ask_all(c, text);
        if (fate != HJ_FATE_REPLY || hj_number_of(c->reply) != old) {
            did = false;
            fate = fate == HJ_FATE_REPLY ? fate : HJ_FATE_FAILED;
            hj_disconnect(c);
        }
        snprintf(text, sizeof text, "MULTI\nSET %s %" PRId64 "\nEXEC", group, new);
    } else if (old == HJ_NIL) {
        snprintf(text, sizeof text, "HF.TXN IF 1 ABSENT %s THEN 1 3 SET %s %" PRId64, group, group, new);
    } else {
        snprintf(text, sizeof text, "HF.TXN IF 1 VALUE %s = %" PRId64 " THEN 1 3 SET %s %" PRId64, group, old, group,
                 new);
    }
    if (did) {
        fate = hj_ask_all(c, text);
        if (fate == HJ_FATE_REPLY && is_watched && c->reply->type == REDIS_REPLY_NIL)
            /* It was what it had to be, and did not stay so: not the same as another value at one moment. */
            fate = hj_too_late(c);
        else if (fate == HJ_FATE_REPLY && !is_watched)
            did = c->reply->type == REDIS_REPLY_ARRAY && hj_number_of(c->reply->element[0]) == 1;
    }
    hj_end(c, op, fate, did, HJ_NIL);
}

void hj_step_stream(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    char key[HJ_KEY_BYTES], text[32], level[64];
    unsigned slot = hj_choose_key(s, c, w == HJ_W_TOPIC ? "d" : "t", TOPICS, TOPIC_OPS, key, sizeof key);
    uint64_t dice = hf_prng_below(&c->rng, 100);
    int64_t length = hj_recent(s, slot), place = HJ_NIL;

    if (dice < 45) {
        int64_t value = hj_new_value(s);

        /* Whoever was too late has not sent it, and tries again with another value. */
        snprintf(text, sizeof text, "%" PRId64, value);
        if (w == HJ_W_TOPIC)
            add_entry(c, worker, key, value, &place);
        else
            hj_put_next(c, worker, HJ_PRODUCE, key, value, text, &place);
        if (place != HJ_NIL && place >= length)
            hj_set_recent(s, slot, place + 1);
    } else if (dice < 60) {
        consume(c, worker, key);
    } else {
        int64_t from = length == HJ_NIL ? 0 : length + 2 - (int64_t)hf_prng_below(&c->rng, 10);

        if (from < 0 || hf_prng_below(&c->rng, 5) == 0)
            from = length == HJ_NIL ? 0 : (int64_t)hf_prng_below(&c->rng, (uint64_t)length + 1);
        if (dice < 80)
            poll_topic(c, worker, key, from, HJ_LINEARIZABLE, hj_level_words(s->o, NULL, level, sizeof level));
        else if (dice < 92)
            poll_topic(c, worker, key, from, HJ_SESSION, hj_level_words(s->o, "session", level, sizeof level));
        else
            poll_topic(c, worker, key, from, HJ_EVENTUAL, "HF.READ eventual");
    }
}

bool hj_last_poll(struct hj_shared *s, struct hj_client *c, const char *key)
{
    size_t len = strlen(key);
    int64_t n = POLLED, offset;

    (void)s;
    if (len > 2 && strcmp(key + len - 2, ":g") == 0) {
        char topic[HJ_KEY_BYTES];

        snprintf(topic, sizeof topic, "%.*s", (int)len - 2, key);
        return read_offset(c, topic, key, &offset);
    }
    for (int64_t from = 0; n == POLLED; from += n) {
        n = poll_topic(c, NULL, key, from, HJ_LINEARIZABLE, "");
        if (n < 0)
            return false;
    }
    return true;
}
