/* request.c: commands in flight, and the order of their replies. Each request is one block that contains the request
 * for dispatch, the words, and a copy of their bytes, because the route needs them longer than the input buffer
 * exists. A large command takes over that buffer instead.
 *
 * The requests of a connection form a list in the order of arrival. A reply passes to the codec after all earlier
 * replies; a long reply is released in parts, as fast as the client reads them.
 *
 * A write leaves through hf_net_request_copy and hf_net_request_submit, and its reply returns to on_answer. */
#include "redis/internal.h"

#include "acl/tenants.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/metrics.h"
#include "command/ops.h"
#include "command/slot.h"
#include "command/tenant_ops.h"
#include "value/read.h"

/* A reply in a buffer of at most this size is copied, and the buffer is reused. */
#define SPARE_BYTES_MAX 512u
/* With so many connections to write, messages do not accumulate until it is the turn of theirs. */
#define CROWD 256u

static struct hf_net_request *new_request(struct hf_net *net, size_t extra)
{
    size_t bytes = sizeof(struct hf_net_request) + extra;
    struct hf_net_request *request = net->free_requests;

    if (bytes < HF_NET_REQUEST_BYTES)
        bytes = HF_NET_REQUEST_BYTES;
    if (bytes == HF_NET_REQUEST_BYTES && request != NULL) {
        net->free_requests = request->next;
        net->n_free_requests--;
    } else {
        request = hf_malloc(bytes);
        request->spare = (struct hf_buf){0};
    }
    memset(request, 0, offsetof(struct hf_net_request, spare));
    request->bytes = bytes;
    return request;
}

static void free_block(struct hf_net_request *request)
{
    hf_buf_free(&request->spare);
    hf_free(request);
}

static void free_request(struct hf_net *net, struct hf_net_request *request)
{
    if (request->req.taken != NULL) /* the answer was never written */
        hf_taken_return(request->req.taken);
    if (request->verifiers != NULL)
        request->verifiers->cb = NULL;
    if (request->share != NULL)
        hf_net_share_close(request->share);
    hf_reply_free(&request->req.reply);
    hf_net_txn_free(request->txn);
    hf_notify_reading_free(request->reading);
    hf_free(request->input);
    if (request->bytes == HF_NET_REQUEST_BYTES && net->n_free_requests != HF_NET_FREE_REQUESTS_MAX) {
        request->next = net->free_requests;
        net->free_requests = request;
        net->n_free_requests++;
    } else {
        free_block(request);
    }
}

/* The route's way to end a request whose client is gone; net itself may be gone too. */
static void release_orphan(struct hf_dispatch_req *req)
{
    struct hf_net_request *request = HF_CONTAINER_OF(req, struct hf_net_request, req);

    hf_reply_free(&req->reply);
    hf_net_txn_free(request->txn);
    hf_notify_reading_free(request->reading);
    hf_free(request->input);
    free_block(request);
}

/* The memory of an answered request, which counts as unread output until its reply has passed to the codec. */
static size_t held_bytes_of(const struct hf_net_request *request)
{
    return request->bytes + request->input_bytes + request->req.reply.buf.len + request->reply_left;
}

static void append(struct hf_net_conn *c, struct hf_net_request *request)
{
    request->conn = c;
    if (c->tail != NULL)
        c->tail->next = request;
    else
        c->head = request;
    c->tail = request;
}

static void note_error(struct hf_net_conn *c, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;

    if (hf_read_u8(&in) != HF_REPLY_ERROR)
        return;
    text = hf_read_slice(&in);
    hf_counter_add(c->net->errors, 1);
    hf_error_stats_count(&c->net->error_words, flat);
    hf_net_oversize_note(c, text);
}

/* Appends the next part of a reply to c->out, which takes over its memory. Returns false if more parts follow. */
static bool put_part(struct hf_net_conn *c, struct hf_net_request *request, size_t bytes_max)
{
    struct hf_net_output record = {.kind = HF_NET_OUTPUT_PART, .protocol = request->protocol};
    size_t n;

    if (request->share != NULL)
        return hf_net_share_put(request->share, request->protocol, bytes_max);
    if (request->reply_at == 0) {
        if (!request->wants_index && request->req.reply.buf.cap <= SPARE_BYTES_MAX) {
            hf_net_block_put_short(&c->out, hf_buf_slice(&request->req.reply.buf), request->protocol);
            request->req.reply.buf.len = 0;
            hf_buf_take_spare(&request->spare, &request->req.reply.buf);
            return true;
        }
        record.kind = HF_NET_OUTPUT_REPLY;
        record.bytes = request->req.reply.buf;
        record.index = request->wants_index && request->protocol >= 3 ? request->req.index : 0;
        request->reply_left = record.bytes.len;
        request->req.reply.buf = (struct hf_buf){0};
    }
    n = request->reply_left < bytes_max ? request->reply_left : bytes_max;
    request->reply_left -= n;
    record.until = request->reply_at += n;
    hf_net_block_put(&c->out, &record, n);
    return request->reply_left == 0;
}

/* Only the head of the list is examined, which keeps the replies in order although they may arrive in any. */
void hf_net_requests_encode(struct hf_net_conn *c, bool is_all)
{
    struct hf_net_request *request;

    while ((request = c->head) != NULL && hf_net_has_answer(c)) {
        size_t waiting = is_all ? 0 : hf_net_conn_unsent(c) + hf_stream_peek_queued(c->stream);

        /* hf_net_conn_attend continues, if necessary after on_drain. */
        if (waiting >= hf_net_part_bytes(c) ||
            (request->share != NULL && !is_all && c->net->evicted_bytes > HF_NET_EVICTED_BYTES_MAX))
            return;
        c->held_bytes -= held_bytes_of(request);
        if (request->reading != NULL && request->req.index == 0 &&
            hf_reply_first_tag(hf_buf_slice(&request->req.reply.buf)) == HF_REPLY_ERROR) { /* nothing was read */
            hf_notify_reading_free(request->reading);
            request->reading = NULL;
        }
        if (request->req.reply.buf.len + request->reply_left != 0 && !c->is_over_limit && c->session == NULL &&
            !put_part(c, request, is_all ? SIZE_MAX : hf_net_part_bytes(c) - waiting)) {
            c->held_bytes += held_bytes_of(request);
            continue;
        }
        c->head = request->next;
        if (c->head == NULL)
            c->tail = NULL;
        if (c->last_push == request)
            c->last_push = NULL;
        if (request->req.taken != NULL && !c->is_over_limit)
            hf_net_taken_note(request);
        if (request->reading != NULL)
            hf_notify_tracking_remember(&c->notify, request->reading, &request->req);
        if (c->session != NULL && !c->is_over_limit)
            hf_net_session_deliver(c->session, &request->req.reply.buf, request->req.outcome);
        free_request(c->net, request);
    }
}

/* Enforces client-output-buffer-limit. Above it, further replies are discarded, and the connection is closed at the end
 * of the loop turn. */
static void check_limit(struct hf_net_conn *c)
{
    size_t unread = hf_net_conn_unread(c);

    if (!c->is_over_limit && unread > hf_net_conn_output_max(c))
        c->is_over_limit = true;
    if (unread > HF_NET_UNCOUNTED_BYTES || hf_account_was_large(&c->account))
        hf_account_update(&c->account);
}

static void note_duration(const struct hf_net_request *request)
{
    struct hf_args words = request->req.args;
    struct hf_slice name = hf_slice_str(request->txn != NULL ? "exec" : "watch");

    if (request->is_own)
        return;
    if (request->txn != NULL || request->watch_era != 0) /* the words are those of an internal command */
        words = (struct hf_args){&name, 1};
    hf_net_slowlog_note(request->conn, &words, request->req.duration_us);
    if (request->req.command->flags & HF_CMD_OPERATE) { /* it may have been CONFIG SET */
        hf_net_slowlog_look(request->conn->net);
        hf_notify_tracking_configure(request->conn->net->notify);
    }
}

/* An empty answer: the client has left before it arrived. */
static void audit_request(const struct hf_net_request *request, struct hf_slice answer)
{
    const struct hf_dispatch_req *req = &request->req;
    const struct hf_command *command = req->counts_as != NULL ? req->counts_as : req->command;

    if (request->txn != NULL)
        hf_net_multi_audit(request, answer);
    else if (hf_login_is_audited(command))
        hf_login_audit(&request->conn->login, command, &req->args, answer, req->entry, req->term);
}

static void on_verifiers(void *data, bool is_stored)
{
    struct hf_net_request *request = data;
    struct hf_net_conn *c = request->conn;

    request->verifiers = NULL;
    if (!is_stored && request->req.reply.buf.len != 0 && hf_value_error(hf_dispatch_reply(&request->req)).len == 0) {
        c->held_bytes -= held_bytes_of(request);
        hf_reply_free(&request->req.reply);
        request->req.outcome = HF_OUTCOME_UNKNOWN;
        hf_reply_error(&request->req.reply,
                       "UNKNOWN outcome: the command was executed, but its passwords may not work with SCRAM");
        c->held_bytes += held_bytes_of(request);
    }
    hf_net_requests_encode(c, false);
    hf_net_conn_mark(c);
}

/* A repeated HF.TENANT CREATE adds the verifiers that an interrupted one has omitted. They are stored only if the user
 * has that password. */
static bool may_have_set_password(const struct hf_dispatch_req *req)
{
    struct hf_slice error = hf_value_error(hf_dispatch_reply(req));

    if (req->command->op == HF_OP_TENANT_CREATE)
        return error.len == 0 || hf_has_prefix_str(error, "ERR tenant '");
    return error.len == 0 && (req->command->op == HF_OP_ACL_SETUSER || req->command->op == HF_OP_TENANT_SWITCH);
}

static void await_verifiers(struct hf_net_request *request, const struct hf_args *args)
{
    const struct hf_clients_config *config = &request->conn->net->clients->config;

    if (config->make_verifiers != NULL && may_have_set_password(&request->req))
        request->verifiers =
            config->make_verifiers(config->verifiers_data, hf_tenants_account(request->conn->login.user), args);
    if (request->verifiers != NULL)
        *request->verifiers = (struct hf_verifiers_wait){on_verifiers, request};
}

/* Cluster clients send FUNCTION DELETE to every shard, and fail unless all succeed. The first one has deleted the
 * library for the others. */
static void accept_absent_library(struct hf_reply *reply)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&reply->buf));

    if (hf_read_u8(&in) != HF_REPLY_ERROR || !hf_slice_is(hf_read_slice(&in), HF_ERR_NO_LIBRARY))
        return;
    reply->buf.len = 0;
    hf_reply_ok(reply);
}

/* Dispatch has finished the command, with its reply or an error. The slow log, the audit log and the other observers
 * come first, because the request is freed as soon as its reply passes to the codec. */
static void take_answer(struct hf_net_request *request)
{
    struct hf_dispatch_req *req = &request->req;
    struct hf_net_conn *c = request->conn;
    struct hf_args words = request->req.args;
    struct hf_notify_subscription *watch = NULL;

    HF_ASSERT(!request->is_done);
    HF_ASSERT(req->reply.buf.len != 0);
    HF_ASSERT(c->in_flight != 0 && c->in_flight_bytes >= request->in_flight_bytes);
    hf_dispatch_format_error(req);
    if (req->outcome == HF_OUTCOME_MISROUTED)
        hf_net_send_to_owner(c->net, (uint32_t)req->detail, &req->reply);
    request->is_done = true;
    if (c->notify.tracker != NULL)
        hf_notify_tracking_answered(&c->notify, &request->reading, req->context.carrier.wants_reads, req);
    note_duration(request);
    if (request->is_own)
        hf_login_on_news(&c->login, hf_buf_slice(&req->reply.buf));
    if (hf_audit_wanted != 0)
        audit_request(request, hf_buf_slice(&req->reply.buf));
    if (req->command->op == HF_OP_FUNCTION_DELETE && c->client.is_cluster && c->net->cluster != NULL)
        accept_absent_library(&req->reply);
    if (req->command->flags & HF_CMD_SQL)
        hf_net_drain_note_sql(c, req);
    if (req->command->flags & HF_CMD_ADMIN)
        await_verifiers(request, &words);
    if ((req->counts_as ? req->counts_as : req->command)->special == HF_SPECIAL_LISTEN)
        watch = hf_notify_watch_open(&c->notify, &words, &req->reply);
    /* A larger answer counts at once, smaller ones bring the expectation down bit by bit. */
    if (req->reply.buf.len >= c->answer_bytes)
        c->answer_bytes = req->reply.buf.len;
    else
        c->answer_bytes -= (c->answer_bytes - req->reply.buf.len) / HF_NET_ANSWER_DECAY;
    c->in_flight--;
    c->in_flight_bytes -= request->in_flight_bytes;
    request->is_finishing = true; /* a push message would otherwise send and free the request */
    if ((request->watch_era != 0 || request->txn != NULL) && !hf_net_multi_answered(c, request))
        return;
    request->is_finishing = false;
    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_ERROR) {
        note_error(c, hf_buf_slice(&req->reply.buf));
        hf_login_note_reply(&c->login, req->counts_as ? req->counts_as : req->command, hf_buf_slice(&req->reply.buf));
    }
    hf_net_leaderless_reply(c, req);
    if (request->is_muted || c->is_over_limit)
        hf_reply_free(&req->reply);
    if (hf_login_is_limited(&c->login))
        hf_net_conn_count_reply(c, req->counts_as ? req->counts_as : req->command, &req->reply);
    c->held_bytes += held_bytes_of(request);
    hf_net_requests_encode(c, false);
    if (watch)
        hf_notify_watch_begin(watch);
    check_limit(c);
    hf_net_conn_mark(c);
}

/* A reply is parked while deliveries that precede it are queued (R46). */
static void on_answer(struct hf_dispatch_req *req)
{
    struct hf_net_request *request = HF_CONTAINER_OF(req, struct hf_net_request, req);
    struct hf_net_conn *c = request->conn;

    if (!(hf_net_is_notified(c) && hf_notify_wait_for_deliveries(&c->notify)) && c->parked == NULL) {
        take_answer(request);
        return;
    }
    request->is_parked = true;
    *(c->parked != NULL ? &c->last_parked->next_parked : &c->parked) = request;
    c->last_parked = request;
    c->held_bytes += req->reply.buf.len;
    check_limit(c);
    hf_net_conn_mark(c);
}

void hf_net_requests_resume(struct hf_net_conn *c, struct hf_stint *stint)
{
    struct hf_net_request *request;

    while ((request = c->parked) != NULL && c->notify.behind.list == NULL) {
        c->parked = request->next_parked;
        c->held_bytes -= request->req.reply.buf.len;
        take_answer(request);
        if (hf_stint_count(stint, c->net->env, 4) && c->parked != NULL) {
            hf_net_conn_postpone(c);
            return;
        }
    }
}

struct hf_net_request *hf_net_request_new(struct hf_net_conn *c, const struct hf_command *command, uint32_t n_words,
                                          size_t n_bytes)
{
    struct hf_net_request *request = new_request(c->net, n_words * sizeof(struct hf_slice) + n_bytes);

    request->protocol = c->client.protocol;
    request->wants_index = c->client.wants_tokens;
    request->in_flight_bytes = request->bytes;
    request->req.cb = on_answer;
    request->req.spare = &request->spare;
    request->req.command = command;
    request->req.is_for_cluster = c->client.is_cluster;
    request->req.user = c->login.user;
    request->req.rights_era = c->login.user ? hf_rights_era(c->net->clients->config.rights) : 0;
    request->req.args.at = (struct hf_slice *)(void *)(request + 1);
    request->req.args.n = n_words;
    return request;
}

struct hf_slice hf_net_database_word(unsigned database)
{
    static const char *const words[HF_DATABASES_MAX] = {"0", "1", "2",  "3",  "4",  "5",  "6",  "7",
                                                        "8", "9", "10", "11", "12", "13", "14", "15"};

    HF_ASSERT(database < HF_DATABASES_MAX);
    return hf_slice_str(words[database]);
}

struct hf_slice hf_net_carried_user(const struct hf_net_conn *c, const struct hf_command *command)
{
    if (c->login.user == NULL || hf_rights_is_default(c->login.user) ||
        (command->doc.group != HF_GROUP_SCRIPTING && (command->flags & HF_CMD_WRAPS) == 0))
        return hf_slice(NULL, 0);
    return hf_rights_name(c->login.user);
}

/* The part of the connection's state that the command needs on other nodes, such as the selected database. It is
 * recorded now, because a later command of the pipeline may change it before this one runs. */
static struct hf_carrier carrier_of(struct hf_net_conn *c, const struct hf_command *command)
{
    if (command->op == HF_OP_ONCE)
        return (struct hf_carrier){.database = c->client.database, .user = hf_net_carried_user(c, command)};
    if ((command->flags & (HF_CMD_NOGATE | HF_CMD_OPERATE | HF_CMD_NO_MULTI)) != 0) /* not about keys */
        return (struct hf_carrier){0};
    return (struct hf_carrier){.database = c->client.database,
                               .origin = command->flags & HF_CMD_READ ? 0 : hf_notify_origin(&c->notify),
                               .user = hf_net_carried_user(c, command),
                               .wants_reads = hf_notify_tracking_wants_reads(&c->notify, command),
                               .is_passive = c->client.no_touch && (command->flags & HF_CMD_READ)};
}

static bool are_in_input(const struct hf_net_conn *c, const struct hf_args *args)
{
    for (uint32_t i = 0; i < args->n; i++)
        if ((uintptr_t)args->at[i].ptr - (uintptr_t)c->in->large.data >= c->in->large.len)
            return false;
    return true;
}

struct hf_net_request *hf_net_request_copy(struct hf_net_conn *c, const struct hf_command *command,
                                           const struct hf_args *args)
{
    struct hf_net_request *request;
    struct hf_slice *words;
    uint8_t *bytes;
    size_t n_bytes = 0;
    bool stays;

    for (uint32_t i = 0; i < args->n; i++)
        n_bytes += args->at[i].len;
    stays = n_bytes > HF_BUF_LARGE_BYTES && c->in != NULL && are_in_input(c, args);
    if (stays)
        n_bytes = 0;
    request = hf_net_request_new(c, command, args->n, n_bytes);
    request->req.context.carrier = carrier_of(c, command);
    words = request->req.args.at;
    if (stays) {
        memcpy(words, args->at, args->n * sizeof *words);
        request->input = c->in->large.data;
        request->input_bytes = c->in->large.len;
        request->in_flight_bytes += request->input_bytes;
        c->in->large = (struct hf_buf){0};
        return request;
    }
    bytes = (uint8_t *)(words + args->n);
    for (uint32_t i = 0; i < args->n; i++) {
        words[i] = hf_slice(bytes, args->at[i].len);
        if (args->at[i].len != 0)
            memcpy(bytes, args->at[i].ptr, args->at[i].len);
        bytes += args->at[i].len;
    }
    return request;
}

/* The request takes its place among the replies first. The route (shard/route) then passes it to the client's lane for
 * the shard of its keys; with one shard, it calls hf_lane_submit in dispatch.c directly. */
void hf_net_request_submit(struct hf_net_conn *c, struct hf_net_request *request, bool is_muted)
{
    HF_ASSERT(request->conn == NULL && !request->is_done); /* it is submitted once */
    request->is_muted = is_muted;
    append(c, request);
    c->in_flight++;
    c->in_flight_bytes += request->in_flight_bytes;
    /* The news query and HF.WAIT concern this node's log, which may not have the realm. */
    if (c->client.realm != 0 && !request->is_own && request->req.command->special != HF_SPECIAL_WAIT)
        request->req.context.carrier.realm = c->client.realm;
    if (!request->is_own)
        hf_net_leaderless_note(c, &request->req);
    hf_notify_reports_flush(c->net->notify);
    if (request->is_for_shard_0)
        hf_route_submit_to(hf_net_conn_route(c), 0, &request->req);
    else
        hf_route_submit(hf_net_conn_route(c), &request->req);
}

void hf_net_request_answer(struct hf_net_conn *c, struct hf_reply *reply, enum hf_outcome outcome, bool is_muted)
{
    if (reply->buf.len != 0)
        note_error(c, hf_buf_slice(&reply->buf));
    if (reply->buf.len != 0 && !is_muted && !c->is_over_limit) {
        struct hf_net_request *request = new_request(c->net, 0);

        request->protocol = c->client.protocol;
        request->req.outcome = outcome;
        request->awaited_change = c->notify.awaited.change;
        request->is_done = true;
        request->req.reply.buf = reply->buf;
        memset(&reply->buf, 0, sizeof reply->buf);
        c->held_bytes += held_bytes_of(request);
        append(c, request);
        hf_net_requests_encode(c, false);
    }
    check_limit(c);
    hf_net_conn_mark(c);
}

static void insert_push(struct hf_net_conn *c, struct hf_slice flat)
{
    struct hf_net_request *request, *before = c->in_flight == 0 ? c->tail : c->last_push;

    for (request = before != NULL ? before->next : c->head; request != NULL && request->is_done;
         request = request->next)
        before = request;
    request = c->last_push = new_request(c->net, 0);
    request->protocol = c->client.protocol;
    request->is_done = true;
    request->conn = c;
    if (flat.len >= HF_NET_SHARED_BYTES_MIN && c->session == NULL) {
        request->share = hf_net_share_open(c, flat);
        request->reply_left = flat.len;
    } else {
        hf_buf_put(&request->req.reply.buf, flat.ptr, flat.len);
    }
    request->next = before != NULL ? before->next : c->head;
    *(before != NULL ? &before->next : &c->head) = request;
    if (request->next == NULL)
        c->tail = request;
    c->held_bytes += held_bytes_of(request);
    if (request->share == NULL) /* or all subscribers would have a part at the same time */
        hf_net_requests_encode(c, false);
}

void hf_net_request_push(struct hf_net_conn *c, struct hf_slice flat)
{
    uint32_t former;

    if (c->is_over_limit || c->is_closing || c->client.killed)
        return;
    former = hf_payer_use(c->account.holder.payer);
    if (c->head != NULL || c->session != NULL || flat.len >= HF_NET_SHARED_BYTES_MIN ||
        hf_net_conn_unread(c) + flat.len > HF_NET_PART_BYTES) {
        insert_push(c, flat);
    } else {
        hf_net_block_put_short(&c->out, flat, c->client.protocol);
    }
    if (hf_net_conn_unsent(c) > HF_NET_UNCOUNTED_BYTES && (c->net->n_dirty > CROWD || c->net->postponed.users.n != 0))
        hf_net_conn_write(c);
    check_limit(c);
    hf_net_conn_mark(c);
    (void)hf_payer_use(former);
}

/* Callers may be using a request that has a command, but never another one. */
void hf_net_requests_shed(struct hf_net_conn *c)
{
    c->tail = c->last_push = NULL;
    for (struct hf_net_request **at = &c->head, *request; (request = *at) != NULL;) {
        if (request->req.command != NULL) {
            c->tail = request;
            at = &request->next;
            continue;
        }
        *at = request->next;
        c->held_bytes -= held_bytes_of(request);
        free_request(c->net, request);
    }
}

void hf_net_requests_drop(struct hf_net_conn *c)
{
    for (struct hf_net_request *request; (request = c->head) != NULL;) {
        c->head = request->next;
        if (!request->is_done && hf_audit_wanted != 0)
            audit_request(request, hf_slice(NULL, 0));
        if (request->is_done || request->is_parked)
            free_request(c->net, request);
    }
    c->tail = c->last_push = c->parked = NULL;
    c->in_flight = 0;
    c->in_flight_bytes = 0;
    c->held_bytes = 0;
    if (c->route != NULL)
        hf_route_close(c->route, release_orphan);
    c->route = NULL;
}

void hf_net_requests_free_spare(struct hf_net *net)
{
    while (net->free_requests != NULL) {
        struct hf_net_request *request = net->free_requests;

        net->free_requests = request->next;
        free_block(request);
    }
    net->n_free_requests = 0;
}
