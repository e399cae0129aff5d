/* internal.h: the state of routes, private to this folder.
 *
 *   route.c        which command goes to which lane, and when
 *   every.c        commands that run in every shard
 *   merge.c        their replies; lifetime.c has those about leases and sessions
 *   parts.c        commands that are divided by slot
 *   scripts.c      copies scripts to the shards that lack them
 *   sessions.c     renews the sessions that HF.ONCE uses
 *   topics.c       commands whose slot depends on the definitions of topics
 *   definitions.c  the cache of those
 *   breakage.c     with one shard, records the commands that would fail with several
 *   groups.c       the lags and resets of groups
 *   leases.c       permissions for leases, whose keys are in all shards
 *   collect.c      the node's own reads in several shards; ranges.c reads partitions */
#ifndef HF_ROUTE_INTERNAL_H
#define HF_ROUTE_INTERNAL_H

#include "base/table.h"
#include "command/placed.h"
#include "dispatch/outage.h"
#include "route/collect.h"

#define ROUTE_RETRY_MS 20u

struct definitions {
    struct hf_table table;
    uint32_t seed;
    uint64_t epoch; /* rises when an entry is removed or replaced */
    struct hf_feed_listener listener;
};

struct hf_router {
    struct hf_router_parts parts;
    uint64_t timeout_ms;
    uint32_t queue_max;
    uint32_t layout; /* layout_of the map */
    enum hf_untagged untagged;
    struct hf_map *trial; /* of one shard, with the choice of shard-rules; NULL = off */
    struct hf_mesh_listener listener;
    struct hf_route *returns; /* for _give-back */
    bool is_stopped;
    struct hf_prng prng;
    struct hf_counter **crossings; /* by the id of the command */
    const struct hf_command *scan, *list, *leases, *uncounted;
    const struct hf_command *fetch, *groups, *describe, *offsets, *reset;
    const struct hf_command *mget, *exists, *touch;
    struct known_scripts *scripts;  /* NULL until the first use */
    struct used_sessions *sessions; /* likewise */
    struct definitions definitions;
    struct hf_list counts; /* topics.c */
    uint32_t n_counts;
    uint64_t salt; /* of the last route */
};

struct hf_route {
    struct hf_router *router;
    struct hf_lane *own;
    struct hf_lane **lanes; /* by shard, except for `own`; allocated with the first */
    uint32_t n_lanes;       /* above the highest in use */
    struct hf_lane_owner owner;
    enum hf_clearance (*guard)(struct hf_dispatch_req *req);
    struct hf_holder *holder;
    uint32_t layout;       /* by which the commands in the lanes were routed */
    struct hf_lane *fence; /* the other lanes wait until this one is empty; NULL = none */
    /* The commands that are in no lane, in the order of their submission. Each holds its user. */
    struct hf_dispatch_req *first, *last, *returned;
    uint32_t n;
    uint64_t seq;
    uint64_t retry_ms, retry_version; /* misrouted commands wait for this time, or for another version of the map */
    struct every *every;              /* the progress of `first`; NULL = it has not begun */
    struct group_job *job;            /* likewise */
    struct lease_check *leases;       /* likewise */
    struct lookup *lookup;            /* of the definitions for `first` */
    bool is_verifying, is_verified;   /* they are being read, or were read, linearizably for it */
    bool has_claims;                  /* the lanes may have commands with claims */
    uint64_t epoch;                   /* of the definitions by which those were routed */
    uint64_t salt;
    struct {
        uint64_t lease, user_era;
    } owned;       /* the user whose hf_rights_user.changed is user_era has granted this lease */
    bool is_inner; /* of a group_job */
    bool was_full;
    struct hf_list divisions;  /* of all commands whose parts have not ended */
    struct division *dividing; /* the one whose command is still in the queue, or NULL */
    uint32_t n_parts;          /* of all those, without a reply */
    struct supply *supply;     /* of the scripts for `first`, or NULL */
    void (*on_ready)(void *data);
    void *ready_data;
    struct hf_task task;
    struct hf_timer timer;
};

/* route.c */
struct hf_lane *route_lane(struct hf_route *route, uint32_t shard);
/* Opens a lane for hf_lane_call, which has no order with the route's commands. */
struct hf_lane *route_open_side_lane(struct hf_route *route, uint32_t shard);
/* Reports whether there are several shards, including this one. */
bool route_has_shard(const struct hf_router *r, uint32_t shard);
/* Queues a command before route->first, with its position in the order and its time limit. */
void route_prepend(struct hf_route *route, struct hf_dispatch_req *req);
/* Removes route->first. It must later go to route_pass: to run, or with a result only to be delivered. */
struct hf_dispatch_req *route_take_first(struct hf_route *route);
void route_pass(struct hf_dispatch_req *req, struct hf_lane *lane, struct hf_lane_result *result);
/* Reserves memory for this much of a part's reply, and for its copy in the reply of `whole`. Otherwise it returns
 * false, and sets the error unless there is one. */
bool route_claim(struct hf_route *route, const struct hf_dispatch_req *whole, struct hf_claim *claim, size_t bytes,
                 struct hf_lane_result *error);
/* Schedules route_resume. */
void route_wake(struct hf_route *route);
/* Reports whether all lanes are empty. */
bool route_is_idle(const struct hf_route *route);
/* Starts what can start. The route may be closed afterwards. */
void route_resume(struct hf_route *route);
void route_count_crossing(struct hf_router *r, const struct hf_dispatch_req *req);
/* These concern route->first. The first three return true if it has left the route, and false if it waits. */
bool route_stall(struct hf_route *route);
/* Fails the first command and returns true if this shard is down. */
bool route_fail_if_down(struct hf_route *route, uint32_t shard);
/* For work that any shard can do: returns this node's shard, or another if that is down. */
uint32_t route_any_shard(const struct hf_route *route);
bool route_start_everywhere(struct hf_route *route, const struct hf_map *map);
bool route_start_in_slot(struct hf_route *route, const struct hf_map *map, int32_t slot);
bool route_redirects(const struct hf_route *route, const struct hf_map *map, int32_t slot);
void route_deliver(struct hf_route *route, struct hf_lane_result *result);

/* topics.c */
/* Like route_start_in_slot, for HF_SLOT_TOPICS. */
bool topics_start(struct hf_route *route, const struct hf_map *map);
/* Reports whether route->first, which has no claim, must wait because its script or trigger may produce. */
bool topics_delay(struct hf_route *route);
/* Reports whether a command with HF_SLOT_TOPICS can fail for its slots. */
bool topics_may_cross(const struct hf_router *r, const struct hf_dispatch_req *req);
/* With one shard: counts and records such a command if it would fail with several. */
void topics_count(struct hf_router *r, const struct hf_dispatch_req *req);
void topics_stop(struct hf_router *r);

/* breakage.c. `slot` is that of the command under r->untagged. */
void breakage_check(struct hf_router *r, const struct hf_dispatch_req *req, int32_t slot);
/* `kind` has bits of enum hf_breaks. */
void breakage_record(struct hf_router *r, const struct hf_dispatch_req *req, unsigned kind);
/* Returns the error of a command that several shards refuse for another reason than its slots, or NULL. */
const char *breakage_refusal(const struct hf_dispatch_req *req, int32_t slot);

/* definitions.c */
void definitions_open(struct hf_router *r);
void definitions_close(struct hf_router *r);
struct placement {
    bool is_known; /* all definitions are cached. Otherwise the rest is invalid */
    bool has_absent;
    int32_t slot;
    uint64_t claim;
    uint64_t confirmed; /* the shards that have received all of them, as bits */
};
struct placement definitions_place(const struct hf_router *r, const struct hf_dispatch_req *req, uint64_t seed,
                                   enum hf_untagged untagged);
/* hf_command_explain_slot with the cached definitions. */
void definitions_explain(const struct hf_router *r, const struct hf_dispatch_req *req, enum hf_untagged untagged,
                         struct hf_buf *out);
/* Makes the command's definitions unconfirmed. */
void definitions_doubt(struct hf_router *r, const struct hf_dispatch_req *req);
/* Reads the definitions for a command from a shard into the cache. is_current is false if the shard is unreachable or
 * has older ones. The contract is that of collect.h. */
typedef void lookup_cb(void *data, bool is_current);
struct lookup *lookup_begin(struct hf_router *r, const struct hf_dispatch_req *req, uint32_t shard,
                            enum hf_read_level level, lookup_cb *cb, void *data);
void lookup_cancel(struct lookup *l);

/* groups.c. These concern route->first. */
bool groups_have_lags(const struct hf_route *route);
/* Like route_start_in_slot. Call it until the command has left. */
bool groups_start(struct hf_route *route);
void groups_free(struct hf_route *route);

/* leases.c. These concern route->first, which must have a user. */
bool route_leases_need_check(struct hf_route *route);
/* Like route_start_in_slot. Call it as long as the function above returns true. */
bool route_leases_check(struct hf_route *route);
void route_leases_free(struct hf_route *route);

/* parts.c */
/* Reports whether this command, which has HF_SLOT_SEVERAL, is divided instead of refused. */
bool parts_apply(const struct hf_router *r, const struct hf_dispatch_req *req);
/* The same, regardless of the setting. */
bool parts_can_divide(const struct hf_router *r, const struct hf_dispatch_req *req);
/* Begins to divide route->first. Like parts_continue, it returns false if the route has to wait. */
bool parts_start(struct hf_route *route, const struct hf_map *map);
/* With route->dividing: reports whether its command is first again, and parts_continue must be called. */
bool parts_are_due(const struct hf_route *route);
bool parts_continue(struct hf_route *route);
/* The route is closing: passes the commands that have left its queue to a lane that is about to be closed. */
void parts_abandon(struct hf_route *route, struct hf_lane *lane);

/* scripts.c */
/* Keeps the text of each EVAL in the command. */
void route_scripts_note(struct hf_router *r, const struct hf_dispatch_req *req);
/* Reports whether route->first names a script that the shard may lack. */
bool route_scripts_are_missing(struct hf_route *route, uint32_t shard);
/* Like route_start_in_slot. Call it as long as the function above returns true. */
bool route_scripts_supply(struct hf_route *route);
void route_scripts_free(struct hf_route *route);
void route_scripts_stop(struct hf_router *r);

/* sessions.c. The command is HF.ONCE. */
void route_sessions_note(struct hf_router *r, const struct hf_dispatch_req *req);
void route_sessions_stop(struct hf_router *r);

/* ranges.c: makes the result from the replies of `_partitions`. It borrows from them and from the empty `memory`. */
struct hf_ranges ranges_read(const struct hf_slice *replies, uint32_t n_shards, struct hf_buf *memory);

/* every.c. These concern route->first, and require that the lanes are empty. */
/* Submits a part to each shard that has not replied. */
void every_submit(struct hf_route *route, const struct hf_map *map);
/* Reports whether the command has all replies, or an error. */
bool every_has_ended(const struct hf_route *route);
/* Frees route->every. Replaces *result if the command has ended, or may have had an effect. */
void every_finish(struct hf_route *route, struct hf_lane_result *result);
void every_free(struct hf_route *route);
/* Reports whether the request is a part. Parts are single blocks. */
bool every_is_part(const struct hf_dispatch_req *req);

/* merge.c */
#define ROUTE_CURSOR_BITS 44u /* of a shard's own cursor. Its id is above them */
/* Appends the reply of a command from the n replies of the shards, none of which is an error. That of shard 0 is
 * the first. */
void merge_replies(struct hf_router *r, const struct hf_dispatch_req *req, struct hf_slice replies, uint32_t n,
                   struct hf_reply *out);
/* The same for SCAN, from the reply of one shard. */
void merge_scan(struct hf_slice reply, uint64_t shard, uint32_t n_shards, struct hf_reply *out);

/* lifetime.c: the same for the commands with HF_CMD_COMMON. */
void merge_lifetimes(struct hf_reader *in, uint32_t n, const struct hf_args *args, struct hf_reply *out);

#endif
