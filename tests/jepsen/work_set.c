/* work_set.c: workloads of grow-only sets, counters and unique numbers. */
#include "jepsen/workload.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SETS        2u
#define SET_OPS     250u
#define COUNTERS    3u
#define COUNTER_OPS 600u

/* ---- sets ---- */

static int compare_values(const void *x, const void *y)
{
    int64_t a = *(const int64_t *)x, b = *(const int64_t *)y;

    return a < b ? -1 : a > b;
}

/* Elements are keys "SET:ELEMENT", found by KEYS, or by SCAN in several steps (which may tell one twice). */
static bool read_elements(struct hj_client *c, const char *key)
{
    struct hj_history *h = &c->recorder->h;
    int64_t in[3] = {0}, *list = hf_malloc(HJ_LIST_MAX * sizeof *list);
    uint32_t op, n = 0, left = 0;
    bool with_keys = hf_prng_below(&c->rng, 2);
    char cursor[32] = "0";
    enum hj_fate fate;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_ELEMENTS, hj_key(h, key), in);
    hj_invoke_mop(h, op, false, hj_key(h, key), 0);
    pthread_mutex_unlock(&c->recorder->lock);
    do {
        const redisReply *keys;

        fate = with_keys ? hj_ask(c, "KEYS %s:*", key) : hj_ask(c, "SCAN %s MATCH %s:* COUNT 1000", cursor, key);
        if (fate != HJ_FATE_REPLY)
            break;
        keys = c->reply;
        if (!with_keys && keys->type == REDIS_REPLY_ARRAY && keys->elements == 2 &&
            keys->element[0]->type == REDIS_REPLY_STRING) {
            snprintf(cursor, sizeof cursor, "%s", keys->element[0]->str);
            keys = keys->element[1];
        }
        if (keys->type != REDIS_REPLY_ARRAY) {
            fate = hj_wrong_kind(c);
            break;
        }
        for (size_t i = 0; i < keys->elements && n < HJ_LIST_MAX; i++)
            list[n++] = strtoll(keys->element[i]->str + strlen(key) + 1, NULL, 10);
    } while (!with_keys && strcmp(cursor, "0") != 0 && !hj_interrupted);
    qsort(list, n, sizeof *list, compare_values);
    for (uint32_t i = 0; i < n; i++)
        if (with_keys || left == 0 || list[left - 1] != list[i])
            list[left++] = list[i];
    if (fate == HJ_FATE_REPLY) {
        pthread_mutex_lock(&c->recorder->lock);
        hj_answer_mop(h, op, 0, list, left);
        pthread_mutex_unlock(&c->recorder->lock);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
    hf_free(list);
    return fate == HJ_FATE_REPLY;
}

void hj_step_set(struct hj_shared *s, struct hj_client *c)
{
    char key[HJ_KEY_BYTES];

    hj_choose_key(s, c, "e", SETS, SET_OPS, key, sizeof key);
    if (hf_prng_below(&c->rng, 8) == 0) {
        read_elements(c, key);
    } else {
        int64_t value = hj_new_value(s);
        uint32_t op = hj_begin(c, HJ_INSERT, key, value, 0, 0);

        hj_end(c, op, hj_ask(c, "SET %s:%" PRId64 " x", key, value), HJ_NIL, HJ_NIL);
    }
}

bool hj_last_elements(struct hj_shared *s, struct hj_client *c, const char *key)
{
    (void)s;
    return read_elements(c, key);
}

/* ---- counters ---- */

static void add_to(struct hj_client *c, const char *key, int64_t delta)
{
    uint32_t op = hj_begin(c, HJ_INCR, key, delta, 0, 0);
    enum hj_fate fate = delta == 1 ? hj_ask(c, "INCR %s", key) : hj_ask(c, "INCRBY %s %" PRId64, key, delta);

    if (fate == HJ_FATE_REPLY && c->reply->type != REDIS_REPLY_INTEGER)
        fate = hj_wrong_kind(c);
    hj_end(c, op, fate, fate == HJ_FATE_REPLY ? c->reply->integer : HJ_NIL, HJ_NIL);
}

void hj_step_counter(struct hj_shared *s, struct hj_client *c)
{
    char key[HJ_KEY_BYTES];

    hj_choose_key(s, c, "n", COUNTERS, COUNTER_OPS, key, sizeof key);
    if (hf_prng_below(&c->rng, 2))
        hj_read_register(s, c, HJ_SLOTS, key);
    else
        add_to(c, key, 1 + (int64_t)hf_prng_below(&c->rng, 9));
}

/* Numbers one by one, or in blocks. */
void hj_step_unique(struct hj_shared *s, struct hj_client *c)
{
    char key[HJ_KEY_BYTES];

    hj_choose_key(s, c, "u", 1, 0, key, sizeof key);
    add_to(c, key, hf_prng_below(&c->rng, 4) ? 1 : 2 + (int64_t)hf_prng_below(&c->rng, 20));
}
