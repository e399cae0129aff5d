/* events.h: what the coordinator of producers and transactions does to partitions. It runs in shard 0, and the other
 * shards apply its events from the common log, once and in order. */
#ifndef HF_TOPIC_EVENTS_H
#define HF_TOPIC_EVENTS_H

#include "command/command.h"

/* The numbers are stored. */
enum hf_broker_event_kind {
    HF_BROKER_EVENT_PRODUCER = 1, /* a new one */
    HF_BROKER_EVENT_FENCE,        /* hf_producer_fence */
    HF_BROKER_EVENT_ENLIST,       /* hf_partition_enlist */
    HF_BROKER_EVENT_COMMIT,       /* hf_partition_end */
    HF_BROKER_EVENT_ABORT,        /* likewise */
    HF_BROKER_EVENT_DECISION,     /* a transaction has committed. Only a recovered shard 0 uses it */
    HF_BROKER_EVENT_ABORT_ALL,    /* in every partition */
    HF_BROKER_EVENT_KINDS
};

struct hf_broker_event {
    enum hf_broker_event_kind kind;
    int64_t producer;
    int16_t epoch;
    uint64_t topic; /* in a decision, a number that identifies the transaction within its epoch */
    uint32_t partition;
};
#define HF_BROKER_EVENT_BYTES 23u

void hf_broker_event_encode(const struct hf_broker_event *e, uint8_t out[HF_BROKER_EVENT_BYTES]);
/* Reads the next of several encoded events. Returns false at their end, and sets in->failed at a malformed one. */
bool hf_broker_event_next(struct hf_reader *in, struct hf_broker_event *out);
bool hf_broker_events_are_valid(struct hf_slice events);

/* These select HF_DATABASE_BROKER themselves. */

/* Applies an event in this shard. In shard 0, it also becomes a part of the entry's change unless it concerns only a
 * partition of that shard. Returns false in that case. */
bool hf_broker_event_run(struct hf_apply_ctx *cx, const struct hf_broker_event *e);
void hf_broker_events_run(struct hf_apply_ctx *cx, struct hf_slice events);

/* Returns the bit of the shard that owns a partition; or 0 if the topic was deleted, or the cluster is not sharded. */
uint64_t hf_partition_shard_bit(struct hf_store *s, uint64_t topic, uint32_t partition);
/* Reports whether this shard has the partition, which both sides of a pending split do. */
bool hf_partition_is_in(struct hf_store *s, uint64_t topic, uint32_t partition, uint32_t shard);

#endif
