/* alter.c: see alter.h. Like libSQL, it replaces the column's definition in the stored CREATE TABLE. libSQL stops
 * there, which can leave rows and indexes that contradict the schema. Here the rows are checked and, if necessary,
 * rewritten.
 *
 * The new text is first tried in an empty database. Everything else is one savepoint of the user's connection, without
 * triggers and foreign keys. A statement can be preempted, so temporary data is in SQLite's memory or in struct alter.
 */
#include "engine/alter.h"

#include "engine/guard.h"
#include "pipeline/ddl.h"

#include <stdarg.h>

enum affinity { AFFINITY_NONE, AFFINITY_TEXT, AFFINITY_NUMERIC, AFFINITY_REAL };

/* A column in the old or the new table. The texts are allocated by SQLite. */
struct column {
    char *type, *collation, *default_text; /* the last is NULL if there is no default */
    char *keys;                            /* describes what determines the B-trees and records of the table */
    enum affinity affinity;
    int is_not_null, is_in_primary_key, is_autoincrement;
    bool is_generated;
};

struct job {
    struct hf_engine *e;
    struct alter *a;
    const char *table, *column;
    struct column before, after;
    bool is_strict, is_without_rowid;
    int rc; /* the first failure; from then on, no statement runs */
};

/* ---- statements -------------------------------------------------------------------------------------- */

static int set_message(struct alter *a, int rc, const char *message)
{
    hf_buf_printf(&a->message, "%s%c", message, '\0');
    return rc;
}

__attribute__((format(printf, 3, 4))) static void refuse(struct job *j, int rc, const char *format, ...)
{
    char reason[600];
    va_list args;

    if (j->rc != SQLITE_OK)
        return;
    va_start(args, format);
    sqlite3_vsnprintf(sizeof reason, reason, format, args);
    va_end(args);
    hf_buf_printf(&j->a->message, "cannot alter the column %.200s.%.200s: ", j->table, j->column);
    j->rc = set_message(j->a, rc, reason);
}

static char *copy(struct job *j, const char *text)
{
    char *result = sqlite3_mprintf("%s", text != NULL ? text : "");

    if (result == NULL && j->rc == SQLITE_OK)
        j->rc = SQLITE_NOMEM;
    return result;
}

static char *first_value(struct job *j, sqlite3 *db, const char *format, va_list args)
{
    char *sql = j->rc == SQLITE_OK ? sqlite3_vmprintf(format, args) : NULL, *value = NULL;
    sqlite3_stmt *stmt = NULL;
    int rc = sql != NULL ? sqlite3_prepare_v2(db, sql, -1, &stmt, NULL) : SQLITE_NOMEM;

    j->e->stmt = stmt;
    if (rc == SQLITE_OK)
        rc = sqlite3_step(stmt);
    if (rc == SQLITE_ROW && sqlite3_column_type(stmt, 0) != SQLITE_NULL)
        value = copy(j, (const char *)sqlite3_column_text(stmt, 0));
    j->e->stmt = NULL;
    if (rc == SQLITE_ERROR && db != j->e->db)
        refuse(j, rc, "%s", sqlite3_errmsg(db));
    else if (rc != SQLITE_ROW && rc != SQLITE_DONE && j->rc == SQLITE_OK)
        j->rc = rc;
    sqlite3_finalize(stmt);
    sqlite3_free(sql);
    return value;
}

/* Returns the first value of the result as a text, or NULL. The format is that of sqlite3_mprintf. */
static char *query(struct job *j, sqlite3 *db, const char *format, ...)
{
    va_list args;
    char *value;

    va_start(args, format);
    value = first_value(j, db, format, args);
    va_end(args);
    return value;
}

/* Likewise; reports whether there is a value. */
static bool run(struct job *j, sqlite3 *db, const char *format, ...)
{
    va_list args;
    char *value;
    bool has_value;

    va_start(args, format);
    value = first_value(j, db, format, args);
    va_end(args);
    has_value = value != NULL;
    sqlite3_free(value);
    return has_value;
}

/* ---- the two definitions ----------------------------------------------------------------------------- */

static bool has_part(const char *type, const char *pattern)
{
    return sqlite3_strlike(pattern, type, 0) == 0;
}

/* INTEGER and NUMERIC differ only in a CAST. */
static enum affinity affinity_of(const char *type, bool is_strict)
{
    if (has_part(type, "%INT%"))
        return AFFINITY_NUMERIC;
    if (has_part(type, "%CHAR%") || has_part(type, "%CLOB%") || has_part(type, "%TEXT%"))
        return AFFINITY_TEXT;
    if (*type == '\0' || has_part(type, "%BLOB%") || (is_strict && has_part(type, "ANY")))
        return AFFINITY_NONE;
    if (has_part(type, "%REAL%") || has_part(type, "%FLOA%") || has_part(type, "%DOUB%"))
        return AFFINITY_REAL;
    return AFFINITY_NUMERIC;
}

/* With the prefix temp, no table of a user can hide a pragma function. */
static void describe(struct job *j, sqlite3 *db, struct column *c)
{
    static const char keys[] =
        "SELECT group_concat(part, ' ') FROM (SELECT 0, cid, quote(name) || pk || ',' || hidden AS part"
        "  FROM temp.pragma_table_xinfo(%Q)"
        " UNION ALL SELECT l.name, i.seqno, quote(l.name) || l.origin || i.cid || ',' || i.\"desc\" || i.\"key\""
        "  FROM temp.pragma_index_list(%Q) l, temp.pragma_index_xinfo(l.name) i WHERE l.origin <> 'c' ORDER BY 1, 2)";
    static const char property[] = "SELECT %s FROM temp.pragma_table_xinfo(%Q) WHERE name = %Q COLLATE NOCASE";
    const char *type = NULL, *collation = NULL;

    c->keys = query(j, db, keys, j->table, j->table);
    c->default_text = query(j, db, property, "dflt_value", j->table, j->column);
    c->is_generated = run(j, db, property, "nullif(hidden, 0)", j->table, j->column);
    if (j->rc == SQLITE_OK)
        j->rc = sqlite3_table_column_metadata(db, "main", j->table, j->column, &type, &collation, &c->is_not_null,
                                              &c->is_in_primary_key, &c->is_autoincrement);
    c->type = copy(j, type);
    c->collation = copy(j, collation);
    if (j->rc == SQLITE_OK)
        c->affinity = affinity_of(c->type, j->is_strict);
}

static void forget(struct column *c)
{
    sqlite3_free(c->type);
    sqlite3_free(c->collation);
    sqlite3_free(c->default_text);
    sqlite3_free(c->keys);
}

/* Runs with the user's permissions until the new table has been tried. A constraint reveals something about the rows,
 * so the user must be allowed to read them. */
static void read_definitions(struct job *j)
{
    struct hf_engine *e = j->e;
    sqlite3 *trial = NULL;
    char *create;

    run(j, e->db, "SELECT * FROM main.\"%w\" LIMIT 0", j->table);
    create =
        query(j, e->db, "SELECT sql FROM sqlite_master WHERE type = 'table' AND name = %Q COLLATE NOCASE", j->table);
    if (create == NULL || !column_replace(hf_slice_str(create), &j->a->change, &j->a->create))
        refuse(j, SQLITE_ERROR, "its definition was not found in the schema");
    hf_buf_put_u8(&j->a->create, 0);
    sqlite3_free(create);
    if (j->rc == SQLITE_OK)
        j->rc = sqlite3_open_v2(":memory:", &trial, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
    if (j->rc == SQLITE_OK)
        j->rc = hf_guard_extend(e->guard, trial);
    run(j, trial, "%s", j->a->create.data);
    hf_guard_trust(e->guard);
    j->is_strict = run(j, trial, "SELECT 1 FROM temp.pragma_table_list(%Q) WHERE strict", j->table);
    j->is_without_rowid = run(j, trial, "SELECT 1 FROM temp.pragma_table_list(%Q) WHERE wr", j->table);
    describe(j, trial, &j->after);
    sqlite3_close(trial);
    describe(j, e->db, &j->before);
}

static bool changes_order(const struct job *j)
{
    return j->before.affinity != j->after.affinity || sqlite3_stricmp(j->before.collation, j->after.collation) != 0;
}

static void check_structure(struct job *j)
{
    const struct column *before = &j->before, *after = &j->after;
    const char *reason = NULL;

    if (before->is_generated || after->is_generated)
        reason = "generated columns cannot be altered";
    else if (before->is_in_primary_key != after->is_in_primary_key)
        reason = "PRIMARY KEY cannot be added or removed";
    else if (before->is_autoincrement != after->is_autoincrement)
        reason = "AUTOINCREMENT cannot be added or removed";
    else if (before->keys == NULL || after->keys == NULL || strcmp(before->keys, after->keys) != 0)
        reason = before->is_in_primary_key ? "the table's PRIMARY KEY or a UNIQUE constraint would change"
                                           : "UNIQUE cannot be added or removed";
    else if (j->is_without_rowid && before->is_in_primary_key && changes_order(j))
        reason = "the primary key of a WITHOUT ROWID table must keep its affinity and collation";
    if (reason != NULL)
        refuse(j, SQLITE_ERROR, "%s; copy the rows to a new table instead", reason);
}

/* ---- the rows ---------------------------------------------------------------------------------------- */

/* Returns the condition for a value v that the affinity would change, other than in its type. A comparison with a CAST
 * converts v exactly if the column would. */
static const char *loss_of(enum affinity affinity)
{
#define IS_NUMBER_IN_OTHER_FORM                                                                                        \
    "typeof(v) = 'text' AND v = CAST(v AS NUMERIC) AND v COLLATE BINARY NOT IN "                                       \
    "(CAST(v AS NUMERIC) || '', CAST(v AS REAL) || '')"
    switch (affinity) {
    case AFFINITY_TEXT:
        return "typeof(v) = 'real' AND CAST(v || '' AS REAL) <> v";
    case AFFINITY_NUMERIC:
        return IS_NUMBER_IN_OTHER_FORM;
    case AFFINITY_REAL:
        return IS_NUMBER_IN_OTHER_FORM " OR v = CAST(v AS NUMERIC) AND CAST(v AS REAL) <> CAST(v AS NUMERIC)";
    case AFFINITY_NONE:
        break;
    }
    return "0";
#undef IS_NUMBER_IN_OTHER_FORM
}

/* With the old definition. */
static void check_values(struct job *j)
{
    sqlite3 *db = j->e->db;
    char *value = NULL;

    if (j->after.is_not_null && !j->before.is_not_null &&
        run(j, db, "SELECT 1 FROM main.\"%w\" WHERE \"%w\" IS NULL", j->table, j->column))
        refuse(j, SQLITE_CONSTRAINT_NOTNULL, "it contains NULL; update or delete those rows first");
    if (j->after.affinity != j->before.affinity)
        value = query(j, db, "SELECT quote(v) FROM (SELECT +\"%w\" AS v FROM main.\"%w\") WHERE %s", j->column,
                      j->table, loss_of(j->after.affinity));
    if (value != NULL)
        refuse(j, SQLITE_MISMATCH,
               "the new type would change the value %.100s; convert such values with UPDATE and CAST first", value);
    sqlite3_free(value);
}

/* A row that is older than ADD COLUMN does not store the column, and reads as its current default. UPDATE stores the
 * value. It does not write the pages of complete rows. */
static void store_defaults(struct job *j)
{
    const char *before = j->before.default_text, *after = j->after.default_text;

    if (before == NULL ? after != NULL && !j->before.is_not_null
                       : after == NULL || strcmp(before, after) != 0 || j->before.affinity != j->after.affinity)
        run(j, j->e->db, "UPDATE OR ABORT main.\"%w\" SET \"%w\" = \"%w\" WHERE %d OR \"%w\" IS NULL", j->table,
            j->column, j->column, before != NULL, j->column);
}

static void set_option(sqlite3 *db, int option, bool is_on)
{
    sqlite3_db_config(db, option, (int)is_on, (int *)NULL);
}

static void replace_definition(struct job *j)
{
    sqlite3 *db = j->e->db;

    if (j->rc != SQLITE_OK)
        return;
    set_option(db, SQLITE_DBCONFIG_DEFENSIVE, false);
    set_option(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, true);
    run(j, db, "UPDATE sqlite_master SET sql = %Q WHERE type = 'table' AND name = %Q COLLATE NOCASE", j->a->create.data,
        j->table);
    set_option(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, false);
    set_option(db, SQLITE_DBCONFIG_DEFENSIVE, true);
    if (j->rc == SQLITE_OK)
        j->rc = connection_touch_schema(j->e);
}

/* The indexes must first agree with the new definition, or UPDATE would not find their entries. UPDATE then applies the
 * affinity and computes the generated columns. A REAL column stores whole numbers as integers. */
static void convert_rows(struct job *j)
{
    sqlite3 *db = j->e->db;
    const char *c = j->column;

    run(j, db, "REINDEX main.\"%w\"", j->table);
    if (j->before.affinity == AFFINITY_REAL)
        run(j, db, "UPDATE OR ABORT main.\"%w\" SET \"%w\" = iif(typeof(\"%w\") = 'integer', \"%w\" + 0.0, \"%w\")",
            j->table, c, c, c, c);
    else
        run(j, db, "UPDATE OR ABORT main.\"%w\" SET \"%w\" = \"%w\"", j->table, c, c);
}

/* The pragma would take a name that is a number for a limit, and check all tables. Its function discards the message of
 * an error in an expression. */
static void check_rows(struct job *j)
{
    bool has_failed = j->rc != SQLITE_OK;
    char *fault = query(j, j->e->db,
                        "SELECT quick_check FROM temp.pragma_quick_check(%Q) WHERE quick_check <> 'ok'"
                        " AND instr(lower(quick_check), lower(%Q))",
                        j->table, j->table);

    if (!has_failed && j->rc == SQLITE_ERROR) {
        j->rc = SQLITE_OK;
        refuse(j, SQLITE_ERROR,
               "a CHECK constraint cannot be evaluated for an existing row, for example because of malformed JSON or "
               "the current time");
    }
    if (fault != NULL)
        refuse(j, SQLITE_CONSTRAINT, "existing rows violate the new definition: %.300s", fault);
    sqlite3_free(fault);
}

static void change_table(struct job *j)
{
    struct hf_engine *e = j->e;

    check_values(j);
    if (j->rc != SQLITE_OK)
        return;
    set_option(e->db, SQLITE_DBCONFIG_ENABLE_TRIGGER, false);
    set_option(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, false);
    store_defaults(j);
    replace_definition(j);
    if (changes_order(j))
        convert_rows(j);
    if (changes_order(j) || j->a->change.has_check || (j->is_strict && strcmp(j->before.type, j->after.type) != 0))
        check_rows(j);
}

/* ---- the interface ----------------------------------------------------------------------------------- */

static void put_name(struct hf_buf *out, struct hf_slice token)
{
    hf_ddl_unquote(token, out);
    hf_buf_put_u8(out, 0);
}

int alter_compile(struct hf_engine *e, struct alter *a, sqlite3_stmt **stmt)
{
    static const char not_a_table[] = "cannot rename columns";
    const struct column_change *c = &a->change;
    struct hf_buf *sql = &a->create;
    int rc;

    if (c->fault != NULL)
        return set_message(a, SQLITE_ERROR, c->fault);
    hf_buf_printf(sql, "ALTER TABLE ");
    hf_buf_put(sql, c->database.ptr, c->database.len);
    hf_buf_put(sql, ".", c->database.len != 0);
    hf_buf_put(sql, c->table.ptr, c->table.len);
    hf_buf_printf(sql, " RENAME COLUMN ");
    hf_buf_put(sql, c->column.ptr, c->column.len);
    hf_buf_printf(sql, " TO c%c", '\0');
    rc = sqlite3_prepare_v2(e->db, (const char *)sql->data, -1, stmt, NULL);
    sql->len = 0;
    if (rc == SQLITE_ERROR && strncmp(sqlite3_errmsg(e->db), not_a_table, strlen(not_a_table)) == 0)
        return set_message(a, rc, "ALTER COLUMN applies only to ordinary tables, not to views and virtual tables");
    return rc;
}

int alter_run(struct hf_engine *e, struct alter *a)
{
    struct job j = {.e = e, .a = a};

    put_name(&a->table, a->change.table);
    put_name(&a->column, a->change.column);
    j.table = (const char *)a->table.data;
    j.column = (const char *)a->column.data;
    a->has_started = true;
    a->was_open = hf_engine_in_transaction(e);
    run(&j, e->db, "SAVEPOINT alter_column");
    a->has_savepoint = j.rc == SQLITE_OK;
    read_definitions(&j);
    if (j.rc == SQLITE_OK)
        check_structure(&j);
    if (j.rc == SQLITE_OK)
        change_table(&j);
    forget(&j.before);
    forget(&j.after);
    run(&j, e->db, "RELEASE alter_column");
    a->has_savepoint &= j.rc != SQLITE_OK;
    return j.rc;
}

void alter_end(struct hf_engine *e, struct alter *a)
{
    static const char undo[] = "ROLLBACK TO alter_column; RELEASE alter_column";

    if (a->has_started && e->db != NULL) {
        set_option(e->db, SQLITE_DBCONFIG_ENABLE_TRIGGER, true);
        set_option(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, e->has_foreign_keys);
    }
    if (a->has_started && !a->was_open)
        hf_engine_rollback(e);
    else if (a->has_savepoint && hf_engine_in_transaction(e) &&
             sqlite3_exec(e->db, undo, NULL, NULL, NULL) != SQLITE_OK)
        hf_engine_rollback(e);
    hf_buf_free(&a->message);
    hf_buf_free(&a->table);
    hf_buf_free(&a->column);
    hf_buf_free(&a->create);
}
