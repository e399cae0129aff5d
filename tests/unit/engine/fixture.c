/* fixture.c: see fixture.h. */
#include "fixture.h"

#include "sim/disk.h"

#include <inttypes.h>

#define STEPS_MAX 16

struct fixture fx;

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    (void)data;
    if (number == 0 || number > fx.state.n_pages)
        ck_abort_msg("page %" PRIu32 " is not in the source", number);
    memcpy(out, fx.pages.data + (size_t)(number - 1) * HF_PAGE_BYTES, HF_PAGE_BYTES);
    return fx.read_error;
}

static uint64_t read_clock(void *data)
{
    (void)data;
    return fx.now_ms += fx.tick_ms;
}

struct hf_engine_source fixture_source(void)
{
    return (struct hf_engine_source){read_page, NULL, fx.state, fx.epoch};
}

static void use(struct hf_engine *e)
{
    struct hf_engine_source source = fixture_source();

    hf_engine_use(e, &source, e == fx.writer ? fx.applied : 0);
}

void fixture_set_up(void)
{
    struct hf_engine_config config = {.temp_dir = "tmp", .monotonic_ms = read_clock, .wall_ms = read_clock};

    fx = (struct fixture){.disk = hf_sim_disk_new(), .caller = {.limits = HF_SQL_LIMITS_DEFAULT}};
    config.fs = hf_sim_disk_ops(fx.disk);
    ck_assert_int_eq(config.fs->mkdir(config.fs, "tmp"), 0);
    fx.reader = hf_engine_new(&config);
    config.is_writer = true;
    fx.writer = hf_engine_new(&config);
    use(fx.writer);
}

static void drop_proposals(size_t n)
{
    for (size_t i = 0; i < n; i++) {
        hf_buf_free(&fx.proposals[i].diffs);
        hf_buf_free(&fx.proposals[i].ahead);
        hf_buf_free(&fx.proposals[i].reused);
    }
    fx.n_proposals -= n;
    memmove(fx.proposals, fx.proposals + n, fx.n_proposals * sizeof fx.proposals[0]);
}

void fixture_tear_down(void)
{
    drop_proposals(fx.n_proposals);
    hf_engine_free(fx.writer);
    hf_engine_free(fx.reader);
    hf_sim_disk_free(fx.disk);
    hf_buf_free(&fx.text);
    hf_buf_free(&fx.message);
    hf_buf_free(&fx.pages);
}

void render_value(struct hf_buf *out, const struct hf_sql_value *value)
{
    if (value->type == HF_SQL_NULL) {
        hf_buf_printf(out, "NULL");
    } else if (value->type == HF_SQL_INTEGER) {
        hf_buf_printf(out, "%" PRId64, value->integer);
    } else if (value->type == HF_SQL_FLOAT) {
        hf_buf_printf(out, "%.17gf", value->real);
    } else if (value->type == HF_SQL_TEXT) {
        hf_buf_put(out, value->bytes.ptr, value->bytes.len);
    } else {
        hf_buf_put_u8(out, 'x');
        for (size_t i = 0; i < value->bytes.len; i++)
            hf_buf_printf(out, "%02x", value->bytes.ptr[i]);
    }
}

static void render_names(struct hf_reader *r, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(r);

        hf_buf_printf(&fx.text, "<%.*s>", (int)name.len, (const char *)name.ptr);
    }
}

static void render_step(const struct hf_step *step, struct hf_step_result *r)
{
    if (r->status == HF_STEP_SKIPPED) {
        hf_buf_put_u8(&fx.text, '-');
    } else if (r->status == HF_STEP_FAILED) {
        hf_buf_printf(&fx.text, "!%.*s", (int)r->code.len, (const char *)r->code.ptr);
        fx.message.len = 0;
        hf_buf_put(&fx.message, r->message.ptr, r->message.len);
        *hf_buf_reserve(&fx.message, 1) = '\0';
    } else if (step->kind == HF_STEP_DESCRIBE) {
        render_names(&r->columns, 2 * r->column_count);
        render_names(&r->parameters, r->parameter_count);
    } else {
        for (uint64_t i = 0; i < r->row_count * r->column_count; i++) {
            struct hf_sql_value value = hf_sql_value_read(&r->rows);

            if (i > 0)
                hf_buf_put_u8(&fx.text, i % r->column_count == 0 ? ';' : ',');
            render_value(&fx.text, &value);
        }
        if (r->changes != 0)
            hf_buf_printf(&fx.text, "(%" PRId64 ")", r->changes);
    }
}

const char *run_steps(struct hf_engine *e, const struct hf_step *steps, size_t n)
{
    struct hf_buf request = {0}, reply = {0};
    struct hf_pipeline pipeline;
    struct hf_results results;
    struct hf_step_result result;

    hf_pipeline_begin(&request, fx.flags, &fx.stream);
    for (size_t i = 0; i < n; i++)
        hf_step_put(&request, &steps[i]);
    ck_assert_ptr_null(hf_pipeline_parse(hf_buf_slice(&request), &pipeline));
    pipeline.reads = fx.reads;
    fx.status = hf_engine_run(e, &pipeline, &fx.caller, &reply);
    fx.text.len = 0;
    if (fx.status == HF_ENGINE_DONE || fx.status == HF_ENGINE_STOPPED) {
        ck_assert_ptr_null(hf_results_parse(hf_buf_slice(&reply), &results));
        ck_assert_uint_eq(results.count, n);
        fx.stream = results.stream;
        for (size_t i = 0; hf_result_next(&results.steps, &result); i++) {
            hf_buf_put(&fx.text, "|", i > 0 ? 1 : 0);
            render_step(&steps[i], &result);
        }
    } else {
        ck_assert_uint_eq(reply.len, 0);
        hf_buf_printf(&fx.text, "%s", fx.status == HF_ENGINE_NEEDS_WRITER ? "needs writer" : "unreadable");
    }
    hf_buf_free(&request);
    hf_buf_free(&reply);
    *hf_buf_reserve(&fx.text, 1) = '\0';
    return (const char *)fx.text.data;
}

const char *run_on(struct hf_engine *e, const char *steps)
{
    struct hf_step parsed[STEPS_MAX];
    size_t n = 0;

    do {
        enum hf_step_kind kind = *steps == '+' ? HF_STEP_SEQUENCE : *steps == '?' ? HF_STEP_DESCRIBE : HF_STEP_EXECUTE;

        steps += kind != HF_STEP_EXECUTE;
        ck_assert_uint_lt(n, STEPS_MAX);
        parsed[n] = (struct hf_step){.kind = kind, .sql = hf_slice(steps, strcspn(steps, "|"))};
        steps += parsed[n++].sql.len;
    } while (*steps++ != '\0');
    return run_steps(e, parsed, n);
}

const char *run(const char *steps)
{
    return run_on(fx.writer, steps);
}

const char *query(const char *steps)
{
    struct hf_sql_stream stream = fx.stream;
    const char *text;

    fx.stream = (struct hf_sql_stream){0};
    use(fx.reader);
    text = run_on(fx.reader, steps);
    fx.stream = stream;
    return text;
}

const char *commit(const char *steps)
{
    const char *text = run(steps);

    propose();
    apply(fx.n_proposals);
    return text;
}

static const struct hf_engine_change *enqueue(const struct hf_engine_change *change)
{
    struct proposal *p = &fx.proposals[fx.n_proposals++];
    struct hf_engine_change *c = &p->change;

    ck_assert_uint_le(fx.n_proposals, PROPOSALS_MAX);
    *p = (struct proposal){.change = *change};
    hf_buf_put(&p->diffs, c->pages.diffs.ptr, c->pages.diffs.len);
    c->pages.diffs = hf_buf_slice(&p->diffs);
    for (uint32_t i = 0; i < c->n_reused; i += HF_ENGINE_AHEAD_PAGES) {
        struct hf_pages_change part;
        struct hf_buf diffs = {0};

        ck_assert_int_eq(hf_engine_read_reused(fx.writer, c->number, i, &diffs, &part), 0);
        hf_buf_put(&p->reused, &part, sizeof part);
        hf_buf_put_slice(&p->reused, part.diffs);
        hf_buf_free(&diffs);
    }
    if (c->n_ahead > 0)
        ck_assert_int_eq(hf_engine_read_ahead(fx.writer, c->number, c->n_pages_before + 1, c->n_ahead, &p->ahead), 0);
    return c;
}

const struct hf_engine_change *propose(void)
{
    struct hf_engine_change change;

    ck_assert_int_eq(hf_engine_take(fx.writer, &change), 0);
    return enqueue(&change);
}

enum hf_engine_progress propose_vacuum(void)
{
    enum hf_engine_progress progress;
    struct hf_engine_change change;

    ck_assert_int_eq(hf_engine_vacuum(fx.writer, &change, &progress), 0);
    enqueue(&change);
    return progress;
}

static void patch(uint32_t number, struct hf_slice runs)
{
    uint8_t *page = fx.pages.data + (size_t)(number - 1) * HF_PAGE_BYTES;
    struct hf_reader r = hf_reader(runs);

    hf_pages_sum_change(&fx.state.sum, number, page, NULL);
    while (hf_reader_left(&r) > 0) {
        uint16_t offset = hf_read_u16(&r);
        struct hf_slice bytes = hf_read_bytes(&r, hf_read_u16(&r));

        memcpy(page + offset, bytes.ptr, bytes.len);
    }
    hf_pages_sum_change(&fx.state.sum, number, NULL, page);
}

static void patch_parts(struct hf_slice parts, size_t n)
{
    for (struct hf_reader in = hf_reader(parts); n > 0 && hf_reader_left(&in) != 0; n--) {
        struct hf_pages_change part;
        struct hf_reader diffs;
        struct hf_slice runs;
        uint32_t number;

        memcpy(&part, hf_read_bytes(&in, sizeof part).ptr, sizeof part);
        ck_assert(hf_pages_sum_eq(part.before, fx.state.sum) && part.after.n_pages == fx.state.n_pages);
        for (diffs = hf_reader(hf_read_slice(&in)); hf_pages_diff_next(&diffs, &number, &runs);)
            patch(number, runs);
        ck_assert(hf_pages_sum_eq(part.after.sum, fx.state.sum));
    }
}

void apply_reused(size_t n)
{
    patch_parts(hf_buf_slice(&fx.proposals[0].reused), n);
}

void apply(size_t n)
{
    for (const struct proposal *p = fx.proposals; p < fx.proposals + n; p++) {
        struct hf_reader diffs = hf_reader(p->change.pages.diffs);
        size_t len = (size_t)p->change.pages.after.n_pages * HF_PAGE_BYTES;
        struct hf_slice runs;
        uint32_t number;

        patch_parts(hf_buf_slice(&p->reused), SIZE_MAX);
        ck_assert(hf_pages_sum_eq(p->change.pages.before, fx.state.sum));
        ck_assert_uint_eq(p->change.n_pages_before, fx.state.n_pages);
        for (uint32_t i = 0; i < p->change.n_ahead; i++)
            hf_pages_sum_change(&fx.state.sum, ++fx.state.n_pages, NULL, p->ahead.data + (size_t)i * HF_PAGE_BYTES);
        hf_buf_put(&fx.pages, p->ahead.data, p->ahead.len);
        for (number = fx.state.n_pages; number > p->change.pages.after.n_pages; number--)
            hf_pages_sum_change(&fx.state.sum, number, fx.pages.data + (size_t)(number - 1) * HF_PAGE_BYTES, NULL);
        if (len > fx.pages.len)
            memset(hf_buf_reserve(&fx.pages, len - fx.pages.len), 0, len - fx.pages.len);
        fx.pages.len = len;
        fx.state.n_pages = p->change.pages.after.n_pages;
        while (hf_pages_diff_next(&diffs, &number, &runs))
            patch(number, runs);
        ck_assert(hf_pages_sum_eq(p->change.pages.after.sum, fx.state.sum));
        fx.applied = p->change.number;
    }
    drop_proposals(n);
    use(fx.writer);
}

void lose(void)
{
    drop_proposals(fx.n_proposals);
    hf_engine_reset(fx.writer);
    use(fx.writer);
}

sqlite3 *open_export(void)
{
    sqlite3_int64 size = (sqlite3_int64)fx.state.n_pages * HF_PAGE_SIZE;
    uint8_t *file = sqlite3_malloc64((sqlite3_uint64)size);
    sqlite3_stmt *check;
    sqlite3 *db;

    memset(file, 0, (size_t)size);
    for (size_t i = 0; i < fx.state.n_pages; i++)
        memcpy(file + i * HF_PAGE_SIZE, fx.pages.data + i * HF_PAGE_BYTES, HF_PAGE_BYTES);
    ck_assert_int_eq(sqlite3_open(":memory:", &db), SQLITE_OK);
    ck_assert_int_eq(sqlite3_deserialize(db, "main", file, size, size, SQLITE_DESERIALIZE_FREEONCLOSE), SQLITE_OK);
    ck_assert_int_eq(sqlite3_prepare_v2(db, "PRAGMA integrity_check", -1, &check, NULL), SQLITE_OK);
    ck_assert_int_eq(sqlite3_step(check), SQLITE_ROW);
    ck_assert_str_eq((const char *)sqlite3_column_text(check, 0), "ok");
    sqlite3_finalize(check);
    return db;
}
