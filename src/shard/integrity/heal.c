/* heal.c: the repair of this node's state (R70 to R73).
 *
 *   WAITING      the state is suspended and the verdict is stored. The repair waits until the settings allow it and a
 *                member has a sound state
 *   FETCHING     that member sends a copy that includes everything that this node knew to be committed, and the journal
 *                is kept from there on. If the member fails, the repair returns to WAITING and asks the next one
 *   PLACING      CURRENT names the copy, and the state opens it. The fault ends here
 *   CATCHING_UP  the journal is applied from the copy's index. Commands are still forwarded, so that clients neither
 *                wait for this nor see an older state than before
 *
 * A member that lags too far gets a copy from the leader without asking, which also leads to CATCHING_UP. */
#include "integrity/heal_internal.h"

#include "base/assert.h"
#include "base/backoff.h"
#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/names.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>

#define GAP_MS        1000u
#define SAVE_RETRY_MS 1000u
/* A source that has not even applied the wanted index after this time is given up. */
#define SOURCE_SILENT_MS 10000u
/* After a failed attempt; doubles with each further one. */
#define RETRY_MS     250u
#define RETRY_MS_MAX 60000u
/* So many copies that arrived in vain count as another repair: this node's disk may be spoiling them. */
#define WASTED_PER_REPAIR 8u
/* Long enough for all members to hear from each other before the first one stops. */
#define HOPELESS_MS 1500u
/* A node that cannot gain on the writes serves again after so many rounds, like any follower that lags. */
#define CATCH_UP_ROUNDS_MAX 20u
#define TRANSFERS_MAX       (HF_MEMBERS_MAX + 1)
/* The leader repeats its request to install a copy every second, and may need this node for its quorum. */
#define POSTPONED_MAX 3u

enum hf_heal_condition hf_heal_condition(const struct hf_healer *h)
{
    if (h->phase == HF_HEAL_IDLE)
        return HF_HEAL_SOUND;
    return h->phase >= HF_HEAL_PLACING ? HF_HEAL_RECOVERING : HF_HEAL_UNUSABLE;
}

bool hf_healer_is_serving(const struct hf_healer *h)
{
    return h->phase == HF_HEAL_IDLE;
}

/* ---- files -------------------------------------------------------------------------------------------- */

static void on_worked(struct hf_job *job)
{
    struct hf_healer *h = HF_CONTAINER_OF(job, struct hf_healer, work.job);
    const struct hf_heal_work *w = &h->work;

    h->is_working = false;
    if (w->rc == 0)
        return;
    HF_LOG_WARN("integrity", "cannot record the fault; retrying", "dir=%s error=\"%s\"", w->dir, hf_strerror(w->rc));
    h->wants_verdict |= w->saves_verdict;
    h->wants_record |= w->saves_repairs;
    h->save_not_before_ms = hf_heal_now(h) + SAVE_RETRY_MS;
}

static void start_work(struct hf_healer *h)
{
    uint64_t file_number = hf_consensus_file_number(h->parts.consensus);
    struct hf_heal_work *w = &h->work;

    if (h->verdict_file_number != 0 && h->verdict_file_number != file_number) /* an earlier swap has ended meanwhile */
        h->wants_verdict = true;
    if (h->is_working || !(h->wants_verdict || h->wants_record || h->wants_aside || h->wants_room) ||
        (hf_heal_now(h) < h->save_not_before_ms && !h->wants_room))
        return;
    *w = (struct hf_heal_work){.job = {.data = w, .run = hf_heal_run_work, .done = on_worked},
                               .fs = h->env->fs,
                               .dir = h->parts.dir,
                               .file_number = file_number,
                               .last_file_number = hf_consensus_switched_file_number(h->parts.consensus),
                               .saves_verdict = h->wants_verdict,
                               .saves_repairs = h->wants_record,
                               .sets_aside = h->wants_aside,
                               .makes_room = h->wants_room,
                               .verdict = h->verdict,
                               .repairs = *h->parts.repairs,
                               .room_bytes = 2 * h->copy_bytes};
    if (h->wants_verdict)
        h->verdict_file_number = file_number;
    h->wants_verdict = h->wants_record = h->wants_aside = h->wants_room = false;
    h->is_working = true;
    hf_worker_submit(h->env, &h->worker, &w->job);
}

/* ---- a copy that replaces a disputed state (R69) ------------------------------------------------------ */

/* An install discards the journal and all changes that the database lacks. Returns whether nothing remains to write. */
static bool save_disputed(struct hf_healer *h)
{
    if (hf_state_is_suspended(h->parts.state) || !hf_compare_check_dispute(h->parts.compare))
        return true;
    if (h->durable_index >= hf_state_applied_index(h->parts.state))
        return !hf_compare_is_saving(h->parts.compare);
    hf_state_commit(h->parts.state);
    return false;
}

bool hf_healer_may_install(struct hf_healer *h)
{
    return !h->is_closed && (save_disputed(h) || h->n_postponed++ >= POSTPONED_MAX);
}

static void on_kept(struct hf_job *job)
{
    struct hf_healer *h = HF_CONTAINER_OF(job, struct hf_healer, keeping.job);

    if (h->is_closed)
        return;
    hf_compare_end_keeping(h->parts.compare);
    hf_consensus_installed(h->parts.consensus);
}

static struct hf_job *keeping_job(struct hf_healer *h, uint64_t file_number)
{
    h->keeping = (struct hf_heal_work){.job = {.data = &h->keeping, .run = hf_heal_run_keeping, .done = on_kept},
                                       .fs = h->env->fs,
                                       .dir = h->parts.dir,
                                       .file_number = file_number};
    return &h->keeping.job;
}

bool hf_healer_keep_disputed(struct hf_healer *h)
{
    h->n_postponed = 0;
    if (h->is_closed || h->phase == HF_HEAL_PLACING || !hf_compare_check_dispute(h->parts.compare))
        return false;
    hf_compare_begin_keeping(h->parts.compare);
    hf_worker_submit(h->env, &h->worker, keeping_job(h, hf_consensus_file_number(h->parts.consensus)));
    return true;
}

/* The previous process may have ended during an install, when CURRENT already named the copy. */
static void keep_disputed_at_start(struct hf_healer *h)
{
    uint64_t file_number = hf_consensus_file_number(h->parts.consensus);

    if (file_number < 2 || !hf_compare_check_dispute(h->parts.compare))
        return;
    hf_heal_run_keeping(keeping_job(h, file_number - 1));
    if (h->keeping.rc == HF_E_NOENT)
        return;
    hf_compare_begin_keeping(h->parts.compare);
    hf_compare_end_keeping(h->parts.compare);
}

/* ---- fetching ----------------------------------------------------------------------------------------- */

static void end_fetch(struct hf_healer *h, enum hf_heal_phase next)
{
    h->phase = next;
    h->fetch.source = 0;
    hf_consensus_hold_marker(h->parts.consensus, 0);
}

static void fail_fetch(struct hf_healer *h, const char *why)
{
    unsigned n = h->fetch.n_failures++;

    snprintf(h->fetch.why, sizeof h->fetch.why, "the copy from member %s failed: %.200s",
             HF_NODE_LABEL(h->fetch.source), why);
    HF_LOG_WARN("integrity", "cannot fetch a copy from a member", "member=%" PRIu64 " failures=%u", h->fetch.source,
                n + 1);
    h->fetch.not_before_ms = hf_heal_now(h) + hf_backoff_ms(RETRY_MS, RETRY_MS_MAX, n);
    if (h->fetch.has_arrived && ++h->fetch.n_wasted % WASTED_PER_REPAIR == 0)
        h->verdict.is_counted = false;
    end_fetch(h, HF_HEAL_WAITING);
}

static void begin_fetch(struct hf_healer *h, uint64_t source, uint64_t at_least)
{
    struct hf_heal_member *m = hf_heal_member(h, source);

    h->phase = HF_HEAL_FETCHING;
    h->fetch.source = source;
    h->fetch.attempt++;
    h->fetch.at_least = at_least;
    h->fetch.alive_ms = hf_heal_now(h);
    h->fetch.has_arrived = false;
    if (m)
        m->tried_ms = h->fetch.alive_ms;
    hf_consensus_hold_marker(h->parts.consensus, at_least);
}

/* The one that was not asked for longest; the leader has other work. 0 = there is none. */
static uint64_t choose_source(struct hf_healer *h, const struct hf_consensus_status *status)
{
    const struct hf_heal_member *best = NULL;

    for (uint32_t i = 0; i < status->n_members; i++) {
        const struct hf_heal_member *m = hf_heal_member(h, status->members[i].id);

        if (m && m->condition == HF_HEAL_SOUND && status->members[i].is_connected &&
            (!best || m->tried_ms < best->tried_ms || (m->tried_ms == best->tried_ms && best->id == status->leader_id)))
            best = m;
    }
    return best ? best->id : 0;
}

static bool is_allowed(struct hf_healer *h, char *why, size_t why_size)
{
    struct hf_repair_policy policy = *h->parts.policy;

    if (h->verdict.is_counted)
        policy.limit = 0;
    return hf_repairs_allow(h->parts.repairs, &policy, h->env->wall_ms(h->env), why, why_size);
}

static void set_action(struct hf_healer *h, const char *text)
{
    if (hf_integrity_is_state_bad(h->parts.integrity))
        hf_integrity_set_action(h->parts.integrity, text);
}

static void look_for_source(struct hf_healer *h, const struct hf_consensus_status *status)
{
    uint64_t source = choose_source(h, status);
    char why[256], text[HF_FAULT_TEXT_BYTES];

    if (!is_allowed(h, why, sizeof why)) {
        snprintf(text, sizeof text, "clients are forwarded, and the state is not repaired: %s; %s", why,
                 h->parts.policy->is_enabled ? "CONFIG SET auto-repair-limit 0 on this node starts the repair"
                                             : "CONFIG SET auto-repair yes on this node starts the repair");
    } else if (source == 0) {
        snprintf(text, sizeof text,
                 "waiting for a member with an intact state; or run holdfast repair --dir %s --from-peers",
                 h->parts.dir);
    } else if (hf_heal_now(h) < h->fetch.not_before_ms) {
        snprintf(text, sizeof text, "%s; retrying", h->fetch.why);
    } else {
        snprintf(text, sizeof text, "fetching a copy of the state from member %s", HF_NODE_LABEL(source));
        if (!h->verdict.is_counted) {
            hf_integrity_count_repair(h->parts.integrity);
            h->verdict.is_counted = h->wants_record = h->wants_verdict = true;
        }
        begin_fetch(h, source, status->commit_index > 1 ? status->commit_index : 1);
    }
    /* The members have not had the time to answer yet. */
    if (source != 0 || hf_heal_now(h) >= h->fetch.alive_ms + HF_HEAL_WORD_MS || !h->parts.policy->is_enabled)
        set_action(h, text);
}

void hf_heal_on_answer(struct hf_healer *h, uint64_t member, const struct hf_heal_message *m)
{
    if (h->phase != HF_HEAL_FETCHING || member != h->fetch.source || m->attempt != h->fetch.attempt)
        return;
    /* The source does not learn that a delivered copy is gone: the leader's request to install one may take it in
     * vain. So once the transfer has begun, only this node's own progress counts. */
    if (m->transfer == HF_HEAL_SENDING && !h->fetch.has_arrived)
        h->fetch.alive_ms = hf_heal_now(h);
    else if (m->transfer == HF_HEAL_SEND_FAILED)
        fail_fetch(h, m->why);
}

bool hf_healer_may_receive(struct hf_healer *h, uint64_t member, const struct hf_snapshot_info *info, bool has_room,
                           char *why, size_t why_size)
{
    struct hf_consensus_status status;

    if (h->phase == HF_HEAL_IDLE) {
        if (has_room && !h->is_closed) { /* both proceed during the transfer */
            hf_compare_ask_now(h->parts.compare);
            save_disputed(h);
        }
        return has_room;
    }
    hf_consensus_status(h->parts.consensus, &status);
    if (member != h->fetch.source || info->index < h->fetch.at_least) {
        if (member != status.leader_id || info->index <= status.commit_index) {
            snprintf(why, why_size, "node %s has not requested this copy", HF_NODE_LABEL(status.node_id));
            return false;
        }
        /* The leader's journal does not reach back to this node's. Two sources would displace each other. */
        if (h->phase == HF_HEAL_FETCHING)
            begin_fetch(h, member, h->fetch.at_least);
    }
    if (h->fetch.is_tainted && info->bytes == 0) {
        snprintf(why, why_size, "the received copy came from a member whose state is not intact");
        return false;
    }
    if (h->phase >= HF_HEAL_PLACING)
        return has_room;
    if (!has_room) {
        h->wants_room = true;
    } else {
        h->fetch.index = info->index;
        h->fetch.term = info->term;
        h->fetch.has_arrived = true;
        h->fetch.is_tainted = false;
        h->copy_bytes = info->bytes;
        h->wants_aside |= !h->is_aside;
        h->is_aside = true;
    }
    start_work(h);
    return has_room;
}

static void on_placed(void *data, const char *path)
{
    struct hf_healer *h = data;

    hf_crash_point("heal-placed");
    h->events.on_placed(h->events.data, path);
}

/* The copy may be ahead of this node's journal, which then catches up first. */
static void place_copy(struct hf_healer *h)
{
    struct hf_snapshot_info info;

    if (!h->fetch.has_arrived || !hf_snapshots_received(h->parts.snapshots, h->fetch.index, h->fetch.term, &info))
        return;
    if (h->is_working || h->wants_aside || hf_consensus_may_switch(h->parts.consensus, info.index) != 0)
        return;
    hf_crash_point("heal-received");
    if (hf_consensus_switch_begin(h->parts.consensus, hf_snapshots_take(h->parts.snapshots), info.index, true,
                                  on_placed, h) != 0)
        HF_UNREACHABLE();
    end_fetch(h, HF_HEAL_PLACING);
}

static bool is_receiving(const struct hf_healer *h)
{
    struct hf_snapshot_progress all[TRANSFERS_MAX];
    uint32_t n = hf_snapshots_progress(h->parts.snapshots, all, TRANSFERS_MAX);

    for (uint32_t i = 0; i < n && i < TRANSFERS_MAX; i++)
        if (!all[i].is_sending && all[i].member == h->fetch.source)
            return true;
    return false;
}

/* A transfer that stalls is ended by its own time limit. */
static void watch_fetch(struct hf_healer *h)
{
    const struct hf_heal_member *m = hf_heal_member(h, h->fetch.source);
    uint64_t now_ms = hf_heal_now(h);

    if (!h->parts.policy->is_enabled) {
        end_fetch(h, HF_HEAL_WAITING);
    } else if (m && m->condition != HF_HEAL_SOUND) {
        h->fetch.is_tainted = h->fetch.has_arrived;
        fail_fetch(h, "its own state is not intact");
    } else if (is_receiving(h) && (m || h->fetch.source == hf_consensus_leader(h->parts.consensus))) {
        h->fetch.alive_ms = now_ms;
    } else if (now_ms - h->fetch.alive_ms >= (m ? SOURCE_SILENT_MS : HF_HEAL_WORD_MS)) {
        fail_fetch(h, !m                     ? "it does not respond"
                      : h->fetch.has_arrived ? "it was discarded here"
                                             : "it has not reached the index that is needed");
    }
    if (h->phase == HF_HEAL_FETCHING)
        place_copy(h);
}

/* ---- no member can help ------------------------------------------------------------------------------- */

static void explain_stop(const struct hf_healer *h, bool is_alone, char *why, size_t why_size)
{
    snprintf(why, why_size,
             "%.*s; %s, so it cannot be repaired: restore the latest backup with holdfast restore FILE --dir NEW-DIR "
             "(see docs/operate/disasters.md)",
             (int)sizeof h->verdict.fault.why, h->verdict.fault.why,
             is_alone ? "this node is the only member of its cluster" : "no member of the cluster has a usable state");
}

static bool is_hopeless(struct hf_healer *h, const struct hf_consensus_status *status)
{
    for (uint32_t i = 0; i < status->n_members; i++) {
        const struct hf_heal_member *m = hf_heal_member(h, status->members[i].id);

        if (status->members[i].id != status->node_id && (!m || m->condition != HF_HEAL_UNUSABLE))
            return false;
    }
    return status->n_members != 0;
}

/* Not before the verdict is stored, unless the disk refuses it. */
static bool stop_if_hopeless(struct hf_healer *h, const struct hf_consensus_status *status)
{
    uint64_t now_ms = hf_heal_now(h);
    char why[2 * HF_FAULT_TEXT_BYTES];

    if (!is_hopeless(h, status)) {
        h->hopeless_ms = 0;
        return false;
    }
    if (h->hopeless_ms == 0)
        h->hopeless_ms = now_ms;
    if (h->is_working || (status->n_members > 1 && now_ms - h->hopeless_ms < HOPELESS_MS))
        return false;
    explain_stop(h, status->n_members == 1, why, sizeof why);
    h->events.on_failed(h->events.data, HF_E_CORRUPT, why);
    return true;
}

/* ---- the course of a repair --------------------------------------------------------------------------- */

static void set_serving(struct hf_healer *h, enum hf_heal_phase phase)
{
    h->phase = phase;
    hf_consensus_suspend(h->parts.consensus, phase != HF_HEAL_IDLE);
    h->events.on_serving(h->events.data);
}

/* Done when the state is less than a tick behind. */
static void watch_catching_up(struct hf_healer *h, const struct hf_consensus_status *status)
{
    if (hf_state_applied_index(h->parts.state) < h->caught_up_index) {
        h->is_late = true;
        return;
    }
    if (h->is_late && h->n_rounds++ < CATCH_UP_ROUNDS_MAX) {
        h->is_late = false;
        h->caught_up_index = hf_consensus_deliverable_index(h->parts.consensus);
        return;
    }
    h->n_rounds = CATCH_UP_ROUNDS_MAX;
    if (!hf_heal_end_loan(h))
        return;
    HF_LOG_INFO("integrity", "this node serves from its state again", "index=%" PRIu64, status->delivered_index);
    set_serving(h, HF_HEAL_IDLE);
}

static void tell_members(struct hf_healer *h, const struct hf_consensus_status *status)
{
    for (uint32_t i = 0; i < status->n_members; i++) {
        uint64_t id = status->members[i].id;
        struct hf_heal_message m = {.condition = hf_heal_condition(h),
                                    .attempt = h->fetch.attempt,
                                    .at_least = id == h->fetch.source ? h->fetch.at_least : 0};

        if (id != status->node_id)
            hf_heal_send(h, id, &m);
    }
}

/* Returns false if the node stops. */
static bool step(struct hf_healer *h)
{
    struct hf_consensus_status status;

    hf_consensus_status(h->parts.consensus, &status);
    if (h->phase == HF_HEAL_CATCHING_UP)
        watch_catching_up(h, &status);
    else if (h->phase == HF_HEAL_FETCHING)
        watch_fetch(h);
    else if (h->phase == HF_HEAL_WAITING && !status.is_installing)
        look_for_source(h, &status);
    if (h->phase == HF_HEAL_WAITING || h->phase == HF_HEAL_FETCHING) {
        start_work(h);
        hf_consensus_cut_without_state(h->parts.consensus);
    }
    tell_members(h, &status);
    hf_heal_ask_for_rights(h);
    if (h->phase == HF_HEAL_WAITING && !status.is_installing && stop_if_hopeless(h, &status))
        return false;
    if (hf_state_is_suspended(h->parts.state)) {
        hf_consensus_step_down(h->parts.consensus);
        if (h->gap_ms == 0 || hf_heal_now(h) - h->gap_ms >= GAP_MS) {
            h->gap_ms = hf_heal_now(h);
            h->events.on_gap(h->events.data);
        }
    }
    return true;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_healer *h = timer->data;
    bool is_source = hf_heal_tend_transfers(h);

    if (h->phase != HF_HEAL_IDLE && !step(h))
        return;
    if (is_source || h->phase != HF_HEAL_IDLE)
        h->env->timer_start(h->env, timer, HF_HEAL_TICK_MS);
}

static void begin(struct hf_healer *h)
{
    uint64_t attempt = h->fetch.attempt;

    hf_state_suspend(h->parts.state);
    hf_snapshots_stop(h->parts.snapshots, 0);
    memset(&h->fetch, 0, sizeof h->fetch);
    h->fetch.attempt = attempt;
    h->fetch.alive_ms = hf_heal_now(h);
    h->verdict = (struct hf_verdict){.fault = *hf_integrity_fault(h->parts.integrity)};
    h->gap_ms = h->hopeless_ms = 0;
    h->is_aside = false;
    memset(&h->loan, 0, sizeof h->loan);
    set_serving(h, HF_HEAL_WAITING);
    h->env->timer_start(h->env, &h->timer, 0);
}

void hf_healer_on_fault(struct hf_healer *h)
{
    if (h->is_closed || (h->phase != HF_HEAL_IDLE && h->phase != HF_HEAL_CATCHING_UP) ||
        !(hf_integrity_is_state_bad(h->parts.integrity) || hf_state_is_suspended(h->parts.state)))
        return;
    begin(h);
    h->wants_verdict = true;
    start_work(h);
}

bool hf_healer_on_swapped(struct hf_healer *h)
{
    bool is_own = h->phase == HF_HEAL_PLACING;

    if (h->is_closed || h->phase == HF_HEAL_IDLE)
        return is_own;
    h->caught_up_index = hf_consensus_deliverable_index(h->parts.consensus);
    if (is_own)
        hf_consensus_switch_end(h->parts.consensus, true);
    if (hf_state_is_suspended(h->parts.state)) {
        if (is_own) { /* the copy did not open */
            begin(h);
            h->wants_verdict = true;
        }
        return is_own;
    }
    if (h->phase == HF_HEAL_CATCHING_UP)
        return false;
    end_fetch(h, HF_HEAL_CATCHING_UP);
    h->is_late = false;
    h->n_rounds = 0;
    h->verdict_file_number = 0;
    h->wants_verdict = h->wants_aside = h->wants_room = false;
    start_work(h); /* the record of repairs, if the disk was full */
    if (hf_integrity_is_state_bad(h->parts.integrity))
        hf_integrity_clear(h->parts.integrity);
    return is_own;
}

/* ---- life --------------------------------------------------------------------------------------------- */

struct hf_healer *hf_healer_open(struct hf_env *env, const struct hf_healer_parts *parts,
                                 const struct hf_healer_events *events)
{
    struct hf_healer *h = hf_calloc(1, sizeof *h);

    h->env = env;
    h->parts = *parts;
    h->events = *events;
    h->worker.name = "hf-heal"; /* not shared: the verdict must not wait for the deletions of a compaction (R73) */
    h->timer = (struct hf_timer){.data = h, .cb = on_timer};
    h->fetch.attempt = h->epoch = (uint64_t)env->wall_ms(env) << 20;
    hf_rights_set_supplier(parts->rights, hf_heal_are_rights_outdated, h);
    keep_disputed_at_start(h);
    return h;
}

/* Damage that a start has found gets no verdict before its repair: the operator may put the file back. */
int hf_healer_start(struct hf_healer *h, char *why, size_t why_size)
{
    struct hf_consensus_status status;
    struct hf_verdict earlier;

    if (!hf_state_is_suspended(h->parts.state))
        return 0;
    begin(h);
    if (hf_verdict_load(h->env->fs, h->parts.dir, hf_consensus_file_number(h->parts.consensus), &earlier))
        h->verdict.is_counted = earlier.is_counted;
    if (h->verdict.is_counted)
        hf_integrity_forget_last(h->parts.integrity);
    hf_consensus_status(h->parts.consensus, &status);
    if (status.n_members != 1)
        return 0;
    explain_stop(h, true, why, why_size);
    return HF_E_CORRUPT;
}

void hf_healer_close(struct hf_healer *h)
{
    if (!h)
        return;
    h->is_closed = true;
    h->env->timer_stop(h->env, &h->timer);
    hf_worker_close(&h->worker);
}

void hf_healer_free(struct hf_healer *h)
{
    hf_free(h);
}
