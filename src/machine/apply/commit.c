/* commit.c: schedules writes to the database and drives the writer thread. Changes accumulate in memory. Periodically
 * the state thread freezes them into a generation, the executor "hf-writer" writes it to SQLite in short steps, and the
 * state thread takes it over. Entries continue to be applied meanwhile.
 *
 * The journal has every entry that the database lacks (I4), so writing is not urgent. Larger generations cost less per
 * change: a row that changes often is written once, and adjacent rows share a page. A generation begins when
 *
 *   - commit-interval has passed, and writing the last one took at most a thirtieth of the time since, or
 *   - changes fill their share of the memory, or
 *   - enough changes for a sorted run have accumulated, or
 *   - the entries since the last one would take long to replay after a crash, or
 *   - writing the changes would take their share of the free disk space, or
 *   - the node is idle and has a large WAL file, which only a small generation truncates, or
 *   - a caller requests it, as a backup does.
 *
 * A generation is written only after the blocks that it names are synced (records/records.h): once it is committed, the
 * journal no longer has their bytes. It also waits until the journal has stored its entries, which are applied as soon
 * as a majority has them: after a power cut, a state that is ahead of its journal would count as damaged (R22).
 *
 * Between generations, the writer thread advances the rewrite of the database, if there is one (rewrite.c). */
#include "apply/internal.h"

#include "apply/pressure.h"
#include "apply/rewriter.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "store/rewrite.h"

#include <inttypes.h>

#define INTERVAL_MS   1000u
#define PAUSE_FACTOR  29u
#define PAUSE_MAX_MS  60000u
#define LOG_BYTES_MAX (192ull << 20)
#define STEP_ROWS     8192u
#define CUT_INTERVALS 10u /* a shorter pause of the load keeps the WAL file */
#define RETRY_MS      1000u
#define DISK_COPIES   3u /* of a changed byte: in the WAL, in the database, and a margin for the previous generation */
#define DISK_ROOM_MIN (12u << 20)
/* At the end: as long as that, if there is so little left that it should be enough. */
#define END_COMMIT_MS    1000u
#define END_COMMIT_BYTES (256ull << 20)
#define END_STEP_ROWS    2048u
#define END_REDO_BYTES   (128ull << 20) /* they wait for the disk in memory */

static void go_on(struct hf_state *st);

/* ---- the writer's thread ------------------------------------------------------------------------- */

static void write_step(struct hf_job *job)
{
    struct hf_state *st = job->data;
    struct commits *c = &st->commits;

    c->written = hf_writer_work(c->job_writer, c->step_rows);
    if (c->written == HF_WRITTEN)
        rewriter_measure(st->rewriter, c->job_writer);
}

static bool awaits_files(const struct commits *c)
{
    return c->awaits_blocks || c->generation_index > c->stored_index;
}

static void submit_step(struct hf_state *st)
{
    struct commits *c = &st->commits;

    if (st->is_closing || st->is_failed || c->is_job_out || awaits_files(c))
        return;
    c->is_job_out = true;
    c->job_writer = c->writer;
    c->database = st->database;
    c->stepped_ms = st->env->boot_ms(st->env);
    st->env->executor_submit(st->env, st->write_executor, &c->job);
}

static void on_blocks_synced(struct hf_records_sync *sync)
{
    struct hf_state *st = sync->data;

    st->commits.awaits_blocks = false;
    submit_step(st);
}

void hf_state_set_stored(struct hf_state *st, uint64_t index)
{
    struct commits *c = &st->commits;
    bool was_waiting = c->is_writing && awaits_files(c);

    c->stored_index = index;
    redo_files_set_stored(st->redo, index);
    if (was_waiting)
        submit_step(st);
}

static void on_retry(struct hf_timer *timer)
{
    struct hf_state *st = timer->data;

    st->commits.begun_ms = st->env->boot_ms(st->env); /* to have waited is no reason for a long pause */
    submit_step(st);
}

/* A full disk is waited for: nothing is lost, and what is acknowledged is in the journal. */
static void on_write_failed(struct hf_state *st)
{
    struct commits *c = &st->commits;
    const char *text;
    int err = hf_writer_error(c->writer, &text);

    if (err == HF_E_CANCELED) /* by commit_stop */
        return;
    if (!hf_writer_retry(c->writer)) {
        state_fail(st, err, text);
        return;
    }
    if (st->is_closing) /* its timers are stopped */
        return;
    c->is_retrying = true;
    redo_files_cut(st->redo, UINT64_MAX); /* their space is needed */
    rewriter_on_disk_full(st);
    HF_LOG_WARN("state", "the database cannot be written now; retrying", "error=\"%s\"", text);
    st->env->timer_start(st->env, &c->retry_timer, RETRY_MS);
}

static void on_step(struct hf_job *job)
{
    struct hf_state *st = job->data;
    struct commits *c = &st->commits;

    c->is_job_out = false;
    /* That one is gone, or about to go. The number alone does not tell: it changes before the writer does. */
    if (c->job_writer != c->writer || c->database != st->database) {
        if (c->is_writing)
            submit_step(st);
        return;
    }
    switch (c->written) {
    case HF_WRITTEN_PART:
        submit_step(st);
        break;
    case HF_WRITTEN_COMMIT:
        c->is_committed = c->is_unsettled = c->awaits_reader = true;
        c->is_retrying = false;
        break;
    case HF_WRITTEN:
        c->is_writing = c->is_retrying = false;
        c->written_ms = st->env->boot_ms(st->env);
        c->pause_ms = hf_writer_is_disk_short(c->writer) ? 0 : PAUSE_FACTOR * (c->written_ms - c->begun_ms);
        c->pause_ms = c->pause_ms < PAUSE_MAX_MS ? c->pause_ms : PAUSE_MAX_MS;
        if (!st->is_closing && hf_writer_can_cut_wal(c->writer))
            st->env->timer_start(st->env, &c->cut_timer, CUT_INTERVALS * c->interval_ms);
        rewriter_on_written(st);
        break;
    case HF_WRITE_FAILED:
        on_write_failed(st);
        break;
    }
    go_on(st);
    state_give_room(st);
}

/* ---- when ---------------------------------------------------------------------------------------- */

static bool is_full_to(const struct commits *c, uint64_t eighths)
{
    return c->held_bytes >= c->memory_max / 8 * eighths;
}

/* A generation must fit into the WAL as a whole, and the journal is not truncated before. One that does not fit
 * also blocks the deletions that would make room. */
uint64_t commit_disk_demand(const struct hf_store *store)
{
    return DISK_COPIES * hf_store_changed_bytes(store) + hf_store_touched_bytes(store);
}

/* While a commit is retried, the node serves from memory for as long as that lasts. */
uint64_t commit_disk_room(const struct hf_state *st)
{
    uint64_t free_bytes = (uint64_t)hf_gauge_get(st->stats.disk_free_bytes), room = free_bytes / 4 * 3;

    if (free_bytes == 0 || st->commits.is_retrying)
        return UINT64_MAX;
    return room > DISK_ROOM_MIN ? room : DISK_ROOM_MIN;
}

static bool is_disk_room_half_used(const struct hf_state *st)
{
    return st->commits.disk_demand >= commit_disk_room(st) / 2;
}

bool commit_is_memory_full(const struct hf_state *st)
{
    const struct commits *c = &st->commits;

    if (hf_records_unwritten_bytes(st->records) >= HF_RECORDS_UNWRITTEN_MAX)
        return true;
    if (c->disk_demand >= commit_disk_room(st) && c->has_changes)
        return true;
    /* Writing them is what gives memory back. */
    return is_full_to(c, 7) && (c->has_changes || c->is_writing || c->is_unsettled);
}

static bool wants_freeze(const struct hf_state *st)
{
    const struct commits *c = &st->commits;

    if (c->is_cut_due)
        return true;
    /* Above half of the memory writes are about to be slowed down (pressure.h). */
    return c->has_changes &&
           (c->is_asked || c->is_run_due || c->changed_bytes >= c->bytes_max || c->log_bytes >= c->log_bytes_max ||
            is_full_to(c, 4) || is_disk_room_half_used(st) || rewriter_wants_commit(st));
}

/* The journal or the memory gets short, or clients wait for the writer. */
static bool is_pressed(const struct hf_state *st)
{
    const struct commits *c = &st->commits;

    return c->log_bytes >= c->log_bytes_max || is_full_to(c, 4) || is_disk_room_half_used(st) ||
           hf_state_pressure(st) > PRESSURE_EASY;
}

static void cancel_cut(struct hf_state *st)
{
    st->commits.is_cut_due = false;
    st->env->timer_stop(st->env, &st->commits.cut_timer);
}

static void submit_maintenance(struct hf_state *st, enum job_kind kind)
{
    struct commits *c = &st->commits;

    c->is_maintaining = true;
    if (kind == JOB_FREEZE) {
        c->may_be_empty = c->is_cut_due;
        c->is_asked = false;
        cancel_cut(st);
        c->log_bytes = 0;
        c->free_bytes_min = 2 * rewriter_spare_bytes(st); /* the threshold of the warning */
        c->begun_ms = st->env->boot_ms(st->env);
        st->env->timer_stop(st->env, &c->timer);
    }
    state_submit(st, state_job_new(st, kind));
}

static void start_timer(struct hf_state *st)
{
    struct commits *c = &st->commits;

    if (hf_timer_is_active(&c->timer))
        return;
    c->log_bytes_seen = c->log_bytes;
    st->env->timer_start(st->env, &c->timer, c->interval_ms);
}

static void share_writer(struct hf_state *st)
{
    struct commits *c = &st->commits;

    if (rewriter_is_at_work(st))
        return;
    rewriter_go_on(st);
    if (!rewriter_is_at_work(st))
        return;
    hf_writer_hurry(c->writer, is_pressed(st));
    c->stepped_ms = st->env->boot_ms(st->env);
}

/* What is to be done next on the state's thread. */
static void go_on(struct hf_state *st)
{
    struct commits *c = &st->commits;

    if (st->is_closing || st->is_failed)
        return;
    if (c->is_writing)
        hf_writer_hurry(c->writer, c->is_asked || c->is_run_due || is_pressed(st));
    if (st->point.step != HF_POINT_NONE)
        point_go_on(st);
    if (c->is_maintaining)
        return;
    if (c->is_unsettled)
        submit_maintenance(st, JOB_SETTLE);
    else if (!c->is_writing && wants_freeze(st) && !rewriter_holds_writer(st) && st->point.step != HF_POINT_KEPT)
        submit_maintenance(st, JOB_FREEZE);
    else if (c->has_old)
        submit_maintenance(st, JOB_FREE);
    else if (!c->is_writing && c->has_changes)
        start_timer(st);
    if (!c->is_writing && !c->is_maintaining)
        share_writer(st);
}

/* The pause is for when much changes: what an idle node has changed is written at once. */
static void on_timer(struct hf_timer *timer)
{
    struct hf_state *st = timer->data;
    struct commits *c = &st->commits;
    bool is_quiet = c->log_bytes == c->log_bytes_seen;

    if (is_quiet || st->env->boot_ms(st->env) >= c->written_ms + c->pause_ms)
        hf_state_commit(st);
    else
        start_timer(st);
}

static void on_cut_timer(struct hf_timer *timer)
{
    struct hf_state *st = timer->data;

    st->commits.is_cut_due = !st->commits.has_changes; /* otherwise a generation follows anyway */
    go_on(st);
}

void hf_state_commit(struct hf_state *st)
{
    HF_ASSERT(!st->is_closing);
    st->commits.is_asked = true; /* after the entries of this turn */
    st->env->post(st->env, &st->task);
}

void commit_on_turn(struct hf_state *st)
{
    go_on(st);
}

struct end_job {
    struct hf_job job;
    struct hf_writer *writer;
};

static void end_writer(struct hf_job *job)
{
    hf_writer_free(((struct end_job *)job->data)->writer);
}

static void on_writer_ended(struct hf_job *job)
{
    hf_free(job->data);
}

void commit_change_writer(struct hf_state *st, struct hf_writer *old, struct hf_writer *next)
{
    struct end_job *end;

    rewriter_leave_writer(st);
    cancel_cut(st);
    st->commits.writer = next;
    if (!old)
        return;
    end = hf_calloc(1, sizeof *end);
    end->writer = old;
    end->job = (struct hf_job){.data = end, .run = end_writer, .done = on_writer_ended};
    st->env->executor_submit(st->env, st->write_executor, &end->job);
}

static void on_swap(struct hf_state *st)
{
    struct commits *c = &st->commits;

    st->env->timer_stop(st->env, &c->retry_timer);
    hf_records_cancel_sync(st->records, &c->sync);
    c->awaits_blocks = c->is_writing = c->is_unsettled = c->awaits_reader = c->is_retrying = false;
    c->pause_ms = 0;
}

void commit_on_job(struct hf_state *st, struct state_job *j)
{
    struct commits *c = &st->commits;
    uint64_t demand_before = c->disk_demand;

    if (j->kind == JOB_FREEZE || j->kind == JOB_SETTLE || j->kind == JOB_FREE)
        c->is_maintaining = false;
    if (j->is_at_point)
        point_on_job(j);
    if (j->is_swapped) {
        on_swap(st);
        rewriter_on_swap(st, j->database);
    }
    if (j->database != st->database) /* a swap is on its way */
        return;
    c->changed_bytes = j->changed_bytes;
    c->disk_demand = j->disk_demand;
    c->frozen_bytes = j->frozen_bytes;
    c->held_bytes = j->held_bytes;
    c->has_changes = j->has_changes;
    c->has_old = j->has_old;
    c->is_run_due = j->is_run_due;
    if ((j->kind == JOB_FREEZE && j->is_frozen) || (j->is_at_point && j->point_index != 0)) {
        c->is_writing = true;
        c->is_committed = false;
        c->generation_index = st->applied_index;
        c->generation_bytes = j->frozen_bytes;
        c->generation_demand = demand_before;
        c->generation_room = commit_disk_room(st);
        room_note_frozen(&st->room);
        c->awaits_blocks = !hf_records_sync(st->records, &c->sync);
        submit_step(st);
    }
    /* A read from before the commit would keep it out of the checkpoint, and the WAL would grow by the next one. */
    if (j->kind == JOB_SETTLE && c->awaits_reader) {
        c->awaits_reader = false;
        submit_step(st);
    }
    if (j->kind == JOB_SETTLE && !j->is_unfinished) {
        c->is_unsettled = false;
        redo_files_cut(st->redo, j->meta.applied_index);
        hf_records_on_durable(st->records, j->meta.applied_index);
        if (st->events.on_durable)
            st->events.on_durable(st->events.data, &j->meta);
    }
    go_on(st);
}

/* ---- beginning and end --------------------------------------------------------------------------- */

void commit_start(struct hf_state *st, const struct hf_state_config *config)
{
    struct commits *c = &st->commits;

    c->timer = (struct hf_timer){.data = st, .cb = on_timer};
    c->retry_timer = (struct hf_timer){.data = st, .cb = on_retry};
    c->cut_timer = (struct hf_timer){.data = st, .cb = on_cut_timer};
    c->job = (struct hf_job){.data = st, .run = write_step, .done = on_step};
    c->sync = (struct hf_records_sync){.data = st, .cb = on_blocks_synced};
    c->writer = hf_store_writer(st->store);
    hf_state_set_stored(st, hf_store_meta(st->store)->applied_index);
    c->memory_max = hf_store_memory_max(st->store);
    /* What redo files have brought is committed even if no entry comes. */
    c->has_changes = !hf_store_is_durable(st->store);
    c->changed_bytes = hf_store_changed_bytes(st->store);
    c->disk_demand = commit_disk_demand(st->store);
    c->held_bytes = hf_store_held_bytes(st->store);
    c->interval_ms = config->commit_interval_ms ? config->commit_interval_ms : INTERVAL_MS;
    c->bytes_max =
        config->commit_bytes_max ? config->commit_bytes_max : c->memory_max / 16 * 7; /* the next one has as much */
    hf_state_set_commit_log_bytes(st, config->commit_log_bytes_max);
    c->step_rows = config->write_step_rows ? config->write_step_rows : STEP_ROWS;
    rewriter_open(st);
}

void commit_stop(struct hf_state *st)
{
    st->env->timer_stop(st->env, &st->commits.timer);
    st->env->timer_stop(st->env, &st->commits.retry_timer);
    cancel_cut(st);
    if (st->commits.writer)
        hf_writer_end_soon(st->commits.writer);
    rewriter_stop(st);
    point_end(st);
}

static void complete_redo_file(struct hf_state *st)
{
    struct hf_redo_piece piece;

    for (uint64_t bytes = 0; bytes < END_REDO_BYTES && hf_store_redo_is_behind(st->store);) {
        hf_store_redo_piece(st->store, true, &piece);
        bytes += piece.bytes.len;
        redo_files_append(st->redo, &piece);
    }
}

void commit_end(struct hf_state *st)
{
    struct hf_store *store = st->store;
    bool is_current = rewriter_close(st), has_blocks = hf_records_finish(st->records);
    uint64_t deadline_ms;

    if (!store)
        return;
    if (has_blocks)
        redo_files_on_synced(st->redo);
    /* The next start applies the changes again, from the journal or from a leader. */
    if (!is_current || !has_blocks || hf_store_meta(store)->applied_index > st->commits.stored_index) {
        hf_store_abandon(store);
        return;
    }
    complete_redo_file(st);
    deadline_ms = st->env->boot_ms(st->env);
    if (hf_store_changed_bytes(store) + hf_store_frozen_bytes(store) < END_COMMIT_BYTES)
        deadline_ms += END_COMMIT_MS;
    /* Clients wait for the restart after a fork. Replaying is faster than a commit and the checkpoint after it. */
    while (!st->is_halted && hf_store_error(store, NULL) == 0 && !hf_store_is_durable(store) &&
           st->env->boot_ms(st->env) <= deadline_ms)
        hf_store_commit_some(store, END_STEP_ROWS);
    if (!hf_store_is_durable(store))
        HF_LOG_INFO("state", "stopping without a commit; the journal has the changes", "entries=%" PRIu64,
                    hf_store_meta(store)->applied_index - hf_store_durable_index(store));
    redo_files_cut(st->redo, hf_store_durable_index(store));
    if (st->ends_with_process)
        hf_store_leave(store);
    else
        hf_store_abandon(store);
}

void hf_state_set_commit_interval(struct hf_state *st, uint64_t commit_interval_ms)
{
    struct commits *c = &st->commits;
    uint64_t before_ms = c->interval_ms;

    c->interval_ms = commit_interval_ms ? commit_interval_ms : INTERVAL_MS;
    if (c->interval_ms < before_ms && hf_timer_is_active(&c->timer))
        st->env->timer_start(st->env, &c->timer, c->interval_ms);
}

void hf_state_set_commit_log_bytes(struct hf_state *st, uint64_t bytes)
{
    st->commits.log_bytes_max = bytes != 0 && bytes < LOG_BYTES_MAX ? bytes : LOG_BYTES_MAX;
}

static uint64_t writer_stall_ms(struct hf_state *st)
{
    struct commits *c = &st->commits;
    uint64_t now_ms = st->env->boot_ms(st->env), progress;

    if (!c->is_job_out && !rewriter_is_at_work(st))
        return 0;
    if (c->writer && (!c->is_job_out || c->job_writer == c->writer)) { /* that of an old database may be gone */
        progress = hf_writer_progress(c->writer);
        if (progress != c->progress)
            c->stepped_ms = now_ms;
        c->progress = progress;
    }
    return now_ms - c->stepped_ms;
}

uint64_t hf_state_stall_ms(struct hf_state *st)
{
    uint64_t writer_ms = writer_stall_ms(st), records_ms = st->records ? hf_records_stall_ms(st->records) : 0;

    return writer_ms > records_ms ? writer_ms : records_ms;
}

bool hf_state_is_stuck(struct hf_state *st, uint64_t patience_ms)
{
    return commit_is_memory_full(st) &&
           (st->commits.is_retrying || hf_records_is_disk_full(st->records) || hf_state_stall_ms(st) >= patience_ms);
}

/* Shares the room on the disk between two generations in the same way as the memory, so that clients are throttled
 * before applying stops. It uses the room at the freeze, because the growing WAL is part of the plan. */
static uint32_t disk_pressure(const struct commits *c, struct pressure_facts f)
{
    if (f.stage == WRITER_IDLE || c->is_retrying)
        return 0;
    f.memory_max = c->generation_room;
    f.held_bytes = f.changed_bytes = c->disk_demand;
    f.frozen_bytes = 0;
    f.generation_bytes = c->generation_demand;
    return (uint32_t)hf_min_u64(pressure_of(&f), PRESSURE_HIGH);
}

uint32_t hf_state_pressure(const struct hf_state *st)
{
    const struct commits *c = &st->commits;
    struct pressure_facts f = {.memory_max = c->memory_max,
                               .held_bytes = c->held_bytes,
                               .changed_bytes = c->changed_bytes,
                               .frozen_bytes = c->frozen_bytes};
    uint64_t of_blocks = hf_records_unwritten_bytes(st->records) * PRESSURE_FULL / HF_RECORDS_UNWRITTEN_MAX;
    uint32_t of_memory, of_disk, of_rows;

    if (c->is_writing && c->writer) {
        f.stage = c->is_committed ? WRITER_CHECKPOINTS : WRITER_COMMITS;
        f.generation_bytes = c->generation_bytes;
        f.done_permille = awaits_files(c) ? 0 : hf_writer_done_permille(c->writer, c->is_committed);
    }
    of_memory = pressure_of(&f);
    of_disk = disk_pressure(c, f);
    of_rows = of_memory > of_disk ? of_memory : of_disk;
    return of_blocks <= of_rows ? of_rows : of_blocks < 1000 ? (uint32_t)of_blocks : 1000;
}
