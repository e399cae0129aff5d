/* rewrite.c: drives the online rewrite of the database (rewrite.h). Rewrite steps and generations share the writer
 * thread, and generations have priority. A generation waits only while the rewrite catches up with the previous one,
 * and from the last step until both connections use the new file (R62). Commands never wait: their changes stay in
 * memory, as during any commit. */
#include "apply/rewrite.h"
#include "apply/rewriter.h"

#include "base/assert.h"
#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/worker.h"
#include "store/rewrite.h"

#include <inttypes.h>
#include <stdio.h>

#define FREE_BYTES_MIN (4u << 20)
#define DELAY_MS       10000u
#define RETRY_MS       10000u /* after a failure; doubled after each that wasted work */
#define RETRY_MAX_MS   3600000u
#define GARBAGE_MS     100u /* between the generations that free deleted collections */
#define PLACE_RETRY_MS 20u
#define PLACE_TRIES    250u

enum phase { IDLE, FREEING, COPYING, VERIFYING, PLACING, ADOPTING, REMOVING };

struct rewriter {
    struct hf_state *st;
    struct hf_rewrite_events events;
    struct hf_rewrite_policy policy;
    struct hf_worker verifier;
    struct hf_timer timer, start_timer;
    uint64_t database; /* the number of the swap that `usage` is about */
    struct hf_store_usage usage;
    bool is_measured;

    enum phase phase;
    struct hf_rewrite *rw; /* NULL: none runs. A job of one that was abandoned may still be out */
    bool is_due, is_requested, serves_request;
    bool is_busy;      /* `job` is out, or the owner is placing the file */
    bool is_at_work;   /* the job is on the writer's thread */
    bool is_switching; /* the owner has been asked to place the file, and on_switched is still to come */
    unsigned n_tries;
    uint64_t begun_ms, bytes_before, done_bytes, retry_ms;
    int err;
    char why[512];

    /* for the thread that has the job */
    struct hf_job job;
    struct hf_writer *job_writer;
    struct hf_rewrite *job_rw;
    char *path;
    enum hf_rewrite_next next;
    struct hf_rewrite_reader *reader;
    struct hf_store_usage measured, first_measured; /* a generation may follow the job that takes the latter */
    atomic_bool is_canceled;
    int job_err;
    char job_why[512];

    struct hf_counter *rewrites, *failures;
    struct hf_gauge *checksums;
};

/* A NULL executor is the verifier. */
static void submit(struct rewriter *r, struct hf_executor *executor, void (*run)(struct hf_job *),
                   void (*done)(struct hf_job *))
{
    struct hf_state *st = r->st;

    r->is_busy = true;
    r->is_at_work = executor == st->write_executor;
    r->job_rw = r->rw;
    r->job_writer = st->commits.writer;
    r->job = (struct hf_job){.data = r, .run = run, .done = done};
    if (executor != NULL)
        st->env->executor_submit(st->env, executor, &r->job);
    else
        hf_worker_submit(st->env, &r->verifier, &r->job);
}

/* A job has ended: report whether its rewrite is still wanted. */
static bool is_current(struct rewriter *r)
{
    r->is_busy = r->is_at_work = false;
    return r->rw && r->database == r->st->database;
}

static void set_path(struct rewriter *r, char *path)
{
    hf_free(r->path);
    r->path = path;
}

/* ---- when ---------------------------------------------------------------------------------------- */

static bool lacks_checksums(const struct rewriter *r)
{
    return r->usage.level >= HF_LEVEL_CHECKSUMS && !r->usage.has_checksums;
}

static bool is_mostly_free(const struct rewriter *r)
{
    return r->policy.is_automatic && r->usage.free_bytes >= r->policy.free_bytes_min &&
           r->usage.free_bytes > r->usage.file_bytes / 2;
}

static void plan(struct rewriter *r)
{
    struct hf_env *env = r->st->env;

    if (!r->events.place || r->rw || r->st->is_closing || r->st->is_failed)
        return;
    if (!lacks_checksums(r) && !is_mostly_free(r)) {
        env->timer_stop(env, &r->start_timer);
        r->is_due = false;
    } else if (r->err == 0 && lacks_checksums(r)) {
        r->is_due = true;
    } else if (!r->is_due && !hf_timer_is_active(&r->start_timer)) {
        env->timer_start(env, &r->start_timer, r->err != 0 ? r->retry_ms : r->policy.delay_ms);
    }
}

static void on_start_timer(struct hf_timer *timer)
{
    struct rewriter *r = timer->data;

    r->is_due = true;
    commit_on_turn(r->st);
}

static void take_usage(struct rewriter *r, const struct hf_store_usage *usage)
{
    r->usage = *usage;
    r->is_measured = true;
    hf_gauge_set(r->checksums, r->usage.has_checksums);
    plan(r);
}

void rewriter_measure(struct rewriter *r, struct hf_writer *w)
{
    r->measured = hf_writer_usage(w);
}

void rewriter_on_written(struct hf_state *st)
{
    take_usage(st->rewriter, &st->rewriter->measured);
}

static void run_measure(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->first_measured = hf_writer_usage(r->job_writer);
}

static void on_measured(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->is_busy = r->is_at_work = false;
    if (r->job_writer == r->st->commits.writer)
        take_usage(r, &r->first_measured);
    commit_on_turn(r->st);
}

/* ---- beginning and end of a rewrite ---------------------------------------------------------------- */

static void begin(struct rewriter *r)
{
    struct hf_state *st = r->st;
    struct hf_rewrite_config config = {.fs = st->env->fs,
                                       .store = st->store_config,
                                       .checksums_level = HF_LEVEL_CHECKSUMS,
                                       .spare_bytes = r->events.spare_bytes(r->events.data)};

    config.store.path = st->path;
    r->rw = hf_rewrite_new(st->commits.writer, &config);
    r->phase = COPYING;
    r->is_due = false;
    r->serves_request = r->is_requested;
    r->begun_ms = st->env->boot_ms(st->env);
    r->bytes_before = r->usage.file_bytes;
    r->done_bytes = 0;
    st->env->timer_stop(st->env, &r->start_timer);
    if (r->err != HF_E_NOSPC || r->is_requested)
        HF_LOG_INFO("state", "rewriting the database", "reason=%s bytes=%" PRIu64 " free_bytes=%" PRIu64,
                    r->is_requested      ? "requested"
                    : lacks_checksums(r) ? "checksums"
                                         : "free-space",
                    r->usage.file_bytes, r->usage.free_bytes);
}

struct free_job {
    struct hf_job job;
    struct hf_rewrite *rw;
    bool is_switching; /* another thread renames the new file, and would stop the node if it were missing */
};

static void run_free(struct hf_job *job)
{
    struct free_job *f = job->data;

    if (f->is_switching)
        hf_rewrite_leave_file(f->rw);
    hf_rewrite_free(f->rw);
}

static void on_freed(struct hf_job *job)
{
    hf_free(job->data);
}

static void abandon(struct rewriter *r)
{
    struct hf_state *st = r->st;
    struct free_job *f;

    if (!r->rw)
        return;
    f = hf_calloc(1, sizeof *f);
    *f = (struct free_job){
        .job = {.data = f, .run = run_free, .done = on_freed}, .rw = r->rw, .is_switching = r->is_switching};
    st->env->executor_submit(st->env, st->write_executor, &f->job);
    st->env->timer_stop(st->env, &r->timer);
    atomic_store(&r->is_canceled, true);
    r->rw = NULL;
    r->phase = IDLE;
}

static void end(struct rewriter *r, int err, const char *why)
{
    bool is_news = err != r->err || r->serves_request || r->done_bytes != 0;

    snprintf(r->why, sizeof r->why, "%s", why);
    r->err = err;
    r->retry_ms = err == 0 || r->done_bytes == 0 ? RETRY_MS : hf_backoff_ms(r->retry_ms, RETRY_MAX_MS, 1);
    hf_counter_add(err == 0 ? r->rewrites : r->failures, 1);
    if (err == 0)
        HF_LOG_INFO("state", "the database is rewritten",
                    "file=%s bytes_before=%" PRIu64 " bytes=%" PRIu64 " checksums=%s ms=%" PRIu64, r->st->path,
                    r->bytes_before, r->usage.file_bytes, r->usage.has_checksums ? "yes" : "no",
                    r->st->env->boot_ms(r->st->env) - r->begun_ms);
    else if (is_news)
        HF_LOG_WARN("state", "the database cannot be rewritten now", "reason=\"%s\"", r->why);
    if (r->serves_request)
        r->is_requested = r->serves_request = false;
    abandon(r);
    plan(r);
}

/* ---- switching ----------------------------------------------------------------------------------- */

static void end_switch(struct rewriter *r);

static void run_close_reader(struct hf_job *job)
{
    struct rewriter *r = job->data;

    hf_rewrite_reader_free(r->reader);
    r->reader = NULL;
}

static void on_reader_closed(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->is_busy = r->is_at_work = false;
    end_switch(r);
}

/* A reader that the store has not adopted is closed first, because a repair may move its file after the switch. */
static void end_switch(struct rewriter *r)
{
    if (r->st->is_closing) {
        hf_rewrite_reader_free(r->reader);
        r->reader = NULL;
    } else if (r->reader) {
        submit(r, r->st->write_executor, run_close_reader, on_reader_closed);
    } else {
        r->is_switching = false;
        r->events.on_switched(r->events.data);
        commit_on_turn(r->st);
    }
}

/* On the state's thread. */
static void run_adopt_reader(struct hf_job *job)
{
    struct rewriter *r = job->data;
    struct hf_state *st = r->st;

    long_reads_take_turn(st);
    if (!st->is_stopped) {
        hf_store_adopt(st->store, r->reader);
        r->reader = NULL;
    }
    long_reads_give_turn(st);
}

static void on_reader_adopted(struct hf_job *job)
{
    struct rewriter *r = job->data;
    struct hf_state *st = r->st;

    st->n_users--;
    if (is_current(r)) {
        hf_free(st->path);
        st->path = hf_strdup(r->path);
        redo_files_swap(st->redo, st->path);
        take_usage(r, &r->measured);
        r->phase = REMOVING;
    }
    end_switch(r);
}

static void run_adopt(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->job_err = hf_rewrite_adopt(r->job_rw, r->path, &r->reader);
    rewriter_measure(r, r->job_writer);
}

static void on_adopted(struct hf_job *job)
{
    struct rewriter *r = job->data;
    struct hf_state *st = r->st;
    bool is_wanted = is_current(r);
    const char *why;

    if (is_wanted && r->job_err == 0) {
        st->n_users++;
        atomic_fetch_add(&st->longs.n_jobs, 1);
        submit(r, st->executor, run_adopt_reader, on_reader_adopted);
        return;
    }
    if (is_wanted && hf_rewrite_error(r->rw, &why) != 0)
        state_fail(st, r->job_err, why);
    end_switch(r);
}

void hf_state_rewrite_placed(struct hf_state *st, const char *path)
{
    struct rewriter *r = st->rewriter;

    HF_ASSERT(r->is_switching);
    if (!is_current(r)) {
        end_switch(r);
        return;
    }
    r->phase = ADOPTING;
    set_path(r, hf_strdup(path));
    submit(r, st->write_executor, run_adopt, on_adopted);
}

static void place(struct rewriter *r)
{
    struct hf_env *env = r->st->env;
    int err;

    r->is_busy = r->is_switching = true;
    err = r->events.place(r->events.data, r->path, r->usage.index);
    if (err == 0)
        return;
    r->is_busy = r->is_switching = false;
    if (err == HF_E_AGAIN && ++r->n_tries < PLACE_TRIES)
        env->timer_start(env, &r->timer, PLACE_RETRY_MS);
    else
        end(r, err, "the new file cannot be put in place while the node installs or repairs its state");
}

/* ---- steps --------------------------------------------------------------------------------------- */

static void run_verify(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->job_err = hf_rewrite_verify(r->path, r->st->vfs, &r->is_canceled, r->job_why, sizeof r->job_why);
}

static void on_verified(struct hf_job *job)
{
    struct rewriter *r = job->data;
    bool is_wanted = is_current(r);

    if (is_wanted && r->job_err == 0) {
        r->phase = COPYING;
    } else if (is_wanted) {
        end(r, r->job_err, r->job_why);
        if (r->job_err == HF_E_CORRUPT)
            r->events.on_mismatch(r->events.data);
    }
    commit_on_turn(r->st);
}

static void verify(struct rewriter *r)
{
    r->phase = VERIFYING;
    set_path(r, hf_rewrite_path(r->st->path));
    atomic_store(&r->is_canceled, false);
    submit(r, NULL, run_verify, on_verified);
}

static void run_step(struct hf_job *job)
{
    struct rewriter *r = job->data;

    r->next = hf_rewrite_step(r->job_rw, r->st->commits.step_rows);
}

static void take_step(struct rewriter *r)
{
    struct hf_state *st = r->st;
    const char *why;
    int err = hf_rewrite_error(r->rw, &why);

    if (r->phase == COPYING && hf_rewrite_done_bytes(r->rw) != 0)
        r->done_bytes = hf_rewrite_done_bytes(r->rw);
    switch (r->next) {
    case HF_REWRITE_STEP:
        break;
    case HF_REWRITE_COMMIT:
        r->phase = FREEING;
        st->env->timer_start(st->env, &r->timer, GARBAGE_MS);
        break;
    case HF_REWRITE_VERIFY:
        verify(r);
        break;
    case HF_REWRITE_READY:
        r->phase = PLACING;
        r->n_tries = 0;
        place(r);
        break;
    case HF_REWRITE_DONE:
    case HF_REWRITE_FAILED:
        end(r, err, err != 0 ? why : "");
        break;
    case HF_REWRITE_DAMAGED:
        end(r, err, why);
        state_fail(st, err, r->why);
        break;
    }
}

static void on_step(struct hf_job *job)
{
    struct rewriter *r = job->data;

    if (is_current(r))
        take_step(r);
    commit_on_turn(r->st);
}

static void on_timer(struct hf_timer *timer)
{
    struct rewriter *r = timer->data;

    if (r->database != r->st->database)
        return;
    if (r->phase == PLACING) {
        place(r);
    } else {
        r->phase = COPYING;
        r->st->commits.is_asked = true;
    }
    commit_on_turn(r->st);
}

uint64_t rewriter_spare_bytes(const struct hf_state *st)
{
    const struct hf_rewrite_events *events = &st->rewriter->events;

    return events->spare_bytes ? events->spare_bytes(events->data) : 0;
}

void rewriter_go_on(struct hf_state *st)
{
    struct rewriter *r = st->rewriter;

    if (r->is_busy || !r->events.place || r->database != st->database)
        return;
    if (!r->is_measured) {
        submit(r, st->write_executor, run_measure, on_measured);
        return;
    }
    if (!r->rw && (r->is_due || r->is_requested))
        begin(r);
    if (r->phase == COPYING || r->phase == REMOVING)
        submit(r, st->write_executor, run_step, on_step);
}

bool rewriter_is_at_work(const struct hf_state *st)
{
    return st->rewriter && st->rewriter->is_at_work;
}

bool rewriter_holds_writer(const struct hf_state *st)
{
    const struct rewriter *r = st->rewriter;

    return (r->is_at_work && r->job_rw) || r->is_switching || r->phase == PLACING ||
           (r->phase == COPYING && hf_rewrite_is_behind(r->rw));
}

/* The file gets its checksums once it has the level. */
bool rewriter_wants_commit(const struct hf_state *st)
{
    const struct rewriter *r = st->rewriter;

    return r->events.place && st->level >= HF_LEVEL_CHECKSUMS && r->usage.level != 0 &&
           r->usage.level < HF_LEVEL_CHECKSUMS;
}

/* ---- the seam ------------------------------------------------------------------------------------ */

void hf_state_enable_rewrite(struct hf_state *st, const struct hf_rewrite_events *events)
{
    st->rewriter->events = *events;
    plan(st->rewriter);
    st->env->post(st->env, &st->task);
}

void hf_state_set_rewrite_policy(struct hf_state *st, const struct hf_rewrite_policy *policy)
{
    struct rewriter *r = st->rewriter;

    r->policy = *policy;
    r->policy.free_bytes_min = policy->free_bytes_min ? policy->free_bytes_min : FREE_BYTES_MIN;
    r->policy.delay_ms = policy->delay_ms ? policy->delay_ms : DELAY_MS;
    plan(r);
}

/* Flushed rows and the keys of an ended lease are due at the present log time. */
bool hf_state_has_dead_rows(const struct hf_state *st, int64_t time_ms)
{
    return st->reported_due_ms != 0 && (st->reported_due_ms <= time_ms || st->reported_due_ms == st->time_ms);
}

void hf_state_rewrite(struct hf_state *st)
{
    struct rewriter *r = st->rewriter;

    HF_ASSERT(!st->is_closing);
    if (r->phase < PLACING) /* it may have copied what was deleted since */
        abandon(r);
    r->is_requested = true;
    r->serves_request = false;
    st->env->post(st->env, &st->task);
}

struct hf_rewrite_status hf_state_rewrite_status(const struct hf_state *st)
{
    static const char *const steps[] = {[IDLE] = "idle",           [FREEING] = "freeing",   [COPYING] = "copying",
                                        [VERIFYING] = "verifying", [PLACING] = "switching", [ADOPTING] = "switching",
                                        [REMOVING] = "removing"};
    const struct rewriter *r = st->rewriter;

    return (struct hf_rewrite_status){.is_requested = r->is_requested,
                                      .step = steps[r->phase],
                                      .done_bytes = r->rw ? r->done_bytes : 0,
                                      .live_bytes = r->usage.file_bytes - r->usage.free_bytes,
                                      .file_bytes = r->usage.file_bytes,
                                      .needs_bytes = hf_rewrite_needs_bytes(&r->usage),
                                      .has_checksums = r->usage.has_checksums,
                                      .err = r->err,
                                      .why = r->why};
}

void rewriter_on_disk_full(struct hf_state *st)
{
    struct rewriter *r = st->rewriter;

    if (r->rw && r->phase < PLACING)
        end(r, HF_E_NOSPC, "the disk became full during the compaction; free some space or delete keys");
}

void rewriter_leave_writer(struct hf_state *st)
{
    abandon(st->rewriter);
}

void rewriter_on_swap(struct hf_state *st, uint64_t database)
{
    struct rewriter *r = st->rewriter;

    r->database = database;
    r->usage = (struct hf_store_usage){0};
    r->is_measured = false;
    r->err = 0;
    plan(r);
}

void rewriter_stop(struct hf_state *st)
{
    struct rewriter *r = st->rewriter;

    abandon(r);
    st->env->timer_stop(st->env, &r->start_timer);
}

void rewriter_open(struct hf_state *st)
{
    struct rewriter *r = hf_calloc(1, sizeof *r);
    char *left_over = hf_rewrite_path(st->path);
    int err = st->env->fs->unlink(st->env->fs, left_over);

    if (err != 0 && err != HF_E_NOENT)
        HF_LOG_WARN("state", "cannot delete an unfinished database", "file=%s error=\"%s\"", left_over,
                    hf_strerror(err));
    hf_free(left_over);
    st->rewriter = r;
    r->st = st;
    r->verifier.name = "hf-rewrite";
    r->timer = (struct hf_timer){.data = r, .cb = on_timer};
    r->start_timer = (struct hf_timer){.data = r, .cb = on_start_timer};
    r->retry_ms = RETRY_MS;
    r->rewrites = hf_stats_counter(st->registry, "store_rewrites_total", NULL, "Rewrites of the state database");
    r->failures =
        hf_stats_counter(st->registry, "store_rewrite_failures_total", NULL, "Rewrites that were refused or failed");
    r->checksums = hf_stats_gauge(st->registry, "store_checksums", NULL, "1 if the database has page checksums");
    hf_state_set_rewrite_policy(st, &(struct hf_rewrite_policy){.is_automatic = true});
    rewriter_measure(r, st->commits.writer);
    take_usage(r, &r->measured);
}

bool rewriter_close(struct hf_state *st)
{
    struct rewriter *r = st->rewriter;
    bool is_switching;

    hf_worker_close(&r->verifier);
    is_switching = r->is_switching;
    hf_free(r->path);
    hf_free(r);
    st->rewriter = NULL;
    return !is_switching;
}
