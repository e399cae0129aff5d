/* run_view.c: the virtual table RUN_VIEW, which has the columns of table `keys` and its rows with the sorted runs
 * applied. It merges the table and the index in rowid order, and reads a block only when a column requires it. */
#include "disk/runs.h"

#include "base/mem.h"

enum column { COLUMN_ROWID, COLUMN_KEY, COLUMN_TYPE, COLUMN_VERSION, COLUMN_EXPIRES, COLUMN_VALUE };
enum { PLAN_VALUE = 1, PLAN_FIRST = 2, PLAN_LAST = 4 };

struct view {
    sqlite3_vtab base; /* must be first */
    sqlite3 *db;
    const struct run_index *index;
    struct cursor *spare; /* keeps its statements prepared */
};

struct cursor {
    sqlite3_vtab_cursor base; /* must be first */
    sqlite3_stmt *selects[2]; /* without and with PLAN_VALUE */
    sqlite3_stmt *table;      /* one of them, at the next row of the table; NULL = none is left */
    sqlite3_stmt *blocks;
    int64_t last, table_rowid, run_rowid;
    uint64_t block; /* of run_rowid; 0 = none is left */
    bool has_row;
    struct run_row row;
};

static struct view *view_of(const struct cursor *c)
{
    return (struct view *)(void *)c->base.pVtab;
}

/* ---- the table ----------------------------------------------------------------------------------- */

static int connect_view(sqlite3 *db, void *index, int argc, const char *const *argv, sqlite3_vtab **out, char **why)
{
    struct view *v;
    int rc = sqlite3_declare_vtab(db, "CREATE TABLE x (slot, key, type, version, expires_at, value)");

    (void)argc;
    (void)argv;
    (void)why;
    if (rc != SQLITE_OK)
        return rc;
    v = hf_malloc(sizeof *v);
    *v = (struct view){.db = db, .index = index};
    *out = &v->base;
    return SQLITE_OK;
}

static void free_cursor(struct cursor *c)
{
    if (!c)
        return;
    sqlite3_finalize(c->selects[0]);
    sqlite3_finalize(c->selects[1]);
    sqlite3_finalize(c->blocks);
    hf_free(c);
}

static int disconnect_view(sqlite3_vtab *v)
{
    free_cursor(((struct view *)(void *)v)->spare);
    hf_free(v);
    return SQLITE_OK;
}

static bool use_bound(sqlite3_index_info *info, int inclusive, int exclusive, int argument)
{
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];

        if (c->usable && c->iColumn == COLUMN_ROWID && (c->op == inclusive || c->op == exclusive)) {
            info->aConstraintUsage[i].argvIndex = argument;
            return true;
        }
    }
    return false;
}

/* The cursor treats all bounds as inclusive, and SQLite tests them again. */
static int choose_plan(sqlite3_vtab *v, sqlite3_index_info *info)
{
    bool has_first = use_bound(info, SQLITE_INDEX_CONSTRAINT_GE, SQLITE_INDEX_CONSTRAINT_GT, 1);
    bool has_last = use_bound(info, SQLITE_INDEX_CONSTRAINT_LE, SQLITE_INDEX_CONSTRAINT_LT, has_first ? 2 : 1);

    (void)v;
    info->idxNum = (has_first ? PLAN_FIRST : 0) | (has_last ? PLAN_LAST : 0) |
                   (info->colUsed >> COLUMN_VALUE & 1 ? PLAN_VALUE : 0);
    info->orderByConsumed = info->nOrderBy == 1 && info->aOrderBy[0].iColumn == COLUMN_ROWID && !info->aOrderBy[0].desc;
    return SQLITE_OK;
}

/* ---- cursors ------------------------------------------------------------------------------------- */

static int open_cursor(sqlite3_vtab *base, sqlite3_vtab_cursor **out)
{
    struct view *v = (struct view *)(void *)base;
    struct cursor *c = v->spare ? v->spare : hf_calloc(1, sizeof *c);

    v->spare = NULL;
    *out = &c->base;
    return SQLITE_OK;
}

static int close_cursor(sqlite3_vtab_cursor *base)
{
    struct cursor *c = (struct cursor *)(void *)base;

    sqlite3_reset(c->table);
    sqlite3_reset(c->blocks);
    free_cursor(view_of(c)->spare);
    view_of(c)->spare = c;
    return SQLITE_OK;
}

static int prepare(const struct cursor *c, const char *sql, sqlite3_stmt **st)
{
    return *st ? SQLITE_OK : sqlite3_prepare_v3(view_of(c)->db, sql, -1, SQLITE_PREPARE_PERSISTENT, st, NULL);
}

static bool is_in_run(const struct cursor *c)
{
    return c->block != 0 && (!c->table || c->run_rowid <= c->table_rowid);
}

static int step_table(struct cursor *c)
{
    int rc = sqlite3_step(c->table);

    if (rc == SQLITE_ROW) {
        c->table_rowid = sqlite3_column_int64(c->table, COLUMN_ROWID);
        return SQLITE_OK;
    }
    sqlite3_reset(c->table);
    c->table = NULL;
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static void seek_run(struct cursor *c, int64_t first)
{
    c->run_rowid = first;
    c->block = runs_next(view_of(c)->index, &c->run_rowid, c->last);
    c->has_row = false;
}

static int next_row(sqlite3_vtab_cursor *base)
{
    struct cursor *c = (struct cursor *)(void *)base;
    bool is_in_table = c->table && (c->block == 0 || c->table_rowid <= c->run_rowid);

    if (is_in_run(c))
        seek_run(c, c->run_rowid + 1);
    return is_in_table ? step_table(c) : SQLITE_OK;
}

static int64_t bound_of(sqlite3_value *v, int64_t otherwise)
{
    return v && sqlite3_value_type(v) == SQLITE_INTEGER ? sqlite3_value_int64(v) : otherwise;
}

static int first_row(sqlite3_vtab_cursor *base, int plan, const char *name, int argc, sqlite3_value **argv)
{
    static const char *const sql[] = {
        "SELECT slot, key, type, version, expires_at FROM main.keys WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot",
        "SELECT slot, key, type, version, expires_at, value FROM main.keys WHERE slot BETWEEN ?1 AND ?2 ORDER BY slot"};
    struct cursor *c = (struct cursor *)(void *)base;
    int64_t first = bound_of(plan & PLAN_FIRST ? argv[0] : NULL, INT64_MIN);
    int rc = prepare(c, sql[plan & PLAN_VALUE], &c->selects[plan & PLAN_VALUE]);

    (void)name;
    if (rc != SQLITE_OK)
        return rc;
    sqlite3_reset(c->table);
    c->table = c->selects[plan & PLAN_VALUE];
    c->last = bound_of(plan & PLAN_LAST ? argv[argc - 1] : NULL, INT64_MAX);
    sqlite3_bind_int64(c->table, 1, first);
    sqlite3_bind_int64(c->table, 2, c->last);
    seek_run(c, first);
    return step_table(c);
}

static int is_at_end(sqlite3_vtab_cursor *base)
{
    const struct cursor *c = (struct cursor *)(void *)base;

    return !c->table && c->block == 0;
}

static int64_t rowid_of(const struct cursor *c)
{
    return is_in_run(c) ? c->run_rowid : c->table_rowid;
}

static int get_rowid(sqlite3_vtab_cursor *base, sqlite3_int64 *out)
{
    *out = rowid_of((struct cursor *)(void *)base);
    return SQLITE_OK;
}

static int read_row(struct cursor *c)
{
    int rc = prepare(c, SQL_RUN_BLOCK, &c->blocks);

    sqlite3_reset(c->blocks);
    if (rc == SQLITE_OK)
        rc = run_row_read(c->blocks, c->block, c->run_rowid, &c->row);
    c->has_row = rc == SQLITE_OK;
    return rc;
}

static int get_run_column(struct cursor *c, sqlite3_context *out, enum column which)
{
    int rc = c->has_row ? SQLITE_OK : read_row(c);
    struct hf_slice bytes = which == COLUMN_KEY ? c->row.key : c->row.value;

    if (rc != SQLITE_OK)
        return rc;
    if (which == COLUMN_KEY || which == COLUMN_VALUE)
        sqlite3_result_blob64(out, bytes.ptr, bytes.len, SQLITE_TRANSIENT);
    else if (which == COLUMN_VERSION)
        sqlite3_result_int64(out, (int64_t)c->row.version);
    else
        sqlite3_result_int64(out, which == COLUMN_TYPE ? c->row.type : c->row.expires);
    return SQLITE_OK;
}

static int get_column(sqlite3_vtab_cursor *base, sqlite3_context *out, int which)
{
    struct cursor *c = (struct cursor *)(void *)base;

    if (which == COLUMN_ROWID)
        sqlite3_result_int64(out, rowid_of(c));
    else if (is_in_run(c))
        return get_run_column(c, out, (enum column)which);
    else
        sqlite3_result_value(out, sqlite3_column_value(c->table, which));
    return SQLITE_OK;
}

/* ---- connections --------------------------------------------------------------------------------- */

static const sqlite3_module module = {.xConnect = connect_view,
                                      .xDisconnect = disconnect_view,
                                      .xBestIndex = choose_plan,
                                      .xOpen = open_cursor,
                                      .xClose = close_cursor,
                                      .xFilter = first_row,
                                      .xNext = next_row,
                                      .xEof = is_at_end,
                                      .xColumn = get_column,
                                      .xRowid = get_rowid};

int run_view_register(sqlite3 *db, struct run_index *x)
{
    return sqlite3_create_module(db, RUN_VIEW_NAME, &module, x);
}

static void free_index(void *index)
{
    runs_free(index);
    hf_free(index);
}

int run_view_open(const struct refusal *r, const char **table)
{
    struct run_index *x = hf_calloc(1, sizeof *x);
    int rc, err = runs_load(r, x);

    *table = x->n_entries != 0 ? RUN_VIEW : "main.keys";
    if (err != 0 || x->n_entries == 0) {
        free_index(x);
        return err;
    }
    rc = sqlite3_create_module_v2(r->db, RUN_VIEW_NAME, &module, x, free_index);
    return rc == SQLITE_OK ? 0 : disk_refuse_sqlite(r, rc, "cannot read the sorted runs");
}
