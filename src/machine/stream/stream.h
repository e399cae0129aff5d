/* stream.h: the storage layout of a stream, and the functions that the stream commands and DUMP share.
 *
 * All data of a stream is in one tree of the store, ordered by (place, name), so any part can be found, counted or
 * removed in O(log n):
 *
 *   place          name
 *   0              the metadata (struct stream_facts)
 *   1              a group: big-endian u32 length of its name, name, data
 *   2              a remembered producer id (XADD IDMP): lengths and names of producer and id, data
 *   3              the same ids in order of arrival: producer, number
 *   4 + 2g         a consumer of group number g, encoded like a group
 *   5 + 2g         a pending entry of that group: id, data, name of the consumer
 *   2^62 + 2g      that group's index by consumer: the consumer's name as above, and the id and data of a pending entry
 *   2^62 + 2g + 1  its index by time: big-endian u64 (the time of delivery + 1, or 0 if released), id, data
 *   2^63 and up    an entry: id, fields. The low bits are the first half of the id, or all ones if it does not fit
 *
 * An id is two big-endian u64. A name passed to these functions must not point into memory borrowed from the store. */
#ifndef HF_STREAM_STREAM_H
#define HF_STREAM_STREAM_H

#include "command/command.h"
#include "store/items.h"

struct stream_id {
    uint64_t ms, seq;
};
#define STREAM_ID_BYTES    16u
#define STREAM_ID_TEXT_MAX 42u /* including the terminating zero */
#define STREAM_ID_LAST     ((struct stream_id){UINT64_MAX, UINT64_MAX})

#define STREAM_READ_IS_UNKNOWN UINT64_MAX

/* Part of the replicated semantics, as in Redis. */
#define STREAM_IDMP_SECONDS     100u
#define STREAM_IDMP_SECONDS_MAX 86400u
#define STREAM_IDMP_IDS         100u
#define STREAM_IDMP_IDS_MAX     10000u

struct stream_facts {
    struct stream_id last, deleted; /* the greatest id ever used, and the greatest that XDEL has deleted */
    uint64_t added;                 /* entries ever added */
    uint64_t next_group;
    uint32_t idmp_seconds, idmp_ids; /* how long ids are remembered, and how many per producer */
    uint64_t next_seen, n_seen, n_repeated;
};

struct stream {
    struct hf_store *store;
    struct hf_slice key;
    uint64_t version; /* the version that a change gives the key */
    int64_t now_ms;   /* log time */
    bool is_there;
    struct stream_facts facts;
};

enum stream_index { STREAM_BY_OWNER, STREAM_BY_TIME, STREAM_INDEXES };

struct stream_group {
    uint64_t number;
    struct stream_id last; /* the last id delivered to a consumer */
    uint64_t read;         /* entries added up to `last`, or STREAM_READ_IS_UNKNOWN */
    uint64_t n_released;   /* pending entries without a consumer (XNACK) */
    /* Each index has the pending entries before this id. Stored only if there is an index. */
    struct stream_id index_end[STREAM_INDEXES];
};

struct stream_consumer {
    int64_t seen_ms, active_ms; /* log time; active_ms is -1 before the first delivery */
    uint64_t n_pending;
};

struct stream_pending {
    struct stream_id id;
    bool is_released;
    int64_t delivered_ms; /* log time */
    uint64_t count;       /* number of deliveries */
};

/* A growable array. */
struct stream_pendings {
    struct stream_pending *at; /* release with hf_free */
    uint64_t n, cap;
};

struct stream_entry {
    struct stream_id id;
    struct hf_slice fields;
};

/* ---- ids (id.c) --------------------------------------------------------------------------- */

int stream_id_cmp(struct stream_id a, struct stream_id b);
/* Advance to the next or previous id. Return false if there is none. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);
size_t stream_id_text(char text[STREAM_ID_TEXT_MAX], struct stream_id id);
void stream_reply_id(struct hf_reply *out, struct stream_id id);
void stream_put_id(struct hf_buf *to, struct stream_id id); /* big-endian */
struct stream_id stream_load_id(const uint8_t *p);
/* Parses "ms-seq", or "ms" with `seq` as the default. */
bool stream_parse_id(struct hf_slice text, uint64_t seq, struct stream_id *out);
/* Parses a range bound, which may also be "-", "+" or "(id". On failure, returns false and sets *error. */
bool stream_parse_end(struct hf_slice text, bool is_first, struct stream_id *out, const char **error);
#define STREAM_ERR_ID "ERR Invalid stream ID specified as stream command argument"

/* ---- the stream (state.c) ----------------------------------------------------------------- */

/* Return false with an error in out if the key has another type. */
bool stream_open_to_write(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st);
/* The same, but the key keeps its version, because Redis' WATCH ignores commands that change no entry. */
bool stream_open_groups(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st);
/* Gives the changes so far the keyspace event of this op, whatever the command. HF_OP_XACK has none. */
void stream_report(struct hf_apply_ctx *cx, uint16_t op);
bool stream_open_to_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st);
/* Below HF_LEVEL_PENDING, commands repeat lookups whose result they know, because the count of steps is replicated. */
bool stream_repeats_lookups(const struct stream *st);
/* Returns the rank among all items of the first one at this place, or of the first one there from this name on. */
uint64_t stream_seek(const struct stream *st, uint64_t place, const struct hf_buf *name);
/* Stores the metadata, creating the stream if it does not exist. */
void stream_save(struct stream *st);

uint64_t stream_length(const struct stream *st);
/* Returns the number of entries before this id. */
uint64_t stream_rank(const struct stream *st, struct stream_id id);
/* Returns the number of entries after this id. */
uint64_t stream_count_after(const struct stream *st, struct stream_id id);
/* Gets an entry by rank. Its fields are borrowed until the next call on the store. */
bool stream_entry_at(const struct stream *st, uint64_t rank, struct stream_entry *out);
/* The same by id. */
bool stream_find_entry(const struct stream *st, struct stream_id id, struct stream_entry *out);
bool stream_has(const struct stream *st, struct stream_id id);
/* Visits at most n entries, starting at this rank. */
typedef bool (*stream_entry_cb)(void *data, const struct stream_entry *entry);
void stream_walk(const struct stream *st, uint64_t rank, uint64_t n, bool is_back, stream_entry_cb cb, void *data);
void stream_add(struct stream *st, struct stream_id id, struct hf_slice fields);
void stream_cut(struct stream *st, uint64_t rank, uint64_t n);
/* Encodes the fields of an entry for storage: the number of words, then each word with its length. */
void stream_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n);
/* Decodes stored fields: appends each word with hf_buf_put_slice and returns their number. */
uint32_t stream_read_words(struct hf_slice fields, struct hf_buf *to);
void stream_reply_fields(struct hf_reply *out, struct hf_slice fields);
void stream_reply_entry(struct hf_reply *out, const struct stream_entry *entry);
/* State for stream_list_entry, a stream_walk callback that appends entries until the reply is too long. */
struct stream_listing {
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    size_t start; /* offset of the reply in out */
    uint32_t n;   /* entries so far */
};
bool stream_list_entry(void *listing, const struct stream_entry *entry);

/* ---- groups (group.c) --------------------------------------------------------------------- */

/* Appends a name as the items of groups and consumers begin. */
void stream_put_name(struct hf_buf *to, struct hf_slice name);
bool stream_find_group(const struct stream *st, struct hf_slice name, struct stream_group *out);
void stream_save_group(struct stream *st, struct hf_slice name, const struct stream_group *group);
void stream_drop_group(struct stream *st, struct hf_slice name, const struct stream_group *group);
bool stream_find_consumer(const struct stream *st, const struct stream_group *group, struct hf_slice name,
                          struct stream_consumer *out);
void stream_save_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name,
                          const struct stream_consumer *consumer);
/* Counts one pending entry less for this consumer. */
void stream_relieve_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name);
void stream_drop_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name);

/* All group or consumer names, sorted. They are copies; free them with stream_free_names. */
struct stream_names {
    struct hf_slice *at;
    uint32_t n, cap;
    struct hf_buf bytes;
};
void stream_list_groups(const struct stream *st, struct stream_names *out);
void stream_list_consumers(const struct stream *st, const struct stream_group *group, struct stream_names *out);
void stream_free_names(struct stream_names *names);
/* Get the group or consumer at this index of a list. It must not have changed since. */
bool stream_listed_group(const struct stream *st, const struct stream_names *names, uint32_t i,
                         struct stream_group *out);
bool stream_listed_consumer(const struct stream *st, const struct stream_group *group, const struct stream_names *names,
                            uint32_t i, struct stream_consumer *out);
/* Counts the consumers of a group, or the groups if it is NULL. */
uint64_t stream_count_names(const struct stream *st, const struct stream_group *group);
/* Finds the index of a name. Returns false if it is not in the list. */
bool stream_find_name(const struct stream_names *names, struct hf_slice name, uint32_t *i);

/* The id and data of a pending entry. */
#define STREAM_PENDING_BYTES (STREAM_ID_BYTES + 17u)
void stream_put_pending(struct hf_buf *to, const struct stream_pending *pending);
struct stream_pending stream_load_pending(const uint8_t *p);
/* Pending entries, by rank within the group. `consumer` is borrowed until the next call on the store. */
uint64_t stream_count_pending(const struct stream *st, const struct stream_group *group);
uint64_t stream_rank_pending(const struct stream *st, const struct stream_group *group, struct stream_id id);
bool stream_pending_at(const struct stream *st, const struct stream_group *group, uint64_t rank,
                       struct stream_pending *out, struct hf_slice *consumer);
/* Returns false, leaving *out unchanged, if the entry is not pending. */
bool stream_find_pending(const struct stream *st, const struct stream_group *group, struct stream_id id,
                         struct stream_pending *out, struct hf_buf *consumer);
/* Visits at most n pending entries, starting at this rank; much faster than repeated lookups by rank. Returns false if
 * cb stopped the walk. cb must not call the store. */
typedef bool (*stream_pending_cb)(void *data, const struct stream_pending *pending, struct hf_slice consumer);
bool stream_walk_pending(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data);
/* The same, starting at this id. */
void stream_walk_pending_from(const struct stream *st, const struct stream_group *group, struct stream_id first,
                              uint64_t n, stream_pending_cb cb, void *data);
/* Where an id is pending, or would be. Valid until an item is added or removed. Free `owner` after use. */
struct stream_slot {
    uint64_t rank; /* among all items */
    bool is_used;
    struct stream_pending pending;
    struct hf_buf owner;
};
bool stream_find_slot(const struct stream *st, const struct stream_group *group, struct stream_id id,
                      struct stream_slot *out);
/* Replaces the content of the slot, which must be that of this id. NULL empties it. */
void stream_fill_slot(struct stream *st, const struct stream_group *group, struct stream_slot *slot,
                      const struct stream_pending *pending, struct hf_slice consumer);
/* Inserts or replaces. */
void stream_save_pending(struct stream *st, const struct stream_group *group, const struct stream_pending *pending,
                         struct hf_slice consumer);
void stream_drop_pending(struct stream *st, const struct stream_group *group, struct stream_id id);
/* Drops a pending entry and updates the counts of its group and consumer. Returns false if it is not pending. */
bool stream_acknowledge(struct stream *st, struct hf_slice name, struct stream_group *group, struct stream_id id);

/* ---- indexes of pending entries (index.c) ------------------------------------------------- */

/* Follows a change of a slot, which still describes the former content. The arguments are those of stream_fill_slot. */
void stream_update_indexes(struct stream *st, const struct stream_group *group, const struct stream_slot *slot,
                           const struct stream_pending *pending, struct hf_slice consumer);
/* Follows the delivery of n entries. The caller must save the group. */
void stream_extend_index(struct stream *st, struct stream_group *group, enum stream_index index, uint64_t n);
bool stream_has_index(const struct stream_group *group, enum stream_index index);
void stream_drop_indexes(struct stream *st, const struct stream_group *group);
/* Drops all pending entries of a consumer, as stream_find_owned has found them. */
void stream_drop_owned(struct stream *st, struct stream_group group, struct hf_slice who,
                       const struct stream_pendings *owned);
/* Visits the consumer's pending entries from this id on, in order. cb must skip those of others. */
void stream_walk_owned(const struct stream *st, const struct stream_group *group, struct hf_slice who,
                       struct stream_id first, stream_pending_cb cb, void *data);
/* Visits at most n entries of the index by time from this rank on, without their consumers. */
void stream_walk_by_time(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data);
/* Visits at most HF_ITEMS_WORK_MAX of the pending entries that this index lacks. */
void stream_walk_untimed(const struct stream *st, const struct stream_group *group, stream_pending_cb cb, void *data);

/* ---- delivery (hand.c) -------------------------------------------------------------------- */

void stream_keep_pending(struct stream_pendings *all, const struct stream_pending *p);
/* Finds at most n of the consumer's n_owned pending entries that follow the id `after`. */
void stream_find_owned(const struct stream *st, const struct stream_group *group, struct hf_slice who, uint64_t n_owned,
                       struct stream_id after, uint64_t n, struct stream_pendings *out);

/* A delivery in progress. Changes to the group and the consumer accumulate here and are stored at the end. */
struct stream_handing {
    struct stream *st;
    struct hf_slice name, who; /* names of the group and the consumer */
    struct stream_group group;
    struct stream_consumer consumer;
    bool is_new_consumer;
};
/* The consumer need not exist yet. Returns false if the group does not exist. */
bool stream_begin_handing(struct stream_handing *h, struct stream *st, struct hf_slice name, struct hf_slice who);
void stream_end_handing(struct stream_handing *h);
/* HF_REPLY_BYTES_MAX, or half of apply-memory if that is less. */
uint64_t stream_reply_bytes_max(const struct stream *st);
/* Reports whether a command that has returned so many bytes of entries must deliver no further one. */
bool stream_is_reply_full(const struct stream *st, uint64_t bytes);
/* Assigns the pending entry to this consumer, regardless of its previous owner. */
void stream_hand_over(struct stream_handing *h, const struct stream_pending *pending);
/* Sets the group's last id, and counts the entry as read if it is the next one. */
void stream_advance_group(struct stream_handing *h, struct stream_id id);
/* Drops the pending entry of an id that was deleted from the stream. */
void stream_forget(struct stream_handing *h, struct stream_id id);
static inline uint64_t stream_one_more(uint64_t count)
{
    return count < INT64_MAX ? count + 1 : count;
}

/* ---- deleting (trim.c) -------------------------------------------------------------------- */

/* How a deletion treats the groups in which the entry is pending. */
enum stream_refs { STREAM_KEEP_REFS, STREAM_DELETE_REFS, STREAM_ACKED_ONLY };
/* Parses KEEPREF, DELREF or ACKED at argument i. */
bool stream_arg_refs(const struct hf_args *args, uint32_t i, enum stream_refs *out);

struct stream_trim {
    enum { STREAM_TRIM_NOT, STREAM_TRIM_LENGTH, STREAM_TRIM_ID } kind;
    uint64_t length;
    struct stream_id id;
    uint64_t limit; /* maximum number of entries to delete, 0 = no limit */
    enum stream_refs refs;
};
/* Parses [MAXLEN|MINID [=|~] threshold [LIMIT count]] and KEEPREF, DELREF or ACKED, starting at *i, and advances *i
 * past them. Returns 0, or refuses the plan. */
int stream_plan_trim(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, struct stream_trim *out);
void stream_put_trim(struct hf_buf *to, const struct stream_trim *trim);
struct stream_trim stream_read_trim(struct hf_reader *in);
uint64_t stream_apply_trim(struct stream *st, const struct stream_trim *trim);

enum stream_deleted { STREAM_ABSENT = -1, STREAM_DELETED = 1, STREAM_STILL_PENDING = 2 };
enum stream_deleted stream_delete(struct stream *st, struct stream_id id, enum stream_refs refs);
/* Follows those calls. Only a deleted entry gives the key a new version and an event. */
void stream_end_deleting(struct hf_apply_ctx *cx, struct stream *st, bool has_deleted);

/* ---- producers (seen.c) ------------------------------------------------------------------- */

/* Reports whether the producer's id is remembered, and if so sets *entry to the id of its stream entry. */
bool stream_is_seen(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id *entry);
void stream_remember(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
void stream_forget_id(struct stream *st, struct hf_slice producer, struct hf_slice id);
void stream_forget_all(struct stream *st);
/* Visits the remembered ids by producer, oldest first. cb returns false to stop. */
typedef bool (*stream_seen_cb)(void *data, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
void stream_walk_seen(const struct stream *st, stream_seen_cb cb, void *data);
/* For RESTORE: remembers an id for a period based on the entry's id, without counting it in the statistics. The id must
 * not be remembered already. */
void stream_remember_again(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
/* Counts the remembered ids and their producers. */
void stream_count_seen(const struct stream *st, uint64_t *producers, uint64_t *ids);

/* ---- arguments (args.c) ------------------------------------------------------------------- */

/* The options of XREAD and XREADGROUP. */
struct stream_options {
    uint32_t first, n; /* position and number of the keys; as many ids follow */
    uint64_t count;    /* maximum entries per stream */
    int64_t block_ms;  /* 0 = no timeout, -1 = do not block */
    int64_t claim_ms;  /* -1 = do not claim pending entries */
    uint32_t group;    /* position of the group's name; the consumer's follows */
    bool is_not_pending;
};
/* On failure, returns false with the error in out. */
bool stream_read_options(const struct hf_args *args, bool is_group, struct stream_options *o, struct hf_reply *out);
/* Implements hf_command.waits for both commands. */
bool stream_read_waits(const struct hf_args *args, bool is_group, struct hf_waits *out);

/* Parses [KEEPREF|DELREF|ACKED] IDS n id..., starting at argument `at`. Returns 0, or refuses the plan. */
int stream_plan_counted_ids(struct hf_plan *plan, const struct hf_args *args, uint32_t at, enum stream_refs *refs,
                            uint32_t *from, uint32_t *n);
/* Writes the payload of XDEL and related ops (ops.h) with the ids in these arguments. */
int stream_plan_ids(struct hf_plan *plan, const struct hf_args *args, struct hf_slice group, enum stream_refs refs,
                    uint32_t from, uint32_t n);
/* Appends u32 n and the ids. */
int stream_plan_put_ids(struct hf_plan *plan, const struct hf_args *args, uint32_t from, uint32_t n);
struct stream_ids {
    struct hf_slice key, group;
    enum stream_refs refs;
    const uint8_t *at; /* n times STREAM_ID_BYTES */
    uint32_t n;
};
struct stream_ids stream_read_ids(struct hf_reader *in);
/* Reads u32 n and that many ids. Sets only `at` and `n`. */
void stream_read_id_list(struct hf_reader *in, struct stream_ids *out);

/* Appends the error "NOGROUP No such key 'x' or consumer group 'y'", followed by `more`. */
void stream_reply_no_group(struct hf_reply *out, struct hf_slice key, struct hf_slice group, const char *more);

/* Returns the number of entries ever added up to this id, as Redis estimates it, or STREAM_READ_IS_UNKNOWN. */
uint64_t stream_added_upto(const struct stream *st, struct stream_id id);

#endif
