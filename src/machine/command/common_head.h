/* common_head.h: the head of the common log (common/common.h), and whether the common state may change. For the thread
 * that has the store. */
#ifndef HF_COMMAND_COMMON_HEAD_H
#define HF_COMMAND_COMMON_HEAD_H

#include "command/command.h"
#include "map/recovery.h"

#define HF_COMMON_HEAD_KEY      hf_slice("L!", 2)     /* in HF_DATABASE_BROKER */
#define HF_COMMON_BACKLOG_BYTES (UINT64_C(256) << 20) /* of unconfirmed changes, above which the log is full */

/* All zero if the cluster is not sharded. */
struct hf_common_head {
    uint64_t position, hash;
    uint64_t index;                      /* of the entry of shard 0 that made the last change */
    uint64_t bytes;                      /* of all changes up to the position */
    uint64_t trimmed, trimmed_hash;      /* the last change that is not kept */
    uint64_t trimmed_bytes;              /* `bytes` at that position */
    uint64_t confirmed, confirmed_bytes; /* in shard 0: a position that the shards have, and `bytes` there */
    uint64_t skipped, skipped_from; /* except for these, as bits, which have this one. Stored only if there are any */
};
struct hf_common_head hf_common_head(struct hf_store *s);
/* Also decodes the name of an HF_FEED_BROKER record, which reports each new head. Returns false for other bytes. */
bool hf_common_head_decode(struct hf_slice bytes, struct hf_common_head *out);
void hf_common_head_encode(const struct hf_common_head *head, struct hf_buf *out);

/* In shard 0: returns a position that all of these shards have. */
static inline uint64_t hf_common_position_of(const struct hf_common_head *head, uint64_t shards)
{
    return (head->skipped & shards) != 0 ? head->skipped_from : head->confirmed;
}

static inline bool hf_common_is_full(const struct hf_common_head *head)
{
    return head->bytes - head->confirmed_bytes > HF_COMMON_BACKLOG_BYTES;
}

#define HF_ERR_RECOVERING "TRYAGAIN nothing was executed: shard 0 was recovered, and waits for the other shards"
struct hf_recovery hf_common_recovery(struct hf_store *s);

/* For a command that changes the common state: refuses it outside shard 0, and while the log is full if it `adds`.
 * Returns true after writing an error and setting cx->is_refused. */
bool hf_common_refuses(struct hf_apply_ctx *cx, bool adds, struct hf_reply *out);

#endif
