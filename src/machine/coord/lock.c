/* lock.c: locks with fencing tokens (HF.LOCK, HF.UNLOCK, HF.FENCED).
 *
 * A lock is a key of type HF_TYPE_LOCK. Its value is the owner's name, its expiry or lease determines its end, and its
 * version is the token: the revision of the grant, or a count (command/floors.h). It is greater than that of any
 * earlier grant, and does not change while the lock is held, even if the holder extends it. No other command changes or
 * copies a lock (HF_ERR_IS_LOCK).
 *
 * Ownership is decided during apply, by log time. A client cannot know whether it still holds a lock, because its clock
 * or its process may have been paused. HF.FENCED therefore sends the token with a write, which is executed only if the
 * lock is held with this token at that position in the log. */
#include "acl/caller.h"
#include "command/args.h"
#include "command/floors.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/shortage.h"
#include "common/absent.h"
#include "common/common.h"
#include "coord/coord.h"
#include "store/realm_grants.h"

#include <inttypes.h>

/* ---- HF.LOCK, HF.UNLOCK -------------------------------------------------------------------------- */

static int plan_lock(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_slice owner = hf_slice(NULL, 0);
    int64_t ttl_ms = 0;
    uint64_t lease = 0;
    uint32_t n = 3;

    if (hf_arg_is(args, 2, "LEASE")) {
        if (args->n < 4)
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        if (!hf_arg_id(args, 3, &lease))
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
        n = 4;
    } else {
        int rc = hf_plan_ttl(plan, args, 2, HF_LEASE_TTL_MS_MIN, HF_LEASE_TTL_MS_MAX, &ttl_ms);

        if (rc != 0)
            return rc;
    }
    if (n < args->n) {
        if (args->n != n + 2 || !hf_arg_is(args, n, "OWNER"))
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        owner = args->at[n + 1];
        if (owner.len > HF_LOCK_OWNER_BYTES_MAX) {
            hf_reply_errorf(&plan->refusal, "ERR the owner's name is longer than %u bytes", HF_LOCK_OWNER_BYTES_MAX);
            return HF_E_INVALID;
        }
    }
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, owner);
    hf_plan_put_int64(plan, ttl_ms);
    hf_buf_put_u64(&plan->payload, lease);
    return 0;
}

static void apply_lock(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_slice owner = hf_read_slice(in);
    int64_t ttl_ms = hf_payload_int64(in);
    uint64_t lease_id = hf_read_u64(in);
    struct hf_row row = {.type = HF_TYPE_LOCK, .version = hf_floors_token(cx), .value = owner};
    struct hf_row old;
    struct hf_lease lease;

    if (owner.len > HF_LOCK_OWNER_BYTES_MAX || (lease_id != 0 && ttl_ms != 0) ||
        (lease_id == 0 && (ttl_ms < HF_LEASE_TTL_MS_MIN || ttl_ms > HF_LEASE_TTL_MS_MAX)))
        in->failed = true;
    if (!hf_reader_done(in))
        return;
    if (lease_id != 0 && (!hf_store_lease_get(cx->store, lease_id, &lease) || hf_absent_defers(cx->store, lease_id))) {
        if (!hf_common_awaits(cx, lease_id, out))
            hf_reply_error(out, HF_ERR_LEASE_EXPIRED);
        return;
    }
    if (lease_id != 0 && hf_lease_refuses(cx->store, cx->user, "hf.lock", lease_id, HF_LEASE_HOLD, out))
        return;
    if (hf_store_get(cx->store, key, &old)) {
        if (old.type != HF_TYPE_LOCK) {
            hf_reply_error(out, HF_ERR_WRONGTYPE);
            return;
        }
        if (owner.len == 0 || !hf_slice_eq(old.value, owner)) {
            hf_reply_null(out);
            return;
        }
        row.version = old.version;
    } else if (hf_shortage_get(cx->store).flags & HF_SHORTAGE_CRITICAL) {
        hf_reply_error(out, HF_ERR_SHORTAGE);
        cx->is_refused = true;
        return;
    } else if (!hf_apply_give_revision(cx)) {
        hf_reply_error(out, HF_ERR_REVISION_GIVEN);
        return;
    }
    if (lease_id == 0)
        row.expires_at_ms = hf_expiry_from_now(cx->now_ms, ttl_ms);
    else
        row.lease = hf_store_grant_id(cx->store, lease_id);
    hf_store_put(cx->store, key, &row);
    hf_reply_int(out, (int64_t)row.version);
}

/* The row of a lock; false when it is not held. *is_other: the key holds something else. */
static bool find_lock(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_row *row, bool *is_other)
{
    bool is_found = hf_store_peek(cx->store, key, row);

    *is_other = is_found && row->type != HF_TYPE_LOCK;
    return is_found && !*is_other;
}

static int plan_unlock(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t token;

    if (!hf_arg_id(args, 2, &token))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u64(&plan->payload, token);
    return 0;
}

static void apply_unlock(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint64_t token = hf_read_u64(in);
    struct hf_row row;
    bool is_other;

    if (!hf_reader_done(in))
        return;
    if (find_lock(cx, key, &row, &is_other) && row.version == token)
        hf_reply_int(out, hf_store_del(cx->store, key));
    else if (is_other)
        hf_reply_error(out, HF_ERR_WRONGTYPE);
    else
        hf_reply_int(out, 0);
}

/* ---- HF.FENCED ----------------------------------------------------------------------------------- */

static struct hf_args fenced_command(const struct hf_args *args)
{
    return (struct hf_args){.at = args->at + 3, .n = args->n - 3};
}

static int plan_fenced(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_args command = fenced_command(args);
    int rc = plan_unlock(plan, args);

    return rc != 0 ? rc : hf_plan_nested(plan, &command, HF_NEST_READS | HF_NEST_WRAPPERS, "hf.fenced");
}

static void visit_fenced(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args command = fenced_command(args);

    if (inside->on_command)
        (void)inside->on_command(inside->data, &command);
}

static void apply_fenced(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice lock = hf_read_slice(in);
    uint64_t token = hf_read_u64(in);
    struct hf_reader command = *in;
    struct hf_row row;
    bool is_held, is_other;

    hf_skip_nested(in);
    if (!hf_reader_done(in))
        return;
    is_held = find_lock(cx, lock, &row, &is_other);
    if (is_held && row.version == token) {
        cx->own_revision = cx->revision;
        hf_apply_nested(cx, &command, out);
        in->failed = command.failed;
    } else if (is_held) {
        hf_reply_errorf(out, "FENCED nothing was executed: the lock is held under token %" PRIu64, row.version);
    } else {
        hf_reply_error(out, "FENCED nothing was executed: the lock is not held");
    }
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_lock[] = {
    {
        .name = "hf.lock",
        .op = HF_OP_LOCK,
        .level = HF_LEVEL_LOCKS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_lock,
        .apply = apply_lock,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Acquires a lock until it is released, ttl-ms (1 ms to 30 days) elapses, or a lease ends. "
                           "Returns a fencing token that is higher than all earlier ones, or nil if another owner "
                           "holds the lock. If the current owner calls it, the lock is extended and keeps its token.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "lock:key (ttl-ms:integer | LEASE lease:integer) [OWNER owner:string]"},
    },
    {
        .name = "hf.unlock",
        .op = HF_OP_UNLOCK,
        .level = HF_LEVEL_LOCKS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_unlock,
        .apply = apply_unlock,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Releases a lock. Returns 1, or 0 if it is not held with this token.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "lock:key token:integer"},
    },
    {
        .name = "hf.fenced",
        .op = HF_OP_FENCED,
        .level = HF_LEVEL_LOCKS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS,
        .keys = HF_ONE_KEY,
        .plan = plan_fenced,
        .apply = apply_fenced,
        .visit = visit_fenced,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Executes a command only if the lock is held with this token. Returns a FENCED error otherwise.",
                .since = "0.1.0",
                .complexity = "O(1) and that of the command",
                .args = "lock:key token:integer command:string..."},
    },
    {.name = NULL},
};
