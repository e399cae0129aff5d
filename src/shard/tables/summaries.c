/* summaries.c: see summaries.h. */
#include "tables/summaries.h"

#include "base/util.h"
#include "pipeline/ddl.h"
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

int summary_discard(struct hf_engine *engine, struct hf_slice pipeline, struct hf_buf *out)
{
    struct hf_slice sql = hf_sql_first_write(pipeline);
    struct hf_summary taken = {0}, undone = {0};
    struct hf_engine_change change;
    uint64_t mark;
    int err;

    out->len = 0;
    if (!hf_slice_is(hf_sql_verb(&sql), "call")) {
        hf_engine_discard(engine);
        return 0;
    }
    mark = hf_engine_mark(engine);
    err = hf_engine_take(engine, &change);
    if (err != 0)
        return err;
    hf_buf_put(&taken.bytes, change.summary.ptr, change.summary.len);
    hf_summary_move_undone_calls(&undone, &taken);
    hf_buf_move(out, &undone.bytes);
    hf_summary_free(&taken);
    hf_summary_free(&undone);
    hf_engine_rewind(engine, mark);
    return 0;
}
