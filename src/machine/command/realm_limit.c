/* realm_limit.c: see realm_limit.h. */
#include "command/realm_limit.h"

#include "command/budget.h"
#include "command/nest.h"
#include "command/timer_ops.h"

static void refuse(struct hf_apply_ctx *cx, struct hf_reply *out)
{
    hf_reply_error(out, HF_ERR_REALM_FULL);
    cx->is_refused = true;
}

static struct hf_realm_size size_of(struct hf_store *s)
{
    return hf_store_realm_size(s, hf_store_entered(s));
}

static bool has_used_excess(struct hf_store *s)
{
    struct hf_realm_note note;

    (void)hf_realm_note(s, hf_store_entered(s), &note);
    return size_of(s).bytes > note.max_bytes + hf_realm_margin(note.max_bytes);
}

static void apply_unless_growing(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in,
                                 struct hf_reply *out)
{
    uint64_t before = size_of(cx->store).key_bytes;
    struct hf_savepoint saved = hf_apply_save(cx);
    size_t start = out->buf.len;

    hf_apply_request(cx, row, in, out);
    if (size_of(cx->store).key_bytes <= before) {
        hf_store_keep(cx->store);
        return;
    }
    hf_apply_undo(cx, &saved);
    out->buf.len = start;
    refuse(cx, out);
}

/* Topics and SQL have their own checks, and the commands inside a wrapper arrive here one by one. */
void hf_realm_apply_full(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_reader *in,
                         struct hf_reply *out)
{
    bool is_limited = (row->op <= HF_OP_MAX && !(row->flags & HF_CMD_WRAPS)) || row->op == HF_OP_TIMER_SET ||
                      row->op == HF_OP_TIMER_RESTORE;

    if (is_limited && hf_planned_needs_data(row, *in)) {
        (void)hf_read_bytes(in, hf_reader_left(in));
        refuse(cx, out);
    } else if (is_limited && !(row->flags & (HF_CMD_NO_MULTI | HF_CMD_COMMON)) && row->op != HF_OP_DEL &&
               has_used_excess(cx->store)) {
        apply_unless_growing(cx, row, in, out);
    } else {
        hf_apply_request(cx, row, in, out);
    }
}
