/* shards.h: what the coordinator of transactions does only in a sharded cluster. */
#ifndef HF_TRANSACTION_SHARDS_H
#define HF_TRANSACTION_SHARDS_H

#include "command/command.h"

/* Removes the last element that _txn-init, _txn-add and _txn-end may add to their replies (transaction.h). Returns its
 * bits, or 0 if there is none. Any thread. */
uint64_t hf_transaction_take_shards(struct hf_reply *reply);

/* The functions below run in shard 0, and select the broker's database themselves. */

/* In the entry of the first split: aborts, like a timeout, each transaction that has a group with a hash tag. */
void hf_transaction_begin_sharding(struct hf_apply_ctx *cx);
/* After the recovery of another shard, which may have lost records: aborts the open transactions that have a partition
 * there, and deletes their ids. */
void hf_transaction_recover_shard(struct hf_apply_ctx *cx, uint32_t shard);
/* After the recovery of shard 0: commits the open transactions that have a decision among these events
 * (topic/events.h), aborts the others, and deletes all ids. */
void hf_transaction_recover_coordinator(struct hf_apply_ctx *cx, struct hf_slice events);

#endif
