/* databases.c: finds the largest SQL databases, and those at their limit, on the thread of tables.c. After a
 * scan of the catalog, it examines only those whose size has changed. */
#include "base/mem.h"
#include "quota/internal.h"
#include "store/page_sizes.h"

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

static void consider(struct database_sizes *d, const struct sized_database *db)
{
    d->n_visits++;
    if (!hf_slots_have(&d->slots, hf_hash_slot(hf_slice_str(db->name))))
        return;
    add(&d->found.largest, db);
    if (quota_is_nearly_reached(db->bytes, db->max_bytes))
        add(&d->found.full, db);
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
    consider(scan->sizes, &db);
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

static void keep_full(struct hf_quota *q)
{
    struct database_list *full = &q->databases.found.full;
    size_t n_full = 0;

    keep_largest(full);
    for (size_t i = 0; i < full->n && !atomic_load(&q->tables.is_canceled); i++)
        if (is_full(q->databases.pages, &full->at[i]))
            full->at[n_full++] = full->at[i];
    full->n = n_full;
}

/* Each part has a snapshot of its own, because it keeps the replaced pages of all databases. */
static void scan_all(struct hf_quota *q)
{
    struct database_sizes *d = &q->databases;
    struct scan scan = {.sizes = d};

    d->found.largest.n = d->found.full.n = 0;
    while (d->err == 0 && scan.n_left == 0) {
        char from[sizeof scan.last];

        memcpy(from, scan.last, sizeof from);
        scan.n_left = PART_NAMES;
        d->err = atomic_load(&q->tables.is_canceled)
                     ? HF_E_CANCELED
                     : hf_pages_visit_named(d->pages, hf_slice_str(from), on_database, &scan);
    }
    keep_largest(&d->found.largest);
    keep_full(q);
}

/* ---- changes ------------------------------------------------------------------------------------- */

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

static void look_up(struct database_sizes *d, struct hf_slice name)
{
    struct hf_pages_snapshot *snapshot;
    int err = hf_pages_open(d->pages, name, true, &snapshot);

    if (err == 0) {
        struct sized_database db = {.bytes = (uint64_t)snapshot->state.n_pages * HF_PAGE_SIZE,
                                    .max_bytes = snapshot->max_bytes};

        memcpy(db.name, name.ptr, name.len);
        consider(d, &db);
        hf_pages_release(snapshot);
    } else if (err != HF_E_NOENT) {
        d->err = err;
    }
}

/* Returns false if a database that was too small for `known` may belong in `found`. */
static bool add_unchanged(struct database_list *found, const struct database_list *known, const struct hf_args *changed)
{
    for (size_t i = 0; i < known->n; i++) {
        struct hf_slice name = hf_slice_str(known->at[i].name);

        if (bsearch(&name, changed->at, changed->n, sizeof name, compare_names) == NULL)
            add(found, &known->at[i]);
    }
    keep_largest(found);
    return known->n < DATABASES_KEPT ||
           (found->n == known->n && compare_sizes(&found->at[found->n - 1], &known->at[known->n - 1]) <= 0);
}

/* Returns false if a scan is needed. */
static bool update(struct hf_quota *q, struct hf_slice names)
{
    struct database_sizes *d = &q->databases;
    struct hf_args changed = {.at = hf_calloc(names.len / 4 + 1, sizeof *changed.at)};
    bool is_exact;

    for (struct hf_reader in = hf_reader(names); hf_reader_left(&in) != 0;)
        changed.at[changed.n++] = hf_read_slice(&in);
    qsort(changed.at, changed.n, sizeof *changed.at, compare_names);
    for (uint32_t i = 0; i < changed.n && d->err == 0; i++)
        if (i == 0 || !hf_slice_eq(changed.at[i - 1], changed.at[i]))
            look_up(d, changed.at[i]);
    keep_full(q);
    is_exact = add_unchanged(&d->found.largest, &d->known.largest, &changed) &&
               add_unchanged(&d->found.full, &d->known.full, &changed);
    hf_free(changed.at);
    return is_exact;
}

/* ---- measurements -------------------------------------------------------------------------------- */

static void measure(struct hf_job *job)
{
    struct hf_quota *q = job->data;
    struct database_sizes *d = &q->databases;
    struct hf_buf names = {0};

    d->err = 0;
    d->n_visits = 0;
    if (!hf_pages_take_resized(d->pages, &names) || !d->is_current || !update(q, hf_buf_slice(&names)))
        scan_all(q);
    d->is_current = d->err == 0;
    hf_buf_free(&names);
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

    hf_counter_add(hf_agenda_visits(q->parts.stats, "databases"), d->n_visits);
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
    /* Few databases cost little, however long a busy machine has taken for them. */
    if (d->n_visits < DATABASES_KEPT || pause_ms < INTERVAL_MS)
        pause_ms = INTERVAL_MS;
    d->due_ms = now_ms + (pause_ms < INTERVAL_MS_MAX ? pause_ms : INTERVAL_MS_MAX);
    quota_review(q);
}

void database_sizes_refresh(struct hf_quota *q)
{
    struct database_sizes *d = &q->databases;
    uint64_t now_ms = q->parts.env->boot_ms(q->parts.env), version;
    struct hf_slots slots;

    if (d->pages != NULL || now_ms < d->due_ms)
        return;
    version = hf_pages_totals(hf_state_pages(q->parts.state)).version;
    if (version == d->version)
        return;
    d->version = version;
    d->pages = hf_pages_ref(hf_state_pages(q->parts.state));
    memset(&slots, 0xff, sizeof slots);
    if (hf_state_map(q->parts.state))
        hf_map_slots_of(hf_state_map(q->parts.state), hf_state_shard(q->parts.state), &slots);
    d->is_current &= memcmp(&slots, &d->slots, sizeof slots) == 0;
    d->slots = slots;
    d->began_ms = now_ms;
    d->job = (struct hf_job){.data = q, .run = measure, .done = on_measured};
    hf_worker_submit(q->parts.env, &q->tables.worker, &d->job);
}

void database_sizes_free(struct database_sizes *d)
{
    free_lists(&d->known);
}
