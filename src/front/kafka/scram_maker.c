/* scram_maker.c: see scram_maker.h. For each new tenant and successful ACL SETUSER, it reads the user's salt, computes
 * the verifiers on the broker's worker, and adds them. It does so for one command at a time, so that thousands of new
 * users do not hold up the checks of record batches. The accounts of the commands take turns. */
#include "kafka/scram_maker.h"

#include "base/mem.h"
#include "base/payer.h"
#include "base/shares.h"
#include "base/util.h"
#include "command/status.h"
#include "kafka/scram.h"

#include <openssl/crypto.h>

#define ATTEMPTS_MAX 4u

struct order {
    struct hf_verifiers_wait wait;
    struct hf_fair_node in_queue;
    struct hf_scram_maker *maker;  /* NULL after it has closed */
    struct hf_buf user, passwords; /* the latter encoded by hf_buf_put_slice */
    struct hf_buf value;           /* the salt and the new verifiers */
    struct hf_slice words[3];
    unsigned n_attempts;
    struct hf_dispatch_req req;
    struct hf_job job;
};

struct hf_scram_maker {
    const struct hf_kafka_session *common;
    struct hf_route *route;
    struct order *current; /* the route or the worker has it */
    struct hf_fair_queue queue;
};

static void free_order(struct order *o)
{
    OPENSSL_cleanse(o->passwords.data, o->passwords.len);
    hf_buf_free(&o->passwords);
    hf_buf_free(&o->user);
    hf_buf_free(&o->value);
    hf_reply_free(&o->req.reply);
    hf_free(o);
}

static void report(struct order *o, bool is_stored)
{
    if (o->wait.cb != NULL)
        o->wait.cb(o->wait.data, is_stored);
}

/* ---- the steps of an order ------------------------------------------------------------------------ */

static void begin_next(struct hf_scram_maker *maker);

static void finish(struct order *o, bool is_stored)
{
    hf_fair_end_turn(&o->maker->queue, o->job.account);
    begin_next(o->maker);
    report(o, is_stored);
    free_order(o);
}

static void submit(struct order *o, const char *command, uint32_t n_words, void (*cb)(struct hf_dispatch_req *req))
{
    o->words[0] = hf_slice_str(command);
    hf_reply_free(&o->req.reply);
    o->req = (struct hf_dispatch_req){
        .data = o, .cb = cb, .command = hf_command_internal(o->words[0]), .args = {o->words, n_words}};
    hf_route_submit(o->maker->route, &o->req);
}

/* Returns false after it has repeated the command, which is idempotent, or ended the order. */
static bool has_succeeded(struct order *o)
{
    struct hf_dispatch_req *req = &o->req;

    if (req->outcome == HF_OUTCOME_REPLIED && hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) != HF_REPLY_ERROR)
        return true;
    if (req->outcome == HF_OUTCOME_UNKNOWN && ++o->n_attempts < ATTEMPTS_MAX)
        submit(o, req->command->name, req->args.n, req->cb);
    else
        finish(o, false);
    return false;
}

static void on_added(struct hf_dispatch_req *req)
{
    if (has_succeeded(req->data))
        finish(req->data, true);
}

static void compute(struct hf_job *job)
{
    struct order *o = job->data;
    struct hf_verifier verifier;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&o->passwords)); hf_reader_left(&in) != 0;) {
        hf_scram_make_verifier(hf_read_slice(&in), o->value.data, &verifier);
        hf_buf_put(&o->value, &verifier, sizeof verifier);
    }
}

static void on_computed(struct hf_job *job)
{
    struct order *o = job->data;

    o->words[2] = hf_buf_slice(&o->value);
    if (o->maker != NULL)
        submit(o, HF_COMMAND_VERIFIERS_ADD, 3, on_added);
    else
        free_order(o);
}

static void on_salt(struct hf_dispatch_req *req)
{
    struct order *o = req->data;
    const struct hf_kafka_session *common = o->maker->common;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    uint8_t salt[HF_VERIFIER_SALT_BYTES];

    if (!has_succeeded(o))
        return;
    (void)hf_read_u8(&in);
    hf_scram_salt(hf_read_slice(&in), common->node->status(common->node->data)->cluster_id, o->words[1], salt);
    hf_buf_put(&o->value, salt, sizeof salt);
    hf_broker_work(common->broker, &o->job);
}

static struct order *take_next(struct hf_scram_maker *maker)
{
    struct order *o = HF_FAIR_ITEM(struct order, hf_fair_first(&maker->queue), in_queue);

    if (o != NULL)
        hf_fair_remove(&maker->queue, &o->in_queue);
    return o;
}

static void begin_next(struct hf_scram_maker *maker)
{
    struct order *o = maker->current = take_next(maker);

    if (o == NULL)
        return;
    o->words[1] = hf_buf_slice(&o->user);
    submit(o, HF_COMMAND_VERIFIERS, 2, on_salt);
}

static void list_passwords(const struct hf_args *args, struct hf_buf *out)
{
    if (hf_slice_is(args->at[0], "hf.tenant")) {
        uint32_t at = hf_slice_is(args->at[1], "create") ? 3 : 6;

        if (at < args->n)
            hf_buf_put_slice(out, args->at[at]);
        return;
    }
    for (uint32_t i = args->n - 1, n = 0; i >= 3 && n < HF_VERIFIERS_MAX; i--) {
        if (args->at[i].len != 0 && args->at[i].ptr[0] == '>') {
            hf_buf_put_slice(out, hf_slice(args->at[i].ptr + 1, args->at[i].len - 1));
            n++;
        }
    }
}

static struct hf_verifiers_wait *make_verifiers(void *data, uint64_t account, const struct hf_args *args)
{
    struct hf_scram_maker *maker = data;
    struct hf_buf passwords = {0};
    struct order *o;

    list_passwords(args, &passwords);
    if (passwords.len == 0)
        return NULL;
    o = hf_malloc(sizeof *o);
    *o = (struct order){.maker = maker, .passwords = passwords};
    hf_buf_put(&o->user, args->at[2].ptr, args->at[2].len);
    o->job = (struct hf_job){.data = o, .run = compute, .done = on_computed, .payer = hf_payer, .account = account};
    hf_fair_append(&maker->queue, account, &o->in_queue);
    if (maker->current == NULL)
        begin_next(maker);
    return &o->wait;
}

/* ---- life ----------------------------------------------------------------------------------------- */

struct hf_scram_maker *hf_scram_maker_open(const struct hf_kafka_session *common, struct hf_router *router)
{
    struct hf_scram_maker *maker = hf_calloc(1, sizeof *maker);

    maker->common = common;
    maker->route = hf_route_open(router);
    common->clients->config.make_verifiers = make_verifiers;
    common->clients->config.verifiers_data = maker;
    return maker;
}

static void release(struct hf_dispatch_req *req)
{
    free_order(req->data);
}

void hf_scram_maker_close(struct hf_scram_maker *maker)
{
    maker->common->clients->config.make_verifiers = NULL;
    for (struct order *o = maker->current; o != NULL; o = take_next(maker)) {
        o->maker = NULL;
        report(o, false);
        if (o != maker->current)
            free_order(o);
    }
    hf_fair_free(&maker->queue);
    hf_route_close(maker->route, release);
    hf_free(maker);
}
