/* damage.c: a running member whose journal is damaged. Every way out ends with the file DIR/damaged and a restart,
 * after which the node claims its place (claim.c).
 *
 * A node that cannot deliver a committed entry, or lacks entries that it has acknowledged, takes that way at once. With
 * other damage it still knows all that it has promised, and the cluster may need its vote. It keeps working, hands
 * leadership over, and asks the leader to demote it. The leader does that for one member at a time, and only if the
 * others are a majority (R76).
 *
 *   MATCH  u64 term, u64 the last index that the receiver has acknowledged to the leader of that term */
#include "base/crashpoint.h"
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_MS             500u
#define DEMOTE_TIMEOUT_MS   5000u
#define HANDOVER_TIMEOUT_MS 5000u
/* If all voters are damaged, each passes leadership on. The pause between two handovers doubles up to this. */
#define HANDOVER_PAUSE_MAX_MS 3600000u

/* ---- shared with claim.c ------------------------------------------------------------------------------ */

bool hf_consensus_is_repair_enabled(const struct hf_consensus *c)
{
    return c->config.repair != NULL && c->config.repair->is_enabled;
}

bool hf_consensus_may_repair(const struct hf_consensus *c, char *why, size_t why_size)
{
    char clause[160] = "auto-repair is off";

    if (c->config.repair != NULL &&
        hf_repairs_allow(c->config.repairs, c->config.repair, c->env->wall_ms(c->env), clause, sizeof clause))
        return true;
    snprintf(why, why_size, "%s. To repair the node, stop it and run holdfast repair --dir DIR --from-peers", clause);
    return false;
}

void hf_consensus_set_cause(struct hf_consensus *c, const char *why)
{
    /* How the advice for a manual repair begins in the messages of the journal and the data directory. */
    static const char *const advice[] = {". Nothing was changed", ": put ", "; put ", "; run holdfast"};
    static const char kind[] = "journal damaged: "; /* the fault has it as its name */

    snprintf(c->damage.cause, sizeof c->damage.cause, "%s", strstr(why, kind) == why ? why + strlen(kind) : why);
    for (size_t i = 0; i < sizeof advice / sizeof advice[0]; i++) {
        char *at = strstr(c->damage.cause, advice[i]);

        if (at)
            *at = 0;
    }
}

void hf_consensus_show_damage(struct hf_consensus *c, const char *action)
{
    if (c->events.on_damage)
        c->events.on_damage(c->events.data, c->damage.cause, action);
}

static void on_written(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    char why[768];

    if (c->is_closing)
        return;
    if (c->damage.rc == 0) {
        c->events.on_restart(c->events.data, c->has_failed);
        return;
    }
    c->has_failed = true;
    snprintf(why, sizeof why, "%s. The repair cannot write to %s", c->damage.cause, c->dir);
    c->events.on_failed(c->events.data, c->damage.rc, why);
}

void hf_consensus_write_and_restart(struct hf_consensus *c, void (*write)(struct hf_job *job))
{
    if (c->damage.is_restarting)
        return;
    c->damage.is_restarting = true;
    c->damage.job = (struct hf_job){.data = c, .run = write, .done = on_written};
    c->env->executor_submit(c->env, c->meta_executor, &c->damage.job);
}

static void write_mark(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_crash_point("damage-before-mark");
    c->damage.rc = hf_damaged_mark(c->env->fs, c->dir, c->damage.cause);
}

/* ---- damage that stops the node ----------------------------------------------------------------------- */

void hf_consensus_fail_damaged(struct hf_consensus *c, int err, const char *why)
{
    if (err != HF_E_CORRUPT || !hf_consensus_is_repair_enabled(c) || c->has_failed) {
        hf_consensus_fail(c, err, "%s", why);
        return;
    }
    c->has_failed = true;
    c->env->timer_stop(c->env, &c->timer);
    if (!c->damage.is_restarting)
        hf_consensus_set_cause(c, why);
    hf_consensus_show_damage(c, "this node restarts to join the cluster again");
    hf_consensus_write_and_restart(c, write_mark);
}

void hf_consensus_send_match(struct hf_consensus *c, uint64_t to)
{
    raft_index match = 0;
    struct hf_buf *buf;

    if (!c->is_raft_open || c->is_held || !hf_consensus_is_leader(c) || !hf_peers_link(c->peers, to, HF_CHANNEL_RAFT) ||
        raft_match_index(&c->raft, to, &match) != 0 || match == 0)
        return;
    buf = hf_consensus_message(c);
    hf_buf_put_u64(buf, raft_current_term(&c->raft));
    hf_buf_put_u64(buf, match);
    hf_consensus_send_simple(c, to, HF_MSG_MATCH, hf_buf_slice(buf));
}

/* R75: within a term no entry is cut that its leader has counted. This finds what the disk cannot show, such as a
 * directory that was put back from an older copy. */
void hf_consensus_on_match(struct hf_consensus *c, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t term = hf_read_u64(&r), match = hf_read_u64(&r), last = hf_journal_next_index(c->journal) - 1;
    char why[HF_DAMAGED_WHY_BYTES];

    if (r.failed || term != raft_current_term(&c->raft) || match <= last)
        return;
    snprintf(why, sizeof why,
             "the journal in %s ends at index %" PRIu64 ", but this node has acknowledged entries up to %" PRIu64
             "; run holdfast repair --dir %s --from-peers",
             c->dir, last, match, c->dir);
    hf_consensus_fail_damaged(c, HF_E_CORRUPT, why);
}

/* ---- damage that the node can work with --------------------------------------------------------------- */

static void on_demoted(struct hf_member_request *req, int rc, const char *text)
{
    struct hf_consensus *c = req->data;

    c->damage.is_asking = false;
    if (c->is_closing || c->has_failed)
        return;
    if (rc != 0) {
        HF_LOG_DEBUG("consensus", "not demoted yet", "reason=\"%s\"", text);
        return;
    }
    hf_consensus_show_damage(c, "this node has given up its vote and restarts to join the cluster again");
    hf_consensus_write_and_restart(c, write_mark);
}

static void ask_for_demotion(struct hf_consensus *c)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    struct hf_member_request *req = &c->damage.request;

    /* Durable first, so that the node gets its vote back after a crash at any later step. */
    if (self && self->role == RAFT_VOTER && !c->identity_next.wants_vote) {
        c->identity_next.wants_vote = true;
        hf_consensus_save_identity(c);
    }
    if (c->saving.is_running || c->damage.is_asking || c->is_self_asking)
        return;
    *req = (struct hf_member_request){
        .data = c, .cb = on_demoted, .op = HF_MEMBER_DEMOTE, .other = {HF_CLAIM_MARK}, .timeout_ms = DEMOTE_TIMEOUT_MS};
    snprintf(req->node, sizeof req->node, "%" PRIu64, c->config.node_id);
    c->damage.is_asking = true;
    hf_consensus_operate(c, req);
}

/* To a random voter, because the best one may be damaged too and hand it back. */
static void hand_over(struct hf_consensus *c)
{
    uint64_t now = hf_consensus_now(c), target = 0, n = 0;

    if (c->is_transferring || now < c->damage.handover_ms)
        return;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        raft_index match = 0;

        if (s->role == RAFT_VOTER && hf_peers_link(c->peers, s->id, HF_CHANNEL_RAFT) &&
            raft_match_index(&c->raft, s->id, &match) == 0 && match >= c->damage.unreadable_index &&
            hf_prng_below(&c->prng, ++n) == 0)
            target = s->id;
    }
    if (target == 0)
        return;
    c->damage.pause_ms =
        c->damage.pause_ms < HANDOVER_PAUSE_MAX_MS ? 2 * c->damage.pause_ms + LOOK_MS : c->damage.pause_ms;
    c->damage.handover_ms = now + c->damage.pause_ms;
    hf_consensus_transfer(c, target, HANDOVER_TIMEOUT_MS, NULL, NULL);
}

static void on_look(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    char why[256];
    bool may_repair = hf_consensus_may_repair(c, why, sizeof why);

    if (c->has_failed || c->damage.is_restarting)
        return;
    c->env->timer_start(c->env, timer, LOOK_MS);
    hf_consensus_show_damage(
        c, !may_repair ? why
                       : "this node keeps working, and joins again as soon as at least two other voters are a healthy "
                         "majority. It cannot restart without them: if there are none, take a backup now (holdfast "
                         "backup) and restore it (docs/operate/disasters.md)");
    if (!c->is_raft_open || !hf_consensus_is_repair_enabled(c))
        return;
    if (hf_consensus_is_leader(c))
        hand_over(c);
    else if (may_repair && hf_consensus_leader(c) != 0)
        ask_for_demotion(c);
}

void hf_consensus_damaged(struct hf_consensus *c, const char *why)
{
    if (c->damage.is_found || c->damage.is_restarting || c->claim.is_lost || c->has_failed || c->is_closing)
        return;
    c->damage.is_found = true;
    hf_consensus_set_cause(c, why);
    c->damage.timer = (struct hf_timer){.data = c, .cb = on_look};
    c->env->timer_start(c->env, &c->damage.timer, 0);
}

/* ---- the scrub ---------------------------------------------------------------------------------------- */

/* Both files are replaced by a rename, so any thread may read them while they are written. */
static int check_small_files(void *data, char *why, size_t why_size)
{
    const struct hf_consensus *c = data;
    struct hf_identity identity;
    struct hf_marker marker = {0};
    int rc = hf_identity_load_unfinished(c->env->fs, c->dir, &identity, why, why_size);

    if (rc == 0)
        rc = hf_marker_load(c->env->fs, c->dir, &marker, why, why_size);
    hf_marker_free(&marker);
    return rc == HF_E_NOENT ? HF_E_CORRUPT : rc;
}

void hf_consensus_check_log(struct hf_consensus *c, struct hf_log_check *check)
{
    check->check_more = check_small_files;
    check->more_data = c;
    hf_journal_check(c->journal, check);
}
