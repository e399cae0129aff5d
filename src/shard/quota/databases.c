/* databases.c: finds the largest SQL databases, and those at their limit, on the thread of tables.c. */
#include "base/mem.h"
#include "quota/internal.h"

#include <stdlib.h>
#include <string.h>

#define INTERVAL_MS     1000u
#define INTERVAL_MS_MAX 30000u
#define TIME_SHARE      200u /* the interval is this multiple of the time that a scan takes */
#define PART_NAMES      1000u
#define AT_FREE_PAGES   36u /* in page 1: https://sqlite.org/fileformat.html */

static int compare_sizes(const void *a, const void *b)
{
    const struct sized_database *x = a, *y = b;

    return x->bytes != y->bytes ? (x->bytes < y->bytes ? 1 : -1) : strcmp(x->name, y->name);
}

static void keep_largest(struct database_list *list)
{
    if (list->n > 1)
        qsort(list->at, list->n, sizeof *list->at, compare_sizes);
    list->n = list->n < DATABASES_KEPT ? list->n : DATABASES_KEPT;
}

static void add(struct database_list *list, const struct sized_database *db)
{
    if (list->n == 2 * DATABASES_KEPT)
        keep_largest(list);
    if (list->n == list->cap) {
        list->cap = list->cap != 0 ? 2 * list->cap : 8;
        list->at = hf_realloc(list->at, list->cap * sizeof *list->at);
    }
    list->at[list->n++] = *db;
}

struct scan {
    struct database_sizes *sizes;
    char last[HF_PAGES_NAME_MAX + 1];
    uint32_t n_left; /* in this part */
};

static bool on_database(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct sized_database db = {.bytes = (uint64_t)info->state.n_pages * HF_PAGE_SIZE, .max_bytes = info->max_bytes};
    struct scan *scan = data;

    memcpy(db.name, name.ptr, name.len);
    memcpy(scan->last, db.name, sizeof db.name);
    if (--scan->n_left == 0) /* the next part begins with it */
        return false;
    if (!hf_slots_have(&scan->sizes->slots, hf_hash_slot(name)))
        return true;
    add(&scan->sizes->found.largest, &db);
    if (quota_is_nearly_reached(db.bytes, db.max_bytes))
        add(&scan->sizes->found.full, &db);
    return true;
}

/* New rows reuse free pages. */
static bool is_full(struct hf_pages *pages, const struct sized_database *db)
{
    struct hf_pages_snapshot *snapshot;
    uint8_t page[HF_PAGE_BYTES];
    uint32_t n_free = 0;
    bool is_reached = false;

    if (hf_pages_open(pages, hf_slice_str(db->name), true, &snapshot) == 0 && hf_pages_read(snapshot, 1, page) == 0) {
        for (unsigned i = 0; i < 4; i++)
            n_free = n_free << 8 | page[AT_FREE_PAGES + i];
        is_reached =
            n_free <= snapshot->state.n_pages &&
            quota_is_nearly_reached((uint64_t)(snapshot->state.n_pages - n_free) * HF_PAGE_SIZE, db->max_bytes);
    }
    hf_pages_release(snapshot);
    return is_reached;
}

/* Each part has a snapshot of its own, because it keeps the replaced pages of all databases. */
static void measure(struct hf_job *job)
{
    struct hf_quota *q = job->data;
    struct database_sizes *d = &q->databases;
    struct database_list *full = &d->found.full;
    struct scan scan = {.sizes = d};
    size_t n_full = 0;

    d->err = 0;
    while (d->err == 0 && scan.n_left == 0) {
        char from[sizeof scan.last];

        memcpy(from, scan.last, sizeof from);
        scan.n_left = PART_NAMES;
        d->err = atomic_load(&q->tables.is_canceled)
                     ? HF_E_CANCELED
                     : hf_pages_visit_named(d->pages, hf_slice_str(from), on_database, &scan);
    }
    keep_largest(&d->found.largest);
    keep_largest(full);
    for (size_t i = 0; i < full->n && !atomic_load(&q->tables.is_canceled); i++)
        if (is_full(d->pages, &full->at[i]))
            full->at[n_full++] = full->at[i];
    full->n = n_full;
}

static void free_lists(struct database_lists *lists)
{
    hf_free(lists->largest.at);
    hf_free(lists->full.at);
    *lists = (struct database_lists){0};
}

static void on_measured(struct hf_job *job)
{
    struct hf_quota *q = job->data;
    struct database_sizes *d = &q->databases;
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env), pause_ms = TIME_SHARE * (now_ms - d->began_ms);

    if (d->err == 0) {
        free_lists(&d->known);
        d->known = d->found;
        d->found = (struct database_lists){0};
    } else {
        d->version = 0;
    }
    if (d->err == HF_E_CORRUPT && !q->is_stopped)
        hf_state_check(q->parts.state);
    free_lists(&d->found);
    hf_pages_unref(d->pages);
    d->pages = NULL;
    /* A small catalog costs little, however long a busy machine has taken for it. */
    if (d->known.largest.n < DATABASES_KEPT || pause_ms < INTERVAL_MS)
        pause_ms = INTERVAL_MS;
    d->due_ms = now_ms + (pause_ms < INTERVAL_MS_MAX ? pause_ms : INTERVAL_MS_MAX);
    quota_review(q);
}

void database_sizes_refresh(struct hf_quota *q)
{
    struct database_sizes *d = &q->databases;
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env), version;

    if (d->pages != NULL || now_ms < d->due_ms)
        return;
    version = hf_pages_totals(hf_state_pages(q->parts.state)).version;
    if (version == d->version)
        return;
    d->version = version;
    d->pages = hf_pages_ref(hf_state_pages(q->parts.state));
    memset(&d->slots, 0xff, sizeof d->slots);
    if (hf_state_map(q->parts.state))
        hf_map_slots_of(hf_state_map(q->parts.state), hf_state_shard(q->parts.state), &d->slots);
    d->began_ms = now_ms;
    d->job = (struct hf_job){.data = q, .run = measure, .done = on_measured};
    hf_worker_submit(q->parts.env, &q->tables.worker, &d->job);
}

void database_sizes_free(struct database_sizes *d)
{
    free_lists(&d->known);
}
