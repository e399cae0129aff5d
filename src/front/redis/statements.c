/* statements.c: shows the binary argument of SQL.RUN as the texts of its statements, for MONITOR and the slow log. */
#include "redis/internal.h"

#include "base/mem.h"
#include "pipeline/pipeline.h"

/* HF.READ has a level and an optional bound before its command. */
#define WORDS_MAX 5u

bool hf_net_show_statements(const struct hf_args *args, struct hf_args *out)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    uint32_t n;

    if (args->n < 2 || args->n > WORDS_MAX || !hf_slice_is(args->at[args->n - 2], "sql.run") ||
        (args->n > 2 && !hf_slice_is(args->at[0], "hf.read")) ||
        hf_pipeline_parse(args->at[args->n - 1], &pipeline) != NULL)
        return false;
    n = args->n - 1;
    out->at = hf_malloc(((size_t)n + pipeline.count) * sizeof *out->at);
    memcpy(out->at, args->at, n * sizeof *out->at);
    while (hf_step_next(&pipeline.steps, &step)) {
        if (step.kind != HF_STEP_AUTOCOMMIT)
            out->at[n++] = step.sql;
    }
    out->n = n;
    return true;
}
