/* tier.h: the part of the state that concerns the tier, an object store for closed segments. shard/tier does the
 * transfers. A segment advances through the places of records/records.h by these internal WRITE commands, which reply
 * OK, and do nothing for a segment that is not as they describe it:
 *
 *   _tier-announce owner has-tier                          who runs the cluster, and whether its leader has a tier
 *   _tier-name (segment object)*                           to UPLOADING; a previous object is abandoned
 *   _tier-uploaded (segment object length)*                to UPLOADED
 *   _tier-release (segment object topic-id revision)*      to REMOTE, unless the topic's settings have changed
 *   _tier-forget (since_ms object)*                        these abandoned objects were deleted
 *
 * The owner is the incarnation of the cluster in hex, and the name of an object begins with the owner that wrote it. A
 * cluster that was restored or recovered has a new incarnation. It reads the objects of other owners, but neither
 * deletes them nor gives up a file for them until HF.TIER ADOPT, because their owner may still be running.
 *
 * Each shard is an owner. A child inherits the owners of its parent, and its adoption, but has only the objects of its
 * own partitions. */
#ifndef HF_TOPIC_TIER_H
#define HF_TOPIC_TIER_H

#include "command/command.h"
#include "map/map.h"
#include "records/remote.h"

extern const struct hf_command hf_tier_commands[], hf_tier_internal_commands[];

#define HF_TIER_OWNER_BYTES  33u /* including the terminator */
#define HF_TIER_UPLOADS_MAX  8u  /* in one plan */
#define HF_TIER_RELEASES_MAX 64u

/* Converts the state of a parent, whose split is pending, into that of the child. */
void hf_tier_become_child(struct hf_apply_ctx *cx);

/* The functions below only read. They select HF_DATABASE_BROKER themselves and restore the selection. */

/* What the last leader has announced. All zero in a cluster that never had a tier. */
struct hf_tier_state {
    char owner[HF_TIER_OWNER_BYTES];
    bool has_tier;
    bool has_adopted; /* a new owner clears it, and the ancestors */
    /* The owners from which the shard has split off, without separators. */
    char ancestors[(HF_TIER_OWNER_BYTES - 1) * HF_SHARDS_MAX + 1];
};
struct hf_tier_state hf_tier_state(struct hf_store *s);
/* Whether the shard with this incarnation, or an ancestor, has named the object. */
bool hf_tier_has_written(const struct hf_tier_state *state, const char *owner, const char *object);
/* Whether the cluster with this incarnation may rely on the object, and delete it. */
bool hf_tier_owns(const struct hf_tier_state *state, const char *owner, const char *object);
/* Appends the fields of HF.TIER KEYS that the state determines, as a map. */
void hf_tier_reply_keys(struct hf_store *s, struct hf_reply *out);

struct hf_tier_segment {
    uint64_t realm, topic, revision;
    uint32_t partition;
    struct hf_segment segment;
};

/* The work that one step of an agenda has found. The segments of a partition are in order. */
struct hf_tier_plan {
    char owner[HF_TIER_OWNER_BYTES];
    struct hf_tier_state state;
    uint32_t uploads_max; /* from 1 to HF_TIER_UPLOADS_MAX */
    /* Results. */
    struct hf_tier_segment uploads[HF_TIER_UPLOADS_MAX], releases[HF_TIER_RELEASES_MAX];
    uint32_t n_uploads, n_releases;
};
/* A visit (visit.h) that adds to the plan, and ends the step when that is full. */
struct hf_visit;
void hf_tier_visit(struct hf_visit *v, struct hf_tier_plan *plan);

#endif
