/* zones.c: passes the settings about zones to consensus. On the leader, it also records the zones of the members in the
 * state, where they outlive the members' processes. */
#include "consensus/zones.h"
#include "command/hidden.h"
#include "operate/internal.h"

#define SETTING_ZONES "zones"

void hf_operate_zones_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value)
{
    if (hf_slice_is(name, SETTING_ZONES))
        hf_consensus_set_recorded_zones(o->consensus, value);
    else if (hf_slice_is(name, HF_SETTING_CONFIG "leader-zones"))
        hf_consensus_set_leader_zones(o->consensus, value);
}

static void on_recorded(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    (void)fate; /* the next check repeats a write that has failed */
    (void)reply;
    ((struct hf_operator *)req->data)->is_recording_zones = false;
}

void hf_operate_zones_record(struct hf_operator *o)
{
    uint64_t own_index = hf_consensus_own_term_index(o->consensus);
    struct hf_buf text = {0};

    /* Until the entries of earlier terms are applied, the record may lack a dead member. */
    if (o->is_recording_zones || own_index == 0 || hf_state_applied_index(o->state) < own_index)
        return;
    if (hf_consensus_put_zones(o->consensus, &text)) {
        struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(SETTING_ZONES), hf_buf_slice(&text)};

        o->zones_write = (struct hf_propose_req){.data = o, .cb = on_recorded};
        o->is_recording_zones =
            hf_command_plan(hf_command_internal(words[0]), &o->plan, &(struct hf_args){words, 3}) == 0 &&
            hf_propose(o->proposer, &o->zones_write, &o->plan) == 0;
    }
    hf_buf_free(&text);
}
