/* empty.c: answers a pop as a read if it finds nothing, so that polling an empty queue does not use the log. */
#include "command/ops.h"
#include "types/collection.h"

static void reply_empty(uint16_t op, bool has_count, struct hf_reply *out)
{
    if (op == HF_OP_LMPOP || op == HF_OP_ZMPOP || (has_count && (op == HF_OP_LPOP || op == HF_OP_RPOP)))
        hf_reply_null_array(out);
    else if (has_count && (op == HF_OP_SPOP || op == HF_OP_ZPOPMIN || op == HF_OP_ZPOPMAX))
        hf_reply_end(out, hf_reply_begin(out, op == HF_OP_SPOP ? HF_REPLY_SET : HF_REPLY_PAIRS), 0);
    else if (op == HF_OP_ZPOPMIN || op == HF_OP_ZPOPMAX)
        hf_reply_array(out, 0);
    else
        hf_reply_null(out);
}

/* A key that is absent by log time is absent by any later clock, so this needs no tick. */
void hf_read_empty_pop(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_command *row = hf_command_find(args->at[0]);
    bool moves = row->op == HF_OP_LMOVE || row->op == HF_OP_RPOPLPUSH;
    struct hf_plan plan = {0};
    struct hf_row found;

    cx->needs_write = hf_command_plan(row, &plan, args) != 0;
    hf_plan_free(&plan);
    for (uint32_t i = 0; !cx->needs_write && hf_command_next_key(row, args, &i) && !(moves && i > 1);)
        cx->needs_write = hf_store_peek(cx->store, args->at[i], &found);
    reply_empty(row->op, args->n > 2, out);
}
