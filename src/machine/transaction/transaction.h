/* transaction.h: the coordinator of Kafka's transactions. (MULTI and HF.TXN are in coord.)
 *
 * A transactional id has a producer id, an epoch, and at most one open transaction. One command ends a transaction: it
 * appends the markers, publishes or drops the offsets, and records the outcome. There is no prepared state. A new epoch
 * aborts the open transaction in the same way.
 *
 * The internal commands follow. Numbers are decimal words, `(...)...` repeats up to the last word, [] is an array in
 * the reply, and `error` is an enum hf_kafka_error. All may be repeated after an unknown outcome.
 *
 *   WRITE _txn-init id producer epoch timeout-ms                  -> [error, producer, epoch]
 *         A new instance passes -1 for producer and epoch; one that only needs a new epoch passes its own.
 *         It may do so after a timeout too, unless another instance has started.
 *   WRITE _txn-add id producer epoch (topic partition)...         -> [revision, error...], one for each partition
 *   WRITE _txn-add-group id producer epoch group                  -> [revision, error]
 *   WRITE _txn-offsets id producer epoch seen group member instance generation
 *                      (topic partition offset leader-epoch metadata)...
 *                                                                 -> [revision, error...], one for each partition
 *   WRITE _txn-end id producer epoch seen is-commit               -> [revision, error]
 *   WRITE _txn-expire id                                          -> 1, or 0 if its time has not come
 *         Aborts a transaction that has timed out, or deletes an idle id.
 *   WRITE _restored n-steps                                       -> OK
 *         The first command after a restore or a recovery. Aborts the open transactions and deletes all ids,
 *         because a producer could otherwise commit a transaction of which a part is lost. Then it fences consumers
 *         and the other producers, with hf_group_expel_all and hf_topic_fence. After the recovery of one
 *         shard among several, the other shards know outcomes that it has lost, so transactions end later (shards.h).
 *   WRITE _restored-gap n-offsets                                 -> OK
 *         Follows `_restored 0` if the operator has chosen the size of the gap. See hf_topic_leave_gap.
 *   WRITE _other-history cause index now-ms has-topics            -> OK
 *         Follows those, or is logged by a running cluster that has lost writes (hf_floors_raise). now-ms is the
 *         Unix time, or 0 for that of the entry. has-topics also fences consumers and producers, and leaves a gap.
 *   READ  _txn-describe id...
 *           -> [[error, state, timeout-ms, start time or -1, producer, epoch, [[topic, [partition...]]...]]...]
 *         An error is not followed by the other values. The states have Kafka's names.
 *   READ  _txn-list only-open duration-ms                         -> [[id, producer, state]...]
 *         Unless duration-ms is negative, only transactions that have been open for that long.
 *
 * Shards. The coordinator is in shard 0. _txn-init, _txn-add and _txn-end append a string to their array if partitions
 * of a sharded cluster are concerned. It has a bit for each shard that must confirm the end of the common log, and
 * shard/distributor removes it. A group with a hash tag is refused with INVALID_GROUP_ID.
 *
 * Delayed requests. The protocol does not say which transaction of an epoch a request belongs to. A request that waits
 * in a paused node, while its retry succeeds elsewhere, could therefore end the next transaction or overwrite its
 * offsets. So the front passes `seen`: a revision that was applied before the client sent the request, which is the one
 * in the connection's previous reply, or that of its accept or of the last change of the leader. If a request of the
 * same kind has succeeded since then, the result is COORDINATOR_LOAD_IN_PROGRESS. A client that is still waiting
 * repeats the request, which now has a later `seen`; on an abandoned connection nobody does. */
#ifndef HF_TRANSACTION_TRANSACTION_H
#define HF_TRANSACTION_TRANSACTION_H

#include "command/command.h"

/* These limits are part of the replicated semantics. */
#define HF_TRANSACTIONAL_IDS_MAX        100000u /* a further one displaces the one that has been idle longest */
#define HF_TRANSACTIONAL_ID_BYTES_MAX   1024u
#define HF_TRANSACTIONAL_ID_IDLE_MS_MAX (7ll * 24 * 3600000)
#define HF_TRANSACTION_PARTITIONS_MAX   100000u /* of one transaction */
#define HF_TRANSACTION_GROUPS_MAX       1000u   /* likewise */

extern const struct hf_command hf_commands_transaction_internal[];

/* Visits a realm (topic/visit.h), and returns the commands that are due, each as an ARRAY. */
struct hf_visit;
void hf_transaction_visit(struct hf_visit *v);

#endif
