/* inline.c: reads that run between the commands of an entry, and the trial that precedes them.
 *
 * An inline read is not a part of the entry, and only one node runs it, so it must leave no trace in the state. It
 * cannot pause or run again, because the next command of its client may be the next one in the entry. The dispatcher
 * therefore inlines a read only if it was short in a trial. The writes between the two can still make it long, as a
 * RENAME does, and it then has the limit of steps of a read that cannot pause. */
#include "apply/internal.h"

#include "base/util.h"
#include "command/budget.h"

#define STEP_NS           10u
#define TRIAL_STEPS       50000u /* of all its reads together */
#define BRIEF_TRIAL_STEPS 5000u  /* on the loop */
#define NO_LIMIT          (UINT64_C(1) << 60)

bool inline_try(struct hf_state *st, struct hf_state_read *trial, bool is_brief)
{
    uint64_t limit = is_brief ? BRIEF_TRIAL_STEPS : TRIAL_STEPS, used = 0;
    struct hf_state_read *req = trial->tried;
    struct hf_buf scratch = {0};

    for (; req != NULL && used < limit; req = req->next) {
        uint64_t steps;

        req->reply = (struct hf_reply){.buf = scratch};
        steps = long_reads_run_within(st, req, limit - used, is_brief ? READ_BRIEF_TRIAL : READ_TRIAL);
        scratch = req->reply.buf;
        scratch.len = 0;
        req->reply = (struct hf_reply){0};
        if (steps >= limit - used) {
            used = limit;
            break;
        }
        req->tried_ns = steps * STEP_NS;
        used += steps;
    }
    hf_buf_free(&scratch);
    trial->tried_ns = used * STEP_NS;
    for (struct hf_state_read *rest = req; rest != NULL; rest = rest->next)
        rest->tried_ns = 0;
    return req == NULL;
}

/* The reads of an account share one limit in each entry for what exceeds a trial. A spare only has that of a trial,
 * since the leader may have run it as a long read. */
static void run(struct inline_reads *all, struct hf_state_read *req)
{
    struct hf_store *s = all->st->store;
    uint64_t shared = req->is_spare ? TRIAL_STEPS : hf_budget_steps(s, req->sender_realm);
    uint64_t limit = NO_LIMIT, steps;

    if (shared != 0)
        limit = TRIAL_STEPS + shared - hf_min_u64(shared, hf_tally_of(&all->excess, req->account));
    req->reply = (struct hf_reply){.claim = req->claim};
    steps = long_reads_run_within(all->st, req, limit, READ_INLINE);
    req->index++; /* it has seen a part of the next entry */
    req->is_failed = steps > limit;
    req->tried_ns = hf_min_u64(steps, limit) * STEP_NS;
    if (steps > TRIAL_STEPS)
        hf_tally_add(&all->excess, req->account, (int64_t)(hf_min_u64(steps, limit) - TRIAL_STEPS));
}

void inline_run(struct inline_reads *all, uint32_t position)
{
    struct hf_store_place place = hf_store_step_out(all->st->store);

    for (; all->next != NULL && all->next->position == position; all->next = all->next->next)
        run(all, all->next);
    hf_store_step_in(all->st->store, place);
}
