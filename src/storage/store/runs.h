/* runs.h: the owner's control over sorted runs (disk/runs.h). A store writes none unless it is allowed to. */
#ifndef HF_STORE_RUNS_H
#define HF_STORE_RUNS_H

#include "store/store.h"

/* Allows the following generations to write runs. Call it with the current free disk space before each freeze. Runs
 * take at most a quarter of what exceeds free_bytes_min, and are all merged below that. */
void hf_store_allow_runs(struct hf_store *s, uint64_t free_bytes, uint64_t free_bytes_min);
/* Whether the changes should be frozen now, because they go to runs and a larger generation would save nothing. */
bool hf_store_is_run_due(const struct hf_store *s);

#endif
