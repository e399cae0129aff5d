/* writers.c: gives each database in use a writer, and lends threads to the writers.
 *
 * A writer has a thread only during a job, so an open transaction whose client pauses occupies none. While all threads
 * are busy, their users take turns. An idle writer keeps its connection for the next write, within limits. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "tables/writer.h"

#define TRANSACTIONS_MAX 1024u
/* For a user with fewer open transactions, the limits on them disregard the user that has the most. */
#define FEW_TRANSACTIONS 4u
#define IDLE_WRITERS_MAX 256u
/* While the writers keep more memory than this, only the latest idle one remains. */
#define IDLE_BYTES_MAX (UINT64_C(64) << 20)
#define IDLE_WRITER_MS 60000u

/* ---- threads ------------------------------------------------------------------------------------------ */

static bool may_lend_thread(const struct hf_sql_writer *s)
{
    const struct hf_tally *lent = &s->all->lent_threads;

    return lent->total < HF_WRITER_THREADS_MAX ||
           (hf_tally_of(lent, s->thread_user) == 0 && lent->users.n < HF_WRITER_THREADS_MAX);
}

static int lend_thread(struct hf_sql_writer *s)
{
    struct hf_sql_writers *all = s->all;

    if (!may_lend_thread(s))
        return HF_E_BUSY;
    if (all->n_spare_threads == 0) {
        int rc = all->parts.env->executor_open(all->parts.env, "hf-sql", &all->spare_threads[0]);

        if (rc != 0)
            return all->lent_threads.total == 0 ? rc : HF_E_BUSY;
        all->n_spare_threads++;
    }
    s->thread = all->spare_threads[--all->n_spare_threads];
    hf_tally_add(&all->lent_threads, s->thread_user, 1);
    return 0;
}

int hf_sql_writer_take_thread(struct hf_sql_writer *s)
{
    uint64_t user = s->waiting != NULL ? s->waiting->request.user : s->last_user;
    int rc;

    if (s->thread != NULL)
        return 0;
    if (s->in_thread_queue.user != NULL && user == s->thread_user)
        return HF_E_BUSY;
    if (s->in_thread_queue.user != NULL)
        hf_fair_remove(&s->all->thread_queue, &s->in_thread_queue);
    s->thread_user = user;
    rc = lend_thread(s);
    if (rc == HF_E_BUSY)
        hf_fair_append(&s->all->thread_queue, user, &s->in_thread_queue);
    return rc;
}

void hf_sql_writer_return_thread(struct hf_sql_writer *s)
{
    struct hf_sql_writers *all = s->all;
    struct hf_sql_writer *next;

    if (s->thread == NULL)
        return;
    all->spare_threads[all->n_spare_threads++] = s->thread;
    s->thread = NULL;
    hf_tally_add(&all->lent_threads, s->thread_user, -1);
    hf_fair_end_turn(&all->thread_queue, s->thread_user);
    hf_fair_prefer_least(&all->thread_queue, &all->lent_threads);
    next = HF_FAIR_ITEM(struct hf_sql_writer, hf_fair_first(&all->thread_queue), in_thread_queue);
    if (next != NULL && lend_thread(next) == 0) {
        hf_fair_remove(&all->thread_queue, &next->in_thread_queue);
        hf_sql_writer_wake(next);
    }
}

/* ---- settling ----------------------------------------------------------------------------------------- */

void hf_sql_writers_wake(struct hf_sql_writers *all)
{
    HF_LIST_EACH (struct hf_sql_writer, s, &all->active, in_all)
        hf_sql_writer_wake(s);
}

static void on_tick(struct hf_propose_req *tick, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_sql_writers *all = tick->data;

    (void)reply;
    all->is_ticking = false;
    all->is_settled = fate == HF_FATE_APPLIED && !all->is_tick_outdated;
    hf_sql_writers_wake(all);
}

void hf_sql_writers_unsettle(struct hf_sql_writers *all)
{
    all->is_settled = false;
    all->is_tick_outdated = true;
}

bool hf_sql_writers_settle(struct hf_sql_writers *all)
{
    if (!all->is_settled && !all->is_ticking) {
        all->tick = (struct hf_propose_req){.data = all, .cb = on_tick};
        all->is_tick_outdated = false;
        all->is_ticking = hf_propose_tick(all->parts.proposer, &all->tick) == 0;
    }
    return all->is_settled;
}

/* ---- memory ------------------------------------------------------------------------------------------- */

/* Reports whether the memory that the other writers keep exceeds this fraction of sql-total-memory by `extra_bytes`. */
static bool do_others_keep(const struct hf_sql_writer *s, uint64_t divisor, uint64_t extra_bytes)
{
    uint64_t total = s->all->limits->total_bytes;

    return total != 0 && s->all->kept.total - s->kept_bytes > total / divisor + extra_bytes;
}

bool hf_sql_writer_must_shrink(const struct hf_sql_writer *s)
{
    return do_others_keep(s, 8, 0);
}

static bool has_room(const struct hf_sql_writer *s, uint64_t n_extra, uint64_t extra_bytes)
{
    uint64_t n_others = s->all->open.total - (s->open.lane != NULL);

    return n_others == 0 ||
           ((s->open.lane != NULL || n_others < TRANSACTIONS_MAX + n_extra) && !do_others_keep(s, 4, extra_bytes));
}

bool hf_sql_writer_may_stay_open(const struct hf_sql_writer *s, uint64_t user)
{
    const struct hf_sql_writers *all = s->all;

    return has_room(s, 0, 0) || (hf_tally_of(&all->open, user) < FEW_TRANSACTIONS + (s->open.lane != NULL) &&
                                 has_room(s, hf_tally_largest(&all->open, user), hf_tally_largest(&all->kept, user)));
}

static bool has_too_many_idle(const struct hf_sql_writers *all)
{
    uint64_t share = all->limits->total_bytes / 16;

    return all->n_idle > IDLE_WRITERS_MAX ||
           (all->n_idle > 1 && all->kept.total > (share != 0 && share < IDLE_BYTES_MAX ? share : IDLE_BYTES_MAX));
}

/* ---- the writers -------------------------------------------------------------------------------------- */

static void activate(struct hf_sql_writer *s)
{
    if (!s->is_idle)
        return;
    hf_list_remove(&s->all->idle, &s->in_all);
    hf_list_append(&s->all->active, &s->in_all);
    s->all->n_idle--;
    s->is_idle = false;
}

static void free_writer(struct hf_sql_writer *s)
{
    struct hf_sql_writers *all = s->all;
    struct hf_env *env = all->parts.env;

    HF_ASSERT(hf_list_is_empty(&s->writes) && s->thread == NULL);
    if (s->connection != NULL)
        hf_sql_connection_close(s->connection, env, &all->closer);
    activate(s);
    hf_list_remove(&all->active, &s->in_all);
    hf_table_remove(&all->by_name, &s->link);
    env->unpost(env, &s->step_task);
    env->timer_stop(env, &s->timer);
    hf_tally_add(&all->kept, s->last_user, -(int64_t)s->kept_bytes);
    hf_database_forget(s);
    hf_ahead_reset(s);
    hf_realm_probe_free(&s->realm.probe);
    hf_buf_free(&s->realm.migrations);
    hf_reply_free(&s->realm.refusal);
    hf_free(s);
}

static struct hf_sql_writer *oldest_idle(const struct hf_sql_writers *all)
{
    return HF_LIST_FIRST(struct hf_sql_writer, &all->idle, in_all);
}

static void trim_idle(struct hf_timer *timer)
{
    struct hf_sql_writers *all = timer->data;
    uint64_t now_ms = all->parts.env->boot_ms(all->parts.env);

    HF_LIST_EACH_SAFE (struct hf_sql_writer, s, &all->idle, in_all) {
        if (!has_too_many_idle(all) && now_ms - s->idle_since_ms < IDLE_WRITER_MS)
            break;
        free_writer(s);
    }
    if (all->n_idle != 0 && !hf_timer_is_active(timer))
        all->parts.env->timer_start(all->parts.env, timer, IDLE_WRITER_MS);
}

void hf_sql_writer_rest(struct hf_sql_writer *s)
{
    struct hf_sql_writers *all = s->all;

    if (s->job.engine == NULL || s->is_absent || all->term == 0) {
        free_writer(s);
        return;
    }
    hf_list_remove(&all->active, &s->in_all);
    hf_list_append(&all->idle, &s->in_all);
    all->n_idle++;
    s->is_idle = true;
    hf_sql_connection_rest(s->connection);
    s->idle_since_ms = hf_sql_writer_now_ms(s);
    trim_idle(&all->idle_timer);
}

struct hf_sql_writer *hf_sql_writers_find(const struct hf_sql_writers *all, struct hf_slice database)
{
    struct hf_sql_writer *s = hf_table_find(&all->by_name, hf_crc32c(0, database.ptr, database.len));

    while (s != NULL && !hf_slice_eq(s->database, database))
        s = hf_table_find_next(&s->link);
    return s;
}

static struct hf_sql_writer *writer_of(struct hf_sql_writers *all, struct hf_slice database)
{
    struct hf_sql_writer *s = hf_sql_writers_find(all, database);

    if (s != NULL) {
        activate(s);
        return s;
    }
    s = hf_calloc(1, sizeof *s + database.len);
    s->all = all;
    s->database = hf_slice(memcpy(s->name, database.ptr, database.len), database.len);
    s->realm.id = hf_realm_of_database(database);
    s->shown = s->realm.id != 0 ? hf_slice_str(HF_PAGES_DEFAULT) : s->database;
    hf_sql_writer_init(s);
    hf_table_add(&all->by_name, &s->link, hf_crc32c(0, database.ptr, database.len));
    hf_list_append(&all->active, &s->in_all);
    return s;
}

/* ---- events ------------------------------------------------------------------------------------------- */

void hf_sql_writers_write(struct hf_sql_writers *all, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term)
{
    struct hf_realm_database buffer;
    struct hf_slice database;

    if (all->is_stopped) {
        hf_dispatch_fail_sql(req, HF_CAUSE_STOPPING);
    } else if (!hf_sql_find_database(req->command, &req->args, &database)) {
        hf_reply_errorf(&req->reply, "%sERR the request was not executed: a transaction can use only one SQL database",
                        req->command->op == HF_OP_EXEC ? "EXECABORT Transaction discarded because of: " : "");
        hf_dispatch_fail_sql(req, HF_CAUSE_NONE);
    } else if (!hf_sql_stored_name(hf_tables_realm_of(req), &database, &buffer)) {
        hf_sql_reply_no_database(&req->reply, database);
        hf_dispatch_fail_sql(req, HF_CAUSE_NONE);
    } else {
        hf_sql_writer_write(writer_of(all, database), req, plan, term);
    }
}

void hf_sql_writers_leave(struct hf_sql_writers *all, const struct hf_lane *lane)
{
    HF_LIST_EACH (struct hf_sql_writer, s, &all->active, in_all)
        hf_sql_writer_leave(s, lane);
}

static void free_idle(struct hf_sql_writers *all)
{
    while (all->n_idle != 0)
        free_writer(oldest_idle(all));
}

void hf_sql_writers_on_role(struct hf_sql_writers *all, uint64_t led_term)
{
    if (led_term == all->term || all->is_stopped)
        return;
    all->term = led_term;
    hf_index_faults_clear(all);
    hf_sql_writers_unsettle(all);
    free_idle(all);
    HF_LIST_EACH (struct hf_sql_writer, s, &all->active, in_all)
        hf_sql_writer_break(s);
}

/* ---- life --------------------------------------------------------------------------------------------- */

struct hf_sql_writers *hf_sql_writers_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits,
                                           struct hf_versions *versions, struct hf_readers *readers,
                                           struct hf_call_stats *call_stats)
{
    struct hf_sql_writers *all = hf_calloc(1, sizeof *all);
    struct hf_stats *stats = parts->stats;

    all->parts = *parts;
    all->limits = limits;
    all->versions = versions;
    all->readers = readers;
    all->call_stats = call_stats;
    hf_prng_seed(&all->prng, parts->seed);
    all->idle_timer = (struct hf_timer){.data = all, .cb = trim_idle};
    all->closer.name = HF_THREAD_SQL_CLOSE;
    all->writes_total = hf_stats_counter(stats, "sql_writes_total", NULL, "SQL requests that the leader has proposed");
    all->reruns_total = hf_stats_counter(stats, "sql_reruns_total", NULL,
                                         "SQL writes that ran again because an earlier one was not applied");
    all->timeouts_total = hf_stats_counter(stats, "sql_transaction_timeouts_total", NULL,
                                           "Open SQL transactions that were rolled back at a time limit");
    all->conflicts_total = hf_stats_counter(stats, "sql_conflicts_total", NULL,
                                            "Deferred SQL transactions that failed because their reads had changed");
    all->deferrals_total = hf_stats_counter(stats, "sql_deferrals_total", NULL,
                                            "Open SQL transactions that had only read and released the writer");
    all->ahead_total =
        hf_stats_counter(stats, "sql_pages_ahead_total", NULL, "Pages of large SQL transactions that were sent ahead");
    all->queue_gauge = hf_stats_gauge(stats, "sql_write_queue", NULL, "Unanswered SQL writes on the leader");
    all->open_gauge =
        hf_stats_gauge(stats, "sql_write_transactions", NULL, "Open transactions that hold the writer of a database");
    all->run_us = hf_stats_histogram(stats, "sql_write_us", NULL, "Time for which one SQL request uses the writer");
    hf_index_faults_init(all);
    hf_locks_init(all);
    return all;
}

void hf_sql_writers_stop(struct hf_sql_writers *all)
{
    struct hf_env *env = all->parts.env;

    all->is_stopped = true;
    all->term = 0;
    hf_index_faults_clear(all);
    hf_refusals_advance(&all->locks.refusal_timer);
    env->timer_stop(env, &all->idle_timer);
    free_idle(all);
    while (all->thread_queue.users.n != 0)
        hf_fair_remove(&all->thread_queue, hf_fair_first(&all->thread_queue));
    HF_LIST_EACH (struct hf_sql_writer, s, &all->active, in_all)
        hf_sql_writer_stop(s);
    HF_LIST_EACH (struct hf_sql_writer, s, &all->active, in_all) {
        struct hf_executor *thread = s->thread;

        s->thread = NULL;
        if (thread != NULL)
            env->executor_close(env, thread);
        if (s->connection != NULL)
            hf_sql_connection_close(s->connection, env, &all->closer);
        s->connection = NULL;
        s->job.engine = NULL;
    }
    while (all->n_spare_threads != 0)
        env->executor_close(env, all->spare_threads[--all->n_spare_threads]);
    hf_worker_close(&all->closer);
}

void hf_sql_writers_close(struct hf_sql_writers *all)
{
    HF_LIST_EACH_SAFE (struct hf_sql_writer, s, &all->active, in_all)
        free_writer(s);
    hf_fair_free(&all->thread_queue);
    hf_tally_clear(&all->lent_threads);
    hf_table_free(&all->by_name);
    hf_free(all);
}
