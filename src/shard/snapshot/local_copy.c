/* local_copy.c: copies of the database. A copy starts as a hold on the live database's main file (hf_store_hold):
 * nothing is copied, and readers get the file's bytes directly. The store's WAL grows during a hold, so it cannot last.
 * When the WAL has grown too much (wal_bytes_max), or a newer copy is wanted (only one hold is possible at a time), the
 * executor moves the bytes to a separate file in steps while readers continue, and the hold ends. The copy is
 * byte-identical before and after. A held copy without readers simply ends.
 *
 * A copy for a backup, or of a mostly empty file, is instead rewritten with live rows only and verified, and the hold
 * ends before it is read. For any other copy, each page is verified when it is read, and the target recomputes the
 * digest. The source verifies such a copy in advance if the file has no checksums, or if a target refused the last one.
 *
 * The segment files that a copy names are kept for as long as it exists.
 *
 * A copy of a part, such as a tenant, is built from the hold for one request (R647).
 *
 * All readers share any other copy. It is reused while it is recent enough, and deleted after it has been unused for
 * keep_ms. */
#include "snapshot/internal.h"

#include "base/assert.h"
#include "base/crashpoint.h"
#include "base/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define HOLD_RETRY_MS 20u /* while the scrub releases the database */

static void free_copy(struct copy *c)
{
    HF_ASSERT(c->file == NULL);
    HF_ASSERT(c->hold == NULL);
    if (c->s->config.records != NULL)
        hf_records_release(c->s->config.records, &c->files);
    hf_held_info_free(&c->held);
    hf_free(c->path);
    hf_free(c->live);
    hf_free(c);
}

static void forget_copy(struct copy *c)
{
    struct copy **at = &c->s->copies;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    c->s->n_copies--;
    free_copy(c);
}

struct copy *hf_copies_making(const struct hf_snapshots *s)
{
    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (c->is_making)
            return c;
    }
    return NULL;
}

/* Another file may have taken the place of the one that the copy is of: after an install, a repair or a rewrite. */
static bool is_of_live_file(const struct copy *c)
{
    const char *live = c->s->events.live_path(c->s->events.data);

    return live != NULL && strcmp(live, c->live) == 0;
}

/* ---- making -------------------------------------------------------------------------------------- */

static void see_wal(struct copy *c)
{
    uint64_t bytes = c->hold != NULL ? hf_store_hold_wal_bytes(c->hold) : 0;

    atomic_store_explicit(&c->wal_bytes, bytes > c->wal_bytes_before ? bytes - c->wal_bytes_before : 0,
                          memory_order_relaxed);
}

static bool is_part(const struct copy *c)
{
    return c->part.fill != NULL;
}

static void describe_hold(struct copy *c)
{
    const struct hf_store_info *from = hf_store_hold_info(c->hold);
    struct hf_snapshot_info info = {0};

    info.index = from->meta.applied_index;
    info.term = from->meta.applied_term;
    info.configuration_index = from->meta.configuration_index;
    info.configuration = from->meta.configuration;
    info.level = from->level;
    info.bytes = c->bytes = from->file_bytes;
    memcpy(info.digest, from->meta.digest, sizeof(info.digest));
    memcpy(info.history, from->meta.history, sizeof(info.history));
    hf_held_info_set(&c->held, &info);
    if (info.configuration.len > HF_COPY_CONFIGURATION_MAX || info.index == 0 || info.bytes == 0) {
        snprintf(c->why, sizeof(c->why), "nothing was applied to the database yet");
        c->rc = HF_E_AGAIN;
    }
    if (c->rc == 0 && c->wants.is_clean && c->s->config.records != NULL) {
        struct hf_block_list list = {.n_max = 1, .with_remote = true};

        c->rc = hf_block_list_held(&list, c->hold, c->why, sizeof(c->why));
        c->has_blocks = list.n != 0;
        hf_block_list_free(&list);
    }
    c->wal_bytes_before = hf_store_hold_wal_bytes(c->hold);
}

static void make_run(struct hf_job *job)
{
    struct copy *c = job->data;

    c->rc = hf_store_hold_open(c->live, c->s->config.vfs, &c->hold, c->why, sizeof(c->why));
    if (c->rc == 0)
        describe_hold(c);
}

static void extract_run(struct hf_job *job)
{
    struct copy *c = job->data;

    hf_crash_point("copy-part");
    c->rc = hf_store_hold_extract(c->hold, c->path, &c->part, &c->throttle, c->why, sizeof(c->why));
    c->is_clean = c->rc == 0;
    if (c->rc == 0)
        describe_hold(c);
}

static void prepare_run(struct hf_job *job)
{
    struct copy *c = job->data;

    c->rc = hf_store_hold_prepare(c->hold, c->path, c->wants, &c->throttle, &c->is_clean, c->why, sizeof(c->why));
    if (c->rc == 0)
        c->held.info.bytes = c->bytes = hf_store_hold_info(c->hold)->file_bytes;
}

/* Whether anybody waits for a copy that is not there. */
static bool is_wanted(const struct hf_snapshots *s)
{
    return s->requests != NULL || s->is_doubted || hf_source_wants_copy(s);
}

static void abandon_run(struct hf_job *job)
{
    struct copy *c = job->data;
    struct hf_fs *fs = c->s->env->fs;

    hf_store_hold_close(c->hold);
    c->hold = NULL;
    if (c->file != NULL)
        fs->close(fs, c->file);
    c->file = NULL;
    c->rc = hf_fs_unlink_large(fs, c->path);
    if (c->rc == HF_E_NOENT)
        c->rc = 0;
}

static void abandon_done(struct hf_job *job)
{
    struct copy *c = job->data;
    struct hf_snapshots *s = c->s;

    if (c->rc != 0)
        HF_LOG_WARN(HF_COPY_LOG, "cannot remove a copy", "file=%s error=\"%s\"", c->path, hf_strerror(c->rc));
    if (s->is_closing)
        return;
    forget_copy(c);
    hf_snapshots_poke(s);
}

static void remove_copy(struct copy *c)
{
    HF_ASSERT(!c->is_settling);
    c->is_making = c->is_ready = c->is_held = false;
    c->is_removed = true;
    c->job = (struct hf_job){.data = c, .run = abandon_run, .done = abandon_done};
    hf_worker_submit(c->s->env, &c->s->worker, &c->job);
}

/* Fails every request and transfer that waits for a copy. */
static void refuse_all(struct hf_snapshots *s, int rc, const char *why)
{
    struct hf_snapshot_request *req = s->requests, *next;

    s->copy_not_before_ms = hf_snapshots_now(s) + HF_COPY_RETRY_MS;
    s->is_doubted = false;
    hf_source_copied(s, why);
    s->requests = NULL;
    for (; req != NULL; req = next) {
        next = req->impl;
        req->impl = NULL;
        req->cb(req, rc, NULL, why);
    }
}

/* The other requests are not affected. A verification shows whether damage is in the live database. */
static void fail_part(struct copy *c)
{
    struct hf_snapshots *s = c->s;
    struct hf_snapshot_request *req = s->requests;
    char why[sizeof(c->why)];
    int rc = c->rc;

    snprintf(why, sizeof(why), "%s", c->why);
    remove_copy(c);
    s->is_doubted |= rc == HF_E_CORRUPT;
    s->requests = req->impl;
    req->impl = NULL;
    req->cb(req, rc, NULL, why);
}

static void fail_copy(struct copy *c)
{
    struct hf_snapshots *s = c->s;
    char why[sizeof(c->why)];
    int rc = c->rc;

    snprintf(why, sizeof(why), "%s", c->why);
    HF_LOG_WARN(HF_COPY_LOG, "local copy failed", "file=%s error=\"%s\"", c->path, why);
    hf_counter_add(s->stats.copies_failed, 1);
    remove_copy(c);
    refuse_all(s, rc, why);
    if (rc == HF_E_CORRUPT && s->events.on_damaged != NULL)
        s->events.on_damaged(s->events.data, why);
}

static void copy_ready(struct copy *c)
{
    struct hf_snapshots *s = c->s;
    uint64_t now = hf_snapshots_now(s);

    c->is_making = false;
    c->is_ready = true;
    c->is_held = !c->is_clean;
    if (c->wants.is_verified)
        s->is_doubted = false;
    c->ready_ms = c->idle_ms = now;
    if (is_part(c))
        return;
    /* If it is too old for somebody, the next one must wait for the store's next commit. */
    s->copy_not_before_ms = now + HF_COPY_RETRY_MS;
    hf_counter_add(s->stats.copies, 1);
    HF_LOG_INFO(HF_COPY_LOG, c->is_clean ? "live rows copied" : "database snapshot taken",
                "index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64, c->held.info.index, c->held.info.bytes,
                now - c->started_ms);
    hf_source_copied(s, NULL);
}

static void make_done(struct hf_job *job)
{
    struct copy *c = job->data;

    c->has_result = true; /* the next turn of work decides */
    hf_snapshots_poke(c->s);
}

/* On the second executor, because it may take minutes: the first one keeps serving the other copies. */
static void start_preparing(struct copy *c)
{
    struct hf_snapshots *s = c->s;

    c->is_prepared = true;
    c->held_ms = hf_snapshots_now(s);
    c->throttle.vfs = s->config.vfs;
    c->throttle.fs = s->env->fs;
    c->throttle.dir = s->config.dir;
    c->throttle.free_bytes_min = s->free_bytes_min;
    c->job = (struct hf_job){.data = c, .run = is_part(c) ? extract_run : prepare_run, .done = make_done};
    hf_worker_submit(s->env, &s->syncer, &c->job);
}

/* The job that held the database, or prepared the copy, is done. */
static void go_on_making(struct copy *c)
{
    c->has_result = false;
    if (is_part(c) && atomic_load(&c->throttle.is_canceled)) /* the first request is now another one */
        c->rc = HF_E_CANCELED;
    if (c->rc != 0 && c->rc != HF_E_CANCELED && is_of_live_file(c)) {
        (is_part(c) ? fail_part : fail_copy)(c);
    } else if (c->rc != 0 || !is_wanted(c->s)) {
        HF_LOG_INFO(HF_COPY_LOG, "copy canceled", "from=%s", c->live);
        remove_copy(c);
    } else if (!c->is_prepared) {
        start_preparing(c);
    } else {
        copy_ready(c);
    }
}

static void start_copy(struct hf_snapshots *s, const char *live)
{
    struct copy *c = hf_calloc(1, sizeof(*c));

    c->s = s;
    c->number = ++s->last_number;
    c->path = hf_asprintf("%s/copy-%" PRIu64 ".db", s->config.dir, c->number);
    c->live = hf_strdup(live);
    hf_hasher_start(&c->hash, 0);
    c->is_making = true;
    if (s->requests != NULL && s->requests->part != NULL && !s->is_doubted && !hf_source_wants_copy(s))
        c->part = *s->requests->part;
    c->wants.is_clean = is_part(c) || (s->requests != NULL && s->requests->part == NULL);
    c->wants.is_verified = s->is_doubted;
    c->started_ms = hf_snapshots_now(s);
    c->next = s->copies;
    s->copies = c;
    s->n_copies++;
    if (s->config.records != NULL)
        hf_records_hold(s->config.records, &c->files);
    c->job = (struct hf_job){.data = c, .run = make_run, .done = make_done};
    hf_worker_submit(s->env, &s->worker, &c->job);
}

/* ---- into a file of its own ---------------------------------------------------------------------- */

static int settle_piece(struct copy *c, uint8_t *buf)
{
    struct hf_fs *fs = c->s->env->fs;
    uint64_t left = c->bytes - c->settled;
    size_t n = left < HF_COPY_PIECE_BYTES ? (size_t)left : HF_COPY_PIECE_BYTES;
    int rc = hf_store_hold_read(c->hold, c->settled, buf, n);

    if (rc == 0)
        rc = fs->write(fs, c->file, c->settled, buf, n);
    if (rc != 0)
        return rc;
    c->settled += n;
    if (c->settled == c->bytes)
        return fs->sync(fs, c->file);
    return hf_sync_steps_wrote(&c->steps, c->s->env, c->file, n);
}

static void settle_run(struct hf_job *job)
{
    struct copy *c = job->data;
    struct hf_fs *fs = c->s->env->fs;
    uint8_t *buf = hf_malloc(HF_COPY_PIECE_BYTES);
    uint64_t until = c->settled + HF_COPY_STEP_BYTES;

    c->rc = 0;
    if (c->file == NULL) {
        c->rc = fs->open(fs, c->path, HF_FS_WRITE | HF_FS_CREATE | HF_FS_EXCL, &c->file);
        if (c->rc != 0)
            c->file = NULL;
    }
    while (c->rc == 0 && c->settled < c->bytes && c->settled < until)
        c->rc = settle_piece(c, buf);
    hf_free(buf);
    if (c->rc != 0 && c->file != NULL) { /* nobody reads from it */
        fs->close(fs, c->file);
        c->file = NULL;
    }
    if (c->rc != 0 || c->settled == c->bytes) {
        hf_store_hold_close(c->hold); /* in any case: the WAL has grown for long enough */
        c->hold = NULL;
    }
    see_wal(c);
}

static void settle_done(struct hf_job *job)
{
    struct copy *c = job->data;

    c->has_result = true;
    hf_snapshots_poke(c->s);
}

static void submit_settling(struct copy *c)
{
    c->job = (struct hf_job){.data = c, .run = settle_run, .done = settle_done};
    hf_worker_submit(c->s->env, &c->s->worker, &c->job);
}

static void start_settling(struct copy *c, const char *why)
{
    c->is_settling = true;
    c->settle_ms = hf_snapshots_now(c->s);
    HF_LOG_INFO(HF_COPY_LOG, "local copy started", "index=%" PRIu64 " to=%s why=\"%s\" wal_bytes=%" PRIu64,
                c->held.info.index, c->path, why, atomic_load_explicit(&c->wal_bytes, memory_order_relaxed));
    submit_settling(c);
}

static void end_hold_run(struct hf_job *job)
{
    struct copy *c = job->data;

    hf_store_hold_close(c->hold);
    c->hold = NULL;
    see_wal(c);
}

static void end_hold_done(struct hf_job *job)
{
    struct copy *c = job->data;

    c->is_settling = c->is_held = false;
    hf_snapshots_poke(c->s);
}

/* Without a file of its own. Who still reads it then hears that it cannot be read; nobody else gets it. */
static void end_hold(struct copy *c)
{
    c->is_suspect = true;
    c->job = (struct hf_job){.data = c, .run = end_hold_run, .done = end_hold_done};
    hf_worker_submit(c->s->env, &c->s->worker, &c->job);
}

/* A step is done: the next, or the end. */
static void go_on_settling(struct copy *c)
{
    struct hf_snapshots *s = c->s;
    uint64_t ms = hf_snapshots_now(s) - c->settle_ms;
    bool is_late = ms > s->config.copy_ms_max;

    c->has_result = false;
    hf_source_copy_progress(s);
    if (c->rc == 0 && c->settled == c->bytes) {
        c->is_settling = c->is_held = false;
        hf_counter_add(s->stats.settled, 1);
        HF_LOG_INFO(HF_COPY_LOG, "local copy made", "index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
                    c->held.info.index, c->bytes, ms);
        return;
    }
    if (c->rc == 0 && !is_late && c->users != 0) {
        submit_settling(c);
        return;
    }
    if (c->users != 0) {
        hf_counter_add(s->stats.copies_failed, 1);
        HF_LOG_WARN(HF_COPY_LOG, "local copy failed", "file=%s error=\"%s\"", c->path,
                    c->rc != 0 ? hf_strerror(c->rc) : "timed out");
    }
    if (c->rc != 0)
        hf_copies_unreadable(c, c->rc);
    end_hold(c);
}

static struct copy *find_held(const struct hf_snapshots *s)
{
    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (c->is_held)
            return c;
    }
    return NULL;
}

/* A WAL smaller than the database costs less than a copy of it, which writes all of that once more while the disk is
 * busy already. But not without end: the store looks for its pages in the whole WAL. */
static uint64_t wal_bytes_max(const struct copy *c)
{
    uint64_t least = c->s->config.hold_wal_bytes, most = HF_COPY_HOLD_WAL_TIMES * least;

    return c->bytes < least ? least : c->bytes < most ? c->bytes : most;
}

static bool has_reader(const struct copy *c)
{
    for (const struct hf_snapshot_reader *r = c->s->readers; r != NULL; r = r->next) {
        if (r->copy == c)
            return true;
    }
    return false;
}

static void bound_wal(struct hf_snapshots *s)
{
    struct copy *c = find_held(s);

    if (c == NULL || c->is_settling || atomic_load_explicit(&c->wal_bytes, memory_order_relaxed) <= wal_bytes_max(c))
        return;
    if (c->users == 0) {
        remove_copy(c);
    } else if (has_reader(c) || hf_source_reads(c)) {
        start_settling(c, "the WAL has grown too much since the snapshot of the database");
    } else {
        /* All of it is sent. Should a target want some of it again after all, the transfer starts anew. */
        c->is_settling = true;
        end_hold(c);
    }
}

static void look_run(struct hf_job *job)
{
    see_wal(job->data);
}

static void look_done(struct hf_job *job)
{
    struct copy *c = job->data;

    c->is_looking = false;
    hf_snapshots_poke(c->s);
}

void hf_copies_tick(struct hf_snapshots *s)
{
    struct copy *c = find_held(s), *making = hf_copies_making(s);

    if (making != NULL && making->is_prepared)
        hf_source_copy_progress(s);
    if (c == NULL || c->is_looking || c->is_settling)
        return;
    c->is_looking = true;
    c->look_job = (struct hf_job){.data = c, .run = look_run, .done = look_done};
    hf_worker_submit(s->env, &s->worker, &c->look_job);
}

/* ---- when one is wanted -------------------------------------------------------------------------- */

/* The database can be held at one state only: the one before goes into its file first, or ends. */
static bool is_free_to_hold(struct hf_snapshots *s)
{
    struct copy *c = find_held(s);

    if (c == NULL)
        return true;
    if (c->is_settling)
        return false;
    if (c->users != 0)
        start_settling(c, "a newer copy is needed");
    else
        remove_copy(c);
    return false;
}

static void start_if_wanted(struct hf_snapshots *s)
{
    uint64_t now = hf_snapshots_now(s);
    const char *live;
    char why[256];
    int rc;

    if (!is_wanted(s) || hf_copies_making(s) != NULL || s->n_copies >= HF_COPY_FILES_MAX)
        return;
    if (now < s->copy_not_before_ms) {
        hf_snapshots_poke_in(s, s->copy_not_before_ms - now);
        return;
    }
    rc = s->events.may_hold != NULL ? s->events.may_hold(s->events.data, why, sizeof(why)) : 0;
    live = s->events.live_path(s->events.data);
    if (rc == HF_E_AGAIN) {
        hf_snapshots_poke_in(s, HOLD_RETRY_MS);
    } else if (rc != 0) {
        refuse_all(s, rc, why);
    } else if (live == NULL) {
        s->copy_not_before_ms = now + HF_COPY_RETRY_MS;
        hf_snapshots_poke_in(s, HF_COPY_RETRY_MS);
    } else if (is_free_to_hold(s)) {
        start_copy(s, live);
    }
}

bool hf_snapshots_release_database(struct hf_snapshots *s)
{
    bool is_free = !is_wanted(s);

    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (is_free && c->is_held && !c->is_settling && c->users == 0)
            remove_copy(c);
        is_free = is_free && !c->is_making && !c->is_held && !c->is_removed;
    }
    return is_free;
}

bool hf_snapshots_has_old_copies(struct hf_snapshots *s)
{
    for (const struct copy *c = s->copies; c != NULL; c = c->next) {
        if (!is_of_live_file(c)) {
            hf_snapshots_poke(s);
            return true;
        }
    }
    return false;
}

void hf_snapshots_set_free_min(struct hf_snapshots *s, uint64_t free_bytes)
{
    s->free_bytes_min = free_bytes;
}

uint64_t hf_snapshots_free_min(const struct hf_snapshots *s)
{
    return s->free_bytes_min;
}

/* ---- sharing ------------------------------------------------------------------------------------- */

static bool is_usable(const struct copy *c)
{
    return c->is_ready && !c->is_suspect && !c->is_spent && is_of_live_file(c);
}

struct copy *hf_copies_acquire(struct hf_snapshots *s, uint64_t at_least)
{
    struct copy *best = NULL;

    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (is_usable(c) && !is_part(c) && c->held.info.index >= at_least &&
            (best == NULL || c->held.info.index > best->held.info.index))
            best = c;
    }
    if (best != NULL)
        best->users++;
    return best;
}

void hf_copies_release(struct copy *c)
{
    HF_ASSERT(c->users > 0);
    c->users--;
    c->idle_ms = hf_snapshots_now(c->s);
    hf_snapshots_poke(c->s);
}

/* Copies that nobody reads: those that can still be of use are kept for a while. */
static void delete_unused(struct hf_snapshots *s)
{
    uint64_t now = hf_snapshots_now(s);

    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (!c->is_ready || c->users != 0 || c->is_settling)
            continue;
        if (is_usable(c) && !is_part(c) && now - c->idle_ms < s->config.keep_ms && s->n_copies < HF_COPY_FILES_MAX)
            hf_snapshots_poke_in(s, s->config.keep_ms - (now - c->idle_ms));
        else
            remove_copy(c);
    }
}

static bool has_contents(const struct copy *c, const struct hf_extract_spec *part)
{
    return part == NULL ? !is_part(c) : c->part.fill == part->fill && strcmp(c->part.name, part->name) == 0;
}

static struct copy *recent_copy(struct hf_snapshots *s, const struct hf_snapshot_request *req)
{
    uint64_t now = hf_snapshots_now(s);

    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (is_usable(c) && c->wants.is_clean && has_contents(c, req->part) && now - c->ready_ms <= s->config.keep_ms &&
            c->held.info.index >= req->at_least)
            return c;
    }
    return NULL;
}

/* Readers for those that asked for one. */
static void serve_requests(struct hf_snapshots *s)
{
    struct copy *c = s->requests != NULL ? recent_copy(s, s->requests) : NULL;

    while (c != NULL && s->requests != NULL) {
        struct hf_snapshot_request *req = s->requests;
        struct hf_snapshot_reader *r = hf_calloc(1, sizeof(*r));

        s->requests = req->impl;
        req->impl = NULL;
        r->s = s;
        r->copy = c;
        c->users++;
        c->is_spent = is_part(c);
        hf_held_info_set(&r->held, &c->held.info);
        r->next = s->readers;
        s->readers = r;
        r->blocks.are_any = c->has_blocks;
        if (c->has_blocks && req->blocks != HF_BLOCKS_NONE)
            hf_reader_count_blocks(r, req);
        else
            req->cb(req, 0, r, NULL);
        c = s->requests != NULL ? recent_copy(s, s->requests) : NULL;
    }
}

void hf_copies_work(struct hf_snapshots *s)
{
    struct copy *making = hf_copies_making(s);

    if (making != NULL && making->has_result)
        go_on_making(making);
    else if (making != NULL && !is_wanted(s))
        atomic_store(&making->throttle.is_canceled, true);
    for (struct copy *c = s->copies; c != NULL; c = c->next) {
        if (c->is_settling && c->has_result)
            go_on_settling(c);
    }
    bound_wal(s);
    hf_source_take_copies(s);
    serve_requests(s);
    delete_unused(s);
    start_if_wanted(s);
}

int hf_copies_read(struct copy *c, uint64_t offset, void *buf, size_t n)
{
    struct hf_fs *fs = c->s->env->fs;
    size_t got = 0;
    int rc;

    if (c->hold != NULL) {
        rc = hf_store_hold_read(c->hold, offset, buf, n);
        see_wal(c);
    } else if (c->file == NULL || c->settled < c->bytes) {
        rc = HF_E_IO; /* it did not come about */
    } else {
        rc = fs->read(fs, c->file, offset, buf, n, &got);
        if (rc == 0 && got != n)
            rc = HF_E_CORRUPT;
    }
    if (rc != 0)
        return rc;
    if (offset <= c->hashed && c->hashed < offset + n) {
        size_t known = (size_t)(c->hashed - offset);

        hf_hasher_add(&c->hash, (uint8_t *)buf + known, n - known);
        c->hashed = offset + n;
    }
    return 0;
}

/* The verification that follows shows whether the damage is in the live database or in the file of the copy. */
void hf_copies_unreadable(struct copy *c, int rc)
{
    c->is_suspect = true;
    if (rc == HF_E_CORRUPT)
        c->s->is_doubted = true;
    hf_snapshots_poke(c->s);
}

/* ---- readers ------------------------------------------------------------------------------------- */

void hf_snapshots_copy(struct hf_snapshots *s, struct hf_snapshot_request *req)
{
    struct hf_snapshot_request *last = s->requests;

    req->impl = NULL;
    while (last != NULL && last->impl != NULL)
        last = last->impl;
    if (last != NULL)
        last->impl = req;
    else
        s->requests = req;
    hf_snapshots_poke(s);
}

bool hf_snapshots_cancel(struct hf_snapshots *s, struct hf_snapshot_request *req)
{
    struct hf_snapshot_request *before = s->requests;
    struct copy *making = hf_copies_making(s);

    while (before != NULL && before != req && before->impl != req)
        before = before->impl;
    if (before == NULL)
        return false;
    if (before != req)
        before->impl = req->impl;
    else
        s->requests = req->impl;
    if (before == req && making != NULL && is_part(making))
        atomic_store(&making->throttle.is_canceled, true);
    hf_snapshots_poke(s);
    return true;
}

bool hf_snapshots_has_held(const struct hf_snapshots *s, uint64_t index)
{
    for (const struct copy *c = s->copies; c != NULL; c = c->next) {
        if (!is_part(c) && c->is_prepared && !c->is_removed && c->wants.is_clean && c->held.info.index == index)
            return true;
    }
    return false;
}

const struct hf_snapshot_info *hf_snapshot_reader_info(const struct hf_snapshot_reader *r)
{
    return &r->held.info;
}

uint64_t hf_snapshot_reader_age_ms(const struct hf_snapshot_reader *r)
{
    return hf_snapshots_now(r->s) - r->copy->held_ms;
}

bool hf_snapshot_reader_is_clean(const struct hf_snapshot_reader *r)
{
    return r->copy != NULL && r->copy->is_clean;
}

const char *hf_snapshot_reader_path(const struct hf_snapshot_reader *r)
{
    HF_ASSERT(hf_snapshot_reader_is_clean(r));
    return r->copy->path;
}

bool hf_snapshot_reader_is_growing(const struct hf_snapshot_reader *r)
{
    return r->copy != NULL && r->copy->is_settling;
}

struct hf_snapshot_blocks hf_snapshot_reader_blocks(const struct hf_snapshot_reader *r)
{
    return r->blocks;
}

static void reader_run(struct hf_job *job)
{
    struct hf_snapshot_reader *r = job->data;

    r->rc = r->got == 0 ? 0 : hf_copies_read(r->copy, r->read->offset, r->buf, r->got);
}

void hf_reader_finish(struct hf_snapshot_reader *r, int rc)
{
    struct hf_snapshot_read *read = r->read;

    r->read = NULL;
    if (r->s != NULL && !r->s->is_closing)
        read->cb(read, rc, hf_slice(r->buf, rc == 0 ? r->got : 0));
}

static void reader_done(struct hf_job *job)
{
    struct hf_snapshot_reader *r = job->data;

    if (r->rc != 0 && r->s != NULL)
        hf_copies_unreadable(r->copy, r->rc);
    hf_reader_finish(r, r->rc);
}

void hf_snapshot_reader_read(struct hf_snapshot_reader *r, struct hf_snapshot_read *read)
{
    uint64_t end, left;

    HF_ASSERT(r->read == NULL);
    if (r->s == NULL)
        return;
    end = r->copy->bytes + (read->offset < r->copy->bytes ? 0 : r->blocks.bytes);
    left = read->offset < end ? end - read->offset : 0;
    r->got = read->n < left ? read->n : (size_t)left;
    if (r->got > r->cap) {
        hf_free(r->buf);
        r->buf = hf_malloc(r->got);
        r->cap = r->got;
    }
    r->read = read;
    if (r->got != 0 && read->offset >= r->copy->bytes) {
        hf_reader_read_blocks(r);
        return;
    }
    r->job = (struct hf_job){.data = r, .run = reader_run, .done = reader_done};
    hf_worker_submit(r->s->env, &r->s->worker, &r->job);
}

void hf_snapshot_reader_close(struct hf_snapshot_reader *r)
{
    HF_ASSERT(r->read == NULL);
    if (r->s != NULL) {
        struct hf_snapshot_reader **at = &r->s->readers;

        while (*at != r)
            at = &(*at)->next;
        *at = r->next;
        hf_copies_release(r->copy);
    }
    hf_held_info_free(&r->held);
    hf_buf_free(&r->pages);
    hf_block_list_free(&r->list);
    hf_buf_free(&r->loaded);
    hf_free(r->buf);
    hf_free(r);
}

void hf_copies_cancel(struct hf_snapshots *s)
{
    for (struct copy *c = s->copies; c != NULL; c = c->next)
        atomic_store(&c->throttle.is_canceled, true);
}

void hf_copies_close(struct hf_snapshots *s)
{
    struct hf_fs *fs = s->env->fs;
    struct copy *c;

    /* Readers are their owners' to close; they only find nothing behind them any more. */
    for (struct hf_snapshot_reader *r = s->readers; r != NULL; r = r->next) {
        r->s = NULL;
        r->copy = NULL;
        r->read = NULL;
    }
    s->readers = NULL;
    s->requests = NULL;
    while ((c = s->copies) != NULL) {
        hf_store_hold_close(c->hold);
        c->hold = NULL;
        if (c->file != NULL)
            fs->close(fs, c->file);
        c->file = NULL;
        (void)!fs->unlink(fs, c->path);
        forget_copy(c);
    }
}
