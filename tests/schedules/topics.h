/* topics.h: helpers for scripted cases with topics. The simulator's model has no topics, so a case checks all replies
 * itself. Entries, digests and the indexes of replies are checked as in every story. */
#ifndef HF_SCHEDULES_TOPICS_H
#define HF_SCHEDULES_TOPICS_H

#include "shards.h"

#define TOPICS_BLOCK_BYTES 1024u

/* Like story_begin. Returns at the feature level of topics, with small blocks, and client 0 connected to the leader. */
void topics_begin(struct sim *s, unsigned n, unsigned n_all);
/* Calls story_new and topics_begin for n nodes. */
struct sim *topics_of(unsigned n, uint64_t seed);
/* Like topics_begin, but the nodes from n to n_all - 1 start as idle, for the helpers of shards.h. For a tier or an
 * archive, call hf_sim_tier_begin or hf_sim_archive_begin first. */
void topics_begin_idle(struct sim *s, unsigned n, unsigned n_all);
/* Like story_of_two, with the settings of topics_begin. */
struct sim *topics_of_two(unsigned voters, unsigned n_idle, uint64_t seed);
/* Changes a replicated setting, such as "topic-partitions", through client 0, which must be connected to shard 0. */
void topics_set(struct sim *s, const char *name, const char *value);

/* A reply as text. An aggregate is "[a b c]", an empty string "''" and a null "(nil)". Bytes other than printable ASCII
 * are written as \xNN. The text is cut off at the size of the buffer. */
struct topics_answer {
    bool is_done;
    enum answer answer;
    char text[4096];
    uint8_t flat[32u << 10]; /* value/reply.h; also cut off */
    size_t flat_len;
};

/* Sends a command without waiting. Its words are separated by spaces. The word '' is empty, and the word @ is the batch
 * of the last call of topics_batch. */
__attribute__((format(printf, 4, 5))) void topics_send(struct sim *s, unsigned client, struct topics_answer *a,
                                                       const char *format, ...);
void topics_send_words(struct sim *s, unsigned client, struct topics_answer *a, const struct hf_args *words);
/* Runs until the command is answered, and returns the text. */
const char *topics_await(struct sim *s, struct topics_answer *a, uint64_t within_ms);
/* Sends a command like topics_send and waits. The text and topics_last are valid until the next call. */
__attribute__((format(printf, 3, 4))) const char *topics_ask(struct sim *s, unsigned client, const char *format, ...);
const struct topics_answer *topics_last(void);
/* Like topics_ask, on a new connection of the last client to this node. */
__attribute__((format(printf, 3, 4))) const char *topics_ask_at(struct sim *s, struct node *n, const char *format, ...);

/* Waits for a leader of the shard that owns a partition in the newest map of shard 0. `topic` is its name, or its tag
 * in braces. Internal commands for partitions, such as _produce, are not routed, and succeed only in that shard. */
struct node *topics_leader(struct sim *s, const char *topic, uint32_t partition);

/* The header of a batch. A producer id of 0 means none. */
struct topics_producer {
    int64_t id;
    int16_t epoch;
    int32_t sequence;
    bool is_transactional;
};
/* Builds a batch from records such as "value key=value key=", of which the last is a tombstone. `by` may be NULL. The
 * result is valid until the next call. */
struct hf_slice topics_batch(const struct topics_producer *by, const char *records);

/* Appends n records to partition 0 of a topic through client 0, one at a time. They must get the offsets from `first`
 * on. Four of them fill a block. */
void topics_fill(struct sim *s, const char *topic, unsigned first, unsigned n);
/* Asserts that this node returns the records of topics_fill with these offsets, from its own state and files. */
void topics_check(struct sim *s, struct node *n, const char *topic, unsigned first, unsigned count);
/* The same for any partition. */
void topics_fill_partition(struct sim *s, const char *topic, uint32_t partition, unsigned first, unsigned n);
void topics_check_partition(struct sim *s, struct node *n, const char *topic, uint32_t partition, unsigned first,
                            unsigned count);
/* Reads a partition from its first offset with _fetch at this node, like a Kafka consumer. Returns the values with
 * spaces between them, or "error N". With is_committed, it omits aborted and open transactions. The text is valid until
 * the next call. */
const char *topics_values(struct sim *s, struct node *n, const char *topic, uint32_t partition, bool is_committed);

#endif
