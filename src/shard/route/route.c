/* route.c: see route.h. */
#include "route/route.h"

#include "base/mem.h"

struct hf_router {
    struct hf_router_parts parts;
};

struct hf_route {
    struct hf_lane *own;
};

struct hf_router *hf_router_open(const struct hf_router_parts *parts)
{
    struct hf_router *r = hf_calloc(1, sizeof *r);

    r->parts = *parts;
    return r;
}

void hf_router_close(struct hf_router *r)
{
    hf_free(r);
}

struct hf_route *hf_route_open(struct hf_router *r)
{
    struct hf_route *route = hf_calloc(1, sizeof *route);

    route->own = hf_lane_open(r->parts.dispatcher);
    return route;
}

void hf_route_close(struct hf_route *route, void (*release)(struct hf_dispatch_req *req))
{
    hf_lane_close(route->own, release);
    hf_free(route);
}

void hf_route_submit(struct hf_route *route, struct hf_dispatch_req *req)
{
    hf_lane_submit(route->own, req);
}

bool hf_route_unblock(struct hf_route *route, enum hf_unblock how)
{
    return hf_lane_unblock(route->own, how);
}

bool hf_route_is_blocked(const struct hf_route *route)
{
    return hf_lane_is_blocked(route->own);
}

uint64_t hf_route_query_ms(const struct hf_route *route)
{
    return hf_lane_query_ms(route->own);
}

bool hf_route_is_full(const struct hf_route *route)
{
    return hf_lane_is_full(route->own);
}

void hf_route_set_ready_cb(struct hf_route *route, void (*on_ready)(void *data), void *data)
{
    hf_lane_set_ready_cb(route->own, on_ready, data);
}

uint64_t hf_route_token(const struct hf_route *route)
{
    return hf_lane_token(route->own);
}

bool hf_route_is_token_known(const struct hf_route *route)
{
    return hf_lane_is_token_known(route->own);
}

struct hf_lane *hf_route_own_lane(const struct hf_route *route)
{
    return route->own;
}
