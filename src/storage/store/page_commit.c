/* page_commit.c: the SQL pages in the life of a store: opening, memory, generations and redo files. */
#include "store/internal.h"

#include "base/mem.h"
#include "base/util.h"

#include <string.h>

#define GROWTH_SHARE    128u /* of the memory: rows leave this much free, so that the pages can grow */
#define REDO_PAGE_BYTES (16u + PAGE_BYTES)

/* ---- opening and closing ------------------------------------------------------------------------- */

void pages_init(struct hf_store *s, const char *vfs, struct hf_stats *stats)
{
    struct page_state *t = &s->pages;

    t->shared = hf_pages_new();
    t->vfs = vfs ? hf_strdup(vfs) : NULL;
    t->stats.database_bytes =
        hf_stats_gauge(stats, "sql_database_bytes", NULL, "Size of the SQL databases outside tenants");
    t->stats.databases =
        hf_stats_gauge(stats, "sql_databases", NULL, "SQL databases outside tenants, including `default`");
    t->stats.lost_triggers =
        hf_stats_gauge(stats, "sql_lost_triggers", NULL, "Triggers that were lost when their table was rebuilt");
    t->stats.cache_bytes = hf_stats_gauge(stats, "sql_cache_bytes", NULL, "Memory of the pages of SQL databases");
    t->stats.misses = hf_stats_counter(stats, "sql_cache_misses_total", NULL, "SQL pages that were read from disk");
    t->stats.expired =
        hf_stats_counter(stats, "sql_snapshots_expired_total", NULL, "Snapshots that kept too many replaced pages");
}

void pages_open(struct hf_store *s, bool is_closed_file)
{
    struct page_state *t = &s->pages;
    struct hf_pages *p = t->shared;

    t->has_garbage = s->settings.has_page_head;
    t->collected_file = s->settings.page_head.file;
    pages_set_database(p, s->path, t->vfs, is_closed_file ? &s->c : NULL);
    pthread_mutex_lock(&p->mutex);
    p->bytes_max = p->memory_max = s->memory_max;
    p->misses = t->stats.misses;
    p->expired = t->stats.expired;
    pages_publish(p, &s->settings.page_head, s->meta.applied_index);
    p->is_usable = true;
    pthread_mutex_unlock(&p->mutex);
}

void pages_forget(struct hf_store *s)
{
    struct page_state *t = &s->pages;

    pages_clear(t->shared);
    pages_set_database(t->shared, NULL, NULL, NULL);
    t->unsaved = t->saved = (struct page_list){0};
    t->selected.name.len = 0;
}

void pages_free(struct hf_store *s)
{
    pages_forget(s);
    hf_pages_unref(s->pages.shared);
    hf_free(s->pages.vfs);
    hf_free(s->pages.steps);
    hf_free(s->pages.notes);
    hf_buf_free(&s->pages.expected);
}

struct hf_pages *hf_store_pages(struct hf_store *s)
{
    return s->pages.shared;
}

void hf_store_use_pages(struct hf_store *s, struct hf_pages *p)
{
    HF_ASSERT(s->pages.shared->n_allocated == 0 && !p->is_usable);
    pages_forget(s);
    hf_pages_unref(s->pages.shared);
    s->pages.shared = hf_pages_ref(p);
    if (s->err == 0)
        pages_open(s, false);
}

/* ---- memory -------------------------------------------------------------------------------------- */

uint64_t pages_changed_bytes(const struct page_state *t)
{
    return ((uint64_t)t->unsaved.n + t->saved.n) * sizeof(struct page);
}

uint64_t pages_held_bytes(const struct page_state *t)
{
    uint32_t n_clean = t->shared->n_clean, n_allocated = t->shared->n_allocated;

    return (n_allocated - hf_min_u64(n_clean, n_allocated)) * sizeof(struct page);
}

/* Pages may use all memory that rows do not use. Rows are evicted until pages have half of the memory, or up to three
 * quarters if that many pages cannot be evicted. */
void pages_rest(struct hf_store *s)
{
    struct page_state *t = &s->pages;
    struct hf_pages *p = t->shared;
    const struct page_head *head = &s->settings.page_head;
    uint64_t bytes = p->n_allocated * sizeof(struct page), held = pages_held_bytes(t), half = s->memory_max / 2;

    if (p->is_damaged) {
        char text[sizeof p->damage];

        pthread_mutex_lock(&p->mutex);
        memcpy(text, p->damage, sizeof text);
        pthread_mutex_unlock(&p->mutex);
        hf_store_fail(s, HF_E_CORRUPT, text);
    }
    if (bytes != 0 && s->err == 0) {
        t->claimed_bytes =
            hf_min_u64(bytes + s->memory_max / GROWTH_SHARE, held > half ? hf_min_u64(held, half + half / 2) : half);
        store_make_room(s, NULL);
    }
    bytes = s->cache.bytes + s->broker.bytes - CACHE_EMPTY_BYTES + filter_bytes(&s->filter) + s->runs.memory_bytes;
    atomic_store_explicit(&p->bytes_max, s->memory_max - hf_min_u64(bytes, s->memory_max), memory_order_relaxed);
    pages_trim(p);
    hf_gauge_set(t->stats.cache_bytes, (int64_t)(p->n_allocated * sizeof(struct page)));
    hf_gauge_set(t->stats.database_bytes,
                 (int64_t)((head->runs[RUN_FILE].n + head->catalog.database_pages) * HF_PAGE_SIZE));
    hf_gauge_set(t->stats.databases, (int64_t)head->catalog.n_databases + 1);
    hf_gauge_set(t->stats.lost_triggers, head->catalog.n_lost_triggers);
}

/* ---- generations --------------------------------------------------------------------------------- */

bool pages_have_garbage(const struct page_state *t)
{
    return t->has_garbage || t->shared->oldest_file > t->collected_file ||
           (t->pinned_note_index != 0 && t->pinned_note_index <= t->shared->pinned_index);
}

void pages_freeze_head(struct hf_store *s)
{
    uint8_t bytes[PAGE_HEAD_BYTES];

    if (!s->settings.is_page_head_changed)
        return;
    page_head_write(&s->settings.page_head, bytes);
    steps_put(&s->table_steps, STMT_PAGE_PUT, "iib", INT64_C(0), INT64_C(0), hf_slice(bytes, sizeof bytes));
    if (s->settings.page_head.catalog.n_files != 0)
        steps_put(&s->table_steps, STMT_PAGE_PUT, "iib", (int64_t)page_id(PAGE_FILE_CATALOG, 0), INT64_C(0),
                  hf_slice(bytes, catalog_head_write(&s->settings.page_head.catalog, bytes)));
    s->settings.is_page_head_changed = false;
}

static void freeze_list(struct page_list *list, struct page_generation *g)
{
    HF_LIST_EACH (struct page, page, &list->pages, in_list) {
        page->status = PAGE_FROZEN;
        g->at[g->n++] = page;
    }
    *list = (struct page_list){0};
}

void pages_freeze(struct hf_store *s, struct page_generation *out)
{
    struct page_state *t = &s->pages;

    *out = (struct page_generation){
        .head = s->settings.page_head, .oldest_file = t->shared->oldest_file, .pinned_index = t->shared->pinned_index};
    out->has_garbage = pages_have_garbage(t);
    t->has_garbage = false;
    t->collected_file = out->oldest_file;
    t->n_frozen = t->unsaved.n + t->saved.n;
    if (t->n_frozen == 0)
        return;
    out->at = hf_malloc(t->n_frozen * sizeof(struct page *));
    pthread_mutex_lock(&t->shared->mutex);
    freeze_list(&t->saved, out);
    freeze_list(&t->unsaved, out);
    pthread_mutex_unlock(&t->shared->mutex);
}

bool pages_settle(struct hf_store *s, struct page_generation *g, uint64_t n_max)
{
    struct page_state *t = &s->pages;

    t->has_garbage = t->has_garbage || (g->has_garbage && s->writer->has_page_garbage);
    if (g->has_garbage)
        t->pinned_note_index = s->writer->pinned_note_index;
    if (g->n_settled == g->n)
        return true;
    pthread_mutex_lock(&t->shared->mutex);
    for (; g->n_settled < g->n && n_max != 0; n_max--, t->n_frozen--) {
        struct page *page = g->at[g->n_settled++];

        page->status = PAGE_CLEAN;
        if (!page->is_in_table || page->until == PAGE_CURRENT) /* otherwise a snapshot keeps it */
            page_enter_clean(t->shared, page);
    }
    pthread_mutex_unlock(&t->shared->mutex);
    return g->n_settled == g->n;
}

/* ---- redo files ---------------------------------------------------------------------------------- */

void pages_put_redo(struct hf_store *s, struct hf_buf *out)
{
    struct page_state *t = &s->pages;

    hf_buf_put_u32(out, t->unsaved.n);
    while (t->unsaved.n != 0) {
        struct page *page = page_list_first(&t->unsaved);

        hf_buf_put_u64(out, page->id);
        hf_buf_put_u64(out, page->version);
        hf_buf_put(out, page->bytes, PAGE_BYTES);
        pthread_mutex_lock(&t->shared->mutex);
        page_list_remove(&t->unsaved, page);
        page->status = PAGE_SAVED;
        page_list_append(&t->saved, page);
        pthread_mutex_unlock(&t->shared->mutex);
    }
}

struct hf_slice pages_read_redo(struct hf_reader *in)
{
    return hf_read_bytes(in, (size_t)hf_read_u32(in) * REDO_PAGE_BYTES);
}

/* No snapshot exists yet, so a page has one version. */
void pages_restore(struct hf_store *s, struct hf_slice pages)
{
    struct hf_pages *p = s->pages.shared;

    pthread_mutex_lock(&p->mutex);
    HF_ASSERT(hf_list_is_empty(&p->snapshots));
    for (size_t at = 0; at < pages.len; at += REDO_PAGE_BYTES) {
        uint64_t id = hf_load_u64(pages.ptr + at);
        struct page *page = page_find(p, id, PAGE_CURRENT - 1);

        if (!page) {
            page = page_add(p, id, 0, PAGE_SAVED);
            page_list_append(&s->pages.saved, page);
        }
        page->version = hf_load_u64(pages.ptr + at + 8);
        memcpy(page->bytes, pages.ptr + at + 16, PAGE_BYTES);
    }
    pthread_mutex_unlock(&p->mutex);
}
