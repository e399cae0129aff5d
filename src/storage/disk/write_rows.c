/* write_rows.c: writes the keys and tree nodes of a generation, in the transaction that writer.c has begun. */
#include "disk/writer.h"

#define BULK_ROWS_MAX 256u
#define TOUCH_ROWS    512u  /* these change far fewer pages than SQLite's cache holds */
#define TOUCH_PAGES   8192u /* fewer than the pages below any page two levels above the leaves */
#define TOUCH_REACH   24u   /* this many times TOUCH_PAGES exceeds the pages below two such pages */

static int64_t first_rowid(const struct hf_writer *w, const struct row *r)
{
    unsigned database = hash_database(r->hash);

    return rowid_at(database, hash_group(r->hash, group_bits_in(w->group_bits, database)), 0);
}

/* Returns the greatest rowid in this range that the table has, or 0. */
static int64_t find_last_rowid(struct hf_writer *w, int64_t first, int64_t last)
{
    sqlite3_stmt *st = w->c.stmt[STMT_LAST_ROWID];
    int64_t rowid = 0;

    sqlite3_bind_int64(st, 1, first);
    sqlite3_bind_int64(st, 2, last);
    if (connection_step(&w->c, STMT_LAST_ROWID)) {
        rowid = sqlite3_column_int64(st, 0);
        connection_done(&w->c, STMT_LAST_ROWID);
    }
    return rowid;
}

/* Returns a free rowid at a scan position whose first rowid, `taken`, is used by another key. */
static int64_t find_free_rowid(struct hf_writer *w, int64_t taken)
{
    int64_t first = taken + 1, last = taken | STORE_ORDINAL_MAX, rowid = find_last_rowid(w, first, last);
    sqlite3_stmt *st;

    if (rowid == 0)
        return first;
    if (rowid < last)
        return rowid + 1;
    /* The last rowid of the range is in use, so search for a gap that deleted keys have left. */
    st = connection_stmt(&w->c, STMT_ROWIDS);
    if (!st)
        return 0;
    sqlite3_bind_int64(st, 1, first);
    sqlite3_bind_int64(st, 2, last);
    for (rowid = first; connection_step(&w->c, STMT_ROWIDS); rowid++) {
        if (sqlite3_column_int64(st, 0) != rowid)
            break;
        if (rowid == last) {
            connection_fail(&w->c, SQLITE_FULL, "a million keys share one scan position");
            return 0;
        }
    }
    connection_done(&w->c, STMT_ROWIDS);
    return rowid;
}

/* Whether a new key may have the first rowid of its position. The table shows neither what the runs have, nor the
 * preceding rows of this generation, which are sorted by 32 bits of their hashes. */
static bool is_first_rowid_free(struct hf_writer *w, const struct row *r, int64_t first)
{
    const struct row_ref *rows = w->gen.rows.at;
    unsigned bits = w->group_bits < 32 ? w->group_bits : 32;

    for (uint32_t i = w->next; i-- > 0 && hash_group(rows[i].hash, bits) == hash_group(r->hash, bits);)
        if (rows[i].row->rowid == first && !rows[i].row->is_node)
            return false;
    return runs_find(w->gen.runs.before, first) == 0 && find_last_rowid(w, first, first) == 0;
}

/* which: STMT_INSERT, STMT_PUT or STMT_UPDATE. */
static void put_row(struct hf_writer *w, enum stmt which, const struct row *r)
{
    sqlite3_stmt *st = w->c.stmt[which];

    sqlite3_bind_int64(st, 1, r->rowid);
    if (which != STMT_UPDATE)
        bind_slice(st, 2, row_key(r));
    sqlite3_bind_int(st, 3, r->canon[20]);
    sqlite3_bind_int64(st, 4, (int64_t)row_version(r));
    sqlite3_bind_int64(st, 5, row_expires(r));
    bind_slice(st, 6, row_value(r));
    connection_step(&w->c, which);
}

static void change_due(struct hf_writer *w, enum stmt which, int64_t due_at, const struct row *r)
{
    sqlite3_stmt *st = connection_stmt(&w->c, which);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, due_at);
    bind_slice(st, 2, row_key(r));
    sqlite3_bind_int64(st, 3, hash_database(r->hash));
    connection_step(&w->c, which);
}

/* Updates table `due` for a row. */
static void write_due(struct hf_writer *w, const struct row *r)
{
    int64_t due = row_due(r);

    if (r->due_at == due)
        return;
    if (r->due_at != 0)
        change_due(w, STMT_DUE_DELETE, r->due_at, r);
    if (due != 0)
        change_due(w, STMT_DUE_PUT, due, r);
}

static void write_node(struct hf_writer *w, const struct row *r, struct hf_slice bytes)
{
    enum stmt which = r->present ? STMT_NODE_PUT : STMT_NODE_DELETE;
    sqlite3_stmt *st = connection_stmt(&w->c, which);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, r->rowid);
    if (r->present)
        bind_slice(st, 2, bytes);
    connection_step(&w->c, which);
}

static void write_patch(struct hf_writer *w, const struct row *r)
{
    sqlite3_stmt *st = r->present ? connection_stmt(&w->c, STMT_NODE_GET) : NULL;
    bool is_right;

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, r->rowid);
    is_right = connection_step(&w->c, STMT_NODE_GET) &&
               patch_apply(r, hf_slice(sqlite3_column_blob(st, 0), (size_t)sqlite3_column_bytes(st, 0)),
                           w->gen.key_seed, &w->leaf);
    connection_done(&w->c, STMT_NODE_GET);
    if (is_right)
        write_node(w, r, hf_buf_slice(&w->leaf));
    else
        connection_fail_damaged(&w->c, "a node of a collection does not match its pending change");
}

/* Returns 0 if the key is not in the database. */
static int64_t find_rowid(struct hf_writer *w, const struct row *r)
{
    sqlite3_stmt *st = w->c.stmt[STMT_FIND];
    int64_t first = first_rowid(w, r), rowid = 0;
    struct run_row in_run;

    if (runs_get(w->gen.runs.before, &w->c, STMT_BLOCK_GET, &first, row_key(r), &in_run)) {
        connection_done(&w->c, STMT_BLOCK_GET);
        return first;
    }
    sqlite3_bind_int64(st, 1, first);
    sqlite3_bind_int64(st, 2, first | STORE_ORDINAL_MAX);
    bind_slice(st, 3, row_key(r));
    if (connection_step(&w->c, STMT_FIND)) {
        rowid = sqlite3_column_int64(st, 0);
        connection_done(&w->c, STMT_FIND);
    }
    return rowid;
}

/* Whether the stored row is small, and has no index entry before or after the change. Most rows never expire, and not
 * updating expires_at saves SQLite the maintenance of two indexes, which is half of the work. */
static bool has_new_content_only(const struct row *r)
{
    return r->present && r->rowid != 0 && r->rowid != ROWID_UNKNOWN && !r->needs_table && row_expires(r) == 0 &&
           r->indexed_at == 0 && !r->is_node && r->due_at == row_due(r);
}

static void replace_content(struct hf_writer *w, const struct row *r)
{
    sqlite3_stmt *st = connection_stmt(&w->c, STMT_REPLACE);

    if (!st)
        return;
    sqlite3_bind_int64(st, 1, r->rowid);
    sqlite3_bind_int(st, 2, r->canon[20]);
    sqlite3_bind_int64(st, 3, (int64_t)row_version(r));
    bind_slice(st, 4, row_value(r));
    connection_step(&w->c, STMT_REPLACE);
}

/* The value is too long for a sorted run, so the table has it. */
static void change_expiry(struct hf_writer *w, const struct row *r)
{
    sqlite3_stmt *st = w->c.stmt[STMT_EXPIRY];

    sqlite3_bind_int64(st, 1, r->rowid);
    sqlite3_bind_int64(st, 2, (int64_t)row_version(r));
    sqlite3_bind_int64(st, 3, row_expires(r));
    connection_step(&w->c, STMT_EXPIRY);
    if (w->c.err == 0 && sqlite3_changes(w->c.db) != 1)
        connection_fail_damaged(&w->c, "a key whose expiry has changed is missing");
}

static void insert_new(struct hf_writer *w, struct row *r)
{
    int64_t first = first_rowid(w, r);

    if (w->gen.runs.n_rows != 0 || w->gen.runs.before->n_runs != 0) {
        w->gen.runs.n_new++;
        r->rowid = is_first_rowid_free(w, r, first) ? first : find_free_rowid(w, first);
        if (!writer_concerns_runs(w, r) || !writer_offer_row(w, r))
            put_row(w, STMT_PUT, r);
        return;
    }
    r->rowid = first;
    put_row(w, STMT_INSERT, r);
    if (w->c.err == 0 && sqlite3_changes(w->c.db) == 0) {
        r->rowid = find_free_rowid(w, first);
        put_row(w, STMT_INSERT, r);
    }
}

static void change_stored(struct hf_writer *w, struct row *r)
{
    bool concerns_runs = writer_concerns_runs(w, r);

    if (concerns_runs && writer_offer_row(w, r))
        return;
    if (!r->present) {
        sqlite3_bind_int64(w->c.stmt[STMT_DELETE], 1, r->rowid);
        connection_step(&w->c, STMT_DELETE);
    } else if (concerns_runs) { /* the table may not have the row yet */
        put_row(w, STMT_PUT, r);
    } else if (has_new_content_only(r)) {
        replace_content(w, r);
    } else {
        put_row(w, STMT_UPDATE, r);
    }
}

static void write_row(struct hf_writer *w, struct row *r)
{
    hf_counter_add(w->stats.rows_written, 1);
    if (row_is_patch(r)) {
        write_patch(w, r);
        return;
    }
    if (r->is_node) {
        write_node(w, r, row_value(r));
        return;
    }
    write_due(w, r);
    if (w->gen.indexes.is_detached)
        writer_note_expiry(w, r);
    if (r->rowid == ROWID_UNKNOWN || w->is_retry)
        r->rowid = find_rowid(w, r);
    if (r->form == ROW_BARE)
        change_expiry(w, r);
    else if (r->rowid != 0)
        change_stored(w, r);
    else if (r->present)
        insert_new(w, r);
}

/* A page that changes again after it has left SQLite's cache is overwritten in the WAL. The commit then recomputes the
 * checksums of all later frames, and nearly the whole generation is written twice. Rows are written in order, so only
 * the top of a large B-tree changes twice, when pages are rebalanced. Lookups around this row keep those pages
 * cached. */
static void touch_top_of_tree(struct hf_writer *w, const struct row *r)
{
    uint64_t n_places = w->database_pages / TOUCH_PAGES + 1, span = UINT64_MAX / n_places, here = r->hash / span;
    unsigned database = hash_database(r->hash);

    if (n_places == 1 || r->is_node || w->gen.rows.n - w->gen.runs.n_rows < TOUCH_ROWS)
        return;
    for (uint64_t i = here > TOUCH_REACH ? here - TOUCH_REACH : 0; i <= here + TOUCH_REACH && i <= n_places; i++) {
        int64_t rowid = rowid_at(database, hash_group(i * span, group_bits_in(w->group_bits, database)), 0);

        find_last_rowid(w, rowid, rowid);
    }
}

/* STMT_BULK is used only if the generation has at least one row for each page of the database. */
void writer_put_rows(struct hf_writer *w, uint64_t n_max)
{
    const struct row_vec *rows = &w->gen.rows;
    uint32_t bulk_max = rows->n >= w->database_pages && !w->is_retry ? BULK_ROWS_MAX : 0;
    uint64_t started = disk_now_us();

    while (w->next < rows->n && n_max != 0 && w->c.err == 0) {
        if (w->next >= w->next_touch) {
            touch_top_of_tree(w, rows->at[w->next].row);
            w->next_touch = w->next + TOUCH_ROWS;
            w->n_writes++; /* shows progress even with little processor time, as during a long script */
            writer_note_progress(w);
        }
        for (w->bulk_end = w->next; w->bulk_end < rows->n && w->bulk_end - w->next < bulk_max && n_max != 0;
             w->bulk_end++) {
            row_vec_prefetch(rows, w->bulk_end);
            if (!has_new_content_only(rows->at[w->bulk_end].row) || writer_concerns_runs(w, rows->at[w->bulk_end].row))
                break;
            n_max--;
        }
        if (w->bulk_end > w->next) {
            connection_step(&w->c, STMT_BULK);
            hf_counter_add(w->stats.rows_written, w->bulk_end - w->next);
            w->next = w->bulk_end;
            continue;
        }
        row_vec_prefetch(rows, w->next);
        write_row(w, rows->at[w->next++].row);
        n_max--;
    }
    hf_histogram_record(w->stats.writeback_us, disk_now_us() - started);
}
