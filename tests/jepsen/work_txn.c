/* work_txn.c: transaction workloads: list appends and reads, and transfers between accounts. They use MULTI and EXEC
 * with and without WATCH, HF.TXN, MGET and MSET. */
#include "jepsen/workload.h"

#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACCOUNTS    HJ_ACCOUNTS
#define TOTAL       HJ_TOTAL
#define APPEND_KEYS 5u
#define APPEND_OPS  24u

/* ---- list-append ---- */

static uint32_t parse_list(const char *text, int64_t *out, uint32_t max)
{
    uint32_t n = 0;

    while (text && *text && n < max) {
        char *stop;

        out[n++] = strtoll(text, &stop, 10);
        text = *stop == ',' ? stop + 1 : NULL;
    }
    return n;
}

static void put_micro(struct hf_buf *text, enum hj_fn fn, const struct hj_micro *m)
{
    if (m->is_append)
        hf_buf_printf(text, "APPEND %s %" PRId64 ",", m->key, m->value);
    else
        hf_buf_printf(text, "GET %s%s", m->key, fn == HJ_LOG ? ":log" : "");
}

static void put_commands(struct hf_buf *text, enum hj_fn fn, enum hj_way way, const struct hj_micro *m, uint32_t n)
{
    if (way == HJ_WAY_MGET) {
        hf_buf_printf(text, "MGET");
        for (uint32_t i = 0; i < n; i++)
            hf_buf_printf(text, " %s", m[i].key);
        hf_buf_put_u8(text, 0);
        return;
    }
    if (way == HJ_WAY_TXN)
        hf_buf_printf(text, "HF.TXN THEN %u", n);
    else if (n > 1 || way == HJ_WAY_WATCHED)
        hf_buf_printf(text, "MULTI\n");
    for (uint32_t i = 0; i < n; i++) {
        if (way == HJ_WAY_TXN)
            hf_buf_printf(text, " %u ", m[i].is_append ? 3 : 2);
        put_micro(text, fn, &m[i]);
        if (way != HJ_WAY_TXN)
            hf_buf_put_u8(text, '\n');
    }
    if (way != HJ_WAY_TXN && (n > 1 || way == HJ_WAY_WATCHED))
        hf_buf_printf(text, "EXEC\n");
    hf_buf_put_u8(text, 0);
}

void hj_answer_list(struct hj_client *c, uint32_t op, uint32_t i, const char *text)
{
    int64_t *list = hf_malloc(HJ_LIST_MAX * sizeof *list);

    pthread_mutex_lock(&c->recorder->lock);
    hj_answer_mop(&c->recorder->h, op, i, list, parse_list(text, list, HJ_LIST_MAX));
    pthread_mutex_unlock(&c->recorder->lock);
    hf_free(list);
}

/* A balance is recorded as a list of one number. */
static void put_answer(struct hj_client *c, uint32_t op, uint32_t i, const redisReply *r)
{
    hj_answer_list(c, op, i, r->type == REDIS_REPLY_STRING ? r->str : NULL);
}

uint32_t hj_begin_txn(struct hj_client *c, enum hj_fn fn, const char *of, const struct hj_micro *m, uint32_t n)
{
    struct hj_history *h = &c->recorder->h;
    int64_t in[3] = {0};
    uint32_t op;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, fn, of ? hj_key(h, of) : HJ_NOKEY, in);
    for (uint32_t i = 0; i < n; i++)
        hj_invoke_mop(h, op, m[i].is_append, hj_key(h, m[i].key), m[i].value);
    pthread_mutex_unlock(&c->recorder->lock);
    return op;
}

void hj_run_txn(struct hj_client *c, enum hj_fn fn, enum hj_way way, const char *of, const struct hj_micro *m,
                uint32_t n)
{
    struct hf_buf text = {0};
    enum hj_fate fate = HJ_FATE_REPLY;
    uint32_t op = hj_begin_txn(c, fn, of, m, n), from = way == HJ_WAY_WATCHED;

    if (way == HJ_WAY_WATCHED) {
        char watch[2 * HJ_KEY_BYTES + 16];

        snprintf(watch, sizeof watch, "WATCH %s\nGET %s", m[0].key, m[0].key);
        fate = hj_ask_all(c, watch);
        if (fate != HJ_FATE_REPLY) {
            /* Nothing was written; what the connection watches is not known any more. */
            hj_disconnect(c);
            hj_end(c, op, HJ_FATE_FAILED, HJ_NIL, HJ_NIL);
            return;
        }
        put_answer(c, op, 0, c->reply);
    }
    put_commands(&text, fn, way, m + from, n - from);
    fate = hj_ask_all(c, (char *)text.data);
    hf_buf_free(&text);
    if (fate == HJ_FATE_REPLY) {
        const redisReply *all = c->reply;
        bool is_one = way == HJ_WAY_PLAIN && n == 1;

        if (way == HJ_WAY_TXN)
            all = all->type == REDIS_REPLY_ARRAY && all->elements == 3 ? all->element[1] : all;
        if (way == HJ_WAY_WATCHED && all->type == REDIS_REPLY_NIL)
            fate = hj_too_late(c);
        else if (!is_one && (all->type != REDIS_REPLY_ARRAY || all->elements != n - from))
            fate = hj_wrong_kind(c);
        for (uint32_t i = from; i < n && fate == HJ_FATE_REPLY; i++)
            if (!m[i].is_append)
                put_answer(c, op, i, is_one ? all : all->element[i - from]);
    }
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
}

/* Reads two lists and writes both back, each longer by one, unless somebody else was there meanwhile. */
static void rewrite_lists(struct hj_shared *s, struct hj_client *c)
{
    struct hj_history *h = &c->recorder->h;
    char keys[2][HJ_KEY_BYTES], text[5 * HJ_KEY_BYTES];
    int64_t values[2] = {hj_new_value(s), hj_new_value(s)}, in[3] = {0};
    struct hf_buf command = {0};
    enum hj_fate fate;
    uint32_t op;

    for (unsigned i = 0; i < 2; i++)
        hj_choose_key(s, c, "a", APPEND_KEYS, APPEND_OPS * 2, keys[i], sizeof keys[i]);
    if (strcmp(keys[0], keys[1]) == 0)
        return;
    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(h, hj_now(), c->process, c->node + 1, HJ_TXN, HJ_NOKEY, in);
    for (unsigned i = 0; i < 4; i++)
        hj_invoke_mop(h, op, i >= 2, hj_key(h, keys[i % 2]), values[i % 2]);
    pthread_mutex_unlock(&c->recorder->lock);
    snprintf(text, sizeof text, "WATCH %s %s\nMGET %s %s", keys[0], keys[1], keys[0], keys[1]);
    fate = hj_ask_all(c, text);
    if (fate == HJ_FATE_REPLY && (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != 2))
        fate = hj_wrong_kind(c);
    if (fate != HJ_FATE_REPLY) {
        /* Nothing was written; what the connection watches is not known any more. */
        hj_disconnect(c);
        hj_end(c, op, HJ_FATE_FAILED, HJ_NIL, HJ_NIL);
        return;
    }
    hf_buf_printf(&command, "MULTI\nMSET");
    for (unsigned i = 0; i < 2; i++) {
        const redisReply *list = c->reply->element[i];

        put_answer(c, op, i, list);
        hf_buf_printf(&command, " %s %s%" PRId64 ",", keys[i], list->type == REDIS_REPLY_STRING ? list->str : "",
                      values[i]);
    }
    hf_buf_printf(&command, "\nEXEC");
    hf_buf_put_u8(&command, 0);
    fate = hj_ask_all(c, (char *)command.data);
    hf_buf_free(&command);
    if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_NIL)
        fate = hj_too_late(c);
    hj_end(c, op, fate, HJ_NIL, HJ_NIL);
}

void hj_step_append(struct hj_shared *s, struct hj_client *c)
{
    struct hj_micro m[4];
    uint32_t n = 1 + (uint32_t)hf_prng_below(&c->rng, 4);
    enum hj_way way = HJ_WAY_PLAIN;

    if (hf_prng_below(&c->rng, 8) == 0) {
        rewrite_lists(s, c);
        return;
    }
    if (hf_prng_below(&c->rng, 8) == 0)
        way = HJ_WAY_MGET;
    for (uint32_t i = 0; i < n; i++) {
        m[i].is_append = way != HJ_WAY_MGET && hf_prng_below(&c->rng, 2);
        m[i].value = m[i].is_append ? hj_new_value(s) : 0;
        hj_choose_key(s, c, "a", APPEND_KEYS, APPEND_OPS * 2, m[i].key, sizeof m[i].key);
    }
    if (way == HJ_WAY_MGET) {
        hj_run_txn(c, HJ_TXN, way, NULL, m, n);
        return;
    }
    if (n > 1 && hf_prng_below(&c->rng, 4) == 0) {
        m[0].is_append = false;
        way = HJ_WAY_WATCHED;
    } else if (hf_prng_below(&c->rng, 3) == 0) {
        way = HJ_WAY_TXN;
    }
    hj_run_txn(c, HJ_TXN, way, NULL, m, n);
}

/* ---- bank ---- */

bool hj_prepare_bank(struct hj_client *c)
{
    int64_t until = hj_now() + (int64_t)(c->cluster->o->recover_s * 1e9);
    struct hf_buf text = {0};
    bool ok = false;

    hf_buf_printf(&text, "MSET");
    for (unsigned i = 0; i < ACCOUNTS; i++)
        hf_buf_printf(&text, " bank:%u%s %u", i, c->cluster->o->tag, TOTAL / ACCOUNTS);
    hf_buf_put_u8(&text, 0);
    while (!ok && hj_now() < until && !hj_interrupted) {
        ok = hj_ask_all(c, (char *)text.data) == HJ_FATE_REPLY;
        if (!ok) {
            hj_move(c);
            hj_sleep_until(hj_now() + 50000000);
        }
    }
    if (!ok)
        fprintf(stderr, "holdfast-jepsen: cannot set up the bank: %s\n", c->why);
    hf_buf_free(&text);
    return ok;
}

void hj_read_bank(struct hj_client *c)
{
    struct hj_micro m[ACCOUNTS];

    for (unsigned i = 0; i < ACCOUNTS; i++) {
        m[i] = (struct hj_micro){.is_append = false};
        snprintf(m[i].key, sizeof m[i].key, "bank:%u%s", i, c->cluster->o->tag);
    }
    hj_run_txn(c, HJ_BALANCES, hf_prng_below(&c->rng, 2) ? HJ_WAY_TXN : HJ_WAY_PLAIN, NULL, m, ACCOUNTS);
}

/* Reads both balances, and writes them on the condition that nobody else did, or that they are as they were. */
void hj_step_bank(struct hj_shared *s, struct hj_client *c)
{
    unsigned from = (unsigned)hf_prng_below(&c->rng, ACCOUNTS);
    unsigned to = (from + 1 + (unsigned)hf_prng_below(&c->rng, ACCOUNTS - 1)) % ACCOUNTS;
    int64_t amount = 1 + (int64_t)hf_prng_below(&c->rng, 20), a, b;
    const char *tag = s->o->tag;
    enum hj_fate fate = HJ_FATE_REPLY;
    bool is_watched = hf_prng_below(&c->rng, 2);
    char text[256];
    uint32_t op;

    if (hf_prng_below(&c->rng, 2)) {
        hj_read_bank(c);
        return;
    }
    op = hj_begin(c, HJ_TRANSFER, "-", from, to, amount);
    if (is_watched)
        fate = hj_ask(c, "WATCH bank:%u%s bank:%u%s", from, tag, to, tag);
    if (fate == HJ_FATE_REPLY)
        fate = hj_ask(c, "MGET bank:%u%s bank:%u%s", from, tag, to, tag);
    if (fate != HJ_FATE_REPLY) {
        /* Nothing was written; what the connection watches is not known any more. */
        hj_disconnect(c);
        hj_end(c, op, HJ_FATE_FAILED, HJ_NIL, HJ_NIL);
        return;
    }
    a = c->reply->type == REDIS_REPLY_ARRAY && c->reply->elements == 2 ? hj_number_of(c->reply->element[0]) : HJ_NIL;
    b = a != HJ_NIL ? hj_number_of(c->reply->element[1]) : HJ_NIL;
    if (a < amount || b == HJ_NIL) {
        if (is_watched && hj_ask(c, "UNWATCH") != HJ_FATE_REPLY)
            hj_disconnect(c);
        hj_end(c, op, HJ_FATE_REPLY, 0, HJ_NIL);
        return;
    }
    if (is_watched) {
        snprintf(text, sizeof text, "MULTI\nSET bank:%u%s %" PRId64 "\nSET bank:%u%s %" PRId64 "\nEXEC", from, tag,
                 a - amount, to, tag, b + amount);
        fate = hj_ask_all(c, text);
        if (fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_NIL)
            fate = hj_too_late(c);
    } else {
        fate = hj_ask(c,
                      "HF.TXN IF 2 VALUE bank:%u%s = %" PRId64 " VALUE bank:%u%s = %" PRId64
                      " THEN 2 3 SET bank:%u%s %" PRId64 " 3 SET bank:%u%s %" PRId64,
                      from, tag, a, to, tag, b, from, tag, a - amount, to, tag, b + amount);
        if (fate == HJ_FATE_REPLY && (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != 3))
            fate = hj_wrong_kind(c);
        else if (fate == HJ_FATE_REPLY && hj_number_of(c->reply->element[0]) != 1)
            fate = hj_too_late(c);
    }
    hj_end(c, op, fate, 1, HJ_NIL);
}
