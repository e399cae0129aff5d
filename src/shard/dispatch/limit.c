/* limit.c: the leader enforces maxmemory before it proposes a write that may add data to keys.
 *
 * The size is known only for applied entries, so such writes also wait while those in flight could take it more than a
 * small part beyond the limit. One write is always admitted, however large it is. */
#include "apply/limit.h"
#include "command/hidden.h"
#include "dispatch/internal.h"

#define SLACK_PARTS 20u /* the limit divided by this */

void hf_dispatcher_set_fullness(struct hf_dispatcher *d, enum hf_fullness fullness)
{
    d->fullness = fullness;
    hf_dispatch_wake_growing(d);
}

void hf_dispatch_wake_growing(struct hf_dispatcher *d)
{
    if (!d->wait_size.first)
        return;
    d->wakes_size = true;
    hf_dispatch_ask_run(d);
}

static enum hf_fullness find_fullness(const struct hf_dispatcher *d, const struct hf_limit *limit)
{
    uint64_t bytes = hf_state_size(d->state).bytes;
    enum hf_fullness fullness = d->fullness;

    if (limit->policy == HF_POLICY_NOEVICTION)
        fullness = bytes > limit->bytes ? HF_FULLNESS_FULL : HF_FULLNESS_ROOM;
    if (fullness == HF_FULLNESS_ROOM && d->growing_bytes != 0 &&
        bytes + d->growing_bytes > limit->bytes + limit->bytes / SLACK_PARTS)
        return HF_FULLNESS_EVICTING;
    return fullness;
}

static uint64_t estimate_growth(const struct hf_args *args)
{
    uint64_t bytes = 0;

    for (uint32_t i = 1; i < args->n; i++)
        bytes += args->at[i].len + HF_SIZE_PER_KEY / 2; /* a key and its value are two arguments */
    return bytes;
}

enum hf_admission hf_dispatch_admit(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    const struct hf_limit *limit = hf_state_limit(d->state);
    enum hf_growth growth = limit->bytes != 0 ? hf_command_growth(req->command, &req->args) : HF_GROWTH_NONE;

    req->growing_bytes = 0;
    if (growth == HF_GROWTH_NONE)
        return ADMIT;
    switch (find_fullness(d, limit)) {
    case HF_FULLNESS_ROOM:
        req->growing_bytes = estimate_growth(&req->args);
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
