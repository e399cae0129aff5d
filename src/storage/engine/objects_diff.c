/* objects_diff.c: infers from two schemas what the statements between them have done. See objects.h. */
#include "engine/objects.h"

#include "base/sql_token.h"
#include "engine/commands.h"
#include "pipeline/schema_events.h"

/* Returns the object of this name and kind, or NULL. */
static const struct object *counterpart(const struct objects *all, const struct object *o)
{
    const struct object *other = objects_find(all, o->name, o->kind == OBJECT_TRIGGER);

    return other != NULL && other->kind == o->kind ? other : NULL;
}

static bool is_in(const struct objects *all, const struct object *o)
{
    const struct object *other = counterpart(all, o);

    return other != NULL && hf_slice_eq(other->sql, o->sql);
}

/* ---- forbidden objects ------------------------------------------------------------------------------- */

static bool begins_with(struct hf_slice name, const char *prefix)
{
    return name.len >= strlen(prefix) && hf_slice_is(hf_slice(name.ptr, strlen(prefix)), prefix);
}

/* Every user may read the tables whose names SQLite reserves. */
static bool has_reserved_name(const struct object *o)
{
    static const char *const tables[] = {"sqlite_sequence", "sqlite_stat1", "sqlite_stat2", "sqlite_stat3",
                                         "sqlite_stat4"};

    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        if (o->kind == OBJECT_TABLE && o->root != 0 && hf_slice_is(o->name, tables[i]))
            return false;
    return begins_with(o->name, "sqlite_") || hf_slice_is(o->name, COMMANDS_TABLE);
}

/* SQLite ignores the text after the first statement, but whoever restores a dump would run it. */
static bool is_one_statement(const struct object *o)
{
    struct hf_slice sql = o->sql;
    bool is_in_body = o->kind == OBJECT_TRIGGER, is_after_semicolon = false;

    for (struct hf_slice token; (token = hf_sql_token(&sql)).len != 0; is_after_semicolon = token.ptr[0] == ';') {
        if (is_after_semicolon && !is_in_body)
            return false;
        if (is_after_semicolon && hf_slice_is(token, "end"))
            is_in_body = false;
    }
    return true;
}

static const char *fault_of(const struct object *o)
{
    struct hf_slice sql = o->sql;

    if (o->kind == OBJECT_INDEX && sql.len == 0 && begins_with(o->name, "sqlite_autoindex_"))
        return NULL;
    if (has_reserved_name(o))
        return "its name is reserved";
    if (!hf_slice_is(hf_sql_token(&sql), "create") || !is_one_statement(o))
        return "its text is not one CREATE statement";
    return begins_with(hf_sql_token(&sql), "temp") ? "it is temporary" : NULL;
}

const struct object *objects_find_forbidden(const struct objects *before, const struct objects *after,
                                            const char **reason)
{
    for (size_t i = 0; i < after->n; i++)
        if (!is_in(before, &after->at[i]) && (*reason = fault_of(&after->at[i])) != NULL)
            return &after->at[i];
    return NULL;
}

/* ---- the summary ------------------------------------------------------------------------------------- */

static void add_statement(struct hf_summary *summary, const char *verb, const struct object *o)
{
    static const char *const kinds[] = {"TABLE", "VIEW", "INDEX", "TRIGGER"};
    struct hf_buf text = {0};

    hf_buf_printf(&text, "%s %s \"", verb, kinds[o->kind]);
    for (size_t i = 0; i < o->name.len; i++) {
        hf_buf_put(&text, "\"", o->name.ptr[i] == '"');
        hf_buf_put_u8(&text, o->name.ptr[i]);
    }
    hf_buf_put_u8(&text, '"');
    hf_summary_add(summary, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static bool needs_statement(const struct objects *others, const struct object *o)
{
    return !begins_with(o->name, "sqlite_") && !is_in(others, o);
}

void objects_summarize(const struct objects *before, const struct objects *after, struct hf_summary *summary)
{
    for (size_t i = 0; i < before->n; i++) {
        const struct object *o = &before->at[i];

        if (needs_statement(after, o) && (o->kind <= OBJECT_VIEW || objects_find(after, o->table, false) != NULL))
            add_statement(summary, o->kind == OBJECT_TABLE && counterpart(after, o) != NULL ? "ALTER" : "DROP", o);
    }
    for (unsigned kind = 0; kind <= OBJECT_TRIGGER; kind++) {
        for (size_t i = 0; i < after->n; i++) {
            const struct object *o = &after->at[i];

            if (o->kind == kind && needs_statement(before, o) &&
                (kind != OBJECT_TABLE || counterpart(before, o) == NULL))
                hf_summary_add(summary, o->sql);
        }
    }
}

/* ---- events ------------------------------------------------------------------------------------------ */

static void put_event(struct hf_buf *events, enum hf_schema_event event, struct hf_slice table,
                      const struct object *trigger)
{
    hf_buf_put_u8(events, (uint8_t)event);
    hf_buf_put_slice(events, table);
    hf_buf_put_slice(events, trigger != NULL ? trigger->name : hf_slice_str(""));
}

static bool has_trigger(const struct objects *all, const struct object *trigger)
{
    const struct object *other = counterpart(all, trigger);

    return other != NULL && objects_find(all, other->table, false) == objects_find(all, trigger->table, false);
}

/* A new row of sqlite_schema gets a rowid above that of every row that has remained. */
static uint64_t last_kept_rowid(const struct objects *before, const struct objects *after)
{
    uint64_t last = 0;

    for (size_t i = 0; i < before->n; i++) {
        const struct object *o = &before->at[i], *other = counterpart(after, o);

        if (o->kind <= OBJECT_VIEW && o->rowid > last && other != NULL && other->rowid == o->rowid && is_in(after, o))
            last = o->rowid;
    }
    return last;
}

/* The newest table can return with its former row and root, so a new text counts too in that case. */
static bool is_rebuilt(const struct object *before, const struct object *after, uint64_t last_kept)
{
    return before->rowid != after->rowid || before->root != after->root ||
           (after->rowid > last_kept && !hf_slice_eq(before->sql, after->sql));
}

void objects_put_events(const struct objects *before, const struct objects *after, struct hf_buf *events)
{
    uint64_t last_kept = last_kept_rowid(before, after);

    for (size_t i = 0; i < before->n; i++) {
        const struct object *o = &before->at[i];
        const struct object *former = objects_find(before, o->table, false),
                            *table = objects_find(after, o->table, false);

        if (o->kind <= OBJECT_VIEW && counterpart(after, o) == NULL)
            put_event(events, HF_TABLE_VANISHED, o->name, NULL);
        if (o->kind != OBJECT_TRIGGER || former == NULL || has_trigger(after, o))
            continue;
        if (table != NULL && !is_rebuilt(former, table, last_kept)) {
            put_event(events, HF_TRIGGER_DROPPED, hf_slice_str(""), o);
            continue;
        }
        put_event(events, HF_TRIGGER_DETACHED, o->table, o);
        if (table != NULL && table->kind == former->kind)
            put_event(events, HF_TABLE_APPEARED, o->table, NULL);
    }
    for (size_t i = 0; i < after->n; i++) {
        const struct object *o = &after->at[i];

        if (o->kind <= OBJECT_VIEW && counterpart(before, o) == NULL)
            put_event(events, HF_TABLE_APPEARED, o->name, NULL);
        else if (o->kind == OBJECT_TRIGGER && !has_trigger(before, o))
            put_event(events, HF_TRIGGER_ATTACHED, o->table, o);
    }
}
