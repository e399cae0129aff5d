/* observe.c: the monitoring commands HF.HISTORY (recent samples of metrics), HF.HOTKEYS (the most used keys) and
 * HF.NODE (queries another node). The server and the Redis front supply the figures; dispatch contacts the other
 * nodes. */
#include "command/args.h"
#include "command/local_ops.h"
#include "command/usage.h"
#include "local/rows.h"

#define HISTORY_SECONDS_MAX 3600
#define HOT_KEYS            10
#define LARGEST             10
#define LARGEST_MAX         1000
#define HOT_KEYS_MAX        100

static void local_history(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t seconds = HISTORY_SECONDS_MAX;

    if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'hf.history' command");
    else if (args->n == 2 && (!hf_arg_int64(args, 1, &seconds) || seconds < 0))
        hf_reply_error(out, "ERR seconds is not an integer or out of range");
    else
        cx->ops->history(cx->ops->data, (uint32_t)(seconds < HISTORY_SECONDS_MAX ? seconds : HISTORY_SECONDS_MAX), out);
}

static void local_hot_keys(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n = HOT_KEYS;

    if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'hf.hotkeys' command");
    else if (args->n == 2 && (!hf_arg_int64(args, 1, &n) || n < 0))
        hf_reply_error(out, "ERR count is not an integer or out of range");
    else
        cx->ops->hot_keys(cx->ops->data, (uint32_t)(n < HOT_KEYS_MAX ? n : HOT_KEYS_MAX), out);
}

/* shard/quota replaces the count with the reply. */
static void read_space(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n = LARGEST;

    (void)cx;
    if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'hf.space' command");
    else if (args->n == 2 && (!hf_arg_int64(args, 1, &n) || n < 0 || n > LARGEST_MAX))
        hf_reply_errorf(out, "ERR count must be from 0 to %d", LARGEST_MAX);
    else
        hf_reply_int(out, n);
}

/* Dispatch takes it out before this could run. */
static void read_node(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_error(out, "ERR HF.NODE cannot be used here");
}

/* So that the rights to the command are looked at before it leaves. */
static void visit_node(const struct hf_args *args, const struct hf_inside *inside)
{
    if (inside->on_command && args->n > 2)
        (void)inside->on_command(inside->data, &(struct hf_args){.at = args->at + 2, .n = args->n - 2});
}

const struct hf_command hf_commands_observe[] = {
    {
        .name = "hf.node",
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI | HF_CMD_LOADING,
        .special = HF_SPECIAL_NODE,
        .read = read_node,
        .visit = visit_node,
        .doc =
            {.group = HF_GROUP_HOLDFAST,
             .summary =
                 "Runs a status command on another node (name or id) with the permissions of the current user: INFO, "
                 "CONFIG GET, SLOWLOG GET, CLIENT LIST, HF.HISTORY, HF.HOTKEYS and others that change nothing.",
             .since = "0.2.0",
             .complexity = "Depends on the command",
             .args = "node:string command:string [arg:string...]"},
    },
    {
        .name = "hf.history",
        .categories = HF_CATEGORY_DANGEROUS,
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_OF_NODE,
        .local = local_history,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns this node's metrics for the last hour or the given number of seconds, one row per "
                           "ten seconds: commands and errors per second, clients, bytes, lag, clock, and the latency "
                           "of each stage in microseconds. A value that was not measured is nil.",
                .since = "0.2.0",
                .complexity = "O(N) with N the number of rows",
                .args = "[seconds:integer]"},
    },
    {
        .name = "hf.hotkeys",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_OF_NODE,
        .local = local_hot_keys,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns the keys that clients of this node have used most in the last minute, ten by "
                           "default, with their estimated reads and writes per second.",
                .since = "0.2.0",
                .complexity = "O(N log N) with N the number of counted keys, a few hundred",
                .args = "[count:integer]"},
    },
    {
        .name = "hf.space",
        .arity = -1,
        .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI,
        .read = read_space,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map of the bytes that keys, topics, tables and the journal use in one copy, the "
                           "largest topics, tables and SQL databases that the user may read (ten by default), and the "
                           "reasons for which writes are refused.",
                .since = "0.4.0",
                .complexity = "O(N) with N the number of topics and tables",
                .args = "[count:integer]"},
    },
    {.name = NULL},
};

static void read_for_hook(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    (void)args;
    hf_reply_null(out);
}

/* The group lets them have a hook. */
const struct hf_command hf_commands_observe_internal[] = {
    {.name = HF_COMMAND_RATES, .arity = 2, .flags = HF_CMD_READ, .read = read_for_hook, .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_SIZES, .arity = 2, .flags = HF_CMD_READ, .read = read_for_hook, .doc.group = HF_GROUP_TOPIC},
    {.name = HF_COMMAND_USAGE, .arity = 1, .flags = HF_CMD_READ, .read = read_for_hook, .doc.group = HF_GROUP_TOPIC},
    {.name = NULL},
};
