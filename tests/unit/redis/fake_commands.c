/* fake_commands.c: a command table for the tests of the Redis front, with one row for each way in which it handles
 * commands. */
#include "command/redis.h"
#include "fake.h"
#include "local/client.h"

#include "base/util.h"
#include "command/carrier.h"
#include "command/hidden.h"
#include "command/local_ops.h"
#include "command/metrics.h"
#include "sql/audit.h"
#include "sql/pages.h"
#include "sql/sql.h"

#include <stdio.h>
#include <stdlib.h>

static enum hf_read_level level_of(struct hf_slice word)
{
    if (hf_slice_is(word, "session"))
        return HF_READ_SESSION;
    if (hf_slice_is(word, "bounded"))
        return HF_READ_BOUNDED;
    return hf_slice_is(word, "eventual") ? HF_READ_EVENTUAL : HF_READ_LINEARIZABLE;
}

static void local_ping(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_status(out, "PONG");
}

static void local_echo(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    hf_reply_bulk(out, args->at[1]);
}

static void local_nil(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_null(out);
}

static void local_hello(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    cx->client->protocol = hf_slice_is(args->at[1], "3") ? 3 : 2;
    hf_reply_map(out, 1);
    hf_reply_bulk_str(out, "proto");
    hf_reply_int(out, cx->client->protocol);
}

static void local_quit(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->close_after_reply = true;
    hf_reply_ok(out);
}

static void local_auth(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->authenticated = true;
    hf_reply_ok(out);
}

/* REPLY ON|OFF|SKIP: what CLIENT REPLY does. */
static void local_reply(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    if (hf_slice_is(args->at[1], "on")) {
        cx->client->reply_mode = HF_CLIENT_REPLY_ON;
        hf_reply_ok(out);
    } else if (hf_slice_is(args->at[1], "off")) {
        cx->client->reply_mode = HF_CLIENT_REPLY_OFF;
    } else if (cx->client->reply_mode != HF_CLIENT_REPLY_OFF) {
        cx->client->reply_mode = HF_CLIENT_REPLY_SKIP;
    }
}

struct kill {
    struct hf_client *self;
    int64_t id, n;
};

static bool kill_client(void *arg, struct hf_client *client)
{
    struct kill *k = arg;

    if ((int64_t)client->id != k->id)
        return true;
    if (client == k->self)
        client->close_after_reply = true;
    else
        client->killed = true;
    k->n++;
    return false;
}

/* KILL id: the number of clients killed. */
static void local_kill(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct kill k = {cx->client, 0, 0};

    if (hf_parse_int64(args->at[1], &k.id))
        cx->ops->clients(cx->ops->data, kill_client, &k);
    hf_reply_int(out, k.n);
}

static void local_shutdown(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    (void)out;
    cx->ops->shutdown(cx->ops->data);
}

static void local_reset(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->protocol = 2;
    hf_reply_status(out, "RESET");
}

/* LEVEL linearizable|session|bounded|eventual ms: what HF.CONSISTENCY does. */
static void local_level(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t ms = 0;

    cx->client->read_level = level_of(args->at[1]);
    cx->client->bound_ms = hf_parse_int64(args->at[2], &ms) ? (uint64_t)ms : 0;
    hf_reply_ok(out);
}

/* TOKENS: from now on with attributes. */
static void local_tokens(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->wants_tokens = true;
    hf_reply_int(out, (int64_t)cx->client->token);
}

/* SHOW: what CLIENT LIST tells about transactions. */
static void local_show(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_client *c = cx->client;
    struct hf_buf text = {NULL, 0, 0};

    (void)args;
    hf_buf_printf(&text, "%c multi=%u watch=%u mem=%d", c->is_in_multi ? 'x' : 'N', c->n_queued, c->n_watched,
                  c->multi_bytes != 0);
    hf_reply_bulk(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

/* TRACK modes [client [prefix...]]: what CLIENT TRACKING does; modes are the first letters of its options, "-" ends it.
 */
static void local_track(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    static const char letters[] = "onbiOl"; /* on, nothing else; BCAST, OPTIN, OPTOUT, NOLOOP */
    static const uint32_t flags[] = {
        0, 0, HF_TRACKING_BCAST, HF_TRACKING_OPTIN, HF_TRACKING_OPTOUT, HF_TRACKING_NOLOOP};
    struct hf_tracking how = {0};
    struct hf_args prefixes = {args->at + 3, args->n > 3 ? args->n - 3 : 0};
    int64_t id = 0;

    for (size_t i = 0; i < args->at[1].len; i++) {
        const char *at = strchr(letters, args->at[1].ptr[i]);

        how.flags |= at ? HF_TRACKING_ON | flags[at - letters] : 0;
    }
    if (args->n > 2 && hf_parse_int64(args->at[2], &id))
        how.redirect = (uint64_t)id;
    cx->ops->track(cx->ops->data, cx->client, &how, &prefixes);
    hf_reply_ok(out);
}

/* SUBSCRIBE channel */
static void local_subscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_bool(out, cx->ops->subscribe(cx->ops->data, cx->client, HF_SUBSCRIPTION_CHANNEL, args->at[1]));
}

/* CACHING: the next command is an exception. */
static void local_caching(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->tracking.flags |= HF_TRACKING_CACHING;
    hf_reply_ok(out);
}

#define SPECIAL(name_, arity_, special_) {.name = name_, .arity = arity_, .special = special_}
#define LOCAL(name_, arity_, flags_, fn) {.name = name_, .arity = arity_, .flags = HF_CMD_LOCAL | (flags_), .local = fn}

static struct hf_command rows[] = {
    LOCAL("ping", 1, 0, local_ping),
    LOCAL("echo", 2, 0, local_echo),
    LOCAL("nil", 1, 0, local_nil),
    LOCAL("hello", 2, HF_CMD_FRAMING | HF_CMD_NO_AUTH, local_hello),
    {.name = "quit",
     .arity = 1,
     .flags = HF_CMD_LOCAL | HF_CMD_NO_AUTH,
     .local = local_quit,
     .special = HF_SPECIAL_QUIT},
    {.name = "reset",
     .arity = 1,
     .flags = HF_CMD_LOCAL | HF_CMD_NO_AUTH | HF_CMD_FRAMING,
     .local = local_reset,
     .special = HF_SPECIAL_RESET},
    LOCAL("level", 3, 0, local_level),
    LOCAL("tokens", 1, HF_CMD_FRAMING, local_tokens),
    LOCAL("show", 1, 0, local_show),
    SPECIAL("multi", 1, HF_SPECIAL_MULTI),
    SPECIAL("exec", 1, HF_SPECIAL_EXEC),
    SPECIAL("discard", 1, HF_SPECIAL_DISCARD),
    SPECIAL("watch", -2, HF_SPECIAL_WATCH),
    SPECIAL("unwatch", 1, HF_SPECIAL_UNWATCH),
    {.name = "read", .arity = -3, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .special = HF_SPECIAL_READ},
    {.name = "wait", .arity = 2, .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI, .special = HF_SPECIAL_WAIT},
    LOCAL("auth", 2, HF_CMD_NO_AUTH, local_auth),
    LOCAL("reply", 2, 0, local_reply),
    LOCAL("kill", 2, 0, local_kill),
    LOCAL("shutdown", 1, 0, local_shutdown),
    LOCAL("track", -2, 0, local_track),
    LOCAL("client|caching", 1, 0, local_caching),
    LOCAL("subscribe", 2, HF_CMD_SUBSCRIBED, local_subscribe),
    {.name = "get", .arity = 2, .flags = HF_CMD_READ, .keys = {1, 1, 1, 0, 0, 0}},
    {.name = "mget", .arity = -2, .flags = HF_CMD_READ, .keys = {1, -1, 1, 0, 0, 0}},
    {.name = "big", .arity = 2, .flags = HF_CMD_READ},
    {.name = "set", .arity = 3, .flags = HF_CMD_WRITE, .keys = {1, 1, 1, 0, 0, 0}},
    {.name = "slots", .arity = 1, .flags = HF_CMD_LOCAL | HF_CMD_CLUSTER, .local = local_ping},
    {.name = "take", .arity = 2, .flags = HF_CMD_WRITE},
    {.name = "hf.watch",
     .arity = -2,
     .flags = HF_CMD_READ | HF_CMD_FRAMING | HF_CMD_SUBSCRIBED,
     .special = HF_SPECIAL_LISTEN},
};

#define N_ROWS ((uint16_t)(sizeof rows / sizeof *rows))

static struct hf_command internal[] = {
    {.name = HF_COMMAND_EXEC, .arity = -2, .flags = HF_CMD_WRITE, .id = UINT16_MAX},
    {.name = HF_COMMAND_IN, .arity = -3, .flags = HF_CMD_WRITE, .id = UINT16_MAX},
    {.name = HF_COMMAND_VERSIONS, .arity = -2, .flags = HF_CMD_READ, .id = UINT16_MAX},
};

static int64_t number_at(const struct hf_args *args, uint32_t i)
{
    int64_t n = -1;

    if (i >= args->n || !hf_parse_int64(args->at[i], &n))
        abort();
    return n;
}

static void run_exec(const struct fake *f, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n = number_at(args, 1);
    uint32_t at = 2, n_replies = 0;
    bool is_unchanged = true;
    size_t mark;

    for (; n != 0; n--, at += 2)
        is_unchanged &= (uint64_t)number_at(args, at + 1) == f->version;
    if (!is_unchanged) {
        hf_reply_null_array(out);
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    while (at < args->n) {
        struct hf_args inner = {args->at + at + 1, (uint32_t)number_at(args, at)};

        at += 1 + inner.n;
        if (f->loses_answers && at == args->n)
            break;
        fake_run_command(f, &inner, out);
        n_replies++;
    }
    hf_reply_end(out, mark, n_replies);
}

/* GET key: "v:key", or nothing for a key that begins with "no". BIG n: n bytes. SET key value:
 * OK. HF.WATCH name [PREFIX] [FROM index]: the index, or that of the feed. */
void fake_run_command(const struct fake *f, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_buf text = {NULL, 0, 0};
    int64_t n;

    if (hf_slice_is(args->at[0], HF_COMMAND_IN)) {
        fake_run_command(f, &(struct hf_args){args->at + 2, args->n - 2}, out);
    } else if (hf_slice_is(args->at[0], "hf.watch")) {
        hf_reply_int(out, args->n > 3 ? number_at(args, args->n - 1) : (int64_t)f->fed);
    } else if (hf_slice_is(args->at[0], "set") || hf_slice_is(args->at[0], "wait")) {
        hf_reply_ok(out);
    } else if (hf_slice_is(args->at[0], HF_COMMAND_EXEC)) {
        run_exec(f, args, out);
    } else if (hf_slice_is(args->at[0], HF_COMMAND_VERSIONS)) {
        hf_reply_array(out, args->n - 1 - f->loses_answers);
        for (uint32_t i = 1; i < args->n - f->loses_answers; i++)
            hf_reply_int(out, (int64_t)f->version);
    } else if (hf_slice_is(args->at[0], "big") && hf_parse_int64(args->at[1], &n)) {
        memset(hf_buf_reserve(&text, (size_t)n), 'x', (size_t)n);
        hf_reply_bulk(out, hf_slice(text.data, (size_t)n));
    } else if (args->at[1].len >= 2 && memcmp(args->at[1].ptr, "no", 2) == 0) {
        hf_reply_null(out);
    } else {
        hf_buf_printf(&text, "v:%.*s", (int)args->at[1].len, (const char *)args->at[1].ptr);
        hf_reply_bulk(out, hf_buf_slice(&text));
    }
    hf_buf_free(&text);
}

const struct hf_command *hf_command_internal(struct hf_slice name)
{
    for (size_t i = 0; i < sizeof internal / sizeof *internal; i++)
        if (hf_slice_is(name, internal[i].name))
            return &internal[i];
    return NULL;
}

bool hf_command_has_keys(const struct hf_command *cmd)
{
    return cmd->keys.first != 0;
}

bool hf_command_may_queue(const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *err)
{
    (void)args;
    if ((cmd->flags & (HF_CMD_NO_MULTI | HF_CMD_FRAMING)) == 0)
        return true;
    hf_reply_errorf(err, "ERR '%s' can not be used inside a transaction", cmd->name);
    return false;
}

/* READ level [ms] command... */
int hf_command_unwrap_read(const struct hf_args *args, enum hf_read_level *level, uint64_t *bound_ms,
                           const struct hf_command **inner, uint32_t *skip, struct hf_reply *err)
{
    struct hf_args words;

    *level = level_of(args->at[1]);
    *skip = *level == HF_READ_BOUNDED ? 3 : 2;
    if (*level == HF_READ_BOUNDED)
        *bound_ms = (uint64_t)number_at(args, 2);
    words = (struct hf_args){args->at + *skip, args->n - *skip};
    *inner = hf_command_resolve(&words, err);
    if (*inner != NULL && ((*inner)->flags & HF_CMD_READ) == 0) {
        hf_reply_error(err, "ERR not a read");
        return -1;
    }
    return *inner != NULL ? 0 : -1;
}

const struct hf_command *hf_command_find(struct hf_slice name)
{
    for (uint16_t i = 0; i < N_ROWS; i++) {
        rows[i].id = i;
        if (hf_slice_is(name, rows[i].name))
            return &rows[i];
    }
    return NULL;
}

const struct hf_command *hf_command_resolve(const struct hf_args *args, struct hf_reply *err)
{
    const struct hf_command *command = hf_command_find(args->at[0]);

    if (command == NULL)
        hf_reply_error(err, "ERR unknown command");
    else if (command->arity > 0 ? args->n != (uint32_t)command->arity : args->n < (uint32_t)-command->arity)
        hf_reply_errorf(err, "ERR wrong number of arguments for '%s' command", command->name);
    else
        return command;
    return NULL;
}

void hf_redis_add_alternative(const struct hf_args *args, struct hf_reply *error)
{
    (void)args;
    (void)error;
}

unsigned hf_command_access(const struct hf_command *cmd, const struct hf_args *args, uint32_t n)
{
    (void)args;
    (void)n;
    return cmd->flags & HF_CMD_WRITE ? HF_ACCESS_WRITE : HF_ACCESS_READ;
}

bool hf_command_next_key(const struct hf_command *cmd, const struct hf_args *args, uint32_t *at)
{
    return cmd->keys.first != 0 && ++*at < args->n;
}

uint16_t hf_command_count(void)
{
    return N_ROWS;
}

struct hf_command_stats hf_command_stats(struct hf_stats *st, uint16_t id)
{
    struct hf_command_stats s;
    char label[64];

    snprintf(label, sizeof label, "cmd=\"%s\"", rows[id].name);
    s.calls = hf_stats_counter(st, "command_calls_total", label, "");
    s.rejected = hf_stats_counter(st, "command_rejected_total", label, "");
    s.failed = hf_stats_counter(st, "command_failed_total", label, "");
    s.duration_us = hf_stats_histogram(st, "command_duration_us", label, "");
    return s;
}

/* ---- fieldsets: none here -------------------------------------------------------------------------- */

bool hf_client_import(struct hf_client *client, const struct hf_args *args, struct hf_args *words, struct hf_reply *err)
{
    (void)client;
    (void)args;
    (void)words;
    hf_reply_error(err, "ERR no such fieldset");
    return false;
}

uint32_t hf_client_drop_fieldsets(struct hf_client *client)
{
    (void)client;
    return 0;
}

/* This table has no SQL commands. */
struct hf_slice hf_sql_database_name(const struct hf_args *args)
{
    return args->at[0];
}

const char *hf_sql_pages_parse(const struct hf_args *args, struct hf_sql_pages_request *out)
{
    (void)args;
    (void)out;
    return "ERR";
}

bool hf_sql_request(const struct hf_args *args, struct hf_buf *scratch, struct hf_slice *out, struct hf_reply *err)
{
    (void)args;
    (void)scratch;
    (void)out;
    (void)err;
    return false;
}

/* The table has no SQL commands. */
void hf_sql_audit(const struct hf_audit_event *event, const struct hf_command *command, const struct hf_args *args,
                  struct hf_slice answer)
{
    (void)event, (void)command, (void)args, (void)answer;
}
