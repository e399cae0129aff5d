/* dump.c: DUMP, RESTORE and HF.MRESTORE, which use the serialization format of Redis (rdb/rdb.h).
 *
 * The payload of RESTORE is validated during planning, so a damaged one seldom enters the log. The log contains the
 * dump without its version and checksum, because an entry has its own checksum. */
#include "types/collection.h"

#include "base/assert.h"
#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "dump/dump.h"
#include "dump/stream.h"
#include "rdb/rdb.h"
#include "store/hold.h"
#include "store/long.h"
#include "store/meter.h"

/* In the payload of RESTORE. */
#define RESTORE_REPLACE  1u /* whatever the key holds, but for a lock */
#define RESTORE_ABSOLUTE 2u /* the expiry is a time, not how long the key lives; 0 = it has none */
#define RESTORE_SEVERAL  4u /* HF.MRESTORE: expiry, key and dump are repeated to the end; level 9 */

#define ERR_BAD_FORMAT "ERR Bad data format"

#define PLANNED_GROWTH_MAX    8u
#define ITEM_STEPS            5u /* for validating it */
#define UNPACKED_BYTES_A_STEP 4u

/* ---- RESTORE --------------------------------------------------------------------------------------------- */

/* Part of the replicated semantics, as are the texts below. */
static const struct hf_rdb_limits limits = {.items_max = HF_ITEMS_WORK_MAX, .bytes_max = HF_COPY_BYTES_MAX};
static const struct hf_rdb_limits legacy = {
    .items_max = HF_ITEMS_WORK_MAX, .bytes_max = HF_COPY_BYTES_MAX, .is_legacy = true};
static_assert(HF_COPY_BYTES_MAX <= HF_STRING_BYTES_MAX && HF_COPY_BYTES_MAX <= HF_ITEM_BYTES_MAX,
              "what may be restored can be kept");

/* Returns false, with the error in out, unless the value was read successfully. */
static bool check_result(enum hf_rdb_result result, const struct hf_rdb_content *content, struct hf_reply *out)
{
    switch (result) {
    case HF_RDB_OK:
        return true;
    case HF_RDB_UNSUPPORTED:
        hf_reply_errorf(out, "ERR the dump holds %s, which cannot be restored here", hf_rdb_kind_name(content->kind));
        return false;
    case HF_RDB_TOO_LARGE:
        hf_reply_errorf(out, "ERR a value of more than %u elements or %u bytes cannot be restored", HF_ITEMS_WORK_MAX,
                        HF_COPY_BYTES_MAX);
        return false;
    case HF_RDB_DAMAGED:
    case HF_RDB_STOPPED:
        break;
    }
    hf_reply_error(out, ERR_BAD_FORMAT);
    return false;
}

/* IDLETIME and FREQ are checked and have no effect, because neither is recorded. 0, or the plan was refused. */
static int plan_options(struct hf_plan *plan, const struct hf_args *args, uint8_t *flags)
{
    bool has_idle = false, has_frequency = false;
    int64_t v;

    for (uint32_t i = 4; i < args->n; i++) {
        bool has_next = i + 1 < args->n;

        if (hf_arg_is(args, i, "REPLACE")) {
            *flags |= RESTORE_REPLACE;
        } else if (hf_arg_is(args, i, "ABSTTL")) {
            *flags |= RESTORE_ABSOLUTE;
        } else if (hf_arg_is(args, i, "IDLETIME") && has_next && !has_frequency) {
            has_idle = true;
            if (!hf_arg_int64(args, ++i, &v))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (v < 0)
                return hf_plan_refuse(plan, "ERR Invalid IDLETIME value, must be >= 0");
        } else if (hf_arg_is(args, i, "FREQ") && has_next && !has_idle) {
            has_frequency = true;
            if (!hf_arg_int64(args, ++i, &v))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (v < 0 || v > 255)
                return hf_plan_refuse(plan, "ERR Invalid FREQ value, must be >= 0 and <= 255");
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    return 0;
}

/* A compressed value can have a hundred times the size of its request. Planning counts no work and usually runs on the
 * loop thread, so it leaves the validation of such a value to the apply handler, if all members can do that. */
static bool leaves_large_values(const struct hf_plan *plan)
{
    return plan->level_max != 0 ? plan->level_max >= HF_LEVEL_WORK : plan->realm != 0;
}

/* Validates the value, and requires HF_LEVEL_MOVING only if an older member would reject it. */
static bool plan_value(struct hf_plan *plan, struct hf_slice value, bool is_valkey)
{
    struct hf_rdb_content content = {.kind = HF_RDB_UNKNOWN};
    enum hf_rdb_result result = HF_RDB_UNSUPPORTED;

    if (value.len != 0 && !hf_rdb_is_type_of(value.ptr[0], is_valkey))
        return check_result(result, &content, &plan->refusal);
    if (leaves_large_values(plan)) {
        struct hf_rdb_limits small = {.items_max = hf_min_u64(value.len, limits.items_max),
                                      .bytes_max = hf_min_u64(PLANNED_GROWTH_MAX * value.len, limits.bytes_max)};

        result = hf_rdb_read(value, &small, NULL, NULL, &content);
        if (result == HF_RDB_TOO_LARGE)
            return true;
    } else {
        result = hf_rdb_read(value, &legacy, NULL, NULL, &content);
        if (result != HF_RDB_OK && result != HF_RDB_TOO_LARGE && hf_plan_is_at(plan, HF_LEVEL_MOVING)) {
            result = hf_rdb_read(value, &limits, NULL, NULL, &content);
            if (result == HF_RDB_OK)
                hf_plan_needs(plan, HF_LEVEL_MOVING);
        }
    }
    return check_result(result, &content, &plan->refusal);
}

/* The key, its expiry and its dump begin at this argument. */
static int plan_one(struct hf_plan *plan, const struct hf_args *args, uint32_t at)
{
    struct hf_slice dump = args->at[at + 2], value;
    int64_t ttl;

    if (!hf_arg_int64(args, at + 1, &ttl))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (ttl < 0)
        return hf_plan_refuse(plan, "ERR Invalid TTL value, must be >= 0");
    if (!hf_rdb_unseal(dump, &value) || (hf_rdb_is_of_valkey(dump) && !hf_plan_is_at(plan, HF_LEVEL_MOVING)))
        return hf_plan_refuse(plan, "ERR DUMP payload version or checksum are wrong");
    if (!plan_value(plan, value, hf_rdb_is_of_valkey(dump)))
        return HF_E_INVALID;
    hf_plan_put_int64(plan, ttl);
    hf_plan_put_bytes(plan, args->at[at]);
    hf_plan_put_bytes(plan, value);
    return 0;
}

static int plan_restore(struct hf_plan *plan, const struct hf_args *args)
{
    uint8_t flags = 0;
    int rc = plan_options(plan, args, &flags);

    hf_buf_put_u8(&plan->payload, flags);
    return rc != 0 ? rc : plan_one(plan, args, 1);
}

static int plan_mrestore(struct hf_plan *plan, const struct hf_args *args)
{
    bool replaces = hf_arg_is(args, 1, "REPLACE");
    int rc = 0;

    if (args->n % 3 != 2)
        return hf_plan_refuse(plan, "ERR wrong number of arguments for 'hf.mrestore' command");
    if (!replaces && !hf_arg_is(args, 1, "KEEP"))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u8(&plan->payload, RESTORE_SEVERAL | RESTORE_ABSOLUTE | (replaces ? RESTORE_REPLACE : 0));
    for (uint32_t at = 2; at < args->n && rc == 0; at += 3)
        rc = plan_one(plan, args, at);
    return rc;
}

struct loading {
    struct hf_apply_ctx *cx;
    struct hf_slice key;
    enum hf_rdb_kind kind;
    int64_t expires_at_ms; /* of the key */
};

static bool load_item(void *data, const struct hf_rdb_item *from)
{
    const struct loading *l = data;
    struct hf_store *store = l->cx->store;
    struct hf_row row = {.type = HF_TYPE_STRING, .version = l->cx->revision, .expires_at_ms = l->expires_at_ms};
    struct hf_item item = {.name = from->name, .value = from->value};

    switch (l->kind) {
    case HF_RDB_STRING:
        row.value = from->value;
        hf_store_put(store, l->key, &row);
        break;
    case HF_RDB_LIST:
        hf_store_list_insert(store, l->key, l->cx->revision, UINT64_MAX, from->value);
        break;
    case HF_RDB_SET:
        hf_store_item_put(store, l->key, HF_TYPE_SET, l->cx->revision, &item);
        break;
    case HF_RDB_HASH:
        if (from->expires_at_ms != 0)
            item.expires_at_ms = hf_expiry_from_wall(store, from->expires_at_ms);
        if (item.expires_at_ms == 0 || !hf_store_is_overdue(store, item.expires_at_ms))
            hf_store_item_put(store, l->key, HF_TYPE_HASH, l->cx->revision, &item);
        break;
    case HF_RDB_ZSET:
        hf_store_score_put(store, l->key, l->cx->revision, from->name, from->score);
        break;
    case HF_RDB_STREAM:
    case HF_RDB_MODULE:
    case HF_RDB_ARRAY:
    case HF_RDB_UNKNOWN:
        break;
    }
    return true;
}

/* The log time at which the key expires, 0 = never. */
static int64_t restored_expiry(struct hf_apply_ctx *cx, uint8_t flags, int64_t ttl)
{
    if (ttl == 0)
        return 0;
    return flags & RESTORE_ABSOLUTE ? hf_expiry_from_wall(cx->store, ttl) : hf_expiry_from_now(cx->now_ms, ttl);
}

/* Reading decompresses the value, which therefore must fit the budget. */
static bool measure(struct hf_apply_ctx *cx, struct hf_slice value, struct hf_rdb_content *content,
                    struct hf_reply *out)
{
    uint64_t budget_bytes = hf_store_meter_limit(cx->store);
    struct hf_rdb_limits own = limits;
    enum hf_rdb_result result;

    if (budget_bytes != 0 && budget_bytes < own.bytes_max)
        own.bytes_max = budget_bytes;
    result = hf_rdb_read(value, &own, NULL, NULL, content);
    if (!hf_store_charge(cx->store, ITEM_STEPS * content->items + content->unpacked_bytes / UNPACKED_BYTES_A_STEP))
        result = HF_RDB_STOPPED;
    if (result == HF_RDB_TOO_LARGE && own.bytes_max == budget_bytes)
        (void)hf_store_fits(cx->store, budget_bytes + 1);
    return check_result(result, content, out);
}

/* Reads one key of the payload. Replies only with an error, and then returns false. */
static bool restore_one(struct hf_apply_ctx *cx, uint8_t flags, struct hf_reader *in, struct hf_reply *out)
{
    int64_t ttl = hf_payload_int64(in);
    struct loading l = {.cx = cx, .key = hf_read_slice(in)};
    struct hf_slice value = hf_read_slice(in);
    struct hf_rdb_content content;
    struct hf_row row;

    if (flags & RESTORE_SEVERAL ? in->failed : !hf_reader_done(in))
        return false;
    if (!(flags & RESTORE_REPLACE) && hf_store_peek(cx->store, l.key, &row)) {
        hf_reply_error(out, "BUSYKEY Target key name already exists.");
        return false;
    }
    if (!hf_apply_may_replace(cx, l.key, out) || !measure(cx, value, &content, out) ||
        !hf_apply_may_copy(cx, content.bytes, out))
        return false;
    l.kind = content.kind;
    l.expires_at_ms = restored_expiry(cx, flags, ttl);
    hf_store_del(cx->store, l.key);
    if (l.expires_at_ms == 0 || !hf_store_is_overdue(cx->store, l.expires_at_ms)) {
        if (l.kind == HF_RDB_STREAM)
            stream_restore(cx, l.key, value, &limits);
        else
            (void)hf_rdb_read(value, &limits, load_item, &l, &content);
        /* A hash whose fields have all expired is not there. */
        if (l.expires_at_ms != 0 && l.kind != HF_RDB_STRING && hf_store_peek(cx->store, l.key, &row))
            hf_store_touch(cx->store, l.key, cx->revision, l.expires_at_ms);
    }
    return true;
}

/* The reply has the number and the error of each key that was not restored. */
static void restore_several(struct hf_apply_ctx *cx, uint8_t flags, struct hf_reader *in, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct hf_reply error = {0};
    bool was_refused = cx->is_refused;
    uint32_t n_errors = 0;

    for (int64_t i = 0; hf_reader_left(in) != 0 && !in->failed && hf_store_fits(cx->store, 0); i++) {
        if (restore_one(cx, flags, in, &error))
            continue;
        hf_reply_int(out, i);
        hf_reply_move(out, &error);
        n_errors++;
    }
    /* A limit may have ended the loop, and a payload with an unread rest counts as malformed. */
    (void)hf_read_bytes(in, hf_reader_left(in));
    hf_reply_end(out, mark, 2 * n_errors);
    cx->is_refused = was_refused; /* other keys may have changed */
}

static void apply_restore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t flags = hf_read_u8(in);

    if (flags & RESTORE_SEVERAL)
        restore_several(cx, flags, in, out);
    else if (restore_one(cx, flags, in, out))
        hf_reply_ok(out);
}

/* ---- DUMP ------------------------------------------------------------------------------------------------ */

struct dumping {
    struct hf_read_ctx *cx;
    struct hf_reply items; /* a reply, so that it is bounded as one is */
    enum hf_rdb_kind kind;
    int64_t earliest_ms;
    uint64_t n;
};

#define BYTES_A_STEP 16u /* for the copy and the checksum */

static struct hf_rdb_item convert_item(struct hf_store *s, enum hf_rdb_kind kind, const struct hf_item *from)
{
    struct hf_rdb_item item = {.name = from->name, .value = from->value};

    if (kind == HF_RDB_ZSET)
        item.score = hf_item_score(from);
    if (from->expires_at_ms != 0)
        item.expires_at_ms = hf_expiry_to_wall(s, from->expires_at_ms);
    return item;
}

static bool dump_item(void *data, const struct hf_item *from)
{
    struct dumping *d = data;
    struct hf_rdb_item item = convert_item(d->cx->store, d->kind, from);

    hf_rdb_put_item(&d->items.buf, d->kind, &item, d->earliest_ms);
    d->n++;
    return !hf_read_is_too_long(d->cx, &d->items, 0);
}

enum hf_rdb_kind hf_dump_kind(enum hf_type type)
{
    return type == HF_TYPE_LIST     ? HF_RDB_LIST
           : type == HF_TYPE_SET    ? HF_RDB_SET
           : type == HF_TYPE_HASH   ? HF_RDB_HASH
           : type == HF_TYPE_ZSET   ? HF_RDB_ZSET
           : type == HF_TYPE_STREAM ? HF_RDB_STREAM
                                    : HF_RDB_STRING;
}

static void dump_items(struct dumping *d, struct hf_slice key)
{
    struct hf_items_info info = hf_read_items_info(d->cx, key);

    if (info.due_ms != 0)
        d->earliest_ms = hf_expiry_to_wall(d->cx->store, info.due_ms);
    hf_expect_items(d->cx, key, info.count, &d->items);
    if (d->kind == HF_RDB_LIST || d->kind == HF_RDB_ZSET)
        hf_store_items_walk(d->cx->store, key, 0, info.count, false, dump_item, d);
    else
        hf_store_items_visit(d->cx->store, key, 0, UINT64_MAX, dump_item, d);
}

static void dump_stream(struct dumping *d, struct hf_slice key, struct hf_reply *out)
{
    struct stream st;

    if (!stream_open_to_read(d->cx, key, out, &st))
        return;
    stream_dump(d->cx, &st, &d->items);
    d->n = 1;
}

static void read_dump(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct dumping d = {.cx = cx, .items.claim = out->claim};
    struct hf_string string;
    struct hf_row row;

    if (!hf_read_row(cx, args->at[1], &row, &string) || !hf_reply_expect(out, 2 * string.len)) {
        hf_reply_null(out);
        return;
    }
    if (row.type == HF_TYPE_LOCK) {
        hf_reply_error(out, HF_ERR_IS_LOCK);
        return;
    }
    d.kind = hf_dump_kind(row.type);
    if (d.kind == HF_RDB_STRING) {
        if (string.len != 0)
            row.value = hf_store_read_string(cx->store, &string, 0, string.len);
        hf_rdb_put_item(&d.items.buf, d.kind, &(struct hf_rdb_item){.value = row.value}, 0);
        d.n = 1;
    } else if (d.kind == HF_RDB_STREAM) {
        dump_stream(&d, args->at[1], out);
    } else {
        dump_items(&d, args->at[1]);
    }
    if (d.n == 0) { /* all fields have expired */
        hf_reply_null(out);
    } else if (hf_read_has_all(cx, d.items.buf.len / BYTES_A_STEP) && !out->discard) {
        size_t start;

        /* The string grows in place, which saves copies of a large value. */
        hf_reply_bulk_str(out, "");
        start = out->buf.len;
        if (d.kind != HF_RDB_STREAM) /* which is complete */
            hf_rdb_put_begin(&out->buf, d.kind, d.n, d.earliest_ms);
        hf_buf_move(&out->buf, &d.items.buf);
        hf_rdb_seal(&out->buf, start);
        HF_ASSERT(out->buf.len - start <= UINT32_MAX);
        hf_reply_end(out, start - sizeof(uint32_t), (uint32_t)(out->buf.len - start));
    }
    hf_reply_free(&d.items);
}

/* ---- large values ---------------------------------------------------------------------------------------- */

#define VISIT_ITEMS 1024u
#define VISIT_BYTES (512u << 10)

struct visit {
    struct hf_store *store;
    enum hf_rdb_kind kind;
    hf_rdb_item_cb cb;
    void *data;
    bool goes_on;
};

static bool visit_item(void *data, const struct hf_item *from)
{
    struct visit *v = data;
    struct hf_rdb_item item = convert_item(v->store, v->kind, from);

    v->goes_on = v->goes_on && v->cb(v->data, &item);
    return v->goes_on;
}

bool hf_dump_items(struct hf_store *s, struct hf_slice key, hf_rdb_item_cb cb, void *data)
{
    struct visit v = {.store = s, .cb = cb, .data = data, .goes_on = true};
    struct hf_string string;
    struct hf_row row;
    uint64_t at = 0;

    while (v.goes_on && hf_store_find_string(s, key, &row, &string)) {
        v.kind = hf_dump_kind(row.type);
        if (v.kind == HF_RDB_STRING) {
            uint64_t n = string.len - at < VISIT_BYTES ? string.len - at : VISIT_BYTES;

            v.goes_on = cb(data, &(struct hf_rdb_item){.value = hf_store_read_string(s, &string, at, n)});
            at = at + n < string.len ? at + n : 0;
        } else if (v.kind == HF_RDB_LIST || v.kind == HF_RDB_ZSET) {
            hf_store_items_walk(s, key, at, VISIT_ITEMS, false, visit_item, &v);
            at = at + VISIT_ITEMS < hf_store_items(s, key) ? at + VISIT_ITEMS : 0;
        } else {
            at = hf_store_items_visit(s, key, at, VISIT_ITEMS, visit_item, &v);
        }
        if (at == 0)
            break;
    }
    return v.goes_on;
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

const struct hf_command hf_commands_dump[] = {
    {
        .name = "dump",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_dump,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Serializes the value of a key in the Redis format, for RESTORE.",
                .since = "2.6.0",
                .complexity = "O(N) in the size of the value",
                .args = "key:key"},
    },
    {
        .name = "restore",
        .op = HF_OP_RESTORE,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_restore,
        .apply = apply_restore,
        HF_PLANNED(KEY, 9),
        HF_EVENT(GENERIC, "restore"),
        .events.is_del_only = true,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Creates a key from the output of DUMP in Holdfast or Redis.",
                .since = "2.6.0",
                .complexity = "O(N log N) for N elements",
                .args = "key:key ttl:integer serialized-value:string [REPLACE] [ABSTTL] [IDLETIME seconds:integer] "
                        "[FREQ frequency:integer]"},
    },
    {
        .name = "hf.mrestore",
        .stands_for = "restore",
        .op = HF_OP_RESTORE,
        .level = HF_LEVEL_MRESTORE,
        .arity = -5,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = {2, -1, 3, 0, 0, 0},
        .plan = plan_mrestore,
        .apply = apply_restore,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Runs RESTORE with ABSTTL for each key, and returns the 0-based number and the error of "
                           "those that fail. It needs the permission for RESTORE.",
                .since = "0.7.0",
                .complexity = "O(N log N) for N elements",
                .args = "(KEEP | REPLACE) (key:key unix-time-milliseconds:integer serialized-value:string)..."},
    },
    {.name = NULL},
};
