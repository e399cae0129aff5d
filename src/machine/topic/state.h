/* state.h: the rows of topics in HF_DATABASE_BROKER, which all functions here require to be selected.
 * docs/internals/topics.md lists the keys and their encodings.
 *
 * A read that is aborted (store/pause.h) finds nothing from then on, so no function asserts that a row exists. */
#ifndef HF_TOPIC_STATE_H
#define HF_TOPIC_STATE_H

#include "batch/batch.h"
#include "command/args.h"
#include "store/items.h"
#include "topic/place.h"
#include "topic/topic.h"

/* Why a command has failed for one topic or partition. */
struct problem {
    enum hf_kafka_error error;
    char text[400];
};
/* Sets the problem and returns false. */
bool topic_fail(struct problem *p, enum hf_kafka_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Appends the error for a Redis client. */
void topic_reply_problem(struct hf_reply *out, const struct problem *p);
/* The arguments of "%.*s" for a client's text in a message. */
#define SHOWN(slice) (int)((slice).len < 100 ? (slice).len : 100), (slice).len != 0 ? (const char *)(slice).ptr : ""

/* ---- settings.c ---------------------------------------------------------------------------------- */

/* The settings that have an effect. The numbers are stored; new ones are appended. */
enum topic_setting {
    TOPIC_CLEANUP, /* enum topic_cleanup */
    TOPIC_RETENTION_MS,
    TOPIC_RETENTION_BYTES,
    TOPIC_SEGMENT_MS,
    TOPIC_SEGMENT_BYTES,
    TOPIC_BATCH_BYTES,
    TOPIC_HAS_APPEND_TIME,
    TOPIC_TOMBSTONE_MS,
    TOPIC_COMPACTION_LAG_MIN_MS,
    TOPIC_COMPACTION_LAG_MAX_MS,
    TOPIC_DIRTY_RATIO, /* in parts of RATIO_ONE */
    TOPIC_IS_TIERED,
    TOPIC_LOCAL_RETENTION_MS,    /* -2 = as TOPIC_RETENTION_MS */
    TOPIC_LOCAL_RETENTION_BYTES, /* -2 = as TOPIC_RETENTION_BYTES */
    TOPIC_BEFORE_MS,             /* this one and the next are stored only if either is not INT64_MAX */
    TOPIC_AFTER_MS,
    TOPIC_TAG_SLOT, /* of placement.tag; stored, with the two before it, only if there is one */
    TOPIC_SETTINGS
};
#define TOPIC_NO_TAG INT64_MAX
enum topic_cleanup { CLEANUP_DELETE = 1 << 0, CLEANUP_COMPACT = 1 << 1 };
#define RATIO_ONE 1000000

/* `overrides` are the settings that were given for a topic and the cluster's defaults that it has inherited, as (bytes
 * name, bytes value)... in a fixed order. */

/* Replaces them by those of a new topic. */
void settings_inherit(struct hf_store *s, struct hf_buf *overrides);
/* Changes one setting. Returns false if the name or the value is invalid. */
bool settings_change(struct hf_store *s, struct hf_buf *overrides, enum hf_setting_operation operation,
                     struct hf_slice name, struct hf_slice value, struct problem *problem);
/* Computes the values, including the defaults. Returns false if they contradict each other. */
bool settings_resolve(struct hf_slice overrides, int64_t values[TOPIC_SETTINGS], struct problem *problem);
/* Reports whether min.insync.replicas of the topic exceeds a majority of the voters. */
struct topic;
bool settings_lack_replicas(struct hf_store *s, const struct topic *t);
/* The same, regardless of the feature level. */
bool settings_exceed_majority(struct hf_store *s, const struct topic *t);
/* Raises a retention that was not given to these defaults of the cluster. Do not store the result. */
void settings_extend_retention(struct hf_store *s, struct topic *t, int64_t ms, int64_t bytes);
/* Appends the list of _topic-settings. */
void settings_reply_list(struct hf_store *s, struct hf_slice overrides, bool has_synonyms, struct hf_reply *out);
/* Appends a map of the main settings and of those that have an override. */
void settings_reply_map(struct hf_store *s, struct hf_slice overrides, struct hf_reply *out);
/* Appends the names of the settings that were given. */
void settings_reply_given(struct hf_slice overrides, struct hf_reply *out);
/* Convert between a valid cleanup.policy and enum topic_cleanup. */
unsigned settings_policy_bits(struct hf_slice text);
const char *settings_policy_text(unsigned bits);

/* ---- catalog.c ----------------------------------------------------------------------------------- */

struct topic {
    uint64_t id, salt; /* together the uuid */
    uint64_t revision; /* counts the changes of its settings */
    uint32_t n_partitions;
    int64_t settings[TOPIC_SETTINGS];
    uint8_t name_len;
    uint8_t name[HF_TOPIC_NAME_MAX];
};

static inline struct hf_slice topic_name(const struct topic *t)
{
    return hf_slice(t->name, t->name_len);
}

/* The row that exists from the first topic on. */
struct catalog {
    uint64_t last_id;
    uint32_t n_partitions;
    uint32_t n_full; /* partitions that the end of this entry must seal */
    /* Of the last restore (fence.h); stored only if there was one. */
    int64_t restored_ms;  /* earlier log times precede it */
    uint64_t restored_id; /* topics up to this id */
    int64_t offset_floor; /* append no batch below this offset */
    /* Of the restores with a chosen gap since the last one with the default; stored only if there was one. */
    uint64_t gap_id; /* a new partition of a topic up to this id */
    int64_t gap;     /* skips this many offsets */
};
struct catalog catalog_get(struct hf_store *s);
void catalog_put(struct hf_apply_ctx *cx, const struct catalog *c);
uint64_t catalog_count(struct hf_store *s);
/* Visits all topics in the order of their ids: an item has the name, and the id as its value. */
void catalog_walk(struct hf_store *s, hf_store_item_cb cb, void *data);

bool topic_get(struct hf_store *s, struct hf_slice name, struct topic *out);
/* Like topic_get, and reports an invalid or unknown name. */
bool topic_require(struct hf_store *s, struct hf_slice name, struct topic *out, struct problem *problem);
bool topic_get_by_id(struct hf_store *s, uint64_t id, struct topic *out);
/* Gets the topic with the lowest id that is at least `id`. Returns false if there is none. */
bool topic_next(struct hf_store *s, uint64_t id, struct topic *out);
struct hf_slice topic_borrow_overrides(struct hf_store *s, const struct topic *t); /* until the next call on s */
void topic_get_overrides(struct hf_store *s, const struct topic *t, struct hf_buf *to);
/* A topic that has replaced another has `floors`: for each partition of that one, the i64 offset that its next record
 * would have had, as far as shard 0 knew. */
#define TOPIC_OFFSET_MAX (INT64_MAX / 2) /* that a client may choose */
bool floors_are_valid(struct hf_slice floors);
int64_t floors_at(struct hf_slice floors, uint32_t index);                           /* 0 after their end */
void topic_get_floors(struct hf_store *s, const struct topic *t, struct hf_buf *to); /* appends */
void topic_put_floors(struct hf_apply_ctx *cx, const struct topic *t, struct hf_slice floors);
void topic_uuid(const struct topic *t, uint8_t out[HF_TOPIC_UUID_BYTES]);
/* Stores a topic. One with id 0 is new, and gets its id here. */
void topic_put(struct hf_apply_ctx *cx, struct topic *t, struct hf_slice overrides);
/* Adds the id of a topic that shard 0 has created. topic_put must follow. */
void catalog_list(struct hf_apply_ctx *cx, const struct topic *t);
/* Removes a topic whose partitions are gone. */
void topic_remove(struct hf_apply_ctx *cx, const struct topic *t);

/* ---- definition.c -------------------------------------------------------------------------------- */

/* Like topic_put, and creates the partitions from `had` on that this shard keeps. */
void topic_define(struct hf_apply_ctx *cx, struct topic *t, struct hf_slice overrides, uint32_t had);
/* Creates and removes the partitions of an unused topic according to its new tag. */
void topic_move(struct hf_apply_ctx *cx, const struct topic *t);
void topic_delete(struct hf_apply_ctx *cx, const struct topic *t);
/* Defines a new topic, and deletes the one with its name, whose offsets it continues. */
void topic_replace(struct hf_apply_ctx *cx, struct topic *t, struct hf_slice overrides, struct hf_slice floors);

/* ---- place.c ------------------------------------------------------------------------------------- */

struct hf_placement topic_placement(const struct topic *t);
enum hf_ownership partition_ownership(struct hf_store *s, const struct topic *t, uint32_t index);
/* The shards of its partitions, as bits; 0 if the cluster is not sharded. */
uint64_t topic_shards(struct hf_store *s, const struct topic *t);
/* Finds the partition of a text such as "7-0", with the id of its topic and its number. Further fields are ignored. */
bool partition_parse_name(struct hf_store *s, struct hf_slice text, struct topic *t, uint32_t *index);

/* ---- cluster.c ----------------------------------------------------------------------------------- */

/* The size at which a tail is sealed. */
int64_t topic_block_bytes(struct hf_store *s, const struct topic *t);
enum hf_setting_origin cluster_get(struct hf_store *s, const struct hf_default *d, struct hf_default_text *out);
bool cluster_may_create(struct hf_store *s);
uint32_t cluster_count_settings(struct hf_store *s);
/* Makes all changes, which are (u8 hf_setting_operation, bytes name, bytes value)..., or none. */
bool cluster_alter(struct hf_apply_ctx *cx, struct hf_slice changes, bool only_validates, struct problem *problem);
/* Append one synonym of _topic-settings, and those of a cluster setting, whose number is returned. */
void reply_synonym(struct hf_reply *out, const char *name, struct hf_slice value, enum hf_setting_origin origin);
uint32_t cluster_reply_synonyms(struct hf_store *s, const struct hf_default *d, const struct hf_default_alias *alias,
                                bool has_built_in, struct hf_reply *out);

/* ---- admin.c ------------------------------------------------------------------------------------- */

/* Like topic_require, but creates an absent topic if the cluster allows it and is not sharded. With only_validates, the
 * result for an absent topic has id 0. */
bool topic_ensure(struct hf_apply_ctx *cx, struct hf_slice name, bool only_validates, struct topic *out,
                  struct problem *problem);

/* ---- partition.c --------------------------------------------------------------------------------- */

/* The batches of a partition are in its blocks and then in its tail. Times are log times. */
struct partition {
    uint64_t topic;
    uint32_t index;
    int64_t first, end;
    int64_t first_open; /* the first offset of the oldest open transaction; -1 = none */
    int64_t bytes;      /* of the blocks and the tail */
    int64_t tail_bytes;
    int64_t oldest_ms;   /* the last append to the first block, or else that of the first batch; valid if bytes != 0 */
    int64_t opened_ms;   /* the first append after the last closed segment; 0 = none */
    int64_t is_full;     /* the end of this entry seals the tail */
    int64_t has_aborted; /* PART_ABORTED may exist; spares fetches the lookup of an absent row */
    /* Compaction. */
    int64_t clean_end;           /* a pass has covered the offsets before this one */
    int64_t horizon, horizon_ms; /* the same for a pass that has left tombstones, and its time; 0 = none */
    /* No new batch has a lower offset (fence.h). Stored only if it is not 0. */
    int64_t floor;
};

/* The rows of a partition. The numbers are stored. All but the first and the last are streams. */
enum part {
    PART_ROW = 'r',
    PART_TAIL = 't',     /* place: last offset. Name: i64 time of the append, batch */
    PART_BLOCKS = 'b',   /* place: last offset */
    PART_SEGMENTS = 's', /* place: last offset */
    PART_OPEN = 'o',     /* place: first offset of an open transaction. Name: i64 producer */
    PART_ABORTED = 'a',  /* place: offset of the marker. Name: i64 producer, first offset, stable offset afterwards */
    PART_GAPS = 'g',     /* place: the offset after a gap (fence.h). Name: i64 first offset of the gap */
    PART_ENLISTED = 'e', /* a hash from i64 producer to i64 epoch, i64 first offset (-1 = no batch yet) */
};
struct part_key {
    uint8_t bytes[14];
};
struct part_key part_key(const struct partition *p, enum part part);
/* The key as a slice, valid until the end of the enclosing block. */
#define PART(p, part) hf_slice((struct part_key[]){part_key(p, part)}, sizeof(struct part_key))

static inline uint64_t item_place(const struct hf_item *item)
{
    return hf_load_u64(item->value.ptr);
}
/* The rank of the first item of a stream whose place is at least this offset. */
uint64_t part_rank(struct hf_store *s, struct hf_slice key, int64_t offset);
/* Removes the items whose place is in [from, until). */
void part_cut(struct hf_apply_ctx *cx, struct hf_slice key, int64_t from, int64_t until);

bool partition_get(struct hf_store *s, uint64_t topic, uint32_t index, struct partition *out);
/* Like partition_get, but returns false unless the partition is HF_OWNED. */
bool partition_get_owned(struct hf_store *s, const struct topic *t, uint32_t index, struct partition *out);
/* Like partition_get for a client's number, and reports one that the topic does not have, or that is not HF_OWNED. */
bool partition_require(struct hf_store *s, const struct topic *t, int64_t index, struct partition *out,
                       struct problem *problem);
void partition_put(struct hf_apply_ctx *cx, const struct partition *p);
/* Wakes the reads that wait for the partition. */
void partition_report(struct hf_apply_ctx *cx, const struct topic *t, uint32_t index);
int64_t partition_stable(const struct partition *p);

struct tail_batch {
    int64_t appended_ms;
    struct hf_batch batch; /* borrowed from the item */
};
struct tail_batch tail_decode(const struct hf_item *item);

struct block {
    int64_t last, first; /* offsets of its batches */
    int64_t first_ms, last_ms;
    int64_t max_timestamp; /* of the records that clients see; -1 = none */
    int64_t n_records;     /* that clients see; markers and compaction leave gaps in the offsets */
    struct hf_block at;
};
struct block block_decode(const struct hf_item *item);
bool block_at(struct hf_store *s, const struct partition *p, uint64_t rank, struct block *out);
void block_add(struct hf_apply_ctx *cx, const struct partition *p, const struct block *b);

/* A segment has consecutive blocks of a partition. Trims and compaction remove them from its start. */
struct segment {
    int64_t last; /* offset */
    uint64_t id;
    int64_t file_bytes;
    int64_t bytes; /* of the blocks that the partition still has */
    int64_t last_ms, max_timestamp;
    bool is_closed; /* only the last segment may be open */
    bool is_compacted;
    bool is_charged; /* HF_SEGMENT_FILE_BYTES count in the size of its realm */
};
struct segment segment_decode(const struct hf_item *item);
bool segment_at(struct hf_store *s, const struct partition *p, uint64_t rank, struct segment *out);
/* Stores a segment at this rank, or inserts a new one. */
void segment_put(struct hf_apply_ctx *cx, const struct partition *p, uint64_t rank, const struct segment *g,
                 bool is_new);

static inline int64_t batch_records(const struct hf_batch *batch)
{
    return batch->attributes & HF_BATCH_CONTROL ? 0 : batch->count;
}

/* The greatest timestamp of the records that clients see, or -1. */
static inline int64_t batch_max_timestamp(const struct hf_batch *batch)
{
    return batch_records(batch) == 0 ? -1 : batch->max_timestamp;
}

/* ---- hold.c -------------------------------------------------------------------------------------- */

uint32_t hold_count_shards(struct hf_store *s); /* without a pending child */
/* On success, the text of the result is the hold. */
bool hold_begin(struct hf_apply_ctx *cx, const struct topic *t, struct problem *result);
void hold_end(struct hf_apply_ctx *cx);
bool hold_has_topic(struct hf_store *s, uint64_t id);
/* Also gets its topic. */
bool hold_has_lasted(struct hf_store *s, struct hf_slice hold, struct topic *t, struct problem *problem);
/* Reports whether the partitions in this shard could be created again elsewhere without any loss. */
bool hold_is_unused(struct hf_store *s, const struct topic *t, struct problem *problem);
/* Call it before an append. */
bool hold_refuses(struct hf_store *s, const struct topic *t, const struct partition *p, struct problem *problem);

/* ---- seal.c -------------------------------------------------------------------------------------- */

/* The functions that take a partition to change leave it to the caller to store it. */

/* Appends a valid batch to the tail and returns its base offset. append_time is -1, or replaces its timestamps. */
int64_t tail_append(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p, struct hf_slice batch,
                    int64_t append_time);
/* The same for a command that is never undone. A batch that would fill an empty tail becomes a block instead. */
int64_t partition_append_final(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p,
                               struct hf_slice batch, int64_t append_time);
/* The size at which a segment is closed. */
int64_t segment_bytes_max(struct hf_store *s, const struct topic *t);
/* Reports whether the tail stays in the store, because a file for it would enlarge an overfull tenant. */
bool tail_is_kept(struct hf_store *s, const struct partition *p);
/* Seals the tail and closes the last segment. Not allowed under a savepoint. */
void partition_roll(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p);
/* Appends consecutive batches as one block to a segment, and empties `bytes`. The caller stores the segment. */
void segment_add_block(struct hf_apply_ctx *cx, const struct partition *p, struct segment *g, struct hf_buf *bytes,
                       int64_t first_ms, int64_t last_ms);

/* ---- trim.c -------------------------------------------------------------------------------------- */

/* Removes the blocks whose last offset is in [from, until), and the segments that have no block left. The first of
 * these blocks must be the first of its segment. */
void partition_cut_blocks(struct hf_apply_ctx *cx, struct partition *p, int64_t from, int64_t until);
void partition_find_oldest(struct hf_store *s, struct partition *p);
/* Advances the first offset, at most to the end. */
void partition_trim(struct hf_apply_ctx *cx, struct partition *p, int64_t offset);
void partition_remove(struct hf_apply_ctx *cx, struct partition *p);
/* Before the first n segments of a foreign partition are removed: leaves their objects to the other shard. */
void partition_disown(struct hf_apply_ctx *cx, const struct partition *p, uint64_t n);

/* ---- fence.c ------------------------------------------------------------------------------------- */

/* The offset of the next batch: the end, unless that batch is the first after a restore. */
int64_t fence_next_offset(struct hf_store *s, const struct partition *p);
/* realm.c: extends the fence of a recovered shard, whose root has this catalog, to all topics of its realms. */
void realms_end_recovery(struct hf_apply_ctx *cx, const struct catalog *root);
/* Sets the floor of a partition that is being created, and that may have existed in the state that a restore lost. */
void fence_new_partition(struct hf_store *s, struct partition *p);
/* Records that the offsets from this one to the partition's end are skipped. */
void fence_add_gap(struct hf_apply_ctx *cx, const struct partition *p, int64_t from);
/* As hf_partition_gaps. */
void fence_list_gaps(struct hf_store *s, const struct partition *p, struct hf_buf *out);

/* ---- producer.c ---------------------------------------------------------------------------------- */

/* Checks the epoch and the sequence number of a batch that has a producer. For a duplicate it sets *offset to the
 * batch's base offset, and otherwise to -1. `veto` is the result for a batch that would be accepted as new; unless it
 * is an error, the batch is recorded as appended at the partition's end. */
enum hf_kafka_error producer_admit(struct hf_apply_ctx *cx, const struct topic *t, const struct partition *p,
                                   const struct hf_batch *batch, enum hf_kafka_error veto, int64_t *offset);
/* Registers a producer that has not written yet, unless it is known. */
void producer_register(struct hf_apply_ctx *cx, int64_t id);
/* Gets the producer that is at this rank by its last use. */
bool producer_at(struct hf_store *s, uint64_t rank, int64_t *id, int64_t *used_ms);

/* ---- transactional.c ----------------------------------------------------------------------------- */

/* Checks a batch that has a producer against the producer's transaction in this partition. */
enum hf_kafka_error transaction_check(struct hf_store *s, const struct partition *p, const struct hf_batch *batch);
/* Records that a transactional batch is about to be appended. */
void transaction_note(struct hf_apply_ctx *cx, struct partition *p, const struct hf_batch *batch);
/* Aborts the transactions in all partitions of this shard. */
void transaction_abort_all(struct hf_apply_ctx *cx);
/* Appends i64 producer and i64 first offset of each aborted transaction that overlaps [from, until). */
void transaction_list_aborted(struct hf_store *s, const struct partition *p, int64_t from, int64_t until,
                              struct hf_buf *to);
/* The same as struct hf_aborted (compact.h). */
void transaction_list_ranges(struct hf_store *s, const struct partition *p, int64_t from, int64_t until,
                             struct hf_buf *to);

/* ---- visit.c ------------------------------------------------------------------------------------- */

/* Gets the subject if it is an owned partition. For a topic, it adds the partitions and returns false. It skips the
 * topics that `wants` rejects, unless that is NULL. */
struct hf_visit;
bool visit_partition(struct hf_visit *v, bool (*wants)(const struct topic *t), struct topic *t, struct partition *p);
/* settings_extend_retention with the cluster's current defaults. */
void topic_extend_retention(struct hf_store *s, struct topic *t);
/* Reports a change of its size on disk that changes no partition. */
void topic_report_size(struct hf_apply_ctx *cx, const struct topic *t);

#endif
