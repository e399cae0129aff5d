/* table_schema.c: describes a table, and derives the statements for its rows. See table.h.
 *
 * Columns correspond by name. The primary key in the cluster identifies a row, or else the rowid. */
#include "import/table.h"

#include "base/mem.h"
#include "pipeline/ddl.h"

#include <stdlib.h>
#include <strings.h>

#define OTHER_NAME "--table-prefix old_ imports it under another name"

/* ---- the text of a CREATE statement ---------------------------------------------------------------------- */

struct hf_slice table_token_after(const char *sql, const char *word)
{
    struct hf_slice rest = hf_slice_str(sql), token;

    while ((token = hf_sql_token(&rest)).len != 0 && !hf_slice_is(token, word))
        continue;
    return hf_sql_token(&rest);
}

static bool uses_module(const char *sql, const char *module)
{
    struct hf_buf name = {0};
    bool is_it;

    if (!hf_slice_is(table_token_after(sql, "create"), "virtual"))
        return false;
    hf_ddl_unquote(table_token_after(sql, "using"), &name);
    is_it = hf_slice_is(hf_buf_slice(&name), module);
    hf_buf_free(&name);
    return is_it;
}

/* A column can have the name `content` too. */
bool table_content_option(const char *sql, struct hf_buf *out)
{
    struct hf_slice rest = hf_slice_str(sql), previous = {0};

    if (!uses_module(sql, "fts5"))
        return false;
    for (struct hf_slice token; (token = hf_sql_token(&rest)).len != 0; previous = token) {
        if (!hf_slice_is(token, "=") || !hf_slice_is(previous, "content"))
            continue;
        token = hf_sql_token(&rest);
        if (!hf_slice_is(token, ",") && !hf_slice_is(token, ")"))
            hf_ddl_unquote(token, out);
        return true;
    }
    return false;
}

static enum table_kind kind_of(const struct grid *objects)
{
    const char *sql = grid_at(objects, 0, OBJECT_SQL);
    struct hf_buf content = {0};
    enum table_kind kind = TABLE_ORDINARY;

    if (objects->n_rows == 0)
        kind = TABLE_ABSENT;
    else if (strcmp(grid_at(objects, 0, OBJECT_TYPE), "view") == 0 || uses_module(sql, "fts5vocab"))
        kind = TABLE_DERIVED;
    else if (table_content_option(sql, &content))
        kind = content.len != 0 ? TABLE_EXTERNAL : TABLE_CONTENTLESS;
    else if (hf_slice_is(table_token_after(sql, "create"), "virtual"))
        kind = TABLE_VIRTUAL;
    hf_buf_free(&content);
    return kind;
}

/* ---- descriptions ---------------------------------------------------------------------------------------- */

bool table_has_rows(const struct table *table)
{
    return table->kind == TABLE_ORDINARY || table->kind == TABLE_VIRTUAL;
}

static const struct column *find_column(const struct table *table, const char *name)
{
    for (uint32_t i = 0; i < table->n_columns; i++)
        if (strcasecmp(table->columns[i].name, name) == 0)
            return &table->columns[i];
    return NULL;
}

static void take_columns(struct table *table)
{
    static const char *const rowids[] = {"oid", "_rowid_", "rowid"};
    const struct grid *g = &table->texts;

    table->n_columns = g->n_rows;
    table->columns = hf_calloc(g->n_rows + 1, sizeof *table->columns);
    for (uint32_t i = 0; i < g->n_rows; i++) {
        struct column *c = &table->columns[i];

        *c = (struct column){.name = grid_at(g, i, 0),
                             .type = grid_at(g, i, 1),
                             .is_generated = *grid_at(g, i, 2) != '0',
                             .key = (uint32_t)strtoul(grid_at(g, i, 3), NULL, 10),
                             .collation = grid_at(g, i, 4)};
        if (i == 0 && table->kind == TABLE_VIRTUAL && !uses_module(grid_at(&table->objects, 0, OBJECT_SQL), "fts5")) {
            c->key = 1;
            c->type = "INTEGER";
        }
        table->n_keys += c->key != 0;
        table->is_key_rowid |= c->key != 0 && *c->collation == '\0';
    }
    table->is_without_rowid = *grid_at(g, 0, 5) == '1';
    for (size_t i = 0; i < sizeof rowids / sizeof rowids[0] && !table->is_without_rowid; i++)
        if (find_column(table, rowids[i]) == NULL)
            table->rowid = rowids[i];
}

bool table_describe(struct table_import *t, enum side side, const char *name, struct table *out)
{
    static const char objects[] = "SELECT type, name, sql FROM sqlite_schema WHERE tbl_name = ?1 COLLATE NOCASE"
                                  " AND sql IS NOT NULL ORDER BY type IN ('index', 'trigger'), rowid";
    /* The index of a primary key ends with the rowid, whose cid is -1, unless the table has none. */
    static const char columns[] =
        "SELECT c.name, c.type, c.hidden, c.pk,"
        " (SELECT x.coll FROM pragma_index_list(?1) i, pragma_index_xinfo(i.name) x"
        "  WHERE i.origin = 'pk' AND x.key AND x.cid = c.cid),"
        " (SELECT min(x.cid) >= 0 FROM pragma_index_list(?1) i, pragma_index_xinfo(i.name) x WHERE i.origin = 'pk')"
        " FROM pragma_table_xinfo(?1) c WHERE c.hidden <> 1 ORDER BY c.cid";

    table_free(out);
    if (!table_query(t, side, objects, name, &out->objects))
        return false;
    out->kind = kind_of(&out->objects);
    if (table_has_rows(out) && !table_query(t, side, columns, name, &out->texts))
        return false;
    take_columns(out);
    return true;
}

void table_free(struct table *table)
{
    grid_free(&table->objects);
    grid_free(&table->texts);
    hf_free(table->columns);
    *table = (struct table){0};
}

/* Constraints would refer to the original's tables, and could prevent changes there. */
void table_put_plain_copy(struct table_import *t, struct hf_buf *out)
{
    struct table *table = &t->target;

    table_put_name(out, "CREATE TABLE ", t->to);
    for (uint32_t i = 0; i < table->n_columns; i++) {
        struct column *c = &table->columns[i];

        table_put_name(out, i == 0 ? "(" : ", ", c->name);
        if (c->key != 0 && strcasecmp(c->type, "INTEGER") == 0)
            hf_buf_printf(out, table->is_key_rowid ? " INTEGER" : " INT");
        else if (*c->type != '\0' && strcasecmp(c->type, "ANY") != 0) /* which converts values, unless it is STRICT */
            table_put_name(out, " ", c->type);
        c->is_generated = false;
    }
    for (uint32_t key = 1; key <= table->n_keys; key++) {
        for (const struct column *c = table->columns; c < table->columns + table->n_columns; c++) {
            if (c->key == key)
                table_put_name(out, key == 1 ? ", PRIMARY KEY (" : ", ", c->name);
            if (c->key == key && *c->collation != '\0')
                table_put_name(out, " COLLATE ", c->collation);
        }
    }
    hf_buf_printf(out, "%s)%s", table->n_keys != 0 ? ")" : "", table->is_without_rowid ? " WITHOUT ROWID" : "");
}

/* ---- the statements for rows ----------------------------------------------------------------------------- */

static bool copies_rowid(const struct table_import *t)
{
    return t->source.rowid != NULL && t->target.rowid != NULL && !t->target.is_key_rowid;
}

static bool is_copied(const struct table_import *t, const struct column *of_target)
{
    return !of_target->is_generated && find_column(&t->source, of_target->name) != NULL;
}

bool table_check_columns(struct table_import *t)
{
    const struct column *added = NULL;
    uint32_t n_copied = 0;

    for (const struct column *c = t->target.columns; c < t->target.columns + t->target.n_columns; c++) {
        if (c->key != 0 && !is_copied(t, c))
            return table_fail(t, "the source lacks the column %s of its primary key; " OTHER_NAME, c->name);
        if (!c->is_generated && !is_copied(t, c))
            added = c;
        n_copied += is_copied(t, c);
    }
    if (t->target.n_keys == 0 && t->source.n_keys != 0)
        return table_fail(t, "it no longer has a primary key; " OTHER_NAME);
    if (t->target.n_keys == 0 && !copies_rowid(t))
        return table_fail(t, "it has no primary key, and its columns hide the rowid");
    if (n_copied == 0)
        return table_fail(t, "it has no column in common with the source; " OTHER_NAME);
    for (const struct column *c = t->source.columns; c < t->source.columns + t->source.n_columns; c++) {
        if (c->is_generated || find_column(&t->target, c->name) != NULL)
            continue;
        if (added != NULL)
            return table_fail(t, "it lacks the column %s, which may have been renamed to %s; " OTHER_NAME, c->name,
                              added->name);
        if (!t->im->plan->allows_loss)
            return table_fail(t, "it no longer has the column %s, whose values would be omitted; " IMPORT_ALLOW_LOSS,
                              c->name);
        table_note(t, "it no longer has the column %s, whose values are not imported", c->name);
    }
    return true;
}

/* Parts of the statements. The lists omit the rowid, which is ?1 if it is copied. */
struct parts {
    struct hf_buf table, names, values, exact_values, assignments;
    struct hf_buf types, value_types; /* of the columns without affinity, which can hold both 1 and 1.0 */
    struct hf_buf key;                /* the condition for the row */
    struct hf_buf has_key;            /* no value of the key is NULL */
};

static void add_column(struct parts *p, const struct column *c, uint32_t number, bool has_rowid)
{
    const char *comma = p->names.len != 0 ? ", " : "";

    table_put_name(&p->names, comma, c->name);
    hf_buf_printf(&p->values, "%s?%u", comma, number);
    hf_buf_printf(&p->exact_values, "%s?%u COLLATE BINARY", comma, number);
    table_put_name(&p->assignments, comma, c->name);
    hf_buf_printf(&p->assignments, " = ?%u", number);
    if (*c->type == '\0' || strcasecmp(c->type, "ANY") == 0 || strcasecmp(c->type, "BLOB") == 0) {
        table_put_name(&p->types, ", typeof(", c->name);
        hf_buf_put_u8(&p->types, ')');
        hf_buf_printf(&p->value_types, ", typeof(?%u)", number);
    }
    if (c->key == 0)
        return;
    table_put_name(&p->key, p->key.len != 0 ? " AND " : "", c->name);
    hf_buf_printf(&p->key, " %s ?%u", has_rowid ? "IS" : "=", number);
    if (*c->collation != '\0')
        table_put_name(&p->key, " COLLATE ", c->collation);
    hf_buf_printf(&p->has_key, "%s?%u IS NOT NULL", p->has_key.len != 0 ? " AND " : "", number);
}

/* The highest rowid comes first, so that the new rows of clients get rowids above those that are still to come. */
static void put_select(const struct table_import *t, const char *names, struct hf_buf *out)
{
    const char *rowid = t->source.rowid;
    struct hf_buf from = {0};

    table_put_name(&from, "FROM ", t->from);
    for (int part = 0; part < (rowid != NULL ? 2 : 1); part++) {
        hf_buf_printf(out, "%sSELECT %s%s%s %s", part != 0 ? " UNION ALL " : "", copies_rowid(t) ? rowid : "",
                      copies_rowid(t) ? ", " : "", names, table_text(&from));
        if (rowid != NULL)
            hf_buf_printf(out, " WHERE %s %c (SELECT max(%s) %s)", rowid, "=<"[part], rowid, table_text(&from));
    }
    hf_buf_free(&from);
}

/* A row with a key gets another rowid if its own is in use. OR ABORT overrides an ON CONFLICT REPLACE of the table,
 * which would delete a later row. */
static void put_insert(const struct table_import *t, struct parts *p, struct hf_buf *out)
{
    const char *rowid = t->target.rowid, *table = table_text(&p->table);

    hf_buf_printf(out, "INSERT OR ABORT INTO %s(%s", table, table_text(&p->names));
    if (copies_rowid(t))
        hf_buf_printf(out, ", %s", rowid);
    hf_buf_printf(out, ") SELECT %s", table_text(&p->values));
    if (copies_rowid(t) && t->target.n_keys != 0)
        hf_buf_printf(out, ", iif(%s AND EXISTS (SELECT 1 FROM %s WHERE %s = ?1), NULL, ?1)", table_text(&p->has_key),
                      table, rowid);
    else if (copies_rowid(t))
        hf_buf_printf(out, ", ?1");
    hf_buf_printf(out, " WHERE NOT EXISTS (SELECT 1 FROM %s WHERE %s)", table, table_text(&p->key));
}

void table_plan_rows(struct table_import *t)
{
    struct row_statements *sql = &t->sql;
    bool has_rowid = copies_rowid(t);
    struct parts p = {0};
    struct hf_buf *all[] = {&p.table, &p.names,       &p.values, &p.exact_values, &p.assignments,
                            &p.types, &p.value_types, &p.key,    &p.has_key};

    table_free_statements(sql);
    table_put_name(&p.table, "", t->to);
    if (has_rowid)
        hf_buf_put_u8(&sql->is_key, t->target.n_keys == 0);
    for (const struct column *c = t->target.columns; c < t->target.columns + t->target.n_columns; c++) {
        if (!is_copied(t, c))
            continue;
        hf_buf_put_u8(&sql->is_key, c->key != 0);
        add_column(&p, c, (uint32_t)sql->is_key.len, has_rowid);
    }
    if (t->target.n_keys == 0)
        hf_buf_printf(&p.key, "%s = ?1", t->target.rowid);
    else if (has_rowid) /* the key of such a table can be NULL in many rows */
        hf_buf_printf(&p.key, " AND (%s OR %s = ?1)", table_text(&p.has_key), t->target.rowid);
    put_select(t, table_text(&p.names), &sql->select);
    put_insert(t, &p, &sql->insert);
    hf_buf_printf(&sql->compare, "SELECT (%s) IS (%s) AND (0%s) IS (0%s) AS is_equal FROM %s WHERE %s",
                  table_text(&p.names), table_text(&p.exact_values), table_text(&p.types), table_text(&p.value_types),
                  table_text(&p.table), table_text(&p.key));
    hf_buf_printf(&sql->update, "UPDATE OR ABORT %s SET %s WHERE %s", table_text(&p.table), table_text(&p.assignments),
                  table_text(&p.key));
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        hf_buf_free(all[i]);
}

void table_free_statements(struct row_statements *sql)
{
    hf_buf_free(&sql->select);
    hf_buf_free(&sql->compare);
    hf_buf_free(&sql->insert);
    hf_buf_free(&sql->update);
    hf_buf_free(&sql->is_key);
}
