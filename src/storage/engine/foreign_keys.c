/* foreign_keys.c: keeps the rows that refer to a table which a migration drops.
 *
 * While foreign keys are enforced, DROP TABLE first deletes all rows of the table, with the actions of the keys that
 * refer to it. Migration tools prevent that with PRAGMA foreign_keys = OFF, but some send each statement in a stream of
 * its own. The caller therefore remembers the pragma (enum hf_engine_migration). It affects only DROP TABLE, so the
 * user's other clients keep the enforcement of their keys. A file that was written for SQLite, where they are off by
 * default, has no such pragma, so its DROP TABLE is refused. */
#include "engine/connection.h"
#include "engine/guard.h"
#include "pipeline/ddl.h"

/* A tool rebuilds a table by creating a copy, dropping the original, and renaming the copy. At the drop, the copy is
 * the newest table and has the columns of the original's primary key. No table refers to it yet, and it refers to the
 * original only if that refers to itself. */
static bool has_copy(sqlite3 *db, struct hf_slice name)
{
    static const char query[] =
        "WITH tables AS (SELECT rowid AS position, name COLLATE NOCASE AS name FROM sqlite_master"
        "  WHERE type = 'table' AND rootpage <> 0 AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'),"
        " keys AS (SELECT t.name AS child, k.\"table\" COLLATE NOCASE AS parent"
        "  FROM tables t, pragma_foreign_key_list(t.name) k)"
        "SELECT 1 FROM (SELECT name FROM tables ORDER BY position DESC LIMIT 1) copy WHERE copy.name <> ?1"
        " AND (SELECT count(*) > 0 AND total(o.pk > 0) = (SELECT total(pk > 0) FROM pragma_table_info(?1))"
        "  FROM pragma_table_info(?1) o, pragma_table_info(copy.name) c WHERE o.name = c.name COLLATE NOCASE)"
        " AND NOT EXISTS (SELECT 1 FROM keys WHERE parent = copy.name AND child <> copy.name)"
        " AND EXISTS (SELECT 1 FROM keys WHERE parent = ?1 AND child = copy.name)"
        "  <= EXISTS (SELECT 1 FROM keys WHERE parent = ?1 AND child = ?1)";
    struct hf_buf table = {0};
    sqlite3_stmt *stmt;
    int rc = sqlite3_prepare_v2(db, query, -1, &stmt, NULL);

    hf_ddl_unquote(name, &table);
    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text64(stmt, 1, (const char *)table.data, table.len, SQLITE_STATIC, SQLITE_UTF8);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(stmt);
    sqlite3_finalize(stmt);
    hf_buf_free(&table);
    return rc != SQLITE_DONE; /* after an error, the rows are kept */
}

/* Reports whether the statement drops a table while foreign keys are enforced only by default. */
static bool drops_table(const struct hf_engine *e, struct hf_slice sql, struct hf_ddl *ddl)
{
    return e->has_foreign_keys && e->pragma != HF_ENGINE_PRAGMA_ON && hf_ddl_parse(sql, ddl) &&
           strcmp(ddl->verb, "drop") == 0 && strcmp(ddl->kind, "table") == 0;
}

/* The query returns another one for each key with an action. That has a row if the key may refer to a row. */
bool foreign_keys_would_cascade(struct hf_engine *e, struct hf_slice sql)
{
    static const char query[] =
        "SELECT printf('SELECT 1 FROM \"%w\" NOT INDEXED WHERE \"%w\" NOTNULL AND EXISTS (SELECT 1 FROM \"%w\" NOT "
        "INDEXED)', t.name, k.\"from\", ?1) FROM sqlite_master t, pragma_foreign_key_list(t.name) k"
        " WHERE t.type = 'table' AND instr(lower(t.sql), 'references') AND t.name <> ?1 COLLATE NOCASE"
        " AND k.\"table\" = ?1 COLLATE NOCASE AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";
    const struct hf_sql_rights *rights = &e->caller.rights;
    sqlite3_stmt *keys = NULL, *rows;
    struct hf_buf table = {0};
    bool is_found = false;
    struct hf_ddl ddl;

    if (!e->config.is_writer || !drops_table(e, sql, &ddl))
        return false;
    hf_ddl_unquote(ddl.name, &table);
    hf_buf_put_u8(&table, 0);
    /* A user who may not drop the table must not learn whether it has rows. */
    if ((rights->allows == NULL || rights->allows(rights, (const char *)table.data, HF_SQL_ACCESS_SCHEMA)) &&
        sqlite3_prepare_v2(e->db, query, -1, &keys, NULL) == SQLITE_OK)
        sqlite3_bind_text(keys, 1, (const char *)table.data, -1, SQLITE_STATIC);
    while (keys != NULL && !is_found && sqlite3_step(keys) == SQLITE_ROW) {
        is_found =
            sqlite3_prepare_v2(e->db, (const char *)sqlite3_column_text(keys, 0), -1, &rows, NULL) == SQLITE_OK &&
            sqlite3_step(rows) == SQLITE_ROW;
        sqlite3_finalize(rows);
    }
    sqlite3_finalize(keys);
    hf_buf_free(&table);
    return is_found;
}

bool foreign_keys_suspend(struct hf_engine *e, struct hf_slice sql)
{
    enum hf_engine_migration migration = e->caller.migration;
    struct hf_ddl ddl;

    if (migration == HF_ENGINE_NO_MIGRATION || !drops_table(e, sql, &ddl) ||
        (migration == HF_ENGINE_MAY_MIGRATE && !has_copy(e->db, ddl.name)))
        return false;
    sqlite3_db_config(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, 0, (int *)NULL);
    return true;
}

void foreign_keys_resume(struct hf_engine *e)
{
    if (e->db != NULL)
        sqlite3_db_config(e->db, SQLITE_DBCONFIG_ENABLE_FKEY, (int)e->has_foreign_keys, (int *)NULL);
}

void foreign_keys_note(struct hf_engine *e, bool has_written)
{
    bool is_open = hf_engine_in_transaction(e);

    if ((hf_guard_seen(e->guard) & HF_GUARD_FOREIGN_KEYS) != 0 && !is_open)
        e->pragma = e->has_foreign_keys ? HF_ENGINE_PRAGMA_ON : HF_ENGINE_PRAGMA_OFF;
    else if (!e->has_foreign_keys && (has_written || is_open) && e->pragma == HF_ENGINE_PRAGMA_OFF)
        e->pragma = HF_ENGINE_PRAGMA_USED;
    else if (!e->has_foreign_keys && has_written && e->pragma == HF_ENGINE_NO_PRAGMA)
        e->pragma = HF_ENGINE_PRAGMA_ON;
}

enum hf_engine_pragma hf_engine_take_pragma(struct hf_engine *e)
{
    enum hf_engine_pragma pragma = e->pragma;

    e->pragma = HF_ENGINE_NO_PRAGMA;
    return pragma;
}
