/* topic.h: topics, their partitions, and idempotent producers. docs/internals/topics.md describes the state.
 *
 * Internal commands. Numbers in words are decimal, x* repeats to the end of the command, and [a, b] is a flat array of
 * integers and bulk strings. `error` is an enum hf_kafka_error, and `message` explains it ("" if there is none). Lists
 * in a reply have one element for each repetition in the command, in order. Malformed words get an ERR reply.
 *
 * WRITE
 *   _produce (topic partition is-keyed batch)*
 *       [[error, base offset, append time, first offset of the partition]*]
 *       Each batch is exactly one batch that hf_batch_check has accepted. With an error, the numbers are -1. The append
 *       time is -1 unless message.timestamp.type is LogAppendTime. A duplicate succeeds with its original offset.
 *       is-keyed is 1 if every record has a key, else 0; a compacted topic then returns INVALID_RECORD.
 *   _producer-init
 *       producer id; its epoch is 0
 *   _topic-create only-validate (topic partitions n (name value){n})*
 *       [[error, message, uuid, partitions, settings]*]
 *       only-validate is 0 or 1. -1 partitions selects the default. `settings` is as in _topic-settings.
 *   _topic-ensure topic*
 *       Like _metadata with names, after creating the absent topics if the setting topic-auto-create allows it. Submit
 *       it only for topics for which _metadata has returned may-create.
 *   _topic-grow only-validate (topic partitions)*
 *   _topic-alter only-validate (topic n (operation name value){n})*        operation: enum hf_setting_operation
 *   _broker-alter only-validate (broker n (operation name value){n})*      changes the cluster's settings
 *   _topic-delete topic*
 *       [[error, message]*]
 *   _topic-trim (topic partition offset)*                                  offset -1 = the end
 *       [[error, first offset]*]
 * READ
 *   _metadata ALL | NAMES topic* | UUIDS uuid*
 *       [may-create, [[error, topic, uuid, partitions]*]]
 *       ALL lists the topics by name. A uuid has HF_TOPIC_UUID_BYTES. A sharded state appends slot and is-tagged.
 *   _topic-settings topic*
 *   _broker-settings broker*                                               "" lists only those set at run time
 *       [[error, [[name, value, origin, type, help, [[name, value, origin]*]]*]]*]
 *       The enums are hf_setting_origin and hf_setting_type. The last list has Kafka's synonyms. It is absent below
 *       HF_LEVEL_DEFAULTS, and from the reply of _topic-create.
 *   _partition-sizes (topic partition)*
 *       [bytes*]                                                           without the tier; -1 = no such partition
 *   _partition-producers (topic partition)*
 *       [[error, [[producer, epoch, last sequence, time of use, first offset of the open transaction or -1]*]]*]
 *       Has all producers with an open transaction, and the others if they were used recently. No partition may repeat.
 *   _fetch is-committed wait-ms bytes-min bytes-max (topic partition offset bytes-max)*
 *       Waits until there are bytes-min bytes or an error; with wait-ms 0 it does not wait. With
 *       HF_FETCH_IF_READY it returns null instead of waiting; releases before 0.4.0 treat that like 0.
 *   _offsets is-committed (topic partition time)*                          time: ms since 1970, or HF_TIME_*
 *       Both return an array with one value for each partition, which hf_fetched_read decodes.
 *
 * visit.h has the leader's search for retention, segment.ms and the expiry of producers.
 * compact.h has the commands for compaction.
 *
 * The `read` handlers of HF.FETCH and HF.TOPIC SEEK return what _fetch and _offsets return, or an error. shard/broker
 * completes those replies. */
#ifndef HF_TOPIC_TOPIC_H
#define HF_TOPIC_TOPIC_H

#include "command/command.h"
#include "defaults/defaults.h"
#include "records/records.h"
#include "topic/errors.h"

extern const struct hf_command hf_topic_commands[], hf_topic_internal_commands[];

/* ---- limits, which are part of the replicated semantics ------------------------------------------ */

#define HF_TOPIC_NAME_MAX        249u
#define HF_BROKER_NAME_MAX       4096u /* for hf_broker_visit */
#define HF_TOPIC_UUID_BYTES      16u
#define HF_TOPICS_MAX            100000u
#define HF_TOPIC_PARTITIONS_MAX  10000u      /* of one topic */
#define HF_PARTITIONS_MAX        100000u     /* of all topics */
#define HF_TOPIC_BATCH_BYTES_MAX (64u << 20) /* the highest max.message.bytes */
#define HF_FETCH_BYTES_MAX       (16u << 20) /* of one fetch, unless its first batch is larger */
#define HF_PRODUCERS_MAX         1000000u    /* a further one displaces the one that has been idle longest */
#define HF_PRODUCER_IDLE_MS_MAX  (7ll * 24 * 3600000)

/* A replicated setting, without the prefix "config.". defaults/defaults.h has the others. */
#define HF_SETTING_TOPIC_BLOCK_BYTES "topic-block-bytes"
#define HF_TOPIC_BLOCK_BYTES_DEFAULT (256u << 10)
#define HF_TOPIC_BLOCK_BYTES_MAX     (16u << 20)

enum hf_setting_origin { HF_ORIGIN_TOPIC, HF_ORIGIN_BUILT_IN, HF_ORIGIN_CLUSTER, HF_ORIGIN_STARTUP };

/* Kafka's numbers. */
enum hf_setting_operation { HF_SETTING_SET = 0, HF_SETTING_DELETE, HF_SETTING_APPEND, HF_SETTING_SUBTRACT };
enum hf_setting_type {
    HF_SETTING_BOOLEAN = 1,
    HF_SETTING_STRING = 2,
    HF_SETTING_INT = 3,
    HF_SETTING_LONG = 5,
    HF_SETTING_DOUBLE = 6,
    HF_SETTING_LIST = 7,
};
#define HF_TIME_END      (-1)
#define HF_TIME_FIRST    (-2)
#define HF_TIME_GREATEST (-3)

#define HF_FETCH_IF_READY (-(1ll << 32)) /* as wait-ms; no Kafka request can contain it */

/* ---- any thread ---------------------------------------------------------------------------------- */

bool hf_topic_name_is_valid(struct hf_slice name);
/* Whether Kafka has an internal topic of this name. Tools that find one assume its contents. */
bool hf_topic_name_is_internal(struct hf_slice name);

/* For `visit` handlers: reports the key prefix + name, such as "topic:orders", with enum hf_access. The key stays valid
 * until this thread's next call. Returns false to end the visit. */
bool hf_broker_visit(const struct hf_inside *inside, const char *prefix, struct hf_slice name, unsigned access);

/* Appends the name of the HF_FEED_BROKER record (feed.h) that reports a change of this partition's first offset, stable
 * offset or end, or its creation or deletion. */
void hf_partition_feed_name(struct hf_buf *to, struct hf_slice topic, uint32_t partition);
/* The reverse. Returns false for the name of something else. */
bool hf_partition_of_feed_name(struct hf_slice name, struct hf_slice *topic, uint32_t *partition);

/* ---- the results of _fetch and _offsets ---------------------------------------------------------- */

/* Consecutive whole batches: in `batches`, or else in a block of a segment. */
struct hf_piece {
    struct hf_slice batches;
    struct hf_block block; /* valid if `batches` is empty */
};

/* The result for one partition. Only the batches of its pieces that end at or after `from` and begin before `until`
 * count; hf_fetched_cut selects them.
 *
 * _fetch      The pieces may exceed the limits by one block for each partition. The caller applies the limits to whole
 *             batches, and returns the first batch of the response regardless. A partition may have records but no
 *             pieces, if the limit of the request was reached.
 * _offsets    For HF_TIME_END and HF_TIME_FIRST, `from` is the answer. Otherwise it is the first record in [from,
 *             until) of the pieces whose timestamp is at or after the time, or is the greatest; there may be none.
 *             Control batches do not count. */
struct hf_fetched {
    enum hf_kafka_error error;
    int32_t partition;
    int64_t first, stable, end; /* offsets of the partition; -1 if it is unknown */
    int64_t from, until;
    struct hf_slice aborted; /* i64 producer id and i64 first offset of each transaction, little-endian */
    struct hf_slice pieces;  /* for hf_fetched_next */
};
/* Reads the header of the reply's array. Returns false if the reply is something else, such as an error. */
bool hf_fetched_begin(struct hf_reader *reply, uint32_t *n_partitions);
/* Reads the next partition, which borrows from the reply. Returns false if the reply is malformed. */
bool hf_fetched_read(struct hf_reader *reply, struct hf_fetched *out);
/* Reads the next piece from hf_reader(fetched.pieces). Returns false at the end. */
bool hf_fetched_next(struct hf_reader *pieces, struct hf_piece *out);
/* Returns the batches of a piece that count. */
struct hf_slice hf_fetched_cut(const struct hf_fetched *f, struct hf_slice batches);

/* HF.FETCH topic partition offset [partition offset ...] [COUNT n] [BLOCK ms] [UNCOMMITTED]
 * An offset may be FIRST or END. Partition i is in the words 2 + 2i and 3 + 2i. */
struct hf_fetch_words {
    uint32_t n_partitions;
    int64_t count;    /* the maximum number of records of each partition */
    int64_t block_ms; /* -1 = do not wait; 0 = no timeout */
    bool is_committed;
};
/* Returns NULL or an error message. */
const char *hf_fetch_parse(const struct hf_args *args, struct hf_fetch_words *out);

/* ---- the state, for groups and transactions ------------------------------------------------------ */

/* The functions below require that HF_DATABASE_BROKER is selected:
 *     unsigned before = hf_broker_enter(s); ... hf_store_select(s, before); */
static inline unsigned hf_broker_enter(struct hf_store *s)
{
    unsigned before = hf_store_selected(s);

    hf_store_select(s, HF_DATABASE_BROKER);
    return before;
}

/* The value of a numeric cluster setting. */
int64_t hf_topic_cluster_number(struct hf_store *s, enum hf_default_id id);
/* Replies with one setting as in _topic-settings: one of this name that overrides the cluster's unless `own` is 0. */
void hf_topic_reply_override(struct hf_store *s, enum hf_default_id id, const char *name, int64_t own,
                             struct hf_reply *out);

/* A topic's id is never 0 and never used again. */
struct hf_topic_info {
    uint64_t id;
    uint32_t n_partitions;
};
bool hf_topic_find(struct hf_store *s, struct hf_slice name, struct hf_topic_info *out);
/* Replaces the contents of `name`. Returns false if the topic has been deleted. */
bool hf_topic_name_of(struct hf_store *s, uint64_t id, struct hf_buf *name);

struct hf_partition_offsets {
    int64_t first, stable, end;
};
/* Returns false if there is no such partition. */
bool hf_partition_offsets(struct hf_store *s, uint64_t topic, uint32_t partition, struct hf_partition_offsets *out);

/* For the import of a topic. Gets the block, or the batch of the tail, that has this offset or else follows it, and
 * sets *last to its last offset. A batch is borrowed until the next call on the store. Returns false at the end. */
bool hf_partition_piece(struct hf_store *s, uint64_t topic, uint32_t partition, int64_t offset, struct hf_piece *out,
                        int64_t *last);
/* Whether a batch of the partition has data, and belongs to no transaction that is aborted or still open. */
struct hf_batch;
bool hf_partition_has_committed(struct hf_store *s, uint64_t topic, uint32_t partition, const struct hf_batch *batch);

/* Registers a new producer and returns its id, which is below 2^53. */
int64_t hf_producer_new(struct hf_apply_ctx *cx);
/* From now on, batches of this producer with a lower epoch get INVALID_PRODUCER_EPOCH in all partitions. */
void hf_producer_fence(struct hf_apply_ctx *cx, int64_t producer, int16_t epoch);

/* Adds a partition to the producer's transaction, so that it accepts transactional batches of exactly this epoch.
 * Without it they get INVALID_TXN_STATE. Idempotent. Returns false if there is no such partition. */
bool hf_partition_enlist(struct hf_apply_ctx *cx, uint64_t topic, uint32_t partition, int64_t producer, int16_t epoch);
/* Ends the producer's transaction in a partition, with a marker of this epoch if it has records there. Does nothing if
 * the partition is not enlisted or was deleted. */
void hf_partition_end(struct hf_apply_ctx *cx, uint64_t topic, uint32_t partition, int64_t producer, int16_t epoch,
                      bool is_commit);

/* ---- apply --------------------------------------------------------------------------------------- */

/* Seals the tails that this entry has filled. Call it after the entry's last command. It selects the broker's database
 * itself. */
void hf_topic_end_entry(struct hf_apply_ctx *cx);
/* Trims every partition to its tail, for the restore of a backup without segments. It also selects the database. */
void hf_topic_drop_blocks(struct hf_apply_ctx *cx);

#endif
