/* list.c: the list commands. Indexes start at 0; negative indexes count from the end. */
#include "types/collection.h"

#include "command/args.h"
#include "command/budget.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/types.h"

#include "base/mem.h"
#include "base/notices.h"
#include "store/realms.h"

#include <inttypes.h>

#define ELEMENT_HEAD_BYTES 5u /* in a reply */

/* ---- what they share ----------------------------------------------------------------------------- */

/* The rank of an index that may count from the end. */
static bool find_index(int64_t index, uint64_t n, uint64_t *rank)
{
    *rank = (uint64_t)(index < 0 ? index + (int64_t)n : index);
    return *rank < n;
}

struct elements {
    struct hf_reply *out;
    struct hf_read_ctx *cx; /* NULL: of a write */
    size_t start;
    uint32_t n;
};

static bool show_element(void *data, const struct hf_item *item)
{
    struct elements *e = data;

    if (e->cx && hf_read_is_too_long(e->cx, e->out, e->start))
        return false;
    hf_reply_bulk(e->out, item->value);
    e->n++;
    return true;
}

static bool add_bytes(void *data, const struct hf_item *item)
{
    *(uint64_t *)data += item->value.len;
    return *(uint64_t *)data <= HF_REPLY_BYTES_MAX;
}

/* Whether a write may return and remove so many elements of an end; if not, out has the error. */
static bool may_take(struct hf_apply_ctx *cx, struct hf_slice key, uint64_t rank, uint64_t n, struct hf_reply *out)
{
    uint64_t bytes = 0;

    if (n <= 1)
        return true;
    if (n > HF_ITEMS_WORK_MAX) {
        hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
        return false;
    }
    hf_store_items_walk(cx->store, key, rank, n, false, add_bytes, &bytes);
    if (bytes > HF_REPLY_BYTES_MAX) {
        hf_reply_errorf(out, "ERR nothing was done: the elements are longer than %u bytes together",
                        HF_REPLY_BYTES_MAX);
        return false;
    }
    bytes = 2 * (bytes + n * ELEMENT_HEAD_BYTES); /* the reply and a copy */
    if (bytes <= HF_DEMAND_BYTES_MIN || bytes <= cx->budget.bytes || cx->budget.bytes == 0)
        return true;
    if (hf_store_level(cx->store) < HF_LEVEL_NO_WAIVERS) {
        hf_notice("A pop of more than half of apply-memory will fail. Use a smaller count.",
                  hf_store_entered(cx->store), "a pop from a list");
        return true;
    }
    (void)hf_store_fits(cx->store, bytes); /* this ends a request that runs under the meter */
    hf_reply_errorf(out, HF_ERR_BUDGET " (%" PRIu64 " bytes); nothing was removed: use a smaller count",
                    cx->budget.bytes);
    return false;
}

/* An array of the elements at one end, the outermost first, which go. n: how many, at least one, and there. */
static bool take(struct hf_apply_ctx *cx, struct hf_slice key, bool is_right, uint64_t n_all, uint64_t n,
                 struct hf_reply *out)
{
    struct elements e = {.out = out};
    size_t mark;

    if (!may_take(cx, key, is_right ? n_all - n : 0, n, out))
        return false;
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    hf_store_items_walk(cx->store, key, is_right ? n_all - 1 : 0, n, is_right, show_element, &e);
    hf_reply_end(out, mark, e.n);
    hf_store_list_cut(cx->store, key, cx->revision, is_right ? n_all - n : 0, n);
    return true;
}

/* ---- LPUSH, RPUSH, LPUSHX, RPUSHX ---------------------------------------------------------------- */

static int plan_push(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

static void push(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool is_right, bool needs_list)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader elements = hf_payload_items(in, 1, &n);
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n && (is_there || !needs_list); i++)
        hf_store_list_insert(cx->store, key, cx->revision, is_right ? UINT64_MAX : 0, hf_read_slice(&elements));
    hf_reply_int(out, (int64_t)hf_store_items(cx->store, key));
}

static void apply_lpush(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    push(cx, in, out, false, false);
}

static void apply_rpush(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    push(cx, in, out, true, false);
}

static void apply_lpushx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    push(cx, in, out, false, true);
}

static void apply_rpushx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    push(cx, in, out, true, true);
}

/* ---- LPOP, RPOP, LMPOP --------------------------------------------------------------------------- */

static int plan_pop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count = -1;

    if (args->n > 3)
        return hf_plan_refuse_arity(plan);
    if (args->n == 3 && (!hf_arg_int64(args, 2, &count) || count < 0))
        return hf_plan_refuse(plan, "ERR value is out of range, must be positive");
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, count);
    return 0;
}

static void pop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool is_right)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t count = hf_payload_int64(in);
    struct hf_item item;
    uint64_t n, rank;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    if (!is_there) {
        if (count < 0)
            hf_reply_null(out);
        else
            hf_reply_null_array(out);
        return;
    }
    n = hf_store_items(cx->store, key);
    if (count == 0) {
        hf_reply_array(out, 0);
        return;
    }
    if (count > 0) {
        take(cx, key, is_right, n, (uint64_t)count < n ? (uint64_t)count : n, out);
        return;
    }
    rank = is_right ? n - 1 : 0;
    if (hf_store_item_at(cx->store, key, rank, &item))
        hf_reply_bulk(out, item.value);
    hf_store_list_cut(cx->store, key, cx->revision, rank, 1);
}

static void apply_lpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop(cx, in, out, false);
}

static void apply_rpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop(cx, in, out, true);
}

/* LEFT or RIGHT; -1: neither. */
static int side_at(const struct hf_args *args, uint32_t i)
{
    return hf_arg_switch(args, i, "RIGHT", "LEFT");
}

static int plan_lmpop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count = 1;
    uint32_t n, at;
    int side, rc = hf_plan_counted_keys(plan, args, 1, &n);

    if (rc != 0)
        return hf_arg_int64(args, 1, &count) && count > 0 ? hf_plan_refuse(plan, HF_ERR_SYNTAX) : rc;
    at = 2 + n;
    side = side_at(args, at);
    if (side < 0 || (args->n > at + 1 && (args->n != at + 3 || !hf_arg_is(args, at + 1, "COUNT"))))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (args->n > at + 1 && (!hf_arg_int64(args, at + 2, &count) || count < 1))
        return hf_plan_refuse(plan, "ERR count should be greater than 0");
    hf_buf_put_u8(&plan->payload, (uint8_t)side);
    hf_plan_put_int64(plan, count);
    return hf_plan_items(plan, args, 2, n, 1);
}

/* The first list among the keys that is there. */
static void apply_lmpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_right = hf_read_u8(in) != 0, is_there;
    uint64_t count = hf_read_u64(in);
    uint32_t n;
    struct hf_reader keys = hf_payload_items(in, 1, &n);
    struct hf_reply found = {.discard = out->discard};

    if (!hf_reader_done(in))
        return;
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice key = hf_read_slice(&keys);
        uint64_t n_all;

        if (!hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
            return;
        if (!is_there)
            continue;
        n_all = hf_store_items(cx->store, key);
        if (take(cx, key, is_right, n_all, count < n_all ? count : n_all, &found)) {
            hf_reply_array(out, 2);
            hf_reply_bulk(out, key);
        }
        hf_reply_move(out, &found);
        return;
    }
    hf_reply_null_array(out);
}

/* ---- LREM, LTRIM, LSET, LINSERT ------------------------------------------------------------------ */

static int plan_lrem(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count;

    if (!hf_arg_int64(args, 2, &count))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, count);
    hf_plan_put_bytes(plan, args->at[3]);
    return 0;
}

struct search {
    struct hf_slice element;
    uint64_t rank; /* of the next one that is seen */
    bool is_back;
    uint64_t *found; /* ranks */
    uint32_t n, n_max, cap;
};

static bool look_at(void *data, const struct hf_item *item)
{
    struct search *s = data;
    uint64_t rank = s->is_back ? s->rank-- : s->rank++;

    if (!hf_slice_eq(item->value, s->element))
        return true;
    if (s->n == s->cap) {
        s->cap = s->cap ? s->cap * 2 : 16;
        s->found = hf_realloc(s->found, s->cap * sizeof s->found[0]);
    }
    s->found[s->n++] = rank;
    return s->n < s->n_max;
}

/* Removes what was found, from the last one on, so that the ranks before it hold. Neighbours go together. */
static void cut_found(struct hf_apply_ctx *cx, struct hf_slice key, const struct search *s)
{
    for (uint32_t i = 0; i < s->n;) {
        uint64_t last = s->found[s->is_back ? i : s->n - 1 - i], n = 1;

        for (i++; i < s->n && s->found[s->is_back ? i : s->n - 1 - i] + n == last; i++)
            n++;
        hf_store_list_cut(cx->store, key, cx->revision, last + 1 - n, n);
    }
}

static void apply_lrem(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t count = hf_payload_int64(in);
    struct search s = {.element = hf_read_slice(in), .is_back = count < 0, .n_max = HF_ITEMS_WORK_MAX + 1};
    uint64_t wanted = count < 0 ? 0 - (uint64_t)count : (uint64_t)count, n;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    n = is_there ? hf_store_items(cx->store, key) : 0;
    if (wanted != 0 && wanted < s.n_max)
        s.n_max = (uint32_t)wanted;
    s.rank = s.is_back && n != 0 ? n - 1 : 0;
    if (n != 0)
        hf_store_items_walk(cx->store, key, s.rank, n, s.is_back, look_at, &s);
    if (s.n > HF_ITEMS_WORK_MAX) {
        hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
    } else {
        cut_found(cx, key, &s);
        hf_reply_int(out, s.n);
    }
    hf_free(s.found);
}

static int plan_ltrim(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t first, last;

    if (!hf_arg_int64(args, 2, &first) || !hf_arg_int64(args, 3, &last))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, first);
    hf_plan_put_int64(plan, last);
    return 0;
}

static void apply_ltrim(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t first = hf_payload_int64(in), last = hf_payload_int64(in);
    uint64_t n, from, count;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    hf_reply_ok(out);
    if (!is_there)
        return;
    n = hf_store_items(cx->store, key);
    if (!hf_find_range(first, last, n, &from, &count)) {
        hf_store_del(cx->store, key);
        return;
    }
    if (from + count < n)
        hf_store_list_cut(cx->store, key, cx->revision, from + count, n - from - count);
    if (from != 0)
        hf_store_list_cut(cx->store, key, cx->revision, 0, from);
}

static int plan_lset(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t index;

    if (!hf_arg_int64(args, 2, &index))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, index);
    hf_plan_put_bytes(plan, args->at[3]);
    return 0;
}

static void apply_lset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t index = hf_payload_int64(in);
    struct hf_slice element = hf_read_slice(in);
    uint64_t rank;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    if (!is_there) {
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
        return;
    }
    if (!find_index(index, hf_store_items(cx->store, key), &rank)) {
        hf_reply_error(out, "ERR index out of range");
        return;
    }
    hf_store_list_set(cx->store, key, cx->revision, rank, element);
    hf_reply_ok(out);
}

static int plan_linsert(struct hf_plan *plan, const struct hf_args *args)
{
    int is_behind = hf_arg_switch(args, 2, "AFTER", "BEFORE");

    if (is_behind < 0)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u8(&plan->payload, (uint8_t)is_behind);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[3]);
    hf_plan_put_bytes(plan, args->at[4]);
    return 0;
}

static void apply_linsert(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_behind = hf_read_u8(in) != 0, is_there;
    struct hf_slice key = hf_read_slice(in);
    struct search s = {.element = hf_read_slice(in), .n_max = 1};
    struct hf_slice element = hf_read_slice(in);

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, key, out, &is_there))
        return;
    if (!is_there) {
        hf_reply_int(out, 0);
        return;
    }
    hf_store_items_walk(cx->store, key, 0, UINT64_MAX, false, look_at, &s);
    if (s.n != 0)
        hf_store_list_insert(cx->store, key, cx->revision, s.found[0] + is_behind, element);
    hf_reply_int(out, s.n != 0 ? (int64_t)hf_store_items(cx->store, key) : -1);
    hf_free(s.found);
}

/* ---- LMOVE, RPOPLPUSH ---------------------------------------------------------------------------- */

static int plan_move(struct hf_plan *plan, const struct hf_args *args, int from_right, int to_right)
{
    if (from_right < 0 || to_right < 0)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u8(&plan->payload, (uint8_t)from_right);
    hf_buf_put_u8(&plan->payload, (uint8_t)to_right);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

static int plan_lmove(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_move(plan, args, side_at(args, 3), side_at(args, 4));
}

static int plan_rpoplpush(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_move(plan, args, true, false);
}

static void apply_lmove(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool from_right = hf_read_u8(in) != 0, to_right = hf_read_u8(in) != 0, is_there, is_target_there;
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);
    struct hf_buf element = {0};
    struct hf_item item;
    uint64_t n;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, from, out, &is_there))
        return;
    if (!is_there) {
        hf_reply_null(out);
        return;
    }
    if (!hf_items_may_apply(cx, HF_TYPE_LIST, to, out, &is_target_there))
        return;
    n = hf_store_items(cx->store, from);
    if (!hf_store_item_at(cx->store, from, from_right ? n - 1 : 0, &item))
        return;
    hf_reply_bulk(out, item.value);
    hf_buf_put(&element, item.value.ptr, item.value.len); /* the store lends it until its next call */
    /* First in, then out: a list that is both must not vanish in between, with its expiry. */
    hf_store_list_insert(cx->store, to, cx->revision, to_right ? UINT64_MAX : 0, hf_buf_slice(&element));
    if (hf_slice_eq(from, to))
        hf_store_list_cut(cx->store, from, cx->revision, from_right ? n - to_right : !to_right, 1);
    else
        hf_store_list_cut(cx->store, from, cx->revision, from_right ? n - 1 : 0, 1);
    hf_buf_free(&element);
}

/* ---- LMOVEM -------------------------------------------------------------------------------------- */

static int plan_lmovem(struct hf_plan *plan, const struct hf_args *args)
{
    int from_right = side_at(args, 3), to_right = side_at(args, 4), is_exact = 0, is_block = 0;
    int64_t count = 1;

    if (args->n > 5) {
        is_exact = hf_arg_switch(args, 5, "EXACTLY", "COUNT");
        is_block = hf_arg_switch(args, 7, "BULK", "OBO");
    }
    if (from_right < 0 || to_right < 0 || is_exact < 0 || is_block < 0 || args->n > 8)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (args->n > 5 && (!hf_arg_int64(args, 6, &count) || count < 1))
        return hf_plan_refuse(plan, "ERR count should be greater than 0");
    hf_buf_put_u8(&plan->payload, (uint8_t)from_right);
    hf_buf_put_u8(&plan->payload, (uint8_t)to_right);
    hf_buf_put_u8(&plan->payload, (uint8_t)((is_exact ? HF_LMOVEM_EXACTLY : 0) | (is_block ? HF_LMOVEM_BULK : 0)));
    hf_plan_put_int64(plan, count);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

static bool copy_element(void *data, const struct hf_item *item)
{
    hf_buf_put_slice(data, item->value);
    return true;
}

/* Moves n elements, which are there, in the order in which they stand in the list or in the other one. */
static void move_elements(struct hf_apply_ctx *cx, struct hf_slice from, bool from_right, struct hf_slice to,
                          bool to_right, uint64_t n, bool is_back, struct hf_reply *out)
{
    uint64_t n_all = hf_store_items(cx->store, from), first = from_right ? n_all - n : 0;
    struct hf_buf elements = {0};
    struct hf_reader in;

    hf_store_items_walk(cx->store, from, is_back ? first + n - 1 : first, n, is_back, copy_element, &elements);
    in = hf_reader(hf_buf_slice(&elements));
    hf_reply_array(out, (uint32_t)n);
    /* First in, then out, as with LMOVE. */
    for (uint64_t i = 0; i < n; i++) {
        struct hf_slice element = hf_read_slice(&in);

        hf_reply_bulk(out, element);
        hf_store_list_insert(cx->store, to, cx->revision, to_right ? UINT64_MAX : i, element);
    }
    if (hf_slice_eq(from, to) && !to_right)
        first += n;
    hf_store_list_cut(cx->store, from, cx->revision, first, n);
    hf_buf_free(&elements);
}

static void apply_lmovem(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool from_right = hf_read_u8(in) != 0, to_right = hf_read_u8(in) != 0, is_there, is_target_there;
    unsigned flags = hf_read_u8(in);
    uint64_t count = hf_read_u64(in), n;
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_LIST, from, out, &is_there))
        return;
    n = is_there ? hf_store_items(cx->store, from) : 0;
    if (n == 0 || (n < count && (flags & HF_LMOVEM_EXACTLY))) {
        hf_reply_null_array(out);
        return;
    }
    if (count > n)
        count = n;
    /* One by one, what leaves at one end and enters at the same end of the other list is turned round. */
    if (hf_items_may_apply(cx, HF_TYPE_LIST, to, out, &is_target_there) &&
        may_take(cx, from, from_right ? n - count : 0, count, out))
        move_elements(cx, from, from_right, to, to_right, count, !(flags & HF_LMOVEM_BULK) && from_right == to_right,
                      out);
}

/* ---- reads --------------------------------------------------------------------------------------- */

static void read_llen(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_LIST, args->at[1], out, &is_there))
        hf_reply_int(out, is_there ? (int64_t)hf_store_items(cx->store, args->at[1]) : 0);
}

static void read_lindex(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    int64_t index;
    uint64_t rank;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_LIST, args->at[1], out, &is_there))
        return;
    if (is_there && !hf_arg_int64(args, 2, &index))
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    else if (is_there && find_index(index, hf_store_items(cx->store, args->at[1]), &rank) &&
             hf_store_item_at(cx->store, args->at[1], rank, &item))
        hf_reply_bulk(out, item.value);
    else
        hf_reply_null(out);
}

static void read_lrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct elements e = {.out = out, .cx = cx, .start = out->buf.len};
    int64_t first, last;
    uint64_t from, count;
    bool is_there;
    size_t mark;

    if (!hf_arg_int64(args, 2, &first) || !hf_arg_int64(args, 3, &last)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (!hf_items_may_read(cx, HF_TYPE_LIST, args->at[1], out, &is_there))
        return;
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (is_there && hf_find_range(first, last, hf_store_items(cx->store, args->at[1]), &from, &count)) {
        hf_expect_items(cx, args->at[1], count, out);
        hf_store_items_walk(cx->store, args->at[1], from, count, false, show_element, &e);
    }
    hf_reply_end(out, mark, e.n);
}

struct lpos {
    struct hf_slice element;
    struct hf_reply *out;
    uint64_t rank, to_skip, count; /* count 0 = all */
    bool is_back;
    uint32_t n;
};

static bool note_position(void *data, const struct hf_item *item)
{
    struct lpos *p = data;
    uint64_t rank = p->is_back ? p->rank-- : p->rank++;

    if (!hf_slice_eq(item->value, p->element))
        return true;
    if (p->to_skip != 0) {
        p->to_skip--;
        return true;
    }
    hf_reply_int(p->out, (int64_t)rank);
    return ++p->n != p->count;
}

#define ERR_RANK                                                                                                       \
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start "     \
    "from the end of the list"

/* NULL, or the error. */
static const char *parse_lpos(const struct hf_args *args, int64_t *rank, int64_t *count, int64_t *longest)
{
    for (uint32_t i = 3; i < args->n; i += 2) {
        int64_t *v = hf_arg_is(args, i, "RANK")     ? rank
                     : hf_arg_is(args, i, "COUNT")  ? count
                     : hf_arg_is(args, i, "MAXLEN") ? longest
                                                    : NULL;

        if (!v || i + 1 == args->n)
            return HF_ERR_SYNTAX;
        if (!hf_arg_int64(args, i + 1, v) || *v == INT64_MIN)
            return v == rank    ? HF_ERR_NOT_INTEGER
                   : v == count ? "ERR COUNT can't be negative"
                                : "ERR MAXLEN can't be negative";
        if (v == rank && *v == 0)
            return ERR_RANK;
        if (v != rank && *v < 0)
            return v == count ? "ERR COUNT can't be negative" : "ERR MAXLEN can't be negative";
    }
    return NULL;
}

static void read_lpos(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t rank = 1, count = -1, longest = 0;
    const char *error = parse_lpos(args, &rank, &count, &longest);
    struct lpos p = {.element = args->at[2], .out = out};
    uint64_t n;
    bool is_there;
    size_t mark = 0;

    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!hf_items_may_read(cx, HF_TYPE_LIST, args->at[1], out, &is_there))
        return;
    p.is_back = rank < 0;
    p.to_skip = (uint64_t)(rank < 0 ? -rank : rank) - 1;
    p.count = count < 0 ? 1 : (uint64_t)count;
    n = is_there ? hf_store_items(cx->store, args->at[1]) : 0;
    p.rank = p.is_back && n != 0 ? n - 1 : 0;
    if (count >= 0)
        mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (n != 0)
        hf_store_items_walk(cx->store, args->at[1], p.rank, longest != 0 ? (uint64_t)longest : n, p.is_back,
                            note_position, &p);
    if (count >= 0)
        hf_reply_end(out, mark, p.n);
    else if (p.n == 0)
        hf_reply_null(out);
}

void hf_events_of_lmpop(const struct hf_feed_record *r, struct hf_event events[2])
{
    events[0] = (struct hf_event){HF_EVENTS_LIST, r->detail[0] ? "rpop" : "lpop"};
}

/* A list that is both source and destination keeps its length and gets both events. */
void hf_events_of_lmove(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->change.items >= r->change.items_before)
        events[0] = (struct hf_event){HF_EVENTS_LIST, r->detail[1] ? "rpush" : "lpush"};
    if (r->change.items <= r->change.items_before)
        events[1] = (struct hf_event){HF_EVENTS_LIST, r->detail[0] ? "rpop" : "lpop"};
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = (name_), .op = (op_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_WRITE | (flags_),  \
    .plan = (plan_), .apply = (apply_)
#define READ(name_, arity_, flags_, read_)                                                                             \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_READ | (flags_),                \
    .keys = HF_ONE_KEY, .read = (read_)
#define DOC(...) HF_DOC(HF_GROUP_LIST, __VA_ARGS__)

const struct hf_command hf_commands_list[] = {
    {WRITE("lpush", HF_OP_LPUSH, -3, HF_CMD_DENYOOM | HF_CMD_FAST, plan_push, apply_lpush), .keys = HF_ONE_KEY,
     HF_PLANNED(KEY, 0), HF_EVENT(LIST, "lpush"),
     DOC("1.0.0", "O(M log N) for M elements named", "key:key element:string...",
         "Prepends elements to a list, one at a time, and returns its length.")},
    {WRITE("rpush", HF_OP_RPUSH, -3, HF_CMD_DENYOOM | HF_CMD_FAST, plan_push, apply_rpush), .keys = HF_ONE_KEY,
     HF_PLANNED(KEY, 0), HF_EVENT(LIST, "rpush"),
     DOC("1.0.0", "O(M log N) for M elements named", "key:key element:string...",
         "Appends elements to a list, and returns its length.")},
    {WRITE("lpushx", HF_OP_LPUSHX, -3, HF_CMD_DENYOOM | HF_CMD_FAST, plan_push, apply_lpushx), .keys = HF_ONE_KEY,
     HF_EVENT(LIST, "lpush"),
     DOC("2.2.0", "O(M log N) for M elements named", "key:key element:string...",
         "Like LPUSH, but only if the list exists.")},
    {WRITE("rpushx", HF_OP_RPUSHX, -3, HF_CMD_DENYOOM | HF_CMD_FAST, plan_push, apply_rpushx), .keys = HF_ONE_KEY,
     HF_EVENT(LIST, "rpush"),
     DOC("2.2.0", "O(M log N) for M elements named", "key:key element:string...",
         "Like RPUSH, but only if the list exists.")},
    {WRITE("lpop", HF_OP_LPOP, -2, HF_CMD_FAST | HF_CMD_MAY_READ, plan_pop, apply_lpop), .read = hf_read_empty_pop,
     .keys = HF_ONE_KEY, HF_PLANNED(KEY, 0), HF_EVENT(LIST, "lpop"),
     DOC("1.0.0", "O(log N + M) for M elements returned", "key:key [count:integer]",
         "Removes and returns the first element of a list, or the first count elements.")},
    {WRITE("rpop", HF_OP_RPOP, -2, HF_CMD_FAST | HF_CMD_MAY_READ, plan_pop, apply_rpop), .read = hf_read_empty_pop,
     .keys = HF_ONE_KEY, HF_PLANNED(KEY, 0), HF_EVENT(LIST, "rpop"),
     DOC("1.0.0", "O(log N + M) for M elements returned", "key:key [count:integer]",
         "Like LPOP, but from the end of the list, in reverse order.")},
    {WRITE("lmpop", HF_OP_LMPOP, -4, HF_CMD_MAY_READ, plan_lmpop, apply_lmpop), .read = hf_read_empty_pop,
     .keys = HF_COUNTED_KEYS(1), .events.refine = hf_events_of_lmpop,
     DOC("7.0.0", "O(K + log N + M) for K keys and M elements returned",
         "numkeys:integer key:key... (LEFT | RIGHT) [COUNT count:integer]",
         "Removes elements from one end of the first non-empty list and returns the key and the elements.")},
    {WRITE("lrem", HF_OP_LREM, 4, 0, plan_lrem, apply_lrem), .keys = HF_ONE_KEY, HF_EVENT(LIST, "lrem"),
     DOC("1.0.0", "O(N)", "key:key count:integer element:string",
         "Removes the first count elements that equal a value; the last ones if count is negative, and all if it is "
         "0.")},
    {WRITE("ltrim", HF_OP_LTRIM, 4, 0, plan_ltrim, apply_ltrim), .keys = HF_ONE_KEY, HF_EVENT(LIST, "ltrim"),
     DOC("1.0.0", "O(log N)", "key:key start:integer stop:integer", "Removes all elements of a list outside a range.")},
    {WRITE("lset", HF_OP_LSET, 4, HF_CMD_DENYOOM, plan_lset, apply_lset), .keys = HF_ONE_KEY, HF_EVENT(LIST, "lset"),
     DOC("1.0.0", "O(log N)", "key:key index:integer element:string", "Replaces an element of a list.")},
    {WRITE("linsert", HF_OP_LINSERT, 5, HF_CMD_DENYOOM, plan_linsert, apply_linsert), .keys = HF_ONE_KEY,
     HF_EVENT(LIST, "linsert"),
     DOC("2.2.0", "O(N) to find the pivot, O(log N) to insert", "key:key (BEFORE | AFTER) pivot:string element:string",
         "Inserts an element before or after the first occurrence of the pivot. Returns the length of the list, 0 if "
         "the list does not exist, or -1 if the pivot is not found.")},
    {WRITE("lmove", HF_OP_LMOVE, 5, HF_CMD_DENYOOM | HF_CMD_MAY_READ, plan_lmove, apply_lmove),
     .read = hf_read_empty_pop, .keys = HF_TWO_KEYS, .events.refine = hf_events_of_lmove,
     DOC("6.2.0", "O(log N)", "source:key destination:key (LEFT | RIGHT) (LEFT | RIGHT)",
         "Moves an element from one end of a list to one end of the same or another list, and returns it.")},
    {WRITE("lmovem", HF_OP_LMOVEM, -5, HF_CMD_DENYOOM, plan_lmovem, apply_lmovem), .keys = HF_TWO_KEYS,
     .events.refine = hf_events_of_lmove,
     DOC("8.10.0", "O(M log N) for M elements moved",
         "source:key destination:key (LEFT | RIGHT) (LEFT | RIGHT) [(COUNT count:integer | EXACTLY exactly:integer) "
         "(OBO | BULK)]",
         "Moves up to count elements from one end of a list to one end of the same or another list, and returns them "
         "in destination order. EXACTLY moves all of them or none. OBO moves them one by one; BULK keeps their "
         "order.")},
    {WRITE("rpoplpush", HF_OP_RPOPLPUSH, 3, HF_CMD_DENYOOM | HF_CMD_MAY_READ, plan_rpoplpush, apply_lmove),
     .read = hf_read_empty_pop, .keys = HF_TWO_KEYS, .events.refine = hf_events_of_lmove,
     DOC("1.2.0", "O(log N)", "source:key destination:key",
         "Moves the last element of a list to the start of the same or another list, and returns it.")},
    {READ("llen", 2, HF_CMD_FAST, read_llen), DOC("1.0.0", "O(1)", "key:key", "Returns the length of a list.")},
    {READ("lindex", 3, 0, read_lindex),
     DOC("1.0.0", "O(log N)", "key:key index:integer", "Returns an element of a list by its index.")},
    {READ("lrange", 4, 0, read_lrange),
     DOC("1.0.0", "O(log N + M) for M elements returned", "key:key start:integer stop:integer",
         "Returns a range of elements of a list.")},
    {READ("lpos", -3, 0, read_lpos),
     DOC("6.0.6", "O(N)", "key:key element:string [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN len:integer]",
         "Returns the indexes of matching elements in a list.")},
    {.name = NULL},
};
