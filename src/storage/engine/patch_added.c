/* patch_added.c: lets SQLite load only the objects that a client's transaction has added, because parsing the whole
 * schema at each step of a migration takes quadratic time.
 *
 * SQLite parses each row by itself, and looks up only the few objects that objects_narrow keeps. The other rows have
 * been loaded before, and are unchanged. The connection therefore sees a page 1 with just the kept rows. Afterwards it
 * visits the real pages of the schema, which it may judge more strictly than objects.c.
 *
 * This can only accept a schema. After any failure the whole schema is loaded, which also yields the message. */
#include "base/util.h"
#include "engine/connection.h"
#include "engine/objects.h"
#include "engine/schema.h"

/* Above this fraction of the limits of memory, only a whole load shows whether the schema fits. */
#define MEMORY_DIVISOR 8u

static bool make_first_page(struct overlay *o, const struct objects *kept, uint8_t *out)
{
    const uint8_t *first;

    return overlay_read(o, 1, o->scratch[0], &first) == 0 &&
           btree_make_schema_page(first, hf_buf_slice(&kept->rows), out);
}

static bool has_rows(sqlite3 *db, size_t n_rows)
{
    sqlite3_stmt *stmt = NULL;
    bool has_them = sqlite3_prepare_v2(db, "SELECT count(*) FROM sqlite_master", -1, &stmt, NULL) == SQLITE_OK &&
                    sqlite3_step(stmt) == SQLITE_ROW && (size_t)sqlite3_column_int64(stmt, 0) == n_rows;

    sqlite3_finalize(stmt);
    return has_them;
}

static bool fits_memory(struct hf_engine *e)
{
    e->patch.schema_bytes += patch_schema_bytes(e);
    return e->patch.schema_bytes <=
           hf_min_u64(HF_SQL_LIMITS_DEFAULT.memory_bytes, e->budget.large_bytes) / MEMORY_DIVISOR;
}

static bool loads(struct hf_engine *e, const struct objects *before, const struct objects *after, size_t n_rows)
{
    struct hf_summary summary = {0};
    uint8_t first[HF_PAGE_BYTES];
    struct heap *former;
    bool is_ok;

    if (!make_first_page(&e->overlay, after, first))
        return false;
    objects_summarize(before, after, &summary);
    e->vfs.first_page = first;
    is_ok = patch_open_anew(e) == SQLITE_OK;
    former = heap_use(&e->heap);
    is_ok = is_ok && fits_memory(e) &&
            hf_schema_append(e->db, hf_buf_slice(&summary.bytes), &e->taken_schemas) == SQLITE_OK;
    e->vfs.first_page = NULL;
    e->vfs.is_cache_stale = true;
    is_ok = is_ok && has_rows(e->db, n_rows) && e->vfs.message == NULL && e->interruption == NOT_INTERRUPTED;
    connection_end(e); /* it takes its part for the whole schema */
    (void)heap_use(former);
    hf_summary_free(&summary);
    return is_ok;
}

bool patch_load_added(struct hf_engine *e, struct objects *before, struct objects *after)
{
    struct objects kept_before = {0}, kept_after = {0};
    size_t schemas_len = e->taken_schemas.len;
    const char *reason;

    e->patch.is_partly_loaded = e->patch.schema_bytes != 0 &&
                                objects_narrow(before, after, &kept_before, &kept_after) &&
                                objects_find_forbidden(&kept_before, &kept_after, &reason) == NULL &&
                                loads(e, &kept_before, &kept_after, after->n);
    if (e->patch.is_partly_loaded) {
        objects_free(before);
        objects_free(after);
        *before = kept_before;
        *after = kept_after;
        return true;
    }
    objects_free(&kept_before);
    objects_free(&kept_after);
    e->taken_schemas.len = schemas_len;
    e->vfs.message = NULL;
    return false;
}
