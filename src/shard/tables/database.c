/* database.c: finds a writer's database, which may be dropped and created again at any time.
 *
 * A write is meant for the database that had its name when it arrived. File numbers only grow, so the write fails if it
 * finds a file that is newer than itself. Apply does the same for a write that is already in the log. */
#include "dispatch/imports.h"
#include "tables/writer.h"

/* How often a writer that keeps others waiting checks whether its database still exists. */
#define CHECK_MS 100u

static struct hf_pages *pages_of(const struct hf_sql_writer *s)
{
    return hf_state_pages(s->all->parts.state);
}

void hf_database_on_arrival(const struct hf_sql_writer *s, struct hf_write *w)
{
    bool is_known = s->all->is_settled && !hf_pages_is_default(s->database);

    w->file_max = is_known ? hf_pages_totals(pages_of(s)).next_file - 1 : UINT32_MAX;
}

bool hf_database_admit(struct hf_sql_writer *s, struct hf_write *w, const struct hf_pages_snapshot *snapshot)
{
    if (hf_pages_is_default(s->database))
        return true;
    if (s->realm.id != 0) /* no other database ever has its name */
        w->file_max = UINT32_MAX;
    if (snapshot->file > w->file_max) {
        hf_reply_errorf(&w->req->reply,
                        "NODATABASE the request was not executed: the SQL database '%.*s' was dropped or replaced "
                        "after it was sent",
                        (int)s->database.len, s->name);
        hf_sql_writer_reject(s, w);
        return false;
    }
    w->file_max = snapshot->file;
    w->request.sender.database = (struct hf_sql_database){s->database, snapshot->file};
    return true;
}

/* The commands of `default` name no file, so apply cannot recognize an import that has the same sum (R696). */
bool hf_database_is_current(struct hf_sql_writer *s)
{
    struct hf_pages_snapshot *snapshot;

    if (!hf_pages_is_default(s->database))
        return true;
    if (hf_dispatcher_take_import(s->all->parts.dispatcher)) {
        s->may_be_replaced = true;
        hf_sql_writers_unsettle(s->all);
    }
    if (!s->may_be_replaced)
        return true;
    if (!hf_sql_writers_settle(s->all))
        return false;
    s->may_be_replaced = false;
    snapshot = hf_pages_snapshot(pages_of(s));
    if (snapshot == NULL || snapshot->epoch != s->epoch)
        hf_sql_writer_break(s);
    hf_pages_release(snapshot);
    return !s->is_broken;
}

struct hf_pages_snapshot *hf_database_snapshot_with(const struct hf_sql_writer *s, struct hf_pages_sum sum)
{
    struct hf_pages_snapshot *snapshot = NULL;

    if (hf_pages_open(pages_of(s), s->database, false, &snapshot) == 0 && snapshot->epoch == s->epoch &&
        hf_pages_sum_eq(snapshot->state.sum, sum))
        return snapshot;
    hf_pages_release(snapshot);
    return NULL;
}

void hf_database_watch(struct hf_sql_writer *s, uint64_t now_ms)
{
    struct hf_pages_snapshot *snapshot;
    int rc;

    if (hf_pages_is_default(s->database) || s->is_broken || now_ms - s->checked_ms < CHECK_MS ||
        (s->job.snapshot == NULL && (s->open.lane == NULL || s->waiting == NULL)))
        return;
    s->checked_ms = now_ms;
    rc = hf_pages_open(pages_of(s), s->database, false, &snapshot);
    if (rc == HF_E_NOENT || (rc == 0 && snapshot->epoch != s->epoch))
        hf_sql_writer_break(s);
    hf_pages_release(snapshot);
}

/* ---- a database that does not exist ------------------------------------------------------------------- */

static void on_tick(struct hf_propose_req *tick, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_sql_writer *s = tick->data;

    (void)reply;
    if (fate == HF_FATE_APPLIED)
        s->absence.n_confirmed = s->absence.n_arrived;
    s->absence.is_ticking = false;
    hf_sql_writer_wake(s);
}

void hf_database_confirm(struct hf_sql_writer *s)
{
    struct hf_absence *absence = &s->absence;

    if (absence->is_ticking)
        return;
    absence->tick = (struct hf_propose_req){.data = s, .cb = on_tick};
    absence->n_arrived = s->n_arrived;
    absence->is_ticking = hf_propose_tick(s->all->parts.proposer, &absence->tick) == 0;
}

/* A leader that has been deposed may not know of the database, so it answers only after a later entry (R125). */
static void report_absence(struct hf_sql_writer *s, uint64_t n_arrived)
{
    const struct hf_absence *absence = &s->absence;

    if (s->open.lane != NULL || HF_LIST_FIRST(struct hf_write, &s->writes, in_writes) != s->waiting) {
        hf_sql_writer_break(s);
        return;
    }
    if (s->realm.id != 0) {
        hf_writer_realm_create(s);
        return;
    }
    while (s->waiting != NULL && s->waiting->number <= n_arrived && s->waiting->number <= absence->n_confirmed) {
        hf_sql_reply_no_database(&s->waiting->req->reply, s->database);
        hf_sql_writer_reject(s, s->waiting);
    }
    if (s->waiting != NULL)
        hf_database_confirm(s);
}

/* ---- reading the catalog ------------------------------------------------------------------------------ */

static void run_lookup(struct hf_job *job)
{
    struct hf_sql_writer *s = job->data;

    s->lookup.error = hf_pages_open(pages_of(s), s->database, true, &s->lookup.snapshot);
}

/* The writer keeps its thread for the job that follows. */
static void on_lookup(struct hf_job *job)
{
    struct hf_sql_writer *s = job->data;

    s->is_busy = false;
    s->lookup.is_done = true;
    hf_sql_writer_wake(s);
}

void hf_database_forget(struct hf_sql_writer *s)
{
    if (!s->lookup.is_done)
        return;
    hf_pages_release(s->lookup.snapshot);
    s->lookup = (struct hf_database_lookup){0};
}

struct hf_pages_snapshot *hf_database_open(struct hf_sql_writer *s, uint64_t *n_arrived)
{
    struct hf_database_lookup found = {.n_arrived = s->n_arrived};

    if (s->lookup.is_done && s->lookup.applied == s->applied) {
        found = s->lookup;
        s->lookup.snapshot = NULL;
    } else {
        found.error = hf_pages_open(pages_of(s), s->database, false, &found.snapshot);
    }
    hf_database_forget(s);
    *n_arrived = found.n_arrived;
    s->is_absent = found.error == HF_E_NOENT;
    if (found.error == HF_E_AGAIN) {
        s->lookup = (struct hf_database_lookup){
            .job = {.data = s, .run = run_lookup, .done = on_lookup}, .n_arrived = s->n_arrived, .applied = s->applied};
        hf_sql_writer_submit(s, &s->lookup.job);
    } else if (found.error == HF_E_NOENT) {
        report_absence(s, found.n_arrived);
    } else if (found.error == HF_E_CORRUPT) {
        hf_state_check(s->all->parts.state);
    } else if (found.error != 0 && found.error != HF_E_CANCELED && s->waiting != NULL) {
        hf_sql_writer_fail(s, s->waiting, found.error);
    }
    return found.snapshot;
}
