/* points.c: the leader of shard 0 makes the restore points of the archive. A round begins at each interval, and for
 * HF.ARCHIVE SYNC and BASE:
 *
 *   asking    polls all shards. The round ends here if none has an entry after the last point, or one is not ready
 *   pausing   holds the writes of all shards (distributor/holder.h)
 *   resuming  logs `resume`
 *   flushing  polls again. Each shard writes its log, and reports the index of its `resume`
 *   storing   writes the point, once every history can restore it (R346)
 *   telling   polls a last time if the summary has changed
 *
 * A point that cannot be stored yet is a candidate. Later rounds wait for it instead of pausing writes again. */
#include "archiver/shards.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/point.h"
#include "distributor/holder.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define WAIT_MS  10000u /* of SYNC and BASE */
#define POLL_MS  12000u /* longer than a shard waits for its upload */
#define RETRY_MS 1000u  /* between rounds while something is pending, unless the interval is shorter */
#define HURRY_MS 100u   /* likewise, while a client waits */
/* A void point can have delayed all writes by a second, so the pause before the next one doubles. */
#define VOID_MS_MIN 1000u
#define VOID_MS_MAX 30000u

#define ERR_BASE "UNKNOWN outcome: not all shards have confirmed the request for a base"

enum step { IDLE, ASKING, PAUSING, RESUMING, FLUSHING, STORING, TELLING };

struct point {
    struct hf_archive_point stored;      /* n_shards 0 = none */
    uint64_t run_indexes[HF_SHARDS_MAX]; /* each of these runs had a base before the point */
    int64_t complete_ms;                 /* it has every write that was acknowledged before this time */
    uint64_t n_covered;                  /* and before the requests up to this number */
};

struct waiter {
    struct hf_list_node in_waiters;
    struct hf_dispatch_req *req;
    enum call_kind kind;
    uint64_t number, deadline_ms;
};

/* What has been achieved in one term and one archive. */
struct memory {
    struct point candidate, last;
    struct point_survey survey;
    uint64_t pause_due_ms, void_until_ms; /* boot clock */
    struct hf_backoff void_backoff;
};

struct points {
    struct hf_archiver *a;
    struct hf_env *env;
    uint64_t term; /* 0 = this node makes no points */
    struct memory m;
    struct hf_timer timer;
    struct hf_mesh_listener links;
    struct hf_list waiters;
    uint64_t n_requests;

    /* the round */
    enum step step;
    uint64_t began_ms; /* boot clock */
    int64_t began_wall_ms;
    uint64_t n_seen;  /* the requests that preceded it */
    bool is_obsolete; /* the archive has changed during its pause */
    bool has_news;    /* for the other shards */
    uint64_t id, paused_ns;
    struct hf_call *logging;
    struct hf_write_holder *holder;

    /* the poll */
    enum call_kind kind;
    uint32_t n_polled;
    uint64_t polled_ms;
    struct hf_call *calls[HF_SHARDS_MAX];
    struct report *reports; /* history "" = no reply, and `error` has the reason */

    /* These belong to the worker thread while there is a target. */
    struct target *target;
    struct hf_job job;
    struct hf_archive_point storing;
    struct hf_object_call call;
    int rc;

    struct hf_histogram *pause_time;
    struct hf_counter *stored_total, *void_total;
};

static void on_polled(struct points *p);

static uint64_t now_ms(const struct points *p)
{
    return archiver_boot_ms(p->a);
}

static void set_text(struct points *p, char *field, const char *text)
{
    p->has_news |= strcmp(field, text) != 0;
    snprintf(field, HF_ARCHIVER_ERROR_BYTES, "%.*s", (int)HF_ARCHIVER_ERROR_BYTES - 1, text);
}

/* ---- requests -------------------------------------------------------------------------------------- */

static bool is_awaited(const struct points *p, enum call_kind kind, uint64_t up_to)
{
    HF_LIST_EACH (struct waiter, w, &p->waiters, in_waiters)
        if (w->kind == kind && w->number <= up_to)
            return true;
    return false;
}

static void finish(struct points *p, struct waiter *w)
{
    hf_hook_finish(w->req);
    hf_list_remove(&p->waiters, &w->in_waiters);
    hf_free(w);
}

static void succeed(struct points *p, enum call_kind kind, uint64_t up_to, uint64_t result)
{
    struct hf_buf bytes = {0};

    p->a->summary.serial++;
    hf_buf_put_u64(&bytes, result);
    archiver_summary_put(&bytes, &p->a->summary);
    HF_LIST_EACH_SAFE (struct waiter, w, &p->waiters, in_waiters) {
        if (w->kind == kind && w->number <= up_to) {
            hf_reply_bulk(&w->req->reply, hf_buf_slice(&bytes));
            finish(p, w);
        }
    }
    hf_buf_free(&bytes);
}

/* For the requests that preceded the round. */
static void fail(struct points *p, enum call_kind kind, const char *why)
{
    HF_LIST_EACH_SAFE (struct waiter, w, &p->waiters, in_waiters) {
        if (w->kind == kind && w->number <= p->n_seen) {
            hf_reply_errorf(&w->req->reply, "%s: %s",
                            kind == CALL_BASE_ALL ? ERR_BASE : "ERR the log cannot be archived", why);
            finish(p, w);
        }
    }
}

static void expire(struct points *p, uint64_t at_ms, const char *why)
{
    HF_LIST_EACH_SAFE (struct waiter, w, &p->waiters, in_waiters) {
        if (at_ms < w->deadline_ms)
            continue;
        hf_reply_errorf(&w->req->reply, "%s: %s",
                        w->kind == CALL_BASE_ALL ? ERR_BASE : "TIMEOUT no restore point was stored", why);
        finish(p, w);
    }
}

/* ---- the schedule ---------------------------------------------------------------------------------- */

static void schedule(struct points *p, uint64_t period_ms)
{
    uint64_t due_ms = p->began_ms + period_ms;

    if (p->step == IDLE && !hf_timer_is_due_by(&p->timer, due_ms))
        p->env->timer_start(p->env, &p->timer, due_ms > now_ms(p) ? due_ms - now_ms(p) : 0);
}

static void end_round(struct points *p)
{
    const struct hf_archiver_summary *s = &p->a->summary;

    p->step = IDLE;
    schedule(p, p->m.pause_due_ms > p->began_ms ? p->m.pause_due_ms - p->began_ms : p->a->policy.interval_ms);
    if (*s->obstacle || s->bases_requested > s->bases_ended)
        schedule(p, RETRY_MS);
    if (!hf_list_is_empty(&p->waiters))
        schedule(p, p->n_requests > p->n_seen && !*s->obstacle ? 0 : HURRY_MS);
}

/* ---- polls ----------------------------------------------------------------------------------------- */

static void note_silence(struct points *p, uint32_t shard, struct hf_slice why)
{
    memset(&p->reports[shard], 0, sizeof p->reports[shard]);
    snprintf(p->reports[shard].error, sizeof p->reports[shard].error, "%.*s", (int)why.len, (const char *)why.ptr);
}

static void check_poll(struct points *p)
{
    for (uint32_t shard = 0; shard < p->n_polled; shard++)
        if (p->calls[shard])
            return;
    on_polled(p);
}

struct polled {
    struct points *p;
    uint32_t shard;
};

static void on_report(void *data, struct hf_dispatch_req *req)
{
    const struct polled *from = data;
    struct hf_reader in = hf_value_reader(hf_dispatch_reply(req));

    if (!archiver_report_read(&in, &from->p->reports[from->shard]))
        note_silence(from->p, from->shard, hf_value_error(hf_dispatch_reply(req)));
    check_poll(from->p);
}

static struct hf_lane *open_lane(const struct points *p, uint32_t shard)
{
    return shard == 0 ? hf_lane_open_as_leader(p->a->parts.dispatcher, p->term)
                      : hf_lane_open(hf_mesh_dispatcher(p->a->parts.mesh, shard));
}

static bool is_reached(const struct points *p, uint32_t shard)
{
    return shard == 0 || hf_mesh_reaches_leader(p->a->parts.mesh, shard);
}

static void poll_shards(struct points *p, enum step step, enum call_kind kind)
{
    struct hf_buf argument = {0};
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_ARCHIVE_CALL), {0}};

    p->step = step;
    p->kind = kind;
    p->n_polled = (uint32_t)p->a->summary.n_shards;
    p->polled_ms = now_ms(p);
    p->has_news = false;
    p->reports = hf_realloc(p->reports, p->n_polled * sizeof *p->reports);
    p->a->summary.serial++;
    hf_buf_put_u8(&argument, (uint8_t)kind);
    hf_buf_put_u32(&argument, archiver_setting_hash(p->a));
    archiver_summary_put(&argument, &p->a->summary);
    words[1] = hf_buf_slice(&argument);
    for (uint32_t shard = 0; shard < p->n_polled; shard++) {
        struct polled from = {p, shard};

        note_silence(p, shard, hf_slice_str(""));
        if (is_reached(p, shard))
            hf_lane_call(
                open_lane(p, shard), &p->calls[shard],
                &(struct hf_call_spec){.words = {words, 2}, .cb = on_report, .data = &from, .data_size = sizeof from});
    }
    hf_buf_free(&argument);
}

/* Gives up the shards that have become unreachable, or all after POLL_MS. */
static void watch_poll(struct points *p)
{
    if (p->step != ASKING && p->step != FLUSHING && p->step != TELLING)
        return;
    for (uint32_t shard = 0; shard < p->n_polled; shard++)
        if (!is_reached(p, shard) || now_ms(p) - p->polled_ms >= POLL_MS)
            hf_call_cancel(&p->calls[shard]);
    check_poll(p);
}

/* `obstacle` is why no later point is stored; "" = nothing prevents it. */
static void conclude(struct points *p, const char *obstacle)
{
    struct hf_archiver_summary *s = &p->a->summary;

    if (strcmp(s->obstacle, obstacle) != 0 && *obstacle)
        HF_LOG_INFO("archive", "the next restore point is delayed", "reason=\"%s\"", obstacle);
    set_text(p, s->obstacle, obstacle);
    if (p->has_news)
        poll_shards(p, TELLING, CALL_ASK);
    else
        end_round(p);
}

__attribute__((format(printf, 2, 3))) static void concludef(struct points *p, const char *format, ...)
{
    char obstacle[HF_ARCHIVER_ERROR_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(obstacle, sizeof obstacle, format, args);
    va_end(args);
    conclude(p, obstacle);
}

/* ---- the summary ----------------------------------------------------------------------------------- */

static void show_point(struct points *p, uint64_t index, int64_t point_ms, int64_t complete_ms)
{
    struct hf_archiver_summary *s = &p->a->summary;

    p->has_news |= s->point_index != index;
    s->point_index = index;
    s->point_ms = point_ms;
    s->complete_ms = complete_ms;
    if (s->oldest_ms == 0 || index == 0)
        s->oldest_ms = point_ms;
}

/* Before the first point, the last restorable moment is the one before the first split. */
static void show_origin(struct points *p)
{
    const struct hf_archiver_progress *own = &p->a->progress;
    struct hf_archive_shard shard;

    archiver_describe_shard(p->a, &shard);
    if (p->m.survey.kept.n_shards != 0 || own->n_bases == 0 || own->oldest_index > shard.whole_index ||
        own->archived_index < shard.whole_index)
        return;
    if (p->a->summary.point_index == 0)
        show_point(p, shard.whole_index, shard.whole_ms, shard.whole_ms);
    p->a->summary.oldest_ms = own->oldest_ms;
}

static void show_map(struct points *p)
{
    const struct hf_map *map = hf_state_map(p->a->parts.state);
    const struct hf_archive_point *kept = &p->m.survey.kept;
    struct hf_archiver_summary *s = &p->a->summary;
    struct hf_archive_shard own;

    archiver_describe_shard(p->a, &own);
    s->generation = own.generation;
    s->term = p->term;
    s->n_shards = map->n_shards;
    for (uint32_t id = 0; id < map->n_shards; id++) {
        struct hf_archiver_shard *shard = &s->shards[id];
        char history[HF_ARCHIVE_HISTORY_SIZE];

        archiver_history_of(&map->shards[id], history);
        if (strcmp(shard->history, history) != 0) {
            *shard = (struct hf_archiver_shard){.condition = HF_ARCHIVER_NO_BASE};
            memcpy(shard->history, history, sizeof history);
        }
        if (id < kept->n_shards && strcmp(kept->shards[id].history, history) == 0)
            shard->kept_index = kept->shards[id].index;
    }
}

static enum hf_archiver_condition condition_of(const struct points *p, uint32_t id)
{
    const struct hf_archive_point *candidate = &p->m.candidate.stored;
    const struct report *r = &p->reports[id];

    if (!*r->history)
        return HF_ARCHIVER_UNREACHABLE;
    if (strcmp(r->history, p->a->summary.shards[id].history) != 0)
        return HF_ARCHIVER_RECOVERING;
    if (r->is_log_failing)
        return HF_ARCHIVER_FAILING;
    if (!r->has_base)
        return HF_ARCHIVER_NO_BASE;
    if (id < candidate->n_shards && r->archived_index < candidate->shards[id].index)
        return HF_ARCHIVER_LAGGING;
    return HF_ARCHIVER_READY;
}

static void show_reports(struct points *p)
{
    struct hf_archiver_summary *s = &p->a->summary;
    char error[HF_ARCHIVER_ERROR_BYTES] = "";
    bool have_all_replied = true, have_bases_ended = true;

    for (uint32_t id = p->n_polled; id-- > 0;) {
        const struct report *r = &p->reports[id];
        struct hf_archiver_shard *shard = &s->shards[id];
        enum hf_archiver_condition condition = condition_of(p, id);

        p->has_news |= shard->condition != condition;
        shard->condition = condition;
        have_all_replied &= condition != HF_ARCHIVER_UNREACHABLE;
        if (condition == HF_ARCHIVER_UNREACHABLE)
            continue;
        p->has_news |= shard->base_ms != r->base_ms;
        shard->archived_ms = r->archived_ms;
        shard->base_ms = r->base_ms;
        shard->gap_ms = r->gap_ms;
        shard->n_lost = r->n_lost;
        shard->pending_bytes = r->pending_bytes;
        shard->replay_bytes = r->replay_bytes;
        have_bases_ended &= r->bases_ended >= r->bases_requested;
        if (*r->error)
            snprintf(error, sizeof error, "shard %" PRIu32 ": %.700s", id, r->error);
    }
    set_text(p, s->error, *error ? error : p->a->errors[ACTIVITY_POINT]);
    if (have_all_replied && have_bases_ended && s->bases_ended < s->bases_requested) {
        s->bases_ended = s->bases_requested;
        p->has_news = true;
    }
    if (have_all_replied && p->kind == CALL_BASE)
        succeed(p, CALL_BASE_ALL, p->n_seen, ++s->bases_requested);
    else if (p->kind == CALL_BASE) /* another attempt would repeat the bases of the other shards */
        fail(p, CALL_BASE_ALL, "one is unreachable");
}

/* Returns false after concluding the round, unless the first n shards are ready. */
static bool check_shards(struct points *p, uint64_t n)
{
    static const char *const texts[HF_ARCHIVER_CONDITIONS] = {
        [HF_ARCHIVER_UNREACHABLE] = "is unreachable",
        [HF_ARCHIVER_RECOVERING] = "is being recovered",
        [HF_ARCHIVER_FAILING] = "cannot archive its log",
        [HF_ARCHIVER_NO_BASE] = "has no base backup yet",
        [HF_ARCHIVER_LAGGING] = "has not archived its log up to the restore point",
    };
    const struct hf_archiver_summary *s = &p->a->summary;

    for (uint32_t id = 0; id < n && p->kind == CALL_FLUSH; id++)
        if (s->shards[id].condition == HF_ARCHIVER_FAILING)
            fail(p, CALL_SYNC_ALL, s->error);
    for (uint32_t id = 0; id < n; id++) {
        uint64_t condition = s->shards[id].condition;
        const char *detail = condition == HF_ARCHIVER_UNREACHABLE ? p->reports[id].error : "";

        if (condition == HF_ARCHIVER_READY)
            continue;
        concludef(p, "shard %" PRIu32 " %s%s%s", id, texts[condition], *detail ? ": " : "", detail);
        return false;
    }
    return true;
}

/* ---- storing --------------------------------------------------------------------------------------- */

static void run_store(struct hf_job *job)
{
    struct points *p = job->data;

    p->rc = hf_archive_point_put(&p->target->archive, &p->storing, &p->call);
}

static void on_stored(struct hf_job *job)
{
    struct points *p = job->data;
    struct memory *m = &p->m;
    struct hf_archiver_summary *s = &p->a->summary;

    archiver_target_unref(p->target);
    p->target = NULL;
    if (p->step != STORING)
        return;
    if (strcmp(s->error, p->a->errors[ACTIVITY_POINT]) == 0) /* no shard has another error */
        set_text(p, s->error, p->rc != 0 ? p->call.why : "");
    archiver_report(p->a, ACTIVITY_POINT, p->rc != 0 ? p->call.why : NULL);
    if (p->rc != 0) {
        fail(p, CALL_SYNC_ALL, p->call.why);
        conclude(p, "shard 0 cannot store it");
        return;
    }
    hf_counter_add(p->stored_total, m->last.stored.shards[0].index != m->candidate.stored.shards[0].index);
    m->last = m->candidate;
    m->candidate.stored.n_shards = 0;
    show_point(p, m->last.stored.shards[0].index, m->last.stored.time_ms, m->last.complete_ms);
    set_text(p, s->obstacle, "");
    succeed(p, CALL_SYNC_ALL, m->last.n_covered, s->point_index);
    conclude(p, "");
}

/* Whether a shard that has replied no longer has the history and the base that the point depends on. */
static bool is_lost(const struct points *p, const struct point *point)
{
    for (uint32_t id = 0; id < point->stored.n_shards; id++) {
        const struct report *r = &p->reports[id];
        const struct hf_archive_position *at = &point->stored.shards[id];

        if (*r->history && strcmp(r->history, at->history) != 0)
            return true;
        if (r->has_base && (r->run_index != point->run_indexes[id] || (at->index != 0 && r->oldest_index > at->index)))
            return true;
    }
    return false;
}

static void store_candidate(struct points *p)
{
    struct target *target = p->a->upload ? archiver_upload_target(p->a->upload) : NULL;

    /* A point can be restored only if every shard has a base and has archived its entries (R346). */
    if (!check_shards(p, p->m.candidate.stored.n_shards))
        return;
    if (p->target || !target || !archiver_bases_lead_to_end(p->a->bases)) {
        conclude(p, "shard 0 cannot store it");
        return;
    }
    p->step = STORING;
    p->target = archiver_target_ref(target);
    p->storing = p->m.candidate.stored;
    p->call = (struct hf_object_call){.is_canceled = &target->is_canceled};
    p->job = (struct hf_job){.data = p, .run = run_store, .done = on_stored};
    hf_worker_submit(p->env, &p->a->uploader, &p->job);
}

/* ---- making a point -------------------------------------------------------------------------------- */

static void note_void(struct points *p)
{
    hf_counter_add(p->void_total, 1);
    p->m.candidate.stored.n_shards = 0;
    p->m.void_until_ms = now_ms(p) + hf_backoff_next(&p->m.void_backoff, VOID_MS_MIN, VOID_MS_MAX);
}

/* Returns false after concluding the round if the point is void (R345). */
static bool take_indexes(struct points *p)
{
    struct hf_archive_point *point = &p->m.candidate.stored;

    for (uint32_t id = 0; id < point->n_shards; id++) {
        const struct report *r = &p->reports[id];

        if (point->shards[id].index != 0 || !*r->history)
            continue;
        if (r->point_id != p->id || r->point_index == 0) {
            note_void(p);
            concludef(p, "the last one was void, because shard %" PRIu32 " was slow or has changed its leader", id);
            return false;
        }
        point->shards[id].index = r->point_index;
    }
    if (point->n_shards != 0)
        hf_backoff_reset(&p->m.void_backoff);
    return true;
}

static void log_resume(struct points *p, hf_call_cb *cb)
{
    char id[24], n_shards[24];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_POINT_RESUME), hf_slice(id, hf_format_int64(id, (int64_t)p->id)),
                               hf_slice(n_shards, hf_format_int64(n_shards, p->n_polled))};

    p->step = RESUMING;
    hf_lane_call(open_lane(p, 0), &p->logging, &(struct hf_call_spec){.words = {words, 3}, .cb = cb, .data = p});
}

/* Returns false after ending the round. */
static bool check_step(struct points *p, struct hf_slice error)
{
    if (error.len == 0 && (p->step == PAUSING || !p->is_obsolete))
        return true;
    hf_write_holder_cancel(p->holder);
    if (p->is_obsolete) {
        end_round(p);
        schedule(p, 0);
        return false;
    }
    note_void(p);
    concludef(p, "the last one has failed: %.*s", (int)error.len, (const char *)error.ptr);
    return false;
}

static void on_resumed(void *data, struct hf_dispatch_req *req)
{
    struct points *p = data;

    hf_histogram_record(p->pause_time, (p->env->boot_ns(p->env) - p->paused_ns) / 1000);
    if (check_step(p, hf_value_error(hf_dispatch_reply(req))))
        poll_shards(p, FLUSHING, CALL_FLUSH);
}

static void resume_writes(struct points *p)
{
    struct point *c = &p->m.candidate;

    memset(c, 0, sizeof *c);
    c->stored.time_ms = c->complete_ms = archiver_now_ms(p->a);
    c->stored.log_ms = hf_propose_clock_ms(p->a->parts.proposer);
    c->stored.n_shards = p->is_obsolete ? 0 : p->n_polled;
    c->n_covered = p->n_requests;
    for (uint32_t id = 0; id < p->n_polled; id++) {
        memcpy(c->stored.shards[id].history, p->reports[id].history, HF_ARCHIVE_HISTORY_SIZE);
        c->run_indexes[id] = p->reports[id].run_index;
    }
    log_resume(p, on_resumed);
}

static void on_held(void *data, struct hf_slice error)
{
    if (check_step(data, error))
        resume_writes(data);
}

/* A failed point may leave no entry in shard 0, so an index would not be a new id. */
static uint64_t next_id(const struct points *p)
{
    int64_t id = -hf_propose_clock_ms(p->a->parts.proposer);

    return id < (int64_t)p->id ? (uint64_t)id : p->id - 1;
}

static void pause_writes(struct points *p)
{
    struct hf_hold hold = {.id = next_id(p), .n_shards = p->n_polled, .cb = on_held, .data = p};

    hf_write_holder_begin(p->holder, &hold);
    p->id = hold.id;
    p->m.pause_due_ms = p->began_ms + p->a->policy.interval_ms;
    p->paused_ns = p->env->boot_ns(p->env);
    p->step = PAUSING;
}

/* ---- rounds ---------------------------------------------------------------------------------------- */

/* R348: `resume` is the last entry that a point causes. */
static bool is_cluster_idle(const struct points *p)
{
    const struct hf_archive_point *last = &p->m.last.stored;

    for (uint32_t id = 0; id < last->n_shards; id++)
        if (p->reports[id].applied_index != last->shards[id].index)
            return false;
    return last->n_shards == p->n_polled && !is_lost(p, &p->m.last);
}

static void choose_step(struct points *p)
{
    const struct hf_map *map = hf_state_map(p->a->parts.state);
    bool is_wanted = is_awaited(p, CALL_SYNC_ALL, p->n_seen);
    struct memory *m = &p->m;

    if (!check_shards(p, p->n_polled))
        return;
    if (map->split.is_pending || map->n_shards != p->n_polled) {
        conclude(p, "a split is in progress");
    } else if (is_cluster_idle(p)) {
        m->last.complete_ms = p->began_wall_ms;
        m->last.n_covered = p->n_seen;
        show_point(p, m->last.stored.shards[0].index, m->last.stored.time_ms, m->last.complete_ms);
        if (is_wanted) { /* tools read the heads, and the point may have been deleted */
            m->candidate = m->last;
            poll_shards(p, FLUSHING, CALL_FLUSH);
        } else {
            conclude(p, "");
        }
    } else if (is_wanted || (p->began_ms >= m->pause_due_ms && p->began_ms >= m->void_until_ms)) {
        pause_writes(p);
    } else {
        conclude(p, p->began_ms < m->void_until_ms ? "the last one was void" : "");
    }
}

static void on_polled(struct points *p)
{
    struct point *candidate = &p->m.candidate;

    if (p->step == TELLING) {
        end_round(p);
        return;
    }
    if (is_lost(p, candidate))
        candidate->stored.n_shards = 0;
    if (!take_indexes(p))
        return;
    show_reports(p);
    if (candidate->stored.n_shards != 0)
        store_candidate(p);
    else if (p->step == ASKING)
        choose_step(p);
    else
        conclude(p, "the history of a shard has changed during the last one");
}

/* The last error of a shard may be outdated, so SYNC has it try again. */
static enum call_kind first_call(const struct points *p)
{
    const struct hf_archiver_summary *s = &p->a->summary;

    if (is_awaited(p, CALL_BASE_ALL, p->n_seen))
        return CALL_BASE;
    for (uint64_t id = 0; id < s->n_shards; id++)
        if (s->shards[id].condition == HF_ARCHIVER_FAILING && is_awaited(p, CALL_SYNC_ALL, p->n_seen))
            return CALL_FLUSH;
    return CALL_ASK;
}

/* The term in which this node should make points, or 0. */
static uint64_t wanted_term(const struct hf_archiver *a)
{
    bool is_on = !a->is_stopped && *a->policy.url && hf_consensus_shard(a->parts.consensus) == 0;

    return is_on && archiver_has_shards(a) ? a->led_term : 0;
}

static void on_timer(struct hf_timer *timer)
{
    struct points *p = timer->data;

    p->began_ms = now_ms(p);
    p->began_wall_ms = archiver_now_ms(p->a);
    p->n_seen = p->n_requests;
    p->is_obsolete = false;
    if (wanted_term(p->a) != p->term || p->term == 0) {
        archiver_points_review(p);
        return;
    }
    show_map(p);
    show_origin(p);
    poll_shards(p, ASKING, first_call(p));
}

/* ---- events ---------------------------------------------------------------------------------------- */

bool archiver_points_take(struct points *p, struct hf_dispatch_req *req, enum call_kind kind)
{
    struct waiter *w;

    req->reply.buf.len = 0;
    archiver_points_review(p);
    if (p->term == 0) {
        hf_reply_error(&req->reply, "TRYAGAIN a split is in progress");
        return false;
    }
    w = hf_calloc(1, sizeof *w);
    *w = (struct waiter){.req = req, .kind = kind, .number = ++p->n_requests, .deadline_ms = now_ms(p) + WAIT_MS};
    hf_list_append(&p->waiters, &w->in_waiters);
    schedule(p, 0);
    return true;
}

void archiver_points_on_survey(struct hf_archiver *a, const struct point_survey *survey)
{
    struct points *p = a->points;
    struct hf_archiver_summary *s = &a->summary;

    if (p->term == 0)
        return;
    if (survey->kept.n_shards != 0)
        p->m.survey = *survey;
    if (survey->newest.number < survey->expected_index && s->point_index == survey->expected_index) {
        HF_LOG_WARN("archive", "the last restore point is no longer in the archive", "index=%" PRIu64, s->point_index);
        p->m.last.stored.n_shards = 0;
        show_point(p, survey->newest.number, (int64_t)survey->newest.id, (int64_t)survey->newest.id);
    } else if (survey->newest.number > s->point_index) {
        show_point(p, survey->newest.number, (int64_t)survey->newest.id, (int64_t)survey->newest.id);
    }
    if (survey->oldest.number != 0)
        s->oldest_ms = (int64_t)survey->oldest.id;
    show_origin(p);
}

uint64_t archiver_points_last_index(const struct hf_archiver *a)
{
    const struct hf_archive_point *last = &a->points->m.last.stored;

    return last->n_shards != 0 ? last->shards[0].index : 0;
}

static void cancel_round(struct points *p)
{
    if (p->step == PAUSING || p->step == RESUMING)
        hf_write_holder_cancel(p->holder);
    hf_call_cancel(&p->logging);
    for (uint32_t shard = 0; shard < p->n_polled; shard++)
        hf_call_cancel(&p->calls[shard]);
    p->env->timer_stop(p->env, &p->timer);
    p->step = IDLE;
}

static void on_links(void *data)
{
    struct points *p = data;

    watch_poll(p);
    if (p->term != 0)
        schedule(p, HURRY_MS);
}

/* A pause is followed by `resume` even if the archive was unset meanwhile. */
static bool is_pausing(const struct points *p)
{
    return (p->step == PAUSING || p->step == RESUMING) && p->term == p->a->led_term && !p->a->is_stopped;
}

void archiver_points_review(struct points *p)
{
    uint64_t term = wanted_term(p->a);

    if (term == p->term || is_pausing(p))
        return;
    cancel_round(p);
    expire(p, UINT64_MAX, "shard 0 is changing its leader");
    memset(&p->m, 0, sizeof p->m);
    p->term = term;
    if (term != 0)
        p->env->timer_start(p->env, &p->timer, 0);
}

void archiver_points_forget(struct points *p)
{
    expire(p, UINT64_MAX, "the setting archive has changed");
    memset(&p->m, 0, sizeof p->m);
    p->is_obsolete = true;
    if (p->term == 0 || is_pausing(p))
        return;
    cancel_round(p);
    schedule(p, 0);
}

void archiver_points_reschedule(struct hf_archiver *a)
{
    a->points->m.pause_due_ms = 0;
    if (a->points->term != 0)
        schedule(a->points, 0);
}

void archiver_points_tick(struct points *p)
{
    const char *obstacle = p->a->summary.obstacle;

    expire(p, now_ms(p), *obstacle ? obstacle : "the shards are still uploading");
    watch_poll(p);
}

/* ---- life ------------------------------------------------------------------------------------------ */

struct points *archiver_points_open(struct hf_archiver *a)
{
    struct points *p = hf_calloc(1, sizeof *p);
    struct hf_stats *stats = a->parts.stats;

    p->a = a;
    p->env = a->parts.env;
    p->timer = (struct hf_timer){.data = p, .cb = on_timer};
    p->links = (struct hf_mesh_listener){.data = p, .cb = on_links};
    p->holder = hf_write_holder_open(p->env, a->parts.state, a->parts.mesh);
    p->pause_time = hf_stats_histogram(
        stats, "archive_point_pause_seconds", NULL,
        "On the leader of shard 0: time from the start of a restore point until all shards have resumed writes");
    p->stored_total = hf_stats_counter(stats, "archive_points_total", NULL, "Restore points that this node has stored");
    p->void_total = hf_stats_counter(stats, "archive_void_points_total", NULL,
                                     "Restore points that this node has begun, and that a slow shard has made void");
    hf_mesh_add_listener(a->parts.mesh, &p->links);
    return p;
}

void archiver_points_stop(struct points *p)
{
    archiver_points_review(p);
    hf_write_holder_close(p->holder);
    p->holder = NULL;
    hf_mesh_remove_listener(p->a->parts.mesh, &p->links);
}

void archiver_points_close(struct points *p)
{
    hf_free(p->reports);
    hf_free(p);
}
