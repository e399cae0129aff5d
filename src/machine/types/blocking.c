/* blocking.c: the blocking commands on lists and sorted sets. These handlers take an element if there is one and
 * otherwise return nil, which is also their complete behaviour in a transaction. The dispatcher does the waiting
 * (dispatch/wait.c). */
#include "types/collection.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/types.h"

#include <math.h>

/* ---- timeouts ------------------------------------------------------------------------------------ */

/* Seconds, also parts of them; 0 = for ever. NULL, or the error. */
static const char *parse_timeout(struct hf_slice text, int64_t *ms)
{
    double seconds;

    if (!hf_parse_score(text, &seconds) || isinf(seconds))
        return "ERR timeout is not a float or out of range";
    if (seconds < 0)
        return "ERR timeout is negative";
    if (seconds * 1000 >= 9e15)
        return "ERR timeout is out of range";
    *ms = (int64_t)ceil(seconds * 1000);
    return NULL;
}

static bool waits_at(const struct hf_args *args, uint32_t i, uint32_t keys_max, struct hf_waits *out)
{
    *out = (struct hf_waits){.keys_max = keys_max};
    return parse_timeout(args->at[i], &out->timeout_ms) == NULL;
}

static bool waits_last(const struct hf_args *args, struct hf_waits *out)
{
    return waits_at(args, args->n - 1, 0, out);
}

static bool waits_first(const struct hf_args *args, struct hf_waits *out)
{
    return waits_at(args, 1, 0, out);
}

/* The destination need not be there. */
static bool waits_for_source(const struct hf_args *args, struct hf_waits *out)
{
    return waits_at(args, args->n - 1, 1, out);
}

static uint32_t find_ready(struct hf_read_ctx *cx, const struct hf_args *args)
{
    const struct hf_command *row = hf_command_find(args->at[0]);
    enum hf_type type = row->doc.group == HF_GROUP_LIST ? HF_TYPE_LIST : HF_TYPE_ZSET;
    bool has_wrong_type = false;
    struct hf_waits waits;
    struct hf_row found;

    if (!row->waits(args, &waits))
        return HF_READY_ANYWAY;
    for (uint32_t i = 0, n = 0; hf_command_next_key(row, args, &i) && (waits.keys_max == 0 || n < waits.keys_max);) {
        n++;
        if (!hf_read_peek(cx, args->at[i], &found))
            continue;
        if (found.type != type) {
            has_wrong_type = true;
            continue;
        }
        if (row->waits == waits_for_source) /* the destination follows */
            has_wrong_type = hf_read_peek(cx, args->at[i + 1], &found) && found.type != type;
        return has_wrong_type ? n | HF_READY_FAILS : n;
    }
    return has_wrong_type ? HF_READY_WRONG_TYPE : 0;
}

/* ---- BLPOP, BRPOP, BZPOPMIN, BZPOPMAX ------------------------------------------------------------ */

static int plan_keys(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t ms;
    const char *error = parse_timeout(args->at[args->n - 1], &ms);

    return error ? hf_plan_refuse(plan, error) : hf_plan_items(plan, args, 1, args->n - 2, 1);
}

static void reply_first(struct hf_apply_ctx *cx, struct hf_slice key, enum hf_type type, uint64_t rank,
                        struct hf_reply *out)
{
    uint32_t level = hf_store_level(cx->store);
    struct hf_item item;
    struct hf_buf name = {0};

    hf_reply_array(out, type == HF_TYPE_LIST ? 2 : 3);
    hf_reply_bulk(out, key);
    if (!hf_store_item_at(cx->store, key, rank, &item))
        return;
    if (type == HF_TYPE_LIST) {
        hf_reply_bulk(out, item.value);
        hf_store_list_cut(cx->store, key, cx->revision, rank, 1);
        return;
    }
    hf_reply_bulk(out, item.name);
    hf_reply_double(out, hf_item_score(&item), level);
    hf_buf_put(&name, item.name.ptr, item.name.len);
    hf_store_item_del(cx->store, key, cx->revision, hf_buf_slice(&name));
    hf_buf_free(&name);
}

static void pop_first(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, enum hf_type type,
                      bool is_last)
{
    uint32_t n;
    struct hf_reader keys = hf_payload_items(in, 1, &n);
    bool is_there;

    if (!hf_reader_done(in))
        return;
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice key = hf_read_slice(&keys);

        if (!hf_items_may_apply(cx, type, key, out, &is_there))
            return;
        if (!is_there)
            continue;
        reply_first(cx, key, type, is_last ? hf_store_items(cx->store, key) - 1 : 0, out);
        return;
    }
    hf_reply_null_array(out);
}

static void apply_blpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop_first(cx, in, out, HF_TYPE_LIST, false);
}

static void apply_brpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop_first(cx, in, out, HF_TYPE_LIST, true);
}

static void apply_bzpopmin(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop_first(cx, in, out, HF_TYPE_ZSET, false);
}

static void apply_bzpopmax(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop_first(cx, in, out, HF_TYPE_ZSET, true);
}

/* ---- those that do what another command does ----------------------------------------------------- */

static int plan_as(struct hf_plan *plan, const struct hf_args *args, uint16_t op, struct hf_slice timeout)
{
    int64_t ms;
    const char *error = parse_timeout(timeout, &ms);

    return error ? hf_plan_refuse(plan, error) : hf_command_by_op(op)->plan(plan, args);
}

static int plan_blmove(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_as(plan, args, HF_OP_LMOVE, args->at[5]);
}

static int plan_brpoplpush(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_as(plan, args, HF_OP_RPOPLPUSH, args->at[3]);
}

/* The timeout stands before what the others have. */
static int plan_blmpop(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_as(plan, &(struct hf_args){args->at + 1, args->n - 1}, HF_OP_LMPOP, args->at[1]);
}

static int plan_bzmpop(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_as(plan, &(struct hf_args){args->at + 1, args->n - 1}, HF_OP_ZMPOP, args->at[1]);
}

static void apply_blmove(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_command_by_op(HF_OP_LMOVE)->apply(cx, in, out);
}

static void apply_blmpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_command_by_op(HF_OP_LMPOP)->apply(cx, in, out);
}

static void apply_bzmpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_command_by_op(HF_OP_ZMPOP)->apply(cx, in, out);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WAITS(name_, op_, arity_, flags_, plan_, apply_, waits_)                                                       \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .plan = (plan_), .apply = (apply_), .waits = (waits_), .find_ready = find_ready

const struct hf_command hf_commands_blocking[] = {
    {WAITS("blpop", HF_OP_BLPOP, -3, 0, plan_keys, apply_blpop, waits_last), .keys = HF_ALL_KEYS_BUT_LAST,
     HF_EVENT(LIST, "lpop"),
     HF_DOC(HF_GROUP_LIST, "2.0.0", "O(K + log N) for K keys", "key:key... timeout:double",
            "Removes the first element of the first non-empty list and returns the key and the element. Blocks until "
            "one is available.")},
    {WAITS("brpop", HF_OP_BRPOP, -3, 0, plan_keys, apply_brpop, waits_last), .keys = HF_ALL_KEYS_BUT_LAST,
     HF_EVENT(LIST, "rpop"),
     HF_DOC(HF_GROUP_LIST, "2.0.0", "O(K + log N) for K keys", "key:key... timeout:double",
            "Like BLPOP, but removes the last element.")},
    {WAITS("blmove", HF_OP_BLMOVE, 6, HF_CMD_DENYOOM, plan_blmove, apply_blmove, waits_for_source), .keys = HF_TWO_KEYS,
     .events.refine = hf_events_of_lmove,
     HF_DOC(HF_GROUP_LIST, "6.2.0", "O(log N)",
            "source:key destination:key (LEFT | RIGHT) (LEFT | RIGHT) timeout:double",
            "Like LMOVE, but blocks until an element is available.")},
    {WAITS("brpoplpush", HF_OP_BRPOPLPUSH, 4, HF_CMD_DENYOOM, plan_brpoplpush, apply_blmove, waits_for_source),
     .keys = HF_TWO_KEYS, .events.refine = hf_events_of_lmove,
     HF_DOC(HF_GROUP_LIST, "2.2.0", "O(log N)", "source:key destination:key timeout:double",
            "Like RPOPLPUSH, but blocks until an element is available.")},
    {WAITS("blmpop", HF_OP_BLMPOP, -5, 0, plan_blmpop, apply_blmpop, waits_first), .keys = HF_COUNTED_KEYS(2),
     .events.refine = hf_events_of_lmpop,
     HF_DOC(HF_GROUP_LIST, "7.0.0", "O(K + log N + M) for K keys and M elements returned",
            "timeout:double numkeys:integer key:key... (LEFT | RIGHT) [COUNT count:integer]",
            "Like LMPOP, but blocks until an element is available.")},
    {WAITS("bzpopmin", HF_OP_BZPOPMIN, -3, HF_CMD_FAST, plan_keys, apply_bzpopmin, waits_last),
     .keys = HF_ALL_KEYS_BUT_LAST, HF_EVENT(ZSET, "zpopmin"),
     HF_DOC(HF_GROUP_SORTED_SET, "5.0.0", "O(K + log N) for K keys", "key:key... timeout:double",
            "Removes the member with the lowest score from the first non-empty sorted set and returns the key, member "
            "and score. Blocks until one is available.")},
    {WAITS("bzpopmax", HF_OP_BZPOPMAX, -3, HF_CMD_FAST, plan_keys, apply_bzpopmax, waits_last),
     .keys = HF_ALL_KEYS_BUT_LAST, HF_EVENT(ZSET, "zpopmax"),
     HF_DOC(HF_GROUP_SORTED_SET, "5.0.0", "O(K + log N) for K keys", "key:key... timeout:double",
            "Like BZPOPMIN, but removes the member with the highest score.")},
    {WAITS("bzmpop", HF_OP_BZMPOP, -5, 0, plan_bzmpop, apply_bzmpop, waits_first), .keys = HF_COUNTED_KEYS(2),
     .events.refine = hf_events_of_zmpop,
     HF_DOC(HF_GROUP_SORTED_SET, "7.0.0", "O(K + M log N) for K keys and M members returned",
            "timeout:double numkeys:integer key:key... (MIN | MAX) [COUNT count:integer]",
            "Like ZMPOP, but blocks until a member is available.")},
    {.name = NULL},
};
