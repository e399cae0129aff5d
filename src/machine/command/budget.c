/* budget.c: keeps each request, and the requests of an entry together, within apply-memory and apply-steps. See
 * budget.h. */
#include "command/budget.h"

#include "base/invariant.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/realm.h"

#include <inttypes.h>

#define UNLIMITED_BYTES (UINT64_C(1) << 50) /* until a leader has recorded a number as the default */
#define NOTED_STEPS_MIN 4096u               /* a shorter request is not worth an account */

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

static uint64_t default_steps(uint64_t set_steps, bool is_waived, bool is_tenant)
{
    return set_steps != 0 || is_waived || !is_tenant ? set_steps : HF_STEPS_OF_TENANTS;
}

void hf_budget_follow(struct hf_budget_settings *s, struct hf_slice name, struct hf_slice value)
{
    if (hf_slice_is(name, HF_SETTING_BUDGET)) {
        s->set_bytes = parse_setting(value);
    } else if (hf_slice_is(name, HF_SETTING_BUDGET_DEFAULT)) {
        s->default_bytes = parse_setting(value);
        s->is_waived = hf_slice_is(value, HF_BUDGET_WAIVED);
    } else if (hf_slice_is(name, HF_SETTING_STEPS)) {
        s->set_steps = parse_setting(value);
        s->has_steps = value.len != 0;
    } else if (hf_slice_is(name, HF_SETTING_STEPS_WAIVED)) {
        s->are_steps_waived = value.len != 0;
    } else if (hf_slice_is(name, "level")) {
        s->level = parse_setting(value);
    }
    s->steps = s->level >= HF_LEVEL_WORK ? default_steps(s->set_steps, s->are_steps_waived && !s->has_steps, true) : 0;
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

void hf_budget_end_waivers(struct hf_store *s)
{
    struct hf_slice none = {0};

    if (hf_budget_is_waived(s))
        hf_store_setting_put(s, hf_slice_str(HF_SETTING_BUDGET_DEFAULT), none);
    if (hf_store_setting_get(s, hf_slice_str(HF_SETTING_STEPS_WAIVED), &(struct hf_slice){0}))
        hf_store_setting_put(s, hf_slice_str(HF_SETTING_STEPS_WAIVED), none);
}

void hf_budget_end(struct hf_budget *b)
{
    HF_INVARIANT(!b->is_in_request && b->steps == 0); /* otherwise later requests have run without their limits */
    if (b->used.total != 0)
        hf_tally_clear(&b->used);
}

uint64_t hf_budget_steps(struct hf_store *s, uint64_t realm)
{
    struct hf_realm_note note;
    struct hf_slice value;

    /* Only the operator's tool writes to a hidden realm, in batches whose size it has chosen. */
    if (realm != 0 && hf_realm_note(s, realm, &note) != HF_REALM_LIVE)
        return 0;
    if (realm != 0 && note.max_steps != 0)
        return note.max_steps;
    if (hf_store_setting_get(s, hf_slice_str(HF_SETTING_STEPS), &value) && value.len != 0)
        return default_steps(hf_min_u64(parse_setting(value), HF_STEPS_MAX), false, realm != 0);
    if (realm == 0 || hf_store_level(s) < HF_LEVEL_WORK)
        return 0;
    return default_steps(0, hf_store_setting_get(s, hf_slice_str(HF_SETTING_STEPS_WAIVED), &value), true);
}

void hf_reply_over_steps(struct hf_store *s, uint64_t realm, const char *prefix, struct hf_reply *out)
{
    hf_reply_errorf(out, "%s" HF_ERR_STEPS "%s allows (%" PRIu64 "); nothing was executed", prefix,
                    realm != 0 ? "the tenant's max-steps" : "apply-steps", hf_budget_steps(s, realm));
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

/* The leader fills an entry by the times of earlier commands, and cannot foresee that fast ones become slow. The
 * requests of one realm in an entry therefore share this many steps (R822). */
static uint64_t entry_steps(uint64_t limit_steps)
{
    return limit_steps + HF_STEPS_OF_TENANTS;
}

static uint64_t steps_for(const struct hf_budget *b)
{
    uint64_t used = b->used.total != 0 ? hf_tally_of(&b->used, b->realm) : 0, shared = entry_steps(b->steps);

    return hf_min_u64(b->steps, used < shared ? shared - used : 1);
}

/* A refused request uses up half of the shared steps, so that an entry repeats it only once, however low the limit. */
static void note_steps(struct hf_budget *b, const struct hf_meter *m)
{
    uint64_t steps = m->steps - hf_min_u64(m->steps, b->loading_steps), half = (entry_steps(b->steps) + 1) / 2;

    if (hf_meter_is_over_steps(m))
        steps = m->limit_steps > half ? m->limit_steps : half;
    if (steps >= NOTED_STEPS_MIN)
        hf_tally_add(&b->used, b->realm, (int64_t)steps);
    b->loading_steps = 0;
}

static void refuse(struct hf_apply_ctx *cx, const struct hf_meter *m, const char *prefix, struct hf_reply *out)
{
    if (!hf_meter_is_over_steps(m))
        reply_exceeded(&cx->budget, m->limit_bytes, prefix, out);
    else if (m->limit_steps == cx->budget.steps)
        hf_reply_over_steps(cx->store, cx->budget.realm, prefix, out);
    else
        hf_reply_errorf(out, "%sTRYAGAIN nothing was executed: concurrent requests have used up %s", prefix,
                        cx->budget.realm != 0 ? "the tenant's max-steps" : "apply-steps");
    cx->is_refused = true;
}

/* Handlers skip the work for a reply that is discarded, such as the reads of a transaction. The steps must be equal on
 * all nodes, so every node builds the reply (R820), within apply-memory instead of its pool for replies. */
static void apply_counted(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in,
                          struct hf_reply *out)
{
    struct hf_claim *claim = out->claim;
    struct hf_reply unheard = {0};
    bool was_unheard = cx->budget.is_unheard, builds_own = out->discard && cx->budget.steps != 0;

    out->claim = cx->budget.steps != 0 ? NULL : claim;
    cx->budget.is_unheard |= builds_own;
    row->apply(cx, in, builds_own ? &unheard : out);
    cx->budget.is_unheard = was_unheard;
    out->claim = claim;
    hf_reply_free(&unheard);
    (void)hf_store_fits(cx->store, 0);
}

/* own_bytes: its weight, or UNLIMITED_BYTES if only its steps are limited. */
static __attribute__((noinline)) void apply_metered(struct hf_apply_ctx *cx, const struct hf_command *row,
                                                    uint64_t own_bytes, struct hf_reader *in, struct hf_reply *out)
{
    enum hf_guard guard = hf_guard_of(row);
    bool has_savepoint = guard == HF_GUARD_UNDO || guard == HF_GUARD_STEPS;
    struct hf_savepoint saved = has_savepoint ? hf_apply_save(cx) : (struct hf_savepoint){0};
    struct hf_meter meter = {.limit_bytes =
                                 own_bytes == UNLIMITED_BYTES ? own_bytes : limit_for(&cx->budget, own_bytes),
                             .limit_steps = steps_for(&cx->budget)};
    size_t start = out->buf.len;

    /* A limit of 0 means none, so a budget that is used up must leave at least 1. */
    HF_INVARIANT(meter.limit_bytes != 0 && (meter.limit_steps != 0) == (cx->budget.steps != 0));
    (void)hf_store_swap_meter(cx->store, meter);
    if (guard != HF_GUARD_SIZE)
        apply_counted(cx, row, in, out);
    else
        (void)hf_store_fits(cx->store, hf_reader_left(in));
    meter = hf_store_swap_meter(cx->store, (struct hf_meter){0});
    if (meter.limit_steps != 0)
        note_steps(&cx->budget, &meter);
    if (!meter.is_exceeded) {
        if (has_savepoint)
            hf_store_keep(cx->store);
        else if (guard == HF_GUARD_SIZE)
            row->apply(cx, in, out);
        cx->budget.excess_bytes += meter.bytes - hf_min_u64(meter.bytes, own_bytes);
        return;
    }
    if (has_savepoint)
        hf_apply_undo(cx, &saved);
    *in = hf_reader(hf_slice(in->end, 0)); /* the handler may have stopped early */
    out->buf.len = start;
    refuse(cx, &meter, row->op == HF_OP_EXEC ? HF_ERR_EXEC_REFUSED : "", out);
}

/* A command on keys takes fewer steps than it has bytes of weight, unless its work depends on the data. The others
 * store their payload. */
static uint64_t find_steps(struct hf_apply_ctx *cx, const struct hf_command *row, const struct hf_weight *w)
{
    enum hf_guard guard;

    if (!w->is_open && !w->scans && (w->bytes <= HF_STEPS_MIN || row->op > HF_OP_MAX))
        return 0;
    guard = hf_guard_of(row);
    if (w->is_exempt || guard == HF_GUARD_NONE || guard == HF_GUARD_SIZE)
        return 0;
    cx->budget.realm = w->realm != 0 ? w->realm : hf_store_entered(cx->store);
    return hf_budget_steps(cx->store, cx->budget.realm);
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
    b->steps = find_steps(cx, row, &w);
    if (!(has_room && !w.is_open && w.bytes <= b->bytes / 2) && !w.is_exempt && hf_guard_of(row) != HF_GUARD_NONE &&
        hf_guard_of(row) != HF_GUARD_STEPS)
        apply_metered(cx, row, has_room ? hf_min_u64(w.bytes, HF_ENTRY_WEIGHT_MAX) : 0, in, out);
    else if (b->steps != 0)
        apply_metered(cx, row, UNLIMITED_BYTES, in, out);
    else
        row->apply(cx, in, out);
    b->steps = 0;
    b->is_in_request = false;
}

/* The usual SET takes a short cut with the same result. */
void hf_apply_request(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_budget *b = &cx->budget;
    struct hf_slice payload = hf_slice(in->p, hf_reader_left(in));
    uint64_t bytes = b->weight_bytes + HF_ROW_WEIGHT + payload.len;

    HF_INVARIANT(!hf_realm_forbids(cx->store, row)); /* every caller refuses such a command first (R582) */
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
    struct hf_meter own = {.limit_bytes = cx->budget.bytes};
    struct hf_meter outer;
    size_t start = out->buf.len;
    bool limits_reply = cx->budget.bytes != 0 && cx->budget.bytes < read->bytes_max;

    if (cx->budget.steps != 0)
        own.limit_steps = steps_for(&cx->budget);
    outer = hf_store_swap_meter(cx->store, own);
    if (limits_reply)
        read->bytes_max = cx->budget.bytes;
    row->read(read, words, out);
    if (limits_reply && read->is_too_long)
        (void)hf_store_fits(cx->store, cx->budget.bytes + 1);
    (void)hf_store_charge(cx->store, (out->buf.len - start) / HF_BYTES_A_STEP);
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
