/* foreign.c: starts the commands of a dispatcher without a replica (foreign.h). It acts as a follower whose state is
 * bypassed, so start.c forwards them and handles the results. */
#include "dispatch/internal.h"
#include "sql/pages.h"

bool hf_dispatcher_awaits(const struct hf_dispatcher *d, uint64_t member)
{
    for (const struct destination *to = d->destinations; to; to = to->next)
        if (to->node_id == member)
            return true;
    return false;
}

/* The client's node holds a paused command, as pause.c describes. The lane is polled like one without a link. */
static bool is_paused(const struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    if (lane->is_paused)
        hf_dispatch_resume_lane(lane);
    lane->is_paused = d->home->pause.until_ms != 0 && !d->is_stopped && hf_dispatch_is_paused(req);
    if (lane->is_paused)
        req->queued_ns = d->env->boot_ns(d->env);
    return lane->is_paused;
}

static enum hf_wait refuse(struct hf_lane *lane, struct hf_dispatch_req *req, enum hf_cause cause)
{
    hf_dispatch_leave_queue(lane, req);
    req->detail = req->missing_level;
    hf_dispatch_fail(req, cause);
    return WAIT_NOTHING;
}

/* LOCK relies on the gate of the preceding BEGIN, but the mesh can return to a deposed leader (R698). */
static bool is_lock_in_earlier_term(const struct hf_lane *lane, const struct hf_dispatch_req *req, uint64_t term)
{
    return term < lane->term && (req->command->flags & HF_CMD_SQL) && hf_sql_is_pages(&req->args) &&
           hf_sql_pages_kind_of(&req->args) == HF_SQL_PAGES_LOCK;
}

enum hf_wait hf_dispatch_start_foreign(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct hf_foreign_shard *shard = d->foreign;

    if (req->command->flags & (HF_CMD_OPERATE | HF_CMD_NOGATE) && req->command->special != HF_SPECIAL_NODE) {
        hf_dispatch_reject(req, "ERR the command can run only on the node that its client is connected to");
        return WAIT_NOTHING;
    }
    if (is_paused(d, lane, req))
        return WAIT_LEADER;
    if (!hf_dispatch_bind(lane, req))
        return WAIT_LANE;
    shard->on_use(shard);
    if (shard->leader == 0 || is_lock_in_earlier_term(lane, req, shard->term))
        return WAIT_LEADER;
    if (lane->guard && !(req->command->flags & HF_CMD_READ)) {
        enum hf_clearance clearance = lane->guard(req);

        if (clearance != HF_CLEARANCE_NOW)
            return clearance == HF_CLEARANCE_LATER ? WAIT_LEADER : refuse(lane, req, HF_CAUSE_LEADER_TIMEOUT);
    }
    req->missing_level = 0;
    if (shard->level < HF_LEVEL_MAX && req->command->flags & HF_CMD_WRITE && hf_dispatch_plan(req) == 0) {
        if (d->plan.level > shard->level) {
            req->missing_level = d->plan.level;
            /* Once this node's shard is finalized, the other one is about to be, or the view of it is outdated. */
            return hf_dispatch_is_held(d->home, req->missing_level) ? refuse(lane, req, HF_CAUSE_HELD) : WAIT_LEADER;
        }
        if (hf_dispatch_refuse_demand(req))
            return WAIT_NOTHING;
    }
    return hf_dispatch_forward(d, lane, req, shard->leader, shard->term);
}
