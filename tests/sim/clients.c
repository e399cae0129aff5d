/* clients.c: the clients of the simulated cluster, and the register workload, which records histories of plain values,
 * counters, versioned values and expiring values. */
#include "base/assert.h"
#include "base/mem.h"
#include "command/realm.h"
#include "command/slot.h"
#include "dispatch/internal.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void hf_sim_release_request(struct hf_dispatch_req *req)
{
    struct request *r = (struct request *)(void *)req;

    if (r->held)
        hf_rights_release(r->held);
    hf_reply_free(&req->reply);
    hf_free(req);
}

void hf_sim_abandon(struct client *c)
{
    struct sim *s = c->sim;

    for (unsigned i = 0; i < c->n_busy; i++) {
        struct request *r = c->busy[i];

        if (r->req.command->flags & HF_CMD_WRITE)
            s->unknown++;
        r->done(s, r, ANSWER_UNKNOWN, hf_slice(NULL, 0));
        r->client = NULL;
    }
    c->n_busy = 0;
    c->floor = 0;
    if (c->route)
        hf_route_close(c->route, hf_sim_release_request);
    else if (c->lane)
        hf_lane_close(c->lane, hf_sim_release_request);
    c->route = NULL;
    c->lane = NULL;
    c->next_ms = hf_sim_now_ms(s) + 50;
}

static void abandon_at(struct client *clients, unsigned count, const struct node *n)
{
    for (struct client *c = clients; c < clients + count; c++)
        if (c->lane && (!n || c->at == n->number))
            hf_sim_abandon(c);
}

void hf_sim_abandon_all(struct sim *s, const struct node *n)
{
    abandon_at(s->clients, CLIENTS, n);
    abandon_at(s->consumers, GROUP_CLIENTS, n);
    abandon_at(s->producers, KAFKA_CLIENTS, n);
    abandon_at(&s->visitor, 1, n);
    abandon_at(&s->operator, 1, n);
}

/* A version names one write of its shard, and so one value (R1). */
static void check_version(struct sim *s, const struct shard *sh, uint64_t version, uint64_t value)
{
    uint64_t at = (version * UINT64_C(0x9E3779B97F4A7C15)) >> 51;

    if (s->versions[at].shard == sh && s->versions[at].version == version && s->versions[at].value != value)
        hf_sim_complain(s, "version %" PRIu64 " belongs to v%" PRIu64 " and to v%" PRIu64, version,
                        s->versions[at].value, value);
    s->versions[at].shard = sh;
    s->versions[at].version = version;
    s->versions[at].value = value;
}

static void note_version(struct sim *s, struct request *r, uint64_t version, uint64_t value)
{
    check_version(s, hf_sim_shard_at(r->shard, version >> 16), version, value);
    r->client->seen.key = r->touched[0].key;
    r->client->seen.version = version;
    r->client->seen.value = value;
}

/* One value of a reply to a read. */
static uint64_t read_value(struct sim *s, struct hf_reader *in)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(in);
    struct hf_slice v;
    char text[32];

    if (tag == HF_REPLY_NULL)
        return 0;
    if (tag != HF_REPLY_BULK) {
        hf_sim_complain(s, "a read was answered with tag %d", (int)tag);
        return 0;
    }
    v = hf_read_slice(in);
    snprintf(text, sizeof text, "%.*s", (int)(v.len < 31 ? v.len : 31), (const char *)v.ptr);
    return strtoull(text[0] == 'v' ? text + 1 : text, NULL, 10);
}

static void close_reads(struct sim *s, struct request *r, struct hf_reader *in, enum hf_reply_tag tag)
{
    if (tag == HF_REPLY_ARRAY) {
        hf_read_u8(in);
        hf_read_u32(in);
    }
    for (unsigned i = 0; i < r->n_touched; i++) {
        struct hf_history_op *op = &s->keys[r->touched[i].key].ops[r->touched[i].op];

        op->completed = s->clock;
        op->value = read_value(s, in);
        if (r->wants_version && op->value != 0) {
            hf_read_u8(in);
            note_version(s, r, hf_read_u64(in), op->value);
        }
    }
}

static void close_op(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_history_op *op = &s->keys[r->touched[0].key].ops[r->touched[0].op];
    enum hf_reply_tag tag = hf_reply_first_tag(reply);
    struct hf_reader in = hf_reader(reply);

    switch (answer) {
    case ANSWER_UNKNOWN:
        return; /* stays open */
    case ANSWER_NONE:
        for (unsigned i = 0; i < r->n_touched; i++)
            s->keys[r->touched[i].key].ops[r->touched[i].op].invoked = UINT64_MAX;
        return;
    case ANSWER_GIVEN:
        break;
    }
    ++s->clock;
    switch (op->kind) {
    case HF_HISTORY_READ:
        close_reads(s, r, &in, tag);
        return;
    case HF_HISTORY_WRITE:
        if (tag != HF_REPLY_STATUS)
            hf_sim_complain(s, "SET answered with tag %d", (int)tag);
        break;
    case HF_HISTORY_ADD:
        hf_read_u8(&in);
        op->value = hf_read_u64(&in);
        if (tag != HF_REPLY_INT)
            hf_sim_complain(s, "INCR answered with tag %d", (int)tag);
        break;
    case HF_HISTORY_SWAP:
        op->did_swap = tag == HF_REPLY_INT;
        if (op->did_swap) {
            hf_read_u8(&in);
            note_version(s, r, hf_read_u64(&in), op->value);
        } else if (tag != HF_REPLY_NULL) {
            hf_sim_complain(s, "HF.CAS answered with tag %d", (int)tag);
        }
        break;
    case HF_HISTORY_EXPIRE:
        break;
    }
    op->completed = s->clock;
}

static void on_reply(struct hf_dispatch_req *req)
{
    struct request *r = (struct request *)(void *)req;
    struct client *c = r->client;

    hf_dispatch_format_error(req);
    if (req->index == 0)
        req->index = r->foreign_index;
    if (c) {
        struct sim *s = c->sim;
        struct hf_slice flat = hf_buf_slice(&req->reply.buf);
        enum answer answer = hf_sim_audit_answer(s, c, r);
        unsigned i = 0;

        hf_sim_trace(s, "client %u: %.*s: reply tag %d, index %" PRIu64, c->number,
                     (int)r->words[r->req.args.n > 1].len, (const char *)r->words[r->req.args.n > 1].ptr,
                     (int)hf_reply_first_tag(flat), req->index);
        while (c->busy[i] != r)
            i++;
        c->busy[i] = c->busy[--c->n_busy];
        hf_sim_note(req->index, flat.ptr, flat.len);
        hf_sim_draw_as(s, DRAW_REPLY + c->number);
        c->next_ms = hf_sim_now_ms(s) + hf_prng_below(&s->prng, 30);
        s->tally[TALLY_LOST_CALL] +=
            req->command->flags & HF_CMD_WRITE && r->attempt.has_lost_link && answer != ANSWER_UNKNOWN;
        switch (answer) {
        case ANSWER_GIVEN:
            *(req->command->flags & HF_CMD_WRITE ? &s->acked : &s->reads) += c != &s->operator;
            break;
        case ANSWER_NONE:
            s->failed++;
            c->is_disappointed = true;
            break;
        case ANSWER_UNKNOWN:
            /* The contents of a suspect's reply are ignored, but it is progress. */
            if (hf_sim_is_by_suspect(s, r) && hf_reply_first_tag(flat) != HF_REPLY_ERROR)
                ++*(req->command->flags & HF_CMD_WRITE ? &s->acked : &s->reads);
            else
                s->unknown++;
            break;
        }
        r->done(s, r, answer, answer == ANSWER_GIVEN ? flat : hf_slice(NULL, 0));
    }
    if (req->taken)
        hf_taken_arrived(req->taken);
    hf_sim_release_request(req);
}

/* A route does not report the index of a reply from another shard, which the audit needs. */
void __real_hf_dispatch_finish(struct hf_dispatch_req *req, enum end end);
void __wrap_hf_dispatch_finish(struct hf_dispatch_req *req, enum end end);

void __wrap_hf_dispatch_finish(struct hf_dispatch_req *req, enum end end)
{
    if (req->cb == on_reply && req->lane->d->foreign && end == END_RAN && req->outcome == HF_OUTCOME_REPLIED)
        ((struct request *)(void *)req)->foreign_index = req->op.call.index;
    __real_hf_dispatch_finish(req, end);
}

const struct hf_command *hf_sim_resolve(const struct hf_args *words)
{
    struct hf_reply err = {.discard = true};
    const struct hf_command *row =
        words->at[0].ptr[0] == '_' ? hf_command_internal(words->at[0]) : hf_command_resolve(words, &err);

    HF_ASSERT(row != NULL);
    return row;
}

static struct request *new_request(const struct hf_args *words)
{
    struct request *r;
    size_t len = 0;

    for (uint32_t i = 0; i < words->n; i++)
        len += words->at[i].len + 1;
    r = hf_calloc(1, sizeof *r + len);
    len = 0;
    HF_ASSERT(words->n <= WORDS_MAX);
    for (uint32_t i = 0; i < words->n; i++) {
        r->words[i] = hf_slice(r->bytes + len, words->at[i].len);
        if (words->at[i].len != 0)
            memcpy(r->bytes + len, words->at[i].ptr, words->at[i].len);
        len += words->at[i].len + 1;
    }
    r->req.args = (struct hf_args){r->words, words->n};
    r->req.command = hf_sim_resolve(&r->req.args);
    r->req.cb = on_reply;
    return r;
}

uint32_t hf_sim_split(const char *text, struct hf_slice words[WORDS_MAX])
{
    uint32_t n = 0;

    for (text += strspn(text, " "); *text; text += strspn(text, " ")) {
        HF_ASSERT(n < WORDS_MAX);
        words[n] = hf_slice(text, strcspn(text, " "));
        text += words[n++].len;
    }
    return n;
}

struct request *hf_sim_new_request(const char *text)
{
    struct hf_slice words[WORDS_MAX];
    uint32_t n = hf_sim_split(text, words);

    return new_request(&(struct hf_args){words, n});
}

static struct request *new_tagged_request(const struct sim *s, const char *text)
{
    struct hf_slice words[WORDS_MAX], tagged[WORDS_MAX];
    struct hf_args args = {words, hf_sim_split(text, words)};
    struct hf_buf bytes = {0};
    struct request *r;

    if (s->faults & FAULT_SHARDS)
        hf_sim_tag_keys(&args, tagged, &bytes);
    r = new_request(&args);
    hf_buf_free(&bytes);
    return r;
}

void hf_sim_read_model(struct sim *s, const char *text, struct hf_reply *out)
{
    struct request *r = new_tagged_request(s, text);
    struct hf_model *model = hf_sim_owner(s, hf_hash_slot(r->words[1]))->model;

    (void)hf_model_read(model, hf_model_index(model), &r->req.args, out);
    hf_sim_release_request(&r->req);
}

/* NULL: the node has not heard of it yet; then it does not decide. */
static struct hf_rights_user *user_of(struct sim *s, const struct client *c)
{
    struct hf_rights *rights = hf_replica_rights(s->nodes[c->at].node);

    return hf_rights_find(rights, hf_slice_str(c->user ? c->user : "default"));
}

static void put_in_realm(struct sim *s, const struct client *c, struct request *r)
{
    hf_sim_trace(s, "client %u is in realm %" PRIu64 " as %s", c->number, c->realm, c->user ? c->user : "default");
    r->req.context.carrier.realm = r->realm = c->realm;
    r->is_placed = true;
    r->slot = (int32_t)hf_realm_slot(c->realm);
    r->held = c->user ? hf_rights_hold(r->req.user) : NULL;
}

static struct request *submit(struct sim *s, struct client *c, struct request *r, const char *text,
                              enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done)
{
    static const char *const names[] = {"", " (session)", " (bounded)", " (eventual)"};

    HF_ASSERT(c->n_busy < PIPELINE_MAX);
    if (c->n_busy == 0)
        c->n_batch = 0;
    r->client = c;
    r->done = done;
    r->started_ms = hf_sim_now_ms(s);
    r->req.level = level;
    r->req.bound_ms = bound_ms;
    r->req.user = user_of(s, c);
    r->invoked = s->clock;
    if (c->realm != 0)
        put_in_realm(s, c, r);
    c->busy[c->n_busy++] = r;
    hf_sim_trace(s, "client %u at %u: %s%s", c->number, c->at + 1, text,
                 r->req.command->flags & HF_CMD_READ ? names[level] : "");
    hf_sim_audit_sent(s, c, r);
    /* One client uses the cluster port, except for scans, which would cover only one shard there. */
    r->req.is_for_cluster =
        s->faults & FAULT_SHARDS && c->number == CLIENTS - 1 && r->slot != HF_SLOT_ALL && c->realm == 0;
    if (c->route)
        hf_route_submit(c->route, &r->req);
    else
        hf_lane_submit(c->lane, &r->req);
    return r;
}

struct request *hf_sim_send(struct sim *s, struct client *c, const char *text, enum hf_read_level level,
                            uint64_t bound_ms, hf_sim_done_cb *done)
{
    return submit(s, c, new_tagged_request(s, text), text, level, bound_ms, done);
}

struct request *hf_sim_send_to(struct sim *s, struct client *c, uint32_t slot, const char *text,
                               enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done)
{
    struct request *r = hf_sim_new_request(text);

    r->is_placed = true;
    r->slot = (int32_t)slot;
    return submit(s, c, r, text, level, bound_ms, done);
}

struct request *hf_sim_send_words_to(struct sim *s, struct client *c, uint32_t slot, const struct hf_args *words,
                                     hf_sim_done_cb *done)
{
    struct request *r = new_request(words);

    r->is_placed = true;
    r->slot = (int32_t)slot;
    return submit(s, c, r, r->bytes, HF_READ_LINEARIZABLE, 0, done);
}

void hf_sim_await(struct sim *s, struct client *c)
{
    for (uint64_t end = hf_sim_now_ms(s) + CLIENT_PATIENCE_MS; c->n_busy > 0 && hf_sim_world_step(s->world, end);)
        ;
}

bool hf_sim_is_error(struct hf_slice reply, const char *code)
{
    struct hf_reader in = hf_reader(reply);
    struct hf_slice text = hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("");

    return text.len >= strlen(code) && memcmp(text.ptr, code, strlen(code)) == 0;
}

void hf_sim_complain_of_reply(struct sim *s, const struct request *r, struct hf_slice reply)
{
    size_t skip = hf_reply_first_tag(reply) == HF_REPLY_ERROR ? 5 : reply.len;

    hf_sim_complain(s, "%s has an unexpected reply: %.*s", r->bytes, (int)(reply.len - skip),
                    (const char *)reply.ptr + skip);
}

struct request *hf_sim_send_words(struct sim *s, struct client *c, const struct hf_args *words,
                                  enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done)
{
    struct request *r = new_request(words);

    return submit(s, c, r, r->bytes, level, bound_ms, done);
}

enum hf_read_level hf_sim_choose_level(struct sim *s, uint64_t *bound_ms)
{
    static const uint64_t bounds[] = {0, 5, 50, 200, 800, 3000};

    *bound_ms = bounds[hf_prng_below(&s->prng, sizeof bounds / sizeof bounds[0])];
    return (enum hf_read_level)hf_prng_below(&s->prng, 4);
}

void hf_sim_add(struct hf_sim_text *t, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    t->len += (size_t)vsnprintf(t->s + t->len, sizeof t->s - t->len, fmt, ap);
    va_end(ap);
    HF_ASSERT(t->len < sizeof t->s);
}

static void on_nothing(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

void hf_sim_send_text(struct sim *s, struct client *c, const struct hf_sim_text *t)
{
    uint64_t bound_ms;
    enum hf_read_level level = hf_sim_choose_level(s, &bound_ms);

    hf_sim_send(s, c, t->s, level, bound_ms, on_nothing);
}

static enum key_kind kind_of(uint32_t key)
{
    return (enum key_kind)(key % KEY_KINDS);
}

static struct hf_history_op *add_op(struct sim *s, uint32_t key, enum hf_history_kind kind)
{
    struct hf_history *h = &s->keys[key];

    HF_ASSERT(h->n < HF_HISTORY_OPS_MAX);
    h->ops[h->n] = (struct hf_history_op){.kind = kind, .invoked = s->clock, .completed = UINT64_MAX};
    return &h->ops[h->n++];
}

/* The words of a command on this key, and its operation. */
static struct hf_history_op *plan_command(struct sim *s, struct client *c, uint32_t key, char *text, size_t cap,
                                          bool *wants_version)
{
    bool is_write = hf_prng_below(&s->prng, 2) == 0;
    uint64_t value = ++s->next_value;
    struct hf_history_op *op;

    ++s->clock;
    if (!is_write && kind_of(key) == KEY_VERSIONED) {
        snprintf(text, cap, "HF.GETV k%u", key);
        *wants_version = true;
        return add_op(s, key, HF_HISTORY_READ);
    }
    if (!is_write) {
        snprintf(text, cap, "GET k%u", key);
        return add_op(s, key, HF_HISTORY_READ);
    }
    if (kind_of(key) == KEY_COUNTER) {
        snprintf(text, cap, "INCR k%u", key);
        return add_op(s, key, HF_HISTORY_ADD);
    }
    if (kind_of(key) == KEY_VERSIONED && c->seen.key == key && hf_prng_below(&s->prng, 3) != 0) {
        snprintf(text, cap, "HF.CAS k%u VERSION %" PRIu64 " v%" PRIu64, key, c->seen.version, value);
        op = add_op(s, key, HF_HISTORY_SWAP);
        op->expected = c->seen.value;
    } else if (kind_of(key) == KEY_EXPIRING && hf_prng_below(&s->prng, 2) == 0) {
        struct hf_history_op *end = add_op(s, key, HF_HISTORY_EXPIRE);

        end->expected = value;
        snprintf(text, cap, "SET k%u v%" PRIu64 " PX %" PRIu64, key, value, 20 + hf_prng_below(&s->prng, 800));
        op = add_op(s, key, HF_HISTORY_WRITE);
    } else {
        snprintf(text, cap, "SET k%u v%" PRIu64, key, value);
        op = add_op(s, key, HF_HISTORY_WRITE);
    }
    op->value = value;
    return op;
}

static void touch(struct request *r, struct client *c, uint32_t key)
{
    struct sim *s = c->sim;
    uint32_t op = s->keys[key].n - 1;

    if (c->pipelined_op && c->pipelined_key == key)
        s->keys[key].ops[op].after = c->pipelined_op;
    c->pipelined_key = key;
    c->pipelined_op = op + 1;
    r->touched[r->n_touched].key = key;
    r->touched[r->n_touched++].op = op;
}

static void send_command(struct sim *s, struct client *c, uint32_t key)
{
    uint32_t other = s->key_base + (uint32_t)hf_prng_below(&s->prng, 4);
    struct request *r;
    bool wants_version = false;
    char text[128];

    /* Several keys in one read, now and then. */
    if (hf_prng_below(&s->prng, 8) == 0 && other != key && other < KEYS && s->keys[other].n < 40) {
        snprintf(text, sizeof text, "MGET k%u k%u", key, other);
        r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, close_op);
        ++s->clock;
        add_op(s, key, HF_HISTORY_READ);
        touch(r, c, key);
        add_op(s, other, HF_HISTORY_READ);
        touch(r, c, other);
    } else {
        plan_command(s, c, key, text, sizeof text, &wants_version);
        r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, close_op);
        touch(r, c, key);
        r->wants_version = wants_version;
    }
}

void hf_sim_visit(struct sim *s, struct node *n)
{
    struct client *c = &s->visitor;

    if (!hf_sim_connect(c, n))
        return;
    c->pipelined_op = 0;
    for (uint32_t key = s->key_base; key < s->key_base + PIPELINE_MAX && key < KEYS; key++) {
        char text[32];
        struct request *r;

        if (s->keys[key].n >= 50)
            continue;
        snprintf(text, sizeof text, "GET k%u", key);
        ++s->clock;
        r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, close_op);
        add_op(s, key, HF_HISTORY_READ);
        touch(r, c, key);
    }
}

/* One command, or several on the same key without waiting: then their order counts. */
static void work_register(struct sim *s, struct client *c)
{
    uint32_t key = s->key_base + (uint32_t)hf_prng_below(&s->prng, 4);
    unsigned n;

    if (key >= KEYS)
        return;
    if (s->keys[key].n >= 40) {
        s->key_base++;
        return;
    }
    n = hf_prng_below(&s->prng, 3) == 0 ? 2 + (unsigned)hf_prng_below(&s->prng, PIPELINE_MAX - 1) : 1;
    c->pipelined_op = 0;
    while (n-- > 0)
        send_command(s, c, key);
}

const char *hf_sim_work_name(enum work w)
{
    static const char *const names[WORKS] = {"register", "reads", "once",  "bank",   "list", "lock",      "hash",
                                             "string",   "queue", "set",   "zset",   "wait", "stream",    "script",
                                             "topic",    "sql",   "group", "rights", "scan", "retention", "tenant",
                                             "kafka",    "realm", "calls", "timers"};

    return names[w];
}

static void work(struct sim *s, struct client *c)
{
    static void (*const turns[WORKS])(struct sim *, struct client *) = {
        [WORK_REGISTER] = work_register,          [WORK_READS] = hf_sim_work_reads,
        [WORK_ONCE] = hf_sim_work_once,           [WORK_BANK] = hf_sim_work_bank,
        [WORK_LIST] = hf_sim_work_list,           [WORK_LOCK] = hf_sim_work_lock,
        [WORK_HASH] = hf_sim_work_hash,           [WORK_STRING] = hf_sim_work_string,
        [WORK_QUEUE] = hf_sim_work_queue,         [WORK_SET] = hf_sim_work_set,
        [WORK_ZSET] = hf_sim_work_zset,           [WORK_WAIT] = hf_sim_work_wait,
        [WORK_STREAM] = hf_sim_work_stream,       [WORK_SCRIPT] = hf_sim_work_script,
        [WORK_TOPIC] = hf_sim_work_topic,         [WORK_SQL] = hf_sim_work_sql,
        [WORK_RIGHTS] = hf_sim_work_rights,       [WORK_SCAN] = hf_sim_work_scan,
        [WORK_RETENTION] = hf_sim_work_retention, [WORK_TENANT] = hf_sim_work_tenant,
        [WORK_REALM] = hf_sim_work_realm,         [WORK_CALLS] = hf_sim_work_calls,
        [WORK_TIMERS] = hf_sim_work_timers,
    };
    /* Workloads that a seed cannot choose do not change its draws. */
    unsigned n = s->works >> WORK_REALM ? WORKS : s->works >> (WORK_GROUP + 1) ? WORK_REALM : WORK_GROUP;
    unsigned which;

    do {
        which = (unsigned)hf_prng_below(&s->prng, n);
    } while (!((s->works & ~WORKS_APART) >> which & 1));
    if (c->sql.stream.transaction != HF_SQL_AUTOCOMMIT) /* other clients wait for it */
        which = WORK_SQL;
    turns[which](s, c);
}

bool hf_sim_connect(struct client *c, struct node *n)
{
    if (c->lane)
        hf_sim_abandon(c);
    c->at = n->number;
    if (!hf_sim_is_up(n))
        return false;
    c->route = c->sim->may_split ? hf_route_open(hf_replica_router(n->node)) : NULL;
    c->lane = c->route ? hf_route_own_lane(c->route) : hf_lane_open(hf_replica_dispatcher(n->node));
    return true;
}

bool hf_sim_is_ready(struct sim *s, struct client *c)
{
    if (c->n_busy == 0)
        return hf_sim_now_ms(s) >= c->next_ms;
    if (hf_sim_now_ms(s) - c->busy[0]->started_ms > CLIENT_PATIENCE_MS) {
        const struct hf_map *map = hf_sim_map(s->shards[0]);
        /* On the cluster port, a command waits until a split without a child is canceled. */
        bool may_wait = c->busy[0]->req.is_for_cluster && map && map->split.is_pending;

        if (s->heal_ms != 0 && c->busy[0]->started_ms > s->heal_ms + 2000 && !may_wait)
            hf_sim_complain(s, "client %u got no answer within %u ms although everything had healed", c->number,
                            CLIENT_PATIENCE_MS);
        hf_sim_abandon(c);
    }
    return false;
}

void hf_sim_client_turn(struct sim *s, struct client *c)
{
    bool is_consumer = c->number > CLIENTS;

    if (!hf_sim_is_ready(s, c) || (!is_consumer && (s->works & ~WORKS_APART) == 0))
        return;
    /* Each transaction that stayed open would hold the writer for sql-idle-timeout, while other clients wait. */
    if (s->is_ending && !is_consumer && c->sql.stream.transaction == HF_SQL_AUTOCOMMIT)
        return;
    hf_sim_draw_as(s, is_consumer ? DRAW_CONSUMER + (unsigned)(c - s->consumers) : DRAW_CLIENT + c->number);
    if (!c->lane || hf_prng_below(&s->prng, c->is_disappointed ? 2 : 50) == 0) {
        c->is_disappointed = false;
        if (!hf_sim_connect(c, &s->nodes[hf_prng_below(&s->prng, s->n_all)])) {
            c->next_ms = hf_sim_now_ms(s) + 20;
            return;
        }
    }
    if (is_consumer)
        hf_sim_work_group(s, c);
    else
        work(s, c);
}
