/* level.c: raises the feature level of this node's shard.
 *
 * A leader that finds a state below the floor applies its journal, and then proposes an entry that raises the level
 * (R26). A majority suffices, because every release that is admitted as a peer supports the floor. If that fails, the
 * next check repeats it. HF.UPGRADE FINALIZE proposes the remaining step, which needs every member. It makes one
 * attempt, so a refused command has no later effect. */
#include "entry/level.h"
#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/log.h"
#include "command/hidden.h"
#include "members/members.h"
#include "operate/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define FIRST_OWN_INDEX 2u    /* of the first leader of a log, which begins with its configuration */
#define FOUNDERS_MS     1000u /* how long a new cluster waits for a founder to announce its level */

static void on_raised(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_operator *o = req->data;
    struct hf_operation *op = o->finalizing;

    (void)reply;
    o->is_raising = false;
    o->finalizing = NULL;
    if (fate == HF_FATE_APPLIED)
        HF_LOG_INFO("operate", "the cluster's feature level was raised", "level=%" PRIu32, o->raised_level);
    if (op == NULL)
        return;
    hf_crash_point("finalize-decided");
    if (fate == HF_FATE_APPLIED)
        hf_reply_int(&op->reply, o->raised_level);
    else if (fate == HF_FATE_REFUSED)
        hf_reply_error(&op->reply, "TRYAGAIN the leader has changed; the feature level was not raised");
    else
        hf_reply_error(&op->reply, "UNKNOWN outcome: the feature level may have been raised; repeat the command");
    hf_operation_done(op);
}

/* Returns false if this node no longer leads, or has too much to do. */
static bool raise_to(struct hf_operator *o, uint32_t level)
{
    const struct hf_command *row = hf_command_internal(hf_slice_str(HF_COMMAND_LEVEL));
    char text[16];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_LEVEL), hf_slice(text, 0)};

    HF_ASSERT(!o->is_raising && level >= HF_LEVEL_FLOOR);
    words[1].len = (size_t)snprintf(text, sizeof text, "%" PRIu32, level);
    if (hf_command_plan(row, &o->plan, &(struct hf_args){words, 2}) != 0)
        HF_UNREACHABLE();
    o->raise = (struct hf_propose_req){.data = o, .cb = on_raised};
    if (hf_propose(o->proposer, &o->raise, &o->plan) < 0)
        return false;
    o->is_raising = true;
    o->raised_level = level;
    HF_LOG_INFO("operate", "raising the cluster's feature level", "from=%" PRIu32 " to=%" PRIu32,
                hf_state_level(o->state), level);
    return true;
}

/* Shard 0 stays at the lowest level of the others, so that they can apply all that it makes (R207). The floor needs no
 * such order, because a shard takes nothing from the common log before it has reached the floor itself. */
static uint32_t level_of_other_shards(const struct hf_operator *o)
{
    const struct hf_map *map = hf_state_map(o->state);
    uint32_t level = HF_LEVEL_MAX;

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

/* Until then the level is not final. After a restart, a cluster that is not new can even have an empty state, and
 * rising from there would end the hold (R801). */
static bool has_applied_journal(const struct hf_operator *o)
{
    uint64_t own_index = hf_consensus_own_term_index(o->consensus);

    return own_index == FIRST_OWN_INDEX || (own_index != 0 && hf_state_reported_index(o->state) + 1 >= own_index);
}

/* The lowest level that a connected member has announced. */
static uint32_t lowest_announced_level(const struct hf_operator *o)
{
    struct hf_consensus_status status;
    uint32_t level = HF_LEVEL_MAX;

    hf_consensus_status(o->consensus, &status);
    for (const struct hf_consensus_member *m = status.members; m < status.members + status.n_members; m++)
        if (hf_level_is_served(m->level) && m->level < level)
            level = m->level;
    return level;
}

void hf_operate_level_look(struct hf_operator *o)
{
    uint32_t present = hf_state_level(o->state), level;

    if (hf_level_is_served(present) || o->is_raising || !has_applied_journal(o))
        return;
    level = lowest_announced_level(o);
    if (hf_level_was_held(present) && level < HF_LEVEL_MAX) {
        /* A member of 0.6.0 takes over, and keeps the hold. */
        hf_members_fail(o->consensus, HF_E_VERSION, HF_LEVEL_UNFINALIZED_TEXT);
        return;
    }
    /* A founder may run the previous release. One that has failed must not keep the new cluster from serving. */
    if (present == HF_LEVEL_FIRST && hf_consensus_members_level(o->consensus) == 0 &&
        o->env->boot_ms(o->env) < o->elected_ms + FOUNDERS_MS)
        return;
    if (level > hf_level_automatic(present))
        level = hf_level_automatic(present);
    (void)raise_to(o, level);
}

/* Returns why the hold cannot end now, or NULL. */
static const char *obstacle_to_finalizing(const struct hf_operator *o)
{
    if (!o->leads)
        return "TRYAGAIN this node does not lead its shard; the upgrade was not finalized";
    /* A member that is down counts as level 0, because it may return with the previous release (R802). */
    if (hf_consensus_members_level(o->consensus) < HF_LEVEL_MAX)
        return "ERR a member of this shard is down or runs an earlier release; the upgrade was not finalized";
    /* The automatic steps also record settings, which depend on the level that they leave. */
    if (o->is_raising || !hf_level_is_held(hf_state_level(o->state)))
        return "TRYAGAIN the feature level is still rising";
    if (level_of_other_shards(o) < HF_LEVEL_MAX)
        return "TRYAGAIN shard 0 is finalized last, and not all other shards have reported that they are";
    return NULL;
}

void hf_operate_finalize(void *data, struct hf_operation *op)
{
    struct hf_operator *o = data;
    const char *obstacle = obstacle_to_finalizing(o);

    if (hf_state_level(o->state) == HF_LEVEL_MAX) {
        hf_reply_int(&op->reply, HF_LEVEL_MAX);
        hf_operation_done(op);
    } else if (obstacle != NULL) {
        hf_operation_fail(op, obstacle);
    } else if (!raise_to(o, HF_LEVEL_MAX)) {
        hf_operation_fail(op, "TRYAGAIN the leader is busy or changing; the upgrade was not finalized");
    } else {
        o->finalizing = op;
        hf_crash_point("finalize-proposed");
    }
}
