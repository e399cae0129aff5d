/* fence.h: what topics remember of a restore or a recovery. Its clients have seen a later state, which is lost.
 *
 * A consumer may have a position after the restored end of a partition, and the protocol does not reveal that. So the
 * first batch after a restore leaves a gap in the offsets, which contains every such position. A producer may have sent
 * batches that are lost, so it may skip sequence numbers once in each partition (producer.c).
 *
 * HF_DATABASE_BROKER must be selected. */
#ifndef HF_TOPIC_FENCE_H
#define HF_TOPIC_FENCE_H

#include "command/floors.h"

/* Below HF_LEVEL_HISTORIES, a gap ends at a multiple of this offset by default, and is at least half as long. */
#define HF_OFFSET_STEP INT64_C(1000000000000)

/* The next batch of every topic that exists gets an offset of at least n_steps * HF_OFFSET_STEP; with 0
 * there is no new gap. */
void hf_topic_fence(struct hf_apply_ctx *cx, int64_t n_steps);
/* Likewise, with an offset that is derived from the time. */
void hf_topic_fence_at(struct hf_apply_ctx *cx, struct hf_floor_time time);
/* Returns the greatest next offset of any partition, or the offset floor if that is greater. */
int64_t hf_topic_reach(struct hf_store *s);
/* The next batch of every topic, and of every later one, follows a gap that contains `reach`. */
void hf_topic_fence_above(struct hf_apply_ctx *cx, int64_t reach);
/* After hf_topic_fence without steps: the next batch of each partition skips 1 to HF_OFFSET_STEP further offsets. */
void hf_topic_leave_gap(struct hf_apply_ctx *cx, int64_t n_offsets);
/* When a recovered shard has caught up with the common log: extends the fence to the topics and producers that it has
 * received again, whose batches are lost too. It selects the database itself. */
void hf_topic_end_recovery(struct hf_apply_ctx *cx);

/* Replaces `out` by the gaps before the end of a partition, in the form of batch/gaps.h. */
void hf_partition_gaps(struct hf_store *s, uint64_t topic, uint32_t partition, struct hf_buf *out);
/* The number of offsets in [from, until) that are in no gap. */
int64_t hf_partition_distance(struct hf_store *s, uint64_t topic, uint32_t partition, int64_t from, int64_t until);

#endif
