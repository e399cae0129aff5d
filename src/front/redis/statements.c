/* statements.c: replaces binary arguments for MONITOR and the slow log: that of SQL.RUN with the texts of its
 * statements, and those of SQL.PAGES with their sizes. */
#include "redis/internal.h"

#include "base/mem.h"
#include "pipeline/pipeline.h"

#include <stdio.h>

#define PAGES_NAMES      3u /* the command, the subcommand and the database */
#define PAGES_WORDS_MAX  64u
#define NUMBER_BYTES_MAX 20u
#define SIZE_TEXT_BYTES  32u

static bool is_number(struct hf_slice word)
{
    size_t n = 0;

    while (n < word.len && n < NUMBER_BYTES_MAX && word.ptr[n] >= '0' && word.ptr[n] <= '9')
        n++;
    return n == word.len;
}

static void show_sizes(const struct hf_args *args, struct hf_args *out)
{
    char *text;

    out->n = args->n < PAGES_WORDS_MAX ? args->n : PAGES_WORDS_MAX;
    out->at = hf_malloc(out->n * (sizeof *out->at + SIZE_TEXT_BYTES));
    text = (char *)(out->at + out->n);
    for (uint32_t i = 0; i < out->n; i++, text += SIZE_TEXT_BYTES) {
        snprintf(text, SIZE_TEXT_BYTES, "(%zu bytes)", args->at[i].len);
        out->at[i] = i < PAGES_NAMES || is_number(args->at[i]) ? args->at[i] : hf_slice_str(text);
    }
    if (out->n < args->n)
        out->at[out->n - 1] = hf_slice_str("...");
}

bool hf_net_show_statements(const struct hf_args *args, struct hf_args *out)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    uint32_t n = args->n - 1; /* the words before the pipeline */

    if (args->n > PAGES_NAMES && hf_slice_is(args->at[0], "sql.pages")) {
        show_sizes(args, out);
        return true;
    }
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
