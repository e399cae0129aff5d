/* conn.c: one client connection: runs or submits its commands, passes its output to the codec, and closes it.
 *
 * Commands arrive parsed, in blocks (wire.h). They run until the block ends or the client reaches a limit (can_take).
 * In that case reading stops too, and the rest of the block waits in c->in. The limits are checked again after every
 * reply and whenever the stream drains (hf_net_conn_attend).
 *
 * A LOCAL command runs as soon as it is reached, but its reply waits for the earlier replies. A command that changes
 * how replies are written (FRAMING) remains in c->in until all earlier replies have been sent.
 *
 * A write passes on_message, take_commands, take_record, run_command, run and submit, and continues in request.c. Its
 * reply leaves through hf_net_conn_attend. */
#include "redis/internal.h"

#include "command/feed.h"
#include "command/ops.h"
#include "command/realm_limit.h"
#include "command/redis.h"
#include "command/status.h"
#include "local/client.h"
#include "local/route.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "command/metrics.h"
#include "resp/resp.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

/* Such a client receives output without sending commands. It has the output limits of subscribers and is never idle. */
static bool is_streaming(const struct hf_net_conn *c)
{
    return c->notify.n_subscriptions != 0 || c->client.is_monitor;
}

/* Reports whether a command such as BLPOP is blocked. */
static bool is_waiting_for_data(const struct hf_net_conn *c)
{
    return c->route != NULL && hf_route_is_blocked(c->route) && !hf_dispatcher_is_paused(c->net->dispatcher);
}

uint64_t hf_net_conn_output_max(const struct hf_net_conn *c)
{
    const struct hf_net_config *config = &c->net->config;

    return is_streaming(c) ? config->pubsub_bytes_max : config->output_bytes_max;
}

size_t hf_net_conn_unread(const struct hf_net_conn *c)
{
    return hf_net_conn_unsent(c) + c->held_bytes + hf_stream_peek_queued(c->stream);
}

size_t hf_net_conn_input_bytes(const struct hf_net_conn *c)
{
    return (c->session == NULL ? hf_codec_buffered(c->stream) : 0) +
           (c->in != NULL ? c->in->len - c->in->at + c->in->large.len : 0);
}

void hf_net_conn_update_totals(struct hf_net_conn *c)
{
    if (c->session == NULL)
        c->client.output_total = hf_codec_sent(c->stream);
}

static void add_dirty(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (c->is_dirty || c->is_closing)
        return;
    c->is_dirty = true;
    hf_list_append(&net->dirty, &c->in_dirty);
    net->n_dirty++;
}

void hf_net_conn_mark(struct hf_net_conn *c)
{
    add_dirty(c);
    c->net->env->post(c->net->env, &c->net->task);
}

static void unmark(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (!c->is_dirty)
        return;
    c->is_dirty = false;
    if (c->in_postponed.user != NULL) {
        hf_fair_remove(&net->postponed, &c->in_postponed);
        return;
    }
    net->n_dirty--;
    hf_list_remove(&net->dirty, &c->in_dirty);
}

void hf_net_conn_postpone(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (c->in_postponed.user != NULL || (c->is_closing && !c->is_gone))
        return;
    unmark(c);
    c->is_dirty = true;
    c->owner = hf_tenants_account(c->login.user);
    hf_fair_append(&net->postponed, c->owner, &c->in_postponed);
    if (!hf_timer_is_active(&net->next_turn))
        net->env->timer_start(net->env, &net->next_turn, 0);
}

/* ---- clients that have yet to say AUTH ------------------------------------------------------------ */

/* What this client's next command may be. */
static const struct hf_resp_limits *limits_of(const struct hf_net_conn *c)
{
    const struct hf_resp_limits *limits = &c->net->config.limits;

    if (!hf_login_is_needed(&c->login))
        return limits;
    c->net->lowered_limits =
        (struct hf_resp_limits){.bulk_bytes_max = hf_min_u64(limits->bulk_bytes_max, HF_NET_STRANGER_WORD_BYTES),
                                .query_bytes_max = limits->query_bytes_max,
                                .args_max = (uint32_t)hf_min_u64(limits->args_max, HF_NET_STRANGER_WORDS),
                                .inline_bytes_max = limits->inline_bytes_max,
                                .is_unauthenticated = true};
    return &c->net->lowered_limits;
}

/* ---- rate limits ---------------------------------------------------------------------------------- */

/* A longer command is data, whatever its name. */
#define CONTROL_BYTES_MAX 4096u
/* How far the holder of a lock of SQL.PAGES may get ahead of its rate. */
#define LOCK_CREDIT_MS 10000u

/* An operator can always log in and lift a limit. */
static enum hf_traffic traffic_of(const struct hf_net_conn *c, const struct hf_command *command)
{
    if (command == NULL)
        return HF_TRAFFIC_DATA;
    if (command->flags & HF_CMD_NO_AUTH ||
        (command->flags & (HF_CMD_ADMIN | HF_CMD_OPERATE) && c->login.user->tenant == NULL))
        return HF_TRAFFIC_FREE;
    if (command->op == HF_OP_LOCK || command->op == HF_OP_UNLOCK || command->op == HF_OP_LEASE_KEEPALIVE ||
        command->op == HF_OP_SESSION_KEEPALIVE ||
        ((command->flags & HF_CMD_LOCAL) != 0 && command->doc.group == HF_GROUP_CONNECTION))
        return HF_TRAFFIC_CONTROL;
    return HF_TRAFFIC_DATA;
}

/* Other writers would wait too, and the delay could end the lock. */
static bool is_under_lock(struct hf_net_conn *c, const struct hf_args *args)
{
    return c->has_sql_writer && hf_slice_is(args->at[0], "sql.pages") &&
           hf_login_throttle_ms(&c->login, HF_TRAFFIC_DATA) < LOCK_CREDIT_MS;
}

static bool is_within_rates(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    enum hf_traffic traffic = traffic_of(c, command);
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    if (traffic == HF_TRAFFIC_CONTROL && bytes > CONTROL_BYTES_MAX)
        traffic = HF_TRAFFIC_DATA;
    return hf_login_admit(&c->login, c->is_urgent || is_under_lock(c, args) ? HF_TRAFFIC_URGENT : traffic, bytes);
}

static void on_admitted(struct hf_login *l)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(l, struct hf_net_conn, login);

    c->waits_for_empty = false;
    c->active_ms = c->net->env->boot_ms(c->net->env);
    hf_net_conn_mark(c);
}

void hf_net_conn_count_reply(struct hf_net_conn *c, const struct hf_command *command, const struct hf_reply *reply)
{
    hf_login_count_reply(&c->login, traffic_of(c, command), reply->buf.len);
}

/* ---- commands ------------------------------------------------------------------------------------ */

/* Reports whether the next command may run. These limits cause no error: the node stops reading, and TCP makes the
 * client wait. A client without outstanding replies is exempt from the limits on commands in flight, so it can always
 * send one command of any allowed size. */
static bool can_take(struct hf_net_conn *c)
{
    const struct hf_net_config *config = &c->net->config;

    if (c->net->clients->config.is_held || c->is_held || c->sync != NULL || hf_login_is_throttled(&c->login) ||
        c->notify.behind.list != NULL || c->is_yielding ||
        (!c->is_paced && !c->has_sql_writer && !hf_holder_may_read(&c->account.holder)) ||
        (hf_login_is_needed(&c->login) && hf_net_conn_unread(c) > HF_NET_STRANGER_OUTPUT_BYTES))
        return false;
    if (c->head == NULL)
        return hf_net_conn_unread(c) <= config->output_soft_bytes;
    /* Answers under way count as large as the recent ones were: a short pipeline may ask for a lot. */
    if (c->in_flight > 0 && c->in_flight * c->answer_bytes > config->output_soft_bytes)
        return false;
    if (c->in_flight_bytes > HF_ACCOUNT_PRESSED_BYTES && hf_account_is_pressed(&c->account))
        return false;
    return !c->waits_for_empty && !c->waits_for_exec && c->in_flight < config->pipeline_max &&
           c->in_flight_bytes < HF_NET_IN_FLIGHT_BYTES && (c->route == NULL || !hf_route_is_full(c->route)) &&
           hf_net_conn_unread(c) <= config->output_soft_bytes;
}

/* Whether the answer to the command that comes now is dropped, by CLIENT REPLY. */
static bool take_mute(struct hf_client *client)
{
    switch (client->reply_mode) {
    case HF_CLIENT_REPLY_ON:
        break;
    case HF_CLIENT_REPLY_OFF:
        return true;
    case HF_CLIENT_REPLY_SKIP:
        client->reply_mode = HF_CLIENT_REPLY_ON;
        return true;
    }
    return false;
}

/* The connection ends, so that the client's next commands do not run as its former user. */
static enum hf_outcome deny(struct hf_net_conn *c, const char *error, struct hf_reply *reply)
{
    hf_reply_free(reply);
    hf_reply_error(reply, error);
    c->client.close_after_reply = true;
    return hf_has_prefix_str(hf_slice_str(error), "LOADING ") ? HF_OUTCOME_NO_LEADER : HF_OUTCOME_DENIED;
}

/* For a command that needs a login, which the connection lacks. */
static enum hf_outcome refuse_stranger(struct hf_net_conn *c, struct hf_reply *reply)
{
    const char *protection = hf_login_protection(&c->login);

    if (protection != NULL)
        return deny(c, protection, reply);
    hf_reply_error(reply, "NOAUTH Authentication required.");
    return HF_OUTCOME_NEEDS_LOGIN;
}

/* After a command that may log the client in. */
static enum hf_outcome check_login(struct hf_net_conn *c, struct hf_reply *reply)
{
    if (c->login.denial != NULL)
        return deny(c, c->login.denial, reply);
    if (hf_login_protection(&c->login) != NULL &&
        !hf_has_prefix_str(hf_value_error(hf_buf_slice(&reply->buf)), "WRONGPASS "))
        return refuse_stranger(c, reply);
    if (hf_reply_first_tag(hf_buf_slice(&reply->buf)) == HF_REPLY_ERROR)
        return HF_OUTCOME_NEEDS_LOGIN;
    if (!hf_login_lacks_password(&c->login))
        return HF_OUTCOME_REPLIED;
    c->client.authenticated = false;
    return deny(c, "NOPERM this user has no password, and such users can connect only from the machine of the node",
                reply);
}

static void on_route_ready(void *data)
{
    hf_net_conn_mark(data);
}

enum hf_outcome hf_net_conn_run_local(struct hf_net_conn *c, const struct hf_command *command,
                                      const struct hf_args *args, struct hf_reply *reply)
{
    struct hf_net *net = c->net;
    struct hf_local_ctx cx = {&c->client, &net->ops};
    struct hf_command_stats *stats = hf_net_command_stats(net, command);
    uint64_t started_ns = net->env->boot_ns(net->env), duration_us;
    enum hf_outcome outcome = HF_OUTCOME_REPLIED;
    const char *refusal;

    if (command->flags & HF_CMD_FRAMING)
        c->client.token = c->route != NULL ? hf_route_token(c->route) : 0;
    hf_net_conn_update_totals(c);
    refusal = hf_notify_refusal(&c->notify, command, args); /* it may have been queued before the first split */
    if (refusal != NULL)
        hf_reply_error(reply, refusal);
    else
        command->local(&cx, args, reply);
    if (command->flags & HF_CMD_NO_AUTH)
        outcome = hf_net_login_is_excess(c, command, reply) ? HF_OUTCOME_OVERLOADED : check_login(c, reply);
    duration_us = (net->env->boot_ns(net->env) - started_ns) / 1000;
    hf_histogram_record(stats->duration_us, duration_us);
    hf_login_count_time(&c->login, duration_us * 1000);
    net->local_ns += duration_us * 1000;
    hf_load_count(net->config.load, c->login.user, c->client.realm, command, args, reply->buf.len, duration_us * 1000);
    if (!(command->flags & HF_CMD_NO_AUTH)) /* a client without a login must not displace entries */
        hf_net_slowlog_note(c, args, duration_us);
    hf_counter_add(stats->calls, 1);
    if (hf_reply_first_tag(hf_buf_slice(&reply->buf)) == HF_REPLY_ERROR)
        hf_counter_add(stats->failed, 1);
    if (hf_audit_wants(command->audit.kind))
        hf_login_audit(&c->login, command, args, hf_buf_slice(&reply->buf), 0, 0);
    if (command->special == HF_SPECIAL_RESET) {
        c->client.read_level = HF_READ_LINEARIZABLE;
        c->client.bound_ms = 0;
        c->client.wants_tokens = false;
        c->client.database = 0;
        hf_client_drop_fieldsets(&c->client);
        hf_net_multi_forget(c);
        hf_login_reset(&c->login);
        hf_notify_reset(&c->notify);
    }
    if (!c->is_closing && (c->client.is_monitor || net->n_monitors != 0))
        hf_net_monitor_update(c);
    return outcome;
}

static void run_local(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    enum hf_client_reply_mode before = c->client.reply_mode;
    struct hf_reply reply = {0};
    enum hf_outcome outcome = hf_net_conn_run_local(c, command, args, &reply);
    bool is_muted = false;

    /* CLIENT REPLY answers (or keeps silent) by the mode it sets; an empty reply to a client that skips is a second
     * CLIENT REPLY SKIP, which counts anew. Pushes, such as those of SUBSCRIBE, are never dropped. */
    if (before == c->client.reply_mode && reply.buf.len != 0)
        is_muted = take_mute(&c->client) && hf_reply_first_tag(hf_buf_slice(&reply.buf)) != HF_REPLY_PUSH;
    if (hf_login_is_limited(&c->login))
        hf_net_conn_count_reply(c, command, &reply);
    hf_net_request_answer(c, &reply, outcome, is_muted);
    hf_reply_free(&reply);
}

struct hf_route *hf_net_conn_route(struct hf_net_conn *c)
{
    if (c->route == NULL) {
        c->route = hf_route_open(c->net->router);
        hf_route_set_ready_cb(c->route, on_route_ready, c);
        hf_route_set_client(c->route, &c->client);
        hf_route_set_holder(c->route, &c->account.holder);
    }
    return c->route;
}

/* Passes on a command that needs the state or the log. The request has its own words, because it outlives c->in. */
static void submit(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                   enum hf_read_level level, uint64_t bound_ms)
{
    struct hf_net_request *request = hf_net_request_copy(c, command, args);

    request->req.level = hf_net_multi_level(c, level);
    request->req.bound_ms = bound_ms;
    if (c->notify.tracker != NULL)
        request->in_flight_bytes += hf_notify_tracking_note(&c->notify, &request->reading,
                                                            request->req.context.carrier.wants_reads, command, args);
    hf_net_request_submit(c, request, take_mute(&c->client));
}

static void answer_as(struct hf_net_conn *c, struct hf_reply *reply, enum hf_outcome outcome)
{
    hf_net_request_answer(c, reply, outcome, take_mute(&c->client));
    hf_reply_free(reply);
}

static void answer(struct hf_net_conn *c, struct hf_reply *reply)
{
    answer_as(c, reply, HF_OUTCOME_REPLIED);
}

/* HF.READ: the command inside of it, at its level. */
static void submit_inner(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    enum hf_read_level level = HF_READ_LINEARIZABLE;
    struct hf_reply error = {0};
    const struct hf_command *inner = NULL;
    struct hf_args words = *args;
    uint64_t bound_ms = 0;
    uint32_t skip = 0;

    if (hf_command_unwrap_read(&words, &level, &bound_ms, &inner, &skip, &error) != 0) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        answer(c, &error);
        return;
    }
    words.at += skip;
    words.n -= skip;
    submit(c, inner, &words, level, bound_ms);
}

/* HIMPORT SET: other nodes do not know the connection's fieldsets. In a transaction those count that are there when it
 * is queued. */
static void run_import(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_reply reply = {0};
    const struct hf_command *row;
    struct hf_args words;

    if (!hf_client_import(&c->client, args, &words, &reply)) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
        return;
    }
    row = hf_command_find(words.at[0]);
    if (hf_net_multi_queue(c, row, &words, &reply)) {
        answer(c, &reply);
    } else {
        if (c->net->n_monitors != 0)
            hf_net_monitor_report(c, c->client.database, command, args);
        submit(c, row, &words, c->client.read_level, c->client.bound_ms);
    }
    hf_free(words.at);
}

static void run_special(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_reply reply = {0};
    bool is_muted = take_mute(&c->client);

    if (!hf_net_multi_run(c, command, args, is_muted, &reply))
        hf_net_request_answer(c, &reply, HF_OUTCOME_REPLIED, is_muted);
    hf_reply_free(&reply);
}

static void run_sync(struct hf_net_conn *c)
{
    struct hf_reply error = {0};

    hf_net_sync_start(c, &error);
    answer(c, &error);
}

/* Runs a command that has passed all checks and is not queued in a transaction. SET takes the last branch. */
static void run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    if (c->net->n_monitors != 0) {
        if (command->special == HF_SPECIAL_EXEC)
            hf_net_multi_report(c);
        hf_net_monitor_report(c, c->client.database, command, args);
    }
    switch (command->special) {
    case HF_SPECIAL_MULTI:
    case HF_SPECIAL_EXEC:
    case HF_SPECIAL_DISCARD:
    case HF_SPECIAL_WATCH:
    case HF_SPECIAL_UNWATCH:
        run_special(c, command, args);
        return;
    case HF_SPECIAL_READ:
        submit_inner(c, command, args);
        return;
    case HF_SPECIAL_LISTEN: /* a node that lags may not know the index that it is to go on from */
        submit(c, command, args, HF_READ_LINEARIZABLE, 0);
        return;
    case HF_SPECIAL_NONE:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_IMPORT:
    case HF_SPECIAL_SELECT:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        break;
    }
    if ((command->flags & HF_CMD_LOCAL) != 0)
        run_local(c, command, args);
    else if (command == c->net->sync)
        run_sync(c);
    else if (command == c->net->info && c->client.realm != 0)
        hf_net_request_submit(c, hf_net_login_info(c, args), take_mute(&c->client));
    else
        submit(c, command, args, c->client.read_level, c->client.bound_ms);
}

/* Redis closes on these words: a browser can be brought to send them here, with commands in the lines behind them. */
static bool is_foreign(struct hf_slice word)
{
    return hf_slice_is(word, "POST") || hf_slice_is(word, "Host:");
}

static void refuse_foreign(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;
    uint64_t now_ms = net->env->boot_ms(net->env), n;

    c->client.killed = true;
    hf_counter_add(net->foreign, 1);
    n = hf_counter_get(net->foreign);
    if (net->foreign_logged != 0 && now_ms - net->foreign_logged_ms < HF_NET_FOREIGN_LOG_MS)
        return;
    HF_LOG_WARN("net", "connection closed: it speaks HTTP on this port, by mistake or to inject commands",
                "client=%" PRIu64 " addr=%s connections=%" PRIu64, c->client.id, c->client.addr,
                n - net->foreign_logged);
    net->foreign_logged = n;
    net->foreign_logged_ms = now_ms;
}

/* In RESP2 messages can not be told from answers. */
static bool is_listening(const struct hf_net_conn *c)
{
    return c->notify.n_subscriptions != 0 && c->client.protocol == 2;
}

/* Changes of subscriptions can be pipelined while their replies are held (notify/report.c). Any other command waits for
 * them, so that it sees the new counts. */
static bool must_wait_for_answers(const struct hf_net_conn *c, const struct hf_command *command)
{
    if ((command->flags & HF_CMD_LOCAL) != 0 && command->channels != HF_CHANNELS_NONE)
        return c->in_flight != 0;
    if ((command->flags & HF_CMD_NO_AUTH) != 0 && hf_login_may_change_realm(&c->login))
        return true;
    return (command->flags & HF_CMD_FRAMING) != 0 || command == c->net->sync || c->notify.awaited.is_held;
}

/* A tenant's CLUSTER fails with the error of a standalone server, because clients that probe for Redis Cluster do not
 * connect after NOPERM. */
static bool needs_permission(const struct hf_net_conn *c, const struct hf_command *command)
{
    if ((command->flags & (HF_CMD_NO_AUTH | HF_CMD_CLUSTER)) == 0)
        return true;
    return (command->flags & HF_CMD_NO_AUTH) == 0 && (c->client.realm == 0 || c->client.is_cluster);
}

static bool writes_data(const struct hf_command *row)
{
    return row->special == HF_SPECIAL_IMPORT ||
           ((row->flags & (HF_CMD_WRITE | HF_CMD_ADMIN)) == HF_CMD_WRITE && row->doc.group != HF_GROUP_PUBSUB);
}

/* The LOCAL commands of all clients share a stint, and a writer waits for the deliveries that writes have caused. */
static bool must_yield(struct hf_net_conn *c, const struct hf_command *command)
{
    if (command->flags & HF_CMD_WRITE)
        return !c->is_urgent && hf_notify_is_behind(c->net->notify) &&
               !(command->flags & (HF_CMD_ADMIN | HF_CMD_OPERATE)) && traffic_of(c, command) == HF_TRAFFIC_DATA &&
               hf_notify_wait_for_room(&c->notify, command->doc.group == HF_GROUP_PUBSUB);
    if (!(command->flags & HF_CMD_LOCAL) || c->net->local_ns < HF_STINT_NS)
        return false;
    c->is_yielding = true;
    hf_net_conn_postpone(c);
    return true;
}

/* Checks a command, and runs it or answers with an error. `command` is NULL if it has not been resolved. Returns false
 * if it must wait for all earlier replies, or for its user's rate limit.
 *
 * A command that waits is presented again, so all reasons to wait come first, before it is counted or answered. The
 * rate limit is the last of them, because it charges the command. The errors precede the queue of MULTI, so that a
 * transaction is aborted before any of it runs. The leader checks the permissions of a write again, because they may
 * change before it enters the log. */
static bool run_command(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    struct hf_reply reply = {0};
    const char *refusal;
    bool is_sent_away;

    if (command == NULL && is_foreign(args->at[0])) {
        refuse_foreign(c);
        return true;
    }
    if (command == NULL)
        command = hf_command_resolve(args, &reply);
    is_sent_away = command != NULL && hf_net_is_sent_away(c, command, args);
    if (net->drain != HF_DRAIN_NONE && command != NULL && hf_net_drain_holds(c, command, is_sent_away))
        return false;
    if (command != NULL && c->head != NULL &&
        (must_wait_for_answers(c, command) || is_sent_away || hf_net_multi_must_wait(c, command, args)))
        return false;
    if (command != NULL && (!c->client.is_sentinel || command->flags & HF_CMD_NO_AUTH) &&
        hf_login_must_wait(&c->login, command, args, is_sent_away)) {
        hf_net_login_ask_leader(c);
        return false;
    }
    if (command != NULL && must_yield(c, command))
        return false;
    if (hf_login_is_limited(&c->login) && !is_within_rates(c, command, args))
        return false;

    c->client.commands++;
    c->client.last_command_ms = c->active_ms;
    if (command == NULL) {
        const struct hf_command *named = hf_command_find(args->at[0]);

        if (named != NULL)
            hf_counter_add(hf_net_command_stats(net, named)->rejected, 1);
        hf_redis_add_alternative(args, &reply);
        hf_net_multi_refused(c, named, &reply);
        answer(c, &reply);
        return true;
    }
    hf_reply_free(&reply);
    command = hf_notify_subscribers_row(&c->notify, command);
    c->client.last_command = command->name;
    refusal = hf_login_refusal(&c->login, command, args, is_sent_away);
    if (refusal != NULL) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, refusal);
        hf_net_multi_refused(c, command, &reply);
        answer_as(c, &reply, HF_OUTCOME_NO_LEADER);
        return true;
    }
    if (!c->login.has_entered && !(command->flags & HF_CMD_NO_AUTH) && hf_net_login_is_excess(c, command, &reply)) {
        answer_as(c, &reply, HF_OUTCOME_OVERLOADED);
    } else if ((command->flags & HF_CMD_NO_AUTH) == 0 && hf_login_is_needed(&c->login)) {
        enum hf_outcome outcome = refuse_stranger(c, &reply);

        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_net_multi_refused(c, command, &reply);
        answer_as(c, &reply, outcome);
    } else if (c->client.is_sentinel &&
               hf_sentinel_port_answers(&(struct hf_local_ctx){&c->client, &net->ops}, command, args, &reply)) {
        answer(c, &reply);
    } else if (needs_permission(c, command) && !hf_login_may_run(&c->login, command, args, &reply)) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_net_multi_refused(c, command, &reply);
        answer_as(c, &reply, HF_OUTCOME_DENIED);
    } else if ((command->flags & HF_CMD_SUBSCRIBED) == 0 && is_listening(c)) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_errorf(&reply,
                        "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
                        "allowed in this context",
                        command->name);
        answer(c, &reply);
    } else if ((command->flags & HF_CMD_CLUSTER) != 0 && !c->client.is_cluster) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, "ERR This instance has cluster support disabled");
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (is_sent_away) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_net_send_away(c, command, args, &reply);
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (net->cluster != NULL && (refusal = hf_notify_refusal(&c->notify, command, args)) != NULL) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, refusal);
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (command->op == HF_OP_PUBLISH && hf_is_sentinel_channel(args->at[1])) {
        /* Here too, so that a transaction with it is discarded. */
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, HF_ERR_SENTINEL_CHANNEL);
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (net->config.min_replicas != 0 && writes_data(command) && hf_net_lacks_replicas(net)) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, "NOREPLICAS Not enough good replicas to write.");
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (command->special == HF_SPECIAL_IMPORT) {
        run_import(c, command, args);
    } else if (hf_net_multi_queue(c, command, args, &reply)) {
        answer(c, &reply);
    } else {
        run(c, command, args);
    }
    return true;
}

/* ---- input --------------------------------------------------------------------------------------- */

/* A tenant below its max-bytes may exceed it with one command of this size, however small the limit is. */
#define EXCESS_COMMAND_BYTES (64u << 20)

static void refuse_input(struct hf_net_conn *c, enum hf_net_input_kind kind, const char *error)
{
    struct hf_net *net = c->net;
    struct hf_reply reply = {0};

    if (kind != HF_NET_INPUT_TLS) {
        HF_LOG_DEBUG("net", "protocol error", "client=%" PRIu64 " addr=%s error=\"%s\"", c->client.id, c->client.addr,
                     error);
    } else if (net->tls_logged_ms == 0 || c->active_ms - net->tls_logged_ms >= HF_NET_FOREIGN_LOG_MS) {
        HF_LOG_WARN("net", "connection closed: the client uses TLS, and this port does not", "addr=%s port=%s",
                    c->client.addr, c->client.laddr);
        net->tls_logged_ms = c->active_ms;
    }
    hf_reply_error(&reply, error);
    if (kind == HF_NET_INPUT_REFUSED) {
        c->refused_ms = net->env->boot_ms(net->env);
        hf_net_multi_refused(c, NULL, &reply);
    } else {
        hf_counter_add(net->protocol_errors, 1);
        c->client.close_after_reply = true;
    }
    answer(c, &reply);
}

/* Applies the current limits to a command, and refuses it if it exceeds them. *bytes is its length in RESP. */
static bool check_size(struct hf_net_conn *c, const struct hf_args *args, bool is_inline, uint64_t *bytes)
{
    struct hf_resp_limits limits = *limits_of(c);
    struct hf_resp_parser parser;

    if (is_inline) /* the limit for a line applies instead, and never changes */
        limits.bulk_bytes_max = limits.query_bytes_max = UINT64_MAX;
    hf_resp_parser_init(&parser, &limits);
    if (hf_resp_fits(&parser, args, bytes))
        return true;
    refuse_input(c, HF_NET_INPUT_REFUSED, parser.error);
    return false;
}

static bool is_ending(const struct hf_net_conn *c)
{
    return c->client.close_after_reply || c->client.killed || c->is_over_limit || c->is_closing;
}

static void set_stopped(struct hf_net_conn *c, bool is_stopped)
{
    if (c->is_stopped == is_stopped || c->is_closing)
        return;
    c->is_stopped = is_stopped;
    if (is_stopped) {
        hf_stream_read_stop(c->stream);
        hf_net_conn_mark(c); /* to request on_drain */
    } else {
        hf_stream_read_start(c->stream);
    }
}

static bool are_equal(const struct hf_resp_limits *a, const struct hf_resp_limits *b)
{
    return a->bulk_bytes_max == b->bulk_bytes_max && a->query_bytes_max == b->query_bytes_max &&
           a->args_max == b->args_max && a->inline_bytes_max == b->inline_bytes_max &&
           a->is_unauthenticated == b->is_unauthenticated;
}

/* Passes the replies that have accumulated to the codec as one block, so that a pipeline needs one write. */
void hf_net_conn_write(struct hf_net_conn *c)
{
    struct hf_net_block *b = c->out;

    if ((c->must_check_channels && !hf_net_login_check_channels(c)) || b == NULL || b->len == 0)
        return;
    if (b->message.bytes != 0 && c->net->task_ms > c->active_ms)
        c->active_ms = c->net->task_ms;
    if (hf_net_is_notified(c))
        hf_net_block_count_load(b);
    c->out = NULL;
    hf_codec_send(c->stream, &b->message);
}

static void send_control(struct hf_net_conn *c, enum hf_net_output_kind kind, const char *refusal)
{
    c->codec_limits = *limits_of(c);
    hf_net_block_put(&c->out, &(struct hf_net_output){.kind = kind, .limits = c->codec_limits, .refusal = refusal}, 0);
    hf_net_conn_mark(c);
}

/* Runs or refuses the next record of c->in. Returns false if it must wait. Its size is checked again if the limits have
 * changed since the codec parsed it. */
static bool take_record(struct hf_net_conn *c, uint64_t *n_commands)
{
    struct hf_net_input *record = (void *)(c->in->records + c->in->at);
    struct hf_args args;
    uint64_t bytes;
    bool is_inline;

    HF_ASSERT(c->in->at < c->in->len);
    args = (struct hf_args){record->words, record->n_words};
    is_inline = record->kind == HF_NET_INPUT_INLINE;
    if (record->kind != HF_NET_INPUT_COMMAND && !is_inline) {
        refuse_input(c, record->kind, (const char *)args.at[0].ptr);
    } else if (are_equal(&c->in->limits, limits_of(c)) || check_size(c, &args, is_inline, &bytes)) {
        if (!run_command(c, record->command, &args))
            return false;
        ++*n_commands;
        if (c->notify.tracker != NULL)
            hf_notify_tracking_next(&c->notify);
    }
    c->in->at += record->size;
    return true;
}

static bool exceeds_tenant(const struct hf_net_conn *c, const struct hf_command *row, size_t bytes)
{
    uint64_t max = c->client.tenant != NULL ? c->client.tenant->limits.max_bytes : 0;

    return max != 0 && bytes > EXCESS_COMMAND_BYTES + 2 * hf_min_u64(max, bytes) && row != NULL &&
           (row->flags & (HF_CMD_DENYOOM | HF_CMD_WRAPS | HF_CMD_SQL)) == HF_CMD_DENYOOM &&
           row->doc.group != HF_GROUP_SCRIPTING;
}

/* Decides about the large command in which the codec has paused. Returns false if it has to wait. */
static bool reserve_input(struct hf_net_conn *c, const char **refusal)
{
    enum hf_room room;

    if (c->account.wanted == 0 && exceeds_tenant(c, c->in->row, c->in->wanted)) {
        *refusal = "OOM the command is much larger than the tenant's max-bytes; it was not executed";
        return true;
    }
    room = hf_account_reserve(&c->account, c->in->wanted);
    *refusal = room == HF_ROOM_FULL        ? "OVERLOADED " HF_ROOM_FULL_TEXT
               : room == HF_ROOM_TOO_LARGE ? "ERR " HF_ROOM_TOO_LARGE_TEXT
                                           : NULL;
    return room != HF_ROOM_WAIT;
}

/* Releases c->in, or keeps its memory for the replies that are expected, and resumes the codec if it has paused. */
static void finish_block(struct hf_net_conn *c, const char *refusal)
{
    struct hf_net_block *b = c->in;
    bool is_paused = b->is_paused, is_in_command = b->wanted != 0;

    c->in = NULL;
    c->is_skipping = b->is_skipping;
    c->skips_line = b->skips_line;
    if (c->out == NULL && (c->is_dirty || c->in_flight != 0)) {
        hf_net_block_reuse(b);
        c->out = b;
    } else {
        hf_net_block_free(b);
    }
    if (!is_paused || is_ending(c))
        return;
    send_control(c, HF_NET_OUTPUT_CONTINUE, refusal);
    if (is_in_command) /* the transfer need not wait for the end of the turn */
        hf_net_conn_write(c);
}

/* Runs the commands of c->in, if any, as far as the limits allow. A block that has paused the codec is kept until the
 * connection can take a further command, so that a client at a limit is not parsed ahead. */
static void take_commands(struct hf_net_conn *c)
{
    uint64_t n_commands = 0;

    c->waits_for_empty = false;
    c->is_taking = true;
    while (c->in != NULL) {
        if (is_ending(c) || (c->in->at == c->in->len && (!c->in->is_paused || can_take(c)))) {
            const char *refusal = NULL;

            if (c->in->wanted != 0 && !is_ending(c) && !reserve_input(c, &refusal))
                break;
            finish_block(c, refusal);
        } else if (c->in->at == c->in->len || !can_take(c)) {
            break; /* can_take may become true between two calls, because an I/O thread sends the output */
        } else if (!take_record(c, &n_commands)) {
            c->waits_for_empty = true;
            break;
        }
    }
    c->is_taking = false;
    if (n_commands != 0)
        hf_counter_add(c->net->commands, n_commands);
    /* Reading also stops if the input has ended just here. A client that is about to be closed is still read, so that
     * its late bytes do not reset the connection before it receives the last reply. */
    if (is_ending(c))
        hf_net_conn_mark(c);
    else if (c->session == NULL && !are_equal(&c->codec_limits, limits_of(c)))
        send_control(c, HF_NET_OUTPUT_LIMITS, NULL);
    set_stopped(c, !is_ending(c) && (c->in != NULL || !can_take(c)));
}

static void count_input(struct hf_net_conn *c, size_t bytes)
{
    c->client.input_total += bytes;
    hf_counter_add(c->net->input_bytes, bytes);
}

bool hf_net_conn_take(struct hf_net_conn *c, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    uint64_t bytes;

    if (is_ending(c) || c->is_stopped)
        return false;
    c->active_ms = net->env->boot_ms(net->env);
    if (c->notify.tracker != NULL)
        hf_notify_tracking_wake(c->notify.nt, c->active_ms);
    if (!can_take(c)) {
        set_stopped(c, true);
        return false;
    }
    if (check_size(c, args, false, &bytes)) {
        if (!run_command(c, NULL, args)) {
            c->waits_for_empty = true;
            set_stopped(c, true);
            return false;
        }
        hf_counter_add(net->commands, 1);
        if (c->notify.tracker != NULL)
            hf_notify_tracking_next(&c->notify);
    }
    count_input(c, bytes);
    if (bytes > HF_NET_UNCOUNTED_BYTES)
        hf_account_update(&c->account);
    if (is_ending(c))
        hf_net_conn_mark(c);
    return true;
}

/* A block of parsed commands has reached the loop thread. The previous one is finished, because take_commands stops
 * reading while any of it remains. */
static void on_message(struct hf_stream *s, struct hf_message *m)
{
    struct hf_net_conn *c = s->data;
    bool is_short;

    HF_ASSERT(c->in == NULL);
    c->in = HF_CONTAINER_OF(m, struct hf_net_block, message);
    is_short = c->in->len != 0 && c->in->received + m->bytes <= HF_NET_UNCOUNTED_BYTES;
    if (c->in->len != 0) /* a reservation is for the next record */
        c->account.reserved = 0;
    if (c->in->received_ms > c->active_ms)
        c->active_ms = c->in->received_ms;
    count_input(c, c->in->received);
    hf_net_taken_look(c);
    if (c->notify.tracker != NULL && !is_ending(c))
        hf_notify_tracking_wake(c->notify.nt, c->active_ms);
    if (hf_net_is_notified(c))
        (void)hf_notify_wait_for_deliveries(&c->notify);
    take_commands(c);
    if (!is_short || c->in_flight_bytes > HF_ACCOUNT_PRESSED_BYTES || hf_account_was_large(&c->account))
        hf_account_update(&c->account);
}

/* ---- maxmemory-clients --------------------------------------------------------------------------- */

/* The codec keeps all of a long reply until it has encoded the last part, and the stream of a subscriber has about as
 * much again of what is already sent. Commands that are running have moved elsewhere, or are about to be freed. */
static size_t measure(struct hf_account *a)
{
    const struct hf_net_conn *c = HF_CONTAINER_OF(a, struct hf_net_conn, account);
    size_t output, sent, input;

    if (c->is_gone)
        return 0;
    output = hf_net_conn_unread(c) - c->shared_bytes + (c->head != NULL ? c->head->reply_at : 0);
    sent = is_streaming(c) ? hf_stream_peek_queued(c->stream) : 0;
    input = c->is_taking ? 0 : hf_net_conn_input_bytes(c);
    return output + sent + c->converted_bytes + (input > a->reserved ? input : a->reserved) + c->in_flight_bytes +
           c->client.multi_bytes;
}

/* Messages are freed at once, because other subscribers would use the room before this one is closed. */
static void evict(struct hf_account *a)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(a, struct hf_net_conn, account);

    if (c->is_gone)
        return;
    c->is_over_limit = true;
    c->net->evicted_bytes += hf_stream_peek_queued(c->stream);
    c->net->env->timer_start(c->net->env, &c->net->next_turn, 0);
    hf_net_requests_shed(c);
    hf_net_block_free(c->out);
    c->out = NULL;
    if (c->is_closing) /* it is flushing its output */
        hf_stream_close(c->stream, false);
    else
        hf_net_conn_mark(c);
}

static const struct hf_rights_user *user_of(struct hf_account *a)
{
    return hf_login_user(&HF_CONTAINER_OF(a, struct hf_net_conn, account)->login);
}

static bool is_busy(struct hf_account *a)
{
    const struct hf_net_conn *c = HF_CONTAINER_OF(a, struct hf_net_conn, account);

    return c->is_gone || (c->in_flight != 0 && !is_waiting_for_data(c));
}

static void resume(struct hf_account *a)
{
    on_admitted(&HF_CONTAINER_OF(a, struct hf_net_conn, account)->login);
}

static const struct hf_account_ops account_ops = {"redis", measure, evict, user_of, is_busy, resume};

/* ---- output and the end -------------------------------------------------------------------------- */

void hf_net_conn_count_output(struct hf_net_conn *c, size_t bytes)
{
    c->active_ms = c->net->env->boot_ms(c->net->env);
    c->client.output_total += bytes;
    hf_counter_add(c->net->output_bytes, bytes);
}

void hf_net_conn_put_raw(struct hf_net_conn *c, struct hf_slice bytes)
{
    struct hf_net_output record = {.kind = HF_NET_OUTPUT_RAW};

    hf_buf_put(&record.bytes, bytes.ptr, bytes.len);
    hf_net_block_put(&c->out, &record, bytes.len);
    hf_net_conn_mark(c);
}

/* Nothing more will be run for this client: it is closed when it has its last answer, however slowly it reads. */
static bool has_said_all(const struct hf_net_conn *c)
{
    return c->client.close_after_reply || (c->has_ended && !c->is_stopped);
}

static void finish(struct hf_net_conn *c, struct hf_stint *stint)
{
    struct hf_net *net = c->net;

    unmark(c);
    if (!hf_notify_finish(&c->notify, stint)) {
        hf_net_conn_postpone(c);
        return;
    }
    hf_account_close(&c->account);
    hf_login_free(&c->login);
    hf_free(c);
    hf_net_stream_gone(net);
}

/* Runs at the end of a loop turn in which the connection was marked, for example by a reply. The output goes first,
 * because sending it may end the limit that has stopped the input. Closing comes last, after the final reply. */
void hf_net_conn_attend(struct hf_net_conn *c, struct hf_stint *stint)
{
    struct hf_net *net = c->net;

    if (c->is_gone) {
        finish(c, stint);
        return;
    }
    if (c->is_yielding)
        c->is_yielding = c->waits_for_empty = false;
    if (c->client.close_after_reply && !c->is_input_ignored && c->session == NULL) {
        c->is_input_ignored = true;
        take_commands(c); /* discards them */
        send_control(c, HF_NET_OUTPUT_IGNORE, NULL);
    }
    unmark(c);
    /* One that sends nothing more may still read, but has most likely gone: what it waits for is not to be lost. */
    if (c->client.killed || c->account.is_evicted ||
        (c->has_ended && c->route != NULL && hf_route_is_blocked(c->route))) {
        hf_net_conn_close(c, false);
        return;
    }
    if (c->parked != NULL) {
        hf_net_requests_resume(c, stint);
        if (c->is_closing)
            return;
    }
    if (c->notify.tracker != NULL)
        hf_notify_tracking_release(&c->notify);
    if (!c->is_over_limit) {
        size_t unread;

        hf_net_requests_encode(c, false);
        hf_net_conn_write(c);
        unread = hf_net_conn_unread(c);
        c->is_over_limit = unread > hf_net_conn_output_max(c);
        if (!c->is_over_limit && unread > HF_NET_UNCOUNTED_BYTES) { /* a shared message may have been copied */
            hf_account_update(&c->account);
            if (c->account.is_evicted)
                return;
        }
    }
    if (c->is_over_limit) {
        HF_LOG_WARN("net", "client closed: it does not read its replies",
                    "client=%" PRIu64 " addr=%s unread_bytes=%zu limit=%" PRIu64
                    " last_command=%s setting=client-output-buffer-limit",
                    c->client.id, c->client.addr, hf_net_conn_unread(c), hf_net_conn_output_max(c),
                    c->client.last_command != NULL ? c->client.last_command : "none");
        hf_counter_add(net->clients->output_limit, 1);
        hf_net_conn_close(c, false);
        return;
    }
    /* Requests on_drain, before the conditions that depend on the queue are evaluated. */
    if (c->is_stopped || c->sync != NULL)
        (void)hf_stream_queued(c->stream);
    if (c->sync != NULL)
        hf_net_sync_attend(c);
    /* The kernel has taken it all, and there is more: now and then in the next turn, when others were heard. */
    if (hf_net_has_answer(c) && hf_stream_queued(c->stream) < hf_net_part_bytes(c)) {
        if (++net->n_parts % HF_NET_PARTS_A_TURN != 0 && net->evicted_bytes == 0) {
            hf_net_conn_mark(c);
        } else {
            add_dirty(c);
            net->env->timer_start(net->env, &net->next_turn, 0);
        }
    }
    if (c->is_stopped && !c->client.close_after_reply && can_take(c))
        take_commands(c);
    if (!c->is_closing && has_said_all(c)) {
        set_stopped(c, false);
        hf_net_taken_look(c);
        if (c->head == NULL && c->taken == NULL && hf_net_conn_unsent(c) == 0 && hf_stream_queued(c->stream) == 0)
            hf_net_conn_close(c, true);
    }
}

static void on_drain(struct hf_stream *s)
{
    hf_net_conn_mark(s->data);
}

static void on_end(struct hf_stream *s)
{
    struct hf_net_conn *c = s->data;

    c->has_ended = true;
    hf_net_conn_mark(c);
}

/* The soft limit of client-output-buffer-limit. */
static void look_at_unread(struct hf_net_conn *c, uint64_t now_ms)
{
    const struct hf_net_config *config = &c->net->config;
    uint64_t bytes = is_streaming(c) ? config->pubsub_lasting_bytes : config->output_lasting_bytes;
    uint64_t ms = is_streaming(c) ? config->pubsub_lasting_ms : config->output_lasting_ms;

    if (bytes == 0 || hf_net_conn_unread(c) <= bytes) {
        c->lasting_since_ms = 0;
    } else if (c->lasting_since_ms == 0) {
        c->lasting_since_ms = now_ms;
    } else if (now_ms - c->lasting_since_ms >= ms) {
        c->is_over_limit = true;
        hf_net_conn_mark(c);
    }
}

void hf_net_conn_tick(struct hf_net_conn *c, uint64_t now_ms)
{
    struct hf_net *net = c->net;
    uint64_t progress;
    bool is_stalled, has_hung_up;

    hf_net_conn_update_totals(c);
    /* Grows with each command that begins, and with each byte that the kernel takes. */
    progress = c->client.commands + c->client.output_total - hf_stream_peek_queued(c->stream);
    if (c->out != NULL && c->out->len == 0) { /* kept for a reply that is late or muted */
        hf_net_block_free(c->out);
        c->out = NULL;
    }
    hf_net_taken_look(c);
    look_at_unread(c, now_ms);
    hf_account_tick(&c->account);
    if (hf_account_is_waiting(&c->account) || c->notify.behind.list != NULL)
        c->active_ms = now_ms;
    if (c->sync != NULL)
        hf_net_sync_tick(c);
    /* on_end does not arrive while reading is stopped. The commands that remain run if the connection makes progress.
     */
    is_stalled = c->is_stopped && (c->in_flight != 0 || hf_login_is_throttled(&c->login)) && progress == c->progress &&
                 !hf_dispatcher_is_paused(net->dispatcher);
    has_hung_up = is_stalled && hf_clients_has_hung_up(c->stream);
    if (is_stalled && !has_hung_up && is_waiting_for_data(c) && c->session == NULL) {
        hf_net_block_put(&c->out, &(struct hf_net_output){.kind = HF_NET_OUTPUT_STORE}, 0);
        hf_net_conn_mark(c);
    }
    /* One that is still there may wait for a slow command, such as HF.WAIT; whether one that has ended is there, nobody
     * knows. */
    if (progress != c->progress || !(c->has_ended || has_hung_up || (c->client.close_after_reply && c->head == NULL))) {
        c->progress = progress;
        c->progress_ms = now_ms;
    }
    if (hf_login_is_overdue(&c->login, now_ms)) {
        hf_net_conn_close(c, true);
    } else if (has_hung_up && is_waiting_for_data(c)) {
        hf_net_conn_close(c, false);
    } else if (c->has_ended && c->route != NULL && hf_route_query_ms(c->route) >= HF_NET_LAST_QUERY_MS) {
        hf_net_conn_close(c, true);
    } else if (now_ms - c->progress_ms >= HF_NET_LAST_ANSWERS_MS) {
        HF_LOG_DEBUG("net", "client closed: it does not read its final replies", "client=%" PRIu64 " addr=%s",
                     c->client.id, c->client.addr);
        hf_net_conn_close(c, false);
    } else if (c->is_skipping && !c->is_stopped &&
               now_ms - (c->skips_line ? c->refused_ms : c->active_ms) >= HF_NET_SKIP_MS) {
        c->client.close_after_reply = true;
        hf_net_conn_mark(c);
    } else if (net->config.idle_timeout_ms != 0 && c->head == NULL && !is_streaming(c) &&
               !hf_login_is_throttled(&c->login) && now_ms - c->active_ms >= net->config.idle_timeout_ms) {
        HF_LOG_DEBUG("net", "idle client closed", "client=%" PRIu64 " addr=%s", c->client.id, c->client.addr);
        hf_net_conn_close(c, true);
    }
}

/* All but the stream: from here on the client is not on any list. */
static void leave(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    unmark(c);
    c->is_closing = true;
    if (c->sync != NULL)
        hf_net_sync_leave(c);
    c->client.is_monitor = false;
    hf_net_monitor_update(c);
    hf_net_slowlog_note_abandoned(c);
    hf_login_leave(&c->login);
    hf_notify_detach(&c->notify);
    hf_net_requests_drop(c);
    hf_net_taken_end(c, true);
    hf_net_multi_forget(c);
    hf_list_remove(&net->conns, &c->in_conns);
}

void hf_net_conn_close(struct hf_net_conn *c, bool flush)
{
    if (c->is_closing)
        return;
    if (flush) {
        hf_net_requests_encode(c, true);
        hf_net_conn_write(c);
    }
    leave(c);
    hf_stream_close(c->stream, flush);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_net_conn *c = s->data;

    if (rc != 0 && hf_stream_unconfirmed(s) != 0)
        hf_net_taken_end(c, false);
    if (!c->is_closing)
        leave(c);
    hf_net_block_free(c->in);
    hf_net_block_free(c->out);
    hf_client_drop_fieldsets(&c->client);
    c->in = c->out = NULL;
    c->is_gone = true;
    finish(c, &(struct hf_stint){.is_over = true});
}

static const struct hf_stream_events conn_events = {
    .on_message = on_message, .on_drain = on_drain, .on_close = on_close, .on_end = on_end};

struct hf_net_conn *hf_net_conn_accept(struct hf_net *net, struct hf_stream *s, struct hf_net_session *session,
                                       bool has_realms)
{
    struct hf_net_conn *c = hf_calloc(1, sizeof *c);

    c->net = net;
    c->stream = s;
    c->session = session;
    c->answer_bytes = net->config.output_soft_bytes / HF_NET_FIRST_COMMANDS;
    c->client.protocol = 2;
    c->watch_era = 1;
    c->login.on_admitted = on_admitted;
    c->login.on_excess = hf_net_login_on_excess;
    c->login.use_of = hf_net_login_use_of;
    c->login.on_realm_end = has_realms ? hf_net_login_on_realm_end : NULL;
    hf_login_open(&c->login, net->clients, &c->client, s);
    c->login.on_realm_change = hf_net_login_on_realm_change;
    if (session != NULL) {
        s->events = &conn_events;
        s->data = c;
    } else {
        c->codec_limits = *limits_of(c);
        c->stream = hf_net_wire_attach(s, &c->codec_limits, net->output_bytes, &conn_events, c);
    }
    hf_account_open(&c->account, net->clients, &account_ops, c->client.addr);
    if (session == NULL)
        hf_codec_set_payer(c->stream, c->account.holder.payer);
    hf_payer_take_over(c->account.holder.payer, c);
    c->active_ms = c->progress_ms = c->client.connected_ms;
    c->notify.payer = c->account.holder.payer;
    hf_notify_attach(net->notify, &c->notify, &c->client);
    hf_list_append(&net->conns, &c->in_conns);
    net->n_streams++;
    return c;
}
