/* replay.c: see replay.h.
 *
 * The digest covers all rows, and is maintained incrementally. A state is therefore proven in two steps: the maintained
 * digest equals the one that a node recorded in the archive, and the rows of the finished file add up to it. If the
 * archive has no digest for the moment, later entries are applied in memory until one has, and are then discarded.
 * Every digest on the way is compared, because a later FLUSHALL would hide a divergence. */
#include "replay/replay.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"
#include "local/local.h"
#include "replay/applier.h"
#include "replay/records.h"
#include "script/script.h"
#include "tool/stop.h"

#include <inttypes.h>

#define WINDOW_ENTRIES 1024u

struct run {
    const struct hf_moment *moment;
    const struct hf_replay_options *options;
    const struct hf_archive_base *base;
    struct work_folder *w;
    struct applier applier;
    struct records *records;
    struct hf_object_call call;
    uint64_t whole_index;   /* the last entry that is applied with all of its commands */
    uint64_t matched_index; /* the last one whose digest was compared; 0 = none */
    bool has_diverged;
    bool is_ended; /* by on_entry */
    /* Entries whose keys are read from the database together. */
    struct hf_archive_entry window[WINDOW_ENTRIES];
    uint32_t n_window;
    /* For on_entry. */
    struct hf_apply_result result;
    struct hf_feed feed;
    size_t *feed_at;
    char why[HF_WHY_BYTES];
};

static bool is_partial(const struct run *r)
{
    return r->moment->n_commands != HF_MOMENT_ALL_COMMANDS;
}

static uint64_t applied_index(const struct run *r)
{
    return hf_store_meta(r->applier.store)->applied_index;
}

static bool is_in_tier(void *data, uint64_t segment)
{
    struct run *r = data;

    return records_are_in_tier(r->records, r->applier.store, segment);
}

static int open_store(struct run *r)
{
    int rc;

    applier_close(&r->applier);
    rc = applier_open(&r->applier, r->w->database, &r->w->fs, r->w->records,
                      (r->options->memory_mb ? r->options->memory_mb : HF_REPLAY_MEMORY_MB) << 20, r->why);
    r->applier.is_in_tier = r->options->tier ? is_in_tier : NULL;
    r->applier.data = r;
    return rc;
}

static int next_entry(struct run *r, struct hf_archive_reader *reader, struct hf_archive_entry *out)
{
    int rc = hf_tool_is_stopped() ? HF_E_CANCELED : hf_archive_reader_next(reader, out);

    if (rc < 0)
        snprintf(r->why, sizeof r->why, "%s", r->call.why);
    return rc;
}

/* ---- digests ---------------------------------------------------------------------------------------------- */

static int compare_digest(struct run *r, const struct hf_archive_entry *e)
{
    const uint8_t *digest = hf_store_meta(r->applier.store)->digest;
    char ours[33], theirs[33];

    if (!e->has_digest)
        return 0;
    if (memcmp(digest, e->digest, sizeof e->digest) == 0) {
        r->matched_index = e->entry->index;
        return 0;
    }
    hf_format_hex(ours, digest, sizeof e->digest);
    hf_format_hex(theirs, e->digest, sizeof e->digest);
    snprintf(r->why, sizeof r->why,
             "the replayed state at index %" PRIu64
             " has the digest %s, but the cluster recorded %s; they last matched "
             "at index %" PRIu64 ". Use the release of holdfast that the nodes ran, or restore that index",
             e->entry->index, ours, theirs, r->matched_index ? r->matched_index : r->base->index);
    r->has_diverged = true;
    return HF_E_CORRUPT;
}

static bool show_rows(void *data, uint64_t done, uint64_t total)
{
    struct hf_tool_progress *p = data;

    p->total = total;
    hf_tool_progress_step(p, done);
    return !hf_tool_is_stopped();
}

/* Recomputes the digest from the rows of the closed database. `out` may be NULL. */
static int check_rows(struct run *r, struct hf_replay *out)
{
    struct hf_tool_progress progress;
    struct hf_store_info info = {0};
    int rc;

    hf_tool_progress_begin(&progress, "checking", 0, false, r->options->is_quiet);
    rc = hf_store_verify(r->w->database, NULL, &info, show_rows, &progress, r->why, sizeof r->why);
    hf_tool_progress_end(&progress);
    if (rc == 0 && out) {
        out->index = info.meta.applied_index;
        out->term = info.meta.applied_term;
        memcpy(out->digest, info.meta.digest, sizeof out->digest);
    }
    hf_store_info_free(&info);
    return rc;
}

/* Applies entries after the committed state until a digest is compared. An obstacle other than a different digest only
 * weakens the proof: the moment before a damaged object must remain restorable. */
static int look_ahead(struct run *r)
{
    const struct hf_archive_catalog *c = r->moment->catalog;
    struct hf_archive_reader *reader = hf_archive_reader_open(c, r->whole_index + 1, c->last_index, &r->call);
    struct hf_archive_entry e;
    int rc = 0;

    while (rc == 0 && r->matched_index < r->moment->index && !applier_is_full(&r->applier) &&
           next_entry(r, reader, &e) == 1 &&
           hf_apply_entry(r->applier.store, e.entry, NULL, r->why, sizeof r->why) == 0)
        rc = compare_digest(r, &e);
    hf_archive_reader_close(reader);
    return rc != 0 ? rc : hf_tool_is_stopped() ? HF_E_CANCELED : open_store(r);
}

static void describe_proof(const struct run *r, char out[HF_REPLAY_PROOF_SIZE])
{
    uint64_t index = r->moment->index, matched = r->matched_index;

    if (matched == index && !is_partial(r))
        snprintf(out, HF_REPLAY_PROOF_SIZE, "The digest equals the one that the cluster had at this index.");
    else if (matched >= index)
        snprintf(out, HF_REPLAY_PROOF_SIZE,
                 "The archive has no digest for this moment. Continued to index %" PRIu64
                 ", the replay gave the digest that the cluster had there.",
                 matched);
    else
        snprintf(out, HF_REPLAY_PROOF_SIZE,
                 "No digest of this or a later moment could be compared. The last match was at index %" PRIu64
                 "; the later entries were verified only by their checksums.",
                 matched ? matched : r->base->index);
}

/* ---- entries ---------------------------------------------------------------------------------------------- */

static int apply_entry(struct run *r, const struct hf_archive_entry *e)
{
    const struct hf_replay_options *o = r->options;
    bool is_observed = o->on_entry && e->entry->index >= o->from;
    struct hf_apply_notes notes = {0};
    int rc;

    if (is_observed) {
        if (!r->feed_at) {
            r->feed_at = hf_malloc((HF_ENTRY_COMMANDS_MAX + 1) * sizeof r->feed_at[0]);
            r->feed.wants = o->feed_wants ? o->feed_wants : HF_FEED_KEYS;
            hf_store_note_changes(r->applier.store, true);
        }
        r->feed.records.len = r->feed.users.len = r->feed_at[0] = 0;
        notes = (struct hf_apply_notes){.result = &r->result, .feed = &r->feed, .feed_at = r->feed_at};
    }
    rc = applier_apply(&r->applier, e->entry, HF_ENTRY_COMMANDS_MAX, &notes);
    if (rc == 0)
        rc = compare_digest(r, e);
    if (rc == 0 && is_observed)
        r->is_ended =
            !o->on_entry(o->data, &(struct hf_replay_step){e->entry, &r->result, hf_buf_slice(&r->feed.records),
                                                           r->feed_at, r->applier.store, e->time_ms});
    return rc;
}

/* Returns 1 if more entries may follow. */
static int fill_window(struct run *r, struct hf_archive_reader *reader)
{
    uint64_t bytes = 0, bytes_max = hf_store_memory_max(r->applier.store) / 16;
    int rc = 1;

    for (r->n_window = 0; r->n_window < WINDOW_ENTRIES && bytes < bytes_max; r->n_window++) {
        struct hf_archive_entry *e = &r->window[r->n_window];

        rc = next_entry(r, reader, e);
        if (rc != 1)
            break;
        bytes += hf_apply_expect(r->applier.store, hf_log_entry_ref(e->entry), true);
    }
    hf_store_read_ahead(r->applier.store, NULL);
    return rc;
}

static int apply_entries(struct run *r)
{
    /* After a break, the last applied entry is read again for its digest. The state machine skips it. */
    uint64_t start = applied_index(r), first = r->matched_index == start ? start + 1 : start;
    uint64_t n_shown = (r->options->on_entry ? r->options->from - 1 : r->whole_index) - start;
    struct hf_archive_reader *reader;
    struct hf_tool_progress progress;
    int rc = 0, more = 1;

    if (first > r->whole_index)
        return 0;
    reader = hf_archive_reader_open(r->moment->catalog, first, r->whole_index, &r->call);
    hf_tool_progress_begin(&progress, "replaying", n_shown, false, r->options->is_quiet || n_shown == 0);
    progress.unit = "entries";
    while (rc == 0 && more == 1 && !r->is_ended) {
        more = fill_window(r, reader);
        for (uint32_t i = 0; i < r->n_window; i++) {
            if (rc == 0 && !r->is_ended)
                rc = hf_tool_is_stopped() ? HF_E_CANCELED : apply_entry(r, &r->window[i]);
            hf_log_entry_unref(r->window[i].entry);
            hf_tool_progress_step(&progress, applied_index(r) - start);
            if (progress.done == n_shown) { /* on_entry has the terminal from here on */
                hf_tool_progress_end(&progress);
                progress.is_quiet = true;
            }
        }
    }
    hf_tool_progress_end(&progress);
    hf_archive_reader_close(reader);
    return rc != 0 || r->is_ended ? rc : more;
}

/* A batch of the common log ends at a change that does not follow its predecessor. */
static struct hf_log_entry *cut_batch(const struct hf_log_entry *e, uint32_t change_at)
{
    struct hf_log_entry *copy = hf_log_entry_new(e->type, e->index, e->term, e->len);
    size_t n = e->len - HF_ENTRY_TRAILER_BYTES;

    memcpy(copy->data, e->data, n);
    hf_store_u64(copy->data + change_at, 0);
    hf_store_u32(copy->data + n, hf_entry_checksum(copy->data, n));
    return copy;
}

static uint64_t partial_mark(const struct hf_moment *m)
{
    return (uint64_t)m->change_at << 32 | m->n_commands;
}

/* Between the two checkpoints, the database has a state from which no replay may continue. */
static int apply_partial(struct run *r)
{
    struct hf_archive_reader *reader =
        hf_archive_reader_open(r->moment->catalog, r->moment->index, r->moment->index, &r->call);
    struct hf_archive_entry e;
    int rc = next_entry(r, reader, &e);
    struct hf_log_entry *cut = rc == 1 && r->moment->change_at != 0 ? cut_batch(e.entry, r->moment->change_at) : NULL;

    if (rc == 1)
        rc = work_save(r->w, WORK_UNUSABLE, r->why);
    if (rc == 0)
        rc = applier_apply(&r->applier, cut ? cut : e.entry, r->moment->n_commands, &(struct hf_apply_notes){0});
    hf_log_entry_unref(cut);
    hf_archive_reader_close(reader);
    if (rc == 0)
        rc = applier_commit(&r->applier);
    hf_crash_point("replay-partial-committed");
    r->w->checkpoint.n_commands = partial_mark(r->moment);
    return rc != 0 ? rc : work_save(r->w, WORK_PARTIAL, r->why);
}

/* ---- the stages ------------------------------------------------------------------------------------------- */

/* A state before the base is not used: the log that follows it may have a gap. */
static bool can_resume(struct run *r)
{
    const struct work_checkpoint *c = &r->w->checkpoint;
    uint64_t index_max = r->options->on_entry ? r->options->from - 1 : r->whole_index;

    if (c->stage != WORK_APPLYING && c->stage != WORK_PARTIAL)
        return false;
    if (r->options->drill && r->base->n_extents != 0) /* they are compared with the state of the base */
        return false;
    if (r->options->checks_base && (c->base_index != r->base->index || c->base_id != r->base->id))
        return false;
    if (open_store(r) != 0)
        return false;
    if (c->stage == WORK_PARTIAL)
        return !r->options->on_entry && applied_index(r) == r->moment->index &&
               c->n_commands == partial_mark(r->moment);
    return applied_index(r) >= r->base->index && applied_index(r) <= index_max;
}

static int prepare(struct run *r)
{
    int rc = 0;

    if (!can_resume(r)) {
        applier_close(&r->applier);
        rc = work_fetch(r->w, &r->moment->catalog->archive, r->base, r->options->is_quiet, &r->call, r->why);
        if (rc == 0 && r->options->checks_base && r->whole_index != r->base->index)
            rc = check_rows(r, NULL);
        if (rc == 0)
            rc = open_store(r);
    } else if (!r->options->is_quiet) {
        fprintf(stderr, "resuming at index %" PRIu64 "\n", applied_index(r));
    }
    if (rc != 0 || applied_index(r) != r->base->index)
        return rc;
    if (memcmp(hf_store_meta(r->applier.store)->digest, r->base->digest, sizeof r->base->digest) != 0) {
        snprintf(r->why, sizeof r->why, "the replayed state at index %" PRIu64 " differs from the base at that index",
                 r->base->index);
        return HF_E_CORRUPT;
    }
    r->matched_index = r->base->index;
    return r->options->drill ? records_verify(r->records, r->applier.store) : 0;
}

static int reach_moment(struct run *r)
{
    int rc = apply_entries(r), commit_rc;

    if (r->options->on_entry || r->has_diverged || hf_store_error(r->applier.store, NULL) != 0)
        return rc;
    commit_rc = applier_commit(&r->applier); /* also after an error, for the next attempt */
    rc = commit_rc != 0 ? commit_rc : rc;
    if (rc == 0 && r->matched_index < r->moment->index)
        rc = look_ahead(r);
    describe_proof(r, r->w->checkpoint.proof);
    return rc == 0 && is_partial(r) ? apply_partial(r) : rc;
}

static bool has_tiered_segments(const struct run *r)
{
    struct hf_segment segment = {0};

    if (!r->w->records || r->base->n_remote != 0)
        return false;
    while (hf_segment_next(r->applier.store, segment.id + 1, &segment))
        if (segment.place != HF_SEGMENT_LOCAL)
            return true;
    return false;
}

static int run_stages(struct run *r, struct hf_replay *out)
{
    int rc;

    r->records = records_open(r->moment->catalog, r->base, r->options, r->w, r->why);
    rc = prepare(r);
    if (rc == 0 && r->w->checkpoint.stage != WORK_PARTIAL)
        rc = reach_moment(r);
    if (rc == 0 && !r->options->on_entry && !r->options->drill && r->w->records)
        rc = records_complete(r->records, r->applier.store, out);
    records_close(r->records);
    if (rc == 0 && !r->options->on_entry) {
        out->has_tiered_segments = has_tiered_segments(r);
        rc = applier_trim_files(&r->applier);
    }
    applier_close(&r->applier);
    return rc == 0 && !r->options->on_entry ? check_rows(r, out) : rc;
}

static int choose_base(struct run *r)
{
    const struct hf_replay_options *o = r->options;

    r->base = o->on_entry ? hf_archive_base_for(r->moment->catalog, o->from - 1) : r->moment->base;
    r->whole_index = r->moment->index - (is_partial(r) && !o->on_entry);
    if (r->base && r->base->index > r->whole_index)
        r->base = hf_archive_base_for(r->moment->catalog, r->whole_index);
    if (!r->base) {
        snprintf(r->why, sizeof r->why, "the archive has no base from which entry %" PRIu64 " can be replayed",
                 o->on_entry ? o->from : r->moment->index);
        return HF_E_NOENT;
    }
    if (r->base->level > HF_LEVEL_MAX) {
        snprintf(r->why, sizeof r->why,
                 "the base at index %" PRIu64 " requires feature level %" PRIu64 ": use a newer release",
                 r->base->index, r->base->level);
        return HF_E_VERSION;
    }
    return 0;
}

/* Keeps the folder if another attempt can succeed. */
static void give_up(struct run *r, int rc)
{
    bool keep = r->w->checkpoint.stage != WORK_UNUSABLE && !hf_archive_is_permanent(rc) &&
                (rc != HF_E_NOSPC || r->options->dir) && !r->options->on_entry && !r->options->checks_base;
    size_t n;

    if (rc == HF_E_CANCELED)
        snprintf(r->why, sizeof r->why, "stopped");
    n = strlen(r->why);
    if (keep)
        snprintf(r->why + n, sizeof r->why - n, "; the same command resumes from the work folder %s", r->w->dir);
    else
        hf_segment_files_remove(&r->w->fs, r->w->topics_dir, NULL);
    work_close(r->w, keep);
}

int hf_replay(const struct hf_moment *moment, const struct hf_replay_options *options, struct hf_replay *out, char *why,
              size_t why_size)
{
    struct run *r = hf_calloc(1, sizeof *r);
    int rc;

    *out = (struct hf_replay){0};
    r->moment = moment;
    r->options = options;
    r->call.is_canceled = hf_tool_stop_flag();
    hf_commands_init();
    rc = choose_base(r);
    if (rc == 0 && !hf_script_reserve()) {
        snprintf(r->why, sizeof r->why, "cannot reserve the addresses that scripts need; check ulimit -v");
        rc = HF_E_NOMEM;
    }
    if (rc == 0)
        rc = work_open(moment->catalog->archive.history, options, &r->w, r->why);
    if (rc == 0)
        rc = run_stages(r, out);
    if (rc == 0) {
        out->folder = r->w;
        out->database = r->w->database;
        out->topics_dir = r->w->topics_dir;
        memcpy(out->proof, r->w->checkpoint.proof, sizeof out->proof);
    } else {
        if (r->w)
            give_up(r, rc);
        snprintf(why, why_size, "%s", r->why);
        hf_buf_free(&out->in_tier);
        hf_buf_free(&out->lost);
    }
    hf_apply_result_free(&r->result);
    hf_buf_free(&r->feed.records);
    hf_buf_free(&r->feed.users);
    hf_free(r->feed_at);
    hf_free(r);
    return rc;
}

void hf_replay_end(struct hf_replay *r, bool keep)
{
    work_close(r->folder, keep);
    r->folder = NULL;
    hf_buf_free(&r->in_tier);
    hf_buf_free(&r->lost);
}
