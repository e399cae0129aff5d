/* handlers.h: the handlers that rows.c lists, and what they share. */
#ifndef HF_TOPIC_HANDLERS_H
#define HF_TOPIC_HANDLERS_H

#include "topic/slots.h"
#include "topic/state.h"

#define TOPIC_PLAN(name)  int name(struct hf_plan *plan, const struct hf_args *args)
#define TOPIC_APPLY(name) void name(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
#define TOPIC_READ(name)  void name(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)

/* words.c */
/* Encodes the words from `at` on in groups, by a format with one letter for each word: b = bytes, i = i64, f = u8 that
 * is 0 or 1. Refuses the plan unless they match. */
int plan_words(struct hf_plan *plan, const struct hf_args *args, uint32_t at, const char *format);
/* Reports whether the words from `at` on match such a format. */
bool words_match(const struct hf_args *args, uint32_t at, const char *format);
/* The value of a word that has matched i or f. */
int64_t word_int(const struct hf_args *args, uint32_t at);
/* Whether a payload has more to read. */
static inline bool has_more(const struct hf_reader *in)
{
    return !in->failed && hf_reader_left(in) != 0;
}

/* append.c */
TOPIC_APPLY(topic_apply_append);
TOPIC_PLAN(topic_plan_produce);
TOPIC_APPLY(topic_apply_produce);
/* Gets what selects the partition of HF.PRODUCE; -1 = no PARTITION. Returns false if the arguments are invalid. */
bool topic_parse_destination(const struct hf_args *args, int64_t *partition, bool *has_key, struct hf_slice *key);

/* slots.c */
extern const struct hf_placing topic_placing_produce, topic_placing_fetch, topic_placing_partition, topic_placing_whole;
struct hf_definition topic_definition(const struct topic *t);
/* Returns the partition of an untagged topic that has this slot, or -1. */
int64_t topic_partition_in(const struct hf_definition *topic, uint32_t slot);
TOPIC_READ(topic_read_places);
TOPIC_READ(topic_read_ranges);

/* producer.c */
TOPIC_APPLY(topic_apply_producer_init);
TOPIC_APPLY(topic_apply_producer_expire);
/* A producer's last batch in a partition. */
struct producer_state {
    int64_t producer;
    int64_t used_ms; /* of the producer in any partition; 0 = it has been forgotten */
    uint64_t topic;
    uint32_t partition;
    int32_t sequence; /* of the last record; -1 = unknown */
    int16_t epoch;
};
uint64_t producer_count(struct hf_store *s);
struct producer_state producer_state_in(struct hf_store *s, int64_t id, const struct topic *t, uint32_t partition);
/* Appends a struct producer_state for each partition that the producer has written, also of deleted topics. */
void producer_list_states(struct hf_store *s, int64_t id, struct hf_buf *to);

/* transactional.c */
/* Reports whether the producer's open transaction has records in the partition, and then sets its epoch. */
bool transaction_is_open(struct hf_store *s, const struct partition *p, int64_t producer, int16_t *epoch);

/* list_producers.c */
TOPIC_READ(topic_read_producers);

/* sizes.c */
TOPIC_READ(topic_read_sizes);

/* admin.c */
TOPIC_PLAN(topic_plan_change);
TOPIC_PLAN(topic_plan_replace);
TOPIC_APPLY(topic_apply_replace);
TOPIC_PLAN(topic_plan_retag);
TOPIC_APPLY(topic_apply_hold);
TOPIC_APPLY(topic_apply_retag);
TOPIC_APPLY(topic_apply_release);
TOPIC_READ(topic_read_unused);
TOPIC_PLAN(topic_plan_create_many);
TOPIC_PLAN(topic_plan_grow_many);
TOPIC_PLAN(topic_plan_alter_many);
TOPIC_APPLY(topic_apply_create);
TOPIC_APPLY(topic_apply_create_many);
TOPIC_APPLY(topic_apply_ensure);
TOPIC_APPLY(topic_apply_alter);
TOPIC_APPLY(topic_apply_alter_many);
TOPIC_APPLY(topic_apply_grow_many);
TOPIC_APPLY(topic_apply_alter_broker);
TOPIC_APPLY(topic_apply_delete);
TOPIC_APPLY(topic_apply_delete_many);

/* cluster.c */
TOPIC_READ(topic_read_broker_settings);

/* describe.c */
TOPIC_READ(topic_read_metadata);
TOPIC_READ(topic_read_settings);
TOPIC_READ(topic_read_list);
TOPIC_READ(topic_read_describe);
TOPIC_READ(topic_read_partitions);
/* Appends one topic of _metadata; t is NULL with an error. */
void topic_reply_metadata(struct hf_store *s, struct hf_reply *out, enum hf_kafka_error error, struct hf_slice name,
                          const struct topic *t);

/* trim.c */
TOPIC_PLAN(topic_plan_trim);
TOPIC_APPLY(topic_apply_trim);
TOPIC_APPLY(topic_apply_trim_many);

/* restore.c */
TOPIC_PLAN(topic_plan_restore);
TOPIC_APPLY(topic_apply_restore);

/* retention.c */
TOPIC_APPLY(topic_apply_retain);

/* compact.c */
TOPIC_READ(topic_read_compact_blocks);
TOPIC_APPLY(topic_apply_compact_step);
TOPIC_APPLY(topic_apply_compact_end);

/* fetch.c */
bool topic_fetch_waits(const struct hf_args *args, struct hf_waits *out);
bool topic_client_fetch_waits(const struct hf_args *args, struct hf_waits *out);
TOPIC_READ(topic_read_fetch);
TOPIC_READ(topic_read_client_fetch);

/* search.c */
TOPIC_READ(topic_read_offsets);
TOPIC_READ(topic_read_seek);

/* fetched.c: writes what hf_fetched_read decodes, directly into a reply. */
struct fetched_writer {
    struct hf_buf *to;
    size_t start;
    size_t open_piece; /* position of the length of the last piece if it has batches, else 0 */
};
/* Begins the result of a partition. p is NULL if it does not exist. */
void fetched_begin(struct fetched_writer *w, struct hf_reply *out, enum hf_kafka_error error, int64_t index,
                   const struct partition *p, int64_t from, int64_t until);
void fetched_add_batch(struct fetched_writer *w, struct hf_slice batch);
void fetched_add_block(struct fetched_writer *w, const struct hf_block *block);
void fetched_end(struct fetched_writer *w, struct hf_slice aborted);

#endif
