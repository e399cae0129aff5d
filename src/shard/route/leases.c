/* leases.c: with several shards, checks the use of leases by a user who may not access all keys (acl/caller.h). A lease
 * can have keys in every shard, so the command waits in its route until the shards have tested theirs. It then runs or
 * is refused as a whole (R420). HF.LEASE LIST is answered from these tests.
 *
 * The owner of a lease never changes, so this node's own state can confirm it. An owner therefore renews a lease and
 * attaches keys without waiting for other shards. */
#include "acl/caller.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/nest.h"
#include "command/ops.h"
#include "coord/coord.h"
#include "route/internal.h"
#include "value/read.h"

#define RECORD_BYTES 9u /* an id and its flags */

struct use {
    const struct hf_command *row;
    enum hf_lease_use how;
    uint64_t id; /* 0 for LIST */
    char digits[24];
};

enum step { ASK_OWNER, ASK_SHARDS, WAIT, ASK_AGAIN, ALLOWED, ANSWERED };

struct lease_check {
    enum step step;
    struct hf_buf uses;
    struct hf_collection *collection;
    uint64_t from; /* of LIST */
    uint32_t count;
    struct hf_lane_result result;
};

static struct use *uses_of(const struct hf_buf *uses, size_t *n)
{
    *n = uses->len / sizeof(struct use);
    return (struct use *)(void *)uses->data;
}

void route_leases_free(struct hf_route *route)
{
    struct lease_check *c = route->leases;

    hf_collect_cancel(c->collection);
    hf_reply_free(&c->result.reply);
    hf_buf_free(&c->uses);
    hf_free(c);
    route->leases = NULL;
}

/* ---- the replies --------------------------------------------------------------------------------- */

/* Returns the records of a reply. Fails if there is no reply, or if keys may have moved to a shard that was not asked.
 */
static struct hf_reader records_of(struct hf_slice reply, uint32_t n_shards)
{
    struct hf_reader in = hf_reader(hf_value_bulk(reply));

    if (hf_read_u32(&in) > n_shards || hf_reader_left(&in) % RECORD_BYTES != 0)
        in.failed = true;
    return in;
}

static unsigned take_flags(struct hf_reader *in, uint64_t id)
{
    if (hf_read_u64(in) != id)
        in->failed = true;
    return in->failed ? 0 : hf_read_u8(in);
}

static void on_owner(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct hf_route *route = data;
    struct lease_check *c = route->leases;
    uint32_t own = hf_mesh_shard(route->router->parts.mesh);
    struct hf_reader in = records_of(replies[own < n_shards ? own : 0], n_shards);
    size_t n, i = 0;
    const struct use *uses = uses_of(&c->uses, &n);

    for (; i < n && (take_flags(&in, uses[i].id) & HF_LEASE_IS_OWN); i++) {
        route->owned.lease = uses[i].id;
        route->owned.user_era = route->first->user->changed;
    }
    c->collection = NULL;
    c->step = i == n ? ALLOWED : ASK_SHARDS;
    route_resume(route);
}

/* An unreachable shard must not cost anyone a lease. Nor does it stop the owner, who could let the lease expire. */
static enum step decide(struct lease_check *c, struct hf_reader *shards, uint32_t n_shards)
{
    size_t n;
    const struct use *uses = uses_of(&c->uses, &n);

    for (size_t i = 0; i < n; i++) {
        unsigned flags = take_flags(&shards[0], uses[i].id);
        bool is_absent = !shards[0].failed && !(flags & HF_LEASE_IS_LIVE), is_complete = !shards[0].failed;

        for (uint32_t shard = 1; shard < n_shards; shard++) {
            flags |= take_flags(&shards[shard], uses[i].id);
            is_complete &= !shards[shard].failed;
        }
        if (is_absent || (uses[i].how == HF_LEASE_HOLD && (flags & HF_LEASE_IS_OWN)))
            continue;
        if (flags & HF_LEASE_IS_FORBIDDEN) {
            c->result.outcome = HF_OUTCOME_DENIED;
            hf_reply_error(&c->result.reply, HF_ERR_FOREIGN_LEASE);
            return ANSWERED;
        }
        if (!is_complete && uses[i].row->op != HF_OP_LEASE_KEEPALIVE && !(flags & HF_LEASE_IS_OWN))
            return ASK_AGAIN;
    }
    return ALLOWED;
}

/* The ids must be passed in ascending order. */
static bool forbids(struct hf_reader *in, uint64_t id)
{
    while (!in->failed && hf_reader_left(in) != 0 && hf_load_u64(in->p) < id)
        (void)hf_read_bytes(in, RECORD_BYTES);
    return in->failed || (hf_reader_left(in) != 0 && hf_load_u64(in->p) == id && (in->p[8] & HF_LEASE_IS_FORBIDDEN));
}

static enum step list(struct lease_check *c, struct hf_reader *shards, uint32_t n_shards)
{
    uint32_t n = 0;
    size_t mark;

    if (shards[0].failed)
        return ASK_AGAIN;
    mark = hf_reply_begin(&c->result.reply, HF_REPLY_ARRAY);
    for (struct hf_reader in = shards[0]; hf_reader_left(&in) != 0 && n < c->count;) {
        uint64_t id = hf_read_u64(&in);
        bool is_own = hf_read_u8(&in) & HF_LEASE_IS_OWN, is_hidden = id < c->from;

        for (uint32_t shard = 0; shard < n_shards && !is_own && !is_hidden; shard++)
            is_hidden = forbids(&shards[shard], id);
        if (!is_hidden) {
            hf_reply_int(&c->result.reply, (int64_t)id);
            n++;
        }
    }
    hf_reply_end(&c->result.reply, mark, n);
    return ANSWERED;
}

static void on_rights(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct hf_route *route = data;
    struct lease_check *c = route->leases;
    struct hf_reader shards[HF_SHARDS_MAX] = {0};

    for (uint32_t i = 0; i < n_shards; i++)
        shards[i] = records_of(replies[i], n_shards);
    c->collection = NULL;
    c->step = c->count != 0 ? list(c, shards, n_shards) : decide(c, shards, n_shards);
    route_resume(route);
}

/* ---- the questions ------------------------------------------------------------------------------- */

static void ask(struct hf_route *route)
{
    struct lease_check *c = route->leases;
    struct hf_router *r = route->router;
    size_t n;
    struct use *uses = uses_of(&c->uses, &n);
    struct hf_args words = {hf_calloc(2 + 2 * n, sizeof *words.at), 0};

    words.at[words.n++] = hf_slice_str(c->step == ASK_OWNER ? HF_COMMAND_LEASE_OWNER : HF_COMMAND_LEASE_RIGHTS);
    words.at[words.n++] = hf_rights_name(route->first->user);
    for (size_t i = 0; i < n; i++) {
        words.at[words.n++] = hf_slice_str(uses[i].row->name);
        words.at[words.n++] = hf_slice(uses[i].digits, hf_format_int64(uses[i].digits, (int64_t)uses[i].id));
    }
    if (c->step == ASK_OWNER)
        c->collection =
            hf_collect(r, &words, UINT64_C(1) << hf_mesh_shard(r->parts.mesh), HF_READ_EVENTUAL, on_owner, route);
    else
        c->collection = hf_collect(r, &words, HF_SHARDS_EACH, HF_READ_LINEARIZABLE, on_rights, route);
    c->step = WAIT;
    hf_free(words.at);
}

static struct lease_check *add_use(struct hf_route *route, const struct use *use)
{
    const struct use *uses;
    size_t n;

    if (route->leases == NULL)
        route->leases = hf_calloc(1, sizeof *route->leases);
    uses = uses_of(&route->leases->uses, &n);
    if (n == 0 || uses[n - 1].id != use->id || uses[n - 1].row != use->row || uses[n - 1].how != use->how)
        hf_buf_put(&route->leases->uses, use, sizeof *use);
    if (use->how != HF_LEASE_HOLD)
        route->leases->step = ASK_SHARDS;
    return route->leases;
}

static bool note_use(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct hf_route *route = data;
    const struct hf_rights_user *user = route->first->user;
    struct use use = {.row = row};

    use.how = hf_lease_use_of(row, args, &use.id);
    if (use.how == HF_LEASE_HOLD && use.id == route->owned.lease && user->changed == route->owned.user_era)
        return false;
    if (use.how != HF_LEASE_UNUSED && !hf_acl_reaches_all(user->acl, row, ""))
        (void)add_use(route, &use);
    return false;
}

bool route_leases_need_check(struct hf_route *route)
{
    const struct hf_dispatch_req *req = route->first;
    uint64_t from;
    uint32_t count;

    if (route->leases != NULL)
        return route->leases->step != ALLOWED;
    if (req->user->acl == NULL)
        return false;
    if (req->command != route->router->leases) {
        (void)hf_nested_find(req->command, &req->args, note_use, route);
    } else if (!hf_acl_reaches_all(req->user->acl, req->command, "") &&
               hf_lifetime_parse_list(&req->args, &from, &count, &(struct hf_reply){.discard = true})) {
        struct lease_check *c = add_use(route, &(struct use){.row = req->command});

        c->from = from;
        c->count = count;
    }
    return route->leases != NULL;
}

bool route_leases_check(struct hf_route *route)
{
    struct lease_check *c = route->leases;
    struct hf_lane_result result = c->result;

    if (c->step == ANSWERED) {
        c->result = (struct hf_lane_result){0};
        route_deliver(route, &result);
        return true;
    }
    if (c->step == ASK_AGAIN) {
        uint32_t n_needed = c->count != 0 ? 1 : route->router->layout; /* LIST needs only shard 0 */

        for (uint32_t shard = 0; shard < n_needed; shard++)
            if (route_fail_if_down(route, shard))
                return true;
        c->step = ASK_SHARDS;
        return route_stall(route);
    }
    /* Behind a blocking command, the result could become arbitrarily old. */
    if (c->step == ASK_OWNER || (c->step == ASK_SHARDS && route_is_idle(route)))
        ask(route);
    return false;
}
