/* parts.c: with `cross-slot parts`, runs a command on keys of several slots as one command for each slot, and merges
 * their replies. The parts enter the route just before the command, so they are routed like any others, also during a
 * split. The command leaves the queue after its last part, and later commands then start without waiting (R540). */
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "dispatch/demand.h"
#include "route/internal.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdlib.h>

#define SETTING "config.cross-slot"

/* Limits on the parts in flight. Each is assumed to be as large as its command's largest part or reply so far. */
#define WINDOW_FIRST 128u
#define WINDOW_MAX   4096u /* of a route; the others are of a command */
#define WINDOW_BYTES (16u << 20)

struct key {
    uint32_t slot, at; /* its position in the arguments */
};

struct value {
    size_t offset, len;
};

struct division {
    struct hf_list_node in_route;
    struct hf_route *route;
    struct hf_dispatch_req *whole;
    struct key *keys; /* sorted */
    uint32_t n_keys, n_keys_sent, n_parts, n_replies;
    size_t part_bytes;
    struct value *values;  /* of MGET, in the order of its keys; otherwise NULL */
    struct hf_buf bytes;   /* of those */
    struct hf_claim claim; /* for them and their copy in the reply */
    int64_t sum;
    struct hf_lane_result error; /* the first; its reply is empty if there is none */
    bool may_have_written;
    uint64_t started_ns;
};

struct part {
    struct hf_dispatch_req req;
    const struct key *keys;
};

static bool is_enabled(const struct hf_router *r)
{
    struct hf_reader in = hf_reader(hf_state_settings(hf_dispatcher_state(r->parts.dispatcher)));

    while (hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_is(name, SETTING))
            return hf_slice_is(value, "parts");
    }
    return false;
}

bool parts_can_divide(const struct hf_router *r, const struct hf_dispatch_req *req)
{
    const struct hf_command *row = req->command;

    return (row == r->mget || row == r->exists || row == r->touch || row->op == HF_OP_MSET || row->op == HF_OP_DEL ||
            row->op == HF_OP_UNLINK) &&
           !req->is_for_cluster;
}

bool parts_apply(const struct hf_router *r, const struct hf_dispatch_req *req)
{
    return parts_can_divide(r, req) && is_enabled(r);
}

static bool has_failed(const struct division *v)
{
    return v->error.reply.buf.len != 0;
}

/* ---- the replies --------------------------------------------------------------------------------- */

static void free_division(struct division *v)
{
    hf_list_remove(&v->route->divisions, &v->in_route);
    hf_reply_free(&v->error.reply);
    hf_buf_free(&v->bytes);
    hf_claim_release(&v->claim);
    hf_free(v->values);
    hf_free(v->keys);
    hf_free(v);
}

static void finish(struct division *v)
{
    struct hf_lane_result result = {0};

    if (has_failed(v) && v->may_have_written) {
        struct hf_slice cause = hf_value_error(hf_buf_slice(&v->error.reply.buf));

        result.outcome = HF_OUTCOME_UNKNOWN;
        hf_reply_errorf(&result.reply,
                        "UNKNOWN outcome: some keys may have been changed; the error for others is: %.*s",
                        (int)cause.len, (const char *)cause.ptr);
    } else if (has_failed(v)) {
        result = v->error;
        v->error = (struct hf_lane_result){0};
    } else if (v->values) {
        hf_reply_array(&result.reply, v->n_keys);
        for (uint32_t i = 0; i < v->n_keys; i++)
            hf_buf_put(&result.reply.buf, v->bytes.data + v->values[i].offset, v->values[i].len);
    } else if (v->whole->command->op == HF_OP_MSET) {
        hf_reply_ok(&result.reply);
    } else {
        hf_reply_int(&result.reply, v->sum);
    }
    result.started_ns = v->started_ns;
    route_pass(v->whole, v->route->own, &result);
    free_division(v);
}

static void take_values(struct division *v, const struct part *part)
{
    uint64_t bytes_max = hf_state_reply_bytes(hf_dispatcher_state(v->route->router->parts.dispatcher));
    struct hf_reader in = hf_reader(hf_dispatch_reply(&part->req));
    uint32_t n = part->req.args.n - 1;

    if (v->bytes.len + hf_reader_left(&in) > bytes_max) {
        hf_reply_errorf(&v->error.reply,
                        "ERR the reply is longer than %" PRIu64
                        " bytes, the limit of client-output-buffer-limit; read fewer keys at a time",
                        bytes_max);
        return;
    }
    if (!route_claim(v->route, v->whole, &v->claim, hf_reader_left(&in), &v->error))
        return;
    hf_take_tuple(&in, n);
    for (uint32_t i = 0; i < n && !in.failed; i++) {
        struct hf_slice value = hf_take_value(&in);

        v->values[part->keys[i].at - 1] = (struct value){v->bytes.len, value.len};
        hf_buf_put(&v->bytes, value.ptr, value.len);
    }
    if (in.failed)
        hf_reply_error(&v->error.reply, "ERR a shard has returned an invalid reply");
}

static void take_reply(struct division *v, struct part *part, bool is_error)
{
    struct hf_dispatch_req *req = &part->req;

    if (is_error) {
        hf_dispatch_format_error(req);
        hf_buf_move(&v->error.reply.buf, &req->reply.buf);
        v->error.outcome = req->outcome;
    } else if (v->values) {
        take_values(v, part);
    } else if (req->command->op != HF_OP_MSET) {
        v->sum += (uint32_t)hf_value_int(hf_dispatch_reply(req));
    }
}

static void on_part(struct hf_dispatch_req *req)
{
    struct division *v = req->data;
    bool is_error = hf_reply_first_tag(hf_dispatch_reply(req)) == HF_REPLY_ERROR;

    v->n_replies++;
    v->route->n_parts--;
    v->may_have_written |= (req->command->flags & HF_CMD_WRITE) && (!is_error || req->outcome == HF_OUTCOME_UNKNOWN);
    if (req->reply.buf.len > v->part_bytes)
        v->part_bytes = req->reply.buf.len;
    if (!has_failed(v))
        take_reply(v, HF_CONTAINER_OF(req, struct part, req), is_error);
    hf_reply_free(&req->reply);
    hf_free(req);
    route_wake(v->route);
    if (v != v->route->dividing && v->n_replies == v->n_parts)
        finish(v);
}

/* ---- the parts ----------------------------------------------------------------------------------- */

static void add_part(struct division *v)
{
    const struct hf_dispatch_req *whole = v->whole;
    const struct key *keys = &v->keys[v->n_keys_sent];
    uint32_t step = (uint32_t)whole->command->keys.step, n = 1;
    struct hf_dispatch_req *req;
    struct hf_args words;
    size_t bytes = 0;

    while (v->n_keys_sent + n < v->n_keys && keys[n].slot == keys[0].slot)
        n++;
    words = (struct hf_args){hf_malloc((1 + (size_t)n * step) * sizeof *words.at), 1 + n * step};
    words.at[0] = whole->args.at[0];
    for (uint32_t i = 0; i < n * step; i++) {
        words.at[1 + i] = whole->args.at[keys[i / step].at + i % step];
        bytes += words.at[1 + i].len;
    }
    req = hf_dispatch_new_request(whole->command, &words, sizeof(struct part) - sizeof *req);
    hf_free(words.at);
    HF_CONTAINER_OF(req, struct part, req)->keys = keys;
    req->data = v;
    req->cb = on_part;
    req->is_part = true;
    req->context.carrier = (struct hf_carrier){.database = whole->context.carrier.database,
                                               .origin = whole->context.carrier.origin,
                                               .is_passive = whole->context.carrier.is_passive};
    req->counts_as = v->route->router->uncounted;
    req->level = whole->level;
    req->bound_ms = whole->bound_ms;
    req->user = whole->user;
    req->rights_era = whole->rights_era;
    if (bytes > v->part_bytes)
        v->part_bytes = bytes;
    v->n_keys_sent += n;
    v->n_parts++;
    v->route->n_parts++;
    route_prepend(v->route, req);
}

/* The window of MGET opens gradually, because the size of its values is unknown. */
static bool is_window_full(const struct division *v)
{
    uint64_t n = v->n_parts - v->n_replies;

    return v->route->n_parts >= WINDOW_MAX || n * v->part_bytes >= WINDOW_BYTES ||
           (v->values && n >= WINDOW_FIRST + 3 * (uint64_t)v->n_replies);
}

bool parts_are_due(const struct hf_route *route)
{
    return route->dividing->whole == route->first;
}

bool parts_continue(struct hf_route *route)
{
    struct division *v = route->dividing;

    if (v->n_keys_sent < v->n_keys && !has_failed(v)) {
        if (is_window_full(v))
            return false;
        add_part(v);
        return true;
    }
    (void)route_take_first(route);
    route->dividing = NULL;
    if (v->n_replies == v->n_parts)
        finish(v);
    return true;
}

/* A wrong argument, a missing permission or the size must refuse all parts. */
static void check_whole(const struct hf_router *r, const struct hf_dispatch_req *req, struct hf_lane_result *error)
{
    struct hf_acl_refusal refusal = {HF_ACL_COMMAND, req->command, hf_slice_str(req->command->name)};
    struct hf_plan plan = {0};

    if (req->user && !hf_rights_allow(req->user, req->command, &req->args, &refusal)) {
        error->outcome = HF_OUTCOME_DENIED;
        hf_acl_refuse(hf_rights_name(req->user), &refusal, &error->reply);
    } else if ((req->command->flags & HF_CMD_WRITE) && hf_command_plan(req->command, &plan, &req->args) != 0) {
        hf_buf_move(&error->reply.buf, &plan.refusal.buf);
    } else {
        (void)hf_demand_refuses(r->parts.dispatcher, req, &plan, &error->reply);
    }
    hf_plan_free(&plan);
}

/* A key that is repeated keeps its order. */
static int compare_keys(const void *a, const void *b)
{
    const struct key *x = a, *y = b;

    return x->slot != y->slot ? (int)x->slot - (int)y->slot : (x->at > y->at) - (x->at < y->at);
}

bool parts_start(struct hf_route *route, const struct hf_map *map)
{
    struct hf_env *env = route->router->parts.env;
    struct hf_dispatch_req *req = route->first;
    struct division *v = hf_calloc(1, sizeof *v);

    v->route = route;
    v->whole = req;
    v->started_ns = env->boot_ns(env);
    v->keys = hf_calloc(req->args.n, sizeof *v->keys);
    for (uint32_t at = 0; hf_command_next_key(req->command, &req->args, &at);)
        v->keys[v->n_keys++] = (struct key){hf_key_slot(req->args.at[at], map->untagged), at};
    qsort(v->keys, v->n_keys, sizeof *v->keys, compare_keys);
    if (req->command == route->router->mget)
        v->values = hf_calloc(v->n_keys, sizeof *v->values);
    check_whole(route->router, req, &v->error);
    hf_list_append(&route->divisions, &v->in_route);
    route->dividing = v;
    return parts_continue(route);
}

void parts_abandon(struct hf_route *route, struct hf_lane *lane)
{
    HF_LIST_EACH_SAFE (struct division, v, &route->divisions, in_route) {
        if (v != route->dividing)
            route_pass(v->whole, lane, NULL);
        free_division(v);
    }
    route->dividing = NULL;
}
