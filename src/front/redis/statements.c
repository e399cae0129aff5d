/* statements.c: shows the binary argument of SQL.RUN as the texts of its statements, for MONITOR and the slow log. */
#include "redis/internal.h"

#include "base/mem.h"
#include "pipeline/pipeline.h"

bool hf_net_show_statements(const struct hf_args *args, struct hf_args *out)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    uint32_t n = args->n - 1; /* the words before the pipeline */

    if ((n != 1 && n != 3) || !hf_slice_is(args->at[0], "sql.run") || hf_pipeline_parse(args->at[n], &pipeline) != NULL)
        return false;
    out->at = hf_malloc(((size_t)pipeline.count + n) * sizeof *out->at);
    memcpy(out->at, args->at, n * sizeof *out->at);
    while (hf_step_next(&pipeline.steps, &step)) {
        if (step.kind != HF_STEP_AUTOCOMMIT)
            out->at[n++] = step.sql;
    }
    out->n = n;
    return true;
}
