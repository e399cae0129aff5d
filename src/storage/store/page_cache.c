/* page_cache.c: the versions of pages in memory, and snapshots; see page_cache.h. */
#include "store/page_cache.h"

#include "base/mem.h"
#include "base/payer.h"
#include "disk/writer.h"
#include "store/page_recorder.h"
#include "store/page_set.h"
#include "store/realm_pages.h"

#include <stdio.h>
#include <string.h>

#define CLEAN_SHARE        16u /* of the memory: clean pages may always use this much */
#define LOOKUPS_MAX        8u
#define READER_CACHE_BYTES (256u << 10) /* for the upper levels of table `pages` */

/* ---- lists --------------------------------------------------------------------------------------- */

void page_list_append(struct page_list *list, struct page *page)
{
    hf_list_append(&list->pages, &page->in_list);
    list->n++;
}

void page_list_remove(struct page_list *list, struct page *page)
{
    hf_list_remove(&list->pages, &page->in_list);
    list->n--;
}

void page_enter_clean(struct hf_pages *p, struct page *page)
{
    hf_list_insert_after(&p->clean.pages, page->is_in_table ? p->clean.pages.last : NULL, &page->in_list);
    p->clean.n++;
    atomic_store_explicit(&p->n_clean, p->clean.n, memory_order_relaxed);
}

void page_leave_clean(struct hf_pages *p, struct page *page)
{
    page_list_remove(&p->clean, page);
    atomic_store_explicit(&p->n_clean, p->clean.n, memory_order_relaxed);
}

/* ---- versions ------------------------------------------------------------------------------------ */

/* The low bits select the bucket, and all databases have the same low page numbers. No two ids have the same hash. */
static uint64_t hash_of(uint64_t id)
{
    return id ^ (uint32_t)((id >> 32) * 0x9e3779b1u);
}

struct page *page_find(const struct hf_pages *p, uint64_t id, uint64_t index)
{
    struct page *page = hf_table_find(&p->table, hash_of(id));

    while (page && (page->version > index || page->until <= index))
        page = hf_table_find_next(&page->link);
    return page;
}

static void leave_table(struct hf_pages *p, struct page *page)
{
    if (page->is_in_table)
        hf_table_remove(&p->table, &page->link);
    page->is_in_table = false;
}

static struct page *evict(struct hf_pages *p)
{
    struct page *page = page_list_first(&p->clean);

    page_leave_clean(p, page);
    leave_table(p, page);
    return page;
}

/* Whether n_more additional pages would exceed the limit, and enough pages are clean to evict one. */
static bool is_full(const struct hf_pages *p, uint64_t n_more)
{
    return (p->n_allocated + n_more) * sizeof(struct page) > p->bytes_max &&
           p->n_clean * sizeof(struct page) > p->memory_max / CLEAN_SHARE;
}

/* Memory is reused, not freed: several threads allocate pages, and each malloc arena would keep its own peak. */
struct page *page_add(struct hf_pages *p, uint64_t id, uint64_t version, enum page_status status)
{
    struct page *page;

    if (p->clean.n != 0 && (!page_list_first(&p->clean)->is_in_table || is_full(p, 1))) {
        page = evict(p);
    } else {
        page = hf_malloc(sizeof *page);
        p->n_allocated++;
    }
    page->version = version;
    page->until = PAGE_CURRENT;
    page->status = status;
    page->is_in_table = true;
    page->has_term = false;
    page->id = id;
    hf_table_add(&p->table, &page->link, hash_of(id));
    return page;
}

struct page *page_add_clean(struct hf_pages *p, uint64_t id, uint64_t version, const uint8_t *bytes)
{
    struct page *page = page_add(p, id, version, PAGE_CLEAN);

    hf_counter_add(p->misses, 1);
    memcpy(page->bytes, bytes, PAGE_BYTES);
    page_enter_clean(p, page);
    return page;
}

void page_discard(struct hf_pages *p, struct page *page)
{
    leave_table(p, page);
    if (page->status != PAGE_FROZEN)
        page_enter_clean(p, page);
}

/* `newest` is the newest snapshot of any file that precedes the replacement of this version, or NULL. Returns the
 * snapshot at which the search for another version of the same file can begin. */
static struct snapshot *keep_for(struct hf_pages *p, struct snapshot *newest, struct page *page)
{
    for (; newest && newest->shown.index >= page->version; newest = HF_LIST_PREV(struct snapshot, newest, in_snapshots))
        if (newest->shown.file == page->id >> 32 || newest->shown.file == PAGE_FILE_CATALOG) {
            page_list_append(&newest->kept, page);
            p->n_kept++;
            return newest;
        }
    page_discard(p, page);
    return newest;
}

/* Returns false if the version must be kept, because the file of a snapshot is not known yet. */
static bool drop_version(struct hf_pages *p, const struct page *page)
{
    HF_LIST_EACH (struct snapshot, snap, &p->snapshots, in_snapshots)
        if (snap->shown.file == PAGE_FILE_CATALOG)
            return false;
    HF_LIST_EACH (struct snapshot, snap, &p->snapshots, in_snapshots)
        if (snap->shown.index >= page->version && snap->shown.file == page->id >> 32)
            page_set_add(&snap->dropped, (uint32_t)page->id);
    return true;
}

void page_retire(struct hf_pages *p, struct page *page, bool was_free)
{
    if (was_free && p->n_kept * sizeof(struct page) >= p->memory_max / PAGES_KEPT_SHARE / 2 && drop_version(p, page))
        page_discard(p, page);
    else
        (void)keep_for(p, HF_LIST_LAST(struct snapshot, &p->snapshots, in_snapshots), page);
}

void pages_trim(struct hf_pages *p)
{
    if (!is_full(p, 0))
        return;
    pthread_mutex_lock(&p->mutex);
    for (; is_full(p, 0); p->n_allocated--)
        hf_free(evict(p));
    pthread_mutex_unlock(&p->mutex);
}

/* ---- snapshots ----------------------------------------------------------------------------------- */

static struct snapshot *oldest_snapshot(const struct hf_pages *p)
{
    return HF_LIST_FIRST(struct snapshot, &p->snapshots, in_snapshots);
}

static void note_oldest_file(struct hf_pages *p)
{
    struct snapshot *oldest = oldest_snapshot(p);

    while (oldest && oldest->shown.file >= PAGE_FILE_CATALOG)
        oldest = HF_LIST_NEXT(struct snapshot, oldest, in_snapshots);
    atomic_store_explicit(&p->oldest_file, oldest ? oldest->shown.file : p->head.file, memory_order_relaxed);
}

/* With file 0, which no named database has, it only updates pinned_index. */
void pages_outdate(struct hf_pages *p, uint32_t file)
{
    uint64_t index = UINT64_MAX;

    HF_LIST_EACH (struct snapshot, snap, &p->snapshots, in_snapshots) {
        if (file != 0 && (snap->shown.file == file || snap->shown.file == PAGE_FILE_CATALOG))
            snap->is_outdated = true;
        if (snap->is_outdated && snap->shown.index < index)
            index = snap->shown.index;
    }
    p->pinned_index = index;
}

/* Passes each kept version to the newest snapshot from `newest` on that sees it. */
static void pass_kept(struct hf_pages *p, struct snapshot *snap, struct snapshot *newest)
{
    struct snapshot *next = newest; /* for the file of `snap`; thousands of snapshots may belong to others */

    p->n_kept -= snap->kept.n;
    for (uint32_t n = snap->kept.n; n != 0; n--) {
        struct page *page = page_list_first(&snap->kept);

        page_list_remove(&snap->kept, page);
        if (page->id >> 32 == snap->shown.file)
            next = keep_for(p, next, page);
        else
            (void)keep_for(p, newest, page);
    }
}

static void end_snapshot(struct hf_pages *p, struct snapshot *snap, int err)
{
    pass_kept(p, snap, HF_LIST_PREV(struct snapshot, snap, in_snapshots));
    snap->err = err;
    hf_list_remove(&p->snapshots, &snap->in_snapshots);
    if (snap->shown.file < p->head.file)
        note_oldest_file(p);
    if (snap->is_outdated)
        pages_outdate(p, 0);
}

void page_retire_dropped(struct hf_pages *p, uint64_t id)
{
    /* A lookup has no set for each file. */
    HF_LIST_EACH_SAFE (struct snapshot, snap, &p->snapshots, in_snapshots) {
        if (snap->shown.file == PAGE_FILE_CATALOG)
            end_snapshot(p, snap, HF_E_LIMIT);
        else if (snap->shown.file == id >> 32)
            page_set_add(&snap->dropped, (uint32_t)id);
    }
}

/* Returns the oldest snapshot of the file for which most versions are kept. */
static struct snapshot *find_victim(const struct hf_pages *p)
{
    struct snapshot *largest = oldest_snapshot(p), *oldest = largest;

    HF_LIST_EACH (struct snapshot, snap, &p->snapshots, in_snapshots)
        if (snap->kept.n > largest->kept.n)
            largest = snap;
    while (oldest->shown.file != largest->shown.file)
        oldest = HF_LIST_NEXT(struct snapshot, oldest, in_snapshots);
    return oldest;
}

void pages_publish(struct hf_pages *p, const struct page_head *head, uint64_t index)
{
    bool is_switched = p->head.file != head->file;

    p->head = *head;
    p->index = index;
    p->published_bytes = p->resized.len;
    if (is_switched)
        note_oldest_file(p);
    while (p->n_kept * sizeof(struct page) > p->memory_max / PAGES_KEPT_SHARE) {
        end_snapshot(p, find_victim(p), HF_E_LIMIT);
        hf_counter_add(p->expired, 1);
    }
}

/* The snapshot must have the upper half of its epoch, and the pages of all databases as other_pages. */
static void show(struct snapshot *snap, uint32_t file, const struct page_run *run)
{
    snap->shown.file = file;
    snap->shown.epoch |= file;
    snap->shown.state = (struct hf_pages_state){run->n, {{run->sum[0], run->sum[1]}}};
    snap->shown.other_pages -= run->n;
}

/* Returns a snapshot of `default`, or with `catalog` one of all files. */
static struct snapshot *begin_snapshot(struct hf_pages *p, struct catalog_head *catalog)
{
    struct snapshot *snap = hf_malloc(sizeof *snap);
    bool is_usable;

    pthread_mutex_lock(&p->mutex);
    is_usable = p->is_usable;
    if (is_usable) {
        *snap = (struct snapshot){.shown = {.index = p->index,
                                            .epoch = (uint64_t)p->n_cleared << 32,
                                            .file = PAGE_FILE_CATALOG,
                                            .options = p->head.catalog.default_options,
                                            .other_pages = p->head.runs[RUN_FILE].n + p->head.catalog.database_pages},
                                  .pages = hf_pages_ref(p),
                                  .n_refs = 1};
        if (catalog)
            *catalog = p->head.catalog;
        else
            show(snap, p->head.file, &p->head.runs[RUN_FILE]);
        hf_list_append(&p->snapshots, &snap->in_snapshots);
    }
    pthread_mutex_unlock(&p->mutex);
    if (is_usable)
        return snap;
    hf_free(snap);
    return NULL;
}

struct hf_pages_snapshot *hf_pages_snapshot(struct hf_pages *p)
{
    return (struct hf_pages_snapshot *)begin_snapshot(p, NULL);
}

struct hf_pages_totals hf_pages_totals(struct hf_pages *p)
{
    struct hf_pages_totals totals;

    pthread_mutex_lock(&p->mutex);
    totals =
        (struct hf_pages_totals){p->head.catalog.n_databases, p->head.catalog.database_pages, p->head.runs[RUN_FILE].n,
                                 p->head.catalog.sum[0], PAGE_FILE_NAMED + p->head.catalog.n_files};
    pthread_mutex_unlock(&p->mutex);
    return totals;
}

struct hf_pages_snapshot *hf_pages_snapshot_ref(struct hf_pages_snapshot *snapshot)
{
    ((struct snapshot *)snapshot)->n_refs++;
    return snapshot;
}

void hf_pages_release(struct hf_pages_snapshot *snapshot)
{
    struct snapshot *snap = (struct snapshot *)snapshot;
    struct hf_pages *p;

    if (!snap || --snap->n_refs != 0)
        return;
    p = snap->pages;
    pthread_mutex_lock(&p->mutex);
    if (snap->err == 0)
        end_snapshot(p, snap, HF_E_CANCELED);
    pthread_mutex_unlock(&p->mutex);
    hf_buf_free(&snap->dropped);
    hf_free(snap);
    hf_pages_unref(p);
}

/* ---- reading ------------------------------------------------------------------------------------- */

bool page_load(struct connection *c, uint64_t id, uint64_t version_max, uint64_t *version, uint8_t *bytes)
{
    sqlite3_stmt *st = c->stmt[STMT_PAGE];
    bool is_valid;

    sqlite3_bind_int64(st, 1, (int64_t)id);
    is_valid = connection_step(c, STMT_PAGE);
    if (is_valid) {
        const void *stored = sqlite3_column_blob(st, 1);

        if (!stored && sqlite3_errcode(c->db) == SQLITE_NOMEM)
            connection_fail(c, SQLITE_NOMEM, "cannot read table pages");
        *version = (uint64_t)sqlite3_column_int64(st, 0);
        is_valid = stored && sqlite3_column_bytes(st, 1) == PAGE_BYTES && *version <= version_max;
        if (is_valid)
            memcpy(bytes, stored, PAGE_BYTES);
        connection_done(c, STMT_PAGE);
    }
    if (!is_valid)
        connection_fail_damaged(c, "a page of the SQL database is missing or invalid");
    return is_valid;
}

static void close_reader(struct page_reader *reader)
{
    connection_close(&reader->c);
    hf_free(reader);
}

static struct page_reader *take_reader(struct hf_pages *p)
{
    struct hf_store_config config = {.path = p->path, .vfs = p->vfs, .page_cache_bytes = READER_CACHE_BYTES};
    struct page_reader *reader;
    struct refusal r;

    pthread_mutex_lock(&p->mutex);
    reader = p->idle;
    if (reader)
        p->idle = reader->next;
    pthread_mutex_unlock(&p->mutex);
    if (reader)
        return reader;
    reader = hf_calloc(1, sizeof *reader);
    reader->c.path = p->path;
    r = (struct refusal){p->path, NULL, true, reader->c.err_text, sizeof reader->c.err_text};
    reader->c.err = reader_open(&r, &reader->c, NULL, &config);
    return reader;
}

/* Copies the page if it is in memory, and then returns 0. HF_E_NOENT means that it is not. */
static int read_memory(struct hf_pages *p, const struct snapshot *snap, uint64_t id, uint8_t *out)
{
    struct page *page = snap->err == 0 ? page_find(p, id, snap->shown.index) : NULL;

    if (!page)
        return snap->err != 0 ? snap->err : page_set_has(&snap->dropped, (uint32_t)id) ? HF_E_LIMIT : HF_E_NOENT;
    memcpy(out, page->bytes, PAGE_BYTES);
    if (page->status == PAGE_CLEAN && page->until == PAGE_CURRENT) {
        page_leave_clean(p, page);
        page_enter_clean(p, page);
    }
    return 0;
}

static void report_damage(struct hf_pages *p, const char *text)
{
    snprintf(p->damage, sizeof p->damage, "%s", text);
    p->is_damaged = true;
}

/* Each page is read in a transaction of its own, because a long one would prevent the WAL from being reset (R38). The
 * page may have been replaced and committed since the lookup in memory. The snapshot's version is then in memory, so
 * the row, or the error about its version, counts only if a second lookup fails too. */
static int read_disk(struct hf_pages *p, const struct snapshot *snap, uint64_t id, uint8_t *out)
{
    struct page_reader *reader = p->closed ? NULL : take_reader(p);
    struct connection *c = reader ? &reader->c : p->closed;
    uint64_t version = 0;
    bool is_loaded = c->err == 0 && page_load(c, id, snap->shown.index, &version, out);
    int err;

    pthread_mutex_lock(&p->mutex);
    err = read_memory(p, snap, id, out);
    if (err == HF_E_NOENT && is_loaded) {
        if (!page_find(p, id, PAGE_CURRENT - 1)) /* the entry in progress may have replaced it */
            page_add_clean(p, id, version, out);
        err = 0;
    } else if (err == HF_E_NOENT) {
        err = c->err == HF_E_CORRUPT || c->err == HF_E_NOMEM ? c->err : HF_E_IO;
    }
    if (err == HF_E_CORRUPT)
        report_damage(p, c->err_text);
    if (reader && is_loaded) {
        reader->next = p->idle;
        p->idle = reader;
    }
    pthread_mutex_unlock(&p->mutex);
    if (reader && !is_loaded)
        close_reader(reader);
    return err;
}

static int read_page(const struct snapshot *snap, uint32_t number, bool may_wait, uint8_t *out)
{
    struct hf_pages *p = snap->pages;
    uint64_t id = page_id(snap->shown.file, number);
    uint32_t former;
    int err;

    pthread_mutex_lock(&p->mutex);
    err = read_memory(p, snap, id, out);
    pthread_mutex_unlock(&p->mutex);
    if (err != HF_E_NOENT)
        return err;
    if (!may_wait)
        return HF_E_AGAIN;
    pthread_rwlock_rdlock(&p->disk);
    former = hf_payer_use(HF_PAYER_NODE); /* the cache outlives the request */
    err = p->path ? read_disk(p, snap, id, out) : HF_E_CANCELED;
    (void)hf_payer_use(former);
    pthread_rwlock_unlock(&p->disk);
    return err;
}

int hf_pages_read(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out)
{
    if (number != 0 && number <= snapshot->state.n_pages)
        return read_page((const struct snapshot *)snapshot, number, true, out);
    memset(out, 0, PAGE_BYTES);
    return 0;
}

int hf_pages_read_cached(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out)
{
    if (number != 0 && number <= snapshot->state.n_pages)
        return read_page((const struct snapshot *)snapshot, number, false, out);
    return hf_pages_read(snapshot, number, out);
}

struct lookup {
    struct snapshot *snap;
    bool may_wait, visits_realms;
    bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info);
    void *data;
};

static int read_catalog(struct catalog *c, uint32_t number, uint8_t *out)
{
    const struct lookup *lookup = c->data;

    return read_page(lookup->snap, number, lookup->may_wait, out);
}

/* Requires the mutex. */
static int error_of(const struct snapshot *snap, const struct catalog *c)
{
    if (snap->err == 0 && c->is_malformed)
        report_damage(snap->pages, "damaged: " CATALOG_MALFORMED);
    return snap->err != 0 ? snap->err : c->err;
}

static bool visit_named(void *data, const struct page_database *db)
{
    const struct lookup *lookup = data;
    struct hf_pages_info info = page_database_info(db);

    if (!lookup->visits_realms && hf_realm_of_database(page_name_slice(&db->name)) != 0)
        return false;
    return db->source.len != 0 || lookup->cb(lookup->data, page_name_slice(&db->name), &info);
}

static int visit_catalog(struct hf_pages *p, struct hf_slice from, struct lookup lookup)
{
    struct catalog c = {.read = read_catalog, .data = &lookup};
    int err;

    lookup.snap = begin_snapshot(p, &c.head);
    if (!lookup.snap)
        return HF_E_CANCELED;
    page_catalog_visit(&c, from, visit_named, &lookup);
    pthread_mutex_lock(&p->mutex);
    err = error_of(lookup.snap, &c);
    pthread_mutex_unlock(&p->mutex);
    hf_pages_release(&lookup.snap->shown);
    return err;
}

int hf_pages_visit_named(struct hf_pages *p, struct hf_slice from,
                         bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info), void *data)
{
    return visit_catalog(p, from, (struct lookup){.may_wait = true, .cb = cb, .data = data});
}

int hf_pages_visit_with_realms(struct hf_pages *p, struct hf_slice from,
                               bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info),
                               void *data)
{
    return visit_catalog(p, from, (struct lookup){.may_wait = true, .visits_realms = true, .cb = cb, .data = data});
}

static int try_open(struct hf_pages *p, struct hf_slice name, bool may_wait, bool may_be_absent,
                    struct hf_pages_snapshot **out)
{
    struct lookup lookup = {.may_wait = may_wait};
    struct catalog c = {.read = read_catalog, .data = &lookup};
    struct snapshot *snap = lookup.snap = begin_snapshot(p, &c.head);
    struct page_database db = {.file = HF_PAGES_NO_FILE};
    bool is_found = snap && page_catalog_get(&c, name, &db) && db.source.len == 0;
    int err;

    if (!snap)
        return HF_E_CANCELED;
    pthread_mutex_lock(&p->mutex);
    err = error_of(snap, &c);
    if (err == 0 && !is_found && !may_be_absent)
        err = HF_E_NOENT;
    if (err == 0) {
        show(snap, db.file, &db.runs[RUN_FILE]);
        if (hf_realm_of_database(name) != 0)
            snap->shown.other_pages = 0;
        snap->shown.max_bytes = db.max_bytes;
        snap->shown.options = db.options;
        pass_kept(p, snap, snap);
        *out = &snap->shown;
    }
    pthread_mutex_unlock(&p->mutex);
    if (err != 0)
        hf_pages_release(&snap->shown);
    return err;
}

static int open_database(struct hf_pages *p, struct hf_slice name, bool may_wait, bool may_be_absent,
                         struct hf_pages_snapshot **out)
{
    int err = HF_E_LIMIT;

    *out = NULL;
    if (hf_pages_is_default(name))
        return (*out = hf_pages_snapshot(p)) != NULL ? 0 : HF_E_CANCELED;
    /* A large change of any database can end the snapshot during the lookup. */
    for (unsigned i = 0; i < LOOKUPS_MAX && err == HF_E_LIMIT; i++)
        err = try_open(p, name, may_wait, may_be_absent, out);
    return err;
}

int hf_pages_open(struct hf_pages *p, struct hf_slice name, bool may_wait, struct hf_pages_snapshot **out)
{
    return open_database(p, name, may_wait, false, out);
}

int hf_pages_open_realm(struct hf_pages *p, uint64_t realm, bool may_wait, struct hf_pages_snapshot **out)
{
    struct hf_realm_database buffer;

    return open_database(p, realm != 0 ? hf_realm_database(realm, &buffer) : hf_slice_str(""), may_wait, true, out);
}

const char *hf_pages_strerror(int err)
{
    if (err == HF_E_LIMIT)
        return "the snapshot is too old: the pages that have changed since it began exceed their share of state-memory";
    if (err == HF_E_CANCELED)
        return "the state of this node was closed or replaced during the read; try again";
    if (err == HF_E_INVALID)
        return "the changed pages are invalid, or repeat the checksum of an earlier version";
    if (err == HF_E_CORRUPT)
        return "the state database is damaged";
    return err == HF_E_NOMEM ? "out of memory" : "cannot read the state database";
}

/* ---- lifetime ------------------------------------------------------------------------------------ */

struct hf_pages *hf_pages_new(void)
{
    struct hf_pages *p = hf_calloc(1, sizeof *p);
    pthread_rwlockattr_t attributes;

    p->n_refs = 1;
    p->pinned_index = UINT64_MAX;
    p->history = page_history_new();
    pthread_mutex_init(&p->mutex, NULL);
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&p->disk, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    return p;
}

struct hf_pages *hf_pages_ref(struct hf_pages *p)
{
    p->n_refs++;
    return p;
}

void hf_pages_unref(struct hf_pages *p)
{
    if (!p || --p->n_refs != 0)
        return;
    HF_ASSERT(p->n_allocated == 0 && !p->path);
    pthread_mutex_destroy(&p->mutex);
    pthread_rwlock_destroy(&p->disk);
    hf_buf_free(&p->resized);
    page_history_free(p->history);
    hf_free(p);
}

void pages_set_database(struct hf_pages *p, const char *path, const char *vfs, struct connection *closed)
{
    pthread_rwlock_wrlock(&p->disk);
    while (p->idle) {
        struct page_reader *reader = p->idle;

        p->idle = reader->next;
        close_reader(reader);
    }
    hf_free(p->path);
    hf_free(p->vfs);
    p->path = path ? hf_strdup(path) : NULL;
    p->vfs = vfs ? hf_strdup(vfs) : NULL;
    p->closed = closed;
    pthread_rwlock_unlock(&p->disk);
}

void pages_clear(struct hf_pages *p)
{
    struct hf_table table;
    struct page_list clean;

    pthread_mutex_lock(&p->mutex);
    p->is_usable = false;
    while (!hf_list_is_empty(&p->snapshots))
        end_snapshot(p, oldest_snapshot(p), HF_E_CANCELED);
    table = p->table;
    clean = p->clean;
    p->table = (struct hf_table){0};
    p->clean = (struct page_list){0};
    p->n_allocated = p->n_clean = 0;
    p->is_damaged = false;
    p->n_cleared++;
    pthread_mutex_unlock(&p->mutex);
    HF_LIST_EACH_SAFE (struct page, page, &clean.pages, in_list) {
        if (page->is_in_table)
            break;
        hf_free(page);
    }
    for (struct page *page = hf_table_first(&table), *next; page; page = next) {
        next = hf_table_next(&table, &page->link);
        if (page->status != PAGE_FROZEN)
            hf_free(page);
    }
    hf_table_free(&table);
    page_history_clear(p->history);
}
