/* lease.c: leases (HF.LEASE), which give many keys a common lifetime. A client obtains a lease, attaches keys and locks
 * to it, and keeps it alive. When the lease expires or is revoked, all of them are deleted at once.
 *
 * Expiry is decided only during apply, by log time. A deposed leader therefore cannot end a lease, because its entries
 * are not committed. A new leader continues the clock of the log and does not restart any lease. */
#include "base/mem.h"
#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "common/absent.h"
#include "common/common.h"
#include "coord/coord.h"
#include "coord/lifetime.h"
#include "store/realm_grants.h"

/* ---- grant, keep, end, list ---------------------------------------------------------------------- */

static int plan_grant(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t ttl_ms;
    int rc = hf_plan_ttl(plan, args, 2, HF_LEASE_TTL_MS_MIN, HF_LEASE_TTL_MS_MAX, &ttl_ms);

    if (rc != 0)
        return rc;
    hf_plan_put_int64(plan, ttl_ms);
    return 0;
}

static void apply_grant(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_lease lease = {.id = cx->revision, .ttl_ms = hf_payload_int64(in)};

    if (lease.ttl_ms < HF_LEASE_TTL_MS_MIN || lease.ttl_ms > HF_LEASE_TTL_MS_MAX)
        in->failed = true;
    if (!hf_reader_done(in) || hf_common_refuses(cx, true, out) ||
        coord_tenant_has_all(cx->store, HF_COUNT_LEASES, hf_store_lease_count(cx->store), out))
        return;
    if (!hf_apply_give_revision(cx)) {
        hf_reply_error(out, HF_ERR_REVISION_GIVEN);
        return;
    }
    lease.expires_at_ms = hf_expiry_from_now(cx->now_ms, lease.ttl_ms);
    if (!hf_store_lease_put(cx->store, &lease)) {
        if (hf_store_entered(cx->store) != 0)
            hf_reply_errorf(out, COORD_ERR_TENANTS_FULL, HF_REALMS_GRANTS_MAX, "leases");
        else
            hf_reply_errorf(out, "ERR there are %u leases: revoke some, or wait until some expire", HF_LEASES_MAX);
        return;
    }
    hf_owner_put(cx, lease.id, cx->user.len != 0 ? cx->user : hf_slice_str("default"));
    hf_reply_int(out, (int64_t)lease.id);
}

static int64_t restart(struct hf_store *s, uint64_t id, int64_t now_ms)
{
    struct hf_lease lease;

    if (!hf_store_lease_get(s, id, &lease))
        return 0;
    lease.expires_at_ms = hf_expiry_from_now(now_ms, lease.ttl_ms);
    (void)hf_store_lease_put(s, &lease); /* replacing cannot fail */
    return lease.ttl_ms;
}

static bool visit_lease(void *list, const struct hf_lease *lease)
{
    return coord_list_add(list, lease->id, lease->expires_at_ms);
}

static void list_leases(struct hf_store *s, uint64_t from, struct coord_list *list)
{
    hf_store_lease_visit(s, from, visit_lease, list);
}

/* With several shards, only a nested LIST of a confined user arrives here, and it cannot consult the other shards. */
static bool is_listed(struct hf_caller *c, uint64_t id)
{
    return hf_stored_is_sharded(c->store) ? hf_caller_owns(c, id) : hf_caller_may_use_lease(c, id, HF_LEASE_HOLD);
}

static bool refuses(struct hf_apply_ctx *cx, uint64_t id, bool ends, struct hf_reply *out)
{
    return hf_lease_refuses(cx->store, cx->user, ends ? "hf.lease|revoke" : "hf.lease|keepalive", id,
                            ends ? HF_LEASE_REACH : HF_LEASE_HOLD, out);
}

static const struct coord_kind leases = {.err_ended = HF_ERR_LEASE_EXPIRED,
                                         .restart = restart,
                                         .end = hf_store_lease_end,
                                         .unusable_in = hf_absent_shards,
                                         .list = list_leases,
                                         .list_command = "hf.lease|list",
                                         .is_listed = is_listed,
                                         .refuses = refuses};

static void apply_keepalive(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    coord_apply_keepalive(&leases, cx, in, out);
}

static void apply_revoke(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    coord_apply_end(&leases, cx, in, out);
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    coord_read_list(&leases, cx, args, out);
}

/* ---- keys ---------------------------------------------------------------------------------------- */

static int plan_attach(struct hf_plan *plan, const struct hf_args *args)
{
    int rc = coord_plan_id(plan, args);

    if (rc != 0)
        return rc;
    hf_buf_put_u32(&plan->payload, args->n - 3);
    for (uint32_t i = 3; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

/* The key gets a new version, as with any change of its expiry; not when it has this lease already. */
static bool attach(struct hf_apply_ctx *cx, uint64_t lease, struct hf_slice key)
{
    struct hf_row row;

    if (!hf_store_peek(cx->store, key, &row))
        return false;
    if (row.lease != lease)
        hf_store_attach(cx->store, key, cx->revision, lease);
    return true;
}

static void apply_attach(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    uint32_t n = hf_read_u32(in);
    struct hf_reader keys = *in;
    struct hf_lease lease;
    struct hf_row row;
    bool is_any_lock = false;
    int64_t n_attached = 0;

    /* All keys are walked once without effect: a malformed payload and a lock among them stop it before the first. */
    for (uint32_t i = 0; i < n && !in->failed; i++) {
        struct hf_slice key = hf_read_slice(in);

        is_any_lock = is_any_lock || (hf_store_peek(cx->store, key, &row) && row.type == HF_TYPE_LOCK);
    }
    if (!hf_reader_done(in))
        return;
    if (!hf_store_lease_get(cx->store, id, &lease) || hf_absent_defers(cx->store, id)) {
        if (!hf_common_awaits(cx, id, out))
            hf_reply_error(out, HF_ERR_LEASE_EXPIRED);
        return;
    }
    if (hf_lease_refuses(cx->store, cx->user, "hf.lease|attach", id, HF_LEASE_HOLD, out))
        return;
    if (is_any_lock) {
        hf_reply_error(out, HF_ERR_IS_LOCK);
        return;
    }
    for (uint32_t i = 0; i < n; i++)
        n_attached += attach(cx, hf_store_grant_id(cx->store, id), hf_read_slice(&keys));
    hf_reply_int(out, n_attached);
}

/* ---- looking ------------------------------------------------------------------------------------- */

struct walk {
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    size_t start; /* of the reply in out */
    uint32_t n;
};

static void visit_key(void *data, struct hf_slice key)
{
    struct walk *w = data;

    if (hf_read_is_too_long(w->cx, w->out, w->start))
        return;
    hf_reply_bulk(w->out, key);
    w->n++;
}

static void read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct walk w = {.cx = cx, .out = out, .start = out->buf.len};
    int64_t n_max = COORD_COUNT_DEFAULT;
    struct hf_lease lease;
    uint64_t id;
    size_t mark;

    if (!hf_arg_id(args, 2, &id)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (args->n > 3 && (args->n != 5 || !hf_arg_is(args, 3, "COUNT"))) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    if (args->n == 5 && (!hf_arg_int64(args, 4, &n_max) || n_max < 0 || n_max > COORD_COUNT_MAX)) {
        hf_reply_errorf(out, "ERR COUNT is a number from 0 to %u", COORD_COUNT_MAX);
        return;
    }
    if (!hf_store_lease_get(cx->store, id, &lease) || hf_read_is_due(cx, lease.expires_at_ms)) {
        hf_reply_null(out);
        return;
    }
    if (hf_lease_refuses(cx->store, cx->user, "hf.lease|info", id, n_max > 0 ? HF_LEASE_REACH : HF_LEASE_HOLD, out))
        return;
    coord_begin_info(cx, (struct coord_lifetime){id, lease.ttl_ms, lease.expires_at_ms}, 1, out);
    hf_reply_bulk_str(out, "keys");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (n_max > 0)
        hf_store_lease_keys(cx->store, id, (uint32_t)n_max, visit_key, &w);
    hf_reply_end(out, mark, w.n);
}

/* The keys are in all shards. */
static int32_t slot_of_info(const struct hf_args *args)
{
    return hf_arg_is(args, 4, "0") ? 0 : HF_SLOT_ALL;
}

/* ---- permissions in this shard, for routes ------------------------------------------------------- */

static void put_rights(struct hf_caller *c, uint64_t id, bool tests_keys, struct hf_buf *out)
{
    struct hf_lease lease;
    uint8_t flags = 0;

    if (hf_store_lease_get(c->store, id, &lease))
        flags = hf_caller_owns(c, id) ? HF_LEASE_IS_LIVE | HF_LEASE_IS_OWN : HF_LEASE_IS_LIVE;
    if (tests_keys && !hf_caller_may_use_lease(c, id, HF_LEASE_REACH))
        flags |= HF_LEASE_IS_FORBIDDEN;
    hf_buf_put_u64(out, id);
    hf_buf_put_u8(out, flags);
}

static void read_rights(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool tests_keys = hf_arg_is(args, 0, HF_COMMAND_LEASE_RIGHTS);
    struct hf_map *map = tests_keys ? hf_stored_map(cx->store) : NULL;
    struct hf_buf bytes = {0};

    hf_buf_put_u32(&bytes, map != NULL ? map->n_shards : 0);
    for (uint32_t i = 2; i + 1 < args->n; i += 2) {
        const struct hf_command *row = hf_command_find_full(args->at[i]);
        struct coord_list list = {.cx = cx, .n_max = UINT32_MAX};
        struct hf_caller caller;
        uint64_t id;

        if (row == NULL)
            break;
        caller = hf_caller_open(cx->store, args->at[1], row->name);
        if (hf_arg_id(args, i + 1, &id))
            hf_buf_put_u64(&list.ids, id);
        else
            list_leases(cx->store, 0, &list);
        for (size_t at = 0; at < list.ids.len; at += 8)
            put_rights(&caller, hf_load_u64(list.ids.data + at), tests_keys, &bytes);
        hf_buf_free(&list.ids);
        hf_caller_close(&caller);
    }
    hf_reply_bulk(out, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
    hf_free(map);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static const struct hf_command lease_subcommands[] = {
    {
        .name = "hf.lease|grant",
        .op = HF_OP_LEASE_GRANT,
        .level = HF_LEVEL_LOCKS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST | HF_CMD_COMMON,
        .plan = plan_grant,
        .apply = apply_grant,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Grants a lease that ends after ttl-ms (1 ms to 30 days) unless it is kept alive, and returns "
                    "its id.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "ttl-ms:integer"},
    },
    {
        .name = "hf.lease|keepalive",
        .op = HF_OP_LEASE_KEEPALIVE,
        .level = HF_LEVEL_LOCKS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_COMMON,
        .plan = coord_plan_id,
        .apply = apply_keepalive,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Restarts the time to live of a lease and returns it in milliseconds. Returns a "
                           "LEASEEXPIRED error if it has ended.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "lease:integer"},
    },
    {
        .name = "hf.lease|revoke",
        .op = HF_OP_LEASE_REVOKE,
        .level = HF_LEVEL_LOCKS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_COMMON,
        .plan = coord_plan_id,
        .apply = apply_revoke,
        .doc =
            {.group = HF_GROUP_HOLDFAST,
             .summary =
                 "Ends a lease and deletes the keys and locks attached to it. Returns 1, or 0 if it had already ended.",
             .since = "0.1.0",
             .complexity = "O(1)",
             .args = "lease:integer"},
    },
    {
        .name = "hf.lease|attach",
        .op = HF_OP_LEASE_ATTACH,
        .level = HF_LEVEL_LOCKS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = {3, -1, 1, 0, 0, 0},
        .plan = plan_attach,
        .apply = apply_attach,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Attaches keys to a lease, replacing their expiry. Returns the number of the given keys "
                           "that now have the lease.",
                .since = "0.1.0",
                .complexity = "O(N) for N keys",
                .args = "lease:integer key:key..."},
    },
    {
        .name = "hf.lease|info",
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_COMMON,
        .read = read_info,
        .slot = slot_of_info,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map that describes a lease (id, ttl-ms, remaining-ms, and up to count keys, "
                           "default 1000), or nil if it has ended.",
                .since = "0.1.0",
                .complexity = "O(N) for N keys returned",
                .args = "lease:integer [COUNT count:integer]"},
    },
    {
        .name = "hf.lease|list",
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_COMMON,
        .read = read_list,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns up to count ids of leases (default 1000) in ascending order, starting from an id.",
                .since = "0.1.0",
                .complexity = "O(N) for N ids returned",
                .args = "[FROM lease:integer] [COUNT count:integer]"},
    },
    HF_ROW_HELP("hf.lease", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_lease[] = {
    {
        .name = "hf.lease",
        .arity = -2,
        .subcommands = lease_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Manages leases, which give keys and locks a common lifetime.",
                .since = "0.1.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};

const struct hf_command hf_commands_internal_lease[] = {
    {.name = HF_COMMAND_LEASE_RIGHTS, .arity = -4, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_rights},
    {.name = HF_COMMAND_LEASE_OWNER, .arity = -4, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_rights},
    {.name = NULL},
};
