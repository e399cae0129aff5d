/* internal.h: the state of the mesh, private to this folder.
 *
 *   mesh.c    the newest map, the listeners, and the events of links
 *   admit.c   which nodes may have a link (R220)
 *   reach.c   the links that this node dials, and the choice of each shard's leader (R221)
 *   outage.c  shards without a leader (R530)
 *   serve.c   the links that it accepts, and the view of its own shard
 *   relay.c   the messages of PUBLISH (R222)
 *   follow.c  requests the feeds of other shards; feed.c sends that of this one
 *   realm_follow.c, realm_feed.c  the same for the realms of tenants
 *
 * A link carries the proxy's messages (type 1), with commands from the dialer only, and these:
 *
 *   VIEW    from the listener, at first and after each change (view.h)
 *   INDEX   from the listener, at first and then at most once a second: u64 index that it has applied
 *   PING    from the dialer; empty. The listener sends a pending VIEW, and then PONG
 *   STAMP   from both sides, at first and after each change: u32 generation of shard 0, u64 version of their map
 *   WANT    empty; the reply is MAP, in the format of hf_map_encode
 *   PUBLISHED  from the listener (relay.c)
 *   FOLLOW  from the dialer: u64 number of the request, u64 index after which it wants the feed, u8 hf_feed_wants
 *   FEED    its reply, and the later records: u64 number of the last request, u64 index up to which the feed has been
 *           sent, u8 feed_flags, and the root's records (command/feed.c). With FEED_HAS_REALMS, a slice precedes them:
 *           u64 index in the middle of the recent feed, and items of u8 realm_item, u64 realm, u64 number, slice
 *   REALMS  from the dialer, before FOLLOW: items of u64 realm, u64 number of the request, u8 hf_feed_wants and
 *           realm_flags. An empty one removes all realms
 *
 * Unknown types are ignored, so a later release can add optional ones. */
#ifndef HF_MESH_INTERNAL_H
#define HF_MESH_INTERNAL_H

#include "dispatch/foreign.h"
#include "mesh/follow.h"
#include "mesh/realms.h"
#include "peer/shards.h"

enum message {
    MESSAGE_PROXY = 1,
    MESSAGE_VIEW,
    MESSAGE_PING,
    MESSAGE_PONG,
    MESSAGE_STAMP,
    MESSAGE_WANT,
    MESSAGE_MAP,
    MESSAGE_PUBLISHED,
    MESSAGE_INDEX,
    MESSAGE_FOLLOW = 20,
    MESSAGE_FEED,
    MESSAGE_REALMS,
    MESSAGE_CONSULT = 30,
    MESSAGE_OPINION
};

enum feed_flags { FEED_GAP = 1, FEED_HAS_REALMS = 2 };
enum realm_flags { REALM_PAST = 1 << 6, REALM_REMOVED = 1 << 7 };
enum realm_item {
    ITEM_SERVED = 1, /* confirms the request with that number */
    ITEM_UNSERVED,   /* likewise; the slice is realm_status.heir */
    ITEM_RECORD,     /* the number is its index */
    ITEM_PAST,       /* the changes after that index follow as ITEM_PAST_RECORD */
    ITEM_PAST_RECORD,
    ITEM_GAP /* the rest of the section omits the realm's records (R610) */
};

#define FEED_HEADER_BYTES 17u /* of FOLLOW and FEED */
/* Special indexes of FOLLOW. */
#define AFTER_NOW  UINT64_MAX
#define AFTER_FORK (UINT64_MAX - 1) /* the beginning of the shard */
#define AFTER_SENT (UINT64_MAX - 2) /* what this link has carried */

/* Nothing is relayed to a node that has this much unread data, so that the replies to its commands still have room. */
#define QUEUED_BYTES_MAX (16u << 20)

/* Orders maps. A recovery of shard 0 may lower the version. */
struct stamp {
    uint32_t generation;
    uint64_t version;
};

/* Orders the published messages of a shard. */
struct position {
    uint64_t term, number;
};

struct relay {
    bool is_on;
    struct hf_feed_listener listener;
    struct position last; /* that this node has sent */
    struct hf_buf early;  /* the first messages of its term, each as a slice, until the timer expires */
    struct hf_timer early_timer;
    struct hf_counter *dropped;
    hf_mesh_subscriber *deliver;
    void *deliver_data;
};

/* Bytes that several links send. */
struct shared {
    uint32_t n_users;
    struct hf_buf bytes;
};

struct recent_feed {
    bool is_on;
    struct hf_feed_listener listener;
    struct feed_half {
        struct hf_buf records;
        uint64_t after;             /* it begins after this index */
    } halves[2];                    /* the older one first */
    uint64_t index;                 /* at which they end */
    bool is_parent;                 /* of a pending split */
    uint64_t shrunk_index;          /* up to here, the shard may have had more slots than now */
    uint64_t fork_index, forked_ms; /* 0 unless this process has been in a pending child */
    struct hf_counter *sent_bytes;
};

struct following {
    const struct hf_follower *follower;
    unsigned wants;
    uint32_t n_shards;          /* those below it have a stream */
    uint64_t number;            /* of the last request */
    uint64_t raised, raised_ms; /* the first request that had all of `wants` */
    struct hf_table realms;     /* struct hf_realm_feed, including those of this node's shard */
};

struct guest_realms {
    struct hf_table table;
    struct hf_list due;
    bool is_started;        /* FOLLOW has arrived */
    uint64_t section, calm; /* numbers: of the current section, and of the last that began without congestion */
    size_t queued;          /* bytes on the link before the current section */
};

/* By the map in this node's state. */
struct realm_status {
    bool is_served;
    const uint8_t *heir; /* the incarnation of the pending child that will receive the realm, or NULL */
};

/* The feed of another shard. */
struct stream {
    uint64_t after;  /* it has arrived up to this index of that incarnation */
    uint64_t middle; /* of the recent feed there; only with realms */
    uint8_t incarnation[16];
    uint64_t first, term;       /* the first request to the current leader, or 0; its term */
    unsigned confirmed, missed; /* parts of `wants` */
    struct hf_call *probe;
    uint64_t probed_ms, proof; /* the start of the last probe; the unanswered request after it, or 0 */
    uint64_t sure_ms;          /* all writes that were acknowledged before this time have arrived */
};

/* A node of another shard: one that this node dials, or one whose link it has accepted. It is the data of the link. */
struct contact {
    struct hf_list_node in_owner; /* other->contacts, or the mesh's `guests` */
    struct hf_link *link;         /* NULL unless it is up */
    struct stamp stamp;           /* of its map */
    bool is_outdated;             /* accepted: its incarnation is not that of its shard, so it receives only the map */
    struct {
        unsigned wants;
        uint64_t number, after;
    } feed;                     /* accepted: its last FOLLOW, and the index that it has reached */
    struct guest_realms realms; /* accepted */
    /* dialed */
    bool has_realms; /* it may have received some */
    uint64_t stream; /* stream.first, if that was sent on this link */
    struct other *other;
    struct hf_shard_dial *dial;
    uint64_t id;
    char address[256];
    struct hf_view *view;           /* the last that it sent on this link, or NULL */
    uint64_t pinged_ms, latency_ms; /* of the unanswered PING (0 = none); how long the last one took */
    bool is_silent;                 /* that PING is overdue */
};

/* What the leader of another shard reports about the leader of this node's. */
enum opinion { OPINION_NONE, OPINION_REACHED, OPINION_LOST };

/* Another shard. */
struct other {
    struct hf_foreign_shard foreign;
    struct hf_mesh *m;
    uint32_t id;
    struct hf_dispatcher *dispatcher; /* NULL until it is requested */
    uint8_t incarnation[16];          /* from the map, or from a node with a higher generation */
    uint32_t generation;
    enum opinion opinion;
    struct hf_list contacts;
    struct hf_view view;   /* from the best contact; it remains when there is none */
    bool is_reached;       /* the leader has a link, claims to lead, and is not silent */
    bool is_used;          /* since the last tick */
    bool is_wanted;        /* it is in use or has dialed this node, so it is dialed even as a pending child */
    struct position heard; /* the last published message */
    struct stream stream;
    struct hf_list realms; /* the feeds that it owns */
    struct hf_timer timer;
};

struct hf_mesh {
    struct hf_mesh_parts parts;
    struct hf_peers *peers; /* NULL before the start and after the stop */
    struct hf_list listeners;
    struct hf_task news_task; /* calls them */
    struct hf_map *map;
    struct stamp asked; /* of the map that was requested within ASK_MS */
    struct hf_timer ask_timer;
    struct other *others[HF_SHARDS_MAX]; /* NULL until it is needed */
    struct {
        uint64_t lost_ns; /* of this node's shard */
        struct hf_timer timer;
    } outage;
    struct hf_list guests;
    struct hf_buf view; /* as last sent */
    uint64_t viewed_ms;
    uint64_t index, indexed_ms; /* of the last INDEX to all guests */
    struct hf_timer view_timer;
    struct hf_task view_task;
    struct relay relay;
    struct recent_feed feed;
    struct following following;
    hf_realm_past *past;
    void *past_data;
};

static inline uint64_t hf_mesh_now(const struct hf_mesh *m)
{
    return m->parts.env->boot_ms(m->parts.env);
}

/* mesh.c */
/* A link that cannot take the message is closed, so that the other side misses nothing unnoticed. */
void hf_mesh_send(struct hf_link *link, enum message type, struct hf_slice payload);
/* Calls the listeners later in this turn of the loop. */
void hf_mesh_announce(struct hf_mesh *m);

/* admit.c */
bool hf_mesh_on_hello(void *data, struct hf_link *link, char *why, size_t why_size);
void hf_mesh_on_refused(void *data, struct hf_link *link, const char *why);
/* Follows a recovery of its shard, once both sides have admitted the link. */
void hf_mesh_accept(struct hf_mesh *m, const struct hf_hello *theirs);
/* Reports whether a node with this hello belongs to the current incarnation of its shard, as far as that is known. */
bool hf_mesh_is_current(const struct hf_mesh *m, const struct hf_hello *hello);
/* Updates this node's hello after the map has changed. */
void hf_mesh_introduce(struct hf_mesh *m);

/* outage.c */
/* Returns the next value of a shard's lost_ns. */
uint64_t hf_outage_since(const struct hf_mesh *m, uint32_t shard, uint64_t lost_ns);
/* The map, `peers` or the leader of this node's shard may have changed. */
void hf_outage_update(struct hf_mesh *m);
void hf_outage_on_message(struct hf_mesh *m, const struct contact *c, uint8_t type, struct hf_slice payload);

/* reach.c */
struct other *hf_mesh_other(struct hf_mesh *m, uint32_t shard);
void hf_other_set_incarnation(struct other *o, const uint8_t incarnation[16], uint32_t generation);
/* Chooses the leader, and opens or closes contacts accordingly. */
void hf_other_update(struct other *o);
/* A node of the shard has connected to this one, so it is worth dialing now. */
void hf_other_hurry(struct other *o, uint64_t member);
void hf_other_stop(struct other *o);
void hf_contact_on_down(struct contact *c);
void hf_contact_on_message(struct contact *c, uint8_t type, struct hf_slice payload);

/* follow.c */
/* Call it after the map or a leader has changed. */
void hf_follow_update(struct hf_mesh *m);
void hf_follow_receive(struct other *from, struct hf_slice payload);
/* Begins a stream at the leader, or continues the one that it has. Returns the number of the request. */
uint64_t hf_follow_request(struct other *o);
/* Returns the leader if it has the current stream, or else NULL. */
struct contact *hf_follow_sender(const struct other *o);
/* Call them before adding to o->realms, and after removing. A stream that is not in use will begin at `after`. */
void hf_follow_prepare(struct other *o, uint64_t after);
void hf_follow_release(struct other *o);

/* realm_follow.c */
/* Moves feeds to their new owners. */
void hf_realms_update(struct hf_mesh *m);
/* Sends all realms of a new stream. */
void hf_realms_introduce(const struct other *o, struct contact *leader);
void hf_realms_receive(struct other *from, struct hf_slice section, bool is_gap);

/* realm_feed.c */
struct realm_status hf_realm_status(const struct hf_mesh *m, uint64_t realm);
void hf_guest_realms_change(struct guest_realms *all, struct hf_slice payload);
void hf_guest_realms_on_map(struct guest_realms *all);
/* Begins a section whose records follow this index, appends those, and notes that the link has accepted it. */
void hf_guest_realms_begin(const struct hf_mesh *m, struct contact *guest, uint64_t after, struct hf_buf *out);
void hf_guest_realms_select(const struct contact *guest, struct hf_slice records, struct hf_buf *out);
void hf_guest_realms_on_sent(struct guest_realms *all);
void hf_guest_realms_free(struct guest_realms *all);

/* feed.c */
void hf_recent_feed_init(struct hf_mesh *m);
/* Call it after either map or `peers` has changed. */
void hf_recent_feed_update(struct hf_mesh *m);
void hf_guest_on_follow(struct hf_mesh *m, struct contact *guest, struct hf_slice payload);

/* relay.c */
struct shared *hf_shared_new(void);
void hf_shared_release(void *shared);
/* Sends `head` and the bytes as one message, with the results of hf_link_send. */
int hf_shared_send(struct shared *s, struct hf_link *link, enum message type, struct hf_slice head);
void hf_relay_init(struct hf_mesh *m);
/* Starts or stops relaying, according to the map and to `peers`. */
void hf_relay_update(struct hf_mesh *m);
void hf_relay_greet(const struct hf_mesh *m, const struct contact *guest);
void hf_relay_receive(struct other *from, struct hf_slice payload);

/* serve.c */
void hf_guests_init(struct hf_mesh *m);
struct contact *hf_guest_open(struct hf_mesh *m, struct hf_link *link);
void hf_guest_close(struct hf_mesh *m, struct contact *guest);
void hf_guest_on_ping(struct hf_mesh *m, const struct contact *guest);
/* Closes the links of the guests that have become outdated, or current. */
void hf_guests_check(struct hf_mesh *m);
void hf_guests_stop(struct hf_mesh *m);

#endif
