/* gaps.h: arithmetic on offsets that omits the gaps of restores. `gaps` has the i64 first offset and the i64 end of
 * each gap, in ascending order. No offset is negative. */
#ifndef HF_BATCH_GAPS_H
#define HF_BATCH_GAPS_H

#include "batch/batch.h"

#define HF_GAP_BYTES 16u

/* The number of offsets in [from, until) that are in no gap. */
int64_t hf_gaps_distance(struct hf_slice gaps, int64_t from, int64_t until);
/* Moves by n offsets that are in no gap, at most to 0 or `end`. An offset after `end` counts as `end`. */
int64_t hf_gaps_shift(struct hf_slice gaps, int64_t end, int64_t offset, int64_t n);

#endif
