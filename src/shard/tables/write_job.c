/* write_job.c: the thread hf-sql. */
#include "tables/write_job.h"

#include "base/util.h"
#include "engine/patch.h"
#include "script/script.h"
#include "store/realm_pages.h"
#include "tables/call_stats.h"
#include "tables/nested.h"
#include "tables/summaries.h"

#include <inttypes.h>
#include <stdio.h>

#define DELETION_PAGES 4096u /* besides twice MAXBYTES */

#define ERR_TOO_MANY_OPEN                                                                                              \
    "OVERLOADED the request was not executed and its transaction was rolled back: too many transactions are open in "  \
    "other SQL databases, or they use too much of sql-total-memory"

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    struct hf_write_job *job = data;
    int rc = hf_pages_read(job->snapshot, number, out);

    atomic_fetch_add_explicit(&job->pulse, 1, memory_order_relaxed);
    /* Other errors concern only the statement. After these, the request is repeated on a usable state. The snapshot
     * becomes too old when large changes of earlier requests are applied during the job. */
    if (rc == HF_E_CORRUPT || rc == HF_E_CANCELED || rc == HF_E_LIMIT)
        job->running->result.error = rc == HF_E_LIMIT ? HF_E_CANCELED : rc;
    return rc;
}

static bool should_stop(void *data)
{
    struct hf_write_job *job = data;

    atomic_fetch_add_explicit(&job->pulse, 1, memory_order_relaxed);
    return atomic_load_explicit(&job->is_canceled, memory_order_relaxed) ||
           atomic_load_explicit(&job->running->is_canceled, memory_order_relaxed);
}

/* A verification outlasts its request, because the next one would have to begin it again. */
static bool should_stop_verifying(void *data)
{
    struct hf_write_job *job = data;

    atomic_fetch_add_explicit(&job->pulse, 1, memory_order_relaxed);
    return atomic_load_explicit(&job->is_canceled, memory_order_relaxed);
}

/* Returns true if the engine has a change to take. */
static bool verify_indexes(struct hf_write_job *job, const struct hf_engine_caller *caller)
{
    struct hf_engine_caller patient = *caller;
    enum hf_engine_verification outcome;

    patient.should_stop = should_stop_verifying;
    outcome = hf_engine_verify_indexes(job->engine, &patient);
    if (outcome != HF_ENGINE_NOTHING_DUE)
        job->verified_change = hf_engine_mark(job->engine) + 1;
    return outcome == HF_ENGINE_CHANGED;
}

static bool has_left_transaction(struct hf_results results)
{
    struct hf_step_result step;

    while (hf_result_next(&results.steps, &step))
        if (step.status == HF_STEP_OK && (step.flags & HF_RESULT_AUTOCOMMIT))
            return true;
    return false;
}

/* `rc` is the engine's result. */
static bool note_change(struct hf_write_result *result, int rc, const struct hf_engine_change *change)
{
    if (rc != 0) {
        result->error = result->error != 0 ? result->error : rc; /* read_page has decided */
        return false;
    }
    result->number = change->number;
    result->before = change->pages.before;
    result->sum = change->pages.after.sum;
    return true;
}

static bool take_change(struct hf_write_job *job, struct hf_engine_change *change)
{
    struct hf_write_result *result = &job->running->result;

    return result->error == 0 && note_change(result, hf_engine_take(job->engine, change), change);
}

static void run_vacuum_step(struct hf_write_job *job)
{
    struct hf_write_request *request = job->running;
    struct hf_write_result *result = &request->result;
    enum hf_engine_progress progress;
    struct hf_engine_change change;
    int rc = hf_engine_vacuum(job->engine, &change, &progress);

    if (rc == HF_E_INVALID) {
        hf_reply_error(
            &result->reply,
            "SQLITE_CORRUPT VACUUM has stopped, because the database is malformed; run PRAGMA integrity_check");
        result->is_refused = true;
    } else if (note_change(result, rc, &change)) {
        result->is_barrier = true;
        result->needs_vacuum = progress != HF_ENGINE_FINISHED;
        result->is_lagging = progress == HF_ENGINE_LAGGING;
        hf_sql_plan_commit(&result->plan, &(struct hf_sql_commit){.sender = request->sender,
                                                                  .summary = hf_slice_str("VACUUM"),
                                                                  .change = change.pages});
    }
}

static bool is_one_statement(struct hf_pipeline pipeline)
{
    struct hf_step step;
    uint32_t n = 0;

    while (hf_step_next(&pipeline.steps, &step))
        n += step.kind == HF_STEP_EXECUTE ? 1 : step.kind == HF_STEP_SEQUENCE ? 2 : 0;
    return n == 1;
}

static void run_nested(struct hf_write_job *job, const struct hf_engine_caller *caller)
{
    struct hf_write_request *request = job->running;
    struct hf_write_result *result = &request->result;
    struct hf_engine_change none;
    struct nested_result nested;
    int rc;

    result->plan.op = request->op;
    hf_buf_put(&result->plan.payload, request->payload.data, request->payload.len);
    rc = nested_run(job->engine, caller, &request->sender, &result->plan, &nested);
    result->is_conditional = true;
    result->may_have_debts = nested.may_have_debts;
    result->is_barrier = nested.is_barrier;
    result->is_refused = result->plan.refusal.buf.len != 0;
    if (result->is_refused)
        hf_buf_move(&result->reply.buf, &result->plan.refusal.buf);
    else if (rc != 0)
        result->error = result->error != 0 ? result->error : rc;
    else if (take_change(job, &none))
        result->grows = nested.grows;
}

static void plan_change(struct hf_write_job *job)
{
    struct hf_write_request *request = job->running;
    struct hf_write_result *result = &request->result;
    struct hf_engine_change change;
    struct hf_buf scratch = {0};
    struct hf_slice summary;

    if (!take_change(job, &change))
        return;
    result->has_call = hf_pages_sum_eq(result->before, result->sum) && summary_has_call(change.summary);
    /* One step may commit and begin again, which its result does not show. */
    result->is_private &= hf_pages_sum_eq(result->before, result->sum) && change.commands.len == 0 && !result->has_call;
    if (result->is_private)
        return;
    result->is_conditional = change.commands.len != 0;
    result->may_have_debts = hf_sql_commands_may_have_debts(change.commands);
    result->grows = change.pages.after.n_pages > change.n_pages_before || hf_sql_commands_may_grow(change.commands);
    result->n_ahead = change.n_reused + change.n_ahead;
    result->changes_schema = change.changes_schema;
    result->n_reused = change.n_reused;
    result->first_ahead = change.n_pages_before + 1;
    result->is_barrier |= result->n_ahead != 0;
    change.pages.ahead_id = change.n_ahead != 0 ? request->ahead_id : 0;
    summary = change.summary;
    if (summary.len == 0) {
        summary_of_request(request->pipeline, &scratch);
        summary = hf_buf_slice(&scratch);
    }
    hf_sql_plan_commit(&result->plan, &(struct hf_sql_commit){request->sender, summary, change.pages, change.commands});
    hf_buf_free(&scratch);
}

/* The rebuilt indexes are a change of their own, since the request may be undone or unable to send pages ahead. */
static void postpone(struct hf_write_job *job)
{
    job->running->result.is_postponed = job->running->result.is_barrier = true;
    plan_change(job);
}

/* Even a request that changes nothing gets a plan, because it has seen the overlay of a node that may have been
 * deposed. Only within an open transaction has that been settled, by the request that began it (confirm.c). */
static void run_pipeline(struct hf_write_job *job, const struct hf_engine_caller *caller, struct hf_buf *bytes)
{
    struct hf_write_request *request = job->running;
    struct hf_write_result *result = &request->result;
    struct hf_pipeline pipeline;
    struct hf_results results;
    const char *fault = hf_pipeline_parse(request->pipeline, &pipeline);

    if (fault) {
        hf_reply_errorf(&result->reply, "ERR invalid SQL request: %s", fault);
        result->is_refused = true;
        return;
    }
    if (request->sender.database.name.len != 0 && pipeline.file != request->sender.database.file &&
        pipeline.file != HF_PAGES_NO_FILE)
        pipeline.reads.len = 0; /* a deferred transaction does not continue in a new database (R166) */
    bytes->len = 0;
    (void)hf_engine_run(job->engine, &pipeline, caller, bytes);
    if (!hf_sql_meets(request->demand, hf_buf_slice(bytes), &result->reply)) {
        hf_engine_discard(job->engine);
        plan_change(job);
        return;
    }
    result->stays_open = hf_engine_in_transaction(job->engine);
    result->is_read_only = hf_engine_has_movable_snapshot(job->engine);
    result->is_deferrable = result->is_read_only || hf_engine_deferral(job->engine) != HF_ENGINE_NOT_DEFERRABLE;
    result->has_conflict = hf_engine_has_conflict(job->engine);
    result->needs_vacuum = hf_engine_wants_vacuum(job->engine);
    result->has_other_statements = result->needs_vacuum && !is_one_statement(pipeline);
    if (result->stays_open && result->needs_vacuum)
        hf_reply_error(&result->reply, "SQLITE_ERROR the request was not executed: it contains VACUUM, so it must not "
                                       "leave a transaction open");
    else if (result->stays_open && !request->may_stay_open)
        hf_reply_error(&result->reply, ERR_TOO_MANY_OPEN);
    else if (result->stays_open && (fault = hf_results_parse(hf_buf_slice(bytes), &results)) != NULL)
        hf_reply_errorf(&result->reply, "SQLITE_INTERNAL the request was not executed: %s", fault);
    if (result->reply.buf.len != 0) {
        result->is_refused = true;
        result->stays_open = false;
        return;
    }
    if (result->stays_open) {
        result->is_private = request->continues && !has_left_transaction(results);
        results.stream.node = job->node_id;
        results.stream.id = request->id;
        results.stream.turn = request->turn;
        hf_results_set_stream(bytes->data, &results.stream);
    }
    hf_sql_reply(request->command, hf_buf_slice(bytes), job->limits.reply_bytes, &result->reply);
    (void)verify_indexes(job, caller); /* the request may have repaired a fault */
    plan_change(job);
}

static void refuse_pages(struct hf_write_result *result, const struct hf_patch_result *patch)
{
    hf_reply_error(&result->reply, patch->is_stale ? HF_ERR_LOCK_LOST : patch->error);
    result->is_refused = true;
}

static void write_pages(struct hf_write_job *job, const struct hf_engine_caller *caller)
{
    const struct hf_sql_pages_request *args = &job->running->pages->args;
    struct hf_write_result *result = &job->running->result;
    struct hf_patch_result patch = {0};

    if (!job->running->may_stay_open) {
        hf_reply_error(&result->reply, ERR_TOO_MANY_OPEN);
        result->is_refused = true;
    } else if (hf_engine_patch(job->engine, caller, args->version.state, args->diffs, &patch)) {
        hf_reply_ok(&result->reply);
        result->stays_open = result->is_private = true;
    } else {
        refuse_pages(result, &patch);
    }
}

static void commit_pages(struct hf_write_job *job, const struct hf_engine_caller *caller)
{
    const struct hf_page_write *p = job->running->pages;
    struct hf_write_result *result = &job->running->result;
    struct hf_patch_commit commit = {.base = p->args.version.state,
                                     .n_pages = p->args.n_pages,
                                     .n_parts = p->args.n_parts,
                                     .diffs = p->args.diffs,
                                     .commands = p->args.commands};
    struct hf_patch_result patch = {0};

    if (!hf_engine_commit_patch(job->engine, caller, &commit, &patch)) {
        refuse_pages(result, &patch);
        return;
    }
    result->needs_vacuum = result->has_other_statements = patch.needs_vacuum;
    plan_change(job);
    if (result->error == 0)
        hf_sql_plan_once(&result->plan, &p->ticket,
                         (patch.is_exact ? HF_SQL_IS_EXACT : 0) | (result->changes_schema ? HF_SQL_CHANGES_SCHEMA : 0));
}

static void run_pages(struct hf_write_job *job, const struct hf_engine_caller *caller)
{
    if (job->running->pages->args.kind == HF_SQL_PAGES_WRITE)
        write_pages(job, caller);
    else
        commit_pages(job, caller);
}

/* Applies the database's own limit or that of its tenant, and what the other databases leave of sql-max-bytes. Returns
 * true if the own limit is the lower one. A deletion may exceed it only so far, because its triggers can insert any
 * amount of data. */
static bool limit_size(const struct hf_write_job *job, struct hf_engine_caller *caller)
{
    const struct hf_pages_snapshot *snapshot = job->snapshot;
    struct hf_sql_allowance limit = job->allowance.max_bytes != 0
                                        ? job->allowance
                                        : (struct hf_sql_allowance){snapshot->max_bytes, snapshot->max_bytes};
    uint64_t total = job->room.pages_max, own = limit.page_bytes / HF_PAGE_SIZE;

    if (total != 0)
        caller->pages_max = total > snapshot->other_pages ? (uint32_t)(total - snapshot->other_pages) : HF_SQL_NO_ROOM;
    if (limit.max_bytes == 0 || own >= UINT32_MAX / 4)
        return false;
    caller->pages_cap = (uint32_t)hf_min_u64(2 * (limit.max_bytes / HF_PAGE_SIZE) + DELETION_PAGES, UINT32_MAX);
    own = own != 0 ? own : HF_SQL_NO_ROOM;
    if (job->is_disk_full || (total != 0 && caller->pages_max < own))
        return false;
    caller->pages_max = (uint32_t)own;
    return true;
}

struct hf_page_room hf_write_job_page_room(const struct hf_write_job *job)
{
    struct hf_engine_caller caller = {.is_disk_full = job->is_disk_full};
    uint64_t cap;

    (void)limit_size(job, &caller);
    cap = hf_engine_pages_cap(&caller);
    cap = cap >= UINT32_MAX ? 0 : cap != 0 ? cap : HF_SQL_NO_ROOM;
    return (struct hf_page_room){caller.pages_max != 0 && caller.pages_max < cap ? caller.pages_max : (uint32_t)cap,
                                 (uint32_t)cap};
}

static void describe_limit(const struct hf_write_job *job, struct hf_engine_caller *caller, char *text, size_t size)
{
    if (job->allowance.max_bytes != 0) {
        caller->no_space_code = "NOSPACE";
        snprintf(text, size, HF_SQL_TENANT_IS_FULL);
        return;
    }
    snprintf(text, size,
             "the database cannot grow beyond its MAXBYTES (%" PRIu64 "): delete rows or drop a table, or have the "
             "limit raised",
             job->snapshot->max_bytes);
}

static bool put_command(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error)
{
    const struct hf_write_job *job = data;

    return hf_sql_put_command(job->level, words, n, out, error);
}

static void on_statement(void *data, const struct hf_engine_statement *statement, uint64_t elapsed_ns, uint64_t rows,
                         bool has_failed)
{
    const struct hf_write_job *job = data;

    hf_call_stats_note_statement(&job->running->result.calls, statement, elapsed_ns, rows, has_failed);
}

static void on_call(void *data, struct hf_slice function, enum hf_call_outcome outcome, uint64_t elapsed_us)
{
    const struct hf_write_job *job = data;

    hf_call_stats_note(&job->running->result.calls, function, outcome, elapsed_us);
}

static bool continues_in_engine(const struct hf_write_request *request)
{
    return request->continues && (request->pages == NULL || !request->pages->is_first);
}

void hf_write_job_run(struct hf_write_job *job)
{
    struct hf_engine_caller caller = {.limits = job->limits,
                                      .wall_ms = job->wall_ms,
                                      .is_disk_full = job->is_disk_full,
                                      .checks_indexes = true,
                                      .records_indexes = true,
                                      .notes_schema = true,
                                      .has_number_level = job->level >= HF_LEVEL_NUMBERS,
                                      .voters = job->voters,
                                      .should_stop = should_stop,
                                      .command = put_command,
                                      .on_call = on_call,
                                      .on_statement = on_statement,
                                      .interpret = job->level >= HF_LEVEL_FUNCTIONS ? hf_script_interpret : NULL,
                                      .data = job};
    uint64_t held_bytes = 0, start_ns = job->env->boot_ns(job->env);
    uint64_t turn_end_ns = start_ns + HF_WRITE_TURN_MS * 1000000;
    struct hf_buf results = {0};
    bool goes_on = true;
    char own_limit[192] = "";

    /* The entry that rebuilt an index may have been lost, or another leader may have written since (R431). */
    if (job->term != job->verified_term || (job->resets && job->applied < job->verified_change)) {
        hf_engine_forget_indexes(job->engine);
        job->verified_term = job->term;
    }
    if (job->resets)
        hf_engine_reset(job->engine);
    else if (job->n == 0 || !continues_in_engine(job->requests[0]))
        hf_engine_rollback(job->engine);
    if (!job->has_vacuum)
        hf_engine_end_vacuum(job->engine);
    if (job->snapshot)
        hf_engine_use(job->engine,
                      &(struct hf_engine_source){read_page, job, job->snapshot->state, job->snapshot->epoch},
                      job->applied);
    caller.has_rebuild_level = job->level >= HF_LEVEL_REBUILDS;
    caller.has_recursive_triggers = job->snapshot && (job->snapshot->options & HF_PAGES_RECURSIVE_TRIGGERS);
    if (job->snapshot && limit_size(job, &caller))
        describe_limit(job, &caller, own_limit, sizeof own_limit);
    for (uint32_t i = 0; i < job->n && goes_on && !atomic_load(&job->is_canceled); i++) {
        struct hf_write_request *request = job->running = job->requests[i];
        struct hf_write_result *result = &request->result;
        uint64_t end_ns;

        caller.request = request;
        caller.rights = request->rights;
        caller.user = job->last_user = request->user;
        caller.user_name = request->sender.user.len != 0 ? request->sender.user : hf_slice_str("default");
        caller.database =
            hf_realm_of_database(request->sender.database.name) == 0 ? request->sender.database.name : hf_slice_str("");
        caller.may_check = request->may_check;
        caller.migration = request->migration;
        caller.timeout = request->timeout;
        caller.no_space = *own_limit                 ? own_limit
                          : job->room.pages_max != 0 ? job->room.text[request->may_see_all]
                                                     : NULL;
        if (request->is_vacuuming)
            run_vacuum_step(job);
        else if (request->pages != NULL)
            run_pages(job, &caller);
        else if (verify_indexes(job, &caller))
            postpone(job);
        else if (request->is_nested)
            run_nested(job, &caller);
        else
            run_pipeline(job, &caller, &results);
        hf_engine_take_schemas(job->engine, &result->schemas);
        result->is_unreadable =
            !request->is_vacuuming && hf_engine_is_unreadable(job->engine) && request->pages == NULL;
        end_ns = job->env->boot_ns(job->env);
        result->duration_ns = end_ns - start_ns;
        start_ns = end_ns;
        result->pragma = hf_engine_take_pragma(job->engine);
        result->is_barrier |= result->pragma == HF_ENGINE_PRAGMA_OFF ||
                              (result->pragma == HF_ENGINE_PRAGMA_ON && caller.migration == HF_ENGINE_MIGRATES);
        job->conditionals_max -= result->is_conditional;
        held_bytes += result->plan.payload.len + result->reply.buf.len;
        goes_on = result->error == 0 && !result->is_refused && !result->is_barrier && !result->stays_open &&
                  job->conditionals_max != 0 && end_ns < turn_end_ns && held_bytes < HF_WRITE_HELD_BYTES &&
                  hf_engine_overlay_bytes(job->engine) < HF_WRITE_HELD_BYTES;
        atomic_store_explicit(&job->n_finished, i + 1, memory_order_release);
    }
    if (job->shrinks)
        hf_engine_shrink(job->engine);
    hf_engine_trim(job->engine);
    job->overlay_bytes = job->n == 0 ? 0 : hf_engine_overlay_bytes(job->engine);
    hf_buf_free(&results);
}
