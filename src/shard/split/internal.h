/* internal.h: the splitter's state, private to this folder.
 *
 *   split.c    opening, closing and events; commands for any shard
 *   survey.c   on a leader: describes its shard, and asks the members for that
 *   member.c   on every member: replies to those questions
 *   request.c  HF.SHARD: collects surveys, checks a step, and submits it
 *   list.c     the reply of HF.SHARD LIST
 *   duty.c     on a leader: reports, `finish`, `cancel`, and the removal of former learners
 *   upkeep.c   on a leader: replaces lost voters from spare machines, and undoes an interrupted rebalance
 *   recruit.c  chooses the idle node for a replacement
 *   cleanup.c  on a leader: deletes the data of other shards
 *   recovery.c on the leader of a recovered shard: puts it into the map */
#ifndef HF_SPLIT_INTERNAL_H
#define HF_SPLIT_INTERNAL_H

#include "base/backoff.h"
#include "base/util.h"
#include "common/common.h"
#include "map/space.h"
#include "members/idle.h"
#include "members/members.h"
#include "placement/spares.h"
#include "placement/step.h"
#include "split/split.h"
#include "value/read.h"

/* ---- commands (split.c) -------------------------------------------------------------------------- */

/* Like hf_lane_call for a command with one argument. */
void split_call(struct hf_lane *lane, const struct hf_command *row, struct hf_slice argument, struct hf_call **slot,
                hf_call_cb *cb, void *data);
void split_call_step(struct hf_splitter *s, enum hf_placement_op op, const struct hf_map_step *step,
                     struct hf_call **slot, hf_call_cb *cb, void *data);

/* ---- surveys (survey.c) -------------------------------------------------------------------------- */

/* What a survey asks for in addition. */
enum survey_flags {
    SURVEY_MAP = 1 << 0,     /* the settings of the map, the lock, and the idle nodes */
    SURVEY_COMMIT = 1 << 1,  /* the learners commit their stores before they reply */
    SURVEY_COMPACT = 1 << 2, /* the members compact, once for each cleanup */
};

enum member_flags {
    MEMBER_SPARE = 1 << 0,
    MEMBER_CONNECTED = 1 << 1,
    MEMBER_REPLIED = 1 << 2, /* otherwise its machine and the following flags are unknown */
    MEMBER_CAUGHT_UP = 1 << 3,
    MEMBER_CONFIRMED = 1 << 4,
    MEMBER_DISK_LOW = 1 << 5,
    MEMBER_COMPACTED = 1 << 6,
    MEMBER_MUST_VOTE = 1 << 7, /* its readiness probe would fail if it were idle */
    MEMBER_HEARD = 1 << 8,     /* by a member of a shard that answers no survey; only in a listing */
    MEMBER_READY = MEMBER_CONNECTED | MEMBER_REPLIED | MEMBER_CAUGHT_UP | MEMBER_CONFIRMED,
};

struct survey_member {
    struct hf_map_node node;
    char client_address[256];
    unsigned flags;
    uint32_t level;     /* of its release; 0 = unknown */
    int64_t free_bytes; /* -1 = unknown */
    uint64_t copy_done, copy_bytes;
    uint64_t reads; /* since its start; 0 = none, or unknown */
};

/* A shard as its leader sees it. The members are those of the applied configuration. */
struct survey {
    uint8_t incarnation[16];
    uint64_t leader, id_max;
    uint32_t level;
    uint64_t keys, databases, bytes, writes, reads, common_position, free_bytes_min;
    int64_t time_ms; /* log time */
    uint32_t n_members;
    struct survey_member members[HF_SHARD_NODES_MAX];
    /* with SURVEY_MAP; borrowed from the reply */
    struct hf_slice settings;
    bool knows_all_idle;
    struct hf_slice idle; /* see survey_next_idle */

    uint64_t topics_bytes;       /* of the local records. `bytes` lacks them if topics-dir is separate */
    struct hf_slice idle_topics; /* with SURVEY_MAP: (u64 store_id, u64 topics_free_bytes)... */
};

void survey_open(struct hf_splitter *s);
void survey_stop(struct hf_splitter *s);
/* `learners` are the ids of the members that SURVEY_COMMIT concerns. */
void survey_call(struct hf_lane *lane, unsigned flags, const struct hf_map_shard *learners, struct hf_call **slot,
                 hf_call_cb *cb, void *data);
/* Returns false if the flat reply is not a survey. */
bool survey_decode(struct hf_slice reply, struct survey *out);
bool survey_next_idle(struct hf_reader *in, struct hf_idle_node *out);
/* Whether the idle node's disk for records has this much space, or has not been reported. */
bool survey_fits_topics(struct hf_slice idle_topics, const struct hf_idle_node *idle, uint64_t bytes);
/* Appends the node to an entry that has room for it. */
void survey_add_idle(struct hf_map_shard *entry, const struct hf_idle_node *idle);
/* Describes the members as far as this node knows them, for a shard whose leader does not reply. */
void survey_guess(struct hf_splitter *s, struct survey *out);
const struct survey_member *survey_find(const struct survey *v, struct hf_slice name);
/* The entry that the map should have for this shard, given the one that it has, which may be NULL. */
void survey_to_entry(const struct survey *v, const struct hf_map_shard *old, const struct hf_cleanup *cleanup,
                     uint32_t shard, struct hf_map_shard *out);
void survey_on_reply(struct hf_splitter *s, uint64_t member, struct hf_reader *in);

/* ---- questions to members (member.c) ------------------------------------------------------------- */

/* Messages of hf_dispatcher_tell. After HF_TOLD_SURVEY they have one of these bytes, and:
 *
 *   QUESTION  u64 number, u64 index to commit or 0, u64 cleanup to compact for or 0
 *   REPLY     u64 number, u8 member_flags, i64 free bytes, u64 u64 copy, bytes machine, bytes zone */
enum { TOLD_QUESTION, TOLD_REPLY };

struct question {
    uint64_t from, number, commit_index, cleanup;
};
/* Asks a member, which may be this node. Returns false if it has no link. */
bool member_ask(struct hf_splitter *s, uint64_t member, const struct question *q);
void member_on_told(void *data, uint64_t node, struct hf_slice bytes);
void member_on_durable(struct hf_splitter *s, uint64_t index);

/* ---- HF.SHARD (request.c, list.c) ---------------------------------------------------------------- */

void request_start(void *data, struct hf_operation *op, const struct hf_args *args);
void request_stop_all(struct hf_splitter *s);

/* What a request knows about the cluster. */
struct view {
    struct hf_map *map; /* NULL = none */
    struct hf_cleanup cleanup;
    struct survey *surveys[HF_SHARDS_MAX]; /* NULL = no reply */
};
void check_reply(struct hf_splitter *s, struct hf_reply *out);
void list_reply(struct hf_splitter *s, const struct view *view, struct hf_reply *out);

/* ---- the leader's duties (duty.c, cleanup.c) ----------------------------------------------------- */

struct duty {
    struct hf_timer timer;
    struct hf_backoff backoff;
    struct hf_propose_req tick;
    bool is_ticking;
    struct hf_call *call; /* a survey, a report or `finish` */
    bool is_outdated;     /* an event has arrived since that began */

    uint64_t map_version; /* when the survey began */
    bool compacts;        /* only the compactions of the cleanup remain */
    bool has_asked;       /* the survey has SURVEY_COMPACT */
    bool is_decided;      /* shard 0 has replied to `finish` */

    struct hf_member_request removal;
    bool is_removing;

    struct hf_timer cancel_timer, lock_timer;
    uint8_t pending[16]; /* the incarnation for which cancel_timer runs */
    struct hf_call *cancel, *unlock;
};
void duty_open(struct hf_splitter *s);
/* Something has changed that may require a step. */
void duty_wake(struct hf_splitter *s);
/* Forgets everything of the current term. */
void duty_reset(struct hf_splitter *s);

struct cleanup {
    uint64_t id; /* of the cleanup that has begun; 0 = none */
    bool is_deleted;
    struct hf_timer timer;
    struct hf_call *call;
    uint64_t n_deleted;
    struct hf_buf payload; /* belongs to the state thread while is_reading, like `search` */
    struct hf_drop_search search;
    struct hf_state_read read;
    bool is_reading, must_restart;
};
void cleanup_open(struct hf_splitter *s);
/* Identifies the cleanup in this node's state; 0 = there is none. */
uint64_t cleanup_id(const struct hf_splitter *s);
/* Begins the deletions unless they have begun, and returns whether they have ended. Their end calls duty_wake. */
bool cleanup_delete(struct hf_splitter *s);
void cleanup_reset(struct hf_splitter *s);

/* ---- temporary learners (upkeep.c, recruit.c) ---------------------------------------------------- */

struct upkeep {
    struct hf_timer timer;
    struct hf_call *call; /* a survey, or a change of the map */
    struct survey own;
    uint64_t index; /* that was applied before that survey */
    struct hf_member_request change;
    bool is_changing;
    uint64_t absent_ms, abandoned_ms; /* when the recruit or the staged learners are removed; 0 = not due */
    uint64_t offered;                 /* the last recruit for which the voter's machine was made a spare */
    struct hf_gauge *spare_nodes;
};
void upkeep_open(struct hf_splitter *s);
/* The role or a setting has changed. */
void upkeep_wake(struct hf_splitter *s);
void upkeep_reset(struct hf_splitter *s);

struct recruit_search {
    const struct hf_map *map;
    uint32_t shard;
    const struct hf_map_node *voter; /* in that map */
    uint64_t bytes, free_bytes_min;
    struct hf_slice idle, spares, recruits; /* of a survey of shard 0 */
    struct hf_slice idle_topics;
    uint64_t topics_bytes;
};
/* Returns NULL and sets `out`, or returns the obstacle. */
const char *recruit_choose(const struct recruit_search *h, struct hf_idle_node *out);

/* Returns NULL if there is no such node. The entry may be NULL. */
static inline const struct hf_map_node *split_find_store(const struct hf_map_shard *entry, uint64_t store_id)
{
    for (uint32_t i = 0; entry && i < entry->n_nodes; i++)
        if (entry->nodes[i].store_id == store_id)
            return &entry->nodes[i];
    return NULL;
}

/* ---- after a recovery (recovery.c) --------------------------------------------------------------- */

struct recovery {
    uint32_t generation;
    const char *logged; /* the last obstacle */
    uint32_t logged_shard;
    /* in shard 0 */
    uint32_t n_asked, n_shards; /* the shards that have replied; those that are known to exist */
    uint32_t donor;             /* the most advanced other shard; 0 = none */
    struct hf_common_progress own, best;
    struct hf_buf image; /* of the donor */
};
bool recovery_is_active(const struct hf_splitter *s);
/* Takes the next step, with the call and the timer of the duties. */
void recovery_continue(struct hf_splitter *s);
void recovery_reset(struct hf_splitter *s);
/* HF.SHARD MAP, on any node: the result of hf_map_encode. */
void recovery_reply_map(const struct hf_splitter *s, struct hf_reply *out);

/* ---- the splitter -------------------------------------------------------------------------------- */

struct hf_splitter {
    struct hf_splitter_parts parts;
    struct hf_env *env;
    struct hf_prng prng;
    uint64_t term; /* that this node leads; 0 = none */
    bool is_stopped;

    struct hf_list requests;
    uint32_t n_requests;

    struct hf_command_hook hook;
    struct hf_feed_listener listener;
    struct hf_list polls;
    uint64_t last_question;
    const struct hf_counter *writes, *reads;
    const struct hf_gauge *must_vote; /* set by the HTTP port */

    struct question waiting; /* for a commit; its `from` is 0 if there is none */
    uint64_t durable_index, compacted_for;
    uint64_t attempt_ms; /* of the last request to commit */
    uint64_t goal_index, goal_ms;
    uint32_t n_goals;

    struct duty duty;
    struct upkeep upkeep;
    struct cleanup cleanup;
    struct recovery recovery;
};

static inline struct hf_slice split_setting(const struct hf_splitter *s, const char *name)
{
    return hf_settings_find(hf_state_settings(s->parts.state), name);
}

#endif
