/* emptying.h: refuses the first write to a database while flushed keys occupy the place that it needs. */
#ifndef HF_COMMAND_EMPTYING_H
#define HF_COMMAND_EMPTYING_H

#include "command/command.h"
#include "store/meter.h"
#include "store/steps.h"

/* Returns true after writing an error and setting cx->is_refused. */
static inline bool hf_emptying_refuses(struct hf_apply_ctx *cx, unsigned database, struct hf_reply *out)
{
    if (hf_store_reserve(cx->store, database, cx->budget.bytes))
        return false;
    /* A transaction whose own FLUSHDB is the cause has not expected a refusal, but it runs under the meter. */
    (void)hf_store_fits(cx->store, cx->budget.bytes + 1);
    hf_reply_error(out, "TRYAGAIN nothing was executed: nearly all databases contain keys or are being flushed");
    return cx->is_refused = true;
}

#endif
