/* page.c: the format of the head, and the writer's work on table `pages`. */
#include "disk/page.h"
#include "disk/writer.h"

#include <stdlib.h>
#include <string.h>

/* A generation deletes this many garbage rows plus the number that it writes, so deletion keeps up (R36). */
#define DELETED_MIN 16384u

/* ---- the head ------------------------------------------------------------------------------------ */

void page_run_write(const struct page_run *run, uint8_t out[PAGE_RUN_BYTES])
{
    hf_store_u32(out, run->n);
    hf_store_u64(out + 4, run->sum[0]);
    hf_store_u64(out + 12, run->sum[1]);
    hf_store_u64(out + 20, run->id);
    hf_store_u64(out + 28, (uint64_t)run->part_ms);
}

struct page_run page_run_read(struct hf_reader *in)
{
    struct page_run run = {.n = hf_read_u32(in)};

    run.sum[0] = hf_read_u64(in);
    run.sum[1] = hf_read_u64(in);
    run.id = hf_read_u64(in);
    run.part_ms = (int64_t)hf_read_u64(in);
    return run;
}

void page_head_write(const struct page_head *h, uint8_t out[PAGE_HEAD_BYTES])
{
    hf_store_u32(out, h->file);
    for (size_t i = 0; i < PAGE_RUNS; i++)
        page_run_write(&h->runs[i], out + 4 + i * PAGE_RUN_BYTES);
}

size_t catalog_head_write(const struct catalog_head *h, uint8_t out[CATALOG_HEAD_BYTES])
{
    hf_store_u32(out, h->n_pages);
    hf_store_u32(out + 4, h->first_free);
    hf_store_u64(out + 8, h->sum[0]);
    hf_store_u64(out + 16, h->sum[1]);
    hf_store_u32(out + 24, h->n_files);
    hf_store_u32(out + 28, h->n_databases);
    hf_store_u32(out + 32, h->n_copies);
    hf_store_u64(out + 36, h->database_pages);
    hf_store_u64(out + 44, (uint64_t)h->due_ms);
    hf_store_u32(out + 52, h->n_lost_triggers);
    hf_store_u32(out + 56, h->default_options);
    return (h->n_lost_triggers | h->default_options) != 0 ? CATALOG_HEAD_BYTES : 52;
}

static struct hf_reader bytes_of(sqlite3_stmt *row)
{
    const void *bytes = sqlite3_column_blob(row, 2);

    return hf_reader(hf_slice(bytes, (size_t)sqlite3_column_bytes(row, 2)));
}

static bool read_head(struct hf_reader in, struct page_head *h)
{
    h->file = hf_read_u32(&in);
    for (size_t i = 0; i < PAGE_RUNS; i++)
        h->runs[i] = page_run_read(&in);
    return hf_reader_done(&in) && h->file < PAGE_FILE_CATALOG - 1;
}

static bool read_catalog_head(struct hf_reader in, struct catalog_head *h)
{
    h->n_pages = hf_read_u32(&in);
    h->first_free = hf_read_u32(&in);
    h->sum[0] = hf_read_u64(&in);
    h->sum[1] = hf_read_u64(&in);
    h->n_files = hf_read_u32(&in);
    h->n_databases = hf_read_u32(&in);
    h->n_copies = hf_read_u32(&in);
    h->database_pages = hf_read_u64(&in);
    h->due_ms = (int64_t)hf_read_u64(&in);
    if (hf_reader_left(&in) != 0) {
        h->n_lost_triggers = hf_read_u32(&in);
        h->default_options = hf_read_u32(&in);
    }
    return hf_reader_done(&in) && h->n_files <= PAGE_FILES_MAX;
}

int page_head_load(const struct refusal *r, struct page_head *out, bool *is_stored)
{
    sqlite3_stmt *st = NULL;
    int64_t has_table = 0;
    int err = 0, rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'pages'", &has_table);

    memset(out, 0, sizeof *out);
    *is_stored = false;
    if (rc == SQLITE_OK && has_table)
        rc = sqlite3_prepare_v2(r->db, "SELECT id, version, bytes FROM main.pages WHERE id IN (0, ?1)", -1, &st, NULL);
    if (st)
        sqlite3_bind_int64(st, 1, (int64_t)page_id(PAGE_FILE_CATALOG, 0));
    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        *is_stored = true;
        if (sqlite3_column_int64(st, 0) == 0 && !read_head(bytes_of(st), out))
            err = disk_refuse(r, HF_E_CORRUPT, "damaged: the first row of table pages is invalid");
        if (sqlite3_column_int64(st, 0) != 0 && !read_catalog_head(bytes_of(st), &out->catalog))
            err = disk_refuse(r, HF_E_CORRUPT, "damaged: the head of the catalog of SQL databases is invalid");
    }
    if (err == 0 && rc != SQLITE_OK && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table pages");
    sqlite3_finalize(st);
    return err;
}

/* ---- garbage ------------------------------------------------------------------------------------- */

/* The bytes of the row are u32 first. A malformed note marks no garbage. */
static struct page_note read_note(sqlite3_stmt *row)
{
    struct hf_reader in = bytes_of(row);
    struct page_note note = {(uint32_t)sqlite3_column_int64(row, 0), hf_read_u32(&in), 0};

    if (hf_reader_done(&in) && note.file - PAGE_FILE_NAMED < PAGE_FILES_MAX)
        note.index = (uint64_t)sqlite3_column_int64(row, 1);
    else
        note.file = PAGE_FILE_NAMED;
    return note;
}

static bool is_noted(struct page_filter *f, uint64_t id, uint64_t version)
{
    for (; f->at < f->notes.len; f->at += sizeof(struct page_note)) {
        struct page_note note;

        memcpy(&note, f->notes.data + f->at, sizeof note);
        if (note.file >= id >> 32)
            return id >= page_id(note.file, note.first) && version <= note.index;
    }
    return false;
}

bool page_is_live(struct page_filter *f, sqlite3_stmt *row)
{
    uint64_t id = (uint64_t)sqlite3_column_int64(row, 0);

    if (id >> 32 == PAGE_FILE_NOTES) {
        struct page_note note = read_note(row);

        hf_buf_put(&f->notes, &note, sizeof note);
        return false;
    }
    if (id >> 32 >= PAGE_FILE_CATALOG)
        return !is_noted(f, id, (uint64_t)sqlite3_column_int64(row, 1));
    for (enum page_run_kind kind = RUN_FILE; kind < PAGE_RUNS; kind++)
        if (id - page_run_start(&f->head, kind) < f->head.runs[kind].n)
            return true;
    return id == 0;
}

/* ---- writing ------------------------------------------------------------------------------------- */

static int compare_pages(const void *a, const void *b)
{
    uint64_t x = (*(struct page *const *)a)->id, y = (*(struct page *const *)b)->id;

    return x < y ? -1 : x > y;
}

void writer_begin_pages(struct hf_writer *w)
{
    struct page_generation *g = &w->gen.pages;

    g->n_written = 0;
    if (g->n > 1)
        qsort(g->at, g->n, sizeof(struct page *), compare_pages);
}

/* Deletes at most n_max rows with from <= id < to and a version up to version_max, and returns their number. */
static uint64_t delete_older(struct hf_writer *w, uint64_t from, uint64_t to, uint64_t version_max, uint64_t n_max)
{
    sqlite3_stmt *st = connection_stmt(&w->c, STMT_PAGES_DELETE);

    if (!st)
        return 0;
    sqlite3_bind_int64(st, 1, (int64_t)from);
    sqlite3_bind_int64(st, 2, (int64_t)to);
    sqlite3_bind_int64(st, 3, (int64_t)n_max);
    sqlite3_bind_int64(st, 4, (int64_t)version_max);
    connection_step(&w->c, STMT_PAGES_DELETE);
    return w->c.err == 0 ? (uint64_t)sqlite3_changes64(w->c.db) : 0;
}

static uint64_t delete_between(struct hf_writer *w, uint64_t from, uint64_t to, uint64_t n_max)
{
    return delete_older(w, from, to, INT64_MAX, n_max);
}

/* Finds the first note from *id on, and sets *id to its row. */
static bool next_note(struct hf_writer *w, uint64_t *id, struct page_note *note)
{
    sqlite3_stmt *st = connection_stmt(&w->c, STMT_PAGE_NEXT);

    if (!st)
        return false;
    sqlite3_bind_int64(st, 1, (int64_t)*id);
    sqlite3_bind_int64(st, 2, (int64_t)page_id(PAGE_FILE_NAMED, 0));
    if (!connection_step(&w->c, STMT_PAGE_NEXT))
        return false;
    *id = (uint64_t)sqlite3_column_int64(st, 0);
    *note = read_note(st);
    connection_done(&w->c, STMT_PAGE_NEXT);
    return true;
}

/* Returns what is left of n_left. */
static uint64_t delete_noted(struct hf_writer *w, uint64_t n_left)
{
    struct page_note note;

    w->pinned_note_index = 0;
    for (uint64_t id = page_id(PAGE_FILE_NOTES, 0); n_left != 0 && next_note(w, &id, &note); id++) {
        if (note.index <= w->gen.pages.pinned_index) {
            n_left -= delete_older(w, page_id(note.file, note.first), page_id(note.file + 1, 0), note.index, n_left);
            n_left -= delete_between(w, id, id + 1, n_left);
        } else if (w->pinned_note_index == 0 || note.index < w->pinned_note_index) {
            w->pinned_note_index = note.index;
        }
    }
    return n_left;
}

/* The head is written in the same transaction, so no crash restores a state that needs these rows. */
static void delete_garbage(struct hf_writer *w)
{
    const struct page_generation *g = &w->gen.pages;
    const struct page_head *h = &g->head;
    uint64_t new_file = page_run_start(h, RUN_NEW_FILE), n_left = (uint64_t)DELETED_MIN + g->n;

    n_left -= delete_between(w, 1, page_id(g->oldest_file, 0), n_left);
    n_left -= delete_between(w, page_run_start(h, RUN_TAIL) + h->runs[RUN_TAIL].n, new_file, n_left);
    n_left -= delete_between(w, new_file + h->runs[RUN_NEW_FILE].n, page_id(PAGE_FILE_CATALOG, 0), n_left);
    w->has_page_garbage = delete_noted(w, n_left) == 0;
}

bool writer_put_pages(struct hf_writer *w, uint64_t n_max)
{
    struct page_generation *g = &w->gen.pages;
    sqlite3_stmt *st = w->c.stmt[STMT_PAGE_PUT];

    for (uint64_t n = n_max / PAGE_ROWS + 1; n != 0 && g->n_written < g->n && w->c.err == 0; n--) {
        const struct page *p = g->at[g->n_written++];

        sqlite3_bind_int64(st, 1, (int64_t)p->id);
        sqlite3_bind_int64(st, 2, (int64_t)p->version);
        bind_slice(st, 3, hf_slice(p->bytes, sizeof p->bytes));
        connection_step(&w->c, STMT_PAGE_PUT);
        hf_counter_add(w->stats.rows_written, 1);
    }
    if (g->n_written < g->n)
        return false;
    if (g->has_garbage)
        delete_garbage(w);
    return true;
}
