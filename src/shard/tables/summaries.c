/* summaries.c: see summaries.h. */
#include "tables/summaries.h"

#include "pipeline/summary.h"
#include "sql/sql.h"

/* The first byte tells a list from a text, so a user's text could otherwise pass for the engine's record of a call. */
void summary_of_request(struct hf_slice pipeline, struct hf_buf *out)
{
    size_t start = out->len;

    hf_summary_condense(hf_sql_first_write(pipeline), out);
    if (out->len != start && out->data[start] < ' ')
        out->data[start] = '?';
}

bool summary_has_call(struct hf_slice summary)
{
    struct hf_summary_item item;
    struct hf_reader items;

    for (bool is_list = hf_summary_open(summary, &items); is_list && hf_summary_next(&items, &item);)
        if (hf_has_prefix_str(item.text, HF_SUMMARY_CALL))
            return true;
    return false;
}
