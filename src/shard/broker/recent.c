/* recent.c: see recent.h.
 *
 *   READ _topic-changes cursors   ->   BULK: cursor, (bytes topic)...
 *
 * A cursor is u64 list, u64 position in bytes. The request has one for each shard. */
#include "broker/recent.h"

#include "base/mem.h"
#include "command/usage.h"
#include "map/map.h"
#include "route/collect.h"
#include "value/read.h"

#define COMMAND        hf_slice_str(HF_COMMAND_TOPIC_CHANGES)
#define INTERVAL_MS    2000u
#define LIST_BYTES_MAX (4u << 20)
#define CURSOR_BYTES   16u

struct hf_recent {
    const struct hf_broker_parts *parts;
    /* This shard's list. */
    struct hf_command_hook hook;
    uint64_t id;    /* 0 until another shard reads it in this term */
    uint64_t start; /* the position of `names` */
    struct hf_buf names;
    /* Those of the others. */
    struct hf_duty duty;
    hf_recent_cb *cb;
    void *data;
    bool is_leader, is_enabled;
    struct hf_collection *collection;
    uint8_t cursors[HF_SHARDS_MAX][CURSOR_BYTES];
};

/* ---- this shard's list --------------------------------------------------------------------------- */

void hf_recent_record(struct hf_recent *r, struct hf_slice topic)
{
    if (r->id == 0)
        return;
    if (r->names.len >= LIST_BYTES_MAX) {
        size_t n = r->names.len / 2;

        r->start += n;
        r->names.len -= n;
        memmove(r->names.data, r->names.data + n, r->names.len);
    }
    hf_buf_put_slice(&r->names, topic);
}

static bool on_request(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_recent *r = hook->data;
    struct hf_reader in = hf_reader(req->args.at[1]);
    struct hf_buf reply = {0};
    uint64_t id, at;

    if (!r->is_leader)
        return false;
    if (r->id == 0)
        r->id = r->parts->env->boot_ns(r->parts->env) | 1;
    (void)hf_read_bytes(&in, (size_t)hf_state_shard(r->parts->state) * CURSOR_BYTES);
    id = hf_read_u64(&in);
    at = hf_read_u64(&in) - r->start;
    hf_buf_put_u64(&reply, r->id);
    hf_buf_put_u64(&reply, r->start + r->names.len);
    if (id != r->id || at > r->names.len)
        hf_buf_put_slice(&reply, hf_slice_str(""));
    else if (at < r->names.len)
        hf_buf_put(&reply, r->names.data + at, r->names.len - at);
    req->reply.buf.len = 0;
    hf_reply_bulk(&req->reply, hf_buf_slice(&reply));
    hf_buf_free(&reply);
    return false;
}

/* ---- the lists of the others --------------------------------------------------------------------- */

static void take_reply(struct hf_recent *r, uint8_t *cursor, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(hf_value_bulk(reply));
    struct hf_slice next = hf_read_bytes(&in, CURSOR_BYTES);

    if (!in.failed) {
        memcpy(cursor, next.ptr, CURSOR_BYTES);
    } else if (hf_load_u64(cursor) != 0) {
        memset(cursor, 0, CURSOR_BYTES);
        r->cb(r->data, hf_slice_str(""));
    }
    while (!in.failed && hf_reader_left(&in) != 0)
        r->cb(r->data, hf_read_slice(&in));
}

static void on_replies(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct hf_recent *r = data;

    r->collection = NULL;
    for (uint32_t i = 0; i < n_shards; i++)
        take_reply(r, r->cursors[i], replies[i]);
    hf_duty_done(&r->duty, r->is_enabled ? INTERVAL_MS : HF_DUTY_IDLE);
}

static void run(struct hf_duty *duty)
{
    struct hf_recent *r = duty->data;
    struct hf_slice words[] = {COMMAND, hf_slice(r->cursors, sizeof r->cursors)};

    if (!r->is_enabled) {
        hf_duty_done(duty, HF_DUTY_IDLE);
        return;
    }
    r->collection = hf_collect(r->parts->router, &(struct hf_args){words, 2},
                               ~(UINT64_C(1) << hf_state_shard(r->parts->state)), HF_READ_LINEARIZABLE, on_replies, r);
}

void hf_recent_follow(struct hf_recent *r, bool is_enabled)
{
    if (is_enabled && !r->is_enabled)
        hf_duty_wake(&r->duty, 0);
    r->is_enabled = is_enabled;
}

bool hf_recent_covers(const struct hf_recent *r, uint32_t shard)
{
    return shard == hf_state_shard(r->parts->state) || hf_load_u64(r->cursors[shard]) != 0;
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct hf_recent *r = duty->data;

    r->is_leader = term != 0;
    r->is_enabled = false;
    r->id = 0;
    hf_buf_free(&r->names);
    memset(r->cursors, 0, sizeof r->cursors);
    if (r->collection == NULL)
        return;
    hf_collect_cancel(r->collection);
    r->collection = NULL;
    hf_duty_done(duty, HF_DUTY_IDLE);
}

struct hf_recent *hf_recent_open(struct hf_broker *b, hf_recent_cb *cb, void *data)
{
    struct hf_recent *r = hf_calloc(1, sizeof *r);

    r->parts = hf_broker_parts(b);
    r->cb = cb;
    r->data = data;
    r->duty = (struct hf_duty){.data = r, .kinds = "", .run = run, .on_lead = on_lead};
    r->hook = (struct hf_command_hook){
        .data = r, .command = hf_command_internal(COMMAND), .is_for_leader = true, .on_reply = on_request};
    hf_dispatcher_add_hook(r->parts->dispatcher, &r->hook);
    hf_broker_add_duty(b, &r->duty);
    return r;
}
