/* topic.h: `holdfast bench topic`, which measures a topic through Kafka's protocol. topic.c has its options and report,
 * and topic_load.c its producers and consumers, each of which has a thread and a connection for each leader. */
#ifndef HF_BENCH_TOPIC_H
#define HF_BENCH_TOPIC_H

#include "bench/kafka.h"

#include <pthread.h>
#include <stdatomic.h>

#define HF_BENCH_STAMP_BYTES 8u /* a value begins with the time at which its record was due */

/* A broker that leads partitions of the topic. */
struct hf_bench_leader {
    int64_t id;
    char address[HF_TOOL_SERVER_SIZE];
    uint32_t *partitions;
    uint64_t n_partitions;
};

/* Constant while the threads run, except for the atomic members. */
struct hf_bench_topic {
    const char *name;
    char label[32]; /* unique to this run: the name of a temporary topic, and the prefix of the groups */
    uint64_t partitions, data_size, batch_bytes, batches;
    uint64_t producers, pipeline, groups;
    struct hf_bench_leader *leaders;
    uint64_t n_leaders;
    uint64_t rate; /* records per second of all producers; 0 = as fast as responses arrive */
    uint64_t begun, counted_from, end;
    struct hf_buf letters;
    atomic_bool is_over; /* before `end`: a thread has failed, or a signal has arrived */
    _Atomic uint64_t n_running;
};

/* The part of a producer, or of a group with one consumer, that works with one leader. */
struct hf_bench_client {
    struct hf_bench_topic *topic;
    const struct hf_bench_leader *leader;
    struct hf_bench_kafka link;
    pthread_t thread;
    uint32_t number; /* of the producer or the group */
    int64_t producer_id;
    int64_t *next;                   /* for each partition: the sequence number, or the offset */
    _Atomic uint64_t n_all;          /* records acknowledged or received */
    uint64_t n_counted, ended;       /* those within the measured period; the end of the thread */
    struct hf_bench_latency latency; /* of the first record of each batch */
};

#define HF_BENCH_GROUP_BYTES 48
static inline void hf_bench_group_name(const struct hf_bench_topic *t, uint32_t number, char out[HF_BENCH_GROUP_BYTES])
{
    snprintf(out, HF_BENCH_GROUP_BYTES, "%s.%u", t->label, number + 1);
}

/* These prepare a connected client, and return false with link.trouble set. */
bool hf_bench_producer_init(struct hf_bench_client *c);
bool hf_bench_consumer_init(struct hf_bench_client *c);
/* The threads. */
void *hf_bench_produce(void *client);
void *hf_bench_consume(void *client);

#endif
