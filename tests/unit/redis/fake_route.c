/* fake_route.c: a route is a lane of the fake dispatcher, which is also the router. */
#include "command/slot.h"
#include "route/route.h"

#define LANE(route) ((struct hf_lane *)(uintptr_t)(route))

bool hf_router_refuses(struct hf_router *r, const struct hf_command *command, const struct hf_args *args)
{
    (void)r, (void)command, (void)args;
    return false;
}

struct hf_route *hf_route_open(struct hf_router *r)
{
    return (void *)hf_lane_open((void *)r);
}

void hf_route_close(struct hf_route *route, void (*release)(struct hf_dispatch_req *req))
{
    hf_lane_close(LANE(route), release);
}

void hf_route_submit(struct hf_route *route, struct hf_dispatch_req *req)
{
    hf_lane_submit(LANE(route), req);
}

void hf_route_submit_to(struct hf_route *route, uint32_t shard, struct hf_dispatch_req *req)
{
    (void)shard;
    hf_lane_submit(LANE(route), req);
}

bool hf_route_unblock(struct hf_route *route, enum hf_unblock how)
{
    return hf_lane_unblock(LANE(route), how);
}

void hf_route_set_ready_cb(struct hf_route *route, void (*on_ready)(void *data), void *data)
{
    hf_lane_set_ready_cb(LANE(route), on_ready, data);
}

void hf_route_set_client(struct hf_route *route, const struct hf_client *client)
{
    (void)route;
    (void)client;
}

void hf_route_set_holder(struct hf_route *route, struct hf_holder *holder)
{
    (void)route;
    (void)holder;
}

uint32_t hf_route_shard_of(const struct hf_route *route, const struct hf_dispatch_req *req)
{
    (void)route;
    (void)req;
    return 0;
}

bool hf_route_is_blocked(const struct hf_route *route)
{
    return hf_lane_is_blocked(LANE(route));
}

uint64_t hf_route_query_ms(const struct hf_route *route)
{
    return hf_lane_query_ms(LANE(route));
}

bool hf_route_is_full(const struct hf_route *route)
{
    return hf_lane_is_full(LANE(route));
}

uint64_t hf_route_token(const struct hf_route *route)
{
    return hf_lane_token(LANE(route));
}

/* These tests have one shard, where no slot is computed. */
int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args, enum hf_untagged untagged)
{
    (void)cmd, (void)args, (void)untagged;
    return HF_SLOT_NONE;
}

int32_t hf_prefix_slot(struct hf_slice prefix)
{
    (void)prefix;
    return HF_SLOT_NONE;
}
