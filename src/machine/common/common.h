/* common.h: the common log, by which the other shards copy the common state of shard 0: the map, cluster settings,
 * users, functions, loaded scripts, leases, sessions and the definitions of topics. For the thread that has the store.
 *
 * While the cluster is sharded, shard 0 appends a change for each entry that has altered the common state. Changes are
 * numbered from 1, and a shard's position is the number of the last one that it has. A change may also have events
 * (topic/events.h), which a shard applies after its values. */
#ifndef HF_COMMON_COMMON_H
#define HF_COMMON_COMMON_H

#include "command/command.h"
#include "command/common_head.h"
#include "command/ops.h"
#include "command/point.h"
#include "map/recovery.h"
#include "store/watch.h"

#define HF_COMMON_KEPT_BYTES  (UINT64_C(64) << 20) /* every shard keeps at least this much of the log */
#define HF_COMMON_BATCH_BYTES (1u << 20)           /* a longer change is sent alone */
/* With several shards, clients have this many sessions at most. The remainder is for the nodes of each shard. */
#define HF_COMMON_SESSIONS_MAX (HF_SESSIONS_MAX - 4096u)

/* ---- commands of nodes --------------------------------------------------------------------------- */

enum {
    /* A batch: u32 shard, u64 position before it, u64 running hash at that position, (bytes change)... */
    HF_OP_COMMON = HF_OP_FIRST_COMMON,
    HF_OP_COMMON_RIGHTS,  /* the same, if a change concerns the map, users or CLIENT PAUSE (R47) */
    HF_OP_COMMON_CONFIRM, /* u64 position that every shard has */
    HF_OP_POINT_PAUSE,    /* u64 id, u64 number of shards */
    HF_OP_POINT_RESUME,   /* likewise */
    /* An image: u32 shard, u64 position, u64 running hash, u32 generation of shard 0, bytes change with all objects,
     * bytes history (history.c) */
    HF_OP_COMMON_REPLACE,
    HF_OP_POINT_HOLD,    /* u64 id, u64 number of shards, u64 milliseconds */
    HF_OP_POINT_RELEASE, /* u64 id, u64 number of shards, u64 1 = keep the point */
    HF_OP_COMMON_SKIP,   /* u64 position, u64 bits of the shards that may lack it */
    HF_OP_COMMON_ABSENT, /* u64 bits of shards (absent.h) */
};
/* Both take a batch. They apply the changes that the shard lacks, or none after a gap, and return its position. */
#define HF_COMMAND_COMMON         "_common"
#define HF_COMMAND_COMMON_RIGHTS  "_common-rights"
#define HF_COMMAND_COMMON_CONFIRM "_common-confirm" /* position */
/* `_common-skip position shards`: confirms a position, or a part of the way there, without these shards. */
#define HF_COMMAND_COMMON_SKIP "_common-skip"
/* READ, in any shard: `_common-read shard position` returns an array with the command and the batch that continue the
 * log of that shard after this position, and the position at the end of the batch. */
#define HF_COMMAND_COMMON_READ "_common-read"
#define HF_COMMAND_COMMON_HEAD "_common-head" /* READ: returns a string for hf_common_head_decode */
/* READ, in any shard: `_common-image shard` returns such an array with an image, for HF_COMMAND_COMMON_REPLACE. */
#define HF_COMMAND_COMMON_IMAGE    "_common-image"
#define HF_COMMAND_COMMON_REPLACE  "_common-replace"  /* image. Returns the shard's position */
#define HF_COMMAND_COMMON_PROGRESS "_common-progress" /* READ, with any argument: for hf_common_progress_decode */
extern const struct hf_command hf_commands_common_internal[];

/* ---- the position -------------------------------------------------------------------------------- */

/* Returns a hash of the common state and the position, and sets *position. Between entries, it is equal in all shards
 * that have the same position. It visits the whole common state. */
uint64_t hf_common_digest(struct hf_store *s, uint64_t *position);

bool hf_common_is_setting(struct hf_slice name);

struct hf_point hf_common_point(struct hf_store *s);
/* Returns the number of shards, or 0 without a map and during a split or its cleanup. */
uint32_t hf_common_settled_shards(struct hf_store *s);
/* Likewise, but only the cleanup of this shard counts, because a partial backup may omit the others. */
uint32_t hf_common_shards_if_clean(struct hf_store *s);

/* ---- recoveries (map/recovery.h) ----------------------------------------------------------------- */

/* How far a shard has followed shard 0. */
struct hf_common_progress {
    uint32_t generation; /* of shard 0 in its map */
    uint64_t position;
    uint32_t n_shards, n_listed;
};
bool hf_common_progress_decode(struct hf_slice bytes, struct hf_common_progress *out);
static inline bool hf_common_is_ahead(const struct hf_common_progress *a, const struct hf_common_progress *b)
{
    return a->generation != b->generation ? a->generation > b->generation : a->position > b->position;
}

/* Within an entry: stores the mark, with the next generation. Returns false if the state has too many settings. */
bool hf_common_begin_recovery(struct hf_store *s, const uint8_t incarnation[16], uint32_t n_shards);
/* Within an entry that has changed the common state outside its log: makes sure that an image follows (R481). */
void hf_common_detach(struct hf_store *s);
/* In a recovered shard 0: takes what it lacks from the image of the most advanced shard, which is empty if there is no
 * other shard. Returns false after writing an error. It may be repeated. */
bool hf_common_adopt(struct hf_apply_ctx *cx, struct hf_slice bytes, struct hf_reply *out);
/* Appends the recent events of the shard whose image that was. */
void hf_common_image_events(struct hf_slice bytes, struct hf_buf *out);
/* After that: deletes the mark, and gives all leases and sessions their whole time to live. */
void hf_common_end_recovery(struct hf_apply_ctx *cx);

/* ---- applying an entry --------------------------------------------------------------------------- */

/* Collects the names of what an entry changes. All fields but is_sharded are private. */
struct hf_common_capture {
    bool is_sharded; /* at the beginning of the entry */
    bool revokes;    /* it has changed an existing user, or ended a realm */
    struct hf_store_watch watch;
    struct hf_buf notes, renewals, events;
};
/* Call before hf_store_begin, which may end leases and sessions. */
void hf_common_begin_entry(struct hf_common_capture *c, struct hf_store *s);
/* Call before hf_store_end, also if the entry has failed. In shard 0, it appends the entry's change. */
void hf_common_end_entry(struct hf_common_capture *c, struct hf_store *s, bool are_settings_changed,
                         struct hf_feed *feed);

/* Converts the state of a parent into that of its child with this id. The entry must not advance log time. */
void hf_common_become_child(struct hf_apply_ctx *cx, uint32_t shard);

/* The functions below return true after writing an error and setting cx->is_refused. */

/* hf_common_refuses for any outermost command. Those that can be nested must call that function. */
bool hf_common_refuses_command(struct hf_apply_ctx *cx, const struct hf_command *row, struct hf_slice payload,
                               struct hf_reply *out);
/* For a lease or session that is absent or deferred: refuses the command if this shard may not have received it yet. */
bool hf_common_awaits(struct hf_apply_ctx *cx, uint64_t id, struct hf_reply *out);

/* The name of the HF_FEED_BROKER record for emptying the cache of scripts. */
#define HF_FEED_NAME_SCRIPTS hf_slice("S", 1)

#endif
