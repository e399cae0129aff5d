/* work_queue.c: the work queue workload: logs whose elements are claimed. An element is "VALUE/CLAIM", with claim 0
 * while it is unclaimed, and is deleted on completion. A claim compares the old text or the version. */
#include "jepsen/workload.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUEUES     2u
#define QUEUE_OPS  300u
#define SCANNED    16u
#define TEXT_BYTES 512

/* One place of a queue as it was seen: its value, and whose it is. False: nothing is there (any more). */
static bool parse_element(const redisReply *r, int64_t *value, int64_t *claim)
{
    const char *slash = r->type == REDIS_REPLY_STRING ? strchr(r->str, '/') : NULL;

    if (!slash)
        return false;
    *value = strtoll(r->str, NULL, 10);
    *claim = strtoll(slash + 1, NULL, 10);
    return true;
}

/* Claims the element at a place for `new`; recorded. Whether it is ours surely. */
static bool claim(struct hj_client *c, const char *key, int64_t place, int64_t value, int64_t old, int64_t new)
{
    char text[TEXT_BYTES], at[HJ_KEY_BYTES + 24], was[48], is[48];
    uint64_t way = hf_prng_below(&c->rng, 4);
    int64_t version = HJ_NIL, did = 1;
    enum hj_fate fate;
    uint32_t op;

    snprintf(at, sizeof at, "%s:%" PRId64, key, place);
    snprintf(was, sizeof was, "%" PRId64 "/%" PRId64, value, old);
    snprintf(is, sizeof is, "%" PRId64 "/%" PRId64, value, new);
    if (way == 0 || way == 1) {
        /* By version, or watched: look once more, as the text is what counts. */
        snprintf(text, sizeof text, "%s%s%sHF.GETV %s", way ? "" : "WATCH ", way ? "" : at, way ? "" : "\n", at);
        fate = hj_ask_all(c, text);
        if (fate != HJ_FATE_REPLY || c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != 2 ||
            c->reply->element[0]->type != REDIS_REPLY_STRING || strcmp(c->reply->element[0]->str, was) != 0) {
            hj_disconnect(c);
            return false;
        }
        version = hj_number_of(c->reply->element[1]);
    }
    op = hj_begin(c, HJ_TAKE, key, value, old, new);
    if (way == 0)
        snprintf(text, sizeof text, "MULTI\nSET %s %s\nEXEC", at, is);
    else if (way == 1)
        snprintf(text, sizeof text, "HF.TXN IF 1 VERSION %s = %" PRId64 " THEN 1 3 SET %s %s", at, version, at, is);
    else if (way == 2)
        snprintf(text, sizeof text, "HF.TXN IF 1 VALUE %s = %s THEN 1 3 SET %s %s", at, was, at, is);
    else
        snprintf(text, sizeof text, "HF.CAS %s VALUE %s %s", at, was, is);
    fate = hj_ask_all(c, text);
    if (fate == HJ_FATE_REPLY && (way == 0 || way == 3))
        did = c->reply->type != REDIS_REPLY_NIL;
    else if (fate == HJ_FATE_REPLY)
        did = c->reply->type == REDIS_REPLY_ARRAY && hj_number_of(c->reply->element[0]) == 1;
    hj_end(c, op, fate, did, HJ_NIL);
    return fate == HJ_FATE_REPLY && did == 1;
}

/* Done with, if the claim still holds. False: once more, the outcome is not known. */
static bool acknowledge(struct hj_client *c, const char *key, int64_t place, int64_t value, int64_t claim_of)
{
    char at[HJ_KEY_BYTES + 24];
    enum hj_fate fate;
    int64_t did = 0;
    uint32_t op = hj_begin(c, HJ_ACK, key, value, claim_of, 0);

    snprintf(at, sizeof at, "%s:%" PRId64, key, place);
    fate = hj_ask(c, "HF.TXN IF 1 VALUE %s = %" PRId64 "/%" PRId64 " THEN 1 2 DEL %s", at, value, claim_of, at);
    if (fate == HJ_FATE_REPLY)
        did = c->reply->type == REDIS_REPLY_ARRAY && hj_number_of(c->reply->element[0]) == 1;
    hj_end(c, op, fate, did, HJ_NIL);
    return fate == HJ_FATE_REPLY;
}

/* Places from `from` on; the number of places in the answer, 0 when there is none. */
static size_t look_at(struct hj_client *c, const char *key, int64_t from)
{
    struct hf_buf text = {0};
    enum hj_fate fate;

    hf_buf_printf(&text, "MGET");
    for (unsigned i = 0; i < SCANNED; i++)
        hf_buf_printf(&text, " %s:%" PRId64, key, from + i);
    hf_buf_put_u8(&text, 0);
    fate = hj_ask_all(c, (char *)text.data);
    hf_buf_free(&text);
    return fate == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_ARRAY ? c->reply->elements : 0;
}

static void take(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker, const char *key, unsigned slot)
{
    int64_t base = hj_recent(s, slot), value = 0, old = 0, place = -1, new;
    bool from_others = hf_prng_below(&c->rng, 6) == 0, is_first = true;
    size_t n = look_at(c, key, base == HJ_NIL ? 0 : base);

    for (size_t i = 0; i < n; i++) {
        int64_t v, claim_of;

        if (!parse_element(c->reply->element[i], &v, &claim_of))
            continue;
        /* Everything before the first that is there is done with, or will never be put there. */
        if (is_first && i > 4)
            hj_set_recent(s, slot, (base == HJ_NIL ? 0 : base) + (int64_t)i);
        is_first = false;
        if ((claim_of == 0 || from_others) && (place < 0 || hf_prng_below(&c->rng, 3) == 0)) {
            place = (base == HJ_NIL ? 0 : base) + (int64_t)i;
            value = v;
            old = claim_of;
        }
    }
    /* A window of what is all done with is passed, if there is more behind it. */
    if (is_first && n && hj_ask(c, "GET %s:h", key) == HJ_FATE_REPLY && c->reply->type == REDIS_REPLY_STRING &&
        (base == HJ_NIL ? 0 : base) + (int64_t)n <= hj_number_of(c->reply))
        hj_set_recent(s, slot, (base == HJ_NIL ? 0 : base) + (int64_t)n);
    if (place < 0)
        return;
    new = hj_new_value(s);
    if (claim(c, key, place, value, old, new)) {
        worker->held = new;
        worker->element = value;
        worker->place = place;
        snprintf(worker->name, sizeof worker->name, "%s", key);
    }
}

void hj_step_queue(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    char key[HJ_KEY_BYTES], text[32];
    uint64_t dice = hf_prng_below(&c->rng, 100);
    int64_t value, place;
    unsigned slot;

    if (worker->held) {
        /* Some are slow, some never come back to it. */
        if (dice < 10)
            hj_sleep_until(hj_now() + (int64_t)hf_prng_below(&c->rng, 200) * 1000000);
        if (dice < 85)
            acknowledge(c, worker->name, worker->place, worker->element, worker->held);
        worker->held = 0;
        return;
    }
    slot = hj_choose_key(s, c, "q", QUEUES, QUEUE_OPS, key, sizeof key);
    if (dice < 45) {
        value = hj_new_value(s);
        snprintf(text, sizeof text, "%" PRId64 "/0", value);
        hj_put_next(c, worker, HJ_ENQUEUE, key, value, text, &place);
        return;
    }
    take(s, c, worker, key, slot);
}

/* Takes and acknowledges all that is left; nobody else is at work any more. */
bool hj_drain(struct hj_shared *s, struct hj_client *c, const char *key)
{
    int64_t length;
    bool is_empty = true;
    enum hj_fate fate;
    uint32_t op;

    if (hj_ask(c, "GET %s:h", key) != HJ_FATE_REPLY)
        return false;
    length = c->reply->type == REDIS_REPLY_NIL ? 0 : hj_number_of(c->reply);
    for (int64_t from = 0; from < length; from += SCANNED) {
        int64_t values[SCANNED], claims[SCANNED];
        bool is_there[SCANNED];
        size_t n = look_at(c, key, from);

        if (n != SCANNED)
            return false;
        for (unsigned i = 0; i < SCANNED; i++)
            is_there[i] = parse_element(c->reply->element[i], &values[i], &claims[i]);
        for (unsigned i = 0; i < SCANNED; i++) {
            int64_t new;

            if (!is_there[i])
                continue;
            is_empty = false;
            new = hj_new_value(s);
            if (claim(c, key, from + i, values[i], claims[i], new))
                acknowledge(c, key, from + i, values[i], new);
        }
    }
    /* A whole look at it without anything there. */
    if (!is_empty)
        return false;
    op = hj_begin(c, HJ_DRAIN, key, 0, 0, 0);
    fate = HJ_FATE_REPLY;
    for (int64_t from = 0; from < length && fate == HJ_FATE_REPLY; from += SCANNED) {
        size_t n = look_at(c, key, from);

        fate = n == SCANNED ? fate : HJ_FATE_FAILED;
        for (size_t i = 0; i < n; i++)
            if (c->reply->element[i]->type != REDIS_REPLY_NIL)
                fate = HJ_FATE_FAILED;
    }
    hj_end(c, op, fate, 1, HJ_NIL);
    return fate == HJ_FATE_REPLY;
}
