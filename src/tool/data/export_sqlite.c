/* export_sqlite.c: see export_sqlite.h. The file consists of the stored pages without deleted rows, each followed by
 * its reserved bytes. */
#include "data/export_sqlite.h"

#include "dialect/computed.h"
#include "engine/erasure.h"
#include "inspect/sqlite_file.h"
#include "store/pages.h"
#include "tool/sql_database.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define WRITE_BYTES    (1u << 20)
#define FETCH_ATTEMPTS 5

static bool flush(struct hf_buf *pages, int fd, const char *name)
{
    char reason[128];

    for (size_t at = 0; at < pages->len;) {
        ssize_t n = write(fd, pages->data + at, pages->len - at);

        if (n < 0 && errno != EINTR)
            return hf_tool_fail(false, "cannot write %s: %s", name, strerror_r(errno, reason, sizeof reason));
        at += n > 0 ? (size_t)n : 0;
    }
    pages->len = 0;
    return true;
}

/* A database that was never written has no pages, and `holdfast import` does not accept a file of zero bytes. */
static bool write_empty(int fd, const char *name)
{
    struct hf_buf page = {0};
    bool is_ok;

    hf_buf_put(&page, (const uint8_t[HF_PAGE_SIZE]){0}, HF_PAGE_SIZE);
    hf_sqlite_file_empty_page(page.data);
    is_ok = flush(&page, fd, name);
    hf_buf_free(&page);
    return is_ok;
}

static int plan_erasure(const struct hf_btree_source *source, struct hf_erasure *out)
{
    int err = hf_erasure_plan(source, out);

    if (err == 0 && out->is_malformed)
        hf_tool_error(HF_ERASURE_WARNING);
    return err;
}

/* ---- from a state ---------------------------------------------------------------------------------------- */

static bool check(const struct hf_show *show, int err, bool has_right_sum)
{
    char why[HF_WHY_BYTES];

    if (hf_tool_is_stopped())
        hf_tool_error("stopped");
    else if (hf_show_check_unchanged(show, why, sizeof why) != 0)
        hf_tool_error("the export failed: %s", why);
    else if (err != 0 || !has_right_sum)
        hf_tool_error("the export failed: %s", hf_pages_strerror(err != 0 ? err : HF_E_CORRUPT));
    else
        return true;
    return false;
}

static int read_snapshot(void *data, uint32_t number, uint8_t *out)
{
    return hf_tool_is_stopped() ? HF_E_CANCELED : hf_pages_read(data, number, out);
}

int export_plan_erasure(struct hf_pages_snapshot *snapshot, struct hf_erasure *out)
{
    return plan_erasure(&(struct hf_btree_source){read_snapshot, snapshot, snapshot->state.n_pages}, out);
}

static bool write_snapshot(struct hf_show *show, struct hf_pages_snapshot *snapshot, int fd, const char *name,
                           bool is_quiet)
{
    uint32_t n_pages = snapshot->state.n_pages;
    struct hf_tool_progress progress;
    struct hf_pages_sum sum = {0};
    struct hf_buf pages = {0};
    struct hf_erasure erasure;
    bool is_ok = true;
    int err = export_plan_erasure(snapshot, &erasure);

    hf_tool_progress_begin(&progress, "exporting", (uint64_t)n_pages * HF_PAGE_SIZE, true, is_quiet);
    for (uint32_t i = 0; i < n_pages && is_ok && err == 0 && !hf_tool_is_stopped(); i++) {
        uint8_t *page = hf_buf_reserve(&pages, HF_PAGE_SIZE);

        err = hf_pages_read(snapshot, i + 1, page);
        if (err != 0)
            break;
        memset(page + HF_PAGE_BYTES, 0, HF_PAGE_RESERVE);
        hf_pages_sum_change(&sum, i + 1, NULL, page);
        (void)hf_erasure_apply(&erasure, i + 1, page);
        if (i == 0)
            hf_computed_erase(page);
        pages.len += HF_PAGE_SIZE;
        if (pages.len >= WRITE_BYTES || i + 1 == n_pages) {
            is_ok = flush(&pages, fd, name);
            hf_tool_progress_step(&progress, (uint64_t)(i + 1) * HF_PAGE_SIZE);
        }
    }
    hf_tool_progress_end(&progress);
    is_ok = is_ok && check(show, err, hf_pages_sum_eq(sum, snapshot->state.sum));
    hf_erasure_free(&erasure);
    hf_buf_free(&pages);
    return is_ok;
}

bool export_write_sqlite(struct hf_show *show, const char *database, int fd, const char *name, bool is_quiet)
{
    struct hf_pages *pages = hf_store_pages(hf_show_store(show));
    uint64_t n_others = database ? 0 : hf_pages_totals(pages).n_named;
    struct hf_pages_snapshot *snapshot = NULL;
    int err = hf_pages_open(pages, W(database ? database : ""), true, &snapshot);
    bool is_ok;

    if (err == HF_E_NOENT)
        return hf_tool_fail(false, "the input has no SQL database '%s'", database);
    if (err != 0)
        return check(show, err, true);
    is_ok = write_snapshot(show, snapshot, fd, name, is_quiet);
    if (is_ok && database && snapshot->state.n_pages == 0)
        is_ok = write_empty(fd, name);
    hf_pages_release(snapshot);
    if (is_ok && n_others != 0)
        hf_tool_error("only the SQL database `default` was exported; --sql-database selects one of the %" PRIu64
                      " others",
                      n_others);
    return is_ok;
}

/* ---- from the cluster ------------------------------------------------------------------------------------ */

struct fetch {
    struct hf_tool *tool;
    int fd;
    const char *name;
    struct hf_tool_request request;
    struct hf_tool_progress progress;
    struct hf_buf pages;
    /* Of the current attempt. */
    uint64_t index;
    struct hf_pages_state expected, received;
    bool has_changed;
};

static int take_part(struct fetch *f, const redisReply *reply)
{
    struct hf_slice sum = hf_tool_bytes(hf_tool_at(reply, 2)), bytes = hf_tool_bytes(hf_tool_at(reply, 3));
    struct hf_pages_state state = {.n_pages = (uint32_t)hf_tool_at(reply, 1)->integer};

    if (sum.len != sizeof state.sum || bytes.len % HF_PAGE_BYTES != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the reply of the cluster is malformed");
    state.sum = (struct hf_pages_sum){{hf_load_u64(sum.ptr), hf_load_u64(sum.ptr + 8)}};
    if (f->received.n_pages == 0) {
        f->expected = state;
        f->index = (uint64_t)hf_tool_at(reply, 0)->integer;
    }
    f->has_changed = state.n_pages != f->expected.n_pages || !hf_pages_sum_eq(state.sum, f->expected.sum);
    if (f->has_changed)
        return HF_TOOL_OK;
    if (bytes.len == 0 && state.n_pages != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the reply of the cluster is malformed");
    for (size_t at = 0; at < bytes.len; at += HF_PAGE_BYTES) {
        hf_pages_sum_change(&f->received.sum, ++f->received.n_pages, NULL, bytes.ptr + at);
        hf_buf_put(&f->pages, bytes.ptr + at, HF_PAGE_BYTES);
        if (f->received.n_pages == 1)
            hf_computed_erase(f->pages.data);
        hf_buf_put(&f->pages, (const uint8_t[HF_PAGE_RESERVE]){0}, HF_PAGE_RESERVE);
    }
    f->progress.total = (uint64_t)state.n_pages * HF_PAGE_SIZE;
    hf_tool_progress_step(&f->progress, (uint64_t)f->received.n_pages * HF_PAGE_SIZE);
    return flush(&f->pages, f->fd, f->name) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static int fetch_part(struct fetch *f)
{
    const redisReply *reply;

    hf_tool_add(&f->request,
                WORDS(W("SQL.EXPORT"), NUMBER(f->received.n_pages + 1), W("DATABASE"), W(f->tool->sql_database)));
    if (hf_tool_send(f->tool, &f->request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED || hf_tool_is_stopped())
        return hf_tool_fail(HF_TOOL_FAILED, "%s", hf_tool_is_stopped() ? "stopped" : f->tool->client.why);
    reply = f->request.replies[0];
    return hf_tool_is_error(reply, NULL) ? hf_tool_fail(HF_TOOL_FAILED, "%s", reply->str) : take_part(f, reply);
}

static int fetch_once(struct fetch *f)
{
    char reason[128];
    int code;

    f->received = (struct hf_pages_state){0};
    do
        code = fetch_part(f);
    while (code == HF_TOOL_OK && !f->has_changed && f->received.n_pages < f->expected.n_pages);
    if (code == HF_TOOL_OK && f->has_changed)
        code = EXPORT_NEEDS_COPY;
    if (code == HF_TOOL_OK && !hf_pages_sum_eq(f->received.sum, f->expected.sum))
        return hf_tool_fail(HF_TOOL_FAILED, "the export failed: the pages do not match their checksum");
    if (code == EXPORT_NEEDS_COPY && (ftruncate(f->fd, 0) != 0 || lseek(f->fd, 0, SEEK_SET) != 0))
        return hf_tool_fail(HF_TOOL_FAILED, "cannot truncate %s: %s", f->name,
                            strerror_r(errno, reason, sizeof reason));
    return code;
}

static int read_file(void *data, uint32_t number, uint8_t *out)
{
    const struct fetch *f = data;

    if (hf_tool_is_stopped())
        return HF_E_CANCELED;
    return pread(f->fd, out, HF_PAGE_BYTES, (off_t)(number - 1) * HF_PAGE_SIZE) == HF_PAGE_BYTES ? 0 : HF_E_IO;
}

/* The use of a page is known only when all have arrived. */
static int erase_deleted_rows(struct fetch *f)
{
    uint8_t page[HF_PAGE_BYTES];
    struct hf_erasure erasure;
    int err = plan_erasure(&(struct hf_btree_source){read_file, f, f->received.n_pages}, &erasure);

    for (uint32_t i = 0; i < f->received.n_pages && err == 0; i++) {
        err = read_file(f, i + 1, page);
        if (err == 0 && hf_erasure_apply(&erasure, i + 1, page) &&
            pwrite(f->fd, page, sizeof page, (off_t)i * HF_PAGE_SIZE) != sizeof page)
            err = HF_E_IO;
    }
    hf_erasure_free(&erasure);
    if (err == HF_E_CANCELED)
        return hf_tool_fail(HF_TOOL_FAILED, "stopped");
    return err == 0
               ? HF_TOOL_OK
               : hf_tool_fail(HF_TOOL_FAILED, "cannot erase the deleted rows in %s: %s", f->name, hf_strerror(err));
}

int export_fetch_sqlite(struct hf_tool *tool, int fd, const char *name, bool is_quiet, uint64_t *index)
{
    struct fetch f = {.tool = tool, .fd = fd, .name = name};
    int code, n_attempts = 0;

    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    hf_tool_progress_begin(&f.progress, "exporting", 0, true, is_quiet);
    do
        code = fetch_once(&f);
    while (code == EXPORT_NEEDS_COPY && ++n_attempts < FETCH_ATTEMPTS);
    hf_tool_progress_end(&f.progress);
    if (code == HF_TOOL_OK)
        code = erase_deleted_rows(&f);
    if (code == HF_TOOL_OK && f.received.n_pages == 0 && !write_empty(fd, name))
        code = HF_TOOL_FAILED;
    if (code == EXPORT_NEEDS_COPY && !is_quiet)
        hf_tool_error("the database changes while it is read, so the whole state is copied first");
    *index = f.index;
    hf_tool_disconnect(tool);
    hf_tool_request_free(&f.request);
    hf_buf_free(&f.pages);
    return code;
}
