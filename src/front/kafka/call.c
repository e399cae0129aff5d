/* call.c: one call from its decoded request to its response: the ends of a handler's steps, and the errors for commands
 * without a result. */
#include "kafka/internal.h"

#include "acl/tenants.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/budget.h"
#include "command/realm.h"
#include "load/load.h"

#include <inttypes.h>
#include <stdio.h>

#define REPEATS_MAX 3u
/* By how much a command may exceed its request. It repeats the name of a topic for each partition. */
#define EXPANSION_BYTES_MAX (32u << 20)

/* The reply of an earlier command, into which the response may point. */
struct hf_kafka_kept {
    struct hf_kafka_kept *next;
    struct hf_reply reply;
};

struct hf_kafka_news {
    struct hf_dispatch_req req;
    struct hf_login_words words;
};

/* ---- the end of a call ---------------------------------------------------------------------------- */

static void answer(struct hf_kafka_flight *f)
{
    f->state = HF_KAFKA_ANSWERED;
    hf_kafka_conn_wake(f->conn);
}

static void hang_up(struct hf_kafka_flight *f)
{
    f->call.is_silent = f->call.closes = f->has_failed = true;
    answer(f);
}

static void refuse(struct hf_kafka_flight *f, const char *problem, int key, int version)
{
    hf_kafka_conn_complain(f->conn, problem, key, version);
    hang_up(f);
}

void hf_kafka_respond(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    if (!call->reply.failed) {
        answer(f);
        return;
    }
    if (hf_kafka_may_warn(f->conn->kafka))
        HF_LOG_ERROR("kafka", "client closed: a command returned an unexpected reply", "client=%" PRIu64 " command=%s",
                     call->session->client.id, call->req.command != NULL ? call->req.command->name : "none");
    hang_up(f);
}

void hf_kafka_respond_token(struct hf_kafka_call *call, struct hf_slice token)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    f->token = token;
    f->has_token = true;
    answer(f);
}

static bool lacks_login(const struct hf_kafka_call *call)
{
    return (call->api->flags & HF_KAFKA_BEFORE_LOGIN) == 0 && hf_login_is_needed(&call->session->login);
}

static void respond_with_error(struct hf_kafka_flight *f, int16_t error, struct hf_slice message)
{
    f->has_failed = true;
    f->call.api->fail(&f->call, error, message);
    answer(f);
}

static void fail(struct hf_kafka_flight *f, int16_t error, struct hf_slice message)
{
    struct hf_kafka_call *call = &f->call;

    if (call->api == NULL || lacks_login(call))
        hang_up(f);
    else
        respond_with_error(f, error, message);
}

void hf_kafka_fail(struct hf_kafka_call *call, int16_t error, const char *message)
{
    fail(hf_kafka_flight_of(call), error, hf_kafka_copy(call, hf_slice_str(message != NULL ? message : "")));
}

static int16_t error_for(const struct hf_kafka_api *api, enum hf_outcome outcome)
{
    switch (outcome) {
    case HF_OUTCOME_REPLIED:
        return HF_KAFKA_INVALID_REQUEST;
    case HF_OUTCOME_UNKNOWN:
        return api->errors.unknown;
    case HF_OUTCOME_NO_SPACE:
        return api->errors.no_space;
    case HF_OUTCOME_DENIED:
    case HF_OUTCOME_NEEDS_LOGIN:
        return api->errors.denied;
    case HF_OUTCOME_TOO_LARGE:
        return HF_KAFKA_MESSAGE_TOO_LARGE;
    case HF_OUTCOME_MISROUTED:
    case HF_OUTCOME_NO_LEADER:
    case HF_OUTCOME_OVERLOADED:
    case HF_OUTCOME_NEEDS_LEVEL:
        break;
    }
    return api->errors.not_done;
}

/* With several shards, a command can fail for the moment without any effect: after a recovery, while the common log is
 * full, or because the first split has begun since the call chose its groups. */
static bool is_transient(struct hf_slice message)
{
    return hf_has_prefix_str(message, "TRYAGAIN ") || hf_has_prefix_str(message, "CROSSSLOT ");
}

/* Another shard's lack of a leader is no reason to leave this node. */
static bool lacks_leader(struct hf_kafka_call *call)
{
    return hf_kafka_map(call) == NULL ||
           !hf_mesh_reaches_leader(hf_kafka_flight_of(call)->conn->kafka->config.mesh, hf_kafka_own_shard(call));
}

/* Without a leader the connection is closed too, because Java's client would otherwise keep asking this node. */
static void fail_for(struct hf_kafka_flight *f, enum hf_outcome outcome, struct hf_slice message)
{
    struct hf_kafka_call *call = &f->call;

    call->req.outcome = outcome;
    call->closes = call->closes || (outcome == HF_OUTCOME_NO_LEADER && lacks_leader(call));
    if (outcome == HF_OUTCOME_REPLIED && hf_slice_is(message, HF_ERR_REALM_DEAD)) {
        call->closes = true; /* a new connection reaches the restored tenant */
        outcome = f->n_repeats != 0 ? HF_OUTCOME_UNKNOWN : HF_OUTCOME_OVERLOADED;
    }
    if (outcome == HF_OUTCOME_REPLIED && is_transient(message))
        outcome = f->n_repeats != 0 ? HF_OUTCOME_UNKNOWN : HF_OUTCOME_OVERLOADED;
    if (outcome == HF_OUTCOME_REPLIED &&
        (hf_has_prefix_str(message, HF_ERR_BUDGET) || hf_has_prefix_str(message, HF_ERR_STEPS)))
        outcome = HF_OUTCOME_TOO_LARGE;
    fail(f, call->api != NULL ? error_for(call->api, outcome) : 0, message);
}

/* Kafka's error for a lost role. An earlier attempt of this node may have been executed, however. */
static void fail_as_stale(struct hf_kafka_flight *f)
{
    struct hf_kafka_call *call = &f->call;
    int16_t error = call->api->errors.not_done;

    if (f->n_repeats != 0)
        error = call->api->errors.unknown;
    else if (error == HF_KAFKA_COORDINATOR_NOT_AVAILABLE)
        error = HF_KAFKA_NOT_COORDINATOR;
    if (f->conn->is_dismissed) {
        hf_kafka_fail(call, error, "Partitions or replicas are being moved.");
        return;
    }
    hf_counter_add(f->conn->kafka->stale_requests, 1);
    if (hf_kafka_may_warn(f->conn->kafka))
        HF_LOG_WARN("kafka", "request refused: it was delayed, and its client may have repeated it at another node",
                    "client=%" PRIu64 " addr=%s api=%s", call->session->client.id, call->session->client.addr,
                    call->api->name);
    hf_kafka_fail(call, error, "The request was delayed, and may have been repeated at another broker.");
}

/* ---- delayed requests ----------------------------------------------------------------------------- */

enum hf_clearance hf_kafka_call_guard(struct hf_dispatch_req *req)
{
    struct hf_kafka_flight *f = req->data;
    enum hf_clearance clearance;

    f->stale.is_guarded = (f->call.api->flags & HF_KAFKA_GUARDED) != 0;
    f->stale.is_unanswered = f->call.is_silent;
    /* A removal would leave the outcome unknown, and the producer would repeat the records. */
    if ((f->call.api->flags & HF_KAFKA_PIPELINED) != 0 && !f->call.is_silent &&
        (hf_kafka_drain_redirects(&f->call) || hf_kafka_may_be_removed(&f->call)))
        hf_kafka_refuse_later_writes(&f->call);
    hf_kafka_shards_describe(f, req, &f->stale);
    /* In another shard's log that revision could be too late, and a delayed EndTxn would end the next transaction
     * (R629). */
    if (f->needs_own_log && f->stale.is_foreign)
        hf_kafka_refuse_later_writes(&f->call);
    clearance = hf_stale_judge(f->call.session->broker, &f->conn->stale, &f->stale);
    f->is_stale = clearance == HF_CLEARANCE_NEVER;
    return clearance;
}

bool hf_kafka_is_first(struct hf_kafka_call *call)
{
    const struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    return f->conn->first_call == f;
}

void hf_kafka_refuse_later_writes(struct hf_kafka_call *call)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;

    c->is_dismissed |= !c->stale.is_refused;
    c->stale.is_refused = true;
}

uint64_t hf_kafka_seen_revision(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    f->needs_own_log = !f->conn->has_noted || f->conn->seen_revision < f->stale.revision;
    return f->conn->seen_revision > f->stale.revision ? f->conn->seen_revision : f->stale.revision;
}

void hf_kafka_note_revision(struct hf_kafka_call *call, uint64_t revision)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;

    c->seen_revision = revision;
    c->has_noted = true;
    if (revision > c->kafka->noted_revision && !hf_kafka_flight_of(call)->stale.is_foreign)
        c->kafka->noted_revision = revision;
}

/* ---- admission ------------------------------------------------------------------------------------ */

static void try_admission(struct hf_kafka_flight *f);

static void on_news(struct hf_dispatch_req *req)
{
    struct hf_kafka_flight *f = req->data;

    f->state = HF_KAFKA_IN_STEP;
    hf_login_on_news(&f->call.session->login, hf_buf_slice(&req->reply.buf));
    hf_reply_free(&req->reply);
    try_admission(f);
}

static void ask_leader(struct hf_kafka_flight *f)
{
    if (f->news == NULL)
        f->news = hf_kafka_alloc(&f->call, 1, sizeof *f->news);
    f->news->req = (struct hf_dispatch_req){.data = f, .cb = on_news};
    f->state = HF_KAFKA_ASKING;
    if (hf_login_query(&f->call.session->login, &f->news->words, &f->news->req))
        hf_route_submit_to(f->conn->route, 0, &f->news->req);
    else
        hf_route_submit(f->conn->route, &f->news->req);
}

static void try_admission(struct hf_kafka_flight *f)
{
    struct hf_login *login = &f->call.session->login;
    const char *refusal;

    if (hf_login_must_wait(login, f->candidate, &f->candidate_args, false)) {
        ask_leader(f);
        return;
    }
    refusal = hf_login_refusal(login, f->candidate, &f->candidate_args, false);
    if (refusal != NULL)
        fail_for(f, HF_OUTCOME_NO_LEADER, hf_slice_str(refusal));
    else if (f->conn->is_bound && f->call.session->realm != f->call.session->client.realm)
        hang_up(f);
    else
        f->admitted(&f->call);
}

void hf_kafka_admit(struct hf_kafka_call *call, const struct hf_command *command, struct hf_args args,
                    hf_kafka_step *next)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    f->candidate = command;
    f->candidate_args = args;
    f->admitted = next;
    try_admission(f);
}

/* ---- commands ------------------------------------------------------------------------------------- */

/* Moves the reply from the request to the call, and makes room for the words of another command. */
static struct hf_slice keep_reply(struct hf_kafka_flight *f)
{
    struct hf_kafka_kept *kept = hf_kafka_alloc(&f->call, 1, sizeof *kept);

    *kept = (struct hf_kafka_kept){f->replies, f->call.req.reply};
    f->replies = kept;
    f->call.req.reply = (struct hf_reply){0};
    f->call.req.args = (struct hf_args){0};
    f->words_cap = 0;
    f->has_shard = false;
    return hf_buf_slice(&kept->reply.buf);
}

static struct hf_slice text_of_error(struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);

    return hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice_str("");
}

static void audit(struct hf_kafka_call *call, struct hf_slice flat, uint64_t entry, uint64_t term)
{
    if (hf_login_is_audited(call->req.command))
        hf_login_audit(&call->session->login, call->req.command, &call->req.args, flat, entry, term);
}

int16_t hf_kafka_read_error(struct hf_kafka_call *call)
{
    int16_t error = (int16_t)hf_kafka_read_int(call);

    return error != HF_KAFKA_NONE && hf_kafka_flight_of(call)->n_repeats != 0 ? call->api->errors.unknown : error;
}

static void submit_admitted(struct hf_kafka_call *call);

static void on_reply(struct hf_dispatch_req *req)
{
    struct hf_kafka_flight *f = req->data;
    struct hf_slice flat;

    f->state = HF_KAFKA_IN_STEP;
    if (req->outcome == HF_OUTCOME_UNKNOWN && f->call.api != NULL && (f->call.api->flags & HF_KAFKA_REPEATABLE) != 0 &&
        f->n_repeats++ < REPEATS_MAX) {
        hf_reply_free(&req->reply);
        hf_kafka_admit(&f->call, req->command, req->args, submit_admitted);
        return;
    }
    if (req->outcome != HF_OUTCOME_REPLIED)
        hf_dispatch_format_error(req);
    audit(&f->call, hf_buf_slice(&req->reply.buf), req->entry, req->term);
    if (f->is_of_node)
        hf_load_count(f->conn->kafka->config.load, f->call.session->login.user, f->call.session->realm, req->command,
                      &req->args, req->reply.buf.len, 0);
    flat = keep_reply(f);
    if (req->outcome == HF_OUTCOME_REPLIED && hf_reply_first_tag(flat) != HF_REPLY_ERROR) {
        f->call.reply = hf_reader(flat);
        f->next_step(&f->call);
        return;
    }
    hf_login_note_reply(&f->call.session->login, req->command, flat);
    if (f->is_stale)
        fail_as_stale(f);
    else
        fail_for(f, req->outcome, text_of_error(flat));
}

static void submit_admitted(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);
    struct hf_kafka_session *session = call->session;
    struct hf_dispatch_req *req = &call->req;

    if (!f->is_of_node && !hf_login_may_run(&session->login, req->command, &f->candidate_args, &req->reply)) {
        fail_for(f, HF_OUTCOME_DENIED, text_of_error(keep_reply(f)));
        return;
    }
    *req = (struct hf_dispatch_req){.data = f,
                                    .cb = on_reply,
                                    .command = req->command,
                                    .args = req->args,
                                    .counts_as = req->counts_as,
                                    .level = req->level,
                                    .bound_ms = req->bound_ms,
                                    .context.carrier.realm = session->realm,
                                    .user = f->is_of_node ? NULL : session->login.user};
    if (req->user != NULL)
        req->rights_era = hf_rights_era(session->clients->config.rights);
    f->state = HF_KAFKA_SUBMITTED;
    if (f->has_shard)
        hf_route_submit_to(f->conn->route, f->shard, req);
    else
        hf_route_submit(f->conn->route, req);
    if (f->conn->first_waiting != NULL)
        hf_kafka_conn_wake(f->conn);
}

static bool is_too_large(const struct hf_kafka_call *call)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < call->req.args.n; i++)
        bytes += call->req.args.at[i].len;
    return bytes > call->body.len + EXPANSION_BYTES_MAX;
}

static void submit(struct hf_kafka_flight *f, bool is_of_node, hf_kafka_step *next)
{
    struct hf_kafka_call *call = &f->call;
    struct hf_dispatch_req *req = &call->req;
    struct hf_reply ignored = {.discard = true};

    HF_ASSERT(req->args.n != 0);
    if (call->reply.failed) {
        hf_kafka_respond(call);
        return;
    }
    req->command = hf_command_resolve_internal(&req->args);
    if (req->command == NULL)
        req->command = hf_command_resolve(&req->args, &ignored);
    if (req->command == NULL) { /* too few words */
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "The request is incomplete.");
        return;
    }
    if (is_too_large(call)) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "The request has too many partitions of topics with long names.");
        return;
    }
    f->next_step = next;
    f->is_of_node = is_of_node;
    f->n_repeats = 0;
    hf_kafka_admit(call, req->command, req->args, submit_admitted);
}

void hf_kafka_submit(struct hf_kafka_call *call, hf_kafka_step *next)
{
    submit(hf_kafka_flight_of(call), false, next);
}

void hf_kafka_submit_unchecked(struct hf_kafka_call *call, hf_kafka_step *next)
{
    submit(hf_kafka_flight_of(call), true, next);
}

void hf_kafka_choose_shard(struct hf_kafka_call *call, uint32_t shard)
{
    hf_kafka_flight_of(call)->shard = shard;
    hf_kafka_flight_of(call)->has_shard = call->session->realm == 0;
}

/* ---- the worker ----------------------------------------------------------------------------------- */

static void run_work(struct hf_job *job)
{
    struct hf_kafka_flight *f = job->data;

    f->work(&f->call);
}

static void on_worked(struct hf_job *job)
{
    struct hf_kafka_flight *f = job->data;

    f->state = HF_KAFKA_IN_STEP;
    if (f->conn != NULL)
        f->next_step(&f->call);
    else
        hf_kafka_call_free(f);
}

void hf_kafka_work(struct hf_kafka_call *call, hf_kafka_step *work, hf_kafka_step *next)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    f->work = work;
    f->next_step = next;
    f->job = (struct hf_job){.data = f, .run = run_work, .done = on_worked, .payer = f->conn->account.holder.payer};
    f->job.account = hf_tenants_account(call->session->login.user);
    f->state = HF_KAFKA_WORKING;
    hf_broker_work(call->session->broker, &f->job);
}

/* ---- waiting -------------------------------------------------------------------------------------- */

static void free_replies(struct hf_kafka_flight *f)
{
    for (; f->replies != NULL; f->replies = f->replies->next)
        hf_reply_free(&f->replies->reply);
}

static void stop_waiting(struct hf_kafka_flight *f)
{
    struct hf_env *env = f->call.session->env;

    env->timer_stop(env, &f->wait_timer);
    f->is_woken = false;
    f->conn->kafka->n_waiting--;
    f->state = HF_KAFKA_IN_STEP;
}

void hf_kafka_call_resume(struct hf_kafka_flight *f)
{
    stop_waiting(f);
    f->next_step(&f->call);
}

static void on_wait_timer(struct hf_timer *timer)
{
    hf_kafka_wake(timer->data);
}

void hf_kafka_wake(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    if (f->state != HF_KAFKA_WAITING || f->is_woken)
        return;
    f->is_woken = f->conn->has_woken = true;
    hf_kafka_conn_wake(f->conn);
}

void hf_kafka_keep(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    HF_ASSERT(f->kept_arena.bytes == 0);
    f->kept_arena = call->arena;
    call->arena = (struct hf_kafka_arena){0};
}

void hf_kafka_wait(struct hf_kafka_call *call, uint64_t ms, hf_kafka_step *next)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);

    HF_ASSERT(f->kept_arena.bytes != 0 && call->req.args.n == 0 && f->named.n == 0);
    free_replies(f);
    hf_kafka_arena_free(&call->arena);
    call->reply = (struct hf_reader){0};
    f->news = NULL;
    f->next_step = next;
    f->wait_timer = (struct hf_timer){.data = call, .cb = on_wait_timer};
    f->state = HF_KAFKA_WAITING;
    f->conn->kafka->n_waiting++;
    if (ms != 0)
        call->session->env->timer_start(call->session->env, &f->wait_timer, ms);
    else
        hf_kafka_wake(call);
}

/* ---- life ----------------------------------------------------------------------------------------- */

static bool may_enter(struct hf_kafka_call *call)
{
    struct hf_login *login = &call->session->login;

    return (login->has_entered || hf_login_enter(login, NULL) == NULL) && hf_kafka_bind(call);
}

/* Kafka closes the connection. A client that protected mode refuses has no password to try, so it first gets an error
 * that it reports. Not every response has room for the text, so the log has it too. */
static void refuse_stranger(struct hf_kafka_call *call)
{
    struct hf_kafka_flight *f = hf_kafka_flight_of(call);
    const char *protection = hf_login_protection(&call->session->login);

    if (protection == NULL || call->session->clients->config.is_unconfirmed) {
        refuse(f, "it has not authenticated with SASL", call->api->key, call->version);
        return;
    }
    hf_kafka_conn_complain(f->conn, protection, call->api->key, call->version);
    call->closes = true;
    respond_with_error(f, call->api->errors.denied, hf_slice_str(protection));
}

static void start_if_logged_in(struct hf_kafka_call *call)
{
    if (lacks_login(call))
        refuse_stranger(call);
    else if (!(call->api->flags & HF_KAFKA_BEFORE_LOGIN) && !may_enter(call))
        hang_up(hf_kafka_flight_of(call));
    else if (call->session->realm != 0 && !(call->api->flags & HF_KAFKA_TENANT))
        hf_kafka_fail(call, HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED, "A tenant cannot use this API.");
    else if (hf_kafka_drain_refuses(call))
        hf_kafka_fail(call, HF_KAFKA_NOT_COORDINATOR, "This broker is being removed.");
    else
        call->api->start(call);
}

/* The certificate may name a user that has not reached this node yet. */
static void start_after_news(struct hf_kafka_call *call)
{
    struct hf_slice *word = hf_kafka_alloc(call, 1, sizeof *word);

    *word = hf_slice_str("ping");
    hf_kafka_admit(call, hf_command_find(*word), (struct hf_args){word, 1}, start_if_logged_in);
}

void hf_kafka_call_start(struct hf_kafka_flight *f)
{
    struct hf_kafka_call *call = &f->call;
    struct hf_kafka_session *session = call->session;

    f->started_ns = session->env->boot_ns(session->env);
    if (session->on_token != NULL) { /* the codec cannot know that, and has tried to decode a request */
        *call = (struct hf_kafka_call){
            .session = session, .number = call->number, .body = hf_slice(f->frame, f->size), .arena = call->arena};
        session->on_token(call);
        return;
    }
    if (call->api != NULL) {
        session->client.last_command = call->api->name;
        if (session->client.name == NULL)
            hf_kafka_label(&session->client.name, call->client_id);
    }
    if (call->api == NULL || f->problem != NULL) {
        refuse(f, f->problem, f->header.key, f->header.version);
    } else if (call->request == NULL) { /* ApiVersions; the response has version 0, which every client can read */
        hf_kafka_fail(call, HF_KAFKA_UNSUPPORTED_VERSION, "");
    } else if (session->client.is_certificate_login && (call->api->flags & HF_KAFKA_BEFORE_LOGIN) == 0 &&
               !f->conn->has_checked_certificate) {
        f->conn->has_checked_certificate = true;
        start_after_news(call);
    } else {
        start_if_logged_in(call);
    }
}

static void count(struct hf_kafka_flight *f)
{
    struct hf_kafka_session *session = f->call.session;
    struct hf_kafka_api_stats *stats = &f->conn->kafka->api_stats[f->call.api->key];

    if (stats->failed == NULL) {
        char labels[64];

        snprintf(labels, sizeof labels, "api=\"%s\"", f->call.api->name);
        stats->failed = hf_stats_counter(session->stats, "kafka_requests_failed_total", labels,
                                         "Kafka requests that failed as a whole");
        stats->duration_us = hf_stats_histogram(session->stats, "kafka_request_duration_seconds", labels,
                                                "Time from the start of a Kafka request to its response");
    }
    if (f->call.api->key == HF_KAFKA_KEY_FETCH)
        hf_kafka_followers_conclude(f);
    hf_counter_add(stats->failed, f->has_failed);
    hf_histogram_record(stats->duration_us, (session->env->boot_ns(session->env) - f->started_ns) / 1000);
}

void hf_kafka_call_conclude(struct hf_kafka_flight *f)
{
    size_t reply_bytes = 0;

    if (f->call.api != NULL)
        count(f);
    for (const struct hf_kafka_kept *kept = f->replies; kept != NULL; kept = kept->next)
        reply_bytes += kept->reply.buf.len;
    f->message.bytes = sizeof *f + f->size + f->call.arena.bytes + f->kept_arena.bytes + reply_bytes;
    if (hf_login_is_limited(&f->call.session->login))
        hf_kafka_rates_conclude(f, reply_bytes);
}

void hf_kafka_call_free(struct hf_kafka_flight *f)
{
    free_replies(f);
    hf_table_free(&f->named);
    hf_kafka_arena_free(&f->kept_arena);
    hf_kafka_arena_free(&f->call.arena);
    hf_free(f);
}

void hf_kafka_call_abandon(struct hf_kafka_flight *f)
{
    if (f->state == HF_KAFKA_WAITING) {
        stop_waiting(f);
        f->state = HF_KAFKA_ANSWERED;
    }
    if (f->state == HF_KAFKA_WORKING && hf_broker_cancel(f->call.session->broker, &f->job))
        f->state = HF_KAFKA_ANSWERED;
    f->conn = NULL;
    if (f->state == HF_KAFKA_SUBMITTED && f->call.on_abandon != NULL)
        f->call.on_abandon(&f->call);
    if (f->state == HF_KAFKA_SUBMITTED)
        audit(&f->call, hf_slice(NULL, 0), 0, 0);
    else if (f->state == HF_KAFKA_ANSWERED)
        hf_kafka_call_free(f);
}

void hf_kafka_call_release(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    hf_kafka_call_free(req->data);
}
