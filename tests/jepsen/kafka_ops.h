/* kafka_ops.h: the requests of Kafka's producers and consumers, for the workloads broker and copy. Each attempt is an
 * operation of the history, except for hj_fetch_records and hj_fetch_offset. A producer repeats a request on other
 * nodes as real clients do, and is abandoned (its instance is 0) if it is fenced or has tried too often. */
#ifndef HF_JEPSEN_KAFKA_OPS_H
#define HF_JEPSEN_KAFKA_OPS_H

#include "jepsen/kafka.h"
#include "jepsen/workload.h"

struct hj_partition {
    char topic[32];
    int index;
    char key[HJ_KEY_BYTES]; /* in the history */
    unsigned sequence;      /* index into hj_producer.sequences */
};

/* Reads the error code that follows these fields of a response, and converts it to a fate. */
enum hj_fate hj_judge_after(struct hj_client *c, enum hj_fate fate, struct hf_reader *in, const char *layout);

/* id is the transactional id, or NULL for an idempotent producer. */
void hj_init_producer(struct hj_shared *s, struct hj_client *c, struct hj_producer *p, const char *id);
/* Sends one batch. The history has its first value. */
void hj_send_records(struct hj_client *c, struct hj_producer *p, const char *id, const struct hj_partition *to,
                     const int64_t *values, uint32_t n);
/* Add a partition or a group to the transaction. They return false if the producer was abandoned. */
bool hj_join_partition(struct hj_client *c, struct hj_producer *p, const char *id, const struct hj_partition *to);
bool hj_join_group(struct hj_client *c, struct hj_producer *p, const char *id, const char *group);
/* The offset is p->txn. */
void hj_send_offset(struct hj_client *c, struct hj_producer *p, const char *id, const char *group,
                    const struct hj_partition *of);
void hj_end_transaction(struct hj_client *c, struct hj_producer *p, const char *id, bool is_commit);

/* The records of one or more responses. The caller sets `next`, and frees the buffers. */
struct hj_records {
    int64_t next;                  /* the offset after the last batch */
    int64_t end;                   /* of the partition */
    struct hf_buf values, offsets; /* an int64_t for each record. A marker or an aborted batch has one HJ_NIL */
};
void hj_records_free(struct hj_records *r);
/* Appends up to `bytes` from r->next on. The caller has called hj_kafka_route. */
enum hj_fate hj_fetch_records(struct hj_client *c, const struct hj_partition *from, int bytes, struct hj_records *r);
/* *offset is HJ_NIL if the group has none. The caller has called hj_kafka_route_coordinator. */
enum hj_fate hj_fetch_offset(struct hj_client *c, const char *group, const struct hj_partition *of, int64_t *offset);

/* Creates a topic unless it exists, and tries again for some time. Prints a message if it fails. */
bool hj_create_topic(struct hj_client *c, const char *name, unsigned partitions);

#endif
