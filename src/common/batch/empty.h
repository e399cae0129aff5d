/* empty.h: removes batches without records from what a consumer receives. Compaction and imports store them to lead
 * consumers to an offset, but kafka-go, kafkajs and kafka-python 2.0 cannot pass them (R447). Thread-safe.
 *
 * An empty batch that another batch follows is needless. The last one is replaced with a commit marker, which has no
 * producer and therefore ends no transaction. All `batches` must be complete. */
#ifndef HF_BATCH_EMPTY_H
#define HF_BATCH_EMPTY_H

#include "batch/batch.h"

/* Reads two fields of each header. */
bool hf_batches_have_empty(struct hf_slice batches);
/* Appends the batches for a consumer that has requested offset `from`; at least one, unless there are none.
 *
 * The marker has the last offset of the empty batch. With `hides_marker`, it has offset from - 1, so that the consumer
 * discards it, and only its batch extends to that last offset (R448). After another batch it is then omitted, and that
 * batch is extended instead unless it is transactional. */
void hf_batches_put_without_empty(struct hf_buf *out, struct hf_slice batches, int64_t from, bool hides_marker);

#endif
