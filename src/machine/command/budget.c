/* budget.c: keeps each request, and the requests of an entry together, within apply-memory. See budget.h. */
#include "command/budget.h"

#include "command/nest.h"
#include "command/ops.h"

#include <inttypes.h>

#define UNLIMITED_BYTES (UINT64_C(1) << 50) /* until a leader has recorded a number as the default */

static uint64_t parse_setting(struct hf_slice value)
{
    char text[HF_SETTING_VALUE_MAX + 1];
    uint64_t bytes;
    int64_t number;

    if (value.len == 0 || value.len >= sizeof text)
        return 0;
    if (hf_parse_int64(value, &number))
        return hf_min_u64((uint64_t)number, UNLIMITED_BYTES);
    memcpy(text, value.ptr, value.len);
    text[value.len] = 0;
    return hf_parse_bytes(text, &bytes) ? hf_min_u64(bytes, UNLIMITED_BYTES) : 0;
}

void hf_budget_follow(struct hf_budget_settings *s, struct hf_slice name, struct hf_slice value)
{
    if (hf_slice_is(name, HF_SETTING_BUDGET)) {
        s->set_bytes = parse_setting(value);
    } else if (hf_slice_is(name, HF_SETTING_BUDGET_DEFAULT)) {
        s->default_bytes = parse_setting(value);
        s->is_waived = hf_slice_is(value, HF_BUDGET_WAIVED);
    }
    s->bytes = s->set_bytes != 0 ? s->set_bytes : s->default_bytes;
}

static uint64_t read_setting(struct hf_store *s, const char *name)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(name), &value) ? parse_setting(value) : 0;
}

struct hf_budget hf_budget_of(struct hf_store *s)
{
    uint64_t bytes;

    if (hf_store_level(s) < HF_LEVEL_BUDGET)
        return (struct hf_budget){0};
    bytes = read_setting(s, HF_SETTING_BUDGET);
    if (bytes == 0)
        bytes = read_setting(s, HF_SETTING_BUDGET_DEFAULT);
    return (struct hf_budget){.bytes = bytes != 0 ? bytes : UNLIMITED_BYTES};
}

bool hf_budget_is_waived(struct hf_store *s)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(HF_SETTING_BUDGET_DEFAULT), &value) &&
           hf_slice_eq(value, hf_slice_str(HF_BUDGET_WAIVED));
}

static void reply_exceeded(const struct hf_budget *b, uint64_t limit_bytes, const char *prefix, struct hf_reply *out)
{
    if (limit_bytes < b->bytes)
        hf_reply_errorf(
            out, "%sTRYAGAIN nothing was executed: concurrent requests have used up apply-memory (%" PRIu64 " bytes)",
            prefix, b->bytes);
    else
        hf_reply_errorf(out, "%s" HF_ERR_BUDGET " (%" PRIu64 " bytes); nothing was executed", prefix, b->bytes);
}

/* A request can always use its weight, whatever others have done. Beyond their weights, the requests of an entry share
 * a little more than one budget, so that one of them can have all of it in a busy cluster. */
static uint64_t limit_for(const struct hf_budget *b, uint64_t own_bytes)
{
    uint64_t shared = b->bytes + b->bytes / 4;

    return hf_min_u64(b->bytes, own_bytes + (b->excess_bytes < shared ? shared - b->excess_bytes : 1));
}

static __attribute__((noinline)) void apply_metered(struct hf_apply_ctx *cx, const struct hf_command *row,
                                                    uint64_t own_bytes, struct hf_reader *in, struct hf_reply *out)
{
    enum hf_guard guard = hf_guard_of(row);
    struct hf_savepoint saved = guard == HF_GUARD_UNDO ? hf_apply_save(cx) : (struct hf_savepoint){0};
    struct hf_meter meter = {.limit_bytes = limit_for(&cx->budget, own_bytes)};
    size_t start = out->buf.len;

    (void)hf_store_swap_meter(cx->store, meter);
    if (guard != HF_GUARD_SIZE) {
        row->apply(cx, in, out);
        (void)hf_store_fits(cx->store, 0);
    } else {
        (void)hf_store_fits(cx->store, hf_reader_left(in));
    }
    meter = hf_store_swap_meter(cx->store, (struct hf_meter){0});
    if (!meter.is_exceeded) {
        if (guard == HF_GUARD_UNDO)
            hf_store_keep(cx->store);
        else if (guard == HF_GUARD_SIZE)
            row->apply(cx, in, out);
        cx->budget.excess_bytes += meter.bytes - hf_min_u64(meter.bytes, own_bytes);
        return;
    }
    if (guard == HF_GUARD_UNDO)
        hf_apply_undo(cx, &saved);
    *in = hf_reader(hf_slice(in->end, 0)); /* the handler may have stopped early */
    out->buf.len = start;
    reply_exceeded(&cx->budget, meter.limit_bytes, row->op == HF_OP_EXEC ? HF_ERR_EXEC_REFUSED : "", out);
    cx->is_refused = true;
}

static __attribute__((noinline)) void apply_weighed(struct hf_apply_ctx *cx, const struct hf_command *row,
                                                    struct hf_reader *in, struct hf_reply *out)
{
    struct hf_budget *b = &cx->budget;
    struct hf_weight w = {0};
    bool has_room;

    if (b->bytes == 0 || b->is_in_request || ((row->flags & HF_CMD_WRAPS) && hf_guard_of(row) == HF_GUARD_CARRIER)) {
        row->apply(cx, in, out);
        return;
    }
    hf_weigh(&w, row->op, hf_slice(in->p, hf_reader_left(in)));
    if (w.is_carrier) {
        row->apply(cx, in, out);
        return;
    }
    has_room = b->weight_bytes == 0 || b->weight_bytes + w.bytes <= HF_ENTRY_WEIGHT_MAX;
    b->weight_bytes += has_room ? w.bytes : 0;
    b->is_in_request = true;
    if ((has_room && !w.is_open && w.bytes <= b->bytes / 2) || w.is_exempt || hf_guard_of(row) == HF_GUARD_NONE)
        row->apply(cx, in, out);
    else
        apply_metered(cx, row, has_room ? hf_min_u64(w.bytes, HF_ENTRY_WEIGHT_MAX) : 0, in, out);
    b->is_in_request = false;
}

/* The usual SET takes a short cut with the same result. */
void hf_apply_request(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_budget *b = &cx->budget;
    struct hf_slice payload = hf_slice(in->p, hf_reader_left(in));
    uint64_t bytes = b->weight_bytes + HF_ROW_WEIGHT + payload.len;

    if (row->op == HF_OP_SET && !b->is_in_request && bytes <= HF_ENTRY_WEIGHT_MAX && bytes <= b->bytes / 2 &&
        hf_set_is_blind(payload)) {
        b->weight_bytes = bytes;
        row->apply(cx, in, out);
    } else {
        apply_weighed(cx, row, in, out);
    }
}

void hf_apply_metered_read(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_read_ctx *read,
                           const struct hf_args *words, struct hf_reply *out)
{
    struct hf_meter outer = hf_store_swap_meter(cx->store, (struct hf_meter){.limit_bytes = cx->budget.bytes});
    size_t start = out->buf.len;
    bool limits_reply = cx->budget.bytes != 0 && cx->budget.bytes < read->bytes_max;

    if (limits_reply)
        read->bytes_max = cx->budget.bytes;
    row->read(read, words, out);
    if (limits_reply && read->is_too_long)
        (void)hf_store_fits(cx->store, cx->budget.bytes + 1);
    if (!hf_store_swap_meter(cx->store, outer).is_exceeded)
        return;
    read->is_too_long = false;
    out->buf.len = start;
    hf_reply_read_over_budget(out, cx->budget.bytes);
}

void hf_reply_read_over_budget(struct hf_reply *out, uint64_t budget_bytes)
{
    hf_reply_errorf(out, "ERR this read needs more memory than apply-memory allows (%" PRIu64 " bytes)", budget_bytes);
}
