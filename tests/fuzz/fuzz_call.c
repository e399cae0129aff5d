/* fuzz_call.c: the first line of the input follows CALL, and the rest is the body of the function f. A call must have a
 * well-formed result and one line in the history, and must change nothing if it fails. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "engine/engine.h"
#include "pipeline/summary.h"
#include "script/script.h"

static bool put_command(void *data, const struct hf_slice *words, size_t n, struct hf_buf *out, struct hf_buf *error)
{
    (void)data, (void)error;
    for (size_t i = 0; i < n; i++)
        hf_buf_put_slice(out, words[i]);
    return true;
}

/* Each reading advances the clock, so that an endless statement ends. */
static uint64_t tick(void *data)
{
    return ++*(uint64_t *)data;
}

/* The text is copied without a byte after it, so that a read beyond its end is found. */
static bool run(struct hf_engine *e, struct hf_slice sql, struct hf_slice args, struct hf_engine_change *change)
{
    struct hf_engine_caller caller = {
        .limits = HF_SQL_LIMITS_DEFAULT, .wall_ms = 1, .command = put_command, .interpret = hf_script_interpret};
    uint8_t *copy = hf_memdup(sql.ptr, sql.len);
    struct hf_buf request = {0}, reply = {0};
    struct hf_step_result result;
    struct hf_pipeline pipeline;
    struct hf_results results;
    struct hf_call_text text;

    if (hf_is_call(sql) && hf_call_parse(hf_slice(copy, sql.len), &text) == NULL)
        HF_ASSERT(text.rest.ptr + text.rest.len == copy + sql.len);
    caller.limits.memory_bytes = caller.limits.result_bytes = 8u << 20;
    caller.limits.script_steps = 100000;
    caller.limits.statement_ms = 2000;
    hf_pipeline_begin(&request, 0, NULL);
    hf_step_put(&request, &(struct hf_step){.sql = sql, .args = args});
    HF_ASSERT(hf_pipeline_parse(hf_buf_slice(&request), &pipeline) == NULL);
    HF_ASSERT(hf_engine_run(e, &pipeline, &caller, &reply) == HF_ENGINE_DONE && !hf_engine_in_transaction(e));
    HF_ASSERT(hf_results_parse(hf_buf_slice(&reply), &results) == NULL && hf_result_next(&results.steps, &result));
    HF_ASSERT(hf_engine_take(e, change) == 0);
    hf_free(copy);
    hf_buf_free(&request);
    hf_buf_free(&reply);
    return result.status == HF_STEP_OK;
}

static void check_history(struct hf_slice summary, bool is_done)
{
    struct hf_summary_item item;
    struct hf_reader items;

    if (!hf_summary_open(summary, &items)) { /* the text or its arguments were refused */
        HF_ASSERT(!is_done);
        return;
    }
    HF_ASSERT(hf_summary_next(&items, &item) && hf_reader_done(&items));
    HF_ASSERT(hf_has_prefix_str(item.text, HF_SUMMARY_CALL) && item.text.len <= HF_SUMMARY_CALL_BYTES_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size != 0 ? memchr(data, '\n', size) : NULL;
    size_t n = end != NULL ? (size_t)(end - data) : size;
    uint64_t now_ms = 0;
    struct hf_engine *e =
        hf_engine_new(&(struct hf_engine_config){.is_writer = true, .monotonic_ms = tick, .data = &now_ms});
    struct hf_buf text = {0}, args = {0};
    struct hf_engine_change change;
    bool is_done;

    HF_ASSERT(run(e, hf_slice_str("CREATE TABLE t(k INTEGER PRIMARY KEY, v)"), hf_slice(NULL, 0), &change));
    hf_buf_printf(&text, "return {f = function(...) ");
    hf_buf_put(&text, end, size - n);
    hf_buf_printf(&text, "\nend}");
    hf_sql_arg_put(&args, hf_slice(NULL, 0), &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = hf_buf_slice(&text)});
    (void)run(e, hf_slice_str("CALL hf_deploy('', ?)"), hf_buf_slice(&args), &change);
    text.len = 0;
    hf_buf_printf(&text, "CALL ");
    hf_buf_put(&text, data, n);
    is_done = run(e, hf_buf_slice(&text), hf_slice(NULL, 0), &change);
    HF_ASSERT(is_done || (change.pages.diffs.len == 0 && change.commands.len == 0));
    check_history(change.summary, is_done);
    hf_buf_free(&text);
    hf_buf_free(&args);
    hf_engine_free(e);
    return 0;
}
