/* owner.c: with several shards, checks that this one owns the slot of a command, according to its own state (R230).
 * The checks are where those of permissions are (rights.c), and a change of the map bars writes as one of users does.
 *
 * A command whose slot is foreign or waits for a split is MISROUTED. It does not wait here, where it would delay the
 * other commands of its node. Its lane then refuses the later commands too, so that none overtakes it (R231). */
#include "acl/tenants.h"
#include "command/placed.h"
#include "command/realm.h"
#include "dispatch/wait.h"
#include "map/recovery.h"

void hf_dispatch_on_map(struct hf_dispatcher *d)
{
    d->is_recovering = hf_recovery_find(hf_state_settings(d->state)).generation != 0;
    d->untagged = hf_map_untagged(hf_state_map(d->state));
    d->is_sharded =
        hf_map_is_sharded(hf_state_map(d->state)) || hf_consensus_shard(d->consensus) != 0 || d->is_recovering;
    if (!d->is_sharded || hf_list_is_empty(&d->waiters))
        return;
    d->rights.have_changed = true;
    hf_dispatch_ask_run(d);
}

static bool is_about_node(const struct hf_command *command)
{
    return (command->flags & (HF_CMD_NOGATE | HF_CMD_OPERATE)) != 0;
}

static bool follows_misrouted(const struct hf_dispatch_req *req)
{
    return req->seq > req->lane->misrouted.after && req->seq <= req->lane->misrouted.until;
}

/* A command with topics has the slot of its claim, unless it runs in every shard. */
static int32_t slot_of(const struct hf_dispatch_req *req)
{
    int32_t slot;

    if (req->context.carrier.realm != 0)
        return (int32_t)hf_realm_slot(req->context.carrier.realm);
    if (req->context.carrier.claim != 0)
        return hf_claim_slot(req->context.carrier.claim);
    slot = hf_command_slot(req->command, &req->args, req->lane->d->untagged);
    return slot == HF_SLOT_TOPICS && req->context.n_shards != 0 ? HF_SLOT_ALL : slot;
}

bool hf_dispatch_is_stale(const struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));

    return req->context.carrier.claim != 0 && hf_read_u8(&in) == HF_REPLY_ERROR &&
           hf_slice_is(hf_read_slice(&in), HF_ERR_STALE_CLAIM);
}

/* R584: the client's node may have received CREATE or SWITCH before this shard. If the realm is dead instead, that node
 * is about to close the connection. Users of the root may name a hidden realm, so the state checks theirs. */
static bool lacks_realm(const struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    const struct hf_rights_user *user = req->user;

    if (d->config.rights == NULL || hf_tenants_of_realm(d->config.rights, req->context.carrier.realm) != NULL)
        return false;
    if (req->context.user.len != 0)
        user = hf_rights_find(d->config.rights, req->context.user);
    return req->lane->is_remote && (user == NULL || user->tenant != NULL);
}

static bool serves(const struct hf_dispatcher *d, const struct hf_dispatch_req *req, int32_t slot)
{
    const struct hf_map *map;
    uint32_t own;

    if (slot == HF_SLOT_NONE && req->command->id == UINT16_MAX && !(req->command->flags & HF_CMD_WRAPS))
        return true;   /* such as the common log, which ends the split of a child */
    if (d->is_stopped) /* consensus and the state may be closed */
        return false;
    if (d->is_recovering) /* the survivor may have missed a split or a revocation */
        return false;
    map = hf_state_map(d->state);
    own = hf_consensus_shard(d->consensus);
    if (!hf_map_is_sharded(map) || hf_state_shard(d->state) != own || own >= map->n_shards)
        return false;
    if (map->shards[own].n_nodes == 0) /* shard 0 has not accepted this restored copy */
        return false;
    if (own != 0 && req->context.carrier.realm != 0 && lacks_realm(d, req))
        return false;
    if (slot == HF_SLOT_ALL)
        return req->context.n_shards == map->n_shards && !(map->split.is_pending && map->split.parent == own);
    if (slot < 0) /* the router refuses several slots, because it knows what an earlier attempt may have done */
        return slot != HF_SLOT_SEVERAL && slot != HF_SLOT_TOPICS;
    return map->owners[slot] == own && !hf_map_is_waiting(map, (uint32_t)slot);
}

bool hf_dispatch_is_foreign(const struct hf_dispatch_req *req)
{
    const struct hf_dispatcher *d = req->lane->d;

    if (!hf_dispatch_checks_slots(req->lane) || is_about_node(req->command))
        return false;
    return follows_misrouted(req) || hf_dispatch_is_stale(req) || (d->is_sharded && !serves(d, req, slot_of(req)));
}

bool hf_dispatch_depends_on_map(const struct hf_dispatch_req *req)
{
    return req->context.carrier.realm != 0 ||
           hf_command_slot(req->command, &req->args, req->lane->d->untagged) != HF_SLOT_NONE;
}

bool hf_dispatch_may_map_change(struct hf_dispatcher *d)
{
    return hf_state_map(d->state) != NULL && hf_dispatch_is_barred(d);
}

void hf_dispatch_set_misrouted(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;

    req->index = req->entry = 0;
    hf_dispatch_set_cause(req, HF_CAUSE_MISROUTED);
    if (follows_misrouted(req))
        return;
    lane->misrouted.after = req->seq;
    lane->misrouted.until = UINT64_MAX;
}

void hf_dispatch_misroute(struct hf_dispatch_req *req)
{
    hf_dispatch_set_misrouted(req);
    hf_dispatch_finish(req, END_MISROUTED);
}

bool hf_dispatch_refuse_first(struct hf_dispatch_req *req, bool leads)
{
    struct hf_lane *lane = req->lane;
    bool is_here = leads || is_about_node(req->command);

    if (lane->d->is_sharded && is_here && req->context.carrier.realm == 0 &&
        hf_command_slot(req->command, &req->args, req->lane->d->untagged) == HF_SLOT_ONE_SHARD) {
        hf_dispatch_reject(req, HF_ERR_ONE_SHARD);
        return true;
    }
    if (lane->is_remote && is_about_node(req->command))
        return false;
    if (!follows_misrouted(req) && !(leads && hf_dispatch_is_foreign(req)))
        return false;
    hf_dispatch_leave_queue(lane, req);
    hf_dispatch_misroute(req);
    return true;
}

void hf_dispatch_refuse_read(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;
    bool may_lag =
        lane->kind == KIND_LOCAL && !lane->d->is_stopped && !hf_dispatch_leads(lane->d) && req->waiter == NULL;

    hf_reply_free(&req->reply);
    hf_dispatch_landed(req);
    if (may_lag && !follows_misrouted(req)) {
        req->index = 0;
        req->is_for_leader = true;
        hf_dispatch_return(req);
    } else {
        hf_dispatch_misroute(req);
    }
}

bool hf_dispatch_pass_to_owner(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;

    if (!lane->is_remote && lane->misrouted.until == UINT64_MAX)
        lane->misrouted.until = lane->seq;
    if (lane->owner == NULL) {
        req->end = END_REJECTED;
        if (req->waiter)
            hf_dispatch_end_wait(req, END_REJECTED);
        return false;
    }
    hf_reply_free(&req->reply);
    if (req->writer)
        hf_dispatch_write_after_all(req);
    req->is_moving = true;
    lane->owner->on_misrouted(lane->owner, req);
    return true;
}

void hf_lane_set_owner(struct hf_lane *lane, struct hf_lane_owner *owner)
{
    lane->owner = owner;
}

bool hf_lane_is_empty(const struct hf_lane *lane)
{
    return lane->n == 0;
}

void hf_dispatcher_set_reroute(struct hf_dispatcher *d, void (*reroute)(void *data, struct hf_dispatch_req *req),
                               void *data)
{
    d->reroute = reroute;
    d->reroute_data = data;
}

/* ---- blocking commands -------------------------------------------------------------------------------- */

bool hf_dispatch_may_have_taken(const struct hf_dispatch_req *req)
{
    return req->is_moving && req->waiter != NULL && req->waiter->is_uncertain;
}

bool hf_waiter_leave_if_foreign(struct hf_waiter *w)
{
    struct hf_dispatch_req *req = w->req;

    if (w->d->is_bypassing || !hf_dispatch_is_foreign(req))
        return false;
    if (req->lane->is_remote && w->is_uncertain) { /* its node must learn that first */
        hf_waiter_go_back(w);
        return true;
    }
    w->state = AWAY;
    hf_waiter_pass_on(w, hf_waiter_call_later);
    hf_dispatch_landed(req);
    hf_dispatch_misroute(req);
    return true;
}

/* A child inherits the results that its parent has kept, so the command keeps its sequence number (R232). */
void hf_dispatch_move_wait(struct hf_dispatch_req *req)
{
    struct hf_waiter *w = req->waiter;

    if (w->unblocked != HF_UNBLOCK_NOT)
        w->deadline_ms = 1;
    hf_buf_move(&w->d->known, &w->known);
    w->d = req->lane->d;
}
