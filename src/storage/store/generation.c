/* generation.c: passes changes to the writer. The state thread freezes all changes up to one entry, the writer
 * (disk/writer.c) commits them, and the state thread then settles them, which makes the rows clean. One generation is
 * in progress at a time, while the next one accumulates.
 *
 * Frozen data never changes (R34): a row is copied before it changes again, and sessions, leases, settings and the
 * other small tables are encoded as steps. From the freeze on, the store treats the generation as stored, because all
 * later changes are written after it. */
#include "store/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "store/hold_cursor.h"

#include <string.h>

uint64_t hf_store_changed_bytes(const struct hf_store *s)
{
    return store_changed_row_bytes(s) + s->sessions.unsaved_bytes + s->dropped_steps.len + s->broker_steps.len +
           s->table_steps.len + pages_changed_bytes(&s->pages);
}

uint64_t hf_store_touched_bytes(const struct hf_store *s)
{
    uint64_t database_bytes = (uint64_t)hf_gauge_get(s->writer->stats.database_bytes) + hf_store_frozen_bytes(s);

    return hf_min_u64(store_changed_rows(s) * STORE_PAGE_BYTES, database_bytes);
}

uint64_t hf_store_frozen_bytes(const struct hf_store *s)
{
    return s->cache.frozen_bytes + s->broker.frozen_bytes + s->pages.n_frozen * sizeof(struct page);
}

uint64_t hf_store_held_bytes(const struct hf_store *s)
{
    /* Estimates two cells for each row. The real size of a table doubles at times, which would cause jumps. */
    uint64_t table_bytes = 2 * store_cached_rows(s) * sizeof(struct cell);

    if (s->changes_max < s->memory_max) /* the rest of the memory pays for its own rows */
        table_bytes = table_bytes * (s->changes_max * 1024 / s->memory_max) / 1024;
    return table_bytes + store_changed_rows(s) * sizeof(struct row_ref) + store_changed_row_bytes(s) +
           s->cache.frozen_bytes + s->broker.frozen_bytes + pages_held_bytes(&s->pages);
}

uint64_t hf_store_memory_max(const struct hf_store *s)
{
    return s->changes_max;
}

bool hf_store_has_garbage(const struct hf_store *s)
{
    return s->has_garbage || s->runs.has_garbage || pages_have_garbage(&s->pages);
}

struct hf_writer *hf_store_writer(struct hf_store *s)
{
    return s->writer;
}

/* ---- freezing ------------------------------------------------------------------------------------ */

static void freeze_databases(struct hf_store *s)
{
    for (unsigned i = 1; i < SUMS_MAX; i++) {
        struct database *d = &s->databases[i];
        uint8_t digest[16];

        if (!d->is_changed)
            continue;
        hf_store_u64(digest, d->digest[0]);
        hf_store_u64(digest + 8, d->digest[1]);
        steps_put(&s->table_steps, STMT_DATABASE_PUT, "iiib", (int64_t)i, (int64_t)d->keys, (int64_t)d->expiring,
                  hf_slice(digest, sizeof digest));
        d->is_changed = false;
    }
}

void generation_freeze_tables(struct hf_store *s)
{
    settings_freeze(s);
    leases_freeze(s);
    sessions_freeze(s);
    freeze_databases(s);
    size_freeze(s);
    deletions_freeze(s);
    expiry_freeze_cursor(s);
    pages_freeze_head(s);
}

bool hf_store_freeze(struct hf_store *s)
{
    struct hf_writer *w = s->writer;
    struct generation *g = &w->gen;

    HF_ASSERT(!s->in_entry);
    if (s->err != 0 || w->phase != PHASE_IDLE || w->is_committed)
        return false;
    if (s->meta.applied_index == s->durable_meta.applied_index && !hf_store_has_garbage(s))
        return false;
    generation_freeze_tables(s);
    g->steps = s->table_steps;
    s->table_steps = (struct hf_buf){0};
    hf_buf_put(&g->steps, s->dropped_steps.data, s->dropped_steps.len);
    hf_buf_free(&s->dropped_steps);
    hf_buf_put(&g->steps, s->broker_steps.data, s->broker_steps.len);
    hf_buf_free(&s->broker_steps);
    redo_freeze(s);
    cache_freeze(&s->cache, &g->rows);
    cache_freeze(&s->broker, &g->rows);
    pages_freeze(s, &g->pages);
    dropped_forget_new(s);
    g->runs.limits = store_run_limits(s);
    g->n_settled = 0;
    g->is_cleared = s->is_cleared;
    s->is_cleared = false;
    g->nodes_made = s->nodes_made;
    s->nodes_made = 0;
    g->last_dropped = s->next_dropped - 1;
    disk_copy_meta(&g->meta, &g->configuration, &s->meta);
    g->keys_expiring = s->keys_expiring;
    g->key_seed = s->key_seed;
    w->rows_permille = 0;
    w->phase = PHASE_BEGIN;
    return true;
}

/* ---- settling ------------------------------------------------------------------------------------ */

bool hf_store_settle(struct hf_store *s, uint64_t n_max)
{
    struct hf_writer *w = s->writer;
    struct generation *g = &w->gen;

    hf_store_rest(s); /* so that the next read sees the commit */
    if (s->err != 0 || !w->is_committed)
        return true;
    if (s->old_caches) { /* their tables point to rows that are freed here */
        hf_store_free_some(s, n_max);
        return false;
    }
    if (s->durable_meta.applied_index != g->meta.applied_index || g->n_settled == 0) {
        disk_copy_meta(&s->durable_meta, &s->durable_configuration, &g->meta);
        s->hides_below = s->is_cleared;
        s->has_garbage = w->has_garbage;
    }
    if (g->n_settled == 0 && !store_settle_runs(s, g, n_max))
        return false;
    expiry_settling(s);
    ahead_forget(s);
    for (; g->n_settled < g->rows.n; g->n_settled++) {
        struct row *r = g->rows.at[g->n_settled].row;

        if (n_max-- == 0)
            return false;
        row_vec_prefetch(&g->rows, g->n_settled);
        expiry_note_settled(s, r);
        filter_note_settled(s, r);
        cache_settle(store_cache_of(s, r), r);
    }
    if (!pages_settle(s, &g->pages, n_max))
        return false;
    generation_free(g);
    w->is_committed = false;
    store_make_room(s, NULL);
    return true;
}

/* ---- synchronous commits ------------------------------------------------------------------------- */

bool hf_store_commit_some(struct hf_store *s, uint64_t n_max)
{
    struct hf_writer *w = s->writer;

    hf_store_rest(s);
    if (s->err != 0)
        return true;
    if (w->phase == PHASE_IDLE && !w->is_committed && !hf_store_freeze(s))
        return true;
    if (w->phase != PHASE_IDLE && w->c.err == 0)
        hf_writer_work(w, n_max);
    if (w->c.err != 0) {
        hf_store_fail(s, w->c.err, w->c.err_text);
        return true;
    }
    if (w->is_committed)
        hf_store_settle(s, UINT64_MAX);
    return false;
}

int hf_store_commit(struct hf_store *s)
{
    HF_ASSERT(!s->in_entry);
    while (s->err == 0 && !hf_store_is_durable(s))
        hf_store_commit_some(s, UINT64_MAX);
    return s->err;
}

bool hf_store_is_durable(const struct hf_store *s)
{
    return s->durable_meta.applied_index == s->meta.applied_index && s->writer->phase == PHASE_IDLE &&
           !s->writer->is_committed;
}
