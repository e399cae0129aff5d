/* summaries.h: the summary (pipeline/summary.h) of a write whose change has none. On the writer's thread. */
#ifndef HF_TABLES_SUMMARIES_H
#define HF_TABLES_SUMMARIES_H

#include "engine/engine.h"

/* Appends the text of the first statement that seems to write. */
void summary_of_request(struct hf_slice pipeline, struct hf_buf *out);
bool summary_has_call(struct hf_slice summary);
/* Like hf_engine_discard, after the one statement of this pipeline. Replaces `out` with the summary of that statement
 * if it is a call, and otherwise empties it. Returns an error of hf_engine_take. */
HF_MUST_CHECK int summary_discard(struct hf_engine *engine, struct hf_slice pipeline, struct hf_buf *out);

#endif
