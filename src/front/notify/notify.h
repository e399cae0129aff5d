/* notify.h: messages that a node sends to its clients without a request: Pub/Sub messages, keyspace events, HF.WATCH
 * messages and CLIENT TRACKING invalidations. All of them are derived from the feed (command/feed.h), in log order.
 * This folder also maintains the cluster's subscriber counts. It has no access to sockets or to the reply queue of a
 * connection; the front supplies these through struct hf_notify_events. Loop thread only. */
#ifndef HF_NOTIFY_NOTIFY_H
#define HF_NOTIFY_NOTIFY_H

#include "acl/rights.h"
#include "base/env.h"
#include "base/holders.h"
#include "base/list.h"
#include "base/stats.h"
#include "base/stint.h"
#include "command/local_ops.h"
#include "dispatch/dispatch.h"
#include "mesh/mesh.h"

struct hf_notify;
struct hf_notify_reading;

/* Embedded in each connection of the front, which may read the members up to `nt`. */
struct hf_notify_conn {
    uint32_t n_subscriptions;
    struct hf_notify_tracker *tracker; /* NULL: never had tracking on, and was never the target of a redirection */
    struct {
        uint64_t change; /* new replies must wait for hf_notify_is_confirmed of this */
        bool is_held;    /* it has held replies, and is in the list of such connections */
        struct hf_list_node in_waiting;
    } awaited;
    struct {
        struct hf_list *list; /* not NULL: it waits for queued deliveries, and `wake` follows */
        uint64_t position;
        struct hf_list_node in_list;
    } behind;
    uint32_t payer;       /* set by the front (base/payer.h) */
    struct hf_notify *nt; /* that of its realm, for hf_notify_is_confirmed and hf_notify_tracking_wake */
    struct hf_client *client;
    struct hf_list subscriptions; /* newest first */
    size_t subscription_bytes;    /* total length of their names */
    struct hf_list hidden;        /* its subscriptions for BCAST and MONITOR */
    uint32_t n_hidden;
    bool is_closing;
    struct hf_list_node in_conns;
};

/* Callbacks into the front. None of them may detach a connection. */
struct hf_notify_events {
    /* Sends a flat push message after the replies that are complete. May call hf_notify_tracking_remember. */
    void (*push)(struct hf_notify_conn *c, struct hf_slice flat);
    /* Held replies have been released, a wait has ended, or client->killed has been set. */
    void (*wake)(struct hf_notify_conn *c);
    bool (*has_requests_in_flight)(struct hf_notify_conn *c);
    /* The realm of this connection has begun to need hf_notify_visit_sentinels. */
    void (*wants_leader)(struct hf_notify_conn *c);
    /* NULL if the node has no users. */
    const struct hf_rights_user *(*user)(struct hf_notify_conn *c);
    bool (*may_monitor)(struct hf_notify_conn *c);
    /* Reports whether other threads have yet to write so much that further deliveries would only wait there. */
    bool (*is_congested)(void);
    /* Deliveries to the tenant of this connection have used the loop thread. */
    void (*count_time)(struct hf_notify_conn *c, uint64_t ns);
};

/* All pointers are borrowed until hf_notify_free. */
struct hf_notify_config {
    struct hf_env *env;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
    const struct hf_local_ops *ops; /* for the node's status and settings */
    const struct hf_notify_events *front;
    struct hf_stats *stats;
    struct hf_holders *holders; /* may be NULL */
    uint64_t seed;              /* random, different at each start */
    uint64_t backlog_bytes;     /* memory for recent key changes (watch-history); 0 disables HF.WATCH */
    uint32_t events;            /* keyspace events to publish: a result of hf_notify_event_classes */
};

struct hf_notify *hf_notify_open(const struct hf_notify_config *config);
/* Begins the shutdown: the feed is ignored and no further reports are submitted. */
void hf_notify_stop(struct hf_notify *nt);
/* All connections must have been detached. */
void hf_notify_free(struct hf_notify *nt);
/* Must be called once a second. */
void hf_notify_tick(struct hf_notify *nt);

/* `c` must be zeroed. */
void hf_notify_attach(struct hf_notify *nt, struct hf_notify_conn *c, struct hf_client *client);
/* Ends all subscriptions and turns tracking off, as RESET does. Also call it after client->realm has changed. */
void hf_notify_reset(struct hf_notify_conn *c);
/* Its subscriptions receive nothing more, but `c` must remain valid until hf_notify_finish has returned true. */
void hf_notify_detach(struct hf_notify_conn *c);
bool hf_notify_finish(struct hf_notify_conn *c, struct hf_stint *stint);

/* ---- queued deliveries --------------------------------------------------------------------------- */

/* Reports whether any deliveries wait for a later loop turn. */
bool hf_notify_is_behind(const struct hf_notify *root);
/* These return true if the connection must wait (behind.list). Call the first one when input or a reply arrives for a
 * listener, because neither may pass a message or an invalidation, and the second one before a write of data. */
bool hf_notify_wait_for_deliveries(struct hf_notify_conn *c);
bool hf_notify_wait_for_room(struct hf_notify_conn *c, bool is_message);

/* Call it after client->is_monitor may have changed. */
void hf_notify_monitor_update(struct hf_notify_conn *c);
/* Sends a flat reply to the monitors. */
void hf_notify_monitor(struct hf_notify *nt, struct hf_slice flat);

/* ---- several shards ------------------------------------------------------------------------------ */

/* Sets the map and the shard of this node's state; map may be NULL. is_sharded is by the newest map that is known. */
void hf_notify_set_shards(struct hf_notify *nt, bool is_sharded, const struct hf_map *map, uint32_t shard);
/* Returns the error for a command whose notifications this connection cannot have, or NULL. For HF.WATCH in a
 * realm it requests the recent changes, so call it before the command is submitted. */
const char *hf_notify_refusal(struct hf_notify_conn *c, const struct hf_command *command, const struct hf_args *args);

/* ---- Pub/Sub and keyspace events ----------------------------------------------------------------- */

/* These five implement the members of hf_local_ops with the corresponding names. */
bool hf_notify_subscribe(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name);
void hf_notify_unsubscribe(struct hf_notify_conn *c, enum hf_subscription kind, struct hf_slice name);
void hf_notify_subscriptions_visit(const struct hf_notify_conn *c, enum hf_subscription kind,
                                   void (*cb)(void *arg, struct hf_slice name), void *arg);
uint64_t hf_notify_subscribers(struct hf_notify *nt, bool is_own, enum hf_subscription kind, struct hf_slice name);
void hf_notify_channels_visit(struct hf_notify *nt, bool is_own, enum hf_subscription kind,
                              void (*cb)(void *arg, struct hf_slice name), void *arg);

/* Reports whether these rules allow all subscriptions of the connection. */
bool hf_notify_may_listen(const struct hf_notify_conn *c, const struct hf_acl_user *acl);
/* Reports whether a connection of the root has a subscription of this name, or a pattern that matches it. */
bool hf_notify_is_subscribed(const struct hf_notify_conn *c, struct hf_slice channel);
/* Sends a message to the subscribers on this node only. */
void hf_notify_deliver(struct hf_notify *nt, struct hf_slice channel, struct hf_slice message, bool is_shard);
#define HF_NOTIFY_ADDRESS_BYTES 256
/* Visits the root, and each realm in which a client subscribes to Sentinel events. The caller keeps the address of the
 * last leader in `told`, which is initially empty. */
typedef void hf_notify_sentinel_cb(void *arg, struct hf_notify *nt, uint64_t realm, char told[HF_NOTIFY_ADDRESS_BYTES]);
void hf_notify_visit_sentinels(struct hf_notify *root, hf_notify_sentinel_cb *cb, void *arg);

/* Parses the value of notify-keyspace-events. */
uint32_t hf_notify_event_classes(const char *letters);
void hf_notify_set_events(struct hf_notify *nt, uint32_t classes);

/* ---- subscriber counts --------------------------------------------------------------------------- */

/* Reports whether a reply that waits for this subscription change (awaited.change) may be sent. */
bool hf_notify_is_confirmed(const struct hf_notify *nt, uint64_t change);
/* Submits a pending report of subscriber counts. Call it before submitting a client's command. */
void hf_notify_reports_flush(struct hf_notify *nt);
/* Returns the row to execute: `command`, or the LOCAL variant of PUBSUB if the state cannot answer it. */
const struct hf_command *hf_notify_subscribers_row(struct hf_notify_conn *c, const struct hf_command *command);

/* ---- HF.WATCH ------------------------------------------------------------------------------------ */

/* Starts a watch when the reply to HF.WATCH arrives. Returns NULL if the reply is an error or is replaced with one. */
struct hf_notify_subscription *hf_notify_watch_open(struct hf_notify_conn *c, const struct hf_args *words,
                                                    struct hf_reply *reply);
/* Sends the changes after the index in that reply. Call it once the reply is queued. */
void hf_notify_watch_begin(struct hf_notify_subscription *s);

/* ---- CLIENT TRACKING ----------------------------------------------------------------------------- */

/* These two implement hf_local_ops.track and hf_local_ops.tracked_prefixes. */
void hf_notify_track(struct hf_notify_conn *c, const struct hf_tracking *how, const struct hf_args *prefixes);
void hf_notify_tracking_prefixes(const struct hf_notify_conn *c, void (*cb)(void *arg, struct hf_slice prefix),
                                 void *arg);
/* The origin that identifies the client's writes in the log; 0 if they need none. */
uint64_t hf_notify_origin(const struct hf_notify_conn *c);
/* Reports whether this command, or EXEC, must return the keys that its scripts read (`has_reads` below). */
bool hf_notify_tracking_wants_reads(const struct hf_notify_conn *c, const struct hf_command *command);
/* Rereads tracking-table-max-keys. */
void hf_notify_tracking_configure(struct hf_notify *nt);
/* Sends the invalidations that hf_notify_tracking_remember has queued. Call it at the end of each loop turn. */
void hf_notify_tracking_flush(struct hf_notify *nt);

/* The front calls the following, in this order, for connections with a tracker. Each request has a `reading`, initially
 * NULL, that collects the keys on which its reply depends. */

/* Input has arrived: checks first whether the node has been suspended and the client's cache may be stale. */
void hf_notify_tracking_wake(struct hf_notify *nt, uint64_t now_ms);
/* A command is submitted, alone or as part of EXEC. Returns the number of bytes by which the reading has grown. */
size_t hf_notify_tracking_note(struct hf_notify_conn *c, struct hf_notify_reading **reading, bool has_reads,
                               const struct hf_command *command, const struct hf_args *words);
/* A command has been consumed: ends the effect of CLIENT CACHING, except inside a transaction. */
void hf_notify_tracking_next(struct hf_notify_conn *c);
/* The reply has arrived. With has_reads, moves the keys that scripts have read from the reply to the reading. */
void hf_notify_tracking_answered(struct hf_notify_conn *c, struct hf_notify_reading **reading, bool has_reads,
                                 struct hf_dispatch_req *req);
/* The reply of a request with a reading is completely encoded: starts tracking its keys. */
void hf_notify_tracking_remember(struct hf_notify_conn *c, const struct hf_notify_reading *reading,
                                 const struct hf_dispatch_req *req);
/* Output is about to be written: sends the deferred invalidations that are due. */
void hf_notify_tracking_release(struct hf_notify_conn *c);
/* Accepts NULL. */
void hf_notify_reading_free(struct hf_notify_reading *r);

#endif
