/* tier.c: opening and closing, and what the parts share. */
#include "tier/internal.h"

#include "base/assert.h"
#include "base/drill.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>

#define PAUSE_MS_MIN     250u
#define PAUSE_MS_MAX     30000u
#define FAILURE_SHOWN_MS 120000u /* longer than that pause and a request that times out */

static const char *const operation_names[OPERATIONS] = {"upload", "read", "delete"};

/* ---- the state ----------------------------------------------------------------------------------- */

static void run_look(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct look *look = (const struct look *)(const void *)args->at[0].ptr;

    look->run(look->data, cx->store);
    hf_reply_ok(out);
}

static void on_look(struct hf_state_read *read)
{
    struct look *look = read->data;
    bool is_valid = !read->is_failed && hf_reply_first_tag(hf_buf_slice(&read->reply.buf)) == HF_REPLY_STATUS;

    hf_reply_free(&read->reply);
    look->done(look->data, is_valid);
}

void tier_look(struct hf_tier *t, struct look *look)
{
    static const struct hf_command row = {.name = "_tier-look", .arity = 1, .flags = HF_CMD_READ, .read = run_look};

    look->word = hf_slice(look, 0);
    look->read = (struct hf_state_read){.data = look, .cb = on_look, .command = &row, .args = {&look->word, 1}};
    hf_state_read(t->parts.state, &look->read);
}

void tier_owner(const struct hf_tier *t, char owner[HF_TIER_OWNER_BYTES])
{
    struct hf_consensus_status status;

    hf_consensus_status(t->parts.consensus, &status);
    snprintf(owner, HF_TIER_OWNER_BYTES, "%s", status.incarnation);
}

bool tier_is_writable(const struct hf_tier *t)
{
    return t->config.objects != NULL && !hf_drill_is_on();
}

void tier_put_text(struct hf_buf *words, const char *text)
{
    hf_buf_put_slice(words, hf_slice_str(text));
}

void tier_put_number(struct hf_buf *words, uint64_t number)
{
    char text[21];

    hf_buf_put_slice(words, hf_slice(text, hf_format_int64(text, (int64_t)number)));
}

void tier_call(struct hf_duty *duty, uint64_t realm, struct hf_buf *words, hf_duty_cb *cb, void *data)
{
    struct hf_args args = {.at = hf_calloc(words->len / 4, sizeof *args.at)};

    for (struct hf_reader in = hf_reader(hf_buf_slice(words)); hf_reader_left(&in) != 0;)
        args.at[args.n++] = hf_read_slice(&in);
    hf_duty_call(duty, realm, &args, cb, data);
    hf_free(args.at);
    hf_buf_free(words);
}

/* ---- transfers ----------------------------------------------------------------------------------- */

void tier_submit(struct hf_tier *t, struct pool *pool, struct transfer *transfer)
{
    uint32_t best = 0;

    for (uint32_t i = 1; i < POOL_THREADS; i++) {
        if (pool->n_jobs[i] < pool->n_jobs[best])
            best = i;
    }
    pool->workers[best].name = pool->name;
    transfer->n_jobs = &pool->n_jobs[best];
    ++*transfer->n_jobs;
    hf_worker_submit(t->parts.env, &pool->workers[best], &transfer->job);
}

void tier_finish_local(struct transfer *transfer)
{
    --*transfer->n_jobs;
}

void tier_report_failure(struct hf_tier *t, enum operation operation, const char *why)
{
    struct failure *failure = &t->failures[operation];

    snprintf(failure->why, sizeof failure->why, "%s", why);
    failure->until_ms = t->parts.env->boot_ms(t->parts.env) + FAILURE_SHOWN_MS;
    hf_counter_add(t->errors[operation], 1);
    HF_LOG_WARN("tier", "a request to the tier has failed", "operation=%s error=\"%s\"", operation_names[operation],
                why);
}

bool tier_finish(struct hf_tier *t, struct transfer *transfer, enum operation operation)
{
    tier_finish_local(transfer);
    if (transfer->err == 0)
        t->failures[operation].until_ms = 0;
    else if (transfer->err != HF_E_CANCELED)
        tier_report_failure(t, operation, transfer->call.why);
    return transfer->err == 0;
}

void tier_close_pool(struct pool *pool)
{
    for (uint32_t i = 0; i < POOL_THREADS; i++)
        hf_worker_close(&pool->workers[i]);
}

int tier_get(struct hf_tier *t, const char *object, const struct hf_block *blocks, uint32_t n, uint8_t *into,
             struct hf_object_call *call)
{
    struct hf_object_store *objects = t->config.objects;
    size_t length = (size_t)(blocks[n - 1].position + blocks[n - 1].length - blocks[0].position);
    int err;

    if (!objects) {
        snprintf(call->why, sizeof call->why, "%s is in the tier, but this node has no tier-url", object);
        return HF_E_CONN;
    }
    err = hf_tiered_get(objects, t->config.keys, object, blocks[0].position, into, length, call);
    for (uint32_t i = 0; i < n && err == 0; into += blocks[i++].length) {
        if (hf_block_matches(&blocks[i], hf_slice(into, blocks[i].length)))
            continue;
        snprintf(call->why, sizeof call->why, "%s is damaged at byte %" PRIu64, object, blocks[i].position);
        err = HF_E_CORRUPT;
    }
    return err;
}

uint64_t tier_back_off(const struct hf_tier *t, struct backoff *b)
{
    uint64_t pause_ms = hf_backoff_next(&b->base, PAUSE_MS_MIN, PAUSE_MS_MAX);

    b->until_ms = t->parts.env->boot_ms(t->parts.env) + pause_ms;
    return pause_ms;
}

uint64_t tier_pause_left(const struct hf_tier *t, const struct backoff *b)
{
    uint64_t now_ms = t->parts.env->boot_ms(t->parts.env);

    return b->until_ms > now_ms ? b->until_ms - now_ms : 0;
}

/* Adds this node's field to the map that the state has returned for HF.TIER STATUS. */
static void add_node_error(const struct hf_tier *t, struct hf_reply *reply)
{
    uint64_t now_ms = t->parts.env->boot_ms(t->parts.env);
    const char *why = "";

    for (unsigned i = 0; i < OPERATIONS && !*why; i++) {
        if (now_ms < t->failures[i].until_ms)
            why = t->failures[i].why;
    }
    hf_store_u32(reply->buf.data + 1, hf_load_u32(reply->buf.data + 1) + 1);
    hf_reply_bulk_str(reply, "node-error");
    hf_reply_bulk_str(reply, why);
}

struct probe {
    struct transfer transfer;
    struct hf_tier *tier;
    struct hf_dispatch_req *req;
};

/* The object never exists, so this changes nothing, but it needs the store and the permission to write. */
static void run_probe(struct hf_job *job)
{
    struct probe *p = job->data;
    struct hf_object_store *objects = p->tier->config.objects;

    p->transfer.err = objects->remove(objects, "probe", &p->transfer.call);
}

static void on_probed(struct hf_job *job)
{
    struct probe *p = job->data;

    (void)tier_finish(p->tier, &p->transfer, OPERATION_DELETE);
    add_node_error(p->tier, &p->req->reply);
    hf_hook_finish(p->req);
    hf_free(p);
}

static bool is_learner(const struct hf_tier *t)
{
    struct hf_consensus_status status;

    hf_consensus_status(t->parts.consensus, &status);
    for (uint32_t i = 0; i < status.n_members; i++)
        if (status.members[i].id == status.node_id)
            return strcmp(status.members[i].role, "voter") != 0;
    return false;
}

/* A learner may never have used the tier, so it makes a request before it reports that nothing has failed. */
static bool on_status(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_tier *t = hook->data;
    struct probe *p;

    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_MAP)
        return false;
    if (!tier_is_writable(t) || atomic_load(&t->is_stopped) || !is_learner(t)) {
        add_node_error(t, &req->reply);
        return false;
    }
    p = hf_malloc(sizeof *p);
    *p = (struct probe){
        {.job = {.data = p, .run = run_probe, .done = on_probed}, .call.is_canceled = &t->is_stopped}, t, req};
    tier_submit(t, &t->probes, &p->transfer);
    return true;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_tier *hf_tier_open(struct hf_broker *broker, const struct hf_tier_config *config)
{
    struct hf_tier *t = hf_calloc(1, sizeof *t);

    t->broker = broker;
    t->parts = *hf_broker_parts(broker);
    t->records = hf_state_records(t->parts.state);
    t->config = *config;
    for (unsigned i = 0; i < OPERATIONS; i++) {
        char labels[32];

        snprintf(labels, sizeof labels, "operation=\"%s\"", operation_names[i]);
        t->errors[i] = hf_stats_counter(t->parts.stats, "tier_errors_total", labels, "Failed requests to the tier");
    }
    t->status_hook = (struct hf_command_hook){.data = t,
                                              .command = hf_command_find_full(hf_slice_str("hf.tier|status")),
                                              .may_keep = true,
                                              .on_reply = on_status};
    t->keys_hook = (struct hf_command_hook){
        .data = t, .command = hf_command_find_full(hf_slice_str("hf.tier|keys")), .on_reply = tier_on_keys};
    t->probes.name = "hf-tier-del";
    hf_dispatcher_add_hook(t->parts.dispatcher, &t->status_hook);
    hf_dispatcher_add_hook(t->parts.dispatcher, &t->keys_hook);
    t->uploader = tier_uploader_open(t);
    t->reader = tier_reader_open(t);
    t->sweeper = tier_sweeper_open(t);
    return t;
}

void hf_tier_set_grace(struct hf_tier *t, uint64_t grace_ms)
{
    if (t->config.grace_ms == grace_ms)
        return;
    t->config.grace_ms = grace_ms;
    tier_sweeper_wake(t->sweeper);
}

void hf_tier_stop(struct hf_tier *t)
{
    if (!t)
        return;
    atomic_store(&t->is_stopped, true);
    tier_uploader_stop(t->uploader);
    tier_reader_stop(t->reader);
    tier_sweeper_stop(t->sweeper);
    tier_close_pool(&t->probes);
}

void hf_tier_close(struct hf_tier *t)
{
    if (!t)
        return;
    hf_free(t->uploader);
    hf_free(t->reader);
    hf_free(t->sweeper);
    hf_free(t);
}
