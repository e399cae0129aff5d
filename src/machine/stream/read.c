/* read.c: XREADGROUP: reads entries that are new to the group, or the consumer's own pending entries. */
#include "stream/stream.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "stream/rows.h"
#include "types/collection.h"

#include "base/mem.h"
#include "base/util.h"

#include <stdlib.h>

/* ---- XREADGROUP ---------------------------------------------------------------------------------- */

static int plan_xreadgroup(struct hf_plan *plan, const struct hf_args *args)
{
    struct stream_options o;

    if (!stream_read_options(args, true, &o, &plan->refusal))
        return HF_E_INVALID;
    hf_buf_put_u8(&plan->payload, o.is_not_pending);
    hf_plan_put_int64(plan, o.count == UINT64_MAX ? -1 : (int64_t)o.count);
    hf_plan_put_int64(plan, o.claim_ms);
    hf_plan_put_bytes(plan, args->at[o.group]);
    hf_plan_put_bytes(plan, args->at[o.group + 1]);
    hf_buf_put_u32(&plan->payload, o.n);
    for (uint32_t i = 0; i < o.n; i++) {
        struct hf_slice text = args->at[o.first + o.n + i];
        bool is_new = text.len == 1 && text.ptr[0] == '>';
        struct stream_id id = {0, 0};

        if (text.len == 1 && (text.ptr[0] == '$' || text.ptr[0] == '+')) {
            hf_reply_errorf(
                &plan->refusal,
                "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read the history of "
                "this consumer by specifying a proper ID, or use the > ID to get new messages. The %c ID "
                "would just return an empty result set.",
                text.ptr[0], text.ptr[0]);
            return HF_E_INVALID;
        }
        if (!is_new && !stream_parse_id(text, 0, &id))
            return hf_plan_refuse(plan, STREAM_ERR_ID);
        hf_buf_put_u8(&plan->payload, is_new);
        hf_plan_put_bytes(plan, args->at[o.first + i]);
        stream_put_id(&plan->payload, id);
    }
    return 0;
}

/* What one call of XREADGROUP gives away. */
struct delivery {
    struct hf_reply *out;
    uint64_t count, bytes; /* the latter bounds the reply, and is the same on every node */
    uint64_t bytes_max;
    int64_t claim_ms;
    bool is_not_pending;
    uint32_t n;
    struct hf_buf ids;
};

/* With CLAIM an entry has two more values: how long it was idle, and how often it was delivered before. */
static void reply_delivered(struct delivery *d, const struct stream_entry *entry, int64_t idle_ms, uint64_t count)
{
    hf_reply_array(d->out, d->claim_ms >= 0 ? 4 : 2);
    stream_reply_id(d->out, entry->id);
    stream_reply_fields(d->out, entry->fields);
    if (d->claim_ms >= 0) {
        hf_reply_int(d->out, idle_ms);
        hf_reply_int(d->out, (int64_t)count);
    }
    d->bytes += entry->fields.len;
    d->n++;
}

static bool deliver_new(void *data, const struct stream_entry *entry)
{
    struct delivery *d = data;

    reply_delivered(d, entry, 0, 0);
    stream_put_id(&d->ids, entry->id);
    return d->bytes < d->bytes_max;
}

static bool has_deleted_behind(const struct stream *st, struct stream_id id)
{
    return (st->facts.deleted.ms != 0 || st->facts.deleted.seq != 0) && stream_id_cmp(st->facts.deleted, id) >= 0;
}

/* The group has come to this entry. */
static void go_on_to(struct stream_handing *h, struct stream_id id, struct stream_id first)
{
    struct stream_group *g = &h->group;

    if (g->read != STREAM_READ_IS_UNKNOWN && stream_id_cmp(g->last, first) >= 0 && !has_deleted_behind(h->st, g->last))
        g->read++;
    else
        g->read = stream_added_upto(h->st, id);
    g->last = id;
}

void stream_advance_group(struct stream_handing *h, struct stream_id id)
{
    struct stream_id after = h->group.last;
    struct stream_entry entry;

    if (stream_id_next(&after) && stream_has(h->st, id) && stream_rank(h->st, after) == stream_rank(h->st, id) &&
        stream_entry_at(h->st, 0, &entry))
        go_on_to(h, id, entry.id);
    h->group.last = id;
}

static void read_new(struct stream_handing *h, struct delivery *d)
{
    struct stream_id after = h->group.last, first = {0, 0};
    struct stream_entry entry;
    uint64_t from, left = d->count - d->n;

    if (d->n >= d->count || stream_is_reply_full(h->st, d->bytes) || !stream_id_next(&after))
        return;
    from = stream_rank(h->st, after);
    if (stream_entry_at(h->st, 0, &entry))
        first = entry.id;
    if (from >= stream_length(h->st))
        return;
    if (left > HF_ITEMS_WORK_MAX)
        left = HF_ITEMS_WORK_MAX;
    stream_walk(h->st, from, left, false, deliver_new, d);
    for (size_t at = 0; at < d->ids.len; at += STREAM_ID_BYTES) {
        struct stream_pending pending = {
            .id = stream_load_id(d->ids.data + at), .delivered_ms = h->st->now_ms, .count = 1};

        if (!d->is_not_pending)
            stream_hand_over(h, &pending);
        go_on_to(h, pending.id, first);
    }
    h->consumer.active_ms = h->st->now_ms;
}

static int compare_delivered(const void *a, const void *b)
{
    const struct stream_pending *x = a, *y = b;

    if (x->delivered_ms != y->delivered_ms)
        return x->delivered_ms < y->delivered_ms ? -1 : 1;
    return stream_id_cmp(x->id, y->id);
}

/* The order of the index by time. */
static int compare_released_first(const void *a, const void *b)
{
    const struct stream_pending *x = a, *y = b;

    return x->is_released != y->is_released ? y->is_released - x->is_released : compare_delivered(a, b);
}

struct search {
    int64_t until_ms; /* those that were delivered up to then */
    struct stream_pendings *out;
};

static bool keep_idle(void *data, const struct stream_pending *pending, struct hf_slice owner)
{
    const struct search *s = data;

    (void)owner;
    if (pending->is_released || pending->delivered_ms <= s->until_ms)
        stream_keep_pending(s->out, pending);
    return true;
}

static bool keep_while_idle(void *data, const struct stream_pending *pending, struct hf_slice owner)
{
    const struct search *s = data;
    uint64_t n = s->out->n;

    return keep_idle(data, pending, owner) && s->out->n != n;
}

/* Pending entries that are idle for so long, the longest first. It may omit those after the first n that are still in
 * the stream. */
static void find_idle(const struct stream_handing *h, int64_t idle_ms, uint64_t n, struct stream_pendings *out)
{
    struct search s = {.until_ms = h->st->now_ms - idle_ms, .out = out};

    while (n != 0 && out->n < HF_ITEMS_WORK_MAX) {
        uint64_t from = out->n;

        stream_walk_by_time(h->st, &h->group, from, hf_min_u64(n, HF_ITEMS_WORK_MAX - from), keep_while_idle, &s);
        if (out->n - from < n)
            break;
        for (; from < out->n; from++)
            n -= stream_has(h->st, out->at[from].id);
    }
    stream_walk_untimed(h->st, &h->group, keep_idle, &s);
    if (out->n != 0)
        qsort(out->at, out->n, sizeof out->at[0],
              hf_store_level(h->st->store) >= HF_LEVEL_PENDING ? compare_released_first : compare_delivered);
}

static void read_idle(struct stream_handing *h, struct delivery *d)
{
    struct stream_pendings idle = {0};

    find_idle(h, d->claim_ms, d->count, &idle);
    for (uint64_t i = 0; i < idle.n && d->n < d->count && d->bytes < d->bytes_max; i++) {
        struct stream_pending *p = &idle.at[i];
        struct stream_entry entry;

        if (!stream_find_entry(h->st, p->id, &entry)) {
            stream_forget(h, p->id);
            continue;
        }
        reply_delivered(d, &entry, h->st->now_ms - p->delivered_ms, p->count);
        p->delivered_ms = h->st->now_ms;
        p->is_released = false;
        p->count = stream_one_more(p->count);
        stream_hand_over(h, p);
    }
    hf_free(idle.at);
}

/* What the consumer was given before and has not acknowledged. */
static void read_history(struct stream_handing *h, struct delivery *d, struct stream_id after)
{
    struct stream_pendings owned = {0};

    stream_find_owned(h->st, &h->group, h->who, h->consumer.n_pending, after, d->count, &owned);
    for (uint64_t i = 0; i < owned.n && d->bytes < d->bytes_max; i++) {
        struct stream_pending *p = &owned.at[i];
        struct stream_entry entry;

        if (stream_find_entry(h->st, p->id, &entry)) {
            d->claim_ms = -1;
            reply_delivered(d, &entry, 0, 0);
            p->delivered_ms = h->st->now_ms;
            p->count = stream_one_more(p->count);
            stream_save_pending(h->st, &h->group, p, h->who);
        } else {
            hf_reply_array(d->out, 2);
            stream_reply_id(d->out, p->id);
            hf_reply_null_array(d->out);
            d->n++;
        }
    }
    hf_free(owned.at);
}

/* One stream; its reply, if there is any, is a row of the table. */
static bool read_stream(struct stream_handing *h, struct delivery *d, bool is_new, struct stream_id after)
{
    struct hf_reply *out = d->out;
    int64_t claim_ms = d->claim_ms;
    size_t start = out->buf.len, mark;
    bool is_shown;

    hf_reply_row(out);
    hf_reply_bulk(out, h->st->key);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    d->bytes_max = stream_reply_bytes_max(h->st);
    d->n = 0;
    d->ids.len = 0;
    if (!is_new)
        read_history(h, d, after);
    if (is_new && d->claim_ms >= 0)
        read_idle(h, d);
    if (is_new)
        read_new(h, d);
    is_shown = !is_new || d->n != 0;
    if (is_shown && !d->is_not_pending)
        stream_extend_index(h->st, &h->group, STREAM_BY_OWNER, d->n);
    if (claim_ms >= 0)
        stream_extend_index(h->st, &h->group, STREAM_BY_TIME, d->n);
    stream_end_handing(h);
    hf_reply_end(out, mark, d->n);
    if (!is_shown)
        out->buf.len = start;
    d->claim_ms = claim_ms;
    return is_shown;
}

/* All streams have the group? Else nothing is read. */
static bool may_read(struct hf_apply_ctx *cx, struct hf_reader keys, uint32_t n, struct hf_slice group,
                     struct hf_reply *out)
{
    for (uint32_t i = 0; i < n; i++) {
        struct stream_group found;
        struct hf_slice key;
        struct stream st;

        (void)hf_read_u8(&keys);
        key = hf_read_slice(&keys);
        (void)hf_read_bytes(&keys, STREAM_ID_BYTES);
        if (!stream_open_to_write(cx, key, out, &st))
            return false;
        if (!st.is_there || !stream_find_group(&st, group, &found)) {
            stream_reply_no_group(out, key, group, " in XREADGROUP with GROUP option");
            return false;
        }
    }
    return true;
}

static void apply_xreadgroup(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct delivery d = {.out = out, .is_not_pending = hf_read_u8(in) != 0};
    int64_t count = hf_payload_int64(in);
    struct hf_slice group, who;
    struct hf_reader keys;
    uint32_t n, n_shown = 0;
    size_t start = out->buf.len, mark;

    d.count = count < 0 ? UINT64_MAX : (uint64_t)count;
    d.claim_ms = hf_payload_int64(in);
    group = hf_read_slice(in);
    who = hf_read_slice(in);
    n = hf_read_u32(in);
    keys = *in;
    for (uint32_t i = 0; i < n && !in->failed; i++) {
        (void)hf_read_u8(in);
        (void)hf_read_slice(in);
        (void)hf_read_bytes(in, STREAM_ID_BYTES);
    }
    if (!hf_reader_done(in) || !may_read(cx, keys, n, group, out))
        return;
    mark = hf_reply_begin(out, HF_REPLY_TABLE);
    for (uint32_t i = 0; i < n; i++) {
        bool is_new = hf_read_u8(&keys) != 0;
        struct hf_slice key = hf_read_slice(&keys), id = hf_read_bytes(&keys, STREAM_ID_BYTES);
        struct stream_handing h;
        struct stream st;

        if (!stream_open_groups(cx, key, out, &st) || !stream_begin_handing(&h, &st, group, who))
            continue;
        n_shown += read_stream(&h, &d, is_new, stream_load_id(id.ptr));
        stream_report(cx, h.is_new_consumer ? HF_OP_XGROUP_CREATECONSUMER : HF_OP_XREADGROUP);
    }
    hf_reply_end(out, mark, n_shown);
    if (n_shown == 0) {
        out->buf.len = start;
        hf_reply_null_array(out);
    }
    hf_buf_free(&d.ids);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static bool waits_to_read(const struct hf_args *args, struct hf_waits *out)
{
    return stream_read_waits(args, true, out);
}

/* With CLAIM 0 a waiter looks this often for entries that other consumers have read meanwhile. */
#define CLAIM_LOOK_MS_MIN 100

static bool note_oldest(void *data, const struct stream_pending *pending, struct hf_slice owner)
{
    int64_t *oldest_ms = data;

    (void)owner;
    if (pending->is_released || pending->delivered_ms < *oldest_ms)
        *oldest_ms = pending->is_released ? INT64_MIN : pending->delivered_ms;
    return !pending->is_released;
}

/* Time until CLAIM can find an entry, 0 = now. One that is delivered later needs at least claim_ms. */
static int64_t claimable_in_ms(const struct stream *st, const struct stream_group *group, int64_t claim_ms)
{
    int64_t oldest_ms = INT64_MAX;

    stream_walk_by_time(st, group, 0, 1, note_oldest, &oldest_ms);
    stream_walk_untimed(st, group, note_oldest, &oldest_ms);
    if (oldest_ms == INT64_MAX)
        return claim_ms > CLAIM_LOOK_MS_MIN ? claim_ms : CLAIM_LOOK_MS_MIN;
    if (oldest_ms <= st->now_ms - claim_ms)
        return 0;
    return oldest_ms >= st->now_ms ? (claim_ms > 0 ? claim_ms : 1) : claim_ms - (st->now_ms - oldest_ms);
}

/* A waiter may leave what it finds to an earlier one and sleep, so a key is named only if there is nothing else. */
static uint32_t find_ready(struct hf_read_ctx *cx, const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    struct stream_consumer consumer;
    struct stream_options o;
    uint32_t ready = 0;

    if (!stream_read_options(args, true, &o, &none))
        return HF_READY_ANYWAY;
    for (uint32_t i = 0; i < o.n && ready != HF_READY_ANYWAY; i++) {
        struct stream_group group;
        struct stream st;
        int64_t ms;

        if (!hf_arg_is(args, o.first + o.n + i, ">") || !stream_open_to_read(cx, args->at[o.first + i], &none, &st) ||
            !st.is_there || !stream_find_group(&st, args->at[o.group], &group) ||
            !stream_find_consumer(&st, &group, args->at[o.group + 1], &consumer))
            return HF_READY_ANYWAY;
        if (stream_count_after(&st, group.last) != 0)
            ready = ready == 0 ? i + 1 : HF_READY_ANYWAY;
        if (o.claim_ms < 0)
            continue;
        ms = claimable_in_ms(&st, &group, o.claim_ms);
        if (ms == 0)
            ready = ready == 0 ? o.n + i + 1 : HF_READY_ANYWAY;
        else if (cx->ready_in_ms == 0 || ms < cx->ready_in_ms)
            cx->ready_in_ms = ms;
    }
    return ready;
}

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .plan = (plan_), .apply = (apply_)
#define DOC(...) HF_DOC(HF_GROUP_STREAM, __VA_ARGS__)

const struct hf_command hf_commands_stream_read[] = {
    {WRITE("xreadgroup", HF_OP_XREADGROUP, -7, HF_CMD_DENYOOM, plan_xreadgroup, apply_xreadgroup),
     .waits = waits_to_read, .find_ready = find_ready, .keys = HF_KEYS_BEHIND_STREAMS(4),
     DOC("5.0.0", "O(M log N) for M entries returned",
         "GROUP group:string consumer:string [COUNT count:integer] [BLOCK milliseconds:integer] [CLAIM "
         "min-idle-time:integer] [NOACK] STREAMS key:key... id:string...",
         "Returns entries that were not yet delivered to the group (id >), or the consumer's own pending entries.")},
    {.name = NULL},
};
