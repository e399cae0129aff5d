/* driver.c: passes events to libraft's core, carries out its updates, and delivers committed entries. core.h describes
 * the order of effects, and docs/internals/consensus.md what the core leaves to us.
 *
 * The core does no I/O: each step takes one event and returns an update. An entry takes these steps:
 *
 *   leader     hf_consensus_submit   the entry goes to the journal and, at the same time, to the followers (send.c)
 *   follower   receive.c             the entry goes to the journal
 *   both       on_durable            it is synced; a follower acknowledges it
 *   leader     receive.c             with a majority, the commit index advances, and later messages carry it
 *
 * hf_consensus_deliver then passes it to the state machine, on every node. */
#include "base/build_options.h"
#include "base/crashpoint.h"
#include "base/util.h"
#include "consensus/internal.h"
#include "trace/trace.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static_assert((int)HF_ENTRY_COMMAND == (int)RAFT_COMMAND, "entry types are the core's");
static_assert((int)HF_ENTRY_BARRIER == (int)RAFT_BARRIER, "entry types are the core's");
static_assert((int)HF_ENTRY_CONFIGURATION == (int)RAFT_CHANGE, "entry types are the core's");
static_assert(sizeof(raft_index) == sizeof(uint64_t), "indexes are 64 bits");

void hf_consensus_fail(struct hf_consensus *c, int err, const char *fmt, ...)
{
    char text[512];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    if (c->has_failed)
        return;
    c->has_failed = true;
    c->env->timer_stop(c->env, &c->timer);
    snprintf(c->problem, sizeof c->problem, "%.250s", text);
    if (c->events.on_failed)
        c->events.on_failed(c->events.data, err, text);
}

uint64_t hf_consensus_now(const struct hf_consensus *c)
{
    return c->env->boot_ms(c->env);
}

bool hf_consensus_is_leader(const struct hf_consensus *c)
{
    return c->is_raft_open && c->raft.state == RAFT_LEADER && !c->has_failed;
}

bool hf_consensus_can_step(const struct hf_consensus *c)
{
    return c->is_raft_open && !c->is_held && !c->is_stepping && !c->has_failed && !c->is_closing;
}

/* ---- carrying out an update --------------------------------------------------------------------------- */

struct raft_buffer hf_consensus_core_copy(struct hf_slice bytes)
{
    struct raft_buffer buf = {raft_malloc(bytes.len), bytes.len};

    HF_ASSERT(buf.base != NULL);
    memcpy(buf.base, bytes.ptr, bytes.len);
    return buf;
}

int hf_consensus_decode_configuration(struct hf_slice bytes, struct raft_configuration *out)
{
    struct raft_buffer buf = hf_consensus_core_copy(bytes); /* the core's decoder reads aligned words */
    int rv = raft_configuration_decode(&buf, out);

    raft_free(buf.base);
    return rv;
}

/* Keeps the entries of the next step, and returns the array that represents them in its event. The core reads only
 * configuration entries, so the others get a placeholder. There is at most one configuration, and it comes first. */
struct raft_entry *hf_consensus_stage(struct hf_consensus *c, struct hf_log_entry **entries, uint32_t n)
{
    static const uint8_t placeholder[8];
    struct raft_buffer first =
        hf_consensus_core_copy(entries[0]->type == HF_ENTRY_CONFIGURATION ? hf_slice(entries[0]->data, entries[0]->len)
                                                                          : hf_slice(placeholder, sizeof placeholder));

    HF_ASSERT(c->step_entries == NULL); /* the previous update has been carried out */
    c->step_entries = entries;
    c->n_step_entries = n;
    c->step_array = hf_calloc(n, sizeof *c->step_array);
    for (uint32_t i = 0; i < n; i++)
        c->step_array[i] = (struct raft_entry){.term = entries[i]->term,
                                               .type = (enum raft_entry_type)entries[i]->type,
                                               .buf = {first.base, i == 0 ? first.len : sizeof placeholder},
                                               .batch = first.base};
    return c->step_array;
}

void hf_consensus_drop_step(struct hf_consensus *c)
{
    if (!c->step_entries)
        return;
    for (uint32_t i = 0; i < c->n_step_entries; i++)
        hf_log_entry_unref(c->step_entries[i]);
    hf_free(c->step_entries);
    hf_free(c->step_array);
    c->step_entries = NULL;
    c->step_array = NULL;
    c->n_step_entries = 0;
}

/* Appends the entries of the update to the journal. On a follower they may replace entries of a former leader, which
 * were never committed. The core returns the accepted part of the event's array, or the barrier that it keeps in struct
 * raft. Payloads never pass through the core (see hf_consensus_stage). */
static void carry_out_entries(struct hf_consensus *c)
{
    struct raft_entry *batch = c->update.entries.batch;
    uint32_t n = c->update.entries.n;
    uint64_t index = c->update.entries.index;
    bool has_configuration = false;
    struct hf_log_entry **entries, **own = NULL;

    if (c->step_array && batch >= c->step_array && batch < c->step_array + c->n_step_entries) {
        entries = c->step_entries + (batch - c->step_array);
    } else {
        entries = own = hf_malloc(n * sizeof *own);
        for (uint32_t i = 0; i < n; i++) {
            HF_ASSERT(batch[i].buf.len <= UINT32_MAX);
            own[i] = hf_log_entry_new((enum hf_entry_type)batch[i].type, 0, batch[i].term, (uint32_t)batch[i].buf.len);
            hf_consensus_fill_barrier(c, own[i]);
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        HF_ASSERT(entries[i]->index == 0 || entries[i]->index == index + i);
        HF_ASSERT(entries[i]->term == batch[i].term);
        entries[i]->index = index + i;
        hf_consensus_note_entry(c, entries[i]);
        has_configuration |= entries[i]->type == HF_ENTRY_CONFIGURATION;
    }
    raft_free(batch[0].batch);
    if (index < hf_journal_next_index(c->journal)) {
        HF_ASSERT(c->raft.state != RAFT_LEADER); /* a leader only appends to its log */
        HF_ASSERT(index > c->commit_index);
        HF_ASSERT(index > c->delivered_index);
        HF_LOG_INFO("consensus", "log conflict: truncating uncommitted entries", "from=%" PRIu64 " last=%" PRIu64,
                    index, hf_journal_next_index(c->journal) - 1);
        has_configuration = true; /* a configuration may have been rolled back */
        hf_journal_truncate_suffix(c->journal, index);
        hf_crash_point("truncate-suffix-sealed");
        if (c->durable_index >= index)
            c->durable_index = index - 1;
        if (c->durable_pending >= index)
            c->durable_pending = index - 1;
    }
    hf_journal_append(c->journal, entries, n);
    if (hf_trace_countdown != 0)
        hf_consensus_trace(c, entries, n);
    for (uint32_t i = 0; own && i < n; i++)
        hf_log_entry_unref(own[i]);
    hf_free(own);
    if (has_configuration) /* the newest one applies, committed or not */
        hf_consensus_members_changed(c);
}

/* Entries go to the journal before messages are sent, because send.c takes them from its memory. Nothing here waits for
 * the disk, so the leader's sync and those of its followers run at the same time. */
static void carry_out(struct hf_consensus *c)
{
    HF_ASSERT(c->is_stepping && !c->is_held); /* term and vote are durable */
    if (c->update.flags & (RAFT_UPDATE_SNAPSHOT))
        hf_consensus_begin_install(c);
    if (c->update.flags & (RAFT_UPDATE_ENTRIES))
        carry_out_entries(c);
    hf_consensus_drop_step(c);
    if (c->update.flags & (RAFT_UPDATE_MESSAGES))
        for (unsigned i = 0; i < c->update.messages.n; i++)
            hf_consensus_send(c, &c->update.messages.batch[i]);
    if (c->update.flags & (RAFT_UPDATE_ENTRIES) && c->raft.state == RAFT_LEADER)
        hf_consensus_send_new(c, c->update.entries.index, c->update.entries.n);
}

/* A leader steps down when no majority has replied for an election timeout. A stalled leader has sent nothing
 * meanwhile, so its timer is restarted. This happens only once until the core hears a majority and restarts it itself.
 */
static void excuse_stall(struct hf_consensus *c, uint64_t now)
{
    uint64_t gap_ms = now - c->stepped_ms;

    c->stepped_ms = now;
    if (c->raft.state == RAFT_LEADER && gap_ms >= c->config.heartbeat_ms + c->config.election_timeout_ms / 2 &&
        c->raft.election_timer_start != c->excused_ms)
        c->raft.election_timer_start = c->excused_ms = now;
}

static void check_invariants(const struct hf_consensus *c)
{
#if HF_CHECK_INVARIANTS
    const char *broken = hf_consensus_broken_invariant(c);

    if (broken)
        hf_assert_failed(__FILE__, __LINE__, broken);
#else
    (void)c;
#endif
}

/* Passes one event to the core. The update is carried out immediately, unless it changes the term or the vote. Then it
 * is held until they are durable: a node that sent its vote first could forget it in a crash, and vote again in the
 * same term (R13). */
int hf_consensus_step(struct hf_consensus *c, struct raft_event *event)
{
    int rv;

    HF_ASSERT(hf_consensus_can_step(c));
    event->time = hf_consensus_now(c);
    event->capacity = UINT16_MAX;
    excuse_stall(c, event->time);
    memset(&c->update, 0, sizeof c->update);
    c->is_stepping = true;
    rv = raft_step(&c->raft, event, &c->update);
    if (rv != 0) {
        c->is_stepping = false;
        hf_consensus_drop_step(c);
        if (event->type != RAFT_SUBMIT && event->type != RAFT_TRANSFER && event->type != RAFT_CATCH_UP)
            hf_consensus_fail(c, HF_E_INVALID, "the consensus core failed on event %d: %s (%s)", (int)event->type,
                              raft_strerror(rv), c->raft.errmsg);
        return rv;
    }
    if (c->update.flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) {
        hf_consensus_vote_begins(c);
        c->is_held = true;
        c->is_stepping = false;
        hf_journal_set_vote(c->journal, raft_current_term(&c->raft), raft_voted_for(&c->raft));
        check_invariants(c);
        return 0;
    }
    carry_out(c);
    c->is_stepping = false;
    hf_consensus_after_step(c);
    return 0;
}

/* Submits one entry to the core and takes the reference. Returns the core's result. */
static int step_submit(struct hf_consensus *c, struct hf_log_entry *e)
{
    struct raft_event event = {.type = RAFT_SUBMIT};
    struct hf_log_entry **entries = hf_malloc(sizeof *entries);
    void *batch;
    int rv;

    entries[0] = e;
    event.submit.entries = hf_consensus_stage(c, entries, 1);
    event.submit.n = 1;
    batch = event.submit.entries[0].batch;
    hf_consensus_note_append(c, hf_journal_next_index(c->journal));
    rv = hf_consensus_step(c, &event);
    if (rv != 0)
        raft_free(batch);
    return rv;
}

/* A new leader knows which earlier entries are committed only once it has committed one of its own term, and reads and
 * membership changes wait for that (R6). The core appends one only if it has uncommitted entries. */
static void ensure_own_term_entry(struct hf_consensus *c)
{
    struct hf_log_entry *e;

    if (c->own_term_index != 0 || !hf_consensus_can_step(c))
        return;
    e = hf_log_entry_new(HF_ENTRY_BARRIER, 0, raft_current_term(&c->raft), HF_BARRIER_BYTES);
    hf_consensus_fill_barrier(c, e);
    c->own_term_index = hf_journal_next_index(c->journal);
    if (step_submit(c, e) != 0)
        hf_consensus_fail(c, HF_E_INVALID, "the consensus core refused the first entry of a term: %s", c->raft.errmsg);
}

static enum hf_role role_of(const struct hf_consensus *c)
{
    if (!c->is_raft_open)
        return HF_ROLE_UNAVAILABLE;
    switch (c->raft.state) {
    case RAFT_FOLLOWER:
        return HF_ROLE_FOLLOWER;
    case RAFT_CANDIDATE:
        return HF_ROLE_CANDIDATE;
    case RAFT_LEADER:
        return HF_ROLE_LEADER;
    default:
        return HF_ROLE_UNAVAILABLE;
    }
}

uint64_t hf_consensus_leader(const struct hf_consensus *c)
{
    if (!c->is_raft_open || c->has_failed)
        return 0;
    if (c->raft.state == RAFT_LEADER)
        return c->config.node_id;
    if (c->raft.state != RAFT_FOLLOWER || c->leader_term != c->raft.current_term)
        return 0;
    return c->leader_id;
}

static void tell_role(struct hf_consensus *c)
{
    static const char *const names[] = {"unavailable", "follower", "candidate", "leader"};
    enum hf_role role = role_of(c), before = c->role;
    uint64_t term = raft_current_term(&c->raft), leader = hf_consensus_leader(c);
    bool is_new_reign = role == HF_ROLE_LEADER && (before != HF_ROLE_LEADER || c->reported_term != term);

    if (role == before && term == c->reported_term && leader == c->reported_leader)
        return;
    if (role == HF_ROLE_CANDIDATE && (before != HF_ROLE_CANDIDATE || term != c->reported_term))
        hf_counter_add(c->elections, 1);
    if (role != before || leader != c->reported_leader)
        HF_LOG_INFO("consensus", "role", "role=%s term=%" PRIu64 " leader=%" PRIu64 " last=%" PRIu64 " commit=%" PRIu64,
                    names[role], term, leader, hf_journal_next_index(c->journal) - 1, c->commit_index);
    if (before == HF_ROLE_LEADER && (role != HF_ROLE_LEADER || c->reported_term != term)) {
        c->own_term_index = 0;
        hf_consensus_gate_reset(c, HF_E_NOT_LEADER);
        for (uint32_t i = 0; i < c->n_others; i++)
            hf_consensus_drop_sends(&c->others[i]);
        hf_consensus_check_behind(c);
        if (c->events.on_caught_up && !c->is_closing)
            c->events.on_caught_up(c->events.data, 0);
    }
    c->role = role;
    c->reported_term = term;
    c->reported_leader = leader;
    hf_consensus_reads_reset(c);
    hf_gauge_set(c->term_gauge, (int64_t)term);
    hf_gauge_set(c->role_gauge, (int64_t)role);
    if (is_new_reign) {
        /* If the core appended its own barrier, it is in the update that made this node the leader. */
        bool has_barrier = (c->update.flags & (RAFT_UPDATE_ENTRIES)) && c->update.entries.n > 0;

        c->own_term_index = has_barrier ? hf_journal_next_index(c->journal) - 1 : 0;
        hf_consensus_note_append(c, hf_journal_next_index(c->journal) - 1);
        c->ping_sequence += 1; /* replies to pings of an earlier term must not count */
        c->confirmed_sequence = c->ping_sequence;
        for (uint32_t i = 0; i < c->n_others; i++) {
            c->others[i].acked_sequence = 0;
            c->others[i].large_index = 0;
            c->others[i].needs_copy = false;
        }
        hf_consensus_lease_reset(c);
        hf_consensus_end_conflict(c);
        hf_counter_add(c->leader_changes, 1);
        ensure_own_term_entry(c);
    }
    if (c->events.on_role && !c->is_closing && !c->has_failed)
        c->events.on_role(c->events.data, role, term, leader);
}

/* Runs after each update has been carried out: reports the role, advances the commit index, and sets the timer.
 * Delivery is a separate task, so that the owner does not receive entries from inside its own call. */
void hf_consensus_after_step(struct hf_consensus *c)
{
    uint64_t commit = raft_commit_index(&c->raft);

    HF_ASSERT(!c->is_stepping && !c->is_held);
    tell_role(c);
    if (commit > c->commit_index) {
        c->commit_index = commit;
        hf_gauge_set(c->commit_gauge, (int64_t)commit);
        hf_consensus_send_held(c);
        c->tell_rounds = 1;
        c->env->post(c->env, &c->tell_task);
    }
    hf_consensus_report_stored(c);
    hf_consensus_transfer_progress(c);
    c->hooks->on_step(c);
    if (c->commit_index > c->delivered_index)
        c->env->post(c->env, &c->delivery_task);
    if (c->reads.fresh.first)
        c->env->post(c->env, &c->reads.task);
    hf_consensus_arm(c);
    check_invariants(c);
}

/* Term and vote are durable. Carries out the held update, and then the events that have arrived meanwhile. */
static void release_held(struct hf_consensus *c)
{
    struct hf_deferred *d;

    c->is_held = false;
    hf_consensus_vote_stored(c);
    c->is_stepping = true;
    carry_out(c);
    c->is_stepping = false;
    hf_consensus_after_step(c);
    hf_consensus_install_progress(c);
    if (c->durable_pending > c->raft.last_stored && !c->install.is_active && hf_consensus_can_step(c)) {
        struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES};

        event.persisted_entries.index = c->durable_pending;
        c->durable_pending = 0;
        hf_consensus_step(c, &event);
    }
    while ((d = c->deferred_head) != NULL && hf_consensus_can_step(c)) {
        c->deferred_head = d->next;
        if (!c->deferred_head)
            c->deferred_tail = NULL;
        c->n_deferred--;
        c->deferred_bytes -= d->len;
        hf_consensus_dispatch(c, d->from, d->type, hf_slice(d->bytes, d->len));
        hf_free(d);
    }
}

/* ---- journal events ----------------------------------------------------------------------------------- */

/* The journal has synced the entries up to this index. Only now may a follower acknowledge them, or a leader count
 * itself towards their majority. */
static void on_durable(void *data, uint64_t index)
{
    struct hf_consensus *c = data;
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES};

    if (c->install.is_active) { /* until the journal is reset, an index refers to the log that is discarded (R12) */
        if (c->install.phase == HF_INSTALL_JOURNAL && index == c->install.marker.index && !c->is_closing)
            hf_consensus_install_journal_done(c);
        return;
    }
    c->durable_index = index;
    if (c->n_traced != 0)
        hf_consensus_trace_durable(c, index);
    if (!c->is_raft_open) {
        hf_consensus_go_on_starting(c);
        return;
    }
    hf_consensus_send_held(c);
    hf_consensus_report_stored(c);
    if (!hf_consensus_can_step(c)) {
        c->durable_pending = index;
        return;
    }
    /* A candidate has no writes in flight (the core waits for them before it campaigns). */
    if (index > c->raft.last_stored && c->raft.state != RAFT_CANDIDATE) {
        event.persisted_entries.index = index;
        hf_consensus_step(c, &event);
    }
    if (c->commit_index > c->delivered_index)
        c->env->post(c->env, &c->delivery_task);
}

static void on_vote_durable(void *data)
{
    struct hf_consensus *c = data;

    if (!c->is_raft_open) {
        c->is_held = false;
        hf_consensus_go_on_starting(c);
        return;
    }
    if (c->is_held && !c->is_closing)
        release_held(c);
}

static void on_journal_failed(void *data, int err, const char *what)
{
    struct hf_consensus *c = data;

    hf_consensus_fail(c, err, "the journal in %s/journal cannot be written: %s", c->dir, what);
}

/* ---- delivery ----------------------------------------------------------------------------------------- */

static void apply_configuration(struct hf_consensus *c, const struct hf_log_entry *e)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION};
    int rv;

    if (e->index <= c->redelivered_index)
        return;
    rv = hf_consensus_decode_configuration(hf_slice(e->data, e->len), &event.configuration.conf);
    if (rv != 0) {
        hf_consensus_fail(c, HF_E_CORRUPT, "the configuration entry at index %" PRIu64 " cannot be decoded: %s",
                          e->index, raft_strerror(rv));
        return;
    }
    event.configuration.index = e->index;
    hf_consensus_step(c, &event);
    hf_consensus_members_changed(c);
    c->hooks->on_configuration(c);
}

/* Passes one entry to on_commit in shard/replica/replica.c, which calls hf_propose_claim and hf_state_feed. If the
 * queue of the state is full, delivery pauses, and further entries wait in the journal. */
static void deliver_one(struct hf_consensus *c, struct hf_log_entry *e)
{
    bool goes_on = true;

    HF_ASSERT(e->index == c->delivered_index + 1);
    HF_ASSERT(e->index <= c->commit_index);
    c->delivered_index = e->index;
    c->delivered_term = e->term;
    hf_gauge_set(c->delivered_gauge, (int64_t)e->index);
    /* Even if the state has the entry: until the core learns of its commit, it refuses further changes (R18). */
    if (e->type == HF_ENTRY_CONFIGURATION && e->index > c->marker.configuration_index)
        apply_configuration(c, e);
    if (e->index > c->applied_at_start)
        goes_on = c->events.on_commit(c->events.data, e);
    if (!goes_on)
        c->is_delivery_paused = true;
}

uint64_t hf_consensus_stored_index(const struct hf_consensus *c)
{
    return hf_min_u64(c->commit_index, c->durable_index);
}

uint64_t hf_consensus_deliverable_index(const struct hf_consensus *c)
{
    uint64_t stored = hf_consensus_stored_index(c);

    return c->delivered_index > stored ? c->delivered_index : stored;
}

/* The durable index alone would not do: it includes uncommitted entries, and those that replace them are not durable
 * yet (R1016). */
void hf_consensus_report_stored(struct hf_consensus *c)
{
    uint64_t index = hf_consensus_stored_index(c);

    if (index <= c->stored_index || !c->events.on_stored)
        return;
    c->stored_index = index;
    c->events.on_stored(c->events.data, index);
}

/* A majority has stored a committed entry, so a command need not wait for this node's disk, unless too much is
 * unwritten. A configuration does, because it changes `identity`, which a start compares with the journal. */
static bool may_deliver(const struct hf_consensus *c, const struct hf_log_entry *e)
{
    if (e->index > c->commit_index)
        return false;
    if (e->type == HF_ENTRY_CONFIGURATION && !hf_consensus_can_step(c))
        return false; /* it must also reach the core, so release_held resumes delivery */
    return e->index <= c->durable_index ||
           (e->type == HF_ENTRY_COMMAND && hf_journal_waiting_bytes(c->journal) <= HF_LEAD_BYTES_MAX &&
            c->events.may_precede_disk && c->events.may_precede_disk(e));
}

static void on_delivery_read(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n)
{
    struct hf_consensus *c = req->data;
    bool goes_on = !c->is_closing && !c->has_failed;

    c->is_delivery_reading = false;
    if (c->install.is_active || req->first != c->delivered_index + 1)
        rc = 0; /* a copy of the state has superseded these entries */
    if (goes_on && rc < 0) {
        char why[512];

        snprintf(why, sizeof why, "committed entry %" PRIu64 " cannot be read from the journal in %s: %s", req->first,
                 c->dir, hf_strerror(rc));
        c->hooks->on_fatal_damage(c, rc, why);
    }
    for (size_t i = 0; i < n; i++) {
        goes_on = goes_on && !c->is_delivery_paused && !c->has_failed && !c->install.is_active &&
                  entries[i]->index == c->delivered_index + 1 && may_deliver(c, entries[i]);
        if (goes_on)
            deliver_one(c, entries[i]);
        hf_log_entry_unref(entries[i]);
    }
    if (c->is_closing)
        return;
    hf_consensus_gate_delivered(c);
    c->env->post(c->env, &c->delivery_task);
}

/* Passes committed entries to the owner in order. They are usually in the journal's memory; a node that lags reads them
 * from disk, and continues in on_delivery_read. */
void hf_consensus_deliver(struct hf_consensus *c)
{
    if (c->is_delivering || c->is_delivery_reading || c->is_closing || !c->is_raft_open || c->install.is_active)
        return;
    c->is_delivering = true;
    while (!c->is_delivery_paused && !c->has_failed && !c->install.is_active && c->delivered_index < c->commit_index) {
        struct hf_log_entry *e;
        int rc = hf_journal_get(c->journal, c->delivered_index + 1, &e);

        if (rc == HF_E_AGAIN) {
            c->is_delivery_reading = true;
            c->delivery_read.data = c;
            c->delivery_read.cb = on_delivery_read;
            c->delivery_read.first = c->delivered_index + 1;
            c->delivery_read.n_max = 1024;
            c->delivery_read.bytes_max = 1u << 20;
            hf_journal_read(c->journal, &c->delivery_read);
            break;
        }
        if (rc < 0) {
            hf_consensus_fail(c, rc,
                              "committed entry %" PRIu64 " is not in the journal in %s (it holds %" PRIu64
                              " to %" PRIu64 "): %s",
                              c->delivered_index + 1, c->dir, hf_journal_first_index(c->journal),
                              hf_journal_next_index(c->journal) - 1, hf_strerror(rc));
            break;
        }
        if (!may_deliver(c, e)) {
            hf_log_entry_unref(e);
            break;
        }
        deliver_one(c, e);
        hf_log_entry_unref(e);
    }
    c->is_delivering = false;
    hf_journal_await(c->journal, c->delivered_index + 1);
    hf_consensus_gate_delivered(c);
}

static void on_delivery_task(struct hf_task *task)
{
    hf_consensus_deliver(task->data);
}

/* Reposts itself first, so that the commands that arrived in this loop turn can reach the proposer. */
static void on_tell_task(struct hf_task *task)
{
    struct hf_consensus *c = task->data;

    if (c->tell_rounds-- != 0)
        c->env->post(c->env, task);
    else
        hf_consensus_tell_commit(c);
}

void hf_consensus_resume(struct hf_consensus *c)
{
    c->is_delivery_paused = false;
    if (!c->is_closing)
        c->env->post(c->env, &c->delivery_task);
}

/* ---- the timer ---------------------------------------------------------------------------------------- */

static bool has_spare(const struct hf_consensus *c)
{
    for (unsigned i = 0; i < c->raft.configuration.n; i++)
        if (c->raft.configuration.servers[i].role == RAFT_SPARE)
            return true;
    return false;
}

/* Returns the time of the core's next timeout. A follower that may be bound by a lease promise campaigns later. */
static uint64_t due_ms(const struct hf_consensus *c)
{
    uint64_t due, bound;

    if (c->raft.state != RAFT_FOLLOWER && c->raft.state != RAFT_CANDIDATE)
        return raft_timeout(&c->raft);
    due = hf_consensus_election_due_ms(c);
    bound = c->raft.state == RAFT_FOLLOWER ? hf_consensus_bound_until_ms(c) : 0;
    return due < bound ? bound : due;
}

/* Nearly every step postpones the timeout. A timer that is due earlier is left running, and on_timer sets it again. */
void hf_consensus_arm(struct hf_consensus *c)
{
    uint64_t now, due;

    if (!c->is_raft_open || c->is_held || c->has_failed || c->is_closing)
        return;
    now = hf_consensus_now(c);
    due = due_ms(c);
    /* The core includes spares when it computes the next heartbeat but never sends them one, so its timeout remains in
     * the past. In that case, poll four times per heartbeat interval. */
    if (c->raft.state == RAFT_LEADER && due <= now && has_spare(c))
        due = now + (c->config.heartbeat_ms + 3) / 4;
    if (!hf_timer_is_due_by(&c->timer, due))
        c->env->timer_start(c->env, &c->timer, due > now ? due - now : 0);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    struct raft_event event = {.type = RAFT_TIMEOUT};
    uint64_t now = hf_consensus_now(c), due = due_ms(c), fallback = hf_consensus_fallback_ms(c);
    bool has_skipped_turn = c->has_skipped_turn;

    if (!hf_consensus_can_step(c))
        return; /* release_held restarts the timer */
    c->has_skipped_turn = false;
    if (now < due) {
        hf_consensus_arm(c);
        return;
    }
    if (now < fallback) {
        c->env->timer_start(c->env, &c->timer, fallback - now);
        return;
    }
    /* After a stall of the whole process, messages are waiting in the sockets. Read them before timing out. */
    if (now - due > c->config.heartbeat_ms / 2 && !has_skipped_turn) {
        c->has_skipped_turn = true;
        c->env->timer_start(c->env, &c->timer, 5);
        return;
    }
    if (hf_consensus_yields(c))
        return;
    hf_consensus_campaign_again(c);
    hf_consensus_step(c, &event);
}

/* Reports a stalled disk, in every role. If the stall persists the node stops, because it would otherwise seem healthy
 * while it stores nothing (R23). */
static void judge_disk(struct hf_consensus *c)
{
    uint64_t stall_ms = hf_journal_stall_ms(c->journal);
    uint64_t state_ms = c->events.state_stall_ms ? c->events.state_stall_ms(c->events.data) : 0;

    if (state_ms > stall_ms)
        stall_ms = state_ms;
    if (stall_ms > HF_DISK_HUNG_EXIT_MS) {
        hf_consensus_fail(c, HF_E_IO, "the disk under %s has not finished a write for %u ms", c->dir,
                          HF_DISK_HUNG_EXIT_MS);
    } else if (stall_ms > hf_consensus_hung_ms(c)) {
        if (!c->is_disk_hung)
            HF_LOG_WARN("consensus", "a disk write is stalled", "dir=%s since_ms=%" PRIu64, c->dir, stall_ms);
        c->is_disk_hung = true;
    } else {
        c->is_disk_hung = false;
    }
}

static void on_status_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;

    judge_disk(c);
    if (c->has_failed)
        return;
    hf_consensus_show_stop(c);
    hf_consensus_tell_pace(c);
    hf_consensus_review_disks(c);
    hf_consensus_send_status(c);
    hf_consensus_check_behind(c);
    c->hooks->on_configuration(c); /* the node may have crashed before recording it */
    hf_consensus_compact(c);
    c->env->timer_start(c->env, &c->status_timer, HF_STATUS_INTERVAL_MS); /* a transfer may shorten it */
    hf_consensus_transfer_progress(c);
    hf_consensus_prefer(c);
    c->hooks->on_tick(c);
}

/* ---- submit ------------------------------------------------------------------------------------------- */

/* Appends an entry to the leader's log. Success only assigns its index and term: a later leader may still replace it. A
 * transfer of leadership stops new entries, so that its target can catch up. */
int hf_consensus_submit_entry(struct hf_consensus *c, struct hf_log_entry *e, uint64_t *index, uint64_t *term)
{
    int rv;

    if (!hf_consensus_is_leader(c))
        return HF_E_NOT_LEADER;
    if (c->is_transferring)
        return HF_E_AGAIN;
    if (!hf_consensus_can_step(c))
        return c->is_held ? HF_E_NOT_LEADER : HF_E_AGAIN;
    HF_ASSERT(e->index == 0);
    e->term = raft_current_term(&c->raft);
    *index = hf_journal_next_index(c->journal);
    *term = e->term;
    rv = step_submit(c, hf_log_entry_ref(e));
    if (rv != 0) {
        e->term = 0;
        if (rv == RAFT_NOTLEADER)
            return HF_E_NOT_LEADER;
        if (rv == RAFT_CANTCHANGE)
            return HF_E_BUSY;
        hf_consensus_fail(c, HF_E_INVALID, "the consensus core refused an entry: %s", raft_strerror(rv));
        return HF_E_NOT_LEADER;
    }
    HF_ASSERT(e->index == *index); /* the caller recognizes its commit by this index */
    hf_log_entry_unref(e);
    return 0;
}

/* The proposer's entries also obey the limit on the journal's size (compact.c). Barriers and configurations do not,
 * because the cluster may need them to make progress. */
int hf_consensus_submit(struct hf_consensus *c, struct hf_log_entry *e, uint64_t *index, uint64_t *term)
{
    int rc;

    HF_ASSERT(e->type == HF_ENTRY_COMMAND);
    if (!hf_consensus_takes_command(c, e))
        return HF_E_AGAIN;
    rc = hf_consensus_submit_entry(c, e, index, term);
    if (rc == 0)
        hf_consensus_throttle(c, e->len);
    return rc;
}

/* ---- for life.c --------------------------------------------------------------------------------------- */

void hf_consensus_carry_out_start(struct hf_consensus *c)
{
    c->is_stepping = true;
    carry_out(c);
    c->is_stepping = false;
    hf_consensus_after_step(c);
}

void hf_consensus_init_callbacks(struct hf_consensus *c)
{
    c->timer.data = c;
    c->timer.cb = on_timer;
    hf_consensus_silence_init(c);
    c->status_timer.data = c;
    c->status_timer.cb = on_status_timer;
    c->status_timer.is_lax = true;
    c->delivery_task.data = c;
    c->delivery_task.cb = on_delivery_task;
    c->tell_task = (struct hf_task){.data = c, .cb = on_tell_task};
    c->journal_events.data = c;
    c->journal_events.on_durable = on_durable;
    c->journal_events.on_vote_durable = on_vote_durable;
    c->journal_events.on_failed = on_journal_failed;
}
