/* route.h: runs each client's commands in the shards that own their slots. Loop thread only.
 *
 * A route is to a cluster what a lane (dispatch/dispatch.h) is to one shard, and its functions have the contracts of
 * their namesakes there. Without a sharded map it is one lane. Otherwise it has a lane for each shard that it uses.
 * Commands keep their order within a slot. One that has no slot, blocks or uses the common state also keeps its order
 * with all others. Otherwise the callbacks are called in any order.
 *
 * A command ends with HF_OUTCOME_MISROUTED only if it has is_for_cluster and another shard owns its slot, which is then
 * in `detail`. */
#ifndef HF_ROUTE_ROUTE_H
#define HF_ROUTE_ROUTE_H

#include "dispatch/dispatch.h"
#include "mesh/mesh.h"

struct hf_router; /* one per node; created by replica/replica.c */
struct hf_route;

struct hf_router_parts {
    struct hf_env *env;
    struct hf_mesh *mesh;
    struct hf_dispatcher *dispatcher; /* of this node's own shard */
    struct hf_stats *stats;
    const struct hf_dispatch_config *config; /* copied */
};

struct hf_router *hf_router_open(const struct hf_router_parts *parts);
/* Begins the shutdown, when all routes are closed and the dispatchers are not. Accepts NULL. */
void hf_router_stop(struct hf_router *r);
/* Call it after the dispatchers are closed. Accepts NULL. */
void hf_router_close(struct hf_router *r);
/* `data` is the router. */
void hf_router_on_setting(void *data, struct hf_slice name, struct hf_slice value);
/* For a command that a transaction queues: reports whether it fails with HF_ERR_CROSSSLOT, and then counts it. */
bool hf_router_refuses(struct hf_router *r, const struct hf_command *command, const struct hf_args *args);

struct hf_route *hf_route_open(struct hf_router *r);
void hf_route_close(struct hf_route *route, void (*release)(struct hf_dispatch_req *req));
void hf_route_submit(struct hf_route *route, struct hf_dispatch_req *req);
/* Runs a command without a slot in this shard. It keeps its order only with the commands that are in that lane. */
void hf_route_submit_to(struct hf_route *route, uint32_t shard, struct hf_dispatch_req *req);
/* Sets the guard of all lanes. Call it before the first command. */
void hf_route_set_guard(struct hf_route *route, enum hf_clearance (*guard)(struct hf_dispatch_req *req));
/* See hf_lane_set_client. */
struct hf_client;
void hf_route_set_client(struct hf_route *route, const struct hf_client *client);
/* Likewise for hf_lane_set_holder. */
void hf_route_set_holder(struct hf_route *route, struct hf_holder *holder);
/* For the guard: returns the shard whose lane has the command. */
uint32_t hf_route_shard_of(const struct hf_route *route, const struct hf_dispatch_req *req);
bool hf_route_unblock(struct hf_route *route, enum hf_unblock how);
bool hf_route_is_blocked(const struct hf_route *route);
uint64_t hf_route_query_ms(const struct hf_route *route);
bool hf_route_is_full(const struct hf_route *route);
void hf_route_set_ready_cb(struct hf_route *route, void (*on_ready)(void *data), void *data);
/* The token is an index in the log of this node's shard. */
uint64_t hf_route_token(const struct hf_route *route);
/* Returns the lane of this node's shard, for what the functions above do not offer. */
struct hf_lane *hf_route_own_lane(const struct hf_route *route);

#endif
