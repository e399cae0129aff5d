/* every.c: runs a command in every shard, or a scan in the shard that its cursor names. The command stays first in its
 * route, and each shard receives a copy, called a part.
 *
 * A part names the number of shards in this node's map, and a shard with another number refuses it (R233). The command
 * then continues by the newer map, for the slots that no reply covers yet. A child inherits the effect that the command
 * has had in its parent, so FLUSHALL runs once for each slot. */
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "route/internal.h"

struct every {
    struct hf_map *map;      /* of the parts in flight */
    struct hf_slots covered; /* by replies */
    uint64_t replied;        /* the shards of `map` that are missing from `covered`, as bits */
    struct hf_buf replies;
    struct hf_claim claim; /* for them and the merged reply */
    uint32_t n_replies, n_missing;
    struct hf_lane_result error; /* the first; its reply is empty if there is none */
    bool may_have_written;
    uint64_t started_ns;
};

struct part {
    struct hf_dispatch_req req; /* first: the lane frees the block by it */
    struct hf_route *route;
    uint32_t shard;
    char cursor[24];
    struct hf_slice words[];
};

static void on_part(struct hf_dispatch_req *req)
{
    struct part *part = HF_CONTAINER_OF(req, struct part, req);
    struct every *e = part->route->every;
    bool is_error = hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_ERROR;

    e->may_have_written |= (req->command->flags & HF_CMD_WRITE) && (!is_error || req->outcome == HF_OUTCOME_UNKNOWN);
    if (!is_error && route_claim(part->route, part->route->first, &e->claim, req->reply.buf.len, &e->error)) {
        if (part->shard == 0)
            hf_buf_move(&req->reply.buf, &e->replies);
        hf_buf_move(&e->replies, &req->reply.buf);
        e->replied |= UINT64_C(1) << part->shard;
        e->n_replies++;
        e->n_missing--;
    } else if (e->error.reply.buf.len == 0) {
        hf_dispatch_format_error(req);
        hf_buf_move(&e->error.reply.buf, &req->reply.buf);
        e->error.outcome = req->outcome;
    }
    hf_reply_free(&req->reply);
    hf_free(part);
}

bool every_is_part(const struct hf_dispatch_req *req)
{
    return req->cb == on_part;
}

/* A part has its own arguments, because it may outlive the route. */
static struct part *new_part(struct hf_route *route, uint32_t shard)
{
    const struct hf_dispatch_req *whole = route->first;
    size_t bytes = 0;
    struct part *part;
    uint8_t *at;

    for (uint32_t i = 0; i < whole->args.n; i++)
        bytes += whole->args.at[i].len;
    part = hf_calloc(1, sizeof *part + whole->args.n * sizeof *part->words + bytes);
    at = (uint8_t *)(part->words + whole->args.n);
    for (uint32_t i = 0; i < whole->args.n; at += whole->args.at[i++].len) {
        part->words[i] = hf_slice(at, whole->args.at[i].len);
        if (whole->args.at[i].len != 0)
            memcpy(at, whole->args.at[i].ptr, whole->args.at[i].len);
    }
    part->route = route;
    part->shard = shard;
    part->req = (struct hf_dispatch_req){.cb = on_part,
                                         .is_part = true,
                                         .command = whole->command,
                                         .args = {part->words, whole->args.n},
                                         .context.carrier.database = whole->context.carrier.database,
                                         .context.n_shards = route->every->map->n_shards,
                                         .counts_as = route->router->uncounted,
                                         .level = whole->level,
                                         .bound_ms = whole->bound_ms,
                                         .user = whole->user,
                                         .rights_era = whole->rights_era};
    route->every->n_missing++;
    return part;
}

/* Returns the position of the cursor, or 0 if the command has none. */
static uint32_t cursor_at(const struct hf_route *route)
{
    const struct hf_command *command = route->first->command;

    return command == route->router->scan ? 1 : strcmp(command->name, "hf.timer|list") == 0 ? 2 : 0;
}

static uint64_t cursor_shard(const struct hf_route *route)
{
    uint64_t cursor;

    return hf_arg_cursor(&route->first->args, cursor_at(route), &cursor) ? cursor >> ROUTE_CURSOR_BITS : 0;
}

/* A cursor may come from a node that knows more shards. Shard 0 refuses the part if that is the case. */
static void submit_scan(struct hf_route *route)
{
    uint64_t shard = cursor_shard(route), cursor;
    struct part *part = new_part(route, shard < route->every->map->n_shards ? (uint32_t)shard : 0);

    if (hf_arg_cursor(&part->req.args, cursor_at(route), &cursor)) {
        cursor &= (UINT64_C(1) << ROUTE_CURSOR_BITS) - 1;
        part->words[cursor_at(route)] = hf_slice(part->cursor, hf_format_int64(part->cursor, (int64_t)cursor));
    }
    hf_lane_submit(route_lane(route, part->shard), &part->req);
}

/* Changes to another map, and returns its shards that have uncovered slots, as bits. */
static uint64_t use_map(struct every *e, const struct hf_map *map)
{
    uint64_t missing = 0;

    for (uint32_t slot = 0; e->map != NULL && slot < HF_KEY_SLOTS; slot++) {
        if (e->replied >> e->map->owners[slot] & 1)
            hf_slots_add(&e->covered, slot);
        if (!hf_slots_have(&e->covered, slot))
            missing |= UINT64_C(1) << map->owners[slot];
    }
    if (e->map == NULL)
        missing = UINT64_MAX;
    hf_free(e->map);
    e->map = memcpy(hf_malloc(sizeof *map), map, sizeof *map); /* without the list of nodes */
    e->replied = 0;
    e->n_missing = 0;
    return missing;
}

void every_submit(struct hf_route *route, const struct hf_map *map)
{
    struct hf_env *env = route->router->parts.env;
    uint64_t missing;

    if (route->every == NULL) {
        route->every = hf_calloc(1, sizeof *route->every);
        route->every->started_ns = env->boot_ns(env);
    }
    missing = use_map(route->every, map);
    if (cursor_at(route) != 0) {
        submit_scan(route);
        return;
    }
    for (uint32_t shard = 0; shard < map->n_shards; shard++)
        if (missing >> shard & 1)
            hf_lane_submit(route_lane(route, shard), &new_part(route, shard)->req);
}

bool every_has_ended(const struct hf_route *route)
{
    const struct every *e = route->every;

    return e != NULL && (e->n_missing == 0 || e->error.reply.buf.len != 0);
}

void every_finish(struct hf_route *route, struct hf_lane_result *result)
{
    struct every *e = route->every;
    const struct hf_dispatch_req *req = route->first;

    if (e->n_missing == 0) {
        *result = (struct hf_lane_result){0};
        if (cursor_at(route) != 0)
            merge_scan(hf_buf_slice(&e->replies), cursor_shard(route), e->map->n_shards, &result->reply);
        else
            merge_replies(route->router, req, hf_buf_slice(&e->replies), e->n_replies, &result->reply);
    } else if (e->may_have_written) {
        *result = (struct hf_lane_result){.outcome = HF_OUTCOME_UNKNOWN, .cause = HF_CAUSE_SOME_SHARDS};
    } else if (e->error.reply.buf.len != 0) {
        *result = e->error;
        e->error = (struct hf_lane_result){0};
    }
    result->started_ns = e->started_ns;
    every_free(route);
}

void every_free(struct hf_route *route)
{
    struct every *e = route->every;

    if (e == NULL)
        return;
    hf_free(e->map);
    hf_buf_free(&e->replies);
    hf_claim_release(&e->claim);
    hf_reply_free(&e->error.reply);
    hf_free(e);
    route->every = NULL;
}
