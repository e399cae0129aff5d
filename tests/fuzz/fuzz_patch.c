/* fuzz_patch.c: sends a client's differences for a small database to the writer, and then runs all code that walks its
 * pages. Every change must have the bounds and sums that the store demands, and VACUUM must end.
 *
 * The input is u8 flags, u8 size (0 = unchanged), and then differences, or edits of (u8 page, u16 offset, u8 value). */
#include "fuzz.h"

#include "base/assert.h"
#include "engine/btree.h"
#include "engine/patch.h"

#include <string.h>

#define PAGES_MAX        300u
#define VACUUM_STEPS_MAX 50

enum { IS_RAW = 1, IS_IMPORTED = 2, IS_PART = 4, MOVES_PAGES = 8, HAS_COMMANDS = 16, RUNS_SQL = 32 };

static const char set_up_sql[] =
    "CREATE TABLE t(k INTEGER PRIMARY KEY, v, w AS (length(v)) STORED); CREATE INDEX i ON t(v) WHERE k > 3;"
    "CREATE TABLE u(a PRIMARY KEY) WITHOUT ROWID; CREATE VIEW s AS SELECT * FROM u;"
    "CREATE TRIGGER g DELETE ON t BEGIN INSERT INTO u VALUES (old.k); END;"
    "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 9) INSERT INTO t(v) SELECT zeroblob(i * 950) FROM n;"
    "ANALYZE; DELETE FROM t WHERE k % 4 = 2";
static const char *const statements[] = {"PRAGMA integrity_check(t)", "UPDATE t SET v = printf('%.*c', k * 900, 'x')",
                                         "ALTER TABLE t ALTER COLUMN v TO v TEXT", "DROP TABLE u"};

struct database {
    struct hf_pages_state state;
    uint8_t pages[PAGES_MAX][HF_PAGE_BYTES];
};

static struct database initial, db;
static uint64_t now_ms;

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    (void)data;
    HF_ASSERT(number != 0 && number <= db.state.n_pages);
    memcpy(out, db.pages[number - 1], HF_PAGE_BYTES);
    return 0;
}

static uint64_t read_clock(void *data)
{
    (void)data;
    return now_ms += 500;
}

static bool put_command(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error)
{
    (void)data, (void)error;
    hf_buf_put_slice(out, words[n - 1]);
    return true;
}

/* ---- the store --------------------------------------------------------------------------------------- */

static void use(struct hf_engine *e, uint64_t applied)
{
    hf_engine_use(e, &(struct hf_engine_source){.read = read_page, .state = db.state}, applied);
}

static void patch(struct hf_slice diffs)
{
    struct hf_reader in = hf_reader(diffs);
    struct hf_slice runs;
    uint32_t number;

    while (hf_pages_diff_next(&in, &number, &runs)) {
        HF_ASSERT(number <= db.state.n_pages);
        hf_pages_sum_change(&db.state.sum, number, db.pages[number - 1], NULL);
        for (struct hf_reader r = hf_reader(runs); hf_reader_left(&r) != 0;) {
            size_t offset = hf_read_u16(&r);
            struct hf_slice run = hf_read_bytes(&r, hf_read_u16(&r));

            memcpy(db.pages[number - 1] + offset, run.ptr, run.len);
        }
        hf_pages_sum_change(&db.state.sum, number, NULL, db.pages[number - 1]);
    }
    HF_ASSERT(!in.failed);
}

static void apply(struct hf_engine *e, const struct hf_engine_change *c)
{
    struct hf_pages_change part;
    struct hf_buf bytes = {0};
    int err;

    for (uint32_t i = 0; i < c->n_reused; i += HF_ENGINE_AHEAD_PAGES) {
        err = hf_engine_read_reused(e, c->number, i, &bytes, &part);
        HF_ASSERT(err == 0);
        patch(part.diffs);
        HF_ASSERT(hf_pages_sum_eq(part.after.sum, db.state.sum));
    }
    HF_ASSERT(hf_pages_sum_eq(c->pages.before, db.state.sum) && c->pages.after.n_pages <= PAGES_MAX);
    while (db.state.n_pages < c->pages.after.n_pages) {
        uint8_t *page = memset(db.pages[db.state.n_pages++], 0, HF_PAGE_BYTES);

        bytes.len = 0;
        if (c->n_ahead != 0 && hf_engine_read_ahead(e, c->number, db.state.n_pages, 1, &bytes) == 0)
            hf_pages_sum_change(&db.state.sum, db.state.n_pages, NULL, memcpy(page, bytes.data, HF_PAGE_BYTES));
    }
    for (; db.state.n_pages > c->pages.after.n_pages; db.state.n_pages--)
        hf_pages_sum_change(&db.state.sum, db.state.n_pages, db.pages[db.state.n_pages - 1], NULL);
    patch(c->pages.diffs);
    HF_ASSERT(hf_pages_sum_eq(c->pages.after.sum, db.state.sum));
    hf_buf_free(&bytes);
    use(e, c->number);
}

static void take(struct hf_engine *e)
{
    struct hf_engine_change change;

    if (hf_engine_take(e, &change) == 0) {
        apply(e, &change);
    } else {
        hf_engine_reset(e);
        use(e, 0);
    }
}

/* ---- the work ---------------------------------------------------------------------------------------- */

static void run(struct hf_engine *e, const struct hf_engine_caller *caller, enum hf_step_kind kind, const char *sql)
{
    struct hf_buf request = {0}, results = {0};
    struct hf_pipeline pipeline;

    if (hf_engine_verify_indexes(e, caller) == HF_ENGINE_CHANGED)
        take(e);
    hf_pipeline_begin(&request, 0, &(struct hf_sql_stream){0});
    hf_step_put(&request, &(struct hf_step){.kind = kind, .sql = hf_slice_str(sql)});
    if (hf_pipeline_parse(hf_buf_slice(&request), &pipeline) == NULL)
        (void)hf_engine_run(e, &pipeline, caller, &results);
    take(e);
    hf_buf_free(&request);
    hf_buf_free(&results);
}

static void put_edits(struct hf_reader in, struct hf_buf *diffs)
{
    while (hf_reader_left(&in) >= 4) {
        hf_buf_put_u32(diffs, 1 + hf_read_u8(&in) % db.state.n_pages);
        hf_buf_put_u16(diffs, 1);
        hf_buf_put_u16(diffs, hf_read_u16(&in) % HF_PAGE_BYTES);
        hf_buf_put_u16(diffs, 1);
        hf_buf_put_u8(diffs, hf_read_u8(&in));
    }
}

static void send_input(struct hf_engine *e, struct hf_engine_caller caller, unsigned flags, struct hf_reader in)
{
    struct hf_patch_commit commit = {.base = db.state, .n_pages = hf_read_u8(&in) % 64};
    struct hf_slice rest = hf_slice(in.p, hf_reader_left(&in));
    struct hf_patch_result result;
    struct hf_buf edits = {0};

    put_edits(in, &edits);
    if (flags & IS_IMPORTED)
        patch(hf_buf_slice(&edits));
    use(e, 0);
    commit.base = db.state;
    commit.n_pages = commit.n_pages != 0 ? commit.n_pages : db.state.n_pages;
    commit.diffs = flags & IS_RAW ? rest : hf_buf_slice(&edits);
    commit.commands = hf_slice(rest.ptr, flags & HAS_COMMANDS ? rest.len : 0);
    if (flags & MOVES_PAGES)
        caller.limits.transaction_bytes = 200;
    commit.n_parts = (flags & IS_PART) && hf_engine_patch(e, &caller, db.state, commit.diffs, &result);
    if (hf_engine_commit_patch(e, &caller, &commit, &result))
        HF_ASSERT(!result.is_stale);
    take(e);
    HF_ASSERT(result.error[0] == '\0' || hf_pages_sum_eq(commit.base.sum, db.state.sum));
    hf_buf_free(&edits);
}

static void vacuum(struct hf_engine *e)
{
    enum hf_engine_progress progress = HF_ENGINE_ADVANCED;
    struct hf_engine_change change;

    for (int i = 0; progress != HF_ENGINE_FINISHED && hf_engine_vacuum(e, &change, &progress) == 0; i++) {
        HF_ASSERT(i < VACUUM_STEPS_MAX);
        apply(e, &change);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_engine_caller caller = {.limits = HF_SQL_LIMITS_DEFAULT,
                                      .checks_indexes = true,
                                      .notes_schema = true,
                                      .pages_max = PAGES_MAX / 2,
                                      .pages_cap = PAGES_MAX / 2,
                                      .command = put_command};
    struct hf_engine *e = hf_engine_new(&(struct hf_engine_config){.is_writer = true, .monotonic_ms = read_clock});
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_btree_sizes sizes = {0};
    unsigned flags = hf_read_u8(&in);
    int err;

    if (initial.state.n_pages == 0) {
        use(e, 0);
        run(e, &caller, HF_STEP_SEQUENCE, set_up_sql);
        hf_engine_reset(e);
        hf_engine_forget_indexes(e);
        initial = db;
        HF_ASSERT(db.state.n_pages > 20);
    }
    db.state = initial.state;
    memcpy(db.pages, initial.pages, (size_t)db.state.n_pages * HF_PAGE_BYTES);
    caller.limits.memory_bytes = caller.limits.temporary_bytes = 16u << 20;
    send_input(e, caller, flags, in);
    err = hf_btree_measure(&(struct hf_btree_source){read_page, NULL, db.state.n_pages}, &sizes);
    HF_ASSERT(err == 0);
    hf_btree_sizes_free(&sizes);
    caller.limits.transaction_bytes = 12000;
    if (flags & RUNS_SQL)
        run(e, &caller, HF_STEP_EXECUTE, statements[flags >> 6]);
    vacuum(e);
    hf_engine_free(e);
    return 0;
}
