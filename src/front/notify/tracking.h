/* tracking.h: CLIENT TRACKING, which invalidates the values that clients cache. Private to the folder.
 *
 * tracking.c      decides which client gets which invalidation, and when
 * tracking_own.c  defers the invalidations that a client causes itself
 * tracking_foreign.c  the keys of other shards
 * tracked.c       the table of keys that clients may have cached
 * broadcast.c     BCAST mode: invalidations by key prefix, regardless of what the client has read */
#ifndef HF_NOTIFY_TRACKING_H
#define HF_NOTIFY_TRACKING_H

#include "base/table.h"
#include "base/util.h"
#include "command/feed.h"
#include "notify/notify.h"

/* Memory limit of the key table, regardless of tracking-table-max-keys; one key may exceed it. */
#define HF_NOTIFY_TRACKED_BYTES_MAX (256u << 20)
/* The limit of one realm. All realms together have that of the root again, above which each keeps the minimum. */
#define HF_NOTIFY_REALM_TRACKED_BYTES_MAX (32u << 20)
#define HF_NOTIFY_REALM_TRACKED_BYTES_MIN (128u << 10)
/* A longer key is not tracked: it is invalidated as soon as it is read. */
#define HF_NOTIFY_TRACKED_KEY_BYTES_MAX (64u << 10)
/* With more keys in one reply, or more changes in one batch of the feed, the whole cache is invalidated instead. */
#define HF_NOTIFY_TRACKED_TOGETHER 65536u
/* Keys that a tick examines for departed clients, and keys that it may evict. */
#define HF_NOTIFY_TRACKED_SWEPT 10000u
/* Once a second a node asks for the leader's log position. If it has not applied the position of this long ago, it
 * invalidates all caches, and repeats that at the same interval. */
#define HF_NOTIFY_TRACKING_BEHIND_MS 3500u
/* If the last such check is this old, the node may have been suspended, and checks again before it reads a command. */
#define HF_NOTIFY_TRACKING_LOOK_MS 1500u
/* Queued invalidations may exceed the first of these limits by this much. All caches are then emptied instead. */
#define HF_NOTIFY_TRACKING_QUEUED_MS 500u
/* An invalidation that has waited this long for the reply to the client's own write is sent at the next tick. */
#define HF_NOTIFY_DEFERRED_MS 500u

/* A client that has had tracking on, or has been the target of a redirection. Reference counted. */
struct hf_notify_tracker {
    struct hf_table_link link;   /* in by_origin */
    struct hf_notify_conn *conn; /* NULL once the connection has closed */
    uint32_t n_users;            /* references: the connection, keys, queued invalidations, other trackers */
    struct hf_list redirected;   /* trackers that redirect to this one */
    struct hf_list_node in_redirected, in_clients;
    struct hf_notify_tracker *redirect;     /* receives its invalidations; NULL = it receives them itself */
    bool knows_broken;                      /* it has received tracking-redir-broken since its last read */
    bool has_missed;                        /* an invalidation could not be sent, so the next one must cover all keys */
    uint64_t origin;                        /* identifies its writes in the log; 0 while tracking is off */
    uint64_t written_index, answered_index; /* of its latest change in the feed, and of its latest reply */
    bool has_written_foreign; /* another shard has relayed its change since the last reply of such a write */
    struct hf_buf deferred;   /* pushes, each as hf_buf_put_slice writes it */
    uint64_t deferred_ms;     /* when the first of them was added */
};

/* ---- tracking_own.c -------------------------------------------------------------------------------- */

/* Assigns an origin to the tracker, and removes it. */
void hf_notify_own_open(struct hf_notify_tracker *t);
void hf_notify_own_close(struct hf_notify_tracker *t);
/* Must be called before any invalidation for this feed record. */
void hf_notify_own_change(struct hf_notify *nt, const struct hf_feed_record *r);
/* Like hf_notify_push, but deferred while the client awaits the reply to a write that the feed has already delivered.
 */
void hf_notify_own_push(struct hf_notify_tracker *t, struct hf_slice flat);
/* Sends the deferred pushes if that reply has arrived or the oldest of them has waited age_ms. */
void hf_notify_own_release(struct hf_notify_tracker *t, uint64_t age_ms);

/* ---- tracking_foreign.c ---------------------------------------------------------------------------- */

struct hf_notify_foreign {
    uint64_t number, gap_number; /* of the last relayed change, and of the last one that concerned all keys */
    struct hf_notify_foreign_place *places; /* indexed by hash; NULL until it is needed */
    uint64_t lagging;                       /* the shards whose feeds are overdue, as bits */
    uint64_t lag_ms;                        /* the largest lag at the last check */
    uint64_t emptied_ms;                    /* when caches were last invalidated for that reason */
};

/* Like hf_notify_tracking_change and hf_notify_tracking_end_feed, for relayed records. */
void hf_notify_foreign_change(struct hf_notify *nt, const struct hf_feed_record *r);
void hf_notify_foreign_end_feed(struct hf_notify *nt);
/* Invalidates all caches of the ordinary port. */
void hf_notify_foreign_gap(struct hf_notify *nt);
/* Reports whether a key of this shard may have changed after the change with this number. */
bool hf_notify_foreign_is_old(const struct hf_notify_tracker *t, struct hf_slice key, uint32_t shard, uint64_t number);
/* Returns true if it has invalidated caches because a feed is overdue. */
bool hf_notify_foreign_check_lag(struct hf_notify *nt, uint64_t now_ms);

/* ---- tracked.c ------------------------------------------------------------------------------------- */

/* A client that may have cached a key. */
struct hf_notify_holder {
    struct hf_notify_tracker *tracker; /* NULL = unused */
    uint64_t after;                    /* the cached value reflects at least this log index */
};

struct hf_notify_tracked_key {
    struct hf_table_link link;
    uint32_t era, len;
    uint32_t n, n_places; /* number of holders, and capacity of their array (a power of 2) */
    struct hf_notify_holder *holders, first;
    uint8_t name[];
};

struct hf_notify_tracked {
    struct hf_table table;      /* keys of all eras */
    uint64_t seed;              /* of the hash, because clients choose the keys */
    uint32_t era;               /* keys of earlier eras count as deleted */
    uint64_t n_keys, n_holders; /* of the current era */
    size_t bytes;               /* of all keys and their holders */
    size_t hand;                /* the bucket at which sweeping and eviction continue */
};

static inline struct hf_slice hf_notify_tracked_name(const struct hf_notify_tracked_key *k)
{
    return hf_slice(k->name, k->len);
}
uint64_t hf_notify_tracked_hash(const struct hf_notify_tracked *t, struct hf_slice key);
/* Returns NULL if no client holds the key. */
struct hf_notify_tracked_key *hf_notify_tracked_find(struct hf_notify_tracked *t, struct hf_slice key);
void hf_notify_tracked_add(struct hf_notify_tracked *t, struct hf_slice key, struct hf_notify_tracker *tracker,
                           uint64_t after);
/* Must be called after clearing the tracker of some holders. Frees the key if no holder is left. */
void hf_notify_tracked_shrink(struct hf_notify_tracked *t, struct hf_notify_tracked_key *k);
/* Returns a key to evict, possibly of an earlier era. The table must not be empty. */
struct hf_notify_tracked_key *hf_notify_tracked_any(struct hf_notify_tracked *t);
/* Deletes all keys in constant time by starting a new era. */
void hf_notify_tracked_forget(struct hf_notify_tracked *t);
/* Examines about n_max keys, and frees those of earlier eras and the holders that no longer track. */
void hf_notify_tracked_sweep(struct hf_notify_tracked *t, uint32_t n_max);
void hf_notify_tracked_free(struct hf_notify_tracked *t);

/* ---- broadcast.c ----------------------------------------------------------------------------------- */

bool hf_notify_broadcast_reaches(const struct hf_notify_conn *c, struct hf_slice key);
/* Collects a change. Flush at the end of the batch. */
void hf_notify_broadcast_note(struct hf_notify *nt, struct hf_slice key, uint64_t origin);
void hf_notify_broadcast_flush(struct hf_notify *nt);

/* ---- tracking.c ------------------------------------------------------------------------------------ */

/* The latest change of the keys that share a hash bucket. */
struct hf_notify_changed {
    uint64_t index;
    uint64_t origin; /* of all their changes in that entry; 0 = unknown, or several */
};

/* The connections for which a record of the queue is meant. */
enum hf_notify_audience { HF_TO_ALL, HF_TO_ALL_BUT_SENTINELS, HF_TO_ORDINARY_PORT, HF_TO_ORDINARY_BROADCAST };

struct hf_notify_tracking {
    uint32_t n_clients; /* with tracking on */
    struct hf_list clients;
    uint32_t n_to_empty; /* the caches of so many of the first clients have yet to be emptied */
    enum hf_notify_audience emptied;
    struct hf_prng prng;
    const struct hf_command *exec;
    struct hf_notify_tracked keys;
    uint32_t n_prefixes;
    struct hf_buf changes; /* of the current batch, for BCAST: each as u64 origin, key */
    struct hf_table by_origin;
    struct hf_notify_foreign foreign;
    uint64_t fed_index;                /* of the last change in this node's own feed */
    uint64_t keys_max;                 /* tracking-table-max-keys; 0 = no limit */
    uint32_t n_places;                 /* of `changed` and foreign.places; a power of 2 */
    struct hf_notify_changed *changed; /* indexed by hash */
    uint64_t complete_after;           /* `changed` covers all changes after this index */
    uint32_t n_changes;                /* in the current batch of the feed */
    struct hf_buf news;                /* invalidations that follow a reply: each as key, tracker */
    struct hf_lane *lane; /* for queries of the leader's log position, which the root makes for all realms */
    bool is_asking;
    uint64_t asked_ms;      /* when the last successful query was sent */
    uint64_t reached_index; /* its result, until this node has applied that index; else 0 */
    uint64_t proven_ms;     /* asked_ms of the last query whose result this node has applied */
    uint64_t queried_ms;    /* when the query was last attended to */
    uint64_t sure_ms;       /* all changes before this time have been invalidated */
    uint64_t looked_ms;     /* when that was last checked */
    struct hf_gauge *clients_gauge, *keys_gauge, *holders_gauge, *prefixes_gauge;
    struct hf_notify_shown {
        uint64_t clients, keys, holders, prefixes, bytes;
    } shown; /* its part of the gauges, and of realms.tracked_bytes */
};

void hf_notify_tracker_release(struct hf_notify_tracker *t);
/* `what`: a flat array of keys, or null for all. */
void hf_notify_tracker_invalidate(struct hf_notify_tracker *t, struct hf_slice what);
/* Invalidates whole caches, after the earlier deliveries. */
void hf_notify_caches_empty(struct hf_notify *nt, enum hf_notify_audience audience);
/* For the queue: the same at once, with one step for each client. */
void hf_notify_caches_begin(struct hf_notify *nt, enum hf_notify_audience audience);
void hf_notify_caches_step(struct hf_notify *nt);
/* Returns the time by which an invalidation that is queued now must be sent. */
uint64_t hf_notify_caches_due_ms(const struct hf_notify *nt);
bool hf_notify_tracker_is_on(const struct hf_notify_tracker *t);
/* The origin whose changes the client does not want invalidations for (NOLOOP); 0 = none. */
uint64_t hf_notify_tracker_ignored(const struct hf_notify_tracker *t);

void hf_notify_tracking_open(struct hf_notify *nt);
void hf_notify_tracking_free(struct hf_notify *nt);
/* Turns tracking off. */
void hf_notify_tracking_stop(struct hf_notify_conn *c);
/* Releases the tracker of a closing connection, after hf_notify_tracking_stop. */
void hf_notify_tracking_leave(struct hf_notify_conn *c);
/* Processes a feed record of the kind HF_FEED_KEY or HF_FEED_GAP. */
void hf_notify_tracking_change(struct hf_notify *nt, const struct hf_feed_record *r);
/* Queues the invalidations for a changed key, for BCAST and for the reads before this index. */
void hf_notify_tracking_invalidate(struct hf_notify *nt, const struct hf_feed_record *r, uint64_t index);
/* Ends a batch of the feed whose last entry has this index, and sends its invalidations. */
void hf_notify_tracking_end_feed(struct hf_notify *nt, uint64_t index);
void hf_notify_tracking_tick(struct hf_notify *nt);

#endif
