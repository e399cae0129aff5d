/* savepoint.c: undoes nested commands. See nest.h. */
#include "command/nest.h"

#include "command/debts.h"
#include "command/feed.h"
#include "command/ops.h"

struct hf_savepoint hf_apply_save(struct hf_apply_ctx *cx)
{
    hf_store_save(cx->store);
    return (struct hf_savepoint){.given_revision = cx->given_revision,
                                 .copied_bytes = cx->copied_bytes,
                                 .feed_len = cx->feed ? cx->feed->records.len : 0,
                                 .feed_begun = cx->feed ? cx->feed->begun : 0};
}

void hf_apply_undo(struct hf_apply_ctx *cx, const struct hf_savepoint *saved)
{
    uint64_t awaited = hf_debts_so_far(cx);

    hf_store_undo(cx->store);
    cx->given_revision = saved->given_revision;
    cx->copied_bytes = saved->copied_bytes;
    if (cx->feed) {
        cx->feed->records.len = saved->feed_len;
        cx->feed->begun = saved->feed_begun;
    }
    if (awaited != 0) /* the error may contain TOPICEXISTS (R471) */
        hf_debts_await(cx, awaited);
}

void hf_apply_keep(struct hf_apply_ctx *cx)
{
    hf_store_keep(cx->store);
    cx->is_refused = false;
}

bool hf_op_is_irreversible(uint16_t op)
{
    return op == HF_OP_SCRIPT_FLUSH || (op >= HF_OP_FUNCTION_LOAD && op <= HF_OP_FUNCTION_RESTORE);
}
