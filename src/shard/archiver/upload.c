/* upload.c: copies committed entries from the journal to log objects, and maintains the head.
 *
 * An object is created only if its sequence is free, and contains only committed entries, which are the same on every
 * member. Any number of members may therefore write at once, and the outcome of a request need not be known. After a
 * conflict or an error, an upload starts over:
 *
 *   locating    finds the last object of the history
 *   verifying   compares the end of the log with the journal, back to the last command
 *   writing     appends objects in rounds. A round begins at each interval, or when enough entries have accumulated
 *
 * The round of an interval notes the time, passes the read gate and then archives everything that was delivered. The
 * head that it writes can therefore claim that the archive is complete up to that time.
 *
 * The first round without entries marks the head as idle. Later ones advance only the time in the status, except that
 * they read the head about once a minute, and write it hourly and on request.
 *
 * Only the leader begins a history, or a new run after a gap. */
#include "archiver/internal.h"

#include "base/crashpoint.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>

#define OBJECT_BYTES   (4u << 20) /* half of the journal's default tail, so that the entries are still in memory */
#define BACKLOG_FACTOR 4u         /* an upload that lags writes larger objects, to hide the latency of the store */
#define OBJECT_ENTRIES 65536u
#define DELEGATION_MS  20000u /* a leader waits this long for the followers' next object before it leaves a gap */
#define APPLY_POLL_MS  10u
#define FORK_ENTRIES   2u /* the second one makes the state that of the child */
#define IDLE_HEAD_MS   3600000u
/* An idle leader reads the head after this many intervals, within these limits. */
#define IDLE_CHECK_INTERVALS 12u
#define IDLE_CHECK_MS_MIN    5000u
#define IDLE_CHECK_MS_MAX    60000u

enum phase { LOCATING, VERIFYING, WRITING };

struct item {
    struct hf_log_entry *entry;
    bool has_digest;
    uint8_t digest[16];
};

struct upload {
    struct hf_archiver *a;
    struct target *target;
    uint64_t limit, node_id, term;
    enum phase phase;
    struct hf_timer timer;
    struct hf_backoff backoff;
    bool is_busy;   /* a gate, a read or a job is in progress */
    bool is_ended;  /* it is freed when that finishes */
    bool has_bases; /* archiver_bases_begin was called */
    uint64_t archived_index;
    uint64_t delegated_ms; /* boot clock: the followers' last progress; 0 after a failure */
    uint64_t next_index;   /* the first entry of the next object */
    int64_t offset_ms;     /* of the wall clock, for the first object of a run */
    int64_t confirmed_ms;  /* the archive is known to be complete up to this time, which the head may lack */

    /* the round */
    bool is_in_round, is_flush_wanted;
    bool is_flush; /* it writes the head even if nothing has changed */
    uint64_t goal_index, round;
    int64_t gate_ms;        /* the wall clock before its gate; 0 = it has none */
    uint64_t round_ms;      /* boot clock: the start of the last round with a gate */
    uint64_t head_ms;       /* boot clock: the last write of the head */
    uint64_t checked_ms;    /* boot clock: the last job that has written or read it */
    uint64_t pending_bytes; /* committed since its start */
    struct hf_gate gate;
    struct hf_journal_read read;

    /* These belong to the worker thread during a job. */
    struct hf_job job;
    struct hf_object_call call;
    int rc;
    bool is_probed, has_head, checks_head, writes_head;
    uint64_t idle_interval_ms; /* for the head; 0 = the cluster is not idle */
    struct hf_archive_head head;
    struct hf_archive_shard shard; /* zero with one shard */
    bool writes_shard;
    struct hf_archive_log last;                  /* sequence 0 = the history has no log */
    struct hf_archive_log before_gap, after_gap; /* likewise, if no gap is known */
    uint64_t taken_sequence;                     /* a put has found that this object exists */
    uint64_t lost_sequence;                      /* the head names this object, but it is missing */
    struct hf_archive_mark mark;                 /* of this cluster's entry that is being compared */
    bool differs, is_decisive;
    struct item *items;
    size_t n_items, items_cap, item_bytes;
    int64_t now_ms, complete_ms;
    struct hf_archive_writer *writer;
};

static void advance(struct upload *u);

static bool leads(const struct upload *u)
{
    return u->limit == NO_LIMIT;
}

/* False for the final upload to an archive that the setting no longer names. */
static bool is_current(const struct upload *u)
{
    return strcmp(u->target->url, u->a->policy.url) == 0;
}

static uint64_t object_bytes(const struct upload *u)
{
    return u->a->config.object_bytes ? u->a->config.object_bytes : OBJECT_BYTES;
}

static void wake(struct upload *u, uint64_t delay_ms)
{
    u->a->parts.env->timer_start(u->a->parts.env, &u->timer, delay_ms);
}

static void drop_items(struct upload *u)
{
    while (u->n_items > 0)
        hf_log_entry_unref(u->items[--u->n_items].entry);
    u->item_bytes = 0;
}

static void free_upload(struct upload *u)
{
    drop_items(u);
    hf_free(u->items);
    hf_archive_writer_free(u->writer);
    archiver_target_unref(u->target);
    hf_free(u);
}

/* Every callback begins with this. Returns false if the upload has ended meanwhile, and is now freed. */
static bool resume(struct upload *u)
{
    u->is_busy = false;
    if (!u->is_ended)
        return true;
    free_upload(u);
    return false;
}

static void submit(struct upload *u, void (*run)(struct hf_job *), void (*done)(struct hf_job *))
{
    u->is_busy = true;
    u->call = (struct hf_object_call){.is_canceled = &u->target->is_canceled};
    u->job = (struct hf_job){.data = u, .run = run, .done = done};
    hf_worker_submit(u->a->parts.env, &u->a->uploader, &u->job);
}

static void start_over(struct upload *u, uint64_t delay_ms)
{
    drop_items(u);
    u->phase = LOCATING;
    u->is_in_round = false;
    wake(u, delay_ms);
}

/* These two may end the upload. */
static void fail(struct upload *u, const char *why)
{
    struct hf_archiver *a = u->a;

    if (is_current(u)) {
        start_over(u, archiver_back_off(&u->backoff));
        archiver_report(a, leads(u) ? ACTIVITY_LOG : ACTIVITY_CHECK, why);
        u->delegated_ms = 0;
        a->check_due_ms = 0; /* on a follower, the next check clears the error */
        if (leads(u))
            archiver_notes_send(a);
        archiver_requests_end_round(a, UINT64_MAX, 0);
    } else {
        HF_LOG_WARN("archive", "the last entries were not written to the previous archive", "error=\"%s\"", why);
        archiver_upload_end(a);
    }
    archiver_review(a);
}

static void finish(struct upload *u)
{
    struct hf_archiver *a = u->a;

    if (is_current(u))
        a->settled_index = u->limit;
    archiver_upload_end(a);
    archiver_review(a);
}

static void end_bases(struct upload *u)
{
    if (u->has_bases)
        archiver_bases_end(u->a->bases);
    u->has_bases = false;
}

/* ---- progress -------------------------------------------------------------------------------------- */

static void publish_gap(struct upload *u)
{
    struct hf_archiver_progress *p = &u->a->progress;

    p->gap_first_index = u->before_gap.last_index + 1;
    p->gap_last_index = u->after_gap.first_index - 1;
    p->gap_from_ms = u->before_gap.last_ms;
    p->gap_to_ms = u->after_gap.first_ms;
}

/* The archive is known to contain this cluster's log up to u->last. */
static void publish(struct upload *u)
{
    struct hf_archiver *a = u->a;
    struct hf_archiver_progress *p = &a->progress;
    bool is_new_run = p->run_index != u->last.run_index;

    u->archived_index = u->last.last_index;
    if (!leads(u))
        return;
    archiver_update_newest(a); /* of the previous run, if this is a new one */
    p->archived_index = u->last.last_index;
    p->archived_ms = u->head.complete_ms > u->last.last_ms ? u->head.complete_ms : u->last.last_ms;
    if (p->archived_ms < u->confirmed_ms)
        p->archived_ms = u->confirmed_ms;
    p->run_index = u->last.run_index;
    if (u->before_gap.sequence != 0)
        publish_gap(u);
    if (!u->has_bases) {
        HF_LOG_INFO("archive", "this node writes the archive", "archive=\"%s\" history=%s index=%" PRIu64,
                    u->target->url, u->target->archive.history, p->archived_index);
        u->has_bases = true;
        archiver_bases_begin(a->bases, u->target);
    } else if (is_new_run) {
        archiver_bases_wake(a->bases);
    }
    archiver_bases_on_log(a->bases, &u->last);
}

/* ---- locating -------------------------------------------------------------------------------------- */

static bool is_damage(int rc)
{
    return rc == HF_E_CORRUPT || rc == HF_E_FOREIGN;
}

/* The gap is only reported, so it does not matter if its objects were pruned or cannot be read. */
static void find_gap(struct upload *u)
{
    const struct hf_archive *archive = &u->target->archive;
    uint64_t run = u->last.run_sequence;

    if (u->after_gap.sequence == run)
        return;
    if (run <= 1 || hf_archive_log_look(archive, run, &u->after_gap, &u->call) != 0 ||
        hf_archive_log_look(archive, run - 1, &u->before_gap, &u->call) != 0)
        u->before_gap.sequence = u->after_gap.sequence = 0;
}

static int locate(struct upload *u)
{
    const struct hf_archive *archive = &u->target->archive;
    uint64_t from;
    int rc = archiver_target_open(u->target, &u->call);

    if (rc != 0)
        return rc;
    rc = hf_archive_head_get(archive, &u->head, &u->call);
    u->has_head = rc == 0;
    if (rc != 0 && rc != HF_E_NOENT && !is_damage(rc))
        return rc;
    if (!u->has_head) /* it is only a hint, and the next round replaces it */
        u->head = (struct hf_archive_head){0};
    if (!u->is_probed && (rc = hf_archive_probe(archive, &u->call)) != 0)
        return rc;
    u->is_probed = true;
    from = u->head.sequence > u->last.sequence ? u->head.sequence : u->last.sequence;
    rc = hf_archive_log_last(archive, from, &u->last, &u->call);
    u->lost_sequence = rc == HF_E_NOENT ? from : 0;
    if (u->lost_sequence != 0) {
        u->has_head = false;
        u->head = (struct hf_archive_head){0};
        rc = hf_archive_log_last(archive, 0, &u->last, &u->call);
    }
    if (rc == HF_E_NOENT)
        u->last = (struct hf_archive_log){0};
    else if (rc != 0)
        return rc;
    if (u->last.sequence < u->taken_sequence) {
        snprintf(u->call.why, sizeof u->call.why,
                 "the store refuses to create log object %" PRIu64 ", but does not "
                 "list it",
                 u->taken_sequence);
        return HF_E_AGAIN;
    }
    find_gap(u);
    return 0;
}

static void run_locate(struct hf_job *job)
{
    struct upload *u = job->data;

    u->rc = locate(u);
    u->taken_sequence = 0;
}

static void on_located(struct hf_job *job)
{
    struct upload *u = job->data;
    char why[HF_ARCHIVER_ERROR_BYTES];

    if (!resume(u))
        return;
    if (u->rc != 0) {
        snprintf(why, sizeof why, "%s%s", u->call.why,
                 is_damage(u->rc) ? "; archiving continues when this object is restored or removed" : "");
        fail(u, why);
        return;
    }
    if (leads(u) && (u->lost_sequence != 0 || (u->last.sequence == 0 && u->a->progress.archived_index != 0))) {
        HF_LOG_ERROR("archive", "objects have disappeared from the archive, or its directory is not shared",
                     "last_sequence=%" PRIu64 " expected_index=%" PRIu64, u->last.sequence,
                     u->a->progress.archived_index);
        end_bases(u);
        u->confirmed_ms = 0;
        u->a->progress = (struct hf_archiver_progress){.bases_requested = u->a->progress.bases_requested,
                                                       .bases_ended = u->a->progress.bases_ended};
    }
    u->phase = VERIFYING;
    memset(&u->shard, 0, sizeof u->shard);
    u->gate_ms = 0;
    advance(u);
}

/* ---- verifying ------------------------------------------------------------------------------------- */

/* A follower's finding would outlast the leader's remedy, so only a leader keeps it. */
static void refuse_foreign(struct upload *u)
{
    char why[HF_ARCHIVER_ERROR_BYTES];

    if (leads(u))
        archiver_divergence_found(u->a, u->last.last_index);
    end_bases(u);
    archiver_explain_divergence(u->a, u->target, &u->last, why);
    fail(u, why);
}

static void begin_writing(struct upload *u, uint64_t next_index)
{
    u->phase = WRITING;
    u->a->divergence.is_found = false;
    u->is_flush_wanted = true;
    u->next_index = next_index;
    if (u->last.sequence != 0)
        publish(u);
    wake(u, 0);
}

/* A run begins with an entry that exists already, so that the next leader finds it even in an idle cluster. */
static void begin_run(struct upload *u)
{
    struct hf_archiver *a = u->a;
    uint64_t index = archiver_ready_index(a), since = a->since_index;
    struct hf_archive_shard shard;

    archiver_describe_shard(a, &shard);
    /* The entries up to the fork belong to the parent's history, so the child's log begins after them (R350). */
    if (shard.fork_index != 0 && since < shard.fork_index + FORK_ENTRIES)
        since = shard.fork_index + FORK_ENTRIES;
    (void)hf_state_wall_offset(a->parts.state, &u->offset_ms);
    if (u->last.sequence == 0 && since >= hf_journal_first_index(archiver_journal(a)) && since < index) {
        index = since;
        if (since == a->since_index)
            u->offset_ms = a->since_offset_ms;
    }
    begin_writing(u, index);
}

/* A leader that has received a copy of the state lacks entries that a follower may still have. */
static void bridge_gap(struct upload *u)
{
    struct hf_archiver *a = u->a;
    uint64_t now_ms = archiver_boot_ms(a);

    if (u->delegated_ms == 0 || u->last.last_index != u->archived_index)
        u->delegated_ms = now_ms;
    if (!archiver_notes_may_follower_have(a, u->last.last_index + 1) || now_ms - u->delegated_ms >= DELEGATION_MS) {
        begin_run(u);
        return;
    }
    a->delegated_index = hf_journal_first_index(archiver_journal(a));
    publish(u);
    archiver_notes_send(a);
    start_over(u, TICK_MS);
}

static void read_journal(struct upload *u, uint64_t first, size_t n_max, size_t bytes_max,
                         void (*cb)(struct hf_journal_read *, int, struct hf_log_entry **, size_t))
{
    u->is_busy = true;
    u->read = (struct hf_journal_read){.data = u, .cb = cb, .first = first, .n_max = n_max, .bytes_max = bytes_max};
    hf_journal_read(archiver_journal(u->a), &u->read);
}

static void on_journal_error(struct upload *u, int rc)
{
    struct hf_integrity *integrity = u->a->parts.integrity;
    char why[128];

    if (rc == HF_E_NOENT) { /* it was cut meanwhile */
        start_over(u, APPLY_POLL_MS);
        return;
    }
    snprintf(why, sizeof why, "cannot read entry %" PRIu64 " from the journal: %s", u->read.first, hf_strerror(rc));
    fail(u, why);
    if (rc == HF_E_CORRUPT)
        hf_integrity_report(integrity, HF_FAULT_JOURNAL, 0, why);
}

static void on_own_entry(struct hf_journal_read *read, int rc, struct hf_log_entry **entries, size_t n);

/* Nothing more can be compared, and nothing has differed. */
static void accept_history(struct upload *u)
{
    if (u->last.last_index + 1 >= hf_journal_first_index(archiver_journal(u->a)))
        begin_writing(u, u->last.last_index + 1);
    else if (leads(u))
        bridge_gap(u);
    else
        finish(u);
}

static void run_compare(struct hf_job *job)
{
    struct upload *u = job->data;

    u->rc = hf_archive_log_compare(&u->target->archive, &u->last, u->mark, &u->differs, &u->call);
}

static void on_compared(struct hf_job *job);

/* Compares the entry at this index, or the witness if the journal no longer has it (R941). */
static void compare_at(struct upload *u, uint64_t index)
{
    if (index >= hf_journal_first_index(archiver_journal(u->a))) {
        read_journal(u, index, 1, 0, on_own_entry);
        return;
    }
    u->mark = archiver_witness(u->a);
    u->is_decisive = true;
    if (archiver_has_diverged(u->a))
        refuse_foreign(u);
    else if (u->mark.index != 0 && u->mark.index <= index)
        submit(u, run_compare, on_compared);
    else
        accept_history(u);
}

/* Only a command is unique. A reverted cluster repeats the entries of libraft, with their indexes and terms (R940). */
static void conclude_entry(struct upload *u)
{
    if (u->differs)
        refuse_foreign(u);
    else if (u->is_decisive || u->mark.index <= u->last.run_index)
        accept_history(u);
    else
        compare_at(u, u->mark.index - 1);
}

static void on_compared(struct hf_job *job)
{
    struct upload *u = job->data;

    if (!resume(u))
        return;
    if (u->rc != 0)
        fail(u, u->call.why);
    else
        conclude_entry(u);
}

static void on_own_entry(struct hf_journal_read *read, int rc, struct hf_log_entry **entries, size_t n)
{
    struct upload *u = read->data;

    if (n > 0) {
        u->mark = hf_archive_mark_of(entries[0]);
        u->is_decisive = entries[0]->type == HF_ENTRY_COMMAND;
        u->differs = !hf_archive_log_ends_with(&u->last, entries[0]);
    }
    for (size_t i = 0; i < n; i++)
        hf_log_entry_unref(entries[i]);
    if (!resume(u))
        return;
    if (rc != 0)
        on_journal_error(u, rc);
    else if (u->mark.index == u->last.last_index)
        conclude_entry(u);
    else
        submit(u, run_compare, on_compared);
}

static void pass_gate(struct upload *u);

static void verify(struct upload *u)
{
    uint64_t first = hf_journal_first_index(archiver_journal(u->a)), end = u->last.last_index;

    if (leads(u))
        u->a->delegated_index = 0;
    if (!leads(u) && (u->last.sequence == 0 || end >= u->limit || end + 1 < first))
        finish(u);
    else if (leads(u) && u->gate_ms == 0)
        pass_gate(u); /* after it, this node has every entry that any member had archived before */
    else if (leads(u) && archiver_ready_index(u->a) < u->goal_index)
        wake(u, APPLY_POLL_MS);
    else if (u->last.sequence == 0)
        begin_run(u);
    else if (leads(u) && end > u->goal_index)
        refuse_foreign(u);
    else
        compare_at(u, end);
}

/* ---- writing --------------------------------------------------------------------------------------- */

static int put_object(struct upload *u)
{
    const struct hf_archive *archive = &u->target->archive;
    struct hf_archive_log log;
    struct hf_buf object = {0};
    int rc;

    if (!u->writer)
        u->writer = hf_archive_writer_new();
    hf_archive_writer_begin(u->writer, u->last.sequence != 0 ? &u->last : NULL, u->node_id, u->offset_ms, u->now_ms);
    for (const struct item *it = u->items; it < u->items + u->n_items; it++)
        hf_archive_writer_add(u->writer, it->entry, it->has_digest ? it->digest : NULL);
    hf_archive_writer_finish(u->writer, archive, &log, &object);
    drop_items(u);
    hf_crash_point("archive-before-log");
    rc = hf_archive_log_put(archive, log.sequence, hf_buf_slice(&object), &u->call);
    hf_buf_free(&object);
    if (rc == HF_E_EXISTS)
        u->taken_sequence = log.sequence;
    if (rc != 0)
        return rc;
    hf_crash_point("archive-after-log");
    if (u->last.sequence != 0 && log.first_index != u->last.last_index + 1) {
        u->before_gap = u->last;
        u->after_gap = log;
    }
    u->last = log;
    return 0;
}

static int put_head(struct upload *u)
{
    struct hf_archive_head head = {.sequence = u->last.sequence,
                                   .index = u->last.last_index,
                                   .complete_ms = u->complete_ms != 0 ? u->complete_ms : u->last.last_ms,
                                   .node_id = u->node_id,
                                   .term = u->term,
                                   .interval_ms = u->idle_interval_ms};
    int rc;

    if (head.interval_ms != 0)
        head.idle_until_ms = head.complete_ms + (int64_t)(IDLE_HEAD_MS + 2 * head.interval_ms);
    rc = hf_archive_head_put(&u->target->archive, &head, &u->call);
    if (rc != 0)
        return rc;
    hf_crash_point("archive-after-head");
    u->head = head;
    u->has_head = true;
    return 0;
}

/* An idle leader would otherwise never notice that the archive was emptied, that another cluster has extended it, or
 * that a late request of a former leader has replaced the head. */
static int check_head(struct upload *u)
{
    struct hf_archive_head head;
    int rc = hf_archive_head_get(&u->target->archive, &head, &u->call);

    if (rc == HF_E_NOENT || (rc == 0 && head.sequence > u->last.sequence))
        return HF_E_EXISTS;
    if (is_damage(rc) || (rc == 0 && (head.sequence != u->head.sequence || head.complete_ms != u->head.complete_ms)))
        u->writes_head = true;
    return is_damage(rc) ? 0 : rc;
}

static void run_write(struct hf_job *job)
{
    struct upload *u = job->data;

    u->rc = u->checks_head && u->has_head ? check_head(u) : 0;
    if (u->rc == 0 && u->writes_shard)
        u->rc = hf_archive_shard_put(&u->target->archive, &u->shard, &u->call);
    if (u->rc == 0 && u->n_items > 0)
        u->rc = put_object(u);
    if (u->rc == 0 && u->writes_head)
        u->rc = put_head(u);
}

static void count(struct upload *u, const char *name, const char *help, uint64_t n)
{
    hf_counter_add(hf_stats_counter(u->a->parts.stats, name, NULL, help), n);
}

static void note_object(struct upload *u)
{
    bool follows_gap = u->after_gap.sequence == u->last.sequence;

    u->next_index = u->last.last_index + 1;
    count(u, "archive_log_objects_total", "Log objects that this node has written to the archive", 1);
    count(u, "archive_log_bytes_total", "Size of the log objects that this node has written", u->last.bytes);
    count(u, "archive_gaps_total", "Gaps that this node has had to leave in the archive", follows_gap);
    if (follows_gap)
        HF_LOG_ERROR("archive", "the archive has a gap, because the journal could not be kept; a new base follows",
                     "first_index=%" PRIu64 " last_index=%" PRIu64, u->before_gap.last_index + 1,
                     u->last.first_index - 1);
    publish(u);
}

static void on_written(struct hf_job *job)
{
    struct upload *u = job->data;
    struct hf_archiver *a = u->a;

    if (!resume(u))
        return;
    if (u->last.last_index >= u->next_index)
        note_object(u);
    if (u->rc == HF_E_EXISTS) {
        start_over(u, 0);
        return;
    }
    if (u->rc != 0) {
        fail(u, u->call.why);
        return;
    }
    hf_backoff_reset(&u->backoff);
    u->is_in_round = u->next_index <= u->goal_index;
    if (u->writes_head)
        u->head_ms = archiver_boot_ms(a);
    if (u->checks_head)
        u->checked_ms = archiver_boot_ms(a);
    if (u->complete_ms != 0)
        u->confirmed_ms = u->complete_ms;
    publish(u);
    wake(u, 0);
    if (leads(u))
        archiver_report(a, ACTIVITY_LOG, NULL);
    if (leads(u) && u->writes_head)
        archiver_notes_send(a);
    if (u->complete_ms != 0)
        archiver_requests_end_round(a, u->round, u->last.last_index);
    archiver_review(a);
}

static bool is_cluster_idle(const struct upload *u)
{
    return leads(u) && u->gate_ms != 0 && u->n_items == 0 && u->has_head && u->head.sequence == u->last.sequence;
}

static bool is_check_due(const struct upload *u)
{
    uint64_t age_ms = archiver_boot_ms(u->a) - u->checked_ms;

    return age_ms >= IDLE_CHECK_MS_MAX ||
           (age_ms >= IDLE_CHECK_MS_MIN && age_ms >= IDLE_CHECK_INTERVALS * u->a->policy.interval_ms);
}

/* The wall clock is tested too, because it can jump ahead. */
static bool is_idle_head_due(const struct upload *u)
{
    return u->is_flush || u->gate_ms >= u->head.idle_until_ms || archiver_boot_ms(u->a) - u->head_ms >= IDLE_HEAD_MS;
}

/* Returns whether the description of the shard has changed. */
static bool update_shard(struct upload *u)
{
    struct hf_archive_shard shard;
    const struct hf_archive_shard *old = &u->shard;

    if (!archiver_has_shards(u->a))
        return false;
    archiver_describe_shard(u->a, &shard);
    if (!*shard.cluster || (strcmp(shard.cluster, old->cluster) == 0 && shard.generation == old->generation))
        return false;
    u->shard = shard;
    return true;
}

static void write_items(struct upload *u)
{
    bool ends_round = u->next_index + u->n_items > u->goal_index, is_idle = is_cluster_idle(u);

    u->now_ms = archiver_now_ms(u->a);
    u->complete_ms = ends_round ? u->gate_ms : 0;
    u->idle_interval_ms = is_idle ? u->a->policy.interval_ms : 0;
    if (is_idle)
        u->writes_head = is_idle_head_due(u);
    else
        u->writes_head = (ends_round && (u->gate_ms != 0 || !leads(u))) ||
                         (leads(u) && archiver_boot_ms(u->a) - u->head_ms >= 2 * u->a->policy.interval_ms);
    u->writes_shard = update_shard(u);
    u->checks_head = u->writes_head || (is_idle && is_check_due(u));
    submit(u, run_write, on_written);
}

static void add_item(struct upload *u, struct hf_log_entry *e)
{
    const uint8_t *digest = archiver_digests_find(&u->a->digests, e->index);
    struct item *it;

    if (u->n_items == u->items_cap) {
        u->items_cap = u->items_cap ? 2 * u->items_cap : 64;
        u->items = hf_realloc(u->items, u->items_cap * sizeof *u->items);
    }
    it = &u->items[u->n_items++];
    *it = (struct item){.entry = e, .has_digest = digest != NULL};
    if (digest)
        memcpy(it->digest, digest, sizeof it->digest);
    u->item_bytes += e->len;
}

static void on_entries(struct hf_journal_read *read, int rc, struct hf_log_entry **entries, size_t n)
{
    struct upload *u = read->data;

    for (size_t i = 0; i < n; i++)
        add_item(u, entries[i]);
    if (!resume(u))
        return;
    if (rc != 0)
        on_journal_error(u, rc);
    else
        advance(u);
}

static void continue_round(struct upload *u)
{
    uint64_t next = u->next_index + u->n_items, bytes_max = BACKLOG_FACTOR * object_bytes(u);
    uint64_t left = next <= u->goal_index ? u->goal_index - next + 1 : 0, room = OBJECT_ENTRIES - u->n_items;

    if (archiver_ready_index(u->a) < u->goal_index)
        wake(u, APPLY_POLL_MS); /* for the digests */
    else if (left > 0 && room > 0 && u->item_bytes < bytes_max)
        read_journal(u, next, (size_t)(left < room ? left : room), (size_t)(bytes_max - u->item_bytes), on_entries);
    else
        write_items(u);
}

static void on_gate(struct hf_gate *gate, int rc)
{
    struct upload *u = gate->data;

    if (!resume(u))
        return;
    u->goal_index = hf_state_queued_index(u->a->parts.state);
    if (rc != 0)
        start_over(u, TICK_MS / 10); /* the end of the leadership follows */
    else
        wake(u, 0);
}

static void pass_gate(struct upload *u)
{
    u->is_busy = true;
    u->gate_ms = archiver_now_ms(u->a);
    u->gate = (struct hf_gate){.data = u, .cb = on_gate};
    hf_consensus_gate(u->a->parts.consensus, &u->gate);
}

/* With several shards, each restore point requests a round. The next one is due at about the end of the interval, and a
 * round just before it would double the requests. */
static uint64_t round_due_ms(const struct upload *u)
{
    uint64_t interval_ms = u->a->policy.interval_ms;

    return u->round_ms + interval_ms + (u->is_flush && archiver_has_shards(u->a) ? interval_ms / 2 : 0);
}

static void begin_round(struct upload *u)
{
    uint64_t now_ms = archiver_boot_ms(u->a), due_ms = round_due_ms(u);
    bool is_due = u->is_flush_wanted || now_ms >= due_ms;

    if (!leads(u) && u->next_index > u->limit) {
        finish(u);
        return;
    }
    if (leads(u) && !is_due && u->pending_bytes < object_bytes(u)) {
        wake(u, due_ms - now_ms);
        return;
    }
    u->is_in_round = true;
    u->is_flush = u->is_flush_wanted;
    u->is_flush_wanted = false;
    u->pending_bytes = 0;
    u->gate_ms = 0;
    if (leads(u) && is_due) {
        u->round_ms = now_ms;
        u->round = ++u->a->n_rounds;
        pass_gate(u);
        return;
    }
    u->goal_index = leads(u) ? hf_state_queued_index(u->a->parts.state) : u->limit;
    continue_round(u);
}

/* ---- life ------------------------------------------------------------------------------------------ */

/* Until it has applied an entry of its own term, a leader may have an outdated setting. */
static bool knows_setting(const struct hf_archiver *a)
{
    uint64_t own_index = hf_consensus_own_term_index(a->parts.consensus);

    return own_index != 0 && hf_state_applied_index(a->parts.state) >= own_index;
}

static void advance(struct upload *u)
{
    if (u->is_busy)
        return;
    if (u->phase == LOCATING && leads(u) && !knows_setting(u->a))
        wake(u, APPLY_POLL_MS);
    else if (u->phase == LOCATING)
        submit(u, run_locate, on_located);
    else if (u->phase == VERIFYING)
        verify(u);
    else if (u->is_in_round)
        continue_round(u);
    else
        begin_round(u);
}

static void on_timer(struct hf_timer *timer)
{
    advance(timer->data);
}

void archiver_upload_begin(struct hf_archiver *a, const char *url, uint64_t limit)
{
    struct upload *u = a->upload = hf_calloc(1, sizeof *u);
    struct hf_consensus_status status;

    hf_consensus_status(a->parts.consensus, &status);
    u->a = a;
    u->target = archiver_target_new(a, url);
    u->limit = limit;
    u->confirmed_ms = a->progress.archived_ms;
    u->node_id = status.node_id;
    u->term = status.term;
    u->timer = (struct hf_timer){.data = u, .cb = on_timer};
    wake(u, 0);
}

void archiver_upload_end(struct hf_archiver *a)
{
    struct upload *u = a->upload;

    if (!u)
        return;
    a->upload = NULL;
    u->is_ended = true;
    atomic_store(&u->target->is_canceled, true);
    end_bases(u);
    a->parts.env->timer_stop(a->parts.env, &u->timer);
    if (!u->is_busy)
        free_upload(u);
}

uint64_t archiver_upload_limit(const struct upload *u)
{
    return u->limit;
}

struct target *archiver_upload_target(const struct upload *u)
{
    return u->target;
}

uint64_t archiver_upload_index(const struct upload *u)
{
    return u->archived_index;
}

bool archiver_upload_is_failing(const struct upload *u)
{
    return u->backoff.pause_ms != 0;
}

static bool is_idle(const struct upload *u)
{
    return u->phase == WRITING && !u->is_in_round;
}

void archiver_upload_flush(struct upload *u)
{
    u->is_flush_wanted = true;
    if (is_idle(u))
        wake(u, 0);
}

void archiver_upload_on_commit(struct upload *u, const struct hf_log_entry *e)
{
    u->pending_bytes += e->len;
    if (u->pending_bytes >= object_bytes(u) && is_idle(u))
        wake(u, 0);
}
