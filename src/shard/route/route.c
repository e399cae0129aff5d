/* route.c: passes each command to the lane of its shard. internal.h lists the other files.
 *
 * Commands leave the route in order, and normally at once. One that cannot leave delays the later ones:
 *
 *   - Its slot waits for a split.
 *   - It is a fence, and other lanes have commands; or it follows a fence in another lane. Fences are the commands that
 *     block, those without a slot, and those of slot 0, which has the common state.
 *   - The owners of slots have changed, or a lane has returned a command as misrouted. All lanes must be empty then,
 *     because they may return more, and no command may overtake an earlier one of its slot (R231). */
#include "base/assert.h"
#include "base/mem.h"
#include "command/carrier.h"
#include "command/ops.h"
#include "command/realm.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "dispatch/describe.h"
#include "dispatch/node.h"
#include "route/internal.h"

/* Clients of the cluster port do not retry NOLEADER, so they wait longer by the time after which a split is canceled.
 * TRYAGAIN would not do: some do not retry that either, and a retry changes the order of a pipeline. */
#define SPLIT_MS 30000u
/* A blocking command that has been in its lane this long was served there, so its time limit starts again. */
#define SERVED_MS 1000u
/* hf_route.layout after a misrouted command. */
#define LAYOUT_UNKNOWN UINT32_MAX

/* Shards never merge, so their number determines the owners of all slots. With 0, commands need no routing. */
static uint32_t layout_of(const struct hf_router *r, const struct hf_map *map)
{
    return hf_map_is_sharded(map) ? map->n_shards : r->trial ? 1 : 0;
}

static uint64_t version_of(const struct hf_map *map)
{
    return map ? map->version : 0;
}

static uint64_t now_ms(const struct hf_route *route)
{
    struct hf_env *env = route->router->parts.env;

    return env->boot_ms(env);
}

/* ---- lanes -------------------------------------------------------------------------------------------- */

static void on_lane_ready(void *data)
{
    struct hf_route *route = data;

    if (route->on_ready)
        route->on_ready(route->ready_data);
}

static void reroute(void *data, struct hf_dispatch_req *req)
{
    struct hf_router *r = data;

    if (r->is_stopped) {
        hf_free(req);
        return;
    }
    if (r->returns == NULL)
        r->returns = hf_route_open(r);
    hf_route_submit(r->returns, req);
}

static struct hf_lane *open_lane(struct hf_route *route, struct hf_dispatcher *d)
{
    struct hf_lane *lane = hf_lane_fail_fast(hf_lane_open(d));

    hf_dispatcher_set_reroute(d, reroute, route->router);
    hf_lane_set_owner(lane, &route->owner);
    hf_lane_set_guard(lane, route->guard);
    hf_lane_set_holder(lane, route->holder);
    hf_lane_set_ready_cb(lane, on_lane_ready, route);
    return lane;
}

struct hf_lane *route_lane(struct hf_route *route, uint32_t shard)
{
    struct hf_mesh *mesh = route->router->parts.mesh;

    HF_ASSERT(shard < HF_SHARDS_MAX);
    if (shard == hf_mesh_shard(mesh))
        return route->own;
    if (route->lanes == NULL)
        route->lanes = hf_calloc(HF_SHARDS_MAX, sizeof *route->lanes);
    if (route->lanes[shard] == NULL)
        route->lanes[shard] = open_lane(route, hf_mesh_dispatcher(mesh, shard));
    if (shard >= route->n_lanes)
        route->n_lanes = shard + 1;
    return route->lanes[shard];
}

struct hf_lane *route_open_side_lane(struct hf_route *route, uint32_t shard)
{
    struct hf_lane *lane = open_lane(route, hf_mesh_dispatcher(route->router->parts.mesh, shard));

    hf_lane_set_owner(lane, NULL);
    return lane;
}

bool route_has_shard(const struct hf_router *r, uint32_t shard)
{
    const struct hf_map *map = hf_mesh_map(r->parts.mesh);

    return hf_map_is_sharded(map) && shard < map->n_shards;
}

/* Returns a lane other than `except` for which the test has this result, or NULL. */
static struct hf_lane *find_lane(const struct hf_route *route, bool (*test)(const struct hf_lane *lane), bool result,
                                 const struct hf_lane *except)
{
    if (route->own != except && test(route->own) == result)
        return route->own;
    for (uint32_t i = 0; i < route->n_lanes; i++)
        if (route->lanes[i] != NULL && route->lanes[i] != except && test(route->lanes[i]) == result)
            return route->lanes[i];
    return NULL;
}

static bool are_lanes_empty(const struct hf_route *route, const struct hf_lane *except)
{
    return find_lane(route, hf_lane_is_empty, false, except) == NULL;
}

bool route_is_idle(const struct hf_route *route)
{
    return are_lanes_empty(route, NULL);
}

/* ---- the queue ---------------------------------------------------------------------------------------- */

/* Discards the preparations for the first command. */
static void forget_first(struct hf_route *route)
{
    if (route->lookup)
        lookup_cancel(route->lookup);
    if (route->job)
        groups_free(route);
    if (route->leases)
        route_leases_free(route);
    if (route->supply)
        route_scripts_free(route);
    route->lookup = NULL;
    route->is_verified = false;
}

/* The commands of one lane return in order, so the search begins at the last one that has returned. */
static void enqueue(struct hf_route *route, struct hf_dispatch_req *req)
{
    struct hf_dispatch_req **at = &route->first;

    if (route->last && route->last->routed.seq < req->routed.seq)
        at = &route->last->routed.next;
    else if (route->returned && route->returned->routed.seq < req->routed.seq)
        at = &route->returned->routed.next;
    while (*at && (*at)->routed.seq < req->routed.seq)
        at = &(*at)->routed.next;
    if (at == &route->first)
        forget_first(route);
    req->routed.next = *at;
    *at = req;
    if (req->routed.next == NULL)
        route->last = req;
    else
        route->returned = req;
    route->owner.wants_empty = true;
    route->was_full |= ++route->n >= route->router->queue_max;
}

void route_prepend(struct hf_route *route, struct hf_dispatch_req *req)
{
    req->routed = route->first->routed;
    if (req->user)
        hf_rights_hold(req->user);
    enqueue(route, req);
}

struct hf_dispatch_req *route_take_first(struct hf_route *route)
{
    struct hf_dispatch_req *req = route->first;

    forget_first(route);
    route->first = req->routed.next;
    if (route->first == NULL)
        route->last = NULL;
    if (route->returned == req)
        route->returned = NULL;
    route->owner.wants_empty = --route->n != 0;
    HF_ASSERT((route->first == NULL) == (route->n == 0));
    return req;
}

void route_pass(struct hf_dispatch_req *req, struct hf_lane *lane, struct hf_lane_result *result)
{
    if (result)
        hf_lane_deliver(lane, req, result);
    else
        hf_lane_submit(lane, req);
    if (req->user)
        hf_rights_release(req->user);
}

bool route_claim(struct hf_route *route, const struct hf_dispatch_req *whole, struct hf_claim *claim, size_t bytes,
                 struct hf_lane_result *error)
{
    if (claim->pool == NULL)
        *claim = hf_dispatcher_claim(route->router->parts.dispatcher, whole->user);
    if ((bytes <= HF_CLAIM_FREE_BYTES / 2 && claim->used_bytes == 0) || hf_claim_take(claim, 2 * bytes))
        return true;
    if (error->reply.buf.len == 0)
        hf_claim_put_error(claim, false, &error->reply);
    return false;
}

/* Those of a tenant stay in its realm. */
static bool may_have_scripts(const struct hf_dispatch_req *req)
{
    return (req->command->doc.group == HF_GROUP_SCRIPTING || (req->command->flags & HF_CMD_WRAPS)) &&
           req->context.carrier.realm == 0;
}

/* A client assumes that its script is cached even if the command has failed. */
static void dequeue(struct hf_route *route, struct hf_lane *lane, struct hf_lane_result *result)
{
    if (may_have_scripts(route->first))
        route_scripts_note(route->router, route->first);
    route_pass(route_take_first(route), lane, result);
}

void route_deliver(struct hf_route *route, struct hf_lane_result *result)
{
    dequeue(route, route->own, result);
}

static void end_first(struct hf_route *route, enum hf_cause cause, uint64_t detail)
{
    struct hf_lane_result result = {.outcome = hf_outcome_of(cause), .cause = cause, .detail = detail};

    if (route->every)
        every_finish(route, &result);
    route_deliver(route, &result);
}

/* ---- starting ----------------------------------------------------------------------------------------- */

/* The first command waits as for a leader. Returns true if it has failed instead. */
bool route_stall(struct hf_route *route)
{
    struct hf_env *env = route->router->parts.env;
    uint64_t now = now_ms(route);

    if (route->first->routed.deadline_ms == 0 || route->last->routed.deadline_ms == 0)
        for (struct hf_dispatch_req *req = route->first; req; req = req->routed.next)
            if (req->routed.deadline_ms == 0)
                req->routed.deadline_ms = now + route->router->timeout_ms + (req->is_for_cluster ? SPLIT_MS : 0);
    if (now >= route->first->routed.deadline_ms) {
        end_first(route, HF_CAUSE_LEADER_TIMEOUT, 0);
        return true;
    }
    if (!hf_timer_is_active(&route->timer))
        env->timer_start(env, &route->timer, ROUTE_RETRY_MS);
    return false;
}

static bool is_down(const struct hf_route *route, uint32_t shard)
{
    return hf_dispatcher_is_down(hf_mesh_dispatcher(route->router->parts.mesh, shard));
}

bool route_fail_if_down(struct hf_route *route, uint32_t shard)
{
    if (!is_down(route, shard))
        return false;
    end_first(route, HF_CAUSE_LEADER_TIMEOUT, 0);
    return true;
}

uint32_t route_any_shard(const struct hf_route *route)
{
    uint32_t own = hf_mesh_shard(route->router->parts.mesh);

    for (uint32_t shard = 0; shard < route->router->layout && is_down(route, own); shard++)
        if (!is_down(route, shard))
            return shard;
    return own;
}

/* Only shard 0 can end a split. */
static bool await_split(struct hf_route *route)
{
    return (!route->first->is_for_cluster && route_fail_if_down(route, 0)) || route_stall(route);
}

static bool blocks(const struct hf_dispatch_req *req)
{
    struct hf_waits waits;

    return req->command->waits != NULL && req->command->waits(&req->args, &waits);
}

static bool send_to(struct hf_route *route, uint32_t shard, bool is_fence)
{
    struct hf_lane *lane = route_lane(route, shard);

    if (route->fence && hf_lane_is_empty(route->fence))
        route->fence = NULL;
    if ((route->fence && route->fence != lane) || (is_fence && !are_lanes_empty(route, lane)))
        return false;
    if (may_have_scripts(route->first) && route_scripts_are_missing(route, shard))
        return route_scripts_supply(route);
    if (is_fence)
        route->fence = lane;
    dequeue(route, lane, NULL);
    return true;
}

bool route_start_everywhere(struct hf_route *route, const struct hf_map *map)
{
    if (!route_is_idle(route))
        return false;
    if (every_has_ended(route)) {
        end_first(route, HF_CAUSE_NONE, 0);
        return true;
    }
    if (map->split.is_pending)
        return await_split(route);
    every_submit(route, map);
    return false;
}

/* A client of the cluster port follows a redirection, unless it would lose what the command may have taken. It sends
 * commands about the common state, topics and groups to any node, and cannot find untagged keys in slot 0 (R512). */
bool route_redirects(const struct hf_route *route, const struct hf_map *map, int32_t slot)
{
    const struct hf_dispatch_req *req = route->first;

    return req->is_for_cluster && map->owners[slot] != hf_mesh_shard(route->router->parts.mesh) &&
           (slot != 0 || (hf_command_has_keys(req->command) && map->untagged == HF_UNTAGGED_SPREAD)) &&
           !hf_dispatch_may_have_taken(req) && hf_command_has_key_slot(req->command, &req->args);
}

/* For a command without a slot: reports whether it means the same in every shard. */
static bool runs_anywhere(const struct hf_command *command)
{
    if (command->flags & (HF_CMD_NOGATE | HF_CMD_OPERATE))
        return false;
    return command->op == HF_OP_PUBLISH || command->doc.group == HF_GROUP_SCRIPTING;
}

static uint32_t shard_without_slot(const struct hf_route *route, const struct hf_map *map)
{
    const struct hf_dispatch_req *req = route->first;
    struct hf_slice node = req->command->special == HF_SPECIAL_NODE ? req->args.at[1] : hf_slice(NULL, 0);
    uint64_t shard = hf_node_take_shard(&node);

    if (req->context.carrier.claim != 0 || (!req->is_for_cluster && runs_anywhere(req->command)))
        return route_any_shard(route);
    return shard < map->n_shards ? (uint32_t)shard : hf_mesh_shard(route->router->parts.mesh);
}

bool route_start_in_slot(struct hf_route *route, const struct hf_map *map, int32_t slot)
{
    struct hf_dispatch_req *req = route->first;

    if (slot == HF_SLOT_SEVERAL && parts_apply(route->router, req))
        return parts_start(route, map);
    if (slot == HF_SLOT_SEVERAL) {
        end_first(route, HF_CAUSE_CROSS_SLOT, 0);
        return true;
    }
    if (slot == HF_SLOT_ALL &&
        (!req->is_for_cluster || (req->command->flags & HF_CMD_COMMON) || req->command->doc.group == HF_GROUP_TOPIC))
        return route_start_everywhere(route, map);
    if (slot == HF_SLOT_ALL)
        req->context.n_shards = map->n_shards;
    if (slot < 0)
        return send_to(route, shard_without_slot(route, map), true);
    if (hf_map_is_waiting(map, (uint32_t)slot))
        return await_split(route);
    if (route_redirects(route, map, slot)) {
        /* A split can finish before this node has linked to the child, and thus knows its address for MOVED. */
        if (!hf_mesh_reaches_leader(route->router->parts.mesh, map->owners[slot]) && !is_down(route, map->owners[slot]))
            return route_stall(route);
        end_first(route, HF_CAUSE_MISROUTED, (uint64_t)slot);
        return true;
    }
    return send_to(route, map->owners[slot], slot == 0 || blocks(req));
}

/* Returns false if the first command has to wait. */
static bool start_sharded(struct hf_route *route, const struct hf_map *map)
{
    int32_t slot = hf_command_slot(route->first->command, &route->first->args, map->untagged);

    HF_ASSERT(route->first->context.carrier.realm == 0); /* a tenant's keys do not choose its shard (R583) */
    if (route->every)
        return route_start_everywhere(route, map);
    if (route->first->user && !route->first->user->may_all && route_leases_need_check(route))
        return route_leases_check(route);
    if (slot == HF_SLOT_TOPICS)
        return topics_start(route, map);
    if (route->has_claims && topics_delay(route))
        return false;
    return groups_have_lags(route) ? groups_start(route) : route_start_in_slot(route, map, slot);
}

/* A tenant's command goes to the shard of its realm's slot, whatever its keys are. */
static bool start_in_realm(struct hf_route *route, const struct hf_map *map)
{
    uint32_t slot = hf_realm_slot(route->first->context.carrier.realm);

    if (!hf_map_is_sharded(map) || (route->first->command->flags & (HF_CMD_NOGATE | HF_CMD_OPERATE)))
        return send_to(route, hf_mesh_shard(route->router->parts.mesh), true);
    return hf_map_is_waiting(map, slot) ? await_split(route) : send_to(route, map->owners[slot], blocks(route->first));
}

/* Only the commands that may fail for their slots are treated as with several shards. */
static bool start_on_trial(struct hf_route *route)
{
    struct hf_dispatch_req *req = route->first;
    const struct hf_map *map = route->router->trial;
    int32_t slot = hf_command_slot(req->command, &req->args, map->untagged);
    const char *refusal = breakage_refusal(req, slot);
    struct hf_lane_result result = {.outcome = HF_OUTCOME_REPLIED};

    if (slot == HF_SLOT_SEVERAL || (slot == HF_SLOT_TOPICS && topics_may_cross(route->router, req)))
        return start_sharded(route, map);
    if (refusal == NULL) {
        req->context.carrier.claim = 0;
        return send_to(route, hf_mesh_shard(route->router->parts.mesh), true);
    }
    hf_reply_error(&result.reply, refusal);
    route_deliver(route, &result);
    return true;
}

static bool start_first(struct hf_route *route)
{
    const struct hf_map *map = hf_mesh_map(route->router->parts.mesh);

    if (route->dividing && parts_are_due(route))
        return parts_continue(route);
    if (route->job)
        return groups_start(route);
    if (route->layout != layout_of(route->router, map)) {
        if (!route_is_idle(route))
            return false;
        if (now_ms(route) < route->retry_ms && version_of(map) == route->retry_version)
            return route_stall(route);
        route->layout = layout_of(route->router, map);
    }
    route->retry_version = version_of(map);
    if (route->layout != 0 && route->first->context.carrier.realm != 0)
        return start_in_realm(route, map);
    if (route->layout != 0 && !hf_map_is_sharded(map))
        return start_on_trial(route);
    if (route->layout != 0)
        return start_sharded(route, map);
    route->first->context.carrier.claim = 0;
    dequeue(route, route->own, NULL);
    return true;
}

static void advance(struct hf_route *route)
{
    while (route->first && start_first(route))
        ;
}

void route_resume(struct hf_route *route)
{
    advance(route);
    if (route->was_full && route->n <= route->router->queue_max / 2) {
        route->was_full = false;
        on_lane_ready(route); /* last, because it may close the route */
    }
}

static void on_task(struct hf_task *task)
{
    route_resume(task->data);
}

static void on_timer(struct hf_timer *timer)
{
    route_resume(timer->data);
}

void route_wake(struct hf_route *route)
{
    struct hf_env *env = route->router->parts.env;

    env->post(env, &route->task);
}

static void on_empty(struct hf_lane_owner *owner)
{
    route_wake(HF_CONTAINER_OF(owner, struct hf_route, owner));
}

static void on_misrouted(struct hf_lane_owner *owner, struct hf_dispatch_req *req)
{
    struct hf_route *route = HF_CONTAINER_OF(owner, struct hf_route, owner);

    route->layout = LAYOUT_UNKNOWN;
    route->retry_ms = now_ms(route) + ROUTE_RETRY_MS;
    on_empty(owner);
    if (every_is_part(req)) {
        if (req->user)
            hf_rights_release(req->user);
        hf_free(req);
        return;
    }
    if (req->duration_us / 1000 >= SERVED_MS && blocks(req))
        req->routed.deadline_ms = 0;
    if (req->context.carrier.claim != 0)
        definitions_doubt(route->router, req);
    enqueue(route, req);
}

/* ---- commands on several slots ------------------------------------------------------------------------ */

static void count_crossing(struct hf_router *r, const struct hf_command *command)
{
    if (command->id >= hf_command_count())
        return;
    if (r->crossings == NULL)
        r->crossings = hf_calloc(hf_command_count(), sizeof *r->crossings);
    if (r->crossings[command->id] == NULL)
        r->crossings[command->id] = hf_cross_slot_counter(r->parts.stats, command->name);
    hf_counter_add(r->crossings[command->id], 1);
}

void route_count_crossing(struct hf_router *r, const struct hf_dispatch_req *req)
{
    count_crossing(r, req->counts_as ? req->counts_as : req->command);
}

/* With several shards, topics_start counts the commands with topics. */
static void check_crossing(struct hf_router *r, const struct hf_dispatch_req *req)
{
    int32_t slot = hf_command_slot(req->command, &req->args, r->untagged);

    if (slot == HF_SLOT_SEVERAL && !parts_apply(r, req))
        route_count_crossing(r, req);
    if (r->layout == 0 || !hf_map_is_sharded(hf_mesh_map(r->parts.mesh)))
        breakage_check(r, req, slot);
}

bool hf_router_refuses(struct hf_router *r, const struct hf_command *command, const struct hf_args *args)
{
    if (r->layout == 0 || hf_slot_join(hf_command_slot(command, args, r->untagged), HF_SLOT_NONE) != HF_SLOT_SEVERAL)
        return false;
    count_crossing(r, command);
    return true;
}

/* ---- routes ------------------------------------------------------------------------------------------- */

struct hf_route *hf_route_open(struct hf_router *r)
{
    struct hf_route *route = hf_calloc(1, sizeof *route);

    route->router = r;
    route->salt = r->salt += UINT64_C(1) << 40;
    route->owner = (struct hf_lane_owner){.on_misrouted = on_misrouted, .on_empty = on_empty};
    route->task = (struct hf_task){.data = route, .cb = on_task};
    route->timer = (struct hf_timer){.data = route, .cb = on_timer};
    route->own = open_lane(route, r->parts.dispatcher);
    return route;
}

void hf_route_close(struct hf_route *route, void (*release)(struct hf_dispatch_req *req))
{
    struct hf_env *env = route->router->parts.env;

    env->unpost(env, &route->task);
    env->timer_stop(env, &route->timer);
    hf_lane_close(route->own, release);
    for (uint32_t i = 0; i < route->n_lanes; i++)
        if (route->lanes[i])
            hf_lane_close(route->lanes[i], release);
    /* A closed lane gives back what a blocking command may have taken. */
    if (route->first || !hf_list_is_empty(&route->divisions)) {
        struct hf_lane *lane = hf_lane_open(route->router->parts.dispatcher);

        parts_abandon(route, lane);
        while (route->first)
            route_pass(route_take_first(route), lane, NULL);
        hf_lane_close(lane, release);
    }
    every_free(route);
    hf_free(route->lanes);
    hf_free(route);
}

void hf_route_submit(struct hf_route *route, struct hf_dispatch_req *req)
{
    req->routed.seq = ++route->seq;
    req->routed.deadline_ms = 0;
    if (hf_command_may_cross_slots(req->command) && req->context.carrier.realm == 0)
        check_crossing(route->router, req);
    if ((route->layout | route->router->layout) == 0 && route->first == NULL) { /* parts outlast a canceled split */
        hf_lane_submit(route->own, req);
        return;
    }
    if ((req->command->op == HF_OP_ONCE || (req->command->flags & HF_CMD_SQL)) && req->context.carrier.realm == 0)
        route_sessions_note(route->router, req);
    if (req->user)
        hf_rights_hold(req->user);
    enqueue(route, req);
    if (route->first == req)
        advance(route);
}

void hf_route_submit_to(struct hf_route *route, uint32_t shard, struct hf_dispatch_req *req)
{
    req->routed.seq = ++route->seq;
    req->routed.deadline_ms = 0;
    hf_lane_submit(route_lane(route, shard), req);
}

void hf_route_set_guard(struct hf_route *route, enum hf_clearance (*guard)(struct hf_dispatch_req *req))
{
    route->guard = guard;
    hf_lane_set_guard(route->own, guard);
}

void hf_route_set_holder(struct hf_route *route, struct hf_holder *holder)
{
    route->holder = holder;
    hf_lane_set_holder(route->own, holder);
}

void hf_route_set_client(struct hf_route *route, const struct hf_client *client)
{
    hf_lane_set_client(route->own, client);
}

uint32_t hf_route_shard_of(const struct hf_route *route, const struct hf_dispatch_req *req)
{
    for (uint32_t shard = 0; shard < route->n_lanes; shard++)
        if (route->lanes[shard] == req->lane)
            return shard;
    return hf_mesh_shard(route->router->parts.mesh);
}

static bool holds_blocked(const struct hf_route *route)
{
    return route->first && blocks(route->first) && route_is_idle(route);
}

bool hf_route_unblock(struct hf_route *route, enum hf_unblock how)
{
    struct hf_lane *lane;

    if (how != HF_UNBLOCK_STARTED && holds_blocked(route)) { /* the lane ends it before it can start */
        route->layout = LAYOUT_UNKNOWN;
        dequeue(route, route->own, NULL);
    }
    lane = find_lane(route, hf_lane_is_blocked, true, NULL);
    return lane != NULL && hf_lane_unblock(lane, how);
}

bool hf_route_is_blocked(const struct hf_route *route)
{
    return find_lane(route, hf_lane_is_blocked, true, NULL) != NULL || holds_blocked(route);
}

uint64_t hf_route_query_ms(const struct hf_route *route)
{
    uint64_t ms = hf_lane_query_ms(route->own);

    for (uint32_t i = 0; i < route->n_lanes; i++)
        if (route->lanes[i] && hf_lane_query_ms(route->lanes[i]) > ms)
            ms = hf_lane_query_ms(route->lanes[i]);
    return ms;
}

bool hf_route_is_full(const struct hf_route *route)
{
    return route->was_full || hf_lane_is_full(route->own) ||
           (route->n_lanes != 0 && find_lane(route, hf_lane_is_full, true, route->own) != NULL);
}

void hf_route_set_ready_cb(struct hf_route *route, void (*on_ready)(void *data), void *data)
{
    route->on_ready = on_ready;
    route->ready_data = data;
}

uint64_t hf_route_token(const struct hf_route *route)
{
    return hf_lane_token(route->own);
}

struct hf_lane *hf_route_own_lane(const struct hf_route *route)
{
    return route->own;
}

/* ---- the router --------------------------------------------------------------------------------------- */

static void on_mesh(void *data)
{
    struct hf_router *r = data;
    const struct hf_map *map = hf_mesh_map(r->parts.mesh);

    r->layout = layout_of(r, map);
    r->untagged = hf_map_untagged(hf_map_is_sharded(map) ? map : r->trial);
}

void hf_router_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_router *r = data;
    enum hf_untagged untagged;

    if (r->is_stopped || !hf_slice_is(name, HF_SETTING_SHARD_RULES))
        return;
    hf_free(r->trial);
    r->trial = NULL;
    if (hf_untagged_parse(value, &untagged)) {
        r->trial = hf_map_new();
        r->trial->untagged = untagged;
    }
    on_mesh(r);
}

struct hf_router *hf_router_open(const struct hf_router_parts *parts)
{
    struct hf_router *r = hf_calloc(1, sizeof *r);

    r->parts = *parts;
    definitions_open(r);
    r->parts.config = NULL;
    r->salt = parts->config->seed;
    r->timeout_ms = parts->config->no_leader_timeout_ms;
    r->queue_max = parts->config->lane_queue_max;
    hf_prng_seed(&r->prng, parts->config->seed);
    r->scan = hf_command_find(hf_slice_str("scan"));
    r->list = hf_command_find_full(hf_slice_str("sql.database|list"));
    r->leases = hf_command_find_full(hf_slice_str("hf.lease|list"));
    r->uncounted = hf_command_internal(hf_slice_str(HF_COMMAND_IN));
    r->mget = hf_command_find(hf_slice_str("mget"));
    r->exists = hf_command_find(hf_slice_str("exists"));
    r->touch = hf_command_find(hf_slice_str("touch"));
    r->fetch = hf_command_find(hf_slice_str("hf.fetch"));
    r->groups = hf_command_find_full(hf_slice_str("hf.group|list"));
    r->describe = hf_command_find_full(hf_slice_str("hf.group|describe"));
    r->offsets = hf_command_find_full(hf_slice_str("hf.group|offsets"));
    r->reset = hf_command_find_full(hf_slice_str("hf.group|reset"));
    r->listener = (struct hf_mesh_listener){.data = r, .cb = on_mesh};
    hf_mesh_add_listener(parts->mesh, &r->listener);
    on_mesh(r);
    return r;
}

void hf_router_stop(struct hf_router *r)
{
    if (r == NULL)
        return;
    r->is_stopped = true;
    hf_mesh_remove_listener(r->parts.mesh, &r->listener);
    topics_stop(r);
    route_scripts_stop(r);
    route_sessions_stop(r);
    definitions_close(r);
    if (r->returns)
        hf_route_close(r->returns, NULL);
    r->returns = NULL;
}

void hf_router_close(struct hf_router *r)
{
    if (r == NULL)
        return;
    hf_free(r->crossings);
    hf_free(r->trial);
    hf_free(r);
}
