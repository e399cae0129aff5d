/* internal.h: declarations private to this folder.
 *
 *   capture.c   shard 0: turns what an entry has changed into a change
 *   effects.c   reads and writes each kind of the common state
 *   queue.c     the stored changes, and the head
 *   commands.c  reading, applying and confirming batches; refusals
 *   image.c     the whole common state in place of the log, after a recovery
 *   history.c   the recent events, which an image carries
 *   skipped.c   the older events for shards that the log no longer waits for
 *   absent.c    the shards that cannot use new leases
 *   point.c     `pause` and `resume` of a restore point
 *
 * A change is: u64 index of shard 0's entry, u8 1 if it needs the barrier, (u8 kind, bytes name, bytes value)... Each
 * such effect states what one object now is. An empty value means that it does not exist. */
#ifndef HF_COMMON_INTERNAL_H
#define HF_COMMON_INTERNAL_H

#include "common/common.h"

/* Effects are in the order of their kinds. The numbers are stored; new ones are appended. */
enum common_kind {
    COMMON_SETTING = 1,
    COMMON_SCRIPT_CACHE, /* SCRIPT FLUSH has emptied the cache that EVAL fills. No name and no value */
    COMMON_SCRIPT,       /* a loaded script, a library or a function, with its stored name and text */
    COMMON_USER,         /* bytes text, SCRAM verifiers */
    COMMON_LEASE,        /* named by its id, big-endian. i64 ttl, i64 remaining time, the name of any owner */
    COMMON_SESSION,      /* likewise. i64 ttl, the name of any owner */
    COMMON_TOPIC,        /* likewise. topic/definition.h */
    COMMON_EVENTS,       /* no object and no name: the events of the entry, in order (topic/events.h) */
    COMMON_KINDS
};
#define COMMON_CHANGE_HEAD_BYTES 9u
#define COMMON_ID_BYTES          8u

/* capture.c */
/* A note is one slice: the kind, and the name. */
void common_note(struct hf_buf *notes, enum common_kind kind, struct hf_slice name);
/* Appends a change with the current values of the noted objects. */
void common_put_change(struct hf_store *s, uint64_t index, struct hf_slice notes, struct hf_buf *change);

/* effects.c */
struct hf_slice common_id_name(uint64_t id, uint8_t name[COMMON_ID_BYTES]);
/* Returns COMMON_SCRIPT or COMMON_SCRIPT_CACHE for a change of a stored script, or 0 if only this shard has it. */
enum common_kind common_kind_of_script(struct hf_slice name, struct hf_slice before, struct hf_slice after);
/* Appends the effect with the current value to a change. */
void common_put_effect(struct hf_store *s, enum common_kind kind, struct hf_slice name, struct hf_buf *change);
bool common_is_valid(struct hf_slice change);
struct hf_slice common_events_of(struct hf_slice change);
/* Applies a valid change that follows the one made at `index`. Returns false if there is no room for a lease or a
 * session yet; the change must then be applied again. */
bool common_apply(struct hf_apply_ctx *cx, struct hf_slice change, uint64_t index);
/* Appends a change that has all objects. */
void common_put_state(struct hf_store *s, uint64_t index, struct hf_buf *change);
/* Applies such a change like common_apply, and removes the objects that it lacks. */
bool common_replace_state(struct hf_apply_ctx *cx, struct hf_slice change);
bool common_has_room_for(struct hf_store *s, struct hf_slice setting);
/* Holds all leases and sessions of clients (HF_HELD_MS), or releases and renews them. */
void common_hold_grants(struct hf_store *s, bool holds);
/* Reports whether a change of this setting needs the barrier. */
bool common_is_about_rights(struct hf_slice name);

/* image.c */
void common_read_progress(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void common_reply_image(struct hf_store *s, uint32_t shard, struct hf_reply *out);
int common_plan_replace(struct hf_plan *plan, const struct hf_args *args);
void common_apply_replace(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Outside shard 0: deletes the mark of a recovery if the map has its incarnation. */
void common_check_recovery(struct hf_apply_ctx *cx);

/* history.c */
#define COMMON_HISTORY_KEY                                                                                             \
    hf_slice("Lh", 2) /* in HF_DATABASE_BROKER: the history up to head.trimmed, after an image                         \
                       */
/* Fills an empty buffer with the history of this shard. */
void common_history_read(struct hf_store *s, struct hf_buf *history);
void common_history_add(struct hf_buf *history, uint64_t position, struct hf_slice events);
/* Appends the events of the stored changes after this position. */
void common_history_add_log(struct hf_store *s, uint64_t from, struct hf_buf *history);
/* Appends the history of this shard as the one that the receiver keeps. */
void common_history_add_second(struct hf_store *s, struct hf_buf *history);
void common_history_keep(struct hf_store *s, struct hf_slice history);
bool common_history_is_valid(struct hf_slice history);
/* These take the events after a position from a valid history. */
void common_history_events(struct hf_slice history, uint64_t after, struct hf_buf *out);
void common_history_apply(struct hf_apply_ctx *cx, struct hf_slice history, uint64_t after);

/* skipped.c. The caller stores the head that these functions change. */
void common_set_skipped(struct hf_store *s, struct hf_common_head *head, uint64_t shards);
/* Keeps the events after head->confirmed for the skipped shards. Returns how far it has come towards `position`. */
uint64_t common_keep_skipped(struct hf_store *s, const struct hf_common_head *head, uint64_t position);
/* Like common_history_read, for the image of a skipped shard. */
void common_skipped_history(struct hf_store *s, uint32_t shard, struct hf_buf *history);

/* absent.c */
int common_plan_absent(struct hf_plan *plan, const struct hf_args *args);
void common_apply_absent(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* point.c */
void common_read_point(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
int common_plan_point(struct hf_plan *plan, const struct hf_args *args);
void common_apply_pause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void common_apply_resume(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void common_apply_hold(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void common_apply_release(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Call it with each new value of HF_SETTING_POINT. */
void common_follow_point(struct hf_apply_ctx *cx, struct hf_slice value);
/* Makes a point void if this entry has completed it. */
void common_void_point(struct hf_apply_ctx *cx);

/* queue.c. The caller stores the head that these functions change. */
uint64_t common_next_hash(uint64_t hash, struct hf_slice change);
void common_append(struct hf_store *s, struct hf_common_head *head, struct hf_slice change);
/* Removes old changes up to this position at most, and stores and reports the head. */
void common_finish(struct hf_store *s, struct hf_common_head *head, uint64_t trim_max, struct hf_feed *feed);
/* Deletes what shard 0 keeps about the progress of the others. */
void common_forget_shards(struct hf_store *s);
void common_drop(struct hf_store *s, struct hf_feed *feed);
struct common_stored {
    uint64_t hash, bytes;   /* as in the head at its position */
    struct hf_slice change; /* borrowed until the next call on the store; empty at head->trimmed */
};
/* Returns false unless the position is between head->trimmed and head->position. */
bool common_find(struct hf_store *s, const struct hf_common_head *head, uint64_t position, struct common_stored *out);

#endif
