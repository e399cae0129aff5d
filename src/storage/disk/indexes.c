/* indexes.c: see indexes.h.
 *
 * An index has the format of a table WITHOUT ROWID, as in rewrite_copy.c. The transaction declares the indexes as such
 * tables, makes its connection reload the schema, and restores the declarations at once. No other connection and no
 * crash can therefore observe them (R760). */
#include "disk/writer.h"

#include "base/crashpoint.h"
#include "base/mem.h"

#include <stdlib.h>

#define SORTED_MAX 262144u /* changes that one step compares */

#define SQL_BOTH           " WHERE name IN ('keys_by_expiry', 'keys_by_lease');"
#define SQL_RELOAD         "PRAGMA writable_schema = RESET;"
#define SQL_CHECK_DETACHED "SELECT 1 FROM keys_by_expiry WHERE 0;"

/* The comment preserves the original declaration. */
static const char detach_sql[] =
    "PRAGMA writable_schema = ON;"
    "UPDATE sqlite_schema SET type = 'table', tbl_name = name, sql = 'CREATE TABLE ' || name || "
    "' (expires_at, key, slot, PRIMARY KEY (expires_at, key, slot)) WITHOUT ROWID /*' || sql" SQL_BOTH SQL_RELOAD;
static const char restore_sql[] =
    "PRAGMA writable_schema = ON;"
    "UPDATE sqlite_schema SET type = 'index', tbl_name = 'keys', sql = substr(sql, instr(sql, '/*') + 2)" SQL_BOTH
    "PRAGMA writable_schema = OFF";

void index_generation_free(struct index_generation *g)
{
    for (unsigned i = 0; i < INDEXES; i++)
        hf_free(g->of[i].refs.at);
}

/* ---- the schema ---------------------------------------------------------------------------------- */

static void check(struct hf_writer *w, int rc)
{
    if (rc != SQLITE_OK)
        connection_fail(&w->c, rc, "cannot change the indexes of table keys");
}

static void execute(struct hf_writer *w, const char *sql)
{
    if (w->c.err == 0)
        check(w, sqlite3_exec(w->c.db, sql, NULL, NULL, NULL));
}

void writer_detach_indexes(struct hf_writer *w)
{
    index_generation_free(&w->gen.indexes); /* of an earlier attempt */
    w->gen.indexes = (struct index_generation){.is_detached = true};
    execute(w, detach_sql);
    execute(w, SQL_CHECK_DETACHED);
    execute(w, restore_sql);
    if (w->c.err == 0 && !w->c.stmt[STMT_WRITE_N])
        check(w, connection_prepare(&w->c, STMT_WRITE_N, STMT_N));
}

void writer_attach_indexes(struct hf_writer *w)
{
    if (!w->gen.indexes.is_detached)
        return;
    w->gen.indexes.is_detached = false;
    execute(w, SQL_CHECK_DETACHED);
    check(w, sqlite3_exec(w->c.db, SQL_RELOAD, NULL, NULL, NULL));
}

/* ---- FLUSHALL ------------------------------------------------------------------------------------ */

static enum stmt stmt_of(enum stmt first, unsigned index)
{
    return (enum stmt)(first + index);
}

/* Like clear_keys in writer.c. */
static void clear_index(struct hf_writer *w, unsigned index, uint64_t bytes_max)
{
    enum stmt select = stmt_of(STMT_INDEX_REALMS, index);
    sqlite3_stmt *st = w->c.stmt[select];
    struct hf_buf kept = {0};

    while (kept.len <= bytes_max && connection_step(&w->c, select))
        steps_put(&kept, stmt_of(STMT_INDEX_PUT, index), "ibi", (int64_t)sqlite3_column_int64(st, 0),
                  column_slice(st, 1), (int64_t)sqlite3_column_int64(st, 2));
    connection_done(&w->c, select);
    if (kept.len <= bytes_max) {
        connection_step(&w->c, stmt_of(STMT_INDEX_CLEAR, index));
        steps_run(&w->c, &kept);
    } else {
        connection_step(&w->c, stmt_of(STMT_INDEX_CLEAR_ROOT, index));
    }
    hf_buf_free(&kept);
}

void writer_clear_indexes(struct hf_writer *w, uint64_t bytes_max)
{
    for (unsigned i = 0; i < INDEXES; i++)
        clear_index(w, i, bytes_max);
}

/* ---- the order of changes -------------------------------------------------------------------------- */

/* All values of one index have the same sign, so the other 63 bits determine their order. */
static void add_change(struct index_generation *g, struct row *r, int64_t expires, bool is_insertion)
{
    struct row_vec *v = &g->of[expires > 0 ? INDEX_BY_EXPIRY : INDEX_BY_LEASE].refs;

    if (expires == 0)
        return;
    if (v->n == v->cap) {
        v->cap = 2 * v->cap + 64;
        v->at = hf_realloc(v->at, v->cap * sizeof v->at[0]);
    }
    v->at[v->n++] = (struct row_ref){.hash = (uint64_t)expires << 1 | is_insertion, .row = r};
    g->n_changes++;
    g->n_pending++;
}

void writer_note_expiry(struct hf_writer *w, struct row *r)
{
    if (r->indexed_at == row_indexed_at(r))
        return;
    add_change(&w->gen.indexes, r, r->indexed_at, false);
    add_change(&w->gen.indexes, r, row_indexed_at(r), true);
}

/* Scales the values, because sort_refs compares only their upper 32 bits. */
static void sort_roughly(struct row_vec *v)
{
    uint64_t least = UINT64_MAX, most = 0;
    int shift;

    for (uint32_t i = 0; i < v->n; i++) {
        least = hf_min_u64(least, v->at[i].hash >> 1);
        most = v->at[i].hash >> 1 > most ? v->at[i].hash >> 1 : most;
    }
    shift = __builtin_clzll((most - least) | 1);
    for (uint32_t i = 0; i < v->n; i++)
        v->at[i].hash = ((v->at[i].hash >> 1) - least) << shift | (v->at[i].hash & 1);
    sort_refs(v->at, v->n);
}

static int compare_changes(const void *a, const void *b)
{
    const struct row_ref *x = a, *y = b;

    if (x->hash >> 1 != y->hash >> 1)
        return x->hash < y->hash ? -1 : 1;
    return hf_slice_cmp(row_key(x->row), row_key(y->row));
}

/* Sorts the next changes that sort_roughly has not distinguished. The order affects only the speed. */
static void sort_next(struct index_changes *c)
{
    struct row_ref *first = c->refs.at + c->n_sorted;
    uint32_t n = 0;

    if (c->n_sorted == 0)
        sort_roughly(&c->refs);
    for (; c->n_sorted < c->refs.n && n < SORTED_MAX && first[n].hash >> 32 == first->hash >> 32; n++)
        row_vec_prefetch(&c->refs, c->n_sorted++);
    qsort(first, n, sizeof *first, compare_changes);
}

/* ---- writing ------------------------------------------------------------------------------------- */

static void put_change(struct hf_writer *w, unsigned index, const struct row_ref *change)
{
    bool is_insertion = (change->hash & 1) != 0;
    enum stmt which = stmt_of(is_insertion ? STMT_INDEX_PUT : STMT_INDEX_DELETE, index);
    const struct row *r = change->row;

    sqlite3_bind_int64(w->c.stmt[which], 1, is_insertion ? row_expires(r) : r->indexed_at);
    bind_slice(w->c.stmt[which], 2, row_key(r));
    sqlite3_bind_int64(w->c.stmt[which], 3, r->rowid);
    connection_step(&w->c, which);
    if (w->c.err == 0 && sqlite3_changes(w->c.db) != 1)
        connection_fail_damaged(&w->c, "table keys and its indexes keys_by_expiry and keys_by_lease differ");
}

bool writer_put_indexes(struct hf_writer *w, uint64_t n_max)
{
    struct index_generation *g = &w->gen.indexes;

    for (unsigned i = 0; i < INDEXES; i++) {
        struct index_changes *c = &g->of[i];

        for (; c->n_written < c->refs.n && n_max != 0 && w->c.err == 0; n_max--, g->n_pending--) {
            if (c->n_written == c->n_sorted)
                sort_next(c);
            put_change(w, i, &c->refs.at[c->n_written++]);
        }
    }
    hf_crash_point("indexes-writing");
    return g->n_pending == 0;
}
