/* budget.c: the default of apply-memory. Apply reads it, so the leader records in the log what the smallest member of
 * its shard has announced. */
#include "command/budget.h"
#include "acl/tenants.h"
#include "base/log.h"
#include "command/hidden.h"
#include "operate/internal.h"

void hf_operate_budget_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value)
{
    bool was_waived = o->budget.settings.is_waived;

    hf_budget_follow(&o->budget.settings, name, value);
    if (o->budget.settings.is_waived && !was_waived)
        HF_LOG_WARN("operate", "this upgraded cluster does not limit the memory of a request, which can end all nodes",
                    "remedy=\"%s\"", "holdfast upgrade finalize enables the default limit");
    hf_gauge_set(o->budget.gauge, (int64_t)o->budget.settings.bytes);
    hf_gauge_set(o->budget.steps_gauge, (int64_t)o->budget.settings.steps);
}

static void on_recorded(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    (void)fate; /* the next check repeats a write that has failed */
    (void)reply;
    ((struct hf_operator *)req->data)->budget.is_recording = false;
}

/* Release 0.6.0 ends the waiver of an upgraded cluster with the setting or the first tenant, and `finalize` always. */
static bool is_waived(struct hf_operator *o, uint32_t level)
{
    return o->budget.settings.is_waived && level < HF_LEVEL_NO_WAIVERS &&
           hf_operate_known_value(o, "apply-memory").len == 0 &&
           (o->config.rights == NULL || hf_tenants_count(o->config.rights) == 0);
}

void hf_operate_budget_record(struct hf_operator *o)
{
    bool is_complete;
    uint64_t bytes = hf_consensus_members_apply_bytes(o->consensus, &is_complete);
    uint64_t recorded = o->budget.settings.default_bytes;
    uint64_t own_index = hf_consensus_own_term_index(o->consensus);
    uint32_t level = o->is_raising ? o->raised_level : hf_state_level(o->state);
    char text[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(HF_SETTING_BUDGET_DEFAULT),
                               hf_slice(text, hf_format_int64(text, (int64_t)bytes))};

    if (o->budget.is_recording || bytes == 0 || bytes == recorded || is_waived(o, level))
        return;
    /* The first value directly follows the command that raises the level. Others need the current record. */
    if (!o->is_raising && (own_index == 0 || hf_state_applied_index(o->state) < own_index))
        return;
    if (!is_complete && recorded != 0 && bytes > recorded) /* the smallest member may be down */
        return;
    o->budget.write = (struct hf_propose_req){.data = o, .cb = on_recorded};
    o->budget.is_recording =
        hf_command_plan(hf_command_internal(words[0]), &o->plan, &(struct hf_args){words, 3}) == 0 &&
        hf_propose(o->proposer, &o->budget.write, &o->plan) == 0;
}
