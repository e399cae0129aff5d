/* install.c: replacing a member's state with a complete copy (R16), on the leader and on that member.
 *
 * On the leader, libraft's core wants to send a snapshot to a member whose next entry has been cut. That message is
 * suppressed. Instead the owner is notified (on_behind) and transfers the database itself. Once the member has verified
 * and synced it, hf_consensus_send_install sends InstallSnapshot with the copy's index, term and configuration.
 *
 * On the member, InstallSnapshot reaches the core only if the copy that it names is present. The core then discards its
 * log and asks for the snapshot to be stored. Each of these steps is durable before the next begins:
 *
 *   1. The file `unconfirmed` is created (R69), incoming.db becomes state-<N+1>.db, and the directory is synced.
 *   2. CURRENT gets N+1, index, term, configuration and "install pending". From now on a start opens the new state.
 *   3. The journal is reset to index + 1. Term and vote are kept.
 *   4. CURRENT is written without "install pending".
 *   5. The owner swaps the state, delivery continues at index + 1, and the core learns that the snapshot is stored.
 *   6. state-<N>.db and its auxiliary files are deleted, unless the owner has set them aside (R69).
 *
 * A start that finds "install pending" repeats steps 3 and 4. Every start deletes databases with other file numbers.
 * From the core's request until step 5, nothing is delivered, no entry is reported as stored (R12), and no marker is
 * written.
 *
 * A switch installs another database for the existing log (R71): step 1, then CURRENT with the new file number and the
 * old marker, then steps 5 and 6. The core is not involved. */
#include "base/crashpoint.h"
#include "base/names.h"
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- the leader's side -------------------------------------------------------------------------------- */

/* No copy is made for a member that is away, and no journal is kept for such a copy. */
static bool is_away(const struct hf_consensus *c, const struct hf_other *o)
{
    return hf_peers_silence_ms(c->peers, o->id) > HF_AWAY_MS;
}

/* Returns the index of the oldest usable copy: our log must continue after it. Markers that are written while a copy is
 * in transit do not make it too old, as long as the journal is kept for it (R17). */
static uint64_t oldest_copy(const struct hf_consensus *c)
{
    uint64_t snapshot = c->raft.trail.snapshot.index, first = c->raft.trail.offset + 1;

    return first < snapshot ? first : snapshot;
}

/* The core repeats its request after each install_snapshot_timeout, so the owner is notified repeatedly. */
void hf_consensus_note_behind(struct hf_consensus *c, struct hf_other *o)
{
    if (o->room.is_withheld)
        return;
    if (!o->needs_copy)
        HF_LOG_WARN("consensus",
                    "a member needs entries that are no longer in the journal: sending it a copy of the state",
                    "member=%" PRIu64 " first=%" PRIu64, o->id, hf_journal_first_index(c->journal));
    if (is_away(c, o))
        return;
    o->needs_copy = true;
    if (o->level != 0 && c->events.on_behind && !c->is_closing && !c->suspension.is_active)
        c->events.on_behind(c->events.data, o->id, oldest_copy(c));
}

/* Whether the member can continue without a copy, even after the pin is removed (R17). The first condition is the
 * core's own rule: the journal may contain a few more entries than the core knows. The last entry always suffices,
 * because an idle journal may have only an empty segment within its limit. */
static bool has_caught_up(const struct hf_consensus *c, uint64_t match)
{
    return (match > c->raft.trail.offset || match == c->raft.trail.snapshot.index) &&
           (match >= hf_journal_first_within(c->journal, c->config.journal_max_bytes) ||
            match + 1 == hf_journal_next_index(c->journal));
}

/* Cancels the copies for members that have caught up, are away or were removed, and all copies if this node is no
 * longer the leader. */
void hf_consensus_check_behind(struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++) {
        struct hf_other *o = &c->others[i];
        raft_index match = 0;

        if (!o->needs_copy)
            continue;
        if (hf_consensus_is_leader(c) && !is_away(c, o) && raft_match_index(&c->raft, o->id, &match) == 0 &&
            !has_caught_up(c, match))
            continue;
        o->needs_copy = false;
        if (c->events.on_caught_up && !c->is_closing)
            c->events.on_caught_up(c->events.data, o->id);
    }
}

void hf_consensus_send_install(struct hf_consensus *c, uint64_t member, uint64_t index, uint64_t term,
                               uint64_t configuration_index, struct hf_slice configuration)
{
    struct hf_other *o = hf_consensus_other(c, member);
    struct hf_buf buf = {0};

    if (!o || !hf_consensus_is_leader(c) || hf_consensus_is_mute(c) || c->is_held || index > c->commit_index)
        return;
    if (hf_consensus_is_member_suspended(c, member) && !o->needs_copy)
        return; /* it requested the copy itself, and keeps its log */
    hf_codec_put_install(&buf, raft_current_term(&c->raft), index, term, configuration_index, configuration);
    hf_consensus_send_simple(c, member, HF_MSG_INSTALL_SNAPSHOT, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

void hf_consensus_pin(struct hf_consensus *c, uint64_t index)
{
    c->was_pinned |= c->pin_index != 0;
    c->pin_index = index;
}

/* ---- the member's side -------------------------------------------------------------------------------- */

bool hf_consensus_may_receive(const struct hf_consensus *c, uint64_t member, uint64_t index, uint64_t term, char *why,
                              size_t why_size)
{
    if (!c->is_raft_open || c->is_closing || c->has_failed)
        snprintf(why, why_size, "node %s is not ready", HF_NODE_LABEL(c->config.node_id));
    else if (!hf_consensus_knows(c, member))
        snprintf(why, why_size, "node %s does not know member %s", HF_NODE_LABEL(c->config.node_id),
                 HF_NODE_LABEL(member));
    else if (c->conflict.is_active)
        snprintf(why, why_size, "node %s has applied entries that the leader lacks", HF_NODE_LABEL(c->config.node_id));
    else if (c->switching.is_active || c->install.is_active ||
             c->raft.snapshot.installing) /* the core's flag is set first, while a new term is stored */
        snprintf(why, why_size, "node %s is already installing another copy", HF_NODE_LABEL(c->config.node_id));
    else if (c->install.dropping) /* the next copy would have the same file name */
        snprintf(why, why_size, "node %s is deleting a copy that it did not need", HF_NODE_LABEL(c->config.node_id));
    else if (c->suspension.is_active && index >= c->marker.index && term != 0)
        return true;
    else if (index <= c->commit_index || term == 0)
        snprintf(why, why_size, "node %s has already committed up to %" PRIu64, HF_NODE_LABEL(c->config.node_id),
                 c->commit_index);
    else if (c->raft.state == RAFT_LEADER)
        snprintf(why, why_size, "node %s is the leader", HF_NODE_LABEL(c->config.node_id));
    else
        return true;
    return false;
}

/* Returns whether an InstallSnapshot may reach the core. If the core may install it, takes the copy from the owner. */
bool hf_consensus_admit_install(struct hf_consensus *c, const struct raft_install_snapshot *m)
{
    const char *path = NULL;

    if (c->install.is_active || c->switching.is_active || c->is_state_final)
        return false;
    if (m->term < raft_current_term(&c->raft) || c->raft.trail.snapshot.index >= m->last_index)
        return true; /* the core only replies to it */
    /* The message is late, and the reply to the next heartbeat reports our position. The core would compare terms, and
     * trust those of a faulty member. */
    if (m->last_index <= c->commit_index)
        return false;
    if (!c->events.take_copy || !c->events.take_copy(c->events.data, m->last_index, m->last_term, &path))
        return false;
    hf_free(c->install.from);
    c->install.from = hf_strdup(path);
    return true;
}

static void run_drop(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    int rc = hf_fs_unlink_large(c->env->fs, c->install.dropping);

    if (rc < 0 && rc != HF_E_NOENT)
        HF_LOG_WARN("consensus", "cannot delete a copy of the state", "file=%s error=\"%s\"", c->install.dropping,
                    hf_strerror(rc));
}

static void on_dropped(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_free(c->install.dropping);
    c->install.dropping = NULL;
}

/* Deletes the copy if the core has processed InstallSnapshot and found that its log already has those entries. */
void hf_consensus_drop_unused_copy(struct hf_consensus *c)
{
    bool is_wanted = c->install.is_active || (c->is_held && (c->update.flags & (RAFT_UPDATE_SNAPSHOT)));

    if (!c->install.from || is_wanted || c->switching.is_active || c->has_failed || c->is_closing)
        return;
    c->install.dropping = c->install.from;
    c->install.from = NULL;
    c->install.drop_job = (struct hf_job){.data = c, .run = run_drop, .done = on_dropped};
    c->env->executor_submit(c->env, c->meta_executor, &c->install.drop_job);
}

static char *state_path(const struct hf_consensus *c, uint64_t file_number, const char *suffix)
{
    return hf_asprintf("%s/state-%" PRIu64 ".db%s", c->dir, file_number, suffix);
}

static void place_files(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct hf_fs *fs = c->env->fs;
    char *to = state_path(c, c->install.marker.file_number, "");

    hf_crash_point("install-before-rename");
    c->install.rc = c->install.is_copy ? hf_marker_note_unconfirmed(fs, c->dir) : 0;
    if (c->install.rc == 0)
        c->install.rc = fs->rename(fs, c->install.from, to);
    hf_crash_point("install-after-rename");
    if (c->install.rc == 0)
        c->install.rc = fs->sync_dir(fs, c->dir);
    if (c->install.rc == 0)
        c->install.rc = hf_marker_save(fs, c->dir, &c->install.marker);
    hf_crash_point("install-current-pending");
    hf_free(to);
}

static void finish_files(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_crash_point("install-journal-reset");
    c->install.rc = hf_marker_save(c->env->fs, c->dir, &c->install.marker);
    hf_crash_point("install-current-final");
}

struct cleaner {
    uint64_t keep;
    char *names[64];
    unsigned n;
};

static void collect_old(void *data, const char *name)
{
    struct cleaner *cl = data;
    char *end;
    unsigned long long file_number;

    if (strncmp(name, "state-", 6) != 0 || name[6] < '0' || name[6] > '9')
        return;
    file_number = strtoull(name + 6, &end, 10);
    if (strncmp(end, ".db", 3) == 0 && file_number != cl->keep && cl->n < sizeof cl->names / sizeof cl->names[0])
        cl->names[cl->n++] = hf_strdup(name);
}

/* A database with another file number is left over from an install: it was either replaced, or never named in
 * CURRENT. */
static void delete_all_but(struct hf_consensus *c, uint64_t file_number)
{
    struct hf_fs *fs = c->env->fs;
    struct cleaner cl = {.keep = file_number};
    int rc = fs->list(fs, c->dir, collect_old, &cl);

    if (rc < 0)
        HF_LOG_WARN("consensus", "cannot list old databases", "dir=%s error=\"%s\"", c->dir, hf_strerror(rc));
    for (unsigned i = 0; i < cl.n; i++) {
        char *path = hf_asprintf("%s/%s", c->dir, cl.names[i]);

        rc = fs->unlink(fs, path);
        if (rc < 0 && rc != HF_E_NOENT)
            HF_LOG_WARN("consensus", "cannot delete an old database", "file=%s error=\"%s\"", path, hf_strerror(rc));
        hf_free(path);
        hf_free(cl.names[i]);
    }
}

void hf_consensus_delete_old(struct hf_consensus *c)
{
    delete_all_but(c, c->marker.file_number);
}

static void run_cleanup(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    delete_all_but(c, c->install.cleanup_keep);
    hf_crash_point("install-old-deleted");
}

static void on_cleaned(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    c->install.is_cleaning = false;
}

/* If another deletion is still in progress, the old files remain until the next start. */
static void begin_cleanup(struct hf_consensus *c)
{
    if (c->install.is_cleaning)
        return;
    c->install.is_cleaning = true;
    c->install.cleanup_keep = c->marker.file_number;
    c->install.cleanup_job.data = c;
    c->install.cleanup_job.run = run_cleanup;
    c->install.cleanup_job.done = on_cleaned;
    c->env->executor_submit(c->env, c->meta_executor, &c->install.cleanup_job);
}

static void submit(struct hf_consensus *c, void (*run)(struct hf_job *), void (*done)(struct hf_job *))
{
    c->install.job.data = c;
    c->install.job.run = run;
    c->install.job.done = done;
    c->env->executor_submit(c->env, c->meta_executor, &c->install.job);
}

static bool goes_on(struct hf_consensus *c, const char *what)
{
    if (c->is_closing || c->has_failed)
        return false;
    if (c->install.rc == 0)
        return true;
    hf_consensus_fail(c, c->install.rc, "cannot install the copy of the state in %s (%s): %s", c->dir, what,
                      hf_strerror(c->install.rc));
    return false;
}

static void on_placed(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    if (!goes_on(c, "placing state-*.db and writing CURRENT"))
        return;
    c->install.phase = HF_INSTALL_JOURNAL;
    hf_journal_reset(c->journal, c->install.marker.index + 1); /* hf_consensus_install_journal_done follows */
}

static void on_final(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    char *path;

    if (!goes_on(c, "writing CURRENT"))
        return;
    c->install.phase = HF_INSTALL_SWAP;
    path = state_path(c, c->install.marker.file_number, "");
    hf_free(c->install.path);
    c->install.path = path;
    if (c->events.on_install)
        c->events.on_install(c->events.data, path, c->install.marker.index);
    else
        hf_consensus_installed(c);
}

/* The journal is now empty and starts after the copy. */
void hf_consensus_install_journal_done(struct hf_consensus *c)
{
    c->install.phase = HF_INSTALL_CURRENT;
    c->install.marker.install_pending = false;
    submit(c, finish_files, on_final);
}

/* Called from carry_out when the core asks for the snapshot to be stored. */
void hf_consensus_begin_install(struct hf_consensus *c)
{
    struct raft_snapshot_metadata *metadata = &c->update.snapshot.metadata;
    struct raft_buffer buf;
    int rv;

    if (!c->install.from) {
        hf_consensus_fail(c, HF_E_INVALID, "the consensus core asked to install a snapshot that was not received");
        return;
    }
    HF_ASSERT(!c->install.is_active);
    raft_free(c->update.snapshot.chunk.base);
    c->install.is_active = true;
    c->install.phase = HF_INSTALL_FILES;
    c->install.metadata = *metadata;
    hf_marker_free(&c->install.marker);
    rv = raft_configuration_encode(&metadata->configuration, &buf);
    if (rv != 0) {
        hf_consensus_fail(c, HF_E_NOMEM, "cannot encode a configuration: %s", raft_strerror(rv));
        return;
    }
    hf_buf_put(&c->install.marker.configuration, buf.base, buf.len);
    raft_free(buf.base);
    c->install.marker.file_number = c->marker.file_number + 1;
    c->install.marker.install_pending = true;
    c->install.marker.index = metadata->index;
    c->install.marker.term = metadata->term;
    c->install.marker.configuration_index = metadata->configuration_index;
    c->durable_index = 0;
    c->durable_pending = 0;
    hf_counter_add(c->installs, 1);
    HF_LOG_INFO("consensus", "installing a copy of the state",
                "index=%" PRIu64 " term=%" PRIu64 " generation=%" PRIu64 " delivered=%" PRIu64,
                (uint64_t)metadata->index, (uint64_t)metadata->term, c->install.marker.file_number, c->delivered_index);
    c->install.is_copy = true;
    hf_consensus_adopt_lineage(c, &c->install.marker);
    submit(c, place_files, on_placed);
}

/* Reports the finished install to the core, as soon as no update is held. */
void hf_consensus_install_progress(struct hf_consensus *c)
{
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT};
    uint64_t index = c->install.marker.index;

    if (c->install.phase != HF_INSTALL_TELL || !hf_consensus_can_step(c))
        return;
    hf_marker_free(&c->marker);
    c->marker = c->install.marker;
    memset(&c->install.marker, 0, sizeof c->install.marker);
    hf_marker_free(&c->marker_durable);
    c->delivered_index = index;
    c->delivered_term = 0;
    c->applied_at_start = index;
    c->state_durable_index = index;
    if (c->commit_index < index)
        c->commit_index = index;
    c->durable_index = index;
    c->install.phase = HF_INSTALL_IDLE;
    c->install.is_active = false;
    hf_free(c->install.from);
    c->install.from = NULL;
    c->problem[0] = 0;
    hf_gauge_set(c->delivered_gauge, (int64_t)index);
    event.persisted_snapshot.metadata = c->install.metadata;
    event.persisted_snapshot.offset = 0;
    event.persisted_snapshot.last = true;
    memset(&c->install.metadata, 0, sizeof c->install.metadata);
    HF_LOG_INFO("consensus", "the copy of the state is installed", "index=%" PRIu64 " generation=%" PRIu64, index,
                c->marker.file_number);
    hf_consensus_step(c, &event);
    hf_consensus_members_changed(c);
    c->hooks->on_configuration(c);
    c->hooks->on_installed(c);
    begin_cleanup(c);
}

void hf_consensus_installed(struct hf_consensus *c)
{
    HF_ASSERT(c->install.phase == HF_INSTALL_SWAP);
    hf_crash_point("install-swapped");
    c->install.phase = HF_INSTALL_TELL;
    hf_consensus_install_progress(c);
}

/* ---- another database for the same log ---------------------------------------------------------------- */

int hf_consensus_may_switch(const struct hf_consensus *c, uint64_t index)
{
    if (index < c->marker.index)
        return HF_E_INVALID;
    if (!c->is_raft_open || c->is_closing || c->has_failed || c->switching.is_active || c->is_marker_running ||
        c->install.is_active || c->install.from || c->install.is_cleaning || index > c->delivered_index ||
        index > c->durable_index || c->is_state_final)
        return HF_E_AGAIN;
    return 0;
}

static void on_switched(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    if (!goes_on(c, "placing state-*.db and writing CURRENT"))
        return;
    c->marker.file_number = c->install.marker.file_number;
    hf_marker_free(&c->install.marker);
    memset(&c->install.marker, 0, sizeof c->install.marker);
    hf_free(c->install.from);
    c->install.from = NULL;
    hf_free(c->install.path);
    c->install.path = state_path(c, c->marker.file_number, "");
    c->switching.on_placed(c->switching.data, c->install.path);
}

int hf_consensus_switch_begin(struct hf_consensus *c, const char *from, uint64_t index, bool is_copy,
                              void (*cb)(void *data, const char *path), void *data)
{
    int rc = hf_consensus_may_switch(c, index);

    if (rc == 0 && is_copy && c->conflict.is_active)
        rc = HF_E_AGAIN;
    if (rc != 0)
        return rc;
    c->switching.is_active = true;
    c->switching.index = index;
    c->switching.on_placed = cb;
    c->switching.data = data;
    c->install.from = hf_strdup(from);
    hf_marker_free(&c->install.marker);
    c->install.marker = c->marker;
    c->install.marker.file_number++;
    c->install.marker.configuration = (struct hf_buf){0};
    hf_buf_put(&c->install.marker.configuration, c->marker.configuration.data, c->marker.configuration.len);
    c->install.is_copy = is_copy;
    submit(c, place_files, on_switched);
    return 0;
}

uint64_t hf_consensus_switched_file_number(const struct hf_consensus *c)
{
    return c->marker.file_number + (c->switching.is_active && c->install.from);
}

void hf_consensus_switch_end(struct hf_consensus *c, bool redeliver)
{
    uint64_t index = c->switching.index;

    HF_ASSERT(c->switching.is_active);
    c->switching.is_active = false;
    if (!redeliver) {
        hf_consensus_compact(c);
        return;
    }
    if (c->redelivered_index < c->delivered_index)
        c->redelivered_index = c->delivered_index;
    c->delivered_index = c->applied_at_start = c->state_durable_index = index;
    c->delivered_term = 0;
    /* Neither of these describes the new database. */
    c->marker_durable.index = c->suspension.mark.index = 0;
    hf_gauge_set(c->delivered_gauge, (int64_t)index);
    hf_consensus_resume(c);
    begin_cleanup(c);
}

/* ---- start and end ------------------------------------------------------------------------------------ */

static void run_finish_at_start(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct hf_marker finished = c->marker;

    finished.install_pending = false;
    c->install.rc = hf_marker_save(c->env->fs, c->dir, &finished);
}

static void on_finished_at_start(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    if (!goes_on(c, "writing CURRENT"))
        return;
    c->marker.install_pending = false;
    hf_consensus_go_on_starting(c);
}

/* Called at a start that found install_pending in CURRENT, after the journal has been reset again. */
void hf_consensus_finish_install_at_start(struct hf_consensus *c)
{
    if (c->install.is_finishing) /* CURRENT is being written */
        return;
    c->install.is_finishing = true;
    submit(c, run_finish_at_start, on_finished_at_start);
}

void hf_consensus_install_free(struct hf_consensus *c)
{
    if (c->install.is_active)
        raft_configuration_close(&c->install.metadata.configuration);
    hf_marker_free(&c->install.marker);
    hf_marker_free(&c->suspension.mark);
    hf_free(c->install.from);
    hf_free(c->install.path);
}
