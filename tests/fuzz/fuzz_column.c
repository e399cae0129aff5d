/* fuzz_column.c: the first line of the input follows CREATE TABLE t, and the rest ALTER TABLE t ALTER COLUMN. The
 * parser gets both without a final zero byte. An engine then runs them, and the database must stay sound. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/sql_token.h"
#include "engine/column.h"
#include "engine/engine.h"

#include <string.h>

static struct hf_slice join(const char *start, const uint8_t *text, size_t len)
{
    size_t n = strlen(start);
    uint8_t *all = hf_malloc(n + len);

    for (size_t i = 0; i < n + len; i++)
        all[i] = i < n ? (uint8_t)start[i] : text[i - n];
    return hf_slice(all, n + len);
}

/* The lexer must find the same tokens in the lines of a text as in the whole. */
static void compare_tokens(struct hf_slice text)
{
    struct hf_slice whole = text;
    uint8_t closing = 0;

    for (size_t at = 0, n; at < text.len; at += n) {
        const uint8_t *end = memchr(text.ptr + at, '\n', text.len - at);

        n = end != NULL ? (size_t)(end - text.ptr) + 1 - at : text.len - at;
        for (struct hf_slice token, line = hf_slice(text.ptr + at, n);
             (token = hf_sql_token_in_line(&line, &closing)).len != 0;) {
            struct hf_slice expected = hf_sql_token(&whole);

            HF_ASSERT(token.ptr == expected.ptr && (token.len == expected.len || closing != 0));
        }
    }
    HF_ASSERT(hf_sql_token(&whole).len == 0);
}

static void parse(struct hf_slice create, struct hf_slice alter)
{
    struct hf_buf once = {0}, twice = {0};
    struct column_change change;

    if (column_parse_change(alter, &change)) {
        HF_ASSERT(change.rest.ptr + change.rest.len == alter.ptr + alter.len);
        if (change.fault == NULL && column_replace(create, &change, &once))
            HF_ASSERT(column_replace(hf_buf_slice(&once), &change, &twice));
    }
    hf_buf_free(&once);
    hf_buf_free(&twice);
}

/* Returns the number of rows, or -1 after a failure. */
static int64_t run(struct hf_engine *e, struct hf_slice sql)
{
    struct hf_engine_caller caller = {.limits = HF_SQL_LIMITS_DEFAULT, .wall_ms = 1};
    struct hf_buf request = {0}, reply = {0};
    struct hf_step_result result;
    struct hf_pipeline pipeline;
    struct hf_results results;
    int64_t n_rows = -1;

    caller.limits.memory_bytes = 8u << 20;
    hf_pipeline_begin(&request, 0, &(struct hf_sql_stream){0});
    hf_step_put(&request, &(struct hf_step){.sql = sql});
    if (hf_pipeline_parse(hf_buf_slice(&request), &pipeline) == NULL) {
        HF_ASSERT(hf_engine_run(e, &pipeline, &caller, &reply) == HF_ENGINE_DONE && !hf_engine_in_transaction(e));
        HF_ASSERT(hf_results_parse(hf_buf_slice(&reply), &results) == NULL && hf_result_next(&results.steps, &result));
        n_rows = result.status == HF_STEP_OK ? (int64_t)result.row_count : -1;
    }
    hf_buf_free(&request);
    hf_buf_free(&reply);
    return n_rows;
}

static bool is_sound(struct hf_engine *e)
{
    return run(e, hf_slice_str("SELECT 1 FROM pragma_integrity_check WHERE integrity_check <> 'ok'")) == 0;
}

static void change_table(struct hf_slice create, struct hf_slice alter)
{
    struct hf_engine *e = hf_engine_new(&(struct hf_engine_config){.is_writer = true});

    if (run(e, create) == 0) {
        (void)run(e, hf_slice_str("INSERT OR IGNORE INTO t(c) VALUES (1), ('2'), (3.0), ('a'), ('A'), (NULL)"));
        (void)run(e, hf_slice_str("ALTER TABLE t ADD d DEFAULT 4"));
        (void)run(e, hf_slice_str("CREATE INDEX i ON t(c, d)"));
        if (is_sound(e)) {
            (void)run(e, alter);
            HF_ASSERT(is_sound(e));
        }
    }
    hf_engine_free(e);
}

/* A constraint with random() can fail at any check, and CREATE TABLE AS can run forever. */
static bool is_unpredictable(struct hf_slice text)
{
    for (struct hf_slice token; (token = hf_sql_token(&text)).len != 0;)
        if (hf_slice_is(token, "random") || hf_slice_is(token, "randomblob") || hf_slice_is(token, "with"))
            return true;
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size != 0 ? memchr(data, '\n', size) : NULL;
    size_t n = end != NULL ? (size_t)(end - data) : 0;
    struct hf_slice create = join("CREATE TABLE t ", data, n);
    struct hf_slice alter = join("ALTER TABLE t ALTER COLUMN ", data + n, size - n);

    compare_tokens(hf_slice(data, size));
    parse(create, alter);
    if (!is_unpredictable(hf_slice(data, size)))
        change_table(create, alter);
    hf_free((void *)create.ptr);
    hf_free((void *)alter.ptr);
    return 0;
}
