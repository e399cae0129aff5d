/* bulk_write.c: writes many rows with one statement. With one statement per row, SQLite spends more than a quarter
 * of the time starting and ending statements. Here it reads from a virtual table that presents the generation's rows
 * from writer.next to bulk_end. The table exists only on the writer's connection.
 *
 * SQLite keeps a copy of each changed page until the statement ends. It is therefore short, and rows that are spread
 * thinly over many pages gain nothing (see write_rows.c). */
#include "disk/writer.h"

#include "base/mem.h"

struct bulk_table {
    sqlite3_vtab base; /* must be first: SQLite uses only this part */
    const struct hf_writer *w;
};

struct cursor {
    sqlite3_vtab_cursor base; /* must be first */
    uint32_t at;
};

enum column { COLUMN_ROWID, COLUMN_KEY, COLUMN_TYPE, COLUMN_VERSION, COLUMN_VALUE };

static int connect_table(sqlite3 *db, void *writer, int argc, const char *const *argv, sqlite3_vtab **out, char **why)
{
    struct bulk_table *t;
    int rc = sqlite3_declare_vtab(db, "CREATE TABLE bulk (slot, key, type, version, value)");

    (void)argc;
    (void)argv;
    (void)why;
    if (rc != SQLITE_OK)
        return rc;
    t = hf_calloc(1, sizeof *t);
    t->w = writer;
    *out = &t->base;
    return SQLITE_OK;
}

static int disconnect_table(sqlite3_vtab *t)
{
    hf_free(t);
    return SQLITE_OK;
}

/* The only plan is a full scan in order. */
static int choose_index(sqlite3_vtab *t, sqlite3_index_info *info)
{
    (void)t;
    (void)info;
    return SQLITE_OK;
}

static int open_cursor(sqlite3_vtab *t, sqlite3_vtab_cursor **out)
{
    struct cursor *c = hf_calloc(1, sizeof *c);

    (void)t;
    *out = &c->base;
    return SQLITE_OK;
}

static int close_cursor(sqlite3_vtab_cursor *c)
{
    hf_free(c);
    return SQLITE_OK;
}

static const struct hf_writer *writer_of(const sqlite3_vtab_cursor *c)
{
    return ((const struct bulk_table *)(const void *)c->pVtab)->w;
}

static int begin(sqlite3_vtab_cursor *c, int index, const char *index_name, int argc, sqlite3_value **argv)
{
    (void)index;
    (void)index_name;
    (void)argc;
    (void)argv;
    ((struct cursor *)(void *)c)->at = writer_of(c)->next;
    return SQLITE_OK;
}

static int go_on(sqlite3_vtab_cursor *c)
{
    ((struct cursor *)(void *)c)->at++;
    return SQLITE_OK;
}

static int is_at_end(sqlite3_vtab_cursor *c)
{
    return ((struct cursor *)(void *)c)->at >= writer_of(c)->bulk_end;
}

static int show_rowid(sqlite3_vtab_cursor *c, sqlite3_int64 *out)
{
    *out = ((struct cursor *)(void *)c)->at;
    return SQLITE_OK;
}

static void show_slice(sqlite3_context *out, struct hf_slice v)
{
    sqlite3_result_blob64(out, v.len ? (const void *)v.ptr : "", v.len, SQLITE_STATIC);
}

static int show_column(sqlite3_vtab_cursor *c, sqlite3_context *out, int which)
{
    const struct row *r = writer_of(c)->gen.rows.at[((struct cursor *)(void *)c)->at].row;

    switch ((enum column)which) {
    case COLUMN_ROWID:
        sqlite3_result_int64(out, r->rowid);
        break;
    case COLUMN_KEY:
        show_slice(out, row_key(r));
        break;
    case COLUMN_TYPE:
        sqlite3_result_int(out, r->canon[20]);
        break;
    case COLUMN_VERSION:
        sqlite3_result_int64(out, (int64_t)row_version(r));
        break;
    case COLUMN_VALUE:
        show_slice(out, row_value(r));
        break;
    }
    return SQLITE_OK;
}

int writer_register_bulk(struct hf_writer *w)
{
    /* Without xCreate the table is eponymous-only: it cannot be created, and is not in the stored schema. */
    static const sqlite3_module module = {.xConnect = connect_table,
                                          .xDisconnect = disconnect_table,
                                          .xBestIndex = choose_index,
                                          .xOpen = open_cursor,
                                          .xClose = close_cursor,
                                          .xFilter = begin,
                                          .xNext = go_on,
                                          .xEof = is_at_end,
                                          .xColumn = show_column,
                                          .xRowid = show_rowid};

    return sqlite3_create_module(w->c.db, "bulk", &module, w);
}
