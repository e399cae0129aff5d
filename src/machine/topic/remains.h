/* remains.h: removes the remains of deleted records from the export of a tenant. A trim only advances the first offset
 * within a batch or block, and a segment keeps its removed blocks until its last one is gone. Batches are compressed
 * again, so these functions are not for replicated state. HF_DATABASE_BROKER must be selected in each store. */
#ifndef HF_TOPIC_REMAINS_H
#define HF_TOPIC_REMAINS_H

#include "command/command.h"
#include "records/records.h"

/* Reports whether this key is the tail of a partition whose first batch has trimmed records. */
bool hf_remains_are_in_tail(struct hf_store *s, struct hf_slice key);
/* Adds that batch without them to a copy that has all else of the partition. Returns 0 or HF_E_CORRUPT. */
HF_MUST_CHECK int hf_remains_copy_first_batch(struct hf_store *from, struct hf_apply_ctx *to, struct hf_slice key);

/* The callbacks return 0, or an error that ends the work. */
struct hf_remains_blocks {
    int (*read)(void *data, const struct hf_block *block, struct hf_buf *out); /* appends */
    int (*write)(void *data, struct hf_slice block);                           /* in the order of the segment table */
    void *data;
};
/* Reports whether a segment of the root has remains. */
bool hf_remains_are_in_segments(struct hf_store *s);
/* Replaces each such segment with a new one. Returns 0, HF_E_CORRUPT or the error of a callback. */
HF_MUST_CHECK int hf_remains_replace_segments(struct hf_apply_ctx *cx, const struct hf_remains_blocks *blocks);

#endif
