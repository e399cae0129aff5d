/* writer.c: the queue of writes to one SQL database on the leader, and their way through the log.
 *
 * Users take turns, and the requests of each run in the order of their arrival, in jobs on a thread hf-sql. Each runs
 * on the applied pages and the overlay, which has the changes of earlier requests, and becomes one command. The next
 * request does not wait for its commit. The client is answered when the command is applied, so a request happens as a
 * whole or not at all.
 *
 * A command names the sum of the pages on which it was built, and misses if they are different. After a command that
 * did not change the pages as planned, all later ones miss. The writer then waits for their fates, drops the overlay
 * and runs them again: the rewind. None of them was answered.
 *
 * The window limits the unapplied conditional writes, and so the work that a decline wastes. It shrinks by half of the
 * writes that were wasted, and grows with those that are applied. At any rate of declines, the conditional writes that
 * run again are therefore about half as many as those that are applied, or fewer.
 *
 * A request with VACUUM is not answered when it is applied. It returns to the queue, once for each step of the work.
 *
 * As in dispatch, callbacks record what has happened, and one task takes the next steps. */
#include "tables/writer.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/ops.h"
#include "dispatch/delay.h"
#include "dispatch/meter.h"
#include "tables/call_stats.h"
#include "tables/marks.h"
#include "tables/migrations.h"
#include "tables/nested.h"

#include <inttypes.h>

/* While there is work: how often time limits are checked, and the finished requests of a long job are collected. */
#define POLL_MS 5u
/* The same while the writer only waits for its client or for a thread, as a thousand of them may. */
#define SLOW_POLL_MS 100u
/* With this size in all queues, a request that is not the first of its queue fails with OVERLOADED. Lanes and links
 * usually stop reading long before. */
#define QUEUE_BYTES_MAX (UINT64_C(1) << 30)
/* While the results of all unanswered requests have this size, each writer runs one job at a time. */
#define ALL_HELD_BYTES (2 * HF_WRITE_HELD_BYTES)
/* A window of this size does not limit the writes. */
#define WINDOW_MAX 1024u
/* The window grows by one after this many conditional writes are applied. */
#define WINDOW_GROWTH_WRITES 4u
/* After this time, a request is interrupted if its client has gone, or if a disk has become full. */
#define LONG_MS 100u
/* The thread counts as hung if it makes no progress for sql-statement-timeout and this time. */
#define HUNG_MS 5000u

#define NO_DISK "a disk of the cluster is nearly full, so the database cannot grow"

static struct hf_write *write_of(struct hf_write_request *request)
{
    return HF_CONTAINER_OF(request, struct hf_write, request);
}

static uint64_t user_era(const struct hf_write *w)
{
    return w->req->user ? w->req->user->changed : 0;
}

void hf_sql_writer_wake(struct hf_sql_writer *s)
{
    if (!s->all->is_stopped)
        s->all->parts.env->post(s->all->parts.env, &s->step_task);
}

/* ---- the list ----------------------------------------------------------------------------------------- */

static struct hf_write *first_write(const struct hf_sql_writer *s)
{
    return HF_LIST_FIRST(struct hf_write, &s->writes, in_writes);
}

static struct hf_write *next_write(const struct hf_write *w)
{
    return HF_LIST_NEXT(struct hf_write, w, in_writes);
}

/* Inserts a waiting write before another one, or at the end. */
static void insert(struct hf_sql_writer *s, struct hf_write *w, struct hf_write *before)
{
    hf_list_insert_after(&s->writes, before ? before->in_writes.prev : s->writes.last, &w->in_writes);
    if (s->waiting == before)
        s->waiting = w;
    if (s->unproposed == before)
        s->unproposed = w;
    s->n_writes++;
    s->all->queued_bytes += w->request.payload.len;
    hf_gauge_add(s->all->queue_gauge, 1);
}

static void drop_result(struct hf_sql_writer *s, struct hf_write *w)
{
    if (s->all->checked == w)
        s->all->checked = NULL;
    s->n_conditional -= w->is_in_window;
    w->is_in_window = false;
    s->held_bytes -= w->held_bytes;
    s->all->held_bytes -= w->held_bytes;
    w->held_bytes = 0;
    hf_plan_free(&w->request.result.plan);
    hf_reply_free(&w->request.result.reply);
    hf_buf_free(&w->request.result.schemas);
    hf_call_stats_return(s->all->call_stats, &w->request.result.calls);
    w->request.result = (struct hf_write_result){0};
}

static void take_out(struct hf_sql_writer *s, struct hf_write *w)
{
    if (s->waiting == w)
        s->waiting = next_write(w);
    if (s->unproposed == w)
        s->unproposed = next_write(w);
    hf_list_remove(&s->writes, &w->in_writes);
    s->n_writes--;
    s->all->queued_bytes -= w->request.payload.len;
    hf_gauge_add(s->all->queue_gauge, -1);
    drop_result(s, w);
}

static void discard(struct hf_sql_writer *s, struct hf_write *w)
{
    take_out(s, w);
    s->n_vacuuming -= w->request.is_vacuuming;
    s->needs_tidying |= w->request.is_vacuuming;
    if (w->request.pages != NULL) {
        s->n_page_writes--;
        hf_free(w->request.pages);
    }
    hf_reply_free(&w->reply);
    hf_buf_free(&w->request.payload);
    hf_free(w);
}

/* Moves the waiting writes of other users before those of the last one. The writes of a lane keep their order,
 * because those in flight have one user (R401). */
static void pass_turn(struct hf_sql_writer *s)
{
    struct hf_write *first = s->waiting;

    while (first != NULL && (first->request.user != s->last_user || first->request.is_vacuuming))
        first = next_write(first);
    for (struct hf_write *w = first, *next; w != NULL; w = next) {
        next = next_write(w);
        if (w->request.user == s->last_user)
            continue;
        w->has_overtaken = true;
        take_out(s, w);
        insert(s, w, first);
    }
}

/* ---- the end of a write ------------------------------------------------------------------------------- */

/* The statements of the write will not run again. */
static void count_calls(const struct hf_sql_writer *s, const struct hf_write *w, bool has_failed)
{
    struct hf_env *env = s->all->parts.env;

    if (w->request.result.calls.len != 0)
        hf_call_stats_count(s->all->call_stats,
                            &(struct hf_call_database){s->realm.id, s->shown, w->request.sender.database.file, 0},
                            w->req, hf_buf_slice(&w->request.result.calls), env->boot_ns(env), has_failed);
}

void hf_sql_writer_answer(struct hf_sql_writer *s, struct hf_write *w, uint64_t index)
{
    count_calls(s, w, hf_reply_first_tag(hf_dispatch_reply(w->req)) == HF_REPLY_ERROR);
    hf_open_on_answered(s, w);
    hf_dispatch_end_sql(w->req, HF_FATE_APPLIED, index);
    discard(s, w);
}

static void take_reply(struct hf_write *w)
{
    w->req->reply = w->request.result.reply;
    w->request.result.reply = (struct hf_reply){0};
}

/* Any other error would mean that the whole request has had no effect. */
static void end_partly_applied(struct hf_write *w)
{
    hf_reply_free(&w->req->reply);
    w->req->outcome = HF_OUTCOME_UNKNOWN;
    if (w->request.pages != NULL)
        hf_reply_error(&w->req->reply, "UNKNOWN the release of unused pages did not finish; repeat the commit");
    else
        hf_reply_error(&w->req->reply,
                       "UNKNOWN the other statements of the request were run, but their results are lost "
                       "because VACUUM did not finish; send VACUUM alone to continue");
    hf_dispatch_fail_sql(w->req, HF_CAUSE_NONE);
}

static void reject(struct hf_sql_writer *s, struct hf_write *w, enum hf_cause cause)
{
    count_calls(s, w, true);
    if (w->is_partly_applied)
        end_partly_applied(w);
    else if (w->request.pages != NULL)
        hf_lock_fail(s, w, cause);
    else
        hf_dispatch_fail_sql(w->req, cause);
    discard(s, w);
}

void hf_sql_writer_reject(struct hf_sql_writer *s, struct hf_write *w)
{
    reject(s, w, HF_CAUSE_NONE);
}

void hf_sql_writer_fail(struct hf_sql_writer *s, struct hf_write *w, int error)
{
    hf_reply_errorf(&w->req->reply, "SQLITE_IOERR the request was not executed: %s", hf_pages_strerror(error));
    hf_sql_writer_break(s);
    reject(s, w, HF_CAUSE_NONE);
}

/* Returns the writes of other terms to their lanes, except for the proposed ones. It does not wait for the thread. */
static void return_strays(struct hf_sql_writer *s)
{
    HF_LIST_EACH_SAFE (struct hf_write, w, &s->writes, in_writes) {
        if (w->term == s->all->term || w->stage == HF_WRITE_PROPOSED || w->req == NULL)
            continue;
        if (w->is_partly_applied)
            end_partly_applied(w);
        else
            hf_dispatch_end_sql(w->req, HF_FATE_REFUSED, 0);
        w->req = NULL;
        if (w->stage != HF_WRITE_RUNNING)
            discard(s, w);
    }
}

/* ---- misses ------------------------------------------------------------------------------------------- */

void hf_sql_writer_break(struct hf_sql_writer *s)
{
    s->is_broken = true;
    atomic_store(&s->job.is_canceled, true);
    hf_open_end(s);
    hf_sql_writer_wake(s);
}

/* The number of further conditional writes that may run. */
static uint32_t window_room(const struct hf_sql_writer *s)
{
    if (s->window == WINDOW_MAX)
        return UINT32_MAX;
    return s->window > s->n_conditional ? s->window - s->n_conditional : 0;
}

static void widen_window(struct hf_sql_writer *s)
{
    if (s->window < WINDOW_MAX && ++s->n_toward_growth % WINDOW_GROWTH_WRITES == 0)
        s->window++;
}

/* The write has run, and does not happen as planned. If that recurs, later writes must not run many times each. */
static void decline(struct hf_sql_writer *s, const struct hf_write *w)
{
    uint32_t n_wasted = 0;

    for (w = next_write(w); w != s->waiting && n_wasted < s->window - 1; w = next_write(w))
        n_wasted++;
    s->window -= (n_wasted + 1) / 2;
    hf_sql_writer_break(s);
}

/* A request that continued a transaction now finds none, and reports that it was rolled back. */
static void rewind_writes(struct hf_sql_writer *s)
{
    return_strays(s);
    HF_LIST_EACH (struct hf_write, w, &s->writes, in_writes) {
        if (w->stage != HF_WRITE_WAITING)
            hf_counter_add(s->all->reruns_total, 1);
        drop_result(s, w);
        w->stage = HF_WRITE_WAITING;
        w->request.continues = false;
    }
    s->waiting = s->unproposed = first_write(s);
    hf_ahead_reset(s);
    hf_database_forget(s);
    s->is_broken = s->has_barrier = false;
    s->needs_reset = true;
    s->needs_tidying = s->job.engine != NULL;
    s->job.overlay_bytes = 0;
}

/* ---- proposing ---------------------------------------------------------------------------------------- */

/* The write is applied, and needs a further step of VACUUM. */
static void requeue(struct hf_sql_writer *s, struct hf_write *w)
{
    struct hf_write_result *result = &w->request.result;
    bool is_lagging = result->is_lagging;

    if (!w->request.is_vacuuming) {
        hf_buf_move(&w->reply.buf, &result->reply.buf);
        w->is_partly_applied = result->has_other_statements;
        w->request.is_vacuuming = true;
        w->request.continues = false;
        s->n_vacuuming++;
    }
    if (w->is_abandoned) {
        hf_reply_error(&w->req->reply, "SQLITE_INTERRUPT VACUUM was canceled");
        reject(s, w, HF_CAUSE_NONE);
        return;
    }
    count_calls(s, w, false);
    take_out(s, w);
    w->stage = HF_WRITE_WAITING;
    insert(s, w, is_lagging ? s->waiting : NULL);
}

/* For SQL.PAGES COMMIT. Returns false if it has ended the write. */
static bool take_commit_reply(struct hf_sql_writer *s, struct hf_write *w, struct hf_slice reply)
{
    struct hf_slice inner;
    enum hf_sql_fate fate = hf_sql_fate_of(reply, &inner);

    hf_buf_put(&w->request.result.reply.buf, inner.ptr, inner.len);
    if (hf_sql_once_has_failed(reply)) {
        take_reply(w);
        reject(s, w, HF_CAUSE_NONE);
        return false;
    }
    hf_lock_count_commit(s->all, inner, fate == HF_SQL_APPLIED);
    return true;
}

static void on_applied(struct hf_sql_writer *s, struct hf_write *w, struct hf_slice reply)
{
    const struct hf_write_result *result = &w->request.result;
    struct hf_slice inner;
    enum hf_sql_fate fate = hf_sql_fate_of(reply, &inner);

    if (fate == HF_SQL_MISSED) {
        w->stage = HF_WRITE_MISSED;
        hf_sql_writer_break(s);
        return;
    }
    if (fate == HF_SQL_DIVERTED) {
        decline(s, w);
    } else if (result->number != 0) {
        s->applied = result->number;
        s->sum = result->sum;
        if (result->is_conditional)
            widen_window(s);
    }
    if (hf_page_write_of(&w->request) != NULL && !take_commit_reply(s, w, reply))
        return;
    if (fate == HF_SQL_APPLIED && result->is_postponed) {
        atomic_store(&w->request.is_canceled, false);
        w->queued_ms = hf_sql_writer_now_ms(s);
        w->stage = HF_WRITE_MISSED;
        hf_sql_writer_break(s);
        return;
    }
    if (fate == HF_SQL_APPLIED && result->needs_vacuum) {
        requeue(s, w);
        return;
    }
    if (fate == HF_SQL_DIVERTED || w->request.is_nested)
        hf_buf_put(&w->req->reply.buf, inner.ptr, inner.len);
    else if (w->request.is_vacuuming)
        hf_buf_move(&w->req->reply.buf, &w->reply.buf);
    else
        take_reply(w);
    hf_sql_writer_answer(s, w, w->proposal.index);
}

/* Reports whether the proposal has no effects that the client could see twice. */
static bool may_repeat(const struct hf_write *w)
{
    return w->request.is_vacuuming || w->request.result.is_postponed ||
           strcmp(w->request.command->name, "sql.query") == 0;
}

static void on_proposed(struct hf_propose_req *proposal, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_write *w = proposal->data;
    struct hf_sql_writer *s = w->writer;

    s->n_proposed--;
    if (fate == HF_FATE_APPLIED) {
        hf_dispatch_meter_time(w->req, proposal->apply_ns);
        hf_delay_note(w->req, proposal);
        on_applied(s, w, reply);
    } else if (fate == HF_FATE_REFUSED || may_repeat(w)) {
        if (fate != HF_FATE_REFUSED)
            hf_sql_writers_unsettle(s->all);
        w->stage = HF_WRITE_MISSED;
        hf_sql_writer_break(s);
    } else {
        hf_sql_writers_unsettle(s->all);
        hf_sql_writer_break(s);
        count_calls(s, w, false);
        hf_dispatch_end_sql(w->req, HF_FATE_UNKNOWN, 0);
        discard(s, w);
    }
    if (s->all->is_stopped)
        return_strays(s);
    hf_sql_writer_wake(s);
}

/* Returns false while the write waits for the member with the oldest SQLite, or for a leader with a newer one. */
static bool check_schema(struct hf_sql_writer *s, struct hf_write *w)
{
    struct hf_write_result *result = &w->request.result;
    struct hf_buf error = {0};

    if (result->is_unreadable && hf_versions_hand_over(s->all->versions))
        return false;
    if (result->schemas.len == 0)
        return true;
    if (s->all->checked != NULL && s->all->checked != w)
        return false;
    s->all->checked = w;
    switch (hf_versions_check(s->all->versions, w->request.ahead_id, hf_buf_slice(&result->schemas), &error)) {
    case HF_SCHEMA_PENDING:
        return false;
    case HF_SCHEMA_REFUSED:
        hf_reply_free(&result->reply);
        hf_reply_errorf(&result->reply, "SQLITE_ERROR the request was not executed: %.*s", (int)error.len,
                        (const char *)error.data);
        result->is_refused = true;
        break;
    case HF_SCHEMA_ACCEPTED:
        break;
    }
    s->all->checked = NULL;
    hf_buf_free(&result->schemas);
    hf_buf_free(&error);
    return true;
}

/* Returns false if the write has ended, has to wait, or has to run again. */
static bool is_cleared(struct hf_sql_writer *s, struct hf_write *w)
{
    const struct hf_write_result *result = &w->request.result;
    enum hf_clearance clearance;

    if (result->error == HF_E_CORRUPT || result->error == HF_E_CANCELED) {
        hf_state_check(s->all->parts.state);
        hf_sql_writers_unsettle(s->all);
        hf_sql_writer_break(s);
        return false;
    }
    if (!check_schema(s, w))
        return false;
    if (result->error != 0 || result->is_refused) {
        if (s->n_proposed != 0) /* they may miss, and it must not overtake them */
            return false;
        if (result->error != 0) {
            hf_sql_writer_fail(s, w, result->error);
            return false;
        }
        take_reply(w);
        clearance = HF_CLEARANCE_NEVER;
    } else {
        clearance = hf_dispatch_clear_sql(w->req, result->grows);
    }
    if (clearance == HF_CLEARANCE_NEVER) {
        decline(s, w);
        reject(s, w, HF_CAUSE_NONE);
        return false;
    }
    if (clearance == HF_CLEARANCE_NOW && w->user_era != user_era(w)) /* it ran with other permissions */
        hf_sql_writer_break(s);
    return clearance == HF_CLEARANCE_NOW && !s->is_broken;
}

static void on_recorded(struct hf_propose_req *recording, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_sql_writer *s = recording->data;

    (void)reply;
    s->is_recording = false;
    if (s->realm.id == 0)
        s->all->is_recording = false;
    s->realm.n_probed = s->realm.migrations_term = 0; /* the next job needs a later probe */
    if (fate != HF_FATE_APPLIED)
        s->recorded_id = 0;
    if (fate != HF_FATE_APPLIED && s->realm.id != 0) /* its copy of the records is wrong */
        hf_sql_writer_break(s);
    hf_sql_writers_wake(s->all);
}

static struct hf_migrations migrations_of(const struct hf_sql_writer *s)
{
    return (struct hf_migrations){s->all->parts.state, s->database, hf_buf_slice(&s->realm.migrations)};
}

/* Returns false until the state has the write's PRAGMA foreign_keys. */
static bool record_pragma(struct hf_sql_writer *s, const struct hf_write *w)
{
    enum hf_engine_pragma pragma = w->request.result.pragma;
    struct hf_plan plan = {0};
    struct hf_buf records = {0};
    int64_t now_ms;

    if (pragma == HF_ENGINE_NO_PRAGMA || s->is_recording)
        return !s->is_recording;
    now_ms = hf_propose_clock_ms(s->all->parts.proposer);
    if (s->recorded_id == w->request.ahead_id || !hf_migration_changes(migrations_of(s), w->req->user, pragma, now_ms))
        return true;
    if (s->all->is_recording && s->realm.id == 0) /* the databases of the root share one setting */
        return false;
    hf_migration_plan(&plan, &records, migrations_of(s), w->req->user, pragma, now_ms);
    s->recording = (struct hf_propose_req){.data = s, .cb = on_recorded};
    s->is_recording = hf_propose(s->all->parts.proposer, &s->recording, &plan) == 0;
    s->all->is_recording |= s->is_recording && s->realm.id == 0;
    s->recorded_id = s->is_recording ? w->request.ahead_id : 0;
    if (s->is_recording && s->realm.id != 0) {
        hf_buf_free(&s->realm.migrations);
        hf_buf_move(&s->realm.migrations, &records);
    }
    hf_buf_free(&records);
    hf_plan_free(&plan);
    return false;
}

/* Returns true if the next write may follow. */
static bool propose(struct hf_sql_writer *s, struct hf_write *w)
{
    struct hf_write_result *result = &w->request.result;
    enum hf_confirmation confirmation;
    struct hf_buf mark = {0};
    int rc;

    if (!is_cleared(s, w) || !hf_database_is_current(s) || !record_pragma(s, w) ||
        (result->n_ahead != 0 && !hf_ahead_send(s, w)))
        return false;
    confirmation = result->is_private ? HF_CONFIRMED : hf_confirm(s, w);
    if (confirmation == HF_UNCONFIRMED)
        return false;
    if (confirmation == HF_CONFIRMED) { /* the client's session must not return to a state before the one it has read */
        take_reply(w);
        hf_sql_writer_answer(s, w, result->is_private ? 0 : hf_state_applied_index(s->all->parts.state));
        return true;
    }
    w->proposal = (struct hf_propose_req){.data = w, .cb = on_proposed};
    /* A commit of pages is in a session, so it may repeat an attempt that had debts. */
    w->proposal.has_no_debts = w->request.pages == NULL && !result->may_have_debts;
    if (hf_dispatch_is_marked(w->req))
        hf_write_mark(w, &mark);
    rc = hf_dispatch_propose_sql(w->req, &w->proposal, &result->plan);
    hf_buf_free(&mark);
    if (rc == HF_E_LIMIT) {
        hf_sql_writer_break(s);
        reject(s, w, HF_CAUSE_TOO_LARGE_FOR_LOG);
    }
    if (rc != 0) /* otherwise there will be room, or news of the role */
        return false;
    if (result->n_ahead != 0)
        hf_ahead_reset(s);
    hf_plan_free(&result->plan);
    w->stage = HF_WRITE_PROPOSED;
    s->unproposed = next_write(w);
    s->n_proposed++;
    hf_counter_add(s->all->writes_total, 1);
    return true;
}

/* ---- jobs --------------------------------------------------------------------------------------------- */

/* Takes back the requests that the job has finished. One that leaves a transaction open waits for the end of the job,
 * so that the transaction's next request finds no other before it. */
static void collect(struct hf_sql_writer *s, bool is_done)
{
    uint32_t n = atomic_load_explicit(&s->job.n_finished, memory_order_acquire);

    if (!is_done && n > s->n_collected && s->job.requests[n - 1]->result.stays_open)
        n--;
    if (s->n_collected != n)
        s->running_since_ms = s->pulse_ms = hf_sql_writer_now_ms(s);
    while (s->n_collected < n) {
        struct hf_write *w = write_of(s->job.requests[s->n_collected++]);
        const struct hf_write_result *result = &w->request.result;

        hf_rights_release_sql(&w->request.rights);
        hf_histogram_record(s->all->run_us, result->duration_ns / 1000);
        if (w->req == NULL) {
            discard(s, w);
            continue;
        }
        hf_dispatch_meter_sql(w->req, result->duration_ns,
                              result->plan.payload.len + (uint64_t)result->n_ahead * HF_PAGE_SIZE);
        if (result->is_conditional && !result->is_refused && result->error == 0)
            nested_meter_rows(w->req, result->plan.op, hf_buf_slice(&result->plan.payload));
        hf_payer_take_over(hf_lane_payer(w->req->lane), result->plan.payload.data);
        hf_payer_take_over(hf_lane_payer(w->req->lane), result->reply.buf.data);
        w->stage = HF_WRITE_RAN;
        w->is_in_window = result->is_conditional;
        s->n_conditional += w->is_in_window;
        w->held_bytes = result->plan.payload.len + result->reply.buf.len;
        s->held_bytes += w->held_bytes;
        s->all->held_bytes += w->held_bytes;
        s->has_barrier |= result->is_barrier || result->is_refused || result->error != 0;
        if (!s->is_broken)
            hf_open_on_ran(s, w);
    }
}

void hf_sql_writer_submit(struct hf_sql_writer *s, struct hf_job *job)
{
    job->payer = job != &s->lookup.job ? s->connection->payer : HF_PAYER_NODE;
    s->is_busy = true;
    s->pulse_ms = hf_sql_writer_now_ms(s);
    s->all->parts.env->executor_submit(s->all->parts.env, s->thread, job);
}

static void run_job(struct hf_job *job)
{
    hf_write_job_run(&((struct hf_sql_writer *)job->data)->job);
}

void hf_sql_writer_note_user(struct hf_sql_writer *s)
{
    uint64_t bytes = s->connection != NULL ? hf_payer_bytes(s->connection->payer) : 0;

    hf_tally_add(&s->all->kept, s->job.last_user, (int64_t)bytes);
    hf_tally_add(&s->all->kept, s->last_user, -(int64_t)s->kept_bytes);
    s->last_user = s->job.last_user;
    s->kept_bytes = bytes;
}

static void on_job_done(struct hf_job *job)
{
    struct hf_sql_writer *s = job->data;

    collect(s, true);
    while (s->job.n > s->n_collected) {
        struct hf_write *w = write_of(s->job.requests[--s->job.n]);

        hf_rights_release_sql(&w->request.rights);
        w->stage = HF_WRITE_WAITING;
        s->waiting = w;
        if (w->req == NULL)
            discard(s, w);
    }
    hf_index_faults_update(s);
    hf_pages_release(s->job.snapshot);
    s->job.snapshot = NULL;
    hf_sql_writer_note_user(s);
    s->is_busy = false;
    hf_sql_writer_return_thread(s);
    hf_sql_writer_wake(s);
}

static bool prepare_thread(struct hf_sql_writer *s)
{
    int rc = hf_sql_writer_take_thread(s);

    if (rc != 0 && rc != HF_E_BUSY && s->waiting != NULL) {
        hf_reply_errorf(&s->waiting->req->reply, "ERR cannot start the thread for SQL: %s", hf_strerror(rc));
        reject(s, s->waiting, HF_CAUSE_NONE);
    }
    return rc == 0;
}

/* Reports whether the overlay can be used with this snapshot, which an import may have changed. */
static bool fits(struct hf_sql_writer *s, const struct hf_pages_snapshot *snapshot)
{
    if (first_write(s) == s->waiting && s->open.lane == NULL) {
        s->sum = snapshot->state.sum;
        s->epoch = snapshot->epoch;
    }
    if (snapshot->epoch != s->epoch)
        return false;
    if (hf_pages_sum_eq(snapshot->state.sum, s->sum))
        return true;
    for (const struct hf_write *w = first_write(s); w != s->unproposed; w = next_write(w))
        if (hf_pages_sum_eq(snapshot->state.sum, w->request.result.sum))
            return true;
    return false;
}

/* Such a request waits until all earlier ones have ended, and has a job of its own. */
static bool runs_alone(const struct hf_write_request *request)
{
    return request->is_vacuuming || request->pages != NULL;
}

static bool may_run(struct hf_sql_writer *s)
{
    if (s->waiting == NULL || (s->open.lane != NULL && !s->waiting->request.continues))
        return false;
    if (first_write(s) != s->waiting)
        return !s->has_barrier && !runs_alone(&s->waiting->request) && window_room(s) != 0 &&
               s->held_bytes < HF_WRITE_HELD_BYTES && s->all->held_bytes < ALL_HELD_BYTES &&
               s->job.overlay_bytes < HF_WRITE_HELD_BYTES;
    s->has_barrier = false;
    return hf_sql_writers_settle(s->all);
}

static bool may_join(const struct hf_write_job *job, const struct hf_write *w)
{
    return job->n == 0 || (job->n < HF_WRITE_JOB_MAX && !runs_alone(job->requests[0]) && !runs_alone(&w->request));
}

static void add_request(struct hf_sql_writer *s, struct hf_write *w)
{
    struct hf_write_request *request = &w->request;

    request->continues &= s->open.lane != NULL;
    request->id = request->continues ? s->open.id : hf_prng_next(&s->all->prng) | 1;
    request->turn = request->continues ? s->open.turn + 1 : 1;
    request->timeout = request->continues ? NULL : hf_open_timeout(s, &w->stream);
    request->ahead_id = hf_prng_next(&s->all->prng) | 1;
    request->rights = hf_rights_hold_sql(w->req->user, s->shown);
    request->may_stay_open = hf_sql_writer_may_stay_open(s, request->user);
    request->may_check = hf_tables_may_check(w->req);
    request->may_see_all = hf_dispatch_may_see_all(w->req);
    request->migration = hf_migration_of(migrations_of(s), w->req->user, hf_propose_clock_ms(s->all->parts.proposer));
    if (request->result.calls.data == NULL) /* an earlier job may not have reached it */
        request->result.calls = hf_call_stats_lend(s->all->call_stats);
    w->user_era = user_era(w);
    w->stage = HF_WRITE_RUNNING;
    s->job.requests[s->job.n++] = request;
    s->waiting = next_write(w);
}

/* Adds the waiting writes up to this number. Returns false if no job is needed. */
static bool fill_job(struct hf_sql_writer *s, uint64_t n_arrived)
{
    struct hf_write_job *job = &s->job;

    while (s->waiting && s->waiting->number <= n_arrived && may_join(job, s->waiting)) {
        uint32_t n_writes = s->n_writes;

        if (hf_page_write_of(&s->waiting->request) == NULL) {
            if (hf_database_admit(s, s->waiting, job->snapshot))
                add_request(s, s->waiting);
        } else if (first_write(s) == s->waiting && hf_lock_take_turn(s, s->waiting, job->snapshot)) {
            add_request(s, s->waiting);
        } else {
            if (s->n_writes != n_writes && s->open.lane == NULL)
                hf_sql_writer_wake(s);
            return false;
        }
    }
    return true;
}

/* sql-max-bytes concerns only the root, and the texts describe the root's data. */
static const struct hf_sql_room *room_of(const struct hf_sql_writer *s)
{
    static const struct hf_sql_room none = {.pages_max = HF_SQL_NO_ROOM, .text = {NO_DISK, NO_DISK}};
    const struct hf_dispatcher *d = s->all->parts.dispatcher;

    if (s->realm.id == 0)
        return hf_dispatcher_sql_room(d);
    return hf_dispatcher_lack(d, s->realm.id) != HF_LACKS_NOTHING ? &none : NULL;
}

static bool lacks_disk(const struct hf_sql_writer *s)
{
    return hf_dispatcher_lack(s->all->parts.dispatcher, s->realm.id) == HF_LACKS_DISK;
}

static void copy_room(const struct hf_sql_writer *s, struct hf_write_job *job)
{
    const struct hf_sql_room *room = room_of(s);

    job->is_disk_full = lacks_disk(s);
    if (room != NULL)
        job->room = *room;
    else
        job->room.pages_max = 0;
}

struct hf_page_room hf_sql_writer_page_room(const struct hf_sql_writer *s, struct hf_pages_snapshot *snapshot)
{
    struct hf_write_job job = {.snapshot = snapshot, .allowance = s->job.allowance};

    copy_room(s, &job);
    return hf_write_job_page_room(&job);
}

static bool has_lost_room(const struct hf_sql_writer *s)
{
    const struct hf_sql_room *room = room_of(s);

    return (!s->job.is_disk_full && lacks_disk(s)) ||
           (room != NULL && room->pages_max == HF_SQL_NO_ROOM && s->job.room.pages_max != HF_SQL_NO_ROOM);
}

static void start_job(struct hf_sql_writer *s)
{
    struct hf_write_job *job = &s->job;
    uint64_t now_ms = hf_sql_writer_now_ms(s), n_arrived = 0, n_admitted = UINT64_MAX;
    int64_t offset_ms;
    bool runs;

    if (s->open.lane == NULL && !s->lookup.is_done && now_ms - s->turn_began_ms >= HF_WRITE_TURN_MS) {
        s->turn_began_ms = now_ms;
        pass_turn(s);
    }
    runs = may_run(s);
    if (!runs && (!s->needs_tidying || s->open.lane != NULL || first_write(s) != s->waiting))
        return;
    if ((runs && s->realm.id != 0 && !hf_writer_realm_admit(s, &n_admitted)) || !prepare_thread(s))
        return;
    job->snapshot = s->all->term != 0 ? hf_database_open(s, &n_arrived) : NULL;
    if (s->is_busy || s->is_broken)
        return;
    if (job->snapshot && !fits(s, job->snapshot)) {
        hf_pages_release(job->snapshot);
        job->snapshot = NULL;
        hf_sql_writer_break(s);
        return;
    }
    if (job->snapshot == NULL && !s->needs_tidying)
        return;
    job->n = s->n_collected = 0;
    if (runs && job->snapshot && !fill_job(s, hf_min_u64(n_arrived, n_admitted))) {
        hf_pages_release(job->snapshot);
        job->snapshot = NULL;
        return;
    }
    s->realm.n_probed = 0;
    if (s->connection == NULL)
        s->connection = hf_sql_connection_new(job->env, s->all->parts.holders, s->all->parts.temp_dir, true);
    job->engine = s->connection->engine;
    (void)hf_state_wall_offset(s->all->parts.state, &offset_ms);
    job->wall_ms = (uint64_t)(hf_propose_clock_ms(s->all->parts.proposer) + offset_ms);
    job->limits = *s->all->limits;
    job->resets = s->needs_reset;
    copy_room(s, job);
    job->conditionals_max = window_room(s);
    job->level = hf_state_level(s->all->parts.state);
    job->voters = hf_versions_of_voters(s->all->versions);
    job->term = s->all->term;
    job->has_vacuum = s->n_vacuuming != 0;
    job->shrinks = hf_sql_writer_must_shrink(s);
    job->applied = s->applied;
    atomic_store(&job->is_canceled, false);
    atomic_store(&job->n_finished, 0);
    s->needs_reset = s->needs_tidying = false;
    s->running_since_ms = now_ms;
    hf_sql_writer_submit(s, &s->thread_job);
}

/* ---- steps and time limits ---------------------------------------------------------------------------- */

/* The engine serves the open transaction, or else the request that it runs. Between those it keeps its owner. */
static void note_owner(struct hf_sql_writer *s)
{
    const struct hf_write *w = s->n_collected < s->job.n ? write_of(s->job.requests[s->n_collected]) : NULL;
    bool awaits_client = s->open.lane != NULL && s->open.is_idle;

    if (s->connection == NULL || (awaits_client && s->connection->holder.is_ended))
        return;
    if (s->open.lane != NULL || (w != NULL && w->req != NULL))
        hf_sql_connection_serve(s->connection, s->open.lane != NULL ? s->open.owner : w->req->user);
    s->connection->awaits_client = awaits_client;
}

/* It may free the writer. */
static void poll_or_rest(struct hf_sql_writer *s)
{
    bool lacks_thread = s->in_thread_queue.user != NULL;
    bool has_work = !hf_list_is_empty(&s->writes) || s->is_busy;
    uint64_t poll_ms = has_work && !lacks_thread ? POLL_MS : SLOW_POLL_MS;

    if (!has_work && !lacks_thread && s->open.lane == NULL && !s->is_broken && !s->is_recording &&
        !s->absence.is_ticking && !s->realm.probe.is_running && !hf_proof_is_running(&s->proof)) {
        hf_sql_writer_rest(s);
    } else if (!hf_timer_is_active(&s->timer) || poll_ms < s->poll_ms) {
        s->poll_ms = poll_ms;
        s->all->parts.env->timer_start(s->all->parts.env, &s->timer, poll_ms);
    }
}

static void on_step(struct hf_task *task)
{
    struct hf_sql_writer *s = task->data;

    if (s->is_idle)
        return;
    if (s->is_broken || s->all->term == 0)
        return_strays(s);
    while (!s->is_broken && s->unproposed && s->unproposed->stage == HF_WRITE_RAN && propose(s, s->unproposed))
        continue;
    if (s->is_broken && !s->is_busy && s->n_proposed == 0 && s->sender.n_proposed == 0)
        rewind_writes(s);
    /* A large overlay is not kept until the next write. */
    s->needs_tidying |= !s->is_busy && hf_list_is_empty(&s->writes) && s->open.lane == NULL && s->all->term != 0 &&
                        s->job.overlay_bytes >= HF_WRITE_HELD_BYTES / 8;
    if (!s->is_broken && !s->is_busy)
        start_job(s);
    hf_database_forget(s);
    if (!s->is_busy)
        hf_sql_writer_return_thread(s);
    note_owner(s);
    poll_or_rest(s);
}

static void watch_thread(struct hf_sql_writer *s, uint64_t now_ms)
{
    unsigned pulse = atomic_load_explicit(&s->job.pulse, memory_order_relaxed);

    collect(s, false);
    if (s->n_collected < s->job.n) {
        struct hf_write *w = write_of(s->job.requests[s->n_collected]);
        uint64_t limit_ms = s->all->limits->transaction_ms + s->all->limits->statement_ms;
        /* A client repeats a slow commit of pages, and the repetition waits for this attempt. */
        bool is_unwanted = w->is_abandoned && w->request.pages == NULL;

        if (is_unwanted ? now_ms >= s->running_since_ms + LONG_MS
                        : next_write(w) != NULL && now_ms >= s->running_since_ms + limit_ms)
            atomic_store(&w->request.is_canceled, true);
        /* Its temporary file may be what fills the disk. When it runs again, it fails unless it needs no space. */
        if (now_ms >= s->running_since_ms + LONG_MS && has_lost_room(s))
            hf_sql_writer_break(s);
    }
    if (pulse != s->pulse) {
        s->pulse = pulse;
        s->pulse_ms = now_ms;
    } else if (s->all->term != 0 && now_ms >= s->pulse_ms + s->all->limits->statement_ms + HUNG_MS) {
        HF_LOG_ERROR("sql", "the thread of the SQL writer does not respond: transferring leadership",
                     "duration_ms=%" PRIu64, now_ms - s->pulse_ms);
        s->pulse_ms = now_ms;
        hf_consensus_step_down(s->all->parts.consensus);
    }
}

static void expire_waiting(struct hf_sql_writer *s, uint64_t now_ms)
{
    for (struct hf_write *w = s->waiting, *next; w; w = next) {
        bool has_time = now_ms - w->queued_ms < s->all->limits->queue_ms;

        next = next_write(w);
        if (w->request.continues || w->request.is_vacuuming || (has_time && w->has_overtaken))
            continue;
        if (has_time)
            break;
        hf_reply_error(&w->req->reply,
                       "SQLITE_BUSY the request was not executed: other writes held the database for longer than "
                       "sql-queue-timeout");
        reject(s, w, HF_CAUSE_NONE);
    }
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_sql_writer *s = timer->data;
    uint64_t now_ms = hf_sql_writer_now_ms(s);

    if (s->is_busy)
        watch_thread(s, now_ms);
    hf_database_watch(s, now_ms);
    hf_open_check_time(s, now_ms);
    hf_lock_expire_waiting(s, now_ms);
    expire_waiting(s, now_ms);
    on_step(&s->step_task);
}

/* ---- events ------------------------------------------------------------------------------------------- */

/* Finds the admission and the pipeline in the planned command. */
static void read_payload(struct hf_write *w)
{
    struct hf_write_request *request = &w->request;
    struct hf_reader in = hf_reader(hf_buf_slice(&request->payload));

    if (request->op == HF_OP_IN) {
        request->sender.is_full = hf_carrier_read(&in).is_full;
        (void)hf_read_u16(&in);
        in = hf_reader(hf_read_slice(&in));
    }
    if (request->is_nested)
        return;
    request->pipeline = hf_read_slice(&in);
    request->demand = hf_sql_read_demand(&in);
    in = hf_reader(request->pipeline);
    (void)hf_read_u16(&in); /* its version and flags; the thread validates it */
    w->stream = hf_sql_stream_read(&in);
}

void hf_sql_writer_write(struct hf_sql_writer *s, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term)
{
    struct hf_slice user = req->user && !hf_rights_is_default(req->user) ? hf_rights_name(req->user) : hf_slice_str("");
    struct hf_write *w = hf_calloc(1, sizeof *w + user.len);

    w->writer = s;
    w->req = req;
    w->term = term;
    w->number = ++s->n_arrived;
    hf_database_on_arrival(s, w);
    w->queued_ms = hf_sql_writer_now_ms(s);
    w->request.command = req->command;
    w->request.user = hf_tables_user_of(req);
    w->request.is_nested = !(req->command->flags & HF_CMD_SQL);
    w->request.op = plan->op;
    w->request.payload = plan->payload;
    plan->payload = (struct hf_buf){0};
    read_payload(w);
    w->request.sender.user = hf_slice(memcpy(w->user, user.ptr, user.len), user.len);
    if (!w->request.is_nested && hf_sql_is_pages(&req->args))
        w->request.continues = hf_lock_admit(s, w);
    else
        w->request.continues = term == s->all->term && hf_open_admit(s, w);
    insert(s, w, w->request.continues ? s->waiting : NULL);
    hf_sql_writer_wake(s);
    if (w->request.pages != NULL && hf_lock_answer_at_once(s, w))
        return;
    if (s->all->queued_bytes > QUEUE_BYTES_MAX && s->n_writes > 1 && !w->request.continues)
        reject(s, w, HF_CAUSE_LEADER_BUSY);
}

void hf_sql_writer_leave(struct hf_sql_writer *s, const struct hf_lane *lane)
{
    HF_LIST_EACH (struct hf_write, w, &s->writes, in_writes)
        w->is_abandoned |= w->req != NULL && w->req->lane == lane;
    s->open.has_left |= s->open.lane == lane;
    /* A request that has arrived still runs, and it may be the COMMIT. */
    if (s->open.lane == lane && !(s->waiting && s->waiting->request.continues))
        hf_open_end(s);
}

/* ---- life --------------------------------------------------------------------------------------------- */

void hf_sql_writer_init(struct hf_sql_writer *s)
{
    s->step_task = (struct hf_task){.data = s, .cb = on_step};
    s->timer = (struct hf_timer){.data = s, .cb = on_timer};
    s->thread_job = (struct hf_job){.data = s, .run = run_job, .done = on_job_done};
    s->window = WINDOW_MAX;
    s->job.env = s->all->parts.env;
    s->job.node_id = s->all->parts.node_id;
}

void hf_sql_writer_stop(struct hf_sql_writer *s)
{
    struct hf_env *env = s->all->parts.env;

    env->unpost(env, &s->step_task);
    env->timer_stop(env, &s->timer);
    hf_sql_writer_break(s);
    return_strays(s);
}
