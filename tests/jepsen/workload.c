/* workload.c: helpers shared by all workloads, and workload selection. */
#include "jepsen/workload.h"

#include "base/assert.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *const hj_workload_names[HJ_W_COUNT] = {
    "register", "append",  "bank",   "session", "bounded", "once", "lock",    "stream", "queue",
    "set",      "counter", "unique", "ttl",     "list",    "zset", "wait",    "group",  "topic",
    "news",     "cache",   "broker", "sql",     "ledger",  "copy", "tenants", "calls"};

struct hj_shared *hj_workload_shared(enum hj_workload w, const struct hj_options *o, struct hj_recorder *recorder)
{
    const unsigned all_down = 1u << HJ_F_KILL | 1u << HJ_F_DISK;
    struct hj_shared *s = hf_calloc(1, sizeof *s);

    s->o = o;
    s->recorder = recorder;
    pthread_mutex_init(&s->lock, NULL);
    for (unsigned i = 0; i < HJ_SLOTS; i++)
        s->recent[i] = HJ_NIL;
    hj_param(&recorder->h, "seed", (int64_t)o->seed);
    /* Durations hold whatever wall clocks show; the rest is for boot clocks, and for the last word of a leader. Only
     * when all nodes are down do wall clocks say how long that was, and they may be wrong. */
    if (w == HJ_W_LOCK || w == HJ_W_TTL)
        hj_param(&recorder->h, "ttl-percent", o->faults >> HJ_F_CLOCK & 1 && o->faults & all_down ? 0 : 98);
    if (w == HJ_W_LOCK && o->shards)
        hj_param(&recorder->h, "lease-copies", 1);
    if (w == HJ_W_REGISTER)
        hj_param(&recorder->h, "first-pipelined", HJ_FIRST_PIPELINED);
    if (w == HJ_W_LEDGER) /* keys have no constraints */
        hj_param(&recorder->h, "negative", 1);
    if (w == HJ_W_BANK || w == HJ_W_LEDGER || w == HJ_W_CALLS) {
        hj_param(&recorder->h, "accounts", HJ_ACCOUNTS);
        hj_param(&recorder->h, "total", HJ_TOTAL);
    }
    return s;
}

void hj_workload_free(struct hj_shared *s)
{
    pthread_mutex_destroy(&s->lock);
    hf_free(s);
}

/* ---- keys, values, recording ---- */

/* With shards, keys that are used together need a hash tag. The others spread over all slots. */
static void append_tag(const struct hj_options *o, char *key, size_t size)
{
    size_t len = strlen(key);
    char name[HJ_KEY_BYTES];

    snprintf(name, sizeof name, "%s", key);
    if (!o->shards || strchr("akp", *name)) /* append, cache, news */
        snprintf(key + len, size - len, "%s", o->tag);
    else if (*name == 'h') /* sql */
        snprintf(key + len, size - len, "{default}");
    else if (strchr("lqt", *name)) /* lock, queue, stream: the prefix of several keys */
        snprintf(key + len, size - len, "{%s}", name);
}

unsigned hj_choose_key(struct hj_shared *s, struct hj_client *c, const char *prefix, unsigned n, unsigned ops,
                       char *out, size_t size)
{
    unsigned slot = (unsigned)hf_prng_below(&c->rng, n);

    if (hf_prng_below(&c->rng, 2))
        slot = (unsigned)hf_prng_below(&c->rng, slot + 1);
    pthread_mutex_lock(&s->lock);
    if (ops && ++s->used[slot] > ops) {
        s->used[slot] = 1;
        s->generation[slot]++;
        s->recent[slot] = HJ_NIL;
    }
    snprintf(out, size, "%s%u.%u", prefix, slot, s->generation[slot]);
    pthread_mutex_unlock(&s->lock);
    append_tag(s->o, out, size);
    return slot;
}

int64_t hj_new_value(struct hj_shared *s)
{
    int64_t v;

    pthread_mutex_lock(&s->lock);
    v = ++s->next_value;
    pthread_mutex_unlock(&s->lock);
    return v;
}

int64_t hj_recent(struct hj_shared *s, unsigned slot)
{
    int64_t v;

    pthread_mutex_lock(&s->lock);
    v = s->recent[slot];
    pthread_mutex_unlock(&s->lock);
    return v;
}

void hj_set_recent(struct hj_shared *s, unsigned slot, int64_t value)
{
    pthread_mutex_lock(&s->lock);
    s->recent[slot] = value;
    pthread_mutex_unlock(&s->lock);
}

uint32_t hj_begin(struct hj_client *c, enum hj_fn fn, const char *key, int64_t a, int64_t b, int64_t d)
{
    int64_t in[3] = {a, b, d};
    uint32_t op;

    pthread_mutex_lock(&c->recorder->lock);
    op = hj_invoke(&c->recorder->h, hj_now(), c->process, hj_target_of(c), fn, hj_key(&c->recorder->h, key), in);
    pthread_mutex_unlock(&c->recorder->lock);
    return op;
}

void hj_end(struct hj_client *c, uint32_t op, enum hj_fate fate, int64_t a, int64_t b)
{
    struct hj_history *h = &c->recorder->h;
    int64_t out[2] = {a, b};
    enum hj_outcome outcome = fate == HJ_FATE_REPLY ? HJ_OK : fate == HJ_FATE_FAILED ? HJ_FAIL : HJ_INFO;
    bool is_session;

    pthread_mutex_lock(&c->recorder->lock);
    if (outcome == HJ_INFO && hj_functions[h->ops[op].fn].is_read)
        outcome = HJ_FAIL;
    is_session = strcmp(h->workload, "session") == 0;
    hj_complete(h, op, hj_now(), outcome, out, outcome == HJ_OK ? NULL : c->why);
    pthread_mutex_unlock(&c->recorder->lock);
    if (outcome == HJ_INFO && !is_session)
        c->process += c->step;
}

enum hj_fate hj_wrong_kind(struct hj_client *c)
{
    snprintf(c->why, sizeof c->why, "WRONG KIND of reply (type %d)", c->reply ? c->reply->type : 0);
    return HJ_FATE_UNKNOWN;
}

enum hj_fate hj_too_late(struct hj_client *c)
{
    snprintf(c->why, sizeof c->why, "another client wrote first");
    return HJ_FATE_FAILED;
}

int64_t hj_number_of(const redisReply *r)
{
    if (r->type == REDIS_REPLY_INTEGER)
        return r->integer;
    return r->type == REDIS_REPLY_STRING ? strtoll(r->str, NULL, 10) : HJ_NIL;
}

enum hj_fate hj_parse_version(struct hj_client *c, enum hj_fate fate, int64_t *value, int64_t *version)
{
    *value = *version = HJ_NIL;
    if (fate != HJ_FATE_REPLY)
        return fate;
    if (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != 2)
        return hj_wrong_kind(c);
    *value = hj_number_of(c->reply->element[0]);
    *version = hj_number_of(c->reply->element[1]);
    return fate;
}

enum hj_fate hj_get_version(struct hj_client *c, const char *level, const char *key, int64_t *value, int64_t *version)
{
    return hj_parse_version(c, hj_ask(c, "%s HF.GETV %s", level, key), value, version);
}

const char *hj_level_words(const struct hj_options *o, const char *otherwise, char *out, size_t size)
{
    const char *level = o->level ? o->level : otherwise;

    if (!level)
        return "";
    snprintf(out, size, "HF.READ %s%s%s", level, o->level_ms ? " " : "", o->level_ms ? o->level_ms : "");
    return out;
}

/* ---- all of them ---- */

bool hj_workload_prepare(enum hj_workload w, struct hj_shared *s, struct hj_client *c)
{
    if (w == HJ_W_TENANTS)
        return hj_prepare_tenants(s, c);
    if (w == HJ_W_BROKER)
        return hj_prepare_broker(c);
    if (w == HJ_W_COPY)
        return hj_prepare_copy(c);
    if (w == HJ_W_SQL)
        return hj_prepare_sql(c);
    if (w == HJ_W_LEDGER)
        return hj_prepare_ledger(c);
    if (w == HJ_W_CALLS)
        return hj_prepare_calls(c);
    return w != HJ_W_BANK || (s->o->uses_extension ? hj_prepare_accounts(c) : hj_prepare_bank(c));
}

void hj_workload_step(enum hj_workload w, struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    switch (w) {
    case HJ_W_REGISTER:
        hj_step_register(s, c);
        break;
    case HJ_W_APPEND:
        hj_step_append(s, c);
        break;
    case HJ_W_BANK:
        if (s->o->uses_extension)
            hj_step_accounts(c);
        else
            hj_step_bank(s, c);
        break;
    case HJ_W_SESSION:
        hj_step_session(s, c, worker);
        break;
    case HJ_W_BOUNDED:
        hj_step_bounded(s, c);
        break;
    case HJ_W_ONCE:
        hj_step_once(s, c, worker);
        break;
    case HJ_W_LOCK:
        hj_step_lock(s, c, worker);
        break;
    case HJ_W_STREAM:
    case HJ_W_TOPIC:
        hj_step_stream(w, s, c, worker);
        break;
    case HJ_W_QUEUE:
        hj_step_queue(s, c, worker);
        break;
    case HJ_W_SET:
        hj_step_set(s, c);
        break;
    case HJ_W_COUNTER:
        hj_step_counter(s, c);
        break;
    case HJ_W_UNIQUE:
        hj_step_unique(s, c);
        break;
    case HJ_W_TTL:
        hj_step_ttl(s, c);
        break;
    case HJ_W_LIST:
    case HJ_W_ZSET:
    case HJ_W_WAIT:
    case HJ_W_GROUP:
        hj_step_pop(w, s, c, worker);
        break;
    case HJ_W_NEWS:
        hj_step_news(s, c, worker);
        break;
    case HJ_W_CACHE:
        hj_step_cache(s, c, worker);
        break;
    case HJ_W_BROKER:
        hj_step_broker(s, c, worker);
        break;
    case HJ_W_SQL:
        hj_step_sql(s, c);
        break;
    case HJ_W_LEDGER:
        hj_step_ledger(s, c);
        break;
    case HJ_W_COPY:
        hj_step_copy(s, c, worker);
        break;
    case HJ_W_TENANTS:
        hj_step_tenants(s, c, worker);
        break;
    case HJ_W_CALLS:
        hj_step_calls(s, c);
        break;
    case HJ_W_COUNT:
        HF_UNREACHABLE();
    }
}

/* Whether it was read. */
static bool read_last(enum hj_workload w, struct hj_shared *s, struct hj_client *c, const char *key)
{
    struct hj_history *h = &c->recorder->h;
    struct hj_micro m = {.is_append = false};
    uint32_t op = h->n;

    snprintf(m.key, sizeof m.key, "%s", key);
    switch (w) {
    case HJ_W_APPEND:
        hj_run_txn(c, HJ_TXN, HJ_WAY_PLAIN, NULL, &m, 1);
        break;
    case HJ_W_LOCK:
        /* Keys of leases have no log. */
        if (strncmp(key, "lk:", 3) == 0)
            return true;
        hj_run_txn(c, HJ_LOG, HJ_WAY_PLAIN, key, &m, 1);
        break;
    case HJ_W_REGISTER:
    case HJ_W_ONCE:
    case HJ_W_COUNTER:
    case HJ_W_TTL:
        hj_read_register(s, c, HJ_SLOTS, key);
        break;
    case HJ_W_STREAM:
    case HJ_W_TOPIC:
        return hj_last_poll(s, c, key);
    case HJ_W_QUEUE:
        return hj_drain(s, c, key);
    case HJ_W_SET:
        return hj_last_elements(s, c, key);
    case HJ_W_LIST:
    case HJ_W_ZSET:
    case HJ_W_WAIT:
    case HJ_W_GROUP:
        return hj_last_items(c, key);
    case HJ_W_BROKER:
        return hj_last_broker(s, c, key);
    case HJ_W_COPY:
        return hj_last_copy(s, c, key);
    case HJ_W_TENANTS:
        return hj_last_orders(s, c, key);
    case HJ_W_CALLS:
        return hj_last_journal(s, c);
    case HJ_W_BANK:
        if (s->o->uses_extension)
            hj_read_accounts(c);
        else
            hj_read_bank(c);
        break;
    case HJ_W_SQL:
        hj_run_sql(c, &m, 1);
        break;
    case HJ_W_LEDGER:
        hj_read_ledger(s, c);
        break;
    case HJ_W_SESSION:
    case HJ_W_BOUNDED:
    case HJ_W_UNIQUE:
    case HJ_W_NEWS:
    case HJ_W_CACHE:
    case HJ_W_COUNT:
        return true;
    }
    return h->ops[op].outcome == HJ_OK;
}

void hj_workload_finish(enum hj_workload w, struct hj_shared *s, struct hj_client *c, int64_t until)
{
    struct hj_history *h = &c->recorder->h;
    uint32_t n_keys = w == HJ_W_BANK || w == HJ_W_LEDGER || w == HJ_W_CALLS ? 2 : h->keys.n;

    for (uint32_t key = 1; key < n_keys && !hj_interrupted; key++) {
        char name[HJ_KEY_BYTES];

        snprintf(name, sizeof name, "%s", hj_key_text(h, key));
        /* When nothing works any more the rest is not read. */
        while (!read_last(w, s, c, name)) {
            if (hj_now() > until || hj_interrupted)
                return;
            hj_move(c);
            hj_sleep_until(hj_now() + 20000000);
        }
    }
}
