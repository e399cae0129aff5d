/* work_pop.c: workloads that use lists, sorted sets and consumer groups as queues. Elements are appended or inserted by
 * score, and the first is popped. Some commands use HF.ONCE and are retried until they are answered. */
#include "jepsen/workload.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUEUES    2u
#define QUEUE_OPS 300u
#define SCORES    1000u
#define ATTEMPTS  12u

#define GROUP "XREADGROUP GROUP g c COUNT 1 "

/* What differs, by the first letter of the keys. */
static const struct kind {
    char letter;
    enum hj_workload workload;
    const char *read, *pops[4]; /* the last one stands alone, not in HF.ONCE */
} kinds[] = {
    {'f', HJ_W_LIST, "LRANGE %s 0 -1", {"LPOP %s", "LPOP %s 1", "LMPOP 1 %s LEFT", "MULTI\nLPOP %s\nEXEC"}},
    {'z', HJ_W_ZSET, "ZRANGE %s 0 -1", {"ZPOPMIN %s", "ZPOPMIN %s 1", "ZMPOP 1 %s MIN", "MULTI\nZPOPMIN %s\nEXEC"}},
    {'w',
     HJ_W_WAIT,
     "LRANGE %s 0 -1",
     {"BLPOP %s 0.1", "BLMPOP 0.1 1 %s LEFT", "BLPOP %s 0.02", "MULTI\nBLPOP %s 1\nEXEC"}},
    {'y',
     HJ_W_GROUP,
     "MULTI\nXINFO GROUPS %s\nXRANGE %s - +\nEXEC",
     {GROUP "BLOCK 100 STREAMS %s >", GROUP "STREAMS %s >", GROUP "NOACK STREAMS %s >",
      "MULTI\n" GROUP "STREAMS %s >\nEXEC"}},
};

static const struct kind *kind_of(char letter)
{
    const struct kind *k = kinds;

    while (k->letter != letter)
        k++;
    return k;
}

/* The text with the key in place of each %s. */
static void fill_in(const char *text, const char *key, char *out, size_t size)
{
    size_t n = 0;

    for (const char *place; n < size && (place = strstr(text, "%s")) != NULL; text = place + 2)
        n += (size_t)snprintf(out + n, size - n, "%.*s%s", (int)(place - text), text, key);
    if (n < size)
        snprintf(out + n, size - n, "%s", text);
}

static bool is_behind(const redisReply *id, const char *last)
{
    char *end, *last_end;
    uint64_t ms = strtoull(id->str, &end, 10), last_ms = strtoull(last, &last_end, 10);

    return ms != last_ms ? ms > last_ms : strtoull(end + 1, NULL, 10) > strtoull(last_end + 1, NULL, 10);
}

/* Of a group: the entries behind the last one that a consumer got. */
static uint32_t read_group(const redisReply *all, int64_t *list)
{
    const redisReply *group = NULL, *entries;
    const char *last = "0-0";
    uint32_t n = 0;

    if (all->elements != 2 || all->element[0]->type != REDIS_REPLY_ARRAY)
        return 0; /* there is no stream yet */
    if (all->element[0]->elements != 0)
        group = all->element[0]->element[0];
    for (size_t i = 0; group != NULL && i + 1 < group->elements; i += 2)
        if (strcmp(group->element[i]->str, "last-delivered-id") == 0)
            last = group->element[i + 1]->str;
    entries = all->element[1];
    for (size_t i = 0; i < entries->elements && n < HJ_LIST_MAX; i++)
        if (is_behind(entries->element[i]->element[0], last))
            list[n++] = hj_number_of(entries->element[i]->element[1]->element[1]);
    return n;
}

/* Everything that a queue holds, in its order. */
static bool read_all(struct hj_client *c, const char *key)
{
    struct hj_history *h = &c->recorder->h;
    int64_t in[3] = {0}, *list = hf_malloc(HJ_LIST_MAX * sizeof *list);
    char text[2 * HJ_KEY_BYTES + 64];
    enum hj_fate fate;
    uint32_t op, n = 0;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_ELEMENTS, hj_key(h, key), in);
    hj_invoke_mop(h, op, false, hj_key(h, key), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    fill_in(kind_of(key[0])->read, key, text, sizeof text);
    fate = hj_ask_all(c, text);
    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_ARRAY)
        fate = hj_wrong_kind(c);
    if (fate == HJ_FATE_REPLY) {
        if (key[0] == 'y')
            n = read_group(c->reply, list);
        for (size_t i = 0; key[0] != 'y' && i < c->reply->elements && n < HJ_LIST_MAX; i++)
            list[n++] = hj_number_of(c->reply->element[i]);
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, list, n);
        pthread_mutex_unlock(&c->recorder->lock);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    hf_free(list);
    return fate == HJ_FATE_REPLY;
}

/* At one node after the other until it is answered. */
static enum hj_fate ask_until_answered(struct hj_client *c, struct hj_worker *worker, const char *command)
{
    bool may_be_done = false;
    int64_t seq = ++worker->seq;

    for (unsigned i = 0; i < ATTEMPTS && worker->session && !hj_interrupted; i++) {
        enum hj_fate fate =
            hj_ask(c, "HF.ONCE %" PRId64 " %" PRId64 " ACK %" PRId64 " %s", worker->session, seq, seq, command);

        if (fate == HJ_FATE_REPLY)
            return fate;
        may_be_done |= fate == HJ_FATE_UNKNOWN;
        if (fate == HJ_FATE_FAILED && (strncmp(c->why, "ERR", 3) == 0 || strcasestr(c->why, "session")))
            worker->session = 0;
        hj_move(c);
        hj_sleep_until(hj_now() + 20000000);
    }
    return may_be_done ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
}

/* All answers have the element, and its score or what stands before it, in arrays of different depth. */
static int64_t read_popped(const redisReply *r, char letter, int64_t *score, bool *is_wrong)
{
    while (r->type == REDIS_REPLY_ARRAY && r->elements != 0 && r->element[r->elements - 1]->type == REDIS_REPLY_ARRAY)
        r = r->element[r->elements - 1];
    if (r->type == REDIS_REPLY_ARRAY && r->elements == 2 && letter == 'z')
        *score = hj_number_of(r->element[1]);
    if (r->type == REDIS_REPLY_ARRAY && r->elements != 0) /* of those that wait and of groups: name, value */
        r = r->element[letter == 'w' || letter == 'y' ? r->elements - 1 : 0];
    *is_wrong = r->type != REDIS_REPLY_STRING && r->type != REDIS_REPLY_NIL && r->type != REDIS_REPLY_ARRAY;
    return hj_number_of(r);
}

/* The first element, in one of the ways to ask for it. */
static void pop(struct hj_client *c, struct hj_worker *worker, const char *key)
{
    const struct kind *kind = kind_of(key[0]);
    bool is_once = kind->letter != 'w' && hf_prng_below(&c->rng, 3) == 0 && hj_open_session(c, worker), is_wrong;
    int64_t value = HJ_NIL, score = HJ_NIL;
    uint32_t op = hj_begin(c, HJ_POP, key, 0, 0, 0);
    char text[HJ_KEY_BYTES + 64];
    enum hj_fate fate;

    fill_in(kind->pops[hf_prng_below(&c->rng, is_once ? 3 : 4)], key, text, sizeof text);
    fate = is_once ? ask_until_answered(c, worker, text) : hj_ask_all(c, text);
    if (fate == HJ_FATE_REPLY) {
        value = read_popped(c->reply, kind->letter, &score, &is_wrong);
        if (is_wrong)
            fate = hj_wrong_kind(c);
    }
    hj_end(c, op, fate, value, score);
    if (fate == HJ_FATE_FAILED && strstr(c->why, "NOGROUP") != NULL)
        (void)hj_ask(c, "XGROUP CREATE %s g 0 MKSTREAM", key); /* somebody else may be faster */
}

static void push(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker, const char *key, unsigned slot)
{
    bool is_once = hf_prng_below(&c->rng, 3) == 0 && hj_open_session(c, worker);
    int64_t value = hj_new_value(s), score = key[0] == 'z' ? (int64_t)hf_prng_below(&c->rng, SCORES) : HJ_NIL;
    uint32_t op = hj_begin(c, HJ_PUSH, key, value, score, 0);
    char text[HJ_KEY_BYTES + 64];
    enum hj_fate fate;

    if (score == HJ_NIL)
        snprintf(text, sizeof text, key[0] == 'y' ? "XADD %s * v %" PRId64 : "RPUSH %s %" PRId64, key, value);
    else
        snprintf(text, sizeof text, "%s %s %" PRId64 " %" PRId64, hf_prng_below(&c->rng, 2) ? "ZADD" : "ZINCRBY", key,
                 score, value);
    fate = is_once ? ask_until_answered(c, worker, text) : hj_ask_all(c, text);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    if (fate == HJ_FATE_REPLY)
        hj_set_recent(s, slot, value);
}

/* One that may still be there gets a greater score. */
static void raise_score(struct hj_client *c, const char *key, int64_t value)
{
    int64_t delta = 1 + (int64_t)hf_prng_below(&c->rng, SCORES / 4);
    uint32_t op = hj_begin(c, HJ_RAISE, key, value, delta, 0);
    enum hj_fate fate = hj_ask(c, "ZADD %s XX INCR %" PRId64 " %" PRId64, key, delta, value);

    hj_end(c, op, fate, fate == HJ_FATE_REPLY ? hj_number_of(c->reply) : HJ_NIL, HJ_NIL);
}

void hj_step_pop(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    uint64_t dice = hf_prng_below(&c->rng, 100);
    char key[HJ_KEY_BYTES];
    const struct kind *kind = kinds;
    int64_t recent;
    unsigned slot;

    while (kind->workload != w)
        kind++;
    slot = hj_choose_key(s, c, (char[]){kind->letter, 0}, QUEUES, QUEUE_OPS, key, sizeof key);
    recent = hj_recent(s, slot);

    if (dice < 45)
        push(s, c, worker, key, slot);
    else if (dice < 55 && w == HJ_W_ZSET && recent != HJ_NIL)
        raise_score(c, key, recent);
    else if (dice < 95)
        pop(c, worker, key);
    else
        read_all(c, key);
}

bool hj_last_items(struct hj_client *c, const char *key)
{
    return read_all(c, key);
}
