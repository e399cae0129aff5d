/* summaries.h: the summary (pipeline/summary.h) of a write whose change has none. On the writer's thread. */
#ifndef HF_TABLES_SUMMARIES_H
#define HF_TABLES_SUMMARIES_H

#include "base/buf.h"

/* Appends the text of the first statement that seems to write. */
void summary_of_request(struct hf_slice pipeline, struct hf_buf *out);
bool summary_has_call(struct hf_slice summary);

#endif
