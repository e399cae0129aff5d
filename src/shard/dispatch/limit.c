/* limit.c: the leader enforces maxmemory before it proposes a write that may add data to keys. This file finds those
 * writes and estimates their growth; shard/evictor decides. The same holds for the max-bytes of a tenant, whose writes
 * only wait here. */
#include "apply/limit.h"
#include "acl/tenants.h"
#include "command/hidden.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/shortage.h"
#include "dispatch/growth.h"
#include "dispatch/internal.h"
#include "sql/pages.h"

/* If the arguments of a tenant's write do not bound its growth, the estimate includes one of this many parts of the
 * limit. */
#define UNKNOWN_PARTS     32u
#define UNKNOWN_BYTES_MAX (256u << 10)

void hf_dispatcher_set_admission(struct hf_dispatcher *d,
                                 enum hf_fullness (*admit)(void *data, struct hf_growing growing), void *data)
{
    d->admit = admit;
    d->admit_data = data;
}

void hf_dispatcher_set_growth_guard(struct hf_dispatcher *d, const struct hf_growth_guard *guard)
{
    d->growth_guard = guard;
}

void hf_dispatcher_wake_growing(struct hf_dispatcher *d)
{
    if (d->wait_size.n == 0)
        return;
    d->wakes_size = true;
    hf_dispatch_ask_run(d);
}

/* Rows and records do not count: writes of keys near the limit would otherwise wait for a large statement. */
static bool add_growth(void *data, const struct hf_command *row, const struct hf_args *args)
{
    uint64_t *bytes = data;

    if (hf_row_growth(row) == HF_GROWTH_NONE)
        return false;
    if (row->flags & HF_CMD_SQL) {
        *bytes += HF_SIZE_PER_KEY; /* for hf_commands */
        return false;
    }
    for (uint32_t i = 1; i < args->n; i++)
        *bytes += args->at[i].len + HF_SIZE_PER_KEY / 2; /* a key and its value are two arguments */
    return false;
}

void hf_dispatch_count_growth(struct hf_dispatcher *d, const struct hf_dispatch_req *req, bool has_ended)
{
    if (req->context.carrier.realm != 0) {
        if (d->growth_guard != NULL)
            d->growth_guard->count(d->growth_guard->data, req->context.carrier.realm, req->growing_bytes, has_ended);
    } else if (has_ended) {
        d->growing.in_flight -= req->growing_bytes;
        d->growing.ended += req->growing_bytes;
    } else {
        d->growing.in_flight += req->growing_bytes;
    }
}

struct estimate {
    uint64_t bytes, unknown_bytes;
};

/* A script may add data whatever its flags are. */
static bool may_grow_tenant(void *data, const struct hf_command *row, const struct hf_args *args)
{
    (void)data;
    return hf_row_growth(row) == HF_GROWTH_BY_SCRIPT || hf_row_need(row, args) == HF_NEED_DATA;
}

static bool is_bounded_by_arguments(const struct hf_command *row)
{
    return (row->flags & HF_CMD_FAST) || row->op == HF_OP_SET || row->op == HF_OP_SETEX || row->op == HF_OP_PSETEX ||
           row->op == HF_OP_MSET;
}

static bool add_tenant_growth(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct estimate *e = data;

    if (!may_grow_tenant(NULL, row, args))
        return false;
    if (!is_bounded_by_arguments(row))
        e->bytes += e->unknown_bytes;
    for (uint32_t i = 0; i < args->n; i++)
        e->bytes += args->at[i].len + HF_SIZE_PER_KEY / 2;
    return false;
}

/* Such a request disregards the writes in flight, which may wait for the end of its transaction. */
static bool goes_first(const struct hf_dispatch_req *req)
{
    return req->turn.has_sql && hf_dispatch_holds_writer(req);
}

/* Of SQL.PAGES, only COMMIT adds data. */
static bool is_pages(const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_SQL) && hf_sql_is_pages(&req->args);
}

static bool has_commands(const struct hf_dispatch_req *req)
{
    struct hf_sql_pages_request request;

    return hf_sql_pages_parse(&req->args, &request) == NULL && request.commands.len != 0;
}

static __attribute__((noinline)) enum hf_admission admit_tenant(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    const struct hf_growth_guard *guard = d->growth_guard;
    const struct hf_rights_tenant *t = guard ? hf_tenants_of_realm(d->config.rights, req->context.carrier.realm) : NULL;
    struct estimate e = {0};
    bool evicts;

    if (t == NULL || t->limits.max_bytes == 0 || !hf_nested_find(req->command, &req->args, may_grow_tenant, NULL))
        return ADMIT;
    if (is_pages(req) && hf_sql_pages_kind_of(&req->args) != HF_SQL_PAGES_COMMIT)
        return ADMIT;
    evicts = t->limits.eviction != HF_POLICY_NOEVICTION;
    if (!guard->admit(guard->data, t->realm, evicts, goes_first(req))) {
        d->has_waiting_tenants = true;
        return ADMIT_LATER;
    }
    e.unknown_bytes = hf_min_u64(t->limits.max_bytes / UNKNOWN_PARTS, UNKNOWN_BYTES_MAX);
    if (evicts)
        (void)hf_nested_find(req->command, &req->args, add_tenant_growth, &e);
    req->growing_bytes = e.bytes;
    return ADMIT;
}

enum hf_admission hf_dispatch_admit(struct hf_dispatcher *d, struct hf_dispatch_req *req)
{
    bool is_limited = d->admit != NULL && req->context.carrier.realm == 0 && hf_state_limit(d->state)->bytes != 0;
    enum hf_growth growth = is_limited ? hf_command_growth(req->command, &req->args) : HF_GROWTH_NONE;
    struct hf_growing growing;

    req->growing_bytes = 0;
    if (growth == HF_GROWTH_NONE)
        return req->context.carrier.realm != 0 ? admit_tenant(d, req) : ADMIT;
    if (is_pages(req) && !has_commands(req))
        return ADMIT;
    growing = d->growing;
    if (goes_first(req))
        growing.in_flight = 0;
    switch (d->admit(d->admit_data, growing)) {
    case HF_FULLNESS_ROOM:
        (void)hf_nested_find(req->command, &req->args, add_growth, &req->growing_bytes);
        return ADMIT;
    case HF_FULLNESS_EVICTING:
        return ADMIT_LATER;
    case HF_FULLNESS_FULL:
        break;
    }
    if (growth == HF_GROWTH_BY_SCRIPT)
        return ADMIT_AS_FULL;
    if (strcmp(req->command->name, HF_COMMAND_EXEC) == 0)
        hf_reply_error(&req->reply, "EXECABORT Transaction discarded because of: " HF_ERR_OOM);
    else
        hf_reply_error(&req->reply, HF_ERR_OOM);
    return ADMIT_NEVER;
}
