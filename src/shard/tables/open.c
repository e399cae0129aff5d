/* open.c: a transaction that stays open between requests holds the writer of its database, but no thread. It belongs to
 * the lane that began it. Rolling it back only means forgetting it: the next job tidies the engine, which answers a
 * request for a transaction that it does not have with a definite error.
 *
 * One that has only read is not rolled back at a time limit, but moves to the readers. With sql-begin deferred it moves
 * after each request, so it is here only if a request has run on the writer for another reason. */
#include "base/log.h"
#include "dispatch/describe.h"
#include "tables/call_stats.h"
#include "tables/writer.h"

#include <inttypes.h>

void hf_open_set(struct hf_sql_writer *s, struct hf_open_transaction open)
{
    hf_tally_add(&s->all->open, open.user, open.lane != NULL);
    hf_tally_add(&s->all->open, s->open.user, -(s->open.lane != NULL));
    hf_pages_release(s->open.snapshot);
    if (open.owner != NULL)
        hf_rights_hold(open.owner);
    if (s->open.owner != NULL)
        hf_rights_release(s->open.owner);
    if (s->connection != NULL)
        s->connection->holder.is_ended = false;
    s->open = open;
    hf_gauge_set(s->all->open_gauge, (int64_t)s->all->open.total);
}

void hf_open_end(struct hf_sql_writer *s)
{
    if (s->open.lane == NULL)
        return;
    s->needs_tidying |= !s->open.is_lock || s->open.has_parts;
    hf_open_set(s, (struct hf_open_transaction){0});
    if (s->waiting != NULL) /* another user may overtake it, and open the next transaction */
        s->waiting->request.continues = false;
    hf_sql_writer_wake(s);
}

void hf_open_describe(const struct hf_sql_writer *s, const struct hf_write *w, struct hf_buf *out)
{
    const struct hf_write *first = HF_LIST_FIRST(struct hf_write, &s->writes, in_writes);
    struct hf_open_transaction holder = s->open;
    size_t start = out->len;

    if (holder.lane == NULL && first->req != NULL)
        holder = (struct hf_open_transaction){first->req->lane, first->req->user, .began_ms = first->queued_ms};
    hf_buf_printf(out, ", which began %" PRIu64 " ms ago: ", hf_sql_writer_now_ms(s) - holder.began_ms);
    if (!hf_lane_describe(holder.has_left ? NULL : holder.lane, holder.owner, w->req, out))
        out->len = start;
}

/* The writer is free while earlier writes only await their commits. */
void hf_open_list(const struct hf_sql_writer *s, struct hf_buf *out)
{
    const struct hf_open_transaction *open = &s->open;
    const struct hf_write *running = NULL;
    struct hf_activity a = {.realm = s->realm.id, .database = s->shown, .state = "running"};

    a.is_running = s->job.engine != NULL && hf_engine_look(s->job.engine, &a.statement);
    HF_LIST_EACH (const struct hf_write, w, &s->writes, in_writes) {
        if (w->stage == HF_WRITE_RUNNING && running == NULL && (!a.is_running || a.statement.request == &w->request))
            running = w;
        else
            a.n_waiting += running != NULL || w->stage == HF_WRITE_WAITING;
    }
    if (running != NULL ? running->req == NULL : open->lane == NULL)
        return;
    /* Otherwise the engine's last statement may be that of another user. */
    if (!a.is_running && (!open->is_idle || open->is_lock))
        a.statement.len = 0;
    a.user = running != NULL ? running->req->user : open->owner;
    a.lane = running != NULL ? running->req->lane : open->has_left ? NULL : open->lane;
    a.held_ns = (open->lane != NULL ? open->began_ms : s->running_since_ms) * 1000000;
    if (open->is_idle)
        a.state = "idle in transaction";
    hf_buf_put(out, &a, sizeof a);
}

/* All earlier writes are applied, so the current pages are those that it has read, unless they were replaced. It keeps
 * the last snapshot, because the loop cannot take a new one after the catalog has left the memory. */
static void renew_snapshot(struct hf_sql_writer *s)
{
    struct hf_pages_snapshot *snapshot = hf_database_snapshot_with(s, s->open.sum);

    if (snapshot != NULL) {
        hf_pages_release(s->open.snapshot);
        s->open.snapshot = snapshot;
    }
}

static bool defer(struct hf_sql_writer *s)
{
    const struct hf_open_transaction *open = &s->open;

    if (!open->is_deferrable)
        return false;
    renew_snapshot(s);
    if (open->snapshot == NULL ||
        !hf_readers_adopt(s->all->readers,
                          &(struct hf_deferral){open->lane, open->owner, open->user, open->id, open->turn, s->realm.id,
                                                s->shown, s->job.engine, open->snapshot}))
        return false;
    hf_counter_add(s->all->deferrals_total, 1);
    hf_open_end(s);
    return true;
}

/* Its next request fails with the message. */
static void abort_open(struct hf_sql_writer *s, const char *limit, const char *message, uint64_t now_ms)
{
    HF_LOG_WARN("sql", "an open transaction was rolled back", "limit=%s age_ms=%" PRIu64, limit,
                now_ms - s->open.began_ms);
    s->all->expired[s->all->n_expired % HF_EXPIRED_MAX].id = s->open.id;
    s->all->expired[s->all->n_expired++ % HF_EXPIRED_MAX].message = message;
    hf_open_end(s);
}

void hf_open_check_time(struct hf_sql_writer *s, uint64_t now_ms)
{
    const struct hf_open_transaction *open = &s->open;
    bool has_idled = now_ms - open->idle_since_ms >= s->all->limits->idle_ms;
    /* The limit protects other writers. Without them, a dump of any size can be loaded. */
    bool is_too_old = s->waiting != NULL && now_ms - open->began_ms >= s->all->limits->transaction_ms;

    if (open->is_idle && s->connection != NULL && s->connection->holder.is_ended) {
        abort_open(s, "memory", HF_SQL_ENDED_FOR_MEMORY, now_ms);
        return;
    }
    if (open->keep_ms != 0 && (has_idled || (s->waiting != NULL && now_ms - open->began_ms >= open->keep_ms)))
        hf_open_end(s);
    if (!open->is_idle || ((has_idled || is_too_old || open->is_read_only || s->all->limits->defers) && defer(s)) ||
        (!has_idled && !is_too_old))
        return;
    hf_counter_add(s->all->timeouts_total, 1);
    abort_open(s, has_idled ? "sql-idle-timeout" : "sql-transaction-timeout",
               has_idled
                   ? "the transaction was rolled back because it was idle for longer than sql-idle-timeout"
                   : "the transaction was rolled back because it was open for longer than sql-transaction-timeout "
                     "and another write was waiting",
               now_ms);
}

const char *hf_open_timeout(const struct hf_sql_writer *s, const struct hf_sql_stream *stream)
{
    /* The newest first, because the id of a lock can recur. */
    for (unsigned age = 1; age <= HF_EXPIRED_MAX && stream->transaction == HF_SQL_OPEN_WRITE; age++) {
        unsigned i = (s->all->n_expired - age) % HF_EXPIRED_MAX;

        if (s->all->expired[i].id == stream->id)
            return s->all->expired[i].message;
    }
    return NULL;
}

bool hf_open_admit(struct hf_sql_writer *s, const struct hf_write *w)
{
    const struct hf_rights_user *user = w->req->user;
    struct hf_open_transaction *open = &s->open;

    if (open->lane != w->req->lane || open->is_lock || w->stream.transaction != HF_SQL_OPEN_WRITE ||
        w->stream.id != open->id)
        return false;
    if (!open->is_deferrable) /* otherwise it would move to the readers without this request */
        hf_open_check_time(s, w->queued_ms);
    /* A client that has missed a reply does not know what it would commit. One whose permissions have changed must not
     * commit what it wrote before. */
    if (!open->is_idle || w->stream.turn != open->turn || (user ? user->changed : 0) != open->user_era) {
        hf_open_end(s);
        return false;
    }
    open->is_idle = false;
    return true;
}

void hf_open_on_ran(struct hf_sql_writer *s, const struct hf_write *w)
{
    const struct hf_write_result *result = &w->request.result;
    uint64_t began_ms = result->is_private ? s->open.began_ms : hf_sql_writer_now_ms(s);
    bool was_ended = w->request.continues && s->open.lane == NULL;

    if (!result->stays_open && !w->request.continues)
        return;
    if (w->request.pages != NULL) {
        hf_lock_on_ran(s, w);
        return;
    }
    hf_open_set(s, (struct hf_open_transaction){0});
    if (result->stays_open && (w->is_abandoned || was_ended))
        s->needs_tidying = true;
    else if (result->stays_open)
        hf_open_set(s, (struct hf_open_transaction){.lane = w->req->lane,
                                                    .owner = w->req->user,
                                                    .user = w->request.user,
                                                    .id = w->request.id,
                                                    .turn = w->request.turn,
                                                    .user_era = w->user_era,
                                                    .began_ms = began_ms,
                                                    .sum = result->sum,
                                                    .is_read_only = result->is_read_only,
                                                    .is_deferrable = result->is_deferrable});
}

void hf_open_on_answered(struct hf_sql_writer *s, const struct hf_write *w)
{
    hf_counter_add(s->all->conflicts_total, w->request.result.has_conflict);
    if (s->open.lane != NULL && s->open.id == w->request.id && s->open.turn == w->request.turn) {
        s->open.is_idle = true;
        s->open.idle_since_ms = hf_sql_writer_now_ms(s);
        if (s->open.is_deferrable) {
            renew_snapshot(s);
            hf_open_check_time(s, s->open.idle_since_ms);
        }
    }
}
