/* grants.c: what leases and sessions have in common (internal.h): all of them are in memory, found by id, visited in
 * the order of their ids, and they end when log time reaches their expiry. A change stays in memory until all
 * changes are frozen (leases_freeze, sessions_freeze): what comes and goes between two freezings never touches the
 * database. Ids are revisions and rise, so a new one nearly always belongs at the end of the list. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

#define CELLS_MIN 16u

/* ---- vectors and heaps --------------------------------------------------------------------------- */

static void vec_reserve(struct grant_vec *v, uint32_t n)
{
    if (n <= v->cap)
        return;
    v->cap = v->cap ? v->cap * 2 : 16;
    v->at = hf_realloc(v->at, v->cap * sizeof v->at[0]);
}

static bool is_less(const struct grants *t, const struct grant_vec *heap, const struct grant *a, const struct grant *b)
{
    if (heap == &t->due && a->expires_at_ms != b->expires_at_ms)
        return a->expires_at_ms < b->expires_at_ms;
    return a->id < b->id;
}

static void heap_place(struct grant_vec *heap, uint32_t pos, struct grant *g)
{
    heap->at[pos] = g;
    g->heap_pos = pos;
}

static void heap_fix(struct grants *t, struct grant_vec *heap, struct grant *g)
{
    uint32_t pos = g->heap_pos;

    while (pos > 1 && is_less(t, heap, g, heap->at[pos / 2])) {
        heap_place(heap, pos, heap->at[pos / 2]);
        pos /= 2;
    }
    for (;;) {
        uint32_t child = pos * 2;

        if (child > heap->n)
            break;
        if (child < heap->n && is_less(t, heap, heap->at[child + 1], heap->at[child]))
            child++;
        if (!is_less(t, heap, heap->at[child], g))
            break;
        heap_place(heap, pos, heap->at[child]);
        pos = child;
    }
    heap_place(heap, pos, g);
}

static void heap_insert(struct grants *t, struct grant_vec *heap, struct grant *g)
{
    vec_reserve(heap, heap->n + 2);
    heap_place(heap, ++heap->n, g);
    heap_fix(t, heap, g);
}

static void heap_remove(struct grants *t, struct grant_vec *heap, struct grant *g)
{
    uint32_t pos = g->heap_pos;
    struct grant *last = heap->at[heap->n--];

    if (last != g) {
        heap_place(heap, pos, last);
        heap_fix(t, heap, last);
    }
    g->heap_pos = 0;
}

/* ---- the table by id ----------------------------------------------------------------------------- */

/* Ids differ in their upper and lower parts: a multiplication brings both into the upper bits. */
static uint32_t home(const struct grants *t, uint64_t id)
{
    return (uint32_t)(id * 0x9e3779b97f4a7c15ull >> 32) & t->mask;
}

struct grant *grants_find(const struct grants *t, uint64_t id)
{
    if (t->n == 0)
        return NULL;
    for (uint32_t i = home(t, id); t->cells[i]; i = (i + 1) & t->mask)
        if (t->cells[i]->id == id)
            return t->cells[i];
    return NULL;
}

static void table_place(struct grants *t, struct grant *g)
{
    uint32_t i = home(t, g->id);

    while (t->cells[i])
        i = (i + 1) & t->mask;
    t->cells[i] = g;
}

static void table_reserve(struct grants *t, uint32_t n)
{
    uint32_t n_cells = t->cells ? t->mask + 1 : CELLS_MIN;

    if (t->cells && n * 2 <= n_cells)
        return;
    while (n * 2 > n_cells)
        n_cells *= 2;
    hf_free(t->cells);
    t->cells = hf_calloc(n_cells, sizeof t->cells[0]);
    t->mask = n_cells - 1;
    for (struct grant *g = t->first; g; g = g->after)
        table_place(t, g);
}

static void table_remove(struct grants *t, const struct grant *g)
{
    uint32_t hole = home(t, g->id);

    while (t->cells[hole] != g)
        hole = (hole + 1) & t->mask;
    for (uint32_t i = (hole + 1) & t->mask; t->cells[i]; i = (i + 1) & t->mask)
        if (((i - home(t, t->cells[i]->id)) & t->mask) >= ((i - hole) & t->mask)) {
            t->cells[hole] = t->cells[i];
            hole = i;
        }
    t->cells[hole] = NULL;
}

struct grant *grants_from(const struct grants *t, uint64_t from)
{
    struct grant *g = grants_find(t, from);

    if (!g)
        for (g = t->first; g && g->id < from; g = g->after)
            ;
    return g;
}

/* ---- changes ------------------------------------------------------------------------------------- */

void grants_mark(struct grants *t, struct grant *g)
{
    if (g->dirty_pos != 0)
        return;
    vec_reserve(&t->dirty, t->dirty.n + 1);
    t->dirty.at[t->dirty.n++] = g;
    g->dirty_pos = t->dirty.n;
}

void grants_insert(struct grants *t, struct grant *g)
{
    struct grant *before = t->last;

    HF_ASSERT(g->id != 0);
    HF_ASSERT(g->id <= INT64_MAX);
    HF_ASSERT(!g->is_ended);
    table_reserve(t, t->n + 1);
    table_place(t, g);
    while (before && before->id > g->id)
        before = before->before;
    g->before = before;
    g->after = before ? before->after : t->first;
    *(g->before ? &g->before->after : &t->first) = g;
    *(g->after ? &g->after->before : &t->last) = g;
    t->n++;
    heap_insert(t, &t->due, g);
    grants_mark(t, g);
}

void grants_renew(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms)
{
    HF_ASSERT(!g->is_ended);
    g->ttl_ms = ttl_ms;
    if (g->expires_at_ms != expires_at_ms) {
        g->expires_at_ms = expires_at_ms;
        heap_fix(t, &t->due, g);
    }
    grants_mark(t, g);
}

void grants_set_digest(struct grants *t, struct grant *g, uint64_t low, uint64_t high)
{
    t->digest[0] += low - g->digest[0];
    t->digest[1] += high - g->digest[1];
    g->digest[0] = low;
    g->digest[1] = high;
}

void grants_end(struct grants *t, struct grant *g)
{
    HF_ASSERT(!g->is_ended);
    heap_remove(t, &t->due, g);
    t->n_ends++;
    g->is_ended = true;
    heap_insert(t, &t->ended, g);
}

void grants_revive(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms)
{
    HF_ASSERT(g->is_ended);
    heap_remove(t, &t->ended, g);
    g->is_ended = false;
    g->ttl_ms = ttl_ms;
    g->expires_at_ms = expires_at_ms;
    heap_insert(t, &t->due, g);
    grants_mark(t, g);
}

struct grant *grants_end_due(struct grants *t, int64_t now_ms)
{
    struct grant *g = t->due.n != 0 ? t->due.at[1] : NULL;

    if (!g || g->expires_at_ms > now_ms)
        return NULL;
    grants_end(t, g);
    return g;
}

static void dirty_remove(struct grants *t, struct grant *g)
{
    struct grant *last;

    if (g->dirty_pos == 0)
        return;
    last = t->dirty.at[--t->dirty.n];
    t->dirty.at[g->dirty_pos - 1] = last;
    last->dirty_pos = g->dirty_pos;
    g->dirty_pos = 0;
}

void grants_remove(struct grants *t, struct grant *g)
{
    if (g->is_stored) {
        if (t->n_removed == t->removed_cap) {
            t->removed_cap = t->removed_cap ? t->removed_cap * 2 : 16;
            t->removed = hf_realloc(t->removed, t->removed_cap * sizeof t->removed[0]);
        }
        t->removed[t->n_removed++] = g->id;
    }
    grants_set_digest(t, g, 0, 0);
    dirty_remove(t, g);
    heap_remove(t, g->is_ended ? &t->ended : &t->due, g);
    table_remove(t, g);
    *(g->before ? &g->before->after : &t->first) = g->after;
    *(g->after ? &g->after->before : &t->last) = g->before;
    t->n--;
}

void grants_written(struct grants *t)
{
    for (uint32_t i = 0; i < t->dirty.n; i++) {
        t->dirty.at[i]->dirty_pos = 0;
        t->dirty.at[i]->is_stored = true;
    }
    t->dirty.n = 0;
    t->n_removed = 0;
}

void grants_free(struct grants *t)
{
    hf_free(t->cells);
    hf_free(t->due.at);
    hf_free(t->ended.at);
    hf_free(t->dirty.at);
    hf_free(t->removed);
    memset(t, 0, sizeof *t);
}

/* ---- invariants ---------------------------------------------------------------------------------- */

void grants_check(const struct grants *t, int64_t now_ms)
{
    uint32_t n = 0, n_ended = 0, n_dirty = 0;

    for (const struct grant *g = t->first; g; g = g->after) {
        const struct grant_vec *heap = g->is_ended ? &t->ended : &t->due;

        n++;
        n_ended += g->is_ended;
        n_dirty += g->dirty_pos != 0;
        HF_ASSERT(g->after ? g->after->before == g : t->last == g);
        HF_ASSERT(!g->after || g->id < g->after->id);
        HF_ASSERT(grants_find(t, g->id) == g);
        HF_ASSERT(heap->at[g->heap_pos] == g);
        HF_ASSERT(g->heap_pos == 1 || !is_less(t, heap, g, heap->at[g->heap_pos / 2]));
        HF_ASSERT(g->is_ended == (g->expires_at_ms <= now_ms));
        HF_ASSERT(g->dirty_pos == 0 || t->dirty.at[g->dirty_pos - 1] == g);
        HF_ASSERT(g->dirty_pos != 0 || g->is_stored);
    }
    HF_ASSERT(n == t->n);
    HF_ASSERT(n_ended == t->ended.n);
    HF_ASSERT(n - n_ended == t->due.n);
    HF_ASSERT(n_dirty == t->dirty.n);
}
