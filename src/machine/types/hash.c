/* hash.c: the hash commands, except those for field expiry (hash_expiry.c).
 *
 * As in Redis, HSET removes the expiry of a field, whereas HINCRBY and HINCRBYFLOAT keep it. */
#include "types/collection.h"

#include <stdckdint.h>

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/decimal.h"
#include "types/types.h"

#include "base/util.h"

/* ---- HSET, HMSET, HSETNX, HDEL ------------------------------------------------------------------- */

static int plan_hset(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n % 2 != 0)
        return hf_plan_refuse_arity(plan);
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 2);
}

/* Returns how many are new. */
static int64_t put_fields(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reader *fields, uint32_t n)
{
    int64_t n_new = 0;

    for (uint32_t i = 0; i < n; i++) {
        struct hf_item item = {.name = hf_read_slice(fields)};

        item.value = hf_read_slice(fields);
        n_new += hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    }
    return n_new;
}

/* False: the reply is an error. */
static bool set_fields(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, int64_t *n_new)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 2, &n);
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return false;
    *n_new = put_fields(cx, key, &fields, n);
    return true;
}

static void apply_hset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n_new;

    if (set_fields(cx, in, out, &n_new))
        hf_reply_int(out, n_new);
}

static void apply_hmset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n_new;

    if (set_fields(cx, in, out, &n_new))
        hf_reply_ok(out);
}

static void apply_hreplace(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 2, &n);
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    if (is_there)
        hf_store_del(cx->store, key);
    (void)put_fields(cx, key, &fields, n);
    hf_reply_ok(out);
}

static int plan_hsetnx(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->at[2].len + args->at[3].len > HF_ITEM_BYTES_MAX)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    for (uint32_t i = 1; i < 4; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

static void apply_hsetnx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_item old, item = {.name = hf_read_slice(in)};
    bool is_there, may;

    item.value = hf_read_slice(in);
    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    may = !is_there || !hf_store_item_get(cx->store, key, item.name, &old);
    if (may)
        hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    hf_reply_int(out, may);
}

static int plan_hdel(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

static void apply_hdel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 1, &n);
    int64_t n_deleted = 0;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n && is_there; i++)
        n_deleted += hf_store_item_del(cx->store, key, cx->revision, hf_read_slice(&fields));
    hf_reply_int(out, n_deleted);
}

/* ---- HINCRBY, HINCRBYFLOAT ----------------------------------------------------------------------- */

static int plan_hincrby(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t delta;

    if (!hf_arg_int64(args, 3, &delta))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (args->at[2].len + HF_DECIMAL_TEXT_MAX > HF_ITEM_BYTES_MAX)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_int64(plan, delta);
    return 0;
}

static void apply_hincrby(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_slice name = hf_read_slice(in);
    int64_t delta = hf_payload_int64(in), value = 0;
    struct hf_item item = {0};
    char text[24];
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    if (!is_there || !hf_store_item_get(cx->store, key, name, &item)) {
        item = (struct hf_item){0};
    } else if (!hf_parse_int64(item.value, &value)) {
        hf_reply_error(out, "ERR hash value is not an integer");
        return;
    }
    if (ckd_add(&value, value, delta)) {
        hf_reply_error(out, HF_ERR_OVERFLOW);
        return;
    }
    item.name = name;
    item.value = hf_slice(text, hf_format_int64(text, value));
    hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    hf_reply_int(out, value);
}

static int plan_hincrbyfloat(struct hf_plan *plan, const struct hf_args *args)
{
    char text[HF_DECIMAL_TEXT_MAX];
    struct hf_decimal delta;

    switch (hf_decimal_parse(&delta, args->at[3])) {
    case HF_DECIMAL_OK:
        break;
    case HF_DECIMAL_INFINITE:
        return hf_plan_refuse(plan, "ERR value is NaN or Infinity");
    case HF_DECIMAL_INVALID:
        return hf_plan_refuse(plan, HF_ERR_NOT_FLOAT);
    }
    if (args->at[2].len + HF_DECIMAL_TEXT_MAX > HF_ITEM_BYTES_MAX)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_bytes(plan, hf_slice(text, hf_decimal_format(&delta, text)));
    return 0;
}

static void apply_hincrbyfloat(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_slice name = hf_read_slice(in);
    struct hf_slice delta_text = hf_read_slice(in);
    struct hf_decimal delta, value = {0};
    enum hf_decimal_parse_result parsed = HF_DECIMAL_OK;
    struct hf_item item = {0};
    char text[HF_DECIMAL_TEXT_MAX];
    bool is_there;

    if (hf_decimal_parse(&delta, delta_text) != HF_DECIMAL_OK)
        in->failed = true;
    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    if (is_there && hf_store_item_get(cx->store, key, name, &item))
        parsed = hf_decimal_parse(&value, item.value);
    else
        item = (struct hf_item){0};
    if (parsed == HF_DECIMAL_INVALID) {
        hf_reply_error(out, "ERR hash value is not a float");
        return;
    }
    if (parsed == HF_DECIMAL_INFINITE || !hf_decimal_add(&value, &delta)) {
        hf_reply_error(out, "ERR increment would produce NaN or Infinity");
        return;
    }
    item.name = name;
    item.value = hf_slice(text, hf_decimal_format(&value, text));
    hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    hf_reply_bulk(out, hf_slice(text, item.value.len));
}

/* ---- reading single fields ----------------------------------------------------------------------- */

static void read_hget(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        return;
    if (is_there && hf_read_item(cx, args->at[1], args->at[2], &item))
        hf_reply_bulk(out, item.value);
    else
        hf_reply_null(out);
}

static void read_hmget(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        if (is_there && hf_read_item(cx, args->at[1], args->at[i], &item))
            hf_reply_bulk(out, item.value);
        else
            hf_reply_null(out);
    }
}

static void read_hexists(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        hf_reply_int(out, is_there && hf_read_item(cx, args->at[1], args->at[2], &item));
}

static void read_hstrlen(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        return;
    if (is_there && hf_read_item(cx, args->at[1], args->at[2], &item))
        hf_reply_int(out, (int64_t)item.value.len);
    else
        hf_reply_int(out, 0);
}

static void read_hlen(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        hf_reply_int(out, is_there ? (int64_t)hf_read_items_info(cx, args->at[1]).count : 0);
}

/* ---- many fields --------------------------------------------------------------------------------- */

static void show_value(struct hf_reply *out, const struct hf_item *item, uint32_t level)
{
    (void)level;
    hf_reply_bulk(out, item->value);
}

static void read_hgetall(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_all_items(cx, args, out, HF_TYPE_HASH, HF_REPLY_MAP, true, show_value);
}

static void read_hkeys(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_all_items(cx, args, out, HF_TYPE_HASH, HF_REPLY_ARRAY, true, NULL);
}

static void read_hvals(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_all_items(cx, args, out, HF_TYPE_HASH, HF_REPLY_ARRAY, false, show_value);
}

static void read_hscan(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_scan_items(cx, args, out, HF_TYPE_HASH, show_value, true);
}

static void read_hrandfield(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_random_items(cx, args, out, HF_TYPE_HASH, "WITHVALUES", show_value);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_hash[] = {
    {
        .name = "hset",
        .op = HF_OP_HSET,
        .level = HF_LEVEL_HASHES,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hset,
        .apply = apply_hset,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hset"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Sets fields of a hash and removes their expiry. Returns the number of new fields.",
                .since = "2.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key (field:string value:string)..."},
    },
    {
        .name = "hmset",
        .op = HF_OP_HMSET,
        .level = HF_LEVEL_HASHES,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hset,
        .apply = apply_hmset,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hset"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Sets fields of a hash, as HSET does.",
                .since = "2.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key (field:string value:string)..."},
    },
    {
        .name = "hf.hreplace",
        .stands_for = "himport|set",
        .op = HF_OP_HREPLACE,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_hset,
        .apply = apply_hreplace,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hset"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Replaces a hash and its expiry with a hash of the given fields.",
                .since = "0.2.0",
                .complexity = "O(M log N) for M fields named",
                .args = "key:key (field:string value:string)..."},
    },
    {
        .name = "hsetnx",
        .op = HF_OP_HSETNX,
        .level = HF_LEVEL_HASHES,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hsetnx,
        .apply = apply_hsetnx,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hset"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Sets a field of a hash only when the field does not exist.",
                .since = "2.0.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string value:string"},
    },
    {
        .name = "hget",
        .level = HF_LEVEL_HASHES,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hget,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the value of a field of a hash.",
                .since = "2.0.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string"},
    },
    {
        .name = "hmget",
        .level = HF_LEVEL_HASHES,
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hmget,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the values of several fields, nil for those that do not exist.",
                .since = "2.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key field:string..."},
    },
    {
        .name = "hgetall",
        .level = HF_LEVEL_HASHES,
        .arity = 2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_hgetall,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns all fields of a hash with their values.",
                .since = "2.0.0",
                .complexity = "O(N) for N fields",
                .args = "key:key"},
    },
    {
        .name = "hkeys",
        .level = HF_LEVEL_HASHES,
        .arity = 2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_hkeys,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the names of all fields of a hash.",
                .since = "2.0.0",
                .complexity = "O(N) for N fields",
                .args = "key:key"},
    },
    {
        .name = "hvals",
        .level = HF_LEVEL_HASHES,
        .arity = 2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_hvals,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the values of all fields of a hash.",
                .since = "2.0.0",
                .complexity = "O(N) for N fields",
                .args = "key:key"},
    },
    {
        .name = "hdel",
        .op = HF_OP_HDEL,
        .level = HF_LEVEL_HASHES,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hdel,
        .apply = apply_hdel,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hdel"),
        .doc = {.group = HF_GROUP_HASH,
                .summary =
                    "Deletes fields of a hash, and the key if no field remains. Returns the number of fields deleted.",
                .since = "2.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key field:string..."},
    },
    {
        .name = "hexists",
        .level = HF_LEVEL_HASHES,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hexists,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Reports whether a field of a hash exists.",
                .since = "2.0.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string"},
    },
    {
        .name = "hlen",
        .level = HF_LEVEL_HASHES,
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hlen,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the number of fields of a hash.",
                .since = "2.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "hstrlen",
        .level = HF_LEVEL_HASHES,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hstrlen,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the length of the value of a field.",
                .since = "3.2.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string"},
    },
    {
        .name = "hincrby",
        .op = HF_OP_HINCRBY,
        .level = HF_LEVEL_HASHES,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hincrby,
        .apply = apply_hincrby,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hincrby"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Adds an integer to the number in a field, which is 0 when absent, and returns the sum.",
                .since = "2.0.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string increment:integer"},
    },
    {
        .name = "hincrbyfloat",
        .op = HF_OP_HINCRBYFLOAT,
        .level = HF_LEVEL_HASHES,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hincrbyfloat,
        .apply = apply_hincrbyfloat,
        HF_PLANNED(KEY, 0),
        HF_EVENT(HASH, "hincrbyfloat"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Adds a decimal number to the number in a field, exactly, and returns the sum.",
                .since = "2.6.0",
                .complexity = "O(log N) for N fields",
                .args = "key:key field:string increment:double"},
    },
    {
        .name = "hrandfield",
        .level = HF_LEVEL_HASHES,
        .arity = -2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_hrandfield,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns one random field of a hash, or count distinct fields. With a negative count, "
                           "fields may repeat.",
                .since = "6.2.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key [count:integer [WITHVALUES]]"},
    },
    {
        .name = "hscan",
        .level = HF_LEVEL_HASHES,
        .arity = -3,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_hscan,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like SCAN, but iterates over the fields of a hash.",
                .since = "2.8.0",
                .complexity = "O(log N) per call, O(N) to iterate over N fields",
                .args = "key:key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOVALUES]"},
    },
    {.name = NULL},
};
