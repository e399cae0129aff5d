/* read_job.c: runs queries on a reader's thread. See read_job.h. */
#include "tables/read_job.h"

#include "script/script.h"
#include "sql/realm.h"
#include "sql/sql.h"
#include "tables/call_stats.h"

/* After this much time or output a job returns, so that its replies are delivered and other lanes get their turn. */
#define JOB_NS    2000000u
#define JOB_BYTES (1u << 20)
/* The engine polls about every 20 microseconds of work. A query with far fewer polls was probably preempted, so it gets
 * a multiple of its budget. */
#define NS_PER_POLL_MAX  250000u
#define PREEMPTED_FACTOR 10u

static int note_error(struct hf_read_job *job, int rc)
{
    job->has_page_failed |= rc != 0 && rc != HF_E_LIMIT;
    job->has_found_damage |= rc == HF_E_CORRUPT;
    return rc;
}

static int read_page(void *data, uint32_t page, uint8_t *out)
{
    struct hf_read_job *job = data;

    return note_error(job, hf_pages_read(job->snapshot, page, out));
}

static int read_continued_page(void *data, uint32_t page, uint8_t *out)
{
    struct hf_read_job *job = data;

    return note_error(job, hf_pages_read(job->continued, page, out));
}

static struct hf_engine_source source_of(struct hf_read_job *job, const struct hf_pages_snapshot *snapshot)
{
    return (struct hf_engine_source){snapshot == job->snapshot ? read_page : read_continued_page, job, snapshot->state,
                                     snapshot->epoch};
}

static bool is_over_budget(struct hf_read_job *job)
{
    bool has_worked = ++job->n_polls > job->budget_ns / NS_PER_POLL_MAX;

    return job->budget_ns != 0 && job->n_polls > 1 &&
           job->env->boot_ns(job->env) - job->start_ns >= job->budget_ns * (has_worked ? 1 : PREEMPTED_FACTOR);
}

/* The engine calls it before each statement too. */
static bool should_stop(void *data)
{
    struct hf_read_job *job = data;

    if (job->continued != NULL && hf_engine_in_transaction(job->engine))
        job->has_entered_continued = true;
    else
        job->has_left_continued |= job->has_entered_continued;
    return is_over_budget(job) || atomic_load_explicit(&job->must_yield, memory_order_relaxed) ||
           atomic_load_explicit(job->running->is_canceled, memory_order_relaxed);
}

static void on_statement(void *data, const struct hf_engine_statement *statement, uint64_t elapsed_ns, uint64_t rows,
                         bool has_failed)
{
    const struct hf_read_job *job = data;

    hf_call_stats_note_statement(&job->running->calls, statement, elapsed_ns, rows, has_failed);
}

static void on_call(void *data, struct hf_slice function, enum hf_call_outcome outcome, uint64_t elapsed_us)
{
    const struct hf_read_job *job = data;

    hf_call_stats_note(&job->running->calls, function, outcome, elapsed_us);
}

/* The node of a client that has reached the leader as HF_SQL_OPEN_WRITE must continue to forward its requests. */
static void name_transaction(struct hf_read_job *job, const struct hf_pipeline *pipeline, struct hf_buf *bytes)
{
    struct hf_results results;

    if (hf_results_parse(hf_buf_slice(bytes), &results) != NULL)
        return;
    if (hf_engine_deferral(job->engine) == HF_ENGINE_HAS_NOT_READ)
        job->turn |= HF_SQL_TURN_UNREAD;
    if (pipeline->stream.transaction == HF_SQL_OPEN_WRITE)
        results.stream.transaction = HF_SQL_OPEN_WRITE;
    results.stream.node = job->node;
    results.stream.id = job->id;
    results.stream.turn = job->turn;
    hf_results_set_stream(bytes->data, &results.stream);
}

static void add_reads(const struct hf_read_job *job, const struct hf_pipeline *pipeline, struct hf_query *q)
{
    struct hf_buf reads = {0};

    if (job->continued != NULL && job->is_deferred &&
        hf_engine_save_reads(job->engine, job->continued->state.sum, &reads))
        hf_pipeline_put_resumed(&q->resumed, pipeline, hf_buf_slice(&reads), job->continued->file);
    hf_buf_free(&reads);
}

static enum hf_query_end run_query(struct hf_read_job *job, struct hf_query *q, struct hf_buf *scratch,
                                   struct hf_buf *results)
{
    const struct hf_engine_source latest = source_of(job, job->snapshot);
    const struct hf_engine_caller caller = {.limits = job->limits,
                                            .rights = q->rights,
                                            .user = q->user,
                                            .wall_ms = job->wall_ms,
                                            .start_ns = job->start_ns,
                                            .timeout = job->timeout,
                                            .may_check = q->may_check,
                                            .has_number_level = job->level >= HF_LEVEL_NUMBERS,
                                            .checks_indexes = true,
                                            .has_rebuild_level = job->level >= HF_LEVEL_REBUILDS,
                                            .has_recursive_triggers =
                                                job->snapshot->options & HF_PAGES_RECURSIVE_TRIGGERS,
                                            .after_transaction = job->continued ? &latest : NULL,
                                            .should_stop = should_stop,
                                            .on_call = on_call,
                                            .on_statement = on_statement,
                                            .request = q->req,
                                            .interpret = job->level >= HF_LEVEL_FUNCTIONS ? hf_script_interpret : NULL,
                                            .user_name = q->user_name,
                                            .data = job};
    struct hf_pipeline pipeline;
    struct hf_slice request;
    const char *fault;
    bool is_unreadable;

    scratch->len = results->len = 0;
    if (!hf_sql_request(&q->req->args, scratch, &request, &q->reply))
        return HF_QUERY_DONE;
    fault = hf_pipeline_parse(request, &pipeline);
    if (fault != NULL) {
        hf_reply_errorf(&q->reply, "ERR invalid SQL request: %s", fault);
        return HF_QUERY_DONE;
    }
    pipeline.reads = job->continued != NULL ? job->reads : hf_slice(NULL, 0);
    job->running = q;
    job->n_polls = 0;
    job->has_page_failed = false;
    switch (hf_engine_run(job->engine, &pipeline, &caller, results)) {
    case HF_ENGINE_DONE:
        break;
    case HF_ENGINE_STOPPED:
        hf_engine_rollback(job->engine);
        return HF_QUERY_STOPPED;
    case HF_ENGINE_NEEDS_WRITER:
        add_reads(job, &pipeline, q);
        return HF_QUERY_NEEDS_WRITER;
    case HF_ENGINE_UNREADABLE:
        hf_reply_error(&q->reply, "ERR the SQLite of this node cannot read the schema");
        return HF_QUERY_UNREADABLE;
    }
    is_unreadable = job->has_page_failed && job->continued == NULL;
    if (is_unreadable)
        hf_engine_rollback(job->engine);
    if (hf_engine_in_transaction(job->engine)) {
        name_transaction(job, &pipeline, results);
        job->opener = q;
    }
    hf_sql_reply(q->req->command, hf_buf_slice(results), job->limits.reply_bytes, &q->reply);
    return is_unreadable ? HF_QUERY_UNREADABLE : HF_QUERY_DONE;
}

static void run_queries(struct hf_read_job *job)
{
    struct hf_engine_source source = source_of(job, job->continued ? job->continued : job->snapshot);
    uint64_t now_ns = job->env->boot_ns(job->env), end_ns = now_ns + JOB_NS;
    struct hf_buf scratch = {0}, results = {0};
    const void *skipped = NULL;
    size_t bytes = 0;

    if (job->continued == NULL || job->reads.len != 0)
        hf_engine_rollback(job->engine); /* a transaction that has timed out */
    hf_engine_use(job->engine, &source, 0);
    for (uint32_t i = 0; i < job->n && now_ns < end_ns && bytes < JOB_BYTES && job->opener == NULL; i++) {
        struct hf_query *q = &job->queries[i];

        if (q->owner == skipped)
            continue;
        job->start_ns = now_ns;
        q->end = run_query(job, q, &scratch, &results);
        if (hf_engine_take_leader_preference(job->engine) && q->end == HF_QUERY_DONE && job->continued == NULL &&
            job->opener == NULL)
            q->end = HF_QUERY_UNREADABLE;
        q->pragma = hf_engine_take_pragma(job->engine);
        if (q->end != HF_QUERY_DONE || q->pragma != HF_ENGINE_NO_PRAGMA) /* the loop may pass it to the writer */
            skipped = q->owner;
        now_ns = job->env->boot_ns(job->env);
        q->duration_ns = now_ns - job->start_ns;
        bytes += q->reply.buf.len;
    }
    if (job->shrinks && job->opener != NULL)
        hf_engine_shrink(job->engine);
    hf_buf_free(&scratch);
    hf_buf_free(&results);
}

/* The catalog may be on the disk, so the loop cannot do this. */
static int open_database(struct hf_read_job *job)
{
    struct hf_pages_snapshot *snapshot = NULL;
    int rc = hf_sql_open(job->pages, job->realm, job->database, &snapshot);

    if (rc == HF_E_NOENT) /* for the index of the reply */
        snapshot = hf_pages_snapshot(job->pages);
    if (snapshot != NULL) {
        hf_pages_release(job->snapshot);
        job->snapshot = snapshot;
    }
    if (rc == 0 && job->continued != NULL && job->continued->file != job->snapshot->file &&
        job->continued->file != HF_PAGES_NO_FILE)
        job->continued = NULL; /* its database was dropped, so the engine reports the stream as aborted */
    return note_error(job, rc);
}

void hf_read_job_run(struct hf_read_job *job)
{
    int rc =
        job->realm == 0 && hf_slice_eq(job->database, hf_slice_str(HF_SQL_DEFAULT_DATABASE)) ? 0 : open_database(job);

    if (job->continued != NULL && job->is_unread) {
        job->continued = job->snapshot;
        job->has_left_continued = true;
    }
    if (rc == 0)
        run_queries(job);
    for (struct hf_query *q = job->queries; rc != 0 && q < job->queries + job->n; q++) {
        if (rc == HF_E_NOENT)
            hf_sql_reply_no_database(&q->reply, job->database);
        else
            hf_reply_errorf(&q->reply, "SQLITE_IOERR %s", hf_pages_strerror(rc));
        q->end = rc == HF_E_NOENT ? HF_QUERY_DONE : HF_QUERY_UNREADABLE;
    }
}
