/* fuzz_pipeline.c: uses the input as a pipeline and as results. What the parsers accept must be readable in full, and a
 * pipeline must be written back as the same bytes. */
#include "fuzz.h"

#include "base/assert.h"
#include "pipeline/pipeline.h"

static void read_as_pipeline(struct hf_slice input)
{
    struct hf_buf again = {0}, statuses = {0};
    struct hf_pipeline pipeline;
    struct hf_step step;

    if (hf_pipeline_parse(input, &pipeline) != NULL)
        return;
    hf_pipeline_begin(&again, pipeline.flags, &pipeline.stream);
    if (pipeline.flags & HF_PIPELINE_RESUMES) {
        hf_buf_put_slice(&again, pipeline.reads);
        hf_buf_put_u32(&again, pipeline.file);
    }
    while (hf_step_next(&pipeline.steps, &step)) {
        hf_buf_put_u8(&statuses, hf_condition_holds(step.condition, statuses.data, true) ? HF_STEP_OK : HF_STEP_FAILED);
        hf_step_put(&again, &step);
    }
    HF_ASSERT(statuses.len == pipeline.count && hf_slice_eq(hf_buf_slice(&again), input));
    hf_buf_free(&again);
    hf_buf_free(&statuses);
}

static void read_as_results(struct hf_slice input)
{
    struct hf_results results;
    struct hf_step_result r;

    if (hf_results_parse(input, &results) != NULL)
        return;
    while (hf_result_next(&results.steps, &r)) {
        for (uint64_t i = 0; i < 2 * (uint64_t)r.column_count; i++)
            (void)hf_read_slice(&r.columns);
        for (uint64_t i = 0; i < r.row_count * r.column_count; i++)
            (void)hf_sql_value_read(&r.rows);
        HF_ASSERT(hf_reader_done(&r.columns) && hf_reader_done(&r.rows));
    }
    HF_ASSERT(hf_reader_done(&results.steps));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_as_pipeline(hf_slice(data, size));
    read_as_results(hf_slice(data, size));
    return 0;
}
