/* state.h: the rows of transactional ids. HF_DATABASE_BROKER must be selected.
 *
 *   "xr" id   string       struct hf_transaction
 *   "xm" id   set          the open transaction's partitions ('p', u64 topic, u32 partition) and groups ('g', name)
 *   "xo"      sorted set   the ids with an open transaction, by the log time of its timeout
 *   "xi"      sorted set   all other ids, by the log time of their expiry */
#ifndef HF_TRANSACTION_STATE_H
#define HF_TRANSACTION_STATE_H

#include "topic/errors.h"
#include "topic/events.h"
#include "transaction/transaction.h"

#define HF_TRANSACTIONS_OPEN hf_slice("xo", 2)
#define HF_TRANSACTIONS_IDLE hf_slice("xi", 2)

#define HF_TRANSACTION_MEMBER_BYTES 256u /* the memory for ending an offset, without its payload */

/* The numbers are stored. */
enum hf_transaction_state {
    HF_TRANSACTION_NONE = 0, /* no transaction has begun in this epoch */
    HF_TRANSACTION_OPEN = 1,
    HF_TRANSACTION_COMMITTED = 2,
    HF_TRANSACTION_ABORTED = 3,
};

struct hf_producer_epoch {
    int64_t producer;
    int16_t epoch;
};

struct hf_transaction {
    struct hf_slice id; /* borrowed from the caller */
    enum hf_transaction_state state;
    struct hf_producer_epoch current;
    struct hf_producer_epoch previous; /* of the instance that asked for `current` or timed out; else -1 */
    uint32_t timeout_ms;
    uint32_t n_groups;                 /* in the open transaction */
    uint64_t end_floor, offsets_floor; /* a request with a lower `seen` may be a delayed one */
    uint64_t shards; /* a bit for each that has a partition of the last transaction that ended; stored unless it is 0 */
    uint64_t offsets_bytes; /* the memory for ending the offsets of the open transaction; likewise */
};

/* Returns false if the id is unknown. The row is then zeroed but for the id. */
bool hf_transaction_load(struct hf_store *s, struct hf_slice id, struct hf_transaction *t);
void hf_transaction_save(struct hf_apply_ctx *cx, const struct hf_transaction *t);
/* Makes room for one more id. Returns false if all have an open transaction. */
bool hf_transaction_make_room(struct hf_apply_ctx *cx);

/* These open a transaction if none is open. The partition must exist. */
void hf_transaction_add_partition(struct hf_apply_ctx *cx, struct hf_transaction *t, uint64_t topic,
                                  uint32_t partition);
void hf_transaction_add_group(struct hf_apply_ctx *cx, struct hf_transaction *t, struct hf_slice group);
bool hf_transaction_has_partition(struct hf_store *s, const struct hf_transaction *t, uint64_t topic,
                                  uint32_t partition);
bool hf_transaction_has_group(struct hf_store *s, const struct hf_transaction *t, struct hf_slice group);
bool hf_transaction_has_tagged_group(struct hf_store *s, const struct hf_transaction *t);
uint64_t hf_transaction_partitions(struct hf_store *s, const struct hf_transaction *t);
struct hf_transaction_partition {
    uint64_t topic;
    uint32_t index;
};
/* Appends one of these for each partition of the open transaction, in no particular order. */
void hf_transaction_list_partitions(struct hf_store *s, const struct hf_transaction *t, struct hf_buf *to);

/* The event that records the commit of the open transaction. */
struct hf_broker_event hf_transaction_decision(const struct hf_transaction *t);
/* Ends the open transaction. */
void hf_transaction_end(struct hf_apply_ctx *cx, struct hf_transaction *t, bool is_commit);
/* Aborts the open transaction, if any, and begins the next epoch, or the first one if is_new. */
void hf_transaction_next_epoch(struct hf_apply_ctx *cx, struct hf_transaction *t, bool is_new);
/* Aborts the open transaction with a new epoch, which its instance may obtain, and stores the row. */
void hf_transaction_time_out(struct hf_apply_ctx *cx, struct hf_transaction *t);
/* Aborts a transaction that has timed out, or deletes an id that has expired. Returns false if neither is due. */
bool hf_transaction_expire(struct hf_apply_ctx *cx, struct hf_slice id);

/* Aborts the open transaction, if any, and deletes the id as if it had expired. */
void hf_transaction_forget(struct hf_apply_ctx *cx, struct hf_transaction *t);
void hf_transaction_forget_all(struct hf_apply_ctx *cx);

/* Appends the element with the bits of shards (transaction.h), unless there is none. */
void hf_transaction_reply_shards(struct hf_reply *out, uint64_t shards);
/* R311: a delayed request can open another transaction between a commit and its repetition, which then commits that
 * one. So a commit waits for new_shards, and for the shards that lack the markers of an earlier one in its epoch. */
void hf_transaction_await_commits(struct hf_apply_ctx *cx, const struct hf_transaction *t, uint64_t new_shards);
/* Call before the stored epoch of this id ends. */
void hf_transaction_forget_commits(struct hf_apply_ctx *cx, struct hf_slice id);

/* The handlers of _txn-describe and _txn-list. */
void hf_transaction_read_describe(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_transaction_read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

#endif
