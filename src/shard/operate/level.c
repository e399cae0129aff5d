/* level.c: raises the feature level of this node's shard.
 *
 * After its election and once a second, the leader checks whether every member has announced a level above the
 * cluster's. If so, it proposes an entry that raises the level (R26). If that fails, the next check repeats it. */
#include "base/assert.h"
#include "base/log.h"
#include "command/hidden.h"
#include "members/members.h"
#include "operate/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void on_raised(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_operator *o = req->data;

    (void)reply;
    o->is_raising = false;
    if (fate == HF_FATE_APPLIED)
        HF_LOG_INFO("operate", "the cluster's feature level was raised", "level=%" PRIu32, hf_state_level(o->state));
}

/* Shard 0 stays at the lowest level of the others, so that they can apply all that it makes (R207). */
static uint32_t highest_level(const struct hf_operator *o)
{
    const struct hf_map *map = hf_state_map(o->state);
    uint32_t level = hf_state_level(o->state) == 1 ? HF_LEVEL_MAX : HF_LEVEL_AUTOMATIC;

    if (hf_consensus_shard(o->consensus) != 0)
        return level;
    /* Former members may have become a shard that the map of this state does not have yet. */
    if (hf_state_applied_index(o->state) < hf_members_change_index(o->consensus))
        return 0;
    for (uint32_t i = 1; map != NULL && i < hf_map_n_listed(map); i++)
        if (map->shards[i].level < level)
            level = map->shards[i].level;
    return level;
}

void hf_operate_level_look(struct hf_operator *o)
{
    uint32_t level = hf_consensus_members_level(o->consensus), present = hf_state_level(o->state);
    const struct hf_command *row = hf_command_internal(hf_slice_str(HF_COMMAND_LEVEL));
    char text[16];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_LEVEL), hf_slice(text, 0)};
    struct hf_args args = {words, 2};
    int rc;

    if (level > highest_level(o))
        level = highest_level(o);
    if (o->is_raising || level <= present)
        return;
    words[1].len = (size_t)snprintf(text, sizeof text, "%" PRIu32, level);
    if (hf_command_plan(row, &o->plan, &args) != 0)
        HF_UNREACHABLE();
    memset(&o->raise, 0, sizeof o->raise);
    o->raise.data = o;
    o->raise.cb = on_raised;
    rc = hf_propose(o->proposer, &o->raise, &o->plan);
    if (rc < 0) /* not the leader any more, or too much to do: the next look comes */
        return;
    o->is_raising = true;
    o->raised_level = level;
    HF_LOG_INFO("operate", "every member supports a higher feature level: raising the cluster's level",
                "from=%" PRIu32 " to=%" PRIu32, present, level);
}
