/* group.h: consumer groups: membership, rebalancing and committed offsets, as in Kafka's classic group protocol.
 *
 * The state of a group is replicated, so a new leader continues it without a rebalance. Only the time of each member's
 * last heartbeat is not; the leader keeps it and expels silent members (broker/heartbeat.h).
 *
 * The internal commands follow. Numbers are decimal words, `(...)...` repeats up to the last word, [] is an array in
 * the reply, and `error` is an enum hf_kafka_error. An empty `instance` means a dynamic member.
 *
 *   WRITE _group-join group member instance client host type flags session-ms rebalance-ms (protocol metadata)...
 *   READ  _group-joined group member instance generation
 *           -> [error, member, generation, type, protocol, leader, skip assignment, [[member, instance, metadata]...]]
 *         If _group-join returns HF_GROUP_WAIT, run _group-joined with its member and generation, which waits.
 *   WRITE _group-sync group member instance generation type protocol (member assignment)...
 *   READ  _group-synced group member instance generation
 *           -> [error, type, protocol, assignment]
 *         Likewise. An empty type or protocol is not checked.
 *   READ  _group-heartbeat group member instance generation       -> error
 *   WRITE _group-leave group (member instance)...                 -> [error, [error...]]
 *   WRITE _group-commit group member instance generation retention-ms (topic partition offset epoch metadata)...
 *           -> [error...], one for each partition
 *         The offsets are kept for retention-ms if that is longer than the setting; usually it is -1.
 *   READ  _group-offsets group stable all (topic partition)...
 *           -> [[topic, partition, error, offset, epoch, metadata]...]
 *         In the order of the words; with all = 1, every offset of the group, sorted by topic and partition.
 *   READ  _group-describe group...
 *           -> [[error, state, type, protocol, [[member, instance, client, host, metadata, assignment]...]]...]
 *   READ  _group-list [group...]                                  -> [[group, state, type]...], sorted by name
 *         With names, which release 0.4.0 does not accept, it lists those that exist, in their order.
 *         A group of the consumer protocol has a fourth element, "consumer", and _group-describe reports it as Dead.
 *   WRITE _group-delete group...                                  -> [error...]
 *   WRITE _group-delete-offsets group (topic partition)...        -> [error, error...]
 *         The error of the group is followed by one for each partition, if it is 0.
 *
 * For the leader, whose visits are in visit.h:
 *
 *   WRITE _group-tick retention-ms group...                       -> OK
 *         Ends rebalances that have timed out, and deletes offsets and groups that have expired.
 *   READ  _group-sessions since
 *           -> [since, more, [[group, generation, [[member, stamp, session-ms]...]]...]]
 *         The groups that changed after `since`, which is 0 or the result of the previous call. Members that are
 *         waiting for a response are omitted. With more = 1, call it again.
 *   WRITE _group-expel group generation (member stamp)...         -> the number of members removed
 *         Skips a member whose stamp has changed, which it does with every sign of life in the log.
 *
 * With several shards, the commands that name no group omit those of other shards.
 *
 * All functions select the broker's database themselves, and restore the previous selection. */
#ifndef HF_GROUP_GROUP_H
#define HF_GROUP_GROUP_H

#include "command/command.h"
#include "map/slots.h"
#include "topic/errors.h"

/* These limits are part of the replicated semantics. */
#define HF_GROUPS_MAX                100000u
#define HF_GROUP_NAME_MAX            1024u /* also of instance ids, protocols and protocol types */
#define HF_GROUP_MEMBERS_MAX         10000u
#define HF_GROUPS_MEMBERS_MAX        200000u     /* of all groups together */
#define HF_GROUP_PROTOCOLS_MAX       64u         /* of one member */
#define HF_GROUP_BYTES_MAX           (64u << 20) /* the metadata of all members of a group; also their assignments */
#define HF_GROUP_OFFSET_METADATA_MAX 4096u
#define HF_GROUP_SESSION_MS_MIN      1000
#define HF_GROUP_SESSION_MS_MAX      1800000

/* How long the offsets of a group without members are kept, unless topic-offsets-retention is set. */
#define HF_GROUP_RETENTION_MS_DEFAULT (7ll * 24 * 3600000)

/* In place of an error: the result is not known yet. */
#define HF_GROUP_WAIT (-2)

enum hf_group_join_flags {
    HF_GROUP_JOIN_NEEDS_ID = 1 << 0, /* a new dynamic member first receives its id, with MEMBER_ID_REQUIRED */
    HF_GROUP_JOIN_MAY_SKIP = 1 << 1, /* a static leader that returns understands "skip assignment" */
};

extern const struct hf_command hf_commands_group[], hf_commands_group_internal[];

/* Returns the slot of the name's hash tag, or 0 if it has none. The commands for a group have this slot, so those for
 * several groups need one slot in a sharded cluster. Any thread. */
uint32_t hf_group_slot(struct hf_slice name);

/* For the cleanup after a split. Reports whether a key of the broker's database may have data of a group outside these
 * slots. */
bool hf_group_row_is_foreign(struct hf_slice key, const struct hf_slots *own);
/* Deletes that data, and reports whether there was any. The caller selects the database. */
bool hf_group_drop_row(struct hf_apply_ctx *cx, struct hf_slice key, const struct hf_slots *own);

/* After a restore: removes all members, so that they join again and resume at the committed offsets. */
void hf_group_expel_all(struct hf_apply_ctx *cx);

/* ---- offsets in transactions --------------------------------------------------------------------- */

/* The sender of a commit. A consumer that assigns partitions itself has an empty member and generation -1. */
struct hf_group_sender {
    struct hf_slice group, member, instance;
    int32_t generation;
};

struct hf_group_offset {
    struct hf_slice topic;
    int32_t partition;
    int64_t offset;
    int32_t leader_epoch;
    struct hf_slice metadata;
};

/* Checks that the sender may commit offsets in a transaction, and creates the group if necessary. Call it once before
 * hf_group_add_pending. Returns the error for all partitions. */
enum hf_kafka_error hf_group_begin_pending(struct hf_apply_ctx *cx, const struct hf_group_sender *sender);
/* Stores an offset that takes effect when the producer's transaction commits. Until then, a request for the stable
 * offset of the partition returns UNSTABLE_OFFSET_COMMIT. Returns the error for this partition. */
enum hf_kafka_error hf_group_add_pending(struct hf_apply_ctx *cx, struct hf_slice group, int64_t producer_id,
                                         const struct hf_group_offset *offset);
/* Publishes or drops the producer's pending offsets in this group, if it has any. Must be called for each group of a
 * transaction when it ends. No argument of these functions may point into the store's memory. */
void hf_group_end_pending(struct hf_apply_ctx *cx, struct hf_slice group, int64_t producer_id, bool is_commit);

#endif
