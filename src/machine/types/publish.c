/* publish.c: PUBLISH, and the subscriber counts that it returns. A message is a log entry like any write, so every node
 * sees it at the same position among the key changes. It leaves nothing in the state.
 *
 * From HF_LEVEL_SUBSCRIBERS on, each node reports the counts of its own clients (notify/report.c). Reports belong to a
 * session and are numbered from 1, so a repeated or delayed report has no effect. Report 1 begins the session and
 * replaces all earlier counts of the node; report 0 ends the session and deletes its counts. */
#include "command/args.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/subscribers.h"
#include "types/types.h"

#include "base/util.h"
#include "command/hidden.h"
#include "command/subscription.h"

#include <stdlib.h>

/* Rows of the other kinds are those of enum hf_subscription. This one is a node's session: the name is its id, and the
 * count is the number of its last report. */
#define KIND_SESSION 3u
static_assert(HF_SUBSCRIPTION_CHANNEL == 0 && HF_SUBSCRIPTION_PATTERN == 1 && HF_SUBSCRIPTION_SHARD == 2,
              "these numbers are in the log and in the state");

/* ---- reports ------------------------------------------------------------------------------------- */

#define REPORT_HEADER_BYTES 24u

static bool read_count(struct hf_reader *in, struct hf_subscribers *row)
{
    row->kind = hf_read_u8(in);
    row->count = hf_read_u32(in);
    row->name = hf_read_slice(in);
    in->failed = in->failed || row->kind % HF_SUBSCRIBER_KINDS == KIND_SESSION || !hf_subscribers_are_valid(row);
    return !in->failed;
}

static int plan_report(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);
    struct hf_subscribers row;

    (void)hf_read_bytes(&in, REPORT_HEADER_BYTES);
    while (hf_reader_left(&in) != 0 && read_count(&in, &row))
        if (row.kind >= HF_SUBSCRIBER_KINDS)
            plan->level = HF_LEVEL_TENANTS;
    if (!hf_reader_done(&in))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

/* Returns 1 if the report is in the state, or 0 if its session has ended. */
static void apply_report(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_subscribers session = {.node = hf_read_u64(in), .kind = KIND_SESSION}, row = {.node = session.node};
    uint64_t last;

    session.name = hf_read_bytes(in, sizeof(uint64_t));
    session.count = hf_read_u64(in);
    if (in->failed)
        return;
    last = hf_store_subscribers_count(cx->store, KIND_SESSION, session.name);
    if (session.count == 0 ? last != 0 : session.count == 1 && last == 0) {
        hf_store_subscribers_drop(cx->store, session.node);
        hf_feed_reporters(cx->feed);
    }
    if (session.count == last + 1) {
        hf_store_subscribers_put(cx->store, &session);
        while (hf_reader_left(in) != 0 && read_count(in, &row))
            hf_store_subscribers_put(cx->store, &row);
    } else {
        (void)hf_read_bytes(in, hf_reader_left(in));
    }
    hf_reply_int(out, session.count != 0 && session.count <= last + 1);
}

static void put_reporter(void *data, const struct hf_subscribers *session)
{
    hf_buf_put_u64(data, session->node);
    hf_buf_put(data, session->name.ptr, session->name.len);
    hf_buf_put_u64(data, session->count);
}

static void read_reporters(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_buf all = {0};

    (void)args;
    hf_store_subscribers_visit(cx->store, KIND_SESSION, put_reporter, &all);
    hf_reply_bulk(out, hf_buf_slice(&all));
    hf_buf_free(&all);
}

const struct hf_command hf_commands_internal_publish[] = {
    {
        .name = HF_COMMAND_SUBSCRIBERS,
        .op = HF_OP_SUBSCRIBERS,
        .level = HF_LEVEL_SUBSCRIBERS,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI,
        .plan = plan_report,
        .apply = apply_report,
    },
    {
        .name = HF_COMMAND_REPORTERS,
        .level = HF_LEVEL_SUBSCRIBERS,
        .arity = 1,
        .flags = HF_CMD_READ | HF_CMD_NO_MULTI,
        .read = read_reporters,
    },
    {.name = NULL},
};

/* ---- counts -------------------------------------------------------------------------------------- */

static void collect_name(void *data, const struct hf_subscribers *row)
{
    hf_buf_put(data, &row->name, sizeof row->name);
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

void hf_subscribers_list(struct hf_store *store, enum hf_subscription kind,
                         void (*cb)(void *data, struct hf_slice name), void *data)
{
    struct hf_buf all = {0};
    struct hf_slice *names;
    size_t n;

    hf_store_subscribers_visit(store, kind, collect_name, &all);
    names = (struct hf_slice *)(void *)all.data;
    n = all.len / sizeof *names;
    if (n != 0)
        qsort(names, n, sizeof *names, compare_names);
    for (size_t i = 0; i < n; i++)
        if (i == 0 || !hf_slice_eq(names[i - 1], names[i]))
            cb(data, names[i]);
    hf_buf_free(&all);
}

struct receivers {
    struct hf_store *store;
    struct hf_slice channel;
    uint64_t n;
};

static void add_if_matching(void *data, const struct hf_subscribers *pattern)
{
    struct receivers *r = data;

    if (hf_match_counted(r->store, pattern->name, r->channel, false))
        r->n += pattern->count;
}

static uint64_t count_receivers(struct hf_store *store, struct hf_slice channel, bool is_shard)
{
    struct receivers r = {store, channel, 0};

    r.n = hf_store_subscribers_count(store, is_shard ? HF_SUBSCRIPTION_SHARD : HF_SUBSCRIPTION_CHANNEL, channel);
    if (!is_shard)
        hf_store_subscribers_visit(store, HF_SUBSCRIPTION_PATTERN, add_if_matching, &r);
    return r.n;
}

/* ---- PUBLISH ------------------------------------------------------------------------------------- */

static int plan_publish(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

/* Below HF_LEVEL_SUBSCRIBERS the result is always 0, also for a Sentinel channel, whose message the feed drops. */
static void publish(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool is_shard)
{
    struct hf_slice channel = hf_read_slice(in), message = hf_read_slice(in);

    if (!hf_reader_done(in))
        return;
    hf_feed_message(cx->feed, channel, message, is_shard);
    if (out->discard || hf_store_level(cx->store) < HF_LEVEL_SUBSCRIBERS)
        hf_reply_int(out, 0);
    else if (!is_shard && hf_is_sentinel_channel(channel))
        hf_reply_error(out, HF_ERR_SENTINEL_CHANNEL);
    else
        hf_reply_int(out, (int64_t)count_receivers(cx->store, channel, is_shard));
}

static void apply_publish(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    publish(cx, in, out, false);
}

static void apply_spublish(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    publish(cx, in, out, true);
}

#define ROW(name_, op_, apply_)                                                                                        \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = 3,                                           \
    .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_TENANT, .channels = HF_CHANNELS_ONE, .special = HF_SPECIAL_PUBLISH,   \
    .plan = plan_publish, .apply = (apply_)
#define DOC(...) HF_DOC(HF_GROUP_PUBSUB, __VA_ARGS__)

const struct hf_command hf_commands_publish[] = {
    {ROW("publish", HF_OP_PUBLISH, apply_publish),
     DOC("2.0.0", "O(N + M) for N subscribers and M patterns", "channel:string message:string",
         "Sends a message to all subscribers of a channel in the cluster and returns their number.")},
    {ROW("spublish", HF_OP_SPUBLISH, apply_spublish), .keys = HF_ONE_KEY,
     DOC("7.0.0", "O(N) for N subscribers", "shardchannel:string message:string",
         "Sends a message to all subscribers of a shard channel in the cluster and returns their number.")},
    {.name = NULL},
};
