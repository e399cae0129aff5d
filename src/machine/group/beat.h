/* beat.h: the commands of Kafka's consumer group protocol (KIP-848), in which the cluster assigns the partitions. They
 * need HF_LEVEL_ASSIGNORS. group.h has the notation, and its commands work on these groups too.
 *
 *   READ  _group-examine group member instance epoch flags rebalance-ms client host rack assignor owned pattern seen
 *                        (topic kind)...
 *           -> [error, message, member, epoch, interval-ms, [[uuid, topic, [partition...]]...],
 *               needs, pattern, seen, [[topic, kind]...]]
 *         A heartbeat, which renews the session. The topics in the words are those that the request names, and `seen`
 *         is ignored. If `needs` is 0, the reply is the response. The reply's topics are the whole subscription, with
 *         those that match the pattern; `seen` is the id of the last topic that has been matched.
 *   WRITE _group-beat (the same words)
 *           -> [error, message, member, epoch, interval-ms, [[uuid, topic, [partition...]]...]]
 *         A heartbeat that changes the group. With HF_BEAT_HAS_TOPICS, the words replace the member's topics, pattern
 *         and `seen`. It matches nothing.
 *   READ  _group-reader group member epoch                        -> error
 *         Checks the member that asks for offsets.
 *   READ  _group-consumers group...
 *           -> [[error, state, epoch, assignment epoch, assignor, [[member, instance, rack, epoch, is classic, client,
 *                host, [topic...], pattern, assignment, target]...]]...]
 *         An error is the only element. The assignment and the target have the same form as in a heartbeat's reply.
 *   READ  _group-settings group...                                -> as _topic-settings (topic/topic.h)
 *   WRITE _group-alter only-validate (group session-ms interval-ms)...    -> [[error, message]...]
 *         As in Kafka, the settings of a name do not depend on whether the group exists.
 *
 * An empty instance, rack or assignor and a rebalance timeout of -1 mean "unchanged". `owned` is one word with a u64 of
 * hf_group_partition for each partition that the member has. */
#ifndef HF_GROUP_BEAT_H
#define HF_GROUP_BEAT_H

#include "group/group.h"

#define HF_GROUP_SETTING_SESSION  "consumer.session.timeout.ms"
#define HF_GROUP_SETTING_INTERVAL "consumer.heartbeat.interval.ms"
/* In place of a value in _group-alter. */
#define HF_GROUP_SETTING_KEEP  (-1)
#define HF_GROUP_SETTING_RESET 0

enum hf_beat_epoch {
    HF_BEAT_JOIN = 0,
    HF_BEAT_LEAVE = -1,
    HF_BEAT_PAUSE = -2, /* a static member leaves, and its successor will receive its partitions */
};

enum hf_beat_flags {
    HF_BEAT_HAS_TOPICS = 1 << 0,
    HF_BEAT_HAS_PATTERN = 1 << 1,
    HF_BEAT_HAS_OWNED = 1 << 2,
};

enum hf_beat_kind {
    HF_BEAT_NAMED = 1 << 0,
    HF_BEAT_MATCHED = 1 << 1,
    HF_BEAT_DENIED = 1 << 2, /* the member may not read the topic, so it receives none of its partitions */
};

enum hf_beat_needs {
    HF_BEAT_NEEDS_WRITE = 1 << 0,
    HF_BEAT_NEEDS_TOPICS = 1 << 1, /* _group-beat must store the subscription in the reply */
};

/* A flag of _group-join: the member subscribes to a topic that it may not read. A classic group ignores it. */
#define HF_GROUP_JOIN_IS_DENIED (1 << 2)

static inline uint64_t hf_group_partition(const uint8_t *uuid, uint16_t partition)
{
    return hf_load_u64(uuid + 8) << 16 | partition;
}

#endif
