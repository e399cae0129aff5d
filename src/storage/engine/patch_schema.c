/* patch_schema.c: checks the schema that a client's transaction leaves (R709). Most transactions write none of its
 * pages, and then cost one lookup for each of those. */
#include "engine/commands.h"
#include "engine/connection.h"
#include "engine/objects.h"

#define NAME_BYTES_SHOWN 100

void patch_recall_schema(struct hf_engine *e)
{
    struct patch *patch = &e->patch;
    struct hf_pages_sum sum = overlay_taken_state(&e->overlay).sum;

    if (patch->schema_pages.len != 0 && hf_pages_sum_eq(sum, patch->schema_sum))
        return;
    patch->schema_bytes = 0;
    patch->schema_sum = sum;
    if (objects_list_pages(&e->overlay, &patch->schema_pages) != 0)
        patch->schema_pages.len = 0;
    e->overlay.source_err = 0;
}

bool patch_is_schema_page(const struct hf_engine *e, uint32_t number)
{
    for (size_t at = 0; at < e->patch.schema_pages.len; at += 4)
        if (hf_load_u32(e->patch.schema_pages.data + at) == number)
            return true;
    return false;
}

/* If the pages are not known, the comparison of the rows decides. */
static bool writes_schema_page(struct hf_engine *e)
{
    const struct hf_buf *numbers = &e->patch.schema_pages;

    for (size_t at = 4; at < numbers->len; at += 4) /* the first is page 1 */
        if (overlay_is_written(&e->overlay, hf_load_u32(numbers->data + at)))
            return true;
    return numbers->len == 0;
}

static bool refuse_malformed(struct patching *p)
{
    return patch_refuse(p, SQLITE_CORRUPT, "the transaction leaves sqlite_schema malformed");
}

/* A former schema that is malformed counts as empty, so that a client can replace it. */
static bool read_both(struct patching *p, struct objects *before, struct objects *after)
{
    struct overlay *o = &p->e->overlay;
    int err = objects_read(o, true, before, NULL);
    bool is_known = err == 0;

    if (is_known || (o->source_err == 0 && (err == HF_E_INVALID || err == HF_E_LIMIT)))
        err = objects_read(o, false, after, &p->e->patch.schema_pages);
    if (err == HF_E_LIMIT && o->source_err == 0)
        return patch_refuse(p, SQLITE_TOOBIG, "the schema exceeds %u bytes", OBJECTS_BYTES_MAX);
    if (err == HF_E_INVALID && o->source_err == 0)
        return refuse_malformed(p);
    if (err != 0)
        return patch_fail(p, err);
    if (!p->changes_cookie && (!is_known || !hf_slice_eq(hf_buf_slice(&before->rows), hf_buf_slice(&after->rows))))
        return patch_refuse(p, SQLITE_CORRUPT,
                            "the transaction changes the schema but not the schema cookie; increment PRAGMA "
                            "schema_version in it");
    return true;
}

static bool is_allowed(struct patching *p, const struct objects *before, const struct objects *after)
{
    const char *reason = NULL;
    const struct object *o = objects_find_forbidden(before, after, &reason);

    return o == NULL || patch_refuse(p, SQLITE_AUTH, "the schema cannot contain \"%.*s\": %s",
                                     o->name.len < NAME_BYTES_SHOWN ? (int)o->name.len : NAME_BYTES_SHOWN,
                                     (const char *)o->name.ptr, reason);
}

int patch_open_anew(struct hf_engine *e)
{
    struct heap *former = heap_use(&e->heap);
    int rc;

    connection_end(e);
    e->budget.user = e->caller.user;
    budget_begin(&e->budget, &e->caller.limits, true);
    e->heap.budget = &e->budget;
    rc = connection_enter(e);
    e->heap.budget = NULL;
    budget_end_statement(&e->budget, 0);
    (void)heap_use(former);
    return rc;
}

uint64_t patch_schema_bytes(const struct hf_engine *e)
{
    int bytes = 0, highest = 0;

    (void)sqlite3_db_status(e->db, SQLITE_DBSTATUS_SCHEMA_USED, &bytes, &highest, false);
    return (uint64_t)(unsigned)bytes + 1;
}

/* SQLite resolves functions, collations and modules only when a statement uses them. */
static bool loads(struct patching *p)
{
    struct hf_engine *e = p->e;
    int rc = patch_open_anew(e);

    if (e->vfs.message != NULL)
        return patch_fail_as_vfs(p);
    if (e->interruption != NOT_INTERRUPTED)
        return patch_refuse(p, SQLITE_INTERRUPT, "the new schema was not loaded within sql-statement-timeout");
    if (rc == SQLITE_NOMEM)
        return patch_refuse(p, rc, "the new schema needs more than sql-memory or sql-total-memory allows");
    return rc == SQLITE_OK ||
           patch_refuse(p, SQLITE_ERROR, "the server's SQLite %s cannot read the new schema: %.300s",
                        sqlite3_libversion(), e->db != NULL ? sqlite3_errmsg(e->db) : sqlite3_errstr(rc));
}

static bool check_whole(struct patching *p, struct objects *before, struct objects *after)
{
    (void)objects_parse(before);
    if (!objects_parse(after))
        return refuse_malformed(p);
    if (!is_allowed(p, before, after) || !loads(p))
        return false;
    p->e->patch.schema_bytes = patch_schema_bytes(p->e);
    return true;
}

static bool describe(struct patching *p, const struct objects *before, const struct objects *after)
{
    struct hf_engine *e = p->e;
    struct hf_buf events = {0};
    bool fits;

    hf_summary_add(&e->committed_summary, hf_buf_slice(&e->patch.tables.summary));
    objects_summarize(before, after, &e->committed_summary);
    if (e->caller.notes_schema)
        objects_put_events(before, after, &events);
    fits = events.len <= COMMANDS_EVENT_BYTES_MAX &&
           commands_add_events(e->commands, hf_buf_slice(&events), false) == SQLITE_OK;
    hf_buf_free(&events);
    return fits ||
           patch_refuse(p, SQLITE_TOOBIG, "the transaction creates, drops or renames too many tables and triggers");
}

bool patch_check_schema(struct patching *p)
{
    struct objects before = {0}, after = {0};
    bool is_ok;

    if (!p->may_change_schema && !writes_schema_page(p->e))
        return true;
    p->e->patch.schema_pages.len = 0;
    p->e->overlay.source_err = 0;
    is_ok = read_both(p, &before, &after) &&
            (patch_load_added(p->e, &before, &after) || check_whole(p, &before, &after)) &&
            describe(p, &before, &after);
    objects_free(&before);
    objects_free(&after);
    return is_ok;
}
