/* compact.c: markers and cutting the journal (I4, R14, R16).
 *
 * The state is its own snapshot: SQLite is durable up to some index, and a marker records that fact. The order is: the
 * marker file becomes durable, the core receives RAFT_SNAPSHOT, the journal is cut. The journal keeps
 * journal_retain_bytes before the marker, and up to journal_max_bytes while a voter or the archive lags. */
#include "base/crashpoint.h"
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* Shorter write pauses are accumulated up to this length, because a refused submit is not retried sooner. */
#define PAUSE_MIN_MS 10u
/* An assigned learner retains no more than this: the start after its fork reads the whole journal. */
#define ASSIGNED_BYTES (1u << 20)

/* Returns the lowest index that some member still needs. On the leader that is the member's match index, because the
 * term of that entry is sent with the next one. Other nodes return the leader's report from the current term, or 0 if
 * there is none. Reports from earlier terms are ignored: a member's entries of such a term may have been replaced. */
uint64_t hf_consensus_needed_from(const struct hf_consensus *c)
{
    uint64_t lowest = UINT64_MAX;

    if (hf_consensus_is_leader(c)) {
        for (unsigned i = 0; i < c->raft.configuration.n; i++) {
            const struct raft_server *s = &c->raft.configuration.servers[i];
            raft_index match = 0;

            if (s->role == RAFT_SPARE || s->id == c->config.node_id)
                continue;
            if (raft_match_index(&c->raft, s->id, &match) == 0 && match < lowest)
                lowest = match > 0 ? match : 1;
        }
        if (c->pin_index != 0 && c->pin_index < lowest)
            lowest = c->pin_index;
        return lowest == UINT64_MAX ? c->commit_index + 1 : lowest;
    }
    for (uint32_t i = 0; i < c->n_others; i++)
        if (c->others[i].id == hf_consensus_leader(c) && c->others[i].needs_term == c->raft.current_term)
            lowest = c->others[i].needs_from;
    return lowest == UINT64_MAX ? 0 : lowest;
}

static void save_marker(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    c->marker_rc = hf_marker_save(c->env->fs, c->dir, &c->marker_next);
}

static bool is_cut_due(const struct hf_consensus *c, uint64_t index)
{
    return c->cut_index != 0 && index >= c->cut_index && (c->pin_index == 0 || c->pin_index > c->cut_index);
}

/* Returns the first index to keep when the marker is at `index`. */
static uint64_t keep_from(const struct hf_consensus *c, uint64_t index)
{
    uint64_t first = hf_journal_first_index(c->journal), from = index + 1, needed = hf_consensus_needed_from(c);
    uint64_t limit = c->config.journal_max_bytes, retained = c->config.journal_retain_bytes;

    if (c->identity.is_assigned && retained > ASSIGNED_BYTES)
        retained = ASSIGNED_BYTES;
    if (c->archive_index != 0 && c->archive_index < needed)
        needed = c->archive_index;
    /* R17: the entries after a copy in transit are kept, up to an additional limit. This also keeps the entries for a
     * member that lags by less than journal_max_bytes. */
    if (c->pin_index != 0 && hf_consensus_is_leader(c))
        limit += c->config.journal_pin_bytes;

    /* Measured in disk space, not in record sizes: a batch of one small entry takes several times its size. */
    if (hf_journal_first_within(c->journal, retained) < from)
        from = hf_journal_first_within(c->journal, retained);
    /* If the needed index is unknown (after a start, or with a new leader), keep as much as the limit allows: this node
     * may be the next leader of a member that lags. */
    if (needed < from) {
        uint64_t allowed = hf_journal_first_within(c->journal, limit);

        from = allowed > from ? from : allowed > needed ? allowed : needed;
    }
    if (is_cut_due(c, index) && from <= c->cut_index)
        from = c->cut_index + 1;
    /* A member with an empty log needs entry 1. The core sends it a copy if that entry is neither in the log nor the
     * last one of the snapshot; in the latter case it sends nothing at all. */
    if (index == 1)
        return first;
    return from < first ? first : from;
}

static void on_marker_saved(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    struct hf_marker next = c->marker_next;
    uint64_t from;
    int rv;

    c->is_marker_running = false;
    memset(&c->marker_next, 0, sizeof c->marker_next);
    hf_crash_point("compact-marker-saved");
    if (c->install.is_active) { /* an install has begun meanwhile, and its marker follows this one */
        hf_marker_free(&next);
        return;
    }
    if (c->is_closing || c->has_failed || c->marker_rc < 0 || !hf_consensus_can_step(c)) {
        if (c->marker_rc < 0)
            HF_LOG_ERROR("consensus", "cannot write the marker", "error=\"%s\"", hf_strerror(c->marker_rc));
        if (c->marker_rc == 0) {
            /* The marker is durable; the core and the journal follow with the next one. */
            hf_marker_free(&c->marker);
            c->marker = next;
        } else if (c->marker_durable.index == 0) {
            /* Keep it for a retry: while the journal is full, the state reports no new index. */
            hf_marker_free(&c->marker_durable);
            c->marker_durable = next;
        } else {
            hf_marker_free(&next);
        }
        return;
    }
    hf_marker_free(&c->marker);
    c->marker = next;
    if (c->raft.trail.snapshot.index >= next.index)
        return;
    rv = hf_consensus_decode_configuration(hf_buf_slice(&next.configuration), &event.snapshot.metadata.configuration);
    if (rv != 0) {
        hf_consensus_fail(c, HF_E_CORRUPT, "the configuration of the state cannot be decoded: %s", raft_strerror(rv));
        return;
    }
    from = keep_from(c, next.index);
    if (from > c->cut_index)
        c->cut_index = 0;
    event.snapshot.metadata.index = next.index;
    event.snapshot.metadata.term = next.term;
    event.snapshot.metadata.configuration_index = next.configuration_index;
    event.snapshot.trailing = (unsigned)(next.index + 1 - from);
    hf_counter_add(c->snapshots, 1);
    HF_LOG_INFO("consensus", "marker snapshot", "index=%" PRIu64 " term=%" PRIu64 " keep_from=%" PRIu64, next.index,
                next.term, from);
    hf_consensus_step(c, &event);
    hf_journal_truncate_prefix(c->journal, from - 1);
    hf_crash_point("compact-journal-cut");
}

static uint64_t bytes_max(const struct hf_consensus *c, bool is_pinned)
{
    const struct hf_consensus_config *k = &c->config;
    uint64_t kept = k->journal_max_bytes > k->journal_retain_bytes ? k->journal_max_bytes : k->journal_retain_bytes;

    if (is_pinned)
        kept += k->journal_pin_bytes;
    return hf_journal_bytes_bound(c->journal, kept, 4 * k->snapshot_journal_bytes, 0);
}

/* The journal must reach the index of the copy, however full it was before. */
static bool awaits_copy(const struct hf_consensus *c)
{
    return c->suspension.is_active && c->marker_limit != 0;
}

/* Whether the log has grown enough since the last marker to justify another. */
static bool is_worth_it(const struct hf_consensus *c, uint64_t index)
{
    uint64_t step = c->config.snapshot_journal_bytes;

    if (hf_journal_bytes_after(c->journal, hf_journal_first_index(c->journal) - 1) <
        c->config.journal_retain_bytes + step)
        return false;
    return c->marker.index == 0 || (c->was_pinned && c->pin_index == 0) ||
           hf_journal_bytes_after(c->journal, c->marker.index) - hf_journal_bytes_after(c->journal, index) >= step / 2;
}

/* Whether an assigned learner can release all segments that it does not retain. */
static bool shortens_fork(const struct hf_consensus *c, uint64_t index)
{
    uint64_t first = hf_journal_first_index(c->journal), retained_from;

    if (!c->identity.is_assigned || hf_journal_bytes_after(c->journal, first - 1) <= ASSIGNED_BYTES)
        return false;
    retained_from = hf_journal_first_within(c->journal, ASSIGNED_BYTES);
    return retained_from > first && keep_from(c, index) >= retained_from;
}

/* Writes a marker if the state is durable beyond the last one, and the journal has grown enough, is full, or is due to
 * be cut. Fullness depends on the size of the files, which may contain few entries each. */
void hf_consensus_compact(struct hf_consensus *c)
{
    uint64_t index = c->marker_durable.index;

    if (c->pin_index == 0 && hf_journal_disk_bytes(c->journal) <= bytes_max(c, false))
        c->was_pinned = false;
    /* Among other conditions, no marker is written while a copy of the state is being installed. */
    if (!c->is_raft_open || c->is_marker_running || c->is_held || c->has_failed || c->is_closing ||
        c->install.is_active || c->switching.is_active)
        return;
    if (c->marker_limit != 0 && index > c->marker_limit)
        return;
    if (index <= c->marker.index || index > c->delivered_index || index >= hf_journal_next_index(c->journal))
        return;
    if (!is_worth_it(c, index) && !hf_consensus_is_journal_full(c) && !is_cut_due(c, index) && !shortens_fork(c, index))
        return;
    c->is_marker_running = true;
    c->marker_next = c->marker_durable;
    c->marker_next.file_number = c->marker.file_number;
    memset(&c->marker_durable, 0, sizeof c->marker_durable);
    hf_consensus_save_lineage(c, &c->marker_next);
    c->marker_job.data = c;
    c->marker_job.run = save_marker;
    c->marker_job.done = on_marker_saved;
    c->env->executor_submit(c->env, c->meta_executor, &c->marker_job);
}

void hf_consensus_hold_marker(struct hf_consensus *c, uint64_t index)
{
    c->was_pinned |= awaits_copy(c);
    c->marker_limit = index;
}

void hf_consensus_keep_for_archive(struct hf_consensus *c, uint64_t index)
{
    c->archive_index = index;
}

void hf_consensus_cut_journal(struct hf_consensus *c, uint64_t index)
{
    if (index > c->cut_index && index >= hf_journal_first_index(c->journal))
        c->cut_index = index;
    hf_consensus_compact(c);
}

void hf_consensus_state_durable(struct hf_consensus *c, uint64_t index, uint64_t term, uint64_t configuration_index,
                                struct hf_slice configuration)
{
    uint64_t told = c->marker_durable.index > c->marker.index ? c->marker_durable.index : c->marker.index;

    /* The old state may still report while a copy is being installed. A report of the same index as at the start
     * counts: the marker may be far before it, and the journal full for that reason. */
    if (c->install.is_active || index < c->state_durable_index || index <= told || configuration.len == 0)
        return;
    c->state_durable_index = index;
    c->marker_durable.index = index;
    c->marker_durable.term = term;
    c->marker_durable.configuration_index = configuration_index;
    c->marker_durable.configuration.len = 0;
    hf_buf_put(&c->marker_durable.configuration, configuration.ptr, configuration.len);
    hf_consensus_compact(c);
}

/* Returns the limit on the journal's files. It covers the entries kept for members that lag and for a copy in transit,
 * the growth until the next marker, the segments at both ends, and the spare ones. If the state becomes durable more
 * slowly than the log grows (I4), or its marker is not written, appending stops at this limit: a leader accepts no
 * commands, and a follower accepts no entries. */
uint64_t hf_consensus_journal_bytes_max(const struct hf_consensus *c)
{
    return bytes_max(c, c->pin_index != 0 || c->was_pinned || awaits_copy(c));
}

static uint64_t bytes_between(const struct hf_consensus *c, uint64_t index, uint64_t last)
{
    return index < last ? hf_journal_bytes_after(c->journal, index) - hf_journal_bytes_after(c->journal, last) : 0;
}

/* Only committed entries count: the others may need the very entries that would be refused in order to commit. */
static bool is_full(const struct hf_consensus *c, uint64_t offered_bytes, uint64_t commit_index)
{
    uint64_t step = c->config.snapshot_journal_bytes;

    return hf_journal_bytes_ahead(c->journal, offered_bytes) > hf_consensus_journal_bytes_max(c) &&
           (bytes_between(c, c->state_durable_index, commit_index) >= step ||
            bytes_between(c, c->marker.index, commit_index) >= 2 * step);
}

bool hf_consensus_is_journal_full(const struct hf_consensus *c)
{
    return is_full(c, c->offered_bytes, c->commit_index);
}

/* A follower's commit index waits for its own disk, and entries may arrive much faster. Therefore the leader's commit
 * index is used, up to prev_log_index. If the logs differ there, the core rejects the entries anyway. */
bool hf_consensus_takes_message(struct hf_consensus *c, const struct raft_append_entries *m,
                                struct hf_log_entry *const *entries)
{
    uint64_t told = m->leader_commit < m->prev_log_index ? m->leader_commit : m->prev_log_index;

    c->offered_bytes = 0;
    for (unsigned i = 0; i < m->n_entries; i++)
        c->offered_bytes += hf_journal_bytes_for(c->journal, entries[i]->len);
    if (hf_journal_waiting_bytes(c->journal) > HF_UNWRITTEN_BYTES_MAX ||
        is_full(c, c->offered_bytes, told > c->commit_index ? told : c->commit_index)) {
        hf_consensus_compact(c); /* now: after a smaller message the journal would no longer appear full */
        return false;
    }
    c->offered_bytes = 0;
    return true;
}

bool hf_consensus_takes_command(struct hf_consensus *c, const struct hf_log_entry *e)
{
    c->offered_bytes = hf_journal_bytes_for(c->journal, e->len);
    if (hf_consensus_is_throttled(c))
        return false;
    c->offered_bytes = 0;
    return true;
}

bool hf_consensus_is_throttled(const struct hf_consensus *c)
{
    if (hf_consensus_is_journal_full(c))
        return true;
    return c->throttled_until_ms != 0 && hf_consensus_now(c) < c->throttled_until_ms;
}

/* The cluster does not depend on a member that will never vote or is excused, so its copy is no reason to delay
 * writes. */
static bool is_copy_for_learners_only(const struct hf_consensus *c)
{
    bool is_any = false;

    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++) {
        const struct raft_server *s = o->needs_copy ? hf_consensus_server(c, o->id) : NULL;

        if (s && (s->role == RAFT_VOTER || !o->placement.stays_learner) && o->room.excused_ms == 0)
            return false;
        is_any |= s != NULL;
    }
    return is_any;
}

/* Accounts for an accepted entry of this size. Once three quarters of the journal space for a copy in transit are used,
 * each entry is followed by a pause in proportion to its size, up to one second per MiB at the limit. Slower writes for
 * a while are better than copies that are repeatedly too old when they arrive. */
void hf_consensus_throttle(struct hf_consensus *c, uint64_t bytes)
{
    uint64_t limit = c->config.journal_max_bytes + c->config.journal_pin_bytes, kept, over, quarter = limit / 4;

    c->throttled_until_ms = 0;
    if (c->pin_index == 0 || quarter == 0 || is_copy_for_learners_only(c)) {
        c->is_throttling = false;
        return;
    }
    kept = hf_journal_bytes_after(c->journal, c->pin_index);
    over = kept > limit - quarter ? kept - (limit - quarter) : 0;
    if (over > quarter)
        over = quarter;
    if (over > 0 && !c->is_throttling)
        HF_LOG_WARN("consensus", "writes are throttled: a transfer of the state retains much of the journal",
                    "kept=%" PRIu64 " limit=%" PRIu64, kept, limit);
    c->is_throttling = over > 0;
    if (over == 0)
        return;
    c->throttle_owed_us += bytes * 1000000 / (1u << 20) * over / quarter;
    if (c->throttle_owed_us < PAUSE_MIN_MS * 1000)
        return;
    c->throttled_until_ms = hf_consensus_now(c) + c->throttle_owed_us / 1000;
    c->throttle_owed_us %= 1000;
}
