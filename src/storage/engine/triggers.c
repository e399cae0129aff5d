/* triggers.c: see triggers.h. */
#include "engine/triggers.h"

#include "engine/commands.h"
#include "pipeline/ddl.h"
#include "pipeline/schema_events.h"

/* ---- PRAGMA recursive_triggers ----------------------------------------------------------------------- */

static enum hf_sql_recursion wanted_recursion(const struct hf_engine *e)
{
    if (e->stream.recursion != HF_SQL_RECURSION_DEFAULT)
        return e->stream.recursion;
    return e->caller.has_recursive_triggers ? HF_SQL_RECURSION_ON : HF_SQL_RECURSION_OFF;
}

/* Running the pragma expires the compiled statements, which depend on it. */
int triggers_set_recursion(struct hf_engine *e)
{
    enum hf_sql_recursion wanted = wanted_recursion(e);
    int rc;

    if (wanted == e->recursion)
        return SQLITE_OK;
    rc = sqlite3_exec(e->db,
                      wanted == HF_SQL_RECURSION_ON ? "PRAGMA recursive_triggers=ON" : "PRAGMA recursive_triggers=OFF",
                      NULL, NULL, NULL);
    e->recursion = rc == SQLITE_OK ? wanted : HF_SQL_RECURSION_DEFAULT;
    return rc;
}

const char *triggers_take_recursion(struct hf_engine *e, bool is_only_statement)
{
    enum hf_sql_recursion value = HF_SQL_RECURSION_DEFAULT;
    sqlite3_stmt *stmt = NULL;

    if (sqlite3_prepare_v2(e->db, "PRAGMA recursive_triggers", -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW)
        value = sqlite3_column_int(stmt, 0) != 0 ? HF_SQL_RECURSION_ON : HF_SQL_RECURSION_OFF;
    sqlite3_finalize(stmt);
    if (value == HF_SQL_RECURSION_DEFAULT)
        return "PRAGMA recursive_triggers could not be set";
    if (is_only_statement && value != wanted_recursion(e))
        return "PRAGMA recursive_triggers would have no effect, because its stream ends with it; send it in the "
               "transaction, or change the default with SQL.DATABASE ALTER name RECURSIVETRIGGERS ON|OFF";
    e->stream.recursion = value;
    return NULL;
}

/* ---- schema events ----------------------------------------------------------------------------------- */

#define TRIGGERS_BY(column) "SELECT name FROM sqlite_master WHERE type = 'trigger' AND " column " = ?1 COLLATE NOCASE"

static const char *unquote(struct hf_slice token, struct hf_buf *out)
{
    hf_ddl_unquote(token, out);
    hf_buf_put_u8(out, 0);
    return (const char *)out->data;
}

static void put_event(struct hf_buf *events, enum hf_schema_event event, const char *table, const char *trigger)
{
    hf_buf_put_u8(events, (uint8_t)event);
    hf_buf_put_slice(events, hf_slice_str(table));
    hf_buf_put_slice(events, hf_slice_str(trigger));
}

/* Appends an event for each trigger that the query returns for this name. */
static int put_each(sqlite3 *db, const char *query, const char *name, struct hf_buf *events, enum hf_schema_event event,
                    const char *table)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(db, query, -1, &stmt, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC);
    while (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *trigger = (const char *)sqlite3_column_text(stmt, 0);

        rc = trigger == NULL ? SQLITE_NOMEM : events->len > COMMANDS_EVENT_BYTES_MAX ? SQLITE_TOOBIG : SQLITE_OK;
        if (rc == SQLITE_OK)
            put_event(events, event, table, trigger);
    }
    sqlite3_finalize(stmt);
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* A statement that does nothing because of IF EXISTS or IF NOT EXISTS has no events, except for a view. Those change no
 * record. */
static int foresee(sqlite3 *db, struct hf_slice sql, const struct hf_ddl *ddl, const char *name, struct hf_buf *other,
                   struct hf_buf *events)
{
    bool creates = strcmp(ddl->verb, "create") == 0;
    const char *new_name;
    int rc;

    if (strcmp(ddl->kind, "trigger") == 0)
        return creates ? put_each(db, "SELECT ?1 WHERE NOT EXISTS (" TRIGGERS_BY("name") ")", name, events,
                                  HF_TRIGGER_ATTACHED, unquote(hf_ddl_trigger_table(sql), other))
                       : put_each(db, TRIGGERS_BY("name"), name, events, HF_TRIGGER_DROPPED, "");
    if (strcmp(ddl->kind, "table") == 0 && sqlite3_table_column_metadata(db, "main", name, NULL, NULL, NULL, NULL, NULL,
                                                                         NULL) == (creates ? SQLITE_OK : SQLITE_ERROR))
        return SQLITE_OK;
    put_event(events, creates ? HF_TABLE_APPEARED : HF_TABLE_VANISHED, name, "");
    rc = creates ? SQLITE_OK : put_each(db, TRIGGERS_BY("tbl_name"), name, events, HF_TRIGGER_DETACHED, name);
    if (rc != SQLITE_OK || ddl->new_name.len == 0)
        return rc;
    new_name = unquote(ddl->new_name, other);
    put_event(events, HF_TABLE_APPEARED, new_name, "");
    return put_each(db, TRIGGERS_BY("tbl_name"), name, events, HF_TRIGGER_ATTACHED, new_name);
}

int triggers_foresee(struct hf_engine *e, struct hf_slice sql, struct hf_buf *events)
{
    struct hf_buf name = {0}, other = {0};
    struct hf_ddl ddl;
    int rc;

    if (!hf_ddl_parse(sql, &ddl) || strcmp(ddl.kind, "index") == 0 ||
        (strcmp(ddl.verb, "alter") == 0 && ddl.new_name.len == 0))
        return SQLITE_OK;
    e->vfs.message = NULL;
    rc = foresee(e->db, sql, &ddl, unquote(ddl.name, &name), &other, events);
    hf_buf_free(&name);
    hf_buf_free(&other);
    return commands_event_bytes(e->commands) + events->len > COMMANDS_EVENT_BYTES_MAX ? SQLITE_TOOBIG : rc;
}
