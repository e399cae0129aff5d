/* statements.c: shows the binary argument of SQL.RUN as the texts of its statements, for MONITOR and the slow log. */
#include "redis/internal.h"

#include "base/mem.h"
#include "pipeline/pipeline.h"

bool hf_net_show_statements(const struct hf_args *args, struct hf_args *out)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    uint32_t n = 1;

    if (args->n != 2 || !hf_slice_is(args->at[0], "sql.run") || hf_pipeline_parse(args->at[1], &pipeline) != NULL)
        return false;
    out->at = hf_malloc(((size_t)pipeline.count + 1) * sizeof *out->at);
    out->at[0] = args->at[0];
    while (hf_step_next(&pipeline.steps, &step)) {
        if (step.kind != HF_STEP_AUTOCOMMIT)
            out->at[n++] = step.sql;
    }
    out->n = n;
    return true;
}
