/* state.h: groups and their members in the broker's database. Each key is two letters and, for most, a group's name:
 *
 *   gr NAME      string       struct group
 *   gt           sorted set   all groups, by the log time of their next _group-tick
 *   gc           sorted set   the groups that have had members, by the log index of their last change
 *   gs           hash         group name -> its own settings (settings.c)
 *   mm NAME      hash         member id -> struct group_member
 *   mx NAME      hash         enum group_extra and a name -> its value
 *   mn           string       u32: the members of all groups
 *   co NAME      hash         partition -> committed offset (offsets.c)
 *   cp ID NAME   hash         partition -> pending offset of the producer with this u64 id
 *   cn NAME      hash         partition -> u32: the number of its pending offsets */
#ifndef HF_GROUP_STATE_H
#define HF_GROUP_STATE_H

#include "command/args.h"
#include "group/group.h"
#include "map/ownership.h"
#include "store/items.h"

#define GROUP_KEY_TICKS    hf_slice_str("gt")
#define GROUP_KEY_CHANGES  hf_slice_str("gc")
#define GROUP_KEY_SETTINGS hf_slice_str("gs")

/* A group is checked at most this often for offsets that have expired or whose topic is gone. */
#define GROUP_SWEEP_MS 3600000

struct group_text {
    uint32_t len;
    uint8_t bytes[HF_GROUP_NAME_MAX + 16];
};
static inline struct hf_slice group_text(const struct group_text *t)
{
    return hf_slice(t->bytes, t->len);
}
/* Copies at most HF_GROUP_NAME_MAX bytes. */
void group_text_set(struct group_text *t, struct hf_slice s);

enum group_state {
    GROUP_EMPTY = 0,
    GROUP_PREPARING = 1,  /* waits for the members to join */
    GROUP_COMPLETING = 2, /* waits for the leader's assignment */
    GROUP_STABLE = 3,
};

struct group {
    enum group_state state;
    int32_t generation;
    uint32_t n_members;   /* without those that are only invited */
    uint32_t n_joined;    /* PREPARING: members that wait for the next generation */
    uint64_t bytes;       /* of the members' protocols and subscriptions */
    uint64_t released;    /* the revision at which waiting members last received their responses */
    int64_t rebalance_ms; /* the longest rebalance timeout of a member */
    int64_t deadline_ms;  /* of PREPARING and COMPLETING */
    int64_t gather_ms;    /* the first rebalance waits for more members until then; 0 = it does not */
    int64_t active_ms;    /* EMPTY: the last commit or departure */
    int64_t retention_ms; /* the longest that a commit has requested */
    int64_t sweep_ms;     /* the next check of the offsets */
    struct group_text type, protocol, leader;

    /* A group of the consumer protocol (consumer.h) is EMPTY or STABLE, and its protocol is the assignor. Its
     * deadline_ms is 0, or not later than that of any member. */
    bool is_consumer;
    int32_t assignment_epoch; /* the generation for which the targets were computed */
    uint32_t n_modern;        /* members that are not classic */
    uint32_t n_settled;       /* members that have received their whole target */
    int64_t assign_ms;        /* the targets are not computed again before this time */

    /* Not stored. */
    struct hf_store *store;
    struct hf_apply_ctx *cx; /* NULL in a read */
    struct hf_slice name;
    unsigned outer_database;
    int64_t tail_bytes; /* for hf_broker_realm_refuses */
    bool exists;
    bool is_changed;               /* group_close stores it */
    bool has_news;                 /* group_close wakes the requests that wait for it, and the leader's duty */
    bool has_activity;             /* group_close lists it in GROUP_KEY_CHANGES */
    bool has_commit, has_deletion; /* of an offset, or the latter of the group; group_close reports them */
};

struct group_member {
    struct group_text id, instance, client, host;
    bool is_invited; /* it has received an id, but has not joined with it */
    int32_t joined;  /* the last generation for which it has joined */
    int32_t synced;  /* the last generation whose assignment it has requested */
    int32_t session_ms, rebalance_ms;
    uint64_t stamp; /* the revision of its last request in the log */
};

/* Kafka's clients decode names as UTF-8, and some fail on a whole response if one is invalid. */
bool group_text_is_valid(struct hf_slice text);
bool group_name_is_valid(struct hf_slice name);
/* Returns the longest prefix that is valid UTF-8 and has at most bytes_max. */
struct hf_slice group_text_prefix(struct hf_slice text, size_t bytes_max);
/* Makes a random member id. */
void group_make_id(struct hf_apply_ctx *cx, struct hf_slice prefix, struct group_text *id);
/* Select the broker's database and load the group, if it exists. The name is borrowed until group_close. */
void group_open(struct group *g, struct hf_apply_ctx *cx, struct hf_slice name);
void group_open_to_read(struct group *g, struct hf_store *store, struct hf_slice name);
void group_close(struct group *g);
enum hf_ownership group_ownership(struct hf_store *store, struct hf_slice name);
/* Does nothing if the group exists. */
enum hf_kafka_error group_create(struct group *g);
/* Reports whether the group and its tenant have room for a member's protocols or subscription of another size. */
bool group_may_replace(const struct group *g, size_t old_bytes, size_t bytes);
/* Deletes a group with its offsets, unless it has members or pending offsets. */
enum hf_kafka_error group_delete(struct group *g);
/* Builds the key of this kind in `key`. */
struct hf_slice group_key(const struct group *g, const char *kind, struct group_text *key);
int64_t group_next_tick_ms(const struct group *g);
const char *group_state_name(const struct group *g);
/* Generations and epochs wrap, so they have no order. */
static inline int32_t group_epoch_after(int32_t epoch)
{
    return epoch == INT32_MAX ? 1 : epoch + 1;
}
static inline bool group_epoch_is_within(int32_t epoch, int32_t first, int32_t last)
{
    return first <= last ? epoch >= first && epoch <= last : epoch >= first || (epoch > 0 && epoch <= last);
}
static inline int32_t group_next_generation(const struct group *g)
{
    return group_epoch_after(g->generation);
}

/* Members, including invited ones. */
bool group_member_get(const struct group *g, struct hf_slice id, struct group_member *m);
/* Stores a member, with the current revision as its stamp. */
void group_member_put(struct group *g, struct group_member *m);
void group_member_del(struct group *g, struct hf_slice id);
bool group_has_room(const struct group *g);
/* Call it before deleting the row with all members. */
void group_uncount_members(const struct group *g);

/* Iterates over the members that existed at its start. The group may be changed meanwhile. */
struct group_members {
    struct hf_buf ids;
    size_t at;
    bool is_started, wants_invited;
    struct group_member m;
};
/* Zero `it` first. Returns false at the end, and has then released it. */
bool group_members_next(const struct group *g, struct group_members *it);

enum group_extra {
    GROUP_PROTOCOLS = 'd',  /* member id -> (bytes protocol, bytes metadata)... */
    GROUP_ASSIGNMENT = 'a', /* member id -> its assignment */
    GROUP_HOLDER = 'i',     /* instance id -> member id */
    GROUP_SUPPORT = 'p',    /* protocol -> u32: the number of members that have it */
    /* Only in groups of the consumer protocol. */
    GROUP_CONSUMER = 'c',     /* member id -> struct consumer */
    GROUP_TARGET = 't',       /* member id -> a set of partitions (parts.h) */
    GROUP_SUBSCRIPTION = 's', /* member id -> its topics (subscription.h) */
    GROUP_PATTERN = 'r',      /* member id -> its pattern */
    GROUP_HELD = 'h',         /* u64 topic id -> a bit for each partition that a member holds */
    GROUP_TOPICS = 'T',       /* "" -> the topics from which the targets were computed */
    GROUP_VERSION = 'V',      /* "" -> struct hf_topics_version at that time */
};
/* The result is empty if it is absent, and borrowed until the next call on the store. */
struct hf_slice group_extra_get(const struct group *g, enum group_extra kind, struct hf_slice name);
/* An empty value deletes. */
void group_extra_put(struct group *g, enum group_extra kind, struct hf_slice name, struct hf_slice value);

/* An hf_store_item_cb that appends the name to a buffer with hf_buf_put_slice. */
bool group_collect_name(void *data, const struct hf_item *item);
/* Returns the names of this shard's groups in byte order. They point into `names`; the caller frees both. */
struct hf_slice *group_all_names(struct hf_store *store, struct hf_buf *names, size_t *n);
/* Returns a sorted array of the slices in a buffer filled by hf_buf_put_slice. */
struct hf_slice *group_sorted(const struct hf_buf *slices, size_t *n);

#endif
