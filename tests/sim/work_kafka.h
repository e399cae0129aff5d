/* work_kafka.h: the workload of Kafka's transactions. work_kafka.c has the requests, the readers and the checks, and
 * work_kafka_producer.c has the producers. */
#ifndef HF_SIM_WORK_KAFKA_H
#define HF_SIM_WORK_KAFKA_H

#include "sim/kafka.h"
#include "sim/sim.h"
#include "topic/errors.h"

/* The partitions of both topics are numbered together: first those of x, and then those of y, which has a tag. */
#define KAFKA_SPREAD      4u
#define KAFKA_PARTITIONS  6u
#define KAFKA_COORDINATOR KAFKA_PARTITIONS /* in place of a partition, as the target of a request */
#define KAFKA_IDS         3u /* transactional ids. Each commits the offset of one partition of x in the group gx */
#define KAFKA_BATCHES     3u /* in flight */
#define KAFKA_DELAYED     8u

/* The first KAFKA_IDS clients are transactional producers. */
enum { KAFKA_IDEMPOTENT = KAFKA_IDS, KAFKA_READER, KAFKA_NETWORK };
static_assert(KAFKA_NETWORK + 1 == KAFKA_CLIENTS, "a connection for each");

/* In place of Kafka's error. */
enum { KAFKA_REFUSED = -100, KAFKA_UNKNOWN = -101 };

enum fate {
    FATE_OPEN, /* no commit has been requested */
    FATE_COMMITTING,
    FATE_COMMITTED,
    FATE_ABORTED,
};

/* Times are values of sim.clock; 0 = not yet. */
struct kafka_txn {
    enum fate fate;
    unsigned id;
    uint64_t offset_at; /* its offset, which is its number, was acknowledged */
    uint64_t ended_at;  /* its commit or abort was acknowledged */
};

struct kafka_record {
    uint32_t txn;    /* 0 = none */
    uint32_t stream; /* the producer and epoch, within which values rise */
    unsigned partition;
    int64_t offset; /* -1 = not known */
};

enum kafka_step { STEP_INIT, STEP_ADD, STEP_PRODUCE, STEP_ADD_GROUP, STEP_OFFSET, STEP_END };

struct kafka_producer {
    unsigned id;
    int64_t producer, epoch; /* -1 = none */
    int64_t seen;            /* transaction/transaction.h */
    uint32_t stream, txn;
    int32_t sequences[KAFKA_PARTITIONS];
    enum kafka_step step; /* repeated until it succeeds */
    unsigned partition, added, n_left;
    bool is_commit, may_have_ended;
    struct kafka_batch {
        uint32_t first, n; /* values; n is 0 once it is acknowledged */
        int32_t sequence;
    } batches[KAFKA_BATCHES];
    uint64_t succeeded_ms; /* the last commit, or idempotent batch */
};

struct kafka_delayed {
    uint64_t due_ms; /* 0 = free */
    struct hf_buf words;
    unsigned target, at;
    uint64_t args[3];
};

struct hf_sim_kafka {
    struct kafka_producer producers[KAFKA_IDS + 1];
    bool has_topics;
    unsigned leaders[KAFKA_CLIENTS][KAFKA_PARTITIONS + 1]; /* 1 + the node for each target, or 0 */
    struct kafka_delayed delayed[KAFKA_DELAYED];
    struct hf_buf txns, records; /* by number and by value, both from 1 on */
    uint32_t n_streams;
    struct {
        struct hf_buf values; /* u32 by offset; 0 = not known, or a marker */
        int64_t position;     /* of the reader */
    } partitions[KAFKA_PARTITIONS];
};

/* ---- work_kafka.c */
const char *kafka_topic(unsigned partition);
unsigned kafka_index(unsigned partition);
/* Pointers are valid until the next addition. */
struct kafka_txn *kafka_txn(const struct sim *s, uint32_t number);
uint32_t kafka_add_txn(struct sim *s, unsigned id);
uint32_t kafka_add_record(struct sim *s, const struct kafka_producer *p);
void kafka_put_value(struct hf_buf *out, uint32_t value);
/* `how` completes the sentence of a complaint. */
void kafka_decide(struct sim *s, uint32_t txn, enum fate fate, const char *how);

/* Connects the client to the node that it takes for a broker of the target. Returns false if that is down. */
bool kafka_connect(struct sim *s, struct client *c, unsigned target);
/* Sends the words of the text, of which '' is empty and @ is the batch. args[0] is the target. With may_delay, the
 * network may hold the request back; the result is then NULL, and the client must treat its outcome as unknown. */
struct request *kafka_send(struct sim *s, struct client *c, const char *text, struct hf_slice batch,
                           const uint64_t args[3], bool may_delay, hf_sim_done_cb *done);
/* Every callback starts with this. Returns HF_KAFKA_NONE if there is a reply to read. */
int64_t kafka_receive(struct sim *s, const struct request *r, enum answer answer, struct hf_slice reply);
/* Checks the reply of a batch, whose args are the partition, the first value and the number of records. */
int64_t kafka_receive_batch(struct sim *s, const struct request *r, enum answer answer, struct hf_slice reply);
void kafka_complain(struct sim *s, const struct request *r, int64_t error);

/* ---- work_kafka_producer.c */
void kafka_producer_start(struct kafka_producer *p, unsigned id);
void kafka_producer_turn(struct sim *s, struct client *c);

#endif
