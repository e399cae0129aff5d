/* internal.h: the state of routes, private to this folder.
 *
 *   route.c   which command goes to which lane, and when
 *   every.c   commands that run in every shard
 *   merge.c   their replies; lifetime.c has those about leases and sessions */
#ifndef HF_ROUTE_INTERNAL_H
#define HF_ROUTE_INTERNAL_H

#include "route/route.h"

struct hf_router {
    struct hf_router_parts parts;
    uint64_t timeout_ms;
    uint32_t queue_max;
    uint32_t layout; /* layout_of the map */
    struct hf_mesh_listener listener;
    struct hf_route *returns; /* for _give-back */
    bool is_stopped;
    struct hf_prng prng;
    struct hf_counter **crossings; /* by the id of the command */
    const struct hf_command *scan, *list, *uncounted;
};

struct hf_route {
    struct hf_router *router;
    struct hf_lane *own;
    struct hf_lane **lanes; /* by shard, except for `own`; allocated with the first */
    uint32_t n_lanes;       /* above the highest in use */
    struct hf_lane_owner owner;
    enum hf_clearance (*guard)(struct hf_dispatch_req *req);
    uint32_t layout;       /* by which the commands in the lanes were routed */
    struct hf_lane *fence; /* the other lanes wait until this one is empty; NULL = none */
    /* The commands that are in no lane, in the order of their submission. Each holds its user. */
    struct hf_dispatch_req *first, *last, *returned;
    uint32_t n;
    uint64_t seq;
    uint64_t retry_ms, retry_version; /* misrouted commands wait for this time, or for another version of the map */
    struct every *every;              /* the progress of `first`; NULL = it has not begun */
    bool was_full;
    void (*on_ready)(void *data);
    void *ready_data;
    struct hf_task task;
    struct hf_timer timer;
};

/* route.c */
struct hf_lane *route_lane(struct hf_route *route, uint32_t shard);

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
