/* journal.c: the interface and the write path. The log has two views: the owner's, which each call changes at once, and
 * the disk's. One write and sync is in flight at a time, and everything that arrives meanwhile goes into the next.
 *
 * Suffix truncation and reset never modify old bytes. They start a new segment whose first batch records at which index
 * the log continues, and sync it before any replacement is written. So a crash at any byte leaves either the old log or
 * the new one. Writes that were in flight at a truncation are not reported (R12); their surviving entries are reported
 * once the truncation is durable.
 *
 * An entry passes hf_journal_append, hf_journal_pump and form_write on the loop thread, run_write on the journal's
 * thread, and write_done on the loop thread again. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "journal/internal.h"

#include <inttypes.h>
#include <stdio.h>

/*
 * After the last write, the synced position is published durably within IDLE_MS (R11); until then only the file
 * `synced` has it. A slow disk adds the time of IDLE_VOTES votes, because a requested vote would wait for that write.
 */
#define IDLE_MS    1000
#define IDLE_VOTES 4
/* The disk's speed is the longest sync in the last one or two periods of this length. */
#define PACE_MS 10000
/* The size limit of one write, which bounds the wait of the next. A larger entry is written alone and synced in steps
 * of this size, so that a busy disk is not mistaken for a hung one. */
#define WRITE_BYTES_MAX   (4u * 1024u * 1024u)
#define SEGMENT_BYTES_MIN (16u * 1024u)
/* A payload of this size is written in place, which saves a copy and takes up to two further system calls. */
#define IN_PLACE_BYTES_MIN (48u * 1024u)
#define PARTS_MAX          (2 * (WRITE_BYTES_MAX / IN_PLACE_BYTES_MIN) + 1)

static struct hf_jsegment *active(const struct hf_journal *j)
{
    return j->segments[j->n_segments - 1];
}

void hf_journal_fail(struct hf_journal *j, int rc, const char *doing, const char *name)
{
    char *what;

    if (j->failed || atomic_load(&j->stopping))
        return;
    j->failed = true;
    what = hf_asprintf("%s %s/%s: %s", doing, j->dir, name, hf_strerror(rc));
    HF_LOG_ERROR("journal", "failed", "what=\"%s\"", what);
    j->events->on_failed(j->events->data, rc, what);
    hf_free(what);
}

/* ---- one write ----------------------------------------------------------------------------------- */

/* Returns the number of parts, which are alternately in w->buf and in an entry. */
static unsigned encode_batch(struct hf_jwrite *w, struct hf_slice parts[PARTS_MAX])
{
    static const uint8_t zeroes[HF_JBATCH_ALIGN];
    struct hf_jbatch *h = &w->header;
    size_t copied = HF_JBATCH_HEADER_BYTES + h->body_bytes, from = 0;
    unsigned n = 0;

    for (uint32_t i = 0; i < h->count; i++)
        copied -= w->entries[i]->len < IN_PLACE_BYTES_MIN ? 0 : w->entries[i]->len;
    w->buf.len = 0;
    (void)hf_buf_reserve(&w->buf, copied); /* so that the parts do not move */
    w->buf.len = HF_JBATCH_HEADER_BYTES;
    for (uint32_t i = 0; i < h->count; i++) {
        const struct hf_log_entry *e = w->entries[i];

        if (e->len < IN_PLACE_BYTES_MIN) {
            hf_jrecord_put(&w->buf, e);
            continue;
        }
        HF_ASSERT(n + 2 < PARTS_MAX);
        hf_jrecord_encode_header(hf_buf_append(&w->buf, HF_JRECORD_BYTES), e);
        parts[n++] = hf_slice(w->buf.data + from, w->buf.len - from);
        parts[n++] = hf_slice(e->data, e->len);
        from = w->buf.len;
        hf_buf_put(&w->buf, zeroes, (0 - e->len) % HF_JBATCH_ALIGN);
    }
    HF_ASSERT(w->buf.len == copied);
    if (from != copied)
        parts[n++] = hf_slice(w->buf.data + from, copied - from);
    h->body_crc = 0;
    for (unsigned i = 0, skipped = HF_JBATCH_HEADER_BYTES; i < n; i++, skipped = 0)
        h->body_crc = hf_crc32c(h->body_crc, parts[i].ptr + skipped, parts[i].len - skipped);
    hf_jbatch_encode(w->buf.data, h);
    return n;
}

static void sync_file(struct hf_jwrite *w)
{
    w->what = "syncing";
    w->rc = w->fs->sync(w->fs, w->file);
}

/* The last step is not synced. */
static void write_in_steps(struct hf_jwrite *w, uint64_t offset, struct hf_slice bytes, size_t step_bytes)
{
    for (size_t at = 0; w->rc == HF_OK; at += step_bytes) {
        bool is_last = bytes.len - at <= step_bytes;

        w->what = "writing";
        w->rc = w->fs->write(w->fs, w->file, offset + at, bytes.ptr + at, is_last ? bytes.len - at : step_bytes);
        if (is_last || w->rc != HF_OK)
            return;
        sync_file(w);
        atomic_store(&w->began_ms, w->env->boot_ms(w->env));
    }
}

/* Records the synced position in a second file. No later batch proves yet that this one was synced, so recovery would
 * otherwise take damage in it for a torn write, and drop acknowledged entries (R75). An older position is still true,
 * so a failure here does not fail the journal. */
static void note_synced(const struct hf_jwrite *w, uint64_t end)
{
    uint8_t bytes[HF_JSYNCED_BYTES];

    hf_jsynced_encode(bytes, w->header.segment, end);
    if (w->synced_file != NULL && w->fs->write(w->fs, w->synced_file, 0, bytes, sizeof bytes) != HF_OK)
        HF_LOG_DEBUG("journal", "cannot write the synced position", "segment=%" PRIu64, w->header.segment);
}

/* Encodes, writes and syncs one batch on the journal's thread. It uses only `w` and the immutable entries, so the loop
 * may append or truncate meanwhile. */
static void run_write(struct hf_job *job)
{
    struct hf_jwrite *w = HF_CONTAINER_OF(job, struct hf_jwrite, job);
    bool is_large = w->header.count == 1 && hf_log_entry_is_large(w->entries[0]);
    uint64_t offset = w->header.offset, began_ns;
    struct hf_slice parts[PARTS_MAX];
    unsigned n_parts = encode_batch(w, parts);

    began_ns = w->env->boot_ns(w->env);
    w->rc = HF_OK;
    for (unsigned i = 0; i < n_parts; offset += parts[i++].len)
        write_in_steps(w, offset, parts[i], is_large ? WRITE_BYTES_MAX : parts[i].len);
    if (w->rc == HF_OK)
        sync_file(w);
    if (w->rc == HF_OK)
        note_synced(w, offset);
    w->sync_us = (w->env->boot_ns(w->env) - began_ns) / 1000;
}

/* A large entry that will be read soon stays beyond the limit; otherwise it would soon be in memory twice. */
static bool is_first_awaited(const struct hf_journal *j)
{
    const struct hf_log_entry *e = hf_jtail_at(&j->tail, j->tail.first)->entry;

    return hf_log_entry_is_large(e) && e->index >= j->awaited_index && j->tail.bytes - e->len <= j->tail_bytes_max;
}

/* Drops the oldest entries from memory while it exceeds its limit, but only those that can be read from disk. */
static void evict(struct hf_journal *j)
{
    while (j->tail.bytes > j->tail_bytes_max && j->tail.first < j->next_index && j->tail.first <= j->durable_index &&
           j->tail.first <= j->submitted_index && !is_first_awaited(j))
        hf_jtail_drop_first(&j->tail);
}

void hf_journal_await(struct hf_journal *j, uint64_t from_index)
{
    j->awaited_index = from_index;
    evict(j);
}

/* Records a sample of the time that storing a vote takes. */
static void note_vote_ms(struct hf_journal *j, uint64_t ms)
{
    uint64_t age_ms = j->env->boot_ms(j->env) - j->pace.since_ms;

    if (age_ms >= PACE_MS) {
        j->pace.before_ms = age_ms < 2 * PACE_MS ? j->pace.longest_ms : 0;
        j->pace.longest_ms = 0;
        j->pace.since_ms += age_ms;
    }
    if (ms > j->pace.longest_ms)
        j->pace.longest_ms = ms;
    j->pace.last_ms[j->pace.n++ % HF_JPACE_LAST] = ms;
}

/* Updates the on-disk view of the log after a write has finished. Returns whether on_durable is due. */
static bool settle_write(struct hf_journal *j)
{
    struct hf_jwrite *w = &j->write;
    const struct hf_jbatch *h = &w->header;
    uint64_t durable = h->first_index + h->count - 1;

    j->write_busy = false;
    for (uint32_t i = 0; i < h->count; i++)
        hf_log_entry_unref(w->entries[i]);
    if (w->rc != HF_OK)
        return false;
    hf_counter_add(j->stat_writes, 1);
    hf_counter_add(j->stat_bytes, HF_JBATCH_HEADER_BYTES + h->body_bytes);
    hf_histogram_record(j->stat_sync_us, w->sync_us);
    if (h->count > 0)
        hf_histogram_record(j->stat_batch_entries, h->count);
    j->truncations_durable = w->truncations;
    j->last_crc = h->header_crc;
    j->durable_segment = h->segment;
    j->durable_offset = h->offset + HF_JBATCH_HEADER_BYTES + h->body_bytes;
    j->published_segment = h->durable_segment;
    j->published_offset = h->durable_offset;
    if (h->kind == HF_JBATCH_RESET) {
        size_t n = 0;

        while (j->segments[n]->id < h->segment)
            n++;
        hf_jsegments_doom(j, n);
    }
    /* After a truncation, the indexes of this write may belong to other entries, which are not synced yet (R12). */
    if (w->truncations != j->truncations)
        return false;
    /* A reset is reported even if the index has not increased, because the owner waits for it. */
    if (durable <= j->durable_index && h->kind != HF_JBATCH_RESET)
        return false;
    j->durable_index = durable;
    evict(j);
    return true;
}

static void start_idle_timer(struct hf_journal *j)
{
    j->env->timer_start(j->env, &j->idle_timer, IDLE_MS + IDLE_VOTES * hf_journal_vote_ms(j));
}

/* Reports a finished write to the owner (on_durable in consensus/driver.c). A failure is final: after a failed sync the
 * kernel may have dropped the pages, so a second one could succeed without storing them. */
static void write_done(struct hf_job *job)
{
    struct hf_journal *j = HF_CONTAINER_OF(job, struct hf_journal, write.job);
    struct hf_jwrite *w = &j->write;
    bool is_due = settle_write(j);

    note_vote_ms(j, 2 * (j->env->boot_ms(j->env) - atomic_load(&w->began_ms)));
    if (w->rc != HF_OK) {
        char name[HF_JSEG_NAME_BYTES];

        hf_jseg_name(name, w->header.segment);
        hf_journal_fail(j, w->rc, w->what, name);
        return;
    }
    if (atomic_load(&j->stopping))
        return;
    if (w->header.offset == HF_JSEG_HEADER_BYTES) {
        hf_jsegments_clean(j);
        if (j->spare_state == HF_JSPARE_NONE)
            hf_jspare_prepare(j, 0);
    }
    hf_jsegments_update_stats(j);
    if (j->unwanted != 0)
        hf_journal_truncate_prefix(j, j->unwanted);
    if (w->header.kind != HF_JBATCH_IDLE)
        start_idle_timer(j);
    /* Start the next write first, so that it runs concurrently with the owner's callback. */
    hf_journal_pump(j);
    if (is_due)
        j->events->on_durable(j->events->data, j->durable_index);
}

/* Prepares the header of the next write. It records how far the journal is synced, by which recovery distinguishes a
 * torn last write, which it truncates, from damage to acknowledged entries (R11). */
static void begin_batch(struct hf_journal *j, enum hf_jbatch_kind kind, uint64_t first_index)
{
    struct hf_jsegment *s = active(j);
    struct hf_jwrite *w = &j->write;
    bool is_first = s->end == HF_JSEG_HEADER_BYTES;

    HF_ASSERT(!j->write_busy); /* otherwise `w` belongs to the journal's thread */
    memset(&w->header, 0, sizeof w->header);
    w->header.kind = kind;
    w->header.segment = s->id;
    w->header.salt = s->salt;
    w->header.offset = s->end;
    w->header.generation = j->generation;
    w->header.prev_end = is_first && j->n_segments > 1 ? j->segments[j->n_segments - 2]->end : s->end;
    w->header.durable_segment = j->durable_segment;
    w->header.durable_offset = j->durable_offset;
    w->header.first_index = first_index;
    w->header.prev_crc = j->last_crc;
    w->fs = j->fs;
    w->file = s->file;
    w->env = j->env;
    w->truncations = j->truncations;
    atomic_store(&w->began_ms, j->env->boot_ms(j->env));
    w->job.run = run_write;
    w->job.done = write_done;
    s->end += HF_JBATCH_HEADER_BYTES;
}

/* Fills the new batch with the entries after submitted_index that fit into a body of `room` bytes. */
static void fill_batch(struct hf_journal *j, uint64_t room)
{
    struct hf_jsegment *s = active(j);
    struct hf_jwrite *w = &j->write;
    struct hf_jbatch *h = &w->header;
    uint64_t bytes = 0, index = h->first_index;

    while (index < j->next_index) {
        struct hf_log_entry *e = hf_jtail_at(&j->tail, index)->entry;
        uint64_t size = hf_jrecord_size(e->len);

        if (bytes + size > room || (bytes > 0 && bytes + size > WRITE_BYTES_MAX))
            break;
        if (h->count == w->cap_entries) {
            w->cap_entries = w->cap_entries ? w->cap_entries * 2 : 64;
            w->entries = hf_realloc(w->entries, w->cap_entries * sizeof(struct hf_log_entry *));
        }
        w->entries[h->count++] = hf_log_entry_ref(e);
        bytes += size;
        index++;
    }
    HF_ASSERT(h->count > 0);
    h->body_bytes = (uint32_t)bytes;
    hf_jsegment_add_batch(s, h->offset, h->first_index, h->count,
                          hf_jtail_at(&j->tail, h->first_index)->cum -
                              hf_jrecord_size(hf_jtail_at(&j->tail, h->first_index)->entry->len));
    s->end += bytes;
    j->submitted_index = index - 1;
}

/* Returns the body size that still fits into the segment. Room for an idle batch is always reserved. */
static uint64_t room_in(const struct hf_jsegment *s)
{
    uint64_t used = s->end + 2 * (uint64_t)HF_JBATCH_HEADER_BYTES;

    return s->capacity > used ? s->capacity - used : 0;
}

/* Activates a new segment. Returns false if none is ready yet. */
static bool switch_segment(struct hf_journal *j, uint64_t first_index, uint64_t body_bytes)
{
    if (j->spare_state == HF_JSPARE_READY && room_in(j->spare) >= body_bytes) {
        hf_jstock_renew(j, j->spare);
        hf_jspare_activate(j, first_index);
        return true;
    }
    if (atomic_load(&j->stopping))
        return false;
    if (j->blocked_ms == 0)
        j->blocked_ms = j->env->boot_ms(j->env);
    if (j->spare_state != HF_JSPARE_PREPARING)
        hf_jspare_prepare(j, HF_JBATCH_HEADER_BYTES + body_bytes);
    return false;
}

/* For an erasure, or because small batches are slow in a hollow segment. */
static bool must_leave_active(const struct hf_journal *j)
{
    return active(j)->id < j->clean_id ||
           (active(j)->is_hollow && !j->spare->is_hollow && !hf_timer_is_active(&j->burst_timer));
}

/* Forms the next batch. Returns false if there is nothing to write, or no segment for it yet. A truncation or reset
 * goes first, because the entries that wait may replace those that it removes. Otherwise a batch takes all waiting
 * entries that fit, so that they share one sync. */
static bool form_write(struct hf_journal *j)
{
    HF_ASSERT(j->durable_index <= j->submitted_index && j->submitted_index < j->next_index);
    if (j->cut != HF_JCUT_NONE) {
        if (!switch_segment(j, j->cut_from, 0))
            return false;
        j->generation++;
        begin_batch(j, j->cut == HF_JCUT_RESET ? HF_JBATCH_RESET : HF_JBATCH_TRUNCATE, j->cut_from);
        j->cut = HF_JCUT_NONE;
        return true;
    }
    if (j->spare_state == HF_JSPARE_READY && must_leave_active(j) && !atomic_load(&j->stopping)) {
        hf_jspare_activate(j, j->submitted_index + 1);
        j->generation++;
        begin_batch(j, HF_JBATCH_START, j->submitted_index + 1);
        return true;
    }
    if (j->submitted_index + 1 < j->next_index) {
        uint64_t first = j->submitted_index + 1;
        uint64_t size = hf_jrecord_size(hf_jtail_at(&j->tail, first)->entry->len), room = room_in(active(j));

        if (room < size) {
            if (!switch_segment(j, first, size))
                return false;
            room = room_in(active(j));
        }
        begin_batch(j, HF_JBATCH_ENTRIES, first);
        fill_batch(j, room);
        j->n_batches++;
        j->idle_wanted = false;
        return true;
    }
    if (j->idle_wanted) {
        struct hf_jsegment *s = active(j);

        j->idle_wanted = false;
        if (s->capacity - s->end < HF_JBATCH_HEADER_BYTES)
            return false;
        begin_batch(j, HF_JBATCH_IDLE, j->submitted_index + 1);
        return true;
    }
    return false;
}

void hf_journal_pump(struct hf_journal *j)
{
    /* No batch is formed while term and vote are being written, so that entries that arrive meanwhile can join it. */
    if (j->failed || j->write_busy || j->vote_busy || atomic_load(&j->stopping))
        return;
    if (!form_write(j))
        return;
    j->write_busy = true;
    j->env->executor_submit(j->env, j->writer, &j->write.job);
}

static void pump_cb(struct hf_task *task)
{
    hf_journal_pump(task->data);
}

static void idle_cb(struct hf_timer *timer)
{
    struct hf_journal *j = timer->data;

    if (j->write_busy || j->submitted_index + 1 < j->next_index || j->cut != HF_JCUT_NONE)
        return; /* not idle: the next write publishes it, and starts the timer again */
    j->idle_wanted = true;
    hf_journal_pump(j);
}

static void delete_rested_cb(struct hf_timer *timer)
{
    hf_jsegments_clean(timer->data);
}

static void burst_ended_cb(struct hf_timer *timer)
{
    hf_jstock_end_burst(timer->data);
}

static void spare_retry_cb(struct hf_timer *timer)
{
    struct hf_journal *j = timer->data;

    if (j->spare_state == HF_JSPARE_FAILED)
        hf_jspare_prepare(j, 0);
}

/* ---- changing the log ---------------------------------------------------------------------------- */

/* The entries can be read and sent at once, but are not durable before on_durable. The write starts in a task, so that
 * it includes the further entries of this loop turn. */
void hf_journal_append(struct hf_journal *j, struct hf_log_entry *const *entries, size_t n)
{
    HF_ASSERT(!atomic_load(&j->stopping));
    for (size_t i = 0; i < n; i++) {
        struct hf_log_entry *e = entries[i];

        HF_ASSERT(e->index == j->next_index);
        HF_ASSERT(e->len <= HF_JENTRY_BYTES_MAX);
        j->cum += hf_jrecord_size(e->len);
        hf_jtail_push(&j->tail, e, j->cum);
        j->next_index++;
    }
    if (n > 0)
        j->env->post(j->env, &j->pump_task);
}

/* Returns the running sum of record bytes up to and including `index`. It is exact in the tail, and otherwise too low
 * by less than the distance between two points. */
static uint64_t cum_through(const struct hf_journal *j, uint64_t index)
{
    if (index + 1 >= j->next_index)
        return j->cum;
    if (hf_jtail_has(&j->tail, index))
        return hf_jtail_at(&j->tail, index)->cum;
    if (index + 1 == j->tail.first) {
        const struct hf_jtail_item *next = hf_jtail_at(&j->tail, index + 1);

        return next->cum - hf_jrecord_size(next->entry->len);
    }
    for (size_t i = 0; i < j->n_segments; i++) {
        const struct hf_jsegment *s = j->segments[i];

        if (hf_jsegment_is_empty(s) || index + 1 > s->last_index)
            continue;
        return hf_jsegment_find(s, index + 1 > s->first_index ? index + 1 : s->first_index)->cum;
    }
    return j->cum;
}

void hf_journal_truncate_suffix(struct hf_journal *j, uint64_t from_index)
{
    HF_ASSERT(from_index >= hf_journal_first_index(j));
    HF_ASSERT(from_index <= j->next_index);
    if (from_index == j->next_index)
        return;
    j->cum = cum_through(j, from_index - 1);
    hf_jtail_cut(&j->tail, from_index);
    j->next_index = from_index;
    hf_jreads_cut(j, from_index);
    if (from_index > j->submitted_index)
        return; /* they were never submitted to the disk */
    for (size_t i = 0; i < j->n_segments; i++)
        hf_jsegment_cut(j->segments[i], from_index);
    j->submitted_index = from_index - 1;
    if (j->durable_index >= from_index)
        j->durable_index = from_index - 1;
    j->truncations++;
    /* A pending cut is at submitted_index + 1, so this one is lower and replaces it. A reset leaves nothing to cut. */
    HF_ASSERT(j->cut != HF_JCUT_RESET);
    j->cut = HF_JCUT_TRUNCATE;
    j->cut_from = from_index;
    j->env->post(j->env, &j->pump_task);
}

void hf_journal_reset(struct hf_journal *j, uint64_t next_index)
{
    HF_ASSERT(next_index >= 1);
    hf_jtail_cut(&j->tail, j->tail.first);
    j->tail.first = j->tail.next = next_index;
    hf_jreads_cut(j, 0);
    for (size_t i = 0; i < j->n_segments; i++)
        hf_jsegment_cut(j->segments[i], 0);
    j->next_index = next_index;
    j->submitted_index = next_index - 1;
    j->durable_index = 0; /* until the reset itself is durable */
    j->truncations++;
    j->cut = HF_JCUT_RESET;
    j->cut_from = next_index;
    j->env->post(j->env, &j->pump_task);
}

void hf_journal_truncate_prefix(struct hf_journal *j, uint64_t up_to_index)
{
    size_t n = 0;

    /* A segment may contain entries that were truncated. Until the truncation is durable, a power loss brings them
     * back, and they need the entries before them. */
    j->unwanted = j->truncations != j->truncations_durable ? up_to_index : 0;
    if (j->unwanted != 0)
        return;
    /* A segment is kept until a later one has a batch on disk. */
    while (n + 1 < j->n_segments && j->segments[n]->id < j->durable_segment &&
           (hf_jsegment_is_empty(j->segments[n]) || j->segments[n]->last_index <= up_to_index))
        n++;
    if (n == 0)
        return;
    hf_jsegments_doom(j, n);
    while (j->tail.first < hf_journal_first_index(j) && j->tail.first < j->next_index)
        hf_jtail_drop_first(&j->tail);
    hf_jsegments_update_stats(j);
}

static void run_vote(struct hf_job *job)
{
    struct hf_jvote_write *w = HF_CONTAINER_OF(job, struct hf_jvote_write, job);

    w->rc = hf_jvote_store(w->fs, w->file, &w->value, 0);
}

static void vote_done(struct hf_job *job)
{
    struct hf_journal *j = HF_CONTAINER_OF(job, struct hf_journal, vote_write.job);

    j->vote_busy = false;
    note_vote_ms(j, j->env->boot_ms(j->env) - j->vote_write.began_ms);
    if (j->vote_write.rc != HF_OK) {
        hf_journal_fail(j, j->vote_write.rc, "writing term and vote to", "vote");
        return;
    }
    if (atomic_load(&j->stopping) || j->failed)
        return;
    hf_journal_pump(j);
    j->events->on_vote_durable(j->events->data);
}

void hf_journal_set_vote(struct hf_journal *j, uint64_t term, uint64_t vote)
{
    struct hf_jvote_write *w = &j->vote_write;

    HF_ASSERT(!j->vote_busy);
    HF_ASSERT(term >= j->vote.term);
    HF_ASSERT(!atomic_load(&j->stopping));
    if (j->failed)
        return;
    j->vote = (struct hf_jvote){.sequence = j->vote.sequence + 1, .term = term, .vote = vote};
    w->value = j->vote;
    w->fs = j->fs;
    w->file = j->vote_file;
    w->began_ms = j->env->boot_ms(j->env);
    w->job.run = run_vote;
    w->job.done = vote_done;
    j->vote_busy = true;
    j->env->executor_submit(j->env, j->writer, &w->job);
}

/* ---- queries ------------------------------------------------------------------------------------- */

uint64_t hf_journal_first_index(const struct hf_journal *j)
{
    for (size_t i = 0; i < j->n_segments; i++)
        if (!hf_jsegment_is_empty(j->segments[i]))
            return j->segments[i]->first_index;
    return j->submitted_index + 1;
}

uint64_t hf_journal_next_index(const struct hf_journal *j)
{
    return j->next_index;
}

uint64_t hf_journal_durable_index(const struct hf_journal *j)
{
    return j->durable_index;
}

uint64_t hf_journal_disk_bytes(const struct hf_journal *j)
{
    uint64_t sum = j->recycle_bytes + j->ballast_bytes + (j->spare != NULL ? j->spare->capacity : 0);

    if (j->spare_state == HF_JSPARE_PREPARING) { /* an upper bound; a recycled file is used if it fits */
        if (j->prepare.in_place) {
            HF_ASSERT(j->spare != NULL);
            sum += j->prepare.bytes - j->spare->capacity;
        } else if (j->recycle_bytes != j->prepare.bytes) {
            sum += j->prepare.bytes;
        }
    }
    for (size_t i = 0; i < j->n_segments; i++)
        sum += j->segments[i]->capacity;
    for (size_t i = 0; i < j->n_doomed; i++)
        sum += j->doomed[i]->capacity;
    return sum;
}

/* Entries that fill a little more than half a segment leave the rest of it empty. */
uint64_t hf_journal_bytes_for(const struct hf_journal *j, uint32_t entry_bytes)
{
    uint64_t size = hf_jrecord_size(entry_bytes);

    return size + (size < j->segment_bytes ? size : j->segment_bytes);
}

uint64_t hf_journal_bytes_ahead(const struct hf_journal *j, uint64_t more_bytes)
{
    bool has_spare = j->spare != NULL || j->spare_state == HF_JSPARE_PREPARING;
    uint64_t now = hf_journal_disk_bytes(j) + 2 * (uint64_t)HF_JVOTE_SLOT_BYTES + (has_spare ? 0 : j->segment_bytes);

    /* Even the smallest entry may begin a new segment. The stock is used up before the directory grows. */
    return now - hf_jstock_bytes(j) + 2 * hf_journal_waiting_bytes(j) + more_bytes + j->segment_bytes;
}

uint64_t hf_journal_tail_bytes(const struct hf_journal *j)
{
    return j->tail.bytes;
}

uint64_t hf_journal_bytes_after(const struct hf_journal *j, uint64_t index)
{
    return j->cum - cum_through(j, index);
}

uint64_t hf_journal_first_within(const struct hf_journal *j, uint64_t bytes)
{
    size_t i = j->n_segments - 1;
    uint64_t sum = j->segments[i]->capacity;

    while (i > 0 && sum + j->segments[i - 1]->capacity <= bytes)
        sum += j->segments[--i]->capacity;
    while (i < j->n_segments && hf_jsegment_is_empty(j->segments[i]))
        i++;
    return i < j->n_segments ? j->segments[i]->first_index : j->submitted_index + 1;
}

uint64_t hf_journal_bytes_bound(const struct hf_journal *j, uint64_t kept_bytes, uint64_t grown_bytes,
                                uint64_t entry_bytes_max)
{
    uint64_t large = hf_jrecord_size((uint32_t)entry_bytes_max) + HF_JSEG_HEADER_BYTES + 3 * HF_JBATCH_HEADER_BYTES;
    uint64_t segment = large > j->segment_bytes ? large : j->segment_bytes;

    /* The four segments are the active one, the prepared one, and two that await deletion, which is slower than a cut
     * but not slower than preparing their replacements. */
    return kept_bytes + grown_bytes + 4 * segment + j->segment_bytes + j->reserve_bytes;
}

uint64_t hf_journal_waiting_bytes(const struct hf_journal *j)
{
    uint64_t first = j->durable_index + 1 > j->tail.first ? j->durable_index + 1 : j->tail.first;

    return first >= j->next_index ? 0 : j->cum - cum_through(j, first - 1);
}

uint64_t hf_journal_stall_ms(const struct hf_journal *j)
{
    uint64_t since = UINT64_MAX, now = j->env->boot_ms(j->env);

    if (j->write_busy)
        since = atomic_load(&j->write.began_ms);
    if (j->vote_busy && j->vote_write.began_ms < since)
        since = j->vote_write.began_ms;
    if (j->blocked_ms != 0) { /* waiting for a segment, which is prepared in many steps */
        uint64_t progress_ms = atomic_load(&j->prepare.progress_ms);
        uint64_t blocked_ms = progress_ms > j->blocked_ms ? progress_ms : j->blocked_ms;

        if (blocked_ms < since)
            since = blocked_ms;
    }
    return since < now ? now - since : 0;
}

uint64_t hf_journal_vote_ms(const struct hf_journal *j)
{
    return j->pace.longest_ms > j->pace.before_ms ? j->pace.longest_ms : j->pace.before_ms;
}

uint64_t hf_journal_vote_usual_ms(const struct hf_journal *j)
{
    uint64_t least = UINT64_MAX;

    for (uint64_t i = 0; i < j->pace.n && i < HF_JPACE_LAST; i++)
        if (j->pace.last_ms[i] < least)
            least = j->pace.last_ms[i];
    return j->pace.n + 1 < HF_JPACE_LAST ? 0 : least;
}

void hf_journal_probe(struct hf_journal *j)
{
    if (j->write_busy || j->vote_busy)
        return;
    j->idle_wanted = true;
    hf_journal_pump(j);
}

int hf_journal_get(struct hf_journal *j, uint64_t index, struct hf_log_entry **out)
{
    if (hf_jtail_has(&j->tail, index)) {
        *out = hf_log_entry_ref(hf_jtail_at(&j->tail, index)->entry);
        return HF_OK;
    }
    if (index >= j->next_index || index < hf_journal_first_index(j))
        return HF_E_NOENT;
    return HF_E_AGAIN;
}

/* ---- opening ------------------------------------------------------------------------------------- */

/* Clients wait for the start after a fork, which leaves a tiny spare. One of this size replaces it, and lasts until the
 * next segment has been prepared in the background. */
#define BRIDGE_BYTES (1u << 20)

/* Recycles the next segment synchronously, or creates it with at most bytes_max. */
static int prepare_now(struct hf_journal *j, uint64_t id, uint64_t bytes_max)
{
    struct hf_jprepare *p = &j->prepare;

    p->in_place = false;
    p->id = id;
    p->salt = hf_prng_next(&j->prng);
    hf_jspare_choose_sizes(j, 0);
    if (j->recycle_bytes == 0 && p->bytes > bytes_max)
        p->bytes = bytes_max;
    hf_jfiles_prepare(p);
    j->ballast_bytes = p->ballast_bytes;
    if (p->recycled_used)
        j->recycle_bytes = 0;
    if (p->rc != HF_OK)
        return p->rc;
    j->spare = hf_jsegment_new(id, p->salt, p->bytes);
    j->spare->file = p->file;
    return HF_OK;
}

/* Begins a segment with a batch that records where the preceding log ends, and that all of it is synced. */
static int write_start(struct hf_journal *j)
{
    j->spare_state = HF_JSPARE_READY;
    hf_jspare_activate(j, j->next_index);
    j->generation++;
    begin_batch(j, HF_JBATCH_START, j->next_index);
    run_write(&j->write.job);
    note_vote_ms(j, 2 * (j->env->boot_ms(j->env) - j->write.began_ms));
    (void)settle_write(j);
    return j->write.rc;
}

/* Makes the name of the journal's directory durable. This comes first, so it holds for every existing journal. */
static int sync_parent(struct hf_journal *j)
{
    char *parent = hf_strdup(j->dir), *slash = strrchr(parent, '/');
    int rc;

    if (slash != NULL)
        slash[slash == parent ? 1 : 0] = 0;
    rc = j->fs->sync_dir(j->fs, slash != NULL ? parent : ".");
    hf_free(parent);
    return rc;
}

static int create(struct hf_journal *j, const struct hf_jrecovery *r, const char *vote_path)
{
    int rc = sync_parent(j);

    if (rc == HF_OK && r->lowest_id != 0)
        rc = hf_jfiles_delete(j->fs, j->dir, r->lowest_id, 0, UINT64_MAX, NULL);
    if (rc == HF_OK)
        rc = prepare_now(j, 1, UINT64_MAX);
    if (rc == HF_OK)
        rc = write_start(j);
    if (rc == HF_OK)
        rc = hf_jvote_create(j->fs, j->dir, vote_path, &j->vote);
    return rc;
}

/* Makes the recovered end of the log durable. The log is synced before it is trusted, since after a process crash it
 * may be only in the page cache. The last batch, which no later one confirms as synced, is written again: if its sync
 * failed, the cache may still contain it and treat it as written. */
static int settle_tail(struct hf_journal *j, const struct hf_jrecovery *r)
{
    struct hf_jsegment *s = active(j);
    char *path = hf_jfiles_segment_path(j->dir, s->id);
    struct hf_file *f;
    int rc = j->fs->open(j->fs, path, HF_FS_WRITE, &f);

    hf_free(path);
    if (rc != HF_OK)
        return rc;
    rc = j->fs->write(j->fs, f, r->last_offset, r->last_batch.data, r->last_batch.len);
    if (rc == HF_OK)
        rc = j->fs->truncate(j->fs, f, s->end);
    if (rc == HF_OK)
        rc = j->fs->sync(j->fs, f);
    j->fs->close(j->fs, f);
    s->capacity = s->end;
    j->durable_segment = s->id;
    j->durable_offset = s->end;
    return rc;
}

static int resume(struct hf_journal *j, struct hf_jrecovery *r)
{
    bool has_tiny_spare = r->spare != NULL && !r->spare_is_bad && r->spare->capacity < BRIDGE_BYTES;
    uint64_t spare_id, began_ms;
    int rc;

    for (size_t i = 0; i < r->n; i++)
        hf_jsegments_push(j, r->segments[i]);
    r->n = 0;
    j->spare = r->spare;
    r->spare = NULL;
    j->next_index = r->next_index;
    j->cum = r->cum;
    j->generation = r->generation;
    j->last_crc = r->last_crc;
    spare_id = active(j)->id + 1;

    began_ms = j->env->boot_ms(j->env);
    rc = settle_tail(j, r);
    note_vote_ms(j, 2 * (j->env->boot_ms(j->env) - began_ms));
    if (rc == HF_OK) { /* the vote is rewritten for the same reason */
        began_ms = j->env->boot_ms(j->env);
        rc = hf_jvote_store(j->fs, j->vote_file, &r->vote, r->vote_from);
        note_vote_ms(j, (j->env->boot_ms(j->env) - began_ms) * (1 + r->vote_from));
    }
    if (rc == HF_OK)
        rc = j->fs->sync_dir(j->fs, j->dir);
    for (uint64_t id = r->lowest_id; rc == HF_OK && id < r->dead_to; id++) {
        rc = hf_jfiles_delete(j->fs, j->dir, id, 0, UINT64_MAX, NULL);
        if (rc == HF_E_NOENT)
            rc = HF_OK;
    }
    if (rc == HF_OK && j->spare != NULL && (r->spare_is_bad || j->spare->capacity < hf_jspare_bytes(j))) {
        hf_jsegment_free(j->spare);
        j->spare = NULL;
        rc = hf_jfiles_delete(j->fs, j->dir, spare_id, 0, UINT64_MAX, NULL);
    }
    if (rc == HF_OK && j->spare == NULL) {
        rc = prepare_now(j, spare_id, has_tiny_spare ? BRIDGE_BYTES : UINT64_MAX);
    } else if (rc == HF_OK) {
        char *path = hf_jfiles_segment_path(j->dir, spare_id);

        rc = j->fs->open(j->fs, path, HF_FS_WRITE, &j->spare->file);
        hf_free(path);
    }
    if (rc == HF_OK)
        rc = write_start(j);
    return rc;
}

static void register_stats(struct hf_journal *j, struct hf_stats *stats)
{
    j->stat_writes = hf_stats_counter(stats, "journal_writes_total", NULL, "Writes to the log, each with one sync");
    j->stat_bytes = hf_stats_counter(stats, "journal_bytes_total", NULL, "Bytes written to the log");
    j->stat_sync_us = hf_stats_histogram(stats, "journal_sync_us", NULL, "Time of one write and sync");
    j->stat_batch_entries = hf_stats_histogram(stats, "journal_batch_entries", NULL, "Entries in one write");
    j->stat_disk_bytes = hf_stats_gauge(stats, "journal_disk_bytes", NULL, "Bytes of the log's files");
    j->stat_tail_bytes = hf_stats_gauge(stats, "journal_tail_bytes", NULL, "Bytes of log entries in memory");
    j->stat_reserve_bytes =
        hf_stats_gauge(stats, "journal_reserve_bytes", NULL, "Bytes of the ballast file; 0 after it has been released");
    j->stat_spare_failed =
        hf_stats_gauge(stats, "journal_no_space", NULL, "1 while there is no space for the next segment");
}

static int make_dir(struct hf_journal *j)
{
    int rc = j->fs->mkdir(j->fs, j->dir);

    return rc == HF_E_EXISTS ? HF_OK : rc;
}

static void free_journal(struct hf_journal *j)
{
    struct hf_fs *fs = j->fs;

    if (j->spare != NULL) {
        if (j->spare->file != NULL)
            fs->close(fs, j->spare->file);
        j->spare->file = NULL;
        hf_jsegment_free(j->spare);
    }
    for (size_t i = 0; i < j->n_segments + j->n_doomed; i++) {
        struct hf_jsegment *s = i < j->n_segments ? j->segments[i] : j->doomed[i - j->n_segments];

        if (s->file != NULL)
            fs->close(fs, s->file);
        s->file = NULL;
        hf_jsegment_free(s);
    }
    if (j->vote_file != NULL)
        fs->close(fs, j->vote_file);
    if (j->write.synced_file != NULL)
        fs->close(fs, j->write.synced_file);
    hf_jtail_free(&j->tail);
    hf_buf_free(&j->write.buf);
    hf_free(j->write.entries);
    hf_free(j->segments);
    hf_free(j->doomed);
    hf_free(j->dir);
    hf_free(j);
}

static void open_synced(struct hf_journal *j)
{
    char *path = hf_jfiles_path(j->dir, "synced");

    if (j->fs->open(j->fs, path, HF_FS_WRITE | HF_FS_CREATE, &j->write.synced_file) != HF_OK) {
        j->write.synced_file = NULL;
        HF_LOG_WARN("journal", "cannot open the file for the synced position", "file=%s", path);
    }
    hf_free(path);
}

static int open_files(struct hf_journal *j, struct hf_jrecovery *r, char *why, size_t why_size)
{
    char *vote_path = hf_jfiles_path(j->dir, "vote");
    int rc = HF_OK;

    j->vote = r->vote;
    open_synced(j);
    rc = hf_jfiles_tidy(j->fs, j->dir, j->segment_bytes, &j->recycle_bytes);
    if (rc == HF_OK && r->empty)
        rc = create(j, r, vote_path);
    if (rc == HF_OK)
        rc = j->fs->open(j->fs, vote_path, HF_FS_WRITE, &j->vote_file);
    if (rc == HF_OK && !r->empty)
        rc = resume(j, r);
    hf_free(vote_path);
    if (rc != HF_OK)
        snprintf(why, why_size, "journal: cannot prepare %s: %s", j->dir, hf_strerror(rc));
    return rc;
}

static int open_executors(struct hf_journal *j, char *why, size_t why_size)
{
    int rc = j->env->executor_open(j->env, "hf-journal", &j->writer);

    if (rc == HF_OK)
        rc = j->env->executor_open(j->env, "hf-jread", &j->reader);
    if (rc == HF_OK)
        rc = j->env->executor_open(j->env, "hf-jfiles", &j->files);
    if (rc != HF_OK)
        snprintf(why, why_size, "journal: cannot start a thread: %s", hf_strerror(rc));
    return rc;
}

static void close_executors(struct hf_journal *j)
{
    if (j->writer != NULL)
        j->env->executor_close(j->env, j->writer);
    if (j->files != NULL)
        j->env->executor_close(j->env, j->files);
    if (j->reader != NULL)
        j->env->executor_close(j->env, j->reader);
    j->writer = j->files = j->reader = NULL;
}

static struct hf_journal *new_journal(struct hf_env *env, const struct hf_journal_config *config,
                                      const struct hf_journal_events *events, struct hf_stats *stats)
{
    struct hf_journal *j = hf_calloc(1, sizeof *j);

    j->env = env;
    j->fs = env->fs;
    j->dir = hf_strdup(config->dir);
    j->segment_bytes = config->segment_bytes < SEGMENT_BYTES_MIN ? SEGMENT_BYTES_MIN : config->segment_bytes;
    j->segment_bytes = (j->segment_bytes + HF_JSEG_HEADER_BYTES - 1) & ~(uint64_t)(HF_JSEG_HEADER_BYTES - 1);
    j->tail_bytes_max = config->tail_bytes_max;
    j->awaited_index = UINT64_MAX;
    j->reserve_bytes = config->reserve_bytes == HF_JOURNAL_NO_RESERVE ? 0
                       : config->reserve_bytes == 0                   ? j->segment_bytes
                                                                      : config->reserve_bytes;
    j->events = events;
    j->next_index = 1;
    j->pump_task = (struct hf_task){.data = j, .cb = pump_cb};
    j->idle_timer = (struct hf_timer){.data = j, .cb = idle_cb};
    j->spare_timer = (struct hf_timer){.data = j, .cb = spare_retry_cb};
    j->burst_timer = (struct hf_timer){.data = j, .cb = burst_ended_cb};
    j->stock_timer = (struct hf_timer){.data = j, .cb = delete_rested_cb};
    j->delete_timer = (struct hf_timer){.data = j, .cb = delete_rested_cb};
    j->prepare.env = env;
    j->prepare.fs = j->fs;
    j->prepare.dir = j->dir;
    j->prepare.stop = &j->stopping;
    atomic_init(&j->stopping, false);
    hf_prng_seed(&j->prng, env->boot_ns(env) ^ ((uint64_t)env->wall_ms(env) << 24));
    register_stats(j, stats);
    return j;
}

int hf_journal_open(struct hf_env *env, const struct hf_journal_config *config, const struct hf_journal_events *events,
                    struct hf_stats *stats, struct hf_journal_state *state, struct hf_journal **out, char *why,
                    size_t why_size)
{
    struct hf_journal *j = new_journal(env, config, events, stats);
    struct hf_jrecovery r = {0};
    int rc;

    if (why_size > 0)
        why[0] = 0;
    rc = make_dir(j);
    if (rc != HF_OK)
        snprintf(why, why_size, "journal: cannot create %s: %s", j->dir, hf_strerror(rc));
    if (rc == HF_OK)
        rc = hf_jrecover(j->fs, j->dir, &r, why, why_size);
    if (rc == HF_OK) {
        *state = hf_jrecovery_state(&r);
        rc = open_files(j, &r, why, why_size);
    }
    if (rc == HF_OK)
        rc = open_executors(j, why, why_size);
    hf_jrecovery_free(&r);
    if (rc != HF_OK) {
        close_executors(j);
        free_journal(j);
        return rc;
    }
    j->submitted_index = j->next_index - 1;
    j->durable_index = j->next_index - 1;
    hf_jtail_init(&j->tail, j->next_index);

    if (state->torn_tail)
        HF_LOG_WARN("journal", "truncated an incomplete write at the end of the log", "dir=%s next_index=%" PRIu64,
                    j->dir, j->next_index);
    hf_gauge_set(j->stat_reserve_bytes, (int64_t)j->ballast_bytes);
    hf_jsegments_update_stats(j);
    hf_jsegments_clean(j);
    hf_jspare_prepare(j, 0);
    start_idle_timer(j);
    *out = j;
    return HF_OK;
}

int hf_journal_open_blank(struct hf_env *env, struct hf_stats *stats, struct hf_journal **out)
{
    struct hf_journal *j = new_journal(env, &(struct hf_journal_config){.dir = ""}, NULL, stats);
    int rc = env->executor_open(env, "hf-jread", &j->reader);

    hf_jtail_init(&j->tail, j->next_index);
    if (rc != HF_OK) {
        free_journal(j);
        return rc;
    }
    *out = j;
    return HF_OK;
}

uint64_t hf_journal_close(struct hf_journal *j)
{
    uint64_t durable_index;

    atomic_store(&j->stopping, true);
    j->env->timer_stop(j->env, &j->idle_timer);
    j->env->timer_stop(j->env, &j->spare_timer);
    j->env->timer_stop(j->env, &j->delete_timer);
    j->env->unpost(j->env, &j->pump_task);
    close_executors(j);

    /* Write the remaining entries as far as the prepared space allows, and then publish the synced position. */
    j->idle_wanted = j->published_segment != j->durable_segment || j->published_offset != j->durable_offset;
    while (!j->failed && j->write.rc == HF_OK && j->vote_write.rc == HF_OK) {
        if (!form_write(j)) {
            if (j->cut != HF_JCUT_NONE || j->submitted_index + 1 < j->next_index || !j->idle_wanted)
                break;
            continue;
        }
        if (j->write.header.kind == HF_JBATCH_ENTRIES)
            j->idle_wanted = true;
        run_write(&j->write.job);
        (void)settle_write(j);
    }
    j->env->timer_stop(j->env, &j->burst_timer); /* those writes may have started them */
    j->env->timer_stop(j->env, &j->stock_timer);
    durable_index = j->durable_index;
    free_journal(j);
    return durable_index;
}
