/* limit.c: the leader enforces maxmemory before it proposes a write that may add data to keys. This file finds those
 * writes and estimates their growth; shard/evictor decides. */
#include "apply/limit.h"
#include "command/hidden.h"
#include "command/nest.h"
#include "dispatch/internal.h"

void hf_dispatcher_set_admission(struct hf_dispatcher *d,
                                 enum hf_fullness (*admit)(void *data, struct hf_growing growing), void *data)
{
    d->admit = admit;
    d->admit_data = data;
}

void hf_dispatcher_wake_growing(struct hf_dispatcher *d)
{
    if (d->wait_size.n == 0)
        return;
    d->wakes_size = true;
    hf_dispatch_ask_run(d);
}

/* Rows and records do not count: writes of keys near the limit would otherwise wait for a large statement. */
static bool add_growth(void *data, const struct hf_command *row, const struct hf_args *args)
{
    uint64_t *bytes = data;

    if (hf_row_growth(row) == HF_GROWTH_NONE)
        return false;
    if (row->flags & HF_CMD_SQL) {
        *bytes += HF_SIZE_PER_KEY; /* for hf_commands */
        return false;
    }
    for (uint32_t i = 1; i < args->n; i++)
        *bytes += args->at[i].len + HF_SIZE_PER_KEY / 2; /* a key and its value are two arguments */
    return false;
}

enum hf_admission hf_dispatch_admit(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    bool is_limited = d->admit != NULL && req->context.carrier.realm == 0 && hf_state_limit(d->state)->bytes != 0;
    enum hf_growth growth = is_limited ? hf_command_growth(req->command, &req->args) : HF_GROWTH_NONE;

    req->growing_bytes = 0;
    if (growth == HF_GROWTH_NONE)
        return ADMIT;
    switch (d->admit(d->admit_data, d->growing)) {
    case HF_FULLNESS_ROOM:
        (void)hf_nested_find(req->command, &req->args, add_growth, &req->growing_bytes);
        return ADMIT;
    case HF_FULLNESS_EVICTING:
        return ADMIT_LATER;
    case HF_FULLNESS_FULL:
        break;
    }
    if (growth == HF_GROWTH_BY_SCRIPT)
        return ADMIT_AS_FULL;
    if (strcmp(req->command->name, HF_COMMAND_EXEC) == 0)
        hf_reply_error(&req->reply, "EXECABORT Transaction discarded because of: " HF_ERR_OOM);
    else
        hf_reply_error(&req->reply, HF_ERR_OOM);
    return ADMIT_NEVER;
}
