/* damage.c: a running member whose journal is damaged. Every remedy ends with the file DIR/damaged and a restart, after
 * which the node claims its place (claim.c).
 *
 * A node that cannot deliver a committed entry, or lacks entries that it has acknowledged, restarts at once. With other
 * damage it still knows everything that it has promised, and the cluster may need its vote. It keeps working, transfers
 * leadership, and asks the leader to demote it. The leader does that for one member at a time, and only if the others
 * are a majority (R76). */
#include "base/crashpoint.h"
#include "members/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_MS             500u
#define DEMOTE_TIMEOUT_MS   5000u
#define HANDOVER_TIMEOUT_MS 5000u
/* If all voters are damaged, each passes leadership on. The pause between two handovers doubles up to this. */
#define HANDOVER_PAUSE_MAX_MS 3600000u

/* ---- shared with claim.c ------------------------------------------------------------------------------ */

bool hf_members_is_repair_enabled(const struct hf_consensus *c)
{
    bool is_wanted = c->config.repair != NULL && (c->config.repair->is_enabled || c->membership->choosing.is_waiting);

    /* A node in conflict may have the last copy of acknowledged writes (R907). */
    return is_wanted && !c->conflict.is_active;
}

bool hf_members_may_repair(const struct hf_consensus *c, char *why, size_t why_size)
{
    char clause[160] = "auto-repair is off";

    if (c->membership->choosing.is_waiting) /* the operator has asked for it */
        return true;
    if (c->conflict.is_active)
        snprintf(clause, sizeof clause, "this node has applied entries that the leader lacks");
    else if (c->config.repair != NULL &&
             hf_repairs_allow(c->config.repairs, c->config.repair, c->env->wall_ms(c->env), clause, sizeof clause))
        return true;
    snprintf(why, why_size, "%s. To repair the node, stop it and run holdfast repair --dir DIR --from-peers", clause);
    return false;
}

void hf_members_set_cause(struct hf_consensus *c, const char *why)
{
    /* The beginnings of the advice for a manual repair in the messages of the journal and the data directory. */
    static const char *const advice[] = {". Nothing was changed", ": put ", "; put ", "; run holdfast"};
    static const char kind[] = "journal damaged: "; /* already the name of the fault */

    snprintf(c->membership->damage.cause, sizeof c->membership->damage.cause, "%s",
             strstr(why, kind) == why ? why + strlen(kind) : why);
    for (size_t i = 0; i < sizeof advice / sizeof advice[0]; i++) {
        char *at = strstr(c->membership->damage.cause, advice[i]);

        if (at)
            *at = 0;
    }
}

void hf_members_show_damage(struct hf_consensus *c, const char *action)
{
    if (c->events.on_damage)
        c->events.on_damage(c->events.data, c->membership->damage.cause, action);
}

static void on_written(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    char why[768];

    if (c->is_closing)
        return;
    if (c->membership->damage.rc == 0) {
        c->events.on_restart(c->events.data, c->has_failed);
        return;
    }
    c->has_failed = true;
    snprintf(why, sizeof why, "%s. The repair cannot write to %s", c->membership->damage.cause, c->dir);
    c->events.on_failed(c->events.data, c->membership->damage.rc, why);
}

void hf_members_write_and_restart(struct hf_consensus *c, void (*write)(struct hf_job *job))
{
    if (c->membership->damage.is_restarting)
        return;
    c->membership->damage.is_restarting = true;
    c->membership->damage.job = (struct hf_job){.data = c, .run = write, .done = on_written};
    c->env->executor_submit(c->env, c->meta_executor, &c->membership->damage.job);
}

static void write_mark(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_crash_point("damage-before-mark");
    c->membership->damage.rc = hf_damaged_mark(c->env->fs, c->dir, c->membership->damage.cause);
}

/* ---- damage that stops the node ----------------------------------------------------------------------- */

void hf_members_fail_damaged(struct hf_consensus *c, int err, const char *why)
{
    if (err != HF_E_CORRUPT || !hf_members_is_repair_enabled(c) || c->has_failed) {
        hf_consensus_fail(c, err, "%s", why);
        return;
    }
    c->has_failed = true;
    c->env->timer_stop(c->env, &c->timer);
    if (!c->membership->damage.is_restarting)
        hf_members_set_cause(c, why);
    hf_members_show_damage(c, "this node restarts to join the cluster again");
    hf_members_write_and_restart(c, write_mark);
}

/* ---- damage that the node can work with --------------------------------------------------------------- */

static void on_demoted(struct hf_member_request *req, int rc, const char *text)
{
    struct hf_consensus *c = req->data;

    c->membership->damage.is_asking = false;
    if (c->is_closing || c->has_failed)
        return;
    if (rc != 0) {
        HF_LOG_DEBUG("consensus", "not demoted yet", "reason=\"%s\"", text);
        return;
    }
    hf_members_show_damage(c, "this node has given up its vote and restarts to join the cluster again");
    hf_members_write_and_restart(c, write_mark);
}

static void ask_for_demotion(struct hf_consensus *c)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    struct hf_member_request *req = &c->membership->damage.request;

    /* Durable first, so that the node gets its vote back after a crash at any later step. */
    if (self && self->role == RAFT_VOTER && !c->membership->identity_next.wants_vote) {
        c->membership->identity_next.wants_vote = true;
        hf_members_save_identity(c);
    }
    if (c->membership->saving.is_running || c->membership->damage.is_asking || c->membership->is_self_asking)
        return;
    *req = (struct hf_member_request){
        .data = c, .cb = on_demoted, .op = HF_MEMBER_DEMOTE, .other = {HF_CLAIM_MARK}, .timeout_ms = DEMOTE_TIMEOUT_MS};
    snprintf(req->node, sizeof req->node, "%" PRIu64, c->config.node_id);
    c->membership->damage.is_asking = true;
    hf_members_operate(c, req);
}

/* Transfers leadership to a random voter, because the best one may be damaged too and transfer it back. A transfer
 * requires that all entries are committed. If too few voters have the unreadable entry for that, the leader falls
 * silent instead, provided that the others can elect a leader without it (R797). */
static void hand_over(struct hf_consensus *c)
{
    uint64_t now = hf_consensus_now(c), target = 0;
    uint32_t n_connected = 0, n_able = 0, half = hf_consensus_voters(c) / 2;
    bool is_blocked;

    if (hf_consensus_is_mute(c) || now < c->membership->damage.handover_ms)
        return;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        raft_index match = 0;

        if (s->role != RAFT_VOTER || !hf_peers_link(c->peers, s->id, HF_CHANNEL_RAFT))
            continue;
        n_connected++;
        if (raft_match_index(&c->raft, s->id, &match) == 0 && match >= c->membership->damage.unreadable_index &&
            hf_prng_below(&c->prng, ++n_able) == 0)
            target = s->id;
    }
    is_blocked = n_able < half && n_connected > half;
    if (!is_blocked && (target == 0 || c->is_transferring))
        return;
    c->membership->damage.pause_ms = c->membership->damage.pause_ms < HANDOVER_PAUSE_MAX_MS
                                         ? 2 * c->membership->damage.pause_ms + LOOK_MS
                                         : c->membership->damage.pause_ms;
    c->membership->damage.handover_ms = now + c->membership->damage.pause_ms;
    if (!is_blocked) {
        hf_consensus_transfer(c, target, HANDOVER_TIMEOUT_MS, NULL, NULL);
        return;
    }
    HF_LOG_WARN("consensus", "giving up leadership: a majority needs an entry that cannot be read", "index=%" PRIu64,
                c->membership->damage.unreadable_index);
    c->mute_term = c->raft.current_term;
}

static void on_look(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    char why[256];
    bool may_repair = hf_members_may_repair(c, why, sizeof why);

    if (c->has_failed || c->membership->damage.is_restarting)
        return;
    c->env->timer_start(c->env, timer, LOOK_MS);
    hf_members_show_damage(
        c, !may_repair ? why
                       : "this node keeps working, and joins again as soon as at least two other voters are a healthy "
                         "majority. It cannot restart without them: if there are none, take a backup now (holdfast "
                         "backup) and restore it (docs/operate/disasters.md)");
    if (!c->is_raft_open || !hf_members_is_repair_enabled(c))
        return;
    if (hf_consensus_is_leader(c))
        hand_over(c);
    else if (may_repair && hf_consensus_leader(c) != 0)
        ask_for_demotion(c);
}

void hf_members_damaged(struct hf_consensus *c, const char *why)
{
    if (c->membership->damage.is_found || c->membership->damage.is_restarting || c->membership->claim.is_lost ||
        c->has_failed || c->is_closing)
        return;
    c->membership->damage.is_found = true;
    hf_members_set_cause(c, why);
    c->membership->damage.timer = (struct hf_timer){.data = c, .cb = on_look};
    c->env->timer_start(c->env, &c->membership->damage.timer, 0);
}

/* The cluster may need this node's vote, so the damage does not stop it: another leader sends the entry. */
void hf_members_on_unreadable(struct hf_consensus *c, uint64_t index, int err, const char *why)
{
    if (err != HF_E_CORRUPT || !hf_members_is_repair_enabled(c)) {
        hf_consensus_fail(c, err, "%s", why);
        return;
    }
    if (index > c->membership->damage.unreadable_index) /* a read of several entries reports only its first */
        c->membership->damage.unreadable_index = index;
    hf_members_damaged(c, why);
}
