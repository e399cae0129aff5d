/* topics.c: routes the commands whose slot depends on the definitions of topics (command/placed.h).
 *
 * A command is sent only to a shard that is known to have received the cached definitions. That shard can thus refuse
 * it only because they are outdated, and then refuses the later commands with the same definitions too. No command
 * leaves with other definitions until all those have returned, so none overtakes another in its partition (R336). */
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "command/nest.h"
#include "command/ops.h"
#include "map/breakage.h"
#include "route/internal.h"

/* With one shard, a command is not counted if it has to wait for its definitions and exceeds one of these. */
#define COUNTS_MAX      256u
#define COUNT_BYTES_MAX (256u << 10)

/* Selects the partition of a record without a key. It must not change when the command is sent again, nor when a client
 * repeats HF.ONCE on another connection. */
static uint64_t seed_of(const struct hf_route *route, const struct hf_dispatch_req *req)
{
    uint64_t seed = route->salt + req->routed.seq;
    struct hf_prng prng;

    if (req->command->op == HF_OP_ONCE) {
        uint64_t session = 0, seq = 0;

        (void)hf_arg_id(&req->args, 1, &session);
        (void)hf_arg_id(&req->args, 2, &seq);
        seed = session * UINT64_C(0x9e3779b97f4a7c15) + seq;
    }
    hf_prng_seed(&prng, seed);
    return (hf_prng_next(&prng) >> 1) + 1;
}

/* After a failure, the timer of route_stall begins the next attempt. */
static void on_lookup(void *data, bool is_current)
{
    struct hf_route *route = data;

    route->lookup = NULL;
    if (!is_current)
        return;
    route->is_verified |= route->is_verifying;
    for (struct hf_dispatch_req *req = route->first->routed.next; req; req = req->routed.next)
        req->routed.deadline_ms = 0;
    route_resume(route);
}

/* The fence may be a command that creates the topic. */
static bool look_up(struct hf_route *route, uint32_t shard, enum hf_read_level level)
{
    if (route->fence && !hf_lane_is_empty(route->fence))
        return false;
    if (level == HF_READ_LINEARIZABLE && route_fail_if_down(route, shard))
        return true;
    route->is_verifying = level == HF_READ_LINEARIZABLE;
    route->lookup = lookup_begin(route->router, route->first, shard, level, on_lookup, route);
    return route_stall(route);
}

bool topics_start(struct hf_route *route, const struct hf_map *map)
{
    struct hf_router *r = route->router;
    struct hf_dispatch_req *req = route->first;
    uint32_t own = hf_mesh_shard(r->parts.mesh), shard;
    struct placement p;

    if (route->lookup)
        return route_stall(route);
    p = definitions_place(r, req, seed_of(route, req), map->untagged);
    if (!p.is_known)
        return look_up(route, own, HF_READ_EVENTUAL);
    if (p.slot == HF_SLOT_ALL)
        return route_start_everywhere(route, map);
    if (p.slot < HF_SLOT_NONE && req->command == r->reset)
        return groups_start(route);
    /* An error must not be the result of a stale entry. */
    if ((p.slot < HF_SLOT_NONE || p.has_absent) && !route->is_verified)
        return look_up(route, route_any_shard(route), HF_READ_LINEARIZABLE);
    if (p.slot == HF_SLOT_SEVERAL)
        route_count_crossing(r, req);
    if (p.slot < HF_SLOT_NONE ||
        (p.slot >= 0 && (hf_map_is_waiting(map, (uint32_t)p.slot) || route_redirects(route, map, p.slot))))
        return route_start_in_slot(route, map, p.slot); /* it is not sent */
    shard = p.slot >= 0 ? map->owners[p.slot] : route_any_shard(route);
    if (!(p.confirmed >> shard & 1))
        return look_up(route, shard, HF_READ_LINEARIZABLE);
    if (route->epoch != r->definitions.epoch && route->has_claims && !route_is_idle(route))
        return false;
    route->epoch = r->definitions.epoch;
    route->has_claims = true;
    req->context.carrier.claim = p.claim;
    return route_start_in_slot(route, map, p.slot);
}

static bool runs_code(void *data, const struct hf_command *row, const struct hf_args *args)
{
    (void)data;
    (void)args;
    return row->doc.group == HF_GROUP_SCRIPTING || row->doc.group == HF_GROUP_SQL;
}

bool topics_delay(struct hf_route *route)
{
    const struct hf_dispatch_req *req = route->first;

    if (route_is_idle(route))
        route->has_claims = false;
    return route->has_claims && hf_nested_find(req->command, &req->args, runs_code, NULL);
}

/* ---- counting with one shard --------------------------------------------------------------------- */

/* A copy of a command that waits for its definitions. */
struct count {
    struct hf_list_node in_router;
    struct hf_router *router;
    struct hf_dispatch_req *req;
    struct lookup *lookup;
};

/* Returns false if a definition is missing. */
static bool count_if_crossing(struct hf_router *r, const struct hf_dispatch_req *req)
{
    unsigned kind = 0;

    for (unsigned u = 0; u < HF_UNTAGGED_CHOICES; u++) {
        struct placement p = definitions_place(r, req, 1, (enum hf_untagged)u);

        if (!p.is_known)
            return false;
        /* A command that fails regardless of its topics has been recorded already. */
        if (p.slot == HF_SLOT_SEVERAL &&
            hf_command_slot(req->command, &req->args, (enum hf_untagged)u) == HF_SLOT_TOPICS)
            kind |= 1u << u;
    }
    if ((kind & HF_BREAKS_SPREAD) && r->layout == 0) /* otherwise topics_start does */
        route_count_crossing(r, req);
    breakage_record(r, req, kind);
    return true;
}

static void free_count(struct count *c)
{
    hf_list_remove(&c->router->counts, &c->in_router);
    c->router->n_counts--;
    lookup_cancel(c->lookup);
    if (c->req->user)
        hf_rights_release(c->req->user);
    hf_free(c->req);
    hf_free(c);
}

static void on_count(void *data, bool is_current)
{
    struct count *c = data;

    (void)is_current;
    c->lookup = NULL;
    (void)count_if_crossing(c->router, c->req);
    free_count(c);
}

/* Alone, only a fetch of several partitions can. */
bool topics_may_cross(const struct hf_router *r, const struct hf_dispatch_req *req)
{
    return !req->command->placing || req->command == r->fetch;
}

void topics_count(struct hf_router *r, const struct hf_dispatch_req *req)
{
    size_t bytes = 0;
    struct count *c;

    if (r->is_stopped || count_if_crossing(r, req) || r->n_counts == COUNTS_MAX)
        return;
    for (uint32_t i = 0; i < req->args.n; i++)
        bytes += sizeof *req->args.at + req->args.at[i].len;
    if (bytes > COUNT_BYTES_MAX)
        return;
    c = hf_calloc(1, sizeof *c);
    c->router = r;
    c->req = hf_dispatch_new_request(req->command, &req->args, 0);
    c->req->counts_as = req->counts_as;
    c->req->user = req->user;
    if (req->user)
        hf_rights_hold(req->user);
    c->lookup = lookup_begin(r, req, hf_mesh_shard(r->parts.mesh), HF_READ_EVENTUAL, on_count, c);
    hf_list_append(&r->counts, &c->in_router);
    r->n_counts++;
}

void topics_stop(struct hf_router *r)
{
    while (!hf_list_is_empty(&r->counts))
        free_count(HF_LIST_FIRST(struct count, &r->counts, in_router));
}
