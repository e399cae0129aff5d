/* patch.c: applies a client's differences as a transaction of the overlay, and checks its header and size. See
 * patch.h. */
#include "engine/patch.h"

#include "base/assert.h"
#include "base/util.h"
#include "engine/commands.h"
#include "engine/connection.h"

#include <stdarg.h>
#include <stdio.h>

#define PAGES_MAX 0xfffffffeu /* SQLite's limit */
/* Apply holds the pages that a change cuts off in memory. The steps of VACUUM cut off the rest. */
#define CUT_PAGES_MAX 1024u
/* A transaction that frees pages may grow the file to twice the limit, and by this many pages more. */
#define DELETION_PAGES 4096u
#define RECORD_OFFSET  72 /* dialect/computed.h */

/* ---- refusals ---------------------------------------------------------------------------------------- */

bool patch_refuse(struct patching *p, int rc, const char *format, ...)
{
    char *error = p->result->error;
    size_t len = (size_t)snprintf(error, sizeof p->result->error, "%s ", connection_code_name(rc));
    va_list args;

    va_start(args, format);
    vsnprintf(error + len, sizeof p->result->error - len, format, args);
    va_end(args);
    for (; *error != '\0'; error++)
        if ((uint8_t)*error < ' ')
            *error = ' ';
    return false;
}

bool patch_fail_as_vfs(struct patching *p)
{
    const struct hf_engine *e = p->e;

    if (e->caller.no_space_code == NULL || e->vfs.message != e->caller.no_space)
        return patch_refuse(p, e->vfs.error, "%s", e->vfs.message);
    snprintf(p->result->error, sizeof p->result->error, "%s %s", e->caller.no_space_code, e->vfs.message);
    return false;
}

bool patch_fail(struct patching *p, int err)
{
    (void)vfs_fail_with(&p->e->vfs, SQLITE_IOERR, err);
    return patch_fail_as_vfs(p);
}

static bool refuse_growth(struct patching *p)
{
    (void)vfs_refuse_growth(&p->e->vfs);
    return patch_fail_as_vfs(p);
}

/* ---- pages ------------------------------------------------------------------------------------------- */

/* check_size has the lower limit of those that add data. */
uint64_t hf_engine_pages_cap(const struct hf_engine_caller *caller)
{
    if (caller->is_disk_full)
        return 0;
    if (caller->pages_cap != 0)
        return caller->pages_cap;
    return caller->pages_max != 0 ? 2 * (uint64_t)caller->pages_max + DELETION_PAGES : UINT64_MAX;
}

/* New pages count as temporary data even if the client omits them, since they go through the log all the same. */
static bool may_reach(struct patching *p, uint32_t n_pages)
{
    struct hf_engine *e = p->e;
    uint64_t new_bytes = (uint64_t)(n_pages - overlay_committed_size(&e->overlay)) * HF_PAGE_SIZE;

    if (n_pages <= overlay_size(&e->overlay))
        return true;
    if (n_pages > hf_engine_pages_cap(&e->caller))
        return refuse_growth(p);
    if (n_pages > PAGES_MAX || (new_bytes > e->caller.limits.temporary_bytes && new_bytes > HF_SQL_CHANGES_BYTES_MIN))
        return patch_fail(p, HF_E_LIMIT);
    e->space.adds_no_page = false;
    return temp_can_store(&e->space, new_bytes) || patch_fail(p, HF_E_NOSPC);
}

static int patch_page(struct hf_engine *e, uint32_t number, struct hf_slice runs)
{
    uint8_t page[HF_PAGE_BYTES];
    const uint8_t *before;
    int err = overlay_read(&e->overlay, number, e->overlay.scratch[0], &before);

    if (err != 0)
        return err;
    memcpy(page, before, HF_PAGE_BYTES);
    for (struct hf_reader in = hf_reader(runs); hf_reader_left(&in) != 0;) {
        size_t offset = hf_read_u16(&in);
        struct hf_slice run = hf_read_bytes(&in, hf_read_u16(&in));

        if (run.len != 0)
            memcpy(page + offset, run.ptr, run.len);
    }
    if (number == 1) { /* the leader's fields */
        memcpy(page + CHANGE_COUNTER_OFFSET, before + CHANGE_COUNTER_OFFSET, 4);
        memcpy(page + RECORD_OFFSET, before + RECORD_OFFSET, SIZE_VERSION_OFFSET + 4 - RECORD_OFFSET);
    }
    if (memcmp(page, before, HF_PAGE_BYTES) == 0)
        return 0;
    vacuum_note_write(&e->vacuum, number);
    patch_tables_note(e, number);
    return overlay_write(&e->overlay, number, page);
}

static bool patch_pages(struct patching *p, struct hf_slice diffs)
{
    struct hf_reader in = hf_reader(diffs);
    uint32_t number, highest = 0, n = 0;
    struct hf_slice runs;
    int err = 0;

    while (hf_pages_diff_next(&in, &number, &runs))
        highest = number > highest ? number : highest;
    if (in.failed)
        return patch_refuse(p, SQLITE_CORRUPT, "the differences are malformed");
    if (!may_reach(p, highest))
        return false;
    for (in = hf_reader(diffs); err == 0 && hf_pages_diff_next(&in, &number, &runs);) {
        if (++n % 32 == 0 && connection_must_end_work(p->e))
            return p->e->interruption == INTERRUPTED_BY_SPACE
                       ? patch_fail(p, HF_E_NOSPC)
                       : patch_refuse(p, SQLITE_INTERRUPT, "the write was canceled or exceeded sql-statement-timeout");
        err = patch_page(p->e, number, runs);
    }
    return err == 0 || patch_fail(p, err);
}

/* ---- the header -------------------------------------------------------------------------------------- */

struct first_pages {
    uint8_t before[HF_PAGE_BYTES], after[HF_PAGE_BYTES];
};

static bool read_first_pages(struct patching *p, struct first_pages *out)
{
    struct overlay *o = &p->e->overlay;
    const uint8_t *before, *after;
    int err = overlay_read_base(o, 1, o->scratch[0], &before);

    if (err == 0) {
        memcpy(out->before, before, HF_PAGE_BYTES);
        err = overlay_read(o, 1, o->scratch[0], &after);
    }
    if (err == 0)
        memcpy(out->after, after, HF_PAGE_BYTES);
    return err == 0 || patch_fail(p, err);
}

static bool check_header(struct patching *p, const uint8_t *header, uint32_t n_pages)
{
    uint32_t size = load_number(header + SIZE_OFFSET);
    const char *fault = header_fault(header);

    if (fault == NULL && (size > n_pages || load_number(header + FREE_COUNT_OFFSET) >= size ||
                          load_number(header + FREE_TRUNK_OFFSET) > size))
        fault = "the numbers of pages in the header do not fit the file";
    return fault == NULL || patch_refuse(p, SQLITE_CORRUPT, "%s", fault);
}

static int64_t used_pages(const uint8_t *header)
{
    return (int64_t)load_number(header + SIZE_OFFSET) - load_number(header + FREE_COUNT_OFFSET);
}

/* A deletion may need pages before it frees any, for example in a full-text index. */
static bool check_size(struct patching *p, const struct first_pages *first, uint32_t n_pages)
{
    const struct hf_engine *e = p->e;

    if (e->caller.pages_max != 0 && n_pages > e->caller.pages_max && n_pages > overlay_committed_size(&e->overlay) &&
        used_pages(first->after) >= used_pages(first->before))
        return refuse_growth(p);
    return may_reach(p, n_pages);
}

/* The client's library agrees with the one in the record on the existing indexes, and with the leader's on new ones. */
static struct hf_computed_record record_after(const struct patching *p, struct hf_computed_record record)
{
    struct hf_engine *e = p->e;

    if (overlay_committed_size(&e->overlay) == 0 && e->caller.records_indexes)
        record = (struct hf_computed_record){.library = e->library};
    if (record.flags != 0 || (p->changes_cookie && record.library != e->library))
        record = (struct hf_computed_record){0};
    if (p->changes_cookie || record.library != e->library)
        hf_engine_forget_indexes(e);
    return record;
}

/* Connections compare both counters, so neither may recur (R708). The cookie therefore takes only single steps in the
 * upper half of its range. */
static bool write_header(struct patching *p, struct first_pages *first)
{
    uint32_t counter = load_number(first->before + CHANGE_COUNTER_OFFSET) + 1;
    uint32_t former = load_number(first->before + SCHEMA_COOKIE_OFFSET);
    uint32_t cookie = load_number(first->after + SCHEMA_COOKIE_OFFSET);
    int err;

    p->changes_cookie = cookie != former;
    if (p->changes_cookie && cookie != former + 1 && (cookie < former || cookie > INT32_MAX)) {
        store_number(first->after + SCHEMA_COOKIE_OFFSET, former + 1);
        p->result->is_exact = false;
    }
    store_number(first->after + CHANGE_COUNTER_OFFSET, counter);
    store_number(first->after + SIZE_VERSION_OFFSET, counter);
    hf_computed_store(first->after, record_after(p, hf_computed_load(first->before)));
    vacuum_note_write(&p->e->vacuum, 1);
    err = overlay_write(&p->e->overlay, 1, first->after);
    return err == 0 || patch_fail(p, err);
}

/* ---- the commit -------------------------------------------------------------------------------------- */

/* Gives the transaction its final size, and makes its differences fit into one entry (R710). */
static bool settle(struct patching *p, uint32_t n_pages, bool compacts)
{
    struct hf_engine *e = p->e;
    struct overlay *o = &e->overlay;
    uint32_t n_before = overlay_committed_size(o);
    bool has_moved;
    int rc;

    overlay_truncate(o, n_pages);
    overlay_extend(o, n_pages > n_before ? n_pages : n_before);
    if (compacts && n_pages <= n_before) /* the copies of moved pages last only until the steps of VACUUM */
        e->caller.pages_max = (uint32_t)hf_min_u64(hf_engine_pages_cap(&e->caller), PAGES_MAX);
    e->vfs.may_add_data = true;
    rc = vfs_prepare_commit(&e->vfs, compacts);
    has_moved = e->vfs.has_relocated;
    e->vfs.has_relocated = false;
    if (rc != SQLITE_OK)
        return patch_fail_as_vfs(p);
    if (!has_moved && n_pages < n_before)
        overlay_truncate(o, n_before - (uint32_t)hf_min_u64(n_before - n_pages, CUT_PAGES_MAX));
    p->result->is_exact &= !has_moved && overlay_size(o) == n_pages;
    p->result->needs_vacuum = compacts && overlay_size(o) > n_pages;
    overlay_commit(o);
    return true;
}

static bool commit_pages(struct patching *p, uint32_t n_pages)
{
    struct hf_engine *e = p->e;
    struct first_pages first;
    bool is_shorter;

    patch_recall_schema(e);
    if (e->overlay.open == NULL && n_pages == overlay_committed_size(&e->overlay))
        return true;
    if (!read_first_pages(p, &first) || !check_header(p, first.after, n_pages) || !check_size(p, &first, n_pages) ||
        !write_header(p, &first))
        return false;
    is_shorter = load_number(first.after + SIZE_OFFSET) < load_number(first.before + SIZE_OFFSET);
    p->may_change_schema = p->changes_cookie || is_shorter ||
                           memcmp(first.before + FILE_HEADER_BYTES, first.after + FILE_HEADER_BYTES,
                                  HF_PAGE_BYTES - FILE_HEADER_BYTES) != 0;
    patch_tables_summarize(e, load_number(first.after + SCHEMA_COOKIE_OFFSET));
    if (is_shorter) {
        vacuum_clear(&e->vacuum);
        e->patch.schema_bytes = 0; /* the root of an unchanged object may now be past the end */
    }
    return settle(p, n_pages, is_shorter || (p->changes_cookie && load_number(first.after + FREE_COUNT_OFFSET) == 0)) &&
           patch_check_schema(p);
}

static bool add_commands(struct patching *p, struct hf_slice rows)
{
    struct hf_buf error = {0};
    int rc = commands_add_rows(p->e->commands, rows, &error);

    if (rc != SQLITE_OK)
        (void)patch_refuse(p, rc, COMMANDS_TABLE ": %.*s", (int)error.len, (const char *)error.data);
    hf_buf_free(&error);
    return rc == SQLITE_OK;
}

/* ---- the interface ----------------------------------------------------------------------------------- */

static bool begin(struct patching *p, const struct hf_engine_caller *caller, struct hf_pages_state base,
                  uint32_t n_parts)
{
    struct hf_engine *e = p->e;
    struct hf_pages_state state = hf_engine_state(e);

    HF_ASSERT(e->config.is_writer && !overlay_has_untaken(&e->overlay));
    *p->result = (struct hf_patch_result){.is_exact = true};
    e->caller = *caller;
    if (e->patch.n_parts == 0) {
        hf_engine_rollback(e);
        temp_end_transaction(&e->space);
        e->space.adds_no_page = e->space.only_removes = true;
        e->patch.tables.written.len = e->patch.tables.summary.len = 0;
        hf_buf_put(&e->patch.tables.summary, HF_SUMMARY_PAGES, strlen(HF_SUMMARY_PAGES));
    }
    temp_begin(&e->space, &caller->limits, caller->user);
    e->interruption = NOT_INTERRUPTED;
    e->work_began_ms = 0;
    e->vfs.message = NULL;
    e->is_unreadable = e->wants_vacuum = e->has_conflict = e->patch.is_partly_loaded = false;
    e->overlay.is_readable = true;
    if (base.n_pages == state.n_pages && hf_pages_sum_eq(base.sum, state.sum) && n_parts == e->patch.n_parts)
        return true;
    p->result->is_stale = true;
    return patch_refuse(p, SQLITE_BUSY, "the database has changed, or a part of the transaction was lost");
}

static bool end(struct patching *p, bool is_ok)
{
    struct hf_engine *e = p->e;

    e->overlay.is_readable = false;
    e->overlay.source_err = 0;
    if (!is_ok) {
        patch_tables_free(&e->patch.tables);
        e->patch.schema_pages.len = 0;
        hf_engine_discard(e);
        p->result->is_exact = p->result->needs_vacuum = false;
    }
    return is_ok;
}

struct hf_pages_state hf_engine_state(const struct hf_engine *e)
{
    return overlay_taken_state(&e->overlay);
}

bool hf_engine_patch(struct hf_engine *e, const struct hf_engine_caller *caller, struct hf_pages_state base,
                     struct hf_slice diffs, struct hf_patch_result *out)
{
    struct patching p = {.e = e, .result = out};
    bool is_ok = begin(&p, caller, base, e->patch.n_parts) && patch_pages(&p, diffs);

    e->patch.n_parts++;
    return end(&p, is_ok);
}

bool hf_engine_commit_patch(struct hf_engine *e, const struct hf_engine_caller *caller,
                            const struct hf_patch_commit *commit, struct hf_patch_result *out)
{
    struct patching p = {.e = e, .result = out};
    bool is_ok = begin(&p, caller, commit->base, commit->n_parts) && patch_pages(&p, commit->diffs);

    code_forget(&e->code);
    e->patch.n_parts = 0;
    e->patch.is_untaken = is_ok && add_commands(&p, commit->commands) && commit_pages(&p, commit->n_pages);
    return end(&p, e->patch.is_untaken);
}

void patch_take(struct hf_engine *e, struct hf_engine_change *change)
{
    e->patch.is_untaken = e->patch.is_partly_loaded = false;
    e->patch.schema_sum = change->pages.after.sum;
    if (change->summary.len == 0)
        change->summary = hf_buf_slice(&e->patch.tables.summary);
}
