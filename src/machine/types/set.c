/* set.c: the set commands, except intersections, unions and differences (set_algebra.c). The store determines the order
 * of the members, which is the same on all nodes. */
#include "types/collection.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/meter.h"
#include "types/sample.h"
#include "types/types.h"

/* ---- SADD, SREM, SMOVE --------------------------------------------------------------------------- */

static int plan_members(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

static void apply_sadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader members = hf_payload_items(in, 1, &n);
    struct hf_item old;
    int64_t n_new = 0;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_SET, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n; i++) {
        struct hf_item item = {.name = hf_read_slice(&members)};

        if (is_there && hf_store_item_get(cx->store, key, item.name, &old))
            continue;
        n_new += hf_store_item_put(cx->store, key, HF_TYPE_SET, cx->revision, &item);
        is_there = true;
    }
    hf_reply_int(out, n_new);
}

static void apply_srem(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader members = hf_payload_items(in, 1, &n);
    int64_t n_deleted = 0;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_SET, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n && is_there; i++)
        n_deleted += hf_store_item_del(cx->store, key, cx->revision, hf_read_slice(&members));
    hf_reply_int(out, n_deleted);
}

static int plan_smove(struct hf_plan *plan, const struct hf_args *args)
{
    for (uint32_t i = 1; i < 4; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

static void apply_smove(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);
    struct hf_item old, item = {.name = hf_read_slice(in)};
    bool is_there, is_target_there, is_member;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_SET, from, out, &is_there))
        return;
    if (is_there && !hf_items_may_apply(cx, HF_TYPE_SET, to, out, &is_target_there))
        return;
    is_member = is_there && hf_store_item_get(cx->store, from, item.name, &old);
    if (is_member && !hf_slice_eq(from, to)) {
        hf_store_item_del(cx->store, from, cx->revision, item.name);
        if (!is_target_there || !hf_store_item_get(cx->store, to, item.name, &old))
            hf_store_item_put(cx->store, to, HF_TYPE_SET, cx->revision, &item);
    }
    hf_reply_int(out, is_member);
}

/* ---- SPOP ---------------------------------------------------------------------------------------- */

static int plan_spop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count = -1;

    if (args->n > 3)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (args->n == 3 && (!hf_arg_int64(args, 2, &count) || count < 0))
        return hf_plan_refuse(plan, "ERR value is out of range, must be positive");
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, count);
    return 0;
}

/* Appends members of random ranks to `names`, each as u32 length and bytes, at most `count`. False with the error in
 * out: they are too many, or too long. */
static bool draw(struct hf_apply_ctx *cx, struct hf_slice key, uint64_t count, struct hf_buf *names,
                 struct hf_reply *out)
{
    struct hf_sample sample = {.prng = &cx->prng, .n = hf_store_items(cx->store, key)};
    struct hf_item item;
    uint64_t rank;

    if (count > sample.n)
        count = sample.n;
    if (count > HF_ITEMS_WORK_MAX) {
        hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
        return false;
    }
    for (uint64_t i = 0; i < count && hf_store_fits(cx->store, 2 * names->len) && hf_sample_next(&sample, &rank); i++) {
        if (hf_store_item_at(cx->store, key, rank, &item))
            hf_buf_put_slice(names, item.name);
        if (i != 0 && names->len > HF_REPLY_BYTES_MAX) {
            hf_reply_errorf(out, "ERR nothing was done: the members are longer than %u bytes together",
                            HF_REPLY_BYTES_MAX);
            hf_sample_free(&sample);
            return false;
        }
    }
    hf_sample_free(&sample);
    return true;
}

static void apply_spop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t count = hf_payload_int64(in);
    struct hf_buf names = {0};
    struct hf_reader all;
    uint32_t n = 0;
    bool is_there;
    size_t mark = 0;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_SET, key, out, &is_there))
        return;
    if (!is_there || draw(cx, key, count < 0 ? 1 : (uint64_t)count, &names, out)) {
        all = hf_reader(hf_buf_slice(&names));
        if (count >= 0)
            mark = hf_reply_begin(out, HF_REPLY_SET);
        for (; hf_reader_left(&all) > 0; n++) {
            struct hf_slice name = hf_read_slice(&all);

            hf_reply_bulk(out, name);
            hf_store_item_del(cx->store, key, cx->revision, name);
        }
        if (count >= 0)
            hf_reply_end(out, mark, n);
        else if (n == 0)
            hf_reply_null(out);
    }
    hf_buf_free(&names);
}

/* ---- reads --------------------------------------------------------------------------------------- */

static void read_scard(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_SET, args->at[1], out, &is_there))
        hf_reply_int(out, is_there ? (int64_t)hf_store_items(cx->store, args->at[1]) : 0);
}

static void read_sismember(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_SET, args->at[1], out, &is_there))
        hf_reply_int(out, is_there && hf_read_item(cx, args->at[1], args->at[2], &item));
}

static void read_smismember(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_SET, args->at[1], out, &is_there))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++)
        hf_reply_int(out, is_there && hf_read_item(cx, args->at[1], args->at[i], &item));
}

static void read_smembers(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_all_items(cx, args, out, HF_TYPE_SET, HF_REPLY_SET, true, NULL);
}

static void read_sscan(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_scan_items(cx, args, out, HF_TYPE_SET, NULL, false);
}

static void read_srandmember(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_random_items(cx, args, out, HF_TYPE_SET, NULL, NULL);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, flags_, keys_)                                                                              \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = (flags_), .keys = keys_
#define DOC(...) HF_DOC(HF_GROUP_SET, __VA_ARGS__)

const struct hf_command hf_commands_set[] = {
    {ROW("sadd", -3, HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST, HF_ONE_KEY), .op = HF_OP_SADD, .plan = plan_members,
     .apply = apply_sadd, HF_PLANNED(KEY, 0), HF_EVENT(SET, "sadd"),
     DOC("1.0.0", "O(M log N) for M members named", "key:key member:string...",
         "Adds members to a set, and returns how many are new.")},
    {ROW("srem", -3, HF_CMD_WRITE | HF_CMD_FAST, HF_ONE_KEY), .op = HF_OP_SREM, .plan = plan_members,
     .apply = apply_srem, HF_PLANNED(KEY, 0), HF_EVENT(SET, "srem"),
     DOC("1.0.0", "O(M log N) for M members named", "key:key member:string...",
         "Removes members from a set and returns the number removed.")},
    {ROW("smove", 4, HF_CMD_WRITE | HF_CMD_FAST, HF_TWO_KEYS), .op = HF_OP_SMOVE, .plan = plan_smove,
     .apply = apply_smove, HF_EVENT(SET, "srem"), .events.destination = "sadd",
     DOC("1.0.0", "O(log N)", "source:key destination:key member:string", "Moves a member from one set to another.")},
    {ROW("spop", -2, HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_MAY_READ, HF_ONE_KEY), .read = hf_read_empty_pop,
     .op = HF_OP_SPOP, .plan = plan_spop, .apply = apply_spop, HF_EVENT(SET, "spop"),
     DOC("1.0.0", "O(M log N) for M members returned", "key:key [count:integer]",
         "Removes and returns one random member of a set, or count members.")},
    {ROW("scard", 2, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_scard,
     DOC("1.0.0", "O(1)", "key:key", "Returns the number of members of a set.")},
    {ROW("sismember", 3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_sismember,
     DOC("1.0.0", "O(log N)", "key:key member:string", "Reports whether a member is in a set.")},
    {ROW("smismember", -3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_smismember,
     DOC("6.2.0", "O(M log N) for M members named", "key:key member:string...",
         "Reports for each given member whether it is in a set.")},
    {ROW("smembers", 2, HF_CMD_READ, HF_ONE_KEY), .read = read_smembers,
     DOC("1.0.0", "O(N)", "key:key", "Returns all members of a set.")},
    {ROW("srandmember", -2, HF_CMD_READ, HF_ONE_KEY), .read = read_srandmember,
     DOC("1.0.0", "O(M log N) for M members returned", "key:key [count:integer]",
         "Returns one random member of a set, or count distinct members. With a negative count, members may repeat.")},
    {ROW("sscan", -3, HF_CMD_READ, HF_ONE_KEY), .read = read_sscan,
     DOC("2.8.0", "O(log N) per call, O(N) for a full iteration",
         "key:key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]",
         "Like SCAN, but iterates over the members of a set.")},
    {.name = NULL},
};
