/* fetch_session.h: fetch sessions (KIP-227). A session stores a consumer's position in each partition and the offsets
 * that were last returned for it. Loop thread only.
 *
 * A partition is *pending* if a fetch has to read it. It ceases to be when a read finds nothing to return, and becomes
 * pending again when the feed reports a change. The other partitions are therefore up to date as far as the feed is.
 *
 * A session belongs to one connection and ends with it. No other client can name it, and at most one call uses it.
 * Its memory counts for the account of its user, and the largest account pays when the limit is reached (R859).
 * A *hidden* session has id 0, and serves a client that lists all of its partitions in each request. */
#ifndef HF_KAFKA_FETCH_SESSION_H
#define HF_KAFKA_FETCH_SESSION_H

#include "base/list.h"
#include "base/table.h"
#include "kafka/api.h"

struct hf_kafka;
struct hf_kafka_conn;
struct hf_fetch_sessions; /* of a node */

struct hf_fetch_offsets {
    int64_t first, stable, end;
};

/* Callers may read the members above "private". */
struct hf_fetch_partition {
    struct hf_table_link link;
    struct hf_slice topic; /* valid as long as the partition is in its session */
    int32_t index, bytes_max;
    int64_t offset;
    struct hf_fetch_offsets returned; /* -1 before the first response, and after an error */
    uint64_t rank;                    /* partitions are read in this order */
    /* private */
    struct hf_fetch_session *session;
    struct hf_fetch_watch *watch;
    struct hf_list_node in_watch, in_pending;
    bool has_changed; /* since hf_fetch_session_begin_read */
};

struct hf_fetch_session {
    int32_t id, epoch; /* the epoch of the next request */
    uint32_t n_pending;
    bool has_changed;           /* some partition has */
    bool is_evicted;            /* it is closed when it is released, so its call should not wait */
    uint64_t next_rank;         /* of the next partition that is added or moved to the end */
    struct hf_table partitions; /* `n` is their number */
    /* private */
    struct hf_fetch_sessions *all;
    struct hf_fetch_account *account; /* NULL once it is evicted */
    struct hf_kafka_conn *conn;
    struct hf_kafka_call *call; /* that uses it */
    struct hf_list pending;
    struct hf_list_node in_conn, in_account;
    uint64_t used_ms, bytes;
    bool is_committed;
    const struct hf_rights_user *user; /* only compared */
    uint64_t user_changed;
};

/* The successor of an id or an epoch. The protocol reserves 0 and the negative numbers. */
static inline int32_t hf_fetch_session_next(int32_t n)
{
    return n % INT32_MAX + 1;
}

/* ---- for the front -------------------------------------------------------------------------------- */

struct hf_fetch_sessions *hf_fetch_sessions_open(struct hf_kafka *kafka);
/* All connections must have left. */
void hf_fetch_sessions_close(struct hf_fetch_sessions *all);
void hf_fetch_sessions_leave(struct hf_kafka_conn *conn);
/* Evicts unused sessions if the limit has been lowered. */
void hf_fetch_sessions_tick(struct hf_fetch_sessions *all);

/* ---- for Fetch ------------------------------------------------------------------------------------ */

/* The memory that a partition counts for. */
uint64_t hf_fetch_partition_bytes(struct hf_slice topic);
/* Returns the session of the call's connection with this id, or NULL. */
struct hf_fetch_session *hf_fetch_session_find(struct hf_kafka_call *call, int32_t id);
/* Returns an unused, empty session, or NULL if there is no room for partitions of this size. */
struct hf_fetch_session *hf_fetch_session_open(struct hf_kafka_call *call, bool is_hidden, uint64_t bytes);
void hf_fetch_session_close(struct hf_fetch_session *s);

/* Until it is released or closed, the session is not freed, and its eviction or a change of a partition calls
 * hf_kafka_wake. Returns false if it is evicted at once; the caller must then close it. */
bool hf_fetch_session_use(struct hf_fetch_session *s, struct hf_kafka_call *call, bool is_committed);
void hf_fetch_session_release(struct hf_fetch_session *s);

/* Adds a partition or sets its position. Returns NULL if there is no room, or if no topic can have that name. */
struct hf_fetch_partition *hf_fetch_session_put(struct hf_fetch_session *s, struct hf_slice topic, int32_t index,
                                                int64_t offset, int32_t bytes_max);
void hf_fetch_session_forget(struct hf_fetch_session *s, struct hf_slice topic, int32_t index);
/* Forgets the partitions with a lower rank. */
void hf_fetch_session_forget_before(struct hf_fetch_session *s, uint64_t rank);
void hf_fetch_partition_move_to_end(struct hf_fetch_partition *p);

/* Makes all partitions pending. */
void hf_fetch_session_invalidate(struct hf_fetch_session *s);
/* The same, if the call's user or its permissions have changed since the last check. */
void hf_fetch_session_check_user(struct hf_fetch_session *s);
/* Reports whether the feed has reached the state that the call's last command has read. It may not have if the command
 * was forwarded. */
bool hf_fetch_session_is_current(const struct hf_fetch_session *s);

/* Returns the n_pending partitions by rank, in the memory of the call. */
struct hf_fetch_partition **hf_fetch_session_begin_read(struct hf_fetch_session *s);
/* Records the result for one of them. Returns false if the client has nothing to learn from it. */
bool hf_fetch_partition_end_read(struct hf_fetch_partition *p, bool has_error, struct hf_fetch_offsets offsets,
                                 bool has_records);
/* Counts the partitions of a read, with or without a session. */
void hf_fetch_sessions_count_read(struct hf_kafka_call *call, uint32_t n_partitions);

#endif
