/* consumer.h: groups of Kafka's consumer protocol, and their members.
 *
 * The group's generation is its epoch, which rises with each change of the members, their subscriptions or their
 * topics. The assignor then computes a target for each member (target.c). Each member moves to its target with its own
 * heartbeats: it first revokes what it must give up, and then receives the partitions that no other member holds. */
#ifndef HF_GROUP_CONSUMER_H
#define HF_GROUP_CONSUMER_H

#include "group/beat.h"
#include "group/parts.h"
#include "group/state.h"

#define GROUP_TYPE_CONSUMER hf_slice_str("consumer")

/* What a member of such a group has in addition to struct group_member. */
struct consumer {
    int32_t epoch;
    int32_t known_epoch;      /* the member has learned of this epoch, but may have missed later ones */
    int32_t commit_epoch;     /* the member has lost no partition since it entered this epoch */
    int32_t subscribed_epoch; /* the first assignment epoch that reflects its subscription */
    int32_t settled_epoch;    /* the last assignment epoch whose whole target it has received */
    bool is_classic;          /* it sends JoinGroup, SyncGroup and Heartbeat */
    bool is_away;             /* HF_BEAT_PAUSE */
    uint8_t assignor;         /* 1 + enum group_assignor; 0 = it has no preference */
    int64_t deadline_ms;      /* it is removed unless it has revoked, joined or synced by then; 0 = none */
    uint64_t seen;            /* the id of the last topic that was compared with its pattern */
    struct group_text rack;
    struct hf_buf assigned, revoking; /* sets of partitions, which no other member can receive */

    /* As loaded. */
    struct hf_buf target, held, stored;
    bool is_counted; /* in n_settled */
};

struct group_timing {
    int32_t session_ms, interval_ms;
};
/* The session timeout and the heartbeat interval of members that are not classic. */
struct group_timing group_timing(const struct group *g);

/* ---- consumer.c ---------------------------------------------------------------------------------- */

/* A member that is not stored yet is empty. */
void consumer_load(const struct group *g, struct hf_slice id, struct consumer *c);
void consumer_free(struct consumer *c);
bool consumer_is_changed(const struct consumer *c);
/* Stores the changes, and does not renew the session. */
void consumer_save(struct group *g, const struct group_member *m, struct consumer *c);

/* Moves a member towards its target, in memory. `owned` is what it reports to have, or NULL if that is unknown. */
void consumer_reconcile(const struct group *g, struct consumer *c, const struct hf_buf *owned);
/* Adds those partitions of the target that no other member holds. Returns true if that is all of them. */
bool consumer_take_free(const struct group *g, struct consumer *c);
/* Reports whether another member holds a partition of the target. */
bool consumer_is_blocked(const struct group *g, const struct consumer *c);

/* These four change the group and `c`, which the caller must save. */
void consumer_admit(struct group *g, struct group_member *m, struct consumer *c);
/* Gives a static member the id of its successor. */
void consumer_replace(struct group *g, struct group_member *m, struct consumer *c, struct hf_slice id);
void consumer_set_classic(struct group *g, struct consumer *c, bool is_classic);
/* Returns true if the member's topics have changed. */
bool consumer_subscribe(struct group *g, struct hf_slice id, struct consumer *c, struct hf_slice subscription,
                        struct hf_slice pattern);
/* Reports whether the group stays within HF_GROUP_BYTES_MAX if the member's subscription and pattern have this size. */
bool consumer_fits(const struct group *g, struct hf_slice id, size_t bytes);
/* Deletes what a member has in addition to a classic one. */
void consumer_forget(struct group *g, struct hf_slice id);

/* The parts of group_try_complete, group_check_deadline and group_find_sender for such a group. */
void consumer_group_settle(struct group *g);
void consumer_group_check_deadline(struct group *g);
enum hf_kafka_error consumer_check_epoch(const struct group *g, struct hf_slice id, int32_t epoch);

/* ---- target.c ------------------------------------------------------------------------------------ */

void target_outdate(struct group *g);
/* Reports whether no topic of the cluster has changed since the targets were computed, so that a heartbeat need not
 * look up each topic of its member. */
bool target_has_current_topics(const struct group *g);
/* Deletes the topics from which the targets were computed. */
void target_forget_topics(struct group *g);
/* Reports whether a topic of this member has been created, has grown or has been deleted since the targets were
 * computed, and the group's epoch does not reflect that yet. */
bool target_misses_topics(const struct group *g, struct hf_slice id, const struct consumer *c);
/* Computes the targets if they are outdated, unless the group must pause. Loaded members are invalid afterwards. */
void target_update(struct group *g);
/* Saves a member that has sent a request, updates the targets, and reconciles the member. It must be saved again. */
void target_approach(struct group *g, struct group_member *m, struct consumer *c, const struct hf_buf *owned);

/* ---- migrate.c ----------------------------------------------------------------------------------- */

/* Returns NULL, or the reason why a classic group cannot change to the consumer protocol. */
const char *migrate_obstacle(const struct group *g);
void migrate_up(struct group *g);
/* Makes a group with only classic members a classic group, if all of them have the same generation. */
bool migrate_down(struct group *g);

/* The requests of classic members. `protocols` is in the form of GROUP_PROTOCOLS. */
enum hf_kafka_error migrate_check_join(const struct group *g, const struct group_member *m, bool is_replacing,
                                       struct hf_slice protocols);
void migrate_join(struct group *g, struct group_member *m, bool is_replacing, struct hf_slice protocols);
/* Returns the generation and the protocol of the member's JoinGroup response. */
int32_t migrate_generation(const struct group *g, struct hf_slice id, struct group_text *protocol);
enum hf_kafka_error migrate_sync(struct group *g, struct group_member *m, int32_t generation);
enum hf_kafka_error migrate_heartbeat(const struct group *g, struct hf_slice id, int32_t generation);

/* ---- beat.c -------------------------------------------------------------------------------------- */

#define GROUP_SHAPE_BEAT "sssiiissssssl(si)"

void group_apply_beat(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void group_read_examine(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void group_read_reader(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

#endif
