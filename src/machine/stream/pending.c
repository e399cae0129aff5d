/* pending.c: the commands on pending entries, which were delivered but not yet acknowledged. */
#include "stream/stream.h"

#include <stdckdint.h>

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "stream/rows.h"
#include "types/collection.h"

#include "base/util.h"
#include "store/hold.h"

/* ---- XACK, XACKDEL ------------------------------------------------------------------------------- */

static int plan_xack(struct hf_plan *plan, const struct hf_args *args)
{
    return stream_plan_ids(plan, args, args->at[2], STREAM_KEEP_REFS, 3, args->n - 3);
}

static int plan_xackdel(struct hf_plan *plan, const struct hf_args *args)
{
    enum stream_refs refs;
    uint32_t from, n;
    int rc = stream_plan_counted_ids(plan, args, 3, &refs, &from, &n);

    return rc != 0 ? rc : stream_plan_ids(plan, args, args->at[2], refs, from, n);
}

static void acknowledge(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool deletes)
{
    struct stream_ids ids = stream_read_ids(in);
    struct stream_group group;
    int64_t n_done = 0;
    struct stream st;
    bool has_group, has_deleted = false;

    if (!hf_reader_done(in) || !stream_open_groups(cx, ids.key, out, &st))
        return;
    has_group = st.is_there && stream_find_group(&st, ids.group, &group);
    if (deletes)
        hf_reply_array(out, ids.n);
    for (uint32_t i = 0; i < ids.n; i++) {
        struct stream_id id = stream_load_id(ids.at + (size_t)i * STREAM_ID_BYTES);
        bool is_done = has_group && stream_acknowledge(&st, ids.group, &group, id);
        enum stream_deleted is = deletes && is_done ? stream_delete(&st, id, ids.refs) : STREAM_ABSENT;

        n_done += is_done;
        has_deleted |= is == STREAM_DELETED;
        if (deletes)
            hf_reply_int(out, is_done && is == STREAM_ABSENT ? STREAM_DELETED : is);
    }
    if (deletes && n_done != 0 && !has_deleted) /* changes nothing, but counts as work */
        stream_save(&st);
    if (deletes)
        stream_end_deleting(cx, &st, has_deleted);
    if (!deletes)
        hf_reply_int(out, n_done);
}

static void apply_xack(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    acknowledge(cx, in, out, false);
}

static void apply_xackdel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    acknowledge(cx, in, out, true);
}

/* ---- XCLAIM, XAUTOCLAIM -------------------------------------------------------------------------- */

static int plan_xclaim(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t idle_ms, time_ms = 0, count = -1;
    struct stream_id last = {0, 0}, id;
    uint8_t flags = 0;
    uint32_t i = 5;

    if (!hf_arg_int64(args, 4, &idle_ms))
        return hf_plan_refuse(plan, "ERR Invalid min-idle-time argument for XCLAIM");
    while (i < args->n && stream_parse_id(args->at[i], 0, &id))
        i++;
    for (uint32_t at = i; at < args->n; at++) {
        bool has_next = at + 1 < args->n;

        if (hf_arg_is(args, at, "FORCE")) {
            flags |= HF_XCLAIM_FORCE;
        } else if (hf_arg_is(args, at, "JUSTID")) {
            flags |= HF_XCLAIM_JUSTID;
        } else if (has_next && (hf_arg_is(args, at, "IDLE") || hf_arg_is(args, at, "TIME"))) {
            bool is_idle = hf_arg_is(args, at, "IDLE");

            if (!hf_arg_int64(args, ++at, &time_ms))
                return hf_plan_refuse(plan, is_idle ? "ERR Invalid IDLE option argument for XCLAIM"
                                                    : "ERR Invalid TIME option argument for XCLAIM");
            flags =
                (uint8_t)((flags & ~(HF_XCLAIM_IDLE | HF_XCLAIM_TIME)) | (is_idle ? HF_XCLAIM_IDLE : HF_XCLAIM_TIME));
        } else if (has_next && hf_arg_is(args, at, "RETRYCOUNT")) {
            if (!hf_arg_int64(args, ++at, &count))
                return hf_plan_refuse(plan, "ERR Invalid RETRYCOUNT option argument for XCLAIM");
        } else if (has_next && hf_arg_is(args, at, "LASTID")) {
            if (!stream_parse_id(args->at[++at], 0, &last))
                return hf_plan_refuse(plan, STREAM_ERR_ID);
        } else {
            hf_reply_errorf(&plan->refusal, "ERR Unrecognized XCLAIM option '%.*s'",
                            (int)(args->at[at].len < 128 ? args->at[at].len : 128), (const char *)args->at[at].ptr);
            return HF_E_INVALID;
        }
    }
    hf_buf_put_u8(&plan->payload, flags);
    for (uint32_t k = 1; k <= 3; k++)
        hf_plan_put_bytes(plan, args->at[k]);
    hf_plan_put_int64(plan, idle_ms);
    hf_plan_put_int64(plan, time_ms);
    hf_plan_put_int64(plan, count);
    stream_put_id(&plan->payload, last);
    return stream_plan_put_ids(plan, args, 5, i - 5);
}

/* Log time at which the entries count as delivered. */
static int64_t delivery_time(struct hf_apply_ctx *cx, uint8_t flags, int64_t time_ms)
{
    int64_t at = cx->now_ms;

    if (flags & HF_XCLAIM_TIME)
        at = hf_expiry_from_wall(cx->store, time_ms);
    else if ((flags & HF_XCLAIM_IDLE) && ckd_sub(&at, cx->now_ms, time_ms))
        at = cx->now_ms;
    return at < 0 || at > cx->now_ms ? cx->now_ms : at;
}

/* Returns the size of the fields in the reply. */
static size_t reply_claimed(struct hf_reply *out, const struct stream_entry *entry, bool is_id_only)
{
    if (is_id_only) {
        stream_reply_id(out, entry->id);
        return 0;
    }
    stream_reply_entry(out, entry);
    return entry->fields.len;
}

static void apply_xclaim(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), who = hf_read_slice(in);
    int64_t idle_ms = hf_payload_int64(in), time_ms = hf_payload_int64(in), count = hf_payload_int64(in);
    struct hf_slice last = hf_read_bytes(in, STREAM_ID_BYTES);
    struct hf_buf owner = {0};
    struct stream_ids ids;
    uint32_t n_claimed = 0;
    uint64_t bytes = 0;
    struct stream_handing h;
    struct stream st;
    size_t mark;

    stream_read_id_list(in, &ids);
    if (!hf_reader_done(in) || !stream_open_groups(cx, key, out, &st))
        return;
    if (!stream_begin_handing(&h, &st, name, who)) {
        stream_reply_no_group(out, key, name, "");
        return;
    }
    time_ms = delivery_time(cx, flags, time_ms);
    if (stream_id_cmp(stream_load_id(last.ptr), h.group.last) > 0) {
        /* Redis 7.0 replicates XREADGROUP as XCLAIM alone, without the number of entries read. */
        if (hf_store_is_following(cx->store))
            stream_advance_group(&h, stream_load_id(last.ptr));
        else
            h.group.last = stream_load_id(last.ptr);
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < ids.n && !stream_is_reply_full(&st, bytes); i++) {
        struct stream_id id = stream_load_id(ids.at + (size_t)i * STREAM_ID_BYTES);
        struct stream_pending p = {.id = id, .delivered_ms = cx->now_ms, .count = 1};
        bool is_pending = stream_find_pending(&st, &h.group, id, &p, &owner);
        struct stream_entry entry;

        if (!stream_has(&st, id)) {
            if (is_pending)
                stream_forget(&h, id);
            continue;
        }
        if (is_pending ? !p.is_released && idle_ms > 0 && cx->now_ms - p.delivered_ms < idle_ms
                       : !(flags & HF_XCLAIM_FORCE))
            continue;
        p.is_released = false;
        p.delivered_ms = time_ms;
        if (count >= 0)
            p.count = (uint64_t)count;
        else if (!(flags & HF_XCLAIM_JUSTID))
            p.count = stream_one_more(p.count);
        stream_hand_over(&h, &p);
        if (stream_find_entry(&st, id, &entry))
            bytes += reply_claimed(out, &entry, flags & HF_XCLAIM_JUSTID);
        n_claimed++;
    }
    hf_reply_end(out, mark, n_claimed);
    stream_end_handing(&h);
    stream_report(cx, h.is_new_consumer ? HF_OP_XGROUP_CREATECONSUMER : HF_OP_XCLAIM);
    hf_buf_free(&owner);
}

static int plan_xautoclaim(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t idle_ms, count = 100;
    const char *error;
    bool is_id_only = false;
    struct stream_id start;

    if (!hf_arg_int64(args, 4, &idle_ms))
        return hf_plan_refuse(plan, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
    if (!stream_parse_end(args->at[5], true, &start, &error))
        return hf_plan_refuse(plan, error);
    for (uint32_t i = 6; i < args->n; i++) {
        if (hf_arg_is(args, i, "COUNT") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &count))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (count < 1 || count > HF_ITEMS_WORK_MAX)
                return hf_plan_refuse(plan, "ERR COUNT must be > 0");
        } else if (hf_arg_is(args, i, "JUSTID")) {
            is_id_only = true;
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    hf_buf_put_u8(&plan->payload, is_id_only);
    for (uint32_t k = 1; k <= 3; k++)
        hf_plan_put_bytes(plan, args->at[k]);
    hf_plan_put_int64(plan, idle_ms);
    stream_put_id(&plan->payload, start);
    hf_plan_put_int64(plan, count);
    return 0;
}

#define LOOKED_AT_FOR_EACH 10 /* entries for each that is wanted, as in Redis */

static void apply_xautoclaim(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_id_only = hf_read_u8(in) != 0;
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in), who = hf_read_slice(in);
    int64_t idle_ms = hf_payload_int64(in);
    struct hf_slice start = hf_read_bytes(in, STREAM_ID_BYTES), owner;
    uint64_t count = hf_read_u64(in), left = count * LOOKED_AT_FOR_EACH, rank;
    struct hf_reply claimed = {.discard = out->discard};
    struct stream_pending p = {0};
    struct hf_buf deleted = {0};
    uint32_t n_claimed = 0;
    uint64_t bytes = 0;
    struct stream_handing h;
    struct stream st;
    size_t mark;

    if (!hf_reader_done(in) || !stream_open_groups(cx, key, out, &st))
        return;
    if (!stream_begin_handing(&h, &st, name, who)) {
        stream_reply_no_group(out, key, name, "");
        return;
    }
    mark = hf_reply_begin(&claimed, HF_REPLY_ARRAY);
    rank = stream_rank_pending(&st, &h.group, stream_load_id(start.ptr));
    for (; left != 0 && count != 0 && !stream_is_reply_full(&st, bytes) &&
           stream_pending_at(&st, &h.group, rank, &p, &owner);
         left--) {
        struct stream_entry entry;

        if (!stream_has(&st, p.id)) {
            stream_forget(&h, p.id);
            stream_put_id(&deleted, p.id);
            count--;
            continue;
        }
        rank++;
        if (!p.is_released && idle_ms > 0 && cx->now_ms - p.delivered_ms < idle_ms)
            continue;
        p.is_released = false;
        p.delivered_ms = cx->now_ms;
        p.count = is_id_only ? p.count : stream_one_more(p.count);
        stream_hand_over(&h, &p);
        if (stream_find_entry(&st, p.id, &entry))
            bytes += reply_claimed(&claimed, &entry, is_id_only);
        n_claimed++;
        count--;
    }
    hf_reply_end(&claimed, mark, n_claimed);
    hf_reply_array(out, 3);
    stream_reply_id(out, stream_pending_at(&st, &h.group, rank, &p, &owner) ? p.id : (struct stream_id){0, 0});
    hf_reply_move(out, &claimed);
    hf_reply_array(out, (uint32_t)(deleted.len / STREAM_ID_BYTES));
    for (size_t at = 0; at < deleted.len; at += STREAM_ID_BYTES)
        stream_reply_id(out, stream_load_id(deleted.data + at));
    stream_end_handing(&h);
    stream_report(cx, h.is_new_consumer ? HF_OP_XGROUP_CREATECONSUMER : HF_OP_XAUTOCLAIM);
    hf_reply_free(&claimed);
    hf_buf_free(&deleted);
}

/* ---- XNACK --------------------------------------------------------------------------------------- */

static int plan_xnack(struct hf_plan *plan, const struct hf_args *args)
{
    static const char *const modes[] = {
        [HF_XNACK_SILENT] = "SILENT", [HF_XNACK_FAIL] = "FAIL", [HF_XNACK_FATAL] = "FATAL"};
    int64_t count = -1, n;
    bool is_forced = false;
    uint8_t mode = 0;

    while (mode <= HF_XNACK_FATAL && !hf_arg_is(args, 3, modes[mode]))
        mode++;
    if (mode > HF_XNACK_FATAL)
        return hf_plan_refuse(plan, "ERR mode must be SILENT, FAIL, or FATAL");
    if (!hf_arg_is(args, 4, "IDS"))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (!hf_arg_int64(args, 5, &n) || n <= 0)
        return hf_plan_refuse(plan, "ERR Number of IDs must be a positive integer");
    if (n > args->n - 6)
        return hf_plan_refuse(plan, "ERR The `numids` parameter must match the number of arguments");
    for (uint32_t i = 6 + (uint32_t)n; i < args->n; i++) {
        if (hf_arg_is(args, i, "FORCE")) {
            is_forced = true;
        } else if (hf_arg_is(args, i, "RETRYCOUNT") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &count))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (count < 0)
                return hf_plan_refuse(plan, "ERR Invalid RETRYCOUNT value, must be >= 0");
        } else {
            hf_reply_errorf(&plan->refusal, "ERR Unrecognized XNACK option '%.*s'",
                            (int)(args->at[i].len < 128 ? args->at[i].len : 128), (const char *)args->at[i].ptr);
            return HF_E_INVALID;
        }
    }
    hf_buf_put_u8(&plan->payload, mode);
    hf_buf_put_u8(&plan->payload, is_forced);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_int64(plan, count);
    return stream_plan_put_ids(plan, args, 6, (uint32_t)n);
}

/* The entry stays pending and belongs to nobody. */
static void release(struct stream *st, struct hf_slice name, struct stream_group *group, struct stream_pending *p,
                    struct hf_slice owner, bool is_pending)
{
    if (is_pending && !p->is_released)
        stream_relieve_consumer(st, group, owner);
    if (!is_pending || !p->is_released) {
        group->n_released++;
        stream_save_group(st, name, group);
    }
    p->is_released = true;
    p->delivered_ms = 0;
    stream_save_pending(st, group, p, hf_slice(NULL, 0));
}

static void apply_xnack(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t mode = hf_read_u8(in);
    bool is_forced = hf_read_u8(in) != 0;
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in);
    int64_t count = hf_payload_int64(in), n_released = 0;
    struct stream_group group;
    struct hf_buf owner = {0};
    struct stream_ids ids;
    struct stream st;

    stream_read_id_list(in, &ids);
    if (!hf_reader_done(in) || !stream_open_groups(cx, key, out, &st))
        return;
    if (!st.is_there || !stream_find_group(&st, name, &group)) {
        stream_reply_no_group(out, key, name, "");
        return;
    }
    for (uint32_t i = 0; i < ids.n; i++) {
        struct stream_id id = stream_load_id(ids.at + (size_t)i * STREAM_ID_BYTES);
        struct stream_pending p = {.id = id};
        bool is_pending = stream_find_pending(&st, &group, id, &p, &owner);

        if (!is_pending && !(is_forced && stream_has(&st, id)))
            continue;
        if (count >= 0)
            p.count = (uint64_t)count;
        else if (mode == HF_XNACK_FATAL)
            p.count = INT64_MAX;
        else if (mode == HF_XNACK_SILENT && p.count != 0)
            p.count--;
        release(&st, name, &group, &p, hf_buf_slice(&owner), is_pending);
        n_released++;
    }
    hf_reply_int(out, n_released);
    hf_buf_free(&owner);
}

/* ---- XPENDING ------------------------------------------------------------------------------------ */

static void show_summary(struct hf_reply *out, const struct stream *st, const struct stream_group *group)
{
    uint64_t n = stream_count_pending(st, group);
    struct stream_consumer consumer;
    struct stream_names names;
    struct stream_pending p;
    struct hf_slice owner;
    uint32_t n_shown = 0;
    size_t mark;

    hf_reply_array(out, 4);
    hf_reply_int(out, (int64_t)n);
    if (n == 0 || !stream_pending_at(st, group, 0, &p, &owner)) {
        hf_reply_null(out);
        hf_reply_null(out);
        hf_reply_null_array(out);
        return;
    }
    stream_reply_id(out, p.id);
    (void)stream_pending_at(st, group, n - 1, &p, &owner);
    stream_reply_id(out, p.id);
    stream_list_consumers(st, group, &names);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint32_t i = 0; i < names.n; i++) {
        char text[24];

        if (!stream_listed_consumer(st, group, &names, i, &consumer) || consumer.n_pending == 0)
            continue;
        hf_reply_array(out, 2);
        hf_reply_bulk(out, names.at[i]);
        hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, (int64_t)consumer.n_pending)));
        n_shown++;
    }
    hf_reply_end(out, mark, n_shown);
    stream_free_names(&names);
}

struct pending_range {
    struct stream_id first, last;
    int64_t idle_ms, count;
    const struct hf_slice *consumer; /* NULL = all */
    /* For the walk. */
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    size_t start;
    int64_t now_ms;
    uint32_t n;
};

static bool show_pending(void *data, const struct stream_pending *p, struct hf_slice owner)
{
    struct pending_range *r = data;
    int64_t idle_ms = r->now_ms - p->delivered_ms;

    if (stream_id_cmp(p->id, r->last) > 0 || hf_read_is_too_long(r->cx, r->out, r->start))
        return false;
    if ((r->consumer && (p->is_released || !hf_slice_eq(owner, *r->consumer))) ||
        (!p->is_released && idle_ms < r->idle_ms))
        return true;
    hf_reply_array(r->out, 4);
    stream_reply_id(r->out, p->id);
    hf_reply_bulk(r->out, owner);
    hf_reply_int(r->out, p->is_released ? -1 : idle_ms < 0 ? 0 : idle_ms);
    hf_reply_int(r->out, (int64_t)p->count);
    return ++r->n < r->count;
}

static void show_range(struct hf_read_ctx *cx, struct hf_reply *out, const struct stream *st,
                       const struct stream_group *group, struct pending_range *r)
{
    size_t mark;

    r->cx = cx;
    r->out = out;
    r->now_ms = st->now_ms;
    r->start = out->buf.len;
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (r->count > 0 && r->consumer)
        stream_walk_owned(st, group, *r->consumer, r->first, show_pending, r);
    else if (r->count > 0)
        stream_walk_pending_from(st, group, r->first, UINT64_MAX, show_pending, r);
    hf_reply_end(out, mark, r->n);
}

/* NULL, or the error. */
static const char *parse_range(const struct hf_args *args, struct pending_range *r)
{
    bool has_idle = hf_arg_is(args, 3, "IDLE");
    uint32_t i = has_idle ? 5 : 3;
    const char *error;

    if (has_idle && args->n > 4 && !hf_arg_int64(args, 4, &r->idle_ms))
        return HF_ERR_NOT_INTEGER;
    if (args->n < i + 3) /* what stands behind the consumer does not matter, as in Redis */
        return HF_ERR_SYNTAX;
    if (!hf_arg_int64(args, i + 2, &r->count))
        return HF_ERR_NOT_INTEGER;
    if (!stream_parse_end(args->at[i], true, &r->first, &error) ||
        !stream_parse_end(args->at[i + 1], false, &r->last, &error))
        return error;
    r->consumer = args->n > i + 3 ? &args->at[i + 3] : NULL;
    return NULL;
}

static void read_xpending(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const char *error = NULL;
    struct pending_range r = {0};
    struct stream_group group;
    struct stream st;

    if (args->n > 3)
        error = parse_range(args, &r);
    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!stream_open_to_read(cx, args->at[1], out, &st))
        return;
    if (!st.is_there || !stream_find_group(&st, args->at[2], &group))
        stream_reply_no_group(out, args->at[1], args->at[2], "");
    else if (args->n == 3)
        show_summary(out, &st, &group);
    else
        show_range(cx, out, &st, &group, &r);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .plan = (plan_), .apply = (apply_)
#define DOC(...) HF_DOC(HF_GROUP_STREAM, __VA_ARGS__)

const struct hf_command hf_commands_stream_pending[] = {
    {WRITE("xack", HF_OP_XACK, -4, HF_CMD_FAST, plan_xack, apply_xack), .keys = HF_ONE_KEY, HF_PLANNED(KEY, 1),
     DOC("5.0.0", "O(M log N) for M ids", "key:key group:string id:string...",
         "Acknowledges entries, and returns how many were pending.")},
    {WRITE("xackdel", HF_OP_XACKDEL, -6, HF_CMD_FAST, plan_xackdel, apply_xackdel), .keys = HF_ONE_KEY,
     HF_PLANNED(KEY, 1), HF_EVENT(STREAM, "xdel"),
     DOC("8.2.0", "O(M log N) for M ids; with DELREF or ACKED, for each group",
         "key:key group:string [KEEPREF | DELREF | ACKED] IDS numids:integer id:string...",
         "Acknowledges entries and deletes them from the stream.")},
    {WRITE("xnack", HF_OP_XNACK, -7, HF_CMD_FAST, plan_xnack, apply_xnack), .keys = HF_ONE_KEY,
     DOC("8.8.0", "O(M log N) for M ids",
         "key:key group:string (SILENT | FAIL | FATAL) IDS numids:integer id:string... [RETRYCOUNT count:integer] "
         "[FORCE]",
         "Releases pending entries, so that other consumers can claim them.")},
    {WRITE("xclaim", HF_OP_XCLAIM, -6, HF_CMD_FAST, plan_xclaim, apply_xclaim), .keys = HF_ONE_KEY, HF_PLANNED(KEY, 1),
     DOC("5.0.0", "O(M log N) for M ids",
         "key:key group:string consumer:string min-idle-time:string id:string... [IDLE ms:integer] [TIME "
         "unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID lastid:string]",
         "Transfers pending entries to a consumer.")},
    {WRITE("xautoclaim", HF_OP_XAUTOCLAIM, -6, HF_CMD_FAST, plan_xautoclaim, apply_xautoclaim), .keys = HF_ONE_KEY,
     DOC("6.2.0", "O(M log N) with M the count",
         "key:key group:string consumer:string min-idle-time:string start:string [COUNT count:integer] [JUSTID]",
         "Transfers pending entries that have been idle for a minimum time to a consumer.")},
    {.name = "xpending",
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .read = read_xpending,
     .keys = HF_ONE_KEY,
     DOC("5.0.0", "O(log N + M) with M the entries returned or skipped by IDLE; the summary grows with the consumers",
         "key:key group:string [[IDLE min-idle-time:integer] start:string end:string count:integer [consumer:string]]",
         "Returns the entries that were delivered to consumers and not acknowledged.")},
    {.name = NULL},
};
