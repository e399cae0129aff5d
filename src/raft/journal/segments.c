/* segments.c: the life cycle of segment files. The next one is prepared in advance, a full one is sealed, and old ones
 * are deleted in order. The blocking work runs on the executor "hf-jfiles". The loop never waits for it, and a write
 * waits only if the log fills a segment before the next one is ready. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "journal/internal.h"

/* The retry interval for preparing a segment on a full disk. The active segment may have room for a long time. */
#define SPARE_RETRY_MS 1000
/* A file system may discard each block that it frees, and syncs wait meanwhile: a quarter of a second for the segments
 * that one commit of the state releases. So deletion pauses after DELETE_BYTES, unless many segments are waiting. */
#define DELETE_BYTES   (4u << 20)
#define DELETE_REST_MS 100
#define DELETE_BACKLOG 32u
/* One commit of the state releases many segments at once. In a burst, in which the log fills a segment in less than
 * BURST_MS, up to STOCK_MAX of them keep their names and become the recycled file in turn, so that no zeroes have to be
 * written. The stock outlasts a pause of STOCK_MS, unless space is short. */
#define BURST_MS  1500
#define STOCK_MS  60000
#define STOCK_MAX 24u
/* While a segment takes at most this many batches, they gain less from its zeroes than those cost. */
#define BULK_BATCHES_MAX 128u
#define BLOCK_BYTES      4096u
/* Until the log has reached half of this size, its segments and its ballast are no larger. */
#define SMALL_BYTES (UINT64_C(2) << 20)

/* A file system allocates whole blocks, so sizes are rounded up to match the space that is used. */
static uint64_t in_whole_blocks(uint64_t bytes)
{
    return (bytes + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

void hf_jsegments_push(struct hf_journal *j, struct hf_jsegment *s)
{
    if (j->n_segments == j->cap_segments) {
        j->cap_segments = j->cap_segments ? j->cap_segments * 2 : 16;
        j->segments = hf_realloc(j->segments, j->cap_segments * sizeof(struct hf_jsegment *));
    }
    j->segments[j->n_segments++] = s;
}

void hf_jsegments_update_stats(struct hf_journal *j)
{
    hf_gauge_set(j->stat_disk_bytes, (int64_t)hf_journal_disk_bytes(j));
    hf_gauge_set(j->stat_tail_bytes, (int64_t)j->tail.bytes);
}

/* ---- the stock ----------------------------------------------------------------------------------- */

void hf_jstock_renew(struct hf_journal *j, const struct hf_jsegment *s)
{
    bool is_burst = hf_timer_is_active(&j->burst_timer);

    j->is_bulk = is_burst && j->n_batches <= BULK_BATCHES_MAX;
    j->n_batches = 0;
    if (is_burst && !j->is_space_short)
        j->env->timer_start(j->env, &j->stock_timer, STOCK_MS);
    j->env->timer_start(j->env, &j->burst_timer, s->capacity == j->segment_bytes ? BURST_MS : 0);
}

void hf_jstock_end_burst(struct hf_journal *j)
{
    j->is_bulk = false;
    if (j->spare_state == HF_JSPARE_READY && j->spare->is_hollow)
        hf_jspare_prepare(j, 0);
    hf_jsegments_clean(j);
    hf_journal_pump(j);
}

void hf_journal_note_space(struct hf_journal *j, bool is_short)
{
    j->is_space_short = is_short;
    if (is_short && hf_timer_is_active(&j->stock_timer))
        j->env->timer_start(j->env, &j->stock_timer, 0);
}

static bool is_reusable(const struct hf_journal *j, const struct hf_jsegment *s)
{
    return s->capacity == j->segment_bytes && s->id >= j->clean_id;
}

/* Whether the doomed segments from this one on are kept. */
static bool is_stock(const struct hf_journal *j, size_t i)
{
    return (hf_timer_is_active(&j->burst_timer) || hf_timer_is_active(&j->stock_timer)) &&
           j->spare_state != HF_JSPARE_FAILED && j->n_doomed - i <= STOCK_MAX && is_reusable(j, j->doomed[i]);
}

uint64_t hf_jstock_bytes(const struct hf_journal *j)
{
    uint64_t bytes = 0;

    for (size_t i = j->n_doomed; i != 0 && is_stock(j, i - 1); i--)
        bytes += j->segment_bytes;
    return bytes;
}

/* ---- the spare ----------------------------------------------------------------------------------- */

static bool is_nearly_empty(const struct hf_journal *j)
{
    return j->segment_bytes > SMALL_BYTES && j->cum < SMALL_BYTES / 2;
}

/* The ballast grows before the segments do, so that its release always makes room for the next one. */
uint64_t hf_jspare_bytes(const struct hf_journal *j)
{
    bool has_small_ballast = j->ballast_bytes == SMALL_BYTES && j->reserve_bytes > SMALL_BYTES;

    if (j->segment_bytes <= SMALL_BYTES || j->recycle_bytes != 0)
        return j->segment_bytes;
    return is_nearly_empty(j) || has_small_ballast ? SMALL_BYTES : j->segment_bytes;
}

void hf_jspare_choose_sizes(struct hf_journal *j, uint64_t min_bytes)
{
    j->prepare.bytes = min_bytes > hf_jspare_bytes(j) ? in_whole_blocks(min_bytes) : hf_jspare_bytes(j);
    j->prepare.reserve_bytes = is_nearly_empty(j) && j->reserve_bytes > SMALL_BYTES ? SMALL_BYTES : j->reserve_bytes;
}

static void run_prepare(struct hf_job *job)
{
    hf_jfiles_prepare(job->data);
}

static void prepare_done(struct hf_job *job)
{
    struct hf_journal *j = HF_CONTAINER_OF(job, struct hf_journal, prepare.job);
    struct hf_jprepare *p = &j->prepare;
    char name[HF_JSEG_NAME_BYTES];

    if (p->ballast_used)
        HF_LOG_WARN("journal", "disk full, the reserve was released", "dir=%s", j->dir);
    j->ballast_bytes = p->ballast_bytes;
    hf_gauge_set(j->stat_reserve_bytes, (int64_t)p->ballast_bytes);
    if (p->recycled_used)
        j->recycle_bytes = 0;
    if (p->rc == HF_OK) {
        if (!p->in_place)
            j->spare = hf_jsegment_new(p->id, p->salt, p->bytes);
        j->spare->file = p->file;
        j->spare->capacity = p->bytes;
        j->spare->is_hollow = p->is_hollow;
        j->spare_state = HF_JSPARE_READY;
        hf_gauge_set(j->stat_spare_failed, 0);
        hf_jsegments_update_stats(j);
        if (p->recycled_used && j->n_doomed != 0)
            hf_jsegments_clean(j);
        if (p->is_hollow && !hf_timer_is_active(&j->burst_timer))
            hf_jspare_prepare(j, 0);
        hf_journal_pump(j);
        return;
    }
    j->spare_state = HF_JSPARE_FAILED;
    hf_gauge_set(j->stat_spare_failed, 1);
    if (atomic_load(&j->stopping))
        return;
    hf_jseg_name(name, p->id);
    if (p->rc != HF_E_NOSPC) {
        hf_journal_fail(j, p->rc, "preparing", name);
    } else if (j->blocked_ms == 0) {
        HF_LOG_WARN("journal", "no space for the next segment", "dir=%s retry_ms=%d", j->dir, SPARE_RETRY_MS);
        j->env->timer_start(j->env, &j->spare_timer, SPARE_RETRY_MS);
    } else if (j->spare_last_chance) {
        hf_journal_fail(j, p->rc, "the reserve is exhausted: preparing", name);
    } else {
        hf_journal_pump(j); /* a write is waiting: retry once, since space may have been freed */
    }
}

void hf_jspare_prepare(struct hf_journal *j, uint64_t min_bytes)
{
    struct hf_jprepare *p = &j->prepare;
    uint64_t bytes = HF_JSEG_HEADER_BYTES + min_bytes + HF_JBATCH_HEADER_BYTES;

    HF_ASSERT(j->spare_state != HF_JSPARE_PREPARING);
    if (j->failed || atomic_load(&j->stopping))
        return;
    /* Only one cleanup runs at a time, and the next one supplies the recycled file. */
    j->is_spare_deferred =
        j->cleanup_busy && j->spare_state == HF_JSPARE_NONE && j->recycle_bytes == 0 && hf_jstock_bytes(j) != 0;
    if (j->is_spare_deferred)
        return;
    j->env->timer_stop(j->env, &j->spare_timer);
    hf_jsegments_clean(j); /* pending deletions go first, in case space is short */
    p->in_place = j->spare != NULL;
    p->was_hollow = p->in_place && j->spare->is_hollow;
    p->is_hollow = j->is_bulk && !p->in_place;
    if (p->in_place) {
        HF_ASSERT(bytes > j->spare->capacity || p->was_hollow);
        if (bytes < j->spare->capacity)
            bytes = j->spare->capacity;
        p->file = j->spare->file;
        j->spare->file = NULL;
    } else {
        p->file = NULL;
        p->id = j->segments[j->n_segments - 1]->id + 1;
        p->salt = hf_prng_next(&j->prng);
    }
    p->is_clean = p->id == j->clean_id;
    hf_jspare_choose_sizes(j, bytes);
    p->expects_recycled = j->recycle_bytes == p->bytes;
    p->rc = HF_OK;
    p->job.data = p;
    p->job.run = run_prepare;
    p->job.done = prepare_done;
    j->spare_last_chance = j->blocked_ms != 0;
    j->spare_state = HF_JSPARE_PREPARING;
    j->env->executor_submit(j->env, j->files, &p->job);
}

void hf_jspare_activate(struct hf_journal *j, uint64_t first_index)
{
    struct hf_jsegment *s = j->spare;

    HF_ASSERT(j->spare_state == HF_JSPARE_READY);
    HF_ASSERT(s->file != NULL);
    s->first_index = first_index;
    s->last_index = first_index - 1;
    hf_jsegments_push(j, s);
    j->spare = NULL;
    j->spare_state = HF_JSPARE_NONE;
    j->blocked_ms = 0;
}

/* ---- sealing and deleting ------------------------------------------------------------------------ */

static void run_cleanup(struct hf_job *job)
{
    struct hf_jcleanup *c = HF_CONTAINER_OF(job, struct hf_jcleanup, job);
    struct hf_journal *j = c->j;

    c->rc = HF_OK;
    for (c->n_done = 0; c->n_done < c->n; c->n_done++) {
        struct hf_jcleanup_item *item = &c->items[c->n_done];
        struct hf_jsegment *s = item->segment;

        if (item->cut)
            c->rc = j->fs->truncate(j->fs, s->file, in_whole_blocks(s->end));
        if (s->file != NULL)
            j->fs->close(j->fs, s->file);
        if (c->rc == HF_OK && item->is_delete)
            c->rc = hf_jfiles_delete(j->fs, j->dir, s->id, s->capacity, item->may_keep ? j->segment_bytes : UINT64_MAX,
                                     &item->is_kept);
        if (c->rc != HF_OK)
            return;
    }
}

static void cleanup_done(struct hf_job *job)
{
    struct hf_jcleanup *c = HF_CONTAINER_OF(job, struct hf_jcleanup, job);
    struct hf_journal *j = c->j;
    size_t n_deleted = 0;
    uint64_t deleted_bytes = 0;
    char name[HF_JSEG_NAME_BYTES] = "";

    j->cleanup_busy = false;
    for (size_t i = 0; i < c->n; i++) {
        struct hf_jcleanup_item *item = &c->items[i];
        struct hf_jsegment *s = item->segment;
        bool is_done = i < c->n_done;

        if (i <= c->n_done)
            s->file = NULL;
        if (i == c->n_done)
            hf_jseg_name(name, s->id);
        if (!is_done)
            continue;
        if (item->is_kept)
            j->recycle_bytes = s->capacity;
        if (item->cut)
            s->capacity = in_whole_blocks(s->end);
        if (item->is_delete) {
            deleted_bytes += item->is_kept ? 0 : s->capacity;
            hf_jsegment_free(s);
            n_deleted++;
        }
    }
    if (n_deleted > 0) {
        j->n_doomed -= n_deleted;
        memmove(j->doomed, j->doomed + n_deleted, j->n_doomed * sizeof(struct hf_jsegment *));
    }
    hf_jsegments_update_stats(j);
    if (c->rc != HF_OK && !atomic_load(&j->stopping)) {
        hf_journal_fail(j, c->rc, c->items[c->n_done].is_delete ? "deleting" : "sealing", name);
        return;
    }
    if (deleted_bytes >= DELETE_BYTES && !atomic_load(&j->stopping))
        j->env->timer_start(j->env, &j->delete_timer, DELETE_REST_MS);
    if (j->is_spare_deferred)
        hf_jspare_prepare(j, 0);
    hf_jsegments_clean(j);
}

static struct hf_jcleanup_item *add_cleanup(struct hf_jcleanup *c, struct hf_jsegment *s)
{
    struct hf_jcleanup_item *item = &c->items[c->n++];

    *item = (struct hf_jcleanup_item){.segment = s};
    return item;
}

static void add_deletes(struct hf_journal *j, struct hf_jcleanup *c)
{
    bool is_urgent = j->n_doomed > DELETE_BACKLOG || j->spare_state == HF_JSPARE_FAILED || j->blocked_ms != 0;
    bool lacks_recycled = j->recycle_bytes == 0;
    uint64_t bytes = hf_timer_is_active(&j->delete_timer) ? DELETE_BYTES : 0;

    for (size_t i = 0; i < j->n_doomed && j->doomed[i]->reads == 0 && c->n < HF_JCLEANUP_MAX; i++) {
        struct hf_jcleanup_item *item;

        if (lacks_recycled && is_reusable(j, j->doomed[i]))
            lacks_recycled = false;
        else if (is_stock(j, i) || (bytes >= DELETE_BYTES && !is_urgent))
            break;
        else
            bytes += j->doomed[i]->capacity;
        item = add_cleanup(c, j->doomed[i]);
        item->is_delete = true;
        item->may_keep = j->doomed[i]->id >= j->clean_id;
    }
}

void hf_jsegments_clean(struct hf_journal *j)
{
    struct hf_jcleanup *c = &j->cleanup;

    if (j->cleanup_busy || j->failed || atomic_load(&j->stopping))
        return;
    c->n = 0;
    add_deletes(j, c);
    /* Seal all segments but the active one; its predecessor only once the active one has a batch on disk. A segment
     * that ended early (truncation, restart, a large entry) is shrunk; a full one keeps its size for reuse. */
    for (size_t i = 0; i + 1 < j->n_segments && c->n < HF_JCLEANUP_MAX; i++) {
        struct hf_jsegment *s = j->segments[i];

        if (s->file == NULL || s->id >= j->durable_segment)
            continue;
        add_cleanup(c, s)->cut = s->capacity > in_whole_blocks(s->end) + j->segment_bytes / 4;
    }
    if (c->n == 0)
        return;
    c->j = j;
    c->job.run = run_cleanup;
    c->job.done = cleanup_done;
    j->cleanup_busy = true;
    j->env->executor_submit(j->env, j->files, &c->job);
}

void hf_jsegments_doom(struct hf_journal *j, size_t n)
{
    HF_ASSERT(n < j->n_segments);
    for (size_t i = 0; i < n; i++) {
        if (j->n_doomed == j->cap_doomed) {
            j->cap_doomed = j->cap_doomed ? j->cap_doomed * 2 : 16;
            j->doomed = hf_realloc(j->doomed, j->cap_doomed * sizeof(struct hf_jsegment *));
        }
        j->doomed[j->n_doomed++] = j->segments[i];
    }
    j->n_segments -= n;
    memmove(j->segments, j->segments + n, j->n_segments * sizeof(struct hf_jsegment *));
    hf_jsegments_clean(j);
}

/* ---- erasing ------------------------------------------------------------------------------------- */

/* A spare that exists already may be a recycled file, so the log passes through it. Jobs run in order: a file that an
 * earlier one keeps for reuse is there when the clean segment is prepared, and is deleted then. */
void hf_journal_erase(struct hf_journal *j)
{
    bool has_spare = j->spare != NULL || j->spare_state == HF_JSPARE_PREPARING;

    if (j->n_segments == 0)
        return;
    j->clean_id = j->segments[j->n_segments - 1]->id + (has_spare ? 2 : 1);
    hf_journal_pump(j);
}

enum hf_erasure hf_journal_erase_step(struct hf_journal *j, uint64_t *index)
{
    if (j->durable_segment < j->clean_id)
        return j->spare_state == HF_JSPARE_FAILED ? HF_ERASURE_NO_SPACE : HF_ERASURE_MOVING;
    *index = 0;
    for (size_t i = 0; i < j->n_segments && j->segments[i]->id < j->clean_id; i++)
        if (!hf_jsegment_is_empty(j->segments[i]))
            *index = j->segments[i]->last_index;
    if (*index != 0)
        return HF_ERASURE_CUT;
    if (j->n_segments != 0 && j->segments[0]->id < j->clean_id) {
        if (j->truncations == j->truncations_durable)
            hf_journal_truncate_prefix(j, 0); /* segments without entries */
        return HF_ERASURE_DELETING;
    }
    return j->n_doomed != 0 && j->doomed[0]->id < j->clean_id ? HF_ERASURE_DELETING : HF_ERASURE_DONE;
}
