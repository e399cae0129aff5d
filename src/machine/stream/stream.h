/* stream.h: what the items of a stream mean, and the functions on them that its commands share. Private to the folder.
 *
 * All that a stream has is in one tree of the store, in the order of (place, name), so any part of it is found, counted
 * or cut in O(log n):
 *
 *   place          name
 *   0              the facts, once
 *   1              a group: u32 length of its name with the highest byte first, name, data
 *   2              an id of a producer that is remembered (XADD IDMP): lengths and names of both, data
 *   3              the same, in the order in which they came: producer, number
 *   4 + 2g         a consumer of group number g: as a group
 *   5 + 2g         an entry that is pending in it: id, data, name of the consumer
 *   2^63 and more  an entry: id, fields. The lower bits are the first half of the id, or all ones where that is larger
 *
 * An id is two u64 with the highest byte first. Where functions take a name, the store must not have lent it. */
#ifndef HF_STREAM_STREAM_H
#define HF_STREAM_STREAM_H

#include "command/command.h"
#include "store/items.h"

struct stream_id {
    uint64_t ms, seq;
};
#define STREAM_ID_BYTES    16u
#define STREAM_ID_TEXT_MAX 42u /* with a final 0 */
#define STREAM_ID_LAST     ((struct stream_id){UINT64_MAX, UINT64_MAX})

#define STREAM_READ_IS_UNKNOWN UINT64_MAX

/* Part of the replicated semantics, as in Redis. */
#define STREAM_IDMP_SECONDS     100u
#define STREAM_IDMP_SECONDS_MAX 86400u
#define STREAM_IDMP_IDS         100u
#define STREAM_IDMP_IDS_MAX     10000u

struct stream_facts {
    struct stream_id last, deleted; /* the greatest id that was ever used, and that XDEL has deleted */
    uint64_t added;                 /* entries ever added */
    uint64_t next_group;
    uint32_t idmp_seconds, idmp_ids; /* how long, and how many ids of a producer, are remembered */
    uint64_t next_seen, n_seen, n_repeated;
};

struct stream {
    struct hf_store *store;
    struct hf_slice key;
    uint64_t version; /* that changes give the key */
    int64_t now_ms;   /* log time */
    bool is_there;
    struct stream_facts facts;
};

struct stream_group {
    uint64_t number;
    struct stream_id last; /* delivered to a consumer */
    uint64_t read;         /* entries that were added up to that, or STREAM_READ_IS_UNKNOWN */
    uint64_t n_released;   /* pending entries that no consumer has (XNACK) */
};

struct stream_consumer {
    int64_t seen_ms, active_ms; /* log time; the latter -1 = it never got anything */
    uint64_t n_pending;
};

struct stream_pending {
    struct stream_id id;
    bool is_released;
    int64_t delivered_ms; /* log time */
    uint64_t count;       /* of deliveries */
};

struct stream_entry {
    struct stream_id id;
    struct hf_slice fields;
};

/* ---- ids (id.c) --------------------------------------------------------------------------- */

int stream_id_cmp(struct stream_id a, struct stream_id b);
/* The one behind it or before it; false: there is none. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);
size_t stream_id_text(char text[STREAM_ID_TEXT_MAX], struct stream_id id);
void stream_reply_id(struct hf_reply *out, struct stream_id id);
void stream_put_id(struct hf_buf *to, struct stream_id id); /* the highest byte first */
struct stream_id stream_load_id(const uint8_t *p);
/* "ms-seq", or "ms" alone with this seq. */
bool stream_parse_id(struct hf_slice text, uint64_t seq, struct stream_id *out);
/* The end of a range: also "-", "+" and "(id". False with the error in *error. */
bool stream_parse_end(struct hf_slice text, bool is_first, struct stream_id *out, const char **error);
#define STREAM_ERR_ID "ERR Invalid stream ID specified as stream command argument"

/* ---- the stream (state.c) ----------------------------------------------------------------- */

/* False with an error in out: the key holds something else. */
bool stream_open_to_write(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st);
bool stream_open_to_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st);
/* Makes it when it is not there, and keeps its facts. */
void stream_save(struct stream *st);

uint64_t stream_length(const struct stream *st);
/* Number of entries before this id. */
uint64_t stream_rank(const struct stream *st, struct stream_id id);
/* By rank among the entries; fields borrowed until the next call on the store. */
bool stream_entry_at(const struct stream *st, uint64_t rank, struct stream_entry *out);
bool stream_has(const struct stream *st, struct stream_id id);
/* Visits entries from this rank on, at most n. */
typedef bool (*stream_entry_cb)(void *data, const struct stream_entry *entry);
void stream_walk(const struct stream *st, uint64_t rank, uint64_t n, bool is_back, stream_entry_cb cb, void *data);
void stream_add(struct stream *st, struct stream_id id, struct hf_slice fields);
void stream_cut(struct stream *st, uint64_t rank, uint64_t n);
/* The fields of an entry, as they are stored: number of words, then each with its length. */
void stream_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n);
/* The other way: appends each word with its length (hf_buf_put_slice), and returns how many. */
uint32_t stream_read_words(struct hf_slice fields, struct hf_buf *to);
void stream_reply_fields(struct hf_reply *out, struct hf_slice fields);
void stream_reply_entry(struct hf_reply *out, const struct stream_entry *entry);
/* The same for stream_walk, until the answer is too long. */
struct stream_listing {
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    size_t start; /* of the answer in out */
    uint32_t n;   /* entries so far */
};
bool stream_list_entry(void *listing, const struct stream_entry *entry);

/* ---- groups (group.c) --------------------------------------------------------------------- */

bool stream_find_group(const struct stream *st, struct hf_slice name, struct stream_group *out);
void stream_save_group(struct stream *st, struct hf_slice name, const struct stream_group *group);
void stream_drop_group(struct stream *st, struct hf_slice name, const struct stream_group *group);
bool stream_find_consumer(const struct stream *st, const struct stream_group *group, struct hf_slice name,
                          struct stream_consumer *out);
void stream_save_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name,
                          const struct stream_consumer *consumer);
void stream_drop_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name);

/* All of them in the order of their names, which are copies: free with stream_free_names. */
struct stream_names {
    struct hf_slice *at;
    uint32_t n, cap;
    struct hf_buf bytes;
};
void stream_list_groups(const struct stream *st, struct stream_names *out);
void stream_list_consumers(const struct stream *st, const struct stream_group *group, struct stream_names *out);
void stream_free_names(struct stream_names *names);
/* The number of this name; false: it is not there. */
bool stream_find_name(const struct stream_names *names, struct hf_slice name, uint32_t *i);

/* Pending entries, by rank among those of the group. `consumer` is borrowed until the next call on the store. */
uint64_t stream_count_pending(const struct stream *st, const struct stream_group *group);
uint64_t stream_rank_pending(const struct stream *st, const struct stream_group *group, struct stream_id id);
bool stream_pending_at(const struct stream *st, const struct stream_group *group, uint64_t rank,
                       struct stream_pending *out, struct hf_slice *consumer);
/* False: it is not pending, and *out is as it was. */
bool stream_find_pending(const struct stream *st, const struct stream_group *group, struct stream_id id,
                         struct stream_pending *out, struct hf_buf *consumer);
/* Visits those from this rank on, at most n: much faster than by rank. False: cb has stopped it. It must not call the
 * store. */
typedef bool (*stream_pending_cb)(void *data, const struct stream_pending *pending, struct hf_slice consumer);
bool stream_walk_pending(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data);
/* Inserts or replaces. */
void stream_save_pending(struct stream *st, const struct stream_group *group, const struct stream_pending *pending,
                         struct hf_slice consumer);
bool stream_drop_pending(struct stream *st, const struct stream_group *group, struct stream_id id);
/* The same, and the counts of the group and the consumer with it. False: it is not pending. */
bool stream_acknowledge(struct stream *st, struct hf_slice name, struct stream_group *group, struct stream_id id);

/* ---- handing out (hand.c) ----------------------------------------------------------------- */

/* A growing array. */
struct stream_pendings {
    struct stream_pending *at; /* hf_free it */
    uint64_t n, cap;
};
void stream_keep_pending(struct stream_pendings *all, const struct stream_pending *p);
/* Those of the consumer's n_owned that are behind an id, at most n. */
void stream_find_owned(const struct stream *st, const struct stream_group *group, struct hf_slice who, uint64_t n_owned,
                       struct stream_id after, uint64_t n, struct stream_pendings *out);

/* A consumer at work: what it is given is noted here, and kept at the end. */
struct stream_handing {
    struct stream *st;
    struct hf_slice name, who; /* of the group, the consumer */
    struct stream_group group;
    struct stream_consumer consumer;
};
/* Also for a consumer that is not there yet. False: the group is not. */
bool stream_begin_handing(struct stream_handing *h, struct stream *st, struct hf_slice name, struct hf_slice who);
void stream_end_handing(struct stream_handing *h);
/* The entry is pending at this consumer from now on, whoever had it. */
void stream_hand_over(struct stream_handing *h, const struct stream_pending *pending);
/* An entry that is not in the stream any more is not pending either. */
void stream_forget(struct stream_handing *h, struct stream_id id);
static inline uint64_t stream_one_more(uint64_t count)
{
    return count < INT64_MAX ? count + 1 : count;
}

/* ---- deleting (trim.c) -------------------------------------------------------------------- */

/* What happens to groups in which a deleted entry is pending. */
enum stream_refs { STREAM_KEEP_REFS, STREAM_DELETE_REFS, STREAM_ACKED_ONLY };
/* KEEPREF, DELREF or ACKED at argument i. */
bool stream_arg_refs(const struct hf_args *args, uint32_t i, enum stream_refs *out);

struct stream_trim {
    enum { STREAM_TRIM_NOT, STREAM_TRIM_LENGTH, STREAM_TRIM_ID } kind;
    uint64_t length;
    struct stream_id id;
    uint64_t limit; /* of entries, 0 = none */
    enum stream_refs refs;
};
/* [MAXLEN|MINID [=|~] threshold [LIMIT count]] with KEEPREF and the like, from *i on, which goes behind what was
 * understood. 0, or the plan was refused. */
int stream_plan_trim(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, struct stream_trim *out);
void stream_put_trim(struct hf_buf *to, const struct stream_trim *trim);
struct stream_trim stream_read_trim(struct hf_reader *in);
uint64_t stream_apply_trim(struct stream *st, const struct stream_trim *trim);

enum stream_deleted { STREAM_ABSENT = -1, STREAM_DELETED = 1, STREAM_STILL_PENDING = 2 };
enum stream_deleted stream_delete(struct stream *st, struct stream_id id, enum stream_refs refs);

/* ---- producers (seen.c) ------------------------------------------------------------------- */

/* Whether the producer's id is remembered, and the entry that it stands for. */
bool stream_is_seen(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id *entry);
void stream_remember(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
void stream_forget_all(struct stream *st);
/* Those that are remembered, producer by producer, the oldest first. cb returns false to stop. */
typedef bool (*stream_seen_cb)(void *data, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
void stream_walk_seen(const struct stream *st, stream_seen_cb cb, void *data);
/* For RESTORE: as long as the entry's id says, and not counted. The id must not be remembered. */
void stream_remember_again(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry);
/* How many are remembered, and of how many producers. */
void stream_count_seen(const struct stream *st, uint64_t *producers, uint64_t *ids);

/* ---- arguments (args.c) ------------------------------------------------------------------- */

/* Of XREAD and XREADGROUP. */
struct stream_options {
    uint32_t first, n; /* the keys; as many ids follow */
    uint64_t count;    /* of entries from each stream */
    int64_t block_ms;  /* 0 = for ever, -1 = not at all */
    int64_t claim_ms;  /* -1 = pending entries are not wanted */
    uint32_t group;    /* its argument; the consumer follows */
    bool is_not_pending;
};
/* False with the error in out. */
bool stream_read_options(const struct hf_args *args, bool is_group, struct stream_options *o, struct hf_reply *out);
/* Whether, and for how long, they wait for entries (hf_command.waits). */
bool stream_read_waits(const struct hf_args *args, bool is_group, struct hf_waits *out);

/* Ids in arguments: [KEEPREF|DELREF|ACKED] IDS n id..., from argument `at` on. 0, or the plan was refused. */
int stream_plan_counted_ids(struct hf_plan *plan, const struct hf_args *args, uint32_t at, enum stream_refs *refs,
                            uint32_t *from, uint32_t *n);
/* The payload of XDEL and the like (ops.h), with the ids of these arguments. */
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
/* u32 n and that many ids: only `at` and `n` are set. */
void stream_read_id_list(struct hf_reader *in, struct stream_ids *out);

/* "NOGROUP No such key 'x' or consumer group 'y'", and what follows. */
void stream_reply_no_group(struct hf_reply *out, struct hf_slice key, struct hf_slice group, const char *more);

/* Entries that were ever added up to this id, or STREAM_READ_IS_UNKNOWN, as Redis reckons. */
uint64_t stream_added_upto(const struct stream *st, struct stream_id id);

#endif
