/* demand.c: see demand.h. */
#include "dispatch/demand.h"

#include "acl/tenants.h"
#include "command/follow.h"
#include "command/nest.h"
#include "dispatch/internal.h"

#include <inttypes.h>

#define ADVICE "; nothing was executed: send it in smaller parts"

/* Without a recorded default, as under the waiver of an upgraded cluster, the limit is what the leader would record. */
static struct hf_budget_settings read_limits(struct hf_dispatcher *d)
{
    struct hf_reader in = hf_reader(hf_state_settings(d->state));
    struct hf_budget_settings s = {.level = hf_state_level(d->state)};
    bool is_complete;

    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in);

        hf_budget_follow(&s, name, hf_read_slice(&in));
    }
    if (s.bytes == 0)
        s.bytes = hf_consensus_members_apply_bytes(d->consensus, &is_complete);
    return s;
}

bool hf_demand_exceeds(struct hf_dispatcher *d, const struct hf_dispatch_req *req, const struct hf_plan *plan,
                       struct hf_reply *out)
{
    const struct hf_rights_tenant *t =
        d->config.rights ? hf_tenants_of_realm(d->config.rights, req->context.carrier.realm) : NULL;
    const char *prefix = req->command->op == HF_OP_EXEC ? HF_ERR_EXEC_REFUSED : "";
    struct hf_budget_settings s = read_limits(d);
    uint64_t steps = t == NULL ? s.set_steps : t->max_steps != 0 ? t->max_steps : s.steps;
    bool is_over_steps = steps != 0 && plan->demand.steps > steps;

    /* A blocking command may have been executed by an earlier leader. A followed source cannot repeat its commands in
     * parts, so its tool relies on the weight that any entry may have. */
    if (plan->demand.n_parts <= 1 || hf_dispatch_is_uncertain(req) ||
        (req->command->op == HF_OP_FOLLOW_APPLY && plan->demand.bytes <= HF_ENTRY_WEIGHT_MAX))
        return false;
    if (is_over_steps)
        hf_reply_errorf(out, "%s" HF_ERR_STEPS "%s allows (%" PRIu64 ")" ADVICE, prefix,
                        t ? "the tenant's max-steps" : "apply-steps", steps);
    else if (s.bytes != 0 && plan->demand.bytes > s.bytes)
        hf_reply_errorf(out, "%s" HF_ERR_BUDGET " (%" PRIu64 " bytes)" ADVICE, prefix, s.bytes);
    else
        return false;
    hf_counter_add(is_over_steps ? hf_stats_counter(d->stats, HF_METRIC_OVER_STEPS, NULL, HF_METRIC_OVER_STEPS_HELP)
                                 : hf_stats_counter(d->stats, HF_METRIC_OVER_BUDGET, NULL, HF_METRIC_OVER_BUDGET_HELP),
                   1);
    return true;
}

bool hf_dispatch_refuse_demand(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;

    if (!hf_demand_refuses(d->home, req, &d->plan, &req->reply))
        return false;
    hf_dispatch_leave_queue(req->lane, req);
    hf_dispatch_finish(req, END_REJECTED);
    return true;
}
