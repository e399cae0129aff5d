/* step.h: the steps by which shard 0 changes the map, and the deletions of a cleanup. Any thread.
 *
 * The numbers and payloads of the ops are permanent. In the notation of command/ops.h:
 *
 *   step    u32 shard, u64 number, bytes text, bytes entry
 *   entry   16 bytes incarnation, u32 level, u8 is cleaning, node*
 *   node    bytes name, u64 id, u64 store id, u8 votes, bytes machine, bytes zone, bytes address */
#ifndef HF_PLACEMENT_STEP_H
#define HF_PLACEMENT_STEP_H

#include "command/command.h"
#include "command/ops.h"
#include "map/map.h"

/* All but DROP have a step as their payload. The comments name the fields that they use. */
enum hf_placement_op {
    /* shard; the last node of the entry is the new one. Without a map, the rest of the entry becomes shard 0 */
    HF_OP_SHARD_ASSIGN = HF_OP_FIRST_PLACEMENT,
    HF_OP_SHARD_UNASSIGN, /* text: the node */
    HF_OP_SHARD_SPLIT,    /* shard: the parent; text: the slots; entry: the child. Returns the child's id */
    HF_OP_SHARD_FINISH,   /* the child's incarnation in the entry. Returns 1 if it has its slots, and otherwise 0 */
    HF_OP_SHARD_CANCEL,   /* likewise */
    HF_OP_SHARD_REPORT,   /* shard; number: hf_report_base; entry. Returns 0 if the base is outdated, and otherwise 1 */
    HF_OP_SHARD_PREFER,   /* shard; text: the node, or empty */
    HF_OP_SHARD_PIN,      /* shard; text: the machines, separated by commas */
    HF_OP_SHARD_STAGE,  /* shard; number: the voters; text: the nodes, likewise. Without a map, the entry is shard 0 */
    HF_OP_SHARD_LOCK,   /* text: the owner; number: the time to live in milliseconds */
    HF_OP_SHARD_UNLOCK, /* text: the owner. An expired lock is deleted for any text */
    HF_OP_SHARD_DROP,   /* (u8 database or enum hf_drop_kind, bytes name)... */
    /* shard; number: its generation; entry; text: for shard 0, the argument of hf_common_adopt. Returns 1 */
    HF_OP_SHARD_RECOVER,
    /* text: the name of an enum hf_untagged. Without a map, the entry is shard 0 */
    HF_OP_SHARD_UNTAGGED = HF_OP_FIRST_PLACEMENT + 17,
    HF_OP_SHARD_SPARE = HF_OP_FIRST_PLACEMENT + 14, /* text: a machine; number: 1 if it is a spare, or 0 */
    /* Like ASSIGN, and the text is that of hf_recruit_put. Without a text, it forgets the shard's recruit if that has
     * `number` as its store id */
    HF_OP_SHARD_RECRUIT,
};

struct hf_map_step {
    uint32_t shard;
    uint64_t number;
    struct hf_slice text;
    struct hf_map_shard entry;
};
/* The internal row of each of these ops takes the payload as its only argument. */
void hf_map_step_put(struct hf_buf *out, const struct hf_map_step *step);

void hf_map_step_put_node(struct hf_buf *out, const struct hf_map_node *node);
/* These set in->failed if a text is too long, or has a space or a control character. */
void hf_map_step_read_node(struct hf_reader *in, struct hf_map_node *out);
void hf_map_step_read_text(struct hf_reader *in, char *out, size_t size);

/* Returns a setting from a list like that of hf_state_settings, or an empty slice. */
struct hf_slice hf_settings_find(struct hf_slice settings, const char *name);

/* ---- checks, which apply repeats. Each returns false with the error in `err`. m may be NULL ------- */

#define HF_ERR_SLOTS "ERR slots must be numbers or ranges from 0 to 16383, such as 100,8192-16383"

bool hf_map_step_check_shard(const struct hf_map *m, uint32_t shard, struct hf_reply *err);
/* Checks everything about a split but its nodes, and parses its slots. */
bool hf_map_step_check_split(const struct hf_map *m, uint32_t parent, struct hf_slice text, struct hf_slots *slots,
                             struct hf_reply *err);

/* ---- reports ------------------------------------------------------------------------------------- */

/* A checksum of what the map has about a shard. A report replaces only the entry that its sender has seen (R212).
 * `cleanup` is the value of HF_SETTING_CLEANUP. */
uint64_t hf_report_base(const struct hf_map_shard *entry, struct hf_slice cleanup);
/* Returns whether this report changes the entry. */
bool hf_report_differs(const struct hf_map_shard *entry, const struct hf_map_shard *report);

/* ---- the cleanup --------------------------------------------------------------------------------- */

/* The value of HF_SETTING_CLEANUP. Zeroed, there is none. */
struct hf_cleanup {
    uint32_t n_slots; /* of both sides; 0 = the split was canceled, so there is nothing to delete */
    uint32_t parent;
    uint32_t n_leaving;
    uint64_t leaving[HF_SHARD_NODES_MAX]; /* the store ids of the learners that the parent must remove */
};
struct hf_cleanup hf_cleanup_parse(struct hf_slice value);
bool hf_cleanup_removes(const struct hf_cleanup *c, uint32_t shard, uint64_t store_id);

enum hf_drop_kind {
    HF_DROP_BROKER = HF_DATABASE_BROKER,
    HF_DROP_SQL,
    HF_DROP_PARTITION,
    HF_DROP_SETTING,
    HF_DROP_REALM, /* named by its id as u64. Feature level 7 */
    HF_DROP_END
};

/* A search for the data that does not belong to the shard. Zeroed, it is at the start. */
struct hf_drop_search {
    unsigned kind; /* a database, or enum hf_drop_kind */
    uint64_t cursor;
    struct hf_buf name; /* the next SQL database */
};
/* On the thread that has the store: does a bounded part of the search, and appends the payload of HF_OP_SHARD_DROP. */
void hf_drop_search_some(struct hf_drop_search *search, struct hf_store *s, struct hf_buf *out);

/* ---- the lock of HF.SHARD LOCK ------------------------------------------------------------------- */

#define HF_SETTING_SHARD_LOCK    "rebalance.lock" /* its end in log time, a space, and the owner */
#define HF_SHARD_OWNER_BYTES_MAX 256u
#define HF_SHARD_LOCK_TTL_MS_MAX 3600000
/* Returns the end, or 0 if the value is empty. */
int64_t hf_shard_lock_parse(struct hf_slice value, struct hf_slice *owner);

/* ---- surveys ------------------------------------------------------------------------------------- */

/* An internal READ with one argument, which shard/split interprets and whose reply it extends. The reply of the state
 * is a string of u64 applied index, u64 keys, u64 SQL databases, u64 position in the common log, i64 log time, and
 * bytes configuration. */
#define HF_COMMAND_SURVEY "_shard-survey"

#endif
