/* base.c: the leader's base backups, and the schedule of pruning. One step runs at a time, and those that use the store
 * run on the thread "hf-base", so they never delay the upload of the log.
 *
 * A base is taken when the end of the log is not restorable (at first, after a gap, or because objects were lost), when
 * the last one is older than archive-base-interval or followed by a long log, and on request. It has all blocks of
 * topics, including those in the tier, which deletes its objects independently. Bases share them (segments.h). The
 * manifest is written once the log has reached the index of the base. */
#include "archiver/internal.h"
#include "archiver/segments.h"

#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "records/tiered.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PART_BYTES (8u << 20)
/* A failing step is repeated for as long as the base has taken before, within these limits. The copy occupies disk
 * space and keeps segment files meanwhile. */
#define PATIENCE_MS_MIN 20000u
#define PATIENCE_MS_MAX 600000u
/* The pause after an abandoned base doubles, because each attempt copies the database. */
#define PAUSE_MS_MIN 1000u
#define PAUSE_MS_MAX 900000u
/* A new leader deletes nothing for this long, or for the retention if that is shorter. Its predecessor may still be
 * completing a base, and after a start the wall clocks may not be set yet. */
#define GRACE_MS 600000u
/* The history is surveyed and pruned this many times within the retention. */
#define SURVEYS_A_RETENTION 8u
#define SURVEY_MS_MIN       500u
#define SURVEY_MS_MAX       3600000u
/* In between, the leader glances at it after this many times archive-interval, to notice a deleted base. */
#define GLANCE_INTERVALS 8u
#define GLANCE_MS_MIN    5000u
#define GLANCE_MS_MAX    40000u
#define LOG_POLL_MS      50u
/* A base with a later time than this was taken while the wall clocks were wrong. */
#define FUTURE_MS 60000
/* The log after a base may have this many times its size, so that bases add at most a quarter to the uploads. */
#define REPLAY_FACTOR 4u

enum step {
    IDLE,
    EXPIRING,
    SWEEPING,
    /* of a base */
    INHERITING,
    COMMITTING,
    COPYING,
    READING,
    WRITING_PART,
    SHARING,
    DESCRIBING,
    AWAITING_LOG,
    WRITING_MANIFEST
};

struct bases {
    struct hf_archiver *archiver;
    struct hf_env *env;
    struct target *current; /* NULL = this node does not write to an archive */
    struct target *target;  /* of the step, unless that is IDLE */
    enum step step;
    bool is_busy; /* a callback is outstanding */
    struct hf_timer timer;
    struct hf_worker worker;
    struct hf_job job;
    struct hf_object_call call;
    int rc;

    /* The schedule, in boot time. */
    struct schedule {
        uint64_t began_ms, surveyed_ms;
        bool is_surveyed; /* since the last attempt at a base */
        bool is_end_restorable;
        uint64_t n_damaged;
        bool has_extents; /* the newest base */
        bool has_start;
        struct hf_archive_log start, end; /* of the log to replay */
        struct hf_backoff survey_backoff, base_backoff;
        uint64_t survey_not_before_ms, base_not_before_ms;
    } schedule;
    struct pruning pruning;
    bool may_delete;

    /* The glances have a thread of their own, because a base or a pruning can take hours. */
    struct watch {
        struct hf_timer timer;
        struct hf_worker worker;
        struct hf_job job;
        struct target *target; /* NULL unless the job is running */
        struct hf_object_call call;
        struct glance glance;
        bool has_checksum;
        uint32_t checksum;      /* of the glance before its last survey */
        struct pruning pruning; /* which deletes nothing */
        struct hf_archiver_findings others;
        bool has_others;
        bool is_outdated; /* the steps have had a result since the job began */
    } watch;

    /* The base in progress. */
    struct hf_archive_base base;
    uint64_t request_number, started_ms;
    int64_t last_fault_ms;
    struct hf_snapshot_request request;
    struct hf_snapshot_reader *reader;
    struct hf_snapshot_read read;
    struct hf_slice part; /* the reader's */
    struct segments *segments;
    struct hf_state_read look;
    struct hf_slice look_word;
    struct hf_backoff backoff;
    uint64_t failing_since_ms, retry_ms;

    struct hf_counter *completed, *stored_bytes, *deleted;
};

static uint64_t now_ms(const struct bases *b)
{
    return b->env->boot_ms(b->env);
}

static uint64_t clamp(uint64_t value, uint64_t least, uint64_t most)
{
    return value < least ? least : value > most ? most : value;
}

static void advance_at(struct bases *b, uint64_t due_ms)
{
    uint64_t now = now_ms(b);

    b->env->timer_start(b->env, &b->timer, due_ms > now ? due_ms - now : 0);
}

static bool is_abandoned(const struct bases *b)
{
    return b->target != b->current;
}

static void begin_steps(struct bases *b, enum step step)
{
    b->step = step;
    b->target = archiver_target_ref(b->current);
    b->call.is_canceled = &b->target->is_canceled;
}

static void close_reader(struct bases *b)
{
    if (b->reader)
        hf_snapshot_reader_close(b->reader);
    b->reader = NULL;
}

static void end_steps(struct bases *b)
{
    if (!is_abandoned(b))
        b->archiver->progress.base_done_bytes = b->archiver->progress.base_total_bytes = 0;
    close_reader(b);
    archiver_segments_free(b->segments);
    b->segments = NULL;
    archiver_target_unref(b->target);
    b->target = NULL;
    b->step = IDLE;
}

/* Every callback begins with this. Returns false if the result is of no use. */
static bool resume(struct bases *b)
{
    b->is_busy = false;
    if (b->current)
        advance_at(b, 0);
    if (!is_abandoned(b))
        return true;
    end_steps(b);
    return false;
}

static void submit(struct bases *b, void (*run)(struct hf_job *job), void (*done)(struct hf_job *job))
{
    b->is_busy = true;
    b->job = (struct hf_job){.data = b, .run = run, .done = done};
    hf_worker_submit(b->env, &b->worker, &b->job);
}

static bool is_requested(const struct bases *b)
{
    return b->archiver->progress.bases_requested > b->archiver->progress.bases_ended;
}

static bool precedes_run(const struct bases *b, uint64_t index)
{
    return index + 1 < b->archiver->progress.run_index;
}

static bool lacks_base(const struct bases *b)
{
    return !b->schedule.is_end_restorable || precedes_run(b, b->archiver->progress.base_index);
}

/* `why` is NULL if the base is complete. A failed base is attempted again, even if it was only requested. */
static void record_attempt(struct bases *b, const char *why)
{
    struct hf_archiver *a = b->archiver;
    struct schedule *s = &b->schedule;

    archiver_report(a, ACTIVITY_BASE, why);
    if (a->progress.bases_ended < b->request_number)
        a->progress.bases_ended = b->request_number;
    s->is_surveyed = false;
    if (!why)
        hf_backoff_reset(&s->base_backoff);
    /* A base has the time of its copy of the state, so one from a reused copy can be overdue at once. */
    s->base_not_before_ms =
        why ? now_ms(b) + hf_backoff_next(&s->base_backoff, PAUSE_MS_MIN, PAUSE_MS_MAX) : b->started_ms + PAUSE_MS_MIN;
}

/* ---- pruning ------------------------------------------------------------------------------------- */

static void run_pruning(struct hf_job *job)
{
    struct bases *b = job->data;

    b->rc = b->step == EXPIRING ? archiver_expire(&b->pruning, &b->call) : archiver_sweep(&b->pruning, &b->call);
}

static void show_newest(struct hf_archiver_progress *progress, const struct hf_archive_base *base)
{
    progress->base_index = base->index;
    progress->base_bytes = base->stored_bytes;
    progress->base_ms = base->time_ms;
}

static void use_findings(struct bases *b, const struct hf_archiver_findings *findings)
{
    const struct hf_archiver_findings *old = &b->archiver->findings;

    /* A history that has only appeared may be that of a new or a recovered shard of this cluster. */
    if (findings->n_others == old->n_others && findings->heads_sum != old->heads_sum && findings->heads_sum != 0 &&
        old->heads_sum != 0)
        b->archiver->outlook.rival_ms = archiver_now_ms(b->archiver);
    if (*findings->lost && strcmp(findings->lost, b->archiver->findings.lost) != 0)
        HF_LOG_WARN("archive", "records of topics are lost", "detail=\"%s\"", findings->lost);
    b->archiver->findings = *findings;
}

static bool is_log_long(const struct bases *b)
{
    const struct hf_archiver *a = b->archiver;

    return a->config.min_replay_bytes != 0 && a->outlook.replay_bytes > a->outlook.replay_limit;
}

void archiver_bases_on_log(struct bases *b, const struct hf_archive_log *last)
{
    struct hf_archiver *a = b->archiver;
    struct schedule *s = &b->schedule;
    uint64_t skipped = s->start.total_bytes - (s->start.last_index > a->progress.base_index ? s->start.entry_bytes : 0);

    s->end = *last;
    if (!s->has_start)
        return;
    if (s->start.total_sequence == 0 || s->start.total_sequence != last->total_sequence)
        skipped = 0; /* the sum has begun after the base */
    a->outlook.replay_bytes =
        last->last_index > a->progress.base_index && last->total_bytes > skipped ? last->total_bytes - skipped : 0;
    if (is_log_long(b))
        archiver_bases_wake(b);
}

static void use_survey(struct bases *b, const struct survey *survey)
{
    struct hf_archiver_progress *progress = &b->archiver->progress;
    struct schedule *s = &b->schedule;

    if (survey->newest.index < progress->base_index)
        HF_LOG_WARN("archive", "the newest base backup is no longer in the archive", "index=%" PRIu64,
                    progress->base_index);
    if (survey->n_bases == 0)
        progress->newest_index = progress->newest_ms = 0;
    use_findings(b, &survey->findings);
    show_newest(progress, &survey->newest);
    progress->n_bases = survey->n_bases;
    progress->oldest_index = survey->oldest_index;
    progress->oldest_ms = survey->oldest_ms;
    if (survey->n_damaged > s->n_damaged)
        HF_LOG_WARN("archive", "objects of the archive are missing or damaged; see holdfast archive list",
                    "problems=%" PRIu64 " first=\"%s\"", survey->n_damaged, survey->damage);
    s->n_damaged = survey->n_damaged;
    s->has_extents = survey->newest.n_extents != 0;
    b->watch.is_outdated = true;
    s->is_end_restorable = survey->is_end_restorable;
    s->has_start = true;
    s->start = survey->start;
    b->archiver->outlook.replay_limit =
        clamp(REPLAY_FACTOR * survey->newest_bytes, b->archiver->config.min_replay_bytes, UINT64_MAX);
    archiver_bases_on_log(b, &s->end);
}

static void on_pruned(struct hf_job *job)
{
    struct bases *b = job->data;
    struct hf_archiver *a = b->archiver;

    hf_counter_add(b->deleted, b->pruning.n_deleted);
    b->pruning.n_deleted = 0;
    if (!resume(b))
        return;
    if (!b->pruning.has_survey) {
        b->schedule.survey_not_before_ms = now_ms(b) + archiver_back_off(&b->schedule.survey_backoff);
        if (is_requested(b)) {
            b->request_number = a->progress.bases_requested;
            record_attempt(b, b->call.why);
        }
    } else if (b->step == EXPIRING) {
        use_survey(b, &b->pruning.survey);
        if (b->pruning.has_point_survey)
            archiver_points_on_survey(a, &b->pruning.points);
        b->schedule.is_surveyed = true;
        b->schedule.surveyed_ms = now_ms(b);
        hf_backoff_reset(&b->schedule.survey_backoff);
        if (b->rc == 0 && b->may_delete) {
            b->step = SWEEPING;
            return;
        }
    }
    archiver_report(a, ACTIVITY_PRUNE, b->rc != 0 ? b->call.why : NULL);
    end_steps(b);
}

static void start_pruning(struct bases *b)
{
    struct hf_archiver *a = b->archiver;
    uint64_t retention_ms = a->policy.retention_ms;

    begin_steps(b, EXPIRING);
    b->may_delete = now_ms(b) - b->schedule.began_ms >= (retention_ms ? clamp(retention_ms, 0, GRACE_MS) : GRACE_MS);
    b->pruning = (struct pruning){.archive = &b->target->archive,
                                  .term = a->led_term,
                                  .retention_ms = b->may_delete ? retention_ms : 0,
                                  .wall_ms = archiver_now_ms(a),
                                  .log_ms = hf_propose_clock_ms(a->parts.proposer)};
    archiver_limit_pruning(a, &b->pruning);
    b->pruning.points.expected_index = archiver_points_last_index(a);
    submit(b, run_pruning, on_pruned);
}

/* ---- glances ------------------------------------------------------------------------------------- */

static void schedule_glance(struct bases *b)
{
    b->env->timer_start(b->env, &b->watch.timer,
                        clamp(GLANCE_INTERVALS * b->archiver->policy.interval_ms, GLANCE_MS_MIN, GLANCE_MS_MAX));
}

/* Errors are left to the uploads and the pruning, which report them. */
static void run_glance(struct hf_job *job)
{
    struct watch *w = &((struct bases *)job->data)->watch;
    uint32_t checksum;

    w->has_others = archiver_find_others(&w->pruning, &w->others, &w->call);
    if (archiver_glance(&w->target->archive, w->glance, &checksum, &w->call) != 0 ||
        (w->has_checksum && checksum == w->checksum))
        return;
    w->has_checksum = archiver_expire(&w->pruning, &w->call) == 0;
    w->checksum = checksum;
}

static void on_glanced(struct hf_job *job)
{
    struct bases *b = job->data;
    struct watch *w = &b->watch;

    if (w->target != b->current || (w->pruning.has_survey && w->is_outdated)) {
        w->has_checksum = false;
    } else if (w->pruning.has_survey) {
        use_survey(b, &w->pruning.survey);
        advance_at(b, 0);
    } else if (w->has_others && !w->is_outdated) {
        w->others.n_lost = b->archiver->findings.n_lost;
        memcpy(w->others.lost, b->archiver->findings.lost, sizeof w->others.lost);
        use_findings(b, &w->others);
    }
    archiver_target_unref(w->target);
    w->target = NULL;
}

static void on_glance_due(struct hf_timer *timer)
{
    struct bases *b = timer->data;
    struct watch *w = &b->watch;

    schedule_glance(b);
    if (w->target)
        return;
    w->target = archiver_target_ref(b->current);
    w->call.is_canceled = &w->target->is_canceled;
    w->glance = (struct glance){.base_index = b->archiver->progress.base_index,
                                .has_extents = b->schedule.has_extents && b->step == IDLE}; /* the steps change them */
    w->others = (struct hf_archiver_findings){0};
    w->pruning = (struct pruning){.archive = &w->target->archive};
    archiver_limit_pruning(b->archiver, &w->pruning);
    w->pruning.has_points = false;
    w->is_outdated = false;
    w->job = (struct hf_job){.data = b, .run = run_glance, .done = on_glanced};
    hf_worker_submit(b->env, &w->worker, &w->job);
}

/* ---- a base -------------------------------------------------------------------------------------- */

static void end_base(struct bases *b, const char *why)
{
    record_attempt(b, why);
    end_steps(b);
}

static void go_to(struct bases *b, enum step step)
{
    b->step = step;
    hf_backoff_reset(&b->backoff);
    b->failing_since_ms = b->retry_ms = 0;
}

static void retry_step(struct bases *b, const char *why)
{
    uint64_t now = now_ms(b);

    if (b->retry_ms == 0)
        b->failing_since_ms = now;
    if (now - b->failing_since_ms >= clamp(b->failing_since_ms - b->started_ms, PATIENCE_MS_MIN, PATIENCE_MS_MAX)) {
        end_base(b, why);
        return;
    }
    archiver_report(b->archiver, ACTIVITY_BASE, why);
    b->retry_ms = now + archiver_back_off(&b->backoff);
}

static void describe_base(struct bases *b)
{
    const struct hf_snapshot_info *info = hf_snapshot_reader_info(b->reader);
    struct hf_snapshot_blocks blocks = hf_snapshot_reader_blocks(b->reader);
    struct hf_archiver *a = b->archiver;
    int64_t wall_ms = archiver_now_ms(a);
    struct hf_consensus_status status;

    hf_consensus_status(a->parts.consensus, &status);
    b->base = (struct hf_archive_base){.index = info->index,
                                       .id = archiver_base_id(a->led_term, wall_ms),
                                       .term = info->term,
                                       .level = info->level,
                                       .node_id = status.node_id,
                                       .time_ms = wall_ms - (int64_t)hf_snapshot_reader_age_ms(b->reader),
                                       .database_bytes = info->bytes,
                                       .records = blocks.are_any ? HF_BACKUP_ALL_RECORDS : HF_BACKUP_UNSPECIFIED};
    memcpy(b->base.digest, info->digest, sizeof b->base.digest);
    memcpy(b->base.history_hash, info->history, sizeof b->base.history_hash);
    (void)hf_parse_hex(hf_slice_str(status.cluster_id), b->base.cluster_id);
}

static void inherit(struct hf_job *job)
{
    struct bases *b = job->data;

    b->rc = archiver_segments_inherit(b->segments, &b->call);
}

static void on_inherited(struct hf_job *job)
{
    struct bases *b = job->data;

    if (!resume(b))
        return;
    if (b->rc != 0)
        retry_step(b, b->call.why);
    else
        go_to(b, COMMITTING);
}

static void on_blocks(struct hf_snapshot_request *request, const struct hf_block_list *page)
{
    archiver_segments_add(((struct bases *)request->data)->segments, page);
}

static void on_copied(struct hf_snapshot_request *request, int rc, struct hf_snapshot_reader *reader, const char *why)
{
    struct bases *b = request->data;

    b->reader = reader;
    if (!resume(b))
        return;
    if (rc != 0) {
        snprintf(b->call.why, sizeof b->call.why, "cannot copy the state: %s", why);
        end_base(b, b->call.why);
        return;
    }
    describe_base(b);
    b->read.offset = 0;
    b->read.n = PART_BYTES;
    b->archiver->progress.base_total_bytes = b->base.database_bytes + archiver_segments_new_bytes(b->segments);
    HF_LOG_INFO("archive", "base backup started", "index=%" PRIu64 " bytes=%" PRIu64, b->base.index,
                b->archiver->progress.base_total_bytes);
    go_to(b, READING);
}

static bool is_at_segments(const struct bases *b)
{
    return b->read.offset >= b->base.database_bytes;
}

/* Chooses the step after a part or a segment. */
static void go_on(struct bases *b)
{
    uint64_t offset, n;

    if (!is_at_segments(b)) {
        go_to(b, READING);
    } else if (archiver_segments_next_read(b->segments, &offset, &n)) {
        b->read.offset = b->base.database_bytes + offset;
        b->read.n = n < PART_BYTES ? (size_t)n : PART_BYTES;
        go_to(b, READING);
    } else if (!archiver_segments_are_done(b->segments)) {
        go_to(b, SHARING);
    } else {
        go_to(b, archiver_segments_have_losses(b->segments) ? DESCRIBING : AWAITING_LOG);
    }
    if (b->step >= DESCRIBING)
        close_reader(b);
}

static void on_read(struct hf_snapshot_read *read, int rc, struct hf_slice bytes)
{
    struct bases *b = read->data;

    if (!resume(b))
        return;
    if (rc == 0) {
        b->part = bytes;
        go_to(b, WRITING_PART);
    } else if (read->offset < b->base.database_bytes) {
        snprintf(b->call.why, sizeof b->call.why, "cannot read the copy of the state: %s", hf_strerror(rc));
        end_base(b, b->call.why);
    } else if (is_at_segments(b) && (rc == HF_E_NOENT || rc == HF_E_CORRUPT) && archiver_segments_lose(b->segments)) {
        go_on(b);
    } else { /* the tier can return, and a damaged block can be repaired */
        snprintf(b->call.why, sizeof b->call.why, "cannot read a block of records: %s", hf_tiered_strerror(rc));
        retry_step(b, b->call.why);
    }
}

static void write_part(struct hf_job *job)
{
    struct bases *b = job->data;

    if (is_at_segments(b))
        b->rc = archiver_segments_put(b->segments, &b->base, b->part, &b->call);
    else
        b->rc = hf_archive_part_put(&b->target->archive, &b->base, b->read.offset, b->part, &b->call);
    if (b->rc == 0)
        hf_crash_point("archive-base-part");
}

static void on_part_written(struct hf_job *job)
{
    struct bases *b = job->data;

    if (!resume(b))
        return;
    if (b->rc != 0) {
        retry_step(b, b->call.why);
        return;
    }
    if (b->retry_ms != 0)
        archiver_report(b->archiver, ACTIVITY_BASE, NULL);
    b->read.offset += b->part.len;
    b->archiver->progress.base_done_bytes += b->part.len;
    go_on(b);
}

static void share(struct hf_job *job)
{
    struct bases *b = job->data;

    archiver_segments_share(b->segments, &b->call);
}

static void on_shared(struct hf_job *job)
{
    struct bases *b = job->data;

    if (resume(b))
        go_on(b);
}

static void describe_losses(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct bases *b = (const void *)args->at[0].ptr;

    archiver_segments_describe(b->segments, cx->store);
    hf_reply_ok(out);
}

static void on_described(struct hf_state_read *look)
{
    struct bases *b = look->data;
    bool is_valid = !look->is_failed && hf_reply_first_tag(hf_buf_slice(&look->reply.buf)) == HF_REPLY_STATUS;

    hf_reply_free(&look->reply);
    if (!resume(b))
        return;
    if (is_valid)
        go_to(b, AWAITING_LOG);
    else
        retry_step(b, "cannot find the topics of the records that the tier has lost");
}

static void start_describing(struct bases *b)
{
    static const struct hf_command row = {
        .name = "_archive-losses", .arity = 1, .flags = HF_CMD_READ, .read = describe_losses};

    b->is_busy = true;
    b->look_word = hf_slice(b, 0);
    b->look = (struct hf_state_read){.data = b, .cb = on_described, .command = &row, .args = {&b->look_word, 1}};
    hf_state_read(b->archiver->parts.state, &b->look);
}

static void write_manifest(struct hf_job *job)
{
    struct bases *b = job->data;

    hf_crash_point("archive-base-before-manifest");
    b->rc = hf_archive_manifest_put(&b->target->archive, &b->base, archiver_segments_extents(b->segments), &b->call);
    if (b->rc == 0)
        hf_crash_point("archive-base-manifest");
}

static void on_manifest_written(struct hf_job *job)
{
    struct bases *b = job->data;
    struct hf_archiver_progress *progress = &b->archiver->progress;
    struct hf_archiver_findings findings = b->archiver->findings;

    if (!resume(b))
        return;
    if (b->rc != 0) {
        retry_step(b, b->call.why);
        return;
    }
    show_newest(progress, &b->base);
    b->watch.is_outdated = true;
    archiver_find_losses(archiver_segments_extents(b->segments), &findings);
    use_findings(b, &findings);
    if (progress->n_bases++ == 0) {
        progress->oldest_index = b->base.index;
        progress->oldest_ms = b->base.time_ms < progress->archived_ms ? b->base.time_ms : progress->archived_ms;
    }
    hf_counter_add(b->completed, 1);
    hf_counter_add(b->stored_bytes, b->base.stored_bytes);
    HF_LOG_INFO("archive", "base backup complete", "index=%" PRIu64 " stored_bytes=%" PRIu64 " ms=%" PRIu64,
                b->base.index, b->base.stored_bytes, now_ms(b) - b->started_ms);
    end_base(b, NULL);
}

/* A copy of a diverged state has valid checksums, and a repair does not change it. */
static bool has_had_fault(const struct bases *b)
{
    const struct hf_fault *last = hf_integrity_last(b->archiver->parts.integrity);

    return hf_integrity_is_state_bad(b->archiver->parts.integrity) ||
           (last->kind != HF_FAULT_UNDECIDED && last->ended_ms != b->last_fault_ms);
}

static void start_base(struct bases *b)
{
    struct hf_archiver *a = b->archiver;
    uint64_t index = hf_state_applied_index(a->parts.state);

    begin_steps(b, INHERITING);
    go_to(b, INHERITING);
    b->segments = archiver_segments_new(&b->target->archive, a->parts.tier);
    b->started_ms = now_ms(b);
    b->request_number = a->progress.bases_requested;
    b->request.at_least = precedes_run(b, index) ? a->progress.run_index - 1 : index;
    b->last_fault_ms = hf_integrity_last(a->parts.integrity)->ended_ms;
}

static void continue_base(struct bases *b)
{
    struct hf_archiver *a = b->archiver;

    if (has_had_fault(b)) {
        end_base(b, "the state of this node was damaged while it was copied");
        advance_at(b, 0);
    } else if (b->reader && hf_snapshot_reader_is_growing(b->reader) && a->parts.is_disk_short(a->parts.data)) {
        end_base(b, "the leader's disk has too little free space for a copy of the state");
        advance_at(b, 0);
    } else if (b->step > COPYING && precedes_run(b, b->base.index)) { /* a gap has made it useless */
        end_steps(b);
        advance_at(b, 0);
    } else if (now_ms(b) < b->retry_ms) {
        advance_at(b, b->retry_ms);
    } else if (b->step == INHERITING) {
        submit(b, inherit, on_inherited);
    } else if (b->step == COMMITTING && a->durable_index < b->request.at_least) {
        hf_state_commit(a->parts.state);
    } else if (b->step == COMMITTING) {
        b->step = COPYING;
        b->is_busy = true;
        hf_snapshots_copy(a->parts.snapshots, &b->request);
    } else if (b->step == READING) {
        b->is_busy = true;
        hf_snapshot_reader_read(b->reader, &b->read);
    } else if (b->step == WRITING_PART) {
        submit(b, write_part, on_part_written);
    } else if (b->step == SHARING) {
        submit(b, share, on_shared);
    } else if (b->step == DESCRIBING) {
        start_describing(b);
    } else if (b->step == AWAITING_LOG && hf_archiver_awaits(a, b->base.index)) {
        advance_at(b, now_ms(b) + LOG_POLL_MS);
    } else {
        b->step = WRITING_MANIFEST;
        submit(b, write_manifest, on_manifest_written);
    }
}

/* ---- the schedule -------------------------------------------------------------------------------- */

static uint64_t survey_due_ms(const struct bases *b)
{
    const struct schedule *s = &b->schedule;
    uint64_t retention_ms = b->archiver->policy.retention_ms, due_ms = 0;

    if (s->is_surveyed)
        due_ms =
            s->surveyed_ms +
            (retention_ms ? clamp(retention_ms / SURVEYS_A_RETENTION, SURVEY_MS_MIN, SURVEY_MS_MAX) : SURVEY_MS_MAX);
    else if (is_requested(b))
        return 0;
    return clamp(due_ms, s->survey_not_before_ms, UINT64_MAX);
}

static uint64_t base_due_ms(const struct bases *b)
{
    const struct hf_archiver *a = b->archiver;
    int64_t age_ms = archiver_now_ms(a) - a->progress.base_ms;
    int64_t left_ms = (int64_t)a->policy.base_interval_ms - age_ms;

    if (!b->schedule.is_surveyed)
        return UINT64_MAX;
    if (is_requested(b))
        return 0;
    if (lacks_base(b) || b->schedule.base_backoff.pause_ms != 0 || left_ms <= 0 || age_ms < -FUTURE_MS ||
        is_log_long(b))
        return b->schedule.base_not_before_ms;
    return now_ms(b) + (uint64_t)left_ms;
}

static void choose_work(struct bases *b)
{
    uint64_t base_ms = base_due_ms(b), survey_ms = survey_due_ms(b), now = now_ms(b);

    if (base_ms <= now)
        start_base(b);
    else if (survey_ms <= now)
        start_pruning(b);
    else
        advance_at(b, base_ms < survey_ms ? base_ms : survey_ms);
}

static void advance(struct bases *b)
{
    if (b->step == IDLE)
        choose_work(b);
    if (b->step == SWEEPING && !b->is_busy)
        submit(b, run_pruning, on_pruned);
    /* Not for a scheduled base, or a short interval would prevent all pruning. */
    if (b->step == SWEEPING && (is_requested(b) || (lacks_base(b) && b->schedule.base_backoff.pause_ms == 0)))
        atomic_store(&b->pruning.should_yield, true);
    if (b->step >= INHERITING && !b->is_busy)
        continue_base(b);
}

static void on_timer(struct hf_timer *timer)
{
    advance(timer->data);
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct bases *archiver_bases_open(struct hf_archiver *a)
{
    struct bases *b = hf_calloc(1, sizeof *b);
    struct hf_stats *stats = a->parts.stats;

    b->archiver = a;
    b->env = a->parts.env;
    b->worker.name = b->watch.worker.name = "hf-base";
    b->watch.timer = (struct hf_timer){.data = b, .cb = on_glance_due};
    b->timer = (struct hf_timer){.data = b, .cb = on_timer};
    b->request =
        (struct hf_snapshot_request){.data = b, .cb = on_copied, .blocks = HF_BLOCKS_ALL, .on_blocks = on_blocks};
    b->read = (struct hf_snapshot_read){.data = b, .cb = on_read};
    b->completed = hf_stats_counter(stats, "archive_bases_total", NULL, "Base backups that this node has completed");
    b->stored_bytes =
        hf_stats_counter(stats, "archive_base_bytes_total", NULL, "Compressed size of the completed base backups");
    b->deleted = hf_stats_counter(stats, "archive_deleted_objects_total", NULL, "Objects deleted from the archive");
    return b;
}

void archiver_bases_begin(struct bases *b, struct target *t)
{
    b->current = archiver_target_ref(t);
    b->schedule = (struct schedule){.began_ms = now_ms(b)};
    if (!b->watch.target)
        b->watch.has_checksum = false;
    schedule_glance(b);
    b->archiver->progress.base_done_bytes = b->archiver->progress.base_total_bytes = 0;
    advance_at(b, 0);
}

void archiver_bases_end(struct bases *b)
{
    archiver_target_unref(b->current);
    b->current = NULL;
    b->env->timer_stop(b->env, &b->timer);
    b->env->timer_stop(b->env, &b->watch.timer);
    if (b->step != IDLE && !b->is_busy)
        end_steps(b);
}

void archiver_bases_wake(struct bases *b)
{
    if (b->current)
        advance_at(b, 0);
}

bool archiver_bases_lead_to_end(const struct bases *b)
{
    return b->current && !lacks_base(b);
}

void archiver_bases_stop(struct bases *b)
{
    hf_worker_close(&b->worker);
    hf_worker_close(&b->watch.worker);
}

void archiver_bases_close(struct bases *b)
{
    if (b->step != IDLE) /* the snapshots were closed before they called back */
        end_steps(b);
    hf_free(b);
}
