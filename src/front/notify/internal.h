/* internal.h: the structures shared by the files of this folder.
 *
 * notify.c     start and stop, connections, and the feed listener
 * queue.c      the deliveries that remain to be made, and their turns
 * subscribe.c  topics, subscriptions, and the delivery of messages
 * report.c     replicates this node's subscriber counts
 * census.c     estimates the subscriber counts of other nodes, for when the state has none
 * events.c     keyspace events
 * watch.c      HF.WATCH
 * backlog.c    recent key changes, from which a watch can resume
 * shards.c     the effects of several shards, and of a split
 * relayed.c    the feeds of other shards
 * realms.c     the instances for tenants
 * tracking.h   CLIENT TRACKING and its files */
#ifndef HF_NOTIFY_INTERNAL_H
#define HF_NOTIFY_INTERNAL_H

#include "base/shares.h"
#include "base/table.h"
#include "command/feed.h"
#include "mesh/follow.h"
#include "mesh/realms.h"
#include "notify/notify.h"
#include "notify/tracking.h"

/* Other nodes in the census; more than a cluster can have members. */
#define HF_NOTIFY_NODES_MAX 20u
/* The memory for the changes of an entry that is kept for the next one. */
#define HF_NOTIFY_CHANGES_KEPT_BYTES (256u << 10)

/* Kinds of hidden topics, which have no limits, counts or reports. */
#define HF_TOPIC_BROADCAST HF_SUBSCRIPTION_KINDS
#define HF_TOPIC_MONITOR   ((enum hf_subscription)(HF_SUBSCRIPTION_KINDS + 1))

/* One connection's subscription to one topic. */
struct hf_notify_subscription {
    struct hf_table_link link;
    uint64_t since; /* the position of the queue when it began */
    struct hf_notify_conn *conn;
    struct hf_notify_topic *topic;
    struct hf_list_node in_topic, in_conn;
    uint64_t after;    /* HF.WATCH: changes up to this index have been sent */
    uint32_t n_shards; /* shards.n_relaying when it began */
};

/* An HF.WATCH message under construction: the changes that one log entry made to one topic. */
struct hf_notify_message {
    struct hf_reply push;
    size_t mark;
    uint32_t n;
};

/* A channel, pattern, shard channel, watched key or watched prefix with subscribers on this node or another. */
struct hf_notify_topic {
    struct hf_table_link link;
    struct hf_notify *nt;
    struct hf_list_node in_patterns;
    struct hf_notify_topic *next_unsent;
    struct hf_list_node in_changed;
    struct hf_buf
        offsets; /* of its changes in the record that is being delivered; empty unless it is in queue.changed */
    struct hf_list subscriptions; /* oldest first */
    struct {
        uint64_t queued; /* the shards that lack its count, as bits */
        uint64_t stored; /* those whose last reported count was not 0 */
    } reported;
    enum hf_subscription kind;
    uint32_t n;                              /* subscribers on this node */
    uint32_t n_counted;                      /* excluding those of the Sentinel port, which get only its events */
    uint32_t elsewhere[HF_NOTIFY_NODES_MAX]; /* subscribers on other nodes, indexed like hf_notify.nodes */
    bool is_unsent;                          /* the census has not sent n_counted to the other nodes yet */
    uint32_t len;
    uint8_t name[];
};

static inline struct hf_slice hf_notify_topic_name(const struct hf_notify_topic *t)
{
    return hf_slice(t->name, t->len);
}

struct hf_notify_node {
    uint64_t id;    /* 0 = unused */
    bool lacks_all; /* it needs all counts, not only the changes */
};

/* The recent key changes of the root or of one realm. */
struct hf_notify_backlog {
    struct hf_table_link link;
    struct hf_list_node in_recent;
    struct hf_notify_history *history;
    uint64_t account;
    struct hf_notify_block *first, *last;
    size_t bytes;
    uint64_t after;   /* contains all changes after this index */
    bool has_dropped; /* changes were discarded; the root's tick clears it */
};

/* The memory that all backlogs of a node share. */
struct hf_notify_history {
    size_t bytes_max;
    struct hf_tally held;
    struct hf_table backlogs;
    struct hf_list recent; /* it owns those of this shard's realms; least recently changed first */
    size_t n_recent;
    struct hf_notify_backlog empty; /* stands for the realms of this shard that have none */
    uint64_t index;                 /* up to which this node's feed has arrived */
};

/* In the queue it is followed by its name and its body. */
struct hf_notify_record {
    enum {
        HF_RECORD_MESSAGE,  /* channel, message */
        HF_RECORD_EVENT,    /* the same for a keyspace event */
        HF_RECORD_MONITOR,  /* body: a flat reply */
        HF_RECORD_CHANGES,  /* body: those of one entry, in the format of backlog.c */
        HF_RECORD_REMINDER, /* body: u64 index, below which a watch needs one */
        HF_RECORD_PAST,     /* the history up to `index`, for the watch that has begun at its end; body: u64 its hash */
        HF_RECORD_KEY,      /* key, references to trackers */
        HF_RECORD_BROADCAST, /* body: tracking.changes */
        HF_RECORD_FLUSH,     /* empties caches */
    } kind;
    enum hf_notify_audience audience;
    bool is_shard;
    bool is_separate; /* a subscription or a wait has begun after the previous record */
    uint64_t index;
    size_t name_len, body_len;
};

struct hf_notify_queue {
    struct hf_notify_batch {
        struct hf_buf records;
        uint64_t due_ms; /* of its invalidations */
    } in, out;           /* `out` does not move while it is delivered */
    size_t out_at;
    uint64_t began_ms; /* of `out`, while the queue is behind */
    /* positions */
    uint64_t added, taken, done, observed;
    uint64_t dropped, superseded; /* the messages and the invalidations before these are skipped */
    uint64_t invalidated;         /* no cache lacks an invalidation before this */
    struct {
        uint64_t subscribers, caches, monitors, writes;
    } ends; /* of the last record for each kind of listener, and of the last one that a change of keys has caused */
    struct hf_list waiting, waiting_caches;
    struct hf_list_node in_ready;
    struct hf_fair_node in_behind;
    struct hf_holder holder;
    /* the record that is being delivered */
    struct hf_notify_record record;
    struct hf_slice name, body;
    uint64_t at; /* in the body, or the index up to which the history has been searched */
    bool is_begun;
    struct hf_list changed;            /* topics that have yet to receive it */
    struct hf_list_node *next_pattern; /* the same for a message */
    struct hf_buf offsets;             /* of the current topic */
    struct hf_reply push;              /* for the current topic */
    struct hf_list_node *next;         /* its next subscription */
};

struct hf_notify_turns {
    struct hf_list ready; /* queues with new records, unless they are behind */
    struct hf_fair_queue behind;
    uint64_t items; /* done for ready queues since the timer last fired */
    struct hf_timer timer;
    bool is_running;
};

struct hf_notify_reports {
    bool is_on; /* the state has reached the floor of the levels */
    struct hf_prng prng;
    struct hf_task task;
    struct hf_timer timer;
    bool has_news;          /* subscriptions have changed in this loop turn */
    uint64_t change;        /* the number of the latest subscription change */
    struct hf_list holding; /* realms with held replies */
    struct hf_list targets; /* the shards that receive reports; this node's is the first */
    uint32_t n_shards;      /* all below this are among them */
};

/* What a subscription or a tracker needs from other shards. */
enum hf_notify_need {
    HF_NEED_NOTHING,
    HF_NEED_MESSAGES,
    HF_NEED_KEYS,
    HF_NEED_ENABLED_EVENTS, /* a general pattern, such as "*" */
    HF_NEEDS
};

struct hf_notify_shards {
    bool is_sharded, is_splitting;
    uint32_t own;        /* the shard of this node */
    uint32_t n_relaying; /* the number of shards if is_sharded, or else 0 */
    enum hf_untagged untagged;
    struct hf_slots owned, served; /* by this node's shard: with and without the slots that wait for a split */
};

struct hf_notify_realms {
    struct hf_table table;
    struct hf_list list, touched; /* the latter have changes or invalidations to send */
    struct hf_buf changes;        /* consecutive ones of this realm in the entry with this index */
    uint64_t realm, index;
    size_t tracked_bytes;
};

struct hf_notify_realm {
    struct hf_table_link link;
    struct hf_list_node in_realms, in_touched, in_holding;
    struct hf_realm_feed feed;
    uint32_t watched_ticks; /* until its changes are no longer kept */
    uint64_t reminded;      /* the watches before this index have had a reminder */
    bool has_past;          /* `backlog` continues the history of another shard */
    bool is_touched;
};

/* The notifications of the root, or of one realm. Only the root uses the members from `realms` on, and a realm's are
 * zero, so it behaves as in a cluster with one shard. */
struct hf_notify {
    struct hf_notify *root;
    struct hf_notify_realm realm; /* zero in the root */
    struct hf_notify_config config;
    struct hf_list conns; /* in the order of attachment */
    bool is_ready;        /* the node has applied the entries that its log had at the start */
    bool is_closing;
    uint32_t n_sentinel_subscriptions;
    char told_leader[HF_NOTIFY_ADDRESS_BYTES];
    struct {
        struct hf_table table, hidden, subscriptions;
        struct hf_list patterns; /* newest first */
        struct hf_notify_length {
            uint32_t len, n_topics;
        } *lengths; /* the distinct lengths of the prefixes of watches and of BCAST, in ascending order */
        uint32_t n_lengths;
        struct hf_notify_topic *unsent;
        size_t name_bytes;
        uint64_t matching_until_ns; /* a tenant has used its share of the time for patterns up to this moment */
        uint64_t n_here;            /* subscriptions on this node */
        struct hf_gauge *gauges[HF_SUBSCRIPTION_KINDS]; /* topics with subscribers on this node; NULL = not counted */
    } topics;
    struct hf_notify_backlog backlog; /* of the root, or of a realm of another shard */
    struct {
        uint32_t n_topics;
        uint64_t index;        /* the log entry whose changes are being collected */
        struct hf_buf changes; /* those changes, in the format of backlog.c */
        size_t last_change;    /* offset of the last one */
    } watch;
    struct hf_notify_tracking tracking;
    struct hf_notify_queue queue;
    struct {
        uint64_t confirmed; /* the latest subscription change that is released */
        struct hf_list conns;
    } held; /* replies */
    struct {
        struct hf_follower follower;
        uint64_t n_needs[HF_NEEDS]; /* on the ordinary port */
        bool is_delivering;         /* the current records are those of another shard */
    } relayed;
    struct hf_notify_realms realms;
    struct hf_notify_turns turns;
    struct hf_notify_history history;
    struct hf_feed_listener listener;
    struct hf_notify_reports reports;
    struct hf_notify_node nodes[HF_NOTIFY_NODES_MAX];
    struct hf_timer census_timer;
    struct hf_notify_shards shards;
};

/* Reports whether this is a realm that another shard owns. */
static inline bool hf_notify_is_relayed(const struct hf_notify *nt)
{
    return nt != nt->root && nt->realm.feed.shard != nt->root->shards.own;
}

static inline bool hf_notify_has_watches(const struct hf_notify_conn *c)
{
    return c->client->n_subscriptions[HF_SUBSCRIPTION_KEY] + c->client->n_subscriptions[HF_SUBSCRIPTION_PREFIX] != 0;
}

/* Appends a change in the format of backlog.c. */
static inline void hf_notify_change_put(struct hf_buf *to, const struct hf_change *change)
{
    hf_buf_put_u8(to, (uint8_t)change->database);
    hf_buf_put_u8(to, (uint8_t)change->after);
    hf_buf_put_u8(to, change->is_all);
    hf_buf_put_slice(to, change->key);
}

static inline void hf_notify_push(struct hf_notify_conn *c, struct hf_slice flat)
{
    if (c->client->realm == c->nt->realm.feed.realm) /* otherwise it is leaving, and has deferred invalidations */
        c->nt->config.front->push(c, flat);
}

static inline const struct hf_node_status *hf_notify_status(const struct hf_notify *nt)
{
    return nt->config.ops->status(nt->config.ops->data);
}

/* After a split, a shard still deletes and expires the keys of the other side. That is no change for clients. */
static inline bool hf_notify_covers(const struct hf_notify *nt, struct hf_slice key)
{
    return !nt->shards.is_sharded || hf_slots_have(&nt->shards.owned, hf_key_slot(key, nt->shards.untagged));
}

static inline bool hf_notify_is_ordinary(const struct hf_notify_conn *c)
{
    return !c->client->is_cluster && !c->client->is_sentinel;
}

static inline bool hf_notify_is_among(const struct hf_notify_conn *c, enum hf_notify_audience audience)
{
    if (audience == HF_TO_ALL || c->client->is_sentinel)
        return audience == HF_TO_ALL;
    return audience == HF_TO_ALL_BUT_SENTINELS ||
           (!c->client->is_cluster &&
            (audience == HF_TO_ORDINARY_PORT || (c->client->tracking.flags & HF_TRACKING_BCAST)));
}

/* queue.c */
/* The work of a push, in the items of base/stint.h. */
#define HF_NOTIFY_PUSH_ITEMS 3u
static inline uint64_t hf_notify_items(size_t bytes)
{
    return HF_NOTIFY_PUSH_ITEMS + bytes / 128;
}

static inline bool hf_notify_is_invalidation(const struct hf_notify_record *r)
{
    return r->kind >= HF_RECORD_KEY;
}

/* The changes of the current topic. */
static inline size_t hf_notify_n_changes(const struct hf_notify_queue *q)
{
    return q->offsets.len / sizeof(uint64_t);
}

static inline struct hf_reader hf_notify_change_at(const struct hf_notify_queue *q, size_t i)
{
    size_t at = hf_load_u64(q->offsets.data + i * sizeof(uint64_t));

    return hf_reader(hf_slice(q->body.ptr + at, q->body.len - at));
}

void hf_notify_queue_open(struct hf_notify *nt);
void hf_notify_queue_free(struct hf_notify *nt);
/* Copies a record. hf_notify_deliver_ready must follow in the same loop turn. */
void hf_notify_enqueue(struct hf_notify *nt, struct hf_notify_record r, struct hf_slice name, struct hf_slice body);
void hf_notify_deliver_ready(struct hf_notify *root);
/* Advances to the next record if it differs only in its body, and the push has room for that. */
bool hf_notify_take_similar(struct hf_notify_queue *q, size_t bytes_max);
void hf_notify_stop_waiting(struct hf_notify_conn *c);
/* The other files define these for the queue. A step continues the current record, and may select subscribers by
 * setting `push` and `next`. It returns its items of work, or 0 if nothing was left. */
uint64_t hf_notify_message_step(struct hf_notify *nt);
uint64_t hf_notify_watch_step(struct hf_notify *nt);
uint64_t hf_notify_past_step(struct hf_notify *nt);
uint64_t hf_notify_broadcast_step(struct hf_notify *nt);
uint64_t hf_notify_holders_step(struct hf_notify *nt, bool is_void);
void hf_notify_watch_serve(struct hf_notify_subscription *s);
uint64_t hf_notify_broadcast_serve(const struct hf_notify_subscription *s);

/* realms.c */
/* Returns NULL if the realm has no listeners on this node. */
struct hf_notify *hf_notify_realm_find(const struct hf_notify *root, uint64_t realm);
/* Moves the connection to the instance of its realm, and returns that. */
struct hf_notify *hf_notify_join(struct hf_notify_conn *c);
/* Processes a realm's record of this node's feed. Flush after the last record of a batch. */
void hf_notify_realms_note(struct hf_notify *root, const struct hf_feed_record *r);
void hf_notify_realms_flush(struct hf_notify *root);
/* This node's feed is complete only after this index. */
void hf_notify_realms_restart(struct hf_notify *root, uint64_t index);
/* Includes the realm in the next flush. It ignores the root. */
void hf_notify_realm_touch(struct hf_notify *nt);
/* Requests what the realm's clients need from its owner. */
void hf_notify_realm_update(struct hf_notify *nt);
void hf_notify_realm_prepare_watch(struct hf_notify_conn *c);
void hf_notify_realms_tick(struct hf_notify *root);
void hf_notify_realms_stop(struct hf_notify *root);
void hf_notify_realms_free(struct hf_notify *root);

/* relayed.c */
void hf_notify_relayed_open(struct hf_notify *nt);
/* Requests what the current clients and settings need from other shards. */
void hf_notify_relayed_update(struct hf_notify *nt);
/* Counts a subscription to the topic, or with NULL a tracker. */
void hf_notify_relayed_count(struct hf_notify_conn *c, const struct hf_notify_topic *t, bool is_added);
/* Returns the shard of a key by the newest map, which must be sharded. */
uint32_t hf_notify_owner(const struct hf_notify *nt, struct hf_slice key);

/* shards.c */
bool hf_notify_is_for_keyspace(struct hf_slice name, bool is_pattern);
/* Closes a connection that would miss messages. */
void hf_notify_disconnect(struct hf_notify_conn *c);
/* Returns the error for an HF.WATCH that has its reply but must not begin, or NULL. */
const char *hf_notify_watch_refusal(const struct hf_notify_conn *c, const struct hf_args *words);

/* notify.c */
/* Reports whether messages of this node's feed are delivered. */
bool hf_notify_is_ready(struct hf_notify *nt);
/* Ends everything that the connection has in its instance, and attaches it to another. */
void hf_notify_move(struct hf_notify_conn *c, struct hf_notify *to);
/* Frees what the root and a realm have in common, including nt. */
void hf_notify_free_tables(struct hf_notify *nt);
/* Requests the feed records that the current subscriptions, trackers and settings need. Returns the log index after
 * which the feed contains all of them. */
uint64_t hf_notify_want_feed(struct hf_notify *nt);

/* subscribe.c */
void hf_notify_topics_open(struct hf_notify *nt);
void hf_notify_topics_free(struct hf_notify *nt);
struct hf_notify_topic *hf_notify_topic_find(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name);
/* Finds or creates the topic. */
struct hf_notify_topic *hf_notify_topic_open(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name);
/* Frees the topic if it has no subscribers and no count that remains to be sent. */
void hf_notify_topic_release(struct hf_notify *nt, struct hf_notify_topic *t);
/* Appends u8 kind, u32 number of this node's subscribers, bytes name. */
void hf_notify_topic_put(struct hf_buf *to, const struct hf_notify_topic *t);
/* cb may release the topic. */
void hf_notify_topics_visit(struct hf_notify *nt, void (*cb)(void *data, struct hf_notify_topic *t), void *data);
/* Returns NULL if the connection has too many subscriptions. */
struct hf_notify_subscription *hf_notify_subscription_open(struct hf_notify_conn *c, enum hf_subscription kind,
                                                           struct hf_slice name);
void hf_notify_unsubscribe_all(struct hf_notify_conn *c);
struct hf_notify_subscription *hf_notify_subscription_find(const struct hf_notify_conn *c,
                                                           const struct hf_notify_topic *t);
/* Subscribes to a hidden topic, and unsubscribes from all of a kind. */
void hf_notify_hidden_join(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name);
void hf_notify_hidden_leave(struct hf_notify_conn *c, enum hf_subscription kind);
/* Zero it before the first call. */
struct hf_notify_walk {
    uint32_t n_lengths, len;
    uint64_t hash;
};
/* Returns the next topic with which the name begins, or NULL. */
struct hf_notify_topic *hf_notify_next_prefix(const struct hf_notify *nt, enum hf_subscription kind,
                                              struct hf_slice name, struct hf_notify_walk *walk);
/* These note that the change at queue.at concerns a topic, or all prefixes of a name. The latter returns its items. */
void hf_notify_changed_add(struct hf_notify *nt, struct hf_notify_topic *t);
uint64_t hf_notify_changed_add_prefixes(struct hf_notify *nt, enum hf_subscription kind, struct hf_slice name);
/* Makes the next such topic the current one, with an empty push. Returns NULL if there is none. */
struct hf_notify_topic *hf_notify_changed_take(struct hf_notify *nt);
/* These queue a message and a keyspace event. */
void hf_notify_deliver_message(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard);
void hf_notify_deliver_event(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message);

/* report.c */
void hf_notify_reports_open(struct hf_notify *nt);
void hf_notify_reports_free(struct hf_notify *nt);
/* This connection has changed the number of the topic's subscribers. */
void hf_notify_reports_note(struct hf_notify_conn *c, struct hf_notify_topic *t);
/* Holds the connection's next replies until the reports are applied and the other shards relay their feeds. */
void hf_notify_reports_hold(struct hf_notify_conn *c);
/* The realm has a new owner. */
void hf_notify_reports_move(struct hf_notify *nt);
/* The shards or their feeds have changed. */
void hf_notify_reports_wake(struct hf_notify *nt);
/* Removes the connection from the list of those with held replies. */
void hf_notify_reports_leave(struct hf_notify_conn *c);
/* The sessions in the state may have changed. */
void hf_notify_reports_refresh(struct hf_notify *nt);
void hf_notify_reports_tick(struct hf_notify *nt);
/* Reports whether the state has the subscriber counts. */
bool hf_notify_reports_are_on(struct hf_notify *nt);

/* census.c */
void hf_notify_census_open(struct hf_notify *nt);
/* The number of the topic's subscribers on this node has changed. */
void hf_notify_census_note(struct hf_notify *nt, struct hf_notify_topic *t);
void hf_notify_census_receive(void *data, uint64_t id, struct hf_slice bytes);
void hf_notify_census_tick(struct hf_notify *nt);

/* events.c */
void hf_notify_publish_events(struct hf_notify *nt, const struct hf_feed_record *r);

/* watch.c */
/* Collects a key change from the feed. Flush after the last record of a batch. */
void hf_notify_watch_note(struct hf_notify *nt, const struct hf_feed_record *r);
void hf_notify_watch_flush(struct hf_notify *nt);
/* An hf_realm_past, whose data is the root. */
uint64_t hf_notify_watch_past(void *data, uint64_t realm, uint64_t after, uint64_t until, size_t bytes_max,
                              struct hf_feed *to);
/* Sends an empty message to watches whose keys have not changed for long, so that they can resume at a later index. */
void hf_notify_watch_tick(struct hf_notify *nt);
/* The same for the watches whose last index is below `middle`. */
void hf_notify_watch_remind(struct hf_notify *nt, uint64_t middle, uint64_t index);

/* backlog.c */
/* Frees the backlogs of this shard's realms, which are then complete after this index. */
void hf_notify_history_restart(struct hf_notify_history *all, uint64_t index);
/* For a realm of this shard. */
void hf_notify_history_add(struct hf_notify_history *all, uint64_t realm, uint64_t index, struct hf_slice changes);
const struct hf_notify_backlog *hf_notify_history_of(const struct hf_notify_history *all, uint64_t realm);
/* Returns the backlog from which the watches of this instance resume. */
const struct hf_notify_backlog *hf_notify_backlog_of(const struct hf_notify *nt);
/* For the root (0), or for the relayed changes of a realm. */
void hf_notify_backlog_open(struct hf_notify_backlog *h, struct hf_notify_history *all, uint64_t realm);
void hf_notify_backlog_close(struct hf_notify_backlog *h);
/* Empties the backlog, which is then complete after this index. */
void hf_notify_backlog_restart(struct hf_notify_backlog *h, uint64_t index);
void hf_notify_backlog_free(struct hf_notify_backlog *h);
/* The changes of one entry may be added in several parts, and are then visited in these. */
void hf_notify_backlog_add(struct hf_notify_backlog *h, uint64_t index, struct hf_slice changes);
void hf_notify_backlog_visit(const struct hf_notify_backlog *h, uint64_t after, uint64_t until,
                             void (*cb)(void *data, uint64_t index, struct hf_slice changes), void *data);
/* Returns the last index of the block that continues after this one, or 0 if the backlog lacks that block. */
uint64_t hf_notify_backlog_next(const struct hf_notify_backlog *h, uint64_t after);
/* Returns the lowest index after which the backlog has at most this much, in whole blocks. */
uint64_t hf_notify_backlog_newest(const struct hf_notify_backlog *h, size_t bytes);

#endif
