/* handlers.h: the handlers of the internal commands (group.h), and what they share with HF.GROUP. */
#ifndef HF_GROUP_HANDLERS_H
#define HF_GROUP_HANDLERS_H

#include "group/state.h"

typedef void group_apply_fn(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
typedef void group_read_fn(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* ---- rows.c -------------------------------------------------------------------------------------- */

/* Reports whether the rest of a payload has this shape; otherwise marks it as malformed. In a shape, s is bytes, i and
 * l are an i64 in the range of 32 and 64 bits, and the letters in parentheses repeat, after a u32 count. */
bool group_payload_is(struct hf_reader *in, const char *shape);
/* The same for the words of a READ after its name; otherwise replies with an error. */
bool group_words_are(const struct hf_args *args, const char *shape, struct hf_reply *out);
/* Returns a word that has been checked. */
int64_t group_word_int(const struct hf_args *args, uint32_t i);
struct hf_group_sender group_sender_of_payload(struct hf_reader *in);
struct hf_group_sender group_sender_of_words(const struct hf_args *args);

#define GROUP_SHAPE_JOIN   "ssssssiii(ss)"
#define GROUP_SHAPE_SENDER "sssi"
#define GROUP_SHAPE_SYNC   GROUP_SHAPE_SENDER "ss(ss)"
#define GROUP_SHAPE_LEAVE  "s(ss)"
#define GROUP_SHAPE_COMMIT GROUP_SHAPE_SENDER "l(silis)"
#define GROUP_SHAPE_DELETE "(s)"
#define GROUP_SHAPE_TICK   "l(s)"
#define GROUP_SHAPE_EXPEL  "si(sl)"

#define GROUP_SHAPE_DELETE_OFFSETS "s(si)"
#define GROUP_SHAPE_ALTER          "i(sii)"

/* ---- membership.c -------------------------------------------------------------------------------- */

group_apply_fn group_apply_join, group_apply_sync, group_apply_leave;
group_read_fn group_read_joined, group_read_synced, group_read_heartbeat;

/* ---- offsets.c ----------------------------------------------------------------------------------- */

group_apply_fn group_apply_commit;
group_read_fn group_read_offsets;

struct group_commit {
    struct hf_group_offset at; /* the metadata is borrowed until the next call on the store */
    uint64_t topic_id;
    uint64_t revision;
    int64_t time_ms; /* log time */
};
/* Returns false if no offset is committed, or it belongs to a topic that was deleted. */
bool group_offset_get(const struct group *g, struct hf_slice topic, int64_t partition, struct group_commit *out);
/* Creates the group if necessary. */
enum hf_kafka_error group_offset_put(struct group *g, const struct hf_group_offset *offset);
/* Deleting an offset that is not committed is no error. An offset that is pending in a transaction stays. */
enum hf_kafka_error group_offset_delete(struct group *g, struct hf_slice topic, int64_t partition, bool is_subscribed);
/* Includes those of deleted topics that have not been pruned yet. */
uint64_t group_offsets_count(const struct group *g);
/* Calls cb for the offsets of existing topics, by topic and partition, until it returns false. cb may call the store,
 * which does not invalidate the commit. */
void group_offsets_visit(const struct group *g, bool (*cb)(void *data, const struct group_commit *commit), void *data);
/* Deletes the offsets of this topic, which may be empty, and some of deleted topics. Returns the number of the former.
 * *is_done is false if some of the latter may remain. */
uint32_t group_offsets_prune(struct group *g, struct hf_slice topic, bool *is_done);
/* Whether no offset belongs to a deleted topic. */
bool group_offsets_are_current(const struct group *g);
/* Returns the number of offsets after a committed one that are still in the partition. */
int64_t group_lag_of(const struct group *g, const struct group_commit *commit, int64_t *end);

/* ---- owner.c ------------------------------------------------------------------------------------- */

/* Returns NULL if a member may commit this offset with HF.GROUP COMMIT, and otherwise the reason. Its generation is -1
 * if the client does not know it. */
const char *group_commit_obstacle(const struct group *g, const struct hf_group_sender *sender,
                                  const struct hf_group_offset *offset);
/* Calls cb, which must not use the store, for each topic to which each member subscribes. Returns false if the metadata
 * of a member cannot be read. */
bool group_subscriptions_visit(const struct group *g, void (*cb)(void *data, struct hf_slice topic, bool is_denied),
                               void *data);

/* ---- lags.c -------------------------------------------------------------------------------------- */

struct hf_caller;
/* Like group_offsets_visit. From HF_LEVEL_WHOLE_LAGS, it also visits the partitions without a commit, with the offset
 * -1, in the topics in which the group has an offset or a subscription. A member can subscribe to any name, so the
 * caller must be allowed to read such a topic, unless it is NULL. */
void group_partitions_visit(const struct group *g, struct hf_caller *caller,
                            bool (*cb)(void *data, const struct group_commit *commit), void *data);
/* Like group_lag_of, and its sum over those partitions, but return -1 if they would need a partition that this shard
 * does not serve. */
int64_t group_served_lag_of(const struct group *g, const struct group_commit *commit, int64_t *end);
int64_t group_served_lag(const struct group *g, struct hf_caller *caller);
group_read_fn group_read_commits;

/* ---- client.c ------------------------------------------------------------------------------------ */

/* `_group-reset` has the arguments of HF.GROUP RESET, with the bounds (ops.h) in place of RESET. */
int group_plan_reset_within(struct hf_plan *plan, const struct hf_args *args);
group_apply_fn group_apply_reset_within;
void group_visit_commit(const struct hf_args *args, const struct hf_inside *inside);
int32_t group_slot_of_subcommand(const struct hf_args *args);

/* ---- offset_delete.c ----------------------------------------------------------------------------- */

group_apply_fn group_apply_delete_offsets;

/* ---- admin.c ------------------------------------------------------------------------------------- */

group_apply_fn group_apply_delete;
group_read_fn group_read_describe, group_read_consumers, group_read_list;

/* ---- settings.c ---------------------------------------------------------------------------------- */

group_apply_fn group_apply_alter;
group_read_fn group_read_settings;

/* ---- timeouts.c ---------------------------------------------------------------------------------- */

group_apply_fn group_apply_tick, group_apply_expel;
group_read_fn group_read_sessions;

#endif
