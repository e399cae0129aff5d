/* realms.h: relays the feed of a tenant's realm from the shard that owns it. The feed continues across failovers and
 * splits, or else a gap is reported (R607, R608). While this node's shard is the owner, nothing is relayed, and the
 * caller reads the node's own feed. Loop thread only. */
#ifndef HF_MESH_REALMS_H
#define HF_MESH_REALMS_H

#include "base/table.h"
#include "command/feed.h"
#include "mesh/mesh.h"

/* A client's reply waits for the owner at most this long. */
#define HF_REALM_HOLD_MS 3000u
/* The most history of one realm that its owner sends to another node. */
#define HF_REALM_PAST_BYTES (1u << 20)

struct hf_realm_feed;

/* The callbacks may change what is wanted, but must not open or close a feed. */
struct hf_realm_feed_events {
    /* A key change or a message, with its index in the owner's log. */
    void (*on_record)(struct hf_realm_feed *f, const struct hf_feed_record *r);
    /* The reply to hf_realm_feed_ask_past: on_past_record follows for each earlier key change after this index. */
    void (*on_past)(struct hf_realm_feed *f, uint64_t after);
    void (*on_past_record)(struct hf_realm_feed *f, const struct hf_feed_record *r);
    /* Ends a batch of such calls for any number of feeds, of which f is one. A batch has whole entries. */
    void (*on_end)(struct hf_realm_feed *f);
    /* A request is confirmed, or is_served has changed. This precedes the records from after that change. */
    void (*on_status)(struct hf_realm_feed *f);
    /* `shard` has changed. */
    void (*on_moved)(struct hf_realm_feed *f);
    void (*on_gap)(struct hf_realm_feed *f);
};

/* The caller embeds it, and may read the members up to `wants`. */
struct hf_realm_feed {
    struct hf_table_link link;
    uint64_t realm;
    uint32_t shard; /* the owner, by the newest map */
    bool is_served; /* false during a split: the indexes may have another meaning in the next owner's log */
    unsigned wants; /* HF_FEED_KEYS and HF_FEED_MESSAGES */
    struct hf_mesh *m;
    const struct hf_realm_feed_events *events;
    struct hf_list_node in_owner;
    uint64_t raised, raised_ms; /* the unconfirmed request, or 0; the time of the first such request */
    bool wants_past, has_missed;
    uint8_t heir[16]; /* the incarnation of a child, up to whose fork the feed has arrived */
};

/* Different realms have different hashes. */
static inline uint64_t hf_realm_feed_hash(uint64_t realm)
{
    return realm ^ (realm >> 14);
}

/* Appends a realm's key changes in this shard, up to the entry `until`, to the feed. It takes the newest ones from at
 * most bytes_max of history, and none up to `after`. Returns the index after which they are complete. */
typedef uint64_t hf_realm_past(void *data, uint64_t realm, uint64_t after, uint64_t until, size_t bytes_max,
                               struct hf_feed *to);
/* Sets the source of the replies to hf_realm_feed_ask_past of other nodes. NULL = none. */
void hf_mesh_set_past(struct hf_mesh *m, hf_realm_past *past, void *data);

/* A realm has at most one feed. All must be closed before the mesh is stopped. */
void hf_realm_feed_open(struct hf_mesh *m, struct hf_realm_feed *f, uint64_t realm,
                        const struct hf_realm_feed_events *events);
void hf_realm_feed_close(struct hf_realm_feed *f);
void hf_realm_feed_want(struct hf_realm_feed *f, unsigned wants);
/* Requests the key changes that another shard still has. They precede the replies to later commands on the link. */
void hf_realm_feed_ask_past(struct hf_realm_feed *f);
/* Reports whether the owner has yet to confirm what is wanted. After HF_REALM_HOLD_MS it returns false, and the
 * confirmation will report a gap. */
bool hf_realm_feed_is_awaited(struct hf_realm_feed *f);
/* Returns the index up to which the feed of another shard has arrived, or 0. If that shard has release 0.5.0, it
 * will next discard the changes up to *middle. */
uint64_t hf_realm_feed_position(const struct hf_realm_feed *f, uint64_t *middle);

#endif
