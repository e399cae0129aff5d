/* rights.c: checks a user's permissions where a command takes effect. The front of the client's node checks first, with
 * the users that it knows. The check is repeated here if they have changed since.
 *
 * Writes (R47). The leader decides with the permissions in effect at the command's position in the log, so it must know
 * every earlier change. No client's write starts while a change is in progress, or after an election until all earlier
 * entries are applied (hf_dispatch_is_barred). Each takes about as long as one write. The decision is therefore not
 * logged, and a revoked permission stays revoked under any leader.
 *
 * Reads are checked when they are answered, by the node that ran them. The loop learns of a change before it receives
 * the reply to any read that ran after it.
 *
 * A forwarded command carries the name of its user and the index that its node has applied. A leader that lags waits
 * until it has applied that index. */
#include "dispatch/internal.h"

#include "acl/sender.h"
#include "acl/tenants.h"
#include "command/tenant_ops.h"

#include <string.h>

/* The user of a forwarded command from a trusted lane. No user can have this name, because it contains a space. */
#define NODE_ITSELF "the node"

static void announce(const struct hf_dispatcher *d)
{
    if (!d->foreign && !d->is_stopped)
        hf_consensus_announce_users(d->consensus, hf_state_queued_index(d->state));
}

static void on_change(void *data)
{
    struct hf_dispatcher *d = data;

    announce(d);
    d->rights.have_changed = d->wakes_rights = true;
    hf_dispatch_ask_run(d);
}

void hf_dispatch_rights_init(struct hf_dispatcher *d)
{
    if (d->config.rights == NULL)
        return;
    hf_rights_on_change(d->config.rights, on_change, d);
    announce(d); /* the index of the last change is not stored */
}

bool hf_dispatch_find_user(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    struct hf_rights_user *user;

    if (req->context.user.len == 0 || d->config.rights == NULL)
        return true;
    if (hf_slice_eq(req->context.user, hf_slice_str(NODE_ITSELF))) {
        req->context.user.len = 0;
        return true;
    }
    if (hf_state_applied_index(d->state) < req->context.user_index)
        return false;
    user = hf_rights_find(d->config.rights, req->context.user);
    req->context.user.len = 0;
    if (user)
        req->user = hf_rights_hold(user);
    else
        req->is_userless = true;
    return true;
}

bool hf_dispatch_is_refused(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    struct hf_acl_refusal refusal;
    uint64_t era;

    if (d->config.rights == NULL || (req->user == NULL && !req->is_userless))
        return false;
    era = hf_rights_era(d->config.rights);
    if (req->rights_era == era)
        return false;
    refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, req->command, hf_slice_str(req->command->name)};
    if (req->user && hf_tenants_allow_user(req->user, req->context.carrier.realm, req->command, &req->args, &refusal)) {
        req->rights_era = era;
        return false;
    }
    req->outcome = HF_OUTCOME_DENIED;
    req->cause = HF_CAUSE_NONE;
    hf_reply_free(&req->reply);
    hf_acl_refuse(req->user ? hf_rights_name(req->user) : hf_slice_str("(deleted)"), &refusal, &req->reply);
    return true;
}

/* ---- changes that are not applied here ------------------------------------------------------------ */

static void on_tick(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatcher *d = op->data;

    (void)reply;
    d->rights.is_ticking = false;
    if (fate == HF_FATE_APPLIED) {
        d->rights.term = d->rights.tick_term;
        d->rights.unsure_term = 0;
    }
    d->wakes_rights = true;
    hf_dispatch_ask_run(d);
}

bool hf_dispatch_is_barred(struct hf_dispatcher *d)
{
    uint64_t term = hf_consensus_term(d->consensus), own;

    if (d->config.rights == NULL)
        return false;
    own = hf_consensus_own_term_index(d->consensus);
    if (d->rights.unsure_term != term && own != 0 && hf_state_applied_index(d->state) >= own)
        d->rights.term = term;
    if (d->rights.term == term)
        return d->rights.n_changes != 0;
    /* Tells when everything up to now is applied. */
    if (!d->rights.is_ticking && !d->is_stopped) {
        memset(&d->rights.tick, 0, sizeof d->rights.tick);
        d->rights.tick.data = d;
        d->rights.tick.cb = on_tick;
        d->rights.tick_term = term;
        d->rights.is_ticking = hf_propose_tick(d->proposer, &d->rights.tick) == 0;
    }
    return true;
}

bool hf_dispatcher_has_unapplied_change(struct hf_dispatcher *d)
{
    return hf_dispatch_is_barred(d);
}

/* R598: a new user has no write in flight. A second command for the same name may already revoke something. */
static bool begin_creation(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    uint64_t hash;

    if ((req->command->op != HF_OP_ACL_SETUSER && req->command->op != HF_OP_TENANT_CREATE) ||
        d->rights.n_creations == sizeof d->rights.creations / sizeof d->rights.creations[0] ||
        d->config.rights == NULL || hf_rights_find(d->config.rights, req->args.at[2]) != NULL)
        return false;
    hash = hf_dispatch_hash(req->args.at[2]);
    for (uint32_t i = 0; i < d->rights.n_creations; i++)
        if (d->rights.creations[i].name_hash == hash)
            return false;
    d->rights.creations[d->rights.n_creations++] = (struct creation){req, hash};
    return true;
}

static bool end_creation(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    for (uint32_t i = 0; i < d->rights.n_creations; i++) {
        if (d->rights.creations[i].req == req) {
            d->rights.n_creations--;
            d->rights.creations[i] = d->rights.creations[d->rights.n_creations];
            return true;
        }
    }
    return false;
}

void hf_dispatch_begin_change(struct hf_dispatcher *d, const struct hf_dispatch_req *req)
{
    if (!begin_creation(d, req))
        d->rights.n_changes++;
}

void hf_dispatch_end_change(struct hf_dispatcher *d, const struct hf_dispatch_req *req, enum hf_fate fate)
{
    if (!end_creation(d, req))
        d->rights.n_changes--;
    if (fate == HF_FATE_UNKNOWN && !d->is_stopped) { /* it may be applied yet. After a stop, consensus is closed */
        d->rights.term = 0;
        d->rights.unsure_term = hf_consensus_term(d->consensus);
    }
    d->wakes_rights = true;
    hf_dispatch_ask_run(d);
}

/* ---- the sender of a write ------------------------------------------------------------------------- */

struct hf_slice hf_dispatch_sender(const struct hf_dispatch_req *req)
{
    if (req->context.carrier.realm != 0 && req->lane->d->config.rights != NULL)
        return hf_sender_in_realm(req->lane->d->config.rights, req->user, req->context.carrier.realm);
    return req->user && !hf_rights_is_default(req->user) ? hf_rights_name(req->user) : hf_slice_str("");
}

/* ---- on the way to the leader ---------------------------------------------------------------------- */

struct hf_lane *hf_lane_trust(struct hf_lane *lane)
{
    lane->is_trusted = true;
    return lane;
}

void hf_dispatch_name_user(const struct hf_dispatch_req *req, struct hf_request *out)
{
    const struct hf_dispatcher *d = req->lane->d;

    /* While an upgrade is held, the leader may not know this name. */
    if (req->lane->is_trusted && d->config.rights != NULL && hf_rights_passwords(d->config.rights)->state.is_replicated)
        out->user = hf_slice_str(NODE_ITSELF);
    if (req->user == NULL || !hf_rights_has_users(d->config.rights))
        return;
    out->user = hf_rights_name(req->user);
    out->user_index = d->foreign ? 0 : hf_state_applied_index(d->state);
}
