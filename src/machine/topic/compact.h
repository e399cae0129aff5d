/* compact.h: the commands by which the leader compacts a partition (shard/compactor). A pass removes the records that
 * later ones with the same key have replaced. The leader reads the blocks and decides what remains; apply only replaces
 * blocks, and only those that the leader has read. The notation is that of topic.h.
 *
 * READ. The reply contains structures as they are in memory, because it never leaves the node.
 *   _compact-blocks topic-id partition from until
 *       [flags, blocks, aborted]
 *       Lists the blocks for one step, from the one that contains `from`. They are a part of one segment, or belong to
 *       several small ones. `blocks` is an array of struct hf_compact_block, and `aborted` one of struct hf_aborted.
 * WRITE. Both return 1, or 0 if they have done nothing because the state is not what the leader has seen.
 *   _compact-step topic-id revision partition from old new
 *       Replaces consecutive blocks, of which the first contains `from` and is the first of its segment. `old` has
 *       their references (hf_block_put). `new` is (i64 first-ms, i64 last-ms, bytes batches)...
 *   _compact-end topic-id partition clean-end until horizon has-tombstones
 *       Records that all steps of a pass have succeeded. The numbers are those of the plan; `until` may be lower. */
#ifndef HF_TOPIC_COMPACT_H
#define HF_TOPIC_COMPACT_H

#include "records/records.h"

struct hf_compact_plan {
    int64_t topic, revision, partition;
    int64_t first;     /* offset of the partition */
    int64_t clean_end; /* earlier passes have covered the offsets before this one */
    int64_t until;     /* this pass covers the offsets before this one. They are in closed segments, and stable */
    int64_t horizon;   /* tombstones and markers before this offset may be removed */
    /* The limits for merging blocks. A block expires by its newest record, so it must not span much time. */
    int64_t block_bytes, block_ms;
};

enum hf_compact_flags {
    HF_COMPACT_ENDS_SEGMENT = 1 << 0, /* the last block is the last of its segment */
    HF_COMPACT_ENDS_RANGE = 1 << 1,   /* no later block begins before `until` */
    HF_COMPACT_MERGES = 1 << 2,       /* the blocks belong to several segments */
};

struct hf_compact_block {
    int64_t first, last;       /* offsets */
    int64_t first_ms, last_ms; /* log times of the appends */
    struct hf_block at;
};

/* An aborted transaction in one partition. */
struct hf_aborted {
    int64_t producer;
    int64_t first, marker; /* offsets */
};

#endif
