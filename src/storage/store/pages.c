/* pages.c: applies changes of the SQL pages; see pages.h. A change creates a new version of a page, which snapshots see
 * from the end of its entry on. Later changes of the same entry modify that version in place.
 *
 * The head (disk/page.h) has the sums of all pages, so its hash is their term of the digest. It is kept with the
 * settings, because it shares their rules: it is always in memory, and FLUSHALL spares it. */
#include "disk/warm.h"
#include "store/internal.h"
#include "store/page_recorder.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define HEAD_SEED    0x7061676573ull
#define PAGES_MAX    0xfffffffeu /* SQLite's limit */
#define EXPECT_SHARE 4u          /* of the memory, for one prefetch */

static_assert(PAGE_BYTES == HF_PAGE_BYTES, "the store keeps all used bytes of a page");

/* ---- the head ------------------------------------------------------------------------------------ */

/* sign: 1 or -1 */
static void add_row(uint64_t digest[2], const uint8_t *bytes, size_t len, uint64_t sign)
{
    static const uint8_t empty[PAGE_HEAD_BYTES];
    struct hf_hash128 h;

    if (memcmp(bytes, empty, len) == 0)
        return;
    h = hf_hash128_seeded(bytes, len, HEAD_SEED);
    digest[0] += sign * h.low64;
    digest[1] += sign * h.high64;
}

static void add_head(uint64_t digest[2], const struct page_head *head, uint64_t sign)
{
    uint8_t bytes[PAGE_HEAD_BYTES];

    page_head_write(head, bytes);
    add_row(digest, bytes, PAGE_HEAD_BYTES, sign);
    add_row(digest, bytes, catalog_head_write(&head->catalog, bytes), sign);
}

int pages_load_head(const struct refusal *r, struct settings *out)
{
    int err = page_head_load(r, &out->page_head, &out->has_page_head);

    if (err == 0)
        add_head(out->digest, &out->page_head, 1);
    return err;
}

void pages_set_head(struct hf_store *s, const struct page_head *head)
{
    uint64_t change[2] = {0};

    add_head(change, &s->settings.page_head, UINT64_MAX);
    add_head(change, head, 1);
    if ((change[0] | change[1]) == 0)
        return;
    for (unsigned i = 0; i < 2; i++) {
        s->settings.digest[i] += change[i];
        s->digest[i] += change[i];
    }
    s->settings.page_head = *head;
    s->settings.is_page_head_changed = s->pages.is_entry_changing = true;
}

static struct hf_pages_sum sum_of(const struct page_run *run)
{
    return (struct hf_pages_sum){{run->sum[0], run->sum[1]}};
}

struct hf_pages_state hf_store_pages_state(const struct hf_store *s)
{
    return hf_store_pages_selected(s).state;
}

static const struct page_run *selected_runs(const struct hf_store *s)
{
    return s->pages.selected.name.len != 0 ? s->pages.selected.runs : s->settings.page_head.runs;
}

/* ---- versions ------------------------------------------------------------------------------------ */

static void leave_list(struct page_state *t, struct page *page)
{
    if (page->status == PAGE_CLEAN)
        page_leave_clean(t->shared, page);
    else if (page->status != PAGE_FROZEN)
        page_list_remove(page->status == PAGE_SAVED ? &t->saved : &t->unsaved, page);
}

static void enter_list(struct page_state *t, struct page *page)
{
    if (page->status == PAGE_CLEAN)
        page_enter_clean(t->shared, page);
    else if (page->status != PAGE_FROZEN)
        page_list_append(page->status == PAGE_SAVED ? &t->saved : &t->unsaved, page);
}

/* Returns the current version of a page of the state, or NULL if the store is poisoned. The caller holds the mutex,
 * which is released during a read from the database. */
static struct page *fetch(struct hf_store *s, uint64_t id)
{
    struct hf_pages *p = s->pages.shared;
    struct page *page = page_find(p, id, PAGE_CURRENT - 1);
    uint8_t bytes[PAGE_BYTES];
    uint64_t version = 0;

    if (page)
        return page;
    pthread_mutex_unlock(&p->mutex);
    if (store_stmt(s, STMT_PAGE) && !page_load(&s->c, id, s->meta.applied_index, &version, bytes))
        hf_store_fail(s, s->c.err, s->c.err_text);
    pthread_mutex_lock(&p->mutex);
    if (s->err != 0)
        return NULL;
    page = page_find(p, id, PAGE_CURRENT - 1); /* a reader may have loaded it meanwhile */
    return page ? page : page_add_clean(p, id, version, bytes);
}

static struct page *replace(struct hf_store *s, uint64_t id, struct page *old)
{
    struct page_state *t = &s->pages;
    uint64_t index = s->meta.applied_index + 1;
    struct page *made;

    if (old) {
        leave_list(t, old);
        old->until = index;
    }
    made = page_add(t->shared, id, index, PAGE_CHANGED);
    enter_list(t, made);
    if (t->n_steps == t->cap_steps) {
        t->cap_steps = t->cap_steps ? 2 * t->cap_steps : 64;
        t->steps = hf_realloc(t->steps, t->cap_steps * sizeof t->steps[0]);
    }
    s->meter.now.bytes += METERED_PAGE_BYTES;
    made->step = t->n_steps;
    t->steps[t->n_steps++] = (struct page_step){.made = made, .replaced = old};
    t->is_entry_changing = true;
    return made;
}

static void compute_term(struct page *page)
{
    struct hf_pages_sum term = {0};

    hf_pages_sum_change(&term, (uint32_t)page->id, NULL, page->bytes);
    memcpy(page->term, term.half, sizeof page->term);
    page->has_term = true;
}

/* sign: 1 or -1. The term is kept, so that a page is hashed once for each change. */
static void add_term(struct hf_pages_sum *sum, struct page *page, uint64_t sign)
{
    if (!page->has_term)
        compute_term(page);
    for (unsigned i = 0; i < 2; i++)
        sum->half[i] += sign * page->term[i];
}

/* Reports whether a snapshot or a savepoint may need this version. */
static bool must_keep(const struct hf_store *s, const struct page *page)
{
    return page->version <= s->meta.applied_index || (s->cache.undo.is_open && page->step < s->before.n_page_steps);
}

/* Snapshots cannot keep more than their share of replaced versions, so an entry does not collect more clean ones. Until
 * it ends, and after an undo, the database has them. */
static void drop_if_needless(struct hf_store *s, struct page_step *step)
{
    struct page_state *t = &s->pages;

    if (step->replaced->status != PAGE_CLEAN ||
        t->n_replaced++ <= s->memory_max / PAGES_KEPT_SHARE / sizeof(struct page))
        return;
    pthread_mutex_lock(&t->shared->mutex);
    page_discard(t->shared, step->replaced);
    pthread_mutex_unlock(&t->shared->mutex);
    step->replaced = NULL;
    step->is_dropped = true;
}

/* Returns a version to be changed, which no snapshot sees, or NULL if the store is poisoned. With `sum`, the page must
 * be part of the state: it keeps its content, and is subtracted from the sum. */
static struct page *own(struct hf_store *s, uint64_t id, struct hf_pages_sum *sum)
{
    struct hf_pages *p = s->pages.shared;
    struct page *old, *page;

    pthread_mutex_lock(&p->mutex);
    page = old = sum ? fetch(s, id) : page_find(p, id, PAGE_CURRENT - 1);
    if (s->err == 0 && (!old || must_keep(s, old)))
        page = replace(s, id, old);
    pthread_mutex_unlock(&p->mutex);
    if (s->err != 0 || !page)
        return NULL;
    if (old && sum)
        add_term(sum, old, UINT64_MAX);
    if (old && sum && page != old)
        memcpy(page->bytes, old->bytes, PAGE_BYTES);
    if (old && page != old)
        drop_if_needless(s, &s->pages.steps[page->step]);
    page->has_term = false;
    return page;
}

bool pages_get(struct hf_store *s, uint64_t id, uint8_t *out)
{
    const struct page *page;

    if (s->err != 0)
        return false;
    pthread_mutex_lock(&s->pages.shared->mutex);
    page = fetch(s, id);
    if (page)
        memcpy(out, page->bytes, PAGE_BYTES);
    pthread_mutex_unlock(&s->pages.shared->mutex);
    return page != NULL;
}

void pages_put(struct hf_store *s, uint64_t id, const uint8_t *bytes, bool is_new, uint64_t sum[2])
{
    struct hf_pages_sum changed = {{sum[0], sum[1]}};
    struct page *page = s->err == 0 ? own(s, id, is_new ? NULL : &changed) : NULL;

    if (!page)
        return;
    memcpy(page->bytes, bytes, PAGE_BYTES);
    add_term(&changed, page, 1);
    memcpy(sum, changed.half, sizeof changed.half);
}

void pages_save(struct hf_store *s)
{
    s->before.n_page_notes = s->pages.n_notes;
    s->before.n_page_steps = s->pages.n_steps;
    s->before.page_head = s->settings.page_head;
}

void pages_undo(struct hf_store *s)
{
    struct page_state *t = &s->pages;
    struct page_name selected = t->selected.name;

    if (!t->is_entry_changing)
        return;
    pthread_mutex_lock(&t->shared->mutex);
    while (t->n_steps > s->before.n_page_steps) {
        struct page_step step = t->steps[--t->n_steps];

        leave_list(t, step.made);
        page_discard(t->shared, step.made);
        if (step.replaced) {
            step.replaced->until = PAGE_CURRENT;
            enter_list(t, step.replaced);
        }
    }
    pthread_mutex_unlock(&t->shared->mutex);
    t->n_notes = s->before.n_page_notes;
    t->n_replaced = (uint32_t)hf_min_u64(t->n_replaced, t->n_steps);
    pages_set_head(s, &s->before.page_head);
    (void)hf_store_pages_select(s, page_name_slice(&selected));
}

static void store_notes(struct hf_store *s, uint64_t index)
{
    struct page_state *t = &s->pages;

    for (uint32_t i = 0; i < t->n_notes; i++) {
        uint8_t first[4];

        hf_store_u32(first, t->notes[i].first);
        steps_put(&s->table_steps, STMT_PAGE_PUT, "iib", (int64_t)page_id(PAGE_FILE_NOTES, t->notes[i].file),
                  (int64_t)index, hf_slice(first, sizeof first));
        t->has_garbage = true;
        if (t->notes[i].first == 0)
            page_history_forget(t->shared->history, t->notes[i].file);
    }
    t->n_notes = 0;
}

void pages_end_entry(struct hf_store *s, uint64_t index)
{
    struct page_state *t = &s->pages;

    t->selected.name.len = 0;
    pages_expire(s);
    if (s->err != 0)
        return;
    if (!t->is_entry_changing) {
        atomic_store_explicit(&t->shared->index, index, memory_order_release);
        return;
    }
    pthread_mutex_lock(&t->shared->mutex);
    for (uint32_t i = 0; i < t->n_steps; i++) {
        if (t->steps[i].replaced)
            page_retire(t->shared, t->steps[i].replaced, t->steps[i].was_free);
        else if (t->steps[i].is_dropped)
            page_retire_dropped(t->shared, t->steps[i].made->id);
    }
    for (uint32_t i = 0; i < t->n_notes; i++)
        if (t->notes[i].first == 0)
            pages_outdate(t->shared, t->notes[i].file);
    pages_publish(t->shared, &s->settings.page_head, index);
    pthread_mutex_unlock(&t->shared->mutex);
    store_notes(s, index);
    t->n_steps = t->n_replaced = 0;
    t->is_entry_changing = false;
}

/* ---- transactions -------------------------------------------------------------------------------- */

bool hf_store_pages_match(const struct hf_store *s, const struct hf_pages_change *change)
{
    const struct page_run *runs = selected_runs(s);

    return hf_pages_sum_eq(change->before, sum_of(&runs[RUN_FILE])) &&
           (change->ahead_id == 0 || change->ahead_id == runs[RUN_TAIL].id);
}

/* New pages are overwritten, because the table may have garbage with their ids. Pages that are cut off are replaced
 * too, which keeps their last versions for the snapshots that see them. */
static void resize(struct hf_store *s, uint32_t file, uint32_t from, uint32_t to, struct hf_pages_sum *sum)
{
    bool is_cut = to < from;

    for (uint32_t n = is_cut ? to : from; n < (is_cut ? from : to) && store_may_change(s, 0); n++) {
        struct page *page = own(s, page_id(file, n + 1), is_cut ? sum : NULL);

        if (page)
            memset(page->bytes, 0, PAGE_BYTES);
    }
}

static void patch_page(struct hf_store *s, uint64_t id, struct hf_slice runs, bool is_watched, struct hf_pages_sum *sum)
{
    struct page *page = own(s, id, sum);
    struct hf_reader in = hf_reader(runs);

    if (!page)
        return;
    if (is_watched)
        page_history_note(s->pages.shared->history, (uint32_t)id, runs, page->bytes);
    while (hf_reader_left(&in) != 0) {
        size_t offset = hf_read_u16(&in);
        struct hf_slice run = hf_read_bytes(&in, hf_read_u16(&in));

        if (run.len != 0)
            memcpy(page->bytes + offset, run.ptr, run.len);
    }
    add_term(sum, page, 1);
}

bool hf_store_pages_patch(struct hf_store *s, const struct hf_pages_change *change)
{
    struct page_database db = pages_selected(s);
    struct page_run *file = &db.runs[RUN_FILE], *tail = &db.runs[RUN_TAIL];
    uint32_t n_pages = change->after.n_pages, n_before = file->n, first_step = s->pages.n_steps, number;
    struct hf_reader in = hf_reader(change->diffs);
    struct hf_pages_sum sum = sum_of(file);
    bool is_watched = page_history_begin(s->pages.shared->history, (struct hf_pages_version){db.file, {file->n, sum}});
    struct hf_slice runs;

    if (s->err != 0 || !hf_store_pages_match(s, change))
        return false;
    HF_ASSERT(s->in_entry);
    if (change->ahead_id != 0) {
        n_before += tail->n;
        sum.half[0] += tail->sum[0];
        sum.half[1] += tail->sum[1];
    }
    in.failed =
        n_pages > PAGES_MAX || (n_pages > n_before ? n_pages - n_before : n_before - n_pages) > HF_PAGES_RESIZE_MAX;
    if (!in.failed)
        resize(s, db.file, n_before, n_pages, &sum);
    while (store_may_change(s, 0) && hf_pages_diff_next(&in, &number, &runs)) {
        in.failed = number > n_pages;
        if (!in.failed)
            patch_page(s, page_id(db.file, number), runs, is_watched, &sum);
    }
    if (in.failed)
        hf_store_fail(s, HF_E_INVALID, "a log entry has malformed changes of SQL pages");
    else if (!hf_pages_sum_eq(sum, change->after.sum))
        store_damaged(s, "the SQL pages do not have the sum that the log entry expects");
    if (s->err != 0)
        return false;
    for (uint32_t i = first_step; change->fills_free_pages && i < s->pages.n_steps; i++)
        s->pages.steps[i].was_free = true;
    if (n_pages == file->n && change->diffs.len == 0 && change->ahead_id == 0)
        return true;
    if (is_watched)
        page_history_end(s->pages.shared->history, change->after);
    *tail = (struct page_run){0};
    *file = (struct page_run){.n = n_pages, .sum = {sum.half[0], sum.half[1]}, .id = file->id};
    pages_update(s, &db);
    pages_mirror(s, change);
    return s->err == 0;
}

/* ---- pages sent ahead ---------------------------------------------------------------------------- */

bool hf_store_pages_put_ahead(struct hf_store *s, const struct hf_pages_ahead *part)
{
    enum page_run_kind kind = part->is_new_file ? RUN_NEW_FILE : RUN_TAIL;
    struct page_database db = pages_selected(s);
    struct page_run *run = &db.runs[kind];
    uint64_t n = part->pages.len / PAGE_BYTES;
    uint32_t next = (uint32_t)page_database_start(&db, kind) + (part->id == run->id ? run->n : 0);

    if (s->err != 0 || part->id == 0 || part->pages.len % PAGE_BYTES != 0 || part->first + n > PAGES_MAX)
        return false;
    HF_ASSERT(s->in_entry);
    if (n == 0 ? part->id != run->id : part->first != next)
        return false;
    if (n != 0 && part->id != run->id && part->is_new_file && db.name.len != 0) {
        db.new_file = pages_new_file(s);
        if (db.new_file == 0)
            return false;
    }
    if (n == 0 || part->id != run->id)
        *run = (struct page_run){0};
    for (uint32_t i = 0; i < n; i++)
        pages_put(s, page_database_start(&db, kind) + run->n++, part->pages.ptr + (size_t)i * PAGE_BYTES, true,
                  run->sum);
    if (n != 0) {
        run->id = part->id;
        run->part_ms = s->meta.log_time_ms;
    }
    pages_update(s, &db);
    return s->err == 0;
}

bool hf_store_pages_switch(struct hf_store *s, uint64_t id, struct hf_pages_state expected)
{
    struct page_database db = pages_selected(s);
    const struct page_run run = db.runs[RUN_NEW_FILE];

    if (s->err != 0 || id == 0 || id != run.id || run.n != expected.n_pages ||
        !hf_pages_sum_eq(sum_of(&run), expected.sum))
        return false;
    HF_ASSERT(s->in_entry);
    page_database_switch(&db);
    pages_update(s, &db);
    pages_mirror(s, NULL);
    return true;
}

bool hf_store_pages_clear_default(struct hf_store *s)
{
    struct page_database db = pages_selected(s);

    HF_ASSERT(db.name.len == 0);
    if (s->err != 0 || db.runs[RUN_FILE].n == 0)
        return false;
    if (db.runs[RUN_NEW_FILE].id != 0) { /* an incomplete import */
        db.runs[RUN_NEW_FILE] = (struct page_run){0};
        pages_update(s, &db);
    }
    page_database_switch(&db);
    pages_update(s, &db);
    pages_mirror(s, NULL);
    return true;
}

uint32_t hf_store_pages_received(const struct hf_store *s, uint64_t id)
{
    const struct page_run *run = &selected_runs(s)[RUN_NEW_FILE];

    return run->id == id ? run->n : 0;
}

bool hf_store_pages_is_switched(const struct hf_store *s, uint64_t id)
{
    return id != 0 && id == selected_runs(s)[RUN_FILE].id;
}

bool hf_store_page_get(struct hf_store *s, uint32_t number, uint8_t *out)
{
    struct hf_pages_info info = hf_store_pages_selected(s);

    return number != 0 && number <= info.state.n_pages && pages_get(s, page_id(info.file, number), out);
}

/* ---- prefetching --------------------------------------------------------------------------------- */

static bool may_expect(const struct hf_store *s)
{
    return s->pages.expected.len / sizeof(uint64_t) < s->memory_max / EXPECT_SHARE / sizeof(struct page);
}

void pages_expect(struct hf_store *s, uint64_t id)
{
    if (may_expect(s))
        hf_buf_put_u64(&s->pages.expected, id);
}

uint64_t hf_store_pages_expect(struct hf_store *s, uint32_t file, struct hf_slice diffs)
{
    const struct page_head *head = &s->settings.page_head;
    struct hf_reader in = hf_reader(diffs);
    struct hf_slice runs;
    uint32_t number;
    uint64_t n = 0;

    for (; may_expect(s) && hf_pages_diff_next(&in, &number, &runs); n++)
        if (file != 0 || number <= head->runs[RUN_FILE].n)
            pages_expect(s, page_id(file != 0 ? file : head->file, number));
    return n * sizeof(struct page);
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = hf_load_u64(a), y = hf_load_u64(b);

    return x < y ? -1 : x > y;
}

/* Reads a row without waiting for the disk: the kernel fetches a missing page in the background (disk/warm.h). The disk
 * thus reads many pages concurrently. An error is left to the lookup that needs the page. */
static void request_row(struct hf_store *s, uint64_t id)
{
    sqlite3_stmt *st = store_stmt(s, STMT_PAGE);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, (int64_t)id);
    warm_never_wait();
    (void)sqlite3_step(st);
    (void)warm_wait_again();
    sqlite3_reset(st);
    s->is_reading = !sqlite3_get_autocommit(s->c.db);
}

void pages_read_ahead(struct hf_store *s, const atomic_bool *is_ending)
{
    struct hf_buf *expected = &s->pages.expected;
    struct hf_pages *p = s->pages.shared;
    uint64_t last_id = 0;

    if (expected->len != 0)
        qsort(expected->data, expected->len / 8, 8, compare_ids);
    for (size_t at = 0; at < expected->len && !(is_ending && *is_ending); at += 8) {
        uint64_t id = hf_load_u64(expected->data + at);
        bool is_cached;

        if (id == last_id)
            continue;
        last_id = id;
        pthread_mutex_lock(&p->mutex);
        is_cached = page_find(p, id, PAGE_CURRENT - 1) != NULL;
        pthread_mutex_unlock(&p->mutex);
        if (!is_cached)
            request_row(s, id);
    }
    expected->len = 0;
}
