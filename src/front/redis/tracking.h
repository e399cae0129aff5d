/* tracking.h: clients that keep answers and are told when those are out of date (CLIENT TRACKING). Private to the
 * folder.
 *
 * tracking.c   who tracks, and what is told when
 * tracking_own.c  invalidations that a client causes itself
 * tracked.c    the keys whose values clients may have kept
 * broadcast.c  BCAST: prefixes that clients want to hear of, whatever they have read */
#ifndef HF_REDIS_TRACKING_H
#define HF_REDIS_TRACKING_H

#include "base/buf.h"
#include "base/util.h"
#include "command/client.h"
#include "command/feed.h"

#include <stdbool.h>
#include <stdint.h>

/* Memory of the table of keys, whatever tracking-table-max-keys says (and one key more); and the longest key that gets
 * into it: clients are told at once that the value of a longer one may have changed. */
#define HF_NET_TRACKED_BYTES_MAX     (256u << 20)
#define HF_NET_TRACKED_KEY_BYTES_MAX (64u << 10)
/* More keys of one answer are not remembered, and more changes that come together not told one by one: clients are told
 * to drop everything. */
#define HF_NET_TRACKED_TOGETHER 65536u
/* Keys that are looked at once a second for clients that are gone, and so many more that may be dropped then. */
#define HF_NET_TRACKED_SWEPT 10000u
/* Once a second a node asks the leader how far the log is. When it has not got to where that was so long ago, it tells
 * its clients to drop everything, and again each time that so much has passed. It looks at this before it answers a
 * client when the last look was so long ago: it may just have woken up. */
#define HF_NET_TRACKING_BEHIND_MS 3500u
#define HF_NET_TRACKING_LOOK_MS   1500u
/* An invalidation that has waited this long for the reply to the client's own write is sent at the next tick. */
#define HF_NET_DEFERRED_MS    500u
#define HF_NET_ORIGIN_BUCKETS 1024u

struct hf_net;
struct hf_net_conn;
struct hf_net_request;
struct hf_net_prefix;
struct hf_net_reading;

/* A client that tracks, or that is told things for another one. Stays for as long as somebody points to it. */
struct hf_net_tracker {
    struct hf_net_conn *conn;        /* NULL: it is gone */
    uint32_t n_users;                /* the connection, keys, news and other trackers */
    uint32_t n_redirected;           /* the last of these, */
    struct hf_net_tracker *redirect; /* which have this; NULL = it is told itself */
    struct hf_net_prefix **prefixes; /* BCAST; in the order of their names */
    uint32_t n_prefixes;
    bool knows_broken; /* it has got tracking-redir-broken since its last read */
    bool has_missed;   /* something could not be told, because it does not listen yet */
    uint64_t origin;   /* what its writes carry in the log; 0 while it does not track, and below feature level 4 */
    struct hf_net_tracker *next_by_origin;
    uint64_t written_index, answered_index; /* of its latest change in the feed, and of its latest reply */
    struct hf_buf deferred;                 /* pushes, each as hf_buf_put_slice writes it */
    uint64_t deferred_ms;                   /* when the first of them was added */
};

/* The origin of the changes that the client does not want to hear of (NOLOOP), 0 = none. */
uint64_t hf_net_tracker_ignored(const struct hf_net_tracker *t);

/* ---- tracking_own.c -------------------------------------------------------------------------------- */

/* Gives the tracker an origin, and takes it away. */
void hf_net_own_open(struct hf_net_tracker *t);
void hf_net_own_close(struct hf_net_tracker *t);
/* From the feed, before any invalidation for this record. */
void hf_net_own_change(struct hf_net *net, const struct hf_feed_record *r);
/* As hf_net_request_push, but deferred while the client waits for the reply to a change that the feed has brought. */
void hf_net_own_push(struct hf_net_tracker *t, struct hf_slice flat);
/* Sends what was deferred, if that reply has come or the oldest push has waited age_ms. */
void hf_net_own_release(struct hf_net_tracker *t, uint64_t age_ms);

/* ---- tracked.c ------------------------------------------------------------------------------------- */

struct hf_net_holder {
    struct hf_net_tracker *tracker; /* NULL = a free place */
    uint64_t after;                 /* what it holds is as of this index of the log, or later */
};

struct hf_net_tracked_key {
    struct hf_net_tracked_key *next; /* in its bucket */
    uint64_t hash;
    uint32_t era, len;
    uint32_t n, n_places; /* of holders; places are a power of 2 */
    struct hf_net_holder *holders, first;
    uint8_t name[];
};

/* The keys by hash, in parts that grow one by one, so that none takes long. */
#define HF_NET_TRACKED_PARTS 256u
struct hf_net_tracked {
    struct hf_net_tracked_part {
        struct hf_net_tracked_key **buckets;
        uint32_t mask, n;
    } * parts;                  /* NULL: nothing was ever added */
    uint64_t seed;              /* of the hash: clients choose the keys */
    uint32_t era;               /* keys of earlier ones are as good as gone */
    uint64_t n_keys, n_holders; /* of this era */
    size_t bytes;               /* of all, */
    uint64_t n_all;             /* and how many these are */
    uint32_t part, bucket;      /* the hand, for sweeping and to find one that can go */
};

static inline struct hf_slice hf_net_tracked_name(const struct hf_net_tracked_key *k)
{
    return hf_slice(k->name, k->len);
}
uint64_t hf_net_tracked_hash(const struct hf_net_tracked *t, struct hf_slice key);
/* NULL: nobody holds it. */
struct hf_net_tracked_key *hf_net_tracked_find(struct hf_net_tracked *t, struct hf_slice key);
void hf_net_tracked_add(struct hf_net_tracked *t, struct hf_slice key, struct hf_net_tracker *tracker, uint64_t after);
/* The holders without a tracker have just been taken out. */
void hf_net_tracked_shrink(struct hf_net_tracked *t, struct hf_net_tracked_key *k);
/* Any key, also of an earlier era; there must be one. */
struct hf_net_tracked_key *hf_net_tracked_any(struct hf_net_tracked *t);
/* All at once. */
void hf_net_tracked_forget(struct hf_net_tracked *t);
/* Frees what is left of those and of clients that are gone, among the next n_max keys. */
void hf_net_tracked_sweep(struct hf_net_tracked *t, uint32_t n_max);
void hf_net_tracked_free(struct hf_net_tracked *t);

/* ---- broadcast.c ----------------------------------------------------------------------------------- */

struct hf_net_broadcast {
    struct hf_net_prefix **at; /* in the order of their names */
    uint32_t n, cap;
    struct hf_net_prefix *changed;
};
void hf_net_broadcast_join(struct hf_net_broadcast *b, struct hf_net_tracker *t, struct hf_slice prefix);
void hf_net_broadcast_leave(struct hf_net_broadcast *b, struct hf_net_tracker *t);
bool hf_net_broadcast_reaches(const struct hf_net_tracker *t, struct hf_slice key);
struct hf_slice hf_net_prefix_name(const struct hf_net_prefix *p);
void hf_net_broadcast_note(struct hf_net_broadcast *b, struct hf_slice key, uint64_t origin);
/* To everyone whose prefixes have changes; `what` is an array of keys. */
void hf_net_broadcast_tell(struct hf_net_broadcast *b,
                           void (*cb)(void *data, struct hf_net_tracker *t, struct hf_slice what), void *data);

/* ---- tracking.c ------------------------------------------------------------------------------------ */

/* The latest change of the keys that share a hash. */
struct hf_net_changed {
    uint64_t index;
    uint64_t origin; /* of all their changes in that entry; 0 = unknown, or several */
};

struct hf_net_tracking {
    uint32_t n_clients; /* that have it on */
    struct hf_prng prng;
    struct hf_net_tracked keys;
    struct hf_net_broadcast broadcast;
    struct hf_net_tracker *by_origin[HF_NET_ORIGIN_BUCKETS];
    uint64_t keys_max;              /* tracking-table-max-keys, 0 = no limit */
    struct hf_net_changed *changed; /* by hash */
    uint64_t complete_after;        /* index behind which no change is missing there */
    uint32_t n_changes;             /* that the feed has brought in this turn */
    struct hf_buf news;             /* keys, each with the clients that have yet to be told */
    struct hf_lane *lane;           /* for the question */
    bool is_asking;
    uint64_t asked_ms,
        reached_index;  /* the last answer is good for a question of then, when this is applied; 0 = none */
    uint64_t sure_ms;   /* clients were told of everything up to then, or told to drop everything */
    uint64_t looked_ms; /* at that */
    struct hf_gauge *clients_gauge, *keys_gauge, *holders_gauge, *prefixes_gauge;
};

void hf_net_tracker_release(struct hf_net_tracker *t);
bool hf_net_tracker_is_on(const struct hf_net_tracker *t);

void hf_net_tracking_open(struct hf_net *net);
void hf_net_tracking_free(struct hf_net *net);
/* What hf_local_ops promises. */
struct hf_client;
struct hf_tracking;
struct hf_args;
void hf_net_track(struct hf_net *net, struct hf_client *client, const struct hf_tracking *how,
                  const struct hf_args *prefixes);
void hf_net_tracking_prefixes(struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix), void *arg);
/* The connection ends. */
void hf_net_tracking_leave(struct hf_net_conn *c);
/* It tracks no longer. */
void hf_net_tracking_stop(struct hf_net_conn *c);
/* For clients with a tracker: a command is sent on its way in this request, or as a part of it. Notes which keys the
 * answer will be about, if the client may keep that. */
struct hf_command;
void hf_net_tracking_note(struct hf_net_conn *c, struct hf_net_request *request, const struct hf_command *command,
                          const struct hf_args *words);
/* Reports whether this command, or EXEC, must return the keys that its scripts read (hf_carrier.wants_reads). */
bool hf_net_tracking_wants_reads(struct hf_net_conn *c, const struct hf_command *command);
/* For clients with a tracker: the reply of this request has come. Separates those keys from it. */
void hf_net_tracking_answered(struct hf_net_request *request);
void hf_net_reading_free(struct hf_net_reading *r);
/* A command was taken: what CLIENT CACHING said was about this one, or the transaction that it belongs to. */
void hf_net_tracking_next(struct hf_net_conn *c);
/* The whole answer of a request with notes is on its way. */
void hf_net_tracking_remember(struct hf_net_request *request);
/* From the feed. */
void hf_net_tracking_change(struct hf_net *net, const struct hf_feed_record *r);
/* That was all of this turn, up to this index. */
void hf_net_tracking_end_feed(struct hf_net *net, uint64_t index);
/* What has changed reaches the clients. */
void hf_net_tracking_tell(struct hf_net *net);
void hf_net_tracking_tick(struct hf_net *net);
/* A client with a tracker has sent something. */
void hf_net_tracking_wake(struct hf_net *net, uint64_t now_ms);
/* Its setting may have changed. */
void hf_net_tracking_look(struct hf_net *net);

#endif
