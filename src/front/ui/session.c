/* session.c: passes the commands of a login to its connection, and has their replies converted to JSON.
 *
 * A reply belongs to the oldest unanswered command, which then becomes a job of the worker. Its jobs complete in order,
 * so the last job of a run finds all its replies written, and the job that ends the session comes after all others. A
 * reply counts as unread until it is converted, which applies the connection's back-pressure and output limits.
 *
 * Each run begins with a hidden HF.TENANT USE, which is sent only if the connection is in another tenant. Whatever its
 * result, a command is sent only while the connection is in the tenant of its run (R673). */
#include "ui/session.h"

#include "acl/tenants.h"
#include "base/assert.h"
#include "base/mem.h"
#include "client/client.h"
#include "command/client.h"
#include "command/command.h"
#include "ui/json.h"
#include "ui/reply.h"
#include "ui/statement.h"
#include "value/read.h"

static const char lost[] = "UNKNOWN outcome: the connection ended before the reply arrived; the command may have been "
                           "executed; check before retrying";
static const char elsewhere[] = "ERR nothing was executed: the tenant cannot change inside a transaction; run DISCARD";

struct hf_ui_command {
    struct hf_ui_command *next; /* in the session; before that, in the run */
    struct hf_ui_session *session;
    struct hf_ui_run *run;
    struct hf_job job;
    const char *error; /* static text that takes the place of a reply */
    struct hf_buf reply;
    size_t reply_bytes;
    size_t json_bytes;      /* of its run, up to and including this reply */
    bool is_first, is_last; /* of its run */
    bool is_use;            /* the hidden one */
    bool is_pipeline;       /* it was sent as SQL.RUN */
    uint32_t n_words;
    struct hf_slice words[]; /* followed by their bytes */
};

struct hf_ui_session {
    struct hf_env *env;
    struct hf_worker *worker;
    uint64_t account; /* changes only while n_jobs is 0, which keeps the jobs in order */
    uint32_t n_jobs;
    struct hf_net_session *conn; /* NULL: closed */
    void *data;
    void (*ended)(struct hf_ui_session *s);
    struct hf_ui_command *unanswered, *unsent, *last;
    struct hf_job end;
};

/* ---- runs ---------------------------------------------------------------------------------------- */

struct hf_ui_run *hf_ui_run_new(struct hf_admin_request *request,
                                void (*done)(struct hf_ui_session *, struct hf_ui_run *))
{
    struct hf_ui_run *run = hf_calloc(1, sizeof *run);

    run->request = request;
    run->done = done;
    return run;
}

void hf_ui_run_add(struct hf_ui_run *run, const struct hf_args *words, const char *refusal)
{
    size_t size = sizeof(struct hf_ui_command) + words->n * sizeof(struct hf_slice);
    struct hf_ui_command *c;
    uint8_t *bytes;

    for (uint32_t i = 0; i < words->n; i++)
        size += words->at[i].len;
    c = hf_malloc(size);
    *c = (struct hf_ui_command){.run = run, .error = refusal, .is_first = run->first == NULL, .n_words = words->n};
    bytes = (uint8_t *)(c->words + words->n);
    for (uint32_t i = 0; i < words->n; i++) {
        c->words[i] = hf_slice(bytes, words->at[i].len);
        if (words->at[i].len != 0)
            bytes = mempcpy(bytes, words->at[i].ptr, words->at[i].len);
    }
    *(run->last != NULL ? &run->last->next : &run->first) = c;
    run->last = c;
}

static struct hf_slice tenant_of(const struct hf_ui_run *run)
{
    return hf_slice(run->tenant.name, run->tenant.len);
}

static void prepend_use(struct hf_ui_run *run)
{
    struct hf_slice words[] = {hf_slice_str("HF.TENANT"), hf_slice_str("USE"), tenant_of(run)};
    struct hf_ui_command *c = hf_malloc(sizeof *c + sizeof words);

    *c = (struct hf_ui_command){
        .next = run->first, .run = run, .is_first = true, .is_use = true, .n_words = run->tenant.name ? 3 : 2};
    memcpy(c->words, words, sizeof words);
    run->first = c;
}

void hf_ui_run_free(struct hf_ui_run *run)
{
    for (struct hf_ui_command *c = run->first, *next; c != NULL; c = next) {
        next = c->next;
        hf_free(c);
    }
    hf_buf_free(&run->replies);
    hf_buf_free(&run->use_error);
    hf_free(run->tenant.name);
    hf_free(run);
}

/* ---- replies ------------------------------------------------------------------------------------- */

/* ERR would promise that the command has had no effect. */
static const char *too_long_error(struct hf_ui_command *c)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *command = hf_command_resolve(&(struct hf_args){c->words, c->n_words}, &none);

    if (command == NULL || (command->flags & HF_CMD_READ) != 0)
        return "ERR the reply is too long for this page; request less data";
    return "UNKNOWN outcome: the reply is too long for this page; the command may have been executed; check before "
           "retrying";
}

static void convert(struct hf_job *job)
{
    struct hf_ui_command *c = job->data;
    struct hf_ui_run *run = c->run;

    if (c->is_pipeline && c->error == NULL)
        hf_ui_statement_convert(&c->reply);
    run->is_error = c->error != NULL || hf_reply_first_tag(hf_buf_slice(&c->reply)) == HF_REPLY_ERROR;
    if (c->is_use) {
        if (run->is_error)
            run->use_error = c->reply;
        else
            hf_buf_free(&c->reply);
        return;
    }
    if (c->error == elsewhere && run->use_error.len != 0)
        hf_json_put_error(&run->replies, hf_value_error(hf_buf_slice(&run->use_error)));
    else if (c->error != NULL)
        hf_json_put_error(&run->replies, hf_slice_str(c->error));
    else if (!hf_ui_put_reply(&run->replies, hf_buf_slice(&c->reply)))
        hf_json_put_error(&run->replies, hf_slice_str(too_long_error(c)));
    if (!c->is_last)
        hf_buf_put_u8(&run->replies, ',');
    c->json_bytes = run->replies.len;
    hf_buf_free(&c->reply);
}

static void on_converted(struct hf_job *job)
{
    struct hf_ui_command *c = job->data;
    struct hf_ui_session *s = c->session;

    s->n_jobs--;
    if (s->conn != NULL)
        hf_net_session_consumed(s->conn, c->reply_bytes, c->is_last ? 0 : c->json_bytes);
    if (c->is_last) {
        c->run->done(s, c->run);
        hf_ui_run_free(c->run);
    }
    hf_free(c);
}

void hf_ui_session_charge(struct hf_ui_session *s, struct hf_job *job)
{
    if (s->conn != NULL && s->n_jobs == 0)
        s->account = hf_tenants_account(hf_net_session_login(s->conn)->user);
    job->account = s->account;
    job->payer = s->conn != NULL ? hf_net_session_payer(s->conn) : HF_PAYER_NOBODY;
}

/* Gives the worker the oldest commands, as far as they have a reply or an error. */
static void convert_answered(struct hf_ui_session *s)
{
    struct hf_ui_command *c;

    while ((c = s->unanswered) != NULL && (c->error != NULL || c->reply_bytes != 0)) {
        s->unanswered = c->next;
        c->session = s;
        c->job = (struct hf_job){.data = c, .run = convert, .done = on_converted};
        hf_ui_session_charge(s, &c->job);
        s->n_jobs++;
        hf_worker_submit(s->env, s->worker, &c->job);
    }
}

static void on_reply(void *data, struct hf_buf flat, enum hf_outcome outcome)
{
    struct hf_ui_session *s = data;

    HF_ASSERT(s->unanswered != NULL);
    if (s->unanswered->is_first)
        s->unanswered->run->outcome = outcome;
    s->unanswered->reply = flat;
    s->unanswered->reply_bytes = flat.len;
    convert_answered(s);
}

/* ---- the connection ------------------------------------------------------------------------------ */

static bool is_in_tenant_of(const struct hf_client *client, const struct hf_ui_run *run)
{
    struct hf_slice wanted = tenant_of(run);

    return client->tenant != NULL ? hf_slice_eq(hf_tenants_name(client->tenant), wanted) : wanted.ptr == NULL;
}

void hf_ui_session_put_state(const struct hf_ui_session *s, const struct hf_ui_run *run, struct hf_buf *out)
{
    const struct hf_client *client = s->conn != NULL ? hf_net_session_client(s->conn) : NULL;

    if (client == NULL)
        hf_buf_printf(out, "null");
    else /* a change of the tenant selects database 0 */
        hf_buf_printf(out, "{\"database\":%d,\"is_in_multi\":%s}", is_in_tenant_of(client, run) ? client->database : 0,
                      client->is_in_multi ? "true" : "false");
}

static bool may_send(const struct hf_ui_session *s, const struct hf_ui_command *c)
{
    const struct hf_client *client = hf_net_session_client(s->conn);
    bool is_there = is_in_tenant_of(client, c->run);

    if (c->is_use)
        return !is_there && !client->is_in_multi;
    return is_there || (client->is_in_multi && hf_slice_is(c->words[0], "discard"));
}

static bool send_command(struct hf_ui_session *s, struct hf_ui_command *c)
{
    struct hf_args args = {c->words, c->n_words};
    struct hf_ui_statement statement = {0};
    bool is_taken;

    c->is_pipeline = c->run->marks_blobs && hf_ui_statement_rewrite(&args, &statement);
    is_taken = hf_net_session_run(s->conn, &args);
    hf_buf_free(&statement.pipeline);
    return is_taken;
}

static void send_commands(void *data)
{
    struct hf_ui_session *s = data;
    struct hf_ui_command *c;

    for (; (c = s->unsent) != NULL; s->unsent = c->next) {
        if (c->error != NULL)
            continue;
        if (!may_send(s, c)) {
            c->error = elsewhere;
            convert_answered(s);
        } else if (!send_command(s, c)) {
            return;
        }
    }
}

void hf_ui_session_run(struct hf_ui_session *s, struct hf_ui_run *run)
{
    HF_ASSERT(s->conn != NULL);
    if (run->first == NULL) {
        run->done(s, run);
        hf_ui_run_free(run);
        return;
    }
    prepend_use(run);
    run->last->is_last = true;
    *(s->unanswered != NULL ? &s->last->next : &s->unanswered) = run->first;
    if (s->unsent == NULL)
        s->unsent = run->first;
    s->last = run->last;
    run->first = run->last = NULL;
    convert_answered(s);
    send_commands(s);
}

void hf_ui_session_check(struct hf_ui_session *s, struct hf_ui_run *run)
{
    HF_ASSERT(s->conn != NULL);
    hf_net_session_touch(s->conn);
    for (struct hf_ui_command *c = run->first; c != NULL; c = c->next) {
        bool may = hf_net_session_may_try(s->conn, tenant_of(run), &(struct hf_args){c->words, c->n_words});

        hf_buf_printf(&run->replies, "%s%s", may ? "true" : "false", c->next != NULL ? "," : "");
    }
    run->done(s, run);
    hf_ui_run_free(run);
}

static void do_nothing(struct hf_job *job)
{
    (void)job;
}

static void on_ended(struct hf_job *job)
{
    struct hf_ui_session *s = job->data;

    s->ended(s);
    hf_free(s);
}

static void on_close(void *data)
{
    struct hf_ui_session *s = data;

    s->conn = NULL;
    for (struct hf_ui_command *c = s->unanswered; c != NULL; c = c->next)
        if (c->error == NULL)
            c->error = lost;
    convert_answered(s);
    s->end = (struct hf_job){.data = s, .run = do_nothing, .done = on_ended, .account = s->account};
    hf_worker_submit(s->env, s->worker, &s->end);
}

static const struct hf_net_session_events events = {
    .on_reply = on_reply, .on_ready = send_commands, .on_close = on_close};

struct hf_ui_session *hf_ui_session_open(struct hf_env *env, struct hf_worker *worker, struct hf_net *net,
                                         const struct hf_net_session_config *config,
                                         void (*ended)(struct hf_ui_session *s), void *data)
{
    struct hf_ui_session *s = hf_malloc(sizeof *s);

    *s = (struct hf_ui_session){.env = env, .worker = worker, .data = data, .ended = ended};
    s->conn = hf_net_session_open(net, config, &events, s);
    if (s->conn != NULL)
        return s;
    hf_free(s);
    return NULL;
}

void *hf_ui_session_data(const struct hf_ui_session *s)
{
    return s->data;
}

bool hf_ui_session_is_open(const struct hf_ui_session *s)
{
    return s->conn != NULL;
}

void hf_ui_session_close(struct hf_ui_session *s)
{
    if (s->conn == NULL)
        return;
    hf_net_session_close(s->conn);
    on_close(s);
}
