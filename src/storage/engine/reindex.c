/* reindex.c: lists, verifies and rebuilds computed indexes with ordinary statements. See indexes.h. */
#include "base/mem.h"
#include "base/sql_token.h"
#include "dialect/complaints.h"
#include "dialect/missing.h"
#include "engine/column.h"
#include "engine/connection.h"

#include <stdarg.h>

#define OUTDATED_ROWS_MAX 16384u

/* ---- statements -------------------------------------------------------------------------------------- */

/* The format is that of sqlite3_mprintf. */
static int vprepare(struct hf_engine *e, sqlite3_stmt **stmt, const char *format, va_list args)
{
    char *sql = sqlite3_vmprintf(format, args);
    int rc;

    *stmt = NULL;
    rc = sql != NULL ? sqlite3_prepare_v2(e->db, sql, -1, stmt, NULL) : SQLITE_NOMEM;
    sqlite3_free(sql);
    return rc;
}

static int prepare(struct hf_engine *e, sqlite3_stmt **stmt, const char *format, ...)
{
    va_list args;
    int rc;

    va_start(args, format);
    rc = vprepare(e, stmt, format, args);
    va_end(args);
    return rc;
}

/* Returns true if there is another row. *rc stays SQLITE_OK at the end. */
static bool next_row(sqlite3_stmt *stmt, int *rc)
{
    int step = *rc == SQLITE_OK ? sqlite3_step(stmt) : *rc;

    if (step != SQLITE_ROW && step != SQLITE_DONE)
        *rc = step;
    return step == SQLITE_ROW;
}

static int finish(struct hf_engine *e, sqlite3_stmt *stmt, int rc)
{
    if (stmt != NULL)
        e->indexes.cost += (unsigned)sqlite3_stmt_status(stmt, SQLITE_STMTSTATUS_VM_STEP, 0);
    sqlite3_finalize(stmt);
    return rc;
}

static int run(struct hf_engine *e, const char *format, ...)
{
    sqlite3_stmt *stmt;
    va_list args;
    int rc;

    va_start(args, format);
    rc = vprepare(e, &stmt, format, args);
    va_end(args);
    (void)next_row(stmt, &rc);
    return finish(e, stmt, rc);
}

static bool is_missing(const struct hf_engine *e, int rc)
{
    return rc == SQLITE_ERROR && hf_dialect_is_missing(sqlite3_errmsg(e->db));
}

/* The value must not be NULL. */
static const char *text_of(sqlite3_stmt *stmt, int column, int *rc)
{
    const char *text = (const char *)sqlite3_column_text(stmt, column);

    if (text == NULL)
        *rc = SQLITE_NOMEM;
    return text != NULL ? text : "";
}

static int read_number(struct hf_engine *e, const char *format, const char *argument, int64_t *out)
{
    sqlite3_stmt *stmt;
    int rc = prepare(e, &stmt, format, argument);

    *out = next_row(stmt, &rc) ? sqlite3_column_int64(stmt, 0) : 0;
    sqlite3_finalize(stmt);
    return rc;
}

int reindex_read_cookie(struct hf_engine *e, uint32_t *out)
{
    int64_t cookie;
    int rc = read_number(e, "PRAGMA schema_version", NULL, &cookie);

    *out = (uint32_t)cookie;
    return rc;
}

int reindex_touch_header(struct hf_engine *e)
{
    int64_t version;
    char text[24];
    int rc = read_number(e, "PRAGMA user_version", NULL, &version);

    sqlite3_snprintf(sizeof text, text, "%d", (int)version);
    return rc == SQLITE_OK ? run(e, "PRAGMA user_version = %s", text) : rc;
}

/* ---- listing ----------------------------------------------------------------------------------------- */

static struct computed_table *table_named(struct computed_table **tables, const char *name)
{
    if (*tables == NULL || sqlite3_stricmp((*tables)->name, name) != 0) {
        struct computed_table *t = hf_calloc(1, sizeof *t + strlen(name) + 1);

        memcpy(t->name, name, strlen(name) + 1);
        t->next = *tables;
        *tables = t;
    }
    return *tables;
}

struct stored_columns {
    struct hf_engine *e;
    struct computed_table *table;
};

/* The comparison applies the column's affinity to the expression. Only a program computes one with its own functions.
 */
static void add_stored_column(void *data, struct hf_slice name, struct hf_slice expression)
{
    const struct stored_columns *s = data;
    struct hf_buf *sql = &s->table->outdated_sql;
    sqlite3_stmt *stmt;
    int rc = prepare(s->e, &stmt, "SELECT (%.*s) FROM main.\"%w\"", (int)expression.len, (const char *)expression.ptr,
                     s->table->name);

    sqlite3_finalize(stmt);
    if (is_missing(s->e, rc))
        return;
    hf_buf_printf(sql, "t.%.*s COLLATE BINARY IS NOT +(%.*s)%c", (int)name.len, (const char *)name.ptr,
                  (int)expression.len, (const char *)expression.ptr, 0);
}

static int describe(struct hf_engine *e, struct computed_table *t)
{
    static const char lacks_rowids[] =
        "WITH t(n) AS (VALUES (%Q)) SELECT 1 FROM t, temp.pragma_table_xinfo(n) WHERE name = '_rowid_' COLLATE NOCASE "
        "UNION ALL SELECT 1 FROM t, temp.pragma_index_info(n)"; /* it describes a WITHOUT ROWID table too */
    static const char has_not_null_key[] =
        "WITH t(n) AS (VALUES (%Q)) SELECT 1 FROM t, temp.pragma_index_list(n) l, temp.pragma_index_info(l.name) k "
        "LEFT JOIN temp.pragma_table_xinfo(n) c ON c.cid = k.cid WHERE l.\"unique\" GROUP BY l.name "
        "HAVING min(ifnull(c.\"notnull\" OR c.pk, 0)) AND max(l.partial OR c.hidden)";
    int64_t answer;
    int rc = read_number(e, lacks_rowids, t->name, &answer);

    t->has_rowids = answer == 0;
    if (rc == SQLITE_OK)
        rc = read_number(e, has_not_null_key, t->name, &answer);
    t->has_not_null_key = answer != 0;
    return rc;
}

int reindex_list(struct hf_engine *e, struct computed_table **out)
{
    static const char query[] =
        "SELECT tbl_name, type = 'index', rootpage, iif(type = 'index', name, sql) FROM sqlite_master m "
        "WHERE " HF_COMPUTED_INDEX_SQL " OR type = 'table' AND rootpage > 0 AND sql LIKE '%stored%' AND EXISTS "
        "(SELECT 1 FROM temp.pragma_table_xinfo(m.name) WHERE hidden = 3) ORDER BY 1 COLLATE NOCASE";
    sqlite3_stmt *stmt;
    int rc = prepare(e, &stmt, "%s", query);

    *out = NULL;
    while (next_row(stmt, &rc)) {
        struct computed_table *t = table_named(out, text_of(stmt, 0, &rc));
        const char *text = text_of(stmt, 3, &rc);

        if (sqlite3_column_int(stmt, 1) != 0) {
            hf_buf_put(&t->indexes, text, strlen(text) + 1);
            hf_buf_put_u32(&t->roots, (uint32_t)sqlite3_column_int64(stmt, 2));
        } else if (e->config.is_writer) {
            column_visit_stored(hf_slice_str(text), add_stored_column, &(struct stored_columns){e, t});
        }
    }
    sqlite3_finalize(stmt);
    for (struct computed_table *t = *out; t != NULL && rc == SQLITE_OK && e->config.is_writer; t = t->next)
        rc = describe(e, t);
    return rc;
}

void reindex_free(struct computed_table *tables)
{
    for (struct computed_table *t = tables, *next; t != NULL; t = next) {
        next = t->next;
        hf_buf_free(&t->indexes);
        hf_buf_free(&t->roots);
        hf_buf_free(&t->outdated_sql);
        hf_buf_free(&t->outdated_rows);
        hf_free(t);
    }
}

/* ---- single rows ------------------------------------------------------------------------------------- */

/* A program's SQLite can compute an expression for values on which this one fails, such as JSONB or JSON5. One such row
 * ends a statement for the whole table, so the others are then examined one at a time. */
struct row_scan {
    sqlite3_stmt *rows; /* returns whether a row has a text or a BLOB, and its key */
    char *is_this;      /* a condition whose parameters are that key */
};

static int scan_begin(struct hf_engine *e, const char *table, struct row_scan *s)
{
    static const char query[] =
        "WITH t(n) AS (VALUES (%Q)), p AS (SELECT seqno, name FROM t, temp.pragma_index_info(n)), "
        "k AS (SELECT * FROM p UNION ALL SELECT 0, '_rowid_' WHERE NOT EXISTS (SELECT 1 FROM p)) "
        "SELECT (SELECT group_concat(printf('typeof(\"%%w\") IN (''text'', ''blob'')', name)) "
        "FROM t, temp.pragma_table_info(n)), group_concat(printf('\"%%w\"', name)), "
        "group_concat(printf('\"%%w\" IS ?%%d', name, seqno + 1), ' AND ') FROM k";
    sqlite3_stmt *stmt;
    int rc = prepare(e, &stmt, query, table);

    *s = (struct row_scan){0};
    if (next_row(stmt, &rc)) {
        const char *types = text_of(stmt, 0, &rc), *key = text_of(stmt, 1, &rc);

        s->is_this = sqlite3_mprintf("%s", text_of(stmt, 2, &rc));
        if (rc == SQLITE_OK)
            rc = prepare(e, &s->rows, "SELECT 1 IN (%s), %s FROM main.\"%w\" NOT INDEXED", types, key, table);
    }
    return finish(e, stmt, rc == SQLITE_OK && s->is_this == NULL ? SQLITE_NOMEM : rc);
}

/* Runs `test`, which uses is_this, for each row until it is true, and frees both. Numbers have no newer format, so a
 * failure for a row without texts and BLOBs counts as true. */
static int scan_find(struct hf_engine *e, struct row_scan *s, sqlite3_stmt *test, int rc, bool *is_found)
{
    while (!*is_found && next_row(s->rows, &rc)) {
        for (int i = 1; i < sqlite3_column_count(s->rows) && rc == SQLITE_OK; i++)
            rc = sqlite3_bind_value(test, i, sqlite3_column_value(s->rows, i));
        *is_found = next_row(test, &rc) && sqlite3_column_int(test, 0) != 0;
        (void)sqlite3_reset(test);
        if (rc == SQLITE_ERROR) {
            *is_found = sqlite3_column_int(s->rows, 0) == 0;
            rc = SQLITE_OK;
        }
    }
    sqlite3_free(s->is_this);
    return finish(e, s->rows, finish(e, test, rc));
}

/* ---- rebuilding -------------------------------------------------------------------------------------- */

static struct hf_slice text_after(const char *sql, const char *keyword)
{
    struct hf_slice text = hf_slice_str(sql);

    while (text.len != 0 && !hf_slice_is(hf_sql_token(&text), keyword))
        continue;
    return text;
}

/* Appends what follows ON in the definition. The index of a UNIQUE constraint has no text. */
static int read_definition(struct hf_engine *e, const char *index, struct hf_buf *out)
{
    static const char query[] =
        "SELECT ifnull(sql, printf('ON \"%w\"(%s)', tbl_name, (SELECT group_concat(printf('\"%w\" COLLATE \"%w\" %s', "
        "name, coll, iif(\"desc\", 'DESC', ''))) FROM temp.pragma_index_xinfo(m.name) WHERE \"key\"))) "
        "FROM sqlite_master m WHERE type = 'index' AND name =";
    sqlite3_stmt *stmt;
    int rc = prepare(e, &stmt, "%s %Q", query, index);
    struct hf_slice text = text_after(next_row(stmt, &rc) ? text_of(stmt, 0, &rc) : "", "on");

    hf_buf_put(out, text.ptr, text.len);
    hf_buf_put_u8(out, 0);
    return finish(e, stmt, rc);
}

/* REINDEX refuses duplicates, so the index takes the tree of a twin that is not unique. It keeps its definition, and
 * therefore refuses further duplicates. */
static int rebuild_with_duplicates(struct hf_engine *e, const char *index)
{
    static const char swap[] = "WITH pair AS MATERIALIZED (SELECT rowid AS id, rootpage AS root FROM sqlite_master "
                               "WHERE type = 'index' AND name IN (%Q, %Q)) UPDATE sqlite_master "
                               "SET rootpage = (SELECT sum(root) FROM pair) - rootpage "
                               "WHERE rowid IN (SELECT id FROM pair)";
    struct hf_buf definition = {0};
    unsigned long long number;
    char twin[32];
    int rc = read_definition(e, index, &definition);

    sqlite3_randomness(sizeof number, &number); /* users can take any fixed name */
    sqlite3_snprintf(sizeof twin, twin, "hf_twin_%llx", number);
    if (rc == SQLITE_OK)
        rc = run(e, "CREATE INDEX %s ON %s", twin, (const char *)definition.data);
    hf_buf_free(&definition);
    if (rc != SQLITE_OK)
        return rc;
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_DEFENSIVE, 0, (int *)NULL);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1, (int *)NULL);
    rc = run(e, swap, index, twin);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 0, (int *)NULL);
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_DEFENSIVE, 1, (int *)NULL);
    if (rc == SQLITE_OK)
        rc = connection_touch_schema(e);
    return rc == SQLITE_OK ? run(e, "DROP INDEX %s", twin) : rc;
}

/* Looks for a row that this library can compute, and whose entry is missing or surplus. SQLite does not evaluate the
 * condition of a partial index when it searches that index. */
static int find_differing_row(struct hf_engine *e, const char *table, const char *index, bool *is_found)
{
    static const char query[] = "SELECT EXISTS (SELECT 1 FROM main.\"%w\" NOT INDEXED WHERE %s AND (%s\n)) != "
                                "EXISTS (SELECT 1 FROM main.\"%w\" INDEXED BY \"%w\" WHERE %s AND (%s\n) AND (%s) IS "
                                "(SELECT %s FROM main.\"%w\" NOT INDEXED WHERE %s))";
    struct hf_buf definition = {0}, keys = {0};
    struct hf_slice text, key;
    struct row_scan s = {0};
    sqlite3_stmt *test = NULL;
    const char *condition;
    int rc = read_definition(e, index, &definition);

    text = text_after((const char *)definition.data, "(");
    for (bool has_more = true; has_more;) {
        has_more = column_take_item(&text, &key);
        key = column_without_order(key);
        hf_buf_printf(&keys, "%.*s\n%c", (int)key.len, (const char *)key.ptr, has_more ? ',' : 0);
    }
    condition = hf_slice_is(hf_sql_token(&text), "where") ? (const char *)text.ptr : "1";
    if (rc == SQLITE_OK)
        rc = scan_begin(e, table, &s);
    if (rc == SQLITE_OK)
        rc = prepare(e, &test, query, table, s.is_this, condition, table, index, s.is_this, condition, keys.data,
                     keys.data, table, s.is_this);
    hf_buf_free(&definition);
    hf_buf_free(&keys);
    return scan_find(e, &s, test, rc, is_found);
}

/* REINDEX computes all keys before it changes a page. An index that it cannot compute is kept if it is right for the
 * other rows. Otherwise REINDEX fails once more, which leaves the cause in the connection. */
static int rebuild_index(struct hf_engine *e, const char *table, const char *index, bool *has_rebuilt)
{
    bool differs = false;
    int rc = run(e, "REINDEX main.\"%w\"", index);

    if (is_missing(e, rc))
        return SQLITE_OK;
    if (rc == SQLITE_ERROR && find_differing_row(e, table, index, &differs) == SQLITE_OK && !differs)
        return SQLITE_OK;
    *has_rebuilt = true;
    return rc == SQLITE_ERROR ? run(e, "REINDEX main.\"%w\"", index) : rc;
}

static int rebuild(struct hf_engine *e, struct computed_table *t)
{
    int rc = run(e, "SAVEPOINT rebuild");
    bool has_rebuilt = false;

    for (size_t at = 0; at < t->indexes.len && rc == SQLITE_OK;) {
        const char *index = (const char *)t->indexes.data + at;

        rc = rebuild_index(e, t->name, index, &has_rebuilt);
        if (rc == SQLITE_CONSTRAINT && sqlite3_extended_errcode(e->db) != SQLITE_CONSTRAINT_DATATYPE) {
            t->has_duplicates = true;
            e->vfs.record.flags |= HF_COMPUTED_DUPLICATES;
            rc = rebuild_with_duplicates(e, index);
        }
        at += strlen(index) + 1;
    }
    if (rc == SQLITE_OK)
        rc = run(e, "RELEASE rebuild");
    e->indexes.report.n_rebuilt += rc == SQLITE_OK && has_rebuilt;
    return rc;
}

/* ---- verifying --------------------------------------------------------------------------------------- */

/* Any damage but a duplicate leads to a rebuild, and so does a check that has ended early. */
static int compare(struct hf_engine *e, struct computed_table *t, bool *matches)
{
    unsigned n_complaints = 0;
    bool has_duplicates = false;
    sqlite3_stmt *stmt;
    int rc = prepare(e, &stmt, "PRAGMA main.integrity_check(%Q)", t->name);

    *matches = true;
    while (*matches && next_row(stmt, &rc)) {
        const char *line = text_of(stmt, 0, &rc);
        bool is_duplicate = sqlite3_strglob("non-unique *", line) == 0;

        has_duplicates |= is_duplicate;
        n_complaints += strcmp(line, "ok") != 0;
        *matches = (is_duplicate || !hf_complaint_is_damage(line)) && n_complaints < hf_complaints_max(t->name);
    }
    *matches &= rc == SQLITE_OK;
    t->has_duplicates |= *matches && has_duplicates;
    /* The expression or the type of a generated column may have failed, although no index uses the column. */
    return finish(e, stmt, rc != SQLITE_ERROR && rc != SQLITE_CONSTRAINT ? rc : SQLITE_OK);
}

/* Each cell of an index is an entry, also in an interior page. The tree has passed integrity_check. */
static bool count_entries(struct hf_engine *e, uint32_t root, int64_t *count)
{
    struct hf_buf pending = {0};
    bool is_ok = true;

    hf_buf_put_u32(&pending, root);
    while (is_ok && pending.len != 0) {
        struct btree_page page;
        struct btree_cell cell;
        const uint8_t *bytes;
        uint32_t number;

        pending.len -= 4;
        number = hf_load_u32(pending.data + pending.len);
        is_ok = !connection_must_stop(e) && overlay_read(&e->overlay, number, e->overlay.scratch[0], &bytes) == 0 &&
                btree_open(&page, number, bytes);
        *count += is_ok ? page.n_cells : 0;
        if (!is_ok || page.last_child_at == 0)
            continue;
        hf_buf_put_u32(&pending, load_number(bytes + page.last_child_at));
        for (uint32_t i = 0; i < page.n_cells && (is_ok = btree_cell(&page, i, &cell)); i++)
            hf_buf_put_u32(&pending, load_number(bytes + cell.child_at));
    }
    e->overlay.source_err = 0;
    hf_buf_free(&pending);
    return is_ok;
}

/* A query on the index could skip the surplus entries, so its pages are counted. */
int reindex_compare_counts(struct hf_engine *e, const char *table, bool *matches)
{
    sqlite3_stmt *indexes, *rows;
    int rc = prepare(e, &indexes,
                     "SELECT sql, rootpage FROM sqlite_master WHERE type = 'index' AND name IN "
                     "(SELECT name FROM temp.pragma_index_list(%Q) WHERE partial)",
                     table);

    while (*matches && next_row(indexes, &rc)) {
        struct hf_slice condition = text_after(text_of(indexes, 0, &rc), "where");
        int64_t n_entries = 0;

        rc = prepare(e, &rows, "SELECT count(*) FILTER (WHERE %s\n) FROM main.\"%w\"", condition.ptr, table);
        if (rc == SQLITE_OK)
            rc = sqlite3_db_cacheflush(e->db);
        if (next_row(rows, &rc) && !count_entries(e, (uint32_t)sqlite3_column_int64(indexes, 1), &n_entries))
            rc = e->interruption != NOT_INTERRUPTED ? SQLITE_INTERRUPT : SQLITE_IOERR;
        *matches = rc == SQLITE_OK && n_entries == sqlite3_column_int64(rows, 0);
        rc = finish(e, rows, rc != SQLITE_ERROR ? rc : SQLITE_OK);
    }
    return finish(e, indexes, rc);
}

int reindex_verify(struct hf_engine *e, struct computed_table *t)
{
    bool matches = true;
    int rc = run(e, "PRAGMA ignore_check_constraints = ON");

    if (rc == SQLITE_OK && t->indexes.len != 0)
        rc = compare(e, t, &matches);
    if (rc == SQLITE_OK)
        rc = reindex_compare_counts(e, t->name, &matches);
    if (rc == SQLITE_OK)
        rc = run(e, "PRAGMA ignore_check_constraints = OFF");
    return rc != SQLITE_OK || matches ? rc : rebuild(e, t);
}

/* A column that cannot be computed must not hide an outdated one in the same row, so each has its own scan. */
static int find_outdated_by_rows(struct hf_engine *e, const struct computed_table *t, bool *is_found)
{
    const char *condition = (const char *)t->outdated_sql.data, *end = condition + t->outdated_sql.len;
    int rc = SQLITE_OK;

    for (; condition < end && rc == SQLITE_OK; condition += strlen(condition) + 1) {
        sqlite3_stmt *test = NULL;
        struct row_scan s;

        rc = scan_begin(e, t->name, &s);
        if (rc == SQLITE_OK)
            rc = prepare(e, &test, "SELECT %s FROM main.\"%w\" AS t NOT INDEXED WHERE %s", condition, t->name,
                         s.is_this);
        rc = scan_find(e, &s, test, rc, is_found);
    }
    return rc;
}

void reindex_find_outdated(struct hf_engine *e, struct computed_table *t)
{
    size_t bytes_max = t->has_rowids ? OUTDATED_ROWS_MAX * sizeof(int64_t) : 0;
    struct hf_buf any = {0};
    sqlite3_stmt *stmt;
    int rc;

    if (t->outdated_sql.len == 0)
        return;
    for (size_t at = 0; at < t->outdated_sql.len; at += strlen((const char *)t->outdated_sql.data + at) + 1)
        hf_buf_printf(&any, "%s%s", at != 0 ? " OR " : "", (const char *)t->outdated_sql.data + at);
    rc = prepare(e, &stmt, "SELECT %s FROM main.\"%w\" AS t NOT INDEXED WHERE %.*s %s", t->has_rowids ? "_rowid_" : "0",
                 t->name, (int)any.len, any.data, t->has_rowids ? "ORDER BY 1" : "");
    hf_buf_free(&any);
    while (t->outdated_rows.len <= bytes_max && next_row(stmt, &rc))
        hf_buf_put(&t->outdated_rows, &(int64_t){sqlite3_column_int64(stmt, 0)}, sizeof(int64_t));
    rc = finish(e, stmt, rc);
    t->has_outdated = t->outdated_rows.len != 0;
    if (rc != SQLITE_OK || t->outdated_rows.len > bytes_max)
        hf_buf_free(&t->outdated_rows);
    if (rc == SQLITE_ERROR)
        rc = find_outdated_by_rows(e, t, &t->has_outdated);
    t->has_outdated |= rc != SQLITE_OK;
}
