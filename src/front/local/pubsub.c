/* pubsub.c: the subscribe and unsubscribe commands, PUBSUB and HF.UNWATCH. The subscriptions themselves are kept by
 * notify/subscribe.c. */
#include "local/pubsub.h"

#include "command/args.h"
#include "command/rows.h"
#include "local/rows.h"
#include "store/subscribers.h"
#include "types/types.h"

#include "base/util.h"
#include "command/local_ops.h"

static const char *const words[][2] = {
    [HF_SUBSCRIPTION_CHANNEL] = {"subscribe", "unsubscribe"},
    [HF_SUBSCRIPTION_PATTERN] = {"psubscribe", "punsubscribe"},
    [HF_SUBSCRIPTION_SHARD] = {"ssubscribe", "sunsubscribe"},
};

/* As Redis counts: patterns with channels, those of shards apart. */
static void answer(struct hf_local_ctx *cx, enum hf_subscription kind, bool is_end, const struct hf_slice *name,
                   struct hf_reply *out)
{
    const uint32_t *n = cx->client->n_subscriptions;

    hf_reply_push(out, 3);
    hf_reply_bulk_str(out, words[kind][is_end]);
    if (name)
        hf_reply_bulk(out, *name);
    else
        hf_reply_null(out);
    hf_reply_int(out, kind == HF_SUBSCRIPTION_SHARD ? n[HF_SUBSCRIPTION_SHARD]
                                                    : (int64_t)n[HF_SUBSCRIPTION_CHANNEL] + n[HF_SUBSCRIPTION_PATTERN]);
}

static void subscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out,
                      enum hf_subscription kind)
{
    for (uint32_t i = 1; i < args->n; i++) {
        if (!cx->ops->subscribe(cx->ops->data, cx->client, kind, args->at[i])) {
            hf_reply_too_many_subscriptions(out, cx->client);
            return;
        }
        answer(cx, kind, false, &args->at[i], out);
    }
}

static void copy_name(void *data, struct hf_slice name)
{
    hf_buf_put_slice(data, name);
}

static void unsubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out,
                        enum hf_subscription kind)
{
    struct hf_buf names = {0};
    struct hf_reader in;

    for (uint32_t i = 1; i < args->n; i++)
        hf_buf_put_slice(&names, args->at[i]);
    if (args->n == 1)
        cx->ops->subscriptions(cx->ops->data, cx->client, kind, copy_name, &names);
    in = hf_reader(hf_buf_slice(&names));
    if (names.len == 0)
        answer(cx, kind, true, NULL, out);
    while (hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in);

        cx->ops->unsubscribe(cx->ops->data, cx->client, kind, name);
        answer(cx, kind, true, &name, out);
    }
    hf_buf_free(&names);
}

static void local_subscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    subscribe(cx, args, out, HF_SUBSCRIPTION_CHANNEL);
}

static void local_psubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    subscribe(cx, args, out, HF_SUBSCRIPTION_PATTERN);
}

static void local_ssubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    subscribe(cx, args, out, HF_SUBSCRIPTION_SHARD);
}

static void local_unsubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    unsubscribe(cx, args, out, HF_SUBSCRIPTION_CHANNEL);
}

static void local_punsubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    unsubscribe(cx, args, out, HF_SUBSCRIPTION_PATTERN);
}

static void local_sunsubscribe(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    unsubscribe(cx, args, out, HF_SUBSCRIPTION_SHARD);
}

/* Ends one, or all of the client's database. */
static void local_unwatch(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    static const enum hf_subscription kinds[] = {HF_SUBSCRIPTION_KEY, HF_SUBSCRIPTION_PREFIX};
    bool is_prefix = hf_arg_is(args, 2, "PREFIX");
    struct hf_buf names = {0};
    struct hf_reader in;
    int64_t n = 0;

    if (args->n > 2u + is_prefix) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        names.len = 0;
        cx->ops->subscriptions(cx->ops->data, cx->client, kinds[i], copy_name, &names);
        in = hf_reader(hf_buf_slice(&names));
        while (hf_reader_left(&in) != 0) {
            struct hf_slice name = hf_read_slice(&in), key = hf_slice(name.ptr + 1, name.len - 1);

            if (name.ptr[0] != cx->client->database ||
                (args->n > 1 && (is_prefix != (kinds[i] == HF_SUBSCRIPTION_PREFIX) || !hf_slice_eq(key, args->at[1]))))
                continue;
            cx->ops->unsubscribe(cx->ops->data, cx->client, kinds[i], name);
            n++;
        }
    }
    hf_buf_free(&names);
    hf_reply_int(out, n);
}

/* ---- PUBSUB -------------------------------------------------------------------------------------- */

/* PUBSUB reads the replicated counts. Where net cannot use those (hf_net_subscribers_row), it runs as a LOCAL command
 * on what this node knows. Exactly one of the two members is set. */
struct source {
    struct hf_read_ctx *read;
    struct hf_local_ctx *local;
};

struct listing {
    struct hf_reply *out;           /* NULL = only count */
    const struct hf_slice *pattern; /* NULL = all */
    struct hf_store *store;         /* NULL = the names are those of this node */
    uint32_t n;
};

static void put_name(void *arg, struct hf_slice name)
{
    struct listing *l = arg;

    if (l->pattern &&
        !(l->store ? hf_match_counted(l->store, *l->pattern, name, false) : hf_glob_match(*l->pattern, name, false)))
        return;
    if (l->out)
        hf_reply_bulk(l->out, name);
    l->n++;
}

static void list_names(struct source from, enum hf_subscription kind, struct listing *l)
{
    l->store = from.read ? from.read->store : NULL;
    if (from.read)
        hf_subscribers_list(from.read->store, kind, put_name, l);
    else
        from.local->ops->channels(from.local->ops->data, from.local->client->is_cluster, kind, put_name, l);
}

static uint64_t count(struct source from, enum hf_subscription kind, struct hf_slice name)
{
    if (from.read)
        return hf_store_subscribers_count(from.read->store, kind, name);
    return from.local->ops->subscribers(from.local->ops->data, from.local->client->is_cluster, kind, name);
}

static void reply_channels(struct source from, const struct hf_args *args, struct hf_reply *out,
                           enum hf_subscription kind)
{
    struct listing l = {.out = out, .pattern = args->n > 2 ? &args->at[2] : NULL};
    size_t start = out->buf.len, mark;

    if (args->n > 3) {
        hf_reply_error(out, "ERR wrong number of arguments for 'pubsub|channels' command");
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    list_names(from, kind, &l);
    hf_reply_end(out, mark, l.n);
    if (from.read && from.read->bytes_max != 0 && l.n > 1 && out->buf.len - start > from.read->bytes_max)
        from.read->is_too_long = true;
}

static void reply_counts(struct source from, const struct hf_args *args, struct hf_reply *out,
                         enum hf_subscription kind)
{
    hf_reply_array(out, 2 * (args->n - 2));
    for (uint32_t i = 2; i < args->n; i++) {
        hf_reply_bulk(out, args->at[i]);
        hf_reply_int(out, (int64_t)count(from, kind, args->at[i]));
    }
}

static void pubsub(struct source from, const struct hf_args *args, struct hf_reply *out)
{
    struct listing patterns = {0};

    if (hf_arg_is(args, 1, "CHANNELS")) {
        reply_channels(from, args, out, HF_SUBSCRIPTION_CHANNEL);
    } else if (hf_arg_is(args, 1, "SHARDCHANNELS")) {
        reply_channels(from, args, out, HF_SUBSCRIPTION_SHARD);
    } else if (hf_arg_is(args, 1, "NUMSUB")) {
        reply_counts(from, args, out, HF_SUBSCRIPTION_CHANNEL);
    } else if (hf_arg_is(args, 1, "SHARDNUMSUB")) {
        reply_counts(from, args, out, HF_SUBSCRIPTION_SHARD);
    } else {
        list_names(from, HF_SUBSCRIPTION_PATTERN, &patterns);
        hf_reply_int(out, patterns.n);
    }
}

static void read_pubsub(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    pubsub((struct source){.read = cx}, args, out);
}

static void local_pubsub(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    pubsub((struct source){.local = cx}, args, out);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, flags_, local_)                                                                             \
    .name = (name_), .arity = (arity_), .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_TENANT | (flags_),             \
    .local = (local_)
#define PUBSUB(name_, arity_)                                                                                          \
    .name = (name_), .arity = (arity_), .flags = HF_CMD_READ | HF_CMD_LOADING | HF_CMD_TENANT,                         \
    .level = HF_LEVEL_SUBSCRIBERS, .read = read_pubsub, .local = local_pubsub
#define LISTENS (HF_CMD_FRAMING | HF_CMD_SUBSCRIBED | HF_CMD_OWN_CONNECTION)
#define DOC(since_, complexity_, args_, summary_)                                                                      \
    .doc = {.group = HF_GROUP_PUBSUB,                                                                                  \
            .summary = (summary_),                                                                                     \
            .since = (since_),                                                                                         \
            .complexity = (complexity_),                                                                               \
            .args = (args_)}

static const struct hf_command pubsub_subcommands[] = {
    {PUBSUB("pubsub|channels", -2), DOC("2.8.0", "O(N) for N channels", "[pattern:pattern]",
                                        "Returns the channels that have subscribers in the cluster.")},
    {PUBSUB("pubsub|numsub", -2), DOC("2.8.0", "O(N) for N channels", "[channel:string...]",
                                      "Returns the number of subscribers of each channel in the cluster.")},
    {PUBSUB("pubsub|numpat", 2),
     DOC("2.8.0", "O(N) for N patterns", "", "Returns the number of patterns that have subscribers.")},
    {PUBSUB("pubsub|shardchannels", -2), DOC("7.0.0", "O(N) for N channels", "[pattern:pattern]",
                                             "Returns the shard channels that have subscribers in the cluster.")},
    {PUBSUB("pubsub|shardnumsub", -2), DOC("7.0.0", "O(N) for N channels", "[shardchannel:string...]",
                                           "Returns the number of subscribers of each shard channel in the cluster.")},
    HF_ROW_HELP("pubsub", HF_GROUP_PUBSUB),
    {.name = NULL},
};

const struct hf_command hf_commands_pubsub[] = {
    {ROW("subscribe", -2, LISTENS, local_subscribe), .channels = HF_CHANNELS_ALL,
     DOC("2.0.0", "O(N) for N channels", "channel:string...", "Subscribes to channels.")},
    {ROW("unsubscribe", -1, LISTENS, local_unsubscribe), .channels = HF_CHANNELS_LEFT,
     DOC("2.0.0", "O(N) for N channels", "[channel:string...]", "Unsubscribes from the given channels, or from all.")},
    {ROW("psubscribe", -2, LISTENS, local_psubscribe), .channels = HF_CHANNELS_PATTERNS,
     DOC("2.0.0", "O(N) for N patterns", "pattern:pattern...",
         "Subscribes to all channels that match one of the patterns.")},
    {ROW("punsubscribe", -1, LISTENS, local_punsubscribe), .channels = HF_CHANNELS_LEFT,
     DOC("2.0.0", "O(N) for N patterns", "[pattern:pattern...]", "Unsubscribes from the given patterns, or from all.")},
    {ROW("ssubscribe", -2, LISTENS, local_ssubscribe), .channels = HF_CHANNELS_ALL, .keys = HF_ALL_KEYS,
     DOC("7.0.0", "O(N) for N channels", "shardchannel:string...", "Subscribes to shard channels.")},
    {ROW("sunsubscribe", -1, LISTENS, local_sunsubscribe), .channels = HF_CHANNELS_LEFT, .keys = HF_ALL_KEYS,
     DOC("7.0.0", "O(N) for N channels", "[shardchannel:string...]",
         "Unsubscribes from the given shard channels, or from all.")},
    {.name = "pubsub",
     .arity = -2,
     .subcommands = pubsub_subcommands,
     DOC("2.8.0", "Depends on the subcommand", "", "Inspects subscriptions.")},
    {.name = NULL},
};

const struct hf_command hf_commands_unwatch[] = {
    {ROW("hf.unwatch", -1, LISTENS, local_unwatch),
     .doc = {.group = HF_GROUP_HOLDFAST,
             .summary = "Ends one HF.WATCH, or all watches of this connection in the selected database. Returns the "
                        "number of watches ended.",
             .since = "0.2.0",
             .complexity = "O(N) for N keys and prefixes that the connection watches",
             .args = "[name:key [PREFIX]]"}},
    {.name = NULL},
};
