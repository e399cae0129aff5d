/* conn.c: one client connection: parses its input, runs or submits its commands, writes its output and closes it.
 *
 * Input is parsed in place: directly from the stream's buffer if nothing is left over, otherwise from c->in. Parsing
 * continues until the input ends or the client reaches a limit (can_take). In that case reading stops too, and the
 * remaining input waits in c->in. The limits are checked again after every reply and whenever the stream drains
 * (hf_net_conn_attend).
 *
 * A LOCAL command runs as soon as it is parsed, but its reply waits for the earlier replies. A command that changes
 * how replies are written (FRAMING) remains in c->in until all earlier replies have been sent. */
#include "redis/internal.h"

#include "command/feed.h"
#include "command/ops.h"
#include "command/redis.h"
#include "local/client.h"
#include "local/route.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/local_ops.h"
#include "command/metrics.h"
#include "resp/resp.h"

#include <inttypes.h>
#include <stdio.h>

/* Such a client receives output without sending commands. It has the output limits of subscribers and is never idle. */
static bool is_streaming(const struct hf_net_conn *c)
{
    return c->notify.n_subscriptions != 0 || c->client.is_monitor;
}

uint64_t hf_net_conn_output_max(const struct hf_net_conn *c)
{
    const struct hf_net_config *config = &c->net->config;

    return is_streaming(c) ? config->pubsub_bytes_max : config->output_bytes_max;
}

size_t hf_net_conn_unread(const struct hf_net_conn *c)
{
    return c->out.len + c->held_bytes + hf_stream_queued(c->stream);
}

static void add_dirty(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (c->is_dirty || c->is_closing)
        return;
    c->is_dirty = true;
    c->dirty_next = NULL;
    c->dirty_prev = net->dirty_last;
    if (net->dirty_last != NULL)
        net->dirty_last->dirty_next = c;
    else
        net->dirty_first = c;
    net->dirty_last = c;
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
    net->n_dirty--;
    if (c->dirty_prev != NULL)
        c->dirty_prev->dirty_next = c->dirty_next;
    else
        net->dirty_first = c->dirty_next;
    if (c->dirty_next != NULL)
        c->dirty_next->dirty_prev = c->dirty_prev;
    else
        net->dirty_last = c->dirty_prev;
}

/* ---- clients that have yet to say AUTH ------------------------------------------------------------ */

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* What this client's next command may be. */
static const struct hf_resp_limits *limits_of(const struct hf_net_conn *c)
{
    const struct hf_resp_limits *limits = &c->net->config.limits;

    if (!hf_login_is_needed(&c->login)) {
        if (!c->net->leader.may_be_old || !c->net->config.is_bulk_default)
            return limits;
        /* An old leader closes the link, with the commands of all clients, when it gets a word above its own default.
         */
        c->net->lowered_limits = *limits;
        c->net->lowered_limits.bulk_bytes_max = least(limits->bulk_bytes_max, HF_NET_OLD_BULK_BYTES);
        return &c->net->lowered_limits;
    }
    c->net->lowered_limits =
        (struct hf_resp_limits){.bulk_bytes_max = least(limits->bulk_bytes_max, HF_NET_STRANGER_WORD_BYTES),
                                .query_bytes_max = limits->query_bytes_max,
                                .args_max = (uint32_t)least(limits->args_max, HF_NET_STRANGER_WORDS),
                                .inline_bytes_max = limits->inline_bytes_max,
                                .is_unauthenticated = true};
    return &c->net->lowered_limits;
}

/* ---- commands ------------------------------------------------------------------------------------ */

static bool can_take(const struct hf_net_conn *c)
{
    const struct hf_net_config *config = &c->net->config;

    if (c->net->clients->config.is_held || c->sync != NULL ||
        (hf_login_is_needed(&c->login) && hf_net_conn_unread(c) > HF_NET_STRANGER_OUTPUT_BYTES))
        return false;
    if (c->head == NULL)
        return hf_net_conn_unread(c) <= config->output_soft_bytes;
    /* Answers under way count as large as the recent ones were: a short pipeline may ask for a lot. */
    if (c->in_flight > 0 && c->in_flight * c->answer_bytes > config->output_soft_bytes)
        return false;
    return !c->waits_for_empty && !c->waits_for_exec && c->in_flight < config->pipeline_max &&
           c->in_flight_bytes < HF_NET_IN_FLIGHT_BYTES && (c->lane == NULL || !hf_lane_is_full(c->lane)) &&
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

static void refuse_open_user(struct hf_net_conn *c, struct hf_reply *reply)
{
    if (!hf_login_lacks_password(&c->login) || hf_reply_first_tag(hf_buf_slice(&reply->buf)) == HF_REPLY_ERROR)
        return;
    hf_reply_free(reply);
    hf_reply_error(reply, "NOPERM this user has no password, and such users are let in here only from the machine of "
                          "the node");
    c->client.authenticated = false;
    c->client.close_after_reply = true;
}

static void on_lane_ready(void *data)
{
    hf_net_conn_mark(data);
}

void hf_net_conn_run_local(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                           struct hf_reply *reply)
{
    struct hf_net *net = c->net;
    struct hf_local_ctx cx = {&c->client, &net->ops};
    struct hf_command_stats *stats = hf_net_command_stats(net, command);
    uint64_t started_ns = net->env->boot_ns(net->env), duration_us;

    if (command->flags & HF_CMD_FRAMING) {
        c->client.token = c->lane != NULL ? hf_lane_token(c->lane) : 0;
        c->client.is_token_unknown = c->lane != NULL && !hf_lane_is_token_known(c->lane);
    }
    command->local(&cx, args, reply);
    if (command->flags & HF_CMD_NO_AUTH)
        refuse_open_user(c, reply);
    duration_us = (net->env->boot_ns(net->env) - started_ns) / 1000;
    hf_histogram_record(stats->duration_us, duration_us);
    if (!(command->flags & HF_CMD_NO_AUTH)) /* which have passwords */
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
        hf_login_reset(&c->login);
        hf_net_multi_forget(c);
        hf_notify_reset(&c->notify);
    }
    if (!c->is_closing && (c->client.is_monitor || net->monitors != NULL))
        hf_net_monitor_update(c);
}

static void run_local(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    enum hf_client_reply_mode before = c->client.reply_mode;
    struct hf_reply reply = {{NULL, 0, 0}, false};
    bool is_muted = false;

    hf_net_conn_run_local(c, command, args, &reply);
    /* CLIENT REPLY answers (or keeps silent) by the mode it sets; an empty reply to a client that skips is a second
     * CLIENT REPLY SKIP, which counts anew. Pushes, such as those of SUBSCRIBE, are never dropped. */
    if (before == c->client.reply_mode && reply.buf.len != 0)
        is_muted = take_mute(&c->client) && hf_reply_first_tag(hf_buf_slice(&reply.buf)) != HF_REPLY_PUSH;
    hf_net_request_answer(c, &reply, c->client.protocol, is_muted);
    hf_reply_free(&reply);
}

struct hf_lane *hf_net_conn_lane(struct hf_net_conn *c)
{
    if (c->lane == NULL) {
        c->lane = hf_lane_open(c->net->dispatcher);
        hf_lane_set_ready_cb(c->lane, on_lane_ready, c);
    }
    return c->lane;
}

static void submit(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                   enum hf_read_level level, uint64_t bound_ms)
{
    struct hf_net_request *request = hf_net_request_copy(c, command, args);

    hf_net_hot_note(c->net, c->client.database, command, args);
    request->req.level = hf_net_multi_level(c, level);
    request->req.bound_ms = bound_ms;
    if (c->notify.tracker != NULL)
        request->in_flight_bytes += hf_notify_tracking_note(&c->notify, &request->reading,
                                                            request->req.context.carrier.wants_reads, command, args);
    hf_net_request_submit(c, request, take_mute(&c->client));
}

static void answer(struct hf_net_conn *c, struct hf_reply *reply)
{
    hf_net_request_answer(c, reply, c->client.protocol, take_mute(&c->client));
    hf_reply_free(reply);
}

/* HF.READ: the command inside of it, at its level. */
static void submit_inner(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    enum hf_read_level level = HF_READ_LINEARIZABLE;
    struct hf_reply error = {{NULL, 0, 0}, false};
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
    struct hf_reply reply = {{NULL, 0, 0}, false};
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
        if (c->net->monitors != NULL)
            hf_net_monitor_report(c, c->client.database, command, args);
        submit(c, row, &words, c->client.read_level, c->client.bound_ms);
    }
    hf_free(words.at);
}

static void run_special(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_reply reply = {{NULL, 0, 0}, false};
    bool is_muted = take_mute(&c->client);

    if (!hf_net_multi_run(c, command, args, is_muted, &reply))
        hf_net_request_answer(c, &reply, c->client.protocol, is_muted);
    hf_reply_free(&reply);
}

static void run_sync(struct hf_net_conn *c)
{
    struct hf_reply error = {{NULL, 0, 0}, false};

    hf_net_sync_start(c, &error);
    answer(c, &error);
}

static void run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    if (c->net->monitors != NULL) {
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
    HF_LOG_WARN("net", "connection closed: it speaks HTTP here, by mistake or to smuggle in commands",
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
    return (command->flags & HF_CMD_FRAMING) != 0 || command == c->net->sync || c->notify.awaited.link != NULL;
}

/* False: the command must wait until all earlier ones are answered. */
static bool run_command(struct hf_net_conn *c, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    struct hf_reply reply = {{NULL, 0, 0}, false};
    const struct hf_command *command;
    const char *refusal;
    bool is_sent_away;

    if (is_foreign(args->at[0])) {
        refuse_foreign(c);
        return true;
    }
    command = hf_command_resolve(args, &reply);
    is_sent_away = command != NULL && hf_net_is_sent_away(c, command, args);
    if (command != NULL && c->head != NULL &&
        (must_wait_for_answers(c, command) || is_sent_away || hf_net_multi_must_wait(c, command, args)))
        return false;
    if (command != NULL && (!c->client.is_sentinel || command->flags & HF_CMD_NO_AUTH) &&
        hf_login_must_wait(&c->login, command, args, is_sent_away)) {
        hf_net_login_ask_leader(c);
        return false;
    }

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
        answer(c, &reply);
        return true;
    }
    if ((command->flags & HF_CMD_NO_AUTH) == 0 && hf_login_is_needed(&c->login)) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, "NOAUTH Authentication required.");
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
    } else if (c->client.is_sentinel && hf_sentinel_port_answers(&net->ops, command, args, &reply)) {
        answer(c, &reply);
    } else if ((command->flags & HF_CMD_NO_AUTH) == 0 && !hf_login_may_run(&c->login, command, args, &reply)) {
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_net_multi_refused(c, command, &reply);
        answer(c, &reply);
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
        answer(c, &reply);
    } else if (command->op == HF_OP_PUBLISH && hf_is_sentinel_channel(args->at[1])) {
        /* Here too, because apply cannot refuse it below HF_LEVEL_SUBSCRIBERS. */
        hf_counter_add(hf_net_command_stats(net, command)->rejected, 1);
        hf_reply_error(&reply, HF_ERR_SENTINEL_CHANNEL);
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

static void protocol_error(struct hf_net_conn *c)
{
    struct hf_reply reply = {{NULL, 0, 0}, false};

    HF_LOG_DEBUG("net", "protocol error", "client=%" PRIu64 " addr=%s error=\"%s\"", c->client.id, c->client.addr,
                 c->parser.error);
    hf_reply_error(&reply, c->parser.error);
    if (c->parser.is_skipping) {
        c->refused_ms = c->net->env->boot_ms(c->net->env);
        hf_net_multi_refused(c, NULL, &reply);
    } else {
        hf_counter_add(c->net->protocol_errors, 1);
        c->client.close_after_reply = true;
    }
    answer(c, &reply);
}

/* The first bytes of a connection are a TLS handshake record. */
static void refuse_tls(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;
    struct hf_reply reply = {{NULL, 0, 0}, false};

    if (net->tls_logged_ms == 0 || c->active_ms - net->tls_logged_ms >= HF_NET_FOREIGN_LOG_MS) {
        HF_LOG_WARN("net", "connection closed: the client uses TLS, and this port does not", "addr=%s port=%s",
                    c->client.addr, c->client.laddr);
        net->tls_logged_ms = c->active_ms;
    }
    hf_counter_add(net->protocol_errors, 1);
    hf_reply_error(&reply, "ERR this port does not use TLS: connect without --tls");
    c->client.close_after_reply = true;
    answer(c, &reply);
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
    if (is_stopped)
        hf_stream_read_stop(c->stream);
    else
        hf_stream_read_start(c->stream);
}

/* A large command has the memory of c->in now: what follows it there is the input from here on. */
static void renew_input(struct hf_net_conn *c, size_t from)
{
    struct hf_buf given = c->in;

    c->is_input_given = false;
    c->in = hf_net_take_buf(c->net);
    hf_buf_put(&c->in, given.data + from, given.len - from);
}

/* Run what is complete in these bytes, as far as the limits allow; returns how many bytes are done with. If they are
 * those of c->in, that may be another buffer afterwards, and the number is of that one. */
static size_t take_commands(struct hf_net_conn *c, const uint8_t *bytes, size_t n)
{
    size_t at = 0, used;
    uint64_t commands = 0;
    bool must_wait = false;

    c->waits_for_empty = false;
    while (at < n && !must_wait) {
        if (is_ending(c)) {
            at = n;
            break;
        }
        if (!can_take(c)) {
            must_wait = true;
            break;
        }
        c->parser.limits = limits_of(c);
        switch (hf_resp_parse(&c->parser, hf_slice(bytes + at, n - at), &used)) {
        case HF_RESP_COMMAND:
            if (c->parser.args.n != 0) {
                if (!run_command(c, &c->parser.args)) {
                    c->waits_for_empty = must_wait = true;
                    used = 0;
                } else {
                    commands++;
                    if (c->notify.tracker != NULL)
                        hf_notify_tracking_next(&c->notify);
                }
            }
            at += used;
            if (c->is_input_given) {
                renew_input(c, at);
                bytes = c->in.data;
                n = c->in.len;
                at = 0;
            }
            continue;
        case HF_RESP_MORE:
            goto out;
        case HF_RESP_ERROR:
            protocol_error(c);
            continue;
        }
    }
out:
    if (commands != 0)
        hf_counter_add(c->net->commands, commands);
    /* Also when the input ended just here: what comes next has to wait in the socket. A client about to be closed is
     * read on, to nowhere, so that its own late bytes don't reset the connection before it sees the last answer. */
    if (is_ending(c))
        hf_net_conn_mark(c);
    set_stopped(c, !is_ending(c) && (must_wait || !can_take(c)));
    return at;
}

/* Append to c->in. While a large bulk is coming the memory doubles with what has arrived but ends at what the command
 * needs: neither a length line alone nor the last doubling costs memory for nothing. */
static void keep_input(struct hf_net_conn *c, const uint8_t *bytes, size_t n)
{
    struct hf_buf *in = &c->in;

    if (n == 0 || c->is_closing)
        return;
    if (in->data == NULL)
        *in = hf_net_take_buf(c->net);
    if (in->cap - in->len < n && c->parser.needed > in->len + n) {
        size_t cap = in->cap * 2 > in->len + n ? in->cap * 2 : in->len + n;

        in->cap = cap > c->parser.needed ? c->parser.needed : cap;
        in->data = hf_realloc(in->data, in->cap);
    }
    hf_buf_put(in, bytes, n);
}

static void drop_input(struct hf_net_conn *c, size_t n)
{
    struct hf_buf *in = &c->in;

    if (c->is_closing) /* a command of its own closed net (SHUTDOWN): all is given back already */
        return;
    if (n != 0)
        hf_buf_consume(in, n);
    if (in->len != 0) {
        if (in->cap > 4 * HF_NET_SPARE_BUF_BYTES && in->len < in->cap / 4 && c->parser.needed < in->cap / 4) {
            in->cap = in->len > HF_NET_SPARE_BUF_BYTES ? in->len : HF_NET_SPARE_BUF_BYTES;
            in->data = hf_realloc(in->data, in->cap);
        }
        return;
    }
    hf_net_give_buf(c->net, &c->in);
    /* Large commands leave large arrays behind. */
    if (!c->parser.is_skipping && (c->parser.cap > 16 || c->parser.scratch.cap > 256))
        hf_resp_parser_free(&c->parser);
}

static void count_input(struct hf_net_conn *c, size_t bytes)
{
    c->client.input_total += bytes;
    hf_counter_add(c->net->input_bytes, bytes);
}

bool hf_net_conn_take(struct hf_net_conn *c, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    struct hf_reply reply = {{NULL, 0, 0}, false};
    uint64_t bytes;

    if (is_ending(c) || c->is_stopped)
        return false;
    c->active_ms = net->env->boot_ms(net->env);
    if (c->notify.tracker != NULL)
        hf_notify_tracking_wake(net->notify, c->active_ms);
    if (!can_take(c)) {
        set_stopped(c, true);
        return false;
    }
    c->parser.limits = limits_of(c);
    if (!hf_resp_fits(&c->parser, args, &bytes)) {
        hf_reply_error(&reply, c->parser.error);
        hf_net_multi_refused(c, NULL, &reply);
        answer(c, &reply);
    } else if (run_command(c, args)) {
        hf_counter_add(net->commands, 1);
        if (c->notify.tracker != NULL)
            hf_notify_tracking_next(&c->notify);
    } else {
        c->waits_for_empty = true;
        set_stopped(c, true);
        return false;
    }
    count_input(c, bytes);
    if (is_ending(c))
        hf_net_conn_mark(c);
    return true;
}

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct hf_net_conn *c = s->data;
    struct hf_net *net = c->net;

    c->active_ms = net->env->boot_ms(net->env);
    count_input(c, n);
    hf_net_taken_look(c);
    if (c->client.input_total == n && n >= 2 && bytes[0] == 0x16 && bytes[1] == 3)
        refuse_tls(c);
    if (is_ending(c))
        return;
    if (c->notify.tracker != NULL)
        hf_notify_tracking_wake(net->notify, c->active_ms);
    if (c->is_stopped) {
        keep_input(c, bytes, n);
    } else if (c->in.len == 0) {
        size_t at = take_commands(c, bytes, n);

        keep_input(c, bytes + at, n - at);
        drop_input(c, 0);
    } else {
        keep_input(c, bytes, n);
        drop_input(c, take_commands(c, c->in.data, c->in.len));
    }
}

/* ---- output and the end -------------------------------------------------------------------------- */

void hf_net_conn_count_output(struct hf_net_conn *c, size_t bytes)
{
    c->active_ms = c->net->env->boot_ms(c->net->env);
    c->client.output_total += bytes;
    hf_counter_add(c->net->output_bytes, bytes);
}

static void write_output(struct hf_net_conn *c)
{
    if (c->out.len == 0)
        return;
    hf_net_conn_count_output(c, c->out.len);
    /* HF_E_CLOSED: on_close is on its way and ends this connection. */
    (void)hf_stream_write(c->stream, c->out.data, c->out.len);
    c->out.len = 0;
    hf_net_give_buf(c->net, &c->out);
}

/* Nothing more will be run for this client: it is closed when it has its last answer, however slowly it reads. */
static bool has_said_all(const struct hf_net_conn *c)
{
    return c->client.close_after_reply || (c->has_ended && !c->is_stopped);
}

void hf_net_conn_attend(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    unmark(c);
    /* One that sends nothing more may still read, but has most likely gone: what it waits for is not to be lost. */
    if (c->client.killed || (c->has_ended && c->lane != NULL && hf_lane_is_blocked(c->lane))) {
        hf_net_conn_close(c, false);
        return;
    }
    if (c->notify.tracker != NULL)
        hf_notify_tracking_release(&c->notify);
    if (!c->is_over_limit) {
        hf_net_requests_encode(c, false);
        write_output(c);
        c->is_over_limit = hf_net_conn_unread(c) > hf_net_conn_output_max(c);
    }
    if (c->is_over_limit) {
        HF_LOG_WARN("net", "client closed: it does not read its replies",
                    "client=%" PRIu64 " addr=%s unread_bytes=%zu limit=%" PRIu64
                    " of_all_clients=%zu last_command=%s setting=%s",
                    c->client.id, c->client.addr, hf_net_conn_unread(c), hf_net_conn_output_max(c), net->held_bytes,
                    c->client.last_command != NULL ? c->client.last_command : "none",
                    net->config.held_bytes_max != 0 && net->held_bytes > net->config.held_bytes_max
                        ? "maxmemory-clients"
                        : "client-output-buffer-limit");
        hf_counter_add(net->output_limit, 1);
        hf_net_conn_close(c, false);
        return;
    }
    if (c->sync != NULL)
        hf_net_sync_attend(c);
    /* The kernel has taken it all, and there is more: now and then in the next turn, when others were heard. */
    if (hf_net_has_answer(c) && hf_stream_queued(c->stream) < HF_NET_PART_BYTES) {
        if (++net->n_parts % HF_NET_PARTS_A_TURN != 0) {
            hf_net_conn_mark(c);
        } else {
            add_dirty(c);
            net->env->timer_start(net->env, &net->next_turn, 0);
        }
    }
    if (c->is_stopped && !c->client.close_after_reply && can_take(c))
        drop_input(c, take_commands(c, c->in.data, c->in.len));
    if (!c->is_closing && has_said_all(c)) {
        set_stopped(c, false);
        hf_net_taken_look(c);
        if (c->head == NULL && c->taken == NULL && hf_net_conn_unread(c) == 0)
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
    /* Grows with each command that begins, and with each byte that the kernel takes. */
    uint64_t progress = c->client.commands + c->client.output_total - hf_stream_queued(c->stream);

    hf_net_taken_look(c);
    look_at_unread(c, now_ms);
    if (c->sync != NULL)
        hf_net_sync_tick(c);
    /* One that is still there may wait for a slow command, such as HF.WAIT; whether one that has ended is there, nobody
     * knows. */
    if (progress != c->progress || !(c->has_ended || (c->client.close_after_reply && c->head == NULL))) {
        c->progress = progress;
        c->progress_ms = now_ms;
    }
    if (hf_login_is_overdue(&c->login, now_ms)) {
        hf_net_conn_close(c, true);
    } else if (c->has_ended && c->lane != NULL && hf_lane_query_ms(c->lane) >= HF_NET_LAST_QUERY_MS) {
        hf_net_conn_close(c, true);
    } else if (now_ms - c->progress_ms >= HF_NET_LAST_ANSWERS_MS) {
        HF_LOG_DEBUG("net", "client closed: it does not take its last answers", "client=%" PRIu64 " addr=%s",
                     c->client.id, c->client.addr);
        hf_net_conn_close(c, false);
    } else if (c->parser.is_skipping && !c->is_stopped &&
               now_ms - (c->parser.skips_line ? c->refused_ms : c->active_ms) >= HF_NET_SKIP_MS) {
        c->client.close_after_reply = true;
        hf_net_conn_mark(c);
    } else if (net->config.idle_timeout_ms != 0 && c->head == NULL && !is_streaming(c) &&
               now_ms - c->active_ms >= net->config.idle_timeout_ms) {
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
    hf_login_leave(&c->login);
    hf_notify_detach(&c->notify);
    hf_net_requests_drop(c);
    hf_net_taken_end(c, true);
    hf_net_multi_forget(c);
    if (c->prev != NULL)
        c->prev->next = c->next;
    else
        net->first = c->next;
    if (c->next != NULL)
        c->next->prev = c->prev;
    else
        net->last = c->prev;
    hf_net_give_buf(net, &c->in);
    hf_net_give_buf(net, &c->out);
    hf_resp_parser_free(&c->parser);
}

void hf_net_conn_close(struct hf_net_conn *c, bool flush)
{
    if (c->is_closing)
        return;
    if (flush) {
        hf_net_requests_encode(c, true);
        write_output(c);
    }
    leave(c);
    hf_stream_close(c->stream, flush);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_net_conn *c = s->data;
    struct hf_net *net = c->net;

    if (rc != 0 && hf_stream_unconfirmed(s) != 0)
        hf_net_taken_end(c, false);
    if (!c->is_closing)
        leave(c);
    hf_client_drop_fieldsets(&c->client);
    hf_login_free(&c->login);
    hf_free(c);
    hf_net_stream_gone(net);
}

static const struct hf_stream_events conn_events = {
    .on_data = on_data, .on_drain = on_drain, .on_close = on_close, .on_end = on_end};

struct hf_net_conn *hf_net_conn_accept(struct hf_net *net, struct hf_stream *s)
{
    struct hf_net_conn *c = hf_calloc(1, sizeof *c);

    c->net = net;
    c->stream = s;
    s->events = &conn_events;
    s->data = c;
    c->answer_bytes = net->config.output_soft_bytes / HF_NET_FIRST_COMMANDS;
    hf_resp_parser_init(&c->parser, &net->config.limits);
    c->client.protocol = 2;
    c->watch_era = 1;
    hf_login_open(&c->login, net->clients, &c->client, s);
    c->active_ms = c->progress_ms = c->client.connected_ms;
    hf_notify_attach(net->notify, &c->notify, &c->client);
    c->prev = net->last;
    if (net->last != NULL)
        net->last->next = c;
    else
        net->first = c;
    net->last = c;
    net->n_streams++;
    return c;
}
