/* state.c: the state thread. The loop collects committed entries and reads in one queue and submits them to the
 * executor "hf-state" as one job per iteration; the replies return together. Short maintenance jobs for the writer,
 * which stores the changes on its own thread (commit.c), run between those jobs.
 *
 * A swap is a separate job, so its position in the queue separates the old database from the new one. The loop switches
 * to the new database when the swap is requested: a commit of the old one that is still in progress is not reported,
 * because its index has no meaning for the new database's log.
 *
 * A job that changes replicated settings returns a list of all of them. The loop compares it with the previous list and
 * reports the differences before it delivers the replies of that job.
 *
 * Ownership: `store` and the fields that the run functions use belong to the executor's thread from open until
 * executor_close returns. Everything else belongs to the loop. Only jobs carry data between the two, except that the
 * loop runs short reads itself while no job is out (brief.c).
 *
 * A committed entry passes hf_state_apply and on_task on the loop thread, run_items and run_entry on the state thread,
 * and finish_job and deliver_entry on the loop thread again. */
#include "apply/apply.h"

#include "apply/internal.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/metrics.h"
#include "map/invariants.h"
#include "store/meter.h"
#include "store/pages.h"
#include "store/rewrite.h"
#include "store/runs.h"
#include "store/users.h"
#include "trace/trace.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define QUEUE_BYTES_MAX  (128ull << 20)
#define REPLY_BYTES_MAX  (4ull << 30)
#define MANY_BYTES       (1ull << 20) /* of entries: they had better come together */
#define MANY_COMMANDS    8u           /* of about 128 bytes: their rows are prefetched ... */
#define LARGE_BYTES      (4 << 20)    /* ... if all rows exceed the cache of a core */
#define QUEUE_JOBS       4u           /* a full queue has so many */
#define SETTLE_ROWS      4096u        /* taken over by one job: less than a millisecond */
#define FREE_ROWS        16384u       /* likewise */
#define MEASURE_ROWS     256u         /* likewise, unless they are read from the disk */
#define CLOSE_SCRIPTS_MS 1000u        /* scripts may delay hf_state_close for this long */

static void finish_job(struct hf_job *job);
static void run_job(struct hf_job *job);

/* A job keeps its buffer for the feed for the next entries, unless it has grown larger. */
#define FEED_KEPT_BYTES (256u << 10)

struct state_job *state_job_new(struct hf_state *st, enum job_kind kind)
{
    struct state_job *j = st->pool;

    if (j)
        st->pool = j->next;
    else
        j = hf_calloc(1, sizeof *j);
    j->st = st;
    j->job = (struct hf_job){.data = j, .run = run_job, .done = finish_job};
    j->kind = kind;
    j->n = j->n_done = 0;
    j->entry_bytes = j->grown_bytes = 0;
    j->err = 0;
    j->reply_bytes = 0;
    j->is_resumed = j->is_check = j->is_cut = false;
    j->is_damaged = j->has_all_users = j->is_unfinished = j->is_swapped = j->has_settings = j->is_at_point = false;
    j->swap = NULL;
    j->writer = j->old_writer = NULL;
    j->settings.len = 0;
    j->feed.index = j->feed.begun = 0;
    if (j->feed.records.cap > FEED_KEPT_BYTES)
        hf_buf_free(&j->feed.records);
    j->feed.records.len = 0;
    if (j->feed.users.cap > FEED_KEPT_BYTES)
        hf_buf_free(&j->feed.users);
    j->feed.users.len = 0;
    return j;
}

void state_job_recycle(struct state_job *j)
{
    hf_records_changes_free(&j->records);
    halt_free(j->halt);
    j->halt = NULL;
    j->next = j->st->pool;
    j->st->pool = j;
}

void state_job_push(struct state_job *j, uintptr_t item)
{
    if (j->n == j->cap) {
        j->cap = j->cap ? j->cap * 2 : 16;
        j->items = hf_realloc(j->items, j->cap * sizeof j->items[0]);
    }
    j->items[j->n++] = item;
}

/* ---- on the state thread ------------------------------------------------------------------------- */

/* Applies one entry (apply.c). Every node does so, but replies are built only where a client may need them. The digest
 * is copied now, because later entries change it before the loop sees this one. */
static int run_entry(struct state_job *j, struct hf_state_entry *req)
{
    struct hf_apply_result *result = req->wants_replies ? &req->result : NULL;
    struct inline_reads reads = {.st = j->st, .next = req->reads};
    struct hf_apply_notes notes = {.result = result,
                                   .reads = req->reads != NULL ? &reads : NULL,
                                   .feed = &j->feed,
                                   .times_ns = req->times_ns,
                                   .env = j->st->env,
                                   .changes = &j->records,
                                   .current = &j->st->current};
    int err;

    current_begin(j->st, req->entry);
    err = hf_apply_commands(j->st->store, req->entry, HF_ENTRY_COMMANDS_MAX, &notes, j->why, sizeof j->why);
    hf_tally_clear(&reads.excess);
    j->reply_bytes += req->result.replies.buf.len;
    j->has_settings = j->has_settings || notes.are_settings_changed;
    if (err == 0 && atomic_load_explicit(&j->st->monitor.has_interrupted, memory_order_relaxed)) {
        /* The entry has a result that no other node has. A failed store commits nothing; the next start replays it. */
        err = HF_E_CANCELED;
        hf_store_fail(j->st->store, err, "a script was interrupted");
    }
    if (err == 0 && notes.are_settings_changed) {
        j->halt = halt_check(j->st);
        point_check(j);
    }
    current_end(j->st, req->entry, err);
    memcpy(req->digest, hf_store_meta(j->st->store)->digest, sizeof req->digest);
    hf_counter_add(j->st->stats.entries, 1);
    if (result && !result->is_spare)
        hf_counter_add(j->st->stats.commands, result->n);
    return err;
}

int64_t state_guess_clock_ms(struct hf_state *st, uint64_t now_ms)
{
    int64_t log_time_ms = hf_store_log_time_ms(st->store);

    if (log_time_ms != st->log_time_ms) {
        st->log_time_ms = log_time_ms;
        st->log_moved_ms = now_ms;
    }
    return log_time_ms + (int64_t)(now_ms - st->log_moved_ms);
}

static int run_read(struct state_job *j, struct hf_state_read *req, uint64_t now_ms)
{
    const char *text;
    int err;

    if (req->tried != NULL)
        (void)inline_try(j->st, req, false);
    else
        long_reads_try(j->st, req, j->submitted_ns, now_ms);
    /* A failed store reports every key as absent, which must not become a reply (R15). */
    err = j->st->is_blank ? 0 : hf_store_error(j->st->store, &text);
    if (err != 0)
        snprintf(j->why, sizeof j->why, "%s", text);
    return err;
}

static void note_changes(struct hf_state *st, bool is_on)
{
    if (st->is_noting != is_on)
        hf_store_note_changes(st->store, is_on);
    st->is_noting = is_on;
}

/* Runs the entries and reads of a job in the order of their submission, so a read sees every entry before it. If memory
 * is short, the job ends before an entry, and the rest is submitted again later (stall.c). */
static void run_items(struct state_job *j)
{
    uint64_t started = j->st->env->boot_ns(j->st->env), now_ms = started / 1000000;
    bool uses_disk = hf_store_is_cold(j->st->store) || j->entry_bytes >= MANY_BYTES;
    bool reads_ahead = uses_disk || (j->n + j->entry_bytes / 128 >= MANY_COMMANDS &&
                                     hf_gauge_get(j->st->stats.cache_bytes) > LARGE_BYTES);
    uint64_t changed_bytes = hf_store_changed_bytes(j->st->store);
    uint32_t looked_up = j->n_done;

    hf_histogram_record(j->st->stats.wait_us, (started - j->submitted_ns) / 1000);
    j->feed.wants = atomic_load(&j->st->feed_wants);
    note_changes(j->st, (j->feed.wants & (HF_FEED_READY | HF_FEED_KEYS)) != 0);
    for (; j->n_done < j->n && !j->st->is_halted; j->n_done++) {
        uintptr_t item = j->items[j->n_done];

        if (j->is_cut || (!(item & ITEM_IS_READ) && stall_cuts_entry(j)))
            break;
        if (j->n_done == looked_up && reads_ahead)
            looked_up = state_read_ahead(j, looked_up, uses_disk);
        if (atomic_load_explicit(&j->st->is_in_hurry, memory_order_relaxed)) {
            j->st->is_stopped = true;
            break;
        }
        if (item & ITEM_IS_READ)
            j->err = run_read(j, (struct hf_state_read *)(item & ~ITEM_IS_READ), now_ms);
        else
            j->err = run_entry(j, (struct hf_state_entry *)item);
        if (j->err != 0)
            break;
    }
    hf_records_judge(j->st->store, &j->records);
    if (hf_store_changed_bytes(j->st->store) > changed_bytes)
        j->grown_bytes = hf_store_changed_bytes(j->st->store) - changed_bytes;
    if (j->entry_bytes >= MANY_BYTES)
        hf_store_redo_keep_up(j->st->store, j->entry_bytes);
    (void)state_guess_clock_ms(j->st, now_ms); /* notes that log time has moved */
    if (j->has_settings)
        hf_settings_list(j->st->store, &j->settings, &j->level);
    hf_histogram_record(j->st->stats.run_us, (j->st->env->boot_ns(j->st->env) - started) / 1000);
}

static void keep_meta(struct state_job *j, const struct hf_store_meta *meta)
{
    j->configuration.len = 0;
    hf_buf_put(&j->configuration, meta->configuration.ptr, meta->configuration.len);
    j->meta = *meta;
    j->meta.configuration = hf_buf_slice(&j->configuration);
}

/* What the writer has committed becomes known a few rows at a time, so that no entry waits long. */
static void run_settle(struct state_job *j)
{
    struct hf_store *store = j->st->store;

    j->is_unfinished = !hf_store_settle(store, SETTLE_ROWS);
    if (!j->is_unfinished) {
        hf_store_measure(store);
        keep_meta(j, hf_store_durable_meta(store));
    }
}

static void put_user(void *data, struct hf_slice name, struct hf_slice text)
{
    hf_buf_put_slice(data, name);
    hf_buf_put_slice(data, text);
}

/* The old database is abandoned without a commit, and its errors are ignored, because the log continues from the new
 * one. */
static void run_swap(struct state_job *j)
{
    struct hf_state *st = j->st;
    struct hf_store_config config = st->store_config;

    long_reads_leave(st);
    st->is_blank = false;
    j->old_writer = hf_store_abandon_at_work(st->store);
    st->store = NULL;
    config.path = j->swap->path;
    j->err = hf_store_open(&config, st->registry, &st->store, j->why, sizeof j->why);
    if (j->err == 0)
        j->err = hf_accept_store(st->store, config.path, j->why, sizeof j->why);
    if (j->err == 0) {
        hf_store_use_pages(st->store, st->pages);
        hf_store_account_visit(st->store, put_user, &j->feed.users);
    }
    if (j->err != 0) {
        j->is_damaged = j->err == HF_E_CORRUPT;
        hf_store_abandon(st->store);
        st->store = NULL;
        return;
    }
    keep_meta(j, hf_store_meta(st->store));
    hf_settings_list(st->store, &j->settings, &j->level);
    hf_records_find_files(st->env->fs, hf_records_dir(st->records), &j->records);
    hf_records_judge(st->store, &j->records);
    j->is_swapped = j->has_settings = j->has_all_users = true;
    j->halt = halt_check(st);
    st->is_noting = false;
    j->feed.index = j->meta.applied_index;
    hf_feed_gap(&j->feed);
    j->writer = hf_store_writer(st->store);
}

/* Replaces the database with a blank one, because commands such as INFO still need a store. */
static void run_suspend(struct state_job *j)
{
    struct hf_state *st = j->st;
    struct hf_store_config config = st->store_config;

    long_reads_leave(st);
    if (st->store)
        j->old_writer = hf_store_abandon_at_work(st->store);
    config.path = "";
    config.is_blank = st->is_blank = true;
    j->err = hf_store_open(&config, st->registry, &st->store, j->why, sizeof j->why);
    HF_ASSERT(j->err == 0);
    st->is_stopped = st->is_noting = st->is_halted = false;
}

bool state_freeze(struct state_job *j)
{
    uint64_t free_bytes = (uint64_t)hf_gauge_get(j->st->stats.disk_free_bytes);
    bool is_unknown = free_bytes == 0 && j->st->commits.free_bytes_min == 0;

    if (hf_store_level(j->st->store) >= HF_LEVEL_SHARDS) /* a release that opens a lower level would ignore the runs */
        hf_store_allow_runs(j->st->store, is_unknown ? UINT64_MAX : free_bytes, j->st->commits.free_bytes_min);
    if (hf_store_redo_is_behind(j->st->store))
        hf_store_redo_piece(j->st->store, true, &j->piece);
    return hf_store_freeze(j->st->store);
}

/* Runs a job, and copies into it the figures that the loop needs, since the next job may be using the store by then.
 * After an error no job runs until a suspension, because the state may contain a part of an entry. */
static void run_in_turn(struct state_job *j)
{
    struct hf_state *st = j->st;
    const char *text;

    if (st->is_stopped && j->kind != JOB_SUSPEND)
        return;
    if (stall_cuts_job(j) && j->kind == JOB_REPORT)
        return;
    switch (j->kind) {
    case JOB_ITEMS:
        run_items(j);
        break;
    case JOB_FREEZE:
        if (j->st->commits.may_be_empty)
            hf_store_request_generation(j->st->store);
        j->is_frozen = state_freeze(j);
        break;
    case JOB_SETTLE:
        run_settle(j);
        break;
    case JOB_FREE:
        hf_store_free_some(st->store, FREE_ROWS);
        break;
    case JOB_MEASURE:
        hf_store_size_some(st->store, MEASURE_ROWS);
        break;
    case JOB_SWAP:
        run_swap(j);
        break;
    case JOB_SUSPEND:
        run_suspend(j);
        break;
    case JOB_REPORT:
        hf_settings_list(st->store, &j->settings, &j->level);
        hf_store_account_visit(st->store, put_user, &j->feed.users);
        j->has_settings = j->has_all_users = true;
        break;
    }
    if (st->is_blank)
        return;
    if (st->store != NULL)
        hf_store_rest(st->store);
    if (j->err == 0 && st->store != NULL) {
        j->err = hf_store_error(st->store, &text);
        if (j->err != 0)
            snprintf(j->why, sizeof j->why, "%s", text);
    }
    st->is_stopped = st->is_stopped || j->err != 0;
    if (st->store == NULL)
        return;
    j->is_damaged = j->err != 0 && hf_store_error(st->store, NULL) == HF_E_CORRUPT;
    if (j->kind != JOB_FREEZE && !j->is_at_point && !st->is_stopped && !redo_files_are_busy(st->redo) &&
        hf_store_redo_is_due(st->store))
        hf_store_redo_piece(st->store, false, &j->piece);
    if (j->has_settings)
        j->limit = hf_limit_of(st->store);
    j->size = hf_store_size(st->store);
    j->next_due_ms = hf_store_next_due_ms(st->store);
    j->log_time_ms = hf_store_log_time_ms(st->store);
    j->changed_bytes = hf_store_changed_bytes(st->store);
    j->disk_demand = commit_disk_demand(st->store);
    j->frozen_bytes = hf_store_frozen_bytes(st->store);
    j->held_bytes = hf_store_held_bytes(st->store);
    j->has_changes =
        hf_store_meta(st->store)->applied_index != hf_store_durable_index(st->store) || hf_store_has_garbage(st->store);
    j->is_run_due = hf_store_is_run_due(st->store);
    j->has_old = hf_store_free_some(st->store, 0);
}

static void run_job(struct hf_job *job)
{
    struct state_job *j = job->data;
    struct hf_state *st = j->st;

    long_reads_take_turn(st);
    hf_monitor_attach(&st->monitor);
    run_in_turn(j);
    hf_monitor_attach(NULL);
    long_reads_give_turn(st);
}

/* ---- on the loop thread -------------------------------------------------------------------------- */

void state_submit(struct hf_state *st, struct state_job *j)
{
    j->submitted_ns = st->env->boot_ns(st->env);
    j->disk_room = commit_disk_room(st);
    j->database = st->database;
    st->n_users++;
    atomic_fetch_add(&st->longs.n_jobs, 1);
    st->env->executor_submit(st->env, st->executor, &j->job);
}

static void report_due(struct hf_state *st, int64_t due_ms)
{
    if (due_ms == st->reported_due_ms)
        return;
    st->reported_due_ms = due_ms;
    if (st->events.on_next_due)
        st->events.on_next_due(st->events.data, due_ms);
}

static void decode_map(struct hf_state *st)
{
    struct hf_map *map = hf_map_decode(hf_buf_slice(&st->settings));

    st->shard = hf_map_decode_own_shard(hf_buf_slice(&st->settings));
    if (map && st->map && map->version == st->map->version) {
        hf_free(map);
        return;
    }
    if (map)
        hf_map_check_invariants(map);
    hf_free(st->map);
    st->map = map;
}

/* is_all: also those that stay as they are. */
static void tell_settings(struct hf_state *st, const struct hf_buf *now, uint32_t level, bool is_all)
{
    struct hf_buf before = st->settings;

    st->settings = (struct hf_buf){0};
    hf_buf_put(&st->settings, now->data, now->len);
    st->level = level;
    decode_map(st);
    if (st->events.on_setting)
        hf_settings_compare(&before, now, is_all, st->events.on_setting, st->events.data);
    hf_buf_free(&before);
}

static void tell_users(struct hf_state *st, const struct hf_buf *users)
{
    struct hf_reader in = hf_reader(hf_buf_slice(users));

    while (st->events.on_user && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        st->events.on_user(st->events.data, name, text);
    }
}

static void tell_settings_and_users(struct state_job *j)
{
    struct hf_state *st = j->st;

    /* Also of a database that is about to be replaced: its remaining reads are checked against them (R230). */
    if (j->has_settings)
        tell_settings(st, &j->settings, j->level, j->kind == JOB_SWAP);
    if (j->has_all_users && st->events.on_users)
        st->events.on_users(st->events.data, hf_buf_slice(&j->feed.users));
    else
        tell_users(st, &j->feed.users);
}

/* Those that the database of open had, and its users. */
static void tell_first_settings(struct hf_state *st)
{
    struct hf_buf now = st->settings;

    if (st->are_settings_told)
        return;
    tell_users(st, &st->users);
    hf_buf_free(&st->users);
    st->are_settings_told = true;
    st->settings = (struct hf_buf){0};
    tell_settings(st, &now, st->level, true);
    hf_buf_free(&now);
}

/* Returns an entry to its submitter: on_applied in propose.c if it was proposed here. The applied index advances first,
 * so that the client's next command finds it. The changes may still be only in memory; the journals make them
 * durable. */
static void deliver_entry(struct hf_state *st, struct hf_state_entry *req, bool is_done)
{
    HF_ASSERT(req->entry != NULL && st->queued_bytes >= req->entry->len); /* it is delivered once */
    if (is_done && req->entry->index > st->applied_index) {
        st->applied_index = req->entry->index;
        if (st->events.on_digest)
            st->events.on_digest(st->events.data, st->applied_index, req->digest);
    }
    req->is_failed = !is_done;
    if (is_done) {
        uint64_t now_ns = st->env->boot_ns(st->env);

        hf_histogram_record(st->stats.entry_us, (now_ns - req->given_ns) / 1000);
        hf_trace_tell(&(struct hf_trace_span){.trace = hf_trace_of_entry(req->entry),
                                              .stage = HF_TRACE_APPLY,
                                              .start_ns = req->given_ns,
                                              .end_ns = now_ns,
                                              .index = req->entry->index});
    }
    st->queued_bytes -= req->entry->len;
    hf_log_entry_unref(req->entry);
    req->entry = NULL;
    if (req->cb) {
        req->cb(req);
        return;
    }
    hf_apply_result_free(&req->result);
    hf_free(req);
}

void state_deliver_items(struct state_job *j, bool is_void)
{
    for (uint32_t i = 0; i < j->n; i++) {
        uintptr_t item = j->items[i];

        if (item & ITEM_IS_READ)
            long_reads_deliver(j->st, (struct hf_state_read *)(item & ~ITEM_IS_READ), i < j->n_done);
        else
            deliver_entry(j->st, (struct hf_state_entry *)item, i < j->n_done && !is_void);
    }
    hf_gauge_set(j->st->stats.queued_bytes, (int64_t)j->st->queued_bytes);
}

/* The new database is in its place. */
static void deliver_swap(struct state_job *j)
{
    struct hf_state *st = j->st;
    struct hf_state_swap *swap = j->swap;

    hf_free(st->path);
    st->path = hf_strdup(swap->path);
    redo_files_swap(st->redo, st->path);
    hf_records_on_durable(st->records, j->meta.applied_index);
    if (st->is_suspended)
        st->is_suspended = st->is_failed = false;
    st->applied_index = j->meta.applied_index;
    if (st->queued_index < st->applied_index)
        st->queued_index = st->applied_index;
    report_due(st, j->next_due_ms);
    swap->meta = j->meta;
    swap->cb(swap);
}

static void stop_node(struct hf_state *st, int err, const char *why)
{
    if (st->is_failed && !st->is_suspended)
        return;
    st->is_failed = true;
    commit_stop(st);
    if (st->events.on_failed && !atomic_load(&st->monitor.has_interrupted))
        st->events.on_failed(st->events.data, err, why);
}

/* Whether the newest database is a blank one. */
static bool is_blank(const struct hf_state *st)
{
    return st->is_suspended && st->suspended_database == st->database;
}

void state_fail(struct hf_state *st, int err, const char *why)
{
    if (is_blank(st))
        return;
    if (err != HF_E_CORRUPT || !st->events.on_damaged || st->is_closing) {
        stop_node(st, err, why);
        return;
    }
    hf_state_suspend(st);
    st->events.on_damaged(st->events.data, why);
}

static uint64_t queue_limit(const struct hf_state *st)
{
    return room_for_queue(&st->room, st->commits.held_bytes);
}

/* A suspended state discards its entries. It always has room, because its repair waits for their delivery. */
static bool has_room(const struct hf_state *st)
{
    return st->is_suspended ||
           (!st->is_failed && st->queued_bytes <= queue_limit(st) / 2 && !commit_is_memory_full(st));
}

void state_give_room(struct hf_state *st)
{
    stall_go_on(st);
    if (!st->wants_room || st->is_closing || !has_room(st))
        return;
    st->wants_room = false;
    if (st->events.on_room)
        st->events.on_room(st->events.data); /* more entries may come from inside */
}

/* The job belongs to a database that was suspended meanwhile, or to the blank one: only those that wait are told. */
static void finish_void_job(struct state_job *j)
{
    struct hf_state *st = j->st;

    hf_buf_free(&j->piece.bytes); /* its blocks are discarded */
    j->piece = (struct hf_redo_piece){0};
    if (j->kind == JOB_ITEMS) {
        st->n_out--;
        state_deliver_items(j, true);
        if (st->is_held && !st->is_closing)
            st->env->post(st->env, &st->task);
    }
    if (j->old_writer)
        commit_change_writer(st, j->old_writer, j->writer);
    if (j->kind == JOB_SUSPEND) {
        st->commits.is_maintaining = st->commits.is_writing = false;
        st->commits.changed_bytes = st->commits.frozen_bytes = st->commits.held_bytes = 0;
        st->commits.disk_demand = 0;
        state_give_room(st);
    }
    if (j->kind == JOB_SWAP)
        j->swap->cb(j->swap);
    state_job_recycle(j);
}

/* Before the replies, which may refer to the blocks, and before the piece of the redo file. Also after an error,
 * because the store may still commit the earlier entries of the job. */
static void take_records(struct state_job *j)
{
    struct hf_state *st = j->st;

    if (j->is_swapped)
        hf_records_keep_files(st->records);
    hf_records_take(st->records, &j->records);
}

static void report_size(struct hf_state *st, struct hf_size size, const struct hf_limit *limit)
{
    st->size = size;
    hf_gauge_set(st->stats.size_bytes, (int64_t)size.bytes);
    if (!limit)
        return;
    st->limit = *limit;
    hf_gauge_set(st->stats.limit_bytes, (int64_t)limit->bytes);
}

/* One job at a time, so that entries and reads wait for one step at most. */
static void go_on_measuring(struct hf_state *st)
{
    if (!st->size.is_partial || st->level < HF_LEVEL_EVICTION || st->is_measuring || st->is_closing)
        return;
    st->is_measuring = true;
    state_submit(st, state_job_new(st, JOB_MEASURE));
}

struct hf_size hf_state_size(const struct hf_state *st)
{
    return st->size;
}

const struct hf_limit *hf_state_limit(const struct hf_state *st)
{
    return &st->limit;
}

/* A job has returned to the loop. Its effects are reported before its replies: the size, the settings, the users and
 * the feed. A client that has a reply can therefore rely on this node to act on the change, for example to refuse a
 * revoked permission. Last, the writer may begin a commit (commit.c), and paused delivery may resume. */
static void finish_job(struct hf_job *job)
{
    struct state_job *j = job->data;
    struct hf_state *st = j->st;

    st->n_users--;
    stall_abandon(st);
    if (j->is_cut && j->kind == JOB_REPORT) {
        st->stall.owes_report = true;
        state_job_recycle(j);
        stall_go_on(st);
        return;
    }
    if (j->is_cut)
        stall_take_rest(j);
    if (j->kind == JOB_MEASURE)
        st->is_measuring = false;
    if (j->is_damaged && j->database >= st->suspended_database)
        state_fail(st, HF_E_CORRUPT, j->why);
    if (st->is_suspended && j->database <= st->suspended_database) {
        finish_void_job(j);
        return;
    }
    take_records(j);
    if (j->piece.bytes.len != 0)
        redo_files_append(st->redo, &j->piece);
    if (j->err == 0 && (!st->is_failed || j->is_swapped))
        report_size(st, j->size, j->has_settings ? &j->limit : NULL);
    if (j->kind == JOB_REPORT)
        st->borrowed_index = 0;
    if (j->halt && j->err == 0)
        halt_report(j);
    if (j->err == 0 && st->borrowed_index == 0)
        tell_settings_and_users(j);
    if (j->err == 0 && j->log_time_ms > st->time_ms)
        st->time_ms = j->log_time_ms;
    /* A store that failed under an entry has not done all of it. */
    if (j->err == 0 && j->feed.records.len != 0 && st->events.on_feed)
        st->events.on_feed(st->events.data, hf_buf_slice(&j->feed.records));
    if (j->kind == JOB_ITEMS) {
        st->n_out--;
        room_note_applied(&st->room, j->entry_bytes, j->grown_bytes);
        state_deliver_items(j, false);
        if (st->is_held && !st->is_closing)
            st->env->post(st->env, &st->task);
    }
    if (j->kind == JOB_SWAP)
        commit_change_writer(st, j->old_writer, j->writer);
    if (j->is_swapped)
        deliver_swap(j);
    if (j->err != 0) {
        stop_node(st, j->err, j->why);
    } else if (!st->is_failed) {
        if (j->kind != JOB_SWAP)
            report_due(st, j->next_due_ms);
        commit_on_job(st, j);
        go_on_measuring(st);
    }
    state_job_recycle(j);
    state_give_room(st);
}

static void submit_open(struct hf_state *st)
{
    struct state_job *j = st->open;

    st->open = NULL;
    st->is_held = false;
    if (!j)
        return;
    if (j->entry_bytes != 0)
        hf_records_find_fetched(st->records, &j->records);
    st->n_out++;
    state_submit(st, j);
}

/* Entries come faster than they are applied: the more of them are in one job, the less each costs (ahead.c). */
static bool should_hold(const struct hf_state *st)
{
    return st->open && st->n_out >= 2 && st->queued_bytes >= MANY_BYTES &&
           st->open->entry_bytes < queue_limit(st) / QUEUE_JOBS;
}

/* Submits the entries and reads of this loop turn as one job, so that they share the switch of threads. */
static void on_task(struct hf_task *task)
{
    struct hf_state *st = task->data;

    brief_run(st);
    st->is_held = st->stall.rest || should_hold(st);
    if (!st->is_held)
        submit_open(st);
    tell_first_settings(st);
    if (st->first_due_ms != 0) {
        int64_t due_ms = st->first_due_ms;
        st->first_due_ms = 0;
        report_due(st, due_ms);
    }
    commit_on_turn(st);
}

static struct state_job *open_job(struct hf_state *st)
{
    if (!st->open)
        st->open = state_job_new(st, JOB_ITEMS);
    st->env->post(st->env, &st->task);
    return st->open;
}

/* Queues a committed entry, which cannot be refused any more. The limit on the queue works by pausing the delivery of
 * further entries (hf_state_is_full). */
void hf_state_apply(struct hf_state *st, struct hf_state_entry *req)
{
    struct state_job *j;

    HF_ASSERT(!st->is_closing);
    HF_ASSERT(req->entry->index != 0);
    j = open_job(st);
    req->result = (struct hf_apply_result){
        .pool = req->result.pool, .accounts = req->result.accounts, .is_spare = req->result.is_spare};
    req->next = NULL;
    req->given_ns = st->env->boot_ns(st->env);
    state_job_push(j, (uintptr_t)req);
    j->entry_bytes += req->entry->len;
    st->queued_bytes += req->entry->len;
    st->commits.log_bytes += req->entry->len;
    if (req->entry->index > st->queued_index)
        st->queued_index = req->entry->index;
    hf_gauge_set(st->stats.queued_bytes, (int64_t)st->queued_bytes);
    if (req->ends_job)
        submit_open(st);
}

void state_queue_read(struct hf_state *st, struct hf_state_read *req)
{
    state_job_push(open_job(st), (uintptr_t)req | ITEM_IS_READ);
}

void hf_state_read(struct hf_state *st, struct hf_state_read *req)
{
    HF_ASSERT(!st->is_closing);
    HF_ASSERT(req->command->read != NULL || req->tried != NULL);
    req->reply = (struct hf_reply){.claim = req->claim};
    req->needs_tick = false;
    req->phase = HF_READ_NEW;
    state_queue_read(st, req);
}

void hf_state_swap(struct hf_state *st, struct hf_state_swap *swap)
{
    struct state_job *j;

    HF_ASSERT(!st->is_closing);
    submit_open(st); /* still for the old one */
    tell_first_settings(st);
    st->first_due_ms = 0;
    st->database++;
    st->queued_index = 0;
    j = state_job_new(st, JOB_SWAP);
    j->swap = swap;
    state_submit(st, j);
}

void hf_state_suspend(struct hf_state *st)
{
    if (is_blank(st) || st->is_closing)
        return;
    submit_open(st);
    st->is_suspended = st->is_failed = true;
    commit_stop(st);
    hf_records_keep_files(st->records);
    st->first_due_ms = 0;
    st->suspended_database = ++st->database;
    state_submit(st, state_job_new(st, JOB_SUSPEND));
}

bool hf_state_is_suspended(const struct hf_state *st)
{
    return st->is_suspended;
}

bool hf_state_has_failed(const struct hf_state *st)
{
    return st->is_failed;
}

struct hf_slice hf_state_settings(const struct hf_state *st)
{
    return hf_buf_slice(&st->settings);
}

const struct hf_map *hf_state_map(const struct hf_state *st)
{
    return st->map;
}

uint32_t hf_state_shard(const struct hf_state *st)
{
    return st->shard;
}

void hf_state_borrow(struct hf_state *st, uint64_t index, uint32_t level, struct hf_slice settings)
{
    struct hf_buf now = {0};

    HF_ASSERT(index != 0);
    tell_first_settings(st);
    hf_buf_put(&now, settings.ptr, settings.len);
    tell_settings(st, &now, level, false);
    hf_buf_free(&now);
    st->borrowed_index = index;
}

bool hf_state_is_borrowing(const struct hf_state *st)
{
    return st->borrowed_index != 0;
}

void hf_state_end_borrowing(struct hf_state *st)
{
    HF_ASSERT(!st->is_suspended && st->queued_index >= st->borrowed_index);
    submit_open(st);
    state_submit(st, state_job_new(st, JOB_REPORT));
}

uint64_t hf_state_reported_index(const struct hf_state *st)
{
    return st->borrowed_index != 0 ? st->borrowed_index : st->applied_index;
}

const char *hf_state_path(const struct hf_state *st)
{
    return st->path;
}

const char *hf_state_vfs(const struct hf_state *st)
{
    return st->vfs;
}

struct hf_pages *hf_state_pages(const struct hf_state *st)
{
    return st->pages;
}

void hf_state_check(struct hf_state *st)
{
    if (!st->is_closing)
        open_job(st)->is_check = true;
}

struct hf_records *hf_state_records(const struct hf_state *st)
{
    return st->records;
}

uint32_t hf_state_level(const struct hf_state *st)
{
    return st->level > st->level_before ? st->level : st->level_before;
}

void hf_state_set_level_before(struct hf_state *st, uint32_t level)
{
    st->level_before = level;
}

bool hf_state_wall_offset(const struct hf_state *st, int64_t *offset_ms)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&st->settings));

    *offset_ms = 0;
    while (hf_reader_left(&in) > 0) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_eq(name, hf_slice_str(HF_SETTING_OFFSET)))
            return hf_parse_int64(value, offset_ms);
    }
    return false;
}

uint64_t hf_state_applied_index(const struct hf_state *st)
{
    return st->applied_index;
}

uint64_t hf_state_queued_index(const struct hf_state *st)
{
    return st->queued_index;
}

uint64_t hf_state_queued_bytes(const struct hf_state *st)
{
    return st->queued_bytes;
}

bool hf_state_is_full(struct hf_state *st)
{
    if (st->queued_bytes > queue_limit(st) || commit_is_memory_full(st))
        st->wants_room = true;
    return st->wants_room;
}

int64_t hf_state_time_ms(const struct hf_state *st)
{
    return st->time_ms;
}

/* ---- opening and closing -------------------------------------------------------------------------- */

static void register_stats(struct hf_state *st, struct hf_stats *stats)
{
    st->stats.size_bytes =
        hf_stats_gauge(stats, "keyspace_bytes", NULL, "Size of keys and values, which maxmemory limits");
    st->stats.limit_bytes = hf_stats_gauge(stats, "keyspace_limit_bytes", NULL, "The setting maxmemory; 0 = no limit");
    st->stats.cache_bytes = hf_stats_gauge(stats, "store_cache_bytes", NULL, ""); /* the store has registered it */
    st->stats.disk_free_bytes =
        hf_stats_gauge(stats, "disk_free_bytes", NULL, "Free bytes on the data directory's disk");
    st->stats.entries = hf_stats_counter(stats, "apply_entries_total", NULL, "Log entries applied");
    st->stats.commands =
        hf_stats_counter(stats, "apply_replies_total", NULL, "Replies to commands that this node proposed");
    st->stats.reads = hf_stats_counter(stats, "state_reads_total", NULL, "Reads of the state");
    st->stats.brief_reads = hf_stats_counter(stats, "state_loop_reads_total", NULL,
                                             "Short reads that the loop thread ran while the state thread was idle");
    st->stats.hits = hf_stats_counter(stats, HF_METRIC_HITS, NULL, "Lookups of keys by reads that found one");
    st->stats.misses = hf_stats_counter(stats, HF_METRIC_MISSES, NULL, "Lookups of keys by reads that found none");
    st->stats.long_reads = hf_stats_counter(stats, "state_long_reads_total", NULL,
                                            "Long reads that continued concurrently with other work");
    st->stats.restarts = hf_stats_counter(stats, "state_long_read_restarts_total", NULL,
                                          "Restarts of long reads because their data had changed");
    st->stats.over_steps = hf_stats_counter(stats, HF_METRIC_OVER_STEPS, NULL, HF_METRIC_OVER_STEPS_HELP);
    st->stats.wait_us =
        hf_stats_histogram(stats, "state_wait_us", NULL, "Time that a batch waits for the state thread");
    st->stats.run_us = hf_stats_histogram(stats, "state_run_us", NULL, "Time to run one batch of entries and reads");
    st->stats.entry_us = hf_stats_histogram(stats, "propose_apply_us", NULL,
                                            "Time from the commit of an entry to its replies, including waiting");
    st->stats.queued_bytes =
        hf_stats_gauge(stats, "state_queued_bytes", NULL, "Bytes of entries waiting to be applied");
}

static void on_records_room(void *data)
{
    state_give_room(data);
}

static void on_records_failed(void *data, int err, const char *why)
{
    stop_node(data, err, why);
}

static void open_records(struct hf_state *st, const struct hf_state_config *config, struct hf_stats *stats)
{
    struct hf_records_events events = {.data = st, .on_room = on_records_room, .on_failed = on_records_failed};
    const char *path = config->store.path, *slash = strrchr(path, '/');
    char *beside = hf_asprintf("%.*s" HF_RECORDS_DIR_NAME, slash ? (int)(slash - path) + 1 : 0, path);

    st->records = hf_records_open(st->env, config->records_dir ? config->records_dir : beside, &events, stats);
    hf_free(beside);
}

/* Finds the files whose deletion an earlier process did not complete. */
static void clean_records(struct hf_state *st)
{
    struct hf_records_changes changes = {0};

    hf_records_find_files(st->env->fs, hf_records_dir(st->records), &changes);
    hf_records_judge(st->store, &changes);
    hf_records_take(st->records, &changes);
    hf_records_on_durable(st->records, hf_store_durable_index(st->store));
}

int hf_state_open(struct hf_env *env, const struct hf_state_config *config, const struct hf_state_events *events,
                  struct hf_stats *stats, struct hf_state **out, struct hf_store_meta *meta, char *why, size_t why_size)
{
    struct hf_limit limit;
    struct hf_state *st = hf_calloc(1, sizeof *st);
    int err = hf_store_open(&config->store, stats, &st->store, why, why_size);

    *out = NULL;
    if (err != 0)
        goto free_state;
    if (hf_store_durable_index(st->store) < config->index_min) {
        snprintf(why, why_size,
                 "%s is at index %" PRIu64 " but CURRENT says %" PRIu64 ": the database was replaced or damaged",
                 config->store.path, hf_store_durable_index(st->store), config->index_min);
        err = HF_E_CORRUPT;
        goto close_store;
    }
    st->pages = hf_pages_new();
    hf_store_use_pages(st->store, st->pages);
    err = env->executor_open(env, "hf-state", &st->executor);
    if (err == 0)
        err = env->executor_open(env, "hf-writer", &st->write_executor);
    st->env = env;
    open_records(st, config, stats);
    if (err == 0)
        err = redo_files_open(env, config->store.path, config->redo_free_bytes_min, st->records, stats, &st->redo);
    if (err != 0)
        goto lack_threads;
    st->is_blank = st->is_suspended = st->is_failed = config->store.is_blank;
    if (!st->is_blank)
        err = redo_files_restore(st->redo, st->store, st->executor, config->journal_last_index, why, why_size);
    if (err == 0)
        err = hf_accept_store(st->store, config->store.path, why, why_size);
    if (err != 0)
        goto close_store;
    err = long_reads_open(st);
    if (err != 0)
        goto lack_threads;
    st->events = *events;
    st->path = hf_strdup(config->store.path);
    st->vfs = config->store.vfs ? hf_strdup(config->store.vfs) : NULL;
    st->store_config = config->store;
    st->store_config.vfs = st->vfs;
    st->store_config.path = NULL;
    st->store_config.is_blank = false;
    st->registry = stats;
    st->ends_with_process = config->ends_with_process;
    st->reads_take_long = config->reads_take_long;
    hf_state_set_reply_bytes(st, config->reply_bytes_max ? config->reply_bytes_max : REPLY_BYTES_MAX);
    st->task = (struct hf_task){.data = st, .cb = on_task};
    commit_start(st, config);
    room_init(&st->room, st->commits.memory_max, config->queue_bytes_max ? config->queue_bytes_max : QUEUE_BYTES_MAX);
    register_stats(st, stats);
    hf_monitor_init(&st->monitor, env, stats);
    *meta = *hf_store_durable_meta(st->store);
    hf_buf_put(&st->configuration, meta->configuration.ptr, meta->configuration.len);
    meta->configuration = hf_buf_slice(&st->configuration);
    st->applied_index = st->queued_index = hf_store_meta(st->store)->applied_index;
    if (events->on_digest)
        events->on_digest(events->data, st->applied_index, hf_store_meta(st->store)->digest);
    st->time_ms = hf_store_log_time_ms(st->store);
    st->first_due_ms = st->is_blank ? 0 : hf_store_next_due_ms(st->store);
    hf_settings_list(st->store, &st->settings, &st->level);
    decode_map(st);
    limit = hf_limit_of(st->store);
    report_size(st, hf_store_size(st->store), &limit);
    hf_store_account_visit(st->store, put_user, &st->users);
    if (!st->is_blank)
        clean_records(st);
    env->post(env, &st->task);
    *out = st;
    return 0;

lack_threads:
    snprintf(why, why_size, "cannot start the state's threads: %s", hf_strerror(err));
close_store:
    redo_files_close(st->redo);
    hf_records_close(st->records);
    if (st->write_executor)
        env->executor_close(env, st->write_executor);
    if (st->executor)
        env->executor_close(env, st->executor);
    hf_store_abandon(st->store);
    hf_pages_unref(st->pages);
free_state:
    hf_free(st);
    return err;
}

void hf_state_want_feed(struct hf_state *st, unsigned wants)
{
    atomic_store(&st->feed_wants, wants);
}

uint64_t hf_state_reply_bytes(const struct hf_state *st)
{
    return atomic_load(&st->reply_bytes_max);
}

void hf_state_set_reply_bytes(struct hf_state *st, uint64_t reply_bytes_max)
{
    atomic_store(&st->reply_bytes_max, reply_bytes_max < REPLY_BYTES_MAX ? reply_bytes_max : REPLY_BYTES_MAX);
}

void hf_state_close(struct hf_state *st)
{
    if (!st)
        return;
    st->is_closing = true;
    commit_stop(st);
    redo_files_hurry(st->redo);
    hf_monitor_interrupt(&st->monitor, CLOSE_SCRIPTS_MS);
    long_reads_close(st);
    st->env->unpost(st->env, &st->task);
    atomic_store(&st->is_in_hurry, st->queued_bytes >= MANY_BYTES);
    submit_open(st);
    st->env->executor_close(st->env, st->executor);
    st->env->executor_close(st->env, st->write_executor);
    stall_abandon(st);
    commit_end(st);
    redo_files_close(st->redo);
    hf_records_close(st->records);
    long_reads_free(st);
    hf_pages_unref(st->pages);
    while (st->pool) {
        struct state_job *j = st->pool;
        st->pool = j->next;
        hf_free(j->items);
        hf_buf_free(&j->configuration);
        hf_buf_free(&j->settings);
        hf_buf_free(&j->feed.records);
        hf_buf_free(&j->feed.users);
        hf_free(j);
    }
    hf_buf_free(&st->configuration);
    hf_buf_free(&st->settings);
    hf_free(st->map);
    hf_buf_free(&st->users);
    halt_free(st->halting.halt);
    hf_free(st->path);
    hf_free(st->vfs);
    hf_free(st);
}
